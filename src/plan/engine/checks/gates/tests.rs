use super::*;
use model::testing::healthy_galera;

/// A cluster in which one server does not respond, for the reason `why`, and has not opened its
/// databases.
fn cluster_with_unresponsive_server(why: Why) -> Snapshot {
    let mut snapshot = healthy_galera();
    let member = snapshot.members.get_mut(&Ordinal::new(2)).unwrap();
    member.server = Fact::Unknown(why);
    if let Fact::Known(disk) = &mut member.data_dir {
        disk.is_waiting_to_open_databases = true;
    }
    snapshot
}

#[test]
fn only_a_server_waiting_for_members_gets_a_short_grace_period_and_counts_as_joining() {
    let no_socket = Why::SqlUnavailable {
        obstacle: SqlObstacle::NoSocket,
        message: String::new(),
    };
    let unresponsive = Why::SqlUnavailable {
        obstacle: SqlObstacle::Unresponsive,
        message: String::new(),
    };

    for (why, is_waiting_for_members) in [
        (no_socket, true),
        (unresponsive, false),
        (Why::TimedOut(Duration::from_secs(3)), false),
    ] {
        let snapshot = cluster_with_unresponsive_server(why);
        assert_eq!(
            (
                deletion_grace_seconds(&snapshot.members[&Ordinal::new(2)]).is_some(),
                is_member_joining(&snapshot)
            ),
            (is_waiting_for_members, is_waiting_for_members)
        );
    }

    assert!(!is_member_joining(&healthy_galera()));
}

#[test]
fn only_pods_that_are_known_to_have_no_open_databases_are_stopped_quickly() {
    let no_socket = Why::SqlUnavailable {
        obstacle: SqlObstacle::NoSocket,
        message: String::new(),
    };
    let between_starts = Why::NotRunning("container mariadb waits: CrashLoopBackOff".to_owned());

    for (why, is_terminating, expected) in [
        (no_socket, false, &["db-2"][..]),
        (between_starts.clone(), false, &["db-2"]),
        (between_starts, true, &[]),
        (Why::TimedOut(Duration::from_secs(3)), false, &[]),
    ] {
        let mut snapshot = cluster_with_unresponsive_server(why);
        let member = snapshot.members.get_mut(&Ordinal::new(2)).unwrap();
        member.pod.as_mut().unwrap().deletion_timestamp =
            is_terminating.then_some(snapshot.taken_at);

        let names: Vec<&str> = pods_without_open_databases(&snapshot)
            .map(|pod| pod.name.as_str())
            .collect();
        assert_eq!(names, expected);
    }
}
