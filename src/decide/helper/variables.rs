//! Environment variables of a pod that stands for a pod of the StatefulSet.

use serde_json::{Value, json};

/// Sets the name of the member's pod, on which start scripts and paths depend: this pod has another one.
pub fn name_as(container: &mut Value, pod: &str) {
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

/// Gives `container` those variables of `database` without which Kubernetes cannot resolve the `subPathExpr` of its mounts.
pub(super) fn for_paths(container: &mut Value, database: &Value, pod: &str) {
    let mut wanted: Vec<String> = list(&container["volumeMounts"])
        .filter_map(|mount| mount["subPathExpr"].as_str())
        .flat_map(referred)
        .collect();
    let mut needed = vec![];
    while let Some(name) = wanted.pop().filter(|_| needed.len() < 100) {
        if !needed.contains(&name) {
            let value = list(&database["env"])
                .find(|variable| variable["name"] == name.as_str())
                .and_then(|found| found["value"].as_str());
            wanted.extend(value.into_iter().flat_map(referred));
            needed.push(name);
        }
    }
    if needed.is_empty() {
        return;
    }
    // In their order: a variable may refer to those before it.
    let variables: Vec<&Value> = list(&database["env"])
        .filter(|variable| needed.iter().any(|name| variable["name"] == name.as_str()))
        .collect();
    if variables.len() < needed.len() && !database["envFrom"].is_null() {
        container["envFrom"] = database["envFrom"].clone();
    }
    container["env"] = json!(variables);
    name_as(container, pod);
}

/// The names in `$(NAME)`.
fn referred(text: &str) -> Vec<String> {
    text.split("$(")
        .skip(1)
        .filter_map(|rest| Some(rest.split_once(')')?.0.to_owned()))
        .collect()
}

/// The elements of a list in a manifest, which may be missing.
pub fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Adds to a list, which may be missing.
pub(super) fn push(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(items) => items.push(item),
        None => *list = json!([item]),
    }
}
