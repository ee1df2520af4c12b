//! Estimates the size of a dumped table on a server. The size of its SQL says little: the digit `7`
//! takes eight bytes as a `BIGINT`, and as many again in each index.

use memchr::{memchr_iter, memchr2, memmem};

use super::DumpStatement;
use super::meaning::ObjectName;
use super::tokens::Tokens;

/// InnoDB's record header, transaction id and undo pointer.
const ROW_OVERHEAD_BYTES: u64 = 20;
const INDEX_ENTRY_OVERHEAD_BYTES: u64 = 7;
/// The key that InnoDB adds to a table without a primary key.
const ROW_ID_BYTES: u64 = 6;
const PAGE_BYTES: u64 = 16 << 10;
/// The pages of an empty table without secondary indexes.
const EMPTY_TABLE_PAGES: u64 = 5;
/// The free extents that InnoDB keeps at the end of a file, once it has [`SMALL_TABLE_BYTES`].
const RESERVED_BYTES: u64 = 7 << 20;
const SMALL_TABLE_BYTES: u64 = 512 << 10;
/// How full pages become. Rows arrive in the order of their key, and index entries in any order.
const ROW_FILL_PERCENT: u64 = 85;
const INDEX_FILL_PERCENT: u64 = 50;

/// The types of a fixed size: their names, their stored bytes, and the fewest characters that a
/// usual value has in an `INSERT`, with its comma.
const FIXED_TYPES: [(&[&str], u64, u64); 7] = [
    (&["TINYINT", "BOOL", "BOOLEAN", "BIT", "YEAR", "ENUM"], 1, 2),
    (&["SMALLINT"], 2, 2),
    (&["INT", "INTEGER", "MEDIUMINT", "FLOAT"], 4, 3),
    (
        &["BIGINT", "SERIAL", "DOUBLE", "REAL", "DECIMAL", "NUMERIC"],
        8,
        3,
    ),
    (&["DATE", "TIME"], 3, 10),
    (&["DATETIME", "TIMESTAMP"], 5, 16),
    (&["UUID", "INET6"], 16, 16),
];
const INDEX_KEYWORDS: [&str; 7] = [
    "PRIMARY", "KEY", "INDEX", "UNIQUE", "FULLTEXT", "SPATIAL", "FOREIGN",
];

/// What the statements of a dump have shown of the size of one table.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct TableSize {
    columns: Vec<Column>,
    primary_key: Vec<String>,
    /// The column names of each secondary index.
    indexes: Vec<Vec<String>>,
    is_compressed: bool,
    row_count: u64,
    /// The text of all rows, with two hexadecimal digits counted as one byte.
    row_text_bytes: u64,
}

#[derive(Debug, PartialEq, Eq)]
struct Column {
    name: String,
    width: ColumnWidth,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ColumnWidth {
    Fixed {
        stored: u64,
        text: u64,
    },
    /// A string of up to this length.
    Variable(u64),
}

impl TableSize {
    /// Adds the columns and indexes of a `CREATE TABLE`, `ALTER TABLE` or `CREATE INDEX`.
    pub(super) fn add_definition(&mut self, statement: &DumpStatement, table: &ObjectName) {
        let mut tokens = statement.tokens();
        let head = tokens.by_ref().take_while(|it| it.end() < table.span.end);
        if head.filter(|it| it.is_keyword_or_symbol("INDEX")).count() > 0 {
            return self.add_index(parse_index_columns(tokens));
        }

        let is_creation = tokens.consume_if_next(&["("]);
        while let Some(span) = tokens.skip_list_element() {
            let mut element = Tokens::new(&statement.text[span], statement.quoting);
            if is_creation || element.consume_if_next(&["ADD"]) {
                self.add_element(element);
            }
            tokens.consume_if_next(&[","]);
        }
        self.is_compressed |=
            tokens.any(|it| it.is_one_of(&["COMPRESSED", "PAGE_COMPRESSED", "`PAGE_COMPRESSED`"]));
    }

    fn add_element(&mut self, mut tokens: Tokens<'_>) -> Option<()> {
        tokens.consume_if_next(&["COLUMN"]);
        let first = tokens.peek()?;
        let index_kind = tokens.clone().skip_past(&INDEX_KEYWORDS);
        let columns =
            if first.is_one_of(&INDEX_KEYWORDS) || first.is_one_of(&["CONSTRAINT", "CHECK"]) {
                parse_index_columns(tokens)
            } else {
                let name = tokens.next()?.unquoted().to_lowercase();
                let width = parse_width(tokens)?;
                self.columns.push(Column {
                    name: name.clone(),
                    width,
                });
                vec![name]
            };

        let index_kind = index_kind?;
        let is_covered = self.primary_key.starts_with(&columns)
            || self.indexes.iter().any(|key| key.starts_with(&columns));
        if index_kind.is_keyword_or_symbol("PRIMARY") {
            self.primary_key = columns;
        } else if !index_kind.is_keyword_or_symbol("FOREIGN") || !is_covered {
            self.add_index(columns);
        }
        Some(())
    }

    fn add_index(&mut self, columns: Vec<String>) {
        if !columns.is_empty() {
            self.indexes.push(columns);
        }
    }

    /// Adds the rows of an `INSERT`, from the text after the table's name. It is only searched,
    /// because parsing every value would be slow.
    pub(super) fn add_rows(&mut self, text: &[u8]) {
        let rows = match text.trim_ascii_start() {
            column_list @ [b'(', ..] => column_list
                .splitn(2, |byte| *byte == b')')
                .last()
                .unwrap_or(text),
            rows => rows,
        };
        let separators = memchr_iter(b')', rows).filter(|end| {
            let next = rows[end + 1..].strip_prefix(b",");
            next.is_some_and(|next| next.trim_ascii_start().starts_with(b"("))
        });
        let hex_digits: usize = memmem::find_iter(rows, b",0x")
            .filter_map(|start| memchr2(b',', b')', &rows[start + 1..]))
            .sum();

        self.row_count += separators.count() as u64 + 1;
        self.row_text_bytes += (rows.len() - hex_digits / 2) as u64;
    }

    /// The size of the table's files. `engine` is in lower case, and `None` counts as InnoDB.
    #[must_use]
    pub fn estimate_bytes(&self, engine: Option<&str>) -> u64 {
        if self.columns.is_empty() {
            return self.row_text_bytes * 100 / ROW_FILL_PERCENT;
        }

        let is_innodb = engine.is_none_or(|it| it == "innodb");
        let (row, entries) = self.bytes_of_row_and_index_entries(is_innodb);
        if !is_innodb {
            return self.row_count * (row + entries);
        }

        let row_with_indexes = row * 100 / ROW_FILL_PERCENT + entries * 100 / INDEX_FILL_PERCENT;
        let pages = self.row_count * row_with_indexes / if self.is_compressed { 2 } else { 1 };
        let reserved = if pages > SMALL_TABLE_BYTES {
            RESERVED_BYTES
        } else {
            0
        };
        pages + reserved + (EMPTY_TABLE_PAGES + self.indexes.len() as u64) * PAGE_BYTES
    }

    /// The temporary files with which InnoDB builds all secondary indexes: their entries, twice.
    #[must_use]
    pub fn estimate_sort_bytes(&self) -> u64 {
        2 * self.row_count * self.bytes_of_row_and_index_entries(true).1
    }

    fn bytes_of_row_and_index_entries(&self, is_innodb: bool) -> (u64, u64) {
        let widths = self.average_widths();
        let width_of = |is_included: &dyn Fn(&String) -> bool| -> u64 {
            let included = widths.iter().filter(|(name, _)| is_included(name));
            included.map(|(_, width)| width).sum()
        };
        let row_key = if is_innodb {
            &self.primary_key[..]
        } else {
            &[]
        };
        let row_id = if row_key.is_empty() { ROW_ID_BYTES } else { 0 };

        let row = ROW_OVERHEAD_BYTES + row_id + width_of(&|_| true);
        let entries = self.indexes.iter().map(|index| {
            INDEX_ENTRY_OVERHEAD_BYTES
                + row_id
                + width_of(&|it| index.contains(it) || row_key.contains(it))
        });
        (row, entries.sum())
    }

    /// The stored bytes of each column in an average row. The strings share the text that the other
    /// columns leave: equally, as far as their lengths allow.
    fn average_widths(&self) -> Vec<(&String, u64)> {
        let mut unassigned = self.row_text_bytes / self.row_count.max(1);
        let mut widths = Vec::new();
        let mut strings = Vec::new();
        for Column { name, width } in &self.columns {
            match *width {
                ColumnWidth::Fixed { stored, text } => {
                    unassigned = unassigned.saturating_sub(text);
                    widths.push((name, stored));
                }
                ColumnWidth::Variable(length) => strings.push((length, name)),
            }
        }

        strings.sort_unstable();
        for (position, (length, name)) in strings.iter().enumerate() {
            let width = (unassigned / (strings.len() - position) as u64).min(*length);
            unassigned -= width;
            widths.push((name, width));
        }
        widths
    }
}

fn parse_width(mut tokens: Tokens<'_>) -> Option<ColumnWidth> {
    let name = tokens.next()?;
    if let Some(&(_, stored, text)) = FIXED_TYPES.iter().find(|(names, ..)| name.is_one_of(names)) {
        return Some(ColumnWidth::Fixed { stored, text });
    }
    tokens.consume_if_next(&["("]);
    let length = tokens.next().and_then(|it| it.unquoted().parse().ok());
    Some(ColumnWidth::Variable(length.unwrap_or(u64::MAX)))
}

/// The names in the next parenthesized list, in lower case.
fn parse_index_columns(mut tokens: Tokens<'_>) -> Vec<String> {
    let mut names = Vec::new();
    tokens.skip_past(&["("]);
    while let Some(name) = tokens.next() {
        names.push(name.unquoted().to_lowercase());
        tokens.skip_list_element();
        if !tokens.consume_if_next(&[","]) {
            break;
        }
    }
    names
}

#[cfg(test)]
mod tests;
