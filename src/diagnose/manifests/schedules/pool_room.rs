//! How much of a buffer pool fits into the servers' memory limit. A dump reads every page into the
//! pool, and a Job cannot see the limit. Only the Jobs of a pool that is too large are told: the
//! others would stop making backups after the owner has raised both the limit and the pool.

use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;

pub(super) const POOL_ROOM_VARIABLE: &str = "POOL_ROOM_MIB";

/// What an idle server and the session of a dump use beside the pool. A generous figure would prevent
/// backups that fit.
const IDLE_SERVER_MIB: u64 = 96;

/// That of the pod with the highest limit. `None` if there is no pod, or one has no limit.
fn pool_room_mib(snapshot: &Snapshot) -> Option<u64> {
    let pods = snapshot
        .members
        .keys()
        .filter(|it| member_pod(snapshot, **it).is_some());
    let limits: Vec<u64> = pods
        .map(|it| snapshot.memory_limit_of(*it))
        .collect::<Option<_>>()?;
    Some((limits.into_iter().max()? >> 20).saturating_sub(IDLE_SERVER_MIB))
}

/// The new value of the variable, if it has to change. It is empty if there is no limit any more.
pub(super) fn changed_pool_room(installed: Option<&str>, snapshot: &Snapshot) -> Option<String> {
    snapshot.members.values().find(|it| it.pod.is_some())?;
    let largest_pool = snapshot
        .servers_by_member()
        .filter_map(|(_, it)| it.buffer_pool_bytes)
        .max();
    // The check stays, because a pool that was shrunk by SET GLOBAL grows again at the next start.
    let is_needed =
        |room: &u64| installed.is_some() || largest_pool.is_some_and(|bytes| bytes >> 20 > *room);
    let room = pool_room_mib(snapshot)
        .filter(is_needed)
        .map(|it| it.to_string());
    (installed != room.as_deref()).then(|| room.unwrap_or_default())
}
