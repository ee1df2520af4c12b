//! A single server in a Deployment with the default strategy, `RollingUpdate`, and a named PVC.

use serde_json::{Value, json};

use super::{CLIENT_SERVICE, CLUSTER_NAME, ClusterShape, PlainOptions};

/// The PVC of the Deployment.
pub const DEPLOYMENT_PVC: &str = "db-data";
/// A file in the Deployment's pod, with the seconds for which the server keeps running after the
/// pod is deleted. Default: 2.
pub const STOP_DELAY_FILE: &str = "/tmp/stop-delay";

pub(super) fn objects(shape: &ClusterShape) -> Vec<Value> {
    let mut claim = shape.claim_template();
    claim["apiVersion"] = json!("v1");
    claim["kind"] = json!("PersistentVolumeClaim");
    claim["metadata"]["name"] = json!(DEPLOYMENT_PVC);

    let mut objects = vec![claim];
    for object in PlainOptions::default().objects(shape) {
        if object["kind"] == "StatefulSet" {
            objects.push(deployment_like(&object["spec"], shape));
        } else if object["kind"] == "ConfigMap" || object["metadata"]["name"] == CLIENT_SERVICE {
            objects.push(object);
        }
    }
    objects
}

fn deployment_like(set_spec: &Value, shape: &ClusterShape) -> Value {
    let mut template = set_spec["template"].clone();
    let pod = &mut template["spec"];
    // Nothing keeps a second pod away from the node of the volume.
    pod["topologySpreadConstraints"] = json!([]);
    pod["terminationGracePeriodSeconds"] = json!(90);
    let delay = format!("sleep \"$(cat {STOP_DELAY_FILE} || echo 2)\"");
    pod["containers"][0]["lifecycle"] =
        json!({"preStop": {"exec": {"command": ["sh", "-c", delay]}}});
    if let Some(volumes) = pod["volumes"].as_array_mut() {
        volumes.push(json!({
            "name": shape.layout().claim_name, "persistentVolumeClaim": {"claimName": DEPLOYMENT_PVC},
        }));
    }

    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": CLUSTER_NAME},
        "spec": {"replicas": 1, "selector": set_spec["selector"], "template": template},
    })
}
