//! Loads in place, beside clients that `read_only` does not stop.

use std::fs;
use std::process::Child;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bed::testing::shape::ClusterKind;
use mysql::prelude::Queryable as _;

use crate::dumps::{drop_databases, restore};
use crate::operations::{run_expecting_exit, spawn_plugin};
use crate::restore::writable_ordinal;
use crate::stage::TestStage;
use crate::swaps::connect;
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

const INSERT: &str = "INSERT INTO shop.t VALUES (424242)";

/// Starts a load in place that takes `seconds` before it empties `shop.t`.
fn begin_load_in_place(stage: &TestStage, primary: u32, seconds: u32) -> Result<Child> {
    const IS_LOADING: &str =
        "SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO LIKE 'DO SLEEP%'";

    drop_databases(stage)?;
    stage.cluster.sql(
        primary,
        &format!(
            "CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY); \
         CREATE PROCEDURE shop.migrate() DO SLEEP({seconds})"
        ),
    )?;
    let dump = "USE shop; CALL migrate(); CREATE OR REPLACE TABLE t (id INT PRIMARY KEY);\n";
    fs::write(stage.artifacts_folder.join("migrate.sql"), dump)?;

    let save_to = format!("--save-to=saved-{seconds}");
    let args = [
        "restore",
        "db",
        "--from=migrate.sql",
        &save_to,
        "--yes",
        LONG_POD_TIMEOUT_FLAG,
    ];
    let mut plugin = spawn_plugin(stage, &args)?;
    while !stage
        .cluster
        .sql(primary, IS_LOADING)
        .is_ok_and(|it| it == "1")
    {
        ensure!(plugin.try_wait()?.is_none(), "the load was not seen");
        thread::sleep(Duration::from_millis(100));
    }
    Ok(plugin)
}

/// A client that logs in as root cannot write during a load in place, and afterwards it can.
pub fn root_during_load_in_place(stage: &TestStage) -> Result<()> {
    const ER_READ_ONLY_TRANSACTION: u16 = 1792;

    let primary = writable_ordinal(stage)?;
    let mut early = connect(stage, primary)?;
    let plugin = begin_load_in_place(stage, primary, 8)?;
    let mut late = connect(stage, primary)?;
    let writes = [&mut early, &mut late].map(|it| it.query_drop(INSERT));
    let ended = plugin.wait_with_output()?;
    ensure!(ended.status.success(), "{ended:?}");
    ensure!(
        matches!(&writes, [Err(_), Err(mysql::Error::MySqlError(it))] if it.code == ER_READ_ONLY_TRANSACTION),
        "{writes:?}"
    );
    ensure!(late.ping().is_err(), "a read-only session stays");
    stage.cluster.sql(primary, INSERT)?;

    let args = [
        "restore",
        "db",
        "--from=migrate.sql",
        "--yes",
        LONG_POD_TIMEOUT_FLAG,
    ];
    let mut plugin = spawn_plugin(stage, &args)?;
    while plugin.try_wait()?.is_none() {
        let overriding = "SET SESSION TRANSACTION READ WRITE; UPDATE shop.t SET id = id + 1";
        stage.cluster.sql(primary, overriding).ok();
        thread::sleep(Duration::from_millis(100));
    }
    ensure!(!plugin.wait()?.success(), "it has loaded beside a writer");
    run_expecting_exit(stage, &["operation", "abort", "db", "--yes"], 0)?;
    ensure!(stage.cluster.sql(primary, "SELECT COUNT(*) FROM shop.t")? == "1");
    drop_databases(stage)
}

/// A member that restarts is writable. The load must not overwrite what it acknowledges.
pub fn restart_during_load_in_place(stage: &TestStage) -> Result<()> {
    let plugin = begin_load_in_place(stage, 0, 90)?;
    connect(stage, 1)?.query_drop("SHUTDOWN")?;
    let deadline = Instant::now() + Duration::from_mins(3);
    while let Err(error) = stage.cluster.sql(1, INSERT) {
        ensure!(Instant::now() < deadline, error);
        thread::sleep(Duration::from_secs(1));
    }
    let ended = plugin.wait_with_output()?;
    let rows = || {
        stage
            .cluster
            .sql(1, "SET wsrep_sync_wait = 1; SELECT * FROM shop.t")
    };
    ensure!(rows()? == "424242", "the row is lost: {ended:?}");

    let args = ["operation", "abort", "db", "--yes", LONG_POD_TIMEOUT_FLAG];
    run_expecting_exit(stage, &args, 0)?;
    ensure!(rows()?.is_empty());
    restore(stage, &stage.artifacts_folder.join("saved-90.2"), &[], 0)?;
    ensure!(rows()? == "424242", "the row was not saved");
    drop_databases(stage)
}

/// A client that overrides `tx_read_only` begins to write when the save ends, or during the load.
/// Each row that it gets acknowledged is in the saved file or in the restored table.
pub fn late_writer(stage: &TestStage) -> Result<()> {
    const FIRST_ID: u32 = 7_000_000;
    const IS_LOADING: &str =
        "SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO LIKE 'SELECT SLEEP(4)%'";

    let primary = writable_ordinal(stage)?;
    let is_galera = stage.cluster.shape.kind == ClusterKind::Galera;
    let member = if is_galera { 1 } else { primary };
    let table = "CREATE TABLE t (id INT PRIMARY KEY, twice INT AS (id * 2))";
    let view = "CREATE VIEW v AS SELECT id FROM t";
    let dump = format!(
        "USE shop; DROP VIEW v; CREATE TABLE v (id INT); SELECT SLEEP(4); DROP TABLE t; {table}; \
         DROP TABLE v; {view}; CALL migrate();\n"
    );
    fs::write(stage.artifacts_folder.join("late.sql"), dump)?;

    let is_loading = || {
        stage
            .cluster
            .sql(primary, IS_LOADING)
            .is_ok_and(|it| it == "1")
    };
    for waits_for_load in [false, true] {
        drop_databases(stage)?;
        stage.cluster.sql(
            primary,
            &format!(
                "CREATE DATABASE shop; USE shop; {table}; {view}; CREATE PROCEDURE migrate() DO 1"
            ),
        )?;
        let saved = stage
            .artifacts_folder
            .join(format!("late-{waits_for_load}.sql"));
        let save_to = format!("--save-to={}", saved.display());
        let args = [
            "restore",
            "db",
            "--from=late.sql",
            &save_to,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ];
        let mut plugin = spawn_plugin(stage, &args)?;
        while !saved.exists() || waits_for_load && !is_loading() {
            ensure!(
                plugin.try_wait()?.is_none(),
                "{:?}",
                plugin.wait_with_output()
            );
            thread::sleep(Duration::from_millis(10));
        }

        let (mut acknowledged, mut id) = (Vec::new(), FIRST_ID);
        while plugin.try_wait()?.is_none() {
            id += 1;
            let target = if id % 2 == 0 { "t" } else { "v" };
            let insert = format!(
                "SET SESSION TRANSACTION READ WRITE; INSERT shop.{target} (id) VALUES ({id})"
            );
            // Galera refuses to begin beside a writer that never pauses.
            let is_paused = is_galera && !waits_for_load && !acknowledged.is_empty();
            if !is_paused && stage.cluster.sql(member, &insert).is_ok() {
                acknowledged.push(id.to_string());
            }
            thread::sleep(Duration::from_millis(10));
        }
        let ended = plugin.wait_with_output()?;
        ensure!(
            ended.status.success() && !acknowledged.is_empty(),
            "{ended:?}"
        );
        let kept =
            fs::read_to_string(saved)? + &stage.cluster.sql(member, "SELECT id FROM shop.t")?;
        acknowledged.retain(|id| !kept.contains(id));
        ensure!(acknowledged.is_empty(), "lost: {acknowledged:?}");
    }

    // An application creates the table that it misses.
    let args = [
        "restore",
        "db",
        "--from=late.sql",
        "--save-to=again",
        "--yes",
        LONG_POD_TIMEOUT_FLAG,
    ];
    let mut plugin = spawn_plugin(stage, &args)?;
    while !is_loading() {
        ensure!(plugin.try_wait()?.is_none(), "the load was not seen");
        thread::sleep(Duration::from_millis(50));
    }
    let creation =
        format!("SET SESSION TRANSACTION READ WRITE; USE shop; {table}; INSERT t (id) VALUES (5)");
    stage.cluster.sql(member, &creation)?;
    let ended = plugin.wait_with_output()?;
    ensure!(ended.status.code() == Some(1), "{ended:?}");
    restore(stage, &stage.artifacts_folder.join("again.2"), &[], 0)?;
    ensure!(stage.cluster.sql(primary, "SELECT id FROM shop.t")? == "5");
    drop_databases(stage)
}
