//! Finds the Services and the role label through which clients reach the primary (safety F2).

use std::collections::BTreeMap;

use crate::decide::manager;
use crate::model::fact::Why;
use crate::model::kubernetes::{LabelledRole, POD_INDEX_LABEL, POD_NAME_LABEL, RoleLabel, Service};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

/// The Services that select a single pod of the StatefulSet, by ordinal. Services for readers, and
/// those that each pod has for access from outside the cluster, are excluded: they stay with their
/// pod.
///
/// # Errors
/// The Services could not be read.
pub fn single_pod_services(snapshot: &Snapshot) -> Result<BTreeMap<Ordinal, Vec<String>>, Why> {
    let mut selected: Vec<(Ordinal, &str)> = Vec::new();
    for service in snapshot.objects.services.known().map_err(Clone::clone)? {
        match (
            pinned_ordinal(snapshot, service),
            selected_primary_label(snapshot, service),
        ) {
            (Some(ordinal), _) if !service.is_for_readers() => {
                selected.push((ordinal, &service.name));
            }
            (None, Some(label)) => {
                selected.extend(
                    pods_with_label(snapshot, &label)
                        .map(|ordinal| (ordinal, service.name.as_str())),
                );
            }
            (Some(_), _) | (None, None) => {}
        }
    }

    let mut by_ordinal: BTreeMap<Ordinal, Vec<String>> = BTreeMap::new();
    // Per-pod Services differ only in a number, such as `db-0-external` and `db-1-external`.
    let without_numbers = |name: &str| name.replace(|letter: char| letter.is_ascii_digit(), "");
    let is_per_pod_service = |ordinal: Ordinal, name: &str| {
        selected.iter().any(|(other, other_name)| {
            *other != ordinal
                && *other_name != name
                && without_numbers(other_name) == without_numbers(name)
        })
    };
    for (ordinal, name) in selected
        .iter()
        .filter(|(ordinal, name)| !is_per_pod_service(*ordinal, name))
    {
        by_ordinal
            .entry(*ordinal)
            .or_default()
            .push((*name).to_owned());
    }

    Ok(by_ordinal)
}

/// The Services that select `primary`, and those that select a role label that no pod has: a
/// replaced pod loses the labels that were added to it.
pub fn primary_services(snapshot: &Snapshot, primary: Ordinal) -> Result<Vec<String>, Why> {
    let is_vacant = |service: &&Service| {
        pinned_ordinal(snapshot, service).is_none()
            && selected_primary_label(snapshot, service)
                .is_some_and(|label| pods_with_label(snapshot, &label).next().is_none())
    };
    let vacant = known_services(snapshot)
        .filter(is_vacant)
        .map(|service| service.name.clone());

    Ok(single_pod_services(snapshot)?
        .remove(&primary)
        .into_iter()
        .flatten()
        .chain(vacant)
        .collect())
}

pub fn known_services(snapshot: &Snapshot) -> impl Iterator<Item = &Service> {
    snapshot.objects.services.known().into_iter().flatten()
}

/// The pod that a Service selects by its name label or its index label.
pub fn pinned_ordinal(snapshot: &Snapshot, service: &Service) -> Option<Ordinal> {
    match service.selector.get(POD_NAME_LABEL) {
        Some(pod) => Ordinal::from_pod_name(&snapshot.target.name, pod),
        None => service
            .selector
            .get(POD_INDEX_LABEL)
            .filter(|_| is_service_of_cluster(snapshot, service))?
            .parse()
            .ok()
            .map(Ordinal),
    }
}

/// The primary's role label, if the Service selects by it and it can be moved. A label in the
/// StatefulSet's selector cannot.
fn selected_primary_label(snapshot: &Snapshot, service: &Service) -> Option<RoleLabel> {
    let label = service
        .selector
        .iter()
        .find_map(|(key, value)| RoleLabel::from_label(key, value))?;
    (is_movable_label(snapshot, &label) && is_service_of_cluster(snapshot, service))
        .then_some(label)
}

/// Whether a Service is known to be for this StatefulSet: another cluster in the namespace has the
/// same ordinals and roles.
fn is_service_of_cluster(snapshot: &Snapshot, service: &Service) -> bool {
    let set = &snapshot.objects.stateful_set;
    let has_endpoint = snapshot
        .objects
        .endpoint_slices
        .known()
        .is_ok_and(|slices| slices.iter().any(|slice| slice.service == service.name));
    let mut other_selectors = service.selector.iter().filter(|(key, value)| {
        *key != POD_INDEX_LABEL && RoleLabel::from_label(key, value).is_none()
    });

    has_endpoint || other_selectors.all(|(key, value)| set.selector.get(key) == Some(value))
}

/// Whether this is a primary label that the plugin may move. mariadb-operator sets its labels
/// itself.
fn is_movable_label(snapshot: &Snapshot, label: &RoleLabel) -> bool {
    label.role == LabelledRole::Primary
        && !snapshot
            .objects
            .stateful_set
            .selector
            .contains_key(&label.key)
        && !manager::manager_sets_labels(snapshot)
}

pub fn role_label_of(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&RoleLabel> {
    snapshot
        .members
        .get(&ordinal)?
        .pod
        .as_ref()?
        .role_label
        .as_ref()
}

fn pods_with_label(snapshot: &Snapshot, label: &RoleLabel) -> impl Iterator<Item = Ordinal> {
    snapshot
        .members
        .keys()
        .copied()
        .filter(move |ordinal| role_label_of(snapshot, *ordinal) == Some(label))
}

/// The label that marks the primary: a Service selects it, or the old primary has it.
#[must_use]
pub fn primary_label(snapshot: &Snapshot, from: Ordinal) -> Option<RoleLabel> {
    let selected =
        known_services(snapshot).find_map(|service| selected_primary_label(snapshot, service));
    selected.or_else(|| {
        role_label_of(snapshot, from)
            .filter(|label| is_movable_label(snapshot, label))
            .cloned()
    })
}
