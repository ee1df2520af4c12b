//! Whether all members are there and healthy.

use crate::decide::operation::action::Range;
use crate::decide::operation::gates::together_or_arbitrated;
use crate::model::snapshot::Snapshot;

use super::memo::Scale;
use super::seeding;

/// Whether exactly the members of `range` form the cluster, apart from an arbitrator.
pub(super) fn whole(seen: &Snapshot, scale: &Scale, range: Range) -> Result<(), String> {
    if let Some(history) = scale.history {
        return together_or_arbitrated(seen, &range.ordinals().collect(), history);
    }
    if let Some(seeding) = scale
        .seeding
        .as_ref()
        .filter(|_| range == Range::of(&seen.objects.stateful_set))
    {
        return seeding::in_step(seen, seeding);
    }
    for ordinal in range.ordinals() {
        let name = seen.pod_name(ordinal);
        let member = seen
            .members
            .get(&ordinal)
            .ok_or_else(|| format!("{name} has no pod yet"))?;
        member
            .server
            .known()
            .map_err(|why| format!("{name}: {why}"))?;
    }
    Ok(())
}
