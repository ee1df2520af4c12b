use super::clients::{ClientDirectory, ClientPod};
use super::rates::RateMeter;
use super::statement::used_tables;
use super::testing::*;
use super::waits::Blocker;
use super::*;
use crate::galera::wsrep::LocalState;
use crate::testing::{galera_state_mut, healthy_galera, single_server_snapshot};

/// The trees of db-0, each as `CAUSE ROOT: WAITER >NESTED …`. `?` marks the first candidate.
fn trees(snapshot: &Snapshot) -> Vec<String> {
    let member = MemberSessions::of(snapshot, Ordinal::new(0)).unwrap();
    let describe = |tree: waits::BlockerTree| {
        let root = match &tree.root {
            Blocker::Sessions(holders) => {
                Vec::from_iter(holders.iter().map(|it| it.id.to_string())).join("+")
            }
            Blocker::Unproven(candidates) => format!("{}?", candidates[0].id),
            Blocker::DetachedTransaction(_) => "xa".to_owned(),
            Blocker::Sst | Blocker::NoSession => "-".to_owned(),
        };
        let waits = tree.waits.iter();
        let waits =
            waits.map(|(depth, wait)| format!(" {}{}", ">".repeat(*depth), wait.session.id));
        format!("{:?} {root}:{}", tree.cause, waits.collect::<String>())
    };
    member.blocker_trees().into_iter().map(describe).collect()
}

fn trees_of(mut snapshot: Snapshot, sessions: impl Into<Vec<Session>>) -> Vec<String> {
    set_sessions(&mut snapshot, 0, sessions);
    trees(&snapshot)
}

#[test]
fn row_locks_form_a_tree_behind_the_idle_transaction() {
    let mut snapshot = single_server_snapshot();
    set_sessions(
        &mut snapshot,
        0,
        [idle(1, 90).in_transaction(1), idle(2, 99).in_transaction(5)],
    )
    .add_row_lock_wait(3, 30, 1)
    .add_row_lock_wait(4, 20, 1)
    .add_row_lock_wait(5, 10, 3);
    assert_eq!(trees(&snapshot), ["RowLock 1: 3 >5 4"]);
}

#[test]
fn a_prepared_xa_transaction_blocks_without_a_session() {
    let mut snapshot = single_server_snapshot();
    let sessions = set_sessions(&mut snapshot, 0, [idle(1, 30)]).add_row_lock_wait(3, 30, 38);
    sessions
        .detached_transactions
        .extend(idle(38, 60).in_transaction(1).transaction);
    assert_eq!(trees(&snapshot), ["RowLock xa: 3"]);
}

#[test]
fn a_cycle_of_waits_is_still_shown() {
    let mut snapshot = single_server_snapshot();
    set_sessions(&mut snapshot, 0, [])
        .add_row_lock_wait(1, 30, 2)
        .add_row_lock_wait(2, 20, 1);
    assert_eq!(trees(&snapshot), ["RowLock -: 1 >2"]);
}

#[test]
fn the_holder_of_lock_tables_is_found_among_idle_sessions() {
    let sessions = [
        idle(1, 20),
        idle(2, 45).holding_lock_tables(),
        idle(3, 21).of_local_root().in_transaction(7),
        running(4, 20, METADATA_LOCK, INSERT),
        running(5, 3, METADATA_LOCK, "select * from t"),
    ];
    assert_eq!(
        trees_of(single_server_snapshot(), sessions),
        ["TableLock 2?: 4 5"]
    );
}

#[test]
fn writers_queue_behind_a_ddl_statement_that_waits_for_a_transaction() {
    let sessions = [
        idle(1, 31),
        idle(2, 300).in_transaction(0),
        idle(3, 5).in_transaction(1),
        running(
            4,
            30,
            METADATA_LOCK,
            "/* migration */ ALTER TABLE `s`.`t` ADD x INT",
        ),
        running(5, 29, METADATA_LOCK, INSERT),
    ];
    assert_eq!(
        trees_of(single_server_snapshot(), sessions),
        ["TableLock 2?: 4 >5"]
    );
}

#[test]
fn only_a_conflicting_lock_on_the_same_table_is_proof() {
    let cases = [
        ("ALTER TABLE t FORCE", "1+2"),
        ("CREATE INDEX i ON \"crm\".\"t\" (u)", "3"),
        ("DROP TABLE IF EXISTS x, crm.t", "3"),
        ("RENAME TABLE T TO x", "4"),
        ("LOCK TABLES t READ, crm.t WRITE", "3"),
        ("CREATE TABLE x SELECT * FROM t JOIN locked", "5"),
        ("INSERT INTO u SELECT * FROM t /* FROM locked */", "6"),
        ("INSERT INTO locked SELECT * FROM u", "5"),
        ("INSERT INTO a_view VALUES ('FROM locked')", "5?"),
        ("DROP TABLE t…", "1?"),
    ];
    for (statement, root) in cases {
        let mut snapshot = single_server_snapshot();
        let mut sessions: Vec<Session> = (1..=6).map(|id| idle(id, 30 + id)).collect();
        sessions.push(running(9, 20, METADATA_LOCK, statement));
        set_sessions(&mut snapshot, 0, sessions)
            .add_table_lock(1, "SHARED_READ", "s.t")
            .add_table_lock(2, "SHARED_WRITE", "s.t")
            .add_table_lock(3, "SHARED_WRITE", "crm.t")
            .add_table_lock(4, "SHARED_READ", "s.T")
            .add_table_lock(5, "SHARED_NO_READ_WRITE", "s.locked")
            .add_table_lock(6, "SHARED_READ_ONLY", "s.u");
        assert_eq!(
            trees(&snapshot),
            [format!("TableLock {root}: 9")],
            "{statement}"
        );
    }
}

#[test]
fn the_only_possible_holder_is_proven_if_the_list_is_complete() {
    for (is_complete, expected) in [(true, "TableLock 2: 3"), (false, "TableLock 1?: 3")] {
        let mut snapshot = single_server_snapshot();
        let sessions = [
            idle(1, 21),
            idle(2, 90),
            running(3, 20, METADATA_LOCK, INSERT),
        ];
        set_sessions(&mut snapshot, 0, sessions)
            .add_table_lock(1, "SHARED_WRITE", "s.t")
            .add_table_lock(2, "SHARED_READ_ONLY", "s.written_by_trigger")
            .has_all_metadata_locks = is_complete;
        assert_eq!(trees(&snapshot), [expected]);
    }

    let sessions = [idle(1, 21), running(2, 20, BACKUP_LOCK, INSERT)];
    assert_eq!(
        trees_of(single_server_snapshot(), sessions),
        ["GlobalLock 1: 2"]
    );
}

#[test]
fn a_global_lock_is_ascribed_to_another_client_that_has_been_quiet_since() {
    let sessions = [
        idle(1, 3600).of_local_root(),
        idle(2, 26).of_local_root(),
        idle(3, 1).of_local_root(),
        idle(4, 20),
        idle(5, 21).of_local_root().in_transaction(1),
        running(6, 20, BACKUP_LOCK, INSERT),
    ];
    assert_eq!(
        trees_of(single_server_snapshot(), sessions),
        ["GlobalLock 2?: 6"]
    );
}

#[test]
fn a_request_for_the_global_lock_waits_for_a_running_write() {
    let sessions = [
        idle(1, 21),
        running(2, 90, "Sending data", "INSERT INTO a SELECT * FROM b"),
        running(3, 20, BACKUP_LOCK, "flush tables with read lock"),
        running(4, 19, BACKUP_LOCK, INSERT),
    ];
    assert_eq!(
        trees_of(single_server_snapshot(), sessions),
        ["GlobalLock 2?: 3 >4"]
    );
}

#[test]
fn the_commits_of_a_group_wait_for_the_same_acknowledgement() {
    let sessions = [
        running(1, 20, SEMI_SYNC, INSERT),
        running(2, 19, "Commit", INSERT),
    ];
    assert_eq!(
        trees_of(single_server_snapshot(), sessions),
        ["SemiSync -: 1 2"]
    );
}

#[test]
fn galera_commits_wait_for_a_ddl_statement_an_applier_or_a_backup_stage() {
    let commit = running(3, 19, CERTIFICATION, INSERT);
    let ddl = running(
        1,
        20,
        "copy to tmp table",
        "alter table big add column x int",
    )
    .of_applier();
    assert_eq!(
        trees_of(healthy_galera(), [ddl, commit.clone()]),
        ["GaleraDdl 1: 3"]
    );

    let holder = idle(1, 25).holding_lock_tables();
    let applier = running(2, 20, METADATA_LOCK, INSERT).of_applier();
    assert_eq!(
        trees_of(healthy_galera(), [holder, applier, commit.clone()]),
        ["TableLock 1?: 2 >3"]
    );

    assert_eq!(
        trees_of(healthy_galera(), [idle(1, 20), commit.clone()]),
        ["Commit -: 3"]
    );
    let mut desynced = healthy_galera();
    galera_state_mut(&mut desynced, 0).status.local_state = LocalState::DonorDesynced;
    assert_eq!(
        trees_of(desynced, [idle(1, 20), commit]),
        ["GlobalLock 1?: 3"]
    );
}

#[test]
fn slow_statements_short_commits_and_named_locks_are_no_waits() {
    let sessions = [
        running(1, 900, "Sending data", "select count(*) from t"),
        running(2, 0, "Commit", "COMMIT"),
        running(3, 60, "User lock", "select get_lock('a',99)"),
    ];
    assert_eq!(trees_of(single_server_snapshot(), sessions), [""; 0]);
}

#[test]
fn statements_are_recognised_behind_comments_and_prefixes() {
    let cases = [
        (
            "/* a */ -- b\n alter table if exists s.`t` add x int",
            StatementKind::Ddl,
            vec!["t"],
        ),
        (
            "/*!40000 ALTER TABLE `t` DISABLE KEYS */",
            StatementKind::Ddl,
            vec!["t"],
        ),
        (
            "SET STATEMENT lock_wait_timeout=9 FOR TRUNCATE TABLE t",
            StatementKind::Ddl,
            vec!["t"],
        ),
        (
            "create temporary table x (i int)",
            StatementKind::Other,
            vec![],
        ),
        (
            "UPDATE IGNORE a JOIN b SET v=1",
            StatementKind::Write,
            vec!["a", "b"],
        ),
        (
            "SELECT /*!40001 SQL_NO_CACHE */ `id` FROM `t`",
            StatementKind::Dump,
            vec!["t"],
        ),
        ("/* cut off", StatementKind::Other, vec![]),
    ];
    for (statement, kind, tables) in cases {
        assert_eq!(StatementKind::of(statement), kind, "{statement}");
        let names = used_tables(statement, "s").into_iter().map(|it| it.name);
        assert_eq!(Vec::from_iter(names), tables, "{statement}");
    }
}

#[test]
fn clients_are_found_by_address_and_by_dns_name() {
    let pod = |namespace: &str, ip: &str| ClientPod {
        namespace: namespace.to_owned(),
        name: "web-0".to_owned(),
        ips: vec![ip.to_owned()],
        workload: "sts/web".to_owned(),
        is_maintenance: false,
    };
    let mut directory = ClientDirectory::new("shop");
    directory.add_pods([pod("shop", "10.0.0.7"), pod("staging", "fd00::8")]);

    let cases = [
        ("10.0.0.7:4000", "sts/web"),
        ("::ffff:10.0.0.7:4000", "sts/web"),
        ("10-0-0-7.web.shop.svc.cluster.local:4000", "sts/web"),
        (
            "web-0.web.staging.svc.cluster.local:4000",
            "staging/sts/web",
        ),
        ("fd00::8:4000", "staging/sts/web"),
        ("10.0.0.9:4000", "10.0.0.9"),
        ("localhost", "localhost"),
    ];
    for (host, client) in cases {
        let session = Session {
            host: host.to_owned(),
            ..idle(1, 0)
        };
        assert_eq!(directory.client_of(&session), client);
        assert_eq!(
            directory.is_session_of(&session, "sts/web"),
            client == "sts/web",
            "{host}"
        );
    }
}

#[test]
fn rates_leave_out_the_check_itself_and_end_at_a_restart() {
    let mut meter = RateMeter::default();
    let mut queries_per_second = |readings: [(u64, u64, u64); 2]| {
        let mut snapshot = single_server_snapshot();
        set_sessions(&mut snapshot, 0, []).counters =
            Some(readings.map(|(millis, queries, own_queries)| Counters {
                time: Duration::from_millis(millis),
                queries,
                own_queries,
                ..Counters::default()
            }));
        meter
            .measure(&snapshot)
            .values()
            .next()
            .map(|it| it.queries_per_second)
    };

    assert_eq!(
        queries_per_second([(0, 100, 10), (1000, 165, 25)]),
        Some(50.0)
    );
    assert_eq!(
        queries_per_second([(0, 100, 10), (1000, 165, 25)]),
        Some(50.0)
    );
    assert_eq!(
        queries_per_second([(2900, 196, 10), (3000, 211, 25)]),
        Some(10.0)
    );
    assert_eq!(queries_per_second([(9000, 10, 10), (9100, 25, 25)]), None);
    assert_eq!(
        queries_per_second([(9150, 50, 10), (9160, 65, 25)]),
        None,
        "too short"
    );
}
