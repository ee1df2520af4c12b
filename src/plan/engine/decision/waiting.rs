//! The decision to wait, and the time limits that several operations share. They count from the
//! last step or the last progress (`diagnose::servers::progress`).

use std::time::Duration;

use diagnose::report::refusal::Refusal;
use model::fact::Why;
use model::kubernetes::Pod;

use crate::engine::decision::Decision;

/// How long the controller may take to act on a change of the StatefulSet.
pub(crate) const STATEFUL_SET_CONTROLLER_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a graceful shutdown may take: flushing a large buffer pool takes minutes.
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(600);

/// How long the members may take to agree on the new membership after one has left.
pub(crate) const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(120);

/// How long a member may take to start and join, if `--timeout` replaces the stall timeout.
pub const MEMBER_JOIN_TIMEOUT: Duration = Duration::from_secs(3600);

/// The decision to wait for at most `limit`, for the reason `why`.
pub(crate) fn wait_decision(why: impl Into<String>, limit: Duration) -> Decision {
    Decision::Wait {
        why: why.into(),
        limit,
    }
}

/// The reason why planning cannot continue: the operation must wait, must be refused, or lacks
/// information about the cluster.
#[derive(Debug)]
pub enum PlanningBlocker {
    Wait { why: String, limit: Duration },
    Refuse(Refusal),
    MissingInformation(Why),
}

impl PlanningBlocker {
    pub fn wait(why: impl Into<String>, limit: Duration) -> Self {
        Self::Wait {
            why: why.into(),
            limit,
        }
    }

    /// Converts this reason for not planning into a decision to wait or to refuse.
    ///
    /// # Errors
    /// Required information about the cluster could not be read.
    pub(crate) fn into_decision(self) -> Result<Decision, Why> {
        match self {
            Self::Wait { why, limit } => Ok(Decision::Wait { why, limit }),
            Self::Refuse(refusal) => Ok(Decision::Refuse(refusal)),
            Self::MissingInformation(why) => Err(why),
        }
    }
}

impl From<Why> for PlanningBlocker {
    fn from(why: Why) -> Self {
        Self::MissingInformation(why)
    }
}

pub(crate) fn wait_for_shutdown(pod: &Pod) -> Decision {
    wait_decision(format!("{} is stopping", pod.name), SHUTDOWN_TIMEOUT)
}
