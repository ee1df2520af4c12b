//! The steps that scale workloads to 0 and back, and keep their PVCs meanwhile.

use crate::decide::galera::stop_record::{StoppedServers, StoppedWorkload};
use crate::decide::operation::checks::gates::should_delete_pod;
use crate::decide::operation::plan::action::Action;
use crate::decide::operation::plan::waiting::{SHUTDOWN_TIMEOUT, wait_decision};
use crate::decide::operation::plan::{Decision, Step, StepId};
use crate::model::cluster::snapshot::Snapshot;
use crate::model::kubernetes::Workload;
use crate::model::names::Ordinal;

/// The steps that stop all servers of `sets`. They also delete the remaining pods, because with
/// `OrderedReady` a StatefulSet does not scale down past a pod that is not Ready (safety B1).
pub fn stop_servers_steps(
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
        steps.push(Step {
            skips_confirmation: true,
            ..Step::new(
                StepId::DeletePods,
                "delete the remaining pods",
                Action::DeletePods { ordinals },
            )
        });
    }
    steps
}

/// Decides to wait while `sets` have a pod.
pub fn wait_until_stopped(snapshot: &Snapshot, sets: &[&Workload]) -> Option<Decision> {
    let pod = snapshot
        .members
        .iter()
        .filter(|(ordinal, _)| sets.iter().any(|set| set.owns_member(**ordinal)))
        .find_map(|(_, member)| member.pod.as_ref())?;
    Some(wait_decision(
        format!("{} is stopping", pod.name),
        SHUTDOWN_TIMEOUT,
    ))
}

/// Decides to wait before a Deployment is scaled up while its last pod still stops. Unlike a
/// StatefulSet, it would start a second server on the volume.
pub fn wait_for_free_volume(snapshot: &Snapshot) -> Option<Decision> {
    let set = snapshot
        .workloads()
        .find(|it| !it.is_stateful_set() && it.replicas == 0)?;
    wait_until_stopped(snapshot, &[set])
}

/// Decides how `sets` stop without losing their PVCs (safety B2).
pub(super) fn decide_stopping(snapshot: &Snapshot, sets: &[&Workload]) -> Decision {
    let deleting = sets.iter().filter(|set| set.deletes_claims_when_scaled);
    let mut steps: Vec<Step> = deleting
        .map(|set| retention_step(snapshot, set, false))
        .collect();
    steps.extend(stop_servers_steps(snapshot, sets, false));
    wait_until_stopped(snapshot, sets)
        .filter(|_| steps.is_empty())
        .unwrap_or_else(|| Decision::Done.with_steps_appended(steps))
}

fn retention_step(snapshot: &Snapshot, set: &Workload, deletes_pvcs: bool) -> Step {
    let stateful_set = set.name.clone();
    let (step, policy) = if deletes_pvcs {
        (Step::restore_pvc_retention_policy(), "Delete again")
    } else {
        (Step::set_pvc_retention_to_retain(), "Retain")
    };
    if stateful_set == snapshot.target.name {
        return step;
    }
    Step::new(
        StepId::SetPeerRetention(stateful_set.clone()),
        format!("set whenScaled of {stateful_set} to {policy}"),
        Action::SetPeerPvcRetention {
            stateful_set,
            deletes_pvcs,
        },
    )
}

impl StoppedServers {
    /// The workloads that still exist, each with its record. That of the primary comes first.
    pub(super) fn existing_workloads<'a>(
        &'a self,
        snapshot: &'a Snapshot,
    ) -> Vec<(&'a Workload, &'a StoppedWorkload)> {
        let with_record = |set: &'a Workload| {
            let mut records = self.workloads.iter();
            Some((set, records.find(|it| set.owns_member(it.range.first))?))
        };
        let mut sets: Vec<_> = snapshot.workloads().filter_map(with_record).collect();
        sets.sort_by_key(|(set, _)| !self.roles.primary.is_some_and(|it| set.owns_member(it)));
        sets
    }

    /// The steps that scale up. A workload that another client has started keeps its size.
    pub(super) fn scale_up_steps(&self, snapshot: &Snapshot) -> Vec<Step> {
        self.existing_workloads(snapshot)
            .into_iter()
            .filter(|(set, stopped)| set.replicas == 0 && stopped.range.replicas > 0)
            .map(|(set, stopped)| {
                let pods = Vec::from_iter(stopped.range.ordinals().map(|it| snapshot.pod_name(it)));
                Step::change_ordinal_range(
                    StepId::Start(stopped.range.ordinals().collect()),
                    format!("start {}", pods.join(", ")),
                    set.ordinal_range(),
                    stopped.range,
                )
            })
            .collect()
    }

    pub(super) fn restore_retention_steps(&self, snapshot: &Snapshot) -> Vec<Step> {
        self.existing_workloads(snapshot)
            .into_iter()
            .filter(|(set, stopped)| stopped.deleted_pvcs && !set.deletes_claims_when_scaled)
            .map(|(set, _)| retention_step(snapshot, set, true))
            .collect()
    }
}
