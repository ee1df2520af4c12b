//! `mariadb-dump` writes `?` for a character of four bytes in the definition of an `ENUM` or a `SET`.
//! The rows keep that character, so a server loads such a value as the empty string, without an error.
//! The file does not say which `?` stood for which value, so the values become further members.

use std::collections::{BTreeMap, BTreeSet};

use super::DumpStatement;
use super::meaning::ObjectName;
use super::tokens::{Token, Tokens};
use super::values::InsertedRows;
use crate::model::quote::unescape;

/// The `ENUM` and `SET` columns of a table that have a member with a `?`.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct MaskedMembers {
    /// By their names in lower case.
    columns: BTreeMap<String, MaskedColumn>,
}

#[derive(Debug, PartialEq, Eq)]
struct MaskedColumn {
    index: usize,
    is_set: bool,
    members: BTreeSet<String>,
    masked_count: usize,
    /// The offset of the parenthesis after the members.
    list_end: usize,
    /// The values of rows that the definition has only with `?`.
    missing: BTreeSet<String>,
}

/// A definition doubles a quote, and a row puts a backslash before it.
fn text_of(literal: Token<'_>) -> String {
    unescape(&literal.unquoted())
}

fn find_masked_columns(creation: &DumpStatement) -> BTreeMap<String, MaskedColumn> {
    let mut columns = BTreeMap::new();
    let mut tokens = creation.tokens();
    tokens.skip_past(&["("]);
    for index in 0.. {
        columns.extend(MaskedColumn::parse(tokens.clone(), index));
        tokens.skip_list_element();
        if !tokens.consume_if_next(&[","]) {
            break;
        }
    }
    columns
}

impl MaskedColumn {
    fn parse(mut tokens: Tokens<'_>, index: usize) -> Option<(String, Self)> {
        let name = tokens.next()?;
        let kind = tokens.next().filter(|it| it.is_one_of(&["ENUM", "SET"]))?;
        let mut members = Vec::new();
        while tokens.consume_if_one_of(&["(", ","]) {
            members.push(text_of(tokens.next()?));
        }
        let column = Self {
            index,
            is_set: kind.is_keyword_or_symbol("SET"),
            masked_count: members.iter().filter(|it| it.contains('?')).count(),
            members: members.into_iter().collect(),
            list_end: tokens.next().filter(|it| it.bytes == b")")?.start,
            missing: BTreeSet::new(),
        };
        (column.masked_count > 0).then(|| (name.unquoted().to_lowercase(), column))
    }

    fn add_value(&mut self, value: &str) {
        for member in value.split(|it| self.is_set && it == ',') {
            let masked = member.replace(|it: char| it.len_utf8() == 4, "?");
            if self.missing.len() < self.masked_count
                && self.members.contains(&masked)
                && !self.members.contains(member)
            {
                self.missing.insert(member.to_owned());
            }
        }
    }
}

impl MaskedMembers {
    pub(super) fn from_create_table(creation: &DumpStatement) -> Self {
        Self {
            columns: find_masked_columns(creation),
        }
    }

    pub(super) fn add_rows(&mut self, insert: &DumpStatement, table: &ObjectName) {
        if self.columns.is_empty() || insert.text.is_ascii() {
            return;
        }
        let rows = InsertedRows::new(insert, table);
        let mut by_position =
            Vec::from_iter(self.columns.iter_mut().filter_map(|(name, column)| {
                let position = if rows.columns.is_empty() {
                    column.index
                } else {
                    rows.columns
                        .iter()
                        .position(|it| it.to_lowercase() == *name)?
                };
                Some((position, column))
            }));
        for row in rows {
            for (position, column) in &mut by_position {
                if let Some(span) = row.get(*position)
                    && let Some(literal) =
                        Tokens::new(&insert.text[span.clone()], insert.quoting).last()
                {
                    column.add_value(&text_of(literal));
                }
            }
        }
    }

    #[must_use]
    pub fn lacks_values(&self) -> bool {
        self.columns.values().any(|it| !it.missing.is_empty())
    }

    /// Where to insert which text into `creation`. It is in hex, because dumps create their tables in utf8mb3.
    #[must_use]
    pub fn additions(&self, creation: &DumpStatement) -> Vec<(usize, String)> {
        let mut additions = Vec::new();
        for (name, defined) in find_masked_columns(creation) {
            for value in self.columns.get(&name).iter().flat_map(|it| &it.missing) {
                let digits: String = value.bytes().map(|it| format!("{it:02X}")).collect();
                additions.push((defined.list_end, format!(",X'{digits}'")));
            }
        }
        additions
    }
}
