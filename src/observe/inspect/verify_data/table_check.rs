//! Runs `CHECK TABLE` on one member. The statement is neither replicated nor logged.

use std::pin::pin;
use std::time::Duration;

use tokio::time::timeout;

use api::sql::connection::SqlConnection;
use api::sql::xml::SqlValue;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::cluster::verify_data::table_check::{StoredTable, TableCondition};
use sql::quote::quote_qualified_name;

/// How long a check waits for a lock, and how long other sessions may wait for a check.
const MAX_LOCK_WAIT_SECONDS: u32 = 3;
/// So many checks are sent at once. The server runs them in turn, and each locks only its table.
const TABLES_PER_REQUEST: usize = 500;
/// The server does not notice that its client is gone, and no one would cancel the later checks of
/// a request. So these statements end a request after a second.
const SET_DEADLINE: &str = "SET @deadline = @@timestamp + 1";
const END_AT_DEADLINE: &str = "IF @@timestamp > @deadline THEN SIGNAL SQLSTATE '45000'; END IF";
const SIGNAL_ERROR: u32 = 1644;
const NO_SUCH_QUERY_ERROR: u32 = 1957;
const WATCH_INTERVAL: Duration = Duration::from_secs(1);
const WATCH_TIMEOUT: Duration = Duration::from_secs(20);

/// These columns come from the definitions, so the query opens no table, which could start its
/// automatic repair.
const TABLES_QUERY: &str = "SELECT TABLE_SCHEMA, TABLE_NAME, ENGINE FROM information_schema.TABLES \
    WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') \
    AND TABLE_SCHEMA NOT IN ('information_schema', 'performance_schema') ORDER BY 1, 2";

fn parse_checkable_tables(rows: Vec<Vec<SqlValue>>) -> Vec<StoredTable> {
    let tables = rows.into_iter().filter_map(|row| {
        let mut values = row.into_iter();
        Some(StoredTable {
            database: values.next()??,
            name: values.next()??,
            engine: values.next()?,
        })
    });
    tables.filter(StoredTable::can_be_checked).collect()
}

/// Checks the selected tables one at a time, including the system tables, and returns each with its
/// condition. `report_progress` gets the current table.
pub async fn check_tables(
    api: &Api,
    pod: &PodRef,
    is_selected: impl Fn(&StoredTable) -> bool,
    mut report_progress: impl FnMut(&StoredTable),
) -> Result<Vec<(StoredTable, TableCondition)>, ChangeFailure> {
    let (mut checker, mut tables) = TableChecker::open(api, pod).await?;
    tables.retain(is_selected);
    let mut conditions = Vec::new();
    while conditions.len() < tables.len() {
        let rest = &tables[conditions.len()..];
        let next = &rest[..rest.len().min(TABLES_PER_REQUEST)];
        let checked = checker.check(next, &mut conditions, &mut report_progress);
        match (checked.await, tables.get(conditions.len())) {
            (Err(ChangeFailure::SqlError { code, message }), Some(_)) => {
                conditions
                    .extend((code != SIGNAL_ERROR).then_some(TableCondition::Unknown(message)));
            }
            (Err(_), Some(table)) => {
                let reason = format!(
                    "the connection ended during the check of {}, whose damage may have crashed the server; `kubectl mariadb logs pod/{}` shows that",
                    table.qualified_name(),
                    pod.name
                );
                conditions.resize(tables.len(), TableCondition::Unknown(reason));
            }
            _ => {}
        }
    }

    checker.connection.close();
    checker.watcher.close();
    Ok(tables.into_iter().zip(conditions).collect())
}

/// A check stops the writes to an Aria or MyISAM table and the DDL of any table, and it ignores
/// `max_statement_time`. So a second connection cancels it when sessions wait.
struct TableChecker {
    connection: SqlConnection,
    connection_id: u64,
    watcher: SqlConnection,
}

impl TableChecker {
    /// Also lists the tables of the server.
    async fn open(api: &Api, pod: &PodRef) -> Result<(Self, Vec<StoredTable>), ChangeFailure> {
        let open = || SqlConnection::open_read_only(api, pod);
        let (mut connection, mut watcher) = tokio::try_join!(open(), open())?;
        let limit = format!("SET SESSION lock_wait_timeout = {MAX_LOCK_WAIT_SECONDS}");
        // No check may begin before both have logged in.
        let listing = [TABLES_QUERY, &limit];
        let (listed, _) =
            tokio::try_join!(connection.execute_all(&listing), watcher.execute(&limit))?;
        let has_no_id = || ChangeFailure::NotRun("the server reports no connection id".to_owned());
        let checker = Self {
            connection_id: connection.id().ok_or_else(has_no_id)?,
            connection,
            watcher,
        };
        Ok((checker, parse_checkable_tables(listed.concat())))
    }

    /// Adds the conditions of the tables, up to the one whose statement fails.
    async fn check(
        &mut self,
        tables: &[StoredTable],
        conditions: &mut Vec<TableCondition>,
        report_progress: &mut impl FnMut(&StoredTable),
    ) -> Result<(), ChangeFailure> {
        let statements = tables.iter().enumerate().flat_map(|(index, table)| {
            let guard = if index == 0 {
                SET_DEADLINE
            } else {
                END_AT_DEADLINE
            };
            let name = quote_qualified_name(&table.database, &table.name);
            [guard.to_owned(), format!("CHECK TABLE {name}")]
        });
        self.connection.start(&Vec::from_iter(statements));
        for table in tables {
            conditions.push(self.await_condition(table, report_progress).await?);
        }
        self.connection.next_result_set().await.map(drop)
    }

    async fn await_condition(
        &mut self,
        table: &StoredTable,
        report_progress: &mut impl FnMut(&StoredTable),
    ) -> Result<TableCondition, ChangeFailure> {
        let id = self.connection_id;
        let mut running = pin!(self.connection.next_result_set());
        let mut is_cancelled = false;
        report_progress(table);
        let result = loop {
            if let Ok(result) = timeout(WATCH_INTERVAL, &mut running).await {
                break result;
            }
            let watch = cancel_if_sessions_wait(&mut self.watcher, id);
            // The check still runs, so no error of the watcher leaves its connection usable.
            let watched = timeout(WATCH_TIMEOUT, watch).await;
            is_cancelled |= watched
                .map_err(|_| {
                    ChangeFailure::OutcomeUnknown("the server does not respond".to_owned())
                })?
                .map_err(|error| ChangeFailure::OutcomeUnknown(error.to_string()))?;
        };
        if is_cancelled {
            let message = format!(
                "cancelled, because other sessions waited {MAX_LOCK_WAIT_SECONDS} s for a table lock; repeat it while no client writes to the table"
            );
            return match result {
                Ok(Some(_)) => Ok(TableCondition::Unknown(message)),
                Err(ChangeFailure::SqlError { code, .. }) => {
                    Err(ChangeFailure::SqlError { code, message })
                }
                other => Err(other.err().unwrap_or_else(missing_result)),
            };
        }

        let (_, rows) = result?.ok_or_else(missing_result)?;
        let messages = rows
            .iter()
            .filter_map(|row| Some((row.get(2)?.as_deref()?, row.get(3)?.as_deref()?)));
        Ok(TableCondition::from_messages(
            &Vec::from_iter(messages),
            table.engine.as_deref(),
        ))
    }
}

fn missing_result() -> ChangeFailure {
    ChangeFailure::OutcomeUnknown("CHECK TABLE returned no result".to_owned())
}

/// Cancels the statement of connection `id` if a later one has waited too long for a table.
async fn cancel_if_sessions_wait(
    watcher: &mut SqlConnection,
    id: u64,
) -> Result<bool, ChangeFailure> {
    let query = format!(
        "SELECT km_own.QUERY_ID FROM information_schema.PROCESSLIST km_own, information_schema.PROCESSLIST km_other \
         WHERE km_own.ID = {id} AND km_own.COMMAND = 'Query' AND km_other.QUERY_ID > km_own.QUERY_ID \
         AND km_other.STATE LIKE 'Waiting for table%' AND LEAST(km_own.TIME, km_other.TIME) >= {MAX_LOCK_WAIT_SECONDS} LIMIT 1"
    );
    let Some(Some(query_id)) = watcher.execute(&query).await?.concat().pop() else {
        return Ok(false);
    };
    // The check may have ended meanwhile, and the next one must not be hit.
    match watcher.execute(&format!("KILL QUERY ID {query_id}")).await {
        Err(ChangeFailure::SqlError {
            code: NO_SUCH_QUERY_ERROR,
            ..
        }) => Ok(false),
        other => other.map(|_| true),
    }
}
