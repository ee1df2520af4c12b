//! Faults of nodes: no other group uses the bed meanwhile.

use std::time::Duration;

use anyhow::{Result, ensure};
use bed::testing::run::wait_until;

use crate::stage::{ExpectedStatus, TestStage};

/// The default of `--pod-timeout`, and the additional time that a dead pod may cost.
const DEAD_POD: Duration = Duration::from_millis(3_000 + 200);

/// `status` runs while Kubernetes still shows the node as Ready: only the exec hangs.
pub fn dead_node(stage: &TestStage) -> Result<()> {
    let healthy = stage
        .expect_status_with_default_timeouts(&ExpectedStatus::default())?
        .table_run
        .duration;
    let node = stage.cluster.pod(2)?.node()?.to_owned();
    let off = stage.faults.power_off(&node)?;
    stage.wait_for_wsrep_status("the others go on", &[0, 1], |wsrep| {
        wsrep.cluster_status == "Primary" && wsrep.cluster_size == 2
    })?;
    one_member_is_silent(stage, healthy)?;
    wait_until("Kubernetes knows", Duration::from_secs(60), || {
        let ready = stage.cluster.kubectl(&[
            "get",
            "node",
            &node,
            "-o",
            "jsonpath={.status.conditions[?(@.type=='Ready')].status}",
        ])?;
        ensure!(ready == "Unknown", "Ready is {ready}");
        Ok(())
    })?;
    let seen = stage.expect_status_with_default_timeouts(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB121"],
        forbidden_codes: &["MDB201"],
        table_texts: &["db-0", "db-1", "db-2"],
    })?;
    off.heal()?;
    stage.record_status_findings("the node of db-2 is dead", &seen)
}

/// The node of one member loses its network: the API server cannot reach it.
pub fn network_partition(stage: &TestStage) -> Result<()> {
    let healthy = stage
        .expect_status_with_default_timeouts(&ExpectedStatus::default())?
        .table_run
        .duration;
    let node = stage.cluster.pod(1)?.node()?.to_owned();
    let cut = stage.faults.unplug(&node)?;
    stage.wait_for_wsrep_status("the majority goes on", &[0, 2], |wsrep| {
        wsrep.cluster_status == "Primary" && wsrep.cluster_size == 2
    })?;
    one_member_is_silent(stage, healthy)?;
    cut.heal()
}

/// The member that does not respond costs its timeout and no more, and the others are shown. A busy
/// machine gets a second try; a third one would come after Kubernetes has noticed.
fn one_member_is_silent(stage: &TestStage, healthy: Duration) -> Result<()> {
    let look = || {
        let seen = stage.expect_status_with_default_timeouts(&ExpectedStatus {
            exit_code: 3,
            required_codes: &["MDB901", "MDB221"],
            forbidden_codes: &["MDB201", "MDB203"],
            table_texts: &["db-0", "db-1", "db-2", "Synced"],
        })?;
        let took = seen.table_run.duration;
        ensure!(
            took < DEAD_POD + healthy,
            "{took:?}, and {healthy:?} with all pods alive"
        );
        Ok(())
    };
    look().or_else(|_: anyhow::Error| look())
}

pub fn api_server_down(stage: &TestStage) -> Result<()> {
    let down = stage.faults.kill_api_server()?;
    let seen = stage.expect_status_with_default_timeouts(&ExpectedStatus {
        exit_code: 4,
        ..ExpectedStatus::default()
    })?;
    ensure!(
        seen.table_run.stderr.contains("10.77.0.1:6443"),
        "it does not name the API server: {}",
        seen.transcript()
    );
    ensure!(
        seen.table_run.duration < Duration::from_secs(2),
        "a refused connection cost {:?}",
        seen.table_run.duration
    );
    down.heal()
}
