//! What a dry run can predict about a backup that has not been turned into a dump yet.

use model::backup::BackupDescription;
use sql::dump::inventory::{DumpInventory, DumpedDatabase, ObjectKey};

use super::scope::RestoreSelection;

/// The text that a dry run shows in place of database names if the backup's description lists none.
const UNLISTED_DATABASES_PLACEHOLDER: &str = "every database of the backup";

/// Predicts, for a dry run, the contents of a dump that would be made from `backup`. It assumes
/// that the dump replaces each of its databases, and contains the tables that the user has named.
#[must_use]
pub fn predict_dump_inventory(
    backup: &BackupDescription,
    selection: &RestoreSelection,
) -> DumpInventory {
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
        names.push(UNLISTED_DATABASES_PLACEHOLDER);
    }

    let mut inventory = DumpInventory {
        has_only_database_names: true,
        ..DumpInventory::default()
    };
    for name in names {
        let mut database = DumpedDatabase {
            is_dropped: true,
            is_created: true,
            ..DumpedDatabase::default()
        };
        for (_, table) in selection
            .database_and_table_names
            .iter()
            .filter(|(database, _)| database == name)
        {
            let object = database.objects.entry(ObjectKey::table(table)).or_default();
            object.replaces_existing_object = true;
            object.is_created = true;
        }
        inventory.databases.insert(name.to_owned(), database);
    }

    inventory
}
