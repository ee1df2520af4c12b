//! Kubernetes objects, as far as decisions depend on them.

pub mod disruption;
pub mod gitops;
pub mod job;
pub mod ordinal_range;
pub mod other_controllers;
mod pod;
pub mod pod_fault;
pub mod secret_key;
pub mod set_role;

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::galera::bootstrap_switch::StartScripts;
use super::kubernetes::gitops::GitOpsOwner;
use super::kubernetes::secret_key::SecretKey;
use super::names::Ordinal;
use super::operator::OperatorApiGroup;

pub use pod::{
    BLOCK_REPLACEMENT_FINALIZER, Container, ContainerState, ContainerTermination, LabelledRole,
    Pod, RoleLabel,
};

/// The label in which Kubernetes stores the name of each StatefulSet pod. A Service can use it to
/// select a single pod.
pub const POD_NAME_LABEL: &str = "statefulset.kubernetes.io/pod-name";
/// The label with the ordinal of a pod (Kubernetes 1.28 and later).
pub const POD_INDEX_LABEL: &str = "apps.kubernetes.io/pod-index";
/// The label with the zone of a node.
pub const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StatefulSet {
    pub name: String,
    pub namespace: String,
    pub uid: String,
    pub resource_version: String,
    #[serde(rename = "created")]
    pub created_at: Option<Timestamp>,
    #[serde(rename = "deletion")]
    pub deletion_timestamp: Option<Timestamp>,
    pub generation: i64,
    /// `status.observedGeneration`. If it is lower than `generation`, the controller has not acted
    /// on the last change yet.
    pub observed_generation: i64,
    /// The desired number of pods (`spec.replicas`).
    pub replicas: u32,
    /// The ordinal of the first pod (`spec.ordinals.start`).
    #[serde(rename = "start")]
    pub start_ordinal: u32,
    pub current_revision: String,
    pub update_revision: String,
    pub update_strategy: UpdateStrategy,
    /// `spec.updateStrategy.rollingUpdate.maxUnavailable`, a number or a percentage. `None` means
    /// one pod at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_unavailable: Option<String>,
    /// Which optional parts are missing from the StatefulSet's spec.
    #[serde(default, skip_serializing_if = "OmittedSpecFields::is_empty")]
    #[serde(rename = "omits")]
    pub omitted_fields: OmittedSpecFields,
    pub pod_management: PodManagement,
    /// Whether a scale-in deletes the PVCs of the removed pods
    /// (`persistentVolumeClaimRetentionPolicy.whenScaled` is `Delete`).
    pub deletes_claims_when_scaled: bool,
    /// `persistentVolumeClaimRetentionPolicy.whenDeleted` is `Delete`: the PVCs are deleted with
    /// the StatefulSet.
    #[serde(default)]
    pub deletes_claims_when_deleted: bool,
    pub service_name: String,
    pub selector: BTreeMap<String, String>,
    #[serde(rename = "claimTemplates")]
    pub claim_template_names: Vec<String>,
    /// The controller among the StatefulSet's `ownerReferences`.
    pub owner: Option<ControllerRef>,
    #[serde(rename = "layout")]
    pub pod_layout: PodLayout,
    /// Whether this is a peer of a snapshot's target, whose members carry its name in their
    /// [`Ordinal`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_peer: bool,
}

/// Which optional parts are missing from a StatefulSet's spec. The API server does not fill in
/// defaults for them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct OmittedSpecFields {
    #[serde(rename = "ordinals")]
    pub omits_ordinals: bool,
    /// `updateStrategy.rollingUpdate` is missing, although the type is given.
    #[serde(rename = "rollingUpdate")]
    pub omits_rolling_update: bool,
}

impl OmittedSpecFields {
    const fn is_empty(&self) -> bool {
        !self.omits_ordinals && !self.omits_rolling_update
    }
}

/// The object that created another one and controls it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ControllerRef {
    /// The owner's `apiVersion`, written as `GROUP/VERSION`.
    pub api_version: String,
    pub kind: String,
    pub name: String,
    pub uid: String,
}

impl ControllerRef {
    /// The owner's API group, if it is a `MariaDB` object of mariadb-operator.
    #[must_use]
    pub fn operator_api_group(&self) -> Option<OperatorApiGroup> {
        OperatorApiGroup::from_api_version(&self.api_version).filter(|_| self.kind == "MariaDB")
    }
}

impl StatefulSet {
    /// The member of this StatefulSet whose pod name ends with `number`.
    #[must_use]
    pub fn ordinal(&self, number: u32) -> Ordinal {
        if self.is_peer {
            Ordinal::in_peer_set(&self.name, number)
        } else {
            Ordinal::new(number)
        }
    }

    /// The member that a pod name stands for, if it has the form of this StatefulSet's pod names.
    #[must_use]
    pub fn ordinal_of_pod(&self, pod: &str) -> Option<Ordinal> {
        Ordinal::from_pod_name(&self.name, pod).map(|ordinal| self.ordinal(ordinal.number()))
    }

    /// Whether the member belongs to this StatefulSet, inside or outside of its ordinal range.
    #[must_use]
    pub fn owns_member(&self, ordinal: Ordinal) -> bool {
        ordinal.peer_set() == self.is_peer.then_some(self.name.as_str())
    }

    /// Whether the ordinal is in `[start_ordinal, start_ordinal + replicas)`, so that the
    /// StatefulSet runs a pod for it.
    #[must_use]
    pub fn includes_ordinal(&self, ordinal: Ordinal) -> bool {
        self.desired_ordinals().any(|desired| desired == ordinal)
    }

    /// The ordinal of the member that owns the PVC named `claim`, according to the claim templates.
    #[must_use]
    pub fn ordinal_of_claim(&self, claim: &str) -> Option<Ordinal> {
        let ordinal_by_template = |template: &String| {
            self.ordinal_of_pod(claim.strip_prefix(template.as_str())?.strip_prefix('-')?)
        };
        self.claim_template_names
            .iter()
            .find_map(ordinal_by_template)
    }

    /// The ordinal whose data a PVC may hold. A blank PVC, as a failed scale-out leaves it, is no
    /// sign of a member.
    #[must_use]
    pub fn ordinal_with_data_in(&self, claim: &Claim) -> Option<Ordinal> {
        self.ordinal_of_claim(&claim.name)
            .filter(|_| !claim.is_blank)
    }

    /// The names of the PVCs of one ordinal, according to the claim templates.
    pub fn claim_names(&self, ordinal: Ordinal) -> impl Iterator<Item = String> + use<'_> {
        let pod = ordinal.pod_name(&self.name);
        self.claim_template_names
            .iter()
            .map(move |template| format!("{template}-{pod}"))
    }

    /// The names of a member's PVCs that the database container mounts. PVCs that only sidecars
    /// mount are left out, because they may contain anything.
    pub fn server_claim_names(&self, ordinal: Ordinal) -> impl Iterator<Item = String> + use<'_> {
        let pod = ordinal.pod_name(&self.name);
        self.server_claim_templates()
            .map(move |template| format!("{template}-{pod}"))
    }

    pub fn server_claim_templates(&self) -> impl Iterator<Item = &String> {
        let mounts = &self.pod_layout.mounts;
        self.claim_template_names.iter().filter(|template| {
            mounts.is_empty() || mounts.iter().any(|mount| mount.volume == **template)
        })
    }

    pub fn desired_ordinals(&self) -> impl Iterator<Item = Ordinal> + use<> {
        let first = self.ordinal(self.start_ordinal);
        (self.start_ordinal..self.start_ordinal.saturating_add(self.replicas))
            .map(move |number| first.with_number(number))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum UpdateStrategy {
    OnDelete,
    /// Pods with an ordinal of at least `start_ordinal + partition` get the new revision.
    RollingUpdate {
        partition: u32,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PodManagement {
    OrderedReady,
    Parallel,
}

/// How a pod template runs MariaDB, whether it was written by hand or by a chart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PodLayout {
    /// The name of the container that runs the server.
    #[serde(rename = "container")]
    pub server_container: String,
    pub image: String,
    /// The images of the other containers, including init containers, by container name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub other_images: BTreeMap<String, String>,
    /// The mounts of the database container, with the most likely data directory first.
    pub mounts: Vec<Mount>,
    /// The PVCs that the pod template refers to by `claimName`, keyed by the database container's
    /// volume name. Unlike PVCs from claim templates, they are shared by all pods.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(rename = "namedClaims")]
    pub shared_pvcs_by_volume: BTreeMap<String, String>,
    /// Whether each pod has a directory of its own for its data (`subPathExpr`).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "folderByPod")]
    pub has_subpath_per_pod: bool,
    /// Whether the server's container has a `preStop` hook. The hook runs before SIGTERM, and may
    /// shut the server down.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "preStop")]
    pub has_pre_stop_hook: bool,
    /// An SQL statement that would promote a replica to primary, if the template's command or
    /// `postStart` hook contains one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "promotingStatement")]
    pub promotion_sql_at_startup: Option<String>,
    /// Where options for the server can be added to the template. `None` if a script starts the
    /// server, which may ignore its arguments.
    #[serde(skip)]
    pub server_arguments: Option<ServerArguments>,
    /// An SQL statement of a `postStart` hook that is written to the binary log, such as `GRANT`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "loggedStatement")]
    pub logged_sql_at_startup: Option<String>,
    /// The settings in the template's command, args and env that would bootstrap a new cluster.
    #[serde(rename = "bootstrapSwitches")]
    pub bootstrap_settings: Vec<String>,
    #[serde(skip)]
    pub start_scripts: StartScripts,
    /// The Helm chart that created the template, as recognized from its labels, paths and
    /// variables.
    pub chart: Option<Chart>,
    /// The ports, arguments and variables in the template that suggest Galera. They are used to
    /// guess the topology if no server responds.
    #[serde(rename = "galeraSigns")]
    pub galera_indicators: Vec<String>,
    /// The startup probe. The liveness probe does not run until this one has succeeded.
    pub startup_probe: Option<Probe>,
    pub liveness_probe: Option<Probe>,
    #[serde(skip)]
    pub readiness_probe: Option<Probe>,
    /// Whether a sidecar such as ProxySQL forwards SQL clients to the server.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "proxied")]
    pub has_sql_proxy: bool,
    /// The host that the pods replicate from, if a variable such as `MARIADB_MASTER_HOST` names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub declared_source_host: Option<String>,
    /// The keys of Secrets from which the server's container may get its root password.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub root_password_secrets: Vec<SecretKey>,
    /// The only node on which the pods can run, because the template names it or the Kubernetes
    /// cluster has no other node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "node")]
    pub pinned_node: Option<String>,
    /// The labels of the template.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pod_labels: BTreeMap<String, String>,
}

impl PodLayout {
    /// Whether the template has the variable with which the chart of CloudPirates switches Galera on.
    #[must_use]
    pub fn is_cloud_pirates_galera(&self) -> bool {
        let mut indicators = self.galera_indicators.iter();
        indicators.any(|indicator| indicator == "env: MARIADB_GALERA_CLUSTER")
    }

    /// The names of the other containers that have the same image as the server.
    pub fn containers_with_server_image(&self) -> impl Iterator<Item = &str> {
        self.other_images
            .iter()
            .filter(|(_, image)| **image == self.image)
            .map(|(name, _)| name.as_str())
    }
}

/// The `args` of a container that passes them on to the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServerArguments {
    /// The position of the container among those of the template.
    pub container_index: usize,
    pub is_empty: bool,
}

/// A Helm chart by Bitnami.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Chart {
    pub kind: ChartKind,
    /// The chart version, from the label `helm.sh/chart`.
    pub version: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ChartKind {
    /// The chart `mariadb-galera`.
    BitnamiGalera,
    /// The chart `mariadb`: one server, or a StatefulSet for the primary and one for the replicas.
    Bitnami,
}

impl ChartKind {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::BitnamiGalera => "mariadb-galera",
            Self::Bitnami => "mariadb",
        }
    }
}

/// A probe of a container. A startup or liveness probe decides when the kubelet kills it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Probe {
    #[serde(rename = "initialDelay")]
    pub initial_delay_seconds: u32,
    #[serde(rename = "period")]
    pub period_seconds: u32,
    #[serde(rename = "failures")]
    pub failure_threshold: u32,
    pub handler: ProbeHandler,
}

/// How a probe checks a container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ProbeHandler {
    /// The probe's command, with its words joined by spaces.
    Exec(String),
    /// A probe that uses TCP, HTTP or gRPC. Holds the path of an HTTP probe, and is empty for the
    /// others.
    Network(String),
}

impl Probe {
    /// The seconds from the start of the container until the kubelet kills it, if the probe never
    /// succeeds.
    #[must_use]
    pub const fn seconds_until_kill(&self) -> u32 {
        self.initial_delay_seconds
            .saturating_add(self.period_seconds.saturating_mul(self.failure_threshold))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Mount {
    pub path: String,
    pub volume: String,
    pub source: VolumeSource,
    /// The PVC that the pod template refers to by `claimName`. `None` if each pod gets its own PVC
    /// from a claim template.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "claim")]
    pub shared_pvc_name: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum VolumeSource {
    /// A PVC, either from a claim template or named by the pod.
    Claim,
    /// An `emptyDir` or another volume that is deleted together with the pod.
    EmptyDir,
    /// A directory of the node on which the pod runs.
    HostPath(String),
    /// Storage outside the Kubernetes cluster, such as NFS, that the pod template mounts without a
    /// PVC.
    Remote,
    /// A volume that Kubernetes fills from objects or images, such as a ConfigMap. No server stores
    /// its data there.
    Other,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Claim {
    pub name: String,
    pub uid: String,
    pub phase: String,
    /// Set while the PVC is being deleted. If a pod uses it, the data is deleted when that pod
    /// stops (safety B11).
    #[serde(rename = "deletion")]
    pub deletion_timestamp: Option<Timestamp>,
    /// The pod among the PVC's `ownerReferences`. The PVC is deleted together with it (safety B2).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "deletedWith")]
    pub owner_pod: Option<String>,
    pub capacity: Option<String>,
    pub storage_class: Option<String>,
    /// `spec.accessModes`: which other nodes and pods may mount it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub access_modes: Vec<String>,
    #[serde(rename = "volume")]
    pub volume_name: Option<String>,
    /// Whether the PVC never had a volume, and names no source of data for one.
    #[serde(skip)]
    pub is_blank: bool,
    /// The node that the scheduler selected for this PVC's volume. The volume is either on that
    /// node's disk, or was provisioned for that node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "node")]
    pub selected_node: Option<String>,
    /// Whether the volume is on the disk of `selected_node`. This is looked up only while that node
    /// is down; `None` means unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "isLocal")]
    pub is_node_local: Option<bool>,
    /// The provisioner that creates volumes for this PVC. If there is none, a lost volume is not
    /// replaced automatically.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provisioner: Option<String>,
}

impl Claim {
    /// Whether only one pod can use the PVC at a time, even on the same node. A second pod is not
    /// scheduled.
    #[must_use]
    pub fn is_read_write_once_pod(&self) -> bool {
        self.access_modes
            .iter()
            .any(|mode| mode == "ReadWriteOncePod")
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Service {
    pub name: String,
    #[serde(rename = "headless")]
    pub is_headless: bool,
    pub selector: BTreeMap<String, String>,
    #[serde(rename = "publishesNotReady")]
    pub publishes_not_ready_addresses: bool,
    /// The addresses of the Service: cluster IPs, external IPs, and those of its load balancer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<String>,
    /// `spec.externalName`: the Service is another name for this host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_name: Option<String>,
    /// The GitOps tool that applies the Service, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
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

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EndpointSlice {
    pub service: String,
    /// For each pod name, whether that pod receives traffic.
    #[serde(rename = "endpoints")]
    pub is_ready_by_pod: BTreeMap<String, bool>,
    /// The manually written endpoints that belong to no pod: for each address, whether it receives
    /// traffic.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(rename = "addresses")]
    pub is_ready_by_manual_address: BTreeMap<String, bool>,
}

/// An event of one of the cluster's objects that may show a problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
