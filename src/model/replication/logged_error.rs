//! The error at which a replica stopped, according to the log of a run that has ended.

use super::replica::ServerError;
use crate::containers::start_failure::redact_log_line;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoggedReplicationError {
    SqlThread(ServerError),
    IoThread(ServerError),
}

/// The error because of which replication did not run when the server was shut down. `None` also if
/// the server crashed: a replication error does not cause that.
#[must_use]
pub fn parse_replication_error(log: &str) -> Option<LoggedReplicationError> {
    let (until_shutdown, _) = log.rsplit_once("Normal shutdown")?;
    let last_error = |error_mark: &str, recovery_marks: &[&str]| {
        let line = (until_shutdown.lines().rev())
            .take_while(|line| !recovery_marks.iter().any(|mark| line.contains(mark)))
            .find(|line| line.contains("[ERROR]") && line.contains(error_mark))?;

        // A quoted statement may have several lines, and the code follows it.
        let message = &until_shutdown[until_shutdown.rfind(line)?..];
        let (text, code) = message.split_once(", Internal MariaDB error code: ")?;
        Some(ServerError {
            code: code.split_whitespace().next()?.parse().ok()?,
            text: redact_log_line(&text.replace('\n', " ")),
        })
    };

    last_error("Slave SQL: ", &["Slave SQL thread initialized"])
        .map(|error| LoggedReplicationError::SqlThread(error.without_values()))
        .or_else(|| {
            last_error("Slave I/O: ", &["connected to master"])
                .filter(|error| !error.is_network_error())
                .map(LoggedReplicationError::IoThread)
        })
}
