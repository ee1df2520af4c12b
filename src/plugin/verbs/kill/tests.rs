use std::collections::BTreeMap;

use diagnose::servers::sessions::kill::{KillRequest, SessionSelector, plan_kill};
use model::cluster::sessions::clients::ClientDirectory;
use model::cluster::sessions::testing::*;
use model::cluster::snapshot::Snapshot;
use model::testing::{healthy_galera, make_unresponsive};

use super::screen::KillReport;
use crate::flags::global::OutputFormat;
use crate::output::CommandOutput;
use crate::output::structured::serialize_document;
use crate::output::styled::StyledText;
use crate::tests::schema::assert_matches_schema;
use crate::verbs::top::args::SessionGrouping;
use crate::verbs::top::screen::TopReport;

fn crowded_cluster() -> Snapshot {
    let hostile = format!("SELECT `\x1b[2J\x07` FROM {}", "t".repeat(150));
    let mut snapshot = healthy_galera();
    let holder = idle(1, 400).in_transaction(1200);
    let sessions = set_sessions(
        &mut snapshot,
        0,
        [holder, running(2, 7, "Sending data", &hostile)],
    );
    for id in 3..15 {
        sessions.add_row_lock_wait(id, 40 - id, if id == 14 { 3 } else { 1 });
    }
    set_sessions(&mut snapshot, 1, [idle(1, 5)]);
    make_unresponsive(&mut snapshot, 2);
    snapshot
}

/// Renders a result at 80 columns, and checks its width, its characters and its schema.
fn checked_screen<S: CommandOutput>(result: &S) -> String {
    assert_matches_schema(&serialize_document(OutputFormat::Json, S::KIND, result).unwrap());
    render_within_80_columns(result, Some(80))
}

fn render_within_80_columns(result: &impl CommandOutput, width: Option<u16>) -> String {
    let mut out = StyledText::new(width);
    result.render(false, &mut out);

    let screen = out.to_terminal_string(false);
    let is_plain_and_fits =
        |line: &str| line.chars().count() <= 80 && !line.contains(char::is_control);
    assert!(screen.lines().all(is_plain_and_fits), "{screen}");
    screen
}

#[test]
fn top_fits_the_terminal_and_passes_no_control_characters() {
    let screens = [
        None,
        Some(SessionGrouping::Statement),
        Some(SessionGrouping::User),
    ]
    .map(|grouping| {
        let clients = ClientDirectory::default();
        checked_screen(&TopReport::new(
            &crowded_cluster(),
            &clients,
            &BTreeMap::new(),
            grouping,
        ))
    });
    insta::assert_snapshot!(screens.join("-----\n"));
}

#[test]
fn top_fits_80_columns_with_long_names_and_without_a_terminal() {
    let clients = ClientDirectory::default();
    let mut report = TopReport::new(&crowded_cluster(), &clients, &BTreeMap::new(), None);
    render_within_80_columns(&report, None);

    report.servers[0].pod = "p".repeat(53);
    report.sessions[0].id = "p".repeat(60);
    report.blockers[0].waiting[0].session.client = "c".repeat(60);
    render_within_80_columns(&report, Some(80));
}

#[test]
fn the_plan_of_kill_names_the_rollback_and_the_unread_server() {
    let (snapshot, clients) = (crowded_cluster(), ClientDirectory::default());
    let request = KillRequest {
        selector: SessionSelector::Blockers,
        is_query_only: false,
        is_confirmed_in_advance: false,
    };
    let plan = plan_kill(&request, &snapshot, &clients).unwrap();
    insta::assert_snapshot!(checked_screen(&KillReport::new(
        &snapshot, &clients, &request, &plan, true
    )));
}
