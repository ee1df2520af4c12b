//! Stops the writes of every account on a primary that loses its role (safety O2).
//!
//! `read_only` does not stop root, and a pool may override `tx_read_only`. So a session in the pod
//! holds the global read lock, and disconnects each client that waits for it. That session outlives
//! the plugin. It ends when it is killed, or when the server is no longer `read_only`.

use std::time::Duration;

use tokio::time::timeout;

use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use model::cluster::sessions::WRITE_LOCK_NAME;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use sql::quote::quote_string;
use sql::statement::session::end_sessions_block;

use super::relay_log::apply_relay_log;
use super::replication_source::read_gtid_positions;
use crate::executor::StepExecutor;
use crate::executor::drain::kill_clients_block;
use crate::executor::events::disable_events;
use crate::executor::server::SHORT_LOCK_WAIT_SQL;
use crate::lease::run_detached;

/// The session takes the global read lock when the plugin releases this one, or dies.
const TRIGGER_LOCK_NAME: &str = "kubectl-mariadb write lock trigger";
const IS_WAITING_WRITER_SQL: &str = "STATE = 'Waiting for backup lock' AND USER <> 'system user'";
const RELEASE_TIMEOUT: Duration = Duration::from_secs(60);

/// How the old primary is watched before its lock ends, in rounds of 25 ms.
#[derive(Clone, Copy)]
pub(crate) struct Watch {
    /// In these, clients may still arrive through the Services, and are disconnected.
    settling_rounds: u32,
    /// In these, no client that `read_only` would not stop may come to write.
    quiet_rounds: u32,
}

impl Watch {
    /// A node can take a second to learn the new endpoint of a Service.
    pub(crate) const AFTER_SERVICES_MOVED: Self = Self {
        settling_rounds: 60,
        quiet_rounds: 60,
    };
    /// For a lock that has stayed, maybe because of a client that pauses between its attempts.
    const PATIENT: Self = Self {
        settling_rounds: 0,
        quiet_rounds: 400,
    };
}

fn holder_sql() -> String {
    let is_read_only = "CONCAT(@@global.read_only) NOT IN ('0', 'OFF')";
    // A writer waits long enough for `release_write_lock` to see it.
    let disconnect_writers =
        end_sessions_block(&format!("{IS_WAITING_WRITER_SQL} AND TIME_MS > 60"));
    let holding = format!(
        "IF GET_LOCK('{WRITE_LOCK_NAME}', 0) THEN WHILE {is_read_only} \
         DO {disconnect_writers}; DO SLEEP(0.05); END WHILE; END IF"
    );
    format!(
        "{SHORT_LOCK_WAIT_SQL}; DO GET_LOCK('{TRIGGER_LOCK_NAME}', 60), RELEASE_LOCK('{TRIGGER_LOCK_NAME}'); \
         EXECUTE IMMEDIATE IF({is_read_only}, 'DO 0', 'KILL CONNECTION_ID()'); \
         FLUSH LOCAL TABLES WITH READ LOCK; EXECUTE IMMEDIATE {}",
        quote_string(&holding)
    )
}

/// Starts the session that will hold the lock. Clients keep writing until [`stop_writes`] runs on
/// the same connection.
pub(crate) async fn prepare_write_lock(
    api: &Api,
    pod: &PodRef,
    connection: &mut SqlConnection,
) -> Result<(), ChangeFailure> {
    connection
        .execute(&format!("DO GET_LOCK('{TRIGGER_LOCK_NAME}', 3)"))
        .await?;
    run_detached(api, pod, &holder_sql(), ("", None)).await
}

/// Makes the server read-only, disables its scheduled events, and returns when the lock is held.
pub(crate) async fn stop_writes(connection: &mut SqlConnection) -> Result<(), ChangeFailure> {
    connection.execute(SHORT_LOCK_WAIT_SQL).await?;
    connection.execute("SET GLOBAL read_only = ON").await?;
    disable_events(connection).await;

    // This is a write, so it cannot wait until the server becomes a replica. The server rejects it
    // if root has written meanwhile; replication then starts from `gtid_current_pos`.
    match set_own_position(connection).await {
        Ok(()) | Err(ChangeFailure::SqlError { .. }) => {}
        Err(failure) => return Err(failure),
    }

    let awaiting = format!(
        "BEGIN NOT ATOMIC DECLARE km_tries INT DEFAULT 0; DO RELEASE_LOCK('{TRIGGER_LOCK_NAME}'); \
         WHILE IS_FREE_LOCK('{WRITE_LOCK_NAME}') AND km_tries < 1000 DO SET km_tries = km_tries + 1; DO SLEEP(0.003); END WHILE; \
         IF IS_FREE_LOCK('{WRITE_LOCK_NAME}') THEN SIGNAL SQLSTATE 'HY000' \
         SET MYSQL_ERRNO = 1205, MESSAGE_TEXT = 'the global read lock was not granted within 3 s'; END IF; END"
    );
    connection.execute(&awaiting).await.map(drop)
}

/// Lets a former primary replicate from where its own log ends.
pub(crate) async fn set_own_position(connection: &mut SqlConnection) -> Result<(), ChangeFailure> {
    // `gtid_current_pos` would leave out what the server wrote under an earlier server id.
    let (logged, applied) = read_gtid_positions(connection).await?;
    let position = quote_string(&applied.max_per_domain(&logged).to_string());
    connection
        .execute(&format!("SET GLOBAL gtid_slave_pos = {position}"))
        .await
        .map(drop)
}

pub(crate) async fn is_write_locked(connection: &mut SqlConnection) -> Result<bool, ChangeFailure> {
    let query = format!("SELECT IS_FREE_LOCK('{WRITE_LOCK_NAME}')");
    Ok(connection.execute(&query).await? == [[Some("0".to_owned())]])
}

/// Ends the lock at once, if it is held.
pub(crate) fn unlock_sql() -> String {
    end_sessions_block(&format!("ID = IS_USED_LOCK('{WRITE_LOCK_NAME}')"))
}

impl StepExecutor<'_> {
    pub(crate) async fn unlock_former_primary(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<(), ChangeFailure> {
        let releasing = async {
            let mut connection = self.connect_to_channel(snapshot, ordinal).await?;
            release_write_lock(&mut connection, &snapshot.pod_name(ordinal), Watch::PATIENT).await
        };
        (timeout(RELEASE_TIMEOUT, releasing).await)
            .unwrap_or_else(|_| Err(ChangeFailure::OutcomeUnknown("no response".to_owned())))
    }
}

/// The query for a client that waits to write, and that `read_only` would not stop.
fn privileged_writer_sql() -> String {
    // The bits are SUPER and READ_ONLY ADMIN. A role has no host, and anybody may have it.
    format!(
        "SELECT CONCAT(km_s.USER, '@', REGEXP_REPLACE(km_s.HOST, ':[0-9]+$', '')) \
         FROM (SELECT USER, HOST FROM information_schema.PROCESSLIST WHERE {IS_WAITING_WRITER_SQL}) km_s \
         JOIN mysql.global_priv km_p ON BINARY km_p.User = km_s.USER OR km_p.Host = '' \
         WHERE CAST(JSON_VALUE(km_p.Priv, '$.access') AS UNSIGNED) & (1 << 15 | 1 << 33) LIMIT 1"
    )
}

/// Disconnects the clients of a former primary, and ends its lock unless one comes back to write.
///
/// # Errors
/// [`ChangeFailure::Busy`] names a client that `read_only` would not stop. The lock then stays.
pub(crate) async fn release_write_lock(
    connection: &mut SqlConnection,
    pod: &str,
    Watch {
        settling_rounds,
        quiet_rounds,
    }: Watch,
) -> Result<(), ChangeFailure> {
    let (find_writer, disconnect, unlock) =
        (privileged_writer_sql(), kill_clients_block(), unlock_sql());
    // It is one statement, so that no writer comes and goes between two looks.
    let releasing = format!(
        "BEGIN NOT ATOMIC DECLARE km_writer TEXT; DECLARE km_round INT DEFAULT 0; \
         WHILE km_writer IS NULL AND km_round < {settling_rounds} + {quiet_rounds} DO \
         IF km_round >= {settling_rounds} THEN SET km_writer = ({find_writer}); \
         ELSEIF km_round % 20 = 0 THEN {disconnect}; END IF; \
         SET km_round = km_round + 1; DO SLEEP(0.025); END WHILE; \
         IF km_writer IS NULL THEN {disconnect}; {unlock}; END IF; SELECT km_writer; END"
    );
    let rows = connection.execute(&releasing).await?;
    match rows.into_iter().flatten().flatten().next() {
        None => return_to_slave_pos(connection).await,
        Some(writer) => Err(ChangeFailure::Busy(format!(
            "{writer} still connects to {pod} to write, and read_only would not stop that account: \
             send that client to the new primary"
        ))),
    }
}

/// Gives a replica that had to start from `gtid_current_pos` the setting of all others.
async fn return_to_slave_pos(connection: &mut SqlConnection) -> Result<(), ChangeFailure> {
    let channels = connection.query_named_rows("SHOW SLAVE STATUS").await?;
    let mut modes = channels.iter().filter_map(|row| row.get("Using_Gtid"));
    if !modes.any(|mode| mode.as_deref() == Some("Current_Pos")) {
        return Ok(());
    }

    // The change deletes the relay log, whose transactions this replica may have acknowledged.
    apply_relay_log(connection).await?;
    // As one statement, this is completed even if the plugin dies.
    let change = "BEGIN NOT ATOMIC STOP SLAVE; SET GLOBAL gtid_slave_pos = @@GLOBAL.gtid_current_pos; \
                  CHANGE MASTER TO MASTER_USE_GTID=slave_pos; START SLAVE; END";
    connection.execute(change).await.map(drop)
}
