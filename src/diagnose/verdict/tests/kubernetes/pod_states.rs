//! Pods that start, wait or crash, and nodes that fail.

use model::fact::{Fact, Why};
use model::kubernetes::ContainerState;
use model::testing::{
    galera_state_mut, healthy_galera, healthy_replication, member_files_mut, single_server_snapshot,
};

use super::{fail_node, set_init_container};
use crate::verdict::tests::*;

#[test]
fn a_dead_node_is_one_error_and_not_five() {
    let mut snapshot = healthy_galera();
    fail_node(&mut snapshot);
    for ordinal in 0..2 {
        galera_state_mut(&mut snapshot, ordinal)
            .last_primary_view_members
            .pop();
        galera_state_mut(&mut snapshot, ordinal).status.cluster_size = 2;
        galera_state_mut(&mut snapshot, ordinal)
            .status
            .cluster_weight = Some(2);
    }

    assert_eq!(warning_codes(&snapshot), ["MDB121", "MDB223"]);
    pod_of(&mut snapshot, 2).deletion_timestamp = Some(time_at(-300));
    assert_eq!(
        warning_codes(&snapshot),
        ["MDB121", "MDB223"],
        "its pod waits for its deletion"
    );
}

#[test]
fn an_ordered_start_names_the_pod_that_it_waits_for() {
    let mut snapshot = healthy_replication();
    crash_loop(&mut snapshot, 1, "Error", 1);
    remove_pod(&mut snapshot, 2);

    let missing = compute_verdict(&snapshot)
        .findings
        .into_iter()
        .find(|finding| finding.rule.code == "MDB103")
        .unwrap();
    assert!(
        missing
            .evidence
            .iter()
            .any(|evidence| evidence.value.contains("waits until db-1 is Ready")),
        "{missing:?}"
    );
}

#[test]
fn a_server_that_runs_between_two_crashes_is_crash_looping() {
    let mut snapshot = single_server_snapshot();
    close_sql_socket(&mut snapshot, 0);
    container_of(&mut snapshot, 0).restart_count = 4;
    container_of(&mut snapshot, 0).last_termination = Some(container_end("Error", 1, 40));
    assert_eq!(warning_codes(&snapshot), ["MDB111"]);

    container_of(&mut snapshot, 0).restart_count = 1;
    assert_eq!(
        warning_codes(&snapshot),
        ["MDB109"],
        "one restart is no loop"
    );

    let container = container_of(&mut snapshot, 0);
    container.restart_count = 4;
    container.last_termination = Some(ContainerTermination {
        started_at: Some(time_at(-3600)),
        ..container_end("Error", 255, 40)
    });
    assert_eq!(
        warning_codes(&snapshot),
        ["MDB109"],
        "a server that ran for an hour does not crash in a loop"
    );
}

#[test]
fn a_sidecar_that_fails_is_not_what_keeps_the_server_from_starting() {
    let mut snapshot = healthy_galera();
    set_init_container(&mut snapshot, waiting_state("CrashLoopBackOff"));
    container_of(&mut snapshot, 2).state = waiting_state("CrashLoopBackOff");
    container_of(&mut snapshot, 2).last_termination = Some(container_end("Error", 7, 5));
    let codes = finding_codes(&snapshot);
    assert!(
        codes.contains("MDB111") && !codes.contains("MDB107"),
        "{codes:?}"
    );
}

#[test]
fn a_container_that_runs_without_a_server_process_is_starting() {
    let mut snapshot = single_server_snapshot();
    member_of(&mut snapshot, 0).server = Fact::Unknown(Why::NotRunning(
        "no mariadbd process runs in the container".to_owned(),
    ));
    member_files_mut(&mut snapshot, 0).process = model::volumes::disk::ServerProcess::NotRunning;
    container_of(&mut snapshot, 0).state = ContainerState::Running {
        since: Some(time_at(-5)),
    };
    pod_of(&mut snapshot, 0).is_ready = false;
    assert_eq!(warning_codes(&snapshot), ["MDB109"]);
}

#[test]
fn a_process_stopped_by_a_signal_is_reported_even_after_a_timeout() {
    let mut snapshot = single_server_snapshot();
    member_of(&mut snapshot, 0).server = Fact::Unknown(timed_out());
    member_files_mut(&mut snapshot, 0).process = model::volumes::disk::ServerProcess::Running {
        pid: 1,
        proc_stat_state: 'T',
        listening_ports: vec![3306],
    };
    assert_eq!(warning_codes(&snapshot), ["MDB120", "MDB118"]);
}
