//! Switchovers of clusters with other replicas, other Services, and semi-synchronous replication.

use super::routing::{Relabel, relabels};
use super::tests::{cluster, ids, primary_move};
use super::*;
use crate::decide::operation::scale::gives;
use crate::model::binary_log::LogStart;
use crate::model::fact::Fact;
use crate::model::kubernetes::{POD_INDEX, POD_NAME, RoleLabel};
use crate::model::testing::server_of;

fn selecting(key: &str, value: &str) -> Snapshot {
    let mut seen = cluster();
    let Fact::Known(services) = &mut seen.objects.services else {
        panic!("services")
    };
    services[1].selector.remove(POD_NAME);
    services[1]
        .selector
        .insert(key.to_owned(), value.to_owned());
    seen
}

fn label(seen: &mut Snapshot, ordinal: u32, value: &str) {
    seen.members
        .get_mut(&Ordinal(ordinal))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .role = RoleLabel::read("role", value);
}

#[test]
fn a_delayed_replica_is_not_waited_for_if_the_new_primary_has_what_it_needs() {
    let mut seen = cluster();
    let delayed = server_of(&mut seen, 2);
    delayed.channels[0].delay_seconds = 3600;
    (delayed.gtid.slave_pos, delayed.gtid.binlog_pos) =
        ("0-10-100".parse().unwrap(), "0-10-100".parse().unwrap());
    assert!(needs_logs(&seen) && !needs_logs(&cluster()));
    let start = |gtid: &str| Some(Fact::Known(LogStart::after([gtid.parse().unwrap()])));
    server_of(&mut seen, 1).binlog.start = start("0-10-101");
    assert!(
        primary_move(&seen)
            .unwrap_err()
            .because()
            .contains("binary log of db-1 begins after transaction 101")
    );
    server_of(&mut seen, 1).binlog.start =
        Some(Fact::Unknown(Why::Failed("no permission".to_owned())));
    assert!(
        primary_move(&seen)
            .unwrap_err()
            .because()
            .contains("unknown where the binary log")
    );
    server_of(&mut seen, 1).binlog.start = start("0-10-100");
    let primary_move = primary_move(&seen).unwrap();
    server_of(&mut seen, 0).read_only = true;
    assert_eq!(ids(&primary_move, &seen).unwrap()[0], "follow db-1");
}

#[test]
fn a_replica_that_cannot_be_promoted_can_follow() {
    let changes: [fn(&mut Server); 3] = [
        |replica| replica.channels[0].filters = vec!["Replicate_Do_DB: shop".to_owned()],
        |replica| replica.skips_errors = vec!["slave_skip_errors: 1062".to_owned()],
        |replica| {
            let (name, source_host) = ("erp".to_owned(), "erp.example.org".to_owned());
            replica.channels.insert(
                0,
                Channel {
                    name,
                    source_host,
                    source_server_id: 77,
                    ..replica.channels[0].clone()
                },
            );
        },
    ];
    for change in changes {
        let mut seen = cluster();
        change(server_of(&mut seen, 2));
        primary_move(&seen).unwrap();
        change(server_of(&mut seen, 1));
        assert!(matches!(
            primary_move(&seen),
            Err(PromotionObstacle::Candidate(_))
        ));
    }
}

#[test]
fn the_change_to_gtids_is_offered_only_where_it_is_safe() {
    let mut seen = cluster();
    server_of(&mut seen, 2).channels[0].uses_gtid = false;
    assert_eq!(remedies(&seen, Ordinal(0)).len(), 1);
    let channel = &mut server_of(&mut seen, 2).channels[0];
    (channel.io, channel.relay_log_applied) = (IoThread::Connecting, false);
    assert_eq!(
        remedies(&seen, Ordinal(0)),
        [],
        "the relay log would be lost"
    );
    server_of(&mut seen, 2).channels[0].relay_log_applied = true;
    server_of(&mut seen, 2).gtid.slave_pos = "".parse().unwrap();
    assert_eq!(
        remedies(&seen, Ordinal(0)),
        [],
        "everything would be applied again"
    );
}

#[test]
fn semi_sync_moves_unless_the_new_primary_has_it() {
    let mut seen = cluster();
    let old = server_of(&mut seen, 0);
    (old.semi_sync.as_primary, old.semi_sync_timeout_ms) = (true, Some(700));
    assert_eq!(
        primary_move(&seen).unwrap().semi_sync,
        Some(SemiSyncWait {
            timeout_ms: 700,
            after_sync: false
        })
    );
    server_of(&mut seen, 1).semi_sync.as_primary = true;
    assert_eq!(primary_move(&seen).unwrap().semi_sync, None);
}

#[test]
fn a_service_may_select_the_ordinal() {
    assert_eq!(
        primary_move(&selecting(POD_INDEX, "0")).unwrap().services,
        ["db-sql"]
    );
    assert!(matches!(
        primary_move(&selecting(POD_INDEX, "2")),
        Err(PromotionObstacle::Clients(_))
    ));
}

#[test]
fn a_label_is_moved_from_wherever_that_was_interrupted() {
    let mut seen = selecting("role", "master");
    let change = |ordinal, value: &str| Relabel {
        ordinal: Ordinal(ordinal),
        key: "role".to_owned(),
        value: Some(value.to_owned()),
    };
    let left = |seen: &Snapshot| {
        relabels(
            seen,
            RoleLabel::read("role", "master").as_ref(),
            Ordinal(0),
            Ordinal(1),
        )
    };
    // The pod of the primary was replaced.
    assert_eq!(left(&seen), [change(1, "master")]);
    let primary_move = primary_move(&seen).unwrap();
    let mut unrecognised = seen.clone();
    unrecognised.objects.services = Fact::Known(Vec::new());
    assert!(
        primary_move.lead(&unrecognised).unwrap().is_some(),
        "the journal has the label"
    );
    for (ordinal, value) in [(0, "master"), (1, "slave"), (2, "slave")] {
        label(&mut seen, ordinal, value);
    }
    assert_eq!(left(&seen), [change(1, "master"), change(0, "slave")]);
    label(&mut seen, 1, "master");
    assert_eq!(
        (left(&seen), primary_move.unled(&seen).unwrap()),
        (vec![change(0, "slave")], vec!["db-sql".to_owned()])
    );
    label(&mut seen, 0, "slave");
    assert_eq!(
        (left(&seen), primary_move.unled(&seen).unwrap()),
        (vec![], vec![])
    );
}

#[test]
fn labels_of_other_clusters_and_of_the_whole_set_are_not_moved() {
    let mut other = selecting("role", "primary");
    let Fact::Known(services) = &mut other.objects.services else {
        panic!("services")
    };
    services[1]
        .selector
        .insert("instance".to_owned(), "other".to_owned());
    let mut whole = selecting("role", "primary");
    whole
        .objects
        .stateful_set
        .selector
        .insert("role".to_owned(), "primary".to_owned());
    for seen in [other, whole] {
        assert!(matches!(
            primary_move(&seen),
            Err(PromotionObstacle::Clients(_))
        ));
    }
}

/// Its copy would lack rows, have no filter, and could be promoted.
#[test]
fn a_replica_with_a_filter_of_its_own_is_not_copied() {
    let mut seen = cluster();
    server_of(&mut seen, 2).channels[0].filters = vec!["Replicate_Do_DB: shop".to_owned()];
    assert!(
        gives(&seen, Ordinal(2))
            .unwrap_err()
            .contains("filter of its own")
    );
    gives(&seen, Ordinal(1)).unwrap();
}
