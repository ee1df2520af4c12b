//! The tokens of a statement as a MariaDB server reads them: without blanks and comments, but with
//! the contents of the version comments that it executes.

use std::ops::Range;

use crate::statement::Quoting;
use crate::statement::piece::{SqlTokenKind, block_comment_length, scan_token};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Token<'a> {
    pub kind: SqlTokenKind,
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
        matches!(self.kind, SqlTokenKind::Word | SqlTokenKind::QuotedName)
    }

    /// The token's text without its quotes.
    #[must_use]
    pub fn unquoted(&self) -> String {
        let (SqlTokenKind::QuotedName | SqlTokenKind::StringLiteral, [quote, inner @ .., _]) =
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
}

impl<'a> Iterator for Tokens<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        loop {
            let (start, was_in_comment) = (self.offset, self.is_in_version_comment);
            let rest = &self.text[start..];
            let (kind, mut length) =
                scan_token(rest, self.quoting, &mut self.is_in_version_comment)?;
            if kind == SqlTokenKind::ExecutableCommentStart {
                length = version_comment_marker_length(rest).or_else(|| {
                    self.is_in_version_comment = was_in_comment;
                    block_comment_length(rest)
                });
            }

            let bytes = &rest[..length.unwrap_or(rest.len())];
            self.offset += bytes.len();
            if let SqlTokenKind::Word
            | SqlTokenKind::QuotedName
            | SqlTokenKind::StringLiteral
            | SqlTokenKind::Symbol = kind
            {
                return Some(Token { kind, bytes, start });
            }
        }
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
