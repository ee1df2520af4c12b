//! The Services through which clients write, and the pods that they select.

use std::collections::BTreeSet;

use super::kubernetes::{POD_INDEX_LABEL, POD_NAME_LABEL, Service};
use super::names::Ordinal;
use super::snapshot::Snapshot;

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
        let all = snapshot.objects.services.as_result().into_iter().flatten();
        all.filter(|service| !service.is_headless)
    };
    let is_write_route = |service: &Service| selects_one_pod(service) && !service.is_for_readers();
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
    if let Some(pod) = service.selector.get(POD_NAME_LABEL) {
        return snapshot.ordinal_of_pod(pod);
    }
    if let Some(index) = service.selector.get(POD_INDEX_LABEL) {
        return index.parse().ok().map(Ordinal::new);
    }

    let slices = snapshot.objects.endpoint_slices.as_result().ok()?;
    let pods: BTreeSet<&String> = slices
        .iter()
        .filter(|slice| slice.service == service.name)
        .flat_map(|slice| slice.is_ready_by_pod.keys())
        .collect();
    let only = pods.first().filter(|_| pods.len() == 1)?;
    snapshot.ordinal_of_pod(only)
}

fn selects_one_pod(service: &Service) -> bool {
    service.selector.contains_key(POD_NAME_LABEL) || service.selector.contains_key(POD_INDEX_LABEL)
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
