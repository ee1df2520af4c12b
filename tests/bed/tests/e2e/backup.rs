//! `backup create` and `restore` while writers write: every acknowledged row is in the backup or
//! written after it.

mod operator;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::wait_until;
use bed::testing::shape::{ClusterKind, ManifestSource, WRITER_DATABASE};
use bed::testing::writers::{AcknowledgedRows, WriteTarget, Writers};
use serde_json::json;

use crate::operations::{
    describe_output, run_and_kill_on_cluster_state, run_expecting_exit, stdout_contains,
};
use crate::permissions::run_with_documented_roles;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;
pub use operator::by_the_operator;

const WRITERS: usize = 3;

/// A backup is made while writers write, and restored; then what was replaced is restored.
pub fn there_and_back(stage: &TestStage) -> Result<()> {
    let is_operated = stage.cluster.shape.source == ManifestSource::Operator;
    let target = match stage.cluster.shape.kind {
        ClusterKind::Replication if is_operated => WriteTarget::Service("db-primary".to_owned()),
        ClusterKind::Replication => WriteTarget::Writable,
        _ => WriteTarget::Any,
    };
    let log = stage.artifacts_folder.join("acknowledged");
    let backup = stage.artifacts_folder.join("backup");
    let before = stage.artifacts_folder.join("before");
    let backup = backup.to_str().context("a path")?;
    let before = before.to_str().context("a path")?;
    let writers = Writers::start_with_delay(
        &stage.cluster,
        &target,
        WRITERS,
        Duration::from_millis(2),
        &log,
    )?;
    // mariadb-operator grants the account its permissions some seconds after it reports the cluster
    // as ready.
    let first = first_rows(&log)?;
    let create = [
        "backup",
        "create",
        "db",
        "--to",
        backup,
        LONG_POD_TIMEOUT_FLAG,
    ];
    let made = if is_operated {
        run_expecting_exit(stage, &create, 0)?
    } else {
        run_with_documented_roles(stage, &create)?
    };
    let has_position = cluster_has_gtids(stage)?;
    ensure!(
        has_position != stdout_contains(&made, "GTID not known"),
        "{}",
        describe_output(&made)
    );
    std::thread::sleep(Duration::from_secs(1));
    let written = writers.stop()?;
    run_expecting_exit(stage, &["backup", "verify", backup], 0)?;

    let began = Instant::now();
    let restore = [
        "restore",
        "db",
        "--from",
        backup,
        "--save-to",
        before,
        "--yes",
        LONG_POD_TIMEOUT_FLAG,
    ];
    let ended = if is_operated {
        run_expecting_exit(stage, &restore, 0)?
    } else {
        run_with_documented_roles(stage, &restore)?
    };
    let took = began.elapsed();
    ensure!(
        stdout_contains(&ended, "Restored trial on db"),
        "{}",
        describe_output(&ended)
    );
    // The backup holds everything that was acknowledged before it began, and less than there is
    // now.
    oracle::check_final_state(&stage.cluster, &first)?;
    ensure!(
        oracle::check_final_state(&stage.cluster, &written.acknowledged).is_err(),
        "nothing was restored"
    );

    let again = before.to_owned() + "-again";
    run_expecting_exit(
        stage,
        &[
            "restore",
            "db",
            "--from",
            before,
            "--save-to",
            &again,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;

    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    stage.expect_status(&ExpectedStatus::default())?;
    stage.record_result(TrialRecord {
        fault: "a backup is made while writers write, and restored".to_owned(),
        plugin_actions: "every row that was acknowledged before it began was in it; what it replaced could be restored as well".to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// Whether the server that is backed up, the last one, has a binary log.
fn cluster_has_gtids(stage: &TestStage) -> Result<bool> {
    let last = u32::try_from(stage.cluster.pods()?.len())? - 1;
    Ok(stage
        .cluster
        .sql(last, "SELECT @@log_bin AND @@GLOBAL.gtid_binlog_pos <> ''")?
        == "1")
}

/// Physical backups on a PVC and in a local file: a server starts on them, and the changes since
/// then are applied up to a second between the last row of the writers and the loss of a table.
pub fn to_a_second(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    create_pvc(stage, "backups")?;
    let log = stage.artifacts_folder.join("to-a-second");
    let local = stage.artifacts_folder.join("physical");
    let local = local.to_str().context("a path")?;
    let writers = Writers::start_with_delay(
        cluster,
        &open_member(stage),
        WRITERS,
        Duration::from_millis(2),
        &log,
    )?;
    let first = first_rows(&log)?;
    let is_operated = cluster.shape.source == ManifestSource::Operator;
    // The roles of the page are for sets without an operator.
    let run = |args: &[&str]| {
        if is_operated {
            run_expecting_exit(stage, args, 0)
        } else {
            run_with_documented_roles(stage, args)
        }
    };
    run(&[
        "backup",
        "create",
        "db",
        "--method",
        "physical",
        "--to",
        "pvc/backups/base",
    ])?;
    let listed = run(&["backup", "list", "pvc/backups"])?;
    ensure!(
        stdout_contains(&listed, "base") && stdout_contains(&listed, "physical"),
        "{}",
        describe_output(&listed)
    );
    run_expecting_exit(
        stage,
        &[
            "backup", "create", "db", "--method", "physical", "--to", local,
        ],
        0,
    )?;
    // The changes to apply are in several files, and the server has begun another one after them.
    let rotate_logs = || {
        cluster
            .shape
            .ordinals()
            .try_for_each(|ordinal| cluster.sql(ordinal, "FLUSH LOCAL BINARY LOGS").map(drop))
    };
    for _ in 0..2 {
        rotate_logs()?;
        std::thread::sleep(Duration::from_millis(500));
    }
    let written = writers.stop()?;
    let at = jiff::Timestamp::now().strftime("%FT%TZ").to_string();
    std::thread::sleep(Duration::from_secs(2));
    let primary = if cluster.shape.kind == ClusterKind::Replication {
        crate::switchover::primary_ordinal(stage)?
    } else {
        0
    };
    rotate_logs()?;
    cluster.sql(primary, &format!("DROP TABLE {WRITER_DATABASE}.w0"))?;

    ensure!(stdout_contains(
        &run(&["backup", "verify", local, "--level", "prepare"])?,
        "no server was started"
    ));
    for backup in ["pvc/backups/base", local] {
        let verified = run(&["backup", "verify", backup, "--level", "start"])?;
        ensure!(
            stdout_contains(&verified, "without an error"),
            "{}",
            describe_output(&verified)
        );
    }
    let began = Instant::now();
    let restore = [
        "restore",
        "db",
        "--from",
        "pvc/backups/base",
        "--save-to",
        &format!("{local}-before"),
        "--yes",
        LONG_POD_TIMEOUT_FLAG,
    ];
    if cluster.sql(primary, "SELECT @@log_bin")? == "1" {
        run_expecting_exit(stage, &[&restore[..], &["--to-time", &at]].concat(), 0)?;
        oracle::check_final_state(cluster, &written.acknowledged)?;
    } else {
        let refused = run_expecting_exit(stage, &[&restore[..], &["--to-time", &at]].concat(), 5)?;
        ensure!(
            refused.stderr.contains("binary log"),
            "{}",
            describe_output(&refused)
        );
        run_expecting_exit(stage, &restore, 0)?;
        oracle::check_final_state(cluster, &first)?;
    }
    let took = began.elapsed();
    cluster.kubectl(&["delete", "pvc", "backups", "--wait=false"])?;
    cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    stage.expect_status(&ExpectedStatus::default())?;
    stage.record_result(TrialRecord {
        fault: "a table is dropped, and a physical backup from before is restored".to_owned(),
        plugin_actions: format!(
            "every row that was acknowledged before the table was dropped is there again; clients waited {:.2} s at most while the \
             backups were made",
            written.longest_gap.as_secs_f32()
        ),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// What each method costs the writers: rows per second, and the longest time without an
/// acknowledgement.
pub fn beside_writers(stage: &TestStage) -> Result<()> {
    add_large_table(stage)?;
    let log = stage.artifacts_folder.join("acknowledged");
    let writers = Writers::start_steady(
        &stage.cluster,
        &open_member(stage),
        WRITERS,
        Duration::from_millis(20),
        &log,
    )?;
    // It waits until the replica has the large table.
    run_expecting_exit(stage, &["backup", "create", "db", LONG_POD_TIMEOUT_FLAG], 0)?;
    let rows = || fs::read_to_string(&log).map(|log| log.lines().count());
    let mut figures = Vec::new();
    for method in ["none", "logical", "physical", "snapshot"] {
        let (before, began, _) = (rows()?, Instant::now(), writers.longest_gap());
        match method {
            "none" => std::thread::sleep(Duration::from_secs(5)),
            _ => drop(run_expecting_exit(
                stage,
                &[
                    "backup",
                    "create",
                    "db",
                    "--method",
                    method,
                    LONG_POD_TIMEOUT_FLAG,
                ],
                0,
            )?),
        }
        let rate = (rows()? - before) as f32 / began.elapsed().as_secs_f32();
        figures.push(format!(
            "{method}: {rate:.0} rows/s, longest gap {:.2} s",
            writers.longest_gap().as_secs_f32()
        ));
    }
    let written = writers.stop()?.acknowledged;
    oracle::check_final_state(&stage.cluster, &written)?;
    stage.record_result(TrialRecord {
        fault: "none: backups beside writers".to_owned(),
        plugin_actions: figures.join("; "),
        duration: None,
        acknowledged_rows: Some(written.row_count()),
    })
}

/// Backups whose volume is full, or whose plugin or server is killed: no partial backup counts.
pub fn cut(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.apply(&[json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "cut"},
        "spec": {"accessModes": ["ReadWriteOnce"], "storageClassName": "bed-ext4", "resources": {"requests": {"storage": "64Mi"}}},
    })])?;
    add_large_table(stage)?;
    let full = run_expecting_exit(
        stage,
        &[
            "backup",
            "create",
            "db",
            "--from",
            "db-0",
            "--to",
            "pvc/cut/full",
        ],
        1,
    )?;
    ensure!(
        full.stderr.contains("No space left on device"),
        "{}",
        describe_output(&full)
    );

    let file = stage.artifacts_folder.join("cut");
    let create = [
        "backup",
        "create",
        "db",
        "--from",
        "db-0",
        "--method",
        "physical",
        "--to",
        file.to_str().context("a path")?,
    ];
    let part = stage.artifacts_folder.join("cut.part");
    let grows = |_: &serde_json::Value, _: &[String]| {
        fs::metadata(&part).is_ok_and(|part| part.len() > 1 << 20)
    };
    run_and_kill_on_cluster_state(stage, &create, grows)?;
    ensure!(!file.exists(), "a part has the name of the backup");
    fs::remove_file(&part)?;
    let began = Instant::now();
    let args = [&create[..], &["-n", &cluster.namespace]].concat();
    let mut cut = stage.plugin.command(&args);
    let running = cut
        .stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::piped())
        .spawn()?;
    wait_until("the backup arrives", DEFAULT_WAIT_TIMEOUT, || {
        ensure!(
            fs::metadata(&part).is_ok_and(|part| part.len() > 1 << 20),
            "not yet"
        );
        Ok(())
    })?;
    stage.faults.kill_server(&cluster.pod(0)?)?;
    let ended = running.wait_with_output()?;
    ensure!(
        ended.status.code() == Some(1) && !file.exists(),
        "{ended:?}"
    );
    let took = began.elapsed();
    cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT * 2)?;
    cluster.sql(0, &format!("DROP TABLE {WRITER_DATABASE}.large"))?;
    cluster.kubectl(&["delete", "pvc", "cut", "--wait=false"])?;
    stage.record_result(TrialRecord {
        fault: "the server or the plugin is killed while a backup is made, or its volume is full"
            .to_owned(),
        plugin_actions: "reported the failure; no part of a backup has the name of one".to_owned(),
        duration: Some(took),
        acknowledged_rows: None,
    })
}

/// The plugin is killed while the databases are being replaced.
pub fn killed(stage: &TestStage) -> Result<()> {
    let log = stage.artifacts_folder.join("killed");
    let backup = stage.artifacts_folder.join("older");
    let before = stage.artifacts_folder.join("newer");
    let backup = backup.to_str().context("a path")?;
    let before = before.to_str().context("a path")?;
    run_expecting_exit(
        stage,
        &[
            "backup",
            "create",
            "db",
            "--to",
            backup,
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    let writers = Writers::start_with_delay(
        &stage.cluster,
        &WriteTarget::Any,
        WRITERS,
        Duration::from_millis(2),
        &log,
    )?;
    std::thread::sleep(Duration::from_secs(2));
    let written = writers.stop()?;
    let began = Instant::now();
    let is_swapped = |_: &serde_json::Value, _: &[String]| {
        let query = "SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_NAME = 'swapped'";
        stage.cluster.sql(0, query).is_ok_and(|count| count == "1")
    };
    run_and_kill_on_cluster_state(
        stage,
        &[
            "restore",
            "db",
            "--from",
            backup,
            "--save-to",
            before,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ],
        is_swapped,
    )?;
    run_expecting_exit(
        stage,
        &["operation", "abort", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
        0,
    )?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    stage.record_result(TrialRecord {
        fault: "the plugin is killed during a restore".to_owned(),
        plugin_actions: "`operation abort` swapped the former tables back".to_owned(),
        duration: Some(began.elapsed()),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

pub fn create_pvc(stage: &TestStage, name: &str) -> Result<()> {
    stage.cluster.apply(&[json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name},
        "spec": {"accessModes": ["ReadWriteOnce"], "storageClassName": "bed-dir", "resources": {"requests": {"storage": "1Gi"}}},
    })])
}

/// 100 MB that cannot be compressed, so that a backup takes some seconds.
pub fn add_large_table(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(
        0,
        &format!("CREATE OR REPLACE TABLE {WRITER_DATABASE}.large (b BLOB) ENGINE=InnoDB"),
    )?;
    for _ in 0..4 {
        stage
            .cluster
            .sql(0, &format!("INSERT INTO {WRITER_DATABASE}.large SELECT RANDOM_BYTES(1024) FROM {WRITER_DATABASE}.seq_1_to_25000"))?;
    }
    Ok(())
}

/// Starts clients that keep inserting rows. Returns the clients, and the first rows that the server
/// has acknowledged.
pub fn start_writers(stage: &TestStage) -> Result<(Writers, AcknowledgedRows)> {
    start_writers_on(stage, &open_member(stage))
}

/// Starts clients that keep inserting rows on `target`. Returns the clients, and the first rows
/// that the server has acknowledged.
pub fn start_writers_on(
    stage: &TestStage,
    target: &WriteTarget,
) -> Result<(Writers, AcknowledgedRows)> {
    let log = stage.artifacts_folder.join("acknowledged");
    let cluster = &stage.cluster;
    let writers =
        Writers::start_with_delay(cluster, target, WRITERS, Duration::from_millis(20), &log)?;
    Ok((writers, first_rows(&log)?))
}

fn open_member(stage: &TestStage) -> WriteTarget {
    if stage.cluster.shape.kind == ClusterKind::Replication {
        WriteTarget::Writable
    } else {
        WriteTarget::Any
    }
}

/// Waits until the writers have written rows, and returns these rows.
fn first_rows(log: &Path) -> Result<AcknowledgedRows> {
    wait_until("the writers write", DEFAULT_WAIT_TIMEOUT, || {
        let rows = acknowledged(&fs::read_to_string(log)?).row_count();
        ensure!(rows > 100, "{rows} rows");
        Ok(())
    })?;
    Ok(acknowledged(&fs::read_to_string(log)?))
}

/// The rows in the log of the writers so far.
fn acknowledged(log: &str) -> AcknowledgedRows {
    let mut rows = vec![BTreeSet::new(); WRITERS];
    for line in log.lines() {
        let row = line.strip_prefix('w').and_then(|line| line.split_once(' '));
        if let Some((writer, id)) =
            row.and_then(|(writer, id)| Some((writer.parse::<usize>().ok()?, id.parse().ok()?)))
        {
            rows[writer].insert(id);
        }
    }
    AcknowledgedRows(rows)
}

/// In an image without `socat`, local backups of both methods are restored as SQL, and copies
/// between pods travel through exec.
pub fn without_socat(stage: &TestStage) -> Result<()> {
    let written = start_writers(stage)?.0.stop()?.acknowledged;
    for method in ["logical", "physical"] {
        run_expecting_exit(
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
        stage
            .cluster
            .sql(0, &format!("DROP TABLE {WRITER_DATABASE}.w0"))?;
        run_expecting_exit(
            stage,
            &[
                "restore",
                "db",
                "--from",
                method,
                "--yes",
                LONG_POD_TIMEOUT_FLAG,
            ],
            0,
        )?;
        oracle::check_final_state(&stage.cluster, &written)?;
    }

    crate::copies::back_up_and_restore(stage, Some("the image has no socat"))
}
