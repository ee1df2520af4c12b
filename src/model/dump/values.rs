//! The rows of an `INSERT … VALUES`.

use std::ops::Range;

use super::Statement;
use super::meaning::ObjectName;
use super::tokens::Tokens;

/// The spans of the values of each row.
pub struct InsertedRows<'a> {
    tokens: Tokens<'a>,
    /// Empty: the statement lists none.
    pub columns: Vec<String>,
}

impl<'a> InsertedRows<'a> {
    /// `table`: the name in `statement`.
    #[must_use]
    pub fn new(statement: &'a Statement, table: &ObjectName) -> Self {
        let mut tokens = statement.tokens();
        tokens.find(|token| token.end() == table.span.end);

        let columns = tokens
            .by_ref()
            .take_while(|token| !token.is_any(&["VALUES", "VALUE"]))
            .filter(|token| token.is_identifier())
            .map(|token| token.unquoted())
            .collect();
        Self { tokens, columns }
    }
}

impl Iterator for InsertedRows<'_> {
    type Item = Vec<Range<usize>>;

    fn next(&mut self) -> Option<Self::Item> {
        self.tokens.accept(&[","]);
        if !self.tokens.accept(&["("]) {
            return None;
        }

        let mut values = Vec::new();
        loop {
            values.extend(self.tokens.list_element());
            if self.tokens.next()?.is(")") {
                return Some(values);
            }
        }
    }
}
