//! Observes the bootstrap pod, which runs the server of an ordinal while the StatefulSet does not.

use api::Api;
use api::objects::get_pod;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::failure::Failure;
use model::names::Ordinal;

use super::members::{apply_samples, observe_members};
use crate::objects::{assemble, failure_logs};
use crate::options::ObserveOptions;

/// Reads the temporary bootstrap pod `name`, and adds it to the snapshot as the member `ordinal`.
/// Does nothing if that member has a regular pod.
pub async fn add_bootstrap_node(
    api: &Api,
    snapshot: &mut Snapshot,
    ordinal: Ordinal,
    name: &str,
    observe_options: ObserveOptions,
) -> Result<(), Failure> {
    if snapshot
        .members
        .get(&ordinal)
        .is_some_and(|member| member.pod.is_some())
    {
        return Ok(());
    }
    let Some(pod) = get_pod(api, &snapshot.target.namespace, name).await? else {
        return Ok(());
    };

    let member = assemble::initial_member(snapshot.workload_of(ordinal), ordinal, Some(pod));
    let mut single_member = Snapshot {
        members: [(ordinal, member)].into(),
        ..snapshot.clone()
    };
    let samples = observe_members(api, &single_member, observe_options, None).await;
    apply_samples(&mut single_member, samples);

    let failed_runs =
        failure_logs::read_failed_run_logs(api, &single_member, observe_options.pod_timeout, None)
            .await;
    Box::pin(failure_logs::add_failure_reasons(
        api,
        &mut single_member,
        failed_runs,
        observe_options.pod_timeout,
        None,
    ))
    .await;
    snapshot
        .failing_containers
        .append(&mut single_member.failing_containers);

    snapshot.members.append(&mut single_member.members);
    for (_, member) in snapshot
        .members
        .iter_mut()
        .filter(|(known, _)| **known == ordinal)
    {
        if member.server == Fact::Unknown(Why::NotRequested) {
            member.server = Fact::Unknown(Why::Failed("it was not queried".to_owned()));
        }
    }
    Ok(())
}
