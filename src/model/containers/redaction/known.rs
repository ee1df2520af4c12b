//! The values that are known to be secret.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use regex::Regex;
use serde_json::Value;

use super::echoes::EchoedWords;
use super::objects::filter_object;
use super::settings::ValueFilter;
use super::{REMOVED, compile};

/// Shorter values are part of too many words. They are removed only where secrets usually stand.
const MIN_SECRET_LENGTH: usize = 4;
/// The same for values of Secrets that may be names, such as that of a user.
const MIN_OTHER_VALUE_LENGTH: usize = 8;

/// Matches the names of variables, options and keys whose values are secret.
static SECRET_NAME: LazyLock<Regex> = LazyLock::new(|| {
    compile(concat!(
        r"(?i)(password|passwd|passphrase|secret|token|credentials?|auth|authorization",
        r"|(^|[._-])(pass|pwd?)|[._-]key|(api|access|file|private|secret)key)([._-]?hash)?$",
    ))
});
/// Matches an option or a variable with its value, which ends with the word or at its quote.
static ASSIGNMENT: LazyLock<Regex> =
    LazyLock::new(|| compile(r#"([\w.-]+)[ \t]*=[ \t]*(?:"([^"\n]*)"|'([^'\n]*)'|(\S+))"#));

#[must_use]
pub fn is_secret_name(name: &str) -> bool {
    SECRET_NAME.is_match(name)
}

/// Texts, the longest first, so that none is left in part.
type LongestFirst = BTreeSet<(Reverse<usize>, String)>;

#[derive(Default)]
pub struct KnownSecrets {
    values: LongestFirst,
    /// What was removed from the objects, and may be secret.
    removed_texts: LongestFirst,
    removed_words: EchoedWords,
}

fn insert_with_encodings(texts: &mut LongestFirst, value: &str) {
    let json = Value::from(value).to_string();
    let in_json = json[1..json.len() - 1].to_owned();
    for form in [value.to_owned(), STANDARD.encode(value), in_json] {
        texts.insert((Reverse(form.len()), form));
    }
}

impl KnownSecrets {
    /// Collects what the objects contain in clear, apart from what is known to be harmless.
    pub fn from_objects<'a>(objects: impl IntoIterator<Item = &'a Value>) -> Self {
        let mut secrets = Self::default();
        let mut filter = ValueFilter::default();
        for object in objects {
            secrets.add_from_object(object);
            filter_object(&mut object.clone(), &mut filter);
        }

        let words = &mut secrets.removed_words;
        filter.kept.iter().for_each(|it| words.add_public(it));
        filter.removed.iter().for_each(|it| words.add_removed(it));
        for text in filter.removed.iter().chain(&filter.changed_commands) {
            if !text.contains('\n') && words.is_distinctive(text) {
                insert_with_encodings(&mut secrets.removed_texts, text);
            }
        }
        secrets
    }

    pub fn add(&mut self, value: &str) {
        let value = value.trim();
        if value.len() >= MIN_SECRET_LENGTH {
            insert_with_encodings(&mut self.values, value);
        }
    }

    /// Adds the values of a Secret object.
    pub fn add_from_secret(&mut self, secret: &Value) {
        for (key, encoded) in secret["data"].as_object().into_iter().flatten() {
            let bytes = STANDARD.decode(encoded.as_str().unwrap_or_default());
            let text = String::from_utf8(bytes.unwrap_or_default()).unwrap_or_default();
            // A certificate is public, and a private key is recognized by its first line.
            if text.starts_with("-----BEGIN ") {
                continue;
            }

            self.add_from_assignments(&text);
            self.removed_words.add_removed(&text);
            let is_configuration = text.contains("]\n");
            let is_secret = |line: &&str| {
                is_secret_name(key) || !is_configuration && line.len() >= MIN_OTHER_VALUE_LENGTH
            };
            text.lines().filter(is_secret).for_each(|it| self.add(it));
        }
    }

    /// Adds the secrets that an object contains in clear: in variables, options and configuration
    /// files.
    fn add_from_object(&mut self, value: &Value) {
        match value {
            Value::String(text) => self.add_from_assignments(text),
            Value::Array(items) => items.iter().for_each(|item| self.add_from_object(item)),
            Value::Object(fields) => {
                if let (Some(name), Some(text)) = (value["name"].as_str(), value["value"].as_str())
                {
                    self.add_named(name, text);
                }
                fields
                    .values()
                    .for_each(|field| self.add_from_object(field));
            }
            _ => {}
        }
    }

    fn add_from_assignments(&mut self, text: &str) {
        for found in ASSIGNMENT.captures_iter(text) {
            if let Some(value) = found.iter().skip(2).flatten().next() {
                self.add_named(&found[1], value.as_str());
            }
        }
    }

    fn add_named(&mut self, name: &str, value: &str) {
        // A reference to a variable or a file is no secret, and neither is a switch.
        let is_switch = ["true", "false"].contains(&value.to_ascii_lowercase().as_str());
        if !is_secret_name(name) || value.starts_with(['$', '/']) || is_switch {
            return;
        }

        self.add(value);
        // `wsrep_sst_auth` is `USER:PASSWORD`.
        if let Some((_, password)) = value.split_once(':') {
            self.add(password);
        }
    }

    /// Removes the whole values and commands that were removed from the objects.
    pub(super) fn remove_echoed_texts(&self, mut text: String) -> String {
        for (_, removed) in &self.removed_texts {
            if text.contains(removed) {
                text = text.replace(removed, REMOVED);
            }
        }
        text
    }

    pub(super) fn remove_echoed_words(&self, text: String) -> String {
        self.removed_words.remove_from(text)
    }

    /// Removes the secrets for which `is_wanted` is true.
    pub(super) fn remove_from(&self, mut text: String, is_wanted: impl Fn(&str) -> bool) -> String {
        for (_, secret) in &self.values {
            if is_wanted(secret) && text.contains(secret) {
                text = text.replace(secret, REMOVED);
            }
        }
        text
    }
}
