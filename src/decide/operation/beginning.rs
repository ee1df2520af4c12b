//! How a new operation begins.

use std::time::Duration;

use crate::model::snapshot::Snapshot;

use super::memo::Memo;
use super::plan::Refusal;

/// `T`: what only operations of its kind keep.
#[derive(Debug)]
pub enum Beginning<T> {
    /// Nothing to do, and why.
    Nothing(String),
    /// The cluster is expected to recover by itself: what is waited for, and the time limit. `then`: what begins after the limit.
    Wait {
        why: String,
        limit: Duration,
        then: Option<(Box<Memo>, T)>,
    },
    Begin(Box<Memo>, T),
    Refuse(Refusal),
}

impl<T> Beginning<T> {
    /// From what a check shows now.
    #[must_use]
    pub fn of(seen: &Snapshot, own: T) -> Self {
        Self::Begin(Box::new(Memo::new(seen)), own)
    }

    #[must_use]
    pub fn map<U>(self, task: impl FnOnce(T) -> U) -> Beginning<U> {
        match self {
            Self::Nothing(why) => Beginning::Nothing(why),
            Self::Wait { why, limit, then } => Beginning::Wait {
                why,
                limit,
                then: then.map(|(memo, own)| (memo, task(own))),
            },
            Self::Begin(memo, own) => Beginning::Begin(memo, task(own)),
            Self::Refuse(refusal) => Beginning::Refuse(refusal),
        }
    }

    /// The same when the time limit of a wait is over.
    #[must_use]
    pub fn after_waiting(self) -> Self {
        match self {
            Self::Wait {
                then: Some((memo, own)),
                ..
            } => Self::Begin(memo, own),
            other => other,
        }
    }

    /// The same, with another memo.
    #[must_use]
    pub fn with(self, change: impl FnOnce(Memo) -> Memo) -> Self {
        match self {
            Self::Begin(memo, own) => Self::Begin(Box::new(change(*memo)), own),
            Self::Wait {
                why,
                limit,
                then: Some((memo, own)),
            } => Self::Wait {
                why,
                limit,
                then: Some((Box::new(change(*memo)), own)),
            },
            other => other,
        }
    }
}
