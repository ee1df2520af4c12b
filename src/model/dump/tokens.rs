//! The tokens of a statement as a MariaDB server reads them: without blanks and comments, but with
//! the contents of the version comments that it executes.

use std::ops::Range;

use memchr::{memchr, memchr2, memmem};

use crate::model::sql::Quoting;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenKind {
    /// A keyword, an unquoted name or a number.
    Word,
    QuotedName,
    Text,
    /// One character.
    Symbol,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Token<'a> {
    pub kind: TokenKind,
    pub bytes: &'a [u8],
    /// Its offset in the statement.
    pub start: usize,
}

impl Token<'_> {
    #[must_use]
    pub const fn end(&self) -> usize {
        self.start + self.bytes.len()
    }

    #[must_use]
    pub const fn span(&self) -> Range<usize> {
        self.start..self.end()
    }

    /// Whether it is this keyword, in any case, or this symbol.
    #[must_use]
    pub fn is(&self, word: &str) -> bool {
        self.bytes.eq_ignore_ascii_case(word.as_bytes())
    }

    #[must_use]
    pub fn is_any(&self, words: &[&str]) -> bool {
        words.iter().any(|word| self.is(word))
    }

    #[must_use]
    pub const fn is_identifier(&self) -> bool {
        matches!(self.kind, TokenKind::Word | TokenKind::QuotedName)
    }

    /// Its text without quotes.
    #[must_use]
    pub fn unquoted(&self) -> String {
        let (TokenKind::QuotedName | TokenKind::Text, [quote, inner @ .., _]) =
            (self.kind, self.bytes)
        else {
            return decode(self.bytes);
        };
        let quote = char::from(*quote).to_string();
        decode(inner).replace(&quote.repeat(2), &quote)
    }
}

/// Text in UTF-8, or else in Latin-1.
#[must_use]
pub fn decode(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text) => text.to_owned(),
        Err(_) => bytes.iter().copied().map(char::from).collect(),
    }
}

#[derive(Clone)]
pub struct Tokens<'a> {
    text: &'a [u8],
    offset: usize,
    quoting: Quoting,
    in_version_comment: bool,
}

impl<'a> Tokens<'a> {
    #[must_use]
    pub const fn new(text: &'a [u8], quoting: Quoting) -> Self {
        Self {
            text,
            offset: 0,
            quoting,
            in_version_comment: false,
        }
    }

    #[must_use]
    pub fn peek(&self) -> Option<Token<'a>> {
        self.clone().next()
    }

    /// Consumes these words if all of them come next.
    pub fn accept(&mut self, words: &[&str]) -> bool {
        let mut ahead = self.clone();
        let matches = words
            .iter()
            .all(|word| ahead.next().is_some_and(|token| token.is(word)));
        if matches {
            *self = ahead;
        }
        matches
    }

    /// Consumes one of these words if it comes next.
    pub fn accept_any(&mut self, words: &[&str]) -> bool {
        words.iter().any(|word| self.accept(&[word]))
    }

    /// Consumes everything up to and including the next of these words.
    pub fn skip_past(&mut self, words: &[&str]) -> Option<Token<'a>> {
        self.find(|token| token.is_any(words))
    }

    /// Consumes one element of a list, and returns its span. The comma or the closing parenthesis
    /// after it comes next.
    pub fn list_element(&mut self) -> Option<Range<usize>> {
        let mut span: Option<Range<usize>> = None;
        let mut depth = 0_usize;
        loop {
            let before = self.clone();
            let Some(token) = self.next() else {
                return span;
            };
            match token.bytes {
                b"," | b")" if depth == 0 => {
                    *self = before;
                    return span;
                }
                b"(" => depth += 1,
                b")" => depth -= 1,
                _ => {}
            }
            span = Some(span.map_or(token.start, |span| span.start)..token.end());
        }
    }

    /// The number of bytes at the current offset that the server does not read.
    fn ignored_length(&mut self) -> Option<usize> {
        let rest = &self.text[self.offset..];
        match rest {
            [byte, ..] if is_blank(*byte) => Some(1),
            _ if begins_line_comment(rest) => Some(memchr(b'\n', rest).unwrap_or(rest.len())),
            [b'*', b'/', ..] if self.in_version_comment => {
                self.in_version_comment = false;
                Some(2)
            }
            [b'/', b'*', inner @ ..] => Some(match executed_comment_prefix(rest) {
                Some(length) => {
                    self.in_version_comment = true;
                    length
                }
                None => memmem::find(inner, b"*/").map_or(rest.len(), |end| end + 4),
            }),
            _ => None,
        }
    }
}

impl<'a> Iterator for Tokens<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        while let Some(length) = self.ignored_length() {
            self.offset += length;
        }

        let rest = &self.text[self.offset..];
        let (kind, length) = match *rest.first()? {
            quote @ (b'\'' | b'"' | b'`') => {
                let is_name = quote == b'`' || (quote == b'"' && self.quoting.ansi_quotes);
                let kind = if is_name {
                    TokenKind::QuotedName
                } else {
                    TokenKind::Text
                };
                (kind, quoted_length(rest, has_escapes(quote, self.quoting)))
            }
            byte if is_word_byte(byte) => {
                let length = rest.iter().take_while(|byte| is_word_byte(**byte)).count();
                (TokenKind::Word, length)
            }
            _ => (TokenKind::Symbol, 1),
        };

        let start = self.offset;
        self.offset += length;
        Some(Token {
            kind,
            bytes: &rest[..length],
            start,
        })
    }
}

/// The length of `/*!40101` or `/*M!100100`, if MariaDB executes the comment that begins so. It
/// leaves the versions from 5.7 to 9.99 to MySQL, and no server has version 99.99.99.
fn executed_comment_prefix(text: &[u8]) -> Option<usize> {
    let (marker, is_for_mariadb) = match text {
        [b'/', b'*', b'!', ..] => (3, false),
        [b'/', b'*', b'M', b'!', ..] => (4, true),
        _ => return None,
    };
    let digits = text[marker..]
        .iter()
        .take(6)
        .take_while(|byte| byte.is_ascii_digit())
        .count();
    if digits < 5 {
        return Some(marker);
    }

    let version: u32 = decode(&text[marker..marker + digits]).parse().ok()?;
    let is_ignored =
        version == 999_999 || (!is_for_mariadb && (50_700..=99_999).contains(&version));
    (!is_ignored).then_some(marker + digits)
}

/// The length of the quoted text at the beginning, with its quotes.
fn quoted_length(text: &[u8], has_escapes: bool) -> usize {
    let quote = text[0];
    let escape = if has_escapes { b'\\' } else { quote };
    let mut offset = 1;
    while let Some(found) = text
        .get(offset..)
        .and_then(|rest| memchr2(quote, escape, rest))
    {
        offset += found + 1;
        if text[offset - 1] == quote && text.get(offset) != Some(&quote) {
            return offset;
        }
        offset += 1;
    }
    text.len()
}

/// Whether a backslash escapes the next character between such quotes.
pub(super) const fn has_escapes(quote: u8, quoting: Quoting) -> bool {
    !quoting.no_backslash_escapes && (quote == b'\'' || (quote == b'"' && !quoting.ansi_quotes))
}

/// `--` begins a comment only before a blank or a control character.
pub(super) const fn begins_line_comment(text: &[u8]) -> bool {
    matches!(text, [b'#', ..] | [b'-', b'-'] | [b'-', b'-', 0..=b' ', ..])
}

pub(super) const fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t'..=b'\r')
}

const fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}
