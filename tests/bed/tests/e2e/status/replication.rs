//! GTID replication.

use anyhow::{Result, ensure};
use bed::testing::run::wait_until;

use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};

/// A replica was made writable, and then a second primary.
pub fn two_writable_servers(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(2, "SET GLOBAL read_only=0")?;
    stage.expect_status(&ExpectedStatus {
        exit_code: 0,
        required_codes: &["MDB342"],
        forbidden_codes: &["MDB341", "MDB303"],
        table_texts: &["db-2"],
    })?;
    stage.cluster.sql(2, "STOP SLAVE; RESET SLAVE ALL")?;
    stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB303"],
        forbidden_codes: &["MDB304", "MDB301"],
        table_texts: &["db-0", "db-2"],
    })?;
    let password = &stage.cluster.secrets.replication;
    stage.cluster.sql(
        2,
        &format!(
            "SET GLOBAL read_only=1; CHANGE MASTER TO MASTER_HOST='db-0.db', MASTER_USER='replication', MASTER_PASSWORD='{password}', \
             MASTER_USE_GTID=slave_pos, MASTER_CONNECT_RETRY=2, MASTER_SSL_VERIFY_SERVER_CERT=0; START SLAVE"
        ),
    )?;
    Ok(())
}

/// A row that only the replica has conflicts with one of the primary.
pub fn replica_stopped_by_an_error(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(
        0,
        "CREATE OR REPLACE TABLE trial.collides (id INT PRIMARY KEY)",
    )?;
    wait_until("the table is there", DEFAULT_WAIT_TIMEOUT, || {
        stage
            .cluster
            .sql(1, "SELECT COUNT(*) FROM trial.collides")
            .map(drop)
    })?;
    stage.cluster.sql(
        1,
        "SET sql_log_bin=0; INSERT INTO trial.collides VALUES (1)",
    )?;
    stage
        .cluster
        .sql(0, "INSERT INTO trial.collides VALUES (1)")?;
    wait_until("the replica has stopped", DEFAULT_WAIT_TIMEOUT, || {
        let status = stage.cluster.sql(1, "SHOW ALL SLAVES STATUS")?;
        ensure!(status.contains("1062"), "replication continues");
        Ok(())
    })?;
    stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB317"],
        forbidden_codes: &["MDB341", "MDB311"],
        table_texts: &["db-1"],
    })?;
    stage.cluster.sql(
        1,
        "SET sql_log_bin=0; DELETE FROM trial.collides; SET sql_log_bin=1; START SLAVE",
    )?;
    Ok(())
}

/// A write on the replica itself, with a GTID that the primary does not have; replication continues
/// until the next event.
pub fn errant_replica(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(
        0,
        "CREATE OR REPLACE TABLE trial.errant (id INT PRIMARY KEY)",
    )?;
    wait_until("the table is there", DEFAULT_WAIT_TIMEOUT, || {
        stage
            .cluster
            .sql(2, "SELECT COUNT(*) FROM trial.errant")
            .map(drop)
    })?;
    stage
        .cluster
        .sql(2, "INSERT INTO trial.errant VALUES (1)")?;
    let state = stage.cluster.sql(2, "SELECT @@gtid_binlog_state")?;
    ensure!(
        state.contains("0-102-"),
        "no transaction of its own: {state}"
    );
    stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB341"],
        table_texts: &["db-2", "0-102-"],
        ..ExpectedStatus::default()
    })?;
    let position = stage.cluster.sql(0, "SELECT @@gtid_binlog_pos")?;
    stage.cluster.sql(
        2,
        &format!(
            "STOP SLAVE; SET sql_log_bin=0; DELETE FROM trial.errant; SET sql_log_bin=1; \
             RESET MASTER; SET GLOBAL gtid_slave_pos='{position}'; START SLAVE"
        ),
    )?;
    // A transaction for the emptied binary log: without one the replica could not take over.
    stage.cluster.sql(0, "DROP TABLE trial.errant")?;
    Ok(())
}

/// The primary is read-only, as after a restart or an unfinished switchover.
pub fn read_only_primary(stage: &TestStage) -> Result<()> {
    stage.cluster.sql(0, "SET GLOBAL read_only=1")?;
    stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB302"],
        forbidden_codes: &["MDB303"],
        table_texts: &["db-0"],
    })?;
    stage.cluster.make_writable(0)
}
