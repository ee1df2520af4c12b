//! The cases of the fault matrix, as tables.

mod evidence;
mod properties;

use std::time::Duration;

use model::fact::Fact;
use model::galera::position::GaleraPosition;
use model::galera::recovered::RecoveredBy;
use model::galera::stored_view::StoredView;
use model::kubernetes::UpdateStrategy;
use model::testing::{
    fixture, healthy_galera, make_unresponsive, member_files_mut, partitioned_galera,
    split_brain_galera, test_stateful_set, zero_uuid_galera,
};
use model::volumes::disk::{ServerProcess, StateFile};

use super::*;

const STATE_UUID: &str = "2ec812f1-e4f6-11f1-ad8a-7a5c33de3170";
const OTHER_STATE_UUID: &str = "650ade90-e4f7-11f1-9ccc-d3c02d18f50e";

/// A cluster of three members without pods that were stopped cleanly, each with the given
/// `grastate.dat`.
fn stopped_cluster(grastates: [&str; 3]) -> Snapshot {
    let mut snapshot = healthy_galera();
    for (ordinal, text) in (0..).zip(grastates) {
        let disk = member_files_mut(&mut snapshot, ordinal);
        disk.process = ServerProcess::NotRunning;
        disk.gvwstate = StateFile::Absent;
        disk.grastate = StateFile::from_bytes(
            Some(text.as_bytes()),
            model::galera::grastate::Grastate::parse,
        );
        let member = snapshot.members.get_mut(&Ordinal::new(ordinal)).unwrap();
        member.pod = None;
        member.server = Fact::Unknown(Why::NotRunning(format!("there is no pod db-{ordinal}")));
    }
    snapshot
}

fn grastate_text(uuid: &str, seqno: i64, safe: u8) -> String {
    format!(
        "# GALERA saved state\nversion: 2.1\nuuid:    {uuid}\nseqno:   {seqno}\nsafe_to_bootstrap: {safe}\n"
    )
}

fn killed_cluster() -> Snapshot {
    let text = grastate_text(STATE_UUID, -1, 0);
    stopped_cluster([&text, &text, &text])
}

fn recovered_positions(positions: [Option<&str>; 3]) -> BTreeMap<Ordinal, RecoveredPosition> {
    let recovered_at = |text: &str| RecoveredPosition {
        recovered_by: RecoveredBy::HelperPod,
        position: Fact::Known(GaleraPosition::parse(text).unwrap()),
    };
    (0..)
        .zip(positions)
        .filter_map(|(ordinal, text)| Some((Ordinal::new(ordinal), recovered_at(text?))))
        .collect()
}

fn no_recoveries() -> BTreeMap<Ordinal, RecoveredPosition> {
    BTreeMap::new()
}

fn ordinals(numbers: &[u32]) -> BTreeSet<Ordinal> {
    numbers.iter().copied().map(Ordinal::new).collect()
}

fn elected(ordinal: u32, tied: &[u32]) -> ElectionOutcome {
    ElectionOutcome::Elected {
        ordinal: Ordinal::new(ordinal),
        tied_members: ordinals(tied),
    }
}

fn make_files_unreadable(snapshot: &mut Snapshot, ordinal: u32) -> Why {
    let why = Why::NotRunning("container mariadb waits: CrashLoopBackOff".to_owned());
    snapshot
        .members
        .get_mut(&Ordinal::new(ordinal))
        .unwrap()
        .data_dir = Fact::Unknown(why.clone());
    why
}

#[test]
fn a_clean_stop_in_order_elects_the_last_to_leave() {
    let snapshot = stopped_cluster([
        fixture!("galera-10.11/e1-clean-stop-order-3-2-1-n1-grastate.dat"),
        fixture!("galera-10.11/e1-clean-stop-order-3-2-1-n2-grastate.dat"),
        fixture!("galera-10.11/e1-clean-stop-order-3-2-1-n3-grastate.dat"),
    ]);
    let election = elect_bootstrap_node(&snapshot, &no_recoveries());
    assert_eq!(election.outcome, elected(0, &[]));
    assert_eq!(
        election.operator_choice,
        OperatorBootstrapChoice::BySafeToBootstrap(Ordinal::new(0))
    );
    let losses = &election.candidates[&Ordinal::new(2)].data_lost_if_elected;
    assert_eq!(
        *losses,
        [BootstrapDataLoss::WriteSets {
            members: ordinals(&[0, 1]),
            first_seqno: 57,
            last_seqno: 58
        }]
    );
}

#[test]
fn a_clean_stop_at_the_same_moment_is_a_tie() {
    let snapshot = stopped_cluster([
        fixture!("galera-10.11/e20-simultaneous-sigterm-all3-n1-grastate.dat"),
        fixture!("galera-10.11/e20-simultaneous-sigterm-all3-n2-grastate.dat"),
        fixture!("galera-10.11/e20-simultaneous-sigterm-all3-n3-grastate.dat"),
    ]);
    let election = elect_bootstrap_node(&snapshot, &no_recoveries());
    assert_eq!(election.outcome, elected(0, &[1, 2]));
    // Among equals, the operator takes the highest ordinal.
    assert!(
        matches!(
            election.operator_choice,
            OperatorBootstrapChoice::BySeqno {
                ordinal, .. } if ordinal == Ordinal::new(2)
        ),
        "{:?}",
        election.operator_choice
    );
}

#[test]
fn after_a_crash_positions_must_be_recovered_and_then_the_furthest_is_elected() {
    let snapshot = killed_cluster();
    let election = elect_bootstrap_node(&snapshot, &no_recoveries());
    assert_eq!(
        election.outcome,
        ElectionOutcome::Refused(vec![NoElectionReason::PositionUnknown(ordinals(&[
            0, 1, 2
        ]))])
    );
    assert_eq!(
        election.members_needing_position_recovery(),
        ordinals(&[0, 1, 2])
    );

    let position_at = |seqno: u64| format!("{STATE_UUID}:{seqno}");
    let low = position_at(2386);
    let high = position_at(2392);
    let some = recovered_positions([Some(&low), None, Some(&low)]);
    assert_eq!(
        elect_bootstrap_node(&snapshot, &some).members_needing_position_recovery(),
        ordinals(&[1])
    );

    let all = elect_bootstrap_node(
        &snapshot,
        &recovered_positions([Some(&low), Some(&high), Some(&low)]),
    );
    assert_eq!(all.outcome, elected(1, &[]));
    assert_eq!(
        all.candidates[&Ordinal::new(0)].data_lost_if_elected,
        [BootstrapDataLoss::WriteSets {
            members: ordinals(&[1]),
            first_seqno: 2387,
            last_seqno: 2392
        }]
    );
    assert!(all.members_needing_position_recovery().is_empty());
}

#[test]
fn a_saved_seqno_is_not_trusted_while_gvwstate_exists() {
    // Experiment V8: the provider of one member was paused when all were killed.
    let mut snapshot = stopped_cluster([
        &grastate_text(STATE_UUID, -1, 0),
        &grastate_text(STATE_UUID, 9, 0),
        &grastate_text(STATE_UUID, -1, 0),
    ]);
    for ordinal in 0..3 {
        member_files_mut(&mut snapshot, ordinal).gvwstate = StateFile::Empty;
    }
    assert_eq!(
        elect_bootstrap_node(&snapshot, &no_recoveries()).outcome,
        ElectionOutcome::Refused(vec![NoElectionReason::PositionUnknown(ordinals(&[
            0, 1, 2
        ]))])
    );

    let low = format!("{STATE_UUID}:9");
    let high = format!("{STATE_UUID}:13");
    assert_eq!(
        elect_bootstrap_node(
            &snapshot,
            &recovered_positions([Some(&high), Some(&low), Some(&high)])
        )
        .outcome,
        elected(0, &[2])
    );
}

#[test]
fn an_incomplete_copy_is_never_elected_and_never_blocks_an_election() {
    let full = format!("{STATE_UUID}:18");
    for mark in 0..3 {
        let mut snapshot = killed_cluster();
        match mark {
            0 => {
                member_files_mut(&mut snapshot, 2).sst_marker_files =
                    vec!["sst_in_progress".to_owned()];
            }
            1 => member_files_mut(&mut snapshot, 2).grastate = StateFile::Empty,
            _ => member_files_mut(&mut snapshot, 2).has_mysql_schema = false,
        }
        let election = elect_bootstrap_node(
            &snapshot,
            &recovered_positions([Some(&full), Some(&full), None]),
        );
        assert_eq!(election.outcome, elected(0, &[1]), "{mark}");
        assert_eq!(
            election.candidates[&Ordinal::new(2)].data_lost_if_elected,
            []
        );
        assert!(
            !elect_bootstrap_node(&snapshot, &no_recoveries())
                .members_needing_position_recovery()
                .contains(&Ordinal::new(2))
        );
    }
}

/// An older journal may still list `wsrep_sst.pid` as a transfer marker.
#[test]
fn a_killed_donor_is_not_an_incomplete_copy() {
    let full = format!("{STATE_UUID}:18");
    let mut snapshot = killed_cluster();
    member_files_mut(&mut snapshot, 0).sst_marker_files = vec!["wsrep_sst.pid".to_owned()];
    assert_eq!(
        elect_bootstrap_node(&snapshot, &recovered_positions([Some(&full), None, None])).candidates
            [&Ordinal::new(0)]
            .eligibility,
        BootstrapEligibility::Eligible
    );
}

#[test]
fn an_incomplete_copy_is_not_elected_even_if_all_others_are_unreadable() {
    let mut snapshot = killed_cluster();
    member_files_mut(&mut snapshot, 2).sst_marker_files = vec![".sst".to_owned()];
    let whys = [0, 1].map(|ordinal| {
        (
            Ordinal::new(ordinal),
            make_files_unreadable(&mut snapshot, ordinal),
        )
    });
    let position = format!("{STATE_UUID}:18");
    let election = elect_bootstrap_node(
        &snapshot,
        &recovered_positions([None, None, Some(&position)]),
    );
    assert_eq!(
        election.outcome,
        ElectionOutcome::Refused(vec![NoElectionReason::DataDirsUnreadable(BTreeMap::from(
            whys
        ))])
    );
    assert!(!election.are_all_files_read());
}

#[test]
fn a_failed_bootstrap_founds_no_history() {
    let mut snapshot = stopped_cluster([
        &grastate_text(STATE_UUID, 56, 0),
        &grastate_text(STATE_UUID, 57, 0),
        &grastate_text(OTHER_STATE_UUID, -1, 1),
    ]);
    let files = BTreeMap::from_iter((0..3).map(|it| {
        (
            Ordinal::new(it),
            member_files_mut(&mut snapshot, it).clone(),
        )
    }));
    let outcome = |uuid, seqno| {
        let recovered = recovered_positions([None, None, Some(&format!("{uuid}:{seqno}"))]);
        elect_from_files(&snapshot, &files, &BTreeMap::new(), &recovered).outcome
    };
    assert_eq!(outcome(STATE_UUID, 58), elected(2, &[]));
    assert!(matches!(
        outcome(STATE_UUID, 56),
        ElectionOutcome::Refused(_)
    ));
    assert!(matches!(
        outcome(OTHER_STATE_UUID, 58),
        ElectionOutcome::Refused(_)
    ));
}

#[test]
fn different_state_uuids_prevent_an_election() {
    let snapshot = stopped_cluster([
        &grastate_text(STATE_UUID, 58, 1),
        &grastate_text(STATE_UUID, 57, 0),
        &grastate_text(OTHER_STATE_UUID, 90_000, 0),
    ]);

    let election = elect_bootstrap_node(&snapshot, &no_recoveries());
    let by_uuid = [
        (STATE_UUID, ordinals(&[0, 1])),
        (OTHER_STATE_UUID, ordinals(&[2])),
    ];
    let by_uuid = by_uuid
        .into_iter()
        .map(|(uuid, members)| (uuid.parse().unwrap(), members))
        .collect();
    assert_eq!(
        election.outcome,
        ElectionOutcome::Refused(vec![NoElectionReason::SeveralStateUuids(by_uuid)])
    );

    let other = OTHER_STATE_UUID.parse().unwrap();
    assert_eq!(
        election.candidates[&Ordinal::new(0)].data_lost_if_elected,
        [BootstrapDataLoss::OtherStateUuid {
            uuid: other,
            members: ordinals(&[2])
        }]
    );

    // Without `safe_to_bootstrap: 1` in any file, the operator would choose the directory with the
    // other state UUID.
    let snapshot = stopped_cluster([
        &grastate_text(STATE_UUID, 58, 0),
        &grastate_text(STATE_UUID, 57, 0),
        &grastate_text(OTHER_STATE_UUID, 90_000, 0),
    ]);
    assert_eq!(
        elect_bootstrap_node(&snapshot, &no_recoveries()).operator_choice,
        OperatorBootstrapChoice::BySeqno {
            ordinal: Ordinal::new(2),
            seqno: 90_000
        }
    );
}

#[test]
fn unreadable_files_or_unknown_volumes_prevent_an_election() {
    let mut snapshot = stopped_cluster([
        &grastate_text(STATE_UUID, 58, 1),
        &grastate_text(STATE_UUID, 57, 0),
        &grastate_text(STATE_UUID, 56, 0),
    ]);
    let why = make_files_unreadable(&mut snapshot, 1);
    assert_eq!(
        elect_bootstrap_node(&snapshot, &no_recoveries()).outcome,
        ElectionOutcome::Refused(vec![NoElectionReason::DataDirsUnreadable(BTreeMap::from(
            [(Ordinal::new(1), why)]
        ))])
    );

    let mut snapshot = stopped_cluster([
        &grastate_text(STATE_UUID, 58, 1),
        &grastate_text(STATE_UUID, 57, 0),
        &grastate_text(STATE_UUID, 56, 0),
    ]);
    let forbidden = Why::Forbidden("list persistentvolumeclaims".to_owned());
    snapshot.objects.claims = Fact::Unknown(forbidden.clone());
    assert_eq!(
        elect_bootstrap_node(&snapshot, &no_recoveries()).outcome,
        ElectionOutcome::Refused(vec![NoElectionReason::VolumesUnknown(forbidden)])
    );
}

#[test]
fn an_untrusted_member_that_is_ahead_prevents_an_election() {
    let zero = "00000000-0000-0000-0000-000000000000";
    let snapshot = stopped_cluster([
        &grastate_text(STATE_UUID, 58, 1),
        &grastate_text(STATE_UUID, 57, 0),
        &grastate_text(zero, -1, 0),
    ]);
    assert_eq!(
        elect_bootstrap_node(&snapshot, &no_recoveries()).outcome,
        ElectionOutcome::Refused(vec![NoElectionReason::PositionUnknown(ordinals(&[2]))])
    );

    for (seqno, outcome) in [
        (58, elected(0, &[])),
        (
            61,
            ElectionOutcome::Refused(vec![NoElectionReason::UnelectableMembersAhead {
                ordinals: ordinals(&[2]),
                best_electable_member: Ordinal::new(0),
                first_seqno: 59,
                last_seqno: 61,
            }]),
        ),
    ] {
        let position = format!("{STATE_UUID}:{seqno}");
        assert_eq!(
            elect_bootstrap_node(
                &snapshot,
                &recovered_positions([None, None, Some(&position)])
            )
            .outcome,
            outcome,
            "{seqno}"
        );
    }

    // The member never had a position, so nothing is lost with it.
    let nothing = format!("{zero}:-1");
    assert_eq!(
        elect_bootstrap_node(
            &snapshot,
            &recovered_positions([None, None, Some(&nothing)])
        )
        .outcome,
        elected(0, &[])
    );

    let mut all = stopped_cluster([
        &grastate_text(zero, -1, 1),
        &grastate_text(zero, -1, 0),
        &grastate_text(zero, -1, 0),
    ]);
    assert_eq!(
        elect_bootstrap_node(&all, &no_recoveries()).outcome,
        ElectionOutcome::Refused(vec![NoElectionReason::NoCompleteDirectory])
    );

    for member in all.members.values_mut() {
        let Fact::Known(disk) = &mut member.data_dir else {
            panic!("files")
        };
        disk.gvwstate = StateFile::Empty;
    }
    // All were killed during DDL: their positions can be recovered.
    assert_eq!(
        elect_bootstrap_node(&all, &no_recoveries()).outcome,
        ElectionOutcome::Refused(vec![NoElectionReason::PositionUnknown(ordinals(&[
            0, 1, 2
        ]))])
    );
    let positions = [57, 58, 58].map(|seqno| format!("{STATE_UUID}:{seqno}"));
    let found = positions.each_ref().map(|position| Some(position.as_str()));
    assert_eq!(
        elect_bootstrap_node(&all, &recovered_positions(found)).outcome,
        elected(1, &[2])
    );

    // Because of that flag, the operator would bootstrap a member without a position.
    assert_eq!(
        elect_bootstrap_node(&all, &no_recoveries()).operator_choice,
        OperatorBootstrapChoice::BySafeToBootstrap(Ordinal::new(0))
    );
}

#[test]
fn safe_to_bootstrap_only_breaks_ties() {
    let mut snapshot = stopped_cluster([
        &grastate_text(STATE_UUID, 50, 1),
        &grastate_text(STATE_UUID, 58, 0),
        &grastate_text(STATE_UUID, 58, 1),
    ]);
    assert_eq!(
        elect_bootstrap_node(&snapshot, &no_recoveries()).outcome,
        elected(2, &[1])
    );

    // Galera takes a missing file as safe to bootstrap; the election does not.
    member_files_mut(&mut snapshot, 0).grastate = StateFile::Absent;
    let election = elect_bootstrap_node(&snapshot, &no_recoveries());
    assert!(election.candidates[&Ordinal::new(0)].safe_to_bootstrap);
    assert_eq!(
        election.outcome,
        ElectionOutcome::Refused(vec![NoElectionReason::PositionUnknown(ordinals(&[0]))])
    );
}

#[test]
fn a_primary_component_needs_no_election() {
    for (name, snapshot, primary) in [
        ("healthy", healthy_galera(), vec![0, 1, 2]),
        ("cut", partitioned_galera(), vec![0, 1]),
        ("split brain", split_brain_galera(), vec![0, 1, 2]),
        ("zero UUID", zero_uuid_galera(), vec![0, 1, 2]),
    ] {
        assert_eq!(
            elect_bootstrap_node(&snapshot, &no_recoveries()).outcome,
            ElectionOutcome::NotNeeded {
                primary_members: ordinals(&primary)
            },
            "{name}"
        );
    }

    // db-2 responds and is not Primary; the other two do not respond and may be.
    let mut snapshot = partitioned_galera();
    for ordinal in [0, 1] {
        make_unresponsive(&mut snapshot, ordinal);
    }
    let ElectionOutcome::Refused(reasons) =
        elect_bootstrap_node(&snapshot, &no_recoveries()).outcome
    else {
        panic!("a choice")
    };
    let timed_out = Why::TimedOut(Duration::from_secs(3));
    let may_be = BTreeMap::from([
        (Ordinal::new(0), timed_out.clone()),
        (Ordinal::new(1), timed_out),
    ]);
    assert!(
        reasons.contains(&NoElectionReason::UnresponsiveMembersMayBePrimary(may_be)),
        "{reasons:?}"
    );
}

#[test]
fn the_position_of_a_running_server_is_read_by_sql() {
    let mut snapshot = partitioned_galera();
    for ordinal in [0, 1] {
        snapshot.members.remove(&Ordinal::new(ordinal));
    }
    let election = elect_bootstrap_node(&snapshot, &no_recoveries());
    assert_eq!(
        election.candidates[&Ordinal::new(2)]
            .known_position()
            .map(|position| position.origin),
        Some(GaleraPositionOrigin::RunningServer)
    );
    assert_eq!(election.outcome, elected(2, &[]));
}

#[test]
fn a_data_directory_on_no_volume_counts_as_unread() {
    let mut snapshot = stopped_cluster([
        &grastate_text(STATE_UUID, 58, 1),
        &grastate_text(STATE_UUID, 57, 0),
        &grastate_text(STATE_UUID, 56, 0),
    ]);
    let disk = member_files_mut(&mut snapshot, 2);
    (disk.has_mysql_schema, disk.grastate) = (false, StateFile::Absent);
    assert_eq!(
        elect_bootstrap_node(&snapshot, &no_recoveries()).outcome,
        elected(0, &[])
    );

    member_files_mut(&mut snapshot, 2).datadir = "/var/lib/mysql-files".to_owned();
    let ElectionOutcome::Refused(reasons) =
        elect_bootstrap_node(&snapshot, &no_recoveries()).outcome
    else {
        panic!("a choice")
    };
    assert!(
        matches!(&reasons[..], [NoElectionReason::DataDirsUnreadable(whys)] if whys.contains_key(&Ordinal::new(2))),
        "{reasons:?}"
    );
}

#[test]
fn a_cluster_without_members_elects_none() {
    let mut snapshot = killed_cluster();
    snapshot.members.clear();
    *snapshot.target_workload_mut() = test_stateful_set(0);
    assert_eq!(
        elect_bootstrap_node(&snapshot, &no_recoveries()).outcome,
        ElectionOutcome::Refused(vec![NoElectionReason::NoCompleteDirectory])
    );
    assert!(!elect_bootstrap_node(&snapshot, &no_recoveries()).are_all_files_read());
}

#[test]
fn a_canary_that_leads_only_by_the_departure_of_the_others_is_not_elected() {
    for (seqno, view_seqno, elected) in [(7, 7, 1), (7, 6, 2), (8, 8, 2), (8, 7, 2)] {
        let files = [(5, 0), (6, 0), (seqno, 1)];
        let files = files.map(|(seqno, safe)| grastate_text(STATE_UUID, seqno, safe));
        let mut snapshot = stopped_cluster([&files[0], &files[1], &files[2]]);
        member_files_mut(&mut snapshot, 2).stored_view = Some(StoredView {
            state_uuid: STATE_UUID.parse().unwrap(),
            seqno: view_seqno,
        });
        let elected_in = |snapshot: &Snapshot| {
            let election = elect_bootstrap_node(snapshot, &no_recoveries());
            let ElectionOutcome::Elected { ordinal, .. } = election.outcome else {
                panic!("{election:?}")
            };
            assert_eq!(election.candidates[&ordinal].data_lost_if_elected, []);
            ordinal.number()
        };
        assert_eq!(elected_in(&snapshot), 2);

        for (member, running) in snapshot.members.values_mut().zip(healthy_galera().members) {
            member.pod = running.1.pod;
        }
        let set = snapshot.target_workload_mut();
        set.update_strategy = UpdateStrategy::RollingUpdate { partition: 2 };
        (set.update_revision, set.pod_layout.image) = ("db-new".into(), "mariadb:12.3".into());
        let canary = snapshot.members.get_mut(&Ordinal::new(2)).unwrap();
        let pod = canary.pod.as_mut().unwrap();
        (pod.revision, pod.containers[0].image) = (Some("db-new".into()), "mariadb:12.3".into());
        assert_eq!(elected_in(&snapshot), elected, "{seqno} {view_seqno}");
    }
}
