//! Has the replica that a failover promotes apply what it has received.

use crate::api::PodRef;
use crate::api::writes::Denied;
use crate::model::names::Ordinal;
use crate::model::replica::Channel;
use crate::model::snapshot::Snapshot;

use super::act::Hands;
use super::follow::on_channel;
use super::server::{Connection, in_time};

/// How long one call waits, in seconds. Then the cluster is checked again.
const WAITS: u32 = 3;

impl Hands<'_> {
    /// The next check shows how far it has come.
    pub(super) async fn apply(&self, seen: &Snapshot, ordinal: Ordinal) -> Result<(), Denied> {
        in_time(async {
            let mut connection = self.connect_to_channel(seen, ordinal).await?;
            apply(&mut connection).await?;
            connection.end();
            Ok(())
        })
        .await
    }

    /// A connection on which statements about replication apply to the channel of this cluster.
    pub(super) async fn connect_to_channel(
        &self,
        seen: &Snapshot,
        ordinal: Ordinal,
    ) -> Result<Connection, Denied> {
        let mut connection =
            Connection::open(self.api, &PodRef::of(&seen.objects.stateful_set, ordinal)).await?;
        for statement in on_channel(seen, ordinal) {
            connection.tell(&statement).await?;
        }
        Ok(connection)
    }
}

/// The state of the replication now.
pub(super) async fn channel(connection: &mut Connection) -> Result<Channel, Denied> {
    let rows = connection.rows("SHOW SLAVE STATUS").await?;
    Channel::from_row(rows.first().ok_or(Denied::Changed)?).map_err(Denied::Lost)
}

/// Whether everything is applied that can be. The IO thread keeps running: with both threads stopped the server would delete its relay log,
/// and an old primary that returns meanwhile can still send the rest.
pub(super) async fn apply(connection: &mut Connection) -> Result<bool, Denied> {
    let before = channel(connection).await?;
    if before.is_stopped() {
        return Ok(true);
    }
    if !before.sql_running {
        connection.tell("START SLAVE SQL_THREAD").await?;
    }
    let waited = connection
        .tell(&format!(
            "SELECT MASTER_GTID_WAIT('{}', {WAITS})",
            before.gtid_io_pos
        ))
        .await?;
    Ok(waited == [[Some("0".to_owned())]]
        && channel(connection).await?.gtid_io_pos == before.gtid_io_pos)
}
