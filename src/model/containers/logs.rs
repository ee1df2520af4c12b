//! The text logs of a cluster: those of its containers, the server's log files, and the operator's.

pub mod files;
pub mod operator;
pub mod times;

use std::sync::Arc;

use jiff::Timestamp;
use serde::Serialize;

/// The kinds of text logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "testing", derive(schemars::JsonSchema))]
pub enum LogKind {
    /// The output of a container before its last restart.
    Previous,
    /// The output of a container.
    Container,
    /// The file that `log_error` names.
    ErrorFile,
    /// The files that mariadb-backup writes during an SST.
    Sst,
    /// The slow query log.
    Slow,
    /// The lines of mariadb-operator about the cluster.
    Operator,
}

impl LogKind {
    /// Whether the log is a file in the container, which only an exec can read.
    #[must_use]
    pub const fn is_file(self) -> bool {
        matches!(self, Self::ErrorFile | Self::Sst | Self::Slow)
    }

    /// The name of the log in a message.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Previous => "previous log",
            Self::Container => "log",
            Self::Operator => "operator's log",
            Self::ErrorFile => "log files",
            Self::Sst => "SST log",
            Self::Slow => "slow log",
        }
    }
}

/// One log of one container.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogSource {
    pub namespace: String,
    pub pod: String,
    pub container: String,
    /// Whether the container is the one that runs MariaDB.
    pub is_server: bool,
    pub kind: LogKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    pub at: Timestamp,
    pub source: Arc<LogSource>,
    /// The line, without its end and without characters that a terminal would interpret.
    pub text: String,
}

/// How far a log has been read, so that it can be reopened without repeating a line.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogPosition {
    last_at: Option<Timestamp>,
    /// The number of lines with the time `last_at`. In a file, all lines of a second have the same.
    lines_at_last: usize,
    /// While a reopened log repeats old lines: how many with the time `last_at` are still to come.
    repeats_left: Option<usize>,
}

impl LogPosition {
    #[must_use]
    pub const fn last_at(&self) -> Option<Timestamp> {
        self.last_at
    }

    /// Notes that the next lines may begin at an earlier place of the log.
    pub fn reopen(&mut self) {
        self.repeats_left = self.last_at.map(|_| self.lines_at_last);
    }

    /// Moves past the next line, and returns whether that line is new.
    pub fn advance(&mut self, at: Timestamp) -> bool {
        let at = Some(at);
        match &mut self.repeats_left {
            Some(_) if at < self.last_at => return false,
            Some(left @ 1..) if at == self.last_at => {
                *left -= 1;
                return false;
            }
            _ => self.repeats_left = None,
        }

        if at > self.last_at {
            (self.last_at, self.lines_at_last) = (at, 1);
        } else if at == self.last_at {
            self.lines_at_last += 1;
        }
        true
    }
}

#[cfg(test)]
mod tests;
