//! Masks the secrets in a line that is shown on the user's own screen, and keeps its other words.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use super::{ADDRESS_WITH_PASSWORD, compile};

const MASK: &str = "***";

/// The end of a name whose value is secret.
const NAME: &str = r"(?:(?:password|passwd|passphrase|pwd|secret|token|credential)\w*|auth|authorization|pass|pw|[a-z][_-]key|apikey)";
/// A word, with any spaces in its quotes. A cut line may leave those open.
const VALUE: &str = r#"(?:'(?:[^'\\]|\\.)*'?|"(?:[^"\\]|\\.)*"?|[^\s'"])+"#;

/// In each, the group is a secret.
static CERTAIN: LazyLock<[Regex; 6]> = LazyLock::new(|| {
    [
        // The rest of a statement, or of its account.
        r"(?:near '|identified (?:by|via|with) )(.+)".to_owned(),
        format!(r"'[\w.-]*{NAME}=(.*)'"),
        format!(r#"{NAME}['"]?\s*(?:=>|[=(])\s*({VALUE})"#),
        format!(r"(?:(?:^|\s)(?-i:-p)|--pass(?:word)? +|bearer +|basic +)({VALUE})"),
        r"https?://[^\s?@]*\?(\S+)".to_owned(),
        format!(r#"{NAME}['"]:\s*({VALUE})"#),
    ]
    .map(|pattern| compile(&format!("(?i){pattern}")))
});
/// The group is a secret, unless it is a word of a sentence. `Secret NAME` is an object.
static POSSIBLE: LazyLock<Regex> = LazyLock::new(|| {
    compile(&format!(
        r"(?i)(?:{NAME}\s*:\s*|(?:password|passwd|passphrase|token)\w* +(?:is |was |to )?)({VALUE})"
    ))
});

pub(crate) fn mask_secret_values(line: &str) -> String {
    let mut text = mask(&ADDRESS_WITH_PASSWORD, line, |_, _, after| {
        !after.starts_with("@sha256:")
    });
    for pattern in CERTAIN.iter() {
        text = mask(pattern, &text, |_, value, _| value != format!("{MASK}'"));
    }
    mask(&POSSIBLE, &text, |before, value, after| {
        let word = value.trim_end_matches(['.', ',', ';', ':', ')']);
        let is_word = word.chars().all(char::is_alphabetic) || is_variable_name(word);
        let is_answer = ["YES", "NO", "set", "="].contains(&word);
        let ends_with_value = before.trim_end().ends_with(':') && !after.starts_with(' ');
        !is_answer && (!is_word || ends_with_value)
    })
}

fn is_variable_name(word: &str) -> bool {
    word.contains('_') && word.chars().all(|it| it.is_ascii_uppercase() || it == '_')
}

/// Masks the first group of each match for which `is_secret(before, group, after)` holds.
fn mask(pattern: &Regex, text: &str, is_secret: impl Fn(&str, &str, &str) -> bool) -> String {
    let replace = |found: &Captures| {
        let whole = found.get_match();
        match found.iter().skip(1).flatten().next() {
            Some(it) if is_secret(&text[..it.start()], it.as_str(), &text[it.end()..]) => {
                format!(
                    "{}{MASK}{}",
                    &text[whole.start()..it.start()],
                    &text[it.end()..whole.end()]
                )
            }
            _ => whole.as_str().to_owned(),
        }
    };
    pattern.replace_all(text, replace).into_owned()
}
