//! Reads what clients are doing on a primary that is about to become read-only.

use std::time::Duration;

use api::sql::connection::{ER_LOCK_WAIT_TIMEOUT, SqlConnection};
use api::sql::xml::SqlValue;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::cluster::activity::{PrimaryClientActivity, ReplicatedEvents};
use model::fact::Fact;
use sql::quote::quote_qualified_name;

use crate::options::unknown_on_timeout;

/// Lists transactions that have changed rows, and have been open for 3 s or more. The query
/// compares times in the system's time zone, because InnoDB reports them in that zone.
const LONG_TRANSACTIONS_QUERY: &str = "SET STATEMENT time_zone = SYSTEM FOR SELECT CONCAT('connection ', ID, ' (', USER, ') for ', \
    TIMESTAMPDIFF(SECOND, trx_started, NOW()), ' s') FROM information_schema.INNODB_TRX JOIN information_schema.PROCESSLIST ON ID = \
    trx_mysql_thread_id WHERE trx_rows_modified > 0 AND trx_started <= NOW() - INTERVAL 3 SECOND ORDER BY trx_started";
/// Lists running dumps. They are recognised by the statement with which `mariadb-dump` reads a
/// table.
const RUNNING_DUMPS_QUERY: &str = "SELECT CONCAT('mariadb-dump in connection ', ID, ' (', USER, ')') FROM information_schema.PROCESSLIST WHERE INFO \
    LIKE 'SELECT /*!40001 SQL_NO_CACHE */%'";
const ENABLED_EVENTS_QUERY: &str = "SELECT CONCAT(EVENT_SCHEMA, '.', EVENT_NAME) FROM information_schema.EVENTS WHERE STATUS = 'ENABLED'";
const REPLICATED_EVENTS_QUERY: &str = "SELECT CONCAT(EVENT_SCHEMA, '.', EVENT_NAME) FROM information_schema.EVENTS WHERE STATUS = 'SLAVESIDE_DISABLED'";
/// The error code that `BACKUP STAGE` reports after a lock wait timeout.
const ER_BACKUP_STAGE_FAILED: u32 = 4148;
/// The maximum number of tables in use that are tested for a client's lock.
const MAX_LOCK_TESTS: usize = 20;
/// Lists long-running statements that write, because these would block `SET GLOBAL read_only`. Only
/// the first two words of each statement are selected, because the rest may contain user data.
const LONG_WRITES_QUERY: &str = "SELECT ID, USER, TIME, SUBSTRING_INDEX(LTRIM(INFO), ' ', 2) FROM information_schema.PROCESSLIST WHERE COMMAND IN \
    ('Query', 'Execute') AND TIME >= 3 AND ID <> CONNECTION_ID() AND USER NOT IN ('system user', 'event_scheduler') AND \
    UPPER(SUBSTRING_INDEX(LTRIM(INFO), ' ', 1)) NOT IN ('SELECT', '(SELECT', 'WITH', 'SHOW', 'EXPLAIN', 'DESCRIBE', 'CHECKSUM', 'SET', 'DO')";

/// Describes each writing statement that has been running for 3 s or more.
pub async fn describe_long_statements(
    connection: &mut SqlConnection,
    pod: &str,
) -> Result<Vec<String>, ChangeFailure> {
    let rows = connection.execute(LONG_WRITES_QUERY).await?;
    let describe = |row: &Vec<SqlValue>| match row.as_slice() {
        [Some(id), Some(user), Some(time), Some(words)] => Some(format!(
            "connection {id} of {pod} ({user}): `{words} …` has been running for {time} s"
        )),
        _ => None,
    };
    Ok(rows.iter().filter_map(describe).collect())
}

/// Reads what clients are doing on the server of `pod`.
pub async fn read_activity(
    api: &Api,
    pod: &PodRef,
    limit: Duration,
) -> Fact<PrimaryClientActivity> {
    // Each of two tests for a lock may wait for a second.
    let limit = limit + Duration::from_secs(2);
    unknown_on_timeout(limit, async {
        query_activity(api, pod)
            .await
            .map_or_else(|failure| Fact::Unknown(failure.into()), Fact::Known)
    })
    .await
}

/// Reads which scheduled events the replica in `pod` has from its primary.
pub async fn read_replicated_events(
    api: &Api,
    pod: &PodRef,
    limit: Duration,
) -> Fact<ReplicatedEvents> {
    unknown_on_timeout(limit, async {
        query_replicated_events(api, pod)
            .await
            .map_or_else(|failure| Fact::Unknown(failure.into()), Fact::Known)
    })
    .await
}

async fn query_replicated_events(
    api: &Api,
    pod: &PodRef,
) -> Result<ReplicatedEvents, ChangeFailure> {
    let mut connection = SqlConnection::open_read_only(api, pod).await?;
    let rows = connection
        .execute("SELECT @@GLOBAL.event_scheduler")
        .await?;
    let scheduler = rows.first().and_then(|row| row.first()?.as_deref());

    // With `event_scheduler=DISABLED`, the query is an error and no event runs.
    let mut names = Vec::new();
    if scheduler != Some("DISABLED") {
        let events = connection.execute(REPLICATED_EVENTS_QUERY).await?;
        names.extend(events.into_iter().flatten().flatten());
    }

    connection.close();
    Ok(ReplicatedEvents {
        names,
        is_scheduler_on: scheduler == Some("ON"),
    })
}

async fn query_activity(api: &Api, pod: &PodRef) -> Result<PrimaryClientActivity, ChangeFailure> {
    let mut connection = SqlConnection::open(api, pod).await?;
    connection
        .execute("SET SESSION lock_wait_timeout = 1")
        .await?;

    let mut read_only_blockers = describe_long_statements(&mut connection, &pod.name).await?;
    if read_only_blockers.is_empty()
        && let Some(table) = find_locked_table(&mut connection).await?
    {
        read_only_blockers.push(format!(
            "table {table} of {}: a client holds a write lock (LOCK TABLES)",
            pod.name
        ));
    }

    let mut query_texts = async |query| {
        Ok::<Vec<String>, ChangeFailure>(
            connection
                .execute(query)
                .await?
                .into_iter()
                .flatten()
                .flatten()
                .collect(),
        )
    };
    let open_transactions = query_texts(LONG_TRANSACTIONS_QUERY).await?;
    let mut running_backups = query_texts(RUNNING_DUMPS_QUERY).await?;

    // With `event_scheduler=DISABLED`, the query is an error and no event runs.
    let is_disabled = query_texts("SELECT @@GLOBAL.event_scheduler").await? == ["DISABLED"];
    let enabled_events = if is_disabled {
        Vec::new()
    } else {
        query_texts(ENABLED_EVENTS_QUERY).await?
    };

    // Only one session can be in a backup stage. The first stage blocks no client, and ends with
    // this connection. Some versions of Galera desync a member for it.
    let is_galera = query_texts("SHOW GLOBAL VARIABLES LIKE 'wsrep_on'")
        .await?
        .contains(&"ON".to_owned());
    let mut backup_check_error = None;
    if !is_galera {
        match probe_lock(&mut connection, "BACKUP STAGE START").await? {
            LockProbeResult::Blocked => {
                running_backups.push("mariadb-backup or a snapshot (BACKUP STAGE)".to_owned());
            }
            LockProbeResult::Free => {}
            LockProbeResult::Rejected(error) => backup_check_error = Some(error),
        }
    }

    connection.close();
    Ok(PrimaryClientActivity {
        read_only_blockers,
        open_transactions,
        running_backups,
        backup_check_error,
        enabled_events,
    })
}

/// Finds a table that a client has locked, by trying to read the tables that are in use. The server
/// cannot list such locks without a plugin.
async fn find_locked_table(
    connection: &mut SqlConnection,
) -> Result<Option<String>, ChangeFailure> {
    for row in connection
        .execute("SHOW OPEN TABLES WHERE In_use > 0")
        .await?
        .iter()
        .take(MAX_LOCK_TESTS)
    {
        let [Some(database), Some(table), ..] = &row[..] else {
            continue;
        };
        let name = quote_qualified_name(database, table);
        if probe_lock(connection, &format!("SELECT 1 FROM {name} LIMIT 0")).await?
            == LockProbeResult::Blocked
        {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// The result of a statement that tests whether another client holds a lock.
#[derive(Debug, PartialEq, Eq)]
enum LockProbeResult {
    Free,
    /// The statement timed out waiting for the lock.
    Blocked,
    /// The server returned this other error, such as a missing privilege.
    Rejected(String),
}

/// Runs a statement to find out whether a lock blocks it.
async fn probe_lock(
    connection: &mut SqlConnection,
    statement: &str,
) -> Result<LockProbeResult, ChangeFailure> {
    match connection.execute(statement).await {
        Ok(_) => Ok(LockProbeResult::Free),
        Err(ChangeFailure::SqlError {
            code: ER_LOCK_WAIT_TIMEOUT | ER_BACKUP_STAGE_FAILED,
            ..
        }) => Ok(LockProbeResult::Blocked),
        Err(error @ ChangeFailure::SqlError { .. }) => {
            Ok(LockProbeResult::Rejected(error.to_string()))
        }
        Err(failure) => Err(failure),
    }
}
