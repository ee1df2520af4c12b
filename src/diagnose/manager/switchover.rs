//! A switchover that mariadb-operator has begun by itself, and not finished.
//!
//! The operator makes the old primary read-only, waits for the replicas, ends the replication of the
//! requested server, and gives the others that server's last GTID as their position. After an error
//! it starts again from the top, where it waits forever for a server that no longer replicates.

use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::operator::ClusterMode;

use crate::report::command::Verb;
use crate::report::refusal::Refusal;
use crate::report::rules::managers::SWITCHOVER_HANGS;

use super::mariadb_object;

/// How many seconds a switchover may take before it counts as stuck. With default settings, it takes
/// 10 s.
const STUCK_SECS: i64 = 60;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OperatorSwitchover {
    pub old_primary: Ordinal,
    pub requested: Ordinal,
}

impl OperatorSwitchover {
    /// `None` unless the old primary of a replication cluster responds: otherwise it is a failover.
    #[must_use]
    pub fn find(snapshot: &Snapshot) -> Option<Self> {
        let object = mariadb_object(snapshot)?;
        let old_primary = object.status.current_primary_index?;
        let requested = object.spec.primary_index?;
        let is_unfinished = object.spec.mode == ClusterMode::Replication
            && object.spec.max_scale_ref.is_none()
            && object.status.is_condition_false("PrimarySwitched")
            && requested != old_primary
            && responding_server(snapshot, old_primary).is_some();
        is_unfinished.then_some(Self {
            old_primary,
            requested,
        })
    }
}

/// Whether the operator has been moving the primary for too long, or reports that this has failed.
#[must_use]
pub fn is_switchover_stuck(snapshot: &Snapshot) -> bool {
    let Some(object) = snapshot.mariadb_object() else {
        return false;
    };
    let Some(switched) = object.status.condition("PrimarySwitched") else {
        return false;
    };
    let is_old = (switched.since)
        .is_some_and(|since| snapshot.taken_at.duration_since(since).as_secs() > STUCK_SECS);
    let has_failed = (object.status.error()).is_some_and(|error| error.contains("switchover"));
    switched.status == Some(false) && (is_old || has_failed)
}

/// The refusal of all that needs a working primary, while such a switchover is stuck.
#[must_use]
pub fn refuse_during_stuck_switchover(snapshot: &Snapshot) -> Option<Refusal> {
    let switchover =
        OperatorSwitchover::find(snapshot).filter(|_| is_switchover_stuck(snapshot))?;
    let summary = format!(
        "the operator's switchover from {} to {} hangs",
        snapshot.pod_name(switchover.old_primary),
        snapshot.pod_name(switchover.requested)
    );
    Some(
        Refusal::new(&SWITCHOVER_HANGS, summary)
            .with_evidence([mariadb_object(snapshot)?.describe_status()])
            .suggest(Verb::Failover, &snapshot.target.name),
    )
}
