//! The changes of a swap, and their SQL.

use sql::dump::OutgoingStatement;
use sql::quote::quote_name;

use crate::operations::restore::logical::catalog::{Renames, parked_placeholder};
use crate::operations::restore::logical::foreign_keys::{ForeignKey, TableName, quote_table};
use crate::operations::restore::logical::triggers::TriggerScript;

use super::{ER_NO_SUCH_TABLE, ignoring_error};

/// One change. It calls tables by their own names, even if they are hidden when it runs.
pub(super) enum Change {
    /// A statement that names no table that may be hidden.
    Sql(OutgoingStatement),
    Rename(Vec<(TableName, TableName)>),
    AlterKey {
        table: TableName,
        dropped: Option<Box<ForeignKey>>,
        added: Option<Box<ForeignKey>>,
    },
    SetDefault {
        table: TableName,
        column: String,
        expression: String,
        may_lack_sequence: bool,
    },
    CreateTrigger(TriggerScript),
}

/// If the connection breaks in the middle of a statement, the client sends its beginning. The
/// version comment makes that a syntax error.
pub(super) fn indivisible_statement(statement: &str) -> OutgoingStatement {
    format!("/*! {statement} */").into()
}

pub(super) fn rename_statement(
    renames: impl IntoIterator<Item = (TableName, TableName)>,
) -> Option<OutgoingStatement> {
    let clauses: Vec<String> = renames
        .into_iter()
        .map(|(from, to)| format!("{} TO {}", quote_table(&from), quote_table(&to)))
        .collect();
    (!clauses.is_empty())
        .then(|| indivisible_statement(&format!("RENAME TABLE {}", clauses.join(", "))))
}

impl Change {
    /// Returns the statements. `hidden` has the tables that are hidden at this point; a table that
    /// gets one of the names in `to_hide` joins them.
    pub(super) fn render(&self, to_hide: &Renames, hidden: &mut Renames) -> Vec<OutgoingStatement> {
        let actual = |table| hidden.get(table).unwrap_or(table);
        match self {
            Self::Sql(statement) => vec![statement.clone()],
            Self::Rename(renames) => {
                Vec::from_iter(rename_statement(rename_hidden(renames, to_hide, hidden)))
            }
            Self::AlterKey {
                table,
                dropped,
                added,
            } => {
                let dropping = dropped.as_deref().map(|key| drop_clause(key, hidden));
                let adding = added.as_deref().map(|key| {
                    let parent = actual(&key.parent).clone();
                    ForeignKey {
                        parent,
                        ..key.clone()
                    }
                    .add_clause()
                });
                // Not in a version comment: InnoDB would overlook the DROP when it copies the table.
                let statement = format!(
                    "BEGIN NOT ATOMIC ALTER TABLE {} {}; END",
                    quote_table(actual(table)),
                    Vec::from_iter(dropping.into_iter().chain(adding)).join(", ")
                );
                vec![statement.into()]
            }
            Self::SetDefault {
                table,
                column,
                expression,
                may_lack_sequence,
            } => {
                let mut statement = format!(
                    "ALTER TABLE {} ALTER {} SET DEFAULT ({expression})",
                    quote_table(actual(table)),
                    quote_name(column)
                );
                if *may_lack_sequence {
                    statement = ignoring_error(ER_NO_SUCH_TABLE, &statement);
                }
                vec![statement.into()]
            }
            Self::CreateTrigger(trigger) => match hidden.get(&trigger.table) {
                Some((_, table)) => trigger.statements_on(table),
                None => trigger.statements.clone(),
            },
        }
    }
}

/// Returns the renames with hidden names. Placeholders move along, so that exactly the hidden tables
/// have one.
fn rename_hidden(
    renames: &[(TableName, TableName)],
    to_hide: &Renames,
    hidden: &mut Renames,
) -> Vec<(TableName, TableName)> {
    let before = hidden.clone();
    let mut all = Vec::new();
    for (from, to) in renames {
        let from = hidden.remove(from).unwrap_or_else(|| from.clone());
        let hidden_name = to_hide.get(to);
        hidden.extend(hidden_name.map(|name| (to.clone(), name.clone())));
        all.push((from, hidden_name.unwrap_or(to).clone()));
    }
    for (own, name) in to_hide {
        match (before.contains_key(own), hidden.contains_key(own)) {
            (true, false) => all.push((own.clone(), parked_placeholder(name))),
            (false, true) => all.push((parked_placeholder(name), own.clone())),
            _ => {}
        }
    }
    all
}

/// A generated name has followed its hidden table, unless the key was added since.
fn drop_clause(key: &ForeignKey, hidden: &Renames) -> String {
    let mut renamed = key.clone();
    renamed.follow(hidden);
    if renamed.name == key.name {
        return key.drop_clause();
    }
    [&key.name, &renamed.name]
        .map(|name| format!("DROP FOREIGN KEY IF EXISTS {}", quote_name(name)))
        .join(", ")
}
