use super::*;
use model::galera::wsrep::ClusterStatus;
use model::replication::replica::IoThreadState;
use model::testing::{
    galera_state_mut, healthy_galera, healthy_replication, make_unresponsive, partitioned_galera,
    replicas_of_external_primary, running_channel_from, server_report_mut, single_server_snapshot,
    snapshot_from_servers, split_brain_galera, zero_uuid_galera,
};

fn describe_missing(condition: &WaitCondition, snapshot: &Snapshot) -> String {
    match evaluate_condition(condition, snapshot) {
        ConditionState::NotYet(missing) => missing.join("; "),
        other => panic!("{condition} is {other:?}"),
    }
}

fn primary_is(name: &str) -> WaitCondition {
    WaitCondition::Primary(name.to_owned())
}

#[test]
fn healthy_clusters_meet_every_condition() {
    for snapshot in [healthy_galera(), healthy_replication()] {
        for condition in [
            WaitCondition::Healthy,
            WaitCondition::Synced,
            primary_is("db-0"),
        ] {
            assert_eq!(
                evaluate_condition(&condition, &snapshot),
                ConditionState::Met,
                "{condition}"
            );
        }
    }
    assert_eq!(
        evaluate_condition(&primary_is("db-2"), &healthy_galera()),
        ConditionState::Met
    );
    assert_eq!(
        describe_missing(&primary_is("db-2"), &healthy_replication()),
        "the primary is db-0"
    );
    assert_eq!(
        evaluate_condition(&primary_is("db-0"), &single_server_snapshot()),
        ConditionState::Met
    );
}

#[test]
fn what_is_missing_is_listed() {
    assert_eq!(
        describe_missing(&WaitCondition::Synced, &partitioned_galera()),
        "db-2 is not in the primary component"
    );
    assert!(
        describe_missing(&WaitCondition::Healthy, &partitioned_galera()).starts_with("Degraded: ")
    );
    assert_eq!(
        describe_missing(&WaitCondition::Synced, &split_brain_galera()),
        "there is more than one primary component"
    );
    assert_eq!(
        describe_missing(&primary_is("db-0"), &split_brain_galera()),
        "there are 2 primary components"
    );
    assert!(describe_missing(&WaitCondition::Synced, &zero_uuid_galera()).contains("zero UUID"));

    let mut donor = healthy_galera();
    galera_state_mut(&mut donor, 1).status.local_state = LocalState::DonorDesynced;
    galera_state_mut(&mut donor, 1).status.state_comment = "Donor/Desynced".to_owned();
    assert_eq!(
        describe_missing(&WaitCondition::Synced, &donor),
        "db-1 is Donor/Desynced"
    );

    let mut unresponsive = healthy_galera();
    make_unresponsive(&mut unresponsive, 2);
    assert_eq!(
        describe_missing(&WaitCondition::Synced, &unresponsive),
        "db-2 does not respond: no response within 3s"
    );
    assert_eq!(
        evaluate_condition(&primary_is("db-0"), &unresponsive),
        ConditionState::Met
    );
}

#[test]
fn views_of_two_moments_are_no_split_brain() {
    let mut snapshot = partitioned_galera();
    let all = galera_state_mut(&mut snapshot, 2)
        .last_primary_view_members
        .clone();
    for ordinal in [1, 2] {
        let galera = galera_state_mut(&mut snapshot, ordinal);
        galera.last_primary_view_members.clone_from(&all);
        galera.status.cluster_status = ClusterStatus::Primary;
    }

    assert_eq!(
        describe_missing(&WaitCondition::Synced, &snapshot),
        "the membership is changing"
    );
}

#[test]
fn replicas_must_replicate_without_lag_and_be_read_only() {
    let mut snapshot = healthy_replication();
    server_report_mut(&mut snapshot, 2).channels[0].lag_seconds = Some(40);
    assert_eq!(
        describe_missing(&WaitCondition::Synced, &snapshot),
        "db-2 is 40 s behind"
    );
    server_report_mut(&mut snapshot, 2).channels[0].delay_seconds = 60;
    assert_eq!(
        evaluate_condition(&WaitCondition::Synced, &snapshot),
        ConditionState::Met
    );
    server_report_mut(&mut snapshot, 2).channels[0].io_thread = IoThreadState::Connecting;
    assert!(describe_missing(&WaitCondition::Synced, &snapshot).contains("does not run on db-2"));

    let mut snapshot = healthy_replication();
    server_report_mut(&mut snapshot, 1).read_only = false;
    assert_eq!(
        describe_missing(&primary_is("db-0"), &snapshot),
        "db-1 is writable, too"
    );
    server_report_mut(&mut snapshot, 0).read_only = true;
    assert!(describe_missing(&primary_is("db-0"), &snapshot).starts_with("db-0 is read-only"));

    let mut snapshot = healthy_replication();
    server_report_mut(&mut snapshot, 2).channels = vec![running_channel_from(1, "0-10-3514")];
    assert_eq!(
        evaluate_condition(&WaitCondition::Synced, &snapshot),
        ConditionState::Met
    );
}

#[test]
fn without_a_server_no_condition_is_met() {
    for condition in [WaitCondition::Healthy, WaitCondition::Synced] {
        assert_eq!(
            describe_missing(&condition, &snapshot_from_servers([])),
            "shop/db is scaled to 0: no server runs",
            "{condition}"
        );
    }
}

#[test]
fn replicas_may_be_in_sync_with_a_primary_outside_of_the_stateful_set() {
    let mut snapshot = replicas_of_external_primary();
    assert_eq!(
        evaluate_condition(&WaitCondition::Synced, &snapshot),
        ConditionState::Met
    );
    assert_eq!(
        describe_missing(&primary_is("db-0"), &snapshot),
        "the primary is main.example.org, outside of this StatefulSet"
    );
    server_report_mut(&mut snapshot, 1).channels[0].lag_seconds = Some(40);
    assert_eq!(
        describe_missing(&WaitCondition::Synced, &snapshot),
        "db-1 is 40 s behind"
    );

    let mut primary = single_server_snapshot();
    server_report_mut(&mut primary, 0).connected_replica_count = 2;
    assert!(
        matches!(evaluate_condition(&WaitCondition::Synced, &primary), ConditionState::Impossible(why) if why.contains("outside of this StatefulSet"))
    );
}

#[test]
fn impossible_conditions_are_refused() {
    assert!(
        matches!(evaluate_condition(&WaitCondition::Synced, &single_server_snapshot()), ConditionState::Impossible(why) if why.starts_with("shop/db has one server"))
    );
    for (name, snapshot) in [
        ("db-7", healthy_galera()),
        ("other-0", healthy_replication()),
        ("db", single_server_snapshot()),
    ] {
        assert!(
            matches!(evaluate_condition(&primary_is(name), &snapshot), ConditionState::Impossible(why) if why.contains("is not a pod of shop/db")),
            "{name}"
        );
    }
}
