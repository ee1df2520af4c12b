//! Checks the age of the last backup, and whether its schedules are up to date.

use jiff::Timestamp;

use crate::decide::age::{format_age, seconds_since};
use crate::decide::finding::{Finding, NextCommand};
use crate::decide::rules::audit as rules;
use crate::decide::schedules::OutdatedSchedule;
use crate::model::fact::Why;
use crate::model::schedule::is_overdue;

use super::CheckOutcome;
use super::context::{AuditContext, MIB, required};
use super::fix::AuditFinding;

/// The age from which a backup is old, if no schedule says otherwise.
const MAX_UNSCHEDULED_AGE_SECONDS: i64 = 7 * 86_400;
const SUGGESTED_BACKUP_COUNT: u64 = 7;

pub(super) fn check_backups(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let cron_jobs = context
        .facts
        .backup_cron_jobs
        .as_result()
        .into_iter()
        .flatten();
    let mut outdated: Vec<AuditFinding> = cron_jobs
        .filter_map(|job| OutdatedSchedule::find(job, context.snapshot))
        .map(|schedule| report_outdated_schedule(&schedule))
        .collect();
    outdated.dedup();

    match check_last_backup(context) {
        outcome if outdated.is_empty() => outcome,
        Ok(CheckOutcome::Found(findings)) => Ok(CheckOutcome::Found([findings, outdated].concat())),
        _ => Ok(CheckOutcome::Found(outdated)),
    }
}

fn report_outdated_schedule(schedule: &OutdatedSchedule) -> AuditFinding {
    let summary = format!("the backup schedule {} is outdated", schedule.name);
    let finding = Finding::new(&rules::SCHEDULE_OUTDATED, summary)
        .with_evidence("outdated", schedule.parts.join(", "));
    AuditFinding::new(
        finding,
        "Refresh it. If Git has its manifests, add --dry-run -o yaml and commit the output.",
    )
    .with_commands([NextCommand::plugin(&schedule.refresh_command)])
}

fn check_last_backup(context: &AuditContext) -> Result<CheckOutcome, Why> {
    let now = context.snapshot.taken_at;
    let last = last_backup(context);
    let schedules = active_schedules(context);

    let is_recent =
        last.as_ref().is_some_and(
            |(taken_at, _)| match schedules.as_deref().unwrap_or_default() {
                [] => seconds_since(now, *taken_at) <= MAX_UNSCHEDULED_AGE_SECONDS,
                schedules => (schedules.iter()).all(|cron| !is_overdue(cron, *taken_at, now)),
            },
        );
    if let Some((taken_at, location)) = last.as_ref().filter(|_| is_recent) {
        let note = format!("{} ago: {location}", format_age(now, *taken_at));
        return Ok(CheckOutcome::Passed(note));
    }

    // What could not be read may have a newer backup.
    let schedules = schedules?;
    required(&context.snapshot.objects.journal_summary)?;

    let finding = match last {
        Some((taken_at, location)) => {
            let summary = format!("the last backup is {} old", format_age(now, taken_at));
            Finding::new(&rules::BACKUP_OLD, summary).with_evidence(location, taken_at)
        }
        None => Finding::new(&rules::NO_BACKUP_KNOWN, "no backup is known")
            .with_evidence("active schedules", schedules.len()),
    };
    let finding = if schedules.is_empty() {
        AuditFinding::new(finding, "Make a backup now, and every night.")
            .with_commands([schedule_command(context)])
    } else {
        let show = NextCommand::plugin(&format!("backup show {}", context.cluster_name()));
        AuditFinding::new(
            finding,
            "Find out whether the schedule fails, or has not run yet.",
        )
        .with_commands([show])
    };
    Ok(CheckOutcome::Found(vec![finding]))
}

/// The time and the location of the newest backup. That a CronJob of another tool makes backups is a
/// guess from its words, so it cannot stand in for an active schedule of this plugin.
fn last_backup(context: &AuditContext) -> Option<(Timestamp, String)> {
    let cron_jobs = context
        .facts
        .backup_cron_jobs
        .as_result()
        .into_iter()
        .flatten();
    let has_own_schedule = cron_jobs
        .clone()
        .any(|job| job.installed.is_some() && !job.is_suspended);
    let by_cron_jobs = cron_jobs
        .filter(|job| !job.copies_binlogs && (job.installed.is_some() || !has_own_schedule))
        .filter_map(|job| {
            let doubt = if job.installed.is_some() {
                ""
            } else {
                ", if that makes backups"
            };
            Some((job.last_success_at?, format!("cronjob/{}{doubt}", job.name)))
        });

    let recorded = context.snapshot.last_backup();
    by_cron_jobs
        .chain(recorded.map(|backup| (backup.as_of, backup.location)))
        .max()
}

/// The cron expressions of the schedules that are not suspended.
fn active_schedules<'a>(context: &AuditContext<'a>) -> Result<Vec<&'a str>, Why> {
    let cron_jobs = required(&context.facts.backup_cron_jobs)?.iter();
    let mut schedules: Vec<&str> = cron_jobs
        .filter(|job| !job.is_suspended && !job.copies_binlogs)
        .map(|job| job.cron.as_str())
        .collect();

    if let Some(operator) = context.snapshot.objects.manager.operator() {
        let active = required(&operator.backups)?
            .iter()
            .filter(|it| !it.is_suspended);
        schedules.extend(active.filter_map(|backup| backup.schedule.as_deref()));
    }
    Ok(schedules)
}

/// A nightly schedule, with a PVC for backups that are each a third of the size of the data.
fn schedule_command(context: &AuditContext) -> NextCommand {
    let name = context.cluster_name();
    let bytes = context
        .data_bytes()
        .map(|data| data / 3 * (SUGGESTED_BACKUP_COUNT + 1));
    let gibibytes = bytes.map_or(20, |bytes| bytes.div_ceil(1024 * MIB).max(1));
    NextCommand::plugin(&format!(
        "backup schedule {name} --cron @daily --to pvc/{name}-backups --size {gibibytes}Gi \
         --keep {SUGGESTED_BACKUP_COUNT}"
    ))
}
