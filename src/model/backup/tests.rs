use sql::statement::database_name::is_builtin_database;

use super::*;

/// Descriptions that users have already stored must stay readable.
#[test]
fn the_description_of_the_first_format_is_read() {
    let text = r#"{"format":1,"namespace":"shop","name":"db","pod":"db-1","serverVersion":"11.8.9","began":"2026-12-21T20:00:00Z",
            "ended":"2026-12-21T20:00:05Z","gtid":"0-100-7","databases":[{"name":"shop","tables":3}],
            "compression":"zstd","sizeBytes":1024,"sha256":"ab"}"#;
    let backup: BackupDescription = serde_json::from_str(text).unwrap();
    assert_eq!(
        (
            backup.describe_databases(),
            backup.file.decompression_program()
        ),
        ("shop".to_owned(), "zstd")
    );
    let again: BackupDescription =
        serde_json::from_str(&serde_json::to_string(&backup).unwrap()).unwrap();
    assert_eq!(again, backup);
}

#[test]
fn many_databases_are_counted() {
    assert_eq!(
        join_database_names(&["a", "b", "c", "d"]),
        "a, b and 2 more"
    );
    assert!(is_builtin_database("MySQL") && !is_builtin_database("shop"));
}

#[test]
fn a_quoted_number_of_tables_is_read() {
    let database: Database = serde_json::from_str(r#"{"name":"shop","tables":"3"}"#).unwrap();
    assert_eq!(database.table_count, 3);
}
