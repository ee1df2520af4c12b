//! The rows of the fault matrix, and the recovery route for each.

use uuid::Uuid;

use model::fact::{Fact, Why};
use model::galera::grastate::Grastate;
use model::galera::gvwstate::Gvwstate;
use model::galera::position::GaleraPosition;
use model::galera::recovered::{RecoveredBy, RecoveredPosition};
use model::kubernetes::{ContainerState, ContainerTermination, NodeReady};
use model::testing::{
    healthy_galera, healthy_replication, make_unresponsive, noon, partitioned_galera,
    recorded_galera, server_report_mut, split_brain_galera, zero_uuid_galera,
};
use model::volumes::disk::{DataDirState, ServerProcess, StateFile};

use crate::galera::bootstrap_election::ElectionOutcome;
use crate::report::rules::{galera as rule, kubernetes};
use crate::verdict::tests::galera::{
    crash_all_members, crash_last_member, make_all_non_primary, make_disconnected,
    make_inconsistent, make_non_primary, remove_from_views, restart_after_kill, start_sst,
    wait_for_unscheduled_member,
};

use super::death::ServerDownProof;
use super::*;

const STATE_UUID: Uuid = uuid::uuid!("2ec812f1-e4f6-11f1-ad8a-7a5c33de3170");

/// A data directory after a clean stop at `seqno`, or after a kill if that is `None`.
fn data_directory(seqno: Option<u64>) -> DataDirState {
    let snapshot = healthy_galera();
    let Fact::Known(mut disk) = snapshot.members[&Ordinal::new(0)].data_dir.clone() else {
        panic!("files")
    };
    let state = Grastate {
        version: Some("2.1".to_owned()),
        uuid: STATE_UUID,
        seqno,
        safe_to_bootstrap: Some(false),
    };
    disk.grastate = StateFile::Parsed(state);
    disk.process = ServerProcess::NotRunning;
    if seqno.is_some() {
        disk.gvwstate = StateFile::Absent;
    }
    disk
}

fn recovered_at(seqno: u64) -> RecoveredPosition {
    let position = GaleraPosition {
        uuid: STATE_UUID,
        seqno: Some(seqno),
        gtid: None,
    };
    RecoveredPosition {
        recovered_by: RecoveredBy::HelperPod,
        position: Fact::Known(position),
    }
}

#[test]
fn all_members_keep_the_state_uuid_and_their_recovered_positions() {
    let snapshot = healthy_galera();
    let files: BTreeMap<Ordinal, DataDirState> = (0..3)
        .map(|ordinal| (Ordinal::new(ordinal), data_directory(None)))
        .collect();
    let unrecovered = elect_among_stopped_members(&snapshot, &files, &BTreeMap::new());
    assert_eq!(unrecovered.members_needing_position_recovery().len(), 3);
    assert_eq!(
        plan_grastate_changes(Ordinal::new(1), &unrecovered, &files),
        BTreeMap::new(),
        "no position, nothing to write"
    );

    let positions: BTreeMap<Ordinal, RecoveredPosition> = [(0, 57), (1, 60), (2, 58)]
        .map(|(ordinal, seqno)| (Ordinal::new(ordinal), recovered_at(seqno)))
        .into();
    let election = elect_among_stopped_members(&snapshot, &files, &positions);
    assert!(
        matches!(
            election.outcome,
            ElectionOutcome::Elected {
                ordinal, .. } if ordinal == Ordinal::new(1)
        ),
        "{:?}",
        election.outcome
    );

    let written: Vec<(u32, Option<u64>, Option<bool>)> =
        plan_grastate_changes(Ordinal::new(1), &election, &files)
            .into_iter()
            .map(|(ordinal, change)| {
                let after = change.after.unwrap();
                assert_eq!(
                    (after.uuid, change.before),
                    (STATE_UUID, files[&ordinal].grastate.parsed().cloned())
                );
                (ordinal.number(), after.seqno, after.safe_to_bootstrap)
            })
            .collect();
    assert_eq!(
        written,
        [
            (0, Some(57), Some(false)),
            (1, Some(60), Some(true)),
            (2, Some(58), Some(false))
        ]
    );
}

#[test]
fn after_a_clean_stop_only_safe_to_bootstrap_is_written() {
    let snapshot = healthy_galera();
    let mut files: BTreeMap<Ordinal, DataDirState> = [(0, 58), (1, 57), (2, 56)]
        .map(|(ordinal, seqno)| (Ordinal::new(ordinal), data_directory(Some(seqno))))
        .into();
    let election = elect_among_stopped_members(&snapshot, &files, &BTreeMap::new());
    assert_eq!(
        plan_grastate_changes(Ordinal::new(0), &election, &files)
            .into_keys()
            .collect::<Vec<_>>(),
        [Ordinal::new(0)]
    );

    let StateFile::Parsed(state) = &mut files.get_mut(&Ordinal::new(0)).unwrap().grastate else {
        panic!("parsed")
    };
    state.safe_to_bootstrap = Some(true);
    let election = elect_among_stopped_members(&snapshot, &files, &BTreeMap::new());
    assert_eq!(
        plan_grastate_changes(Ordinal::new(0), &election, &files),
        BTreeMap::new()
    );
}

#[test]
fn the_last_member_of_a_second_cluster_loses_its_bootstrap_flag() {
    let (kept, other) = (Ordinal::new(0), Ordinal::new(1));
    let mut files = BTreeMap::from([kept, other].map(|it| (it, data_directory(Some(57)))));
    let StateFile::Parsed(state) = &mut files.get_mut(&other).unwrap().grastate else {
        panic!("parsed")
    };
    (state.uuid, state.safe_to_bootstrap) = (Uuid::max(), Some(true));
    let election = elect_among_stopped_members(&healthy_galera(), &files, &BTreeMap::new());

    let changes = plan_grastate_changes(kept, &election, &files);
    let after = changes[&other].after.as_ref().unwrap();
    assert_eq!(
        (after.uuid, after.safe_to_bootstrap),
        (Uuid::max(), Some(false))
    );
}

/// A joiner that is ahead of its group would abort, or continue with rows that no other member has.
#[test]
fn a_member_ahead_of_the_chosen_bootstrap_node_takes_an_sst() {
    let snapshot = healthy_galera();
    let files: BTreeMap<Ordinal, DataDirState> = [(0, 58), (1, 57), (2, 57)]
        .map(|(ordinal, seqno)| (Ordinal::new(ordinal), data_directory(Some(seqno))))
        .into();
    let election = elect_among_stopped_members(&snapshot, &files, &BTreeMap::new());
    let written: Vec<(u32, Uuid, Option<u64>)> =
        plan_grastate_changes(Ordinal::new(1), &election, &files)
            .into_iter()
            .map(|(ordinal, change)| (ordinal.number(), change.after.unwrap()))
            .map(|(ordinal, after)| (ordinal, after.uuid, after.seqno))
            .collect();
    assert_eq!(written, [(0, Uuid::nil(), None), (1, STATE_UUID, Some(57))]);
}

/// A user ran `pc.bootstrap` on the member that was behind: its write sets and the group's have the
/// same numbers (safety A9).
#[test]
fn a_member_that_was_primary_apart_from_the_bootstrap_node_takes_an_sst() {
    let snapshot = healthy_galera();
    let mut files: BTreeMap<Ordinal, DataDirState> = [(0, 58), (1, 58), (2, 56)]
        .map(|(ordinal, seqno)| (Ordinal::new(ordinal), data_directory(Some(seqno))))
        .into();
    let StateFile::Parsed(state) = &mut files.get_mut(&Ordinal::new(2)).unwrap().grastate else {
        panic!("parsed")
    };
    state.safe_to_bootstrap = Some(true);

    let election = elect_among_stopped_members(&snapshot, &files, &BTreeMap::new());
    assert!(
        matches!(
            election.outcome,
            ElectionOutcome::Elected {
                ordinal, .. } if ordinal == Ordinal::new(0)
        ),
        "{:?}",
        election.outcome
    );

    let written = plan_grastate_changes(Ordinal::new(0), &election, &files);
    let diverged = written[&Ordinal::new(2)].after.as_ref().unwrap();
    assert_eq!(
        (diverged.uuid, diverged.seqno, diverged.safe_to_bootstrap),
        (Uuid::nil(), None, Some(false))
    );
    assert!(!written.contains_key(&Ordinal::new(1)));

    // Another member that is behind may have been in the same component.
    files.insert(Ordinal::new(1), data_directory(Some(57)));
    let election = elect_among_stopped_members(&snapshot, &files, &BTreeMap::new());
    assert_eq!(
        plan_grastate_changes(Ordinal::new(0), &election, &files)[&Ordinal::new(1)]
            .after
            .as_ref()
            .unwrap()
            .seqno,
        None
    );

    let position_of = |ordinal: u32| {
        election.candidates[&Ordinal::new(ordinal)]
            .known_position()
            .unwrap()
    };
    assert_eq!(
        possibly_diverged_members(position_of(0), &election, &files),
        [Ordinal::new(2)].into()
    );
    // No member is behind it: it was the last of the same component.
    assert_eq!(
        possibly_diverged_members(position_of(2), &election, &files),
        [].into()
    );

    // After a kill, the saved view counts, and not the flag.
    let view = |members: u8| Gvwstate {
        my_uuid: Uuid::from_u128(7),
        view_uuid: Uuid::from_u128(7),
        view_number: 3,
        is_bootstrap_view: true,
        segments_by_member: (0..members)
            .map(|member| (Uuid::from_u128(7 + u128::from(member)), 0))
            .collect(),
    };
    files.get_mut(&Ordinal::new(2)).unwrap().gvwstate = StateFile::Parsed(view(3));
    assert_eq!(
        possibly_diverged_members(position_of(0), &election, &files),
        [].into()
    );
    files.get_mut(&Ordinal::new(2)).unwrap().gvwstate = StateFile::Parsed(view(1));
    assert_eq!(
        possibly_diverged_members(position_of(0), &election, &files),
        [Ordinal::new(2)].into()
    );
}

#[test]
fn untrusted_directories_are_not_written_to() {
    let snapshot = healthy_galera();
    let mut files: BTreeMap<Ordinal, DataDirState> = [(0, 58), (1, 57), (2, 56)]
        .map(|(ordinal, seqno)| (Ordinal::new(ordinal), data_directory(Some(seqno))))
        .into();
    files.get_mut(&Ordinal::new(2)).unwrap().sst_marker_files = vec!["sst_in_progress".to_owned()];
    files.get_mut(&Ordinal::new(1)).unwrap().grastate = StateFile::Empty;
    let positions: BTreeMap<Ordinal, RecoveredPosition> = [(1, 58), (2, 58)]
        .map(|(ordinal, seqno)| (Ordinal::new(ordinal), recovered_at(seqno)))
        .into();

    let election = elect_among_stopped_members(&snapshot, &files, &positions);
    assert!(
        matches!(
            election.outcome,
            ElectionOutcome::Elected {
                ordinal, .. } if ordinal == Ordinal::new(0)
        ),
        "A3: {:?}",
        election.outcome
    );
    assert_eq!(
        plan_grastate_changes(Ordinal::new(0), &election, &files)
            .into_keys()
            .collect::<Vec<_>>(),
        [Ordinal::new(0)]
    );
}

fn bootstrap_route(alive: &[u32]) -> RecoveryStrategy {
    RecoveryStrategy::Bootstrap {
        running_members: alive.iter().copied().map(Ordinal::new).collect(),
    }
}

fn refusal_code(snapshot: &Snapshot) -> &'static str {
    match choose_recovery_strategy(snapshot) {
        RecoveryStrategy::Refused(finding) => finding.rule.code,
        other => panic!("{other:?}"),
    }
}

fn wait_reason(snapshot: &Snapshot) -> String {
    match choose_recovery_strategy(snapshot) {
        RecoveryStrategy::Wait { reason, .. } => reason,
        other => panic!("{other:?}"),
    }
}

/// Makes the kubelet report that the container of this member has ended.
fn terminate_container(snapshot: &mut Snapshot, ordinal: u32) {
    let member = snapshot.members.get_mut(&Ordinal::new(ordinal)).unwrap();
    let end = ContainerTermination {
        exit_code: 137,
        signal: None,
        reason: "Error".to_owned(),
        started_at: None,
        finished_at: Some(noon()),
    };
    member.pod.as_mut().unwrap().containers[0].state = ContainerState::Terminated(end);
    member.server = Fact::Unknown(Why::NotRunning("the container has ended".to_owned()));
    member.data_dir = Fact::Unknown(Why::NotRunning("the container has ended".to_owned()));
}

#[test]
fn a_healthy_cluster_needs_no_recovery() {
    assert_eq!(
        choose_recovery_strategy(&healthy_galera()),
        RecoveryStrategy::NotNeeded
    );
}

#[test]
fn a_member_that_can_return_by_itself_is_waited_for() {
    let mut killed = healthy_galera();
    restart_after_kill(&mut killed, 1);
    assert!(
        wait_reason(&killed).contains("db-1"),
        "{}",
        wait_reason(&killed)
    );

    let mut copied = healthy_galera();
    start_sst(&mut copied, 2);
    assert_eq!(wait_reason(&copied), "db-2 is joining and receives data");
    assert!(wait_reason(&partitioned_galera()).contains("db-2 cannot reach the primary component"));

    let mut moving = healthy_galera();
    model::testing::galera_state_mut(&mut moving, 1)
        .status
        .evs_state = Some("GATHER".to_owned());
    assert!(wait_reason(&moving).contains("renegotiated"));
}

#[test]
fn a_member_that_has_left_for_good_needs_an_sst() {
    let mut snapshot = healthy_galera();
    make_disconnected(&mut snapshot, 2);
    let RecoveryStrategy::RebuildMembers(members) = choose_recovery_strategy(&snapshot) else {
        panic!("{:?}", choose_recovery_strategy(&snapshot))
    };
    assert_eq!(
        members.keys().copied().collect::<Vec<_>>(),
        [Ordinal::new(2)]
    );

    let mut snapshot = healthy_galera();
    make_inconsistent(&mut snapshot, 1);
    assert!(
        matches!(choose_recovery_strategy(&snapshot), RecoveryStrategy::RebuildMembers(members) if members[&Ordinal::new(1)].contains("voted out"))
    );
}

#[test]
fn a_crash_loop_that_the_data_does_not_explain_is_refused() {
    let mut snapshot = healthy_galera();
    crash_last_member(&mut snapshot);
    assert_eq!(refusal_code(&snapshot), kubernetes::CRASH_LOOP.code);
}

#[test]
fn a_cluster_without_a_running_member_is_bootstrapped_from_the_files() {
    let mut snapshot = healthy_galera();
    crash_all_members(&mut snapshot);
    assert_eq!(choose_recovery_strategy(&snapshot), bootstrap_route(&[]));

    // With saved views they may form a component by themselves, with a zero UUID and rows that were
    // never compared.
    let mut snapshot = healthy_galera();
    (0..3).for_each(|ordinal| restart_after_kill(&mut snapshot, ordinal));
    assert_eq!(choose_recovery_strategy(&snapshot), bootstrap_route(&[]));

    let mut snapshot = healthy_galera();
    wait_for_unscheduled_member(&mut snapshot);
    assert_eq!(choose_recovery_strategy(&snapshot), bootstrap_route(&[]));
}

#[test]
fn no_member_is_bootstrapped_while_another_server_may_be_primary() {
    let mut snapshot = healthy_galera();
    crash_all_members(&mut snapshot);
    make_unresponsive(&mut snapshot, 1);
    snapshot
        .members
        .get_mut(&Ordinal::new(1))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .containers[0]
        .last_termination = None;
    assert_eq!(refusal_code(&snapshot), rule::PRIMARY_UNCERTAIN.code, "A1");

    let mut snapshot = healthy_galera();
    make_all_non_primary(&mut snapshot);
    make_unresponsive(&mut snapshot, 2);
    assert_eq!(refusal_code(&snapshot), rule::PRIMARY_UNCERTAIN.code);
}

#[test]
fn a_component_without_quorum_is_bootstrapped_only_if_the_others_are_proven_dead() {
    let alone = || {
        let mut snapshot = healthy_galera();
        (0..2).for_each(|ordinal| terminate_container(&mut snapshot, ordinal));
        make_non_primary(&mut snapshot, 2);
        remove_from_views(&mut snapshot, 0);
        remove_from_views(&mut snapshot, 1);
        model::testing::galera_state_mut(&mut snapshot, 2)
            .status
            .incoming_addresses
            .truncate(1);
        snapshot
    };

    let snapshot = alone();
    assert_eq!(
        choose_recovery_strategy(&snapshot),
        bootstrap_route(&[2]),
        "the dead members may have continued without it"
    );

    let mut unresponsive = alone();
    let Fact::Known(nodes) = &mut unresponsive.objects.nodes else {
        panic!("nodes")
    };
    nodes[1].readiness = NodeReady::Unresponsive { since: None };
    assert!(
        wait_reason(&unresponsive).contains("when db-1 is back"),
        "a node that does not respond may run (F1): {}",
        wait_reason(&unresponsive)
    );

    let mut gone = alone();
    let Fact::Known(nodes) = &mut gone.objects.nodes else {
        panic!("nodes")
    };
    nodes.remove(1);
    assert_eq!(
        (
            choose_recovery_strategy(&gone),
            find_server_down_proof(&gone, Ordinal::new(1))
        ),
        (
            bootstrap_route(&[2]),
            Some(ServerDownProof::NodeGone("node-1".to_owned()))
        )
    );

    // Kubernetes has deleted the pod of that node, and the next one waits for the local volume.
    let mut pending = gone.clone();
    let pod = pending
        .members
        .get_mut(&Ordinal::new(1))
        .unwrap()
        .pod
        .as_mut()
        .unwrap();
    (pod.node, pod.claim_names) = (None, vec!["data-db-1".to_owned()]);
    assert_eq!(find_server_down_proof(&pending, Ordinal::new(1)), None);
    let Fact::Known(claims) = &mut pending.objects.claims else {
        panic!("claims")
    };
    (claims[1].name, claims[1].is_node_local) = ("data-db-1".to_owned(), Some(true));
    claims[1].selected_node = Some("node-1".to_owned());
    assert_eq!(
        find_server_down_proof(&pending, Ordinal::new(1)),
        find_server_down_proof(&gone, Ordinal::new(1))
    );

    let mut marked = alone();
    let Fact::Known(nodes) = &mut marked.objects.nodes else {
        panic!("nodes")
    };
    nodes[1].readiness = NodeReady::Unresponsive { since: None };
    nodes[1]
        .taints
        .push("node.kubernetes.io/out-of-service=nodeshutdown:NoExecute".to_owned());
    assert_eq!(
        (
            choose_recovery_strategy(&marked),
            find_server_down_proof(&marked, Ordinal::new(1))
        ),
        (
            bootstrap_route(&[2]),
            Some(ServerDownProof::NodeOutOfService("node-1".to_owned()))
        )
    );

    let mut forced = alone();
    forced.members.get_mut(&Ordinal::new(0)).unwrap().pod = None;
    assert!(
        wait_reason(&forced).contains("db-0"),
        "a pod deleted by force may run on: {}",
        wait_reason(&forced)
    );

    let mut hidden = alone();
    hidden.objects.nodes = Fact::Unknown(Why::Forbidden("list nodes".to_owned()));
    assert!(
        wait_reason(&hidden).contains("db-0, db-1"),
        "{}",
        wait_reason(&hidden)
    );
}

#[test]
fn two_components_without_quorum_wait_for_each_other() {
    let mut snapshot = recorded_galera(["cut-10s-n1", "cut-10s-n2", "cut-10s-n3"]);
    (0..3).for_each(|ordinal| make_non_primary(&mut snapshot, ordinal));
    assert!(
        matches!(
            choose_recovery_strategy(&snapshot),
            RecoveryStrategy::Wait { .. }
        ),
        "{:?}",
        choose_recovery_strategy(&snapshot)
    );
}

#[test]
fn a_split_brain_a_zero_uuid_and_servers_without_galera_are_refused() {
    assert_eq!(refusal_code(&split_brain_galera()), rule::SPLIT_BRAIN.code);
    assert_eq!(refusal_code(&zero_uuid_galera()), rule::ZERO_UUID.code);
    assert_eq!(
        refusal_code(&healthy_replication()),
        rule::WITHOUT_GALERA.code
    );
    let mut snapshot = healthy_galera();
    server_report_mut(&mut snapshot, 1).galera = None;
    assert_eq!(refusal_code(&snapshot), rule::WITHOUT_GALERA.code);
}

/// Covers every combination of three members that are healthy, killed, in a transfer, non-Primary,
/// ended, not responding or without a pod.
#[test]
fn a_bootstrap_is_never_the_route_beside_a_server_that_is_or_may_be_primary() {
    for mixture in 0..7_u32.pow(3) {
        let states = [mixture % 7, mixture / 7 % 7, mixture / 49];
        let mut snapshot = healthy_galera();
        for (ordinal, state) in (0..).zip(states) {
            match state {
                1 => restart_after_kill(&mut snapshot, ordinal),
                2 => start_sst(&mut snapshot, ordinal),
                3 => make_non_primary(&mut snapshot, ordinal),
                4 => terminate_container(&mut snapshot, ordinal),
                5 => make_unresponsive(&mut snapshot, ordinal),
                6 => {
                    terminate_container(&mut snapshot, ordinal);
                    snapshot
                        .members
                        .get_mut(&Ordinal::new(ordinal))
                        .unwrap()
                        .pod = None;
                }
                _ => {}
            }
        }

        match choose_recovery_strategy(&snapshot) {
            RecoveryStrategy::Bootstrap { running_members } => {
                assert!(
                    !states.iter().any(|state| matches!(state, 0 | 5)),
                    "{states:?}"
                );
                assert_eq!(
                    running_members.len(),
                    states.iter().filter(|state| **state == 3).count(),
                    "{states:?}"
                );
            }
            RecoveryStrategy::NotNeeded => assert_eq!(states, [0; 3]),
            RecoveryStrategy::Wait { reason, .. } => assert!(!reason.is_empty(), "{states:?}"),
            RecoveryStrategy::RebuildMembers(members) => assert!(!members.is_empty()),
            RecoveryStrategy::Refused(finding) => assert!(!finding.summary.is_empty()),
        }
    }
}
