//! The switchover before the pod of a primary is replaced. Without it, mariadb-operator would fail
//! over during the restart, and could lose acknowledged rows.

use diagnose::manager::is_operator_active;
use diagnose::report::refusal::PreconditionFailure;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::engine::checks::expected_topology::ExpectedTopology;
use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Step};
use crate::operations::replication::primary_move::operator::ends_move;
use crate::operations::replication::primary_move::record_new_primary_step;
use crate::operations::replication::switchover::{plan_default_switchover, ranked_candidates};

/// The switchover that has to follow `earlier_steps` before the pod of `primary` is replaced, with
/// all its steps. `None` without an active operator, or if the primary is down anyway.
///
/// # Errors
/// The decision to refuse or to wait, if `switchover` could not move the primary now.
pub(crate) fn switchover_before_replacing(
    snapshot: &Snapshot,
    primary: Ordinal,
    earlier_steps: &[Step],
) -> Result<Option<(PrimaryMove, Vec<Step>)>, Box<Decision>> {
    if !is_operator_active(snapshot) || responding_server(snapshot, primary).is_none() {
        return Ok(None);
    }

    // A second move can be checked only after the first.
    if earlier_steps.iter().any(ends_move) {
        let lowest = ranked_candidates(snapshot, primary).into_iter().min();
        return Ok(lowest.map(|to| {
            let primary_move = PrimaryMove::new(primary, to);
            let steps = vec![
                primary_move.record_move_start_step(snapshot),
                primary_move.promotion_step(snapshot, to),
                record_new_primary_step(snapshot, to, primary),
            ];
            (primary_move, confirmed_as_a_whole(steps))
        }));
    }

    let primary_move =
        plan_default_switchover(snapshot, primary).map_err(|failure| match failure {
            PreconditionFailure::Refused(refusal) => Decision::Refuse(refusal),
            PreconditionFailure::MissingInformation(why) => {
                wait_decision(why.to_string(), CONVERGENCE_TIMEOUT)
            }
        })?;
    let mut steps = vec![primary_move.record_move_start_step(snapshot)];
    steps.extend(remaining_move_steps(snapshot, &primary_move)?);
    Ok(Some((primary_move, steps)))
}

/// # Errors
/// The decision to refuse or to wait, if the move cannot continue now.
pub(crate) fn remaining_move_steps(
    snapshot: &Snapshot,
    primary_move: &PrimaryMove,
) -> Result<Vec<Step>, Box<Decision>> {
    match primary_move.remaining_steps(snapshot) {
        Ok(steps) if primary_move.suspends_operator => Ok(confirmed_as_a_whole(steps)),
        Ok(steps) => Ok(steps),
        Err(why) => Err(Box::new(primary_move.wait_or_refuse(snapshot, why))),
    }
}

/// The user confirms the first step of a move, which names the new primary.
fn confirmed_as_a_whole(mut steps: Vec<Step>) -> Vec<Step> {
    for step in &mut steps {
        step.skips_confirmation = !matches!(step.action, Action::BeginPrimaryMove { .. });
    }
    steps
}

/// Updates what a rolling operation stores about its primary, after `action` has run.
pub(crate) fn record_move_result(
    action: &Action,
    current_move: &mut Option<PrimaryMove>,
    topology: &mut ExpectedTopology,
) {
    match action {
        Action::BeginPrimaryMove { primary_move } => *current_move = Some(primary_move.clone()),
        Action::FinishPrimaryMove { ordinal, .. } => {
            *current_move = None;
            *topology = ExpectedTopology::Replication {
                primary: *ordinal,
                was_writable: true,
            };
        }
        _ => {}
    }
}
