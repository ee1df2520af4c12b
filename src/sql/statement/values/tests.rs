use super::*;

#[test]
fn statements_keep_their_form() {
    assert_eq!(
        without_values("UPDATE t2 /* it's */\n SET a = 'it''s', b=1.5e3 WHERE c IN (1, 2) OR \"cu"),
        "UPDATE t2 SET a = ?, b=? WHERE c IN (?) OR …"
    );
}

#[test]
fn no_value_gets_through_wherever_the_statement_is_cut() {
    let obstacles = [
        "/* the customer's row */",
        "-- it's\n",
        "# \"\n",
        "/*!999999 it's */",
        "`it's`",
        "\"it's\"",
        "[it's]",
        r"'c:\'",
        r"'it\'s Z'",
        r#""name\""#,
        "/* Z */",
    ];
    let values = ["'Z'", "\"Z\"", "_utf8'Z'", "X'77'", "0x77", "-7.7e-7", ".7"];
    for obstacle in obstacles {
        for value in values {
            let statement = format!("SELECT {obstacle}, {value}, {obstacle}, {value}");
            for end in 0..=statement.len() {
                let cut = &statement[..end];
                let shown = without_values(cut) + &mask_values(cut).0;
                assert!(!shown.contains(['Z', '7']), "{cut}: {shown}");
            }
        }
    }
}

#[test]
fn replication_errors_keep_names_and_positions() {
    let cases = [
        (
            "Could not execute Write_rows_v1 event on table s.t; Duplicate entry 'o'Z' for key \
             'PRIMARY', Error_code: 1062; the event's master log b.000002, end_log_pos 9",
            "Could not execute Write_rows_v1 event on table s.t; Duplicate entry ? for key \
             'PRIMARY', Error_code: 1062; the event's master log b.000002, end_log_pos 9",
        ),
        (
            "Error 'Table 's.t' doesn't exist' on query. Default database: ''. Query: 'DO 'Z''",
            "Error 'Table 's.t' doesn't exist' on query. Default database: ''. Query: 'DO ?'",
        ),
        (
            "Error 'Truncated incorrect DOUBLE value: 'Z'' on query. Default database: 's'. \
             Query: 'DO 'cut Z",
            "Error 'Truncated incorrect DOUBLE value: ?' on query. Default database: 's'. \
             Query: 'DO …",
        ),
        (
            "Table has no partition for value 77, Error_code: 1526",
            "Table has no partition for value ?, Error_code: 1526",
        ),
    ];
    for (error, expected) in cases {
        assert_eq!(error_without_values(error), expected);
    }
}
