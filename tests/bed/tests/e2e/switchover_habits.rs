//! `switchover` and `failover` where replication and routing are set up in other ways. Each trial
//! begins with db-0 as the primary.

use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use bed::testing::cluster::TestCluster;
use bed::testing::oracle;
use bed::testing::run::{ProcessOutput, wait_until};
use bed::testing::shape::{CLIENT_SERVICE, ClusterKind, ClusterShape, WRITER_DATABASE};
use bed::testing::writers::{WriteTarget, Writers};
use mysql::prelude::Queryable as _;
use serde_json::json;

use crate::operations::{describe_output, run_expecting_exit, stdout_contains};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};
use crate::upgrade::{LONG_POD_TIMEOUT_FLAG, ensure_primary_is};

fn writers(stage: &TestStage) -> Result<Writers> {
    let service = WriteTarget::ServiceWithRoot(CLIENT_SERVICE.to_owned());
    Writers::start_steady(
        &stage.cluster,
        &service,
        3,
        Duration::from_millis(20),
        &stage.artifacts_folder.join("acknowledged"),
    )
}

fn switchover(stage: &TestStage, to: &str, exit: i32) -> Result<ProcessOutput> {
    run_expecting_exit(
        stage,
        &[
            "switchover",
            "db",
            "--to",
            to,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ],
        exit,
    )
}

fn refused(stage: &TestStage, to: &str, reason: &str) -> Result<ProcessOutput> {
    let ended = switchover(stage, to, 5)?;
    ensure!(
        stdout_contains(&ended, reason) && stdout_contains(&ended, "Nothing was changed"),
        "{}",
        describe_output(&ended)
    );
    Ok(ended)
}

/// Waits until a Service has exactly these endpoints.
pub fn wait_for_endpoints(stage: &TestStage, service: &str, pods: &[&str]) -> Result<()> {
    let is_so = || {
        let found = stage.cluster.kubectl(&[
            "get",
            "endpoints",
            service,
            "-o",
            "jsonpath={.subsets[*].addresses[*].targetRef.name}",
        ])?;
        let mut found: Vec<&str> = found.split_whitespace().collect();
        found.sort_unstable();
        ensure!(found == pods, "{service} leads to {found:?}");
        Ok(())
    };
    wait_until("the endpoints are right", DEFAULT_WAIT_TIMEOUT, is_so).map(drop)
}

/// Services select a role or an ordinal, replication is semi-synchronous and has a named
/// connection, and there are two GTID domains.
pub fn labels_and_semi_sync(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let service = |name: &str, key: &str, value: &str| {
        let spec = json!({"selector": {"app": "db", key: value}, "ports": [{"port": 3306}]});
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec})
    };
    cluster.kubectl(&["delete", "service", CLIENT_SERVICE])?;
    cluster.kubectl(&["label", "pod", "db-0", "role=primary"])?;
    cluster.kubectl(&["label", "pod", "db-1", "db-2", "role=replica"])?;
    let by_index = service("db-admin", "apps.kubernetes.io/pod-index", "0");
    cluster.apply(&[
        service(CLIENT_SERVICE, "role", "primary"),
        service("db-read", "role", "replica"),
        by_index,
    ])?;
    let password = cluster
        .exec(0, "printf %s \"$REPLICATION_PASSWORD\"", "")?
        .stdout;
    let named = format!(
        "STOP SLAVE; RESET SLAVE ALL; SET GLOBAL rpl_semi_sync_slave_enabled = ON; CHANGE MASTER 'Main-1' TO MASTER_HOST='db-0.db', \
         MASTER_USER='replication', MASTER_PASSWORD='{password}', MASTER_USE_GTID=slave_pos, MASTER_SSL_VERIFY_SERVER_CERT=0; START ALL SLAVES"
    );
    [1, 2]
        .into_iter()
        .try_for_each(|replica| cluster.sql(replica, &named).map(drop))?;
    cluster.sql(0, "SET GLOBAL rpl_semi_sync_master_wait_point=AFTER_SYNC, GLOBAL rpl_semi_sync_master_timeout=600000")?;
    cluster.sql(0, "SET GLOBAL rpl_semi_sync_master_enabled = ON")?;
    cluster.sql(
        0,
        &format!(
            "SET gtid_domain_id = 7; CREATE TABLE {WRITER_DATABASE}.other (id INT PRIMARY KEY)"
        ),
    )?;
    let writers = writers(stage)?;
    for (to, readers) in [
        (1, ["db-0", "db-2"]),
        (0, ["db-1", "db-2"]),
        (2, ["db-0", "db-1"]),
    ] {
        let pod = format!("db-{to}");
        switchover(stage, &pod, 0)?;
        wait_for_endpoints(stage, CLIENT_SERVICE, &[&pod])?;
        wait_for_endpoints(stage, "db-admin", &[&pod])?;
        wait_for_endpoints(stage, "db-read", &readers)?;
        cluster.sql(
            to,
            &format!("SET gtid_domain_id = 7; INSERT INTO {WRITER_DATABASE}.other VALUES ({to})"),
        )?;
        let state = "SELECT CONCAT_WS(' ', @@rpl_semi_sync_master_wait_point, @@rpl_semi_sync_master_timeout, VARIABLE_VALUE) FROM \
                     information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'RPL_SEMI_SYNC_MASTER_STATUS'";
        let state = cluster.sql(to, state)?;
        ensure!(
            state == "AFTER_SYNC 600000 ON",
            "semi-sync on {pod}: {state}"
        );
    }
    let paused = stage.faults.pause_process(&cluster.pod(2)?, "mariadbd")?;
    let ended = run_expecting_exit(stage, &["failover", "db", "--yes"], 0)?;
    drop(paused);
    let new = crate::switchover::primary_ordinal(stage)?;
    wait_for_endpoints(stage, CLIENT_SERVICE, &[&format!("db-{new}")])?;
    // With semi-sync no acknowledged row is lost, but the old primary may have one that was not
    // acknowledged.
    let written = writers.stop()?;
    if stdout_contains(&ended, "db-2 has transactions") {
        crate::replica::save_errant_and_rebuild(stage, 2)?;
    }
    oracle::check_final_state(cluster, &written.acknowledged)?;
    stage.record_message(
        "Services select a role; semi-sync, two domains, a named connection",
        "moved labels, selectors and semi-sync",
    )
}

/// db-2 replicates by file and position, then with a delay, then from a second source as well.
pub fn other_replicas(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let writers = writers(stage)?;
    let change = |options: &str| {
        cluster.sql(
            2,
            &format!("STOP SLAVE; CHANGE MASTER TO {options}; START SLAVE"),
        )
    };
    change("MASTER_USE_GTID = no")?;
    let ended = switchover(stage, "db-1", 0)?;
    ensure!(
        ended.stderr.contains("db-2 will replicate by GTID"),
        "{}",
        describe_output(&ended)
    );
    switchover(stage, "db-0", 0)?;
    change("MASTER_DELAY = 3600")?;
    thread::sleep(Duration::from_secs(2));
    refused(stage, "db-2", "has a replication delay of 3600 s")?;
    switchover(stage, "db-1", 0)?;
    refused(stage, "db-2", "has a replication delay of 3600 s")?;
    // As after a rebuild: the log begins now, and does not record that.
    cluster.sql(0, "STOP SLAVE; RESET MASTER; START SLAVE")?;
    refused(stage, "db-0", "the binary log of db-0 begins after")?;
    change("MASTER_DELAY = 0")?;
    cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;

    let other = TestCluster::create(
        &cluster.bed,
        ClusterShape::new(ClusterKind::Single, cluster.shape.version),
    )?;
    let result = second_source(stage, &other);
    other.delete()?;
    result?;
    let written = writers.stop()?;
    ensure_primary_is(stage, 0)?;
    oracle::check_final_state(cluster, &written.acknowledged)?;
    stage.record_message(
        "a replica uses file and position, is delayed, or has two sources",
        "it was not promoted, and followed the new primary",
    )
}

fn second_source(stage: &TestStage, other: &TestCluster) -> Result<()> {
    let cluster = &stage.cluster;
    other.finish_startup(2 * DEFAULT_WAIT_TIMEOUT)?;
    other.sql(0, "GRANT REPLICATION SLAVE ON *.* TO erp IDENTIFIED BY 'erp'; RESET MASTER; SET GLOBAL gtid_domain_id = 9")?;
    other.sql(0, "CREATE DATABASE erp")?;
    let source = format!(
        "CHANGE MASTER 'erp' TO MASTER_HOST='db-0.db.{}.svc.cluster.local', MASTER_USER='erp', MASTER_PASSWORD='erp', \
         MASTER_USE_GTID=slave_pos, MASTER_SSL_VERIFY_SERVER_CERT=0; START SLAVE 'erp'",
        other.namespace
    );
    cluster.sql(2, &source)?;
    refused(stage, "db-2", "has 2 replication sources")?;
    switchover(stage, "db-0", 0)?;
    other.sql(0, "CREATE TABLE erp.later (id INT)")?;
    wait_until(
        "the second source still replicates",
        DEFAULT_WAIT_TIMEOUT,
        || cluster.sql(2, "SELECT * FROM erp.later").map(drop),
    )?;
    cluster
        .sql(2, "STOP SLAVE 'erp'; RESET SLAVE 'erp' ALL")
        .map(drop)
}

/// The scorecard names an open transaction and a backup; a locked table and a long statement are
/// refused.
pub fn busy_primary(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let connect = || cluster.connect(&cluster.pod(0)?);
    let mut client = connect()?;
    let mut backup = connect()?;
    client.query_drop(format!(
        "CREATE OR REPLACE TABLE {WRITER_DATABASE}.busy (id INT)"
    ))?;
    client.query_drop(format!("LOCK TABLES {WRITER_DATABASE}.busy WRITE"))?;
    refused(stage, "db-1", "LOCK TABLES")?;
    client.query_drop(format!(
        "UNLOCK TABLES; BEGIN; INSERT INTO {WRITER_DATABASE}.busy VALUES (1)"
    ))?;
    backup.query_drop("BACKUP STAGE START")?;
    thread::sleep(Duration::from_secs(3));
    let plan = run_expecting_exit(
        stage,
        &[
            "switchover",
            "db",
            "--dry-run=server",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    for expected in [
        "will be rolled back: connection",
        "BACKUP STAGE",
        "IO Yes, SQL Yes",
        "errant GTIDs none",
        "binary log begins",
    ] {
        ensure!(
            stdout_contains(&plan, expected),
            "no {expected:?}: {}",
            describe_output(&plan)
        );
    }
    drop((client, backup));
    thread::scope(|scope| {
        scope.spawn(|| {
            cluster.sql(
                0,
                &format!("INSERT INTO {WRITER_DATABASE}.busy SELECT SLEEP(15)"),
            )
        });
        thread::sleep(Duration::from_secs(5));
        refused(stage, "db-1", "`INSERT INTO …` has been running")
    })?;
    stage.record_message(
        "the primary has a locked table, a long statement, an open transaction, or a backup",
        "refused, or warned",
    )
}

/// Without `gtid_strict_mode`, a rebuilt replica becomes the primary. Its binary log knows nothing
/// of the first primary, whose transactions are not errant for that; a write on a replica is.
pub fn rebuilt_primary(stage: &TestStage) -> Result<()> {
    let cluster = &stage.cluster;
    let writers = writers(stage)?;
    switchover(stage, "db-1", 0)?;
    run_expecting_exit(
        stage,
        &["rebuild", "db-2", "--yes", LONG_POD_TIMEOUT_FLAG],
        0,
    )?;
    (0..3).try_for_each(|ordinal| {
        cluster
            .sql(ordinal, "SET GLOBAL gtid_strict_mode = OFF")
            .map(drop)
    })?;
    switchover(stage, "db-2", 0)?;
    stage.expect_status(&ExpectedStatus {
        forbidden_codes: &["MDB341"],
        ..ExpectedStatus::default()
    })?;
    switchover(stage, "db-0", 0)?;
    cluster.sql(1, "CREATE DATABASE errant")?;
    refused(stage, "db-1", "db-1 has transactions that db-0 lacks")?;
    let saved = run_expecting_exit(
        stage,
        &[
            "backup",
            "errant",
            "db-1",
            "--to",
            "errant.sql",
            LONG_POD_TIMEOUT_FLAG,
        ],
        0,
    )?;
    ensure!(
        stdout_contains(&saved, "Saved 1 transaction of db-1"),
        "{}",
        describe_output(&saved)
    );
    cluster.sql(1, "FLUSH LOCAL BINARY LOGS; CREATE DATABASE later")?;
    // 10.11 has no such variable.
    cluster
        .sql(1, "SET GLOBAL slave_connections_needed_for_purge = 0")
        .ok();
    wait_until("the older logs are purged", DEFAULT_WAIT_TIMEOUT, || {
        let left = cluster.sql(
            1,
            "PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY; SHOW BINARY LOGS",
        )?;
        ensure!(left.lines().count() == 1, "{left}");
        Ok(())
    })?;
    let part = run_expecting_exit(
        stage,
        &[
            "backup",
            "errant",
            "db-1",
            "--to",
            "part.sql",
            LONG_POD_TIMEOUT_FLAG,
        ],
        1,
    )?;
    ensure!(
        part.stderr.contains("has the last 1"),
        "{}",
        describe_output(&part)
    );
    oracle::check_final_state(cluster, &writers.stop()?.acknowledged)?;
    stage.record_message(
        "a rebuilt replica becomes the primary",
        "reported only real errant transactions",
    )
}
