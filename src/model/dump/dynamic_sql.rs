//! SQL that a script builds from strings. A restore cannot rename a database in it, because the
//! same strings may be data.

use crate::model::sql::piece::SqlTokenKind;

use super::inventory::{DumpInventory, ObjectKey};
use super::meaning::{ObjectKind, ObjectName, StatementMeaning};
use super::{DumpLocation, DumpStatement};

/// The statements that may take part in building SQL. There are none if the script runs no such SQL.
pub struct DynamicSql<'a>(Vec<&'a DumpStatement>);

impl DynamicSql<'_> {
    fn find_string(&self, is_wanted: impl Fn(&str) -> bool) -> Option<&DumpLocation> {
        let found = self.0.iter().find(|statement| {
            statement.tokens().any(|it| {
                it.kind == SqlTokenKind::StringLiteral
                    && is_wanted(&statement.normalize_name(&it.unquoted()))
            })
        });
        found.map(|it| &it.location)
    }

    #[must_use]
    pub fn find_name(&self, database: &str) -> Option<&DumpLocation> {
        self.find_string(|it| contains_name(it, database))
    }

    /// Finds a string that follows a database name from rows, as in `CONCAT(table_schema, '.', table_name)`,
    /// unless the script refers to the database `own`.
    #[must_use]
    pub fn find_computed_name(&self, own: &str) -> Option<&DumpLocation> {
        let names_own = self.find_name(own).is_some()
            || self
                .0
                .iter()
                .any(|it| has(it, "DATABASE") || has(it, "SCHEMA"));
        self.find_string(|it| !names_own && it.trim_start_matches('`').starts_with('.'))
    }
}

impl DumpInventory {
    /// `is_run` selects among the statements that name no single object.
    pub fn dynamic_sql(&self, is_run: impl Fn(&DumpStatement) -> bool) -> DynamicSql<'_> {
        let has_calls = self
            .unclassified_statements()
            .any(|it| is_run(it) && has(it, "CALL"));
        let statements = self.non_row_statements.iter().map(|it| &it.0);
        let code = Vec::from_iter(statements.filter(|it| match &it.meaning {
            StatementMeaning::Other => is_run(it),
            StatementMeaning::Set(_) | StatementMeaning::Query => true,
            StatementMeaning::Create(creation) => has_calls && creation.kind.is_routine(),
            _ => false,
        }));
        let is_dynamic = code
            .iter()
            .any(|it| has(it, "EXECUTE") || self.calls_unknown_procedure(it));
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

fn has(statement: &DumpStatement, word: &str) -> bool {
    statement.tokens().skip_past(&[word]).is_some()
}

fn contains_name(text: &str, name: &str) -> bool {
    let continues_name = |it: char| it.is_alphanumeric() || "_$-".contains(it);
    let text = text.replace("\\n", " ").replace("\\t", " ");
    text.match_indices(name).any(|(start, _)| {
        !text[..start].ends_with(continues_name)
            && !text[start + name.len()..].starts_with(continues_name)
    })
}
