//! Whether volumes can be expanded, and which of them are to be.

use crate::decide::operation::manager::refusals;
use crate::decide::operation::plan::Refusal;
use crate::decide::rules::operations as rules;
use crate::decide::rules::volumes::{CLAIM_UNFIT, CLASS_EXPANDS_NOT, NEVER_SHRINKS};
use crate::model::fact::{Fact, Why};
use crate::model::names::Ordinal;
use crate::model::quantity::Quantity;
use crate::model::snapshot::Snapshot;
use crate::model::volumes::{StorageClass, Volume};

use super::{data_template, named_data_claim};

/// What is to be done.
#[derive(Clone, Debug, PartialEq)]
pub enum Expansion {
    Refuse(Refusal),
    /// Every volume has the size already.
    Nothing,
    /// One after the other.
    Go(Vec<Growth>),
}

/// One PVC that is to be expanded, or whose expansion is not complete.
#[derive(Clone, Debug, PartialEq)]
pub struct Growth {
    pub ordinal: Ordinal,
    pub volume: Volume,
    /// The size was requested before: only wait for it.
    pub asked: bool,
}

/// The PVCs with the data of each member.
fn wanted<'a>(
    seen: &Snapshot,
    volumes: &'a [Volume],
    template: &str,
) -> Vec<(Ordinal, String, Option<&'a Volume>)> {
    let set = &seen.objects.stateful_set;
    set.wanted()
        .map(|ordinal| {
            let name = format!("{template}-{}", ordinal.pod(&set.name));
            let found = volumes.iter().find(|volume| volume.name == name);
            (ordinal, name, found)
        })
        .collect()
}

/// Decides before anything changes. `classes`: those of the PVCs, by name.
///
/// # Errors
/// A class is not known.
pub fn expansion(
    seen: &Snapshot,
    volumes: &[Volume],
    classes: &[(&str, Fact<Option<StorageClass>>)],
    size: &Quantity,
) -> Result<Expansion, Why> {
    if let Some(refusal) = of_the_set(seen, size) {
        return Ok(Expansion::Refuse(refusal));
    }
    let name = &seen.target.name;
    let Some(template) = data_template(seen) else {
        return Ok(Expansion::Refuse(not_of_the_set(seen, size)));
    };
    let claims = wanted(seen, volumes, template);
    let mut all = Vec::new();
    let mut unfit = Vec::new();
    for (ordinal, name, volume) in claims {
        match volume.map(|volume| (volume, obstacle(volume))) {
            None => unfit.push((name, "there is no PVC of this name".to_owned())),
            Some((_, Some(why))) => unfit.push((name, why)),
            Some((volume, None)) => all.push((ordinal, volume, requested(volume)?)),
        }
    }
    if all.is_empty() && unfit.is_empty() {
        unfit.push((
            name.clone(),
            "it is scaled to 0, so that none of its volumes is in use".to_owned(),
        ));
    }
    if let Some((first, _)) = unfit.first() {
        let summary = format!("PVC {first} cannot be expanded now, so none is expanded");
        let because = unfit.iter().map(|(name, why)| format!("{name}: {why}"));
        let refusal = Refusal::new(&CLAIM_UNFIT, summary).because(because);
        return Ok(Expansion::Refuse(
            refusal.plugin(&format!("pvc list {name}")),
        ));
    }
    let larger: Vec<_> = all
        .iter()
        .filter(|(_, _, now)| now.bytes > size.bytes)
        .collect();
    if let Some((_, first, now)) = larger.first() {
        let summary = format!(
            "{size} is less than {} requests now: a volume cannot shrink",
            first.name
        );
        let because = larger
            .iter()
            .map(|(_, volume, now)| format!("requests.storage of {}: {now}", volume.name));
        let refusal = Refusal::new(&NEVER_SHRINKS, summary).because(because);
        return Ok(Expansion::Refuse(
            refusal.plugin(&format!("pvc expand {name} --size {now}")),
        ));
    }
    let grow: Vec<Growth> = all
        .iter()
        .filter(|(_, volume, now)| now.bytes < size.bytes || !has(volume, size))
        .map(|(ordinal, volume, now)| Growth {
            ordinal: *ordinal,
            volume: (*volume).clone(),
            asked: now.bytes == size.bytes,
        })
        .collect();
    if grow.is_empty() {
        return Ok(Expansion::Nothing);
    }
    Ok(match cannot(&grow, classes)? {
        Some(refusal) => Expansion::Refuse(refusal),
        None => Expansion::Go(grow),
    })
}

/// The StatefulSet has no claim template for the data. A PVC that its pod template names is managed by the user.
fn not_of_the_set(seen: &Snapshot, size: &Quantity) -> Refusal {
    let name = &seen.target.name;
    let Some(claim) = named_data_claim(seen) else {
        let summary = format!("the data of {name} is not on a PVC: there is nothing to expand");
        return Refusal::new(&rules::NO_CLAIM, summary);
    };
    let summary = format!(
        "the StatefulSet {name} has no volumeClaimTemplates: its pods mount the PVC {claim}, which you expand yourself"
    );
    let larger =
        format!("{{\"spec\":{{\"resources\":{{\"requests\":{{\"storage\":\"{size}\"}}}}}}}}");
    Refusal::new(&CLAIM_UNFIT, summary)
        .kubectl(&format!("patch pvc {claim} --type=merge -p {larger}"))
}

/// Another owner that sets the size.
fn of_the_set(seen: &Snapshot, size: &Quantity) -> Option<Refusal> {
    let set = &seen.objects.stateful_set;
    let name = &set.name;
    if set.deletion.is_some() {
        return Some(Refusal::new(
            &rules::GOING,
            format!("the StatefulSet {name} is being deleted"),
        ));
    }
    refusals::expansion(seen, size)
}

fn obstacle(volume: &Volume) -> Option<String> {
    if let Some(at) = volume.deletion {
        return Some(format!(
            "it is being deleted (metadata.deletionTimestamp: {at})"
        ));
    }
    if volume.phase != "Bound" {
        return Some(format!("it has no volume (status.phase: {})", volume.phase));
    }
    if let Some(status) = volume.cannot_grow() {
        return Some(format!(
            "an earlier expansion failed (status.allocatedResourceStatuses: {status})"
        ));
    }
    volume
        .class
        .is_none()
        .then(|| "it has no storage class, so it cannot be expanded".to_owned())
}

fn requested(volume: &Volume) -> Result<Quantity, Why> {
    let text = volume.requested.as_deref().unwrap_or_default();
    text.parse().map_err(|why| {
        Why::Failed(format!(
            "the requested size of {} cannot be read: {why}",
            volume.name
        ))
    })
}

/// Whether Kubernetes reports that the volume and its file system have this size.
#[must_use]
pub fn has(volume: &Volume, size: &Quantity) -> bool {
    let capacity = volume
        .capacity
        .as_deref()
        .and_then(|text| text.parse::<Quantity>().ok());
    !volume.grows() && capacity.is_some_and(|capacity| capacity.bytes >= size.bytes)
}

/// A storage class that does not allow expansion.
fn cannot(
    grow: &[Growth],
    classes: &[(&str, Fact<Option<StorageClass>>)],
) -> Result<Option<Refusal>, Why> {
    for growth in grow {
        let class = growth.volume.class.as_deref().unwrap_or_default();
        let found = classes
            .iter()
            .find(|(name, _)| *name == class)
            .map_or(&Fact::Unknown(Why::NotAsked), |(_, found)| found)
            .clone();
        let because = match found.known().map_err(Clone::clone)? {
            Some(class) if class.expands => continue,
            Some(_) => format!("allowVolumeExpansion of StorageClass {class}: not true"),
            None => format!("StorageClass {class}: not found"),
        };
        let summary = format!(
            "the storage class {class} of {} does not allow expansion",
            growth.volume.name
        );
        let refusal = Refusal::new(&CLASS_EXPANDS_NOT, summary).because([because]);
        return Ok(Some(
            refusal.kubectl(&format!("get storageclass {class} -o yaml")),
        ));
    }
    Ok(None)
}

/// The smallest part of a volume that its file system reports as its size, in percent: it needs the rest for itself.
const SHOWN: u128 = 85;

/// Whether a file system of `total` bytes has been expanded to `size`. `before`: its earlier size.
#[must_use]
pub fn is_shown(total: u64, before: Option<u64>, size: &Quantity) -> bool {
    before.is_some_and(|before| total > before) || u128::from(total) >= size.bytes / 100 * SHOWN
}
