use serde_json::json;

use model::testing::deployment::deployment_with_pods;
use model::testing::{replication_in_two_sets, single_server_snapshot};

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
        cron_job("db-replica", "2026-01-02T00:00:00Z"),
        cron_job("other", "2026-01-03T00:00:00Z"),
    ]);

    let backup = cron_jobs.last_backup(&replication_in_two_sets()).unwrap();
    assert_eq!(backup.location, "cronjob/db-replica-backup");
    assert!(cron_jobs.last_backup(&single_server_snapshot()).is_none());
}

#[test]
fn the_schedule_of_a_deployment_does_not_count_for_a_stateful_set_of_its_name() {
    let mut object = cron_job("db", "2026-01-02T00:00:00Z");
    object["metadata"]["labels"][KIND_LABEL] = json!("deployment");
    let cron_jobs = ScheduleCronJobs(vec![object]);

    assert!(cron_jobs.last_backup(&deployment_with_pods(1)).is_some());
    assert!(cron_jobs.last_backup(&single_server_snapshot()).is_none());
}
