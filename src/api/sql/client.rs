//! A client that runs in a pod and receives one statement after the other.
//!
//! Statements go to stdin, never to argv (safety G5). After each one, the program sends a query of its own: its result marks the end of
//! the statement's results, and contains its status.

mod pipeline;

use std::fmt;
use std::time::{Duration, Instant};

use tokio::time::timeout;

use crate::api::channel::duplex::Duplex;
use crate::api::channel::{Arrival, ChannelEnd, ExecChannel, why_from_words};
use crate::api::{Api, PodRef, script};
use crate::model::fact::{Obstacle, Why};
use crate::model::sql::Quoting;
use crate::model::sql::split::{CLIENT_DELIMITER, for_client_bytes};

use self::pipeline::Pipeline;
use super::obstacle;
use super::xml::{Value, XmlItem, XmlReader};

/// The name of the first column of the program's own query.
const MARK: &str = "@@kubectl-mariadb@@";

const QUESTION: &str = "SELECT ROW_COUNT() AS `@@kubectl-mariadb@@`, @@warning_count, @@error_count, @@sql_mode, DATABASE(), \
                        CONNECTION_ID(), VERSION(), @@read_only";

/// A statement without a table does not clear the warnings of the one before; this one does.
const CLEAR: &str = "DO (SELECT COUNT(*) FROM information_schema.ENGINES)";

/// The rest of stderr is discarded.
const MAX_STDERR: usize = 64 << 10;

/// The account and the database.
#[derive(Clone, Default)]
pub struct Login {
    /// Another account than that of the container.
    pub user: Option<String>,
    /// A password that the user gave, instead of the one in the container.
    pub password: Option<String>,
    pub database: Option<String>,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login")
            .field("user", &self.user)
            .field("database", &self.database)
            .finish_non_exhaustive()
    }
}

/// A part of the results of a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StatementOutput {
    /// Column names, before the first row of a result set.
    Columns(Vec<String>),
    Row(Vec<Value>),
    EndOfSet,
    /// The statement has ended, with or without an error.
    Done(Done),
}

/// The result of a statement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Done {
    /// `ROW_COUNT()`. `None`: after SELECT, SHOW and errors, where it has no meaning.
    pub rows_affected: Option<u64>,
    pub warnings: Vec<Warning>,
    pub error: Option<Warning>,
    pub now: SessionStatus,
}

/// A row of `SHOW WARNINGS`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Warning {
    /// `Note`, `Warning`, `Error`.
    pub level: String,
    pub code: u32,
    pub message: String,
}

/// The status of a session between two statements.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SessionStatus {
    pub quoting: Quoting,
    pub database: Option<String>,
    pub connection: u64,
    pub version: String,
    pub read_only: bool,
}

/// An open session. Dropping it closes its connection to the server as soon as no statement runs.
pub struct Session {
    duplex: Duplex,
    reader: XmlReader,
    stderr: Vec<u8>,
    state: ResultState,
    warned: bool,
    /// The end of a statement was not read yet.
    running: bool,
    /// The status from the program's own query, once it is read.
    done: Option<Done>,
    login: Login,
    /// The number of lines that the client has been sent.
    lines: u64,
    /// `Some`: statements are sent before earlier ones have ended.
    pipeline: Option<Pipeline>,
}

/// What the client does after a statement has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OnError {
    Continue,
    Exit,
}

/// Which statement the current result set belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ResultState {
    Statement,
    Question,
    Warnings,
}

impl Session {
    /// Starts a client in the container, and connects. `read_only`: for every transaction of the session (safety G4).
    ///
    /// # Errors
    /// The exec is refused, the login fails, or there is no response within `limit`.
    pub async fn open(
        api: &Api,
        pod: &PodRef,
        login: &Login,
        read_only: bool,
        limit: Duration,
    ) -> Result<(Self, SessionStatus), Why> {
        Self::start(api, pod, login, read_only, OnError::Continue, limit).await
    }

    async fn start(
        api: &Api,
        pod: &PodRef,
        login: &Login,
        read_only: bool,
        on_error: OnError,
        limit: Duration,
    ) -> Result<(Self, SessionStatus), Why> {
        api.fresh_credential().await;
        let opening = async {
            let channel = ExecChannel::open(api, pod, &script::LOADER)
                .await
                .map_err(|refused| refused.why)?;
            let mut session = Self {
                duplex: Duplex::new(channel),
                reader: XmlReader::default(),
                stderr: Vec::new(),
                state: ResultState::Statement,
                warned: false,
                running: false,
                done: None,
                login: login.clone(),
                lines: 0,
                pipeline: None,
            };
            session.duplex.send(text(login, on_error).as_bytes());
            if read_only {
                session.send("SET SESSION autocommit = 1");
                session.send("SET SESSION TRANSACTION READ ONLY");
            }
            session.send(QUESTION);
            loop {
                match session.next().await? {
                    StatementOutput::Done(Done {
                        error: Some(error), ..
                    }) => {
                        return Err(Why::Failed(format!("the server reports {error}")));
                    }
                    StatementOutput::Done(done) => return Ok((session, done.now)),
                    _ => {}
                }
            }
        };
        timeout(limit, opening)
            .await
            .map_err(|_| Why::TimedOut(limit))?
    }

    /// Sends a statement. [`Self::next`] returns its results up to [`StatementOutput::Done`]; then the next one may be sent.
    pub fn run(&mut self, statement: impl AsRef<[u8]>, quoting: Quoting) {
        if std::mem::take(&mut self.warned) {
            self.send(CLEAR);
        }
        self.running = true;
        self.send(for_client_bytes(statement.as_ref(), quoting));
        self.send(QUESTION);
    }

    /// The next part of the results. Cancelling the call loses nothing.
    ///
    /// # Errors
    /// Why the session has ended. It is unknown whether the statement was completed.
    pub async fn next(&mut self) -> Result<StatementOutput, Why> {
        loop {
            let output = match &mut self.pipeline {
                Some(pipeline) => pipeline.read(&mut self.reader, &self.stderr),
                None => self.read()?,
            };
            if let Some(output) = output {
                return Ok(output);
            }
            match self.duplex.next().await {
                Ok(Arrival::Stdout(bytes)) => self.reader.push(&bytes),
                Ok(Arrival::Stderr(bytes)) => self.complaint(&bytes)?,
                Ok(Arrival::Ended(ChannelEnd::Exited(code))) => return Err(self.ended(code)),
                Ok(Arrival::Ended(ChannelEnd::Error { words, .. })) => {
                    return Err(why_from_words(words));
                }
                Err(how) => return Err(Why::Failed(how)),
            }
        }
    }

    /// Whether the end of the last statement was read, so that another one may be sent.
    #[must_use]
    pub const fn in_step(&self) -> bool {
        !self.running
    }

    /// Ends the input: the client exits when it has processed everything.
    pub fn end(&mut self) {
        self.duplex.end_stdin();
    }

    fn send(&mut self, statement: impl AsRef<[u8]>) {
        let input = [
            statement.as_ref(),
            b"\n",
            CLIENT_DELIMITER.as_bytes(),
            b"\n",
        ]
        .concat();
        self.lines += memchr::memchr_iter(b'\n', &input).count() as u64;
        self.duplex.send(&input);
    }

    fn read(&mut self) -> Result<Option<StatementOutput>, Why> {
        loop {
            let Some(item) = self.reader.take() else {
                return Ok(None);
            };
            match (self.state, item) {
                (ResultState::Statement, XmlItem::Columns(columns))
                    if columns.first().is_some_and(|name| name == MARK) =>
                {
                    self.state = ResultState::Question;
                }
                (ResultState::Statement, XmlItem::Columns(columns)) => {
                    return Ok(Some(StatementOutput::Columns(columns)));
                }
                (ResultState::Statement, XmlItem::Row(row)) => {
                    return Ok(Some(StatementOutput::Row(row)));
                }
                (ResultState::Statement, XmlItem::EndOfSet) => {
                    return Ok(Some(StatementOutput::EndOfSet));
                }
                (ResultState::Question, XmlItem::Row(row)) => self.done = Some(answer(&row)?),
                (ResultState::Question, XmlItem::EndOfSet) => {
                    let warned = self
                        .done
                        .as_ref()
                        .is_some_and(|done| done.error.is_some() || !done.warnings.is_empty());
                    if !warned {
                        return self.over().map(Some);
                    }
                    self.warned = true;
                    self.state = ResultState::Warnings;
                    self.send("SHOW WARNINGS");
                    if let Some(done) = &mut self.done {
                        done.warnings.clear();
                    }
                }
                (ResultState::Warnings, XmlItem::Row(row)) => {
                    if let Some(done) = &mut self.done {
                        take_warning(done, warning(row));
                    }
                }
                (ResultState::Warnings, XmlItem::EndOfSet) => return self.over().map(Some),
                (ResultState::Question | ResultState::Warnings, XmlItem::Columns(_)) => {}
            }
        }
    }

    fn over(&mut self) -> Result<StatementOutput, Why> {
        self.state = ResultState::Statement;
        self.running = false;
        self.stderr.clear();
        self.done
            .take()
            .map(StatementOutput::Done)
            .ok_or_else(|| strange(&[]))
    }

    /// Reads stderr of the client. Errors of statements are also returned as warnings; errors that end the session are not.
    fn complaint(&mut self, bytes: &[u8]) -> Result<(), Why> {
        self.stderr.extend_from_slice(bytes);
        let excess = self.stderr.len().saturating_sub(MAX_STDERR);
        self.stderr.drain(..excess);
        let said = String::from_utf8_lossy(&self.stderr);
        // Server has gone away, connection lost, killed by an administrator or for idleness, server shutdown.
        let lost = ["2006", "2013", "2055", "1927", "4031", "1053"];
        let line = said.lines().find(|line| {
            lost.iter()
                .any(|code| line.starts_with(&format!("ERROR {code} ")))
        });
        match line {
            Some(line) => Err(Why::Failed(format!(
                "the connection to the server ended: {line}"
            ))),
            None => Ok(()),
        }
    }

    fn ended(&self, code: i32) -> Why {
        let said = String::from_utf8_lossy(&self.stderr);
        if code == 127 && said.trim() == "noclient" {
            return super::no_client();
        }
        match obstacle(Some(code), &said) {
            Why::NoSql {
                obstacle: Obstacle::WrongPassword | Obstacle::NoPassword,
                ..
            } if self.login.password.is_some() => {
                let line = said
                    .lines()
                    .find(|line| line.starts_with("ERROR "))
                    .unwrap_or_default()
                    .to_owned();
                Why::NoSql {
                    obstacle: Obstacle::WrongPassword,
                    message: format!("the server refuses the account or its password ({line})"),
                }
            }
            why => why,
        }
    }
}

/// Kills the statement of the connection `id`, and waits until it is not in the process list any more.
///
/// # Errors
/// The request failed, or the statement still runs after `limit`.
pub async fn kill_query(
    api: &Api,
    pod: &PodRef,
    login: &Login,
    id: u64,
    limit: Duration,
) -> Result<(), Why> {
    kill(api, pod, login, "QUERY", id, limit).await
}

/// The same, and ends the connection, so that no statement that is on its way runs any more.
///
/// # Errors
/// As [`kill_query`].
pub async fn kill_connection(
    api: &Api,
    pod: &PodRef,
    login: &Login,
    id: u64,
    limit: Duration,
) -> Result<(), Why> {
    kill(api, pod, login, "CONNECTION", id, limit).await
}

async fn kill(
    api: &Api,
    pod: &PodRef,
    login: &Login,
    what: &str,
    id: u64,
    limit: Duration,
) -> Result<(), Why> {
    let until = Instant::now() + limit;
    let login = Login {
        database: None,
        ..login.clone()
    };
    let (mut session, standing) = Session::open(api, pod, &login, true, limit).await?;
    let kill = format!("KILL {what} {id}");
    let running = format!(
        "SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = {id} AND COMMAND <> 'Sleep'"
    );
    let mut statement = kill.as_str();
    loop {
        session.run(statement, standing.quoting);
        let mut runs = false;
        let asked = async {
            loop {
                match session.next().await? {
                    StatementOutput::Row(_) => runs = true,
                    StatementOutput::Done(done) => return Ok::<Done, Why>(done),
                    _ => {}
                }
            }
        };
        let left = until.saturating_duration_since(Instant::now());
        let done = timeout(left, asked)
            .await
            .map_err(|_| Why::TimedOut(limit))??;
        match done.error {
            // 1094: there is no such connection, so its statement has ended, too.
            Some(error) if error.code == 1094 => return Ok(()),
            Some(error) => return Err(Why::Failed(format!("the server reports {error}"))),
            None if statement == kill => statement = &running,
            None if !runs => return Ok(()),
            None if Instant::now() >= until => return Err(Why::TimedOut(limit)),
            None => tokio::time::sleep(Duration::from_millis(50)).await,
        }
    }
}

/// The text for the stdin of the loader, up to the first statement.
fn text(login: &Login, on_error: OnError) -> String {
    let on_error = match on_error {
        OnError::Continue => "--force",
        OnError::Exit => "--skip-force --loose-skip-print-query-on-error",
    };
    let settings = [
        ("given_user", login.user.as_deref().unwrap_or_default()),
        ("given", login.password.as_deref().unwrap_or_default()),
        ("database", login.database.as_deref().unwrap_or_default()),
        ("delimiter", CLIENT_DELIMITER),
        ("on_error", on_error),
    ];
    let mut text = script::assignments(&settings);
    script::append(&mut text, script::CLIENT);
    script::append(&mut text, include_str!("shell.sh"));
    text.push_str("--go\n");
    text
}

/// Reads the result of the program's own query. It contains the number of warnings; they are read afterwards.
///
/// # Errors
/// The result is incomplete. Then it is unknown whether the statement failed, on which connection it ran, and whether the server is
/// writable.
fn answer(row: &[Value]) -> Result<Done, Why> {
    let text = |at: usize| {
        row.get(at)
            .and_then(Option::as_deref)
            .ok_or_else(|| strange(row))
    };
    let number = |at: usize| text(at)?.parse::<u64>().map_err(|_| strange(row));
    let (warned, failed) = (number(1)? > 0, number(2)? > 0);
    Ok(Done {
        // -1: a statement of this kind affects no rows.
        rows_affected: text(0)?.parse().ok(),
        warnings: if warned {
            vec![Warning::default()]
        } else {
            Vec::new()
        },
        error: failed.then(Warning::default),
        now: SessionStatus {
            quoting: Quoting::of(text(3)?),
            database: row.get(4).cloned().flatten(),
            connection: number(5)?,
            version: text(6)?.to_owned(),
            read_only: !matches!(text(7)?, "0" | "OFF"),
        },
    })
}

/// The result of the program's own query is incomplete.
fn strange(row: &[Value]) -> Why {
    Why::Failed(format!(
        "the status of the last statement cannot be parsed ({row:?}); whether it took effect is not known"
    ))
}

fn warning(row: Vec<Value>) -> Warning {
    let mut row = row.into_iter();
    let mut text = || row.next().flatten().unwrap_or_default();
    Warning {
        level: text(),
        code: text().parse().unwrap_or_default(),
        message: text(),
    }
}

/// The last error is the one that ended the statement.
fn take_warning(done: &mut Done, warning: Warning) {
    if warning.level == "Error" && done.error.is_some() {
        let before = done
            .error
            .replace(warning)
            .filter(|error| !error.message.is_empty());
        done.warnings.extend(before);
    } else {
        done.warnings.push(warning);
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.code == 0 {
            f.write_str("an error it does not name")
        } else {
            write!(
                f,
                "{} {}: {}",
                self.level.to_uppercase(),
                self.code,
                self.message
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_password_is_in_no_debug_text_and_the_script_ends_once() {
        let login = Login {
            user: Some("eve".into()),
            password: Some("hush'\n".into()),
            database: Some("a b".into()),
        };
        assert!(!format!("{login:?}").contains("hush"));
        let text = text(&login, OnError::Continue);
        assert!(
            text.starts_with("given_user='eve'\ngiven='hush'\\''\n'\ndatabase='a b'\n"),
            "{text}"
        );
        assert_eq!(text.lines().filter(|line| *line == "--go").count(), 1);
        assert!(!text.lines().any(|line| line.starts_with('#')));
    }

    #[test]
    fn the_result_of_the_programs_own_query_is_read() {
        let row = [
            "3",
            "1",
            "0",
            "ANSI_QUOTES",
            "shop",
            "41",
            "11.8.6-MariaDB",
            "1",
        ]
        .map(|text| Some(text.to_owned()));
        let done = answer(&row).unwrap();
        assert_eq!(
            (
                done.rows_affected,
                done.warnings.len(),
                done.error.is_some()
            ),
            (Some(3), 1, false)
        );
        assert!(done.now.quoting.ansi_quotes && done.now.read_only);
        assert_eq!(
            (done.now.connection, done.now.database.as_deref()),
            (41, Some("shop"))
        );
        let failed = ["-1", "1", "1", "", "shop", "41", "11.8.6-MariaDB", "OFF"]
            .map(|text| Some(text.to_owned()));
        let done = answer(&failed).unwrap();
        assert_eq!(
            (done.rows_affected, done.error.is_some(), done.now.read_only),
            (None, true, false)
        );
    }

    #[test]
    fn an_incomplete_result_is_no_success() {
        let whole = ["0", "0", "0", "", "shop", "41", "11.8.6-MariaDB", "0"]
            .map(|text| Some(text.to_owned()));
        for lost in [0, 1, 2, 3, 5, 6, 7] {
            let mut row = whole.clone();
            row[lost] = None;
            assert!(answer(&row).is_err(), "without column {lost}");
            assert!(
                answer(&whole[..lost]).is_err(),
                "truncated before column {lost}"
            );
        }
        let mut nowhere = whole;
        nowhere[4] = None;
        assert_eq!(answer(&nowhere).unwrap().now.database, None);
    }

    #[test]
    fn the_last_error_is_the_one() {
        let row = ["-1", "2", "2", "", "shop", "41", "11.8.6-MariaDB", "0"]
            .map(|text| Some(text.to_owned()));
        let mut done = answer(&row).unwrap();
        done.warnings.clear();
        let line = |level: &str, code| Warning {
            level: level.into(),
            code,
            message: "x".into(),
        };
        for warning in [line("Warning", 1), line("Error", 2), line("Error", 3)] {
            take_warning(&mut done, warning);
        }
        assert_eq!(done.error, Some(line("Error", 3)));
        assert_eq!(done.warnings, [line("Warning", 1), line("Error", 2)]);
    }
}
