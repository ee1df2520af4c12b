//! Copies binary logs beside a backup, reads them on this machine, and applies them to a temporary
//! server.

mod collection;
mod copy;
mod follow;
mod reader;
mod replay;
mod server;
mod stored;

use std::io;

use api::permission::MayBeForbidden;
use diagnose::backup::logs::BinlogReplayError;
use diagnose::backup::logs::history::UnusableBackupError;
use diagnose::report::advice::ADMINISTRATOR_HINT;
use model::failure::{Failure, FailureKind};

use super::storage::StorageError;

pub use collection::{BinlogCollection, TransactionsToReplay};
pub use copy::copy_logs;
pub use reader::BinlogFileError;
pub use replay::ReplayError;
use server::ServerBinlogError;
pub use stored::StoredBinlogs;

#[derive(Debug, thiserror::Error)]
pub enum BinlogError {
    #[error(transparent)]
    Discontinuity(#[from] BinlogReplayError),
    #[error(transparent)]
    UnusableBaseBackup(#[from] UnusableBackupError),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("the binary logs of {pod} cannot be read: {source}")]
    UnreadableOnServer {
        pod: String,
        source: ServerBinlogError,
    },
    #[error("the account may not read the binary logs of {0}; {ADMINISTRATOR_HINT}")]
    NoPrivilege(String),
    #[error("{name} cannot be used: {source}")]
    UnusableFile {
        name: String,
        source: BinlogFileError,
    },
    #[error("a temporary file for binary logs cannot be written: {0}")]
    TemporaryFile(#[from] io::Error),
}

impl From<BinlogError> for Failure {
    fn from(error: BinlogError) -> Self {
        let message = error.to_string();
        match error {
            BinlogError::Discontinuity(error) => error.into(),
            BinlogError::Storage(error) => error.into(),
            BinlogError::UnusableBaseBackup(_) | BinlogError::NoPrivilege(_) => {
                Self::new(FailureKind::Refused, message)
            }
            BinlogError::UnreadableOnServer { source, .. }
                if source.missing_permission().is_some() =>
            {
                Self::new(FailureKind::Forbidden, message)
            }
            BinlogError::UnreadableOnServer { .. } | BinlogError::UnusableFile { .. } => {
                Self::new(FailureKind::Other, message)
            }
            BinlogError::TemporaryFile(_) => Self::new(FailureKind::Other, message)
                .with_hint("set TMPDIR to a folder with enough space"),
        }
    }
}
