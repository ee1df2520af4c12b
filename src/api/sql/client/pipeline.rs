//! A session that gets statements before earlier ones have ended, so that a large input does not
//! wait for the network after each one. Its client exits at the first error.

use std::collections::VecDeque;
use std::time::Duration;

use sql::statement::Quoting;
use sql::statement::split::escape_delimiter_word_in_bytes;

use crate::sql::xml::{XmlItem, XmlReader};
use crate::{Api, PodRef};

use super::{
    CLEAR_WARNINGS_SQL, ClientSession, ResultSetOrigin, STATUS_QUERY_MARKER_COLUMN, SessionKind,
    SessionStatus, SqlDiagnostic, SqlLogin, SqlSessionError, StatementOutcome, StatementOutput,
    parse_diagnostic,
};

/// The status query that follows each pipelined statement.
const PIPELINED_STATUS_QUERY: &str =
    "SELECT ROW_COUNT() AS `@@kubectl-mariadb@@` LIMIT 1; SHOW WARNINGS";

pub(super) struct Pipeline {
    current_result_source: ResultSetOrigin,
    /// The outcome of the oldest unfinished statement, as far as it has been read.
    outcome: StatementOutcome,
    /// The status of the session when it was opened.
    initial_session_status: SessionStatus,
    /// For each unfinished statement, the number of its last line in the client's input.
    statement_end_line_numbers: VecDeque<u64>,
}

impl ClientSession {
    /// Like [`Self::open`], but for statements that are sent with [`Self::enqueue`].
    pub async fn open_pipelined(
        api: &Api,
        pod: &PodRef,
        login: &SqlLogin,
        read_only: bool,
        limit: Duration,
    ) -> Result<(Self, SessionStatus), SqlSessionError> {
        let (mut session, status) =
            Self::open_as(api, pod, (login, read_only), SessionKind::Pipelined, limit).await?;
        session.pipeline = Some(Pipeline::new(status.clone()));
        Ok((session, status))
    }

    #[must_use]
    pub const fn is_pipelined(&self) -> bool {
        self.pipeline.is_some()
    }

    /// Sends a statement without waiting for earlier statements to finish. [`Self::next_output`]
    /// returns the results in the order in which the statements were sent.
    pub fn enqueue(&mut self, statement: &[u8], quoting: Quoting) {
        let is_insert = statement
            .get(..6)
            .is_some_and(|verb| verb.eq_ignore_ascii_case(b"insert"));
        if !is_insert {
            self.send_statement(CLEAR_WARNINGS_SQL);
        }

        self.send_statement(escape_delimiter_word_in_bytes(statement, quoting));
        self.send_statement(PIPELINED_STATUS_QUERY);
        if let Some(pipeline) = &mut self.pipeline {
            pipeline
                .statement_end_line_numbers
                .push_back(self.lines_sent);
        }
    }
}

impl Pipeline {
    fn new(initial_session_status: SessionStatus) -> Self {
        Self {
            current_result_source: ResultSetOrigin::Statement,
            outcome: StatementOutcome::default(),
            initial_session_status,
            statement_end_line_numbers: VecDeque::new(),
        }
    }

    /// Returns the next part of the results of the pipelined statements, or `None` if it has not
    /// arrived yet.
    pub(super) fn next_output(
        &mut self,
        reader: &mut XmlReader,
        stderr: &[u8],
    ) -> Option<StatementOutput> {
        while let Some(item) = reader.next_item() {
            match (self.current_result_source, item) {
                (ResultSetOrigin::Statement, XmlItem::Columns(columns))
                    if columns
                        .first()
                        .is_some_and(|name| name == STATUS_QUERY_MARKER_COLUMN) =>
                {
                    self.current_result_source = ResultSetOrigin::StatusQuery;
                }
                (ResultSetOrigin::Statement, XmlItem::Columns(columns)) => {
                    return Some(StatementOutput::Columns(columns));
                }
                (ResultSetOrigin::Statement, XmlItem::Row(row)) => {
                    return Some(StatementOutput::Row(row));
                }
                (ResultSetOrigin::Statement, XmlItem::EndOfResultSet) => {
                    return Some(StatementOutput::EndOfResultSet);
                }
                (ResultSetOrigin::StatusQuery, XmlItem::Row(row)) => {
                    self.outcome.rows_affected =
                        row.first().and_then(|count| count.as_ref()?.parse().ok());
                }
                (ResultSetOrigin::StatusQuery, XmlItem::EndOfResultSet) => {
                    self.current_result_source = ResultSetOrigin::Warnings;
                }
                (ResultSetOrigin::Warnings, XmlItem::Row(row)) => {
                    self.outcome.warnings.push(parse_diagnostic(row));
                }
                (ResultSetOrigin::Warnings, XmlItem::EndOfResultSet) => {
                    return Some(self.end_statement(None));
                }
                (_, XmlItem::Columns(_)) => {}
            }
        }

        // stderr may overtake the results of earlier statements.
        let (line, error) = parse_fatal_error(stderr)?;
        (line <= *self.statement_end_line_numbers.front()?).then(|| self.end_statement(Some(error)))
    }

    fn end_statement(&mut self, error: Option<SqlDiagnostic>) -> StatementOutput {
        self.current_result_source = ResultSetOrigin::Statement;
        self.statement_end_line_numbers.pop_front();
        StatementOutput::Done(StatementOutcome {
            error,
            session_status: self.initial_session_status.clone(),
            ..std::mem::take(&mut self.outcome)
        })
    }
}

/// Parses the error that the client prints before it exits, such as `ERROR 1064 (42000) at line 7:
/// message`. Returns the line number and the error.
fn parse_fatal_error(stderr: &[u8]) -> Option<(u64, SqlDiagnostic)> {
    let stderr = String::from_utf8_lossy(stderr.strip_suffix(b"\n")?);
    let error = stderr
        .strip_prefix("ERROR ")
        .or_else(|| Some(stderr.split_once("\nERROR ")?.1))?;
    let (line, message) = error.split_once(" at line ")?.1.split_once(": ")?;

    let error = SqlDiagnostic {
        level: "Error".to_owned(),
        code: error.split_once(' ')?.0.parse().ok()?,
        message: message.to_owned(),
    };
    Some((line.parse().ok()?, error))
}

#[cfg(test)]
mod tests;
