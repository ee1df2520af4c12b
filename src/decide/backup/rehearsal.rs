//! The statements by which a dump is loaded into a temporary server.
//!
//! That server is empty, and the dump may rely on what its cluster has: a current database, tables
//! that its views read, accounts and time zones. None of that makes a backup unusable.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::backup::catalog::QualifiedName;
use crate::model::backup::{is_database_name, is_own};
use crate::model::dump::inventory::SYSTEM_TABLES;
use crate::model::dump::meaning::{Assignment, Meaning, ObjectKind, ObjectName, Variable};
use crate::model::dump::versioning::RowEnd;
use crate::model::dump::{Sql, Statement, quote_name};

/// The database of the statements of a file that names none.
pub const DEFAULT_DATABASE: &str = "dump";

/// A database, a table, a view, a function or a definer does not exist.
const MISSING_OBJECT: &str = "1049, 1146, 1305, 1356, 1449";
const ANY_ERROR: &str = "SQLEXCEPTION";

/// How mariadb-dump sets the time zone of a scheduled event.
const EVENT_ZONE: &[u8] = b"/*!50003 SET time_zone ";

/// A view of the dump, which the temporary server may have rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DumpedView {
    pub name: QualifiedName,
    /// Its `CREATE` statement.
    pub definition: String,
}

/// Translates the statements of one dump, in their order.
#[derive(Debug, Default)]
pub struct DumpRehearsal {
    default_database: String,
    /// The timestamps of the server end in 2106.
    has_extended_time: bool,
    current_database: Option<String>,
    existing_databases: BTreeSet<String>,
    dropped_databases: BTreeSet<String>,
    versioned_tables: BTreeMap<QualifiedName, RowEnd>,
    views: BTreeMap<QualifiedName, String>,
    /// Objects were loaded into the default database.
    pub uses_default_database: bool,
}

impl DumpRehearsal {
    #[must_use]
    pub fn new(default_database: &str, has_extended_time: bool) -> Self {
        Self {
            default_database: default_database.to_owned(),
            has_extended_time,
            ..Self::default()
        }
    }

    /// What precedes the dump. Its tables may be older than the limits of strict mode.
    pub fn prologue() -> impl Iterator<Item = Sql> + Send {
        let plugins = ["auth_ed25519", "auth_parsec"]
            .map(|plugin| tolerating(ANY_ERROR, format!("INSTALL SONAME '{plugin}'").into()));
        [Sql::from("SET SESSION innodb_strict_mode = OFF".to_owned())]
            .into_iter()
            .chain(plugins)
    }

    /// What follows it.
    pub fn epilogue() -> impl Iterator<Item = Sql> + Send {
        ["UNLOCK TABLES", "FLUSH PRIVILEGES"]
            .into_iter()
            .map(|text| text.to_owned().into())
    }

    /// The views that the dump has created so far.
    pub fn views(&self) -> impl Iterator<Item = DumpedView> {
        self.views.iter().map(|(name, definition)| DumpedView {
            name: name.clone(),
            definition: definition.clone(),
        })
    }

    /// Whether the dump drops each of its databases first, and so has all of their objects.
    #[must_use]
    pub fn drops_databases(&self) -> bool {
        self.existing_databases.is_subset(&self.dropped_databases)
    }

    /// What is run in place of the next statement.
    pub fn translate(&mut self, statement: Statement) -> Vec<Sql> {
        let is_in_system_database = is_system_database(&statement.database);
        match statement.meaning.clone() {
            Meaning::Nothing | Meaning::Administration => Vec::new(),
            Meaning::Set(assignments) => translate_settings(statement, &assignments),
            Meaning::Accounts { .. } => vec![tolerating(ANY_ERROR, statement.into())],
            Meaning::Use(name) if is_system_database(&name) => Vec::new(),
            Meaning::Use(name) => self.select_database(&name),
            Meaning::CreateDatabase { name, .. } | Meaning::DropDatabase(name)
                if is_system_database(&name) =>
            {
                Vec::new()
            }
            Meaning::CreateDatabase {
                name, or_replace, ..
            } => {
                self.dropped_databases
                    .extend(or_replace.then(|| name.clone()));
                self.existing_databases.insert(name);
                vec![statement.into()]
            }
            Meaning::DropDatabase(name) => {
                self.dropped_databases.insert(name.clone());
                self.current_database.take_if(|current| *current == name);
                self.existing_databases.remove(&name);
                self.views.retain(|view, _| view.database != name);
                vec![tolerating("1008", statement.into())]
            }
            Meaning::Create(creation) => self.translate_object(statement, &creation.name),
            Meaning::Drop { names, .. } if !names.is_empty() => {
                self.translate_object(statement, &names[0])
            }
            Meaning::AlterTable(table) | Meaning::Rows { table, .. } => {
                self.translate_object(statement, &table)
            }
            _ if is_in_system_database => Vec::new(),
            _ => vec![statement.into()],
        }
    }

    fn translate_object(&mut self, mut statement: Statement, object: &ObjectName) -> Vec<Sql> {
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
            self.create_database(&database)
        } else {
            self.select_database(&database)
        };

        let name = QualifiedName::new(&database, &object.name);
        match &statement.meaning {
            Meaning::Create(creation) if creation.kind == ObjectKind::View => {
                let definition = String::from_utf8_lossy(&statement.text).into_owned();
                self.views.insert(name, definition);
                translated.push(tolerating(MISSING_OBJECT, statement.into()));
                return translated;
            }
            Meaning::Create(creation) if creation.kind == ObjectKind::Table => {
                let row_end = RowEnd::of_table(&statement);
                self.versioned_tables
                    .extend(row_end.map(|column| (name, column)));
            }
            Meaning::Drop {
                kind: ObjectKind::View,
                ..
            } => drop(self.views.remove(&name)),
            Meaning::Rows { .. } => {
                if let Some(row_end) = self.versioned_tables.get(&name) {
                    row_end.adapt(&mut statement, object, self.has_extended_time);
                }
            }
            _ => {}
        }
        translated.push(statement.into());
        translated
    }

    fn create_database(&mut self, name: &str) -> Vec<Sql> {
        let is_new = self.existing_databases.insert(name.to_owned());
        let creation = format!("CREATE DATABASE IF NOT EXISTS {}", quote_name(name));
        if is_new {
            in_utf8(creation)
        } else {
            Vec::new()
        }
    }

    fn select_database(&mut self, name: &str) -> Vec<Sql> {
        if self.current_database.as_deref() == Some(name) {
            return Vec::new();
        }
        self.current_database = Some(name.to_owned());
        let selection = in_utf8(format!("USE {}", quote_name(name)));
        [self.create_database(name), selection].concat()
    }
}

/// The dump may have switched the session to another character set.
fn in_utf8(statement: String) -> Vec<Sql> {
    if statement.is_ascii() {
        return vec![statement.into()];
    }
    let switch =
        "SET @kubectl_mariadb_charset = @@character_set_client, character_set_client = utf8mb4";
    let switch_back = "SET character_set_client = @kubectl_mariadb_charset";
    [switch.to_owned(), statement, switch_back.to_owned()]
        .map(Sql::from)
        .into()
}

/// Earlier releases have dumped folders that are no databases.
fn is_system_database(name: &str) -> bool {
    is_own(name) || !is_database_name(name)
}

fn translate_settings(statement: Statement, assignments: &[Assignment]) -> Vec<Sql> {
    let is_of_topology = |assignment: &Assignment| match &assignment.variable {
        Variable::Global(_) => true,
        Variable::Session(name) => name.starts_with("gtid_") || name.starts_with("wsrep_"),
        Variable::User(_) => false,
    };
    if assignments.iter().any(is_of_topology) {
        return Vec::new();
    }

    let event_zone = assignments
        .first()
        .filter(|_| statement.text.starts_with(EVENT_ZONE))
        .and_then(|assignment| assignment.value(&statement).next())
        .filter(|zone| zone.bytes.starts_with(b"'"))
        .map(|zone| define_missing_zone(&String::from_utf8_lossy(zone.bytes)));
    event_zone.into_iter().chain([statement.into()]).collect()
}

/// For an image without time zones. No event runs here, and the times of an event are stored and
/// printed in the same zone, so its offset does not matter.
fn define_missing_zone(literal: &str) -> Sql {
    Sql::from(format!(
        "IF {literal} NOT IN (SELECT Name FROM mysql.time_zone_name) THEN \
         INSERT INTO mysql.time_zone (Use_leap_seconds) VALUES ('N'); \
         INSERT INTO mysql.time_zone_name VALUES ({literal}, LAST_INSERT_ID()); \
         INSERT INTO mysql.time_zone_transition_type VALUES (LAST_INSERT_ID(), 0, 0, 0, 'UTC'); \
         END IF"
    ))
}

/// Adds the accounts of a dump of all databases to those of the server. Rows in the layout of
/// another server are skipped.
fn translate_account_rows(statement: &Statement, table: &ObjectName) -> Option<Sql> {
    let is_insert =
        statement.text.starts_with(b"INSERT ") || statement.text.starts_with(b"REPLACE ");
    let has_accounts =
        statement.database_of(table) == "mysql" && SYSTEM_TABLES.contains(&table.name.as_str());
    (is_insert && has_accounts).then(|| {
        let head = format!("INSERT IGNORE INTO mysql.{}", table.name);
        let insert = Sql {
            text: [head.as_bytes(), &statement.text[table.span.end..]].concat(),
            location: Some(statement.location.clone()),
        };
        tolerating(ANY_ERROR, insert)
    })
}

/// The same statement, which does not fail with these errors.
fn tolerating(errors: &str, statement: Sql) -> Sql {
    let head = format!("BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR {errors} BEGIN END; ");
    Sql {
        text: [head.as_bytes(), &statement.text, b"\n; END"].concat(),
        location: statement.location,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::dump::DumpReader;

    /// A tolerated statement is shown as `try …`.
    fn translate(dump: &str) -> (Vec<String>, DumpRehearsal) {
        let mut rehearsal = DumpRehearsal::new(DEFAULT_DATABASE, true);
        let abbreviate = |sql: Sql| {
            let text = String::from_utf8(sql.text).unwrap();
            match text.split_once(" BEGIN END; ") {
                Some((_, inner)) => format!("try {}", inner.trim_end_matches("\n; END")),
                None => text,
            }
        };
        let translated = DumpReader::of_text(dump)
            .flat_map(|statement| rehearsal.translate(statement.unwrap()))
            .map(abbreviate)
            .collect();
        (translated, rehearsal)
    }

    #[test]
    fn databases_that_the_file_expects_are_created() {
        let (translated, rehearsal) = translate(
            "CREATE TABLE a (i INT); INSERT INTO a VALUES (1); USE crm; CREATE TABLE x.b (i INT);",
        );
        assert_eq!(
            translated,
            [
                "CREATE DATABASE IF NOT EXISTS `dump`",
                "USE `dump`",
                "CREATE TABLE a (i INT)",
                "INSERT INTO a VALUES (1)",
                "CREATE DATABASE IF NOT EXISTS `crm`",
                "USE `crm`",
                "CREATE DATABASE IF NOT EXISTS `x`",
                "CREATE TABLE x.b (i INT)",
            ]
        );
        assert!(rehearsal.uses_default_database && !rehearsal.drops_databases());
    }

    #[test]
    fn a_dump_is_partial_unless_it_drops_all_of_its_databases() {
        let whole = "DROP DATABASE IF EXISTS a; CREATE DATABASE a;";
        assert!(translate(whole).1.drops_databases());
        assert!(
            !translate(&format!("{whole} CREATE TABLE b.t (i INT);"))
                .1
                .drops_databases()
        );
    }

    #[test]
    fn of_the_system_databases_only_accounts_are_loaded() {
        let (translated, _) = translate(
            "SET GLOBAL gtid_purged = 'a'; DROP DATABASE IF EXISTS mysql; USE mysql; DROP TABLE db;\n\
             LOCK TABLES db WRITE; INSERT INTO `db` VALUES (1); INSERT INTO event VALUES (1);\n\
             FLUSH PRIVILEGES; CREATE DATABASE `#mysql50#lost+found`; USE `#mysql50#lost+found`;",
        );
        assert_eq!(translated, ["try INSERT IGNORE INTO mysql.db VALUES (1)"]);
    }

    #[test]
    fn a_view_may_read_what_the_file_lacks() {
        let (translated, rehearsal) = translate(
            "USE r; CREATE VIEW gone AS SELECT 1; DROP VIEW gone; CREATE VIEW v AS SELECT * FROM crm.notes;",
        );
        assert_eq!(
            translated[4],
            "try CREATE VIEW v AS SELECT * FROM crm.notes"
        );
        let views: Vec<String> = rehearsal
            .views()
            .map(|view| view.name.to_string())
            .collect();
        assert_eq!(views, ["r.v"]);
    }

    #[test]
    fn only_the_end_of_a_period_is_moved_to_2106() {
        let (old, new) = (
            "'2038-01-19 03:14:07.999999'",
            "'2106-02-07 06:28:15.999999'",
        );
        let (translated, _) = translate(&format!(
            "USE d; CREATE TABLE a (t TIMESTAMP(6)) WITH SYSTEM VERSIONING;\n\
             INSERT INTO a (t, row_start, row_end) VALUES ({old},0,{old});\n\
             CREATE TABLE b (e TIMESTAMP(6) GENERATED ALWAYS AS ROW END, t DECIMAL(9,2)) WITH SYSTEM VERSIONING;\n\
             INSERT INTO b VALUES ({old},{old});"
        ));
        assert!(translated[3].ends_with(&format!("({old},0,{new})")));
        assert!(translated[5].ends_with(&format!("({new},{old})")));
    }
}
