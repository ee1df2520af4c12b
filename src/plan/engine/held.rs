//! Whether a member's server is kept stopped.

use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use crate::engine::checks::gates::wait_for_controller;
use crate::engine::procedure::stop_all::wait_for_free_volume;

/// Whether Kubernetes creates no new pod for the member.
#[must_use]
pub(crate) fn is_hold_requested(snapshot: &Snapshot, member: Ordinal) -> bool {
    let set = snapshot.workload_of(member);
    if set.is_stateful_set() {
        member_pod(snapshot, member).is_some_and(|pod| pod.has_replacement_blocking_finalizer)
    } else {
        set.replicas == 0
    }
}

/// Whether its server has also ended.
#[must_use]
pub(crate) fn is_held(snapshot: &Snapshot, member: Ordinal) -> bool {
    let set = snapshot.workload_of(member);
    if set.is_stateful_set() {
        member_pod(snapshot, member)
            .is_some_and(|pod| pod.is_parked(&set.pod_layout.server_container))
    } else {
        set.replicas == 0
            && wait_for_free_volume(snapshot).is_none()
            && wait_for_controller(snapshot).is_none()
    }
}
