//! Clusters of mariadb-operator: helper pods contain no part of its pods that they do not need, and
//! it starts the predicted member.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::stage::TestStage;

use super::helpers::list_helper_pods;
use super::outage::{check_election_after_clean_stop, check_election_after_crash};
use super::{scale_up_and_wait_healthy, stop_members_in_order};

/// Row 4: the operator starts the member that stopped last at once, and the plugin elects the same
/// one.
pub fn clean_stop(stage: &TestStage) -> Result<()> {
    stop_members_in_order(stage)?;
    let seen = check_election_after_clean_stop(stage)?;
    ensure!(
        seen.operator_choice()? == (Some("db-0"), false),
        "{}",
        seen.describe_run()
    );
    scale_up_and_wait_healthy(stage)?;
    has_started(stage, "db-0")?;
    stage.record_message("a clean stop in order", &seen.election_message())
}

/// Rows 2 and 6: the operator recovers positions by itself, and takes the higher ordinal among
/// equals.
pub fn crash(stage: &TestStage) -> Result<()> {
    let seen = recovery_keeps_to_the_data(stage)?;
    ensure!(seen == (Some("db-1".to_owned()), false), "{seen:?}");
    scale_up_and_wait_healthy(stage)?;
    has_started(stage, "db-1")
}

/// The same without waiting for the operator's own recovery, which takes minutes: only the
/// prediction.
pub fn crash_at_rest(stage: &TestStage) -> Result<()> {
    let seen = recovery_keeps_to_the_data(stage)?;
    ensure!(seen == (Some("db-1".to_owned()), false), "{seen:?}");
    Ok(())
}

/// No helper pod has the operator's init container, agent or token, or can write to its
/// configuration.
fn recovery_keeps_to_the_data(stage: &TestStage) -> Result<(Option<String>, bool)> {
    let (seen, pods) = watching(stage, || check_election_after_crash(stage))?;
    for kind in ["inspect", "recover"] {
        let all = pods
            .values()
            .filter(|pod| pod["metadata"]["labels"]["kubectl-mariadb/helper"] == kind);
        ensure!(
            all.count() > 0,
            "no pod to {kind} was seen: {:?}",
            pods.keys()
        );
    }
    for (name, pod) in &pods {
        let spec = &pod["spec"];
        let containers = spec["containers"].as_array().context("it has containers")?;
        ensure!(
            containers.len() == 1 && spec["initContainers"].is_null(),
            "{name}: {spec:#}"
        );
        ensure!(
            !spec.to_string().contains("serviceAccountToken"),
            "{name} carries a token: {spec:#}"
        );
        let volumes = spec["volumes"].as_array().context("it has volumes")?;
        let config = volumes
            .iter()
            .find(|volume| volume["name"] == "galera")
            .context("it has the volume of configuration")?;
        let mut mounts = containers[0]["volumeMounts"]
            .as_array()
            .into_iter()
            .flatten();
        let written = mounts.any(|mount| mount["name"] == "galera" && mount["readOnly"] != true);
        ensure!(
            !written || config["persistentVolumeClaim"]["readOnly"] == true,
            "{name} may write to {config}"
        );
    }
    let (pod, differs) = seen.operator_choice()?;
    Ok((pod.map(str::to_owned), differs))
}

/// Runs `work`. Returns its result, and every helper pod that existed meanwhile, by name.
fn watching<T>(
    stage: &TestStage,
    work: impl FnOnce() -> Result<T>,
) -> Result<(T, BTreeMap<String, Value>)> {
    let done = AtomicBool::new(false);
    thread::scope(|scope| {
        let watcher = scope.spawn(|| {
            let mut seen = BTreeMap::new();
            while !done.load(Ordering::Relaxed) {
                for pod in list_helper_pods(stage).unwrap_or_default() {
                    seen.insert(
                        pod["metadata"]["name"]
                            .as_str()
                            .unwrap_or_default()
                            .to_owned(),
                        pod,
                    );
                }
                thread::sleep(Duration::from_millis(100));
            }
            seen
        });
        let result = work();
        done.store(true, Ordering::Relaxed);
        let seen = watcher.join().ok().context("the watcher panicked")?;
        Ok((result?, seen))
    })
}

/// The member that the operator's own recovery bootstrapped is `pod`.
fn has_started(stage: &TestStage, pod: &str) -> Result<()> {
    let recovery = stage.cluster.get_object("mariadb/db")?["status"]["galeraRecovery"].clone();
    ensure!(
        recovery["bootstrap"]["pod"] == pod,
        "{pod} was predicted, and the recovery was {recovery:#}"
    );
    Ok(())
}
