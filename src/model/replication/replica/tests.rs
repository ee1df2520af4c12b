use super::*;
use crate::testing::fixture;

/// Parses the rows of the client's `\G` output, in which NULL is printed as a word.
fn parse_vertical_rows(vertical: &str) -> Vec<BTreeMap<String, Option<String>>> {
    let mut rows: Vec<BTreeMap<_, _>> = Vec::new();
    for line in vertical.lines() {
        if line.starts_with("***") {
            rows.push(BTreeMap::new());
        } else if let (Some(row), Some((column, value))) = (rows.last_mut(), line.split_once(':')) {
            let value = value.strip_prefix(' ').unwrap_or(value);
            row.insert(
                column.trim().to_owned(),
                (value != "NULL").then(|| value.to_owned()),
            );
        }
    }
    rows
}

fn parse_channel(vertical: &str) -> ReplicationChannel {
    let rows = parse_vertical_rows(vertical);
    assert_eq!(rows.len(), 1);
    ReplicationChannel::from_row(&rows[0]).unwrap()
}

fn running_channel(host: &str, server_id: u32, position: &str) -> ReplicationChannel {
    ReplicationChannel {
        name: String::new(),
        source_host: host.to_owned(),
        source_port: 3306,
        source_server_id: server_id,
        io_thread: IoThreadState::Yes,
        is_sql_thread_running: true,
        io_error: None,
        sql_error: None,
        lag_seconds: Some(0),
        uses_gtid: true,
        gtid_io_pos: position.parse().unwrap(),
        is_relay_log_applied: true,
        delay_seconds: 0,
        uses_tls: false,
        filters: Vec::new(),
    }
}

#[test]
fn a_running_replica_reads_the_same_from_both_statements_and_both_versions() {
    for (vertical, host, server_id, position) in [
        (
            fixture!("replication/10.11-show-all-replicas-status-vertical.txt"),
            "127.0.0.21",
            11,
            "0-11-4",
        ),
        (
            fixture!("replication/10.11-show-replica-status-vertical.txt"),
            "127.0.0.21",
            11,
            "0-11-4",
        ),
        (
            fixture!("replication/11.8-show-all-replicas-status-vertical.txt"),
            "127.0.0.24",
            14,
            "0-14-4",
        ),
        (
            fixture!("replication/11.8-show-replica-status-vertical.txt"),
            "127.0.0.24",
            14,
            "0-14-4",
        ),
        (
            fixture!("replication/10.11-demoted-old-primary-status.txt"),
            "127.0.0.22",
            12,
            "0-12-3511",
        ),
    ] {
        let expected = ReplicationChannel {
            uses_tls: vertical.contains("Master_SSL_Allowed: Yes"),
            ..running_channel(host, server_id, position)
        };
        assert_eq!(parse_channel(vertical), expected);
    }
}

#[test]
fn a_broken_replica_has_no_lag_but_an_error() {
    let diverged = parse_channel(fixture!(
        "replication/10.11-errant-old-primary-rejoin-status.txt"
    ));
    assert_eq!(
        (
            diverged.io_thread,
            diverged.is_sql_thread_running,
            diverged.lag_seconds
        ),
        (IoThreadState::No, true, None)
    );
    let error = diverged.io_error.unwrap();
    assert_eq!(error.code, 1236);
    assert!(error.text.contains("the slave has diverged"));

    let stopped = parse_channel(fixture!(
        "replication/10.11-replica-with-local-errant-trx-status.txt"
    ));
    assert_eq!(
        (
            stopped.io_thread,
            stopped.is_sql_thread_running,
            stopped.lag_seconds
        ),
        (IoThreadState::Yes, false, None)
    );
    assert_eq!(stopped.sql_error.unwrap().code, 1950);
    assert_eq!(stopped.gtid_io_pos.to_string(), "0-12-3519");
}

#[test]
fn a_missing_or_invalid_column_is_named_in_the_error() {
    let row = parse_vertical_rows(fixture!(
        "replication/10.11-show-all-replicas-status-vertical.txt"
    ))
    .remove(0);
    for (column, value, problem) in [
        (
            "Slave_IO_Running",
            Some("Perhaps"),
            "Slave_IO_Running is `Perhaps`, which is no state of that thread",
        ),
        (
            "Slave_SQL_Running",
            Some(""),
            "Slave_SQL_Running is ``, neither Yes nor No",
        ),
        ("Master_Port", Some("x"), "Master_Port is `x`, not a number"),
        (
            "Gtid_IO_Pos",
            Some("0-1"),
            "Gtid_IO_Pos: `0-1` is no GTID (DOMAIN-SERVER-SEQUENCE)",
        ),
        (
            "Seconds_Behind_Master",
            None,
            "the replica status has no column Seconds_Behind_Master",
        ),
    ] {
        let mut damaged = row.clone();
        match value {
            Some(value) => damaged.insert(column.to_owned(), Some(value.to_owned())),
            None => damaged.remove(column),
        };
        assert_eq!(
            ReplicationChannel::from_row(&damaged)
                .unwrap_err()
                .to_string(),
            problem
        );
    }

    let mut early = row;
    early.insert("Slave_IO_Running".to_owned(), Some("Preparing".to_owned()));
    early.insert("Using_Gtid".to_owned(), Some("No".to_owned()));
    let early = ReplicationChannel::from_row(&early).unwrap();
    assert_eq!(
        (early.io_thread, early.uses_gtid),
        (IoThreadState::Preparing, false)
    );
}
