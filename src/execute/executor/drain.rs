//! Closes the connections of clients, so that they move to another server.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use api::writes::ChangeFailure;
use api::{Api, PodRef};

use super::server::SqlConnection;

/// The SQL table and condition that select the connections of clients. They exclude the server's
/// own threads, replicas, and programs in the server's pod.
const CLIENT_CONNECTIONS_SQL: &str = "information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() AND HOST NOT IN ('', 'localhost') AND USER NOT IN \
                       ('system user', 'event_scheduler', 'unauthenticated user') AND COMMAND NOT LIKE 'Binlog Dump%'";
const ALL_TRANSACTIONS_SQL: &str = "information_schema.INNODB_TRX";
const WRITING_TRANSACTIONS_SQL: &str =
    "information_schema.INNODB_TRX WHERE trx_rows_modified + trx_rows_locked > 0";
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Builds the statement that runs `action` for each `client` connection that matches `condition`.
/// It ignores connections that end meanwhile (error 1094).
fn for_each_client(condition: &str, action: &str) -> String {
    format!(
        "BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR 1094 BEGIN END; FOR km_client IN (SELECT ID, \
         QUERY_ID FROM {CLIENT_CONNECTIONS_SQL}{condition}) DO {action}; END FOR; END"
    )
}

/// Builds the statement that kills the connections between two transactions. Each is checked again
/// just before its turn, because it may have begun a transaction while the others were killed.
fn kill_idle_clients_statement(condition: &str, transactions: &str) -> String {
    for_each_client(
        &format!(
            "{condition} AND COMMAND = 'Sleep' AND ID NOT IN (SELECT trx_mysql_thread_id FROM {transactions})"
        ),
        "IF EXISTS (SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = km_client.ID AND \
         QUERY_ID = km_client.QUERY_ID) THEN KILL km_client.ID; END IF",
    )
}

/// The compound statement that closes all client connections.
pub(crate) fn kill_clients_block() -> String {
    for_each_client("", "KILL km_client.ID")
}

/// Closes all client connections at once.
pub(crate) async fn kill_client_connections(
    connection: &mut SqlConnection,
) -> Result<(), ChangeFailure> {
    connection.execute(&kill_clients_block()).await.map(drop)
}

/// Closes each client connection as soon as it has no open transaction, and the remaining ones
/// after `grace_period`.
pub(crate) async fn drain_connections(
    api: &Api,
    pod: &PodRef,
    grace_period: Duration,
) -> Result<(), ChangeFailure> {
    let mut connection = SqlConnection::open(api, pod).await?;
    if !end_idle_clients(&mut connection, ("", ALL_TRANSACTIONS_SQL), grace_period).await? {
        kill_client_connections(&mut connection).await?;
    }
    connection.close();
    Ok(())
}

/// Closes the client connections that exist now, each as soon as it has no open transaction, or after
/// half of `patience` one that has only read. Those that are busy for all of it stay.
pub(crate) async fn end_present_sessions(
    connection: &mut SqlConnection,
    patience: Duration,
) -> Result<(), ChangeFailure> {
    let newest = "SELECT MAX(ID) INTO @km_newest FROM information_schema.PROCESSLIST";
    connection.execute(newest).await?;
    // With autocommit off, a client may always rest in a transaction that has only read.
    for transactions in [ALL_TRANSACTIONS_SQL, WRITING_TRANSACTIONS_SQL] {
        let awaited = (" AND ID <= @km_newest", transactions);
        if end_idle_clients(connection, awaited, patience / 2).await? {
            break;
        }
    }
    Ok(())
}

/// Returns whether all clients for which `condition` holds were gone in time. It waits for `transactions`.
async fn end_idle_clients(
    connection: &mut SqlConnection,
    (condition, transactions): (&str, &str),
    patience: Duration,
) -> Result<bool, ChangeFailure> {
    let deadline = Instant::now() + patience;
    let kill_idle_clients = kill_idle_clients_statement(condition, transactions);
    let list_clients = format!("SELECT ID FROM {CLIENT_CONNECTIONS_SQL}{condition}");
    while Instant::now() < deadline {
        connection.execute(&kill_idle_clients).await?;
        if connection.execute(&list_clients).await?.is_empty() {
            return Ok(true);
        }
        sleep(DRAIN_POLL_INTERVAL).await;
    }
    Ok(false)
}
