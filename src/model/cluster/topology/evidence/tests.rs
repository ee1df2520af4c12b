use super::*;
use crate::testing::{
    healthy_replication, make_unresponsive, point_writer_service_at, replica_left_behind,
    replicas_of_external_primary, server_report_mut,
};

#[derive(Clone, Copy, Debug)]
enum ServerCondition {
    Down,
    ReadOnly,
    Writable,
}
use ServerCondition::{Down, ReadOnly, Writable};

fn set_state(snapshot: &mut Snapshot, ordinal: u32, state: ServerCondition) {
    match state {
        Down => make_unresponsive(snapshot, ordinal),
        ReadOnly => server_report_mut(snapshot, ordinal).read_only = true,
        Writable => server_report_mut(snapshot, ordinal).read_only = false,
    }
}

fn primary_of(snapshot: &Snapshot) -> Option<u32> {
    match PrimaryEvidence::from_snapshot(snapshot).primary() {
        ReplicationPrimary::Pod(ordinal) => Some(ordinal.number()),
        ReplicationPrimary::Ambiguous(_) => None,
        other => panic!("{other:?}"),
    }
}

/// db-1 was promoted in place of db-0, and db-2 still names db-0 as its source.
#[test]
fn the_primary_after_a_failover_that_left_a_replica_behind() {
    for (old, new, is_connected, service, journal, expected) in [
        (Down, Writable, false, Some(1), Some(1), Some(1)),
        (ReadOnly, Writable, true, Some(1), Some(1), Some(1)),
        (Writable, Writable, false, Some(1), Some(1), Some(1)),
        (Writable, Writable, true, Some(1), Some(1), Some(1)),
        // Without a record, or without a Service.
        (Down, Writable, false, Some(1), None, Some(1)),
        (ReadOnly, Writable, true, Some(1), None, Some(1)),
        (Writable, Writable, false, Some(1), None, Some(1)),
        (Writable, Writable, true, Some(1), None, None),
        (Writable, Writable, false, None, Some(1), Some(1)),
        (Writable, Writable, true, None, Some(1), None),
        (Down, Writable, false, None, None, None),
        // The Service was pointed back.
        (Writable, Writable, false, Some(0), Some(1), None),
        (Writable, Writable, true, Some(0), Some(1), None),
        (ReadOnly, Writable, true, Some(0), Some(1), None),
        (Writable, ReadOnly, true, Some(0), Some(1), None),
        // The promoted server has restarted, or has failed in turn.
        (ReadOnly, ReadOnly, true, Some(1), Some(1), Some(1)),
        (ReadOnly, Down, true, Some(1), Some(1), Some(1)),
        (Down, ReadOnly, false, None, Some(1), None),
        (Writable, ReadOnly, true, Some(1), Some(1), None),
        (Writable, Down, true, Some(1), Some(1), None),
    ] {
        let mut snapshot = replica_left_behind();
        if is_connected {
            server_report_mut(&mut snapshot, 2).channels[0].io_thread = IoThreadState::Yes;
        }
        set_state(&mut snapshot, 0, old);
        set_state(&mut snapshot, 1, new);
        point_writer_service_at(&mut snapshot, service);
        snapshot.objects.last_promoted_member = journal.map(Ordinal::new);

        let case = (old, new, is_connected, service, journal);
        assert_eq!(primary_of(&snapshot), expected, "{case:?}");
    }
}

#[test]
fn a_record_or_service_that_a_change_by_hand_has_outdated_is_ignored() {
    for (service, journal) in [(0, Some(Ordinal::new(2))), (2, None)] {
        let mut snapshot = healthy_replication();
        point_writer_service_at(&mut snapshot, Some(service));
        snapshot.objects.last_promoted_member = journal;
        assert_eq!(primary_of(&snapshot), Some(0), "db-2 is a replica");

        server_report_mut(&mut snapshot, 2).channels.clear();
        assert_eq!(
            primary_of(&snapshot),
            Some(0),
            "db-2 has nothing of its own"
        );

        make_unresponsive(&mut snapshot, 2);
        assert_eq!(primary_of(&snapshot), Some(0), "db-2 is down");
    }
}

#[test]
fn a_server_is_not_the_primary_only_because_it_is_writable() {
    for mut snapshot in [healthy_replication(), replicas_of_external_primary()] {
        server_report_mut(&mut snapshot, 0).read_only = true;
        server_report_mut(&mut snapshot, 1).channels.clear();
        server_report_mut(&mut snapshot, 1).read_only = false;
        assert_eq!(primary_of(&snapshot), None);
    }
}

#[test]
fn the_journal_is_read_only_if_two_servers_may_be_the_primary() {
    let mut snapshot = healthy_replication();
    make_unresponsive(&mut snapshot, 0);
    assert!(!needs_journal_to_find_primary(&snapshot));
    assert!(needs_journal_to_find_primary(&replica_left_behind()));
}
