//! The failures of a temporary server.

use std::io;

use api::exec::in_pod::PodScriptError;
use api::exec::transfer::TransferError;
use api::permission::MayBeForbidden;
use api::writes::ChangeFailure;
use sql::dump::enum_columns::ONLY_RESTORE_ERROR;

use crate::relay::{MissingPodIp, RelayError};

use super::loader::LoadError;

/// The cause that `drill.sh` reports for a backup that is incremental, or compressed by qpress.
const NEEDS_CONVERSION_CAUSE: &str = "needs-conversion";

/// Why a backup was not restored on a temporary server, or its data could not be checked.
#[derive(Debug, thiserror::Error)]
pub enum TemporaryServerError {
    #[error(transparent)]
    RequestFailed(#[from] ChangeFailure),
    #[error(transparent)]
    ScriptFailed(#[from] PodScriptError),
    #[error(transparent)]
    MissingIp(#[from] MissingPodIp),
    #[error(transparent)]
    TransferFailed(#[from] RelayError),
    #[error("{location} was not copied to this machine")]
    BackupNotCopied { location: String },
    #[error("the backup cannot be read: {0}")]
    UnreadableBackup(#[source] io::Error),
    #[error("the dump cannot be loaded: {0}")]
    DumpLoadFailed(#[from] LoadError),
    #[error("the {counted_items} were not counted")]
    CountMissing { counted_items: &'static str },
}

impl TemporaryServerError {
    /// Whether the user has to convert the backup before it can be restored. Such an error does not
    /// mean that the backup is damaged.
    #[must_use]
    pub fn needs_conversion(&self) -> bool {
        match self {
            Self::ScriptFailed(PodScriptError::Failed { reported_cause, .. })
            | Self::TransferFailed(RelayError::ExecTransferFailed {
                source: TransferError::ScriptFailed { reported_cause, .. },
                ..
            }) => reported_cause.as_deref() == Some(NEEDS_CONVERSION_CAUSE),
            Self::DumpLoadFailed(LoadError::Rejected { code, .. }) => *code == ONLY_RESTORE_ERROR,
            _ => false,
        }
    }
}

impl MayBeForbidden for TemporaryServerError {
    fn missing_permission(&self) -> Option<&str> {
        match self {
            Self::DumpLoadFailed(LoadError::Interrupted(error)) => error.missing_permission(),
            Self::ScriptFailed(error) => error.missing_permission(),
            Self::RequestFailed(error) => error.missing_permission(),
            Self::TransferFailed(error) => error.missing_permission(),
            _ => None,
        }
    }
}
