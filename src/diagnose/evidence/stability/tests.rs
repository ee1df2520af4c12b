use jiff::SignedDuration;

use model::fact::Fact;
use model::testing::{
    galera_state_mut, gtid_variables, healthy_galera, healthy_replication, make_unresponsive, noon,
    partitioned_galera, server_report_mut,
};

use super::*;

/// A copy of the snapshot, as if taken `seconds` later.
fn taken_later(snapshot: &Snapshot, seconds: i64) -> Snapshot {
    let mut later = snapshot.clone();
    later.taken_at = noon() + SignedDuration::from_secs(seconds);
    for member in later.members.values_mut() {
        if let Fact::Known(server) = &mut member.server {
            server.queried_at = later.taken_at;
        }
    }
    later
}

fn describe_differences(first: &Snapshot, second: &Snapshot) -> String {
    let comparison = compare_snapshots(first, second);
    assert!(!comparison.is_stable());
    [comparison.changes, comparison.read_failures]
        .concat()
        .join("; ")
}

#[test]
fn a_cluster_is_settled_although_positions_advance() {
    for first in [
        healthy_galera(),
        healthy_replication(),
        partitioned_galera(),
    ] {
        let mut second = taken_later(&first, 8);
        for ordinal in 0..3 {
            match &mut server_report_mut(&mut second, ordinal).galera {
                Some(galera) => {
                    galera.status.last_committed =
                        galera.status.last_committed.map(|seqno| seqno + 100);
                }
                None => {
                    server_report_mut(&mut second, ordinal).gtid_variables =
                        gtid_variables("0-10-3600", "0-10-3600");
                }
            }
        }
        assert_eq!(
            compare_snapshots(&first, &second),
            SnapshotComparison::default()
        );
    }
}

#[test]
fn two_samples_must_be_eight_seconds_apart() {
    let first = healthy_galera();
    let soon = compare_snapshots(&first, &taken_later(&first, 7));
    assert!(soon.changes.is_empty() && !soon.is_stable());
    assert_eq!(
        soon.short_interval_message.unwrap(),
        "the checks of db-0 are 7.0 s apart; 8 s are required"
    );
    // A clock that was set back proves nothing.
    assert!(!compare_snapshots(&taken_later(&first, 60), &first).is_stable());
}

#[test]
fn every_kind_of_change_is_named() {
    type Change = fn(&mut Snapshot);
    let galera: [(Change, &str); 8] = [
        (
            |snapshot| galera_state_mut(snapshot, 1).status.evs_state = Some("GATHER".into()),
            "negotiating membership (wsrep_evs_state GATHER)",
        ),
        (
            |snapshot| {
                galera_state_mut(snapshot, 1).status.cluster_status = ClusterStatus::NonPrimary;
            },
            "db-1 changed its component",
        ),
        (
            |snapshot| {
                drop(
                    galera_state_mut(snapshot, 1)
                        .last_primary_view_members
                        .pop(),
                );
            },
            "the member list of db-1 changed from db-0, db-1, db-2 to db-0, db-1",
        ),
        (
            |snapshot| galera_state_mut(snapshot, 1).status.conf_id = Some(9),
            "wsrep_cluster_conf_id of db-1 changed from 3 to 9",
        ),
        (
            |snapshot| galera_state_mut(snapshot, 1).status.last_committed = Some(1),
            "the position of db-1 changed from 3 to 1",
        ),
        (
            |snapshot| galera_state_mut(snapshot, 1).status.gcomm_uuid = None,
            "db-1 left the group and rejoined",
        ),
        (
            |snapshot| snapshot.members.get_mut(&Ordinal::new(2)).unwrap().pod = None,
            "the pod db-2 is gone",
        ),
        (
            |snapshot| {
                snapshot
                    .members
                    .get_mut(&Ordinal::new(2))
                    .unwrap()
                    .pod
                    .as_mut()
                    .unwrap()
                    .uid = "new".into();
            },
            "the pod db-2 was replaced by a new one",
        ),
    ];
    for (change, expected) in galera {
        let first = healthy_galera();
        let mut second = taken_later(&first, 9);
        change(&mut second);
        assert!(
            describe_differences(&first, &second).contains(expected),
            "{expected}: {}",
            describe_differences(&first, &second)
        );
    }

    let replication: [(Change, &str); 4] = [
        (
            |snapshot| server_report_mut(snapshot, 0).read_only = true,
            "db-0 became read-only",
        ),
        (
            |snapshot| server_report_mut(snapshot, 1).channels[0].is_sql_thread_running = false,
            "a replication thread of db-1 started or stopped",
        ),
        (
            |snapshot| server_report_mut(snapshot, 1).channels.clear(),
            "and now replicates from no server",
        ),
        (
            |snapshot| {
                server_report_mut(snapshot, 1).gtid_variables =
                    gtid_variables("0-10-3000", "0-10-3000");
            },
            "the position of db-1 did not advance",
        ),
    ];
    for (change, expected) in replication {
        let first = healthy_replication();
        let mut second = taken_later(&first, 9);
        change(&mut second);
        assert!(
            describe_differences(&first, &second).contains(expected),
            "{expected}: {}",
            describe_differences(&first, &second)
        );
    }
}

#[test]
fn a_cluster_is_not_settled_if_a_server_does_not_respond() {
    let mut first = healthy_galera();
    let mut second = taken_later(&healthy_galera(), 9);
    make_unresponsive(&mut second, 1);
    assert!(
        describe_differences(&first, &second)
            .contains("db-1 does not respond any more: no response within 3s")
    );
    make_unresponsive(&mut first, 1);
    let comparison = compare_snapshots(&first, &second);
    assert_eq!(comparison.changes, Vec::<String>::new());
    assert_eq!(
        comparison.read_failures,
        ["the server of db-1 could not be read: no response within 3s"]
    );
}
