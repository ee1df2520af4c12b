use super::*;
use sql::dump::DumpReader;

/// Translates a dump. A statement whose errors are ignored is shown as `try …`.
fn translate_dump(dump: &str) -> (Vec<String>, TemporaryServerDumpTranslator) {
    let mut translator = TemporaryServerDumpTranslator::new(DEFAULT_DATABASE, true);
    let abbreviate = |sql: OutgoingStatement| {
        let text = String::from_utf8(sql.text).unwrap();
        match text.split_once(" BEGIN END; ") {
            Some((_, inner)) => format!("try {}", inner.trim_end_matches("\n; END")),
            None => text,
        }
    };
    let translated = DumpReader::from_text(dump)
        .flat_map(|statement| translator.translate(statement.unwrap()))
        .map(abbreviate)
        .collect();
    (translated, translator)
}

#[test]
fn databases_that_the_file_expects_are_created() {
    let (translated, translator) = translate_dump(
        "CREATE TABLE a (i INT); INSERT INTO a VALUES (1); USE crm; CREATE TABLE x.b (i INT);",
    );
    assert_eq!(
        translated,
        [
            "CREATE DATABASE IF NOT EXISTS `dump`",
            "USE `dump`",
            "CREATE TABLE a (i INT)",
            "INSERT INTO a VALUES (1)",
            "CREATE DATABASE IF NOT EXISTS `crm`",
            "USE `crm`",
            "CREATE DATABASE IF NOT EXISTS `x`",
            "CREATE TABLE x.b (i INT)",
        ]
    );
    assert!(translator.uses_default_database && !translator.drops_databases());
}

#[test]
fn a_dump_is_partial_unless_it_drops_all_of_its_databases() {
    let whole = "DROP DATABASE IF EXISTS a; CREATE DATABASE a;";
    assert!(translate_dump(whole).1.drops_databases());
    assert!(
        !translate_dump(&format!("{whole} CREATE TABLE b.t (i INT);"))
            .1
            .drops_databases()
    );
}

#[test]
fn of_the_system_databases_only_accounts_are_loaded() {
    let (translated, _) = translate_dump(
        "SET GLOBAL gtid_purged = 'a'; DROP DATABASE IF EXISTS mysql; USE mysql; DROP TABLE db;\n\
         LOCK TABLES db WRITE; INSERT INTO `db` VALUES (1); INSERT INTO event VALUES (1);\n\
         FLUSH PRIVILEGES; CREATE DATABASE `#mysql50#lost+found`; USE `#mysql50#lost+found`;",
    );
    assert_eq!(translated, ["try INSERT IGNORE INTO mysql.db VALUES (1)"]);
}

#[test]
fn a_view_may_read_what_the_file_lacks() {
    let (translated, translator) = translate_dump(
        "USE r; CREATE VIEW gone AS SELECT 1; DROP VIEW gone; CREATE VIEW v AS SELECT * FROM crm.notes;",
    );
    assert_eq!(
        translated[4],
        "try CREATE VIEW v AS SELECT * FROM crm.notes"
    );
    let views: Vec<String> = translator
        .views()
        .map(|view| view.name.to_string())
        .collect();
    assert_eq!(views, ["r.v"]);
}

#[test]
fn only_the_end_of_a_period_is_moved_to_2106() {
    let old = "'2038-01-19 03:14:07.999999'";
    let new = "'2106-02-07 06:28:15.999999'";
    let (translated, _) = translate_dump(&format!(
        "USE d; CREATE TABLE a (t TIMESTAMP(6)) WITH SYSTEM VERSIONING;\n\
         INSERT INTO a (t, row_start, row_end) VALUES ({old},0,{old});\n\
         CREATE TABLE b (e TIMESTAMP(6) GENERATED ALWAYS AS ROW END, t DECIMAL(9,2)) WITH SYSTEM VERSIONING;\n\
         INSERT INTO b VALUES ({old},{old});"
    ));
    assert!(translated[3].ends_with(&format!("({old},0,{new})")));
    assert!(translated[5].ends_with(&format!("({new},{old})")));
}
