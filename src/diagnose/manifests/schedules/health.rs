//! Whether backup schedules work, and if not, why.

use jiff::Timestamp;

use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::operator::{BackupKind, MariaDbObject, OperatorBackup};
use model::schedules::{BackupCronJob, SCHEDULE_LABEL, ScheduledWork, is_overdue};

use super::refresh::OutdatedSchedule;
use crate::report::age::format_age;
use crate::report::command::NextCommand;
use crate::report::finding::Finding;
use crate::report::rules::audit::SCHEDULE_FAILS;

/// A Kubernetes object that makes backups, and its state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupSchedule {
    /// The object, as `KIND/NAME`.
    pub object_reference: String,
    /// The cron expression, or `None` if the object runs only once.
    pub cron: Option<String>,
    pub storage: Option<String>,
    pub last_success: Option<Timestamp>,
    pub state: ScheduleState,
    pub work: ScheduledWork,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScheduleState {
    Ok,
    /// The schedule has not run yet, and is not late.
    Pending,
    Running,
    Suspended,
    Failed(String),
    Late(String),
}

impl BackupSchedule {
    /// Determines the state of a `Backup` or `PhysicalBackup` object.
    #[must_use]
    pub fn from_operator_backup(
        backup: &OperatorBackup,
        view: Option<&MariaDbObject>,
        now: Timestamp,
    ) -> Self {
        let is_waiting_for_ready = backup
            .complete_condition
            .as_ref()
            .is_some_and(|complete| complete.is_waiting_for_cluster());
        let state = match backup.last_failure_time_and_reason() {
            _ if backup.is_suspended => ScheduleState::Suspended,
            Some((_, why)) => ScheduleState::Failed(why),
            None if is_waiting_for_ready || backup.is_overdue_at(now) => {
                ScheduleState::Late(match view {
                    Some(view) if view.spec.is_suspended => {
                        "mariadb-operator is suspended for this cluster".to_owned()
                    }
                    Some(view) if view.status.is_condition_false("Ready") => {
                        format!(
                            "mariadb-operator waits until the cluster is Ready: {}",
                            view.describe_status()
                        )
                    }
                    _ => "mariadb-operator has started no Job, and gives no reason".to_owned(),
                })
            }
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
        let object_reference = format!("{kind}/{}", backup.name);
        let cron = backup.schedule.clone();
        let storage = backup.storage_location.clone();
        Self {
            object_reference,
            cron,
            storage,
            last_success: backup.last_success(),
            state,
            work: ScheduledWork::Backup,
        }
    }

    #[must_use]
    pub fn from_cron_job(job: &BackupCronJob, now: Timestamp) -> Self {
        let is_late = job
            .last_success_at
            .or(job.created_at)
            .is_some_and(|since| is_overdue(&job.cron, since, now));
        let state = match job.last_scheduled_at {
            _ if job.is_suspended => ScheduleState::Suspended,
            Some(at) if job.is_running && is_late => {
                ScheduleState::Late(format!("its Job of {at} has not ended"))
            }
            _ if job.is_running => ScheduleState::Running,
            Some(at) if job.failed_at().is_some() => {
                let error =
                    String::from_iter(job.last_error.iter().map(|it| format!("; its log: {it}")));
                ScheduleState::Failed(format!("its Job of {at} did not succeed{error}"))
            }
            _ if is_late => ScheduleState::Late(
                "Kubernetes has started no Job: the events of the CronJob show why".to_owned(),
            ),
            _ => job
                .last_success_at
                .map_or(ScheduleState::Pending, |_| ScheduleState::Ok),
        };

        let object_reference = format!("cronjob/{}", job.name);
        let cron = Some(job.cron.clone());
        Self {
            object_reference,
            cron,
            storage: job.storage_location.clone(),
            last_success: job.last_success_at,
            state,
            work: job.work,
        }
    }
}

pub fn failed_job_finding(job: &BackupCronJob, now: Timestamp) -> Option<Finding> {
    let schedule = BackupSchedule::from_cron_job(job, now);
    let object = schedule.object_reference;
    let (problem, command) = match (schedule.state, &job.installed) {
        (ScheduleState::Failed(why), Some(own)) => (
            why,
            format!(
                "logs --selector {SCHEDULE_LABEL}={} -c backup --tail 5",
                own.name
            ),
        ),
        (ScheduleState::Failed(why), None) | (ScheduleState::Late(why), Some(_)) => {
            (why, format!("describe {object}"))
        }
        _ => return None,
    };

    let storage = schedule.storage.as_deref().unwrap_or("its storage");
    let summary = match job.work {
        ScheduledWork::RestoreTest => format!("the restore test of the backups in {storage} fails"),
        work => format!("the scheduled {} to {storage} fails", work.description()),
    };
    let finding = Finding::new(&SCHEDULE_FAILS, summary).with_evidence(object, problem);
    Some(finding.suggest_kubectl(&command))
}

/// What the last restore test of a CronJob has proven. `None` if it has never passed.
#[must_use]
pub fn describe_restore_proof(job: &BackupCronJob, now: Timestamp) -> Option<String> {
    let passed_at = job.last_success_at?;
    let load = job.restore_proof().map_or_else(
        || "how long the load took is unknown without its pod".to_owned(),
        |proof| {
            format!(
                "the backup of {} loaded in {} s",
                proof.backup_began_at, proof.load_seconds
            )
        },
    );
    Some(format!("passed {} ago: {load}", format_age(now, passed_at)))
}

/// The suspended schedules whose backups are missed, as `KIND/NAME`, each with the command that resumes
/// it. Beside an active schedule, one that `backup schedule` has not made may be only a template.
#[must_use]
pub fn suspended_schedules(
    snapshot: &Snapshot,
    cron_jobs: &Fact<Vec<BackupCronJob>>,
) -> Vec<(String, NextCommand)> {
    let now = snapshot.taken_at;
    let of_cron_jobs = cron_jobs.known_items().map(|job| {
        let schedule = BackupSchedule::from_cron_job(job, now);
        (schedule, job.installed.is_some(), r#"{"suspend":false}"#)
    });
    let backups = snapshot.operator().map(|it| it.backups.known_items());
    let of_operator = backups.into_iter().flatten().map(|backup| {
        let schedule = BackupSchedule::from_operator_backup(backup, None, now);
        let change = r#"{"schedule":{"suspend":false}}"#;
        (schedule, backup.own_retention.is_some(), change)
    });
    let (suspended, active): (Vec<_>, Vec<_>) = of_cron_jobs
        .chain(of_operator)
        .filter(|(schedule, ..)| schedule.cron.is_some())
        .partition(|(schedule, ..)| schedule.state == ScheduleState::Suspended);

    let has_backups = active
        .iter()
        .any(|(schedule, ..)| schedule.work == ScheduledWork::Backup);
    suspended
        .into_iter()
        .filter(|(_, is_own, _)| *is_own || !has_backups)
        .map(|(schedule, _, change)| {
            let object = schedule.object_reference;
            let patch = format!(r#"patch {object} --type=merge -p {{"spec":{change}}}"#);
            (object, NextCommand::kubectl(&patch))
        })
        .collect()
}

/// What `status` says about the CronJobs of `backup schedule`.
pub(crate) fn schedule_findings(snapshot: &Snapshot) -> Vec<Finding> {
    let jobs = &snapshot.objects.schedules;
    let misfits = OutdatedSchedule::find_misfits(jobs, snapshot);
    let failures = jobs
        .iter()
        .filter_map(|it| failed_job_finding(it, snapshot.taken_at));
    misfits
        .iter()
        .map(OutdatedSchedule::to_finding)
        .chain(failures)
        .collect()
}

#[cfg(test)]
mod tests;
