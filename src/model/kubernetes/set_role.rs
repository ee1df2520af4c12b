//! What the name and the spec of a StatefulSet say about the role of its servers.

use super::Workload;

pub(crate) const REPLICA_WORDS: [&str; 10] = [
    "secondary",
    "secondaries",
    "slave",
    "slaves",
    "replica",
    "replicas",
    "follower",
    "reader",
    "read",
    "standby",
];

/// Whether the template of `replicas` names a pod of `source`, or a Service of the same name.
pub(crate) fn declares_source(replicas: &Workload, source: &Workload) -> bool {
    let Some(host) = &replicas.pod_layout.declared_source_host else {
        return false;
    };
    let labels: Vec<&str> = host.split('.').take_while(|it| *it != "svc").collect();

    match labels[..] {
        [service] if service == source.name => true,
        [service, namespace] if service == source.name => namespace == source.namespace,
        [pod] | [pod, _] => source.ordinal_of_pod(pod).is_some(),
        [pod, _, namespace] => {
            source.ordinal_of_pod(pod).is_some() && namespace == source.namespace
        }
        _ => false,
    }
}

/// Whether a StatefulSet's spec or name says that it is for replicas.
#[must_use]
pub fn is_meant_for_replicas(set: &Workload) -> bool {
    let source_host = set.pod_layout.declared_source_host.as_ref();
    (source_host.is_some() && !declares_source(set, set))
        || set
            .name
            .split('-')
            .any(|word| REPLICA_WORDS.contains(&word))
}
