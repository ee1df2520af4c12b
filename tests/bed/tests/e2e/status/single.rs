//! Servers without a cluster.

use anyhow::{Result, ensure};

use crate::stage::{ExpectedStatus, TestStage};

pub fn volume_full(stage: &TestStage) -> Result<()> {
    let volume = stage.cluster.volume_path(0)?;
    let full = stage
        .faults
        .fill_volume(stage.cluster.pod(0)?.node()?, &volume, 0.96)?;
    let used = stage
        .cluster
        .exec(0, "df --output=pcent /var/lib/mysql | tail -1", "")?
        .stdout;
    let percent: u32 = used.trim().trim_end_matches('%').parse()?;
    ensure!(
        (95..100).contains(&percent),
        "the volume is {percent} % full"
    );
    stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB402"],
        forbidden_codes: &["MDB401"],
        table_texts: &["db-0"],
    })?;
    full.heal()
}

/// Thousands of connections, to a server whose image has bash as `sh`.
pub fn many_connections(stage: &TestStage) -> Result<()> {
    let script = "ln -sf bash /bin/sh
        connect() { for i in $(seq 10 1500); do eval \"exec $i<>/dev/tcp/127.0.0.1/3306\"; done; touch /tmp/open; sleep 30; }
        export -f connect
        setsid bash -c connect </dev/null >/dev/null 2>&1 &
        until [ -e /tmp/open ]; do sleep 0.1; done
        wc -l </proc/net/tcp";
    stage.cluster.sql(0, "SET GLOBAL max_connections = 5000")?;
    let sockets: usize = stage
        .cluster
        .exec(0, &format!("exec bash -c '{script}'"), "")?
        .stdout
        .trim()
        .parse()?;
    ensure!(sockets > 1000, "the pod has only {sockets} sockets");
    stage.expect_status_with_default_timeouts(&ExpectedStatus::default())?;
    Ok(())
}

/// A user scaled a single server to three.
pub fn independent_servers(stage: &TestStage) -> Result<()> {
    stage.expect_status(&ExpectedStatus {
        exit_code: 3,
        required_codes: &["MDB304"],
        forbidden_codes: &["MDB303", "MDB301"],
        table_texts: &["db-0", "db-1", "db-2"],
    })?;
    Ok(())
}
