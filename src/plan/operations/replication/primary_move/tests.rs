//! Each step of a switchover, and its abort.

mod variants;

use model::cluster::server::ReplicaHost;
use model::fact::{Fact, Why};
use model::kubernetes::{POD_NAME_LABEL, Service};
use model::testing::{healthy_replication, make_unresponsive, noon, server_report_mut};

use super::*;
use crate::engine::decision::StartedStep;

/// db-0 is the primary, and a Service selects only this pod.
pub(super) fn cluster_with_primary_service() -> Snapshot {
    let mut snapshot = healthy_replication();
    let Fact::Known(services) = &mut snapshot.objects.services else {
        panic!("services")
    };
    let mut clients = Service {
        name: "db-sql".to_owned(),
        publishes_not_ready_addresses: false,
        unchanged_ports: vec![3306],
        ..services[0].clone()
    };
    clients
        .selector
        .insert(POD_NAME_LABEL.to_owned(), "db-0".to_owned());
    services.push(clients);
    snapshot
}

fn selected_pod_mut(snapshot: &mut Snapshot) -> &mut String {
    let Fact::Known(services) = &mut snapshot.objects.services else {
        panic!("services")
    };
    services[1].selector.get_mut(POD_NAME_LABEL).unwrap()
}

pub(super) fn move_to_db1(snapshot: &Snapshot) -> Result<PrimaryMove, PromotionObstacle> {
    PrimaryMove::for_switchover(snapshot, Ordinal::new(0), Ordinal::new(1), BTreeSet::new())
        .map_err(|error| match error {
            PrimaryMoveError::Obstacle(obstacle) => obstacle,
            PrimaryMoveError::ServicesUnknown(why) => panic!("{why}"),
        })
}

pub(super) fn remaining_step_ids(
    primary_move: &PrimaryMove,
    snapshot: &Snapshot,
) -> Result<Vec<String>, PrimaryMoveWaitReason> {
    primary_move
        .remaining_steps(snapshot)
        .map(|steps| steps.into_iter().map(|step| step.id.to_string()).collect())
}

fn lock_server(snapshot: &mut Snapshot, number: u32) {
    let server = server_report_mut(snapshot, number);
    (server.read_only, server.client_access.is_write_locked) = (true, true);
}

/// Applies the effect of a step to the snapshot.
fn simulate_step(snapshot: &mut Snapshot, step: &Step) {
    match &step.action {
        Action::MakeReadOnly { ordinal } => {
            lock_server(snapshot, ordinal.number());
        }
        Action::ReleaseWriteLock { ordinal, .. } => {
            server_report_mut(snapshot, ordinal.number())
                .client_access
                .is_write_locked = false;
        }
        Action::RepointReplicas {
            ordinals, source, ..
        } => {
            let channel = server_report_mut(snapshot, 2).channels[0].clone();
            for ordinal in ordinals {
                let source_host = channel.source_host.replacen(
                    |digit: char| digit.is_ascii_digit(),
                    &source.number().to_string(),
                    1,
                );
                let position = server_report_mut(snapshot, ordinal.number())
                    .gtid_variables
                    .current_pos
                    .clone();
                let server = server_report_mut(snapshot, ordinal.number());
                server.gtid_variables.slave_pos = position;
                server.channels = vec![ReplicationChannel {
                    source_host,
                    ..channel.clone()
                }];
            }
        }
        Action::RepointServices { to, .. } => *selected_pod_mut(snapshot) = snapshot.pod_name(*to),
        Action::PromoteReplica { ordinal, .. } => {
            let server = server_report_mut(snapshot, ordinal.number());
            (server.read_only, server.channels) = (false, Vec::new());
            server.client_access.is_write_locked = false;
        }
        other => panic!("{other:?}"),
    }
}

fn begun_at_noon(step: &Step) -> StartedStep {
    StartedStep::new(step, noon())
}

#[test]
fn each_step_leads_to_the_next_and_can_be_reverted_until_the_promotion() {
    const ALL_STEP_IDS: [&str; 6] = [
        "close db-0",
        "follow db-1",
        "promote db-1",
        "lead clients to db-1",
        "unlock db-0",
        "note db-1",
    ];
    let mut snapshot = cluster_with_primary_service();
    let mut primary_move = move_to_db1(&snapshot).unwrap();
    assert_eq!(primary_move.primary_service_names, ["db-sql"]);

    let mut begun_steps: Vec<StartedStep> = Vec::new();
    for number in 0..ALL_STEP_IDS.len() {
        primary_move.has_begun_promotion = number > 2;
        let mut expected = ALL_STEP_IDS[number..].to_vec();
        if !primary_move.has_begun_promotion {
            expected.retain(|id| *id != "unlock db-0");
        }
        assert_eq!(
            remaining_step_ids(&primary_move, &snapshot).unwrap(),
            expected
        );
        let mut abort_plan = primary_move.abort_steps(&snapshot, &begun_steps).unwrap();
        match number {
            0 => assert_eq!(abort_plan, []),
            3.. => assert_eq!(
                abort_plan,
                primary_move.remaining_steps(&snapshot).unwrap(),
                "the old one must never become the primary again (F6)"
            ),
            _ => {
                // The others need not respond.
                let mut reverting = snapshot.clone();
                server_report_mut(&mut reverting, 1)
                    .gtid_variables
                    .slave_pos = "".parse().unwrap();
                let restore_writes = primary_move.steps_to_restore_writes(&reverting, &begun_steps);
                assert!(
                    restore_writes.iter().any(|step| step.id == "promote db-0"),
                    "{restore_writes:?}"
                );

                let mut without_services = snapshot.clone();
                without_services.objects.services =
                    Fact::Unknown(Why::Forbidden("list services".to_owned()));
                let restore_writes =
                    primary_move.steps_to_restore_writes(&without_services, &begun_steps);
                assert!(
                    restore_writes.iter().any(|step| step.id == "promote db-0"),
                    "{restore_writes:?}"
                );

                while abort_plan.len() > 1 {
                    simulate_step(&mut reverting, &abort_plan[0]);
                    abort_plan = primary_move.abort_steps(&reverting, &begun_steps).unwrap();
                }
                assert_eq!(abort_plan[0].id, "note db-0");
                assert_eq!(*selected_pod_mut(&mut reverting), "db-0");
                assert!(
                    !server_report_mut(&mut reverting, 0).read_only
                        && server_report_mut(&mut reverting, 1).read_only
                );
                assert!(
                    server_report_mut(&mut reverting, 2).channels[0]
                        .source_host
                        .starts_with("db-0.")
                );
                assert_eq!(
                    primary_move.steps_to_restore_writes(&reverting, &begun_steps),
                    [],
                    "it is writable"
                );
            }
        }

        let step = primary_move.remaining_steps(&snapshot).unwrap().remove(0);
        begun_steps.push(begun_at_noon(&step));
        if number < 5 {
            simulate_step(&mut snapshot, &step);
        }
    }

    assert_eq!(
        primary_move.steps_to_restore_writes(&snapshot, &begun_steps),
        []
    );
}

/// One Service per pod makes the servers reachable from outside of the cluster: it stays with its
/// pod.
#[test]
fn services_that_every_pod_has_are_left_alone() {
    let mut snapshot = cluster_with_primary_service();
    let Fact::Known(services) = &mut snapshot.objects.services else {
        panic!("services")
    };
    for ordinal in 0..3 {
        let mut per_pod_service = Service {
            name: format!("db-{ordinal}-external"),
            ..services[1].clone()
        };
        per_pod_service
            .selector
            .insert(POD_NAME_LABEL.to_owned(), format!("db-{ordinal}"));
        services.push(per_pod_service);
    }

    assert_eq!(
        move_to_db1(&snapshot).unwrap().primary_service_names,
        ["db-sql"]
    );
    let Fact::Known(services) = &mut snapshot.objects.services else {
        panic!("services")
    };
    services.remove(1);
    assert!(
        move_to_db1(&snapshot)
            .unwrap_err()
            .reason()
            .contains("no Service selects db-0")
    );
}

/// Some accounts write on a server that is read-only.
#[test]
fn no_promotion_until_the_old_primary_is_locked_and_has_nothing_more() {
    let mut snapshot = cluster_with_primary_service();
    let primary_move = move_to_db1(&snapshot).unwrap();
    server_report_mut(&mut snapshot, 0).read_only = true;
    let steps = primary_move.remaining_steps(&snapshot).unwrap();
    assert_eq!(steps[0].id, "close db-0");

    while let Some(step) = primary_move
        .remaining_steps(&snapshot)
        .unwrap()
        .first()
        .filter(|step| step.id != "note db-1")
    {
        simulate_step(&mut snapshot, step);
    }

    server_report_mut(&mut snapshot, 0)
        .gtid_variables
        .binlog_state = "0-10-3515".parse().unwrap();
    assert!(
        remaining_step_ids(&primary_move, &snapshot)
            .unwrap_err()
            .to_string()
            .contains("db-0 has transactions that db-1 lacks")
    );
}

#[test]
fn a_replica_that_lacks_anything_is_not_promoted() {
    let mut snapshot = cluster_with_primary_service();
    let primary_move = move_to_db1(&snapshot).unwrap();
    lock_server(&mut snapshot, 0);
    for position in ["0-10-3513", "0-11-3514", ""] {
        for ordinal in [1, 2] {
            let mut snapshot = snapshot.clone();
            let server = server_report_mut(&mut snapshot, ordinal);
            (
                server.gtid_variables.slave_pos,
                server.gtid_variables.binlog_pos,
            ) = (position.parse().unwrap(), position.parse().unwrap());
            let why = remaining_step_ids(&primary_move, &snapshot)
                .unwrap_err()
                .to_string();
            assert_eq!(
                why,
                format!("db-{ordinal} has not applied all that db-0 has written")
            );
        }
    }

    server_report_mut(&mut snapshot, 0)
        .gtid_variables
        .binlog_pos = "".parse().unwrap();
    assert!(
        remaining_step_ids(&primary_move, &snapshot)
            .unwrap_err()
            .to_string()
            .contains("is not known"),
        "an empty position proves nothing"
    );
    server_report_mut(&mut snapshot, 0)
        .gtid_variables
        .current_pos = "".parse().unwrap();
    assert!(
        remaining_step_ids(&primary_move, &snapshot).is_ok(),
        "nothing was ever written"
    );

    let mut both_writable = cluster_with_primary_service();
    let server = server_report_mut(&mut both_writable, 1);
    (server.read_only, server.channels) = (false, Vec::new());
    assert!(
        remaining_step_ids(&primary_move, &both_writable)
            .unwrap_err()
            .to_string()
            .contains("are both writable")
    );
}

#[test]
fn a_server_that_was_told_to_replicate_is_waited_for() {
    let mut snapshot = cluster_with_primary_service();
    let primary_move = move_to_db1(&snapshot).unwrap();
    for _ in 0..2 {
        let step = primary_move.remaining_steps(&snapshot).unwrap().remove(0);
        simulate_step(&mut snapshot, &step);
    }

    server_report_mut(&mut snapshot, 0).channels[0].io_thread = IoThreadState::Connecting;
    assert_eq!(
        remaining_step_ids(&primary_move, &snapshot)
            .unwrap_err()
            .to_string(),
        "db-0 does not replicate from db-1 yet"
    );

    server_report_mut(&mut snapshot, 0).channels[0].io_thread = IoThreadState::No;
    assert_eq!(
        remaining_step_ids(&primary_move, &snapshot).unwrap()[0],
        "follow db-1",
        "it was not started"
    );
}

#[test]
fn what_cannot_be_moved_is_refused_before_anything_is_done() {
    let obstacle_after = |change: &dyn Fn(&mut Snapshot)| {
        let mut snapshot = cluster_with_primary_service();
        change(&mut snapshot);
        self::move_to_db1(&snapshot)
            .unwrap_err()
            .reason()
            .to_owned()
    };

    assert!(
        obstacle_after(&|snapshot| *selected_pod_mut(snapshot) = "db-2".to_owned())
            .contains("no Service selects db-0")
    );
    let obstacle_with_channel = |change: fn(&mut ReplicationChannel)| {
        obstacle_after(&|snapshot| change(&mut server_report_mut(snapshot, 1).channels[0]))
    };
    assert!(
        obstacle_after(&|snapshot| {
            let replica = server_report_mut(snapshot, 1);
            replica.channels[0].uses_gtid = false;
            replica.gtid_variables.slave_pos = "".parse().unwrap();
        })
        .contains("has no GTID position")
    );
    assert!(
        obstacle_with_channel(|channel| channel.delay_seconds = 60)
            .contains("has a replication delay of 60 s")
    );
    assert!(
        obstacle_with_channel(|channel| channel.filters = vec!["Replicate_Do_DB: shop".to_owned()])
            .contains("a replication filter (Replicate_Do_DB: shop)")
    );
    assert!(
        obstacle_after(&|snapshot| server_report_mut(snapshot, 2).read_only = false)
            .contains("db-2 is not read-only")
    );

    let add_errant_transaction = |snapshot: &mut Snapshot| {
        let id = server_report_mut(snapshot, 1).server_id;
        server_report_mut(snapshot, 1).gtid_variables.binlog_state =
            format!("0-10-3514,0-{id}-3513").parse().unwrap();
    };
    assert!(
        obstacle_after(&add_errant_transaction).contains("db-1 has transactions that db-0 lacks")
    );

    let move_with_service_source = |headless| {
        let mut snapshot = cluster_with_primary_service();
        let Fact::Known(services) = &mut snapshot.objects.services else {
            panic!("services")
        };
        services[0].is_headless = headless;
        let server_id = server_report_mut(&mut snapshot, 2).server_id;
        server_report_mut(&mut snapshot, 2).channels[0].source_host = "db-primary".to_owned();
        // The two servers know each other, so it is the primary, whatever its name.
        server_report_mut(&mut snapshot, 0).replica_hosts = vec![ReplicaHost {
            server_id,
            host: String::new(),
        }];
        self::move_to_db1(&snapshot)
    };
    assert!(
        move_with_service_source(true).is_ok(),
        "db-2 can be given the name of the pod"
    );
    assert!(
        move_with_service_source(false)
            .unwrap_err()
            .reason()
            .contains("no headless Service db provides")
    );

    assert!(
        obstacle_after(&|snapshot| {
            server_report_mut(snapshot, 0).gtid_variables.slave_pos = "0-12-9000".parse().unwrap();
        })
        .contains("gtid_slave_pos of db-0 is ahead"),
        "its binary log was reset"
    );

    let mut without_services = cluster_with_primary_service();
    without_services.objects.services = Fact::Unknown(Why::Forbidden("list services".to_owned()));
    assert!(matches!(
        PrimaryMove::for_switchover(
            &without_services,
            Ordinal::new(0),
            Ordinal::new(1),
            BTreeSet::new()
        ),
        Err(PrimaryMoveError::ServicesUnknown(_))
    ));
}

/// The command was killed after it made the primary read-only, and another server was promoted by
/// hand, as `status` advises (MDB301).
#[test]
fn no_server_is_made_writable_while_another_one_is() {
    let mut snapshot = cluster_with_primary_service();
    let primary_move = move_to_db1(&snapshot).unwrap();
    let begun_steps = [begun_at_noon(&make_read_only_step(
        &snapshot,
        Ordinal::new(0),
    ))];
    server_report_mut(&mut snapshot, 0).read_only = true;
    let with_writable = |ordinal: u32| {
        let mut snapshot = snapshot.clone();
        let server = server_report_mut(&mut snapshot, ordinal);
        (server.read_only, server.channels) = (false, Vec::new());
        snapshot
    };

    // The intended server is the primary: it stays so, and the others replicate from it.
    let intended_promoted = with_writable(1);
    let restoring = primary_move.steps_to_restore_writes(&intended_promoted, &begun_steps);
    assert!(matches!(&restoring[..], [step] if step.id == "lead clients to db-1"));
    for steps in [
        primary_move
            .abort_steps(&intended_promoted, &begun_steps)
            .unwrap(),
        primary_move.remaining_steps(&intended_promoted).unwrap(),
    ] {
        let ids: Vec<String> = steps.iter().map(|step| step.id.to_string()).collect();
        assert_eq!(ids, ["lead clients to db-1", "follow db-1", "note db-1"]);
    }

    let other_promoted = with_writable(2);
    assert_eq!(
        primary_move.steps_to_restore_writes(&other_promoted, &begun_steps),
        []
    );
    assert!(
        primary_move
            .abort_steps(&other_promoted, &begun_steps)
            .unwrap_err()
            .to_string()
            .contains("db-2 is writable, so db-0 must not")
    );
    assert!(
        remaining_step_ids(&primary_move, &other_promoted)
            .unwrap_err()
            .to_string()
            .contains("db-2 is writable, so db-1 must not")
    );
    assert_eq!(
        primary_move.no_writable_server_warning(&other_promoted, &begun_steps),
        None,
        "another one is writable"
    );
    assert!(
        primary_move
            .no_writable_server_warning(&snapshot, &begun_steps)
            .unwrap()
            .contains("until `operation abort`")
    );

    // Replication that was set up but never started is started.
    let mut configured = intended_promoted.clone();
    for ordinal in [0, 2] {
        let mut channel = server_report_mut(&mut configured, 2).channels[0].clone();
        channel.source_host = channel.source_host.replacen("db-0", "db-1", 1);
        (channel.io_thread, channel.is_sql_thread_running) = (IoThreadState::No, false);
        server_report_mut(&mut configured, ordinal).channels = vec![channel];
    }
    assert_eq!(
        primary_move.abort_steps(&configured, &begun_steps).unwrap()[1].id,
        "follow db-1"
    );

    // No server replicates any more, so none has the account: the primary is noted without that.
    let mut without_replicas = with_writable(1);
    server_report_mut(&mut without_replicas, 2).channels.clear();
    assert_eq!(
        primary_move
            .abort_steps(&without_replicas, &begun_steps)
            .unwrap()[0]
            .id,
        "lead clients to db-1"
    );
}

/// Every server had everything when the promotion began, so no client waits for a server that has
/// stopped since.
#[test]
fn a_promotion_that_has_begun_waits_for_no_other_server() {
    let mut snapshot = cluster_with_primary_service();
    let mut primary_move = move_to_db1(&snapshot).unwrap();
    while let Some(step) = primary_move
        .remaining_steps(&snapshot)
        .unwrap()
        .first()
        .filter(|step| step.id != "promote db-1")
    {
        simulate_step(&mut snapshot, step);
    }

    let begun_steps = [begun_at_noon(&make_read_only_step(
        &snapshot,
        Ordinal::new(0),
    ))];
    primary_move.has_begun_promotion = true;
    for gone in [0, 2] {
        let mut snapshot = snapshot.clone();
        make_unresponsive(&mut snapshot, gone);
        assert_eq!(
            remaining_step_ids(&primary_move, &snapshot).unwrap(),
            ["promote db-1", "lead clients to db-1", "note db-1"]
        );
        assert!(
            primary_move
                .no_writable_server_warning(&snapshot, &begun_steps)
                .unwrap()
                .contains("until `operation resume`")
        );
        assert_eq!(
            primary_move.abort_steps(&snapshot, &begun_steps),
            primary_move.remaining_steps(&snapshot)
        );

        // After the promotion, an abort waits neither for a server that does not respond, nor for
        // one with transactions of its own.
        for id in ["promote db-1", "lead clients to db-1"] {
            let step = primary_move.remaining_steps(&snapshot).unwrap().remove(0);
            assert_eq!(step.id, id);
            simulate_step(&mut snapshot, &step);
        }
        assert!(
            remaining_step_ids(&primary_move, &snapshot).is_err(),
            "it continues only when all respond"
        );
        assert_eq!(
            primary_move
                .abort_steps(&snapshot, &begun_steps)
                .unwrap()
                .last()
                .unwrap()
                .id,
            "note db-1"
        );
    }

    for step in &primary_move.remaining_steps(&snapshot).unwrap()[..2] {
        simulate_step(&mut snapshot, step);
    }
    server_report_mut(&mut snapshot, 0)
        .gtid_variables
        .binlog_state = "0-10-3515".parse().unwrap();
    assert!(
        remaining_step_ids(&primary_move, &snapshot)
            .unwrap_err()
            .to_string()
            .contains("`operation abort`")
    );
    assert_eq!(
        primary_move
            .abort_steps(&snapshot, &begun_steps)
            .unwrap()
            .last()
            .unwrap()
            .id,
        "note db-1"
    );
}

/// A server that does not respond may be read-only.
#[test]
fn an_abort_makes_the_old_primary_writable_even_if_it_does_not_respond() {
    let mut snapshot = cluster_with_primary_service();
    let primary_move = move_to_db1(&snapshot).unwrap();
    let begun_steps = [begun_at_noon(&make_read_only_step(
        &snapshot,
        Ordinal::new(0),
    ))];
    make_unresponsive(&mut snapshot, 0);

    assert_eq!(
        primary_move.steps_to_restore_writes(&snapshot, &[]),
        [],
        "it was not made read-only"
    );
    assert_eq!(
        primary_move.steps_to_restore_writes(&snapshot, &begun_steps)[0].id,
        "promote db-0"
    );
}

#[test]
fn a_failover_enables_semi_sync_only_if_a_replica_acknowledges() {
    for (is_declared, has_replica, is_enabled) in [
        (true, true, true),
        (true, false, false),
        (false, true, true),
        (false, false, false),
    ] {
        let mut snapshot = model::testing::operator_managed_replication();
        model::testing::operator_view_mut(&mut snapshot)
            .spec
            .is_semi_sync = is_declared;
        for number in [1, 2] {
            let server = server_report_mut(&mut snapshot, number);
            server.semi_sync.is_enabled_as_primary = false;
            server.semi_sync.is_enabled_as_replica = number == 1 || has_replica;
            server.semi_sync_timeout_ms = Some(10_000);
        }
        let failover = PrimaryMove::new(Ordinal::new(0), Ordinal::new(1))
            .with_semi_sync_of_replicas(&snapshot);
        assert_eq!(failover.semi_sync_to_copy.is_some(), is_enabled);
    }
}
