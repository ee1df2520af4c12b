//! Follows which tables exist during a load in place, so that it drops none that a client creates.

use std::collections::{BTreeMap, BTreeSet};

use sql::dump::effects::may_overwrite_rows;
use sql::dump::inventory::{DumpInventory, ObjectKey};
use sql::dump::meaning::{CreateStatement, ObjectKind, ObjectName, RowChange, StatementMeaning};
use sql::dump::transaction::OpenTransaction;
use sql::dump::{DumpError, DumpLocation, DumpStatement, OutgoingStatement, with_utf8_charset};
use sql::quote::quote_string;

use crate::operations::restore::logical::foreign_keys::{TableName, quote_table};
use crate::operations::restore::logical::load_plan::LoadTask;
use crate::operations::restore::logical::rewrite::StatementRewrite;
use crate::operations::restore::logical::scope::RestoredDatabase;
use crate::operations::restore::logical::survey::{ExistingDatabaseObject, LiveDatabaseObjects};
use crate::operations::restore::logical::write_counts::{
    OTHER_WRITER_ERROR, WriteCounts, run_block_sql,
};

use super::LoadTaskTranslator;
use super::locks::{UNLOCK_SQL, uses_one_table};
use super::writer_guard::{Overwrite, WriterGuard};

/// It keeps clients from creating a table that they miss. For foreign keys, it is a missing table.
/// The type of its column makes even an `INSERT IGNORE` fail.
pub const PLACEHOLDER: &str = "(is_being_restored POINT CHECK (FALSE)) ENGINE = MyISAM";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TableState {
    /// If it exists, a client has created it.
    Absent,
    /// It is a placeholder that rejects rows, and keeps clients from creating it.
    Reserved,
    /// It is from before the load.
    Old,
    Loaded,
    /// It takes the place of a view, and rejects rows.
    StandIn,
    /// A statement that was not understood may have created it.
    Unknown,
}

/// What the databases contain at the current statement.
#[derive(Default)]
pub struct LiveObjects {
    states: BTreeMap<TableName, TableState>,
    /// The tables that may have another engine than InnoDB.
    without_rollback: BTreeSet<TableName>,
    /// Whether the dump has chosen a default engine other than InnoDB.
    has_other_default_engine: bool,
    /// Whether a `LOCK TABLES` of the dump is in force.
    pub(super) has_own_locks: bool,
    pub(super) has_sequences: bool,
    pub(super) transaction: OpenTransaction,
    /// Whether a statement that was not understood may have created tables.
    may_have_others: bool,
    /// The names of stored functions, in lower case. A query that calls one may change rows.
    functions: BTreeSet<String>,
    /// The views, and the tables with a trigger. An insert into one may change any rows.
    indirect_targets: BTreeSet<TableName>,
    /// The objects other than tables that the dump has created, each with its database there.
    created_programs: BTreeSet<(String, ObjectKey)>,
    /// The databases of the dump in which it has created something.
    begun_databases: BTreeSet<String>,
}

impl LiveObjects {
    pub fn add_database(
        &mut self,
        database: &RestoredDatabase,
        inventory: &DumpInventory,
        live: &LiveDatabaseObjects,
    ) {
        for (key, object) in live
            .iter()
            .filter(|it| !database.drops_program_first(it.0, inventory))
        {
            self.add(&database.name_on_cluster, key, object);
        }
    }

    fn add(&mut self, database: &str, key: &ObjectKey, object: &ExistingDatabaseObject) {
        if key.kind == ObjectKind::Table {
            let table = (database.to_owned(), key.name.clone());
            self.without_rollback
                .extend((!object.is_innodb).then(|| table.clone()));
            self.states.insert(table, TableState::Old);
            self.has_sequences |= object.is_sequence;
        } else if key.kind == ObjectKind::Function {
            self.functions.insert(key.name.clone());
        }
        let view = (key.kind == ObjectKind::View).then_some(&key.name);
        let target = view.or(object.trigger_table.as_ref());
        self.indirect_targets
            .extend(target.map(|it| (database.to_owned(), it.clone())));
    }

    /// Those of the `dropped` tables that are `reserved` have a placeholder.
    pub fn remove_tables(&mut self, dropped: &BTreeSet<TableName>, reserved: BTreeSet<TableName>) {
        self.states.retain(|it, _| !dropped.contains(it));
        self.without_rollback.retain(|it| !dropped.contains(it));
        self.states
            .extend(reserved.into_iter().map(|it| (it, TableState::Reserved)));
    }

    fn rename(&mut self, old: &TableName, new: TableName) {
        for set in [&mut self.without_rollback, &mut self.indirect_targets] {
            if set.remove(old) {
                set.insert(new.clone());
            }
        }
        let state = self.states.remove(old).unwrap_or(TableState::Unknown);
        self.states.insert(new, state);
    }

    pub(super) fn is_function_called_by(&self, statement: &DumpStatement) -> bool {
        // The name of a table may precede its columns.
        let start = match &statement.meaning {
            StatementMeaning::ChangeRows { table, .. } => table.span.end,
            _ => 0,
        };
        let mut previous = None;
        !self.functions.is_empty()
            && statement.tokens().any(|token| {
                previous.replace(token).is_some_and(|name| {
                    token.is_keyword_or_symbol("(")
                        && name.is_identifier()
                        && name.start >= start
                        && self.functions.contains(&name.unquoted().to_lowercase())
                })
            })
    }
}

impl LoadTaskTranslator {
    /// Prepares a load in place. If the `counts` of other sessions change, it overwrites no more rows.
    #[must_use]
    pub fn over(mut self, live: LiveObjects, counts: Option<WriteCounts>) -> Self {
        self.live = live;
        self.writer_guard = counts.map(WriterGuard::new);
        self
    }

    /// The first statement that can destroy a row which a client writes while it runs.
    pub fn find_unprotected_statement(
        mut self,
        statements: impl Iterator<Item = Result<DumpStatement, DumpError>>,
    ) -> Result<Option<DumpLocation>, DumpError> {
        for statement in statements {
            self.translate_in_place(&statement?);
        }
        Ok(self.writer_guard.and_then(|it| it.first_unprotected))
    }

    pub(super) fn translate_in_place(
        &mut self,
        statement: &DumpStatement,
    ) -> Vec<OutgoingStatement> {
        // Each table gets its own lock.
        if let StatementMeaning::Drop { kind, names } = &statement.meaning
            && names.len() > 1
        {
            let mut single = statement.clone();
            return Vec::from_iter(names.iter().flat_map(|name| {
                single.meaning = StatementMeaning::Drop {
                    kind: *kind,
                    names: vec![name.clone()],
                };
                self.translate_in_place(&single)
            }));
        }

        let translated = self.translate_statement(statement, false);
        if translated.is_empty() {
            return translated;
        }
        let overwrite = self.overwrite_by(statement);
        let protection = overwrite
            .map(|it| self.protection_of(statement, it))
            .unwrap_or_default();
        self.live.has_own_locks &= protection.lock.is_empty();
        self.follow(statement);
        let guard = self.writer_guard.as_mut();
        let mut script =
            guard.map_or_else(Vec::new, |it| it.before(statement, overwrite, protection));
        script.extend(translated);
        script
    }

    pub(super) fn live_name(
        &self,
        statement: &DumpStatement,
        name: &ObjectName,
    ) -> Option<TableName> {
        let database = self.job.scope.find_database(statement.database_of(name))?;
        Some((database.name_on_cluster.clone(), name.name.clone()))
    }

    pub(super) fn state_of(&self, statement: &DumpStatement, name: &ObjectName) -> TableState {
        let table = self.live_name(statement, name);
        match table.as_ref().map(|it| self.live.states.get(it)) {
            Some(Some(state)) => *state,
            Some(None) if self.live.may_have_others => TableState::Unknown,
            _ => TableState::Absent,
        }
    }

    /// Whether a `DROP` of the dump must be left out.
    pub(super) fn skips_drop(
        &self,
        statement: &DumpStatement,
        kind: ObjectKind,
        name: &ObjectName,
    ) -> bool {
        match kind {
            // A staging database begins empty, and the server syncs its DDL log even for a missing table.
            _ if self.task != LoadTask::InPlace => {
                kind == ObjectKind::Table
                    && !self.created_tables.contains(&statement.table_name(name))
            }
            ObjectKind::Table => matches!(
                self.state_of(statement, name),
                TableState::Absent | TableState::Reserved
            ),
            // It would revoke the grants on the routine, which `OR REPLACE` keeps.
            _ => {
                kind.is_routine()
                    && !self.has_created_program(statement, kind, name)
                    && self
                        .object_to_load(statement, kind, name)
                        .is_some_and(|it| it.is_created)
            }
        }
    }

    /// A client may have replaced a stand-in by a table of its own.
    pub(super) fn drop_stand_in(
        &self,
        statement: &DumpStatement,
        name: &ObjectName,
    ) -> Option<OutgoingStatement> {
        let table = self.live_name(statement, name)?;
        (self.state_of(statement, name) == TableState::StandIn).then(|| drop_if_empty(&table))
    }

    pub(super) fn has_created_program(
        &self,
        statement: &DumpStatement,
        kind: ObjectKind,
        name: &ObjectName,
    ) -> bool {
        self.live.created_programs.contains(&(
            statement.database_of(name).to_owned(),
            ObjectKey::new(kind, &name.name),
        ))
    }

    /// Whether a `DROP DATABASE` has more to do than what was done before the load.
    pub(super) fn must_drop_database(&self, source: &str) -> bool {
        let dumped = self.inventory.databases.get(source);
        self.live.begun_databases.contains(source)
            || self.live.may_have_others
            || dumped.is_some_and(|it| !it.is_created || it.is_used_before_drop)
    }

    /// With `IF NOT EXISTS`, only `--table` replaces it.
    fn replaces_old_table(&self, statement: &DumpStatement, creation: &CreateStatement) -> bool {
        let database = self
            .job
            .scope
            .find_database(statement.database_of(&creation.name));
        self.state_of(statement, &creation.name) == TableState::Old
            && (!creation.if_not_exists
                || database.is_some_and(|it| !it.selected_tables.is_empty()))
    }

    /// Whether `statement` creates an empty table, which the dump replaces by a view.
    fn creates_stand_in(&self, statement: &DumpStatement, name: &ObjectName) -> bool {
        let dumped = self.inventory.databases.get(statement.database_of(name));
        let table = self.object_to_load(statement, ObjectKind::Table, name);
        dumped.is_some_and(|it| it.has_view(&name.name))
            && table.is_some_and(|it| it.table_details.insert_bytes == 0)
            && statement.tokens().skip_past(&["SELECT", "LIKE"]).is_none()
    }

    pub(super) fn create_live_table(
        &self,
        statement: &DumpStatement,
        creation: &CreateStatement,
        mut rewrite: StatementRewrite<'_>,
    ) -> Vec<OutgoingStatement> {
        let name = &creation.name;
        // Rows that a client writes to it would be dropped with it.
        if self.creates_stand_in(statement, name)
            && let Some(opening) = statement.tokens().skip_past(&["("])
        {
            rewrite = rewrite.replace(opening.span(), "(CHECK (FALSE), ");
        }
        match (
            self.live_name(statement, name),
            self.state_of(statement, name),
        ) {
            // A client may have dropped or replaced the placeholder.
            (Some(table), TableState::Reserved) if uses_one_table(statement) => {
                let quoted = quote_table(&table);
                let mut script =
                    with_utf8_charset(format!("CREATE TABLE IF NOT EXISTS {quoted} {PLACEHOLDER}"));
                script.extend(with_utf8_charset(format!("LOCK TABLES {quoted} WRITE")));
                script.extend([
                    require_empty(&table, ""),
                    rewrite.with_or_replace_clause(creation).finish(),
                    UNLOCK_SQL.to_owned().into(),
                ]);
                script
            }
            (Some(table), TableState::Absent | TableState::Reserved | TableState::StandIn) => vec![
                drop_if_empty(&table),
                rewrite.without_conditions(&name.span).finish(),
            ],
            _ if self.replaces_old_table(statement, creation) => {
                vec![rewrite.with_or_replace_clause(creation).finish()]
            }
            _ => vec![rewrite.finish()],
        }
    }

    /// Whether a change of `table` may change others, through a trigger, a view or a function.
    pub(super) fn runs_program(&self, statement: &DumpStatement, table: &ObjectName) -> bool {
        self.live_name(statement, table)
            .is_some_and(|it| self.live.indirect_targets.contains(&it))
            || self.live.is_function_called_by(statement)
    }

    /// The pairs of a `RENAME TABLE`, if all names are certain.
    fn parse_renames(&self, statement: &DumpStatement) -> Option<Vec<(TableName, TableName)>> {
        let (mut tokens, mut pairs) = (statement.tokens(), Vec::new());
        let mut continues =
            !self.live.may_have_others && tokens.consume_if_next(&["RENAME", "TABLE"]);
        while continues {
            let old = ObjectName::parse(&mut tokens).filter(|_| tokens.consume_if_next(&["TO"]))?;
            let [old, new] = [old, ObjectName::parse(&mut tokens)?].map(|it| {
                let (database, name) = self.live_name(statement, &it)?;
                Some((database, statement.normalize_name(&name)))
            });
            pairs.push((old?, new?));
            continues = tokens.consume_if_next(&[","]);
        }
        (!pairs.is_empty()).then_some(pairs)
    }

    fn overwrite_by(&self, statement: &DumpStatement) -> Option<Overwrite> {
        let may_have_rows = |name| {
            !matches!(
                self.state_of(statement, name),
                TableState::Absent | TableState::StandIn | TableState::Reserved
            )
        };
        let destroys_rows = match &statement.meaning {
            StatementMeaning::ChangeRows { table, change } => {
                let is_unknown = self.state_of(statement, table) == TableState::Unknown;
                let runs_program =
                    *change != RowChange::SwitchKeys && self.runs_program(statement, table);
                let table = self.live_name(statement, table)?;
                let can_roll_back = if runs_program || is_unknown {
                    self.live.without_rollback.is_empty()
                } else {
                    !self.live.without_rollback.contains(&table)
                };
                return (runs_program || may_overwrite_rows(statement)).then_some(match change {
                    _ if !can_roll_back => Overwrite::AnyRows,
                    RowChange::Computed => Overwrite::ComputedRows,
                    _ => Overwrite::ListedRows,
                });
            }
            StatementMeaning::Drop {
                kind: ObjectKind::Table,
                names,
            } => names.iter().any(may_have_rows),
            StatementMeaning::Create(it) if it.kind == ObjectKind::Table => {
                it.or_replace && may_have_rows(&it.name) || self.replaces_old_table(statement, it)
            }
            StatementMeaning::DropDatabase(name)
            | StatementMeaning::CreateDatabase {
                name,
                or_replace: true,
                ..
            } => self.must_drop_database(name),
            StatementMeaning::AlterTable(name)
                if self.state_of(statement, name) == TableState::Old =>
            {
                true
            }
            StatementMeaning::Query | StatementMeaning::Set(_) | StatementMeaning::Other => {
                let may_overwrite =
                    may_overwrite_rows(statement) || self.live.is_function_called_by(statement);
                return may_overwrite.then(|| match Overwrite::of_unclassified(statement) {
                    Overwrite::AnyRows if self.live.without_rollback.is_empty() => {
                        Overwrite::ComputedRows
                    }
                    other => other,
                });
            }
            _ => may_overwrite_rows(statement),
        };
        destroys_rows.then_some(Overwrite::Irreversible)
    }

    fn follow(&mut self, statement: &DumpStatement) {
        self.live.transaction.follow(statement);
        let mentions = |words| statement.tokens().skip_past(words).is_some();
        match &statement.meaning {
            StatementMeaning::TransactionControl if !mentions(&["COMMIT"]) => {
                self.live.has_own_locks = mentions(&["LOCK"]);
            }
            StatementMeaning::Set(_) if mentions(&["default_storage_engine", "storage_engine"]) => {
                self.live.has_other_default_engine = !mentions(&["InnoDB", "'InnoDB'"]);
            }
            StatementMeaning::Create(creation) => {
                let database = statement.database_of(&creation.name);
                self.live.begun_databases.insert(database.to_owned());
                if creation.kind == ObjectKind::Table {
                    self.live.has_sequences |= mentions(&["SEQUENCE"]);
                    self.follow_creation(statement, creation);
                } else if let Some((live_database, _)) = self.live_name(statement, &creation.name) {
                    let key = ObjectKey::new(creation.kind, &creation.name.name);
                    let object = ExistingDatabaseObject {
                        trigger_table: creation.trigger_table.as_ref().map(|it| it.name.clone()),
                        ..ExistingDatabaseObject::default()
                    };
                    self.live.add(&live_database, &key, &object);
                    self.live
                        .created_programs
                        .insert((database.to_owned(), key));
                }
            }
            StatementMeaning::Drop {
                kind: ObjectKind::Table,
                names,
            } => {
                for name in names {
                    let table = self.live_name(statement, name);
                    self.live
                        .states
                        .extend(table.map(|it| (it, TableState::Absent)));
                }
            }
            StatementMeaning::AlterTable(name)
                if mentions(&["ENGINE"]) && !mentions(&["InnoDB"]) =>
            {
                let table = self.live_name(statement, name);
                self.live.without_rollback.extend(table);
            }
            StatementMeaning::Other if let Some(pairs) = self.parse_renames(statement) => {
                for (old, new) in pairs {
                    self.live.rename(&old, new);
                }
            }
            StatementMeaning::Other if !statement.tokens().consume_if_next(&["DO"]) => {
                self.live.may_have_others = true;
                self.live.states.retain(|_, it| *it != TableState::Absent);
            }
            _ => {}
        }
    }

    fn follow_creation(&mut self, statement: &DumpStatement, creation: &CreateStatement) {
        let name = &creation.name;
        let is_kept = creation.if_not_exists
            && matches!(
                self.state_of(statement, name),
                TableState::Old | TableState::Loaded
            )
            && !self.replaces_old_table(statement, creation);
        let Some(table) = self.live_name(statement, name).filter(|_| !is_kept) else {
            return;
        };
        self.live.indirect_targets.remove(&table);
        let object = self.object_to_load(statement, ObjectKind::Table, name);
        let is_innodb = match object.and_then(|it| it.table_details.engine.as_deref()) {
            Some(engine) => engine == "innodb",
            None if statement.tokens().skip_past(&["LIKE"]).is_some()
                && !self.live.without_rollback.is_empty() =>
            {
                false
            }
            None => self.job.defaults_to_innodb && !self.live.has_other_default_engine,
        };
        if is_innodb || self.creates_stand_in(statement, name) {
            self.live.without_rollback.remove(&table);
        } else {
            self.live.without_rollback.insert(table.clone());
        }
        let state = if self.creates_stand_in(statement, name) {
            TableState::StandIn
        } else {
            TableState::Loaded
        };
        self.live.states.insert(table, state);
    }
}

/// Applications create the tables that they miss. This drops such a table, and fails if it has rows.
/// The constraint rejects a row that arrives in between.
fn drop_if_empty(table: &TableName) -> OutgoingStatement {
    let name = quote_table(table);
    let drop = format!(
        "ALTER TABLE {name} ADD CONSTRAINT no_client_has_filled_it CHECK (FALSE), \
         ALGORITHM = COPY, LOCK = EXCLUSIVE; DROP TABLE {name};"
    );
    require_empty(table, &drop)
}

/// Fails if `table` has rows, and runs the statements `then` if it exists and has none.
fn require_empty(table: &TableName, then: &str) -> OutgoingStatement {
    let (database, name) = (quote_string(&table.0), quote_string(&table.1));
    let table = quote_table(table);
    let message = quote_string(&format!(
        "a client has created and filled {table} during the load: stop that client"
    ));
    run_block_sql(&format!(
        "IF EXISTS (SELECT 1 FROM information_schema.TABLES \
         WHERE TABLE_SCHEMA = {database} AND TABLE_NAME = {name} AND \
         TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED')) THEN \
         IF EXISTS (SELECT 1 FROM {table}) THEN \
         SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = {OTHER_WRITER_ERROR}, MESSAGE_TEXT = {message}; END IF; \
         {then} END IF"
    ))
    .into()
}
