//! `galera grastate` on data directories that real servers left: the election, or the refusal, is
//! correct, and no object of the plugin stays in the cluster.

pub mod helpers;
pub mod operator;
pub mod outage;
pub mod volumes;

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bed::testing::run::{ProcessOutput, wait_until};
use bed::testing::shape::ManifestSource;
use serde_json::{Value, json};

use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::status::operator::{OPERATOR_RECOVERY_TIMEOUT, resume_operator, suspend_operator};

/// The time limit for `galera grastate`. It allows for helper pods that run one after the other on
/// a busy machine.
const GRASTATE_TIMEOUT: Duration = Duration::from_secs(240);

/// The exit code and the JSON output of one run of `galera grastate`.
pub struct GrastateRun {
    pub exit_code: i32,
    pub document: Value,
    output: ProcessOutput,
}

/// Runs `galera grastate … -o json`.
pub fn run_grastate(stage: &TestStage, more: &[&str]) -> Result<GrastateRun> {
    let args = [
        &[
            "galera",
            "grastate",
            "db",
            "-n",
            &stage.cluster.namespace,
            "--pod-timeout=15s",
            "-o",
            "json",
        ],
        more,
    ]
    .concat();
    let output = stage.plugin.run_within(&args, GRASTATE_TIMEOUT)?;
    let exit_code = output.code.context("ended by a signal")?;
    let document = serde_json::from_str(&output.stdout).with_context(|| {
        format!(
            "exit {exit_code} and no document: {}{}",
            output.stdout, output.stderr
        )
    })?;
    Ok(GrastateRun {
        exit_code,
        document,
        output,
    })
}

impl GrastateRun {
    /// Returns the pod that was elected for the bootstrap. Fails unless a pod was elected without
    /// data loss.
    pub fn elected_pod(&self) -> Result<&str> {
        let pod = self.document["election"]["pod"].as_str();
        match pod.filter(|_| self.exit_code == 0) {
            Some(pod) => Ok(pod),
            None => bail!("no member is elected:\n{}", self.describe_run()),
        }
    }

    pub fn member_json(&self, ordinal: u32) -> Result<&Value> {
        let name = format!("db-{ordinal}");
        let mut members = self.document["members"].as_array().into_iter().flatten();
        members
            .find(|member| member["name"] == name.as_str())
            .with_context(|| format!("no {name}:\n{}", self.describe_run()))
    }

    /// Returns the pod that mariadb-operator would bootstrap from, and whether the plugin elects a
    /// different one. The pod is `None` if only the operator's own recovery could determine it.
    pub fn operator_choice(&self) -> Result<(Option<&str>, bool)> {
        let choice = &self.document["operator"];
        let differs = choice["differs"].as_bool();
        Ok((
            choice["pod"].as_str(),
            differs
                .with_context(|| format!("no choice of the operator:\n{}", self.describe_run()))?,
        ))
    }

    /// Returns a member's seqno, and where it was read from, such as `grastate` or `recovery`.
    pub fn seqno_and_source(&self, ordinal: u32) -> Result<(u64, &str)> {
        let position = &self.member_json(ordinal)?["position"];
        let seqno = position["seqno"]
            .as_str()
            .and_then(|seqno| seqno.parse().ok());
        let known = seqno.zip(position["from"].as_str());
        known.with_context(|| format!("db-{ordinal} has no position:\n{}", self.describe_run()))
    }

    pub fn ensure_refused(&self, exit: i32, reason: &str) -> Result<()> {
        let mut reasons = self.document["election"]["reasons"]
            .as_array()
            .into_iter()
            .flatten();
        let named = reasons.any(|one| one["reason"] == reason);
        ensure!(
            self.exit_code == exit && named,
            "exit {exit} for {reason} was expected:\n{}",
            self.describe_run()
        );
        Ok(())
    }

    /// Returns the command's message about the election, for the test report.
    pub fn election_message(&self) -> String {
        format!(
            "`galera grastate`: {}",
            self.document["election"]["message"]
                .as_str()
                .unwrap_or_default()
        )
    }

    pub fn describe_run(&self) -> String {
        format!(
            "exit {}\n{:#}\n{}",
            self.exit_code, self.document, self.output.stderr
        )
    }
}

/// Fails if a helper Job or a helper pod of the plugin still exists.
pub fn ensure_no_helpers_remain(stage: &TestStage) -> Result<()> {
    let left = stage.cluster.kubectl(&[
        "get",
        "jobs,pods",
        "-l",
        "kubectl-mariadb/helper",
        "-o",
        "name",
    ])?;
    ensure!(left.trim().is_empty(), "left: {left}");
    Ok(())
}

/// Suspends mariadb-operator if it manages the cluster, so that it starts no member while files are
/// read.
pub fn suspend_operator_if_present(stage: &TestStage) -> Result<()> {
    if stage.cluster.shape.source == ManifestSource::Operator {
        suspend_operator(stage)
    } else {
        Ok(())
    }
}

/// Stops the members one at a time, ending with db-0, even if the StatefulSet manages its pods in
/// parallel.
pub fn stop_members_in_order(stage: &TestStage) -> Result<()> {
    suspend_operator_if_present(stage)?;
    for count in (0..3).rev() {
        stage
            .cluster
            .kubectl(&["scale", "statefulset/db", &format!("--replicas={count}")])?;
        wait_until("the next member has stopped", DEFAULT_WAIT_TIMEOUT, || {
            let pods = stage.cluster.pods()?;
            ensure!(pods.len() == count, "{} pods are there", pods.len());
            Ok(())
        })?;
    }
    Ok(())
}

/// Scales the StatefulSet to 0, and deletes the pods that remain. With `OrderedReady`, the
/// controller stops deleting at the first pod that is not Ready.
pub fn scale_to_zero(stage: &TestStage) -> Result<()> {
    suspend_operator_if_present(stage)?;
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=0"])?;
    let mut rounds = 0;
    wait_until("all pods are gone", DEFAULT_WAIT_TIMEOUT * 3, || {
        let pods = stage.cluster.pods()?;
        rounds += 1;
        // Pods that can stop by themselves get time to stop in order.
        if rounds % 40 == 0 || pods.iter().all(|pod| !pod.is_ready) {
            let names: Vec<&str> = pods.iter().map(|pod| pod.name.as_str()).collect();
            if !names.is_empty() {
                stage
                    .faults
                    .delete_pods(&stage.cluster.namespace, &names)
                    .ok();
            }
        }
        ensure!(pods.is_empty(), "{} pods are there", pods.len());
        Ok(())
    })
    .map(drop)
}

/// Scales the StatefulSet back to 3 replicas, and waits until the cluster is healthy. The start
/// script bootstraps the member that is marked as safe, or else mariadb-operator recovers the
/// cluster.
pub fn scale_up_and_wait_healthy(stage: &TestStage) -> Result<()> {
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=3"])?;
    if stage.cluster.shape.source == ManifestSource::Operator {
        resume_operator(stage)?;
    }
    stage
        .cluster
        .wait_healthy(OPERATOR_RECOVERY_TIMEOUT)
        .map(drop)
}

/// Runs a shell script in the data directory of a member that has no pod, and returns the script's
/// output.
pub fn run_script_on_volume(stage: &TestStage, ordinal: u32, script: &str) -> Result<String> {
    let name = format!("trial-{ordinal}");
    let layout = stage.cluster.shape.layout();
    let mount = if layout.datadir.starts_with("/bitnami/") {
        "/bitnami/mariadb"
    } else {
        layout.datadir
    };
    let script = format!("cd {}; {script}", layout.datadir);
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
        "spec": {
            "restartPolicy": "Never", "terminationGracePeriodSeconds": 1,
            "containers": [{
                "name": "trial", "image": format!("bed.local/mariadb:{}", stage.cluster.shape.version), "imagePullPolicy": "IfNotPresent",
                "command": ["bash", "-ec", script], "volumeMounts": [{"name": "data", "mountPath": mount}],
            }],
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": format!("{}-db-{ordinal}", layout.claim_name)}}],
        },
    });
    stage.cluster.apply(&[pod])?;
    wait_until("the script is done", DEFAULT_WAIT_TIMEOUT, || {
        let phase = stage.cluster.get_object(&format!("pod/{name}"))?["status"]["phase"].clone();
        ensure!(phase == "Succeeded", "it is {phase}");
        Ok(())
    })?;
    let said = stage.cluster.kubectl(&["logs", &name])?;
    stage
        .cluster
        .kubectl(&["delete", "pod", &name, "--wait=true"])?;
    Ok(said)
}
