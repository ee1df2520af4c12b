//! The main container of a helper pod.

use serde_json::{Value, json};

use model::containers::image_profile::with_image_lists;

use super::manifest::HELPER_CONTAINER_NAME;
use super::variables::array_items;

/// The script that runs `--wsrep-recover` with the server options of the StatefulSet. It first
/// checks the data directory, which may have changed after the plugin read it.
const WSREP_RECOVER_SCRIPT: &str = concat!(
    include_str!("folders.sh"),
    include_str!("launch.sh"),
    include_str!("recover.sh")
);

/// Builds a container with small resource limits and the security context of the database
/// container.
pub(super) fn container_with_small_limits(
    database_container: &Value,
    image: &str,
    command: &Value,
    mounts: Vec<&Value>,
    read_only: bool,
) -> Value {
    let with_access_mode = |mount: &Value| {
        let mut mount = mount.clone();
        mount["readOnly"] = json!(read_only);
        mount
    };

    let mut container = json!({
        "name": HELPER_CONTAINER_NAME, "image": image, "imagePullPolicy": "IfNotPresent",
        "command": command,
        "volumeMounts": mounts.into_iter().map(with_access_mode).collect::<Vec<_>>(),
        "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"cpu": "500m", "memory": "128Mi"}},
    });
    if !database_container["securityContext"].is_null() {
        container["securityContext"] = database_container["securityContext"].clone();
    }

    container
}

pub(super) fn wsrep_recover_container(
    database_container: &Value,
    image: &str,
    datadir: &str,
) -> Value {
    let mut container = json!({
        "name": HELPER_CONTAINER_NAME, "image": image, "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", with_image_lists(WSREP_RECOVER_SCRIPT), "recover", datadir],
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
        if !database_container[field].is_null() {
            container[field] = database_container[field].clone();
        }
    }

    // A PVC under `/etc/` holds configuration, such as that of mariadb-operator. The server only
    // reads it.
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

    let options = array_items(&database_container["command"])
        .chain(array_items(&database_container["args"]))
        .filter_map(Value::as_str);
    // Keep the options of the server itself, except for the bootstrap switch.
    let server_options = options.filter(|word| {
        word.starts_with("--") && !word.replace('_', "-").starts_with("--wsrep-new-cluster")
    });
    let words: Vec<Value> = server_options.map(|word| json!(word)).collect();
    if let Some(command) = container["command"].as_array_mut() {
        command.extend(words);
    }

    container
}
