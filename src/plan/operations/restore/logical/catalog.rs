//! The objects and foreign keys of a server, and how a rename changes them.

use std::collections::{BTreeMap, BTreeSet};

use sql::dump::inventory::ObjectKey;
use sql::dump::meaning::ObjectKind;

use super::foreign_keys::{ForeignKey, TableName};
use super::scope::RestoreScope;
use super::survey::LiveDatabaseObjects;

/// The old and the new name of each table that a statement renames.
pub type Renames = BTreeMap<TableName, TableName>;

/// What the server has, as far as a swap depends on it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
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
    /// The views of the same databases, including the placeholders of hidden tables.
    pub views: BTreeSet<TableName>,
    /// The placeholders that an earlier script has left unused.
    pub parked_placeholders: BTreeSet<TableName>,
}

/// The name of a hidden table's placeholder while that is not in use.
#[must_use]
pub(crate) fn parked_placeholder((database, hidden_name): &TableName) -> TableName {
    (database.clone(), format!("{hidden_name}_view"))
}

/// A column default that names a sequence of a staging database. It does not follow a rename.
#[derive(Clone, Debug, PartialEq, Eq)]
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
    ///
    /// # Errors
    /// Returns a table that a client has put in the place of a placeholder.
    pub fn recognize_hidden_tables(&mut self, mut hidden: Renames) -> Result<(), TableName> {
        let parked = hidden.values().map(parked_placeholder);
        self.parked_placeholders = parked.filter(|it| self.views.contains(it)).collect();
        hidden.retain(|_, name| self.tables.contains(name));
        if let Some(namesake) = hidden.keys().find(|it| self.tables.contains(it)) {
            return Err(namesake.clone());
        }

        for (database, view) in hidden.keys().chain(&self.parked_placeholders) {
            if let Some(objects) = self.live.get_mut(database) {
                objects.remove(&ObjectKey::new(ObjectKind::View, view));
            }
        }
        self.apply_renames(
            &hidden
                .iter()
                .map(|it| (it.1.clone(), it.0.clone()))
                .collect(),
        );
        self.hidden = hidden;
        Ok(())
    }

    /// Whether a script has begun to hide tables, and has not ended that.
    #[must_use]
    pub fn is_hiding(&self) -> bool {
        !self.hidden.is_empty() || !self.parked_placeholders.is_empty()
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
            .chain(self.parked_placeholders.iter().map(|it| &it.1))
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
