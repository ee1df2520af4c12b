//! The objects and foreign keys of a server, and how a rename changes them.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::dump::inventory::ObjectKey;
use crate::model::dump::meaning::ObjectKind;

use super::foreign_keys::{ForeignKey, TableName};
use super::scope::RestoreScope;
use super::survey::LiveDatabaseObjects;

/// The old and the new name of each table that a statement renames.
pub(super) type Renames = BTreeMap<TableName, TableName>;

/// What the server has, as far as a swap depends on it.
#[derive(Clone, Debug, Default)]
pub struct SwapCatalog {
    /// The objects of each restored database.
    pub live: BTreeMap<String, LiveDatabaseObjects>,
    /// At least the keys from and to the restored databases and their scratch databases.
    pub foreign_keys: Vec<ForeignKey>,
    /// The own names of the keys that have, or had, a temporary one.
    pub own_key_names: BTreeSet<String>,
    pub sequence_defaults: Vec<SequenceDefault>,
    /// On Galera, a schema change aborts the transactions in its way, and `LOCK TABLES` is unsafe.
    pub is_galera: bool,
}

/// A column default that names a sequence of a staging database. It does not follow a rename.
#[derive(Clone, Debug)]
pub struct SequenceDefault {
    pub table: TableName,
    pub column: String,
    pub expression: String,
}

impl SwapCatalog {
    #[must_use]
    pub fn contains(&self, database: &str, key: &ObjectKey) -> bool {
        self.live
            .get(database)
            .is_some_and(|objects| objects.contains_key(key))
    }

    /// Names an object or key in use that still bears, or refers to, a name of the restore.
    #[must_use]
    pub fn find_leftover(&self, scope: &RestoreScope) -> Option<&str> {
        let is_temporary = |name: &&String| name.starts_with(&scope.control_database);
        let objects = self.live.values().flatten().map(|(key, _)| &key.name);
        let keys = self
            .foreign_keys
            .iter()
            .filter(|key| !is_temporary(&&key.child.0));
        let key_names = keys.flat_map(|key| [&key.name, &key.parent.0]);
        objects
            .chain(key_names)
            .find(is_temporary)
            .map(String::as_str)
    }

    pub(super) fn apply_renames(&mut self, renames: &Renames) {
        let follow = |table: &mut TableName| {
            if let Some(new_name) = renames.get(table) {
                table.clone_from(new_name);
            }
        };
        for key in &mut self.foreign_keys {
            if let Some(to) = renames.get(&key.child).filter(|_| key.has_generated_name()) {
                key.name.replace_range(..key.child.1.len(), &to.1);
            }
            follow(&mut key.child);
            follow(&mut key.parent);
        }
        for default in &mut self.sequence_defaults {
            follow(&mut default.table);
        }
        for (database, objects) in &mut self.live {
            for table in objects
                .values_mut()
                .filter_map(|it| it.trigger_table.as_mut())
            {
                if let Some(to) = renames.get(&(database.clone(), table.clone())) {
                    table.clone_from(&to.1);
                }
            }
        }

        for (from, to) in renames {
            let is_view = self.contains(&from.0, &ObjectKey::new(ObjectKind::View, &from.1));
            let kind = if is_view {
                ObjectKind::View
            } else {
                ObjectKind::Table
            };
            if let Some(objects) = self.live.get_mut(&from.0) {
                objects.remove(&ObjectKey::new(kind, &from.1));
            }
            if let Some(objects) = self.live.get_mut(&to.0) {
                objects.entry(ObjectKey::new(kind, &to.1)).or_default();
            }
        }
    }
}
