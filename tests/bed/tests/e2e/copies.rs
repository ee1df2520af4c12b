//! Copies between pods that cannot travel directly.

use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use bed::testing::oracle;
use bed::testing::run::ProcessOutput;
use bed::testing::shape::WRITER_DATABASE;

use crate::backup::{create_claim, writing};
use crate::operations::{done, told};
use crate::replica;
use crate::stage::{Expected, SOON, Stage};
use crate::upgrade::PATIENT;

const PLACE: &str = "pvc/copies/monday";

pub fn run(stage: &Stage, command: &str) -> Result<ProcessOutput> {
    let args: Vec<&str> = command.split(' ').chain([PATIENT]).collect();
    done(stage, &args, 0)
}

/// A backup to a PVC and a physical restore of it, up to a point in time if there is a binary log.
/// Both say that they copy through exec because of `reason`.
pub fn back_up_and_restore(stage: &Stage, reason: &str) -> Result<()> {
    let cluster = &stage.cluster;
    create_claim(stage, "copies")?;
    let (writers, mut expected) = writing(stage)?;
    let created = run(
        stage,
        &format!("backup create db --method physical --to {PLACE}"),
    )?;
    let written = writers.stop()?.acknowledged;

    let mut restore = format!("restore db --method physical --yes --from {PLACE}");
    if cluster.sql(0, "SELECT @@log_bin")? == "1" {
        thread::sleep(Duration::from_secs(1));
        restore += &format!(" --to-time {}", jiff::Timestamp::now().strftime("%FT%TZ"));
        thread::sleep(Duration::from_secs(2));
        expected = written;
    }
    cluster.sql(0, &format!("DROP TABLE {WRITER_DATABASE}.w0"))?;
    let restored = run(stage, &restore)?;

    for ended in [created, restored] {
        ensure!(ended.stderr.contains(reason), "{}", told(&ended));
    }
    cluster.wait_healthy(SOON)?;
    oracle::check_final_state(cluster, &expected)?;
    stage.status(&Expected::default()).map(drop)
}

/// The members cannot connect to port 4444 of any pod, as with a NetworkPolicy.
pub fn port_blocked(stage: &Stage) -> Result<()> {
    let block = || stage.faults.block_port(&stage.cluster.pods()?, 4444);
    let blocked = block()?;
    replica::diverged(stage)?;

    // The rebuilt replica has a new address.
    drop(blocked);
    let _blocked = block()?;
    back_up_and_restore(stage, "port 4444 is blocked")
}

/// From 11.4 on, replicas use TLS by default.
pub fn with_tls(stage: &Stage) -> Result<()> {
    replica::diverged(stage)?;
    back_up_and_restore(stage, "the cluster uses TLS")
}
