//! What follows from the data directories of a cluster that is down: the election, and what is written to `grastate.dat` so that the
//! elected member bootstraps the cluster and the others join by IST.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use crate::decide::election::{At, Candidate, Election, elect_files};
use crate::decide::helper::StateChange;
use crate::model::disk::{Disk, StateFile};
use crate::model::grastate::Grastate;
use crate::model::names::Ordinal;
use crate::model::recovered::Recovered;
use crate::model::snapshot::Snapshot;

/// The election among files that were read while no server ran. `files` has every ordinal that counts.
#[must_use]
pub fn elect_at_rest(
    seen: &Snapshot,
    files: &BTreeMap<Ordinal, Disk>,
    recovered: &BTreeMap<Ordinal, Recovered>,
) -> Election {
    elect_files(seen, files, &BTreeMap::new(), recovered)
}

/// Members that were alone in a primary component when they ended, and that are behind the bootstrap node. The others continued without
/// them, or they were told to continue without the others. Then write sets with the same numbers may differ (safety A9).
#[must_use]
pub fn were_apart(
    bootstrap_node: At,
    election: &Election,
    files: &BTreeMap<Ordinal, Disk>,
) -> BTreeSet<Ordinal> {
    let behind = |ordinal: &Ordinal| {
        let at = election.candidates.get(ordinal).and_then(Candidate::at);
        at.is_some_and(|at| at.uuid == bootstrap_node.uuid && at.seqno < bootstrap_node.seqno)
    };
    files
        .iter()
        .filter(|(ordinal, disk)| disk.was_alone() && behind(ordinal))
        .map(|(ordinal, _)| *ordinal)
        .collect()
}

/// What to write before the bootstrap node starts (safety A5): its own position, so that the state UUID stays, and the recovered positions
/// of the others with that state UUID, so that they need no SST. A member that is ahead of it because the user chose so, or that may have
/// been Primary apart from it, loses its position, so that it takes an SST. Files that already say so are not changed. One with a zero UUID
/// stays as it is: its server was killed during DDL, which may have left its tables in another state.
#[must_use]
pub fn writes(
    bootstrap_node: Ordinal,
    election: &Election,
    files: &BTreeMap<Ordinal, Disk>,
) -> BTreeMap<Ordinal, StateChange> {
    let Some(at) = election
        .candidates
        .get(&bootstrap_node)
        .and_then(|candidate| candidate.electable())
    else {
        return BTreeMap::new();
    };
    // No file shows which members were in that component with it: any member behind the bootstrap node may have been.
    let apart = !were_apart(at, election, files).is_empty();
    let wanted = election
        .candidates
        .iter()
        .filter_map(|(ordinal, candidate)| {
            let own = candidate.electable().filter(|own| own.uuid == at.uuid)?;
            let follows = own.seqno == at.seqno || (own.seqno < at.seqno && !apart);
            Some((
                *ordinal,
                Some(own.seqno).filter(|_| follows),
                *ordinal == bootstrap_node,
            ))
        });
    wanted
        .filter_map(|(ordinal, seqno, safe)| {
            let before = match &files.get(&ordinal)?.grastate {
                StateFile::Parsed(state) => state.clone(),
                StateFile::Absent | StateFile::Empty | StateFile::Malformed { .. } => return None,
            };
            // If only the seqno were removed, a start script that recovers positions would restore it, and the server would abort
            // ("Reversing history", 11.8). Only a zero UUID makes it request an SST.
            if before.uuid.is_nil() && ordinal != bootstrap_node {
                return None;
            }
            let uuid = if seqno.is_some() {
                at.uuid
            } else {
                Uuid::nil()
            };
            let after = Grastate {
                uuid,
                seqno,
                safe_to_bootstrap: Some(safe),
                ..before.clone()
            };
            (after != before).then_some((
                ordinal,
                StateChange {
                    before: Some(before),
                    after: Some(after),
                },
            ))
        })
        .collect()
}
