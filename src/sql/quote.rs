//! Turns any text into an SQL name, an SQL string or a shell word.

use std::fmt::Write;

/// Quotes a text as a string literal, for a session in which `\` escapes characters.
#[must_use]
pub fn quote_string(text: &str) -> String {
    format!("'{}'", text.replace('\\', r"\\").replace('\'', "''"))
}

/// Encloses a name in backquotes, and escapes those inside it.
#[must_use]
pub fn quote_name(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Quotes both names and joins them with a dot.
#[must_use]
pub fn quote_qualified_name(database: &str, name: &str) -> String {
    format!("{}.{}", quote_name(database), quote_name(name))
}

/// Quotes any text as a single shell word.
#[must_use]
pub fn shell_quote(value: &str) -> String {
    format!("'{}'", value.replace('\'', r"'\''"))
}

#[must_use]
pub fn parse_hex(text: &str) -> Option<Vec<u8>> {
    let offsets = (0..text.len()).step_by(2);
    offsets
        .map(|at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok())
        .collect()
}

#[must_use]
pub fn to_hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

/// Quotes a word for a POSIX shell, if necessary.
#[must_use]
pub fn shell_quote_if_needed(word: &str) -> String {
    let is_safe = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:=@,+%".contains(&byte);
    if !word.is_empty() && word.bytes().all(is_safe) {
        word.to_owned()
    } else if word.contains('\'') && !word.contains(['"', '$', '`', '\\', '!']) {
        format!("\"{word}\"")
    } else {
        shell_quote(word)
    }
}

/// A command line for users to read and copy.
#[must_use]
pub fn shell_join(words: &[String]) -> String {
    Vec::from_iter(words.iter().map(|word| shell_quote_if_needed(word))).join(" ")
}

/// Resolves the backslashes in a value that `mariadb --batch` or `mariadb-dump` has written.
#[must_use]
pub fn unescape(field: &str) -> String {
    if !field.contains('\\') {
        return field.to_owned();
    }

    let mut text = String::with_capacity(field.len());
    let mut chars = field.chars();
    while let Some(c) = chars.next() {
        match (c, if c == '\\' { chars.next() } else { None }) {
            ('\\', Some('t')) => text.push('\t'),
            ('\\', Some('n')) => text.push('\n'),
            ('\\', Some('r')) => text.push('\r'),
            ('\\', Some('0')) => text.push('\0'),
            ('\\', Some(other)) => text.push(other),
            (other, _) => text.push(other),
        }
    }
    text
}
