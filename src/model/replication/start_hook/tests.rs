use super::*;

#[test]
fn only_the_setup_of_accounts_and_databases_is_known_to_change_no_data() {
    for (kind, info, expected) in [
        ("Gtid", "GTID 0-10-2834", false),
        ("Query", "GRANT REPLICATION SLAVE ON *.* TO a@'%'", false),
        ("Query", "use `shop`; flush privileges", false),
        ("Query", "CREATE DATABASE IF NOT EXISTS shop", false),
        ("Query", "CREATE OR REPLACE DATABASE shop", true),
        ("Query", "use `shop`; INSERT INTO t VALUES ('GRANT')", true),
        ("Query", "use `a``; GRANT`; DROP TABLE t", true),
        ("Write_rows_v1", "table_id: 18 flags: STMT_END_F", true),
        ("Query_compressed", "GRANT ALL ON *.* TO a", true),
    ] {
        assert_eq!(may_change_data(kind, info), expected, "{kind} {info}");
    }
}
