//! Galera: components and their members, state transfers, flow control, reach of gcache.

use std::collections::BTreeSet;

use serde::Serialize;

use model::cluster::galera::{
    Component, GaleraComponents, NoComponentReason, UnconfirmedMemberKind, UnconfirmedViewMember,
    donor_ordinals,
};
use model::cluster::snapshot::Snapshot;
use model::cluster::transfer::StateTransfer;
use model::galera::wsrep::{ClusterStatus, WsrepStatus};
use model::names::Ordinal;

use super::transfer::TransferStatus;

/// The Galera state of a cluster.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GaleraStatus {
    /// The groups of members that are connected to each other. A healthy cluster has a single
    /// component, which is Primary and contains all pods.
    pub components: Vec<ComponentStatus>,
    /// Pods whose server runs but is in no component.
    #[serde(rename = "outside")]
    pub pods_without_component: Vec<String>,
    pub donors: Vec<String>,
    pub joiners: Vec<String>,
    /// The running state transfers (SST). Their details are known only if the SST scripts could be
    /// seen in the pods.
    pub transfers: Vec<TransferStatus>,
    /// The fraction of time (0 to 1) for which flow control paused writes since the last `FLUSH
    /// STATUS`. This is the highest value among the members.
    #[serde(rename = "pausedFraction")]
    pub flow_control_paused_fraction: Option<f64>,
    /// The member that has sent the most flow control pauses since its server started. `null` if no
    /// member has sent any.
    #[serde(rename = "throttledBy")]
    pub top_flow_control_sender: Option<String>,
    /// The write sets that a donor still has in its gcache. A member that lacks only these can
    /// rejoin by IST instead of SST.
    #[serde(rename = "gcacheReach")]
    pub largest_gcache_range: Option<GcacheRange>,
}

/// A Galera component: a group of members that are connected to each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ComponentStatus {
    #[serde(rename = "primary")]
    pub is_primary: bool,
    /// The state UUID of the component. All zeros if the members never agreed on one.
    pub state_uuid: String,
    /// The pods that belong to this component and report the same membership list.
    pub members: Vec<String>,
    /// The members that the component lists, but that did not report its membership themselves.
    /// They are joiners, pods that do not respond, arbitrators and servers outside the StatefulSet.
    #[serde(rename = "others")]
    pub unconfirmed_members: Vec<UnconfirmedMemberStatus>,
}

/// A member that a Galera component lists, but that did not itself report belonging to that
/// component.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "OtherMember"))]
pub struct UnconfirmedMemberStatus {
    /// The name of the pod or, if the member is not a pod of this StatefulSet, its
    /// `wsrep_node_name`.
    pub name: String,
    pub address: String,
    pub kind: UnconfirmedMemberKindStatus,
}

/// Why a member that a Galera component lists did not itself report belonging to that component.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "OtherKind"))]
pub enum UnconfirmedMemberKindStatus {
    /// An arbitrator (garbd), which votes but has no data.
    Arbitrator,
    /// A pod whose server did not respond: a joiner, a hanging server, or one that has just ended.
    #[serde(rename = "silent")]
    Unresponsive,
    /// A pod whose server reports that it belongs to a different Galera component.
    #[serde(rename = "elsewhere")]
    InOtherComponent,
    /// A member that is not a pod of this cluster's StatefulSet.
    #[serde(rename = "stranger")]
    OutsideStatefulSet,
}

/// The write sets in the gcache of the member that has cached the most.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "GcacheReach"))]
pub struct GcacheRange {
    pub pod: String,
    /// The lowest seqno that the member can send by IST.
    #[serde(rename = "from")]
    pub lowest_seqno: String,
    /// The number of cached write sets, up to the member's own position.
    #[serde(rename = "writeSets")]
    pub write_set_count: String,
}

/// Returns the value of `wsrep_cluster_status`, spelled as the server reports it.
pub(super) fn cluster_status_name(status: &WsrepStatus) -> &str {
    match &status.cluster_status {
        ClusterStatus::Primary => "Primary",
        ClusterStatus::NonPrimary => "non-Primary",
        ClusterStatus::Disconnected => "Disconnected",
        ClusterStatus::Other(text) => text,
    }
}

/// The members that send and receive state transfers.
pub(super) struct DonorsAndJoiners {
    pub donors: BTreeSet<Ordinal>,
    pub joiners: BTreeSet<Ordinal>,
}

impl DonorsAndJoiners {
    pub(super) fn from_snapshot(snapshot: &Snapshot, groups: &GaleraComponents) -> Self {
        Self {
            donors: donor_ordinals(snapshot),
            joiners: groups.joiners(snapshot),
        }
    }
}

impl GaleraStatus {
    pub(super) fn new(snapshot: &Snapshot, groups: &GaleraComponents) -> Self {
        let transfers = DonorsAndJoiners::from_snapshot(snapshot, groups);
        let pod_names = |ordinals: &BTreeSet<Ordinal>| {
            ordinals
                .iter()
                .map(|ordinal| snapshot.pod_name(*ordinal))
                .collect()
        };
        let outside = groups.members_without_component.iter().filter(|(_, why)| {
            matches!(
                why,
                NoComponentReason::Disconnected | NoComponentReason::NotGalera
            )
        });

        let wsrep_statuses: Vec<(Ordinal, &WsrepStatus)> = snapshot
            .members
            .iter()
            .filter_map(|(ordinal, member)| {
                Some((*ordinal, &member.server.known()?.galera.as_ref()?.status))
            })
            .collect();
        let max_of_members = |get_value: fn(&WsrepStatus) -> f64| {
            wsrep_statuses
                .iter()
                .map(|(_, status)| get_value(status))
                .reduce(f64::max)
        };
        let throttling = wsrep_statuses
            .iter()
            .filter(|(_, status)| status.flow_control.pauses_sent > 0);

        Self {
            components: groups
                .components
                .iter()
                .map(|component| ComponentStatus::new(snapshot, component))
                .collect(),
            pods_without_component: outside
                .map(|(ordinal, _)| snapshot.pod_name(*ordinal))
                .collect(),
            donors: pod_names(&transfers.donors),
            joiners: pod_names(&transfers.joiners),
            transfers: StateTransfer::find_all(snapshot, groups)
                .iter()
                .map(|transfer| TransferStatus::new(snapshot, transfer))
                .collect(),
            flow_control_paused_fraction: max_of_members(|status| {
                status.flow_control.paused_fraction
            }),
            top_flow_control_sender: throttling
                .max_by_key(|(_, status)| status.flow_control.pauses_sent)
                .map(|(ordinal, _)| snapshot.pod_name(*ordinal)),
            largest_gcache_range: largest_gcache_range(snapshot, &wsrep_statuses),
        }
    }

    /// The distinct state UUIDs of all components.
    pub(super) fn state_uuids(&self) -> BTreeSet<&str> {
        self.components
            .iter()
            .map(|component| component.state_uuid.as_str())
            .collect()
    }
}

impl ComponentStatus {
    fn new(snapshot: &Snapshot, component: &Component) -> Self {
        let other = |other: &UnconfirmedViewMember| {
            let (kind, pod) = match other.kind {
                UnconfirmedMemberKind::Arbitrator => {
                    (UnconfirmedMemberKindStatus::Arbitrator, None)
                }
                UnconfirmedMemberKind::Unresponsive(ordinal) => {
                    (UnconfirmedMemberKindStatus::Unresponsive, Some(ordinal))
                }
                UnconfirmedMemberKind::InOtherView(ordinal) => {
                    (UnconfirmedMemberKindStatus::InOtherComponent, Some(ordinal))
                }
                UnconfirmedMemberKind::External => {
                    (UnconfirmedMemberKindStatus::OutsideStatefulSet, None)
                }
            };
            let name = pod.map_or_else(|| other.name.clone(), |ordinal| snapshot.pod_name(ordinal));
            UnconfirmedMemberStatus {
                name,
                address: other.address.clone(),
                kind,
            }
        };

        Self {
            is_primary: component.is_primary,
            state_uuid: component.state_uuid.to_string(),
            members: component
                .ordinals
                .iter()
                .map(|ordinal| snapshot.pod_name(*ordinal))
                .collect(),
            unconfirmed_members: component.unconfirmed_members.iter().map(other).collect(),
        }
    }

    /// How many members the component reports.
    pub(super) fn size(&self) -> usize {
        self.members.len() + self.unconfirmed_members.len()
    }
}

impl UnconfirmedMemberKindStatus {
    pub(super) const fn description(self) -> &'static str {
        match self {
            Self::Arbitrator => "arbitrator",
            Self::Unresponsive => "does not respond",
            Self::InOtherComponent => "reports another component",
            Self::OutsideStatefulSet => "not a pod of this StatefulSet",
        }
    }
}

fn largest_gcache_range(
    snapshot: &Snapshot,
    wsrep_statuses: &[(Ordinal, &WsrepStatus)],
) -> Option<GcacheRange> {
    let primary = wsrep_statuses
        .iter()
        .filter(|(_, status)| status.cluster_status == ClusterStatus::Primary);
    let reach = primary.filter_map(|(ordinal, status)| {
        let from = status.cached_downto?;
        let last = status.last_committed?;
        Some(((last + 1).saturating_sub(from), from, *ordinal))
    });

    let (write_sets, from, ordinal) = reach.max_by_key(|(write_sets, ..)| *write_sets)?;
    Some(GcacheRange {
        pod: snapshot.pod_name(ordinal),
        lowest_seqno: from.to_string(),
        write_set_count: write_sets.to_string(),
    })
}
