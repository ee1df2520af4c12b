//! The failures of the work that a physical restore does in helper pods.

use api::exec::in_pod::PodScriptError;
use api::permission::MayBeForbidden;
use api::writes::ChangeFailure;
use diagnose::manifests::helper::HelperLogError;

use crate::backup::logs::ReplayError;
use crate::backup::storage::StorageError;
use crate::backup::temporary_server::TemporaryServerError;
use crate::helper::HelperPodError;
use crate::relay::{MissingPodIp, RelayError};

/// Why a helper pod did not stage, archive or replace the data.
#[derive(Debug, thiserror::Error)]
pub(super) enum RestoreHelperError {
    #[error(transparent)]
    HelperPod(#[from] HelperPodError),
    #[error(transparent)]
    RequestFailed(#[from] ChangeFailure),
    #[error(transparent)]
    PodScriptFailed(#[from] PodScriptError),
    #[error(transparent)]
    MissingPodIp(#[from] MissingPodIp),
    #[error(transparent)]
    PodToPodTransferFailed(#[from] RelayError),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    TemporaryServer(#[from] TemporaryServerError),
    #[error(transparent)]
    BinlogReplayFailed(#[from] ReplayError),
    #[error("{backup_location} was replaced since the restore began")]
    BackupReplaced { backup_location: String },
    #[error("the checksum of the archive is unknown")]
    ArchiveChecksumUnknown,
    /// The script that archives the data did not report the version of the server.
    #[error(transparent)]
    ServerVersionUnknown(HelperLogError),
    #[error("another client changed the StatefulSet")]
    StatefulSetChanged,
}

impl MayBeForbidden for RestoreHelperError {
    fn missing_permission(&self) -> Option<&str> {
        match self {
            Self::PodScriptFailed(error) => error.missing_permission(),
            Self::HelperPod(error) => error.missing_permission(),
            Self::RequestFailed(error) => error.missing_permission(),
            Self::PodToPodTransferFailed(error) => error.missing_permission(),
            Self::Storage(error) => error.missing_permission(),
            Self::TemporaryServer(error) => error.missing_permission(),
            Self::BinlogReplayFailed(error) => error.missing_permission(),
            _ => None,
        }
    }
}

impl From<RestoreHelperError> for ChangeFailure {
    fn from(error: RestoreHelperError) -> Self {
        match error.missing_permission() {
            Some(permission) => Self::Forbidden(permission.to_owned()),
            None => Self::Rejected(error.to_string()),
        }
    }
}
