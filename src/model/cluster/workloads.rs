//! The workloads that run the members of a cluster.

use super::folders::StorageMedium;
use super::snapshot::Snapshot;
use crate::kubernetes::ordinal_range::OrdinalRange;
use crate::kubernetes::{Container, Pod, PodLayout, Workload, WorkloadKind};
use crate::names::Ordinal;
use std::sync::LazyLock;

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

    pub(crate) fn add_peers(&mut self, other: Self) {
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

    #[cfg(any(test, feature = "testing"))]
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

    /// The workload of a member. A journal may name a member whose StatefulSet was deleted since: its
    /// workload is one without name, pods and volumes.
    #[must_use]
    pub fn workload_of(&self, ordinal: Ordinal) -> &Workload {
        static DELETED: LazyLock<Workload> = LazyLock::new(Workload::default);
        self.workloads()
            .find(|it| it.owns_member(ordinal))
            .unwrap_or(&DELETED)
    }

    #[must_use]
    pub fn layout_of(&self, ordinal: Ordinal) -> &PodLayout {
        &self.workload_of(ordinal).pod_layout
    }

    /// The layout of a member's pod, or of the bootstrap pod in its place. `None` for any other pod.
    #[must_use]
    pub fn layout_of_pod(&self, pod: &str) -> Option<&PodLayout> {
        let owner = self
            .members
            .iter()
            .find(|(_, member)| member.pod.as_ref().is_some_and(|it| it.name == pod));
        let member = owner
            .map(|(ordinal, _)| *ordinal)
            .or_else(|| self.ordinal_of_pod(pod))?;
        Some(self.layout_of(member))
    }

    /// The container that runs the server.
    #[must_use]
    pub fn server_container_in<'a>(&self, pod: &'a Pod) -> Option<&'a Container> {
        let name = &self.layout_of_pod(&pod.name)?.server_container;
        pod.containers.iter().find(|it| it.name == *name)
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
