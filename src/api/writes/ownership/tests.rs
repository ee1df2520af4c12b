use super::*;

fn owned_by(owners: &[(&str, &str)]) -> Value {
    let entries = owners
        .iter()
        .map(|(manager, operation)| json!({"manager": manager, "operation": operation}));
    json!({"metadata": {"managedFields": Value::from_iter(entries)}})
}

#[test]
fn only_the_own_entry_is_removed() {
    let (helm, controller) = (("helm", "Apply"), ("kube-controller-manager", "Update"));
    let mut object = owned_by(&[helm, (FIELD_MANAGER, "Update"), controller]);
    let patch: json_patch::Patch =
        serde_json::from_value(build_release_patch(&object).unwrap()).unwrap();

    let mut reordered = owned_by(&[helm, controller, (FIELD_MANAGER, "Update")]);
    assert!(json_patch::patch(&mut reordered, &patch).is_err());

    json_patch::patch(&mut object, &patch).unwrap();
    assert_eq!(object, owned_by(&[helm, controller]));
    assert_eq!(build_release_patch(&object), None);
}

#[test]
fn an_object_that_no_tool_applies_keeps_its_owners() {
    let object = owned_by(&[("kubectl-create", "Update"), (FIELD_MANAGER, "Update")]);
    assert_eq!(build_release_patch(&object), None);
}
