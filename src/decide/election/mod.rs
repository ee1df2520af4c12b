//! Which member of a Galera cluster that is down may be started first, and what that would lose (safety A1, A3).
//!
//! State UUIDs are compared before seqnos. A position counts only from a complete data directory. If a member may have data that no other
//! one has, and that is unknown, none is elected.

mod candidate;
mod exit;
mod operator;
pub mod outside;
#[cfg(test)]
mod properties;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use crate::decide::exit::{Standing, standing};
use crate::model::disk::{Disk, ServerProcess, StateFile};
use crate::model::fact::Why;
use crate::model::galera::Groups;
use crate::model::names::Ordinal;
use crate::model::recovered::Recovered;
use crate::model::snapshot::Snapshot;

use candidate::{Participant, Participants};
use outside::Conflict;

pub use candidate::{At, Bar, Candidate, CandidateLoss, PositionSource, ReportedPosition, Trust};
pub use exit::exit;
pub use operator::OperatorChoice;

/// The candidates and the result.
#[derive(Clone, Debug, PartialEq)]
pub struct Election {
    pub candidates: BTreeMap<Ordinal, Candidate>,
    pub outcome: ElectionOutcome,
    /// The member that mariadb-operator would start first, by the rules in its source code, whether it manages this cluster or not.
    pub operator: OperatorChoice,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ElectionOutcome {
    /// These form a primary component. The others join them, and a bootstrap would create a second cluster (safety A1).
    NotNeeded { primary: BTreeSet<Ordinal> },
    /// Starting `ordinal` loses nothing that is known. `tied` are at the same position.
    Elected {
        ordinal: Ordinal,
        tied: BTreeSet<Ordinal>,
    },
    /// None may be elected.
    Refused(Vec<NoElectionReason>),
}

/// Why none may be elected.
#[derive(Clone, Debug, PartialEq)]
pub enum NoElectionReason {
    /// It is not known which volumes exist.
    VolumesUnseen(Why),
    /// Servers run there, or may run, that do not respond: they may be a primary component.
    MayBePrimary(BTreeMap<Ordinal, Why>),
    /// It is unknown what these contain.
    Unread(BTreeMap<Ordinal, Why>),
    /// There is more than one state UUID: seqnos cannot be compared, and the data of the members that are not elected is erased.
    Histories(BTreeMap<Uuid, BTreeSet<Ordinal>>),
    /// The files of these do not contain their position.
    PositionUnknown(BTreeSet<Ordinal>),
    /// These may not be elected, and have more than the best one that may be: write sets `from..=to`.
    DistrustedAhead {
        ordinals: BTreeSet<Ordinal>,
        best: Ordinal,
        from: u64,
        to: u64,
    },
    /// No data directory is complete.
    NoneComplete,
    /// Members outside of the StatefulSet may be Primary, or have later data.
    OutsideMembers(Vec<Conflict>),
}

/// The election among all members of the snapshot. `recovered`: the results of position recovery, where it was run.
#[must_use]
pub fn elect(seen: &Snapshot, recovered: &BTreeMap<Ordinal, Recovered>) -> Election {
    let participants = seen.members.iter().map(|(ordinal, member)| {
        (
            *ordinal,
            Participant {
                server: Some(&member.server),
                files: member.files.known(),
                standing: standing(seen, *ordinal),
            },
        )
    });
    let election = among(seen, &participants.collect(), recovered);
    let primary: BTreeSet<Ordinal> = Groups::of(seen)
        .primaries()
        .flat_map(|component| &component.ordinals)
        .copied()
        .collect();
    if primary.is_empty() {
        election
    } else {
        Election {
            outcome: ElectionOutcome::NotNeeded { primary },
            ..election
        }
    }
}

/// The election among data directories that were read while no server ran, and those that could not be read. No other ordinal counts.
#[must_use]
pub fn elect_files(
    seen: &Snapshot,
    files: &BTreeMap<Ordinal, Disk>,
    unread: &BTreeMap<Ordinal, Why>,
    recovered: &BTreeMap<Ordinal, Recovered>,
) -> Election {
    let files: Vec<_> = files
        .iter()
        .map(|(ordinal, disk)| {
            (
                *ordinal,
                Disk {
                    process: ServerProcess::None,
                    ..disk.clone()
                },
            )
        })
        .collect();
    let all = files
        .iter()
        .map(|(ordinal, disk)| (*ordinal, Ok(disk)))
        .chain(unread.iter().map(|(ordinal, why)| (*ordinal, Err(why))));
    let participants = all.map(|(ordinal, files)| {
        (
            ordinal,
            Participant {
                server: None,
                files,
                standing: Standing::Down,
            },
        )
    });
    among(seen, &participants.collect(), recovered)
}

fn among(
    seen: &Snapshot,
    participants: &Participants<'_>,
    recovered: &BTreeMap<Ordinal, Recovered>,
) -> Election {
    let layout = &seen.objects.stateful_set.layout;
    let mut candidates: BTreeMap<Ordinal, Candidate> = participants
        .iter()
        .map(|(ordinal, participant)| {
            (
                *ordinal,
                candidate::of(layout, participant, recovered.get(ordinal)),
            )
        })
        .collect();
    if ended_in_ddl(seen, participants, &candidates) {
        candidates
            .values_mut()
            .for_each(|candidate| candidate.trust = Trust::Whole);
    }
    let losses: BTreeMap<Ordinal, Vec<CandidateLoss>> = candidates
        .keys()
        .map(|ordinal| (*ordinal, candidate::losses(*ordinal, &candidates)))
        .collect();
    for (ordinal, losses) in losses {
        candidates
            .entry(ordinal)
            .and_modify(|candidate| candidate.losses = losses);
    }
    let outcome = outcome(seen, participants, &candidates);
    let operator = operator::choice(seen, participants, recovered);
    Election {
        candidates,
        outcome,
        operator,
    }
}

/// Galera keeps a zero UUID in `grastate.dat` while it executes DDL (11.8, seen). On one member this cannot be told from data that must not be
/// trusted, but such data has got there by a transfer from another member: if all have it, they were killed during such a statement.
fn ended_in_ddl(
    seen: &Snapshot,
    participants: &Participants<'_>,
    candidates: &BTreeMap<Ordinal, Candidate>,
) -> bool {
    let is_zero = |candidate: &Candidate| candidate.trust == Trust::Never(vec![Bar::ZeroUuid]);
    // A program that marks data as not to be trusted deletes this file; a server that is killed leaves it.
    let was_killed = |participant: &Participant<'_>| {
        participant
            .files
            .is_ok_and(|disk| disk.gvwstate != StateFile::Absent)
    };
    let are_all = seen
        .objects
        .stateful_set
        .wanted()
        .all(|ordinal| candidates.contains_key(&ordinal));
    are_all
        && !candidates.is_empty()
        && candidates.values().all(is_zero)
        && participants.values().all(was_killed)
}

fn outcome(
    seen: &Snapshot,
    participants: &Participants<'_>,
    candidates: &BTreeMap<Ordinal, Candidate>,
) -> ElectionOutcome {
    let reasons = obstacles(seen, participants, candidates);
    if !reasons.is_empty() {
        return ElectionOutcome::Refused(reasons);
    }
    let whole: BTreeMap<Ordinal, u64> = candidates
        .iter()
        .filter_map(|(ordinal, candidate)| Some((*ordinal, candidate.electable()?.seqno)))
        .collect();
    let best: BTreeSet<Ordinal> = {
        let highest = whole.values().max();
        whole
            .iter()
            .filter(|(_, seqno)| Some(*seqno) == highest)
            .map(|(ordinal, _)| *ordinal)
            .collect()
    };
    let Some(ordinal) = best
        .iter()
        .copied()
        .min_by_key(|ordinal| preference(*ordinal, &candidates[ordinal]))
    else {
        return ElectionOutcome::Refused(vec![NoElectionReason::NoneComplete]);
    };
    if let Some(ahead) = distrusted_ahead(candidates, ordinal, whole[&ordinal]) {
        return ElectionOutcome::Refused(vec![ahead]);
    }
    ElectionOutcome::Elected {
        ordinal,
        tied: best.into_iter().filter(|tied| *tied != ordinal).collect(),
    }
}

/// Everything that prevents an election because it is unknown or cannot be compared.
fn obstacles(
    seen: &Snapshot,
    participants: &Participants<'_>,
    candidates: &BTreeMap<Ordinal, Candidate>,
) -> Vec<NoElectionReason> {
    let mut reasons = Vec::new();
    if let Err(why) = seen.objects.claims.known() {
        reasons.push(NoElectionReason::VolumesUnseen(why.clone()));
    }
    let hidden: BTreeMap<Ordinal, Why> = participants
        .iter()
        .filter(|(_, participant)| {
            matches!(participant.standing, Standing::Unseen(_) | Standing::Hung)
        })
        .filter_map(|(ordinal, participant)| {
            Some((*ordinal, participant.server?.known().err()?.clone()))
        })
        .collect();
    if !hidden.is_empty() {
        reasons.push(NoElectionReason::MayBePrimary(hidden));
    }
    let unread = unread(candidates);
    let all_read = unread.is_empty() && seen.objects.claims.known().is_ok();
    if !unread.is_empty() {
        reasons.push(NoElectionReason::Unread(unread));
    }
    let mut histories: BTreeMap<Uuid, BTreeSet<Ordinal>> = BTreeMap::new();
    for (ordinal, candidate) in candidates {
        for uuid in &candidate.histories {
            histories.entry(*uuid).or_default().insert(*ordinal);
        }
    }
    if histories.len() > 1 {
        reasons.push(NoElectionReason::Histories(histories));
    }
    if all_read
        && candidates
            .values()
            .all(|candidate| candidate.trust != Trust::Whole)
    {
        reasons.push(NoElectionReason::NoneComplete);
        return reasons;
    }
    let unknown: BTreeSet<Ordinal> = candidates
        .iter()
        .filter(|(_, candidate)| candidate.hides() && !matches!(candidate.trust, Trust::Unread(_)))
        .map(|(ordinal, _)| *ordinal)
        .collect();
    if !unknown.is_empty() {
        reasons.push(NoElectionReason::PositionUnknown(unknown));
    }
    reasons
}

fn unread(candidates: &BTreeMap<Ordinal, Candidate>) -> BTreeMap<Ordinal, Why> {
    let why = |candidate: &Candidate| match &candidate.trust {
        Trust::Unread(why) => Some(why.clone()),
        _ => None,
    };
    candidates
        .iter()
        .filter_map(|(ordinal, candidate)| Some((*ordinal, why(candidate)?)))
        .collect()
}

fn distrusted_ahead(
    candidates: &BTreeMap<Ordinal, Candidate>,
    best: Ordinal,
    seqno: u64,
) -> Option<NoElectionReason> {
    let ahead: BTreeMap<Ordinal, u64> = candidates
        .iter()
        .filter(|(_, candidate)| candidate.counts())
        .filter_map(|(ordinal, candidate)| Some((*ordinal, candidate.at()?.seqno)))
        .filter(|(_, other)| *other > seqno)
        .collect();
    let to = ahead.values().copied().max()?;
    Some(NoElectionReason::DistrustedAhead {
        ordinals: ahead.into_keys().collect(),
        best,
        from: seqno + 1,
        to,
    })
}

/// Among equals: first those that shut down gracefully, then the one that left last, then the lowest ordinal.
fn preference(ordinal: Ordinal, candidate: &Candidate) -> (bool, bool, Ordinal) {
    let clean = candidate
        .at()
        .is_some_and(|at| at.from == PositionSource::Grastate);
    (!clean, !candidate.safe_to_bootstrap, ordinal)
}

impl Election {
    /// Members whose files could not be read, and why.
    #[must_use]
    pub fn unread(&self) -> BTreeMap<Ordinal, Why> {
        unread(&self.candidates)
    }

    /// Whether the files of each member were read, or are known not to exist. Before that, no position may be recovered, because that
    /// writes (safety A4).
    #[must_use]
    pub fn all_read(&self) -> bool {
        !self.candidates.is_empty() && self.unread().is_empty()
    }

    /// Members whose position only a recovery can show, and where it was not tried: not beside a running server, nor in an incomplete SST
    /// or an empty directory (safety A4).
    #[must_use]
    pub fn to_recover(&self) -> BTreeSet<Ordinal> {
        let ElectionOutcome::Refused(reasons) = &self.outcome else {
            return BTreeSet::new();
        };
        let hidden = reasons.iter().find_map(|reason| match reason {
            NoElectionReason::PositionUnknown(ordinals) => Some(ordinals),
            _ => None,
        });
        let to_try = |ordinal: &&Ordinal| {
            self.candidates[*ordinal].is_at_rest && !self.candidates[*ordinal].recovery_tried
        };
        hidden
            .into_iter()
            .flatten()
            .filter(to_try)
            .copied()
            .collect()
    }
}
