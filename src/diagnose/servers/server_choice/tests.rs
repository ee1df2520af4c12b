use super::*;
use model::failure::Exit;
use model::galera::wsrep::LocalState;
use model::testing::{
    healthy_galera, healthy_replication, make_unresponsive, ring_of_three_servers,
    server_report_mut, single_server_snapshot, snapshot_from_servers, split_brain_galera,
};

fn try_choose(
    snapshot: &Snapshot,
    on: &ServerSelector,
    write: bool,
) -> Result<(u32, ChosenServerRole), (Exit, String)> {
    let effect = if write {
        SqlEffect::ChangesData
    } else {
        SqlEffect::ReadsOnly
    };
    choose_server(snapshot, on, effect)
        .map(|choice| (choice.ordinal.number(), choice.role))
        .map_err(|failure| (failure.exit_code(), failure.message))
}

fn on_pod(ordinal: u32) -> ServerSelector {
    ServerSelector::Pod(format!("db-{ordinal}"))
}

#[test]
fn one_statement_that_may_not_run_stops_all() {
    let texts = |texts: &[&str]| {
        texts
            .iter()
            .map(|text| (*text).to_owned())
            .collect::<Vec<_>>()
    };
    let run =
        |list: &[&str], write| split_and_check_statements(&texts(list), Quoting::default(), write);
    let statements = run(&["select 1; select 2", "\n\nselect 3"], false).unwrap();
    let texts_and_lines: Vec<_> = statements
        .iter()
        .map(|statement| (statement.text.as_str(), statement.line))
        .collect();
    assert_eq!(
        texts_and_lines,
        [("select 1", 1), ("select 2", 1), ("select 3", 3)]
    );

    let refusal = run(&["select 1;\ndrop\n  table t"], false).unwrap_err();
    assert_eq!(refusal.exit_code(), Exit::Refused);
    assert_eq!(
        refusal.message,
        "not without --write: drop table t (DROP may change something)"
    );
    assert_eq!(run(&["drop table t"], true).unwrap().len(), 1);

    for text in ["", " -- nothing", "select 'open", "\\! ls"] {
        assert_eq!(
            run(&[text], true).unwrap_err().exit_code(),
            Exit::Usage,
            "{text}"
        );
    }
    assert_eq!(
        run(&["select 1;\n\nselect 'open"], true)
            .unwrap_err()
            .message,
        "line 3: a quote or a comment that begins here or later does not end"
    );
}

#[test]
fn healthy_clusters_have_a_server_for_every_selector() {
    assert_eq!(
        try_choose(&healthy_galera(), &ServerSelector::Primary, true),
        Ok((0, ChosenServerRole::SyncedGaleraMember))
    );
    assert_eq!(
        try_choose(&healthy_galera(), &on_pod(2), true),
        Ok((2, ChosenServerRole::NamedByUser))
    );
    assert_eq!(
        try_choose(&healthy_replication(), &ServerSelector::Primary, true),
        Ok((0, ChosenServerRole::Primary))
    );
    assert_eq!(
        try_choose(&healthy_replication(), &ServerSelector::Replica, false),
        Ok((1, ChosenServerRole::Replica))
    );
    assert_eq!(
        try_choose(&healthy_replication(), &on_pod(1), false),
        Ok((1, ChosenServerRole::NamedByUser))
    );
    assert_eq!(
        try_choose(&single_server_snapshot(), &ServerSelector::Primary, true),
        Ok((0, ChosenServerRole::OnlyServer))
    );
}

#[test]
fn a_write_goes_to_the_primary_only() {
    let refused =
        |snapshot: &Snapshot, on: &ServerSelector| try_choose(snapshot, on, true).unwrap_err();
    let (exit, message) = refused(&healthy_replication(), &on_pod(1));
    assert_eq!(exit, Exit::Refused);
    assert!(
        message.starts_with("db-1 is not the primary, db-0 is"),
        "{message}"
    );

    let mut read_only_primary = healthy_replication();
    server_report_mut(&mut read_only_primary, 0).read_only = true;
    assert!(
        refused(&read_only_primary, &ServerSelector::Primary)
            .1
            .starts_with("db-0 is read-only")
    );
    assert_eq!(
        try_choose(&read_only_primary, &ServerSelector::Primary, false),
        Ok((0, ChosenServerRole::Primary))
    );

    for on in [ServerSelector::All, ServerSelector::Replica] {
        assert_eq!(
            ensure_write_allowed(&on).unwrap_err().exit_code(),
            Exit::Refused
        );
    }
    assert!(
        ensure_write_allowed(&ServerSelector::Primary).is_ok()
            && ensure_write_allowed(&on_pod(1)).is_ok()
    );
    // `SET GLOBAL read_only=1` belongs on the replica that is writable, and `=0` on the primary
    // that is not.
    for on in [on_pod(1), ServerSelector::Primary] {
        assert!(
            choose_server(&read_only_primary, &on, SqlEffect::ChangesServerSettings).is_ok(),
            "{on:?}"
        );
    }

    let mut desynced = healthy_galera();
    server_report_mut(&mut desynced, 1)
        .galera
        .as_mut()
        .unwrap()
        .status
        .local_state = LocalState::DonorDesynced;
    assert!(
        refused(&desynced, &on_pod(1))
            .1
            .contains("no Synced member")
    );
    assert_eq!(
        try_choose(&desynced, &on_pod(1), false),
        Ok((1, ChosenServerRole::NamedByUser))
    );
}

#[test]
fn a_member_that_rejects_every_statement_is_not_chosen() {
    let mut snapshot = healthy_galera();
    server_report_mut(&mut snapshot, 0)
        .galera
        .as_mut()
        .unwrap()
        .status
        .is_ready = false;
    assert_eq!(
        try_choose(&snapshot, &ServerSelector::Primary, false).map(|(ordinal, _)| ordinal),
        Ok(1)
    );
}

#[test]
fn an_ambiguous_primary_is_refused() {
    let (exit, message) =
        try_choose(&split_brain_galera(), &ServerSelector::Primary, false).unwrap_err();
    assert_eq!(exit, Exit::Refused);
    assert!(message.starts_with("split brain: "), "{message}");
    let mut old_primary_back = healthy_replication();
    server_report_mut(&mut old_primary_back, 1).channels.clear();
    server_report_mut(&mut old_primary_back, 1).read_only = false;
    let (exit, message) =
        try_choose(&old_primary_back, &ServerSelector::Primary, false).unwrap_err();
    assert_eq!(
        (exit, message.contains("db-0, db-1 each could be")),
        (Exit::Refused, true),
        "{message}"
    );
}

#[test]
fn each_server_of_a_ring_may_be_written_when_it_is_named() {
    let snapshot = ring_of_three_servers();
    assert_eq!(
        try_choose(&snapshot, &ServerSelector::Primary, true)
            .unwrap_err()
            .0,
        Exit::Refused
    );
    assert_eq!(
        try_choose(&snapshot, &on_pod(2), true),
        Ok((2, ChosenServerRole::NamedByUser))
    );
}

#[test]
fn an_unresponsive_server_is_never_chosen() {
    let mut snapshot = healthy_replication();
    make_unresponsive(&mut snapshot, 0);
    for on in [ServerSelector::Primary, on_pod(0)] {
        assert_eq!(
            try_choose(&snapshot, &on, false).unwrap_err().0,
            Exit::Unobserved,
            "{on:?}"
        );
    }
    assert_eq!(
        try_choose(&snapshot, &ServerSelector::Replica, false),
        Ok((1, ChosenServerRole::Replica))
    );

    make_unresponsive(&mut snapshot, 1);
    make_unresponsive(&mut snapshot, 2);
    assert_eq!(
        try_choose(&snapshot, &ServerSelector::Replica, false)
            .unwrap_err()
            .0,
        Exit::Unobserved
    );

    let mut galera = healthy_galera();
    make_unresponsive(&mut galera, 0);
    assert_eq!(
        try_choose(&galera, &ServerSelector::Primary, true),
        Ok((1, ChosenServerRole::SyncedGaleraMember))
    );

    assert_eq!(
        try_choose(&snapshot_from_servers([]), &ServerSelector::Primary, false)
            .unwrap_err()
            .0,
        Exit::Failed
    );
    assert_eq!(
        ensure_has_members(&snapshot_from_servers([]))
            .unwrap_err()
            .message,
        "db is scaled to 0: there is no server to query"
    );
}

#[test]
fn replicas_must_run_and_exist() {
    let mut snapshot = healthy_replication();
    for replica in [1, 2] {
        server_report_mut(&mut snapshot, replica).channels[0].is_sql_thread_running = false;
    }
    assert_eq!(
        try_choose(&snapshot, &ServerSelector::Replica, false)
            .unwrap_err()
            .0,
        Exit::Failed
    );

    for snapshot in [healthy_galera(), single_server_snapshot()] {
        assert_eq!(
            try_choose(&snapshot, &ServerSelector::Replica, false)
                .unwrap_err()
                .0,
            Exit::Failed
        );
    }

    let (exit, message) = try_choose(
        &healthy_galera(),
        &ServerSelector::Pod("db-7".to_owned()),
        false,
    )
    .unwrap_err();
    assert_eq!(
        (exit, message.as_str()),
        (Exit::Failed, "db has no pod db-7")
    );
}
