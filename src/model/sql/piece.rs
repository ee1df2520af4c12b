//! Splits SQL text into the tokens that a server reads: words, quoted strings and comments.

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
        let first = self.rest.chars().next()?;
        let (kind, length) = match first {
            '\'' => self.scan_quoted(
                SqlTokenKind::StringLiteral,
                b'\'',
                !self.quoting.no_backslash_escapes,
            ),
            '"' if self.quoting.ansi_quotes => {
                self.scan_quoted(SqlTokenKind::QuotedName, b'"', false)
            }
            '"' => self.scan_quoted(
                SqlTokenKind::StringLiteral,
                b'"',
                !self.quoting.no_backslash_escapes,
            ),
            '`' => self.scan_quoted(SqlTokenKind::QuotedName, b'`', false),
            '#' => (SqlTokenKind::Comment, self.line_length()),
            _ if self.is_at_dash_comment() => (SqlTokenKind::Comment, self.line_length()),
            '/' if self.rest.starts_with("/*") => self.scan_comment(),
            '*' if self.is_in_executable_comment && self.rest.starts_with("*/") => {
                self.is_in_executable_comment = false;
                (SqlTokenKind::ExecutableCommentEnd, Some(2))
            }
            _ if is_space(first) => (SqlTokenKind::Space, self.length_while(is_space)),
            _ if is_word_char(first) => (SqlTokenKind::Word, self.length_while(is_word_char)),
            other => (SqlTokenKind::Symbol, Some(other.len_utf8())),
        };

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

impl SqlTokenizer<'_> {
    fn length_while(&self, predicate: impl Fn(char) -> bool) -> Option<usize> {
        Some(self.rest.find(|c| !predicate(c)).unwrap_or(self.rest.len()))
    }

    /// The number of bytes up to the end of the current line, or of the text if this is its last
    /// line.
    fn line_length(&self) -> Option<usize> {
        Some(self.rest.find('\n').unwrap_or(self.rest.len()))
    }

    /// Whether a `--` comment starts here. It does only before whitespace or a control character.
    fn is_at_dash_comment(&self) -> bool {
        let after = self
            .rest
            .strip_prefix("--")
            .map(|after| after.chars().next());
        after.is_some_and(|next| next.is_none_or(|c| is_space(c) || c.is_control()))
    }

    fn scan_comment(&mut self) -> (SqlTokenKind, Option<usize>) {
        let executable_prefix = ["/*!", "/*M!"]
            .into_iter()
            .find(|start| self.rest.starts_with(start));
        match executable_prefix {
            Some(start) => {
                self.is_in_executable_comment = true;
                let digits = self.rest[start.len()..]
                    .bytes()
                    .take_while(u8::is_ascii_digit)
                    .count();
                (
                    SqlTokenKind::ExecutableCommentStart,
                    Some(start.len() + digits),
                )
            }
            None => (
                SqlTokenKind::Comment,
                self.rest[2..].find("*/").map(|end| end + 4),
            ),
        }
    }

    /// Scans up to the closing quote; a doubled quote is part of the text. The length is `None` if
    /// the quote is not closed.
    fn scan_quoted(
        &self,
        kind: SqlTokenKind,
        quote: u8,
        has_escapes: bool,
    ) -> (SqlTokenKind, Option<usize>) {
        let bytes = self.rest.as_bytes();
        let mut offset = 1;
        while offset < bytes.len() {
            match bytes[offset] {
                b'\\' if has_escapes => offset += 2,
                byte if byte == quote && bytes.get(offset + 1) == Some(&quote) => offset += 2,
                byte if byte == quote => return (kind, Some(offset + 1)),
                _ => offset += 1,
            }
        }
        (kind, None)
    }
}

/// Whether the server treats the character as whitespace.
fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\n' | '\r' | '\u{b}' | '\u{c}')
}

/// Whether the character can be part of a word. Everything beyond ASCII can.
fn is_word_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_' || c == '$' || !c.is_ascii()
}

#[cfg(test)]
mod tests;
