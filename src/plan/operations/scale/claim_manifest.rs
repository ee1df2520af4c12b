//! The manifest of a PVC that is created for a new replica before its pod.

use anyhow::{Context as _, bail};
use serde_json::{Value, json};

/// The annotation that says which operation created a PVC.
pub const CREATED_BY_ANNOTATION: &str = "kubectl-mariadb/made-by";

/// Builds the manifest of a pod's PVC from the volume claim template, as the StatefulSet controller
/// would. The size is taken from `example_claim` instead of the template. `set` is the StatefulSet
/// as the API server returns it.
///
/// # Errors
/// The template or the size is missing.
pub fn build_claim_manifest(
    set: &Value,
    template: &str,
    pod: &str,
    example_claim: &Value,
    operation_id: &str,
) -> anyhow::Result<Value> {
    let templates = set["spec"]["volumeClaimTemplates"].as_array();
    let claim_template = templates
        .into_iter()
        .flatten()
        .find(|candidate| candidate["metadata"]["name"] == template);
    let claim_template = claim_template
        .with_context(|| format!("the StatefulSet has no volumeClaimTemplate {template}"))?;
    let size = &example_claim["spec"]["resources"]["requests"]["storage"];
    if size.is_null() {
        bail!("the size of the PVC {template} of the copied replica is unknown");
    }

    let mut metadata = json!({"name": format!("{template}-{pod}"), "labels": claim_template["metadata"]["labels"]});
    metadata["annotations"] = claim_template["metadata"]["annotations"].clone();
    metadata["annotations"][CREATED_BY_ANNOTATION] = json!(operation_id);
    // The controller does the same with the labels of the selector.
    for (key, value) in set["spec"]["selector"]["matchLabels"]
        .as_object()
        .into_iter()
        .flatten()
    {
        metadata["labels"][key] = value.clone();
    }

    let mut spec = claim_template["spec"].clone();
    spec["resources"]["requests"]["storage"] = size.clone();
    Ok(
        json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}),
    )
}
