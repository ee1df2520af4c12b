//! The failures of a session with the `mariadb` client.

use std::time::Duration;

use model::fact::Why;

use crate::exec::channel::ConnectionEnd;
use crate::permission::MayBeForbidden;
use crate::sql::xml::SqlValue;

use super::SqlDiagnostic;

/// Why a session could not be opened, or has ended. If a statement was running, it is unknown
/// whether it was completed.
#[derive(Debug, thiserror::Error)]
pub enum SqlSessionError {
    /// The server or its container cannot be reached, so no statement was sent.
    #[error("{0}")]
    NotStarted(Why),
    #[error("{}", Why::TimedOut(*.0))]
    TimedOut(Duration),
    /// The client or its exec has ended.
    #[error("{0}")]
    ClientEnded(Why),
    #[error(transparent)]
    Disconnected(#[from] ConnectionEnd),
    #[error("the connection to the server ended: {client_error}")]
    ServerDisconnected { client_error: String },
    /// The server rejected a statement that sets up a session, or that kills another one.
    #[error("the server reports {0}")]
    StatementRejected(SqlDiagnostic),
    /// The query that reads the status of the last statement returned an incomplete row. Holds that
    /// row.
    #[error(
        "the status of the last statement cannot be parsed ({0:?}); whether it took effect is not known"
    )]
    InvalidStatusRow(Vec<SqlValue>),
}

impl SqlSessionError {
    #[must_use]
    pub const fn is_timeout(&self) -> bool {
        matches!(self, Self::TimedOut(_) | Self::NotStarted(Why::TimedOut(_)))
    }
}

impl MayBeForbidden for SqlSessionError {
    fn missing_permission(&self) -> Option<&str> {
        match self {
            Self::NotStarted(why) => why.missing_permission(),
            _ => None,
        }
    }
}
