//! What a running operation reports to its command: its progress, and how it has ended.

use diagnose::report::refusal::Refusal;
use model::cluster::snapshot::Snapshot;
use model::failure::Failure;
use model::names::Ordinal;

use crate::engine::decision::{Plan, Step, StepId};
use crate::engine::procedure::OperationSummary;
use crate::lifecycle::journal::LockHolder;
use crate::lifecycle::step_numbers::StepNumber;

/// A progress report from a running operation.
pub enum OperationEvent<'a> {
    StepStarted {
        place: StepNumber,
        step: &'a Step,
    },
    Waiting {
        why: &'a str,
    },
    /// A change to the cluster has failed for the reason `why`, and is being retried.
    Retrying {
        why: &'a str,
    },
    /// The rehearsal before the first step has begun, or has a warning.
    Rehearsal {
        message: &'a str,
    },
    /// The operation was asked to stop. It stops after the current step.
    StopRequested,
}

/// How a run of an operation ended.
pub enum OperationEnd {
    /// The operation waits until the user resumes it.
    Paused(OperationSummary),
    Done {
        snapshot: Box<Snapshot>,
        /// Additional messages for the user.
        remarks: Vec<String>,
    },
    /// The operation was asked to stop, and did so.
    Stopped(StopPoint),
    /// The recovery has paused after bootstrapping one member. No Service sends clients to that
    /// member until the user has checked its data and resumes the operation.
    PausedForDataCheck {
        bootstrap_node: Ordinal,
        /// The name of the container that runs the bootstrap node's server.
        container: String,
    },
    Refused(Refusal),
    /// The operation stopped because its remaining steps differ from those that the user confirmed.
    PlanChanged(Plan, Box<Snapshot>),
    TimedOut {
        waiting_for: String,
    },
    TakenOverByOtherClient,
    Failed(Failure),
}

/// Why the journal was not written.
#[derive(Debug)]
pub enum JournalWriteError {
    /// Another client holds the lock on the operation, or has written the journal in the meantime.
    TakenOver(Option<LockHolder>),
    Failed(Failure),
}

/// Where an operation has stopped on request.
#[derive(Clone, Debug)]
pub enum StopPoint {
    BeforeFirstStep,
    During(StepId),
    After(StepId),
}

impl StopPoint {
    #[must_use]
    pub fn after(last_step: Option<StepId>) -> Self {
        last_step.map_or(Self::BeforeFirstStep, Self::After)
    }
}
