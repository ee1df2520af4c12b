//! Whether members outside of the StatefulSet forbid a bootstrap (safety A11).

use std::collections::BTreeMap;

use uuid::Uuid;

use crate::decide::exit::{Standing, standing};
use crate::decide::operation::gates::galera;
use crate::model::disk::Disk;
use crate::model::galera::Groups;
use crate::model::gvwstate::same_server;
use crate::model::names::Ordinal;
use crate::model::outside::{OtherSet, OutsideRecord, OutsideVolume};
use crate::model::snapshot::Snapshot;

use super::{Bar, Candidate, Election, ElectionOutcome, PositionSource, ReportedPosition, Trust};

/// The name of a member that only the state files of the others give evidence of.
pub const UNNAMED_MEMBER: &str = "unknown-member";

/// The data that would be bootstrapped, and what the state files show about later members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BootstrapData {
    pub state_uuid: Uuid,
    pub seqno: u64,
    /// See [`Disk::was_alone`].
    pub was_alone: bool,
    pub last_component: LastComponent,
}

/// What the state files of a StatefulSet show about the last primary component of its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LastComponent {
    /// Every member of it was read. Any later component would have needed one of them.
    Read,
    /// `gvwstate.dat` of `ordinal` lists `surplus` more members than the election has candidates.
    Larger {
        ordinal: Ordinal,
        surplus: usize,
    },
    /// All shut down gracefully one after the other, and the last of them was not alone then.
    LeftBehind {
        ordinal: Ordinal,
    },
    Unknown,
}

/// An outside member that forbids the bootstrap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    pub member: String,
    /// Its index in [`crate::model::outside::Outside::sets`].
    pub set: Option<usize>,
    pub kind: ConflictKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConflictKind {
    /// It is in a primary component. `can_join`: that component has all data of this StatefulSet.
    Primary { can_join: bool },
    /// Its server may run, and cannot be queried.
    MayBePrimary,
    /// It is stopped at this higher seqno.
    Ahead { seqno: u64 },
    /// It is stopped with data that is not part of this history: it has another state UUID, or
    /// one of the two was Primary without the other.
    Diverged { state_uuid: Uuid, seqno: u64 },
    /// Why it is a member whose position is unknown.
    Unread(String),
}

/// The outside members, sorted by what they mean for a bootstrap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutsideAssessment {
    pub conflicts: Vec<Conflict>,
    /// Members that were read and are not ahead, with their seqnos.
    pub behind: BTreeMap<String, u64>,
    /// Members that were not read, and were not in the last primary component.
    pub left_earlier: Vec<String>,
}

impl BootstrapData {
    /// `files`: those of the candidates. `was_scaled_to_zero`: the servers were not stopped by a
    /// recovery. A graceful shutdown without a quorum leaves the same files as one beside other
    /// members.
    #[must_use]
    pub fn of(
        ordinal: Ordinal,
        election: &Election,
        files: &BTreeMap<Ordinal, Disk>,
        was_scaled_to_zero: bool,
    ) -> Option<Self> {
        let position = election.candidates.get(&ordinal)?.electable()?;
        Some(Self {
            state_uuid: position.uuid,
            seqno: position.seqno,
            was_alone: files.get(&ordinal).is_some_and(Disk::was_alone),
            last_component: last_component(election, files, was_scaled_to_zero),
        })
    }
}

fn last_component(
    election: &Election,
    files: &BTreeMap<Ordinal, Disk>,
    was_scaled_to_zero: bool,
) -> LastComponent {
    let seqno_of = |ordinal: &Ordinal| Some(election.candidates.get(ordinal)?.electable()?.seqno);
    let highest = files.keys().filter_map(seqno_of).max();
    let most_advanced: Vec<(Ordinal, &Disk)> = files
        .iter()
        .filter(|(ordinal, _)| highest.is_some() && seqno_of(ordinal) == highest)
        .map(|(ordinal, disk)| (*ordinal, disk))
        .collect();

    let is_read = |member: &Uuid| {
        let mut views = files.values().filter_map(|disk| disk.gvwstate.parsed());
        views.any(|view| same_server(view.my_uuid, *member))
    };
    let has_only_read_members = |disk: &Disk| {
        let view = disk.gvwstate.parsed();
        disk.was_alone() || view.is_some_and(|view| view.members.keys().all(is_read))
    };
    if most_advanced
        .iter()
        .any(|(_, disk)| has_only_read_members(disk))
    {
        return LastComponent::Read;
    }

    for (ordinal, disk) in &most_advanced {
        let listed = disk.gvwstate.parsed().map_or(0, |view| view.members.len());
        if listed > election.candidates.len() {
            return LastComponent::Larger {
                ordinal: *ordinal,
                surplus: listed - election.candidates.len(),
            };
        }
    }

    // Members that are terminated at the same moment have equal seqnos, and none of them is marked.
    let has_left_gracefully = |candidate: &Candidate| {
        let position = candidate.electable();
        position.is_some_and(|position| position.from == PositionSource::Grastate)
    };
    match most_advanced[..] {
        [(ordinal, _)]
            if was_scaled_to_zero && election.candidates.values().all(has_left_gracefully) =>
        {
            LastComponent::LeftBehind { ordinal }
        }
        _ => LastComponent::Unknown,
    }
}

/// [`assess_outside`] for the result of an election among the files in the snapshot itself.
#[must_use]
pub fn assess_elected(snapshot: &Snapshot, election: &Election) -> OutsideAssessment {
    let ElectionOutcome::Elected { ordinal, .. } = election.outcome else {
        return OutsideAssessment::default();
    };

    let members = snapshot.members.iter();
    let files = members
        .filter_map(|(ordinal, member)| Some((*ordinal, member.files.known().ok()?.clone())))
        .collect();
    let was_scaled_to_zero = snapshot.objects.stateful_set.replicas == 0;
    BootstrapData::of(ordinal, election, &files, was_scaled_to_zero)
        .map(|own| assess_outside(snapshot, &OutsideRecord::default(), &own))
        .unwrap_or_default()
}

/// Compares every outside member with the data that would be bootstrapped.
#[must_use]
pub fn assess_outside(
    snapshot: &Snapshot,
    record: &OutsideRecord,
    own: &BootstrapData,
) -> OutsideAssessment {
    let mut assessment = OutsideAssessment::default();
    let mut known_members = Vec::new();

    for (index, set) in snapshot.outside.sets.iter().enumerate() {
        for ordinal in set.snapshot.members.keys() {
            let member = set.member_name(*ordinal, &snapshot.target);
            let volume = record.volumes.get(&member).filter(|_| !set.has_pods());
            match compare_member(set, *ordinal, volume, own) {
                Comparison::Unrelated => continue,
                Comparison::WithoutData => {}
                Comparison::Behind(seqno) => drop(assessment.behind.insert(member.clone(), seqno)),
                Comparison::Conflict(kind) => assessment.add(own, &member, Some(index), kind),
            }
            known_members.push(member);
        }
    }

    let named = snapshot.outside.unknown_hosts.iter();
    let named = named.map(|host| (host, "wsrep_cluster_address names it"));
    let in_view = record.last_view.iter();
    let in_view = in_view.map(|name| (name, "it was in the last primary component"));
    for (member, evidence) in named.chain(in_view) {
        if !known_members.contains(member) {
            assessment.add(own, member, None, ConflictKind::Unread(evidence.to_owned()));
            known_members.push(member.clone());
        }
    }

    let explained = known_members.len() + snapshot.outside.arbitrators.max(record.arbitrators);
    let evidence = match own.last_component {
        LastComponent::Larger { ordinal, surplus } if surplus > explained => Some(format!(
            "gvwstate.dat of {} lists {} more than could be read",
            snapshot.pod_name(ordinal),
            surplus - explained
        )),
        LastComponent::LeftBehind { ordinal } if explained == 0 => Some(format!(
            "all members shut down gracefully, {} last, and none has safe_to_bootstrap: 1, so \
             another member stopped later or still runs",
            snapshot.pod_name(ordinal)
        )),
        _ => None,
    };
    if let Some(evidence) = evidence {
        assessment.add(own, UNNAMED_MEMBER, None, ConflictKind::Unread(evidence));
    }
    assessment
}

impl OutsideAssessment {
    fn add(&mut self, own: &BootstrapData, member: &str, set: Option<usize>, kind: ConflictKind) {
        let member = member.to_owned();
        if matches!(kind, ConflictKind::Unread(_)) && own.last_component == LastComponent::Read {
            self.left_earlier.push(member);
        } else {
            self.conflicts.push(Conflict { member, set, kind });
        }
    }

    /// The limit of the election's result, if members were not read.
    #[must_use]
    pub fn caveat(&self) -> Option<String> {
        (!self.left_earlier.is_empty()).then(|| {
            format!(
                "Not read: {}. The state files show that the last primary component continued \
                 without them, so they have later data only if they were bootstrapped separately",
                self.left_earlier.join(", ")
            )
        })
    }
}

enum Comparison {
    /// It belongs to another cluster.
    Unrelated,
    WithoutData,
    Behind(u64),
    Conflict(ConflictKind),
}

fn compare_member(
    set: &OtherSet,
    ordinal: Ordinal,
    volume: Option<&OutsideVolume>,
    own: &BootstrapData,
) -> Comparison {
    let status = galera(&set.snapshot, ordinal).map(|galera| &galera.status);
    let state_uuid = match volume {
        Some(OutsideVolume::At { state_uuid, .. }) => Some(*state_uuid),
        _ => status.map(|status| status.cluster_state_uuid),
    };
    if set.is_presumed && state_uuid.is_some_and(|uuid| uuid != own.state_uuid && !uuid.is_nil()) {
        return Comparison::Unrelated;
    }

    if is_primary(set, ordinal) {
        let has_own_data = state_uuid == Some(own.state_uuid)
            && status.and_then(|status| status.last_committed) >= Some(own.seqno);
        let can_join = has_own_data && !own.was_alone;
        return Comparison::Conflict(ConflictKind::Primary { can_join });
    }
    if matches!(
        standing(&set.snapshot, ordinal),
        Standing::Unseen(_) | Standing::Hung
    ) {
        return Comparison::Conflict(ConflictKind::MayBePrimary);
    }

    let name = &set.snapshot.target.name;
    let kind = match volume {
        None => ConflictKind::Unread(format!("it is a member in StatefulSet {name}")),
        Some(OutsideVolume::Unread(why)) => ConflictKind::Unread(why.clone()),
        Some(OutsideVolume::WithoutData) => return Comparison::WithoutData,
        Some(&OutsideVolume::At {
            state_uuid,
            seqno,
            was_alone,
        }) => {
            // A member that ended alone can only be behind if the other continued without it.
            let ran_apart =
                (seqno > own.seqno && own.was_alone) || (seqno < own.seqno && was_alone);
            if state_uuid != own.state_uuid || ran_apart {
                ConflictKind::Diverged { state_uuid, seqno }
            } else if seqno > own.seqno {
                ConflictKind::Ahead { seqno }
            } else {
                return Comparison::Behind(seqno);
            }
        }
    };
    Comparison::Conflict(kind)
}

/// Whether a member of another StatefulSet is in a primary component.
#[must_use]
pub fn is_primary(set: &OtherSet, ordinal: Ordinal) -> bool {
    let groups = Groups::of(&set.snapshot);
    let mut components = groups.primaries();
    components.any(|component| component.ordinals.contains(&ordinal))
}

impl Conflict {
    /// Whether a bootstrap could create a second primary component. No accepted loss allows that.
    #[must_use]
    pub const fn may_be_primary(&self) -> bool {
        matches!(
            self.kind,
            ConflictKind::Primary { .. } | ConflictKind::MayBePrimary
        )
    }

    /// One clause about the member, for messages.
    #[must_use]
    pub fn describe(&self) -> String {
        let member = match self.member.as_str() {
            UNNAMED_MEMBER => "an unknown member",
            member => member,
        };
        match &self.kind {
            ConflictKind::Primary { .. } => format!("{member} is in a primary component"),
            ConflictKind::MayBePrimary => {
                format!("{member} could not be queried and may be Primary")
            }
            ConflictKind::Ahead { seqno } => format!("{member} is more advanced, at seqno {seqno}"),
            ConflictKind::Diverged { state_uuid, seqno } => {
                format!("{member} ran separately, up to {state_uuid}:{seqno}")
            }
            ConflictKind::Unread(why) => {
                format!("{member} was not read and may have later data ({why})")
            }
        }
    }
}

impl Candidate {
    /// This candidate as a member outside of the StatefulSet that is recovered.
    #[must_use]
    pub fn as_outside_volume(&self, disk: Option<&Disk>) -> OutsideVolume {
        let lacks_galera =
            matches!(&self.trust, Trust::Never(bars) if bars.contains(&Bar::NoGrastate));
        match (&self.trust, &self.position) {
            _ if !self.counts() || lacks_galera => OutsideVolume::WithoutData,
            (Trust::Unread(why), _) => OutsideVolume::Unread(why.to_string()),
            (_, ReportedPosition::At(position)) => OutsideVolume::At {
                state_uuid: position.uuid,
                seqno: position.seqno,
                was_alone: disk.is_some_and(Disk::was_alone),
            },
            (_, ReportedPosition::Unknown(why)) => OutsideVolume::Unread(why.clone()),
            (_, ReportedPosition::None) if self.hides() => {
                OutsideVolume::Unread("its database has no position".to_owned())
            }
            (_, ReportedPosition::None) => OutsideVolume::WithoutData,
        }
    }
}
