use super::*;
use crate::engine::decision::Plan;
use diagnose::report::refusal::Refusal;
use model::cluster::folders::FolderContents;
use model::fact::Fact;
use model::testing::{
    galera_from_statuses, healthy_galera, healthy_replication, make_unresponsive, noon,
    operator_managed_replication, operator_view_mut, physical_backup_of_db_1, server_report_mut,
    single_server_snapshot,
};

fn try_begin_restore(snapshot: &Snapshot) -> Result<(Memo, PhysicalRestore), Refusal> {
    let restore_point = RestorePoint {
        backup_location: "pvc/backups/monday".to_owned(),
        backup: physical_backup_of_db_1(),
        replay_binlogs_until: None,
    };
    let request = PhysicalRestoreRequest {
        sub_path_digest: None,
        backup_argument: restore_point.backup_location.clone(),
        restore_point,
        member_count: None,
        new_state_uuid: Uuid::from_u128(99),
        peer_stateful_set: None,
    };

    match PhysicalRestore::begin(&request, snapshot, None).unwrap() {
        BeginDecision::Begin(memo, restore) => Ok((*memo, restore)),
        BeginDecision::Refuse(refusal) => Err(refusal),
        other => panic!("{other:?}"),
    }
}

/// The debug form of the refusal, with its code, summary and evidence.
fn refusal_text(snapshot: &Snapshot) -> String {
    format!("{:?}", try_begin_restore(snapshot).unwrap_err())
}

fn planned_steps(restore: &PhysicalRestore, snapshot: &Snapshot, memo: &Memo) -> Vec<Step> {
    match restore.decide(snapshot, memo).unwrap() {
        Decision::Proceed(plan) => plan.steps,
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_backup_is_proven_before_the_stop_and_the_old_data_is_archived_before_it_is_replaced() {
    for snapshot in [healthy_galera(), healthy_replication()] {
        let (memo, restore) = try_begin_restore(&snapshot).unwrap();
        let steps = planned_steps(&restore, &snapshot, &memo);
        let order = [
            "stage the backup",
            "create PVCs",
            "stop every pod",
            "archive the data",
            "replace the data",
            "start on the new data",
        ];

        let positions = order.map(|id| steps.iter().position(|step| step.id == id).unwrap());
        assert!(positions.is_sorted(), "{positions:?}");
        assert_eq!(
            steps.iter().position(|step| step.is_irreversible),
            Some(positions[if restore.is_galera() { 2 } else { 4 }])
        );
        assert!(
            Plan {
                steps,
                ..Plan::default()
            }
            .discards_data()
        );
    }
}

#[test]
fn without_a_server_the_confirmed_plan_covers_the_kind_that_the_files_show() {
    let lone_galera = galera_from_statuses(&[model::testing::HEALTHY_STATUSES[0]]);
    for (mut snapshot, is_galera) in [
        (healthy_galera(), true),
        (lone_galera, true),
        (healthy_replication(), false),
        (single_server_snapshot(), false),
    ] {
        let files = snapshot
            .members
            .iter()
            .map(|(ordinal, member)| (*ordinal, member.data_dir.as_result().unwrap().clone()))
            .collect();
        let down = Why::NotRunning("CrashLoopBackOff".to_owned());
        for member in snapshot.members.values_mut() {
            (member.server, member.data_dir) =
                (Fact::Unknown(down.clone()), Fact::Unknown(down.clone()));
        }
        snapshot
            .target_workload_mut()
            .pod_layout
            .galera_indicators
            .clear();

        let (mut memo, mut restore) = try_begin_restore(&snapshot).unwrap();
        assert!(!restore.is_galera());
        let confirmed = Plan {
            steps: planned_steps(&restore, &snapshot, &memo),
            ..Plan::default()
        };

        snapshot.members.clear();
        snapshot.target_workload_mut().replicas = 0;
        (
            memo.expected_ordinal_ranges,
            memo.volume_read_results.generation_when_read,
        ) = (
            vec![memo.original_ordinal_range.with_replicas(0)],
            Some(snapshot.target_workload().generation),
        );
        restore.record_state_files(&files);
        assert_eq!(restore.is_galera(), is_galera);
        let plan_after_reading = Plan {
            steps: planned_steps(&restore, &snapshot, &memo),
            ..Plan::default()
        };
        assert_eq!(plan_after_reading.steps[0].id, "archive the data");
        assert!(
            plan_after_reading.is_covered_by_confirmed_plan(&confirmed),
            "{plan_after_reading:#?}"
        );
        assert!(
            plan_after_reading
                .steps
                .iter()
                .all(|step| !step.description.full.contains("Galera")),
            "{plan_after_reading:#?}"
        );
    }
}

#[test]
fn data_on_which_servers_may_have_run_since_is_archived_again_under_another_name() {
    let mut snapshot = healthy_replication();
    let (mut memo, mut restore) = try_begin_restore(&snapshot).unwrap();
    snapshot.target_workload_mut().replicas = 0;
    memo.expected_ordinal_ranges = vec![memo.original_ordinal_range.with_replicas(0)];
    (
        restore.phase,
        restore.old_data_archive_count,
        memo.volume_read_results.generation_when_read,
    ) = (
        PhysicalRestorePhase::OldDataArchived,
        1,
        Some(snapshot.target_workload().generation),
    );
    snapshot
        .members
        .values_mut()
        .for_each(|member| member.pod.as_mut().unwrap().deletion_timestamp = Some(noon()));

    assert!(
        matches!(restore.decide(&snapshot, &memo), Ok(Decision::Wait { .. })),
        "a pod is still stopping"
    );

    snapshot.members.clear();
    assert_eq!(
        planned_steps(&restore, &snapshot, &memo)[0].id,
        "replace the data"
    );

    snapshot.target_workload_mut().generation += 2;
    snapshot.target_workload_mut().observed_generation += 2;
    let archive = PhysicalRestoreAction::ArchiveOldData {
        file: "data-2".to_owned(),
    };
    assert!(
        matches!(&planned_steps(&restore, &snapshot, &memo)[1].action, Action::PhysicalRestoreStep { action, .. } if *action == archive)
    );
}

#[test]
fn servers_that_would_not_work_with_the_files_are_refused() {
    let refusal_after = |change: fn(&mut Snapshot)| {
        let mut snapshot = healthy_replication();
        change(&mut snapshot);
        refusal_text(&snapshot)
    };

    assert!(
        refusal_after(|snapshot| server_report_mut(snapshot, 1).version = "12.3.1".parse().unwrap())
            .contains("db-1 runs 12.3.1")
    );
    assert!(
        refusal_after(|snapshot| (0..3).for_each(|ordinal| make_unresponsive(snapshot, ordinal)))
            .contains("may serve clients")
    );
    assert!(
        refusal_after(|snapshot| snapshot.target_workload_mut().replicas = 0)
            .contains("--replicas")
    );
    assert!(
        refusal_after(|snapshot| server_report_mut(snapshot, 0).has_case_insensitive_names = true)
            .contains("lower_case_table_names")
    );
    assert!(
        refusal_after(|snapshot| server_report_mut(snapshot, 2).channels[0].delay_seconds = 60)
            .contains("delayed")
    );
    assert!(
        refusal_after(|snapshot| drop(
            server_report_mut(snapshot, 0)
                .folders
                .insert(FolderContents::BinaryLogs, "/var/lib/mysql/logs".to_owned())
        ))
        .contains("/logs")
    );
    assert!(
        refusal_after(|snapshot| (1..3)
            .for_each(|ordinal| server_report_mut(snapshot, ordinal).channels.clear()))
        .contains("one primary")
    );
}

#[test]
fn a_binary_log_in_innodb_and_a_standby_are_refused() {
    let mut in_innodb = healthy_replication();
    server_report_mut(&mut in_innodb, 0).binlog.is_in_innodb = true;
    assert!(refusal_text(&in_innodb).contains("use --method logical"));

    let mut standby = healthy_galera();
    server_report_mut(&mut standby, 0).channels = server_report_mut(&mut healthy_replication(), 1)
        .channels
        .clone();
    assert!(refusal_text(&standby).contains("MDB806"));
}

#[test]
fn the_plan_warns_that_the_operator_stops_archiving_binary_logs() {
    let mut snapshot = operator_managed_replication();
    let warns = |snapshot: &Snapshot| {
        try_begin_restore(snapshot)
            .unwrap()
            .1
            .plan_notes(snapshot)
            .iter()
            .any(|note| note.contains("PointInTimeRecovery pitr"))
    };
    assert!(!warns(&snapshot));

    operator_view_mut(&mut snapshot)
        .spec
        .point_in_time_recovery_ref = Some("pitr".to_owned());
    assert!(warns(&snapshot));
}
