//! The script that swaps tables while clients use them.
//!
//! One `RENAME TABLE` decides between old and new. The script may end after any statement, and no
//! client can then write to a table that lacks a trigger or a foreign key:
//!
//! * A table with triggers cannot move to another database. So it waits for the swap in the live
//!   database under an alias, with copies of its triggers, and it leaves by way of an alias too.
//! * A foreign key follows its parent when that is renamed. So a child that stays gets a second key,
//!   to the arriving parent, and loses the first one after the swap.
//! * A trigger cannot be renamed. While the copies are replaced, the table is locked, and guard
//!   triggers reject the writes that the lock does not stop.
//!
//! On Galera, the tables are [hidden](hiding) instead, and need no copies, locks or guards.
//!
//! Each script is planned from what the server has, so it also completes an interrupted one.

mod change;
pub mod hiding;

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest as _, Sha256};

use sql::dump::OutgoingStatement;
use sql::dump::inventory::ObjectKey;
use sql::dump::meaning::ObjectKind;
use sql::dump::tokens::decode_text;
use sql::quote::{quote_name, quote_qualified_name, quote_string, to_hex};

use super::catalog::{Renames, SequenceDefault, SwapCatalog};
use super::foreign_keys::{ForeignKey, TableName, quote_table};
use super::job::RestoreJob;
use super::scope::RestoreScope;
use super::survey::ExistingDatabaseObject;
use super::swap::{
    DatabaseSwapRecord, RestoreProgressMarker, StoredProgram, SwapDirection,
    replace_temporary_names_in_sql,
};
use super::triggers::{ROW_EVENTS, TriggerScript};
use change::{Change, indivisible_statement};

/// The table of the control database with the own names of foreign keys that have a temporary one.
pub const KEY_NAMES_TABLE: &str = "key_names";

/// Clients queue behind a statement that waits for a lock, so it waits only briefly. `wait_timeout`
/// frees the locks of a script whose rest never arrives.
const SESSION_SETUP_SQL: &str = "SET SESSION sql_mode = 0, character_set_client = utf8mb4, \
    collation_connection = utf8mb4_general_ci, autocommit = 1, foreign_key_checks = 0, \
    lock_wait_timeout = 1, innodb_lock_wait_timeout = 1, wait_timeout = 10, max_statement_time = 0, \
    innodb_strict_mode = OFF, system_versioning_alter_history = KEEP";

/// Applications retry after error 1205, and expect that only the statement was rolled back.
const GUARD_BODY_SQL: &str = "SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1205, MESSAGE_TEXT = \
    'kubectl mariadb restore is replacing the triggers of this table; try restarting transaction'";

const ER_NO_SUCH_TABLE: u32 = 1146;
/// Some versions refuse `GET_LOCK` with this error on Galera.
pub const ER_NOT_SUPPORTED_YET: u32 = 1235;

/// A script under construction.
pub struct SwapScript<'a> {
    scope: &'a RestoreScope,
    records: &'a [DatabaseSwapRecord],
    before: SwapCatalog,
    /// What the server has after the statements so far.
    catalog: SwapCatalog,
    /// The statements that run first, while the session has the settings that a dump begins with.
    pub preparation: Vec<OutgoingStatement>,
    changes: Vec<Change>,
    /// The statements that run when no table is hidden any more.
    epilogue: Vec<OutgoingStatement>,
    /// The tables that change in a way that is unsafe beside writers on Galera.
    altered_tables: BTreeSet<TableName>,
    /// The tables and views that the statements lock exclusively.
    pub locked_tables: BTreeSet<TableName>,
}

/// Derives a name that is the same in every attempt, and fits however long `name` is.
fn temporary_name(prefix: &str, name: &str) -> String {
    let digest = Sha256::digest(name.as_bytes());
    let hex = to_hex(&digest[..6]);
    format!("{prefix}{hex}")
}

fn ignoring_error(code: u32, statement: &str) -> String {
    format!("BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR {code} BEGIN END; {statement}; END")
}

/// Takes the user lock by which other sessions find that of a script.
#[must_use]
pub fn script_lock_statement(scope: &RestoreScope) -> String {
    let name = quote_string(&scope.control_database);
    ignoring_error(ER_NOT_SUPPORTED_YET, &format!("DO GET_LOCK({name}, 10)"))
}

/// Returns a statement that changes nothing, and fails unless it can lock all `tables` exclusively.
#[must_use]
pub fn lock_probe_statement(tables: &BTreeSet<TableName>) -> String {
    let clauses: String = tables
        .iter()
        .map(|table| format!(", {0} TO {0}", quote_table(table)))
        .collect();
    // The account may have no privilege on any other database.
    let database = quote_name(tables.first().map_or("mysql", |table| table.0.as_str()));
    let rename = format!(
        "SET STATEMENT lock_wait_timeout = 1 FOR \
         RENAME TABLE {database}.kubectl_mariadb_absent TO {database}.kubectl_mariadb_unused{clauses}"
    );
    ignoring_error(ER_NO_SUCH_TABLE, &rename)
}

impl<'a> SwapScript<'a> {
    #[must_use]
    pub fn new(
        scope: &'a RestoreScope,
        records: &'a [DatabaseSwapRecord],
        catalog: SwapCatalog,
    ) -> Self {
        Self {
            scope,
            records,
            before: catalog.clone(),
            catalog,
            preparation: Vec::new(),
            changes: Vec::new(),
            epilogue: Vec::new(),
            altered_tables: BTreeSet::new(),
            locked_tables: BTreeSet::new(),
        }
    }

    /// Plans the way back to the original tables and `programs`.
    #[must_use]
    pub fn undo(
        job: &'a RestoreJob,
        records: &'a [DatabaseSwapRecord],
        programs: &[(&str, &StoredProgram)],
        catalog: SwapCatalog,
        marker: RestoreProgressMarker,
    ) -> Self {
        let mut script = Self::new(&job.scope, records, catalog);
        let (mut triggers, mut others) = (Vec::new(), Vec::new());
        for (database, program) in programs {
            // Earlier releases dropped triggers and views before the swap.
            if marker == RestoreProgressMarker::Staged && script.exists(database, &program.key) {
                continue;
            }
            match program.trigger_script(database, job.read_options.has_case_insensitive_names) {
                Some(trigger) => triggers.push(trigger),
                None => others.extend(program.create_statements(database)),
            }
        }

        if marker == RestoreProgressMarker::Staged {
            script.tidy_tables();
            script.create_programs(others);
            for trigger in &triggers {
                script.create_trigger(trigger);
            }
            return script;
        }
        if marker == RestoreProgressMarker::Swapped {
            script.swap(SwapDirection::Back, &triggers);
        }
        script.complete_swap(SwapDirection::Back, &triggers, others);
        script
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.epilogue.is_empty() && !self.before.is_hiding()
    }

    #[must_use]
    pub fn hides_tables(&self) -> bool {
        !self.tables_to_hide().is_empty()
    }

    fn tables_to_hide(&self) -> Renames {
        hiding::choose_tables(
            self.scope,
            &self.before,
            &self.changes,
            &self.altered_tables,
        )
    }

    fn statements(&self) -> Vec<OutgoingStatement> {
        let mut statements = hiding::render_hidden(
            self.scope,
            &self.before,
            &self.changes,
            &self.tables_to_hide(),
        );
        statements.extend_from_slice(&self.epilogue);
        statements
    }

    /// Returns the statements. They hold a user lock with the name of the control database, because
    /// they run on in the pod if the plugin dies.
    #[must_use]
    pub fn finish(self) -> Vec<OutgoingStatement> {
        let lock = script_lock_statement(self.scope);
        let prologue = [SESSION_SETUP_SQL.to_owned(), lock].map(OutgoingStatement::from);
        let statements = self.statements();
        [self.preparation, prologue.into(), statements].concat()
    }

    /// Removes the second keys, the aliases and the temporary names of keys.
    pub fn tidy_tables(&mut self) {
        self.drop_second_keys();
        self.move_aliases_out();

        let own_names: BTreeMap<String, String> = (self.catalog.own_key_names.iter())
            .map(|name| (self.temporary_key_name(name), name.clone()))
            .collect();
        for key in self.catalog.foreign_keys.clone() {
            if let Some(name) = own_names.get(&key.name).cloned() {
                self.alter_key(
                    Some(&key),
                    Some(ForeignKey {
                        name,
                        ..key.clone()
                    }),
                );
            }
        }
    }

    /// Prepares the arriving tables, and swaps them in together with the progress marker.
    pub fn swap(&mut self, direction: SwapDirection, triggers: &[TriggerScript]) {
        self.tidy_tables();
        if matches!(direction, SwapDirection::Back) {
            self.drop_staged_namesakes();
        }
        let start = self.changes.len();
        let (leaving, mut arriving) = self.plan_renames(direction);

        let with_triggers: BTreeSet<&TableName> = triggers.iter().map(|it| &it.table).collect();
        let aliases: Renames = arriving
            .iter()
            .filter(|(_, live)| with_triggers.contains(live) && !self.catalog.is_galera)
            .map(|(staged, live)| {
                let alias = (live.0.clone(), temporary_name(&staged.0, &staged.1));
                (staged.clone(), alias)
            })
            .collect();
        self.avoid_equal_key_names(&leaving, &arriving, &aliases);
        for default in self.catalog.sequence_defaults.clone() {
            if arriving.contains_key(&default.table) {
                self.use_live_sequence(&default);
            }
        }

        self.rename(&[&aliases]);
        for (staged, alias) in aliases {
            let Some(live) = arriving.remove(&staged) else {
                continue;
            };
            for trigger in triggers.iter().filter(|it| it.table == live) {
                let rename = |name: &str| temporary_name(&staged.0, name);
                self.push_programs(trigger.copy_onto(&alias.1, rename));
                self.record_trigger(&alias, &rename(&trigger.name));
            }
            arriving.insert(alias, live);
        }
        self.add_second_keys(&leaving, &arriving);
        let has_preparation = self.changes.len() > start;

        let [before, after] = direction.markers().map(|marker| {
            let control = self.scope.control_database.clone();
            (control, marker.table_name().to_owned())
        });
        self.rename(&[&leaving, &arriving, &[(before, after)].into()]);

        // Behind a long transaction, the attempt ends before it has anything to undo.
        if has_preparation && !self.catalog.is_galera {
            let probe = lock_probe_statement(&self.locked_tables);
            self.changes.insert(start, Change::Sql(probe.into()));
        }
    }

    /// Adds all that follows the swap. `programs` create the views, routines and events.
    pub fn complete_swap(
        &mut self,
        direction: SwapDirection,
        triggers: &[TriggerScript],
        programs: Vec<OutgoingStatement>,
    ) {
        for default in self.catalog.sequence_defaults.clone() {
            if self.scope.is_live(&default.table) {
                self.use_live_sequence(&default);
                self.locked_tables.insert(default.table);
            }
        }
        self.drop_second_keys();
        self.drop_obsolete_programs(direction);
        self.create_programs(programs);
        self.move_aliases_out();
        self.redirect_keys_to_live_tables();
        self.tidy_tables();
        self.replace_triggers(direction, triggers);
    }

    /// Creates views, routines and events. A view requires its tables under their own names.
    fn create_programs(&mut self, statements: Vec<OutgoingStatement>) {
        if self.catalog.is_galera {
            self.epilogue.extend(statements);
        } else {
            self.push_programs(statements);
        }
    }

    fn create_trigger(&mut self, trigger: &TriggerScript) {
        self.changes.push(Change::CreateTrigger(trigger.clone()));
        self.push(SESSION_SETUP_SQL.to_owned());
        self.locked_tables.insert(trigger.table.clone());
        self.altered_tables.insert(trigger.table.clone());
    }

    /// Adds statements that bring their own session settings.
    fn push_programs(&mut self, statements: Vec<OutgoingStatement>) {
        if !statements.is_empty() {
            self.changes.extend(statements.into_iter().map(Change::Sql));
            self.push(SESSION_SETUP_SQL.to_owned());
        }
    }

    /// A client may have created a table where the dump has a view. It leaves for the staging
    /// database, which has that view.
    fn drop_staged_namesakes(&mut self) {
        for record in self.records {
            let live = &record.database.name_on_cluster;
            for key in &record.restored_objects {
                if key.kind == ObjectKind::View && self.exists(live, &ObjectKey::table(&key.name)) {
                    self.drop_object(&self.scope.staging_database_name(&record.database), key);
                }
            }
        }
    }

    /// Returns the renames out of the live databases, and those into them.
    fn plan_renames(&self, direction: SwapDirection) -> (Renames, Renames) {
        let (mut leaving, mut arriving) = (Renames::new(), Renames::new());
        for record in self.records {
            let database = &record.database.name_on_cluster;
            let [source, destination] = record.source_and_destination(self.scope, direction);
            let wanted = record.arriving_objects(direction);
            let with_triggers: BTreeSet<&String> = self
                .objects_of(database)
                .filter_map(|(_, object)| object.trigger_table.as_ref())
                .collect();

            for (key, _) in self.objects_of(database) {
                let alias = || (database.clone(), temporary_name(&destination, &key.name));
                let new_name = match key.kind {
                    ObjectKind::View if wanted.contains(&ObjectKey::table(&key.name)) => alias(),
                    ObjectKind::Table if !record.involves(key) => continue,
                    ObjectKind::Table if with_triggers.contains(&key.name) => alias(),
                    ObjectKind::Table => (destination.clone(), key.name.clone()),
                    _ => continue,
                };
                leaving.insert((database.clone(), key.name.clone()), new_name);
            }
            for key in wanted.iter().filter(|key| key.kind == ObjectKind::Table) {
                let [from, to] = [&source, database].map(|it| (it.clone(), key.name.clone()));
                arriving.insert(from, to);
            }
        }
        (leaving, arriving)
    }

    /// The name of a foreign key is unique in its database, where an alias makes old and new meet.
    fn avoid_equal_key_names(&mut self, leaving: &Renames, arriving: &Renames, aliases: &Renames) {
        let keys = self.catalog.foreign_keys.clone();
        let stays_after_swap: BTreeMap<(&String, String), bool> = keys
            .iter()
            .filter_map(|key| {
                let stays = leaving.get(&key.child)?.0 == key.child.0 && !key.has_generated_name();
                Some(((&key.child.0, key.name.to_lowercase()), stays))
            })
            .collect();

        for key in &keys {
            let comes_early = aliases.contains_key(&key.child) && !key.has_generated_name();
            let collides = arriving
                .get(&key.child)
                .and_then(|live| stays_after_swap.get(&(&live.0, key.name.to_lowercase())))
                .is_some_and(|stays| *stays || comes_early);
            if collides {
                let renamed = self.temporary_key(key, key.parent.clone());
                self.alter_key(Some(key), Some(renamed));
            }
        }
    }

    fn add_second_keys(&mut self, leaving: &Renames, arriving: &Renames) {
        let successors: BTreeMap<_, _> = arriving.iter().map(|(from, to)| (to, from)).collect();
        for key in self.catalog.foreign_keys.clone() {
            let stays = self.scope.is_live(&key.child) && !leaving.contains_key(&key.child);
            if !stays || !leaving.contains_key(&key.parent) {
                continue;
            }
            if let Some(&successor) = successors.get(&key.parent) {
                let second = self.temporary_key(&key, successor.clone());
                self.alter_key(None, Some(second));
            }
        }
    }

    /// Of each pair of keys, drops the one whose parent is not in use.
    fn drop_second_keys(&mut self) {
        let keys = self.catalog.foreign_keys.clone();
        let by_name: BTreeMap<_, _> = keys
            .iter()
            .map(|key| ((&key.child, key.name.clone()), key))
            .collect();
        for first in &keys {
            if let Some(&second) =
                by_name.get(&(&first.child, self.temporary_key_name(&first.name)))
            {
                let unused = if self.scope.is_live(&first.parent) {
                    second
                } else {
                    first
                };
                self.alter_key(Some(unused), None);
            }
        }
    }

    /// A key still refers to a scratch database if its parent has no successor, or if an earlier
    /// release made the swap.
    fn redirect_keys_to_live_tables(&mut self) {
        for key in self.catalog.foreign_keys.clone() {
            if self.scope.is_live(&key.child) && !self.scope.is_live(&key.parent) {
                let database = self.scope.replace_temporary_database_names(&key.parent.0);
                let parent = (database, key.parent.1.clone());
                let own_name = (self.catalog.own_key_names.iter())
                    .find(|name| self.temporary_key_name(name) == key.name);
                let redirected = match own_name.cloned() {
                    Some(name) => ForeignKey {
                        name,
                        parent,
                        ..key.clone()
                    },
                    None => self.temporary_key(&key, parent),
                };
                self.alter_key(Some(&key), Some(redirected));
            }
        }
    }

    fn move_aliases_out(&mut self) {
        let mut renames = Renames::new();
        for record in self.records {
            let database = &record.database.name_on_cluster;
            for scratch in record.source_and_destination(self.scope, SwapDirection::Forward) {
                let objects = record.restored_objects.union(&record.replaced_objects);
                for key in objects.filter(|key| key.kind == ObjectKind::Table) {
                    let alias = (database.clone(), temporary_name(&scratch, &key.name));
                    let view = ObjectKey::new(ObjectKind::View, &alias.1);
                    if self.exists(database, &view) {
                        self.drop_object(database, &view);
                    } else if self.exists(database, &ObjectKey::table(&alias.1)) {
                        for trigger in self.triggers_of(&alias) {
                            self.drop_object(database, &trigger);
                        }
                        renames.insert(alias, (scratch.clone(), key.name.clone()));
                    }
                }
            }
        }
        self.rename(&[&renames]);
    }

    fn drop_obsolete_programs(&mut self, direction: SwapDirection) {
        for record in self.records {
            let database = &record.database.name_on_cluster;
            for key in record.restored_objects.union(&record.replaced_objects) {
                if matches!(key.kind, ObjectKind::Table | ObjectKind::Trigger)
                    || !self.exists(database, key)
                {
                    continue;
                }
                if key.kind == ObjectKind::View {
                    self.locked_tables
                        .insert((database.clone(), key.name.clone()));
                }
                if !record.arriving_objects(direction).contains(key) {
                    self.drop_object(database, key);
                }
            }
        }
    }

    fn replace_triggers(&mut self, direction: SwapDirection, triggers: &[TriggerScript]) {
        for record in self.records {
            let database = &record.database.name_on_cluster;
            let mut tables: BTreeMap<String, (Vec<ObjectKey>, Vec<&TriggerScript>)> =
                BTreeMap::new();
            for (key, object) in self.objects_of(database) {
                if let Some(table) = &object.trigger_table
                    && (record.involves(key) || self.scope.is_temporary(&key.name))
                {
                    tables.entry(table.clone()).or_default().0.push(key.clone());
                }
            }
            for trigger in triggers.iter().filter(|it| it.table.0 == *database) {
                tables
                    .entry(trigger.table.1.clone())
                    .or_default()
                    .1
                    .push(trigger);
            }

            // A table that stays may have a trigger whose name another table needs.
            let has_arrived = |table: &str| {
                record
                    .arriving_objects(direction)
                    .contains(&ObjectKey::table(table))
            };
            let mut tables = Vec::from_iter(tables);
            tables.sort_by_key(|(table, (_, wanted))| (has_arrived(table), wanted.len()));
            for (table, (present, wanted)) in tables {
                let wanted_names: BTreeSet<&String> = wanted.iter().map(|it| &it.name).collect();
                let is_done =
                    has_arrived(&table) && present.iter().map(|it| &it.name).eq(wanted_names);
                if !is_done {
                    self.replace_triggers_of(&(database.clone(), table), &present, &wanted);
                }
            }
        }
    }

    fn replace_triggers_of(
        &mut self,
        table: &TableName,
        present: &[ObjectKey],
        wanted: &[&TriggerScript],
    ) {
        let (database, quoted) = (&table.0, quote_table(table));
        let can_lock = !self.catalog.is_galera && !wanted.iter().any(|it| it.alters_database());
        self.locked_tables.insert(table.clone());
        if can_lock {
            self.push(format!("LOCK TABLES {quoted} WRITE"));
        }

        let mut guards = Vec::new();
        for event in ROW_EVENTS {
            if !self.catalog.is_galera && wanted.iter().any(|it| it.fires_on(event)) {
                let prefix = format!("{}_guard_", self.scope.control_database);
                let name = temporary_name(&prefix, &format!("{event} {}", table.1));
                self.push(format!(
                    "CREATE TRIGGER IF NOT EXISTS {} BEFORE {event} ON {quoted} FOR EACH ROW {GUARD_BODY_SQL}",
                    quote_qualified_name(database, &name)
                ));
                guards.push(ObjectKey::new(ObjectKind::Trigger, &name));
            }
        }
        for trigger in present.iter().filter(|it| !guards.contains(it)) {
            self.drop_object(database, trigger);
        }
        for trigger in wanted {
            self.create_trigger(trigger);
        }
        for guard in &guards {
            self.drop_object(database, guard);
        }

        if can_lock {
            self.push("UNLOCK TABLES".to_owned());
        }
    }

    fn push(&mut self, statement: String) {
        self.changes.push(Change::Sql(statement.into()));
    }

    /// Adds one `RENAME TABLE` with the renames of all `groups`, in that order.
    fn rename(&mut self, groups: &[&Renames]) {
        let is_renamed = |table| groups.iter().any(|it| it.contains_key(table));
        for key in &self.catalog.foreign_keys {
            if is_renamed(&key.child) != is_renamed(&key.parent) {
                self.altered_tables.extend(key.tables().map(Clone::clone));
            }
        }

        let mut all = Vec::new();
        for &renames in groups {
            all.extend(renames.clone());
            self.locked_tables.extend(renames.keys().cloned());
            self.catalog.apply_renames(renames);
        }
        if !all.is_empty() {
            self.changes.push(Change::Rename(all));
        }
    }

    /// Drops a key, adds one, or does both at once. The server requires their names to differ.
    fn alter_key(&mut self, dropped: Option<&ForeignKey>, added: Option<ForeignKey>) {
        let Some(table) = dropped.or(added.as_ref()).map(|key| key.child.clone()) else {
            return;
        };
        self.changes.push(Change::AlterKey {
            table: table.clone(),
            dropped: dropped.cloned().map(Box::new),
            added: added.clone().map(Box::new),
        });
        self.altered_tables.insert(table.clone());
        self.locked_tables.insert(table);
        self.catalog.foreign_keys.retain(|key| Some(key) != dropped);
        self.catalog.foreign_keys.extend(added);
    }

    /// Records the name of `key` on the server, and returns a key to `parent` that stands in for it.
    fn temporary_key(&mut self, key: &ForeignKey, parent: TableName) -> ForeignKey {
        let table = quote_qualified_name(&self.scope.control_database, KEY_NAMES_TABLE);
        if self.catalog.own_key_names.is_empty() {
            self.push(format!(
                "CREATE TABLE IF NOT EXISTS {table} (name VARBINARY(256) PRIMARY KEY) ENGINE=InnoDB"
            ));
        }
        if self.catalog.own_key_names.insert(key.name.clone()) {
            self.push(format!(
                "INSERT IGNORE INTO {table} VALUES ({})",
                quote_string(&key.name)
            ));
        }
        ForeignKey {
            name: self.temporary_key_name(&key.name),
            parent,
            ..key.clone()
        }
    }

    fn temporary_key_name(&self, name: &str) -> String {
        temporary_name(&format!("{}_key_", self.scope.control_database), name)
    }

    fn use_live_sequence(&mut self, default: &SequenceDefault) {
        let expression = replace_temporary_names_in_sql(self.scope, default.expression.as_bytes());
        self.changes.push(Change::SetDefault {
            table: default.table.clone(),
            column: default.column.clone(),
            expression: decode_text(&expression),
            may_lack_sequence: !self.scope.is_live(&default.table),
        });
        self.altered_tables.insert(default.table.clone());
    }

    fn drop_object(&mut self, database: &str, key: &ObjectKey) {
        let name = quote_qualified_name(database, &key.name);
        let statement = format!("DROP {} IF EXISTS {name}", key.kind.keyword());
        self.changes
            .push(Change::Sql(indivisible_statement(&statement)));
        let objects = self.catalog.live.get_mut(database);
        if let Some(table) = objects.and_then(|it| it.remove(key)?.trigger_table) {
            self.altered_tables.insert((database.to_owned(), table));
        }
    }

    fn record_trigger(&mut self, (database, table): &TableName, name: &str) {
        let trigger = ExistingDatabaseObject {
            trigger_table: Some(table.clone()),
            ..ExistingDatabaseObject::default()
        };
        let objects = self.catalog.live.entry(database.clone()).or_default();
        objects.insert(ObjectKey::new(ObjectKind::Trigger, name), trigger);
    }

    fn objects_of(
        &self,
        database: &str,
    ) -> impl Iterator<Item = (&ObjectKey, &ExistingDatabaseObject)> {
        self.catalog.live.get(database).into_iter().flatten()
    }

    fn triggers_of(&self, (database, table): &TableName) -> Vec<ObjectKey> {
        self.objects_of(database)
            .filter(|(_, object)| object.trigger_table.as_ref() == Some(table))
            .map(|(key, _)| key.clone())
            .collect()
    }

    fn exists(&self, database: &str, key: &ObjectKey) -> bool {
        self.catalog.contains(database, key)
    }
}

#[cfg(test)]
mod tests;
