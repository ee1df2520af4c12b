//! Helper pods whose plugin was killed.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bed::testing::run::wait_until;
use serde_json::Value;

use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

use super::{ensure_no_helpers_remain, run_grastate, scale_to_zero, scale_up_and_wait_healthy};

/// The plugin is killed while its helper pods run: no Service or StatefulSet treats them as
/// members, and Kubernetes ends and deletes them.
pub fn killed_plugin(stage: &TestStage) -> Result<()> {
    scale_to_zero(stage)?;
    let namespace = stage.cluster.namespace.as_str();
    let mut plugin = stage
        .plugin
        .command(&["galera", "grastate", "db", "-n", namespace, "--yes"])
        .spawn()?;
    // As soon as the first of them exists, and long before the last one is read.
    let began = Instant::now();
    while list_helper_pods(stage)?.is_empty() {
        ensure!(
            began.elapsed() < DEFAULT_WAIT_TIMEOUT,
            "no helper pod was made"
        );
        thread::sleep(Duration::from_millis(20));
    }
    plugin.kill()?;
    plugin.wait()?;
    wait_until("a helper pod runs", DEFAULT_WAIT_TIMEOUT, || {
        let pods = list_helper_pods(stage)?;
        ensure!(
            pods.iter().any(|pod| pod["status"]["phase"] == "Running"),
            "none of {} runs",
            pods.len()
        );
        Ok(())
    })?;
    let pods = list_helper_pods(stage)?;
    pods.iter().try_for_each(harmless)?;
    pods.iter()
        .try_for_each(|pod| beside_its_volume(stage, pod))?;
    let slices: Value =
        serde_json::from_str(
            &stage
                .cluster
                .kubectl(&["get", "endpointslices", "-o", "json"])?,
        )?;
    for pod in &pods {
        let name = pod["metadata"]["name"]
            .as_str()
            .context("a pod has a name")?;
        ensure!(
            !slices.to_string().contains(name),
            "{name} is an endpoint: {slices:#}"
        );
    }
    // A second run reports the pods of the first, and does not use them.
    let again = run_grastate(stage, &["--yes"])?;
    ensure!(
        again.exit_code == 4
            && again
                .describe_run()
                .contains("of another command is running"),
        "{}",
        again.describe_run()
    );
    // The pods run for at most 120 s, and are kept for 60 s for their logs.
    wait_until(
        "Kubernetes has removed them all",
        Duration::from_secs(300),
        || ensure_no_helpers_remain(stage),
    )?;
    ensure!(
        run_grastate(stage, &["--yes"])?.elected_pod()? == "db-0",
        "the volumes are free again"
    );
    ensure_no_helpers_remain(stage)?;
    scale_up_and_wait_healthy(stage)?;
    stage.record_message(
        "the plugin is killed while its helper pods live, each on the node of its volume",
        &again.election_message(),
    )
}

pub(super) fn list_helper_pods(stage: &TestStage) -> Result<Vec<Value>> {
    let list =
        stage
            .cluster
            .kubectl(&["get", "pods", "-l", "kubectl-mariadb/helper", "-o", "json"])?;
    let mut list: Value = serde_json::from_str(&list)?;
    Ok(list["items"]
        .as_array_mut()
        .map(std::mem::take)
        .unwrap_or_default())
}

/// A helper pod for a node-local volume runs on the node of that volume.
fn beside_its_volume(stage: &TestStage, pod: &Value) -> Result<()> {
    let Some(node) = pod["spec"]["nodeName"].as_str() else {
        return Ok(());
    };
    let claim = pod["spec"]["volumes"][0]["persistentVolumeClaim"]["claimName"]
        .as_str()
        .context("it has a volume")?;
    let claim = stage.cluster.get_object(&format!("pvc/{claim}"))?;
    let volume = claim["spec"]["volumeName"]
        .as_str()
        .context("it is bound")?;
    let affinity =
        stage.cluster.get_object(&format!("pv/{volume}"))?["spec"]["nodeAffinity"].to_string();
    ensure!(
        affinity.contains(&format!("\"{node}\"")),
        "a helper is on {node}, and its volume by {affinity}"
    );
    Ok(())
}

/// The pod belongs to a Job and not to a set, mounts its volumes read-only, and has no init
/// container of the set.
fn harmless(pod: &Value) -> Result<()> {
    let owners = pod["metadata"]["ownerReferences"]
        .as_array()
        .context("it has an owner")?;
    ensure!(
        owners.iter().all(|owner| owner["kind"] == "Job"),
        "{owners:?}"
    );
    let spec = &pod["spec"];
    ensure!(spec["initContainers"].is_null(), "{spec:#}");
    let volumes = spec["volumes"].as_array().context("it has volumes")?;
    ensure!(
        volumes
            .iter()
            .all(|volume| volume["persistentVolumeClaim"]["readOnly"] == true
                || volume["emptyDir"].is_object()),
        "{volumes:?}"
    );
    ensure!(
        spec["activeDeadlineSeconds"]
            .as_u64()
            .is_some_and(|seconds| seconds <= 3600 + 120),
        "{spec:#}"
    );
    Ok(())
}
