//! Parses the result sets of the client's `--xml` while they arrive.
//!
//! An XML parser cannot be used: the client writes control characters, and one document after the
//! other. It escapes `<`, `>`, `&` and `"` in data, so everything between `<` and `>` is a tag.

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
    /// The offset in `bytes` at which the search for the next tag continues.
    next_search_offset: usize,
    columns: Vec<String>,
    row: Vec<SqlValue>,
    has_emitted_columns: bool,
    is_in_field: bool,
    parsed_items: std::collections::VecDeque<XmlItem>,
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
    pub fn next_item(&mut self) -> Option<XmlItem> {
        while self.parsed_items.is_empty() {
            self.parse_next_tag()?;
        }
        self.parsed_items.pop_front()
    }

    /// Reads up to the end of the next tag.
    fn parse_next_tag(&mut self) -> Option<()> {
        let Some(open) = find_byte(
            &self.bytes,
            self.next_search_offset.max(self.parsed_byte_count),
            b'<',
        ) else {
            self.next_search_offset = self.bytes.len();
            return None;
        };
        let Some(close) = find_byte(&self.bytes, open, b'>') else {
            self.next_search_offset = open;
            return None;
        };

        let text = self
            .is_in_field
            .then(|| unescape_xml(&self.bytes[self.parsed_byte_count..open]));
        let tag = String::from_utf8_lossy(&self.bytes[open + 1..close]).into_owned();
        self.parsed_byte_count = close + 1;
        self.next_search_offset = self.parsed_byte_count;
        self.handle_tag(&tag, text);
        Some(())
    }

    fn handle_tag(&mut self, tag: &str, text: Option<String>) {
        if let Some(field) = tag.strip_prefix("field ") {
            if !self.has_emitted_columns {
                self.columns.push(name_attribute(field));
            }
            if field.ends_with('/') {
                self.row.push(None);
            } else {
                self.is_in_field = true;
            }
            return;
        }

        match tag {
            "/field" => {
                self.is_in_field = false;
                self.row.push(Some(text.unwrap_or_default()));
            }
            "/row" => {
                if !self.has_emitted_columns {
                    self.has_emitted_columns = true;
                    self.parsed_items
                        .push_back(XmlItem::Columns(std::mem::take(&mut self.columns)));
                }
                self.parsed_items
                    .push_back(XmlItem::Row(std::mem::take(&mut self.row)));
            }
            "/resultset" => {
                self.has_emitted_columns = false;
                self.columns.clear();
                self.parsed_items.push_back(XmlItem::EndOfResultSet);
            }
            // The beginning of a document, a result set or a row.
            _ => {}
        }
    }
}

fn find_byte(bytes: &[u8], from: usize, wanted: u8) -> Option<usize> {
    bytes[from..]
        .iter()
        .position(|byte| *byte == wanted)
        .map(|offset| from + offset)
}

/// Extracts the value of the leading `name="…"` attribute of a tag.
fn name_attribute(attributes: &str) -> String {
    let value = attributes
        .strip_prefix("name=\"")
        .and_then(|rest| rest.split('"').next());
    unescape_xml(value.unwrap_or_default().as_bytes())
}

fn unescape_xml(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    if !text.contains('&') {
        return text.into_owned();
    }
    // `&amp;` is replaced last: otherwise `&amp;lt;` would be decoded twice.
    text.replace("&lt;", "<")
        .replace("&gt;", ">")
        .replace("&quot;", "\"")
        .replace("&amp;", "&")
}

#[cfg(test)]
mod tests;
