//! `logs` and `report` with the logs that real servers write.

use std::io::Read as _;
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::grastate::outage::kill_without_saved_view;
use crate::operations::{describe_output, run_expecting_exit, stdout_contains};
use crate::stage::{DEFAULT_WAIT_TIMEOUT, TestStage};
use crate::switchover::primary_ordinal;

/// The most entries in the timeline of a cluster that was created, and then had one outage.
const MAX_ENTRIES: usize = 40;

/// Fails unless the timeline is short, and has all these texts.
fn ensure_timeline_shows(stage: &TestStage, texts: &[&str]) -> Result<()> {
    let output = run_expecting_exit(stage, &["logs", "db", "--timeline", "--pod-timeout=30s"], 0)?;
    eprintln!("{}", output.stdout);

    let is_entry = |line: &&str| line.starts_with(|first: char| first.is_ascii_digit());
    ensure!(
        texts.iter().all(|text| stdout_contains(&output, text))
            && output.stdout.lines().filter(is_entry).count() <= MAX_ENTRIES,
        "{texts:?}: {}",
        describe_output(&output)
    );
    Ok(())
}

/// One member is killed and returns. Then all are killed, and the cluster is recovered.
pub fn galera_outage(stage: &TestStage) -> Result<()> {
    kill_without_saved_view(stage, &[2])?;
    std::thread::sleep(Duration::from_secs(10));
    stage.cluster.wait_healthy(DEFAULT_WAIT_TIMEOUT)?;
    let member_killed = [
        "db-2 SST from db-",
        "db-2 joined",
        "db-2 container mariadb was killed",
    ];
    ensure_timeline_shows(stage, &member_killed)?;

    kill_without_saved_view(stage, &[0, 1, 2])?;
    std::thread::sleep(Duration::from_secs(5));
    run_expecting_exit(stage, &["galera", "recover", "db", "-y"], 0)?;
    let recovered = ["galera recover by", "primary component: db-0, db-1, db-2"];
    ensure_timeline_shows(stage, &recovered)
}

pub fn switchover(stage: &TestStage) -> Result<()> {
    let old = primary_ordinal(stage)?;
    let new = format!("db-{}", (old + 1) % 3);

    run_expecting_exit(stage, &["switchover", "db", "--to", &new, "-y"], 0)?;

    let promotion = format!("promotion of {new}");
    let replication = format!("replicates from {new}");
    ensure_timeline_shows(stage, &["switchover by", &promotion, &replication])
}

/// The slow log is turned on and renamed while the server runs. `logs` shows its statements, and
/// `report` has them without their values.
pub fn files_and_report(stage: &TestStage) -> Result<()> {
    const VALUE: &str = "planted-value";
    let root_password = &stage.cluster.secrets.root;
    stage.cluster.sql(
        0,
        &format!(
            "SET GLOBAL slow_query_log_file = 'renamed.log', slow_query_log = ON;
             SET SESSION slow_query_log = ON, long_query_time = 0;
             SELECT LENGTH('one\n{VALUE}'); SELECT PASSWORD('{}');
             SET GLOBAL slow_query_log = OFF",
            root_password.replace('\\', "\\\\").replace('\'', "''")
        ),
    )?;

    let args = ["logs", "db", "--slow", "--pod-timeout=30s"];
    let logs = run_expecting_exit(stage, &args, 0)?;
    ensure!(
        stdout_contains(&logs, &format!("db-0/slow {VALUE}")),
        "{}",
        describe_output(&logs)
    );

    let folder = tempfile::tempdir()?;
    let path = folder.path().join("report.tar.gz");
    let to = format!("--to={}", path.display());
    run_expecting_exit(
        stage,
        &["report", "db", "--slow", "--pod-timeout=30s", &to],
        0,
    )?;
    let mut archive = Vec::new();
    flate2::read::GzDecoder::new(std::fs::File::open(path)?).read_to_end(&mut archive)?;
    let archive = String::from_utf8_lossy(&archive);

    for kept in ["SELECT LENGTH(", "ready for connections", "status.txt"] {
        ensure!(archive.contains(kept), "the report lacks {kept}");
    }
    for secret in stage.cluster.secrets.all().into_iter().chain([VALUE]) {
        let leak = archive.lines().find(|line| line.contains(secret));
        ensure!(leak.is_none(), "the report has a secret: {leak:?}");
    }
    Ok(())
}
