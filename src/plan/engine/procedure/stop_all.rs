//! Stops all servers of some workloads, for every operation that needs their volumes.

use model::cluster::snapshot::Snapshot;
use model::kubernetes::Workload;
use model::names::Ordinal;

use crate::engine::checks::gates::should_delete_pod;
use crate::engine::decision::action::Action;
use crate::engine::decision::waiting::wait_for_shutdown;
use crate::engine::decision::{Decision, Step, StepId};

/// The steps that stop all servers of `sets`. They also delete the remaining pods, because with
/// `OrderedReady` a StatefulSet does not scale down past a pod that is not Ready (safety B1).
pub(crate) fn stop_servers_steps(
    snapshot: &Snapshot,
    sets: &[&Workload],
    is_irreversible: bool,
) -> Vec<Step> {
    let scale_to_zero = |set: &&Workload| {
        let from = set.ordinal_range();
        let (id, servers) = if snapshot.has_peers() {
            (
                StepId::StopWorkload(set.name.clone()),
                format!("the servers of {}", set.name),
            )
        } else {
            (StepId::StopAll, "all servers".to_owned())
        };
        let description = (
            format!("stop {servers}"),
            ": no client can read or write until they have started again",
        );
        Step {
            is_irreversible,
            ..Step::change_ordinal_range(id, description, from, from.with_replicas(0))
        }
    };
    let running = sets.iter().filter(|set| set.replicas > 0);
    let mut steps: Vec<Step> = running.map(scale_to_zero).collect();

    // A ReplicaSet that has not seen the change yet would replace a deleted pod.
    let ordinals: Vec<Ordinal> = snapshot
        .members
        .iter()
        .filter(|(ordinal, member)| {
            should_delete_pod(snapshot, member)
                && sets
                    .iter()
                    .any(|set| set.is_stateful_set() && set.owns_member(**ordinal))
        })
        .map(|(ordinal, _)| *ordinal)
        .collect();
    if !ordinals.is_empty() {
        steps.push(
            Step::new(
                StepId::DeletePods,
                "delete the remaining pods",
                Action::DeletePods { ordinals },
            )
            .into_unconfirmed(),
        );
    }
    steps
}

/// Decides to wait while `sets` have a pod.
pub(crate) fn wait_until_stopped(snapshot: &Snapshot, sets: &[&Workload]) -> Option<Decision> {
    let pod = snapshot
        .members
        .iter()
        .filter(|(ordinal, _)| sets.iter().any(|set| set.owns_member(**ordinal)))
        .find_map(|(_, member)| member.pod.as_ref())?;
    Some(wait_for_shutdown(pod))
}

/// Decides to wait before a Deployment is scaled up while its last pod still stops. Unlike a
/// StatefulSet, it would start a second server on the volume.
pub(crate) fn wait_for_free_volume(snapshot: &Snapshot) -> Option<Decision> {
    let set = snapshot
        .workloads()
        .find(|it| !it.is_stateful_set() && it.replicas == 0)?;
    wait_until_stopped(snapshot, &[set])
}
