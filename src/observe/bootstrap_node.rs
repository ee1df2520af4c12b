//! The bootstrap pod, which runs the server of an ordinal while the StatefulSet does not.

use crate::api::Api;
use crate::api::objects::get_pod;
use crate::failure::Failure;
use crate::model::fact::{Fact, Why};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::assemble;
use super::depth::Depth;
use super::logs;
use super::members::{observe_members, take};

/// Reads the pod `name`, and adds it as the member `ordinal` if the StatefulSet has no pod there.
///
/// # Errors
/// It cannot be read.
pub async fn bootstrap_node(
    api: &Api,
    seen: &mut Snapshot,
    ordinal: Ordinal,
    name: &str,
    depth: Depth,
) -> Result<(), Failure> {
    if seen
        .members
        .get(&ordinal)
        .is_some_and(|member| member.pod.is_some())
    {
        return Ok(());
    }
    let Some(pod) = get_pod(api, &seen.target.namespace, name).await? else {
        return Ok(());
    };
    let member = assemble::member(&seen.objects.stateful_set, ordinal, Some(pod));
    let mut alone = Snapshot {
        members: [(ordinal, member)].into(),
        ..seen.clone()
    };
    let samples = observe_members(api, &alone, depth, None).await;
    take(&mut alone, samples);

    let failed_runs = logs::of_failed_runs(api, &alone, depth.pod_timeout, None).await;
    Box::pin(logs::tell(
        api,
        &mut alone,
        failed_runs,
        depth.pod_timeout,
        None,
    ))
    .await;
    seen.failed_starts.append(&mut alone.failed_starts);

    seen.members.append(&mut alone.members);
    for (_, member) in seen
        .members
        .iter_mut()
        .filter(|(known, _)| **known == ordinal)
    {
        if member.server == Fact::Unknown(Why::NotAsked) {
            member.server = Fact::Unknown(Why::Failed("it was not queried".to_owned()));
        }
    }
    Ok(())
}
