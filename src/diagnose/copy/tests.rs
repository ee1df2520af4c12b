use super::CopyRequest;
use super::contents::{Contents, Differences, Grant};
use model::backup::Database;
use model::backup::catalog::Grantee;
use model::testing::{
    healthy_galera, healthy_replication, server_report_mut, single_server_snapshot,
};

#[test]
fn a_copy_that_would_do_harm_is_refused() {
    let (source, mut other) = (single_server_snapshot(), single_server_snapshot());
    other.target_workload_mut().uid = "other".to_owned();
    let all = [("shop", 3), ("crm", 1), ("test", 0)].map(|(name, table_count)| Database {
        name: name.to_owned(),
        table_count,
        data_bytes: None,
    });
    for (target, is_final, into, selected, problem) in [
        (&other, true, None, 0..2, None),
        (&other, false, None, 0..1, None),
        (&source, false, Some("copy"), 0..1, None),
        (&other, true, None, 0..1, Some("also serves crm")),
        (&other, false, None, 2..3, Some("no tables")),
        (&source, false, None, 0..3, Some("both the source")),
        (&source, false, Some("SHOP"), 0..1, Some("both the source")),
    ] {
        let request = CopyRequest {
            pod: None,
            source: &source,
            target,
            is_final,
            into,
        };
        match (request.check_databases(&all, &all[selected]), problem) {
            (Ok(()), None) => {}
            (Err(failure), Some(text)) if failure.message.contains(text) => {}
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_move_reads_only_a_server_that_has_all_writes() {
    let target = single_server_snapshot();
    for (source, is_final, is_accepted) in [
        (healthy_galera(), true, true),
        (healthy_replication(), false, true),
        (healthy_replication(), true, false),
    ] {
        let request = CopyRequest {
            source: &source,
            target: &target,
            is_final,
            into: None,
            pod: Some("db-1"),
        };
        let chosen = request.choose_server().ok().map(|it| source.pod_name(it));
        assert_eq!(chosen.as_deref(), is_accepted.then_some("db-1"));
    }
}

#[test]
fn a_move_does_not_make_the_case_of_table_names_matter() {
    let (mut source, target) = (healthy_replication(), single_server_snapshot());
    server_report_mut(&mut source, 0).has_case_insensitive_names = true;
    let request = CopyRequest {
        source: &source,
        target: &target,
        is_final: true,
        into: None,
        pod: None,
    };
    let refusal = request.choose_server().unwrap_err();
    assert!(refusal.message.contains("ignores the case"), "{refusal}");
}

#[test]
fn only_what_the_target_lacks_or_changes_is_a_fault() {
    let contents = |rows: [[&str; 3]; 4]| {
        Contents::from(rows.map(|[name, a, b]| (name.to_owned(), (a.to_owned(), b.to_owned()))))
    };
    let found = Differences::between(
        &contents([
            ["a", "1", ""],
            ["b", "1", ""],
            ["c", "1", "x"],
            ["d", "1", ""],
        ]),
        &contents([
            ["a", "1", ""],
            ["b", "2", ""],
            ["c", "1", "y"],
            ["e", "1", ""],
        ]),
    );
    assert_eq!(found.faults, ["b: 2 instead of 1", "d: missing"]);
    assert_eq!(found.reworded, ["c"]);
}

#[test]
fn the_names_in_a_grant_stay_names() {
    let grant = Grant {
        grantee: Grantee {
            user: "o'`".into(),
            host: "%".into(),
        },
        privilege: "SELECT".into(),
        kind: String::new(),
        database: "*".into(),
        object: "a`b".into(),
        column: "c".into(),
        is_grantable: true,
    };
    assert_eq!(
        grant.to_sql(),
        "GRANT SELECT (`c`) ON `*`.`a``b` TO `o'```@`%` WITH GRANT OPTION"
    );
    let lesser = Grant {
        is_grantable: false,
        ..grant.clone()
    };
    assert!(lesser.is_among(&[grant.clone()].into()) && !grant.is_among(&[lesser].into()));
}
