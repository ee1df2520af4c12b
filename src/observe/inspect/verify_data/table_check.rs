//! Runs `CHECK TABLE` on one member. The statement is neither replicated nor logged.

use std::pin::pin;
use std::time::Duration;

use tokio::time::timeout;

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::cluster::verify_data::table_check::{StoredTable, TableCondition};
use sql::quote::quote_qualified_name;

/// How long a check waits for a lock, and how long other sessions may wait for a check.
const MAX_LOCK_WAIT_SECONDS: u32 = 3;
const WATCH_INTERVAL: Duration = Duration::from_secs(1);
const WATCH_TIMEOUT: Duration = Duration::from_secs(20);

/// These columns come from the definitions, so the query opens no table, which could start its
/// automatic repair.
const TABLES_QUERY: &str = "SELECT TABLE_SCHEMA, TABLE_NAME, ENGINE FROM information_schema.TABLES \
    WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') \
    AND TABLE_SCHEMA NOT IN ('information_schema', 'performance_schema') ORDER BY 1, 2";

/// Lists the tables of a server that can be checked, including the system tables.
pub async fn list_checkable_tables(
    api: &Api,
    pod: &PodRef,
) -> Result<Vec<StoredTable>, ChangeFailure> {
    let mut connection = SqlConnection::open_read_only(api, pod).await?;
    let rows = connection.execute(TABLES_QUERY).await?;
    connection.close();

    let tables = rows.into_iter().filter_map(|row| {
        let mut values = row.into_iter();
        Some(StoredTable {
            database: values.next()??,
            name: values.next()??,
            engine: values.next()?,
        })
    });
    Ok(tables.filter(StoredTable::can_be_checked).collect())
}

/// Checks the tables one at a time, and returns each with its condition. `report_progress` gets
/// the current table, also while its check runs.
pub async fn check_tables(
    api: &Api,
    pod: &PodRef,
    tables: Vec<StoredTable>,
    mut report_progress: impl FnMut(&StoredTable),
) -> Result<Vec<(StoredTable, TableCondition)>, ChangeFailure> {
    let mut checker = TableChecker::open(api, pod).await?;
    let mut lost_connection: Option<String> = None;
    let mut checked = Vec::new();
    for table in tables {
        let condition = match &lost_connection {
            Some(reason) => TableCondition::Unknown(reason.clone()),
            None => match checker.check(&table, &mut report_progress).await {
                Ok(condition) => condition,
                Err(ChangeFailure::SqlError { message, .. }) => TableCondition::Unknown(message),
                Err(_) => {
                    let name = table.qualified_name();
                    let reason = format!(
                        "the connection ended during the check of {name}, whose damage may have crashed the server; `kubectl mariadb logs pod/{}` shows that",
                        pod.name
                    );
                    lost_connection = Some(reason.clone());
                    TableCondition::Unknown(reason)
                }
            },
        };
        checked.push((table, condition));
    }

    checker.connection.close();
    checker.watcher.close();
    Ok(checked)
}

/// A check stops the writes to an Aria or MyISAM table and the DDL of any table, and it ignores
/// `max_statement_time`. So a second connection cancels it when sessions wait.
struct TableChecker {
    connection: SqlConnection,
    connection_id: u64,
    watcher: SqlConnection,
}

impl TableChecker {
    async fn open(api: &Api, pod: &PodRef) -> Result<Self, ChangeFailure> {
        let mut connection = SqlConnection::open_read_only(api, pod).await?;
        connection
            .execute(&format!(
                "SET SESSION lock_wait_timeout = {MAX_LOCK_WAIT_SECONDS}"
            ))
            .await?;
        let rows = connection.execute("SELECT CONNECTION_ID()").await?;
        let connection_id = rows
            .into_iter()
            .flatten()
            .find_map(|id| id?.parse().ok())
            .ok_or_else(|| ChangeFailure::NotRun("the connection has no id".to_owned()))?;
        let watcher = SqlConnection::open_read_only(api, pod).await?;
        Ok(Self {
            connection,
            connection_id,
            watcher,
        })
    }

    async fn check(
        &mut self,
        table: &StoredTable,
        report_progress: &mut impl FnMut(&StoredTable),
    ) -> Result<TableCondition, ChangeFailure> {
        let statement = format!(
            "CHECK TABLE {}",
            quote_qualified_name(&table.database, &table.name)
        );
        let mut running = pin!(self.connection.execute(&statement));
        let mut is_cancelled = false;
        let result = loop {
            report_progress(table);
            if let Ok(result) = timeout(WATCH_INTERVAL, &mut running).await {
                break result;
            }
            let watch = cancel_if_sessions_wait(&mut self.watcher, self.connection_id);
            // The check still runs, so no error of the watcher leaves its connection usable.
            let watched = timeout(WATCH_TIMEOUT, watch).await;
            is_cancelled |= watched
                .map_err(|_| {
                    ChangeFailure::OutcomeUnknown("the server does not respond".to_owned())
                })?
                .map_err(|error| ChangeFailure::OutcomeUnknown(error.to_string()))?;
        };
        if is_cancelled {
            return Ok(TableCondition::Unknown(format!(
                "cancelled, because other sessions waited {MAX_LOCK_WAIT_SECONDS} s for a table lock; repeat it while no client writes to the table"
            )));
        }

        let rows = result?;
        let messages = rows
            .iter()
            .filter_map(|row| Some((row.get(2)?.as_deref()?, row.get(3)?.as_deref()?)));
        Ok(TableCondition::from_messages(&Vec::from_iter(messages)))
    }
}

/// Cancels the statement of connection `id` if a later one has waited too long for a table.
async fn cancel_if_sessions_wait(
    watcher: &mut SqlConnection,
    id: u64,
) -> Result<bool, ChangeFailure> {
    let query = format!(
        "SELECT own.QUERY_ID FROM information_schema.PROCESSLIST own, information_schema.PROCESSLIST other \
         WHERE own.ID = {id} AND own.COMMAND = 'Query' AND other.QUERY_ID > own.QUERY_ID \
         AND other.STATE LIKE 'Waiting for table%' AND LEAST(own.TIME, other.TIME) >= {MAX_LOCK_WAIT_SECONDS} LIMIT 1"
    );
    if watcher.execute(&query).await?.is_empty() {
        return Ok(false);
    }
    watcher.execute(&format!("KILL QUERY {id}")).await?;
    Ok(true)
}
