//! `scale` while writers write: members are added and removed one at a time, volumes stay, and
//! every acknowledged row is there.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::process::Stdio;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::{ProcessOutput, wait_until};
use bed::testing::shape::ClusterKind;
use bed::testing::writers::{AcknowledgedRows, WriteTarget, Writers};
use serde_json::{Value, json};

use crate::grastate::{ensure_no_helpers_remain, run_script_on_volume};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

/// Two SSTs one after the other on a busy machine, after a check that the heartbeat of a dead
/// holder stands still.
const LIMIT: Duration = Duration::from_secs(550);

pub fn run_and_log_duration(stage: &TestStage, args: &[&str], exit: i32) -> Result<ProcessOutput> {
    let args = [args, &["-n", &stage.cluster.namespace, "--pod-timeout=15s"]].concat();
    let began = Instant::now();
    let ended = stage.plugin.run_within(&args, LIMIT)?;
    ensure!(
        ended.code == Some(exit),
        "{args:?}: exit {:?}\n{}{}",
        ended.code,
        ended.stdout,
        ended.stderr
    );
    eprintln!(
        "         {} in {:.1} s",
        args[..4.min(args.len())].join(" "),
        began.elapsed().as_secs_f32()
    );
    Ok(ended)
}

pub fn run_scale(
    stage: &TestStage,
    replicas: u32,
    more: &[&str],
    exit: i32,
) -> Result<ProcessOutput> {
    let ended = run_and_log_duration(
        stage,
        &[
            &["scale", "db", "--replicas", &replicas.to_string(), "-y"],
            more,
        ]
        .concat(),
        exit,
    )?;
    if exit == 0 {
        whole(stage, replicas)?;
    }
    Ok(ended)
}

/// Fails unless the plugin's stdout contains `words`, ignoring line breaks and repeated spaces.
pub fn ensure_stdout_contains(output: &ProcessOutput, words: &str) -> Result<()> {
    let told = output
        .stdout
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    ensure!(told.contains(words), "it does not say {words:?}: {told}");
    Ok(())
}

/// The cluster is healthy with this number of members, and no object of the plugin is left.
fn whole(stage: &TestStage, members: u32) -> Result<()> {
    stage
        .cluster
        .with_members(members)
        .wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    let journal = stage.cluster.get_object("configmap/kubectl-mariadb.db")?;
    ensure!(
        journal["data"]["current"].is_null(),
        "the journal is not closed: {journal:#}"
    );
    ensure_no_helpers_remain(stage)
}

fn claim(stage: &TestStage, ordinal: u32) -> String {
    format!(
        "pvc/{}-db-{ordinal}",
        stage.cluster.shape.layout().claim_name
    )
}

/// Returns the uid of a member's PVC. Fails if the PVC is being deleted, or has an owner with which
/// it would be deleted.
pub fn retained_pvc_uid(stage: &TestStage, ordinal: u32) -> Result<String> {
    let claim = stage.cluster.get_object(&claim(stage, ordinal))?;
    let metadata = &claim["metadata"];
    ensure!(
        metadata["deletionTimestamp"].is_null() && metadata["ownerReferences"].is_null(),
        "it goes: {metadata:#}"
    );
    metadata["uid"]
        .as_str()
        .map(str::to_owned)
        .context("a claim has a uid")
}

/// Deletes the PVCs of former members, so that the next test starts without them.
pub fn delete_pvcs(stage: &TestStage, ordinals: &[u32]) -> Result<()> {
    ordinals.iter().try_for_each(|ordinal| {
        stage
            .cluster
            .kubectl(&["delete", &claim(stage, *ordinal), "--wait=true"])
            .map(drop)
    })
}

/// Runs `work` while clients insert rows, and checks that each of the `members` servers has every
/// acknowledged row. Returns these rows, and how long `work` took.
pub fn run_under_load_and_verify(
    stage: &TestStage,
    target: &WriteTarget,
    members: u32,
    work: impl FnOnce() -> Result<()>,
) -> Result<(AcknowledgedRows, Duration)> {
    // A new replica applies with one thread what several writers write on the same two cores: it
    // would never catch up.
    let (writers, rest) = if stage.cluster.shape.kind == ClusterKind::Replication {
        (1, 4)
    } else {
        (3, 0)
    };
    let rest = Duration::from_millis(rest);
    let writers = Writers::start_with_delay(
        &stage.cluster,
        target,
        writers,
        rest,
        &stage.artifacts_folder.join("acknowledged"),
    )?;
    thread::sleep(Duration::from_secs(2));
    let began = Instant::now();
    work()?;
    let took = began.elapsed();
    thread::sleep(Duration::from_secs(2));
    let written = writers.stop()?;
    eprintln!(
        "         {} rows acknowledged, longest gap {:.1} s, {} errors",
        written.acknowledged.row_count(),
        written.longest_gap.as_secs_f32(),
        written.error_count
    );
    ensure!(
        written.acknowledged.row_count() > 100,
        "hardly a row was written: {written:?}"
    );
    oracle::check_final_state(&stage.cluster.with_members(members), &written.acknowledged)?;
    Ok((written.acknowledged, took))
}

pub fn record_scale_result(
    stage: &TestStage,
    fault: &str,
    did: &str,
    (acknowledged, took): &(AcknowledgedRows, Duration),
) -> Result<()> {
    stage.record_result(TrialRecord {
        fault: fault.to_owned(),
        plugin_actions: did.to_owned(),
        duration: Some(*took),
        acknowledged_rows: Some(acknowledged.row_count()),
    })
}

/// Row 22: 3→5→3→1→3→5→3. Volumes stay, are reused, and are then deleted and created again.
pub fn out_and_in(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    let uid = stage.cluster.pod(0)?.uid;
    let done = run_under_load_and_verify(stage, &WriteTarget::Any, 3, || {
        run_scale(stage, 5, &[], 0)?;
        let before = [retained_pvc_uid(stage, 3)?, retained_pvc_uid(stage, 4)?];
        ensure_stdout_contains(
            &run_scale(stage, 3, &["--current-replicas", "5"], 0)?,
            "the volumes of db-3, db-4 are kept",
        )?;
        ensure_stdout_contains(
            &run_scale(stage, 1, &[], 0)?,
            "the volumes of db-1, db-2, db-3, db-4 are kept",
        )?;
        ensure_stdout_contains(&run_scale(stage, 3, &[], 5)?, "MDB751")?;
        run_scale(stage, 3, &["--reuse-pvcs"], 0)?;
        ensure!(
            before == [retained_pvc_uid(stage, 3)?, retained_pvc_uid(stage, 4)?],
            "other volumes"
        );
        run_scale(stage, 5, &["--prune-pvcs"], 0)?;
        let after = [retained_pvc_uid(stage, 3)?, retained_pvc_uid(stage, 4)?];
        ensure!(
            before[0] != after[0] && before[1] != after[1],
            "the volumes are the old ones"
        );
        run_scale(stage, 3, &[], 0).map(drop)
    })?;
    ensure!(
        stage.cluster.pod(0)?.uid == uid && stage.wsrep_status(0)?.state_uuid == history,
        "db-0 was touched"
    );
    delete_pvcs(stage, &[3, 4])?;
    record_scale_result(
        stage,
        "none: 3 to 5 to 3 to 1 to 3 to 5 to 3 members, while writers write",
        "one member at a time",
        &done,
    )
}

/// Row 23: a volume with more transactions than the members is named, and not deleted.
pub fn stale_volumes(stage: &TestStage) -> Result<()> {
    run_scale(stage, 4, &[], 0)?;
    run_scale(stage, 3, &[], 0)?;
    let before = retained_pvc_uid(stage, 3)?;
    let abort = || run_and_log_duration(stage, &["operation", "abort", "db", "-y"], 0).map(drop);
    run_script_on_volume(
        stage,
        3,
        "cp grastate.dat grastate.kept; sed -i 's/^seqno:.*/seqno:   900000000/' grastate.dat",
    )?;
    for flag in ["--reuse-pvcs", "--prune-pvcs"] {
        ensure_stdout_contains(&run_scale(stage, 4, &[flag], 5)?, "MDB753")?;
        abort()?;
    }
    run_script_on_volume(
        stage,
        3,
        "sed -i 's/^uuid:.*/uuid:    650ade90-e4f7-11f1-9ccc-d3c02d18f50e/' grastate.dat",
    )?;
    ensure_stdout_contains(&run_scale(stage, 4, &["--reuse-pvcs"], 5)?, "MDB752")?;
    abort()?;
    let refused = run_scale(stage, 4, &["--prune-pvcs"], 5)?;
    let words = refused
        .stdout
        .split_whitespace()
        .find(|word| word.starts_with("--accept-data-loss="));
    let words = words
        .with_context(|| format!("no words: {}", refused.stdout))?
        .to_owned();
    abort()?;
    ensure!(
        words.contains("650ade90-e4f7-11f1-9ccc-d3c02d18f50e:900000000"),
        "{words}"
    );
    ensure!(
        retained_pvc_uid(stage, 3)? == before && stage.cluster.pods()?.len() == 3,
        "the volume was touched"
    );
    let done = run_under_load_and_verify(stage, &WriteTarget::Any, 4, || {
        run_scale(stage, 4, &["--prune-pvcs", &words], 0).map(drop)
    })?;
    ensure!(
        retained_pvc_uid(stage, 3)? != before,
        "the volume is the old one"
    );
    run_scale(stage, 3, &[], 0)?;
    delete_pvcs(stage, &[3])?;
    record_scale_result(
        stage,
        "the volume of an earlier member is ahead, or of another history",
        "read it first, left it alone, and deleted it only when its loss was accepted by name",
        &done,
    )
}

/// A set that deletes the volumes of removed pods: the volumes are kept, and so is its policy.
pub fn when_scaled_delete(stage: &TestStage) -> Result<()> {
    let policy = |value: &str| {
        let patch = json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": value, "whenDeleted": "Retain"}}});
        stage.cluster.kubectl(&[
            "patch",
            "statefulset",
            "db",
            "--type=merge",
            "-p",
            &patch.to_string(),
        ])
    };
    policy("Delete")?;
    let before = kept_of_member(stage, 2)?;
    let done = run_under_load_and_verify(stage, &WriteTarget::Any, 3, || {
        run_scale(stage, 2, &[], 0)?;
        ensure!(
            set(stage)?["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Delete",
            "the set is another one"
        );
        // Gives the controller time to act on the policy.
        thread::sleep(Duration::from_secs(15));
        ensure!(retained_pvc_uid(stage, 2)? == before, "another volume");
        run_scale(stage, 3, &["--reuse-pvcs"], 0).map(drop)
    })?;
    policy("Retain")?;
    record_scale_result(
        stage,
        "none: whenScaled is Delete",
        "kept the volume of the member that left, and the policy",
        &done,
    )
}

/// Like [`retained_pvc_uid`], but for a PVC that the StatefulSet may own.
fn kept_of_member(stage: &TestStage, ordinal: u32) -> Result<String> {
    let claim = stage.cluster.get_object(&claim(stage, ordinal))?;
    claim["metadata"]["uid"]
        .as_str()
        .map(str::to_owned)
        .context("a claim has a uid")
}

/// A new replica starts from a copy of another one while writers write, and is removed again.
pub fn new_replica(stage: &TestStage) -> Result<()> {
    let done = run_under_load_and_verify(stage, &WriteTarget::Pod(0), 4, || {
        ensure_stdout_contains(&run_scale(stage, 4, &[], 0)?, "db has 4 members")
    })?;
    ensure_stdout_contains(
        &run_scale(stage, 3, &[], 0)?,
        "db has 3 members; the volume of db-3 is kept",
    )?;
    delete_pvcs(stage, &[3])?;
    record_scale_result(
        stage,
        "none: a new replica, while writers write",
        "copied another one before it started",
        &done,
    )
}

/// Row 22 of replication: new replicas start from a copy of another one, or resume where they
/// stopped, and the last one is removed while writers write.
pub fn replicas_come_and_go(stage: &TestStage) -> Result<()> {
    let prune = || {
        ensure_stdout_contains(
            &run_and_log_duration(stage, &["pvc", "prune", "db", "-y"], 0)?,
            "every member has all transactions of its log",
        )
    };
    let out = run_under_load_and_verify(stage, &WriteTarget::Pod(0), 5, || {
        ensure_stdout_contains(&run_scale(stage, 5, &[], 0)?, "db has 5 members")
    })?;
    let done = run_under_load_and_verify(stage, &WriteTarget::Pod(0), 3, || {
        ensure_stdout_contains(
            &run_scale(stage, 3, &["--current-replicas", "5"], 0)?,
            "the volumes of db-3, db-4 are kept",
        )?;
        ensure_stdout_contains(&run_scale(stage, 5, &[], 5)?, "MDB751")?;
        let before = [retained_pvc_uid(stage, 3)?, retained_pvc_uid(stage, 4)?];
        run_scale(stage, 5, &["--reuse-pvcs"], 0)?;
        ensure!(
            before == [retained_pvc_uid(stage, 3)?, retained_pvc_uid(stage, 4)?],
            "other volumes"
        );
        run_scale(stage, 3, &[], 0)?;
        prune()?;
        ensure_stdout_contains(
            &run_scale(stage, 1, &[], 0)?,
            "db has 1 member; the volumes of db-1, db-2 are kept",
        )?;
        ensure_stdout_contains(&run_scale(stage, 3, &[], 5)?, "--replicas 3 --reuse-pvcs")?;
        run_scale(stage, 3, &["--reuse-pvcs"], 0)?;
        run_scale(stage, 2, &[], 0)?;
        let before = retained_pvc_uid(stage, 2)?;
        run_scale(stage, 3, &["--prune-pvcs"], 0)?;
        ensure!(
            before != retained_pvc_uid(stage, 2)?,
            "the volume is the old one"
        );
        Ok(())
    })?;
    let rows = out.0.row_count() + done.0.row_count();
    stage.record_result(TrialRecord {
        fault: "none: 3 to 5 to 3 to 5 to 3 to 1 to 3 to 2 to 3 servers, while writers write".to_owned(),
        plugin_actions: "gave each new replica a copy of another one before it started; kept the volumes of those that left, and had them go on \
              there, or deleted them when every server had logged what they held"
            .to_owned(),
        duration: Some(out.1 + done.1),
        acknowledged_rows: Some(rows),
    })
}

/// Row 23 of replication: the volume of a server that was primary for a moment, and has
/// transactions that no other server has.
pub fn former_primary(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(
        2,
        "STOP SLAVE; SET GLOBAL read_only=0; CREATE DATABASE written_alone; SET GLOBAL read_only=1",
    )?;
    stage
        .cluster
        .kubectl(&["scale", "statefulset", "db", "--replicas=2"])?;
    wait_until("db-2 is gone", DEFAULT_WAIT_TIMEOUT, || {
        let pods = stage.cluster.pods()?;
        ensure!(pods.len() == 2, "{pods:?}");
        Ok(())
    })?;
    let before = retained_pvc_uid(stage, 2)?;
    let refused = |volumes| {
        let refused = run_scale(stage, 3, &[volumes], 5)?;
        ensure_stdout_contains(&refused, "0-102-")?;
        run_and_log_duration(stage, &["operation", "abort", "db", "-y"], 0)?;
        Ok::<_, anyhow::Error>(refused)
    };
    ensure_stdout_contains(
        &run_and_log_duration(stage, &["pvc", "prune", "db", "-y"], 5)?,
        "0-102-",
    )?;
    refused("--reuse-pvcs")?;
    let refused = refused("--prune-pvcs")?;
    ensure!(
        retained_pvc_uid(stage, 2)? == before && stage.cluster.pods()?.len() == 2,
        "the volume was touched"
    );
    let words = refused
        .stdout
        .split_whitespace()
        .find(|word| word.starts_with("--accept-data-loss="));
    let words = words
        .with_context(|| format!("no words: {}", refused.stdout))?
        .to_owned();
    let done = run_under_load_and_verify(stage, &WriteTarget::Pod(0), 3, || {
        run_scale(stage, 3, &["--prune-pvcs", &words], 0).map(drop)
    })?;
    ensure!(
        retained_pvc_uid(stage, 2)? != before,
        "the volume is the old one"
    );
    let alone = stage
        .cluster
        .sql(2, "SHOW DATABASES LIKE 'written_alone'")?;
    ensure!(alone.is_empty(), "it came back: {alone}");
    record_scale_result(
        stage,
        "the volume of a former primary holds a transaction that nobody else has",
        "read it first, named the transaction, and deleted the volume only when its loss was accepted by name",
        &done,
    )
}

/// The plugin is killed while it copies the data to a new replica: once the operation is reverted,
/// and once it is resumed.
pub fn seeding_killed(stage: &TestStage) -> Result<()> {
    let done = run_under_load_and_verify(stage, &WriteTarget::Pod(0), 4, || {
        kill_in_seeding(stage)?;
        ensure_stdout_contains(&run_scale(stage, 3, &[], 5)?, "MDB701")?;
        run_and_log_duration(stage, &["operation", "abort", "db", "-y"], 0)?;
        // If the copy has failed with its client, its Job holds the PVC until it expires.
        wait_until("the unused volume is gone", LIMIT, || {
            let left = stage.cluster.kubectl(&[
                "get",
                &claim(stage, 3),
                "job/db-3-seed",
                "--ignore-not-found",
                "-o",
                "name",
            ])?;
            ensure!(left.is_empty(), "left: {left}");
            Ok(())
        })?;
        whole(stage, 3)?;
        kill_in_seeding(stage)?;
        run_and_log_duration(stage, &["operation", "resume", "db", "-y"], 0)?;
        whole(stage, 4)
    })?;
    run_scale(stage, 3, &[], 0)?;
    delete_pvcs(stage, &[3])?;
    record_scale_result(
        stage,
        "whoever seeds a new replica is killed, twice",
        "took it back once, and finished it once",
        &done,
    )
}

/// Starts the plugin, and kills it a while after the copy has begun.
fn kill_in_seeding(stage: &TestStage) -> Result<()> {
    let args = [
        "scale",
        "db",
        "--replicas",
        "4",
        "-y",
        "-n",
        &stage.cluster.namespace,
        "--pod-timeout=15s",
    ];
    let mut plugin = stage
        .plugin
        .command(&args)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    let reached = wait_until("a copy is taken", LIMIT, || {
        let pods = stage.cluster.kubectl(&[
            "get",
            "pods",
            "-l",
            "kubectl-mariadb/helper=seed",
            "-o",
            "jsonpath={.items[*].status.phase}",
        ])?;
        ensure!(pods.contains("Running"), "{pods:?}");
        Ok(())
    });
    thread::sleep(Duration::from_millis(800));
    plugin.kill()?;
    plugin.wait()?;
    reached.map(drop)
}

/// Row 22 of mariadb-operator: it copies the data to one more replica while writers write, and
/// removes that replica again. The second time, leftovers of the operator's first backup would
/// exclude every node but one.
pub fn operated(stage: &TestStage) -> Result<()> {
    model_of_backups(stage)?;
    let clients = WriteTarget::ServiceWithRoot("db-primary".to_owned());
    let uids = || {
        (0..3)
            .map(|ordinal| Ok(stage.cluster.pod(ordinal)?.uid))
            .collect::<Result<Vec<String>>>()
    };
    let before = uids()?;
    let out =
        run_under_load_and_verify(stage, &clients, 4, || run_scale(stage, 4, &[], 0).map(drop))?;
    ensure!(
        stage.cluster.get_object("pvc/db-pb-scaleout").is_err(),
        "the claim of the backup is left"
    );
    run_under_load_and_verify(stage, &clients, 3, || {
        ensure_stdout_contains(
            &run_scale(stage, 3, &[], 0)?,
            "db has 3 members; the volume of db-3 is kept",
        )
    })?;
    retained_pvc_uid(stage, 3)?;
    ensure_stdout_contains(&run_scale(stage, 4, &[], 5)?, "MDB777")?;
    delete_pvcs(stage, &[3])?;
    run_under_load_and_verify(stage, &clients, 4, || run_scale(stage, 4, &[], 0).map(drop))?;
    ensure!(uids()? == before, "a pod that was to stay is another one");
    record_scale_result(
        stage,
        "none: mariadb-operator runs a replica more, one fewer, and one more",
        "one at a time by its object",
        &out,
    )
}

/// The template for the backups from which mariadb-operator creates new replicas.
fn model_of_backups(stage: &TestStage) -> Result<()> {
    stage.cluster.apply(&[json!({
        "apiVersion": "k8s.mariadb.com/v1alpha1", "kind": "PhysicalBackup", "metadata": {"name": "db-model"},
        "spec": {
            "mariaDbRef": {"name": "db"},
            // It never runs by itself.
            "schedule": {"cron": "0 3 1 1 *", "suspend": true},
            "storage": {"persistentVolumeClaim": {
                "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": stage.cluster.shape.size}},
            }},
        },
    })])?;
    // Volumes of this bed are node-local: the new replica has to run on the node of the backup,
    // beside another one. The object can allow this only when it is created.
    let mut object = stage.cluster.get_object("mariadb.k8s.mariadb.com/db")?;
    object["spec"]["affinity"] = json!({"antiAffinityEnabled": false});
    object["spec"]["replication"]["replica"]["bootstrapFrom"] =
        json!({"physicalBackupTemplateRef": {"name": "db-model"}});
    stage
        .cluster
        .kubectl(&["delete", "mariadb.k8s.mariadb.com", "db", "--wait=true"])?;
    wait_until("its pods are gone", DEFAULT_WAIT_TIMEOUT * 2, || {
        let pods = stage.cluster.pods()?;
        ensure!(pods.is_empty(), "{pods:?}");
        Ok(())
    })?;
    stage
        .cluster
        .kubectl(&["delete", "pvc", "--all", "--wait=true"])?;
    let again = json!({
        "apiVersion": object["apiVersion"], "kind": object["kind"], "metadata": {"name": "db"}, "spec": object["spec"],
    });
    stage.cluster.apply(&[again])?;
    stage
        .cluster
        .wait_healthy(DEFAULT_WAIT_TIMEOUT * 4)
        .map(drop)
}

/// The plugin is killed during scale-outs and scale-ins: one operation is resumed, and two are
/// reverted.
pub fn killed(stage: &TestStage) -> Result<()> {
    let done = run_under_load_and_verify(stage, &WriteTarget::Any, 3, || {
        kill_when(stage, 5, |replicas| replicas == 4)?;
        ensure_stdout_contains(&run_scale(stage, 3, &[], 5)?, "MDB701")?;
        run_and_log_duration(stage, &["operation", "resume", "db", "-y"], 0)?;
        whole(stage, 5)?;
        kill_when(stage, 3, |replicas| replicas <= 4)?;
        run_and_log_duration(stage, &["operation", "abort", "db", "-y"], 0)?;
        whole(stage, 5)?;
        run_scale(stage, 3, &[], 0)?;
        delete_pvcs(stage, &[3, 4])?;
        kill_when(stage, 5, |replicas| replicas == 4)?;
        ensure_stdout_contains(
            &run_and_log_duration(stage, &["operation", "abort", "db", "-y"], 0)?,
            "is kept",
        )?;
        whole(stage, 3)
    })?;
    delete_pvcs(stage, &[3])?;
    record_scale_result(
        stage,
        "whoever scales is killed, three times",
        "went on once, and was taken back twice",
        &done,
    )
}

/// Starts the plugin, and kills it up to four seconds after `is_so` holds: the name of the trial
/// determines the moment.
fn kill_when(stage: &TestStage, to: u32, is_so: impl Fn(u64) -> bool) -> Result<()> {
    let args = [
        "scale",
        "db",
        "--replicas",
        &to.to_string(),
        "-y",
        "-n",
        &stage.cluster.namespace,
        "--pod-timeout=15s",
    ];
    let mut plugin = stage
        .plugin
        .command(&args)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    let reached = wait_until("it is in the middle", LIMIT, || {
        let replicas = set(stage)?["spec"]["replicas"].as_u64().unwrap_or_default();
        ensure!(is_so(replicas), "replicas {replicas}");
        Ok(())
    });
    let mut seed = DefaultHasher::new();
    (&stage.test_name, to).hash(&mut seed);
    let after = Duration::from_millis(seed.finish() % 4000);
    eprintln!("         killed {} ms later", after.as_millis());
    thread::sleep(after);
    plugin.kill()?;
    plugin.wait()?;
    reached.map(drop)
}

fn set(stage: &TestStage) -> Result<Value> {
    stage.cluster.get_object("statefulset/db")
}

/// The SST to a third member stalls, so that its liveness probe kills it.
pub fn probe_kills_joiner(stage: &TestStage) -> Result<()> {
    let writers = Writers::start(
        &stage.cluster,
        &WriteTarget::Any,
        2,
        &stage.artifacts_folder.join("acknowledged"),
    )?;
    thread::sleep(Duration::from_secs(2));
    let written = writers.stop()?;

    let (refused, stalled_sst) = thread::scope(|scope| {
        let scaling = scope.spawn(|| run_scale(stage, 3, &[], 5));
        let stalled_sst = stage.pause_next_sst();
        (scaling.join(), stalled_sst)
    });
    let refused = refused.map_err(|_| anyhow::anyhow!("the thread of `scale` panicked"))??;
    ensure!(
        refused.stderr.contains("liveness probe"),
        "no warning: {}",
        refused.stderr
    );
    ensure_stdout_contains(&refused, "because its liveness probe fails")?;

    drop(stalled_sst?);
    run_and_log_duration(stage, &["operation", "abort", "db", "-y"], 0)?;
    whole(stage, 2)?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    stage.record_message(
        "a liveness probe kills the joiner during its SST",
        "`scale` named the probe; `operation abort` removed the joiner",
    )
}
