//! Galera: components and their members, state transfers, flow control, reach of gcache.

use std::collections::BTreeSet;

use serde::Serialize;

use super::transfer::TransferStatus;
use crate::model::galera::{Apart, Component, Groups, Other, OtherMemberKind, donors};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::transfer::Transfer;
use crate::model::wsrep::{ClusterStatus, WsrepStatus};

/// The Galera state of a cluster.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GaleraStatus {
    /// Groups of members that are connected to each other. A healthy cluster has one, Primary, with all pods.
    pub components: Vec<ComponentStatus>,
    /// Pods whose server is running and in no component.
    pub outside: Vec<String>,
    pub donors: Vec<String>,
    pub joiners: Vec<String>,
    /// Running state transfers (SST), as far as their scripts are visible.
    pub transfers: Vec<TransferStatus>,
    /// Fraction of time (0 to 1) that writes were paused since the last `FLUSH STATUS`: the highest of all members.
    pub paused_fraction: Option<f64>,
    /// The member that has requested most pauses since its start, if any.
    pub throttled_by: Option<String>,
    /// The write sets that a donor can send. A member that lacks only these joins by IST instead of an SST.
    pub gcache_reach: Option<GcacheReach>,
}

/// Members that are connected to each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ComponentStatus {
    pub primary: bool,
    /// The state UUID. Zeros: the members never agreed on one.
    pub state_uuid: String,
    /// Pods that responded with exactly this view, including themselves.
    pub members: Vec<String>,
    /// Other members in their view: joiners, pods that do not respond, arbitrators, servers outside of the StatefulSet.
    pub others: Vec<OtherMember>,
}

/// A member in the view of others that does not report the same view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OtherMember {
    /// A pod of this StatefulSet, or `wsrep_node_name`.
    pub name: String,
    pub address: String,
    pub kind: OtherKind,
}

/// The kind of such a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum OtherKind {
    /// garbd: a vote without data.
    Arbitrator,
    /// A pod whose server did not respond: a joiner, a hanging server, or one that has just ended.
    #[serde(rename = "silent")]
    Unresponsive,
    /// A pod whose server reports another view.
    Elsewhere,
    /// Not a pod of this StatefulSet.
    Stranger,
}

/// The reach of the member that has the most write sets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GcacheReach {
    pub pod: String,
    /// The lowest seqno that it can send.
    pub from: String,
    /// The number of write sets up to its own position.
    pub write_sets: String,
}

/// `wsrep_cluster_status` as the server writes it.
pub(super) fn cluster_status(status: &WsrepStatus) -> &str {
    match &status.cluster_status {
        ClusterStatus::Primary => "Primary",
        ClusterStatus::NonPrimary => "non-Primary",
        ClusterStatus::Disconnected => "Disconnected",
        ClusterStatus::Other(text) => text,
    }
}

/// The members that send and receive state transfers.
pub(super) struct Transfers {
    pub donors: BTreeSet<Ordinal>,
    pub joiners: BTreeSet<Ordinal>,
}

impl Transfers {
    pub(super) fn of(seen: &Snapshot, groups: &Groups) -> Self {
        Self {
            donors: donors(seen),
            joiners: groups.joiners(seen),
        }
    }
}

impl GaleraStatus {
    pub(super) fn new(seen: &Snapshot, groups: &Groups) -> Self {
        let transfers = Transfers::of(seen, groups);
        let names = |ordinals: &BTreeSet<Ordinal>| {
            ordinals
                .iter()
                .map(|ordinal| seen.pod_name(*ordinal))
                .collect()
        };
        let outside = groups
            .apart
            .iter()
            .filter(|(_, why)| matches!(why, Apart::Disconnected | Apart::NotGalera));
        let answers: Vec<(Ordinal, &WsrepStatus)> = seen
            .members
            .iter()
            .filter_map(|(ordinal, member)| {
                Some((
                    *ordinal,
                    &member.server.known().ok()?.galera.as_ref()?.status,
                ))
            })
            .collect();
        let flow = |of: fn(&WsrepStatus) -> f64| {
            answers
                .iter()
                .map(|(_, status)| of(status))
                .reduce(f64::max)
        };
        let throttling = answers
            .iter()
            .filter(|(_, status)| status.flow_control.sent > 0);
        Self {
            components: groups
                .components
                .iter()
                .map(|component| ComponentStatus::new(seen, component))
                .collect(),
            outside: outside
                .map(|(ordinal, _)| seen.pod_name(*ordinal))
                .collect(),
            donors: names(&transfers.donors),
            joiners: names(&transfers.joiners),
            transfers: Transfer::all(seen, groups)
                .iter()
                .map(|transfer| TransferStatus::new(seen, transfer))
                .collect(),
            paused_fraction: flow(|status| status.flow_control.paused_fraction),
            throttled_by: throttling
                .max_by_key(|(_, status)| status.flow_control.sent)
                .map(|(ordinal, _)| seen.pod_name(*ordinal)),
            gcache_reach: gcache_reach(seen, &answers),
        }
    }

    /// Histories of all components.
    pub(super) fn state_uuids(&self) -> BTreeSet<&str> {
        self.components
            .iter()
            .map(|component| component.state_uuid.as_str())
            .collect()
    }
}

impl ComponentStatus {
    fn new(seen: &Snapshot, component: &Component) -> Self {
        let other = |other: &Other| {
            let (kind, pod) = match other.who {
                OtherMemberKind::Arbitrator => (OtherKind::Arbitrator, None),
                OtherMemberKind::Unresponsive(ordinal) => (OtherKind::Unresponsive, Some(ordinal)),
                OtherMemberKind::Elsewhere(ordinal) => (OtherKind::Elsewhere, Some(ordinal)),
                OtherMemberKind::Stranger => (OtherKind::Stranger, None),
            };
            let name = pod.map_or_else(|| other.name.clone(), |ordinal| seen.pod_name(ordinal));
            OtherMember {
                name,
                address: other.address.clone(),
                kind,
            }
        };
        Self {
            primary: component.primary,
            state_uuid: component.state_uuid.to_string(),
            members: component
                .ordinals
                .iter()
                .map(|ordinal| seen.pod_name(*ordinal))
                .collect(),
            others: component.others.iter().map(other).collect(),
        }
    }

    /// How many members it reports.
    pub(super) fn size(&self) -> usize {
        self.members.len() + self.others.len()
    }
}

impl OtherKind {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Arbitrator => "arbitrator",
            Self::Unresponsive => "does not respond",
            Self::Elsewhere => "reports another component",
            Self::Stranger => "not a pod of this StatefulSet",
        }
    }
}

fn gcache_reach(seen: &Snapshot, answers: &[(Ordinal, &WsrepStatus)]) -> Option<GcacheReach> {
    let primary = answers
        .iter()
        .filter(|(_, status)| status.cluster_status == ClusterStatus::Primary);
    let reach = primary.filter_map(|(ordinal, status)| {
        let (from, last) = (status.cached_downto?, status.last_committed?);
        Some(((last + 1).saturating_sub(from), from, *ordinal))
    });
    let (write_sets, from, ordinal) = reach.max_by_key(|(write_sets, ..)| *write_sets)?;
    Some(GcacheReach {
        pod: seen.pod_name(ordinal),
        from: from.to_string(),
        write_sets: write_sets.to_string(),
    })
}
