//! A PVC of which the server and an application each mount their own folder.

use std::path::Path;

use serde_json::Value;

/// Whether the pod with the spec `other` can reach a file on `claim` that the container `server` of
/// the pod spec `own` mounts.
#[must_use]
pub fn reaches_server_files(other: &Value, own: &Value, server: &str, claim: &str) -> bool {
    let mut volumes = other["volumes"].as_array().into_iter().flatten();
    if !volumes.any(|it| it["persistentVolumeClaim"]["claimName"] == claim) {
        return false;
    }

    let own_folders = mounted_folders(own, claim, Some(server));
    let other_folders = mounted_folders(other, claim, None);
    // Only the mounts of both prove that they are apart. A claim template shows none.
    own_folders.is_empty()
        || other_folders.is_empty()
        || other_folders.iter().any(|folder| {
            own_folders
                .iter()
                .any(|it| it.starts_with(folder) || folder.starts_with(it))
        })
}

/// The mounted folders of `claim`. A `subPathExpr` counts as the whole volume.
fn mounted_folders<'a>(spec: &'a Value, claim: &str, container: Option<&str>) -> Vec<&'a Path> {
    let items = |list: &'a Value| list.as_array().into_iter().flatten();
    let is_on_claim = |mount: &&Value| {
        items(&spec["volumes"]).any(|it| {
            it["name"] == mount["name"] && it["persistentVolumeClaim"]["claimName"] == claim
        })
    };
    ["containers", "initContainers", "ephemeralContainers"]
        .into_iter()
        .flat_map(|kind| items(&spec[kind]))
        .filter(|it| container.is_none_or(|name| it["name"] == name))
        .flat_map(|it| items(&it["volumeMounts"]))
        .filter(is_on_claim)
        .map(|mount| Path::new(mount["subPath"].as_str().unwrap_or_default()))
        .map(|path| path.strip_prefix(".").unwrap_or(path))
        .collect()
}

#[cfg(test)]
mod tests;
