//! Values of `ENUM` and `SET` columns that would change without an error when a dump is loaded.
//!
//! `mariadb-dump` writes `?` for a character of four bytes in the definition.
//! The rows keep that character, so a server loads such a value as the empty string.
//! The file does not say which `?` stood for which value, so the values become further members.
//!
//! A server also takes a value for the first member that its collation calls equal, such as any emoji
//! in `utf8mb4_general_ci`. So such values are loaded as numbers.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::meaning::{ObjectKind, ObjectName, RowChange, StatementMeaning};
use super::references::find_references;
use super::tokens::{Token, Tokens};
use super::values::InsertedRows;
use super::{DumpStatement, OutgoingStatement, apply_edits};
use crate::quote::{parse_hex, quote_string, to_hex, unescape};
use crate::statement::piece::SqlTokenKind;

/// The error number for a dump that is intact, but that only `restore` can load. MariaDB does not use it.
pub const ONLY_RESTORE_ERROR: u32 = 31001;

const CONSTRAINT_WORDS: [&str; 9] = [
    "CHECK",
    "CONSTRAINT",
    "FOREIGN",
    "FULLTEXT",
    "INDEX",
    "KEY",
    "PRIMARY",
    "SPATIAL",
    "UNIQUE",
];

/// The `ENUM` and `SET` columns of a table whose members may be masked or equal.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct EnumColumns {
    /// By their names in lower case.
    columns: BTreeMap<String, EnumColumn>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct EnumColumn {
    /// Its position in the rows of an `INSERT` that lists no columns.
    index: Option<usize>,
    is_set: bool,
    /// The position of each member that is written as text.
    members: BTreeMap<String, usize>,
    /// The same for those in hexadecimal.
    encoded_members: BTreeMap<Vec<u8>, usize>,
    member_count: usize,
    /// Where the statement defines the column.
    definition: Range<usize>,
    masked_count: usize,
    /// The end of the text of each repeated member. With those, a strict `sql_mode` rejects every `ALTER TABLE`.
    repetitions: Vec<usize>,
    /// In lower case; empty if the statement names none.
    charset: String,
    /// The offset of the parenthesis after the members.
    list_end: usize,
    /// The values of rows that the definition has only with `?`, each with those that precede it in a row.
    missing: BTreeMap<String, BTreeSet<String>>,
    /// The further members whose numbers are fixed: the table has them already, or a foreign key compares them.
    appended: Vec<String>,
}

/// A definition doubles a quote, and a row puts a backslash before it.
fn text_of(literal: Token<'_>) -> String {
    unescape(&literal.unquoted())
}

fn is_string(token: &Token<'_>) -> bool {
    token.kind == SqlTokenKind::StringLiteral
}

fn find_charset<'a>(tokens: impl Iterator<Item = Token<'a>>) -> Option<String> {
    let mut words = tokens.filter(Token::is_identifier);
    words.find(|it| it.is_one_of(&["SET", "CHARSET"]))?;
    Some(words.next()?.unquoted().to_lowercase())
}

fn find_columns(creation: &DumpStatement) -> BTreeMap<String, EnumColumn> {
    let mut columns = BTreeMap::new();
    let mut tokens = creation.tokens();
    tokens.skip_past(&["("]);
    let mut index = 0;
    loop {
        let start = tokens.clone();
        let end = tokens.skip_list_element().map_or(0, |it| it.end);
        let mut words = start.clone().take_while(|it| it.start < end);
        let is_in_rows = words
            .next()
            .is_some_and(|it| !it.is_one_of(&CONSTRAINT_WORDS))
            && !words.any(|it| it.is_keyword_or_symbol("INVISIBLE"));
        columns.extend(EnumColumn::parse(start, is_in_rows.then_some(index)));
        index += usize::from(is_in_rows);
        if !tokens.consume_if_next(&[","]) {
            break;
        }
    }
    for column in columns.values_mut().filter(|it| it.charset.is_empty()) {
        column.charset = find_charset(tokens.clone()).unwrap_or_default();
    }
    columns
}

impl EnumColumn {
    fn parse(mut tokens: Tokens<'_>, index: Option<usize>) -> Option<(String, Self)> {
        let definition = tokens.clone().skip_list_element()?;
        let name = tokens.next()?;
        let kind = tokens.next().filter(|it| it.is_one_of(&["ENUM", "SET"]))?;
        let mut column = Self {
            definition,
            index,
            is_set: kind.is_keyword_or_symbol("SET"),
            ..Self::default()
        };
        while tokens.consume_if_one_of(&["(", ","]) {
            let position = column.member_count;
            column.member_count += 1;
            if tokens.consume_if_next(&["X"]) {
                column
                    .encoded_members
                    .entry(parse_hex(&tokens.next()?.unquoted())?)
                    .or_insert(position);
                continue;
            }
            let literal = tokens.next().filter(is_string)?;
            let is_new = *column.members.entry(text_of(literal)).or_insert(position) == position;
            if literal.bytes.contains(&b'?') {
                column.masked_count += 1;
                column
                    .repetitions
                    .extend((!is_new).then_some(literal.end() - 1));
            }
        }
        column.list_end = tokens.next().filter(|it| it.bytes == b")")?.start;
        column.charset = find_charset(tokens.take_while(Token::is_identifier)).unwrap_or_default();
        (column.masked_count > 0 || column.may_have_equal_members())
            .then(|| (name.unquoted().to_lowercase(), column))
    }

    fn gets_members(&self) -> bool {
        !self.missing.is_empty() || !self.appended.is_empty()
    }

    /// Collects what a group of columns lacks.
    pub(super) fn merge(&mut self, other: &Self) {
        self.member_count = self.member_count.max(other.member_count);
        for (value, predecessors) in &other.missing {
            self.missing
                .entry(value.clone())
                .or_default()
                .extend(predecessors.iter().cloned());
        }
    }

    /// Gives the values of `merged` the same numbers as in the other columns of its group.
    pub(super) fn number_like(&mut self, merged: &Self) {
        if merged.gets_members() {
            let fillers =
                (self.member_count..merged.member_count).map(|it| format!("? (unused {it})"));
            self.appended = fillers.chain(merged.missing_in_order().cloned()).collect();
        }
    }

    fn may_have_equal_members(&self) -> bool {
        let plain = self.members.keys().filter(|it| it.is_ascii());
        BTreeSet::from_iter(plain.map(|it| it.to_ascii_lowercase())).len() < self.member_count
    }

    /// `None` unless `value` consists of members, letter for letter.
    fn number_of(&self, value: &str, appended: &BTreeMap<&str, usize>) -> Option<u64> {
        let position = |member: &str| {
            let found = self
                .members
                .get(member)
                .or(appended.get(member))
                .or_else(|| self.encoded_members.get(&self.encode(member)));
            u32::try_from(*found.filter(|_| !value.is_empty())?).ok()
        };
        if self.is_set {
            value
                .split(',')
                .try_fold(0, |bits, it| Some(bits | 1_u64.checked_shl(position(it)?)?))
        } else {
            Some(u64::from(position(value)?) + 1)
        }
    }

    /// Where to insert which text into the definition, so that it has the values that `used` lacks.
    fn additions(&self, used: &Self) -> Vec<(usize, String)> {
        let suffixes = (2..)
            .zip(&self.repetitions)
            .map(|(number, end)| (*end, format!(" ({number})")));
        // Dumps create their tables in utf8mb3, which has no emojis.
        let members = used.missing_in_order().map(|it| {
            (
                self.list_end,
                format!(",X'{}'", to_hex(&self.encode(it)).to_uppercase()),
            )
        });
        suffixes.chain(members).collect()
    }

    fn add_value(&mut self, value: &str) {
        let mut previous = None;
        for member in value.split(|it| self.is_set && it == ',') {
            let masked = member.replace(|it: char| it.len_utf8() == 4, "?");
            let has_room =
                self.missing.len() < self.masked_count || self.missing.contains_key(member);
            if has_room && self.members.contains_key(&masked) && !self.members.contains_key(member)
            {
                let predecessors = self.missing.entry(member.to_owned()).or_default();
                predecessors.extend(previous.replace(member.to_owned()));
            }
        }
    }

    /// A server shows the members of a `SET` in the order of the definition.
    fn missing_in_order(&self) -> impl Iterator<Item = &String> {
        let mut rest = BTreeSet::from_iter(self.missing.keys());
        for value in &self.appended {
            rest.remove(value);
        }
        self.appended.iter().chain(std::iter::from_fn(move || {
            let first = rest
                .iter()
                .find(|it| !self.missing[**it].iter().any(|it| rest.contains(it)));
            let first = *first.or(rest.first())?;
            rest.take(first)
        }))
    }

    fn encode(&self, value: &str) -> Vec<u8> {
        match self.charset.as_str() {
            "utf16" => value.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            "utf16le" => value.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            "utf32" => value
                .chars()
                .flat_map(|it| u32::from(it).to_be_bytes())
                .collect(),
            _ => value.into(),
        }
    }
}

impl EnumColumns {
    pub(super) fn from_create_table(creation: &DumpStatement) -> Self {
        Self {
            columns: find_columns(creation),
        }
    }

    /// Calls `visit` with each string that `insert` puts into one of the columns, and that column's name.
    fn visit_values<'a>(
        &'a self,
        insert: &DumpStatement,
        table: &ObjectName,
        mut visit: impl FnMut(&'a str, Range<usize>, String),
    ) {
        if !insert.tokens().consume_if_one_of(&["INSERT", "REPLACE"]) {
            return;
        }
        let rows = InsertedRows::new(insert, table);
        let by_position = BTreeMap::from_iter(self.columns.iter().filter_map(|(name, column)| {
            let position = if rows.columns.is_empty() {
                column.index?
            } else {
                rows.columns
                    .iter()
                    .position(|it| it.to_lowercase() == *name)?
            };
            Some((position, name))
        }));
        for row in rows {
            for (position, name) in &by_position {
                if let Some(span) = row.get(*position)
                    && let Some(literal) =
                        Tokens::new(&insert.text[span.clone()], insert.quoting).next()
                    && is_string(&literal)
                    && literal.bytes.len() == span.len()
                {
                    visit(name, span.clone(), text_of(literal));
                }
            }
        }
    }

    /// Returns whether the rows have a masked value that the earlier ones lacked.
    pub(super) fn add_rows(&mut self, insert: &DumpStatement, table: &ObjectName) -> bool {
        if self.columns.values().all(|it| it.masked_count == 0) || insert.text.is_ascii() {
            return false;
        }
        let mut values = BTreeSet::new();
        self.visit_values(insert, table, |name, _, value| {
            values.insert((name.to_owned(), value));
        });
        let mut has_new_value = false;
        for (name, value) in values {
            if let Some(column) = self.columns.get_mut(&name) {
                let count = column.missing.len();
                column.add_value(&value);
                has_new_value |= column.missing.len() > count;
            }
        }
        has_new_value
    }

    /// The edits of `insert`, in their order. The table must have its definition and the additions.
    #[must_use]
    pub fn values_as_numbers(
        &self,
        insert: &DumpStatement,
        table: &ObjectName,
    ) -> Vec<(Range<usize>, String)> {
        let mut edits = Vec::new();
        if self.columns.is_empty() {
            return edits;
        }
        let appended = BTreeMap::from_iter(self.columns.iter().map(|(name, column)| {
            (
                name.as_str(),
                BTreeMap::from_iter(
                    column
                        .missing_in_order()
                        .map(String::as_str)
                        .zip(column.member_count..),
                ),
            )
        }));
        self.visit_values(insert, table, |name, span, value| {
            let number = self.columns[name].number_of(&value, &appended[name]);
            edits.extend(number.map(|it| (span, it.to_string())));
        });
        edits
    }

    /// The `ALTER TABLE` that makes the additions to the table of `creation`.
    fn alteration(&self, creation: &DumpStatement, table: &ObjectName) -> Vec<u8> {
        // Its parent needs the same numbers, which only a first reading of the whole dump can tell.
        if let Some(key) = find_references(creation)
            .iter()
            .find(|it| self.is_renumbered(&it.child.column))
        {
            let why = format!(
                "the foreign key on {} has ? for emojis, which only restore can correct: restore the file with --into and a new database name",
                key.child
            );
            return format!(
                "SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = {ONLY_RESTORE_ERROR}, MESSAGE_TEXT = {}",
                quote_string(&why)
            )
            .into();
        }
        let changed = self.columns.values().filter(|it| !it.missing.is_empty());
        let changes = Vec::from_iter(changed.map(|column| {
            let start = column.definition.start;
            let edits = column
                .additions(column)
                .into_iter()
                .map(|(at, text)| (at - start..at - start, text));
            [
                b" MODIFY ".to_vec(),
                apply_edits(&creation.text[column.definition.clone()], edits),
            ]
            .concat()
        }));
        [
            b"SET STATEMENT system_versioning_alter_history = KEEP FOR ALTER TABLE ",
            &creation.text[table.span.clone()],
            &changes.join(&b','),
        ]
        .concat()
    }

    pub(super) fn masked_column(&mut self, name: &str) -> Option<&mut EnumColumn> {
        self.columns.get_mut(name).filter(|it| it.masked_count > 0)
    }

    /// Whether values of that column get other numbers than they had.
    #[must_use]
    pub fn is_renumbered(&self, name: &str) -> bool {
        self.columns.get(name).is_some_and(EnumColumn::gets_members)
    }

    #[must_use]
    pub fn lacks_values(&self) -> bool {
        self.columns
            .values()
            .any(|it| it.gets_members() || !it.repetitions.is_empty())
    }

    /// Where to insert which text into `creation`. Every member keeps its number, which binary logs use.
    #[must_use]
    pub fn additions(&self, creation: &DumpStatement) -> Vec<(usize, String)> {
        let columns = find_columns(creation).into_iter();
        columns
            .flat_map(|(name, defined)| {
                defined.additions(self.columns.get(&name).unwrap_or(&defined))
            })
            .collect()
    }
}

/// Adapts the rows that follow a `CREATE TABLE`, in a dump that is read only once.
#[derive(Debug, Default)]
pub struct EnumStream(Option<(DumpStatement, ObjectName, EnumColumns)>);

impl EnumStream {
    /// Returns the statement that has to precede this one.
    pub fn adapt(&mut self, statement: &mut DumpStatement) -> Option<OutgoingStatement> {
        match &statement.meaning {
            StatementMeaning::Create(it) if it.kind == ObjectKind::Table && !it.if_not_exists => {
                self.0 = Some((
                    statement.clone(),
                    it.name.clone(),
                    EnumColumns::from_create_table(statement),
                ));
            }
            StatementMeaning::ChangeRows { table, change } if *change != RowChange::Computed => {
                let (creation, name, columns) = self.0.as_mut().filter(|(creation, name, _)| {
                    creation.table_name(name) == statement.table_name(table)
                })?;
                let alteration = columns
                    .add_rows(statement, table)
                    .then(|| OutgoingStatement {
                        text: columns.alteration(creation, name),
                        location: Some(statement.location.clone()),
                    });
                for column in columns.columns.values_mut() {
                    column.appended = column.missing_in_order().cloned().collect();
                }
                let edits = columns.values_as_numbers(statement, table);
                if !edits.is_empty() {
                    statement.text = apply_edits(&statement.text, edits);
                }
                return alteration;
            }
            StatementMeaning::ChangeRows { .. }
            | StatementMeaning::Set(_)
            | StatementMeaning::Nothing
            | StatementMeaning::TransactionControl => {}
            _ => self.0 = None,
        }
        None
    }
}
