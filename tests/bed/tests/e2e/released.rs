//! The backups that earlier releases have made: every later release verifies and restores them.

pub mod journals;
pub mod moves;

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};

use crate::object_store::{KEY, ObjectStore, ends};
use crate::operations::{describe_output, run_expecting_exit};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

const BACKUPS_368EAD8D: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../fixtures/backups-368ead8d");

/// The dumps, one of them with `lost+found` as a database, and a physical backup as SQL.
pub fn dumps(stage: &TestStage) -> Result<()> {
    for fixture in [
        "local/logical.sql",
        "local/lost-found",
        "pvc/logical",
        "s3/logical",
        "s3/physical",
    ] {
        restore_fixture(stage, fixture, "logical")?;
    }
    Ok(())
}

/// The physical backups, and the archive of a data directory that a restore has replaced.
pub fn files(stage: &TestStage) -> Result<()> {
    for fixture in ["local/physical.xb", "pvc/physical", "pvc/data"] {
        restore_fixture(stage, fixture, "physical")?;
    }
    Ok(())
}

/// A dump of release dfa7c86, and a backup of its schedule with the binary logs beside it; and
/// dumps of the releases 2c79fed5 to bfcc8ad6.
pub fn scheduled(stage: &TestStage) -> Result<()> {
    let fixtures = concat!(env!("CARGO_MANIFEST_DIR"), "/../fixtures/backups-dfa7c86");
    for (file, flags, expected) in [
        ("shop.sql.zst", &[][..], "Ana,Zoë"),
        (
            "scheduled/db-backup-20261227T150240Z.sql.gz",
            &["--to-time=2026-12-27T15:02:47Z"],
            "Ana,Zoë,Ivo",
        ),
    ] {
        restore_customers(stage, &format!("{fixtures}/{file}"), flags, expected)?;
    }
    for file in [
        "2c79fed5/plain.sql.gz",
        "cc3a7e89/four.sql.zst",
        "bfcc8ad6/shop.sql.zst",
    ] {
        restore_customers(
            stage,
            &format!("{fixtures}/../backups-{file}"),
            &[],
            "Ana,Zoë",
        )?;
    }
    Ok(())
}

/// A dump that release 368ead8d made of a Deployment.
pub fn dump_with_account(stage: &TestStage) -> Result<()> {
    drop_application(stage)?;
    let from = format!("--from={BACKUPS_368EAD8D}/deployment.sql.zst");
    run_expecting_exit(
        stage,
        &["restore", "db", &from, "--yes", LONG_POD_TIMEOUT_FLAG],
        0,
    )?;
    ensure_application(stage, "id, name, lat", &["1 Ana 48.8566", "2 Zoë 1234570"])?;
    drop_application(stage)
}

/// The backups and binary logs that a schedule of release 368ead8d stored in a bucket.
pub fn bucket(stage: &TestStage) -> Result<()> {
    const FIRST: &str = "db-backup-20261228T111924Z.sql.zst";
    const SECOND: &str = "db-backup-20261228T111949Z.sql.zst";
    const COLUMNS: &str = "id, name, balance, HEX(photo), joined";
    const ANA: &str = "1 Ana 1234567890.12 FF00FE 2026-01-02 03:04:05.000006";
    const IVO: &str = "3 Ivo 7.50 005C27 2026-06-07 08:09:10.500000";

    let store = ObjectStore::start(&stage.artifacts_folder, 2999)?;
    store.upload(stage, &format!("{BACKUPS_368EAD8D}/bucket"), "db")?;
    for (file, flags, rows) in [
        (FIRST, "", &[ANA, "2 Zoë -0.01"][..]),
        (
            FIRST,
            " --to-time=2026-12-28T11:19:37Z",
            &[ANA, "2 Zoë -0.01", IVO],
        ),
        (
            SECOND,
            " --to-time=2026-12-28T11:20:04Z",
            &[ANA, "2 Zoë 99.99", IVO],
        ),
    ] {
        drop_application(stage)?;
        let restore = format!("restore db --yes --from s3://shop/db/{file}{flags}");
        ends(store.command(stage, &restore, KEY), 0, "")?;
        ensure_application(stage, COLUMNS, rows)?;
    }
    drop_application(stage)
}

/// What release 63404d80 has encrypted: a dump, and a backup of a schedule with its binary logs.
pub fn encrypted(stage: &TestStage) -> Result<()> {
    let fixtures = concat!(env!("CARGO_MANIFEST_DIR"), "/../fixtures/backups-63404d80");
    let key = format!("--decrypt-with={fixtures}/sample.key");
    restore_customers(
        stage,
        &format!("{fixtures}/encrypted.sql.zst.age"),
        &[&key],
        "Ana,Zoë",
    )?;
    restore_customers(
        stage,
        &format!("{fixtures}/scheduled/db-backup-20270102T231338Z.sql.zst.rclone"),
        &[&key, "--to-time=2027-01-02T23:13:50Z"],
        "Ana,Zoë,Ivo",
    )?;
    drop_application(stage)
}

fn restore_customers(stage: &TestStage, file: &str, flags: &[&str], expected: &str) -> Result<()> {
    stage.cluster.sql(0, "DROP DATABASE IF EXISTS shop")?;
    let restore = [
        "restore",
        "db",
        "--from",
        file,
        "--yes",
        LONG_POD_TIMEOUT_FLAG,
    ];
    run_expecting_exit(stage, &[&restore, flags].concat(), 0)?;
    let rows = stage.cluster.sql(
        0,
        "SELECT GROUP_CONCAT(name ORDER BY id) FROM shop.customers",
    )?;
    ensure!(rows == expected, "{file}: {rows}");
    Ok(())
}

fn drop_application(stage: &TestStage) -> Result<()> {
    let sql = "DROP DATABASE IF EXISTS shop; DROP USER IF EXISTS app";
    stage.cluster.sql(0, sql).map(drop)
}

/// Checks the values of `shop.customers`, and that the account `app` can read them.
fn ensure_application(stage: &TestStage, columns: &str, expected: &[&str]) -> Result<()> {
    let query = format!(
        "SET time_zone = '+00:00'; SELECT CONCAT_WS(' ', {columns}) FROM shop.customers ORDER BY id"
    );
    let rows = stage.cluster.exec(0, "mariadb -uapp -papp -NB", &query)?;
    ensure!(
        rows.stdout.lines().eq(expected.iter().copied()),
        "expected {expected:?}: {}",
        describe_output(&rows)
    );
    Ok(())
}

fn restore_fixture(stage: &TestStage, fixture: &str, method: &str) -> Result<()> {
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fixtures/backups-e6c7f58");
    let copy = fixture.replace('/', "-");
    for extension in ["", ".json"] {
        fs::copy(
            fixtures.join(format!("{fixture}{extension}")),
            stage.artifacts_folder.join(format!("{copy}{extension}")),
        )?;
    }

    let cluster = &stage.cluster;
    cluster.sql(0, "DROP DATABASE IF EXISTS shop")?;
    run_expecting_exit(
        stage,
        &[
            "restore",
            "db",
            "--method",
            method,
            "--from",
            &copy,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;

    let rows = cluster.sql(
        0,
        "SELECT GROUP_CONCAT(id, ' ', name ORDER BY id) FROM shop.customers",
    )?;
    ensure!(rows == "1 Ana,2 Zoë", "{fixture}: {rows}");
    Ok(())
}
