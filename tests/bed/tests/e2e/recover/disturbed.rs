//! `galera recover` with interference: another client scales the set, started servers are killed,
//! or helper pods are refused. There is never a second primary component, and no acknowledged row
//! is lost.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use bed::images::UpgradePair;
use bed::testing::cluster::{PodInfo, WsrepStatus};
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::wait_until;
use bed::testing::writers::{WriteReport, WriteTarget, Writers};
use serde_json::{Value, json};

use crate::grastate::outage;
use crate::operations::{get_stateful_set, run_expecting_exit, wait_for_cluster_state};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::upgrade::{LONG_POD_TIMEOUT_FLAG, ensure_member_images};

use super::rows::{RECOVER_ARGS, generation_and_pod_uids};
use super::{RecoveryRun, ensure_fully_recovered, run_recovery_command};

/// Kills all servers while clients are writing, and runs `work` to recover the cluster. The servers
/// cannot recover by themselves, because their `gvwstate.dat` is deleted. Afterwards it checks that
/// no acknowledged row is lost.
pub(super) fn crash_and_recover_under_load(
    stage: &TestStage,
    work: impl FnOnce() -> Result<RecoveryRun>,
) -> Result<(RecoveryRun, WriteReport)> {
    let history = stage.wsrep_status(0)?.state_uuid;
    let writers = Writers::start(
        &stage.cluster,
        &WriteTarget::Any,
        3,
        &stage.artifacts_folder.join("acknowledged"),
    )?;
    thread::sleep(Duration::from_secs(3));
    outage::kill_without_saved_view(stage, &[0, 1, 2])?;
    thread::sleep(Duration::from_secs(5));
    let recovered = work()?;
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT * 3)?;
    let written = writers.stop()?;
    ensure_fully_recovered(stage, &history)?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    eprintln!(
        "         {} rows, {:.1} s, {}",
        written.acknowledged.row_count(),
        recovered.duration.as_secs_f32(),
        recovered.summary_line()
    );
    Ok((recovered, written))
}

pub(super) fn record_recovery_result(
    stage: &TestStage,
    fault: &str,
    did: &str,
    (recovered, written): &(RecoveryRun, WriteReport),
) -> Result<()> {
    stage.record_result(TrialRecord {
        fault: fault.to_owned(),
        plugin_actions: did.to_owned(),
        duration: Some(recovered.duration),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// Runs the plugin, and `disturb` as soon as `is_so` holds.
fn meanwhile(
    stage: &TestStage,
    args: &[&str],
    is_so: impl Fn(&Value, &[String]) -> bool,
    disturb: impl FnOnce() -> Result<()>,
) -> Result<RecoveryRun> {
    thread::scope(|scope| {
        let recovery = scope.spawn(|| run_recovery_command(stage, args));
        let in_the_middle =
            |set: &Value, pods: &[String]| recovery.is_finished() || is_so(set, pods);
        let disturbance = wait_for_cluster_state(stage, in_the_middle).and_then(|()| disturb());
        let ended = recovery
            .join()
            .map_err(|_| anyhow!("the recovery panicked"))??;
        disturbance.with_context(|| ended.describe_run())?;
        Ok(ended)
    })
}

pub(super) fn find_bootstrap_pod(pods: &[String]) -> Option<String> {
    pods.iter().find(|pod| pod.ends_with("-bootstrap")).cloned()
}

pub(super) fn scale_with_kubectl(stage: &TestStage, replicas: u32) -> Result<()> {
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", &format!("--replicas={replicas}")])
        .map(drop)
}

/// Checks that every server in a primary component is in the same one as the bootstrap node.
/// Returns `None` if the bootstrap node cannot be queried yet.
pub(super) fn ensure_no_split_brain(stage: &TestStage, bootstrap_node: &str) -> Result<Option<()>> {
    let ask = |pod: &PodInfo| {
        stage
            .cluster
            .connect(pod)
            .and_then(|mut server| WsrepStatus::query(&mut server))
            .ok()
    };
    let Some(first) = ask(&stage.cluster.pod_named(bootstrap_node)?) else {
        return Ok(None);
    };
    for pod in stage
        .cluster
        .pods()?
        .into_iter()
        .filter(|pod| pod.name != bootstrap_node)
    {
        let Some(wsrep) = ask(&pod).filter(|wsrep| wsrep.cluster_status == "Primary") else {
            continue;
        };
        let together = wsrep.state_uuid == first.state_uuid && wsrep.cluster_size > 1;
        ensure!(
            together,
            "{}: {wsrep:?}, {bootstrap_node}: {first:?}",
            pod.name
        );
    }
    Ok(Some(()))
}

/// Another client sets `replicas: 3`, once while no server runs and once while only the bootstrap
/// node runs.
pub fn scaled_from_outside(stage: &TestStage) -> Result<()> {
    let seen = crash_and_recover_under_load(stage, || {
        let stopped = |set: &Value, _: &[String]| set["spec"]["replicas"] == 0;
        let refused = meanwhile(stage, &RECOVER_ARGS, stopped, || {
            scale_with_kubectl(stage, 3)
        })?;
        refused.ensure_refused("MDB712")?;
        ensure!(
            find_bootstrap_pod(&crate::operations::list_server_pod_names(stage)?).is_none(),
            "there may be two clusters\n{}",
            refused.describe_run()
        );
        run_recovery_command(stage, &["operation", "abort", "-y"])?.ensure_outcome(0, "aborted")?;
        let bootstraps = |_: &Value, pods: &[String]| find_bootstrap_pod(pods).is_some();
        let refused = meanwhile(stage, &RECOVER_ARGS, bootstraps, || {
            scale_with_kubectl(stage, 3)
        })?;
        refused.ensure_refused("MDB712")?;
        let first = find_bootstrap_pod(&crate::operations::list_server_pod_names(stage)?)
            .context("the bootstrap node is gone")?;
        wait_until("the bootstrap node responds", DEFAULT_WAIT_TIMEOUT, || {
            ensure_no_split_brain(stage, &first)?.context("it does not")
        })?;
        for _ in 0..20 {
            ensure_no_split_brain(stage, &first)?;
            thread::sleep(Duration::from_secs(1));
        }
        let told = refused.describe_run();
        ensure!(
            told.contains("--replicas=0") && told.contains("operation resume"),
            "it does not name the next commands: {told}"
        );
        scale_with_kubectl(stage, 0)?;
        wait_until(
            "the joiners have left again",
            DEFAULT_WAIT_TIMEOUT * 2,
            || {
                let pods = stage.cluster.pods()?;
                ensure!(pods.iter().all(|pod| pod.name == first), "{pods:?}");
                Ok(())
            },
        )?;
        let resumed = run_recovery_command(stage, &["operation", "resume", "-y"])?;
        resumed.ensure_outcome(0, "done")?;
        Ok(resumed)
    })?;
    let claim = format!("pvc/{}-db-3", stage.cluster.shape.layout().claim_name);
    stage
        .cluster
        .kubectl(&["delete", &claim, "--ignore-not-found"])?;
    let did = "stopped there both times and overwrote nothing; never a second primary component; whole after `operation resume`";
    record_recovery_result(
        stage,
        "all killed; somebody sets replicas to 3 before the election, and beside the bootstrap node",
        did,
        &seen,
    )
}

/// The bootstrap node is killed before a member has joined it, and the plugin checks everything
/// again.
pub fn bootstrap_node_killed(stage: &TestStage) -> Result<()> {
    let seen = crash_and_recover_under_load(stage, || {
        let bootstraps = |_: &Value, pods: &[String]| find_bootstrap_pod(pods).is_some();
        let recovered = meanwhile(stage, &RECOVER_ARGS, bootstraps, || {
            let first = find_bootstrap_pod(&crate::operations::list_server_pod_names(stage)?)
                .context("there is no bootstrap node")?;
            wait_until("its server runs", DEFAULT_WAIT_TIMEOUT, || {
                stage.faults.kill_server(&stage.cluster.pod_named(&first)?)
            })
            .map(drop)
        })?;
        recovered.ensure_outcome(0, "done")?;
        Ok(recovered)
    })?;
    let did = "read and elected anew, and founded it again";
    record_recovery_result(
        stage,
        "all killed; the server that founds the cluster is killed before anybody has joined",
        did,
        &seen,
    )
}

/// The bootstrap node is evicted after the first member has joined: that member keeps the cluster
/// running.
pub fn bootstrap_node_evicted(stage: &TestStage) -> Result<()> {
    let seen = crash_and_recover_under_load(stage, || {
        let joined = |set: &Value, pods: &[String]| {
            find_bootstrap_pod(pods).is_some()
                && set["spec"]["replicas"] != 0
                && set["status"]["readyReplicas"].as_u64() > Some(0)
        };
        let recovered = meanwhile(stage, &RECOVER_ARGS, joined, || {
            let first = find_bootstrap_pod(&crate::operations::list_server_pod_names(stage)?)
                .context("there is no bootstrap node")?;
            evict(stage, &first)
        })?;
        recovered.ensure_outcome(0, "done")?;
        Ok(recovered)
    })?;
    let did = "who had joined carried the cluster; the others joined it";
    record_recovery_result(
        stage,
        "all killed; the pod that founds the cluster is evicted when one has joined",
        did,
        &seen,
    )
}

fn evict(stage: &TestStage, pod: &str) -> Result<()> {
    let eviction = json!({
        "apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod, "namespace": stage.cluster.namespace},
    });
    let file = stage.artifacts_folder.join("eviction.json");
    std::fs::write(&file, eviction.to_string())?;
    let path = format!(
        "/api/v1/namespaces/{}/pods/{pod}/eviction",
        stage.cluster.namespace
    );
    // The budget allows one pod to be unavailable, and the two others do not exist.
    let budget = stage.cluster.get_object("pdb/db")?;
    stage.cluster.kubectl(&["delete", "pdb", "db"])?;
    let evicted =
        stage
            .cluster
            .kubectl(&["create", "--raw", &path, "-f", &file.display().to_string()]);
    let again = json!({
        "apiVersion": budget["apiVersion"], "kind": budget["kind"], "metadata": {"name": "db"}, "spec": budget["spec"],
    });
    stage.cluster.apply(&[again])?;
    evicted.map(drop)
}

/// A quota, and an admission policy, refuse helper pods: the plugin finds this out before it stops
/// anything.
pub fn helpers_refused(stage: &TestStage) -> Result<()> {
    let seen = crash_and_recover_under_load(stage, || {
        let before = generation_and_pod_uids(stage)?;
        let refused_as = |words: &str| -> Result<()> {
            let refused = run_recovery_command(stage, &RECOVER_ARGS)?;
            let right = refused.output.code != Some(0) && refused.describe_run().contains(words);
            ensure!(
                right,
                "a refusal that says {words} was expected:\n{}",
                refused.describe_run()
            );
            ensure!(
                generation_and_pod_uids(stage)? == before,
                "it has changed something:\n{}",
                refused.describe_run()
            );
            let journal = stage
                .cluster
                .get_object("configmap/kubectl-mariadb.db")
                .unwrap_or_default();
            ensure!(
                journal["data"]["current"].is_null(),
                "an operation has begun: {journal:#}"
            );
            eprintln!("         {}", refused.summary_line());
            Ok(())
        };
        let quota = json!({
            "apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "tight"}, "spec": {"hard": {"pods": "3"}},
        });
        stage.cluster.apply(&[quota])?;
        wait_until("the quota counts", DEFAULT_WAIT_TIMEOUT, || {
            let used =
                stage.cluster.get_object("resourcequota/tight")?["status"]["used"]["pods"].clone();
            ensure!(used == "3", "used: {used}");
            Ok(())
        })?;
        let by_quota = refused_as("exceeded quota: tight");
        stage
            .cluster
            .kubectl(&["delete", "resourcequota", "tight"])?;
        by_quota?;
        let policy = policy(stage);
        stage.cluster.apply(&policy)?;
        let by_policy = wait_until("the policy is in force", DEFAULT_WAIT_TIMEOUT * 3, || {
            refused_as("no helpers here")
        });
        for kind in [
            "validatingadmissionpolicybinding",
            "validatingadmissionpolicy",
        ] {
            stage.cluster.kubectl(&[
                "delete",
                kind,
                &format!("{}-helpers", stage.cluster.namespace),
            ])?;
        }
        by_policy?;
        let recovered = run_recovery_command(stage, &RECOVER_ARGS)?;
        recovered.ensure_outcome(0, "done")?;
        Ok(recovered)
    })?;
    let did = "said so before anything was stopped, both times; whole when neither was in the way";
    record_recovery_result(
        stage,
        "all killed; a quota, and then an admission policy, refuse helper pods",
        did,
        &seen,
    )
}

fn policy(stage: &TestStage) -> [Value; 2] {
    let name = format!("{}-helpers", stage.cluster.namespace);
    [
        json!({
            "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy", "metadata": {"name": name},
            "spec": {
                "matchConstraints": {"resourceRules": [
                    {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]},
                ]},
                "validations": [{
                    "expression": "!('kubectl-mariadb/helper' in object.metadata.?labels.orValue({}))", "message": "no helpers here",
                }],
            },
        }),
        json!({
            "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicyBinding", "metadata": {"name": name},
            "spec": {
                "policyName": name, "validationActions": ["Deny"],
                "matchResources": {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": stage.cluster.namespace}}},
            },
        }),
    ]
}

/// A set that deletes the PVCs of removed pods: the PVCs are kept, and so is the policy.
pub fn when_scaled_delete(stage: &TestStage) -> Result<()> {
    let policy = |when: &str| {
        let patch = json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": when}}})
            .to_string();
        stage
            .cluster
            .kubectl(&["patch", "statefulset", "db", "-p", &patch])
            .map(drop)
    };
    let claims = || {
        stage
            .cluster
            .kubectl(&["get", "pvc", "-o", "jsonpath={.items[*].metadata.uid}"])
    };
    policy("Delete")?;
    let before = claims()?;
    let seen = crash_and_recover_under_load(stage, || {
        let recovered = run_recovery_command(stage, &RECOVER_ARGS)?;
        recovered.ensure_outcome(0, "done")?;
        Ok(recovered)
    })?;
    ensure!(
        claims()? == before,
        "other claims: {before} and {}",
        claims()?
    );
    let now =
        get_stateful_set(stage)?["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"]
            .clone();
    ensure!(now == "Delete", "whenScaled is {now}");
    policy("Retain")?;
    let did = "kept every volume, and the policy";
    record_recovery_result(
        stage,
        "all killed; whenScaled of the set is Delete",
        did,
        &seen,
    )
}

/// All die while an upgrade is paused at a partition. A set that is scaled to 0 forgets its older
/// revision, and the recovery has to bring it back.
pub fn paused_partition(stage: &TestStage) -> Result<()> {
    let UpgradePair { newest, other } = &stage.upgrade_images;
    run_expecting_exit(
        stage,
        &[
            "upgrade",
            "db",
            "--image",
            &other.image,
            "--partition",
            "2",
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    let versions = [newest, newest, other];
    ensure_member_images(stage, versions)?;
    let seen = crash_and_recover_under_load(stage, || {
        let recovered = run_recovery_command(stage, &RECOVER_ARGS)?;
        recovered.ensure_outcome(0, "done")?;
        Ok(recovered)
    })?;
    ensure_member_images(stage, versions)?;
    run_expecting_exit(
        stage,
        &[
            "upgrade",
            "db",
            "--image",
            &newest.image,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    let did = "recovered, each member with the image that it had";
    record_recovery_result(
        stage,
        "all killed while an upgrade is paused at partition 2",
        did,
        &seen,
    )
}

/// Row 21: the bootstrap option was left in the pod template. The next server that starts would
/// bootstrap a second cluster.
pub fn switch_left(stage: &TestStage) -> Result<()> {
    let held = json!({"spec": {"updateStrategy": {"rollingUpdate": {"partition": 3}}}}).to_string();
    stage
        .cluster
        .kubectl(&["patch", "statefulset", "db", "-p", &held])?;
    let change = |operation: Value| {
        let patch = json!([operation]).to_string();
        stage
            .cluster
            .kubectl(&["patch", "statefulset", "db", "--type=json", "-p", &patch])
            .map(drop)
    };
    let path = "/spec/template/spec/containers/0/args";
    change(json!({"op": "add", "path": path, "value": ["--wsrep-new-cluster"]}))?;
    let began = Instant::now();
    let mut refused = String::new();
    let seen = crash_and_recover_under_load(stage, || {
        let before = generation_and_pod_uids(stage)?;
        let stopped = run_recovery_command(stage, &RECOVER_ARGS)?;
        ensure!(
            stopped.output.code == Some(5)
                && stopped.describe_run().contains("--wsrep-new-cluster"),
            "{}",
            stopped.describe_run()
        );
        ensure!(
            generation_and_pod_uids(stage)? == before,
            "it has changed something:\n{}",
            stopped.describe_run()
        );
        refused = format!(
            "{} after {:.0} s",
            stopped.summary_line(),
            began.elapsed().as_secs_f32()
        );
        change(json!({"op": "remove", "path": path}))?;
        let recovered = run_recovery_command(stage, &RECOVER_ARGS)?;
        recovered.ensure_outcome(0, "done")?;
        Ok(recovered)
    })?;
    let open = json!({"spec": {"updateStrategy": {"rollingUpdate": {"partition": 0}}}}).to_string();
    stage
        .cluster
        .kubectl(&["patch", "statefulset", "db", "-p", &open])?;
    let did = format!("{refused}; whole when the switch was gone");
    record_recovery_result(
        stage,
        "all killed, and the pod template has --wsrep-new-cluster",
        &did,
        &seen,
    )
}

/// Row 36: one member has the weight of the majority, and still runs. No member is forced to be
/// primary; the others join it.
pub fn heavy_member(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    let uid = stage.cluster.pod(0)?.uid;
    weigh(stage, 3)?;
    let writers = Writers::start(
        &stage.cluster,
        &WriteTarget::Pod(0),
        3,
        &stage.artifacts_folder.join("acknowledged"),
    )?;
    thread::sleep(Duration::from_secs(3));
    outage::kill_without_saved_view(stage, &[1, 2])?;
    let recovered = run_recovery_command(stage, &RECOVER_ARGS)?;
    recovered.ensure_exit_code(0)?;
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT * 3)?;
    let written = writers.stop()?;
    ensure!(
        stage.cluster.pod(0)?.uid == uid,
        "the surviving member was restarted"
    );
    weigh(stage, 1)?;
    ensure_fully_recovered(stage, &history)?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    let did = format!("forced nothing; {}", recovered.summary_line());
    record_recovery_result(
        stage,
        "two of three members die, and the third has pc.weight 3",
        &did,
        &(recovered, written),
    )
}

/// Sets the weight of db-0; 11.8 has a variable for each option of the provider.
fn weigh(stage: &TestStage, weight: u8) -> Result<()> {
    let options = stage.cluster.sql(
        0,
        &format!("SET GLOBAL wsrep_provider_options='pc.weight={weight}'"),
    );
    options
        .or_else(|_| {
            stage
                .cluster
                .sql(0, &format!("SET GLOBAL wsrep_provider_pc_weight={weight}"))
        })
        .map(drop)
}
