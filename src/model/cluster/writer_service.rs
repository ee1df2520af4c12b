//! The Services through which clients write, and the pods that they select.

use std::collections::{BTreeMap, BTreeSet};

use super::snapshot::Snapshot;
use crate::kubernetes::set_role::is_meant_for_replicas;
use crate::kubernetes::{POD_INDEX_LABEL, POD_NAME_LABEL, Service, Workload};
use crate::names::Ordinal;

/// Words in a Service's name or selector that indicate the writable server.
const WRITER_WORDS: [&str; 7] = [
    "primary", "master", "leader", "writer", "write", "writes", "rw",
];

/// The Services through which clients are meant to reach the primary.
///
/// A Service counts if its name or selector has a word such as `primary`. Services that select a
/// single pod count too, provided that they all select the same pod; Services for readers are
/// ignored in this.
#[must_use]
pub fn writer_services(snapshot: &Snapshot) -> Vec<&Service> {
    let services = || {
        let all = snapshot.objects.services.known_items();
        all.filter(|service| !service.is_headless)
    };
    let is_write_route =
        |service: &Service| selects_one_pod(snapshot, service) && !service.is_for_readers();
    let routed_pods: BTreeSet<Ordinal> = services()
        .filter(|service| is_write_route(service))
        .filter_map(|service| selected_pod(snapshot, service))
        .collect();

    services()
        .filter(|service| {
            (is_write_route(service) && routed_pods.len() <= 1)
                || has_writer_word(snapshot, service)
        })
        .collect()
}

/// The only pod of the StatefulSet that a Service selects, whether it is Ready or not.
#[must_use]
pub fn selected_pod(snapshot: &Snapshot, service: &Service) -> Option<Ordinal> {
    // The selector comes first: EndpointSlices follow it with a delay.
    if selects_one_pod(snapshot, service) {
        return pod_named_by_selector(snapshot, service);
    }

    let slices = snapshot.objects.endpoint_slices.known()?;
    let pods: BTreeSet<&String> = slices
        .iter()
        .filter(|slice| slice.service == service.name)
        .flat_map(|slice| slice.is_ready_by_pod.keys())
        .collect();
    let only = pods.first().filter(|_| pods.len() == 1)?;
    snapshot.ordinal_of_pod(only)
}

fn selects_one_pod(snapshot: &Snapshot, service: &Service) -> bool {
    service.selector.contains_key(POD_NAME_LABEL)
        || service.selector.contains_key(POD_INDEX_LABEL)
        || pod_named_by_selector(snapshot, service).is_some()
}

/// The only pod that the selector of a Service can match: by its name, by its index, or by the
/// labels of a StatefulSet that is for the primary alone.
#[must_use]
pub fn pod_named_by_selector(snapshot: &Snapshot, service: &Service) -> Option<Ordinal> {
    if let Some(pod) = service.selector.get(POD_NAME_LABEL) {
        return snapshot
            .ordinal_of_pod(pod)
            .filter(|_| !has_contradictory_selector(snapshot, service));
    }

    let index = service.selector.get(POD_INDEX_LABEL);
    if !snapshot.has_peers() {
        return Some(Ordinal::of(&snapshot.target.name, index?.parse().ok()?));
    }

    let mut selected_sets = snapshot.workloads().filter(|set| {
        let mut selector = service.selector.iter();
        selector.all(|(key, value)| {
            key == POD_INDEX_LABEL || set.pod_layout.pod_labels.get(key) == Some(value)
        })
    });
    let set = selected_sets
        .next()
        .filter(|_| selected_sets.next().is_none())?;
    match index {
        Some(index) => Some(set.ordinal(index.parse().ok()?)),
        None => (is_set_of_primary(snapshot, set) && !service.is_headless)
            .then(|| set.ordinal(set.start_ordinal)),
    }
}

/// Whether a StatefulSet is for the primary alone, and the replicas have another one.
#[must_use]
pub fn is_set_of_primary(snapshot: &Snapshot, set: &Workload) -> bool {
    set.replicas <= 1
        && !is_meant_for_replicas(set)
        && snapshot.workloads().any(is_meant_for_replicas)
}

/// Whether a Service selects the name of one pod and a label of another StatefulSet, and so no pod
/// at all. Helm leaves such a selector when it restores the labels of its chart after a failover.
#[must_use]
pub fn has_contradictory_selector(snapshot: &Snapshot, service: &Service) -> bool {
    let named = service.selector.get(POD_NAME_LABEL);
    named
        .and_then(|pod| snapshot.ordinal_of_pod(pod))
        .is_some_and(|pod| {
            with_template_labels(snapshot, &service.selector, pod) != service.selector
        })
}

/// The selector with which a Service for one pod selects `target` instead. The StatefulSet of the
/// primary gets the selector of its chart back, which names no pod.
#[must_use]
pub fn selector_for_pod(
    snapshot: &Snapshot,
    service: &Service,
    target: Ordinal,
) -> BTreeMap<String, String> {
    let mut changed = Service {
        selector: with_template_labels(snapshot, &service.selector, target),
        ..service.clone()
    };
    if let Some(index) = changed.selector.get_mut(POD_INDEX_LABEL) {
        *index = target.number().to_string();
    }

    let had_name = changed.selector.remove(POD_NAME_LABEL).is_some();
    let keeps_name = had_name && !is_set_of_primary(snapshot, snapshot.workload_of(target));
    if keeps_name || pod_named_by_selector(snapshot, &changed) != Some(target) {
        let name = snapshot.pod_name(target);
        changed.selector.insert(POD_NAME_LABEL.to_owned(), name);
    }
    changed.selector
}

/// `selector`, in which the labels of other StatefulSets are replaced by those of `target`.
fn with_template_labels(
    snapshot: &Snapshot,
    selector: &BTreeMap<String, String>,
    target: Ordinal,
) -> BTreeMap<String, String> {
    let own_labels = &snapshot.layout_of(target).pod_labels;
    let adapt = |(key, value): (&String, &String)| {
        let is_template_label = snapshot
            .workloads()
            .any(|set| set.pod_layout.pod_labels.get(key) == Some(value));
        let value = if is_template_label {
            own_labels.get(key)?
        } else {
            value
        };
        Some((key.clone(), value.clone()))
    };
    selector.iter().filter_map(adapt).collect()
}

/// Whether the Service's name or selector contains one of `WRITER_WORDS`. Words in the
/// StatefulSet's own name do not count.
fn has_writer_word(snapshot: &Snapshot, service: &Service) -> bool {
    let own_words: BTreeSet<&str> = snapshot.target.name.split(['-', '.', '_']).collect();
    std::iter::once(&service.name)
        .chain(service.selector.values())
        .flat_map(|text| text.split(['-', '.', '_']))
        .filter(|word| !own_words.contains(word))
        .any(|word| WRITER_WORDS.contains(&word.to_lowercase().as_str()))
}

#[cfg(test)]
mod tests;
