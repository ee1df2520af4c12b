//! The transactions that a server has and its primary lacks: `backup errant` saves them, and
//! `rebuild` deletes them.

use model::cluster::member_lookup::responding_server;
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{PrimaryEvidence, ReplicationPrimary, Topology};
use model::fact::Why;
use model::names::Ordinal;
use model::replication::gtid::ErrantRange;

/// Returns the primary against which to look for errant transactions of the server `ordinal`.
/// `None` if that server is the primary itself, or if the primary is uncertain.
#[must_use]
pub fn primary_to_compare_with(snapshot: &Snapshot, ordinal: Ordinal) -> Option<Ordinal> {
    find_replication_primary(snapshot).filter(|primary| *primary != ordinal)
}

/// Returns the replication primary of the StatefulSet. It is found even if no responding server
/// replicates from it, as when the only replica is down and needs a rebuild.
#[must_use]
pub fn find_replication_primary(snapshot: &Snapshot) -> Option<Ordinal> {
    let primary = match Topology::from_snapshot(snapshot) {
        Topology::Replication { primary } => primary,
        Topology::IndependentServers | Topology::Unknown { .. } => {
            PrimaryEvidence::from_snapshot(snapshot).primary()
        }
        Topology::Galera | Topology::SingleServer => return None,
    };
    match primary {
        ReplicationPrimary::Pod(primary) => Some(primary),
        ReplicationPrimary::OutsideStatefulSet { .. }
        | ReplicationPrimary::Ambiguous(_)
        | ReplicationPrimary::Unidentified => None,
    }
}

/// Whether the source has refused the position of a replica as one that it never had. Without
/// `log_slave_updates`, nothing else shows what the replica has got from a former primary.
#[must_use]
pub fn is_position_rejected(replica: &Server) -> bool {
    let mut errors = replica
        .channels
        .iter()
        .filter_map(|it| it.io_error.as_ref());
    errors.any(|error| error.code == 1236 && error.text.contains("not in the master's binlog"))
}

/// Returns the errant transactions of the server `ordinal`, as `status` reports them. `None` if
/// this server or the primary does not respond.
///
/// Two false alarms are excluded. One is transactions that reached the replica just after the
/// primary was queried. The other is transactions from a second replication source.
#[must_use]
pub fn transactions_missing_on_primary(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
) -> Option<Vec<ErrantRange>> {
    let replica = responding_server(snapshot, ordinal)?;
    let source = responding_server(snapshot, primary)?;
    let has_one_source = source.channels.is_empty() && replica.channels.len() < 2;
    let is_written_here = |errant: &ErrantRange| {
        let mut servers = snapshot
            .members
            .keys()
            .filter_map(|other| responding_server(snapshot, *other));
        servers.any(|server| server.server_id == errant.server)
    };

    let mut missing = replica.errant_ranges_missing_from_primary(source);
    missing.retain(|errant| has_one_source || is_written_here(errant));
    Some(missing)
}

/// The transactions that a server has and `primary` lacks.
///
/// # Errors
/// If one of the two servers does not respond, or the first has no binary log.
pub fn errant_transactions(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
) -> Result<Vec<ErrantRange>, Why> {
    let responding_server = |ordinal| {
        responding_server(snapshot, ordinal)
            .ok_or_else(|| Why::Failed(format!("{} does not respond", snapshot.pod_name(ordinal))))
    };

    let replica = responding_server(ordinal)?;
    if !replica.binlog.is_enabled {
        return Err(Why::Failed(format!(
            "{} has no binary log",
            snapshot.pod_name(ordinal)
        )));
    }

    Ok(replica.errant_ranges_missing_from_primary(responding_server(primary)?))
}

/// Whether the binary log of a server still has all of these transactions. `None` if the start of
/// the log is unknown.
#[must_use]
pub fn binlog_contains_all_errant(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    errant: &[ErrantRange],
) -> Option<bool> {
    let start = responding_server(snapshot, ordinal)?
        .binlog
        .start
        .as_ref()?
        .known()?;
    Some(errant.iter().all(|gtids| {
        start.purged_gtids.last_sequence(gtids.domain, gtids.server) < gtids.first_sequence
    }))
}
