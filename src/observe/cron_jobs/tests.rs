use serde_json::json;

use super::*;

fn cron_job(cluster: &str, succeeded_at: &str) -> Value {
    json!({
        "metadata": { "name": format!("{cluster}-backup"), "labels": { CLUSTER_LABEL: cluster } },
        "spec": { "schedule": "0 0 * * *" },
        "status": { "lastSuccessfulTime": succeeded_at },
    })
}

#[test]
fn a_schedule_counts_for_every_stateful_set_of_its_cluster_and_no_other() {
    let cron_jobs = ScheduleCronJobs(vec![
        cron_job("db-primary", "2026-01-02T00:00:00Z"),
        cron_job("other", "2026-01-03T00:00:00Z"),
    ]);

    let sets = ["db-secondary", "db-primary"].map(str::to_owned);
    let backup = cron_jobs.last_backup(&sets).unwrap();
    assert_eq!(backup.location, "cronjob/db-primary-backup");
    assert!(cron_jobs.last_backup(&sets[..1]).is_none());
}
