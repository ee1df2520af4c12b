//! Folders in a data directory that are no databases.

use anyhow::{Result, ensure};
use bed::testing::oracle;
use bed::testing::shape::{ClusterKind, WRITER_DATABASE};

use crate::backup::start_writers;
use crate::operations::{describe_output, run_expecting_exit, stdout_contains};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

/// Beside `lost+found`: one that mbstream rejects, one whose name a database could have, with a
/// file that `DROP DATABASE` would delete, and one whose name mariadb-backup cannot exclude.
const FILES: [&str; 3] = [".snapshot/hourly", "certs/key.bak", "old data/notes"];

/// Backups of both methods are restored, and a replica is rebuilt twice. The folders stay as they
/// are.
pub fn are_left_alone(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let for_each_file = |script: &str| {
        let files = FILES.map(|file| format!("'{file}'")).join(" ");
        let datadir = cluster.shape.layout().datadir;
        let script = format!("cd {datadir} && for file in {files}; do {script} || exit; done");
        cluster.shape.ordinals().try_for_each(|ordinal| {
            let ended = cluster.exec(ordinal, &script, "")?;
            ensure!(
                ended.is_success(),
                "db-{ordinal}: {script}: {}",
                describe_output(&ended)
            );
            Ok(())
        })
    };
    for_each_file(r#"mkdir "${file%/*}" && echo kept >"$file""#)?;
    let written = start_writers(stage)?.0.stop()?.acknowledged;

    for method in ["logical", "physical"] {
        let made = run_expecting_exit(
            stage,
            &[
                "backup",
                "create",
                "db",
                "--method",
                method,
                "--to",
                method,
                LONG_POD_TIMEOUT_FLAG,
            ],
            0,
        )?;
        ensure!(
            stdout_contains(&made, "certs") == (method == "physical")
                && !stdout_contains(&made, "mysql50"),
            "{}",
            describe_output(&made)
        );
        run_expecting_exit(stage, &["backup", "verify", method, "--level", "start"], 0)?;
        cluster.sql(
            crate::restore::writable_ordinal(stage)?,
            &format!("DROP TABLE {WRITER_DATABASE}.w0"),
        )?;
        run_expecting_exit(
            stage,
            &[
                "restore",
                "db",
                "--method",
                method,
                "--from",
                method,
                "--yes",
                LONG_POD_TIMEOUT_FLAG,
            ],
            0,
        )?;
        cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
        oracle::check_final_state(cluster, &written)?;
    }

    if cluster.shape.kind == ClusterKind::Replication {
        for _ in 0..2 {
            run_expecting_exit(
                stage,
                &["rebuild", "db-2", "--yes", LONG_POD_TIMEOUT_FLAG],
                0,
            )?;
        }
        cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
        oracle::check_final_state(cluster, &written)?;
    }
    for_each_file(r#"grep -q kept "$file""#)
}
