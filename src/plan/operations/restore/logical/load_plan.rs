//! Divides the load of a dump between sessions.

use std::collections::BTreeSet;

use diagnose::manifests::helper::memory::ClientProgram;
use sql::dump::inventory::{DumpInventory, ObjectKey};
use sql::dump::meaning::{ObjectKind, StatementMeaning};
use sql::dump::tokens::Token;

use crate::operations::restore::logical::scope::RestoreScope;

use super::foreign_keys::TableName;
use super::job::RestoreJob;
use super::rewrite::RestoreDestination;

/// The amount of rows that justifies one more session.
const BYTES_PER_SESSION: u64 = 8 << 20;
/// The number of tables that justifies one more session.
const TABLES_PER_SESSION: u64 = 100;
const MAX_PARALLEL_SESSIONS: u64 = 4;
/// A client, and the parsed rows of an ordinary statement.
const MEMORY_BYTES_PER_SESSION: u64 = 40 << 20;
/// How many copies of a statement the client and the server hold together.
const STATEMENT_COPIES: u64 = 9;
/// Below this size, InnoDB's bulk insert into an empty table costs more than it saves.
const MIN_BULK_INSERT_BYTES: u64 = 64 << 10;

/// The words with which the definition of a table refers to another table, or to a sequence.
const DEPENDENCY_KEYWORDS: [&str; 5] = ["REFERENCES", "LIKE", "UNION", "SEQUENCE", "CONNECTION"];

/// The part of a dump's statements that one SQL session runs during a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoadTask {
    /// The session runs all statements that create and fill the tables of the staging databases, in
    /// the order of the dump.
    AllInOrder,
    /// The session runs, for each staged table, the definitions that come before its rows in the
    /// dump.
    DefinitionsBeforeRows,
    /// Like [`Self::DefinitionsBeforeRows`], but without the independent tables.
    DependentDefinitions,
    /// The session creates one of `part_count` shares of the independent tables.
    IndependentTables { part_index: u64, part_count: u64 },
    /// The session inserts one share of the rows. The rows of the dump are split into `part_count`
    /// equal shares.
    Rows { part_index: u64, part_count: u64 },
    /// The session runs the definitions that come after the rows in the dump, such as indexes.
    DefinitionsAfterRows,
    /// The rows that the dump adds to existing tables. They are inserted in one transaction, which
    /// is left uncommitted.
    AppendToExistingTables,
    /// The session runs all selected statements directly on the live databases, in the order of the
    /// dump.
    InPlace,
}

impl LoadTask {
    /// Whether this task loads rows, and so must read the dump file. Other tasks need only
    /// [`DumpInventory::non_row_statements`].
    #[must_use]
    pub const fn reads_rows(self) -> bool {
        matches!(
            self,
            Self::AllInOrder | Self::Rows { .. } | Self::AppendToExistingTables | Self::InPlace
        )
    }

    pub(super) const fn destination(self) -> RestoreDestination {
        match self {
            Self::AppendToExistingTables | Self::InPlace => RestoreDestination::Live,
            _ => RestoreDestination::Staging,
        }
    }
}

/// What a server has left for the sessions of a load.
#[derive(Clone, Copy, Debug)]
pub struct LoadCapacity {
    pub free_connections: u32,
    /// `None` if the container shows no limit.
    pub free_memory_bytes: Option<u64>,
}

impl LoadCapacity {
    /// Applies the `max_user_connections` of an account that has `used` connections. Only a positive
    /// value is a limit.
    #[must_use]
    pub fn with_account_limit(mut self, limit: i64, used: u32) -> Self {
        if let Ok(limit @ 1..) = u32::try_from(limit) {
            self.free_connections = self.free_connections.min(limit.saturating_sub(used));
        }
        self
    }

    /// Half of the free connections are left to other clients.
    fn max_sessions(self, inventory: &DumpInventory) -> u64 {
        let session_bytes =
            MEMORY_BYTES_PER_SESSION + STATEMENT_COPIES * inventory.largest_statement_bytes as u64;
        let by_memory = self.free_memory_bytes.unwrap_or(u64::MAX) / session_bytes;
        by_memory
            .min(u64::from(self.free_connections / 2))
            .clamp(1, MAX_PARALLEL_SESSIONS)
    }
}

/// Returns the tasks that fill the staging databases, grouped into rounds. The tasks of one round
/// run in parallel. If the dump allows it, all tables are created before the first row is loaded.
#[must_use]
pub fn plan_staging_rounds(
    job: &RestoreJob,
    inventory: &DumpInventory,
    capacity: LoadCapacity,
) -> Vec<Vec<LoadTask>> {
    let max_sessions = capacity.max_sessions(inventory);
    let row_sessions = (job.bytes_to_stage(inventory) / BYTES_PER_SESSION).clamp(1, max_sessions);
    let table_count = find_independent_tables(job, inventory).len() as u64;
    let table_sessions = (table_count / TABLES_PER_SESSION).clamp(1, max_sessions);
    if inventory.depends_on_load_order || inventory.has_session_dependent_rows {
        return vec![vec![LoadTask::AllInOrder]];
    }

    let mut rounds = if table_sessions == 1 {
        vec![vec![LoadTask::DefinitionsBeforeRows]]
    } else {
        let tables = (0..table_sessions).map(|part_index| LoadTask::IndependentTables {
            part_index,
            part_count: table_sessions,
        });
        vec![vec![LoadTask::DependentDefinitions], tables.collect()]
    };
    let rows = (0..row_sessions).map(|part_index| LoadTask::Rows {
        part_index,
        part_count: row_sessions,
    });
    rounds.push(rows.collect());
    if (inventory.non_row_statements.iter()).any(|(_, follows_rows)| *follows_rows) {
        rounds.push(vec![LoadTask::DefinitionsAfterRows]);
    }
    rounds
}

/// Whether the dump is large enough for compression or for several sessions to pay off.
#[must_use]
pub fn is_large_load(job: &RestoreJob, inventory: &DumpInventory) -> bool {
    job.bytes_to_stage(inventory) >= BYTES_PER_SESSION
        || job.selected_objects(inventory).count() as u64 >= 2 * TABLES_PER_SESSION
}

/// Whether the dump has many tables, and the average one is too small for a bulk insert.
pub(super) fn has_many_small_tables(job: &RestoreJob, inventory: &DumpInventory) -> bool {
    let filled_tables = job
        .selected_objects(inventory)
        .filter(|it| it.table_details.insert_bytes > 0)
        .count() as u64;
    filled_tables >= TABLES_PER_SESSION
        && job.bytes_to_stage(inventory) < filled_tables * MIN_BULK_INSERT_BYTES
}

/// Finds the staged tables that can be created in any order, once all others exist: before the
/// rows, each has one definition, and no definition that may depend on a table has its name.
pub(super) fn find_independent_tables(
    job: &RestoreJob,
    inventory: &DumpInventory,
) -> BTreeSet<TableName> {
    let mut tables = BTreeSet::new();
    let mut dependent_names = BTreeSet::new();
    for (statement, follows_rows) in &inventory.non_row_statements {
        let is_dependent = match &statement.meaning {
            // A table inherits the character set that its database has at that moment.
            StatementMeaning::AlterDatabase { .. } => return BTreeSet::new(),
            StatementMeaning::Create(creation) if creation.kind == ObjectKind::Table => {
                !tables.insert(statement.table_name(&creation.name))
                    || statement.tokens().skip_past(&DEPENDENCY_KEYWORDS).is_some()
            }
            StatementMeaning::Drop { names, .. } => names
                .iter()
                .any(|it| tables.contains(&statement.table_name(it))),
            StatementMeaning::AlterTable(_) => !follows_rows,
            _ => false,
        };
        if is_dependent {
            let names = statement.tokens().filter(Token::is_identifier);
            dependent_names.extend(names.map(|it| it.unquoted().to_lowercase()));
        }
    }

    tables.retain(|(database, name)| {
        let database = job.scope.find_database(database);
        database.is_some_and(|it| it.replaces_object(&ObjectKey::table(name), inventory))
            && !dependent_names.contains(&name.to_lowercase())
    });
    tables
}

/// The sizes of what a restore loads.
pub fn load_program(scope: &RestoreScope, inventory: &DumpInventory) -> ClientProgram {
    let tables = || {
        scope
            .databases
            .iter()
            .flat_map(|it| it.selected_objects(inventory))
            .map(|(_, it)| &it.table_details)
    };
    ClientProgram::Load {
        largest_statement_bytes: tables()
            .map(|it| it.largest_insert_bytes)
            .max()
            .unwrap_or(0),
        total_bytes: tables().map(|it| it.insert_bytes).sum(),
    }
}
