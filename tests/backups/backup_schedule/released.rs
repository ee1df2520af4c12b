//! The schedules and backups of releases 368ead8d to bfcc8ad6. The trials `released::`
//! restore the backups on a real server.

use std::fs;
use std::path::Path;

use super::*;

const FIXTURES: &str = "tests/fixtures/backups-368ead8d";
const ENCRYPTED_FIXTURES: &str = "tests/fixtures/backups-63404d80";
const PLAIN_FIXTURES: &str = "tests/fixtures/backups-2c79fed5";
const TESTED_FIXTURES: &str = "tests/fixtures/backups-bfcc8ad6";
const FIRST: &str = "db-backup-20261228T111924Z.sql.zst";
const SECOND: &str = "db-backup-20261228T111949Z.sql.zst";

/// Reads a fixture, with the namespace of the model cluster.
fn read_in_namespace(path: &Path) -> String {
    let text = fs::read_to_string(path).unwrap();
    text.replace(r#""me""#, r#""shop""#)
        .replace(r#""off-site""#, r#""shop""#)
}

fn with_schedule(mut cluster: SimCluster, file: &str, store: &FakeObjectStore) -> SharedWorld {
    cluster.has_password_secret = true;
    let world = World::with_clusters([cluster]);
    add_store_secret(&world, store);

    let text = read_in_namespace(Path::new(file));
    let list: Value =
        serde_json::from_str(&text.replace("http://store.example", &store.url)).unwrap();
    for object in list["items"].as_array().unwrap() {
        world.lock().schedules.insert(object.clone());
    }
    world
}

fn with_bucket_schedule(store: &FakeObjectStore) -> SharedWorld {
    with_schedule(
        SimCluster::replication("shop", "db", 1),
        &format!("{FIXTURES}/bucket-schedule.json"),
        store,
    )
}

fn with_encrypted_schedule(store: &FakeObjectStore) -> SharedWorld {
    let file = format!("{ENCRYPTED_FIXTURES}/schedule.json");
    let world = with_schedule(SimCluster::deployment("shop", "db"), &file, store);
    let key = STANDARD.encode(fs::read(format!("{ENCRYPTED_FIXTURES}/sample.key")).unwrap());
    let secret =
        json!({"metadata": {"name": "backup-key", "namespace": "shop"}, "data": {"key": key}});
    world.lock().secrets.push(secret);
    world
}

/// Each schedule with its target, and the value of its retention.
fn schedules(store: &FakeObjectStore) -> [(SharedWorld, &'static str, &'static str); 4] {
    let deployment = with_schedule(
        SimCluster::deployment("shop", "db"),
        &format!("{FIXTURES}/schedule.json"),
        store,
    );
    let tested = with_schedule(
        SimCluster::replication("shop", "db", 1),
        &format!("{TESTED_FIXTURES}/schedule.json"),
        store,
    );
    [
        (deployment, "pvc/backups", "1209600"),
        (with_bucket_schedule(store), "s3://shop/db/", "7"),
        (with_encrypted_schedule(store), "pvc/backups", "7"),
        (tested, "pvc/backups", "7"),
    ]
}

fn retention(cron_job: &Value) -> &Value {
    let pod = &cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"];
    let mut variables = pod["containers"][0]["env"].as_array().unwrap().iter();
    &variables
        .find(|it| it["name"].as_str().unwrap().starts_with("KEEP_"))
        .unwrap()["value"]
}

fn upload(store: &FakeObjectStore, folder: &Path, prefix: &str) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let key = format!("{prefix}/{}", path.file_name().unwrap().to_str().unwrap());
        if path.is_dir() {
            upload(store, &path, &key);
            continue;
        }
        let bytes = if path.extension().is_some_and(|it| it == "json") {
            read_in_namespace(&path).into()
        } else {
            fs::read(&path).unwrap()
        };
        store.objects.lock().unwrap().stored.insert(key, bytes);
    }
}

#[tokio::test]
async fn the_schedules_are_shown_and_refreshed_with_their_settings() {
    let store = FakeObjectStore::start().await;
    for (world, target, kept) in schedules(&store) {
        let server = world.serve().await;
        let assert_shown = async || {
            let shown = run_quickly(&server, &["backup", "show", "db", "-o", "json"]).await;
            let shown: Value = serde_json::from_str(&shown.stdout).unwrap();
            assert!(
                shown["schedules"][0].to_string().contains(target),
                "{shown}"
            );
        };
        assert_shown().await;
        let before = world.lock().schedules.objects_of("cronjobs");

        run(&server, "backup schedule db --refresh -y", 0).await;
        assert_shown().await;
        let after = world.lock().schedules.objects_of("cronjobs");
        assert_eq!(after.len(), before.len());
        assert_eq!(after[0]["spec"]["schedule"], before[0]["spec"]["schedule"]);
        assert_eq!(retention(&after[0]), kept);
        let has_key = |cron_job: &Value| cron_job.to_string().contains("secret/backup-key:key");
        assert_eq!(has_key(&after[0]), has_key(&before[0]));
    }
}

#[tokio::test]
async fn the_schedules_are_changed() {
    let store = FakeObjectStore::start().await;
    for (world, target, _) in schedules(&store) {
        let mut line =
            format!("backup schedule db --cron @weekly --logs-cron none --keep 3 --to {target} -y");
        if target.starts_with("s3:") {
            line = format!("{line} --s3-secret s3 --s3-endpoint {}", store.url);
        }
        run(&world.serve().await, &line, 0).await;

        let mut cron_jobs = world.lock().schedules.objects_of("cronjobs");
        cron_jobs.retain(|it| it["metadata"]["name"] != "db-backup-test");
        assert_eq!(cron_jobs.len(), 1, "{target}");
        assert_eq!(cron_jobs[0]["spec"]["schedule"], "0 0 * * 0");
        assert_eq!(retention(&cron_jobs[0]), "3");
    }
}

#[tokio::test]
async fn the_schedules_are_removed() {
    let store = FakeObjectStore::start().await;
    for (world, target, _) in schedules(&store) {
        run(&world.serve().await, "backup schedule db --remove -y", 0).await;
        assert_eq!(world.lock().schedules.names(), [""; 0], "{target}");
    }
}

#[tokio::test]
async fn the_backups_are_listed_and_verified() {
    let store = FakeObjectStore::start().await;
    upload(&store, &Path::new(FIXTURES).join("bucket"), "db");
    let server = with_bucket_schedule(&store).serve().await;

    for (line, texts) in [
        (format!("list {FIXTURES}"), &["deployment.sql.zst"][..]),
        (format!("verify {FIXTURES}/deployment.sql.zst"), &[]),
        (format!("list {PLAIN_FIXTURES}"), &["plain.sql.gz"]),
        (
            format!("verify {PLAIN_FIXTURES}/plain.sql.gz"),
            &["shop (1 table)"],
        ),
        (
            "verify tests/fixtures/backups-cc3a7e89/four.sql.zst".to_owned(),
            &["shop (1 table)"],
        ),
        (
            format!("verify {TESTED_FIXTURES}/shop.sql.zst"),
            &["shop (1 table)"],
        ),
        (
            format!("verify {TESTED_FIXTURES}/scheduled/db-backup-20270108T222213Z.sql.zst"),
            &["shop (1 table)"],
        ),
        ("list cronjob/db-backup".to_owned(), &[FIRST, SECOND]),
        (format!("verify {FIXTURES}/bucket/{FIRST}"), &[]),
        ("verify cronjob/db-backup".to_owned(), &[SECOND]),
        // The last whole second in its binary logs.
        (
            format!("show gone --from {FIXTURES}/bucket/{SECOND}"),
            &["2026-12-28T11:20:18Z"],
        ),
    ] {
        let shown = run(&server, &format!("backup {line}"), 0).await.stdout;
        assert!(texts.iter().all(|it| shown.contains(it)), "{line}: {shown}");
    }
}

#[tokio::test]
async fn the_encrypted_backups_are_verified() {
    let server = replicating().serve().await;
    for (file, cipher) in [
        ("encrypted.sql.zst.age", "with age"),
        (
            "scheduled/db-backup-20270102T231338Z.sql.zst.rclone",
            "with rclone",
        ),
    ] {
        let line = format!(
            "backup verify {ENCRYPTED_FIXTURES}/{file} --decrypt-with {ENCRYPTED_FIXTURES}/sample.key"
        );
        let shown = run(&server, &line, 0).await.stdout;
        assert!(
            shown.contains(cipher) && shown.contains("shop (1 table)"),
            "{shown}"
        );
    }
}

/// They round values, so their owners must refresh them.
#[tokio::test]
async fn the_scripts_of_earlier_releases_are_outdated() {
    let store = FakeObjectStore::start().await;
    for world in [
        with_encrypted_schedule(&store),
        with_bucket_schedule(&store),
    ] {
        let show = ["backup", "show", "db", "-o", "json"];
        let shown = run_quickly(&world.serve().await, &show).await.stdout;
        assert!(shown.contains("outdated script"), "{shown}");
    }
}
