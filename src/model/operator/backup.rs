//! `Backup` and `PhysicalBackup` objects, and the jobs they have run.

use jiff::Timestamp;

use super::Condition;
use crate::fact::Fact;
use crate::schedules::is_overdue;

/// A `Backup` or `PhysicalBackup` object of mariadb-operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperatorBackup {
    pub kind: BackupKind,
    pub name: String,
    pub uid: String,
    pub created_at: Option<Timestamp>,
    /// The backup's cron schedule (`spec.schedule.cron`). `None` if the backup runs once.
    pub schedule: Option<String>,
    /// Whether `spec.schedule.suspend` is set: the object is only a template, or its schedule is
    /// switched off.
    pub is_suspended: bool,
    /// `spec.ignoreGlobalPriv`, which leaves the accounts out of a dump.
    pub ignores_global_priv: Option<bool>,
    /// `spec.maxRetention`, if `backup schedule` has created the object.
    pub own_retention: Option<String>,
    pub time_zone: Option<String>,
    /// Where the backup's files are stored, in the form that `backup list` accepts.
    pub storage_location: Option<String>,
    /// The object's `Complete` condition. Up to operator version 26.6, it is `True` even if the Job
    /// failed, and only its reason shows the failure.
    pub complete_condition: Option<Condition>,
    /// `status.lastScheduleTime` of a `PhysicalBackup`: when the last run began, not when it
    /// finished.
    pub last_scheduled_at: Option<Timestamp>,
    /// When a one-off backup with this object's settings last succeeded. Such a backup runs as a
    /// temporary copy of the object, which is deleted together with its Job.
    pub last_one_off_success_at: Option<Timestamp>,
    /// The backup's Jobs that still exist; Kubernetes keeps only the last few. Empty for a volume
    /// snapshot, which needs no Job.
    pub runs: Fact<Vec<BackupRun>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum BackupKind {
    /// An SQL dump, made by a `Backup` object.
    Logical,
    /// A copy made with mariadb-backup or a volume snapshot, by a `PhysicalBackup` object.
    Physical,
}

impl BackupKind {
    /// The Kubernetes kind of the backup object.
    #[must_use]
    pub const fn kind_name(self) -> &'static str {
        match self {
            Self::Logical => "Backup",
            Self::Physical => "PhysicalBackup",
        }
    }

    /// The plural resource name of this kind in the API.
    #[must_use]
    pub const fn resource_name(self) -> &'static str {
        match self {
            Self::Logical => "backups",
            Self::Physical => "physicalbackups",
        }
    }
}

/// One job of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupRun {
    pub job: String,
    pub started_at: Option<Timestamp>,
    pub state: BackupRunState,
}

/// Whether a backup Job is running, has succeeded or has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupRunState {
    Running,
    Succeeded {
        at: Option<Timestamp>,
    },
    Failed {
        at: Option<Timestamp>,
        reason: String,
    },
}

impl OperatorBackup {
    /// When a backup last succeeded, according to the object's Jobs, or to its `Complete` condition
    /// if no Job is left. A one-off backup with this object's settings counts too. Success means
    /// only that a file was written, not that it can be restored.
    #[must_use]
    pub fn last_success(&self) -> Option<Timestamp> {
        let job_successes = self
            .runs_or_empty()
            .iter()
            .filter_map(|run| match run.state {
                BackupRunState::Succeeded { at } => at,
                BackupRunState::Running | BackupRunState::Failed { .. } => None,
            });
        let own_success = job_successes.max().or_else(|| {
            let condition = self.complete_condition.as_ref().filter(|condition| {
                condition.status == Some(true) && !condition.reports_failure()
            })?;
            condition.since.filter(|_| self.runs_or_empty().is_empty())
        });

        own_success.max(self.last_one_off_success_at)
    }

    /// The `(time, reason)` of the newest finished run, if that run failed. If no finished Job is
    /// left, this is taken from the `Complete` condition.
    #[must_use]
    pub fn last_failure_time_and_reason(&self) -> Option<(Option<Timestamp>, String)> {
        let newest = self
            .runs_or_empty()
            .iter()
            .filter(|run| run.state != BackupRunState::Running)
            .max_by_key(|run| run.started_at);

        match newest.map(|run| &run.state) {
            Some(BackupRunState::Failed { at, reason }) => Some((*at, reason.clone())),
            Some(_) => None,
            None => {
                let condition = self
                    .complete_condition
                    .as_ref()
                    .filter(|condition| condition.reports_failure())?;
                Some((condition.since, condition.to_string()))
            }
        }
    }
}

impl OperatorBackup {
    /// Whether this scheduled backup has not succeeded for more than two of its intervals. A backup
    /// whose last run failed counts as failed, not as overdue.
    #[must_use]
    pub fn is_overdue_at(&self, now: Timestamp) -> bool {
        let is_idle = self.runs.as_result().is_ok()
            && !self.is_running()
            && self.last_failure_time_and_reason().is_none();
        let since = self.last_success().or(self.created_at);
        is_idle
            && self
                .schedule
                .as_deref()
                .zip(since)
                .is_some_and(|(cron, since)| is_overdue(cron, since, now))
    }

    #[must_use]
    pub fn is_running(&self) -> bool {
        self.runs_or_empty()
            .iter()
            .any(|run| run.state == BackupRunState::Running)
    }

    fn runs_or_empty(&self) -> &[BackupRun] {
        self.runs.as_result().map_or(&[], Vec::as_slice)
    }
}

impl Condition {
    /// Whether this `Complete` condition reports a failed backup.
    ///
    /// The condition's status is ignored, because it is unreliable up to operator version 26.6.
    /// There, a failed Job shows as `True` with the reason `JobFailed`. A failed scheduled dump has
    /// a wrong reason and the message `Failed`.
    #[must_use]
    pub fn reports_failure(&self) -> bool {
        (self.reason.ends_with("Failed") || self.message == "Failed")
            && !self.is_waiting_for_cluster()
    }

    /// Whether a backup has not begun because the operator does not consider the cluster ready.
    #[must_use]
    pub fn is_waiting_for_cluster(&self) -> bool {
        self.status == Some(false) && self.message.contains("MariaDB not ready")
    }
}

#[cfg(test)]
mod tests;
