//! The answer of a check whose condition does not hold yet.

use std::fmt;

/// What is still missing, worded to follow "waiting: ". This is no failure: the caller waits and
/// checks again, or names it in a refusal if nothing has begun yet.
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
