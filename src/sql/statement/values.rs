//! Removes the values from statements, and from the errors that quote them.
//!
//! A statement may be cut off anywhere, and the `sql_mode` of its session is unknown. The text ends
//! where two modes would disagree about what is a value.

use std::sync::LazyLock;

use regex::Regex;

use super::piece::{Quoting, SqlToken, SqlTokenKind, tokenize_sql};

/// The words after which a server's error quotes a name or another message, in lower case.
const WORDS_BEFORE_NAME: &str = "collation column constraint database engine error field file function in \
    index key log master partition plugin procedure table tablespace trigger type user variable view";
/// What follows a quoted value in a server's error, the most specific first.
const TEXTS_AFTER_VALUE: [&str; 4] = [
    " for key '",
    " for column ",
    "' on query. ",
    ", Error_code: ",
];
/// Matches the start of a quotation, or of a row of InnoDB. The group is the word before a quote.
static QUOTATION_START: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(\w*):?[ =(]['"]|for value |DATA TUPLE: "#).expect("the pattern is constant")
});
/// Matches the quote after a statement in an error, and what the error log adds to it.
static STATEMENT_END: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"'(, Gtid [\d-]+)?(, Internal MariaDB error code: \d+)?$")
        .expect("the pattern is constant")
});

/// The tokens of a statement as far as they are the same in every `sql_mode`, and whether that is
/// the whole statement.
fn unambiguous_tokens(statement: &str) -> (Vec<SqlToken<'_>>, bool) {
    let mut tokens = Vec::new();
    let mut is_in_executable_comment = false;
    for token in tokenize_sql(statement, Quoting::default()) {
        let is_ambiguous = match token.kind {
            // A server that skips an executable comment does not read the quotes in it.
            SqlTokenKind::StringLiteral => {
                token.text.contains("\\'")
                    || token.text.contains("\\\"")
                    || (is_in_executable_comment && token.text.contains("*/"))
            }
            SqlTokenKind::QuotedName => token.text.contains(['\'', '"']),
            SqlTokenKind::ExecutableCommentStart | SqlTokenKind::ExecutableCommentEnd => {
                is_in_executable_comment = token.kind == SqlTokenKind::ExecutableCommentStart;
                false
            }
            // With `MSSQL`, brackets enclose a name.
            _ => token.is_symbol("["),
        };
        if is_ambiguous || token.is_unterminated {
            return (tokens, false);
        }
        tokens.push(token);
    }
    (tokens, true)
}

fn is_value(token: &SqlToken) -> bool {
    token.kind == SqlTokenKind::StringLiteral
        || token.text.starts_with(|first: char| first.is_ascii_digit())
}

/// The statement with `?` for each string, number and comment, and whether it is complete.
#[must_use]
pub fn mask_values(statement: &str) -> (String, bool) {
    let (tokens, is_complete) = unambiguous_tokens(statement);
    let masked = tokens.iter().map(|token| {
        if is_value(token) || token.kind == SqlTokenKind::Comment {
            "?"
        } else {
            token.text
        }
    });
    (masked.collect(), is_complete)
}

/// What statements have in common that differ only in values, in the number of rows or list items,
/// in spacing or in comments. It assumes the default `sql_mode`.
#[must_use]
pub fn statement_form(statement: &str) -> String {
    let mut form = String::with_capacity(statement.len());
    let mut is_after_space = false;
    for token in tokenize_sql(statement, Quoting::default()) {
        if !token.is_significant() {
            is_after_space = !form.is_empty();
        } else if is_value(&token)
            || (token.text.eq_ignore_ascii_case("NULL") && form.ends_with(['(', ',', '=']))
        {
            // A sign belongs to the number.
            if form
                .strip_suffix('-')
                .is_some_and(|before| before.trim_end().ends_with(['(', ',', '=', '<', '>']))
            {
                form.pop();
            }
            match form
                .trim_end()
                .strip_suffix([',', '.'])
                .filter(|list| list.ends_with('?'))
            {
                Some(list) => form.truncate(list.len()),
                None => form.push_str(if is_after_space && !form.ends_with('(') {
                    " ?"
                } else {
                    "?"
                }),
            }
        } else {
            if is_after_space && !form.ends_with('(') && ![")", ",", ";"].contains(&token.text) {
                form.push(' ');
            }
            form.push_str(token.text);
            if let Some(rows) = form
                .strip_suffix("(?)")
                .and_then(|rest| rest.trim_end().strip_suffix(','))
                .filter(|rows| rows.ends_with("(?)"))
            {
                form.truncate(rows.len());
            }
        }
        is_after_space &= !token.is_significant();
    }
    form.truncate(form.trim_end_matches(';').len());
    form
}

/// The statement with `?` for a value or a list of values, without comments, and with single
/// spaces. Statements that differ only in values have the same result.
#[must_use]
pub fn without_values(statement: &str) -> String {
    let (tokens, is_complete) = unambiguous_tokens(statement);
    let mut text = String::new();
    for token in tokens {
        if is_value(&token) {
            let before = text.trim_end();
            match (before.strip_suffix("?,")).or_else(|| before.strip_suffix("?.")) {
                Some(before_list) => text.truncate(before_list.len() + 1),
                None => text.push('?'),
            }
        } else if token.is_significant() {
            text.push_str(token.text);
        } else if !text.ends_with(' ') {
            text.push(' ');
        }
    }

    if !is_complete {
        text.push('…');
    }
    text.trim().to_owned()
}

/// The error of a replica's SQL thread without the values of its statement or row.
#[must_use]
pub fn error_without_values(error: &str) -> String {
    const BEFORE_STATEMENT: &str = ". Query: '";
    match error.split_once(BEFORE_STATEMENT) {
        None => message_without_values(error),
        // One of the two is part of a value.
        Some((message, rest)) if rest.contains(BEFORE_STATEMENT) => message_without_values(message),
        Some((message, rest)) => {
            let end = STATEMENT_END.find(rest).map_or(rest.len(), |it| it.start());
            format!(
                "{}{BEFORE_STATEMENT}{}{}",
                message_without_values(message),
                without_values(&rest[..end]),
                &rest[end..]
            )
        }
    }
}

/// The offset of the first value in a server's error. Every quotation counts as one, unless it is
/// known to be a name.
#[must_use]
pub fn find_quoted_value(message: &str) -> Option<usize> {
    QUOTATION_START.captures_iter(message).find_map(|found| {
        let end = found.get(0)?.end();
        let Some(word) = found.get(1) else {
            return Some(end);
        };
        let mut known_words = WORDS_BEFORE_NAME.split(' ');
        (!known_words.any(|it| it.eq_ignore_ascii_case(word.as_str()))).then_some(end - 1)
    })
}

/// A server does not escape the quotes in a value, so it reaches to its last possible end.
fn message_without_values(message: &str) -> String {
    let Some(start) = find_quoted_value(message) else {
        return message.to_owned();
    };
    let (before, value) = message.split_at(start);
    let end = TEXTS_AFTER_VALUE.iter().find_map(|it| value.rfind(it));
    let after = end.filter(|end| *end > 0).map_or("", |end| &value[end..]);
    format!("{before}?{}", message_without_values(after))
}

#[cfg(test)]
mod tests;
