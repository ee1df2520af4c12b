//! The Services through which clients write, and the pods that they select.

use std::collections::BTreeSet;

use super::kubernetes::{POD_INDEX, POD_NAME, Service};
use super::names::Ordinal;
use super::snapshot::Snapshot;

/// Words in a name or selector that mean the writable server.
const WRITER_WORDS: [&str; 7] = [
    "primary", "master", "leader", "writer", "write", "writes", "rw",
];

/// The Services that are meant for the primary: by a word in their name or selector, or because
/// all Services that select a single pod, except those for readers, select the same one.
#[must_use]
pub fn writer_services(seen: &Snapshot) -> Vec<&Service> {
    let services = || {
        let all = seen.objects.services.known().into_iter().flatten();
        all.filter(|service| !service.headless)
    };
    let is_route = |service: &Service| is_pinned(service) && !service.is_for_readers();
    let routed_pods: BTreeSet<Ordinal> = services()
        .filter(|service| is_route(service))
        .filter_map(|service| selected_pod(seen, service))
        .collect();

    services()
        .filter(|service| {
            (is_route(service) && routed_pods.len() <= 1) || has_writer_word(seen, service)
        })
        .collect()
}

/// The only pod of the StatefulSet that a Service selects, whether it is Ready or not.
#[must_use]
pub fn selected_pod(seen: &Snapshot, service: &Service) -> Option<Ordinal> {
    // The selector comes first: EndpointSlices follow it with a delay.
    if let Some(pod) = service.selector.get(POD_NAME) {
        return Ordinal::of_pod(&seen.target.name, pod);
    }
    if let Some(index) = service.selector.get(POD_INDEX) {
        return index.parse().ok().map(Ordinal);
    }

    let slices = seen.objects.endpoint_slices.known().ok()?;
    let pods: BTreeSet<&String> = slices
        .iter()
        .filter(|slice| slice.service == service.name)
        .flat_map(|slice| slice.endpoints.keys())
        .collect();
    let only = pods.first().filter(|_| pods.len() == 1)?;
    Ordinal::of_pod(&seen.target.name, only)
}

fn is_pinned(service: &Service) -> bool {
    service.selector.contains_key(POD_NAME) || service.selector.contains_key(POD_INDEX)
}

/// A word in the name of the StatefulSet itself does not count.
fn has_writer_word(seen: &Snapshot, service: &Service) -> bool {
    let own_words: BTreeSet<&str> = seen.target.name.split(['-', '.', '_']).collect();
    std::iter::once(&service.name)
        .chain(service.selector.values())
        .flat_map(|text| text.split(['-', '.', '_']))
        .filter(|word| !own_words.contains(word))
        .any(|word| WRITER_WORDS.contains(&word.to_lowercase().as_str()))
}
