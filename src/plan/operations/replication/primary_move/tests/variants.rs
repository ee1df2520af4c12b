//! Switchovers with special replicas, with Services that select by ordinal or role, and with
//! semi-synchronous replication.

use model::fact::{Fact, Why};
use model::kubernetes::{POD_INDEX_LABEL, POD_NAME_LABEL, RoleLabel};
use model::replication::binary_log::BinlogStart;
use model::testing::server_report_mut;

use super::{cluster_with_primary_service, lock_server, move_to_db1, remaining_step_ids};
use crate::engine::checks::donor::{Recipient, choose_donor};
use crate::engine::decision::action::SemiSyncWaitSettings;
use crate::operations::replication::primary_move::routing::{
    RoleLabelChange, pending_label_changes,
};
use crate::operations::replication::primary_move::*;

fn cluster_with_selector(key: &str, value: &str) -> Snapshot {
    let mut snapshot = cluster_with_primary_service();
    let Fact::Known(services) = &mut snapshot.objects.services else {
        panic!("services")
    };
    services[1].selector.remove(POD_NAME_LABEL);
    services[1]
        .selector
        .insert(key.to_owned(), value.to_owned());
    snapshot
}

fn set_role_label(snapshot: &mut Snapshot, ordinal: u32, value: &str) {
    snapshot
        .members
        .get_mut(&Ordinal::new(ordinal))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .role_label = RoleLabel::from_label("role", value);
}

#[test]
fn a_delayed_replica_is_not_waited_for_if_the_new_primary_has_what_it_needs() {
    let mut snapshot = cluster_with_primary_service();
    let delayed = server_report_mut(&mut snapshot, 2);
    delayed.channels[0].delay_seconds = 3600;
    (
        delayed.gtid_variables.slave_pos,
        delayed.gtid_variables.binlog_pos,
    ) = ("0-10-100".parse().unwrap(), "0-10-100".parse().unwrap());
    assert!(
        needs_binlog_start_position(&snapshot)
            && !needs_binlog_start_position(&cluster_with_primary_service())
    );

    let log_start_after = |gtid: &str| {
        Some(Fact::Known(BinlogStart::after_gtids([gtid
            .parse()
            .unwrap()])))
    };
    server_report_mut(&mut snapshot, 1).binlog.start = log_start_after("0-10-101");
    assert!(
        move_to_db1(&snapshot)
            .unwrap_err()
            .reason()
            .contains("binary log of db-1 begins after transaction 101")
    );

    server_report_mut(&mut snapshot, 1).binlog.start =
        Some(Fact::Unknown(Why::Failed("no permission".to_owned())));
    assert!(
        move_to_db1(&snapshot)
            .unwrap_err()
            .reason()
            .contains("unknown where the binary log")
    );

    server_report_mut(&mut snapshot, 1).binlog.start = log_start_after("0-10-100");
    let primary_move = move_to_db1(&snapshot).unwrap();
    lock_server(&mut snapshot, 0);
    assert_eq!(
        remaining_step_ids(&primary_move, &snapshot).unwrap()[0],
        "follow db-1"
    );
}

#[test]
fn a_replica_that_cannot_be_promoted_can_follow() {
    let changes: [fn(&mut Server); 3] = [
        |replica| replica.channels[0].filters = vec!["Replicate_Do_DB: shop".to_owned()],
        |replica| replica.error_skipping_settings = vec!["slave_skip_errors: 1062".to_owned()],
        |replica| {
            let name = "erp".to_owned();
            let source_host = "erp.example.org".to_owned();
            replica.channels.insert(
                0,
                ReplicationChannel {
                    name,
                    source_host,
                    source_server_id: 77,
                    ..replica.channels[0].clone()
                },
            );
        },
    ];
    for change in changes {
        let mut snapshot = cluster_with_primary_service();
        change(server_report_mut(&mut snapshot, 2));
        move_to_db1(&snapshot).unwrap();
        change(server_report_mut(&mut snapshot, 1));
        assert!(matches!(
            move_to_db1(&snapshot),
            Err(PromotionObstacle::UnfitCandidate(_))
        ));
    }
}

#[test]
fn the_change_to_gtids_is_offered_only_where_it_is_safe() {
    let mut snapshot = cluster_with_primary_service();
    server_report_mut(&mut snapshot, 2).channels[0].uses_gtid = false;
    assert_eq!(replica_repair_commands(&snapshot, Ordinal::new(0)).len(), 1);

    let channel = &mut server_report_mut(&mut snapshot, 2).channels[0];
    (channel.io_thread, channel.is_relay_log_applied) = (IoThreadState::Connecting, false);
    assert_eq!(
        replica_repair_commands(&snapshot, Ordinal::new(0)),
        [],
        "the relay log would be lost"
    );

    server_report_mut(&mut snapshot, 2).channels[0].is_relay_log_applied = true;
    server_report_mut(&mut snapshot, 2).gtid_variables.slave_pos = "".parse().unwrap();
    assert_eq!(
        replica_repair_commands(&snapshot, Ordinal::new(0)),
        [],
        "everything would be applied again"
    );
}

#[test]
fn semi_sync_moves_unless_the_new_primary_has_it() {
    let mut snapshot = cluster_with_primary_service();
    let old = server_report_mut(&mut snapshot, 0);
    (
        old.semi_sync.is_enabled_as_primary,
        old.semi_sync_timeout_ms,
    ) = (true, Some(700));
    assert_eq!(
        move_to_db1(&snapshot).unwrap().semi_sync_to_copy,
        Some(SemiSyncWaitSettings {
            timeout_ms: 700,
            is_wait_point_after_sync: false
        })
    );

    server_report_mut(&mut snapshot, 1)
        .semi_sync
        .is_enabled_as_primary = true;
    assert_eq!(move_to_db1(&snapshot).unwrap().semi_sync_to_copy, None);
}

#[test]
fn a_service_may_select_the_ordinal() {
    assert_eq!(
        move_to_db1(&cluster_with_selector(POD_INDEX_LABEL, "0"))
            .unwrap()
            .primary_service_names,
        ["db-sql"]
    );
    assert!(matches!(
        move_to_db1(&cluster_with_selector(POD_INDEX_LABEL, "2")),
        Err(PromotionObstacle::NoPrimaryService(_))
    ));
}

#[test]
fn a_label_is_moved_from_wherever_that_was_interrupted() {
    let mut snapshot = cluster_with_selector("role", "master");
    let change = |ordinal, value: &str| RoleLabelChange {
        ordinal: Ordinal::new(ordinal),
        key: "role".to_owned(),
        value: Some(value.to_owned()),
    };
    let pending_changes = |snapshot: &Snapshot| {
        pending_label_changes(
            snapshot,
            RoleLabel::from_label("role", "master").as_ref(),
            Ordinal::new(0),
            Ordinal::new(1),
        )
    };

    // The pod of the primary was replaced.
    assert_eq!(pending_changes(&snapshot), [change(1, "master")]);
    let primary_move = move_to_db1(&snapshot).unwrap();
    let mut unrecognised = snapshot.clone();
    unrecognised.objects.services = Fact::Known(Vec::new());
    assert!(
        primary_move
            .repoint_services_step(&unrecognised)
            .unwrap()
            .is_some(),
        "the journal has the label"
    );

    for (ordinal, value) in [(0, "master"), (1, "slave"), (2, "slave")] {
        set_role_label(&mut snapshot, ordinal, value);
    }
    assert_eq!(
        pending_changes(&snapshot),
        [change(1, "master"), change(0, "slave")]
    );
    set_role_label(&mut snapshot, 1, "master");
    assert_eq!(
        (
            pending_changes(&snapshot),
            primary_move.services_to_repoint(&snapshot).unwrap()
        ),
        (vec![change(0, "slave")], vec!["db-sql".to_owned()])
    );

    set_role_label(&mut snapshot, 0, "slave");
    assert_eq!(
        (
            pending_changes(&snapshot),
            primary_move.services_to_repoint(&snapshot).unwrap()
        ),
        (vec![], vec![])
    );
}

#[test]
fn labels_of_other_clusters_and_of_the_whole_set_are_not_moved() {
    let mut other_cluster = cluster_with_selector("role", "primary");
    let Fact::Known(services) = &mut other_cluster.objects.services else {
        panic!("services")
    };
    services[1]
        .selector
        .insert("instance".to_owned(), "other".to_owned());

    let mut label_of_whole_set = cluster_with_selector("role", "primary");
    label_of_whole_set
        .target_workload_mut()
        .selector
        .insert("role".to_owned(), "primary".to_owned());

    for snapshot in [other_cluster, label_of_whole_set] {
        assert!(matches!(
            move_to_db1(&snapshot),
            Err(PromotionObstacle::NoPrimaryService(_))
        ));
    }
}

/// A copy of such a replica would lack rows, have no filter, and could be promoted.
#[test]
fn a_replica_with_a_filter_of_its_own_is_not_copied() {
    let mut snapshot = cluster_with_primary_service();
    server_report_mut(&mut snapshot, 2).channels[0].filters =
        vec!["Replicate_Do_DB: shop".to_owned()];
    let donor = choose_donor(
        &snapshot,
        Some(Ordinal::new(0)),
        Recipient::New(Ordinal::new(3)),
    );
    assert_eq!(donor.unwrap().0, Ordinal::new(1));
}

#[test]
fn file_positions_and_a_changed_server_id_do_not_prevent_a_switchover() {
    let mut snapshot = cluster_with_primary_service();
    for replica in [1, 2] {
        server_report_mut(&mut snapshot, replica).channels[0].uses_gtid = false;
    }
    let old = server_report_mut(&mut snapshot, 0);
    (old.server_id, old.gtid_variables.current_pos) = (777, "".parse().unwrap());

    let primary_move = move_to_db1(&snapshot).unwrap();
    lock_server(&mut snapshot, 0);
    assert_eq!(
        remaining_step_ids(&primary_move, &snapshot).unwrap()[0],
        "follow db-1"
    );
}

#[test]
fn without_log_slave_updates_no_replica_is_left_with_a_gap() {
    let mut snapshot = cluster_with_primary_service();
    server_report_mut(&mut snapshot, 1)
        .binlog
        .logs_replica_updates = false;
    let primary_move = move_to_db1(&snapshot).unwrap();

    let mut delayed = snapshot.clone();
    server_report_mut(&mut delayed, 2).channels[0].delay_seconds = 60;
    let obstacle = move_to_db1(&delayed).unwrap_err();
    assert!(obstacle.reason().contains("the delayed replica db-2"));

    // An interrupted switchover has made db-0 writable again.
    let channel = &mut server_report_mut(&mut snapshot, 2).channels[0];
    channel.source_host = channel.source_host.replacen("db-0", "db-1", 1);
    assert_eq!(
        remaining_step_ids(&primary_move, &snapshot).unwrap(),
        ["follow db-0"]
    );

    server_report_mut(&mut snapshot, 2).channels[0].gtid_io_pos = "0-10-9".parse().unwrap();
    let gtid = &mut server_report_mut(&mut snapshot, 2).gtid_variables;
    (gtid.slave_pos, gtid.binlog_pos) = ("0-10-9".parse().unwrap(), "0-10-9".parse().unwrap());
    let why = why_cannot_replicate_from(&snapshot, Ordinal::new(2), Ordinal::new(1));
    assert!(why.unwrap().contains("log_slave_updates"));
}
