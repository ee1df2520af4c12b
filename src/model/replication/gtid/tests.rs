use proptest::prelude::*;

use super::*;

fn position(text: &str) -> GtidList {
    text.parse().unwrap()
}

fn binlog_state(text: &str) -> GtidState {
    text.parse().unwrap()
}

#[test]
fn lists_are_read_in_every_form_servers_print() {
    for (text, printed) in [
        ("", ""),
        ("  \n", ""),
        ("0-11-4", "0-11-4"),
        ("0-11-5,5-11-1", "0-11-5,5-11-1"),
        (" 5-11-1 ,\n0-11-5 ", "0-11-5,5-11-1"),
        (
            "4294967295-4294967295-18446744073709551615",
            "4294967295-4294967295-18446744073709551615",
        ),
    ] {
        assert_eq!(position(text).to_string(), printed, "{text:?}");
    }

    assert_eq!(
        binlog_state("0-12-3511,0-11-3514").to_string(),
        "0-12-3511,0-11-3514"
    );

    for text in [
        "0",
        "0-1",
        "0-1-2-3",
        "0-1-",
        "a-1-2",
        "-1-1-2",
        "0-1-+2",
        "0-1-2,",
        "4294967296-1-1",
        "0-1-2 0-1-3",
    ] {
        assert!(text.parse::<GtidList>().is_err(), "{text:?}");
    }

    assert!(
        "0-1-2,0-3-4"
            .parse::<GtidList>()
            .unwrap_err()
            .to_string()
            .contains("domain 0 twice")
    );
    assert!(
        "0-1-2,0-1-4"
            .parse::<GtidState>()
            .unwrap_err()
            .to_string()
            .contains("server 1 of domain 0 twice")
    );
}

#[test]
fn a_position_covers_what_it_has_reached_in_every_domain_asked_for() {
    for (mine, theirs, expected) in [
        ("0-11-4", "0-11-4", true),
        ("0-12-5", "0-11-4", true),
        ("0-12-5,7-1-1", "0-11-4", true),
        ("0-12-4", "0-11-4", false),
        ("0-11-3", "0-11-4", false),
        ("0-11-4", "0-11-4,5-11-1", false),
        ("", "0-11-4", false),
        ("", "", true),
    ] {
        assert_eq!(
            position(mine).covers(&position(theirs)),
            expected,
            "{mine} against {theirs}"
        );
    }
}

#[test]
fn errant_transactions_are_those_the_source_has_not_from_that_server() {
    let errant = |mine: &str, source: &str| -> Vec<String> {
        binlog_state(mine)
            .errant_ranges_missing_from(&binlog_state(source))
            .iter()
            .map(ToString::to_string)
            .collect()
    };
    // An old primary that committed twice after its last replicated transaction.
    assert_eq!(
        errant("0-12-3513", "0-12-3511,0-11-3514"),
        ["0-12-3512..3513"]
    );
    // A local write on a replica, next to the primary's own of the same number.
    assert_eq!(errant("0-12-3518,0-13-3519", "0-12-3519"), ["≤0-13-3519"]);
    assert_eq!(
        errant("0-12-3511,0-11-3514", "0-12-3511,0-11-3514"),
        [""; 0]
    );
    assert_eq!(errant("0-12-3511", "0-12-3511,0-11-3514"), [""; 0]);
    assert_eq!(errant("", "0-12-3511"), [""; 0]);
    assert_eq!(errant("0-12-1,5-12-1", "0-12-1"), ["5-12-1"]);
}

#[test]
fn without_a_usable_binlog_the_source_is_judged_by_its_position() {
    let errant = |mine: &str, source_position: &str| -> Vec<String> {
        binlog_state(mine)
            .errant_ranges_after_position(&position(source_position))
            .iter()
            .map(ToString::to_string)
            .collect()
    };
    assert_eq!(errant("0-12-3513", "0-12-3511"), ["0-12-3512..3513"]);
    assert_eq!(errant("0-11-200,0-12-3511", "0-12-3511"), [""; 0]);
    assert_eq!(errant("0-11-3516", "0-12-3516"), ["0-11-3516"]);
    assert_eq!(errant("0-11-3516,5-1-2", "0-12-9000"), ["≤5-1-2"]);
    assert_eq!(errant("0-11-2", ""), ["≤0-11-2"]);
}

#[test]
fn merging_positions_keeps_the_later_gtid_of_each_domain() {
    assert_eq!(
        position("0-11-5,5-11-1").max_per_domain(&position("0-12-6,7-1-1")),
        position("0-12-6,5-11-1,7-1-1")
    );
}

fn arbitrary_gtid() -> impl Strategy<Value = Gtid> {
    (0..3u32, 1..4u32, 1..5u64).prop_map(|(domain, server, sequence)| Gtid {
        domain,
        server,
        sequence,
    })
}

fn arbitrary_gtid_list() -> impl Strategy<Value = GtidList> {
    proptest::collection::vec(arbitrary_gtid(), 0..3)
        .prop_map(|gtids| GtidList(gtids.into_iter().map(|gtid| (gtid.domain, gtid)).collect()))
}

fn arbitrary_gtid_state() -> impl Strategy<Value = GtidState> {
    proptest::collection::btree_map((0..3u32, 1..4u32), 1..6u64, 0..6).prop_map(|state| {
        GtidState(
            state
                .into_iter()
                .map(|((domain, server), sequence)| Gtid {
                    domain,
                    server,
                    sequence,
                })
                .collect(),
        )
    })
}

proptest! {
    #[test]
    fn what_is_printed_reads_back(positions in arbitrary_gtid_list(), history in arbitrary_gtid_state()) {
        prop_assert_eq!(positions.to_string().parse(), Ok(positions));
        prop_assert_eq!(history.to_string().parse(), Ok(history));
    }

    #[test]
    fn any_text_is_read_or_refused(text in "[0-9, -]*") {
        let _ = text.parse::<GtidList>();
        let _ = text.parse::<GtidState>();
    }

    #[test]
    fn covering_is_a_partial_order(a in arbitrary_gtid_list(), b in arbitrary_gtid_list(), c in arbitrary_gtid_list()) {
        prop_assert!(a.covers(&a));
        prop_assert_eq!(a.covers(&b) && b.covers(&a), a == b);
        if a.covers(&b) && b.covers(&c) {
            prop_assert!(a.covers(&c));
        }
        prop_assert!(a.max_per_domain(&b).0.len() >= a.0.len());
    }

    #[test]
    fn errant_is_exactly_being_further_for_some_domain_and_server(mine in arbitrary_gtid_state(), source in arbitrary_gtid_state()) {
        let errant = mine.errant_ranges_missing_from(&source);
        for gtid in &mine.0 {
            let known = source.last_sequence(gtid.domain, gtid.server);
            let found = errant.iter().find(|errant| (errant.domain, errant.server) == (gtid.domain, gtid.server));
            prop_assert_eq!(found.is_some(), gtid.sequence > known);
            prop_assert!(found.is_none_or(|errant| (errant.first_sequence, errant.last_sequence) == (known + 1, gtid.sequence)));
        }
        prop_assert!(errant.len() <= mine.0.len());
    }

    #[test]
    fn no_server_is_errant_against_a_source_that_continued(mine in arbitrary_gtid_state(), more in 0..3u64) {
        let on = |gtid: &Gtid| Gtid { sequence: gtid.sequence + more, ..*gtid };
        prop_assert!(mine.errant_ranges_missing_from(&GtidState(mine.0.iter().map(on).collect())).is_empty());
    }
}
