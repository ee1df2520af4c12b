//! Questions to the user at the terminal.

use std::io::{self, BufRead as _, BufReader, Read};

use dialoguer::console::Term;
use dialoguer::{Confirm, Input, Select};
use tokio::sync::oneshot;

use crate::process::{Process, Terminal, keys};

use super::Printer;

/// Asks for a password without showing it. It uses the terminal itself, not the streams of the process.
///
/// # Errors
/// There is no terminal, or it is closed.
pub fn password(question: &str) -> io::Result<String> {
    rpassword::prompt_password(format!("{question}: "))
}

/// Whether the user can choose from a list. A program that reads the output has nothing to choose with.
#[must_use]
pub const fn can_choose(terminal: Terminal) -> bool {
    terminal.own && terminal.stdin_is && terminal.stdout_is && terminal.stderr_is
}

/// Has the user choose one of `items`. `None`: none of them.
pub async fn choose(question: &str, items: &[String]) -> Option<usize> {
    let (question, items) = (question.to_owned(), items.to_vec());
    let ask = move || {
        Select::new()
            .with_prompt(question)
            .items(items)
            .default(0)
            .interact_on_opt(&Term::stderr())
    };
    at_terminal(ask).await.flatten()
}

/// The answer of the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Confirmation {
    Yes,
    /// Anything else; also the end of the input.
    No,
    /// There is no terminal to ask at.
    NoTerminal,
}

/// Asks questions that are answered with yes or no.
pub struct Asker(AnswerSource);

enum AnswerSource {
    /// The terminal of this process.
    Terminal,
    /// One line for each answer.
    Lines(Box<dyn Read + Send>),
    Absent,
}

impl Asker {
    /// Takes the standard input of `process`.
    #[must_use]
    pub fn new(process: &mut Process) -> Self {
        let terminal = process.terminal;
        Self(
            match std::mem::replace(&mut process.stdin, Box::new(io::empty())) {
                _ if !(terminal.stdin_is && terminal.stderr_is) => AnswerSource::Absent,
                _ if terminal.own => AnswerSource::Terminal,
                stdin => AnswerSource::Lines(stdin),
            },
        )
    }

    /// Whether there is a terminal to ask at.
    #[must_use]
    pub const fn can_ask(&self) -> bool {
        !matches!(self.0, AnswerSource::Absent)
    }

    /// Asks for yes or no.
    pub async fn confirm(&mut self, question: &str, printer: &mut Printer) -> Confirmation {
        let is_yes = match self.0 {
            AnswerSource::Absent => return Confirmation::NoTerminal,
            AnswerSource::Lines(_) => {
                printer.ask(&format!("{question} [y/N] "));
                self.line()
                    .await
                    .map(|line| ["y", "yes"].contains(&line.trim().to_ascii_lowercase().as_str()))
            }
            AnswerSource::Terminal => {
                let question = question.to_owned();
                let asks = |question| {
                    Confirm::new()
                        .with_prompt(question)
                        .default(false)
                        .wait_for_newline(true)
                };
                at_terminal(move || asks(question).interact_on(&Term::stderr())).await
            }
        };
        if is_yes == Some(true) {
            Confirmation::Yes
        } else {
            Confirmation::No
        }
    }

    /// The same before data is lost or replaced: only `name` counts as yes, so that a habitual `y` does not.
    pub async fn confirm_loss(
        &mut self,
        question: &str,
        name: &str,
        printer: &mut Printer,
    ) -> Confirmation {
        let question = format!("{question} Type {name} to confirm");
        let typed = match self.0 {
            AnswerSource::Absent => return Confirmation::NoTerminal,
            AnswerSource::Lines(_) => {
                printer.ask(&format!("{question}: "));
                self.line().await
            }
            AnswerSource::Terminal => {
                at_terminal(move || {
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

    /// Reads a line in a separate thread: Ctrl-C must still work.
    async fn line(&mut self) -> Option<String> {
        let AnswerSource::Lines(stdin) = std::mem::replace(&mut self.0, AnswerSource::Absent)
        else {
            return None;
        };
        let (tell, told) = oneshot::channel();
        std::thread::spawn(move || {
            // One byte at a time: what is behind the line belongs to the next question.
            let mut reader = BufReader::with_capacity(1, stdin);
            let mut line = String::new();
            let read = reader.read_line(&mut line);
            // If the receiver is gone, the program is ending.
            let _ = tell.send((read.map(|_| line), reader.into_inner()));
        });
        let (line, stdin) = told.await.ok()?;
        self.0 = AnswerSource::Lines(stdin);
        line.ok()
    }
}

/// The result of a question that reads single keys. `None`: the terminal is closed.
async fn at_terminal<T: Send + 'static>(
    ask: impl FnOnce() -> dialoguer::Result<T> + Send + 'static,
) -> Option<T> {
    // If the program ends before the answer, the thread cannot clean up.
    let _as_it_was = keys::TerminalGuard::at_end();
    let (tell, told) = oneshot::channel();
    std::thread::spawn(move || tell.send(ask()));
    match told.await {
        Ok(Ok(answer)) => Some(answer),
        // Ctrl-C: the signal that follows ends the command.
        Ok(Err(dialoguer::Error::IO(problem))) if problem.kind() == io::ErrorKind::Interrupted => {
            std::future::pending().await
        }
        Ok(Err(_)) | Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::cli::global::{Colour, Format, Output};

    #[tokio::test]
    async fn only_a_clear_yes_is_one_and_each_question_has_its_line() {
        let asked = |is_terminal: bool| {
            let plain = Output {
                format: Format::Table,
                no_headers: false,
                color: Colour::Never,
            };
            let (mut process, captured) = Process::captured([""; 0], Timestamp::UNIX_EPOCH);
            process.stdin = Box::new("y\nYES \nno\n\nmaybe\n".as_bytes());
            (process.terminal.stdin_is, process.terminal.stderr_is) = (is_terminal, true);
            let asker = Asker::new(&mut process);
            (asker, Printer::new(&mut process, plain), captured)
        };
        let (mut asker, mut printer, captured) = asked(true);
        for expected in [
            Confirmation::Yes,
            Confirmation::Yes,
            Confirmation::No,
            Confirmation::No,
            Confirmation::No,
            Confirmation::No,
        ] {
            assert_eq!(asker.confirm("Sure?", &mut printer).await, expected);
        }
        assert!(
            captured.stderr().starts_with("Sure? [y/N] Sure? "),
            "{}",
            captured.stderr()
        );
        let (mut absent, mut printer, captured) = asked(false);
        assert_eq!(
            (
                absent.can_ask(),
                absent.confirm("Sure?", &mut printer).await
            ),
            (false, Confirmation::NoTerminal)
        );
        assert_eq!(captured.stderr(), "");
    }
}
