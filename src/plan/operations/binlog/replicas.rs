//! Which binary logs the other members of a cluster still need.
//!
//! The logs of a replica count as well as those of the primary, because it may be promoted.

use model::cluster::member_lookup::responding_server;
use model::cluster::replication_source::{ReplicationSource, resolve_channel_source};
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::names::Ordinal;
use model::replication::gtid::GtidList;
use model::volumes::binlog_files::BinlogFiles;

/// A member that may ask a server for its binary logs.
pub(super) struct LogConsumer {
    pub(super) ordinal: Ordinal,
    /// What it has applied, at least. What it has only received does not count: a replica discards
    /// its relay logs when it restarts. `None` if that is unknown.
    pub(super) position: Option<GtidList>,
    /// Whether it is known to continue by GTID at exactly `position`.
    continues_by_gtid: bool,
    /// Whether it is known to replicate from other servers only.
    has_other_source: bool,
}

impl LogConsumer {
    /// Whether the member can continue if the logs begin at `start`.
    pub(super) fn can_continue_from(&self, start: &GtidList) -> bool {
        let Some(position) = &self.position else {
            return false;
        };
        let mut start = start.clone();
        if self.has_other_source && !position.is_empty() {
            // Local writes in a domain of their own are replicated to no other server.
            start.0.retain(|domain, _| position.0.contains_key(domain));
        }
        if self.continues_by_gtid {
            return position.covers(&start);
        }

        // A replica that continues by file and offset may still be at the end of the file before.
        // GTIDs of another server may be errant.
        let has_same_origin = start.0.iter().all(|(domain, gtid)| {
            let reached = position.0.get(domain);
            reached.is_some_and(|reached| reached.server == gtid.server)
        });
        has_same_origin && position.covers(&start) && !start.covers(position)
    }
}

/// The members that may need binary logs of `owner`. `logs_of` returns a member's own logs.
pub(super) fn log_consumers<'a>(
    snapshot: &Snapshot,
    owner: Ordinal,
    logs_of: impl Fn(Ordinal) -> Option<&'a BinlogFiles>,
) -> Vec<LogConsumer> {
    let topology = Topology::from_snapshot(snapshot);
    let others = snapshot.members.keys().copied().filter(|it| *it != owner);

    others
        .filter(|ordinal| may_replicate(snapshot, &topology, *ordinal))
        .map(|ordinal| match responding_server(snapshot, ordinal) {
            Some(server) => responding_consumer(snapshot, owner, ordinal, server),
            None => LogConsumer {
                ordinal,
                position: logs_of(ordinal).and_then(start_of_newest_file),
                continues_by_gtid: false,
                has_other_source: false,
            },
        })
        .collect()
}

/// Whether a member replicates from a binary log of the cluster, or may do so again. Galera members
/// catch up from the gcache instead.
fn may_replicate(snapshot: &Snapshot, topology: &Topology, ordinal: Ordinal) -> bool {
    let server = responding_server(snapshot, ordinal);
    match topology {
        Topology::Galera => match server {
            Some(server) => server.galera.is_none(),
            None => {
                let set = snapshot.workload_of(ordinal);
                let siblings = snapshot.members.keys().filter(|it| set.owns_member(**it));
                let mut servers = siblings.filter_map(|it| responding_server(snapshot, *it));
                servers.any(|server| server.galera.is_none())
            }
        },
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } if *primary == ordinal => server.is_some_and(|server| !server.channels.is_empty()),
        _ => true,
    }
}

fn responding_consumer(
    snapshot: &Snapshot,
    owner: Ordinal,
    ordinal: Ordinal,
    server: &Server,
) -> LogConsumer {
    let channels = &server.channels;
    let gtids = &server.gtid_variables;
    let is_other_source = |channel| match resolve_channel_source(snapshot, ordinal, channel) {
        ReplicationSource::Pod(source) => source != owner,
        ReplicationSource::OutsideStatefulSet { .. } => true,
        ReplicationSource::Unidentified => false,
    };
    // Only a former primary continues after its own writes.
    let position = if channels.is_empty() && gtids.slave_pos.is_empty() {
        &gtids.binlog_pos
    } else {
        &gtids.slave_pos
    };

    LogConsumer {
        ordinal,
        position: Some(position.clone()),
        continues_by_gtid: channels.iter().all(|channel| channel.uses_gtid),
        has_other_source: !channels.is_empty() && channels.iter().all(is_other_source),
    }
}

/// A position that a server which does not respond has certainly reached.
fn start_of_newest_file(logs: &BinlogFiles) -> Option<GtidList> {
    let mut newest_first = logs.files.iter().rev();
    newest_first.find_map(|file| file.head.start_position.clone())
}
