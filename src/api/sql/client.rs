//! A `mariadb` client that runs in a pod and receives one statement after the other.
//!
//! Statements go to stdin, never to argv (safety G5). Each one is followed by a status query: its
//! result marks the end of the statement's results, and contains the status of the session.

mod error;
mod pipeline;

use std::fmt;
use std::time::{Duration, Instant};

use tokio::time::timeout;

use model::containers::shell::CLIENT_SHELL_FUNCTIONS;
use model::fact::{SqlObstacle, Why};
use sql::statement::Quoting;
use sql::statement::split::{CLIENT_DELIMITER, escape_delimiter_word_in_bytes};

use crate::connection::log::RequestLog;
use crate::exec::channel::{ConnectionEnd, ExecFinalStatus, ExecMessage, classify_exec_error};
use crate::exec::script;
use crate::exec::shell::Shell;
use crate::{Api, PodRef};

pub use self::error::SqlSessionError;
use self::pipeline::Pipeline;
use super::client_failure_reason;
use super::xml::{SqlValue, XmlItem, XmlReader};

/// The name of the first column of the status query that follows each statement. It tells that
/// query's result apart from the statement's own results.
const STATUS_QUERY_MARKER_COLUMN: &str = "@@kubectl-mariadb@@";

const STATEMENT_STATUS_QUERY: &str = "SELECT ROW_COUNT() AS `@@kubectl-mariadb@@`, @@warning_count, @@error_count, @@sql_mode, DATABASE(), \
                        CONNECTION_ID(), VERSION(), @@read_only, @@autocommit";

/// A statement that clears the warnings of the previous statement. It has to use a table, because
/// the server keeps the warnings otherwise.
const CLEAR_WARNINGS_SQL: &str = "DO (SELECT COUNT(*) FROM information_schema.ENGINES)";

/// How many bytes are kept from the end of the `mariadb` client's stderr.
const MAX_STDERR_BYTES: usize = 64 << 10;

/// The account and the default database of a session.
#[derive(Clone, Default)]
pub struct SqlLogin {
    /// The account to use instead of the container's own.
    pub user: Option<String>,
    /// A password that the user gave, instead of the one in the container.
    pub password: Option<String>,
    pub database: Option<String>,
    /// Whether the session keeps the server's defaults, as the statements of a user expect.
    /// Otherwise it begins with [`sql::statement::session::SESSION_SETUP_SQL`].
    pub keeps_server_defaults: bool,
    /// That of the container in bytes, if rows may be large enough for it to matter.
    pub memory_limit: Option<u64>,
    /// A statement that is sent with the login, which saves a round trip.
    pub setup: Option<String>,
}

impl SqlLogin {
    /// Adds the password that is known for `pod`, if this login names no account and no password.
    fn with_root_password_for(&self, api: &Api, pod: &PodRef) -> Self {
        let root_password = api.password_for(pod).filter(|_| self.user.is_none());
        let root_password = root_password.map(|password| password.reveal().to_owned());
        Self {
            user: self.user.as_deref().or(api.db_user()).map(str::to_owned),
            password: self.password.clone().or(root_password),
            ..self.clone()
        }
    }
}

impl fmt::Debug for SqlLogin {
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
    Row(Vec<SqlValue>),
    EndOfResultSet,
    /// The statement has ended, with or without an error.
    Done(StatementOutcome),
}

/// How a statement ended: its affected rows, warnings and error.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StatementOutcome {
    /// The value of `ROW_COUNT()`; `None` after SELECT, SHOW and errors, where it has no meaning.
    pub rows_affected: Option<u64>,
    pub warnings: Vec<SqlDiagnostic>,
    pub error: Option<SqlDiagnostic>,
    pub session_status: SessionStatus,
}

/// A row of `SHOW WARNINGS`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SqlDiagnostic {
    /// The severity: `Note`, `Warning` or `Error`.
    pub level: String,
    pub code: u32,
    pub message: String,
}

/// The status of a session between two statements.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SessionStatus {
    pub quoting: Quoting,
    pub database: Option<String>,
    pub connection_id: u64,
    pub version: String,
    pub is_server_read_only: bool,
    /// Whether `autocommit` is off.
    pub requires_commit: bool,
}

/// An open session of the `mariadb` client in a pod. When it is dropped, the connection to the
/// server closes after the running statement, if any.
pub struct ClientSession {
    /// `None` once it is closed.
    shell: Option<Shell>,
    pod: PodRef,
    log: RequestLog,
    sent_at: Instant,
    /// Whether the status that follows the login has not been read yet.
    is_logging_in: bool,
    reader: XmlReader,
    stderr: Vec<u8>,
    current_result_source: ResultSetOrigin,
    has_uncleared_warnings: bool,
    /// Whether a statement was sent whose results have not been read completely.
    is_statement_running: bool,
    /// The affected rows, warnings and error of the current statement; `None` until they have been
    /// received.
    outcome: Option<StatementOutcome>,
    login: SqlLogin,
    /// The number of lines that the client has been sent.
    lines_sent: u64,
    /// The state of pipelining, in which statements are sent without waiting for earlier results.
    /// `None` if statements are sent one at a time.
    pipeline: Option<Pipeline>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SessionKind {
    /// For the plugin's own statements. Its shell is used again afterwards.
    Brief,
    /// For a user's statements, and for results of any size.
    Lasting,
    /// Like `Lasting`, but the client exits at the first error.
    Pipelined,
}

/// Identifies the query that produced the result set being read: the caller's statement, the status
/// query that follows it, or `SHOW WARNINGS`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ResultSetOrigin {
    Statement,
    StatusQuery,
    Warnings,
}

impl ClientSession {
    /// Starts a client in the container, and connects. With `read_only`, every transaction of the
    /// session is read-only (safety G4).
    ///
    /// # Errors
    /// The exec is refused, the login fails, or there is no response within `limit`.
    pub async fn open(
        api: &Api,
        pod: &PodRef,
        login: &SqlLogin,
        read_only: bool,
        limit: Duration,
    ) -> Result<(Self, SessionStatus), SqlSessionError> {
        Self::open_as(api, pod, (login, read_only), SessionKind::Lasting, limit).await
    }

    pub(super) async fn open_as(
        api: &Api,
        pod: &PodRef,
        (login, read_only): (&SqlLogin, bool),
        kind: SessionKind,
        limit: Duration,
    ) -> Result<(Self, SessionStatus), SqlSessionError> {
        let started_at = Instant::now();
        let mut session = Self::start(api, pod, (login, read_only), kind, limit).await?;
        session.is_logging_in = false;
        let logging_in = async {
            loop {
                if let StatementOutput::Done(outcome) = session.next_output().await? {
                    return match outcome.error {
                        Some(error) => Err(SqlSessionError::StatementRejected(error)),
                        None => Ok(outcome.session_status),
                    };
                }
            }
        };
        let remaining = limit.saturating_sub(started_at.elapsed());
        let status = timeout(remaining, logging_in)
            .await
            .map_err(|_| SqlSessionError::TimedOut(limit))??;
        Ok((session, status))
    }

    /// Starts a client, and does not wait for its login: the first statement can travel with it.
    /// Call [`Self::await_login`] before that statement's results are read.
    pub(super) async fn start(
        api: &Api,
        pod: &PodRef,
        (login, read_only): (&SqlLogin, bool),
        kind: SessionKind,
        limit: Duration,
    ) -> Result<Self, SqlSessionError> {
        api.refresh_credential().await;
        let mut shell = timeout(limit, Shell::borrow(api, pod))
            .await
            .map_err(|_| SqlSessionError::TimedOut(limit))?
            .map_err(|error| SqlSessionError::NotStarted(error.why))?;
        let script = api.known_login_line(pod)
            + &client_script(&login.with_root_password_for(api, pod), kind);
        match kind {
            SessionKind::Brief => shell.start_session(&script),
            SessionKind::Lasting | SessionKind::Pipelined => shell.start_last_session(&script),
        }

        let mut session = Self {
            shell: Some(shell),
            pod: pod.clone(),
            log: api.log.clone(),
            sent_at: Instant::now(),
            is_logging_in: true,
            reader: XmlReader::default(),
            stderr: Vec::new(),
            current_result_source: ResultSetOrigin::Statement,
            has_uncleared_warnings: false,
            is_statement_running: true,
            outcome: None,
            login: login.clone(),
            lines_sent: 0,
            pipeline: None,
        };
        if read_only {
            session.send_statement("SET SESSION autocommit = 1");
            session.send_statement("SET SESSION TRANSACTION READ ONLY");
        }
        if let Some(setup) = &login.setup {
            session.send_statement(setup);
        }
        session.send_statement(STATEMENT_STATUS_QUERY);
        if let Some(shell) = &mut session.shell {
            shell.send_now();
        }
        Ok(session)
    }

    /// Waits for the login that [`Self::start`] has begun. `None` if that has been done.
    pub(super) async fn await_login(
        &mut self,
        limit: Duration,
    ) -> Result<Option<SessionStatus>, SqlSessionError> {
        if !self.is_logging_in {
            return Ok(None);
        }
        let logging_in = async {
            loop {
                match self.reader.next_item() {
                    Some(XmlItem::Row(row)) => self.outcome = Some(parse_status_row(&row)?),
                    Some(XmlItem::EndOfResultSet) => return Ok(self.outcome.take()),
                    Some(XmlItem::Columns(_)) => {}
                    None => self.receive().await?,
                }
            }
        };
        let outcome: Result<_, SqlSessionError> = timeout(limit, logging_in)
            .await
            .map_err(|_| SqlSessionError::TimedOut(limit))?;
        let outcome = outcome?.ok_or(SqlSessionError::InvalidStatusRow(Vec::new()))?;
        if let Some(error) = outcome.error {
            return Err(SqlSessionError::StatementRejected(error));
        }
        self.is_logging_in = false;
        Ok(Some(outcome.session_status))
    }

    /// Sends a statement. Call [`Self::next_output`] until it returns [`StatementOutput::Done`]
    /// before sending another one.
    pub fn start_statement(&mut self, statement: impl AsRef<[u8]>, quoting: Quoting) {
        if std::mem::take(&mut self.has_uncleared_warnings) {
            self.send_statement(CLEAR_WARNINGS_SQL);
        }
        (self.is_statement_running, self.sent_at) = (true, Instant::now());
        self.send_statement(escape_delimiter_word_in_bytes(statement.as_ref(), quoting));
        self.send_statement(STATEMENT_STATUS_QUERY);
    }

    /// Waits for the next part of the statement's results. This is cancel-safe: no output is lost
    /// if the future is dropped.
    ///
    /// # Errors
    /// The session has ended. It is unknown whether the statement was completed.
    pub async fn next_output(&mut self) -> Result<StatementOutput, SqlSessionError> {
        loop {
            let output = match &mut self.pipeline {
                Some(pipeline) => pipeline.next_output(&mut self.reader, &self.stderr),
                None => self.parse_buffered_output()?,
            };
            if let Some(output) = output {
                return Ok(output);
            }
            self.receive().await?;
        }
    }

    /// Waits for more output of the client. After an error, its shell is not used again.
    async fn receive(&mut self) -> Result<(), SqlSessionError> {
        let shell = self.shell.as_mut().ok_or(ConnectionEnd::Closed)?;
        let received = match shell.next_message().await {
            Ok(ExecMessage::Stdout(bytes)) => {
                self.reader.push(&bytes);
                Ok(())
            }
            Ok(ExecMessage::Stderr(bytes)) => self.handle_stderr(&bytes),
            Ok(ExecMessage::FinalStatus(ExecFinalStatus::Exited(code))) => {
                Err(SqlSessionError::ClientEnded(self.client_exit_reason(code)))
            }
            Ok(ExecMessage::FinalStatus(ExecFinalStatus::Error { message, .. })) => {
                Err(SqlSessionError::ClientEnded(classify_exec_error(message)))
            }
            Err(end) => Err(end.into()),
        };
        if received.is_err() {
            self.shell = None;
        }
        received
    }

    /// Whether the end of the last statement was read, so that another one may be sent.
    #[must_use]
    pub const fn is_idle(&self) -> bool {
        !self.is_statement_running
    }

    /// Ends the input of the `mariadb` client, which exits after it has run the remaining statements.
    pub fn close(&mut self) {
        if let Some(shell) = self.shell.take()
            && !self.is_statement_running
        {
            shell.give_back();
        }
    }

    fn send_statement(&mut self, statement: impl AsRef<[u8]>) {
        let input = [
            statement.as_ref(),
            b"\n",
            CLIENT_DELIMITER.as_bytes(),
            b"\n",
        ]
        .concat();
        self.lines_sent += memchr::memchr_iter(b'\n', &input).count() as u64;
        if let Some(shell) = &mut self.shell {
            shell.queue_lines(&input);
        }
    }

    fn parse_buffered_output(&mut self) -> Result<Option<StatementOutput>, SqlSessionError> {
        loop {
            let Some(item) = self.reader.next_item() else {
                return Ok(None);
            };
            match (self.current_result_source, item) {
                (ResultSetOrigin::Statement, XmlItem::Columns(columns))
                    if columns
                        .first()
                        .is_some_and(|name| name == STATUS_QUERY_MARKER_COLUMN) =>
                {
                    self.current_result_source = ResultSetOrigin::StatusQuery;
                }
                (ResultSetOrigin::Statement, XmlItem::Columns(columns)) => {
                    return Ok(Some(StatementOutput::Columns(columns)));
                }
                (ResultSetOrigin::Statement, XmlItem::Row(row)) => {
                    return Ok(Some(StatementOutput::Row(row)));
                }
                (ResultSetOrigin::Statement, XmlItem::EndOfResultSet) => {
                    return Ok(Some(StatementOutput::EndOfResultSet));
                }
                (ResultSetOrigin::StatusQuery, XmlItem::Row(row)) => {
                    self.outcome = Some(parse_status_row(&row)?);
                }
                (ResultSetOrigin::StatusQuery, XmlItem::EndOfResultSet) => {
                    let has_warnings = self.outcome.as_ref().is_some_and(|outcome| {
                        outcome.error.is_some() || !outcome.warnings.is_empty()
                    });
                    if !has_warnings {
                        return self.finish_statement().map(Some);
                    }
                    self.has_uncleared_warnings = true;
                    self.current_result_source = ResultSetOrigin::Warnings;
                    self.send_statement("SHOW WARNINGS");
                    if let Some(outcome) = &mut self.outcome {
                        outcome.warnings.clear();
                    }
                }
                (ResultSetOrigin::Warnings, XmlItem::Row(row)) => {
                    if let Some(outcome) = &mut self.outcome {
                        record_diagnostic(outcome, parse_diagnostic(row));
                    }
                }
                (ResultSetOrigin::Warnings, XmlItem::EndOfResultSet) => {
                    return self.finish_statement().map(Some);
                }
                (ResultSetOrigin::StatusQuery | ResultSetOrigin::Warnings, XmlItem::Columns(_)) => {
                }
            }
        }
    }

    fn finish_statement(&mut self) -> Result<StatementOutput, SqlSessionError> {
        self.current_result_source = ResultSetOrigin::Statement;
        self.is_statement_running = false;
        self.log.log_work_in_pod("SQL", &self.pod, self.sent_at);
        self.stderr.clear();
        self.outcome
            .take()
            .map(StatementOutput::Done)
            .ok_or_else(|| SqlSessionError::InvalidStatusRow(Vec::new()))
    }

    /// Collects the client's stderr, and fails if it reports a lost connection. Other errors on
    /// stderr are ignored, because they are read from `SHOW WARNINGS`.
    fn handle_stderr(&mut self, bytes: &[u8]) -> Result<(), SqlSessionError> {
        self.stderr.extend_from_slice(bytes);
        let excess = self.stderr.len().saturating_sub(MAX_STDERR_BYTES);
        self.stderr.drain(..excess);

        let stderr = String::from_utf8_lossy(&self.stderr);

        // Server has gone away, connection lost, row too large, killed by an administrator or for
        // idleness, server shutdown.
        let disconnect_codes = ["2006", "2013", "2020", "2055", "1927", "4031", "1053"];
        let line = stderr.lines().find(|line| {
            disconnect_codes
                .iter()
                .any(|code| line.starts_with(&format!("ERROR {code} ")))
        });
        match line {
            Some(line) => Err(SqlSessionError::ServerDisconnected {
                client_error: line.to_owned(),
            }),
            None => Ok(()),
        }
    }

    fn client_exit_reason(&self, code: i32) -> Why {
        let stderr = String::from_utf8_lossy(&self.stderr);
        if code == 127 && stderr.trim() == "noclient" {
            return super::missing_client_reason();
        }

        match client_failure_reason(Some(code), &stderr) {
            Why::SqlUnavailable {
                obstacle: SqlObstacle::WrongPassword | SqlObstacle::NoPassword,
                ..
            } if self.login.password.is_some() => {
                let line = stderr
                    .lines()
                    .find(|line| line.starts_with("ERROR "))
                    .unwrap_or_default()
                    .to_owned();
                Why::SqlUnavailable {
                    obstacle: SqlObstacle::WrongPassword,
                    message: format!("the server refuses the account or its password ({line})"),
                }
            }
            why => why,
        }
    }
}

impl Drop for ClientSession {
    fn drop(&mut self) {
        self.close();
    }
}

/// Kills the statement of the connection `id`, and waits until it is not in the process list any
/// more.
///
/// # Errors
/// The request failed, or the statement still runs after `limit`.
pub async fn kill_query(
    api: &Api,
    pod: &PodRef,
    login: &SqlLogin,
    id: u64,
    limit: Duration,
) -> Result<(), SqlSessionError> {
    kill_and_wait(api, pod, login, "QUERY", id, limit).await
}

/// Like [`kill_query`], but also closes the connection, so that statements that were already sent
/// on it do not run.
pub async fn kill_connection(
    api: &Api,
    pod: &PodRef,
    login: &SqlLogin,
    id: u64,
    limit: Duration,
) -> Result<(), SqlSessionError> {
    kill_and_wait(api, pod, login, "CONNECTION", id, limit).await
}

async fn kill_and_wait(
    api: &Api,
    pod: &PodRef,
    login: &SqlLogin,
    kill_scope: &str,
    id: u64,
    limit: Duration,
) -> Result<(), SqlSessionError> {
    let deadline = Instant::now() + limit;
    let login = SqlLogin {
        database: None,
        keeps_server_defaults: false,
        ..login.clone()
    };
    let (mut session, status) = ClientSession::open(api, pod, &login, true, limit).await?;

    let kill_statement = format!("KILL {kill_scope} {id}");
    let running_query = format!(
        "SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = {id} AND COMMAND <> 'Sleep'"
    );
    let mut statement = kill_statement.as_str();

    loop {
        session.start_statement(statement, status.quoting);
        let mut is_running = false;
        let response = async {
            loop {
                match session.next_output().await? {
                    StatementOutput::Row(_) => is_running = true,
                    StatementOutput::Done(outcome) => {
                        return Ok::<StatementOutcome, SqlSessionError>(outcome);
                    }
                    _ => {}
                }
            }
        };
        let remaining = deadline.saturating_duration_since(Instant::now());
        let outcome = timeout(remaining, response)
            .await
            .map_err(|_| SqlSessionError::TimedOut(limit))??;

        match outcome.error {
            // 1094: there is no such connection, so its statement has ended, too.
            Some(error) if error.code == 1094 => return Ok(()),
            Some(error) => return Err(SqlSessionError::StatementRejected(error)),
            None if statement == kill_statement => statement = &running_query,
            None if !is_running => return Ok(()),
            None if Instant::now() >= deadline => return Err(SqlSessionError::TimedOut(limit)),
            None => tokio::time::sleep(Duration::from_millis(50)).await,
        }
    }
}

/// Builds the shell script that starts the `mariadb` client in the pod. The SQL statements are sent
/// after it on the same stdin.
fn client_script(login: &SqlLogin, kind: SessionKind) -> String {
    let on_error = match kind {
        SessionKind::Brief | SessionKind::Lasting => "--force",
        SessionKind::Pipelined => "--skip-force --loose-skip-print-query-on-error",
    };
    let memory_limit = login.memory_limit.map(|it| (it >> 10).to_string());
    let settings = [
        ("memory_limit", memory_limit.as_deref().unwrap_or_default()),
        ("given_user", login.user.as_deref().unwrap_or_default()),
        ("given", login.password.as_deref().unwrap_or_default()),
        ("database", login.database.as_deref().unwrap_or_default()),
        ("delimiter", CLIENT_DELIMITER),
        ("on_error", on_error),
        (
            "own_session",
            if login.keeps_server_defaults {
                ""
            } else {
                "yes"
            },
        ),
    ];

    let mut text = script::shell_assignments(&settings);
    script::append_minified(&mut text, CLIENT_SHELL_FUNCTIONS);
    script::append_minified(&mut text, include_str!("shell.sh"));
    text.push_str("--go\n");
    text
}

/// Parses the result of the status query that follows each statement. That query only shows whether
/// there are warnings or an error, so the outcome holds placeholders for them until `SHOW WARNINGS`
/// is read.
///
/// # Errors
/// The result is incomplete. Then it is unknown whether the statement failed, on which connection
/// it ran, and whether the server is writable.
fn parse_status_row(row: &[SqlValue]) -> Result<StatementOutcome, SqlSessionError> {
    let text = |at: usize| {
        row.get(at)
            .and_then(Option::as_deref)
            .ok_or_else(|| SqlSessionError::InvalidStatusRow(row.to_vec()))
    };
    let number = |at: usize| {
        text(at)?
            .parse::<u64>()
            .map_err(|_| SqlSessionError::InvalidStatusRow(row.to_vec()))
    };
    let has_warnings = number(1)? > 0;
    let has_error = number(2)? > 0;

    Ok(StatementOutcome {
        // -1: a statement of this kind affects no rows.
        rows_affected: text(0)?.parse().ok(),
        warnings: if has_warnings {
            vec![SqlDiagnostic::default()]
        } else {
            Vec::new()
        },
        error: has_error.then(SqlDiagnostic::default),
        session_status: SessionStatus {
            quoting: Quoting::from_sql_mode(text(3)?),
            database: row.get(4).cloned().flatten(),
            connection_id: number(5)?,
            version: text(6)?.to_owned(),
            is_server_read_only: !matches!(text(7)?, "0" | "OFF"),
            requires_commit: matches!(text(8), Ok("0")),
        },
    })
}

fn parse_diagnostic(row: Vec<SqlValue>) -> SqlDiagnostic {
    let mut row = row.into_iter();
    let mut text = || row.next().flatten().unwrap_or_default();
    SqlDiagnostic {
        level: text(),
        code: text().parse().unwrap_or_default(),
        message: text(),
    }
}

/// Adds a row of `SHOW WARNINGS` to the outcome. The last error is the one that ended the
/// statement; earlier ones count as warnings.
fn record_diagnostic(outcome: &mut StatementOutcome, warning: SqlDiagnostic) {
    if warning.level == "Error" && outcome.error.is_some() {
        let earlier_error = outcome
            .error
            .replace(warning)
            .filter(|error| !error.message.is_empty());
        outcome.warnings.extend(earlier_error);
    } else {
        outcome.warnings.push(warning);
    }
}

impl fmt::Display for SqlDiagnostic {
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
mod tests;
