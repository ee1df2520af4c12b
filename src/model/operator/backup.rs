//! `Backup` and `PhysicalBackup` objects, and the jobs they have run.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::Condition;
use crate::model::fact::Fact;
use crate::model::schedule::is_overdue;

/// One backup object of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OperatorBackup {
    pub kind: BackupKind,
    pub name: String,
    pub uid: String,
    pub created: Option<Timestamp>,
    /// `spec.schedule.cron`; `None`: it runs once.
    pub schedule: Option<String>,
    /// `spec.schedule.suspend`: a template, or switched off.
    pub suspended: bool,
    /// Where its files are, as `backup list` accepts it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<String>,
    /// Condition `Complete`. Up to 26.6 it is `True` also when the job has failed; only its reason shows that.
    pub complete: Option<Condition>,
    /// `status.lastScheduleTime` of a `PhysicalBackup`: begun, not done.
    pub last_scheduled: Option<Timestamp>,
    /// When a temporary copy of it last made a backup. The copy was deleted with its Job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy_succeeded: Option<Timestamp>,
    /// The jobs of it that still exist; Kubernetes keeps a few. A volume snapshot has none.
    pub runs: Fact<Vec<BackupRun>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum BackupKind {
    /// `Backup`: a dump.
    Logical,
    /// `PhysicalBackup`: mariadb-backup or a volume snapshot.
    Physical,
}

impl BackupKind {
    /// The kind of the object.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Logical => "Backup",
            Self::Physical => "PhysicalBackup",
        }
    }

    /// The plural name of its resource.
    #[must_use]
    pub const fn resource(self) -> &'static str {
        match self {
            Self::Logical => "backups",
            Self::Physical => "physicalbackups",
        }
    }
}

/// One job of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupRun {
    pub job: String,
    pub started: Option<Timestamp>,
    pub end: RunEnd,
}

/// How a job ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RunEnd {
    Running,
    Succeeded { at: Option<Timestamp> },
    Failed { at: Option<Timestamp>, why: String },
}

impl OperatorBackup {
    /// When it last succeeded, by its jobs or, if none exists any more, by its condition. This only shows that a file was written, not that
    /// it can be restored.
    #[must_use]
    pub fn last_success(&self) -> Option<Timestamp> {
        let by_jobs = self.jobs().iter().filter_map(|run| match run.end {
            RunEnd::Succeeded { at } => at,
            RunEnd::Running | RunEnd::Failed { .. } => None,
        });
        let own = by_jobs.max().or_else(|| {
            let condition = self
                .complete
                .as_ref()
                .filter(|condition| condition.holds == Some(true) && !condition.says_failed())?;
            condition.since.filter(|_| self.jobs().is_empty())
        });
        own.max(self.copy_succeeded)
    }

    /// The newest run or, where no job is left, the condition, if it failed: when, and why.
    #[must_use]
    pub fn last_failure(&self) -> Option<(Option<Timestamp>, String)> {
        let newest = self
            .jobs()
            .iter()
            .filter(|run| run.end != RunEnd::Running)
            .max_by_key(|run| run.started);
        match newest.map(|run| &run.end) {
            Some(RunEnd::Failed { at, why }) => Some((*at, why.clone())),
            Some(_) => None,
            None => {
                let condition = self
                    .complete
                    .as_ref()
                    .filter(|condition| condition.says_failed())?;
                Some((condition.since, condition.to_string()))
            }
        }
    }
}

impl OperatorBackup {
    /// Whether it is scheduled, and has had no success for more than two intervals. A failure is reported as such.
    #[must_use]
    pub fn is_late(&self, now: Timestamp) -> bool {
        let is_idle =
            self.runs.known().is_ok() && !self.is_running() && self.last_failure().is_none();
        let since = self.last_success().or(self.created);
        is_idle
            && self
                .schedule
                .as_deref()
                .zip(since)
                .is_some_and(|(cron, since)| is_overdue(cron, since, now))
    }

    #[must_use]
    pub fn is_running(&self) -> bool {
        self.jobs().iter().any(|run| run.end == RunEnd::Running)
    }

    fn jobs(&self) -> &[BackupRun] {
        self.runs.known().map_or(&[], Vec::as_slice)
    }
}

impl Condition {
    /// Whether a condition `Complete` reports a failure, whatever its status: up to 26.6 a failed job is shown as
    /// `True` with the reason `JobFailed`, and a failed scheduled dump with a wrong reason and the message `Failed`.
    #[must_use]
    pub fn says_failed(&self) -> bool {
        (self.reason.ends_with("Failed") || self.message == "Failed") && !self.waits_for_ready()
    }

    /// Whether a backup has not begun because the operator does not call the cluster ready.
    #[must_use]
    pub fn waits_for_ready(&self) -> bool {
        self.holds == Some(false) && self.message.contains("MariaDB not ready")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(hour: i8) -> Option<Timestamp> {
        Some(format!("2026-11-20T{hour:02}:00:00Z").parse().unwrap())
    }

    fn run(hour: i8, end: RunEnd) -> BackupRun {
        BackupRun {
            job: format!("nightly-{hour}"),
            started: at(hour),
            end,
        }
    }

    fn backup(complete: Option<(bool, &str, &str)>, runs: Vec<BackupRun>) -> OperatorBackup {
        let complete = complete.map(|(holds, reason, message)| Condition {
            name: "Complete".into(),
            holds: Some(holds),
            reason: reason.into(),
            message: message.into(),
            since: at(9),
        });
        OperatorBackup {
            kind: BackupKind::Physical,
            name: "nightly".into(),
            uid: "1".into(),
            created: at(0),
            schedule: Some("0 3 * * *".into()),
            suspended: false,
            storage: None,
            complete,
            last_scheduled: None,
            copy_succeeded: None,
            runs: Fact::Known(runs),
        }
    }

    #[test]
    fn the_jobs_are_more_exact_than_the_condition() {
        let failed = |hour| {
            run(
                hour,
                RunEnd::Failed {
                    at: at(hour),
                    why: "BackoffLimitExceeded".into(),
                },
            )
        };
        let good = |hour| run(hour, RunEnd::Succeeded { at: at(hour) });
        let shown_complete = Some((true, "JobFailed", "Failed"));
        for (complete, runs, success, fails) in [
            (Some((true, "JobComplete", "Success")), vec![], at(9), false),
            (
                Some((true, "JobComplete", "Success")),
                vec![good(3), good(4)],
                at(4),
                false,
            ),
            (
                Some((true, "JobComplete", "Success")),
                vec![good(3), failed(5)],
                at(3),
                true,
            ),
            (shown_complete, vec![failed(5)], None, true),
            (shown_complete, vec![], None, true),
            // One retained failed job keeps the condition at Failed although later ones succeeded.
            (shown_complete, vec![failed(3), good(4)], at(4), false),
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
                vec![run(3, RunEnd::Running)],
                None,
                false,
            ),
            (None, vec![], None, false),
        ] {
            let backup = backup(complete, runs);
            assert_eq!(
                (backup.last_success(), backup.last_failure().is_some()),
                (success, fails),
                "{backup:?}"
            );
        }
    }
}
