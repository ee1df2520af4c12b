//! The transactions that a server has and its primary lacks: `backup errant` saves them, and `rebuild` deletes them.

use crate::model::fact::Why;
use crate::model::gtid::Errant;
use crate::model::names::Ordinal;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, Topology};

use super::operation::formation::server;

/// The primary that a server is compared with. After a failover, replicas may still follow the old one, or there are none: then it is the
/// only other server that is writable and has no source.
#[must_use]
pub fn primary_for(seen: &Snapshot, ordinal: Ordinal) -> Option<Ordinal> {
    let leads = |own: &Server| !own.read_only && own.channels.is_empty() && own.galera.is_none();
    let mut writable = seen
        .members
        .keys()
        .filter(|other| **other != ordinal && server(seen, **other).is_some_and(leads));
    match Topology::of(seen) {
        Topology::Replication {
            primary: Primary::Pod(primary),
        } if primary != ordinal => Some(primary),
        _ => writable
            .next()
            .filter(|_| writable.next().is_none())
            .copied(),
    }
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
