//! How much of a buffer pool fits into the servers' memory limit. A dump reads every page into the
//! pool, and a Job cannot see the limit. Only the Jobs of a pool that is too large are told.

use crate::model::cluster::member_lookup::member_pod;
use crate::model::cluster::snapshot::Snapshot;

pub(super) const POOL_ROOM_VARIABLE: &str = "POOL_ROOM_MIB";

/// What an idle server and the session of a dump use beside the pool. A generous figure would prevent
/// backups that fit.
const IDLE_SERVER_MIB: u64 = 96;

/// That of the pod with the highest limit. `None` if there is no pod, or one has no limit.
pub(super) fn pool_room_mib(snapshot: &Snapshot) -> Option<u64> {
    let pods = snapshot
        .members
        .keys()
        .filter(|it| member_pod(snapshot, **it).is_some());
    let limits: Vec<u64> = pods
        .map(|it| snapshot.memory_limit_of(*it))
        .collect::<Option<_>>()?;
    Some((limits.into_iter().max()? >> 20).saturating_sub(IDLE_SERVER_MIB))
}

/// The new value of the variable, if the limit has changed. It is empty if the limit is gone.
pub(super) fn changed_pool_room(installed: Option<&str>, snapshot: &Snapshot) -> Option<String> {
    let has_pods = snapshot.members.values().any(|it| it.pod.is_some());
    let room = pool_room_mib(snapshot)
        .map(|it| it.to_string())
        .unwrap_or_default();
    (has_pods && installed? != room).then_some(room)
}
