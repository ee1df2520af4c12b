mod loss;
mod lost_node;
mod restarts;

use uuid::Uuid;

use diagnose::report::command::Verb;
use diagnose::report::refusal::loss_token::DataLossToken;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, Why};
use model::galera::grastate::Grastate;
use model::galera::wsrep::{ClusterStatus, LocalState};
use model::kubernetes::PodManagement;
use model::names::Ordinal;
use model::testing::{
    galera_of_two, galera_state_mut, healthy_galera, healthy_replication, make_unresponsive,
    member_files_mut, noon, operator_managed_replication, operator_view_mut, partitioned_galera,
    recorded_galera, server_report_mut, split_brain_galera, zero_uuid_galera,
};
use model::volumes::disk::StateFile;

use super::RebuildRequest;
use crate::engine::decision::action::Action;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::waiting::MEMBER_JOIN_TIMEOUT;
use crate::engine::decision::{Decision, Plan};
use crate::lifecycle::intent::Intent;
use crate::testing::{self, NewOperation};

fn rebuild_request(ordinal: u32) -> RebuildRequest {
    RebuildRequest {
        ordinal: Ordinal::new(ordinal),
        needs_new_volume: false,
        accepted_loss: None,
    }
}

fn try_begin_rebuild(
    request: &RebuildRequest,
    snapshot: &Snapshot,
) -> Result<NewOperation, String> {
    let result = testing::try_begin_operation(&Intent::Rebuild(request.clone()), snapshot);
    result.map_err(|why| why.map_or_else(|why| why, |refusal| refusal.rule.code.to_owned()))
}

fn next_plan(snapshot: &Snapshot, operation: &NewOperation) -> Result<Plan, String> {
    match operation.decide_next(snapshot) {
        Ok(Decision::Proceed(plan)) => Ok(plan),
        Ok(Decision::Refuse(refusal)) => Err(refusal.rule.code.to_owned()),
        Ok(Decision::Wait { why, .. }) => Err(why),
        Ok(Decision::Done) => Err("done".to_owned()),
        Err(why) => Err(why.to_string()),
    }
}

fn step_ids(plan: &Plan) -> Vec<String> {
    plan.steps.iter().map(|step| step.id.to_string()).collect()
}

/// The operator must not work on the replica at the same time.
#[test]
fn a_replica_of_an_operator_is_rebuilt_unless_the_operator_does_it() {
    let suggested_commands =
        |snapshot: &Snapshot, request: &RebuildRequest| match testing::try_begin_operation(
            &Intent::Rebuild(request.clone()),
            snapshot,
        ) {
            Err(Ok(refusal)) => format!("{:?}", refusal.suggested_commands),
            Err(Err(why)) => panic!("{why}"),
            Ok(_) => String::new(),
        };

    let mut snapshot = operator_managed_replication();
    assert_eq!(suggested_commands(&snapshot, &rebuild_request(2)), "");
    assert!(
        suggested_commands(
            &snapshot,
            &RebuildRequest {
                needs_new_volume: true,
                ..rebuild_request(2)
            }
        )
        .contains("recovery")
    );

    operator_view_mut(&mut snapshot)
        .spec
        .is_replica_recovery_enabled = true;
    assert!(suggested_commands(&snapshot, &rebuild_request(2)).contains(r#"Suspend, ["db"]"#));
    operator_view_mut(&mut snapshot).spec.is_suspended = true;
    assert_eq!(suggested_commands(&snapshot, &rebuild_request(2)), "");

    let mut moving = operator_managed_replication();
    operator_view_mut(&mut moving).spec.primary_index = Some(Ordinal::new(1));
    let commands = suggested_commands(&moving, &rebuild_request(2));
    assert!(
        commands.contains(r#""--execute", "SET GLOBAL read_only = OFF"]"#),
        "{commands}"
    );
}

#[test]
fn a_read_write_once_pod_volume_is_not_marked_while_its_pod_exists() {
    let mut snapshot = with_inconsistent_member();
    let Fact::Known(claims) = &mut snapshot.objects.claims else {
        panic!("known")
    };
    claims[2].access_modes = vec!["ReadWriteOncePod".to_owned()];
    assert_eq!(
        try_begin_rebuild(&rebuild_request(2), &snapshot),
        Err("MDB744".to_owned())
    );

    snapshot.members.get_mut(&Ordinal::new(2)).unwrap().pod = None;
    assert_ne!(
        try_begin_rebuild(&rebuild_request(2), &snapshot)
            .err()
            .as_deref(),
        Some("MDB744"),
        "no pod uses it"
    );
}

/// db-2 has left its group for good, and its server still runs.
fn with_inconsistent_member() -> Snapshot {
    let mut snapshot = healthy_galera();
    let gone = galera_state_mut(&mut snapshot, 2).status.gcomm_uuid;
    let status = &mut galera_state_mut(&mut snapshot, 2).status;
    (status.cluster_status, status.local_state) =
        (ClusterStatus::Disconnected, LocalState::Inconsistent);
    (
        status.is_ready,
        status.is_connected,
        status.gcomm_uuid,
        status.evs_state,
    ) = (false, false, None, None);
    for ordinal in 0..2 {
        galera_state_mut(&mut snapshot, ordinal)
            .last_primary_view_members
            .retain(|row| Some(row.uuid) != gone);
    }
    snapshot
}

/// Puts db-2 into the state after the reset: its data is marked, and the old server still runs.
fn mark_member_data(snapshot: &mut Snapshot, operation: &mut NewOperation) {
    member_files_mut(snapshot, 2).grastate = StateFile::Parsed(Grastate::forcing_sst());
    operation.rebuild().is_galera_position_removed = true;
}

#[test]
fn a_member_is_marked_and_restarted_and_must_be_synced_again() {
    for mut snapshot in [healthy_galera(), with_inconsistent_member()] {
        let mut operation = try_begin_rebuild(&rebuild_request(2), &snapshot).unwrap();
        let first = next_plan(&snapshot, &operation).unwrap();
        assert_eq!(step_ids(&first), ["mark db-2", "restart db-2"]);
        assert!(
            first.possible_data_losses.is_empty()
                && first.steps.iter().all(|step| step.is_irreversible),
            "{first:?}"
        );
        assert!(
            first.notes[0].contains("receives an SST") && first.notes[0].contains("db-0 or db-1"),
            "{:?}",
            first.notes
        );

        mark_member_data(&mut snapshot, &mut operation);
        assert_eq!(
            step_ids(&next_plan(&snapshot, &operation).unwrap()),
            ["restart db-2"],
            "it is as Synced as before, with the old data"
        );

        let pod = snapshot
            .members
            .get_mut(&Ordinal::new(2))
            .unwrap()
            .pod
            .as_mut()
            .unwrap();
        pod.deletion_timestamp = Some(noon());
        assert_eq!(
            next_plan(&snapshot, &operation),
            Err("db-2 is stopping".to_owned())
        );
        snapshot.members.get_mut(&Ordinal::new(2)).unwrap().pod = None;
        assert_eq!(
            next_plan(&snapshot, &operation),
            Err("db-2 has no pod yet".to_owned())
        );

        let mut rejoined = healthy_galera();
        rejoined
            .members
            .get_mut(&Ordinal::new(2))
            .unwrap()
            .pod
            .as_mut()
            .unwrap()
            .uid = "another".to_owned();
        assert_eq!(next_plan(&rejoined, &operation), Err("done".to_owned()));

        let status = &mut galera_state_mut(&mut rejoined, 2).status;
        (status.local_state, status.state_comment) = (LocalState::Joined, "Joined".to_owned());
        assert_eq!(
            next_plan(&rejoined, &operation),
            Err("db-2 is Joined".to_owned())
        );
    }
}

#[test]
fn one_of_two_members_can_be_rebuilt() {
    let mut snapshot = galera_of_two();
    for ordinal in 0..2 {
        galera_state_mut(&mut snapshot, ordinal)
            .status
            .cluster_weight = Some(2);
    }
    assert_eq!(
        try_begin_rebuild(&rebuild_request(1), &snapshot).err(),
        None
    );
}

/// Seen on 10.11: db-1 has noticed that the crashed member is gone, and db-0 has not yet.
#[test]
fn views_from_different_moments_are_not_two_components() {
    let mut snapshot = with_inconsistent_member();
    let stale = galera_state_mut(&mut healthy_galera(), 0)
        .last_primary_view_members
        .clone();
    galera_state_mut(&mut snapshot, 0).last_primary_view_members = stale;
    assert_eq!(
        try_begin_rebuild(&rebuild_request(2), &snapshot)
            .err()
            .as_deref(),
        Some("MDB727"),
        "it passes, and is checked again"
    );
}

#[test]
fn a_crashing_server_that_cannot_be_asked_for_a_moment_is_waited_for() {
    let starting = |restarts: u32| {
        let mut snapshot = with_inconsistent_member();
        let member = snapshot.members.get_mut(&Ordinal::new(2)).unwrap();
        let container = &mut member.pod.as_mut().unwrap().containers[0];
        (container.restart_count, container.is_ready) = (restarts, false);
        let why = || Why::Failed("container not found".to_owned());
        (member.server, member.data_dir) = (Fact::Unknown(why()), Fact::Unknown(why()));
        Intent::Rebuild(rebuild_request(2)).decide_begin(
            &snapshot,
            &model::testing::NO_OTHER_CONTROLLERS,
            None,
        )
    };

    assert!(matches!(starting(3), Ok(BeginDecision::Wait { .. })));
    assert!(starting(0).is_err(), "it may be in a component of its own");
}

/// With `OrderedReady`, Kubernetes creates no pod above one that is not Ready (safety B1), so a
/// marked member would not return.
#[test]
fn a_member_that_would_get_no_new_pod_is_refused() {
    let unready = |pods: PodManagement| {
        let mut snapshot = with_inconsistent_member();
        snapshot.target_workload_mut().pod_management = pods;
        snapshot
            .members
            .get_mut(&Ordinal::new(1))
            .unwrap()
            .pod
            .as_mut()
            .unwrap()
            .is_ready = false;
        snapshot
    };

    assert_eq!(
        try_begin_rebuild(&rebuild_request(2), &unready(PodManagement::OrderedReady))
            .err()
            .as_deref(),
        Some("MDB727")
    );
    let mut operation =
        try_begin_rebuild(&rebuild_request(2), &unready(PodManagement::Parallel)).unwrap();

    // The pod stops being Ready after the operation has begun.
    let mut snapshot = unready(PodManagement::OrderedReady);
    mark_member_data(&mut snapshot, &mut operation);
    assert!(
        next_plan(&snapshot, &operation)
            .unwrap_err()
            .contains("db-1 is not Ready")
    );
    let Ok(Decision::Wait { limit, .. }) = operation.decide_next(&snapshot) else {
        panic!("no wait")
    };
    assert_eq!(limit, MEMBER_JOIN_TIMEOUT, "marked data is in no hurry");

    snapshot.members.get_mut(&Ordinal::new(2)).unwrap().pod = None;
    assert!(
        next_plan(&snapshot, &operation)
            .unwrap_err()
            .starts_with("db-2 has no pod yet: db-1 is not Ready")
    );
}

/// Under full load, the receive queues of the other members fill up repeatedly (safety D7).
#[test]
fn a_backlog_counts_until_the_first_step_and_no_longer() {
    let busy = |queue: u64| {
        let mut snapshot = healthy_galera();
        let status = &mut galera_state_mut(&mut snapshot, 1).status;
        (status.recv_queue, status.flow_control.is_active) = (queue, true);
        snapshot
    };

    assert_eq!(
        try_begin_rebuild(&rebuild_request(2), &busy(65))
            .err()
            .as_deref(),
        Some("MDB727"),
        "db-1 does not keep up"
    );

    let mut operation = try_begin_rebuild(&rebuild_request(2), &busy(64)).unwrap();
    assert_eq!(
        step_ids(&next_plan(&busy(137), &operation).unwrap()),
        ["mark db-2", "restart db-2"]
    );

    let mut snapshot = busy(500);
    mark_member_data(&mut snapshot, &mut operation);
    assert_eq!(
        step_ids(&next_plan(&snapshot, &operation).unwrap()),
        ["restart db-2"],
        "marked data does not wait for a quiet moment"
    );

    // That two members must not be unavailable at once does not depend on load (safety D1).
    let status = &mut galera_state_mut(&mut snapshot, 1).status;
    (status.local_state, status.state_comment) = (LocalState::Joining, "Joining".to_owned());
    assert!(
        next_plan(&snapshot, &operation)
            .unwrap_err()
            .contains("db-1 is not Synced (Joining)")
    );
}

#[test]
fn a_server_that_was_quicker_than_the_mark_is_restarted_once_more() {
    let mut snapshot = healthy_galera();
    let mut operation = try_begin_rebuild(&rebuild_request(2), &snapshot).unwrap();
    mark_member_data(&mut snapshot, &mut operation);
    snapshot
        .members
        .get_mut(&Ordinal::new(2))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .uid = "another".to_owned();
    assert_eq!(
        step_ids(&next_plan(&snapshot, &operation).unwrap()),
        ["restart db-2"]
    );
}

#[test]
fn files_that_cannot_be_read_by_exec_are_read_first() {
    let mut snapshot = with_inconsistent_member();
    let member = snapshot.members.get_mut(&Ordinal::new(2)).unwrap();
    member.pod.as_mut().unwrap().containers[0].state = model::kubernetes::ContainerState::Waiting {
        reason: "CrashLoopBackOff".to_owned(),
        message: String::new(),
    };
    (member.server, member.data_dir) = (
        Fact::Unknown(Why::NotRunning("it crashes".to_owned())),
        Fact::Unknown(Why::NotRunning("it crashes".to_owned())),
    );

    let mut operation = try_begin_rebuild(&rebuild_request(2), &snapshot).unwrap();
    assert_eq!(
        step_ids(&next_plan(&snapshot, &operation).unwrap()),
        ["read the state files of db-2", "mark db-2", "restart db-2"]
    );

    let mut read = member_files_mut(&mut healthy_galera(), 2).clone();
    operation
        .volume_read_results
        .data_directories
        .insert(Ordinal::new(2), read.clone());
    assert_eq!(
        step_ids(&next_plan(&snapshot, &operation).unwrap()),
        ["mark db-2", "restart db-2"]
    );

    // The files may show data that no other member has.
    let foreign = Grastate {
        uuid: Uuid::from_u128(7),
        seqno: Some(5),
        ..Grastate::forcing_sst()
    };
    (read.grastate, read.gvwstate) = (StateFile::Parsed(foreign), StateFile::Absent);
    operation
        .volume_read_results
        .data_directories
        .insert(Ordinal::new(2), read);
    let Ok(Decision::Refuse(refusal)) = operation.decide_next(&snapshot) else {
        panic!("the loss is not refused")
    };
    assert_eq!(refusal.rule.code, "MDB728");
    assert_eq!(refusal.suggested_commands[0].verb(), Some(Verb::Abort));

    operation.rebuild().accepted_loss = Some(DataLossToken(
        "db-2:00000000-0000-0000-0000-000000000007:5".to_owned(),
    ));
    assert_eq!(
        next_plan(&snapshot, &operation)
            .unwrap()
            .possible_data_losses
            .len(),
        1
    );
}

#[test]
fn a_rebuild_is_refused_without_a_certain_donor() {
    let alone = || {
        let mut snapshot = with_inconsistent_member();
        for ordinal in 0..2 {
            let status = &mut galera_state_mut(&mut snapshot, ordinal).status;
            (status.cluster_status, status.local_state) =
                (ClusterStatus::Disconnected, LocalState::Initialized);
        }
        snapshot
    };
    let without_donor = || {
        let mut snapshot = with_inconsistent_member();
        galera_state_mut(&mut snapshot, 0).status.local_state = LocalState::DonorDesynced;
        galera_state_mut(&mut snapshot, 1).status.local_state = LocalState::DonorDesynced;
        snapshot
    };
    let one_is_donor = || {
        let mut snapshot = with_inconsistent_member();
        galera_state_mut(&mut snapshot, 0).status.local_state = LocalState::DonorDesynced;
        snapshot
    };
    let another_away = || {
        let mut snapshot = with_inconsistent_member();
        make_unresponsive(&mut snapshot, 1);
        snapshot
    };

    for (name, snapshot, ordinal, code) in [
        ("no other member is primary", alone(), 2, "MDB726"),
        (
            "the winner of a split brain is not seen as one",
            split_brain_galera(),
            0,
            "MDB726",
        ),
        ("no history", zero_uuid_galera(), 2, "MDB726"),
        ("no other member is Synced", without_donor(), 2, "MDB726"),
        ("a transfer is under way", one_is_donor(), 2, "MDB727"),
        (
            "one that is needed while another is away",
            with_inconsistent_member(),
            0,
            "MDB727",
        ),
        (
            "the primary of a replicating set",
            healthy_replication(),
            0,
            "MDB802",
        ),
        ("no member", healthy_galera(), 7, "MDB710"),
    ] {
        assert_eq!(
            try_begin_rebuild(&rebuild_request(ordinal), &snapshot)
                .err()
                .as_deref(),
            Some(code),
            "{name}"
        );
    }

    let unknown = try_begin_rebuild(&rebuild_request(2), &another_away()).unwrap_err();
    assert!(
        unknown.contains("the state of db-1 is unknown"),
        "{unknown}"
    );
    assert!(
        try_begin_rebuild(&rebuild_request(2), &partitioned_galera()).is_ok(),
        "it is cut off, and the others are a majority"
    );

    let still_counted = recorded_galera(["three-n1", "three-n2", "-"]);
    assert_eq!(
        try_begin_rebuild(&rebuild_request(2), &still_counted)
            .err()
            .as_deref(),
        Some("MDB727"),
        "the others still count it"
    );
}

/// db-2 has transactions that a former primary (server_id 90) has sent to no other server.
#[test]
fn whatever_the_primary_lacks_is_a_loss_until_the_replica_has_stopped() {
    let diverge = |snapshot: &mut Snapshot| {
        let state = server_report_mut(snapshot, 2)
            .gtid_variables
            .binlog_state
            .to_string();
        server_report_mut(snapshot, 2).gtid_variables.binlog_state =
            format!("{state},0-90-9999").parse().unwrap();
    };
    let expected_loss = DataLossToken("db-2:0-90-9999".to_owned());
    let mut snapshot = healthy_replication();
    let mut operation = try_begin_rebuild(&rebuild_request(2), &snapshot).unwrap();

    diverge(&mut snapshot);
    assert_eq!(
        try_begin_rebuild(&rebuild_request(2), &snapshot),
        Err("MDB800".to_owned())
    );
    assert!(
        try_begin_rebuild(
            &RebuildRequest {
                accepted_loss: Some(expected_loss.clone()),
                ..rebuild_request(2)
            },
            &snapshot
        )
        .is_ok()
    );

    // They came while the copy was taken.
    operation.renewed().has_complete_donor_copy = true;
    assert_eq!(
        next_plan(&snapshot, &operation)
            .unwrap()
            .possible_data_losses,
        [expected_loss]
    );

    make_unresponsive(&mut snapshot, 0);
    assert_eq!(
        next_plan(&snapshot, &operation),
        Err("db-0 does not respond".to_owned())
    );
    assert_eq!(
        try_begin_rebuild(&rebuild_request(2), &snapshot),
        Err("MDB802".to_owned()),
        "what the primary has is unknown"
    );
}

#[test]
fn what_a_start_hook_writes_on_the_new_copy_is_examined_once() {
    let mut snapshot = healthy_replication();
    let mut operation = try_begin_rebuild(&rebuild_request(2), &snapshot).unwrap();
    operation.renewed().is_data_replaced = true;
    let done = Err("done".to_owned());

    let layout = &mut snapshot.target_workload_mut().pod_layout;
    layout.logged_sql_at_startup = Some("GRANT".to_owned());
    assert_eq!(next_plan(&snapshot, &operation), done);

    let replica = server_report_mut(&mut snapshot, 2);
    let (state, id) = (&replica.gtid_variables.binlog_state, replica.server_id);
    replica.gtid_variables.binlog_state = format!("{state},0-{id}-9999").parse().unwrap();
    let plan = next_plan(&snapshot, &operation).unwrap();
    assert_eq!(step_ids(&plan), ["clean the binary log of db-2"]);

    operation.renewed().has_handled_start_hook = true;
    assert_eq!(next_plan(&snapshot, &operation), done);
}

#[test]
fn the_loss_of_data_that_only_the_member_has_must_be_accepted() {
    let ahead = || {
        let mut snapshot = with_inconsistent_member();
        galera_state_mut(&mut snapshot, 2).status.last_committed = Some(900_000);
        snapshot
    };
    let foreign = || {
        let mut snapshot = with_inconsistent_member();
        let status = &mut galera_state_mut(&mut snapshot, 2).status;
        (status.local_state_uuid, status.last_committed) = (Uuid::from_u128(7), None);
        snapshot
    };

    let state_uuid = galera_state_mut(&mut healthy_galera(), 0)
        .status
        .cluster_state_uuid;
    for (snapshot, cause, expected_loss) in [
        (ahead(), "is ahead", format!("db-2:{state_uuid}:900000")),
        (
            foreign(),
            "another state UUID",
            format!("db-2:{}:unknown", Uuid::from_u128(7)),
        ),
        (
            split_brain_galera(),
            "of its own",
            "since-the-split".to_owned(),
        ),
    ] {
        let mut operation = try_begin_rebuild(&rebuild_request(2), &snapshot).unwrap();
        let Ok(Decision::Refuse(refusal)) = operation.decide_next(&snapshot) else {
            panic!("{expected_loss} is not refused")
        };
        assert_eq!(refusal.rule.code, "MDB728");
        assert!(refusal.summary.contains(cause), "{}", refusal.summary);
        assert_ne!(refusal.suggested_commands[0].verb(), Some(Verb::Abort));
        let named_loss = refusal.evidence[0]
            .strip_prefix("lost by a rebuild: ")
            .unwrap()
            .to_owned();
        assert!(named_loss.contains(&expected_loss), "{named_loss}");

        operation.rebuild().accepted_loss = Some(DataLossToken("db-2:of-another-time".to_owned()));
        assert_eq!(next_plan(&snapshot, &operation), Err("MDB728".to_owned()));
        operation.rebuild().accepted_loss = Some(DataLossToken(named_loss.clone()));
        assert_eq!(
            next_plan(&snapshot, &operation)
                .unwrap()
                .possible_data_losses,
            [DataLossToken(named_loss)]
        );
    }
}

#[test]
fn a_member_that_bootstraps_a_cluster_of_its_own_is_stopped_at_once() {
    let mut snapshot = healthy_galera();
    let mut operation = try_begin_rebuild(&rebuild_request(2), &snapshot).unwrap();
    operation.rebuild().is_galera_position_removed = true;
    snapshot
        .members
        .get_mut(&Ordinal::new(2))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .uid = "another".to_owned();

    let own_uuid = galera_state_mut(&mut snapshot, 2).status.gcomm_uuid;
    for ordinal in 0..2 {
        galera_state_mut(&mut snapshot, ordinal)
            .last_primary_view_members
            .retain(|row| Some(row.uuid) != own_uuid);
    }
    let apart = galera_state_mut(&mut snapshot, 2);
    apart
        .last_primary_view_members
        .retain(|row| Some(row.uuid) == own_uuid);
    apart.status.incoming_addresses.truncate(1);

    let plan = next_plan(&snapshot, &operation).unwrap();
    assert!(
        plan.steps[0].is_emergency && matches!(plan.steps[0].action, Action::DeletePods { .. }),
        "{plan:?}"
    );

    operation.split_brain_stop_step_id = Some(plan.steps[0].id.clone());
    let Ok(Decision::Refuse(refusal)) = operation.decide_next(&snapshot) else {
        panic!("it continues")
    };
    assert_eq!(refusal.rule.code, "MDB717");
}

#[test]
fn writes_without_a_binary_log_are_saved_by_a_whole_backup() {
    let mut snapshot = healthy_replication();
    server_report_mut(&mut snapshot, 2).gtid_variables =
        model::testing::gtid_variables("", "0-0-9999");
    server_report_mut(&mut snapshot, 2).channels.clear();
    let refusal = super::replica_checks::copy_obstacle_refusal(
        &rebuild_request(2),
        &snapshot,
        Ordinal::new(2),
        Ordinal::new(0),
    )
    .unwrap();
    assert_eq!(
        refusal.suggested_commands[0],
        diagnose::report::command::NextCommand::plugin(
            "backup create db --from db-2 --to db-2.sql"
        )
    );
}
