//! Tests of the bed itself: acknowledged rows are there in the end, and faults that a killed test
//! left are undone.

use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use bed::testing::faults::LossDirection;
use bed::testing::oracle;
use bed::testing::run::wait_until;
use bed::testing::writers::{WriteTarget, Writers};

use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

/// Writers write to all members while one hangs, one is killed and one is deleted, each healed
/// before the next.
pub fn galera_loses_nothing(stage: &TestStage) -> Result<()> {
    let writers = Writers::start(
        &stage.cluster,
        &WriteTarget::Any,
        3,
        &stage.artifacts_folder.join("acknowledged"),
    )?;
    thread::sleep(Duration::from_secs(2));
    let hung = stage
        .faults
        .pause_process(&stage.cluster.pod(1)?, "mariadbd")?;
    thread::sleep(Duration::from_secs(2));
    hung.heal()?;
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    stage.faults.kill_server(&stage.cluster.pod(2)?)?;
    thread::sleep(Duration::from_secs(2));
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    stage
        .faults
        .delete_pods(&stage.cluster.namespace, &["db-0"])?;
    thread::sleep(Duration::from_secs(3));
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    all_is_there(stage, writers)
}

/// Writers write to the primary while one replica is disconnected from it and another one is
/// killed.
pub fn replication_loses_nothing(stage: &TestStage) -> Result<()> {
    let writers = Writers::start(
        &stage.cluster,
        &WriteTarget::Pod(0),
        2,
        &stage.artifacts_folder.join("acknowledged"),
    )?;
    let pods = stage.cluster.pods()?;
    let cut = stage.faults.partition(&[&pods[0]], &[&pods[1]])?;
    stage.faults.kill_server(&pods[2])?;
    // Until the replica has noticed that its source does not respond.
    wait_until("the replica is cut off", DEFAULT_WAIT_TIMEOUT, || {
        let status = stage.cluster.sql(1, "SHOW ALL SLAVES STATUS")?;
        ensure!(status.contains("Connecting"), "it still receives");
        Ok(())
    })?;
    cut.into_iter()
        .try_for_each(bed::testing::faults::ActiveFault::heal)?;
    thread::sleep(Duration::from_secs(1));
    all_is_there(stage, writers)
}

fn all_is_there(stage: &TestStage, writers: Writers) -> Result<()> {
    let written = writers.stop()?;
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    ensure!(
        written.acknowledged.row_count() > 100,
        "hardly a row was written: {written:?}"
    );
    eprintln!(
        "         {} rows acknowledged, {} errors, longest gap {:.1} s",
        written.acknowledged.row_count(),
        written.error_count,
        written.longest_gap.as_secs_f32()
    );
    oracle::check_final_state(&stage.cluster, &written.acknowledged)
}

/// Every lasting fault, left as by a killed test, and undone from the ledger.
pub fn forgotten_faults_are_undone(stage: &TestStage) -> Result<()> {
    let pods = stage.cluster.pods()?;
    let nodes = pods
        .iter()
        .map(|pod| pod.node())
        .collect::<Result<Vec<_>>>()?;
    let [a, b, c] = pods.as_slice() else {
        anyhow::bail!("three pods")
    };
    // Faults that a failed trial left must not be counted.
    stage.faults.undo_all()?;
    let mut faults = stage.faults.partition(&[a], &[b, c])?;
    faults.push(
        stage
            .faults
            .fill_volume(nodes[0], &stage.cluster.volume_path(0)?, 0.7)?,
    );
    faults.push(stage.faults.throttle_link(nodes[0], "2mbit")?);
    faults.push(
        stage
            .faults
            .drop_node_traffic(nodes[1], LossDirection::Incoming)?,
    );
    faults.push(stage.faults.unplug(nodes[1])?);
    faults.push(stage.faults.pause_process(a, "mariadbd")?);
    faults.push(stage.faults.power_off(nodes[2])?);
    faults.push(stage.faults.kill_api_server()?);
    let count = faults.len();
    faults.into_iter().for_each(std::mem::forget);
    let undone = stage.faults.undo_all()?;
    ensure!(undone == count, "{undone} of {count} faults were undone");
    ensure!(stage.faults.undo_all()? == 0, "the ledger is not empty");
    let left = ballast(stage)?;
    ensure!(!left, "the ballast is still there");
    // A partition of all members that lasted longer than their timeouts: the largest part
    // continues, or all wait for each other.
    stage
        .cluster
        .wait_healthy(Duration::from_secs(120))
        .map(drop)
}

fn ballast(stage: &TestStage) -> Result<bool> {
    let look = || stage.cluster.exec(0, "ls /var/lib/mysql/ballast", "");
    wait_until("the pod answers", DEFAULT_WAIT_TIMEOUT, || look().map(drop))?;
    Ok(look()?.is_success())
}
