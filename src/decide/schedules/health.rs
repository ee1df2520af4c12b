//! Whether the schedules of backups work, and why not.

use jiff::Timestamp;

use crate::model::operator::{BackupKind, OperatorBackup, OperatorView};
use crate::model::schedule::{BackupCronJob, is_overdue};

/// An object that makes backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    /// `KIND/NAME`.
    pub object: String,
    /// `None`: it runs once.
    pub cron: Option<String>,
    pub storage: Option<String>,
    pub last_success: Option<Timestamp>,
    pub state: ScheduleState,
    /// It copies binary logs, and makes no backups.
    pub copies_logs: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScheduleState {
    Ok,
    /// It has not run yet, and is not late.
    Pending,
    Running,
    Suspended,
    Failed(String),
    Late(String),
}

impl Schedule {
    /// A `Backup` or a `PhysicalBackup`.
    #[must_use]
    pub fn of_operator(
        backup: &OperatorBackup,
        view: Option<&OperatorView>,
        now: Timestamp,
    ) -> Self {
        let waits = backup
            .complete
            .as_ref()
            .is_some_and(|complete| complete.waits_for_ready());
        let state = match backup.last_failure() {
            _ if backup.suspended => ScheduleState::Suspended,
            Some((_, why)) => ScheduleState::Failed(why),
            None if waits || backup.is_late(now) => ScheduleState::Late(match view {
                Some(view) if view.spec.suspended => {
                    "mariadb-operator is suspended for this cluster".to_owned()
                }
                Some(view) if view.status.denies("Ready") => {
                    format!(
                        "mariadb-operator waits until the cluster is Ready: {}",
                        view.says()
                    )
                }
                _ => "mariadb-operator has started no Job, and gives no reason".to_owned(),
            }),
            None if backup.is_running() => ScheduleState::Running,
            None => backup
                .last_success()
                .map_or(ScheduleState::Pending, |_| ScheduleState::Ok),
        };
        let kind = if backup.kind == BackupKind::Logical {
            "backup"
        } else {
            "physicalbackup"
        };
        let (object, cron, storage) = (
            format!("{kind}/{}", backup.name),
            backup.schedule.clone(),
            backup.storage.clone(),
        );
        Self {
            object,
            cron,
            storage,
            last_success: backup.last_success(),
            state,
            copies_logs: false,
        }
    }

    #[must_use]
    pub fn of_cron_job(job: &BackupCronJob, now: Timestamp) -> Self {
        let is_late = job
            .last_success
            .or(job.created)
            .is_some_and(|since| is_overdue(&job.cron, since, now));
        let state = match job.last_scheduled {
            _ if job.suspended => ScheduleState::Suspended,
            Some(at) if job.running && is_late => {
                ScheduleState::Late(format!("its Job of {at} has not ended"))
            }
            _ if job.running => ScheduleState::Running,
            Some(at) if job.last_success < Some(at) => {
                ScheduleState::Failed(format!("its Job of {at} did not succeed"))
            }
            _ if is_late => ScheduleState::Late(
                "Kubernetes has started no Job: the events of the CronJob show why".to_owned(),
            ),
            _ => job
                .last_success
                .map_or(ScheduleState::Pending, |_| ScheduleState::Ok),
        };
        let (object, cron) = (format!("cronjob/{}", job.name), Some(job.cron.clone()));
        Self {
            object,
            cron,
            storage: job.storage.clone(),
            last_success: job.last_success,
            state,
            copies_logs: job.copies_logs,
        }
    }
}

#[cfg(test)]
mod tests {
    use jiff::ToSpan as _;

    use super::*;
    use crate::model::testing::noon;

    #[test]
    fn a_nightly_cron_job_is_judged_by_its_last_run_and_its_last_success() {
        let ago = |hours: i64| Some(noon() - hours.hours());
        for (last_scheduled, last_success, running, expected) in [
            (ago(9), ago(8), false, "Ok"),
            (ago(9), ago(32), false, "Failed"),
            (ago(9), None, false, "Failed"),
            (ago(1), ago(24), true, "Running"),
            (ago(81), ago(104), true, "Late"),
            (ago(81), ago(80), false, "Late"),
            (None, None, false, "Pending"),
        ] {
            let (name, cron) = ("nightly".to_owned(), "0 3 * * *".to_owned());
            let job = BackupCronJob {
                name,
                cron,
                suspended: false,
                running,
                created: ago(10),
                last_scheduled,
                last_success,
                storage: None,
                copies_logs: false,
            };
            let state = format!("{:?}", Schedule::of_cron_job(&job, noon()).state);
            assert!(state.starts_with(expected), "{job:?}: {state}");
        }
    }
}
