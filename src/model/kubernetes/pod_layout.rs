//! What a pod template says about its server.

use std::collections::{BTreeMap, BTreeSet};

use crate::containers::image_profile::ImageProfile;
use crate::galera::bootstrap_switch::StartScripts;
use crate::names::secret_key::SecretKey;

/// How a pod template runs MariaDB, whether it was written by hand or by a chart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodLayout {
    /// The name of the container that runs the server.
    pub server_container: String,
    pub image: String,
    pub profile: &'static ImageProfile,
    /// Whether the container has the `upgrade_variable` of its profile.
    pub upgrades_system_tables: bool,
    /// The images of the other containers, including init containers, by container name.
    pub other_images: BTreeMap<String, String>,
    /// The mounts of the database container, with the most likely data directory first.
    pub mounts: Vec<Mount>,
    /// The PVCs that the pod template refers to by `claimName`, keyed by the database container's
    /// volume name. Unlike PVCs from claim templates, they are shared by all pods.
    pub shared_pvcs_by_volume: BTreeMap<String, String>,
    /// Whether each pod has a directory of its own for its data (`subPathExpr`).
    pub has_subpath_per_pod: bool,
    /// The variables of the server's container that hold the name or the namespace of its pod.
    pub pod_name_variables: Vec<String>,
    /// Whether the server's container has a `preStop` hook. The hook runs before SIGTERM, and may
    /// shut the server down.
    pub has_pre_stop_hook: bool,
    /// The command, such as `sleep`, that only keeps the container alive, as in the diagnostic mode
    /// of a chart.
    pub idle_command: Option<String>,
    /// An SQL statement that would promote a replica to primary, if the template's command or
    /// `postStart` hook contains one.
    pub promotion_sql_at_startup: Option<String>,
    /// Where options for the server can be added to the template. `None` if a script starts the
    /// server, which may ignore its arguments.
    pub server_arguments: Option<ServerArguments>,
    /// An SQL statement of a `postStart` hook that is written to the binary log, such as `GRANT`.
    pub logged_sql_at_startup: Option<String>,
    /// The settings in the template's command, args and env that would bootstrap a new cluster.
    pub bootstrap_settings: Vec<String>,
    pub start_scripts: StartScripts,
    /// The Helm chart that created the template, as recognized from its labels, paths and
    /// variables.
    pub chart: Option<Chart>,
    /// The ports, arguments and variables in the template that suggest Galera. They are used to
    /// guess the topology if no server responds.
    pub galera_indicators: Vec<String>,
    /// The startup probe. The liveness probe does not run until this one has succeeded.
    pub startup_probe: Option<Probe>,
    pub liveness_probe: Option<Probe>,
    pub readiness_probe: Option<Probe>,
    /// Whether a sidecar such as ProxySQL forwards SQL clients to the server.
    pub has_sql_proxy: bool,
    /// The host that the pods replicate from, if a variable such as `MARIADB_MASTER_HOST` names it.
    pub declared_source_host: Option<String>,
    /// The keys of Secrets from which the server's container may get its root password.
    pub root_password_secrets: Vec<SecretKey>,
    pub secret_mounts: Vec<SecretMount>,
    pub option_files: Vec<OptionFiles>,
    /// The ConfigMaps of all volumes, also of those that only other containers mount.
    pub config_maps: BTreeSet<String>,
    /// The only node on which the pods can run, because the template names it or the Kubernetes
    /// cluster has no other node.
    pub pinned_node: Option<String>,
    /// The labels of the template.
    pub pod_labels: BTreeMap<String, String>,
}

impl Default for &'static ImageProfile {
    fn default() -> Self {
        &crate::containers::image_profile::OFFICIAL
    }
}

impl PodLayout {
    #[must_use]
    pub fn only_option_config_map(&self) -> Option<&str> {
        let name = &self.option_files.first()?.config_map;
        self.option_files
            .iter()
            .all(|it| it.config_map == *name)
            .then_some(name)
    }

    /// Whether the server may get this key as an option file. From a ConfigMap that is not mounted
    /// among those files, an init container or a script may copy any `.cnf` there.
    #[must_use]
    pub fn may_read_options_from(&self, config_map: &str, key: &str) -> bool {
        let mounted = self.option_files.iter();
        let mut mounted = mounted.filter(|it| it.config_map == config_map).peekable();
        match mounted.peek() {
            Some(_) => mounted.any(|it| it.has_key(key)),
            None => key.ends_with(".cnf"),
        }
    }

    pub fn probes(&self) -> impl Iterator<Item = &Probe> {
        [
            &self.startup_probe,
            &self.liveness_probe,
            &self.readiness_probe,
        ]
        .into_iter()
        .flatten()
    }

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

/// A file or folder of the server's container that comes from a Secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretMount {
    pub path: String,
    pub secret: String,
    /// Whether a change of the Secret reaches a running container. With `subPath`, it does not.
    pub is_updated: bool,
}

/// A ConfigMap that is mounted where servers read their option files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OptionFiles {
    pub config_map: String,
    /// `None` for all keys that end in `.cnf`.
    pub key: Option<String>,
}

impl OptionFiles {
    #[must_use]
    pub fn has_key(&self, key: &str) -> bool {
        (self.key.as_deref()).map_or(key.ends_with(".cnf"), |mounted| mounted == key)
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
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chart {
    pub kind: ChartKind,
    /// The chart version, from the label `helm.sh/chart`.
    pub version: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    pub initial_delay_seconds: u32,
    pub period_seconds: u32,
    pub failure_threshold: u32,
    pub timeout_seconds: u32,
    pub handler: ProbeHandler,
}

/// How a probe checks a container.
#[derive(Clone, Debug, PartialEq, Eq)]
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

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mount {
    pub path: String,
    pub volume: String,
    pub source: VolumeSource,
    /// The PVC that the pod template refers to by `claimName`. `None` if each pod gets its own PVC
    /// from a claim template.
    pub shared_pvc_name: Option<String>,
    /// `subPath` or `subPathExpr`.
    pub sub_path: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeSource {
    /// A PVC, either from a claim template or named by the pod.
    Claim,
    /// An `emptyDir` or another volume that is deleted together with the pod.
    EmptyDir,
    /// A directory of the node on which the pod runs.
    HostPath(String),
    /// Storage outside the Kubernetes cluster, such as NFS, that the pod template mounts without a
    /// PVC. Holds its kind and address.
    Remote(String),
    /// A volume that Kubernetes fills from objects or images, such as a ConfigMap. No server stores
    /// its data there.
    Other,
}
