use crate::dump::inventory::{DumpInventory, ObjectKey};
use crate::dump::{DumpError, DumpReader};

fn scan_with_second_line(text: &str) -> Result<DumpInventory, DumpError> {
    DumpInventory::scan(DumpReader::from_text(format!(
        "USE shop;\n{text}CREATE TABLE t (i INT);"
    )))
}

#[test]
fn a_harmless_message_is_skipped_with_a_note() {
    for message in [
        "mysqldump: [Warning] Using a password on the command line interface can be insecure.\r\n",
        "/usr/bin/mysqldump: Deprecated program name. It will be removed in a future release\n",
        "mysqldump: Error: 'Access denied; you need PROCESS' when trying to dump tablespaces\n",
        "Defaulted container \"mariadb\" out of: mariadb, metrics\n",
        "Use 'kubectl describe pod/db-0' to see all of the containers in this pod.\n",
        "If you don't see a command prompt, try pressing enter.\n",
        "Enter password: ",
    ] {
        let inventory = scan_with_second_line(message).unwrap();
        assert!(
            inventory.object("shop", &ObjectKey::table("t")).is_some(),
            "{message}"
        );
        assert_eq!(inventory.first_statement_with_unknown_target, None);
        assert!(
            inventory
                .skipped_notices
                .note()
                .unwrap()
                .ends_with("line 2.")
        );
    }
}

#[test]
fn errors_and_other_text_are_refused() {
    for (text, expected) in [
        (
            "mariadb-dump: Couldn't execute 'SHOW FIELDS'\n",
            "incomplete: line 2",
        ),
        (
            "command terminated with exit code 2\n",
            "incomplete: line 2",
        ),
        ("Backup started\n", "line 2 is not SQL"),
        (
            "Dumping \x1b[1mshop\n",
            "line 2 is not SQL (Dumping [1mshop)",
        ),
        ("<br /><b>Fatal error</b>\n", "line 2 is not SQL"),
        ("Use this file with care\n", "line 2 is not SQL"),
    ] {
        let error = scan_with_second_line(text).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn statements_comments_and_values_are_no_messages() {
    for text in [
        "CALL p(); ROLLBACK; (SELECT 1); BACKUP STAGE END;",
        "#mysqldump: nightly\n",
        "INSERT INTO log VALUES ('a;\nmysqldump: Got error\nWarning: b');",
    ] {
        assert_eq!(
            scan_with_second_line(text).unwrap().skipped_notices.note(),
            None
        );
    }
}
