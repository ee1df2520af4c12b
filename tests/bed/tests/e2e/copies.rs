//! Copies between pods that cannot travel directly.

use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use bed::testing::oracle;
use bed::testing::run::ProcessOutput;
use bed::testing::shape::WRITER_DATABASE;

use crate::backup::{create_pvc, start_writers};
use crate::operations::{describe_output, run_expecting_exit};
use crate::replica;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};
use crate::upgrade::LONG_POD_TIMEOUT_FLAG;

const PLACE: &str = "pvc/copies/monday";

pub fn run_command_line(stage: &TestStage, command: &str) -> Result<ProcessOutput> {
    let args: Vec<&str> = command.split(' ').chain([LONG_POD_TIMEOUT_FLAG]).collect();
    run_expecting_exit(stage, &args, 0)
}

/// Backs up to a PVC and restores that backup physically, to a point in time if the cluster has a
/// binary log. Checks that both commands copy through exec for `reason`, or else directly.
pub fn back_up_and_restore(stage: &TestStage, reason: Option<&str>) -> Result<()> {
    let cluster = &stage.cluster;
    create_pvc(stage, "copies")?;
    let (writers, mut expected) = start_writers(stage)?;
    let created = run_command_line(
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
    let restored = run_command_line(stage, &restore)?;

    for ended in [created, restored] {
        let is_as_expected = match reason {
            Some(reason) => ended.stderr.contains(reason),
            None => !ended
                .stderr
                .contains("through the API server and this machine"),
        };
        ensure!(is_as_expected, "{}", describe_output(&ended));
    }
    cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    oracle::check_final_state(cluster, &expected)?;
    stage.expect_status(&ExpectedStatus::default()).map(drop)
}

/// The members cannot connect to port 4444 of any pod, as with a NetworkPolicy.
pub fn port_blocked(stage: &TestStage) -> Result<()> {
    let block = || stage.faults.block_port(&stage.cluster.pods()?, 4444);
    let blocked = block()?;
    replica::diverged(stage)?;

    // The rebuilt replica has a new address.
    drop(blocked);
    let _blocked = block()?;
    back_up_and_restore(stage, Some("port 4444 is blocked"))
}

/// The pods connect directly, with the TLS of a key that is made for each copy.
pub fn with_tls(stage: &TestStage) -> Result<()> {
    replica::diverged(stage)?;
    back_up_and_restore(stage, None)
}
