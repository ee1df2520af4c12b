//! Lists the pods from which clients may connect to a server.

use kube::core::params::ListParams;
use serde::Deserialize;
use serde_json::Value;

use model::cluster::journal_summary::JOURNAL_LABEL;
use model::cluster::sessions::clients::{ClientPod, short_kind};
use model::fact::Why;

use crate::Api;
use crate::objects::raw::ObjectMetadata;
use crate::objects::{NamespaceScope, list_objects, list_request};

/// Programs that hold locks on purpose. A pod whose command or image names one is protected.
const MAINTENANCE_PROGRAMS: [&str; 7] = [
    "mariabackup",
    "mariadb-backup",
    "mariadb-dump",
    "mariadb-operator",
    "mydumper",
    "mysqldump",
    "xtrabackup",
];

#[derive(Deserialize)]
struct RawClientPod {
    metadata: ObjectMetadata,
    #[serde(default)]
    spec: ClientPodSpec,
    #[serde(default)]
    status: ClientPodStatus,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ClientPodSpec {
    host_network: bool,
    containers: Vec<ClientContainer>,
    init_containers: Vec<ClientContainer>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ClientContainer {
    image: String,
    command: Vec<String>,
    args: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ClientPodStatus {
    phase: String,
    #[serde(rename = "podIPs")]
    pod_ips: Vec<PodIp>,
}

#[derive(Deserialize)]
struct PodIp {
    ip: String,
}

impl RawClientPod {
    /// `None` if the pod's address does not identify it: it is that of the node, or the pod has
    /// ended and another one may have it.
    fn into_model(mut self) -> Option<ClientPod> {
        if self.spec.host_network || matches!(&*self.status.phase, "Succeeded" | "Failed") {
            return None;
        }

        let controller = self.metadata.take_controller_reference();
        let is_own_helper = self.metadata.label(JOURNAL_LABEL.0) == Some(JOURNAL_LABEL.1);
        let template_hash = self.metadata.label("pod-template-hash");
        let hash_suffix = template_hash.map(|hash| format!("-{hash}"));
        let (namespace, name) = self.metadata.into_namespace_and_name();

        let workload = controller.as_ref().map(|owner| {
            let deployment = hash_suffix.and_then(|suffix| owner.name.strip_suffix(&suffix));
            match deployment.filter(|_| owner.kind == "ReplicaSet") {
                Some(deployment) => format!("deploy/{deployment}"),
                None => format!("{}/{}", short_kind(&owner.kind), owner.name),
            }
        });
        // The pods of a database name such programs, too: in sidecars, and as the SST method.
        let is_in_stateful_set = controller.is_some_and(|owner| owner.kind == "StatefulSet");
        let mut words = (self
            .spec
            .containers
            .iter()
            .chain(&self.spec.init_containers))
        .flat_map(|it| it.command.iter().chain(&it.args).chain([&it.image]));
        let names_program =
            words.any(|word| MAINTENANCE_PROGRAMS.iter().any(|name| word.contains(name)));

        Some(ClientPod {
            ips: self.status.pod_ips.into_iter().map(|it| it.ip).collect(),
            workload: workload.unwrap_or_else(|| format!("pod/{name}")),
            is_maintenance: is_own_helper || (names_program && !is_in_stateful_set),
            namespace,
            name,
        })
    }
}

pub async fn list_client_pods(api: &Api, namespace: &str) -> Result<Vec<ClientPod>, Why> {
    list_matching(
        api,
        NamespaceScope::Namespace(namespace),
        ListParams::default(),
    )
    .await
}

/// A pod without its bulky metadata. A namespace may have thousands.
#[derive(Deserialize)]
#[serde(from = "Value")]
struct TrimmedPod(Value);

impl From<Value> for TrimmedPod {
    fn from(mut pod: Value) -> Self {
        if let Some(Value::Object(metadata)) = pod.get_mut("metadata") {
            metadata.retain(|key, _| key != "managedFields" && key != "annotations");
        }
        Self(pod)
    }
}

pub async fn list_pod_objects(api: &Api, namespace: &str) -> Result<Vec<Value>, Why> {
    let request = list_request("/api/v1", "pods", NamespaceScope::Namespace(namespace));
    let pods: Vec<TrimmedPod> = list_objects(api, &request, ListParams::default()).await?;
    Ok(pods.into_iter().map(|it| it.0).collect())
}

#[must_use]
pub fn parse_client_pod(pod: &Value) -> Option<ClientPod> {
    RawClientPod::deserialize(pod).ok()?.into_model()
}

/// Finds the pod with an IP address, in any namespace.
pub async fn find_client_pods_by_ip(api: &Api, ip: &str) -> Result<Vec<ClientPod>, Why> {
    // From the API server's cache: otherwise it would read all pods from etcd to filter them.
    let params = ListParams::default()
        .fields(&format!("status.podIP={ip}"))
        .match_any();
    list_matching(api, NamespaceScope::AllNamespaces, params).await
}

async fn list_matching(
    api: &Api,
    scope: NamespaceScope<'_>,
    params: ListParams,
) -> Result<Vec<ClientPod>, Why> {
    let pods: Vec<RawClientPod> =
        list_objects(api, &list_request("/api/v1", "pods", scope), params).await?;
    Ok(pods
        .into_iter()
        .filter_map(RawClientPod::into_model)
        .collect())
}

#[cfg(test)]
mod tests;
