//! `rebuild` of a replica while writers write: it has transactions of its own, or its node is lost.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bed::testing::cluster::IS_READ_ONLY_SQL;
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::wait_until;
use bed::testing::writers::{WriteTarget, Writers};
use serde_json::{Value, json};

use crate::operations::{describe_output, run_expecting_exit, stdout_contains};
use crate::permissions::run_with_documented_roles;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};
use crate::switchover::primary_ordinal;
use crate::upgrade::{LONG_POD_TIMEOUT_FLAG, ensure_primary_is};

/// They write slowly enough for the copy to catch up on a small machine.
fn writers(stage: &TestStage) -> Result<Writers> {
    Writers::start_with_delay(
        &stage.cluster,
        &WriteTarget::Writable,
        3,
        Duration::from_millis(40),
        &stage.artifacts_folder.join("acknowledged"),
    )
}

/// Every acknowledged row is on every server, all replicate from the primary, and the transactions
/// that only the replica had are gone.
fn whole(
    stage: &TestStage,
    writers: Writers,
    leader: u32,
    (fault, did, took): (&str, &str, Duration),
) -> Result<()> {
    std::thread::sleep(Duration::from_secs(1));
    let written = writers.stop()?;
    ensure_primary_is(stage, leader)?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    let fault = fault.to_owned();
    let plugin_actions = did.to_owned();
    stage.record_result(TrialRecord {
        fault,
        plugin_actions,
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// An account has written on a replica, and replication has stopped on that row.
pub fn diverged(stage: &TestStage) -> Result<()> {
    let leader = primary_ordinal(stage)?;
    let replica = (leader + 1) % 3;
    let pod = format!("db-{replica}");
    stage.cluster.sql(
        leader,
        "CREATE OR REPLACE TABLE trial.diverged (id INT PRIMARY KEY)",
    )?;
    let writers = writers(stage)?;
    std::thread::sleep(Duration::from_secs(2));
    stage
        .cluster
        .sql(replica, "INSERT INTO trial.diverged VALUES (1), (2)")?;
    stage
        .cluster
        .sql(leader, "INSERT INTO trial.diverged VALUES (1)")?;
    wait_until("replication has stopped", DEFAULT_WAIT_TIMEOUT, || {
        let status = stage.cluster.sql(replica, "SHOW ALL SLAVES STATUS")?;
        // Error 1950: its own transactions have the sequence numbers of the next ones; error 1062:
        // it has the row already.
        ensure!(
            ["1950", "1062"].iter().any(|code| status.contains(code)),
            "{status}"
        );
        Ok(())
    })?;
    let took = save_errant_and_rebuild(stage, replica)?;
    let rows = stage
        .cluster
        .sql(replica, "SELECT GROUP_CONCAT(id) FROM trial.diverged")?;
    ensure!(rows == "1", "{pod} holds {rows}");
    whole(
        stage,
        writers,
        leader,
        (
            "a replica has transactions of its own, and replication has stopped",
            "`rebuild` gave it a copy",
            took,
        ),
    )
}

/// Saves the errant transactions of a replica, and then rebuilds it, which discards them. Returns
/// how long the rebuild took.
pub fn save_errant_and_rebuild(stage: &TestStage, ordinal: u32) -> Result<Duration> {
    let pod = format!("db-{ordinal}");
    let refused = run_expecting_exit(stage, &["rebuild", &pod, "--yes", LONG_POD_TIMEOUT_FLAG], 5)?;
    ensure!(
        stdout_contains(&refused, "MDB800"),
        "{}",
        describe_output(&refused)
    );
    let saved = run_with_documented_roles(
        stage,
        &[
            "backup",
            "errant",
            &pod,
            "--to",
            &format!("{pod}.sql"),
            LONG_POD_TIMEOUT_FLAG,
        ],
    )?;
    ensure!(
        stdout_contains(&saved, "Saved "),
        "{}",
        describe_output(&saved)
    );
    let accepted = refused
        .stdout
        .split_whitespace()
        .find(|word| word.starts_with("--accept-data-loss="));
    let began = Instant::now();
    run_with_documented_roles(
        stage,
        &[
            "rebuild",
            &pod,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
            accepted.context("the words that accept it")?,
        ],
    )?;
    Ok(began.elapsed())
}

/// The node of a replica is lost. The primary can move meanwhile, and the replica is rebuilt on
/// another node.
pub fn lost_volume(stage: &TestStage) -> Result<()> {
    let old = primary_ordinal(stage)?;
    let leader = (old + 1) % 3;
    let replica = (old + 2) % 3;
    let pod = format!("db-{replica}");
    let to = format!("db-{leader}");
    let node = stage.cluster.pod(replica)?.node()?.to_owned();
    let writers = writers(stage)?;
    std::thread::sleep(Duration::from_secs(2));
    let off = stage.faults.power_off(&node)?;
    wait_until("Kubernetes knows", Duration::from_secs(90), || {
        let ready = [
            "-o",
            "jsonpath={.status.conditions[?(@.type=='Ready')].status}",
        ];
        let ready = stage
            .cluster
            .kubectl(&[&["get", "pod", &pod], &ready[..]].concat())?;
        ensure!(ready == "False", "Ready is {ready}");
        Ok(())
    })?;
    let moved = run_expecting_exit(
        stage,
        &[
            "switchover",
            "db",
            "--to",
            &to,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    ensure!(
        stdout_contains(&moved, &format!("{pod} does not respond")),
        "{}",
        describe_output(&moved)
    );
    stage.cluster.kubectl(&["delete", "node", &node])?;
    let began = Instant::now();
    run_expecting_exit(
        stage,
        &[
            "rebuild",
            &pod,
            "--new-volume",
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    let took = began.elapsed();
    ensure!(
        stage.cluster.pod(replica)?.node()? != node,
        "it is on the node that is off"
    );
    whole(
        stage,
        writers,
        leader,
        (
            "the node of a replica is gone, and with it its volume",
            "`rebuild --new-volume` made it anew on another node",
            took,
        ),
    )?;
    off.heal()
}

/// A replica of mariadb-operator replicates from another replica, which forwards no transactions.
/// So the next switchover never ends, and no client can write.
pub fn holds_a_switchover_up(stage: &TestStage) -> Result<()> {
    let next = (primary_ordinal(stage)? + 1) % 3;
    held_up(
        stage,
        &json!({ "spec": { "replication": { "primary": { "podIndex": next } } } }),
    )
}

/// The same when new pods are rolled out: the operator moves the primary before its pod is
/// replaced.
pub fn holds_an_update_up(stage: &TestStage) -> Result<()> {
    held_up(
        stage,
        &json!({ "spec": { "podMetadata": { "annotations": { "trial": "update" } } } }),
    )
}

/// The same while the operator has nothing to do: `status` names the command, and the operator
/// keeps running meanwhile.
pub fn follows_the_wrong_server(stage: &TestStage) -> Result<()> {
    let (leader, pod) = astray(stage)?;
    let clients = WriteTarget::ServiceWithRoot("db-primary".to_owned());
    let writers = Writers::start_with_delay(
        &stage.cluster,
        &clients,
        3,
        Duration::from_millis(40),
        &stage.artifacts_folder.join("acknowledged"),
    )?;
    std::thread::sleep(Duration::from_secs(2));
    let command = format!("rebuild {pod}");
    stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB335"],
        table_texts: &[&command],
        ..ExpectedStatus::default()
    })?;
    let began = Instant::now();
    run_expecting_exit(stage, &["rebuild", &pod, "--yes", LONG_POD_TIMEOUT_FLAG], 0)?;
    let took = began.elapsed();
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    ensure!(
        primary_ordinal(stage)? == leader,
        "the operator has moved the primary"
    );
    let written = writers.stop()?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    stage.record_result(TrialRecord {
        fault: "a replica follows the wrong server, and mariadb-operator does not notice"
            .to_owned(),
        plugin_actions: "`rebuild` gave it a copy of the primary beside the working operator"
            .to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// Makes a replica replicate from the other one. Returns the primary, and the pod of that replica.
fn astray(stage: &TestStage) -> Result<(u32, String)> {
    let leader = primary_ordinal(stage)?;
    let other = (leader + 1) % 3;
    let stray = (leader + 2) % 3;
    let status = stage.cluster.sql(stray, "SHOW SLAVE STATUS")?;
    let host = status
        .split('\t')
        .nth(1)
        .context("it replicates from no server")?;
    let host = host.replacen(&format!("db-{leader}"), &format!("db-{other}"), 1);
    stage.cluster.sql(
        stray,
        &format!("STOP SLAVE; CHANGE MASTER TO MASTER_HOST='{host}'; START SLAVE"),
    )?;
    Ok((leader, format!("db-{stray}")))
}

fn held_up(stage: &TestStage, change: &Value) -> Result<()> {
    let cluster = &stage.cluster;
    let (leader, pod) = astray(stage)?;
    let old = format!("db-{leader}");
    let clients = WriteTarget::ServiceWithRoot("db-primary".to_owned());
    let writers = Writers::start_with_delay(
        cluster,
        &clients,
        3,
        Duration::from_millis(40),
        &stage.artifacts_folder.join("acknowledged"),
    )?;
    std::thread::sleep(Duration::from_secs(2));
    cluster.kubectl(&[
        "patch",
        "mariadb",
        "db",
        "--type=merge",
        "-p",
        &change.to_string(),
    ])?;
    // In an update, the operator replaces the pods of the replicas first.
    wait_until("the primary is read-only", 3 * DEFAULT_WAIT_TIMEOUT, || {
        ensure!(
            cluster.sql(leader, IS_READ_ONLY_SQL)? != "0",
            "it is writable"
        );
        Ok(())
    })?;
    std::thread::sleep(Duration::from_secs(15));
    ensure!(
        cluster.sql(leader, IS_READ_ONLY_SQL)? != "0",
        "the operator has not waited for {pod}"
    );
    let began = Instant::now();
    run_expecting_exit(
        stage,
        &["failover", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
        0,
    )?;
    let took = began.elapsed();
    if change["spec"]["podMetadata"].is_object() {
        wait_until("the update has ended", 2 * DEFAULT_WAIT_TIMEOUT, || {
            let set = cluster.get_object("statefulset/db")?;
            ensure!(set["status"]["updatedReplicas"] == 3, "{old} is outdated");
            ensure!(
                cluster.pod(leader)?.is_ready && cluster.replication_source(leader)?.is_some(),
                "{old} is no replica yet"
            );
            Ok(())
        })?;
        // mariadb-operator 25.10.4 leaves the old primary writable after its restart in an update.
        cluster.sql(leader, "SET GLOBAL read_only = ON")?;
    }
    cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    let written = writers.stop()?;
    oracle::check_final_state(cluster, &written.acknowledged)?;
    stage.record_result(TrialRecord {
        fault: "a replica follows the wrong server: mariadb-operator waits for it, and keeps the primary read-only".to_owned(),
        plugin_actions: "`failover` ended the switchover, and attached that replica".to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}
