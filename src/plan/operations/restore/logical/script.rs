//! The statements that load the tables of a dump.

mod databases;
mod in_place;
mod locks;
mod rows;
mod writer_guard;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql::dump::inventory::{
    DumpInventory, DumpedObject, ObjectKey, ROUTINE_AND_ACCOUNT_TABLES, is_user_database,
};
use sql::dump::meaning::{CreateStatement, ObjectKind, ObjectName, StatementMeaning};
use sql::dump::{DumpError, DumpStatement, OutgoingStatement, with_utf8_charset};
use sql::quote::quote_qualified_name;

pub use self::in_place::{LiveObjects, PLACEHOLDER};
use self::writer_guard::WriterGuard;
use super::foreign_keys::TableName;
use super::idle_settings::IdleSettingsFilter;
use super::inert_copy::edits_to_detach;
use super::job::RestoreJob;
use super::load_plan::{LoadTask, find_independent_tables, has_many_small_tables};
use super::rewrite::{DatabaseNameMap, RestoreDestination, StatementRewrite, use_database};

/// The session settings for loading a dump. Strict mode is off, because it may reject old table
/// definitions. The lock timeout is shortened, so that a client cannot block the load for a day.
/// Backslash escapes are enabled, because the dump parser assumes them.
pub(super) const LOAD_SESSION_SETUP_SQL: &str = "SET SESSION innodb_strict_mode = OFF, lock_wait_timeout = 60, \
    sql_mode = REPLACE(@@sql_mode, 'NO_BACKSLASH_ESCAPES', SPACE(0))";

/// How many bytes are loaded per transaction. This avoids a flush for every
/// row, and stays far below the size limit of a Galera write set.
const BYTES_PER_TRANSACTION: usize = 8 << 20;

/// Selects and rewrites the statements of a dump for one loading session.
pub struct LoadTaskTranslator {
    job: RestoreJob,
    inventory: Arc<DumpInventory>,
    task: LoadTask,
    /// The database of the last `USE` that was sent.
    current_database: Option<String>,
    /// The databases, by their names in the dump, that it has dropped and not yet created again.
    dropped_databases: BTreeSet<String>,
    created_databases: BTreeSet<String>,
    created_tables: BTreeSet<TableName>,
    live: LiveObjects,
    writer_guard: Option<WriterGuard>,
    /// The position of each table that [`LoadTask::IndependentTables`] creates.
    independent_tables: BTreeMap<TableName, u64>,
    /// Whether the dump may not turn `unique_checks` off, which would start bulk inserts.
    keeps_unique_checks: bool,
    idle_settings: IdleSettingsFilter,
    uncommitted_bytes: usize,
    uncommitted_tables: BTreeSet<TableName>,
    total_bytes_to_stage: u64,
    row_bytes_seen: u64,
    /// For each table whose rows cannot be split between parallel sessions, the index of the
    /// session that loads them. The key is the database and table name.
    session_index_by_table: BTreeMap<(String, String), u64>,
    /// Whether this session has one of these tables.
    has_whole_table: bool,
}

impl LoadTaskTranslator {
    #[must_use]
    pub fn new(job: &RestoreJob, inventory: &Arc<DumpInventory>, task: LoadTask) -> Self {
        let independent_tables = match task {
            LoadTask::DependentDefinitions | LoadTask::IndependentTables { .. } => {
                find_independent_tables(job, inventory)
            }
            _ => BTreeSet::new(),
        };
        Self {
            total_bytes_to_stage: job.bytes_to_stage(inventory),
            job: job.clone(),
            inventory: Arc::clone(inventory),
            task,
            current_database: None,
            dropped_databases: BTreeSet::new(),
            created_databases: BTreeSet::new(),
            created_tables: BTreeSet::new(),
            live: LiveObjects::default(),
            writer_guard: None,
            independent_tables: independent_tables.into_iter().zip(0..).collect(),
            keeps_unique_checks: has_many_small_tables(job, inventory),
            idle_settings: IdleSettingsFilter::default(),
            uncommitted_bytes: 0,
            uncommitted_tables: BTreeSet::new(),
            row_bytes_seen: 0,
            session_index_by_table: BTreeMap::new(),
            has_whole_table: false,
        }
    }

    /// Selects and rewrites the statements of a dump that this session runs.
    pub fn translate_file(
        mut self,
        statements: impl Iterator<Item = Result<DumpStatement, DumpError>>,
    ) -> impl Iterator<Item = Result<OutgoingStatement, DumpError>> {
        let opening = self.opening_statements();
        let closing = self.closing_statement();
        let statements_and_end = statements.map(Some).chain([None]);
        let translated = statements_and_end.map_while(move |statement| {
            let script = match statement {
                _ if self.has_passed_own_rows() => return None,
                Some(Err(error)) => return Some(vec![Err(error)]),
                Some(Ok(it)) if self.task == LoadTask::InPlace => self.translate_in_place(&it),
                Some(Ok(it)) => self.translate_statement(&it, false),
                None => self.writer_guard.as_mut()?.finish(),
            };
            Some(
                self.idle_settings
                    .filter(script)
                    .into_iter()
                    .map(Ok)
                    .collect(),
            )
        });

        opening
            .into_iter()
            .map(Ok)
            .chain(translated.flatten())
            .chain(closing.map(Ok))
    }

    /// Returns the statements for a session that loads only definitions, without reading the dump
    /// file.
    #[must_use]
    pub fn translate_definitions(mut self) -> Vec<OutgoingStatement> {
        let mut script = self.opening_statements();
        for (statement, follows_rows) in &Arc::clone(&self.inventory).non_row_statements {
            script.extend(self.translate_statement(statement, *follows_rows));
        }
        if let Some(commit) = self.closing_statement() {
            script.push(commit);
        }
        self.idle_settings.filter(script)
    }

    fn opening_statements(&self) -> Vec<OutgoingStatement> {
        let mut script = vec![OutgoingStatement::from(LOAD_SESSION_SETUP_SQL.to_owned())];
        let settings = self.disabled_session_variables().iter();
        script.extend(
            settings.map(|name| OutgoingStatement::from(format!("SET SESSION {name} = 0"))),
        );
        script
    }

    fn closing_statement(&self) -> Option<OutgoingStatement> {
        (self.task != LoadTask::AppendToExistingTables).then(|| "COMMIT".to_owned().into())
    }

    /// Returns the session variables that are kept at 0, whatever the dump sets.
    fn disabled_session_variables(&self) -> &'static [&'static str] {
        match self.task {
            LoadTask::InPlace => &[],
            _ if self.task == LoadTask::AppendToExistingTables
                || self.inventory.depends_on_load_order =>
            {
                &["autocommit"]
            }
            // A row may arrive before the one that it refers to.
            _ => &["autocommit", "foreign_key_checks"],
        }
    }

    fn database_name_map(&self) -> DatabaseNameMap<'_> {
        DatabaseNameMap {
            scope: &self.job.scope,
            inventory: &self.inventory,
            destination: self.task.destination(),
        }
    }

    fn translate_statement(
        &mut self,
        statement: &DumpStatement,
        follows_rows: bool,
    ) -> Vec<OutgoingStatement> {
        let runs_definitions = match self.task {
            LoadTask::AllInOrder | LoadTask::InPlace => true,
            LoadTask::DefinitionsBeforeRows => !follows_rows,
            LoadTask::DependentDefinitions => {
                !follows_rows && self.independent_table_position(statement).is_none()
            }
            LoadTask::IndependentTables {
                part_index,
                part_count,
            } => self
                .independent_table_position(statement)
                .is_some_and(|position| position % part_count == part_index),
            LoadTask::DefinitionsAfterRows => follows_rows,
            LoadTask::Rows { .. } | LoadTask::AppendToExistingTables => false,
        };

        let translated = match &statement.meaning {
            StatementMeaning::Set(assignments) => {
                let mut fixed_variables = self.disabled_session_variables().to_vec();
                fixed_variables.extend(self.keeps_unique_checks.then_some("unique_checks"));
                let rewrite = StatementRewrite::new(statement)
                    .neutralise_server_settings(assignments, &fixed_variables);
                vec![
                    rewrite
                        .map_database_names(self.database_name_map())
                        .finish(),
                ]
            }
            StatementMeaning::ChangeRows { table, change } => {
                self.translate_rows(statement, table, *change)
            }
            _ if !runs_definitions => return Vec::new(),
            StatementMeaning::CreateDatabase { .. }
            | StatementMeaning::AlterDatabase { .. }
            | StatementMeaning::DropDatabase(_) => {
                return self.translate_database_statement(statement);
            }
            StatementMeaning::Create(creation) => {
                if creation.kind == ObjectKind::Table {
                    self.created_tables
                        .insert(statement.table_name(&creation.name));
                }
                self.translate_create_statement(statement, creation)
            }
            StatementMeaning::Drop { kind, names } => names
                .iter()
                .flat_map(|name| self.translate_drop(statement, *kind, name))
                .collect(),
            StatementMeaning::AlterTable(table)
                if self
                    .object_to_load(statement, ObjectKind::Table, table)
                    .is_some() =>
            {
                vec![self.rewrite_table(statement, table).finish()]
            }
            StatementMeaning::TransactionControl
                if self.task == LoadTask::InPlace && self.job.scope.is_whole_dump =>
            {
                // The dump may lock system tables.
                if is_user_database(&statement.database) {
                    vec![StatementRewrite::new(statement).finish()]
                } else {
                    Vec::new()
                }
            }
            StatementMeaning::Query | StatementMeaning::Other
                if self.runs_unclassified_statement(statement) =>
            {
                vec![
                    StatementRewrite::new(statement)
                        .map_database_names(self.database_name_map())
                        .finish(),
                ]
            }
            _ => Vec::new(),
        };

        let is_session_setting = matches!(statement.meaning, StatementMeaning::Set(_))
            && !statement.tokens().any(|it| it.is_keyword_or_symbol("FROM"));
        if translated.is_empty() || is_session_setting {
            return translated;
        }

        let mut script = self.switch_database(statement);
        script.extend(translated);
        script
    }

    /// If `statement` creates an independent table, its position among them.
    fn independent_table_position(&self, statement: &DumpStatement) -> Option<u64> {
        match &statement.meaning {
            StatementMeaning::Create(creation) if creation.kind == ObjectKind::Table => {
                let table = statement.table_name(&creation.name);
                self.independent_tables.get(&table).copied()
            }
            _ => None,
        }
    }

    /// Whether this session runs `statement`, which names no object.
    fn runs_unclassified_statement(&self, statement: &DumpStatement) -> bool {
        self.job.scope.runs_unclassified_in(&statement.database)
            && (self.task == LoadTask::InPlace || self.inventory.depends_on_load_order)
    }

    fn switch_database(&mut self, statement: &DumpStatement) -> Vec<OutgoingStatement> {
        let source = self.job.scope.default_database_in_dump(&statement.database);
        if source != &*statement.database && self.dropped_databases.contains(source) {
            return Vec::new();
        }
        let wanted = match self.database_name_map().map_database(source) {
            None if self.task.destination() == RestoreDestination::Staging => {
                Some(self.job.scope.control_database.clone())
            }
            wanted => wanted,
        };
        match wanted {
            Some(database) if self.current_database.as_ref() != Some(&database) => {
                use_database(self.current_database.insert(database))
            }
            _ => Vec::new(),
        }
    }

    /// Returns the dump's inventory entry for an object, or `None` if this session does not create
    /// or fill that object.
    fn object_to_load(
        &self,
        statement: &DumpStatement,
        kind: ObjectKind,
        name: &ObjectName,
    ) -> Option<&DumpedObject> {
        let source = statement.database_of(name);
        let database = self.job.scope.find_database(source)?;
        let key = ObjectKey::new(kind, &name.name);
        let object = self.inventory.object(source, &key)?;

        let is_loaded = match self.task {
            LoadTask::InPlace => database.is_selected(&key, object),
            LoadTask::AppendToExistingTables => database.kept_objects.contains(&key),
            _ if !database.replaces_object(&key, &self.inventory) => false,
            _ => match kind {
                ObjectKind::Table => !database.is_view_placeholder(&key, &self.inventory),
                ObjectKind::View | ObjectKind::Event => false,
                // Rows may fire a trigger, which may call a routine.
                _ => {
                    let trigger_table = object.trigger_table.as_deref().map(ObjectKey::table);
                    self.inventory.depends_on_load_order
                        && trigger_table
                            .is_none_or(|it| database.replaces_object(&it, &self.inventory))
                }
            },
        };
        is_loaded.then_some(object)
    }

    /// Whether `table` is a system table of the dump that is copied into the temporary database
    /// that holds the restore's state.
    fn is_staged_system_table(&self, statement: &DumpStatement, table: &ObjectName) -> bool {
        self.job.copies_system_tables
            && self.task != LoadTask::AppendToExistingTables
            && statement.database_of(table) == "mysql"
            && ROUTINE_AND_ACCOUNT_TABLES.contains(&table.name.as_str())
    }

    fn rewrite_system_table(
        &self,
        statement: &DumpStatement,
        table: &ObjectName,
    ) -> OutgoingStatement {
        let name = quote_qualified_name(&self.job.scope.control_database, &table.name);
        StatementRewrite::new(statement)
            .replace(table.span.clone(), name)
            .finish()
    }

    fn rewrite_table<'a>(
        &self,
        statement: &'a DumpStatement,
        table: &ObjectName,
    ) -> StatementRewrite<'a> {
        let mut rewrite =
            StatementRewrite::new(statement).map_database_names(self.database_name_map());
        if let Some(database) = self.job.scope.find_database(statement.database_of(table)) {
            for (span, text) in edits_to_detach(statement, table, database, &self.inventory) {
                rewrite = rewrite.replace(span, text);
            }
        }
        match self.task.destination() {
            RestoreDestination::Staging => {
                rewrite.qualify_references_to_live_objects(table, self.database_name_map())
            }
            RestoreDestination::Live => rewrite,
        }
    }

    fn translate_create_statement(
        &self,
        statement: &DumpStatement,
        creation: &CreateStatement,
    ) -> Vec<OutgoingStatement> {
        if creation.kind == ObjectKind::Table
            && self.is_staged_system_table(statement, &creation.name)
        {
            return vec![self.rewrite_system_table(statement, &creation.name)];
        }
        let Some(object) = self.object_to_load(statement, creation.kind, &creation.name) else {
            return Vec::new();
        };

        let rewrite = match (creation.kind, self.task.destination()) {
            (ObjectKind::Table, _) => {
                let mut rewrite = self.rewrite_table(statement, &creation.name);
                for (at, member) in object.table_details.enum_columns.additions(statement) {
                    rewrite = rewrite.replace(at..at, member);
                }
                if self.task == LoadTask::InPlace {
                    return self.create_live_table(statement, creation, rewrite);
                }
                rewrite
            }
            (_, RestoreDestination::Staging) => StatementRewrite::new(statement)
                .map_database_names(self.database_name_map())
                .remove_definer(creation),
            (_, RestoreDestination::Live) => {
                StatementRewrite::new(statement).map_database_names(self.database_name_map())
            }
        };

        let database = self
            .job
            .scope
            .find_database(statement.database_of(&creation.name));
        let rewrite =
            if creation.kind == ObjectKind::Event && database.is_some_and(|it| it.is_copy()) {
                rewrite.disable_event(creation)
            } else {
                rewrite
            };
        let key = ObjectKey::new(creation.kind, &creation.name.name);
        let replaces_live = self.task == LoadTask::InPlace
            && !(creation.if_not_exists
                && self.has_created_program(statement, creation.kind, &creation.name))
            && database.is_some_and(|it| !it.kept_objects.contains(&key));

        // The server would store `OR REPLACE` as a part of a trigger's definition.
        match creation.kind {
            _ if !replaces_live => vec![rewrite.finish()],
            ObjectKind::Trigger => {
                let mut script = self.translate_drop(statement, creation.kind, &creation.name);
                script.push(rewrite.finish());
                script
            }
            _ => vec![rewrite.with_or_replace_clause(creation).finish()],
        }
    }

    fn translate_drop(
        &self,
        statement: &DumpStatement,
        kind: ObjectKind,
        name: &ObjectName,
    ) -> Vec<OutgoingStatement> {
        if self.skips_drop(statement, kind, name) {
            return Vec::new();
        }
        if kind == ObjectKind::Table
            && let Some(drop) = self.drop_stand_in(statement, name)
        {
            return vec![drop];
        }

        let database = self.object_to_load(statement, kind, name).and_then(|_| {
            self.database_name_map()
                .map_database(statement.database_of(name))
        });
        let Some(database) = database else {
            return Vec::new();
        };

        let mut script = with_utf8_charset(format!(
            "DROP {} IF EXISTS {}",
            kind.keyword(),
            quote_qualified_name(&database, &name.name)
        ));
        for sql in &mut script {
            sql.location = Some(statement.location.clone());
        }
        script
    }
}
