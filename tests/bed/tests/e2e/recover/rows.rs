//! `galera recover` on more rows of the fault matrix: where it must change nothing, and where it
//! must refuse.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use bed::testing::faults::ActiveFault;
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::wait_until;
use bed::testing::writers::{WriteTarget, Writers};
use serde_json::Value;

use crate::grastate::{self, outage, run_script_on_volume, scale_to_zero};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

use super::{ensure_fully_recovered, ensure_majority_rows_present, run_recovery_command};

pub const RECOVER_ARGS: [&str; 3] = ["galera", "recover", "-y"];

/// Returns the generation of the StatefulSet and the uids of its pods. Tests compare two results to
/// check that a command has changed nothing.
pub fn generation_and_pod_uids(stage: &TestStage) -> Result<(Value, Vec<String>)> {
    let generation = stage.cluster.get_object("statefulset/db")?["metadata"]["generation"].clone();
    Ok((
        generation,
        stage
            .cluster
            .pods()?
            .into_iter()
            .map(|pod| pod.uid)
            .collect(),
    ))
}

/// Row 5: the pods of all are deleted at the same moment. None is marked as the last one, and no
/// write is lost, whichever is elected.
pub fn simultaneous_stop(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    let writers = Writers::start(
        &stage.cluster,
        &WriteTarget::Any,
        3,
        &stage.artifacts_folder.join("acknowledged"),
    )?;
    thread::sleep(Duration::from_secs(3));
    stage
        .faults
        .delete_pods(&stage.cluster.namespace, &["db-0", "db-1", "db-2"])?;
    wait_until(
        "the first one starts again, or not",
        DEFAULT_WAIT_TIMEOUT * 2,
        || {
            let pods = stage.cluster.pods()?;
            ensure!(pods.iter().any(|pod| pod.restarts > 0), "{pods:?}");
            Ok(())
        },
    )?;
    let recovered = run_recovery_command(stage, &RECOVER_ARGS)?;
    recovered.ensure_outcome(0, "done")?;
    let written = writers.stop()?;
    ensure_fully_recovered(stage, &history)?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    stage.record_result(TrialRecord {
        fault: "the pods of all are deleted at one moment while writers write".to_owned(),
        plugin_actions: recovered.summary_line(),
        duration: Some(recovered.duration),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}

/// Rows 7 and 8: all die during an SST to db-2. A member with an incomplete SST is never the
/// bootstrap node.
pub fn half_copy(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    outage::crash_during_sst(stage)?;
    scale_to_zero(stage)?;
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=3"])?;
    let recovered = run_recovery_command(stage, &RECOVER_ARGS)?;
    recovered.ensure_outcome(0, "done")?;
    recovered.ensure_bootstrapped_from(&["db-0", "db-1"])?;
    ensure_fully_recovered(stage, &history)?;
    stage.record_result(TrialRecord {
        fault: "joiner and donor die in the middle of a state transfer, and the third with them"
            .to_owned(),
        plugin_actions: recovered.summary_line(),
        duration: Some(recovered.duration),
        acknowledged_rows: None,
    })
}

/// Row 8: the donor dies during an SST. The files that its SST script leaves in its data directory
/// do not mean that its data is incomplete.
pub fn donor_killed(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    outage::write_twenty_rows(stage, &stage.cluster.pod(0)?)?;
    outage::crash_during_sst(stage)?;
    scale_to_zero(stage)?;
    let gave = |ordinal| {
        Ok(run_script_on_volume(
            stage,
            ordinal,
            "if [ -e wsrep_sst.pid ]; then echo gave; fi",
        )?
        .trim()
            == "gave")
    };
    let gave: Result<Vec<bool>> = [0, 1].into_iter().map(gave).collect();
    ensure!(
        gave?.contains(&true),
        "the script of the donor has left nothing"
    );
    let seen = grastate::run_grastate(stage, &["--yes", "--recover-positions"])?;
    for ordinal in [0, 1] {
        let member = seen.member_json(ordinal)?;
        ensure!(
            member["trust"] == "whole",
            "db-{ordinal} is whole:\n{}",
            seen.describe_run()
        );
    }
    ensure!(
        seen.member_json(2)?["trust"] == "never",
        "db-2 has an incomplete copy:\n{}",
        seen.describe_run()
    );
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=3"])?;
    let recovered = run_recovery_command(stage, &RECOVER_ARGS)?;
    recovered.ensure_outcome(0, "done")?;
    ensure_fully_recovered(stage, &history)?;
    ensure_majority_rows_present(stage, &recovered)?;
    stage.record_result(TrialRecord {
        fault: "the donor dies in the middle of a state transfer, and the others with it"
            .to_owned(),
        plugin_actions: format!(
            "took the donor's directory for whole; {}",
            recovered.summary_line()
        ),
        duration: Some(recovered.duration),
        acknowledged_rows: None,
    })
}

/// Row 10: one volume is of another history. The plugin names it, and starts no member over it
/// until the user has decided.
pub fn foreign_history(stage: &TestStage) -> Result<()> {
    const FOREIGN: &str = "650ade90-e4f7-11f1-9ccc-d3c02d18f50e";
    let history = stage.wsrep_status(0)?.state_uuid;
    outage::crash_with_one_member_behind(stage)?;
    scale_to_zero(stage)?;
    run_script_on_volume(
        stage,
        2,
        &format!(
            "sed -i -e 's/^uuid:.*/uuid:    {FOREIGN}/' -e 's/^seqno:.*/seqno:   900000/' grastate.dat"
        ),
    )?;
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=3"])?;
    let refused = run_recovery_command(stage, &RECOVER_ARGS)?;
    ensure!(
        refused.output.code == Some(5) && refused.describe_run().contains("650ade90"),
        "{}",
        refused.describe_run()
    );
    run_recovery_command(stage, &["operation", "abort", "-y"])?.ensure_outcome(0, "aborted")?;
    scale_to_zero(stage)?;
    run_script_on_volume(stage, 2, "rm -rf ./* ./.[!.]*")?;
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=3"])?;
    let recovered = run_recovery_command(stage, &RECOVER_ARGS)?;
    recovered.ensure_outcome(0, "done")?;
    ensure_fully_recovered(stage, &history)?;
    stage.record_result(TrialRecord {
        fault: "all killed, and the volume of db-2 is of another history, with the highest seqno"
            .to_owned(),
        plugin_actions: format!(
            "{}; whole once that volume was empty",
            refused.summary_line()
        ),
        duration: Some(refused.duration),
        acknowledged_rows: None,
    })
}

/// Row 13: a network partition between two members. Neither may continue alone; they recover when
/// it heals.
pub fn two_halves(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=2"])?;
    let two = stage.cluster.with_members(2);
    two.wait_healthy(DEFAULT_WAIT_TIMEOUT * 2)?;
    let pods = stage.cluster.pods()?;
    let [a, b] = pods.as_slice() else {
        anyhow::bail!("two pods")
    };
    let before = generation_and_pod_uids(stage)?;
    let cut = stage.faults.partition(&[a], &[b])?;
    stage.wait_for_wsrep_status("neither has the majority", &[0, 1], |wsrep| {
        wsrep.cluster_status == "non-Primary"
    })?;
    let began = Instant::now();
    let left_alone = thread::scope(|scope| {
        let recovery = scope.spawn(|| run_recovery_command(stage, &RECOVER_ARGS));
        thread::sleep(Duration::from_secs(15));
        let healed = cut.into_iter().try_for_each(ActiveFault::heal);
        let ended = recovery
            .join()
            .map_err(|_| anyhow!("the recovery panicked"))?;
        healed.and(ended)
    })?;
    two.wait_healthy(DEFAULT_WAIT_TIMEOUT * 2)?;
    ensure!(
        generation_and_pod_uids(stage)? == before,
        "it has changed something:\n{}",
        left_alone.describe_run()
    );
    let took = began.elapsed();
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=3"])?;
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT * 3)?;
    ensure_fully_recovered(stage, &history)?;
    stage.record_result(TrialRecord {
        fault: "a cut between the two members of a cluster; it heals after 15 s".to_owned(),
        plugin_actions: format!("forced nothing; {}", left_alone.summary_line()),
        duration: Some(took),
        acknowledged_rows: None,
    })
}

/// Row 18: one server is frozen during all checks of the plugin, and for longer than the others
/// wait for it.
pub fn frozen(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    let before = generation_and_pod_uids(stage)?;
    let asleep = stage
        .faults
        .pause_process(&stage.cluster.pod(2)?, "mariadbd")?;
    let began = Instant::now();
    let seen = thread::scope(|scope| {
        let recovery = scope.spawn(|| run_recovery_command(stage, &RECOVER_ARGS));
        thread::sleep(Duration::from_secs(20));
        let healed = asleep.heal();
        let ended = recovery
            .join()
            .map_err(|_| anyhow!("the recovery panicked"))?;
        healed.and(ended)
    })?;
    let took = began.elapsed();
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT * 3)?;
    ensure!(
        generation_and_pod_uids(stage)? == before,
        "it has changed something:\n{}",
        seen.describe_run()
    );
    ensure_fully_recovered(stage, &history)?;
    stage.record_result(TrialRecord {
        fault: "the server of db-2 sleeps (SIGSTOP) for 20 s".to_owned(),
        plugin_actions: format!("changed nothing; {}", seen.summary_line()),
        duration: Some(took),
        acknowledged_rows: None,
    })
}

/// How often all servers are killed in one trial.
const ROUNDS: usize = 20;

/// Row 2, repeated: all servers are killed while writers write. Every second time no saved view is
/// left, and they cannot recover by themselves.
pub fn rounds(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    let datadir = stage.cluster.shape.layout().datadir;
    let flush = stage
        .cluster
        .sql(0, "SELECT @@innodb_flush_log_at_trx_commit")?;
    ensure!(
        flush.trim() == "1",
        "innodb_flush_log_at_trx_commit is {flush}"
    );
    let mut rows = 0;
    let mut took = Vec::new();
    for round in 0..ROUNDS {
        let writers = Writers::start(
            &stage.cluster,
            &WriteTarget::Any,
            3,
            &stage.artifacts_folder.join("acknowledged"),
        )?;
        thread::sleep(Duration::from_secs(3));
        let forgotten = round % 2 == 0;
        for ordinal in (0..3).filter(|_| forgotten) {
            stage
                .cluster
                .exec(ordinal, &format!("rm {datadir}/gvwstate.dat"), "")?;
        }
        stage.faults.kill_servers(&stage.cluster.pods()?)?;
        let recovered = run_recovery_command(stage, &RECOVER_ARGS)?;
        ensure!(
            recovered.output.code == Some(0),
            "round {round}: {}",
            recovered.describe_run()
        );
        stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT * 2)?;
        let written = writers.stop()?;
        oracle::check_final_state(&stage.cluster, &written.acknowledged)
            .with_context(|| format!("round {round}"))?;
        let how = if forgotten {
            "views gone"
        } else {
            "views saved"
        };
        let count = written.acknowledged.row_count();
        eprintln!(
            "         round {round}, {how}: {count} rows, {:.1} s, {}",
            recovered.duration.as_secs_f32(),
            recovered.summary_line()
        );
        rows += count;
        if forgotten {
            took.push(recovered.duration);
        }
    }
    ensure_fully_recovered(stage, &history)?;
    took.sort_unstable();
    stage.record_result(TrialRecord {
        fault: format!("{ROUNDS} times: all servers killed while writers write, every second time without saved views"),
        plugin_actions: format!("whole each time; the time is the median of those {} that it had to recover", took.len()),
        duration: took.get(took.len() / 2).copied(),
        acknowledged_rows: Some(rows),
    })
}

/// Row 2 without the plugin, for comparison: the steps of the vendor's manual, typed without a
/// pause.
pub fn by_hand(stage: &TestStage) -> Result<()> {
    const RECOVER_ARGS: &str = "mariadbd --user=mysql --datadir=$PWD --socket=/tmp/socket --pid-file=/tmp/pid --skip-networking \
        --binlog-format=ROW --innodb-autoinc-lock-mode=2 --wsrep-on=ON --wsrep-cluster-address=gcomm:// \
        --wsrep-provider=/usr/lib/galera/libgalera_smm.so --wsrep-recover >/tmp/log 2>&1 || true; chown -R mysql:mysql .; \
        grep -o 'Recovered position.*' /tmp/log | grep -oE ':[0-9]+' | tail -1 | tr -d : || cat /tmp/log";
    let history = stage.wsrep_status(0)?.state_uuid;
    let writers = Writers::start(
        &stage.cluster,
        &WriteTarget::Any,
        3,
        &stage.artifacts_folder.join("acknowledged"),
    )?;
    thread::sleep(Duration::from_secs(3));
    outage::kill_without_saved_view(stage, &[0, 1, 2])?;
    thread::sleep(Duration::from_secs(5));
    let began = Instant::now();
    scale_to_zero(stage)?;
    let mut positions = Vec::new();
    for ordinal in 0..3 {
        let position = run_script_on_volume(stage, ordinal, RECOVER_ARGS)?;
        positions.push(
            position
                .trim()
                .parse::<u64>()
                .with_context(|| format!("db-{ordinal}: {position:?}"))?,
        );
    }
    ensure!(
        positions[0] >= positions[1] && positions[0] >= positions[2],
        "db-0 cannot be the bootstrap node: {positions:?}"
    );
    run_script_on_volume(
        stage,
        0,
        "sed -i 's/^safe_to_bootstrap:.*/safe_to_bootstrap: 1/' grastate.dat",
    )?;
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=3"])?;
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT * 3)?;
    let took = began.elapsed();
    let written = writers.stop()?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    ensure_fully_recovered(stage, &history)?;
    eprintln!("         by hand {:.1} s", took.as_secs_f32());
    stage.record_result(TrialRecord {
        fault: "all servers killed while writers write, no saved view left: by hand, for comparison".to_owned(),
        plugin_actions: "nothing: scale to 0, a pod for each volume that recovers its position, one marked as safe, scale to 3".to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}
