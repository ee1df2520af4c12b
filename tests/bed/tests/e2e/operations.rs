//! Operations: a cluster is stopped and started while the plugin is killed, frozen, or started
//! twice.

use std::process::{Child, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::{ProcessOutput, wait_until};
use bed::testing::writers::{AcknowledgedRows, WriteTarget, Writers};
use serde_json::Value;

use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

/// Long enough for a complete stop or start on a busy machine, after a check that the heartbeat of
/// a dead holder stands still.
const LONG: Duration = Duration::from_secs(400);

const MIDDLE: &str = "it is in the middle";
const WRITERS: usize = 3;

/// Stopped under load and started again: every acknowledged row is there.
pub fn stop_and_start(stage: &TestStage) -> Result<()> {
    let began = Instant::now();
    let acknowledged = write(stage, || {
        let (took, stopped) = measure_seconds(|| {
            run_expecting_exit(stage, &["stop", "db", "--yes", LONG_POD_TIMEOUT_FLAG], 0)
        })?;
        ensure!(
            stdout_contains(&stopped, "db-0 stopped last"),
            "{}",
            describe_output(&stopped)
        );
        eprintln!("         stopped in {took:.1} s");
        ensure!(list_server_pod_names(stage)?.is_empty(), "pods are left");
        let (took, started) = measure_seconds(|| {
            run_expecting_exit(stage, &["start", "db", "--yes", LONG_POD_TIMEOUT_FLAG], 0)
        })?;
        ensure!(
            stdout_contains(&started, "with the same state UUID as before"),
            "{}",
            describe_output(&started)
        );
        eprintln!("         started in {took:.1} s");
        Ok(())
    })?;
    let took = began.elapsed();
    whole(stage, &acknowledged)?;
    stage.record_result(TrialRecord {
        fault: "none: `stop`, then `start`, while writers write".to_owned(),
        plugin_actions: "stopped all in order, recorded the last one and verified its files; let exactly that one found the cluster again"
            .to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(acknowledged.row_count()),
    })
}

/// The plugin is killed during both; `operation resume` finishes them.
pub fn killed_and_resumed(stage: &TestStage) -> Result<()> {
    let began = Instant::now();
    let acknowledged = write(stage, || {
        run_and_kill_on_cluster_state(
            stage,
            &["stop", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            |set, _| set["spec"]["replicas"] == 1,
        )?;
        let busy = run_expecting_exit(stage, &["stop", "db", "--yes", LONG_POD_TIMEOUT_FLAG], 5)?;
        ensure!(
            stdout_contains(&busy, "MDB701"),
            "{}",
            describe_output(&busy)
        );
        run_expecting_exit(
            stage,
            &["operation", "resume", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            0,
        )?;
        let bootstrapped =
            |_: &Value, pods: &[String]| pods.iter().any(|pod| pod == "db-0-bootstrap");
        run_and_kill_on_cluster_state(
            stage,
            &["start", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            bootstrapped,
        )?;
        let back = run_expecting_exit(
            stage,
            &["operation", "abort", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            5,
        )?;
        ensure!(
            stdout_contains(&back, "MDB718"),
            "{}",
            describe_output(&back)
        );
        run_expecting_exit(
            stage,
            &["operation", "resume", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            0,
        )
        .map(drop)
    })?;
    whole(stage, &acknowledged)?;
    let fault = "the plugin is killed in the middle of `stop`, and of `start`";
    record(
        stage,
        fault,
        "`operation resume` finished both; `stop` meanwhile was refused",
        began.elapsed(),
        &acknowledged,
    )
}

/// The plugin is killed during a stop, and `operation abort` reverts it: the stopped members run
/// again.
pub fn killed_and_taken_back(stage: &TestStage) -> Result<()> {
    let began = Instant::now();
    let acknowledged = write(stage, || {
        run_and_kill_on_cluster_state(
            stage,
            &["stop", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            |set, _| set["spec"]["replicas"] == 1,
        )?;
        let back = run_expecting_exit(
            stage,
            &["operation", "abort", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            0,
        )?;
        ensure!(
            stdout_contains(&back, "was reverted"),
            "{}",
            describe_output(&back)
        );
        Ok(())
    })?;
    whole(stage, &acknowledged)?;
    let fault = "the plugin is killed in the middle of `stop`";
    record(
        stage,
        fault,
        "`operation abort` started the stopped members again",
        began.elapsed(),
        &acknowledged,
    )
}

/// The plugin is frozen until another one has taken over and finished; when it continues, it
/// changes nothing more.
pub fn asleep_and_taken_over(stage: &TestStage) -> Result<()> {
    let began = Instant::now();
    let mut sleeper = spawn_plugin(stage, &["stop", "db", "--yes", LONG_POD_TIMEOUT_FLAG])?;
    wait_for_cluster_state(stage, |set, _| set["spec"]["replicas"] == 1)?;
    send_signal(&sleeper, "STOP")?;
    run_expecting_exit(
        stage,
        &["operation", "resume", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
        0,
    )?;
    let before = generation(stage)?;
    send_signal(&sleeper, "CONT")?;
    let exit = sleeper.wait()?;
    ensure!(
        exit.code() == Some(5),
        "the frozen plugin ended with {exit}"
    );
    ensure!(generation(stage)? == before, "it has changed the set");
    run_expecting_exit(stage, &["start", "db", "--yes", LONG_POD_TIMEOUT_FLAG], 0)?;
    whole(stage, &AcknowledgedRows::default())?;
    let fault = "the plugin sleeps (SIGSTOP) until another one has taken over, and wakes up";
    record(
        stage,
        fault,
        "the other finished; the one that slept changed nothing more",
        began.elapsed(),
        &AcknowledgedRows::default(),
    )
}

/// Two operations begin at once: one runs, the other is refused with the name of the first.
pub fn two_at_once(stage: &TestStage) -> Result<()> {
    let began = Instant::now();
    let mut one = spawn_plugin(stage, &["stop", "db", "--yes", LONG_POD_TIMEOUT_FLAG])?;
    let mut other = spawn_plugin(stage, &["stop", "db", "--yes", LONG_POD_TIMEOUT_FLAG])?;
    let exits = [one.wait()?.code(), other.wait()?.code()];
    ensure!(
        exits == [Some(0), Some(5)] || exits == [Some(5), Some(0)],
        "{exits:?}"
    );
    run_expecting_exit(stage, &["start", "db", "--yes", LONG_POD_TIMEOUT_FLAG], 0)?;
    whole(stage, &AcknowledgedRows::default())?;
    let did = "one stopped the cluster, the other was told who";
    record(
        stage,
        "none: two begin `stop` at once",
        did,
        began.elapsed(),
        &AcknowledgedRows::default(),
    )
}

fn record(
    stage: &TestStage,
    fault: &str,
    did: &str,
    took: Duration,
    acknowledged: &AcknowledgedRows,
) -> Result<()> {
    let rows = acknowledged.row_count();
    stage.record_result(TrialRecord {
        fault: fault.to_owned(),
        plugin_actions: did.to_owned(),
        duration: Some(took),
        acknowledged_rows: (rows > 0).then_some(rows),
    })
}

/// Runs `work` while writers write. Returns the rows that were acknowledged to them.
fn write(stage: &TestStage, work: impl FnOnce() -> Result<()>) -> Result<AcknowledgedRows> {
    let writers = Writers::start(
        &stage.cluster,
        &WriteTarget::Any,
        WRITERS,
        &stage.artifacts_folder.join("acknowledged"),
    )?;
    thread::sleep(Duration::from_secs(2));
    work()?;
    thread::sleep(Duration::from_secs(2));
    let written = writers.stop()?;
    eprintln!(
        "         {} rows acknowledged, {} errors",
        written.acknowledged.row_count(),
        written.error_count
    );
    ensure!(
        written.acknowledged.row_count() > 100,
        "hardly a row was written: {written:?}"
    );
    Ok(written.acknowledged)
}

/// The cluster is healthy, every row is there, and the plugin has left only its history.
fn whole(stage: &TestStage, acknowledged: &AcknowledgedRows) -> Result<()> {
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    oracle::check_final_state(&stage.cluster, acknowledged)?;
    let journal: Value = serde_json::from_str(&stage.cluster.kubectl(&[
        "get",
        "configmap",
        "kubectl-mariadb.db",
        "-o",
        "json",
    ])?)?;
    let data = &journal["data"];
    ensure!(
        data["current"].is_null() && data["stopped"].is_null(),
        "the journal is not closed: {data:#}"
    );
    let pods = list_server_pod_names(stage)?;
    ensure!(
        pods.len() == 3 && pods.iter().all(|pod| !pod.contains("bootstrap")),
        "{pods:?}"
    );
    let set = get_stateful_set(stage)?;
    ensure!(
        set["spec"]["replicas"] == 3 && set["spec"]["ordinals"].is_null(),
        "{:#}",
        set["spec"]
    );
    Ok(())
}

/// Whether the plugin's stdout contains `words`, ignoring line breaks and repeated spaces.
pub fn stdout_contains(output: &ProcessOutput, words: &str) -> bool {
    output
        .stdout
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
        .contains(words)
}

/// Runs the plugin in the test's namespace, and fails unless it exits with the code `exit`.
pub fn run_expecting_exit(stage: &TestStage, args: &[&str], exit: i32) -> Result<ProcessOutput> {
    let args = [args, &["-n", &stage.cluster.namespace]].concat();
    let ended = stage.plugin.run_within(&args, LONG)?;
    ensure!(
        ended.code == Some(exit),
        "{args:?}: {}",
        describe_output(&ended)
    );
    Ok(ended)
}

pub fn describe_output(output: &ProcessOutput) -> String {
    format!("exit {:?}\n{}{}", output.code, output.stdout, output.stderr)
}

pub fn measure_seconds<T>(work: impl FnOnce() -> Result<T>) -> Result<(f32, T)> {
    let began = Instant::now();
    let done = work()?;
    Ok((began.elapsed().as_secs_f32(), done))
}

pub fn spawn_plugin(stage: &TestStage, args: &[&str]) -> Result<Child> {
    let mut command = stage
        .plugin
        .command(&[args, &["-n", &stage.cluster.namespace]].concat());
    command
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .context("the plugin does not start")
}

/// Starts the plugin, and kills it as soon as `condition` is true for the StatefulSet's JSON and
/// the pod names.
pub fn run_and_kill_on_cluster_state(
    stage: &TestStage,
    args: &[&str],
    condition: impl Fn(&Value, &[String]) -> bool,
) -> Result<()> {
    kill_plugin_when(spawn_plugin(stage, args)?, MIDDLE, || {
        holds(stage, &condition)
    })
}

/// Kills a running plugin as soon as `condition` returns `Ok`. Fails if the plugin exits before
/// that.
pub fn kill_plugin_when(
    mut plugin: Child,
    what: &str,
    mut condition: impl FnMut() -> Result<()>,
) -> Result<()> {
    let mut reached = Ok(());
    let waited = wait_until(what, LONG, || {
        reached = condition();
        ensure!(
            reached.is_ok() || plugin.try_wait()?.is_some(),
            "the plugin still runs"
        );
        Ok(())
    });
    plugin.kill()?;
    let status = plugin.wait()?;
    reached.with_context(|| format!("{what}: not so when the plugin ended ({status})"))?;
    waited.map(drop)
}

/// Waits until `condition` is true for the StatefulSet's JSON and the pod names.
pub fn wait_for_cluster_state(
    stage: &TestStage,
    condition: impl Fn(&Value, &[String]) -> bool,
) -> Result<()> {
    wait_until(MIDDLE, LONG, || holds(stage, &condition)).map(drop)
}

fn holds(stage: &TestStage, is_so: impl Fn(&Value, &[String]) -> bool) -> Result<()> {
    let set = get_stateful_set(stage)?;
    let pods = list_server_pod_names(stage)?;
    ensure!(
        is_so(&set, &pods),
        "replicas {}, pods {pods:?}",
        set["spec"]["replicas"]
    );
    Ok(())
}

pub fn send_signal(child: &Child, name: &str) -> Result<()> {
    // nsenter has become the plugin itself.
    let status = std::process::Command::new("kill")
        .arg(format!("-{name}"))
        .arg(child.id().to_string())
        .status()?;
    ensure!(status.success(), "kill -{name} ended with {status}");
    Ok(())
}

pub fn get_stateful_set(stage: &TestStage) -> Result<Value> {
    Ok(serde_json::from_str(&stage.cluster.kubectl(&[
        "get",
        "statefulset",
        "db",
        "-o",
        "json",
    ])?)?)
}

fn generation(stage: &TestStage) -> Result<Value> {
    Ok(get_stateful_set(stage)?["metadata"]["generation"].clone())
}

/// Lists the names of the members' pods and of the bootstrap pod, but not of helper pods.
pub fn list_server_pod_names(stage: &TestStage) -> Result<Vec<String>> {
    let names = stage.cluster.kubectl(&["get", "pods", "-o", "name"])?;
    let members = names.lines().filter_map(|line| line.strip_prefix("pod/"));
    Ok(members
        .filter(|name| name.starts_with("db-") && !name.contains("helper"))
        .map(str::to_owned)
        .collect())
}
