//! A shell in a container that runs one program after the other, so that each costs no exec.
//!
//! Every program is a new process, and sees nothing of the one before. `shell.sh` is the other side.

pub(crate) mod pool;

use futures::FutureExt as _;
use tokio_tungstenite::tungstenite::Bytes;

use sql::quote::shell_quote;

use super::channel::duplex::DuplexChannel;
use super::channel::{ConnectionEnd, ExecChannel, ExecFinalStatus, ExecMessage, ExecOpenError};
use super::script::{SCRIPT_LOADER_ARGV, append_minified};
use crate::process::random_id;
use crate::{Api, PodRef};
use pool::Loan;

/// The shell passes input on byte by byte. More than this at once is streamed instead.
const MAX_PASSED_BYTES: usize = 16 << 10;

/// A shell that was borrowed for one program. Dropping it closes its exec.
pub(crate) struct Shell {
    connection: ShellConnection,
    /// `None` if it cannot be used again.
    loan: Option<Loan>,
    input: InputMode,
    /// Whether it has run a program before.
    pub is_reused: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum InputMode {
    /// Line by line, up to a line that ends the program's input.
    Passed,
    /// Unchanged, up to the end of the exec.
    Streamed,
}

impl Shell {
    /// Takes an idle shell of the container, or starts one. There is no time limit.
    pub(crate) async fn borrow(api: &Api, pod: &PodRef) -> Result<Self, ExecOpenError> {
        api.ensure_can_exec(pod)?;
        let loan = api.shells.loan(pod);
        let idle = api.shells.take_idle(pod);
        let is_reused = idle.is_some();
        let connection = match idle {
            Some(connection) => connection,
            None => ShellConnection::open(api, pod).await?,
        };
        Ok(Self {
            connection,
            loan,
            input: InputMode::Passed,
            is_reused,
        })
    }

    /// Starts a script that is given as for the loader, with all of its input.
    pub(crate) fn start_script(&mut self, text: &str) {
        // As one command, it is read in blocks, and to its end before any part of it runs.
        let command = match text.split_once("\n--go\n").unwrap_or((text, "")) {
            (script, "") => format!("eval {} </dev/null; exit\n", shell_quote(script)),
            (script, input) => {
                let (script, input) = (shell_quote(script), shell_quote(input));
                format!("printf %s {input} |\neval {script}; exit\n")
            }
        };
        self.connection.queue_program("script");
        self.connection.channel.queue_stdin(command.as_bytes());
    }

    /// Starts a script, given as for the loader, that reads the lines of [`Self::queue_lines`].
    pub(crate) fn start_session(&mut self, script: &str) {
        self.connection.queue_program("session");
        self.connection.channel.queue_stdin(script.as_bytes());
    }

    /// Like [`Self::start_session`], for much input. The shell ends with the script.
    pub(crate) fn start_last_session(&mut self, script: &str) {
        (self.loan, self.input) = (None, InputMode::Streamed);
        self.connection.queue_program("last");
        self.connection.channel.queue_stdin(script.as_bytes());
    }

    /// Queues whole lines for the running session.
    pub(crate) fn queue_lines(&mut self, lines: &[u8]) {
        if self.input == InputMode::Passed && !can_shell_pass(lines) {
            (self.loan, self.input) = (None, InputMode::Streamed);
            self.connection.queue_request("stream");
        }
        self.connection.channel.queue_stdin(lines);
    }

    /// Sends what is queued, as far as that takes no waiting.
    pub(crate) fn send_now(&mut self) {
        self.connection.channel.try_flush();
    }

    /// Waits for the next output of the program, or for its end. This is cancel-safe.
    pub(crate) async fn next_message(&mut self) -> Result<ExecMessage, ConnectionEnd> {
        self.connection.next_message().await
    }

    /// Whether the shell has reported the end of the program, rather than ended itself.
    pub(crate) const fn is_idle(&self) -> bool {
        self.connection.is_idle
    }

    /// Whether [`Self::give_back`] would keep it.
    pub(crate) const fn is_on_loan(&self) -> bool {
        self.loan.is_some()
    }

    /// Keeps the shell for the next program. A session that still runs gets the end of its input,
    /// and so it must be waiting for some.
    pub(crate) fn give_back(self) {
        let (mut connection, Some(loan)) = (self.connection, self.loan) else {
            return;
        };
        if !connection.is_idle {
            connection.queue_request("close");
        }
        if connection.channel.try_flush() {
            loan.end_with(connection);
        }
    }
}

/// Shells differ in what `read` does to control characters and to invalid text.
fn can_shell_pass(lines: &[u8]) -> bool {
    let is_plain = |byte: &u8| !byte.is_ascii_control() || byte.is_ascii_whitespace();
    lines.len() <= MAX_PASSED_BYTES && lines.iter().all(is_plain) && str::from_utf8(lines).is_ok()
}

/// Returns an exec in which the script loader waits, for a script that needs the whole channel. It
/// uses up an idle shell, if there is one.
pub(crate) async fn open_loader(api: &Api, pod: &PodRef) -> Result<DuplexChannel, ExecOpenError> {
    api.ensure_can_exec(pod)?;
    if let Some(mut idle) = api.shells.take_idle(pod)
        && idle.skip_earlier_output().await
    {
        idle.queue_program("last");
        return Ok(idle.channel);
    }
    let channel = ExecChannel::open(api, pod, &SCRIPT_LOADER_ARGV).await?;
    Ok(DuplexChannel::new(channel))
}

/// The exec of a shell. It passes on only the output of the newest program.
struct ShellConnection {
    channel: DuplexChannel,
    key: String,
    stdout: ProgramOutput,
    stderr: ProgramOutput,
    started_count: usize,
    /// Whether the end of the newest program has been passed on.
    is_idle: bool,
}

impl ShellConnection {
    async fn open(api: &Api, pod: &PodRef) -> Result<Self, ExecOpenError> {
        let mut channel =
            DuplexChannel::new(ExecChannel::open(api, pod, &SCRIPT_LOADER_ARGV).await?);
        // The key is random, so that rows and statements cannot contain it.
        let key = format!("shell-{}", random_id());
        let mut script = format!("shell_key={key}\n");
        append_minified(&mut script, include_str!("shell.sh"));
        script.push_str("serve_requests\n--go\n");
        channel.queue_stdin(script.as_bytes());

        Ok(Self {
            channel,
            key,
            stdout: ProgramOutput::default(),
            stderr: ProgramOutput::default(),
            started_count: 0,
            is_idle: true,
        })
    }

    fn queue_program(&mut self, request: &str) {
        self.started_count += 1;
        self.is_idle = false;
        self.queue_request(request);
    }

    fn queue_request(&mut self, request: &str) {
        let line = format!("{} {request}\n", self.key);
        self.channel.queue_stdin(line.as_bytes());
    }

    async fn next_message(&mut self) -> Result<ExecMessage, ConnectionEnd> {
        loop {
            let ended_count = self.stdout.ended_count.min(self.stderr.ended_count);
            if !self.is_idle && ended_count == self.started_count {
                self.is_idle = true;
                let status = ExecFinalStatus::Exited(self.stdout.exit_code);
                return Ok(ExecMessage::FinalStatus(status));
            }

            let (key, program) = (self.key.as_bytes(), self.started_count - 1);
            let (bytes, to_message): (_, fn(Bytes) -> ExecMessage) =
                match self.channel.next_message().await? {
                    ExecMessage::Stdout(bytes) => {
                        (self.stdout.take(&bytes, key, program), ExecMessage::Stdout)
                    }
                    ExecMessage::Stderr(bytes) => {
                        (self.stderr.take(&bytes, key, program), ExecMessage::Stderr)
                    }
                    end @ ExecMessage::FinalStatus(_) => return Ok(end),
                };
            if !bytes.is_empty() {
                return Ok(to_message(bytes.into()));
            }
        }
    }

    /// Waits until all programs have ended. Returns `false` if the shell has ended instead.
    async fn skip_earlier_output(&mut self) -> bool {
        while !self.is_idle {
            match self.next_message().await {
                Ok(ExecMessage::Stdout(_) | ExecMessage::Stderr(_)) => {}
                Ok(ExecMessage::FinalStatus(_)) | Err(_) => break,
            }
        }
        self.is_idle
    }

    /// Whether the end of the exec has arrived, as it does when the container stops.
    fn has_ended(&mut self) -> bool {
        loop {
            let was_idle = self.is_idle;
            match self.next_message().now_or_never() {
                None => return false,
                Some(Ok(ExecMessage::Stdout(_) | ExecMessage::Stderr(_))) => {}
                Some(Ok(ExecMessage::FinalStatus(_))) if !was_idle && self.is_idle => {}
                Some(Ok(ExecMessage::FinalStatus(_)) | Err(_)) => return true,
            }
        }
    }
}

/// Divides one stream of a shell among its programs, at the lines of `report_end`.
#[derive(Default)]
struct ProgramOutput {
    /// The bytes that may be the start of such a line.
    undecided: Vec<u8>,
    ended_count: usize,
    /// That of the program which has ended last.
    exit_code: i32,
}

impl ProgramOutput {
    /// Adds what has arrived, and returns the part that the program with this index has written.
    fn take(&mut self, bytes: &[u8], key: &[u8], program: usize) -> Vec<u8> {
        let mut rest = std::mem::take(&mut self.undecided);
        rest.extend_from_slice(bytes);
        let mut output = Vec::new();
        loop {
            let begins_key = |start: &usize| key.starts_with(&rest[*start..]);
            let start = memchr::memmem::find(&rest, key)
                .or_else(|| (rest.len().saturating_sub(key.len())..rest.len()).find(begins_key))
                .unwrap_or(rest.len());
            if self.ended_count == program {
                output.extend_from_slice(&rest[..start]);
            }
            rest.drain(..start);

            let Some(line_end) = memchr::memchr(b'\n', &rest) else {
                self.undecided = rest;
                return output;
            };
            let code = String::from_utf8_lossy(&rest[key.len()..line_end]);
            self.exit_code = code.trim().parse().unwrap_or(-1);
            self.ended_count += 1;
            rest.drain(..=line_end);
        }
    }
}

#[cfg(test)]
mod tests;
