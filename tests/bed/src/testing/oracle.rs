//! Rules for the final state: no acknowledged row is lost, all members have the same data, and one
//! cluster accepts writes.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use mysql::prelude::Queryable;

use super::cluster::TestCluster;
use super::shape::{ClusterKind, WRITER_DATABASE};
use super::writers::AcknowledgedRows;
use crate::testing::cluster::IS_READ_ONLY_SQL;

/// How long a replica may take to apply what the primary has logged.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a server that has applied everything may still show the lag of a moment ago.
const LAG_SETTLE_TIMEOUT: Duration = Duration::from_secs(5);

/// A table and its checksum; `None` if the table cannot be read.
type TableChecksum = (String, Option<u64>);

/// Checks that every member has all acknowledged rows and the same data. The cluster must be
/// healthy.
///
/// # Errors
/// The first broken rule, with the member and the rows.
pub fn check_final_state(cluster: &TestCluster, acknowledged: &AcknowledgedRows) -> Result<()> {
    wait_caught_up(cluster)?;
    // Check health only after the catch-up: a replica may lag while writers write, which breaks no
    // rule.
    cluster.wait_healthy(LAG_SETTLE_TIMEOUT)?;

    let mut checksums_by_member: Vec<(String, Vec<TableChecksum>)> = Vec::new();
    // Collect the losses of all members: rows that only one lacks were lost on the way to it; rows
    // that all lack were lost with the members that had them.
    let mut losses = Vec::new();
    for pod in cluster.pods()? {
        let mut server = cluster.connect(&pod)?;
        if cluster.shape.kind == ClusterKind::Galera {
            server.query_drop("SET SESSION wsrep_sync_wait=1")?;
        }
        for (writer, acknowledged_ids) in acknowledged.0.iter().enumerate() {
            let present: BTreeSet<u64> = server
                .query(format!("SELECT id FROM {WRITER_DATABASE}.w{writer}"))?
                .into_iter()
                .collect();
            if let Some(lost) = describe_missing_rows(acknowledged_ids, &present) {
                losses.push(format!(
                    "{} lost acknowledged rows of writer {writer}: {lost}",
                    pod.name
                ));
            }
        }

        let tables: Vec<String> = server.query(format!("SHOW TABLES FROM {WRITER_DATABASE}"))?;
        let mut checksums = Vec::new();
        for table in tables {
            checksums.extend(server.query::<TableChecksum, _>(format!(
                "CHECKSUM TABLE {WRITER_DATABASE}.`{table}` EXTENDED"
            ))?);
        }
        checksums_by_member.push((pod.name, checksums));
    }

    ensure!(losses.is_empty(), "{}", losses.join("; "));
    if cluster.shape.kind != ClusterKind::Independent
        && let Some(pair) = checksums_by_member
            .windows(2)
            .find(|pair| pair[0].1 != pair[1].1)
    {
        bail!("members hold different data: {pair:?}");
    }
    ensure!(!checksums_by_member.is_empty(), "no member to ask");
    Ok(())
}

/// Waits until each replica has applied the transactions that the primary has logged: running
/// threads and a lag of 0 do not prove it. Galera members wait by themselves before they read.
fn wait_caught_up(cluster: &TestCluster) -> Result<()> {
    if cluster.shape.kind != ClusterKind::Replication {
        return Ok(());
    }

    let mut servers = Vec::new();
    for pod in cluster.pods()? {
        servers.push((cluster.connect(&pod)?, pod.name));
    }

    let mut primary_position = None;
    for (server, _) in &mut servers {
        let primary: Option<String> = server.query_first(format!(
            "SELECT @@gtid_binlog_pos FROM DUAL WHERE NOT ({IS_READ_ONLY_SQL})"
        ))?;
        primary_position = primary_position.or(primary);
    }
    let primary_position = primary_position.context("no server is writable")?;

    for (server, name) in &mut servers {
        // A disconnected replica reconnects first, and then has to catch up on a busy machine.
        let deadline = Instant::now() + CATCH_UP_TIMEOUT;
        // Zero if it is applied; the primary itself does not wait.
        while server.exec_first::<i64, _, _>(
            format!("SELECT IF(({IS_READ_ONLY_SQL}), MASTER_GTID_WAIT(?, 5), 0)"),
            (&primary_position,),
        )? != Some(0)
        {
            ensure!(
                Instant::now() < deadline,
                "{name} has not applied {primary_position} within {} s",
                CATCH_UP_TIMEOUT.as_secs()
            );
        }
    }
    Ok(())
}

/// Describes the acknowledged rows that are not `present`, or returns `None` if none is missing.
fn describe_missing_rows(
    acknowledged_ids: &BTreeSet<u64>,
    present: &BTreeSet<u64>,
) -> Option<String> {
    let lost: Vec<_> = acknowledged_ids.difference(present).collect();
    let first = lost.first()?;
    let last = lost.last()?;
    Some(format!(
        "{} of {}, ids {first} to {last}",
        lost.len(),
        acknowledged_ids.len()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unacknowledged_rows_are_accepted_and_lost_ones_are_named() {
        let set = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<_>>();
        assert_eq!(describe_missing_rows(&set(&[1, 2]), &set(&[1, 2, 3])), None);
        assert_eq!(
            describe_missing_rows(&set(&[1, 2, 5, 9]), &set(&[1, 9])).unwrap(),
            "2 of 4, ids 2 to 5"
        );
    }
}
