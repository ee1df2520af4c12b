//! Reads what clients are doing on a primary that is about to become read-only.

use std::time::Duration;

use crate::api::sql::connection::{Connection, LOCKED};
use crate::api::sql::xml::Value;
use crate::api::writes::Denied;
use crate::api::{Api, PodRef};
use crate::model::activity::Activity;
use crate::model::fact::Fact;

use super::depth::within;

/// Transactions that have changed rows, and have been open for 3 s or more. InnoDB reports its times in the time zone of the system.
const TRANSACTIONS: &str = "SET STATEMENT time_zone = SYSTEM FOR SELECT CONCAT('connection ', ID, ' (', USER, ') for ', \
    TIMESTAMPDIFF(SECOND, trx_started, NOW()), ' s') FROM information_schema.INNODB_TRX JOIN information_schema.PROCESSLIST ON ID = \
    trx_mysql_thread_id WHERE trx_rows_modified > 0 AND trx_started <= NOW() - INTERVAL 3 SECOND ORDER BY trx_started";
/// `mariadb-dump` reads each table with this statement.
const DUMPS: &str = "SELECT CONCAT('mariadb-dump in connection ', ID, ' (', USER, ')') FROM information_schema.PROCESSLIST WHERE INFO \
    LIKE 'SELECT /*!40001 SQL_NO_CACHE */%'";
const EVENTS: &str = "SELECT CONCAT(EVENT_SCHEMA, '.', EVENT_NAME) FROM information_schema.EVENTS WHERE STATUS = 'ENABLED'";
/// `BACKUP STAGE` reports this error after [`LOCKED`].
const STAGE_FAILED: &str = "4148 ";
/// How many of the tables that are in use are tested for a lock.
const MAX_TABLES: usize = 20;
/// `SET GLOBAL read_only` waits only for statements that change something. Only the first two words of their text are read: the rest
/// may contain data.
const LONG: &str = "SELECT ID, USER, TIME, SUBSTRING_INDEX(LTRIM(INFO), ' ', 2) FROM information_schema.PROCESSLIST WHERE COMMAND IN \
    ('Query', 'Execute') AND TIME >= 3 AND ID <> CONNECTION_ID() AND USER NOT IN ('system user', 'event_scheduler') AND \
    UPPER(SUBSTRING_INDEX(LTRIM(INFO), ' ', 1)) NOT IN ('SELECT', '(SELECT', 'WITH', 'SHOW', 'EXPLAIN', 'DESCRIBE', 'CHECKSUM', 'SET', 'DO')";

/// A description of each; empty: there are none.
///
/// # Errors
/// [`Denied`].
pub async fn long_statements(
    connection: &mut Connection,
    pod: &str,
) -> Result<Vec<String>, Denied> {
    let rows = connection.tell(LONG).await?;
    let told = |row: &Vec<Value>| match row.as_slice() {
        [Some(id), Some(user), Some(time), Some(words)] => Some(format!(
            "connection {id} of {pod} ({user}): `{words} …` has been running for {time} s"
        )),
        _ => None,
    };
    Ok(rows.iter().filter_map(told).collect())
}

/// The activity on the server of `pod`.
pub async fn activity(api: &Api, pod: &PodRef, limit: Duration) -> Fact<Activity> {
    // Each of two tests for a lock may wait for a second.
    let limit = limit + Duration::from_secs(2);
    within(limit, async {
        read(api, pod)
            .await
            .map_or_else(|denied| Fact::Unknown(denied.into()), Fact::Known)
    })
    .await
}

async fn read(api: &Api, pod: &PodRef) -> Result<Activity, Denied> {
    let mut connection = Connection::open(api, pod).await?;
    connection.tell("SET SESSION lock_wait_timeout = 1").await?;
    let mut blockers = long_statements(&mut connection, &pod.name).await?;
    if blockers.is_empty() {
        let locked = locked_table(&mut connection).await?;
        blockers.extend(locked.map(|table| {
            format!(
                "table {table} of {}: a client holds a write lock (LOCK TABLES)",
                pod.name
            )
        }));
    }
    let mut texts = async |query| {
        Ok::<Vec<String>, Denied>(
            connection
                .tell(query)
                .await?
                .into_iter()
                .flatten()
                .flatten()
                .collect(),
        )
    };
    let (transactions, mut backups) = (texts(TRANSACTIONS).await?, texts(DUMPS).await?);
    // With `event_scheduler=DISABLED`, the query is an error and no event runs.
    let is_disabled = texts("SELECT @@GLOBAL.event_scheduler").await? == ["DISABLED"];
    let events = if is_disabled {
        Vec::new()
    } else {
        texts(EVENTS).await?
    };
    // Only one session can be in a backup stage. The first stage blocks no client, and ends with this connection. Some
    // versions of Galera desync a member for it.
    let is_galera = texts("SHOW GLOBAL VARIABLES LIKE 'wsrep_on'")
        .await?
        .contains(&"ON".to_owned());
    let mut backups_unknown = None;
    if !is_galera {
        match waits_for_lock(&mut connection, "BACKUP STAGE START").await? {
            Ok(waits) => backups
                .extend(waits.then(|| "mariadb-backup or a snapshot (BACKUP STAGE)".to_owned())),
            Err(error) => backups_unknown = Some(error),
        }
    }
    connection.end();
    Ok(Activity {
        blockers,
        transactions,
        backups,
        backups_unknown,
        events,
    })
}

/// The first table that cannot be read because of a lock. Without a plugin, the server has no list of such locks.
async fn locked_table(connection: &mut Connection) -> Result<Option<String>, Denied> {
    for row in connection
        .tell("SHOW OPEN TABLES WHERE In_use > 0")
        .await?
        .iter()
        .take(MAX_TABLES)
    {
        let [Some(database), Some(table), ..] = &row[..] else {
            continue;
        };
        let name = [database, table]
            .map(|part| format!("`{}`", part.replace('`', "``")))
            .join(".");
        if waits_for_lock(connection, &format!("SELECT 1 FROM {name} LIMIT 0")).await? == Ok(true) {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// The inner error is any other one of the server, such as a missing privilege.
async fn waits_for_lock(
    connection: &mut Connection,
    statement: &str,
) -> Result<Result<bool, String>, Denied> {
    match connection.tell(statement).await {
        Ok(_) => Ok(Ok(false)),
        Err(Denied::Refused(error))
            if error.starts_with(LOCKED) || error.starts_with(STAGE_FAILED) =>
        {
            Ok(Ok(true))
        }
        Err(Denied::Refused(error)) => Ok(Err(error)),
        Err(denied) => Err(denied),
    }
}
