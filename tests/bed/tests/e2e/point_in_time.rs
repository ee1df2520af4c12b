//! `--to-time` from stored binary logs, in a cluster that was created again.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bed::testing::reliability::TrialRecord;
use bed::testing::run::ProcessOutput;
use bed::testing::shape::ClusterKind;
use serde_json::Value;

use crate::operations::{describe_output, run_expecting_exit, stdout_contains};
use crate::restore::writable_ordinal;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

const BEFORE_BACKUP: &str = "
    CREATE DATABASE shop;
    CREATE TABLE shop.orders (id INT AUTO_INCREMENT PRIMARY KEY, note BLOB);
    CREATE TABLE shop.audit (id INT PRIMARY KEY);
    CREATE USER app IDENTIFIED BY 'old';
    GRANT ALL ON shop.* TO app;
    CREATE DEFINER = app TRIGGER shop.audited AFTER INSERT ON shop.orders FOR EACH ROW INSERT INTO audit VALUES (NEW.id);
    INSERT INTO shop.orders (note) VALUES ('first')";

/// Statements with their context, rows, another domain, a new database, and accounts.
const AFTER_BACKUP: &str = "
    SET @note = 0xff00fe;
    INSERT INTO shop.orders (note) VALUES (@note), (RAND());
    INSERT INTO shop.orders (note) VALUES (UUID());
    SET gtid_domain_id = 7;
    CREATE DATABASE later;
    CREATE TABLE later.notes (id INT PRIMARY KEY) SELECT 1 AS id;
    SET gtid_domain_id = @@GLOBAL.gtid_domain_id;
    ALTER USER app IDENTIFIED BY 'new';
    FLUSH BINARY LOGS;
    UPDATE shop.orders SET note = 'changed' WHERE id = 1";

const CONTENTS: &str = "CHECKSUM TABLE shop.orders, shop.audit, later.notes";

fn run(stage: &TestStage, command: &str, exit: i32) -> Result<ProcessOutput> {
    let args: Vec<&str> = command.split(' ').chain([LONG_POD_TIMEOUT_FLAG]).collect();
    run_expecting_exit(stage, &args, exit)
}

fn write(stage: &TestStage, sql: &str) -> Result<String> {
    stage.cluster.sql(writable_ordinal(stage)?, sql)
}

/// Writes, also on a new primary, and then drops a table. Returns the second before that, and the
/// contents at that time.
fn write_until_mistake(
    stage: &TestStage,
    copy_logs: impl Fn() -> Result<()>,
) -> Result<(String, String)> {
    write(stage, AFTER_BACKUP)?;
    if stage.cluster.shape.kind == ClusterKind::Replication {
        copy_logs()?;
        run(stage, "switchover db --yes", 0)?;
    }
    write(stage, "INSERT INTO shop.orders (note) VALUES ('last')")?;
    let second = write(stage, "SELECT DATE_FORMAT(UTC_TIMESTAMP(), '%Y-%m-%dT%TZ')")?;
    let contents = write(stage, CONTENTS)?;

    thread::sleep(Duration::from_secs(1));
    write(
        stage,
        "DELETE FROM shop.orders WHERE id = 1; DROP TABLE shop.audit",
    )?;
    copy_logs()?;
    Ok((second, contents))
}

/// Deletes the cluster with its volumes, its journal and its schedule.
fn destroy(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.kubectl(&[
        "delete",
        "statefulsets,cronjobs,jobs,services,configmaps,leases",
        "--all",
    ])?;
    cluster.kubectl(&["delete", "pods", "--all", "--grace-period=1"])?;
    let claims = cluster.kubectl(&["get", "pvc", "-o", "name"])?;
    for claim in claims.lines().filter(|claim| !claim.ends_with("/backups")) {
        cluster.kubectl(&["delete", claim])?;
    }
    Ok(())
}

/// Creates the cluster again, and returns the arguments with which it is restored.
fn create_again(stage: &TestStage, backup: &str) -> Result<String> {
    let cluster = &stage.cluster;
    cluster.apply(&cluster.shape.objects(&cluster.secrets))?;
    cluster.finish_startup(4 * DEFAULT_WAIT_TIMEOUT)?;

    // The new cluster passes the GTIDs of the old one.
    write(
        stage,
        &"CREATE DATABASE filler; DROP DATABASE filler;".repeat(30),
    )?;
    let now = write(stage, "SELECT DATE_FORMAT(UTC_TIMESTAMP(), '%Y-%m-%dT%TZ')")?;
    let refused = run(
        stage,
        &format!("backup extract {backup} --to never.sql --to-time {now}"),
        5,
    )?;
    ensure!(
        refused.stderr.contains("the binary logs reach from"),
        "{}",
        describe_output(&refused)
    );
    Ok(format!("restore db --yes --from {backup}"))
}

fn check_restored(stage: &TestStage, contents: &str) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.wait_healthy(2 * DEFAULT_WAIT_TIMEOUT)?;
    for ordinal in cluster.shape.ordinals() {
        let found = cluster.sql(ordinal, CONTENTS)?;
        ensure!(
            found == contents,
            "db-{ordinal} has {found} instead of {contents}"
        );
    }
    let login = "mariadb --no-defaults -h 127.0.0.1 -u app -pnew -e \"INSERT INTO shop.orders (note) VALUES ('new')\"";
    let application = cluster.exec(writable_ordinal(stage)?, login, "")?;
    ensure!(
        application.is_success(),
        "{}",
        describe_output(&application)
    );
    Ok(())
}

/// The disaster drill: only the PVC of a schedule survives.
pub fn from_a_schedule(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    write(stage, BEFORE_BACKUP)?;
    run(
        stage,
        "backup schedule db --cron @monthly --logs-cron @monthly --to pvc/backups --size 200Mi --keep 2 --yes",
        0,
    )?;
    let list: Value =
        serde_json::from_str(&run(stage, "backup list pvc/backups -o json", 0)?.stdout)?;
    let file = list["backups"][0]["file"].as_str().context("a backup")?;
    let backup = format!("pvc/backups/{}", file.trim_start_matches("pvc/backups/"));

    let (second, contents) = write_until_mistake(stage, || {
        cluster.kubectl(&["create", "job", "copy", "--from=cronjob/db-backup-logs"])?;
        cluster.kubectl(&[
            "wait",
            "job/copy",
            "--for=condition=Complete",
            "--timeout=90s",
        ])?;
        cluster.kubectl(&["delete", "job/copy"]).map(drop)
    })?;
    let image = cluster.kubectl(&[
        "get",
        "sts/db",
        "-o",
        "jsonpath={.spec.template.spec.containers[0].image}",
    ])?;
    destroy(stage)?;

    let shown = run_expecting_exit(
        stage,
        &["backup", "show", "--from", &backup, "--image", &image],
        0,
    )?;
    ensure!(
        stdout_contains(&shown, "any second from"),
        "{}",
        describe_output(&shown)
    );
    let restore = create_again(stage, &backup)?;
    let began = Instant::now();
    run(stage, &format!("{restore} --to-time {second}"), 0)?;
    let took = began.elapsed();

    check_restored(stage, &contents)?;
    stage.record_result(TrialRecord {
        fault: "everything but the PVC of a schedule is deleted".to_owned(),
        plugin_actions:
            "restored a new cluster to the second before a mistake; the application logged in"
                .to_owned(),
        duration: Some(took),
        acknowledged_rows: None,
    })
}

/// A local physical backup whose logs were copied by hand.
pub fn from_local_files(stage: &TestStage) -> Result<()> {
    write(stage, BEFORE_BACKUP)?;
    run(stage, "backup create db --method physical --to base", 0)?;
    let (second, contents) =
        write_until_mistake(stage, || run(stage, "backup logs base", 0).map(drop))?;
    destroy(stage)?;

    let restore = create_again(stage, "base")?;
    run(stage, "backup logs base", 5)?;
    run(
        stage,
        &format!("{restore} --method physical --to-time {second}"),
        0,
    )?;
    check_restored(stage, &contents)
}
