use super::*;

fn at_hour(hour: i8) -> Option<Timestamp> {
    Some(format!("2026-11-20T{hour:02}:00:00Z").parse().unwrap())
}

fn backup_run(hour: i8, state: BackupRunState) -> BackupRun {
    BackupRun {
        job: format!("nightly-{hour}"),
        started_at: at_hour(hour),
        state,
    }
}

fn nightly_backup(complete: Option<(bool, &str, &str)>, runs: Vec<BackupRun>) -> OperatorBackup {
    let complete_condition = complete.map(|(holds, reason, message)| Condition {
        name: "Complete".into(),
        status: Some(holds),
        reason: reason.into(),
        message: message.into(),
        since: at_hour(9),
    });
    OperatorBackup {
        kind: BackupKind::Physical,
        name: "nightly".into(),
        uid: "1".into(),
        created_at: at_hour(0),
        schedule: Some("0 3 * * *".into()),
        is_suspended: false,
        storage_location: None,
        complete_condition,
        last_scheduled_at: None,
        last_one_off_success_at: None,
        ignores_global_priv: None,
        own_retention: None,
        time_zone: None,
        runs: Fact::Known(runs),
    }
}

#[test]
fn the_jobs_are_more_exact_than_the_condition() {
    let failed = |hour| {
        backup_run(
            hour,
            BackupRunState::Failed {
                at: at_hour(hour),
                reason: "BackoffLimitExceeded".into(),
            },
        )
    };
    let good = |hour| backup_run(hour, BackupRunState::Succeeded { at: at_hour(hour) });
    let shown_complete = Some((true, "JobFailed", "Failed"));
    for (complete, runs, success, fails) in [
        (
            Some((true, "JobComplete", "Success")),
            vec![],
            at_hour(9),
            false,
        ),
        (
            Some((true, "JobComplete", "Success")),
            vec![good(3), good(4)],
            at_hour(4),
            false,
        ),
        (
            Some((true, "JobComplete", "Success")),
            vec![good(3), failed(5)],
            at_hour(3),
            true,
        ),
        (shown_complete, vec![failed(5)], None, true),
        (shown_complete, vec![], None, true),
        // One retained failed job keeps the condition at Failed although later ones succeeded.
        (shown_complete, vec![failed(3), good(4)], at_hour(4), false),
        (
            Some((false, "CronJobScheduled", "Failed")),
            vec![],
            None,
            true,
        ),
        (
            Some((false, "Failed", "MariaDB not ready")),
            vec![],
            None,
            false,
        ),
        (
            Some((false, "JobRunning", "Running")),
            vec![backup_run(3, BackupRunState::Running)],
            None,
            false,
        ),
        (None, vec![], None, false),
    ] {
        let backup = nightly_backup(complete, runs);
        assert_eq!(
            (
                backup.last_success(),
                backup.last_failure_time_and_reason().is_some()
            ),
            (success, fails),
            "{backup:?}"
        );
    }
}
