//! Masks the secrets in a line that is shown on the user's own screen.
//!
//! Programs print a secret in too many forms to find where it ends. So after a word such as
//! "password", a line goes on only as long as it has the words of a complaint.

use std::sync::LazyLock;

use regex::Regex;

use super::{compile, find_secret_start};

const COMPLAINT_WORDS: &str = "a an and are be been but can cannot characters configured defined denied development does either empty env \
    environment exist expired failed file following for found given has have in incorrect instead invalid is it long missing must need no not null of one \
    only option or parameter please provide provided purposes recommended refused rejected required set short should specified specify the this to too \
    unbound undefined unset use value var variable variables was with without wrong you";

/// Kubernetes names the object, and never a value.
static MISSING_OBJECT: LazyLock<Regex> = LazyLock::new(|| {
    compile(r#"^[\w :]*(secret "[\w.-]+" not found|couldn't find key [\w.-]+ in Secret [\w./-]+)$"#)
});

pub(crate) fn mask_secret_values(line: &str) -> String {
    let Some(start) = find_secret_start(line).filter(|_| !MISSING_OBJECT.is_match(line)) else {
        return line.to_owned();
    };
    // After `=`, `-p` or in an address, the secret follows at once.
    let follows_word =
        line[..start].ends_with(char::is_alphabetic) && !line[..start].ends_with("-p");
    let pieces = line[start..].split_inclusive(' ');
    let harmless = pieces.take_while(|piece| follows_word && is_of_complaint(piece));
    let end = start + harmless.map(str::len).sum::<usize>();
    if end == line.len() {
        line.to_owned()
    } else if follows_word {
        format!("{} ***", line[..end].trim_end())
    } else {
        format!("{}***", &line[..end])
    }
}

/// Such a word, or the name of a variable, or the end of one, as in `_FILE`.
fn is_of_complaint(piece: &str) -> bool {
    let word = piece.trim_end_matches([' ', '.', ',', ':']);
    let is_name = word.contains('_') && word.chars().all(|it| it.is_ascii_uppercase() || it == '_');
    word.is_empty()
        || is_name
        || COMPLAINT_WORDS
            .split(' ')
            .any(|it| it.eq_ignore_ascii_case(word))
}
