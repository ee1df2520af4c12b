mod denied_probes;
mod pod_states;
mod probe_faults;

use model::cluster::pending_start::{LastLogLine, PendingStart};
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, SqlObstacle, Why};
use model::kubernetes::{
    ContainerState, ContainerTermination, Event, NodeReady, Probe, ProbeHandler, UpdateStrategy,
};
use model::names::Ordinal;
use model::testing::{
    galera_state_mut, healthy_galera, healthy_replication, running_member, server_report_mut,
    single_server_snapshot, writable_server,
};

use crate::report::rules::kubernetes as rule;

use super::*;

/// Adds a warning event from `ago` seconds before the check.
fn add_event(snapshot: &mut Snapshot, object: &str, reason: &str, message: &str, ago: i64) {
    let Fact::Known(events) = &mut snapshot.objects.events else {
        panic!("no events")
    };
    let event = Event {
        involved_uid: None,
        involved_object: object.into(),
        reason: reason.into(),
        message: message.into(),
        count: 3,
        last_seen_at: Some(time_at(-ago)),
    };
    events.push(event);
}

#[test]
fn events_of_the_controller_and_the_provisioner_are_evidence() {
    let mut snapshot = healthy_galera();
    remove_pod(&mut snapshot, 2);
    add_event(
        &mut snapshot,
        "StatefulSet/db",
        "FailedCreate",
        "create Pod db-2 failed: exceeded quota",
        60,
    );

    let found = compute_verdict(&snapshot).findings;
    let missing = found
        .iter()
        .find(|finding| finding.rule == &rule::POD_MISSING)
        .unwrap();
    assert!(
        missing
            .evidence
            .iter()
            .any(|evidence| evidence.value.contains("exceeded quota")),
        "{missing:#?}"
    );
}

/// Sets a startup probe that ends the container after `patience` seconds.
fn set_startup_probe(snapshot: &mut Snapshot, patience: u32) {
    let probe = Probe {
        initial_delay_seconds: 0,
        period_seconds: 1,
        failure_threshold: patience,
        timeout_seconds: 1,
        handler: ProbeHandler::Exec("healthcheck.sh".into()),
    };
    snapshot.target_workload_mut().pod_layout.startup_probe = Some(probe);
}

fn fail_startup_probe(snapshot: &mut Snapshot, count: u32) {
    add_event(
        snapshot,
        "Pod/db-2",
        "Unhealthy",
        "Startup probe failed",
        40,
    );
    if let Fact::Known(events) = &mut snapshot.objects.events {
        events.last_mut().unwrap().count = count;
    }
}

#[test]
fn the_few_failures_of_an_ordinary_start_do_not_explain_a_later_crash() {
    let mut snapshot = healthy_galera();
    crash_loop(&mut snapshot, 2, "Error", 137);
    set_startup_probe(&mut snapshot, 20);
    fail_startup_probe(&mut snapshot, 2);
    assert!(!finding_codes(&snapshot).contains(rule::PROBE_KILLS.code));
}

fn loop_in_init_container(snapshot: &mut Snapshot, running_seconds: i64) {
    let since = Some(time_at(-running_seconds));
    set_init_container(snapshot, ContainerState::Running { since });
    let start = PendingStart {
        container: "prepare".to_owned(),
        is_init_container: true,
        running_seconds,
        last_line: LastLogLine::parse(&"ERROR 2026: SSL is required\n".repeat(9)),
    };
    snapshot.pending_starts.insert(Ordinal::new(2), start);
}

#[test]
fn the_event_of_the_kubelet_is_the_best_evidence_of_a_probe_that_kills() {
    let probe_finding = |snapshot: &Snapshot| {
        compute_verdict(snapshot)
            .findings
            .into_iter()
            .find(|finding| finding.rule == &rule::PROBE_KILLS)
    };

    for (message, expected) in [
        (
            "Container mariadb failed startup probe, will be restarted",
            true,
        ),
        (
            "Container mariadb failed liveness probe, will be restarted",
            true,
        ),
        // Events about another container, or about a deletion, do not count.
        (
            "Container agent failed startup probe, will be restarted",
            false,
        ),
        ("Stopping container mariadb", false),
    ] {
        let mut snapshot = healthy_galera();
        crash_loop(&mut snapshot, 2, "Error", 1);
        add_event(&mut snapshot, "Pod/db-2", "Killing", message, 35);
        assert_eq!(probe_finding(&snapshot).is_some(), expected, "{message}");
    }

    // An event about an earlier run does not count: the last run ended for another reason.
    let mut snapshot = healthy_galera();
    crash_loop(&mut snapshot, 2, "Error", 1);
    add_event(
        &mut snapshot,
        "Pod/db-2",
        "Killing",
        "Container mariadb failed liveness probe, will be restarted",
        300,
    );
    assert_eq!(probe_finding(&snapshot), None);
}

/// `add_event` gives each event a count of three.
#[test]
fn a_liveness_probe_is_blamed_for_a_kill_only_after_enough_failures() {
    let refused = "Liveness probe failed: ERROR 2002";
    let slow = "Liveness probe failed: command timed out";
    let errored = "Liveness probe errored and resulted in unknown state: rpc error: code = NotFound desc = failed to exec";
    for (messages, failure_threshold, expected) in [
        (&[refused][..], 3, true),
        (&[refused], 6, false),
        (&[refused, slow], 6, true),
        (&[errored], 3, false),
    ] {
        let mut snapshot = healthy_galera();
        crash_loop(&mut snapshot, 2, "Error", 137);
        let probe = Probe {
            initial_delay_seconds: 0,
            period_seconds: 10,
            failure_threshold,
            timeout_seconds: 1,
            handler: ProbeHandler::Exec("healthcheck.sh".into()),
        };
        snapshot.target_workload_mut().pod_layout.liveness_probe = Some(probe);
        for message in messages {
            add_event(&mut snapshot, "Pod/db-2", "Unhealthy", message, 31);
        }

        let is_reported = compute_verdict(&snapshot)
            .findings
            .iter()
            .any(|finding| finding.rule == &rule::PROBE_KILLS);
        assert_eq!(
            is_reported, expected,
            "{messages:?}, threshold {failure_threshold}"
        );
    }
}

const PROBE_OUTPUT: &str = "Readiness probe failed: Access denied for user 'root'";

fn fail_readiness_probe(snapshot: &mut Snapshot, container_age: i64) {
    make_unready(snapshot, container_age);
    container_of(snapshot, 0).is_ready = false;
    add_event(snapshot, "Pod/db-0", "Unhealthy", PROBE_OUTPUT, 5);
}

#[test]
fn a_healthy_member_that_is_not_ready_has_its_probe_named_without_the_password() {
    let mut snapshot = healthy_galera();
    fail_readiness_probe(&mut snapshot, 60);
    snapshot.target_workload_mut().pod_layout.readiness_probe = Some(Probe {
        initial_delay_seconds: 0,
        period_seconds: 5,
        failure_threshold: 3,
        timeout_seconds: 1,
        handler: ProbeHandler::Exec("mariadb-admin -uroot -p'top secret' status".to_owned()),
    });

    let mut findings = compute_verdict(&snapshot).findings.into_iter();
    let finding = findings
        .find(|finding| finding.rule == &rule::HEALTHY_BUT_NOT_READY)
        .unwrap();
    let values: Vec<&str> = finding
        .evidence
        .iter()
        .map(|evidence| evidence.value.as_str())
        .collect();
    assert_eq!(values, ["False", "mariadb-admin -uroot …", PROBE_OUTPUT]);
}

pub(super) fn kubernetes_cases() -> Vec<RuleCase> {
    vec![
        RuleCase {
            rule: &rule::PROBE_KILLS,
            base: healthy_galera,
            trigger: |snapshot| {
                crash_loop(snapshot, 2, "Error", 137);
                set_startup_probe(snapshot, 20);
                fail_startup_probe(snapshot, 20);
            },
            near_miss: |snapshot| {
                // Killed for another reason, long before the probe would have failed.
                crash_loop(snapshot, 2, "Error", 137);
                set_startup_probe(snapshot, 300);
                add_event(
                    snapshot,
                    "Pod/db-2",
                    "Unhealthy",
                    "Startup probe failed: HTTP probe failed with statuscode: 500",
                    40,
                );
            },
        },
        RuleCase {
            rule: &rule::VOLUME_NOT_ATTACHED,
            base: healthy_galera,
            trigger: |snapshot| {
                stop_container(snapshot, 2, waiting_state("ContainerCreating"));
                add_event(
                    snapshot,
                    "Pod/db-2",
                    "FailedAttachVolume",
                    "Multi-Attach error for volume \"pv-2\"",
                    40,
                );
            },
            near_miss: |snapshot| {
                stop_container(snapshot, 2, waiting_state("ContainerCreating"));
                add_event(
                    snapshot,
                    "Pod/db-2",
                    "FailedAttachVolume",
                    "Multi-Attach error for volume \"pv-2\"",
                    1200,
                );
            },
        },
        RuleCase {
            rule: &rule::SCALED_TO_ZERO,
            base: single_server_snapshot,
            trigger: scale_to_zero,
            near_miss: |snapshot| remove_pod(snapshot, 0),
        },
        RuleCase {
            rule: &rule::NO_PODS,
            base: healthy_galera,
            trigger: |snapshot| (0..3).for_each(|n| remove_pod(snapshot, n)),
            near_miss: |snapshot| {
                remove_pod(snapshot, 1);
                remove_pod(snapshot, 2);
            },
        },
        RuleCase {
            rule: &rule::POD_NOT_SELECTED,
            base: single_server_snapshot,
            trigger: |snapshot| {
                pod_of(snapshot, 0).is_orphan = true;
                snapshot
                    .target_workload_mut()
                    .selector
                    .insert("tier".into(), "primary".into());
            },
            near_miss: |snapshot| {
                pod_of(snapshot, 0).is_orphan = true;
                snapshot.target_workload_mut().selector.clear();
            },
        },
        RuleCase {
            rule: &rule::POD_MISSING,
            base: healthy_galera,
            trigger: |snapshot| remove_pod(snapshot, 2),
            near_miss: |snapshot| {
                snapshot.members.remove(&Ordinal::new(2));
                snapshot.target_workload_mut().replicas = 2;
            },
        },
        RuleCase {
            rule: &rule::SET_BEING_DELETED,
            base: single_server_snapshot,
            trigger: |snapshot| {
                snapshot.target_workload_mut().deletion_timestamp = Some(time_at(-1));
            },
            near_miss: no_change,
        },
        RuleCase {
            rule: &rule::UNSCHEDULABLE,
            base: healthy_galera,
            trigger: |snapshot| make_unschedulable(snapshot, "0/3 nodes: Insufficient cpu"),
            near_miss: |snapshot| {
                stop_container(snapshot, 2, waiting_state("ContainerCreating"));
            },
        },
        RuleCase {
            rule: &rule::IMAGE_PULL,
            base: healthy_galera,
            trigger: |snapshot| stop_container(snapshot, 2, waiting_state("ImagePullBackOff")),
            near_miss: |snapshot| {
                stop_container(snapshot, 2, waiting_state("CreateContainerConfigError"));
            },
        },
        RuleCase {
            rule: &rule::INIT_FAILING,
            base: healthy_galera,
            trigger: |snapshot| {
                set_init_container(
                    snapshot,
                    ContainerState::Terminated(container_end("Error", 1, 5)),
                );
            },
            near_miss: |snapshot| {
                set_init_container(
                    snapshot,
                    ContainerState::Running {
                        since: Some(time_at(-5)),
                    },
                );
            },
        },
        RuleCase {
            rule: &rule::POD_FAILED,
            base: healthy_galera,
            trigger: |snapshot| fail_pod(snapshot, "Failed"),
            near_miss: |snapshot| fail_pod(snapshot, "Running"),
        },
        RuleCase {
            rule: &rule::STARTING,
            base: single_server_snapshot,
            trigger: |snapshot| close_sql_socket(snapshot, 0),
            near_miss: |snapshot| slow_start(snapshot, 700),
        },
        RuleCase {
            rule: &rule::CANNOT_START,
            base: single_server_snapshot,
            trigger: |snapshot| {
                stop_container(snapshot, 0, waiting_state("CreateContainerConfigError"));
            },
            near_miss: |snapshot| {
                stop_container(snapshot, 0, waiting_state("ContainerCreating"));
            },
        },
        RuleCase {
            rule: &rule::CRASH_LOOP,
            base: single_server_snapshot,
            trigger: |snapshot| crash_loop(snapshot, 0, "Error", 1),
            near_miss: |snapshot| crash_loop(snapshot, 0, "OOMKilled", 137),
        },
        RuleCase {
            rule: &rule::CONTAINER_ENDED,
            base: single_server_snapshot,
            trigger: |snapshot| {
                stop_container(
                    snapshot,
                    0,
                    ContainerState::Terminated(container_end("Error", 137, 1)),
                );
            },
            near_miss: |snapshot| {
                crash_loop(snapshot, 0, "Error", 137);
            },
        },
        RuleCase {
            rule: &rule::OOM_LOOP,
            base: single_server_snapshot,
            trigger: |snapshot| crash_loop(snapshot, 0, "OOMKilled", 137),
            near_miss: |snapshot| crash_loop(snapshot, 0, "Error", 137),
        },
        RuleCase {
            rule: &rule::OOM_KILLED,
            base: single_server_snapshot,
            trigger: |snapshot| set_last_end(snapshot, "OOMKilled", 7200),
            near_miss: |snapshot| set_last_end(snapshot, "OOMKilled", 90_000),
        },
        RuleCase {
            rule: &rule::RESTARTED,
            base: single_server_snapshot,
            trigger: |snapshot| set_last_end(snapshot, "Error", 600),
            near_miss: |snapshot| set_last_end(snapshot, "Error", 7200),
        },
        RuleCase {
            rule: &rule::HEALTHY_BUT_NOT_READY,
            base: single_server_snapshot,
            trigger: |snapshot| make_unready(snapshot, 60),
            near_miss: |snapshot| make_unready(snapshot, 10),
        },
        RuleCase {
            rule: &rule::PROBE_DENIED,
            base: single_server_snapshot,
            trigger: |snapshot| denied_probes::deny_probe(snapshot, 60),
            near_miss: |snapshot| {
                denied_probes::deny_probe(snapshot, 10);
                model::testing::member_files_mut(snapshot, 0).is_temporary_init_server = true;
            },
        },
        RuleCase {
            rule: &rule::NO_POD_READY,
            base: single_server_snapshot,
            trigger: |snapshot| fail_readiness_probe(snapshot, 60),
            near_miss: |snapshot| fail_readiness_probe(snapshot, 10),
        },
        RuleCase {
            rule: &rule::READY_DOES_NOT_SERVE,
            base: healthy_galera,
            trigger: |snapshot| {
                galera_state_mut(snapshot, 1).status.cluster_status =
                    model::galera::wsrep::ClusterStatus::NonPrimary;
            },
            near_miss: |snapshot| {
                galera_state_mut(snapshot, 1).status.local_state =
                    model::galera::wsrep::LocalState::DonorDesynced;
            },
        },
        RuleCase {
            rule: &rule::START_STUCK,
            base: healthy_galera,
            trigger: |snapshot| loop_in_init_container(snapshot, 70),
            near_miss: |snapshot| loop_in_init_container(snapshot, 40),
        },
        RuleCase {
            rule: &rule::SLOW_START,
            base: single_server_snapshot,
            trigger: |snapshot| slow_start(snapshot, 700),
            near_miss: |snapshot| slow_start(snapshot, 500),
        },
        RuleCase {
            rule: &rule::SERVER_HANGS,
            base: single_server_snapshot,
            trigger: |snapshot| obstruct_sql(snapshot, 0, SqlObstacle::Unresponsive),
            near_miss: |snapshot| make_unknown(snapshot, 0, timed_out()),
        },
        RuleCase {
            rule: &rule::NODE_UNRESPONSIVE,
            base: healthy_galera,
            trigger: fail_node,
            near_miss: |snapshot| make_unknown(snapshot, 2, timed_out()),
        },
        RuleCase {
            rule: &rule::NODE_GONE,
            base: healthy_galera,
            trigger: |snapshot| nodes_of(snapshot).retain(|node| node.name != "node-2"),
            near_miss: |snapshot| {
                snapshot.objects.nodes = Fact::Unknown(Why::Forbidden("list nodes".to_owned()));
            },
        },
        RuleCase {
            rule: &rule::NODE_NOT_READY,
            base: healthy_galera,
            trigger: |snapshot| {
                nodes_of(snapshot)[1].readiness =
                    NodeReady::No("KubeletNotReady: container runtime is down".to_owned());
            },
            near_miss: |snapshot| nodes_of(snapshot)[1].is_cordoned = true,
        },
        RuleCase {
            rule: &rule::NODE_CORDONED,
            base: healthy_galera,
            trigger: |snapshot| nodes_of(snapshot)[1].is_cordoned = true,
            near_miss: |snapshot| {
                nodes_of(snapshot)[1].is_cordoned = true;
                nodes_of(snapshot)[1].name = "elsewhere".to_owned();
            },
        },
        RuleCase {
            rule: &rule::TERMINATING_LONG,
            base: healthy_galera,
            trigger: |snapshot| pod_of(snapshot, 2).deletion_timestamp = Some(time_at(-60)),
            near_miss: |snapshot| {
                pod_of(snapshot, 2).deletion_timestamp = Some(time_at(-10));
            },
        },
        RuleCase {
            rule: &rule::TERMINATING,
            base: healthy_galera,
            trigger: |snapshot| pod_of(snapshot, 2).deletion_timestamp = Some(time_at(20)),
            near_miss: |snapshot| {
                pod_of(snapshot, 2).deletion_timestamp = Some(time_at(-60));
            },
        },
        RuleCase {
            rule: &rule::CONTROLLER_BEHIND,
            base: single_server_snapshot,
            trigger: |snapshot| snapshot.target_workload_mut().generation = 2,
            near_miss: |snapshot| {
                snapshot.target_workload_mut().generation = 2;
                snapshot.target_workload_mut().observed_generation = 2;
            },
        },
        RuleCase {
            rule: &rule::ROLLOUT_UNFINISHED,
            base: healthy_galera,
            trigger: |snapshot| start_rollout(snapshot, 0),
            near_miss: |snapshot| start_rollout(snapshot, 3),
        },
        RuleCase {
            rule: &rule::PARTITION_PAUSED,
            base: healthy_galera,
            trigger: |snapshot| start_rollout(snapshot, 2),
            near_miss: |snapshot| start_rollout(snapshot, 1),
        },
        RuleCase {
            rule: &rule::PARTITION_SET,
            base: healthy_galera,
            trigger: |snapshot| {
                snapshot.target_workload_mut().update_strategy =
                    UpdateStrategy::RollingUpdate { partition: 3 };
            },
            near_miss: |snapshot| start_rollout(snapshot, 2),
        },
        RuleCase {
            rule: &rule::ON_DELETE_MIXED,
            base: healthy_galera,
            trigger: |snapshot| {
                start_rollout(snapshot, 0);
                snapshot.target_workload_mut().update_strategy = UpdateStrategy::OnDelete;
            },
            near_miss: |snapshot| {
                snapshot.target_workload_mut().update_strategy = UpdateStrategy::OnDelete;
            },
        },
        RuleCase {
            rule: &rule::CLAIMS_DELETED_WHEN_SCALED,
            base: single_server_snapshot,
            trigger: |snapshot| {
                snapshot.target_workload_mut().deletes_claims_when_scaled = true;
            },
            near_miss: no_change,
        },
        RuleCase {
            rule: &rule::EXTRA_POD,
            base: healthy_replication,
            trigger: |snapshot| snapshot.target_workload_mut().replicas = 2,
            near_miss: |snapshot| {
                snapshot.target_workload_mut().replicas = 2;
                snapshot.members.remove(&Ordinal::new(2));
            },
        },
        RuleCase {
            rule: &rule::NO_SERVER_RUNS,
            base: healthy_replication,
            trigger: |snapshot| {
                (0..3).for_each(|ordinal| crash_loop(snapshot, ordinal, "Error", 1));
            },
            near_miss: |snapshot| {
                (0..2).for_each(|ordinal| crash_loop(snapshot, ordinal, "Error", 1));
                make_unknown(snapshot, 2, timed_out());
            },
        },
    ]
}

fn nodes_of(snapshot: &mut Snapshot) -> &mut Vec<model::kubernetes::Node> {
    match &mut snapshot.objects.nodes {
        Fact::Known(nodes) => nodes,
        Fact::Unknown(why) => panic!("the nodes are unknown: {why}"),
    }
}

pub(super) fn scale_to_zero(snapshot: &mut Snapshot) {
    snapshot.target_workload_mut().replicas = 0;
    snapshot.members.clear();
}

fn make_unschedulable(snapshot: &mut Snapshot, reason: &str) {
    stop_container(snapshot, 2, ContainerState::Unreported);
    let pod = pod_of(snapshot, 2);
    pod.unscheduled_reason = Some(format!("Unschedulable: {reason}"));
    pod.node = None;
    pod.containers.clear();
}

fn set_init_container(snapshot: &mut Snapshot, state: ContainerState) {
    stop_container(snapshot, 2, waiting_state("PodInitializing"));
    let mut container = pod_of(snapshot, 2).containers[0].clone();
    container.name = "prepare".to_owned();
    container.state = state;
    pod_of(snapshot, 2).init_containers = vec![container];
}

#[test]
fn no_recovery_is_offered_while_no_pod_can_start() {
    let mut snapshot = healthy_galera();
    set_init_container(
        &mut snapshot,
        ContainerState::Terminated(container_end("Error", 1, 5)),
    );
    for member in 0..2 {
        stop_container(&mut snapshot, member, waiting_state("PodInitializing"));
        pod_of(&mut snapshot, member).init_containers =
            pod_of(&mut snapshot, 2).init_containers.clone();
    }
    let verdict = crate::compute_verdict(&snapshot);
    assert_eq!(verdict.state, crate::ClusterState::Critical);
    assert_eq!(verdict.findings[0].rule, &rule::INIT_FAILING);
    let mut commands = verdict.findings.iter().flat_map(|it| &it.next_commands);
    assert!(
        commands.all(crate::report::command::NextCommand::only_shows),
        "{verdict:#?}"
    );
}

fn fail_pod(snapshot: &mut Snapshot, phase: &str) {
    stop_container(
        snapshot,
        2,
        ContainerState::Terminated(container_end("Error", 137, 5)),
    );
    pod_of(snapshot, 2).phase = phase.to_owned();
}

/// Records that the running server last ended `ago` seconds before the check.
fn set_last_end(snapshot: &mut Snapshot, reason: &str, ago: i64) {
    container_of(snapshot, 0).last_termination = Some(container_end(reason, 137, ago));
    container_of(snapshot, 0).restart_count = 1;
}

fn make_unready(snapshot: &mut Snapshot, age: i64) {
    pod_of(snapshot, 0).is_ready = false;
    container_of(snapshot, 0).state = ContainerState::Running {
        since: Some(time_at(-age)),
    };
}

fn slow_start(snapshot: &mut Snapshot, age: i64) {
    close_sql_socket(snapshot, 0);
    container_of(snapshot, 0).state = ContainerState::Running {
        since: Some(time_at(-age)),
    };
}

pub(super) fn fail_node(snapshot: &mut Snapshot) {
    nodes_of(snapshot)[2].readiness = NodeReady::Unresponsive {
        since: Some(time_at(-90)),
    };
    make_unknown(snapshot, 2, timed_out());
}

/// Starts a rollout in which the highest pod runs the new revision, and the others the old one.
fn start_rollout(snapshot: &mut Snapshot, partition: u32) {
    snapshot.target_workload_mut().update_revision = "db-new".to_owned();
    snapshot.target_workload_mut().update_strategy = UpdateStrategy::RollingUpdate { partition };
    pod_of(snapshot, 2).revision = Some("db-new".to_owned());
}

#[test]
fn ordinals_are_counted_from_the_first_one() {
    let mut snapshot = healthy_replication();
    snapshot.target_workload_mut().start_ordinal = 1;
    snapshot.target_workload_mut().replicas = 3;
    snapshot
        .members
        .insert(Ordinal::new(3), running_member(3, writable_server(3)));
    server_report_mut(&mut snapshot, 3).read_only = true;
    server_report_mut(&mut snapshot, 3).channels =
        vec![model::testing::running_channel_from(0, "0-10-3514")];
    server_report_mut(&mut snapshot, 3).gtid_variables =
        model::testing::gtid_variables("0-10-3514", "0-10-3514");
    pod_of(&mut snapshot, 3).node = Some("node-2".to_owned());
    pod_of(&mut snapshot, 3).claim_names.clear();

    assert_eq!(
        warning_codes(&snapshot),
        ["MDB137"],
        "the StatefulSet has no ordinal 0"
    );
}

#[test]
fn an_event_of_an_earlier_pod_is_no_evidence() {
    let mut snapshot = healthy_galera();
    let message = "Container mariadb failed liveness probe, will be restarted";
    add_event(&mut snapshot, "Pod/db-2", "Killing", message, 35);
    let current = member_of(&mut snapshot, 2).pod.clone().unwrap().uid;

    for (uid, expected) in [(current, true), ("earlier".to_owned(), false)] {
        if let Fact::Known(events) = &mut snapshot.objects.events {
            events[0].involved_uid = Some(uid);
        }
        let mut findings = compute_verdict(&snapshot).findings.into_iter();
        assert_eq!(findings.any(|it| it.rule == &rule::PROBE_KILLS), expected);
    }
}

#[test]
fn a_liveness_kill_is_over_once_the_new_server_has_outlived_its_probe() {
    for (restarts, kills, age, failed_ago, expected) in [
        (1, 1, 60, 65, false),
        (1, 1, 20, 25, true),
        (1, 1, 60, 5, true),
        (3, 3, 150, 155, true),
        (3, 3, 250, 255, false),
        // The other restarts had other causes.
        (3, 1, 60, 65, false),
    ] {
        let mut snapshot = healthy_galera();
        snapshot.target_workload_mut().pod_layout.liveness_probe = Some(Probe {
            initial_delay_seconds: 0,
            period_seconds: 10,
            failure_threshold: 3,
            timeout_seconds: 1,
            handler: ProbeHandler::Network("/liveness".into()),
        });
        let container = &mut pod_of(&mut snapshot, 2).containers[0];
        container.restart_count = restarts;
        container.state = ContainerState::Running {
            since: Some(time_at(-age)),
        };
        container.last_termination = Some(ContainerTermination {
            exit_code: 0,
            signal: None,
            reason: "Completed".into(),
            started_at: Some(time_at(-age - 100)),
            finished_at: Some(time_at(-age)),
        });
        let kill = "Container mariadb failed liveness probe, will be restarted";
        add_event(&mut snapshot, "Pod/db-2", "Killing", kill, age + 5);
        if let Fact::Known(events) = &mut snapshot.objects.events {
            events[0].count = kills;
        }
        let failure = "Liveness probe failed: HTTP probe failed with statuscode: 500";
        add_event(&mut snapshot, "Pod/db-2", "Unhealthy", failure, failed_ago);

        assert_eq!(
            warning_codes(&snapshot).contains(&"MDB128"),
            expected,
            "{restarts} {kills} {age} {failed_ago}"
        );
    }
}
