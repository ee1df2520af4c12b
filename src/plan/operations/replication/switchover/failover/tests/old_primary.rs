//! When the old primary counts as failed, and when it has to be fenced.

use model::cluster::sessions::testing::{METADATA_LOCK, set_sessions};
use model::kubernetes::{ContainerTermination, Node, OUT_OF_SERVICE_TAINT, VolumeSource};

use super::super::liveness::position_if_commits_hang;
use super::*;

fn node_mut(snapshot: &mut Snapshot, index: usize) -> &mut Node {
    let Fact::Known(nodes) = &mut snapshot.objects.nodes else {
        panic!("nodes")
    };
    &mut nodes[index]
}

fn may_still_run(snapshot: &Snapshot) -> Result<bool, Why> {
    let retry = Verb::Failover.command("db");
    refuse_if_primary_maybe_running(snapshot, Ordinal::new(0), &retry).map(|it| it.is_some())
}

#[test]
fn only_its_own_node_prevents_a_failover_until_it_is_out_of_service() {
    let mut snapshot = unresponsive_primary();
    node_mut(&mut snapshot, 2).readiness = NodeReady::Unresponsive { since: None };
    assert_eq!(may_still_run(&snapshot), Ok(false));

    node_mut(&mut snapshot, 0).readiness = NodeReady::Unresponsive { since: None };
    assert_eq!(may_still_run(&snapshot), Ok(true));

    node_mut(&mut snapshot, 0).taints =
        vec![format!("{OUT_OF_SERVICE_TAINT}=nodeshutdown:NoExecute")];
    assert_eq!(may_still_run(&snapshot), Ok(false));
    assert!(!must_be_fenced(&snapshot, Ordinal::new(0)));
}

#[test]
fn a_missing_permission_is_no_failure_of_the_primary() {
    let mut snapshot = healthy_replication();
    let why = Why::Forbidden("create pods/exec".to_owned());
    snapshot.members.get_mut(&Ordinal::new(0)).unwrap().server = Fact::Unknown(why.clone());
    assert_eq!(may_still_run(&snapshot), Err(why));
}

#[test]
fn a_crash_looping_server_has_run_in_its_pod() {
    let mut snapshot = unresponsive_primary();
    let member = snapshot.members.get_mut(&Ordinal::new(0)).unwrap();
    let container = &mut member.pod.as_mut().unwrap().containers[0];
    container.state = ContainerState::Waiting {
        reason: "CrashLoopBackOff".to_owned(),
        message: String::new(),
    };
    container.last_termination = Some(ContainerTermination {
        exit_code: 1,
        signal: None,
        reason: "Error".to_owned(),
        started_at: None,
        finished_at: None,
    });
    assert!(has_run_in_current_pod(&snapshot, Ordinal::new(0)));
}

#[test]
fn fencing_a_pod_with_its_data_on_an_empty_dir_is_a_loss() {
    let mut snapshot = unresponsive_primary();
    snapshot.target_workload_mut().pod_layout.mounts[0].source = VolumeSource::EmptyDir;
    assert!(refusal_text(&snapshot, None, "").contains("--accept-data-loss=db-0:unread"));

    snapshot.members.get_mut(&Ordinal::new(0)).unwrap().pod = None;
    assert_eq!(election_outcome(&snapshot, None, ""), Ok(1));
}

#[test]
fn replacing_a_primary_that_may_only_be_idle_is_a_loss() {
    let snapshot = primary_with_sign(Some(SignOfLife::Responds));
    assert!(refusal_text(&snapshot, None, "").contains("--accept-data-loss=db-0:after:0-10-3514"));
}

#[test]
fn only_network_errors_of_replicas_show_a_partition() {
    let mut snapshot = healthy_replication();
    for (code, is_isolated) in [(2003, true), (1045, false)] {
        for ordinal in [1, 2] {
            let channel = &mut server_report_mut(&mut snapshot, ordinal).channels[0];
            channel.io_thread = IoThreadState::Connecting;
            channel.io_error = Some(ServerError {
                code,
                text: String::new(),
            });
        }
        assert_eq!(
            is_primary_isolated(&snapshot, Ordinal::new(0)),
            is_isolated,
            "{code}"
        );
    }

    make_unresponsive(&mut snapshot, 1);
    make_unresponsive(&mut snapshot, 2);
    assert!(!is_primary_isolated(&snapshot, Ordinal::new(0)));
}

#[test]
fn neither_a_lock_nor_a_short_commit_is_a_hang() {
    let mut snapshot = healthy_replication();
    for (seconds, hangs) in [(9, false), (10, true)] {
        let sessions = [
            running(7, seconds, "Commit", INSERT),
            running(8, 3, "Commit", INSERT),
            running(9, 60, METADATA_LOCK, "select * from other"),
        ];
        set_sessions(&mut snapshot, 0, sessions);
        assert_eq!(
            position_if_commits_hang(&snapshot, Ordinal::new(0)).is_some(),
            hangs
        );
    }
}

#[test]
fn a_failover_does_not_end_while_the_old_primary_could_start_writable() {
    let mut snapshot = unresponsive_primary();
    let (mut failover, mut without_pod) = failover_after_fencing(snapshot.clone(), "");
    failover.method = SwitchoverMethod::ReconfigureServers {
        has_external_routing: false,
    };
    (failover.primary_move, failover.promotion_started_at) = (None, Some(snapshot.taken_at));
    for snapshot in [&mut snapshot, &mut without_pod] {
        member_files_mut(snapshot, 0).starts_read_only = Some(false);
    }
    assert!(describe_next(&failover, &without_pod).contains("has not replaced the pod db-0"));
    assert_eq!(describe_next(&failover, &snapshot), "fence db-0");

    failover.failed_primary.as_mut().unwrap().restarted_at = Some(snapshot.taken_at);
    assert!(describe_next(&failover, &snapshot).contains("db-0 is starting"));

    snapshot.taken_at += OLD_PRIMARY_RETURN_TIMEOUT;
    assert_eq!(describe_next(&failover, &snapshot), "fence db-0");
    member_files_mut(&mut snapshot, 0).starts_read_only = Some(true);
    assert_eq!(describe_next(&failover, &snapshot), "");
}
