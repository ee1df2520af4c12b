//! Builds the inventory of a dump, statement by statement.

use std::collections::BTreeSet;

use crate::statement::database_name::is_builtin_database;

use super::effects::{find_named_databases, find_read_tables, may_overwrite_rows, reads_row_count};
use super::enum_columns::{EnumColumn, EnumColumns};
use super::foreign_text::ensure_is_sql;
use super::inventory::{
    DumpInventory, DumpedAccountFormat, DumpedDatabase, DumpedObject, DumpedTableDetails,
    ObjectKey, is_user_database,
};
use super::large_values::effective_size;
use super::meaning::{
    Account, CreateStatement, ObjectKind, ObjectName, RowChange, StatementMeaning,
};
use super::references::{ColumnName, linked_groups};
use super::tokens::{Token, Tokens};
use super::transaction::OpenTransaction;
use super::values::InsertedRows;
use super::versioning::RowEndColumn;
use super::{DumpError, DumpReader, DumpStatement};

/// The names of the built-in accounts that every server creates for its own use.
const INTERNAL_USERS: [&str; 6] = [
    "",
    "mariadb.sys",
    "mysql.sys",
    "mysql.session",
    "mysql.infoschema",
    "mariadb_dump_import_role",
];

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
}

#[derive(Default)]
struct InventoryBuilder {
    inventory: DumpInventory,
    is_in_default_database: bool,
    /// The tables on which the dump has created a trigger so far, as `(database, table)`. The table
    /// is in lower case, because a trigger may spell it differently.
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
        let has = |word| statement.contains_token(word);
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

    /// Whether the statement is `ALTER TABLE t AUTO_INCREMENT=N`, for an empty table of the dump.
    fn only_sets_counter(&self, statement: &DumpStatement, table: &ObjectName) -> bool {
        let mut clauses = Tokens::new(&statement.text[table.span.end..], statement.quoting);
        let key = ObjectKey::table(&table.name);
        let object = self.inventory.object(statement.database_of(table), &key);
        clauses.consume_if_next(&["AUTO_INCREMENT", "="])
            && clauses.count() == 1
            && object
                .is_some_and(|it| it.replaces_existing_object && it.table_details.insert_bytes == 0)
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
            StatementMeaning::AlterTable(table) if self.only_sets_counter(&statement, table) => {}
            StatementMeaning::AlterTable(table) => {
                self.has_foreign_keys |= statement.contains_token("REFERENCES");
                if let Some(object) = self.object_entry(&statement, ObjectKind::Table, table) {
                    object.table_details.size.add_definition(&statement, table);
                    follows_rows = object.table_details.insert_bytes > 0;
                    object.table_details.is_altered_after_inserts |= follows_rows;
                    object.table_details.is_modified = true;
                    object.table_details.is_altered = true;
                    object.table_details.overrides_rows |= may_overwrite_rows(&statement);
                    object.table_details.is_truncated |= statement.contains_token("TRUNCATE");
                    // The rows must not be loaded in another engine than the file expects.
                    if statement.contains_token("ENGINE") {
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
            is_set || statement.contains_token("INTO") || statement.contains_token("@");
        self.inventory.depends_on_load_order |= stores_result
            && statement.contains_token("FROM")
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
            .contains(&(database.to_owned(), table.name.to_lowercase()));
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
                .insert((database, table.name.to_lowercase()));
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
                self.has_foreign_keys |= statement.contains_token("REFERENCES");
                self.inventory.depends_on_load_order |=
                    is_repeated || statement.contains_token("SELECT");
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

fn record_table_properties(creation: &DumpStatement, rows: &mut DumpedTableDetails) {
    rows.row_end_column = RowEndColumn::from_create_table(creation);
    rows.has_primary_key = creation.contains_token("PRIMARY");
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
