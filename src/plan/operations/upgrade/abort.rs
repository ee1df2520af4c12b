//! Going back to the old image, and holding the rollout after a timeout.

use diagnose::manager::is_mariadb_object_unreadable;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::engine::decision::waiting::wait_decision;

use diagnose::manager::rollout::{RolloutSettings, unapplied_rollout_change};

use super::Upgrade;
use super::planner::UpgradePlanner;
use super::pods::{has_newest_pod_template, pods_with_new_image};
use crate::engine::checks::gates::wait_for_controller;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, StartedStep, StepId};
use crate::engine::operator_settings::{OPERATOR_SUSPEND_TIMEOUT, wait_for_operator_object};
use crate::operations::replication::primary_move::WRITE_OUTAGE_TIMEOUT;
use crate::operations::rolling::termination::refuse_if_pod_was_killed;

/// Plans the abort of an upgrade. It restores the old image and partition, and rolls back the pods
/// that were already replaced.
pub(super) fn plan_upgrade_abort(
    snapshot: &Snapshot,
    memo: &Memo,
    upgrade: &Upgrade,
    begun_steps: &[StartedStep],
) -> Decision {
    if is_mariadb_object_unreadable(snapshot) {
        return wait_for_operator_object();
    }

    // This comes first, whatever state the StatefulSet is in, because clients must have a primary.
    if let Some(primary_move) = &upgrade.primary_move {
        match primary_move.abort_steps(snapshot, begun_steps) {
            Err(why) => return wait_decision(why, WRITE_OUTAGE_TIMEOUT),
            Ok(steps) if !steps.is_empty() => {
                return Decision::take(steps);
            }
            Ok(_) => {}
        }
    }

    let current = RolloutSettings::from_snapshot(snapshot);
    // What another client has changed stays as it is.
    if current.is_none_or(|current| {
        current != upgrade.from && !upgrade.possibly_applied_rollout_settings.contains(&current)
    }) {
        return Decision::Done;
    }
    if let Some(why) = unapplied_rollout_change(snapshot) {
        return wait_decision(why, OPERATOR_SUSPEND_TIMEOUT);
    }
    if let Some(wait) = wait_for_controller(snapshot) {
        return wait;
    }

    let set = snapshot.target_workload();
    let outdated = pods_with_new_image(snapshot, upgrade);
    // Nothing was changed, so there is nothing to revert.
    if !begun_steps
        .iter()
        .any(|step| step.action.old_and_new_rollout().is_some())
    {
        return Decision::Done;
    }

    // Pods that still have the new image, and those that have the old one again.
    let was_reverted = |ordinal: &Ordinal| {
        begun_steps
            .iter()
            .any(|step| step.undoes_earlier_step && step.id == StepId::Replace(ordinal.name()))
    };
    // A primary that was stopping when the abort began returns with the old image at once.
    let primary = upgrade
        .primary_to_make_writable(snapshot, begun_steps)
        .map(|primary| primary.0);
    let replaced_pods = set
        .desired_ordinals()
        .filter(|ordinal| {
            outdated.contains(ordinal) || was_reverted(ordinal) || primary == Some(*ordinal)
        })
        .collect();

    let planner = UpgradePlanner {
        snapshot,
        upgrade,
        target: &upgrade.from,
        outdated_pods: outdated.clone(),
        replaced_pods,
        is_upgrade_not_rollback: false,
        primary_move: None,
    };
    let decision = planner.plan_remaining_steps(Vec::new());
    refuse_if_pod_was_killed(snapshot, memo, decision, &outdated)
}

/// Returns the old and new rollout settings that pause a timed-out upgrade by raising the
/// partition. Without this, Kubernetes might replace more pods later, when no command is watching
/// the cluster (safety B7). Returns `None` if the partition is already high enough.
pub(super) fn partition_change_after_timeout(
    snapshot: &Snapshot,
    upgrade: &Upgrade,
) -> Option<(RolloutSettings, RolloutSettings)> {
    let set = snapshot.target_workload();
    let current = RolloutSettings::from_snapshot(snapshot)
        .filter(|current| upgrade.possibly_applied_rollout_settings.contains(current))?;
    let replaced_ordinals = set.desired_ordinals().filter(|ordinal| {
        snapshot
            .members
            .get(ordinal)
            .is_none_or(|member| member.pod.is_none())
            || has_newest_pod_template(snapshot, *ordinal)
    });

    let lowest = replaced_ordinals
        .map(|ordinal| ordinal.number() - set.start_ordinal)
        .filter(|index| *index >= current.partition)
        .min();
    let to = current.with_partition(lowest.unwrap_or(set.replicas));
    (to.partition > current.partition).then_some((current, to))
}
