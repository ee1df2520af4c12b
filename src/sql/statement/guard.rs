//! Which statements may run without `--write` (safety G4): a guard against mistakes, not against
//! intent. The allowed statements run in a read-only transaction, which stops stored functions that
//! write.

use std::fmt;

use super::piece::{Quoting, SqlToken, SqlTokenKind, tokenize_sql};

/// Why a statement does not count as read-only.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotReadOnlyReason {
    /// The statement begins with a word that is not allowed. Holds that word, which is empty if the
    /// statement begins with no word.
    DisallowedVerb(String),
    /// The statement writes a file with `SELECT … INTO OUTFILE` or `INTO DUMPFILE`.
    WritesFile,
    /// The statement locks rows with `FOR UPDATE`, `FOR SHARE` or `LOCK IN SHARE MODE`.
    LocksRows,
    /// The statement uses `SET` on something other than a user variable (`@name`).
    SetsNonUserVariable,
    /// The statement has an executable comment (`/*! … */`). Only the server knows whether it would
    /// run the contents.
    ExecutableComment,
    /// The text contains several statements. They were not split, because a custom delimiter is in
    /// effect.
    MultipleStatements,
    /// The statement begins with `WITH`, but its main part is not a `SELECT`.
    CteWithoutSelect,
    /// A quote or comment does not end.
    UnclosedQuoteOrComment,
}

impl fmt::Display for NotReadOnlyReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::DisallowedVerb(verb) if verb.is_empty() => {
                f.write_str("it does not begin with a word")
            }
            Self::DisallowedVerb(verb) => {
                write!(f, "{} may change something", verb.to_ascii_uppercase())
            }
            Self::WritesFile => {
                f.write_str("INTO OUTFILE and INTO DUMPFILE write a file on the server")
            }
            Self::LocksRows => f.write_str("it locks rows"),
            Self::SetsNonUserVariable => f.write_str("SET may only change @variables"),
            Self::ExecutableComment => f.write_str("some servers run what is in /*! … */"),
            Self::MultipleStatements => f.write_str("it is more than one statement"),
            Self::CteWithoutSelect => f.write_str("WITH may lead to a SELECT only"),
            Self::UnclosedQuoteOrComment => f.write_str("a quote or a comment in it does not end"),
        }
    }
}

/// Checks that a statement is SELECT, SHOW, EXPLAIN, DESCRIBE, CHECKSUM TABLE, WITH … SELECT, USE
/// or SET @x, and has no clause that writes or locks.
///
/// # Errors
/// The first reason why the statement is not read-only.
pub fn ensure_read_only(statement: &str, quoting: Quoting) -> Result<(), NotReadOnlyReason> {
    let all: Vec<SqlToken> = tokenize_sql(statement, quoting).collect();
    if all.iter().any(|piece| piece.is_unterminated) {
        return Err(NotReadOnlyReason::UnclosedQuoteOrComment);
    }

    let significant: Vec<SqlToken> = all.into_iter().filter(SqlToken::is_significant).collect();
    if significant
        .iter()
        .any(|piece| piece.kind == SqlTokenKind::ExecutableCommentStart)
    {
        return Err(NotReadOnlyReason::ExecutableComment);
    }
    if significant.iter().any(|piece| piece.is_symbol(";")) {
        return Err(NotReadOnlyReason::MultipleStatements);
    }

    let verb_index = significant
        .iter()
        .position(|piece| !piece.is_symbol("("))
        .unwrap_or(significant.len());
    let verb = significant
        .get(verb_index)
        .filter(|piece| piece.kind == SqlTokenKind::Word)
        .map_or("", |piece| piece.text)
        .to_ascii_uppercase();

    match (verb.as_str(), verb_index) {
        ("SELECT", _) | ("SHOW" | "EXPLAIN" | "DESCRIBE" | "DESC", 0) => {}
        ("WITH", _) => ensure_cte_ends_in_select(&significant[verb_index + 1..])?,
        ("CHECKSUM", 0)
            if significant
                .get(1)
                .is_some_and(|piece| piece.is_keyword("table") || piece.is_keyword("tables")) => {}
        ("USE", 0) if significant.len() == 2 => {}
        ("SET", 0) => ensure_only_user_variables(&significant[1..])?,
        _ => return Err(NotReadOnlyReason::DisallowedVerb(verb)),
    }

    ensure_no_file_or_lock_clause(&significant)
}

fn ensure_no_file_or_lock_clause(significant: &[SqlToken]) -> Result<(), NotReadOnlyReason> {
    for pair in significant.windows(2) {
        if pair[0].is_keyword("into")
            && (pair[1].is_keyword("outfile") || pair[1].is_keyword("dumpfile"))
        {
            return Err(NotReadOnlyReason::WritesFile);
        }
        if (pair[0].is_keyword("for")
            && (pair[1].is_keyword("update") || pair[1].is_keyword("share")))
            || (pair[0].is_keyword("lock") && pair[1].is_keyword("in"))
        {
            return Err(NotReadOnlyReason::LocksRows);
        }
    }
    Ok(())
}

/// Checks that what follows `WITH` is `[RECURSIVE] name [(columns)] AS (…) [CYCLE … RESTRICT], …
/// SELECT`.
fn ensure_cte_ends_in_select(mut rest: &[SqlToken]) -> Result<(), NotReadOnlyReason> {
    if rest
        .first()
        .is_some_and(|piece| piece.is_keyword("recursive"))
    {
        rest = &rest[1..];
    }

    loop {
        let [name, after @ ..] = rest else {
            return Err(NotReadOnlyReason::CteWithoutSelect);
        };
        if !matches!(name.kind, SqlTokenKind::Word | SqlTokenKind::QuotedName) {
            return Err(NotReadOnlyReason::CteWithoutSelect);
        }

        let after = skip_parenthesized(after).unwrap_or(after);
        let [word, body @ ..] = after else {
            return Err(NotReadOnlyReason::CteWithoutSelect);
        };
        let Some(mut next) = skip_parenthesized(body).filter(|_| word.is_keyword("as")) else {
            return Err(NotReadOnlyReason::CteWithoutSelect);
        };

        if next.first().is_some_and(|piece| piece.is_keyword("cycle")) {
            let end = next
                .iter()
                .position(|piece| piece.is_keyword("restrict"))
                .ok_or(NotReadOnlyReason::CteWithoutSelect)?;
            next = &next[end + 1..];
        }

        match next.first() {
            Some(piece) if piece.is_symbol(",") => rest = &next[1..],
            Some(piece) if piece.is_keyword("select") => return Ok(()),
            _ => return Err(NotReadOnlyReason::CteWithoutSelect),
        }
    }
}

/// Skips the parenthesized group at the start of `pieces`, and returns the remaining tokens. `None`
/// if there is no such group.
fn skip_parenthesized<'a, 'b>(pieces: &'b [SqlToken<'a>]) -> Option<&'b [SqlToken<'a>]> {
    let mut depth = 0_usize;
    for (index, piece) in pieces.iter().enumerate() {
        if piece.is_symbol("(") {
            depth += 1;
        } else if piece.is_symbol(")") {
            depth = depth.checked_sub(1)?;
        }
        if depth == 0 {
            return (index > 0).then(|| &pieces[index + 1..]);
        }
    }
    None
}

/// Checks that every assignment in the list is to a `@variable`.
fn ensure_only_user_variables(list: &[SqlToken]) -> Result<(), NotReadOnlyReason> {
    let mut depth = 0_i32;
    let assignments = list.split(|piece| {
        depth += i32::from(piece.is_symbol("(")) - i32::from(piece.is_symbol(")"));
        depth == 0 && piece.is_symbol(",")
    });

    for assignment in assignments {
        let [sigil, rest @ ..] = assignment else {
            return Err(NotReadOnlyReason::SetsNonUserVariable);
        };

        let name_length = rest
            .iter()
            .take_while(|piece| !piece.is_symbol("=") && !piece.is_symbol(":"))
            .count();
        let is_valid_name = rest[..name_length].iter().all(|piece| {
            matches!(
                piece.kind,
                SqlTokenKind::Word | SqlTokenKind::QuotedName | SqlTokenKind::StringLiteral
            ) || piece.is_symbol(".")
        });

        if !sigil.is_symbol("@") || name_length == 0 || name_length == rest.len() || !is_valid_name
        {
            return Err(NotReadOnlyReason::SetsNonUserVariable);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
