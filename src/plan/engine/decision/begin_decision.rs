//! Whether and how a new operation begins.

use std::time::Duration;

use diagnose::report::refusal::Refusal;
use model::cluster::snapshot::Snapshot;

use super::memo::Memo;

/// The decision whether to begin an operation, made from the first snapshot before the user is
/// asked to confirm. `T` is the state specific to that kind of operation.
#[derive(Debug)]
pub enum BeginDecision<T> {
    /// No operation is needed. Holds the reason.
    NothingToDo(String),
    /// The cluster is expected to recover by itself within `limit`. If it does not,
    /// `operation_after_timeout` begins.
    Wait {
        why: String,
        limit: Duration,
        operation_after_timeout: Option<(Box<Memo>, T)>,
    },
    Begin(Box<Memo>, T),
    Refuse(Refusal),
}

impl<T> BeginDecision<T> {
    /// The decision to begin the operation, remembering the cluster's current settings as the
    /// original ones.
    #[must_use]
    pub(crate) fn begin_from_snapshot(snapshot: &Snapshot, procedure: T) -> Self {
        Self::Begin(Box::new(Memo::new(snapshot)), procedure)
    }

    #[must_use]
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> BeginDecision<U> {
        match self {
            Self::NothingToDo(why) => BeginDecision::NothingToDo(why),
            Self::Wait {
                why,
                limit,
                operation_after_timeout,
            } => BeginDecision::Wait {
                why,
                limit,
                operation_after_timeout: operation_after_timeout
                    .map(|(memo, procedure)| (memo, convert(procedure))),
            },
            Self::Begin(memo, procedure) => BeginDecision::Begin(memo, convert(procedure)),
            Self::Refuse(refusal) => BeginDecision::Refuse(refusal),
        }
    }

    /// Turns a `Wait` decision whose time limit has passed into the decision to begin its
    /// `operation_after_timeout`.
    #[must_use]
    pub fn after_wait_timeout(self) -> Self {
        match self {
            Self::Wait {
                operation_after_timeout: Some((memo, procedure)),
                ..
            } => Self::Begin(memo, procedure),
            other => other,
        }
    }

    /// Applies `change` to the [`Memo`] (the state saved in the journal) of the operation that this
    /// decision begins, either at once or after a wait.
    #[must_use]
    pub(crate) fn map_memo(self, change: impl FnOnce(Memo) -> Memo) -> Self {
        match self {
            Self::Begin(memo, procedure) => Self::Begin(Box::new(change(*memo)), procedure),
            Self::Wait {
                why,
                limit,
                operation_after_timeout: Some((memo, procedure)),
            } => Self::Wait {
                why,
                limit,
                operation_after_timeout: Some((Box::new(change(*memo)), procedure)),
            },
            other => other,
        }
    }
}
