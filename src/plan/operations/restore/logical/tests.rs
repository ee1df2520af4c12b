mod scripts;

use std::sync::Arc;

use model::backup::BackupFileInfo;
use model::names::Ordinal;
use model::testing::{healthy_replication, server_report_mut};
use sql::dump::inventory::{DumpInventory, ObjectKey};
use sql::dump::meaning::{Account, ObjectKind};
use sql::dump::{DumpReadOptions, DumpReader, OutgoingStatement};

use super::accounts::account_statements;
use super::job::{RestoreInputs, RestoreJob};
use super::load_plan::{LoadCapacity, LoadTask, plan_staging_rounds};
use super::programs::{RestoreDestination, StoredProgramScript};
use super::scope::{RestoreScope, RestoreSelection, RestoreSelectionError};
use super::script::LoadTaskTranslator;
use super::survey::{ExistingDatabaseObject, PreRestoreState, RestoreServerSettings};

const DUMP_HEADER: &str = "-- MariaDB dump 10.19\n-- Host: db    Database: shop\n";
const DUMP_TRAILER: &str = "\n-- Dump completed";
pub(crate) const ONE_TABLE_DUMP: &str = "USE shop; DROP TABLE IF EXISTS orders; CREATE TABLE orders (id INT); INSERT INTO orders VALUES (1);";

/// A cluster with two tables, a trigger and a procedure in `shop`, and the account `app`.
fn shop_survey() -> PreRestoreState {
    let table = ExistingDatabaseObject {
        is_innodb: true,
        ..ExistingDatabaseObject::default()
    };
    let trigger = ExistingDatabaseObject {
        trigger_table: Some("orders".to_owned()),
        ..ExistingDatabaseObject::default()
    };
    let objects = [
        (ObjectKey::table("orders"), table.clone()),
        (ObjectKey::table("customers"), table),
        (ObjectKey::new(ObjectKind::Trigger, "round"), trigger),
        (
            ObjectKey::new(ObjectKind::Procedure, "tidy"),
            ExistingDatabaseObject::default(),
        ),
    ];
    let settings = RestoreServerSettings {
        max_allowed_packet: 16 << 20,
        rejects_unsafe_functions: true,
        annotates_logged_rows: false,
        revokes_with_routines: true,
        defaults_to_innodb: true,
        has_old_routine_table: false,
        wsrep_mode: None,
    };
    let app = Account {
        user: "app".to_owned(),
        host: "%".to_owned(),
    };

    PreRestoreState {
        databases: [("shop".to_owned(), objects.into())].into(),
        has_tables: true,
        accounts: [app].into(),
        server_settings: (0..3)
            .map(|it| (Ordinal::new(it), settings.clone()))
            .collect(),
        ..PreRestoreState::default()
    }
}

pub(crate) fn build_situation(
    file: &str,
    selection: RestoreSelection,
) -> Result<RestoreInputs, RestoreSelectionError> {
    let read_options = DumpReadOptions {
        default_database: selection.default_database().to_owned(),
        ..DumpReadOptions::default()
    };
    let inventory =
        DumpInventory::scan(DumpReader::from_text(file).with_options(&read_options)).unwrap();
    let pre_restore_state = shop_survey();
    Ok(RestoreInputs {
        scope: RestoreScope::new("x", &selection, &inventory, &pre_restore_state)?,
        dump_path: "/dump.sql".to_owned(),
        dump: BackupFileInfo {
            compression: None,
            size_bytes: file.len() as u64,
            sha256: None,
        },
        read_options,
        inventory: Arc::new(inventory),
        is_new_installation: false,
        later_time_note: None,
        pre_restore_state,
        selection,
    })
}

pub(super) fn build_job(situation: &RestoreInputs) -> RestoreJob {
    RestoreJob::new(situation, &healthy_replication(), Ordinal::new(0))
}

fn plan_notes_text(file: &str, selection: RestoreSelection) -> String {
    let situation = build_situation(file, selection).unwrap();
    situation.plan_notes(&build_job(&situation)).join("\n")
}

/// Returns the statements as text, without this plugin's own settings, and with `NEW` for the
/// staging database.
fn readable_statements(script: impl IntoIterator<Item = OutgoingStatement>) -> Vec<String> {
    let texts = script
        .into_iter()
        .map(|sql| String::from_utf8(sql.text).unwrap());
    texts
        .filter(|text| !text.starts_with("SET SESSION") && !text.contains("@kubectl_mariadb"))
        .map(|text| text.replace("`kubectl_mariadb_x_new0_`", "NEW"))
        .collect()
}

fn translate_pass(file: &str, selection: RestoreSelection, pass: LoadTask) -> Vec<String> {
    let situation = build_situation(file, selection).unwrap();
    let mut job = build_job(&situation);
    job.has_extended_timestamps = true;
    let translator = LoadTaskTranslator::new(&job, &situation.inventory, pass);
    if !pass.reads_rows() {
        return readable_statements(translator.translate_definitions());
    }

    let statements = DumpReader::from_text(file).with_options(&situation.read_options);
    readable_statements(translator.translate_file(statements).map(Result::unwrap))
}

fn selection_into(name: &str) -> RestoreSelection {
    RestoreSelection {
        target_database: Some(name.to_owned()),
        ..RestoreSelection::default()
    }
}

fn selection_of_orders() -> RestoreSelection {
    RestoreSelection {
        database_and_table_names: vec![("shop".to_owned(), "orders".to_owned())],
        ..RestoreSelection::default()
    }
}

#[test]
fn objects_that_the_dump_lacks_are_kept() {
    let whole = format!("DROP DATABASE shop; CREATE DATABASE shop; {ONE_TABLE_DUMP}");
    let on_request = RestoreSelection {
        replaces_databases: true,
        ..RestoreSelection::default()
    };
    let one_table =
        "In shop, the restore replaces orders; drops trigger round. The database keeps all else.";
    let everything = "In shop, the restore replaces orders; drops customers, procedure tidy, trigger round. The database is replaced as a whole.\n\
         Changed for the time of the restore: automatic_sp_privileges.";

    assert_eq!(
        plan_notes_text(ONE_TABLE_DUMP, RestoreSelection::default()),
        one_table
    );
    assert_eq!(plan_notes_text(&whole, selection_of_orders()), one_table);
    assert_eq!(
        plan_notes_text(&whole, RestoreSelection::default()),
        everything
    );
    assert_eq!(plan_notes_text(ONE_TABLE_DUMP, on_request), everything);
    assert_eq!(
        plan_notes_text(&whole, selection_into("copy")),
        "In copy (shop in the backup), the restore creates orders. The database is new."
    );
}

#[test]
fn a_selection_that_does_not_fit_the_file_is_explained() {
    let error = |file: &str, selection| build_situation(file, selection).unwrap_err().to_string();
    let two = "CREATE DATABASE a; CREATE DATABASE b;";

    assert!(error("CREATE TABLE t (id INT);", RestoreSelection::default()).contains("add --into"));
    assert!(error(two, selection_into("c")).contains("choose it with -D"));
    assert!(error(two, selection_of_orders()).ends_with("no database shop, only a and b"));
    assert!(
        error("CREATE DATABASE shop;", selection_of_orders()).ends_with("no table shop.orders")
    );
    assert!(error(ONE_TABLE_DUMP, selection_into("mysql")).contains("belongs to the server"));
}

#[test]
fn staging_changes_names_and_never_values() {
    let file = "SET sql_log_bin=0, NAMES utf8; SET GLOBAL gtid_slave_pos='0-1-2'; CHANGE MASTER TO MASTER_LOG_POS=4;
        USE mysql; DROP TABLE db; USE `#mysql50#lost+found`; USE shop; LOCK TABLES orders WRITE;
        CREATE TABLE shop.orders (c INT REFERENCES customers (id), p INT REFERENCES `shop`.orders (c)) COMMENT 'shop.orders';
        INSERT INTO shop.orders VALUES ('shop.orders', shop.orders);";

    assert_eq!(
        translate_pass(file, RestoreSelection::default(), LoadTask::AllInOrder),
        [
            "SET @skipped = 0, NAMES utf8",
            "USE NEW",
            "CREATE TABLE NEW.orders (c INT REFERENCES `shop`.customers (id), p INT REFERENCES NEW.orders (c)) COMMENT 'shop.orders'",
            "INSERT INTO NEW.orders VALUES ('shop.orders', shop.orders)",
            "COMMIT",
        ]
    );
    assert!(
        plan_notes_text(file, RestoreSelection::default())
            .ends_with("CHANGE MASTER, SET gtid_slave_pos, SET sql_log_bin.")
    );
}

#[test]
fn only_the_end_of_a_period_moves_from_2038() {
    let file = "USE shop; CREATE TABLE t (d DATETIME(6)) WITH SYSTEM VERSIONING;
        INSERT INTO t (d, row_end) VALUES ('2038-01-19 03:14:07.999999','2038-01-19 03:14:07.999999');";

    assert_eq!(
        translate_pass(file, RestoreSelection::default(), LoadTask::AllInOrder)[2],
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
        "{DUMP_HEADER}CREATE TABLE a (id INT PRIMARY KEY) ENGINE=InnoDB;{}CREATE TABLE b (id INT) ENGINE=InnoDB;{}ALTER TABLE b ADD KEY (id);{DUMP_TRAILER}",
        inserts("a"),
        inserts("b")
    );
    let rows = |part_index| {
        let script = translate_pass(
            &file,
            RestoreSelection::default(),
            LoadTask::Rows {
                part_index,
                part_count: 4,
            },
        );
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
        translate_pass(
            &file,
            RestoreSelection::default(),
            LoadTask::DefinitionsBeforeRows
        )
        .len(),
        4
    );
    assert_eq!(
        translate_pass(
            &file,
            RestoreSelection::default(),
            LoadTask::DefinitionsAfterRows
        ),
        ["USE NEW", "ALTER TABLE b ADD KEY (id)", "COMMIT"]
    );
}

const AMPLE_CAPACITY: LoadCapacity = LoadCapacity {
    free_connections: 100,
    free_memory_bytes: None,
};

/// A dump of 400 tables with one row each, as mariadb-dump writes it, followed by `rest`.
fn dump_of_many_tables(rest: &str) -> String {
    let tables = (0..400).map(|number| {
        format!(
            "DROP TABLE IF EXISTS t{number};
            /*!40101 SET @saved_cs_client     = @@character_set_client */;
            /*!40101 SET character_set_client = utf8mb4 */;
            CREATE TABLE t{number} (id INT PRIMARY KEY) ENGINE=InnoDB;
            /*!40101 SET character_set_client = @saved_cs_client */;
            SET @OLD_AUTOCOMMIT=@@AUTOCOMMIT, @@AUTOCOMMIT=0;
            INSERT INTO t{number} VALUES (1);
            COMMIT;
            SET AUTOCOMMIT=@OLD_AUTOCOMMIT;"
        )
    });
    let tables: String = tables.collect();
    format!("{DUMP_HEADER}SET UNIQUE_CHECKS=0;{tables}{DUMP_TRAILER}\n{rest}")
}

/// The statements of each session of each round.
fn staging_scripts(file: &str, capacity: LoadCapacity) -> Vec<Vec<Vec<String>>> {
    let inputs = build_situation(file, RestoreSelection::default()).unwrap();
    let translate = |task| translate_pass(file, RestoreSelection::default(), task);
    plan_staging_rounds(&build_job(&inputs), &inputs.inventory, capacity)
        .into_iter()
        .map(|round| round.into_iter().map(translate).collect())
        .collect()
}

#[test]
fn each_of_many_tables_is_created_once_and_in_its_character_set() {
    let statements = staging_scripts(&dump_of_many_tables(""), AMPLE_CAPACITY)
        .concat()
        .concat();
    let count = |text: &str| statements.iter().filter(|it| it.contains(text)).count();

    for number in 0..400 {
        assert_eq!(count(&format!("CREATE TABLE t{number} ")), 1);
        assert_eq!(count(&format!("INSERT INTO t{number} ")), 1);
    }
    let mut is_utf8 = false;
    for text in &statements {
        if text.contains("SET character_set_client") {
            is_utf8 = text.contains("utf8mb4");
        } else if text.starts_with("CREATE") || text.starts_with("INSERT") {
            assert_eq!(is_utf8, text.starts_with("CREATE"), "{text}");
        }
    }
    assert_eq!(["DROP", "UNIQUE_CHECKS"].map(count), [0, 0]);
    assert!(statements.len() < 400 * 7, "{}", statements.len());
}

#[test]
fn tables_that_depend_on_each_other_are_created_in_the_order_of_the_file() {
    let file = dump_of_many_tables(
        "CREATE TABLE a LIKE t7; CREATE TABLE b (id INT REFERENCES t3 (id)); CREATE SEQUENCE s;
        CREATE TABLE c (id INT); DROP TABLE c; CREATE TABLE d (id INT); ALTER TABLE d ADD x INT;",
    );
    let mut first = staging_scripts(&file, AMPLE_CAPACITY).remove(0).concat();
    first.retain(|it| !it.starts_with("/*"));

    assert_eq!(
        first,
        [
            "USE NEW",
            "CREATE TABLE t3 (id INT PRIMARY KEY) ENGINE=InnoDB",
            "CREATE TABLE t7 (id INT PRIMARY KEY) ENGINE=InnoDB",
            "CREATE TABLE a LIKE t7",
            "CREATE TABLE b (id INT REFERENCES t3 (id))",
            "CREATE SEQUENCE s",
            "CREATE TABLE c (id INT)",
            "DROP TABLE IF EXISTS NEW.`c`",
            "CREATE TABLE d (id INT)",
            "ALTER TABLE d ADD x INT",
            "COMMIT",
        ]
    );
}

#[test]
fn the_file_and_the_server_limit_the_number_of_sessions() {
    let sessions = |rest: &str, free_connections, free_memory_bytes| {
        let inputs =
            build_situation(&dump_of_many_tables(rest), RestoreSelection::default()).unwrap();
        let capacity = LoadCapacity {
            free_connections,
            free_memory_bytes,
        };
        let rounds = plan_staging_rounds(&build_job(&inputs), &inputs.inventory, capacity);
        rounds.iter().map(Vec::len).collect::<Vec<_>>()
    };

    assert_eq!(
        sessions("INSERT INTO t1 VALUES ('a@b SELECT');", 100, None),
        [1, 4, 1]
    );
    assert_eq!(sessions("", 100, Some(100 << 20)), [1, 2, 1]);
    assert_eq!(sessions("", 3, None), [1, 1]);
    for rest in [
        "INSERT INTO t1 VALUES (LAST_INSERT_ID());",
        "INSERT INTO t1 VALUES (@id);",
        "INSERT INTO t1 VALUES ((SELECT MAX(id) FROM t2));",
        "INSERT INTO t1 VALUES (NEXT VALUE FOR s);",
        "CREATE TABLE a (n INT DEFAULT nextval(s)); INSERT INTO a VALUES ();",
        "ALTER DATABASE shop CHARACTER SET latin1;",
    ] {
        assert_eq!(sessions(rest, 100, None).iter().max(), Some(&1), "{rest}");
    }
}

#[test]
fn a_trigger_that_precedes_rows_fires_in_the_staging_database() {
    let file = "USE shop; CREATE TABLE t (id INT); CREATE TABLE log (id INT);\nDELIMITER //
        CREATE DEFINER=app@`%` TRIGGER r AFTER INSERT ON t FOR EACH ROW INSERT INTO shop.log VALUES (1)//
        INSERT INTO t VALUES (1)//";

    assert!(
        build_situation(file, RestoreSelection::default())
            .unwrap()
            .inventory
            .depends_on_load_order
    );
    assert_eq!(
        translate_pass(file, RestoreSelection::default(), LoadTask::AllInOrder)[3],
        "CREATE  TRIGGER r AFTER INSERT ON t FOR EACH ROW INSERT INTO NEW.log VALUES (1)"
    );
}

#[test]
fn programs_are_tested_without_effects_and_created_in_dependency_order() {
    let file = "USE shop; CREATE TABLE a (x INT); DROP TABLE a; CREATE VIEW a AS SELECT x FROM b; CREATE VIEW b AS SELECT 1 x;
        CREATE VIEW c AS SELECT * FROM customers; CREATE EVENT IF NOT EXISTS e ON SCHEDULE EVERY 1 DAY DO DELETE FROM shop.orders;";
    let RestoreInputs {
        scope,
        inventory,
        pre_restore_state,
        ..
    } = build_situation(file, RestoreSelection::default()).unwrap();
    let created = |side| {
        let script = readable_statements(
            StoredProgramScript::new(&scope, &inventory, &pre_restore_state, side)
                .view_routine_event_statements,
        );
        script
            .into_iter()
            .filter(|text| text.starts_with("CREATE"))
            .collect::<Vec<_>>()
    };

    assert_eq!(
        created(RestoreDestination::Staging),
        [
            "CREATE OR REPLACE VIEW b AS SELECT 1 x",
            "CREATE OR REPLACE VIEW a AS SELECT x FROM b",
            "CREATE OR REPLACE EVENT    e ON SCHEDULE EVERY 1 DAY DISABLE DO DELETE FROM shop.orders",
        ]
    );
    let live = created(RestoreDestination::Live);
    assert_eq!(live.len(), 4);
    assert!(!live[3].contains("DISABLE"), "{live:?}");
}

#[test]
fn only_what_cannot_be_staged_is_loaded_in_place() {
    let mut snapshot = healthy_replication();
    let obstacle = |snapshot: &_, file: &str| {
        let situation =
            build_situation(&format!("USE shop; {file}"), RestoreSelection::default()).unwrap();
        situation
            .obstacle_to_staging(snapshot, 0)
            .map(|reason| reason.to_string())
    };

    assert_eq!(
        obstacle(
            &snapshot,
            "CREATE TABLE IF NOT EXISTS orders (id INT); INSERT INTO orders VALUES (9);"
        ),
        None
    );
    assert!(
        obstacle(&snapshot, "DELETE FROM orders;")
            .unwrap()
            .contains("changes the table shop.orders")
    );
    assert!(
        obstacle(&snapshot, "CREATE TABLE t (id INT);\nCALL tidy();")
            .unwrap()
            .contains("line 2")
    );
    assert!(
        obstacle(&snapshot, "DROP DATABASE shop;")
            .unwrap()
            .contains("for good")
    );

    let one_table = build_situation(ONE_TABLE_DUMP, RestoreSelection::default()).unwrap();
    assert!(
        one_table
            .obstacle_to_staging(&snapshot, 1 << 50)
            .unwrap()
            .to_string()
            .contains("second copy")
    );
    server_report_mut(&mut snapshot, 1).channels[0].filters =
        vec!["Replicate_Do_DB: shop".to_owned()];
    assert!(
        obstacle(&snapshot, ONE_TABLE_DUMP)
            .unwrap()
            .contains("filters")
    );
}

#[test]
fn every_server_trusts_a_function_that_is_not_deterministic() {
    let trusting = |characteristics: &str| {
        let file = format!("USE shop; CREATE FUNCTION f() RETURNS INT {characteristics} RETURN 1;");
        build_job(&build_situation(&file, RestoreSelection::default()).unwrap())
            .temporary_settings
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
        let situation = build_situation(file, selection).unwrap();
        let statements = account_statements(&build_job(&situation), &situation.inventory);
        statements
            .into_iter()
            .map(|(_, text)| text)
            .collect::<Vec<_>>()
    };

    assert!(statements(RestoreSelection::default()).is_empty());
    assert!(
        plan_notes_text(file, RestoreSelection::default())
            .ends_with("--accounts would create: old@%.")
    );
    assert_eq!(
        statements(RestoreSelection {
            creates_accounts: true,
            ..selection_into("copy")
        }),
        [
            "CREATE USER `old`@`%`",
            "GRANT SELECT ON `copy`.* TO `old`@`%`"
        ]
    );
}

#[test]
fn the_limit_of_the_account_reduces_the_free_connections() {
    let free = |limit| AMPLE_CAPACITY.with_account_limit(limit, 2).free_connections;
    assert_eq!([-1, 0, 1, 6, 500].map(free), [100, 100, 0, 4, 100]);
}

#[test]
fn rows_for_a_view_are_loaded_in_place() {
    let file = format!(
        "{ONE_TABLE_DUMP} CREATE VIEW w AS SELECT * FROM orders; INSERT INTO w VALUES (2);"
    );
    let inputs = build_situation(&file, RestoreSelection::default()).unwrap();
    let obstacle = inputs.obstacle_to_staging(&healthy_replication(), 0);
    assert!(obstacle.unwrap().to_string().ends_with("the view shop.w"));

    let script = translate_pass(&file, RestoreSelection::default(), LoadTask::InPlace);
    assert!(script.contains(&"INSERT INTO w VALUES (2)".to_owned()));
    assert!(build_situation(&file, selection_of_orders()).is_err());
}

#[test]
fn rows_of_aria_share_no_transaction_with_others() {
    for table in ["a", "mysql.proc"] {
        let file = format!(
            "{ONE_TABLE_DUMP} CREATE TABLE a (db TEXT) ENGINE=Aria; INSERT INTO {table} VALUES ('shop'); INSERT INTO orders VALUES (2);"
        );
        let script = translate_pass(&file, RestoreSelection::default(), LoadTask::AllInOrder);
        let rows = script
            .iter()
            .position(|it| it.ends_with("('shop')"))
            .unwrap();
        assert_eq!([&script[rows - 1], &script[rows + 1]], ["COMMIT"; 2]);
    }
}

#[test]
fn a_use_before_a_dump_wins_over_its_header() {
    let dump = format!("{DUMP_HEADER}CREATE TABLE orders (id INT);{DUMP_TRAILER}\n");
    let targets = |file: &str| {
        build_situation(file, RestoreSelection::default())
            .unwrap()
            .scope
            .format_target_database_names()
    };
    assert_eq!(targets(&format!("USE staging;\n{dump}")), "staging");
    assert_eq!(
        targets(&format!(
            "{}{dump}",
            dump.replace("CREATE", "USE crm; CREATE")
        )),
        "crm and shop"
    );
}

#[test]
fn the_plan_names_a_transaction_that_stays_open() {
    for (before, after, is_open) in [
        ("", "", false),
        ("BEGIN;", "", true),
        ("SET autocommit=0;", "SELECT 1;", true),
        ("START TRANSACTION;", "COMMIT;", false),
        ("SET AUTOCOMMIT=0;", "SET AUTOCOMMIT=@old;", false),
        ("BEGIN; CREATE TABLE t (id INT);", "", false),
    ] {
        let notes = plan_notes_text(
            &format!("USE shop; {before}\nINSERT INTO orders VALUES (1); {after}"),
            RestoreSelection::default(),
        );
        assert_eq!(
            notes.contains("never commits its changes from line 2"),
            is_open,
            "{before} {after}"
        );
    }
}

#[test]
fn a_copy_runs_no_event_and_has_no_key_to_another_database() {
    let file = "USE shop;
        CREATE TABLE a (FOREIGN KEY (x) REFERENCES crm.p (id), x INT REFERENCES crm.p (id), y INT REFERENCES a (x), CONSTRAINT k FOREIGN KEY (x, y) REFERENCES `crm`.`p` (a, b) ON DELETE CASCADE);
        ALTER TABLE a ADD KEY (x), ADD CONSTRAINT l FOREIGN KEY (x) REFERENCES crm.p (id);
        CREATE EVENT e ON SCHEDULE EVERY 1 DAY DISABLE ON SLAVE DO DO 1;
        CREATE EVENT f ON SCHEDULE EVERY 1 DAY DO DO 1;";
    let copy = translate_pass(file, selection_into("copy"), LoadTask::InPlace).join("\n");
    assert!(
        copy.contains("a ( x INT , y INT REFERENCES a (x))\n"),
        "{copy}"
    );
    assert!(copy.contains("ADD KEY (x), LOCK=DEFAULT\n"), "{copy}");
    assert_eq!(copy.matches("DISABLE DO").count(), 2, "{copy}");
    assert!(plan_notes_text(file, selection_into("copy")).contains("are not copied: a."));

    let original = translate_pass(file, RestoreSelection::default(), LoadTask::InPlace).join("\n");
    assert_eq!(original.matches("crm").count(), 4);
}

#[test]
fn definers_come_back_and_a_new_installation_gets_all_accounts_but_no_password() {
    let file = "USE shop; CREATE DEFINER=`owner`@`%` VIEW v AS SELECT 1; CREATE USER `owner`@`%`; CREATE USER `report`@`%`; CREATE USER `app`@`%`;
        GRANT USAGE ON *.* TO `app`@`%` IDENTIFIED BY PASSWORD '*0'; GRANT SELECT ON `shop`.* TO `app`@`%`; GRANT SELECT ON `crm`.* TO `app`@`%`;";
    let statements = |selection, is_new_installation| {
        let inputs = RestoreInputs {
            is_new_installation,
            ..build_situation(file, selection).unwrap()
        };
        Vec::from_iter(
            account_statements(&build_job(&inputs), &inputs.inventory)
                .into_iter()
                .map(|it| it.1),
        )
    };
    assert_eq!(
        statements(RestoreSelection::default(), false),
        ["CREATE USER `owner`@`%`"]
    );
    assert_eq!(
        statements(RestoreSelection::default(), true)[1..],
        [
            "CREATE USER `report`@`%`",
            "GRANT SELECT ON `shop`.* TO `app`@`%`"
        ]
    );
    assert!(statements(selection_into("copy"), true).is_empty());
}

#[test]
fn a_large_blob_is_sent_in_pieces() {
    let digits = "0a1b2c".repeat(400_001);
    let file = format!("USE shop; INSERT INTO orders VALUES (1,0x{digits}),(2,'0x{digits}');");
    let inputs = build_situation(&file, RestoreSelection::default()).unwrap();
    let script = LoadTaskTranslator::new(&build_job(&inputs), &inputs.inventory, LoadTask::InPlace)
        .translate_file(DumpReader::from_text(file));
    let texts = Vec::from_iter(script.map(|it| String::from_utf8(it.unwrap().text).unwrap()));
    let pieces = Vec::from_iter(
        texts
            .iter()
            .filter_map(|it| it.split_once("X'")?.1.split('\'').next()),
    );
    assert!(
        pieces.len() == 16
            && pieces.concat() == digits
            && pieces.iter().all(|it| it.len() % 2 == 0)
    );
    assert!(texts.contains(&format!(
        "INSERT INTO orders VALUES (1,@kubectl_mariadb_value0),(2,'0x{digits}')"
    )));
}

#[test]
fn rows_are_loaded_apart_from_their_definitions() {
    let file = "SET foreign_key_checks = 0; USE shop; \
        CREATE TABLE orders (id INT REFERENCES customers (id)); INSERT INTO orders VALUES (1);";
    let inputs = build_situation(file, RestoreSelection::default()).unwrap();
    let rounds = plan_staging_rounds(&build_job(&inputs), &inputs.inventory, AMPLE_CAPACITY);
    assert_eq!(rounds.len(), 2);
}

#[test]
fn only_what_the_restored_part_needs_and_the_cluster_lacks_is_replaced() {
    let file = "USE shop; CREATE TABLE a (t TEXT COLLATE new_ci); CREATE TABLE b (t TEXT);
        CREATE DEFINER=admin@`%` VIEW v AS SELECT 1; CREATE DEFINER=app@localhost VIEW w AS SELECT 1;";
    let only_b = RestoreSelection {
        database_and_table_names: vec![("shop".to_owned(), "b".to_owned())],
        ..RestoreSelection::default()
    };
    assert!(
        build_situation(file, only_b)
            .unwrap()
            .collations()
            .is_empty()
    );

    let mut inputs = build_situation(file, RestoreSelection::default()).unwrap();
    inputs
        .pre_restore_state
        .accounts
        .insert(sql::dump::meaning::Account {
            user: "app".to_owned(),
            host: "%".to_owned(),
        });
    assert_eq!(Vec::from_iter(inputs.collations()), ["new_ci"]);
    let unknown = [("new_ci".to_owned(), Some("old_ci".to_owned()))].into();
    let server = (&healthy_replication(), Ordinal::new(0));
    assert_eq!(
        inputs
            .substitute(server, &unknown, None)
            .unwrap_err()
            .rule
            .code,
        "MDB807"
    );

    inputs.selection.maps_collations = true;
    inputs.substitute(server, &unknown, None).unwrap();
    assert_eq!(Vec::from_iter(inputs.collations()), ["old_ci"]);
    let definers = Vec::from_iter(inputs.definers().into_iter().map(ToString::to_string));
    assert_eq!(definers, ["app@localhost", "shop_definer@localhost"]);
    let statements = account_statements(&build_job(&inputs), &inputs.inventory);
    assert_eq!(
        Vec::from_iter(statements.into_iter().map(|(_, statement)| statement)),
        [
            "CREATE USER IF NOT EXISTS `shop_definer`@`localhost` ACCOUNT LOCK",
            "GRANT ALL ON `shop`.* TO `shop_definer`@`localhost`"
        ]
    );
}
