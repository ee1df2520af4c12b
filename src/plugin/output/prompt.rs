//! Questions to the user at the terminal.

#[cfg(test)]
mod tests;

use std::io::{BufRead as _, BufReader, Read};
use std::{fmt, io};

use dialoguer::console::Term;
use dialoguer::theme::Theme;
use dialoguer::{Input, Select};
use tokio::sync::oneshot;

use api::process::{Process, Terminal, keys};

use super::Printer;
use super::operation::PlanOutput;
use super::silence::take_screen;

/// With less room for the answer, it gets a line of its own.
const ANSWER_COLUMNS: usize = 6;

/// Asks for a password without echoing it. Uses the terminal directly, not the streams of the
/// process.
///
/// # Errors
/// If there is no terminal, or it is closed.
pub fn prompt_password(question: &str) -> io::Result<String> {
    let _screen = take_screen();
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
        let answer = self.ask(&format!("{question} [y/N]"), printer).await;
        judge_answer(answer, None)
    }

    /// Asks the user to confirm that data will be lost or replaced. The user must type `name`, so
    /// that a `y` typed out of habit confirms nothing.
    pub async fn confirm_loss(
        &mut self,
        question: &str,
        name: &str,
        printer: &mut Printer,
    ) -> Confirmation {
        let answer = self
            .ask(&format!("{question} Type {name} to confirm:"), printer)
            .await;
        judge_answer(answer, Some(name))
    }

    /// Asks about a plan that is on screen, and shows all of it on request. `name` is as in
    /// [`Self::confirm_loss`].
    pub async fn confirm_plan(
        &mut self,
        (plan, first_number): (&PlanOutput, usize),
        (question, name): (&str, Option<&str>),
        printer: &mut Printer,
    ) -> Confirmation {
        let prompt = match name {
            Some(name) => format!("{question} Type d for details, or {name} to confirm:"),
            None => format!("{question} [y/N, d for details]"),
        };
        loop {
            let answer = self.ask(&prompt, printer).await;
            if name == Some("d") || !matches!(answer.as_deref(), Some("d" | "D" | "?")) {
                return judge_answer(answer, name);
            }
            printer.print_to_stderr(|out| {
                out.end_line();
                plan.render_in_full(first_number, out);
            });
        }
    }

    /// The answer, which is empty at the end of the input. `None` without a terminal.
    async fn ask(&mut self, prompt: &str, printer: &mut Printer) -> Option<String> {
        printer.hide_checklist();
        let mut prompt = prompt;
        if printer.wrap_for_stderr(prompt, ANSWER_COLUMNS).len() > 1
            && !matches!(self.0, AnswerSource::NoTerminal)
            && let Some((question, choices)) = prompt.rsplit_once("? ")
        {
            let lines = printer.wrap_for_stderr(&format!("{question}?"), 0);
            printer.print_part_to_stderr(&(lines.join("\n") + "\n"));
            prompt = choices;
        }
        let answer = match self.0 {
            AnswerSource::NoTerminal => return None,
            AnswerSource::InputStream(_) => {
                printer.print_part_to_stderr(&format!("{prompt} "));
                self.read_answer().await
            }
            AnswerSource::Terminal => {
                let prompt = prompt.to_owned();
                run_terminal_prompt(move || {
                    Input::<String>::with_theme(&PlainPrompt)
                        .with_prompt(prompt)
                        .allow_empty(true)
                        .interact_on(&Term::stderr())
                })
                .await
            }
        };
        Some(answer.unwrap_or_default().trim().to_owned())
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

fn judge_answer(answer: Option<String>, name: Option<&str>) -> Confirmation {
    let is_yes = |answer: &str| match name {
        Some(name) => answer == name,
        None => ["y", "yes"].contains(&answer.to_ascii_lowercase().as_str()),
    };
    match answer {
        None => Confirmation::NoTerminal,
        Some(answer) if is_yes(&answer) => Confirmation::Yes,
        Some(_) => Confirmation::No,
    }
}

/// Adds no colon to a prompt.
struct PlainPrompt;

impl Theme for PlainPrompt {
    fn format_input_prompt(
        &self,
        out: &mut dyn fmt::Write,
        prompt: &str,
        _: Option<&str>,
    ) -> fmt::Result {
        write!(out, "{prompt} ")
    }

    fn format_input_prompt_selection(
        &self,
        out: &mut dyn fmt::Write,
        prompt: &str,
        answer: &str,
    ) -> fmt::Result {
        write!(out, "{prompt} {answer}")
    }
}

/// Runs an interactive prompt (`ask`) in a separate thread. Returns `None` if the terminal is
/// closed.
async fn run_terminal_prompt<T: Send + 'static>(
    ask: impl FnOnce() -> dialoguer::Result<T> + Send + 'static,
) -> Option<T> {
    // If the program ends before the answer, the thread cannot clean up.
    let _screen = take_screen();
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
