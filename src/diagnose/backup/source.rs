//! Chooses the server to back up.

use std::cmp::Reverse;

use model::cluster::member_lookup::responding_server;
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology, replication_ring};
use model::cluster::writer_service::{selected_pod, writer_services};
use model::failure::{Failure, FailureKind};
use model::names::Ordinal;
use model::replication::gtid::GtidList;
use model::replication::replica::ReplicationChannel;
use model::version::Series;

use crate::replication::copy_source::ensure_replica_is_sound;

use crate::servers::server_choice::{
    ChosenServerRole, ServerChoice, ServerSelector, SqlEffect, choose_server, synced_members,
};

/// The lag above which the primary is backed up instead of a replica.
const MAX_REPLICA_LAG_SECONDS: u64 = 10;

/// Chooses a server that has what clients write. A replica is preferred, to keep the load off the
/// primary. In a Galera cluster, the last Synced member is chosen, because clients are usually
/// routed to the first. A canary is passed over: the others could not load its dump.
///
/// # Errors
/// If no server can be backed up.
pub fn choose_backup_source(
    snapshot: &Snapshot,
    requested_pod: Option<&str>,
) -> Result<ServerChoice, Failure> {
    if let Some(pod) = requested_pod {
        return choose_server(
            snapshot,
            &ServerSelector::Pod(pod.to_owned()),
            SqlEffect::ReadsOnly,
        );
    }

    choose_current_server(snapshot).map_err(|failure| match failure.kind {
        FailureKind::Forbidden => failure,
        _ => failure.with_hint(
            "`kubectl mariadb status` shows the servers; --from POD backs up one of them as it is",
        ),
    })
}

fn choose_current_server(snapshot: &Snapshot) -> Result<ServerChoice, Failure> {
    let primary = choose_server(snapshot, &ServerSelector::Primary, SqlEffect::ReadsOnly);
    match Topology::from_snapshot(snapshot) {
        Topology::Galera => primary.map(|first| ServerChoice {
            ordinal: synced_members(snapshot)
                .into_iter()
                .max_by_key(|member| (Reverse(series_of(snapshot, *member)), *member))
                .unwrap_or(first.ordinal),
            ..first
        }),
        Topology::Replication { primary: source }
            if matches!(source, ReplicationPrimary::OutsideStatefulSet { .. })
                || !replication_ring(snapshot).is_empty() =>
        {
            least_lagging_full_replica(snapshot, None).map_or(primary, Ok)
        }
        _ => {
            let primary = primary
                .or_else(|failure| server_behind_writer_services(snapshot).ok_or(failure))?;

            Ok(least_lagging_full_replica(snapshot, Some(primary.ordinal)).unwrap_or(primary))
        }
    }
}

fn series_of(snapshot: &Snapshot, member: Ordinal) -> Option<Series> {
    Some(
        responding_server(snapshot, member)?
            .version
            .series_numbers(),
    )
}

/// The writable server to which clients are routed, although a former primary may be writable too.
fn server_behind_writer_services(snapshot: &Snapshot) -> Option<ServerChoice> {
    let mut pods = writer_services(snapshot)
        .into_iter()
        .filter_map(|service| selected_pod(snapshot, service));
    let ordinal = pods.next()?;
    let server = responding_server(snapshot, ordinal)?;
    let is_primary =
        pods.all(|other| other == ordinal) && !server.read_only && server.channels.is_empty();
    is_primary.then_some(ServerChoice {
        ordinal,
        role: ChosenServerRole::Primary,
    })
}

/// Returns the most up-to-date replica among those that replicate every row. Replicas that filter
/// or skip rows are excluded, because their GTID position does not show what they lack. So
/// are those without such a position, if the primary has one: no binary log could continue their dump.
fn least_lagging_full_replica(
    snapshot: &Snapshot,
    primary: Option<Ordinal>,
) -> Option<ServerChoice> {
    let lag = |server: &Server| {
        server
            .channels
            .iter()
            .map(|channel| channel.lag_seconds.unwrap_or(u64::MAX))
            .max()
    };

    let has_logging_primary = primary
        .and_then(|primary| responding_server(snapshot, primary))
        .is_some_and(Server::logs_all_changes);
    let servers = snapshot.servers_by_member();
    let full_replicas = servers.filter(|(ordinal, server)| {
        server.replicates_all_rows()
            && (server.logs_all_changes() || !has_logging_primary)
            && primary.is_none_or(|it| series_of(snapshot, *ordinal) <= series_of(snapshot, it))
            && ensure_replica_is_sound(snapshot, *ordinal, primary).is_ok()
            && (primary.is_none() || lag(server) <= Some(MAX_REPLICA_LAG_SECONDS))
    });
    let (ordinal, _) = full_replicas.min_by_key(|(ordinal, server)| (lag(server), *ordinal))?;
    Some(ServerChoice {
        ordinal,
        role: ChosenServerRole::Replica,
    })
}

/// What a server must apply before it is dumped, so that it has everything that clients had
/// committed when the command began.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CatchUpTarget {
    Nothing,
    /// A Galera member waits for what the other members have committed.
    GaleraCommits,
    /// A replica waits for this GTID position of its primary.
    PrimaryPosition(GtidList),
}

/// Returns what a server must apply before it is dumped. A replica whose replication has stopped
/// waits for nothing: the user then wants its data as it is.
#[must_use]
pub fn catch_up_target(snapshot: &Snapshot, ordinal: Ordinal) -> CatchUpTarget {
    let server = responding_server(snapshot, ordinal);
    match Topology::from_snapshot(snapshot) {
        Topology::Galera => CatchUpTarget::GaleraCommits,
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } if server.is_some_and(|server| {
            !server.channels.is_empty()
                && server.channels.iter().all(ReplicationChannel::is_running)
        }) =>
        {
            let primary = responding_server(snapshot, primary);
            let position = primary
                .map(|server| server.gtid_variables.binlog_pos.clone())
                .filter(|position| !position.is_empty());
            position.map_or(CatchUpTarget::Nothing, CatchUpTarget::PrimaryPosition)
        }
        _ => CatchUpTarget::Nothing,
    }
}

#[cfg(test)]
mod tests;
