//! A short trial of `galera bootstrap`, whose other trials take too long for every run.

use std::time::Duration;

use anyhow::Result;
use bed::testing::oracle;
use bed::testing::writers::WriteTarget;

use crate::grastate::outage::kill_without_saved_view;
use crate::grastate::{run_grastate, scale_to_zero};
use crate::recover::ensure_fully_recovered;
use crate::scale::run_and_log_duration;
use crate::stage::TestStage;
use crate::upgrade::run_under_load_on;

/// Several clusters share the cores.
const PAUSE_BETWEEN_ROWS: Duration = Duration::from_millis(50);

/// All servers are killed, and the user bootstraps the member that `galera grastate` elects.
pub fn elected_and_bootstrapped(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    let written = run_under_load_on(stage, &WriteTarget::Any, PAUSE_BETWEEN_ROWS, || {
        kill_without_saved_view(stage, &[0, 1, 2])?;
        scale_to_zero(stage)?;
        let election = run_grastate(stage, &["--yes", "--recover-positions"])?;
        let pod = election.elected_pod()?;
        let bootstrap = ["galera", "bootstrap", pod, "--replicas=3", "-y"];
        run_and_log_duration(stage, &bootstrap, 0).map(drop)
    })?;
    ensure_fully_recovered(stage, &history)?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)
}
