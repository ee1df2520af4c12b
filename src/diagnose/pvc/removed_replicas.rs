//! Left-over volumes of replicas that `scale` has removed (safety D5).
//!
//! The files of a stopped replica show its transactions only if it has logged all of them. But
//! `scale` has seen the replica running, and records in the journal that it had nothing of its own.

use std::collections::BTreeSet;

use model::cluster::journal_summary::RemovedReplicas;
use model::cluster::member_lookup::responding_server;
use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::kubernetes::Claim;
use model::names::Ordinal;
use model::volumes::disk::DataDirState;

use super::logs::BinlogHistory;

/// The ordinals of the target StatefulSet whose volumes have no data that the primary lacks:
/// read-only replicas without errant transactions, and those that were removed as such.
#[must_use]
pub fn replicas_without_own_data(snapshot: &Snapshot) -> BTreeSet<Ordinal> {
    let Some(primary) = primary_server(snapshot) else {
        return BTreeSet::new();
    };

    let running = snapshot.expected_members_of_target().filter(|(_, member)| {
        member.server.as_result().is_ok_and(|replica| {
            replica.read_only
                && replica.channels.len() == 1
                && replica
                    .errant_ranges_missing_from_primary(primary)
                    .is_empty()
        })
    });
    let running = running.map(|(ordinal, _)| ordinal);
    running.chain(redundant_leftovers(snapshot)).collect()
}

/// The record for the end of a scale. `harmless` is what [`replicas_without_own_data`] returned at
/// its beginning. `None` if none of these replicas has left a volume.
#[must_use]
pub fn record_removed_replicas(
    snapshot: &Snapshot,
    harmless: &BTreeSet<Ordinal>,
) -> Option<RemovedReplicas> {
    let removed = leftover_claims(snapshot).filter(|(ordinal, _)| harmless.contains(ordinal));
    let pvc_uids: Vec<String> = removed.map(|(_, claim)| claim.uid.clone()).collect();

    (!pvc_uids.is_empty()).then_some(RemovedReplicas {
        generation: snapshot.target_workload().generation,
        position: primary_server(snapshot)?.gtid_variables.applied_position(),
        pvc_uids,
    })
}

/// The ordinals outside of the target StatefulSet whose data every member has, according to the
/// record of the scale that removed them.
#[must_use]
pub fn redundant_leftovers(snapshot: &Snapshot) -> BTreeSet<Ordinal> {
    let mut records = snapshot.objects.removed_replicas.iter();
    let record = records.find(|record| {
        record.generation == snapshot.target_workload().generation
            && leftover_claims(snapshot).any(|(_, claim)| record.pvc_uids.contains(&claim.uid))
    });
    let Some(record) = record.filter(|record| members_have_position(snapshot, record)) else {
        return BTreeSet::new();
    };

    let (recorded, others): (Vec<_>, Vec<_>) =
        leftover_claims(snapshot).partition(|(_, claim)| record.pvc_uids.contains(&claim.uid));
    let ordinals = recorded.into_iter().map(|(ordinal, _)| ordinal);
    ordinals
        .filter(|ordinal| others.iter().all(|(other, _)| other != ordinal))
        .collect()
}

/// Whether the record decides about the volume of `pod`. It does only if the files are those of a
/// replica, and cannot be compared with the `history` of the running servers.
#[must_use]
pub fn can_rely_on_record(
    pod: &str,
    files: &DataDirState,
    history: Option<&BinlogHistory>,
) -> bool {
    files.has_replication_source
        && history.is_none_or(|history| history.lacks_replicated_changes(pod, files))
}

/// Whether all members have reached the recorded position. The primary must have these very
/// transactions: after a failover, it may have others with the same sequence numbers.
fn members_have_position(snapshot: &Snapshot, record: &RemovedReplicas) -> bool {
    let has_same_history = primary_server(snapshot).is_some_and(|primary| {
        let gtids = &primary.gtid_variables;
        record.position.0.values().all(|gtid| {
            let replicated = gtids.slave_pos.0.get(&gtid.domain);
            gtids.binlog_state.last_sequence(gtid.domain, gtid.server) >= gtid.sequence
                || replicated.is_some_and(|last| {
                    last.server == gtid.server && last.sequence >= gtid.sequence
                })
        })
    });

    has_same_history
        && snapshot.desired_ordinals().all(|ordinal| {
            responding_server(snapshot, ordinal).is_some_and(|server| {
                server
                    .gtid_variables
                    .applied_position()
                    .covers(&record.position)
            })
        })
}

/// The primary, or the only server that remains.
fn primary_server(snapshot: &Snapshot) -> Option<&Server> {
    let ordinal = match Topology::from_snapshot(snapshot) {
        Topology::Replication {
            primary: ReplicationPrimary::Pod(primary),
        } => primary,
        Topology::SingleServer => snapshot.desired_ordinals().next()?,
        _ => return None,
    };
    responding_server(snapshot, ordinal)
}

fn leftover_claims(snapshot: &Snapshot) -> impl Iterator<Item = (Ordinal, &Claim)> {
    let set = snapshot.target_workload();
    let claims = snapshot.known_claims();
    claims
        .filter_map(|claim| Some((set.ordinal_of_claim(&claim.name)?, claim)))
        .filter(|(ordinal, _)| !set.includes_ordinal(*ordinal))
}

/// Whether the journal may show that left-over volumes have no data of their own.
#[must_use]
pub fn may_have_removed_replicas(snapshot: &Snapshot) -> bool {
    leftover_claims(snapshot).next().is_some() && primary_server(snapshot).is_some()
}

#[cfg(test)]
mod tests;
