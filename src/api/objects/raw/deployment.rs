//! Deployments and single pods, read as workloads.

use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use model::kubernetes::{
    OUTDATED_REVISION, PodManagement, RESTARTED_AT_ANNOTATION, Workload, WorkloadKind,
};
use sql::quote::to_hex;

use super::RawWorkload;

/// An item of a list of Deployments or pods. Each is converted at once, because most of them do not
/// run MariaDB.
pub(crate) struct ListedWorkload(pub Option<Workload>);

impl<'de> Deserialize<'de> for ListedWorkload {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut object = Value::deserialize(deserializer)?;
        // The items of a list do not state their kind.
        let kind = if object["spec"]["template"].is_null() {
            WorkloadKind::Pod
        } else {
            WorkloadKind::Deployment
        };
        // Such as the hook of a chart that ran the client.
        let has_ended = matches!(
            object["status"]["phase"].as_str(),
            Some("Succeeded" | "Failed")
        );
        Ok(Self(
            parse_workload(kind, &mut object).filter(|_| !has_ended),
        ))
    }
}

/// Parses a workload; `None` if it does not run MariaDB. A pod is given the form of the other
/// kinds, with itself as `spec.template`.
pub(crate) fn parse_workload(kind: WorkloadKind, object: &mut Value) -> Option<Workload> {
    if kind == WorkloadKind::Pod {
        if !is_workload_of_its_own(object) {
            return None;
        }
        let labels = object["metadata"]["labels"]
            .as_object()
            .cloned()
            .unwrap_or_default();
        let spec = object.get_mut("spec")?;
        *spec = json!({
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": spec.take()},
        });
    }

    let mut workload = RawWorkload::deserialize(&*object).ok()?.into_model()?;
    workload.kind = kind;
    match kind {
        WorkloadKind::StatefulSet => {}
        WorkloadKind::Pod => workload.observed_generation = workload.generation,
        WorkloadKind::Deployment => {
            let (spec, status) = (&object["spec"], &object["status"]);
            workload.pod_management = PodManagement::Parallel;
            workload.is_paused = spec["paused"] == true;
            workload.overlapping_strategy =
                Some(spec["strategy"].clone()).filter(|it| it["type"] != "Recreate");
            workload.update_revision = template_revision(spec["template"].clone());
            let count = |field: &str| status[field].as_u64().unwrap_or(0);
            workload.current_revision = if count("updatedReplicas") < count("replicas") {
                OUTDATED_REVISION.to_owned()
            } else {
                workload.update_revision.clone()
            };
        }
    }
    Some(workload)
}

/// Whether a pod belongs to no StatefulSet, Deployment or Job.
pub(crate) fn is_workload_of_its_own(pod: &Value) -> bool {
    let mut owners = pod["metadata"]["ownerReferences"]
        .as_array()
        .into_iter()
        .flatten();
    !owners.any(|owner| match owner["kind"].as_str() {
        Some("StatefulSet" | "Job") => true,
        Some("ReplicaSet") => {
            pod["metadata"]["labels"][super::pod::TEMPLATE_HASH_LABEL].is_string()
        }
        _ => false,
    })
}

/// A digest of a pod template, which a restart does not change. The revision that Kubernetes
/// records follows a change only when the old pod is gone.
fn template_revision(mut template: Value) -> String {
    let annotations = template
        .pointer_mut("/metadata/annotations")
        .map(Value::take);
    let mut annotations = annotations
        .and_then(|it| it.as_object().cloned())
        .unwrap_or_default();
    annotations.retain(|key, _| key != RESTARTED_AT_ANNOTATION);

    let contents = json!([
        annotations,
        template["metadata"]["labels"],
        template["spec"]
    ]);
    let digest = Sha256::digest(contents.to_string());
    to_hex(&digest[..5])
}

#[cfg(test)]
mod tests;
