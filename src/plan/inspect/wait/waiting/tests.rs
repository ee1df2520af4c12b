use jiff::SignedDuration;

use model::fact::Fact;
use model::testing::{
    galera_state_mut, gtid_variables, healthy_galera, healthy_replication, make_unresponsive, noon,
    server_report_mut,
};

use super::*;

/// A copy of the snapshot, as if its servers were queried `seconds` later.
fn queried_later(snapshot: &Snapshot, seconds: i64) -> Snapshot {
    let mut later = snapshot.clone();
    for member in later.members.values_mut() {
        if let Fact::Known(server) = &mut member.server {
            server.queried_at = noon() + SignedDuration::from_secs(seconds);
        }
    }
    later
}

#[test]
fn two_checks_have_to_agree() {
    let snapshot = healthy_galera();
    let mut waiter = ConditionWaiter::new(vec![WaitCondition::Healthy, WaitCondition::Synced]);
    assert_eq!(waiter.evaluate(&snapshot), WaitProgress::Confirming);
    assert_eq!(
        waiter.evaluate(&queried_later(&snapshot, 5)),
        WaitProgress::Confirming
    );

    let mut broken = queried_later(&snapshot, 6);
    make_unresponsive(&mut broken, 1);
    assert!(matches!(waiter.evaluate(&broken), WaitProgress::NotYet(_)));
    // From the beginning.
    for (second, progress) in [
        (7, WaitProgress::Confirming),
        (9, WaitProgress::Confirming),
        (14, WaitProgress::Confirming),
        (15, WaitProgress::Done),
    ] {
        assert_eq!(
            waiter.evaluate(&queried_later(&snapshot, second)),
            progress,
            "{second}"
        );
    }

    // Each check meets the condition, but something changed between them.
    let mut waiter = ConditionWaiter::new(vec![WaitCondition::Synced]);
    waiter.evaluate(&snapshot);
    let mut moved = queried_later(&snapshot, 9);
    (0..3).for_each(|ordinal| galera_state_mut(&mut moved, ordinal).status.conf_id = Some(20));
    assert!(
        matches!(waiter.evaluate(&moved), WaitProgress::NotYet(moved) if moved[0].contains("wsrep_cluster_conf_id"))
    );
    assert_eq!(
        waiter.evaluate(&queried_later(&moved, 17)),
        WaitProgress::Done
    );
}

#[test]
fn a_replica_has_caught_up_when_it_has_what_the_primary_had_before() {
    let first = healthy_replication();
    let mut second = queried_later(&first, 9);
    // The primary has more by now; what it had at first has arrived.
    server_report_mut(&mut second, 0).gtid_variables = gtid_variables("0-10-9000", "");
    let mut waiter = ConditionWaiter::new(vec![WaitCondition::Synced]);
    waiter.evaluate(&first);
    assert_eq!(waiter.evaluate(&second), WaitProgress::Done);

    let mut ahead = first;
    server_report_mut(&mut ahead, 0).gtid_variables = gtid_variables("0-10-8000", "");
    let mut waiter = ConditionWaiter::new(vec![WaitCondition::Synced]);
    waiter.evaluate(&ahead);
    let WaitProgress::NotYet(missing) = waiter.evaluate(&second) else {
        panic!("it is behind")
    };
    assert_eq!(
        missing[0],
        "db-1 is at 0-10-3514 and has not applied 0-10-8000 yet"
    );
}
