//! Edits the spec of a StatefulSet, or of an object of mariadb-operator.

use anyhow::bail;
use serde_json::{Value, json};

use diagnose::manager::rollout::RolloutSettings;
use model::kubernetes::RESTARTED_AT_ANNOTATION;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::operator::{ClusterMode, MariaDbSpec, OperatorControls};
use model::volumes::quantity::Quantity;
use plan::engine::decision::memo::OriginalSpecDetails;

pub type SpecEditResult = anyhow::Result<()>;

/// Sets a field, and creates the objects around it if they are missing.
pub(crate) fn set_field(spec: &mut Value, path: &str, value: Value) -> SpecEditResult {
    let mut field = spec;
    for name in path.split('/') {
        if !field.is_object() && !field.is_null() {
            bail!("spec/{path} cannot be set: one of the fields around it is no object");
        }
        field = &mut field[name];
    }

    *field = value;
    Ok(())
}

/// Removes a field, if it is there.
fn remove_field(spec: &mut Value, parent: &str, field: &str) {
    if let Some(parent) = spec.pointer_mut(parent).and_then(Value::as_object_mut) {
        parent.remove(field);
    }
}

/// Sets `replicas` and `ordinals.start` in a StatefulSet's spec to the values in `to`. If the start
/// returns to 0 and the original spec had no `ordinals` field, the field is removed.
pub(crate) fn set_ordinal_range(
    spec: &mut Value,
    original_spec: &OriginalSpecDetails,
    from: OrdinalRange,
    to: OrdinalRange,
) -> SpecEditResult {
    set_field(spec, "replicas", json!(to.replicas))?;
    match to.start() {
        start if start == from.start() => Ok(()),
        0 if original_spec.omits_ordinals => {
            remove_field(spec, "", "ordinals");
            Ok(())
        }
        start => set_field(spec, "ordinals/start", json!(start)),
    }
}

pub(crate) fn set_recreate_strategy(spec: &mut Value) -> SpecEditResult {
    set_field(spec, "strategy", json!({"type": "Recreate"}))
}

/// Makes a Deployment stop its pod, and then start a new one.
pub(crate) fn request_recreation(spec: &mut Value, now: jiff::Timestamp) -> SpecEditResult {
    let annotations = spec["template"]["metadata"]["annotations"].as_object();
    let mut annotations = annotations.cloned().unwrap_or_default();
    annotations.insert(RESTARTED_AT_ANNOTATION.to_owned(), json!(now));
    set_field(spec, "template/metadata/annotations", annotations.into())?;
    set_recreate_strategy(spec)
}

/// Sets the fields of a `MariaDB` object that suspend mariadb-operator and control its Galera
/// recovery.
pub(crate) fn set_operator_controls(
    spec: &mut Value,
    current: &MariaDbSpec,
    to: &OperatorControls,
) -> SpecEditResult {
    if current.is_suspended != to.is_suspended {
        set_field(spec, "suspend", json!(to.is_suspended))?;
    }
    if let Some(recovers) = to
        .recovery_enabled
        .filter(|_| current.recovery_enabled != to.recovery_enabled)
    {
        set_field(spec, "galera/recovery/enabled", json!(recovers))?;
    }
    match &to.force_bootstrap_pod {
        force if current.force_bootstrap_pod == *force => {}
        Some(pod) => set_field(
            spec,
            "galera/recovery/forceClusterBootstrapInPod",
            json!(pod),
        )?,
        None => remove_field(spec, "/galera/recovery", "forceClusterBootstrapInPod"),
    }
    Ok(())
}

/// Sets `replicas` in the spec of a `MariaDB` object, and allows an even number of Galera members
/// if necessary.
pub(crate) fn set_operator_replicas(
    spec: &mut Value,
    mode: ClusterMode,
    replicas: u32,
) -> SpecEditResult {
    if mode == ClusterMode::Galera && replicas.is_multiple_of(2) {
        set_field(spec, "replicasAllowEvenNumber", json!(true))?;
    }
    set_field(spec, "replicas", json!(replicas))
}

/// Sets the requested primary in the spec of a `MariaDB` object.
pub(crate) fn set_operator_primary(
    spec: &mut Value,
    mode: ClusterMode,
    pod_index: u32,
) -> SpecEditResult {
    let path = if mode == ClusterMode::Galera {
        "galera/primary/podIndex"
    } else {
        "replication/primary/podIndex"
    };
    set_field(spec, path, json!(pod_index))
}

/// Raises each size of the volumes that the spec of a `MariaDB` object has. If the two differed,
/// the operator would replace the claim template by its default one.
pub(crate) fn raise_operator_storage_size(spec: &mut Value, size: &Quantity) -> SpecEditResult {
    for path in [
        "storage/size",
        "storage/volumeClaimTemplate/resources/requests/storage",
    ] {
        let is_smaller = |current: &Value| {
            let current = current
                .as_str()
                .and_then(|text| text.parse::<Quantity>().ok());
            current.is_none_or(|current| current.bytes < size.bytes)
        };
        if spec.pointer(&format!("/{path}")).is_some_and(is_smaller) {
            set_field(spec, path, json!(size.to_string()))?;
        }
    }
    Ok(())
}

/// Sets the image and the update partition in the spec of a `MariaDB` object. The other fields of
/// its update strategy are not changed.
pub(crate) fn set_operator_rollout(
    spec: &mut Value,
    from: &RolloutSettings,
    to: &RolloutSettings,
) -> SpecEditResult {
    if from.image != to.image {
        set_field(spec, "image", json!(to.image))?;
    }
    if from.operator_update_strategy != to.operator_update_strategy {
        set_field(
            spec,
            "updateStrategy/type",
            json!(to.operator_update_strategy),
        )?;
    }
    if from.partition != to.partition
        || from.operator_update_strategy != to.operator_update_strategy
    {
        set_field(
            spec,
            "updateStrategy/rollingUpdate",
            json!({"partition": to.partition}),
        )?;
    }
    Ok(())
}

/// Sets the image and the update partition in a StatefulSet's spec. Containers that used the same
/// image as the server get the new image, too. If the partition returns to 0 and the original spec
/// had no `rollingUpdate` field, the field is removed.
pub(crate) fn set_stateful_set_rollout(
    spec: &mut Value,
    server: &str,
    original_spec: &OriginalSpecDetails,
    from: &RolloutSettings,
    to: &RolloutSettings,
) -> SpecEditResult {
    if from.image != to.image {
        let mut has_server_container = false;
        for field in ["/template/spec/containers", "/template/spec/initContainers"] {
            for container in spec
                .pointer_mut(field)
                .and_then(Value::as_array_mut)
                .into_iter()
                .flatten()
            {
                let name = container["name"].as_str().unwrap_or_default();
                has_server_container |= name == server;
                if name == server || original_spec.containers_with_server_image.contains(name) {
                    container["image"] = json!(to.image);
                }
            }
        }
        if !has_server_container {
            bail!("the pod template has no container {server}");
        }
    }

    if from.partition == to.partition {
        return Ok(());
    }
    set_field(
        spec,
        "updateStrategy/rollingUpdate/partition",
        json!(to.partition),
    )?;

    // What another client has added stays. API servers that know `maxUnavailable` add its default.
    let rolling = &spec["updateStrategy"]["rollingUpdate"];
    let is_ours = [
        json!({"partition": 0}),
        json!({"partition": 0, "maxUnavailable": 1}),
    ]
    .contains(rolling);
    if original_spec.omits_rolling_update && is_ours {
        remove_field(spec, "/updateStrategy", "rollingUpdate");
    }
    Ok(())
}

#[cfg(test)]
mod tests;
