//! PVCs that a server needs and that do not exist, and the way back to their volumes.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use model::cluster::snapshot::Snapshot;
use model::kubernetes::Claim;
use model::volumes::claims::ReservedVolume;

use crate::report::age::format_age;
use crate::report::command::NextCommand;
use crate::volumes::pod_loss::reserve_volume_command;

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

/// The volume that is kept for the missing PVC `name`, if there is exactly one.
#[must_use]
pub fn find_kept_volume<'a>(snapshot: &'a Snapshot, name: &str) -> Option<&'a ReservedVolume> {
    let volumes = snapshot.storage.reserved_volumes.known_items();
    let mut volumes = Vec::from_iter(volumes.filter(|it| it.claim == name));
    // A member's volume may have been discarded on purpose, if other members have the data.
    let has_other_members = snapshot.known_claims().any(|claim| {
        snapshot
            .workloads()
            .any(|set| set.ordinal_with_data_in(claim).is_some())
    });
    if has_other_members || volumes.iter().any(|it| !it.is_released()) {
        volumes.retain(|it| !it.is_released());
    }
    volumes.pop().filter(|_| volumes.is_empty())
}

/// Says how old the data of a volume is. A later volume of its PVC may have been deleted without a
/// trace, so only the user can tell whether that is the time of the last write.
#[must_use]
pub fn describe_kept_data(snapshot: &Snapshot, volume: &ReservedVolume) -> String {
    match volume.released_at {
        _ if !volume.is_released() => "is reserved for it".to_owned(),
        Some(time) => format!(
            "has its data as of {} ago, and nothing newer",
            format_age(snapshot.taken_at, time)
        ),
        None => "has its data as of an unknown time".to_owned(),
    }
}

/// The commands that create a PVC for its kept volume.
#[must_use]
pub fn commands_to_recreate_claim(volume: &ReservedVolume) -> Vec<NextCommand> {
    let mut claim = claim_manifest(
        &volume.claim,
        &volume.access_modes,
        &volume.capacity,
        &volume.storage_class,
    );
    claim["spec"]["volumeName"] = json!(volume.name);
    let mut commands = Vec::from_iter(
        volume
            .is_released()
            .then(|| reserve_volume_command(&volume.name)),
    );
    commands.push(NextCommand::Create(claim.to_string()));
    commands
}

/// The command that creates a PVC like `claim`, for a new volume. `None` if no provisioner would make one.
#[must_use]
pub(crate) fn command_to_create_blank_claim(claim: &Claim) -> Option<NextCommand> {
    claim.provisioner.as_ref()?;
    let manifest = claim_manifest(
        &claim.name,
        &claim.access_modes,
        claim.capacity.as_ref()?,
        claim.storage_class.as_ref()?,
    );
    Some(NextCommand::Create(manifest.to_string()))
}

fn claim_manifest(
    name: &str,
    access_modes: &[String],
    capacity: &str,
    storage_class: &str,
) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": name},
        "spec": {
            "accessModes": access_modes,
            "resources": {"requests": {"storage": capacity}},
            "storageClassName": storage_class,
        },
    })
}
