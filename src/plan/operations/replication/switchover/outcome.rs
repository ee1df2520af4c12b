//! The statement with which every switchover and failover ends: which server accepts writes.

use diagnose::evidence::exit::{ServerAvailability, server_availability};
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::names::Ordinal;

/// Returns a sentence that says which servers accept writes, without a final period. Returns `None`
/// for a Galera cluster, where every member accepts writes.
#[must_use]
pub fn describe_writable_servers(snapshot: &Snapshot) -> Option<String> {
    if Topology::from_snapshot(snapshot) == Topology::Galera {
        return None;
    }

    let pods_where = |is_listed: &dyn Fn(Ordinal) -> bool| -> Vec<String> {
        let ordinals = snapshot
            .members
            .keys()
            .filter(|ordinal| is_listed(**ordinal));
        ordinals
            .map(|ordinal| snapshot.pod_name(*ordinal))
            .collect()
    };
    let writable = pods_where(&|ordinal| {
        responding_server(snapshot, ordinal).is_some_and(|server| !server.read_only)
    });
    let unknown = pods_where(&|ordinal| {
        !matches!(
            server_availability(snapshot, ordinal),
            ServerAvailability::Responding | ServerAvailability::Down
        )
    });

    let sentence = match writable.as_slice() {
        [] if unknown.is_empty() => "No server accepts writes".to_owned(),
        [] => "No server that responds accepts writes".to_owned(),
        [only] => format!("{only} accepts writes"),
        several => format!("{} accept writes", several.join(" and ")),
    };
    Some(if unknown.is_empty() {
        sentence
    } else {
        format!("{sentence}; {} could not be queried", unknown.join(" and "))
    })
}

#[cfg(test)]
mod tests;
