//! What could not be read, in the document and on the screen.

use serde::Serialize;

use diagnose::MissingFact;
use model::fact::{Fact, SqlObstacle, Why};

/// The reason why a value could not be determined, and is therefore `null` in the output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Unknown"))]
pub struct UnknownReason {
    /// The reason as one word, for example `TimedOut`, `Unreachable`, `Forbidden`, `NotAsked` or
    /// `NotRunning`.
    pub reason: String,
    pub message: String,
}

impl UnknownReason {
    /// Whether nothing listens on the socket of a server, as during every start.
    pub fn is_closed_socket(&self) -> bool {
        self.reason == SqlObstacle::NoSocket.reason_code()
    }
}

impl From<&Why> for UnknownReason {
    fn from(why: &Why) -> Self {
        Self {
            reason: why.reason_code().to_owned(),
            message: why.to_string(),
        }
    }
}

/// Converts `why` into the reason for an unknown value that the JSON output shows. Returns `None`
/// if the value was simply not requested.
pub fn unknown_reason_if_requested(why: &Why) -> Option<UnknownReason> {
    (*why != Why::NotRequested).then(|| why.into())
}

/// Converts a [`Fact`] into the pair of JSON fields `(value, reason why it is unknown)`. Exactly
/// one of the two is `Some`.
pub fn value_or_unknown_reason<T, U>(
    fact: &Fact<T>,
    convert: impl FnOnce(&T) -> U,
) -> (Option<U>, Option<UnknownReason>) {
    match fact {
        Fact::Known(value) => (Some(convert(value)), None),
        Fact::Unknown(why) => (None, Some(why.into())),
    }
}

/// A piece of information about the cluster that could not be read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Unseen"))]
pub struct UnreadFact {
    /// What could not be read: `server`, `files`, `log`, or a kind of object such as `nodes`.
    #[serde(rename = "fact")]
    pub information_kind: String,
    /// The affected pod. `null` if the information is about the whole cluster.
    pub pod: Option<String>,
    /// Whether this information is required to judge the cluster's health. Optional information
    /// never changes the exit code.
    #[serde(rename = "needed")]
    pub is_required: bool,
    pub reason: String,
    pub message: String,
}

impl UnreadFact {
    #[must_use]
    pub fn new(gap: &MissingFact, is_required: bool) -> Self {
        let UnknownReason { reason, message } = (&gap.why).into();
        Self {
            information_kind: gap.subject.to_owned(),
            pod: gap.pod.clone(),
            is_required,
            reason,
            message,
        }
    }
}
