//! A Galera cluster with a member in a second StatefulSet.

use anyhow::{Result, ensure};
use bed::testing::run::wait_until;
use bed::testing::shape::Habit;
use mysql::prelude::Queryable as _;
use serde_json::json;

use super::{RECOVER_COMMAND_TIMEOUT, run_recovery_command};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

const OTHER: &str = Habit::SECOND_SET;
const RECOVER: [&str; 5] = ["galera", "recover", "-y", "--replicas", "3"];

/// The other StatefulSet accepts rows after this one was scaled to 0, and stops last.
pub fn other_set_stopped_last(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let other_pod = format!("{OTHER}-0");
    scale(stage, OTHER, 1)?;
    cluster.sql(0, "CREATE TABLE trial.kept (id INT PRIMARY KEY); USE trial; INSERT INTO kept SELECT seq FROM seq_1_to_100")?;

    scale(stage, "db", 0)?;
    let mut other = cluster.connect(&cluster.pod_named(&other_pod)?)?;
    other.query_drop("INSERT INTO trial.kept SELECT seq FROM trial.seq_101_to_150")?;
    run_recovery_command(stage, &RECOVER)?.ensure_refused("MDB767")?;

    scale(stage, OTHER, 0)?;
    let refused = run_recovery_command(stage, &RECOVER)?;
    refused.ensure_refused("MDB767")?;

    // Only the other StatefulSet names this one, so the refusal asks for one more address.
    let address = format!("{other_pod}.{OTHER}.{}", cluster.namespace);
    ensure!(
        refused.document.to_string().contains(&address),
        "{:#}",
        refused.document
    );
    let configuration = cluster.get_object("configmap/db")?["data"]["db.cnf"]
        .as_str()
        .unwrap_or_default()
        .replace("gcomm://", &format!("gcomm://{address},"));
    let patch = json!({"data": {"db.cnf": configuration}}).to_string();
    cluster.kubectl(&["patch", "configmap/db", "--type=merge", "-p", &patch])?;

    for command in refused.document["next"].as_array().into_iter().flatten() {
        let words: Vec<&str> = command.as_str().unwrap_or_default().split(' ').collect();
        match words[..] {
            ["kubectl", "mariadb", verb, ..] => {
                let confirmation: &[&str] = if verb == "wait" { &[] } else { &["-y"] };
                let ended = stage.plugin.run_within(
                    &[&words[2..], confirmation].concat(),
                    RECOVER_COMMAND_TIMEOUT,
                )?;
                ensure!(
                    ended.is_success(),
                    "{command}: {}{}",
                    ended.stdout,
                    ended.stderr
                );
            }
            _ => drop(cluster.kubectl(&words[1..])?),
        }
    }

    for ordinal in 0..3 {
        let rows = cluster.sql(ordinal, "SELECT COUNT(*) FROM trial.kept")?;
        ensure!(rows.trim() == "150", "db-{ordinal} has {rows} of 150 rows");
    }
    stage.record_message(
        "a member in another StatefulSet stopped last",
        &refused.summary_line(),
    )
}

fn scale(stage: &TestStage, set: &str, replicas: u32) -> Result<()> {
    let set = format!("statefulset/{set}");
    stage
        .cluster
        .kubectl(&["scale", &set, &format!("--replicas={replicas}")])?;

    wait_until(
        "the StatefulSet is scaled",
        2 * DEFAULT_WAIT_TIMEOUT,
        || {
            let status = &stage.cluster.get_object(&set)?["status"];
            let counts = [&status["replicas"], &status["availableReplicas"]];
            ensure!(counts == [&json!(replicas); 2], "{set}: {status}");
            Ok(())
        },
    )
    .map(drop)
}
