//! Reads an application's statements from a slow log, a general log, a binary log or a file of SQL.

use std::collections::HashMap;
use std::sync::LazyLock;

use regex::Regex;

use sql::statement::split::SqlSplitError;
use sql::statement::{Quoting, split_statements};

use crate::cluster::slow_log::SlowLogSummary;

/// The first line of an entry of a general log: its connection, its command and its argument.
static GENERAL_LOG_ENTRY: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?m)^(?:\d{6} [ \d]\d:\d\d:\d\d|\t)\t *(\d+) ([A-Z][A-Za-z ]+)\t")
        .expect("the pattern is constant")
});

/// The lines with which `mariadb-binlog` begins an event.
static EVENT_HEADER: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"^#( at \d+$|\d{6} [ \d]\d:\d\d:\d\d server id )").expect("the pattern is constant")
});

/// # Errors
/// A file of SQL that cannot be split.
pub fn add_statement_file(text: &str, summary: &mut SlowLogSummary) -> Result<(), SqlSplitError> {
    let text = text.trim_start_matches('\u{feff}');
    if text.contains("\n# Query_time: ") {
        summary.begin_log("");
        text.lines().for_each(|line| summary.add_line(line));
    } else if GENERAL_LOG_ENTRY.is_match(text) {
        GeneralLog::default().add_entries(text, summary);
    } else {
        let split = split_statements(text, Quoting::default(), ";")?;
        let statements = split.statements.into_iter().map(|it| it.text);
        let mut database = String::new();
        for statement in statements.chain([split.remainder]) {
            if !select_database(&statement, &mut database) {
                summary.add_statement(("", &database), &statement);
            }
        }
    }
    Ok(())
}

/// Reads a general log in parts.
#[derive(Debug, Default)]
pub struct GeneralLog {
    /// The account and the database of each connection, by its id.
    pub sessions: HashMap<String, (String, String)>,
}

impl GeneralLog {
    pub fn add_entries(&mut self, text: &str, summary: &mut SlowLogSummary) {
        let arguments = GENERAL_LOG_ENTRY.split(text).skip(1);
        for (head, argument) in GENERAL_LOG_ENTRY.captures_iter(text).zip(arguments) {
            let (_, [connection, command]) = head.extract();
            if command == "Quit" {
                self.sessions.remove(connection);
                continue;
            }
            let (account, database) = self.sessions.entry(connection.to_owned()).or_default();
            match command {
                // Such as `shop@10.0.0.7 on shop using TCP/IP`.
                "Connect" => {
                    let selected = argument
                        .split_once(" on ")
                        .and_then(|it| it.1.split_once(" using "));
                    selected.map_or("", |it| it.0).clone_into(database);
                    argument
                        .split('@')
                        .next()
                        .unwrap_or_default()
                        .clone_into(account);
                }
                "Init DB" => argument.trim_end().clone_into(database),
                "Query" | "Execute" if !select_database(argument, database) => {
                    summary.add_statement((account, database), argument);
                }
                _ => {}
            }
        }
    }
}

/// Reads the statements in the output of `mariadb-binlog`: those that were logged as such, and those
/// that annotate rows.
#[derive(Debug, Default)]
pub struct BinaryLogText {
    database: String,
    statement: String,
}

impl BinaryLogText {
    pub fn add_line(&mut self, line: &str, summary: &mut SlowLogSummary) {
        const DELIMITER: &str = "/*!*/;";
        let mapped_table = line
            .split_once("\tTable_map: `")
            .filter(|_| line.starts_with('#'));
        if let Some(text) = line.strip_prefix("#Q> ") {
            self.statement.extend([text, "\n"]);
        } else if let Some((_, table)) = mapped_table {
            let database = table.split("`.`").next().unwrap_or_default();
            summary.add_statement(("", database), &std::mem::take(&mut self.statement));
        } else if let Some(command) = line.strip_suffix(DELIMITER) {
            let statement = std::mem::take(&mut self.statement);
            if command.is_empty() {
                summary.add_statement(("", &self.database), &statement);
            }
            select_database(command, &mut self.database);
        } else if !EVENT_HEADER.is_match(line) {
            self.statement.extend([line, "\n"]);
        }
    }
}

/// Returns whether the statement is a `USE`.
fn select_database(statement: &str, database: &mut String) -> bool {
    let (verb, name) = statement.trim().split_once(' ').unwrap_or_default();
    let is_use = verb.eq_ignore_ascii_case("USE");
    if is_use {
        name.trim().trim_matches('`').clone_into(database);
    }
    is_use
}
