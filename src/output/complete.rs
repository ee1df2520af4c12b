//! Completions of a command line, in the format of cobra: a line for each word, with its meaning after a tab, and a last line with `:`
//! and what the shell is to do if nothing fits.

use std::io::Write;

use crate::cli::complete::Suggestion;
use crate::failure::Exit;

/// What the shell offers if there is no completion. Numbers are those of cobra's `ShellCompDirective`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Otherwise {
    Files = 0,
    Nothing = 4,
}

/// The words that fit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Completions {
    candidates: Vec<Suggestion>,
    otherwise: Otherwise,
}

impl Completions {
    /// Those that begin with what is typed already.
    #[must_use]
    pub fn new(mut candidates: Vec<Suggestion>, begun: &str, otherwise: Otherwise) -> Self {
        candidates.retain(|candidate| candidate.word.starts_with(begun));
        Self {
            candidates,
            otherwise,
        }
    }

    /// Writes the lines. A closed pipe is no error.
    pub fn write(&self, to: &mut dyn Write) -> Exit {
        let _ = to
            .write_all(self.text().as_bytes())
            .and_then(|()| to.flush());
        Exit::Ok
    }

    fn text(&self) -> String {
        let mut text = String::new();
        for Suggestion { word, meaning } in &self.candidates {
            text.push_str(word);
            if !meaning.is_empty() {
                text.push('\t');
                // A tab or a line end would be one more word.
                text.push_str(&meaning.replace(['\t', '\n'], " "));
            }
            text.push('\n');
        }
        text + &format!(":{}\n", self.otherwise as u8)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_that_fit_are_lines_and_the_last_says_what_else() {
        let candidates = vec![
            Suggestion::new("status", "what\tis\ntrue"),
            Suggestion::new("sql", ""),
            Suggestion::new("wait", ""),
        ];
        let answer = Completions::new(candidates, "s", Otherwise::Nothing);
        assert_eq!(answer.text(), "status\twhat is true\nsql\n:4\n");
        assert_eq!(
            Completions::new(Vec::new(), "", Otherwise::Files).text(),
            ":0\n"
        );
    }
}
