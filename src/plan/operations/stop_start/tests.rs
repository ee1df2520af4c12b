use super::roles::{are_roles_of_other_data, correction_step, observed_roles};
use crate::engine::decision::action::Action;
use crate::engine::decision::{Decision, StepId};
use crate::lifecycle::intent::Intent;
use crate::testing::{begin_test_operation, try_begin_operation};
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::testing::deployment::deployment_with_pods;
use model::testing::{
    healthy_galera, healthy_replication, server_report_mut, single_server_snapshot,
};

fn stop_steps(snapshot: &Snapshot) -> Vec<StepId> {
    match begin_test_operation(&Intent::Stop, snapshot).decide_next(snapshot) {
        Ok(Decision::Proceed(plan)) => plan.steps.into_iter().map(|step| step.id).collect(),
        other => panic!("{other:?}"),
    }
}

fn scale_to_zero(snapshot: &mut Snapshot) {
    snapshot.members.clear();
    snapshot.target_workload_mut().replicas = 0;
}

#[test]
fn a_server_that_crashes_with_a_new_template_can_be_stopped() {
    let mut snapshot = single_server_snapshot();
    let down = Why::NotRunning("CrashLoopBackOff".to_owned());
    let member = snapshot.members.values_mut().next().unwrap();
    (member.server, member.data_dir) = (Fact::Unknown(down.clone()), Fact::Unknown(down));
    snapshot.target_workload_mut().update_revision = "newer".to_owned();

    assert_eq!(
        stop_steps(&snapshot),
        [StepId::StopAll, StepId::DeletePods, StepId::RecordStop]
    );
}

#[test]
fn a_deployment_never_gets_a_second_pod() {
    let mut snapshot = deployment_with_pods(1);
    assert_eq!(stop_steps(&snapshot), [StepId::StopAll, StepId::RecordStop]);

    let stop = begin_test_operation(&Intent::Stop, &snapshot);
    snapshot.target_workload_mut().replicas = 0;
    assert!(matches!(
        stop.task.plan_abort(&snapshot, &stop.memo, &[]),
        Decision::Wait { .. }
    ));
    snapshot.members.clear();
    assert!(matches!(
        stop.task.plan_abort(&snapshot, &stop.memo, &[]),
        Decision::Proceed(_)
    ));
}

#[test]
fn a_server_is_not_started_on_an_empty_volume() {
    let mut snapshot = single_server_snapshot();
    scale_to_zero(&mut snapshot);
    begin_test_operation(&Intent::Start(None), &snapshot);

    snapshot.objects.claims = Fact::Known(Vec::new());
    let begun = try_begin_operation(&Intent::Start(None), &snapshot);
    assert!(matches!(begun, Err(Ok(refusal)) if refusal.rule.code == "MDB786"));
}

#[test]
fn galera_that_only_its_volumes_reveal_is_not_scaled_up() {
    let running = healthy_galera();
    let mut snapshot = running.clone();
    scale_to_zero(&mut snapshot);

    let mut start = begin_test_operation(&Intent::Start(Some(3)), &snapshot);
    let first = start.decide_next(&snapshot);
    assert!(
        matches!(first, Ok(Decision::Proceed(plan)) if plan.steps[0].id == StepId::ReadStateFiles)
    );

    for (ordinal, member) in running.members {
        let files = member.data_dir.as_result().unwrap().clone();
        start
            .memo
            .volume_read_results
            .data_directories
            .insert(ordinal, files);
    }
    let second = start.decide_next(&snapshot);
    assert!(matches!(second, Ok(Decision::Refuse(refusal)) if refusal.rule.code == "MDB714"));
}

#[test]
fn the_primary_waits_for_a_starting_replica_but_not_for_a_crashing_one() {
    let mut snapshot = healthy_replication();
    let roles = observed_roles(&snapshot);
    server_report_mut(&mut snapshot, 0).read_only = true;

    for (restart_count, is_opened) in [(0, false), (2, true)] {
        let replica = snapshot.members.values_mut().next_back().unwrap();
        replica.server = Fact::Unknown(Why::NotRunning("waiting".to_owned()));
        let pod = replica.pod.as_mut().unwrap();
        (pod.is_ready, pod.containers[0].restart_count) = (false, restart_count);

        let action = correction_step(&roles, &snapshot, false).map(|it| it.action);
        assert_eq!(
            matches!(action, Some(Action::MakeWritable { .. })),
            is_opened
        );
    }
}

#[test]
fn recorded_roles_end_with_the_volume_of_the_primary() {
    for (replaced, have_ended) in [(0, true), (1, false)] {
        let mut snapshot = healthy_replication();
        let roles = observed_roles(&snapshot);
        scale_to_zero(&mut snapshot);
        let Fact::Known(claims) = &mut snapshot.objects.claims else {
            panic!("no PVCs")
        };
        claims[replaced].volume_name = Some("earlier".to_owned());
        assert_eq!(are_roles_of_other_data(&roles, &snapshot), have_ended);
    }
}
