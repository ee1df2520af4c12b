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
//! Each script is planned from what the server has, so it also completes an interrupted one.

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest as _, Sha256};

use crate::model::dump::OutgoingStatement;
use crate::model::dump::inventory::ObjectKey;
use crate::model::dump::meaning::ObjectKind;
use crate::model::dump::tokens::decode_text;
use crate::model::quote::{quote_name, quote_qualified_name, quote_string, to_hex};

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
    /// What the server has after the statements so far.
    catalog: SwapCatalog,
    /// The statements that run first, while the session has the settings that a dump begins with.
    pub preparation: Vec<OutgoingStatement>,
    statements: Vec<OutgoingStatement>,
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
    pub const fn new(
        scope: &'a RestoreScope,
        records: &'a [DatabaseSwapRecord],
        catalog: SwapCatalog,
    ) -> Self {
        Self {
            scope,
            records,
            catalog,
            preparation: Vec::new(),
            statements: Vec::new(),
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
            script.push_programs(others);
            for trigger in triggers {
                script.push_programs(trigger.statements);
                script.locked_tables.insert(trigger.table);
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
    pub const fn is_empty(&self) -> bool {
        self.statements.is_empty()
    }

    /// Returns the statements. They hold a user lock with the name of the control database, because
    /// they run on in the pod if the plugin dies.
    #[must_use]
    pub fn finish(self) -> Vec<OutgoingStatement> {
        let name = quote_string(&self.scope.control_database);
        let lock = ignoring_error(ER_NOT_SUPPORTED_YET, &format!("DO GET_LOCK({name}, 10)"));
        let prologue = [SESSION_SETUP_SQL.to_owned(), lock].map(OutgoingStatement::from);
        [self.preparation, prologue.into(), self.statements].concat()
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
        let start = self.statements.len();
        let (leaving, mut arriving) = self.plan_renames(direction);

        let with_triggers: BTreeSet<&TableName> = triggers.iter().map(|it| &it.table).collect();
        let aliases: Renames = arriving
            .iter()
            .filter(|(_, live)| with_triggers.contains(live))
            .map(|(staged, live)| {
                let alias = (live.0.clone(), temporary_name(&staged.0, &staged.1));
                (staged.clone(), alias)
            })
            .collect();
        self.avoid_equal_key_names(&leaving, &arriving, &aliases);
        for default in self.catalog.sequence_defaults.clone() {
            if arriving.contains_key(&default.table) {
                let statement = self.live_default_statement(&default);
                self.push(ignoring_error(ER_NO_SUCH_TABLE, &statement));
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
        let has_preparation = self.statements.len() > start;

        let [before, after] = direction.markers().map(|marker| {
            let control = self.scope.control_database.clone();
            (control, marker.table_name().to_owned())
        });
        self.rename(&[&leaving, &arriving, &[(before, after)].into()]);

        // Behind a long transaction, the attempt ends before it has anything to undo.
        if has_preparation && !self.catalog.is_galera {
            let probe = lock_probe_statement(&self.locked_tables);
            self.statements.insert(start, probe.into());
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
            if self.is_live(&default.table) {
                self.push(self.live_default_statement(&default));
                self.locked_tables.insert(default.table);
            }
        }
        self.drop_second_keys();
        self.drop_obsolete_programs(direction);
        self.push_programs(programs);
        self.move_aliases_out();
        self.redirect_keys_to_live_tables();
        self.tidy_tables();
        self.replace_triggers(direction, triggers);
    }

    /// Adds statements that bring their own session settings.
    fn push_programs(&mut self, statements: Vec<OutgoingStatement>) {
        if !statements.is_empty() {
            self.statements.extend(statements);
            self.push(SESSION_SETUP_SQL.to_owned());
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
            let stays = self.is_live(&key.child) && !leaving.contains_key(&key.child);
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
                let unused = if self.is_live(&first.parent) {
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
            if self.is_live(&key.child) && !self.is_live(&key.parent) {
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
                    && (record.involves(key) || self.is_temporary(&key.name))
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
            if wanted.iter().any(|it| it.fires_on(event)) {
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
            self.push_programs(trigger.statements.clone());
        }
        for guard in &guards {
            self.drop_object(database, guard);
        }

        if can_lock {
            self.push("UNLOCK TABLES".to_owned());
        }
    }

    fn push(&mut self, statement: String) {
        self.statements.push(statement.into());
    }

    /// If the connection breaks in the middle of a statement, the client sends its beginning. The
    /// version comment makes that a syntax error.
    fn push_indivisible(&mut self, statement: &str) {
        self.push(format!("/*! {statement} */"));
    }

    /// Adds one `RENAME TABLE` with the renames of all `groups`, in that order.
    fn rename(&mut self, groups: &[&Renames]) {
        let mut clauses = Vec::new();
        for renames in groups {
            for (from, to) in *renames {
                clauses.push(format!("{} TO {}", quote_table(from), quote_table(to)));
                self.locked_tables.insert(from.clone());
            }
            self.catalog.apply_renames(renames);
        }
        if !clauses.is_empty() {
            self.push_indivisible(&format!("RENAME TABLE {}", clauses.join(", ")));
        }
    }

    /// Drops a key, adds one, or does both at once. The server requires their names to differ.
    fn alter_key(&mut self, dropped: Option<&ForeignKey>, added: Option<ForeignKey>) {
        let Some(table) = dropped.or(added.as_ref()).map(|key| key.child.clone()) else {
            return;
        };
        let clauses = [
            dropped.map(ForeignKey::drop_clause),
            added.as_ref().map(ForeignKey::add_clause),
        ];
        let clauses: Vec<String> = clauses.into_iter().flatten().collect();
        // Not in a version comment: InnoDB would overlook the DROP when it copies the table.
        self.push(format!(
            "BEGIN NOT ATOMIC ALTER TABLE {} {}; END",
            quote_table(&table),
            clauses.join(", ")
        ));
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

    fn live_default_statement(&self, default: &SequenceDefault) -> String {
        let expression = replace_temporary_names_in_sql(self.scope, default.expression.as_bytes());
        format!(
            "ALTER TABLE {} ALTER {} SET DEFAULT ({})",
            quote_table(&default.table),
            quote_name(&default.column),
            decode_text(&expression)
        )
    }

    fn drop_object(&mut self, database: &str, key: &ObjectKey) {
        let name = quote_qualified_name(database, &key.name);
        self.push_indivisible(&format!("DROP {} IF EXISTS {name}", key.kind.keyword()));
        if let Some(objects) = self.catalog.live.get_mut(database) {
            objects.remove(key);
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

    fn is_temporary(&self, name: &str) -> bool {
        name.starts_with(&self.scope.control_database)
    }

    fn is_live(&self, (database, table): &TableName) -> bool {
        !self.is_temporary(database) && !self.is_temporary(table)
    }
}

#[cfg(test)]
mod tests;
