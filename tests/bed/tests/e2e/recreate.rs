//! `restart` and `upgrade` of a Deployment with `RollingUpdate`: never two servers on its volume.

use std::time::Duration;

use anyhow::{Result, ensure};
use bed::testing::oracle;
use bed::testing::overlap::OverlapWatcher;
use bed::testing::run::wait_until;
use bed::testing::shape::{CLIENT_SERVICE, STOP_DELAY_FILE};
use bed::testing::writers::{WriteTarget, Writers};
use serde_json::{Value, json};

use crate::grastate::ensure_no_helpers_remain;
use crate::mixes::is_unfinished;
use crate::operations::{run_expecting_exit, send_signal, spawn_plugin};
use crate::stage::{ExpectedStatus, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

const FLAGS: [&str; 3] = ["db", "--yes", LONG_POD_TIMEOUT_FLAG];
const ROW_DELAY: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_secs(180);
/// Long enough for the next command to find the old server still running.
const SLOW_STOP_SECONDS: u32 = 15;

pub fn status_and_restart(stage: &TestStage) -> Result<()> {
    let pod = stage.cluster.pod_name(0)?;
    stage.expect_status(&ExpectedStatus {
        table_texts: &["Healthy", pod.as_str()],
        ..ExpectedStatus::default()
    })?;
    check_replacement(stage, None, || run(stage, &["restart"]))
}

pub fn restart_aborted(stage: &TestStage) -> Result<()> {
    check_replacement(stage, None, || {
        signal_after_patch(stage, &["restart"], "INT")?;
        run(stage, &["operation", "abort"])
    })
}

/// The server returns without the plugin. `operation resume` does not restart it again.
pub fn restart_killed(stage: &TestStage) -> Result<()> {
    let old_pod = stage.cluster.pod_name(0)?;
    check_replacement(stage, None, || {
        signal_after_patch(stage, &["restart"], "KILL")?;
        let new_pod = wait_for_successor(stage, &old_pod)?;
        run(stage, &["operation", "resume"])?;
        ensure!(
            stage.cluster.pod_name(0)? == new_pod,
            "it was restarted twice"
        );
        Ok(())
    })
}

/// With the old template, even `Recreate` starts a pod beside the one that is still stopping.
pub fn upgrade_aborted(stage: &TestStage) -> Result<()> {
    let image = &stage.upgrade_images.other.image;
    check_replacement(stage, None, || {
        signal_after_patch(stage, &["upgrade", "--image", image], "INT")?;
        run(stage, &["operation", "abort"])
    })
}

pub fn upgrade_killed(stage: &TestStage) -> Result<()> {
    let image = &stage.upgrade_images.other.image;
    check_replacement(stage, Some(image), || {
        signal_after_patch(stage, &["upgrade", "--image", image], "KILL")?;
        run(stage, &["operation", "resume"])
    })
}

/// From 10.11 to 11.8, with a strategy that has values of its own.
pub fn next_series(stage: &TestStage) -> Result<()> {
    let patch =
        json!({"spec": {"strategy": {"rollingUpdate": {"maxSurge": 2, "maxUnavailable": 0}}}});
    stage
        .cluster
        .kubectl(&["patch", "deploy/db", "-p", &patch.to_string()])?;

    let image = "bed.local/mariadb:11.8";
    check_replacement(stage, Some(image), || {
        run(stage, &["upgrade", "--image", image])
    })?;
    let marker = format!(
        "cat {}/*_upgrade_info",
        stage.cluster.shape.layout().datadir
    );
    let version = stage.cluster.exec(0, &marker, "")?.stdout;
    ensure!(
        version.contains("11.8."),
        "the system tables are of {version}"
    );
    Ok(())
}

/// The check of the other trials fails for `kubectl delete pod`.
pub fn deleted_pod_overlaps(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let pod = cluster.pod_name(0)?;
    slow_down_stop(stage)?;

    let watcher = OverlapWatcher::start(cluster);
    stage.faults.delete_pods(&cluster.namespace, &[&pod])?;
    wait_for_successor(stage, &pod)?;
    ensure!(watcher.stop()?.contains(&pod), "no overlap was seen");
    Ok(())
}

/// Runs `replace_pod` under writers. Checks that no pods overlap, that no acknowledged row is
/// lost, and that the spec is as before, except for `new_image`.
fn check_replacement(
    stage: &TestStage,
    new_image: Option<&str>,
    replace_pod: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let cluster = &stage.cluster;
    let old_pod = cluster.pod_name(0)?;
    let mut expected = spec_without_restart_time(stage)?;
    if let Some(image) = new_image {
        expected["template"]["spec"]["containers"][0]["image"] = json!(image);
    }
    let target = WriteTarget::Service(CLIENT_SERVICE.to_owned());
    let log = stage.artifacts_folder.join("acknowledged");
    let writers = Writers::start_steady(cluster, &target, 2, ROW_DELAY, &log)?;
    writers.wait_for_next_row(TIMEOUT)?;

    let watcher = OverlapWatcher::start(cluster);
    let replaced = replace_pod().and_then(|()| wait_for_successor(stage, &old_pod));
    let overlapping = watcher.stop()?;
    ensure!(overlapping.is_empty(), "{overlapping:?} overlapped");
    replaced?;

    writers.wait_for_next_row(TIMEOUT)?;
    let written = writers.stop()?;
    oracle::check_final_state(cluster, &written.acknowledged)?;
    eprintln!(
        "         {} rows acknowledged, none for {:.1?}",
        written.acknowledged.row_count(),
        written.longest_gap
    );

    let spec = spec_without_restart_time(stage)?;
    ensure!(
        spec == expected,
        "the spec is {spec}\ninstead of {expected}"
    );
    ensure!(!is_unfinished(stage)?, "an operation is unfinished");
    ensure_no_helpers_remain(stage)
}

fn run(stage: &TestStage, command: &[&str]) -> Result<()> {
    run_expecting_exit(stage, &[command, &FLAGS].concat(), 0).map(drop)
}

/// Starts a command, and ends it with `signal` as soon as it has changed the Deployment.
fn signal_after_patch(stage: &TestStage, command: &[&str], signal: &str) -> Result<()> {
    slow_down_stop(stage)?;
    let before = get_spec(stage)?;
    let mut plugin = spawn_plugin(stage, &[command, &FLAGS].concat())?;
    let patched = wait_until("the Deployment is patched", TIMEOUT, || {
        let has_ended = plugin.try_wait()?.is_some();
        ensure!(has_ended || get_spec(stage)? != before, "it is unchanged");
        Ok(())
    });
    let early_exit = plugin.try_wait()?;
    ensure!(
        early_exit.is_none(),
        "{command:?} ended with {early_exit:?}"
    );

    send_signal(&plugin, signal)?;
    let exit = plugin.wait()?;
    patched?;
    ensure!(is_unfinished(stage)?, "{command:?} finished with {exit}");
    Ok(())
}

fn slow_down_stop(stage: &TestStage) -> Result<()> {
    let script = format!("echo {SLOW_STOP_SECONDS} >{STOP_DELAY_FILE}");
    let output = stage.cluster.exec(0, &script, "")?;
    ensure!(output.is_success(), "{}", output.stderr);
    Ok(())
}

/// Waits until another pod is the only one and healthy, and returns its name.
fn wait_for_successor(stage: &TestStage, old_pod: &str) -> Result<String> {
    wait_until("the pod is replaced", TIMEOUT, || {
        ensure!(
            stage.cluster.pod_name(0)? != old_pod,
            "{old_pod} still runs"
        );
        stage.cluster.check_health()
    })?;
    stage.cluster.pod_name(0)
}

fn get_spec(stage: &TestStage) -> Result<Value> {
    Ok(stage.cluster.get_object("deploy/db")?["spec"].take())
}

fn spec_without_restart_time(stage: &TestStage) -> Result<Value> {
    let mut spec = get_spec(stage)?;
    spec["template"]["metadata"]["annotations"]["kubectl.kubernetes.io/restartedAt"] = Value::Null;
    Ok(spec)
}
