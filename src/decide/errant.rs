//! The transactions that a server has and its primary lacks: `backup errant` saves them, and `rebuild` deletes them.

use crate::model::fact::Why;
use crate::model::gtid::Errant;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, PrimaryEvidence, Topology};

use super::operation::formation::server;

/// The primary that a server is compared with. `None`: it is that server itself, or is not certain.
#[must_use]
pub fn primary_for(seen: &Snapshot, ordinal: Ordinal) -> Option<Ordinal> {
    primary_of_set(seen).filter(|primary| *primary != ordinal)
}

/// The primary, also if no server that responds has a source: its only replica may be the server
/// that is to be rebuilt.
#[must_use]
pub fn primary_of_set(seen: &Snapshot) -> Option<Ordinal> {
    let primary = match Topology::of(seen) {
        Topology::Replication { primary } => primary,
        Topology::Independent | Topology::Unknown { .. } => PrimaryEvidence::of(seen).primary(),
        Topology::Galera | Topology::Single => return None,
    };
    match primary {
        Primary::Pod(primary) => Some(primary),
        Primary::Outside { .. } | Primary::Several(_) | Primary::Unclear => None,
    }
}

/// The transactions that `status` reports as only on this server. `None`: it or the primary does
/// not respond.
///
/// The servers are not queried at the same moment, so a replica may already have what the primary
/// wrote or received after its own response. A server with a second source has the transactions
/// of that source. Neither counts.
#[must_use]
pub fn missing_on_primary(
    seen: &Snapshot,
    ordinal: Ordinal,
    primary: Ordinal,
) -> Option<Vec<Errant>> {
    let (own, source) = (server(seen, ordinal)?, server(seen, primary)?);
    let has_one_source = source.channels.is_empty() && own.channels.len() < 2;
    let is_written_here = |errant: &Errant| {
        let mut servers = seen.members.keys().filter_map(|other| server(seen, *other));
        servers.any(|server| server.server_id == errant.server)
    };

    let mut missing = own.errant(source);
    missing.retain(|errant| has_one_source || is_written_here(errant));
    Some(missing)
}

/// The transactions that a server has and `primary` lacks.
///
/// # Errors
/// One of the two does not respond, or the server has no binary log.
pub fn errant(seen: &Snapshot, ordinal: Ordinal, primary: Ordinal) -> Result<Vec<Errant>, Why> {
    let read = |ordinal| {
        server(seen, ordinal)
            .ok_or_else(|| Why::Failed(format!("{} does not respond", seen.pod_name(ordinal))))
    };
    let own = read(ordinal)?;
    if !own.binlog.enabled {
        return Err(Why::Failed(format!(
            "{} has no binary log",
            seen.pod_name(ordinal)
        )));
    }
    Ok(own.errant(read(primary)?))
}

/// Whether the binary log of a server still has all of these transactions. `None`: it is unknown where it begins.
#[must_use]
pub fn is_logged(seen: &Snapshot, ordinal: Ordinal, errant: &[Errant]) -> Option<bool> {
    let start = server(seen, ordinal)?.binlog.start.as_ref()?.known().ok()?;
    Some(
        errant
            .iter()
            .all(|gtids| start.purged.sequence(gtids.domain, gtids.server) < gtids.from),
    )
}
