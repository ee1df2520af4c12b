//! What a dump contains and does, known after one pass and before anything is changed.
//!
//! Memory grows with the number of definitions, not with the number of rows.

use std::collections::BTreeMap;

use crate::statement::database_name::{
    SCRATCH_DATABASE_PREFIX, is_builtin_database, is_database_name,
};

use super::archive::ArchiveSummary;
use super::enum_columns::EnumColumns;
use super::foreign_text::SkippedNotices;
use super::meaning::{Account, ObjectKind, StatementMeaning};
use super::references::{ColumnReference, find_references};
use super::table_size::TableSize;
use super::versioning::RowEndColumn;
use super::{DumpLocation, DumpStatement};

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
    /// See [`super::large_values::effective_size`].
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
    pub(super) is_altered_after_inserts: bool,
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
    /// The statements that may change any database.
    pub fn unclassified_statements(&self) -> impl Iterator<Item = &DumpStatement> {
        let statements = self.non_row_statements.iter().map(|it| &it.0);
        statements.filter(|it| it.meaning == StatementMeaning::Other)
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
