//! Upgrades that another client, or a dead node, disturbs: no acknowledged row is lost, changes of
//! other clients stay, and no further pod is replaced by a plan that was made for another state.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use bed::images::UpgradePair;
use bed::testing::faults::ActiveFault;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::{ProcessOutput, wait_until};
use serde_json::Value;

use crate::operations::{
    describe_output, get_stateful_set, run_expecting_exit, stdout_contains, wait_for_cluster_state,
};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::upgrade::{
    LONG_POD_TIMEOUT_FLAG, ensure_cluster_intact, ensure_member_image, ensure_member_images,
    print_write_report, run_under_load, update_partition,
};

/// Begins an upgrade, and runs `disturb` as soon as its partition has reached `opened`.
fn disturbed(
    stage: &TestStage,
    opened: u64,
    more: &[&str],
    exit: i32,
    disturb: impl FnOnce() -> Result<()>,
) -> Result<ProcessOutput> {
    let UpgradePair { other, .. } = &stage.upgrade_images;
    let args = [
        &[
            "upgrade",
            "db",
            "--image",
            &other.image,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ],
        more,
    ]
    .concat();
    thread::scope(|scope| {
        let upgrade = scope.spawn(|| run_expecting_exit(stage, &args, exit));
        let in_the_middle =
            |set: &Value, _: &[String]| upgrade.is_finished() || update_partition(set) == opened;
        let disturbance = wait_for_cluster_state(stage, in_the_middle).and_then(|()| disturb());
        let ended = upgrade
            .join()
            .map_err(|_| anyhow!("the upgrade panicked"))??;
        disturbance.map(|()| ended)
    })
}

/// Another client deletes a pod that is not due, like a drain without a PodDisruptionBudget, and
/// later one that was replaced.
pub fn pods_deleted(stage: &TestStage) -> Result<()> {
    let UpgradePair { newest, other } = &stage.upgrade_images;
    let began = Instant::now();
    let delete = |pod: &str| {
        stage
            .cluster
            .kubectl(&["delete", "pod", pod, "--wait=false"])
            .map(drop)
    };
    let written = run_under_load(stage, || {
        disturbed(stage, 2, &[], 0, || {
            delete("db-0")?;
            wait_for_cluster_state(stage, |set, _| update_partition(set) == 1)?;
            delete("db-2")
        })
        .map(drop)
    })?;
    let took = began.elapsed();
    ensure_member_images(stage, [other; 3])?;
    ensure_cluster_intact(stage, &written, 0)?;
    print_write_report(&written);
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
    stage.record_result(TrialRecord {
        fault: "somebody deletes db-0 while db-2 is being replaced, and db-2 while db-1 is"
            .to_owned(),
        plugin_actions: "waited until all were together again each time, and went on".to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// The server of the new pod hangs before it has joined: the wait for it is limited, and no other
/// pod is replaced meanwhile.
pub fn never_synced(stage: &TestStage) -> Result<()> {
    let UpgradePair { newest, other } = &stage.upgrade_images;
    let old = stage.cluster.pod(2)?.uid;
    let began = Instant::now();
    let mut took = Duration::ZERO;
    let mut hangs: Option<ActiveFault> = None;
    let written = run_under_load(stage, || {
        let ended = disturbed(stage, 2, &["--timeout=90s"], 6, || {
            wait_until(
                "the server of the new pod hangs",
                DEFAULT_WAIT_TIMEOUT,
                || {
                    let pod = stage.cluster.pod(2)?;
                    ensure!(pod.uid != old, "db-2 is the old pod");
                    hangs = Some(stage.faults.pause_process(&pod, "mariadbd")?);
                    Ok(())
                },
            )
            .map(drop)
        })?;
        took = began.elapsed();
        ensure!(
            stdout_contains(&ended, "db-2"),
            "{}",
            describe_output(&ended)
        );
        let now = update_partition(&get_stateful_set(stage)?);
        ensure!(now >= 2, "the partition is {now}: others would be replaced");
        for ordinal in [0, 1] {
            ensure_member_image(stage, ordinal, newest)?;
        }
        hangs.take().context("it hangs")?.heal()?;
        run_expecting_exit(
            stage,
            &["operation", "resume", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            0,
        )
        .map(drop)
    })?;
    ensure_member_images(stage, [other; 3])?;
    ensure_cluster_intact(stage, &written, 0)?;
    print_write_report(&written);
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
    stage.record_result(TrialRecord {
        fault: "the server of the new db-2 hangs (SIGSTOP) before it is Synced".to_owned(),
        plugin_actions: "gave up after --timeout with the partition closed and the others untouched; when it went on, `operation resume` finished"
            .to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// A node is drained while another pod is being replaced, and no PodDisruptionBudget prevents it:
/// its member is down until the node is uncordoned, and no other pod is replaced meanwhile.
pub fn drained(stage: &TestStage) -> Result<()> {
    let UpgradePair { newest, other } = &stage.upgrade_images;
    let node = stage.cluster.pod(0)?.node()?.to_owned();
    let lax = serde_json::json!({"spec": {"maxUnavailable": 3}}).to_string();
    stage.cluster.kubectl(&[
        "patch",
        "poddisruptionbudget",
        "db",
        "--type=merge",
        "-p",
        &lax,
    ])?;
    let began = Instant::now();
    let written = run_under_load(stage, || {
        disturbed(stage, 2, &[], 0, || {
            stage.cluster.kubectl(&[
                "drain",
                &node,
                "--pod-selector=app=db",
                "--ignore-daemonsets",
                "--delete-emptydir-data",
            ])?;
            std::thread::sleep(Duration::from_secs(20));
            let now = update_partition(&get_stateful_set(stage)?);
            ensure!(
                now == 2,
                "the partition is {now}: another one is replaced while db-0 has no node"
            );
            stage.cluster.kubectl(&["uncordon", &node]).map(drop)
        })
        .map(drop)
    })?;
    let took = began.elapsed();
    ensure_member_images(stage, [other; 3])?;
    ensure_cluster_intact(stage, &written, 0)?;
    print_write_report(&written);
    let strict = serde_json::json!({"spec": {"maxUnavailable": 1}}).to_string();
    stage.cluster.kubectl(&[
        "patch",
        "poddisruptionbudget",
        "db",
        "--type=merge",
        "-p",
        &strict,
    ])?;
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
    stage.record_result(TrialRecord {
        fault: "`kubectl drain` of the node of db-0, which no budget holds back, while db-2 is being replaced".to_owned(),
        plugin_actions: "waited with the partition where it was until the node could be used again, and went on".to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// Servers that do not stop within the grace period of their pods: the plugin reports each one, and
/// replaces the next pod only after `operation resume`.
pub fn outstayed(stage: &TestStage) -> Result<()> {
    let grace = |seconds: u32| {
        let patch = serde_json::json!({"spec": {"template": {"spec": {"terminationGracePeriodSeconds": seconds}}}}).to_string();
        stage
            .cluster
            .kubectl(&["patch", "statefulset", "db", "-p", &patch])?;
        wait_for_cluster_state(stage, |set, _| {
            let status = &set["status"];
            status["observedGeneration"] == set["metadata"]["generation"]
                && status["currentRevision"] == status["updateRevision"]
        })?;
        stage
            .cluster
            .wait_healthy(DEFAULT_WAIT_TIMEOUT * 2)
            .map(drop)
    };
    grace(1)?;
    let began = Instant::now();
    let mut stops = 0;
    let written = run_under_load(stage, || {
        let mut args = vec!["restart", "db", "--yes", LONG_POD_TIMEOUT_FLAG];
        loop {
            let args_now = [&args[..], &["-n", &stage.cluster.namespace]].concat();
            let ended = stage
                .plugin
                .run_within(&args_now, Duration::from_secs(400))?;
            if ended.code == Some(0) {
                return Ok(());
            }
            ensure!(
                ended.code == Some(5) && stdout_contains(&ended, "MDB743") && stops < 3,
                "{}",
                describe_output(&ended)
            );
            stops += 1;
            stage.cluster.check_health()?;
            args = vec!["operation", "resume", "db", "--yes", LONG_POD_TIMEOUT_FLAG];
        }
    })?;
    let took = began.elapsed();
    ensure!(stops > 0, "every server stopped within a second");
    ensure_cluster_intact(stage, &written, 0)?;
    grace(30)?;
    stage.record_result(TrialRecord {
        fault: "`restart` of every pod, while writers write; the grace period is 1 s, too short for a server to stop".to_owned(),
        plugin_actions: format!("said so of {stops} of the 3 pods (MDB743), with all together again, and went on at `operation resume`"),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// A pipeline sets the image of its repository again.
pub fn image_set_back(stage: &TestStage) -> Result<()> {
    let UpgradePair { newest, .. } = &stage.upgrade_images;
    let container = stage.cluster.shape.layout().container;
    let began = Instant::now();
    let mut took = Duration::ZERO;
    let written = run_under_load(stage, || {
        let ended = disturbed(stage, 2, &[], 5, || {
            stage
                .cluster
                .kubectl(&[
                    "set",
                    "image",
                    "statefulset/db",
                    &format!("{container}={}", newest.image),
                ])
                .map(drop)
        })?;
        took = began.elapsed();
        ensure!(
            stdout_contains(&ended, "MDB712") && stdout_contains(&ended, "nothing was overwritten"),
            "{}",
            describe_output(&ended)
        );
        let now = update_partition(&get_stateful_set(stage)?);
        ensure!(now >= 1, "the partition is {now}: others would be replaced");
        run_expecting_exit(
            stage,
            &["operation", "abort", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            0,
        )?;
        // Kubernetes returns db-2 to the image that the set names again: no partition holds that
        // pod back.
        stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT * 2)?;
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
        )
        .map(drop)
    })?;
    ensure_member_images(stage, [newest; 3])?;
    ensure_cluster_intact(stage, &written, update_partition(&get_stateful_set(stage)?))?;
    print_write_report(&written);
    stage.record_result(TrialRecord {
        fault: "a pipeline sets the old image again while db-2 is being replaced".to_owned(),
        plugin_actions: "stopped there with the partition closed, and overwrote nothing".to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// An autoscaler changes the number of replicas.
pub fn scaled(stage: &TestStage) -> Result<()> {
    let UpgradePair { newest, .. } = &stage.upgrade_images;
    let began = Instant::now();
    let mut took = Duration::ZERO;
    let to = |replicas: &str| {
        stage
            .cluster
            .kubectl(&["scale", "statefulset/db", "--replicas", replicas])
            .map(drop)
    };
    let written = run_under_load(stage, || {
        let ended = disturbed(stage, 2, &[], 5, || to("4"))?;
        took = began.elapsed();
        ensure!(
            stdout_contains(&ended, "MDB712")
                && stdout_contains(&ended, "another client scaled db"),
            "{}",
            describe_output(&ended)
        );
        let four = stage.cluster.with_members(4);
        four.wait_healthy(DEFAULT_WAIT_TIMEOUT * 3)?;
        to("3")?;
        stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT * 2)?;
        run_expecting_exit(
            stage,
            &["operation", "abort", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            0,
        )
        .map(drop)
    })?;
    ensure_member_images(stage, [newest; 3])?;
    ensure_cluster_intact(stage, &written, 0)?;
    print_write_report(&written);
    let claim = format!("pvc/{}-db-3", stage.cluster.shape.layout().claim_name);
    stage.cluster.kubectl(&["delete", &claim])?;
    stage.record_result(TrialRecord {
        fault: "an autoscaler adds a member while db-2 is being replaced".to_owned(),
        plugin_actions:
            "stopped there with the partition closed; `operation abort` brought the old image back"
                .to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// Row 32: the volume of one member is nearly full. After a restart, its server might not start.
pub fn no_room(stage: &TestStage) -> Result<()> {
    let UpgradePair { newest, other } = &stage.upgrade_images;
    let node = stage.cluster.pod(2)?.node()?.to_owned();
    let filled = stage
        .faults
        .fill_volume(&node, &stage.cluster.volume_path(2)?, 0.96)?;
    let before = get_stateful_set(stage)?["metadata"]["generation"].clone();
    let refused = run_expecting_exit(
        stage,
        &[
            "upgrade",
            "db",
            "--image",
            &other.image,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ],
        5,
    )?;
    ensure!(
        stdout_contains(&refused, "MDB734") && stdout_contains(&refused, "Nothing was changed"),
        "{}",
        describe_output(&refused)
    );
    ensure!(
        get_stateful_set(stage)?["metadata"]["generation"] == before,
        "the set was changed"
    );
    filled.heal()?;
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    ensure_member_images(stage, [newest; 3])?;
    let said = refused.stdout.lines().next().unwrap_or_default().to_owned();
    stage.record_message(
        "the volume of db-2 is nearly full, and an upgrade is to begin",
        &said,
    )
}

/// The node of the pod that is being replaced dies; the pod cannot run elsewhere, because its
/// volume is on that node.
pub fn node_lost(stage: &TestStage) -> Result<()> {
    let UpgradePair { newest, other } = &stage.upgrade_images;
    let node = stage.cluster.pod(2)?.node()?.to_owned();
    let mut off = None;
    let began = Instant::now();
    let mut took = Duration::ZERO;
    let written = run_under_load(stage, || {
        let ended = disturbed(stage, 2, &["--timeout=100s"], 6, || {
            off = Some(stage.faults.power_off(&node)?);
            Ok(())
        })?;
        took = began.elapsed();
        ensure!(
            stdout_contains(&ended, "db-2"),
            "{}",
            describe_output(&ended)
        );
        let now = update_partition(&get_stateful_set(stage)?);
        ensure!(now >= 2, "the partition is {now}: others would be replaced");
        for ordinal in [0, 1] {
            ensure_member_image(stage, ordinal, newest)?;
        }
        off.take().context("the node was powered off")?.heal()?;
        run_expecting_exit(
            stage,
            &["operation", "resume", "db", "--yes", LONG_POD_TIMEOUT_FLAG],
            0,
        )
        .map(drop)
    })?;
    ensure_member_images(stage, [other; 3])?;
    ensure_cluster_intact(stage, &written, 0)?;
    print_write_report(&written);
    stage.record_result(TrialRecord {
        fault: "the node of db-2 dies while db-2 is being replaced".to_owned(),
        plugin_actions: "gave up after --timeout with the partition closed and the others untouched; when the node was back, `operation resume` finished"
            .to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}
