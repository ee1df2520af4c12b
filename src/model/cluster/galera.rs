//! Components: which servers form one group, by the members that each of them sees.
//!
//! Sizes, state UUID and view number are equal in both halves of a split brain; only the members
//! differ. A view is stale for about six seconds after a network partition begins: a verdict that
//! leads to a write requires two checks.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::server::{GaleraState, Server};
use super::snapshot::{Member, Snapshot};
use crate::cluster::member_lookup::responding_server;
use crate::fact::{Fact, SqlObstacle, Why};
use crate::galera::position::GaleraPosition;
use crate::galera::quorum::Quorum;
use crate::galera::wsrep::{ClusterStatus, LocalState, ViewMember, WsrepStatus};
use crate::names::Ordinal;
use crate::volumes::disk::ServerProcess;

/// The components of a Galera cluster, derived from the views that its servers report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GaleraComponents {
    /// The components: Primary ones first, then the largest first.
    pub components: Vec<Component>,
    /// The ordinals that are in no component, each with the reason.
    pub members_without_component: BTreeMap<Ordinal, NoComponentReason>,
}

/// A Galera component: servers that see the same members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Component {
    pub is_primary: bool,
    pub state_uuid: Uuid,
    /// The `wsrep_gcomm_uuid` of every member of the view.
    pub member_uuids: BTreeSet<Uuid>,
    /// The pods that respond and see exactly these members.
    pub ordinals: BTreeSet<Ordinal>,
    /// The members that this component's view lists, but that did not report the same view
    /// themselves.
    pub unconfirmed_members: Vec<UnconfirmedViewMember>,
}

/// A member that is listed in a Galera view, but did not report that view itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnconfirmedViewMember {
    pub uuid: Uuid,
    /// The member's name in Galera (`wsrep_node_name`).
    pub name: String,
    pub address: String,
    pub kind: UnconfirmedMemberKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnconfirmedMemberKind {
    /// A Galera arbitrator (garbd), which has a vote but no data.
    Arbitrator,
    /// A pod of the StatefulSet whose server does not respond: a joiner, a server that hangs, or
    /// one that died in the last seconds.
    Unresponsive(Ordinal),
    /// A pod of the StatefulSet whose entry in the view is outdated: its server now reports another
    /// view, or has another id.
    InOtherView(Ordinal),
    /// Not a pod of this StatefulSet.
    External,
}

/// Why a member of the StatefulSet belongs to no Galera component.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoComponentReason {
    NoPod,
    /// The server does not respond. [`Member::server`] has the reason.
    Unresponsive,
    /// The server responds, but has no Galera provider or `wsrep_on` is OFF.
    NotGalera,
    /// The server responds, but is in no group: it has left permanently, or is about to connect.
    Disconnected,
}

impl GaleraComponents {
    pub fn has_primary(&self) -> bool {
        self.primary_components().next().is_some()
    }

    #[must_use]
    pub fn from_snapshot(snapshot: &Snapshot) -> Self {
        let mut views: BTreeMap<ReportedView, BTreeMap<Ordinal, &GaleraState>> = BTreeMap::new();
        let mut members_without_component = BTreeMap::new();
        for (ordinal, member) in &snapshot.members {
            let ordinal = *ordinal;
            match connected_galera_state(member) {
                Ok(galera) => {
                    views
                        .entry(ReportedView::from_galera(galera))
                        .or_default()
                        .insert(ordinal, galera);
                }
                Err(reason) => {
                    members_without_component.insert(ordinal, reason);
                }
            }
        }

        let mut components: Vec<Component> = views
            .into_iter()
            .flat_map(|(view, servers)| view.into_components(snapshot, &servers))
            .collect();
        components.sort_by_key(|component| {
            (
                !component.is_primary,
                std::cmp::Reverse(component.member_uuids.len()),
                component.ordinals.first().copied(),
            )
        });

        Self {
            components,
            members_without_component,
        }
    }

    pub fn primary_components(&self) -> impl Iterator<Item = &Component> {
        self.components
            .iter()
            .filter(|component| component.is_primary)
    }

    /// The Primary components that form a split brain, because they share no member with another
    /// Primary component. The result is empty if there is no split brain, and otherwise has at
    /// least two entries.
    #[must_use]
    pub fn split_brain_components(&self) -> Vec<&Component> {
        let is_disjoint_from_another = |one: &&Component| {
            self.primary_components()
                .any(|other| one.member_uuids.is_disjoint(&other.member_uuids))
        };
        self.primary_components()
            .filter(is_disjoint_from_another)
            .collect()
    }

    #[must_use]
    pub fn has_primary_with_zero_uuid(&self) -> bool {
        self.primary_components().any(|it| it.state_uuid.is_nil())
    }

    /// Whether the membership was changing while the servers were queried. This shows as two
    /// different Primary views that share a member.
    #[must_use]
    pub fn is_membership_changing(&self) -> bool {
        self.primary_components().enumerate().any(|(index, one)| {
            self.primary_components()
                .skip(index + 1)
                .any(|other| !one.member_uuids.is_disjoint(&other.member_uuids))
        })
    }

    /// The members that are receiving a state transfer. A member counts if it reports that state,
    /// or if a Primary view lists it while its server runs but does not accept SQL yet. Joiners
    /// already count for quorum.
    #[must_use]
    pub fn joiners(&self, snapshot: &Snapshot) -> BTreeSet<Ordinal> {
        let unresponsive_in_view = self
            .primary_components()
            .flat_map(|component| &component.unconfirmed_members)
            .filter_map(|other| match other.kind {
                UnconfirmedMemberKind::Unresponsive(ordinal) => Some(ordinal),
                _ => None,
            });
        let starting = unresponsive_in_view
            .filter(|ordinal| snapshot.members.get(ordinal).is_some_and(is_starting));

        starting
            .chain(ordinals_with_matching_galera_state(snapshot, |galera| {
                matches!(
                    galera.status.local_state,
                    LocalState::Joining | LocalState::Joined
                )
            }))
            .collect()
    }
}

impl Component {
    /// The votes of this view, if it is Primary and its servers report the weight.
    #[must_use]
    pub fn quorum(&self, snapshot: &Snapshot) -> Option<Quorum> {
        let servers: Vec<(Ordinal, &GaleraState)> = self
            .ordinals
            .iter()
            .filter_map(|ordinal| Some((*ordinal, galera_state(snapshot, *ordinal)?)))
            .collect();
        let total = servers
            .iter()
            .find_map(|(_, galera)| galera.status.cluster_weight)
            .filter(|_| self.is_primary)?;

        let weight = |galera: &GaleraState| galera.provider_options.get("pc.weight")?.parse().ok();
        Some(Quorum::new(
            total,
            servers
                .into_iter()
                .filter_map(|(ordinal, galera)| Some((ordinal, weight(galera)?)))
                .collect(),
        ))
    }
}

/// The members in the state Donor/Desynced, except those desynced with `wsrep_desync`. Besides real
/// donors, this includes members paused by `FLUSH TABLES WITH READ LOCK`, which report the same
/// state.
#[must_use]
pub fn donor_ordinals(snapshot: &Snapshot) -> BTreeSet<Ordinal> {
    ordinals_with_matching_galera_state(snapshot, |galera| {
        galera.status.local_state == LocalState::DonorDesynced && !galera.desync
    })
    .collect()
}

/// Whether `donor` can send an IST to a server at position `joiner`. That requires the same state
/// UUID, a joiner that is not ahead, and the joiner's next write set in the donor's cache. `None`
/// if the donor does not report its cache.
#[must_use]
pub fn is_ist_possible(joiner: &GaleraPosition, donor: &WsrepStatus) -> Option<bool> {
    let Some((state_uuid, seqno)) = joiner.uuid_and_seqno() else {
        return Some(false);
    };
    if state_uuid != donor.local_state_uuid {
        return Some(false);
    }

    let first_cached = donor.cached_downto?;
    let last_committed = donor.last_committed?;
    Some(seqno <= last_committed && seqno + 1 >= first_cached)
}

/// The view that a server reports; servers with equal views are in one group.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum ReportedView {
    /// The exact view, from the members table of a server in a Primary component.
    Primary {
        state_uuid: Uuid,
        members: BTreeSet<Uuid>,
    },
    /// A view identified by its client addresses (`wsrep_incoming_addresses`). This is the fallback
    /// if the members table could not be read or is outdated. On a non-Primary server, that table
    /// is always outdated.
    ByClientAddresses {
        is_primary: bool,
        state_uuid: Uuid,
        addresses: Vec<String>,
    },
}

impl ReportedView {
    fn from_galera(galera: &GaleraState) -> Self {
        let status = &galera.status;
        let is_primary = status.cluster_status == ClusterStatus::Primary;
        let state_uuid = status.cluster_state_uuid;
        let members: BTreeSet<Uuid> = galera
            .last_primary_view_members
            .iter()
            .map(|member| member.uuid)
            .collect();

        if is_primary
            && status
                .gcomm_uuid
                .is_some_and(|own_uuid| members.contains(&own_uuid))
        {
            Self::Primary {
                state_uuid,
                members,
            }
        } else {
            let mut addresses = status.incoming_addresses.clone();
            addresses.sort();
            Self::ByClientAddresses {
                is_primary,
                state_uuid,
                addresses,
            }
        }
    }

    fn into_components(
        self,
        snapshot: &Snapshot,
        servers: &BTreeMap<Ordinal, &GaleraState>,
    ) -> Vec<Component> {
        match self {
            Self::Primary {
                state_uuid,
                members: member_uuids,
            } => {
                let unconfirmed_members = unconfirmed_view_members(snapshot, servers, |row| {
                    member_uuids.contains(&row.uuid)
                });
                let ordinals = servers.keys().copied().collect();
                vec![Component {
                    is_primary: true,
                    state_uuid,
                    member_uuids,
                    ordinals,
                    unconfirmed_members,
                }]
            }
            Self::ByClientAddresses {
                is_primary,
                state_uuid,
                addresses,
            } => {
                // Addresses need not be unique (`AUTO`): more servers than addresses are not one
                // group.
                let groups: Vec<BTreeMap<Ordinal, &GaleraState>> =
                    if servers.len() > addresses.len() {
                        servers
                            .iter()
                            .map(|(ordinal, galera)| BTreeMap::from([(*ordinal, *galera)]))
                            .collect()
                    } else {
                        vec![servers.clone()]
                    };

                let component = |servers: BTreeMap<Ordinal, &GaleraState>| {
                    let unconfirmed_members = unconfirmed_view_members(snapshot, &servers, |row| {
                        !row.address.is_empty() && addresses.contains(&row.address)
                    });
                    let mut member_uuids: BTreeSet<Uuid> =
                        unconfirmed_members.iter().map(|other| other.uuid).collect();
                    member_uuids.extend(
                        servers
                            .values()
                            .filter_map(|galera| galera.status.gcomm_uuid),
                    );
                    Component {
                        is_primary,
                        state_uuid,
                        member_uuids,
                        ordinals: servers.into_keys().collect(),
                        unconfirmed_members,
                    }
                };

                groups.into_iter().map(component).collect()
            }
        }
    }
}

/// The members of a view other than `servers`. They are taken from the members table of the first
/// server, filtered by `is_in_view`.
fn unconfirmed_view_members(
    snapshot: &Snapshot,
    servers: &BTreeMap<Ordinal, &GaleraState>,
    is_in_view: impl Fn(&ViewMember) -> bool,
) -> Vec<UnconfirmedViewMember> {
    let server_uuids: BTreeSet<Uuid> = servers
        .values()
        .filter_map(|galera| galera.status.gcomm_uuid)
        .collect();
    let rows = servers
        .values()
        .next()
        .into_iter()
        .flat_map(|galera| &galera.last_primary_view_members);

    let mut others: Vec<UnconfirmedViewMember> = rows
        .filter(|row| is_in_view(row) && !server_uuids.contains(&row.uuid))
        .map(|row| UnconfirmedViewMember {
            uuid: row.uuid,
            name: row.name.clone(),
            address: row.address.clone(),
            kind: classify_view_member(snapshot, servers, row),
        })
        .collect();
    others.sort_by(|one, other| (&one.name, one.uuid).cmp(&(&other.name, other.uuid)));
    others
}

fn classify_view_member(
    snapshot: &Snapshot,
    servers: &BTreeMap<Ordinal, &GaleraState>,
    row: &ViewMember,
) -> UnconfirmedMemberKind {
    let host = row
        .address
        .rsplit_once(':')
        .map_or("", |(host, _)| host)
        .trim_matches(['[', ']']);
    let matching_ordinal = snapshot
        .ordinal_for_host(&row.name)
        .or_else(|| snapshot.ordinal_for_host(host));

    match matching_ordinal.map(|ordinal| (ordinal, &snapshot.members[&ordinal])) {
        // A restarted server is in the new view under a new id, and for some seconds in the old one
        // under the old id.
        Some((ordinal, member))
            if servers.contains_key(&ordinal) || member.server.as_result().is_ok() =>
        {
            UnconfirmedMemberKind::InOtherView(ordinal)
        }
        Some((ordinal, _)) => UnconfirmedMemberKind::Unresponsive(ordinal),
        None if row.address.is_empty() => UnconfirmedMemberKind::Arbitrator,
        None => UnconfirmedMemberKind::External,
    }
}

fn connected_galera_state(member: &Member) -> Result<&GaleraState, NoComponentReason> {
    match (&member.server, &member.pod) {
        (
            Fact::Known(Server {
                galera: Some(galera),
                ..
            }),
            _,
        ) => match galera.status.cluster_status {
            ClusterStatus::Primary | ClusterStatus::NonPrimary => Ok(galera),
            ClusterStatus::Disconnected | ClusterStatus::Other(_) => {
                Err(NoComponentReason::Disconnected)
            }
        },
        (Fact::Known(_), _) => Err(NoComponentReason::NotGalera),
        (Fact::Unknown(_), None) => Err(NoComponentReason::NoPod),
        (Fact::Unknown(_), Some(_)) => Err(NoComponentReason::Unresponsive),
    }
}

/// Whether the member has a server process that does not accept connections yet.
fn is_starting(member: &Member) -> bool {
    let refuses_sql = matches!(
        &member.server,
        Fact::Unknown(Why::SqlUnavailable {
            obstacle: SqlObstacle::NoSocket | SqlObstacle::Starting,
            ..
        })
    );

    refuses_sql
        && member
            .data_dir
            .as_result()
            .is_ok_and(|disk| disk.process != ServerProcess::NotRunning)
}

fn galera_state(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&GaleraState> {
    responding_server(snapshot, ordinal)?.galera.as_ref()
}

fn ordinals_with_matching_galera_state(
    snapshot: &Snapshot,
    predicate: impl Fn(&GaleraState) -> bool,
) -> impl Iterator<Item = Ordinal> {
    snapshot
        .members
        .keys()
        .copied()
        .filter(move |ordinal| galera_state(snapshot, *ordinal).is_some_and(&predicate))
}

#[cfg(test)]
mod tests;
