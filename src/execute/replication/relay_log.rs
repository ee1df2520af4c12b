//! Finds out what a replica has received, and makes it apply that.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use api::PodRef;
use api::writes::ChangeFailure;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::replication::gtid::{GtidList, InvalidGtid};
use model::replication::replica::ReplicationChannel;

use super::replication_source::select_channel_statements;
use super::write_lock::unlock_sql;
use crate::executor::StepExecutor;
use crate::executor::server::{SqlConnection, with_statements_timeout};

/// How long to wait for a replica to apply its relay log before the cluster is observed again.
const APPLY_WAIT_SECONDS: u64 = 3;
const APPLY_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Lists the parallel appliers that have work. The SQL thread may be idle before they are.
const BUSY_WORKERS_QUERY: &str = "SELECT ID FROM information_schema.PROCESSLIST WHERE COMMAND = 'Slave_worker' AND STATE <> 'Waiting for work from SQL thread'";

impl StepExecutor<'_> {
    /// Lets a replica apply its relay log for a few seconds. The next observation of the cluster
    /// shows how far it got.
    pub(crate) async fn apply_member_relay_log(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<(), ChangeFailure> {
        with_statements_timeout(async {
            let mut connection = self.connect_to_channel(snapshot, ordinal).await?;
            // The primary can fail before its predecessor is unlocked.
            if responding_server(snapshot, ordinal)
                .is_some_and(|server| server.client_access.is_write_locked)
            {
                connection.execute(&unlock_sql()).await?;
            }
            apply_relay_log(&mut connection).await?;
            connection.close();
            Ok(())
        })
        .await
    }

    /// Opens a connection on which replication statements apply to the channel of this cluster.
    pub(crate) async fn connect_to_channel(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<SqlConnection, ChangeFailure> {
        let mut connection =
            SqlConnection::open(self.api, &PodRef::for_member(snapshot, ordinal)).await?;
        for statement in select_channel_statements(snapshot, ordinal) {
            connection.execute(&statement).await?;
        }
        Ok(connection)
    }
}

/// Reads the current status of the selected replication channel.
pub(crate) async fn read_channel_status(
    connection: &mut SqlConnection,
) -> Result<ReplicationChannel, ChangeFailure> {
    let rows = connection.query_named_rows("SHOW SLAVE STATUS").await?;
    ReplicationChannel::from_row(rows.first().ok_or(ChangeFailure::Conflict)?)
        .map_err(|error| ChangeFailure::OutcomeUnknown(error.to_string()))
}

/// Waits briefly for a replica's SQL thread, and returns whether it has applied all that it can of
/// the relay log.
///
/// The IO thread is left running, because the server would delete its relay log if both threads
/// were stopped. This also lets an old primary that comes back send its remaining transactions.
pub(crate) async fn apply_relay_log(connection: &mut SqlConnection) -> Result<bool, ChangeFailure> {
    let before = read_channel_status(connection).await?;
    if before.discards_relay_log() {
        return Ok(true);
    }

    if !before.is_sql_thread_running {
        connection.execute("START SLAVE SQL_THREAD").await?;
    }
    if !before.uses_gtid {
        return wait_until_idle(connection).await;
    }

    let wait_result = connection
        .execute(&format!(
            "SELECT MASTER_GTID_WAIT('{}', {APPLY_WAIT_SECONDS})",
            before.gtid_io_pos
        ))
        .await?;
    Ok(wait_result == [[Some("0".to_owned())]]
        && read_channel_status(connection).await?.gtid_io_pos == before.gtid_io_pos)
}

/// Waits briefly for a replica that has no GTID position to wait for, and returns whether it has
/// applied its relay log.
async fn wait_until_idle(connection: &mut SqlConnection) -> Result<bool, ChangeFailure> {
    let deadline = Instant::now() + Duration::from_secs(APPLY_WAIT_SECONDS);
    while Instant::now() < deadline {
        if read_channel_status(connection).await?.is_relay_log_applied
            && connection.execute(BUSY_WORKERS_QUERY).await?.is_empty()
        {
            return Ok(true);
        }
        sleep(APPLY_POLL_INTERVAL).await;
    }
    Ok(false)
}

/// Reads the GTID position up to which a replica has received transactions. A replica by file and
/// position has to apply its relay log for that: `None` if it has not finished yet.
pub(crate) async fn read_received_position(
    connection: &mut SqlConnection,
) -> Result<Option<GtidList>, ChangeFailure> {
    let channel = read_channel_status(connection).await?;
    if channel.uses_gtid {
        Ok(Some(channel.gtid_io_pos))
    } else if apply_relay_log(connection).await? {
        read_slave_position(connection).await.map(Some)
    } else {
        Ok(None)
    }
}

pub(crate) async fn read_slave_position(
    connection: &mut SqlConnection,
) -> Result<GtidList, ChangeFailure> {
    let rows = connection.execute("SELECT @@GLOBAL.gtid_slave_pos").await?;
    let row = rows.first().ok_or_else(|| {
        ChangeFailure::OutcomeUnknown("the server did not report gtid_slave_pos".to_owned())
    })?;
    let text = row.first().and_then(Option::as_deref).unwrap_or_default();
    text.parse()
        .map_err(|error: InvalidGtid| ChangeFailure::OutcomeUnknown(error.to_string()))
}
