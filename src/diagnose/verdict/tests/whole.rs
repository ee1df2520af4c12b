//! Whole clusters: what is healthy, and the exit codes.

use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, SqlObstacle, Why};
use model::failure::Exit;
use model::testing::{
    fixture, galera_from_statuses, healthy_galera, healthy_replication, recorded_galera,
    server_report_mut, single_server_snapshot,
};

use crate::verdict::ClusterState;
use crate::{missing_facts, verdict_exit_code};

use super::*;

fn exit_code_of(snapshot: &Snapshot, fail_on: Option<Severity>) -> Exit {
    verdict_exit_code(
        &compute_verdict(snapshot).findings,
        &missing_facts(snapshot),
        fail_on,
    )
}

fn galera_118() -> Snapshot {
    galera_from_statuses(&[
        fixture!("galera-11.8/healthy-n1-status.tsv"),
        fixture!("galera-11.8/healthy-n2-status.tsv"),
        fixture!("galera-11.8/healthy-n3-status.tsv"),
    ])
}

#[test]
fn healthy_clusters_have_no_warning() {
    for (snapshot, headline) in [
        (
            healthy_galera(),
            "Healthy: 3 of 3 members Synced in one primary component",
        ),
        (
            galera_118(),
            "Healthy: 3 of 3 members Synced in one primary component",
        ),
        (
            recorded_galera(["three-n1", "three-n2", "three-n3"]),
            "Healthy: 3 of 3 members Synced in one primary component",
        ),
        (
            healthy_replication(),
            "Healthy: primary db-0, 2 of 2 replicas running",
        ),
        (
            single_server_snapshot(),
            "Healthy: db-0 is the only server and accepts writes",
        ),
    ] {
        let result = compute_verdict(&snapshot);
        assert_eq!(warning_codes(&snapshot), Vec::<&str>::new(), "{result:#?}");
        assert_eq!(
            (result.state, result.headline.as_str()),
            (ClusterState::Healthy, headline)
        );
        assert_eq!(exit_code_of(&snapshot, Some(Severity::Warning)), Exit::Ok);
    }
}

#[test]
fn the_worst_finding_comes_first_and_is_in_the_headline() {
    let mut snapshot = healthy_galera();
    crash_loop(&mut snapshot, 2, "Error", 1);
    server_report_mut(&mut snapshot, 0).flush_log_at_commit = 2;

    let result = compute_verdict(&snapshot);
    let severities: Vec<Severity> = result
        .findings
        .iter()
        .map(|finding| finding.rule.severity)
        .collect();
    assert!(
        severities.windows(2).all(|pair| pair[0] >= pair[1]),
        "{severities:?}"
    );
    assert!(
        result
            .headline
            .starts_with("Degraded: 2 of 3 members Synced in one primary component; the server of db-2 is crash-looping"),
        "{}",
        result.headline
    );
}

#[test]
fn exit_codes_are_worst_first() {
    let forbidden = || Why::Forbidden("create pods/exec".to_owned());
    let exit_after = |change: &dyn Fn(&mut Snapshot), fail_on| {
        let mut snapshot = healthy_galera();
        change(&mut snapshot);
        exit_code_of(&snapshot, fail_on)
    };

    let error = Some(Severity::Error);
    assert_eq!(
        exit_after(&|snapshot| crash_loop(snapshot, 2, "Error", 1), error),
        Exit::Unhealthy
    );
    assert_eq!(
        exit_after(&|snapshot| crash_loop(snapshot, 2, "Error", 1), None),
        Exit::Ok,
        "a pod that is down is observed"
    );
    assert_eq!(
        exit_after(&|snapshot| make_unknown(snapshot, 2, timed_out()), error),
        Exit::Unobserved
    );
    assert_eq!(
        exit_after(
            &|snapshot| obstruct_sql(snapshot, 2, SqlObstacle::WrongPassword),
            error
        ),
        Exit::Unobserved
    );
    assert_eq!(
        exit_after(
            &|snapshot| make_unknown(snapshot, 2, timed_out()),
            Some(Severity::Info)
        ),
        Exit::Unobserved,
        "9xx never lead to 3"
    );

    let both = |snapshot: &mut Snapshot| {
        make_unknown(snapshot, 1, timed_out());
        make_unknown(snapshot, 2, forbidden());
    };
    assert_eq!(exit_after(&both, error), Exit::Forbidden);
    let all = |snapshot: &mut Snapshot| {
        both(snapshot);
        crash_loop(snapshot, 0, "Error", 1);
    };
    assert_eq!(exit_after(&all, error), Exit::Unhealthy);

    assert_eq!(
        exit_after(
            &|snapshot| snapshot.target_workload_mut().generation = 2,
            error
        ),
        Exit::Ok,
        "a warning"
    );
    assert_eq!(
        exit_after(
            &|snapshot| snapshot.target_workload_mut().generation = 2,
            Some(Severity::Warning)
        ),
        Exit::Unhealthy
    );
}

#[test]
fn optional_information_never_changes_the_exit_code() {
    let mut snapshot = healthy_galera();
    let why = || Why::Forbidden("list it".to_owned());
    snapshot.objects.nodes = Fact::Unknown(why());
    snapshot.objects.claims = Fact::Unknown(why());
    snapshot.objects.services = Fact::Unknown(why());
    snapshot.objects.endpoint_slices = Fact::Unknown(why());
    snapshot.objects.events = Fact::Unknown(timed_out());
    assert_eq!(exit_code_of(&snapshot, Some(Severity::Warning)), Exit::Ok);
    assert_eq!(compute_verdict(&snapshot).state, ClusterState::Healthy);
    assert_eq!(missing_facts(&snapshot).optional.len(), 5);
}

#[test]
fn servers_that_were_not_queried_are_neither_missing_nor_healthy() {
    let mut snapshot = healthy_galera();
    (0..3).for_each(|ordinal| make_unknown(&mut snapshot, ordinal, Why::NotRequested));
    assert_eq!(exit_code_of(&snapshot, Some(Severity::Error)), Exit::Ok);
    assert_eq!(compute_verdict(&snapshot).state, ClusterState::Unknown);
}

#[test]
fn a_node_that_does_not_respond_is_an_error_and_not_missing_information() {
    let mut snapshot = healthy_galera();
    kubernetes::fail_node(&mut snapshot);
    assert_eq!(
        exit_code_of(&snapshot, Some(Severity::Error)),
        Exit::Unhealthy
    );
    assert_eq!(
        missing_facts(&snapshot).required.len(),
        2,
        "server and files"
    );
}

#[test]
fn a_cluster_of_which_nothing_runs_is_critical() {
    let mut snapshot = single_server_snapshot();
    crash_loop(&mut snapshot, 0, "Error", 1);
    assert_eq!(compute_verdict(&snapshot).state, ClusterState::Critical);
    assert_eq!(
        compute_verdict(&snapshot).headline,
        "Critical: the server of db-0 is crash-looping (exit code 1, 5 restarts)"
    );
}
