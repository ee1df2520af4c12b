//! What a dry run can tell about a backup of which no dump exists yet.

use crate::model::backup::Backup;
use crate::model::dump::inventory::{DumpedDatabase, Inventory, ObjectKey};

use super::scope::Selection;

/// Stands for the databases of a backup whose description lists none.
const UNLISTED: &str = "every database of the backup";

/// The inventory of the dump that would be made: it replaces each of its databases, and is assumed
/// to have the tables that the user names.
#[must_use]
pub fn forecast_inventory(backup: &Backup, selection: &Selection) -> Inventory {
    let mut names: Vec<&str> = backup
        .contents
        .databases
        .iter()
        .map(|it| it.name.as_str())
        .collect();
    if names.is_empty() {
        names = selection.named_databases();
    }
    if names.is_empty() {
        names.push(UNLISTED);
    }

    let mut inventory = Inventory {
        is_forecast: true,
        ..Inventory::default()
    };
    for name in names {
        let mut database = DumpedDatabase {
            is_dropped: true,
            is_created: true,
            ..DumpedDatabase::default()
        };
        for (_, table) in selection
            .tables
            .iter()
            .filter(|(database, _)| database == name)
        {
            let object = database.objects.entry(ObjectKey::table(table)).or_default();
            object.is_replaced = true;
            object.is_created = true;
        }
        inventory.databases.insert(name.to_owned(), database);
    }
    inventory
}
