//! The failures of a storage.

use std::io;

use api::exec::in_pod::PodScriptError;
use api::exec::transfer::TransferError;
use api::permission::MayBeForbidden;
use api::writes::ChangeFailure;
use model::fact::Why;
use model::failure::{Failure, FailureKind};

use crate::relay::RelayError;

use super::snapshot::VolumeSnapshotError;

#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    #[error("{0} does not exist")]
    NotFound(String),
    #[error("{0} exists already")]
    AlreadyExists(String),
    /// The backup itself is damaged, incomplete, or not a backup at all.
    #[error("{0}")]
    UnusableBackup(String),
    #[error("{0} is encrypted")]
    KeyRequired(String),
    #[error("{key} is not the key of {name}, or the file is damaged at its start")]
    WrongKey { name: String, key: String },
    #[error("{name} cannot be read: {source}")]
    Read { name: String, source: io::Error },
    #[error("{name} cannot be written: {source}")]
    Write { name: String, source: io::Error },
    #[error("{name} cannot be deleted: {source}")]
    Delete { name: String, source: io::Error },
    /// A file was read from the storage, but writing it to its destination failed.
    #[error("the copy cannot be written: {0}")]
    DestinationWriteFailed(#[source] io::Error),
    #[error(transparent)]
    RequestFailed(#[from] ChangeFailure),
    #[error(transparent)]
    PodScriptFailed(#[from] PodScriptError),
    #[error(transparent)]
    Transfer(#[from] TransferError),
    #[error(transparent)]
    PodToPodTransferFailed(#[from] RelayError),
    #[error(transparent)]
    VolumeSnapshot(#[from] VolumeSnapshotError),
    /// The script that receives a file ended without an error, before all of it was sent.
    #[error("{pod} has ended early")]
    ReceiverEndedEarly { pod: String },
    #[error("the checksum of {path} is unknown")]
    ChecksumUnknown { path: String },
    /// The Jobs of a backup of mariadb-operator could not be listed.
    #[error("{0}")]
    BackupJobsNotListed(Why),
    #[error("the object store says: {0}")]
    Rejected(String),
    #[error("the object store cannot be reached: {0}")]
    Unreachable(String),
    /// The address or the credentials of an object store are missing or unusable.
    #[error("{problem}")]
    InvalidSettings { problem: String, hint: String },
    #[error("{0} is a VolumeSnapshot, and cannot be read or written as a file")]
    NotAFile(String),
}

impl StorageError {
    pub(super) fn invalid_settings(problem: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::InvalidSettings {
            problem: problem.into(),
            hint: hint.into(),
        }
    }

    fn hint(&self) -> Option<&str> {
        match self {
            Self::InvalidSettings { hint, .. } => Some(hint),
            Self::KeyRequired(_) | Self::WrongKey { .. } => {
                Some("name the key of this backup with --decrypt-with FILE")
            }
            Self::NotFound(_) => Some("`backup list` shows the backups in a folder"),
            Self::AlreadyExists(_) => Some("name a file that does not exist"),
            Self::UnusableBackup(_) => {
                Some("if this repeats, do not rely on this backup: make a new one")
            }
            Self::Unreachable(cause) if cause.contains("UnknownIssuer") => {
                Some("for a private CA, set SSL_CERT_FILE to a PEM file with its certificate")
            }
            Self::Unreachable(cause) if cause.contains("lookup") => Some(
                "for a store inside Kubernetes, run `kubectl port-forward` for its port, and set \
                 KUBECTL_MARIADB_STORE_IP=127.0.0.1",
            ),
            Self::Rejected(message) if message.to_lowercase().contains("checksum") => Some(
                "for a store without checksums, set AWS_REQUEST_CHECKSUM_CALCULATION=when_required",
            ),
            _ => None,
        }
    }
}

impl MayBeForbidden for StorageError {
    fn missing_permission(&self) -> Option<&str> {
        match self {
            Self::PodScriptFailed(error) => error.missing_permission(),
            Self::RequestFailed(error) => error.missing_permission(),
            Self::Transfer(error) => error.missing_permission(),
            Self::PodToPodTransferFailed(error) => error.missing_permission(),
            Self::VolumeSnapshot(error) => error.missing_permission(),
            Self::BackupJobsNotListed(why) => why.missing_permission(),
            _ => None,
        }
    }
}

impl From<StorageError> for Failure {
    fn from(error: StorageError) -> Self {
        let kind = match &error {
            StorageError::NotFound(_) => FailureKind::NotFound,
            StorageError::WrongKey { .. } => FailureKind::Refused,
            StorageError::Unreachable(_) => FailureKind::Unreachable,
            _ if error.missing_permission().is_some() => FailureKind::Forbidden,
            StorageError::InvalidSettings { .. }
            | StorageError::KeyRequired(_)
            | StorageError::NotAFile(_) => FailureKind::Usage,
            _ => FailureKind::Other,
        };
        Self {
            kind,
            message: error.to_string(),
            hint: error.hint().map(str::to_owned),
        }
    }
}

#[cfg(test)]
mod tests;
