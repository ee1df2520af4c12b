//! Schedules of backups.

use jiff::Timestamp;

/// On the objects of `backup schedule`: the name of the schedule.
pub const SCHEDULE_LABEL: &str = "kubectl-mariadb/backup-schedule";
/// On the same objects: the name of the cluster.
pub const CLUSTER_LABEL: &str = "kubectl-mariadb/backup-of";
/// On its CronJobs: the argument for `backup list`.
pub const STORAGE_ANNOTATION: &str = "kubectl-mariadb/storage";
/// On the CronJob that copies binary logs.
pub const LOGS_ANNOTATION: &str = "kubectl-mariadb/copies-logs";

/// A CronJob that runs a backup program, and names the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupCronJob {
    pub name: String,
    pub cron: String,
    pub suspended: bool,
    pub running: bool,
    pub created: Option<Timestamp>,
    pub last_scheduled: Option<Timestamp>,
    pub last_success: Option<Timestamp>,
    /// `pvc/NAME` of the first PVC that it mounts.
    pub storage: Option<String>,
    /// It copies binary logs, and makes no backups.
    pub copies_logs: bool,
}

/// Whether more than two intervals of the schedule have passed.
#[must_use]
pub fn is_overdue(cron: &str, since: Timestamp, now: Timestamp) -> bool {
    interval_hours(cron).is_some_and(|interval| now.duration_since(since).as_hours() > 2 * interval)
}

/// An upper bound of the time between two runs, in hours; `None`: the schedule is not understood.
fn interval_hours(cron: &str) -> Option<i64> {
    let schedule = cron.trim();
    match schedule {
        "@hourly" => return Some(1),
        "@daily" | "@midnight" => return Some(24),
        "@weekly" => return Some(7 * 24),
        "@monthly" => return Some(31 * 24),
        _ => {}
    }
    let fields: Vec<&str> = schedule.split_whitespace().collect();
    let [_, hour, day, month, weekday] = fields[..] else {
        return None;
    };
    // A list or a step runs more often, which only makes the bound looser.
    Some(match (hour, day, month, weekday) {
        (_, _, month, _) if month != "*" => 366 * 24,
        (_, day, _, _) if day != "*" => 31 * 24,
        (_, _, _, weekday) if weekday != "*" => 7 * 24,
        (hour, _, _, _) if hour != "*" => 24,
        _ => 1,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schedule_gives_the_longest_time_between_two_runs() {
        for (schedule, hours) in [
            ("*/10 * * * *", Some(1)),
            ("0 3 * * *", Some(24)),
            ("0 */6 * * *", Some(24)),
            ("30 2 * * 0", Some(7 * 24)),
            ("0 3 1 * *", Some(31 * 24)),
            ("0 3 1 1 *", Some(366 * 24)),
            ("@daily", Some(24)),
            ("@every 5m", None),
            ("", None),
        ] {
            assert_eq!(interval_hours(schedule), hours, "{schedule}");
        }
    }
}
