use serde_json::Value;

use model::cluster::journal_summary::RestoreProgress;
use model::kubernetes::gitops::record::GitOpsRecord;
use model::names::in_journal_of;

use crate::lifecycle::journal::Operation;
use crate::lifecycle::stored_form::{from_stored_form, to_stored_form};

const RELEASED_JOURNALS: [&str; 24] = [
    include_str!("../../../tests/fixtures/journals/rebuild.json"),
    include_str!("../../../tests/fixtures/journals/restart.json"),
    include_str!("../../../tests/fixtures/journals/scale-in.json"),
    include_str!("../../../tests/fixtures/journals/scale-out.json"),
    include_str!("../../../tests/fixtures/journals/start.json"),
    include_str!("../../../tests/fixtures/journals/stop.json"),
    include_str!("../../../tests/fixtures/journals/upgrade.json"),
    include_str!("../../../tests/fixtures/journals/e6c7f58/failover.json"),
    include_str!("../../../tests/fixtures/journals/e6c7f58/pvc-expand.json"),
    include_str!("../../../tests/fixtures/journals/e6c7f58/pvc-prune.json"),
    include_str!("../../../tests/fixtures/journals/e6c7f58/recover.json"),
    include_str!("../../../tests/fixtures/journals/e6c7f58/restore-logical.json"),
    include_str!("../../../tests/fixtures/journals/e6c7f58/restore-physical.json"),
    include_str!("../../../tests/fixtures/journals/e6c7f58/switchover.json"),
    include_str!("../../../tests/fixtures/journals/dfa7c86/failover-two-sets.json"),
    include_str!("../../../tests/fixtures/journals/dfa7c86/operator-scale.json"),
    include_str!("../../../tests/fixtures/journals/dfa7c86/restore-staged.json"),
    include_str!("../../../tests/fixtures/journals/368ead8d/argo-stop.json"),
    include_str!("../../../tests/fixtures/journals/368ead8d/password-rotate.json"),
    include_str!("../../../tests/fixtures/journals/368ead8d/repair.json"),
    include_str!("../../../tests/fixtures/journals/63404d80/copy-final.json"),
    include_str!("../../../tests/fixtures/journals/63404d80/pvc-move.json"),
    include_str!("../../../tests/fixtures/journals/2c79fed5/config-set.json"),
    include_str!("../../../tests/fixtures/journals/2c79fed5/upgrade-undo.json"),
];

/// The first value of `old` that `new` does not have.
fn first_lost_value(old: &Value, new: &Value, path: &str) -> Option<String> {
    match (old, new) {
        (Value::Null, _) => None,
        (Value::Object(old), new) => old
            .iter()
            .find_map(|(key, value)| first_lost_value(value, &new[key], &format!("{path}.{key}"))),
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => old
            .iter()
            .zip(new)
            .find_map(|(old, new)| first_lost_value(old, new, path)),
        _ => (old != new).then(|| format!("{path}: {old}, now {new}")),
    }
}

/// Two users may run different releases, and each must be able to read what the other writes.
#[test]
fn a_journal_of_an_older_release_is_stored_again_without_loss() {
    for journal in RELEASED_JOURNALS {
        let map: Value = serde_json::from_str(journal).unwrap();
        let old: Value = serde_json::from_str(map["data"]["current"].as_str().unwrap()).unwrap();
        assert_eq!(first_lost_value(&old, &stored_again(&map, &old), ""), None);
    }
}

#[test]
fn the_memo_is_stored_with_exactly_the_fields_of_the_last_release() {
    let field_names =
        |object: &Value| -> Vec<String> { object.as_object().unwrap().keys().cloned().collect() };

    for journal in &RELEASED_JOURNALS[7..] {
        let map: Value = serde_json::from_str(journal).unwrap();
        let old: Value = serde_json::from_str(map["data"]["current"].as_str().unwrap()).unwrap();
        let new = stored_again(&map, &old);

        for pointer in ["", "/memo", "/memo/recovery"] {
            assert_eq!(
                new.pointer(pointer).map(field_names),
                old.pointer(pointer).map(field_names)
            );
        }
    }
}

#[test]
fn a_gitops_pause_of_an_older_release_is_stored_again_without_loss() {
    for journal in [
        include_str!("../../../tests/fixtures/journals/368ead8d/argo-stop.json"),
        include_str!("../../../tests/fixtures/journals/368ead8d/flux-upgraded.json"),
    ] {
        let map: Value = serde_json::from_str(journal).unwrap();
        let old: Value = serde_json::from_str(map["data"]["gitops"].as_str().unwrap()).unwrap();
        let record: GitOpsRecord = serde_json::from_value(old.clone()).unwrap();
        let new = serde_json::to_value(record).unwrap();
        assert_eq!(first_lost_value(&old, &new, ""), None);
    }
}

#[test]
fn the_progress_of_a_restore_is_read_from_the_journals_of_all_releases() {
    let (mut loading, mut swapping) = (0, 0);
    for journal in RELEASED_JOURNALS {
        let map: Value = serde_json::from_str(journal).unwrap();
        let Some(current) = map["data"]["current"].as_str() else {
            continue;
        };
        let progress: RestoreProgress = serde_json::from_str(current).unwrap();
        loading += usize::from(progress.is_loading_in_place());
        swapping += usize::from(progress.is_swapping_tables());
    }
    // e6c7f58/restore-logical.json, and 63404d80/copy-final.json
    assert_eq!((loading, swapping), (1, 1));
}

fn stored_again(config_map: &Value, stored: &Value) -> Value {
    let owner = config_map["metadata"]["labels"]["kubectl-mariadb/set"].as_str();
    in_journal_of(owner.unwrap(), || {
        let operation: Operation =
            serde_json::from_value(from_stored_form(stored.clone())).unwrap();
        to_stored_form(serde_json::to_value(operation).unwrap())
    })
}
