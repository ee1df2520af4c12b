//! The answer of a check whose condition does not hold yet.

use std::fmt;

/// The reason why an operation cannot continue yet, worded to follow "waiting: ". It is not a
/// failure: the caller waits and observes the cluster again. If the operation has not begun, the
/// caller reports the reason in a refusal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitReason(String);

impl WaitReason {
    pub fn new(missing: impl Into<String>) -> Self {
        Self(missing.into())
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
