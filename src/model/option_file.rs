//! The syntax of MariaDB's option files.

/// An option file in the container of a server, without the lines that set passwords.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct OptionFile {
    /// The path without symbolic links.
    pub real_path: String,
    pub text: String,
    pub is_newer_than_server: bool,
    /// MariaDB ignores such a file.
    pub is_world_writable: bool,
    /// Whether its mode keeps the server's user from reading it.
    pub is_unreadable: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry<'a> {
    Group(&'a str),
    Include(&'a str),
    IncludeFolder(&'a str),
    Option {
        name: &'a str,
        value: Option<String>,
    },
}

/// A line that is neither empty nor a comment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line<'a> {
    pub offset: usize,
    /// With its line break.
    pub text: &'a str,
    pub entry: Entry<'a>,
}

pub fn parse_lines(text: &str) -> impl Iterator<Item = Line<'_>> {
    let mut end = 0;
    text.split_inclusive('\n').filter_map(move |text| {
        let offset = end;
        end += text.len();
        let entry = parse_entry(text.trim())?;
        Some(Line {
            offset,
            text,
            entry,
        })
    })
}

fn parse_entry(line: &str) -> Option<Entry<'_>> {
    if let Some(path) = line.strip_prefix("!includedir") {
        return Some(Entry::IncludeFolder(path.trim().trim_end_matches('/')));
    }
    if let Some(path) = line.strip_prefix("!include") {
        return Some(Entry::Include(path.trim()));
    }
    if let Some(rest) = line.strip_prefix('[') {
        return Some(Entry::Group(rest.split_once(']')?.0.trim()));
    }
    if !line.starts_with(char::is_alphabetic) {
        return None;
    }
    let line = without_comment(line);
    Some(match line.split_once('=') {
        Some((name, value)) => Entry::Option {
            name: name.trim(),
            value: Some(unquote(value.trim())),
        },
        None => Entry::Option {
            name: line.trim(),
            value: None,
        },
    })
}

fn without_comment(line: &str) -> &str {
    let (mut quote, mut is_escaped) = (None, false);
    for (index, letter) in line.char_indices() {
        match (letter, quote) {
            ('\'' | '"', None) if !is_escaped => quote = Some(letter),
            (_, Some(open)) if open == letter && !is_escaped => quote = None,
            ('#', None) => return &line[..index],
            _ => {}
        }
        is_escaped = quote.is_some() && letter == '\\' && !is_escaped;
    }
    line
}

/// A value as the server reads it in a file: without its quotes, and with escapes resolved.
#[must_use]
pub fn unquote(value: &str) -> String {
    let inner = |quote| value.strip_prefix(quote)?.strip_suffix(quote);
    let mut letters = inner('"')
        .or_else(|| inner('\''))
        .unwrap_or(value)
        .chars()
        .peekable();
    let mut text = String::new();
    while let Some(letter) = letters.next() {
        let escaped = letters
            .peek()
            .filter(|_| letter == '\\')
            .and_then(|next| match next {
                'n' => Some('\n'),
                't' => Some('\t'),
                'r' => Some('\r'),
                'b' => Some('\u{8}'),
                's' => Some(' '),
                '"' | '\'' | '\\' => Some(*next),
                _ => None,
            });
        if escaped.is_some() {
            letters.next();
        }
        text.push(escaped.unwrap_or(letter));
    }
    text
}

/// Puts `new` in the place of `old`, between `before` and `after`. Every edit of an option file is made
/// here. The lines that follow keep their group, even if its header is among what is removed.
#[must_use]
pub(crate) fn replace_text(before: &str, (old, new): (&str, &str), after: &str) -> String {
    let mut text = format!("{before}{new}");
    let is_within_line = !old.contains('\n') && !new.contains('\n');
    let is_about_header = old.starts_with('[') && old.lines().count() == 1;
    if is_within_line || is_about_header {
        return text + after;
    }
    if !text.is_empty() && !text.ends_with('\n') && old.ends_with('\n') && !after.is_empty() {
        text.push('\n');
    }
    let last_group = |text: &str| {
        let groups = parse_lines(text).filter_map(|line| match line.entry {
            Entry::Group(name) => Some(name.to_owned()),
            _ => None,
        });
        groups.last()
    };
    let has_options = parse_lines(after)
        .take_while(|line| !matches!(line.entry, Entry::Group(_)))
        .any(|line| matches!(line.entry, Entry::Option { .. }));
    if let Some(group) = last_group(&format!("{before}{old}"))
        && has_options
        && last_group(&text).as_ref() != Some(&group)
    {
        text.extend(["[", &group, "]\n"]);
    }
    text + after
}

/// What follows the option in its line: a comment with the blanks before it, and the line break.
#[must_use]
pub fn end_of_line(line: &str) -> &str {
    &line[without_comment(line).trim_end().len()..]
}

/// Joins each option with a value that follows it as a word of its own, and leaves out other words.
pub fn join_arguments<'a>(words: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let (mut words, mut arguments) = (words.into_iter().peekable(), Vec::new());
    while let Some(word) = words.next() {
        if word.len() > 2 && word.starts_with("--") {
            let value = words.next_if(|next| !word.contains('=') && !next.starts_with('-'));
            arguments
                .push(value.map_or_else(|| word.to_owned(), |value| format!("{word}={value}")));
        }
    }
    arguments
}

/// Whether a value means the same without quotes, in an option file and in a shell.
#[must_use]
pub fn is_plain_value(value: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_.,:/+=@%-".contains(letter);
    value.chars().all(is_plain)
}

/// The line that sets an option, without its line break.
#[must_use]
pub fn format_option(name: &str, value: &str) -> String {
    if is_plain_value(value) && !value.is_empty() {
        return format!("{name}={value}");
    }
    let escaped = value.replace('\\', r"\\").replace('"', r#"\""#);
    format!("{name}=\"{escaped}\"")
}

#[cfg(test)]
mod tests {
    use super::{Entry, format_option, parse_lines};

    #[test]
    fn any_value_is_read_as_it_was_written() {
        for value in ["", "a b", "x # y", r#"it's "so""#, r"a\", "\\\"#", "+01:00"] {
            let text = format_option("init_connect", value) + " # why\r\n";
            let entries = Vec::from_iter(parse_lines(&text).map(|line| line.entry));
            let (name, value) = ("init_connect", Some(value.to_owned()));
            assert_eq!(entries, [Entry::Option { name, value }]);
        }
    }
}
