//! Aborts a scale: removes new members again, or starts removed ones again, one at a time.

use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;

use crate::engine::checks::gates::{pod_outside_ordinal_range, wait_for_controller};
use crate::engine::checks::writable_replicas::{demotion_step, starts_writable};
use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{MEMBER_JOIN_TIMEOUT, wait_decision, wait_for_shutdown};
use crate::engine::decision::{Decision, StartedStep, Step, StepId};
use crate::engine::procedure::undo::{range_changes_to_revert, step_to_restore_retention_policy};

use super::health::ensure_members_healthy;
use super::memo::ScaleProcedure;
use super::steps::retain_volumes_step;
use super::{joiner, scale_out, seeding};

/// Decides the next step in aborting a scale operation.
pub(crate) fn plan_scale_abort(
    snapshot: &Snapshot,
    memo: &Memo,
    scale: &ScaleProcedure,
    begun_steps: &[StartedStep],
) -> Decision {
    if let Some(wait) = wait_for_controller(snapshot) {
        return wait;
    }

    let set = snapshot.target_workload();
    let range_changes = range_changes_to_revert(memo, begun_steps, set.ordinal_range());
    let current = set.ordinal_range();
    let state_uuid = scale.state_uuid;

    if range_changes.is_some()
        && current.end() >= memo.original_ordinal_range.end()
        && let Some(step) = state_uuid
            .and_then(|state_uuid| joiner::delete_joiner_pod_step(snapshot, current, state_uuid))
    {
        return Decision::take(vec![step]);
    }

    let has_returned_writable = |it: &Ordinal| {
        let was_removed = begun_steps.iter().any(|step| step.id == StepId::Stop(*it));
        was_removed
            && starts_writable(snapshot, *it)
            && responding_server(snapshot, *it)
                .is_some_and(|it| it.galera.is_none() && !it.read_only && !it.channels.is_empty())
    };
    if let Some(replica) = current.ordinals().find(has_returned_writable) {
        return Decision::take(vec![demotion_step(snapshot, replica).into_undo_step()]);
    }

    let removes_newest = range_changes
        .iter()
        .flatten()
        .next()
        .is_some_and(|(from, to)| to.replicas < from.replicas);
    let before_removal = state_uuid
        .filter(|_| removes_newest && pod_outside_ordinal_range(snapshot, current).is_none())
        .and_then(|state_uuid| joiner::steps_before_removing_joiner(snapshot, current, state_uuid));
    if before_removal.is_none()
        && let Some(wait) =
            wait_before_abort_step(snapshot, scale, begun_steps, range_changes.as_deref())
    {
        return wait;
    }

    // If another client has changed the range, it is left as it is.
    let range_changes = range_changes.unwrap_or_default();
    // The volumes of members that are removed again stay, whatever `whenScaled` is by now (safety
    // B2).
    let removes_member = range_changes
        .iter()
        .any(|(from, to)| to.replicas < from.replicas);

    let mut steps = Vec::new();
    if removes_member && set.deletes_claims_when_scaled {
        steps.push(retain_volumes_step());
    }
    steps.extend(before_removal.into_iter().flatten());
    steps.extend(
        range_changes
            .into_iter()
            .map(|(from, to)| revert_range_step(snapshot, scale, from, to)),
    );
    steps.extend(joiner::restore_quorum_weight_step(snapshot, begun_steps));
    steps.extend(seeding::delete_unused_claims_steps(snapshot, scale));
    steps.extend(step_to_restore_retention_policy(snapshot, begun_steps));

    if steps.is_empty() {
        Decision::Done
    } else {
        Decision::take(steps)
    }
}

/// Decides whether the abort of a scale has to wait before its next step. `range_changes` are the
/// `(from, to)` ordinal ranges that undo the scale, or `None` if another client has changed the
/// StatefulSet's ordinals.
fn wait_before_abort_step(
    snapshot: &Snapshot,
    scale: &ScaleProcedure,
    begun_steps: &[StartedStep],
    range_changes: Option<&[(OrdinalRange, OrdinalRange)]>,
) -> Option<Decision> {
    let current = snapshot.ordinal_range();
    // The retention policy is restored only when all these pods are gone: it would delete their
    // volumes (safety B2).
    if let Some(pod) = pod_outside_ordinal_range(snapshot, current) {
        return Some(wait_for_shutdown(pod));
    }
    if begun_steps
        .iter()
        .all(|step| step.action.old_and_new_ordinal_range().is_none())
    {
        return None;
    }

    let removes_member = range_changes?
        .first()
        .is_some_and(|(from, to)| to.replicas < from.replicas);
    match ensure_members_healthy(snapshot, scale, current) {
        Ok(()) => None,
        // A pod that never became a member may be removed: that interrupts no transfer and loses no
        // vote.
        Err(_)
            if removes_member
                && ensure_members_healthy(
                    snapshot,
                    scale,
                    current.with_replicas(current.replicas - 1),
                )
                .is_ok() =>
        {
            None
        }
        Err(why) => Some(wait_decision(why, MEMBER_JOIN_TIMEOUT)),
    }
}

fn revert_range_step(
    snapshot: &Snapshot,
    scale: &ScaleProcedure,
    from: OrdinalRange,
    to: OrdinalRange,
) -> Step {
    let description = if to.replicas > from.replicas {
        let until = if scale.state_uuid.is_none() {
            "responds"
        } else {
            "is Synced"
        };
        (
            format!("start {} again", snapshot.pod_name(to.nth(to.replicas - 1))),
            format!(", and wait until it {until}"),
        )
    } else {
        (
            format!("stop {} again", snapshot.pod_name(to.next_above())),
            ", and wait until the others agree that it has left".to_owned(),
        )
    };

    Step::new(
        StepId::RevertRange(to.replicas, to.start()),
        description,
        Action::SetOrdinalRange { from, to },
    )
}

/// Returns the current ordinal range without the newest pod, if that pod could not be scheduled.
/// This range is set after a timeout, so that the pod does not join hours later with no command
/// watching it (safety B7).
pub(crate) fn range_without_unscheduled_pod(
    snapshot: &Snapshot,
    memo: &Memo,
) -> Option<OrdinalRange> {
    let current = snapshot.ordinal_range();
    let pod = snapshot
        .members
        .get(&scale_out::newest_added_ordinal(memo, current)?)?
        .pod
        .as_ref()?;
    pod.unscheduled_reason
        .is_some()
        .then(|| current.with_replicas(current.replicas - 1))
}
