//! Which positions are trusted, and what the election does with each.

use model::testing::{galera_state_mut, running_server_disk, server_report_mut};

use super::*;

const ZERO_UUID: &str = "00000000-0000-0000-0000-000000000000";

fn stopped_at(positions: [(&str, i64); 3]) -> Snapshot {
    let texts = positions.map(|(uuid, seqno)| grastate_text(uuid, seqno, 0));
    stopped_cluster(texts.each_ref().map(String::as_str))
}

fn recovered_seqnos(seqnos: [Option<u64>; 3]) -> BTreeMap<Ordinal, RecoveredPosition> {
    let texts = seqnos.map(|seqno| Some(format!("{STATE_UUID}:{}", seqno?)));
    recovered_positions(texts.each_ref().map(Option::as_deref))
}

fn first_candidate(snapshot: &Snapshot) -> ElectionCandidate {
    elect_bootstrap_node(snapshot, &no_recoveries()).candidates[&Ordinal::new(0)].clone()
}

#[test]
fn a_zero_uuid_is_put_down_to_ddl_only_if_every_member_was_killed_with_one() {
    let is_eligible_after = |change: fn(&mut Snapshot)| {
        let mut snapshot = stopped_at([(ZERO_UUID, -1); 3]);
        for ordinal in 0..3 {
            member_files_mut(&mut snapshot, ordinal).gvwstate = StateFile::Empty;
        }
        change(&mut snapshot);
        first_candidate(&snapshot).eligibility == BootstrapEligibility::Eligible
    };

    assert!(is_eligible_after(|_| {}));
    assert!(!is_eligible_after(
        |it| it.target_workload_mut().replicas = 4
    ));
    assert!(!is_eligible_after(
        |it| member_files_mut(it, 2).gvwstate = StateFile::Absent
    ));
    assert!(!is_eligible_after(
        |it| member_files_mut(it, 2).grastate = StateFile::Empty
    ));
}

#[test]
fn a_graceful_shutdown_wins_a_tie() {
    let snapshot = stopped_at([(STATE_UUID, -1), (STATE_UUID, 58), (STATE_UUID, 57)]);
    let election = elect_bootstrap_node(&snapshot, &recovered_seqnos([Some(58), None, None]));
    assert_eq!(election.outcome, elected(1, &[0]));
}

#[test]
fn untrusted_members_count_as_ahead_unless_they_are_incomplete_copies() {
    let mut snapshot = stopped_at([(STATE_UUID, 58), (ZERO_UUID, -1), (ZERO_UUID, -1)]);
    let recovered = recovered_seqnos([None, Some(60), Some(70)]);
    assert_eq!(
        elect_bootstrap_node(&snapshot, &recovered).outcome,
        ElectionOutcome::Refused(vec![NoElectionReason::UnelectableMembersAhead {
            ordinals: ordinals(&[1, 2]),
            best_electable_member: Ordinal::new(0),
            first_seqno: 59,
            last_seqno: 70,
        }])
    );

    for ordinal in [1, 2] {
        member_files_mut(&mut snapshot, ordinal).sst_marker_files = vec![".sst".to_owned()];
    }
    let election = elect_bootstrap_node(&snapshot, &recovered);
    assert_eq!(election.outcome, elected(0, &[]));
    assert_eq!(
        election.candidates[&Ordinal::new(0)].data_lost_if_elected,
        []
    );
}

#[test]
fn a_position_is_recovered_once_and_never_beside_a_running_server() {
    let mut snapshot = killed_cluster();
    member_files_mut(&mut snapshot, 0).process = running_server_disk(None).process;
    let failures = [
        (1, RecoveredBy::HelperPod),
        (2, RecoveredBy::PodStartScript),
    ]
    .map(|(ordinal, recovered_by)| {
        let position = Fact::Unknown(Why::Failed("InnoDB does not start".to_owned()));
        (
            Ordinal::new(ordinal),
            RecoveredPosition {
                recovered_by,
                position,
            },
        )
    });

    let election = elect_bootstrap_node(&snapshot, &failures.into());
    assert_eq!(election.members_needing_position_recovery(), ordinals(&[2]));
}

#[test]
fn the_log_of_the_last_start_is_older_than_a_graceful_shutdown() {
    let snapshot = stopped_at([(STATE_UUID, 58), (STATE_UUID, 57), (STATE_UUID, 56)]);
    let mut logged = recovered_seqnos([Some(10), None, None]);
    logged.get_mut(&Ordinal::new(0)).unwrap().recovered_by = RecoveredBy::PodStartScript;
    assert_eq!(
        elect_bootstrap_node(&snapshot, &logged).outcome,
        elected(0, &[])
    );
}

#[test]
fn a_saved_seqno_needs_a_uuid_and_a_stopped_server() {
    assert_eq!(
        first_candidate(&stopped_at([(ZERO_UUID, 58); 3])).known_position(),
        None
    );

    let mut snapshot = stopped_at([(STATE_UUID, 58); 3]);
    member_files_mut(&mut snapshot, 0).process = running_server_disk(None).process;
    assert_eq!(first_candidate(&snapshot).known_position(), None);
}

#[test]
fn an_earlier_recovery_says_nothing_about_a_server_that_runs() {
    let mut snapshot = healthy_galera();
    galera_state_mut(&mut snapshot, 0).status.local_state_uuid = Uuid::nil();
    galera_state_mut(&mut snapshot, 1).status.last_committed = None;
    server_report_mut(&mut snapshot, 2).galera = None;

    let candidates = elect_bootstrap_node(&snapshot, &recovered_seqnos([Some(58); 3])).candidates;
    for (ordinal, candidate) in &candidates {
        assert_eq!(candidate.known_position(), None, "{ordinal:?}");
    }
    assert_eq!(
        candidates[&Ordinal::new(2)].eligibility,
        BootstrapEligibility::Disqualified(vec![Disqualification::WithoutGalera])
    );
}

#[test]
fn a_directory_without_grastate_is_disqualified() {
    for (has_database, reason) in [
        (true, Disqualification::NoGrastate),
        (false, Disqualification::NoDatabase),
    ] {
        let mut snapshot = killed_cluster();
        let files = member_files_mut(&mut snapshot, 0);
        (files.grastate, files.has_mysql_schema) = (StateFile::Absent, has_database);
        assert_eq!(
            first_candidate(&snapshot).eligibility,
            BootstrapEligibility::Disqualified(vec![reason])
        );
    }
}

#[test]
fn a_data_directory_is_trusted_on_any_mount_or_under_a_running_server() {
    let mut stopped = killed_cluster();
    let mounts = &mut stopped.target_workload_mut().pod_layout.mounts;
    mounts.push(mounts[0].clone());
    mounts[0].path = "/etc/mysql".to_owned();
    let mut running = healthy_galera();
    member_files_mut(&mut running, 0).datadir = "/linked".to_owned();

    for snapshot in [stopped, running] {
        assert_eq!(
            first_candidate(&snapshot).eligibility,
            BootstrapEligibility::Eligible
        );
    }
}

#[test]
fn a_member_without_a_position_may_lack_the_data_of_all_that_ever_had_one() {
    let snapshot = stopped_at([(STATE_UUID, -1), (STATE_UUID, 58), (ZERO_UUID, -1)]);
    let recovered = recovered_positions([None, None, Some(&format!("{ZERO_UUID}:-1"))]);
    assert_eq!(
        elect_bootstrap_node(&snapshot, &recovered).candidates[&Ordinal::new(0)]
            .data_lost_if_elected,
        [BootstrapDataLoss::Unknown {
            members: ordinals(&[1])
        }]
    );
}
