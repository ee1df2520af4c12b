//! Finds the volume that holds the data directory, and the node on which it depends.

use jiff::Timestamp;

use model::cluster::folders::is_within_folder;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::kubernetes::{Claim, VolumeSource, Workload};

use crate::report::command::{NextCommand, Verb};

/// The label on the PVCs that a restore creates. Its value is the restore's ID.
pub const RESTORE_ID_LABEL: &str = "kubectl-mariadb/restore";

/// Lists the PVCs of physical restores, among them the archives of the old data.
#[must_use]
pub fn list_restore_pvcs_command() -> NextCommand {
    NextCommand::kubectl(&format!("get pvc -l {RESTORE_ID_LABEL}"))
}

/// Returns the name of the node that holds the data of a PVC.
///
/// A PVC records the node of its first pod, even if its volume is network storage that survives
/// that node. To avoid reporting such a volume as lost, a node that is down is returned only for a
/// volume that is known to be local.
#[must_use]
pub fn node_holding_data<'a>(snapshot: &Snapshot, claim: &'a Claim) -> Option<&'a String> {
    claim
        .selected_node
        .as_ref()
        .filter(|_| claim.is_node_local == Some(true) || !snapshot.is_node_down(claim))
}

/// The name of the claim template for the data directory. Other templates are for configuration,
/// logs or backups.
#[must_use]
pub fn data_claim_template(snapshot: &Snapshot) -> Option<&str> {
    find_claim_template(snapshot.target_workload(), data_volume_name(snapshot)?)
}

/// The PVC that the pod template names for the data directory.
#[must_use]
pub(crate) fn data_claim_in_pod_template(snapshot: &Snapshot) -> Option<&str> {
    snapshot
        .target_workload()
        .pod_layout
        .shared_pvcs_by_volume
        .get(data_volume_name(snapshot)?)
        .map(String::as_str)
}

/// The number of members, inferred from the PVCs of the StatefulSet. This works even while it is
/// scaled to 0. `None` if the PVCs do not show it.
#[must_use]
pub fn member_count_from_claims(snapshot: &Snapshot) -> Option<u32> {
    let set = snapshot.target_workload();
    let claims = snapshot.objects.claims.known()?;
    let last = claims
        .iter()
        .filter_map(|claim| set.ordinal_with_data_in(claim))
        .max();

    // Two servers cannot have their data in one folder.
    let single_server = || {
        (data_claim_in_pod_template(snapshot).is_some() && !set.pod_layout.has_subpath_per_pod)
            .then_some(1)
    };
    last.map(|last| (last.number() + 1).saturating_sub(set.start_ordinal))
        .or_else(single_server)
}

/// The name of the PVC-backed volume that holds the data directory. If no member has reported the
/// path of that directory, the first such volume that the database container mounts is assumed.
pub(crate) fn data_volume_name(snapshot: &Snapshot) -> Option<&str> {
    let set = snapshot.target_workload();
    let datadir = snapshot
        .members
        .values()
        .find_map(|member| Some(member.data_dir.known()?.datadir.as_str()));

    let holds_datadir = |path: &str| datadir.is_none_or(|datadir| is_within_folder(datadir, path));
    let claim_mounts = || {
        set.pod_layout
            .mounts
            .iter()
            .filter(|mount| mount.source == VolumeSource::Claim)
    };

    let mount = match datadir {
        Some(_) => claim_mounts()
            .filter(|mount| holds_datadir(&mount.path))
            .max_by_key(|mount| mount.path.len()),
        None => claim_mounts().next(),
    };
    Some(&mount?.volume)
}

/// Whether a member may still have the data of that time: unless all PVCs of the servers have newer volumes.
pub fn may_have_data_from(
    set: &Workload,
    range: OrdinalRange,
    claims: &[Claim],
    time: Timestamp,
) -> bool {
    let mounted = mounted_claims(set, range, claims);
    mounted.is_empty() || !mounted.into_iter().all(|it| is_provisioned_after(it, time))
}

/// A volume that is provisioned for a PVC is named after its uid.
pub fn is_provisioned_after(claim: &Claim, time: Timestamp) -> bool {
    claim
        .unconfirmed_since
        .is_some_and(|created| created > time)
        && claim
            .volume_name
            .as_ref()
            .is_some_and(|it| it.contains(&claim.uid))
}

fn mounted_claims<'a>(set: &Workload, range: OrdinalRange, claims: &'a [Claim]) -> Vec<&'a Claim> {
    let layout = &set.pod_layout;
    let shared = layout
        .mounts
        .iter()
        .filter_map(|it| layout.shared_pvcs_by_volume.get(&it.volume).cloned());
    let own = range.ordinals().flat_map(|it| set.server_claim_names(it));
    let names = Vec::from_iter(shared.chain(own));
    claims
        .iter()
        .filter(|it| names.contains(&it.name))
        .collect()
}

fn find_claim_template<'a>(set: &'a Workload, volume: &str) -> Option<&'a str> {
    set.claim_template_names
        .iter()
        .find(|template| *template == volume)
        .map(String::as_str)
}

/// The commands that back up every server that responds, for servers that each have their own data.
pub fn commands_to_save_each_server(snapshot: &Snapshot) -> impl Iterator<Item = NextCommand> {
    let responding = snapshot
        .members
        .iter()
        .filter(|(_, it)| it.server.as_result().is_ok());
    responding.map(|(ordinal, _)| {
        let (name, pod) = (&snapshot.target.name, snapshot.pod_name(*ordinal));
        Verb::CreateBackup.command(&format!("{name} --from {pod} --to {pod}.sql.zst"))
    })
}

#[cfg(test)]
mod tests;
