use serde_json::Value;

use crate::decide::operation::journal::Operation;
use crate::decide::operation::task::{restored, stored};

const JOURNALS: [&str; 14] = [
    include_str!("../../../../tests/fixtures/journals/rebuild.json"),
    include_str!("../../../../tests/fixtures/journals/restart.json"),
    include_str!("../../../../tests/fixtures/journals/scale-in.json"),
    include_str!("../../../../tests/fixtures/journals/scale-out.json"),
    include_str!("../../../../tests/fixtures/journals/start.json"),
    include_str!("../../../../tests/fixtures/journals/stop.json"),
    include_str!("../../../../tests/fixtures/journals/upgrade.json"),
    include_str!("../../../../tests/fixtures/journals/e6c7f58/failover.json"),
    include_str!("../../../../tests/fixtures/journals/e6c7f58/pvc-expand.json"),
    include_str!("../../../../tests/fixtures/journals/e6c7f58/pvc-prune.json"),
    include_str!("../../../../tests/fixtures/journals/e6c7f58/recover.json"),
    include_str!("../../../../tests/fixtures/journals/e6c7f58/restore-logical.json"),
    include_str!("../../../../tests/fixtures/journals/e6c7f58/restore-physical.json"),
    include_str!("../../../../tests/fixtures/journals/e6c7f58/switchover.json"),
];

/// The first value of `old` that `new` does not have.
fn lost(old: &Value, new: &Value, path: &str) -> Option<String> {
    match (old, new) {
        (Value::Null, _) => None,
        (Value::Object(old), new) => old
            .iter()
            .find_map(|(key, value)| lost(value, &new[key], &format!("{path}.{key}"))),
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => old
            .iter()
            .zip(new)
            .find_map(|(old, new)| lost(old, new, path)),
        _ => (old != new).then(|| format!("{path}: {old}, now {new}")),
    }
}

/// Two people may have two releases: what one writes, the other reads.
#[test]
fn what_a_release_stored_is_stored_again_whole() {
    for journal in JOURNALS {
        let map: Value = serde_json::from_str(journal).unwrap();
        let old: Value = serde_json::from_str(map["data"]["current"].as_str().unwrap()).unwrap();
        let operation: Operation = serde_json::from_value(restored(old.clone())).unwrap();
        assert_eq!(
            lost(&old, &stored(serde_json::to_value(operation).unwrap()), ""),
            None
        );
    }
}
