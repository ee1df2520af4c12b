//! A builder for styled terminal text: spans, lines, wrapped prose and tables.

#[cfg(test)]
mod tests;

use comfy_table::{ContentArrangement, Table, presets};

use diagnose::report::arrows::link_commands;

use super::arrow::{Arrow, commands_of, lines_of};
use super::command_line::{InheritedFlags, TextPart, split_at_commands};
use super::style::TextStyle;

/// A piece of text with its style.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    pub style: TextStyle,
    pub text: String,
}

impl Span {
    /// Creates a span. Control characters become spaces, so that text from servers and containers
    /// cannot control the terminal.
    pub fn new(style: TextStyle, text: impl Into<String>) -> Self {
        Self {
            style,
            text: text.into().replace(char::is_control, " "),
        }
    }

    pub fn plain(text: impl Into<String>) -> Self {
        Self::new(TextStyle::Plain, text)
    }
}

/// Collects the styled output of a command. [`Self::to_terminal_string`] turns it into a string.
#[derive(Clone, Debug)]
pub struct StyledText {
    spans: Vec<Span>,
    has_table_headers: bool,
    /// The maximum width of wrapped prose.
    max_prose_width: usize,
    /// The maximum width of a table. `None` if unlimited.
    max_table_width: Option<usize>,
    /// The user's connection flags, which are added to the commands that are quoted in prose.
    flags: InheritedFlags,
}

/// A column of a table.
#[derive(Clone, Copy, Debug)]
pub struct Column {
    pub header: &'static str,
    /// How readily this column is dropped if the terminal is too narrow. The highest value is
    /// dropped first, and 0 is never dropped.
    pub drop_priority: u8,
}

/// The number of spaces between two columns.
const COLUMN_GAP: u16 = 2;

/// The width at which prose is wrapped if there is no terminal.
const DEFAULT_WIDTH: usize = 80;

/// The maximum width of prose. Longer lines are hard to read, however wide the terminal is.
const MAX_PROSE_WIDTH: usize = 100;

impl StyledText {
    /// Creates empty text for a terminal of `width` columns. If `width` is `None`, tables may have
    /// any width, because a program that reads them needs every column.
    #[must_use]
    pub fn new(width: Option<u16>) -> Self {
        let width = width.map(usize::from);
        Self {
            spans: Vec::new(),
            has_table_headers: true,
            max_prose_width: width.unwrap_or(DEFAULT_WIDTH).min(MAX_PROSE_WIDTH),
            max_table_width: width,
            flags: InheritedFlags::default(),
        }
    }

    /// Creates empty text in which no line is wrapped.
    #[must_use]
    pub fn unwrapped() -> Self {
        Self {
            max_prose_width: usize::MAX,
            ..Self::new(None)
        }
    }

    /// Sets whether tables have a header line, which is the default.
    #[must_use]
    pub fn with_headers(self, has_table_headers: bool) -> Self {
        Self {
            has_table_headers,
            ..self
        }
    }

    /// Sets whether tables may be wider than the terminal, as with `-o wide`.
    #[must_use]
    pub fn with_wide_tables(self, is_wide: bool) -> Self {
        Self {
            max_table_width: self.max_table_width.filter(|_| !is_wide),
            ..self
        }
    }

    #[must_use]
    pub fn with_inherited_flags(self, flags: InheritedFlags) -> Self {
        Self { flags, ..self }
    }

    /// Creates empty text with the same settings, for a part that is measured before it is appended.
    #[must_use]
    pub fn empty_copy(&self) -> Self {
        Self {
            spans: Vec::new(),
            flags: self.flags.clone(),
            ..*self
        }
    }

    pub fn append(&mut self, other: Self) {
        self.spans.extend(other.spans);
    }

    /// The number of lines on the terminal, which breaks those that are too long.
    #[must_use]
    pub fn height(&self) -> usize {
        let width = self.max_table_width.unwrap_or(DEFAULT_WIDTH).max(1);
        let text = self.to_terminal_string(false);
        let heights = text
            .lines()
            .map(|line| text_width(line).div_ceil(width).max(1));
        heights.sum()
    }

    #[must_use]
    pub const fn has_table_headers(&self) -> bool {
        self.has_table_headers
    }

    /// The maximum width of a table. `None` if unlimited.
    #[must_use]
    pub const fn table_width(&self) -> Option<usize> {
        self.max_table_width
    }

    /// Makes tables as narrow as prose if there is no terminal.
    pub fn limit_table_width(&mut self) {
        self.max_table_width.get_or_insert(DEFAULT_WIDTH);
    }

    pub fn push(&mut self, style: TextStyle, text: impl Into<String>) -> &mut Self {
        self.spans.push(Span::new(style, text));
        self
    }

    pub fn push_plain(&mut self, text: impl Into<String>) -> &mut Self {
        self.push(TextStyle::Plain, text)
    }

    pub fn end_line(&mut self) {
        self.spans.push(Span {
            style: TextStyle::Plain,
            text: "\n".to_owned(),
        });
    }

    /// Appends a whole line in one style.
    pub fn push_line(&mut self, style: TextStyle, text: impl Into<String>) {
        self.push(style, text).end_line();
    }

    /// Appends `prefix`, then `text` wrapped at the terminal's width. Further lines are indented to
    /// the start of `text`.
    pub fn push_wrapped(&mut self, prefix: Vec<Span>, style: TextStyle, text: &str) {
        self.push_shortened(prefix, style, text, usize::MAX);
    }

    /// Appends each item as a wrapped paragraph after a dash.
    pub fn push_list(&mut self, style: TextStyle, items: &[String]) {
        for item in items {
            self.push_note(vec![Span::plain("- ")], style, item);
        }
    }

    /// Appends suggested commands. Each of several says how it follows those above it.
    pub fn push_arrows(&mut self, arrows: &[Arrow]) {
        let width = if arrows.len() > 1 { 7 } else { 1 };
        for (link, arrow) in link_commands(&commands_of(arrows)).into_iter().zip(arrows) {
            self.push_plain(format!("{:>width$} → ", link.word()))
                .push_line(TextStyle::Command, &arrow.line);
        }
    }

    /// Appends commands as one line, which stops at the first that fails.
    pub fn push_chain(&mut self, arrows: &[Arrow]) {
        if !arrows.is_empty() {
            let lines = lines_of(arrows);
            self.push_plain("  → ")
                .push_line(TextStyle::Command, lines.join(" && "));
        }
    }

    /// Appends a wrapped paragraph, and its lines for a file as they are.
    pub fn push_note(&mut self, prefix: Vec<Span>, style: TextStyle, note: &str) {
        let mut parts = note.split(diagnose::report::finding::NOTE_LINE_PREFIX);
        self.push_wrapped(prefix, style, parts.next().unwrap_or_default());
        for line in parts {
            self.push_line(TextStyle::Command, format!("    {line}"));
        }
    }

    /// Like [`Self::push_wrapped`], but text that needs more than `max_lines` ends with `…`. Returns
    /// whether the text is complete.
    pub fn push_shortened(
        &mut self,
        prefix: Vec<Span>,
        style: TextStyle,
        text: &str,
        max_lines: usize,
    ) -> bool {
        let indent: usize = prefix.iter().map(|span| text_width(&span.text)).sum();
        self.spans.extend(prefix);

        let text = self.flags.add_to_quoted_commands(text);
        let width = self.max_prose_width.saturating_sub(indent).max(20);
        let mut lines = wrap_text(&text, width);
        let is_complete = lines.len() <= max_lines;
        if !is_complete {
            lines.truncate(max_lines);
            if let Some(last) = lines.last_mut() {
                let shorter = wrap_text(last, width - 2).into_iter().next();
                *last = format!("{} …", shorter.unwrap_or_default());
            }
        }

        for (number, line) in lines.into_iter().enumerate() {
            if number > 0 {
                self.push_plain(" ".repeat(indent));
            }
            self.push_line(style, line);
        }
        is_complete
    }

    /// Appends a table without borders. Columns that do not fit the terminal are dropped, the most
    /// dispensable first.
    pub fn push_table(&mut self, columns: &[Column], rows: &[Vec<Span>]) {
        let header_row: Vec<Span> = columns
            .iter()
            .map(|column| Span::new(TextStyle::Heading, column.header))
            .collect();
        let rows: Vec<&Vec<Span>> = self
            .has_table_headers
            .then_some(&header_row)
            .into_iter()
            .chain(rows)
            .collect();

        let mut kept: Vec<usize> = (0..columns.len()).collect();
        let mut lines = lay_out_table(&rows, &kept);
        while self
            .max_table_width
            .is_some_and(|width| lines.iter().any(|line| text_width(line) > width))
        {
            let dispensable = kept
                .iter()
                .copied()
                .filter(|index| columns[*index].drop_priority > 0);
            let Some(dropped) = dispensable.max_by_key(|index| columns[*index].drop_priority)
            else {
                break;
            };
            kept.retain(|index| *index != dropped);
            lines = lay_out_table(&rows, &kept);
        }

        for (line, row) in lines.iter().zip(rows) {
            self.push_styled_row(line, kept.iter().map(|index| &row[*index]));
        }
    }

    /// Appends a laid-out table line, and restores the style of each cell in it.
    fn push_styled_row<'a>(&mut self, line: &str, cells: impl Iterator<Item = &'a Span>) {
        let mut rest = line;
        for cell in cells.filter(|cell| !cell.text.is_empty()) {
            let Some(start) = rest.find(&cell.text) else {
                break;
            };
            self.push_plain(&rest[..start]);
            self.spans.push(cell.clone());
            rest = &rest[start + cell.text.len()..];
        }

        self.push_plain(rest);
        self.end_line();
    }

    /// Returns the whole text as a string, with colour escape codes if `use_colour` is set.
    #[must_use]
    pub fn to_terminal_string(&self, use_colour: bool) -> String {
        self.spans
            .iter()
            .map(|span| span.style.paint(&span.text, use_colour))
            .collect()
    }
}

/// Lays out the `kept` columns of `rows` as aligned lines.
fn lay_out_table(rows: &[&Vec<Span>], kept: &[usize]) -> Vec<String> {
    let mut table = Table::new();
    table
        .load_style(presets::NOTHING)
        .set_content_arrangement(ContentArrangement::Disabled);
    table.add_rows(rows.iter().map(|row| {
        kept.iter()
            .map(|index| row[*index].text.as_str())
            .collect::<Vec<_>>()
    }));
    for column in table.column_iter_mut() {
        column.set_padding((0, COLUMN_GAP));
    }

    table
        .lines()
        .map(|line| line.trim_end().to_owned())
        .collect()
}

fn text_width(text: &str) -> usize {
    text.chars().count()
}

/// Wraps text at spaces. A word longer than `width` stays whole, so that commands and names can be
/// copied.
pub(super) fn wrap_text(text: &str, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for paragraph in text.lines() {
        let mut line = String::new();
        for word in &unbreakable_words(paragraph) {
            if !line.is_empty() && text_width(&line) + 1 + text_width(word) > width {
                lines.push(std::mem::take(&mut line));
            } else if !line.is_empty() {
                line.push(' ');
            }
            line.push_str(word);
        }
        lines.push(line);
    }
    lines
}

/// Splits a paragraph into the pieces that line wrapping must keep whole. A quoted command is one
/// piece, because pasting a wrapped command would run only its first half.
fn unbreakable_words(paragraph: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = String::new();
    for part in split_at_commands(paragraph) {
        match part {
            TextPart::Command(command) => word.extend(["`", command, "`"]),
            TextPart::Prose(prose) => {
                let mut pieces = prose.split(' ');
                word.extend(pieces.next());
                for piece in pieces {
                    words.push(std::mem::replace(&mut word, piece.to_owned()));
                }
            }
        }
    }

    words.push(word);
    words
}
