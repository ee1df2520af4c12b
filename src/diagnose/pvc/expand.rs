//! Decides whether the volumes of a cluster can be expanded, and which of them need it.

use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::names::Ordinal;
use model::volumes::claims::{PvcDetails, StorageClass};
use model::volumes::quantity::Quantity;

use crate::manager::refusals;
use crate::report::command::Verb;
use crate::report::refusal::Refusal;
use crate::report::rules::operations as rules;
use crate::report::rules::volumes::{CLAIM_NOT_EXPANDABLE, CLASS_NOT_EXPANDABLE, NEVER_SHRINKS};
use crate::volumes::data_volume::{data_claim_in_pod_template, data_claim_template};
use crate::volumes::pod_loss::unmovable_refusal;

/// What `pvc expand` has to do.
#[derive(Clone, Debug, PartialEq)]
pub enum ExpansionDecision {
    Refuse(Refusal),
    /// Every volume already has the requested size.
    NothingToDo,
    /// Expand these PVCs, one after the other.
    Expand(Vec<ClaimExpansion>),
}

/// One PVC that is to be expanded, or whose expansion is not complete.
#[derive(Clone, Debug, PartialEq)]
pub struct ClaimExpansion {
    pub ordinal: Ordinal,
    pub pvc: PvcDetails,
    /// Whether the PVC already requests the new size, so that the command only has to wait for the
    /// expansion.
    pub is_new_size_requested: bool,
}

/// The data PVC of each member, or the one that all mount. `None` if the data is on no PVC.
fn data_claim_names(snapshot: &Snapshot) -> Option<Vec<(Ordinal, String)>> {
    let set = snapshot.target_workload();
    let Some(template) = data_claim_template(snapshot) else {
        let shared = data_claim_in_pod_template(snapshot)?;
        return Some(vec![(set.first_ordinal(), shared.to_owned())]);
    };
    let with_name = |ordinal: Ordinal| (ordinal, format!("{template}-{}", ordinal.name()));
    Some(set.desired_ordinals().map(with_name).collect())
}

/// Decides which PVCs to expand to `size`, before anything is changed. `classes` has the
/// StorageClasses of the PVCs, by name.
///
/// # Errors
/// If a StorageClass or the requested size of a PVC is unknown.
pub fn decide_expansion(
    snapshot: &Snapshot,
    volumes: &[PvcDetails],
    classes: &[(&str, Fact<Option<StorageClass>>)],
    size: &Quantity,
) -> Result<ExpansionDecision, Why> {
    let mut decision = find_expansions(snapshot, volumes, classes, size)?;
    if let ExpansionDecision::Refuse(refusal) = &mut decision
        && [
            &CLASS_NOT_EXPANDABLE,
            &CLAIM_NOT_EXPANDABLE,
            &rules::NO_CLAIM,
        ]
        .contains(&refusal.rule)
        && unmovable_refusal(snapshot).is_none()
        && snapshot
            .objects
            .claims
            .known_items()
            .all(|it| it.phase == "Bound" && it.deletion_timestamp.is_none())
    {
        refusal.suggested_commands =
            vec![Verb::MovePvc.command(&format!("{} --size {size}", snapshot.target.name))];
    }
    Ok(decision)
}

fn find_expansions(
    snapshot: &Snapshot,
    volumes: &[PvcDetails],
    classes: &[(&str, Fact<Option<StorageClass>>)],
    size: &Quantity,
) -> Result<ExpansionDecision, Why> {
    if let Some(refusal) = stateful_set_refusal(snapshot) {
        return Ok(ExpansionDecision::Refuse(refusal));
    }

    let name = &snapshot.target.name;
    let Some(claims) = data_claim_names(snapshot) else {
        let summary = format!("the data of {name} is not on a PVC: there is nothing to expand");
        return Ok(ExpansionDecision::Refuse(Refusal::new(
            &rules::NO_CLAIM,
            summary,
        )));
    };

    let mut expandable = Vec::new();
    let mut not_expandable = Vec::new();
    for (ordinal, name) in claims {
        let volume = volumes.iter().find(|volume| volume.name == name);
        match volume.map(|volume| (volume, expansion_obstacle(volume))) {
            None => not_expandable.push((name, "there is no PVC of this name".to_owned())),
            Some((_, Some(why))) => not_expandable.push((name, why)),
            Some((volume, None)) => expandable.push((ordinal, volume, requested_size(volume)?)),
        }
    }

    if expandable.is_empty() && not_expandable.is_empty() {
        not_expandable.push((
            name.clone(),
            "it is scaled to 0, so that none of its volumes is in use".to_owned(),
        ));
    }
    if let Some((first, _)) = not_expandable.first() {
        let summary = format!("PVC {first} cannot be expanded now, so none is expanded");
        let because = not_expandable
            .iter()
            .map(|(name, why)| format!("{name}: {why}"));
        let refusal = Refusal::new(&CLAIM_NOT_EXPANDABLE, summary).with_evidence(because);
        return Ok(ExpansionDecision::Refuse(
            refusal.suggest(Verb::ListPvcs, name),
        ));
    }

    let larger: Vec<_> = expandable
        .iter()
        .filter(|(_, _, current_size)| current_size.bytes > size.bytes)
        .collect();
    if let Some((_, first, current_size)) = larger.first() {
        let summary = format!(
            "{size} is less than {} requests now: a volume cannot shrink",
            first.name
        );
        let because = larger.iter().map(|(_, volume, current_size)| {
            format!("requests.storage of {}: {current_size}", volume.name)
        });
        let refusal = Refusal::new(&NEVER_SHRINKS, summary).with_evidence(because);
        return Ok(ExpansionDecision::Refuse(refusal.suggest(
            Verb::ExpandPvcs,
            &format!("{name} --size {current_size}"),
        )));
    }

    let expansions: Vec<ClaimExpansion> = expandable
        .iter()
        .filter(|(_, volume, current_size)| {
            current_size.bytes < size.bytes || !has_reached_size(volume, size)
        })
        .map(|(ordinal, volume, current_size)| ClaimExpansion {
            ordinal: *ordinal,
            pvc: (*volume).clone(),
            is_new_size_requested: current_size.bytes == size.bytes,
        })
        .collect();
    if expansions.is_empty() {
        return Ok(ExpansionDecision::NothingToDo);
    }

    Ok(match storage_class_refusal(&expansions, classes)? {
        Some(refusal) => ExpansionDecision::Refuse(refusal),
        None => ExpansionDecision::Expand(expansions),
    })
}

/// Refuses if the StatefulSet is being deleted, or if its owner sets the size.
fn stateful_set_refusal(snapshot: &Snapshot) -> Option<Refusal> {
    let set = snapshot.target_workload();
    let name = &set.name;
    if set.deletion_timestamp.is_some() {
        return Some(Refusal::new(
            &rules::SET_BEING_DELETED,
            format!("the {} {name} is being deleted", set.kind),
        ));
    }

    refusals::volume_expansion_refusal(snapshot)
}

fn expansion_obstacle(volume: &PvcDetails) -> Option<String> {
    if let Some(at) = volume.deletion_timestamp {
        return Some(format!(
            "it is being deleted (metadata.deletionTimestamp: {at})"
        ));
    }

    if volume.phase != "Bound" {
        return Some(format!("it has no volume (status.phase: {})", volume.phase));
    }

    if let Some(status) = volume.infeasible_resize_status() {
        return Some(format!(
            "an earlier expansion failed (status.allocatedResourceStatuses: {status})"
        ));
    }

    volume
        .storage_class
        .is_none()
        .then(|| "it has no storage class, so it cannot be expanded".to_owned())
}

fn requested_size(volume: &PvcDetails) -> Result<Quantity, Why> {
    let text = volume.requested_size.as_deref().unwrap_or_default();
    text.parse().map_err(|why| {
        Why::Failed(format!(
            "the requested size of {} cannot be read: {why}",
            volume.name
        ))
    })
}

/// Whether Kubernetes reports that the volume and its file system have this size.
#[must_use]
pub fn has_reached_size(volume: &PvcDetails, size: &Quantity) -> bool {
    let capacity = volume
        .capacity
        .as_deref()
        .and_then(|text| text.parse::<Quantity>().ok());
    !volume.is_expanding() && capacity.is_some_and(|capacity| capacity.bytes >= size.bytes)
}

/// Refuses if the StorageClass of a PVC is missing or does not allow expansion.
fn storage_class_refusal(
    expansions: &[ClaimExpansion],
    classes: &[(&str, Fact<Option<StorageClass>>)],
) -> Result<Option<Refusal>, Why> {
    for expansion in expansions {
        let class = expansion.pvc.storage_class.as_deref().unwrap_or_default();
        let found = classes
            .iter()
            .find(|(name, _)| *name == class)
            .map_or(&Fact::Unknown(Why::NotRequested), |(_, found)| found)
            .clone();

        let because = match found.required()? {
            Some(class) if class.allows_expansion => continue,
            Some(_) => format!("allowVolumeExpansion of StorageClass {class}: not true"),
            None => format!("StorageClass {class}: not found"),
        };

        let summary = format!(
            "the storage class {class} of {} does not allow expansion",
            expansion.pvc.name
        );
        let refusal = Refusal::new(&CLASS_NOT_EXPANDABLE, summary).with_evidence([because]);
        return Ok(Some(
            refusal.suggest_kubectl(&format!("get storageclass {class} -o yaml")),
        ));
    }
    Ok(None)
}

/// The smallest percentage of a volume's size that its file system is expected to report. The rest
/// is file system overhead.
const MIN_FILE_SYSTEM_SIZE_PERCENT: u128 = 85;

/// Whether a file system has been expanded to `size`. `total` is its current size in bytes, and
/// `before` its size before the expansion.
#[must_use]
pub fn has_file_system_grown(total: u64, before: Option<u64>, size: &Quantity) -> bool {
    before.is_some_and(|before| total > before)
        || u128::from(total) >= size.bytes / 100 * MIN_FILE_SYSTEM_SIZE_PERCENT
}
