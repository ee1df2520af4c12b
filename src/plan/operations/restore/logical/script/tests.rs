use crate::operations::restore::logical::load_plan::LoadTask;
use crate::operations::restore::logical::scope::RestoreSelection;
use crate::operations::restore::logical::tests::{ONE_TABLE_DUMP, build_job, build_situation};
use crate::operations::restore::logical::write_counts::WriteCounts;
use model::testing::healthy_replication;
use sql::dump::DumpReader;
use sql::quote::to_hex;

use super::{LiveObjects, LoadTaskTranslator};

/// The first word of each statement of a load in place, or the purpose of one of the plugin's own.
fn outline_in_place(script: &str) -> String {
    let file = format!("USE shop; {script};");
    let inputs = build_situation(&file, RestoreSelection::default()).unwrap();
    let mut live = LiveObjects::default();
    live.add_database(
        &inputs.scope.databases[0],
        &inputs.inventory,
        &inputs.pre_restore_state.databases["shop"],
    );
    let translator =
        LoadTaskTranslator::new(&build_job(&inputs), &inputs.inventory, LoadTask::InPlace)
            .over(live, Some(WriteCounts::default()));
    let purposes = [
        (to_hex(b"LOCK TABLES"), "lock"),
        (to_hex(b"MAY BE LOST"), "late-check"),
        (to_hex(b"HANDLER_WRITE"), "check"),
        (to_hex(b"CHECK (FALSE)"), "drop-if-empty"),
        (to_hex(b"@@in_transaction"), "maybe"),
        ("@@in_transaction".to_owned(), "surely"),
        ("@@autocommit AND".to_owned(), "begin"),
        ("SET autocommit".to_owned(), "commit"),
        ("OR REPLACE".to_owned(), "CREATE-OR-REPLACE"),
    ];
    let words = Vec::from_iter(
        translator
            .translate_file(DumpReader::from_text(file))
            .map(|it| {
                let text = String::from_utf8(it.unwrap().text).unwrap();
                let purpose = purposes.iter().find(|it| text.contains(&it.0));
                purpose
                    .map_or(text.split(' ').next().unwrap(), |it| it.1)
                    .to_owned()
            }),
    );
    words[1..words.len() - 1]
        .join(" ")
        .replace("USE ", "")
        .replace("lock EXECUTE", "lock")
        .replace("surely ", "")
}

#[test]
fn a_load_in_place_guards_exactly_what_can_destroy_rows() {
    for (script, outline) in [
        ("INSERT customers VALUES (1); DO 1", "INSERT DO"),
        (
            "CREATE FUNCTION customers() RETURNS INT RETURN 1; INSERT customers (id) VALUES (1)",
            "CREATE-OR-REPLACE INSERT",
        ),
        // It has a trigger.
        (
            "INSERT orders VALUES (1)",
            "check begin INSERT check commit",
        ),
        (
            "CREATE TABLE IF NOT EXISTS orders (id INT); DROP TABLE orders",
            "CREATE lock check DROP check UNLOCK",
        ),
        (
            "SET @n = (SELECT 1 FROM orders); DROP DATABASE shop; CREATE DATABASE shop",
            "SET check DROP late-check CREATE SET",
        ),
        (
            "DROP TABLE new; CREATE OR REPLACE TABLE new (id INT)",
            "drop-if-empty CREATE",
        ),
        (
            "CREATE TABLE orders (id INT)",
            "lock check CREATE-OR-REPLACE check UNLOCK",
        ),
        (
            "REPLACE orders VALUES (1); REPLACE orders VALUES (2)",
            "check begin REPLACE REPLACE check commit",
        ),
        (
            "DELETE FROM orders; SET @n = ROW_COUNT(); COMMIT",
            "check begin DELETE SET check commit COMMIT",
        ),
        (
            "TRUNCATE orders; CALL tidy()",
            "lock check TRUNCATE check UNLOCK maybe begin CALL late-check commit",
        ),
        (
            "RENAME TABLE orders TO old; DROP TABLE old",
            "RENAME lock check DROP check UNLOCK",
        ),
        (
            "CREATE TABLE m (id INT) ENGINE=MyISAM; DELETE FROM m",
            "drop-if-empty CREATE lock check begin DELETE check commit UNLOCK",
        ),
        (
            "DROP FUNCTION f; CREATE FUNCTION f() RETURNS INT RETURN 1; SELECT F()",
            "CREATE-OR-REPLACE check begin SELECT check commit",
        ),
        (
            "DROP DATABASE shop; CREATE DATABASE shop CHARSET ascii",
            "CREATE SET ALTER",
        ),
        ("DROP DATABASE shop", "check DROP late-check"),
    ] {
        assert_eq!(outline_in_place(script), outline, "{script}");
    }
}

#[test]
fn a_script_that_copies_from_a_table_before_it_replaces_it_is_not_staged() {
    for (copy, is_staged) in [
        ("CREATE TABLE n SELECT * FROM orders", false),
        ("CREATE TABLE n LIKE shop.orders", false),
        ("CREATE TABLE n (orders TEXT CHECK ('a' LIKE orders))", true),
        (
            "CREATE TABLE n (id INT); INSERT n VALUES ((SELECT 1 FROM orders))",
            false,
        ),
        (
            "CREATE TABLE n (id INT); INSERT n SELECT 1 FROM (n a), orders",
            false,
        ),
        ("SELECT COUNT(*) INTO @n FROM orders", false),
        ("SELECT COUNT(*) FROM orders; DELETE FROM orders", true),
        ("CREATE TABLE n SELECT 1, orders FROM n", true),
        (
            "DROP TABLE orders; CREATE TABLE orders (id INT); CREATE TABLE n LIKE orders",
            true,
        ),
    ] {
        let file = format!(
            "USE shop; CREATE TABLE IF NOT EXISTS orders (id INT); {copy}; {ONE_TABLE_DUMP}"
        );
        let inputs = build_situation(&file, RestoreSelection::default()).unwrap();
        let obstacle = inputs.obstacle_to_staging(&healthy_replication(), 0);
        assert_eq!(obstacle.is_none(), is_staged, "{copy}");
    }
}

#[test]
fn only_what_no_rollback_or_lock_covers_is_unprotected() {
    const MYISAM: &str = "CREATE TABLE m (id INT) ENGINE = MyISAM";

    for (script, with_locks, without) in [
        (ONE_TABLE_DUMP, true, true),
        (
            "CREATE TABLE n (id INT); DELETE n FROM n, orders",
            true,
            true,
        ),
        ("ALTER TABLE orders ADD note TEXT", true, true),
        ("TRUNCATE orders; DROP TABLE orders, customers", true, false),
        ("{m}; DELETE FROM m", true, false),
        ("{m}; INSERT orders VALUES (1)", true, false),
        (
            "{m}; SET autocommit = 0; LOCK TABLES m WRITE; DELETE FROM m",
            true,
            false,
        ),
        (
            "SET storage_engine = Aria; CREATE TABLE m (id INT); DELETE FROM m",
            true,
            false,
        ),
        ("{m}; BEGIN; DELETE FROM m", false, false),
        ("{m}; DELETE FROM m; SET @n = ROW_COUNT()", false, false),
        (
            "{m}; DELETE FROM m WHERE id IN (SELECT 1 FROM orders)",
            false,
            false,
        ),
        ("CALL tidy()", false, false),
        ("{m}; INSERT m SELECT id FROM orders", true, true),
        (
            "RENAME TABLE orders TO old; CREATE TABLE orders LIKE old",
            true,
            true,
        ),
    ] {
        let file = format!("USE shop; {};", script.replace("{m}", MYISAM));
        let inputs = build_situation(&file, RestoreSelection::default()).unwrap();
        let mut job = build_job(&inputs);
        for (can_lock, is_protected) in [(true, with_locks), (false, without)] {
            job.can_lock_tables = can_lock;
            let found = inputs
                .predict_translator(&job)
                .find_unprotected_statement(DumpReader::from_text(file.clone()));
            assert_eq!(
                found.unwrap().is_none(),
                is_protected,
                "{script}, {can_lock}"
            );
        }
    }
}

#[test]
fn the_databases_of_unclassified_statements_are_restored_or_saved() {
    for (file, restored, saved) in [
        ("USE shop; CALL tidy();", "shop", ""),
        ("CALL shop.tidy();", "shop", ""),
        (
            "CREATE TABLE a.t (id INT); USE shop; CALL tidy();",
            "a, shop",
            "",
        ),
        (
            "CREATE TABLE a.t (id INT); UPDATE shop.orders o SET o.id = 1;",
            "a",
            "shop",
        ),
        (
            "USE a; CREATE TABLE t (id INT); UPDATE t shop SET shop.id = 1;",
            "a",
            "",
        ),
    ] {
        let mut inputs = build_situation(file, RestoreSelection::default()).unwrap();
        let names = inputs
            .scope
            .databases
            .iter()
            .map(|it| it.name_on_cluster.as_str());
        assert_eq!(Vec::from_iter(names).join(", "), restored, "{file}");
        assert_eq!(
            String::from_iter(inputs.other_named_databases()),
            saved,
            "{file}"
        );
        let state = &mut inputs.pre_restore_state;
        state.limited_account = state.accounts.first().cloned();
        assert!(inputs.other_named_databases().is_empty());
    }
}
