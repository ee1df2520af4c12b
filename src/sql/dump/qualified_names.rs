//! Tells `database.object` from `table.column`. A table or an alias may have the name of a database,
//! so that only the position in the statement shows which one is meant.

use std::collections::BTreeSet;

use super::tokens::Token;

/// The keywords before the name of one object.
const OBJECT_KEYWORDS: [&str; 17] = [
    "VIEW",
    "INSERT",
    "REPLACE",
    "INTO",
    "CALL",
    "TRUNCATE",
    "REFERENCES",
    "TRIGGER",
    "EVENT",
    "PROCEDURE",
    "FUNCTION",
    "PACKAGE",
    "SEQUENCE",
    "TO",
    "RENAME",
    "HANDLER",
    "DESCRIBE",
];
/// The keywords before a list of tables.
const TABLE_LIST_KEYWORDS: [&str; 4] = ["UPDATE", "DELETE", "TABLE", "TABLES"];
/// The words that may stand between one of those keywords and the name.
const MODIFIERS: [&str; 9] = [
    "IF",
    "NOT",
    "EXISTS",
    "IGNORE",
    "LOW_PRIORITY",
    "HIGH_PRIORITY",
    "DELAYED",
    "QUICK",
    "BODY",
];
/// The keywords after which a comma no longer separates tables.
const TABLE_LIST_ENDS: [&str; 11] = [
    "SELECT",
    "WHERE",
    "SET",
    "BY",
    "HAVING",
    "LIMIT",
    "VALUES",
    "RETURNING",
    "DUPLICATE",
    "EACH",
    ";",
];
const SEQUENCE_FUNCTIONS: [&str; 3] = ["NEXTVAL", "LASTVAL", "SETVAL"];
/// The functions in whose arguments `FROM` precedes an expression.
const FUNCTIONS_WITH_FROM: [&str; 5] = ["EXTRACT", "TRIM", "SUBSTRING", "SUBSTR", "MID"];

/// Finds each `database.object` of a statement, as the tokens of its two names.
#[must_use]
pub fn find_qualified_objects<'a>(tokens: &[Token<'a>]) -> Vec<(Token<'a>, Token<'a>)> {
    let is_at =
        |index: usize, words: &[&str]| tokens.get(index).is_some_and(|it| it.is_one_of(words));
    let lowercase = |index: usize| tokens[index].unquoted().to_lowercase();
    let (mut qualifiers, plain_names): (Vec<usize>, Vec<usize>) = (0..tokens.len())
        .filter(|index| tokens[*index].is_identifier())
        .partition(|index| is_at(index + 1, &["."]));
    qualifiers.retain(|&index| index == 0 || !is_at(index - 1, &[".", "@"]));
    // The point of a number, as in `4.99`.
    qualifiers.retain(|&index| !tokens[index].bytes.iter().all(u8::is_ascii_digit));
    if qualifiers.is_empty() {
        return Vec::new();
    }

    // A column is qualified by a name that the statement introduces, or by a row of a trigger.
    let mut possible_tables: BTreeSet<String> = plain_names.into_iter().map(lowercase).collect();
    possible_tables.extend(["old", "new"].map(str::to_owned));
    let is_object_position = find_object_positions(tokens);

    qualifiers
        .into_iter()
        .filter(|&index| {
            is_object_position[index]
                || is_at(index + 3, &[".", "("])
                || !possible_tables.contains(&lowercase(index))
        })
        .filter_map(|index| Some((tokens[index], *tokens.get(index + 2)?)))
        .collect()
}

/// What the tokens within one pair of parentheses are a part of.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Clause {
    TableList,
    /// A list of tables after its first `JOIN`, where `ON` begins a condition.
    Join,
    ArgumentsWithFrom,
    Other,
}

/// For each token, whether the grammar expects the name of an object there.
#[must_use]
pub fn find_object_positions(tokens: &[Token<'_>]) -> Vec<bool> {
    let mut positions = Vec::with_capacity(tokens.len());
    let mut enclosing_clauses = Vec::new();
    let mut clause = Clause::Other;
    let mut expects_object = false;

    for (index, token) in tokens.iter().enumerate() {
        positions.push(expects_object);
        let is = |word: &str| token.is_keyword_or_symbol(word);
        let follows = |distance: usize, words: &[&str]| {
            index
                .checked_sub(distance)
                .is_some_and(|earlier| tokens[earlier].is_one_of(words))
        };
        let is_in_list = matches!(clause, Clause::TableList | Clause::Join);

        (clause, expects_object) = if follows(1, &[".", "@"]) {
            (clause, false)
        } else if is("(") {
            enclosing_clauses.push(clause);
            if expects_object && is_in_list && !follows(1, &OBJECT_KEYWORDS) {
                (Clause::TableList, true)
            } else if follows(1, &FUNCTIONS_WITH_FROM) {
                (Clause::ArgumentsWithFrom, false)
            } else {
                (Clause::Other, follows(1, &SEQUENCE_FUNCTIONS))
            }
        } else if is(")") {
            (enclosing_clauses.pop().unwrap_or(Clause::Other), false)
        } else if token.is_one_of(&TABLE_LIST_ENDS) || (is("UPDATE") && follows(1, &["KEY"])) {
            (Clause::Other, false)
        } else if is("JOIN") || (is("STRAIGHT_JOIN") && is_in_list) {
            (Clause::Join, true)
        } else if token.is_one_of(&TABLE_LIST_KEYWORDS)
            || (is("FROM") && clause != Clause::ArgumentsWithFrom)
        {
            (Clause::TableList, true)
        } else {
            let precedes_object = token.is_one_of(&OBJECT_KEYWORDS)
                || (token.is_one_of(&MODIFIERS) && expects_object)
                || (token.is_one_of(&[",", "USING"]) && is_in_list)
                || (is("ON") && clause != Clause::Join)
                || (is("LIKE") && (clause == Clause::TableList || follows(1, &["("])))
                || (is("FOR") && follows(1, &["VALUE"]))
                || (is("OF") && follows(2, &["ROW"]));
            (clause, precedes_object)
        };
    }
    positions
}

#[cfg(test)]
mod tests;
