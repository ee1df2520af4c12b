//! Kubernetes objects, as far as decisions depend on them.

mod pod;

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::gitops::GitOps;
use super::names::Ordinal;
use super::operator::ApiGroup;

pub use pod::{Container, ContainerEnd, ContainerState, LabelledRole, PARKED, Pod, RoleLabel};

/// The label of every pod of a StatefulSet that holds its name. A Service can select one pod by it.
pub const POD_NAME: &str = "statefulset.kubernetes.io/pod-name";
/// The label with the ordinal of a pod (Kubernetes 1.28 and later).
pub const POD_INDEX: &str = "apps.kubernetes.io/pod-index";
/// The label with the zone of a node.
pub const ZONE: &str = "topology.kubernetes.io/zone";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StatefulSet {
    pub name: String,
    pub namespace: String,
    pub uid: String,
    pub resource_version: String,
    pub created: Option<Timestamp>,
    pub deletion: Option<Timestamp>,
    pub generation: i64,
    /// Lower than `generation`: the controller has not acted on the last change yet.
    pub observed_generation: i64,
    /// `spec.replicas`.
    pub replicas: u32,
    /// `spec.ordinals.start`.
    pub start: u32,
    pub current_revision: String,
    pub update_revision: String,
    pub update_strategy: UpdateStrategy,
    /// `spec.updateStrategy.rollingUpdate.maxUnavailable`, a number or a percentage; none: one at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_unavailable: Option<String>,
    /// Optional objects that the spec leaves out.
    #[serde(default, skip_serializing_if = "Omits::is_nothing")]
    pub omits: Omits,
    pub pod_management: PodManagement,
    /// `persistentVolumeClaimRetentionPolicy.whenScaled` is `Delete`: a scale-in deletes volumes.
    pub deletes_claims_when_scaled: bool,
    /// `persistentVolumeClaimRetentionPolicy.whenDeleted` is `Delete`: the PVCs are deleted with the StatefulSet.
    #[serde(default)]
    pub deletes_claims_when_deleted: bool,
    pub service_name: String,
    pub selector: BTreeMap<String, String>,
    pub claim_templates: Vec<String>,
    /// The controller among its `ownerReferences`.
    pub owner: Option<Owner>,
    pub layout: Layout,
}

/// Optional objects that are missing in the spec of a StatefulSet. The API server adds none of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Omits {
    pub ordinals: bool,
    /// `updateStrategy.rollingUpdate`, although the type is given.
    pub rolling_update: bool,
}

impl Omits {
    const fn is_nothing(&self) -> bool {
        !self.ordinals && !self.rolling_update
    }
}

/// The object that created another one and controls it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Owner {
    /// `GROUP/VERSION`.
    pub api_version: String,
    pub kind: String,
    pub name: String,
    pub uid: String,
}

impl Owner {
    /// The group, if this is a `MariaDB` object of mariadb-operator.
    #[must_use]
    pub fn operator(&self) -> Option<ApiGroup> {
        ApiGroup::of_api_version(&self.api_version).filter(|_| self.kind == "MariaDB")
    }
}

impl StatefulSet {
    /// Whether the StatefulSet runs a pod with this ordinal, `[start, start + replicas)`.
    #[must_use]
    pub fn wants(&self, ordinal: Ordinal) -> bool {
        self.wanted().any(|wanted| wanted == ordinal)
    }

    /// The ordinal that a PVC with this name belongs to, by the claim templates.
    #[must_use]
    pub fn ordinal_of_claim(&self, claim: &str) -> Option<Ordinal> {
        let of = |template: &String| {
            Ordinal::of_pod(
                &self.name,
                claim.strip_prefix(template.as_str())?.strip_prefix('-')?,
            )
        };
        self.claim_templates.iter().find_map(of)
    }

    /// The PVCs of one ordinal, by the claim templates.
    pub fn claims_of(&self, ordinal: Ordinal) -> impl Iterator<Item = String> + use<'_> {
        let pod = ordinal.pod(&self.name);
        self.claim_templates
            .iter()
            .map(move |template| format!("{template}-{pod}"))
    }

    /// Those of them that the server uses. Others are mounted by sidecars only, and may contain anything.
    pub fn server_claims_of(&self, ordinal: Ordinal) -> impl Iterator<Item = String> + use<'_> {
        let pod = ordinal.pod(&self.name);
        self.server_templates()
            .map(move |template| format!("{template}-{pod}"))
    }

    pub fn server_templates(&self) -> impl Iterator<Item = &String> {
        let mounts = &self.layout.mounts;
        self.claim_templates.iter().filter(|template| {
            mounts.is_empty() || mounts.iter().any(|mount| mount.volume == **template)
        })
    }

    pub fn wanted(&self) -> impl Iterator<Item = Ordinal> + use<> {
        (self.start..self.start.saturating_add(self.replicas)).map(Ordinal)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum UpdateStrategy {
    OnDelete,
    /// Pods with an ordinal of at least `start + partition` get the new revision.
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

/// How a pod template runs MariaDB, written by hand or by a chart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Layout {
    /// The container that runs the server.
    pub container: String,
    pub image: String,
    /// Images of the other containers, init containers among them, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub other_images: BTreeMap<String, String>,
    /// Mount paths of the database container, most likely data directory first.
    pub mounts: Vec<Mount>,
    /// PVCs that the pod template itself names, by the volume of the database container: all pods mount the same ones.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub named_claims: BTreeMap<String, String>,
    /// Each pod has a directory of its own for its data (`subPathExpr`).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub folder_by_pod: bool,
    /// A `preStop` hook runs before the container gets SIGTERM: it may shut the server down.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pre_stop: bool,
    /// A statement in a command or `postStart` hook of the template that would make a replica a primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promoting_statement: Option<String>,
    /// Switches by which the template itself would bootstrap a new cluster, in command, args and env.
    pub bootstrap_switches: Vec<String>,
    /// The chart that created the template, by its labels, paths and variables.
    pub chart: Option<Chart>,
    /// Signs of Galera in the template (a port, an argument, a variable): only used if no server responds.
    pub galera_signs: Vec<String>,
    /// Until the startup probe has succeeded once, the liveness probe is not run.
    pub startup_probe: Option<Probe>,
    pub liveness_probe: Option<Probe>,
    /// A container beside the server forwards SQL clients to it, such as ProxySQL.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub proxied: bool,
    /// The only node on which a pod can run: the template names it, or there is no other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The labels of the template.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pod_labels: BTreeMap<String, String>,
}

impl Layout {
    /// Containers beside the server's that have its image.
    pub fn same_image(&self) -> impl Iterator<Item = &str> {
        self.other_images
            .iter()
            .filter(|(_, image)| **image == self.image)
            .map(|(name, _)| name.as_str())
    }
}

/// A chart by Bitnami.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Chart {
    pub kind: ChartKind,
    /// From the label `helm.sh/chart`.
    pub version: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ChartKind {
    /// `mariadb-galera`.
    BitnamiGalera,
    /// `mariadb`: one server, or a StatefulSet for the primary and one for the replicas.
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

/// When the kubelet ends a container whose probe fails. Times in seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Probe {
    pub initial_delay: u32,
    pub period: u32,
    pub failures: u32,
    /// How it checks the container.
    pub handler: Handler,
}

/// How a probe checks a container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Handler {
    /// Its command, words joined by blanks.
    Exec(String),
    /// A connection to a port, HTTP or gRPC, with the path if there is one.
    Network(String),
}

impl Probe {
    /// Seconds from the start of the container to its end if the probe never succeeds.
    #[must_use]
    pub const fn patience(&self) -> u32 {
        self.initial_delay
            .saturating_add(self.period.saturating_mul(self.failures))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Mount {
    pub path: String,
    pub volume: String,
    pub source: VolumeSource,
    /// The PVC that the template itself names. From a claim template, each pod gets its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum VolumeSource {
    /// From a claim template, or a PVC that the pod names.
    Claim,
    /// An `emptyDir` or another volume that is deleted together with the pod.
    EmptyDir,
    /// A directory of the node on which the pod runs.
    HostPath(String),
    /// Storage outside of the cluster that the template names itself, such as NFS.
    Remote,
    /// Files that Kubernetes creates from objects or images: no server stores its data there.
    Other,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Claim {
    pub name: String,
    pub uid: String,
    pub phase: String,
    /// If a pod uses it, the data is deleted when that pod stops (safety B11).
    pub deletion: Option<Timestamp>,
    /// The pod among its `ownerReferences`: the PVC is deleted with it (safety B2).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted_with: Option<String>,
    pub capacity: Option<String>,
    pub storage_class: Option<String>,
    /// `spec.accessModes`: which other nodes and pods may mount it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub access_modes: Vec<String>,
    pub volume: Option<String>,
    /// The node that the scheduler chose for the volume: it is there, or was created for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Whether the volume is on the disk of that node. `None`: unknown; it is read only if the node is not in service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_local: Option<bool>,
    /// The provisioner of its volumes. Without one, no other volume is created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provisioner: Option<String>,
}

impl Claim {
    /// Whether only one pod can use it at a time, also on the same node: a second one is not scheduled.
    #[must_use]
    pub fn is_for_one_pod(&self) -> bool {
        self.access_modes
            .iter()
            .any(|mode| mode == "ReadWriteOncePod")
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Node {
    pub name: String,
    pub ready: NodeReady,
    pub cordoned: bool,
    pub taints: Vec<String>,
    /// Its label [`ZONE`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
}

/// The taint by which a user confirms that a node is off.
pub const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";

impl Node {
    #[must_use]
    pub fn is_out_of_service(&self) -> bool {
        self.taints
            .iter()
            .any(|taint| taint.starts_with(OUT_OF_SERVICE))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum NodeReady {
    Yes,
    /// The kubelet reports that the node is not ready.
    No(String),
    /// The kubelet has not reported since then. The node may still run (safety F1).
    #[serde(rename = "silent")]
    Unresponsive {
        since: Option<Timestamp>,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Service {
    pub name: String,
    pub headless: bool,
    pub selector: BTreeMap<String, String>,
    pub publishes_not_ready: bool,
    /// Where it can be reached: cluster IPs, external IPs, and those of its load balancer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<String>,
    /// `spec.externalName`: the Service is another name for this host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_name: Option<String>,
    /// What applies it from a repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gitops: Option<GitOps>,
}

impl Service {
    /// Whether its name says that clients only read through it: it may lead to a replica.
    #[must_use]
    pub fn is_for_readers(&self) -> bool {
        const WORDS: [&str; 14] = [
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
            .any(|word| WORDS.contains(&word.to_lowercase().as_str()))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EndpointSlice {
    pub service: String,
    /// Pod name and whether it receives traffic.
    pub endpoints: BTreeMap<String, bool>,
    /// The addresses of endpoints without a pod, which were written by hand.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub addresses: BTreeMap<String, bool>,
}

/// An event of one of the cluster's objects that may show a problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Event {
    pub object: String,
    pub reason: String,
    pub message: String,
    pub count: u32,
    pub last: Option<Timestamp>,
}
