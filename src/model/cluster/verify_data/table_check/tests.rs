use super::*;

const CORRUPT: (&str, &str) = ("error", "Corrupt");
const FAILED: (&str, &str) = ("status", "Operation failed");

#[test]
fn damage_is_named_by_its_first_error() {
    let marked = ("warning", "Table is marked as crashed");
    let page = ("error", "Can't read indexpage from page: 5, error: 176");
    let tree = (
        "Warning",
        "InnoDB: The B-tree of index PRIMARY is corrupted.",
    );
    let lost = ("Error", "Table 's.t' doesn't exist in engine");
    for (messages, cause) in [
        (vec![marked, page, CORRUPT], page),
        (vec![tree, CORRUPT], tree),
        (vec![lost, FAILED], lost),
    ] {
        assert_eq!(
            TableCondition::from_messages(&messages, None),
            TableCondition::Damaged(cause.1.to_owned())
        );
    }
}

#[test]
fn a_table_that_was_not_read_is_neither_damaged_nor_intact() {
    for (error, result) in [
        (
            "Lock wait timeout exceeded; try restarting transaction",
            FAILED,
        ),
        ("Table 's.t' doesn't exist", FAILED),
        ("Unknown storage engine 'ROCKSDB'", CORRUPT),
    ] {
        assert_eq!(
            TableCondition::from_messages(&[("Error", error), result], None),
            TableCondition::Unknown(error.to_owned())
        );
    }
}

#[test]
fn a_table_that_was_only_left_open_is_intact() {
    let open = (
        "warning",
        "1 client is using or hasn't closed the table properly",
    );
    assert_eq!(
        TableCondition::from_messages(&[open, ("status", "OK")], None),
        TableCondition::Intact
    );
}

#[test]
fn a_killed_check_is_no_damage() {
    let condition = |engine| TableCondition::from_messages(&[CORRUPT], Some(engine));
    assert!(matches!(condition("MyISAM"), TableCondition::Unknown(_)));
    assert!(matches!(condition("CSV"), TableCondition::Damaged(_)));
}
