use super::*;

#[test]
fn a_restart_keeps_the_revision_and_any_other_change_does_not() {
    let template = json!({"metadata": {}, "spec": {"containers": [{"image": "mariadb:11.8"}]}});
    let annotated = |key: &str| {
        let mut template = template.clone();
        template["metadata"]["annotations"] = json!({key: "value"});
        template_revision(template)
    };

    let revision = template_revision(template.clone());
    assert_eq!(annotated(RESTARTED_AT_ANNOTATION), revision);
    assert_ne!(annotated("checksum/config"), revision);
}

#[test]
fn a_pod_is_a_workload_unless_a_known_one_or_a_job_owns_it() {
    for (owner, expected) in [
        ("ReplicationController", true),
        ("ReplicaSet", false),
        ("StatefulSet", false),
        ("Job", false),
    ] {
        let mut pod = json!({
            "metadata": {"labels": {"pod-template-hash": "7d9c8b6f4"}, "ownerReferences": [{"kind": owner, "uid": "1"}]},
            "spec": {"containers": [{"name": "db", "image": "mariadb:11.8"}]},
        });
        assert_eq!(
            parse_workload(WorkloadKind::Pod, &mut pod).is_some(),
            expected,
            "{owner}"
        );
    }
}
