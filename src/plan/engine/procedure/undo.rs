//! Reverts the steps of an operation, the last one first, each only if the field still has the
//! value that was written (safety E3).

use uuid::Uuid;

use diagnose::galera::component::verify_component_allowing_arbitrator;
use model::cluster::galera::GaleraComponents;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::Pod;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;

use diagnose::manager::is_mariadb_object_readable;

use crate::engine::checks::gates::wait_for_controller;
use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{MEMBER_JOIN_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, StartedStep, Step, StepId};
use crate::engine::operator_settings;

/// The Galera-specific information needed to undo an operation on a whole Galera cluster.
#[derive(Default)]
pub struct GaleraRevertInputs {
    /// The state UUID that the cluster must have. `None`: it is not known yet.
    pub state_uuid: Option<Uuid>,
    /// Whether the operation stopped members one at a time. If so, the abort waits for each member
    /// to rejoin before it starts the next.
    pub has_stopped_members: bool,
    /// The steps that restore the `grastate.dat` files which the operation changed. They must run
    /// before any server starts.
    pub steps_to_restore_grastate: Vec<Step>,
}

/// Decides the next step in undoing an aborted operation's changes to the StatefulSet and to the
/// operator's settings.
#[must_use]
pub(crate) fn plan_revert(
    snapshot: &Snapshot,
    memo: &Memo,
    started_steps: &[StartedStep],
) -> Decision {
    plan_galera_revert(snapshot, memo, started_steps, GaleraRevertInputs::default())
}

/// Decides what to revert next after an operation on a whole Galera cluster.
#[must_use]
pub(crate) fn plan_galera_revert(
    snapshot: &Snapshot,
    memo: &Memo,
    started_steps: &[StartedStep],
    galera: GaleraRevertInputs,
) -> Decision {
    if let Some(decision) = wait_for_controller(snapshot) {
        return decision;
    }

    let has_changed_operator = started_steps
        .iter()
        .any(|step| step.action.old_and_new_operator_settings().is_some());
    if has_changed_operator && !is_mariadb_object_readable(snapshot) {
        return operator_settings::wait_for_operator_object();
    }

    let current_range = snapshot.ordinal_range();
    // If another client has changed the range, it is left as it is.
    let range_reversals =
        range_changes_to_revert(memo, started_steps, current_range).unwrap_or_default();
    // Members without a quorum do not agree before the others are back.
    let lacks_quorum = !range_reversals.is_empty()
        && GaleraComponents::from_snapshot(snapshot)
            .primary_components()
            .next()
            .is_none();
    if galera.has_stopped_members
        && current_range.replicas > 0
        && !lacks_quorum
        && let Some(state_uuid) = galera.state_uuid
        && let Err(why) = verify_component_allowing_arbitrator(
            snapshot,
            &current_range.ordinals().collect(),
            state_uuid,
        )
    {
        return wait_decision(why, MEMBER_JOIN_TIMEOUT);
    }

    let mut steps = galera.steps_to_restore_grastate;
    steps.extend(
        range_reversals
            .into_iter()
            .map(|(from, to)| revert_range_step(snapshot, from, to)),
    );
    steps.extend(step_to_restore_retention_policy(snapshot, started_steps));
    steps.extend(operator_settings::revert_operator_settings_steps(
        snapshot,
        memo,
        started_steps,
        galera.state_uuid,
    ));

    if steps.is_empty() {
        Decision::Done
    } else {
        Decision::take(steps)
    }
}

/// The step that restores `whenScaled`, if this operation has changed it.
pub(crate) fn step_to_restore_retention_policy(
    snapshot: &Snapshot,
    started_steps: &[StartedStep],
) -> Option<Step> {
    let was_changed = started_steps.iter().any(|step| {
        step.action
            == Action::SetPvcRetentionWhenScaled {
                deletes_pvcs: false,
            }
    });
    (was_changed && !snapshot.target_workload().deletes_claims_when_scaled)
        .then(Step::restore_pvc_retention_policy)
}

/// The changes, as `(from, to)` pairs in order, that take the StatefulSet's ordinals from
/// `current_range` back to the original range. Returns `None` if `current_range` was set by another
/// client.
pub(crate) fn range_changes_to_revert(
    memo: &Memo,
    started_steps: &[StartedStep],
    current_range: OrdinalRange,
) -> Option<Vec<(OrdinalRange, OrdinalRange)>> {
    let mut changes: Vec<(OrdinalRange, OrdinalRange)> = Vec::new();
    for change in started_steps
        .iter()
        .filter(|step| !step.undoes_earlier_step)
        .filter_map(|step| step.action.old_and_new_ordinal_range())
    {
        if !changes.contains(&change) {
            changes.push(change);
        }
    }

    if changes.is_empty() {
        return memo
            .expected_ordinal_ranges
            .contains(&current_range)
            .then(Vec::new);
    }
    // This also applies if a later step has written the original value: no member is stopped again
    // to reach it.
    if changes[0].0 == current_range {
        return Some(Vec::new());
    }

    let last_applied = changes.iter().rposition(|(_, to)| *to == current_range)?;
    Some(
        changes[..=last_applied]
            .iter()
            .rev()
            .map(|(from, to)| (*to, *from))
            .collect(),
    )
}

fn revert_range_step(snapshot: &Snapshot, from: OrdinalRange, to: OrdinalRange) -> Step {
    let description = if (from.replicas, to.replicas) == (0, 1) {
        (format!("start {} again", snapshot.pod_name(to.first)), "")
    } else if to.replicas == from.replicas + 1 {
        (
            format!("start {} again", snapshot.pod_name(to.nth(to.replicas - 1))),
            ", and wait until it is Synced",
        )
    } else {
        let kind = snapshot.workload_of(to.first).kind;
        let range = format!("replicas {}, ordinals.start {}", to.replicas, to.start());
        (format!("set the {kind} back to {range}"), "")
    };

    Step::new(
        StepId::RevertRange(to.replicas, to.start()),
        description,
        Action::SetOrdinalRange { from, to },
    )
}

/// Returns the step that sets the StatefulSet's ordinal range to the pods that exist, for use after
/// a timeout. If the range already matches the pods, the step sets `fallback` instead. Returns
/// `None` if there is nothing to set, or if another client has changed the range.
pub(crate) fn scale_to_existing_pods_step(
    snapshot: &Snapshot,
    memo: &Memo,
    started_steps: &[StartedStep],
    fallback: Option<OrdinalRange>,
) -> Option<Step> {
    let from = snapshot.ordinal_range();
    let to = ordinal_range_of_existing_pods(snapshot).or(fallback)?;

    // A pod that is missing for any reason other than a change by this operation must come back.
    let was_changed = started_steps
        .iter()
        .any(|step| step.action.old_and_new_ordinal_range().is_some());
    if !was_changed || !memo.expected_ordinal_ranges.contains(&from) {
        return None;
    }

    let description = "set replicas back to the number of pods that exist";
    Some(
        Step::new(
            StepId::SettleReplicas(to.replicas),
            description,
            Action::SetOrdinalRange { from, to },
        )
        .into_undo_step(),
    )
}

/// The ordinal range that matches the existing pods. Returns `None` if the StatefulSet already has
/// that range.
pub(crate) fn ordinal_range_of_existing_pods(snapshot: &Snapshot) -> Option<OrdinalRange> {
    let current_range = snapshot.ordinal_range();
    let is_staying = |ordinal: &Ordinal, pod: &Pod| {
        ordinal.number() >= current_range.start()
            && pod.name == snapshot.pod_name(*ordinal)
            && pod.deletion_timestamp.is_none()
    };
    let staying = snapshot.members.iter().filter(|(ordinal, member)| {
        member
            .pod
            .as_ref()
            .is_some_and(|pod| is_staying(ordinal, pod))
    });
    let replicas = staying
        .map(|(ordinal, _)| ordinal.number() - current_range.start() + 1)
        .max()
        .unwrap_or(0);

    let matching_range = current_range.with_replicas(replicas);
    (matching_range != current_range).then_some(matching_range)
}
