//! Removes secrets and the values in statements from logs, scripts and messages.

use std::sync::LazyLock;

use regex::Regex;

use sql::statement::values::{find_quoted_value, mask_values};

use super::harmless::is_harmless_setting;
use super::{KnownSecrets, REMOVED, compile, find_secret_start};
use crate::containers::logs::LogKind;
use crate::containers::logs::times::written_time;

/// Matches the text after which a server quotes a statement, or else (as the group) the first words
/// of one.
static STATEMENT_START: LazyLock<Regex> = LazyLock::new(|| {
    compile(concat!(
        r"\b(?:[Qq]uery|Statement|[Qq]uery was): '?|\bQuery \(\w+\): |\bSQL: |\bquery id \d+ .*$",
        r"|\d (?:Query|Execute|Prepare)\t|,QUERY\w*,[^,]*,'",
        r"|(?i:\b(select\s|(?:insert|replace)\s+(?:\w+\s+)?into\s|update\s.*\sset\s|delete\s.*from\s",
        r"|(?:create|alter)\s+(?:or\s+replace\s+)?(?:user|table|server|trigger|view|event|definer)[\s=]|grant\s.*\sto\s",
        r"|call\s+\S+\(|values\s*\())",
    ))
});
/// Matches the text after which a message quotes a value or a row.
static VALUE_START: LazyLock<Regex> = LazyLock::new(|| {
    compile(
        r"Duplicate entry '|DATA TUPLE: |(?i:value):? '|for record '|len \d+; hex |^\s*\++ |PRIVATE KEY-----",
    )
});
/// Matches an option that a program repeats in its log. The groups are its name and its value.
static LOGGED_OPTION: LazyLock<Regex> =
    LazyLock::new(|| compile(r#"(?:\s--|variable ')([\w.-]+)=['"]?([^\s'"]*)"#));
/// The lines that end a statement, apart from those with a time.
const MESSAGE_STARTS: [&str; 4] = ["*** ", "Connection ID ", "WSREP_SST: ", "-----END "];
const LEVELS: [&str; 4] = [" [Note] ", " [Warning] ", " [Warn] ", " [ERROR] "];
const LONGEST_MARKER: usize = "identified".len();

/// Redacts the lines of one text, in their order.
pub struct TextRedactor<'a> {
    secrets: &'a KnownSecrets,
    log_kind: Option<LogKind>,
    place: Place,
}

/// What the next line is part of, unless it begins a new message.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Message,
    Statement,
    /// A value whose end cannot be told.
    Value,
}

impl<'a> TextRedactor<'a> {
    #[must_use]
    pub const fn new(secrets: &'a KnownSecrets) -> Self {
        Self {
            secrets,
            log_kind: None,
            place: Place::Message,
        }
    }

    /// The end of a file may begin in the middle of a value.
    #[must_use]
    pub fn for_log(secrets: &'a KnownSecrets, kind: LogKind) -> Self {
        let mut redactor = Self::new(secrets);
        redactor.log_kind = Some(kind);
        if kind.is_file() {
            redactor.place = Place::Value;
        }
        redactor
    }

    /// Redacts a whole text.
    #[must_use]
    pub(crate) fn redact_text(mut self, text: &str) -> String {
        let lines: Vec<String> = text.split('\n').map(|it| self.redact_line(it)).collect();
        lines.join("\n")
    }

    pub fn redact_line(&mut self, line: &str) -> String {
        let is_slow_log = self.log_kind == Some(LogKind::Slow);
        if self.begins_message(line) {
            self.place = Place::Message;
        } else if is_slow_log && self.place == Place::Message && !line.starts_with("# ") {
            self.place = Place::Statement;
        }

        // Known secrets go first, because a later step may cut one and leave its start. But one
        // such as "password" is also a word that those steps look for.
        let is_word = |secret: &str| {
            secret.len() <= LONGEST_MARKER && secret.bytes().all(|it| it.is_ascii_alphabetic())
        };
        let line = self.secrets.remove_echoed_texts(line.to_owned());
        let line = (self.secrets).remove_from(line, |secret| !is_word(secret));
        let line = match self.place {
            _ if line.is_empty() => line,
            Place::Message => self.redact_message(&line),
            Place::Statement => self.redact_statement(&line),
            Place::Value => REMOVED.to_owned(),
        };

        let starts = [
            find_secret_start(&line),
            find_unknown_option_value(&line).filter(|_| self.log_kind.is_some()),
        ];
        let line = match starts.into_iter().flatten().min() {
            Some(start) if start < line.len() => format!("{} {REMOVED}", line[..start].trim_end()),
            _ => line,
        };
        let line = self.secrets.remove_from(line, is_word);
        self.secrets.remove_echoed_words(line)
    }

    /// A time alone is no proof, because the lines of a value may begin with one.
    fn begins_message(&self, line: &str) -> bool {
        match self.log_kind {
            Some(LogKind::Operator) => true,
            Some(LogKind::Slow) => {
                line.starts_with("# Time: ") || line.starts_with("# User@Host: ")
            }
            _ => {
                let has_level = LEVELS.iter().any(|level| line.contains(level));
                MESSAGE_STARTS.iter().any(|start| line.starts_with(start))
                    || written_time(line).is_some() && (has_level || line.starts_with('['))
            }
        }
    }

    fn redact_message(&mut self, line: &str) -> String {
        let statement_start = STATEMENT_START.captures_iter(line).find_map(|found| {
            let whole = found.get(0)?;
            let names_thread = line[..whole.start()].ends_with("Slave ");
            match found.get(1) {
                Some(words) => Some(words.start()),
                None => (!names_thread || whole.as_str() != "SQL: ").then_some(whole.end()),
            }
        });
        let (message, statement) = line.split_at(statement_start.unwrap_or(line.len()));

        // Apostrophes in the message make it impossible to tell where the value ends.
        let is_applier_error = ["Slave SQL: ", "Slave: "]
            .iter()
            .any(|it| message.contains(it));
        let quoted_value = is_applier_error
            .then(|| find_quoted_value(message.trim_end_matches('\'')))
            .flatten();
        let known_value = VALUE_START.find(message).map(|found| found.end());
        if let Some(start) = known_value.into_iter().chain(quoted_value).min() {
            self.place = Place::Value;
            return format!("{} {REMOVED}", message[..start].trim_end());
        }
        if statement_start.is_none() {
            if message.contains(" near '") {
                self.place = Place::Value;
            }
            return message.to_owned();
        }

        self.place = Place::Statement;
        format!("{message}{}", self.redact_statement(statement))
    }

    /// Replaces strings, numbers and comments by `?`.
    fn redact_statement(&mut self, text: &str) -> String {
        let (masked, is_complete) = mask_values(text);
        if is_complete {
            return masked;
        }
        self.place = Place::Value;
        masked + REMOVED
    }

    /// Redacts a text that is known to be a statement.
    #[must_use]
    pub(super) fn redact_whole_statement(mut self, text: &str) -> String {
        self.place = Place::Statement;
        self.redact_text(text)
    }
}

/// The offset of the first value of an option that is not known to be harmless. Its file may be a
/// Secret that could not be read.
fn find_unknown_option_value(line: &str) -> Option<usize> {
    let mut options = LOGGED_OPTION.captures_iter(line);
    let unknown = options.find(|it| &it[2] != REMOVED && !is_harmless_setting(&it[1], &it[2]))?;
    Some(unknown.get(2)?.start())
}
