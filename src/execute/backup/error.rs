//! The failures of making a backup.

use api::exec::in_pod::PodScriptError;
use api::exec::transfer::TransferError;
use api::permission::MayBeForbidden;
use api::writes::ChangeFailure;
use model::backup::format::UnsupportedFormat;
use model::failure::Failure;

use crate::client_site::NoClientSite;
use crate::relay::{MissingPodIp, RelayError};

use super::storage::StorageError;

/// Why a backup was not written to a file or a stream.
#[derive(Debug, thiserror::Error)]
pub enum BackupCreationError {
    #[error(transparent)]
    UnsupportedFormat(#[from] UnsupportedFormat),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    RequestFailed(#[from] ChangeFailure),
    #[error(transparent)]
    NoClientSite(#[from] NoClientSite),
    #[error(transparent)]
    PodScriptFailed(#[from] PodScriptError),
    #[error(transparent)]
    Transfer(#[from] TransferError),
    #[error(transparent)]
    MissingPodIp(#[from] MissingPodIp),
    #[error(transparent)]
    PodToPodTransferFailed(#[from] RelayError),
    #[error("not everything has arrived on the volume")]
    IncompleteOnVolume,
    #[error("the compression of the backup is unknown")]
    CompressionUnknown,
    #[error("{name} is complete, but has no description: {source}")]
    DescriptionFileNotWritten {
        name: String,
        source: Box<StorageError>,
    },
}

impl BackupCreationError {
    /// The marks of the tables that have disturbed a dump, if it may succeed when it starts again.
    pub(super) fn disturbing_tables(&self) -> Option<&str> {
        let cause = match self {
            Self::Transfer(error) => error.reported_cause(),
            Self::PodToPodTransferFailed(error) => error.reported_cause(),
            _ => None,
        };
        cause?.strip_prefix("disturbed")
    }
}

impl MayBeForbidden for BackupCreationError {
    fn missing_permission(&self) -> Option<&str> {
        match self {
            Self::PodScriptFailed(error) => error.missing_permission(),
            Self::Storage(error) => error.missing_permission(),
            Self::RequestFailed(error) => error.missing_permission(),
            Self::Transfer(error) => error.missing_permission(),
            Self::PodToPodTransferFailed(error) => error.missing_permission(),
            _ => None,
        }
    }
}

impl From<BackupCreationError> for Failure {
    fn from(error: BackupCreationError) -> Self {
        match error {
            BackupCreationError::Storage(error) => error.into(),
            BackupCreationError::NoClientSite(NoClientSite::NoRoom(why)) => Self::refused(why),
            other => other.to_failure(),
        }
    }
}
