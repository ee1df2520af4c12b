//! The size of the volumes in the `MariaDB` object.
//!
//! When it is raised, mariadb-operator requests that size for every PVC with its labels, recreates
//! the StatefulSet, and waits until all file systems have grown and all pods are Ready. Meanwhile
//! it does no failover and no recovery, and the size cannot be lowered again.

use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;

use super::conditions::unmet_conditions;
use super::{mariadb_object, owning_operator};

/// The conditions that keep the operator from applying a new size while they are False.
const RESIZE_BLOCKING_CONDITIONS: [&str; 4] = [
    "Updated",
    "GaleraReady",
    "PrimarySwitched",
    "BackupRestored",
];

/// Whether the claim template of the StatefulSet comes from a `MariaDB` object.
#[must_use]
pub fn operator_sets_volume_size(snapshot: &Snapshot) -> bool {
    owning_operator(snapshot).is_some()
}

/// Lists why mariadb-operator would not begin or not finish a resize now.
#[must_use]
pub fn operator_resize_obstacles(snapshot: &Snapshot) -> Vec<String> {
    let name = &snapshot.target.name;
    let Some(view) = mariadb_object(snapshot) else {
        return vec!["the MariaDB object cannot be read".to_owned()];
    };

    let mut obstacles: Vec<String> = unmet_conditions(view, &RESIZE_BLOCKING_CONDITIONS).collect();
    if view.spec.is_suspended {
        obstacles.push(format!(
            "it is suspended (`kubectl mariadb unsuspend {name}`)"
        ));
    }

    let set = snapshot.target_workload();
    let unready = set
        .desired_ordinals()
        .filter(|ordinal| !member_pod(snapshot, *ordinal).is_some_and(|pod| pod.is_ready));
    obstacles.extend(unready.map(|ordinal| format!("{} is not Ready", snapshot.pod_name(ordinal))));

    // A file system grows only while a pod mounts it.
    let mut claims = snapshot.known_claims();
    let has_unmounted_claim = claims.any(|claim| {
        set.ordinal_of_claim(&claim.name)
            .is_some_and(|ordinal| !set.includes_ordinal(ordinal))
    });
    if has_unmounted_claim {
        obstacles.push(format!(
            "it would wait forever for the PVCs of removed members (`kubectl mariadb pvc prune {name}`)"
        ));
    }
    obstacles
}

#[cfg(test)]
mod tests;
