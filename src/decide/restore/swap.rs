//! The exchange of the staged tables with those in use, and its reversal.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::model::dump::inventory::ObjectKey;
use crate::model::dump::meaning::ObjectKind;
use crate::model::dump::tokens::Tokens;
use crate::model::dump::{Location, Sql, qualify, quote_name};
use crate::model::sql::Quoting;
use crate::model::sql::literal;

use super::programs::{ViewReferences, sort_views};
use super::rewrite::{in_utf8, use_database};
use super::scope::{RestoredDatabase, Scope};
use super::survey::LiveDatabase;

/// Writers queue behind a statement that waits for a table, so it gives up soon.
const SHORT_LOCK_WAIT: &str = "SET SESSION lock_wait_timeout = 1, foreign_key_checks = 0";
/// A program that is missing does more harm than a wait.
const LONG_LOCK_WAIT: &str = "SET SESSION lock_wait_timeout = 60";

/// How far a restore has come on a server: the name of a table in the control database. It is
/// renamed together with the others, so it is right also after a crash and after a failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Marker {
    Staged,
    Swapped,
    Reverted,
}

impl Marker {
    pub const ALL: [Self; 3] = [Self::Staged, Self::Swapped, Self::Reverted];

    #[must_use]
    pub const fn table(self) -> &'static str {
        match self {
            Self::Staged => "staged",
            Self::Swapped => "swapped",
            Self::Reverted => "reverted",
        }
    }
}

/// What the swap changes in one database. It is stored in the control database first, so that an
/// abort requires no local file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SwapRecord {
    pub database: RestoredDatabase,
    /// The options of the database before. `None`: it did not exist.
    pub options: Option<String>,
    pub incoming: BTreeSet<ObjectKey>,
    pub outgoing: BTreeSet<ObjectKey>,
    /// The definitions of what is outgoing and no table.
    pub programs: Vec<StoredProgram>,
}

/// A program as `SHOW CREATE` prints it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoredProgram {
    pub key: ObjectKey,
    pub definition: String,
    /// The settings that it was created with, by name.
    pub context: Vec<(String, String)>,
    /// A view that cannot be read, and so cannot be created again.
    pub is_broken: bool,
}

impl StoredProgram {
    /// The statement that gives a session its settings.
    #[must_use]
    pub fn set_context(&self) -> String {
        let is_utf8_safe = |name: &str, value: &str| {
            name != "character_set_client"
                || self.definition.is_ascii()
                || value.starts_with("utf8")
        };
        let own = self
            .context
            .iter()
            .filter(|(name, value)| is_utf8_safe(name, value));
        let own: String = own
            .map(|(name, value)| format!(", {name} = '{value}'"))
            .collect();
        format!("SET character_set_client = utf8mb4, sql_mode = ''{own}")
    }

    fn create(&self, database: &str) -> Vec<Sql> {
        let name = qualify(database, &self.key.name);
        let mut script = use_database(database);
        let definition = match self.key.kind {
            ObjectKind::Trigger => {
                script.extend(in_utf8(format!("DROP TRIGGER IF EXISTS {name}")));
                self.definition.clone()
            }
            _ => self.definition.replacen("CREATE", "CREATE OR REPLACE", 1),
        };
        script.extend([self.set_context(), definition].map(Sql::from));
        script
    }
}

/// Sorts programs so that each can be created after those before it.
#[must_use]
pub fn in_creation_order<T>(
    mut programs: Vec<T>,
    program: impl Fn(&T) -> &StoredProgram,
) -> Vec<T> {
    programs.sort_by_key(|it| program(it).key.kind);
    sort_views(programs, |it| {
        let StoredProgram {
            key, definition, ..
        } = program(it);
        let tokens = Tokens::new(definition.as_bytes(), Quoting::default());
        (key.kind == ObjectKind::View).then(|| ViewReferences::new(&key.name, tokens))
    })
}

/// One direction of the exchange in one database.
pub struct Exchange<'a> {
    database: &'a str,
    /// The tables that come, and from where.
    arriving: (Vec<&'a str>, String),
    /// The tables that leave, and where to.
    leaving: (Vec<&'a str>, String),
    /// The triggers and views that are in the way of the rename.
    obstacles: Vec<&'a ObjectKey>,
    /// The other programs that have no successor.
    obsolete: Vec<&'a ObjectKey>,
}

impl SwapRecord {
    #[must_use]
    pub fn forward<'a>(&'a self, scope: &Scope) -> Exchange<'a> {
        let places = (scope.staging(&self.database), scope.retired(&self.database));
        Exchange::new(
            &self.database.target,
            &self.incoming,
            self.outgoing.iter().collect(),
            places,
        )
    }

    /// `live`: what the database contains now.
    #[must_use]
    pub fn backward<'a>(&'a self, scope: &Scope, live: &'a LiveDatabase) -> Exchange<'a> {
        // A client may have created a table with the name of one that returns.
        let is_restored =
            |key: &ObjectKey| self.incoming.contains(key) || self.outgoing.contains(key);
        let leaving = live.iter().filter(|(key, object)| {
            is_restored(key)
                || object
                    .table
                    .iter()
                    .any(|table| is_restored(&ObjectKey::table(table)))
        });
        let places = (scope.retired(&self.database), scope.staging(&self.database));
        Exchange::new(
            &self.database.target,
            &self.outgoing,
            leaving.map(|(key, _)| key).collect(),
            places,
        )
    }
}

impl<'a> Exchange<'a> {
    fn new(
        database: &'a str,
        arriving: &'a BTreeSet<ObjectKey>,
        leaving: Vec<&'a ObjectKey>,
        (from, to): (String, String),
    ) -> Self {
        let table_name =
            |key: &'a ObjectKey| (key.kind == ObjectKind::Table).then_some(key.name.as_str());
        let (obstacles, others): (Vec<_>, Vec<_>) =
            leaving.iter().copied().partition(|key| match key.kind {
                ObjectKind::Trigger => true,
                ObjectKind::View => arriving.contains(&ObjectKey::table(&key.name)),
                _ => false,
            });
        let is_obsolete =
            |key: &&ObjectKey| key.kind != ObjectKind::Table && !arriving.contains(key);

        Self {
            database,
            arriving: (arriving.iter().filter_map(table_name).collect(), from),
            leaving: (leaving.into_iter().filter_map(table_name).collect(), to),
            obstacles,
            obsolete: others.into_iter().filter(is_obsolete).collect(),
        }
    }

    fn drop_all(&self, keys: &[&ObjectKey]) -> Vec<Sql> {
        let drop = |key: &&ObjectKey| {
            in_utf8(format!(
                "DROP {} IF EXISTS {}",
                key.kind.keyword(),
                qualify(self.database, &key.name)
            ))
        };
        keys.iter().flat_map(drop).collect()
    }

    fn renames(&self) -> impl Iterator<Item = String> {
        let rename = |from: &str, to: &str, table: &str| {
            format!("{} TO {}", qualify(from, table), qualify(to, table))
        };
        let leaving = self
            .leaving
            .0
            .iter()
            .map(move |it| rename(self.database, &self.leaving.1, it));
        let arriving = self
            .arriving
            .0
            .iter()
            .map(move |it| rename(&self.arriving.1, self.database, it));
        leaving.chain(arriving)
    }
}

/// Exchanges the tables of all databases, and the marker, in one atomic statement.
#[must_use]
pub fn exchange_tables(
    scope: &Scope,
    exchanges: &[Exchange<'_>],
    (from, to): (Marker, Marker),
) -> Vec<Sql> {
    let mut script = vec![Sql::from(SHORT_LOCK_WAIT.to_owned())];
    script.extend(
        exchanges
            .iter()
            .flat_map(|exchange| exchange.drop_all(&exchange.obstacles)),
    );

    // If the connection breaks inside of the statement, the client sends its beginning. The version
    // comment makes that a syntax error.
    let marker = format!(
        "{} TO {}",
        qualify(&scope.control, from.table()),
        qualify(&scope.control, to.table())
    );
    let renames: Vec<String> = exchanges
        .iter()
        .flat_map(Exchange::renames)
        .chain([marker])
        .collect();
    script.extend(in_utf8(format!(
        "/*! RENAME TABLE {} */",
        renames.join(", ")
    )));
    script.push(LONG_LOCK_WAIT.to_owned().into());
    script
}

/// Drops the programs that have no successor after an exchange.
#[must_use]
pub fn drop_obsolete(exchanges: &[Exchange<'_>]) -> Vec<Sql> {
    exchanges
        .iter()
        .flat_map(|exchange| exchange.drop_all(&exchange.obsolete))
        .collect()
}

/// The scripts that create replaced programs again. The location of each statement names its program.
#[must_use]
pub fn recreate_programs(
    records: &[SwapRecord],
    is_wanted: impl Fn(&str, &ObjectKey) -> bool,
) -> Vec<Vec<Sql>> {
    let programs = records.iter().flat_map(|record| {
        let database = record.database.target.as_str();
        record
            .programs
            .iter()
            .map(move |program| (database, program))
    });
    let programs = programs.filter(|(database, program)| is_wanted(database, &program.key));

    in_creation_order(programs.collect(), |(_, program)| program)
        .into_iter()
        .map(|(database, program)| {
            let kind = program.key.kind.keyword().to_lowercase();
            let file = Some(format!("the {kind} {database}.{}", program.key.name).into());
            let mut script = program.create(database);
            for sql in &mut script {
                sql.location = Some(Location {
                    file: file.clone(),
                    line: 1,
                });
            }
            script
        })
        .collect()
}

/// A foreign key that has followed its parent table into a scratch database, or has stayed there.
pub struct StrayForeignKey {
    pub table: (String, String),
    pub name: String,
    pub parent: (String, String),
    /// Of the table and of its parent, in backquotes.
    pub columns: (String, String),
    /// The non-unique indexes of the table.
    pub indexes: Vec<String>,
    pub on_update: String,
    pub on_delete: String,
}

impl StrayForeignKey {
    /// One statement, which the server completes also if the client dies.
    #[must_use]
    pub fn repair(&self, scope: &Scope) -> String {
        let table = qualify(&self.table.0, &self.table.1);
        let parent = qualify(&scope.with_target_names(&self.parent.0), &self.parent.1);
        let name = quote_name(&self.name);
        let (own, referenced) = &self.columns;
        // Added to an existing table, an explicit RESTRICT is stored as NO ACTION.
        let rules: String = [("UPDATE", &self.on_update), ("DELETE", &self.on_delete)]
            .into_iter()
            .filter(|(_, rule)| *rule != "RESTRICT")
            .map(|(change, rule)| format!(" ON {change} {rule}"))
            .collect();
        // An index that the server has generated would get the name of the constraint.
        let kept_indexes: String = self
            .indexes
            .iter()
            .map(|index| format!(", RENAME INDEX {0} TO {0}", quote_name(index)))
            .collect();

        format!(
            "BEGIN NOT ATOMIC ALTER TABLE {table} DROP FOREIGN KEY {name}{kept_indexes}; \
             ALTER TABLE {table} ADD CONSTRAINT {name} FOREIGN KEY ({own}) REFERENCES {parent} ({referenced}){rules}; END"
        )
    }
}

/// SQL in which scratch databases have the names of their targets.
#[must_use]
pub fn with_quoted_target_names(scope: &Scope, sql: &[u8]) -> Vec<u8> {
    let mut result = Vec::with_capacity(sql.len());
    let mut copied = 0;
    for token in Tokens::new(sql, Quoting::default()).filter(|token| token.is_identifier()) {
        let name = token.unquoted();
        if name.starts_with(&scope.control) {
            result.extend(&sql[copied..token.start]);
            result.extend(quote_name(&scope.with_target_names(&name)).bytes());
            copied = token.end();
        }
    }
    result.extend(&sql[copied..]);
    result
}

/// The names of the databases on the cluster, as a list in SQL.
#[must_use]
pub fn target_list(scope: &Scope) -> String {
    let names: Vec<String> = scope
        .databases
        .iter()
        .map(|it| literal(&it.target))
        .collect();
    names.join(", ")
}
