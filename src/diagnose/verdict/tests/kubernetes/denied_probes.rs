use super::*;
use crate::report::command::Verb;
use model::cluster::failing_container::FailingContainer;
use model::passwords::denied_login::DeniedLogin;

const DENIAL: &str = "Access denied for user 'root'@'localhost' (using password: YES)\n";

pub(super) fn deny_probe(snapshot: &mut Snapshot, container_age: i64) {
    make_unready(snapshot, container_age);
    container_of(snapshot, 0).is_ready = false;
    add_event(
        snapshot,
        "Pod/db-0",
        "Unhealthy",
        &format!("Liveness probe failed: {DENIAL}"),
        5,
    );
}

#[test]
fn the_log_shows_the_denial_of_a_crash_looping_server_without_events() {
    for (command, is_denied) in [("status", true), ("ping", false)] {
        let mut snapshot = single_server_snapshot();
        crash_loop(&mut snapshot, 0, "Completed", 0);
        snapshot.target_workload_mut().pod_layout.liveness_probe = Some(Probe {
            initial_delay_seconds: 0,
            period_seconds: 5,
            failure_threshold: 3,
            timeout_seconds: 1,
            handler: ProbeHandler::Exec(format!("mysqladmin {command} -p$MYSQL_ROOT_PASSWORD")),
        });
        snapshot.failing_containers.push(FailingContainer {
            named_variable: None,
            pod: "db-0".to_owned(),
            container: "mariadb".to_owned(),
            job: None,
            replication_error: None,
            failure: Fact::Known(None),
            denied_login: DeniedLogin::find_repeated(&DENIAL.repeat(3)),
        });

        let verdict = compute_verdict(&snapshot);
        assert_eq!(
            verdict
                .headline
                .starts_with("Critical: Access denied for root"),
            is_denied
        );
        assert_eq!(
            verdict.findings[0].next_commands[0] == Verb::ResetPassword.command("db"),
            is_denied
        );
    }
}

#[test]
fn a_kill_is_history_once_the_restarted_container_logs_in() {
    let mut snapshot = single_server_snapshot();
    add_event(
        &mut snapshot,
        "Pod/db-0",
        "Unhealthy",
        &format!("Liveness probe failed: {DENIAL}"),
        40,
    );
    add_event(
        &mut snapshot,
        "Pod/db-0",
        "Killing",
        "Container mariadb failed liveness probe, will be restarted",
        40,
    );
    assert_eq!(warning_codes(&snapshot), ["MDB150", "MDB128"]);

    server_report_mut(&mut snapshot, 0).uptime = Duration::from_secs(20);
    assert!(warning_codes(&snapshot).is_empty());
}

#[test]
fn one_denied_member_is_the_headline_of_its_cluster() {
    let mut snapshot = healthy_galera();
    deny_probe(&mut snapshot, 60);
    let headline = compute_verdict(&snapshot).headline;
    assert!(
        headline.starts_with("Degraded: Access denied"),
        "{headline}"
    );
}
