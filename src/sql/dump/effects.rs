//! Which statements read or destroy rows that the dump has not inserted.

use super::DumpStatement;
use super::meaning::{ObjectKind, ObjectName, RowChange, StatementMeaning};
use super::qualified_names::find_qualified_objects;

/// The first words of unclassified statements that leave all rows as they are.
const HARMLESS_VERBS: [&str; 8] = [
    "DO",
    "CREATE",
    "RENAME",
    "PREPARE",
    "DEALLOCATE",
    "SAVEPOINT",
    "RELEASE",
    "ROLLBACK",
];

/// Whether `statement` may delete or overwrite rows, or give way to them. Statements that drop or
/// replace a table are not judged here, because that depends on whether it exists.
#[must_use]
pub fn may_overwrite_rows(statement: &DumpStatement) -> bool {
    let mut tokens = statement.tokens();
    match &statement.meaning {
        StatementMeaning::ChangeRows { table, change } => {
            let mut verbs = statement
                .tokens()
                .take_while(|it| it.start < table.span.start);
            *change == RowChange::Computed
                || verbs.any(|it| it.is_one_of(&["REPLACE", "IGNORE"]))
                || *change == RowChange::Overwrite && tokens.skip_past(&["DUPLICATE"]).is_some()
        }
        StatementMeaning::AlterTable(_) => tokens
            .skip_past(&["TRUNCATE", "DROP", "IGNORE", "DISCARD"])
            .is_some(),
        StatementMeaning::Other => !tokens.consume_if_one_of(&HARMLESS_VERBS),
        _ => false,
    }
}

#[must_use]
pub fn reads_row_count(statement: &DumpStatement) -> bool {
    use StatementMeaning::{ChangeRows, Query, Set};

    matches!(statement.meaning, ChangeRows { .. } | Query | Set(_))
        && statement.tokens().skip_past(&["ROW_COUNT"]).is_some()
}

/// The databases that qualify a name in `statement`.
#[must_use]
pub fn find_named_databases(statement: &DumpStatement) -> Vec<String> {
    let objects = find_qualified_objects(&Vec::from_iter(statement.tokens()));
    objects
        .iter()
        .map(|it| statement.normalize_name(&it.0.unquoted()))
        .collect()
}

/// The tables from which `statement` copies rows, values or a definition, as `(database, table)`.
/// A name in a later list, such as that of `ORDER BY`, may be taken for one.
pub(super) fn find_read_tables(
    statement: &DumpStatement,
    may_have_subquery: bool,
) -> Vec<(String, String)> {
    let mut tokens = statement.tokens();
    let mut names = Vec::new();
    let can_copy = match &statement.meaning {
        StatementMeaning::ChangeRows { change, .. } => {
            may_have_subquery || *change == RowChange::Computed
        }
        StatementMeaning::Create(creation) if creation.kind == ObjectKind::Table => {
            tokens.find(|it| it.end() == creation.name.span.end);
            tokens.consume_if_next(&["("]);
            if tokens.consume_if_next(&["LIKE"]) {
                names.extend(ObjectName::parse(&mut tokens));
            }
            true
        }
        StatementMeaning::Query => statement.tokens().skip_past(&["INTO", "@"]).is_some(),
        StatementMeaning::Set(_) | StatementMeaning::Other => true,
        _ => false,
    };
    let mut introducers = &["SELECT"][..];
    while can_copy && let Some(word) = tokens.skip_past(introducers) {
        if word.is_keyword_or_symbol("SELECT") {
            tokens.skip_past(&["FROM"]);
            introducers = &["SELECT", "FROM", "JOIN", "STRAIGHT_JOIN", ","];
        }
        while tokens.consume_if_next(&["("]) {}
        names.extend(ObjectName::parse(&mut tokens.clone()));
    }
    let normalized = |name: &ObjectName| {
        [statement.database_of(name), &name.name]
            .map(|it| statement.normalize_name(it))
            .into()
    };
    names.iter().map(normalized).collect()
}
