//! The failures of a copy between pods.

use api::PodRef;
use api::exec::in_pod::PodScriptError;
use api::exec::transfer::TransferError;
use api::permission::MayBeForbidden;
use model::failure::{Failure, FailureKind};
use observe::progress::Stall;

/// The error that a pod has no IP address, which a pod-to-pod copy requires.
#[derive(Debug, thiserror::Error)]
#[error("{pod} has no IP address")]
pub struct MissingPodIp {
    pub pod: String,
}

impl From<MissingPodIp> for Failure {
    fn from(error: MissingPodIp) -> Self {
        Self::new(FailureKind::Other, error.to_string())
    }
}

/// Why a copy of data to or from a pod failed, or could not be confirmed as complete.
#[derive(Debug, thiserror::Error)]
pub enum RelayError {
    /// A script has failed: either the test of the port, or the sender or receiver of a direct
    /// pod-to-pod copy.
    #[error(transparent)]
    ScriptFailed(#[from] PodScriptError),
    #[error("{sender}; {receiver}")]
    BothSidesFailed {
        sender: Box<PodScriptError>,
        receiver: Box<PodScriptError>,
    },
    /// The connection of an exec broke during a direct copy, which may still continue.
    #[error(transparent)]
    Disconnected(PodScriptError),
    /// The user lacks the permission to copy data through exec. The value names that permission.
    #[error("you may not {0}")]
    Forbidden(String),
    /// One side of a copy through exec has failed.
    #[error("{pod}: {source}")]
    ExecTransferFailed { pod: String, source: TransferError },
    #[error("no key can be made for the copy: {0}")]
    NoKey(#[from] rcgen::Error),
    #[error(transparent)]
    Stalled(#[from] Stall),
}

impl RelayError {
    pub(super) fn from_transfer(pod: &PodRef, source: TransferError) -> Self {
        match source.missing_permission() {
            Some(permission) => Self::Forbidden(permission.to_owned()),
            None => Self::ExecTransferFailed {
                pod: pod.name.clone(),
                source,
            },
        }
    }

    /// The cause that a script has named for its caller, with the sender's first.
    pub(crate) fn reported_cause(&self) -> Option<&str> {
        match self {
            Self::ScriptFailed(error) => error.reported_cause(),
            Self::BothSidesFailed { sender, receiver } => {
                sender.reported_cause().or(receiver.reported_cause())
            }
            Self::ExecTransferFailed { source, .. } => source.reported_cause(),
            _ => None,
        }
    }

    /// Whether a script failed only because this program stopped reading its output.
    pub(crate) const fn is_caused_by_closed_receiver(&self) -> bool {
        matches!(
            self,
            Self::ExecTransferFailed {
                source: TransferError::ReceiverEnded,
                ..
            }
        )
    }
}

impl MayBeForbidden for RelayError {
    fn missing_permission(&self) -> Option<&str> {
        match self {
            Self::BothSidesFailed { sender, receiver } => sender
                .missing_permission()
                .or_else(|| receiver.missing_permission()),
            Self::ScriptFailed(error) => error.missing_permission(),
            Self::Forbidden(permission) => Some(permission),
            _ => None,
        }
    }
}
