//! Short trials of those main commands whose other trials take too long for every run.

use std::time::Duration;

use anyhow::{Result, ensure};
use bed::images::UpgradePair;
use bed::testing::oracle;
use bed::testing::writers::{WriteReport, WriteTarget};

use crate::grastate::outage::kill_without_saved_view;
use crate::grastate::{run_grastate, scale_to_zero};
use crate::operations::run_expecting_exit;
use crate::recover::ensure_fully_recovered;
use crate::scale::{retained_pvc_uid, run_and_log_duration, run_scale};
use crate::stage::{ExpectedStatus, TestStage};
use crate::upgrade::{ensure_cluster_intact, ensure_member_images, run_under_load_on, upgrade};

/// The writers pause between rows, since several clusters share the cores.
fn with_writers(stage: &TestStage, work: impl FnOnce() -> Result<()>) -> Result<WriteReport> {
    run_under_load_on(stage, &WriteTarget::Any, Duration::from_millis(50), work)
}

/// One member gets the image, and the partition holds the others back.
pub fn canary(stage: &TestStage) -> Result<()> {
    let UpgradePair { newest, other } = &stage.upgrade_images;
    let written = with_writers(stage, || {
        run_expecting_exit(stage, &upgrade(&other.image, "2"), 0).map(drop)
    })?;
    ensure_member_images(stage, [newest, newest, other])?;
    stage.expect_status(&ExpectedStatus {
        table_texts: &["held by partition 2"],
        ..ExpectedStatus::default()
    })?;
    ensure_cluster_intact(stage, &written, 2)
}

/// A scale-in keeps the volume, `pvc prune` deletes only that one, and a scale-out fills a new one.
pub fn scaled_and_pruned(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let written = with_writers(stage, || {
        run_scale(stage, 2, &[], 0)?;
        retained_pvc_uid(stage, 2)?;

        run_and_log_duration(stage, &["pvc", "prune", "db", "-y"], 0)?;
        let left = cluster.kubectl(&["get", "pvc", "-o=jsonpath={.items[*].metadata.name}"])?;
        ensure!(left == "data-db-0 data-db-1", "the PVCs are {left}");
        retained_pvc_uid(stage, 0)?;
        retained_pvc_uid(stage, 1)?;

        run_scale(stage, 3, &[], 0).map(drop)
    })?;
    oracle::check_final_state(cluster, &written.acknowledged)
}

/// All servers are killed, and cannot form a primary component by themselves.
pub fn recovered(stage: &TestStage) -> Result<()> {
    survives_crash(stage, || {
        run_and_log_duration(stage, &["galera", "recover", "db", "-y"], 0).map(drop)
    })
}

/// All servers are killed, and the user bootstraps the member that `galera grastate` elects.
pub fn elected_and_bootstrapped(stage: &TestStage) -> Result<()> {
    survives_crash(stage, || {
        scale_to_zero(stage)?;
        let election = run_grastate(stage, &["--yes", "--recover-positions"])?;
        let bootstrap = [
            "galera",
            "bootstrap",
            election.elected_pod()?,
            "--replicas=3",
            "-y",
        ];
        run_and_log_duration(stage, &bootstrap, 0).map(drop)
    })
}

fn survives_crash(stage: &TestStage, recover: impl FnOnce() -> Result<()>) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    let written = with_writers(stage, || {
        kill_without_saved_view(stage, &[0, 1, 2])?;
        recover()
    })?;
    ensure_fully_recovered(stage, &history)?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)
}
