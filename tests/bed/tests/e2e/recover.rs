//! `galera recover` with writers: from a total outage to every member Synced, and every
//! acknowledged row there.

pub mod disturbed;
pub mod held;
pub mod lost;
pub mod outside;
pub mod rows;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bed::testing::faults::ActiveFault;
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::ProcessOutput;
use bed::testing::writers::{WriteTarget, Writers};
use serde_json::Value;

use crate::grastate::{ensure_no_helpers_remain, outage};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};

/// The time limit for a recovery. It allows for three small members on a busy machine, and for five
/// attempts of 70 s each to start a helper pod that cannot be scheduled.
const RECOVER_COMMAND_TIMEOUT: Duration = Duration::from_secs(720);

struct RecoveryRun {
    output: ProcessOutput,
    document: Value,
    duration: Duration,
}

fn run_recovery_command(stage: &TestStage, args: &[&str]) -> Result<RecoveryRun> {
    let began = Instant::now();
    let target: &[&str] = if args.contains(&"bootstrap") {
        &[]
    } else {
        &["db"]
    };
    let args = [
        args,
        target,
        &[
            "-n",
            &stage.cluster.namespace,
            "--pod-timeout=15s",
            "-o",
            "json",
        ],
    ]
    .concat();
    let output = stage.plugin.run_within(&args, RECOVER_COMMAND_TIMEOUT)?;
    let document = serde_json::from_str(&output.stdout).with_context(|| {
        format!(
            "exit {:?} and no document: {}{}",
            output.code, output.stdout, output.stderr
        )
    })?;
    Ok(RecoveryRun {
        document,
        duration: began.elapsed(),
        output,
    })
}

impl RecoveryRun {
    fn describe_run(&self) -> String {
        format!(
            "exit {:?} after {:?}\n{:#}\n{}",
            self.output.code, self.duration, self.document, self.output.stderr
        )
    }

    fn summary_line(&self) -> String {
        format!(
            "exit {}: {}",
            self.output.code.unwrap_or(-1),
            self.document["message"].as_str().unwrap_or_default()
        )
    }

    fn ensure_exit_code(&self, exit: i32) -> Result<()> {
        ensure!(
            self.output.code == Some(exit),
            "exit {exit} was expected:\n{}",
            self.describe_run()
        );
        Ok(())
    }

    fn ensure_refused(&self, code: &str) -> Result<()> {
        let right = self.output.code == Some(5) && self.document["code"] == code;
        ensure!(
            right,
            "exit 5 and {code} were expected:\n{}",
            self.describe_run()
        );
        Ok(())
    }

    /// Checks that the plan chose one of the `allowed_pods` as the bootstrap node. The plan is read
    /// from stderr, because the JSON output of a completed operation lists no steps.
    fn ensure_bootstrapped_from(&self, allowed_pods: &[&str]) -> Result<()> {
        let told = self
            .output
            .stderr
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        let bootstraps = |pod: &&str| told.contains(&format!("use {pod} as the bootstrap node"));
        let right = allowed_pods.iter().any(bootstraps)
            && !["db-0", "db-1", "db-2"]
                .iter()
                .any(|pod| bootstraps(pod) && !allowed_pods.contains(pod));
        ensure!(
            right,
            "one of {allowed_pods:?} was to be the bootstrap node:\n{}",
            self.describe_run()
        );
        Ok(())
    }

    fn ensure_outcome(&self, exit: i32, outcome: &str) -> Result<()> {
        let right = self.output.code == Some(exit) && self.document["outcome"] == outcome;
        ensure!(
            right,
            "exit {exit} and {outcome} were expected:\n{}",
            self.describe_run()
        );
        Ok(())
    }
}

/// Checks that every member has the twenty rows that were written while db-2 was disconnected.
fn ensure_majority_rows_present(stage: &TestStage, recovered: &RecoveryRun) -> Result<()> {
    for ordinal in 0..3 {
        let rows = stage
            .cluster
            .sql(ordinal, "SELECT COUNT(*) FROM trial.ahead")?;
        ensure!(
            rows.trim() == "20",
            "db-{ordinal} holds {rows} of 20 rows\n{}",
            recovered.describe_run()
        );
    }
    Ok(())
}

/// Checks that the cluster is healthy, that its state UUID is `state_uuid`, and that no helper or
/// bootstrap pod remains.
pub fn ensure_fully_recovered(stage: &TestStage, state_uuid: &str) -> Result<()> {
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    ensure_no_helpers_remain(stage)?;
    let bare = stage.cluster.kubectl(&[
        "get",
        "pods",
        "-l",
        "kubectl-mariadb/bootstrap",
        "-o",
        "name",
    ])?;
    ensure!(bare.trim().is_empty(), "left: {bare}");
    let set = stage.cluster.get_object("statefulset/db")?;
    ensure!(
        set["spec"]["replicas"] == 3 && set["spec"]["ordinals"].is_null(),
        "{:#}",
        set["spec"]
    );
    let now = stage.wsrep_status(0)?.state_uuid;
    ensure!(
        now == state_uuid,
        "the history was {state_uuid} and is {now}"
    );
    stage.expect_status(&ExpectedStatus::default()).map(drop)
}

/// Row 2: all servers are killed under load, and no saved view is left: without a primary
/// component, each start fails.
pub fn all_killed(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    let whole = run_recovery_command(stage, &["galera", "recover", "-y"])?;
    whole.ensure_outcome(0, "nothingToDo")?;
    // They never rest: the members have to join a cluster that is as busy as it can be.
    let writers = Writers::start_steady(
        &stage.cluster,
        &WriteTarget::Any,
        3,
        Duration::ZERO,
        &stage.artifacts_folder.join("acknowledged"),
    )?;
    std::thread::sleep(Duration::from_secs(3));
    let datadir = stage.cluster.shape.layout().datadir;
    for ordinal in 0..3 {
        stage
            .cluster
            .exec(ordinal, &format!("rm {datadir}/gvwstate.dat"), "")?;
    }
    stage.faults.kill_servers(&stage.cluster.pods()?)?;
    std::thread::sleep(Duration::from_secs(5));
    let recovered = run_recovery_command(stage, &["galera", "recover", "-y"])?;
    recovered.ensure_outcome(0, "done")?;
    let written = writers.stop()?;
    ensure_fully_recovered(stage, &history)?;
    eprintln!(
        "all_killed: whole after {:.1} s; {} rows acknowledged, longest gap {:.1} s",
        recovered.duration.as_secs_f32(),
        written.acknowledged.row_count(),
        written.longest_gap.as_secs_f32()
    );
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    stage.record_result(TrialRecord {
        fault: "all servers killed while writers write, no saved view left".to_owned(),
        plugin_actions: format!(
            "stopped what crashed, read and recovered all positions, elected; {}",
            recovered.document["message"]
        ),
        duration: Some(recovered.duration),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// Rows 2 and 6: one member was behind when all died. It is not the bootstrap node.
pub fn one_behind(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    let seqnos = outage::crash_with_one_member_behind(stage)?;
    ensure!(seqnos[2] < seqnos[0], "{seqnos:?}");
    let recovered = run_recovery_command(stage, &["galera", "recover", "-y"])?;
    recovered.ensure_outcome(0, "done")?;
    recovered.ensure_bootstrapped_from(&["db-0", "db-1"])?;
    ensure_fully_recovered(stage, &history)?;
    ensure_majority_rows_present(stage, &recovered)?;
    stage.record_result(TrialRecord {
        fault: "one member cut off and behind, then all killed".to_owned(),
        plugin_actions: format!(
            "did not elect the one behind; {}",
            recovered.document["message"]
        ),
        duration: Some(recovered.duration),
        acknowledged_rows: None,
    })
}

/// Row 12, and then the majority dies: the surviving member has fewer transactions than the dead
/// ones.
pub fn who_lives_knows_less(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    let (seqnos, cut) = outage::isolate_member_and_write(stage)?;
    outage::kill_without_saved_view(stage, &[0, 1])?;
    cut.into_iter().try_for_each(ActiveFault::heal)?;
    ensure!(seqnos[2] < seqnos[0], "{seqnos:?}");
    let recovered = run_recovery_command(stage, &["galera", "recover", "-y"])?;
    recovered.ensure_outcome(0, "done")?;
    ensure_fully_recovered(stage, &history)?;
    ensure_majority_rows_present(stage, &recovered)?;
    stage.record_result(TrialRecord {
        fault: "one member cut off; the majority writes on, then dies; the cut heals".to_owned(),
        plugin_actions: format!(
            "did not run pc.bootstrap on the one that lived; {}",
            recovered.document["message"]
        ),
        duration: Some(recovered.duration),
        acknowledged_rows: Some(20),
    })
}

/// Row 6 by the user's choice: the member behind is bootstrapped, after the user has accepted the
/// named data loss.
pub fn chosen_behind(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    let seqnos = outage::crash_with_one_member_behind(stage)?;
    let refused = run_recovery_command(stage, &["galera", "bootstrap", "db-2", "-y"])?;
    let what = format!("db-0,db-1:{}-{}", seqnos[2] + 1, seqnos[0]);
    let right = refused.output.code == Some(5)
        && refused.document["code"] == "MDB732"
        && refused.describe_run().contains(&what);
    ensure!(
        right,
        "a refusal that names {what} was expected:\n{}",
        refused.describe_run()
    );
    let accepted = run_recovery_command(
        stage,
        &[
            "galera",
            "bootstrap",
            "db-2",
            "-y",
            &format!("--accept-data-loss={what}"),
        ],
    )?;
    accepted.ensure_outcome(0, "done")?;
    ensure_fully_recovered(stage, &history)?;
    for ordinal in 0..3 {
        let tables = stage.cluster.sql(
            ordinal,
            "SELECT COUNT(*) FROM information_schema.tables WHERE table_name = 'ahead'",
        )?;
        ensure!(
            tables.trim() == "0",
            "db-{ordinal} still holds what was erased\n{}",
            accepted.describe_run()
        );
    }
    stage.record_result(TrialRecord {
        fault: "one member cut off and behind, then all killed; the user chooses that one".to_owned(),
        plugin_actions: "named what the others hold more and refused; done with exactly these words; all hold the same afterwards"
            .to_owned(),
        duration: Some(accepted.duration),
        acknowledged_rows: None,
    })
}

/// The first ordinal misses rows, and only its pod can start while no member is Ready.
pub fn init_needs_member(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let history = stage.wsrep_status(0)?.state_uuid;
    let start_at = |start: u32, replicas: u32| {
        let patch =
            serde_json::json!({"spec": {"ordinals": {"start": start}, "replicas": replicas}});
        cluster.kubectl(&[
            "patch",
            "statefulset/db",
            "--type=merge",
            "-p",
            &patch.to_string(),
        ])
    };
    let wait_for_deletion = |pod| cluster.kubectl(&["wait", "--for=delete", pod, "--timeout=60s"]);

    start_at(1, 2)?;
    wait_for_deletion("pod/db-0")?;
    outage::write_twenty_rows(stage, &cluster.pod(1)?)?;
    start_at(1, 0)?;
    wait_for_deletion("pod/db-1")?;
    cluster.kubectl(&[
        "patch",
        "statefulset/db",
        "--type=merge",
        "-p",
        r#"{"spec":{"ordinals":null}}"#,
    ])?;

    let recovered = run_recovery_command(stage, &["galera", "recover", "-y", "--replicas", "3"])?;
    recovered.ensure_outcome(0, "done")?;
    recovered.ensure_bootstrapped_from(&["db-1"])?;
    ensure!(
        recovered.describe_run().contains("no member is Ready"),
        "{}",
        recovered.describe_run()
    );

    ensure_fully_recovered(stage, &history)?;
    ensure_majority_rows_present(stage, &recovered)?;
    stage.record_message(
        "only the first ordinal can start alone, and it is behind",
        &recovered.summary_line(),
    )
}
