use super::*;

#[test]
fn a_patch_can_be_applied_whether_or_not_optional_objects_are_there() {
    let observed = ObservedSpecVersion {
        namespace: "shop",
        name: "db",
        uid: "uid-1",
        generation: 7,
    };
    let set_partition = |spec: &mut Value| {
        spec["updateStrategy"]["rollingUpdate"]["partition"] = json!(3);
        Ok::<_, std::convert::Infallible>(())
    };
    for strategy in [
        Value::Null,
        json!({"type": "RollingUpdate"}),
        json!({"rollingUpdate": {"maxUnavailable": 1}}),
    ] {
        let mut object =
            json!({"metadata": {"uid": "uid-1", "generation": 7}, "spec": {"replicas": 3}});
        if !strategy.is_null() {
            object["spec"]["updateStrategy"] = strategy;
        }
        let operations = build_spec_patch(&object, observed, set_partition).unwrap();
        assert!(patch_tests_pass(&operations, &object));
        let patch: json_patch::Patch = serde_json::from_value(operations.clone()).unwrap();
        json_patch::patch(&mut object, &patch).unwrap();
        assert_eq!(
            object["spec"]["updateStrategy"]["rollingUpdate"]["partition"],
            3
        );
        object["metadata"]["generation"] = json!(8);
        assert!(!patch_tests_pass(&operations, &object));
    }
}

#[test]
fn api_errors_are_classified_by_their_cause() {
    let api_request = ResourceKind::Pods.api_request("create", "shop", Some("db-0"));
    let permission = || ChangeFailure::Forbidden(api_request.required_permission());
    let budgets = "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.";
    let quota = "pods \"x\" is forbidden: exceeded quota: small, requested: pods=1, used: pods=3, limited: pods=3";
    let quota_conflict =
        "Operation cannot be fulfilled on resourcequotas \"small\": the object has been modified";
    let policy = "pods \"x\" is forbidden: ValidatingAdmissionPolicy 'tags': images cannot be mariadb:latest";
    for (code, message, failure) in [
        (
            403,
            "pods \"x\" is forbidden: User \"eve\" cannot create resource \"pods\" in API group \"\"",
            permission(),
        ),
        (403, quota, ChangeFailure::Rejected(quota.to_owned())),
        (403, policy, ChangeFailure::Rejected(policy.to_owned())),
        (
            409,
            quota_conflict,
            ChangeFailure::Busy(quota_conflict.to_owned()),
        ),
        (
            409,
            "jobs.batch \"x\" already exists",
            ChangeFailure::AlreadyExists,
        ),
        (
            409,
            "Operation cannot be fulfilled on configmaps \"x\": the object has been modified",
            ChangeFailure::Conflict,
        ),
        (
            409,
            "Precondition failed: UID in precondition: a, UID in object meta: b",
            ChangeFailure::NotFound,
        ),
        (404, "pods \"x\" not found", ChangeFailure::NotFound),
        (500, budgets, ChangeFailure::Rejected(budgets.to_owned())),
    ] {
        assert_eq!(
            ChangeFailure::from(ApiError::from_status(
                &api_request,
                "https://api",
                code,
                message
            )),
            failure,
            "{message}"
        );
    }
    assert!(matches!(
        ChangeFailure::from(ApiError::from_status(
            &api_request,
            "https://api",
            500,
            "etcdserver: timeout"
        )),
        ChangeFailure::OutcomeUnknown(_)
    ));
}
