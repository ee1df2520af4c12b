use std::sync::Arc;

use crate::model::backup::Dump;
use crate::model::dump::inventory::{Inventory, ObjectKey};
use crate::model::dump::meaning::{Account, ObjectKind};
use crate::model::dump::{DumpReader, ReadOptions, Sql};
use crate::model::names::Ordinal;
use crate::model::testing::{healthy_replication, server_of};

use super::accounts::account_statements;
use super::job::{RestoreJob, Situation};
use super::programs::{ProgramScript, Side};
use super::scope::{Scope, Selection, SelectionError};
use super::script::{Pass, Translator};
use super::survey::{LiveObject, ServerSettings, Survey};

const HEADER: &str = "-- MariaDB dump 10.19\n-- Host: db    Database: shop\n";
const TRAILER: &str = "\n-- Dump completed";
pub(crate) const ONE_TABLE: &str = "USE shop; DROP TABLE IF EXISTS orders; CREATE TABLE orders (id INT); INSERT INTO orders VALUES (1);";

/// A cluster with two tables, a trigger and a procedure in `shop`, and the account `app`.
fn shop() -> Survey {
    let table = LiveObject {
        is_innodb: true,
        ..LiveObject::default()
    };
    let trigger = LiveObject {
        table: Some("orders".to_owned()),
        ..LiveObject::default()
    };
    let objects = [
        (ObjectKey::table("orders"), table.clone()),
        (ObjectKey::table("customers"), table),
        (ObjectKey::new(ObjectKind::Trigger, "round"), trigger),
        (
            ObjectKey::new(ObjectKind::Procedure, "tidy"),
            LiveObject::default(),
        ),
    ];
    let settings = ServerSettings {
        max_allowed_packet: 16 << 20,
        distrusts_functions: true,
        wsrep_mode: None,
    };
    let app = Account {
        user: "app".to_owned(),
        host: "%".to_owned(),
    };

    Survey {
        databases: [("shop".to_owned(), objects.into())].into(),
        has_tables: true,
        accounts: [app].into(),
        settings: (0..3).map(|it| (Ordinal(it), settings.clone())).collect(),
        ..Survey::default()
    }
}

pub(crate) fn situation(file: &str, selection: Selection) -> Result<Situation, SelectionError> {
    let read_options = ReadOptions {
        default_database: selection.default_database().to_owned(),
        folds_names: false,
    };
    let inventory = Inventory::scan(DumpReader::of_text(file).with_options(&read_options)).unwrap();
    let survey = shop();
    Ok(Situation {
        scope: Scope::new("x", &selection, &inventory, &survey)?,
        file: "/dump.sql".to_owned(),
        dump: Dump {
            compression: None,
            size_bytes: file.len() as u64,
            sha256: None,
        },
        read_options,
        inventory: Arc::new(inventory),
        survey,
        selection,
    })
}

fn job(situation: &Situation) -> RestoreJob {
    RestoreJob::new(situation, &healthy_replication(), Ordinal(0))
}

fn notes(file: &str, selection: Selection) -> String {
    let situation = situation(file, selection).unwrap();
    situation.notes(&job(&situation)).join("\n")
}

/// The statements without our own settings, with `NEW` for the staging database.
fn shown(script: impl IntoIterator<Item = Sql>) -> Vec<String> {
    let texts = script
        .into_iter()
        .map(|sql| String::from_utf8(sql.text).unwrap());
    texts
        .filter(|text| !text.starts_with("SET SESSION") && !text.contains("@kubectl_mariadb"))
        .map(|text| text.replace("`kubectl_mariadb_x_new0_`", "NEW"))
        .collect()
}

fn translate(file: &str, selection: Selection, pass: Pass) -> Vec<String> {
    let situation = situation(file, selection).unwrap();
    let mut job = job(&situation);
    job.has_extended_timestamps = true;
    let translator = Translator::new(&job, &situation.inventory, pass);
    if !pass.reads_rows() {
        return shown(translator.translate_definitions());
    }
    let statements = DumpReader::of_text(file).with_options(&situation.read_options);
    shown(translator.translate_file(statements).map(Result::unwrap))
}

fn into(name: &str) -> Selection {
    Selection {
        into: Some(name.to_owned()),
        ..Selection::default()
    }
}

fn only_orders() -> Selection {
    Selection {
        tables: vec![("shop".to_owned(), "orders".to_owned())],
        ..Selection::default()
    }
}

#[test]
fn what_the_file_does_not_contain_stays() {
    let whole = format!("DROP DATABASE shop; CREATE DATABASE shop; {ONE_TABLE}");
    let on_request = Selection {
        replaces_databases: true,
        ..Selection::default()
    };
    let one_table =
        "In shop, the restore replaces orders; drops trigger round. The database keeps all else.";
    let everything = "In shop, the restore replaces orders; drops customers, procedure tidy, trigger round. The database is replaced as a whole.";

    assert_eq!(notes(ONE_TABLE, Selection::default()), one_table);
    assert_eq!(notes(&whole, only_orders()), one_table);
    assert_eq!(notes(&whole, Selection::default()), everything);
    assert_eq!(notes(ONE_TABLE, on_request), everything);
    assert_eq!(
        notes(&whole, into("copy")),
        "In copy (shop in the backup), the restore creates orders. The database is new."
    );
}

#[test]
fn a_selection_that_does_not_fit_the_file_is_explained() {
    let error = |file: &str, selection| situation(file, selection).unwrap_err().to_string();
    let two = "CREATE DATABASE a; CREATE DATABASE b;";

    assert!(error("CREATE TABLE t (id INT);", Selection::default()).contains("add --into"));
    assert!(error(two, into("c")).contains("choose it with -D"));
    assert!(error(two, only_orders()).ends_with("no database shop, only a and b"));
    assert!(error("CREATE DATABASE shop;", only_orders()).ends_with("no table shop.orders"));
    assert!(error(ONE_TABLE, into("mysql")).contains("belongs to the server"));
}

#[test]
fn staging_changes_names_and_never_values() {
    let file = "SET sql_log_bin=0, NAMES utf8; SET GLOBAL gtid_slave_pos='0-1-2'; CHANGE MASTER TO MASTER_LOG_POS=4;
        USE mysql; DROP TABLE db; USE `#mysql50#lost+found`; USE shop; LOCK TABLES orders WRITE;
        CREATE TABLE shop.orders (c INT REFERENCES customers (id), p INT REFERENCES `shop`.orders (c)) COMMENT 'shop.orders';
        INSERT INTO shop.orders VALUES ('shop.orders', shop.orders);";

    assert_eq!(
        translate(file, Selection::default(), Pass::Ordered),
        [
            "SET @skipped = 0, NAMES utf8",
            "SET @skipped = 0",
            "USE NEW",
            "CREATE TABLE NEW.orders (c INT REFERENCES `shop`.customers (id), p INT REFERENCES NEW.orders (c)) COMMENT 'shop.orders'",
            "INSERT INTO NEW.orders VALUES ('shop.orders', shop.orders)",
            "COMMIT",
        ]
    );
    assert!(
        notes(file, Selection::default())
            .ends_with("CHANGE MASTER, SET gtid_slave_pos, SET sql_log_bin.")
    );
}

#[test]
fn only_the_end_of_a_period_moves_from_2038() {
    let file = "USE shop; CREATE TABLE t (d DATETIME(6)) WITH SYSTEM VERSIONING;
        INSERT INTO t (d, row_end) VALUES ('2038-01-19 03:14:07.999999','2038-01-19 03:14:07.999999');";

    assert_eq!(
        translate(file, Selection::default(), Pass::Ordered)[2],
        "INSERT INTO t (d, row_end) VALUES ('2038-01-19 03:14:07.999999','2106-02-07 06:28:15.999999')"
    );
}

#[test]
fn parallel_sessions_load_every_row_once() {
    let inserts = |table: &str| {
        (1..=4)
            .map(|id| format!("INSERT INTO {table} VALUES ({id});"))
            .collect::<String>()
    };
    let file = format!(
        "{HEADER}CREATE TABLE a (id INT PRIMARY KEY) ENGINE=InnoDB;{}CREATE TABLE b (id INT) ENGINE=InnoDB;{}ALTER TABLE b ADD KEY (id);{TRAILER}",
        inserts("a"),
        inserts("b")
    );
    let rows = |part| {
        let script = translate(&file, Selection::default(), Pass::Rows { part, parts: 4 });
        let rows = script
            .iter()
            .filter_map(|text| text.strip_prefix("INSERT INTO "));
        rows.map(|row| row.replace(" VALUES ", ""))
            .collect::<String>()
    };

    // Without a primary key, the order of the rows is a part of the table.
    assert_eq!(
        [0, 1, 2, 3].map(rows),
        ["a(1)a(2)", "a(3)a(4)", "b(1)b(2)b(3)b(4)", ""]
    );
    assert_eq!(
        translate(&file, Selection::default(), Pass::Structure).len(),
        4
    );
    assert_eq!(
        translate(&file, Selection::default(), Pass::Completion),
        ["USE NEW", "ALTER TABLE b ADD KEY (id)", "COMMIT"]
    );
}

#[test]
fn a_trigger_that_precedes_rows_fires_in_the_staging_database() {
    let file = "USE shop; CREATE TABLE t (id INT); CREATE TABLE log (id INT);\nDELIMITER //
        CREATE DEFINER=app@`%` TRIGGER r AFTER INSERT ON t FOR EACH ROW INSERT INTO shop.log VALUES (1)//
        INSERT INTO t VALUES (1)//";

    assert!(
        situation(file, Selection::default())
            .unwrap()
            .inventory
            .needs_order
    );
    assert_eq!(
        translate(file, Selection::default(), Pass::Ordered)[3],
        "CREATE  TRIGGER r AFTER INSERT ON t FOR EACH ROW INSERT INTO NEW.log VALUES (1)"
    );
}

#[test]
fn programs_are_tried_harmlessly_and_created_in_the_order_of_their_use() {
    let file = "USE shop; CREATE TABLE a (x INT); DROP TABLE a; CREATE VIEW a AS SELECT x FROM b; CREATE VIEW b AS SELECT 1 x;
        CREATE VIEW c AS SELECT * FROM customers; CREATE EVENT IF NOT EXISTS e ON SCHEDULE EVERY 1 DAY DO DELETE FROM shop.orders;";
    let Situation {
        scope,
        inventory,
        survey,
        ..
    } = situation(file, Selection::default()).unwrap();
    let created = |side| {
        let script = shown(ProgramScript::new(&scope, &inventory, &survey, side).others);
        script
            .into_iter()
            .filter(|text| text.starts_with("CREATE"))
            .collect::<Vec<_>>()
    };

    assert_eq!(
        created(Side::Staging),
        [
            "CREATE OR REPLACE VIEW b AS SELECT 1 x",
            "CREATE OR REPLACE VIEW a AS SELECT x FROM b",
            "CREATE OR REPLACE EVENT    e ON SCHEDULE EVERY 1 DAY DISABLE DO DELETE FROM shop.orders",
        ]
    );
    let live = created(Side::Live);
    assert_eq!(live.len(), 4);
    assert!(!live[3].contains("DISABLE"), "{live:?}");
}

#[test]
fn only_what_cannot_be_staged_is_loaded_in_place() {
    let mut seen = healthy_replication();
    let obstacle = |seen: &_, file: &str| {
        let situation = situation(&format!("USE shop; {file}"), Selection::default()).unwrap();
        situation
            .obstacle_to_staging(seen, 0)
            .map(|reason| reason.to_string())
    };

    assert_eq!(
        obstacle(
            &seen,
            "CREATE TABLE IF NOT EXISTS orders (id INT); INSERT INTO orders VALUES (9);"
        ),
        None
    );
    assert!(
        obstacle(&seen, "DELETE FROM orders;")
            .unwrap()
            .contains("changes the table shop.orders")
    );
    assert!(
        obstacle(&seen, "CREATE TABLE t (id INT);\nCALL tidy();")
            .unwrap()
            .contains("line 2")
    );
    assert!(
        obstacle(&seen, "DROP DATABASE shop;")
            .unwrap()
            .contains("for good")
    );

    let one_table = situation(ONE_TABLE, Selection::default()).unwrap();
    assert!(
        one_table
            .obstacle_to_staging(&seen, 1 << 50)
            .unwrap()
            .to_string()
            .contains("second copy")
    );
    server_of(&mut seen, 1).channels[0].filters = vec!["Replicate_Do_DB: shop".to_owned()];
    assert!(obstacle(&seen, ONE_TABLE).unwrap().contains("filters"));
}

#[test]
fn every_server_trusts_a_function_that_is_not_deterministic() {
    let trusting = |characteristics: &str| {
        let file = format!("USE shop; CREATE FUNCTION f() RETURNS INT {characteristics} RETURN 1;");
        job(&situation(&file, Selection::default()).unwrap())
            .settings
            .len()
    };
    assert_eq!(
        ["", "NOT DETERMINISTIC", "DETERMINISTIC", "READS SQL DATA"].map(trusting),
        [3, 3, 0, 0]
    );
}

#[test]
fn only_missing_accounts_are_created_and_only_on_request() {
    let file =
        "CREATE DATABASE shop; CREATE USER app@'%'; CREATE USER `old`@`%`; DROP USER `old`@`%`;
        GRANT ALL ON shop.* TO app@'%'; GRANT SELECT ON `shop`.* TO `old`@`%`;";
    let statements = |selection| {
        let situation = situation(file, selection).unwrap();
        let statements = account_statements(&job(&situation), &situation.inventory);
        statements
            .into_iter()
            .map(|(_, text)| text)
            .collect::<Vec<_>>()
    };

    assert!(statements(Selection::default()).is_empty());
    assert!(notes(file, Selection::default()).ends_with("--accounts would create: old@%."));
    assert_eq!(
        statements(Selection {
            creates_accounts: true,
            ..into("copy")
        }),
        [
            "CREATE USER `old`@`%`",
            "GRANT SELECT ON `copy`.* TO `old`@`%`"
        ]
    );
}
