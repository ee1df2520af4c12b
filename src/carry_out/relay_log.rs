//! Makes the replica that a failover promotes apply the transactions that it has received.

use crate::api::PodRef;
use crate::api::writes::ChangeFailure;
use crate::model::names::Ordinal;
use crate::model::replica::ReplicationChannel;
use crate::model::snapshot::Snapshot;

use super::executor::StepExecutor;
use super::replication_source::select_channel_statements;
use super::server::{SqlConnection, with_statements_timeout};

/// How long to wait for a replica to apply its relay log before the cluster is observed again.
const APPLY_WAIT_SECONDS: u32 = 3;

impl StepExecutor<'_> {
    /// Lets a replica apply its relay log for a few seconds. The next observation of the cluster
    /// shows how far it got.
    pub(super) async fn apply_member_relay_log(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<(), ChangeFailure> {
        with_statements_timeout(async {
            let mut connection = self.connect_to_channel(snapshot, ordinal).await?;
            apply_relay_log(&mut connection).await?;
            connection.close();
            Ok(())
        })
        .await
    }

    /// Opens a connection on which replication statements apply to the channel of this cluster.
    pub(super) async fn connect_to_channel(
        &self,
        snapshot: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<SqlConnection, ChangeFailure> {
        let mut connection = SqlConnection::open(
            self.api,
            &PodRef::for_member(&snapshot.objects.stateful_set, ordinal),
        )
        .await?;
        for statement in select_channel_statements(snapshot, ordinal) {
            connection.execute(&statement).await?;
        }
        Ok(connection)
    }
}

/// Reads the current status of the selected replication channel.
pub(super) async fn read_channel_status(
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
pub(super) async fn apply_relay_log(connection: &mut SqlConnection) -> Result<bool, ChangeFailure> {
    let before = read_channel_status(connection).await?;
    if before.is_stopped() {
        return Ok(true);
    }

    if !before.is_sql_thread_running {
        connection.execute("START SLAVE SQL_THREAD").await?;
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
