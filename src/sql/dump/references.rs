//! The pairs of columns that foreign keys compare.

use std::collections::{BTreeMap, BTreeSet};

use super::DumpStatement;
use super::meaning::{ObjectKind, ObjectName, StatementMeaning};
use super::tokens::{Token, Tokens};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ColumnName {
    pub database: String,
    pub table: String,
    /// In lower case.
    pub column: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ColumnReference {
    pub child: ColumnName,
    pub parent: ColumnName,
}

impl ColumnName {
    #[must_use]
    pub fn new(database: &str, table: &str, column: &str) -> Self {
        Self {
            database: database.to_owned(),
            table: table.to_owned(),
            column: column.to_lowercase(),
        }
    }
}

impl std::fmt::Display for ColumnName {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}.{}.{}", self.database, self.table, self.column)
    }
}

fn parse_columns(tokens: &mut Tokens<'_>, database: &str, table: &str) -> Vec<ColumnName> {
    tokens.skip_past(&["("]);
    let names = tokens
        .take_while(|it| it.bytes != b")")
        .filter(Token::is_identifier);
    names
        .map(|it| ColumnName::new(database, table, &it.unquoted()))
        .collect()
}

/// Those of the `FOREIGN KEY` clauses in a `CREATE TABLE` or `ALTER TABLE`.
#[must_use]
pub fn find_references(statement: &DumpStatement) -> Vec<ColumnReference> {
    let table = match &statement.meaning {
        StatementMeaning::Create(it) if it.kind == ObjectKind::Table => &it.name,
        StatementMeaning::AlterTable(table) => table,
        _ => return Vec::new(),
    };
    let database = statement.database_of(table);
    let mut tokens = statement.tokens();
    let mut references = Vec::new();
    while tokens.skip_past(&["FOREIGN"]).is_some() {
        let children = parse_columns(&mut tokens, database, &table.name);
        if tokens.consume_if_next(&["REFERENCES"])
            && let Some(parent) = ObjectName::parse(&mut tokens)
        {
            let [database, table] = [parent.database.as_deref().unwrap_or(database), &parent.name]
                .map(|it| statement.normalize_name(it));
            let pairs = children
                .into_iter()
                .zip(parse_columns(&mut tokens, &database, &table));
            references.extend(pairs.map(|(child, parent)| ColumnReference { child, parent }));
        }
    }
    references
}

/// The groups of columns that are linked directly, or through others.
pub(super) fn linked_groups(references: &[ColumnReference]) -> Vec<BTreeSet<&ColumnName>> {
    let mut neighbours = BTreeMap::<_, Vec<_>>::new();
    for ColumnReference { child, parent } in references {
        neighbours.entry(child).or_default().push(parent);
        neighbours.entry(parent).or_default().push(child);
    }
    let mut groups = Vec::new();
    while let Some((first, mut pending)) = neighbours.pop_first() {
        let mut group = BTreeSet::from([first]);
        while let Some(name) = pending.pop() {
            group.insert(name);
            pending.extend(neighbours.remove(name).into_iter().flatten());
        }
        groups.push(group);
    }
    groups
}
