//! A replica that a probe keeps restarting.

use model::kubernetes::{ContainerState, ContainerTermination};
use model::testing::gtid_variables;

use super::*;

/// db-2 has just started: it is writable and not Ready, and has logged a transaction of its own.
fn started(own_gtid: &str) -> Snapshot {
    let mut snapshot = healthy_replication();
    member_files_mut(&mut snapshot, 2).starts_read_only = Some(false);
    let server = server_report_mut(&mut snapshot, 2);
    (server.read_only, server.server_id) = (false, 77);
    server.gtid_variables = gtid_variables(own_gtid, "");
    let member = snapshot.members.get_mut(&Ordinal::new(2)).unwrap();
    member.pod.as_mut().unwrap().is_ready = false;
    snapshot
}

fn in_back_off(exit_code: i32) -> Snapshot {
    let mut snapshot = started("");
    let member = snapshot.members.get_mut(&Ordinal::new(2)).unwrap();
    member.server = Fact::Unknown(Why::NotRunning(String::new()));
    member.data_dir = Fact::Unknown(Why::NotRunning(String::new()));
    let container = &mut member.pod.as_mut().unwrap().containers[0];
    container.state = ContainerState::Waiting {
        reason: "CrashLoopBackOff".to_owned(),
        message: String::new(),
    };
    container.last_termination = Some(ContainerTermination {
        exit_code,
        signal: None,
        reason: String::new(),
        started_at: None,
        finished_at: None,
    });
    snapshot
}

fn begin_accepting(loss: &str, snapshot: &Snapshot) -> Result<NewOperation, String> {
    let request = RebuildRequest {
        accepted_loss: Some(DataLossToken(loss.to_owned())),
        ..rebuild_request(2)
    };
    try_begin_rebuild(&request, snapshot)
}

#[test]
fn a_named_loss_is_compared_at_the_next_start_before_the_replica_is_stopped() {
    let mut operation = begin_accepting("db-2:0-77-900", &in_back_off(0)).unwrap();
    let confirmed = next_plan(&in_back_off(0), &operation).unwrap();
    assert!(matches!(
        confirmed.steps[0].action,
        Action::CopyFromDonor { .. }
    ));

    operation.renewed().has_complete_donor_copy = true;
    let first_action = |snapshot: &Snapshot| {
        next_plan(snapshot, &operation)
            .unwrap()
            .steps
            .remove(0)
            .action
    };
    assert!(matches!(
        first_action(&in_back_off(0)),
        Action::DeletePods { .. }
    ));
    assert!(matches!(
        first_action(&started("0-77-900")),
        Action::MakeReadOnly { .. }
    ));

    for (own_gtid, is_confirmed) in [("0-77-900", true), ("0-77-901", false)] {
        let mut snapshot = started(own_gtid);
        server_report_mut(&mut snapshot, 2).read_only = true;
        let plan = next_plan(&snapshot, &operation).unwrap();
        assert_eq!(plan.is_covered_by_confirmed_plan(&confirmed), is_confirmed);
    }
}

#[test]
fn a_token_outlasts_a_restart_but_not_a_crash() {
    assert!(begin_accepting("db-2:unread", &started("0-77-900")).is_ok());
    for snapshot in [in_back_off(1), started("0-77-901")] {
        assert_eq!(
            begin_accepting("db-2:0-77-900", &snapshot),
            Err("MDB800".to_owned())
        );
    }
}
