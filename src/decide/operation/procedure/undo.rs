//! Reverts the steps of an operation, the last one first, each only if the field still has the
//! value that was written (safety E3).

use uuid::Uuid;

use crate::decide::component::verify_component;
use crate::decide::operation::plan::waiting::{JOIN_TIMEOUT, wait_decision};
use crate::model::galera::GaleraComponents;
use crate::model::kubernetes::Pod;
use crate::model::names::Ordinal;
use crate::model::ordinal_range::OrdinalRange;
use crate::model::snapshot::Snapshot;

use crate::decide::manager::is_operator_readable;
use crate::decide::operation::checks::gates::wait_for_controller;
use crate::decide::operation::operator_settings;
use crate::decide::operation::plan::action::Action;
use crate::decide::operation::plan::memo::Memo;
use crate::decide::operation::plan::{Decision, Plan, StartedStep, Step};

/// What the abort of an operation on a whole Galera cluster has to do besides [`plan_revert`].
#[derive(Default)]
pub struct GaleraRevert {
    /// The state UUID that the cluster must have. `None`: it is not known yet.
    pub state_uuid: Option<Uuid>,
    /// Members were stopped one by one, and each has to rejoin before the next one is started.
    pub has_stopped_members: bool,
    /// The steps that restore changed state files, before a server may start on them.
    pub grastate_steps: Vec<Step>,
}

/// Decides what to revert next.
#[must_use]
pub fn plan_revert(snapshot: &Snapshot, memo: &Memo, started_steps: &[StartedStep]) -> Decision {
    plan_galera_revert(snapshot, memo, started_steps, GaleraRevert::default())
}

/// Decides what to revert next after an operation on a whole Galera cluster.
#[must_use]
pub fn plan_galera_revert(
    snapshot: &Snapshot,
    memo: &Memo,
    started_steps: &[StartedStep],
    galera: GaleraRevert,
) -> Decision {
    if let Some(decision) = wait_for_controller(snapshot) {
        return decision;
    }

    let has_changed_operator = started_steps
        .iter()
        .any(|step| step.action.operator_settings_change().is_some());
    if has_changed_operator && !is_operator_readable(snapshot) {
        return operator_settings::wait_for_operator_object();
    }

    let current_range = OrdinalRange::from_stateful_set(&snapshot.objects.stateful_set);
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
        && let Err(why) =
            verify_component(snapshot, &current_range.ordinals().collect(), state_uuid)
    {
        return wait_decision(why, JOIN_TIMEOUT);
    }

    let mut steps = galera.grastate_steps;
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
        Decision::Proceed(Plan {
            steps,
            ..Plan::default()
        })
    }
}

/// The step that restores `whenScaled`, if this operation has changed it.
pub fn step_to_restore_retention_policy(
    snapshot: &Snapshot,
    started_steps: &[StartedStep],
) -> Option<Step> {
    let was_changed = started_steps.iter().any(|step| {
        step.action
            == Action::SetWhenScaled {
                deletes_pvcs: false,
            }
    });
    (was_changed && !snapshot.objects.stateful_set.deletes_claims_when_scaled)
        .then(Step::restore_pvc_retention_policy)
}

/// The changes, as `(from, to)` pairs in order, that take the StatefulSet's ordinals from
/// `current_range` back to the original range. Returns `None` if `current_range` was set by another
/// client.
pub fn range_changes_to_revert(
    memo: &Memo,
    started_steps: &[StartedStep],
    current_range: OrdinalRange,
) -> Option<Vec<(OrdinalRange, OrdinalRange)>> {
    let mut changes: Vec<(OrdinalRange, OrdinalRange)> = Vec::new();
    for change in started_steps
        .iter()
        .filter(|step| !step.is_reversal)
        .filter_map(|step| step.action.ordinal_range_change())
    {
        if !changes.contains(&change) {
            changes.push(change);
        }
    }

    if changes.is_empty() {
        return memo.expected_ranges.contains(&current_range).then(Vec::new);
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

/// Formats a range for the description of a step.
pub fn describe_ordinal_range(range: OrdinalRange) -> String {
    format!(
        "replicas {}, ordinals.start {}",
        range.replicas, range.start
    )
}

fn revert_range_step(snapshot: &Snapshot, from: OrdinalRange, to: OrdinalRange) -> Step {
    let description = if to.replicas == from.replicas + 1 {
        format!(
            "start {} again, and wait until it is Synced",
            snapshot.pod_name(Ordinal(to.start + to.replicas - 1))
        )
    } else {
        format!("set the StatefulSet back to {}", describe_ordinal_range(to))
    };

    Step::new(
        format!("back to {}", describe_ordinal_range(to)),
        description,
        Action::SetOrdinalRange { from, to },
    )
}

/// The step that, after a timeout, sets the StatefulSet's ordinals to match the pods that actually
/// exist. If they already match, it uses `fallback` instead. Returns `None` if there is nothing to
/// set, or if another client has changed the ordinals.
pub fn step_to_match_replicas_to_pods(
    snapshot: &Snapshot,
    memo: &Memo,
    started_steps: &[StartedStep],
    fallback: Option<OrdinalRange>,
) -> Option<Step> {
    let from = OrdinalRange::from_stateful_set(&snapshot.objects.stateful_set);
    let to = range_matching_pods(snapshot).or(fallback)?;

    // A pod that is missing for any reason other than a change by this operation must come back.
    let was_changed = started_steps
        .iter()
        .any(|step| step.action.ordinal_range_change().is_some());
    if !was_changed || !memo.expected_ranges.contains(&from) {
        return None;
    }

    let description = "set replicas back to the number of pods that exist";
    Some(
        Step::new(
            format!("settle at {} replicas", to.replicas),
            description,
            Action::SetOrdinalRange { from, to },
        )
        .into_reversal(),
    )
}

/// The ordinal range that matches the existing pods. Returns `None` if the StatefulSet already has
/// that range.
pub fn range_matching_pods(snapshot: &Snapshot) -> Option<OrdinalRange> {
    let current_range = OrdinalRange::from_stateful_set(&snapshot.objects.stateful_set);
    let is_staying = |ordinal: &Ordinal, pod: &Pod| {
        ordinal.0 >= current_range.start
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
        .map(|(ordinal, _)| ordinal.0 - current_range.start + 1)
        .max()
        .unwrap_or(0);

    let matching_range = current_range.with_replicas(replicas);
    (matching_range != current_range).then_some(matching_range)
}
