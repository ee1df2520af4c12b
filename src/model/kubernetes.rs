//! Kubernetes objects, as far as decisions depend on them.

pub mod disruption;
pub mod gitops;
pub mod job;
pub mod json;
pub mod object_edit;
pub mod ordinal_range;
pub mod other_controllers;
mod pod;
pub mod pod_amounts;
mod pod_fault;
mod pod_layout;
pub mod revision;
pub mod set_role;
pub mod target_name;
mod workload;

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;

use gitops::GitOpsOwner;

pub use pod::{
    BLOCK_REPLACEMENT_FINALIZER, Container, ContainerState, ContainerTermination,
    FAILED_PRIMARY_LABEL, LabelledRole, Pod, RoleLabel,
};
pub use pod_layout::{
    Chart, ChartKind, Mount, OptionFiles, PodLayout, Probe, ProbeHandler, SecretMount,
    ServerArguments, VolumeSource,
};
pub use workload::{
    ControllerRef, OUTDATED_REVISION, OmittedSpecFields, PodManagement, RESTARTED_AT_ANNOTATION,
    UpdateStrategy, Workload, WorkloadKind, give_aliases_to_namesakes,
};

/// The label in which Kubernetes stores the name of each StatefulSet pod. A Service can use it to
/// select a single pod.
pub const POD_NAME_LABEL: &str = "statefulset.kubernetes.io/pod-name";
/// The label with the ordinal of a pod (Kubernetes 1.28 and later).
pub const POD_INDEX_LABEL: &str = "apps.kubernetes.io/pod-index";
/// The label with the zone of a node.
pub const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    pub name: String,
    pub uid: String,
    pub phase: String,
    /// Set while the PVC is being deleted. If a pod uses it, the data is deleted when that pod
    /// stops (safety B11).
    pub deletion_timestamp: Option<Timestamp>,
    /// The pod among the PVC's `ownerReferences`. The PVC is deleted together with it (safety B2).
    pub owner_pod: Option<String>,
    pub capacity: Option<String>,
    /// Once a PVC is bound, only an expansion changes its status.
    pub status_changed_at: Option<Timestamp>,
    pub storage_class: Option<String>,
    /// `spec.accessModes`: which other nodes and pods may mount it.
    pub access_modes: Vec<String>,
    pub volume_name: Option<String>,
    /// Whether the PVC never had a volume, and names no source of data for one.
    pub is_blank: bool,
    /// When it was created, unless its owner has chosen or accepted its volume. Kubernetes gives
    /// such a PVC any volume, usually an empty one.
    pub unconfirmed_since: Option<Timestamp>,
    /// The `Snapshot::data_place` from which `pvc move` has filled it.
    pub moved_from: Option<String>,
    /// The node that the scheduler selected for this PVC's volume. The volume is either on that
    /// node's disk, or was provisioned for that node.
    pub selected_node: Option<String>,
    /// Whether the volume is on the disk of `selected_node`. This is looked up only while that node
    /// is down; `None` means unknown.
    pub is_node_local: Option<bool>,
    /// Whether its driver is known to refuse a second mount. `status` does not look this up.
    pub is_mounted_once: bool,
    /// The provisioner that creates volumes for this PVC. If there is none, a lost volume is not
    /// replaced automatically.
    pub provisioner: Option<String>,
}

impl Claim {
    /// Why only one pod can use the PVC at a time, even on the same node.
    #[must_use]
    pub fn single_pod_reason(&self) -> Option<&'static str> {
        if self
            .access_modes
            .iter()
            .any(|mode| mode == "ReadWriteOncePod")
        {
            return Some("ReadWriteOncePod");
        }
        self.is_mounted_once
            .then_some("its storage class is not `shared`")
    }

    /// Its storage class, if that has to allow a second mount, as with OpenEBS LocalPV for ZFS and LVM.
    #[must_use]
    pub fn class_that_decides_sharing(&self) -> Option<&str> {
        self.storage_class.as_deref().filter(|_| {
            matches!(
                self.provisioner.as_deref(),
                Some("zfs.csi.openebs.io" | "local.csi.openebs.io")
            )
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Node {
    pub name: String,
    #[serde(rename = "ready")]
    pub readiness: NodeReady,
    #[serde(rename = "cordoned")]
    pub is_cordoned: bool,
    pub taints: Vec<String>,
    /// The value of the node's [`ZONE_LABEL`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
}

/// The taint by which a user confirms that a node is off.
pub const OUT_OF_SERVICE_TAINT: &str = "node.kubernetes.io/out-of-service";

impl Node {
    #[must_use]
    pub fn is_out_of_service(&self) -> bool {
        self.taints
            .iter()
            .any(|taint| taint.starts_with(OUT_OF_SERVICE_TAINT))
    }

    /// The arguments of the `kubectl` command that removes [`OUT_OF_SERVICE_TAINT`].
    #[must_use]
    pub fn untaint_arguments(&self) -> String {
        format!("taint node {} {OUT_OF_SERVICE_TAINT}-", self.name)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum NodeReady {
    Yes,
    /// The kubelet reports that the node is not ready.
    No(String),
    /// The kubelet has not reported since this time. The node may still run (safety F1).
    #[serde(rename = "silent")]
    Unresponsive {
        since: Option<Timestamp>,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Service {
    pub name: String,
    pub is_headless: bool,
    pub selector: BTreeMap<String, String>,
    pub publishes_not_ready_addresses: bool,
    /// The ports that do not lead to another port number of the pods.
    pub unchanged_ports: Vec<u16>,
    /// The addresses of the Service: cluster IPs, external IPs, and those of its load balancer.
    pub addresses: Vec<String>,
    /// `spec.externalName`: the Service is another name for this host.
    pub external_name: Option<String>,
    /// The GitOps tool that applies the Service, if any.
    pub gitops: Option<GitOpsOwner>,
}

impl Service {
    /// Whether the Service's name marks it as read-only, with a word such as `read` or `replica`.
    /// Such a Service may select a replica.
    #[must_use]
    pub fn is_for_readers(&self) -> bool {
        const READER_WORDS: [&str; 14] = [
            "read",
            "reads",
            "reader",
            "readers",
            "readonly",
            "ro",
            "replica",
            "replicas",
            "secondary",
            "slave",
            "report",
            "reports",
            "reporting",
            "backup",
        ];
        self.name
            .split(['-', '.', '_'])
            .any(|word| READER_WORDS.contains(&word.to_lowercase().as_str()))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EndpointSlice {
    pub service: String,
    /// For each pod name, whether that pod receives traffic.
    pub is_ready_by_pod: BTreeMap<String, bool>,
    /// The manually written endpoints that belong to no pod: for each address, whether it receives
    /// traffic.
    pub is_ready_by_manual_address: BTreeMap<String, bool>,
}

/// An event of one of the cluster's objects that may show a problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Event {
    #[serde(rename = "object")]
    pub involved_object: String,
    /// Events outlive their object, whose successor may have the same name. Not all have a uid.
    #[serde(rename = "uid", default, skip_serializing_if = "Option::is_none")]
    pub involved_uid: Option<String>,
    pub reason: String,
    pub message: String,
    pub count: u32,
    #[serde(rename = "last")]
    pub last_seen_at: Option<Timestamp>,
}
