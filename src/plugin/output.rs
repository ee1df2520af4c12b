//! The only place that writes to the terminal, and the screens that several verbs share.

pub mod age;
pub mod arrow;
mod checklist;
pub mod command_line;
pub mod crash;
pub mod errant;
pub mod gitops;
pub mod helper_plan;
pub mod live;
mod log;
pub mod operation;
pub mod operator_restore;
pub mod progress;
pub mod prompt;
pub mod session;
mod silence;
pub mod structured;
pub mod style;
pub mod styled;
pub mod to_do;
pub mod transfer;
pub mod unknown;

use std::io;
use std::io::Write;

use serde::Serialize;

use api::connection::log::RequestLog;
use api::process::{Clock, Process, Terminal};
use model::failure::{Exit, Failure};

use self::checklist::{Checklist, Symbols};
use self::command_line::InheritedFlags;
use self::live::LiveScreen;
use self::log::SharedStream;
use self::silence::SilenceWatch;
use self::structured::FailureReport;
use self::style::TextStyle;
use self::styled::StyledText;
use crate::flags::global::{ColourMode, OutputArgs, OutputFormat};

const TIMESTAMP_FORMAT: &str = "%FT%TZ ";

/// The result of a command: one value that is printed as text for users, or as a document for
/// programs.
pub trait CommandOutput: Serialize {
    /// The `kind` field of the JSON or YAML document.
    const KIND: &'static str;

    /// Writes the result as text for users. With `wide`, all columns are shown.
    fn render(&self, wide: bool, out: &mut StyledText);

    /// The lines that `-o name` prints.
    fn name_lines(&self) -> Vec<String>;

    fn exit_status(&self) -> Exit {
        Exit::Ok
    }
}

/// Prints the help text, the version or a usage error, when parsing the command line ends the
/// program early. `render` is told whether to use colours.
pub fn print_early_exit(
    process: &mut Process,
    is_usage_error: bool,
    render: impl FnOnce(bool) -> String,
) -> Exit {
    let (stream, is_terminal, exit) = if is_usage_error {
        (&mut process.stderr, process.terminal.stderr_is, Exit::Usage)
    } else {
        (&mut process.stdout, process.terminal.stdout_is, Exit::Ok)
    };
    let use_colour = style::should_use_colour(ColourMode::Auto, &process.env, is_terminal);

    // A closed pipe is no error.
    let _ = stream
        .write_all(render(use_colour).as_bytes())
        .and_then(|()| stream.flush());
    exit
}

/// Writes output and failures in the requested format. It owns the streams, so that no other code
/// can write to them.
pub struct Printer {
    stdout: SharedStream,
    stderr: SharedStream,
    options: OutputArgs,
    terminal: Terminal,
    can_move_cursor: bool,
    has_stdout_colour: bool,
    has_stderr_colour: bool,
    live_screen: LiveScreen,
    checklist: Option<Checklist>,
    symbols: &'static Symbols,
    clock: Clock,
    connection_flags: InheritedFlags,
}

impl Drop for Printer {
    /// Restores the terminal, however the command ends.
    fn drop(&mut self) {
        self.end_live_screen();
    }
}

impl Printer {
    /// Takes the output streams out of the process.
    #[must_use]
    pub fn new(process: &mut Process, options: OutputArgs) -> Self {
        let uses_colour =
            |is_terminal| style::should_use_colour(options.color, &process.env, is_terminal);
        let locale = ["LC_ALL", "LC_CTYPE", "LANG"]
            .iter()
            .find_map(|name| process.env.get(*name).filter(|value| !value.is_empty()));
        let has_unicode = locale.is_some_and(|locale| locale.to_lowercase().contains("utf"));
        let stdout = std::mem::replace(&mut process.stdout, Box::new(io::sink()));
        Self {
            options,
            checklist: None,
            symbols: if has_unicode {
                &checklist::UNICODE
            } else {
                &checklist::ASCII
            },
            terminal: process.terminal,
            can_move_cursor: process.env.get("TERM").is_none_or(|term| term != "dumb"),
            live_screen: LiveScreen::default(),
            clock: process.clock,
            connection_flags: InheritedFlags::default(),
            has_stdout_colour: uses_colour(process.terminal.stdout_is),
            has_stderr_colour: uses_colour(process.terminal.stderr_is),
            stdout: SharedStream::new(stdout, false),
            stderr: SharedStream::new(
                std::mem::replace(&mut process.stderr, Box::new(io::sink())),
                process.terminal.own && process.terminal.stderr_is,
            ),
        }
    }

    /// Shows that the command works whenever it prints nothing, until the result is dropped.
    #[must_use]
    pub fn watch_silence(&self) -> Option<SilenceWatch> {
        let (stderr, clock) = (self.stderr.clone(), self.clock);
        let print_line = move |text: &str| {
            let line = format!("{}{text}\n", clock.now().strftime(TIMESTAMP_FORMAT));
            // If stderr is closed, the failure cannot be reported.
            let _ = stderr.write_aside(line.as_bytes());
        };
        // Another program of a pipeline may ask for a password, which a spinner would erase.
        let is_alone = self.terminal.stdin_is && self.terminal.stdout_is;
        let can_redraw = is_alone && self.terminal.stderr_is && self.can_move_cursor;
        (self.terminal.own).then(|| SilenceWatch::start(can_redraw, print_line))
    }

    /// Sets the flags that are added to the commands that messages quote.
    pub fn set_connection_flags(&mut self, flags: InheritedFlags) {
        self.connection_flags = flags;
    }

    /// Takes stdout away from the printer, so that a backup can be streamed to it. Anything printed
    /// to stdout afterwards is discarded.
    pub fn take_stdout(&mut self) -> Box<dyn Write + Send> {
        let stream = self.stdout.take_stream();
        // What goes to a file or a pipe must not hide the progress.
        if self.terminal.stdout_is {
            Box::new(SharedStream::new(stream, false))
        } else {
            stream
        }
    }

    /// Returns a logger that writes the verbose (`-v`) request log to stderr.
    #[must_use]
    pub fn request_logger(&self, level: u8) -> RequestLog {
        self.stderr.request_logger(level)
    }

    /// Prints the result of a command, and returns its exit code. A closed pipe is not a failure,
    /// and does not change that code.
    pub fn print_result<S: CommandOutput>(&mut self, result: &S) -> Exit {
        let text = structured::serialize_document(self.options.format, S::KIND, result)
            .unwrap_or_else(|| self.render_human_readable(result));
        self.write_final_output(&text, result.exit_status())
    }

    /// Writes text to stdout unchanged, whatever the output format.
    pub fn print_raw(&mut self, raw: &str) -> Exit {
        self.write_final_output(raw, Exit::Ok)
    }

    /// Writes `document` to stdout immediately if the format is `-o jsonl`. Does nothing in other
    /// formats.
    pub fn print_if_jsonl<S: CommandOutput>(&mut self, document: &S) {
        if self.options.format == OutputFormat::Jsonl
            && let Some(text) =
                structured::serialize_document(OutputFormat::Jsonl, S::KIND, document)
        {
            // If stdout cannot be written, the last document fails too, and the error is reported
            // then.
            let _ = self.stdout.write_all(text.as_bytes());
        }
    }

    #[must_use]
    pub const fn format(&self) -> OutputFormat {
        self.options.format
    }

    #[must_use]
    pub const fn has_headers(&self) -> bool {
        !self.options.no_headers
    }

    #[must_use]
    pub const fn has_stdout_colour(&self) -> bool {
        self.has_stdout_colour
    }

    #[must_use]
    pub const fn terminal_width(&self) -> Option<u16> {
        self.terminal.width
    }

    /// Whether a full-screen view that updates in place can be shown. That requires human-readable
    /// output and a terminal that supports it.
    #[must_use]
    pub const fn can_show_live_screen(&self) -> bool {
        self.terminal.stdout_is
            && self.can_move_cursor
            && matches!(
                self.options.format,
                OutputFormat::Table | OutputFormat::Wide
            )
    }

    /// Redraws the live screen with `result`. `write_footer` adds text below the result; the
    /// footer's last line always stays visible.
    ///
    /// # Errors
    /// If the terminal is gone.
    pub fn redraw_live_screen<S: CommandOutput>(
        &mut self,
        result: &S,
        write_footer: impl FnOnce(&mut StyledText),
    ) -> io::Result<()> {
        self.terminal = self.terminal.measured();
        let mut footer = StyledText::new(self.terminal.width);
        write_footer(&mut footer);

        let text =
            self.render_human_readable(result) + &footer.to_terminal_string(self.has_stdout_colour);
        let text = self.live_screen.render_update(&text, self.terminal.height);
        self.stdout
            .write_all(text.as_bytes())
            .and_then(|()| self.stdout.flush())
    }

    /// Makes the next update of the live screen redraw every line. Call this after the terminal was
    /// resized or showed other output.
    pub fn invalidate_live_screen(&mut self) {
        self.live_screen.invalidate();
    }

    /// Restores the normal screen, until the next live screen is shown.
    pub fn end_live_screen(&mut self) {
        let text = self.live_screen.leave();
        // If stdout is closed, there is no terminal to restore.
        let _ = self
            .stdout
            .write_all(text.as_bytes())
            .and_then(|()| self.stdout.flush());
    }

    /// Prints one line of text to stdout and flushes it. `status --watch` reports changes this way
    /// if it cannot show a live screen.
    ///
    /// # Errors
    /// If stdout is closed.
    pub fn print_line(&mut self, text: &str) -> io::Result<()> {
        let text = text.replace(char::is_control, " ") + "\n";
        self.stdout
            .write_all(text.as_bytes())
            .and_then(|()| self.stdout.flush())
    }

    /// Writes a part of a long output to stdout unchanged, and flushes it.
    ///
    /// # Errors
    /// If stdout cannot be written. A closed pipe is [`io::ErrorKind::BrokenPipe`].
    pub fn print_part(&mut self, text: &str) -> io::Result<()> {
        self.stdout.write_all(text.as_bytes())?;
        self.stdout.flush()
    }

    /// Writes one JSON Lines document to stdout, and flushes it.
    ///
    /// # Errors
    /// If stdout is closed.
    pub fn print_jsonl<S: CommandOutput>(&mut self, value: &S) -> io::Result<()> {
        let text =
            structured::serialize_document(OutputFormat::Jsonl, S::KIND, value).unwrap_or_default();
        self.stdout
            .write_all(text.as_bytes())
            .and_then(|()| self.stdout.flush())
    }

    /// Prints a progress message on stderr, whatever the output format.
    pub fn print_progress(&mut self, text: &str) {
        self.print_remark(&format!("{}{text}", self.timestamp_prefix()));
    }

    /// Prints a progress event of an operation on stderr. If stderr is a file or a pipe, the event
    /// is kept to a single line. With `-o jsonl`, the event is also written to stdout.
    pub fn print_operation_progress(&mut self, event: &operation::ProgressEvent) {
        if let Some(checklist) = self.checklist.as_mut().filter(|_| !event.is_lasting()) {
            if let Some(line) = checklist.update(event) {
                self.print_part_to_stderr(&line);
            }
        } else if self.is_stderr_redirected() {
            self.print_progress(&event.log_line());
        } else {
            self.print_to_stderr(|out| event.render_for_terminal(out));
        }
        self.print_if_jsonl(event);
    }

    #[must_use]
    pub const fn can_show_checklist(&self) -> bool {
        let is_live = self.terminal.own && self.terminal.stderr_is && self.can_move_cursor;
        is_live
            && !matches!(
                self.options.format,
                OutputFormat::Wide | OutputFormat::Jsonl
            )
    }

    /// Shows the further progress as a checklist, if the terminal and the output format allow it.
    pub fn begin_checklist(&mut self, phases: &[operation::PlannedPhase]) {
        if self.can_show_checklist() {
            self.checklist = Some(Checklist::new(phases, self.symbols, self.has_stderr_colour));
        }
    }

    #[must_use]
    pub const fn has_checklist(&self) -> bool {
        self.checklist.is_some()
    }

    /// Takes the checklist off the screen until the next event.
    fn hide_checklist(&mut self) {
        self.checklist.iter_mut().for_each(Checklist::hide);
    }

    pub fn end_checklist(&mut self, is_done: bool) {
        if let Some(line) = self.checklist.take().and_then(|it| it.end(is_done)) {
            self.print_part_to_stderr(&(line + "\n"));
        }
    }

    /// Whether stderr is redirected to a file or a pipe. Progress lines then get a timestamp,
    /// because no spinner shows the elapsed time.
    const fn is_stderr_redirected(&self) -> bool {
        self.terminal.own && !self.terminal.stderr_is
    }

    fn timestamp_prefix(&self) -> String {
        if self.is_stderr_redirected() {
            self.clock.now().strftime(TIMESTAMP_FORMAT).to_string()
        } else {
            String::new()
        }
    }

    /// The lines of `text`, which leave `room` columns of the terminal free. A log gets one line.
    #[must_use]
    pub fn wrap_for_stderr(&self, text: &str, room: usize) -> Vec<String> {
        match self.terminal.width.map(usize::from) {
            Some(width) if self.terminal.stderr_is && text.chars().count() + room > width => {
                styled::wrap_text(text, width.saturating_sub(room))
            }
            _ => vec![text.to_owned()],
        }
    }

    /// Prints a dimmed line on stderr, without a timestamp.
    pub fn print_remark(&mut self, text: &str) {
        let text = self
            .wrap_for_stderr(&text.replace(char::is_control, " "), 0)
            .join("\n");
        let text = TextStyle::Faint.paint(&text, self.has_stderr_colour) + "\n";
        // If stderr is closed, the failure cannot be reported.
        let _ = self
            .stderr
            .write_all(text.as_bytes())
            .and_then(|()| self.stderr.flush());
    }

    /// Prints a failure on stderr only, and returns its exit code. Use this if the document on
    /// stdout already reports the failure.
    pub fn print_failure_to_stderr_only(&mut self, failure: &Failure) -> Exit {
        self.write_failure_to_stderr(failure);
        failure.exit_code()
    }

    /// Returns the exit code of a command, and prints its failure on stderr. If the output format is
    /// JSON or YAML, a failure other than a usage error is also written to stdout as a document.
    pub fn conclude(&mut self, result: Result<Exit, Failure>) -> Exit {
        let failure = match &result {
            Ok(exit) => return *exit,
            Err(failure) => failure,
        };
        self.write_failure_to_stderr(failure);

        let exit = failure.exit_code();
        if exit == Exit::Usage {
            return exit;
        }

        match structured::serialize_document(
            self.options.format,
            FailureReport::KIND,
            &FailureReport::new(failure),
        ) {
            Some(text) => self.write_final_output(&text, exit),
            None => exit,
        }
    }

    /// Prints styled text on stderr, whatever the output format. An example is the plan that the
    /// user reads before confirming a change.
    pub fn print_to_stderr(&mut self, write: impl FnOnce(&mut StyledText)) {
        let mut out = StyledText::new(self.terminal.width)
            .with_inherited_flags(self.connection_flags.clone());
        write(&mut out);
        let text = out.to_terminal_string(self.has_stderr_colour);

        // If stderr is closed, the question that follows gets no answer.
        let _ = self
            .stderr
            .write_all(text.as_bytes())
            .and_then(|()| self.stderr.flush());
    }

    /// Writes text to stderr unchanged, such as a question without a newline.
    pub fn print_part_to_stderr(&mut self, text: &str) {
        let _ = self
            .stderr
            .write_all(text.as_bytes())
            .and_then(|()| self.stderr.flush());
    }

    fn render_human_readable<S: CommandOutput>(&self, result: &S) -> String {
        if self.options.format == OutputFormat::Name {
            return result
                .name_lines()
                .into_iter()
                .map(|name| name + "\n")
                .collect();
        }

        let wide = self.options.format == OutputFormat::Wide;
        let mut out = StyledText::new(self.terminal.width)
            .with_headers(!self.options.no_headers)
            .with_wide_tables(wide)
            .with_inherited_flags(self.connection_flags.clone());
        result.render(wide, &mut out);
        out.to_terminal_string(self.has_stdout_colour)
    }

    fn write_final_output(&mut self, text: &str, exit: Exit) -> Exit {
        self.end_checklist(exit == Exit::Ok);
        self.end_live_screen();

        match self
            .stdout
            .write_all(text.as_bytes())
            .and_then(|()| self.stdout.flush())
        {
            // No one reads a closed pipe or terminal, and the exit code is that of the work.
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe && !self.terminal.stdout_is => {
                self.write_failure_to_stderr(&Failure::other(format!(
                    "the output cannot be written: {error}"
                )));
                Exit::Failed
            }
            Ok(()) | Err(_) => exit,
        }
    }

    fn write_failure_to_stderr(&mut self, failure: &Failure) {
        self.end_checklist(false);
        self.end_live_screen();

        let word = |label: TextStyle, word| label.paint(word, self.has_stderr_colour);
        let hint = failure
            .hint
            .as_ref()
            .map(|hint| self.connection_flags.add_to_quoted_commands(hint))
            .map(|hint| format!("\n{} {hint}\n", word(TextStyle::Command, "hint:")));
        let text = format!(
            "{} {}\n{}",
            word(TextStyle::Error, "error:"),
            self.connection_flags
                .add_to_quoted_commands(&failure.message),
            hint.unwrap_or_default()
        );

        // If stderr is closed, the failure cannot be reported.
        let _ = self
            .stderr
            .write_all(text.as_bytes())
            .and_then(|()| self.stderr.flush());
    }
}
