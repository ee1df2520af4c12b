//! How a pod template runs MariaDB: which container, on which volumes, and whether it would bootstrap a new cluster.

mod program;

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use crate::model::kubernetes::{Chart, ChartKind, Handler, Layout, Mount, Probe, VolumeSource};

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
    containers: Vec<LayoutContainer>,
    init_containers: Vec<LayoutContainer>,
    volumes: Vec<LayoutVolume>,
    node_name: String,
    node_selector: BTreeMap<String, String>,
    affinity: Affinity,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct LayoutContainer {
    name: String,
    image: String,
    command: Vec<String>,
    args: Vec<String>,
    env: Vec<Variable>,
    ports: Vec<Port>,
    volume_mounts: Vec<VolumeMount>,
    startup_probe: Option<ProbeSpec>,
    liveness_probe: Option<ProbeSpec>,
    lifecycle: Lifecycle,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Lifecycle {
    pre_stop: Option<Value>,
    post_start: Hook,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Hook {
    exec: Command,
}

/// The API server adds the defaults of all these numbers except the delay, which it leaves out when it is 0.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ProbeSpec {
    #[serde(default)]
    initial_delay_seconds: u32,
    period_seconds: u32,
    failure_threshold: u32,
    exec: Option<Command>,
    http_get: Option<HttpGet>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Command {
    command: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct HttpGet {
    path: String,
}

impl ProbeSpec {
    fn to_model(&self) -> Probe {
        let handler = match (&self.exec, &self.http_get) {
            (Some(exec), _) => Handler::Exec(exec.command.join(" ")),
            (None, Some(http)) => Handler::Network(http.path.clone()),
            (None, None) => Handler::Network(String::new()),
        };
        Probe {
            initial_delay: self.initial_delay_seconds,
            period: self.period_seconds,
            failures: self.failure_threshold,
            handler,
        }
    }
}

#[derive(Deserialize)]
struct Variable {
    name: String,
    // Absent if the value is from a Secret, a ConfigMap or a field.
    value: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Port {
    container_port: u16,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct VolumeMount {
    name: String,
    mount_path: String,
    #[serde(default)]
    read_only: bool,
    sub_path_expr: Option<serde::de::IgnoredAny>,
}

/// Its name, and one other field that is named after the kind of volume.
#[derive(Deserialize)]
struct LayoutVolume {
    name: String,
    #[serde(flatten)]
    kind: BTreeMap<String, Value>,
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
    required: NodeTerms,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct NodeTerms {
    node_selector_terms: Vec<NodeTerm>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct NodeTerm {
    match_expressions: Vec<NodeExpression>,
    match_fields: Vec<NodeExpression>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct NodeExpression {
    key: String,
    operator: String,
    values: Vec<String>,
}

impl TemplateSpec {
    /// The first statement in a script of the template that makes a server writable or ends its replication.
    fn promoting_statement(&self) -> Option<String> {
        const STATEMENTS: [&str; 4] = [
            "SET GLOBAL read_only=0",
            "SET GLOBAL read_only=OFF",
            "RESET SLAVE",
            "RESET REPLICA",
        ];
        let compact = |text: &str| text.split_whitespace().collect::<String>().to_lowercase();
        let words = self.containers.iter().flat_map(|one| {
            [
                &one.command,
                &one.args,
                &one.lifecycle.post_start.exec.command,
            ]
        });
        let scripts: String = words.flatten().map(|word| compact(word)).collect();
        STATEMENTS
            .into_iter()
            .find(|statement| scripts.contains(&compact(statement)))
            .map(str::to_owned)
    }

    /// The only node on which every pod may run.
    fn node(&self) -> Option<String> {
        let by_label = self.node_selector.get(HOSTNAME).cloned();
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
                .find_map(NodeExpression::node),
            _ => None,
        };
        by_name.or(by_label).or(by_term)
    }
}

const HOSTNAME: &str = "kubernetes.io/hostname";

impl NodeExpression {
    fn node(&self) -> Option<String> {
        let names_nodes =
            [HOSTNAME, "metadata.name"].contains(&self.key.as_str()) && self.operator == "In";
        self.values
            .first()
            .filter(|_| names_nodes && self.values.len() == 1)
            .cloned()
    }
}

/// `labels` are those of the StatefulSet. `None`: no container of the template runs MariaDB.
pub(super) fn resolve(
    template: &PodTemplate,
    claim_templates: &[String],
    labels: &BTreeMap<String, String>,
) -> Option<Layout> {
    let spec = &template.spec;
    let container = program::server(&spec.containers)?;
    let mut mounts: Vec<Mount> = container
        .volume_mounts
        .iter()
        .map(|mount| {
            let (source, claim) = source(&mount.name, &spec.volumes, claim_templates);
            Mount {
                path: mount.mount_path.clone(),
                volume: mount.name.clone(),
                source,
                claim,
            }
        })
        .collect();
    mounts.sort_by_key(|mount| {
        (
            !is_datadir(&mount.path),
            mount.source != VolumeSource::Claim,
            mount.source == VolumeSource::Other,
        )
    });
    let others = spec
        .containers
        .iter()
        .chain(&spec.init_containers)
        .filter(|other| other.name != container.name);
    let named = mounts
        .iter()
        .filter_map(|mount| Some((mount.volume.clone(), mount.claim.clone()?)))
        .collect();
    Some(Layout {
        other_images: others
            .map(|other| (other.name.clone(), other.image.clone()))
            .collect(),
        promoting_statement: spec.promoting_statement(),
        pre_stop: container.lifecycle.pre_stop.is_some(),
        folder_by_pod: container
            .volume_mounts
            .iter()
            .any(|mount| is_datadir(&mount.mount_path) && mount.sub_path_expr.is_some()),
        named_claims: named,
        container: container.name.clone(),
        image: container.image.clone(),
        mounts,
        bootstrap_switches: bootstrap_switches(container),
        chart: chart(container, labels),
        galera_signs: galera_signs(container),
        startup_probe: container.startup_probe.as_ref().map(ProbeSpec::to_model),
        liveness_probe: container.liveness_probe.as_ref().map(ProbeSpec::to_model),
        // A native sidecar is an init container.
        proxied: program::has_proxy(&spec.containers) || program::has_proxy(&spec.init_containers),
        node: spec.node(),
        pod_labels: template.metadata.labels.clone(),
    })
}

/// A Bitnami chart is recognized by its paths and variables; other charts may have the same label.
fn chart(container: &LayoutContainer, labels: &BTreeMap<String, String>) -> Option<Chart> {
    let has_path = container.volume_mounts.iter().any(|mount| {
        mount.mount_path.starts_with("/bitnami/mariadb")
            || mount.mount_path.starts_with("/opt/bitnami/")
    });
    if !has_path
        && !container
            .env
            .iter()
            .any(|variable| variable.name == "BITNAMI_DEBUG")
    {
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
const GROUP_PORT: u16 = 4567;

/// Signs of Galera, as `where: what`.
fn galera_signs(container: &LayoutContainer) -> Vec<String> {
    let port = container
        .ports
        .iter()
        .any(|port| port.container_port == GROUP_PORT)
        .then(|| format!("port: {GROUP_PORT}"));
    let speaks = |text: &str| {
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
    let in_words = words.filter_map(|(place, word)| Some(format!("{place}: {}", speaks(word)?)));
    let in_env = container
        .env
        .iter()
        .filter(|variable| speaks(&variable.name).is_some());
    port.into_iter()
        .chain(in_words)
        .chain(in_env.map(|variable| format!("env: {}", variable.name)))
        .collect()
}

fn is_datadir(path: &str) -> bool {
    let path = path.trim_end_matches('/');
    matches!(
        path,
        "/var/lib/mysql"
            | "/var/lib/mysql/data"
            | "/bitnami/mariadb"
            | "/bitnami/mariadb/data"
            | "/var/lib/mariadb"
    )
}

/// The kind of a volume, and the PVC that it names.
fn source(
    name: &str,
    volumes: &[LayoutVolume],
    claim_templates: &[String],
) -> (VolumeSource, Option<String>) {
    if claim_templates.iter().any(|template| template == name) {
        return (VolumeSource::Claim, None);
    }
    let kind = volumes
        .iter()
        .find(|volume| volume.name == name)
        .and_then(|volume| volume.kind.first_key_value());
    let text = |value: &Value, field: &str| value[field].as_str().map(str::to_owned);
    match kind.map(|(kind, value)| (kind.as_str(), value)) {
        Some(("persistentVolumeClaim", value)) => (VolumeSource::Claim, text(value, "claimName")),
        // An inline CSI volume and an ephemeral PVC are created for their pod.
        Some(("emptyDir" | "ephemeral" | "csi", _)) => (VolumeSource::EmptyDir, None),
        Some(("hostPath", value)) => (
            VolumeSource::HostPath(text(value, "path").unwrap_or_default()),
            None,
        ),
        None
        | Some(("configMap" | "secret" | "projected" | "downwardAPI" | "image" | "gitRepo", _)) => {
            (VolumeSource::Other, None)
        }
        Some(_) => (VolumeSource::Remote, None),
    }
}

/// Switches by which this container would bootstrap a new cluster at every start, as `where: what`.
fn bootstrap_switches(container: &LayoutContainer) -> Vec<String> {
    let words = container
        .command
        .iter()
        .map(|word| ("command", word))
        .chain(container.args.iter().map(|word| ("args", word)));
    let in_words = words
        .filter_map(|(place, word)| switch_in(word).map(|switch| format!("{place}: {switch}")));
    let in_env = container.env.iter().filter_map(|variable| {
        let value = variable.value.as_deref()?.trim();
        let bootstraps = BOOTSTRAP_VARIABLES.contains(&variable.name.as_str())
            && ["yes", "true", "1"].contains(&value.to_ascii_lowercase().as_str());
        let switch = if bootstraps {
            Some(value)
        } else {
            switch_in(value)
        };
        Some(format!("env: {}={}", variable.name, switch?))
    });
    in_words.chain(in_env).collect()
}

const BOOTSTRAP_VARIABLES: [&str; 2] = ["MARIADB_GALERA_CLUSTER_BOOTSTRAP", "WSREP_NEW_CLUSTER"];

/// The switch in an argument or in a script. A script that decides for itself when to use it is no switch.
fn switch_in(text: &str) -> Option<&'static str> {
    // `forceBootstrap` of Bitnami's chart. Its condition only asks for the ordinal.
    const FORCED_BY_CHART: &str = "export MARIADB_GALERA_CLUSTER_BOOTSTRAP=yes";
    if text.contains(FORCED_BY_CHART) && text.contains("\"$NODE_ID\" -eq") {
        return Some(FORCED_BY_CHART);
    }

    let decides = text
        .split_whitespace()
        .any(|token| matches!(token, "if" | "case" | "&&" | "||" | "[" | "[["));
    if decides {
        return None;
    }
    let mut tokens = text.split(|c: char| c.is_whitespace() || matches!(c, '"' | '\'' | ';'));
    tokens.find_map(|token| match token.replace('_', "-").as_str() {
        "--wsrep-new-cluster" | "--wsrep-new-cluster=ON" | "--wsrep-new-cluster=1" => {
            Some("--wsrep-new-cluster")
        }
        // An address without members bootstraps a cluster, too.
        "gcomm://" | "--wsrep-cluster-address=gcomm://" => Some("gcomm://"),
        _ => None,
    })
}
