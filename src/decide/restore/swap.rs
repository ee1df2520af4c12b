//! The statements that swap the staged tables with the live ones, and that revert the swap.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::model::dump::inventory::ObjectKey;
use crate::model::dump::meaning::ObjectKind;
use crate::model::dump::tokens::Tokens;
use crate::model::dump::{
    DumpLocation, OutgoingStatement, quote_name, quote_qualified_name, with_utf8_charset,
};
use crate::model::sql::Quoting;
use crate::model::sql::quote_string;

use super::programs::{ViewReferences, sort_views_by_dependency};
use super::rewrite::use_database;
use super::scope::{RestoreScope, RestoredDatabase};
use super::survey::LiveDatabaseObjects;

/// Sets a short lock timeout for the `RENAME TABLE` that swaps in the restored tables. While that
/// statement waits for a lock, clients that write to those tables queue behind it.
const SHORT_LOCK_WAIT_SQL: &str = "SET SESSION lock_wait_timeout = 1, foreign_key_checks = 0";
/// Sets a longer lock timeout for creating views, routines, triggers and events after the tables
/// are swapped. Waiting does less harm than leaving one of them missing.
const LONG_LOCK_WAIT_SQL: &str = "SET SESSION lock_wait_timeout = 60";

/// How far a restore has progressed on a server.
///
/// The progress is stored as the name of a marker table. One statement renames both the marker and
/// the restored tables, so the marker is correct even after a crash or a failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreProgressMarker {
    Staged,
    Swapped,
    Reverted,
}

impl RestoreProgressMarker {
    pub const ALL: [Self; 3] = [Self::Staged, Self::Swapped, Self::Reverted];

    #[must_use]
    pub const fn table_name(self) -> &'static str {
        match self {
            Self::Staged => "staged",
            Self::Swapped => "swapped",
            Self::Reverted => "reverted",
        }
    }
}

/// What a restore changes in one database when it swaps in the new tables. This is stored on the
/// server beforehand, so that the restore can be aborted without the dump file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DatabaseSwapRecord {
    pub database: RestoredDatabase,
    /// The options of the database before the swap, or `None` if it did not exist.
    #[serde(rename = "options")]
    pub previous_options: Option<String>,
    #[serde(rename = "incoming")]
    pub restored_objects: BTreeSet<ObjectKey>,
    #[serde(rename = "outgoing")]
    pub replaced_objects: BTreeSet<ObjectKey>,
    /// The definitions of the views, routines, triggers and events that the restore replaces or
    /// drops.
    #[serde(rename = "programs")]
    pub replaced_programs: Vec<StoredProgram>,
}

/// A view, routine, trigger or event, as `SHOW CREATE` prints it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoredProgram {
    pub key: ObjectKey,
    pub definition: String,
    /// The session settings that the program was created with, as name and value.
    #[serde(rename = "context")]
    pub session_settings: Vec<(String, String)>,
    /// Whether this is a view that cannot be read, and so cannot be recreated.
    #[serde(rename = "isBroken")]
    pub is_broken_view: bool,
}

impl StoredProgram {
    /// Returns the `SET` statement that gives a session the settings of the program.
    #[must_use]
    pub fn session_settings_statement(&self) -> String {
        let is_utf8_safe = |name: &str, value: &str| {
            name != "character_set_client"
                || self.definition.is_ascii()
                || value.starts_with("utf8")
        };

        let safe_settings = self
            .session_settings
            .iter()
            .filter(|(name, value)| is_utf8_safe(name, value));
        let assignments: String = safe_settings
            .map(|(name, value)| format!(", {name} = '{value}'"))
            .collect();
        format!("SET character_set_client = utf8mb4, sql_mode = ''{assignments}")
    }

    fn create_statements(&self, database: &str) -> Vec<OutgoingStatement> {
        let name = quote_qualified_name(database, &self.key.name);
        let mut script = use_database(database);
        let definition = match self.key.kind {
            ObjectKind::Trigger => {
                script.extend(with_utf8_charset(format!("DROP TRIGGER IF EXISTS {name}")));
                self.definition.clone()
            }
            _ => self.definition.replacen("CREATE", "CREATE OR REPLACE", 1),
        };

        script.extend([self.session_settings_statement(), definition].map(OutgoingStatement::from));
        script
    }
}

/// Sorts views, routines, triggers and events into an order in which they can be created, with
/// dependencies first.
#[must_use]
pub fn sort_for_creation<T>(
    mut programs: Vec<T>,
    program: impl Fn(&T) -> &StoredProgram,
) -> Vec<T> {
    programs.sort_by_key(|it| program(it).key.kind);
    sort_views_by_dependency(programs, |it| {
        let StoredProgram {
            key, definition, ..
        } = program(it);
        let tokens = Tokens::new(definition.as_bytes(), Quoting::default());
        (key.kind == ObjectKind::View).then(|| ViewReferences::new(&key.name, tokens))
    })
}

/// The renames and drops that exchange the tables of one database. They either put the restored
/// tables in place, or put the original tables back.
pub struct TableSwap<'a> {
    database: &'a str,
    /// The tables that move into the database, and the scratch database that they come from.
    incoming_tables_and_source: (Vec<&'a str>, String),
    /// The tables that move out of the database, and the scratch database that they go to.
    outgoing_tables_and_destination: (Vec<&'a str>, String),
    /// The triggers and views that must be dropped before the rename.
    objects_dropped_before_rename: Vec<&'a ObjectKey>,
    /// The views, routines and events that are dropped without a replacement.
    objects_dropped_without_replacement: Vec<&'a ObjectKey>,
}

impl DatabaseSwapRecord {
    #[must_use]
    pub fn forward_swap<'a>(&'a self, scope: &RestoreScope) -> TableSwap<'a> {
        let scratch_databases = (
            scope.staging_database_name(&self.database),
            scope.replaced_tables_database_name(&self.database),
        );
        TableSwap::new(
            &self.database.name_on_cluster,
            &self.restored_objects,
            self.replaced_objects.iter().collect(),
            scratch_databases,
        )
    }

    /// Returns the renames and drops that put the original tables back. `live` is what the database
    /// contains now.
    #[must_use]
    pub fn reverse_swap<'a>(
        &'a self,
        scope: &RestoreScope,
        live: &'a LiveDatabaseObjects,
    ) -> TableSwap<'a> {
        // A client may have created a table with the name of one that is moved back.
        let is_restored = |key: &ObjectKey| {
            self.restored_objects.contains(key) || self.replaced_objects.contains(key)
        };
        let leaving = live.iter().filter(|(key, object)| {
            is_restored(key)
                || object
                    .trigger_table
                    .iter()
                    .any(|table| is_restored(&ObjectKey::table(table)))
        });

        let scratch_databases = (
            scope.replaced_tables_database_name(&self.database),
            scope.staging_database_name(&self.database),
        );
        TableSwap::new(
            &self.database.name_on_cluster,
            &self.replaced_objects,
            leaving.map(|(key, _)| key).collect(),
            scratch_databases,
        )
    }
}

impl<'a> TableSwap<'a> {
    fn new(
        database: &'a str,
        arriving: &'a BTreeSet<ObjectKey>,
        leaving: Vec<&'a ObjectKey>,
        (from, to): (String, String),
    ) -> Self {
        let table_name =
            |key: &'a ObjectKey| (key.kind == ObjectKind::Table).then_some(key.name.as_str());
        let (objects_dropped_before_rename, others): (Vec<_>, Vec<_>) =
            leaving.iter().copied().partition(|key| match key.kind {
                ObjectKind::Trigger => true,
                ObjectKind::View => arriving.contains(&ObjectKey::table(&key.name)),
                _ => false,
            });
        let is_obsolete =
            |key: &&ObjectKey| key.kind != ObjectKind::Table && !arriving.contains(key);

        Self {
            database,
            incoming_tables_and_source: (arriving.iter().filter_map(table_name).collect(), from),
            outgoing_tables_and_destination: (
                leaving.into_iter().filter_map(table_name).collect(),
                to,
            ),
            objects_dropped_before_rename,
            objects_dropped_without_replacement: others.into_iter().filter(is_obsolete).collect(),
        }
    }

    fn drop_statements(&self, keys: &[&ObjectKey]) -> Vec<OutgoingStatement> {
        let drop_statement = |key: &&ObjectKey| {
            with_utf8_charset(format!(
                "DROP {} IF EXISTS {}",
                key.kind.keyword(),
                quote_qualified_name(self.database, &key.name)
            ))
        };
        keys.iter().flat_map(drop_statement).collect()
    }

    fn rename_clauses(&self) -> impl Iterator<Item = String> {
        let rename = |from: &str, to: &str, table: &str| {
            format!(
                "{} TO {}",
                quote_qualified_name(from, table),
                quote_qualified_name(to, table)
            )
        };

        let leaving = self
            .outgoing_tables_and_destination
            .0
            .iter()
            .map(move |it| rename(self.database, &self.outgoing_tables_and_destination.1, it));
        let arriving = self
            .incoming_tables_and_source
            .0
            .iter()
            .map(move |it| rename(&self.incoming_tables_and_source.1, self.database, it));
        leaving.chain(arriving)
    }
}

/// Returns the script that swaps the tables of all databases in one atomic `RENAME TABLE`. The same
/// statement renames the progress marker table from `from` to `to`.
#[must_use]
pub fn swap_tables_script(
    scope: &RestoreScope,
    swaps: &[TableSwap<'_>],
    (from, to): (RestoreProgressMarker, RestoreProgressMarker),
) -> Vec<OutgoingStatement> {
    let mut script = vec![OutgoingStatement::from(SHORT_LOCK_WAIT_SQL.to_owned())];
    script.extend(
        swaps
            .iter()
            .flat_map(|exchange| exchange.drop_statements(&exchange.objects_dropped_before_rename)),
    );

    // If the connection breaks in the middle of the statement, the client sends its beginning. The
    // version comment makes that a syntax error.
    let marker = format!(
        "{} TO {}",
        quote_qualified_name(&scope.control_database, from.table_name()),
        quote_qualified_name(&scope.control_database, to.table_name())
    );
    let renames: Vec<String> = swaps
        .iter()
        .flat_map(TableSwap::rename_clauses)
        .chain([marker])
        .collect();

    script.extend(with_utf8_charset(format!(
        "/*! RENAME TABLE {} */",
        renames.join(", ")
    )));
    script.push(LONG_LOCK_WAIT_SQL.to_owned().into());
    script
}

/// Returns the statements that drop the views, routines and events for which a swap has no
/// replacement.
#[must_use]
pub fn drop_obsolete_programs_script(swaps: &[TableSwap<'_>]) -> Vec<OutgoingStatement> {
    swaps
        .iter()
        .flat_map(|exchange| {
            exchange.drop_statements(&exchange.objects_dropped_without_replacement)
        })
        .collect()
}

/// Returns one script for each replaced view, routine, trigger or event, which recreates its
/// original definition. Each statement carries the object's name as its location, for error
/// messages.
#[must_use]
pub fn scripts_to_recreate_programs(
    records: &[DatabaseSwapRecord],
    is_wanted: impl Fn(&str, &ObjectKey) -> bool,
) -> Vec<Vec<OutgoingStatement>> {
    let programs = records.iter().flat_map(|record| {
        let database = record.database.name_on_cluster.as_str();
        record
            .replaced_programs
            .iter()
            .map(move |program| (database, program))
    });
    let programs = programs.filter(|(database, program)| is_wanted(database, &program.key));

    sort_for_creation(programs.collect(), |(_, program)| program)
        .into_iter()
        .map(|(database, program)| {
            let kind = program.key.kind.keyword().to_lowercase();
            let file = Some(format!("the {kind} {database}.{}", program.key.name).into());
            let mut script = program.create_statements(database);
            for sql in &mut script {
                sql.location = Some(DumpLocation {
                    file: file.clone(),
                    line: 1,
                });
            }
            script
        })
        .collect()
}

/// A foreign key that refers to a table in one of the restore's temporary databases after the
/// tables were swapped. It must be redirected to the live database.
pub struct MisdirectedForeignKey {
    pub child_database_and_table: (String, String),
    pub name: String,
    pub parent_database_and_table: (String, String),
    /// The columns of the table and those of its parent, each as a list in backquotes.
    pub child_and_parent_columns: (String, String),
    /// The non-unique indexes of the table.
    pub non_unique_indexes: Vec<String>,
    pub on_update: String,
    pub on_delete: String,
}

impl MisdirectedForeignKey {
    /// Returns the SQL that redirects the foreign key to the live parent table. It is one compound
    /// statement, which the server completes even if the client dies.
    #[must_use]
    pub fn repair_statement(&self, scope: &RestoreScope) -> String {
        let table = quote_qualified_name(
            &self.child_database_and_table.0,
            &self.child_database_and_table.1,
        );
        let parent = quote_qualified_name(
            &scope.replace_temporary_database_names(&self.parent_database_and_table.0),
            &self.parent_database_and_table.1,
        );
        let name = quote_name(&self.name);
        let (child_columns, parent_columns) = &self.child_and_parent_columns;
        // When it is added to an existing table, an explicit RESTRICT is stored as NO ACTION.
        let rules: String = [("UPDATE", &self.on_update), ("DELETE", &self.on_delete)]
            .into_iter()
            .filter(|(_, rule)| *rule != "RESTRICT")
            .map(|(change, rule)| format!(" ON {change} {rule}"))
            .collect();
        // Otherwise an index that the server has generated would get the name of the constraint.
        let kept_indexes: String = self
            .non_unique_indexes
            .iter()
            .map(|index| format!(", RENAME INDEX {0} TO {0}", quote_name(index)))
            .collect();

        format!(
            "BEGIN NOT ATOMIC ALTER TABLE {table} DROP FOREIGN KEY {name}{kept_indexes}; \
             ALTER TABLE {table} ADD CONSTRAINT {name} FOREIGN KEY ({child_columns}) REFERENCES {parent} ({parent_columns}){rules}; END"
        )
    }
}

/// Replaces the names of scratch databases in `sql` with the quoted names of their targets.
#[must_use]
pub fn replace_temporary_names_in_sql(scope: &RestoreScope, sql: &[u8]) -> Vec<u8> {
    let mut result = Vec::with_capacity(sql.len());
    let mut copied_up_to = 0;
    for token in Tokens::new(sql, Quoting::default()).filter(|token| token.is_identifier()) {
        let name = token.unquoted();
        if name.starts_with(&scope.control_database) {
            result.extend(&sql[copied_up_to..token.start]);
            result.extend(quote_name(&scope.replace_temporary_database_names(&name)).bytes());
            copied_up_to = token.end();
        }
    }

    result.extend(&sql[copied_up_to..]);
    result
}

/// Returns the names of the target databases as comma-separated SQL literals.
#[must_use]
pub fn target_database_literals(scope: &RestoreScope) -> String {
    let names: Vec<String> = scope
        .databases
        .iter()
        .map(|it| quote_string(&it.name_on_cluster))
        .collect();
    names.join(", ")
}
