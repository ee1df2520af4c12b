//! What `postStart` hooks write. Many repeat the setup of accounts at every start, which changes
//! nothing but is written to the binary log. On a replica, those are errant transactions.

/// The statements that are logged even if they change nothing. None of them changes a row of an
/// application.
const SETUP_STATEMENTS: [&str; 5] = [
    "GRANT",
    "CREATE USER",
    "ALTER USER",
    "CREATE DATABASE",
    "FLUSH PRIVILEGES",
];

/// The events of a binary log that only structure it.
const STRUCTURE_EVENTS: [&str; 7] = [
    "Format_desc",
    "Start_encryption",
    "Gtid_list",
    "Binlog_checkpoint",
    "Gtid",
    "Rotate",
    "Stop",
];

/// A setup statement that this shell script writes to the binary log, if any.
#[must_use]
pub fn logged_setup_statement(script: &str) -> Option<&'static str> {
    let script = script.to_uppercase();
    SETUP_STATEMENTS
        .into_iter()
        .find(|statement| script.contains(statement) && !script.contains("SQL_LOG_BIN"))
}

/// Whether a row of `SHOW BINLOG EVENTS`, given by `Event_type` and `Info`, may be more than a setup
/// statement.
#[must_use]
pub fn may_change_data(kind: &str, info: &str) -> bool {
    if kind != "Query" {
        return !STRUCTURE_EVENTS.contains(&kind);
    }

    let after_use = info
        .strip_prefix("use `")
        .and_then(|rest| rest.split_once('`'))
        .and_then(|(_database, rest)| rest.strip_prefix("; "));
    let statement = after_use.unwrap_or(info).trim_start().to_uppercase();
    !SETUP_STATEMENTS
        .iter()
        .any(|setup| statement.starts_with(setup))
}

#[cfg(test)]
mod tests;
