use super::*;

#[test]
fn settings_and_replication_are_of_one_server_and_data_is_not() {
    for (text, expected) in [
        ("SET GLOBAL read_only=1", true),
        (
            "set global read_only=1, max_connections = (select 3, 4)",
            true,
        ),
        ("SET @@global.slave_skip_errors='OFF'", true),
        ("SET SESSION sql_log_bin=0", true),
        ("STOP SLAVE", true),
        ("stop replica 'second'", true),
        ("START ALL SLAVES", true),
        ("RESET SLAVE ALL", true),
        ("CHANGE MASTER TO MASTER_USE_GTID=slave_pos", true),
        ("PURGE BINARY LOGS BEFORE NOW()", true),
        ("FLUSH LOCAL TABLES", true),
        ("KILL 12", true),
        ("SELECT 1", true),
        ("", false),
        ("RESET MASTER", false),
        ("FLUSH TABLES", false),
        ("START TRANSACTION", false),
        ("SET PASSWORD = ''", false),
        ("SET @a = 1, password = ''", false),
        ("SET STATEMENT sql_log_bin=0 FOR DELETE FROM t", false),
        ("SET GLOBAL read_only=0; DELETE FROM t", false),
        ("/*!50000 STOP SLAVE */", false),
        ("STOP SLAVE 'open", false),
        ("DELETE FROM t", false),
        ("CREATE TABLE t (a INT)", false),
    ] {
        assert_eq!(
            is_server_local(text, Quoting::default()),
            expected,
            "{text}"
        );
    }
}
