//! Writes that do not get through: `status` reports them, its printed command names the true
//! blocker, and afterwards the writers continue.

use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bed::testing::oracle;
use bed::testing::reliability::TrialRecord;
use bed::testing::run::wait_until;
use bed::testing::shape::{ClusterKind, WRITER_DATABASE};
use bed::testing::writers::{WriteTarget, Writers};
use mysql::Conn;
use mysql::prelude::Queryable;
use serde_json::Value;

use crate::documents::split_shell_words;
use crate::operations::{describe_output, run_expecting_exit};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, ExpectedStatus, TestStage};

const WRITER_DELAY: Duration = Duration::from_millis(100);
const POD_TIMEOUT: &str = "--pod-timeout=15s";

/// Each kind of lock is held in turn, beside idle sessions and a transaction that hold none.
pub fn locks(stage: &TestStage) -> Result<()> {
    let cases = [
        (
            "MDB190",
            "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; \
             BEGIN; SELECT COUNT(*) FROM w0 FOR UPDATE",
            None,
        ),
        ("MDB191", "LOCK TABLES w0 WRITE", None),
        (
            "MDB191",
            "BEGIN; SELECT * FROM w0",
            Some("ALTER TABLE w0 COMMENT 'changed'"),
        ),
        ("MDB192", "FLUSH TABLES WITH READ LOCK", None),
        (
            "MDB192",
            "BACKUP STAGE START; BACKUP STAGE BLOCK_COMMIT",
            None,
        ),
    ];
    let is_galera = stage.cluster.shape.kind == ClusterKind::Galera;
    let writers = start_writers(stage)?;
    let mut earlier_bystander = connect(stage)?;

    for (code, lock, queued_ddl) in cases {
        // In Galera, a DDL statement aborts the transactions in its way.
        if is_galera && queued_ddl.is_some() {
            continue;
        }
        thread::sleep(Duration::from_secs(2));
        let mut holder = connect(stage)?;
        holder.query_drop(lock)?;
        // This transaction is the more probable holder: it began just before the wait.
        if queued_ddl.is_some() {
            earlier_bystander.query_drop("BEGIN; SELECT * FROM w1 LIMIT 1")?;
        }
        let mut ddl_session = connect(stage)?;
        let ddl = thread::spawn(move || queued_ddl.map(|ddl| ddl_session.query_drop(ddl)));
        thread::sleep(Duration::from_secs(1));
        let mut later_bystander = connect(stage)?;

        let holder_name = format!("db-0:{}", holder.connection_id());
        let finding = wait_for_finding(stage, code, &format!("{holder_name} "))?;
        let killed = if code == "MDB192" {
            choose_candidate(stage, &holder_name)?
        } else {
            run_first_command(stage, &finding, &["--yes", "--output=json"])?
        };
        let killed: Value = serde_json::from_str(&killed)?;
        let session = &killed["sessions"][0];
        ensure!(
            session["session"]["id"] == holder_name && session["result"] == "killed",
            "{killed}"
        );

        ensure!(
            holder.query_drop("DO 0").is_err(),
            "{lock}: the holder is still connected"
        );
        earlier_bystander.query_drop("COMMIT")?;
        later_bystander.query_drop("DO 0")?;
        // The statement may have outlasted the timeout of its connection.
        drop(ddl.join());
        wait_until_healthy(stage)?;
    }

    let plugins = stage.cluster.sql(0, "SELECT name FROM mysql.plugin")?;
    ensure!(!plugins.contains("METADATA"), "still installed: {plugins}");
    finish(
        stage,
        writers,
        "row, table and metadata locks, a global read lock and a backup stage",
    )
}

/// The holder of a global lock cannot be proven, so `kill` refuses, and the user chooses it.
fn choose_candidate(stage: &TestStage, holder: &str) -> Result<String> {
    let refused = run_expecting_exit(
        stage,
        &["kill", "db", "--blockers", "--yes", POD_TIMEOUT],
        5,
    )?;
    ensure!(
        refused.stdout.contains(&format!("kill db --id {holder} ")),
        "{}",
        describe_output(&refused)
    );
    let chosen = [
        "kill",
        "db",
        "--id",
        holder,
        "--yes",
        "--output=json",
        POD_TIMEOUT,
    ];
    Ok(run_expecting_exit(stage, &chosen, 0)?.stdout)
}

/// A long `ALTER TABLE` on one member stops the writers of another table on all members.
pub fn galera_ddl(stage: &TestStage) -> Result<()> {
    const SLOW_EXPRESSION: &str = "MD5(REPEAT(id % 10, 4000000))";
    let cluster = &stage.cluster;
    let table = format!("{WRITER_DATABASE}.slow");
    let writers = start_writers(stage)?;

    // Even at the best speed that was seen, the statement takes 25 s.
    let measure = format!(
        "SET @start = NOW(6); DO (SELECT {SLOW_EXPRESSION} FROM (SELECT 7 id) one); \
         SELECT TIMESTAMPDIFF(MICROSECOND, @start, NOW(6));"
    );
    let times = cluster.sql(0, &measure.repeat(10))?;
    let best = times
        .lines()
        .filter_map(|time| time.parse::<u64>().ok())
        .min();
    let rows = 25_000_000 / best.context("the server has measured nothing")?;
    cluster.sql(
        0,
        &format!("CREATE TABLE {table} (id INT PRIMARY KEY) SELECT seq id FROM {WRITER_DATABASE}.seq_1_to_{rows}"),
    )?;
    let mut session = connect(stage)?;
    let name = format!("db-0:{}", session.connection_id());
    let ddl = format!("ALTER TABLE {table} ADD hash CHAR(32) AS ({SLOW_EXPRESSION}) STORED");
    let ddl = thread::spawn(move || session.query_drop(ddl));

    let finding = wait_for_finding(stage, "MDB260", &format!("{name} "))?;
    let top = run_first_command(stage, &finding, &[])?;
    ensure!(top.contains(&format!("blocker: {name} ")), "{top}");
    let refused = run_expecting_exit(
        stage,
        &["kill", "db", "--id", &name, "--yes", POD_TIMEOUT],
        5,
    )?;
    ensure!(
        refused.stdout.contains("MDB825"),
        "{}",
        describe_output(&refused)
    );

    // The statement outlasts the timeout of its connection, and the server completes it.
    drop(ddl.join());
    wait_until("the statement has ended", 5 * DEFAULT_WAIT_TIMEOUT, || {
        writers.wait_for_next_row(Duration::from_secs(5)).map(drop)
    })?;
    cluster.sql(
        0,
        &format!("SELECT hash FROM {table} LIMIT 1; DROP TABLE {table}"),
    )?;
    finish(stage, writers, "a long DDL statement in Galera")
}

/// The primary waits for an acknowledgement that no replica is set up to send.
pub fn semi_sync(stage: &TestStage) -> Result<()> {
    let writers = start_writers(stage)?;
    let enable = "SET GLOBAL rpl_semi_sync_master_timeout = 600000, \
                  GLOBAL rpl_semi_sync_master_wait_point = AFTER_SYNC, \
                  GLOBAL rpl_semi_sync_master_enabled = ON";
    stage.cluster.sql(0, enable)?;

    let finding = wait_for_finding(stage, "MDB365", "rpl_semi_sync_slave_enabled on db-1")?;
    run_expecting_exit(
        stage,
        &["kill", "db", "--blockers", "--yes", POD_TIMEOUT],
        5,
    )?;
    run_first_command(stage, &finding, &[])?;

    let finding = wait_for_finding(stage, "MDB365", "has received the waiting commits")?;
    run_first_command(stage, &finding, &[])?;
    let enabled = stage
        .cluster
        .sql(0, "SELECT @@rpl_semi_sync_master_enabled")?;
    ensure!(enabled.trim() == "1", "semi-sync is off");
    finish(stage, writers, "a missing semi-sync acknowledgement")
}

/// Writers take turns on one row, beside a long query and an open transaction that block no one.
pub fn busy_cluster_stays_healthy(stage: &TestStage) -> Result<()> {
    let writers = start_writers(stage)?;
    let mut open_transaction = connect(stage)?;
    open_transaction.query_drop(
        "CREATE OR REPLACE TABLE counters (id INT PRIMARY KEY, n INT) SELECT seq id, 0 n FROM \
         seq_1_to_2; BEGIN; UPDATE counters SET n = 1 WHERE id = 2",
    )?;
    let update = "BEGIN; UPDATE counters SET n = n + 1 WHERE id = 1; DO SLEEP(0.05); COMMIT";
    let statements = [
        "SELECT SLEEP(8) FROM w0 LIMIT 1",
        update,
        update,
        update,
        update,
    ];

    thread::scope(|scope| {
        let checks = scope.spawn(|| {
            (0..100).try_for_each(|_| {
                let status = status_document(stage)?;
                ensure!(status["state"] == "healthy", "{}", status["findings"]);
                Ok(())
            })
        });
        thread::scope(|clients| {
            let repeat = |statement: &'static str| {
                let checks = &checks;
                clients.spawn(move || -> Result<()> {
                    let mut session = connect(stage)?;
                    while !checks.is_finished() {
                        session.query_drop(statement)?;
                    }
                    Ok(())
                })
            };
            let clients = statements.map(repeat);
            clients
                .into_iter()
                .try_for_each(|client| client.join().expect("no client panics"))
        })?;
        checks.join().expect("no check panics")
    })?;

    open_transaction.query_drop("ROLLBACK; DROP TABLE counters")?;
    oracle::check_final_state(&stage.cluster, &writers.stop()?.acknowledged)
}

fn start_writers(stage: &TestStage) -> Result<Writers> {
    let log = stage.artifacts_folder.join("acknowledged");
    Writers::start_steady(&stage.cluster, &WriteTarget::Pod(0), 2, WRITER_DELAY, &log)
}

fn connect(stage: &TestStage) -> Result<Conn> {
    let mut session = stage.cluster.connect(&stage.cluster.pod(0)?)?;
    session.select_db(WRITER_DATABASE)?;
    Ok(session)
}

fn status_document(stage: &TestStage) -> Result<Value> {
    let namespace = &stage.cluster.namespace;
    let status = stage.plugin.run(&[
        "status",
        "db",
        "-n",
        namespace,
        "--output=json",
        POD_TIMEOUT,
    ])?;
    serde_json::from_str(&status.stdout).with_context(|| describe_output(&status))
}

/// Waits until the first finding of `status` has this code, and checks its evidence.
fn wait_for_finding(stage: &TestStage, code: &str, evidence: &str) -> Result<Value> {
    let mut finding = Value::Null;
    wait_until(
        &format!("status reports {code}"),
        DEFAULT_WAIT_TIMEOUT,
        || {
            thread::sleep(Duration::from_secs(1));
            let status = status_document(stage)?;
            finding = status["findings"][0].clone();
            ensure!(
                finding["code"] == code && status["state"] != "healthy",
                "{}",
                status["findings"]
            );
            Ok(())
        },
    )?;
    ensure!(
        finding["evidence"].to_string().contains(evidence),
        "no {evidence:?} in {finding}"
    );
    Ok(finding)
}

/// Runs the first command of a finding as a shell would, and returns its stdout.
fn run_first_command(stage: &TestStage, finding: &Value, extra_args: &[&str]) -> Result<String> {
    let line = finding["next"][0]
        .as_str()
        .and_then(|it| it.strip_prefix("kubectl mariadb "));
    let words = split_shell_words(line.with_context(|| format!("no command in {finding}"))?);
    let words = words.iter().map(String::as_str);
    let args: Vec<&str> = words
        .chain([POD_TIMEOUT])
        .chain(extra_args.iter().copied())
        .collect();

    let output = stage.plugin.run(&args)?;
    ensure!(
        output.code == Some(0),
        "{args:?}: {}",
        describe_output(&output)
    );
    Ok(output.stdout)
}

fn wait_until_healthy(stage: &TestStage) -> Result<Duration> {
    wait_until("status reports no error", DEFAULT_WAIT_TIMEOUT, || {
        stage.expect_status(&ExpectedStatus::default()).map(drop)
    })
}

fn finish(stage: &TestStage, writers: Writers, fault: &str) -> Result<()> {
    writers.wait_for_next_row(DEFAULT_WAIT_TIMEOUT)?;
    wait_until_healthy(stage)?;
    let acknowledged = writers.stop()?.acknowledged;
    oracle::check_final_state(&stage.cluster, &acknowledged)?;

    stage.record_result(TrialRecord {
        fault: format!("writers are held by {fault}"),
        plugin_actions: "`status` named the blocker, and the writers continued".to_owned(),
        duration: None,
        acknowledged_rows: Some(acknowledged.row_count()),
    })
}
