use super::*;
use crate::engine::decision::action::Action;
use crate::lifecycle::intent::Intent;
use crate::testing::begin_test_operation;
use model::cluster::manager::{ClusterManager, OperatorObjects};
use model::fact::Fact;
use model::operator::{Condition, MaintenanceMode};
use model::testing::{
    galera_state_mut, healthy_galera, healthy_operator_view, healthy_replication,
    make_unresponsive, noon,
};

/// A Galera cluster with a suspended operator. `galera_ready` is the last value of its
/// condition GaleraReady.
fn suspended_galera_cluster(galera_ready: Option<bool>) -> Snapshot {
    let mut snapshot = healthy_galera();
    let mut view = healthy_operator_view();
    (view.spec.mode, view.spec.is_suspended) = (ClusterMode::Galera, true);
    if galera_ready.is_some() {
        let reason = "GaleraNotReady".to_owned();
        let message = "Galera not ready".to_owned();
        let name = "GaleraReady".to_owned();
        view.status.conditions.push(Condition {
            name,
            status: galera_ready,
            reason,
            message,
            since: Some(noon()),
        });
    }

    let api_group = view.api_group;
    let name = view.name.clone();
    let not_asked = || Fact::Unknown(Why::NotRequested);
    let backups = Fact::Unknown(Why::NotRequested);
    let operator = OperatorObjects {
        api_group,
        name,
        owns_stateful_set: true,
        mariadb_object: Fact::Known(view),
        backups,
        deployments: not_asked(),
    };
    snapshot.objects.manager = ClusterManager::Operator(Box::new(operator));
    snapshot
}

fn refusal_of_unsuspend(snapshot: &Snapshot) -> Option<Refusal> {
    match begin_suspend_or_unsuspend(Goal::Unsuspend, snapshot, None).unwrap() {
        BeginDecision::Refuse(refusal) => Some(refusal),
        _ => None,
    }
}

/// The operator would scale the cluster to 0, or bootstrap a second one beside the primary
/// component.
#[test]
fn an_operator_that_considers_a_running_cluster_lost_stays_suspended_until_all_are_synced() {
    let mut degraded = suspended_galera_cluster(Some(false));
    make_unresponsive(&mut degraded, 2);
    let refusal = refusal_of_unsuspend(&degraded).expect("a refusal");
    assert_eq!(refusal.rule.code, "MDB733");
    assert!(
        refusal.summary.contains("considers db lost")
            && refusal.summary.ends_with("not all are Synced"),
        "{refusal:?}"
    );
    assert!(
        refusal.evidence.iter().any(|why| why.contains("db-2")),
        "{refusal:?}"
    );

    let mut joining = suspended_galera_cluster(Some(false));
    let status = &mut galera_state_mut(&mut joining, 1).status;
    (status.local_state, status.state_comment) = (
        model::galera::wsrep::LocalState::Joined,
        "Joined".to_owned(),
    );
    let refusal = refusal_of_unsuspend(&joining).expect("a refusal");
    assert!(
        refusal.summary.contains("considers db lost") && refusal.evidence == ["db-1 is Joined"],
        "{refusal:?}"
    );
}

#[test]
fn unsuspend_is_allowed_if_all_are_synced_or_the_operator_sees_no_outage() {
    assert_eq!(
        refusal_of_unsuspend(&suspended_galera_cluster(Some(false))),
        None,
        "whole: it finds every pod Synced"
    );

    for galera_ready in [None, Some(true)] {
        let mut degraded = suspended_galera_cluster(galera_ready);
        make_unresponsive(&mut degraded, 2);
        let refusal = refusal_of_unsuspend(&degraded);
        assert!(
            refusal
                .as_ref()
                .is_none_or(|refusal| !refusal.summary.contains("db lost")),
            "{refusal:?}"
        );
    }
}

/// A cordoned cluster is never Ready.
#[test]
fn an_operator_that_keeps_clients_out_on_purpose_is_not_waited_for() {
    let mut snapshot = suspended_galera_cluster(Some(true));
    let memo = Memo::new(&snapshot);
    let ClusterManager::Operator(operator) = &mut snapshot.objects.manager else {
        panic!("no operator")
    };
    let Fact::Known(view) = &mut operator.mariadb_object else {
        panic!("unknown")
    };
    view.spec.is_suspended = false;
    let ready = view
        .status
        .conditions
        .iter_mut()
        .find(|condition| condition.name == "Ready")
        .unwrap();
    (ready.status, ready.reason) = (Some(false), "Cordoned".to_owned());

    let mut view_variant = view.clone();
    assert!(
        matches!(
            decide_unsuspend(&snapshot, &view_variant, &memo),
            Decision::Wait { .. }
        ),
        "without maintenance mode"
    );

    view_variant.spec.maintenance = Some(MaintenanceMode {
        is_cordoned: true,
        drains_connections: false,
        read_only: false,
    });
    assert!(matches!(
        decide_unsuspend(&snapshot, &view_variant, &memo),
        Decision::Done
    ));

    view_variant.spec.is_suspended = true;
    assert!(
        pending_change_notes(&snapshot, &view_variant)
            .iter()
            .any(|note| note.contains("maintenance mode (cordon)"))
    );
}

/// The checks are repeated between the confirmation and the first step.
#[test]
fn what_happens_after_the_confirmation_is_refused_too() {
    let healthy = suspended_galera_cluster(Some(false));
    let memo = Memo::new(&healthy);
    assert!(matches!(
        UnsuspendOperator.decide(&healthy, &memo),
        Ok(Decision::Proceed(_))
    ));

    let mut degraded = healthy;
    make_unresponsive(&mut degraded, 0);
    let Ok(Decision::Refuse(refusal)) = UnsuspendOperator.decide(&degraded, &memo) else {
        panic!("it continues")
    };
    assert!(
        refusal.rule.code == "MDB733" && refusal.summary.contains("db lost"),
        "{refusal:?}"
    );
}

#[test]
fn an_operator_that_takes_a_replica_for_the_primary_is_corrected_first() {
    for named in [0, 1] {
        let mut snapshot = healthy_replication();
        let ClusterManager::Operator(mut operator) = suspended_galera_cluster(None).objects.manager
        else {
            panic!("no operator")
        };
        let mut view = healthy_operator_view();
        (view.spec.mode, view.spec.is_suspended) = (ClusterMode::Replication, true);
        view.status.current_primary_index = Some(snapshot.target_workload().ordinal(named));
        operator.mariadb_object = Fact::Known(view);
        snapshot.objects.manager = ClusterManager::Operator(operator);

        let Ok(Decision::Proceed(plan)) =
            begin_test_operation(&Intent::Unsuspend, &snapshot).decide_next(&snapshot)
        else {
            panic!("no plan")
        };
        let is_corrected = matches!(plan.steps[0].action, Action::RecordOperatorPrimary { ordinal } if ordinal.number() == 0);
        assert_eq!(is_corrected, named == 1);
    }
}
