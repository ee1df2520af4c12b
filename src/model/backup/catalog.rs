//! What a server reports about its tables and accounts before it is backed up.

use sql::quote::{quote_name, quote_qualified_name};
use std::fmt;

/// The database and name of a table, a view, a routine or an event.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QualifiedName {
    pub database: String,
    pub name: String,
}

impl QualifiedName {
    #[must_use]
    pub fn new(database: &str, name: &str) -> Self {
        Self {
            database: database.to_owned(),
            name: name.to_owned(),
        }
    }

    #[must_use]
    pub fn to_sql(&self) -> String {
        quote_qualified_name(&self.database, &self.name)
    }
}

impl fmt::Display for QualifiedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.database, self.name)
    }
}

/// The tables and events of the databases that are dumped.
#[derive(Clone, Debug, Default)]
pub struct DumpCatalog {
    /// Whether the type or default of a column has a `?`, which may stand for an emoji.
    pub has_question_marks: bool,
    pub tables: Vec<CatalogTable>,
    pub events: Vec<CatalogEvent>,
    /// Folders in the data directory whose names no database can have, such as a manual copy named
    /// `shop.bak`.
    pub non_database_folders: Vec<String>,
    /// Whether the server runs with `event_scheduler=DISABLED`. It then rejects every statement
    /// about events.
    pub is_event_scheduler_disabled: bool,
    /// Whether the history rows of system-versioned tables can be dumped. That requires a server
    /// and mariadb-dump of 10.11 or later.
    pub can_dump_row_history: bool,
}

#[derive(Clone, Debug)]
pub struct CatalogTable {
    pub name: QualifiedName,
    pub kind: TableKind,
    /// The storage engine. `None` for a view, or for a table that cannot be opened.
    pub engine: Option<String>,
    /// The table's columns. They are listed only if one of them is a [`ColumnKind::Float`];
    /// otherwise this is empty.
    pub columns: Vec<CatalogColumn>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableKind {
    Plain,
    /// A system-versioned table whose row history is kept by timestamp.
    VersionedByTime,
    VersionedByTransaction,
    /// A view whose table, column or function no longer exists.
    BrokenView,
    /// A MERGE table that lacks one of its parts. It has no rows of its own.
    BrokenMerge,
}

#[derive(Clone, Debug)]
pub struct CatalogColumn {
    pub name: String,
    pub kind: ColumnKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnKind {
    /// A stored `FLOAT` column without a scale. The server prints only six digits, but up to nine
    /// are needed to restore the exact value.
    Float,
    /// The explicitly declared `ROW START` column of a system-versioned table.
    RowStart,
    Other,
}

#[derive(Clone, Debug)]
pub struct CatalogEvent {
    pub name: QualifiedName,
    /// The event was created on another server, and does not run on this one.
    pub is_replicated: bool,
}

/// A user, or a role.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Grantee {
    pub user: String,
    /// The host part of a user; empty for a role.
    pub host: String,
}

impl Grantee {
    #[must_use]
    pub const fn is_role(&self) -> bool {
        self.host.is_empty()
    }

    #[must_use]
    pub fn to_sql(&self) -> String {
        if self.is_role() {
            quote_name(&self.user)
        } else {
            format!("{}@{}", quote_name(&self.user), quote_name(&self.host))
        }
    }
}

impl fmt::Display for Grantee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_role() {
            f.write_str(&self.user)
        } else {
            write!(f, "{}@{}", self.user, self.host)
        }
    }
}

/// One thing that is known about a user or role: that it exists, has access to something, is a
/// definer, or has a role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GranteeProperty {
    Exists,
    /// The grantee may read or write all databases.
    GlobalAccess,
    /// The grantee has privileges on the databases whose names match this `LIKE` pattern.
    DatabaseAccess(String),
    TableAccess(QualifiedName),
    RoutineAccess(QualifiedName),
    /// The grantee is the definer of a view, a routine, a trigger or an event in this database.
    DefinerInDatabase(String),
    HasRole(String),
}

/// The row count and checksum of a MyISAM or Aria table on one Galera member. Such a table may
/// differ between members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MyisamOrAriaTable {
    pub name: QualifiedName,
    pub row_count: u64,
    /// The table's checksum. `None` if the table is too large to be locked while one is computed.
    pub checksum: Option<String>,
}
