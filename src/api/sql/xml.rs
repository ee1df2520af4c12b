//! Parses the result sets of the client's `--xml` while they arrive.
//!
//! The client escapes `<` and `"` in names and values, so every tag can be found by a search. An XML
//! parser could not wait for more input, and would take longer than the server.

use std::sync::LazyLock;

use memchr::memmem::Finder;
use memchr::{memchr, memchr_iter};
use quick_xml::escape::unescape;
use regex::bytes::Regex;

const END_OF_RESULT_SET: &[u8] = b"</resultset>";

static ROW_START: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new("<row>"));
static END_OF_ITEM: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("</row>|</resultset>").expect("the pattern is valid"));

/// The value of a column; `None` is NULL.
pub type SqlValue = Option<String>;

/// A part of a result set in the client's XML output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum XmlItem {
    /// The column names of a result set, before its first row. The output contains none for a
    /// result set without rows.
    Columns(Vec<String>),
    Row(Vec<SqlValue>),
    EndOfResultSet,
}

/// A streaming parser for the client's XML output. It accepts pieces of any size, and keeps at most
/// one row.
#[derive(Debug, Default)]
pub struct XmlReader {
    bytes: Vec<u8>,
    /// The offset in `bytes` up to which the output has been parsed.
    parsed_byte_count: usize,
    /// The offset in `bytes` at which the search for the next end tag continues.
    next_search_offset: usize,
    /// `None` before the first row of a result set.
    column_count: Option<usize>,
    /// The first row of a result set, which follows its columns.
    pending_row: Option<Vec<SqlValue>>,
}

impl XmlReader {
    pub fn push(&mut self, bytes: &[u8]) {
        // Parsed bytes are removed when they are most of the buffer.
        if self.parsed_byte_count > self.bytes.len() / 2 {
            self.bytes.drain(..self.parsed_byte_count);
            self.next_search_offset -= self.parsed_byte_count;
            self.parsed_byte_count = 0;
        }
        self.bytes.extend_from_slice(bytes);
    }

    /// The next item, if it has completely arrived.
    pub(crate) fn next_item(&mut self) -> Option<XmlItem> {
        if let Some(row) = self.pending_row.take() {
            return Some(XmlItem::Row(row));
        }
        let Some(end_tag) = END_OF_ITEM.find_at(&self.bytes, self.next_search_offset) else {
            // A part of the tag may have arrived.
            let tail = self.bytes.len().saturating_sub(END_OF_RESULT_SET.len());
            self.next_search_offset = tail.max(self.parsed_byte_count);
            return None;
        };
        let item = &self.bytes[self.parsed_byte_count..end_tag.start()];
        self.parsed_byte_count = end_tag.end();
        self.next_search_offset = end_tag.end();

        if end_tag.as_bytes() == END_OF_RESULT_SET {
            self.column_count = None;
            return Some(XmlItem::EndOfResultSet);
        }
        let mut row = Vec::with_capacity(self.column_count.unwrap_or_default());
        row.extend(split_fields(item).map(|(_, value)| value.map(decode_text)));
        if self.column_count.replace(row.len()).is_some() {
            return Some(XmlItem::Row(row));
        }
        self.pending_row = Some(row);
        let names = split_fields(item).map(|(name, _)| decode_text(name));
        Some(XmlItem::Columns(names.collect()))
    }
}

/// The name and the value of each `<field name="NAME">VALUE</field>`. NULL has a further attribute.
fn split_fields(row: &[u8]) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
    // The client may print plain text between documents.
    let row = &row[ROW_START.find(row).unwrap_or(0)..];
    memchr_iter(b'<', row).filter_map(move |start| {
        let field = row[start..].strip_prefix(b"<field name=\"")?;
        let (name, rest) = field.split_at(memchr(b'"', field)?);
        let value = rest.strip_prefix(b"\">");
        Some((name, value.and_then(|text| text.get(..memchr(b'<', text)?))))
    })
}

/// The decoders of quick-xml would normalize line ends, and reject invalid UTF-8.
fn decode_text(bytes: &[u8]) -> String {
    let text = str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Into::into);
    unescape(&text).map_or_else(|_| text.to_string(), String::from)
}

#[cfg(test)]
mod tests;
