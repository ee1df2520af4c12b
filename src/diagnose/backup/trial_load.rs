//! Rewrites the statements of a dump so that they load into a temporary server.
//!
//! That server is empty, but the dump may rely on what its cluster has: a current database, tables
//! that its views read, accounts and time zones. None of that makes a backup unusable.

use std::collections::{BTreeMap, BTreeSet};

use model::backup::catalog::QualifiedName;
use sql::dump::enum_columns::EnumStream;
use sql::dump::inventory::ROUTINE_AND_ACCOUNT_TABLES;
use sql::dump::meaning::{AssignedVariable, Assignment, ObjectKind, ObjectName, StatementMeaning};
use sql::dump::versioning::RowEndColumn;
use sql::dump::{DumpStatement, OutgoingStatement, with_utf8_charset};
use sql::quote::quote_name;
use sql::statement::database_name::{is_builtin_database, is_database_name};

use crate::manifests::helper::{AUTHENTICATION_PLUGINS, MISSING_OBJECT_ERRORS};

/// The database to load into if a dump names none.
pub const DEFAULT_DATABASE: &str = "dump";

const ANY_SQL_ERROR: &str = "SQLEXCEPTION";
const VIEW_ROUNDS: usize = 3;

/// The start of the statement with which mariadb-dump sets the time zone of a scheduled event.
const EVENT_TIME_ZONE_PREFIX: &[u8] = b"/*!50003 SET time_zone ";

/// A view that a dump creates. The temporary server that loaded the dump may have rejected it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DumpedView {
    pub name: QualifiedName,
    /// The `CREATE` statement of the view.
    pub definition: String,
}

/// Translates the statements of one dump, in order, for a temporary server.
#[derive(Debug, Default)]
pub struct TemporaryServerDumpTranslator {
    default_database: String,
    /// Whether the server supports `TIMESTAMP` values up to the year 2106, instead of 2038.
    has_extended_timestamps: bool,
    current_database: Option<String>,
    existing_databases: BTreeSet<String>,
    dropped_databases: BTreeSet<String>,
    row_end_column_by_table: BTreeMap<QualifiedName, RowEndColumn>,
    enum_stream: EnumStream,
    view_definitions: BTreeMap<QualifiedName, String>,
    /// Whether the dump has created or changed an object without naming a database, so that the
    /// object went into the default database.
    pub uses_default_database: bool,
}

impl TemporaryServerDumpTranslator {
    #[must_use]
    pub fn new(default_database: &str, has_extended_timestamps: bool) -> Self {
        Self {
            default_database: default_database.to_owned(),
            has_extended_timestamps,
            ..Self::default()
        }
    }

    /// Returns the statements to run before the dump. They turn strict mode off, because it may
    /// reject table definitions that an older server accepted, and keep its meaning of `utf8`.
    pub fn prologue() -> impl Iterator<Item = OutgoingStatement> + Send {
        let plugins = AUTHENTICATION_PLUGINS.map(|plugin| {
            wrap_to_ignore_errors(ANY_SQL_ERROR, format!("INSTALL SONAME '{plugin}'").into())
        });
        [OutgoingStatement::from(
            "SET SESSION innodb_strict_mode = OFF /*M!130100 , old_mode = UTF8_IS_UTF8MB3 */"
                .to_owned(),
        )]
        .into_iter()
        .chain(plugins)
    }

    /// Returns the statements to run after the dump. A view that calls a function is rejected until
    /// the definers exist, and they come last. Each round creates the views on those of the last one.
    #[must_use]
    pub fn epilogue(&self) -> Vec<OutgoingStatement> {
        let mut script = Vec::from(
            [
                "UNLOCK TABLES",
                "FLUSH PRIVILEGES",
                "SET NAMES utf8mb4, sql_mode = ''",
            ]
            .map(|text| OutgoingStatement::from(text.to_owned())),
        );
        for _ in 0..VIEW_ROUNDS {
            for (name, definition) in &self.view_definitions {
                let selection = format!("USE {}", quote_name(&name.database));
                script.push(selection.into());
                let creation = definition.clone().into();
                script.push(wrap_to_ignore_errors(ANY_SQL_ERROR, creation));
            }
        }
        script
    }

    /// The views that the dump has created so far.
    pub fn views(&self) -> impl Iterator<Item = DumpedView> {
        self.view_definitions
            .iter()
            .map(|(name, definition)| DumpedView {
                name: name.clone(),
                definition: definition.clone(),
            })
    }

    /// Whether the dump drops each of its databases before creating it. Such a dump contains all
    /// objects of those databases.
    #[must_use]
    pub fn drops_databases(&self) -> bool {
        self.existing_databases.is_subset(&self.dropped_databases)
    }

    /// Returns the statements to run in place of the dump's next statement.
    pub fn translate(&mut self, mut statement: DumpStatement) -> Vec<OutgoingStatement> {
        let mut script = Vec::new();
        if !is_system_database(&statement.database) {
            script.extend(self.enum_stream.adapt(&mut statement));
        }
        script.extend(self.translate_by_meaning(statement));
        script
    }

    fn translate_by_meaning(&mut self, statement: DumpStatement) -> Vec<OutgoingStatement> {
        let is_in_system_database = is_system_database(&statement.database);
        match statement.meaning.clone() {
            StatementMeaning::Nothing | StatementMeaning::Administration => Vec::new(),
            StatementMeaning::Set(assignments) => translate_settings(statement, &assignments),
            StatementMeaning::ChangeAccounts { .. } => {
                vec![wrap_to_ignore_errors(ANY_SQL_ERROR, statement.into())]
            }
            StatementMeaning::Use(name) if is_system_database(&name) => Vec::new(),
            StatementMeaning::Use(name) => self.select_database(&name),
            StatementMeaning::CreateDatabase { name, .. }
            | StatementMeaning::DropDatabase(name)
                if is_system_database(&name) =>
            {
                Vec::new()
            }
            StatementMeaning::CreateDatabase {
                name, or_replace, ..
            } => {
                if or_replace {
                    self.dropped_databases.insert(name.clone());
                }
                self.existing_databases.insert(name);
                vec![statement.into()]
            }
            StatementMeaning::DropDatabase(name) => {
                self.dropped_databases.insert(name.clone());
                self.current_database.take_if(|current| *current == name);
                self.existing_databases.remove(&name);
                self.view_definitions
                    .retain(|view, _| view.database != name);
                vec![wrap_to_ignore_errors("1008", statement.into())]
            }
            StatementMeaning::Create(creation) => self.translate_object(statement, &creation.name),
            StatementMeaning::Drop { names, .. } if !names.is_empty() => {
                self.translate_object(statement, &names[0])
            }
            StatementMeaning::AlterTable(table) | StatementMeaning::ChangeRows { table, .. } => {
                self.translate_object(statement, &table)
            }
            _ if is_in_system_database => Vec::new(),
            _ => vec![statement.into()],
        }
    }

    fn translate_object(
        &mut self,
        mut statement: DumpStatement,
        object: &ObjectName,
    ) -> Vec<OutgoingStatement> {
        let database = match statement.database_of(object) {
            "" => {
                self.uses_default_database = true;
                self.default_database.clone()
            }
            name if is_system_database(name) => {
                return Vec::from_iter(translate_account_rows(&statement, object));
            }
            name => name.to_owned(),
        };
        let mut translated = if object.database.is_some() {
            self.create_database_once(&database)
        } else {
            self.select_database(&database)
        };

        let name = QualifiedName::new(&database, &object.name);
        match &statement.meaning {
            StatementMeaning::Create(creation) if creation.kind == ObjectKind::View => {
                let definition = String::from_utf8_lossy(&statement.text).into_owned();
                self.view_definitions.insert(name, definition);
                translated.push(wrap_to_ignore_errors(
                    MISSING_OBJECT_ERRORS,
                    statement.into(),
                ));
                return translated;
            }
            StatementMeaning::Create(creation) if creation.kind == ObjectKind::Table => {
                let row_end = RowEndColumn::from_create_table(&statement);
                if let Some(column) = row_end {
                    self.row_end_column_by_table.insert(name, column);
                }
            }
            StatementMeaning::Drop {
                kind: ObjectKind::View,
                ..
            } => drop(self.view_definitions.remove(&name)),
            StatementMeaning::ChangeRows { .. } => {
                if let Some(row_end) = self.row_end_column_by_table.get(&name) {
                    row_end.rewrite_max_row_end_values(
                        &mut statement,
                        object,
                        self.has_extended_timestamps,
                    );
                }
            }
            _ => {}
        }

        translated.push(statement.into());
        translated
    }

    fn create_database_once(&mut self, name: &str) -> Vec<OutgoingStatement> {
        let is_new = self.existing_databases.insert(name.to_owned());
        let creation = format!("CREATE DATABASE IF NOT EXISTS {}", quote_name(name));
        if is_new {
            with_utf8_charset(creation)
        } else {
            Vec::new()
        }
    }

    fn select_database(&mut self, name: &str) -> Vec<OutgoingStatement> {
        if self.current_database.as_deref() == Some(name) {
            return Vec::new();
        }

        self.current_database = Some(name.to_owned());
        let selection = with_utf8_charset(format!("USE {}", quote_name(name)));
        [self.create_database_once(name), selection].concat()
    }
}

/// Whether `name` is a system database. A plain folder of the data directory also counts as one,
/// because an earlier release dumped such folders as databases.
fn is_system_database(name: &str) -> bool {
    is_builtin_database(name) || !is_database_name(name)
}

fn translate_settings(
    statement: DumpStatement,
    assignments: &[Assignment],
) -> Vec<OutgoingStatement> {
    let is_server_or_replication_setting = |assignment: &Assignment| match &assignment.variable {
        AssignedVariable::Global(_) => true,
        AssignedVariable::Session(name) => name.starts_with("gtid_") || name.starts_with("wsrep_"),
        AssignedVariable::User(_) => false,
    };
    if assignments.iter().any(is_server_or_replication_setting) {
        return Vec::new();
    }

    let event_zone = assignments
        .first()
        .filter(|_| statement.text.starts_with(EVENT_TIME_ZONE_PREFIX))
        .and_then(|assignment| assignment.value_tokens(&statement).next())
        .filter(|zone| zone.bytes.starts_with(b"'"))
        .map(|zone| define_missing_time_zone(&String::from_utf8_lossy(zone.bytes)));

    match event_zone {
        Some(zone_definition) => vec![zone_definition, statement.into()],
        None => vec![statement.into()],
    }
}

/// Returns a statement that defines the time zone `literal` if the server does not know it, so that
/// scheduled events in that zone can be loaded.
///
/// The zone gets the offset of UTC. That is harmless: no event runs on a temporary server, and an
/// event's times are stored and printed in the same zone.
fn define_missing_time_zone(literal: &str) -> OutgoingStatement {
    OutgoingStatement::from(format!(
        "IF {literal} NOT IN (SELECT Name FROM mysql.time_zone_name) THEN \
         INSERT INTO mysql.time_zone (Use_leap_seconds) VALUES ('N'); \
         INSERT INTO mysql.time_zone_name VALUES ({literal}, LAST_INSERT_ID()); \
         INSERT INTO mysql.time_zone_transition_type VALUES (LAST_INSERT_ID(), 0, 0, 0, 'UTC'); \
         END IF"
    ))
}

/// Translates an insert into the account tables of a full dump, so that it adds to the server's
/// accounts. Rows in the layout of another server version are skipped.
fn translate_account_rows(
    statement: &DumpStatement,
    table: &ObjectName,
) -> Option<OutgoingStatement> {
    let is_insert =
        statement.text.starts_with(b"INSERT ") || statement.text.starts_with(b"REPLACE ");
    let has_accounts = statement.database_of(table) == "mysql"
        && ROUTINE_AND_ACCOUNT_TABLES.contains(&table.name.as_str());
    (is_insert && has_accounts).then(|| {
        let head = format!("INSERT IGNORE INTO mysql.{}", table.name);
        let insert = OutgoingStatement {
            text: [head.as_bytes(), &statement.text[table.span.end..]].concat(),
            location: Some(statement.location.clone()),
        };
        wrap_to_ignore_errors(ANY_SQL_ERROR, insert)
    })
}

/// Wraps `statement` so that it ignores the given errors.
fn wrap_to_ignore_errors(errors: &str, statement: OutgoingStatement) -> OutgoingStatement {
    let head = format!("BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR {errors} BEGIN END; ");
    OutgoingStatement {
        text: [head.as_bytes(), &statement.text, b"\n; END"].concat(),
        location: statement.location,
    }
}

#[cfg(test)]
mod tests;
