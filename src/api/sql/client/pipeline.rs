//! A session that gets statements before earlier ones have ended, so that a large input does not
//! wait for the network after each one. Its client exits at the first error.

use std::collections::VecDeque;
use std::time::Duration;

use crate::api::sql::xml::{XmlItem, XmlReader};
use crate::api::{Api, PodRef};
use crate::model::fact::Why;
use crate::model::sql::Quoting;
use crate::model::sql::split::for_client_bytes;

use super::{
    CLEAR, Done, Login, MARK, OnError, ResultState, Session, SessionStatus, StatementOutput,
    Warning, warning,
};

/// The program's own query after each statement.
const QUESTION: &str = "SELECT ROW_COUNT() AS `@@kubectl-mariadb@@` LIMIT 1; SHOW WARNINGS";

pub(super) struct Pipeline {
    state: ResultState,
    /// The result of the oldest statement, as far as it was read.
    done: Done,
    /// The status of the session when it was opened.
    status: SessionStatus,
    /// For each statement that has not ended, the last line of the client's input that belongs to it.
    last_lines: VecDeque<u64>,
}

impl Session {
    /// Like [`Self::open`], for [`Self::enqueue`].
    ///
    /// # Errors
    /// As [`Self::open`].
    pub async fn open_pipelined(
        api: &Api,
        pod: &PodRef,
        login: &Login,
        read_only: bool,
        limit: Duration,
    ) -> Result<(Self, SessionStatus), Why> {
        let (mut session, status) =
            Self::start(api, pod, login, read_only, OnError::Exit, limit).await?;
        session.pipeline = Some(Pipeline::new(status.clone()));
        Ok((session, status))
    }

    #[must_use]
    pub const fn is_pipelined(&self) -> bool {
        self.pipeline.is_some()
    }

    /// Sends a statement. [`Self::next`] returns its results after those of the earlier ones.
    pub fn enqueue(&mut self, statement: &[u8], quoting: Quoting) {
        let is_insert = statement
            .get(..6)
            .is_some_and(|verb| verb.eq_ignore_ascii_case(b"insert"));
        if !is_insert {
            self.send(CLEAR);
        }
        self.send(for_client_bytes(statement, quoting));
        self.send(QUESTION);
        if let Some(pipeline) = &mut self.pipeline {
            pipeline.last_lines.push_back(self.lines);
        }
    }
}

impl Pipeline {
    fn new(status: SessionStatus) -> Self {
        Self {
            state: ResultState::Statement,
            done: Done::default(),
            status,
            last_lines: VecDeque::new(),
        }
    }

    /// The next part of the results, if it has arrived.
    pub(super) fn read(
        &mut self,
        reader: &mut XmlReader,
        stderr: &[u8],
    ) -> Option<StatementOutput> {
        while let Some(item) = reader.take() {
            match (self.state, item) {
                (ResultState::Statement, XmlItem::Columns(columns))
                    if columns.first().is_some_and(|name| name == MARK) =>
                {
                    self.state = ResultState::Question;
                }
                (ResultState::Statement, XmlItem::Columns(columns)) => {
                    return Some(StatementOutput::Columns(columns));
                }
                (ResultState::Statement, XmlItem::Row(row)) => {
                    return Some(StatementOutput::Row(row));
                }
                (ResultState::Statement, XmlItem::EndOfSet) => {
                    return Some(StatementOutput::EndOfSet);
                }
                (ResultState::Question, XmlItem::Row(row)) => {
                    self.done.rows_affected =
                        row.first().and_then(|count| count.as_ref()?.parse().ok());
                }
                (ResultState::Question, XmlItem::EndOfSet) => self.state = ResultState::Warnings,
                (ResultState::Warnings, XmlItem::Row(row)) => self.done.warnings.push(warning(row)),
                (ResultState::Warnings, XmlItem::EndOfSet) => {
                    return Some(self.end_statement(None));
                }
                (_, XmlItem::Columns(_)) => {}
            }
        }

        // stderr may overtake the results of earlier statements.
        let (line, error) = parse_error(stderr)?;
        (line <= *self.last_lines.front()?).then(|| self.end_statement(Some(error)))
    }

    fn end_statement(&mut self, error: Option<Warning>) -> StatementOutput {
        self.state = ResultState::Statement;
        self.last_lines.pop_front();
        StatementOutput::Done(Done {
            error,
            now: self.status.clone(),
            ..std::mem::take(&mut self.done)
        })
    }
}

/// Reads `ERROR 1064 (42000) at line 7: message`, the last words of the client.
fn parse_error(stderr: &[u8]) -> Option<(u64, Warning)> {
    let stderr = String::from_utf8_lossy(stderr.strip_suffix(b"\n")?);
    let error = stderr
        .strip_prefix("ERROR ")
        .or_else(|| Some(stderr.split_once("\nERROR ")?.1))?;
    let (line, message) = error.split_once(" at line ")?.1.split_once(": ")?;
    let error = Warning {
        level: "Error".to_owned(),
        code: error.split_once(' ')?.0.parse().ok()?,
        message: message.to_owned(),
    };
    Some((line.parse().ok()?, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENDED: &str = "<resultset statement=\"q\">\n  <row>\n\t<field name=\"@@kubectl-mariadb@@\">3</field>\n  </row>\n</resultset>\n\
        <resultset statement=\"SHOW WARNINGS\"></resultset>\n";

    #[test]
    fn an_error_waits_for_the_results_of_earlier_statements() {
        let (mut pipeline, mut reader) = (
            Pipeline::new(SessionStatus::default()),
            XmlReader::default(),
        );
        pipeline.last_lines.extend([6, 10, 14]);
        let stderr = b"ERROR 1062 (23000) at line 7: Duplicate entry\n";
        assert_eq!(pipeline.read(&mut reader, stderr), None);

        reader.push(ENDED.as_bytes());
        let mut next = || match pipeline.read(&mut reader, stderr) {
            Some(StatementOutput::Done(done)) => (
                done.rows_affected,
                done.error.map(|error| error.to_string()),
            ),
            other => panic!("{other:?}"),
        };
        assert_eq!(next(), (Some(3), None));
        assert_eq!(
            next(),
            (None, Some("ERROR 1062: Duplicate entry".to_owned()))
        );
    }
}
