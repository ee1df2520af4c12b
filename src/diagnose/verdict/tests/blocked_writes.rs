use crate::report::command::Verb;
use crate::report::rules::sessions as rule;
use crate::verdict::{ClusterState, compute_verdict_ignoring_sessions};
use model::cluster::sessions::testing::*;
use model::testing::{
    healthy_galera, healthy_replication, server_report_mut, single_server_snapshot,
};

use super::*;

/// Makes a writer of db-0 wait in `state`, beside an idle session.
fn wait_in(snapshot: &mut Snapshot, state: &str, seconds: u64) {
    set_sessions(
        snapshot,
        0,
        [idle(1, 30), running(2, seconds, state, INSERT)],
    );
}

fn wait_for_row(snapshot: &mut Snapshot, holder_idle_seconds: u64) {
    let holder = idle(1, holder_idle_seconds).in_transaction(1);
    set_sessions(snapshot, 0, [holder]).add_row_lock_wait(2, 3, 1);
}

pub(super) fn blocked_write_cases() -> Vec<RuleCase> {
    vec![
        RuleCase {
            rule: &rule::ROW_LOCK_WAIT,
            base: single_server_snapshot,
            trigger: |snapshot| wait_for_row(snapshot, 10),
            near_miss: |snapshot| wait_for_row(snapshot, 4),
        },
        RuleCase {
            rule: &rule::TABLE_LOCK_WAIT,
            base: single_server_snapshot,
            trigger: |snapshot| wait_in(snapshot, METADATA_LOCK, 5),
            near_miss: |snapshot| wait_in(snapshot, METADATA_LOCK, 4),
        },
        RuleCase {
            rule: &rule::GLOBAL_LOCK_WAIT,
            base: healthy_replication,
            trigger: |snapshot| wait_in(snapshot, BACKUP_LOCK, 10),
            // A backup of a replica delays only replication.
            near_miss: |snapshot| {
                let mut thread = running(2, 60, BACKUP_LOCK, INSERT).of_applier();
                thread.command = "Slave_SQL".to_owned();
                set_sessions(snapshot, 1, [idle(1, 60), thread]);
            },
        },
        RuleCase {
            rule: &rule::COMMIT_WAIT,
            base: single_server_snapshot,
            trigger: |snapshot| wait_in(snapshot, "Commit", 10),
            near_miss: |snapshot| wait_in(snapshot, "Updating", 600),
        },
        RuleCase {
            rule: &rule::GALERA_DDL_WAIT,
            base: healthy_galera,
            trigger: |snapshot| {
                let ddl = running(1, 60, "altering table", "ALTER TABLE big FORCE");
                set_sessions(snapshot, 0, [ddl, running(2, 10, CERTIFICATION, INSERT)]);
            },
            near_miss: |snapshot| {
                set_sessions(
                    snapshot,
                    0,
                    [running(1, 60, "altering table", "ALTER TABLE big FORCE")],
                );
            },
        },
        RuleCase {
            rule: &rule::SEMI_SYNC_WAIT,
            base: healthy_replication,
            trigger: |snapshot| wait_in(snapshot, SEMI_SYNC, 10),
            near_miss: |snapshot| wait_in(snapshot, SEMI_SYNC, 9),
        },
    ]
}

#[test]
fn operations_do_not_see_waiting_clients() {
    for case in blocked_write_cases() {
        let mut snapshot = (case.base)();
        let before = compute_verdict(&snapshot);
        (case.trigger)(&mut snapshot);

        assert_ne!(compute_verdict(&snapshot).state, ClusterState::Healthy);
        assert_eq!(compute_verdict_ignoring_sessions(&snapshot), before);
    }
}

#[test]
fn a_blocked_applier_explains_the_commits_of_other_members() {
    let mut snapshot = healthy_galera();
    wait_in(&mut snapshot, CERTIFICATION, 20);
    let applier = running(2, 21, METADATA_LOCK, INSERT).of_applier();
    set_sessions(
        &mut snapshot,
        1,
        [idle(1, 22).holding_lock_tables(), applier],
    );

    assert_eq!(warning_codes(&snapshot), ["MDB191"]);
    let finding = &compute_verdict(&snapshot).findings[0];
    assert!(
        finding.evidence[0].value.starts_with("unknown")
            && finding.evidence[1].value.starts_with("db-1:1 "),
        "{finding:?}"
    );
    assert_eq!(
        finding.next_commands[0],
        Verb::Kill.command("db --blockers")
    );
}

#[test]
fn a_missing_acknowledgement_leads_to_the_replica() {
    let mut snapshot = healthy_replication();
    wait_in(&mut snapshot, SEMI_SYNC, 20);
    server_report_mut(&mut snapshot, 1)
        .semi_sync
        .is_enabled_as_replica = false;

    let command = format!(
        "{:?}",
        compute_verdict(&snapshot).findings[0].next_commands[0]
    );
    assert!(
        command.contains("db-1") && command.contains("slave_enabled=ON"),
        "{command}"
    );
}

#[test]
fn a_commit_that_a_replica_has_without_an_acknowledgement_is_released() {
    let mut snapshot = healthy_replication();
    wait_in(&mut snapshot, SEMI_SYNC, 20);
    let written = server_report_mut(&mut snapshot, 0)
        .gtid_variables
        .binlog_pos
        .clone();
    let replica = server_report_mut(&mut snapshot, 1);
    replica.semi_sync.is_enabled_as_replica = true;
    replica.channels[0].gtid_io_pos = written;

    let commands = &compute_verdict(&snapshot).findings[0].next_commands;
    let command = format!("{:?}", commands[0]);
    assert!(
        command.contains("db-0") && command.contains("master_enabled=ON"),
        "{command}"
    );
}

#[test]
fn blocked_writers_are_the_headline() {
    for mut snapshot in [
        single_server_snapshot(),
        healthy_replication(),
        healthy_galera(),
    ] {
        wait_for_row(&mut snapshot, 10);
        let verdict = compute_verdict(&snapshot);

        assert_eq!(verdict.overview, None);
        assert_eq!(
            verdict.headline,
            format!("Degraded: {}", verdict.findings[0].summary)
        );
    }
}
