//! What the objects of a namespace say about their pods as clients.

use jiff::Timestamp;
use serde_json::Value;

use crate::client_access::{ClientKind, ClientName};
use crate::cluster::journal_summary::JOURNAL_LABEL;
use crate::cluster::snapshot::Snapshot;
use crate::kubernetes::json::items;

#[must_use]
pub fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or("")
}

pub fn containers_of(pod_spec: &Value) -> impl Iterator<Item = &Value> {
    items(&pod_spec["containers"])
        .iter()
        .chain(items(&pod_spec["initContainers"]))
}

pub fn container_statuses(pod: &Value) -> impl Iterator<Item = &Value> {
    let status = &pod["status"];
    items(&status["containerStatuses"])
        .iter()
        .chain(items(&status["initContainerStatuses"]))
}

#[must_use]
pub fn parse_time(value: &Value) -> Option<Timestamp> {
    value.as_str()?.parse().ok()
}

/// Whether the pod has neither ended nor been deleted.
#[must_use]
pub fn is_live(pod: &Value) -> bool {
    pod["metadata"]["deletionTimestamp"].is_null() && !has_ended(pod)
}

#[must_use]
pub fn has_ended(pod: &Value) -> bool {
    matches!(
        pod["status"]["phase"].as_str(),
        Some("Succeeded" | "Failed")
    )
}

/// The PVCs of a pod or a pod template.
pub fn claim_names(pod: &Value) -> impl Iterator<Item = &str> {
    items(&pod["spec"]["volumes"])
        .iter()
        .filter_map(|it| it["persistentVolumeClaim"]["claimName"].as_str())
}

#[must_use]
pub fn is_ready(pod: &Value) -> bool {
    let mut conditions = items(&pod["status"]["conditions"]).iter();
    conditions.any(|it| it["type"] == "Ready" && it["status"] == "True")
}

/// The workload of a pod, or the pod itself if its controller is of no known kind.
#[must_use]
pub fn workload_of_pod(pod: &Value) -> ClientName {
    let metadata = &pod["metadata"];
    let workload = items(&metadata["ownerReferences"])
        .iter()
        .find_map(|owner| {
            let name = owner["name"].as_str()?;
            let path = match owner["kind"].as_str()? {
                "ReplicaSet" => {
                    let hash = metadata["labels"]["pod-template-hash"].as_str()?;
                    format!("deploy/{}", name.strip_suffix(hash)?.strip_suffix('-')?)
                }
                kind => format!("{kind}/{name}"),
            };
            path.parse().ok()
        });
    workload.unwrap_or_else(|| ClientName {
        namespace: None,
        kind: ClientKind::Pod,
        name: name_of(pod).to_owned(),
    })
}

/// Whether this program has created the object.
#[must_use]
pub fn is_own_helper(object: &Value) -> bool {
    object["metadata"]["labels"][JOURNAL_LABEL.0] == JOURNAL_LABEL.1
}

impl ClientName {
    /// Whether this names one of the cluster's own workloads.
    #[must_use]
    pub fn is_part_of(&self, snapshot: &Snapshot) -> bool {
        snapshot
            .workloads()
            .any(|it| it.path().parse().as_ref() == Ok(self))
    }
}
