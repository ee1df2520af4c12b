//! The statements that load the tables of a dump.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::model::dump::inventory::{
    DumpedObject, Inventory, ObjectKey, SYSTEM_TABLES, is_user_database,
};
use crate::model::dump::meaning::{Creation, Meaning, ObjectKind, ObjectName, RowChange};
use crate::model::dump::{DumpError, Sql, Statement, qualify, quote_name};

use super::job::RestoreJob;
use super::rewrite::{Names, Rewrite, Side, in_utf8, use_database};

/// Tables may be older than the limits of strict mode, and a client that uses a table must not
/// delay the load for a day. The reader assumes the default quoting.
pub(super) const SESSION_SETUP: &str = "SET SESSION innodb_strict_mode = OFF, lock_wait_timeout = 60, \
    max_statement_time = 0, sql_mode = REPLACE(@@sql_mode, 'NO_BACKSLASH_ESCAPES', '')";

/// The size of a transaction in a staging database: large enough to save the flushes of single
/// rows, and far below the limit of a Galera write set.
const TRANSACTION_BYTES: usize = 8 << 20;
/// A session of its own pays off for about this many bytes of rows.
const BYTES_PER_SESSION: u64 = 8 << 20;
const MAX_SESSIONS: u64 = 4;

/// One session's share of the statements of a dump.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pass {
    /// Everything about the staged tables, in the order of the file.
    Ordered,
    /// The definitions that precede the rows of each staged table.
    Structure,
    /// One of several equal parts of the rows.
    Rows { part: u64, parts: u64 },
    /// The definitions that follow the rows, such as indexes.
    Completion,
    /// The rows for tables that the cluster keeps, in one transaction that is left open.
    Append,
    /// Everything that is selected, in the order of the file, on the databases in use.
    InPlace,
}

impl Pass {
    /// The passes that fill the staging databases. Those of one round run at the same time.
    #[must_use]
    pub fn staging_rounds(job: &RestoreJob, inventory: &Inventory) -> Vec<Vec<Self>> {
        let parts = (job.staged_bytes(inventory) / BYTES_PER_SESSION).min(MAX_SESSIONS);
        if inventory.needs_order || parts < 2 {
            return vec![vec![Self::Ordered]];
        }
        let rows = (0..parts).map(|part| Self::Rows { part, parts });
        vec![
            vec![Self::Structure],
            rows.collect(),
            vec![Self::Completion],
        ]
    }

    /// Whether it requires the file, and not only [`Inventory::definitions`].
    #[must_use]
    pub const fn reads_rows(self) -> bool {
        !matches!(self, Self::Structure | Self::Completion)
    }

    const fn side(self) -> Side {
        match self {
            Self::Append | Self::InPlace => Side::Live,
            _ => Side::Staging,
        }
    }
}

/// Translates the statements of a dump to those of one pass.
pub struct Translator {
    job: RestoreJob,
    inventory: Arc<Inventory>,
    pass: Pass,
    /// The database of the last `USE` that was sent.
    current: Option<String>,
    created_databases: Vec<String>,
    uncommitted_bytes: usize,
    staged_bytes: u64,
    passed_bytes: u64,
    /// The part that loads each table whose rows must stay in their order.
    table_parts: BTreeMap<(String, String), u64>,
}

impl Translator {
    #[must_use]
    pub fn new(job: &RestoreJob, inventory: &Arc<Inventory>, pass: Pass) -> Self {
        Self {
            staged_bytes: job.staged_bytes(inventory),
            job: job.clone(),
            inventory: Arc::clone(inventory),
            pass,
            current: None,
            created_databases: Vec::new(),
            uncommitted_bytes: 0,
            passed_bytes: 0,
            table_parts: BTreeMap::new(),
        }
    }

    /// The whole pass over the statements of a file.
    pub fn translate_file(
        mut self,
        statements: impl Iterator<Item = Result<Statement, DumpError>>,
    ) -> impl Iterator<Item = Result<Sql, DumpError>> {
        let (opening, closing) = (self.opening(), self.closing());
        let translated = statements.flat_map(move |statement| match statement {
            Ok(statement) => self
                .translate(&statement, false)
                .into_iter()
                .map(Ok)
                .collect(),
            Err(error) => vec![Err(error)],
        });
        opening
            .into_iter()
            .map(Ok)
            .chain(translated)
            .chain(closing.map(Ok))
    }

    /// A whole pass that reads no rows.
    #[must_use]
    pub fn translate_definitions(mut self) -> Vec<Sql> {
        let mut script = self.opening();
        for (statement, follows_rows) in &Arc::clone(&self.inventory).definitions {
            script.extend(self.translate(statement, *follows_rows));
        }
        script.extend(self.closing());
        script
    }

    fn opening(&self) -> Vec<Sql> {
        let mut script = vec![Sql::from(SESSION_SETUP.to_owned())];
        let settings = self.fixed_settings().iter();
        script.extend(settings.map(|name| Sql::from(format!("SET SESSION {name} = 0"))));
        script
    }

    fn closing(&self) -> Option<Sql> {
        (self.pass != Pass::Append).then(|| "COMMIT".to_owned().into())
    }

    /// The settings that are 0, whatever the file sets.
    fn fixed_settings(&self) -> &'static [&'static str] {
        match self.pass {
            Pass::InPlace => &[],
            _ if self.pass == Pass::Append || self.inventory.needs_order => &["autocommit"],
            // A row may arrive before the one that it refers to.
            _ => &["autocommit", "foreign_key_checks"],
        }
    }

    fn names(&self) -> Names<'_> {
        Names {
            scope: &self.job.scope,
            inventory: &self.inventory,
            side: self.pass.side(),
        }
    }

    fn translate(&mut self, statement: &Statement, follows_rows: bool) -> Vec<Sql> {
        let defines = match self.pass {
            Pass::Ordered | Pass::InPlace => true,
            Pass::Structure => !follows_rows,
            Pass::Completion => follows_rows,
            Pass::Rows { .. } | Pass::Append => false,
        };
        let translated = match &statement.meaning {
            Meaning::Set(assignments) => {
                let rewrite =
                    Rewrite::of(statement).session_only(assignments, self.fixed_settings());
                vec![rewrite.names(self.names()).finish()]
            }
            Meaning::Rows { table, change } => self.translate_rows(statement, table, *change),
            _ if !defines => return Vec::new(),
            Meaning::CreateDatabase { .. }
            | Meaning::AlterDatabase { .. }
            | Meaning::DropDatabase(_) => {
                return self.translate_database(statement);
            }
            Meaning::Create(creation) => self.translate_creation(statement, creation),
            Meaning::Drop { kind, names } => names
                .iter()
                .flat_map(|name| self.translate_drop(statement, *kind, name))
                .collect(),
            Meaning::AlterTable(table)
                if self.loads(statement, ObjectKind::Table, table).is_some() =>
            {
                vec![self.rewrite_table(statement, table).finish()]
            }
            Meaning::TransactionControl
                if self.pass == Pass::InPlace && self.job.scope.is_whole_file =>
            {
                // The file may lock tables of the server itself.
                let is_selected = is_user_database(&statement.database);
                is_selected
                    .then(|| Rewrite::of(statement).finish())
                    .into_iter()
                    .collect()
            }
            Meaning::Query | Meaning::Other if self.runs_in_order(statement) => {
                vec![Rewrite::of(statement).names(self.names()).finish()]
            }
            _ => Vec::new(),
        };

        let is_session_setting = matches!(statement.meaning, Meaning::Set(_))
            && !statement.tokens().any(|it| it.is("FROM"));
        if translated.is_empty() || is_session_setting {
            return translated;
        }
        let mut script = self.enter_database(statement);
        script.extend(translated);
        script
    }

    /// Whether a statement that names no object is run.
    fn runs_in_order(&self, statement: &Statement) -> bool {
        let is_selected = match self.job.scope.database(&statement.database) {
            Some(database) => database.tables.is_empty(),
            None => statement.database.is_empty() && self.job.scope.is_whole_file,
        };
        is_selected && (self.pass == Pass::InPlace || self.inventory.needs_order)
    }

    fn enter_database(&mut self, statement: &Statement) -> Vec<Sql> {
        let wanted = match self.names().current(&statement.database) {
            None if self.pass.side() == Side::Staging => Some(self.job.scope.control.clone()),
            wanted => wanted,
        };
        match wanted {
            Some(database) if self.current.as_ref() != Some(&database) => {
                use_database(self.current.insert(database))
            }
            _ => Vec::new(),
        }
    }

    /// What the file says about an object, if this pass creates and fills it.
    fn loads(
        &self,
        statement: &Statement,
        kind: ObjectKind,
        name: &ObjectName,
    ) -> Option<&DumpedObject> {
        let source = statement.database_of(name);
        let database = self.job.scope.database(source)?;
        let key = ObjectKey::new(kind, &name.name);
        let object = self.inventory.object(source, &key)?;

        let is_loaded = match self.pass {
            Pass::InPlace => database.selects(&key, object),
            Pass::Append => database.kept.contains(&key),
            _ if !database.replaces(&key, &self.inventory) => false,
            _ => match kind {
                ObjectKind::Table => !database.is_stand_in(&key, &self.inventory),
                ObjectKind::View | ObjectKind::Event => false,
                // Rows may fire a trigger, which may call a routine.
                _ => {
                    let mut table = object.table.iter().map(|table| ObjectKey::table(table));
                    self.inventory.needs_order
                        && table.all(|it| database.replaces(&it, &self.inventory))
                }
            },
        };
        is_loaded.then_some(object)
    }

    /// Whether this is a table of the server that is copied to the control database.
    fn stages_system_table(&self, statement: &Statement, table: &ObjectName) -> bool {
        self.job.copies_system_tables
            && self.pass != Pass::Append
            && statement.database_of(table) == "mysql"
            && SYSTEM_TABLES.contains(&table.name.as_str())
    }

    fn rewrite_system_table(&self, statement: &Statement, table: &ObjectName) -> Sql {
        let name = qualify(&self.job.scope.control, &table.name);
        Rewrite::of(statement)
            .replace(table.span.clone(), name)
            .finish()
    }

    fn rewrite_table<'a>(&self, statement: &'a Statement, table: &ObjectName) -> Rewrite<'a> {
        let rewrite = Rewrite::of(statement).names(self.names());
        match self.pass.side() {
            Side::Staging => rewrite.outside_references(table, self.names()),
            Side::Live => rewrite,
        }
    }

    fn translate_database(&mut self, statement: &Statement) -> Vec<Sql> {
        let source: &str = match &statement.meaning {
            Meaning::CreateDatabase { name, .. }
            | Meaning::DropDatabase(name)
            | Meaning::AlterDatabase {
                name: Some(name), ..
            } => name,
            _ => &statement.database,
        };
        let (Some(database), Some(name)) = (
            self.job.scope.database(source),
            self.names().current(source),
        ) else {
            return Vec::new();
        };
        let name = quote_name(&name);
        let drop = || in_utf8(format!("DROP DATABASE IF EXISTS {name}"));
        let is_whole = database.tables.is_empty();

        match &statement.meaning {
            Meaning::CreateDatabase { span, .. } => {
                let is_first = !self
                    .created_databases
                    .iter()
                    .any(|created| created == source);
                if !is_first || (database.exists && !database.is_replaced) {
                    self.created_databases.push(source.to_owned());
                    return Vec::new();
                }
                let mut script = drop();
                script.push(Rewrite::of(statement).replace(span.clone(), &name).finish());
                self.created_databases.push(source.to_owned());
                self.current = None;
                script
            }
            Meaning::AlterDatabase { span, .. } if is_whole => {
                vec![
                    Rewrite::of(statement)
                        .replace(span.clone(), format!("{name} "))
                        .finish(),
                ]
            }
            Meaning::DropDatabase(_) if is_whole && self.pass == Pass::InPlace => {
                self.created_databases.retain(|created| created != source);
                self.current = None;
                drop()
            }
            _ => Vec::new(),
        }
    }

    fn translate_creation(&self, statement: &Statement, creation: &Creation) -> Vec<Sql> {
        if creation.kind == ObjectKind::Table && self.stages_system_table(statement, &creation.name)
        {
            return vec![self.rewrite_system_table(statement, &creation.name)];
        }
        if self
            .loads(statement, creation.kind, &creation.name)
            .is_none()
        {
            return Vec::new();
        }

        let rewrite = match (creation.kind, self.pass.side()) {
            (ObjectKind::Table, _) => self.rewrite_table(statement, &creation.name),
            (_, Side::Staging) => Rewrite::of(statement)
                .names(self.names())
                .without_definer(creation),
            (_, Side::Live) => Rewrite::of(statement).names(self.names()),
        };
        let database = self
            .job
            .scope
            .database(statement.database_of(&creation.name));
        let key = ObjectKey::new(creation.kind, &creation.name.name);
        let replaces_live =
            self.pass == Pass::InPlace && database.is_some_and(|it| !it.kept.contains(&key));

        // The server would store `OR REPLACE` as a part of a trigger.
        match creation.kind {
            _ if !replaces_live => vec![rewrite.finish()],
            ObjectKind::Trigger => {
                let mut script = self.translate_drop(statement, creation.kind, &creation.name);
                script.push(rewrite.finish());
                script
            }
            _ => vec![rewrite.or_replace(creation).finish()],
        }
    }

    fn translate_drop(
        &self,
        statement: &Statement,
        kind: ObjectKind,
        name: &ObjectName,
    ) -> Vec<Sql> {
        let database = self
            .loads(statement, kind, name)
            .and_then(|_| self.names().current(statement.database_of(name)));
        let Some(database) = database else {
            return Vec::new();
        };

        let mut script = in_utf8(format!(
            "DROP {} IF EXISTS {}",
            kind.keyword(),
            qualify(&database, &name.name)
        ));
        for sql in &mut script {
            sql.location = Some(statement.location.clone());
        }
        script
    }

    fn translate_rows(
        &mut self,
        statement: &Statement,
        table: &ObjectName,
        change: RowChange,
    ) -> Vec<Sql> {
        if self.stages_system_table(statement, table) {
            let is_first_part = matches!(
                self.pass,
                Pass::Ordered | Pass::InPlace | Pass::Rows { part: 0, .. }
            );
            let is_wanted = is_first_part && change != RowChange::SwitchKeys;
            return is_wanted
                .then(|| self.rewrite_system_table(statement, table))
                .into_iter()
                .collect();
        }
        let Some(object) = self.loads(statement, ObjectKind::Table, table) else {
            return Vec::new();
        };

        let rows = &object.rows;
        let is_innodb = rows.engine.as_deref() == Some("innodb");
        // It would commit the transaction, and InnoDB ignores it.
        if change == RowChange::SwitchKeys && (is_innodb || self.pass == Pass::Append) {
            return Vec::new();
        }
        let row_end = rows.row_end.clone();
        let can_split = self.inventory.is_of_mariadb_dump
            && is_innodb
            && rows.has_primary_key
            && !rows.is_modified;
        if !self.takes_rows(statement, table, can_split) {
            return Vec::new();
        }

        let names_end = match change {
            RowChange::Computed => statement.text.len(),
            _ => table.span.end,
        };
        let adapted = row_end.map(|column| {
            let mut insert = statement.clone();
            column.adapt(&mut insert, table, self.job.has_extended_timestamps);
            insert
        });
        let rewrite = Rewrite::of(adapted.as_ref().unwrap_or(statement));
        let mut script = vec![rewrite.names_before(names_end, self.names()).finish()];

        self.uncommitted_bytes += statement.text.len();
        if self.uncommitted_bytes >= TRANSACTION_BYTES && self.pass.side() == Side::Staging {
            self.uncommitted_bytes = 0;
            script.push("COMMIT".to_owned().into());
        }
        script
    }

    /// Whether these rows belong to this pass. Each part is a contiguous range of the file, so that
    /// keys arrive in ascending order.
    fn takes_rows(&mut self, statement: &Statement, table: &ObjectName, can_split: bool) -> bool {
        let Pass::Rows { part, parts } = self.pass else {
            return true;
        };
        let by_position = (self.passed_bytes * parts / self.staged_bytes.max(1)).min(parts - 1);
        self.passed_bytes += statement.text.len() as u64;
        if can_split {
            return by_position == part;
        }

        let key = (statement.database_of(table).to_owned(), table.name.clone());
        *self.table_parts.entry(key).or_insert(by_position) == part
    }
}
