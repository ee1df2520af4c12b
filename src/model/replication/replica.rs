//! One row of `SHOW ALL REPLICAS STATUS`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use sql::statement::values::error_without_values;

use super::gtid::{GtidList, InvalidGtid};

/// The state of the replication IO thread (`Slave_IO_Running`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum IoThreadState {
    Yes,
    No,
    Connecting,
    /// Connected, but nothing has arrived yet. The server itself says Yes while a source that rejects
    /// the replica's position hangs before it sends the error.
    Preparing,
}

/// One replication channel of a replica, from `SHOW ALL REPLICAS STATUS`. The columns of that
/// statement still say Master and Slave in 10.11 and 11.8.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicationChannel {
    pub name: String,
    pub source_host: String,
    pub source_port: u16,
    /// The server id of the source; 0 until the IO thread has connected once.
    pub source_server_id: u32,
    #[serde(rename = "io")]
    pub io_thread: IoThreadState,
    #[serde(rename = "sqlRunning")]
    pub is_sql_thread_running: bool,
    pub io_error: Option<ServerError>,
    /// The text has no values of statements or rows.
    pub sql_error: Option<ServerError>,
    /// The replication lag (`Seconds_Behind_Master`). `None` if replication is broken. A lag of 0
    /// does not prove that everything is applied.
    pub lag_seconds: Option<u64>,
    /// Whether the channel replicates by GTID (`Using_Gtid` is `Slave_Pos` or `Current_Pos`).
    pub uses_gtid: bool,
    pub gtid_io_pos: GtidList,
    /// Whether the replica has applied every complete transaction that it has received, judging by
    /// the log file and position, or by the state of its SQL thread.
    #[serde(default)]
    #[serde(rename = "relayLogApplied")]
    pub is_relay_log_applied: bool,
    /// Intended delay in seconds (`SQL_Delay`).
    pub delay_seconds: u64,
    /// Whether the channel connects with TLS (`Master_SSL_Allowed` is not `No`).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub uses_tls: bool,
    /// The channel's replication filters and database renames, such as `Replicate_Do_DB: shop`.
    /// Filtered transactions still advance the replica's position, so the position does not show
    /// that rows are missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub filters: Vec<String>,
}

/// The status columns that show replication filters. Only some versions have `Replicate_Rewrite_DB`
/// (10.11 does).
const FILTER_COLUMNS: [&str; 10] = [
    "Replicate_Do_DB",
    "Replicate_Ignore_DB",
    "Replicate_Do_Table",
    "Replicate_Ignore_Table",
    "Replicate_Wild_Do_Table",
    "Replicate_Wild_Ignore_Table",
    "Replicate_Do_Domain_Ids",
    "Replicate_Ignore_Domain_Ids",
    "Replicate_Ignore_Server_Ids",
    "Replicate_Rewrite_DB",
];

/// An error number and text as the server wrote them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServerError {
    pub code: u32,
    pub text: String,
}

impl ServerError {
    pub(super) fn without_values(self) -> Self {
        const ER_SIGNAL_EXCEPTION: u32 = 1644;
        let text = match self.code {
            ER_SIGNAL_EXCEPTION => "a trigger or routine has raised an error".to_owned(),
            _ => error_without_values(&self.text),
        };
        Self { text, ..self }
    }

    /// Whether this is an error of the client library: no connection, unknown host, or connection
    /// lost.
    #[must_use]
    pub const fn is_network_error(&self) -> bool {
        matches!(self.code, 2002 | 2003 | 2005 | 2013)
    }
}

impl ReplicationChannel {
    /// The error because of which the IO thread does not receive. A network error only makes the
    /// thread retry, so on a stopped thread it is left over from before `STOP SLAVE`.
    #[must_use]
    pub fn current_io_error(&self) -> Option<&ServerError> {
        let is_left_over =
            |error: &ServerError| self.io_thread == IoThreadState::No && error.is_network_error();
        self.io_error.as_ref().filter(|error| !is_left_over(error))
    }

    /// Whether the channel receives and applies transactions.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.io_thread == IoThreadState::Yes && self.is_sql_thread_running
    }

    /// Whether both the IO thread and the SQL thread are stopped.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.io_thread == IoThreadState::No && !self.is_sql_thread_running
    }

    /// Whether the server deletes the relay log when one of the threads is started.
    #[must_use]
    pub fn discards_relay_log(&self) -> bool {
        self.uses_gtid && self.is_stopped()
    }

    /// Whether it is unknown which GTIDs the channel has received. A channel that replicates by
    /// file and position shows them only when they are applied.
    #[must_use]
    pub const fn has_unknown_backlog(&self) -> bool {
        !self.uses_gtid && !self.is_relay_log_applied
    }

    /// The error that has ended one of the channel's threads. The server does not start that thread
    /// again by itself.
    #[must_use]
    pub fn fatal_error(&self) -> Option<&ServerError> {
        let sql_error = self.sql_error.as_ref();
        let io_error = self.current_io_error();
        sql_error
            .filter(|_| !self.is_sql_thread_running)
            .or(io_error.filter(|_| self.io_thread == IoThreadState::No))
    }

    /// The error that stopped the channel, as `: CODE TEXT` for the end of a sentence. Empty if
    /// there is none.
    #[must_use]
    pub fn error_suffix(&self) -> String {
        let error = self.sql_error.as_ref().or(self.io_error.as_ref());
        error.map_or_else(String::new, |error| {
            format!(": {} {}", error.code, error.text)
        })
    }

    /// Parses one row, given as column names and values (`None` for NULL). Columns that exist only
    /// in some versions, or only in `SHOW ALL REPLICAS STATUS`, are optional.
    pub fn from_row(row: &BTreeMap<String, Option<String>>) -> Result<Self, InvalidReplicaStatus> {
        let columns = ReplicaStatusRow(row);

        Ok(Self {
            name: row
                .get("Connection_name")
                .cloned()
                .flatten()
                .unwrap_or_default(),
            source_host: columns.text("Master_Host")?.to_owned(),
            source_port: columns.number("Master_Port")?,
            source_server_id: columns.number("Master_Server_Id")?,
            io_thread: match columns.text("Slave_IO_Running")? {
                "Yes" if columns.text("Master_Log_File").is_ok_and(str::is_empty) => {
                    IoThreadState::Preparing
                }
                "Yes" => IoThreadState::Yes,
                "No" => IoThreadState::No,
                "Connecting" => IoThreadState::Connecting,
                "Preparing" => IoThreadState::Preparing,
                other => {
                    return Err(InvalidReplicaStatus::UnknownIoThreadState(other.to_owned()));
                }
            },
            is_sql_thread_running: match columns.text("Slave_SQL_Running")? {
                "Yes" => true,
                "No" => false,
                other => {
                    return Err(InvalidReplicaStatus::UnknownSqlThreadState(
                        other.to_owned(),
                    ));
                }
            },
            io_error: columns.error("Last_IO_Errno", "Last_IO_Error")?,
            sql_error: columns
                .error("Last_SQL_Errno", "Last_SQL_Error")?
                .map(ServerError::without_values),
            lag_seconds: match columns.value("Seconds_Behind_Master")? {
                Some(_) => Some(columns.number("Seconds_Behind_Master")?),
                None => None,
            },
            uses_gtid: matches!(columns.text("Using_Gtid")?, "Slave_Pos" | "Current_Pos"),
            gtid_io_pos: columns
                .text("Gtid_IO_Pos")?
                .parse()
                .map_err(InvalidReplicaStatus::MalformedGtidPosition)?,
            is_relay_log_applied: [
                ("Master_Log_File", "Relay_Master_Log_File"),
                ("Read_Master_Log_Pos", "Exec_Master_Log_Pos"),
            ]
            .iter()
            .all(|(received, applied)| {
                row.contains_key(*received) && row.get(*received) == row.get(*applied)
            }) || columns
                .text("Slave_SQL_Running_State")
                .is_ok_and(|state| state.contains("has read all relay log")),
            delay_seconds: columns.number("SQL_Delay")?,
            uses_tls: row
                .get("Master_SSL_Allowed")
                .is_some_and(|value| value.as_deref() != Some("No")),
            filters: FILTER_COLUMNS
                .iter()
                .filter_map(|name| {
                    row.get(*name)?
                        .as_ref()
                        .filter(|value| !value.is_empty())
                        .map(|value| format!("{name}: {value}"))
                })
                .collect(),
        })
    }
}

/// Why a row of `SHOW ALL REPLICAS STATUS` cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidReplicaStatus {
    #[error("the replica status has no column {0}")]
    MissingColumn(String),
    #[error("{column} is `{text}`, not a number")]
    NotANumber { column: String, text: String },
    #[error("Slave_IO_Running is `{0}`, which is no state of that thread")]
    UnknownIoThreadState(String),
    #[error("Slave_SQL_Running is `{0}`, neither Yes nor No")]
    UnknownSqlThreadState(String),
    #[error("Gtid_IO_Pos: {0}")]
    MalformedGtidPosition(InvalidGtid),
}

struct ReplicaStatusRow<'a>(&'a BTreeMap<String, Option<String>>);

impl ReplicaStatusRow<'_> {
    fn value(&self, column: &str) -> Result<Option<&str>, InvalidReplicaStatus> {
        let missing = || InvalidReplicaStatus::MissingColumn(column.to_owned());
        self.0.get(column).map(Option::as_deref).ok_or_else(missing)
    }

    /// The text of a column, with NULL read as the empty string.
    fn text(&self, column: &str) -> Result<&str, InvalidReplicaStatus> {
        self.value(column).map(Option::unwrap_or_default)
    }

    fn number<T: std::str::FromStr>(&self, column: &str) -> Result<T, InvalidReplicaStatus> {
        let text = self.text(column)?;
        text.parse().map_err(|_| InvalidReplicaStatus::NotANumber {
            column: column.to_owned(),
            text: text.to_owned(),
        })
    }

    fn error(
        &self,
        code_column: &str,
        text_column: &str,
    ) -> Result<Option<ServerError>, InvalidReplicaStatus> {
        let error = ServerError {
            code: self.number(code_column)?,
            text: self.text(text_column)?.to_owned(),
        };
        Ok(Some(error).filter(|error| error.code != 0))
    }
}

#[cfg(test)]
mod tests;
