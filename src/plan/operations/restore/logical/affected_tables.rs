//! What a load in place does to the tables that exist.

use std::collections::BTreeSet;

use sql::dump::inventory::DumpInventory;
use sql::dump::meaning::ObjectKind;

use super::foreign_keys::TableName;
use super::scope::RestoredDatabase;
use super::survey::LiveDatabaseObjects;

#[derive(Debug, Default)]
pub struct AffectedTables {
    /// The tables that may lose rows or values.
    pub changed: BTreeSet<TableName>,
    /// Those of them that the dump replaces without reading them, so that they can be dropped first.
    pub dropped: BTreeSet<TableName>,
    /// Those of the dropped ones whose name can be held by a placeholder until the dump creates them.
    pub recreated: BTreeSet<TableName>,
    /// The tables whose rows a statement of the dump deletes, overwrites or gives way to.
    overridden: BTreeSet<TableName>,
    /// The replaced tables that only other Galera members have.
    pub diverged: BTreeSet<TableName>,
    pub replaced_views: BTreeSet<TableName>,
}

impl AffectedTables {
    pub fn add(
        &mut self,
        database: &RestoredDatabase,
        inventory: &DumpInventory,
        live: &LiveDatabaseObjects,
    ) {
        let name_of = |name: &String| (database.name_on_cluster.clone(), name.clone());
        for key in database.objects_to_replace_or_drop(inventory, live) {
            if key.kind == ObjectKind::View {
                self.replaced_views.insert(name_of(&key.name));
            } else if key.kind == ObjectKind::Table {
                self.changed.insert(name_of(&key.name));
                let dumped = inventory.object(&database.name_in_dump, &key);
                if database.is_emptied_first(inventory)
                    || dumped.is_some_and(|it| it.is_replaced_unread)
                {
                    self.dropped.insert(name_of(&key.name));
                    if inventory.first_statement_with_unknown_target.is_none()
                        && dumped.is_some_and(|it| it.is_created && !it.is_read_before_replaced)
                        && !database.is_view_placeholder(&key, inventory)
                    {
                        self.recreated.insert(name_of(&key.name));
                    }
                }
            }
        }
        for (key, object) in database.selected_objects(inventory) {
            let (details, table) = (&object.table_details, name_of(&key.name));
            if details.is_modified && live.contains_key(key) {
                self.changed.insert(table.clone());
            }
            if details.overrides_rows {
                self.overridden.insert(table);
            }
        }
    }

    /// Adds all tables of a database, if the dump has a statement that may change any of them.
    pub fn add_unnamed(
        &mut self,
        database: &RestoredDatabase,
        inventory: &DumpInventory,
        live: &LiveDatabaseObjects,
    ) {
        let has_trigger =
            BTreeSet::from_iter(live.values().filter_map(|it| it.trigger_table.as_ref()));
        let fires_trigger = database
            .tables_to_append_to(inventory)
            .any(|it| has_trigger.contains(&it.name));
        if fires_trigger || inventory.may_overwrite_any_table && database.selected_tables.is_empty()
        {
            for key in live.keys().filter(|it| it.kind == ObjectKind::Table) {
                let table = (database.name_on_cluster.clone(), key.name.clone());
                self.changed.insert(table.clone());
                self.overridden.insert(table);
            }
        }
    }

    /// Adds a database that is dropped.
    pub fn add_all(&mut self, database: &str, live: &LiveDatabaseObjects) {
        for key in live.keys() {
            let name = (database.to_owned(), key.name.clone());
            if key.kind == ObjectKind::View {
                self.replaced_views.insert(name);
            } else if key.kind == ObjectKind::Table {
                self.changed.insert(name.clone());
                self.dropped.insert(name);
            }
        }
    }

    /// The tables that no client may write to during the load, even after the others were dropped.
    #[must_use]
    pub fn unsafe_beside_writers(&self) -> BTreeSet<TableName> {
        &(&self.changed - &self.dropped) | &self.overridden
    }

    /// The tables and views that the load locks exclusively.
    #[must_use]
    pub fn with_views(&self) -> BTreeSet<TableName> {
        &self.changed | &self.replaced_views
    }
}
