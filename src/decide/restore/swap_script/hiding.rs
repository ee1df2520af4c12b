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

use std::collections::{BTreeMap, BTreeSet};

use crate::decide::restore::catalog::{Renames, SwapCatalog};
use crate::decide::restore::foreign_keys::{ForeignKey, TableName};
use crate::decide::restore::scope::RestoreScope;
use crate::model::dump::OutgoingStatement;
use crate::model::quote::{quote_qualified_name, quote_string};

use super::change::{Change, rename_statement};
use super::temporary_name;

/// The table of the control database with both names of each table that is or was hidden.
pub const HIDDEN_NAMES_TABLE: &str = "hidden_names";

pub const HIDING_NOTE: &str = "If the swap changes triggers or foreign keys, those tables and all \
    that keys connect to them are briefly missing (error 1146).";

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
        .filter(|table| scope.is_live(table) && !before.namesakes.values().any(|it| it == *table))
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
    let drops = before
        .keys_of_namesakes
        .iter()
        .map(ForeignKey::drop_statement);
    let mut statements = Vec::from_iter(drops.map(OutgoingStatement::from));
    if !to_hide.is_empty() {
        statements.extend(record_names(scope, to_hide));
    }
    let mut hidden = to_hide.clone();
    hidden.retain(|table, _| before.tables.contains(table));
    let visible = (hidden.clone().into_iter()).filter(|it| !before.hidden.contains_key(&it.0));
    statements.extend(rename_statement(visible));

    statements.extend(
        changes
            .iter()
            .flat_map(|it| it.render(to_hide, &mut hidden)),
    );

    let revealed = hidden.into_iter().map(|(own, hidden)| (hidden, own));
    statements.extend(rename_statement(
        before.namesakes.clone().into_iter().chain(revealed),
    ));
    statements
}

fn record_names(scope: &RestoreScope, to_hide: &Renames) -> [OutgoingStatement; 2] {
    let table = quote_qualified_name(&scope.control_database, HIDDEN_NAMES_TABLE);
    let rows = to_hide.iter().map(|((database, name), (_, hidden_name))| {
        [database, name, hidden_name]
            .map(|it| quote_string(it))
            .join(", ")
    });
    let rows = Vec::from_iter(rows).join("), (");
    [
        format!(
            "CREATE TABLE IF NOT EXISTS {table} (db VARCHAR(64), name VARCHAR(64), \
             hidden_name VARCHAR(64), PRIMARY KEY (db, name)) ENGINE=InnoDB COLLATE=utf8mb4_bin"
        ),
        format!("INSERT IGNORE INTO {table} VALUES ({rows})"),
    ]
    .map(OutgoingStatement::from)
}
