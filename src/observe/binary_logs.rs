//! Reads where the binary logs of the servers begin.

use futures::future::join_all;

use crate::api::sql::connection::{Connection, PLAIN};
use crate::api::writes::Denied;
use crate::api::{Api, PodRef};
use crate::model::binary_log::LogStart;
use crate::model::fact::Fact;
use crate::model::gtid::GtidList;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::model::sql::literal;

use super::depth::{Depth, within};

/// The first transaction of a file follows its description, a mark of encryption, the list of earlier GTIDs, and checkpoints.
const FIRST_EVENTS: usize = 8;

/// Adds the start of the binary log to each server that responds, has one, and does not run Galera.
pub async fn binary_logs(api: &Api, seen: &mut Snapshot, depth: Depth) {
    read_starts(api, seen, depth, |server| server.galera.is_none()).await;
}

/// The same, also for Galera members.
pub async fn every_binary_log(api: &Api, seen: &mut Snapshot, depth: Depth) {
    read_starts(api, seen, depth, |_| true).await;
}

async fn read_starts(api: &Api, seen: &mut Snapshot, depth: Depth, is_wanted: fn(&Server) -> bool) {
    let set = &seen.objects.stateful_set;
    let reads = seen.members.iter_mut().map(async |(ordinal, member)| {
        let Fact::Known(server) = &mut member.server else {
            return;
        };
        if !server.binlog.enabled || !is_wanted(server) || server.binlog.start.is_some() {
            return;
        }
        let (pod, applied) = (PodRef::of(set, *ordinal), server.gtid.applied());
        let read = async {
            start(api, &pod, applied)
                .await
                .map_or_else(|denied| Fact::Unknown(denied.into()), Fact::Known)
        };
        server.binlog.start = Some(within(depth.pod_timeout, read).await);
    });
    join_all(reads).await;
}

/// A log without any transaction begins at `applied`.
async fn start(api: &Api, pod: &PodRef, applied: GtidList) -> Result<LogStart, Denied> {
    let mut connection = Connection::reading(api, pod).await?;
    connection.tell(PLAIN).await?;
    let mut start = None;
    for file in connection
        .tell("SHOW BINARY LOGS")
        .await?
        .iter()
        .filter_map(|row| row.first()?.as_deref())
    {
        let events = connection
            .rows(&format!(
                "SHOW BINLOG EVENTS IN {} LIMIT {FIRST_EVENTS}",
                literal(file)
            ))
            .await?;
        start = events.iter().find_map(|row| {
            LogStart::of_event(row.get("Event_type")?.as_ref()?, row.get("Info")?.as_ref()?)
        });
        if start.is_some() {
            break;
        }
    }
    connection.end();
    Ok(start.unwrap_or_else(|| LogStart::after(applied.0.into_values())))
}

/// The same, only if it decides whether a server has transactions that a primary lacks.
pub(super) async fn if_in_doubt(api: &Api, seen: &mut Snapshot, depth: Depth) {
    let servers = || {
        seen.members
            .values()
            .filter_map(|member| member.server.known().ok())
    };
    if servers().any(|primary| {
        primary.channels.is_empty() && servers().any(|other| other.needs_log_start(primary))
    }) {
        binary_logs(api, seen, depth).await;
    }
}
