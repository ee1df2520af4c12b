//! Whether mariadb-operator is idle, as the conditions and the status of the `MariaDB` object show.

use crate::model::operator::{Condition, OperatorView};
use crate::model::snapshot::Snapshot;

/// Conditions of the `MariaDB` object that are False while something is in progress or has failed.
/// A missing condition was never needed.
const REPLICATION_IDLE_CONDITIONS: [&str; 6] = [
    "Initialized",
    "BackupRestored",
    "BinlogsReplayed",
    "StorageResized",
    "PrimarySwitched",
    "ReplicaRecovered",
];

/// Everything that makes scaling unsafe while the operator creates a replica. Each text follows
/// "waiting: ". The readiness of pods is not checked, because it counts only before that.
pub fn scale_blockers(snapshot: &Snapshot, view: &OperatorView) -> Vec<String> {
    let mut blockers = Vec::new();
    let status = &view.status;

    match (view.spec.primary_index, status.current_primary_index) {
        (Some(desired), Some(current)) if desired != current => {
            blockers.push(format!(
                "the primary is to move from {} to {}",
                snapshot.pod_name(current),
                snapshot.pod_name(desired)
            ));
        }
        (_, None) => blockers.push(format!(
            "MariaDB {} does not say which pod is the primary",
            view.name
        )),
        _ => {}
    }

    blockers.extend(unmet_conditions(view, &REPLICATION_IDLE_CONDITIONS));
    blockers.extend(
        ["Updated", "ReplicationConfigured"]
            .into_iter()
            .filter_map(|name| describe_unless_true(view, name)),
    );
    blockers
}

/// Everything that shows that the operator is not idle, and so keeps a change from beginning. Each
/// text follows "waiting: ".
pub fn operator_busy_reasons(snapshot: &Snapshot, view: &OperatorView) -> Vec<String> {
    let mut reasons = scale_blockers(snapshot, view);
    reasons.extend(unmet_conditions(view, &["ScaledOut"]));
    reasons.extend(describe_unless_true(view, "Ready"));
    if let Some(initial_index) = view.status.scale_out_from {
        reasons.push(format!(
            "status.scaleOutInitialIndex of MariaDB {}: {}",
            view.name, initial_index.0
        ));
    }
    reasons
}

/// Describes each of the named conditions that exists and is not True. Each text follows "waiting:
/// ".
pub fn unmet_conditions(view: &OperatorView, names: &[&str]) -> impl Iterator<Item = String> {
    let unmet = names
        .iter()
        .filter_map(|name| view.status.condition(name))
        .filter(|condition| condition.status != Some(true));
    unmet.map(|condition| describe_condition(view, condition))
}

pub fn describe_condition(view: &OperatorView, condition: &Condition) -> String {
    format!(
        "condition {} of MariaDB {}: {condition}",
        condition.name, view.name
    )
}

fn describe_unless_true(view: &OperatorView, name: &str) -> Option<String> {
    match view.status.condition(name) {
        Some(condition) if condition.status == Some(true) => None,
        Some(condition) => Some(describe_condition(view, condition)),
        None => Some(format!(
            "condition {name} of MariaDB {}: missing",
            view.name
        )),
    }
}
