//! Gives up the ownership of changed fields.
//!
//! Kubernetes makes the author of a change the owner of its fields, and rejects a server-side apply
//! of another value by anyone else. Every later `helm upgrade` (Helm 4) would fail with a conflict.

#[cfg(test)]
mod tests;

use serde_json::{Value, json};

use super::{Api, FIELD_MANAGER, JSON_PATCH, ResourceKind, read_object, send_patch};

/// A controller that writes the status at the same time changes the order of the owners.
const MAX_ATTEMPTS: usize = 5;

/// Removes this program from the owners of an object's fields, if another tool may apply the object.
/// `stored` is the object if it was just read or written.
///
/// A failure is ignored, because the change itself was made. The next change repeats the removal.
pub async fn release_fields(
    api: &Api,
    resource_kind: ResourceKind,
    namespace: &str,
    name: &str,
    stored: Option<&Value>,
) {
    let mut stored = stored.cloned();
    for _ in 0..MAX_ATTEMPTS {
        let object = match stored.take() {
            Some(object) => Ok(object),
            None => read_object(api, resource_kind, namespace, name).await,
        };
        let Some(patch) = object.ok().as_ref().and_then(build_release_patch) else {
            return;
        };

        let request = resource_kind.api_request("patch", namespace, Some(name));
        if (send_patch(api, request, JSON_PATCH, &patch).await).is_ok() {
            return;
        }
    }
}

fn build_release_patch(object: &Value) -> Option<Value> {
    let owners = object["metadata"]["managedFields"].as_array()?;
    // A release of Helm 3 may be changed to server-side apply later.
    let is_applied = owners
        .iter()
        .any(|owner| owner["operation"] == "Apply" || owner["manager"] == "helm");
    // Flux takes over the fields of every `kubectl*`, and removes those that its manifest lacks. For
    // the volume and class of a PVC, that fails the sync, or with `force` deletes the PVC.
    if !is_applied && object["kind"] != "PersistentVolumeClaim" {
        return None;
    }

    let index = (owners.iter()).position(|owner| owner["manager"] == FIELD_MANAGER)?;
    let path = format!("/metadata/managedFields/{index}");
    Some(json!([
        {"op": "test", "path": format!("{path}/manager"), "value": FIELD_MANAGER},
        {"op": "remove", "path": path},
    ]))
}
