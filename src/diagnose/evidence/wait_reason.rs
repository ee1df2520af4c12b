//! The answer of a check whose condition does not hold yet.

use std::fmt;

use model::cluster::snapshot::Member;
use model::fact::{SqlObstacle, Why};
use model::volumes::disk::ServerProcess;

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
    pub fn for_server(pod: &str, member: Option<&Member>, why: &Why) -> Self {
        let files = member.and_then(|member| member.data_dir.known());
        let has_process =
            files.is_some_and(|it| matches!(it.process, ServerProcess::Running { .. }));

        Self(match why {
            Why::SqlUnavailable {
                obstacle: SqlObstacle::NoSocket,
                ..
            } => {
                if has_process {
                    format!("{pod} is starting")
                } else {
                    format!("{pod} accepts no connections")
                }
            }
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
