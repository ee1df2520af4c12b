//! Which parts of a dump are restored, and into which databases.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::model::backup::{SCRATCH_PREFIX, listed};
use crate::model::dump::inventory::{DumpedObject, Inventory, ObjectKey, is_user_database};
use crate::model::dump::meaning::ObjectKind;

use super::survey::{LiveDatabase, Survey};

/// What the user has asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// With `tables`; both empty: everything.
    pub databases: Vec<String>,
    pub tables: Vec<(String, String)>,
    pub into: Option<String>,
    /// What the file does not contain is dropped from its databases.
    pub replaces_databases: bool,
    pub creates_accounts: bool,
}

impl Selection {
    /// The database for the statements of a file before any `USE`. Empty: there is none.
    #[must_use]
    pub fn default_database(&self) -> &str {
        match self.named_databases()[..] {
            [only] => only,
            _ => self.into.as_deref().unwrap_or(""),
        }
    }

    /// The databases that `-D` and `--table` name.
    #[must_use]
    pub fn named_databases(&self) -> Vec<&str> {
        let of_tables = self.tables.iter().map(|(database, _)| database);
        let names: BTreeSet<&String> = self.databases.iter().chain(of_tables).collect();
        names.into_iter().map(String::as_str).collect()
    }

    /// The flags that ask for it, each after a blank.
    #[must_use]
    pub fn flags(&self) -> String {
        let databases = self.databases.iter().map(|name| format!(" -D {name}"));
        let tables = self
            .tables
            .iter()
            .map(|(database, table)| format!(" --table {database}.{table}"));
        let switches = [
            (self.replaces_databases, " --replace"),
            (self.creates_accounts, " --accounts"),
        ];
        databases
            .chain(tables)
            .chain(self.into.iter().map(|name| format!(" --into {name}")))
            .chain(
                switches
                    .into_iter()
                    .filter(|(is_on, _)| *is_on)
                    .map(|(_, flag)| flag.to_owned()),
            )
            .collect()
    }

    /// The same for a server with `lower_case_table_names`.
    #[must_use]
    pub fn in_lower_case(self) -> Self {
        Self {
            databases: self.databases.iter().map(|it| it.to_lowercase()).collect(),
            tables: self
                .tables
                .iter()
                .map(|(database, table)| (database.to_lowercase(), table.to_lowercase()))
                .collect(),
            into: self.into.as_deref().map(str::to_lowercase),
            ..self
        }
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SelectionError {
    #[error("it names no database: add --into DATABASE")]
    NoDatabase,
    #[error("it contains no database of users")]
    Empty,
    #[error("it has no database {wanted}, only {present}")]
    UnknownDatabase { wanted: String, present: String },
    #[error("it has no table {0}.{1}")]
    UnknownTable(String, String),
    #[error("it contains {0}, and --into takes one database: choose it with -D")]
    SeveralDatabases(String),
    #[error("{0} cannot be restored into: it belongs to the server, or is no name of a database")]
    ReservedName(String),
}

/// Small enough for a journal: the objects themselves are known from the [`Inventory`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Scope {
    /// The database with the state of the restore. Its name begins those of the others.
    pub control: String,
    pub databases: Vec<RestoredDatabase>,
    /// Nothing was selected or renamed.
    pub is_whole_file: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestoredDatabase {
    /// Its name in the file.
    pub source: String,
    /// Its name on the cluster.
    pub target: String,
    /// The end of the names of its scratch databases.
    number: usize,
    /// The cluster has it.
    pub exists: bool,
    /// Everything in it is replaced or dropped.
    pub is_replaced: bool,
    /// The only tables and views that are restored. Empty: all objects.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub tables: BTreeSet<String>,
    /// The objects of the cluster that the file changes, or creates only if they are missing.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub kept: BTreeSet<ObjectKey>,
}

impl Scope {
    /// `id` distinguishes the scratch databases from those of other restores.
    ///
    /// # Errors
    /// The selection does not fit the file.
    pub fn new(
        id: &str,
        selection: &Selection,
        inventory: &Inventory,
        survey: &Survey,
    ) -> Result<Self, SelectionError> {
        let sources = select_databases(selection, inventory, survey)?;
        let renamed = selection.into.as_ref().filter(|into| {
            !(inventory.uses_default_database && selection.default_database() == *into)
        });
        if let Some(into) = &selection.into
            && (into.is_empty() || !is_user_database(into))
        {
            return Err(SelectionError::ReservedName(into.clone()));
        }
        if renamed.is_some() && sources.len() > 1 {
            return Err(SelectionError::SeveralDatabases(listed(&sources)));
        }

        let databases = sources.into_iter().enumerate().map(|(number, source)| {
            let target = renamed.map_or(source, String::as_str);
            RestoredDatabase::new(number, (source, target), selection, inventory, survey)
        });
        Ok(Self {
            control: format!("{SCRATCH_PREFIX}{id}"),
            databases: databases.collect::<Result<_, _>>()?,
            is_whole_file: renamed.is_none() && selection.named_databases().is_empty(),
        })
    }

    /// The database that has this name in the file.
    #[must_use]
    pub fn database(&self, source: &str) -> Option<&RestoredDatabase> {
        let found = self
            .databases
            .binary_search_by(|it| it.source.as_str().cmp(source));
        found.ok().map(|index| &self.databases[index])
    }

    /// Where the tables of the file are before the swap.
    #[must_use]
    pub fn staging(&self, database: &RestoredDatabase) -> String {
        format!("{}_new{}_", self.control, database.number)
    }

    /// Where the replaced tables are after the swap.
    #[must_use]
    pub fn retired(&self, database: &RestoredDatabase) -> String {
        format!("{}_old{}_", self.control, database.number)
    }

    /// A message of a server, with the names that the user knows.
    #[must_use]
    pub fn with_target_names(&self, text: &str) -> String {
        if !text.contains(&self.control) {
            return text.to_owned();
        }
        self.databases
            .iter()
            .fold(text.to_owned(), |text, database| {
                text.replace(&self.staging(database), &database.target)
                    .replace(&self.retired(database), &database.target)
            })
    }

    /// The databases on the cluster, for a sentence.
    #[must_use]
    pub fn names(&self) -> String {
        let names: Vec<&str> = self.databases.iter().map(|it| it.target.as_str()).collect();
        listed(&names)
    }
}

fn select_databases<'a>(
    selection: &'a Selection,
    inventory: &'a Inventory,
    survey: &Survey,
) -> Result<Vec<&'a str>, SelectionError> {
    if inventory.databases.contains_key("") {
        return Err(SelectionError::NoDatabase);
    }

    let present: Vec<&str> = inventory
        .databases
        .iter()
        .filter(|(name, it)| !it.objects.is_empty() || !survey.foreign_folders.contains(name))
        .map(|(name, _)| name.as_str())
        .collect();
    if present.is_empty() {
        return Err(SelectionError::Empty);
    }

    let named = selection.named_databases();
    match named.iter().find(|name| !present.contains(name)) {
        Some(wanted) => Err(SelectionError::UnknownDatabase {
            wanted: (*wanted).to_owned(),
            present: listed(&present),
        }),
        None if named.is_empty() => Ok(present),
        None => Ok(named),
    }
}

impl RestoredDatabase {
    fn new(
        number: usize,
        (source, target): (&str, &str),
        selection: &Selection,
        inventory: &Inventory,
        survey: &Survey,
    ) -> Result<Self, SelectionError> {
        let dumped = &inventory.databases[source];
        let is_whole = selection.databases.iter().any(|name| name == source);
        let tables: BTreeSet<String> = selection
            .tables
            .iter()
            .filter(|(database, _)| database == source && !is_whole)
            .map(|(_, table)| table.clone())
            .collect();
        let is_in_file = |name: &&String| {
            dumped.objects.contains_key(&ObjectKey::table(name)) || dumped.has_view(name)
        };
        if let Some(missing) = tables.iter().find(|name| !is_in_file(name)) {
            return Err(SelectionError::UnknownTable(
                source.to_owned(),
                missing.clone(),
            ));
        }

        let mut database = Self {
            source: source.to_owned(),
            target: target.to_owned(),
            number,
            exists: survey.databases.contains_key(target),
            is_replaced: tables.is_empty() && (dumped.is_dropped || selection.replaces_databases),
            tables,
            kept: BTreeSet::new(),
        };
        let replaces_created = dumped.is_dropped || !database.tables.is_empty();
        database.kept = database
            .selected(inventory)
            .filter(|(_, object)| !(object.is_replaced || object.is_created && replaces_created))
            .filter(|(key, _)| !database.is_replaced && survey.object(target, key).is_some())
            .map(|(key, _)| key.clone())
            .collect();
        Ok(database)
    }

    /// Whether the user has selected this object of the file.
    #[must_use]
    pub fn selects(&self, key: &ObjectKey, object: &DumpedObject) -> bool {
        self.tables.is_empty()
            || match key.kind {
                ObjectKind::Table | ObjectKind::View => self.tables.contains(&key.name),
                _ => object
                    .table
                    .as_ref()
                    .is_some_and(|table| self.tables.contains(table)),
            }
    }

    /// Whether the file's version of this object, or its absence, takes the place of the cluster's.
    #[must_use]
    pub fn replaces(&self, key: &ObjectKey, inventory: &Inventory) -> bool {
        let object = inventory.object(&self.source, key);
        object.is_some_and(|object| self.selects(key, object)) && !self.kept.contains(key)
    }

    /// The selected objects that the file mentions.
    pub fn selected<'a>(
        &self,
        inventory: &'a Inventory,
    ) -> impl Iterator<Item = (&'a ObjectKey, &'a DumpedObject)> {
        let dumped = inventory.databases.get(&self.source).into_iter();
        dumped
            .flat_map(|dumped| &dumped.objects)
            .filter(|(key, object)| self.selects(key, object))
    }

    /// The objects that come from the file.
    #[must_use]
    pub fn incoming(&self, inventory: &Inventory) -> BTreeSet<ObjectKey> {
        self.selected(inventory)
            .filter(|(key, object)| object.is_created && !self.kept.contains(key))
            .filter(|(key, _)| !self.is_stand_in(key, inventory))
            .map(|(key, _)| key.clone())
            .collect()
    }

    /// The objects of the cluster that are replaced or dropped. A table takes its triggers along.
    #[must_use]
    pub fn outgoing(&self, inventory: &Inventory, live: &LiveDatabase) -> BTreeSet<ObjectKey> {
        let incoming = self.incoming(inventory);
        let leaves = |key: &ObjectKey| {
            let has_its_name = |kind| incoming.contains(&ObjectKey::new(kind, &key.name));
            self.is_replaced
                || self.replaces(key, inventory)
                || match key.kind {
                    ObjectKind::Table => has_its_name(ObjectKind::View),
                    ObjectKind::View => has_its_name(ObjectKind::Table),
                    _ => false,
                }
        };

        live.iter()
            .filter(|(key, object)| {
                let table = object.table.as_deref().map(ObjectKey::table);
                leaves(key) || table.as_ref().is_some_and(leaves)
            })
            .map(|(key, _)| key.clone())
            .collect()
    }

    /// The tables of the cluster to which the file adds rows.
    pub fn appended<'a>(&'a self, inventory: &'a Inventory) -> impl Iterator<Item = &'a ObjectKey> {
        self.kept.iter().filter(|key| {
            let object = inventory.object(&self.source, key);
            object.is_some_and(|object| object.rows.bytes > 0)
        })
    }

    /// Whether this is a table that only holds the place of a view until that is created.
    #[must_use]
    pub fn is_stand_in(&self, key: &ObjectKey, inventory: &Inventory) -> bool {
        let dumped = inventory.databases.get(&self.source);
        key.kind == ObjectKind::Table && dumped.is_some_and(|dumped| dumped.has_view(&key.name))
    }
}
