//! Result sets for users: a table, or one line per value where a table would be too wide.

use std::borrow::Cow;
use std::fmt::Write as _;

use unicode_width::UnicodeWidthStr as _;

use api::sql::client::StatementOutcome;
use api::sql::xml::SqlValue;
use sql::statement::SplitStatement;

use super::SqlOutputBuffer;
use crate::output::style::TextStyle;

/// How many rows are buffered to determine the column widths.
const MAX_BUFFERED_ROWS: usize = 200;

/// How many bytes of rows are buffered at most to determine the column widths.
const MAX_BUFFERED_BYTES: usize = 256 << 10;

const COLUMN_GAP: &str = "  ";

/// How result sets are laid out as tables.
#[derive(Clone, Copy, Debug)]
pub struct ResultTableOptions {
    /// The width of the terminal. `None` if the width is not limited.
    pub max_width: Option<usize>,
    pub has_headers: bool,
    pub use_colour: bool,
}

pub struct ResultTable {
    options: ResultTableOptions,
    /// Whether the statement ends in `\G`, which asks for one value per line instead of a table.
    is_vertical_requested: bool,
    /// Whether this result set is shown one value per line, because that was requested or a table
    /// would be too wide.
    is_vertical: bool,
    columns: Vec<String>,
    buffered_rows: Vec<Vec<SqlValue>>,
    buffered_bytes: usize,
    /// How wide each column is, once that is decided.
    column_widths: Option<Vec<usize>>,
    row_count: u64,
    printed_result_set_count: u64,
    result_sets_in_statement: u64,
}

impl ResultTable {
    #[must_use]
    pub fn new(options: ResultTableOptions) -> Self {
        Self {
            options,
            is_vertical_requested: false,
            is_vertical: false,
            columns: Vec::new(),
            buffered_rows: Vec::new(),
            buffered_bytes: 0,
            column_widths: None,
            row_count: 0,
            printed_result_set_count: 0,
            result_sets_in_statement: 0,
        }
    }

    pub fn begin_statement(&mut self, statement: &SplitStatement) {
        self.is_vertical_requested = statement.requests_vertical_output;
        self.is_vertical = statement.requests_vertical_output;
        self.result_sets_in_statement = 0;
    }

    pub fn set_columns(&mut self, columns: Vec<String>) {
        self.columns = columns;
    }

    pub fn push_row(&mut self, row: Vec<SqlValue>, buffer: &mut SqlOutputBuffer) {
        if self.column_widths.is_some() {
            return self.write_next_row(&row, buffer);
        }
        self.buffered_bytes += row.iter().flatten().map(String::len).sum::<usize>();
        self.buffered_rows.push(row);
        if self.buffered_rows.len() >= MAX_BUFFERED_ROWS
            || self.buffered_bytes >= MAX_BUFFERED_BYTES
        {
            self.flush_rows(buffer);
        }
    }

    /// Writes the buffered rows.
    pub fn flush_rows(&mut self, buffer: &mut SqlOutputBuffer) {
        if self.buffered_rows.is_empty() {
            return;
        }

        let buffered_rows = std::mem::take(&mut self.buffered_rows);
        self.buffered_bytes = 0;
        self.column_widths = Some(self.choose_widths_and_write_header(&buffered_rows, buffer));
        for row in buffered_rows {
            self.write_next_row(&row, buffer);
        }
    }

    fn write_next_row(&mut self, row: &[SqlValue], buffer: &mut SqlOutputBuffer) {
        self.row_count += 1;
        match &self.column_widths {
            Some(widths) if !self.is_vertical => self.write_row(row, widths, buffer),
            _ => self.write_vertical_row(row, buffer),
        }
    }

    pub fn end_result_set(&mut self, buffer: &mut SqlOutputBuffer) {
        self.flush_rows(buffer);
        if self.row_count == 0 {
            buffer.stderr.push_str("no rows\n");
        }

        self.printed_result_set_count += u64::from(self.row_count > 0);
        self.result_sets_in_statement += 1;
        self.row_count = 0;
        self.column_widths = None;
        self.is_vertical = self.is_vertical_requested;
    }

    pub fn end_statement(&mut self, done: &StatementOutcome, buffer: &mut SqlOutputBuffer) {
        if let (0, Some(rows)) = (self.result_sets_in_statement, done.rows_affected) {
            let _ = writeln!(
                buffer.stderr,
                "{rows} {} affected",
                if rows == 1 { "row" } else { "rows" }
            );
        }

        for warning in &done.warnings {
            let word = TextStyle::Warning.paint(
                &format!("{}:", warning.level.to_lowercase()),
                self.options.use_colour,
            );
            let _ = writeln!(
                buffer.stderr,
                "{word} {}: {}",
                warning.code,
                escape_to_one_line(&warning.message)
            );
        }
    }

    fn choose_widths_and_write_header(
        &mut self,
        buffered_rows: &[Vec<SqlValue>],
        buffer: &mut SqlOutputBuffer,
    ) -> Vec<usize> {
        let mut widths: Vec<usize> = self
            .columns
            .iter()
            .map(|name| escape_to_one_line(name).width())
            .collect();
        for row in buffered_rows {
            for (width, value) in widths.iter_mut().zip(row) {
                *width = (*width).max(format_cell(value).width());
            }
        }

        let table_width =
            widths.iter().sum::<usize>() + COLUMN_GAP.len() * widths.len().saturating_sub(1);
        self.is_vertical |= self
            .options
            .max_width
            .is_some_and(|limit| table_width > limit);

        if self.printed_result_set_count > 0 && self.row_count == 0 {
            buffer.stdout.push('\n');
        }
        if self.options.has_headers && !self.is_vertical {
            let names: Vec<String> = self
                .columns
                .iter()
                .map(|name| escape_to_one_line(name).into_owned())
                .collect();
            let line = format_table_line(names.iter().map(String::as_str), &widths);
            buffer
                .stdout
                .push_str(&TextStyle::Heading.paint(&line, self.options.use_colour));
            buffer.stdout.push('\n');
        }

        widths
    }

    fn write_row(&self, row: &[SqlValue], widths: &[usize], buffer: &mut SqlOutputBuffer) {
        let last = row.len().saturating_sub(1);
        for (at, (value, width)) in row.iter().zip(widths).enumerate() {
            let text = format_cell(value);
            let pad = if at == last {
                0
            } else {
                let used = if text.is_ascii() {
                    text.len()
                } else {
                    text.width()
                };
                width.saturating_sub(used) + COLUMN_GAP.len()
            };
            match value {
                Some(_) => buffer.stdout += &text,
                None => buffer.stdout += &TextStyle::Faint.paint(&text, self.options.use_colour),
            }
            buffer.stdout.extend(std::iter::repeat_n(' ', pad));
        }

        buffer.stdout.push('\n');
    }

    fn write_vertical_row(&self, row: &[SqlValue], buffer: &mut SqlOutputBuffer) {
        let stars = "*".repeat(27);
        if self.options.has_headers {
            let _ = writeln!(buffer.stdout, "{stars} {}. row {stars}", self.row_count);
        }

        let widest = self
            .columns
            .iter()
            .map(|name| escape_to_one_line(name).width())
            .max()
            .unwrap_or_default();
        for (name, value) in self.columns.iter().zip(row) {
            let name = escape_to_one_line(name);
            let pad = " ".repeat(widest - name.width());
            let text = match value {
                None => TextStyle::Faint
                    .paint("NULL", self.options.use_colour)
                    .into(),
                Some(text) => quote_null_lookalike(text)
                    .unwrap_or_else(|| escape_except_newlines_and_tabs(text)),
            };
            let _ = writeln!(
                buffer.stdout,
                "{pad}{}: {text}",
                TextStyle::Heading.paint(&name, self.options.use_colour)
            );
        }
    }
}

/// Formats one line of a table. The last cell is not padded.
fn format_table_line<'a>(
    cells: impl ExactSizeIterator<Item = &'a str>,
    widths: &[usize],
) -> String {
    let last = cells.len().saturating_sub(1);
    let mut line = String::new();
    for (at, (text, width)) in cells.zip(widths).enumerate() {
        line.push_str(text);
        if at < last {
            line.extend(std::iter::repeat_n(
                ' ',
                width.saturating_sub(text.width()) + COLUMN_GAP.len(),
            ));
        }
    }
    line
}

/// Formats a value as a single-line table cell. A string with the text `NULL` is put in quotes, to
/// distinguish it from SQL NULL.
#[must_use]
pub fn format_cell(value: &SqlValue) -> Cow<'_, str> {
    match value {
        None => "NULL".into(),
        Some(text) => quote_null_lookalike(text).unwrap_or_else(|| escape_to_one_line(text)),
    }
}

/// Puts quotes around a string that could be mistaken for SQL NULL, and returns `None` for any
/// other string. The text `NULL` gets quotes. So does an already quoted `NULL`, which keeps the two
/// distinguishable.
fn quote_null_lookalike(text: &str) -> Option<Cow<'static, str>> {
    let bare = text.trim_start_matches('\'');
    let quotes = text.len() - bare.len();
    (bare.strip_prefix("NULL")? == "'".repeat(quotes)).then(|| format!("'{text}'").into())
}

/// Escapes all control characters, so that no value can control the terminal.
fn escape_to_one_line(text: &str) -> Cow<'_, str> {
    escape_control_chars(text, |_| false)
}

/// Escapes control characters other than newlines and tabs.
fn escape_except_newlines_and_tabs(text: &str) -> Cow<'_, str> {
    escape_control_chars(text, |c| matches!(c, '\n' | '\t'))
}

fn escape_control_chars(text: &str, should_keep: impl Fn(char) -> bool) -> Cow<'_, str> {
    let is_printable_ascii = text.bytes().all(|byte| matches!(byte, b' '..=b'~'));
    if is_printable_ascii || !text.contains(char::is_control) {
        return text.into();
    }

    text.chars()
        .fold(
            String::with_capacity(text.len() + 8),
            |mut escaped_text, c| {
                match c {
                    _ if !c.is_control() || should_keep(c) => escaped_text.push(c),
                    '\n' => escaped_text.push_str("\\n"),
                    '\t' => escaped_text.push_str("\\t"),
                    '\r' => escaped_text.push_str("\\r"),
                    _ => escaped_text.push_str(&format!("\\x{:02X}", u32::from(c))),
                }
                escaped_text
            },
        )
        .into()
}
