//! Users with chosen permissions.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::cluster::TestCluster;
use super::run::checked_stdout;

/// Verbs on resources of one API group (`""` is the core group).
#[derive(Clone, Copy, Debug)]
pub struct Permission<'a> {
    pub group: &'a str,
    pub resources: &'a [&'a str],
    pub verbs: &'a [&'a str],
}

/// Everything that `status` reads in a namespace, except exec.
pub const READ_PERMISSIONS: [Permission<'static>; 4] = [
    Permission {
        group: "",
        resources: &[
            "pods",
            "pods/log",
            "services",
            "persistentvolumeclaims",
            "events",
            "configmaps",
            "endpoints",
        ],
        verbs: &["get", "list", "watch"],
    },
    Permission {
        group: "apps",
        resources: &["statefulsets", "controllerrevisions"],
        verbs: &["get", "list", "watch"],
    },
    Permission {
        group: "policy",
        resources: &["poddisruptionbudgets"],
        verbs: &["get", "list", "watch"],
    },
    Permission {
        group: "discovery.k8s.io",
        resources: &["endpointslices"],
        verbs: &["get", "list", "watch"],
    },
];

/// The permission to run a command in a pod.
pub const EXEC_PERMISSION: Permission<'static> = Permission {
    group: "",
    resources: &["pods/exec"],
    verbs: &["create", "get"],
};

/// Creates a user `name` with these permissions in the cluster's namespace, and a kubeconfig for it
/// in `folder`.
///
/// # Errors
/// The API server refuses, or the file cannot be written.
pub fn create_user(
    cluster: &TestCluster,
    name: &str,
    permissions: &[Permission<'_>],
    folder: &Path,
) -> Result<PathBuf> {
    let rules: Vec<Value> = permissions
        .iter()
        .map(|permission| json!({"apiGroups": [permission.group], "resources": permission.resources, "verbs": permission.verbs}))
        .collect();
    let metadata = json!({"name": name});
    cluster.apply(&[
        json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}),
        json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "metadata": metadata, "rules": rules}),
        json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": metadata,
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name},
            "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": cluster.namespace}],
        }),
    ])?;

    let token = cluster.kubectl(&["create", "token", name, "--duration=1h"])?;
    let admin = cluster
        .bed
        .kubectl(&["config", "view", "--raw", "--minify", "-o", "json"]);
    let mut config: Value =
        serde_json::from_str(&checked_stdout(admin, "", Duration::from_secs(10))?)?;
    config["users"] = json!([{"name": name, "user": {"token": token.trim()}}]);
    config["contexts"][0]["context"]["user"] = json!(name);

    let path = folder.join(format!("{name}.kubeconfig"));
    std::fs::write(&path, config.to_string())
        .with_context(|| format!("{} cannot be written", path.display()))?;
    Ok(path)
}
