//! Which statements can destroy rows that the dump has not inserted.

use super::DumpStatement;
use super::meaning::{RowChange, StatementMeaning};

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
