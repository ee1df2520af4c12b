//! Changes in the spec of a StatefulSet, or of an object of mariadb-operator.

use serde_json::{Value, json};

use crate::decide::operation::action::{Range, Rollout};
use crate::decide::operation::memo::Written;
use crate::model::operator::{OperatorSpec, Steering};

/// The result of a change of a spec: why it cannot be made, as one sentence.
pub type Changed = Result<(), String>;

/// Sets a field, and creates the objects around it if they are missing.
pub fn put(spec: &mut Value, path: &str, value: Value) -> Changed {
    let mut field = spec;
    for name in path.split('/') {
        if !field.is_object() && !field.is_null() {
            return Err(format!(
                "spec/{path} cannot be set: one of the fields around it is no object"
            ));
        }
        field = &mut field[name];
    }
    *field = value;
    Ok(())
}

/// Removes a field, if it is there.
fn remove(spec: &mut Value, parent: &str, field: &str) {
    if let Some(parent) = spec.pointer_mut(parent).and_then(Value::as_object_mut) {
        parent.remove(field);
    }
}

/// Sets the range `to`. If the spec had no `ordinals` before, the field is removed again when they start at 0.
pub fn range(spec: &mut Value, written: &Written, from: Range, to: Range) -> Changed {
    put(spec, "replicas", json!(to.replicas))?;
    match to.start {
        start if start == from.start => Ok(()),
        0 if written.no_ordinals => {
            remove(spec, "", "ordinals");
            Ok(())
        }
        start => put(spec, "ordinals/start", json!(start)),
    }
}

/// Sets how far mariadb-operator may act.
pub fn steering(spec: &mut Value, is: &OperatorSpec, to: &Steering) -> Changed {
    if is.suspended != to.suspended {
        put(spec, "suspend", json!(to.suspended))?;
    }
    if let Some(recovers) = to.recovers.filter(|_| is.recovery_enabled != to.recovers) {
        put(spec, "galera/recovery/enabled", json!(recovers))?;
    }
    match &to.force {
        force if is.force_bootstrap_in == *force => {}
        Some(pod) => put(
            spec,
            "galera/recovery/forceClusterBootstrapInPod",
            json!(pod),
        )?,
        None => remove(spec, "/galera/recovery", "forceClusterBootstrapInPod"),
    }
    Ok(())
}

/// Sets image and partition in the object of mariadb-operator. Other fields of its update strategy stay.
pub fn told(spec: &mut Value, from: &Rollout, to: &Rollout) -> Changed {
    if from.image != to.image {
        put(spec, "image", json!(to.image))?;
    }
    if from.strategy != to.strategy {
        put(spec, "updateStrategy/type", json!(to.strategy))?;
    }
    if from.partition != to.partition || from.strategy != to.strategy {
        put(
            spec,
            "updateStrategy/rollingUpdate",
            json!({"partition": to.partition}),
        )?;
    }
    Ok(())
}

/// Sets image and partition. Other containers that had the image of the server get the new one, too. If the spec had no `rollingUpdate`
/// before, the field is removed again when the partition is 0.
pub fn rollout(
    spec: &mut Value,
    server: &str,
    written: &Written,
    from: &Rollout,
    to: &Rollout,
) -> Changed {
    if from.image != to.image {
        let mut found = false;
        for field in ["/template/spec/containers", "/template/spec/initContainers"] {
            for container in spec
                .pointer_mut(field)
                .and_then(Value::as_array_mut)
                .into_iter()
                .flatten()
            {
                let name = container["name"].as_str().unwrap_or_default();
                found |= name == server;
                if name == server || written.same_image.contains(name) {
                    container["image"] = json!(to.image);
                }
            }
        }
        if !found {
            return Err(format!("the pod template has no container {server}"));
        }
    }
    if from.partition == to.partition {
        return Ok(());
    }
    put(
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
    if written.no_rolling_update && is_ours {
        remove(spec, "/updateStrategy", "rollingUpdate");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// A minimal manifest: the API server adds no optional objects to a strategy whose type is given.
    fn bare() -> Value {
        let container = |name: &str, image: &str| json!({"name": name, "image": image});
        json!({
            "replicas": 3, "updateStrategy": {"type": "RollingUpdate"},
            "template": {"spec": {
                "initContainers": [container("clone", "mariadb:11.4"), container("chown", "busybox:1")],
                "containers": [container("backup", "mariadb:11.4"), container("mariadb", "mariadb:11.4")],
            }},
        })
    }

    fn at(image: &str, partition: u32) -> Rollout {
        Rollout {
            image: image.to_owned(),
            partition,
            strategy: None,
        }
    }

    #[test]
    fn a_rollout_and_its_revert_leave_the_spec_unchanged() {
        let same_image = BTreeSet::from(["backup", "clone"].map(str::to_owned));
        for (strategy, no_rolling_update) in [
            (json!({"type": "RollingUpdate"}), true),
            (
                json!({"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}),
                false,
            ),
            (
                json!({"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 1, "partition": 0}}),
                false,
            ),
        ] {
            let mut spec = bare();
            spec["updateStrategy"] = strategy;
            let before = spec.clone();
            let written = Written {
                no_rolling_update,
                same_image: same_image.clone(),
                ..Written::default()
            };
            rollout(
                &mut spec,
                "mariadb",
                &written,
                &at("mariadb:11.4", 0),
                &at("mariadb:11.8", 3),
            )
            .unwrap();
            assert_eq!(spec["updateStrategy"]["rollingUpdate"]["partition"], 3);
            let images: Vec<&Value> = ["containers", "initContainers"]
                .iter()
                .flat_map(|field| spec["template"]["spec"][field].as_array().unwrap())
                .map(|container| &container["image"])
                .collect();
            assert_eq!(
                images,
                ["mariadb:11.8", "mariadb:11.8", "mariadb:11.8", "busybox:1"]
            );
            rollout(
                &mut spec,
                "mariadb",
                &written,
                &at("mariadb:11.8", 3),
                &at("mariadb:11.4", 0),
            )
            .unwrap();
            assert_eq!(spec, before);
        }
        let missing = rollout(
            &mut bare(),
            "db",
            &Written::default(),
            &at("mariadb:11.4", 0),
            &at("mariadb:11.8", 3),
        );
        assert_eq!(missing.unwrap_err(), "the pod template has no container db");
    }

    #[test]
    fn a_moved_range_and_its_revert_leave_the_spec_unchanged() {
        for (ordinals, no_ordinals) in [(Value::Null, true), (json!({"start": 0}), false)] {
            let mut spec = bare();
            if !no_ordinals {
                spec["ordinals"] = ordinals;
            }
            let (before, written) = (
                spec.clone(),
                Written {
                    no_ordinals,
                    ..Written::default()
                },
            );
            let (all, above) = (
                Range {
                    start: 0,
                    replicas: 3,
                },
                Range {
                    start: 2,
                    replicas: 1,
                },
            );
            range(&mut spec, &written, all, above).unwrap();
            assert_eq!(
                (&spec["ordinals"]["start"], &spec["replicas"]),
                (&json!(2), &json!(1))
            );
            range(&mut spec, &written, above, all).unwrap();
            assert_eq!(spec, before);
        }
    }

    #[test]
    fn optional_objects_around_a_field_are_made() {
        let mut spec = json!({"replicas": 3, "name": "db"});
        put(&mut spec, "replication/primary/podIndex", json!(1)).unwrap();
        put(
            &mut spec,
            "persistentVolumeClaimRetentionPolicy/whenScaled",
            json!("Retain"),
        )
        .unwrap();
        told(
            &mut spec,
            &at("mariadb:11.4", 0),
            &Rollout {
                strategy: Some("RollingUpdate".to_owned()),
                ..at("mariadb:11.8", 2)
            },
        )
        .unwrap();
        let expected = json!({
            "replicas": 3, "name": "db", "image": "mariadb:11.8", "replication": {"primary": {"podIndex": 1}},
            "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Retain"},
            "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 2}},
        });
        assert_eq!(spec, expected);
        assert!(put(&mut spec, "name/first", json!(1)).is_err());
    }
}
