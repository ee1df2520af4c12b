//! A single server in a Deployment or in a bare pod. No controller is simulated for them.

use serde_json::{Value, json};

use super::SimCluster;

const TEMPLATE_HASH: &str = "7d9c8b6f4";

pub enum SimWorkload {
    StatefulSet,
    /// Its name may be that of another cluster's StatefulSet.
    Deployment {
        name: String,
    },
    Pod,
}

impl SimCluster {
    /// All Deployments select the same labels, so only the owner tells their pods apart.
    pub fn deployment(namespace: &str, name: &str) -> Self {
        Self {
            workload: SimWorkload::Deployment {
                name: name.to_owned(),
            },
            client_service_target: None,
            ..Self::replication(namespace, &format!("{name}-{TEMPLATE_HASH}"), 1)
        }
    }

    pub fn bare_pod(namespace: &str, name: &str) -> Self {
        Self {
            workload: SimWorkload::Pod,
            client_service_target: None,
            ..Self::replication(namespace, name, 1)
        }
    }

    pub(super) fn deployments(&self) -> Vec<Value> {
        let SimWorkload::Deployment { name } = &self.workload else {
            return Vec::new();
        };
        let mut object = self.stateful_set();
        let mut template = object["spec"]["template"].take();
        template["metadata"]["labels"]["tier"] = json!("database");
        template["spec"]["volumes"] =
            json!([{"name": "data", "persistentVolumeClaim": {"claimName": self.claim_name(0)}}]);

        object["kind"] = json!("Deployment");
        object["metadata"]["name"] = json!(name);
        object["spec"] = json!({
            "replicas": 1, "selector": {"matchLabels": {"tier": "database"}},
            "strategy": {"type": "RollingUpdate"}, "template": template,
        });
        object["status"] =
            json!({"observedGeneration": self.generation(), "replicas": 1, "updatedReplicas": 1});
        vec![object]
    }

    /// Turns the pod of a StatefulSet into one of this cluster's workload.
    pub(super) fn apply_workload_to_pod(&self, pod: &mut Value) {
        let (labels, owners) = match self.workload {
            SimWorkload::StatefulSet => return,
            SimWorkload::Deployment { .. } => (
                json!({"app": self.name, "tier": "database", "pod-template-hash": TEMPLATE_HASH}),
                json!([{"kind": "ReplicaSet", "name": self.name, "uid": self.name, "controller": true}]),
            ),
            SimWorkload::Pod => (json!({}), json!([])),
        };
        pod["metadata"]["labels"] = labels;
        pod["metadata"]["ownerReferences"] = owners;
        pod["spec"]["containers"] =
            self.stateful_set()["spec"]["template"]["spec"]["containers"].take();
    }
}
