//! Checks that all members are present and healthy.

use diagnose::evidence::wait_reason::WaitReason;
use diagnose::galera::component::verify_component_allowing_arbitrator;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::Workload;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;

use super::memo::ScaleProcedure;
use super::seeding;

/// The members of the cluster if the target StatefulSet has the ordinals `range`.
pub(super) fn members_with_range(
    snapshot: &Snapshot,
    range: OrdinalRange,
) -> impl Iterator<Item = Ordinal> {
    let peers = snapshot.peer_workloads().iter();
    range
        .ordinals()
        .chain(peers.flat_map(Workload::desired_ordinals))
}

/// The number of members that the cluster has if the target StatefulSet has `replicas`.
pub(super) fn member_count_with_replicas(snapshot: &Snapshot, replicas: u32) -> u32 {
    snapshot.desired_member_count() - snapshot.target_workload().replicas + replicas
}

/// Checks that exactly the members of `range` and of the peer StatefulSets form the cluster, apart
/// from an arbitrator.
pub(super) fn ensure_members_healthy(
    snapshot: &Snapshot,
    scale: &ScaleProcedure,
    range: OrdinalRange,
) -> Result<(), WaitReason> {
    if let Some(state_uuid) = scale.state_uuid {
        return verify_component_allowing_arbitrator(
            snapshot,
            &members_with_range(snapshot, range).collect(),
            state_uuid,
        );
    }
    if let Some(seeding) = scale
        .seeding
        .as_ref()
        .filter(|_| range == snapshot.ordinal_range())
    {
        return seeding::ensure_new_replicas_caught_up(snapshot, seeding);
    }

    for ordinal in members_with_range(snapshot, range) {
        let name = snapshot.pod_name(ordinal);
        let member = snapshot
            .members
            .get(&ordinal)
            .ok_or_else(|| WaitReason::new(format!("{name} has no pod yet")))?;
        member
            .server
            .as_result()
            .map_err(|why| WaitReason::for_server(&name, Some(member), why))?;
    }
    Ok(())
}
