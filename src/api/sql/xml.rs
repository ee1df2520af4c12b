//! Parses the result sets of the client's `--xml` while they arrive.
//!
//! quick-xml cannot wait for more input, so it gets one complete row at a time. The client escapes
//! `<` in data, so an end tag can be found without parsing.

use std::sync::LazyLock;

use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};
use regex::bytes::Regex;

const END_OF_RESULT_SET: &[u8] = b"</resultset>";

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
        // The client may print plain text between documents.
        let start = memchr::memmem::find(item, b"<row>").unwrap_or(0);
        let item = &item[start..];
        let mut row = Vec::with_capacity(self.column_count.unwrap_or_default());
        row.extend(read_fields(item).map(|(_, value)| value));
        if self.column_count.replace(row.len()).is_some() {
            return Some(XmlItem::Row(row));
        }
        self.pending_row = Some(row);
        let names = read_fields(item).map(|(tag, _)| read_name(&tag).unwrap_or_default());
        Some(XmlItem::Columns(names.collect()))
    }
}

/// The tag and the value of each field of a row.
fn read_fields(row: &[u8]) -> impl Iterator<Item = (BytesStart<'_>, SqlValue)> {
    let mut reader = Reader::from_reader(row);
    reader.config_mut().allow_dangling_amp = true;
    std::iter::from_fn(move || {
        loop {
            match reader.read_event().ok()? {
                Event::Start(tag) if tag.name().as_ref() == b"field" => {
                    let text = decode_text(&reader.read_text(tag.name()).ok()?);
                    return Some((tag, Some(text)));
                }
                Event::Empty(tag) => return Some((tag, None)),
                Event::Eof => return None,
                _ => {}
            }
        }
    })
}

fn read_name(tag: &BytesStart<'_>) -> Option<String> {
    Some(decode_text(&tag.try_get_attribute("name").ok()??.value))
}

/// The decoders of quick-xml would normalize line ends, and reject invalid UTF-8.
fn decode_text(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    unescape(&text).map_or_else(|_| text.to_string(), String::from)
}

#[cfg(test)]
mod tests;
