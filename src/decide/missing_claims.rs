//! PVCs that a server needs and that do not exist, and the way back to their volumes.

use std::collections::BTreeSet;

use serde_json::json;

use crate::decide::finding::NextCommand;
use crate::model::cluster::snapshot::Snapshot;

/// The missing PVCs of the pods, or of the first pod that a start would create.
#[must_use]
pub fn missing_claims(snapshot: &Snapshot) -> BTreeSet<String> {
    let Some(claims) = snapshot.objects.claims.known() else {
        return BTreeSet::new();
    };
    let mut names =
        BTreeSet::from_iter(snapshot.member_pods().flat_map(|it| it.claim_names.clone()));
    for set in snapshot.workloads().filter(|it| it.replicas == 0) {
        names.extend(set.pod_layout.shared_pvcs_by_volume.values().cloned());
        let first = set.ordinal_range().with_replicas(1).ordinals();
        names.extend(first.flat_map(|it| set.server_claim_names(it)));
    }
    names.retain(|name| claims.iter().all(|it| it.name != *name));
    names
}

/// The command that creates the PVC `name`, if exactly one volume is reserved for it.
#[must_use]
pub fn recreate_claim_command(snapshot: &Snapshot, name: &str) -> Option<NextCommand> {
    let volumes = snapshot.storage.reserved_volumes.iter();
    let [volume] = Vec::from_iter(volumes.filter(|it| it.claim == name))[..] else {
        return None;
    };
    let claim = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": name},
        "spec": {
            "accessModes": volume.access_modes,
            "resources": {"requests": {"storage": volume.capacity}},
            "storageClassName": volume.storage_class,
            "volumeName": volume.name,
        },
    });
    Some(NextCommand::Create(claim.to_string()))
}
