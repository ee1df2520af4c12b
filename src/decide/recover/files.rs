//! What follows from the data directories of a cluster that is down: the election, and what is
//! written to `grastate.dat` so that the elected member bootstraps the cluster and the others join
//! by IST.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use crate::decide::election::{Election, ElectionCandidate, SourcedPosition, elect_from_files};
use crate::decide::helper::GrastateChange;
use crate::model::disk::{Disk, StateFile};
use crate::model::grastate::Grastate;
use crate::model::names::Ordinal;
use crate::model::recovered::RecoveredPosition;
use crate::model::snapshot::Snapshot;

/// Holds the election among files that were read while no server ran. `files` has every ordinal
/// that counts.
#[must_use]
pub fn elect_at_rest(
    snapshot: &Snapshot,
    files: &BTreeMap<Ordinal, Disk>,
    recovered: &BTreeMap<Ordinal, RecoveredPosition>,
) -> Election {
    elect_from_files(snapshot, files, &BTreeMap::new(), recovered)
}

/// The members that are behind the bootstrap node, and were alone in a primary component when they
/// ended. Either the others continued without them, or they were told to continue without the
/// others. Write sets with the same seqnos may then differ (safety A9).
#[must_use]
pub fn possibly_diverged_members(
    bootstrap_node: SourcedPosition,
    election: &Election,
    files: &BTreeMap<Ordinal, Disk>,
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

/// The changes to `grastate.dat` before the bootstrap node starts (safety A5).
///
/// The bootstrap node gets its own position, so that the state UUID stays. The others with that
/// state UUID get their recovered positions, so that they need no SST. A member loses its position,
/// and so takes an SST, if it is ahead of the bootstrap node because the user chose so, or if it
/// may have been Primary without it.
///
/// Files that are already correct are not changed. Nor is a file with a zero UUID: its server was
/// killed during DDL, which may have left its tables in another state.
#[must_use]
pub fn plan_grastate_changes(
    bootstrap_node: Ordinal,
    election: &Election,
    files: &BTreeMap<Ordinal, Disk>,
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
            if before.uuid.is_nil() && ordinal != bootstrap_node {
                return None;
            }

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
        .collect()
}
