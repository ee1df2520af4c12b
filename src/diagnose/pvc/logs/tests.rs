use super::*;
use model::cluster::server::GtidVariables;
use model::testing::{
    gtid_variables, healthy_replication, make_unresponsive, running_server_disk, server_report_mut,
    single_server_snapshot,
};

fn history_of(snapshot: &Snapshot) -> BinlogHistory {
    BinlogHistory::from_snapshot(snapshot).unwrap()
}

fn gtid_state(text: &str) -> GtidState {
    text.parse().unwrap()
}

#[test]
fn a_log_lacks_nothing_if_the_primary_has_logged_and_the_replicas_have_reached_it() {
    let mut snapshot = healthy_replication();
    server_report_mut(&mut snapshot, 0).gtid_variables = GtidVariables {
        binlog_state: gtid_state("0-10-3514,0-11-3500"),
        ..gtid_variables("0-10-3514", "0-11-3500")
    };
    // A new replica: its own log has transactions of one server only.
    server_report_mut(&mut snapshot, 2).gtid_variables = gtid_variables("0-10-3512", "0-10-3512");
    let logs = history_of(&snapshot);
    assert!(
        logs.missing_ranges(&gtid_state("0-11-3500,0-10-3501"))
            .is_empty()
    );
    assert_eq!(
        logs.missing_ranges(&gtid_state("0-10-3514")),
        BTreeSet::from(["0-10-3513..3514".to_owned()]),
        "db-2 is behind"
    );
    assert_eq!(
        logs.missing_ranges(&gtid_state("0-10-3510,0-12-3511")),
        BTreeSet::from(["0-12-1..3511".to_owned()])
    );
}

#[test]
fn a_primary_without_its_first_binary_logs_cannot_be_compared() {
    let mut snapshot = healthy_replication();
    server_report_mut(&mut snapshot, 0).gtid_variables = gtid_variables("0-10-4000", "0-12-3599");
    assert!(
        BinlogHistory::from_snapshot(&snapshot)
            .unwrap_err()
            .to_string()
            .contains("does not go back far enough")
    );
    server_report_mut(&mut snapshot, 0).gtid_variables = gtid_variables("0-10-4000", "");
    server_report_mut(&mut snapshot, 1).gtid_variables = GtidVariables {
        binlog_state: gtid_state("0-10-4000,0-11-4001"),
        ..gtid_variables("0-11-4001", "0-10-4000")
    };
    assert!(
        BinlogHistory::from_snapshot(&snapshot)
            .unwrap_err()
            .to_string()
            .contains("db-1 has transactions")
    );
    let id = server_report_mut(&mut snapshot, 0).server_id;
    server_report_mut(&mut snapshot, 0).gtid_variables =
        gtid_variables(&format!("0-{id}-4000"), "");
    server_report_mut(&mut snapshot, 1).gtid_variables =
        gtid_variables(&format!("0-{id}-4003"), &format!("0-{id}-4003"));
    server_report_mut(&mut snapshot, 2).gtid_variables =
        gtid_variables(&format!("0-{id}-4001"), &format!("0-{id}-4001"));
    assert!(
        BinlogHistory::from_snapshot(&snapshot).is_ok(),
        "the primary was queried first"
    );
    make_unresponsive(&mut snapshot, 1);
    assert!(matches!(
        BinlogHistory::from_snapshot(&snapshot),
        Err(IncomparableBinlog::ServerUnresponsive(_))
    ));
}

#[test]
fn only_a_log_with_the_present_name_counts() {
    let mut snapshot = healthy_replication();
    let found = |names: &[&str]| DataDirState {
        binlog_states: names
            .iter()
            .map(|name| ((*name).to_owned(), gtid_state("0-10-7")))
            .collect(),
        ..running_server_disk(None)
    };
    let logs = history_of(&snapshot);
    assert!(
        logs.final_log_state("db-3", &found(&["binlog"])).is_ok()
            && logs
                .final_log_state("db-3", &found(&["binlog", "old"]))
                .is_ok()
    );
    assert!(
        logs.final_log_state("db-3", &found(&["old"]))
            .unwrap_err()
            .to_string()
            .contains("log to binlog, but the log on this volume is old")
    );
    for ordinal in 0..3 {
        server_report_mut(&mut snapshot, ordinal).binlog.basename =
            Some(format!("/var/lib/mysql/db-{ordinal}-bin"));
    }
    let logs = history_of(&snapshot);
    assert!(
        logs.final_log_state("db-3", &found(&["db-3-bin"])).is_ok()
            && logs.final_log_state("db-3", &found(&["db-2-bin"])).is_err()
    );
    server_report_mut(&mut snapshot, 1).binlog.basename = Some("/logs/db-1-bin".to_owned());
    assert!(
        BinlogHistory::from_snapshot(&snapshot)
            .unwrap_err()
            .to_string()
            .contains("outside of its data directory, in /logs")
    );
    server_report_mut(&mut snapshot, 1).binlog.basename = None;
    assert!(matches!(
        BinlogHistory::from_snapshot(&snapshot),
        Err(IncomparableBinlog::UnknownLocation { .. })
    ));
}

#[test]
fn a_log_in_innodb_cannot_be_compared_with_files() {
    let mut snapshot = healthy_replication();
    server_report_mut(&mut snapshot, 1).binlog.is_in_innodb = true;
    assert!(
        BinlogHistory::from_snapshot(&snapshot)
            .unwrap_err()
            .to_string()
            .contains("in InnoDB")
    );
}

#[test]
fn one_server_alone_may_have_had_replicas() {
    assert!(BinlogHistory::from_snapshot(&single_server_snapshot()).is_ok());
}

#[test]
fn without_log_slave_updates_the_relay_log_shows_what_a_volume_has_replicated() {
    let mut snapshot = healthy_replication();
    for ordinal in 0..3 {
        let server = server_report_mut(&mut snapshot, ordinal);
        server.binlog.logs_replica_updates = false;
        server.gtid_variables = gtid_variables("", "0-10-90");
    }
    server_report_mut(&mut snapshot, 0).gtid_variables = gtid_variables("0-10-90", "0-11-50");
    let history = history_of(&snapshot);

    let missing = |logged: &str, received: &str| {
        let files = DataDirState {
            binlog_states: [("binlog".to_owned(), gtid_state(logged))].into(),
            received_gtid_state: gtid_state(received),
            ..running_server_disk(None)
        };
        let state = history.final_log_state("db-3", &files);
        state.map(|state| Vec::from_iter(history.missing_ranges(&state)).join("+"))
    };
    assert_eq!(missing("", "0-10-80").unwrap(), "");
    assert_eq!(missing("", "0-11-50").unwrap(), "");
    assert_eq!(missing("", "0-11-52").unwrap(), "0-11-51..52");
    assert_eq!(missing("0-13-81", "0-10-80").unwrap(), "0-13-1..81");
    assert_eq!(
        missing("0-10-7", ""),
        Err(IncomparableBinlog::ReplicatedChangesNotLogged)
    );
}
