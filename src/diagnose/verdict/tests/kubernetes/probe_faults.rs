use model::testing::member_files_mut;
use model::volumes::disk::ServerProcess;

use super::*;

/// A server that its liveness probe has ended `ago` seconds before, with this failure.
fn killed_server(failure: &str, ago: i64) -> Snapshot {
    let mut snapshot = single_server_snapshot();
    snapshot.target_workload_mut().pod_layout.liveness_probe = Some(Probe {
        initial_delay_seconds: 0,
        period_seconds: 5,
        failure_threshold: 3,
        timeout_seconds: 1,
        handler: ProbeHandler::Exec("mariadb-admin -pswordfish status".into()),
    });
    server_report_mut(&mut snapshot, 0).uptime = Duration::from_secs(ago.unsigned_abs() - 2);
    let container = &mut pod_of(&mut snapshot, 0).containers[0];
    container.restart_count = 1;
    container.state = ContainerState::Running {
        since: Some(time_at(-ago)),
    };
    container.last_termination = Some(ContainerTermination {
        exit_code: 0,
        signal: None,
        reason: "Completed".into(),
        started_at: Some(time_at(-ago - 30)),
        finished_at: Some(time_at(-ago)),
    });
    let kill = "Container mariadb failed liveness probe, will be restarted";
    add_event(&mut snapshot, "Pod/db-0", "Killing", kill, ago);
    add_event(
        &mut snapshot,
        "Pod/db-0",
        "Unhealthy",
        &format!("Liveness probe failed: {failure}"),
        ago,
    );
    snapshot
}

/// The command on the default screen, and its finding.
fn advice_for(snapshot: &Snapshot) -> (String, String) {
    let verdict = compute_verdict(snapshot);
    let focus = verdict.focus(None).unwrap();
    let finding = &verdict.findings[focus.cause];
    (
        focus.command_chain[0].words().join(" "),
        format!("{} {:?}", finding.summary, finding.evidence),
    )
}

#[test]
fn each_cause_of_a_failing_probe_has_its_own_patch() {
    for (failure, patch) in [
        (
            "command timed out",
            r#""livenessProbe":{"timeoutSeconds":15}"#,
        ),
        (
            "Can't connect to local server",
            r#""livenessProbe":{"initialDelaySeconds":900}"#,
        ),
        ("Unknown database 'shop'", r#""livenessProbe":null"#),
    ] {
        let (command, _) = advice_for(&killed_server(failure, 10));
        assert!(
            command.starts_with("patch statefulset db ") && command.contains(patch),
            "{command}"
        );
    }
}

#[test]
fn a_short_time_limit_is_named_also_between_two_busy_spells_and_without_the_command() {
    let failure = r#"command timed out: "mariadb-admin -pswordfish status" timed out after 1s"#;
    let (_, finding) = advice_for(&killed_server(failure, 600));
    assert!(
        finding.contains("timeoutSeconds of 1") && !finding.contains("swordfish"),
        "{finding}"
    );
}

#[test]
fn kills_are_found_after_their_events_are_gone() {
    let mut snapshot = killed_server("command timed out", 30);
    snapshot.objects.events = Fact::Known(Vec::new());
    assert!(!warning_codes(&snapshot).contains(&"MDB128"));

    pod_of(&mut snapshot, 0).containers[0].restart_count = 40;
    let (command, finding) = advice_for(&snapshot);
    assert!(
        command.contains("timeoutSeconds") && finding.contains("no event says why"),
        "{finding}"
    );
}

#[test]
fn a_running_server_in_an_unready_pod_of_a_revision_that_was_taken_back_is_repaired() {
    let mut snapshot = healthy_replication();
    let pod = pod_of(&mut snapshot, 2);
    (pod.is_ready, pod.containers[0].is_ready) = (false, false);
    let first_command = |snapshot: &Snapshot| {
        let focus = compute_verdict(snapshot).focus(None);
        focus.map_or_else(String::new, |focus| {
            focus.command_chain[0].words().join(" ")
        })
    };
    assert_ne!(first_command(&snapshot), "repair db");

    pod_of(&mut snapshot, 2).revision = Some("db-taken-back".into());
    assert_eq!(first_command(&snapshot), "repair db");
}

#[test]
fn a_container_that_only_sleeps_is_not_starting() {
    let mut snapshot = single_server_snapshot();
    slow_start(&mut snapshot, 30);
    member_files_mut(&mut snapshot, 0).process = ServerProcess::NotRunning;
    snapshot.target_workload_mut().pod_layout.idle_command = Some("sleep".into());
    let (command, finding) = advice_for(&snapshot);
    assert_eq!(command, "repair db");
    assert!(finding.contains("runs `sleep` instead"), "{finding}");
}
