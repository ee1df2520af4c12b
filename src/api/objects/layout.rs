//! How a pod template runs MariaDB: which container, on which volumes, and whether it would
//! bootstrap a new cluster.

mod bootstrap;
mod mounted_files;
mod mounts;
mod password;
mod program;

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use model::containers::image_profile::{BITNAMI, ImageProfile, OFFICIAL};
use model::kubernetes::{
    Chart, ChartKind, Mount, PodLayout, Probe, ProbeHandler, ServerArguments, VolumeSource,
};
use model::replication::start_hook::logged_setup_statement;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct PodTemplate {
    metadata: TemplateMetadata,
    spec: TemplateSpec,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct TemplateMetadata {
    labels: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct TemplateSpec {
    containers: Vec<TemplateContainer>,
    init_containers: Vec<TemplateContainer>,
    volumes: Vec<TemplateVolume>,
    node_name: String,
    node_selector: BTreeMap<String, String>,
    affinity: Affinity,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct TemplateContainer {
    name: String,
    image: String,
    command: Vec<String>,
    args: Vec<String>,
    env: Vec<EnvVar>,
    env_from: Vec<password::EnvSource>,
    ports: Vec<ContainerPort>,
    volume_mounts: Vec<VolumeMount>,
    startup_probe: Option<ProbeSpec>,
    liveness_probe: Option<ProbeSpec>,
    readiness_probe: Option<ProbeSpec>,
    lifecycle: ContainerLifecycle,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ContainerLifecycle {
    pre_stop: Option<Value>,
    post_start: LifecycleHook,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct LifecycleHook {
    exec: ExecAction,
}

/// A container probe. The API server fills in the defaults of all numbers except the initial delay,
/// which it omits when it is 0.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ProbeSpec {
    #[serde(default)]
    initial_delay_seconds: u32,
    period_seconds: u32,
    failure_threshold: u32,
    timeout_seconds: Option<u32>,
    exec: Option<ExecAction>,
    http_get: Option<HttpGetAction>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ExecAction {
    command: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct HttpGetAction {
    path: String,
}

impl TemplateContainer {
    fn is_datadir(&self, path: &str) -> bool {
        let profiles = [&OFFICIAL, self.detect_profile(&self.image)];
        profiles
            .iter()
            .any(|it| it.data_mounts.contains(&path.trim_end_matches('/')))
    }

    fn upgrades_system_tables(&self) -> bool {
        let switch = self.detect_profile(&self.image).upgrade_variable;
        let variable = switch.and_then(|(name, _)| self.env.iter().rfind(|it| it.name == name));
        variable.is_some_and(|it| {
            it.value_from.is_some() || !matches!(it.value.as_deref(), None | Some("" | "0"))
        })
    }

    /// The family that `image`, or the mounts and variables of this container, belong to.
    fn detect_profile(&self, image: &str) -> &'static ImageProfile {
        let paths = Vec::from_iter(self.volume_mounts.iter().map(|it| it.mount_path.as_str()));
        let variables = Vec::from_iter(self.env.iter().map(|it| it.name.as_str()));
        ImageProfile::detect(image, &paths, &variables)
    }
}

impl ProbeSpec {
    fn to_model(&self) -> Probe {
        let handler = match (&self.exec, &self.http_get) {
            (Some(exec), _) => ProbeHandler::Exec(exec.command.join(" ")),
            (None, Some(http)) => ProbeHandler::Network(http.path.clone()),
            (None, None) => ProbeHandler::Network(String::new()),
        };
        Probe {
            initial_delay_seconds: self.initial_delay_seconds,
            period_seconds: self.period_seconds,
            failure_threshold: self.failure_threshold,
            timeout_seconds: self.timeout_seconds.unwrap_or(1),
            handler,
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct EnvVar {
    name: String,
    // Absent if the value is from a Secret, a ConfigMap or a field.
    value: Option<String>,
    value_from: Option<password::ValueSource>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ContainerPort {
    container_port: u16,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct VolumeMount {
    name: String,
    mount_path: String,
    #[serde(default)]
    read_only: bool,
    sub_path: Option<String>,
    sub_path_expr: Option<String>,
}

/// A volume of a pod template. Besides `name`, its JSON has one field whose key is the kind of
/// volume, such as `emptyDir`.
#[derive(Deserialize)]
pub(super) struct TemplateVolume {
    name: String,
    #[serde(flatten)]
    source_by_kind: BTreeMap<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Affinity {
    node_affinity: NodeAffinity,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct NodeAffinity {
    #[serde(rename = "requiredDuringSchedulingIgnoredDuringExecution")]
    required: RequiredNodeSelector,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct RequiredNodeSelector {
    node_selector_terms: Vec<NodeSelectorTerm>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct NodeSelectorTerm {
    match_expressions: Vec<NodeSelectorRequirement>,
    match_fields: Vec<NodeSelectorRequirement>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct NodeSelectorRequirement {
    key: String,
    operator: String,
    values: Vec<String>,
}

impl TemplateSpec {
    /// Searches the scripts of the pod template for an SQL statement that makes a server writable
    /// or resets its replication.
    fn find_promotion_statement(&self) -> Option<String> {
        const STATEMENTS: [&str; 4] = [
            "SET GLOBAL read_only=0",
            "SET GLOBAL read_only=OFF",
            "RESET SLAVE",
            "RESET REPLICA",
        ];
        let compact = |text: &str| text.split_whitespace().collect::<String>().to_lowercase();

        let words = self.containers.iter().flat_map(|container| {
            [
                &container.command,
                &container.args,
                &container.lifecycle.post_start.exec.command,
            ]
        });
        let scripts: String = words.flatten().map(|word| compact(word)).collect();

        STATEMENTS
            .into_iter()
            .find(|statement| scripts.contains(&compact(statement)))
            .map(str::to_owned)
    }

    /// Finds the `args` of the server's container, if they reach the server: it is started
    /// directly, or by the entrypoint of the official image.
    fn find_server_arguments(&self, container: &TemplateContainer) -> Option<ServerArguments> {
        const PROGRAMS: [&str; 3] = ["mariadbd", "mysqld", "docker-entrypoint.sh"];

        let first_word = container.command.iter().chain(&container.args).next();
        let reach_server = first_word.is_none_or(|word| {
            word.starts_with('-') || PROGRAMS.contains(&word.rsplit('/').next().unwrap_or(word))
        });
        let mut containers = self.containers.iter();
        let container_index = containers.position(|other| other.name == container.name)?;
        (reach_server && !ImageProfile::detect(&container.image, &[], &[]).ignores_arguments)
            .then_some(ServerArguments {
                container_index,
                is_empty: container.args.is_empty(),
            })
    }

    /// Searches the `postStart` hooks for an SQL statement that is written to the binary log even
    /// if it changes nothing.
    fn find_logged_statement(&self) -> Option<String> {
        let containers = self.containers.iter();
        let hooks = containers.flat_map(|container| &container.lifecycle.post_start.exec.command);
        let script: String = hooks.map(|word| format!("{word} ")).collect();
        logged_setup_statement(&script).map(str::to_owned)
    }

    /// The name of the node that the template pins every pod to, if any.
    fn pinned_node(&self) -> Option<String> {
        let by_label = self.node_selector.get(HOSTNAME_LABEL).cloned();
        let by_name = Some(&self.node_name)
            .filter(|name| !name.is_empty())
            .cloned();

        // The terms are alternatives; within one term, everything must match.
        let terms = &self.affinity.node_affinity.required.node_selector_terms;
        let by_term = match terms.as_slice() {
            [term] => term
                .match_expressions
                .iter()
                .chain(&term.match_fields)
                .find_map(NodeSelectorRequirement::pinned_node),
            _ => None,
        };

        by_name.or(by_label).or(by_term)
    }
}

const HOSTNAME_LABEL: &str = "kubernetes.io/hostname";

impl NodeSelectorRequirement {
    fn pinned_node(&self) -> Option<String> {
        let selects_node_names =
            [HOSTNAME_LABEL, "metadata.name"].contains(&self.key.as_str()) && self.operator == "In";
        self.values
            .first()
            .filter(|_| selects_node_names && self.values.len() == 1)
            .cloned()
    }
}

/// Detects how MariaDB is set up in a pod template, such as its container and its mounts. Returns
/// `None` if no container runs MariaDB. `labels` are the labels of the StatefulSet.
pub(super) fn detect_layout(
    template: &PodTemplate,
    claim_templates: &[String],
    labels: &BTreeMap<String, String>,
) -> Option<PodLayout> {
    let spec = &template.spec;
    let container = program::find_server_container(&spec.containers)?;

    let mut mounts: Vec<Mount> = container
        .volume_mounts
        .iter()
        .map(|it| it.to_model(&spec.volumes, claim_templates))
        .collect();
    mounts.sort_by_key(|mount| {
        (
            !container.is_datadir(&mount.path),
            mount.source != VolumeSource::Claim,
            mount.source == VolumeSource::Other,
        )
    });

    let other_containers = spec
        .containers
        .iter()
        .chain(&spec.init_containers)
        .filter(|other| other.name != container.name);
    let shared_pvcs_by_volume = mounts
        .iter()
        .filter_map(|mount| Some((mount.volume.clone(), mount.shared_pvc_name.clone()?)))
        .collect();

    Some(PodLayout {
        other_images: other_containers
            .map(|other| (other.name.clone(), other.image.clone()))
            .collect(),
        promotion_sql_at_startup: spec.find_promotion_statement(),
        server_arguments: spec.find_server_arguments(container),
        logged_sql_at_startup: spec.find_logged_statement(),
        has_pre_stop_hook: container.lifecycle.pre_stop.is_some(),
        idle_command: program::find_idle_command(container).map(str::to_owned),
        pod_name_variables: container
            .env
            .iter()
            .filter(|it| {
                it.value_from
                    .as_ref()
                    .is_some_and(password::ValueSource::names_pod)
            })
            .map(|it| it.name.clone())
            .collect(),
        has_subpath_per_pod: container
            .volume_mounts
            .iter()
            .any(|mount| container.is_datadir(&mount.mount_path) && mount.sub_path_expr.is_some()),
        shared_pvcs_by_volume,
        server_container: container.name.clone(),
        image: container.image.clone(),
        upgrades_system_tables: container.upgrades_system_tables(),
        profile: container.detect_profile(&container.image),
        start_scripts: bootstrap::find_start_scripts(spec, container, &mounts),
        mounts,
        bootstrap_settings: bootstrap::find_bootstrap_settings(container),
        chart: detect_chart(container, labels),
        galera_indicators: find_galera_evidence(container),
        startup_probe: container.startup_probe.as_ref().map(ProbeSpec::to_model),
        liveness_probe: container.liveness_probe.as_ref().map(ProbeSpec::to_model),
        readiness_probe: container.readiness_probe.as_ref().map(ProbeSpec::to_model),
        // A native sidecar is an init container.
        has_sql_proxy: program::has_sql_proxy_container(&spec.containers)
            || program::has_sql_proxy_container(&spec.init_containers),
        declared_source_host: find_declared_source_host(container),
        option_files: mounted_files::find_option_files(&container.volume_mounts, &spec.volumes),
        config_maps: mounted_files::find_config_maps(&spec.volumes),
        secret_mounts: mounted_files::find_secret_mounts(&container.volume_mounts, &spec.volumes),
        root_password_secrets: password::find_root_password_secrets(container),
        pinned_node: spec.pinned_node(),
        pod_labels: template.metadata.labels.clone(),
    })
}

/// The value of a variable that names the replication source, such as `MARIADB_MASTER_HOST`.
fn find_declared_source_host(container: &TemplateContainer) -> Option<String> {
    const NAME_ENDINGS: [&str; 3] = ["MASTER_HOST", "PRIMARY_HOST", "SOURCE_HOST"];

    let mut variables = container.env.iter();
    variables
        .find(|variable| NAME_ENDINGS.iter().any(|end| variable.name.ends_with(end)))?
        .value
        .clone()
}

/// Detects whether a container comes from a Bitnami chart. Its paths and environment variables
/// decide, because other charts may use the same label.
fn detect_chart(container: &TemplateContainer, labels: &BTreeMap<String, String>) -> Option<Chart> {
    if *container.detect_profile("") != BITNAMI {
        return None;
    }

    let label = labels.get("helm.sh/chart").map_or("", String::as_str);
    // `mariadb-galera-14.0.10`: the version begins at the first part that is a number.
    let version = label
        .match_indices('-')
        .map(|(at, _)| &label[at + 1..])
        .find(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    let is_galera = label.starts_with("mariadb-galera-")
        || container
            .env
            .iter()
            .any(|variable| variable.name.starts_with("MARIADB_GALERA_"));
    let kind = if is_galera {
        ChartKind::BitnamiGalera
    } else {
        ChartKind::Bitnami
    };

    Some(Chart {
        kind,
        version: version.map(str::to_owned),
    })
}

/// The port of the group communication of Galera.
const GALERA_GROUP_PORT: u16 = 4567;

/// Lists the evidence that a container runs Galera, such as `port: 4567`.
fn find_galera_evidence(container: &TemplateContainer) -> Vec<String> {
    let port = container
        .ports
        .iter()
        .any(|port| port.container_port == GALERA_GROUP_PORT)
        .then(|| format!("port: {GALERA_GROUP_PORT}"));

    let galera_keyword_in = |text: &str| {
        ["wsrep", "galera"]
            .iter()
            .find(|word| text.to_ascii_lowercase().contains(*word))
            .copied()
    };
    let words = container
        .command
        .iter()
        .map(|word| ("command", word))
        .chain(container.args.iter().map(|word| ("args", word)));
    let in_arguments =
        words.filter_map(|(origin, word)| Some(format!("{origin}: {}", galera_keyword_in(word)?)));
    let in_env = container
        .env
        .iter()
        .filter(|variable| galera_keyword_in(&variable.name).is_some());

    port.into_iter()
        .chain(in_arguments)
        .chain(in_env.map(|variable| format!("env: {}", variable.name)))
        .collect()
}
