//! Clusters of mariadb-operator.

use super::{healthy_replication, noon, operator_view};
use crate::model::fact::{Fact, Why};
use crate::model::kubernetes::Owner;
use crate::model::manager::{Manager, Operator};
use crate::model::operator::{Condition, OperatorView};
use crate::model::snapshot::Snapshot;

pub(crate) fn condition(name: &str, holds: bool, reason: &str) -> Condition {
    let (name, reason, message) = (name.to_owned(), reason.to_owned(), reason.to_owned());
    Condition {
        name,
        holds: Some(holds),
        reason,
        message,
        since: Some(noon()),
    }
}

/// Three servers of an operator that can copy the data for more.
pub(crate) fn operated_replication() -> Snapshot {
    let mut seen = healthy_replication();
    let mut view = operator_view();
    view.spec.seeds_from = Some("db-model".to_owned());
    view.status.conditions.push(condition(
        "ReplicationConfigured",
        true,
        "ReplicationConfigured",
    ));
    let (group, name) = (view.group, view.name.clone());
    seen.objects.stateful_set.owner = Some(Owner {
        api_version: "k8s.mariadb.com/v1alpha1".to_owned(),
        kind: "MariaDB".to_owned(),
        name: name.clone(),
        uid: view.uid.clone(),
    });
    let (backups, deployments) = (Fact::Known(Vec::new()), Fact::Unknown(Why::NotAsked));
    let operator = Operator {
        group,
        name,
        owns: true,
        view: Fact::Known(view),
        backups,
        deployments,
    };
    seen.objects.manager = Manager::Operator(Box::new(operator));
    seen
}

pub(crate) fn operator_of(seen: &mut Snapshot) -> &mut Operator {
    match &mut seen.objects.manager {
        Manager::Operator(operator) => operator,
        Manager::StatefulSet => panic!("no operator manages this set"),
    }
}

pub(crate) fn view_of(seen: &mut Snapshot) -> &mut OperatorView {
    match &mut operator_of(seen).view {
        Fact::Known(view) => view,
        Fact::Unknown(why) => panic!("the view is unknown: {why}"),
    }
}
