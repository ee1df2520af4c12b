//! Whether members outside of the StatefulSet forbid a bootstrap (safety A11).

use std::collections::BTreeMap;

use uuid::Uuid;

use model::cluster::galera::GaleraComponents;
use model::cluster::member_lookup::galera_state_of;
use model::cluster::outside::{ExternalMemberVolume, ExternalMembersRecord, OtherStatefulSet};
use model::cluster::snapshot::Snapshot;
use model::galera::gvwstate::is_same_server;
use model::names::Ordinal;
use model::volumes::disk::DataDirState;

use crate::evidence::exit::{ServerAvailability, server_availability};

use super::{
    BootstrapEligibility, Disqualification, Election, ElectionCandidate, ElectionOutcome,
    GaleraPositionOrigin, ReportedPosition,
};

/// The placeholder name for a member whose existence is known only from the state files of the
/// others.
pub(crate) const UNNAMED_MEMBER: &str = "unknown-member";

/// The position of the member to bootstrap from, and what the state files show about the last
/// primary component. Members outside of the StatefulSet are compared with this.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BootstrapNodeState {
    pub state_uuid: Uuid,
    pub seqno: u64,
    /// Whether the member was the only one in its primary component when it stopped. See
    /// [`DataDirState::was_sole_member`].
    pub was_sole_member: bool,
    pub last_component: LastPrimaryComponent,
}

/// What the state files of a StatefulSet show about the last primary component of its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LastPrimaryComponent {
    /// The files of every member of the last primary component were read. No later primary
    /// component can have formed, because it would have needed one of these members.
    AllMembersRead,
    /// The `gvwstate.dat` of the member `ordinal` lists more members than were found in the
    /// StatefulSet.
    HasUnknownMembers {
        ordinal: Ordinal,
        unknown_member_count: usize,
    },
    /// All members of the StatefulSet shut down gracefully. When the last one, `ordinal`, stopped,
    /// some other member was still in the cluster.
    OtherMemberStoppedLater {
        ordinal: Ordinal,
    },
    Unknown,
}

/// A Galera member outside of the StatefulSet whose state makes a bootstrap unsafe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExternalMemberConflict {
    pub member: String,
    /// The index of the member's StatefulSet in the snapshot's list of other StatefulSets
    /// (`other_stateful_sets`), if its StatefulSet is known.
    pub stateful_set_index: Option<usize>,
    pub kind: ExternalMemberConflictKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExternalMemberConflictKind {
    /// The member is in a primary component. `can_join` is true if that component has all data of
    /// this StatefulSet, and the bootstrap node was not the only member of its last primary
    /// component.
    Primary { can_join: bool },
    /// The member's server may be running, but cannot be queried.
    MayBePrimary,
    /// The member is stopped, and its `seqno` is higher than that of the bootstrap node.
    Ahead { seqno: u64 },
    /// The member is stopped, and its data has diverged from the bootstrap node. Either its state
    /// UUID differs, or one of the two was in a primary component without the other.
    Diverged { state_uuid: Uuid, seqno: u64 },
    /// The member's Galera position is unknown. The text gives the reason, or the evidence that
    /// this member exists.
    PositionUnknown(String),
}

/// The Galera members outside of the StatefulSet, grouped by whether they make a bootstrap unsafe.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExternalMemberAssessment {
    pub conflicts: Vec<ExternalMemberConflict>,
    /// The members whose data the bootstrap node also has. Maps each member's name to its seqno.
    pub seqnos_of_members_behind: BTreeMap<String, u64>,
    /// Members that had left before the last primary component. Their unknown positions do not
    /// prevent a bootstrap.
    pub former_members: Vec<String>,
    /// The permissions that the search for members lacked. It may have missed some.
    pub missing_permissions: Vec<String>,
}

impl BootstrapNodeState {
    /// Collects the state of the member `ordinal`, or returns `None` if it is not electable.
    /// `files` has the files of all candidates.
    ///
    /// Set `was_scaled_in` if the StatefulSet has fewer members than volumes, or none at all. Only
    /// then does a graceful shutdown suggest that other members kept running, because a shutdown
    /// without a quorum leaves the same files.
    #[must_use]
    pub fn from_candidate(
        ordinal: Ordinal,
        election: &Election,
        files: &BTreeMap<Ordinal, DataDirState>,
        was_scaled_in: bool,
    ) -> Option<Self> {
        let position = election.candidates.get(&ordinal)?.electable_position()?;
        Some(Self {
            state_uuid: position.uuid,
            seqno: position.seqno,
            was_sole_member: files
                .get(&ordinal)
                .is_some_and(DataDirState::was_sole_member),
            last_component: infer_last_component(election, files, was_scaled_in),
        })
    }
}

fn infer_last_component(
    election: &Election,
    files: &BTreeMap<Ordinal, DataDirState>,
    was_scaled_in: bool,
) -> LastPrimaryComponent {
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
    let most_advanced: Vec<(Ordinal, &DataDirState)> = files
        .iter()
        .filter(|(ordinal, _)| highest.is_some() && seqno_of(ordinal) == highest)
        .map(|(ordinal, disk)| (*ordinal, disk))
        .collect();

    let is_read = |member: &Uuid| {
        let mut views = files.values().filter_map(|disk| disk.gvwstate.parsed());
        views.any(|view| is_same_server(view.my_uuid, *member))
    };
    let has_only_read_members = |disk: &DataDirState| {
        let view = disk.gvwstate.parsed();
        disk.was_sole_member()
            || view.is_some_and(|view| view.segments_by_member.keys().all(is_read))
    };
    if most_advanced
        .iter()
        .any(|(_, disk)| has_only_read_members(disk))
    {
        return LastPrimaryComponent::AllMembersRead;
    }

    for (ordinal, disk) in &most_advanced {
        let listed = disk
            .gvwstate
            .parsed()
            .map_or(0, |view| view.segments_by_member.len());
        if listed > election.candidates.len() {
            return LastPrimaryComponent::HasUnknownMembers {
                ordinal: *ordinal,
                unknown_member_count: listed - election.candidates.len(),
            };
        }
    }

    // Members that are terminated at the same moment have equal seqnos, and none of them is marked.
    let has_left_gracefully = |candidate: &ElectionCandidate| {
        let position = candidate.electable_position();
        position.is_some_and(|position| position.origin == GaleraPositionOrigin::Grastate)
    };
    match most_advanced[..] {
        [(ordinal, _)]
            if was_scaled_in && election.candidates.values().all(has_left_gracefully) =>
        {
            LastPrimaryComponent::OtherMemberStoppedLater { ordinal }
        }
        _ => LastPrimaryComponent::Unknown,
    }
}

/// Compares the Galera members outside of the StatefulSet with the elected bootstrap node, using
/// only the files in `snapshot`. The result is empty if no member was elected.
#[must_use]
pub fn compare_external_members_with_elected_node(
    snapshot: &Snapshot,
    election: &Election,
) -> ExternalMemberAssessment {
    let ElectionOutcome::Elected { ordinal, .. } = election.outcome else {
        return ExternalMemberAssessment::default();
    };

    let members = snapshot.members.iter();
    let files = members
        .filter_map(|(ordinal, member)| Some((*ordinal, member.data_dir.known()?.clone())))
        .collect();
    let was_scaled_in = snapshot.desired_member_count() == 0;
    BootstrapNodeState::from_candidate(ordinal, election, &files, was_scaled_in)
        .map(|bootstrap_data| {
            assess_external_members(snapshot, &ExternalMembersRecord::default(), &bootstrap_data)
        })
        .unwrap_or_default()
}

/// Compares each Galera member outside of the StatefulSet with the bootstrap node, to find those
/// that make a bootstrap unsafe.
#[must_use]
pub fn assess_external_members(
    snapshot: &Snapshot,
    record: &ExternalMembersRecord,
    bootstrap_data: &BootstrapNodeState,
) -> ExternalMemberAssessment {
    let missing_permissions = &snapshot.members_outside_stateful_set.missing_permissions;
    let mut assessment = ExternalMemberAssessment {
        missing_permissions: missing_permissions.iter().cloned().collect(),
        ..ExternalMemberAssessment::default()
    };
    let mut known_members = Vec::new();

    for (index, set) in snapshot
        .members_outside_stateful_set
        .other_stateful_sets
        .iter()
        .enumerate()
    {
        for ordinal in set.snapshot.members.keys() {
            let member = set.member_name(*ordinal, &snapshot.target);
            let volume = record
                .volumes_by_member
                .get(&member)
                .filter(|_| !set.has_pods());
            match compare_external_member(set, *ordinal, volume, bootstrap_data) {
                ExternalMemberComparison::Unrelated => continue,
                ExternalMemberComparison::WithoutData => {}
                ExternalMemberComparison::Behind(seqno) => {
                    assessment
                        .seqnos_of_members_behind
                        .insert(member.clone(), seqno);
                }
                ExternalMemberComparison::Conflict(kind) => {
                    assessment.add_conflict(bootstrap_data, &member, Some(index), kind);
                }
            }
            known_members.push(member);
        }
    }

    let named_hosts = snapshot.members_outside_stateful_set.unknown_hosts.iter();
    let named_hosts = named_hosts.map(|host| (host, "wsrep_cluster_address names it"));
    let in_view = record.members_in_last_view.iter();
    let in_view = in_view.map(|name| (name, "it was in the last primary component"));
    for (member, evidence) in named_hosts.chain(in_view) {
        if !known_members.contains(member) {
            assessment.add_conflict(
                bootstrap_data,
                member,
                None,
                ExternalMemberConflictKind::PositionUnknown(evidence.to_owned()),
            );
            known_members.push(member.clone());
        }
    }

    let explained_count = known_members.len()
        + snapshot
            .members_outside_stateful_set
            .arbitrator_count
            .max(record.arbitrator_count);
    let evidence = match bootstrap_data.last_component {
        LastPrimaryComponent::HasUnknownMembers {
            ordinal,
            unknown_member_count,
        } if unknown_member_count > explained_count => Some(format!(
            "gvwstate.dat of {} lists {} more than could be read",
            snapshot.pod_name(ordinal),
            unknown_member_count - explained_count
        )),
        LastPrimaryComponent::OtherMemberStoppedLater { ordinal } if explained_count == 0 => {
            Some(format!(
                "all members shut down gracefully, {} last, and none has safe_to_bootstrap: 1, so \
             another member stopped later or still runs",
                snapshot.pod_name(ordinal)
            ))
        }
        _ => None,
    };
    if let Some(evidence) = evidence {
        assessment.add_conflict(
            bootstrap_data,
            UNNAMED_MEMBER,
            None,
            ExternalMemberConflictKind::PositionUnknown(evidence),
        );
    }

    assessment
}

impl ExternalMemberAssessment {
    fn add_conflict(
        &mut self,
        bootstrap_data: &BootstrapNodeState,
        member: &str,
        stateful_set_index: Option<usize>,
        kind: ExternalMemberConflictKind,
    ) {
        let member = member.to_owned();
        if matches!(kind, ExternalMemberConflictKind::PositionUnknown(_))
            && bootstrap_data.last_component == LastPrimaryComponent::AllMembersRead
        {
            self.former_members.push(member);
        } else {
            self.conflicts.push(ExternalMemberConflict {
                member,
                stateful_set_index,
                kind,
            });
        }
    }

    /// A warning to show with the election result if former members outside of the StatefulSet
    /// could not be read, or could not be searched for.
    #[must_use]
    pub fn unread_members_warning(&self) -> Option<String> {
        let unsearched = (!self.missing_permissions.is_empty()).then(|| {
            format!(
                "Members outside of this StatefulSet may have been missed: you may not {}",
                self.missing_permissions.join(", or ")
            )
        });
        let unread = (!self.former_members.is_empty()).then(|| {
            format!(
                "Not read: {}. The state files show that the last primary component continued \
                 without them, so they have later data only if they were bootstrapped separately",
                self.former_members.join(", ")
            )
        });
        unread
            .into_iter()
            .chain(unsearched)
            .reduce(|first, second| format!("{first}. {second}"))
    }
}

enum ExternalMemberComparison {
    /// The member belongs to another cluster.
    Unrelated,
    WithoutData,
    Behind(u64),
    Conflict(ExternalMemberConflictKind),
}

fn compare_external_member(
    set: &OtherStatefulSet,
    ordinal: Ordinal,
    volume: Option<&ExternalMemberVolume>,
    bootstrap_data: &BootstrapNodeState,
) -> ExternalMemberComparison {
    let status = galera_state_of(&set.snapshot, ordinal).map(|galera| &galera.status);
    let state_uuid = match volume {
        Some(ExternalMemberVolume::HasGaleraPosition { state_uuid, .. }) => Some(*state_uuid),
        _ => status.map(|status| status.cluster_state_uuid),
    };
    if set.is_membership_presumed
        && state_uuid.is_some_and(|uuid| uuid != bootstrap_data.state_uuid && !uuid.is_nil())
    {
        return ExternalMemberComparison::Unrelated;
    }

    if is_in_primary_component(set, ordinal) {
        let has_own_data = state_uuid == Some(bootstrap_data.state_uuid)
            && status.and_then(|status| status.last_committed) >= Some(bootstrap_data.seqno);
        let can_join = has_own_data && !bootstrap_data.was_sole_member;
        return ExternalMemberComparison::Conflict(ExternalMemberConflictKind::Primary {
            can_join,
        });
    }
    if matches!(
        server_availability(&set.snapshot, ordinal),
        ServerAvailability::Unknown(_) | ServerAvailability::Hung
    ) {
        return ExternalMemberComparison::Conflict(ExternalMemberConflictKind::MayBePrimary);
    }

    let name = &set.snapshot.target.name;
    let kind = match volume {
        None => ExternalMemberConflictKind::PositionUnknown(format!(
            "it is a member in StatefulSet {name}"
        )),
        Some(ExternalMemberVolume::PositionUnknown(why)) => {
            ExternalMemberConflictKind::PositionUnknown(why.clone())
        }
        Some(ExternalMemberVolume::WithoutData) => return ExternalMemberComparison::WithoutData,
        Some(&ExternalMemberVolume::HasGaleraPosition {
            state_uuid,
            seqno,
            was_sole_member,
        }) => {
            // A member that ended alone can only be behind if the other continued without it.
            let ran_apart = (seqno > bootstrap_data.seqno && bootstrap_data.was_sole_member)
                || (seqno < bootstrap_data.seqno && was_sole_member);
            if state_uuid != bootstrap_data.state_uuid || ran_apart {
                ExternalMemberConflictKind::Diverged { state_uuid, seqno }
            } else if seqno > bootstrap_data.seqno {
                ExternalMemberConflictKind::Ahead { seqno }
            } else {
                return ExternalMemberComparison::Behind(seqno);
            }
        }
    };
    ExternalMemberComparison::Conflict(kind)
}

/// Whether a member of another StatefulSet is in a primary component.
#[must_use]
pub fn is_in_primary_component(set: &OtherStatefulSet, ordinal: Ordinal) -> bool {
    let groups = GaleraComponents::from_snapshot(&set.snapshot);
    let mut components = groups.primary_components();
    components.any(|component| component.ordinals.contains(&ordinal))
}

impl ExternalMemberConflict {
    /// Whether this member may be in a primary component, so that a bootstrap could create a second
    /// one. `--accept-data-loss` cannot override such a conflict.
    #[must_use]
    pub const fn may_be_primary(&self) -> bool {
        matches!(
            self.kind,
            ExternalMemberConflictKind::Primary { .. } | ExternalMemberConflictKind::MayBePrimary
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
            ExternalMemberConflictKind::Primary { .. } => {
                format!("{member} is in a primary component")
            }
            ExternalMemberConflictKind::MayBePrimary => {
                format!("{member} could not be queried and may be Primary")
            }
            ExternalMemberConflictKind::Ahead { seqno } => {
                format!("{member} is more advanced, at seqno {seqno}")
            }
            ExternalMemberConflictKind::Diverged { state_uuid, seqno } => {
                format!("{member} ran separately, up to {state_uuid}:{seqno}")
            }
            ExternalMemberConflictKind::PositionUnknown(why) => {
                format!("{member} was not read and may have later data ({why})")
            }
        }
    }
}

impl ElectionCandidate {
    /// Summarizes this candidate's data directory, for use when it belongs to another StatefulSet
    /// than the one being recovered.
    #[must_use]
    pub fn to_external_member_volume(&self, disk: Option<&DataDirState>) -> ExternalMemberVolume {
        let lacks_galera = matches!(&self.eligibility, BootstrapEligibility::Disqualified(bars) if bars.contains(&Disqualification::NoGrastate));
        match (&self.eligibility, &self.position) {
            _ if !self.may_have_unique_data() || lacks_galera => ExternalMemberVolume::WithoutData,
            (BootstrapEligibility::FilesUnreadable(why), _) => {
                ExternalMemberVolume::PositionUnknown(why.to_string())
            }
            (_, ReportedPosition::Known(position)) => ExternalMemberVolume::HasGaleraPosition {
                state_uuid: position.uuid,
                seqno: position.seqno,
                was_sole_member: disk.is_some_and(DataDirState::was_sole_member),
            },
            (_, ReportedPosition::Unknown(why)) => {
                ExternalMemberVolume::PositionUnknown(why.clone())
            }
            (_, ReportedPosition::NeverHadPosition) if self.may_have_unknown_data() => {
                ExternalMemberVolume::PositionUnknown("its database has no position".to_owned())
            }
            (_, ReportedPosition::NeverHadPosition) => ExternalMemberVolume::WithoutData,
        }
    }
}
