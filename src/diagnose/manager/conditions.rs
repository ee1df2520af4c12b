//! Whether mariadb-operator is idle, as the conditions and the status of the `MariaDB` object show.

use model::cluster::snapshot::Snapshot;
use model::operator::{ClusterMode, Condition, MariaDbObject};

/// The conditions of the `MariaDB` object that show whether the operator is idle. Each is False
/// while its task is running or has failed. An absent condition is fine: its task never had to run.
const REPLICATION_OPERATOR_TASK_CONDITIONS: [&str; 6] = [
    "Initialized",
    "BackupRestored",
    "BinlogsReplayed",
    "StorageResized",
    "PrimarySwitched",
    "ReplicaRecovered",
];

/// The conditions of the `MariaDB` object that mariadb-operator sets to False while it is changing
/// a Galera cluster or a single server.
const GALERA_OPERATOR_TASK_CONDITIONS: [&str; 4] =
    ["GaleraReady", "Updated", "StorageResized", "BackupRestored"];

/// Lists what makes it unsafe to continue scaling while the operator creates a replica, as texts
/// for a "waiting: …" progress message. Pod readiness is not checked, because it matters only
/// before the scaling begins.
pub fn scale_blockers(snapshot: &Snapshot, view: &MariaDbObject) -> Vec<String> {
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

    blockers.extend(unmet_conditions(
        view,
        &REPLICATION_OPERATOR_TASK_CONDITIONS,
    ));
    blockers.extend(
        ["Updated", "ReplicationConfigured"]
            .into_iter()
            .filter_map(|name| describe_condition_unless_true(view, name)),
    );
    blockers
}

/// Lists the signs that mariadb-operator is still busy, as texts for a "waiting: …" progress
/// message. A change must not begin until the list is empty.
pub fn operator_busy_reasons(snapshot: &Snapshot, view: &MariaDbObject) -> Vec<String> {
    if view.spec.mode != ClusterMode::Replication {
        return unmet_conditions(view, &GALERA_OPERATOR_TASK_CONDITIONS).collect();
    }

    let mut reasons = scale_blockers(snapshot, view);
    reasons.extend(unmet_conditions(view, &["ScaledOut"]));
    if !view.status.is_ready() {
        reasons.extend(describe_condition_unless_true(view, "Ready"));
    }
    if let Some(initial_index) = view.status.scale_out_initial_index {
        reasons.push(format!(
            "status.scaleOutInitialIndex of MariaDB {}: {}",
            view.name,
            initial_index.number()
        ));
    }
    reasons
}

/// Whether a partition holds the operator's rollout. For all that time, it reports "Updating" and
/// is not Ready.
#[must_use]
pub fn waits_for_partition(snapshot: &Snapshot, view: &MariaDbObject) -> bool {
    snapshot.target_workload().has_partition()
        && view.status.condition("Updated").is_some_and(is_updating)
}

/// The same as [`operator_busy_reasons`], except that a held rollout is no reason.
#[must_use]
pub fn busy_reasons_beside_held_rollout(snapshot: &Snapshot, view: &MariaDbObject) -> Vec<String> {
    let mut reasons = operator_busy_reasons(snapshot, view);
    if waits_for_partition(snapshot, view) {
        for condition in view.status.conditions.iter().filter(|it| is_updating(it)) {
            reasons.retain(|reason| *reason != describe_condition(view, condition));
        }
    }
    reasons
}

fn is_updating(condition: &Condition) -> bool {
    condition.reason == "Updating"
}

/// Describes each condition in `names` that the `MariaDB` object has and that is not True, as text
/// for a "waiting: …" progress message.
pub fn unmet_conditions(view: &MariaDbObject, names: &[&str]) -> impl Iterator<Item = String> {
    let unmet = names
        .iter()
        .filter_map(|name| view.status.condition(name))
        .filter(|condition| condition.status != Some(true));
    unmet.map(|condition| describe_condition(view, condition))
}

pub fn describe_condition(view: &MariaDbObject, condition: &Condition) -> String {
    format!(
        "condition {} of MariaDB {}: {condition}",
        condition.name, view.name
    )
}

fn describe_condition_unless_true(view: &MariaDbObject, name: &str) -> Option<String> {
    match view.status.condition(name) {
        Some(condition) if condition.status == Some(true) => None,
        Some(condition) => Some(describe_condition(view, condition)),
        None => Some(format!(
            "condition {name} of MariaDB {}: missing",
            view.name
        )),
    }
}
