use model::names::Ordinal;
use std::collections::BTreeSet;

use super::*;

/// A minimal manifest: the API server adds no optional objects to a strategy whose type is
/// given.
fn minimal_spec() -> Value {
    let container = |name: &str, image: &str| json!({"name": name, "image": image});
    json!({
        "replicas": 3, "updateStrategy": {"type": "RollingUpdate"},
        "template": {"spec": {
            "initContainers": [container("clone", "mariadb:11.4"), container("chown", "busybox:1")],
            "containers": [container("backup", "mariadb:11.4"), container("mariadb", "mariadb:11.4")],
        }},
    })
}

fn rollout_at(image: &str, partition: u32) -> RolloutSettings {
    RolloutSettings {
        image: image.to_owned(),
        partition,
        operator_update_strategy: None,
    }
}

#[test]
fn a_rollout_and_its_revert_leave_the_spec_unchanged() {
    let same_image = BTreeSet::from(["backup", "clone"].map(str::to_owned));
    for (strategy, omits_rolling_update) in [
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
        let mut spec = minimal_spec();
        spec["updateStrategy"] = strategy;
        let before = spec.clone();
        let original_spec = OriginalSpecDetails {
            omits_rolling_update,
            containers_with_server_image: same_image.clone(),
            ..OriginalSpecDetails::default()
        };
        set_stateful_set_rollout(
            &mut spec,
            "mariadb",
            &original_spec,
            &rollout_at("mariadb:11.4", 0),
            &rollout_at("mariadb:11.8", 3),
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
        set_stateful_set_rollout(
            &mut spec,
            "mariadb",
            &original_spec,
            &rollout_at("mariadb:11.8", 3),
            &rollout_at("mariadb:11.4", 0),
        )
        .unwrap();
        assert_eq!(spec, before);
    }
    let missing = set_stateful_set_rollout(
        &mut minimal_spec(),
        "db",
        &OriginalSpecDetails::default(),
        &rollout_at("mariadb:11.4", 0),
        &rollout_at("mariadb:11.8", 3),
    );
    assert_eq!(
        missing.unwrap_err().to_string(),
        "the pod template has no container db"
    );
}

#[test]
fn a_moved_range_and_its_revert_leave_the_spec_unchanged() {
    for (ordinals, omits_ordinals) in [(Value::Null, true), (json!({"start": 0}), false)] {
        let mut spec = minimal_spec();
        if !omits_ordinals {
            spec["ordinals"] = ordinals;
        }
        let before = spec.clone();
        let original_spec = OriginalSpecDetails {
            omits_ordinals,
            ..OriginalSpecDetails::default()
        };
        let all = OrdinalRange {
            first: Ordinal::new(0),
            replicas: 3,
        };
        let above = OrdinalRange {
            first: Ordinal::new(2),
            replicas: 1,
        };
        set_ordinal_range(&mut spec, &original_spec, all, above).unwrap();
        assert_eq!(
            (&spec["ordinals"]["start"], &spec["replicas"]),
            (&json!(2), &json!(1))
        );
        set_ordinal_range(&mut spec, &original_spec, above, all).unwrap();
        assert_eq!(spec, before);
    }
}

#[test]
fn optional_objects_around_a_field_are_made() {
    let mut spec = json!({"replicas": 3, "name": "db"});
    set_field(&mut spec, "replication/primary/podIndex", json!(1)).unwrap();
    set_field(
        &mut spec,
        "persistentVolumeClaimRetentionPolicy/whenScaled",
        json!("Retain"),
    )
    .unwrap();
    set_operator_rollout(
        &mut spec,
        &rollout_at("mariadb:11.4", 0),
        &RolloutSettings {
            operator_update_strategy: Some("RollingUpdate".to_owned()),
            ..rollout_at("mariadb:11.8", 2)
        },
    )
    .unwrap();
    let expected = json!({
        "replicas": 3, "name": "db", "image": "mariadb:11.8", "replication": {"primary": {"podIndex": 1}},
        "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Retain"},
        "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 2}},
    });
    assert_eq!(spec, expected);
    assert!(set_field(&mut spec, "name/first", json!(1)).is_err());
}

#[test]
fn both_sizes_of_the_operators_storage_are_raised_and_none_is_lowered() {
    let storage = |size: &str, requested: &str| {
        let template = json!({"resources": {"requests": {"storage": requested}}});
        json!({"storage": {"size": size, "volumeClaimTemplate": template}})
    };
    for (mut spec, expected) in [
        (storage("1Gi", "1Gi"), storage("2Gi", "2Gi")),
        (storage("3Gi", "1Gi"), storage("3Gi", "2Gi")),
        (
            json!({"storage": {"size": "1Gi"}}),
            json!({"storage": {"size": "2Gi"}}),
        ),
    ] {
        raise_operator_storage_size(&mut spec, &"2Gi".parse().unwrap()).unwrap();
        assert_eq!(spec, expected);
    }
}

#[test]
fn an_even_number_has_to_be_allowed_only_for_galera() {
    for (mode, replicas, is_flag_set) in [
        (ClusterMode::Galera, 4, true),
        (ClusterMode::Galera, 5, false),
        (ClusterMode::Replication, 4, false),
    ] {
        let mut spec = json!({"replicas": 3});
        set_operator_replicas(&mut spec, mode, replicas).unwrap();
        assert_eq!(spec["replicas"], replicas);
        assert_eq!(spec["replicasAllowEvenNumber"] == true, is_flag_set);
    }
}
