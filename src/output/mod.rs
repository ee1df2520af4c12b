//! The only place that writes to the terminal.

pub mod age;
pub mod backup;
pub mod backup_logs;
pub mod backup_prune;
pub mod backup_schedule;
pub mod backup_status;
pub mod can_stop;
pub mod command_line;
pub mod complete;
pub mod completion;
pub mod crash;
pub mod errant;
pub mod explain;
pub mod grastate;
pub mod live;
mod log;
pub mod operation;
pub mod operator_restore;
pub mod progress;
pub mod prompt;
#[cfg(test)]
pub(crate) mod schema;
pub mod sql;
pub mod status;
pub mod structured;
pub mod style;
pub mod styled;
pub mod transfer;
pub mod verified;
pub mod version;
pub mod volumes;
pub mod waited;

use std::io::{self, Write};

use serde::Serialize;

use crate::api::log::Log;
use crate::cli::EarlyExit;
use crate::cli::global::{Colour, Format, Output};
use crate::failure::{Exit, Failure, Kind};
use crate::process::{Clock, Process, Terminal};

use self::command_line::OwnFlags;
use self::live::Live;
use self::log::Shared;
use self::structured::Failed;
use self::style::Label;
use self::styled::Styled;

/// The output of a command: one value, printed as text for users or as a document for programs.
pub trait Screen: Serialize {
    /// `kind` of the document.
    const KIND: &'static str;

    /// Writes it for users; `wide`: all columns.
    fn screen(&self, wide: bool, out: &mut Styled);

    /// Lines of `-o name`.
    fn names(&self) -> Vec<String>;

    fn exit(&self) -> Exit;
}

/// Ends a run whose command line asks for help or is wrong.
pub fn stop(process: &mut Process, stop: &EarlyExit) -> Exit {
    let (stream, terminal, exit) = if stop.is_mistake() {
        (&mut process.stderr, process.terminal.stderr_is, Exit::Usage)
    } else {
        (&mut process.stdout, process.terminal.stdout_is, Exit::Ok)
    };
    let colour = style::colour(Colour::Auto, &process.env, terminal);
    // A closed pipe is no error.
    let _ = stream
        .write_all(stop.text(colour).as_bytes())
        .and_then(|()| stream.flush());
    exit
}

/// Writes output and failures in the requested format. It owns the streams, so that no other code can write to them.
pub struct Printer {
    stdout: Box<dyn Write + Send>,
    stderr: Shared,
    output: Output,
    terminal: Terminal,
    /// The terminal can move the cursor.
    moves: bool,
    colour_stdout: bool,
    colour_stderr: bool,
    live: Live,
    clock: Clock,
    flags: OwnFlags,
}

impl Drop for Printer {
    /// In any case, the terminal is left as it was.
    fn drop(&mut self) {
        self.give_back();
    }
}

impl Printer {
    /// Takes the output streams out of the process.
    #[must_use]
    pub fn new(process: &mut Process, output: Output) -> Self {
        let colour = |terminal| style::colour(output.color, &process.env, terminal);
        Self {
            output,
            terminal: process.terminal,
            moves: process.env.get("TERM").is_none_or(|term| term != "dumb"),
            live: Live::default(),
            clock: process.clock,
            flags: OwnFlags::default(),
            colour_stdout: colour(process.terminal.stdout_is),
            colour_stderr: colour(process.terminal.stderr_is),
            stdout: std::mem::replace(&mut process.stdout, Box::new(io::sink())),
            stderr: Shared::new(std::mem::replace(&mut process.stderr, Box::new(io::sink()))),
        }
    }

    /// Sets the flags that are added to the commands that messages quote.
    pub fn set_flags(&mut self, flags: OwnFlags) {
        self.flags = flags;
    }

    /// Hands stdout over for the bytes of a backup. Later output for stdout is discarded.
    pub fn take_stdout(&mut self) -> Box<dyn Write + Send> {
        std::mem::replace(&mut self.stdout, Box::new(io::sink()))
    }

    /// Where the lines of `-v` go.
    #[must_use]
    pub fn log(&self, level: u8) -> Log {
        self.stderr.log(level)
    }

    /// Shows the output. A closed pipe is no failure: the exit code stays that of the output.
    pub fn show<S: Screen>(&mut self, answer: &S) -> Exit {
        let text = structured::text(self.output.format, S::KIND, answer)
            .unwrap_or_else(|| self.for_people(answer));
        self.write(&text, answer.exit())
    }

    /// Writes a text that is for a program as it is, in every format.
    pub fn text(&mut self, text: &str) -> Exit {
        self.write(text, Exit::Ok)
    }

    /// One value of `-o jsonl`, as it happens; nothing in the other formats.
    pub fn value<S: Screen>(&mut self, value: &S) {
        if self.output.format == Format::Jsonl
            && let Some(text) = structured::text(Format::Jsonl, S::KIND, value)
        {
            // A stream that cannot be written fails again, and is reported, at the last document.
            let _ = self.stdout.write_all(text.as_bytes());
        }
    }

    #[must_use]
    pub const fn format(&self) -> Format {
        self.output.format
    }

    /// Whether a live screen can be shown: the output is for users, on a terminal that supports it.
    #[must_use]
    pub const fn is_live(&self) -> bool {
        self.terminal.stdout_is
            && self.moves
            && matches!(self.output.format, Format::Table | Format::Wide)
    }

    /// Shows this now, in place of what was shown before; `below`: what follows under it, its last line always in view.
    ///
    /// # Errors
    /// The terminal is gone.
    pub fn show_live<S: Screen>(
        &mut self,
        answer: &S,
        below: impl FnOnce(&mut Styled),
    ) -> io::Result<()> {
        self.terminal = self.terminal.measured();
        let mut under = Styled::new(true, self.terminal.width, false);
        below(&mut under);
        let text = self.for_people(answer) + &under.paint(self.colour_stdout);
        let text = self.live.show(&text, self.terminal.height);
        self.stdout
            .write_all(text.as_bytes())
            .and_then(|()| self.stdout.flush())
    }

    /// The terminal has another size, or something else was shown on it.
    pub fn redraw(&mut self) {
        self.live.forget();
    }

    /// Restores the normal screen, until the next live screen is shown.
    pub fn give_back(&mut self) {
        let text = self.live.end();
        // If stdout is closed, there is no terminal to restore.
        let _ = self
            .stdout
            .write_all(text.as_bytes())
            .and_then(|()| self.stdout.flush());
    }

    /// A line about what has changed, for users without a live screen.
    ///
    /// # Errors
    /// The reader is gone.
    pub fn line(&mut self, text: &str) -> io::Result<()> {
        let text = text.replace(char::is_control, " ") + "\n";
        self.stdout
            .write_all(text.as_bytes())
            .and_then(|()| self.stdout.flush())
    }

    /// A value of `-o jsonl` that is written at once.
    ///
    /// # Errors
    /// The reader is gone.
    pub fn event<S: Screen>(&mut self, value: &S) -> io::Result<()> {
        let text = structured::text(Format::Jsonl, S::KIND, value).unwrap_or_default();
        self.stdout
            .write_all(text.as_bytes())
            .and_then(|()| self.stdout.flush())
    }

    /// What the command waits for, on stderr in every format.
    pub fn progress(&mut self, text: &str) {
        self.remark(&format!("{}{text}", self.stamp()));
    }

    /// The same of an operation. In a log, each event has one line.
    pub fn step(&mut self, event: &operation::Progress) {
        if self.is_log() {
            self.progress(&event.line());
        } else {
            self.brief(|out| event.tell(out));
        }
        self.value(event);
    }

    /// Whether stderr of this process is a file or a pipe: no spinner shows the elapsed time there.
    const fn is_log(&self) -> bool {
        self.terminal.own && !self.terminal.stderr_is
    }

    fn stamp(&self) -> String {
        if self.is_log() {
            self.clock.now().strftime("%FT%TZ ").to_string()
        } else {
            String::new()
        }
    }

    /// A line on stderr that is not about progress.
    pub fn remark(&mut self, text: &str) {
        let text = text.replace(char::is_control, " ");
        let text = Label::Faint.paint(&text, self.colour_stderr) + "\n";
        // If stderr is closed, the failure cannot be reported.
        let _ = self
            .stderr
            .write_all(text.as_bytes())
            .and_then(|()| self.stderr.flush());
    }

    /// Writes the SQL results of one pod.
    #[must_use]
    pub fn sql_writer(&self, pod: &str) -> sql::Writer {
        sql::Writer::new(
            self.output.format,
            pod,
            self.terminal.width,
            !self.output.no_headers,
            self.colour_stdout,
        )
    }

    /// Writes what is ready and empties the page.
    ///
    /// # Errors
    /// stdout cannot be written; a reader that went away is [`io::ErrorKind::BrokenPipe`].
    pub fn put(&mut self, page: &mut sql::Page) -> io::Result<()> {
        // If stderr is closed, the results are still written.
        let _ = self
            .stderr
            .write_all(page.stderr.as_bytes())
            .and_then(|()| self.stderr.flush());
        page.stderr.clear();
        let written = self
            .stdout
            .write_all(page.stdout.as_bytes())
            .and_then(|()| self.stdout.flush());
        page.stdout.clear();
        written
    }

    /// Shows a failure on stderr only: the document on stdout contains it already.
    pub fn tell(&mut self, failure: &Failure) -> Exit {
        self.complain(failure);
        failure.exit()
    }

    /// Shows a failure: a sentence and a hint on stderr, and a document on stdout if one was requested.
    pub fn fail(&mut self, failure: &Failure) -> Exit {
        self.complain(failure);
        let exit = failure.exit();
        if exit == Exit::Usage {
            return exit;
        }
        match structured::text(self.output.format, Failed::KIND, &Failed::new(failure)) {
            Some(text) => self.write(&text, exit),
            None => exit,
        }
    }

    /// Text to read before a change, on stderr in every format.
    pub fn brief(&mut self, write: impl FnOnce(&mut Styled)) {
        let mut out = Styled::new(true, self.terminal.width, false).with_flags(self.flags.clone());
        write(&mut out);
        let text = out.paint(self.colour_stderr);
        // If stderr is closed, the question that follows gets no answer.
        let _ = self
            .stderr
            .write_all(text.as_bytes())
            .and_then(|()| self.stderr.flush());
    }

    /// A question, without a line end.
    pub fn ask(&mut self, question: &str) {
        let _ = self
            .stderr
            .write_all(question.as_bytes())
            .and_then(|()| self.stderr.flush());
    }

    fn for_people<S: Screen>(&self, answer: &S) -> String {
        if self.output.format == Format::Name {
            return answer.names().into_iter().map(|name| name + "\n").collect();
        }
        let wide = self.output.format == Format::Wide;
        let mut out = Styled::new(!self.output.no_headers, self.terminal.width, wide)
            .with_flags(self.flags.clone());
        answer.screen(wide, &mut out);
        out.paint(self.colour_stdout)
    }

    fn write(&mut self, text: &str, exit: Exit) -> Exit {
        self.give_back();
        match self
            .stdout
            .write_all(text.as_bytes())
            .and_then(|()| self.stdout.flush())
        {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
                self.complain(&Failure::new(
                    Kind::Other,
                    format!("the output cannot be written: {error}"),
                ));
                Exit::Failed
            }
            Ok(()) | Err(_) => exit,
        }
    }

    fn complain(&mut self, failure: &Failure) {
        self.give_back();
        let word = |label: Label, word| label.paint(word, self.colour_stderr);
        let hint = failure
            .hint
            .as_ref()
            .map(|hint| self.flags.add_to_text(hint))
            .map(|hint| format!("\n{} {hint}\n", word(Label::Command, "hint:")));
        let text = format!(
            "{} {}\n{}",
            word(Label::Error, "error:"),
            self.flags.add_to_text(&failure.message),
            hint.unwrap_or_default()
        );
        // If stderr is closed, the failure cannot be reported.
        let _ = self
            .stderr
            .write_all(text.as_bytes())
            .and_then(|()| self.stderr.flush());
    }
}
