//! Checks that all members are present and healthy.

use crate::decide::component::verify_component_allowing_arbitrator;
use crate::decide::wait_reason::WaitReason;
use crate::model::ordinal_range::OrdinalRange;
use crate::model::snapshot::Snapshot;

use super::memo::ScaleProcedure;
use super::seeding;

/// Checks that exactly the members of `range` form the cluster, apart from an arbitrator.
pub(super) fn ensure_members_healthy(
    snapshot: &Snapshot,
    scale: &ScaleProcedure,
    range: OrdinalRange,
) -> Result<(), WaitReason> {
    if let Some(state_uuid) = scale.state_uuid {
        return verify_component_allowing_arbitrator(
            snapshot,
            &range.ordinals().collect(),
            state_uuid,
        );
    }
    if let Some(seeding) = scale
        .seeding
        .as_ref()
        .filter(|_| range == OrdinalRange::from_stateful_set(&snapshot.objects.stateful_set))
    {
        return seeding::ensure_new_replicas_caught_up(snapshot, seeding);
    }

    for ordinal in range.ordinals() {
        let name = snapshot.pod_name(ordinal);
        let member = snapshot
            .members
            .get(&ordinal)
            .ok_or_else(|| WaitReason::new(format!("{name} has no pod yet")))?;
        member
            .server
            .as_result()
            .map_err(|why| WaitReason::new(format!("{name}: {why}")))?;
    }
    Ok(())
}
