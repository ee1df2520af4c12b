//! SQL that a script builds from strings. A restore cannot rename a database in it, because the
//! same strings may be data.

use std::collections::BTreeSet;

use crate::statement::piece::SqlTokenKind;

use super::inventory::{DumpInventory, ObjectKey, is_user_database};
use super::meaning::{ObjectKind, ObjectName, StatementMeaning};
use super::{DumpLocation, DumpStatement};

/// The statements that may take part in building SQL. There are none if the script runs no such SQL.
pub struct DynamicSql<'a>(Vec<&'a DumpStatement>);

impl DynamicSql<'_> {
    fn find(&self, is_wanted: impl Fn(&DumpStatement) -> bool) -> Option<&DumpLocation> {
        self.0
            .iter()
            .find(|it| is_wanted(it))
            .map(|it| &it.location)
    }

    #[must_use]
    pub fn find_name(&self, database: &str) -> Option<&DumpLocation> {
        self.find(|statement| {
            string_literals(statement)
                .any(|it| contains_name(&statement.normalize_name(&it), database))
        })
    }

    /// Finds a statement that joins the name of a database to SQL, as in `CONCAT(table_schema, '.', table_name)`,
    /// and does not refer to the database `own`. A routine may get that from its callers.
    #[must_use]
    pub fn find_computed_name(&self, own: &str) -> Option<&DumpLocation> {
        let assignments = self
            .0
            .iter()
            .filter(|it| selects_database(it, own) && !it.contains_token("CONCAT"));
        let own_variables = BTreeSet::from_iter(assignments.flat_map(|it| user_variables(it)));
        let refers_to_own = |it: &DumpStatement| {
            selects_database(it, own) || user_variables(it).any(|it| own_variables.contains(&it))
        };
        let is_passed = self
            .find(|it| it.contains_token("CALL") && refers_to_own(it))
            .is_some();
        self.find(|statement| {
            let is_routine = matches!(statement.meaning, StatementMeaning::Create(_));
            string_literals(statement).any(|it| adjoins_database_name(&it))
                && !(refers_to_own(statement) || is_routine && is_passed)
        })
    }

    /// Finds a statement that may get SQL from rows, or from an encoded string.
    #[must_use]
    pub fn find_hidden_text(&self) -> Option<&DumpLocation> {
        self.find(|statement| {
            let passes_text_on = matches!(statement.meaning, StatementMeaning::Create(_))
                || statement
                    .tokens()
                    .skip_past(&["@", "EXECUTE", "PREPARE", "CALL"])
                    .is_some();
            passes_text_on && (has_encoded_string(statement) || selects_text_of_rows(statement))
        })
    }
}

impl DumpInventory {
    /// `is_run` selects among the statements that name no single object.
    pub fn dynamic_sql(&self, is_run: impl Fn(&DumpStatement) -> bool) -> DynamicSql<'_> {
        let has_calls = self
            .unclassified_statements()
            .any(|it| is_run(it) && it.contains_token("CALL"));
        let statements = self.non_row_statements.iter().map(|it| &it.0);
        let code = Vec::from_iter(statements.filter(|it| match &it.meaning {
            StatementMeaning::Other => is_run(it),
            StatementMeaning::Set(_) => true,
            StatementMeaning::Query => it.contains_token("@"),
            StatementMeaning::Create(creation) => has_calls && creation.kind.is_routine(),
            _ => false,
        }));
        let is_dynamic = code
            .iter()
            .any(|it| it.contains_token("EXECUTE") || self.calls_unknown_procedure(it));
        DynamicSql(if is_dynamic { code } else { Vec::new() })
    }

    fn calls_unknown_procedure(&self, statement: &DumpStatement) -> bool {
        let mut tokens = statement.tokens();
        let mut called = std::iter::from_fn(|| {
            tokens.skip_past(&["CALL"])?;
            ObjectName::parse(&mut tokens)
        });
        called.any(|it| {
            self.object(
                statement.database_of(&it),
                &ObjectKey::new(ObjectKind::Procedure, &it.name),
            )
            .is_none()
        })
    }
}

fn string_literals(statement: &DumpStatement) -> impl Iterator<Item = String> {
    statement
        .tokens()
        .filter(|it| it.kind == SqlTokenKind::StringLiteral)
        .map(|it| it.unquoted())
}

fn user_variables(statement: &DumpStatement) -> impl Iterator<Item = String> {
    let mut tokens = statement.tokens();
    std::iter::from_fn(move || {
        tokens.skip_past(&["@"])?;
        Some(tokens.next()?.unquoted().to_lowercase())
    })
}

/// Whether it has `DATABASE()` or that name, other than to exclude it.
fn selects_database(statement: &DumpStatement, name: &str) -> bool {
    let tokens = Vec::from_iter(statement.tokens());
    tokens.iter().enumerate().any(|(index, token)| {
        let is_name = if token.kind == SqlTokenKind::StringLiteral {
            contains_name(&statement.normalize_name(&token.unquoted()), name)
        } else {
            token.is_one_of(&["DATABASE", "SCHEMA"])
                && tokens.get(index + 1).is_some_and(|it| it.bytes == b"(")
        };
        is_name
            && !tokens[index.saturating_sub(3)..index]
                .iter()
                .any(|it| it.is_one_of(&["<", "!", "NOT"]))
    })
}

fn adjoins_database_name(text: &str) -> bool {
    let text = text.trim_matches(['`', ' ']).to_uppercase();
    let statement = text.trim_end_matches(" IF EXISTS");
    text.starts_with('.') && !text.starts_with("..")
        || ["USE", "DROP DATABASE", "DROP SCHEMA"].contains(&statement)
}

fn has_encoded_string(statement: &DumpStatement) -> bool {
    statement
        .tokens()
        .zip(statement.tokens().skip(1))
        .any(|(previous, token)| {
            token.bytes.starts_with(b"0x")
                || token.is_one_of(&["UNHEX", "FROM_BASE64"])
                || previous.is_keyword_or_symbol("X") && token.kind == SqlTokenKind::StringLiteral
        })
}

/// Counts, highest ids and conditions, as migrations read them, are no text.
fn selects_text_of_rows(statement: &DumpStatement) -> bool {
    let (mut tokens, mut selects_text) = (statement.tokens(), false);
    while let Some(word) = tokens.skip_past(&["SELECT", "FROM", "COUNT", "MAX", "WHEN", ";"]) {
        if selects_text
            && word.is_keyword_or_symbol("FROM")
            && ObjectName::parse(&mut tokens.clone())
                .is_some_and(|it| is_user_database(&statement.database_of(&it).to_lowercase()))
        {
            return true;
        }
        selects_text =
            word.is_keyword_or_symbol("SELECT") && !tokens.consume_if_next(&["1", "FROM"]);
    }
    false
}

fn contains_name(text: &str, name: &str) -> bool {
    let continues_name = |it: char| it.is_alphanumeric() || "_$-".contains(it);
    let text = text.replace("\\n", " ").replace("\\t", " ");
    text.match_indices(name).any(|(start, _)| {
        !text[..start].ends_with(continues_name)
            && !text[start + name.len()..].starts_with(continues_name)
    })
}
