use serde_json::json;

use diagnose::copy::contents::rows_key_of_name;
use diagnose::operation::goal::Goal;
use model::cluster::journal_summary::{JournalSummary, OpenMove};
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::replication::log_rewriter::UnprovenRows;
use model::testing::{healthy_replication, server_report_mut};

use super::continuation::*;
use super::proof::ProvenRows;
use super::record::{completed_record, continue_record, has_loaded_dump};

/// As release 0.5.0 has stored it.
fn open_move() -> OpenMove {
    let uid = healthy_replication().target_workload().uid.clone();
    let record = json!({
        "source": {"workloadUid": uid, "namespace": "shop", "name": "db"},
        "target": {"workloadUid": "new", "namespace": "shop", "name": "new"},
        "arguments": ["db", "new"], "isFinal": true, "startedAt": "2027-01-01T00:00:00Z",
        "databases": {"shop": "absent"}, "accounts": [],
    });
    serde_json::from_value(record).unwrap()
}

fn cluster(open: &OpenMove, is_closed: bool, has_switched: bool) -> Snapshot {
    let mut snapshot = healthy_replication();
    let moved = json!({
        "workloadUid": open.source.workload_uid, "at": open.started_at, "namespace": "shop",
        "name": "new", "description": "shop/new", "isInSameContext": true,
    });
    snapshot.objects.journal_summary = Fact::Known(JournalSummary {
        open_move: Some(open.clone()),
        move_record: has_switched.then(|| serde_json::from_value(moved).unwrap()),
        ..JournalSummary::default()
    });
    server_report_mut(&mut snapshot, 0).client_access.has_moved = is_closed;
    snapshot
}

#[test]
fn an_abort_never_reopens_the_source_beside_a_target_that_may_have_new_rows() {
    let (open, web) = (open_move(), ["deploy/web".to_owned()]);
    let complete = completed_record(open.clone());
    let (unused, used) = (Some(&[][..]), Some(&web[..]));
    // Whether the source is reopened, and the copy removed.
    for (open, is_closed, has_switched, clients, expected) in [
        (&open, false, false, unused, Some((false, true))),
        (&open, false, false, used, Some((false, false))),
        (&open, false, false, None, Some((false, false))),
        (&open, true, false, unused, Some((true, true))),
        (&complete, true, false, unused, Some((true, false))),
        (&complete, false, false, used, Some((false, false))),
        (&open, true, true, unused, None),
        (&complete, true, false, used, None),
        (&complete, true, false, None, None),
        (&complete, false, true, unused, None),
    ] {
        let source = cluster(open, is_closed, has_switched);
        let abort = decide_abort(open, Some(&source), clients).ok();
        let found = abort.map(|it| (it.reopens_source, it.removes_copy));
        assert_eq!(found, expected, "{is_closed} {has_switched} {clients:?}");
    }
    assert!(!decide_abort(&open, None, unused).unwrap().removes_copy);
}

#[test]
fn a_complete_move_is_ended_only_while_its_source_is_closed() {
    let stage = |is_closed, target, request| {
        decide_stage(&cluster(&open_move(), is_closed, false), target, request)
    };
    assert_eq!(stage(false, "new", (true, false)), Ok(Stage::Copy));
    assert_eq!(stage(true, "new", (true, true)), Ok(Stage::Ending));
    assert_eq!(
        stage(false, "new", (true, true)),
        Err(StageRefusal::SourceIsOpenAgain)
    );
    assert_eq!(
        stage(true, "new", (false, false)),
        Err(StageRefusal::NothingToCatchUp)
    );
    assert_eq!(
        stage(true, "other", (true, false)),
        Err(StageRefusal::HasMovedElsewhere)
    );
}

#[test]
fn either_name_continues_the_move_on_its_target() {
    let open = OpenMove {
        awaits_load: true,
        ..open_move()
    };
    let source = &*open.source.workload_uid;
    for (named, ended, should_abort, expected) in [
        (
            (source, true),
            Ended::Nothing,
            true,
            Some(Continuation::OnTarget),
        ),
        (
            (source, false),
            Ended::Nothing,
            true,
            Some(Continuation::Abort),
        ),
        ((source, false), Ended::Nothing, false, None),
        (
            (source, true),
            Ended::Load,
            false,
            Some(Continuation::Nothing),
        ),
        (
            (source, true),
            Ended::Stop,
            false,
            Some(Continuation::Nothing),
        ),
        (
            ("new", true),
            Ended::Load,
            false,
            Some(Continuation::AfterLoad),
        ),
        (
            ("new", true),
            Ended::AbortedLoad,
            false,
            Some(Continuation::Resume),
        ),
    ] {
        let found = decide_continuation(&open, named, ended, should_abort).ok();
        assert_eq!(found, expected, "{named:?} {ended:?} {should_abort}");
    }
}

#[test]
fn tables_from_before_the_load_are_not_taken_for_the_copy() {
    let loading = OpenMove {
        awaits_load: true,
        ..open_move()
    };
    assert!(!has_loaded_dump(&cluster(&loading, false, false)));
    assert!(has_loaded_dump(&cluster(&open_move(), false, false)));
}

#[test]
fn the_stop_that_ends_a_move_cannot_be_aborted() {
    let open = open_move();
    let (complete, source) = (completed_record(open.clone()), &open.source.workload_uid);
    assert!(ensure_may_abort(&complete, source, Goal::Stop).is_err());
    assert!(ensure_may_abort(&complete, "new", Goal::Stop).is_ok());
    assert!(ensure_may_abort(&open, source, Goal::Stop).is_ok());
}

#[test]
fn the_owners_log_format_outlasts_a_second_command() {
    let first = continue_record(open_move(), None, Some("MIXED"));
    let second = continue_record(open_move(), Some(&first), Some("ROW"));
    assert_eq!(second.earlier_log_format.as_deref(), Some("MIXED"));
}

#[test]
fn a_table_that_was_altered_since_its_comparison_is_compared_again() {
    let keys = ["shop.Orders", "shop.items"].map(rows_key_of_name);
    let altered = UnprovenRows {
        altered_tables: ["shop.orders".to_owned()].into(),
        is_anywhere: false,
    };
    let mut proven = ProvenRows::default();
    proven.add_comparison(&altered, keys.clone());
    assert!(!proven.has_gaps());

    proven.add_comparison(&altered, []);
    assert!(proven.has_gaps() && !proven.contains(&keys[0]) && proven.contains(&keys[1]));
}
