//! Keeps the clients of a Galera cluster away from tables whose triggers or keys change.
//!
//! No lock does that across members, and writes beside such a change meet two faults of the server:
//!
//! * A client that is aborted while it opens a table leaves a partial list of triggers in the table
//!   cache. Its member then misapplies the next `CREATE TRIGGER` or `DROP TRIGGER`.
//! * Galera orders a schema change only against writes to the tables that it names. A write to a
//!   parent or child of one is applied in parallel, and the two can block the cluster for good.
//!
//! One `RENAME TABLE` of all tables that foreign keys connect is safe from both. So one such
//! statement hides them, and another reveals them. A script that is cut leaves them hidden.
//!
//! An invalid view holds the name of each hidden table. Otherwise a client could create the table
//! anew, and write to that one.

use std::collections::{BTreeMap, BTreeSet};

use sql::dump::OutgoingStatement;
use sql::quote::{quote_qualified_name, quote_string};

use crate::operations::restore::logical::catalog::{Renames, SwapCatalog, parked_placeholder};
use crate::operations::restore::logical::foreign_keys::{ForeignKey, TableName, quote_table};
use crate::operations::restore::logical::scope::RestoreScope;

use super::change::{Change, indivisible_statement, rename_statement};
use super::{ER_NO_SUCH_TABLE, temporary_name};

/// The table of the control database with both names of each table that is or was hidden.
pub const HIDDEN_NAMES_TABLE: &str = "hidden_names";

pub const HIDING_NOTE: &str = "If the swap changes triggers or foreign keys, those tables and all \
    that keys connect to them briefly reject clients (error 1356).";

/// Returns `start`, and all that `links` connect to it in either direction.
pub fn find_connected<'a, T: Ord>(
    start: impl IntoIterator<Item = &'a T>,
    links: impl IntoIterator<Item = [&'a T; 2]>,
) -> BTreeSet<&'a T> {
    let mut neighbours: BTreeMap<&T, Vec<&T>> = BTreeMap::new();
    for [one, other] in links {
        neighbours.entry(one).or_default().push(other);
        neighbours.entry(other).or_default().push(one);
    }
    let (mut reached, mut pending) = (BTreeSet::new(), Vec::from_iter(start));
    while let Some(item) = pending.pop() {
        reached.insert(item);
        pending.extend(neighbours.remove(item).unwrap_or_default());
    }
    reached
}

/// Returns the hidden name of each live table that `changes` need hidden. `altered` are the tables
/// that clients must not reach, and `before` is what the server has.
pub(super) fn choose_tables(
    scope: &RestoreScope,
    before: &SwapCatalog,
    changes: &[Change],
    altered: &BTreeSet<TableName>,
) -> Renames {
    if !before.is_galera {
        return Renames::new();
    }
    let mut links = Vec::from_iter(before.foreign_keys.iter().map(ForeignKey::tables));
    for change in changes {
        match change {
            Change::Rename(renames) => links.extend(renames.iter().map(|it| [&it.0, &it.1])),
            Change::AlterKey { added, .. } => links.extend(added.iter().map(|it| it.tables())),
            Change::Sql(_) | Change::SetDefault { .. } | Change::CreateTrigger(_) => {}
        }
    }

    let prefix = format!("{}_hidden_", scope.control_database);
    find_connected(altered.iter().chain(before.hidden.keys()), links)
        .into_iter()
        .filter(|table| scope.is_live(table))
        .map(|it| (it.clone(), (it.0.clone(), temporary_name(&prefix, &it.1))))
        .collect()
}

/// Returns the statements that hide the tables of `to_hide`, make the changes, and reveal them.
pub(super) fn render_hidden(
    scope: &RestoreScope,
    before: &SwapCatalog,
    changes: &[Change],
    to_hide: &Renames,
) -> Vec<OutgoingStatement> {
    let mut statements = Vec::new();
    if !to_hide.is_empty() {
        statements.extend(record_names(scope, to_hide));
    }
    let has_placeholder =
        |it: &TableName| before.hidden.contains_key(it) && before.views.contains(it);
    let missing = to_hide.iter().filter(|it| !has_placeholder(it.0));
    let missing = Vec::from_iter(missing.map(|it| parked_placeholder(it.1)));
    statements.extend(create_invalid_views(scope, &missing));

    let mut hidden = to_hide.clone();
    hidden.retain(|table, _| before.tables.contains(table));
    let mut renames = Vec::new();
    for (own, name) in &hidden {
        if !before.hidden.contains_key(own) {
            renames.push((own.clone(), name.clone()));
        }
        if !has_placeholder(own) {
            renames.push((parked_placeholder(name), own.clone()));
        }
    }
    statements.extend(rename_statement(renames));

    for change in changes {
        statements.extend(change.render(to_hide, &mut hidden));
    }

    statements.extend(rename_statement(hidden.into_iter().flat_map(
        |(own, name)| [(own.clone(), parked_placeholder(&name)), (name, own)],
    )));
    let mut parked = before.parked_placeholders.clone();
    parked.extend(to_hide.values().map(parked_placeholder));
    if !parked.is_empty() {
        let names = Vec::from_iter(parked.iter().map(quote_table)).join(", ");
        statements.push(indivisible_statement(&format!(
            "DROP VIEW IF EXISTS {names}"
        )));
    }
    statements
}

/// One statement for the user, which gives all hidden tables their names back. It does nothing if
/// none is hidden.
#[must_use]
pub(crate) fn manual_reveal_sql(scope: &RestoreScope) -> String {
    let names = quote_qualified_name(&scope.control_database, HIDDEN_NAMES_TABLE);
    let block = format!(
        "BEGIN NOT ATOMIC DECLARE EXIT HANDLER FOR {ER_NO_SUCH_TABLE} DO 0; \
         SELECT GROUP_CONCAT(renames), GROUP_CONCAT(parked) INTO @names, @views \
         FROM {names} JOIN information_schema.TABLES \
         ON BINARY TABLE_SCHEMA = db AND BINARY TABLE_NAME = hidden_name; \
         IF @names IS NOT NULL THEN EXECUTE IMMEDIATE CONCAT('RENAME TABLE ', @names); \
         EXECUTE IMMEDIATE CONCAT('DROP VIEW ', @views); END IF; END"
    );
    format!("EXECUTE IMMEDIATE {}", quote_string(&block))
}

/// Their base has a name of its own, so that the views of an earlier script stay invalid.
fn create_invalid_views(scope: &RestoreScope, views: &[TableName]) -> Vec<OutgoingStatement> {
    if views.is_empty() {
        return Vec::new();
    }
    let views = Vec::from_iter(views.iter().map(quote_table));
    let base = temporary_name("restore_in_progress_", &views.concat());
    let base = quote_qualified_name(&scope.control_database, &base);

    let mut statements = vec![format!("CREATE OR REPLACE VIEW {base} AS SELECT 1")];
    statements.extend(
        views
            .iter()
            .map(|it| format!("CREATE OR REPLACE VIEW {it} AS SELECT 1 FROM {base}")),
    );
    statements.push(format!("DROP VIEW {base}"));
    statements.into_iter().map(Into::into).collect()
}

fn record_names(scope: &RestoreScope, to_hide: &Renames) -> [OutgoingStatement; 2] {
    let table = quote_qualified_name(&scope.control_database, HIDDEN_NAMES_TABLE);
    let rows = to_hide.iter().map(|(own, hidden)| {
        let [name, hidden_name, parked] =
            [own, hidden, &parked_placeholder(hidden)].map(quote_table);
        let renames = format!("{name} TO {parked}, {hidden_name} TO {name}");
        [&own.0, &own.1, &hidden.1, &renames, &parked]
            .map(|it| quote_string(it))
            .join(", ")
    });
    let rows = Vec::from_iter(rows).join("), (");
    [
        format!(
            "CREATE TABLE IF NOT EXISTS {table} (db VARCHAR(64), name VARCHAR(64), \
             hidden_name VARCHAR(64), renames TEXT, parked TEXT, PRIMARY KEY (db, name)) \
             ENGINE=InnoDB COLLATE=utf8mb4_bin"
        ),
        format!("INSERT IGNORE INTO {table} VALUES ({rows})"),
    ]
    .map(OutgoingStatement::from)
}
