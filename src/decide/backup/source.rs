//! Chooses the server to back up.

use crate::failure::Failure;
use crate::model::gtid::GtidList;
use crate::model::names::Ordinal;
use crate::model::replica::ReplicationChannel;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{ReplicationPrimary, Topology};

use crate::decide::sql::{
    ChosenServerRole, ServerChoice, ServerSelector, SqlEffect, choose_server, synced_members,
};

/// Chooses the server to back up. A replica is preferred, to keep the load off the primary. In a
/// Galera cluster, the last Synced member is chosen, because clients are usually routed to the
/// first.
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

    let replica = choose_server(snapshot, &ServerSelector::Replica, SqlEffect::ReadsOnly)
        .ok()
        .and_then(|_| least_lagging_full_replica(snapshot));
    let choice = match replica {
        Some(replica_choice) => replica_choice,
        None => choose_server(snapshot, &ServerSelector::Primary, SqlEffect::ReadsOnly)?,
    };

    let last_synced = synced_members(snapshot)
        .into_iter()
        .max()
        .filter(|_| Topology::from_snapshot(snapshot) == Topology::Galera);
    Ok(last_synced.map_or(choice, |ordinal| ServerChoice {
        ordinal,
        role: ChosenServerRole::SyncedGaleraMember,
    }))
}

/// Returns the most up-to-date replica among those that replicate every row. Replicas that filter
/// or skip rows are excluded, because their GTID position does not show what they lack.
fn least_lagging_full_replica(snapshot: &Snapshot) -> Option<ServerChoice> {
    let lag = |server: &Server| {
        server
            .channels
            .iter()
            .map(|channel| channel.lag_seconds.unwrap_or(u64::MAX))
            .max()
    };

    let servers = snapshot
        .members
        .iter()
        .filter_map(|(ordinal, member)| Some((*ordinal, member.server.as_result().ok()?)));
    let full_replicas = servers.filter(|(_, server)| {
        server.replicates_all_rows() && server.channels.iter().all(ReplicationChannel::is_running)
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
    let server = snapshot
        .members
        .get(&ordinal)
        .and_then(|member| member.server.as_result().ok());
    match Topology::from_snapshot(snapshot) {
        Topology::Galera => CatchUpTarget::GaleraCommits,
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } if server.is_some_and(|server| {
            !server.channels.is_empty()
                && server.channels.iter().all(ReplicationChannel::is_running)
        }) =>
        {
            let primary = snapshot
                .members
                .get(&primary)
                .and_then(|member| member.server.as_result().ok());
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
