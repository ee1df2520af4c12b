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

#[derive(Debug, Default, PartialEq, Eq)]
struct MaskedColumn {
    index: usize,
    is_set: bool,
    members: BTreeSet<String>,
    masked_count: usize,
    /// The end of the text of each repeated member. With those, a strict `sql_mode` rejects every `ALTER TABLE`.
    repetitions: Vec<usize>,
    /// In lower case; empty if the statement names none.
    charset: String,
    /// The offset of the parenthesis after the members.
    list_end: usize,
    /// The values of rows that the definition has only with `?`, each with those that precede it in a row.
    missing: BTreeMap<String, BTreeSet<String>>,
}

/// A definition doubles a quote, and a row puts a backslash before it.
fn text_of(literal: Token<'_>) -> String {
    unescape(&literal.unquoted())
}

fn find_charset<'a>(tokens: impl Iterator<Item = Token<'a>>) -> Option<String> {
    let mut words = tokens.filter(Token::is_identifier);
    words.find(|it| it.is_one_of(&["SET", "CHARSET"]))?;
    Some(words.next()?.unquoted().to_lowercase())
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
    for column in columns.values_mut().filter(|it| it.charset.is_empty()) {
        column.charset = find_charset(tokens.clone()).unwrap_or_default();
    }
    columns
}

impl MaskedColumn {
    fn parse(mut tokens: Tokens<'_>, index: usize) -> Option<(String, Self)> {
        let name = tokens.next()?;
        let kind = tokens.next().filter(|it| it.is_one_of(&["ENUM", "SET"]))?;
        let mut column = Self {
            index,
            is_set: kind.is_keyword_or_symbol("SET"),
            ..Self::default()
        };
        while tokens.consume_if_one_of(&["(", ","]) {
            let literal = tokens.next()?;
            let is_new = column.members.insert(text_of(literal));
            if literal.bytes.contains(&b'?') {
                column.masked_count += 1;
                column
                    .repetitions
                    .extend((!is_new).then_some(literal.end() - 1));
            }
        }
        column.list_end = tokens.next().filter(|it| it.bytes == b")")?.start;
        column.charset = find_charset(tokens.take_while(Token::is_identifier)).unwrap_or_default();
        (column.masked_count > 0).then(|| (name.unquoted().to_lowercase(), column))
    }

    fn add_value(&mut self, value: &str) {
        let mut previous = None;
        for member in value.split(|it| self.is_set && it == ',') {
            let masked = member.replace(|it: char| it.len_utf8() == 4, "?");
            let has_room =
                self.missing.len() < self.masked_count || self.missing.contains_key(member);
            if has_room && self.members.contains(&masked) && !self.members.contains(member) {
                let predecessors = self.missing.entry(member.to_owned()).or_default();
                predecessors.extend(previous.replace(member.to_owned()));
            }
        }
    }

    /// A server shows the members of a `SET` in the order of the definition.
    fn missing_in_order(&self) -> impl Iterator<Item = &String> {
        let mut rest = BTreeSet::from_iter(self.missing.keys());
        std::iter::from_fn(move || {
            let first = rest
                .iter()
                .find(|it| !self.missing[**it].iter().any(|it| rest.contains(it)));
            let first = *first.or(rest.first())?;
            rest.take(first)
        })
    }

    /// Dumps create their tables in utf8mb3, which has no emojis.
    fn hex_literal(&self, value: &str) -> String {
        let bytes: Vec<u8> = match self.charset.as_str() {
            "utf16" => value.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            "utf16le" => value.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            "utf32" => value
                .chars()
                .flat_map(|it| u32::from(it).to_be_bytes())
                .collect(),
            _ => value.into(),
        };
        let digits: String = bytes.iter().map(|it| format!("{it:02X}")).collect();
        format!("X'{digits}'")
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
        self.columns
            .values()
            .any(|it| !it.missing.is_empty() || !it.repetitions.is_empty())
    }

    /// Where to insert which text into `creation`. Every member keeps its number, which binary logs use.
    #[must_use]
    pub fn additions(&self, creation: &DumpStatement) -> Vec<(usize, String)> {
        let mut additions = Vec::new();
        for (name, defined) in find_masked_columns(creation) {
            additions.extend(
                (2..)
                    .zip(&defined.repetitions)
                    .map(|(number, end)| (*end, format!(" ({number})"))),
            );
            for value in self
                .columns
                .get(&name)
                .into_iter()
                .flat_map(MaskedColumn::missing_in_order)
            {
                additions.push((defined.list_end, format!(",{}", defined.hex_literal(value))));
            }
        }
        additions
    }
}
