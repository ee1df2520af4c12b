//! Observes the bootstrap pod, which runs the server of an ordinal while the StatefulSet does not.

use std::collections::BTreeSet;

use api::Api;
use api::objects::get_pod;
use diagnose::manifests::helper::bootstrap_pod::bootstrap_pod_name;
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::failure::Failure;
use model::names::Ordinal;

use super::members::{apply_samples, observe_members};
use crate::objects::extras::add_node;
use crate::objects::{assemble, failure_logs};
use crate::options::ObserveOptions;

/// Adds the bootstrap pod of an unfinished operation, which may be the only server, as if it were a
/// pod of the StatefulSet. So the result is for screens only. The snapshot must have the summary of
/// its journal.
pub async fn add_any_bootstrap_node(api: &Api, snapshot: &mut Snapshot, options: ObserveOptions) {
    let journal = snapshot.objects.journal_summary.known();
    if journal.is_none_or(|journal| journal.unfinished_operation.is_none()) {
        return;
    }
    let set = snapshot.target_workload();
    let left_out: BTreeSet<Ordinal> = (snapshot.known_claims())
        .filter_map(|claim| set.ordinal_of_claim(&claim.name))
        .filter(|member| !set.includes_ordinal(*member))
        .collect();
    for member in left_out {
        // Without it, the screen shows the pods of the StatefulSet, as ever.
        let name = bootstrap_pod_name(member);
        if member_pod(snapshot, member).is_none()
            && (add_bootstrap_node(api, snapshot, member, &name, options).await).is_ok()
            && let Some(node) = member_pod(snapshot, member).map(|pod| pod.node.clone())
        {
            snapshot.target_workload_mut().extend_to(member);
            let set = snapshot.target_workload().clone();
            for other in set.desired_ordinals() {
                (snapshot.members.entry(other))
                    .or_insert_with(|| assemble::initial_member(&set, other, None));
            }
            if let Some(node) = node {
                add_node(api, snapshot, &node, options.pod_timeout).await;
            }
        }
    }
}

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
