//! Removes secrets and the values in statements from texts and objects that are passed on.
//!
//! An object keeps only the values that are known to be harmless. A log or message is free text, so
//! it loses the echoes of the other values, the values of Secrets, and whatever stands where secrets
//! usually stand.

mod echoes;
mod harmless;
mod known;
mod objects;
mod settings;
mod text;
mod values;

use std::sync::LazyLock;

use regex::Regex;

pub use self::known::{KnownSecrets, is_secret_name};
pub use self::objects::{redact_document, redact_object, referenced_secrets};
pub use self::text::TextRedactor;
pub(crate) use self::values::mask_secret_values;

/// Whether a text has a word after which a secret may follow.
#[must_use]
pub fn may_contain_secret(text: &str) -> bool {
    SECRET_MARKER.is_match(text)
}

/// Stands where something was removed.
pub(crate) const REMOVED: &str = "(removed)";

/// Matches the text after which a secret may follow.
static SECRET_MARKER: LazyLock<Regex> = LazyLock::new(|| {
    compile(concat!(
        r"(?i)password|passwd|passphrase|pwd|secret|token|identified|credential|bearer |near '",
        r"|(auth|authorization|pass|pw|[a-z][_-]key|apikey)['\x22]?\s*[=:]|(^|[\s'\x22])-p|--pass\s",
        r"|https?://[^\s?@]*\?",
    ))
});
/// Matches an address or a DSN up to the `@` after its password. The password is the group.
static ADDRESS_WITH_PASSWORD: LazyLock<Regex> =
    LazyLock::new(|| compile(r"://(\S*)@|\w:([^\s/]\S*)@(?:tcp\(|unix\(|[\w(/])"));
/// Phrases that begin with a secret marker but contain no secret.
const HARMLESS_PHRASES: &[&str] = &[
    "password: yes)",
    "password: no)",
    "password: set,",
    "password: not set,",
    "password option is not specified",
];

fn compile(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is constant, and tested")
}

/// The offset in a line from which on it may contain a secret.
#[must_use]
fn find_secret_start(line: &str) -> Option<usize> {
    let is_harmless = |start: usize| {
        let begins_with = |phrase: &&str| {
            let text = line.get(start..start + phrase.len());
            text.is_some_and(|text| text.eq_ignore_ascii_case(phrase))
        };
        HARMLESS_PHRASES.iter().any(begins_with)
    };
    let marker = SECRET_MARKER
        .find_iter(line)
        .find(|it| !is_harmless(it.start()) && !is_part_of_name(it.as_str(), &line[it.end()..]));

    // The digest of an image follows an `@`, too.
    let addresses = ADDRESS_WITH_PASSWORD.captures_iter(line);
    let password = addresses
        .filter_map(|found| found.get(1).or_else(|| found.get(2)))
        .find(|password| !line[password.end()..].starts_with("@sha256:"));

    let starts = [marker.map(|it| it.end()), password.map(|it| it.start())];
    starts.into_iter().flatten().min()
}

/// Whether a marker is part of a name or a path, such as `token-db-0` or `/run/secrets/x`.
fn is_part_of_name(marker: &str, rest: &str) -> bool {
    let rest_of_word = rest.split(' ').next().unwrap_or_default();
    marker.chars().all(char::is_alphabetic)
        && rest_of_word
            .trim_start_matches('s')
            .starts_with(['-', '.', '/'])
        && !rest_of_word.contains('=')
}

#[cfg(test)]
mod tests;
