//! The transactions that a server has and its primary lacks: `backup errant` saves them, and
//! `rebuild` deletes them.

use crate::model::fact::Why;
use crate::model::gtid::ErrantRange;
use crate::model::member_lookup::responding_server;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, PrimaryEvidence, Topology};

/// The primary that a server is compared with. `None` if that server is the primary, or the primary
/// is uncertain.
#[must_use]
pub fn primary_to_compare_with(snapshot: &Snapshot, ordinal: Ordinal) -> Option<Ordinal> {
    primary_of_set(snapshot).filter(|primary| *primary != ordinal)
}

/// The primary of the StatefulSet, even if no responding server has a replication source: the only
/// replica may be the server that is to be rebuilt.
#[must_use]
pub fn primary_of_set(snapshot: &Snapshot) -> Option<Ordinal> {
    let primary = match Topology::from_snapshot(snapshot) {
        Topology::Replication { primary } => primary,
        Topology::Independent | Topology::Unknown { .. } => {
            PrimaryEvidence::from_snapshot(snapshot).primary()
        }
        Topology::Galera | Topology::Single => return None,
    };
    match primary {
        Primary::Pod(primary) => Some(primary),
        Primary::Outside { .. } | Primary::Ambiguous(_) | Primary::Unclear => None,
    }
}

/// The transactions that `status` reports as existing only on this server. `None` if the server or
/// the primary does not respond.
///
/// The servers are not queried at the same moment, so a replica may already have what the primary
/// wrote or received after its own response. A server with a second source has the transactions
/// of that source. Neither counts.
#[must_use]
pub fn missing_on_primary(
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

    let mut missing = replica.errant_against_primary(source);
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

    Ok(replica.errant_against_primary(responding_server(primary)?))
}

/// Whether the binary log of a server still has all of these transactions. `None` if the start of
/// the log is unknown.
#[must_use]
pub fn binlog_contains_all(
    snapshot: &Snapshot,
    ordinal: Ordinal,
    errant: &[ErrantRange],
) -> Option<bool> {
    let start = responding_server(snapshot, ordinal)?
        .binlog
        .start
        .as_ref()?
        .known()
        .ok()?;
    Some(
        errant
            .iter()
            .all(|gtids| start.purged.last_sequence(gtids.domain, gtids.server) < gtids.from),
    )
}
