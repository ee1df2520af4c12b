//! The failures of a copy between pods.

use std::time::Duration;

use crate::api::PodRef;
use crate::api::permission::MayBeForbidden;
use crate::api::transfer::TransferError;
use crate::carry_out::in_pod::PodScriptError;
use crate::failure::{Failure, FailureKind};
use crate::model::fact::Why;

/// A pod cannot take part in a copy, because it has no IP address.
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

/// Why it is not confirmed that all data has arrived.
#[derive(Debug, thiserror::Error)]
pub enum RelayError {
    /// The test of the port has failed, or one side of a direct copy.
    #[error(transparent)]
    Script(#[from] PodScriptError),
    #[error("{sender}; {receiver}")]
    BothSidesFailed {
        sender: Box<PodScriptError>,
        receiver: Box<PodScriptError>,
    },
    /// The connection of an exec broke during a direct copy, which may still continue.
    #[error(transparent)]
    Disconnected(PodScriptError),
    /// The user lacks this permission for a copy through exec.
    #[error("you may not {0}")]
    Forbidden(String),
    /// One side of a copy through exec has failed.
    #[error("{pod}: {source}")]
    Transfer { pod: String, source: TransferError },
    #[error("{}", Why::TimedOut(*.0))]
    TimedOut(Duration),
}

impl RelayError {
    pub(super) fn from_transfer(pod: &PodRef, source: TransferError) -> Self {
        match source.missing_permission() {
            Some(permission) => Self::Forbidden(permission.to_owned()),
            None => Self::Transfer {
                pod: pod.name.clone(),
                source,
            },
        }
    }

    /// Whether a script failed only because this program stopped reading its output.
    pub(in crate::carry_out) const fn has_receiver_ended(&self) -> bool {
        matches!(
            self,
            Self::Transfer {
                source: TransferError::ReceiverEnded,
                ..
            }
        )
    }
}

impl MayBeForbidden for RelayError {
    fn missing_permission(&self) -> Option<&str> {
        match self {
            Self::Forbidden(permission) => Some(permission),
            _ => None,
        }
    }
}
