//! `backup logs`, `--to-time` and the window of `backup show`, against the model world.

use std::fs;

use serde_json::{Value, json};

use crate::support::program::{RunOutput, run_quickly};
use crate::support::server::FakeApiServer;
use crate::support::world::binary_logs::{BinaryLogFile, world_time};
use crate::support::world::{SharedWorld, SimCluster, World};

/// A local backup of 03:00:00 with the position 0-100-7.
struct Scene {
    world: SharedWorld,
    server: FakeApiServer,
    folder: tempfile::TempDir,
}

impl Scene {
    async fn new(method: &str) -> Self {
        let world =
            World::with_clusters([SimCluster::replication("shop", "db", 3).with_controller(false)]);
        let scene = Self {
            server: world.serve().await,
            world,
            folder: tempfile::tempdir().unwrap(),
        };
        let made = scene
            .run(&[
                "backup",
                "create",
                "db",
                "--method",
                method,
                "--to",
                &scene.path("base"),
            ])
            .await;
        assert_eq!(made.exit_code, 0, "{}", made.stderr);
        scene.describe("began", json!(world_time("03:00:00")));
        scene.describe("ended", json!(world_time("03:00:00")));
        scene
    }

    /// The cluster was created again at 03:50, and has the same GTIDs for other transactions.
    async fn with_new_cluster() -> Self {
        let scene = Self::new("physical").await;
        scene.serve(vec![BinaryLogFile::new("03:50:00", "").with_transactions(
            "0-100-7@03:51:00 0-100-8@03:52:00 0-100-9@03:53:00 0-100-10@03:54:00",
        )]);
        scene
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).to_str().unwrap().to_owned()
    }

    async fn run(&self, args: &[&str]) -> RunOutput {
        run_quickly(&self.server, args).await
    }

    fn describe(&self, field: &str, value: Value) {
        let mut description: Value =
            serde_json::from_slice(&fs::read(self.path("base.json")).unwrap()).unwrap();
        description[field] = value;
        fs::write(self.path("base.json"), description.to_string()).unwrap();
    }

    fn serve(&self, logs: Vec<BinaryLogFile>) {
        self.world.lock().backups.logs.files = logs;
    }

    fn store(&self, logs: &[(u32, u32, BinaryLogFile)], until: &str) {
        fs::create_dir_all(self.path("base.binlogs")).unwrap();
        for (server, number, log) in logs {
            fs::write(
                self.path(&format!("base.binlogs/{server}.binlog.{number:06}.gz")),
                log.gzip(),
            )
            .unwrap();
        }
        fs::write(
            self.path("base.binlogs/until"),
            format!("{}\n", world_time(until)),
        )
        .unwrap();
    }

    /// What is applied to reach this time, or the refusal.
    async fn extract(&self, time: &str) -> Result<String, String> {
        let to = tempfile::tempdir().unwrap();
        let time = world_time(time).to_string();
        let to = to.path().join("dump");
        let run = self
            .run(&[
                "backup",
                "extract",
                &self.path("base"),
                "--to",
                to.to_str().unwrap(),
                "--to-time",
                &time,
            ])
            .await;
        match run.exit_code {
            0 => Ok(std::mem::take(&mut self.world.lock().backups.logs.applied).join(" ")),
            5 => Err(run.stderr.split_whitespace().collect::<Vec<_>>().join(" ")),
            exit => panic!("exit {exit}: {}", run.stderr),
        }
    }

    async fn assert_refused(&self, time: &str, words: &[&str]) {
        let refusal = self.extract(time).await.unwrap_err();
        assert!(
            words.iter().all(|words| refusal.contains(words)),
            "{refusal}"
        );
    }

    async fn json(&self, args: &[&str]) -> Value {
        let run = self
            .run(&[args, &[&self.path("base"), "-o", "json"]].concat())
            .await;
        assert_eq!(run.exit_code, 0, "{}", run.stderr);
        serde_json::from_str(&run.stdout).unwrap()
    }
}

fn first_log() -> BinaryLogFile {
    BinaryLogFile::new("01:00:00", "0-100-6")
        .with_transactions("0-100-7@02:59:00 0-100-8@03:10:00 0-100-9@03:20:00")
}

#[tokio::test]
async fn stored_logs_reach_to_their_copy_and_a_new_cluster_adds_nothing() {
    let scene = Scene::with_new_cluster().await;
    scene
        .assert_refused("03:10:00", &["no binary logs continue", "created again"])
        .await;

    let unfinished = first_log()
        .begin_transaction("0-100-10", "03:30:00")
        .add_statement("shop", "half");
    scene.store(&[(100, 1, unfinished)], "03:30:00");
    assert_eq!(scene.extract("03:19:59").await.unwrap(), "0-100-8");
    assert_eq!(scene.extract("03:29:59").await.unwrap(), "0-100-8 0-100-9");
    scene
        .assert_refused(
            "03:55:00",
            &[
                "from 2026-01-02T03:00:00Z to 2026-01-02T03:29:59Z",
                "created again",
            ],
        )
        .await;

    let copied = scene.run(&["backup", "logs", &scene.path("base")]).await;
    assert_eq!(copied.exit_code, 5, "{}", copied.stderr);
    for cluster in ["db", "gone"] {
        let shown = scene.json(&["backup", "show", cluster, "--from"]).await;
        assert_eq!(shown["window"]["until"], json!(world_time("03:29:59")));
        assert_eq!(shown["clusterExists"], cluster == "db");
    }
}

#[tokio::test]
async fn the_running_cluster_continues_the_stored_logs() {
    let scene = Scene::new("physical").await;
    let second = BinaryLogFile::new("03:21:00", "0-100-9").with_transactions("0-100-10@03:25:00");
    scene.store(
        &[
            (100, 1, first_log().rotate_at("03:21:00")),
            (100, 2, second.clone()),
        ],
        "03:30:00",
    );
    scene.serve(vec![
        second.with_transactions("0-100-11@03:40:00 0-100-12@03:45:01"),
    ]);
    assert_eq!(
        scene.extract("03:45:00").await.unwrap(),
        "0-100-8 0-100-9 0-100-10 0-100-11"
    );
}

#[tokio::test]
async fn without_the_primary_the_window_ends_with_the_logs_of_the_replica() {
    let scene = Scene::new("physical").await;
    scene.serve(vec![first_log()]);
    assert_eq!(scene.extract("03:30:00").await.unwrap(), "0-100-8 0-100-9");

    scene.world.lock().cluster("db").engine.kill(0);
    scene
        .assert_refused("03:30:00", &["03:19:59Z", "is a replica"])
        .await;
}

#[tokio::test]
async fn a_missing_damaged_or_foreign_log_ends_the_window() {
    let first = || (100, 1, first_log().rotate_at("03:21:00"));
    let after_gap =
        BinaryLogFile::new("03:30:00", "0-100-10").with_transactions("0-100-11@03:35:00");
    let foreign = BinaryLogFile::new("03:30:00", "0-100-8")
        .with_transactions("0-100-9@03:31:00 0-100-10@03:32:00");
    let mut damaged = after_gap.clone();
    damaged.bytes[0] = 0;
    for (logs, end, reason) in [
        (vec![first()], "03:20:59Z", ""),
        (
            vec![first(), (100, 3, after_gap)],
            "03:19:59Z",
            "transactions are missing",
        ),
        (
            vec![first(), (100, 2, foreign)],
            "03:19:59Z",
            "another cluster",
        ),
        (
            vec![(100, 1, first_log()), (101, 1, damaged)],
            "03:19:59Z",
            "not a binary log",
        ),
        (
            vec![(
                100,
                1,
                first_log()
                    .add_event(26, &[])
                    .with_transactions("0-100-10@03:25:00"),
            )],
            "03:19:59Z",
            "could not log",
        ),
    ] {
        let scene = Scene::with_new_cluster().await;
        scene.store(&logs, "03:45:00");
        scene.assert_refused("03:40:00", &[end, reason]).await;
    }
}

#[tokio::test]
async fn after_a_failover_the_history_of_the_new_primary_counts() {
    let scene = Scene::with_new_cluster().await;
    let promoted = BinaryLogFile::new("03:15:00", "0-100-8")
        .with_transactions("0-101-9@03:25:00 0-101-10@03:26:00");
    scene.store(&[(100, 1, first_log()), (101, 4, promoted)], "03:30:00");
    assert_eq!(
        scene.extract("03:29:00").await.unwrap(),
        "0-100-8 0-101-9 0-101-10"
    );

    // Its own first transaction is missing, and the old primary has another one of that number.
    scene.store(
        &[(
            101,
            4,
            BinaryLogFile::new("03:19:00", "0-101-9").with_transactions("0-101-10@03:26:00"),
        )],
        "03:30:00",
    );
    scene
        .assert_refused("03:29:00", &["does not contain 0-100-9"])
        .await;
}

#[tokio::test]
async fn each_domain_continues_at_its_own_position() {
    let scene = Scene::with_new_cluster().await;
    scene.describe("gtid", json!("0-100-7,5-100-2"));
    let log = |start| {
        BinaryLogFile::new("01:00:00", start).with_transactions("0-100-7@02:58:00 0-100-8@03:01:00")
    };
    let complete = log("0-100-6,5-100-1")
        .with_transactions("5-100-2@02:59:00 5-100-3@03:02:00 9-100-1@03:03:00 0-100-9@03:04:00");
    scene.store(&[(100, 1, complete)], "03:30:00");
    assert_eq!(
        scene.extract("03:03:00").await.unwrap(),
        "0-100-8 5-100-3 9-100-1"
    );

    scene.store(&[(100, 1, log("0-100-6,5-100-3"))], "03:30:00");
    scene
        .assert_refused("03:03:00", &["transactions are missing"])
        .await;
}

#[tokio::test]
async fn a_dump_gets_the_changes_of_its_own_databases() {
    let scene = Scene::new("logical").await;
    let log = BinaryLogFile::new("01:00:00", "0-100-7")
        .begin_transaction("0-100-8", "03:10:00")
        .add_row_events(&["shop", "crm", "mysql"])
        .add_statement("crm", "DELETE FROM notes WHERE url = 'shop.example'")
        .add_statement("crm", "DELETE FROM `shop`.t")
        .add_statement("", "DROP USER app")
        .commit();
    scene.serve(vec![log]);
    let account = "BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;\nDROP USER app\n; END";

    assert_eq!(
        scene.extract("03:30:00").await.unwrap(),
        format!(
            "table of shop table of crm rows last rows DELETE FROM notes WHERE url = 'shop.example' DELETE FROM `shop`.t {account}"
        )
    );
    scene.describe("hasAllDatabases", json!(false));
    assert_eq!(
        scene.extract("03:30:00").await.unwrap(),
        format!("table of shop last rows DELETE FROM `shop`.t {account}")
    );
}

#[tokio::test]
async fn a_staged_restore_is_replayed_for_the_databases_of_the_dump() {
    let scene = Scene::new("logical").await;
    scene.describe("hasAllDatabases", json!(false));
    let new = "kubectl_mariadb_1_new0_";
    let log = BinaryLogFile::new("01:00:00", "0-100-7")
        .begin_transaction("0-100-8", "03:10:00")
        .add_statement("kubectl_mariadb_0_new0_", "INSERT INTO earlier VALUES (1)")
        .add_statement(new, &format!("CREATE DATABASE {new}"))
        .add_statement(new, "CREATE TABLE t (i INT)")
        .add_row_events(&[new, "crm"])
        .add_statement(
            "shop",
            "CREATE DEFINER=`a`@`%` TRIGGER IF NOT EXISTS crm.g \
             BEFORE INSERT ON crm.n FOR EACH ROW DO 1",
        )
        .add_statement("", &format!("/*! RENAME TABLE {new}.n TO crm.n */"))
        .add_statement(
            "crm",
            &format!("/*! RENAME TABLE {new}.m TO crm.m, {new}.t TO `shop`.`t` */"),
        )
        .add_statement(
            "shop",
            "/*! ALTER TABLE crm.c ADD FOREIGN KEY (i) REFERENCES shop.t (i), \
             RENAME INDEX a TO b */",
        )
        .commit();
    scene.serve(vec![log]);

    assert_eq!(
        scene.extract("03:30:00").await.unwrap(),
        format!(
            "CREATE DATABASE {new} CREATE TABLE t (i INT) table of {new} last rows RENAME TABLE {new}.t TO `shop`.`t`"
        )
    );
}

#[tokio::test]
async fn a_dump_whose_position_contradicts_its_time_is_refused() {
    let scene = Scene::new("logical").await;
    scene.serve(vec![
        BinaryLogFile::new("01:00:00", "0-100-6").with_transactions("0-100-7@03:00:01"),
    ]);
    scene
        .assert_refused("03:00:00", &["already contains 0-100-7"])
        .await;

    scene.describe("hasAllDatabases", Value::Null);
    scene.serve(vec![
        BinaryLogFile::new("01:00:00", "0-100-7").with_transactions("0-100-8@02:00:00"),
    ]);
    scene
        .assert_refused("03:30:00", &["older than its data"])
        .await;
}

#[tokio::test]
async fn only_new_logs_are_copied() {
    let scene = Scene::new("physical").await;
    let copied = async || scene.json(&["backup", "logs"]).await["copied"].clone();
    let before_backup = BinaryLogFile::new("00:30:00", "")
        .with_transactions("0-100-6@00:40:00")
        .rotate_at("01:00:00");
    scene.serve(vec![before_backup.clone(), first_log()]);
    assert_eq!(copied().await, json!(["100.binlog.000002.gz"]));
    assert_eq!(copied().await, json!([]));

    let third = BinaryLogFile::new("03:30:00", "0-100-10").with_transactions("0-100-11@03:40:00");
    scene.serve(vec![
        before_backup,
        first_log()
            .with_transactions("0-100-10@03:25:00")
            .rotate_at("03:30:00"),
        third,
    ]);
    assert_eq!(
        copied().await,
        json!(["100.binlog.000002.gz", "100.binlog.000003.gz"])
    );

    scene.serve(Vec::new());
    assert_eq!(
        scene.extract("03:59:59").await.unwrap(),
        "0-100-8 0-100-9 0-100-10 0-100-11"
    );
}
