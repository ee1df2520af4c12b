//! Servers without a cluster.

use anyhow::{Result, ensure};

use crate::stage::{Expected, Stage};

pub fn volume_full(stage: &Stage) -> Result<()> {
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
    stage.status(&Expected {
        exit: 3,
        codes: &["MDB402"],
        without: &["MDB401"],
        says: &["db-0"],
    })?;
    full.heal()
}

/// Thousands of connections, to a server whose image has bash as `sh`.
pub fn many_connections(stage: &Stage) -> Result<()> {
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
    stage.status_in_time(&Expected::default())?;
    Ok(())
}

/// A user scaled a single server to three.
pub fn independent_servers(stage: &Stage) -> Result<()> {
    stage.status(&Expected {
        exit: 3,
        codes: &["MDB304"],
        without: &["MDB303", "MDB301"],
        says: &["db-0", "db-1", "db-2"],
    })?;
    Ok(())
}
