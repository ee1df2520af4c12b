//! Statements of hand-written scripts that name no single object.

use super::*;

#[test]
fn a_statement_before_any_use_runs_in_the_copy() {
    let file = "CREATE TABLE shop.t (id INT); UPDATE shop.t a SET a.id = 1; CALL tidy();";
    let script = translate_pass(file, selection_into("copy"), LoadTask::InPlace).join("; ");
    for statement in [
        "USE `copy`",
        "UPDATE `copy`.t a SET a.id = 1",
        "CALL tidy()",
    ] {
        assert!(script.contains(statement), "{script}");
    }
}

#[test]
fn the_plan_names_a_change_that_the_selection_leaves_out() {
    let file = "CREATE TABLE shop.t (id INT);\nUSE copy;\nCALL own();\nCALL shop.tidy();";
    let selection = RestoreSelection {
        databases: vec!["shop".to_owned()],
        ..selection_into("copy")
    };
    let script = translate_pass(file, selection.clone(), LoadTask::InPlace).join("; ");
    assert!(!script.contains("CALL"), "{script}");
    let notes = plan_notes_text(file, selection);
    assert!(notes.contains("not selected: line 4."), "{notes}");
}

#[test]
fn a_change_among_the_statements_for_mysql_is_not_skipped() {
    let refusal = |statement: &str| {
        let file = format!("CREATE TABLE shop.t (id INT);\nUSE mysql;\n{statement};");
        let inputs = build_situation(&file, RestoreSelection::default());
        inputs.err().map(|it| it.to_string()).unwrap_or_default()
    };
    assert!(refusal("RENAME TABLE shop.t TO shop.u").contains("put `USE shop;` before line 3"));
    assert_eq!(refusal("UPDATE mysql.user u SET u.plugin = ''"), "");
    assert_eq!(refusal("EXECUTE IMMEDIATE 'TRUNCATE time_zone'"), "");
}

#[test]
fn the_script_of_a_copy_does_not_change_the_original() {
    let file = "USE shop; CREATE TABLE t (id INT); DELETE o FROM shop.orders o; \
                RENAME TABLE shop.t TO shop.u; ALTER TABLE u RENAME TO shop.v; \
                ALTER TABLE v EXCHANGE PARTITION p WITH TABLE shop.orders; \
                CREATE PROCEDURE tidy() DELETE FROM shop.orders; CALL shop.tidy();";
    let script = translate_pass(file, selection_into("copy"), LoadTask::InPlace).join("; ");
    assert!(
        script.contains("DELETE o FROM `copy`.orders o") && !script.contains("shop"),
        "{script}"
    );
}

#[test]
fn a_copy_is_not_used_between_its_drop_and_its_creation() {
    let file = "DROP TABLE shop.t; DROP DATABASE shop; DO 1; CREATE DATABASE shop; CALL tidy();";
    let mut script = translate_pass(file, selection_into("copy"), LoadTask::InPlace);
    script.retain(|it| it.starts_with("USE") || ["DO 1", "CALL tidy()"].contains(&it.as_str()));
    let order = script.join("; ");
    assert!(order.ends_with("DO 1; USE `copy`; CALL tidy()"), "{order}");
}

#[test]
fn sql_from_strings_is_refused_only_if_it_may_reach_the_original() {
    let procedure = "CREATE PROCEDURE run(s TEXT) EXECUTE IMMEDIATE s";
    for (statements, is_refused) in [
        ("EXECUTE IMMEDIATE 'DELETE FROM `shop`.orders'", true),
        (
            "SET @s = 'TRUNCATE\\nshop.orders'; PREPARE s FROM @s; EXECUTE s",
            true,
        ),
        (
            "SELECT db INTO @db FROM t; EXECUTE IMMEDIATE CONCAT('TRUNCATE ', @db, '.orders')",
            true,
        ),
        (
            &format!("{procedure}; CALL run('DROP DATABASE shop')"),
            true,
        ),
        ("CALL sys.execute_prepared_stmt('DROP DATABASE shop')", true),
        ("SELECT 'run this on shop'; EXECUTE IMMEDIATE 'DO 1'", false),
        (
            "SELECT CASE db WHEN 1 THEN 'DO 1' ELSE 'DO 2' END INTO @s FROM t; EXECUTE IMMEDIATE @s",
            false,
        ),
        (
            "SELECT DATABASE(); EXECUTE IMMEDIATE CONCAT('TRUNCATE ', @db, '.t')",
            true,
        ),
        (
            "EXECUTE IMMEDIATE CONCAT('DROP DATABASE `', @db, '`')",
            true,
        ),
        (
            "SELECT CONCAT('TRUNCATE ', table_schema, '.t') INTO @s FROM information_schema.tables WHERE table_schema <> DATABASE(); EXECUTE IMMEDIATE @s",
            true,
        ),
        (
            "SELECT CONCAT('TRUNCATE ', table_schema, '.t') INTO @s FROM INFORMATION_SCHEMA.TABLES WHERE table_schema = DATABASE(); EXECUTE IMMEDIATE @s",
            false,
        ),
        (
            "CREATE PROCEDURE p(db TEXT) EXECUTE IMMEDIATE CONCAT('TRUNCATE ', db, '.t'); CALL p(DATABASE())",
            false,
        ),
        (
            "SELECT IFNULL(MAX(id), 1) INTO @n FROM t; EXECUTE IMMEDIATE CONCAT('ALTER TABLE t AUTO_INCREMENT=', @n)",
            false,
        ),
        (&format!("{procedure}; SET @a = 'shop'"), false),
        ("CREATE PROCEDURE p(s TEXT) DO s; CALL p('shop')", false),
        (
            "INSERT INTO t VALUES ('shop'); EXECUTE IMMEDIATE 'TRUNCATE shop_log'",
            false,
        ),
        (
            "SET @db = 'shop-2'; EXECUTE IMMEDIATE CONCAT('TRUNCATE `', @db, '`.t')",
            false,
        ),
        (
            "EXECUTE IMMEDIATE CONCAT('TRUNCATE ', DATABASE(), '.t')",
            false,
        ),
    ] {
        let file = format!("USE shop; CREATE TABLE t (db TEXT); {statements};");
        let result = build_situation(&file, selection_into("shop-2"));
        assert_eq!(
            matches!(result, Err(RestoreSelectionError::LeavesTarget(..))),
            is_refused,
            "{statements}"
        );
        assert!(build_situation(&file, RestoreSelection::default()).is_ok());
        let without_use = build_situation(&file.replace("USE shop;", ""), selection_into("shop-2"));
        assert_eq!(without_use.is_err(), is_refused, "{statements}");
    }
}

#[test]
fn a_copy_runs_no_sql_that_the_file_does_not_show() {
    for source in [
        "(SELECT db FROM t)",
        "0x444f2031",
        "X'444f2031'",
        "FROM_BASE64('RE8gMQ==')",
    ] {
        let file = format!("CREATE TABLE t (db TEXT); SET @s = {source}; EXECUTE IMMEDIATE @s;");
        assert!(
            build_situation(&format!("USE shop; {file}"), selection_into("copy")).is_err(),
            "{source}"
        );
        assert!(build_situation(&file, selection_into("new")).is_ok());
    }
}
