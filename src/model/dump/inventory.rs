//! What a dump contains and does, known after one pass and before anything is changed.
//!
//! Memory grows with the number of definitions, not with the number of rows.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::backup::{SCRATCH_PREFIX, is_database_name, is_own};

use super::meaning::{Account, Creation, Meaning, ObjectKind, ObjectName, RowChange};
use super::tokens::{Token, Tokens};
use super::values::InsertedRows;
use super::versioning::RowEnd;
use super::{DumpError, DumpReader, Location, Statement};

/// The accounts that every server has for itself.
const INTERNAL_USERS: [&str; 6] = [
    "",
    "mariadb.sys",
    "mysql.sys",
    "mysql.session",
    "mysql.infoschema",
    "mariadb_dump_import_role",
];

/// The tables of the `mysql` database with routines and accounts. All others belong to the server
/// of the dump.
pub const SYSTEM_TABLES: [&str; 8] = [
    "proc",
    "global_priv",
    "db",
    "tables_priv",
    "columns_priv",
    "procs_priv",
    "proxies_priv",
    "roles_mapping",
];

/// An object of a database. Names that a server compares without case are in lower case.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct ObjectKey {
    pub kind: ObjectKind,
    pub name: String,
}

impl ObjectKey {
    #[must_use]
    pub fn new(kind: ObjectKind, name: &str) -> Self {
        let name = match kind {
            ObjectKind::Table | ObjectKind::View | ObjectKind::Trigger => name.to_owned(),
            _ => name.to_lowercase(),
        };
        Self { kind, name }
    }

    #[must_use]
    pub fn table(name: &str) -> Self {
        Self::new(ObjectKind::Table, name)
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// By name; the empty one stands for statements before any `USE`.
    pub databases: BTreeMap<String, DumpedDatabase>,
    /// Every statement that is not about rows, and whether rows of its table precede it.
    pub definitions: Vec<(Statement, bool)>,
    /// The accounts and roles that it has, and how it stores each.
    pub accounts: BTreeMap<Account, AccountForm>,
    /// It has rows of `mysql.proc`: routines, in a dump of all databases.
    pub has_routine_rows: bool,
    pub largest_statement: usize,
    /// The result depends on the order in which tables are filled.
    pub needs_order: bool,
    /// The first statement whose effect cannot be confined to a copy of its database.
    pub unconfined: Option<Location>,
    /// The first `LOAD DATA`.
    pub loads_file: Option<Location>,
    pub is_of_mariadb_dump: bool,
    /// No file was read: only the databases are known.
    pub is_forecast: bool,
    /// Statements precede the first that names a database.
    pub uses_default_database: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccountForm {
    /// `CREATE USER` or `CREATE ROLE`.
    Statement,
    /// A row of `mysql.global_priv`.
    Row,
    /// A row of `mysql.user` of MySQL or an old MariaDB, which no current server can use.
    ForeignRow,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct DumpedDatabase {
    pub is_dropped: bool,
    pub is_created: bool,
    pub objects: BTreeMap<ObjectKey, DumpedObject>,
}

impl DumpedDatabase {
    /// Whether the file ends with a view of this name. Dumps create a table in its place first.
    #[must_use]
    pub fn has_view(&self, name: &str) -> bool {
        self.objects
            .get(&ObjectKey::new(ObjectKind::View, name))
            .is_some_and(|view| view.is_created)
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct DumpedObject {
    /// The file drops it, or creates it without `IF NOT EXISTS`.
    pub is_replaced: bool,
    /// The file creates it, and does not drop it afterwards.
    pub is_created: bool,
    /// The table of a trigger.
    pub table: Option<String>,
    /// A function that a server with a binary log accepts only with
    /// `log_bin_trust_function_creators`.
    pub needs_trust: bool,
    pub rows: TableRows,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct TableRows {
    /// The size of its `INSERT` statements.
    pub bytes: u64,
    /// The file changes or deletes rows, or alters the table.
    pub is_modified: bool,
    is_altered_after_rows: bool,
    /// In lower case. `None`: the default of the server.
    pub engine: Option<String>,
    pub has_primary_key: bool,
    /// The column with the end of each row's period, if the table is system-versioned.
    pub row_end: Option<RowEnd>,
}

/// Whether a database of a dump belongs to users, and not to the server.
#[must_use]
pub fn is_user_database(name: &str) -> bool {
    !is_own(name) && is_database_name(name) && !name.starts_with(SCRATCH_PREFIX)
}

impl Inventory {
    /// Reads a dump to its end.
    ///
    /// # Errors
    /// It cannot be read, or is incomplete.
    pub fn scan(mut reader: DumpReader) -> Result<Self, DumpError> {
        let mut scan = Scan::default();
        while let Some(statement) = reader.next() {
            let statement = statement?;
            if runs_into_next(&statement) {
                return Err(DumpError::MissingDelimiter(statement.location));
            }
            scan.is_in_default_database = !reader.has_named_database();
            scan.add(statement);
        }

        let mut inventory = scan.inventory;
        inventory.is_of_mariadb_dump = reader.is_of_mariadb_dump();
        inventory.needs_order |= scan.has_foreign_keys_before_rows && !scan.disables_foreign_keys;
        inventory
            .accounts
            .retain(|account, _| !INTERNAL_USERS.contains(&account.user.as_str()));
        Ok(inventory)
    }

    #[must_use]
    pub fn object(&self, database: &str, key: &ObjectKey) -> Option<&DumpedObject> {
        self.databases.get(database)?.objects.get(key)
    }
}

#[derive(Default)]
struct Scan {
    inventory: Inventory,
    is_in_default_database: bool,
    /// Database and name of the tables that have a trigger so far.
    triggered_tables: BTreeSet<(String, String)>,
    has_foreign_keys: bool,
    has_foreign_keys_before_rows: bool,
    disables_foreign_keys: bool,
}

impl Scan {
    fn add(&mut self, statement: Statement) {
        let largest = &mut self.inventory.largest_statement;
        *largest = statement.text.len().max(*largest);

        let mut follows_rows = false;
        match &statement.meaning {
            Meaning::Rows { table, change } => return self.add_rows(&statement, table, *change),
            Meaning::Nothing | Meaning::Use(_) | Meaning::TransactionControl => return,
            Meaning::Administration | Meaning::AlterDatabase { .. } => {}
            Meaning::Set(_) | Meaning::Query => self.add_session_statement(&statement),
            Meaning::CreateDatabase {
                name, or_replace, ..
            } => {
                if *or_replace {
                    self.drop_database(&statement, name);
                }
                if let Some(database) = self.database(name) {
                    database.is_created = true;
                }
            }
            Meaning::DropDatabase(name) => self.drop_database(&statement, name),
            Meaning::Create(creation) => self.add_creation(&statement, creation),
            Meaning::Drop { kind, names } => {
                for name in names {
                    self.add_drop(&statement, *kind, name);
                }
            }
            Meaning::AlterTable(table) => {
                self.has_foreign_keys |= mentions(&statement, "REFERENCES");
                if let Some(object) = self.object(&statement, ObjectKind::Table, table) {
                    follows_rows = object.rows.bytes > 0;
                    object.rows.is_altered_after_rows |= follows_rows;
                    object.rows.is_modified = true;
                    // The rows must not be loaded in another engine than the file expects.
                    if mentions(&statement, "ENGINE") {
                        object.rows.has_primary_key = false;
                    }
                }
            }
            Meaning::Accounts { subjects, creates } => {
                let created = subjects.iter().filter(|_| *creates).cloned();
                let accounts = created.map(|account| (account, AccountForm::Statement));
                self.inventory.accounts.extend(accounts);
            }
            Meaning::LoadFile => {
                self.inventory
                    .loads_file
                    .get_or_insert(statement.location.clone());
            }
            Meaning::Other if is_user_database(&statement.database) => {
                self.mark_unconfined(&statement);
            }
            Meaning::Other => return,
        }
        self.inventory.definitions.push((statement, follows_rows));
    }

    fn add_session_statement(&mut self, statement: &Statement) {
        let is_set = matches!(statement.meaning, Meaning::Set(_));
        let keeps_result = is_set || mentions(statement, "INTO") || mentions(statement, "@");
        self.inventory.needs_order |=
            keeps_result && mentions(statement, "FROM") && is_user_database(&statement.database);

        let mut tokens = statement.tokens();
        while tokens.skip_past(&["foreign_key_checks"]).is_some() {
            self.disables_foreign_keys |= tokens.accept(&["="]) && tokens.accept_any(&["0", "OFF"]);
        }
    }

    fn add_rows(&mut self, statement: &Statement, table: &ObjectName, change: RowChange) {
        let database = statement.database_of(table);
        if database == "mysql" && change != RowChange::SwitchKeys {
            return self.add_system_rows(statement, table);
        }

        let has_trigger = self
            .triggered_tables
            .contains(&(database.to_owned(), table.name.clone()));
        let Some(object) = self.object(statement, ObjectKind::Table, table) else {
            return;
        };
        if change == RowChange::SwitchKeys {
            return;
        }

        object.rows.bytes += statement.text.len() as u64;
        object.rows.is_modified |= change != RowChange::Insert;
        let is_late = object.rows.is_altered_after_rows;
        self.inventory.needs_order |= has_trigger || is_late || change == RowChange::Computed;
        self.has_foreign_keys_before_rows |= self.has_foreign_keys;
    }

    fn add_system_rows(&mut self, statement: &Statement, table: &ObjectName) {
        let text = |span: &std::ops::Range<usize>| {
            let token = Tokens::new(&statement.text[span.clone()], statement.quoting).last();
            token.as_ref().map(Token::unquoted)
        };
        let form = match table.name.as_str() {
            "global_priv" => AccountForm::Row,
            "user" => AccountForm::ForeignRow,
            "proc" => {
                let mut databases =
                    InsertedRows::new(statement, table).filter_map(|row| text(row.first()?));
                self.inventory.has_routine_rows |= databases.any(|name| is_user_database(&name));
                return;
            }
            _ => return,
        };

        for row in InsertedRows::new(statement, table) {
            if let [host, user, ..] = &row[..]
                && let (Some(host), Some(user)) = (text(host), text(user))
            {
                self.inventory
                    .accounts
                    .entry(Account { user, host })
                    .or_insert(form);
            }
        }
    }

    fn add_creation(&mut self, statement: &Statement, creation: &Creation) {
        if let Some(table) = &creation.table {
            let database = statement.database_of(&creation.name).to_owned();
            self.triggered_tables.insert((database, table.name.clone()));
        }
        let Some(object) = self.object(statement, creation.kind, &creation.name) else {
            return;
        };

        let is_repeated = object.rows.bytes > 0;
        object.is_replaced |= !creation.if_not_exists;
        object.is_created = true;
        object.table = creation.table.as_ref().map(|table| table.name.clone());
        match creation.kind {
            ObjectKind::Function => object.needs_trust = needs_trust(statement.tokens()),
            ObjectKind::Table => {
                describe_table(statement, &mut object.rows);
                self.has_foreign_keys |= mentions(statement, "REFERENCES");
                self.inventory.needs_order |= is_repeated || mentions(statement, "SELECT");
            }
            _ => {}
        }
    }

    fn add_drop(&mut self, statement: &Statement, kind: ObjectKind, name: &ObjectName) {
        if let Some(object) = self.object(statement, kind, name) {
            object.is_replaced = true;
            object.is_created = false;
            self.inventory.needs_order |= object.rows.bytes > 0;
        }
    }

    fn drop_database(&mut self, statement: &Statement, name: &str) {
        let Some(database) = self.database(name) else {
            return;
        };
        database.is_dropped = true;
        database.is_created = false;
        if !database.objects.is_empty() {
            self.mark_unconfined(statement);
        }
    }

    fn mark_unconfined(&mut self, statement: &Statement) {
        self.inventory
            .unconfined
            .get_or_insert(statement.location.clone());
    }

    /// `None`: it belongs to the server.
    fn database(&mut self, name: &str) -> Option<&mut DumpedDatabase> {
        is_user_database(name).then(|| self.inventory.databases.entry(name.to_owned()).or_default())
    }

    fn object(
        &mut self,
        statement: &Statement,
        kind: ObjectKind,
        name: &ObjectName,
    ) -> Option<&mut DumpedObject> {
        self.inventory.uses_default_database |=
            self.is_in_default_database && name.database.is_none();
        let database = self.database(statement.database_of(name))?;
        Some(
            database
                .objects
                .entry(ObjectKey::new(kind, &name.name))
                .or_default(),
        )
    }
}

/// Whether a statement that a restore does not send as it is contains the beginning of another one.
/// No server would report that.
fn runs_into_next(statement: &Statement) -> bool {
    let is_rewritten = matches!(
        statement.meaning,
        Meaning::Use(_)
            | Meaning::TransactionControl
            | Meaning::Administration
            | Meaning::Query
            | Meaning::CreateDatabase { .. }
            | Meaning::DropDatabase(_)
            | Meaning::Drop { .. }
            | Meaning::Rows {
                change: RowChange::SwitchKeys,
                ..
            }
    );
    if !is_rewritten {
        return false;
    }

    let mut tokens = statement.tokens();
    tokens.accept(&["SHOW"]);
    tokens.next();
    while tokens
        .skip_past(&["CREATE", "DROP", "ALTER", "INSERT"])
        .is_some()
    {
        // INSERT is a function, too.
        if !tokens.accept(&["("]) {
            return true;
        }
    }
    false
}

fn mentions(statement: &Statement, word: &str) -> bool {
    statement.tokens().any(|token| token.is(word))
}

fn describe_table(creation: &Statement, rows: &mut TableRows) {
    rows.row_end = RowEnd::of_table(creation);
    rows.has_primary_key = mentions(creation, "PRIMARY");

    let mut tokens = creation.tokens();
    tokens.skip_past(&["("]);
    while tokens.list_element().is_some() && tokens.accept(&[","]) {}
    if tokens.skip_past(&["ENGINE"]).is_some() {
        tokens.accept(&["="]);
        rows.engine = tokens.next().map(|name| name.unquoted().to_lowercase());
    }
}

/// Whether a function is declared neither `DETERMINISTIC` nor `NO SQL` nor `READS SQL DATA`.
fn needs_trust(mut tokens: Tokens<'_>) -> bool {
    while let Some(word) = tokens.skip_past(&["NOT", "DETERMINISTIC", "NO", "READS", "BEGIN"]) {
        if word.is("NOT") {
            tokens.next();
        } else if word.is("DETERMINISTIC") || tokens.accept(&["SQL"]) {
            return false;
        } else if word.is("BEGIN") {
            break;
        }
    }
    true
}
