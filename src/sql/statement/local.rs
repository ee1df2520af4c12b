//! Which statements change only the server that runs them: settings and replication, nothing that
//! is replicated itself.

use super::guard::ensure_read_only;
use super::piece::{Quoting, SqlToken, SqlTokenKind, tokenize_sql};

/// Whether the statement affects only the server that runs it. Like [`ensure_read_only`], this
/// check catches mistakes and is not a security boundary.
#[must_use]
pub fn is_server_local(statement: &str, quoting: Quoting) -> bool {
    let significant: Vec<SqlToken> = tokenize_sql(statement, quoting)
        .filter(|piece| piece.is_significant() || piece.is_unterminated)
        .collect();
    if significant.iter().any(|piece| {
        piece.is_unterminated
            || piece.kind == SqlTokenKind::ExecutableCommentStart
            || piece.is_symbol(";")
    }) {
        return false;
    }

    let has_word_at = |index: usize, words: &[&str]| {
        significant
            .get(index)
            .is_some_and(|piece| words.iter().any(|word| piece.is_keyword(word)))
    };
    let is_about_replica = has_word_at(1, &["slave", "replica"])
        || (has_word_at(1, &["all"]) && has_word_at(2, &["slaves", "replicas"]));

    (has_word_at(0, &["start", "stop"]) && is_about_replica)
        || (has_word_at(0, &["reset"]) && has_word_at(1, &["slave", "replica"]))
        || (has_word_at(0, &["change"]) && has_word_at(1, &["master"]))
        || (has_word_at(0, &["purge"]) && has_word_at(1, &["binary", "master"]))
        || (has_word_at(0, &["flush"]) && has_word_at(1, &["local", "no_write_to_binlog"]))
        || has_word_at(0, &["kill"])
        || (has_word_at(0, &["set"]) && sets_only_variables(&significant[1..]))
        || ensure_read_only(statement, quoting).is_ok()
}

/// Whether a `SET` statement only assigns variables. This excludes setting a password or role,
/// which changes data, and `SET STATEMENT … FOR`, which runs another statement.
fn sets_only_variables(list: &[SqlToken]) -> bool {
    const NON_VARIABLE_KEYWORDS: [&str; 8] = [
        "password",
        "role",
        "default",
        "statement",
        "names",
        "character",
        "charset",
        "transaction",
    ];

    let mut depth = 0_i32;
    let mut assignments = list.split(|piece| {
        depth += i32::from(piece.is_symbol("(")) - i32::from(piece.is_symbol(")"));
        depth == 0 && piece.is_symbol(",")
    });
    assignments.all(|assignment| {
        assignment.first().is_some_and(|first| {
            !NON_VARIABLE_KEYWORDS
                .iter()
                .any(|other| first.is_keyword(other))
        })
    })
}

#[cfg(test)]
mod tests;
