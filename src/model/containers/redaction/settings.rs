//! Reduces variables, commands and option files to what is known to be harmless.

use std::sync::LazyLock;

use regex::Regex;

use super::harmless::{
    is_harmless_anywhere, is_harmless_setting, is_server_option, normalize_setting,
};
use super::known::is_secret_name;
use super::{REMOVED, compile};

const QUOTES: [char; 2] = ['"', '\''];
const SHELL_OPERATORS: [&str; 13] = [
    "!",
    "!=",
    "&",
    "&&",
    "2>&1",
    "=",
    ">",
    ">/dev/null",
    "[",
    "\\",
    "]",
    "|",
    "||",
];

/// Matches the name of an option or a variable, but not a random text such as base64.
static SETTING_NAME: LazyLock<Regex> =
    LazyLock::new(|| compile(r"^(--)?([a-z]+3?|[A-Z]+3?)([_.-]([a-z]+[A-Z]*|[A-Z]+)\d?)*$"));
static FLAG: LazyLock<Regex> =
    LazyLock::new(|| compile(r"^(-[a-zA-Z]|-[ceux]+|--[a-z][a-z_.-]*)$"));
static SECTION_OR_INCLUDE: LazyLock<Regex> =
    LazyLock::new(|| compile(r"^(\[[a-z_-]+[\d.]*\]|!include(dir)? +/[\w./-]+)$"));

/// Decides about values, and records them, so that echoes of the removed ones can be found.
#[derive(Default)]
pub(super) struct ValueFilter {
    pub kept: Vec<String>,
    pub removed: Vec<String>,
    /// The lines of commands from which something was removed.
    pub changed_commands: Vec<String>,
}

impl ValueFilter {
    pub(super) fn keep_if(&mut self, is_harmless: bool, value: &str) -> String {
        if is_harmless || value.is_empty() {
            self.kept.push(value.to_owned());
            value.to_owned()
        } else {
            self.removed.push(value.to_owned());
            REMOVED.to_owned()
        }
    }

    /// Filters the value of an option, a variable, or a key of a ConfigMap.
    pub(super) fn filter_setting(&mut self, name: &str, value: &str) -> String {
        let trimmed = value.trim();
        let within_quotes = trimmed
            .strip_prefix(QUOTES)
            .and_then(|it| it.strip_suffix(QUOTES));
        let unquoted = within_quotes.unwrap_or(trimmed);
        match normalize_setting(name).as_str() {
            "extra_flags" => self.filter_script(value),
            "wsrep_provider_options" | "optimizer_switch" => {
                let separator = if unquoted.contains(',') && !unquoted.contains(';') {
                    ","
                } else {
                    ";"
                };
                let options = unquoted.split(separator);
                Vec::from_iter(options.map(|it| self.filter_option_line(it))).join(separator)
            }
            file if file.ends_with("cnf") => self.filter_option_file(value),
            _ => self.keep_if(is_harmless_setting(name, unquoted), unquoted),
        }
    }

    pub(super) fn filter_option_file(&mut self, text: &str) -> String {
        Vec::from_iter(text.split('\n').map(|it| self.filter_option_line(it))).join("\n")
    }

    fn filter_option_line(&mut self, line: &str) -> String {
        let line = line.trim();
        if line.starts_with(['#', ';']) {
            return format!("# {REMOVED}");
        }

        let has_quotes = line.contains(QUOTES);
        let without_comment = line.split_once(" #").filter(|_| !has_quotes);
        let line = without_comment.map_or(line, |it| it.0.trim_end());
        self.filter_assignment(line).unwrap_or_else(|| {
            let is_switch = SETTING_NAME.is_match(line) && is_server_option(line);
            self.keep_if(is_switch || SECTION_OR_INCLUDE.is_match(line), line)
        })
    }

    fn filter_assignment(&mut self, text: &str) -> Option<String> {
        let (name, value) = text.split_once('=')?;
        let name = name.trim_end();
        let is_padding = value.trim_matches('=').is_empty() && !name.contains(['-', '_']);
        (SETTING_NAME.is_match(name) && !is_padding).then(|| {
            self.kept.push(name.to_owned());
            format!("{name}={}", self.filter_setting(name, value))
        })
    }

    /// Filters one argument of a command, which may be a script. `previous` may be its option.
    pub(super) fn filter_argument(&mut self, previous: &str, argument: &str) -> String {
        let is_option_value = FLAG.is_match(previous) && !FLAG.is_match(argument);
        if is_option_value && (previous == "-p" || is_secret_name(previous)) {
            return self.filter_setting("password", argument);
        }
        let is_script = argument.contains(char::is_whitespace);
        if (!is_script || argument.starts_with("--"))
            && let Some(assignment) = self.filter_assignment(argument)
        {
            return assignment;
        }
        if is_script {
            return self.filter_script(argument);
        }

        let word = argument.trim_end_matches(';').trim_matches(QUOTES);
        if let Some(password) = word.strip_prefix("-p") {
            return format!("-p{}", self.filter_setting("password", password));
        }
        let is_harmless = FLAG.is_match(word)
            || SHELL_OPERATORS.contains(&word)
            || is_harmless_anywhere(word.strip_prefix("-u").unwrap_or(word))
            || (is_option_value && is_harmless_setting(previous, word));
        self.keep_if(is_harmless, argument)
    }

    /// Filters a script word by word. No word is kept because of how a shell would read it.
    fn filter_script(&mut self, script: &str) -> String {
        // Most words of a script are prose or syntax, so it is recorded as a whole.
        let mut word_filter = Self::default();
        self.removed.push(script.to_owned());

        let mut lines = Vec::new();
        for line in script
            .lines()
            .map(str::trim)
            .filter(|it| !it.starts_with('#'))
        {
            // Start scripts often write an option file.
            if line
                .split_once(" = ")
                .is_some_and(|(name, _)| is_server_option(name))
            {
                lines.push(self.filter_option_line(line));
                continue;
            }

            let words = line.split_whitespace();
            let with_previous = [""].into_iter().chain(words.clone()).zip(words);
            let mut filtered: Vec<String> = with_previous
                .map(|(previous, word)| word_filter.filter_argument(previous, word))
                .collect();
            filtered.dedup_by(|one, other| one == REMOVED && other == REMOVED);
            if filtered.iter().any(|word| word.contains(REMOVED)) {
                self.changed_commands.push(line.to_owned());
            }
            lines.push(filtered.join(" "));
        }
        self.kept.append(&mut word_filter.kept);
        lines.join("\n")
    }
}
