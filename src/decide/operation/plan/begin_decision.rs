//! Whether and how a new operation begins.

use std::time::Duration;

use crate::decide::refusal::Refusal;
use crate::model::snapshot::Snapshot;

use super::memo::Memo;

/// The decision on the first check, before the user is asked. `T` is the state that only this kind
/// of operation stores.
#[derive(Debug)]
pub enum BeginDecision<T> {
    /// Nothing to do, and why.
    NothingToDo(String),
    /// The cluster is expected to recover by itself within `limit`. If it does not, the operation
    /// in `after_limit` begins.
    Wait {
        why: String,
        limit: Duration,
        after_limit: Option<(Box<Memo>, T)>,
    },
    Begin(Box<Memo>, T),
    Refuse(Refusal),
}

impl<T> BeginDecision<T> {
    /// Begins the operation with a memo of the current state of the cluster.
    #[must_use]
    pub fn from_snapshot(snapshot: &Snapshot, procedure: T) -> Self {
        Self::Begin(Box::new(Memo::new(snapshot)), procedure)
    }

    #[must_use]
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> BeginDecision<U> {
        match self {
            Self::NothingToDo(why) => BeginDecision::NothingToDo(why),
            Self::Wait {
                why,
                limit,
                after_limit,
            } => BeginDecision::Wait {
                why,
                limit,
                after_limit: after_limit.map(|(memo, procedure)| (memo, convert(procedure))),
            },
            Self::Begin(memo, procedure) => BeginDecision::Begin(memo, convert(procedure)),
            Self::Refuse(refusal) => BeginDecision::Refuse(refusal),
        }
    }

    /// The decision once the time limit of a wait has passed: the operation that was to follow
    /// begins.
    #[must_use]
    pub fn after_waiting(self) -> Self {
        match self {
            Self::Wait {
                after_limit: Some((memo, procedure)),
                ..
            } => Self::Begin(memo, procedure),
            other => other,
        }
    }

    /// Applies `change` to the memo of the operation that begins, now or after the wait.
    #[must_use]
    pub fn map_memo(self, change: impl FnOnce(Memo) -> Memo) -> Self {
        match self {
            Self::Begin(memo, procedure) => Self::Begin(Box::new(change(*memo)), procedure),
            Self::Wait {
                why,
                limit,
                after_limit: Some((memo, procedure)),
            } => Self::Wait {
                why,
                limit,
                after_limit: Some((Box::new(change(*memo)), procedure)),
            },
            other => other,
        }
    }
}
