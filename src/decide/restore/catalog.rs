//! The objects and foreign keys of a server, and how a rename changes them.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::dump::inventory::ObjectKey;
use crate::model::dump::meaning::ObjectKind;

use super::foreign_keys::{ForeignKey, TableName};
use super::scope::RestoreScope;
use super::survey::LiveDatabaseObjects;

/// The old and the new name of each table that a statement renames.
pub type Renames = BTreeMap<TableName, TableName>;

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
    /// On Galera, the tables of the restored databases and of those that keys connect to them.
    pub tables: BTreeSet<TableName>,
    /// The tables that an earlier script has left hidden. All other fields use their own names.
    pub hidden: Renames,
    /// A free name for each table that a client has created in the place of a hidden one.
    pub namesakes: Renames,
    /// Their keys, which may have names that the hidden tables need.
    pub keys_of_namesakes: Vec<ForeignKey>,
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

    /// Calls hidden tables by their own names. `hidden` may also list tables that are visible.
    pub fn recognize_hidden_tables(&mut self, mut hidden: Renames) {
        hidden.retain(|_, name| self.tables.contains(name));
        let mut namesakes = Renames::new();
        for table in hidden.keys() {
            if self.tables.contains(table) {
                let stem: String = table.1.chars().take(40).collect();
                let free = (1..u32::MAX)
                    .map(|number| (table.0.clone(), format!("{stem}_conflict{number}")))
                    .find(|name| self.tables.insert(name.clone()));
                namesakes.extend(free.map(|name| (table.clone(), name)));
            }
        }
        (self.keys_of_namesakes, self.foreign_keys) = self
            .foreign_keys
            .drain(..)
            .partition(|key| namesakes.contains_key(&key.child));
        self.apply_renames(&namesakes);
        self.apply_renames(
            &hidden
                .iter()
                .map(|it| (it.1.clone(), it.0.clone()))
                .collect(),
        );
        (self.hidden, self.namesakes) = (hidden, namesakes);
    }

    /// Tells what the next script does to the namesakes.
    #[must_use]
    pub fn describe_namesakes(&self) -> Vec<String> {
        let describe = |((database, old), (_, new)): (&TableName, &TableName)| {
            format!(
                "A client created {database}.{old} during the swap. That table is now {new}, \
                 without foreign keys."
            )
        };
        self.namesakes.iter().map(describe).collect()
    }

    /// Names an object or key in use that still bears, or refers to, a name of the restore.
    #[must_use]
    pub fn find_leftover(&self, scope: &RestoreScope) -> Option<&str> {
        let is_temporary = |name: &&String| scope.is_temporary(name);
        let objects = self.live.values().flatten().map(|(key, _)| &key.name);
        let keys = self
            .foreign_keys
            .iter()
            .filter(|key| !is_temporary(&&key.child.0));
        let key_names = keys.flat_map(|key| [&key.name, &key.parent.0]);
        objects
            .chain(key_names)
            .chain(self.hidden.values().map(|it| &it.1))
            .find(is_temporary)
            .map(String::as_str)
    }

    pub(super) fn apply_renames(&mut self, renames: &Renames) {
        for key in &mut self.foreign_keys {
            key.follow(renames);
        }
        for default in &mut self.sequence_defaults {
            if let Some(to) = renames.get(&default.table) {
                default.table.clone_from(to);
            }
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
            if self.tables.remove(from) {
                self.tables.insert(to.clone());
            }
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
