use crate::report::rules::replication as rule;
use crate::verdict::ClusterState;
use model::cluster::replica_option::PrimaryOptionFile;
use model::kubernetes::FAILED_PRIMARY_LABEL;
use std::collections::BTreeMap;

use model::cluster::server::Server;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, SqlObstacle};
use model::kubernetes::{EndpointSlice, Service};
use model::names::Ordinal;
use model::replication::replica::{IoThreadState, ServerError};
use model::testing::{
    gtid_variables, healthy_replication, member_files_mut, point_writer_service_at,
    replica_left_behind, replicas_of_external_primary, ring_of_three_servers, running_channel_from,
    server_report_mut, single_server_snapshot, snapshot_from_servers, writable_server,
};

use super::*;

pub(super) fn replication_cases() -> Vec<RuleCase> {
    let base = healthy_replication;
    vec![
        RuleCase {
            rule: &rule::NO_PRIMARY,
            base,
            trigger: |snapshot| crash_loop(snapshot, 0, "Error", 1),
            near_miss: |snapshot| crash_loop(snapshot, 1, "Error", 1),
        },
        RuleCase {
            rule: &rule::PRIMARY_READ_ONLY,
            base,
            trigger: |snapshot| server_report_mut(snapshot, 0).read_only = true,
            near_miss: no_change,
        },
        RuleCase {
            rule: &rule::TWO_WRITABLE,
            base,
            trigger: |snapshot| {
                server_report_mut(snapshot, 2).channels.clear();
                server_report_mut(snapshot, 2).read_only = false;
            },
            near_miss: |snapshot| server_report_mut(snapshot, 2).read_only = false,
        },
        RuleCase {
            rule: &rule::PRIMARY_DISPUTED,
            base: replica_left_behind,
            trigger: |snapshot| point_writer_service_at(snapshot, Some(0)),
            near_miss: no_change,
        },
        RuleCase {
            rule: &rule::INDEPENDENT,
            base: independent_servers,
            trigger: no_change,
            near_miss: |snapshot| *snapshot = single_server_snapshot(),
        },
        RuleCase {
            rule: &rule::IO_STOPPED,
            base,
            trigger: |snapshot| set_io_error(snapshot, 1595, "Relay log write failure"),
            near_miss: |snapshot| {
                set_io_error(
                    snapshot,
                    1236,
                    "could not find next log; the first event 'bin.000002'",
                );
            },
        },
        RuleCase {
            rule: &rule::SQL_STOPPED,
            base,
            trigger: |snapshot| set_sql_error(snapshot, 1205),
            near_miss: |snapshot| set_sql_error(snapshot, 1062),
        },
        RuleCase {
            rule: &rule::PURGED,
            base,
            trigger: |snapshot| {
                set_io_error(
                    snapshot,
                    1236,
                    "Got fatal error 1236 from master: 'Could not find GTID state requested by slave in any binlog files. Probably the slave state is too old and required binlog files have been purged.'",
                );
            },
            near_miss: set_diverged,
        },
        RuleCase {
            rule: &rule::DIVERGED,
            base,
            trigger: set_diverged,
            near_miss: |snapshot| set_io_error(snapshot, 1236, "could not find next log"),
        },
        RuleCase {
            rule: &rule::CREDENTIALS,
            base,
            trigger: |snapshot| {
                set_connecting(
                    snapshot,
                    Some((
                        1045,
                        "error connecting to master 'repl@db-0:3306' - Access denied for user 'repl'",
                    )),
                );
            },
            near_miss: |snapshot| {
                set_connecting(snapshot, Some((2003, "error connecting to master")));
            },
        },
        RuleCase {
            rule: &rule::OUT_OF_ORDER,
            base,
            trigger: |snapshot| set_sql_error(snapshot, 1950),
            near_miss: |snapshot| set_sql_error(snapshot, 1205),
        },
        RuleCase {
            rule: &rule::DUPLICATE_KEY,
            base,
            trigger: |snapshot| set_sql_error(snapshot, 1062),
            near_miss: |snapshot| set_sql_error(snapshot, 1032),
        },
        RuleCase {
            rule: &rule::ROW_MISSING,
            base,
            trigger: |snapshot| set_sql_error(snapshot, 1032),
            near_miss: |snapshot| set_sql_error(snapshot, 1062),
        },
        RuleCase {
            rule: &rule::STOPPED,
            base,
            trigger: |snapshot| {
                last_replica_channel(snapshot).io_thread = IoThreadState::No;
                last_replica_channel(snapshot).is_sql_thread_running = false;
            },
            near_miss: |snapshot| set_sql_error(snapshot, 1205),
        },
        RuleCase {
            rule: &rule::CONNECTING,
            base,
            trigger: |snapshot| set_connecting(snapshot, None),
            near_miss: |snapshot| {
                set_connecting(snapshot, None);
                crash_loop(snapshot, 0, "Error", 1);
            },
        },
        RuleCase {
            rule: &rule::LAG,
            base,
            trigger: |snapshot| last_replica_channel(snapshot).lag_seconds = Some(31),
            near_miss: |snapshot| last_replica_channel(snapshot).lag_seconds = Some(30),
        },
        RuleCase {
            rule: &rule::DELAYED,
            base,
            trigger: |snapshot| {
                last_replica_channel(snapshot).delay_seconds = 3600;
                last_replica_channel(snapshot).lag_seconds = Some(3610);
            },
            near_miss: |snapshot| {
                last_replica_channel(snapshot).delay_seconds = 3600;
                last_replica_channel(snapshot).lag_seconds = Some(3700);
            },
        },
        RuleCase {
            rule: &rule::CHAINED,
            base,
            trigger: |snapshot| last_replica_channel(snapshot).source_host = "db-1.db".to_owned(),
            near_miss: set_wrong_source,
        },
        RuleCase {
            rule: &rule::WRONG_SOURCE,
            base,
            trigger: set_wrong_source,
            near_miss: |snapshot| last_replica_channel(snapshot).source_host = "db-1.db".to_owned(),
        },
        RuleCase {
            rule: &rule::EXTERNAL_SOURCE,
            base: single_server_snapshot,
            trigger: |snapshot| {
                let mut channel = running_channel_from(0, "0-77-5");
                channel.source_host = "primary.example.org".to_owned();
                server_report_mut(snapshot, 0).channels = vec![channel];
            },
            near_miss: no_change,
        },
        RuleCase {
            rule: &rule::NOT_REPLICATING,
            base,
            trigger: |snapshot| server_report_mut(snapshot, 2).channels.clear(),
            near_miss: |snapshot| {
                server_report_mut(snapshot, 2).channels.clear();
                server_report_mut(snapshot, 2).read_only = false;
            },
        },
        RuleCase {
            rule: &rule::SERVER_ID_DIFFERS,
            base,
            trigger: |snapshot| last_replica_channel(snapshot).source_server_id = 11,
            near_miss: |snapshot| {
                last_replica_channel(snapshot).source_server_id = 0;
            },
        },
        RuleCase {
            rule: &rule::PRIMARY_HAS_SOURCE,
            base,
            trigger: |snapshot| {
                server_report_mut(snapshot, 0).channels =
                    vec![running_channel_from(1, "0-10-3514")];
            },
            near_miss: no_change,
        },
        RuleCase {
            rule: &rule::NOT_COMPARABLE,
            base,
            trigger: |snapshot| {
                server_report_mut(snapshot, 2).gtid_variables =
                    gtid_variables("", "0-10-3514,9-99-4");
            },
            near_miss: |snapshot| {
                server_report_mut(snapshot, 2).gtid_variables = gtid_variables("", "0-10-3514");
            },
        },
        RuleCase {
            rule: &rule::ERRANT,
            base,
            trigger: |snapshot| {
                server_report_mut(snapshot, 2).gtid_variables.binlog_state =
                    "0-10-3514,0-12-3515".parse().unwrap();
            },
            near_miss: |snapshot| {
                server_report_mut(snapshot, 2).gtid_variables =
                    gtid_variables("0-10-3520", "0-10-3520");
            },
        },
        RuleCase {
            rule: &rule::WRITABLE_REPLICA,
            base,
            trigger: |snapshot| server_report_mut(snapshot, 2).read_only = false,
            near_miss: no_change,
        },
        RuleCase {
            rule: &rule::WRITE_LOCKED,
            base,
            trigger: |snapshot| server_report_mut(snapshot, 2).client_access.is_write_locked = true,
            near_miss: no_change,
        },
        RuleCase {
            rule: &rule::HELD_BY_FAILOVER,
            base,
            trigger: |snapshot| {
                let pod = pod_of(snapshot, 2);
                pod.has_replacement_blocking_finalizer = true;
                pod.labels
                    .insert(FAILED_PRIMARY_LABEL.to_owned(), "true".to_owned());
            },
            near_miss: |snapshot| pod_of(snapshot, 2).has_replacement_blocking_finalizer = true,
        },
        RuleCase {
            rule: &rule::REPLICA_OPTION_LEFT,
            base,
            trigger: |snapshot| add_replica_lines(snapshot, 0),
            near_miss: |snapshot| add_replica_lines(snapshot, 2),
        },
        RuleCase {
            rule: &rule::RESTARTS_WRITABLE,
            base,
            trigger: |snapshot| member_files_mut(snapshot, 2).starts_read_only = Some(false),
            // The primary may start as it likes as long as it is the primary.
            near_miss: |snapshot| member_files_mut(snapshot, 0).starts_read_only = Some(false),
        },
        RuleCase {
            rule: &rule::PRIMARY_STARTS_WRITABLE,
            base,
            trigger: |snapshot| member_files_mut(snapshot, 0).starts_read_only = Some(false),
            near_miss: |snapshot| member_files_mut(snapshot, 0).starts_read_only = None,
        },
        RuleCase {
            rule: &rule::NOT_A_CANDIDATE,
            base,
            trigger: |snapshot| server_report_mut(snapshot, 2).binlog.logs_replica_updates = false,
            near_miss: |snapshot| {
                server_report_mut(snapshot, 0).binlog.logs_replica_updates = false;
            },
        },
        RuleCase {
            rule: &rule::PRIMARY_WITHOUT_BINARY_LOG,
            base,
            trigger: |snapshot| server_report_mut(snapshot, 0).binlog.is_enabled = false,
            near_miss: |snapshot| server_report_mut(snapshot, 2).binlog.is_enabled = false,
        },
        RuleCase {
            rule: &rule::NO_GTID,
            base,
            trigger: |snapshot| {
                (1..3).for_each(|ordinal| {
                    server_report_mut(snapshot, ordinal).channels[0].uses_gtid = false;
                });
            },
            near_miss: |snapshot| last_replica_channel(snapshot).uses_gtid = false,
        },
        RuleCase {
            rule: &rule::MULTI_SOURCE,
            base,
            trigger: |snapshot| {
                let mut second = running_channel_from(0, "0-10-3514");
                second.name = "second".to_owned();
                server_report_mut(snapshot, 2).channels.push(second);
            },
            near_miss: no_change,
        },
        RuleCase {
            rule: &rule::OLDER_THAN_SOURCE,
            base,
            trigger: |snapshot| {
                server_report_mut(snapshot, 0).version = "11.8.6-MariaDB-log".parse().unwrap();
            },
            near_miss: |snapshot| {
                server_report_mut(snapshot, 2).version = "11.8.6-MariaDB-log".parse().unwrap();
            },
        },
        RuleCase {
            rule: &rule::MIXED_VERSIONS,
            base,
            trigger: |snapshot| {
                server_report_mut(snapshot, 2).version = "11.8.6-MariaDB-log".parse().unwrap();
            },
            near_miss: |snapshot| {
                server_report_mut(snapshot, 2).version =
                    "10.11.19-MariaDB-ubu2204".parse().unwrap();
            },
        },
        RuleCase {
            rule: &rule::SERVICE_ELSEWHERE,
            base,
            trigger: |snapshot| add_service(snapshot, "db-primary", &["db-1"]),
            near_miss: |snapshot| {
                add_service(snapshot, "db-primary", &["db-0"]);
                add_service(snapshot, "db-readers", &["db-1", "db-2"]);
            },
        },
        RuleCase {
            rule: &rule::PRIMARY_LOST_DATA,
            base,
            // Its volume is new: it has written nothing yet, or begins again.
            trigger: |snapshot| {
                server_report_mut(snapshot, 0).gtid_variables = gtid_variables("", "");
            },
            // It has written more since it was queried.
            near_miss: |snapshot| {
                server_report_mut(snapshot, 0).gtid_variables.binlog_state =
                    "0-10-3510".parse().unwrap();
            },
        },
        RuleCase {
            rule: &rule::SKIPS_ERRORS,
            base,
            trigger: |snapshot| {
                server_report_mut(snapshot, 2).error_skipping_settings =
                    vec!["slave_skip_errors: ALL".to_owned()];
            },
            // A primary has nothing to skip.
            near_miss: |snapshot| {
                server_report_mut(snapshot, 0).error_skipping_settings =
                    vec!["slave_skip_errors: ALL".to_owned()];
            },
        },
        RuleCase {
            rule: &rule::WRITABLE_RING,
            base: ring_of_three_servers,
            trigger: no_change,
            // Only one accepts writes: that is MDB339.
            near_miss: |snapshot| {
                (1..3).for_each(|ordinal| server_report_mut(snapshot, ordinal).read_only = true);
            },
        },
        RuleCase {
            rule: &rule::LOST_GTID,
            base,
            trigger: |snapshot| last_replica_channel(snapshot).uses_gtid = false,
            near_miss: |snapshot| {
                (1..3).for_each(|ordinal| {
                    server_report_mut(snapshot, ordinal).channels[0].uses_gtid = false;
                });
            },
        },
        RuleCase {
            rule: &rule::REPLICAS_ELSEWHERE,
            base: single_server_snapshot,
            trigger: |snapshot| server_report_mut(snapshot, 0).connected_replica_count = 1,
            near_miss: no_change,
        },
    ]
}

/// Adds a Service with these ready endpoints.
fn add_service(snapshot: &mut Snapshot, name: &str, pods: &[&str]) {
    let (Fact::Known(services), Fact::Known(slices)) = (
        &mut snapshot.objects.services,
        &mut snapshot.objects.endpoint_slices,
    ) else {
        panic!("the Services are unknown");
    };

    let selector = BTreeMap::from([("app".to_owned(), "db".to_owned())]);
    services.push(Service {
        name: name.to_owned(),
        is_headless: false,
        selector,
        ..Service::default()
    });
    let is_ready_by_pod = pods.iter().map(|pod| ((*pod).to_owned(), true)).collect();
    slices.push(EndpointSlice {
        service: name.to_owned(),
        is_ready_by_pod,
        ..EndpointSlice::default()
    });
}

/// The channel of db-2.
fn last_replica_channel(
    snapshot: &mut Snapshot,
) -> &mut model::replication::replica::ReplicationChannel {
    &mut server_report_mut(snapshot, 2).channels[0]
}

fn set_io_error(snapshot: &mut Snapshot, code: u32, text: &str) {
    let channel = last_replica_channel(snapshot);
    channel.io_thread = IoThreadState::No;
    channel.io_error = Some(ServerError {
        code,
        text: text.to_owned(),
    });
    channel.lag_seconds = None;
}

fn set_sql_error(snapshot: &mut Snapshot, code: u32) {
    stop_sql_thread(last_replica_channel(snapshot), code);
}

fn stop_sql_thread(channel: &mut model::replication::replica::ReplicationChannel, code: u32) {
    channel.is_sql_thread_running = false;
    channel.sql_error = Some(ServerError {
        code,
        text: "Error on slave".to_owned(),
    });
    channel.lag_seconds = None;
}

fn set_connecting(snapshot: &mut Snapshot, error: Option<(u32, &str)>) {
    let channel = last_replica_channel(snapshot);
    channel.io_thread = IoThreadState::Connecting;
    channel.io_error = error.map(|(code, text)| ServerError {
        code,
        text: text.to_owned(),
    });
    channel.lag_seconds = None;
}

fn set_diverged(snapshot: &mut Snapshot) {
    set_io_error(
        snapshot,
        1236,
        "Got fatal error 1236 from master when reading data from binary log: 'Error: connecting slave requested to start from \
         GTID 0-12-3513, which is not in the master's binlog.'",
    );
}

/// Makes db-2 replicate from the old primary, which is a replica now and logs nothing.
fn set_wrong_source(snapshot: &mut Snapshot) {
    last_replica_channel(snapshot).source_host = "db-1.db".to_owned();
    server_report_mut(snapshot, 1).binlog.logs_replica_updates = false;
}

fn independent_servers() -> Snapshot {
    snapshot_from_servers((0..3).map(writable_server))
}

/// A cluster in which db-1 was promoted while db-0 was down, and db-2 replicates from db-1.
fn failed_over_cluster() -> Snapshot {
    let mut snapshot = healthy_replication();
    *server_report_mut(&mut snapshot, 1) = Server {
        server_id: 11,
        ..writable_server(1)
    };
    server_report_mut(&mut snapshot, 1).gtid_variables = gtid_variables("0-11-3520", "0-10-3514");
    server_report_mut(&mut snapshot, 1)
        .gtid_variables
        .binlog_state = "0-10-3514,0-11-3520".parse().unwrap();
    server_report_mut(&mut snapshot, 2).channels = vec![running_channel_from(1, "0-11-3520")];
    server_report_mut(&mut snapshot, 2).gtid_variables = gtid_variables("0-11-3520", "0-11-3520");
    server_report_mut(&mut snapshot, 2)
        .gtid_variables
        .binlog_state = "0-10-3514,0-11-3520".parse().unwrap();
    snapshot
}

#[test]
fn an_old_primary_that_comes_back_writable_is_a_second_primary_with_its_own_transactions() {
    let mut snapshot = failed_over_cluster();
    server_report_mut(&mut snapshot, 0)
        .gtid_variables
        .binlog_state = "0-10-3516".parse().unwrap();
    assert_eq!(warning_codes(&snapshot), ["MDB303", "MDB341"]);

    let errant = compute_verdict(&snapshot)
        .findings
        .into_iter()
        .find(|finding| finding.rule.code == "MDB341")
        .unwrap();
    assert!(
        errant.summary.contains("0-10-3515..3516"),
        "{}",
        errant.summary
    );
    assert_eq!(compute_verdict(&snapshot).state, ClusterState::Critical);
}

#[test]
fn a_replica_that_missed_a_failover_is_reported_although_its_threads_run() {
    let mut snapshot = failed_over_cluster();
    *server_report_mut(&mut snapshot, 0) = Server {
        read_only: true,
        channels: vec![running_channel_from(1, "0-11-3520")],
        ..writable_server(0)
    };
    server_report_mut(&mut snapshot, 0).gtid_variables = gtid_variables("0-11-3520", "0-11-3520");
    server_report_mut(&mut snapshot, 0)
        .gtid_variables
        .binlog_state = "0-10-3514,0-11-3520".parse().unwrap();
    server_report_mut(&mut snapshot, 0)
        .binlog
        .logs_replica_updates = false;
    server_report_mut(&mut snapshot, 2).channels = vec![running_channel_from(0, "0-10-3514")];

    assert_eq!(warning_codes(&snapshot), ["MDB335", "MDB345"]);
}

/// MariaDB's own tutorial leaves its replicas writable: the read-only primary is reported
/// nevertheless.
#[test]
fn a_read_only_primary_is_an_error_even_if_its_replicas_are_writable() {
    let mut snapshot = healthy_replication();
    (1..3).for_each(|ordinal| server_report_mut(&mut snapshot, ordinal).read_only = false);
    assert_eq!(warning_codes(&snapshot), ["MDB342"]);

    server_report_mut(&mut snapshot, 0).read_only = true;
    assert_eq!(warning_codes(&snapshot), ["MDB302", "MDB342"]);
    let headline = compute_verdict(&snapshot).headline;
    assert!(
        headline.contains(
            "db-0, the primary, is read-only, while its replicas accept writes (db-1 and db-2)"
        ),
        "{headline}"
    );
}

#[test]
fn a_ring_is_one_finding() {
    assert_eq!(warning_codes(&ring_of_three_servers()), ["MDB353"]);
}

#[test]
fn writable_replicas_of_a_primary_elsewhere_are_not_primaries() {
    let mut snapshot = replicas_of_external_primary();
    assert_eq!(warning_codes(&snapshot), Vec::<&str>::new());
    assert_eq!(
        compute_verdict(&snapshot).headline,
        "Healthy: primary main.example.org outside of this StatefulSet, 2 of 2 replicas running"
    );
    (0..2).for_each(|ordinal| server_report_mut(&mut snapshot, ordinal).read_only = false);
    assert_eq!(warning_codes(&snapshot), ["MDB342"]);
}

#[test]
fn a_dead_primary_is_the_cause_and_its_replicas_are_the_evidence() {
    let mut snapshot = healthy_replication();
    crash_loop(&mut snapshot, 0, "Error", 1);
    for ordinal in 1..3 {
        server_report_mut(&mut snapshot, ordinal).channels[0].io_thread = IoThreadState::Connecting;
        server_report_mut(&mut snapshot, ordinal).channels[0].lag_seconds = None;
    }
    assert_eq!(warning_codes(&snapshot), ["MDB301", "MDB111"]);
    assert_eq!(compute_verdict(&snapshot).state, ClusterState::Critical);
}

#[test]
fn a_primary_that_could_not_be_queried_is_not_reported_as_down() {
    let mut snapshot = healthy_replication();
    obstruct_sql(&mut snapshot, 0, SqlObstacle::WrongPassword);
    assert_eq!(warning_codes(&snapshot), ["MDB903"]);
    assert_eq!(compute_verdict(&snapshot).state, ClusterState::Unknown);
}

#[test]
fn an_idle_standby_cluster_has_no_primary_of_its_own() {
    let mut snapshot = healthy_replication();
    server_report_mut(&mut snapshot, 0).read_only = true;
    server_report_mut(&mut snapshot, 0).channels = vec![running_channel_from(0, "0-10-3514")];
    server_report_mut(&mut snapshot, 0).channels[0].source_host = "primary.example.org".to_owned();
    server_report_mut(&mut snapshot, 0).channels[0].source_server_id = 77;
    assert_eq!(warning_codes(&snapshot), Vec::<&str>::new());
    assert!(finding_codes(&snapshot).contains("MDB336"));
}

#[test]
fn what_the_primary_wrote_after_its_response_is_not_errant_on_a_replica() {
    let mut snapshot = healthy_replication();
    server_report_mut(&mut snapshot, 1).gtid_variables = gtid_variables("0-10-3600", "0-10-3600");
    assert_eq!(warning_codes(&snapshot), Vec::<&str>::new());
}

#[test]
fn servers_whose_peers_are_unknown_are_not_called_independent() {
    let mut snapshot = independent_servers();
    make_unknown(&mut snapshot, 2, timed_out());
    assert_eq!(warning_codes(&snapshot), ["MDB901"]);
    snapshot.members.remove(&Ordinal::new(2));
    assert!(!finding_codes(&snapshot).contains("MDB902"));
}

#[test]
fn the_only_service_that_selects_one_pod_is_for_writers() {
    let mut snapshot = healthy_replication();
    add_service(&mut snapshot, "clients", &["db-1"]);
    assert!(!finding_codes(&snapshot).contains("MDB351"));

    let Fact::Known(services) = &mut snapshot.objects.services else {
        panic!("the Services are unknown")
    };
    services[1].selector.insert(
        "statefulset.kubernetes.io/pod-name".to_owned(),
        "db-1".to_owned(),
    );
    assert!(finding_codes(&snapshot).contains("MDB351"));
}

#[test]
fn a_galera_member_that_replicates_from_elsewhere_is_checked_too() {
    let mut snapshot = model::testing::healthy_galera();
    let mut from = running_channel_from(0, "7-70-5");
    from.source_host = "old.example.org".to_owned();
    server_report_mut(&mut snapshot, 1).channels = vec![from];
    stop_sql_thread(&mut server_report_mut(&mut snapshot, 1).channels[0], 1062);
    assert_eq!(warning_codes(&snapshot), ["MDB317"]);
    assert!(finding_codes(&snapshot).contains("MDB336"));
}

#[test]
fn the_same_error_on_two_replicas_is_one_finding() {
    let mut snapshot = healthy_replication();
    for ordinal in 1..3 {
        stop_sql_thread(
            &mut server_report_mut(&mut snapshot, ordinal).channels[0],
            1062,
        );
    }

    let result = compute_verdict(&snapshot);
    assert_eq!(result.findings.len(), 1);
    assert_eq!(
        result.findings[0].summary,
        "db-1 no longer applies: error 1062; likewise db-2"
    );
    assert_eq!(result.findings[0].pods, ["db-1", "db-2"]);
}

fn add_replica_lines(snapshot: &mut Snapshot, member: u32) {
    snapshot.objects.primary_option_file = Some(PrimaryOptionFile {
        member: Ordinal::new(member),
        config_map: "db".to_owned(),
        key: "my.cnf".to_owned(),
        has_replica_lines: true,
    });
}
