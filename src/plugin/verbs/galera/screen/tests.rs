//! The text and the documents of `galera grastate`, for reports built from model snapshots.

use std::collections::{BTreeMap, BTreeSet};

use diagnose::galera::bootstrap_election::elect_bootstrap_node;
use diagnose::manifests::helper::{HelperBuilder, HelperKind};
use model::cluster::manager::{ClusterManager, OperatorObjects};
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::galera::recovered::parse_helper_output;
use model::names::Ordinal;
use model::operator::OperatorApiGroup;
use model::testing::{healthy_galera, member_files_mut};
use model::volumes::disk::{ServerProcess, StateFile};

use super::*;
use crate::flags::global::OutputFormat;
use crate::output::helper_plan::render_helper_plan;
use crate::output::structured;
use crate::tests::schema;

/// Three members whose servers were killed at the same time.
fn killed_cluster() -> Snapshot {
    let mut snapshot = healthy_galera();
    for ordinal in 0..3 {
        let disk = member_files_mut(&mut snapshot, ordinal);
        disk.process = ServerProcess::NotRunning;
        let member = snapshot.members.get_mut(&Ordinal::new(ordinal)).unwrap();
        member.server = Fact::Unknown(Why::NotRunning("it waits".to_owned()));
        member.pod.as_mut().unwrap().containers.clear();
    }
    snapshot
}

fn report_with_positions(snapshot: Snapshot, positions: &[(u32, u64)]) -> GrastateReport {
    let history = "2ec812f1-e4f6-11f1-ad8a-7a5c33de3170";
    let log = |seqno: &u64| {
        parse_helper_output(&format!("WSREP: Recovered position: {history}:{seqno}\n"))
    };
    let recovered_positions: BTreeMap<Ordinal, _> = positions
        .iter()
        .map(|(ordinal, seqno)| (Ordinal::new(*ordinal), log(seqno)))
        .collect();

    GrastateReport {
        election: elect_bootstrap_node(&snapshot, &recovered_positions),
        snapshot,
        recovered_positions,
        members_read_by_helper: BTreeSet::from([Ordinal::new(0)]),
        planned_helpers: Vec::new(),
        helper_skip_reason: None,
        recovery_skip_reason: None,
        stop_record: None,
    }
}

fn render_text(report: &GrastateReport, width: u16, wide: bool) -> String {
    let mut out = StyledText::new(Some(width)).with_wide_tables(wide);
    GrastateOutput::new(report, &[], &InheritedFlags::default()).render(wide, &mut out);
    out.to_terminal_string(false)
}

/// Builds the output of `report`, and asserts that its document matches the schema.
fn schema_checked_output(report: &GrastateReport) -> GrastateOutput {
    let output = GrastateOutput::new(
        report,
        &["db-0-inspect".to_owned()],
        &InheritedFlags::default(),
    );
    schema::assert_matches_schema(
        &structured::serialize_document(OutputFormat::Json, GrastateOutput::KIND, &output).unwrap(),
    );
    output
}

#[test]
fn every_outcome_is_a_screen_of_80_columns_and_a_document() {
    let furthest = report_with_positions(killed_cluster(), &[(0, 2386), (1, 2392), (2, 2386)]);
    let tie = report_with_positions(killed_cluster(), &[(0, 7459), (1, 7459), (2, 7459)]);
    let to_recover = report_with_positions(killed_cluster(), &[]);
    let mut half = killed_cluster();
    member_files_mut(&mut half, 2).grastate = StateFile::Empty;
    let mut unread = killed_cluster();
    unread.members.get_mut(&Ordinal::new(1)).unwrap().data_dir =
        Fact::Unknown(Why::NotRunning("its node n2 is silent".to_owned()));
    let half = report_with_positions(half, &[(0, 18), (1, 17)]);
    let unread = report_with_positions(unread, &[(0, 18), (2, 18)]);
    let not_needed = report_with_positions(healthy_galera(), &[]);

    for (name, report) in [
        ("furthest", furthest),
        ("tie", tie),
        ("to_recover", to_recover),
        ("half", half),
        ("unread", unread),
        ("not_needed", not_needed),
    ] {
        schema_checked_output(&report);
        let screen = render_text(&report, 80, false);
        assert!(
            screen.lines().all(|line| line.chars().count() <= 80),
            "{screen}"
        );
        insta::assert_snapshot!(name, screen);
    }
}

#[test]
fn the_operators_choice_is_shown_if_it_differs() {
    let mut snapshot = killed_cluster();
    if let StateFile::Parsed(state) = &mut member_files_mut(&mut snapshot, 2).grastate {
        state.safe_to_bootstrap = Some(true);
    }
    let mut report = report_with_positions(snapshot, &[(0, 2386), (1, 2392), (2, 2386)]);
    assert_eq!(
        schema_checked_output(&report).operator_bootstrap_choice,
        None
    );

    let operator = OperatorObjects {
        api_group: OperatorApiGroup::MariaDb,
        name: "db".to_owned(),
        owns_stateful_set: true,
        mariadb_object: Fact::Unknown(Why::Forbidden("get mariadbs.k8s.mariadb.com".to_owned())),
        backups: Fact::Unknown(Why::NotRequested),
        deployments: Fact::Unknown(Why::NotRequested),
    };
    report.snapshot.objects.manager = ClusterManager::Operator(Box::new(operator));

    let operator = schema_checked_output(&report)
        .operator_bootstrap_choice
        .unwrap();
    assert_eq!(
        (operator.pod.as_deref(), operator.differs_from_election),
        (Some("db-2"), true)
    );
    assert!(
        render_text(&report, 80, false).contains("this differs from the"),
        "{}",
        render_text(&report, 80, false)
    );
}

#[test]
fn planned_helpers_are_in_the_document_and_their_question_says_what_they_do() {
    let mut report = report_with_positions(killed_cluster(), &[]);
    let template = serde_json::json!({"spec": {"containers": [{"name": "mariadb", "image": "mariadb:10.11",
        "volumeMounts": [{"name": "data", "mountPath": "/var/lib/mysql"}]}]}});

    let mut questions = String::new();
    for kind in [HelperKind::Inspect, HelperKind::RecoverPosition] {
        let set = report.snapshot.target_workload();
        let pod = report.snapshot.members[&Ordinal::new(1)].pod.as_ref();
        let helper = HelperBuilder {
            set,
            pod_template: &template,
        }
        .volume_helper(Ordinal::new(1), kind, pod, Some("/var/lib/mysql"))
        .unwrap();
        let mut out = StyledText::new(Some(80));
        render_helper_plan(
            &report.snapshot.target,
            std::slice::from_ref(&helper),
            &mut out,
        );
        questions.push_str(&out.to_terminal_string(false));
        let denied = HelperState::DeniedInDryRun(Why::Failed("exceeded quota".to_owned()));
        report.planned_helpers.push(PlannedHelper {
            helper,
            state: denied,
        });
    }

    insta::assert_snapshot!("questions", questions);
    report.helper_skip_reason = Some(HelperSkipReason::DeniedByApiServer);
    let output = schema_checked_output(&report);
    assert_eq!(
        output.helper_pods[0].claims,
        [MountedClaimStatus {
            name: "data-db-1".to_owned(),
            is_writable: false
        }]
    );
    assert!(output.helper_pods[1].claims[0].is_writable);
    assert_eq!(output.exit_status(), Exit::Unobserved);
}

#[test]
fn a_wide_screen_has_whole_uuids() {
    let screen = render_text(
        &report_with_positions(killed_cluster(), &[(0, 1), (1, 1), (2, 1)]),
        200,
        true,
    );
    assert!(
        screen.contains("2ec812f1-e4f6-11f1-ad8a-7a5c33de3170") && screen.contains("DATADIR"),
        "{screen}"
    );
}
