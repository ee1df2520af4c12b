//! Questions to the user at the terminal.

#[cfg(test)]
mod tests;

use std::io;
use std::io::{BufRead as _, BufReader, Read};

use dialoguer::console::Term;
use dialoguer::{Confirm, Input, Select};
use tokio::sync::oneshot;

use api::process::{Process, Terminal, keys};

use super::Printer;

/// Asks for a password without echoing it. Uses the terminal directly, not the streams of the
/// process.
///
/// # Errors
/// If there is no terminal, or it is closed.
pub fn prompt_password(question: &str) -> io::Result<String> {
    rpassword::prompt_password(format!("{question}: "))
}

/// Whether an interactive selection list can be shown. This is false if the output is piped to
/// another program.
#[must_use]
pub const fn can_prompt_choice(terminal: Terminal) -> bool {
    terminal.own && terminal.stdin_is && terminal.stdout_is && terminal.stderr_is
}

/// Lets the user choose one of `items`, and returns its index. `None` if the user cancels.
pub async fn prompt_choice(question: &str, items: &[String]) -> Option<usize> {
    let question = question.to_owned();
    let items = items.to_vec();
    let ask = move || {
        Select::new()
            .with_prompt(question)
            .items(items)
            .default(0)
            .interact_on_opt(&Term::stderr())
    };
    run_terminal_prompt(ask).await.flatten()
}

/// The user's answer to a yes/no question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Confirmation {
    Yes,
    /// Any answer other than yes, or the end of the input.
    No,
    /// The question could not be asked, because there is no terminal.
    NoTerminal,
}

/// Asks questions that are answered with yes or no.
pub struct Prompter(AnswerSource);

enum AnswerSource {
    /// The terminal of this process.
    Terminal,
    /// A stream with one line for each answer.
    InputStream(Box<dyn Read + Send>),
    NoTerminal,
}

impl Prompter {
    /// Creates a prompter that takes over the standard input of `process`.
    #[must_use]
    pub fn new(process: &mut Process) -> Self {
        let terminal = process.terminal;
        Self(
            match std::mem::replace(&mut process.stdin, Box::new(io::empty())) {
                _ if !(terminal.stdin_is && terminal.stderr_is) => AnswerSource::NoTerminal,
                _ if terminal.own => AnswerSource::Terminal,
                stdin => AnswerSource::InputStream(stdin),
            },
        )
    }

    /// Whether the user can be asked a question, which requires a terminal.
    #[must_use]
    pub const fn can_ask(&self) -> bool {
        !matches!(self.0, AnswerSource::NoTerminal)
    }

    /// Asks a yes/no question. The default is no.
    pub async fn confirm(&mut self, question: &str, printer: &mut Printer) -> Confirmation {
        let is_yes = match self.0 {
            AnswerSource::NoTerminal => return Confirmation::NoTerminal,
            AnswerSource::InputStream(_) => {
                printer.print_part_to_stderr(&format!("{question} [y/N] "));
                self.read_answer()
                    .await
                    .map(|line| ["y", "yes"].contains(&line.trim().to_ascii_lowercase().as_str()))
            }
            AnswerSource::Terminal => {
                let question = question.to_owned();
                let confirm_prompt = |question| {
                    Confirm::new()
                        .with_prompt(question)
                        .default(false)
                        .wait_for_newline(true)
                };
                run_terminal_prompt(move || confirm_prompt(question).interact_on(&Term::stderr()))
                    .await
            }
        };

        if is_yes == Some(true) {
            Confirmation::Yes
        } else {
            Confirmation::No
        }
    }

    /// Asks the user to confirm that data will be lost or replaced. The user must type `name`, so
    /// that a `y` typed out of habit confirms nothing.
    pub async fn confirm_loss(
        &mut self,
        question: &str,
        name: &str,
        printer: &mut Printer,
    ) -> Confirmation {
        let question = format!("{question} Type {name} to confirm");
        let typed = match self.0 {
            AnswerSource::NoTerminal => return Confirmation::NoTerminal,
            AnswerSource::InputStream(_) => {
                printer.print_part_to_stderr(&format!("{question}: "));
                self.read_answer().await
            }
            AnswerSource::Terminal => {
                run_terminal_prompt(move || {
                    Input::<String>::new()
                        .with_prompt(question)
                        .allow_empty(true)
                        .interact_on(&Term::stderr())
                })
                .await
            }
        };

        if typed.is_some_and(|typed| typed.trim() == name) {
            Confirmation::Yes
        } else {
            Confirmation::No
        }
    }

    /// Reads a line in a separate thread, so that Ctrl-C still works.
    async fn read_answer(&mut self) -> Option<String> {
        let AnswerSource::InputStream(stdin) =
            std::mem::replace(&mut self.0, AnswerSource::NoTerminal)
        else {
            return None;
        };

        let (sender, receiver) = oneshot::channel();
        std::thread::spawn(move || {
            // Read one byte at a time: whatever follows the line belongs to the next question.
            let mut reader = BufReader::with_capacity(1, stdin);
            let mut line = String::new();
            let read = reader.read_line(&mut line);
            // If the receiver is gone, the program is ending.
            let _ = sender.send((read.map(|_| line), reader.into_inner()));
        });

        let (line, stdin) = receiver.await.ok()?;
        self.0 = AnswerSource::InputStream(stdin);
        line.ok()
    }
}

/// Runs an interactive prompt (`ask`) in a separate thread. Returns `None` if the terminal is
/// closed.
async fn run_terminal_prompt<T: Send + 'static>(
    ask: impl FnOnce() -> dialoguer::Result<T> + Send + 'static,
) -> Option<T> {
    // If the program ends before the answer, the thread cannot clean up.
    let _terminal_guard = keys::TerminalGuard::save();
    let (sender, receiver) = oneshot::channel();
    std::thread::spawn(move || sender.send(ask()));

    match receiver.await {
        Ok(Ok(answer)) => Some(answer),
        // Ctrl-C: the signal that follows ends the command.
        Ok(Err(dialoguer::Error::IO(error))) if error.kind() == io::ErrorKind::Interrupted => {
            std::future::pending().await
        }
        Ok(Err(_)) | Err(_) => None,
    }
}
