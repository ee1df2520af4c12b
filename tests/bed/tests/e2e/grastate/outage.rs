//! Rows 2, 4, 5, 6, 7, 8 and 19 of the fault matrix.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bed::testing::cluster::PodInfo;
use bed::testing::faults::ActiveFault;
use bed::testing::run::wait_until;
use mysql::prelude::Queryable;

use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

use super::{
    GrastateRun, ensure_no_helpers_remain, run_grastate, scale_to_zero, scale_up_and_wait_healthy,
    stop_members_in_order, suspend_operator_if_present,
};

/// Row 4: stopped in order, so the last member is known and no position has to be recovered.
pub fn clean_stop(stage: &TestStage) -> Result<()> {
    let live = run_grastate(stage, &["--yes"])?;
    ensure!(
        live.exit_code == 0 && live.document["election"]["result"] == "notNeeded",
        "{}",
        live.describe_run()
    );
    stop_members_in_order(stage)?;
    let said = check_election_after_clean_stop(stage)?.election_message();
    // The same directories start again: they were not damaged.
    scale_up_and_wait_healthy(stage)?;
    stage.record_message("a clean stop in order", &said)
}

/// Runs `galera grastate` on a cluster that was shut down gracefully. Checks that it elects db-0
/// from the state files alone, and returns the run.
pub fn check_election_after_clean_stop(stage: &TestStage) -> Result<GrastateRun> {
    let seen = run_grastate(stage, &["--yes", "--recover-positions"])?;
    ensure!(seen.elected_pod()? == "db-0", "{}", seen.describe_run());
    for ordinal in 0..3 {
        ensure!(
            seen.seqno_and_source(ordinal)?.1 == "grastate",
            "{}",
            seen.describe_run()
        );
        ensure!(
            seen.member_json(ordinal)?["files"]["readBy"] == "helper",
            "{}",
            seen.describe_run()
        );
    }
    let recovers = seen.document["helpers"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|helper| helper["kind"] == "recover");
    ensure!(recovers.count() == 0, "{}", seen.describe_run());
    ensure_no_helpers_remain(stage)?;
    Ok(seen)
}

/// Row 5: all stopped at the same moment, so none is marked as the last one. The elected member has
/// the highest position.
pub fn simultaneous_stop(stage: &TestStage) -> Result<()> {
    suspend_operator_if_present(stage)?;
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=0"])?;
    stage
        .faults
        .delete_pods(&stage.cluster.namespace, &["db-0", "db-1", "db-2"])?;
    scale_to_zero(stage)?;
    let seen = run_grastate(stage, &["--yes", "--recover-positions"])?;
    let elected = seen.elected_pod()?.to_owned();
    let seqnos = [
        seen.seqno_and_source(0)?.0,
        seen.seqno_and_source(1)?.0,
        seen.seqno_and_source(2)?.0,
    ];
    let highest = seqnos.iter().max().copied().unwrap_or_default();
    let of_elected = seqnos[elected.trim_start_matches("db-").parse::<usize>()?];
    ensure!(of_elected == highest, "{}", seen.describe_run());
    let tied = seen.document["election"]["tied"]
        .as_array()
        .map_or(0, Vec::len);
    ensure!(
        tied + 1 == seqnos.iter().filter(|seqno| **seqno == highest).count(),
        "{}",
        seen.describe_run()
    );
    ensure_no_helpers_remain(stage)?;
    stage.record_message(
        "a clean stop of all at one moment",
        &seen.election_message(),
    )
}

/// Rows 2 and 6: all killed, one of them behind the others, and no saved position is left.
pub fn crash(stage: &TestStage) -> Result<()> {
    let said = check_election_after_crash(stage)?.election_message();
    stage.record_message(
        "all killed, db-2 behind the others, and no saved position",
        &said,
    )
}

/// Crashes all servers while db-2 is behind, and checks that `galera grastate` recovers their
/// positions and elects another member. Returns the last run.
pub fn check_election_after_crash(stage: &TestStage) -> Result<GrastateRun> {
    let seqnos = crash_with_one_member_behind(stage)?;
    scale_to_zero(stage)?;
    let inspected = run_grastate(stage, &["--yes"])?;
    inspected.ensure_refused(4, "PositionUnknown")?;
    let seen = run_grastate(stage, &["--yes", "--recover-positions"])?;
    ensure!(
        ["db-0", "db-1"].contains(&seen.elected_pod()?),
        "db-2 was behind:\n{}",
        seen.describe_run()
    );
    for (ordinal, seqno) in (0..).zip(seqnos) {
        let (found, from) = seen.seqno_and_source(ordinal)?;
        ensure!(
            from == "recovery" && found == seqno,
            "db-{ordinal} was at {seqno}:\n{}",
            seen.describe_run()
        );
    }
    let lost = seen.member_json(2)?["losses"][0]
        .as_str()
        .unwrap_or_default()
        .to_owned();
    ensure!(
        lost.contains(&format!("write sets {} to {}", seqnos[2] + 1, seqnos[0])),
        "{lost}:\n{}",
        seen.describe_run()
    );
    ensure_no_helpers_remain(stage)?;
    Ok(seen)
}

/// Kills all servers while db-2 is disconnected and twenty rows behind. Returns the last seqno of
/// each member.
pub fn crash_with_one_member_behind(stage: &TestStage) -> Result<[u64; 3]> {
    let (seqnos, cut) = isolate_member_and_write(stage)?;
    kill_without_saved_view(stage, &[0, 1, 2])?;
    cut.into_iter().try_for_each(ActiveFault::heal)?;
    Ok(seqnos)
}

/// Kills the servers of these members. Their `gvwstate.dat` is deleted first, so that they cannot
/// restore the primary component by themselves.
pub fn kill_without_saved_view(stage: &TestStage, ordinals: &[u32]) -> Result<()> {
    let datadir = stage.cluster.shape.layout().datadir;
    let mut pods = Vec::new();
    for ordinal in ordinals {
        stage
            .cluster
            .exec(*ordinal, &format!("rm {datadir}/gvwstate.dat"), "")?;
        pods.push(stage.cluster.pod(*ordinal)?);
    }
    stage.faults.kill_servers(&pods)
}

/// Disconnects db-2 while the others write twenty rows. Returns the seqno of each member, and the
/// faults that keep db-2 disconnected.
pub fn isolate_member_and_write(stage: &TestStage) -> Result<([u64; 3], Vec<ActiveFault>)> {
    suspend_operator_if_present(stage)?;
    let pods = stage.cluster.pods()?;
    let [a, b, c] = pods.as_slice() else {
        anyhow::bail!("three pods")
    };
    // All members have the rows of an earlier trial.
    stage
        .cluster
        .connect(a)?
        .query_drop("DROP TABLE IF EXISTS trial.ahead")?;
    let cut = stage.faults.partition(&[a, b], &[c])?;
    stage.wait_for_wsrep_status("the majority goes on", &[0, 1], |wsrep| {
        wsrep.cluster_status == "Primary" && wsrep.cluster_size == 2
    })?;
    write_twenty_rows(stage, a)?;
    let mut seqnos = [0; 3];
    wait_until("both have all rows", DEFAULT_WAIT_TIMEOUT, || {
        for (ordinal, seqno) in (0..3).zip(&mut seqnos) {
            *seqno = u64::try_from(stage.wsrep_status(ordinal)?.last_committed)?;
        }
        ensure!(
            seqnos[0] == seqnos[1] && seqnos[0] > seqnos[2],
            "{seqnos:?}"
        );
        Ok(())
    })?;
    Ok((seqnos, cut))
}

/// Writes twenty rows to the table `trial.ahead`, which tests count later to detect data loss.
pub fn write_twenty_rows(stage: &TestStage, pod: &PodInfo) -> Result<()> {
    // The operator may have been suspended before it created the account and the database of the
    // writers.
    let mut writer = stage.cluster.connect(pod)?;
    writer.query_drop("CREATE DATABASE IF NOT EXISTS trial")?;
    writer.query_drop("CREATE TABLE IF NOT EXISTS trial.ahead (id INT PRIMARY KEY)")?;
    for id in 0..20 {
        writer.query_drop(format!("REPLACE INTO trial.ahead VALUES ({id})"))?;
    }
    Ok(())
}

/// Rows 6 and 19: the members crash-loop. Files are read in the seconds in which a container runs.
/// Recovery disturbs no start and does not wait without limit, and no helper pod stays.
pub fn crash_loop(stage: &TestStage) -> Result<()> {
    crash_with_one_member_behind(stage)?;
    wait_until(
        "a container waits for its next start",
        DEFAULT_WAIT_TIMEOUT * 2,
        || {
            let pods = stage.cluster.pods()?;
            ensure!(
                pods.iter()
                    .any(|pod| pod.container_state.contains("CrashLoopBackOff")),
                "{pods:?}"
            );
            Ok(())
        },
    )?;
    let began = Instant::now();
    let seen = run_grastate(stage, &["--yes", "--recover-positions"])?;
    ensure!(
        began.elapsed() < Duration::from_secs(180),
        "it took {:?}",
        began.elapsed()
    );
    ensure!([0, 4].contains(&seen.exit_code), "{}", seen.describe_run());
    if seen.exit_code == 0 {
        ensure!(
            ["db-0", "db-1"].contains(&seen.elected_pod()?),
            "{}",
            seen.describe_run()
        );
    }
    ensure_no_helpers_remain(stage)?;
    // With all pods stopped, the same members may be elected.
    scale_to_zero(stage)?;
    let quiet = run_grastate(stage, &["--yes", "--recover-positions"])?;
    ensure!(
        ["db-0", "db-1"].contains(&quiet.elected_pod()?),
        "{}",
        quiet.describe_run()
    );
    ensure_no_helpers_remain(stage)?;
    stage.record_message(
        "all crash-loop while positions are recovered, db-2 behind the others",
        &seen.election_message(),
    )
}

/// Rows 7 and 8: joiner and donor die during an SST. The incomplete copy is never elected, whatever
/// position it reports.
pub fn half_copy(stage: &TestStage) -> Result<()> {
    crash_during_sst(stage)?;
    scale_to_zero(stage)?;
    let seen = run_grastate(stage, &["--yes", "--recover-positions"])?;
    ensure!(
        ["db-0", "db-1"].contains(&seen.elected_pod()?),
        "{}",
        seen.describe_run()
    );
    ensure!(
        seen.member_json(2)?["trust"] == "never",
        "db-2 has an incomplete copy:\n{}",
        seen.describe_run()
    );
    let recovered: Vec<&str> = seen.document["helpers"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|helper| helper["kind"] == "recover")
        .filter_map(|helper| helper["pod"].as_str())
        .collect();
    ensure!(
        !recovered.contains(&"db-2"),
        "positions were recovered from an incomplete copy: {recovered:?}"
    );
    ensure_no_helpers_remain(stage)?;
    stage.record_message(
        "joiner and donor die in the middle of a state transfer, and the third with them",
        &seen.election_message(),
    )
}

/// Kills all three members during an SST to db-2. None is started again.
pub fn crash_during_sst(stage: &TestStage) -> Result<()> {
    let datadir = stage.cluster.shape.layout().datadir;
    suspend_operator_if_present(stage)?;
    stage
        .cluster
        .exec(2, &format!("rm {datadir}/grastate.dat"), "")?;
    stage
        .faults
        .delete_pods(&stage.cluster.namespace, &["db-2"])?;
    let copy = stage.pause_next_sst()?;
    for ordinal in [0, 1] {
        stage
            .cluster
            .exec(ordinal, &format!("rm -f {datadir}/gvwstate.dat"), "")
            .ok();
    }
    // Killed before the set is scaled to 0: a parallel set would stop all of them at once, and
    // cleanly.
    stage.faults.kill_servers(&stage.cluster.pods()?)?;
    stage
        .cluster
        .kubectl(&["scale", "statefulset/db", "--replicas=0"])?;
    copy.heal()
}
