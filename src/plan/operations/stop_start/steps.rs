//! The steps that scale workloads to 0 and back, and keep their PVCs meanwhile.

use diagnose::galera::stop_record::{StoppedServers, StoppedWorkload};
use model::cluster::snapshot::Snapshot;
use model::kubernetes::Workload;

use crate::engine::decision::action::Action;
use crate::engine::decision::{Decision, Step, StepId};
use crate::engine::procedure::stop_all::{stop_servers_steps, wait_until_stopped};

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

/// The workloads that still exist, each with its record. That of the primary comes first.
pub(super) fn existing_workloads<'a>(
    stopped: &'a StoppedServers,
    snapshot: &'a Snapshot,
) -> Vec<(&'a Workload, &'a StoppedWorkload)> {
    let with_record = |set: &'a Workload| {
        let mut records = stopped.workloads.iter();
        Some((set, records.find(|it| set.owns_member(it.range.first))?))
    };
    let mut sets: Vec<_> = snapshot.workloads().filter_map(with_record).collect();
    sets.sort_by_key(|(set, _)| !stopped.roles.primary.is_some_and(|it| set.owns_member(it)));
    sets
}

/// The steps that scale up. A workload that another client has started keeps its size.
pub(super) fn scale_up_steps(stopped: &StoppedServers, snapshot: &Snapshot) -> Vec<Step> {
    existing_workloads(stopped, snapshot)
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

pub(super) fn restore_retention_steps(stopped: &StoppedServers, snapshot: &Snapshot) -> Vec<Step> {
    existing_workloads(stopped, snapshot)
        .into_iter()
        .filter(|(set, stopped)| stopped.deleted_pvcs && !set.deletes_claims_when_scaled)
        .map(|(set, _)| retention_step(snapshot, set, true))
        .collect()
}
