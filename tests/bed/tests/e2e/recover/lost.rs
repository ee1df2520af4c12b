//! Outages in which data loss cannot be avoided: servers that did not flush their log at each
//! commit, and a lost node. Only the announced data is lost.

use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::wait_until;
use bed::testing::shape::WRITER_DATABASE;
use bed::testing::writers::{AcknowledgedRows, WriteTarget, Writers};
use mysql::prelude::Queryable;

use crate::grastate::outage;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};

use super::rows::RECOVER_ARGS;
use super::{ensure_fully_recovered, run_recovery_command};

/// All servers are killed while they change a table. Galera has a zero UUID in every `grastate.dat`
/// then, as in data that must not be used.
pub fn killed_in_ddl(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let history = stage.wsrep_status(0)?.state_uuid;
    let datadir = cluster.shape.layout().datadir;
    cluster.sql(
        0,
        &format!("CREATE TABLE {WRITER_DATABASE}.wide (id INT PRIMARY KEY, t VARCHAR(200))"),
    )?;
    let rows = 400_000;
    cluster.sql(0, &format!("INSERT INTO {WRITER_DATABASE}.wide SELECT seq, REPEAT('x', 150) FROM {WRITER_DATABASE}.seq_1_to_{rows}"))?;
    let mut client = cluster.connect_writer(&cluster.pod(0)?)?;
    // Computing the column takes far longer than it takes to kill the servers.
    let change = format!(
        "ALTER TABLE {WRITER_DATABASE}.wide ADD COLUMN sum CHAR(32) AS (MD5(REPEAT(t, 300))) STORED, ALGORITHM=COPY"
    );
    let changing = thread::spawn(move || client.query_drop(change));
    wait_until("all members change the table", DEFAULT_WAIT_TIMEOUT, || {
        for ordinal in 0..3 {
            let state = cluster
                .exec(ordinal, &format!("cat {datadir}/grastate.dat"), "")?
                .stdout;
            ensure!(
                state.contains("00000000-0000-0000-0000-000000000000"),
                "db-{ordinal}: {state}"
            );
        }
        Ok(())
    })?;
    // Their `gvwstate.dat` stays: it tells them from members that wait for an SST. With it they
    // would form a cluster with the zero UUID within seconds (MDB207), so db-2 is partitioned from
    // the others until its pod is replaced.
    let pods = cluster.pods()?;
    let _partition = stage.faults.partition(&[&pods[0], &pods[1]], &[&pods[2]])?;
    stage.faults.kill_servers(&pods)?;
    ensure!(
        changing.join().is_ok_and(|changed| changed.is_err()),
        "the table was changed before the servers were killed"
    );
    let recovered = run_recovery_command(stage, &RECOVER_ARGS)?;
    recovered.ensure_outcome(0, "done")?;
    ensure_fully_recovered(stage, &history)?;
    let table = |ordinal| {
        cluster.sql(
            ordinal,
            &format!("SELECT COUNT(*), MAX(id) FROM {WRITER_DATABASE}.wide"),
        )
    };
    for ordinal in 0..3 {
        ensure!(
            table(ordinal)? == format!("{rows}\t{rows}"),
            "db-{ordinal} has {}",
            table(ordinal)?
        );
    }
    stage.record_result(TrialRecord {
        fault: "all servers killed during ALTER TABLE: no state file has a state UUID".to_owned(),
        plugin_actions: format!(
            "recovered all positions, and elected; {}",
            recovered.document["message"]
        ),
        duration: Some(recovered.duration),
        acknowledged_rows: Some(rows),
    })
}

/// Safety G2: with `innodb_flush_log_at_trx_commit` 2 a commit is in the memory of the kernel,
/// which survives the death of the server; with 0 it is in the server for up to a second. Only the
/// last rows of each writer are lost then, the same on all members.
pub fn not_flushed(stage: &TestStage) -> Result<()> {
    let mut did = Vec::new();
    let mut rows = 0;
    let mut missing_rows = 0;
    let mut took = Vec::new();
    for flush in [2, 0, 2, 0] {
        let history = stage.wsrep_status(0)?.state_uuid;
        for ordinal in 0..3 {
            stage.cluster.sql(
                ordinal,
                &format!("SET GLOBAL innodb_flush_log_at_trx_commit={flush}"),
            )?;
        }
        let writers = Writers::start(
            &stage.cluster,
            &WriteTarget::Any,
            3,
            &stage.artifacts_folder.join("acknowledged"),
        )?;
        thread::sleep(Duration::from_secs(4));
        outage::kill_without_saved_view(stage, &[0, 1, 2])?;
        let written = writers.stop()?;
        let recovered = run_recovery_command(stage, &RECOVER_ARGS)?;
        recovered.ensure_outcome(0, "done")?;
        let told = recovered
            .output
            .stderr
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        let announced = "may lack up to one second of the transactions that it acknowledged";
        ensure!(
            told.contains(announced),
            "it does not say what may be lost:\n{}",
            recovered.describe_run()
        );
        ensure_fully_recovered(stage, &history)?;
        let (held, lost) = held_and_lost(stage, &written.acknowledged)?;
        eprintln!(
            "         flush {flush}: {lost} of {} rows lost, {:.1} s",
            written.acknowledged.row_count(),
            recovered.duration.as_secs_f32()
        );
        ensure!(
            flush == 0 || lost == 0,
            "the server alone died, and {lost} rows that the kernel had are lost"
        );
        // One of the four seconds, and the time it took to kill the servers.
        ensure!(
            lost * 2 <= written.acknowledged.row_count(),
            "{lost} of {} rows are lost",
            written.acknowledged.row_count()
        );
        oracle::check_final_state(&stage.cluster, &held)?;
        did.push(format!(
            "flush {flush}: {lost} of {} lost",
            written.acknowledged.row_count()
        ));
        rows += held.row_count();
        missing_rows += lost;
        took.push(recovered.duration);
    }
    stage.record_missing_rows(missing_rows, TrialRecord {
        fault: "all killed while writers write with innodb_flush_log_at_trx_commit 2 and 0, no saved view left".to_owned(),
        plugin_actions: format!("announced up to a second, and lost no more: {}", did.join(", ")),
        duration: took.into_iter().max(),
        acknowledged_rows: Some(rows),
    })
}

/// The acknowledged rows that are still there, and the number of lost ones. Only the last rows may
/// be lost.
fn held_and_lost(
    stage: &TestStage,
    acknowledged: &AcknowledgedRows,
) -> Result<(AcknowledgedRows, usize)> {
    let mut server = stage.cluster.connect(&stage.cluster.pod(0)?)?;
    let mut held = Vec::new();
    let mut lost = 0;
    for (writer, promised) in acknowledged.0.iter().enumerate() {
        let present: BTreeSet<u64> = server
            .query(format!("SELECT id FROM {WRITER_DATABASE}.w{writer}"))?
            .into_iter()
            .collect();
        let kept: BTreeSet<u64> = promised.intersection(&present).copied().collect();
        let first_lost = promised.difference(&present).min().copied();
        let in_the_middle = first_lost.is_some_and(|first| kept.iter().any(|id| *id > first));
        ensure!(
            !in_the_middle,
            "writer {writer} lost row {first_lost:?}, and later ones are there"
        );
        lost += promised.len() - kept.len();
        held.push(kept);
    }
    Ok((AcknowledgedRows(held), lost))
}

/// Row 9: all die, one of them with its node and its volume. The user accepts the loss of that
/// member, which is rebuilt on a new volume.
pub fn with_its_node(stage: &TestStage) -> Result<()> {
    let history = stage.wsrep_status(0)?.state_uuid;
    let node = stage.cluster.pod(2)?.node()?.to_owned();
    let claim = format!("pvc/{}-db-2", stage.cluster.shape.layout().claim_name);
    let volume = stage.cluster.get_object(&claim)?["spec"]["volumeName"]
        .as_str()
        .context("a bound claim")?
        .to_owned();
    let writers = Writers::start(
        &stage.cluster,
        &WriteTarget::Any,
        3,
        &stage.artifacts_folder.join("acknowledged"),
    )?;
    thread::sleep(Duration::from_secs(3));
    let off = stage.faults.power_off(&node)?;
    stage.wait_for_wsrep_status("the others go on", &[0, 1], |wsrep| {
        wsrep.cluster_status == "Primary" && wsrep.cluster_size == 2
    })?;
    outage::kill_without_saved_view(stage, &[0, 1])?;
    let written = writers.stop()?;
    // A member that does not respond may still run, and may have more transactions.
    let silent = run_recovery_command(stage, &RECOVER_ARGS)?;
    ensure!(
        [Some(4), Some(5)].contains(&silent.output.code),
        "a member that does not respond may still run:\n{}",
        silent.describe_run()
    );
    eprintln!("         while it is silent: {}", silent.summary_line());
    stage.cluster.kubectl(&["delete", "node", &node])?;
    wait_until("its pod is gone with it", DEFAULT_WAIT_TIMEOUT * 3, || {
        let there = stage
            .cluster
            .pods()?
            .iter()
            .any(|pod| pod.name == "db-2" && pod.node().is_ok_and(|own| own == node));
        ensure!(!there, "it is there");
        Ok(())
    })?;
    let refused = run_recovery_command(stage, &RECOVER_ARGS)?;
    let words = format!("db-2:unread:{volume}");
    ensure!(
        refused.output.code == Some(5) && refused.describe_run().contains(&words),
        "{words} was to be named:\n{}",
        refused.describe_run()
    );
    eprintln!(
        "         {} after {:.0} s",
        refused.summary_line(),
        refused.duration.as_secs_f32()
    );
    run_recovery_command(stage, &["operation", "abort", "-y"])?.ensure_outcome(0, "aborted")?;
    let given_up = run_recovery_command(
        stage,
        &[
            "galera",
            "bootstrap",
            "db-0",
            "-y",
            &format!("--accept-data-loss={words}"),
        ],
    )?;
    eprintln!(
        "         {} after {:.0} s",
        given_up.summary_line(),
        given_up.duration.as_secs_f32()
    );
    if given_up.output.code != Some(0) {
        // The others run by now. The PVC on the lost node prevents the mark on db-2, and the plugin
        // says what to do.
        let advice = format!(
            "delete the PVC {} and resume",
            claim.trim_start_matches("pvc/")
        );
        ensure!(
            given_up.summary_line().contains(&advice),
            "{}",
            given_up.describe_run()
        );
        stage.cluster.kubectl(&["delete", &claim, "--wait=false"])?;
        run_recovery_command(stage, &["operation", "resume", "-y"])?.ensure_outcome(0, "done")?;
    }
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT * 3)?;
    ensure!(
        stage.cluster.pod(2)?.node()? != node,
        "it is on the node that is off"
    );
    ensure_fully_recovered(stage, &history)?;
    // Two of three members acknowledged each row, and db-0 was one of them.
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    off.heal()?;
    stage.record_result(TrialRecord {
        fault: "all die, one of them with its node and its volume".to_owned(),
        plugin_actions: format!(
            "refused while it was silent, and until it was given up as {}; then whole, on a new volume",
            words.replace(&volume, "PV")
        ),
        duration: Some(given_up.duration),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}
