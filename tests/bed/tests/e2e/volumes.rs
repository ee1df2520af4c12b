//! `pvc …` on volumes that real servers left, and on file systems that really grow.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bed::testing::oracle;
use bed::testing::run::{ProcessOutput, checked_stdout, wait_until};
use bed::testing::writers::{WriteTarget, Writers};
use mysql::prelude::Queryable;
use serde_json::Value;

use crate::grastate::{ensure_no_helpers_remain, run_script_on_volume};
use crate::rebuild::run_and_kill_when;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

/// Two checks, helper pods one after the other, and a heartbeat that must stand still: on a busy
/// machine.
const LIMIT: Duration = Duration::from_secs(300);

/// A state UUID of another cluster.
const FOREIGN: &str = "650ade90-e4f7-11f1-9ccc-d3c02d18f50e";

fn plugin(stage: &TestStage, args: &[&str], exit: i32) -> Result<ProcessOutput> {
    let args = [args, &["-n", &stage.cluster.namespace, "--pod-timeout=15s"]].concat();
    let ended = stage.plugin.run_within(&args, LIMIT)?;
    ensure!(
        ended.code == Some(exit),
        "{args:?}: exit {:?}\n{}{}",
        ended.code,
        ended.stdout,
        ended.stderr
    );
    Ok(ended)
}

fn refused(stage: &TestStage, args: &[&str], code: &str) -> Result<ProcessOutput> {
    let before = claims(stage)?;
    let ended = plugin(stage, args, 5)?;
    ensure!(ended.stdout.contains(code), "no {code}: {}", ended.stdout);
    ensure!(
        claims(stage)? == before,
        "a claim was changed although it was refused"
    );
    ensure_no_helpers_remain(stage)?;
    Ok(ended)
}

/// The uid and the requested size of each PVC.
fn claims(stage: &TestStage) -> Result<BTreeMap<String, (String, String)>> {
    let list: Value = serde_json::from_str(&stage.cluster.kubectl(&["get", "pvc", "-o", "json"])?)?;
    let claim = |claim: &Value| {
        let text = |value: &Value| value.as_str().map(str::to_owned).context("a claim has it");
        let size = text(&claim["spec"]["resources"]["requests"]["storage"])?;
        Ok((
            text(&claim["metadata"]["name"])?,
            (text(&claim["metadata"]["uid"])?, size),
        ))
    };
    list["items"]
        .as_array()
        .into_iter()
        .flatten()
        .map(claim)
        .collect()
}

/// The verdict of `pvc list` on the volume of an ordinal.
fn verdict(stage: &TestStage, ordinal: u32, more: &[&str]) -> Result<Value> {
    let seen = plugin(
        stage,
        &[&["pvc", "list", "db", "-o", "json"], more].concat(),
        0,
    )?;
    let seen: Value = serde_json::from_str(&seen.stdout)?;
    let mut items = seen["items"].as_array().into_iter().flatten();
    let item = items.find(|item| item["ordinal"] == ordinal && item["position"] != "noData");
    item.cloned()
        .with_context(|| format!("no volume of db-{ordinal}: {seen:#}"))
}

/// Scales to 2 with kubectl, and waits until the other members are alone.
fn scale_in(stage: &TestStage) -> Result<()> {
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=2"])?;
    wait_until("db-2 is gone", DEFAULT_WAIT_TIMEOUT * 2, || {
        let pods = stage.cluster.pods()?.len();
        ensure!(pods == 2, "{pods} pods");
        Ok(())
    })?;
    two_are_well(stage)
}

fn two_are_well(stage: &TestStage) -> Result<()> {
    stage.wait_for_wsrep_status("both are Synced alone", &[0, 1], |wsrep| {
        wsrep.cluster_status == "Primary" && wsrep.cluster_size == 2 && wsrep.is_ready
    })?;
    wait_until("both are Ready", DEFAULT_WAIT_TIMEOUT, || {
        ensure!(
            stage.cluster.pods()?.iter().all(|pod| pod.is_ready),
            "one is not"
        );
        Ok(())
    })
    .map(drop)
}

const PRUNE: &[&str] = &["pvc", "prune", "db", "-y"];

/// A scale-in leaves a volume: it is listed, refused in every state in which it may be the best
/// copy, and only it is deleted.
pub fn pruned(stage: &TestStage) -> Result<()> {
    let all = stage.plugin.run_within(
        &["pvc", "list", "-A", "-o", "json", "--pod-timeout=15s"],
        LIMIT,
    )?;
    let all: Value = serde_json::from_str(&all.stdout)
        .with_context(|| format!("{}{}", all.stdout, all.stderr))?;
    let here = |item: &&Value| item["namespace"] == stage.cluster.namespace.as_str();
    let mine = all["items"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(here)
        .count();
    ensure!(mine == 3, "{mine} volumes of this namespace: {all:#}");
    let before = claims(stage)?;
    let claim = format!("{}-db-2", stage.cluster.shape.layout().claim_name);
    ensure!(
        verdict(stage, 2, &[])?["verdict"] == "inUse",
        "it is in use"
    );
    plugin(stage, PRUNE, 0)?;
    scale_in(stage)?;
    let unread = verdict(stage, 2, &[])?;
    ensure!(
        unread["verdict"] == "keep" && unread["position"].is_null(),
        "{unread:#}"
    );
    let read = verdict(stage, 2, &["--inspect", "-y"])?;
    let history = stage.wsrep_status(0)?.state_uuid;
    let position = read["position"].as_str().unwrap_or_default();
    ensure!(
        read["verdict"] == "mayGo" && position.starts_with(&format!("{history}:")),
        "{read:#}"
    );
    ensure_no_helpers_remain(stage)?;
    // A member that does not respond.
    let paused = stage
        .faults
        .pause_process(&stage.cluster.pod(1)?, "mariadbd")?;
    refused(stage, PRUNE, "MDB756")?;
    paused.heal()?;
    two_are_well(stage)?;
    // The volume has another history; the `--accept-data-loss` for it fits no other history.
    let saved = position.rsplit(':').next().unwrap_or_default().to_owned();
    write_state(stage, FOREIGN, "900000")?;
    let kept = refused(stage, PRUNE, "MDB757")?;
    ensure!(
        kept.stdout
            .contains(&format!("--accept-data-loss={claim}:{FOREIGN}:900000")),
        "{}",
        kept.stdout
    );
    // The volume is ahead of the others; then its position is unknown.
    write_state(stage, &history, "900000")?;
    let kept = refused(stage, PRUNE, "MDB757")?;
    ensure!(kept.stdout.contains("ahead"), "{}", kept.stdout);
    refused(
        stage,
        &[
            PRUNE,
            &[&format!("--accept-data-loss={claim}:{FOREIGN}:900000")],
        ]
        .concat(),
        "MDB757",
    )?;
    write_state(stage, &history, "-1")?;
    refused(stage, PRUNE, "MDB757")?;
    write_state(stage, &history, &saved)?;
    // No pod mounts the volume by now; the dry run deletes nothing.
    let shown = plugin(stage, &["pvc", "prune", "db", "--dry-run=server"], 0)?;
    ensure!(
        shown.stdout.contains("API server: accepted") && claims(stage)? == before,
        "{}",
        shown.stdout
    );
    let done = plugin(stage, PRUNE, 0)?;
    ensure!(
        done.stdout.contains("1 volume of db was deleted"),
        "{}",
        done.stdout
    );
    ensure_no_helpers_remain(stage)?;
    let after = claims(stage)?;
    let expected: BTreeMap<_, _> = before
        .into_iter()
        .filter(|(name, _)| !name.ends_with("-db-2"))
        .collect();
    ensure!(
        after == expected,
        "another claim is gone, or one is left: {after:?}"
    );
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=3"])?;
    stage
        .cluster
        .wait_healthy(DEFAULT_WAIT_TIMEOUT * 3)
        .map(drop)
}

/// Writes a state to `grastate.dat` on the volume of db-2.
fn write_state(stage: &TestStage, uuid: &str, seqno: &str) -> Result<()> {
    run_script_on_volume(stage, 2, &format!("sed -i -e 's/^uuid:.*/uuid:    {uuid}/' -e 's/^seqno:.*/seqno:   {seqno}/' grastate.dat"))
        .map(drop)
}

/// The plugin was killed while it stopped the cluster: no volume counts as left over until that
/// operation is finished or reverted.
pub fn unfinished(stage: &TestStage) -> Result<()> {
    scale_in(stage)?;
    run_and_kill_when(stage, &["stop", "db", "-y"], "it has begun", || {
        let journal = stage.cluster.get_object("configmap/kubectl-mariadb.db")?;
        ensure!(journal["data"]["current"].is_string(), "not yet");
        Ok(())
    })?;
    refused(stage, PRUNE, "MDB701")?;
    refused(
        stage,
        &["pvc", "expand", "db", "--size", "9Gi", "-y"],
        "MDB701",
    )?;
    plugin(stage, &["operation", "abort", "db", "-y"], 0)?;
    two_are_well(stage)?;
    plugin(stage, PRUNE, 0)?;
    ensure!(
        claims(stage)?.keys().all(|name| !name.ends_with("-db-2")),
        "it may go now"
    );
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=3"])?;
    stage
        .cluster
        .wait_healthy(DEFAULT_WAIT_TIMEOUT * 3)
        .map(drop)
}

/// Kills the plugin when its journal contains `state`, and resumes the operation.
fn killed_and_resumed(stage: &TestStage, args: &[&str], state: &str) -> Result<ProcessOutput> {
    run_and_kill_when(stage, args, state, || {
        let journal = stage.cluster.get_object("configmap/kubectl-mariadb.db")?;
        ensure!(
            journal["data"]["current"]
                .as_str()
                .is_some_and(|current| current.contains(state)),
            "not yet"
        );
        Ok(())
    })?;
    plugin(stage, &["operation", "resume", "db", "-y"], 0)
}

/// The plugin is killed during a prune and during an expansion, while clients write.
pub fn resumed(stage: &TestStage) -> Result<()> {
    let writers = Writers::start(
        &stage.cluster,
        &WriteTarget::Any,
        2,
        &stage.artifacts_folder.join("acknowledged"),
    )?;
    let expanded = killed_and_resumed(
        stage,
        &["pvc", "expand", "db", "--size", "2Gi", "-y"],
        "growing",
    )?;
    ensure!(
        expanded.stdout.contains("3 volumes of db have 2Gi now"),
        "{}",
        expanded.stdout
    );
    ensure!(
        file_system(stage, 2)? > 1700 << 10,
        "the last file system has not grown"
    );
    scale_in(stage)?;
    let pruned = killed_and_resumed(stage, PRUNE, "wouldDelete")?;
    ensure!(
        pruned.stdout.contains("1 volume of db was deleted") && claims(stage)?.len() == 2,
        "{}",
        pruned.stdout
    );
    ensure_no_helpers_remain(stage)?;
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=3"])?;
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT * 3)?;
    oracle::check_final_state(&stage.cluster, &writers.stop()?.acknowledged)
}

/// The StorageClass of these volumes does not allow expansion.
pub fn not_expanded(stage: &TestStage) -> Result<()> {
    refused(
        stage,
        &["pvc", "expand", "db", "--size", "2Gi", "-y"],
        "MDB758",
    )?;
    refused(
        stage,
        &["pvc", "expand", "db", "--size", "2Gi", "--dry-run=server"],
        "MDB758",
    )
    .map(drop)
}

/// File systems that really grow, while the servers run on them.
pub fn expanded(stage: &TestStage) -> Result<()> {
    let mut client = stage.cluster.connect_writer(&stage.cluster.pod(0)?)?;
    client.query_drop("CREATE OR REPLACE TABLE trial.large (id INT PRIMARY KEY)")?;
    client.query_drop("INSERT INTO trial.large SELECT seq FROM trial.seq_1_to_1000")?;
    let before = (0..3)
        .map(|ordinal| file_system(stage, ordinal))
        .collect::<Result<Vec<_>>>()?;
    let shown = plugin(
        stage,
        &["pvc", "expand", "db", "--size", "1Gi", "--dry-run=server"],
        0,
    )?;
    ensure!(
        shown.stdout.matches("API server: accepted").count() == 3,
        "{}",
        shown.stdout
    );
    let done = plugin(stage, &["pvc", "expand", "db", "--size", "1Gi", "-y"], 0)?;
    ensure!(
        done.stdout.contains("3 volumes of db have 1Gi now")
            && done.stdout.contains("claim template"),
        "{}",
        done.stdout
    );
    replace_stateful_set_as_printed(stage, &done.stdout)?;
    for (ordinal, before) in (0..).zip(before) {
        let after = file_system(stage, ordinal)?;
        ensure!(
            after > before + (200 << 10),
            "db-{ordinal}: {before} KiB, then {after} KiB"
        );
        let rows = stage
            .cluster
            .sql(ordinal, "SELECT COUNT(*) FROM trial.large")?;
        ensure!(rows == "1000", "db-{ordinal} has {rows} rows");
    }
    let again = plugin(stage, &["pvc", "expand", "db", "--size", "1024Mi", "-y"], 0)?;
    ensure!(
        again.stdout.starts_with("Every volume of db"),
        "{}",
        again.stdout
    );
    refused(
        stage,
        &["pvc", "expand", "db", "--size", "800Mi", "-y"],
        "MDB759",
    )?;
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT).map(drop)
}

/// Pastes the commands that `pvc expand` has printed into a shell. The claim template must have the
/// new size afterwards, and the pods must be the same.
fn replace_stateful_set_as_printed(stage: &TestStage, printed: &str) -> Result<()> {
    let pod_uids = || -> Result<Vec<String>> {
        Ok(stage
            .cluster
            .pods()?
            .into_iter()
            .map(|pod| pod.uid)
            .collect())
    };
    let uids_before = pod_uids()?;

    let kubectl = stage.cluster.bed.kubectl(&[]);
    let words = std::iter::once(kubectl.get_program()).chain(kubectl.get_args());
    let words: Vec<String> = words.map(|word| format!("'{}'", word.display())).collect();
    let mut script = vec![format!("kubectl() {{ {} \"$@\"; }}", words.join(" "))];
    let lines = printed
        .lines()
        .filter_map(|line| Some(line.split_once(" → ")?.1));
    script.extend(lines.map(str::to_owned));

    let mut shell = Command::new("sh");
    shell
        .args(["-ec", &script.join("\n")])
        .current_dir(&stage.artifacts_folder);
    checked_stdout(shell, "", DEFAULT_WAIT_TIMEOUT)?;

    let set = stage.cluster.get_object("statefulset/db")?;
    let requests = &set["spec"]["volumeClaimTemplates"][0]["spec"]["resources"]["requests"];
    ensure!(
        requests["storage"] == "1Gi",
        "the claim template requests {requests}"
    );
    wait_until(
        "the new StatefulSet has adopted its pods",
        DEFAULT_WAIT_TIMEOUT,
        || {
            let status = &stage.cluster.get_object("statefulset/db")?["status"];
            ensure!(status["readyReplicas"] == 3, "{status}");
            Ok(())
        },
    )?;
    ensure!(pod_uids()? == uids_before, "a pod was replaced");
    Ok(())
}

/// KiB of the file system of the data directory, as the pod sees it.
pub fn file_system(stage: &TestStage, ordinal: u32) -> Result<u64> {
    let ended = stage.cluster.exec(
        ordinal,
        &format!("df -kP {}", stage.cluster.shape.layout().datadir),
        "",
    )?;
    let size = ended
        .stdout
        .lines()
        .last()
        .and_then(|line| line.split_whitespace().nth(1)?.parse().ok());
    size.with_context(|| format!("df says {:?}", ended.stdout))
}
