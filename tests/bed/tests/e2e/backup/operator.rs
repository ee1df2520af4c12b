//! The backups that mariadb-operator makes.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::wait_until;
use bed::testing::shape::{ClusterKind, WRITER_DATABASE};
use bed::testing::writers::AcknowledgedRows;
use serde_json::{Value, json};

use super::start_writers;
use crate::operations::{describe_output, run_expecting_exit, stdout_contains};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

/// mariadb-operator makes backups on demand, as its own objects describe them.
pub fn by_the_operator(stage: &TestStage) -> Result<()> {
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
    wait_until(
        "the operator has made their CronJobs",
        DEFAULT_WAIT_TIMEOUT,
        || {
            stage
                .cluster
                .kubectl(&["get", "cronjob", "yearly", "broken"])
                .map(drop)
        },
    )?;
    let written = start_writers(stage)?.0.stop()?.acknowledged;
    let mut took = Duration::ZERO;
    let mut runs = vec!["backup/yearly"];
    // It copies replicas only.
    if stage.cluster.shape.kind == ClusterKind::Replication {
        runs.extend(["physicalbackup/snap", "physicalbackup/model"]);
    }
    for run in runs {
        let began = Instant::now();
        let ended = run_expecting_exit(stage, &["backup", "create", "db", "--to", run], 0)?;
        ensure!(
            stdout_contains(&ended, "mariadb-operator has backed up"),
            "{}",
            describe_output(&ended)
        );
        took = took.max(began.elapsed());
    }
    let failed = run_expecting_exit(
        stage,
        &["backup", "create", "db", "--to", "backup/broken"],
        1,
    )?;
    ensure!(
        failed.stderr.contains("has not succeeded yet")
            && failed.stderr.contains("BackoffLimitExceeded"),
        "{}",
        describe_output(&failed)
    );
    let status = run_expecting_exit(stage, &["status", "db"], 0)?;
    ensure!(
        stdout_contains(&status, "ago: backup/yearly")
            || stdout_contains(&status, "ago: physicalbackup/model"),
        "{}",
        describe_output(&status)
    );
    restore_those_of_the_operator(stage, &written)?;
    run_expecting_exit(stage, &["suspend", "db", "--yes", LONG_POD_TIMEOUT_FLAG], 0)?;
    ensure!(
        run_expecting_exit(
            stage,
            &["backup", "create", "db", "--to", "physicalbackup/model"],
            5
        )?
        .stderr
        .contains("suspended")
    );
    run_expecting_exit(
        stage,
        &["unsuspend", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
        0,
    )?;
    stage.cluster.kubectl(&[
        "delete",
        "backups.k8s.mariadb.com,physicalbackups.k8s.mariadb.com",
        "--all",
    ])?;
    stage.record_result(TrialRecord {
        fault: "none: mariadb-operator is asked for backups".to_owned(),
        plugin_actions: "waited for their end, reported the one that failed, and restored the others"
            .to_owned(),
        duration: Some(took),
        acknowledged_rows: None,
    })
}

/// From `backup show` to the files, as a user finds them.
fn restore_those_of_the_operator(stage: &TestStage, written: &AcknowledgedRows) -> Result<()> {
    let document = |args: &[&str], exit| {
        Ok::<Value, anyhow::Error>(serde_json::from_str(
            &run_expecting_exit(stage, &[args, &["-o", "json"]].concat(), exit)?.stdout,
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
            crate::restore::writable_ordinal(stage)?,
            &format!("DROP TABLE {WRITER_DATABASE}.w0"),
        )?;
        let method = if name.contains(".xb") {
            "physical"
        } else {
            "logical"
        };
        run_expecting_exit(
            stage,
            &[
                "restore",
                "db",
                "--from",
                &place,
                "--method",
                method,
                "--yes",
                LONG_POD_TIMEOUT_FLAG,
            ],
            0,
        )?;
        oracle::check_final_state(&stage.cluster, written)?;
    }
    Ok(())
}
