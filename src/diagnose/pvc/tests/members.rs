//! What the members must prove before a PVC is deleted.

use super::*;

#[test]
fn no_volume_is_left_over_while_the_desired_members_do_not_run() {
    type Change = fn(&mut Snapshot);
    let changes: [(Change, Option<&str>); 4] = [
        (|_| {}, None),
        (
            |snapshot| snapshot.target_workload_mut().replicas = 0,
            Some("MDB755"),
        ),
        (
            |snapshot| snapshot.target_workload_mut().generation += 1,
            Some("MDB755"),
        ),
        (
            |snapshot| snapshot.target_workload_mut().deletion_timestamp = Some(snapshot.taken_at),
            Some("MDB705"),
        ),
    ];

    for (change, expected) in changes {
        let mut snapshot = healthy_galera();
        change(&mut snapshot);
        let refusal = stateful_set_refusal(&snapshot).unwrap();
        assert_eq!(
            refusal_code(
                refusal.or_else(|| super::super::prune::no_members_refusal(&snapshot, None))
            ),
            expected
        );
    }

    let wants_more = operator_cluster_with(|view| view.spec.replicas = 5);
    assert_eq!(
        refusal_code(stateful_set_refusal(&wants_more).unwrap()),
        Some("MDB755")
    );
    assert_eq!(
        refusal_code(stateful_set_refusal(&operator_cluster_with(|_| {})).unwrap()),
        None
    );
    let mut unread = operator_cluster_with(|_| {});
    let why = Why::Forbidden("get mariadbs".to_owned());
    unread.objects.manager =
        ClusterManager::detect(unread.target_workload(), Fact::Unknown(why.clone()));
    assert_eq!(
        stateful_set_refusal(&unread),
        Err(why),
        "the desired number is unknown"
    );

    let scaled = OtherControllers {
        horizontal_autoscalers: Fact::Known(vec![Autoscaler::Keda("shop".to_owned())]),
        ..custody_without_autoscalers()
    };
    assert_eq!(
        refusal_code(autoscaler_refusal("db", &scaled)),
        Some("MDB704")
    );
}

#[test]
fn every_member_and_the_whole_cluster_must_be_healthy() {
    assert!(matches!(
        data_on_all_members(&healthy_galera()),
        Ok(DataOnAllMembers::Galera { .. })
    ));
    assert!(
        matches!(data_on_all_members(&healthy_replication()), Ok(DataOnAllMembers::Replication { binlog_history }) if binlog_history.replica_positions.len() == 2)
    );

    let mut one_logs_in_innodb = healthy_replication();
    server_report_mut(&mut one_logs_in_innodb, 2)
        .binlog
        .is_in_innodb = true;
    assert!(
        matches!(
            data_on_all_members(&one_logs_in_innodb),
            Ok(DataOnAllMembers::NotComparable(_))
        ),
        "no file shows the end of such a log"
    );
    assert!(matches!(
        data_on_all_members(&single_server_snapshot()),
        Ok(DataOnAllMembers::NotComparable(_))
    ));

    type Change = fn(&mut Snapshot);
    let changes: [(Change, &str); 6] = [
        (
            |snapshot| make_unresponsive(snapshot, 1),
            "db-1 does not respond",
        ),
        (
            |snapshot| snapshot.members.get_mut(&Ordinal::new(2)).unwrap().pod = None,
            "db-2 has no pod",
        ),
        (
            |snapshot| {
                snapshot
                    .members
                    .get_mut(&Ordinal::new(0))
                    .unwrap()
                    .pod
                    .as_mut()
                    .unwrap()
                    .is_ready = false;
            },
            "db-0 is not Ready",
        ),
        (
            |snapshot| {
                snapshot
                    .members
                    .get_mut(&Ordinal::new(0))
                    .unwrap()
                    .pod
                    .as_mut()
                    .unwrap()
                    .deletion_timestamp = Some(snapshot.taken_at);
            },
            "being deleted",
        ),
        (
            |snapshot| {
                galera_state_mut(snapshot, 1).status.local_state_uuid = uuid::Uuid::from_u128(7);
            },
            "another state UUID",
        ),
        (
            |snapshot| galera_state_mut(snapshot, 1).status.last_committed = None,
            "last commit",
        ),
    ];

    for (change, expected_text) in changes {
        let mut snapshot = healthy_galera();
        change(&mut snapshot);
        let problems = data_on_all_members(&snapshot).unwrap_err();
        let wrong = problems
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join("; ");
        assert!(wrong.contains(expected_text), "{expected_text}: {wrong}");
    }

    assert!(data_on_all_members(&split_brain_galera()).is_err());
    let mut stopped = healthy_replication();
    server_report_mut(&mut stopped, 1).channels[0].is_sql_thread_running = false;
    assert!(
        data_on_all_members(&stopped).is_err(),
        "a replica that has stopped replicating"
    );

    // All members have what the last of them has.
    let mut apart = healthy_galera();
    galera_state_mut(&mut apart, 0).status.last_committed = Some(90);
    galera_state_mut(&mut apart, 1).status.last_committed = Some(70);
    galera_state_mut(&mut apart, 2).status.last_committed = Some(80);
    assert!(matches!(
        data_on_all_members(&apart),
        Ok(DataOnAllMembers::Galera {
            last_committed: 70,
            ..
        })
    ));
}

#[test]
fn both_checks_must_agree_and_nothing_may_have_changed() {
    let later = |snapshot: &Snapshot| {
        let mut later = snapshot.clone();
        later.taken_at += SignedDuration::from_secs(9);
        later
    };

    let first = healthy_galera();
    assert!(confirm_data_on_all_members(&first, &later(&first)).is_ok());
    let mut down = later(&first);
    make_unresponsive(&mut down, 1);
    for (one, other) in [(&first, &down), (&down, &first)] {
        assert_eq!(
            confirm_data_on_all_members(one, other)
                .unwrap_err()
                .rule
                .code,
            "MDB756"
        );
    }

    let mut moved = later(&first);
    moved
        .members
        .get_mut(&Ordinal::new(2))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .uid = "new".to_owned();
    let refusal = confirm_data_on_all_members(&first, &moved).unwrap_err();
    assert!(
        refusal.evidence.join(";").contains("db-2 was replaced"),
        "{refusal:?}"
    );
}

#[test]
fn two_healthy_checks_prove_nothing_if_their_logs_cannot_be_compared() {
    let first = healthy_replication();
    let mut second = first.clone();
    second.taken_at += SignedDuration::from_secs(9);
    assert!(confirm_data_on_all_members(&first, &second).is_ok());

    for ordinal in 0..3 {
        server_report_mut(&mut second, ordinal).binlog.is_in_innodb = true;
    }
    assert!(data_on_all_members(&second).is_ok());
    assert!(confirm_data_on_all_members(&first, &second).is_err());
}
