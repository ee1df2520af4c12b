//! Whether a new PVC gets a volume. The class of a volume that was made by hand provides no other.

use serde_json::{Value, json};

use api::Api;
use api::lookup::volumes::{list_classes_of_available_volumes, list_provisioning_classes};
use model::cluster::audit::ProvisioningClass;

/// The spec of a PVC like `claim` that a provisioner serves: of its own class, or else of the default
/// one. `None` if no such class is known.
pub async fn provisioned_spec(api: &Api, claim: &Value) -> Option<Value> {
    let mut spec = claim["spec"].clone();
    let mut annotations = claim["metadata"]["annotations"]
        .as_object()
        .into_iter()
        .flatten();
    if annotations.any(|(key, _)| key.ends_with("/storage-provisioner")) {
        return Some(spec);
    }

    let classes = list_provisioning_classes(api).await;
    if !classes
        .known_items()
        .any(|it| spec["storageClassName"] == it.name)
    {
        spec["storageClassName"] = json!(classes.known_items().find(|it| it.is_default)?.name);
        spec["accessModes"] = json!(["ReadWriteOnce"]);
    }
    Some(spec)
}

/// Fails if a PVC with this spec is known to get no volume.
pub async fn ensure_volume_can_be_had(api: &Api, spec: &Value) -> anyhow::Result<()> {
    let class = spec["storageClassName"].as_str();
    let serves = |it: &ProvisioningClass| class.map_or(it.is_default, |name| it.name == name);
    if list_provisioning_classes(api)
        .await
        .known()
        .is_none_or(|all| all.iter().any(serves))
    {
        return Ok(());
    }
    let available = list_classes_of_available_volumes(api).await;
    anyhow::ensure!(
        available
            .known()
            .is_none_or(|all| all.iter().any(|it| class.is_none_or(|name| it == name))),
        "{} volumes, and no PersistentVolume is available",
        class.map_or(
            "no default StorageClass creates".to_owned(),
            |name| format!("the class \"{name}\" creates no")
        )
    );
    Ok(())
}
