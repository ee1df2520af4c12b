//! `backup schedule` with CronJobs.

mod released;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::support::bucket::FakeObjectStore;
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

/// Adds the Secret `s3`.
fn add_store_secret(world: &SharedWorld, store: &FakeObjectStore) {
    let data: Value = store
        .env()
        .into_iter()
        .map(|(key, value)| (key, STANDARD.encode(value)))
        .collect();
    let secret = json!({"metadata": {"name": "s3", "namespace": "shop"}, "data": data});
    world.lock().secrets.push(secret);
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

    let plan = run(
        &server,
        "upgrade db --image mariadb:12.3 --dry-run -o json",
        0,
    )
    .await;
    let plan = plan.stdout + &plan.stderr;
    assert!(
        plan.contains("no restore test is known: cronjob/db-backup"),
        "{plan}"
    );

    let plan = run(
        &server,
        &format!("{} --dry-run", NIGHTLY.replace("1Gi", "9Gi")),
        0,
    )
    .await;
    let plan = plan.stdout + &plan.stderr;
    assert!(
        plan.contains("pvc/nightly exists and keeps its size"),
        "{plan}"
    );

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

    let shown = run(&server, "backup show db", 3).await.stdout;
    assert_eq!(shown.matches("did not succeed").count(), 1, "{shown}");
    let audit = run_quickly(&server, &["doctor", "db"]).await.stdout;
    assert!(audit.contains("MDB612"), "{audit}");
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
        (
            "--to s3://bucket --s3-endpoint https://a:b@store",
            2,
            "--s3-secret",
        ),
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

#[tokio::test]
async fn a_bucket_is_read_with_the_settings_of_its_schedule() {
    let world = replicating();
    let server = world.serve().await;
    let store = FakeObjectStore::start().await;
    add_store_secret(&world, &store);

    let fixture = "tests/fixtures/backups-dfa7c86/scheduled/db-backup-20261227T150240Z.sql.gz";
    let description = std::fs::read_to_string(format!("{fixture}.json")).unwrap();
    for (name, namespace, has_dump) in [
        ("db-backup-1", "shop", true),
        ("db-backup-2", "shop", true),
        ("db-backup-3", "other", true),
        ("db-backup-4", "shop", false),
        ("db-backup-hourly-5", "shop", true),
    ] {
        let stored = &mut store.objects.lock().unwrap().stored;
        stored.insert(
            format!("db/{name}.sql.gz.json"),
            description.replace("schedule-a", namespace).into(),
        );
        stored.extend(
            has_dump.then(|| (format!("db/{name}.sql.gz"), std::fs::read(fixture).unwrap())),
        );
    }

    let schedule = "backup schedule db --cron @daily --keep 7 --to s3://shop/db --s3-secret s3 -y";
    run(
        &server,
        &format!("{schedule} --s3-endpoint {}", store.url),
        0,
    )
    .await;
    let cron_jobs = world.lock().schedules.objects_of("cronjobs");
    run(&server, "backup schedule db --refresh -y", 0).await;
    assert_eq!(
        world.lock().schedules.objects_of("cronjobs")[0]["spec"],
        cron_jobs[0]["spec"]
    );

    let verified = run(&server, "backup verify cronjob/db-backup", 0)
        .await
        .stdout;
    assert!(
        verified.contains("s3://shop/db/db-backup-2.sql.gz"),
        "{verified}"
    );
    run(&server, "backup list cronjob/other", 1).await;

    let prune = "backup prune cronjob/db-backup --keep 1 --dry-run -o name";
    assert_eq!(run(&server, prune, 0).await.stdout, "db-backup-1.sql.gz\n");

    // The cluster is created again between the two backups.
    for day in [1, 2] {
        let stored = &mut store.objects.lock().unwrap().stored;
        let text = stored
            .get_mut(&format!("db/db-backup-{day}.sql.gz.json"))
            .unwrap();
        let mut backup: Value = serde_json::from_slice(text).unwrap();
        backup["dataDirectories"] = json!(day.to_string());
        backup["began"] = json!(format!("2026-01-0{day}T00:00:00Z"));
        *text = backup.to_string().into();
    }
    assert_eq!(run(&server, prune, 0).await.stdout, "");
    let pruned = run(&server, &format!("{prune} --include-earlier-data"), 0).await;
    assert_eq!(pruned.stdout, "db-backup-1.sql.gz\n");

    for (flag, expected) in [
        (
            "--yes",
            "warning: the earlier backup s3://shop/db/db-backup-1.",
        ),
        (
            "--to-time=2026-01-01T12:00:00Z",
            "is s3://shop/db/db-backup-1.",
        ),
        ("--to-time=2025-01-01T12:00:00Z", "has no backup up to"),
    ] {
        let line = [
            "restore",
            "db",
            "--from=cronjob/db-backup",
            "--dry-run",
            flag,
        ];
        let notices = run_quickly(&server, &line).await.stderr;
        assert!(notices.contains(expected), "{flag}: {notices}");
    }
}

fn with_released_schedule() -> SharedWorld {
    let world = replicating();
    let manifests =
        include_str!("../fixtures/backups-dfa7c86/schedule.yaml").replace("d-80", "shop");
    for manifest in manifests.split("\n---\n").skip(1) {
        world
            .lock()
            .schedules
            .insert(serde_saphyr::from_str(manifest).unwrap());
    }
    world
}

#[tokio::test]
async fn an_outdated_schedule_is_refreshed_as_printed_and_keeps_its_settings() {
    let world = with_released_schedule();
    world.lock().schedules.suspend_cron_job("db-backup-logs");
    let server = world.serve().await;
    let objects = |resource| world.lock().schedules.objects_of(resource);
    let problem = async || {
        let shown = run(&server, "backup show db -o json", 3).await.stdout;
        let shown: Value = serde_json::from_str(&shown).unwrap();
        shown["schedules"][0]["problem"].as_str().map(str::to_owned)
    };

    let before = objects("cronjobs");
    let advice = problem().await.unwrap();
    assert!(
        advice.contains("script, image, list of servers"),
        "{advice}"
    );
    let command = advice
        .split('`')
        .nth(1)
        .unwrap()
        .replace("kubectl mariadb ", "");
    run(&server, &format!("{command} -y"), 0).await;

    assert_eq!(problem().await, None);
    assert!(
        objects("configmaps")[0]
            .to_string()
            .contains("STATEFUL_SETS")
    );
    for (before, after) in before.iter().zip(objects("cronjobs")) {
        for field in ["schedule", "suspend"] {
            assert_eq!(before["spec"][field], after["spec"][field]);
        }
        for text in ["1209600", "secretKeyRef", "db:db:0:3", "podAffinityTerm"] {
            assert!(after.to_string().contains(text), "{text}: {after}");
        }
    }
    run(&server, "backup schedule db --name other --refresh -y", 1).await;
}

#[tokio::test]
async fn the_schedule_of_an_earlier_release_is_changed_and_removed() {
    for (flags, remaining) in [
        ("--cron @weekly --to pvc/backups --keep 3", 2),
        ("--remove", 0),
    ] {
        let world = with_released_schedule();
        run(
            &world.serve().await,
            &format!("backup schedule db {flags} -y"),
            0,
        )
        .await;
        let cron_jobs = world.lock().schedules.objects_of("cronjobs");
        assert_eq!(cron_jobs.len(), remaining);
        assert!(
            cron_jobs
                .iter()
                .all(|it| it.to_string().contains("KEEP_COUNT"))
        );
    }
}

/// The trial `released::scheduled` restores them on a real server.
#[tokio::test]
async fn the_scheduled_backup_of_an_earlier_release_is_read_with_its_logs() {
    let server = replicating().serve().await;
    let folder = "tests/fixtures/backups-dfa7c86";
    let scheduled = format!("{folder}/scheduled/db-backup-20261227T150240Z.sql.gz");
    run(&server, &format!("backup verify {folder}/shop.sql.zst"), 0).await;
    run(&server, &format!("backup verify {scheduled}"), 0).await;
    let shown = run(&server, &format!("backup show gone --from {scheduled}"), 0)
        .await
        .stdout;
    assert!(shown.contains("2026-12-27T15:02:51Z"), "{shown}");

    let verified = run(
        &server,
        &format!("backup verify {folder}/lost-accounts.sql"),
        3,
    )
    .await
    .stdout;
    assert!(verified.contains("is an incomplete"), "{verified}");
    let listed = run(&server, &format!("backup list {folder}"), 0)
        .await
        .stdout;
    assert_eq!(listed.matches("incomplete").count(), 1, "{listed}");
}
