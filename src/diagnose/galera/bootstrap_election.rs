//! Which member of a Galera cluster that is down may be started first, and what that would lose
//! (safety A1, A3).
//!
//! State UUIDs are compared before seqnos. A position counts only if it comes from a complete data
//! directory. No member is elected while it is unknown whether one has data that all others lack.

mod candidate;
mod exit;
mod operator;
pub mod outside;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use model::cluster::galera::GaleraComponents;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::galera::recovered::RecoveredPosition;
use model::names::Ordinal;
use model::volumes::disk::{DataDirState, ServerProcess, StateFile};

use crate::evidence::exit::{ServerAvailability, server_availability};

use candidate::{ElectionMemberState, ElectionMemberStates};
use outside::ExternalMemberConflict;

pub use candidate::{
    BootstrapDataLoss, BootstrapEligibility, Disqualification, ElectionCandidate,
    GaleraPositionOrigin, GaleraPositionWithOrigin, ReportedPosition,
};
pub use exit::election_exit_code;
pub use operator::OperatorBootstrapChoice;

/// The election of the bootstrap node: the candidates and the outcome.
#[derive(Clone, Debug, PartialEq)]
pub struct Election {
    pub candidates: BTreeMap<Ordinal, ElectionCandidate>,
    pub outcome: ElectionOutcome,
    /// The member that mariadb-operator would bootstrap from, predicted by the rules in its source
    /// code. This is also computed for clusters without the operator.
    pub operator_choice: OperatorBootstrapChoice,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ElectionOutcome {
    /// These members form a primary component. The others join them, and a bootstrap would create a
    /// second cluster (safety A1).
    NotNeeded { primary_members: BTreeSet<Ordinal> },
    /// The member `ordinal` is elected, because bootstrapping from it loses no known data. The
    /// `tied_members` are at the same position.
    Elected {
        ordinal: Ordinal,
        tied_members: BTreeSet<Ordinal>,
    },
    /// No member may be elected, for these reasons.
    Refused(Vec<NoElectionReason>),
}

/// Why no member may be elected as the bootstrap node.
#[derive(Clone, Debug, PartialEq)]
pub enum NoElectionReason {
    /// The PVCs of the cluster could not be listed, so a member with later data might be
    /// overlooked.
    VolumesUnknown(Why),
    /// The servers of these members run, or may run, but do not respond. They may form a primary
    /// component.
    UnresponsiveMembersMayBePrimary(BTreeMap<Ordinal, Why>),
    /// The data directories of these members could not be read.
    DataDirsUnreadable(BTreeMap<Ordinal, Why>),
    /// The members have different state UUIDs, so their seqnos cannot be compared. A bootstrap
    /// would erase the data under all other UUIDs.
    SeveralStateUuids(BTreeMap<Uuid, BTreeSet<Ordinal>>),
    /// The files of these members do not contain their positions.
    PositionUnknown(BTreeSet<Ordinal>),
    /// The members in `ordinals` are not electable, but are ahead of the most advanced electable
    /// member. Electing that member would lose the write sets `first_seqno..=last_seqno`.
    UnelectableMembersAhead {
        ordinals: BTreeSet<Ordinal>,
        best_electable_member: Ordinal,
        first_seqno: u64,
        last_seqno: u64,
    },
    /// No member has a complete data directory from which the cluster could be bootstrapped.
    NoCompleteDirectory,
    /// Members outside of the StatefulSet may be Primary, or have later data.
    MembersOutsideStatefulSet(Vec<ExternalMemberConflict>),
}

/// Elects the member from which to bootstrap the Galera cluster. `recovered` holds the positions
/// that `--wsrep-recover` found, for the members on which it was run.
#[must_use]
pub fn elect_bootstrap_node(
    snapshot: &Snapshot,
    recovered: &BTreeMap<Ordinal, RecoveredPosition>,
) -> Election {
    let participants = snapshot.members.iter().map(|(ordinal, member)| {
        (
            *ordinal,
            ElectionMemberState {
                server: Some(&member.server),
                datadir_state: member.data_dir.as_result(),
                availability: server_availability(snapshot, *ordinal),
            },
        )
    });
    let election = elect_among(snapshot, &participants.collect(), recovered);

    let primary_members: BTreeSet<Ordinal> = GaleraComponents::from_snapshot(snapshot)
        .primary_components()
        .flat_map(|component| &component.ordinals)
        .copied()
        .collect();
    if primary_members.is_empty() {
        election
    } else {
        Election {
            outcome: ElectionOutcome::NotNeeded { primary_members },
            ..election
        }
    }
}

/// Elects the bootstrap node from the data directories of stopped servers. Only the members in
/// `files` and `unread` take part; `unread` says why a directory could not be read.
#[must_use]
pub fn elect_from_files(
    snapshot: &Snapshot,
    files: &BTreeMap<Ordinal, DataDirState>,
    unread: &BTreeMap<Ordinal, Why>,
    recovered: &BTreeMap<Ordinal, RecoveredPosition>,
) -> Election {
    let files: Vec<_> = files
        .iter()
        .map(|(ordinal, disk)| {
            (
                *ordinal,
                DataDirState {
                    process: ServerProcess::NotRunning,
                    ..disk.clone()
                },
            )
        })
        .collect();

    let directories = files
        .iter()
        .map(|(ordinal, disk)| (*ordinal, Ok(disk)))
        .chain(unread.iter().map(|(ordinal, why)| (*ordinal, Err(why))));
    let participants = directories.map(|(ordinal, datadir_state)| {
        (
            ordinal,
            ElectionMemberState {
                server: None,
                datadir_state,
                availability: ServerAvailability::Down,
            },
        )
    });
    let mut election = elect_among(snapshot, &participants.collect(), recovered);
    if let Some(ordinal) = member_that_failed_to_bootstrap(&election) {
        election.outcome = ElectionOutcome::Elected {
            ordinal,
            tied_members: BTreeSet::new(),
        };
    }
    election
}

/// A bootstrap that fails before it serves leaves a new state UUID only in `grastate.dat`. The
/// databases still have one history, so that member can be elected unless another one is ahead.
fn member_that_failed_to_bootstrap(election: &Election) -> Option<Ordinal> {
    let ElectionOutcome::Refused(reasons) = &election.outcome else {
        return None;
    };
    let [NoElectionReason::SeveralStateUuids(histories)] = &reasons[..] else {
        return None;
    };
    election.candidates.iter().find_map(|(ordinal, candidate)| {
        let of_database = candidate.electable_position()?.uuid;
        let is_only_deviation = histories
            .iter()
            .all(|(uuid, members)| *uuid == of_database || members.iter().eq([ordinal]));
        (is_only_deviation && candidate.data_lost_if_elected.is_empty()).then_some(*ordinal)
    })
}

fn elect_among(
    snapshot: &Snapshot,
    participants: &ElectionMemberStates<'_>,
    recovered: &BTreeMap<Ordinal, RecoveredPosition>,
) -> Election {
    let layout = &snapshot.target_workload().pod_layout;
    let mut candidates: BTreeMap<Ordinal, ElectionCandidate> = participants
        .iter()
        .map(|(ordinal, participant)| {
            (
                *ordinal,
                candidate::build_candidate(layout, participant, recovered.get(ordinal)),
            )
        })
        .collect();

    if were_killed_during_ddl(snapshot, participants, &candidates) {
        candidates
            .values_mut()
            .for_each(|candidate| candidate.eligibility = BootstrapEligibility::Eligible);
    }

    mark_canaries_that_lead_without_data(snapshot, participants, &mut candidates);

    let losses: BTreeMap<Ordinal, Vec<BootstrapDataLoss>> = candidates
        .keys()
        .map(|ordinal| (*ordinal, candidate::losses_if_chosen(*ordinal, &candidates)))
        .collect();
    for (ordinal, losses) in losses {
        candidates
            .entry(ordinal)
            .and_modify(|candidate| candidate.data_lost_if_elected = losses);
    }

    let outcome = decide_outcome(snapshot, participants, &candidates);
    let operator_choice = operator::predict_operator_choice(snapshot, participants, recovered);
    Election {
        candidates,
        outcome,
        operator_choice,
    }
}

/// The member that stops last is one seqno ahead, for the departure of the others. If that made a
/// canary the bootstrap node, all members would be upgraded for good (safety L2).
fn mark_canaries_that_lead_without_data(
    snapshot: &Snapshot,
    participants: &ElectionMemberStates<'_>,
    candidates: &mut BTreeMap<Ordinal, ElectionCandidate>,
) {
    let rollout = snapshot.held_rollout(snapshot.target_workload());
    let Some(rollout) = rollout.filter(|rollout| rollout.old.image != rollout.new.image) else {
        return;
    };
    let next_view = (candidates.iter())
        .filter(|(member, _)| rollout.holds_back(**member))
        .filter_map(|(_, candidate)| candidate.electable_position())
        .max_by_key(|position| position.seqno)
        .map(|position| (position.uuid, position.seqno + 1));
    for (member, candidate) in candidates {
        let files = participants[member].datadir_state.ok();
        let view = files.and_then(|files| files.stored_view);
        candidate.leads_without_data = next_view.is_some()
            && view.map(|view| (view.state_uuid, view.seqno)) == next_view
            && candidate.known_position().map(|at| (at.uuid, at.seqno)) == next_view;
    }
}

/// Whether all members were killed while they executed a DDL statement.
///
/// Galera keeps a zero UUID in `grastate.dat` during DDL (seen on 11.8). A zero UUID can also mark
/// data that must not be trusted, but such data comes by a state transfer from another member. So
/// if every member has a zero UUID and still has its `gvwstate.dat`, the cause is DDL.
fn were_killed_during_ddl(
    snapshot: &Snapshot,
    participants: &ElectionMemberStates<'_>,
    candidates: &BTreeMap<Ordinal, ElectionCandidate>,
) -> bool {
    let has_zero_uuid = |candidate: &ElectionCandidate| {
        candidate.eligibility
            == BootstrapEligibility::Disqualified(vec![Disqualification::ZeroUuid])
    };
    // A program that marks data as not to be trusted deletes this file; a server that is killed
    // leaves it.
    let was_killed = |participant: &ElectionMemberState<'_>| {
        participant
            .datadir_state
            .is_ok_and(|disk| disk.gvwstate != StateFile::Absent)
    };
    let has_all_members = snapshot
        .desired_ordinals()
        .all(|ordinal| candidates.contains_key(&ordinal));
    has_all_members
        && candidates.values().all(has_zero_uuid)
        && participants.values().all(was_killed)
}

fn decide_outcome(
    snapshot: &Snapshot,
    participants: &ElectionMemberStates<'_>,
    candidates: &BTreeMap<Ordinal, ElectionCandidate>,
) -> ElectionOutcome {
    let reasons = election_obstacles(snapshot, participants, candidates);
    if !reasons.is_empty() {
        return ElectionOutcome::Refused(reasons);
    }

    let electable_seqnos: BTreeMap<Ordinal, u64> = candidates
        .iter()
        .filter(|(_, candidate)| !candidate.leads_without_data)
        .filter_map(|(ordinal, candidate)| Some((*ordinal, candidate.electable_position()?.seqno)))
        .collect();
    let most_advanced: BTreeSet<Ordinal> = {
        let highest = electable_seqnos.values().max();
        electable_seqnos
            .iter()
            .filter(|(_, seqno)| Some(*seqno) == highest)
            .map(|(ordinal, _)| *ordinal)
            .collect()
    };

    // The older series may be unable to join a canary.
    let rollout = snapshot.held_rollout(snapshot.target_workload());
    let is_canary = |member| (rollout.as_ref()).is_some_and(|rollout| !rollout.holds_back(member));
    let Some(ordinal) = most_advanced.iter().copied().min_by_key(|ordinal| {
        (
            is_canary(*ordinal),
            tie_break_key(*ordinal, &candidates[ordinal]),
        )
    }) else {
        return ElectionOutcome::Refused(vec![NoElectionReason::NoCompleteDirectory]);
    };

    if let Some(ahead) =
        find_unelectable_members_ahead(candidates, ordinal, electable_seqnos[&ordinal])
    {
        return ElectionOutcome::Refused(vec![ahead]);
    }
    ElectionOutcome::Elected {
        ordinal,
        tied_members: most_advanced
            .into_iter()
            .filter(|tied| *tied != ordinal)
            .collect(),
    }
}

/// Returns the reasons why no bootstrap node can be elected: missing information, or positions that
/// cannot be compared.
fn election_obstacles(
    snapshot: &Snapshot,
    participants: &ElectionMemberStates<'_>,
    candidates: &BTreeMap<Ordinal, ElectionCandidate>,
) -> Vec<NoElectionReason> {
    let mut reasons = Vec::new();
    if let Err(why) = snapshot.objects.claims.as_result() {
        reasons.push(NoElectionReason::VolumesUnknown(why.clone()));
    }

    let unresponsive: BTreeMap<Ordinal, Why> = participants
        .iter()
        .filter(|(_, participant)| {
            matches!(
                participant.availability,
                ServerAvailability::Unknown(_) | ServerAvailability::Hung
            )
        })
        .filter_map(|(ordinal, participant)| {
            Some((*ordinal, participant.server?.as_result().err()?.clone()))
        })
        .collect();
    if !unresponsive.is_empty() {
        reasons.push(NoElectionReason::UnresponsiveMembersMayBePrimary(
            unresponsive,
        ));
    }

    let unread = unreadable_candidates(candidates);
    let all_read = unread.is_empty() && snapshot.objects.claims.as_result().is_ok();
    if !unread.is_empty() {
        reasons.push(NoElectionReason::DataDirsUnreadable(unread));
    }

    let mut histories: BTreeMap<Uuid, BTreeSet<Ordinal>> = BTreeMap::new();
    for (ordinal, candidate) in candidates {
        for uuid in &candidate.state_uuids {
            histories.entry(*uuid).or_default().insert(*ordinal);
        }
    }
    if histories.len() > 1 {
        reasons.push(NoElectionReason::SeveralStateUuids(histories));
    }

    if all_read
        && candidates
            .values()
            .all(|candidate| candidate.eligibility != BootstrapEligibility::Eligible)
    {
        reasons.push(NoElectionReason::NoCompleteDirectory);
        return reasons;
    }

    let unknown: BTreeSet<Ordinal> = candidates
        .iter()
        .filter(|(_, candidate)| {
            candidate.may_have_unknown_data()
                && !matches!(
                    candidate.eligibility,
                    BootstrapEligibility::FilesUnreadable(_)
                )
        })
        .map(|(ordinal, _)| *ordinal)
        .collect();
    if !unknown.is_empty() {
        reasons.push(NoElectionReason::PositionUnknown(unknown));
    }

    reasons
}

fn unreadable_candidates(
    candidates: &BTreeMap<Ordinal, ElectionCandidate>,
) -> BTreeMap<Ordinal, Why> {
    let why = |candidate: &ElectionCandidate| match &candidate.eligibility {
        BootstrapEligibility::FilesUnreadable(why) => Some(why.clone()),
        _ => None,
    };
    candidates
        .iter()
        .filter_map(|(ordinal, candidate)| Some((*ordinal, why(candidate)?)))
        .collect()
}

fn find_unelectable_members_ahead(
    candidates: &BTreeMap<Ordinal, ElectionCandidate>,
    best_electable_member: Ordinal,
    seqno: u64,
) -> Option<NoElectionReason> {
    let ahead: BTreeMap<Ordinal, u64> = candidates
        .iter()
        .filter(|(_, candidate)| candidate.may_have_unique_data())
        .filter_map(|(ordinal, candidate)| Some((*ordinal, candidate.data_position()?.seqno)))
        .filter(|(_, other)| *other > seqno)
        .collect();

    let last_seqno = ahead.values().copied().max()?;
    Some(NoElectionReason::UnelectableMembersAhead {
        ordinals: ahead.into_keys().collect(),
        best_electable_member,
        first_seqno: seqno + 1,
        last_seqno,
    })
}

/// The sort key among members at the same position. It prefers a graceful shutdown, then
/// `safe_to_bootstrap: 1`, then the lowest ordinal.
fn tie_break_key(ordinal: Ordinal, candidate: &ElectionCandidate) -> (bool, bool, Ordinal) {
    let is_graceful = candidate
        .known_position()
        .is_some_and(|position| position.origin == GaleraPositionOrigin::Grastate);
    (!is_graceful, !candidate.safe_to_bootstrap, ordinal)
}

impl Election {
    /// Members whose files could not be read, and why.
    #[must_use]
    pub fn unread_members(&self) -> BTreeMap<Ordinal, Why> {
        unreadable_candidates(&self.candidates)
    }

    /// Whether the state files of every member were read, or are known not to exist. Position
    /// recovery must wait for this, because it writes to the data directory (safety A4).
    #[must_use]
    pub fn are_all_files_read(&self) -> bool {
        !self.candidates.is_empty() && self.unread_members().is_empty()
    }

    /// The members on which `--wsrep-recover` still has to run to find their position. Running
    /// servers, incomplete SSTs and empty directories are excluded (safety A4).
    #[must_use]
    pub fn members_needing_position_recovery(&self) -> BTreeSet<Ordinal> {
        let ElectionOutcome::Refused(reasons) = &self.outcome else {
            return BTreeSet::new();
        };

        let unknown_positions = reasons.iter().find_map(|reason| match reason {
            NoElectionReason::PositionUnknown(ordinals) => Some(ordinals),
            _ => None,
        });
        let can_try = |ordinal: &&Ordinal| {
            self.candidates[*ordinal].was_read_while_stopped
                && !self.candidates[*ordinal].was_position_recovery_tried
        };
        unknown_positions
            .into_iter()
            .flatten()
            .filter(can_try)
            .copied()
            .collect()
    }
}
