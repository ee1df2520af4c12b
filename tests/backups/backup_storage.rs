//! Places, formats and credentials of backups. Every request goes to a mock on loopback.

use std::fs;

use crate::support::bucket::FakeObjectStore;
use crate::support::program::{QUICK_PACE, RunOutput, run_with_env};
use crate::support::server::FakeApiServer;
use crate::support::world::dumps::DumpOutcome;
use crate::support::world::tables::render_dump;
use crate::support::world::{SharedWorld, SimCluster, World};

const WHOLE_DUMP: &str = "-- MariaDB dump 10.19\nDO 1;\n-- Dump completed on 2026-01-02\n";

struct Setup {
    world: SharedWorld,
    server: FakeApiServer,
    store: FakeObjectStore,
    folder: tempfile::TempDir,
}

impl Setup {
    async fn new() -> Self {
        let world =
            World::with_clusters([SimCluster::replication("shop", "db", 3).with_controller(false)]);
        Self {
            server: world.serve().await,
            world,
            store: FakeObjectStore::start().await,
            folder: tempfile::tempdir().unwrap(),
        }
    }

    async fn run_with(&self, command: &str, variables: &[(&str, &str)]) -> RunOutput {
        let args: Vec<&str> = command.split(' ').collect();
        let variables = [&self.store.env()[..1], variables].concat();
        run_with_env(&self.server, &args, QUICK_PACE, &variables).await
    }

    /// Returns stdout and stderr.
    async fn expect(&self, exit: u8, command: &str) -> String {
        let run = self.run_with(command, &self.store.env()).await;
        assert_eq!(run.exit_code, exit, "{command}: {}", run.stderr);
        run.stdout + &run.stderr
    }

    fn write(&self, name: &str, text: &str) -> String {
        let file = self.folder.path().join(name);
        fs::write(&file, text).unwrap();
        file.to_str().unwrap().to_owned()
    }

    fn put(&self, key: &str, bytes: impl Into<Vec<u8>>) {
        let mut objects = self.store.objects.lock().unwrap();
        objects.stored.insert(key.to_owned(), bytes.into());
    }
}

#[tokio::test]
async fn the_metadata_service_is_asked_only_on_request() {
    let setup = Setup::new().await;
    let url = setup.store.url.as_str();
    let mut variables = vec![
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", url),
        ("AZURE_STORAGE_ACCOUNT", "account"),
        ("AZURE_STORAGE_SERVICE_ENDPOINT", url),
        ("IDENTITY_ENDPOINT", url),
    ];

    for place in ["s3://shop", "az://shop"] {
        let run = setup
            .run_with(&format!("backup list {place}"), &variables)
            .await;
        let sentence = format!("there are no credentials for {place}");
        assert!(
            run.exit_code == 2 && run.stderr.contains(&sentence),
            "{}",
            run.stderr
        );
    }
    assert_eq!(setup.store.objects.lock().unwrap().requests, [""; 0]);

    variables.push(("KUBECTL_MARIADB_CLOUD_METADATA", "true"));
    let run = setup.run_with("backup list s3://shop", &variables).await;
    assert_eq!(run.exit_code, 0, "{}", run.stderr);
}

#[tokio::test]
async fn credentials_come_from_profiles_programs_and_web_identities() {
    let setup = Setup::new().await;
    let printed = setup.write(
        "printed",
        r#"{"AccessKeyId":"id","SecretAccessKey":"secret"}"#,
    );
    let token = setup.write("token", "jwt");
    let config = setup.write(
        "config",
        &format!(
            "[profile program]\ncredential_process = /bin/cat {printed}\n\
             [profile broken]\ncredential_process = exit 3\n\
             [profile role]\nrole_arn = arn\nweb_identity_token_file = {token}\n"
        ),
    );
    let keys = setup.write(
        "keys",
        "[keys]\naws_access_key_id=id\naws_secret_access_key=secret\n",
    );

    for (profile, exit, words) in [
        ("keys", 0, ""),
        ("program", 0, ""),
        ("role", 0, ""),
        (
            "broken",
            2,
            "the program for the AWS credentials has failed",
        ),
        ("other", 2, "the AWS profile other is not in"),
    ] {
        let variables = [
            ("AWS_CONFIG_FILE", config.as_str()),
            ("AWS_SHARED_CREDENTIALS_FILE", &keys),
            ("AWS_PROFILE", profile),
        ];
        let run = setup.run_with("backup list s3://shop", &variables).await;
        assert!(
            run.exit_code == exit && run.stderr.contains(words),
            "{profile}: {}",
            run.stderr
        );
    }
}

#[tokio::test]
async fn a_large_backup_is_sent_in_parts_and_read_over_breaking_connections() {
    let setup = Setup::new().await;
    let rows = "0123456789abcde\n".repeat((17 << 20) / 16);
    setup
        .world
        .lock()
        .cluster("db")
        .databases
        .content
        .clone_from(&rows);

    setup.store.objects.lock().unwrap().busy_request_count = 1;
    setup
        .expect(0, "backup create db --to s3://shop/large")
        .await;
    assert!(
        setup.store.objects.lock().unwrap().stored["large"]
            == render_dump("shop", &rows).as_bytes()
    );

    setup.store.objects.lock().unwrap().break_download_after = Some(6 << 20);
    setup.expect(0, "backup verify s3://shop/large").await;

    setup.world.lock().cluster("db").databases.next_dump_outcome = DumpOutcome::Fails;
    setup
        .expect(1, "backup create db --to s3://shop/failed")
        .await;
    let objects = setup.store.objects.lock().unwrap();
    assert!(objects.pending_parts.is_empty() && objects.stored.len() == 2);
}

#[tokio::test]
async fn a_foreign_dump_is_known_by_its_content_and_checked_to_its_end() {
    let setup = Setup::new().await;
    setup.put(
        "whole.xb",
        zstd::encode_all(WHOLE_DUMP.as_bytes(), 1).unwrap(),
    );
    setup.put("cut", &WHOLE_DUMP[..28]);
    setup.put("unclosed", "DO 1;\n");
    setup.put("picture.sql", &b"\x89PNG\0\0"[..]);

    for (key, exit, words) in [
        ("whole.xb", 0, "complete logical backup"),
        ("cut", 1, "incomplete"),
        ("unclosed", 4, "no checksum"),
        ("picture.sql", 1, "neither a dump"),
    ] {
        let output = setup
            .expect(exit, &format!("backup verify s3://shop/{key}"))
            .await;
        assert!(output.contains(words), "{key}: {output}");
    }
}

#[tokio::test]
async fn stdout_gets_only_the_backup() {
    let setup = Setup::new().await;
    let run = setup.run_with("backup create db --to - -o json", &[]).await;
    assert_eq!(
        (run.exit_code, run.stdout.as_str()),
        (0, render_dump("shop", "all rows").as_str()),
        "{}",
        run.stderr
    );
    assert!(
        run.stderr.contains("complete logical backup"),
        "{}",
        run.stderr
    );
}

#[tokio::test]
async fn a_backup_in_a_folder_gets_a_name_that_tells_its_format() {
    let setup = Setup::new().await;
    setup
        .expect(0, "backup create db --to pvc/backups/shop/daily/")
        .await;
    let listed = setup
        .expect(0, "backup list pvc/backups/shop/daily -o name")
        .await;
    assert!(
        listed.starts_with("pvc/backups/shop/daily/db-2026") && listed.ends_with("Z.sql.zst\n"),
        "{listed}"
    );

    let refused = setup
        .expect(2, "backup create db --to pvc/backups/db.sql.xz")
        .await;
    assert!(refused.contains(".zst, .gz or .sql"), "{refused}");
}
