//! PVCs: which cluster they belong to, which of them can be deleted, and whether they can be expanded.

pub mod belongs;
pub mod claim_template;
pub mod expand;
pub mod list;
pub mod logs;
pub mod prune;
pub mod report;

#[cfg(test)]
mod properties;
#[cfg(test)]
mod tests;

use crate::model::folders::is_below;
use crate::model::kubernetes::{Claim, StatefulSet, VolumeSource};
use crate::model::snapshot::Snapshot;

/// The node on which the data of a PVC depends. A PVC records the node of its first pod, even if its volume is on the network and outlives
/// the node. Such a volume must not count as lost, so a node that is down counts only if the volume is proven to be on its disk.
#[must_use]
pub fn node_of<'a>(seen: &Snapshot, claim: &'a Claim) -> Option<&'a String> {
    claim
        .node
        .as_ref()
        .filter(|_| claim.is_local == Some(true) || !seen.is_node_down(claim))
}

/// The claim template of the data directory. Others are for configuration, logs or backups.
#[must_use]
pub fn data_template(seen: &Snapshot) -> Option<&str> {
    template(&seen.objects.stateful_set, data_volume(seen)?)
}

/// The PVC that the pod template names for the data directory.
#[must_use]
pub fn named_data_claim(seen: &Snapshot) -> Option<&str> {
    seen.objects
        .stateful_set
        .layout
        .named_claims
        .get(data_volume(seen)?)
        .map(String::as_str)
}

/// How many servers have their data on the volumes of a StatefulSet, also of one that is scaled to 0. `None`: unknown.
#[must_use]
pub fn members(seen: &Snapshot) -> Option<u32> {
    let set = &seen.objects.stateful_set;
    let claims = seen.objects.claims.known().ok()?;
    let last = claims
        .iter()
        .filter_map(|claim| set.ordinal_of_claim(&claim.name))
        .max();
    // Two servers cannot have their data in one folder.
    let only = || (named_data_claim(seen).is_some() && !set.layout.folder_by_pod).then_some(1);
    last.map(|last| (last.0 + 1).saturating_sub(set.start))
        .or_else(only)
}

/// The volume of the data directory, if a PVC provides it: by the path that a running server reports, else the most likely one in the
/// pod template.
fn data_volume(seen: &Snapshot) -> Option<&str> {
    let set = &seen.objects.stateful_set;
    let datadir = seen
        .members
        .values()
        .find_map(|member| Some(member.files.known().ok()?.datadir.as_str()));
    let holds = |path: &str| datadir.is_none_or(|datadir| is_below(datadir, path));
    let claims = || {
        set.layout
            .mounts
            .iter()
            .filter(|mount| mount.source == VolumeSource::Claim)
    };
    let mount = match datadir {
        Some(_) => claims()
            .filter(|mount| holds(&mount.path))
            .max_by_key(|mount| mount.path.len()),
        None => claims().next(),
    };
    Some(&mount?.volume)
}

fn template<'a>(set: &'a StatefulSet, volume: &str) -> Option<&'a str> {
    set.claim_templates
        .iter()
        .find(|template| *template == volume)
        .map(String::as_str)
}
