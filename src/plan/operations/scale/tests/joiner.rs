//! A new Galera member whose SST takes longer than its probe allows.

use diagnose::report::command::Verb;
use model::kubernetes::{Event, Probe, ProbeHandler};
use model::testing::running_member;

use super::*;
use crate::engine::decision::action::Action;

fn with_liveness_probe(command: &str) -> Snapshot {
    let mut snapshot = healthy_galera();
    snapshot.target_workload_mut().pod_layout.liveness_probe = Some(Probe {
        initial_delay_seconds: 25,
        period_seconds: 5,
        failure_threshold: 3,
        timeout_seconds: 1,
        handler: ProbeHandler::Exec(command.to_owned()),
    });
    snapshot
}

/// A scale-out by one member, which is in the view and receives its SST from db-0.
fn during_sst(mut snapshot: Snapshot, members: u32) -> (Snapshot, Operation) {
    snapshot
        .members
        .retain(|ordinal, _| ordinal.number() < members);
    snapshot.target_workload_mut().replicas = members;
    claims_mut(&mut snapshot).truncate(members as usize);
    for ordinal in 0..members {
        galera_state_mut(&mut snapshot, ordinal)
            .last_primary_view_members
            .truncate(members as usize);
    }
    let new = try_begin_scale(&scale_to(members + 1), &snapshot).unwrap();
    let step = next_plan(&snapshot, &new).unwrap().steps.remove(0);
    let mut operation = new.into_operation();
    operation.begin_step(&step, noon());

    let mut joiner = running_member(members, server_report_mut(&mut healthy_galera(), 2).clone());
    joiner.server = Fact::Unknown(Why::NotRunning("it receives an SST".to_owned()));
    joiner.pod.as_mut().unwrap().is_ready = false;
    snapshot.members.insert(Ordinal::new(members), joiner);
    snapshot.target_workload_mut().replicas += 1;

    let mut row = galera_state_mut(&mut snapshot, 0).last_primary_view_members[0].clone();
    (row.uuid, row.name) = (Uuid::from_u128(77), format!("db-{members}"));
    for ordinal in 0..members {
        let galera = galera_state_mut(&mut snapshot, ordinal);
        galera.last_primary_view_members.push(row.clone());
        galera.status.cluster_weight = Some(members + 1);
        galera
            .provider_options
            .insert("pc.weight".to_owned(), "1".to_owned());
    }
    galera_state_mut(&mut snapshot, 0).status.local_state = LocalState::DonorDesynced;
    (snapshot, operation)
}

/// Begins the first step of the abort, and returns its action.
fn begin_abort_step(snapshot: &Snapshot, operation: &mut Operation) -> Action {
    operation.is_aborting = true;
    let decision = plan_operation_abort(snapshot, operation);
    let Decision::Proceed(plan) = &decision else {
        panic!("{decision:?}")
    };
    operation.begin_step(&plan.steps[0], noon());
    plan.steps[0].action.clone()
}

#[test]
fn the_plan_warns_of_a_probe_that_does_not_expect_an_sst() {
    for (command, warns) in [
        ("mariadb-admin status", true),
        ("test -e sst_in_progress || ping", false),
    ] {
        let snapshot = with_liveness_probe(command);
        let notes = next_plan(
            &snapshot,
            &try_begin_scale(&scale_to(4), &snapshot).unwrap(),
        )
        .unwrap()
        .notes;
        let warning = notes.iter().find(|note| note.contains("liveness probe"));
        assert_eq!(
            warning.is_some_and(|note| note.contains("40 s")),
            warns,
            "{notes:?}"
        );
    }
}

#[test]
fn a_kill_by_the_probe_ends_the_wait() {
    let (mut snapshot, operation) = during_sst(with_liveness_probe("mariadb-admin status"), 3);
    let container = snapshot
        .target_workload()
        .pod_layout
        .server_container
        .clone();
    snapshot.objects.events = Fact::Known(vec![Event {
        involved_uid: None,
        involved_object: "Pod/db-3".to_owned(),
        reason: "Killing".to_owned(),
        message: format!("Container {container} failed liveness probe, will be restarted"),
        count: 1,
        last_seen_at: Some(snapshot.taken_at),
    }]);
    let of_an_earlier_pod = operation.decide_next(&snapshot);
    assert!(
        matches!(of_an_earlier_pod, Ok(Decision::Wait { .. })),
        "{of_an_earlier_pod:?}"
    );

    let pod = snapshot
        .members
        .get_mut(&Ordinal::new(3))
        .unwrap()
        .pod
        .as_mut()
        .unwrap();
    pod.containers[0].restart_count = 1;
    let decision = operation.decide_next(&snapshot);
    let Ok(Decision::Refuse(refusal)) = &decision else {
        panic!("{decision:?}")
    };
    assert!(refusal.summary.contains("liveness probe"), "{refusal:?}");
    assert_eq!(refusal.suggested_commands[0], Verb::Abort.command("db"));
    assert!(format!("{:?}", refusal.suggested_commands[1]).contains("initialDelaySeconds"));
}

#[test]
fn an_abort_removes_the_joiner_without_waiting_for_its_sst() {
    let (mut snapshot, mut operation) = during_sst(healthy_galera(), 2);

    let action = begin_abort_step(&snapshot, &mut operation);
    assert_eq!(
        action
            .old_and_new_ordinal_range()
            .map(|(_, to)| to.replicas),
        Some(2)
    );

    snapshot.target_workload_mut().replicas = 2;
    let ordinals = vec![Ordinal::new(2)];
    assert_eq!(
        begin_abort_step(&snapshot, &mut operation),
        Action::DeletePods { ordinals }
    );
}

#[test]
fn an_abort_waits_while_another_member_is_not_synced() {
    let (mut snapshot, mut operation) = during_sst(healthy_galera(), 3);
    galera_state_mut(&mut snapshot, 1).status.local_state = LocalState::Joining;
    operation.is_aborting = true;

    assert!(matches!(
        plan_operation_abort(&snapshot, &operation),
        Decision::Wait { .. }
    ));
}

#[test]
fn a_single_member_outweighs_the_joiner_while_that_is_removed() {
    let (mut snapshot, mut operation) = during_sst(healthy_galera(), 1);
    let set_weight = |weight| Action::SetQuorumWeight {
        ordinal: Ordinal::new(0),
        weight,
    };
    assert_eq!(begin_abort_step(&snapshot, &mut operation), set_weight(3));

    let galera = galera_state_mut(&mut snapshot, 0);
    galera
        .provider_options
        .insert("pc.weight".to_owned(), "3".to_owned());
    galera.status.cluster_weight = Some(4);
    assert!(
        begin_abort_step(&snapshot, &mut operation)
            .old_and_new_ordinal_range()
            .is_some()
    );

    snapshot.target_workload_mut().replicas = 1;
    snapshot.members.remove(&Ordinal::new(1));
    let galera = galera_state_mut(&mut snapshot, 0);
    galera.last_primary_view_members.truncate(1);
    galera.status.local_state = LocalState::Synced;
    assert_eq!(begin_abort_step(&snapshot, &mut operation), set_weight(1));
}

#[test]
fn the_abort_of_a_scale_in_makes_a_returned_replica_read_only() {
    let mut snapshot = model::testing::healthy_replication();
    let new = try_begin_scale(&scale_to(2), &snapshot).unwrap();
    let step = next_plan(&snapshot, &new).unwrap().steps.remove(0);
    let mut operation = new.into_operation();
    operation.begin_step(&step, noon());

    model::testing::member_files_mut(&mut snapshot, 2).starts_read_only = Some(false);
    server_report_mut(&mut snapshot, 2).read_only = false;
    assert_eq!(
        begin_abort_step(&snapshot, &mut operation),
        Action::MakeReadOnly {
            ordinal: Ordinal::new(2)
        }
    );
}
