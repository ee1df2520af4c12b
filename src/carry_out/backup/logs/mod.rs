//! Binary logs: copied beside a backup, read on this machine, and applied to a temporary server.

mod collection;
mod copy;
mod follow;
mod reader;
mod replay;
mod server;
mod stored;

use std::io;

use crate::decide::backup::logs::Discontinuity;
use crate::decide::backup::logs::history::UnusableBase;
use crate::failure::{Failure, Kind};
use crate::model::fact::Why;

use super::storage::StorageError;

pub use collection::{Changes, LogCollection};
pub use copy::{CopiedLogs, copy_logs};
pub use reader::LogFileError;
pub use stored::StoredLogs;

#[derive(Debug, thiserror::Error)]
pub enum LogsError {
    #[error(transparent)]
    Discontinuity(#[from] Discontinuity),
    #[error(transparent)]
    UnusableBase(#[from] UnusableBase),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("the binary logs of {pod} cannot be read: {why}")]
    Server { pod: String, why: Why },
    #[error("{name} cannot be used: {source}")]
    File { name: String, source: LogFileError },
    #[error("a temporary file for binary logs cannot be written: {0}")]
    TemporaryFile(#[from] io::Error),
}

impl From<LogsError> for Failure {
    fn from(error: LogsError) -> Self {
        let message = error.to_string();
        match error {
            LogsError::Discontinuity(error) => error.into(),
            LogsError::Storage(error) => error.into(),
            LogsError::UnusableBase(_) => Self::new(Kind::Refused, message),
            LogsError::Server {
                why: Why::Forbidden(_),
                ..
            } => Self::new(Kind::Forbidden, message),
            LogsError::Server { .. } | LogsError::File { .. } => Self::new(Kind::Other, message),
            LogsError::TemporaryFile(_) => {
                Self::new(Kind::Other, message).hint("set TMPDIR to a folder with enough space")
            }
        }
    }
}

/// Reads whole files without blocking the handling of Ctrl-C.
async fn in_background<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let (sender, result) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || drop(sender.send(work())));
    result.await.expect("the thread sends its result")
}
