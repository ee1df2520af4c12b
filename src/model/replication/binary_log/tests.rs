use super::*;

#[test]
fn a_log_reaches_the_positions_from_its_start_on() {
    for (kind, info, position, expected) in [
        ("Gtid_list", "[0-101-9,0-100-57]", "0-100-57", Some(true)),
        ("Gtid_list", "[0-100-57,0-101-9]", "0-100-56", Some(false)),
        ("Gtid_list", "[0-100-57,7-100-2]", "0-100-99", Some(false)),
        ("Gtid_list", "[]", "", None),
        ("Gtid", "BEGIN GTID 0-100-58 cid=12", "0-100-57", Some(true)),
        ("Gtid", "BEGIN GTID 0-100-58", "0-100-56", Some(false)),
        ("Gtid", "GTID 0-100-1", "", Some(true)),
        ("Query", "GTID 0-100-58", "", None),
    ] {
        let has_all_after = BinlogStart::from_event(kind, info)
            .map(|start| start.has_all_transactions_after(&position.parse().unwrap()));
        assert_eq!(has_all_after, expected, "{kind} {info}, {position}");
    }
}
