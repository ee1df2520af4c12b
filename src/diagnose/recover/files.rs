//! What follows from the data directories of a cluster that is down: the election, and what is
//! written to `grastate.dat` so that the elected member bootstraps the cluster and the others join
//! by IST.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use model::cluster::snapshot::Snapshot;
use model::galera::grastate::Grastate;
use model::galera::recovered::RecoveredPosition;
use model::names::Ordinal;
use model::volumes::disk::{DataDirState, StateFile};

use crate::galera::bootstrap_election::{
    Election, ElectionCandidate, GaleraPositionWithOrigin, elect_from_files,
};
use crate::manifests::helper::GrastateChange;

/// Elects the bootstrap node from the data directories of stopped servers. `files` must contain
/// every member that takes part.
#[must_use]
pub fn elect_among_stopped_members(
    snapshot: &Snapshot,
    files: &BTreeMap<Ordinal, DataDirState>,
    recovered: &BTreeMap<Ordinal, RecoveredPosition>,
) -> Election {
    elect_from_files(snapshot, files, &BTreeMap::new(), recovered)
}

/// Returns the members that are behind the bootstrap node, and were the only member of a primary
/// component when they stopped. Such a member may have run separately from the others, so the same
/// seqnos may stand for different write sets (safety A9).
#[must_use]
pub fn possibly_diverged_members(
    bootstrap_node: GaleraPositionWithOrigin,
    election: &Election,
    files: &BTreeMap<Ordinal, DataDirState>,
) -> BTreeSet<Ordinal> {
    let is_behind = |ordinal: &Ordinal| {
        let position = election
            .candidates
            .get(ordinal)
            .and_then(ElectionCandidate::known_position);
        position.is_some_and(|position| {
            position.uuid == bootstrap_node.uuid && position.seqno < bootstrap_node.seqno
        })
    };
    files
        .iter()
        .filter(|(ordinal, disk)| disk.was_sole_member() && is_behind(ordinal))
        .map(|(ordinal, _)| *ordinal)
        .collect()
}

/// Plans the changes to each member's `grastate.dat` before the bootstrap node starts (safety A5).
///
/// Each electable member with the bootstrap node's state UUID gets its recovered position. The
/// cluster thus keeps its state UUID, and the members join without an SST.
///
/// Two kinds of member have their position erased instead, which forces an SST. One is ahead of a
/// bootstrap node that the user chose. The other may have been Primary without the bootstrap node.
///
/// Files that are already correct stay unchanged. A joiner keeps a zero or other UUID: it was killed
/// during DDL, which may have left its tables in another state, or its cluster had a zero UUID.
#[must_use]
pub fn plan_grastate_changes(
    bootstrap_node: Ordinal,
    election: &Election,
    files: &BTreeMap<Ordinal, DataDirState>,
) -> BTreeMap<Ordinal, GrastateChange> {
    let Some(bootstrap_position) = election
        .candidates
        .get(&bootstrap_node)
        .and_then(|candidate| candidate.electable_position())
    else {
        return BTreeMap::new();
    };

    // No file shows which members were in that component with it: any member behind the bootstrap
    // node may have been.
    let may_have_diverged =
        !possibly_diverged_members(bootstrap_position, election, files).is_empty();
    let wanted = election
        .candidates
        .iter()
        .filter_map(|(ordinal, candidate)| {
            let position = candidate
                .electable_position()
                .filter(|position| position.uuid == bootstrap_position.uuid)?;
            let can_join_by_ist = position.seqno == bootstrap_position.seqno
                || (position.seqno < bootstrap_position.seqno && !may_have_diverged);
            Some((
                *ordinal,
                Some(position.seqno).filter(|_| can_join_by_ist),
                *ordinal == bootstrap_node,
            ))
        });

    wanted
        .filter_map(|(ordinal, seqno, safe_to_bootstrap)| {
            let before = match &files.get(&ordinal)?.grastate {
                StateFile::Parsed(state) => state.clone(),
                StateFile::Absent | StateFile::Empty | StateFile::Malformed { .. } => return None,
            };

            // If only the seqno were removed, a start script that recovers positions would restore
            // it, and the server would abort ("Reversing history", 11.8). Only a zero UUID makes it
            // request an SST.
            let needs_sst = before.uuid != bootstrap_position.uuid && ordinal != bootstrap_node;
            // A start script would bootstrap a second cluster from a member with this flag.
            if needs_sst && before.safe_to_bootstrap != Some(true) {
                return None;
            }
            let seqno = seqno.filter(|_| !needs_sst);

            let uuid = if seqno.is_some() {
                bootstrap_position.uuid
            } else {
                Uuid::nil()
            };
            let after = Grastate {
                uuid,
                seqno,
                safe_to_bootstrap: Some(safe_to_bootstrap),
                ..before.clone()
            };
            (after != before).then_some((
                ordinal,
                GrastateChange {
                    before: Some(before),
                    after: Some(after),
                },
            ))
        })
        .chain(clear_flags_of_other_clusters(
            bootstrap_position.uuid,
            election,
            files,
        ))
        .collect()
}

/// With `safe_to_bootstrap: 1`, the last member of a second cluster would bootstrap that again.
fn clear_flags_of_other_clusters(
    kept: Uuid,
    election: &Election,
    files: &BTreeMap<Ordinal, DataDirState>,
) -> impl Iterator<Item = (Ordinal, GrastateChange)> {
    files.iter().filter_map(move |(ordinal, disk)| {
        let uuid = election.candidates.get(ordinal)?.known_position()?.uuid;
        let before = disk.grastate.parsed()?;
        let change = GrastateChange {
            before: Some(before.clone()),
            after: Some(Grastate {
                safe_to_bootstrap: Some(false),
                ..before.clone()
            }),
        };
        (uuid != kept && before.safe_to_bootstrap == Some(true)).then_some((*ordinal, change))
    })
}
