//! `failover` under writers: the primary hangs, crashes, is deleted or partitioned, or its node is
//! off.

use std::collections::BTreeSet;
use std::fs;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use bed::testing::cluster::IS_READ_ONLY_SQL;
use bed::testing::faults::ActiveFault;
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::{ProcessOutput, wait_until};
use bed::testing::shape::WRITER_DATABASE;
use bed::testing::writers::{WriteTarget, Writers};
use mysql::prelude::Queryable as _;

use crate::operations::{describe_output, run_expecting_exit, stdout_contains};
use crate::permissions::run_with_documented_roles;
use crate::replica::save_errant_and_rebuild;
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::switchover::primary_ordinal;
use crate::upgrade::{LONG_POD_TIMEOUT_FLAG, ensure_primary_is};

const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute";
const FAILOVER: &[&str] = &["failover", "db", "--yes"];
const WRITERS: usize = 3;

/// A cluster under writers, before its primary fails.
struct Outage<'a> {
    stage: &'a TestStage,
    old: u32,
    replicas: [u32; 2],
    writers: Writers,
}

/// A failover that has succeeded.
struct Promoted {
    new: u32,
    /// From the start of the command until the new primary was writable.
    after: Duration,
    ended: ProcessOutput,
}

impl<'a> Outage<'a> {
    fn begin(stage: &'a TestStage) -> Result<Self> {
        let old = primary_ordinal(stage)?;
        let log = stage.artifacts_folder.join("acknowledged");
        let writers = Writers::start_steady(
            &stage.cluster,
            &WriteTarget::Writable,
            WRITERS,
            Duration::from_millis(4),
            &log,
        )?;
        thread::sleep(Duration::from_secs(2));
        Ok(Self {
            stage,
            old,
            replicas: [(old + 1) % 3, (old + 2) % 3],
            writers,
        })
    }

    /// Runs the command, and watches the replicas meanwhile.
    fn promote(&self, command: impl FnOnce() -> Result<ProcessOutput> + Send) -> Result<Promoted> {
        let cluster = &self.stage.cluster;
        let connect = |ordinal| Ok((ordinal, cluster.connect(&cluster.pod(ordinal)?)?));
        let mut replicas = self
            .replicas
            .into_iter()
            .map(connect)
            .collect::<Result<Vec<_>>>()?;
        let began = Instant::now();
        let mut writable = None;
        let ended = thread::scope(|scope| {
            let command = scope.spawn(command);
            let mut is_over = false;
            while writable.is_none() && !is_over {
                is_over = command.is_finished();
                thread::sleep(Duration::from_millis(50));
                for (ordinal, server) in &mut replicas {
                    if matches!(server.query_first(IS_READ_ONLY_SQL), Ok(Some(0_u8))) {
                        writable = Some((*ordinal, began.elapsed()));
                    }
                }
            }
            command
                .join()
                .map_err(|_| anyhow!("the command panicked"))?
        })?;
        let (new, after) = writable
            .with_context(|| format!("no replica became writable: {}", describe_output(&ended)))?;
        ensure!(
            stdout_contains(&ended, &format!("db-{new} is the primary of db.")),
            "{}",
            describe_output(&ended)
        );
        Ok(Promoted { new, after, ended })
    }

    /// When the old primary is back, the plugin saves exactly the rows that only it has. With them,
    /// every acknowledged row is there. Returns their number.
    fn end(self, fault: &str, promoted: &Promoted) -> Result<usize> {
        let stage = self.stage;
        let old = self.old;
        let new = promoted.new;
        let written = self.writers.stop()?;
        let new_pod = format!("db-{new}");
        let attach = [
            "switchover",
            "db",
            "--to",
            &new_pod,
            "--yes",
            LONG_POD_TIMEOUT_FLAG,
        ];
        if stdout_contains(&promoted.ended, "stays stopped") {
            run_expecting_exit(stage, &attach, 0)?;
        }
        wait_until("the old primary is back", 3 * DEFAULT_WAIT_TIMEOUT, || {
            rows(stage, old).map(drop)
        })?;
        let missing = &rows(stage, old)? - &rows(stage, new)?;
        if missing.is_empty() {
            run_expecting_exit(stage, &attach, 0)?;
        } else {
            let file = saved(stage, old, &promoted.ended)?;
            let sql = fs::read_to_string(stage.artifacts_folder.join(&file))?;
            ensure!(
                inserted(&sql) == missing,
                "saved: {:?}; missing: {missing:?}",
                inserted(&sql)
            );
            run_expecting_exit(
                stage,
                &[
                    "sql",
                    "db",
                    "--write",
                    "--file",
                    &file,
                    LONG_POD_TIMEOUT_FLAG,
                ],
                0,
            )?;
            save_errant_and_rebuild(stage, old)?;
        }
        ensure_primary_is(stage, new)?;
        oracle::check_final_state(&stage.cluster, &written.acknowledged)?;
        let plugin_actions = format!(
            "`failover` promoted a replica; rows that only the old primary had, all saved: {}",
            missing.len()
        );
        eprintln!(
            "         {}: writable after {:.1} s; {plugin_actions}",
            stage.test_name,
            promoted.after.as_secs_f32()
        );
        stage.record_missing_rows(
            missing.len(),
            TrialRecord {
                fault: fault.to_owned(),
                plugin_actions,
                duration: Some(promoted.after),
                acknowledged_rows: Some(written.acknowledged.row_count()),
            },
        )?;
        Ok(missing.len())
    }

    /// A network partition between the primary and its replicas.
    fn partition(&self) -> Result<Vec<ActiveFault>> {
        let pod = |ordinal| self.stage.cluster.pod(ordinal);
        self.stage.faults.partition(
            &[&pod(self.old)?],
            &[&pod(self.replicas[0])?, &pod(self.replicas[1])?],
        )
    }
}

/// Writer and id of each row on a server.
fn rows(stage: &TestStage, ordinal: u32) -> Result<BTreeSet<(usize, u64)>> {
    let tables: Vec<String> = (0..WRITERS)
        .map(|writer| format!("SELECT {writer}, id FROM {WRITER_DATABASE}.w{writer}"))
        .collect();
    Ok(stage
        .cluster
        .connect(&stage.cluster.pod(ordinal)?)?
        .query(tables.join(" UNION ALL "))?
        .into_iter()
        .collect())
}

/// The same of the rows in the output of `mariadb-binlog --verbose`.
fn inserted(sql: &str) -> BTreeSet<(usize, u64)> {
    let row = |line: &str| {
        let (id, writer) = line
            .strip_prefix("###   @2='row ")?
            .strip_suffix('\'')?
            .split_once(" of writer ")?;
        Some((writer.parse().ok()?, id.parse().ok()?))
    };
    sql.lines().filter_map(row).collect()
}

/// The file that the failover has saved; or that of `backup errant`, if the old primary came back
/// later.
fn saved(stage: &TestStage, old: u32, failover: &ProcessOutput) -> Result<String> {
    let pod = format!("db-{old}");
    let later = format!("db-{old}-errant.sql");
    let says = |state| stdout_contains(failover, &format!("{pod} {state}"));
    let file = if says("does not run") || says("stays stopped") {
        run_expecting_exit(
            stage,
            &[
                "backup",
                "errant",
                &pod,
                "--to",
                &later,
                LONG_POD_TIMEOUT_FLAG,
            ],
            0,
        )?;
        &later
    } else {
        failover
            .stdout
            .split_whitespace()
            .find(|word| word.ends_with(".sql"))
            .with_context(|| describe_output(failover))?
    };
    Ok(file.to_owned())
}

/// The server of the primary hangs: its pod is replaced, and becomes a replica.
pub fn hung(stage: &TestStage) -> Result<()> {
    let outage = Outage::begin(stage)?;
    let paused = stage
        .faults
        .pause_process(&stage.cluster.pod(outage.old)?, "mariadbd")?;
    let promoted = outage.promote(|| run_with_documented_roles(stage, FAILOVER))?;
    drop(paused);
    outage
        .end("the primary hangs (SIGSTOP)", &promoted)
        .map(drop)
}

/// Only the plugin's login fails. The primary is not replaced, with or without writers.
pub fn only_unreadable(stage: &TestStage) -> Result<()> {
    let outage = Outage::begin(stage)?;
    let mut primary = stage.cluster.connect(&stage.cluster.pod(outage.old)?)?;
    primary.query_drop("SET sql_log_bin = 0")?;
    primary.query_drop("ALTER USER root@localhost ACCOUNT LOCK")?;

    let failover = [FAILOVER, &[LONG_POD_TIMEOUT_FLAG]].concat();
    let busy = run_expecting_exit(stage, &failover, 5);
    let written = outage.writers.stop()?;
    let idle = run_expecting_exit(stage, &failover, 5);
    primary.query_drop("ALTER USER root@localhost ACCOUNT UNLOCK")?;

    for (refused, offers_override) in [(busy?, false), (idle?, true)] {
        ensure!(
            stdout_contains(&refused, "MDB817")
                && stdout_contains(&refused, "--accept-data-loss") == offers_override,
            "{}",
            describe_output(&refused)
        );
    }
    ensure_primary_is(stage, outage.old)?;
    oracle::check_final_state(&stage.cluster, &written.acknowledged)
}

/// The server is killed with transactions that no replica has, and crash-loops until its redo log
/// is put back.
pub fn killed(stage: &TestStage) -> Result<()> {
    let outage = Outage::begin(stage)?;
    let pod = stage.cluster.pod(outage.old)?;
    let volume = stage
        .faults
        .host_path(pod.node()?, &stage.cluster.volume_path(outage.old)?)?;
    for replica in outage.replicas {
        stage.cluster.sql(replica, "STOP SLAVE IO_THREAD")?;
    }
    thread::sleep(Duration::from_millis(300));
    fs::rename(volume.join("ib_logfile0"), volume.join("redo"))?;
    stage.faults.kill_server(&pod)?;
    let promoted = outage.promote(|| run_expecting_exit(stage, FAILOVER, 0))?;
    fs::rename(volume.join("redo"), volume.join("ib_logfile0"))?;
    ensure!(
        outage.end("the primary is killed, and crash-loops", &promoted)? > 0,
        "the fault lost nothing"
    );
    Ok(())
}

/// The replicas replicate by file and position, and have not applied their relay logs.
pub fn by_file_position(stage: &TestStage) -> Result<()> {
    let old = primary_ordinal(stage)?;
    for replica in [(old + 1) % 3, (old + 2) % 3] {
        let by_file = "STOP SLAVE; CHANGE MASTER TO MASTER_USE_GTID=no; START SLAVE";
        stage.cluster.sql(replica, by_file)?;
    }

    let outage = Outage::begin(stage)?;
    let pod = stage.cluster.pod(outage.old)?;
    let volume = stage
        .faults
        .host_path(pod.node()?, &stage.cluster.volume_path(outage.old)?)?;
    for replica in outage.replicas {
        stage.cluster.sql(replica, "STOP SLAVE SQL_THREAD")?;
    }
    thread::sleep(Duration::from_millis(300));
    fs::rename(volume.join("ib_logfile0"), volume.join("redo"))?;
    stage.faults.kill_server(&pod)?;

    let promoted = outage.promote(|| run_expecting_exit(stage, FAILOVER, 0))?;
    fs::rename(volume.join("redo"), volume.join("ib_logfile0"))?;
    outage
        .end(
            "the primary of replicas by file and position is killed",
            &promoted,
        )
        .map(drop)
}

/// The pod is deleted, and its successor cannot be created. One replica has received little, and
/// the other one has applied little.
pub fn deleted(stage: &TestStage) -> Result<()> {
    let outage = Outage::begin(stage)?;
    let cluster = &stage.cluster;
    let [behind, best] = outage.replicas;
    let pod = cluster.pod(outage.old)?;
    cluster.sql(best, "STOP SLAVE SQL_THREAD")?;
    cluster.sql(behind, "STOP SLAVE IO_THREAD")?;
    // No other pod may be created in this namespace.
    cluster.kubectl(&["create", "quota", "full", "--hard=pods=2"])?;
    cluster.kubectl(&["delete", "pod", &pod.name])?;
    let refused = run_expecting_exit(
        stage,
        &[
            FAILOVER,
            &["--to", &format!("db-{behind}"), LONG_POD_TIMEOUT_FLAG],
        ]
        .concat(),
        5,
    )?;
    ensure!(
        stdout_contains(&refused, "MDB799")
            && stdout_contains(&refused, &format!("db-{best} has received 0-")),
        "{}",
        describe_output(&refused)
    );
    let promoted = outage.promote(|| run_expecting_exit(stage, FAILOVER, 0))?;
    ensure!(promoted.new == best, "{}", describe_output(&promoted.ended));
    cluster.kubectl(&["delete", "quota", "full"])?;
    let lost = outage.end(
        "the pod of the primary is deleted, and the best replica has not applied its relay log",
        &promoted,
    )?;
    // A shutdown does not wait until the last commits are sent; the relay log had hundreds.
    ensure!(lost <= 4 * WRITERS, "{lost} rows were lost");
    Ok(())
}

/// The replicas apply slowly, so that the old primary is back before one of them has caught up:
/// then no row is lost.
pub fn backlog(stage: &TestStage) -> Result<()> {
    let outage = Outage::begin(stage)?;
    let cluster = &stage.cluster;
    let mut locks = Vec::new();
    for replica in outage.replicas {
        let mut connection = cluster.connect(&cluster.pod(replica)?)?;
        connection.query_drop(format!("LOCK TABLES {WRITER_DATABASE}.w0 READ"))?;
        locks.push(connection);
    }
    thread::sleep(Duration::from_secs(2));
    let paused = stage
        .faults
        .pause_process(&cluster.pod(outage.old)?, "mariadbd")?;
    let old = outage.old;
    let promoted = thread::scope(|scope| {
        scope.spawn(move || {
            wait_until("the old primary is back", DEFAULT_WAIT_TIMEOUT, || {
                rows(stage, old).map(drop)
            })
            .ok();
            thread::sleep(Duration::from_secs(5));
            drop(locks);
        });
        outage.promote(|| run_expecting_exit(stage, FAILOVER, 0))
    })?;
    drop(paused);
    let lost = outage.end(
        "the primary hangs, and is back before a replica has applied its relay log",
        &promoted,
    )?;
    ensure!(
        lost == 0,
        "{lost} rows were lost: {}",
        describe_output(&promoted.ended)
    );
    Ok(())
}

/// The primary serves clients, but its replicas cannot reach it.
pub fn partitioned(stage: &TestStage) -> Result<()> {
    let uptime = "SELECT VARIABLE_VALUE > 60 FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'UPTIME'";
    let has_run = || {
        ensure!(
            stage.cluster.sql(primary_ordinal(stage)?, uptime)? == "1",
            "it has just started"
        );
        Ok(())
    };
    wait_until(
        "a restart of the primary cannot be the reason",
        2 * DEFAULT_WAIT_TIMEOUT,
        has_run,
    )?;
    let outage = Outage::begin(stage)?;
    let partition = outage.partition()?;
    let mut accept = String::new();
    wait_until("the replicas notice it", DEFAULT_WAIT_TIMEOUT, || {
        let refused = run_expecting_exit(stage, &[FAILOVER, &[LONG_POD_TIMEOUT_FLAG]].concat(), 5)?;
        let flag = refused
            .stdout
            .split_whitespace()
            .find(|word| word.starts_with("--accept-data-loss="));
        accept = flag.with_context(|| describe_output(&refused))?.to_owned();
        Ok(())
    })?;
    let promoted =
        outage.promote(|| run_expecting_exit(stage, &[FAILOVER, &[&accept]].concat(), 0))?;
    partition.into_iter().try_for_each(ActiveFault::heal)?;
    ensure!(
        outage.end("the primary is partitioned from its replicas", &promoted)? > 0,
        "the fault lost nothing"
    );
    Ok(())
}

/// The node of the primary is off, and the command begins before Kubernetes has noticed. A node
/// that does not respond may still run, so the user has to mark it as off.
pub fn node_off(stage: &TestStage) -> Result<()> {
    let outage = Outage::begin(stage)?;
    let node = stage.cluster.pod(outage.old)?.node()?.to_owned();
    let off = stage.faults.power_off(&node)?;
    let refused = run_expecting_exit(stage, FAILOVER, 5)?;
    ensure!(
        stdout_contains(&refused, "MDB798") && stdout_contains(&refused, OUT_OF_SERVICE),
        "{}",
        describe_output(&refused)
    );
    let next = if stdout_contains(&refused, "operation resume db") {
        &["operation", "resume", "db", "--yes"]
    } else {
        FAILOVER
    };
    stage
        .cluster
        .kubectl(&["taint", "node", &node, OUT_OF_SERVICE])?;
    let promoted = outage.promote(|| run_expecting_exit(stage, next, 0));
    stage
        .cluster
        .kubectl(&["taint", "node", &node, "node.kubernetes.io/out-of-service-"])?;
    off.heal()?;
    outage
        .end(
            "the node of the primary is off, and marked as out of service",
            &promoted?,
        )
        .map(drop)
}

/// Of two servers the primary hangs. When it is back, it has transactions of its own and no
/// replication account: it gets a copy of the new primary, with the account that this one had, and
/// with the file that the probes of the official image need.
pub fn of_two(stage: &TestStage) -> Result<()> {
    const PROBES: &str = ".my-healthcheck.cnf";
    let cluster = &stage.cluster;
    let datadir = cluster.shape.layout().datadir;
    cluster.sql(0, "CREATE OR REPLACE TABLE trial.two (id INT PRIMARY KEY)")?;
    wait_until("the replica has the table", DEFAULT_WAIT_TIMEOUT, || {
        cluster.sql(1, "SELECT COUNT(*) FROM trial.two").map(drop)
    })?;
    let paused = stage.faults.pause_process(&cluster.pod(0)?, "mariadbd")?;
    run_expecting_exit(stage, &["failover", "db", "--yes", "--pod-timeout=3s"], 0)?;
    drop(paused);
    wait_until("db-0 is back", DEFAULT_WAIT_TIMEOUT, || {
        cluster.sql(0, "SELECT 1").map(drop)
    })?;
    for statement in [
        "STOP SLAVE",
        "RESET SLAVE ALL",
        "INSERT INTO trial.two VALUES (1)",
    ] {
        cluster.sql(0, statement)?;
    }
    cluster.exec(
        1,
        &format!("printf '\\n# of db-1\\n' >>{datadir}/{PROBES}"),
        "",
    )?;
    let began = Instant::now();
    save_errant_and_rebuild(stage, 0)?;
    let took = began.elapsed();
    cluster.sql(1, "INSERT INTO trial.two VALUES (2)")?;
    wait_until("db-0 replicates", DEFAULT_WAIT_TIMEOUT, || {
        let rows = cluster.sql(0, "SELECT GROUP_CONCAT(id) FROM trial.two")?;
        ensure!(rows == "2", "db-0 has {rows}");
        Ok(())
    })?;
    let probes = cluster.exec(0, &format!("cat {datadir}/{PROBES}"), "")?;
    ensure!(probes.stdout.contains("# of db-1"), "{probes:?}");
    stage.record_result(TrialRecord {
        fault: "of two servers the primary hangs, and comes back with transactions of its own"
            .to_owned(),
        plugin_actions:
            "`failover` promoted the other one, and `rebuild` made the old one its replica"
                .to_owned(),
        duration: Some(took),
        acknowledged_rows: None,
    })
}
