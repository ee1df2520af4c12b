//! What a swap of staged and live tables changes, as the server keeps it for an abort.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use sql::dump::inventory::ObjectKey;
use sql::dump::meaning::ObjectKind;
use sql::dump::tokens::Tokens;
use sql::dump::{DumpLocation, OutgoingStatement};
use sql::quote::quote_name;
use sql::statement::Quoting;

use super::programs::{ViewReferences, sort_views_by_dependency};
use super::rewrite::use_database;
use super::scope::{RestoreScope, RestoredDatabase};
use super::triggers::{TriggerHead, TriggerScript};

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
    /// The triggers that the restored tables had when an abort began. `None` until then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reverted_triggers: Option<Vec<StoredProgram>>,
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
    /// The `PATH` of a routine, unless it is the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// Whether the server cannot read or parse it, and so cannot recreate it.
    pub is_broken: bool,
}

impl StoredProgram {
    /// Returns the `SET` statement that gives a session the settings of the program.
    #[must_use]
    pub(crate) fn session_settings_statement(&self) -> String {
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

    /// Names the program, for use in a sentence.
    #[must_use]
    pub fn describe(&self, database: &str) -> String {
        let kind = self.key.kind.keyword().to_lowercase();
        format!("the {kind} {database}.{}", self.key.name)
    }

    /// Returns the statements that create the program. Their location is its description.
    #[must_use]
    pub(crate) fn create_statements(&self, database: &str) -> Vec<OutgoingStatement> {
        let definition = match self.key.kind {
            ObjectKind::Trigger => self.definition.clone(),
            _ => self.definition.replacen("CREATE", "CREATE OR REPLACE", 1),
        };
        // It may end with a comment, which would hide the delimiter.
        let definition = definition + "\n";
        let mut script = use_database(database);
        let set_path =
            |path: &str| format!("/*M!120300 SET PATH '{}' */", path.replace('\'', "''"));
        let texts = [
            self.path.as_deref().map(set_path),
            Some(self.session_settings_statement()),
            Some(definition),
            self.path.as_ref().map(|_| set_path("CURRENT_SCHEMA")),
        ];
        script.extend(texts.into_iter().flatten().map(OutgoingStatement::from));
        for statement in &mut script {
            let file = Some(self.describe(database).into());
            statement.location = Some(DumpLocation { file, line: 1 });
        }
        script
    }

    /// Returns `None` if the program is not a trigger.
    #[must_use]
    pub(crate) fn trigger_script(
        &self,
        database: &str,
        has_case_insensitive_names: bool,
    ) -> Option<TriggerScript> {
        let head = TriggerHead::parse(self.definition.as_bytes());
        let mut table = head
            .filter(|_| self.key.kind == ObjectKind::Trigger)?
            .table
            .unquoted();
        if has_case_insensitive_names {
            table = table.to_lowercase();
        }
        Some(TriggerScript {
            name: self.key.name.clone(),
            table: (database.to_owned(), table),
            statements: self.create_statements(database),
        })
    }
}

/// Sorts views, routines, triggers and events into an order in which they can be created, with
/// dependencies first.
#[must_use]
pub(crate) fn sort_for_creation<T>(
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SwapDirection {
    /// The restored tables come into use.
    Forward,
    /// The original tables come into use again.
    Back,
}

impl SwapDirection {
    /// The progress before the swap, and after it.
    #[must_use]
    pub const fn markers(self) -> [RestoreProgressMarker; 2] {
        use RestoreProgressMarker::{Reverted, Staged, Swapped};
        match self {
            Self::Forward => [Staged, Swapped],
            Self::Back => [Swapped, Reverted],
        }
    }
}

impl DatabaseSwapRecord {
    #[must_use]
    pub(crate) const fn arriving_objects(&self, direction: SwapDirection) -> &BTreeSet<ObjectKey> {
        match direction {
            SwapDirection::Forward => &self.restored_objects,
            SwapDirection::Back => &self.replaced_objects,
        }
    }

    /// Whether the restore creates, replaces or drops the object.
    pub(super) fn involves(&self, key: &ObjectKey) -> bool {
        self.restored_objects.contains(key) || self.replaced_objects.contains(key)
    }

    /// The scratch database of the arriving tables, and that for the leaving ones.
    pub(super) fn source_and_destination(
        &self,
        scope: &RestoreScope,
        direction: SwapDirection,
    ) -> [String; 2] {
        let staging = scope.staging_database_name(&self.database);
        let replaced = scope.replaced_tables_database_name(&self.database);
        match direction {
            SwapDirection::Forward => [staging, replaced],
            SwapDirection::Back => [replaced, staging],
        }
    }
}

/// Returns each replaced program with its database, in an order in which they can be created.
#[must_use]
pub fn replaced_programs(records: &[DatabaseSwapRecord]) -> Vec<(&str, &StoredProgram)> {
    let programs = records.iter().flat_map(|record| {
        let database = record.database.name_on_cluster.as_str();
        record
            .replaced_programs
            .iter()
            .map(move |program| (database, program))
    });
    sort_for_creation(programs.collect(), |(_, program)| program)
}

/// Replaces the names of scratch databases in `sql` with the quoted names of their targets.
#[must_use]
pub(crate) fn replace_temporary_names_in_sql(scope: &RestoreScope, sql: &[u8]) -> Vec<u8> {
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
