mod scenarios;

use super::*;
use crate::operations::restore::logical::programs::{RestoreDestination, StoredProgramScript};
use crate::operations::restore::logical::scope::RestoreSelection;
use crate::operations::restore::logical::tests::{ONE_TABLE_DUMP, build_situation};

/// The swap of `orders`, which has the trigger `round` and a child that stays.
fn swap_orders() -> String {
    let file = format!(
        "{ONE_TABLE_DUMP} CREATE TRIGGER round BEFORE UPDATE ON orders FOR EACH ROW DO 'orders'; \
         /*!50003 CREATE*/ /*!50003 TRIGGER shop.`a b` BEFORE UPDATE ON shop.orders FOR EACH ROW PRECEDES round DO 2 */;"
    );
    let inputs = build_situation(&file, RestoreSelection::default()).unwrap();
    let (scope, inventory, state) = (&inputs.scope, &inputs.inventory, &inputs.pre_restore_state);
    let database = &scope.databases[0];
    let records = [DatabaseSwapRecord {
        database: database.clone(),
        previous_options: None,
        restored_objects: database.objects_to_create(inventory),
        replaced_objects: inputs.objects_to_replace_or_drop(database),
        replaced_programs: Vec::new(),
        reverted_triggers: None,
    }];
    let catalog = SwapCatalog {
        live: state.databases.clone(),
        foreign_keys: vec![ForeignKey {
            name: "fk".to_owned(),
            child: ("crm".to_owned(), "notes".to_owned()),
            parent: ("shop".to_owned(), "orders".to_owned()),
            ..ForeignKey::default()
        }],
        ..SwapCatalog::default()
    };
    let triggers =
        StoredProgramScript::new(scope, inventory, state, RestoreDestination::Live).triggers;

    let mut script = SwapScript::new(scope, &records, catalog);
    script.swap(SwapDirection::Forward, &triggers);
    script.complete_swap(SwapDirection::Forward, &triggers, Vec::new());
    assert_eq!(script.catalog.find_leftover(scope), None);

    let lines: Vec<String> = script
        .finish()
        .iter()
        .map(|it| decode_text(&it.text))
        .collect();
    let text = lines
        .join("\n")
        .replace("kubectl_mariadb_x_", "")
        .replace('`', "");
    ["orders", "round", "a b", "fk", "UPDATE orders"]
        .iter()
        .fold(text, |text, name| {
            text.replace(&temporary_name("", name), name)
        })
}

#[test]
fn nothing_is_dropped_before_its_replacement_works() {
    let script = swap_orders();
    assert!(!script.split_once(".swapped").unwrap().0.contains("DROP"));

    let mut rest = script.as_str();
    for part in [
        "TRIGGER new0_round BEFORE UPDATE ON new0_orders FOR EACH ROW DO 'orders'",
        "TRIGGER shop.new0_a b BEFORE UPDATE ON shop.new0_orders FOR EACH ROW PRECEDES new0_round",
        "ADD CONSTRAINT key_fk FOREIGN KEY () REFERENCES shop.new0_orders",
        "RENAME TABLE shop.orders TO shop.old0_orders, shop.new0_orders TO shop.orders",
        "DROP FOREIGN KEY fk; END",
        "DROP FOREIGN KEY key_fk, ADD CONSTRAINT fk FOREIGN KEY () REFERENCES shop.orders",
        "LOCK TABLES shop.orders",
        "CREATE TRIGGER IF NOT EXISTS shop.guard_UPDATE orders",
        "DROP TRIGGER IF EXISTS shop.new0_round",
        "CREATE TRIGGER round",
        "DROP TRIGGER IF EXISTS shop.guard_UPDATE orders",
        "UNLOCK TABLES",
    ] {
        rest = rest
            .split_once(part)
            .unwrap_or_else(|| panic!("{part}:\n{script}"))
            .1;
    }
}

#[test]
fn the_plan_tells_the_pause_of_many_tables() {
    let tables: Vec<String> = (0..1500)
        .map(|it| format!("CREATE TABLE t{it} (i INT);"))
        .collect();
    let inputs = build_situation(
        &format!("USE shop; {}", tables.concat()),
        RestoreSelection::default(),
    );
    assert!(inputs.unwrap().swap_pause_note(false).contains("2 to 10 s"));
}
