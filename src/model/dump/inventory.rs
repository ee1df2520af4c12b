//! What a dump contains and does, known after one pass and before anything is changed.
//!
//! Memory grows with the number of definitions, not with the number of rows.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::sql::database_name::{
    SCRATCH_DATABASE_PREFIX, is_builtin_database, is_database_name,
};

use super::archive::ArchiveSummary;
use super::effects::{find_named_databases, find_read_tables, may_overwrite_rows, reads_row_count};
use super::enum_columns::{EnumColumn, EnumColumns};
use super::foreign_text::{SkippedNotices, ensure_is_sql};
use super::large_values::effective_size;
use super::meaning::{
    Account, CreateStatement, ObjectKind, ObjectName, RowChange, StatementMeaning,
};
use super::references::{ColumnName, ColumnReference, find_references, linked_groups};
use super::table_size::TableSize;
use super::tokens::{Token, Tokens};
use super::transaction::OpenTransaction;
use super::values::InsertedRows;
use super::versioning::RowEndColumn;
use super::{DumpError, DumpLocation, DumpReader, DumpStatement};

/// The names of the built-in accounts that every server creates for its own use.
const INTERNAL_USERS: [&str; 6] = [
    "",
    "mariadb.sys",
    "mysql.sys",
    "mysql.session",
    "mysql.infoschema",
    "mariadb_dump_import_role",
];

/// The tables of the `mysql` database that hold routines and accounts. Its other tables are
/// specific to the server that was dumped.
pub const ROUTINE_AND_ACCOUNT_TABLES: [&str; 8] = [
    "proc",
    "global_priv",
    "db",
    "tables_priv",
    "columns_priv",
    "procs_priv",
    "proxies_priv",
    "roles_mapping",
];

/// Identifies an object within a database. Names that a server compares case-insensitively are in
/// lower case.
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

/// A summary of an SQL dump: the databases, objects and accounts that it creates or changes.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DumpInventory {
    /// The databases by name. The empty name stands for statements before any `USE`.
    pub databases: BTreeMap<String, DumpedDatabase>,
    /// The dump's statements other than row changes, as `(statement, follows_rows)`. `follows_rows`
    /// is true if the statement alters a table into which the dump has already inserted rows.
    pub non_row_statements: Vec<(DumpStatement, bool)>,
    /// The accounts and roles in the dump, and the form in which it stores each.
    pub accounts: BTreeMap<Account, DumpedAccountFormat>,
    /// Whether the dump has rows of `mysql.proc`. A dump of all databases stores routines that way.
    pub has_routine_rows: bool,
    pub largest_statement_bytes: usize,
    /// Whether the restored data depends on the order in which the dump's tables are filled.
    pub depends_on_load_order: bool,
    pub has_foreign_keys_before_inserts: bool,
    /// Whether an inserted value may depend on earlier statements, as `LAST_INSERT_ID()` does.
    pub has_session_dependent_rows: bool,
    pub reads_row_count: bool,
    /// The location of the first statement that may change any database. A restore cannot redirect
    /// such a statement to a temporary database.
    pub first_statement_with_unknown_target: Option<DumpLocation>,
    /// Whether one of those statements may destroy rows, as `CALL` does.
    pub may_overwrite_any_table: bool,
    /// The databases of users that such a statement names after `USE mysql`, and where it first does.
    pub uses_from_server_databases: BTreeMap<String, DumpLocation>,
    /// The location of the first `LOAD DATA` statement.
    pub first_load_data: Option<DumpLocation>,
    /// The first change of a transaction that the file does not commit.
    pub first_uncommitted_change: Option<DumpLocation>,
    pub is_from_mariadb_dump: bool,
    /// `None` if the dump is a single file.
    pub archive: Option<ArchiveSummary>,
    pub skipped_notices: SkippedNotices,
    /// Whether this inventory was built without reading the dump file. It then has only the names
    /// of the databases.
    pub has_only_database_names: bool,
    /// Whether the dump has statements that rely on a default database, because they come before
    /// the dump selects one.
    pub uses_default_database: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DumpedAccountFormat {
    /// The dump creates the account with `CREATE USER` or `CREATE ROLE`.
    CreateStatement,
    /// The dump stores the account as a row of `mysql.global_priv`.
    GlobalPrivRow,
    /// The dump stores the account as a row of `mysql.user`, as MySQL and old MariaDB versions do.
    /// No current server can use such a row.
    LegacyUserTableRow,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct DumpedDatabase {
    pub is_dropped: bool,
    /// Whether the dump uses the database before it first drops it.
    pub is_used_before_drop: bool,
    pub is_created: bool,
    pub objects: BTreeMap<ObjectKey, DumpedObject>,
}

impl DumpedDatabase {
    /// Whether `name` is a view once the whole dump has run. A dump first creates a placeholder
    /// table for each view, and replaces it later.
    #[must_use]
    pub fn has_view(&self, name: &str) -> bool {
        self.objects
            .get(&ObjectKey::new(ObjectKind::View, name))
            .is_some_and(|view| view.is_created)
    }

    /// The name of a view through which the dump changes rows.
    #[must_use]
    pub fn find_written_view(&self) -> Option<&str> {
        let (key, _) = self
            .objects
            .iter()
            .find(|(_, it)| it.table_details.is_written_as_view)?;
        Some(&key.name)
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct DumpedObject {
    /// Whether the dump replaces an existing object of this name: it drops the object, or creates
    /// it without `IF NOT EXISTS`.
    pub replaces_existing_object: bool,
    /// Whether it does so before any statement that may need an existing table.
    pub is_replaced_unread: bool,
    /// Whether the dump copies from this table before it first replaces it.
    pub is_read_before_replaced: bool,
    /// Whether the dump creates the object, and does not drop it afterwards.
    pub is_created: bool,
    /// For a trigger, the table that it is defined on.
    pub trigger_table: Option<String>,
    /// Whether this is a function that requires `log_bin_trust_function_creators` on a server with
    /// a binary log.
    pub needs_trust_function_creators: bool,
    pub table_details: DumpedTableDetails,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct DumpedTableDetails {
    /// The total size of the table's `INSERT` statements.
    pub insert_bytes: u64,
    /// See [`effective_size`].
    pub largest_insert_bytes: u64,
    pub size: TableSize,
    /// Whether the dump changes or deletes rows of the table, or alters the table.
    pub is_modified: bool,
    pub is_altered: bool,
    pub is_truncated: bool,
    /// Whether a row that the dump has not inserted may be overwritten, or take the place of one.
    pub overrides_rows: bool,
    /// Whether the name is that of a view when the dump changes its rows.
    pub is_written_as_view: bool,
    is_altered_after_inserts: bool,
    /// The storage engine, in lower case. `None` for the server's default.
    pub engine: Option<String>,
    pub has_primary_key: bool,
    pub enum_columns: EnumColumns,
    /// The column with the end of each row's period, if the table is system-versioned.
    pub row_end_column: Option<RowEndColumn>,
}

/// Whether a database of a dump belongs to users, and not to the server.
#[must_use]
pub fn is_user_database(name: &str) -> bool {
    !is_builtin_database(name)
        && is_database_name(name)
        && !name.starts_with(SCRATCH_DATABASE_PREFIX)
}

impl DumpInventory {
    /// Reads a dump to its end. Fails if it cannot be read or is incomplete.
    pub fn scan(mut reader: DumpReader) -> Result<Self, DumpError> {
        let mut builder = InventoryBuilder::default();
        let mut has_sequence_defaults = false;
        let mut transaction = OpenTransaction::default();
        while let Some(statement) = reader.next() {
            let statement = statement?;
            if lacks_delimiter(&statement) {
                return Err(DumpError::MissingDelimiter(statement.location));
            }
            ensure_is_sql(&statement)?;
            builder.is_in_default_database = !reader.has_selected_database();
            has_sequence_defaults |= defines_default_from_sequence(&statement);
            // The rows that mariadb-dump writes have a literal for every column.
            builder.inventory.has_session_dependent_rows |= !reader.is_inside_mariadb_dump()
                && matches!(statement.meaning, StatementMeaning::ChangeRows { .. })
                && (has_sequence_defaults || has_session_dependent_values(&statement));
            transaction.follow(&statement);
            builder.add_statement(statement);
        }

        let mut inventory = builder.inventory;
        if inventory.databases.is_empty() {
            inventory.add_databases_of_unclassified_statements();
        }
        inventory.first_uncommitted_change = transaction.first_change;
        inventory.is_from_mariadb_dump = reader.is_from_mariadb_dump();
        inventory.archive = reader.archive_summary().cloned();
        inventory.skipped_notices = reader.skipped_notices;
        inventory.depends_on_load_order |=
            inventory.has_foreign_keys_before_inserts && !builder.disables_foreign_key_checks;
        inventory
            .accounts
            .retain(|account, _| !INTERNAL_USERS.contains(&account.user.as_str()));
        if inventory.has_masked_emojis() {
            inventory.number_linked_enums_alike();
        }
        Ok(inventory)
    }

    /// The statements that may change any database.
    pub fn unclassified_statements(&self) -> impl Iterator<Item = &DumpStatement> {
        let statements = self.non_row_statements.iter().map(|it| &it.0);
        statements.filter(|it| it.meaning == StatementMeaning::Other)
    }

    /// For a script that has only such statements, and no `USE`.
    fn add_databases_of_unclassified_statements(&mut self) {
        let mut names = BTreeSet::new();
        for statement in self.unclassified_statements() {
            let named = find_named_databases(statement);
            let default = statement.database.to_string();
            if named.is_empty() || named.contains(&default) {
                names.insert(default);
            } else if default.is_empty() {
                names.extend(named.into_iter().filter(|it| is_user_database(it)));
            }
        }
        self.uses_default_database = !names.is_empty();
        self.databases
            .extend(names.into_iter().map(|it| (it, DumpedDatabase::default())));
    }

    #[must_use]
    pub fn has_masked_emojis(&self) -> bool {
        let mut objects = self.databases.values().flat_map(|it| it.objects.values());
        objects.any(|it| it.table_details.enum_columns.lacks_values())
    }

    #[must_use]
    pub fn column_references(&self) -> Vec<ColumnReference> {
        self.non_row_statements
            .iter()
            .flat_map(|it| find_references(&it.0))
            .collect()
    }

    fn masked_column(&mut self, name: &ColumnName) -> Option<&mut EnumColumn> {
        let objects = &mut self.databases.get_mut(&name.database)?.objects;
        let table = objects.get_mut(&ObjectKey::table(&name.table))?;
        table.table_details.enum_columns.masked_column(&name.column)
    }

    /// A foreign key compares the numbers of members, and not their texts.
    fn number_linked_enums_alike(&mut self) {
        for group in linked_groups(&self.column_references()) {
            let mut merged = EnumColumn::default();
            for name in &group {
                if let Some(column) = self.masked_column(name) {
                    merged.merge(column);
                }
            }
            for name in group {
                if let Some(column) = self.masked_column(name) {
                    column.number_like(&merged);
                }
            }
        }
    }

    /// Whether closing lines or row counts prove that nothing is missing.
    #[must_use]
    pub fn is_proven_complete(&self) -> bool {
        self.archive
            .as_ref()
            .map_or(self.is_from_mariadb_dump, |it| it.is_proven_complete)
    }

    #[must_use]
    pub fn object(&self, database: &str, key: &ObjectKey) -> Option<&DumpedObject> {
        self.databases.get(database)?.objects.get(key)
    }
}

#[derive(Default)]
struct InventoryBuilder {
    inventory: DumpInventory,
    is_in_default_database: bool,
    /// The tables on which the dump has created a trigger so far, as `(database, table)`.
    tables_with_triggers: BTreeSet<(String, String)>,
    has_foreign_keys: bool,
    /// Whether a statement so far may have used a table that the dump had not created.
    may_need_existing_tables: bool,
    /// The tables that statements so far have read, as `(database, table)`.
    read_tables: BTreeSet<(String, String)>,
    disables_foreign_key_checks: bool,
}

impl InventoryBuilder {
    fn may_use_existing_table(&self, statement: &DumpStatement) -> bool {
        let has = |word| contains_token(statement, word);
        let is_existing = |table: &ObjectName| {
            let database = statement.database_of(table);
            let object = self
                .inventory
                .object(database, &ObjectKey::table(&table.name));
            is_user_database(database) && !object.is_some_and(|it| it.replaces_existing_object)
        };
        let needs_parent = || !self.disables_foreign_key_checks && has("REFERENCES");
        match &statement.meaning {
            StatementMeaning::ChangeRows { table, change } => {
                is_existing(table)
                    || *change == RowChange::Computed
                    || self.inventory.has_session_dependent_rows
            }
            StatementMeaning::AlterTable(table) => is_existing(table) || needs_parent(),
            StatementMeaning::Create(creation) => match creation.kind {
                ObjectKind::Table => has("SELECT") || has("LIKE") || needs_parent(),
                ObjectKind::View => has("FROM"),
                _ => creation.trigger_table.as_ref().is_some_and(is_existing),
            },
            StatementMeaning::Set(_) | StatementMeaning::Query => has("FROM"),
            StatementMeaning::Other => !is_builtin_database(&statement.database),
            _ => false,
        }
    }

    fn add_statement(&mut self, statement: DumpStatement) {
        self.may_need_existing_tables = self.may_need_existing_tables
            || self.inventory.depends_on_load_order
            || self.may_use_existing_table(&statement);
        self.read_tables.extend(find_read_tables(
            &statement,
            self.inventory.has_session_dependent_rows,
        ));
        self.inventory.reads_row_count |= (self.inventory.has_session_dependent_rows
            || !matches!(statement.meaning, StatementMeaning::ChangeRows { .. }))
            && reads_row_count(&statement);
        let largest = &mut self.inventory.largest_statement_bytes;
        *largest = statement.text.len().max(*largest);

        let mut follows_rows = false;
        match &statement.meaning {
            StatementMeaning::ChangeRows { table, change } => {
                return self.add_rows(&statement, table, *change);
            }
            StatementMeaning::Nothing
            | StatementMeaning::Use(_)
            | StatementMeaning::TransactionControl => return,
            StatementMeaning::Administration | StatementMeaning::AlterDatabase { .. } => {}
            StatementMeaning::Set(_) | StatementMeaning::Query => {
                self.add_session_statement(&statement);
            }
            StatementMeaning::CreateDatabase {
                name, or_replace, ..
            } => {
                if *or_replace {
                    self.drop_database(&statement, name);
                }
                if let Some(database) = self.database_entry(name) {
                    database.is_created = true;
                }
            }
            StatementMeaning::DropDatabase(name) => self.drop_database(&statement, name),
            StatementMeaning::Create(creation) => self.add_creation(&statement, creation),
            StatementMeaning::Drop { kind, names } => {
                for name in names {
                    self.add_drop(&statement, *kind, name);
                }
            }
            StatementMeaning::AlterTable(table) => {
                self.has_foreign_keys |= contains_token(&statement, "REFERENCES");
                if let Some(object) = self.object_entry(&statement, ObjectKind::Table, table) {
                    object.table_details.size.add_definition(&statement, table);
                    follows_rows = object.table_details.insert_bytes > 0;
                    object.table_details.is_altered_after_inserts |= follows_rows;
                    object.table_details.is_modified = true;
                    object.table_details.is_altered = true;
                    object.table_details.overrides_rows |= may_overwrite_rows(&statement);
                    object.table_details.is_truncated |= contains_token(&statement, "TRUNCATE");
                    // The rows must not be loaded in another engine than the file expects.
                    if contains_token(&statement, "ENGINE") {
                        object.table_details.has_primary_key = false;
                    }
                }
            }
            StatementMeaning::ChangeAccounts {
                accounts,
                is_creation,
            } => {
                let created = accounts.iter().filter(|_| *is_creation).cloned();
                let accounts =
                    created.map(|account| (account, DumpedAccountFormat::CreateStatement));
                self.inventory.accounts.extend(accounts);
            }
            StatementMeaning::LoadFile => {
                self.inventory
                    .first_load_data
                    .get_or_insert(statement.location.clone());
            }
            StatementMeaning::Other if is_user_database(&statement.database) => {
                if !self.is_in_default_database {
                    self.database_entry(&statement.database);
                }
                self.inventory.may_overwrite_any_table |= may_overwrite_rows(&statement);
                self.record_statement_with_unknown_target(&statement);
            }
            StatementMeaning::Other => return self.add_uses_from_server_database(&statement),
        }

        self.inventory
            .non_row_statements
            .push((statement, follows_rows));
    }

    fn add_uses_from_server_database(&mut self, statement: &DumpStatement) {
        let names = find_named_databases(statement).into_iter();
        for name in names.filter(|it| is_user_database(it)) {
            let first_use = self.inventory.uses_from_server_databases.entry(name);
            first_use.or_insert(statement.location.clone());
        }
    }

    fn add_session_statement(&mut self, statement: &DumpStatement) {
        let is_set = matches!(statement.meaning, StatementMeaning::Set(_));
        let stores_result =
            is_set || contains_token(statement, "INTO") || contains_token(statement, "@");
        self.inventory.depends_on_load_order |= stores_result
            && contains_token(statement, "FROM")
            && is_user_database(&statement.database);

        let mut tokens = statement.tokens();
        while tokens.skip_past(&["foreign_key_checks"]).is_some() {
            self.disables_foreign_key_checks |=
                tokens.consume_if_next(&["="]) && tokens.consume_if_one_of(&["0", "OFF"]);
        }
    }

    fn add_rows(&mut self, statement: &DumpStatement, table: &ObjectName, change: RowChange) {
        let database = statement.database_of(table);
        if database == "mysql" && change != RowChange::SwitchKeys {
            return self.add_system_rows(statement, table);
        }

        let is_view = self
            .inventory
            .databases
            .get(database)
            .is_some_and(|it| it.has_view(&table.name));
        let has_trigger = self
            .tables_with_triggers
            .contains(&(database.to_owned(), table.name.clone()));
        let Some(object) = self.object_entry(statement, ObjectKind::Table, table) else {
            return;
        };
        if change == RowChange::SwitchKeys {
            return;
        }

        object
            .table_details
            .size
            .add_rows(&statement.text[table.span.end..]);
        object.table_details.enum_columns.add_rows(statement, table);
        object.table_details.insert_bytes += statement.text.len() as u64;
        let largest = &mut object.table_details.largest_insert_bytes;
        *largest = (effective_size(statement) as u64).max(*largest);
        object.table_details.is_modified |= change != RowChange::Insert;
        object.table_details.is_written_as_view |= is_view;
        object.table_details.overrides_rows |= may_overwrite_rows(statement);
        let is_altered_after_rows = object.table_details.is_altered_after_inserts;
        self.inventory.depends_on_load_order |=
            has_trigger || is_altered_after_rows || change == RowChange::Computed;
        self.inventory.has_foreign_keys_before_inserts |= self.has_foreign_keys;
    }

    fn add_system_rows(&mut self, statement: &DumpStatement, table: &ObjectName) {
        let unquoted_value = |span: &std::ops::Range<usize>| {
            let token = Tokens::new(&statement.text[span.clone()], statement.quoting).last();
            token.as_ref().map(Token::unquoted)
        };
        let form = match table.name.as_str() {
            "global_priv" => DumpedAccountFormat::GlobalPrivRow,
            "user" => DumpedAccountFormat::LegacyUserTableRow,
            "proc" => {
                let mut databases = InsertedRows::new(statement, table)
                    .filter_map(|row| unquoted_value(row.first()?));
                self.inventory.has_routine_rows |= databases.any(|name| is_user_database(&name));
                return;
            }
            _ => return,
        };

        for row in InsertedRows::new(statement, table) {
            if let [host, user, ..] = &row[..]
                && let (Some(host), Some(user)) = (unquoted_value(host), unquoted_value(user))
            {
                self.inventory
                    .accounts
                    .entry(Account { user, host })
                    .or_insert(form);
            }
        }
    }

    fn add_creation(&mut self, statement: &DumpStatement, creation: &CreateStatement) {
        if let Some(table) = &creation.trigger_table {
            let database = statement.database_of(&creation.name).to_owned();
            self.tables_with_triggers
                .insert((database, table.name.clone()));
        }
        let is_read = self
            .read_tables
            .contains(&statement.table_name(&creation.name));
        let is_unread = !self.may_need_existing_tables;
        let Some(object) = self.object_entry(statement, creation.kind, &creation.name) else {
            return;
        };

        let is_repeated = object.table_details.insert_bytes > 0;
        object.is_read_before_replaced |=
            is_read && !object.replaces_existing_object && !creation.if_not_exists;
        object.replaces_existing_object |= !creation.if_not_exists;
        object.is_replaced_unread |= is_unread && !creation.if_not_exists;
        object.is_created = true;
        object.trigger_table = creation
            .trigger_table
            .as_ref()
            .map(|table| table.name.clone());

        match creation.kind {
            ObjectKind::Function => {
                object.needs_trust_function_creators =
                    needs_trust_function_creators(statement.tokens());
            }
            ObjectKind::Table => {
                object
                    .table_details
                    .size
                    .add_definition(statement, &creation.name);
                record_table_properties(statement, &mut object.table_details);
                self.has_foreign_keys |= contains_token(statement, "REFERENCES");
                self.inventory.depends_on_load_order |=
                    is_repeated || contains_token(statement, "SELECT");
            }
            _ => {}
        }
    }

    fn add_drop(&mut self, statement: &DumpStatement, kind: ObjectKind, name: &ObjectName) {
        let is_read = self.read_tables.contains(&statement.table_name(name));
        let is_unread = !self.may_need_existing_tables;
        if let Some(object) = self.object_entry(statement, kind, name) {
            object.is_replaced_unread |= is_unread;
            object.is_read_before_replaced |= is_read && !object.replaces_existing_object;
            object.replaces_existing_object = true;
            object.is_created = false;
            self.inventory.depends_on_load_order |= object.table_details.insert_bytes > 0;
        }
    }

    fn drop_database(&mut self, statement: &DumpStatement, name: &str) {
        let is_read = self.read_tables.iter().any(|it| it.0 == name);
        let Some(database) = self.database_entry(name) else {
            return;
        };
        let is_used = is_read || !database.objects.is_empty();
        database.is_used_before_drop |= is_used && !database.is_dropped;
        database.is_dropped = true;
        database.is_created = false;
        if is_used {
            self.record_statement_with_unknown_target(statement);
        }
    }

    fn record_statement_with_unknown_target(&mut self, statement: &DumpStatement) {
        self.inventory
            .first_statement_with_unknown_target
            .get_or_insert(statement.location.clone());
    }

    /// The entry for a user database, created if necessary. `None` if the database belongs to the
    /// server.
    fn database_entry(&mut self, name: &str) -> Option<&mut DumpedDatabase> {
        is_user_database(name).then(|| self.inventory.databases.entry(name.to_owned()).or_default())
    }

    fn object_entry(
        &mut self,
        statement: &DumpStatement,
        kind: ObjectKind,
        name: &ObjectName,
    ) -> Option<&mut DumpedObject> {
        self.inventory.uses_default_database |=
            self.is_in_default_database && name.database.is_none();
        let database = self.database_entry(statement.database_of(name))?;
        Some(
            database
                .objects
                .entry(ObjectKey::new(kind, &name.name))
                .or_default(),
        )
    }
}

/// Whether `statement` runs on into the next statement, because its delimiter is missing.
///
/// Only statements that a restore rewrites or skips are checked. The server never sees their
/// original text, so it cannot report the error.
fn lacks_delimiter(statement: &DumpStatement) -> bool {
    let is_rewritten = matches!(
        statement.meaning,
        StatementMeaning::Use(_)
            | StatementMeaning::TransactionControl
            | StatementMeaning::Administration
            | StatementMeaning::Query
            | StatementMeaning::CreateDatabase { .. }
            | StatementMeaning::DropDatabase(_)
            | StatementMeaning::Drop { .. }
            | StatementMeaning::ChangeRows {
                change: RowChange::SwitchKeys,
                ..
            }
    );
    if !is_rewritten {
        return false;
    }

    let mut tokens = statement.tokens();
    tokens.consume_if_next(&["SHOW"]);
    tokens.next();
    while tokens
        .skip_past(&["CREATE", "DROP", "ALTER", "INSERT"])
        .is_some()
    {
        // INSERT is a function, too.
        if !tokens.consume_if_next(&["("]) {
            return true;
        }
    }
    false
}

fn defines_default_from_sequence(statement: &DumpStatement) -> bool {
    const KEYWORDS: [&str; 5] = ["NEXTVAL", "LASTVAL", "CURRVAL", "NEXT", "PREVIOUS"];

    let defines_table = match &statement.meaning {
        StatementMeaning::Create(creation) => creation.kind == ObjectKind::Table,
        StatementMeaning::AlterTable(_) => true,
        _ => false,
    };
    defines_table && statement.tokens().skip_past(&KEYWORDS).is_some()
}

fn has_session_dependent_values(statement: &DumpStatement) -> bool {
    const KEYWORDS: [&str; 8] = [
        "@",
        "SELECT",
        "LAST_INSERT_ID",
        "ROW_COUNT",
        "NEXTVAL",
        "LASTVAL",
        "CURRVAL",
        "FOR",
    ];

    statement
        .tokens()
        .any(|it| (it.is_identifier() || it.bytes == b"@") && it.is_one_of(&KEYWORDS))
}

fn contains_token(statement: &DumpStatement, word: &str) -> bool {
    statement
        .tokens()
        .any(|token| token.is_keyword_or_symbol(word))
}

fn record_table_properties(creation: &DumpStatement, rows: &mut DumpedTableDetails) {
    rows.row_end_column = RowEndColumn::from_create_table(creation);
    rows.has_primary_key = contains_token(creation, "PRIMARY");
    rows.enum_columns = EnumColumns::from_create_table(creation);

    let mut tokens = creation.tokens();
    tokens.skip_past(&["("]);
    while tokens.skip_list_element().is_some() && tokens.consume_if_next(&[","]) {}
    if tokens.skip_past(&["ENGINE"]).is_some() {
        tokens.consume_if_next(&["="]);
        rows.engine = tokens.next().map(|name| name.unquoted().to_lowercase());
    }
}

/// Whether a function is declared neither `DETERMINISTIC` nor `NO SQL` nor `READS SQL DATA`.
fn needs_trust_function_creators(mut tokens: Tokens<'_>) -> bool {
    while let Some(word) = tokens.skip_past(&["NOT", "DETERMINISTIC", "NO", "READS", "BEGIN"]) {
        if word.is_keyword_or_symbol("NOT") {
            tokens.next();
        } else if word.is_keyword_or_symbol("DETERMINISTIC") || tokens.consume_if_next(&["SQL"]) {
            return false;
        } else if word.is_keyword_or_symbol("BEGIN") {
            break;
        }
    }
    true
}
