//! What one step passes to the next outside the journal.

use std::collections::{BTreeMap, BTreeSet};

use api::sql::connection::SqlConnection;
use api::sql::xml::SqlValue;
use model::names::Ordinal;
use plan::operations::restore::logical::foreign_keys::TableName;
use plan::operations::restore::logical::write_counts::WriteCounts;

/// What the save of a restore in place passes to its load. A resumed restore lacks it, and saves again.
#[derive(Default)]
pub struct SavedTables {
    /// `None` for a sequence, and for a table that the server cannot open or that stores no rows itself.
    pub checksums: BTreeMap<TableName, Option<Checksum>>,
    /// The session whose read lock has kept writers out since then.
    pub lock_holder: Option<SqlConnection>,
    /// The counts of the server before the save, plus those of the session that drops the tables.
    pub write_counts: Option<WriteCounts>,
    pub unshared: UnsharedTables,
}

/// What other Galera members have, and the saved one has not.
#[derive(Default)]
pub struct UnsharedTables {
    /// The tables that the saved member lacks.
    pub missing: BTreeSet<TableName>,
    /// The row counts and checksums of the tables in which a member has other rows.
    pub checksums: BTreeMap<Ordinal, BTreeMap<TableName, [String; 2]>>,
}

pub struct Checksum {
    pub query: String,
    pub result: Vec<Vec<SqlValue>>,
}
