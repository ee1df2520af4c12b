//! What the replicas have, and what the user has given up of it.

use model::replication::gtid::ErrantRange;
use model::testing::{gtid_variables, running_channel_from};

use super::*;

#[test]
fn an_unknown_domain_is_ignored_only_on_a_replica_with_several_sources() {
    let mut snapshot = healthy_replication();
    let replica = server_report_mut(&mut snapshot, 1);
    let (received, position) = ("0-10-9,7-70-5".parse().unwrap(), "0-10-8".parse().unwrap());

    for (source_count, domains) in [(1, vec![0, 7]), (2, vec![0])] {
        replica.channels = vec![running_channel_from(0, ""); source_count];
        let surplus = transactions_received_after_position(replica, &received, &position);
        assert_eq!(Vec::from_iter(surplus.iter().map(|it| it.domain)), domains);
    }
}

#[test]
fn an_old_direct_write_is_found_by_a_replica_that_has_passed_it() {
    // db-1 has the server id 11.
    for (other_position, other_log, is_found) in [
        ("0-10-3514", "0-10-3514", true),
        ("0-10-3000", "0-10-3000", true),
        ("0-10-2999", "0-10-2999", false),
        // db-1 wrote it as the primary.
        ("0-10-3514", "0-11-3000,0-10-3514", false),
    ] {
        let mut snapshot = unresponsive_primary();
        let own = &mut server_report_mut(&mut snapshot, 1).gtid_variables;
        own.is_strict_mode = false;
        own.binlog_state = "0-11-3000,0-10-3514".parse().unwrap();
        let other = &mut server_report_mut(&mut snapshot, 2).gtid_variables;
        *other = gtid_variables(other_position, other_position);
        other.binlog_state = other_log.parse().unwrap();

        assert_eq!(
            last_direct_write_on_replica(&snapshot, Ordinal::new(1)),
            is_found.then(|| "0-11-3000".parse().unwrap()),
            "{other_log}"
        );
    }
}

#[test]
fn a_replica_of_another_replica_is_not_promoted() {
    let mut snapshot = unresponsive_primary();
    server_report_mut(&mut snapshot, 1).channels = vec![running_channel_from(2, "0-10-3514")];
    assert_eq!(election_outcome(&snapshot, None, ""), Ok(2));
    assert!(refusal_text(&snapshot, Some(1), "").contains(r#""--to", "db-2"]"#));
}

#[test]
fn a_read_only_server_without_a_source_is_no_rival() {
    let mut snapshot = unresponsive_primary();
    server_report_mut(&mut snapshot, 2).channels.clear();
    assert_eq!(election_outcome(&snapshot, None, ""), Ok(1));
}

#[test]
fn a_refused_loss_suggests_a_better_replica_if_there_is_one() {
    let mut snapshot = unresponsive_primary();
    set_received_position(&mut snapshot, 2, "0-10-3520");
    let text = refusal_text(&snapshot, Some(1), "");
    assert!(
        text.contains("which db-1 would lack") && text.contains(r#""--to", "db-2"]"#),
        "{text}"
    );

    make_unresponsive(&mut snapshot, 2);
    assert!(!refusal_text(&snapshot, Some(1), "").contains(r#""--to", "db-1"]"#));
}

#[test]
fn a_broken_replica_by_file_and_position_cannot_be_compared() {
    let mut snapshot = unresponsive_primary();
    let channel = &mut server_report_mut(&mut snapshot, 2).channels[0];
    (channel.uses_gtid, channel.is_relay_log_applied) = (false, false);
    channel.sql_error = Some(ServerError {
        code: 1062,
        text: "Duplicate entry".to_owned(),
    });
    assert!(refusal_text(&snapshot, None, "").contains("--accept-data-loss=db-2:unread"));
}

#[test]
fn a_discarded_relay_log_of_the_new_primary_leaves_no_replica_behind() {
    let mut snapshot = unresponsive_primary();
    set_received_position(&mut snapshot, 1, "0-10-3520");
    let channel = &mut server_report_mut(&mut snapshot, 1).channels[0];
    (channel.io_thread, channel.is_sql_thread_running) = (IoThreadState::No, false);
    assert_eq!(
        unattachable_replicas(&snapshot, Ordinal::new(0), Ordinal::new(1)),
        []
    );
}

#[test]
fn without_a_headless_service_only_a_replica_of_a_service_can_follow() {
    let mut snapshot = unresponsive_primary();
    let Fact::Known(services) = &mut snapshot.objects.services else {
        panic!("services")
    };
    services[0].is_headless = false;

    for (host, can_follow) in [("db", true), ("192.0.2.7", false)] {
        server_report_mut(&mut snapshot, 2).channels[0].source_host = host.to_owned();
        let unattachable = unattachable_replicas(&snapshot, Ordinal::new(0), Ordinal::new(1));
        assert_eq!(unattachable.is_empty(), can_follow, "{host}");
    }
}

#[test]
fn a_loss_is_covered_by_its_range_or_while_a_given_up_replica_stays_unread() {
    let (failover, _) = failover_after_fencing(unresponsive_primary(), "");
    let mut primary_move = failover.primary_move.unwrap();
    let lost = ErrantRange {
        domain: 0,
        server: 10,
        first_sequence: 5,
        last_sequence: 9,
    };

    for (tokens, given_up, unresponsive, is_covered) in [
        ("db-2:0-10-5..9", 2, 2, true),
        ("db-2:0-10-6..9", 2, 2, false),
        ("db-2:0-11-5..9", 2, 2, false),
        ("db-2:1-10-5..9", 2, 2, false),
        ("db-2:0-10-6..9 db-2:unread", 2, 2, true),
        ("db-2:0-10-6..9 db-1:unread", 2, 2, false),
        ("db-2:unread", 2, 1, false),
        ("db-1:unread", 1, 2, false),
        // A member that has never started is given up without a token.
        ("", 2, 2, true),
    ] {
        let mut snapshot = unresponsive_primary();
        make_unresponsive(&mut snapshot, unresponsive);
        primary_move.replicas_with_accepted_loss = [Ordinal::new(given_up)].into();
        let tokens = Vec::from_iter(
            tokens
                .split_whitespace()
                .map(|it| DataLossToken(it.to_owned())),
        );
        let accepted = AcceptedLosses {
            snapshot: &snapshot,
            primary_move: &primary_move,
            tokens: &tokens,
        };
        assert_eq!(
            accepted.covers(Ordinal::new(2), &lost),
            is_covered,
            "{tokens:?}"
        );
    }
}

#[test]
fn neither_the_gtid_of_another_server_nor_the_lack_of_witnesses_shows_a_direct_write() {
    let mut snapshot = unresponsive_primary();
    make_unresponsive(&mut snapshot, 2);
    server_report_mut(&mut snapshot, 1)
        .gtid_variables
        .binlog_state = "0-11-3000,0-10-3515".parse().unwrap();
    assert_eq!(
        last_direct_write_on_replica(&snapshot, Ordinal::new(1)),
        None
    );
}
