//! `backup schedule` with CronJobs.

use serde_json::Value;

use crate::support::program::{RunOutput, run_quickly};
use crate::support::server::FakeApiServer;
use crate::support::world::{SharedWorld, SimCluster, World};

const NIGHTLY: &str = "backup schedule db --cron @daily --to pvc/nightly --size 1Gi --keep 7";

/// Servers that get their password from a Secret.
pub fn replicating() -> SharedWorld {
    let mut cluster = SimCluster::replication("shop", "db", 3);
    cluster.has_password_secret = true;
    World::with_clusters([cluster])
}

async fn run(server: &FakeApiServer, line: &str, exit: u8) -> RunOutput {
    let run = run_quickly(server, &line.split(' ').collect::<Vec<_>>()).await;
    assert_eq!(run.exit_code, exit, "{line}: {}", run.snapshot_text(server));
    run
}

#[tokio::test]
async fn a_schedule_is_created_changed_shown_and_removed() {
    let world = replicating();
    let server = world.serve().await;
    let cron_jobs = || world.lock().schedules.objects_of("cronjobs");

    run(&server, NIGHTLY, 5).await;
    run(&server, &format!("{NIGHTLY} --dry-run=server"), 0).await;
    assert_eq!(world.lock().schedules.names(), [""; 0]);

    run(&server, &format!("{NIGHTLY} -y"), 0).await;
    assert_eq!(cron_jobs().len(), 2);
    for line in ["status db", "backup show db"] {
        let shown = run(&server, line, 0).await.stdout;
        assert!(shown.contains("ago: cronjob/db-backup"), "{shown}");
    }

    let weekly = "backup schedule db --cron @weekly --to pvc/nightly --keep 8w --logs-cron none -y";
    world.lock().schedules.suspend_cron_job("db-backup");
    let plan = run(&server, weekly, 0).await.stderr;
    assert!(
        plan.contains("cronjob/db-backup is suspended now"),
        "{plan}"
    );
    let [changed] = &cron_jobs()[..] else {
        panic!("{:?}", cron_jobs());
    };
    assert_eq!(changed["spec"]["schedule"], "0 0 * * 0");
    assert!(!changed["spec"].to_string().contains("KEEP_COUNT"));
    assert_eq!(
        world.lock().schedules.objects_of("jobs").len(),
        1,
        "only a new schedule runs at once"
    );

    run(&server, "backup schedule db --remove -y", 0).await;
    let mut left = world.lock().schedules.names();
    left.retain(|name| !name.starts_with("jobs/"));
    assert_eq!(left, ["persistentvolumeclaims/nightly"]);
    run(&server, "backup schedule db --remove -y", 1).await;
}

#[tokio::test]
async fn a_first_backup_that_fails_is_reported() {
    let world = replicating();
    world.lock().schedules.jobs_fail = true;
    let server = world.serve().await;

    let failed = run(&server, &format!("{NIGHTLY} -y"), 1).await.stderr;
    assert!(
        failed.contains("BackoffLimitExceeded; the schedule is in place"),
        "{failed}"
    );
}

#[tokio::test]
async fn the_yaml_manifests_are_the_objects() {
    let server = replicating().serve().await;
    let yaml = run(&server, &format!("{NIGHTLY} --dry-run -o yaml"), 0)
        .await
        .stdout;
    let json = run(&server, &format!("{NIGHTLY} --dry-run -o json"), 0)
        .await
        .stdout;

    let parse = |text| serde_saphyr::from_str::<Value>(text).unwrap();
    let documents: Vec<Value> = yaml.split("\n---\n").map(parse).collect();
    let list: Value = serde_json::from_str(&json).unwrap();
    assert_eq!(documents.len(), 4);
    assert_eq!(list["items"], Value::from(documents));
}

#[tokio::test]
async fn what_cannot_be_scheduled_changes_nothing() {
    let world = replicating();
    let server = world.serve().await;
    for (flags, exit, words) in [
        ("--to s3://bucket/db", 2, "cannot write to a bucket"),
        ("--to /var/backups", 2, "cannot write to this machine"),
        ("--to pvc/backups/../etc", 2, "write pvc/NAME"),
        ("--to pvc/missing", 1, "--size 20Gi"),
        ("--to pvc/data-db-0", 5, "holds the data of the cluster"),
        (
            "--to pvc/backups --method physical",
            2,
            "only mariadb-operator",
        ),
        (
            "--to pvc/backups --by operator",
            2,
            "not managed by mariadb-operator",
        ),
        ("--to pvc/backups --s3-region eu", 2, "require --to s3://"),
        ("--to pvc/backups --remove", 2, "cannot be used with"),
    ] {
        let line = format!("backup schedule db --cron @daily --keep 7 -y {flags}");
        let stderr = run(&server, &line, exit).await.stderr;
        assert!(stderr.contains(words), "{flags}: {stderr}");
    }
    assert_eq!(world.lock().schedules.names(), [""; 0]);
}
