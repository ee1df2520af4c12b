//! The rows of an `INSERT … VALUES`.

use std::ops::Range;

use super::DumpStatement;
use super::meaning::ObjectName;
use super::tokens::Tokens;

/// Iterates over the rows of an `INSERT`, and yields the spans of each row's values.
pub struct InsertedRows<'a> {
    tokens: Tokens<'a>,
    /// The columns that the statement lists; empty if it lists none.
    pub columns: Vec<String>,
}

impl<'a> InsertedRows<'a> {
    /// Creates an iterator over the rows that `statement` inserts. `table` is the table name that
    /// was parsed from `statement`.
    #[must_use]
    pub fn new(statement: &'a DumpStatement, table: &ObjectName) -> Self {
        let mut tokens = statement.tokens();
        tokens.find(|token| token.end() == table.span.end);

        let columns = tokens
            .by_ref()
            .take_while(|token| !token.is_one_of(&["VALUES", "VALUE"]))
            .filter(|token| token.is_identifier())
            .map(|token| token.unquoted())
            .collect();
        Self { tokens, columns }
    }
}

impl Iterator for InsertedRows<'_> {
    type Item = Vec<Range<usize>>;

    fn next(&mut self) -> Option<Self::Item> {
        self.tokens.consume_if_next(&[","]);
        if !self.tokens.consume_if_next(&["("]) {
            return None;
        }

        let mut values = Vec::new();
        loop {
            values.extend(self.tokens.skip_list_element());
            if self.tokens.next()?.is_keyword_or_symbol(")") {
                return Some(values);
            }
        }
    }
}
