//! The failures of scripts that send or receive a stream of data.

use std::io;

use model::fact::Why;

use crate::exec::channel::{ConnectionEnd, classify_exec_error};
use crate::permission::MayBeForbidden;

/// Why a script did not send or process all of its data.
#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    /// The script did not run.
    #[error("{0}")]
    NotRun(Why),
    /// The exec failed or timed out: it is unknown how far the script got.
    #[error("{0}")]
    MayHaveRun(Why),
    /// The connection ended: it is unknown how far the script got.
    #[error(transparent)]
    Disconnected(#[from] ConnectionEnd),
    #[error("{stderr_tail}")]
    ScriptFailed {
        stderr_tail: String,
        /// The value of the line `kubectl-mariadb: cause NAME`, if the script printed one.
        reported_cause: Option<String>,
    },
    #[error("the script ended with exit code {code}")]
    ScriptFailedSilently { code: i32 },
    #[error("the end of the file was lost on the way from the container: run the command again")]
    Truncated,
    #[error("the data changed on the way from the container: run the command again")]
    Corrupted,
    /// The receiver stopped reading before the script had sent all of its output. The script itself
    /// did not fail.
    #[error("the receiver ended before all data was sent")]
    ReceiverEnded,
    /// The producer of the script's input ended before it had marked the stream as complete.
    #[error("the data is incomplete")]
    IncompleteInput,
}

impl TransferError {
    #[must_use]
    pub fn reported_cause(&self) -> Option<&str> {
        match self {
            Self::ScriptFailed { reported_cause, .. } => reported_cause.as_deref(),
            _ => None,
        }
    }

    /// The error for an exec that ended with `message` instead of an exit code.
    pub(crate) fn from_exec_message(message: String, has_not_run: bool) -> Self {
        let why = classify_exec_error(message);
        if has_not_run {
            Self::NotRun(why)
        } else {
            Self::MayHaveRun(why)
        }
    }
}

impl MayBeForbidden for TransferError {
    fn missing_permission(&self) -> Option<&str> {
        match self {
            Self::NotRun(why) | Self::MayHaveRun(why) => why.missing_permission(),
            _ => None,
        }
    }
}

/// Why a file was not transferred between this machine and a container.
#[derive(Debug, thiserror::Error)]
pub enum FileTransferError {
    /// Reading or writing the local file failed.
    #[error(transparent)]
    Local(io::Error),
    #[error(transparent)]
    Remote(#[from] TransferError),
}
