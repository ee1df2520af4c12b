use super::*;

#[test]
fn the_text_of_each_driver_leads_to_its_error() {
    for (text, number) in [
        ("2013", 2006),
        (
            "SQLSTATE[HY000] [1044] Access denied for user 'shop'@'%' to database 'blog'",
            1044,
        ),
        (
            "java.sql.SQLException: (conn=1045) Lock wait timeout exceeded; try restarting transaction",
            1205,
        ),
        (
            "django.db.utils.OperationalError: (2006, 'Server has gone away')",
            2006,
        ),
        ("Error: connect ECONNREFUSED 10.96.0.7:3306", 2002),
        (
            "Error 1366 (22007): Incorrect integer value: '' for column `shop`.`t`.`n` at row 1",
            1364,
        ),
        ("[mysql] packets.go:37: invalid connection", 2006),
        ("ERROR 1153 (08S01) at line 1040", 1153),
    ] {
        assert_eq!(
            ReportedError::parse(text).error.numbers[0],
            number,
            "{text}"
        );
    }
}

#[test]
fn errors_that_resemble_others_get_their_own_row() {
    for (text, message) in [
        (
            "Host '10.0.0.7' is not allowed to connect to this MariaDB server",
            "Access denied for user",
        ),
        (
            "Table 'shop.t' doesn't exist in engine",
            "Table … doesn't exist in engine",
        ),
        (
            "ERROR 1290 (HY000): The MariaDB server is running with the --secure-file-priv option so it cannot execute this statement",
            "… running with another option",
        ),
        (
            "The MariaDB server is running with the --read-only option so it cannot execute this statement",
            "… running with the --read-only option",
        ),
        (
            "Communications link failure. The driver has not received any packets from the server.",
            "Can't connect to server",
        ),
        (
            "dial tcp 10.96.0.7:3306: i/o timeout",
            "Can't connect to server",
        ),
        (
            "User 'shop' has exceeded the 'max_user_connections' resource (current value: 20)",
            "User … has exceeded the 'max_user_connections' resource",
        ),
        (
            "Error 1644 (45000): connection refused by a trigger",
            OF_APPLICATION.message,
        ),
        ("ERROR 1038 (HY001): Out of sort memory", OF_SERVER.message),
    ] {
        assert_eq!(ReportedError::parse(text).error.message, message, "{text}");
    }
}

#[test]
fn a_number_counts_only_where_drivers_put_it() {
    for text in [
        "1071",
        "ERROR 1071 (42000) at line 1205: too long",
        "SQLSTATE[42000]: Syntax error or access violation: 1071 Specified key was too long",
        "OperationalError: (1071, 'Specified key was too long')",
        "(conn:1045, no: 1071, SQLState: 42000) Specified key was too long",
        "Error Code: 1071. Specified key was too long",
        "{ code: 'ER_TOO_LONG_KEY' }",
    ] {
        assert_eq!(
            ReportedError::parse(text).label(),
            "error 1071 (ER_TOO_LONG_KEY)",
            "{text}"
        );
    }
    for text in [
        "MDB1045",
        "TypeError at line 1205",
        "ERROR 2026-01-05 no route",
        "listening on :2002",
        "index.php(1205): run()",
        "Connection.java:1213",
        "php-fpm[1146]: child exited",
        "WebSocket closed with code 1006",
    ] {
        assert!(!ReportedError::parse(text).is_recognized(), "{text}");
    }
}

#[test]
fn the_names_in_a_text_are_read() {
    let denied = ReportedError::parse(
        r#"(1142, "CREATE VIEW command denied to user 'shop'@'10.0.0.7' for table `my.shop`.`v`")"#,
    );
    assert_eq!(denied.user_and_host(), Some(("shop", "10.0.0.7")));
    assert_eq!(denied.database_and_table(), Some(("my.shop", "v")));
    assert_eq!(denied.denied_privilege().unwrap(), "CREATE VIEW");
    let emoji = ReportedError::parse(
        r"Incorrect string value: '\xF0\x9F' for column `shop`.`notes`.`body` at row 1",
    );
    assert_eq!(emoji.database_and_table(), Some(("shop", "notes")));
    assert_eq!(
        ReportedError::parse("Table 'shop.Orders' doesn't exist").database(),
        Some("shop")
    );
}

#[test]
fn only_an_error_of_a_statement_that_repeats_is_found_in_a_log() {
    let missing = "ERROR 1146 (42S02): Table 'wiki.pages' doesn't exist";
    for (line, times, expected) in [
        (missing, 3, Some(missing)),
        (missing, 2, None),
        ("GET /error.html 200 1146", 9, None),
        (
            "ERROR 2013 (HY000): Lost connection to server during query",
            9,
            None,
        ),
        (
            "ERROR 1045 (28000): Access denied for user 'a'@'b'",
            9,
            None,
        ),
    ] {
        let log = format!("{line}\nready\n").repeat(times);
        assert_eq!(find_repeated_error(&log, 3), expected, "{line}");
    }
}

#[test]
fn the_errors_of_12_3_lead_to_their_rows() {
    let errors = model::testing::fixture!("mariadb-12.3/errors.txt").lines();
    let rows = errors.map(|text| ReportedError::parse(text).error.numbers[0]);
    assert_eq!(Vec::from_iter(rows), [1457, 1194, 1449, 1317, 1457]);
    assert!(ReportedError::parse("Query was interrupted: execution time limit").is_recognized());
}
