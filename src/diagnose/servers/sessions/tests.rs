use super::kill::*;
use super::*;
use model::cluster::sessions::testing::*;
use model::testing::{healthy_galera, make_unresponsive, single_server_snapshot};

fn request(selector: SessionSelector) -> KillRequest {
    KillRequest {
        selector,
        is_query_only: false,
        is_confirmed_in_advance: false,
    }
}

fn plan(selector: SessionSelector, snapshot: &Snapshot) -> Result<KillPlan, KillObstacle> {
    plan_kill(&request(selector), snapshot, &ClientDirectory::default())
}

fn target_ids(plan: &KillPlan) -> Vec<u64> {
    plan.targets.iter().map(|it| it.session.id).collect()
}

fn refusal_code(result: Result<KillPlan, KillObstacle>) -> &'static str {
    match result {
        Err(KillObstacle::Refused(refusal)) => refusal.rule.code,
        other => panic!("{other:?}"),
    }
}

#[test]
fn protected_sessions_are_skipped_whatever_selects_them() {
    let mut snapshot = healthy_galera();
    let sessions = [
        idle(1, 5),
        Session {
            command: "Binlog Dump".to_owned(),
            ..idle(2, 5)
        },
        idle(3, 5).of_applier(),
        running(4, 5, "copy to tmp table", "ALTER TABLE t FORCE"),
        running(
            5,
            5,
            "Writing to net",
            "SELECT /*!40001 SQL_NO_CACHE */ * FROM `t`",
        ),
        idle(6, 5).of_local_root(),
        Session {
            has_backup_lock: true,
            ..idle(7, 5)
        },
        running(8, 4, CERTIFICATION, INSERT),
    ];
    set_sessions(&mut snapshot, 0, sessions).backup_program = Some("mariadb-backup".to_owned());
    let ids = |ids: std::ops::RangeInclusive<u64>| {
        SessionSelector::Ids(ids.map(|id| ("db-0".to_owned(), id)).collect())
    };

    let all = plan(ids(1..=8), &snapshot).unwrap();
    assert_eq!((target_ids(&all), all.skipped.len()), (vec![1], 7));
    assert_eq!(refusal_code(plan(ids(2..=8), &snapshot)), "MDB825");
    assert_eq!(
        refusal_code(plan(SessionSelector::Blockers, &snapshot)),
        "MDB825"
    );
}

#[test]
fn no_other_session_is_killed_in_place_of_a_backup() {
    let mut snapshot = single_server_snapshot();
    let sessions = [
        idle(1, 21),
        idle(2, 0).of_local_root(),
        running(3, 20, BACKUP_LOCK, INSERT),
    ];
    set_sessions(&mut snapshot, 0, sessions).backup_program = Some("mariadb-backup".to_owned());
    assert_eq!(
        refusal_code(plan(SessionSelector::Blockers, &snapshot)),
        "MDB828"
    );
}

#[test]
fn only_roots_of_lasting_waits_are_blockers() {
    let mut snapshot = single_server_snapshot();
    set_sessions(
        &mut snapshot,
        0,
        [
            idle(1, 400).in_transaction(1),
            idle(2, 100).in_transaction(1),
        ],
    )
    .add_row_lock_wait(3, 30, 1)
    .add_row_lock_wait(4, 20, 3)
    .add_row_lock_wait(5, 0, 2);

    assert_eq!(
        target_ids(&plan(SessionSelector::Blockers, &snapshot).unwrap()),
        [1]
    );
    let idle_for = |seconds| SessionSelector::IdleInTransaction(Duration::from_secs(seconds));
    assert_eq!(target_ids(&plan(idle_for(100), &snapshot).unwrap()), [1, 2]);
    assert_eq!(target_ids(&plan(idle_for(300), &snapshot).unwrap()), [1]);
}

#[test]
fn an_empty_plan_requires_that_all_servers_were_read_and_none_waits() {
    let mut snapshot = healthy_galera();
    for ordinal in 0..3 {
        set_sessions(&mut snapshot, ordinal, []);
    }
    assert_eq!(
        plan(SessionSelector::Blockers, &snapshot),
        Ok(KillPlan::default())
    );

    set_sessions(&mut snapshot, 0, [running(1, 20, CERTIFICATION, INSERT)]);
    assert_eq!(
        refusal_code(plan(SessionSelector::Blockers, &snapshot)),
        "MDB826"
    );

    make_unresponsive(&mut snapshot, 2);
    let result = plan(SessionSelector::Blockers, &snapshot);
    assert!(
        matches!(result, Err(KillObstacle::Unread { .. })),
        "{result:?}"
    );
}

#[test]
fn the_statement_checks_the_session_and_contains_no_text_of_the_server() {
    let mut snapshot = single_server_snapshot();
    set_sessions(
        &mut snapshot,
        0,
        [Session {
            host: "a'b".to_owned(),
            ..idle(7, 0)
        }],
    );
    let selector = SessionSelector::Ids(vec![("db-0".to_owned(), 7)]);
    let plan = plan(selector.clone(), &snapshot).unwrap();

    let statement = kill_statement(&request(selector), &[&plan.targets[0]]);
    let condition = "WHERE (id=7 AND host=X'612762' AND query_id=1000007)) DO KILL CONNECTION";
    assert!(statement.contains(condition), "{statement}");
}

#[test]
fn a_kill_is_followed_until_the_rollback_ends_and_remaining_waits_are_named() {
    let waiter = running(3, 30, METADATA_LOCK, "ALTER TABLE t FORCE");
    let (first, second) = (
        idle(1, 40).in_transaction(900),
        idle(2, 90).in_transaction(0),
    );
    let mut snapshot = single_server_snapshot();
    set_sessions(&mut snapshot, 0, [first, second.clone(), waiter.clone()]).add_table_lock(
        1,
        "SHARED_WRITE",
        "s.t",
    );
    let plan = plan(SessionSelector::Blockers, &snapshot).unwrap();
    let progress =
        |now: &Snapshot| plan.targets[0].progress(&request(SessionSelector::Blockers), now);

    set_sessions(&mut snapshot, 0, [idle(1, 41).in_transaction(300)]);
    assert_eq!(progress(&snapshot), KillProgress::Ending(300));

    set_sessions(&mut snapshot, 0, [second, waiter]);
    assert_eq!(progress(&snapshot), KillProgress::Ended);
    let remaining = plan.remaining_waits(&snapshot, &ClientDirectory::default());
    assert!(remaining[0].contains("blocker: unknown"), "{remaining:?}");
}

#[test]
fn no_session_is_killed_without_proof_and_every_holder_with_it() {
    let sessions = [
        idle(1, 90).in_transaction(0),
        idle(2, 31).in_transaction(1),
        idle(3, 60).in_transaction(0),
        running(4, 30, METADATA_LOCK, "ALTER TABLE t FORCE"),
    ];
    let mut snapshot = single_server_snapshot();
    set_sessions(&mut snapshot, 0, sessions.clone());
    assert_eq!(
        refusal_code(plan(SessionSelector::Blockers, &snapshot)),
        "MDB828"
    );
    assert_eq!(members_lacking_proof(&snapshot).len(), 1);

    set_sessions(&mut snapshot, 0, sessions)
        .add_table_lock(1, "SHARED_READ", "s.t")
        .add_table_lock(2, "SHARED_WRITE", "crm.t")
        .add_table_lock(3, "SHARED_READ", "s.t");
    assert_eq!(
        target_ids(&plan(SessionSelector::Blockers, &snapshot).unwrap()),
        [1, 3]
    );
}
