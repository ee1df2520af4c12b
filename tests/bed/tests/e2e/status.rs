//! `status` on every state of a cluster: each state is produced on real servers first, and verified
//! by SQL or `kubectl`.

pub mod access;
pub mod galera;
pub mod habits;
pub mod nodes;
pub mod operator;
pub mod outage;
pub mod replication;
pub mod single;

use anyhow::{Result, ensure};

use crate::stage::{ExpectedStatus, TestStage};

/// A healthy cluster: exit code 0, no finding that needs attention, and a table with every pod in
/// 80 columns.
pub fn healthy(stage: &TestStage) -> Result<()> {
    let seen = stage.expect_status(&ExpectedStatus::default())?;
    let worrying: Vec<_> = seen
        .findings()
        .filter(|finding| finding["severity"] != "info")
        .collect();
    ensure!(
        worrying.is_empty(),
        "a healthy cluster has findings: {worrying:?}\n{}",
        seen.transcript()
    );
    for pod in stage.cluster.pod_names()? {
        ensure!(
            seen.table_run.stdout.contains(&pod),
            "the table has no row for {pod}:\n{}",
            seen.table_run.stdout
        );
    }
    let too_wide = seen
        .table_run
        .stdout
        .lines()
        .find(|line| line.chars().count() > 80);
    ensure!(
        too_wide.is_none(),
        "a line is wider than 80 columns: {too_wide:?}"
    );
    Ok(())
}
