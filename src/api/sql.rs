//! The output of the `mariadb` client in a container: result sets of `--batch`, and errors.

use std::collections::BTreeMap;

use model::fact::{SqlObstacle, Why};
use sql::quote::unescape;

pub mod client;
pub mod connection;
pub mod xml;

/// A row of a result set by column name; `None` is NULL.
pub type NamedRow = BTreeMap<String, Option<String>>;

/// Parses the output of `mariadb --batch` into named result sets.
///
/// The script names each result set by running `SELECT 'name' AS <mark>` before the statement. A
/// value cannot be mistaken for such a header, because the client escapes newlines in values.
#[must_use]
pub fn parse_result_sets(mark: &str, output: &str) -> BTreeMap<String, Vec<NamedRow>> {
    let mut sets = BTreeMap::new();
    let mut lines = output.lines().peekable();
    while let Some(line) = lines.next() {
        if line != mark {
            continue;
        }

        let Some(name) = lines.next() else { break };
        let mut block = Vec::new();
        while let Some(next) = lines.next_if(|next| *next != mark) {
            block.push(next);
        }
        sets.insert(name.to_owned(), parse_rows(&block));
    }

    sets
}

/// Parses a header line and the value lines after it, all separated by tabs.
fn parse_rows(block: &[&str]) -> Vec<NamedRow> {
    let Some((header, values)) = block.split_first() else {
        return Vec::new();
    };
    let columns: Vec<String> = header.split('\t').map(unescape).collect();
    let row = |line: &&str| {
        columns
            .iter()
            .cloned()
            .zip(line.split('\t').map(parse_field))
            .collect()
    };
    values.iter().map(row).collect()
}

/// Parses one field of the client's batch output; `None` is NULL. The string `NULL` would be parsed
/// as NULL too, but none of the queried columns can contain that string.
fn parse_field(field: &str) -> Option<String> {
    (field != "NULL").then(|| unescape(field))
}

/// The reason why SQL is unavailable in a container that has no client.
#[must_use]
pub fn missing_client_reason() -> Why {
    let message = "the container has neither the mariadb nor the mysql client".into();
    Why::SqlUnavailable {
        obstacle: SqlObstacle::NoClient,
        message,
    }
}

/// Explains why the `mariadb` client returned no results, from its exit code (if known) and its
/// stderr.
#[must_use]
pub fn client_failure_reason(exit_code: Option<i32>, stderr: &str) -> Why {
    let Some((code, line)) = stderr.lines().find_map(parse_error_line) else {
        return exit_code_reason(exit_code, stderr);
    };

    let (obstacle, cause) = match code {
        1045 | 1698 if line.contains("using password: NO") => (
            SqlObstacle::NoPassword,
            "the server requires a password, and the environment and files of the container contain none",
        ),
        1045 | 1698 => (
            SqlObstacle::WrongPassword,
            "the server rejects the password from the environment or files of the container",
        ),
        1203 | 1226 => (
            SqlObstacle::AccountConnectionLimit,
            "the account of the container has reached its limit of connections",
        ),
        1040 => (
            SqlObstacle::TooManyConnections,
            "the server has no free connection, not even the one that is reserved for administrators",
        ),
        2002 | 2003 => (
            SqlObstacle::NoSocket,
            "the server listens on no socket: it is starting, waiting for other members, or not running",
        ),
        2013 | 2006 => (
            SqlObstacle::Unresponsive,
            "the server accepts the connection, but does not respond",
        ),
        2026 | 3159 => (
            SqlObstacle::TlsMismatch,
            "the client in the container and the server do not agree on TLS",
        ),
        1044 | 1142 | 1227 => {
            return Why::Failed(format!(
                "the account of the container lacks a privilege: it requires REPLICA MONITOR on *.* and SELECT on mysql.* ({line})"
            ));
        }
        1053 | 1927 => (SqlObstacle::Starting, "the server is starting or stopping"),
        _ => return Why::Failed(format!("the server reports {line}")),
    };

    Why::SqlUnavailable {
        obstacle,
        message: format!("{cause} ({line})"),
    }
}

/// Parses a line such as `ERROR 1045 (28000): Access denied …` into its error number and the whole
/// line.
#[must_use]
pub fn parse_error_line(line: &str) -> Option<(u32, &str)> {
    let digits: String = line
        .strip_prefix("ERROR ")?
        .chars()
        .take_while(char::is_ascii_digit)
        .collect();
    Some((digits.parse().ok()?, line))
}

fn exit_code_reason(exit_code: Option<i32>, stderr: &str) -> Why {
    let message = stderr
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect::<Vec<_>>()
        .join("; ");
    let Some(exit_code) = exit_code else {
        let message = if message.is_empty() {
            "it printed nothing".to_owned()
        } else {
            message
        };
        return Why::Failed(format!(
            "the exit code of the client is not known: {message}"
        ));
    };

    match exit_code {
        // `timeout` ends the client with 124; a shell reports a killed one as 128 + signal.
        124 | 137 | 143 => Why::SqlUnavailable {
            obstacle: SqlObstacle::Unresponsive,
            message: "the server accepts the connection, but does not respond within 2.5s".into(),
        },
        0 => Why::Failed("the client ended before it had returned all results".into()),
        _ if message.is_empty() => Why::Failed(format!(
            "the client ended with exit code {exit_code} and no message"
        )),
        _ => Why::Failed(format!(
            "the client ended with exit code {exit_code}: {message}"
        )),
    }
}

#[cfg(test)]
mod tests;
