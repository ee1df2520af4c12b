//! Aborts a scale that mariadb-operator carries out. After a scale-out, the abort cancels what is
//! not complete and removes the new replicas again. A scale-in ends where it is, because the volume
//! of a removed replica prevents the operator from adding one there.

use std::collections::BTreeSet;

use diagnose::manager;
use diagnose::manager::conditions::scale_blockers;
use diagnose::report::command::Verb;
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::operator::MariaDbObject;

use crate::engine::checks::gates::{pod_outside_ordinal_range, wait_for_controller};
use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{SHUTDOWN_TIMEOUT, wait_decision, wait_for_shutdown};
use crate::engine::decision::{Decision, Step, StepId};
use crate::engine::operator_settings;

use super::{
    OPERATOR_BUSY_TIMEOUT, OperatorScale, cancel_scale_step, checks, delete_backup_claim_step,
    suspended_operator_refusal,
};

/// Decides the next step when the user aborts a scaling operation that mariadb-operator carries
/// out.
pub(crate) fn plan_operator_scale_abort(
    snapshot: &Snapshot,
    memo: &Memo,
    scale: &OperatorScale,
) -> Decision {
    let Some(view) = manager::mariadb_object(snapshot) else {
        return operator_settings::wait_for_operator_object();
    };
    if let Some(wait) = wait_for_controller(snapshot) {
        return wait;
    }

    let current = snapshot.ordinal_range();
    let original = memo.original_ordinal_range;
    let requested = view.spec.replicas;

    // Another client has changed `spec.replicas`, so it stays as it is.
    if !is_expected_replica_count(scale, requested, original) {
        return Decision::Done;
    }

    let is_scale_out = scale.desired_replicas > original.replicas;
    // After a scale-out, a smaller number means that this abort is removing a new replica.
    if current.replicas < requested || (current.replicas > requested && !is_scale_out) {
        return single_step_decision(cancel_scale_step(snapshot, view, current, None));
    }
    if current.replicas > requested {
        return wait_decision(
            format!(
                "mariadb-operator has not removed the replica yet: {}",
                view.describe_status()
            ),
            SHUTDOWN_TIMEOUT,
        );
    }

    if let Some(pod) = pod_outside_ordinal_range(snapshot, current) {
        return wait_for_shutdown(pod);
    }
    if is_scale_out && current.replicas > original.replicas {
        return remove_added_replicas(snapshot, memo, view, current);
    }

    finish_operator_scale_abort(snapshot, scale, view, original)
}

/// Whether `requested`, the `spec.replicas` of the `MariaDB` object, is either the original value
/// or one that this operation wrote.
fn is_expected_replica_count(
    scale: &OperatorScale,
    requested: u32,
    original: OrdinalRange,
) -> bool {
    scale.written_replica_counts.contains(&requested) || requested == original.replicas
}

fn single_step_decision(step: Step) -> Decision {
    Decision::take(vec![step])
}

fn remove_added_replicas(
    snapshot: &Snapshot,
    memo: &Memo,
    view: &MariaDbObject,
    current: OrdinalRange,
) -> Decision {
    if view.spec.is_suspended {
        return Decision::Refuse(suspended_operator_refusal(snapshot, view));
    }

    let newest = current.nth(current.replicas - 1);
    if let Some(refusal) =
        checks::operator_scale_in_refusal(snapshot, view, current, current.replicas - 1)
    {
        return Decision::Refuse(refusal.suggest(Verb::Abort, &snapshot.target.name));
    }

    // A pod that never became a replica may be removed, if the others are healthy without it.
    let others_health = checks::current_replication_topology(snapshot)
        .and_then(|formation| formation.verify_healthy(snapshot, &BTreeSet::from([newest])));
    if let Err(why) = others_health {
        return wait_decision(why, OPERATOR_BUSY_TIMEOUT);
    }
    if let Some(why) = scale_blockers(snapshot, view).into_iter().next() {
        return wait_decision(why, OPERATOR_BUSY_TIMEOUT);
    }

    let steps = (memo.original_ordinal_range.replicas..current.replicas)
        .rev()
        .map(|remaining| {
            let pod = snapshot.pod_name(current.nth(remaining));
            let action = Action::SetOperatorReplicaCount {
                from: remaining + 1,
                to: remaining,
                scale_out_failure_reason: None,
            };
            Step::new(
                StepId::RemoveAgain(current.nth(remaining)),
                (
                    format!("let mariadb-operator remove {pod} again"),
                    "; its volume stays",
                ),
                action,
            )
        });

    Decision::take(steps.collect())
}

/// Ends an abort once `spec.replicas` matches the StatefulSet and the operator's condition
/// ScaledOut confirms that.
fn finish_operator_scale_abort(
    snapshot: &Snapshot,
    scale: &OperatorScale,
    view: &MariaDbObject,
    original: OrdinalRange,
) -> Decision {
    let pending_scale_out = view
        .status
        .condition("ScaledOut")
        .filter(|condition| condition.status != Some(true) && !view.spec.is_suspended);
    if let Some(condition) = pending_scale_out {
        return wait_decision(
            format!(
                "mariadb-operator has not cancelled the scale-out yet: ScaledOut is {condition}"
            ),
            OPERATOR_BUSY_TIMEOUT,
        );
    }

    // A PVC that is unknown or still in use is left where it is: the abort does not depend on it.
    match delete_backup_claim_step(snapshot, view) {
        Ok(Some(step)) if scale.highest_requested_replicas > original.replicas => {
            single_step_decision(step)
        }
        _ => Decision::Done,
    }
}

/// Returns the step that withdraws a change of `spec.replicas` after a timeout. It applies if the
/// operator has not applied the change, or the new pod cannot be scheduled. Without it, the change
/// could take effect later, when no command is watching the result (safety B7).
pub(crate) fn cancel_unapplied_scale_step(
    snapshot: &Snapshot,
    memo: &Memo,
    scale: &OperatorScale,
) -> Option<Step> {
    let view = manager::mariadb_object(snapshot)?;
    let current = snapshot.ordinal_range();
    if !scale.written_replica_counts.contains(&view.spec.replicas) {
        return None;
    }

    if view.spec.replicas != current.replicas {
        return Some(cancel_scale_step(snapshot, view, current, None));
    }

    let newest = current
        .ordinals()
        .next_back()
        .filter(|newest| newest.number() >= memo.original_ordinal_range.end())?;
    let pod = member_pod(snapshot, newest)?;
    pod.unscheduled_reason.is_some().then(|| {
        cancel_scale_step(
            snapshot,
            view,
            current.with_replicas(current.replicas - 1),
            None,
        )
    })
}
