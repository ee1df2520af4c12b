//! Operations on clusters of mariadb-operator: the plugin lets the operator recover where its
//! choice is correct, suspends it where its choice would be wrong, and leaves no setting that it
//! uses later (rows 6 and 14 of the fault matrix; safety F4).

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bed::testing::faults::ActiveFault;
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::{ProcessOutput, wait_until};
use bed::testing::writers::{WriteTarget, Writers};
use mysql::prelude::Queryable;
use serde_json::{Value, json};

use crate::grastate::{ensure_no_helpers_remain, outage};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};

/// The operator restarts one pod after the other, each with its own probes, on a busy machine.
const LIMIT: Duration = Duration::from_secs(900);

/// A forced bootstrap was left set, and names the member that is behind. All servers are killed:
/// the operator alone would discard the rows of the others.
pub fn would_lose(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    patch(
        stage,
        &json!({"galera": {"recovery": {"forceClusterBootstrapInPod": "db-2"}}}),
    )?;
    let cut = fall_behind(stage)?;
    outage::kill_without_saved_view(stage, &[0, 1, 2])?;
    cut.into_iter().try_for_each(ActiveFault::heal)?;
    let (took, recovered) = timed(|| run(stage, &["galera", "recover", "db", "-y"], 0))?;
    let said = recovered["said"].as_str().unwrap_or_default();
    ensure!(
        said.contains("suspend mariadb-operator")
            && !said.contains("use db-2 as the bootstrap node"),
        "{recovered:#}"
    );
    whole(stage, &history)?;
    for ordinal in 0..3 {
        let rows = stage
            .cluster
            .sql(ordinal, "SELECT COUNT(*) FROM trial.ahead")?;
        ensure!(
            rows.trim() == "20",
            "db-{ordinal} holds {rows} of 20 rows\n{recovered:#}"
        );
    }
    stage.record_result(TrialRecord {
        fault: "forceClusterBootstrapInPod was left and names the member behind; all killed"
            .to_owned(),
        plugin_actions: format!(
            "suspended the operator, elected from all files, named that pod to it; {}",
            recovered["message"]
        ),
        duration: Some(took),
        acknowledged_rows: Some(20),
    })
}

/// The user chooses the bootstrap node: the operator is suspended meanwhile, and then resumes.
pub fn chosen(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    let cut = fall_behind(stage)?;
    outage::kill_without_saved_view(stage, &[0, 1, 2])?;
    cut.into_iter().try_for_each(ActiveFault::heal)?;
    let (took, bootstrapped) = timed(|| run(stage, &["galera", "bootstrap", "db-1", "-y"], 0))?;
    let said = bootstrapped["said"].as_str().unwrap_or_default();
    ensure!(
        said.contains("suspend mariadb-operator")
            && said.contains("use db-1 as the bootstrap node"),
        "{bootstrapped:#}"
    );
    whole(stage, &history)?;
    for ordinal in 0..3 {
        let rows = stage
            .cluster
            .sql(ordinal, "SELECT COUNT(*) FROM trial.ahead")?;
        ensure!(
            rows.trim() == "20",
            "db-{ordinal} holds {rows} of 20 rows\n{bootstrapped:#}"
        );
    }
    stage.record_result(TrialRecord {
        fault: "one member cut off and behind, then all killed; the user chooses db-1 (`galera bootstrap`)".to_owned(),
        plugin_actions: format!("suspended the operator, founded from db-1, gave it back; {}", bootstrapped["message"]),
        duration: Some(took),
        acknowledged_rows: Some(20),
    })
}

/// All are killed under load: the operator's choice is correct, so the plugin waits for it.
pub fn left_alone(stage: &TestStage) -> Result<()> {
    let writers = write(stage)?;
    thread::sleep(Duration::from_secs(3));
    outage::kill_without_saved_view(stage, &[0, 1, 2])?;
    let (took, recovered) = timed(|| run(stage, &["galera", "recover", "db", "-y"], 0))?;
    ensure!(recovered["outcome"] == "nothingToDo", "{recovered:#}");
    let written = writers.stop()?;
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT * 3)?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    ensure!(
        !said(stage)?["suspend"].as_bool().unwrap_or(false),
        "it was suspended"
    );
    stage.record_result(TrialRecord {
        fault: "all servers killed while writers write, no saved view left".to_owned(),
        plugin_actions: "saw that the operator would choose right, and waited for it".to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// Suspends the operator. `unsuspend` is refused while a forced bootstrap is set.
pub fn suspend_and_unsuspend(stage: &TestStage) -> Result<()> {
    run(stage, &["suspend", "db", "-y"], 0)?;
    stage.expect_status(&ExpectedStatus {
        exit_code: 0,
        required_codes: &["MDB501"],
        ..ExpectedStatus::default()
    })?;
    ensure!(
        run(stage, &["suspend", "db", "-y"], 0)?["outcome"] == "nothingToDo",
        "it is suspended already"
    );
    patch(
        stage,
        &json!({"galera": {"recovery": {"forceClusterBootstrapInPod": "db-1"}}}),
    )?;
    let refused = run(stage, &["unsuspend", "db", "-y"], 5)?;
    ensure!(
        refused["code"] == "MDB733" && refused.to_string().contains("db-1"),
        "{refused:#}"
    );
    ensure!(said(stage)?["suspend"] == true, "it was unsuspended");
    patch(
        stage,
        &json!({"galera": {"recovery": {"forceClusterBootstrapInPod": null}}}),
    )?;
    run(stage, &["unsuspend", "db", "-y"], 0)?;
    stage
        .expect_status(&ExpectedStatus {
            exit_code: 0,
            forbidden_codes: &["MDB501"],
            ..ExpectedStatus::default()
        })
        .map(drop)
}

/// Stopped under load and started again, with the operator suspended meanwhile.
pub fn stop_and_start(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    let writers = write(stage)?;
    thread::sleep(Duration::from_secs(2));
    let began = Instant::now();
    run(stage, &["stop", "db", "-y"], 0)?;
    ensure!(
        stage
            .cluster
            .kubectl(&["get", "pods", "-o", "name"])?
            .trim()
            .is_empty(),
        "pods are left"
    );
    let refused = run(stage, &["unsuspend", "db", "-y"], 5)?;
    ensure!(refused["code"] == "MDB733", "{refused:#}");
    run(stage, &["start", "db", "-y"], 0)?;
    let took = began.elapsed();
    let written = writers.stop()?;
    whole(stage, &history)?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    stage.record_result(TrialRecord {
        fault: "none: `stop`, then `start`, while writers write".to_owned(),
        plugin_actions: "suspended the operator, stopped all in order; named the last one to it and let it work again".to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// Every member is Synced with the same state UUID as before, the operator is not suspended, and no
/// setting is left that it would use later.
fn whole(stage: &TestStage, history: &str) -> Result<()> {
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    ensure_no_helpers_remain(stage)?;
    let spec = said(stage)?;
    ensure!(
        !spec["suspend"].as_bool().unwrap_or(false),
        "it is still suspended: {spec:#}"
    );
    let force = &spec["galera"]["recovery"]["forceClusterBootstrapInPod"];
    ensure!(force.is_null(), "a forced bootstrap is left: {force}");
    for ordinal in 0..3 {
        let ended = stage
            .cluster
            .exec(ordinal, "ls /etc/mysql/mariadb.conf.d", "")?;
        ensure!(
            !ended.stdout.contains("1-bootstrap.cnf"),
            "db-{ordinal}: {}",
            ended.stdout
        );
        let ended = stage
            .cluster
            .exec(ordinal, "cat /var/lib/mysql/grastate.dat", "")?;
        ensure!(
            ended.stdout.contains("safe_to_bootstrap: 0"),
            "db-{ordinal}: {}",
            ended.stdout
        );
    }
    let now = stage.wsrep_status(0)?.state_uuid;
    ensure!(now == history, "the history was {history} and is {now}");
    stage
        .expect_status(&ExpectedStatus {
            forbidden_codes: &["MDB501", "MDB505", "MDB507"],
            ..ExpectedStatus::default()
        })
        .map(drop)
}

/// Two writers.
fn write(stage: &TestStage) -> Result<Writers> {
    wait_for_writer_account(stage)?;
    Writers::start(
        &stage.cluster,
        &WriteTarget::Any,
        2,
        &stage.artifacts_folder.join("acknowledged"),
    )
}

/// The operator creates the account of the writers some time after the cluster is healthy.
pub fn wait_for_writer_account(stage: &TestStage) -> Result<()> {
    let made = wait_until(
        "the writers have an account",
        DEFAULT_WAIT_TIMEOUT * 2,
        || {
            stage
                .cluster
                .connect_writer(&stage.cluster.pod(0)?)?
                .query_drop("CREATE TABLE IF NOT EXISTS trial.made (id INT PRIMARY KEY)")?;
            Ok(())
        },
    );
    made.map(drop)
}

/// Disconnects db-2 while the others write twenty rows.
fn fall_behind(stage: &TestStage) -> Result<Vec<ActiveFault>> {
    let pods = stage.cluster.pods()?;
    let [a, b, c] = pods.as_slice() else {
        anyhow::bail!("three pods")
    };
    let cut = stage.faults.partition(&[a, b], &[c])?;
    stage.wait_for_wsrep_status("the majority goes on", &[0, 1], |wsrep| {
        wsrep.cluster_status == "Primary" && wsrep.cluster_size == 2
    })?;
    let mut writer = stage.cluster.connect(a)?;
    writer.query_drop("CREATE DATABASE IF NOT EXISTS trial")?;
    writer.query_drop("CREATE TABLE IF NOT EXISTS trial.ahead (id INT PRIMARY KEY)")?;
    for id in 0..20 {
        writer.query_drop(format!("REPLACE INTO trial.ahead VALUES ({id})"))?;
    }
    wait_until("both have all rows", DEFAULT_WAIT_TIMEOUT, || {
        let [a, b] = [
            stage.wsrep_status(0)?.last_committed,
            stage.wsrep_status(1)?.last_committed,
        ];
        ensure!(a == b, "{a} and {b}");
        Ok(())
    })?;
    Ok(cut)
}

/// The JSON document of a command, with its stderr as `said`.
fn run(stage: &TestStage, args: &[&str], exit: i32) -> Result<Value> {
    let args = [
        args,
        &[
            "-n",
            &stage.cluster.namespace,
            "--pod-timeout=15s",
            "-o",
            "json",
        ],
    ]
    .concat();
    let ended: ProcessOutput = stage.plugin.run_within(&args, LIMIT)?;
    let told = || {
        format!(
            "{args:?}: exit {:?}\n{}{}",
            ended.code, ended.stdout, ended.stderr
        )
    };
    ensure!(
        ended.code == Some(exit),
        "exit {exit} was expected: {}",
        told()
    );
    let mut document: Value = serde_json::from_str(&ended.stdout).with_context(told)?;
    document["said"] = json!(ended.stderr);
    Ok(document)
}

fn patch(stage: &TestStage, spec: &Value) -> Result<()> {
    let patch = json!({"spec": spec}).to_string();
    stage
        .cluster
        .kubectl(&[
            "patch",
            "mariadb.k8s.mariadb.com",
            "db",
            "--type=merge",
            "-p",
            &patch,
        ])
        .map(drop)
}

/// `spec` of the cluster's `MariaDB` object.
fn said(stage: &TestStage) -> Result<Value> {
    Ok(stage.cluster.get_object("mariadb.k8s.mariadb.com/db")?["spec"].clone())
}

fn timed<T>(work: impl FnOnce() -> Result<T>) -> Result<(Duration, T)> {
    let began = Instant::now();
    let done = work()?;
    Ok((began.elapsed(), done))
}
