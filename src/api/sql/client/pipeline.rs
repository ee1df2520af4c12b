//! A session that gets statements before earlier ones have ended, so that a large input does not
//! wait for the network after each one. Its client exits at the first error.

use std::collections::VecDeque;
use std::time::Duration;

use crate::api::sql::xml::{XmlItem, XmlReader};
use crate::api::{Api, PodRef};
use crate::model::sql::Quoting;
use crate::model::sql::split::escape_delimiter_word_in_bytes;

use super::{
    CLEAR_WARNINGS_SQL, ClientSession, OnError, ResultSource, STATUS_COLUMN, SessionStatus,
    SqlDiagnostic, SqlLogin, SqlSessionError, StatementOutcome, StatementOutput, parse_diagnostic,
};

/// The status query that follows each pipelined statement.
const PIPELINED_STATUS_QUERY: &str =
    "SELECT ROW_COUNT() AS `@@kubectl-mariadb@@` LIMIT 1; SHOW WARNINGS";

pub(super) struct Pipeline {
    state: ResultSource,
    /// The outcome of the oldest unfinished statement, as far as it has been read.
    outcome: StatementOutcome,
    /// The status of the session when it was opened.
    status: SessionStatus,
    /// For each unfinished statement, the number of its last line in the client's input.
    last_lines: VecDeque<u64>,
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
            Self::start(api, pod, login, read_only, OnError::Exit, limit).await?;
        session.pipeline = Some(Pipeline::new(status.clone()));
        Ok((session, status))
    }

    #[must_use]
    pub const fn is_pipelined(&self) -> bool {
        self.pipeline.is_some()
    }

    /// Sends a statement. [`Self::next_output`] returns its results after those of the earlier
    /// ones.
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
            pipeline.last_lines.push_back(self.lines_sent);
        }
    }
}

impl Pipeline {
    fn new(status: SessionStatus) -> Self {
        Self {
            state: ResultSource::Statement,
            outcome: StatementOutcome::default(),
            status,
            last_lines: VecDeque::new(),
        }
    }

    /// The next part of the results, if it has arrived.
    pub(super) fn next_output(
        &mut self,
        reader: &mut XmlReader,
        stderr: &[u8],
    ) -> Option<StatementOutput> {
        while let Some(item) = reader.next_item() {
            match (self.state, item) {
                (ResultSource::Statement, XmlItem::Columns(columns))
                    if columns.first().is_some_and(|name| name == STATUS_COLUMN) =>
                {
                    self.state = ResultSource::StatusQuery;
                }
                (ResultSource::Statement, XmlItem::Columns(columns)) => {
                    return Some(StatementOutput::Columns(columns));
                }
                (ResultSource::Statement, XmlItem::Row(row)) => {
                    return Some(StatementOutput::Row(row));
                }
                (ResultSource::Statement, XmlItem::EndOfSet) => {
                    return Some(StatementOutput::EndOfSet);
                }
                (ResultSource::StatusQuery, XmlItem::Row(row)) => {
                    self.outcome.rows_affected =
                        row.first().and_then(|count| count.as_ref()?.parse().ok());
                }
                (ResultSource::StatusQuery, XmlItem::EndOfSet) => {
                    self.state = ResultSource::Warnings;
                }
                (ResultSource::Warnings, XmlItem::Row(row)) => {
                    self.outcome.warnings.push(parse_diagnostic(row));
                }
                (ResultSource::Warnings, XmlItem::EndOfSet) => {
                    return Some(self.end_statement(None));
                }
                (_, XmlItem::Columns(_)) => {}
            }
        }

        // stderr may overtake the results of earlier statements.
        let (line, error) = parse_fatal_error(stderr)?;
        (line <= *self.last_lines.front()?).then(|| self.end_statement(Some(error)))
    }

    fn end_statement(&mut self, error: Option<SqlDiagnostic>) -> StatementOutput {
        self.state = ResultSource::Statement;
        self.last_lines.pop_front();
        StatementOutput::Done(StatementOutcome {
            error,
            session_status: self.status.clone(),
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
