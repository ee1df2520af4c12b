use super::*;
use crate::model::binary_log::LogStart;
use crate::model::fact::Fact;
use crate::model::kubernetes::{ContainerState, NodeReady};
use crate::model::replica::{IoThread, ServerError};
use crate::model::testing::{healthy_replication, server_of, silence};

fn unresponsive_primary() -> Snapshot {
    let mut seen = healthy_replication();
    silence(&mut seen, 0);
    seen
}

#[test]
fn a_pod_whose_server_never_started_does_not_say_where_an_earlier_one_runs() {
    let mut seen = unresponsive_primary();
    assert!(has_started(&seen, Ordinal(0)));
    let pod = seen
        .members
        .get_mut(&Ordinal(0))
        .unwrap()
        .pod
        .as_mut()
        .unwrap();
    pod.containers[0].state = ContainerState::Waiting {
        reason: "ContainerCreating".to_owned(),
        message: String::new(),
    };
    assert!(!has_started(&seen, Ordinal(0)));
    seen.members.get_mut(&Ordinal(0)).unwrap().pod = None;
    assert!(!has_started(&seen, Ordinal(0)));
    let mut nodes = seen.objects.nodes.known().unwrap().clone();
    assert_eq!(may_run_elsewhere(&seen, Ordinal(0), &nodes), None);
    nodes[2].ready = NodeReady::No("KubeletNotReady".to_owned());
    let refusal = may_run_elsewhere(&seen, Ordinal(0), &nodes).unwrap();
    assert!(
        refusal.summary.contains(&nodes[2].name),
        "{}",
        refusal.summary
    );
}

fn receives(seen: &mut Snapshot, ordinal: u32, position: &str) {
    server_of(seen, ordinal).channels[0].gtid_io_pos = position.parse().unwrap();
}

/// The elected ordinal, or the reasons and commands of the refusal.
fn elected(seen: &Snapshot, asked: Option<u32>, accepted: &str) -> Result<u32, String> {
    let elected = elect(
        seen,
        Ordinal(0),
        asked.map(Ordinal),
        Some(&Loss(accepted.to_owned())),
    );
    elected
        .map(|elected| elected.to.0)
        .map_err(|refusal| format!("{:?} {:?}", refusal.because, refusal.by_hand))
}

#[test]
fn what_a_worse_replica_lacks_has_to_be_accepted() {
    let mut seen = unresponsive_primary();
    receives(&mut seen, 2, "0-10-3520");
    assert_eq!(elected(&seen, None, ""), Ok(2));
    assert!(
        elected(&seen, Some(1), "db-2:0-10-3515..3519")
            .unwrap_err()
            .contains("--accept-data-loss=db-2:0-10-3515..3520")
    );
    server_of(&mut seen, 2).channels[0].delay_seconds = 60;
    assert!(
        elected(&seen, None, "")
            .unwrap_err()
            .contains("db-2 has received 0-10-3515..3520")
    );
    assert_eq!(elected(&seen, None, "db-2:0-10-3515..3520"), Ok(1));
    assert_eq!(detached(&seen, Ordinal(0), Ordinal(1))[0].0, Ordinal(2));
}

#[test]
fn a_relay_log_that_the_server_would_delete_counts_as_lost() {
    let mut seen = unresponsive_primary();
    receives(&mut seen, 1, "0-10-3520");
    server_of(&mut seen, 1).channels[0].sql_running = false;
    assert_eq!(elected(&seen, None, ""), Ok(1));
    server_of(&mut seen, 1).channels[0].io = IoThread::No;
    assert!(
        elected(&seen, Some(1), "")
            .unwrap_err()
            .contains("deletes its relay log")
    );
}

#[test]
fn writes_on_a_replica_do_not_make_it_the_best_one() {
    let mut seen = unresponsive_primary();
    let replica = server_of(&mut seen, 1);
    let own = format!("0-{}-3515", replica.server_id);
    (replica.gtid.binlog_pos, replica.gtid.binlog_state) = (
        own.parse().unwrap(),
        format!("0-10-3514,{own}").parse().unwrap(),
    );
    assert_eq!(elected(&seen, None, ""), Ok(2));
}

#[test]
fn a_replica_is_not_attached_to_a_log_that_begins_too_late() {
    let mut seen = unresponsive_primary();
    server_of(&mut seen, 1).binlog.start =
        Some(Fact::Known(LogStart::after(["0-10-3510".parse().unwrap()])));
    let slow = &mut server_of(&mut seen, 2).gtid;
    (slow.slave_pos, slow.binlog_pos) =
        ("0-10-3500".parse().unwrap(), "0-10-3500".parse().unwrap());
    assert!(
        detached(&seen, Ordinal(0), Ordinal(1))[0]
            .1
            .contains("begins after transaction 3510")
    );
    assert_eq!(
        elected(&seen, None, ""),
        Ok(2),
        "it has received as much, and keeps both replicas"
    );
}

#[test]
fn a_primary_that_responds_is_replaced_only_if_no_replica_can_connect() {
    let mut seen = healthy_replication();
    server_of(&mut seen, 1).channels[0].io = IoThread::Connecting;
    assert!(!is_isolated(&seen, Ordinal(0)));
    server_of(&mut seen, 2).channels[0].io = IoThread::Connecting;
    assert!(is_isolated(&seen, Ordinal(0)));
    assert!(
        elected(&seen, None, "")
            .unwrap_err()
            .contains("--accept-data-loss=db-0:after:0-10-3514")
    );
    server_of(&mut seen, 0).uptime = Duration::from_secs(20);
    assert!(
        !is_isolated(&seen, Ordinal(0)),
        "the replicas have not tried again since its restart"
    );
}

/// A failover that has begun, and the cluster after the pod of the primary is gone.
fn fenced(mut seen: Snapshot, accepted: &str) -> (Switchover, Snapshot) {
    let asked = FailoverRequest {
        to: None,
        external: true,
        accepted: Some(Loss(accepted.to_owned())),
    };
    let Ok(Beginning::Begin(_, failover)) = begin(&asked, &seen) else {
        panic!("it does not begin")
    };
    seen.members.get_mut(&Ordinal(0)).unwrap().pod = None;
    (failover, seen)
}

/// The first step, or what is waited for, or the code of the refusal.
fn next(failover: &Switchover, seen: &Snapshot) -> String {
    match decide(seen, failover, failover.failed.as_ref().unwrap()).unwrap() {
        Decision::Go(plan) => plan.steps[0].id.clone(),
        Decision::Wait { why, .. } => why,
        Decision::Refuse(refusal) => refusal.rule.code.to_owned(),
        Decision::Done => String::new(),
    }
}

#[test]
fn the_promotion_is_not_begun_before_the_relay_log_is_applied() {
    let (failover, mut seen) = fenced(unresponsive_primary(), "");
    assert_eq!(next(&failover, &seen), "promote db-1");
    receives(&mut seen, 1, "0-10-9000");
    assert_eq!(next(&failover, &seen), "apply on db-1");
    server_of(&mut seen, 1).channels[0].sql_error = Some(ServerError {
        code: 1062,
        text: "Duplicate entry".to_owned(),
    });
    assert_eq!(next(&failover, &seen), "MDB794");
}

#[test]
fn a_pod_that_is_deleted_by_force_meanwhile_proves_nothing() {
    let (failover, mut seen) = fenced(unresponsive_primary(), "");
    let Fact::Known(nodes) = &mut seen.objects.nodes else {
        panic!("nodes")
    };
    nodes[0].ready = NodeReady::Unresponsive { since: None };
    assert_eq!(next(&failover, &seen), "MDB798");
}

#[test]
fn a_replica_that_was_given_up_is_not_waited_for_when_the_old_primary_returns() {
    let (mut before, mut back) = (unresponsive_primary(), healthy_replication());
    [&mut before, &mut back]
        .into_iter()
        .for_each(|seen| silence(seen, 2));
    let (failover, _) = fenced(before, "db-2:unread");
    back.members
        .get_mut(&Ordinal(0))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .uid = "new".to_owned();
    server_of(&mut back, 0).read_only = true;
    assert_eq!(next(&failover, &back), "follow db-1");
}

#[test]
fn no_server_is_promoted_beside_a_writable_replica() {
    let mut seen = unresponsive_primary();
    server_of(&mut seen, 2).read_only = false;
    assert!(
        elected(&seen, None, "")
            .unwrap_err()
            .contains("SET GLOBAL read_only = ON")
    );
}

#[test]
fn a_server_without_a_source_is_attached_only_without_transactions_of_its_own() {
    let mut seen = unresponsive_primary();
    server_of(&mut seen, 2).channels.clear();
    assert_eq!(detached(&seen, Ordinal(0), Ordinal(1)), []);

    let stray = server_of(&mut seen, 2);
    let own = format!("0-{}-9000", stray.server_id).parse().unwrap();
    stray.gtid.binlog_state.0.push(own);
    let left_out = detached(&seen, Ordinal(0), Ordinal(1));
    assert!(
        left_out[0]
            .1
            .starts_with("has transactions that db-1 lacks"),
        "{left_out:?}"
    );
}
