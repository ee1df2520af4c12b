//! The Service that a chart names as the source of its replicas. A switchover points replicas to a
//! pod, which is faster than waiting for a Service. When the primary is back in its own StatefulSet,
//! they get the chart's source again.

use model::cluster::replication_source::service_for_host;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

/// The members whose pod template names a Service as their source, each with that host name. Empty if
/// the template of `primary` names a source too, because it is then meant to be a replica.
#[must_use]
pub fn declared_source_hosts(snapshot: &Snapshot, primary: Ordinal) -> Vec<(Ordinal, &str)> {
    let declared_host = |ordinal| {
        let layout = snapshot.layout_of(ordinal);
        layout.declared_source_host.as_deref()
    };
    if declared_host(primary).is_some() {
        return Vec::new();
    }

    snapshot
        .expected_members()
        .filter_map(|(ordinal, _)| Some((ordinal, declared_host(ordinal)?)))
        .filter(|(_, host)| service_for_host(snapshot, host).is_some())
        .collect()
}

/// The note that the replicas return to the source in their pod template.
#[must_use]
pub(crate) fn declared_source_note(snapshot: &Snapshot, primary: Ordinal) -> Option<String> {
    let (_, host) = *declared_source_hosts(snapshot, primary).first()?;
    Some(format!(
        "After the promotion, the replicas connect through {host} again, as their pod template \
         says, provided that they can log in there."
    ))
}
