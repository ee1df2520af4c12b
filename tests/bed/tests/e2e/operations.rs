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

use crate::stage::{SOON, Stage};
use crate::upgrade::PATIENT;

/// Long enough for a complete stop or start on a busy machine, after a check that the heartbeat of
/// a dead holder stands still.
const LONG: Duration = Duration::from_secs(400);

const MIDDLE: &str = "it is in the middle";
const WRITERS: usize = 3;

/// Stopped under load and started again: every acknowledged row is there.
pub fn stop_and_start(stage: &Stage) -> Result<()> {
    let began = Instant::now();
    let acknowledged = write(stage, || {
        let (took, stopped) = timed(|| done(stage, &["stop", "db", "--yes", PATIENT], 0))?;
        ensure!(says(&stopped, "db-0 stopped last"), "{}", told(&stopped));
        eprintln!("         stopped in {took:.1} s");
        ensure!(pods(stage)?.is_empty(), "pods are left");
        let (took, started) = timed(|| done(stage, &["start", "db", "--yes", PATIENT], 0))?;
        ensure!(
            says(&started, "with the same state UUID as before"),
            "{}",
            told(&started)
        );
        eprintln!("         started in {took:.1} s");
        Ok(())
    })?;
    let took = began.elapsed();
    whole(stage, &acknowledged)?;
    stage.record(TrialRecord {
        fault: "none: `stop`, then `start`, while writers write".to_owned(),
        plugin_actions: "stopped all in order, recorded the last one and verified its files; let exactly that one found the cluster again"
            .to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(acknowledged.row_count()),
    })
}

/// The plugin is killed during both; `operation resume` finishes them.
pub fn killed_and_resumed(stage: &Stage) -> Result<()> {
    let began = Instant::now();
    let acknowledged = write(stage, || {
        kill_when(stage, &["stop", "db", "--yes", PATIENT], |set, _| {
            set["spec"]["replicas"] == 1
        })?;
        let busy = done(stage, &["stop", "db", "--yes", PATIENT], 5)?;
        ensure!(says(&busy, "MDB701"), "{}", told(&busy));
        done(stage, &["operation", "resume", "db", "--yes", PATIENT], 0)?;
        let bootstrapped =
            |_: &Value, pods: &[String]| pods.iter().any(|pod| pod == "db-0-bootstrap");
        kill_when(stage, &["start", "db", "--yes", PATIENT], bootstrapped)?;
        let back = done(stage, &["operation", "abort", "db", "--yes", PATIENT], 5)?;
        ensure!(says(&back, "MDB718"), "{}", told(&back));
        done(stage, &["operation", "resume", "db", "--yes", PATIENT], 0).map(drop)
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
pub fn killed_and_taken_back(stage: &Stage) -> Result<()> {
    let began = Instant::now();
    let acknowledged = write(stage, || {
        kill_when(stage, &["stop", "db", "--yes", PATIENT], |set, _| {
            set["spec"]["replicas"] == 1
        })?;
        let back = done(stage, &["operation", "abort", "db", "--yes", PATIENT], 0)?;
        ensure!(says(&back, "was reverted"), "{}", told(&back));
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
pub fn asleep_and_taken_over(stage: &Stage) -> Result<()> {
    let began = Instant::now();
    let mut sleeper = begin(stage, &["stop", "db", "--yes", PATIENT])?;
    until(stage, |set, _| set["spec"]["replicas"] == 1)?;
    signal(&sleeper, "STOP")?;
    done(stage, &["operation", "resume", "db", "--yes", PATIENT], 0)?;
    let before = generation(stage)?;
    signal(&sleeper, "CONT")?;
    let exit = sleeper.wait()?;
    ensure!(
        exit.code() == Some(5),
        "the frozen plugin ended with {exit}"
    );
    ensure!(generation(stage)? == before, "it has changed the set");
    done(stage, &["start", "db", "--yes", PATIENT], 0)?;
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
pub fn two_at_once(stage: &Stage) -> Result<()> {
    let began = Instant::now();
    let mut one = begin(stage, &["stop", "db", "--yes", PATIENT])?;
    let mut other = begin(stage, &["stop", "db", "--yes", PATIENT])?;
    let exits = [one.wait()?.code(), other.wait()?.code()];
    ensure!(
        exits == [Some(0), Some(5)] || exits == [Some(5), Some(0)],
        "{exits:?}"
    );
    done(stage, &["start", "db", "--yes", PATIENT], 0)?;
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
    stage: &Stage,
    fault: &str,
    did: &str,
    took: Duration,
    acknowledged: &AcknowledgedRows,
) -> Result<()> {
    let rows = acknowledged.row_count();
    stage.record(TrialRecord {
        fault: fault.to_owned(),
        plugin_actions: did.to_owned(),
        duration: Some(took),
        acknowledged_rows: (rows > 0).then_some(rows),
    })
}

/// Runs `work` while writers write. Returns the rows that were acknowledged to them.
fn write(stage: &Stage, work: impl FnOnce() -> Result<()>) -> Result<AcknowledgedRows> {
    let writers = Writers::start(
        &stage.cluster,
        &WriteTarget::Any,
        WRITERS,
        &stage.folder.join("acknowledged"),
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
fn whole(stage: &Stage, acknowledged: &AcknowledgedRows) -> Result<()> {
    stage.cluster.wait_healthy(SOON)?;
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
    let pods = pods(stage)?;
    ensure!(
        pods.len() == 3 && pods.iter().all(|pod| !pod.contains("bootstrap")),
        "{pods:?}"
    );
    let set = set(stage)?;
    ensure!(
        set["spec"]["replicas"] == 3 && set["spec"]["ordinals"].is_null(),
        "{:#}",
        set["spec"]
    );
    Ok(())
}

/// Whether the output contains `words`, however its lines are broken.
pub fn says(ended: &ProcessOutput, words: &str) -> bool {
    ended
        .stdout
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
        .contains(words)
}

pub fn done(stage: &Stage, args: &[&str], exit: i32) -> Result<ProcessOutput> {
    let args = [args, &["-n", &stage.cluster.namespace]].concat();
    let ended = stage.plugin.run_within(&args, LONG)?;
    ensure!(ended.code == Some(exit), "{args:?}: {}", told(&ended));
    Ok(ended)
}

pub fn told(ended: &ProcessOutput) -> String {
    format!("exit {:?}\n{}{}", ended.code, ended.stdout, ended.stderr)
}

pub fn timed<T>(work: impl FnOnce() -> Result<T>) -> Result<(f32, T)> {
    let began = Instant::now();
    let done = work()?;
    Ok((began.elapsed().as_secs_f32(), done))
}

pub fn begin(stage: &Stage, args: &[&str]) -> Result<Child> {
    let mut command = stage
        .plugin
        .command(&[args, &["-n", &stage.cluster.namespace]].concat());
    command
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .context("the plugin does not start")
}

/// Starts the plugin, and kills it as soon as `is_so` holds.
pub fn kill_when(
    stage: &Stage,
    args: &[&str],
    is_so: impl Fn(&Value, &[String]) -> bool,
) -> Result<()> {
    kill_at(begin(stage, args)?, MIDDLE, || holds(stage, &is_so))
}

/// Kills a running plugin as soon as `is_so` succeeds. Fails at once if the plugin ends before.
pub fn kill_at(mut plugin: Child, what: &str, mut is_so: impl FnMut() -> Result<()>) -> Result<()> {
    let mut reached = Ok(());
    let waited = wait_until(what, LONG, || {
        reached = is_so();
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

/// Waits until `is_so` holds for the set and its pods.
pub fn until(stage: &Stage, is_so: impl Fn(&Value, &[String]) -> bool) -> Result<()> {
    wait_until(MIDDLE, LONG, || holds(stage, &is_so)).map(drop)
}

fn holds(stage: &Stage, is_so: impl Fn(&Value, &[String]) -> bool) -> Result<()> {
    let set = set(stage)?;
    let pods = pods(stage)?;
    ensure!(
        is_so(&set, &pods),
        "replicas {}, pods {pods:?}",
        set["spec"]["replicas"]
    );
    Ok(())
}

pub fn signal(child: &Child, name: &str) -> Result<()> {
    // nsenter has become the plugin itself.
    let status = std::process::Command::new("kill")
        .arg(format!("-{name}"))
        .arg(child.id().to_string())
        .status()?;
    ensure!(status.success(), "kill -{name} ended with {status}");
    Ok(())
}

pub fn set(stage: &Stage) -> Result<Value> {
    Ok(serde_json::from_str(&stage.cluster.kubectl(&[
        "get",
        "statefulset",
        "db",
        "-o",
        "json",
    ])?)?)
}

fn generation(stage: &Stage) -> Result<Value> {
    Ok(set(stage)?["metadata"]["generation"].clone())
}

/// The pods of the members, and the bootstrap pod.
pub fn pods(stage: &Stage) -> Result<Vec<String>> {
    let names = stage.cluster.kubectl(&["get", "pods", "-o", "name"])?;
    let members = names.lines().filter_map(|line| line.strip_prefix("pod/"));
    Ok(members
        .filter(|name| name.starts_with("db-") && !name.contains("helper"))
        .map(str::to_owned)
        .collect())
}
