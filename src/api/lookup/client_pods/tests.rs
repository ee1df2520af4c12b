use serde_json::{Value, json};

use super::*;

fn client_pod(kind: &str, owner: &str, spec: &Value, phase: &str) -> Option<ClientPod> {
    let pod = json!({
        "metadata": {
            "name": "a",
            "labels": {"pod-template-hash": "5d9c7b6f4"},
            "ownerReferences": [{"kind": kind, "name": owner, "uid": "1", "controller": true}],
        },
        "spec": spec,
        "status": {"phase": phase, "podIPs": [{"ip": "10.0.0.7"}]},
    });
    serde_json::from_value::<RawClientPod>(pod)
        .unwrap()
        .into_model()
}

#[test]
fn a_pod_is_named_by_its_workload_and_a_backup_is_recognised() {
    let dump = json!({"containers": [{"command": ["sh", "-c", "mariadb-dump -A > /b/all.sql"]}]});
    let cases = [
        (
            "ReplicaSet",
            "web-5d9c7b6f4",
            json!({}),
            "deploy/web",
            false,
        ),
        ("ReplicaSet", "bare", json!({}), "rs/bare", false),
        ("Job", "nightly-29", dump.clone(), "job/nightly-29", true),
        ("StatefulSet", "db", dump, "sts/db", false),
    ];
    for (kind, owner, spec, workload, is_maintenance) in cases {
        let pod = client_pod(kind, owner, &spec, "Running").unwrap();
        assert_eq!(
            (pod.workload.as_str(), pod.is_maintenance),
            (workload, is_maintenance)
        );
    }
}

#[test]
fn an_address_that_others_may_have_names_no_pod() {
    assert_eq!(client_pod("Job", "a", &json!({}), "Succeeded"), None);
    assert_eq!(
        client_pod("DaemonSet", "a", &json!({"hostNetwork": true}), "Running"),
        None
    );
}
