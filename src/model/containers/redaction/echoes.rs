//! Finds the words of removed values again in logs and messages.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::harmless::{is_in_vocabulary, is_number};
use super::{REMOVED, compile};

/// Shorter words are too common in logs.
const MIN_WORD_LENGTH: usize = 5;

/// Matches a word up to what separates the parts of a command, an address or JSON.
static WORD: LazyLock<Regex> = LazyLock::new(|| compile(r#"[^\s'"`=,;:@/\\()\[\]{}<>&?|]+"#));
/// Matches prose, and the names of options and variables.
static ORDINARY_WORD: LazyLock<Regex> =
    LazyLock::new(|| compile(r"^[$_.-]*(([A-Z]?[a-z]+|[A-Z]+)([_.!-]+|$))*$"));

#[derive(Default)]
pub(super) struct EchoedWords {
    /// The parts of the values that are in the report anyway, in lower case.
    public_parts: BTreeSet<String>,
    words: BTreeSet<String>,
}

fn parts(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric())
        .filter(|part| !part.is_empty())
}

/// A word without the short option before it, and without the end of a sentence.
fn bare_word(word: &str) -> &str {
    let after_option = word.get(2..).filter(|_| word.starts_with('-'));
    after_option.unwrap_or(word).trim_end_matches('.')
}

impl EchoedWords {
    pub(super) fn add_public(&mut self, text: &str) {
        self.public_parts.extend(parts(text).map(str::to_lowercase));
    }

    fn is_public(&self, text: &str) -> bool {
        parts(text).all(|part| {
            self.public_parts.contains(&part.to_lowercase())
                || (part.len() <= 4 && is_number(part))
                || is_in_vocabulary(part)
        })
    }

    /// Whether a text would hardly occur in a log by chance, not even within another word.
    pub(super) fn is_distinctive(&self, text: &str) -> bool {
        text.len() > MIN_WORD_LENGTH
            && !ORDINARY_WORD.is_match(text)
            && !is_number(text)
            && !self.is_public(text)
    }

    /// Adds the words of a removed text. An ordinary word of a script or file counts only where it
    /// stands as a value: otherwise the logs would lose their prose.
    pub(super) fn add_removed(&mut self, text: &str) {
        let is_single_value = !text.contains(char::is_whitespace);
        for found in WORD.find_iter(text) {
            let (before, after) = (&text[..found.start()], &text[found.end()..]);
            let is_quoted = before.ends_with(['"', '\''])
                && after.starts_with(['"', '\''])
                && !after[1..].starts_with(':');
            let previous_word = before
                .strip_suffix(' ')
                .and_then(|it| it.rsplit(' ').next());
            let follows_option = previous_word.is_some_and(|it| it.starts_with('-') && it != "--");
            let is_value = is_single_value
                || is_quoted
                || follows_option
                || before.ends_with(['=', ':'])
                || found.as_str().starts_with("-p");
            let is_name =
                found.as_str().starts_with("--") || (after.starts_with('=') && !is_single_value);

            let word = bare_word(found.as_str());
            if word.len() >= MIN_WORD_LENGTH
                && (is_value && !is_name || !ORDINARY_WORD.is_match(word))
                && !self.is_public(word)
            {
                self.words.insert(word.to_owned());
            }
        }
    }

    pub(super) fn remove_from(&self, text: String) -> String {
        let is_echo = |word: &str| self.words.contains(bare_word(word));
        if !WORD.find_iter(&text).any(|word| is_echo(word.as_str())) {
            return text;
        }
        let replace = |found: &Captures| {
            if is_echo(&found[0]) {
                REMOVED
            } else {
                &found[0]
            }
            .to_owned()
        };
        WORD.replace_all(&text, replace).into_owned()
    }
}
