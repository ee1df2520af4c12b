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
    StringLiteral,
    /// A single character, such as an operator or a parenthesis.
    Symbol,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Token<'a> {
    pub kind: TokenKind,
    pub bytes: &'a [u8],
    /// The token's offset in the statement.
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

    /// Whether the token is the keyword or symbol `word`, in any letter case.
    #[must_use]
    pub fn is_keyword_or_symbol(&self, word: &str) -> bool {
        self.bytes.eq_ignore_ascii_case(word.as_bytes())
    }

    #[must_use]
    pub fn is_one_of(&self, words: &[&str]) -> bool {
        words.iter().any(|word| self.is_keyword_or_symbol(word))
    }

    #[must_use]
    pub const fn is_identifier(&self) -> bool {
        matches!(self.kind, TokenKind::Word | TokenKind::QuotedName)
    }

    /// The token's text without its quotes.
    #[must_use]
    pub fn unquoted(&self) -> String {
        let (TokenKind::QuotedName | TokenKind::StringLiteral, [quote, inner @ .., _]) =
            (self.kind, self.bytes)
        else {
            return decode_text(self.bytes);
        };
        let quote = char::from(*quote).to_string();
        decode_text(inner).replace(&quote.repeat(2), &quote)
    }
}

/// Decodes bytes as UTF-8, or else as Latin-1.
#[must_use]
pub fn decode_text(bytes: &[u8]) -> String {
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
    is_in_version_comment: bool,
}

impl<'a> Tokens<'a> {
    #[must_use]
    pub const fn new(text: &'a [u8], quoting: Quoting) -> Self {
        Self {
            text,
            offset: 0,
            quoting,
            is_in_version_comment: false,
        }
    }

    #[must_use]
    pub fn peek(&self) -> Option<Token<'a>> {
        self.clone().next()
    }

    /// Consumes `words` if all of them come next, and returns whether it did.
    pub fn consume_if_next(&mut self, words: &[&str]) -> bool {
        let mut ahead = self.clone();
        let matches = words.iter().all(|word| {
            ahead
                .next()
                .is_some_and(|token| token.is_keyword_or_symbol(word))
        });
        if matches {
            *self = ahead;
        }
        matches
    }

    /// Consumes the next token if it is one of `words`, and returns whether it did.
    pub fn consume_if_one_of(&mut self, words: &[&str]) -> bool {
        words.iter().any(|word| self.consume_if_next(&[word]))
    }

    /// Consumes all tokens up to and including the first that is one of `words`, and returns that
    /// token.
    pub fn skip_past(&mut self, words: &[&str]) -> Option<Token<'a>> {
        self.find(|token| token.is_one_of(words))
    }

    /// Consumes one element of a list and returns its span. The comma or closing parenthesis after
    /// it is not consumed.
    pub fn skip_list_element(&mut self) -> Option<Range<usize>> {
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

    /// The length of the whitespace or comment text at the current offset, which the server
    /// ignores.
    fn whitespace_or_comment_length(&mut self) -> Option<usize> {
        let rest = &self.text[self.offset..];
        match rest {
            [byte, ..] if is_blank(*byte) => Some(1),
            _ if begins_line_comment(rest) => Some(memchr(b'\n', rest).unwrap_or(rest.len())),
            [b'*', b'/', ..] if self.is_in_version_comment => {
                self.is_in_version_comment = false;
                Some(2)
            }
            [b'/', b'*', inner @ ..] => Some(match version_comment_marker_length(rest) {
                Some(length) => {
                    self.is_in_version_comment = true;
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
        while let Some(length) = self.whitespace_or_comment_length() {
            self.offset += length;
        }

        let rest = &self.text[self.offset..];
        let (kind, length) = match *rest.first()? {
            quote @ (b'\'' | b'"' | b'`') => {
                let is_name = quote == b'`' || (quote == b'"' && self.quoting.ansi_quotes);
                let kind = if is_name {
                    TokenKind::QuotedName
                } else {
                    TokenKind::StringLiteral
                };
                (
                    kind,
                    quoted_length(rest, allows_backslash_escapes(quote, self.quoting)),
                )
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

/// The length of the version comment marker (`/*!40101` or `/*M!100100`) at the start of `text`.
/// `None` if there is no marker, or if MariaDB would skip the comment. MariaDB skips comments for
/// MySQL 5.7 to 9.99, and for version 99.99.99, which no server has.
fn version_comment_marker_length(text: &[u8]) -> Option<usize> {
    let (marker_length, is_for_mariadb) = match text {
        [b'/', b'*', b'!', ..] => (3, false),
        [b'/', b'*', b'M', b'!', ..] => (4, true),
        _ => return None,
    };

    let digits = text[marker_length..]
        .iter()
        .take(6)
        .take_while(|byte| byte.is_ascii_digit())
        .count();
    if digits < 5 {
        return Some(marker_length);
    }

    let version: u32 = decode_text(&text[marker_length..marker_length + digits])
        .parse()
        .ok()?;
    let is_ignored =
        version == 999_999 || (!is_for_mariadb && (50_700..=99_999).contains(&version));
    (!is_ignored).then_some(marker_length + digits)
}

/// The length of the quoted string at the beginning of `text`, including its quotes.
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

/// Whether a backslash escapes the next character between quotes of this kind.
pub(super) const fn allows_backslash_escapes(quote: u8, quoting: Quoting) -> bool {
    !quoting.no_backslash_escapes && (quote == b'\'' || (quote == b'"' && !quoting.ansi_quotes))
}

/// Whether `text` begins with `#` or `--`. The latter begins a comment only before whitespace or a
/// control character.
pub(super) const fn begins_line_comment(text: &[u8]) -> bool {
    matches!(text, [b'#', ..] | [b'-', b'-'] | [b'-', b'-', 0..=b' ', ..])
}

pub(super) const fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t'..=b'\r')
}

const fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}
