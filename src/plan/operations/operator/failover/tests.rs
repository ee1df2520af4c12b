use super::*;
use crate::engine::decision::StepId;
use crate::engine::decision::action::Action;
use crate::testing::{NewOperation, begin_test_operation, default_intent, try_begin_operation};
use diagnose::manager::conditions::busy_reasons_beside_held_rollout;
use diagnose::operation::goal::Goal;
use model::cluster::manager::ClusterManager;
use model::fact::Fact;
use model::kubernetes::UpdateStrategy;
use model::operator::OperatorControls;
use model::operator::operator_version::OperatorDeployment;
use model::testing::{
    make_unresponsive, noon, operator_managed_galera, operator_managed_replication,
    operator_view_mut, point_writer_service_at, running_channel_from, server_report_mut,
    set_operator_suspension,
};

fn failed_primary() -> Snapshot {
    let mut snapshot = operator_managed_replication();
    point_writer_service_at(&mut snapshot, Some(0));
    make_unresponsive(&mut snapshot, 0);
    snapshot
}

fn begin(snapshot: &Snapshot) -> NewOperation {
    begin_test_operation(&default_intent(Goal::Failover), snapshot)
}

fn next_steps(snapshot: &Snapshot, failover: &NewOperation) -> Vec<Step> {
    match failover.decide_next(snapshot) {
        Ok(Decision::Proceed(plan)) => plan.steps,
        other => panic!("{other:?}"),
    }
}

/// A failover whose first step has set `spec.suspend` at noon.
fn with_suspension_requested(snapshot: &mut Snapshot) -> NewOperation {
    let mut failover = begin(snapshot);
    set_operator_suspension(snapshot, true, false);
    let controls = OperatorControls::from_mariadb_object(operator_view_mut(snapshot));
    failover.expected_operator_settings = vec![controls];
    let failed_primary = failover.switchover().failed_primary.as_mut().unwrap();
    failed_primary.operator_suspended_at = Some(noon());
    failover
}

#[test]
fn the_operator_is_suspended_first_and_resumed_when_it_knows_the_new_primary() {
    let snapshot = failed_primary();
    let mut failover = begin(&snapshot);
    let ordinal = failover.switchover().to;
    let [suspend, .., record, resume] = &next_steps(&snapshot, &failover)[..] else {
        panic!("too few steps")
    };
    assert!(matches!(&suspend.action, Action::SetOperatorSettings { to, .. } if to.is_suspended));
    assert_eq!(record.action, Action::RecordOperatorPrimary { ordinal });
    assert_eq!(resume.id, StepId::ResumeOperator);
}

#[test]
fn an_operator_that_does_not_confirm_its_suspension_delays_the_failover_for_a_limited_time() {
    let mut snapshot = failed_primary();
    let failover = with_suspension_requested(&mut snapshot);
    assert!(matches!(
        failover.decide_next(&snapshot),
        Ok(Decision::Wait { .. })
    ));

    snapshot.taken_at = noon() + CONFIRMATION_TIMEOUT;
    assert!(matches!(
        failover.decide_next(&snapshot),
        Ok(Decision::Proceed(_))
    ));
}

#[test]
fn no_second_server_is_promoted_after_the_operator_has_promoted_one() {
    let mut snapshot = failed_primary();
    let failover = with_suspension_requested(&mut snapshot);
    operator_view_mut(&mut snapshot)
        .status
        .current_primary_index = Some(Ordinal::new(2));
    server_report_mut(&mut snapshot, 2).channels.clear();
    assert!(matches!(
        failover.decide_next(&snapshot),
        Ok(Decision::Refuse(refusal)) if refusal.summary.contains("has made db-2 the primary")
    ));
}

#[test]
fn a_failover_that_the_operator_has_begun_gets_time_unless_it_is_suspended() {
    let mut snapshot = failed_primary();
    operator_view_mut(&mut snapshot).spec.primary_index = Some(Ordinal::new(1));
    let decide = |snapshot: &Snapshot| {
        begin_failover_around_operator(&FailoverRequest::default(), snapshot).unwrap()
    };
    assert!(matches!(
        decide(&snapshot),
        BeginDecision::Wait {
            operation_after_timeout: Some(_),
            ..
        }
    ));

    set_operator_suspension(&mut snapshot, true, true);
    assert!(matches!(decide(&snapshot), BeginDecision::Begin(..)));
}

#[test]
fn a_replica_that_the_operator_has_left_on_the_old_primary_is_repointed() {
    let mut snapshot = failed_primary();
    let object = operator_view_mut(&mut snapshot);
    object.spec.primary_index = Some(Ordinal::new(1));
    object.status.current_primary_index = Some(Ordinal::new(1));
    let promoted = server_report_mut(&mut snapshot, 1);
    promoted.channels.clear();
    promoted.read_only = false;
    point_writer_service_at(&mut snapshot, Some(1));

    let steps = next_steps(&snapshot, &begin(&snapshot));
    let descriptions = Vec::from_iter(steps.iter().map(|step| step.description.full.as_str()));
    assert!(
        matches!(
            &steps[..],
            [Step {
                action: Action::RepointReplicas { .. },
                ..
            }]
        ),
        "{descriptions:?}"
    );
    assert!(
        descriptions[0].contains("db-2") && descriptions[0].contains("db-1"),
        "{descriptions:?}"
    );
}

#[test]
fn an_operator_that_was_suspended_before_stays_suspended() {
    let mut snapshot = failed_primary();
    set_operator_suspension(&mut snapshot, true, true);
    let steps = next_steps(&snapshot, &begin(&snapshot));
    assert!(matches!(
        steps.last().unwrap().action,
        Action::RecordOperatorPrimary { .. }
    ));
}

#[test]
fn writers_of_a_galera_cluster_are_moved_only_from_a_member_that_does_not_serve() {
    let mut snapshot = operator_managed_galera();
    assert!(try_begin_operation(&default_intent(Goal::Failover), &snapshot).is_err());

    make_unresponsive(&mut snapshot, 0);
    let mut failover = begin(&snapshot);
    let failover = failover.switchover();
    assert_eq!(
        (failover.from, failover.to),
        (Ordinal::new(0), Ordinal::new(1))
    );
    assert_eq!(failover.method, SwitchoverMethod::DelegateToOperator {});
}

#[test]
fn binary_logs_are_deleted_only_for_an_operator_that_is_known_to_require_it() {
    let mut failover = begin(&failed_primary());
    let failover = failover.switchover();
    let mut snapshot = operator_managed_replication();
    operator_view_mut(&mut snapshot).spec.data_plane_image = None;
    server_report_mut(&mut snapshot, 1).channels.clear();
    server_report_mut(&mut snapshot, 0).channels = vec![running_channel_from(1, "0-10-3514")];

    for (tag, expected) in [("26.6.0", true), ("26.10.0", false), ("latest", false)] {
        if let ClusterManager::Operator(operator) = &mut snapshot.objects.manager {
            operator.deployments = Fact::Known(vec![OperatorDeployment {
                namespace: "operators".to_owned(),
                name: "mariadb-operator".to_owned(),
                image: format!("mariadb-operator:{tag}"),
            }]);
        }
        let steps = binary_log_steps(&snapshot, failover.from, failover.to);
        let resets = |step: &Step| step.id == StepId::ResetBinlog(failover.from);
        assert_eq!(steps.iter().any(resets), expected, "{tag}");
    }
}

#[test]
fn a_galera_switchover_is_completed_for_an_operator_whose_rollout_is_held() {
    let mut snapshot = operator_managed_galera();
    let view = operator_view_mut(&mut snapshot);
    view.spec.primary_index = Some(Ordinal::new(1));
    for condition in &mut view.status.conditions {
        if ["Ready", "Updated"].contains(&condition.name.as_str()) {
            (condition.status, condition.reason) = (Some(false), "Updating".to_owned());
        }
    }
    assert_eq!(complete_galera_switchover_step(&snapshot), None);
    let obstacles = |snapshot: &Snapshot| {
        let view = mariadb_object(snapshot).unwrap();
        busy_reasons_beside_held_rollout(snapshot, view)
    };
    assert_eq!(obstacles(&snapshot).len(), 1);

    snapshot.target_workload_mut().update_strategy = UpdateStrategy::RollingUpdate { partition: 2 };
    let ordinal = Ordinal::new(1);
    assert_eq!(
        complete_galera_switchover_step(&snapshot).map(|step| step.action),
        Some(Action::RecordOperatorPrimary { ordinal })
    );
    assert!(obstacles(&snapshot).is_empty());
}
