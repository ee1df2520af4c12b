//! The verdicts on whole clusters with problems.

use super::*;

#[test]
fn a_partitioned_member_is_one_finding_and_the_lost_margin_another() {
    let mut snapshot = partitioned_galera();
    pod_of(&mut snapshot, 2).is_ready = false;
    assert_eq!(warning_codes(&snapshot), ["MDB211", "MDB223"]);
    assert_eq!(compute_verdict(&snapshot).state, ClusterState::Degraded);
    assert!(
        compute_verdict(&snapshot)
            .headline
            .starts_with("Degraded: 2 of 3 members Synced in one primary component; db-2 ")
    );

    pod_of(&mut snapshot, 2).is_ready = true;
    assert_eq!(
        warning_codes(&snapshot),
        ["MDB211", "MDB118", "MDB223"],
        "its probe checks too little"
    );
}

#[test]
fn two_components_are_a_split_brain_whatever_their_numbers_are() {
    let snapshot = split_brain_galera();
    let result = compute_verdict(&snapshot);
    assert_eq!(warning_codes(&snapshot), ["MDB203"]);
    assert_eq!(result.state, ClusterState::Critical);
    assert!(
        result
            .headline
            .starts_with("Critical: split brain: [db-0 and db-1] and [db-2]"),
        "{}",
        result.headline
    );
}

#[test]
fn a_zero_uuid_is_critical_even_if_all_are_synced() {
    assert_eq!(warning_codes(&zero_uuid_galera()), ["MDB207"]);
    let rejoined = recorded_galera(["zero-rejoined-n1", "zero-rejoined-n2", "zero-rejoined-n3"]);
    assert!(
        warning_codes(&rejoined).contains(&"MDB207"),
        "{:?}",
        warning_codes(&rejoined)
    );
}

#[test]
fn a_killed_member_degrades_the_cluster() {
    for recorded in [
        ["killed-1s-n1", "-", "-"],
        ["killed-10s-n1", "killed-10s-n2", "-"],
    ] {
        let mut snapshot = recorded_galera(recorded);
        for (ordinal, _) in recorded
            .iter()
            .enumerate()
            .filter(|(_, recorded)| **recorded == "-")
        {
            stop_container(
                &mut snapshot,
                u32::try_from(ordinal).unwrap(),
                ContainerState::Terminated(container_end("Error", 137, 1)),
            );
        }

        assert_eq!(
            compute_verdict(&snapshot).state,
            ClusterState::Degraded,
            "{:#?}",
            compute_verdict(&snapshot)
        );
        assert!(
            warning_codes(&snapshot).contains(&"MDB112"),
            "{:?}",
            warning_codes(&snapshot)
        );
        assert!(
            !warning_codes(&snapshot).contains(&"MDB201"),
            "{:?}",
            warning_codes(&snapshot)
        );
    }
}

/// Row 11: the wrong member was bootstrapped, and crashing members have more data. Their next start
/// aborts, and the one after that erases it: only the log shows it meanwhile.
#[test]
fn a_crashing_member_that_is_ahead_of_the_cluster_is_found_by_its_log() {
    let committed = 3;
    let history = galera_state_mut(&mut healthy_galera(), 0)
        .status
        .cluster_state_uuid;
    let started_from = |uuid: uuid::Uuid, seqno: u64| {
        LastStartOutcome::NoWriteSetsApplied(GaleraPosition {
            uuid,
            seqno: Some(seqno),
            gtid: None,
        })
    };

    let finding_after = |start: LastStartOutcome| {
        let mut snapshot = healthy_galera();
        stop_container(
            &mut snapshot,
            2,
            ContainerState::Waiting {
                reason: "CrashLoopBackOff".to_owned(),
                message: String::new(),
            },
        );
        remove_from_views(&mut snapshot, 2);
        snapshot
            .last_start_outcomes
            .insert(Ordinal::new(2), Fact::Known(Some(start)));
        compute_verdict(&snapshot)
            .findings
            .into_iter()
            .find(|finding| finding.rule == &rule::STOPPED_MEMBER_AHEAD)
    };

    let finding = finding_after(started_from(history, committed + 20)).unwrap();
    assert_eq!(
        finding.summary,
        "db-2 has transactions that the cluster lacks"
    );
    assert!(
        finding
            .evidence
            .iter()
            .any(|evidence| evidence.value.contains(&format!("{history}:23"))),
        "{finding:?}"
    );

    // Its volume is kept, whatever the retention policy says.
    let commands_for = |snapshot: &mut Snapshot| {
        stop_container(
            snapshot,
            2,
            ContainerState::Waiting {
                reason: "CrashLoopBackOff".to_owned(),
                message: String::new(),
            },
        );
        remove_from_views(snapshot, 2);
        snapshot.last_start_outcomes.insert(
            Ordinal::new(2),
            Fact::Known(Some(started_from(history, committed + 20))),
        );
        let finding = compute_verdict(snapshot)
            .findings
            .into_iter()
            .find(|finding| finding.rule == &rule::STOPPED_MEMBER_AHEAD)
            .unwrap();
        finding
            .next_commands
            .iter()
            .map(|command| command.words().join(" "))
            .collect::<Vec<_>>()
            .join("\n")
    };

    let mut snapshot = healthy_galera();
    snapshot.target_workload_mut().pod_management = PodManagement::Parallel;
    assert!(
        !commands_for(&mut snapshot).contains("Retain")
            && !commands_for(&mut snapshot).contains("delete pod"),
        "{}",
        commands_for(&mut snapshot)
    );

    snapshot.target_workload_mut().deletes_claims_when_scaled = true;
    snapshot.target_workload_mut().pod_management = PodManagement::OrderedReady;
    let all = commands_for(&mut snapshot);
    let index_of = |words: &str| {
        all.find(words)
            .unwrap_or_else(|| panic!("no {words}: {all}"))
    };
    assert!(
        index_of("Retain") < index_of("scale statefulset/db --replicas=0")
            && index_of("--replicas=0") < index_of("delete pod db-2"),
        "{all}"
    );

    assert!(
        finding_after(LastStartOutcome::AheadOfGroup {
            own_seqno: committed + 20,
            group_seqno: committed
        })
        .is_some()
    );

    // Not ahead, ahead only by received write sets, and another state UUID.
    assert!(
        finding_after(started_from(history, committed)).is_none()
            && finding_after(started_from(history, committed + 1)).is_none()
    );
    assert!(
        finding_after(LastStartOutcome::AheadOfGroup {
            own_seqno: committed,
            group_seqno: 1
        })
        .is_none(),
        "of an earlier start"
    );
    assert!(finding_after(started_from(uuid::Uuid::from_u128(7), 99)).is_none());
}

#[test]
fn a_member_in_sst_is_a_warning_and_no_more() {
    let mut snapshot = recorded_galera(["joiner-n1", "joiner-n2", "-"]);
    pod_of(&mut snapshot, 2).is_ready = false;
    let files = member_files_mut(&mut snapshot, 2);
    files.grastate = StateFile::Empty;
    files.sst_marker_files = vec!["sst_in_progress".to_owned()];
    files.process = ServerProcess::Running {
        pid: 1,
        proc_stat_state: 'S',
        listening_ports: vec![4444, 4567],
    };
    assert_eq!(
        warning_codes(&snapshot),
        ["MDB216"],
        "{:#?}",
        compute_verdict(&snapshot)
    );
    assert_eq!(compute_verdict(&snapshot).state, ClusterState::Degraded);
}

#[test]
fn a_probe_that_would_interrupt_an_sst_is_reported_before() {
    let probe_finding = |snapshot: &Snapshot| {
        compute_verdict(snapshot)
            .findings
            .into_iter()
            .find(|finding| finding.rule == &rule::PROBE_WILL_KILL)
    };

    let mut snapshot = healthy_galera();
    set_sst_progress(&mut snapshot, 10);
    let finding = probe_finding(&snapshot).unwrap();
    assert_eq!(
        finding.summary,
        "the startup probe of db-2 will end its state transfer before it is complete: it needs at least 3 min, and has 40 s"
    );

    let evidence: Vec<String> = finding
        .evidence
        .iter()
        .map(|evidence| format!("{}: {}", evidence.source, evidence.value))
        .collect();
    assert_eq!(
        evidence,
        [
            "state transfer into db-2: 200 MiB of about 1.9 GiB in 20 s, 10 MiB/s, about 3 min left",
            "startup probe of db-2: has failed since the start, 20 s ago; period 1 s, failureThreshold 60: ends the container after 60 s",
            "sufficient failureThreshold: 400",
        ]
    );

    set_sst_progress(&mut snapshot, 0);
    assert!(
        probe_finding(&snapshot)
            .unwrap()
            .summary
            .ends_with("it receives no data, and has 40 s")
    );

    // A probe that has succeeded does not interrupt the transfer, and one that is not known to have
    // failed proves nothing.
    for started in [Some(true), None] {
        container_of(&mut snapshot, 2).has_started = started;
        assert_eq!(probe_finding(&snapshot), None);
    }
}

#[test]
fn without_a_startup_probe_a_failing_liveness_probe_counts() {
    let is_reported = |snapshot: &Snapshot| {
        compute_verdict(snapshot)
            .findings
            .iter()
            .any(|finding| finding.rule == &rule::PROBE_WILL_KILL)
    };

    let mut snapshot = healthy_galera();
    set_sst_progress(&mut snapshot, 10);
    let layout = &mut snapshot.target_workload_mut().pod_layout;
    layout.liveness_probe = layout.startup_probe.take();
    container_of(&mut snapshot, 2).has_started = Some(true);
    assert!(!is_reported(&snapshot));

    for (ago, expected) in [(5, true), (25, false)] {
        snapshot.objects.events = Fact::Known(vec![Event {
            involved_uid: None,
            involved_object: "Pod/db-2".to_owned(),
            reason: "Unhealthy".to_owned(),
            message: "Liveness probe failed: ERROR 2002".to_owned(),
            count: 3,
            last_seen_at: Some(time_at(-ago)),
        }]);
        assert_eq!(
            is_reported(&snapshot),
            expected,
            "{ago} s ago: of this run, or of the one before"
        );
    }
}

#[test]
fn a_restarted_server_does_not_wait_for_itself() {
    let mut snapshot = healthy_galera();
    wait_for_unscheduled_member(&mut snapshot);
    let summary_of = |snapshot: &Snapshot| {
        compute_verdict(snapshot)
            .findings
            .into_iter()
            .find(|finding| finding.rule == &rule::WAITS_FOR_MEMBERS)
            .unwrap()
            .summary
    };

    let before = summary_of(&snapshot);
    for ordinal in 0..2 {
        // A restarted server increments its own id, and keeps the saved view.
        let StateFile::Parsed(saved) = &mut member_files_mut(&mut snapshot, ordinal).gvwstate
        else {
            panic!("a saved view")
        };
        let mut id = saved.my_uuid.into_bytes();
        id[9] = id[9].wrapping_add(1);
        saved.my_uuid = uuid::Uuid::from_bytes(id);
    }
    assert_eq!(summary_of(&snapshot), before);
}

#[test]
fn a_cluster_that_starts_for_the_first_time_needs_no_recovery() {
    let mut snapshot = healthy_galera();
    crash_all_members(&mut snapshot);
    assert!(
        warning_codes(&snapshot).contains(&"MDB202")
            && warning_codes(&snapshot).contains(&"MDB215")
    );

    // The first one has never run before, and may be about to bootstrap the cluster that the others
    // wait for.
    container_of(&mut snapshot, 0).restart_count = 0;
    container_of(&mut snapshot, 0).last_termination = None;
    member_files_mut(&mut snapshot, 0).grastate = StateFile::Absent;
    member_files_mut(&mut snapshot, 0).has_mysql_schema = false;
    assert!(
        !warning_codes(&snapshot).contains(&"MDB202")
            && !warning_codes(&snapshot).contains(&"MDB215"),
        "{:?}",
        warning_codes(&snapshot)
    );
}

#[test]
fn a_waiting_server_names_the_missing_members() {
    let mut snapshot = healthy_galera();
    wait_for_unscheduled_member(&mut snapshot);
    let result = compute_verdict(&snapshot);
    assert_eq!(result.state, ClusterState::Critical);
    let waiting: Vec<&str> = result
        .findings
        .iter()
        .filter(|finding| finding.rule.code == "MDB214")
        .map(|finding| finding.summary.as_str())
        .collect();
    assert_eq!(
        waiting,
        ["db-0 waits for db-2 and accepts no statements; likewise db-1"]
    );
}

#[test]
fn members_that_have_just_come_back_together_are_starting() {
    let mut snapshot = healthy_galera();
    (0..3).for_each(|ordinal| restart_after_kill(&mut snapshot, ordinal));
    assert!(
        !warning_codes(&snapshot).contains(&"MDB214"),
        "they find each other within seconds: {:?}",
        warning_codes(&snapshot)
    );
}

#[test]
fn a_majority_that_does_not_respond_is_never_reported_as_down() {
    let mut snapshot = partitioned_galera();
    make_unknown(&mut snapshot, 0, timed_out());
    make_unknown(&mut snapshot, 1, timed_out());
    assert!(
        warning_codes(&snapshot).contains(&"MDB206")
            && !warning_codes(&snapshot).contains(&"MDB201"),
        "{:?}",
        warning_codes(&snapshot)
    );
    assert_eq!(compute_verdict(&snapshot).state, ClusterState::Degraded);
}

#[test]
fn a_member_that_cannot_be_queried_but_is_in_the_view_makes_the_verdict_unknown() {
    let mut snapshot = healthy_galera();
    make_unknown(
        &mut snapshot,
        1,
        Why::SqlUnavailable {
            obstacle: SqlObstacle::WrongPassword,
            message: "ERROR 1045".to_owned(),
        },
    );
    assert_eq!(warning_codes(&snapshot), ["MDB903"]);
    assert_eq!(compute_verdict(&snapshot).state, ClusterState::Unknown);
}

#[test]
fn galera_rules_apply_only_to_galera() {
    for mut snapshot in [healthy_replication(), single_server_snapshot()] {
        server_report_mut(&mut snapshot, 0).uptime = std::time::Duration::ZERO;
        assert!(
            finding_codes(&snapshot)
                .iter()
                .all(|code| !code.starts_with("MDB2"))
        );
    }
}
