//! `mariadb-dump` writes `?` for a character of four bytes in the definition of an `ENUM` or a `SET`.
//! The rows keep that character, so a server loads such a value as the empty string, without an error.

use std::collections::BTreeSet;

use super::DumpStatement;
use crate::model::sql::piece::SqlTokenKind;

/// The members of a table's `ENUM` and `SET` columns that contain a `?`.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct MaskedMembers {
    members: BTreeSet<String>,
    /// Whether a row has one of them, with a character of four bytes in place of the `?`.
    pub loses_values: bool,
}

impl MaskedMembers {
    pub(super) fn add_definition(&mut self, statement: &DumpStatement) {
        let mut tokens = statement.tokens();
        while tokens.skip_past(&["ENUM", "SET"]).is_some() {
            if tokens.consume_if_next(&["("]) {
                let list = tokens
                    .by_ref()
                    .take_while(|it| !it.is_keyword_or_symbol(")"));
                self.members
                    .extend(list.map(|it| it.unquoted()).filter(|it| it.contains('?')));
            }
        }
    }

    pub(super) fn add_rows(&mut self, statement: &DumpStatement) {
        if self.members.is_empty() || self.loses_values {
            return;
        }
        let is_lost = |value: &str| {
            let masked = value.replace(|it: char| it.len_utf8() == 4, "?");
            masked != value && self.members.contains(&masked)
        };
        self.loses_values = statement
            .tokens()
            .filter(|it| it.kind == SqlTokenKind::StringLiteral && !it.bytes.is_ascii())
            .map(|it| it.unquoted())
            .any(|it| is_lost(&it) || it.split(',').any(is_lost));
    }
}
