//! The bootstrap pod: it runs outside of the StatefulSet and bootstraps the cluster on the volume
//! of one ordinal. Only this pod has the bootstrap switch (safety A6).

use serde_json::{Value, json};

use model::kubernetes::Workload;
use model::names::Ordinal;

use crate::manifests::helper::PodTemplateError;
use crate::manifests::helper::server_option::{ServerOption, inject_server_option};
use crate::manifests::helper::variables::set_pod_name_variables;

/// Returns the name of the temporary pod that bootstraps the cluster from the volume of `ordinal`.
/// The name is chosen so that no StatefulSet adopts the pod.
#[must_use]
pub fn bootstrap_pod_name(ordinal: Ordinal) -> String {
    format!("{}-bootstrap", ordinal.name())
}

/// A readiness gate that is never satisfied, so the pod is never Ready. Only Services that publish
/// unready addresses route to it.
const NEVER_READY_GATE: &str = "kubectl-mariadb/traffic";
/// The label that marks a bootstrap pod. Its value is the name of the StatefulSet.
pub const BOOTSTRAP_POD_LABEL: &str = "kubectl-mariadb/bootstrap";

/// Builds the temporary pod that bootstraps the cluster from the volumes of the member `ordinal`.
///
/// The pod has the containers of the pod template, and the member's host name, by which the other
/// members find it. No StatefulSet adopts it, and its containers are not restarted. If
/// `holds_traffic` is set, it never becomes Ready. `server_option` is passed to its server.
pub fn build_bootstrap_pod(
    set: &Workload,
    template: &Value,
    ordinal: Ordinal,
    holds_traffic: bool,
    server_option: ServerOption,
) -> Result<Value, PodTemplateError> {
    build_bootstrap_pod_with_host_name(
        set,
        template,
        (ordinal, ordinal),
        holds_traffic,
        server_option,
    )
}

/// Builds a temporary pod that bootstraps the cluster from the volumes of the member `ordinal`,
/// under the host name and labels of the member `host`. See [`build_bootstrap_pod`] for the other
/// parameters.
pub fn build_bootstrap_pod_with_host_name(
    set: &Workload,
    template: &Value,
    (ordinal, host): (Ordinal, Ordinal),
    holds_traffic: bool,
    server_option: ServerOption,
) -> Result<Value, PodTemplateError> {
    let host_name = host.name();
    let mut labels = template["metadata"]["labels"].clone();
    if !labels.is_object() {
        return Err(PodTemplateError::NoLabels);
    }
    labels["statefulset.kubernetes.io/pod-name"] = json!(host_name);
    labels["apps.kubernetes.io/pod-index"] = json!(host.to_string());
    labels[BOOTSTRAP_POD_LABEL] = json!(set.name);

    let mut annotations = template["metadata"]["annotations"].clone();
    if !annotations.is_object() {
        annotations = json!({});
    }

    let mut spec = template["spec"].clone();
    spec["restartPolicy"] = json!("Never");
    spec["hostname"] = json!(host_name);
    spec["subdomain"] = json!(set.service_name);
    spec["volumes"] = json!(member_pod_volumes(set, &spec, &ordinal.name()));
    if holds_traffic {
        let gates = spec["readinessGates"]
            .as_array()
            .into_iter()
            .flatten()
            .cloned();
        spec["readinessGates"] = gates
            .chain([json!({"conditionType": NEVER_READY_GATE})])
            .collect();
    }

    for kind in ["containers", "initContainers"] {
        spec.get_mut(kind)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten()
            .for_each(|container| set_pod_name_variables(container, &host_name));
    }
    (spec["containers"].as_array_mut().into_iter().flatten())
        .filter(|container| container["name"] == *set.pod_layout.server_container)
        .for_each(hasten_readiness);
    super::admission::keep_node(&mut annotations);
    inject_server_option(set, &mut annotations, &mut spec, server_option)?;

    // The StatefulSet must not be the controller, or the pod would be a member. As a plain owner,
    // it makes the garbage collector delete the pod with it.
    let owner = set.owner_reference();
    Ok(json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": bootstrap_pod_name(ordinal), "labels": labels, "annotations": annotations, "ownerReferences": [owner],
        },
        "spec": spec,
    }))
}

/// Lets the only server become Ready at once, and stay so while it is a donor.
fn hasten_readiness(container: &mut Value) {
    const PERIOD_SECONDS: u64 = 2;

    for name in ["startupProbe", "readinessProbe"] {
        let Some(probe) = container.get_mut(name).filter(|probe| probe.is_object()) else {
            continue;
        };
        let setting = |key: &str, default| probe[key].as_u64().unwrap_or(default);
        let seconds_until_failure = if name == "startupProbe" {
            setting("initialDelaySeconds", 0)
                + setting("periodSeconds", 10) * setting("failureThreshold", 3)
        } else {
            24 * 3600
        };
        probe["initialDelaySeconds"] = json!(0);
        probe["periodSeconds"] = json!(PERIOD_SECONDS);
        probe["failureThreshold"] = json!(seconds_until_failure.div_ceil(PERIOD_SECONDS) + 1);
    }
}

pub fn member_pod_volumes(set: &Workload, spec: &Value, pod_name: &str) -> Vec<Value> {
    let claims = set.claim_template_names.iter();
    let claims =
        claims.map(|template| json!({"name": template, "persistentVolumeClaim": {"claimName": format!("{template}-{pod_name}")}}));

    let is_claim = |volume: &&Value| {
        set.claim_template_names
            .iter()
            .any(|template| volume["name"] == template.as_str())
    };
    let other_volumes = spec["volumes"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|volume| !is_claim(volume))
        .cloned();

    claims.chain(other_volumes).collect()
}

#[cfg(test)]
mod tests;
