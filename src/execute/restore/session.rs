//! A connection for the short statements of a restore.

use api::sql::connection::SqlConnection;
use api::sql::xml::SqlValue;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use plan::engine::decision::staged_restore::RestoreStepResult;
use sql::quote::quote_string;

use crate::executor::server::with_statements_timeout;

/// The session settings for a restore. Foreign key checks are off, so that the restore's temporary
/// databases can be dropped in any order.
pub(super) const SESSION_SETUP_SQL: &str = "SET SESSION foreign_key_checks = 0, lock_wait_timeout = 60, \
    innodb_strict_mode = OFF, system_versioning_alter_history = KEEP";

/// A request ends with the statement that reaches this size, to fit a small `max_allowed_packet`.
const REQUEST_BYTES: usize = 64 << 10;

pub(super) struct RestoreSession {
    pub connection: SqlConnection,
    /// What the user must know however the step ends, such as that a client was disconnected.
    pub side_notes: Vec<String>,
    pub may_have_hidden_tables: bool,
}

impl RestoreSession {
    pub(super) async fn open(api: &Api, pod: &PodRef) -> Result<Self, ChangeFailure> {
        let connection = SqlConnection::open_with(api, pod, SESSION_SETUP_SQL).await?;
        Ok(Self::new(connection))
    }

    /// Its first query travels with the login.
    pub(super) async fn open_read_only(api: &Api, pod: &PodRef) -> Result<Self, ChangeFailure> {
        Ok(Self::new(SqlConnection::open_read_only(api, pod).await?))
    }

    const fn new(connection: SqlConnection) -> Self {
        Self {
            connection,
            side_notes: Vec::new(),
            may_have_hidden_tables: false,
        }
    }

    /// Opens a session on a Galera member whose queries see all that the cluster has committed.
    pub(super) async fn open_caught_up(api: &Api, pod: &PodRef) -> Result<Self, ChangeFailure> {
        let mut session = Self::open(api, pod).await?;
        session.execute("SET SESSION wsrep_sync_wait = 1").await?;
        // If the member loses the quorum meanwhile, it never answers.
        with_statements_timeout(session.execute("SELECT 1")).await?;
        Ok(session)
    }

    /// Adds the side notes to the outcome of a step, whatever that is.
    pub(super) fn report_side_notes(
        mut self,
        mut outcome: Result<RestoreStepResult, ChangeFailure>,
    ) -> Result<RestoreStepResult, ChangeFailure> {
        if self.may_have_hidden_tables && matches!(outcome, Err(ChangeFailure::Rejected(_))) {
            let note = "Some tables may reject clients until you resume or abort: do that now.";
            self.side_notes.push(note.to_owned());
        }
        if self.side_notes.is_empty() {
            return outcome;
        }

        let sentences = self.side_notes.join(" ");
        let suffix = format!(". {}", sentences.trim_end_matches('.'));
        match &mut outcome {
            Ok(
                RestoreStepResult::Done(remarks) | RestoreStepResult::ContinueAtStep(_, remarks),
            ) => {
                remarks.extend(self.side_notes);
            }
            Ok(
                RestoreStepResult::StatementRejected(message)
                | RestoreStepResult::SaveOutdated(message),
            )
            | Err(ChangeFailure::OutcomeUnknown(message)) => message.push_str(&suffix),
            Ok(RestoreStepResult::WiderRevertNeeded(_)) => {}
            Err(failure) => *failure = ChangeFailure::Rejected(format!("{failure}{suffix}")),
        }
        outcome
    }

    pub(super) async fn execute(&mut self, statement: &str) -> Result<(), ChangeFailure> {
        self.connection.execute(statement).await.map(drop)
    }

    /// Runs statements in few round trips, up to the first error. Returns the rows of each query.
    pub(super) async fn execute_all(
        &mut self,
        statements: &[String],
    ) -> Result<Vec<Vec<Vec<SqlValue>>>, ChangeFailure> {
        let (mut results, mut request, mut size) = (Vec::new(), Vec::new(), 0);
        for statement in statements {
            if size >= REQUEST_BYTES {
                results.extend(self.connection.execute_all(&request).await?);
                (request, size) = (Vec::new(), 0);
            }
            request.push(statement.as_str());
            size += statement.len();
        }
        if !request.is_empty() {
            results.extend(self.connection.execute_all(&request).await?);
        }
        Ok(results)
    }

    /// Like [`Self::query_rows`], for each of `queries`.
    pub(super) async fn query_rows_of_each<const N: usize>(
        &mut self,
        queries: &[String],
    ) -> Result<Vec<Vec<[String; N]>>, ChangeFailure> {
        self.connection.read_ahead(queries).await?;
        let mut results = Vec::new();
        for query in queries {
            results.push(self.query_rows(query).await?);
        }
        Ok(results)
    }

    /// See [`SqlConnection::read_ahead`].
    pub(super) async fn read_ahead(
        &mut self,
        queries: impl IntoIterator<Item = String>,
    ) -> Result<(), ChangeFailure> {
        self.connection.read_ahead(&Vec::from_iter(queries)).await
    }

    /// Returns the rows of a query with `N` columns, none of which may be NULL.
    pub(super) async fn query_rows<const N: usize>(
        &mut self,
        query: &str,
    ) -> Result<Vec<[String; N]>, ChangeFailure> {
        require_columns(self.connection.execute(query).await?, query)
    }

    pub(super) async fn query_column(&mut self, query: &str) -> Result<Vec<String>, ChangeFailure> {
        Ok(self
            .query_rows(query)
            .await?
            .into_iter()
            .map(|[value]| value)
            .collect())
    }

    pub(super) async fn query_value(&mut self, query: &str) -> Result<String, ChangeFailure> {
        self.query_column(query)
            .await?
            .pop()
            .ok_or_else(|| unreadable_result_error(query))
    }

    /// Returns the connection limit of this session's account, and how many connections it has.
    pub(super) async fn read_account_connections(&mut self) -> Result<(i64, u32), ChangeFailure> {
        let query = "SELECT @@max_user_connections, COUNT(*) FROM information_schema.PROCESSLIST \
             WHERE USER = SUBSTRING_INDEX(USER(), '@', 1)";
        let row = self.query_rows::<2>(query).await?.pop();
        row.and_then(|[limit, used]| limit.parse().ok().zip(used.parse().ok()))
            .ok_or_else(|| unreadable_result_error(query))
    }

    /// Ends the sessions whose ids `query` returns.
    pub(super) async fn end_loaders(&mut self, query: &str) -> Result<(), ChangeFailure> {
        for id in self.query_column(query).await? {
            match self.execute(&format!("KILL {id}")).await {
                Ok(()) => self.side_notes.push(format!(
                    "Ended session {id}, which still used a staging database."
                )),
                // The session has ended meanwhile.
                Err(ChangeFailure::SqlError { .. }) => {}
                Err(failure) => return Err(failure),
            }
        }
        Ok(())
    }

    /// Lists the tables and sequences of a database. The list is empty if the database does not
    /// exist.
    pub(super) async fn list_tables(
        &mut self,
        database: &str,
    ) -> Result<Vec<String>, ChangeFailure> {
        self.query_column(&tables_query(database)).await
    }

    pub(super) async fn has_table(
        &mut self,
        database: &str,
        table: &str,
    ) -> Result<bool, ChangeFailure> {
        Ok(self
            .list_tables(database)
            .await?
            .iter()
            .any(|it| it == table))
    }

    /// Returns the character set, collation and comment of a database as SQL, or `None` if it does
    /// not exist.
    pub(super) async fn read_database_options(
        &mut self,
        database: &str,
    ) -> Result<Option<String>, ChangeFailure> {
        Ok(self
            .query_column(&database_options_query(database))
            .await?
            .pop())
    }
}

pub(super) fn tables_query(database: &str) -> String {
    format!(
        "SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = {} AND TABLE_TYPE <> 'VIEW'",
        quote_string(database)
    )
}

pub(super) fn database_options_query(database: &str) -> String {
    format!(
        "SELECT CONCAT('CHARACTER SET ', DEFAULT_CHARACTER_SET_NAME, ' COLLATE ', DEFAULT_COLLATION_NAME, ' COMMENT ', \
         QUOTE(SCHEMA_COMMENT)) FROM information_schema.SCHEMATA WHERE SCHEMA_NAME = {}",
        quote_string(database)
    )
}

/// The rows of `query`, which must have `N` columns without NULL.
fn require_columns<const N: usize>(
    rows: Vec<Vec<SqlValue>>,
    query: &str,
) -> Result<Vec<[String; N]>, ChangeFailure> {
    let values = |row: Vec<SqlValue>| Vec::from_iter(row.into_iter().flatten()).try_into().ok();
    let rows: Option<_> = rows.into_iter().map(values).collect();
    rows.ok_or_else(|| unreadable_result_error(query))
}

pub(super) fn unreadable_result_error(query: &str) -> ChangeFailure {
    ChangeFailure::OutcomeUnknown(format!("the result of `{query}` is not readable"))
}
