//! The failures of a temporary server.

use std::io;

use crate::api::permission::MayBeForbidden;
use crate::api::transfer::TransferError;
use crate::api::writes::ChangeFailure;
use crate::carry_out::in_pod::PodScriptError;
use crate::carry_out::relay::{MissingPodIp, RelayError};

use super::loader::LoadError;

/// The cause that `drill.sh` reports for a backup that is incremental, or compressed by qpress.
const NEEDS_CONVERSION_CAUSE: &str = "needs-conversion";

/// Why a backup was not restored on a temporary server, or its data could not be checked.
#[derive(Debug, thiserror::Error)]
pub enum TemporaryServerError {
    #[error(transparent)]
    Request(#[from] ChangeFailure),
    #[error(transparent)]
    Script(#[from] PodScriptError),
    #[error(transparent)]
    MissingIp(#[from] MissingPodIp),
    #[error(transparent)]
    Relay(#[from] RelayError),
    #[error("{place} was not copied to this machine")]
    BackupNotCopied { place: String },
    #[error("the backup cannot be read: {0}")]
    UnreadableBackup(#[source] io::Error),
    #[error("the dump cannot be loaded: {0}")]
    Load(#[from] LoadError),
    #[error("the {what} were not counted")]
    NotCounted { what: &'static str },
}

impl TemporaryServerError {
    /// Whether the user has to convert the backup before it can be restored. It may be a good one.
    #[must_use]
    pub fn needs_conversion(&self) -> bool {
        match self {
            Self::Script(PodScriptError::Failed { reported_cause, .. })
            | Self::Relay(RelayError::Transfer {
                source: TransferError::ScriptFailed { reported_cause, .. },
                ..
            }) => reported_cause.as_deref() == Some(NEEDS_CONVERSION_CAUSE),
            _ => false,
        }
    }
}

impl MayBeForbidden for TemporaryServerError {
    fn missing_permission(&self) -> Option<&str> {
        match self {
            Self::Request(error) => error.missing_permission(),
            Self::Relay(error) => error.missing_permission(),
            _ => None,
        }
    }
}
