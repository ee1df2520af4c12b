//! Splits one file at its delimiters. Only the current statement is in memory.

use std::sync::Arc;

use memchr::{memchr, memchr_iter, memchr2, memmem};

use crate::statement::Quoting;

use super::foreign_text::{MAX_MESSAGE_BYTES, PASSWORD_PROMPT, ProgramMessage, excerpt};
use super::meaning::can_contain_statements;
use super::tokens::decode_text;
use super::{DumpChunks, DumpError, DumpLocation, MAX_STATEMENT_BYTES};
use crate::statement::piece::{allows_backslash_escapes, begins_line_comment, is_blank};

/// The lines with which newer dumps turn on the client's sandbox mode, which forbids client
/// commands such as `source`.
const SANDBOX_LINES: [&[u8]; 2] = [br"/*M!999999\-", br"/*!999999\-"];

/// One top-level element of a dump file.
pub(super) enum DumpEntry {
    Statement(Vec<u8>),
    /// A line with nothing but a comment.
    Comment(String),
    /// The client command `source FILE`, which includes another file.
    SourceCommand(String),
    SandboxModeLine,
    /// A harmless message of the dump program or of kubectl.
    Notice,
}

pub(super) struct DumpSplitter {
    chunks: DumpChunks,
    buffer: Vec<u8>,
    /// The number of bytes of the buffer that were consumed. All offsets are relative to this
    /// point.
    consumed_bytes: usize,
    location: DumpLocation,
    pub(super) delimiter: Vec<u8>,
    /// Whether the file uses CRLF line ends, judging by the latest line end between two statements.
    has_crlf: bool,
    pub(super) max_statement_bytes: usize,
    /// Whether the last statement ended with `\G`.
    pub(super) ended_with_backslash_g: bool,
    /// Whether the file ended in the middle of a statement, before its delimiter.
    pub(super) lacks_final_delimiter: bool,
}

impl DumpSplitter {
    pub(super) fn new(chunks: DumpChunks, file: Option<Arc<str>>) -> Self {
        Self {
            chunks,
            buffer: Vec::new(),
            consumed_bytes: 0,
            location: DumpLocation { file, line: 1 },
            delimiter: b";".to_vec(),
            has_crlf: false,
            max_statement_bytes: MAX_STATEMENT_BYTES,
            ended_with_backslash_g: false,
            lacks_final_delimiter: false,
        }
    }

    pub(super) fn next_entry(
        &mut self,
        quoting: Quoting,
    ) -> Result<Option<(DumpLocation, DumpEntry)>, DumpError> {
        loop {
            let Some(&first) = self.peek(0, 1)?.first() else {
                return Ok(None);
            };
            if is_blank(first) {
                self.skip_one_whitespace_character()?;
                continue;
            }

            let location = self.location.clone();
            if let Some(entry) = self.read_entry(quoting)? {
                return Ok(Some((location, entry)));
            }
        }
    }

    /// Reads the entry at the current offset. Returns `None` if the caller can ignore that entry.
    fn read_entry(&mut self, quoting: Quoting) -> Result<Option<DumpEntry>, DumpError> {
        if self.skip_notice()? {
            return Ok(Some(DumpEntry::Notice));
        }

        let head = self.peek(0, 16)?;
        let is_command = |name: &str| {
            head.split_at_checked(name.len())
                .is_some_and(|(word, rest)| {
                    word.eq_ignore_ascii_case(name.as_bytes())
                        && rest.first().is_none_or(|byte| is_blank(*byte))
                })
        };

        // At the beginning of a statement, the client does not require a blank after the dashes.
        if head.starts_with(b"#") || head.starts_with(b"--") {
            return Ok(Some(DumpEntry::Comment(self.take_line()?)));
        }
        if SANDBOX_LINES.iter().any(|line| head.starts_with(line)) {
            let length = self.end_of_comment(0)?;
            self.consume(length);
            return Ok(Some(DumpEntry::SandboxModeLine));
        }
        if begins_plain_comment(head) {
            let length = self.end_of_comment(0)?;
            self.consume(length);
            return Ok(None);
        }
        if is_command("delimiter") {
            return self.change_delimiter().map(|()| None);
        }
        if is_command("source") || is_command(r"\.") {
            let line = self.take_line()?;
            let name = line.split_once([' ', '\t']).map_or("", |(_, name)| name);
            let name = name.trim_end_matches(';').trim();
            return Ok(Some(DumpEntry::SourceCommand(name.to_owned())));
        }

        // `USE` is a command of the client, too, and then needs no delimiter.
        if is_command("use") {
            let length = self.end_of_line(0)?;
            if memmem::find(&self.unconsumed()[..length], &self.delimiter).is_none() && length > 4 {
                return Ok(Some(DumpEntry::Statement(self.take(length))));
            }
        }
        self.read_statement(quoting).map(Some)
    }

    /// Consumes a harmless message at the current offset, and returns whether there was one.
    fn skip_notice(&mut self) -> Result<bool, DumpError> {
        match ProgramMessage::at_start_of(self.peek(0, MAX_MESSAGE_BYTES)?) {
            None => return Ok(false),
            Some(ProgramMessage::PasswordPrompt) => self.consume(PASSWORD_PROMPT.len()),
            Some(ProgramMessage::Notice) => drop(self.take_line()?),
            Some(ProgramMessage::Error) => {
                return Err(DumpError::ProducerFailed {
                    at: self.location.clone(),
                    message: excerpt(self.unconsumed()),
                });
            }
        }
        Ok(true)
    }

    fn read_statement(&mut self, quoting: Quoting) -> Result<DumpEntry, DumpError> {
        let mut is_special = [false; 256];
        for byte in b"'\"`#-/\\;".iter().chain(&self.delimiter[..1]) {
            is_special[usize::from(*byte)] = true;
        }

        let mut offset = 0;
        let mut is_compound = false;
        let (length, delimiter_length) = loop {
            let find_special =
                |bytes: &[u8]| bytes.iter().position(|byte| is_special[usize::from(*byte)]);
            let Some(found) = self.find(offset, find_special)? else {
                break (self.unconsumed().len(), 0);
            };
            self.peek(found, self.delimiter.len().max(4))?;

            let ahead = &self.unconsumed()[found..];
            if ahead.starts_with(&self.delimiter) {
                break (found, self.delimiter.len());
            }
            offset = match *ahead {
                [quote @ (b'\'' | b'"' | b'`'), ..] => self.end_of_quote(found, quote, quoting)?,
                // The server would run these statements one by one, too.
                [b';', ..] if !is_compound => {
                    is_compound = can_contain_statements(&self.unconsumed()[..found], quoting);
                    if !is_compound {
                        break (found, 1);
                    }
                    found + 1
                }
                [b'\\', b'g' | b'G', ..] => break (found, 2),
                // Short for NULL, and the command by which mariadb-binlog sets the character set.
                [b'\\', b'N' | b'C', ..] => found + 2,
                [b'\\', ..] => return Err(self.client_command_error(found)),
                _ if begins_line_comment(ahead) => self.end_of_line(found)?,
                _ if begins_plain_comment(ahead) => self.end_of_comment(found)?,
                _ => found + 1,
            };
        };
        if length > self.max_statement_bytes {
            return Err(DumpError::StatementTooLarge(self.location.clone()));
        }

        let mut text = self.take(length);
        self.ended_with_backslash_g = self.unconsumed().starts_with(br"\G");
        self.consume(delimiter_length);
        self.lacks_final_delimiter = delimiter_length == 0;
        if self.lacks_final_delimiter {
            // It may end with a comment.
            text.push(b'\n');
        }
        self.detect_crlf()?;
        if self.has_crlf {
            remove_carriage_returns(&mut text);
        }
        Ok(DumpEntry::Statement(text))
    }

    fn change_delimiter(&mut self) -> Result<(), DumpError> {
        let location = self.location.clone();
        let line = self.take_line()?;
        let word = line.split_whitespace().nth(1);
        let word = word.map(|word| word.trim_matches(['\'', '"', '`']));
        match word {
            Some(word) if !word.is_empty() && !word.contains('\\') => {
                self.delimiter = word.into();
                Ok(())
            }
            _ => Err(DumpError::InvalidDelimiter(location)),
        }
    }

    fn client_command_error(&self, offset: usize) -> DumpError {
        let command =
            decode_text(&self.unconsumed()[offset..self.unconsumed().len().min(offset + 2)]);
        DumpError::ClientCommand {
            at: self.location_at(offset),
            command: command.replace(char::is_control, ""),
        }
    }

    /// The offset just after the closing quote of the string that begins at `start`. A doubled
    /// quote is treated as the end of one string and the start of the next.
    fn end_of_quote(
        &mut self,
        start: usize,
        quote: u8,
        quoting: Quoting,
    ) -> Result<usize, DumpError> {
        let escape = if allows_backslash_escapes(quote, quoting) {
            b'\\'
        } else {
            quote
        };

        let mut offset = start + 1;
        while let Some(found) = self.find(offset, |bytes| memchr2(quote, escape, bytes))? {
            if self.unconsumed()[found] == quote {
                return Ok(found + 1);
            }
            offset = found + 2;
        }
        Err(DumpError::UnclosedStringOrComment(self.location_at(start)))
    }

    fn end_of_comment(&mut self, start: usize) -> Result<usize, DumpError> {
        let mut offset = start + 2;
        while let Some(star) = self.find(offset, |bytes| memchr(b'*', bytes))? {
            if self.peek(star, 2)?.starts_with(b"*/") {
                return Ok(star + 2);
            }
            offset = star + 1;
        }
        Err(DumpError::UnclosedStringOrComment(self.location_at(start)))
    }

    /// The offset of the next line feed, or of the end of the file.
    fn end_of_line(&mut self, start: usize) -> Result<usize, DumpError> {
        let found = self.find(start, |bytes| memchr(b'\n', bytes))?;
        Ok(found.unwrap_or(self.unconsumed().len()))
    }

    fn skip_one_whitespace_character(&mut self) -> Result<(), DumpError> {
        self.detect_crlf()?;
        let is_crlf = self.unconsumed().starts_with(b"\r\n");
        self.consume(if is_crlf { 2 } else { 1 });
        Ok(())
    }

    /// Updates `has_crlf` from a line end between two statements.
    fn detect_crlf(&mut self) -> Result<(), DumpError> {
        match self.peek(0, 2)? {
            [b'\r', b'\n', ..] => self.has_crlf = true,
            [b'\n', ..] => self.has_crlf = false,
            _ => {}
        }
        Ok(())
    }

    fn take_line(&mut self) -> Result<String, DumpError> {
        let end = self.end_of_line(0)?;
        let length = self.unconsumed()[..end].trim_ascii_end().len();
        Ok(decode_text(&self.take(length)))
    }

    fn take(&mut self, length: usize) -> Vec<u8> {
        let text = self.unconsumed()[..length].to_vec();
        self.consume(length);
        text
    }

    fn consume(&mut self, length: usize) {
        self.location.line = self.line_number_at(length);
        self.consumed_bytes += length;
    }

    fn line_number_at(&self, offset: usize) -> u64 {
        self.location.line + memchr_iter(b'\n', &self.unconsumed()[..offset]).count() as u64
    }

    fn location_at(&self, offset: usize) -> DumpLocation {
        DumpLocation {
            file: self.location.file.clone(),
            line: self.line_number_at(offset),
        }
    }

    fn unconsumed(&self) -> &[u8] {
        &self.buffer[self.consumed_bytes..]
    }

    /// Returns the bytes from `offset` on without consuming them. There are at least `length`
    /// bytes, unless the file ends earlier.
    fn peek(&mut self, offset: usize, length: usize) -> Result<&[u8], DumpError> {
        while self.unconsumed().len() < offset + length && self.read_next_chunk()? {}
        Ok(&self.unconsumed()[offset..])
    }

    /// Searches the file from `offset` on with `search`, and returns the offset of the first match.
    fn find(
        &mut self,
        mut offset: usize,
        search: impl Fn(&[u8]) -> Option<usize>,
    ) -> Result<Option<usize>, DumpError> {
        loop {
            if let Some(found) = self.unconsumed().get(offset..).and_then(&search) {
                return Ok(Some(offset + found));
            }
            offset = offset.max(self.unconsumed().len());
            if offset > self.max_statement_bytes {
                return Err(DumpError::StatementTooLarge(self.location.clone()));
            }
            if !self.read_next_chunk()? {
                return Ok(None);
            }
        }
    }

    /// Appends the next chunk to the buffer. Returns `false` at the end of the file.
    fn read_next_chunk(&mut self) -> Result<bool, DumpError> {
        let Some(chunk) = self.chunks.next().transpose()? else {
            return Ok(false);
        };

        self.buffer.drain(..self.consumed_bytes);
        self.consumed_bytes = 0;
        self.buffer.extend_from_slice(&chunk);
        Ok(true)
    }
}

/// Whether `text` begins with a `/* … */` comment that is not a version comment. The client finds
/// delimiters inside version comments, but not inside other comments.
fn begins_plain_comment(text: &[u8]) -> bool {
    text.starts_with(b"/*") && !text.starts_with(b"/*!") && !text.starts_with(b"/*M!")
}

/// Converts the CRLF line ends in `text` to LF, as the mariadb client does.
fn remove_carriage_returns(text: &mut Vec<u8>) {
    if memchr(b'\r', text).is_none() {
        return;
    }

    let mut kept = 0;
    for index in 0..text.len() {
        if !text[index..].starts_with(b"\r\n") {
            text[kept] = text[index];
            kept += 1;
        }
    }
    text.truncate(kept);
}
