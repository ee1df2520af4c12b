//! The one container of a helper pod.

use serde_json::{Value, json};

use super::manifest::CONTAINER;
use super::variables::list;

/// Runs position recovery with the options of the StatefulSet. Repeats the checks of the data directory: it may have changed since.
const RECOVER: &str = concat!(include_str!("folders.sh"), include_str!("recover.sh"));

/// A small container with the PVCs and the user of the database container.
pub(super) fn small(
    database: &Value,
    image: &str,
    command: &Value,
    mounts: Vec<&Value>,
    read_only: bool,
) -> Value {
    let mounted = |mount: &Value| {
        let mut mount = mount.clone();
        mount["readOnly"] = json!(read_only);
        mount
    };
    let mut container = json!({
        "name": CONTAINER, "image": image, "imagePullPolicy": "IfNotPresent",
        "command": command,
        "volumeMounts": mounts.into_iter().map(mounted).collect::<Vec<_>>(),
        "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"cpu": "500m", "memory": "128Mi"}},
    });
    if !database["securityContext"].is_null() {
        container["securityContext"] = database["securityContext"].clone();
    }
    container
}

pub(super) fn recoverer(database: &Value, image: &str, datadir: &str) -> Value {
    let mut container = json!({
        "name": CONTAINER, "image": image, "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", RECOVER, "recover", datadir],
    });
    for field in [
        "env",
        "envFrom",
        "volumeMounts",
        "resources",
        "securityContext",
        "workingDir",
        "volumeDevices",
    ] {
        if !database[field].is_null() {
            container[field] = database[field].clone();
        }
    }
    // A PVC that is mounted there holds configuration, such as that of mariadb-operator: the server only reads it.
    for mount in container["volumeMounts"]
        .as_array_mut()
        .into_iter()
        .flatten()
    {
        if mount["mountPath"]
            .as_str()
            .is_some_and(|path| path.starts_with("/etc/"))
        {
            mount["readOnly"] = json!(true);
        }
    }
    let options = list(&database["command"])
        .chain(list(&database["args"]))
        .filter_map(Value::as_str);
    // Options of the server itself, without a bootstrap switch.
    let own = options.filter(|word| {
        word.starts_with("--") && !word.replace('_', "-").starts_with("--wsrep-new-cluster")
    });
    let words: Vec<Value> = own.map(|word| json!(word)).collect();
    if let Some(command) = container["command"].as_array_mut() {
        command.extend(words);
    }
    container
}
