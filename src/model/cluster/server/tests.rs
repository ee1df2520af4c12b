use super::*;
use crate::testing::{healthy_replication, server_report_mut};

fn gtids(binlog_state: &str, slave_pos: &str, binlog_pos: &str) -> GtidVariables {
    let position = |text: &str| text.parse::<GtidList>().unwrap();
    GtidVariables {
        domain: 0,
        is_strict_mode: true,
        binlog_pos: position(binlog_pos),
        slave_pos: position(slave_pos),
        current_pos: position(binlog_pos),
        binlog_state: binlog_state.parse().unwrap(),
    }
}

#[test]
fn only_an_address_of_the_pod_itself_keeps_clients_away() {
    let closed = |address: &str| {
        ClientAccessSettings {
            bind_address: Some(address.to_owned()),
            ..ClientAccessSettings::default()
        }
        .setting_blocking_connections()
        .is_some()
    };

    for (address, expected) in [
        ("127.0.0.1", true),
        ("localhost", true),
        ("::1,127.0.0.1", true),
        ("127.0.0.1, 10.0.0.7", false),
        ("*", false),
        ("::", false),
        ("0.0.0.0", false),
        ("", false),
    ] {
        assert_eq!(closed(address), expected, "{address}");
    }
}

/// Server 10 was the primary up to 1716, and server 11 up to 9000. The source is the primary
/// now.
#[test]
fn transactions_from_before_the_log_of_a_rebuilt_primary_are_not_errant() {
    let mut replica = server_report_mut(&mut healthy_replication(), 0).clone();
    let mut source = replica.clone();
    source.gtid_variables = gtids("0-11-9000,0-12-9050", "0-11-9000", "0-12-9050");
    replica.gtid_variables = gtids("0-10-1716,0-11-9000,0-12-9050", "0-12-9050", "0-12-9050");
    assert!(replica.needs_source_binlog_start(&source));

    for (id, strict, start, is_errant) in [
        (10, false, Some("0-11-5000"), false),
        (10, true, Some("0-11-1000"), true),
        (10, false, None, true),
        (10, true, None, false),
        (11, false, None, false),
    ] {
        (replica.server_id, replica.gtid_variables.is_strict_mode) = (id, strict);
        source.binlog.start =
            start.map(|gtid| Fact::Known(BinlogStart::after_gtids([gtid.parse().unwrap()])));
        assert_eq!(
            !replica.errant_ranges_missing_from(&source).is_empty(),
            is_errant,
            "{id} {strict} {start:?}"
        );
    }

    (replica.server_id, source.binlog.start) = (
        10,
        BinlogStart::from_event("Gtid_list", "[0-11-5000]").map(Fact::Known),
    );
    assert_eq!(
        replica.errant_ranges_missing_from(&source).len(),
        1,
        "logs that expire hide nothing"
    );

    replica.gtid_variables = gtids("0-10-1716", "", "0-10-1716");
    assert_eq!(
        replica.errant_ranges_missing_from(&source).len(),
        1,
        "an old primary that has not replicated since"
    );
}

#[test]
fn errant_transactions_are_found_by_what_the_source_can_show() {
    let old_primary = gtids("0-12-3513", "", "0-12-3513");
    for (source, expected) in [
        // Promoted replica with its whole log.
        (
            gtids("0-12-3511,0-11-3514", "0-12-3511", "0-11-3514"),
            "0-12-3512..3513",
        ),
        // Rebuilt: an empty binary log.
        (gtids("", "0-12-3511", ""), "0-12-3512..3513"),
        (gtids("", "0-12-3600", ""), ""),
        // Rebuilt and promoted: what server 12 wrote is not in its log, its position is beyond
        // it.
        (gtids("0-11-3600", "0-12-3599", "0-11-3600"), ""),
    ] {
        let errant: Vec<String> = old_primary
            .errant_ranges_missing_from(&source, true)
            .iter()
            .map(ToString::to_string)
            .collect();
        assert_eq!(errant.join(","), expected, "{source:?}");
    }

    // Server 11 was a replica of server 12 without log_slave_updates, and has written since.
    let unlogged = gtids("0-11-3600", "0-11-3600", "0-11-3600");
    assert_eq!(old_primary.errant_ranges_missing_from(&unlogged, false), []);
}

#[test]
fn the_first_transaction_of_a_new_bitnami_replica_is_not_errant() {
    let mut replica = server_report_mut(&mut healthy_replication(), 1).clone();
    let mut primary = replica.clone();
    primary.gtid_variables = gtids("0-550-5", "", "0-550-5");

    for (log, state, is_errant) in [
        ("/bitnami/mariadb/data/mysql-bin", "0-666-1,0-550-5", false),
        ("/bitnami/mariadb/data/mysql-bin", "0-666-2,0-550-5", true),
        ("/var/lib/mysql/mysql-bin", "0-666-1,0-550-5", true),
    ] {
        replica.binlog.basename = Some(log.to_owned());
        replica.gtid_variables = gtids(state, "0-550-5", "0-550-5");
        let errant = replica.errant_ranges_missing_from(&primary);
        assert_eq!(!errant.is_empty(), is_errant, "{log} {state}");
    }
}

fn marked(position: &str) -> String {
    let position: GtidList = position.parse().unwrap();
    position.with_unlogged_writes(0).to_string()
}

fn errant_texts(server: &GtidVariables, source: &GtidVariables) -> Vec<String> {
    let errant = server.errant_ranges_missing_from(source, true);
    errant.iter().map(ToString::to_string).collect()
}

/// The new primary has replicated up to 100 without logging it, and has written past the old one.
#[test]
fn the_last_transactions_of_an_old_primary_are_errant_on_a_source_without_log_slave_updates() {
    let source = gtids("0-11-500", "0-10-100", "0-11-500");

    let diverged = gtids("0-10-103", "", "0-10-103");
    assert_eq!(errant_texts(&diverged, &source), ["0-10-101..103"]);
    assert!(errant_texts(&gtids("0-10-100", "", "0-10-100"), &source).is_empty());

    let missing_at = |position: &str| source.unlogged_gtid_missing_at(&position.parse().unwrap());
    assert_eq!(missing_at("0-10-100"), None);
    assert_eq!(missing_at("0-11-300"), None);
    assert!(missing_at("0-10-99").is_some() && missing_at("0-10-103").is_some());
}

#[test]
fn a_server_promoted_without_a_binary_log_differs_from_those_that_stayed_behind() {
    let position = marked("0-10-100");
    assert_eq!(
        (position.as_str(), marked(&position)),
        ("0-0-101", position.clone())
    );

    let promoted = gtids("", &position, "");
    let old_primary = gtids("0-10-101", "", "0-10-101");
    assert_eq!(errant_texts(&old_primary, &promoted), ["0-10-101"]);
    assert_eq!(
        errant_texts(&promoted, &old_primary),
        ["written without a binary log"]
    );

    let with_binary_log = gtids("0-11-150", &position, "0-11-150");
    let left_behind = "0-10-100".parse().unwrap();
    assert!(
        with_binary_log
            .unlogged_gtid_missing_at(&left_behind)
            .is_some()
    );

    let rebuilt = gtids("", &position, "");
    assert!(errant_texts(&rebuilt, &with_binary_log).is_empty());
}
