//! Table tests: for each rule, a snapshot that triggers it and a near miss that does not.

mod blocked_writes;
mod causes;
mod clients;
mod commands;
mod deployment;
pub mod galera;
mod kubernetes;
mod managers;
pub mod properties;
mod replication;
mod services;
mod start;
mod storage;
mod volume_usage;
#[cfg(test)]
mod whole;

use std::collections::BTreeSet;
use std::time::Duration;

use model::cluster::snapshot::{Member, Snapshot};
use model::fact::{Fact, SqlObstacle, Why};
use model::kubernetes::{Container, ContainerState, ContainerTermination, Pod};
use model::names::Ordinal;
use model::testing::noon;

use crate::compute_verdict;
use crate::report::finding::{Rule, Severity};
use crate::report::rules::all_rules;

/// A base cluster, a change that triggers a rule, and a similar change that does not.
struct RuleCase {
    rule: &'static Rule,
    base: fn() -> Snapshot,
    trigger: fn(&mut Snapshot),
    near_miss: fn(&mut Snapshot),
}

fn finding_codes(snapshot: &Snapshot) -> BTreeSet<&'static str> {
    compute_verdict(snapshot)
        .findings
        .iter()
        .map(|finding| finding.rule.code)
        .collect()
}

/// The codes of findings that are at least warnings.
fn warning_codes(snapshot: &Snapshot) -> Vec<&'static str> {
    let is_warning_or_worse =
        |finding: &crate::report::finding::Finding| finding.rule.severity >= Severity::Warning;
    compute_verdict(snapshot)
        .findings
        .iter()
        .filter(|finding| is_warning_or_worse(finding))
        .map(|finding| finding.rule.code)
        .collect()
}

fn all_cases() -> Vec<RuleCase> {
    let first = [
        kubernetes::kubernetes_cases(),
        deployment::deployment_cases(),
        start::start_cases(),
        clients::client_cases(),
        galera::galera_cases(),
        replication::replication_cases(),
    ];
    let last = [
        causes::certificate_cases(),
        services::service_cases(),
        blocked_writes::blocked_write_cases(),
        storage::storage_cases(),
        volume_usage::volume_usage_cases(),
        managers::manager_cases(),
    ];
    first.into_iter().chain(last).flatten().collect()
}

/// The snapshots of all cases and of their near misses, each with the code of its rule.
pub fn case_snapshots() -> Vec<(&'static str, Snapshot)> {
    let snapshots = |case: RuleCase| {
        [case.trigger, case.near_miss].map(|change| {
            let mut snapshot = (case.base)();
            change(&mut snapshot);
            (case.rule.code, snapshot)
        })
    };
    all_cases().into_iter().flat_map(snapshots).collect()
}

#[test]
fn every_rule_is_reported_in_its_case_and_not_in_a_similar_one() {
    for RuleCase {
        rule,
        base,
        trigger,
        near_miss,
    } in all_cases()
    {
        let mut bad = base();
        let mut good = base();
        trigger(&mut bad);
        near_miss(&mut good);
        assert!(
            finding_codes(&bad).contains(rule.code),
            "{} {} is not in {:#?}",
            rule.code,
            rule.title,
            compute_verdict(&bad)
        );
        assert!(
            !finding_codes(&good).contains(rule.code),
            "{} {} is in {:#?}",
            rule.code,
            rule.title,
            compute_verdict(&good)
        );
    }
}

#[test]
fn every_rule_has_a_case() {
    let covered: BTreeSet<&str> = all_cases()
        .iter()
        .map(|case| case.rule.code)
        .chain(start::cause_codes())
        .collect();

    // Refusals of commands are not part of a verdict: they are tested with the operations and in
    // tests/operations.rs. An object without a StatefulSet has no snapshot: see
    // `missing_statefulset`. The findings of an audit have their cases in `doctor`.
    let is_verdict_rule = |code: &&str| {
        !code.starts_with("MDB7")
            && (crate::report::rules::on_request::ALL.iter()).all(|rule| rule.code != *code)
            && (crate::report::rules::logins::ALL.iter()).all(|rule| rule.code != *code)
            && !code.starts_with("MDB8")
            && *code != crate::report::rules::managers::NO_STATEFUL_SET.code
            && (crate::report::rules::audit::ALL.iter()).all(|rule| rule.code != *code)
    };

    let uncovered: Vec<&str> = all_rules()
        .iter()
        .map(|rule| rule.code)
        .filter(is_verdict_rule)
        .filter(|code| !covered.contains(code))
        .collect();
    assert_eq!(uncovered, Vec::<&str>::new(), "rules without a case");
}

#[test]
fn findings_have_evidence_and_a_next_command() {
    for RuleCase {
        rule,
        base,
        trigger,
        ..
    } in all_cases()
    {
        let mut snapshot = base();
        trigger(&mut snapshot);
        for finding in compute_verdict(&snapshot).findings {
            let code = finding.rule.code;
            assert!(
                !finding.summary.is_empty() && !finding.summary.contains("  "),
                "{code} in {}: {finding:?}",
                rule.code
            );
            assert!(
                !finding.evidence.is_empty(),
                "{code} has no evidence: {finding:?}"
            );
            assert!(
                finding
                    .evidence
                    .iter()
                    .all(|evidence| !evidence.value.is_empty()),
                "{code}: {finding:?}"
            );
            assert!(
                finding.rule.severity == Severity::Info || !finding.next_commands.is_empty(),
                "{code} has no next command: {finding:?}"
            );
        }
    }
}

#[test]
fn explain_is_never_the_only_command_of_an_error() {
    for case in all_cases() {
        let mut snapshot = (case.base)();
        (case.trigger)(&mut snapshot);

        for finding in compute_verdict(&snapshot).findings {
            let has_other_command = finding
                .next_commands
                .iter()
                .any(|command| !command.is_explain());
            assert!(
                has_other_command || finding.rule.severity < Severity::Error,
                "{finding:?}"
            );
        }
    }
}

fn member_of(snapshot: &mut Snapshot, ordinal: u32) -> &mut Member {
    snapshot.members.get_mut(&Ordinal::new(ordinal)).unwrap()
}

fn pod_of(snapshot: &mut Snapshot, ordinal: u32) -> &mut Pod {
    member_of(snapshot, ordinal).pod.as_mut().unwrap()
}

fn container_of(snapshot: &mut Snapshot, ordinal: u32) -> &mut Container {
    &mut pod_of(snapshot, ordinal).containers[0]
}

/// Makes the server and the files of one member unknown for this reason.
fn make_unknown(snapshot: &mut Snapshot, ordinal: u32, why: Why) {
    let member = member_of(snapshot, ordinal);
    member.server = Fact::Unknown(why.clone());
    member.data_dir = Fact::Unknown(why);
}

/// Stops the container of one member, and leaves it in this state.
fn stop_container(snapshot: &mut Snapshot, ordinal: u32, state: ContainerState) {
    make_unknown(
        snapshot,
        ordinal,
        Why::NotRunning("the container does not run".to_owned()),
    );
    pod_of(snapshot, ordinal).is_ready = false;
    container_of(snapshot, ordinal).is_ready = false;
    container_of(snapshot, ordinal).state = state;
}

fn waiting_state(reason: &str) -> ContainerState {
    ContainerState::Waiting {
        reason: reason.to_owned(),
        message: "as the kubelet says".to_owned(),
    }
}

/// Makes the container of one member crash-loop.
fn crash_loop(snapshot: &mut Snapshot, ordinal: u32, reason: &str, exit_code: i32) {
    stop_container(snapshot, ordinal, waiting_state("CrashLoopBackOff"));
    let container = container_of(snapshot, ordinal);
    container.restart_count = 5;
    container.last_termination = Some(container_end(reason, exit_code, 30));
}

/// The end of a run of 20 seconds, `ago` seconds before the check.
fn container_end(reason: &str, exit_code: i32, ago: i64) -> ContainerTermination {
    ContainerTermination {
        exit_code,
        signal: None,
        reason: reason.to_owned(),
        started_at: Some(time_at(-ago - 20)),
        finished_at: Some(time_at(-ago)),
    }
}

/// The time `seconds` after the check.
fn time_at(seconds: i64) -> jiff::Timestamp {
    noon() + jiff::SignedDuration::from_secs(seconds)
}

/// Makes the server of one member open no socket, while its container responds.
fn close_sql_socket(snapshot: &mut Snapshot, ordinal: u32) {
    obstruct_sql(snapshot, ordinal, SqlObstacle::NoSocket);
    pod_of(snapshot, ordinal).is_ready = false;
    container_of(snapshot, ordinal).state = ContainerState::Running {
        since: Some(time_at(-20)),
    };
}

/// Makes the server of one member fail queries with this obstacle. Its files can still be read.
fn obstruct_sql(snapshot: &mut Snapshot, ordinal: u32, obstacle: SqlObstacle) {
    let message = "ERROR 2002 (HY000): Can't connect to local server".to_owned();
    member_of(snapshot, ordinal).server = Fact::Unknown(Why::SqlUnavailable { obstacle, message });
}

fn timed_out() -> Why {
    Why::TimedOut(Duration::from_secs(3))
}

/// Removes the pod of one member.
fn remove_pod(snapshot: &mut Snapshot, ordinal: u32) {
    make_unknown(
        snapshot,
        ordinal,
        Why::NotRunning("there is no pod".to_owned()),
    );
    member_of(snapshot, ordinal).pod = None;
}

fn no_change(_: &mut Snapshot) {}
