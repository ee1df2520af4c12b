//! `backup create` and `restore` while writers write: every acknowledged row is in the backup or
//! written after it.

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
use serde_json::{Value, json};

use crate::operations::{done, kill_when, says, told};
use crate::permissions::by_the_page;
use crate::stage::{Expected, SOON, Stage};
use crate::upgrade::PATIENT;

const WRITERS: usize = 3;

/// A backup is made while writers write, and restored; then what was replaced is restored.
pub fn there_and_back(stage: &Stage) -> Result<()> {
    let is_operated = stage.cluster.shape.source == ManifestSource::Operator;
    let target = match stage.cluster.shape.kind {
        ClusterKind::Replication if is_operated => WriteTarget::Service("db-primary".to_owned()),
        ClusterKind::Replication => WriteTarget::Writable,
        _ => WriteTarget::Any,
    };
    let log = stage.folder.join("acknowledged");
    let backup = stage.folder.join("backup");
    let before = stage.folder.join("before");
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
    let create = ["backup", "create", "db", "--to", backup, PATIENT];
    let made = if is_operated {
        done(stage, &create, 0)?
    } else {
        by_the_page(stage, &create)?
    };
    let has_position = cluster_has_gtids(stage)?;
    ensure!(
        has_position != says(&made, "GTID not known"),
        "{}",
        told(&made)
    );
    std::thread::sleep(Duration::from_secs(1));
    let written = writers.stop()?;
    done(stage, &["backup", "verify", backup], 0)?;

    let began = Instant::now();
    let restore = [
        "restore",
        "db",
        "--from",
        backup,
        "--save-to",
        before,
        "--yes",
        PATIENT,
    ];
    let ended = if is_operated {
        done(stage, &restore, 0)?
    } else {
        by_the_page(stage, &restore)?
    };
    let took = began.elapsed();
    ensure!(says(&ended, "Restored trial on db"), "{}", told(&ended));
    // The backup holds everything that was acknowledged before it began, and less than there is
    // now.
    oracle::check_final_state(&stage.cluster, &first)?;
    ensure!(
        oracle::check_final_state(&stage.cluster, &written.acknowledged).is_err(),
        "nothing was restored"
    );

    let again = before.to_owned() + "-again";
    done(
        stage,
        &[
            "restore",
            "db",
            "--from",
            before,
            "--save-to",
            &again,
            "--yes",
            PATIENT,
        ],
        0,
    )?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;

    stage.cluster.wait_healthy(SOON)?;
    stage.status(&Expected::default())?;
    stage.record(TrialRecord {
        fault: "a backup is made while writers write, and restored".to_owned(),
        plugin_actions: "every row that was acknowledged before it began was in it; what it replaced could be restored as well".to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// Whether the server that is backed up, the last one, has a binary log.
fn cluster_has_gtids(stage: &Stage) -> Result<bool> {
    let last = u32::try_from(stage.cluster.pods()?.len())? - 1;
    Ok(stage
        .cluster
        .sql(last, "SELECT @@log_bin AND @@GLOBAL.gtid_binlog_pos <> ''")?
        == "1")
}

/// Physical backups on a PVC and in a local file: a server starts on them, and the changes since
/// then are applied up to a second between the last row of the writers and the loss of a table.
pub fn to_a_second(stage: &Stage) -> Result<()> {
    let cluster = &stage.cluster;
    create_claim(stage, "backups")?;
    let log = stage.folder.join("to-a-second");
    let local = stage.folder.join("physical");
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
            done(stage, args, 0)
        } else {
            by_the_page(stage, args)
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
        says(&listed, "base") && says(&listed, "physical"),
        "{}",
        told(&listed)
    );
    done(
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
        crate::switchover::primary(stage)?
    } else {
        0
    };
    rotate_logs()?;
    cluster.sql(primary, &format!("DROP TABLE {WRITER_DATABASE}.w0"))?;

    ensure!(says(
        &run(&["backup", "verify", local, "--level", "prepare"])?,
        "no server was started"
    ));
    for backup in ["pvc/backups/base", local] {
        let verified = run(&["backup", "verify", backup, "--level", "start"])?;
        ensure!(says(&verified, "without an error"), "{}", told(&verified));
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
        PATIENT,
    ];
    if cluster.sql(primary, "SELECT @@log_bin")? == "1" {
        done(stage, &[&restore[..], &["--to-time", &at]].concat(), 0)?;
        oracle::check_final_state(cluster, &written.acknowledged)?;
    } else {
        let refused = done(stage, &[&restore[..], &["--to-time", &at]].concat(), 5)?;
        ensure!(refused.stderr.contains("binary log"), "{}", told(&refused));
        done(stage, &restore, 0)?;
        oracle::check_final_state(cluster, &first)?;
    }
    let took = began.elapsed();
    cluster.kubectl(&["delete", "pvc", "backups", "--wait=false"])?;
    cluster.wait_healthy(SOON)?;
    stage.status(&Expected::default())?;
    stage.record(TrialRecord {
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
pub fn beside_writers(stage: &Stage) -> Result<()> {
    add_large_table(stage)?;
    let log = stage.folder.join("acknowledged");
    let writers = Writers::start_steady(
        &stage.cluster,
        &open_member(stage),
        WRITERS,
        Duration::from_millis(20),
        &log,
    )?;
    // It waits until the replica has the large table.
    done(stage, &["backup", "create", "db", PATIENT], 0)?;
    let rows = || fs::read_to_string(&log).map(|log| log.lines().count());
    let mut figures = Vec::new();
    for method in ["none", "logical", "physical", "snapshot"] {
        let (before, began, _) = (rows()?, Instant::now(), writers.longest_gap());
        match method {
            "none" => std::thread::sleep(Duration::from_secs(5)),
            _ => drop(done(
                stage,
                &["backup", "create", "db", "--method", method, PATIENT],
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
    stage.record(TrialRecord {
        fault: "none: backups beside writers".to_owned(),
        plugin_actions: figures.join("; "),
        duration: None,
        acknowledged_rows: Some(written.row_count()),
    })
}

/// mariadb-operator makes backups on demand, as its own objects describe them.
pub fn by_the_operator(stage: &Stage) -> Result<()> {
    let storage = json!({"persistentVolumeClaim": {
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": stage.cluster.shape.size}},
    }});
    let object = |kind: &str, name: &str, more: serde_json::Value| {
        let mut spec = json!({"mariaDbRef": {"name": "db"}, "storage": storage});
        spec.as_object_mut()
            .unwrap()
            .extend(more.as_object().unwrap().clone());
        json!({"apiVersion": "k8s.mariadb.com/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec})
    };
    stage.cluster.apply(&[
        object(
            "Backup",
            "yearly",
            json!({"schedule": {"cron": "0 3 1 1 *", "suspend": false}}),
        ),
        object(
            "Backup",
            "broken",
            json!({"schedule": {"cron": "0 3 1 1 *", "suspend": false},
            "args": ["--no-such-option"], "backoffLimit": 1, "restartPolicy": "Never"}),
        ),
        object(
            "PhysicalBackup",
            "snap",
            json!({"schedule": {"cron": "0 3 1 1 *", "suspend": true},
            "storage": {"volumeSnapshot": {"volumeSnapshotClassName": "bed"}}}),
        ),
        // A template.
        object(
            "PhysicalBackup",
            "model",
            json!({"schedule": {"cron": "0 3 1 1 *", "suspend": true}}),
        ),
    ])?;
    wait_until("the operator has made their CronJobs", SOON, || {
        stage
            .cluster
            .kubectl(&["get", "cronjob", "yearly", "broken"])
            .map(drop)
    })?;
    let written = writing(stage)?.0.stop()?.acknowledged;
    let mut took = Duration::ZERO;
    let mut runs = vec!["backup/yearly"];
    // It copies replicas only.
    if stage.cluster.shape.kind == ClusterKind::Replication {
        runs.extend(["physicalbackup/snap", "physicalbackup/model"]);
    }
    for run in runs {
        let began = Instant::now();
        let ended = done(stage, &["backup", "create", "db", "--to", run], 0)?;
        ensure!(
            says(&ended, "mariadb-operator has backed up"),
            "{}",
            told(&ended)
        );
        took = took.max(began.elapsed());
    }
    let failed = done(
        stage,
        &["backup", "create", "db", "--to", "backup/broken"],
        1,
    )?;
    ensure!(
        failed.stderr.contains("has not succeeded yet")
            && failed.stderr.contains("BackoffLimitExceeded"),
        "{}",
        told(&failed)
    );
    let status = done(stage, &["status", "db"], 0)?;
    ensure!(
        says(&status, "ago: backup/yearly") || says(&status, "ago: physicalbackup/model"),
        "{}",
        told(&status)
    );
    restore_those_of_the_operator(stage, &written)?;
    done(stage, &["suspend", "db", "--yes", PATIENT], 0)?;
    ensure!(
        done(
            stage,
            &["backup", "create", "db", "--to", "physicalbackup/model"],
            5
        )?
        .stderr
        .contains("suspended")
    );
    done(stage, &["unsuspend", "db", "--yes", PATIENT], 0)?;
    stage.cluster.kubectl(&[
        "delete",
        "backups.k8s.mariadb.com,physicalbackups.k8s.mariadb.com",
        "--all",
    ])?;
    stage.record(TrialRecord {
        fault: "none: mariadb-operator is asked for backups".to_owned(),
        plugin_actions: "waited for their end, reported the one that failed, and restored the others"
            .to_owned(),
        duration: Some(took),
        acknowledged_rows: None,
    })
}

/// From `backup show` to the files, as a user finds them.
fn restore_those_of_the_operator(stage: &Stage, written: &AcknowledgedRows) -> Result<()> {
    let document = |args: &[&str], exit| {
        Ok::<Value, anyhow::Error>(serde_json::from_str(
            &done(stage, &[args, &["-o", "json"]].concat(), exit)?.stdout,
        )?)
    };
    let shown = document(&["backup", "show", "db"], 3)?;
    let good: Vec<&Value> = shown["schedules"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|schedule| schedule["lastSuccess"].is_string())
        .collect();
    ensure!(
        good.len()
            == if stage.cluster.shape.kind == ClusterKind::Replication {
                3
            } else {
                1
            },
        "{shown:#}"
    );
    for schedule in good {
        let storage = schedule["storage"].as_str().context("a storage")?;
        let listed = document(&["backup", "list", storage], 0)?;
        let mut names = listed["others"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|file| file["name"].as_str());
        let name = names
            .find(|name| !name.ends_with(".txt"))
            .with_context(|| format!("{listed:#}"))?;
        let place = match storage {
            "volumesnapshot/" => format!("{storage}{name}"),
            _ => schedule["object"].as_str().context("an object")?.to_owned(),
        };
        stage.cluster.sql(
            crate::restore::writable(stage)?,
            &format!("DROP TABLE {WRITER_DATABASE}.w0"),
        )?;
        let method = if name.contains(".xb") {
            "physical"
        } else {
            "logical"
        };
        done(
            stage,
            &[
                "restore", "db", "--from", &place, "--method", method, "--yes", PATIENT,
            ],
            0,
        )?;
        oracle::check_final_state(&stage.cluster, written)?;
    }
    Ok(())
}

/// Backups whose volume is full, or whose plugin or server is killed: no partial backup counts.
pub fn cut(stage: &Stage) -> Result<()> {
    let cluster = &stage.cluster;
    cluster.apply(&[json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "cut"},
        "spec": {"accessModes": ["ReadWriteOnce"], "storageClassName": "bed-ext4", "resources": {"requests": {"storage": "64Mi"}}},
    })])?;
    add_large_table(stage)?;
    let full = done(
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
        told(&full)
    );

    let file = stage.folder.join("cut");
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
    let part = stage.folder.join("cut.part");
    let grows = |_: &serde_json::Value, _: &[String]| {
        fs::metadata(&part).is_ok_and(|part| part.len() > 1 << 20)
    };
    kill_when(stage, &create, grows)?;
    ensure!(!file.exists(), "a part has the name of the backup");
    fs::remove_file(&part)?;
    let began = Instant::now();
    let args = [&create[..], &["-n", &cluster.namespace]].concat();
    let mut cut = stage.plugin.command(&args);
    let running = cut
        .stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::piped())
        .spawn()?;
    wait_until("the backup arrives", SOON, || {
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
    cluster.wait_healthy(SOON * 2)?;
    cluster.sql(0, &format!("DROP TABLE {WRITER_DATABASE}.large"))?;
    cluster.kubectl(&["delete", "pvc", "cut", "--wait=false"])?;
    stage.record(TrialRecord {
        fault: "the server or the plugin is killed while a backup is made, or its volume is full"
            .to_owned(),
        plugin_actions: "reported the failure; no part of a backup has the name of one".to_owned(),
        duration: Some(took),
        acknowledged_rows: None,
    })
}

/// The plugin is killed while the databases are being replaced.
pub fn killed(stage: &Stage) -> Result<()> {
    let log = stage.folder.join("killed");
    let backup = stage.folder.join("older");
    let before = stage.folder.join("newer");
    let backup = backup.to_str().context("a path")?;
    let before = before.to_str().context("a path")?;
    done(
        stage,
        &["backup", "create", "db", "--to", backup, PATIENT],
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
    kill_when(
        stage,
        &[
            "restore",
            "db",
            "--from",
            backup,
            "--save-to",
            before,
            "--yes",
            PATIENT,
        ],
        is_swapped,
    )?;
    done(stage, &["operation", "abort", "db", "--yes", PATIENT], 0)?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    stage.record(TrialRecord {
        fault: "the plugin is killed during a restore".to_owned(),
        plugin_actions: "`operation abort` swapped the former tables back".to_owned(),
        duration: Some(began.elapsed()),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

pub fn create_claim(stage: &Stage, name: &str) -> Result<()> {
    stage.cluster.apply(&[json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name},
        "spec": {"accessModes": ["ReadWriteOnce"], "storageClassName": "bed-dir", "resources": {"requests": {"storage": "1Gi"}}},
    })])
}

/// 100 MB that cannot be compressed, so that a backup takes some seconds.
pub fn add_large_table(stage: &Stage) -> Result<()> {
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

/// Writers that have written some rows, and these rows.
pub fn writing(stage: &Stage) -> Result<(Writers, AcknowledgedRows)> {
    writing_to(stage, &open_member(stage))
}

/// Starts writers on `target`, and returns them with their first rows.
pub fn writing_to(stage: &Stage, target: &WriteTarget) -> Result<(Writers, AcknowledgedRows)> {
    let log = stage.folder.join("acknowledged");
    let cluster = &stage.cluster;
    let writers =
        Writers::start_with_delay(cluster, target, WRITERS, Duration::from_millis(20), &log)?;
    Ok((writers, first_rows(&log)?))
}

fn open_member(stage: &Stage) -> WriteTarget {
    if stage.cluster.shape.kind == ClusterKind::Replication {
        WriteTarget::Writable
    } else {
        WriteTarget::Any
    }
}

/// Waits until the writers have written rows, and returns these rows.
fn first_rows(log: &Path) -> Result<AcknowledgedRows> {
    wait_until("the writers write", SOON, || {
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
pub fn without_socat(stage: &Stage) -> Result<()> {
    let written = writing(stage)?.0.stop()?.acknowledged;
    for method in ["logical", "physical"] {
        done(
            stage,
            &[
                "backup", "create", "db", "--method", method, "--to", method, PATIENT,
            ],
            0,
        )?;
        stage
            .cluster
            .sql(0, &format!("DROP TABLE {WRITER_DATABASE}.w0"))?;
        done(
            stage,
            &["restore", "db", "--from", method, "--yes", PATIENT],
            0,
        )?;
        oracle::check_final_state(&stage.cluster, &written)?;
    }

    crate::copies::back_up_and_restore(stage, "the image has no socat")
}
