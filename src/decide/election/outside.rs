//! Whether members outside of the StatefulSet forbid a bootstrap (safety A11).

use std::collections::BTreeMap;

use uuid::Uuid;

use crate::decide::exit::{ServerAvailability, server_availability};
use crate::model::disk::Disk;
use crate::model::galera::GaleraComponents;
use crate::model::gvwstate::is_same_server;
use crate::model::member_lookup::galera_state_of;
use crate::model::names::Ordinal;
use crate::model::outside::{OtherStatefulSet, OutsideRecord, OutsideVolume};
use crate::model::snapshot::Snapshot;

use super::{
    DirectoryTrust, Disqualification, Election, ElectionCandidate, ElectionOutcome, PositionSource,
    ReportedPosition,
};

/// The placeholder name for a member whose existence is known only from the state files of the
/// others.
pub const UNNAMED_MEMBER: &str = "unknown-member";

/// The data that would be bootstrapped, and what the state files show about later members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BootstrapData {
    pub state_uuid: Uuid,
    pub seqno: u64,
    /// Whether the member was alone in its primary component when it ended. See
    /// [`Disk::was_alone`].
    pub was_alone: bool,
    pub last_component: LastComponent,
}

/// What the state files of a StatefulSet show about the last primary component of its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LastComponent {
    /// Every member of the last primary component was read. Any later component would have needed
    /// one of them.
    AllMembersRead,
    /// `gvwstate.dat` of `ordinal` lists `surplus` more members than the election has candidates.
    HasMoreMembers {
        ordinal: Ordinal,
        surplus: usize,
    },
    /// All members shut down gracefully one after the other, and the last of them, `ordinal`, was
    /// not alone at that time.
    LastWasNotAlone {
        ordinal: Ordinal,
    },
    Unknown,
}

/// An outside member that forbids the bootstrap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutsideConflict {
    pub member: String,
    /// The index of the member's StatefulSet in
    /// [`crate::model::outside_members::Outside::other_sets`].
    pub set_index: Option<usize>,
    pub kind: OutsideConflictKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OutsideConflictKind {
    /// The member is in a primary component. `can_join` is true if that component has all data of
    /// this StatefulSet.
    Primary { can_join: bool },
    /// The member's server may be running, but cannot be queried.
    MayBePrimary,
    /// The member is stopped at this higher seqno.
    Ahead { seqno: u64 },
    /// The member is stopped with data that is not part of this history: it has another state UUID,
    /// or one of the two was Primary without the other.
    Diverged { state_uuid: Uuid, seqno: u64 },
    /// The member's position is unknown. The text says why it counts as a member, or why it was not
    /// read.
    Unread(String),
}

/// The outside members, sorted by what they mean for a bootstrap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutsideAssessment {
    pub conflicts: Vec<OutsideConflict>,
    /// Members that were read and are not ahead, with their seqnos.
    pub members_behind: BTreeMap<String, u64>,
    /// Members that were not read, and were not in the last primary component.
    pub former_members: Vec<String>,
}

impl BootstrapData {
    /// The data of the member `ordinal`, if it is electable. `files` are those of the candidates.
    /// `was_scaled_to_zero` means that the servers were not stopped by a recovery: a graceful
    /// shutdown without a quorum leaves the same files as one while other members run.
    #[must_use]
    pub fn from_candidate(
        ordinal: Ordinal,
        election: &Election,
        files: &BTreeMap<Ordinal, Disk>,
        was_scaled_to_zero: bool,
    ) -> Option<Self> {
        let position = election.candidates.get(&ordinal)?.electable_position()?;
        Some(Self {
            state_uuid: position.uuid,
            seqno: position.seqno,
            was_alone: files.get(&ordinal).is_some_and(Disk::was_sole_member),
            last_component: infer_last_component(election, files, was_scaled_to_zero),
        })
    }
}

fn infer_last_component(
    election: &Election,
    files: &BTreeMap<Ordinal, Disk>,
    was_scaled_to_zero: bool,
) -> LastComponent {
    let seqno_of = |ordinal: &Ordinal| {
        Some(
            election
                .candidates
                .get(ordinal)?
                .electable_position()?
                .seqno,
        )
    };
    let highest = files.keys().filter_map(seqno_of).max();
    let most_advanced: Vec<(Ordinal, &Disk)> = files
        .iter()
        .filter(|(ordinal, _)| highest.is_some() && seqno_of(ordinal) == highest)
        .map(|(ordinal, disk)| (*ordinal, disk))
        .collect();

    let is_read = |member: &Uuid| {
        let mut views = files.values().filter_map(|disk| disk.gvwstate.parsed());
        views.any(|view| is_same_server(view.my_uuid, *member))
    };
    let has_only_read_members = |disk: &Disk| {
        let view = disk.gvwstate.parsed();
        disk.was_sole_member() || view.is_some_and(|view| view.members.keys().all(is_read))
    };
    if most_advanced
        .iter()
        .any(|(_, disk)| has_only_read_members(disk))
    {
        return LastComponent::AllMembersRead;
    }

    for (ordinal, disk) in &most_advanced {
        let listed = disk.gvwstate.parsed().map_or(0, |view| view.members.len());
        if listed > election.candidates.len() {
            return LastComponent::HasMoreMembers {
                ordinal: *ordinal,
                surplus: listed - election.candidates.len(),
            };
        }
    }

    // Members that are terminated at the same moment have equal seqnos, and none of them is marked.
    let has_left_gracefully = |candidate: &ElectionCandidate| {
        let position = candidate.electable_position();
        position.is_some_and(|position| position.source == PositionSource::Grastate)
    };
    match most_advanced[..] {
        [(ordinal, _)]
            if was_scaled_to_zero && election.candidates.values().all(has_left_gracefully) =>
        {
            LastComponent::LastWasNotAlone { ordinal }
        }
        _ => LastComponent::Unknown,
    }
}

/// Runs [`assess_outside_members`] for the member that was elected from the files in the snapshot.
#[must_use]
pub fn assess_outside_for_elected(snapshot: &Snapshot, election: &Election) -> OutsideAssessment {
    let ElectionOutcome::Elected { ordinal, .. } = election.outcome else {
        return OutsideAssessment::default();
    };

    let members = snapshot.members.iter();
    let files = members
        .filter_map(|(ordinal, member)| Some((*ordinal, member.files.known().ok()?.clone())))
        .collect();
    let was_scaled_to_zero = snapshot.objects.stateful_set.replicas == 0;
    BootstrapData::from_candidate(ordinal, election, &files, was_scaled_to_zero)
        .map(|bootstrap_data| {
            assess_outside_members(snapshot, &OutsideRecord::default(), &bootstrap_data)
        })
        .unwrap_or_default()
}

/// Compares every outside member with the data that would be bootstrapped.
#[must_use]
pub fn assess_outside_members(
    snapshot: &Snapshot,
    record: &OutsideRecord,
    bootstrap_data: &BootstrapData,
) -> OutsideAssessment {
    let mut assessment = OutsideAssessment::default();
    let mut known_members = Vec::new();

    for (index, set) in snapshot.outside_members.other_sets.iter().enumerate() {
        for ordinal in set.snapshot.members.keys() {
            let member = set.member_name(*ordinal, &snapshot.target);
            let volume = record.volumes.get(&member).filter(|_| !set.has_pods());
            match compare_member(set, *ordinal, volume, bootstrap_data) {
                OutsideComparison::Unrelated => continue,
                OutsideComparison::WithoutData => {}
                OutsideComparison::Behind(seqno) => {
                    assessment.members_behind.insert(member.clone(), seqno);
                }
                OutsideComparison::OutsideConflict(kind) => {
                    assessment.add_conflict(bootstrap_data, &member, Some(index), kind);
                }
            }
            known_members.push(member);
        }
    }

    let named_hosts = snapshot.outside_members.unknown_hosts.iter();
    let named_hosts = named_hosts.map(|host| (host, "wsrep_cluster_address names it"));
    let in_view = record.last_view.iter();
    let in_view = in_view.map(|name| (name, "it was in the last primary component"));
    for (member, evidence) in named_hosts.chain(in_view) {
        if !known_members.contains(member) {
            assessment.add_conflict(
                bootstrap_data,
                member,
                None,
                OutsideConflictKind::Unread(evidence.to_owned()),
            );
            known_members.push(member.clone());
        }
    }

    let explained_count = known_members.len()
        + snapshot
            .outside_members
            .arbitrator_count
            .max(record.arbitrator_count);
    let evidence = match bootstrap_data.last_component {
        LastComponent::HasMoreMembers { ordinal, surplus } if surplus > explained_count => {
            Some(format!(
                "gvwstate.dat of {} lists {} more than could be read",
                snapshot.pod_name(ordinal),
                surplus - explained_count
            ))
        }
        LastComponent::LastWasNotAlone { ordinal } if explained_count == 0 => Some(format!(
            "all members shut down gracefully, {} last, and none has safe_to_bootstrap: 1, so \
             another member stopped later or still runs",
            snapshot.pod_name(ordinal)
        )),
        _ => None,
    };
    if let Some(evidence) = evidence {
        assessment.add_conflict(
            bootstrap_data,
            UNNAMED_MEMBER,
            None,
            OutsideConflictKind::Unread(evidence),
        );
    }

    assessment
}

impl OutsideAssessment {
    fn add_conflict(
        &mut self,
        bootstrap_data: &BootstrapData,
        member: &str,
        set_index: Option<usize>,
        kind: OutsideConflictKind,
    ) {
        let member = member.to_owned();
        if matches!(kind, OutsideConflictKind::Unread(_))
            && bootstrap_data.last_component == LastComponent::AllMembersRead
        {
            self.former_members.push(member);
        } else {
            self.conflicts.push(OutsideConflict {
                member,
                set_index,
                kind,
            });
        }
    }

    /// A warning to show with the result of the election, if some members were not read.
    #[must_use]
    pub fn caveat(&self) -> Option<String> {
        (!self.former_members.is_empty()).then(|| {
            format!(
                "Not read: {}. The state files show that the last primary component continued \
                 without them, so they have later data only if they were bootstrapped separately",
                self.former_members.join(", ")
            )
        })
    }
}

enum OutsideComparison {
    /// The member belongs to another cluster.
    Unrelated,
    WithoutData,
    Behind(u64),
    OutsideConflict(OutsideConflictKind),
}

fn compare_member(
    set: &OtherStatefulSet,
    ordinal: Ordinal,
    volume: Option<&OutsideVolume>,
    bootstrap_data: &BootstrapData,
) -> OutsideComparison {
    let status = galera_state_of(&set.snapshot, ordinal).map(|galera| &galera.status);
    let state_uuid = match volume {
        Some(OutsideVolume::AtPosition { state_uuid, .. }) => Some(*state_uuid),
        _ => status.map(|status| status.cluster_state_uuid),
    };
    if set.is_presumed
        && state_uuid.is_some_and(|uuid| uuid != bootstrap_data.state_uuid && !uuid.is_nil())
    {
        return OutsideComparison::Unrelated;
    }

    if is_in_primary_component(set, ordinal) {
        let has_own_data = state_uuid == Some(bootstrap_data.state_uuid)
            && status.and_then(|status| status.last_committed) >= Some(bootstrap_data.seqno);
        let can_join = has_own_data && !bootstrap_data.was_alone;
        return OutsideComparison::OutsideConflict(OutsideConflictKind::Primary { can_join });
    }
    if matches!(
        server_availability(&set.snapshot, ordinal),
        ServerAvailability::Unknown(_) | ServerAvailability::Hung
    ) {
        return OutsideComparison::OutsideConflict(OutsideConflictKind::MayBePrimary);
    }

    let name = &set.snapshot.target.name;
    let kind = match volume {
        None => OutsideConflictKind::Unread(format!("it is a member in StatefulSet {name}")),
        Some(OutsideVolume::PositionUnknown(why)) => OutsideConflictKind::Unread(why.clone()),
        Some(OutsideVolume::WithoutData) => return OutsideComparison::WithoutData,
        Some(&OutsideVolume::AtPosition {
            state_uuid,
            seqno,
            was_sole_member,
        }) => {
            // A member that ended alone can only be behind if the other continued without it.
            let ran_apart = (seqno > bootstrap_data.seqno && bootstrap_data.was_alone)
                || (seqno < bootstrap_data.seqno && was_sole_member);
            if state_uuid != bootstrap_data.state_uuid || ran_apart {
                OutsideConflictKind::Diverged { state_uuid, seqno }
            } else if seqno > bootstrap_data.seqno {
                OutsideConflictKind::Ahead { seqno }
            } else {
                return OutsideComparison::Behind(seqno);
            }
        }
    };
    OutsideComparison::OutsideConflict(kind)
}

/// Whether a member of another StatefulSet is in a primary component.
#[must_use]
pub fn is_in_primary_component(set: &OtherStatefulSet, ordinal: Ordinal) -> bool {
    let groups = GaleraComponents::from_snapshot(&set.snapshot);
    let mut components = groups.primary_components();
    components.any(|component| component.ordinals.contains(&ordinal))
}

impl OutsideConflict {
    /// Whether a bootstrap could create a second primary component. Accepting a data loss never
    /// allows that.
    #[must_use]
    pub const fn may_be_primary(&self) -> bool {
        matches!(
            self.kind,
            OutsideConflictKind::Primary { .. } | OutsideConflictKind::MayBePrimary
        )
    }

    /// A clause that describes the conflict, for messages.
    #[must_use]
    pub fn describe(&self) -> String {
        let member = match self.member.as_str() {
            UNNAMED_MEMBER => "an unknown member",
            member => member,
        };
        match &self.kind {
            OutsideConflictKind::Primary { .. } => format!("{member} is in a primary component"),
            OutsideConflictKind::MayBePrimary => {
                format!("{member} could not be queried and may be Primary")
            }
            OutsideConflictKind::Ahead { seqno } => {
                format!("{member} is more advanced, at seqno {seqno}")
            }
            OutsideConflictKind::Diverged { state_uuid, seqno } => {
                format!("{member} ran separately, up to {state_uuid}:{seqno}")
            }
            OutsideConflictKind::Unread(why) => {
                format!("{member} was not read and may have later data ({why})")
            }
        }
    }
}

impl ElectionCandidate {
    /// Converts this candidate to the form in which members outside of the recovered StatefulSet
    /// are compared.
    #[must_use]
    pub fn as_outside_volume(&self, disk: Option<&Disk>) -> OutsideVolume {
        let lacks_galera = matches!(&self.trust, DirectoryTrust::Disqualified(bars) if bars.contains(&Disqualification::NoGrastate));
        match (&self.trust, &self.position) {
            _ if !self.may_have_unique_data() || lacks_galera => OutsideVolume::WithoutData,
            (DirectoryTrust::Unread(why), _) => OutsideVolume::PositionUnknown(why.to_string()),
            (_, ReportedPosition::Known(position)) => OutsideVolume::AtPosition {
                state_uuid: position.uuid,
                seqno: position.seqno,
                was_sole_member: disk.is_some_and(Disk::was_sole_member),
            },
            (_, ReportedPosition::Unknown(why)) => OutsideVolume::PositionUnknown(why.clone()),
            (_, ReportedPosition::None) if self.may_have_unknown_data() => {
                OutsideVolume::PositionUnknown("its database has no position".to_owned())
            }
            (_, ReportedPosition::None) => OutsideVolume::WithoutData,
        }
    }
}
