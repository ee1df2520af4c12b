//! Restoring the roles of a replication cluster. A restart resets `read_only`
//! to the server's configuration, which may not match the role that the server has now.

use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::replication_source::{
    ReplicationSource, resolve_channel_source, upstream_channel,
};
use model::cluster::snapshot::Snapshot;
use model::kubernetes::{Pod, PodManagement};
use model::names::Ordinal;
use model::replication::gtid::{ErrantRange, GtidState};

use super::errant::{find_replication_primary, transactions_missing_on_primary};

/// The arguments of the command that makes `primary` the only writable server, and attaches the
/// others to it.
#[must_use]
pub fn restore_roles_arguments(snapshot: &Snapshot, primary: Ordinal) -> String {
    let name = &snapshot.target.name;
    format!("switchover {name} --to {}", snapshot.pod_name(primary))
}

/// The failed primaries that a failover keeps stopped.
pub fn members_held_by_failover(snapshot: &Snapshot) -> impl Iterator<Item = Ordinal> {
    let is_held = |it: &Ordinal| member_pod(snapshot, *it).is_some_and(Pod::is_held_by_failover);
    snapshot.expected_ordinals().filter(is_held)
}

/// The server that has replaced such a primary, also if no server responds.
#[must_use]
pub fn successor_of_held_primary(snapshot: &Snapshot) -> Option<Ordinal> {
    let held = Vec::from_iter(members_held_by_failover(snapshot));
    let primary = find_replication_primary(snapshot).or(snapshot.objects.last_promoted_member);
    primary.filter(|it| !held.is_empty() && !held.contains(it))
}

/// That server, if Kubernetes does not replace its pod: with `OrderedReady`, it waits for the held one.
#[must_use]
pub fn primary_behind_held_pod(snapshot: &Snapshot) -> Option<Ordinal> {
    successor_of_held_primary(snapshot).filter(|primary| {
        let set = snapshot.workload_of(*primary);
        member_pod(snapshot, *primary).is_none()
            && set.pod_management == PodManagement::OrderedReady
            && members_held_by_failover(snapshot)
                .any(|it| set.includes_ordinal(it) && it < *primary)
    })
}

/// Returns a replica of `primary` and the transactions that it has replicated but `primary` lacks.
/// Such a primary has lost data, and must not be made writable.
///
/// A replica needs no binary log for this, and the primary may have another server id by now.
#[must_use]
pub fn replica_ahead_of_primary(
    snapshot: &Snapshot,
    primary: Ordinal,
) -> Option<(Ordinal, ErrantRange)> {
    let source = responding_server(snapshot, primary)?;
    let position = source.gtid_variables.applied_position();

    snapshot.members.keys().copied().find_map(|ordinal| {
        let replica = responding_server(snapshot, ordinal).filter(|_| ordinal != primary)?;
        let channel = upstream_channel(snapshot, ordinal)?;
        let has_no_other_source = replica.channels.len() == 1
            && resolve_channel_source(snapshot, ordinal, channel)
                == ReplicationSource::Pod(primary);

        let replicated = replica.gtid_variables.slave_pos.0.values().copied();
        let beyond_position = GtidState(replicated.collect())
            .errant_ranges_after_position(&position)
            .into_iter()
            .filter(|gtids| has_no_other_source && !replica.may_be_newly_replicated(gtids, source));
        let mut written_by_primary = transactions_missing_on_primary(snapshot, ordinal, primary)?;
        written_by_primary.retain(|gtids| gtids.server == source.server_id);

        let mut lost = written_by_primary.into_iter().chain(beyond_position);
        Some((ordinal, lost.next()?))
    })
}

/// Whether mariadb-operator has made `primary` the primary, while a replica still follows another
/// pod. The operator repoints only the replicas that are Ready during its switch (safety F4a).
#[must_use]
pub fn has_operator_left_replica_behind(snapshot: &Snapshot, primary: Ordinal) -> bool {
    let follows_other_pod = |member: &Ordinal| {
        upstream_channel(snapshot, *member).is_some_and(|channel| {
            let source = resolve_channel_source(snapshot, *member, channel);
            matches!(source, ReplicationSource::Pod(source) if source != primary)
        })
    };
    let has_switched = snapshot.mariadb_object().is_some_and(|object| {
        object.status.current_primary_index == Some(primary)
            && object
                .spec
                .primary_index
                .is_none_or(|wanted| wanted == primary)
    });
    has_switched
        && responding_server(snapshot, primary)
            .is_some_and(|server| !server.read_only && server.channels.is_empty())
        && snapshot.members.keys().any(follows_other_pod)
}
