//! Clusters of mariadb-operator.

use super::{healthy_galera, healthy_operator_view, healthy_replication, noon};
use crate::cluster::manager::{ClusterManager, OperatorObjects};
use crate::cluster::snapshot::Snapshot;
use crate::fact::{Fact, Why};
use crate::kubernetes::ControllerRef;
use crate::operator::{ClusterMode, Condition, MariaDbObject};

pub fn operator_condition(name: &str, is_true: bool, reason: &str) -> Condition {
    let (name, reason, message) = (name.to_owned(), reason.to_owned(), reason.to_owned());
    Condition {
        name,
        status: Some(is_true),
        reason,
        message,
        since: Some(noon()),
    }
}

/// A replication cluster of three servers, managed by an operator that can copy the data for new
/// replicas.
pub fn operator_managed_replication() -> Snapshot {
    let mut view = healthy_operator_view();
    view.spec.replica_bootstrap_backup = Some("db-model".to_owned());
    view.status.conditions.push(operator_condition(
        "ReplicationConfigured",
        true,
        "ReplicationConfigured",
    ));
    managed_by(healthy_replication(), view)
}

/// A Galera cluster of three members, whose operator sends writers to db-0.
pub fn operator_managed_galera() -> Snapshot {
    let mut view = healthy_operator_view();
    view.spec.mode = ClusterMode::Galera;
    managed_by(healthy_galera(), view)
}

fn managed_by(mut snapshot: Snapshot, view: MariaDbObject) -> Snapshot {
    let api_group = view.api_group;
    let name = view.name.clone();
    snapshot.target_workload_mut().owner = Some(ControllerRef {
        api_version: "k8s.mariadb.com/v1alpha1".to_owned(),
        kind: "MariaDB".to_owned(),
        name: name.clone(),
        uid: view.uid.clone(),
    });

    let backups = Fact::Known(Vec::new());
    let deployments = Fact::Unknown(Why::NotRequested);
    let operator = OperatorObjects {
        api_group,
        name,
        owns_stateful_set: true,
        mariadb_object: Fact::Known(view),
        backups,
        deployments,
    };
    snapshot.objects.manager = ClusterManager::Operator(Box::new(operator));

    snapshot
}

pub fn managing_operator_mut(snapshot: &mut Snapshot) -> &mut OperatorObjects {
    match &mut snapshot.objects.manager {
        ClusterManager::Operator(operator) => operator,
        ClusterManager::StatefulSet => panic!("no operator manages this set"),
    }
}

pub fn operator_view_mut(snapshot: &mut Snapshot) -> &mut MariaDbObject {
    match &mut managing_operator_mut(snapshot).mariadb_object {
        Fact::Known(view) => view,
        Fact::Unknown(why) => panic!("the view is unknown: {why}"),
    }
}

/// Sets `spec.suspend`, and the condition with which the operator confirms it.
pub fn set_operator_suspension(snapshot: &mut Snapshot, is_set: bool, is_confirmed: bool) {
    let view = operator_view_mut(snapshot);
    view.spec.is_suspended = is_set;
    let reason = if is_confirmed { "Suspended" } else { "Running" };
    let conditions = &mut view.status.conditions;
    conditions.retain(|condition| condition.name != "Ready");
    conditions.push(operator_condition("Ready", !is_confirmed, reason));
}
