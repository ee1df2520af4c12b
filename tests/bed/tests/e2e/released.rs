//! The backups that earlier releases have made: every later release verifies and restores them.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};

use crate::operations::run_expecting_exit;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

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

/// A dump of release dfa7c86, and a backup of its schedule with the binary logs beside it.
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
        stage.cluster.sql(0, "DROP DATABASE IF EXISTS shop")?;
        let from = format!("--from={fixtures}/{file}");
        let restore = ["restore", "db", &from, "--yes", LONG_POD_TIMEOUT_FLAG];
        run_expecting_exit(stage, &[&restore, flags].concat(), 0)?;
        let rows = stage.cluster.sql(
            0,
            "SELECT GROUP_CONCAT(name ORDER BY id) FROM shop.customers",
        )?;
        ensure!(rows == expected, "{file}: {rows}");
    }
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
