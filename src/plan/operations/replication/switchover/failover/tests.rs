mod old_primary;
mod replicas;

use model::cluster::activity::ReplicatedEvents;
use model::cluster::sessions::ServerSessions;
use model::cluster::sessions::testing::{INSERT, running};
use model::cluster::testimony::Testimony;
use model::fact::Fact;
use model::kubernetes::{ContainerState, NodeReady};
use model::replication::binary_log::BinlogStart;
use model::replication::replica::ServerError;
use model::testing::{healthy_replication, make_unresponsive, member_files_mut, server_report_mut};

use super::*;

fn unresponsive_primary() -> Snapshot {
    let mut snapshot = healthy_replication();
    make_unresponsive(&mut snapshot, 0);
    snapshot
}

#[test]
fn a_pod_whose_server_never_started_does_not_say_where_an_earlier_one_runs() {
    let mut snapshot = unresponsive_primary();
    assert!(has_run_in_current_pod(&snapshot, Ordinal::new(0)));

    let pod = snapshot
        .members
        .get_mut(&Ordinal::new(0))
        .unwrap()
        .pod
        .as_mut()
        .unwrap();
    pod.containers[0].state = ContainerState::Waiting {
        reason: "ContainerCreating".to_owned(),
        message: String::new(),
    };
    assert!(!has_run_in_current_pod(&snapshot, Ordinal::new(0)));

    snapshot.members.get_mut(&Ordinal::new(0)).unwrap().pod = None;
    assert!(!has_run_in_current_pod(&snapshot, Ordinal::new(0)));

    let mut nodes = snapshot.objects.nodes.as_result().unwrap().clone();
    assert_eq!(
        refuse_if_any_node_unresponsive(&snapshot, Ordinal::new(0), &nodes),
        None
    );
    nodes[2].readiness = NodeReady::No("KubeletNotReady".to_owned());
    let refusal = refuse_if_any_node_unresponsive(&snapshot, Ordinal::new(0), &nodes).unwrap();
    assert!(
        refusal.summary.contains(&nodes[2].name),
        "{}",
        refusal.summary
    );
}

fn set_received_position(snapshot: &mut Snapshot, ordinal: u32, position: &str) {
    server_report_mut(snapshot, ordinal).channels[0].gtid_io_pos = position.parse().unwrap();
}

/// The elected ordinal, or the refusal.
fn election_outcome(
    snapshot: &Snapshot,
    requested: Option<u32>,
    accepted: &str,
) -> Result<u32, Refusal> {
    let elected = elect_new_primary(
        snapshot,
        Ordinal::new(0),
        requested.map(Ordinal::new),
        Some(&DataLossToken(accepted.to_owned())),
        None,
    );
    elected.map(|elected| elected.new_primary.number())
}

/// The evidence and the commands with which the election is refused.
fn refusal_text(snapshot: &Snapshot, requested: Option<u32>, accepted: &str) -> String {
    let refusal = election_outcome(snapshot, requested, accepted).unwrap_err();
    format!("{:?} {:?}", refusal.evidence, refusal.suggested_commands)
}

#[test]
fn what_a_worse_replica_lacks_has_to_be_accepted() {
    let mut snapshot = unresponsive_primary();
    set_received_position(&mut snapshot, 2, "0-10-3520");
    assert_eq!(election_outcome(&snapshot, None, ""), Ok(2));
    assert!(
        refusal_text(&snapshot, Some(1), "db-2:0-10-3515..3519")
            .contains("--accept-data-loss=db-2:0-10-3515..3520")
    );

    server_report_mut(&mut snapshot, 2).channels[0].delay_seconds = 60;
    assert!(refusal_text(&snapshot, None, "").contains("db-2 has received 0-10-3515..3520"));
    assert_eq!(
        election_outcome(&snapshot, None, "db-2:0-10-3515..3520"),
        Ok(1)
    );
    assert_eq!(
        unattachable_replicas(&snapshot, Ordinal::new(0), Ordinal::new(1))[0].0,
        Ordinal::new(2)
    );
}

#[test]
fn a_relay_log_that_the_server_would_delete_counts_as_lost() {
    let mut snapshot = unresponsive_primary();
    set_received_position(&mut snapshot, 1, "0-10-3520");
    server_report_mut(&mut snapshot, 1).channels[0].is_sql_thread_running = false;
    assert_eq!(election_outcome(&snapshot, None, ""), Ok(1));

    server_report_mut(&mut snapshot, 1).channels[0].io_thread = IoThreadState::No;
    assert!(refusal_text(&snapshot, Some(1), "").contains("deletes its relay log"));
}

#[test]
fn writes_on_a_replica_do_not_make_it_the_best_one() {
    let mut snapshot = unresponsive_primary();
    let replica = server_report_mut(&mut snapshot, 1);
    let own_gtid = format!("0-{}-3515", replica.server_id);
    (
        replica.gtid_variables.binlog_pos,
        replica.gtid_variables.binlog_state,
    ) = (
        own_gtid.parse().unwrap(),
        format!("0-10-3514,{own_gtid}").parse().unwrap(),
    );
    assert_eq!(election_outcome(&snapshot, None, ""), Ok(2));
}

#[test]
fn a_replica_is_not_attached_to_a_log_that_begins_too_late() {
    let mut snapshot = unresponsive_primary();
    server_report_mut(&mut snapshot, 1).binlog.start =
        Some(Fact::Known(BinlogStart::after_gtids(["0-10-3510"
            .parse()
            .unwrap()])));
    let slow = &mut server_report_mut(&mut snapshot, 2).gtid_variables;
    (slow.slave_pos, slow.binlog_pos) =
        ("0-10-3500".parse().unwrap(), "0-10-3500".parse().unwrap());
    assert!(
        unattachable_replicas(&snapshot, Ordinal::new(0), Ordinal::new(1))[0]
            .1
            .contains("begins after transaction 3510")
    );
    assert_eq!(
        election_outcome(&snapshot, None, ""),
        Ok(2),
        "it has received as much, and keeps both replicas"
    );
}

#[test]
fn a_primary_that_responds_is_replaced_only_if_no_replica_can_connect() {
    let mut snapshot = healthy_replication();
    server_report_mut(&mut snapshot, 1).channels[0].io_thread = IoThreadState::Connecting;
    assert!(!is_primary_isolated(&snapshot, Ordinal::new(0)));

    server_report_mut(&mut snapshot, 2).channels[0].io_thread = IoThreadState::Connecting;
    assert!(is_primary_isolated(&snapshot, Ordinal::new(0)));
    assert!(refusal_text(&snapshot, None, "").contains("--accept-data-loss=db-0:after:0-10-3514"));

    server_report_mut(&mut snapshot, 0).uptime = Duration::from_secs(20);
    assert!(
        !is_primary_isolated(&snapshot, Ordinal::new(0)),
        "the replicas have not tried again since its restart"
    );
}

/// A failover that has begun, and the cluster after the pod of the primary is gone.
fn failover_after_fencing(mut snapshot: Snapshot, accepted: &str) -> (Switchover, Snapshot) {
    let request = FailoverRequest {
        to: None,
        has_external_routing: true,
        accepted_loss: Some(DataLossToken(accepted.to_owned())),
        interrupted_operation: None,
    };
    let Ok(BeginDecision::Begin(_, failover)) = begin_failover(&request, &snapshot) else {
        panic!("it does not begin")
    };
    snapshot.members.get_mut(&Ordinal::new(0)).unwrap().pod = None;
    (failover, snapshot)
}

/// The first step, or what is waited for, or the code of the refusal.
fn describe_next(failover: &Switchover, snapshot: &Snapshot) -> String {
    match decide_failover(
        snapshot,
        failover,
        failover.failed_primary.as_ref().unwrap(),
    )
    .unwrap()
    {
        Decision::Proceed(plan) => plan.steps[0].id.to_string(),
        Decision::Wait { why, .. } => why,
        Decision::Refuse(refusal) => refusal.rule.code.to_owned(),
        Decision::Done => String::new(),
    }
}

#[test]
fn the_promotion_is_not_begun_before_the_relay_log_is_applied() {
    let (failover, mut snapshot) = failover_after_fencing(unresponsive_primary(), "");
    assert_eq!(describe_next(&failover, &snapshot), "promote db-1");

    set_received_position(&mut snapshot, 1, "0-10-9000");
    assert_eq!(describe_next(&failover, &snapshot), "apply on db-1");

    server_report_mut(&mut snapshot, 1).channels[0].sql_error = Some(ServerError {
        code: 1062,
        text: "Duplicate entry".to_owned(),
    });
    assert_eq!(describe_next(&failover, &snapshot), "MDB794");
}

#[test]
fn a_pod_that_is_deleted_by_force_meanwhile_proves_nothing() {
    let (failover, mut snapshot) = failover_after_fencing(unresponsive_primary(), "");
    let Fact::Known(nodes) = &mut snapshot.objects.nodes else {
        panic!("nodes")
    };
    nodes[0].readiness = NodeReady::Unresponsive { since: None };
    assert_eq!(describe_next(&failover, &snapshot), "MDB798");
}

#[test]
fn a_replica_that_was_given_up_is_not_waited_for_when_the_old_primary_returns() {
    let mut before = unresponsive_primary();
    let mut returned = healthy_replication();
    make_unresponsive(&mut before, 2);
    make_unresponsive(&mut returned, 2);
    let (failover, _) = failover_after_fencing(before, "db-2:unread");

    returned
        .members
        .get_mut(&Ordinal::new(0))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .uid = "new".to_owned();
    let old = server_report_mut(&mut returned, 0);
    (old.read_only, old.client_access.is_write_locked) = (true, true);
    assert_eq!(describe_next(&failover, &returned), "follow db-1");
}

#[test]
fn only_a_writable_server_without_a_source_prevents_the_promotion() {
    let mut snapshot = unresponsive_primary();
    server_report_mut(&mut snapshot, 2).read_only = false;
    assert_eq!(election_outcome(&snapshot, None, ""), Ok(1));

    server_report_mut(&mut snapshot, 2).channels.clear();
    assert!(refusal_text(&snapshot, None, "").contains("SET GLOBAL read_only = ON"));
}

fn plan_notes(snapshot: &Snapshot) -> String {
    let (failover, snapshot) = failover_after_fencing(snapshot.clone(), "");
    let failed_primary = failover.failed_primary.as_ref().unwrap();
    let Ok(Decision::Proceed(plan)) = decide_failover(&snapshot, &failover, failed_primary) else {
        panic!("there is no plan")
    };
    plan.notes.join(" ")
}

#[test]
fn a_replica_without_a_binary_log_is_promoted_if_no_other_has_as_much() {
    let mut snapshot = unresponsive_primary();
    server_report_mut(&mut snapshot, 1).binlog.is_enabled = false;
    assert_eq!(election_outcome(&snapshot, None, ""), Ok(2));

    set_received_position(&mut snapshot, 1, "0-10-3520");
    assert_eq!(election_outcome(&snapshot, None, ""), Ok(1));
    assert!(plan_notes(&snapshot).contains("db-1 has no binary log"));

    let (failover, _) = failover_after_fencing(snapshot.clone(), "");
    let primary_move = failover.primary_move.unwrap();
    assert_eq!(
        replicas_to_disconnect(&snapshot, &primary_move),
        [Ordinal::new(2)]
    );
}

#[test]
fn without_log_slave_updates_only_a_replica_that_has_received_as_much_follows() {
    let mut snapshot = unresponsive_primary();
    server_report_mut(&mut snapshot, 1)
        .binlog
        .logs_replica_updates = false;
    set_received_position(&mut snapshot, 1, "0-10-3520");
    let unattachable = unattachable_replicas(&snapshot, Ordinal::new(0), Ordinal::new(1));
    assert!(unattachable[0].1.contains("logs nothing up to 0-10-3520"));

    set_received_position(&mut snapshot, 2, "0-10-3520");
    assert_eq!(
        unattachable_replicas(&snapshot, Ordinal::new(0), Ordinal::new(1)),
        []
    );
}

#[test]
fn replicas_by_file_and_position_are_compared_when_they_have_applied_everything() {
    let mut snapshot = unresponsive_primary();
    for ordinal in [1, 2] {
        let channel = &mut server_report_mut(&mut snapshot, ordinal).channels[0];
        (channel.uses_gtid, channel.is_relay_log_applied) = (false, ordinal == 1);
    }
    let (failover, mut later) = failover_after_fencing(snapshot.clone(), "");
    assert_eq!(describe_next(&failover, &later), "apply on db-2");

    let replica = server_report_mut(&mut later, 2);
    replica.channels[0].is_relay_log_applied = true;
    replica.gtid_variables.slave_pos = "0-10-3520".parse().unwrap();
    assert_eq!(describe_next(&failover, &later), "elect db-2");

    server_report_mut(&mut snapshot, 2).channels[0].delay_seconds = 60;
    assert!(refusal_text(&snapshot, None, "").contains("--accept-data-loss=db-2:unread"));
}

#[test]
fn the_plan_says_whether_the_old_primary_returns_writable() {
    let mut snapshot = unresponsive_primary();
    snapshot.members.get_mut(&Ordinal::new(0)).unwrap().data_dir = Fact::Unknown(Why::NotRequested);
    member_files_mut(&mut snapshot, 1).starts_read_only = Some(true);
    member_files_mut(&mut snapshot, 2).starts_read_only = Some(true);
    assert!(plan_notes(&snapshot).contains("db-0 may be writable when it is back"));

    member_files_mut(&mut snapshot, 2).starts_read_only = Some(false);
    assert!(plan_notes(&snapshot).contains("db-0 will be writable when it is back"));
}

#[test]
fn scheduled_events_are_named_if_there_are_any() {
    let note = |names: &[&str]| {
        let events = ReplicatedEvents {
            names: names.iter().map(ToString::to_string).collect(),
            is_scheduler_on: true,
        };
        let old_and_new = (Ordinal::new(0), Ordinal::new(1));
        scheduled_events_note(&unresponsive_primary(), old_and_new, &Fact::Known(events))
    };

    assert_eq!(note(&[]), None);
    let note = note(&["shop.tick"]).unwrap();
    assert!(note.contains("(shop.tick)") && note.contains("db-0 will run"));
}

#[test]
fn an_old_primary_that_returns_writable_during_the_promotion_is_made_read_only() {
    let (mut failover, _) = failover_after_fencing(unresponsive_primary(), "");
    failover.primary_move.as_mut().unwrap().has_begun_promotion = true;
    assert_eq!(
        describe_next(&failover, &healthy_replication()),
        "close db-0"
    );
}

#[test]
fn a_member_that_a_scale_has_not_started_yet_has_nothing_to_lose() {
    let mut snapshot = unresponsive_primary();
    make_unresponsive(&mut snapshot, 2);
    let elect = |unstarted| elect_new_primary(&snapshot, Ordinal::new(0), None, None, unstarted);

    assert!(elect(None).is_err());
    assert_eq!(elect(Some(Ordinal::new(2))).unwrap().data_loss_tokens, []);
}

#[test]
fn a_server_without_a_source_is_attached_only_without_transactions_of_its_own() {
    let mut snapshot = unresponsive_primary();
    server_report_mut(&mut snapshot, 2).channels.clear();
    assert_eq!(
        unattachable_replicas(&snapshot, Ordinal::new(0), Ordinal::new(1)),
        []
    );

    let stray = server_report_mut(&mut snapshot, 2);
    let own_gtid = format!("0-{}-9000", stray.server_id).parse().unwrap();
    stray.gtid_variables.binlog_state.0.push(own_gtid);
    let unattachable = unattachable_replicas(&snapshot, Ordinal::new(0), Ordinal::new(1));
    assert!(
        unattachable[0]
            .1
            .starts_with("has transactions that db-1 lacks"),
        "{unattachable:?}"
    );
}

#[test]
fn an_accepted_loss_covers_only_the_transactions_that_it_names() {
    let mut snapshot = unresponsive_primary();
    set_received_position(&mut snapshot, 2, "0-10-3520");
    server_report_mut(&mut snapshot, 2).channels[0].delay_seconds = 60;
    let (failover, mut later) = failover_after_fencing(snapshot, "db-2:0-10-3515..3520");
    assert_eq!(describe_next(&failover, &later), "promote db-1");

    set_received_position(&mut later, 2, "0-10-3521");
    assert_eq!(describe_next(&failover, &later), "MDB799");
    make_unresponsive(&mut later, 2);
    assert!(describe_next(&failover, &later).contains("may have received more"));
}

#[test]
fn a_replica_that_was_given_up_is_compared_when_it_responds_again() {
    let mut snapshot = unresponsive_primary();
    make_unresponsive(&mut snapshot, 2);
    let (failover, _) = failover_after_fencing(snapshot, "db-2:unread");
    let (_, mut later) = failover_after_fencing(unresponsive_primary(), "");
    set_received_position(&mut later, 2, "0-10-3520");
    assert_eq!(describe_next(&failover, &later), "elect db-2");
}

/// `None`: no replica could be asked.
fn primary_with_sign(sign: Option<SignOfLife>) -> Snapshot {
    let mut snapshot = unresponsive_primary();
    let witness = "db-1".to_owned();
    let testimony = sign.map(|sign| Testimony { witness, sign });
    let testimony = testimony.ok_or(Why::TimedOut(Duration::from_secs(8)));
    let uid = pod_uid(&snapshot, Ordinal::new(0)).unwrap();
    snapshot.testimonies.insert(uid, testimony.into());
    snapshot
}

#[test]
fn the_replicas_are_asked_again_before_the_primary_is_fenced() {
    use SignOfLife::{Absent, Responds, SendsTransactions};
    let (silent, _) = failover_after_fencing(primary_with_sign(Some(Absent)), "");
    let mut responding = primary_with_sign(Some(Responds));
    let (accepted, _) = failover_after_fencing(responding.clone(), "db-0:after:0-10-3514");
    responding.members.get_mut(&Ordinal::new(0)).unwrap().server =
        Fact::Unknown(Why::SqlUnavailable {
            obstacle: SqlObstacle::StatementHangs,
            message: String::new(),
        });
    let (hanging, _) = failover_after_fencing(responding, "");

    for (failover, sign, expected) in [
        (&silent, Some(Absent), "fence db-0"),
        (&silent, Some(Responds), "MDB817"),
        (&silent, None, "MDB817"),
        (&accepted, Some(Responds), "fence db-0"),
        (&accepted, Some(SendsTransactions), "MDB817"),
        (&hanging, Some(Responds), "fence db-0"),
        (&hanging, Some(SendsTransactions), "MDB817"),
    ] {
        assert_eq!(describe_next(failover, &primary_with_sign(sign)), expected);
    }
}

#[test]
fn a_primary_whose_commits_hang_is_replaced_unless_it_commits_again() {
    let mut snapshot = healthy_replication();
    server_report_mut(&mut snapshot, 0).sessions = Fact::Known(Box::new(ServerSessions {
        sessions: vec![running(7, 20, "Commit", INSERT)],
        ..ServerSessions::default()
    }));
    assert!(refusal_text(&snapshot, None, "").contains("its commits do not complete"));
    let (failover, _) = failover_after_fencing(snapshot.clone(), "db-0:after:0-10-3514");
    assert_eq!(describe_next(&failover, &snapshot), "fence db-0");
    assert_eq!(describe_next(&failover, &healthy_replication()), "MDB797");

    server_report_mut(&mut snapshot, 0)
        .gtid_variables
        .binlog_pos = "0-10-3515".parse().unwrap();
    assert_eq!(describe_next(&failover, &snapshot), "MDB797");
}
