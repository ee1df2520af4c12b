//! Environment variables of a pod that stands in for a pod of the StatefulSet.

use serde_json::{Value, json};

use model::kubernetes::Mount;

/// Sets every environment variable that refers to `metadata.name` to `pod`, the name of the
/// member's own pod. A helper or bootstrap pod has another name, but start scripts and paths expect
/// the member's.
pub(crate) fn set_pod_name_variables(container: &mut Value, pod: &str) {
    for variable in container
        .get_mut("env")
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
    {
        if variable["valueFrom"]["fieldRef"]["fieldPath"] == "metadata.name" {
            *variable = json!({"name": variable["name"], "value": pod});
        }
    }
}

/// Copies to `container` the variables of `database` that Kubernetes needs to resolve the
/// `subPathExpr` of its mounts.
pub(super) fn copy_sub_path_variables(container: &mut Value, database: &Value, pod: &str) {
    let mut pending: Vec<String> = array_items(&container["volumeMounts"])
        .filter_map(|mount| mount["subPathExpr"].as_str())
        .flat_map(referenced_variables)
        .collect();
    let mut needed = vec![];
    while let Some(name) = pending.pop().filter(|_| needed.len() < 100) {
        if !needed.contains(&name) {
            let value = array_items(&database["env"])
                .find(|variable| variable["name"] == name.as_str())
                .and_then(|found| found["value"].as_str());
            pending.extend(value.into_iter().flat_map(referenced_variables));
            needed.push(name);
        }
    }

    if needed.is_empty() {
        return;
    }

    // Keep their order: a variable may refer to those before it.
    let variables: Vec<&Value> = array_items(&database["env"])
        .filter(|variable| needed.iter().any(|name| variable["name"] == name.as_str()))
        .collect();
    if variables.len() < needed.len() && !database["envFrom"].is_null() {
        container["envFrom"] = database["envFrom"].clone();
    }
    container["env"] = json!(variables);
    set_pod_name_variables(container, pod);
}

/// The variables in the `subPathExpr` of `mount`.
#[must_use]
pub fn sub_path_variables(mount: &Mount) -> Vec<String> {
    referenced_variables(mount.sub_path.as_deref().unwrap_or_default())
}

/// The names of the variables that `text` refers to as `$(NAME)`.
fn referenced_variables(text: &str) -> Vec<String> {
    text.split("$(")
        .skip(1)
        .filter_map(|rest| Some(rest.split_once(')')?.0.to_owned()))
        .collect()
}

/// Iterates over a JSON array of a manifest. A missing array counts as empty.
pub fn array_items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Appends to a list in a manifest, and creates the list if it is missing.
pub fn push_item(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(items) => items.push(item),
        None => *list = json!([item]),
    }
}
