//! After a gap in the binary logs, a schedule copies none until it has made a new backup.

use jiff::Timestamp;

use api::Api;
use api::writes::{ResourceKind, create_object, read_object};
use diagnose::manifests::schedules::{job_without_retention, manual_job_name};
use model::schedules::BackupCronJob;

/// Starts a backup that deletes no earlier one, and returns the remark for the user. `None` for the CronJob of another tool.
pub async fn restart_log_copies(
    api: &Api,
    namespace: &str,
    copier: &BackupCronJob,
    now: Timestamp,
) -> Option<String> {
    let schedule = &copier.installed.as_ref()?.name;
    let name = manual_job_name(schedule, &now.strftime("%Y%m%d%H%M%S").to_string());
    let start = async {
        let cron_job = read_object(api, ResourceKind::CronJobs, namespace, schedule).await?;
        let job = job_without_retention(&cron_job, &name);
        create_object(api, ResourceKind::Jobs, namespace, &job).await
    };
    Some(match start.await {
        Ok(_) => format!("The Job {name} is making a backup, which the new binary logs continue."),
        Err(why) => format!(
            "No binary logs are copied until the schedule {schedule} has made its next backup, \
             which could not be started now: {why}."
        ),
    })
}
