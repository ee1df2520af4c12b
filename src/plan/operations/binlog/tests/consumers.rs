//! For whom logs are kept.

use model::cluster::journal_summary::JournalSummary;
use model::fact::Fact;
use model::testing::{running_channel_from, split_into_sets};

use super::*;

fn purge_count(snapshot: &Snapshot, owner: u32, logs: BinlogFiles) -> usize {
    plan_for(snapshot, &[(owner, logs)], &request(EVERYTHING)).servers[0].purge_count
}

/// [`five_logs`], with a transaction of domain 7 in the second file.
fn logs_with_second_domain() -> BinlogFiles {
    let mut logs = five_logs(2);
    for (number, file) in (1..).zip(&mut logs.files).skip(2) {
        file.head.start_position = format!("0-10-{number}00,7-11-1").parse().ok();
    }
    logs
}

#[test]
fn the_slowest_replica_decides() {
    let mut snapshot = replicas_at("0-10-250");
    server_report_mut(&mut snapshot, 1).gtid_variables = gtid_variables("0-10-450", "0-10-450");
    assert_eq!(purge_count(&snapshot, 0, five_logs(2)), 1);
}

#[test]
fn a_domain_that_a_replica_lacks_is_kept_unless_it_has_only_other_sources() {
    for (sources, count) in [(&[0][..], 4), (&[1], 1), (&[0, 1], 1), (&[], 1)] {
        let mut snapshot = replicas_at("0-10-555");
        let channels = sources
            .iter()
            .map(|it| running_channel_from(*it, "0-10-555"));
        server_report_mut(&mut snapshot, 2).channels = channels.collect();
        assert_eq!(
            purge_count(&snapshot, 1, logs_with_second_domain()),
            count,
            "{sources:?}"
        );
    }
}

#[test]
fn a_replica_that_has_applied_nothing_needs_everything() {
    let mut snapshot = replicas_at("");
    server_report_mut(&mut snapshot, 2).gtid_variables = gtid_variables("0-12-900", "");
    for owner in [0, 1] {
        assert_eq!(purge_count(&snapshot, owner, five_logs(2)), 0);
    }
}

#[test]
fn a_server_without_a_source_continues_after_its_own_log_only_if_it_never_replicated() {
    for (replicated, count) in [("", 3), ("0-10-250", 1)] {
        let mut snapshot = replicas_at("");
        let server = server_report_mut(&mut snapshot, 2);
        server.channels.clear();
        server.gtid_variables = gtid_variables("0-10-450", replicated);
        assert_eq!(purge_count(&snapshot, 0, five_logs(2)), count);
    }
}

#[test]
fn a_replica_with_any_source_by_file_must_have_passed_each_domain_of_the_same_server() {
    for (position, count) in [
        ("0-10-555,7-11-1", 4),
        ("0-10-555,7-12-9", 1),
        ("0-10-350,7-11-9", 2),
    ] {
        let mut snapshot = replicas_at(position);
        snapshot.members.remove(&Ordinal::new(1));
        let channels = &mut server_report_mut(&mut snapshot, 2).channels;
        channels.push(channels[0].clone());
        channels[0].uses_gtid = false;
        assert_eq!(
            purge_count(&snapshot, 0, logs_with_second_domain()),
            count,
            "{position}"
        );
    }
}

#[test]
fn beside_galera_an_unresponsive_pod_is_a_replica_if_another_of_its_set_is() {
    let mut snapshot = healthy_galera();
    let replica = server_report_mut(&mut snapshot, 2);
    replica.galera = None;
    replica.gtid_variables = gtid_variables("0-10-555", "0-10-555");
    make_unresponsive(&mut snapshot, 1);
    assert_eq!(purge_count(&snapshot, 0, five_logs(2)), 0);

    let [galera, replicas] = split_into_sets(snapshot, 2, "db-replica");
    assert_eq!(
        purge_count(&galera.join_peers(vec![replicas]), 0, five_logs(2)),
        4
    );
}

#[test]
fn an_unfinished_operation_keeps_the_logs_since_its_start_except_on_galera() {
    for (mut snapshot, count) in [(replicas_at("0-10-555"), 2), (healthy_galera(), 4)] {
        snapshot.objects.journal_summary = Fact::Known(JournalSummary {
            unfinished_operation: Some(UnfinishedOperation {
                name: "scale".to_owned(),
                started_at: noon() - 3 * HOUR,
                last_heartbeat_at: noon(),
                executing_client: None,
            }),
            ..JournalSummary::default()
        });
        assert_eq!(purge_count(&snapshot, 0, five_logs(2)), count);
    }
}

#[test]
fn a_journal_that_may_not_be_read_keeps_all_logs() {
    for mut snapshot in [replicas_at("0-10-555"), healthy_galera()] {
        let denied = Why::Forbidden("list configmaps".to_owned());
        snapshot.objects.journal_summary = Fact::Unknown(denied);
        assert_eq!(purge_count(&snapshot, 0, five_logs(2)), 0);
    }
}

#[test]
fn the_primary_needs_the_logs_of_a_replica_only_while_it_has_a_source() {
    let mut snapshot = replicas_at("0-10-555");
    server_report_mut(&mut snapshot, 0).gtid_variables = gtid_variables("0-10-555", "0-10-250");
    assert_eq!(purge_count(&snapshot, 1, five_logs(2)), 4);

    let mut channel = running_channel_from(1, "0-10-250");
    (channel.io_thread, channel.is_sql_thread_running) = (IoThreadState::No, false);
    server_report_mut(&mut snapshot, 0).channels = vec![channel];
    assert_eq!(purge_count(&snapshot, 1, five_logs(2)), 1);
}
