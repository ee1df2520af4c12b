//! The workloads that run the members of a cluster.

use super::folders::StorageMedium;
use super::snapshot::Snapshot;
use crate::model::kubernetes::ordinal_range::OrdinalRange;
use crate::model::kubernetes::{PodLayout, RESTARTED_AT_ANNOTATION, Workload, WorkloadKind};
use crate::model::names::Ordinal;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Workloads {
    target: Workload,
    /// Sorted by name.
    peers: Vec<Workload>,
}

impl Workloads {
    #[must_use]
    pub const fn only(target: Workload) -> Self {
        Self {
            target,
            peers: Vec::new(),
        }
    }

    pub fn add_peers(&mut self, other: Self) {
        self.peers.push(other.target);
        self.peers.extend(other.peers);
        self.peers.sort_by(|a, b| a.name.cmp(&b.name));
    }
}

impl Snapshot {
    /// All workloads of the cluster, the target first.
    pub fn workloads(&self) -> impl Iterator<Item = &Workload> + Clone {
        std::iter::once(self.target_workload()).chain(self.peer_workloads())
    }

    /// The workload whose spec an operation changes. It may run only some of the members.
    #[must_use]
    pub const fn target_workload(&self) -> &Workload {
        &self.objects.workloads.target
    }

    pub const fn target_workload_mut(&mut self) -> &mut Workload {
        &mut self.objects.workloads.target
    }

    #[must_use]
    pub fn peer_workloads(&self) -> &[Workload] {
        &self.objects.workloads.peers
    }

    #[cfg(test)]
    pub const fn peer_workloads_mut(&mut self) -> &mut Vec<Workload> {
        &mut self.objects.workloads.peers
    }

    #[must_use]
    pub fn has_peers(&self) -> bool {
        !self.peer_workloads().is_empty()
    }

    /// When the first workload of the cluster was created.
    #[must_use]
    pub fn created_at(&self) -> Option<jiff::Timestamp> {
        self.workloads().filter_map(|it| it.created_at).min()
    }

    /// The members that the target should run.
    #[must_use]
    pub fn ordinal_range(&self) -> OrdinalRange {
        self.target_workload().ordinal_range()
    }

    /// The workload of a member. If a peer is deleted during a failover, the journal still names
    /// its members. They have no pods, and the target's template describes them.
    #[must_use]
    pub fn workload_of(&self, ordinal: Ordinal) -> &Workload {
        let mut peers = self.peer_workloads().iter();
        let peer = peers.find(|peer| peer.owns_member(ordinal));
        peer.unwrap_or(self.target_workload())
    }

    #[must_use]
    pub fn layout_of(&self, ordinal: Ordinal) -> &PodLayout {
        &self.workload_of(ordinal).pod_layout
    }

    /// The layout of a member's pod, or of a bootstrap pod, which is made from the target.
    #[must_use]
    pub fn layout_of_pod(&self, pod: &str) -> &PodLayout {
        self.layout_of(
            self.ordinal_of_pod(pod)
                .unwrap_or(self.ordinal_range().first),
        )
    }

    /// The arguments of kubectl that replace a member's pod (safety B12).
    #[must_use]
    pub fn replace_pod_arguments(&self, ordinal: Ordinal) -> String {
        let workload = self.workload_of(ordinal);
        match (workload.kind, &workload.overlapping_strategy) {
            (WorkloadKind::Deployment, None) => format!("rollout restart {}", workload.reference()),
            (WorkloadKind::Deployment, Some(_)) => workload.merge_patch_arguments(serde_json::json!(
                {"template": {"metadata": {"annotations": {RESTARTED_AT_ANNOTATION: self.taken_at}}}}
            )),
            _ => format!("delete pod {}", self.pod_name(ordinal)),
        }
    }

    /// Whether the pods are those of a Deployment, and all have the same data directory.
    #[must_use]
    pub fn do_pods_share_data(&self) -> bool {
        let workload = self.target_workload();
        if workload.kind != WorkloadKind::Deployment || workload.pod_layout.has_subpath_per_pod {
            return false;
        }
        let mut nodes = self
            .members
            .values()
            .filter_map(|it| it.pod.as_ref()?.node.as_ref());
        let folders = self.server_folders(workload.first_ordinal());
        folders.first().is_some_and(|data| match data.medium {
            StorageMedium::HostPath { .. } => {
                nodes.next().is_none_or(|first| nodes.all(|it| it == first))
            }
            _ => !data.medium.is_deleted_with_pod(),
        })
    }

    /// The names of a member's PVCs.
    pub fn claim_names(&self, ordinal: Ordinal) -> impl Iterator<Item = String> + use<'_> {
        self.workload_of(ordinal).claim_names(ordinal)
    }

    /// The names of a member's PVCs that the database container mounts.
    pub fn server_claim_names(&self, ordinal: Ordinal) -> impl Iterator<Item = String> + use<'_> {
        self.workload_of(ordinal).server_claim_names(ordinal)
    }

    /// The same members, for an operation on the workload `name`. `None` if the cluster lacks it.
    #[must_use]
    pub fn targeting(&self, name: &str) -> Option<Self> {
        let (mut named, peers): (Vec<_>, Vec<_>) =
            self.workloads().cloned().partition(|it| it.name == name);
        let mut workloads = Workloads {
            target: named.pop()?,
            peers,
        };
        workloads.peers.sort_by(|a, b| a.name.cmp(&b.name));

        let mut snapshot = self.clone();
        snapshot.target = self.target.sibling(name);
        snapshot.objects.workloads = workloads;
        Some(snapshot)
    }

    pub fn with_each_peer_as_target(&self) -> impl Iterator<Item = Self> {
        let peers = self.peer_workloads().iter();
        peers.filter_map(|peer| self.targeting(&peer.name))
    }
}
