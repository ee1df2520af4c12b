//! Whole scripts. In the snapshots, `new0_` is the staging database and `old0_` receives the
//! replaced tables; as a prefix, they mark an alias.

use insta::assert_snapshot;

use super::*;
use crate::operations::restore::logical::swap::replaced_programs;
use RestoreProgressMarker::{Reverted, Staged, Swapped};
use model::names::Ordinal;
use model::testing::healthy_replication;

const ORDERS: &str = "CREATE TABLE orders (id INT);";
const CUSTOMERS: &str = "CREATE TABLE customers (id INT);";

fn create_trigger(name: &str, event: &str, table: &str) -> String {
    format!("CREATE TRIGGER {name} BEFORE {event} ON {table} FOR EACH ROW DO 1;")
}

fn table_name(text: &str) -> TableName {
    let (database, table) = text.split_once('.').unwrap();
    let database = database
        .replace("new0_", "kubectl_mariadb_x_new0_")
        .replace("old0_", "kubectl_mariadb_x_old0_");
    (database, table.to_owned())
}

fn stored_program(kind: ObjectKind, name: &str, definition: &str) -> StoredProgram {
    StoredProgram {
        key: ObjectKey::new(kind, name),
        definition: definition.to_owned(),
        session_settings: Vec::new(),
        path: None,
        is_broken: false,
    }
}

/// A restore into `shop`, which has `customers`, `orders` with the trigger `round`, and the
/// procedure `tidy`.
struct SwapScenario {
    job: RestoreJob,
    records: Vec<DatabaseSwapRecord>,
    triggers: Vec<TriggerScript>,
    catalog: SwapCatalog,
}

impl SwapScenario {
    fn new(dump: &[&str]) -> Self {
        Self::with_live_views(dump, &[])
    }

    fn with_live_views(dump: &[&str], views: &[&str]) -> Self {
        let file = format!("USE shop; {}", dump.join(" "));
        let mut inputs = build_situation(&file, RestoreSelection::default()).unwrap();
        let shop = inputs.pre_restore_state.databases.get_mut("shop").unwrap();
        for view in views {
            shop.entry(ObjectKey::new(ObjectKind::View, view))
                .or_default();
        }

        let (scope, inventory, state) =
            (&inputs.scope, &inputs.inventory, &inputs.pre_restore_state);
        let records = scope.databases.iter().map(|database| DatabaseSwapRecord {
            database: database.clone(),
            previous_options: None,
            restored_objects: database.objects_to_create(inventory),
            replaced_objects: inputs.objects_to_replace_or_drop(database),
            replaced_programs: Vec::new(),
            reverted_triggers: None,
        });
        let mut live = state.databases.clone();
        for database in &scope.databases {
            live.entry(database.name_on_cluster.clone()).or_default();
        }
        Self {
            job: RestoreJob::new(&inputs, &healthy_replication(), Ordinal::new(0)),
            records: records.collect(),
            triggers: StoredProgramScript::new(scope, inventory, state, RestoreDestination::Live)
                .triggers,
            catalog: SwapCatalog {
                live,
                ..SwapCatalog::default()
            },
        }
    }

    fn on_galera(dump: &[&str]) -> Self {
        let mut scenario = Self::new(dump);
        scenario.catalog.is_galera = true;
        scenario.catalog.tables = ["shop.orders", "shop.customers", "crm.notes", "crm.totals"]
            .map(table_name)
            .into();
        scenario
    }

    /// Makes the catalog that of a script that was cut while `table` was hidden.
    fn leave_hidden(&mut self, table: &str) {
        let own = table_name(table);
        let hidden = (
            own.0.clone(),
            temporary_name("kubectl_mariadb_x_hidden_", &own.1),
        );
        let names = Renames::from([(own, hidden)]);
        self.catalog.apply_renames(&names);
        self.catalog.views.insert(table_name(table));
        self.catalog.recognize_hidden_tables(names).unwrap();
        assert!(self.catalog.find_leftover(&self.job.scope).is_some());
    }

    fn add_key(&mut self, name: &str, child: &str, parent: &str) {
        self.catalog.foreign_keys.push(ForeignKey {
            name: name.to_owned(),
            child: table_name(child),
            parent: table_name(parent),
            on_update: "RESTRICT".to_owned(),
            on_delete: "RESTRICT".to_owned(),
            ..ForeignKey::default()
        });
    }

    /// Adds the key that stands in for the key `name`.
    fn add_temporary_key(&mut self, name: &str, child: &str, parent: &str) {
        self.add_key(
            &temporary_name("kubectl_mariadb_x_key_", name),
            child,
            parent,
        );
        self.catalog.own_key_names.insert(name.to_owned());
    }

    /// Plans the rest of the restore, and applies it to the catalog.
    fn continue_from(&mut self, marker: RestoreProgressMarker) -> String {
        let mut script = SwapScript::new(&self.job.scope, &self.records, self.catalog.clone());
        if marker == Staged {
            script.swap(SwapDirection::Forward, &self.triggers);
        }
        script.complete_swap(SwapDirection::Forward, &self.triggers, Vec::new());
        let text = check_and_outline(&script);

        for trigger in &self.triggers {
            script.record_trigger(&trigger.table, &trigger.name);
        }
        self.catalog = script.catalog;
        text
    }

    fn undo_from(&self, marker: RestoreProgressMarker) -> String {
        let programs = replaced_programs(&self.records);
        check_and_outline(&SwapScript::undo(
            &self.job,
            &self.records,
            &programs,
            self.catalog.clone(),
            marker,
        ))
    }
}

/// Asserts that no temporary name stays in use, and renders the script without session settings.
fn check_and_outline(script: &SwapScript) -> String {
    let revealed = SwapCatalog {
        hidden: Renames::new(),
        parked_placeholders: BTreeSet::new(),
        ..script.catalog.clone()
    };
    assert_eq!(revealed.find_leftover(script.scope), None);

    let statements = script
        .statements()
        .into_iter()
        .map(|it| decode_text(&it.text));
    let mut lines: Vec<String> = statements
        .filter(|it| !it.starts_with("SET ") && !it.starts_with("USE "))
        .map(|it| {
            if it.contains("kubectl_mariadb_absent") {
                "-- lock probe".to_owned()
            } else {
                it
            }
        })
        .collect();
    let locked = script
        .locked_tables
        .iter()
        .filter(|it| script.scope.is_live(it));
    lines.extend(locked.map(|table| format!("-- locks {}", quote_table(table))));

    let mut text = lines.join("\n").replace(GUARD_BODY_SQL, "SIGNAL");
    for noise in [
        "kubectl_mariadb_x_",
        "`",
        "BEGIN NOT ATOMIC ",
        "; END",
        "/*! ",
        " */",
        " ()",
    ] {
        text = text.replace(noise, "");
    }
    for name in [
        "orders",
        "customers",
        "notes",
        "totals",
        "round",
        "stamp",
        "greet",
        "fk",
        "fk2",
    ] {
        text = text.replace(&temporary_name("", name), name);
        for event in ROW_EVENTS {
            text = text.replace(&temporary_name("", &format!("{event} {name}")), event);
        }
    }
    text
}

#[test]
fn a_plain_table_takes_one_rename_and_other_tables_keep_their_triggers() {
    assert_eq!(
        SwapScenario::new(&[CUSTOMERS]).continue_from(Staged),
        "RENAME TABLE shop.customers TO old0_.customers, new0_.customers TO shop.customers, \
         kubectl_mariadb_x.staged TO kubectl_mariadb_x.swapped\n\
         -- locks shop.customers"
    );
}

#[test]
fn each_table_gets_its_own_triggers_and_guards_once() {
    let mut scenario = SwapScenario::new(&[
        ORDERS,
        &create_trigger("round", "UPDATE", "orders"),
        &create_trigger("stamp", "INSERT", "orders"),
        "USE crm; CREATE TABLE notes (id INT);",
        &create_trigger("greet", "DELETE", "notes"),
    ]);
    assert_snapshot!("triggers", scenario.continue_from(Staged));
    assert_eq!(scenario.continue_from(Swapped), "");
}

#[test]
fn a_trigger_leaves_a_table_that_stays_before_another_table_takes_its_name() {
    let trigger = create_trigger("round", "UPDATE", "customers");
    let script = SwapScenario::new(&[CUSTOMERS, &trigger]).continue_from(Staged);
    let (before, _) = script.split_once("CREATE TRIGGER round").unwrap();
    assert!(
        before.contains("DROP TRIGGER IF EXISTS shop.round"),
        "{script}"
    );
}

#[test]
fn the_guard_of_an_interrupted_script_stays_until_the_trigger_exists() {
    let mut scenario = SwapScenario::new(&[ORDERS, &create_trigger("round", "UPDATE", "orders")]);
    let shop = scenario.catalog.live.get_mut("shop").unwrap();
    let on_orders = shop
        .remove(&ObjectKey::new(ObjectKind::Trigger, "round"))
        .unwrap();
    let guard = temporary_name("kubectl_mariadb_x_guard_", "UPDATE orders");
    shop.insert(ObjectKey::new(ObjectKind::Trigger, &guard), on_orders);

    let script = scenario.continue_from(Swapped);
    let (before, after) = script.split_once("CREATE TRIGGER round").unwrap();
    assert!(
        !before.contains("DROP") && after.contains("shop.guard_UPDATE"),
        "{script}"
    );
}

#[test]
fn locks_are_left_out_where_the_server_cannot_take_them() {
    let [round, stamp] = ["round", "stamp"].map(|name| create_trigger(name, "UPDATE", "orders"));

    let mut collated = SwapScenario::new(&[ORDERS, &round, &stamp]);
    let alter = "ALTER DATABASE shop COLLATE latin1_bin".to_owned();
    collated.triggers[0].statements.insert(0, alter.into());
    assert!(!collated.continue_from(Staged).contains("LOCK TABLES"));
}

#[test]
fn only_children_that_stay_get_a_second_key() {
    let mut scenario = SwapScenario::new(&[CUSTOMERS]);
    scenario.add_key("fk", "shop.orders", "shop.customers");
    scenario.add_key("fk2", "crm.notes", "shop.customers");
    scenario.add_key("unrelated", "crm.notes", "shop.orders");
    scenario.add_key("referrer", "shop.customers", "shop.customers");
    scenario.add_key("referrer", "new0_.customers", "new0_.customers");
    assert_snapshot!("foreign_keys", scenario.continue_from(Staged));
}

#[test]
fn a_key_is_renamed_only_if_an_alias_would_make_it_meet_its_namesake() {
    let greet = create_trigger("greet", "INSERT", "customers");
    for (dump, table, key, is_renamed) in [
        (&[CUSTOMERS][..], "customers", "fk", false),
        // The old table leaves by way of an alias.
        (&[ORDERS], "orders", "fk", true),
        (&[ORDERS], "orders", "orders_ibfk_1", false),
        // The new table waits under an alias.
        (&[CUSTOMERS, &greet], "customers", "fk", true),
        (&[CUSTOMERS, &greet], "customers", "customers_ibfk_1", false),
    ] {
        let mut scenario = SwapScenario::new(dump);
        scenario.add_key(key, &format!("shop.{table}"), "crm.notes");
        scenario.add_key(key, &format!("new0_.{table}"), "crm.notes");
        let script = scenario.continue_from(Staged);
        assert_eq!(
            script.contains("ADD CONSTRAINT key_"),
            is_renamed,
            "{script}"
        );
    }
}

#[test]
fn keys_that_followed_a_replaced_table_return_to_the_live_one() {
    let mut scenario = SwapScenario::new(&[CUSTOMERS]);
    scenario.add_key("fk", "shop.orders", "old0_.customers");
    scenario.add_temporary_key("fk2", "crm.notes", "old0_.customers");
    assert_snapshot!("redirected_keys", scenario.continue_from(Swapped));
}

#[test]
fn a_default_names_the_live_sequence_before_and_after_the_swap() {
    let mut scenario = SwapScenario::new(&[CUSTOMERS]);
    scenario.catalog.sequence_defaults = ["new0_.customers", "old0_.notes"]
        .map(|table| SequenceDefault {
            table: table_name(table),
            column: "id".to_owned(),
            expression: "nextval(`kubectl_mariadb_x_new0_`.`ids`)".to_owned(),
        })
        .into();
    assert_snapshot!("sequence_defaults", scenario.continue_from(Staged));

    let sql = b"f(kubectl_mariadb_x_new0_.ids, 'kubectl_mariadb_x_new0_')";
    assert_eq!(
        replace_temporary_names_in_sql(&scenario.job.scope, sql),
        b"f(`shop`.ids, 'kubectl_mariadb_x_new0_')"
    );
}

#[test]
fn only_programs_without_a_successor_are_dropped() {
    let dump = [
        "CREATE TABLE totals (id INT);",
        "CREATE VIEW replaced AS SELECT 1; CREATE VIEW added AS SELECT 1;",
    ];
    let mut scenario = SwapScenario::with_live_views(&dump, &["totals", "replaced", "unrelated"]);
    let tidy = ObjectKey::new(ObjectKind::Procedure, "tidy");
    scenario.records[0].replaced_objects.insert(tidy);
    assert_snapshot!("programs", scenario.continue_from(Staged));
}

/// A restore that replaces `orders` by a table without a trigger, and adds `notes`.
fn restore_to_abort() -> SwapScenario {
    let mut scenario = SwapScenario::new(&[ORDERS, "CREATE TABLE notes (id INT);"]);
    let tidy = stored_program(
        ObjectKind::Procedure,
        "tidy",
        "CREATE PROCEDURE tidy() DO 1",
    );
    let round = stored_program(
        ObjectKind::Trigger,
        "round",
        &create_trigger("round", "UPDATE", "orders"),
    );
    let record = &mut scenario.records[0];
    record.restored_objects.insert(tidy.key.clone());
    record.replaced_objects.insert(tidy.key.clone());
    record.replaced_programs = vec![round, tidy];
    scenario
}

#[test]
fn an_abort_before_the_swap_only_undoes_the_preparation() {
    let mut scenario = restore_to_abort();
    assert_eq!(scenario.undo_from(Staged), "");

    scenario.add_key("fk", "crm.notes", "shop.orders");
    scenario.add_temporary_key("fk", "crm.notes", "new0_.orders");
    let shop = scenario.catalog.live.get_mut("shop").unwrap();
    shop.remove(&ObjectKey::new(ObjectKind::Trigger, "round"));
    assert_snapshot!("abort_before_swap", scenario.undo_from(Staged));
}

#[test]
fn an_abort_after_the_swap_brings_back_tables_and_programs() {
    let mut scenario = restore_to_abort();
    scenario.continue_from(Staged);
    assert_snapshot!("abort_after_swap", scenario.undo_from(Swapped));
}

#[test]
fn a_repeated_abort_does_not_swap_again() {
    assert_eq!(
        restore_to_abort().undo_from(Reverted),
        "CREATE OR REPLACE PROCEDURE tidy() DO 1\n"
    );
}

#[test]
fn a_view_is_recreated_after_the_view_that_it_reads() {
    let mut records = restore_to_abort().records;
    records[0].replaced_programs = vec![
        stored_program(ObjectKind::View, "a", "CREATE VIEW a AS SELECT * FROM b"),
        stored_program(ObjectKind::View, "b", "CREATE VIEW b AS SELECT 1"),
    ];
    assert_eq!(replaced_programs(&records)[0].1.key.name, "b");
}

#[test]
fn a_saved_trigger_names_its_table_as_the_server_does() {
    let definition = create_trigger("round", "UPDATE", "Orders");
    let trigger = stored_program(ObjectKind::Trigger, "round", &definition);
    let table = |ignores_case| {
        trigger
            .trigger_script("shop", ignores_case)
            .unwrap()
            .table
            .1
    };
    assert_eq!([false, true].map(table), ["Orders", "orders"]);
}

#[test]
fn a_trigger_is_replaced_by_its_namesake_on_a_table_that_stays() {
    let mut scenario = SwapScenario::new(&[ORDERS, &create_trigger("round", "UPDATE", "orders")]);
    let record = &mut scenario.records[0];
    record.restored_objects.remove(&ObjectKey::table("orders"));
    record.replaced_objects.remove(&ObjectKey::table("orders"));
    assert!(
        scenario
            .continue_from(Swapped)
            .contains("CREATE TRIGGER round")
    );
}

#[test]
fn galera_hides_all_that_keys_connect_to_a_table_with_triggers() {
    let round = create_trigger("round", "UPDATE", "orders");
    let mut scenario = SwapScenario::on_galera(&[ORDERS, CUSTOMERS, &round]);
    scenario.add_key("notes_ibfk_1", "crm.notes", "shop.orders");
    scenario.add_key("fk", "crm.notes", "crm.totals");
    scenario.add_key("fk2", "crm.notes", "crm.dropped");
    assert_snapshot!("galera", scenario.continue_from(Staged));
}

#[test]
fn galera_hides_nothing_unless_a_key_leaves_the_swapped_tables() {
    for (parent, is_hidden) in [("shop.customers", false), ("crm.notes", true)] {
        let mut scenario = SwapScenario::on_galera(&[CUSTOMERS]);
        scenario.add_key("fk", "shop.customers", parent);
        assert_eq!(scenario.continue_from(Staged).contains("hidden"), is_hidden);
    }
}

#[test]
fn a_table_stays_hidden_until_it_has_all_triggers() {
    let [round, stamp] = ["round", "stamp"].map(|name| create_trigger(name, "UPDATE", "orders"));
    let mut scenario = SwapScenario::on_galera(&[ORDERS, &round, &stamp]);
    scenario.leave_hidden("shop.orders");
    let script = scenario.continue_from(Swapped);
    let (before, after) = script.split_once("RENAME TABLE ").unwrap();
    assert!(
        before.contains("stamp BEFORE UPDATE ON hidden_orders"),
        "{script}"
    );
    assert!(
        after.starts_with(
            "shop.orders TO shop.hidden_orders_view, shop.hidden_orders TO shop.orders\n"
        ),
        "{script}"
    );
}

#[test]
fn an_abort_reveals_a_table_with_or_without_its_placeholder() {
    const END: &str = "RENAME TABLE crm.notes TO crm.hidden_notes_view, crm.hidden_notes TO crm.notes\n\
        DROP VIEW IF EXISTS crm.hidden_notes_view";

    let mut scenario = SwapScenario::on_galera(&[ORDERS]);
    scenario.leave_hidden("crm.notes");
    let script = scenario.undo_from(Staged);
    assert!(
        script.contains(END) && !script.contains("REPLACE VIEW"),
        "{script}"
    );

    scenario.catalog.views.clear();
    let script = scenario.undo_from(Staged);
    assert!(
        script.contains(&format!("crm.hidden_notes_view TO crm.notes\n{END}")),
        "{script}"
    );
}

#[test]
fn what_a_cut_script_has_left_is_recognized() {
    let mut scenario = SwapScenario::on_galera(&[ORDERS]);
    let names = Renames::from([(table_name("crm.notes"), table_name("crm.h"))]);
    scenario.catalog.views.insert(table_name("crm.h_view"));
    scenario
        .catalog
        .recognize_hidden_tables(names.clone())
        .unwrap();
    assert_eq!(
        scenario.undo_from(Staged).trim(),
        "DROP VIEW IF EXISTS crm.h_view"
    );

    scenario.catalog.tables.insert(table_name("crm.h"));
    assert_eq!(
        scenario.catalog.recognize_hidden_tables(names),
        Err(table_name("crm.notes"))
    );
}

#[test]
fn an_abort_makes_room_for_a_table_that_took_the_name_of_a_restored_view() {
    let scenario = SwapScenario::new(&["CREATE VIEW customers AS SELECT 1;"]);
    let script = scenario.undo_from(Swapped);
    let (before, after) = script.split_once("RENAME TABLE").unwrap();
    assert!(
        before.contains("DROP VIEW IF EXISTS new0_.customers"),
        "{script}"
    );
    assert!(
        after.contains("shop.customers TO new0_.customers"),
        "{script}"
    );
}
