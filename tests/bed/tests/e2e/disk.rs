//! A volume without a free byte: `status` reports it, and `binlog purge` lets the writers continue.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::wait_until;
use bed::testing::shape::WRITER_DATABASE;
use bed::testing::writers::{WriteTarget, Writers};

use crate::operations::{describe_output, run_expecting_exit, stdout_contains};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};

/// Every commit on the primary waits for space, while one replica is stopped.
pub fn primary_full(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    write_binary_logs(stage, 16)?;
    let position = cluster.sql(0, "SELECT @@gtid_binlog_pos")?;
    cluster.sql(
        2,
        &format!("DO MASTER_GTID_WAIT('{position}', 60); STOP SLAVE"),
    )?;
    write_binary_logs(stage, 2)?;

    let writers = start_writers(stage)?;
    fill_data_volume(stage)?;
    wait_until("commits wait for space", DEFAULT_WAIT_TIMEOUT, || {
        let states = cluster.sql(0, "SELECT state FROM information_schema.PROCESSLIST")?;
        ensure!(states.contains("free space"), "the states are {states}");
        Ok(())
    })?;

    let began = Instant::now();
    run_printed_purge(stage, "MDB402")?;
    writers.wait_for_next_row(DEFAULT_WAIT_TIMEOUT)?;
    let took = began.elapsed();

    let everything = ["binlog", "purge", "db", "--keep", "0s", "--yes"];
    let kept = run_expecting_exit(stage, &everything, 5)?;
    ensure!(
        stdout_contains(&kept, "for db-2"),
        "{}",
        describe_output(&kept)
    );
    cluster.sql(2, "START SLAVE")?;

    finish(
        stage,
        writers,
        "the volume of the primary is full, and a replica is stopped",
        took,
    )
}

/// The only server cannot create its temporary tablespace, and is crash-looping.
pub fn crash_loop(stage: &TestStage) -> Result<()> {
    write_binary_logs(stage, 18)?;
    let writers = start_writers(stage)?;

    // With a second name, the old file keeps its space when the server replaces it.
    stage
        .cluster
        .exec(0, "cd /var/lib/mysql && ln ibtmp1 ballast2", "")?;
    fill_data_volume(stage)?;
    stage.faults.kill_server(&stage.cluster.pod(0)?)?;
    wait_until("the server is crash-looping", DEFAULT_WAIT_TIMEOUT, || {
        let pod = stage.cluster.get_object("pod/db-0")?;
        let container = &pod["status"]["containerStatuses"][0];
        let is_in_back_off = container["state"]["running"].is_null();
        ensure!(
            is_in_back_off && container["restartCount"].as_u64() > Some(1),
            "{container}"
        );
        Ok(())
    })?;

    let began = Instant::now();
    run_printed_purge(stage, "MDB171")?;
    writers.wait_for_next_row(Duration::from_secs(360))?;
    let took = began.elapsed();

    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    run_expecting_exit(
        stage,
        &["binlog", "purge", "db", "--keep", "3d", "--yes"],
        0,
    )?;
    let listed = stage.cluster.sql(0, "SHOW BINARY LOGS")?;
    ensure!(
        !listed.lines().any(|line| line.ends_with("\t0")),
        "{listed}"
    );

    finish(
        stage,
        writers,
        "a server is crash-looping on a full volume",
        took,
    )
}

/// Writes binary logs of 4 MiB each on db-0, and hardly any data.
fn write_binary_logs(stage: &TestStage, count: usize) -> Result<()> {
    let table = format!("{WRITER_DATABASE}.churn");
    let create = format!(
        "CREATE TABLE IF NOT EXISTS {table} (id INT PRIMARY KEY, n INT, v LONGBLOB); \
         REPLACE {table} VALUES (1, 0, REPEAT('x', 2 << 20));"
    );
    let update = format!("UPDATE {table} SET n = n + 1; FLUSH LOCAL BINARY LOGS;");
    stage.cluster.sql(0, &(create + &update.repeat(count)))?;
    Ok(())
}

fn start_writers(stage: &TestStage) -> Result<Writers> {
    let pace = Duration::from_millis(100);
    let log = stage.artifacts_folder.join("acknowledged");
    let writers = Writers::start_steady(&stage.cluster, &WriteTarget::Writable, 2, pace, &log)?;
    writers.wait_for_next_row(DEFAULT_WAIT_TIMEOUT)?;
    Ok(writers)
}

/// Writes to the volume of db-0 until that fails. The volume has a size of its own.
fn fill_data_volume(stage: &TestStage) -> Result<()> {
    let script = "cd /var/lib/mysql; for size in 1M 1k; do \
        dd if=/dev/zero bs=$size count=512 >>ballast; sync -f .; done";
    let filled = stage.cluster.exec(0, script, "")?;
    ensure!(
        filled.stderr.contains("No space"),
        "{}",
        describe_output(&filled)
    );
    Ok(())
}

/// Checks that `status` is Critical, and runs the purge that it prints for the finding that has
/// `code` as its own or as its reason.
fn run_printed_purge(stage: &TestStage, code: &str) -> Result<()> {
    let status = stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        table_texts: &["Critical"],
        ..ExpectedStatus::default()
    })?;
    let printed = status
        .findings()
        .filter(|finding| finding["code"] == code || finding["reason"]["code"] == code)
        .flat_map(|finding| finding["next"].as_array().into_iter().flatten())
        .find_map(|command| {
            command
                .as_str()?
                .strip_prefix("kubectl mariadb binlog purge ")
        })
        .with_context(|| format!("no purge is printed: {}", status.transcript()))?;

    let line = format!("binlog purge {printed} --yes");
    let args: Vec<&str> = line.split(' ').collect();
    let purged = stage.plugin.run_within(&args, Duration::from_secs(300))?;
    ensure!(purged.is_success(), "{line}: {}", describe_output(&purged));
    Ok(())
}

fn finish(stage: &TestStage, writers: Writers, fault: &str, took: Duration) -> Result<()> {
    let written = writers.stop()?;
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
    stage.expect_status(&ExpectedStatus::default())?;

    stage.record_result(TrialRecord {
        fault: fault.to_owned(),
        plugin_actions: "`binlog purge`, as `status` printed it".to_owned(),
        duration: Some(took),
        acknowledged_rows: Some(written.acknowledged.row_count()),
    })
}
