//! Recoveries that stop with one member while no Service leads clients to it (safety A10), and sets
//! that a user has scaled to 0, with the usual reasons for that.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bed::testing::cluster::WsrepStatus;
use bed::testing::faults::ActiveFault;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::wait_until;
use bed::testing::shape::ManifestSource;
use serde_json::Value;

use crate::grastate::{outage, scale_to_zero};
use crate::operations::list_server_pod_names;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};
use crate::status::galera::force_primary_component;
use crate::steering;

use super::disturbed::{
    crash_and_recover_under_load, ensure_no_split_brain, find_bootstrap_pod,
    record_recovery_result, scale_with_kubectl,
};
use super::rows::RECOVER_ARGS;
use super::{ensure_fully_recovered, ensure_majority_rows_present, run_recovery_command};

/// The highest number of pods that one of the client Services leads to.
fn led_to(stage: &TestStage) -> Result<usize> {
    let services: Value =
        serde_json::from_str(&stage.cluster.kubectl(&["get", "services", "-o", "json"])?)?;
    let mut most = 0;
    for service in services["items"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|service| service["spec"]["clusterIP"] != "None")
    {
        let name = service["metadata"]["name"]
            .as_str()
            .context("a Service has a name")?;
        // A Service that selects nothing may have no Endpoints.
        let text = stage.cluster.kubectl(&[
            "get",
            "endpoints",
            name,
            "-o",
            "json",
            "--ignore-not-found",
        ])?;
        let endpoints: Value = if text.trim().is_empty() {
            Value::Null
        } else {
            serde_json::from_str(&text)?
        };
        most = most.max(
            endpoints["subsets"][0]["addresses"]
                .as_array()
                .map_or(0, Vec::len),
        );
    }
    Ok(most)
}

/// One member is bootstrapped, and no client Service leads to it until `operation resume`.
pub fn on_hold(stage: &TestStage) -> Result<()> {
    if stage.cluster.shape.source == ManifestSource::Operator {
        steering::wait_for_writer_account(stage)?;
    }
    let mut held = String::new();
    let seen = crash_and_recover_under_load(stage, || {
        let stopped =
            run_recovery_command(stage, &[&RECOVER_ARGS[..], &["--hold-traffic"]].concat())?;
        stopped.ensure_outcome(0, "onHold")?;
        held = format!("{:.0} s", stopped.duration.as_secs_f32());
        let first = find_bootstrap_pod(&list_server_pod_names(stage)?)
            .context("there is no bootstrap node")?;
        for _ in 0..10 {
            ensure!(led_to(stage)? == 0, "clients are led to {first}");
            ensure_no_split_brain(stage, &first)?.context("the bootstrap node does not respond")?;
            thread::sleep(Duration::from_secs(1));
        }
        let resumed = run_recovery_command(stage, &["operation", "resume", "-y"])?;
        resumed.ensure_outcome(0, "done")?;
        Ok(resumed)
    })?;
    wait_until("clients are led to all", DEFAULT_WAIT_TIMEOUT, || {
        let led = led_to(stage)?;
        ensure!(led == 3, "to {led}");
        Ok(())
    })?;
    let did = format!(
        "stopped after {held} with one member and no client led to it; whole after `operation resume`"
    );
    record_recovery_result(
        stage,
        "all killed; `galera recover --hold-traffic`",
        &did,
        &seen,
    )
}

/// Row 11: the majority dies, and a user makes the member primary that is behind. The others crash
/// meanwhile: the group rejects them at their next start, and at the one after that they would
/// discard transactions that only they have.
pub fn wrong_one_bootstrapped(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    wrong_one(stage)?;
    let seen = stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB256"],
        table_texts: &["scale statefulset/db --replicas=0"],
        ..ExpectedStatus::default()
    })?;
    let refused = run_recovery_command(stage, &RECOVER_ARGS)?;
    refused.ensure_refused("MDB256")?;
    ensure!(
        refused.describe_run().contains("--replicas=0"),
        "it does not say to stop them:\n{}",
        refused.describe_run()
    );
    scale_to_zero(stage)?;
    let took = without_the_wrong_one(stage, &history)?;
    let said = seen
        .findings()
        .find(|finding| finding["code"] == "MDB256")
        .map(|finding| finding["summary"].to_string());
    stage.record_result(TrialRecord {
        fault: "one member cut off; the majority writes on, then dies, and somebody runs `pc.bootstrap` on that one".to_owned(),
        plugin_actions: format!(
            "`status`: MDB256 {}, before their second start, with the command that stops them; `galera recover` refused; from the stopped \
             set `galera recover --replicas 3` elected one of the majority, and the other side took a full copy",
            said.unwrap_or_default().trim_matches('"')
        ),
        duration: Some(took),
        acknowledged_rows: Some(20),
    })
}

/// The same, and db-2 does not stop cleanly: only its saved view shows that it was alone.
pub fn wrong_one_killed(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    wrong_one(stage)?;
    stage
        .cluster
        .sql(2, "INSERT INTO trial.of_the_wrong_one VALUES (1)")?;
    // A frozen server does not receive the signal to stop: it is killed when its grace period is
    // over.
    let frozen = stage
        .faults
        .pause_process(&stage.cluster.pod(2)?, "mariadbd")?;
    scale_to_zero(stage)?;
    frozen.heal()?;
    let took = without_the_wrong_one(stage, &history)?;
    for ordinal in 0..3 {
        let rows = stage
            .cluster
            .sql(ordinal, "SELECT COUNT(*) FROM trial.of_the_wrong_one")?;
        ensure!(
            rows.trim() == "0",
            "db-{ordinal} holds a row of the component that was given up"
        );
    }
    stage.record_result(TrialRecord {
        fault: "one member cut off; the majority dies, somebody runs `pc.bootstrap` on that one, clients write there, and it is killed".to_owned(),
        plugin_actions: "`galera recover --replicas 3` told from the view it left that it was alone, elected one of the majority, and said that its rows \
              are erased by a full copy"
            .to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(20),
    })
}

/// The majority writes on without db-2, and crashes; db-2 is primary alone.
fn wrong_one(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(
        0,
        "CREATE OR REPLACE TABLE trial.of_the_wrong_one (id INT PRIMARY KEY)",
    )?;
    let (seqnos, cut) = outage::isolate_member_and_write(stage)?;
    outage::kill_without_saved_view(stage, &[0, 1])?;
    cut.into_iter().try_for_each(ActiveFault::heal)?;
    ensure!(seqnos[2] < seqnos[0], "{seqnos:?}");
    // A member that joins db-2 before it is primary would share its component, and no data would be
    // lost. So db-2 is made primary when both others have just begun to wait for their next start.
    let mut since: Option<Instant> = None;
    wait_until(
        "the wrong one is Primary, alone",
        DEFAULT_WAIT_TIMEOUT * 7,
        || {
            let waits = |ordinal| {
                stage
                    .cluster
                    .pod(ordinal)
                    .map(|pod| pod.restarts > 2 && pod.container_state.contains("CrashLoopBackOff"))
            };
            since = if waits(0)? && waits(1)? {
                since.or_else(|| Some(Instant::now()))
            } else {
                None
            };
            let for_now = since.is_some_and(|since| since.elapsed() < Duration::from_secs(20));
            ensure!(for_now, "one of them tries, or has waited for long");
            let alone =
                |wsrep: &WsrepStatus| wsrep.cluster_status == "Primary" && wsrep.cluster_size == 1;
            if !alone(&stage.wsrep_status(2)?) {
                force_primary_component(stage, 2)?;
                thread::sleep(Duration::from_secs(1));
            }
            let wsrep = stage.wsrep_status(2)?;
            ensure!(alone(&wsrep), "{wsrep:?}");
            Ok(())
        },
    )
    .map(drop)
}

/// Recovers from the stopped set: a member of the majority is bootstrapped, once the loss of the
/// other side is accepted.
fn without_the_wrong_one(stage: &TestStage, history: &str) -> Result<Duration> {
    let refused = run_recovery_command(stage, &[&RECOVER_ARGS[..], &["--replicas", "3"]].concat())?;
    let printed = refused.document.to_string();
    let command = printed
        .split('"')
        .find_map(|text| text.strip_prefix("kubectl mariadb galera bootstrap "));
    let command = command.with_context(|| refused.describe_run())?;
    ensure!(
        refused.output.code == Some(5) && command.contains("db-2:alone-until-"),
        "{command}"
    );

    run_recovery_command(stage, &["operation", "abort", "-y"])?;
    let flags = command.split(' ').take_while(|word| *word != "-n");
    let bootstrap: Vec<&str> = ["galera", "bootstrap", "-y"]
        .into_iter()
        .chain(flags)
        .collect();
    let recovered = run_recovery_command(stage, &bootstrap)?;
    recovered.ensure_outcome(0, "done")?;
    ensure_fully_recovered(stage, history)?;
    let told = recovered
        .describe_run()
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    ensure!(
        told.contains("ended alone in a primary component, behind"),
        "{}",
        recovered.describe_run()
    );
    ensure_majority_rows_present(stage, &recovered)?;
    Ok(recovered.duration)
}

/// All killed, and a user has scaled the set to 0: it no longer shows the number of members.
pub fn scaled_to_zero(stage: &TestStage) -> Result<()> {
    let seen = crash_and_recover_under_load(stage, || {
        scale_to_zero(stage)?;
        from_zero(stage)
    })?;
    let did =
        "named the number to give; with `--replicas 3` read, elected, founded and joined as ever";
    record_recovery_result(stage, "all killed, and the set is scaled to 0", did, &seen)
}

fn from_zero(stage: &TestStage) -> Result<super::RecoveryRun> {
    let refused = run_recovery_command(stage, &RECOVER_ARGS)?;
    refused.ensure_refused("MDB101")?;
    ensure!(
        refused
            .describe_run()
            .contains("galera recover db --replicas 3"),
        "it does not say the way on:\n{}",
        refused.describe_run()
    );
    let recovered =
        run_recovery_command(stage, &[&RECOVER_ARGS[..], &["--replicas", "3"]].concat())?;
    recovered.ensure_outcome(0, "done")?;
    Ok(recovered)
}

/// The plugin is killed when it has recorded the bootstrap node. A user scales the set up, its
/// first server starts and finds no primary component, and the set is scaled down again: it looks
/// as before, but the recorded positions are outdated.
pub fn scaled_and_back(stage: &TestStage) -> Result<()> {
    let seen = crash_and_recover_under_load(stage, || {
        // Helper pods have to start before anything is written, which takes some seconds.
        let elected = |_: &Value, _: &[String]| {
            let journal = stage
                .cluster
                .get_object("configmap/kubectl-mariadb.db")
                .map(|journal| journal["data"]["current"].to_string());
            journal.is_ok_and(|journal| {
                journal
                    .replace('\\', "")
                    .contains("\"safeToBootstrap\":true")
            })
        };
        let args = [&RECOVER_ARGS[..], &["db", "--pod-timeout=15s"]].concat();
        crate::operations::run_and_kill_on_cluster_state(stage, &args, elected)?;
        ensure!(
            find_bootstrap_pod(&list_server_pod_names(stage)?).is_none(),
            "it was not killed in time"
        );
        scale_with_kubectl(stage, 3)?;
        // The StatefulSet creates no further pod while the first is not ready.
        wait_until("db-0 has tried to start", DEFAULT_WAIT_TIMEOUT * 3, || {
            let tried = stage.cluster.pod(0)?;
            ensure!(
                tried.restarts > 0 || tried.container_state.contains("running"),
                "{tried:?}"
            );
            Ok(())
        })?;
        thread::sleep(Duration::from_secs(20));
        scale_to_zero(stage)?;
        let resumed = run_recovery_command(stage, &["operation", "resume", "-y"])?;
        resumed.ensure_outcome(0, "done")?;
        Ok(resumed)
    })?;
    let did = "read and elected anew; whole, with the history it had";
    record_recovery_result(
        stage,
        "all killed; the plugin dies after the election, the set is scaled up, and down again",
        did,
        &seen,
    )
}
