//! Operations are commands that take several steps. Any client can resume an operation whose
//! process has ended.
//!
//! A procedure decides again before every step, and returns a plan of all remaining steps. Only the
//! first one is carried out; then the cluster is checked again. A step may run while it is the
//! first of the plan, and is complete when it no longer is. Resuming an operation simply means
//! deciding again.
//!
//! A procedure must not act on an ordinal range that another client wrote
//! ([`checks::gates::check_external_changes`]). A step has the same `id` in every plan, and the
//! irreversible one is marked with [`decision::Step::into_irreversible`].
//!
//! [`decision`], [`procedure`], [`checks`], [`guards`], [`lifecycle`] and [`briefing`] are the engine.
//! The other folders are one feature each; `docs/architecture.md` says how to add an operation.
//!
//! This crate is pure: it uses no file, network, clock or terminal. Of the plugin, it may use `sql`,
//! `model` and `diagnose`.

pub mod binlog;
pub mod briefing;
pub mod can_stop;
pub mod checks;
pub mod config;
pub mod decision;
pub mod doctor;
pub mod galera;
pub mod gitops;
pub mod guards;
mod held_rollout;
mod hold;
pub mod lifecycle;
pub mod logs;
mod operator;
mod operator_settings;
pub mod passwords;
pub mod procedure;
pub mod pvc;
pub mod rebuild;
pub mod repair;
pub mod replication;
pub mod restore;
pub mod rolling;
pub mod scale;
mod stop_start;
pub mod upgrade;
pub mod wait;

#[cfg(test)]
pub mod testing;
#[cfg(test)]
mod tests;

use model::cluster::snapshot::Snapshot;
use model::fact::Why;

use decision::Decision;
use decision::memo::Memo;
use diagnose::operation::goal::Goal;
use galera::progress::BootstrapProgress;
use lifecycle::task::Task;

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
    Ok(match goal {
        Goal::Upgrade => decision,
        _ => held_rollout::keep_revisions(snapshot, memo, decision),
    })
}

fn decide_around_operator(
    goal: Goal,
    task: &Task,
    snapshot: &Snapshot,
    memo: &Memo,
) -> Result<Decision, Why> {
    match task {
        Task::Switchover(failover) if goal == Goal::Failover => {
            return operator::failover::decide_failover_around_operator(snapshot, memo, failover);
        }
        Task::Scale(scale) if memo.original_operator_settings.is_some() => {
            return operator::scale::suspended::decide_suspended_scale(snapshot, memo, scale);
        }
        _ => {}
    }

    let decision =
        operator_settings::suspend_operator_first(snapshot, memo, task.decide(snapshot, memo)?);
    if !goal.resumes_operator() {
        return Ok(decision);
    }

    let is_recovery_before_election = task
        .bootstrap_progress()
        .is_some_and(BootstrapProgress::is_recovery_before_election);
    Ok(operator_settings::resume_operator_last(
        snapshot,
        memo,
        decision,
        is_recovery_before_election,
    ))
}
