//! A procedure's decision, with the steps that the engine puts around it.

use diagnose::operation::goal::Goal;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;

use super::task::Task;
use crate::engine::decision::Decision;
use crate::engine::decision::memo::Memo;
use crate::engine::held_rollout::keep_revisions;
use crate::engine::operator_settings::{resume_operator_last, suspend_operator_first};
use crate::operations::galera::progress::BootstrapProgress;

/// Decides what an operation does next, including the steps that suspend and resume
/// mariadb-operator, and those that keep the revisions of a held rollout.
///
/// # Errors
/// Required information about the cluster could not be read. The caller refuses if no step has run
/// yet, and otherwise waits for a limited time.
pub(crate) fn decide_operation(
    goal: Goal,
    task: &Task,
    snapshot: &Snapshot,
    memo: &Memo,
) -> Result<Decision, Why> {
    let decision = decide_around_operator(goal, task, snapshot, memo)?;
    if goal.kind().changes_image {
        return Ok(decision);
    }
    Ok(keep_revisions(goal, snapshot, memo, decision))
}

fn decide_around_operator(
    goal: Goal,
    task: &Task,
    snapshot: &Snapshot,
    memo: &Memo,
) -> Result<Decision, Why> {
    if let Some(decision) = task.decide_with_own_suspension(goal, snapshot, memo) {
        return decision;
    }
    let decision = suspend_operator_first(snapshot, memo, task.decide(snapshot, memo)?);
    if !goal.resumes_operator() {
        return Ok(decision);
    }
    let is_before_election =
        (task.bootstrap_progress()).is_some_and(BootstrapProgress::is_recovery_before_election);
    Ok(resume_operator_last(
        snapshot,
        memo,
        decision,
        is_before_election,
    ))
}
