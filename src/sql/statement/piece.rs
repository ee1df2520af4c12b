//! Splits SQL text into the tokens that a server reads: words, quoted strings and comments.

use memchr::{memchr, memchr2, memmem};

/// How a session reads quotes, from its `sql_mode`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quoting {
    /// `ANSI_QUOTES`: `"` encloses a name, not a text.
    pub ansi_quotes: bool,
    /// `NO_BACKSLASH_ESCAPES`: `\` in a text is a character like any other.
    pub no_backslash_escapes: bool,
}

impl Quoting {
    /// Every combination of the two modes.
    pub const ALL: [Self; 4] = [
        Self {
            ansi_quotes: false,
            no_backslash_escapes: false,
        },
        Self {
            ansi_quotes: false,
            no_backslash_escapes: true,
        },
        Self {
            ansi_quotes: true,
            no_backslash_escapes: false,
        },
        Self {
            ansi_quotes: true,
            no_backslash_escapes: true,
        },
    ];

    /// The quoting rules for a value of `@@sql_mode`.
    #[must_use]
    pub fn from_sql_mode(sql_mode: &str) -> Self {
        let has = |mode: &str| sql_mode.split(',').any(|set| set == mode);
        Self {
            ansi_quotes: has("ANSI_QUOTES"),
            no_backslash_escapes: has("NO_BACKSLASH_ESCAPES"),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SqlTokenKind {
    Space,
    /// A comment, which the server ignores.
    Comment,
    /// The start of a comment whose contents all or some servers execute: `/*!`, `/*!50000`,
    /// `/*M!100100`.
    ExecutableCommentStart,
    /// The `*/` that ends an executable comment.
    ExecutableCommentEnd,
    StringLiteral,
    QuotedName,
    /// A keyword, a bare name or a number.
    Word,
    /// A single character, such as an operator or a parenthesis.
    Symbol,
}

/// One token of an SQL text. Concatenating all tokens gives the original text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SqlToken<'a> {
    pub kind: SqlTokenKind,
    pub text: &'a str,
    /// The text ended before this quote or comment was closed.
    pub is_unterminated: bool,
}

impl SqlToken<'_> {
    /// Whether the token is this keyword, in any letter case.
    #[must_use]
    pub fn is_keyword(&self, keyword: &str) -> bool {
        self.kind == SqlTokenKind::Word && self.text.eq_ignore_ascii_case(keyword)
    }

    #[must_use]
    pub fn is_symbol(&self, symbol: &str) -> bool {
        self.kind == SqlTokenKind::Symbol && self.text == symbol
    }

    /// Whether the server reads the token: it is neither whitespace nor a comment.
    #[must_use]
    pub fn is_significant(&self) -> bool {
        !matches!(self.kind, SqlTokenKind::Space | SqlTokenKind::Comment)
    }
}

/// Splits `text` into tokens, including whitespace and comments.
#[must_use]
pub fn tokenize_sql(text: &str, quoting: Quoting) -> SqlTokenizer<'_> {
    SqlTokenizer {
        rest: text,
        quoting,
        is_in_executable_comment: false,
    }
}

pub struct SqlTokenizer<'a> {
    rest: &'a str,
    quoting: Quoting,
    is_in_executable_comment: bool,
}

impl<'a> Iterator for SqlTokenizer<'a> {
    type Item = SqlToken<'a>;

    fn next(&mut self) -> Option<SqlToken<'a>> {
        let (kind, length) = scan_token(
            self.rest.as_bytes(),
            self.quoting,
            &mut self.is_in_executable_comment,
        )?;

        let is_unterminated = length.is_none();
        let (text, rest) = self.rest.split_at(length.unwrap_or(self.rest.len()));
        self.rest = rest;
        Some(SqlToken {
            kind,
            text,
            is_unterminated,
        })
    }
}

/// The kind and length of the first token of `text`. A quote or comment that is not closed has no
/// length. No token ends within a UTF-8 character.
pub(crate) fn scan_token(
    text: &[u8],
    quoting: Quoting,
    is_in_executable_comment: &mut bool,
) -> Option<(SqlTokenKind, Option<usize>)> {
    let length_while = |is_part: fn(u8) -> bool| text.iter().take_while(|it| is_part(**it)).count();
    Some(match text {
        [] => return None,
        [quote @ (b'\'' | b'"' | b'`'), ..] => {
            let length = quoted_length(text, allows_backslash_escapes(*quote, quoting));
            if *quote == b'`' || (*quote == b'"' && quoting.ansi_quotes) {
                (SqlTokenKind::QuotedName, length)
            } else {
                (SqlTokenKind::StringLiteral, length)
            }
        }
        _ if begins_line_comment(text) => (
            SqlTokenKind::Comment,
            memchr(b'\n', text).or(Some(text.len())),
        ),
        [b'/', b'*', b'!', rest @ ..] | [b'/', b'*', b'M', b'!', rest @ ..] => {
            *is_in_executable_comment = true;
            let digits = rest.iter().take_while(|it| it.is_ascii_digit()).count();
            let length = text.len() - rest.len() + digits;
            (SqlTokenKind::ExecutableCommentStart, Some(length))
        }
        [b'/', b'*', ..] => (SqlTokenKind::Comment, block_comment_length(text)),
        [b'*', b'/', ..] if *is_in_executable_comment => {
            *is_in_executable_comment = false;
            (SqlTokenKind::ExecutableCommentEnd, Some(2))
        }
        [byte, ..] if is_blank(*byte) => (SqlTokenKind::Space, Some(length_while(is_blank))),
        [byte, ..] if is_word_byte(*byte) => (SqlTokenKind::Word, Some(length_while(is_word_byte))),
        _ => (SqlTokenKind::Symbol, Some(1)),
    })
}

/// The length of the `/* … */` at the beginning of `text`, if it is closed.
pub(crate) fn block_comment_length(text: &[u8]) -> Option<usize> {
    memmem::find(text.get(2..)?, b"*/").map(|end| end + 4)
}

/// The length of the quoted string at the beginning of `text`, including its quotes.
fn quoted_length(text: &[u8], has_escapes: bool) -> Option<usize> {
    let quote = text[0];
    let escape = if has_escapes { b'\\' } else { quote };
    let mut offset = 1;
    while let Some(found) = text
        .get(offset..)
        .and_then(|rest| memchr2(quote, escape, rest))
    {
        offset += found + 1;
        if text[offset - 1] == quote && text.get(offset) != Some(&quote) {
            return Some(offset);
        }
        offset += 1;
    }
    None
}

/// Whether a backslash escapes the next character between quotes of this kind.
pub(crate) const fn allows_backslash_escapes(quote: u8, quoting: Quoting) -> bool {
    !quoting.no_backslash_escapes && (quote == b'\'' || (quote == b'"' && !quoting.ansi_quotes))
}

/// Whether `text` begins with `#` or `--`. The latter begins a comment only before whitespace or a
/// control character.
pub(crate) const fn begins_line_comment(text: &[u8]) -> bool {
    matches!(
        text,
        [b'#', ..] | [b'-', b'-'] | [b'-', b'-', 0..=b' ' | 0x7f, ..]
    )
}

pub const fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t'..=b'\r')
}

const fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}

#[cfg(test)]
mod tests;
