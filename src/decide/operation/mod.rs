//! Operations: commands of several steps. Any client can resume one whose process has ended.
//!
//! A decider runs again before every step. It returns a forecast of all remaining steps. Only the first one is carried out, then the
//! cluster is checked again. A step may run while it is the first of the forecast, and is complete when it no longer is. To resume an
//! operation means to run its decider again.
//!
//! # How to add an operation
//!
//! Write a module beside [`expand`], with a function `begin` and a type that implements [`procedure::Procedure`]. `begin` runs on the first
//! check, before the user is asked: it refuses, or returns what the cluster will not show later. The decider runs before every step, on any
//! state that a killed command can leave. It must not act on a range that another client wrote ([`gates::changed_outside`]), and asks
//! [`manager`] what mariadb-operator does differently.
//!
//! Register it in six files: this one, [`goal`], [`intent`] (what the user requests), [`task`] (what the journal keeps), `cli::operation`
//! and `commands::operation::begin`. Its examples belong in `cli::manual`, and its cut points in `tests/operations`.
//!
//! Steps consist of [`action::Action`]s: each is one change that is either made or not, or a read by helper pods. A new kind of change is a
//! variant there, with its [`action::Nature`], and an arm in `carry_out::act`. A step has the same `id` in every forecast. The irreversible
//! one is marked by [`plan::Step::without_return`].
//!
//! [`bootstrapping`] leads from a stopped cluster with a bootstrap node to the whole cluster, and [`undo`] reverts changes of the range and of
//! `whenScaled`, the last one first.

pub mod abort;
pub mod action;
mod alone;
pub mod beginning;
pub mod bootstrap;
pub mod bootstrapping;
pub mod choice;
mod closing;
pub mod departure;
pub mod expand;
pub mod formation;
pub mod gates;
pub mod give_up;
pub mod goal;
mod hold;
mod init_containers;
pub mod intent;
pub mod journal;
pub mod learned;
pub mod manager;
pub mod memo;
mod next_step;
pub mod outside;
pub mod pacing;
pub mod plan;
pub mod pod_labels;
mod preflight;
pub mod primary_move;
pub mod procedure;
pub mod prospect;
pub mod prune;
pub mod rebuild;
pub mod recover;
mod recoverable;
pub mod replace;
pub mod restart;
mod restarted_primary;
pub mod restore;
pub mod resumption;
pub mod scale;
mod standby;
mod start;
mod stop;
pub mod stopped;
pub mod switchover;
pub mod task;
mod trial;
mod undo;
pub mod upgrade;
pub mod waits;
mod writable;
mod zero;

#[cfg(test)]
pub mod testing;
#[cfg(test)]
mod tests;

use crate::model::fact::Why;
use crate::model::snapshot::Snapshot;

use goal::Goal;
use manager::steering;
use memo::Memo;
use plan::Decision;
use task::Task;

/// What to do next.
///
/// # Errors
/// A required fact is not known. Before the first step this is a refusal, later a wait with a time limit.
pub fn decide(goal: Goal, task: &Task, seen: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
    let decision = steering::out_of_the_way(seen, memo, task.decide(seen, memo)?);
    Ok(if goal.gives_back() {
        steering::given_back(seen, memo, decision)
    } else {
        decision
    })
}
