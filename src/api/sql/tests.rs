use super::*;

#[test]
fn result_sets_are_read_by_name_with_escapes_and_null() {
    let output = "@@\none\na\tb\n1\tNULL\nx\\ty\\\\n\t\\n\n@@\nempty\n@@\nend\nmark\nend\n";
    let sets = parse_result_sets("@@", output);
    assert_eq!(sets.keys().collect::<Vec<_>>(), ["empty", "end", "one"]);
    assert_eq!(sets["empty"], Vec::<NamedRow>::new());
    let one = &sets["one"];
    assert_eq!(one[0]["a"].as_deref(), Some("1"));
    assert_eq!(one[0]["b"], None);
    assert_eq!(one[1]["a"].as_deref(), Some("x\ty\\n"));
    assert_eq!(one[1]["b"].as_deref(), Some("\n"));
}

#[test]
fn causes_of_failure_are_distinguished() {
    let cases = [
        (
            "ERROR 1045 (28000): Access denied for user 'root'@'localhost' (using password: YES)",
            Some(SqlObstacle::WrongPassword),
        ),
        (
            "ERROR 1045 (28000): Access denied for user 'root'@'localhost' (using password: NO)",
            Some(SqlObstacle::NoPassword),
        ),
        (
            "ERROR 1698 (28000): Access denied for user 'root'@'localhost'",
            Some(SqlObstacle::WrongPassword),
        ),
        (
            "ERROR 2002 (HY000): Can't connect to local server through socket '/run/mysqld/mysqld.sock' (2)",
            Some(SqlObstacle::NoSocket),
        ),
        (
            "ERROR 2013 (HY000): Lost connection to server at 'waiting for initial communication packet'",
            Some(SqlObstacle::Unresponsive),
        ),
        (
            "ERROR 1040 (08004): Too many connections",
            Some(SqlObstacle::TooManyConnections),
        ),
        (
            "ERROR 1203 (42000): User root already has more than 'max_user_connections' active connections",
            Some(SqlObstacle::AccountConnectionLimit),
        ),
        (
            "ERROR 2026 (HY000): TLS/SSL error: SSL is required, but the server does not support it",
            Some(SqlObstacle::TlsMismatch),
        ),
        (
            "ERROR 1146 (42S02) at line 3: Table 'mysql.x' doesn't exist",
            None,
        ),
    ];
    for (text, expected) in cases {
        let why = client_failure_reason(Some(1), &format!("warning: something\n{text}\n"));
        let found = if let Why::SqlUnavailable { obstacle, .. } = &why {
            Some(*obstacle)
        } else {
            None
        };
        assert_eq!(found, expected, "{text}");
        assert!(why.to_string().contains(text), "{why}");
    }
    assert!(matches!(
        client_failure_reason(Some(124), ""),
        Why::SqlUnavailable {
            obstacle: SqlObstacle::Unresponsive,
            ..
        }
    ));
    assert!(matches!(client_failure_reason(Some(0), ""), Why::Failed(_)));
    assert!(
        client_failure_reason(None, "")
            .to_string()
            .contains("not known")
    );
}
