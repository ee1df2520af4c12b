//! Finds the volume that holds the data directory, and the node on which it depends.

use crate::model::folders::is_within_folder;
use crate::model::kubernetes::{Claim, StatefulSet, VolumeSource};
use crate::model::snapshot::Snapshot;

/// The node on which the data of a PVC depends.
///
/// A PVC records the node of its first pod, even if its volume is on the network and outlives the
/// node. Such a volume must not count as lost, so a node that is down is returned only if the
/// volume is proven to be local.
#[must_use]
pub fn data_node<'a>(snapshot: &Snapshot, claim: &'a Claim) -> Option<&'a String> {
    claim
        .selected_node
        .as_ref()
        .filter(|_| claim.is_local == Some(true) || !snapshot.is_node_down(claim))
}

/// The name of the claim template for the data directory. Other templates are for configuration,
/// logs or backups.
#[must_use]
pub fn data_claim_template(snapshot: &Snapshot) -> Option<&str> {
    find_claim_template(&snapshot.objects.stateful_set, data_volume_name(snapshot)?)
}

/// The PVC that the pod template names for the data directory.
#[must_use]
pub fn named_data_claim(snapshot: &Snapshot) -> Option<&str> {
    snapshot
        .objects
        .stateful_set
        .layout
        .named_claims
        .get(data_volume_name(snapshot)?)
        .map(String::as_str)
}

/// How many servers have their data on the volumes of a StatefulSet, even if it is scaled to 0.
/// `None` if unknown.
#[must_use]
pub fn member_count_on_volumes(snapshot: &Snapshot) -> Option<u32> {
    let set = &snapshot.objects.stateful_set;
    let claims = snapshot.objects.claims.known().ok()?;
    let last = claims
        .iter()
        .filter_map(|claim| set.ordinal_of_claim(&claim.name))
        .max();

    // Two servers cannot have their data in one folder.
    let single_server =
        || (named_data_claim(snapshot).is_some() && !set.layout.has_subpath_per_pod).then_some(1);
    last.map(|last| (last.0 + 1).saturating_sub(set.start_ordinal))
        .or_else(single_server)
}

/// The name of the PVC-backed volume that holds the data directory. It is found by the path that a
/// server reports, or else is the most likely one in the pod template.
pub fn data_volume_name(snapshot: &Snapshot) -> Option<&str> {
    let set = &snapshot.objects.stateful_set;
    let datadir = snapshot
        .members
        .values()
        .find_map(|member| Some(member.files.known().ok()?.datadir.as_str()));

    let holds_datadir = |path: &str| datadir.is_none_or(|datadir| is_within_folder(datadir, path));
    let claim_mounts = || {
        set.layout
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

fn find_claim_template<'a>(set: &'a StatefulSet, volume: &str) -> Option<&'a str> {
    set.claim_templates
        .iter()
        .find(|template| *template == volume)
        .map(String::as_str)
}
