//! Finds the Services and the role label through which clients reach the primary (safety F2).

use serde_json::json;
use std::collections::BTreeMap;

use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::cluster::writer_service::{
    has_contradictory_selector, pod_named_by_selector, selector_for_pod,
};
use model::fact::Why;
use model::kubernetes::{LabelledRole, POD_INDEX_LABEL, POD_NAME_LABEL, RoleLabel, Service};
use model::names::Ordinal;

use crate::manager;
use crate::report::command::NextCommand;

/// Returns the names of the Services that select a single pod, by the ordinal of that pod. Services
/// for readers and per-pod Services for external access are excluded, because they do not follow
/// the primary.
///
/// # Errors
/// If the Services could not be read.
pub fn single_pod_services(snapshot: &Snapshot) -> Result<BTreeMap<Ordinal, Vec<String>>, Why> {
    let mut selected: Vec<(Ordinal, &str)> = Vec::new();
    for service in snapshot.objects.services.required()? {
        match (
            ordinal_selected_by_service(snapshot, service),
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

/// Returns the names of the Services that are meant for the primary. These include Services whose
/// role label is on no pod, because a recreated pod loses that label, and those whose selector
/// contradicts itself.
pub fn primary_services(snapshot: &Snapshot, primary: Ordinal) -> Result<Vec<String>, Why> {
    let is_vacant = |service: &&Service| {
        let has_unused_label = ordinal_selected_by_service(snapshot, service).is_none()
            && selected_primary_label(snapshot, service)
                .is_some_and(|label| pods_with_label(snapshot, &label).next().is_none());
        has_unused_label
            || (has_contradictory_selector(snapshot, service) && !service.is_for_readers())
    };
    let vacant = services_in_snapshot(snapshot)
        .filter(is_vacant)
        .map(|service| service.name.clone());

    Ok(single_pod_services(snapshot)?
        .remove(&primary)
        .into_iter()
        .flatten()
        .chain(vacant)
        .collect())
}

pub fn services_in_snapshot(snapshot: &Snapshot) -> impl Iterator<Item = &Service> {
    snapshot.objects.services.known_items()
}

/// The pod that a Service of this cluster selects by its name, its index or its StatefulSet.
pub fn ordinal_selected_by_service(snapshot: &Snapshot, service: &Service) -> Option<Ordinal> {
    pod_named_by_selector(snapshot, service).filter(|_| {
        service.selector.contains_key(POD_NAME_LABEL)
            || snapshot.has_peers()
            || is_service_of_cluster(snapshot, service)
    })
}

/// Returns the primary role label that the Service selects by, if the plugin may move that label to
/// another pod. A label that is part of the StatefulSet's selector cannot be moved.
fn selected_primary_label(snapshot: &Snapshot, service: &Service) -> Option<RoleLabel> {
    let label = service
        .selector
        .iter()
        .find_map(|(key, value)| RoleLabel::from_label(key, value))?;
    (is_movable_primary_label(snapshot, &label) && is_service_of_cluster(snapshot, service))
        .then_some(label)
}

/// Whether a Service is known to belong to this StatefulSet. A pod index or role label in its
/// selector is not enough, because other clusters in the namespace use the same ones.
fn is_service_of_cluster(snapshot: &Snapshot, service: &Service) -> bool {
    let has_endpoint = snapshot
        .objects
        .endpoint_slices
        .as_result()
        .is_ok_and(|slices| slices.iter().any(|slice| slice.service == service.name));
    let other_selectors = service.selector.iter().filter(|(key, value)| {
        *key != POD_INDEX_LABEL && RoleLabel::from_label(key, value).is_none()
    });

    has_endpoint
        || snapshot.workloads().any(|set| {
            other_selectors
                .clone()
                .all(|(key, value)| set.selector.get(key) == Some(value))
        })
}

/// Whether `label` marks the primary and the plugin may move it to another pod. It may not if
/// mariadb-operator manages the labels.
fn is_movable_primary_label(snapshot: &Snapshot, label: &RoleLabel) -> bool {
    let has_peers = snapshot.has_peers();
    let identifies_set = snapshot.workloads().any(|set| {
        set.selector.contains_key(&label.key)
            || (has_peers && set.pod_layout.pod_labels.contains_key(&label.key))
    });
    label.role == LabelledRole::Primary
        && !identifies_set
        && !manager::operator_manages_role_labels(snapshot)
}

pub fn role_label_of(snapshot: &Snapshot, ordinal: Ordinal) -> Option<&RoleLabel> {
    member_pod(snapshot, ordinal)?.role_label.as_ref()
}

fn pods_with_label(snapshot: &Snapshot, label: &RoleLabel) -> impl Iterator<Item = Ordinal> {
    snapshot
        .members
        .keys()
        .copied()
        .filter(move |ordinal| role_label_of(snapshot, *ordinal) == Some(label))
}

/// Returns the pod label that marks the primary. It is taken from a Service selector, or else from
/// the pod of the old primary `from`.
#[must_use]
pub fn primary_label(snapshot: &Snapshot, from: Ordinal) -> Option<RoleLabel> {
    let selected = services_in_snapshot(snapshot)
        .find_map(|service| selected_primary_label(snapshot, service));
    selected.or_else(|| {
        role_label_of(snapshot, from)
            .filter(|label| is_movable_primary_label(snapshot, label))
            .cloned()
    })
}

/// The command after which a Service selects only the pod of `member`.
#[must_use]
pub fn select_pod_command(snapshot: &Snapshot, service: &Service, member: Ordinal) -> NextCommand {
    let wanted = selector_for_pod(snapshot, service, member);
    let keys = service.selector.keys().chain(wanted.keys());
    let changes: BTreeMap<&String, Option<&String>> = keys
        .map(|key| (key, wanted.get(key)))
        .filter(|(key, value)| service.selector.get(*key) != *value)
        .collect();
    let patch = json!({"spec": {"selector": changes}});
    NextCommand::kubectl(&format!(
        "patch service {} --type=merge -p {patch}",
        service.name
    ))
}
