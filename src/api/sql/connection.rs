//! A connection to the server of a pod, for statements whose results are small.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::time::Duration;

use sql::statement::Quoting;

use super::NamedRow;
use super::client::{
    ClientSession, SessionKind, SqlDiagnostic, SqlLogin, SqlSessionError, StatementOutput,
};
use super::xml::SqlValue;
use crate::writes::ChangeFailure;
use crate::{Api, PodRef};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);

/// A query can fail after its first rows. The server runs this one only if the one before has not.
const CONFIRMATION_QUERY: &str = "SELECT 1 AS km_confirmed";

/// The client repeats the text of a request before each of its results, up to the first NUL.
const END_OF_REPEATED_TEXT: &str = "DO '\0'\n;\n";
/// Less costs less than the exec for the next shell, because one that is sent a NUL is not kept.
const MAX_REPEATED_BYTES: usize = 256 << 10;

/// The error code for a lock that another client held for too long.
pub const ER_LOCK_WAIT_TIMEOUT: u32 = 1205;

/// An SQL connection to the server of a pod, as root or as the account that the container provides.
pub struct SqlConnection {
    session: ClientSession,
    quoting: Quoting,
    id: Option<u64>,
    /// The results of [`Self::read_ahead`] that have not been asked for yet, by query.
    results_ahead: BTreeMap<String, Result<ResultSet, ChangeFailure>>,
}

/// The names of its columns, and its rows.
pub type ResultSet = (Vec<String>, Vec<Vec<SqlValue>>);

/// Of columns with the same name, the last one stays.
#[must_use]
pub fn name_columns((columns, rows): ResultSet) -> Vec<NamedRow> {
    let named = |row| columns.iter().cloned().zip(row).collect();
    rows.into_iter().map(named).collect()
}

impl SqlConnection {
    /// Opens a read-write SQL connection to the server in `pod`. A failure is reported as
    /// [`ChangeFailure::OutcomeUnknown`].
    pub async fn open(api: &Api, pod: &PodRef) -> Result<Self, ChangeFailure> {
        Self::connect(api, pod, None).await
    }

    /// Like [`Self::open`], with a statement that changes settings of the session.
    pub async fn open_with(api: &Api, pod: &PodRef, setup: &str) -> Result<Self, ChangeFailure> {
        Self::connect(api, pod, Some(setup)).await
    }

    /// Opens a read-only SQL connection to the server in `pod`. Its first statement travels with the
    /// login, and fails if that does. A failure is reported as [`ChangeFailure::OutcomeUnknown`].
    pub async fn open_read_only(api: &Api, pod: &PodRef) -> Result<Self, ChangeFailure> {
        Self::open_read_only_with(api, pod, None).await
    }

    /// Like [`Self::open_read_only`], with a statement that changes settings of the session.
    pub async fn open_read_only_with(
        api: &Api,
        pod: &PodRef,
        setup: Option<&str>,
    ) -> Result<Self, ChangeFailure> {
        let login = (&own_login(api, setup), true);
        let starting = ClientSession::start(api, pod, login, SessionKind::Brief, CONNECT_TIMEOUT);
        Ok(Self {
            session: Box::pin(starting).await.map_err(unknown_outcome)?,
            quoting: Quoting::from_sql_mode(""),
            id: None,
            results_ahead: BTreeMap::new(),
        })
    }

    /// Runs `query`, or `fallback` if the account lacks a privilege for it.
    pub async fn query_or_fall_back(
        &mut self,
        query: &str,
        fallback: &str,
    ) -> Result<Vec<Vec<Option<String>>>, ChangeFailure> {
        match self.execute(query).await {
            Err(error) if error.is_missing_privilege() => self.execute(fallback).await,
            rows => rows,
        }
    }

    async fn connect(api: &Api, pod: &PodRef, setup: Option<&str>) -> Result<Self, ChangeFailure> {
        let login = (&own_login(api, setup), false);
        let opening = ClientSession::open_as(api, pod, login, SessionKind::Brief, CONNECT_TIMEOUT);
        let (session, status) = Box::pin(opening).await.map_err(unknown_outcome)?;

        Ok(Self {
            session,
            quoting: status.quoting,
            id: Some(status.connection_id),
            results_ahead: BTreeMap::new(),
        })
    }

    /// Runs a statement, and returns its rows.
    ///
    /// # Errors
    /// [`ChangeFailure::SqlError`] if the server reports an error;
    /// [`ChangeFailure::OutcomeUnknown`] if it is unknown whether the statement ran.
    pub async fn execute(&mut self, statement: &str) -> Result<Vec<Vec<SqlValue>>, ChangeFailure> {
        self.query_table(statement).await.map(|(_, rows)| rows)
    }

    /// Runs a query with `N` columns. A NULL becomes an empty text.
    pub async fn query_texts<const N: usize>(
        &mut self,
        query: &str,
    ) -> Result<Vec<[String; N]>, ChangeFailure> {
        let rows = self.execute(query).await?.into_iter();
        let texts = rows.map(|row| Vec::from_iter(row.into_iter().map(Option::unwrap_or_default)));
        let unexpected = |_| {
            ChangeFailure::OutcomeUnknown("a result has other columns than its query".to_owned())
        };
        texts
            .map(|row| row.try_into().map_err(unexpected))
            .collect()
    }

    /// Like [`Self::execute`], but returns each row as a map by column name.
    pub async fn query_named_rows(
        &mut self,
        statement: &str,
    ) -> Result<Vec<NamedRow>, ChangeFailure> {
        self.query_table(statement).await.map(name_columns)
    }

    /// Runs a statement, and returns its column names and its rows.
    async fn query_table(&mut self, statement: &str) -> Result<ResultSet, ChangeFailure> {
        if let Some(result) = self.results_ahead.remove(statement) {
            return result;
        }
        self.start(&[statement]);
        let (mut names, mut rows) = (Vec::new(), Vec::new());
        while let Some((columns, more)) = self.next_result_set().await? {
            names = columns;
            rows.extend(more);
        }
        Ok((names, rows))
    }

    /// Runs queries together, except those that have been read ahead already. The next call that
    /// executes one of them gets its result or its error, without a round trip. Any statement but a
    /// `SELECT` discards the results, and so the caller must use them before another session writes.
    pub async fn read_ahead(&mut self, queries: &[impl Borrow<str>]) -> Result<(), ChangeFailure> {
        let queries = queries.iter().map(|query| query.borrow().to_owned());
        let queries = Vec::from_iter(queries.filter(|it| !self.results_ahead.contains_key(it)));
        let earlier = std::mem::take(&mut self.results_ahead);
        let results = self.try_each(&queries).await?;
        self.results_ahead = queries.into_iter().zip(results).chain(earlier).collect();
        Ok(())
    }

    /// Runs queries in one round trip, and returns the rows of each.
    pub async fn query_each<const N: usize>(
        &mut self,
        queries: [&str; N],
    ) -> Result<[Vec<Vec<SqlValue>>; N], ChangeFailure> {
        let results = self.execute_all(&queries).await?;
        let incomplete = |_| ChangeFailure::OutcomeUnknown("a query has no result".to_owned());
        results.try_into().map_err(incomplete)
    }

    /// Runs statements in one round trip, up to the first error. Returns the rows of each query.
    pub async fn execute_all(
        &mut self,
        statements: &[impl Borrow<str>],
    ) -> Result<Vec<Vec<Vec<SqlValue>>>, ChangeFailure> {
        self.start(statements);
        let mut results = Vec::new();
        while let Some((_, rows)) = self.next_result_set().await? {
            results.push(rows);
        }
        Ok(results)
    }

    /// Runs each script, also after an error, with few round trips. Each has exactly one result, from
    /// its last statement. The inner errors are those of the server.
    pub async fn try_each(
        &mut self,
        scripts: &[String],
    ) -> Result<Vec<Result<ResultSet, ChangeFailure>>, ChangeFailure> {
        /// A request ends with the script that reaches this size, to fit a small `max_allowed_packet`.
        const REQUEST_BYTES: usize = 64 << 10;

        let mut results = Vec::new();
        while let Some(rest) = scripts.get(results.len()..).filter(|it| !it.is_empty()) {
            let mut size = 0;
            let fitting = rest.iter().take_while(|script| {
                size += script.len();
                size - script.len() < REQUEST_BYTES
            });
            let request = fitting.flat_map(|script| [script.as_str(), CONFIRMATION_QUERY]);
            self.start(&Vec::from_iter(request));
            let answered = results.len();
            loop {
                match self.next_confirmed_result_set().await {
                    Ok(Some(result)) => results.push(Ok(result)),
                    Ok(None) if results.len() > answered => break,
                    Ok(None) => {
                        return Err(ChangeFailure::OutcomeUnknown(
                            "a query has no result".to_owned(),
                        ));
                    }
                    Err(error @ ChangeFailure::SqlError { .. }) => break results.push(Err(error)),
                    Err(failure) => return Err(failure),
                }
            }
        }
        Ok(results)
    }

    async fn next_confirmed_result_set(&mut self) -> Result<Option<ResultSet>, ChangeFailure> {
        let Some(result) = self.next_result_set().await? else {
            return Ok(None);
        };
        Ok(self.next_result_set().await?.map(|_| result))
    }

    /// Sends statements in one request. Call [`Self::next_result_set`] until it returns `None` or
    /// an error, after which the server runs no further one.
    pub fn start(&mut self, statements: &[impl Borrow<str>]) {
        let is_query = |statement: &str| statement.starts_with("SELECT ");
        if !statements.iter().all(|it| is_query(it.borrow())) {
            self.results_ahead.clear();
        }
        let mut request = statements.join("\n;\n");
        if statements.len() > 1 && statements.len() * request.len() > MAX_REPEATED_BYTES {
            request.insert_str(0, END_OF_REPEATED_TEXT);
        }
        self.session.start_statement(request, self.quoting);
    }

    /// Waits for the column names and the rows of the next result.
    pub async fn next_result_set(&mut self) -> Result<Option<ResultSet>, ChangeFailure> {
        let login = self.session.await_login(CONNECT_TIMEOUT).await;
        if let Some(status) = login.map_err(unknown_outcome)? {
            self.id = Some(status.connection_id);
        }

        let (mut names, mut rows) = (Vec::new(), Vec::new());
        loop {
            match self.session.next_output().await.map_err(unknown_outcome)? {
                StatementOutput::Columns(columns) => names = columns,
                StatementOutput::Row(row) => rows.push(row),
                StatementOutput::EndOfResultSet => return Ok(Some((names, rows))),
                StatementOutput::Done(outcome) => {
                    self.quoting = outcome.session_status.quoting;
                    return match outcome.error {
                        Some(SqlDiagnostic { code, message, .. }) => {
                            Err(ChangeFailure::SqlError { code, message })
                        }
                        None => Ok(None),
                    };
                }
            }
        }
    }

    /// The server's id of this connection. A read-only one knows it after its first statement.
    #[must_use]
    pub const fn id(&self) -> Option<u64> {
        self.id
    }

    pub fn close(mut self) {
        self.session.close();
    }
}

fn own_login(api: &Api, setup: Option<&str>) -> SqlLogin {
    SqlLogin {
        password: api.password().map(|password| password.reveal().to_owned()),
        setup: setup.map(str::to_owned),
        ..SqlLogin::default()
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn unknown_outcome(error: SqlSessionError) -> ChangeFailure {
    ChangeFailure::OutcomeUnknown(error.to_string())
}
