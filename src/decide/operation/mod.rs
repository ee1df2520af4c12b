//! Operations are commands that take several steps. Any client can resume an operation whose
//! process has ended.
//!
//! A procedure decides again before every step, and returns a plan of all remaining steps. Only the
//! first one is carried out; then the cluster is checked again. A step may run while it is the
//! first of the plan, and is complete when it no longer is. Resuming an operation simply means
//! deciding again.
//!
//! # The folders
//!
//! A folder imports only those that come before it:
//!
//! 1. [`plan`], [`operator_settings`], [`checks`], [`primary_move`] and [`procedure`] are what the
//!    operations are made of.
//! 2. [`galera`], [`pvc`], [`switchover`], [`rolling`], [`scale`], [`rebuild`], [`restore`] and
//!    [`operator`] are the operations.
//! 3. [`lifecycle`] begins, records, resumes and ends any of them.
//!
//! # How to add an operation
//!
//! Write a module like [`pvc::expand`], with a function like `begin_expand` and a type that
//! implements [`procedure::Procedure`]. The function runs on the first check, before the user is
//! asked. It refuses, or returns the facts that the cluster will not show later. The procedure
//! decides before every step, in any state that a killed command can leave behind. It must not act
//! on a range that another client wrote ([`checks::gates::check_external_changes`]), and asks
//! [`super::manager`] what mariadb-operator does differently.
//!
//! Register the operation in [`super::goal`], [`lifecycle::intent`] (what the user requests),
//! [`lifecycle::task`] (what the journal stores), `cli::operation` and
//! `commands::operation::begin`. Its examples belong in `cli::manual`, and the tests that interrupt
//! it in `tests/operations`.
//!
//! Each step has one [`plan::action::Action`]: a single change that is either made or not, or a
//! read by helper pods. A new kind of change needs a variant there, its
//! [`plan::action::ActionProperties`], and an arm in `carry_out::executor`. A step has the same
//! `id` in every plan. Mark the irreversible step with [`plan::Step::into_irreversible`].
//!
//! [`galera::bootstrap_sequence`] leads from a stopped cluster with a known bootstrap node to the
//! running cluster. [`procedure::undo`] reverts changes of the range and of `whenScaled`, the last
//! one first.

pub mod checks;
pub mod galera;
pub mod lifecycle;
pub mod operator;
pub mod operator_settings;
pub mod plan;
pub mod primary_move;
pub mod procedure;
pub mod pvc;
pub mod rebuild;
pub mod restore;
pub mod rolling;
pub mod scale;
pub mod switchover;

#[cfg(test)]
pub mod testing;
#[cfg(test)]
mod tests;

use crate::model::fact::Why;
use crate::model::snapshot::Snapshot;

use super::goal::Goal;
use galera::progress::BootstrapProgress;
use lifecycle::task::Task;
use plan::Decision;
use plan::memo::Memo;

/// Decides what an operation does next, including the steps that suspend and resume
/// mariadb-operator.
///
/// # Errors
/// A required fact is not known. Before the first step this is a refusal, later a wait with a time
/// limit.
pub fn decide_operation(
    goal: Goal,
    task: &Task,
    snapshot: &Snapshot,
    memo: &Memo,
) -> Result<Decision, Why> {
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
