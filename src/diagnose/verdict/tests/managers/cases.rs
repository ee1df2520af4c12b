use model::operator::MaintenanceMode;

use super::*;
use crate::report::rules::{backup, managers as rule};

pub fn manager_cases() -> Vec<RuleCase> {
    [
        operator_cases(),
        primary_cases(),
        leftover_cases(),
        backup_cases(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn operator_cases() -> Vec<RuleCase> {
    vec![
        RuleCase {
            rule: &rule::SUSPENDED,
            base: managed_replication,
            trigger: |snapshot| operator_view_mut(snapshot).spec.is_suspended = true,
            near_miss: no_change,
        },
        RuleCase {
            rule: &rule::STOPPED,
            base: managed_replication,
            trigger: |snapshot| {
                let message = "Error reconciling Spec: admission webhook \"v\" denied the request: replicas must be > 1";
                set_condition(snapshot, "Ready", false, "Failed", message, 1);
            },
            near_miss: |snapshot| {
                set_condition(
                    snapshot,
                    "Ready",
                    false,
                    "Failed",
                    "Error reconciling SQL: Grant not found",
                    1,
                );
            },
        },
        RuleCase {
            rule: &rule::STEP_FAILS,
            base: managed_replication,
            trigger: |snapshot| {
                set_condition(
                    snapshot,
                    "Ready",
                    false,
                    "Failed",
                    "Error reconciling Replication: timeout",
                    300,
                );
            },
            near_miss: |snapshot| {
                set_condition(
                    snapshot,
                    "Ready",
                    false,
                    "Failed",
                    "Error reconciling SQL: Grant not found",
                    1,
                );
            },
        },
        RuleCase {
            rule: &rule::BLOCKED,
            base: managed_replication,
            trigger: fail_scale_out,
            near_miss: |snapshot| scale_out(snapshot, 30),
        },
        RuleCase {
            rule: &rule::ARCHIVE_FAILS,
            base: managed_replication,
            trigger: fail_archiving,
            near_miss: |snapshot| {
                set_condition(
                    snapshot,
                    "BinlogsArchived",
                    true,
                    "ArchiveBinlogs",
                    "Archived binlogs",
                    30,
                );
            },
        },
        RuleCase {
            rule: &rule::BLOCKED,
            base: managed_replication,
            trigger: fail_scale_out,
            near_miss: fail_archiving,
        },
        RuleCase {
            rule: &rule::MAINTENANCE_BLOCKS_CLIENTS,
            base: managed_replication,
            trigger: |snapshot| set_maintenance(snapshot, false, true),
            near_miss: |snapshot| set_maintenance(snapshot, false, false),
        },
        RuleCase {
            rule: &rule::MAINTENANCE,
            base: managed_replication,
            trigger: |snapshot| {
                set_maintenance(snapshot, true, true);
                operator_view_mut(snapshot).spec.is_suspended = true;
            },
            near_miss: |snapshot| set_maintenance(snapshot, true, false),
        },
        // No advice is given that the operator would undo within 10 s.
        RuleCase {
            rule: &crate::report::rules::replication::PRIMARY_READ_ONLY,
            base: managed_replication,
            trigger: |snapshot| {
                (0..3).for_each(|ordinal| server_report_mut(snapshot, ordinal).read_only = true);
            },
            near_miss: |snapshot| {
                (0..3).for_each(|ordinal| server_report_mut(snapshot, ordinal).read_only = true);
                set_maintenance(snapshot, false, true);
            },
        },
        RuleCase {
            rule: &rule::FORCED_BOOTSTRAP_LEFT,
            base: managed_galera,
            trigger: force_bootstrap,
            near_miss: |snapshot| {
                force_bootstrap(snapshot);
                set_galera_not_ready(snapshot);
            },
        },
        RuleCase {
            rule: &rule::FORCED_BOOTSTRAP_PENDING,
            base: managed_galera,
            trigger: |snapshot| {
                force_bootstrap(snapshot);
                set_galera_not_ready(snapshot);
            },
            near_miss: force_bootstrap,
        },
        RuleCase {
            rule: &rule::RECOVERING,
            base: managed_galera,
            trigger: set_galera_not_ready,
            // The status is kept after the recovery has ended.
            near_miss: |snapshot| {
                operator_view_mut(snapshot).status.recovery =
                    Some(model::operator::GaleraRecovery::default());
            },
        },
        RuleCase {
            rule: &rule::MISLEADING_READY,
            base: managed_galera,
            trigger: disconnect_last_member,
            near_miss: |snapshot| {
                disconnect_last_member(snapshot);
                set_condition(
                    snapshot,
                    "Ready",
                    false,
                    "GaleraNotReady",
                    "Galera not ready",
                    30,
                );
            },
        },
        RuleCase {
            rule: &rule::UPDATE_PAUSED,
            base: managed_replication,
            trigger: |snapshot| hold_rollout(snapshot, "RollingUpdate", 60),
            near_miss: |snapshot| hold_rollout(snapshot, "ReplicasFirstPrimaryLast", 60),
        },
        RuleCase {
            rule: &rule::ROLLOUT_STUCK,
            base: managed_replication,
            trigger: |snapshot| hold_rollout(snapshot, "ReplicasFirstPrimaryLast", 1200),
            near_miss: |snapshot| hold_rollout(snapshot, "ReplicasFirstPrimaryLast", 60),
        },
        RuleCase {
            rule: &rule::REPLICAS_DIFFER,
            base: managed_replication,
            trigger: |snapshot| operator_view_mut(snapshot).spec.replicas = 2,
            near_miss: no_change,
        },
        RuleCase {
            rule: &rule::DELETED,
            base: managed_replication,
            trigger: |snapshot| operator_view_mut(snapshot).deletion_timestamp = Some(time_at(-5)),
            near_miss: no_change,
        },
        RuleCase {
            rule: &rule::NOT_OWNED,
            base: managed_replication,
            trigger: |snapshot| managing_operator_mut(snapshot).owns_stateful_set = false,
            near_miss: no_change,
        },
        RuleCase {
            rule: &rule::STARTS_WRITABLE,
            base: managed_replication,
            trigger: |snapshot| start_writable(snapshot, 1),
            near_miss: |snapshot| {
                start_writable(snapshot, 1);
                operator_view_mut(snapshot).spec.is_suspended = true;
            },
        },
        RuleCase {
            rule: &rule::RECOVERY_CHOICE,
            base: managed_galera,
            trigger: |snapshot| set_agent_version(snapshot, "26.6.0"),
            near_miss: |snapshot| set_agent_version(snapshot, "26.10.0"),
        },
        // The version of the operator counts, not that of its agents.
        RuleCase {
            rule: &rule::RECOVERY_CHOICE,
            base: managed_galera,
            trigger: |snapshot| set_operator_version(snapshot, "26.6.0"),
            near_miss: |snapshot| {
                set_agent_version(snapshot, "26.6.0");
                set_operator_version(snapshot, "26.10.1");
            },
        },
        RuleCase {
            rule: &rule::SWITCHOVER_BUGS,
            base: managed_replication,
            trigger: |snapshot| set_agent_version(snapshot, "25.10.4"),
            near_miss: |snapshot| set_agent_version(snapshot, "main"),
        },
        RuleCase {
            rule: &rule::CERTIFICATE_EXPIRING,
            base: managed_replication,
            trigger: |snapshot| set_certificate_expiry(snapshot, 3 * 86_400),
            near_miss: |snapshot| set_certificate_expiry(snapshot, 30 * 86_400),
        },
        RuleCase {
            rule: &rule::CERTIFICATE_EXPIRED,
            base: managed_replication,
            trigger: |snapshot| set_certificate_expiry(snapshot, -1),
            near_miss: |snapshot| set_certificate_expiry(snapshot, 3 * 86_400),
        },
    ]
}

fn primary_cases() -> Vec<RuleCase> {
    vec![
        RuleCase {
            rule: &rule::PRIMARY_DIFFERS,
            base: managed_replication,
            trigger: |snapshot| {
                operator_view_mut(snapshot).status.current_primary = Some("db-1".into());
            },
            near_miss: |snapshot| {
                operator_view_mut(snapshot).status.current_primary = Some("db-1".into());
                set_condition(
                    snapshot,
                    "PrimarySwitched",
                    false,
                    "SwitchPrimary",
                    "Switching primary to 'db-0'",
                    5,
                );
            },
        },
        RuleCase {
            rule: &rule::PRIMARY_NOT_SERVING,
            base: managed_galera,
            trigger: |snapshot| crash_loop(snapshot, 0, "Error", 1),
            near_miss: |snapshot| crash_loop(snapshot, 1, "Error", 1),
        },
        RuleCase {
            rule: &rule::SWITCHING,
            base: managed_replication,
            trigger: |snapshot| switch_primary(snapshot, 5),
            near_miss: |snapshot| {
                set_condition(
                    snapshot,
                    "PrimarySwitched",
                    true,
                    "SwitchPrimary",
                    "Switchover complete",
                    5,
                );
            },
        },
        RuleCase {
            rule: &rule::SWITCHOVER_HANGS,
            base: managed_replication,
            trigger: |snapshot| switch_primary(snapshot, 90),
            near_miss: |snapshot| switch_primary(snapshot, 5),
        },
        RuleCase {
            rule: &rule::SWITCHOVER_PENDING,
            base: managed_replication,
            trigger: |snapshot| {
                operator_view_mut(snapshot).spec.primary_index = Some(Ordinal::new(2));
            },
            near_miss: no_change,
        },
        RuleCase {
            rule: &rule::ROLE_LABEL,
            base: healthy_replication,
            trigger: |snapshot| set_role_label(snapshot, 1, "primary"),
            near_miss: |snapshot| {
                set_role_label(snapshot, 0, "master");
                set_role_label(snapshot, 1, "Replica");
            },
        },
        RuleCase {
            rule: &rule::PRIMARY_SERVICE,
            base: managed_galera,
            trigger: |snapshot| add_primary_service(snapshot, "db-2"),
            near_miss: |snapshot| add_primary_service(snapshot, "db-0"),
        },
    ]
}

fn leftover_cases() -> Vec<RuleCase> {
    vec![
        RuleCase {
            rule: &rule::LEFTOVER_BACKUP_CLAIM,
            base: managed_replication,
            trigger: add_scale_out_claim,
            near_miss: |snapshot| {
                add_scale_out_claim(snapshot);
                scale_out(snapshot, 5);
            },
        },
        RuleCase {
            rule: &rule::SCALE_OUT_HANGS,
            base: managed_replication,
            trigger: |snapshot| {
                add_scale_out_claim(snapshot);
                scale_out(snapshot, 400);
            },
            near_miss: |snapshot| scale_out(snapshot, 30),
        },
        RuleCase {
            rule: &rule::OLD_CLAIMS,
            base: managed_replication,
            trigger: |snapshot| add_claim(snapshot, "data-db-3"),
            near_miss: |snapshot| add_claim(snapshot, "data-db-3x"),
        },
    ]
}

/// Makes the operator's archive end `ahead` transactions after the primary's newest one.
fn archive_logs(snapshot: &mut Snapshot, ahead: u64) {
    let mut archived = server_report_mut(snapshot, 0).gtid_variables.binlog_pos.0[&0];
    archived.sequence += ahead;
    operator_view_mut(snapshot).spec.point_in_time_recovery_ref = Some("pitr".to_owned());
    operator_view_mut(snapshot).status.last_archived_gtid = Some(archived);
}

fn backup_cases() -> Vec<RuleCase> {
    vec![
        RuleCase {
            rule: &backup::ARCHIVE_AHEAD,
            base: managed_replication,
            trigger: |snapshot| archive_logs(snapshot, 1),
            near_miss: |snapshot| archive_logs(snapshot, 0),
        },
        RuleCase {
            rule: &backup::NO_BACKUPS,
            base: managed_galera,
            trigger: |snapshot| managing_operator_mut(snapshot).backups = Fact::Known(vec![]),
            near_miss: no_change,
        },
        RuleCase {
            rule: &backup::FAILED,
            base: managed_galera,
            trigger: fail_backup,
            near_miss: |snapshot| {
                fail_backup(snapshot);
                backup_of(snapshot).is_suspended = true;
            },
        },
        RuleCase {
            rule: &backup::FAILED_SHOWN_COMPLETE,
            base: managed_galera,
            trigger: fail_backup,
            near_miss: |snapshot| {
                fail_backup(snapshot);
                backup_of(snapshot).complete_condition = Some(new_condition(
                    "Complete",
                    false,
                    "JobFailed",
                    "Failed",
                    3600,
                ));
            },
        },
        RuleCase {
            rule: &backup::LATE,
            base: managed_galera,
            trigger: |snapshot| {
                let done = time_at(-50 * 3600);
                let state = BackupRunState::Succeeded { at: Some(done) };
                backup_of(snapshot).runs = Fact::Known(vec![BackupRun {
                    job: "nightly-1".into(),
                    started_at: Some(done),
                    state,
                }]);
            },
            // The same cluster with an invalid schedule.
            near_miss: |snapshot| {
                backup_of(snapshot).runs = Fact::Known(vec![]);
                backup_of(snapshot).schedule = Some("@every 1h".into());
            },
        },
        RuleCase {
            rule: &backup::WAITS_FOR_READY,
            base: managed_galera,
            trigger: |snapshot| {
                backup_of(snapshot).complete_condition = Some(new_condition(
                    "Complete",
                    false,
                    "Failed",
                    "MariaDB not ready",
                    60,
                ));
            },
            near_miss: no_change,
        },
    ]
}

fn fail_scale_out(snapshot: &mut Snapshot) {
    set_condition(
        snapshot,
        "ScaledOut",
        false,
        "ScaleOutError",
        "Scale out error: storage PVCs already exist",
        30,
    );
    set_condition(
        snapshot,
        "Ready",
        false,
        "ScaleOutError",
        "Scale out error: storage PVCs already exist",
        30,
    );
}

fn fail_archiving(snapshot: &mut Snapshot) {
    for name in ["BinlogsArchived", "Ready"] {
        set_condition(
            snapshot,
            name,
            false,
            "ArchiveBinlogsError",
            "Error archiving binlogs: access denied",
            30,
        );
    }
}

#[test]
fn a_failing_log_archive_does_not_block_the_operator() {
    let mut snapshot = managed_replication();
    let busy_reasons = |snapshot: &Snapshot| {
        crate::manager::conditions::operator_busy_reasons(
            snapshot,
            snapshot.mariadb_object().unwrap(),
        )
    };
    let before = busy_reasons(&snapshot);
    fail_archiving(&mut snapshot);
    assert_eq!(busy_reasons(&snapshot), before);
    let findings = crate::verdict::compute_verdict(&snapshot).findings;
    assert!(
        findings
            .iter()
            .all(|finding| finding.rule != &rule::BLOCKED)
    );
}

fn set_maintenance(snapshot: &mut Snapshot, is_cordoned: bool, read_only: bool) {
    operator_view_mut(snapshot).spec.maintenance = Some(MaintenanceMode {
        is_cordoned,
        drains_connections: true,
        read_only,
    });
}
