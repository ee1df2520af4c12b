//! What a running operation reports to its command: its progress, and how it has ended.

use crate::decide::operation::lifecycle::journal::LockHolder;
use crate::decide::operation::plan::{Plan, Step};
use crate::decide::refusal::Refusal;
use crate::failure::Failure;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

/// A progress report from a running operation.
pub enum OperationEvent<'a> {
    /// A step begins. It is step `number` of `total`.
    StepStarted {
        number: usize,
        total: usize,
        step: &'a Step,
    },
    Waiting {
        why: &'a str,
    },
    /// A change to the cluster has failed for the reason `why`, and is being retried.
    Retrying {
        why: &'a str,
    },
    /// A request to stop was received. It takes effect after the current step.
    StopRequested,
}

/// How the operation loop ended.
pub enum OperationEnd {
    Done {
        snapshot: Box<Snapshot>,
        /// Additional messages for the user.
        remarks: Vec<String>,
    },
    /// The operation stopped between two steps, on request.
    Stopped {
        after_step: Option<String>,
    },
    /// One member is bootstrapped. No Service sends clients to it until the user has checked its
    /// data and resumes the operation.
    PausedForDataCheck {
        bootstrap_node: Ordinal,
        /// The name of the container that runs the bootstrap node's server.
        container: String,
    },
    Refused(Refusal),
    /// The remaining steps are not the ones that were confirmed.
    PlanChanged(Plan),
    TimedOut {
        waiting_for: String,
    },
    TakenOver,
    Failed(Failure),
}

/// Why the journal was not written.
#[derive(Debug)]
pub enum JournalWriteError {
    /// Another client holds the journal, or has written it.
    TakenOver(Option<LockHolder>),
    Failed(Failure),
}
