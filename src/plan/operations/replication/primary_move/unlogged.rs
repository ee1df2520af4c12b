//! Whether a server can replicate from one that has transactions outside of its binary log.

use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::{position_after_relay_log, upstream_channel};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::replication::gtid::GtidList;
use model::replication::replica::ReplicationChannel;

/// Why the server `ordinal` would miss transactions that `source` has, or is about to apply, and
/// does not log. The result is a phrase to put after the name of the pod.
pub(super) fn why_unlogged_transactions_are_missed(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    source: Ordinal,
) -> Option<String> {
    let pod = snapshot.pod_name(source);
    let source_server = responding_server(snapshot, source)?;
    if !source_server.binlog.is_enabled {
        return Some(format!("needs a binary log on {pod}, which has none"));
    }

    let position = reachable_position(snapshot, ordinal)?;
    if source_server.channels.is_empty() {
        let missing = source_server
            .gtid_variables
            .unlogged_gtid_missing_at(&position)?;
        return Some(if missing.marks_unlogged_writes() {
            format!("lacks what {pod} has written without a binary log")
        } else {
            format!("is at {position}, but the binary log of {pod} begins after {missing}")
        });
    }

    // If the position of the replica turns out to be too early, the source rejects it.
    let is_position_known =
        !upstream_channel(snapshot, ordinal).is_some_and(ReplicationChannel::has_unknown_backlog);
    let required = position_after_relay_log(snapshot, source, source_server);
    (is_position_known && !source_server.logs_replicated_writes() && !position.covers(&required))
        .then(|| {
            format!(
                "is at {position}, but {pod} logs nothing up to {required} (log_slave_updates is OFF)"
            )
        })
}

/// The position that a server reaches without a source.
fn reachable_position(snapshot: &Snapshot, ordinal: Ordinal) -> Option<GtidList> {
    let server = responding_server(snapshot, ordinal)?;
    Some(if server.channels.is_empty() {
        server.gtid_variables.applied_position()
    } else if server.is_delayed() {
        server.gtid_variables.slave_pos.clone()
    } else {
        position_after_relay_log(snapshot, ordinal, server)
    })
}
