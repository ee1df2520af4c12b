//! Folders in a data directory that are no databases.

use anyhow::{Result, ensure};
use bed::testing::oracle;
use bed::testing::shape::{ClusterKind, WRITER_DATABASE};

use crate::backup::writing;
use crate::operations::{done, says, told};
use crate::stage::{SOON, Stage};
use crate::upgrade::PATIENT;

/// Beside `lost+found`: one that mbstream rejects, one whose name a database could have, with a
/// file that `DROP DATABASE` would delete, and one whose name mariadb-backup cannot exclude.
const FILES: [&str; 3] = [".snapshot/hourly", "certs/key.bak", "old data/notes"];

/// Backups of both methods are restored, and a replica is rebuilt twice. The folders stay as they
/// are.
pub fn are_left_alone(stage: &Stage) -> Result<()> {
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
                told(&ended)
            );
            Ok(())
        })
    };
    for_each_file(r#"mkdir "${file%/*}" && echo kept >"$file""#)?;
    let written = writing(stage)?.0.stop()?.acknowledged;

    for method in ["logical", "physical"] {
        let made = done(
            stage,
            &[
                "backup", "create", "db", "--method", method, "--to", method, PATIENT,
            ],
            0,
        )?;
        ensure!(
            says(&made, "certs") == (method == "physical") && !says(&made, "mysql50"),
            "{}",
            told(&made)
        );
        done(stage, &["backup", "verify", method, "--level", "start"], 0)?;
        cluster.sql(
            crate::restore::writable(stage)?,
            &format!("DROP TABLE {WRITER_DATABASE}.w0"),
        )?;
        done(
            stage,
            &[
                "restore", "db", "--method", method, "--from", method, "--yes", PATIENT,
            ],
            0,
        )?;
        cluster.wait_healthy(SOON)?;
        oracle::check_final_state(cluster, &written)?;
    }

    if cluster.shape.kind == ClusterKind::Replication {
        for _ in 0..2 {
            done(stage, &["rebuild", "db-2", "--yes", PATIENT], 0)?;
        }
        cluster.wait_healthy(SOON)?;
        oracle::check_final_state(cluster, &written)?;
    }
    for_each_file(r#"grep -q kept "$file""#)
}
