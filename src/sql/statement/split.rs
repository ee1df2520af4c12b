//! Splits a text into its statements.

use std::borrow::Cow;

use super::piece::{Quoting, SqlToken, SqlTokenKind, tokenize_sql};

/// The statement delimiter that this program uses when it sends SQL to the mariadb client in the
/// pod. The user's statements must not contain it.
pub const CLIENT_DELIMITER: &str = "@@kubectl-mdb@@";

/// A statement, without its delimiter and without comments before its first word.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SplitStatement {
    pub text: String,
    /// The line of the input on which the statement begins, starting at 1.
    pub line: usize,
    /// The statement ended with `\G`, which asks for one line per column.
    pub requests_vertical_output: bool,
}

/// Why an SQL text cannot be split into statements, and on which line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SqlSplitError {
    pub line: usize,
    pub message: String,
}

/// The result of splitting an SQL text: its complete statements, and the unfinished rest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SplitSql {
    pub statements: Vec<SplitStatement>,
    /// The text of a statement that has not ended yet; empty if there is none.
    pub remainder: String,
    /// Whether `remainder` ends inside quotes or a comment.
    pub ends_in_quote_or_comment: bool,
    /// The delimiter that is in effect after this text.
    pub delimiter: String,
}

/// Splits `text` at each `delimiter` outside quotes and comments, at `\g` and at `\G`. A line
/// `DELIMITER //` between two statements changes the delimiter for the following ones; it is meant
/// for files with stored programs, and is not sent to the server.
///
/// # Errors
/// A backslash outside of quotes: the client in the pod would take it for a command of its own.
pub fn split_statements(
    text: &str,
    quoting: Quoting,
    delimiter: &str,
) -> Result<SplitSql, SqlSplitError> {
    let mut splitter = StatementSplitter {
        text,
        delimiter: delimiter.to_owned(),
        statements: Vec::new(),
        statement_start: 0,
        first_word_offset: None,
        counted_offset_and_line: (0, 1),
    };

    let mut processed_end = 0;
    let mut offset = 0;
    let mut ends_in_quote_or_comment = false;
    for piece in tokenize_sql(text, quoting) {
        // What ended a statement may have been the start of this piece: `\\gselect`.
        offset += piece.text.len();
        while processed_end < offset {
            ends_in_quote_or_comment = piece.is_unterminated;
            processed_end = splitter.process_token(
                processed_end,
                SqlToken {
                    text: &text[processed_end..offset],
                    ..piece
                },
            )?;
        }
    }

    let rest = &text[splitter.statement_start.min(text.len())..];
    if rest.contains(CLIENT_DELIMITER)
        || splitter
            .statements
            .iter()
            .any(|statement| statement.text.contains(CLIENT_DELIMITER))
    {
        return Err(SqlSplitError {
            line: 1,
            message: format!("{CLIENT_DELIMITER} cannot be part of a statement"),
        });
    }

    let remainder = match splitter.first_word_offset {
        Some(first_word_offset) => text[first_word_offset..].to_owned(),
        None if ends_in_quote_or_comment => rest.to_owned(),
        None => String::new(),
    };
    Ok(SplitSql {
        statements: splitter.statements,
        remainder,
        ends_in_quote_or_comment,
        delimiter: splitter.delimiter,
    })
}

struct StatementSplitter<'a> {
    text: &'a str,
    delimiter: String,
    statements: Vec<SplitStatement>,
    /// The offset at which the text of the current statement begins.
    statement_start: usize,
    /// The offset of the current statement's first word, once it has one.
    first_word_offset: Option<usize>,
    /// How far lines have been counted, as `(byte offset, line number at that offset)`.
    counted_offset_and_line: (usize, usize),
}

impl StatementSplitter<'_> {
    /// Processes one token, and returns the offset at which the processed text ends.
    fn process_token(
        &mut self,
        offset: usize,
        piece: SqlToken<'_>,
    ) -> Result<usize, SqlSplitError> {
        let ahead = &self.text[offset..];
        // The delimiter of mariadb-binlog is `/*!*/;`.
        let is_outside_quotes = matches!(
            piece.kind,
            SqlTokenKind::Symbol
                | SqlTokenKind::Word
                | SqlTokenKind::ExecutableCommentStart
                | SqlTokenKind::ExecutableCommentEnd
        );

        if self.first_word_offset.is_none()
            && piece.is_keyword("delimiter")
            && self.starts_line(offset)
        {
            return self.change_delimiter(offset);
        }
        if is_outside_quotes && ahead.starts_with(self.delimiter.as_str()) {
            return Ok(self.end_statement(offset, self.delimiter.len(), false));
        }
        if piece.is_symbol("\\") {
            match ahead.as_bytes().get(1) {
                Some(b'g') => return Ok(self.end_statement(offset, 2, false)),
                Some(b'G') => return Ok(self.end_statement(offset, 2, true)),
                // Short for NULL.
                Some(b'N') => {}
                _ => {
                    let command: String = ahead.chars().take(2).collect();
                    let message = format!(
                        "{command} is a command of the mariadb client; only \\g and \\G are understood here"
                    );
                    return Err(SqlSplitError {
                        line: self.line_at(offset),
                        message,
                    });
                }
            }
        }

        if piece.is_significant() {
            self.first_word_offset.get_or_insert(offset);
        }

        // `$` is a word character, but `END$$` still ends a statement.
        let delimiter_in_word = if piece.kind == SqlTokenKind::Word {
            piece.text.find(self.delimiter.as_str())
        } else {
            None
        };
        Ok(offset + delimiter_in_word.unwrap_or(piece.text.len()))
    }

    fn end_statement(
        &mut self,
        offset: usize,
        length: usize,
        requests_vertical_output: bool,
    ) -> usize {
        if let Some(first_word_offset) = self.first_word_offset.take() {
            let text = self.text[first_word_offset..offset].trim().to_owned();
            let line = self.line_at(first_word_offset);
            self.statements.push(SplitStatement {
                text,
                line,
                requests_vertical_output,
            });
        }

        self.statement_start = offset + length;
        self.statement_start
    }

    fn change_delimiter(&mut self, offset: usize) -> Result<usize, SqlSplitError> {
        let line = self.text[offset..].lines().next().unwrap_or_default();
        let new_delimiter = line["delimiter".len()..].trim();
        if new_delimiter.is_empty()
            || new_delimiter.contains('\\')
            || new_delimiter.contains(char::is_whitespace)
        {
            let message = "DELIMITER requires one word without backslashes, such as //".to_owned();
            return Err(SqlSplitError {
                line: self.line_at(offset),
                message,
            });
        }

        new_delimiter.clone_into(&mut self.delimiter);
        self.statement_start = offset + line.len();
        Ok(self.statement_start)
    }

    fn starts_line(&self, offset: usize) -> bool {
        let before = &self.text[..offset];
        before[before.rfind('\n').map_or(0, |end| end + 1)..]
            .trim()
            .is_empty()
    }

    /// The line number at `offset`. Counting continues from the previous call, so `offset` must
    /// never decrease.
    fn line_at(&mut self, offset: usize) -> usize {
        let (from, line) = self.counted_offset_and_line;
        self.counted_offset_and_line =
            (offset, line + self.text[from..offset].matches('\n').count());
        self.counted_offset_and_line.1
    }
}

/// Replaces the space after each unquoted word `delimiter` by a line feed. Otherwise the mariadb
/// client in the pod would take the word for its `DELIMITER` command, even in the middle of a
/// statement (observed on 10.11 and 11.8).
fn escape_delimiter_word(statement: &str, quoting: Quoting) -> String {
    let mut text = String::with_capacity(statement.len());
    let mut after_delimiter = false;
    for piece in tokenize_sql(statement, quoting) {
        match piece.text.strip_prefix(' ') {
            Some(rest) if after_delimiter && piece.kind == SqlTokenKind::Space => {
                text.push('\n');
                text.push_str(rest);
            }
            _ => text.push_str(piece.text),
        }
        after_delimiter = piece.kind == SqlTokenKind::Word
            && piece.text.to_ascii_lowercase().ends_with("delimiter");
    }
    text
}

/// Replaces the space after a bare word `delimiter` by a line feed, in a statement of any character
/// set, so that the client in the pod does not take the word for a command.
#[must_use]
pub fn escape_delimiter_word_in_bytes(statement: &[u8], quoting: Quoting) -> Cow<'_, [u8]> {
    const DELIMITER_COMMAND: &[u8] = b"delimiter ";
    let has_command = memchr::memchr2_iter(b'm', b'M', statement).any(|offset| {
        let word = offset
            .checked_sub(4)
            .and_then(|start| statement.get(start..start + DELIMITER_COMMAND.len()));
        word.is_some_and(|word| word.eq_ignore_ascii_case(DELIMITER_COMMAND))
    });
    if !has_command {
        return Cow::Borrowed(statement);
    }

    // One character for each byte.
    let text: String = statement.iter().copied().map(char::from).collect();
    Cow::Owned(
        escape_delimiter_word(&text, quoting)
            .chars()
            .map(|byte| byte as u8)
            .collect(),
    )
}

#[cfg(test)]
mod tests;
