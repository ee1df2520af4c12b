//! Completions in the format of cobra: one line for each word, with its description after a tab,
//! and a last line with `:` and what the shell does if nothing matches.

#[cfg(test)]
mod tests;

use std::io::Write;

use model::failure::Exit;

use super::partial_line::Suggestion;

/// What the shell offers if the plugin has no completion to suggest. The numeric values are those
/// of `ShellCompDirective` in cobra, kubectl's command-line library.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompletionFallback {
    Files = 0,
    Nothing = 4,
}

/// The result of a shell completion: the suggested words, and what the shell does if there are
/// none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Completions {
    candidates: Vec<Suggestion>,
    fallback: CompletionFallback,
}

impl Completions {
    /// Keeps the `candidates` that start with the typed `prefix`.
    #[must_use]
    pub fn new(
        mut candidates: Vec<Suggestion>,
        prefix: &str,
        fallback: CompletionFallback,
    ) -> Self {
        candidates.retain(|candidate| candidate.word.starts_with(prefix));
        Self {
            candidates,
            fallback,
        }
    }

    /// Writes the completions in the format that kubectl expects (that of its cobra library). A
    /// closed pipe is not an error.
    pub fn write_to(&self, stream: &mut dyn Write) -> Exit {
        let _ = stream
            .write_all(self.render().as_bytes())
            .and_then(|()| stream.flush());
        Exit::Ok
    }

    fn render(&self) -> String {
        let mut text = String::new();
        for Suggestion { word, description } in &self.candidates {
            text.push_str(word);
            if !description.is_empty() {
                text.push('\t');
                // A tab or a newline would start another word.
                text.push_str(&description.replace(['\t', '\n'], " "));
            }
            text.push('\n');
        }
        text + &format!(":{}\n", self.fallback as u8)
    }
}
