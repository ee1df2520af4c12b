//! The examples on a Galera cluster, and the recording of the README.

use std::fs;

use anyhow::{Result, ensure};
use bed::testing::faults::ActiveFault;
use bed::testing::run::wait_until;

use super::recorder::{COMMAND_TIMEOUT, Recorder};
use super::screencast::Screencast;
use super::{animation, docs_path, shop};
use crate::grastate::outage::kill_without_saved_view;
use crate::operations::wait_for_cluster_state;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

pub fn diagnosis(stage: &TestStage) -> Result<()> {
    Recorder::run(stage, |recorder| {
        recorder.record("sql db -e 'SELECT COUNT(*) FROM shop.orders' --on all", 0)?;
        recorder.record("doctor db", 0)?;
        recorder.record("can-stop db-2", 0)?;

        shop::start_blocked_application(stage)?;
        recorder.record("top db", 0)?;
        recorder.record("kill db --blockers -y", 0)?;
        stage.cluster.kubectl(&["delete", "deployment/web"])?;

        let server = stage.cluster.pod(2)?;
        let hang = stage.faults.pause_process(&server, "mariadbd")?;
        stage.wait_for_wsrep_status("db-2 has left", &[0, 1], |wsrep| wsrep.cluster_size == 2)?;
        recorder.record("status db", 3)?;
        stage.faults.kill_server(&server)?;
        hang.heal()?;
        stage.cluster.wait_healthy(2 * DEFAULT_WAIT_TIMEOUT)?;

        recorder.record("wait db --for=synced --timeout=10m", 0)?;
        recorder.record("logs db --timeline --since 12h", 0)?;
        recorder.record("report db --to db.tar.gz", 0)
    })
}

/// Writes `docs/screens/recovery.svg`.
pub fn screencast(stage: &TestStage) -> Result<()> {
    Recorder::run(stage, |recorder| {
        crash_all_members(stage)?;

        let mut screencast = Screencast::new();
        for (line, exit) in [("status db", 3), ("galera recover db", 0), ("status db", 0)] {
            screencast.run(line, &recorder.command(line), exit)?;
        }
        let svg = animation::render_svg(screencast.frames());
        Ok(fs::write(docs_path("screens/recovery.svg"), svg)?)
    })
}

pub fn recovery(stage: &TestStage) -> Result<()> {
    Recorder::run(stage, |recorder| {
        crash_all_members(stage)?;
        recorder.record("galera recover db -y", 0)?;

        recorder.record("stop db -y", 0)?;
        recorder.record("galera grastate db -y", 0)?;
        recorder.record("start db -y", 0)
    })
}

pub fn members(stage: &TestStage) -> Result<()> {
    Recorder::run(stage, |recorder| {
        recorder.record("scale db --replicas 4 -y", 0)?;
        recorder.record("scale db --replicas 3 -y", 0)?;
        recorder.record("pvc list db -y", 0)?;
        recorder.record("pvc prune db -y", 0)?;
        recorder.record("rebuild db-2 -y", 0)?;
        recorder.record("restart db --pod db-2 -y", 0)
    })
}

pub fn operations(stage: &TestStage) -> Result<()> {
    Recorder::run(stage, |recorder| {
        let cluster = &stage.cluster;
        let old_pod = cluster.pod(2)?;
        let mut restart = recorder.spawn("restart db -y")?;
        wait_until("db-2 is replaced", COMMAND_TIMEOUT, || {
            ensure!(cluster.pod(2)?.uid != old_pod.uid, "it is the old pod");
            Ok(())
        })?;
        recorder.record("operation list", 0)?;
        recorder.record("operation show db", 0)?;
        recorder.record("operation stop db", 0)?;
        restart.wait()?;
        recorder.record("operation resume db -y", 0)?;

        let mut stop = recorder.spawn("stop db -y")?;
        wait_for_cluster_state(stage, |set, _| set["spec"]["replicas"] == 2)?;
        recorder.prepare("operation stop db")?;
        stop.wait()?;
        recorder.record("operation abort db -y", 0)
    })
}

/// Kills all servers while db-0 lacks some orders, and waits until they have restarted.
fn crash_all_members(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let [first, second, third] = [cluster.pod(0)?, cluster.pod(1)?, cluster.pod(2)?];
    let partition = stage.faults.partition(&[&second, &third], &[&first])?;
    stage.wait_for_wsrep_status("db-0 has left", &[1, 2], |wsrep| {
        wsrep.cluster_status == "Primary" && wsrep.cluster_size == 2
    })?;
    shop::place_orders(stage, 1, 37)?;
    kill_without_saved_view(stage, &[0, 1, 2])?;
    partition.into_iter().try_for_each(ActiveFault::heal)?;

    wait_until("no pod is Ready", 2 * DEFAULT_WAIT_TIMEOUT, || {
        let pods = cluster.pods()?;
        ensure!(pods.iter().all(|pod| !pod.is_ready), "{pods:?}");
        let mut states = pods.iter().map(|pod| &pod.container_state);
        ensure!(states.all(|state| state == "running"), "{pods:?}");
        Ok(())
    })
    .map(drop)
}
