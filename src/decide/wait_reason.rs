//! The answer of a check whose condition does not hold yet.

use std::fmt;

use crate::model::fact::{SqlObstacle, Why};

/// The reason why an operation cannot continue yet, worded to follow "waiting: ". It is not a
/// failure: the caller waits and observes the cluster again. If the operation has not begun, the
/// caller reports the reason in a refusal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitReason(String);

impl WaitReason {
    pub fn new(missing: impl Into<String>) -> Self {
        Self(missing.into())
    }

    /// The wait for the server of `pod`, which cannot be queried for the reason `why`.
    #[must_use]
    pub fn for_server(pod: &str, why: &Why) -> Self {
        Self(match why {
            Why::SqlUnavailable {
                obstacle: SqlObstacle::NoSocket,
                ..
            } => format!("{pod} is starting: its server accepts no connections yet"),
            _ => format!("{pod}: {why}"),
        })
    }
}

impl fmt::Display for WaitReason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl From<WaitReason> for String {
    fn from(reason: WaitReason) -> Self {
        reason.0
    }
}
