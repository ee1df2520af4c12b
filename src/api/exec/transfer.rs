//! Transfers a file by exec, from a container or into it.
//!
//! An exec can lose the end of its output and still report exit code 0 (kubernetes#124571). So the
//! script waits until this side confirms that everything has arrived, by the number of bytes that
//! the script reports.

use std::io::{self, Read};
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use tokio::time::timeout;

use model::fact::Why;
use sql::quote::to_hex;

use super::channel::duplex::DuplexChannel;
use super::channel::{ConnectionEnd, ExecFinalStatus, ExecMessage};
use super::shell::open_loader;
use crate::{Api, PodRef};

pub mod chunks;
mod error;

pub use error::{FileTransferError, TransferError};

/// The prefix of the lines in which a script reports values to this program.
const SCRIPT_REPORT_LINE_PREFIX: &str = "kubectl-mariadb: ";
/// How long a transfer may go without any output. The scripts print a dot every 5 s to show that
/// they are alive.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
const READ_BUFFER_BYTES: usize = 256 << 10;
/// How much of a script's stderr is kept; the rest is discarded.
const MAX_STDERR_BYTES: usize = 1 << 20;
/// How many of the last lines of stderr an error message contains.
const STDERR_LINES_IN_ERROR: usize = 3;

/// The size and checksum of a file that was received completely.
#[derive(Debug, PartialEq, Eq)]
pub struct ReceivedFile {
    pub size: u64,
    pub sha256: String,
    /// What the script printed on stderr.
    pub stderr: String,
}

/// Runs a script whose stdout is a file, and passes the file to `on_data` in pieces. After an
/// error, only a part has been passed on.
pub async fn receive_file(
    api: &Api,
    pod: &PodRef,
    script: &str,
    mut on_data: impl AsyncFnMut(&[u8]) -> io::Result<()>,
) -> Result<ReceivedFile, FileTransferError> {
    let mut exec = start_script(api, pod, script).await?;
    let mut digest = Sha256::new();
    let mut size = 0_u64;
    let mut last_data_at = std::time::Instant::now();
    let mut stderr = ScriptStderr::default();

    loop {
        match with_idle_timeout(exec.next_message()).await? {
            ExecMessage::Stdout(bytes) => {
                digest.update(&bytes);
                size += bytes.len() as u64;
                on_data(&bytes).await.map_err(FileTransferError::Local)?;
                last_data_at = std::time::Instant::now();
            }
            ExecMessage::Stderr(_) if size > 0 && last_data_at.elapsed() > api.stall_timeout() => {
                let minutes = api.stall_timeout().as_secs() / 60;
                let why = format!("{} has sent no data for {minutes} minutes", pod.name);
                return Err(TransferError::MayHaveRun(Why::Failed(why)).into());
            }
            ExecMessage::Stderr(bytes) => stderr.push(&bytes),
            ExecMessage::FinalStatus(_) if stderr.reported_value("sent").is_some() => {
                return Err(TransferError::Truncated.into());
            }
            ExecMessage::FinalStatus(end) => return Err(stderr.failure_reason(end).into()),
        }

        stderr.ensure_no_exit_reported()?;
        if stderr
            .reported_value("sent")
            .and_then(|sent| sent.parse().ok())
            == Some(size)
        {
            exec.queue_stdin(b"received\n");
            exec.close_stdin();
            while let Ok(Some(ExecMessage::Stdout(_) | ExecMessage::Stderr(_))) =
                flush_or_receive(&mut exec).await
            {}
            return Ok(ReceivedFile {
                size,
                sha256: to_hex(&digest.finalize()),
                stderr: stderr.0,
            });
        }
    }
}

/// Runs a script that reads `file` from stdin, and prints `done_line` on stdout when it has
/// processed everything. After an error, it is unknown how much was processed.
pub async fn send_file(
    api: &Api,
    pod: &PodRef,
    script: &str,
    file: &mut dyn Read,
    done_line: &str,
) -> Result<(), FileTransferError> {
    let mut exec = start_script(api, pod, &format!("{PRINT_EXIT_CODE_TRAP}\n{script}")).await?;
    let mut buffer = vec![0; READ_BUFFER_BYTES];
    let mut stderr = ScriptStderr::default();
    let mut stdout = String::new();
    let mut is_sent = false;

    loop {
        let received = if is_sent {
            Some(with_idle_timeout(exec.next_message()).await?)
        } else {
            flush_or_receive(&mut exec).await?
        };
        match received {
            None => match file.read(&mut buffer).map_err(FileTransferError::Local)? {
                0 => {
                    exec.close_stdin();
                    is_sent = true;
                }
                length => exec.queue_stdin(&buffer[..length]),
            },
            Some(ExecMessage::Stdout(bytes)) => stdout.push_str(&String::from_utf8_lossy(&bytes)),
            Some(ExecMessage::Stderr(bytes)) => stderr.push(&bytes),
            Some(ExecMessage::FinalStatus(end)) => return Err(stderr.failure_reason(end).into()),
        }

        stderr.ensure_no_exit_reported()?;
        if stdout.lines().any(|line| line == done_line) && stdout.ends_with('\n') {
            return Ok(());
        }
    }
}

/// A shell trap that makes a failing script print its exit code. It is needed because the exec does
/// not report the end of a script that leaves input unread.
pub(super) const PRINT_EXIT_CODE_TRAP: &str =
    r#"trap 'code=$?; [ $code = 0 ] || echo "kubectl-mariadb: exit $code" >&2' EXIT"#;

pub(super) async fn start_script(
    api: &Api,
    pod: &PodRef,
    script: &str,
) -> Result<DuplexChannel, TransferError> {
    api.refresh_credential().await;
    let mut exec = match open_loader(api, pod).await {
        Ok(exec) => exec,
        Err(error) if error.is_certain_nothing_ran => return Err(TransferError::NotRun(error.why)),
        Err(error) => return Err(TransferError::MayHaveRun(error.why)),
    };
    exec.queue_stdin(script.as_bytes());
    Ok(exec)
}

pub(super) async fn with_idle_timeout<T>(
    next: impl Future<Output = Result<T, ConnectionEnd>>,
) -> Result<T, TransferError> {
    match timeout(IDLE_TIMEOUT, next).await {
        Ok(received) => Ok(received?),
        Err(_) => Err(TransferError::MayHaveRun(Why::TimedOut(IDLE_TIMEOUT))),
    }
}

/// Sends the queued input, within the idle timeout. Returns `None` when all of it is sent, or a
/// message from the script if one arrives first.
pub(super) async fn flush_or_receive(
    exec: &mut DuplexChannel,
) -> Result<Option<ExecMessage>, TransferError> {
    with_idle_timeout(exec.flush_or_receive()).await
}

/// The stderr of a script.
#[derive(Default)]
struct ScriptStderr(String);

impl ScriptStderr {
    fn push(&mut self, bytes: &[u8]) {
        if self.0.len() < MAX_STDERR_BYTES {
            self.0.push_str(&String::from_utf8_lossy(bytes));
        }
    }

    /// Returns `VALUE` from the line `kubectl-mariadb: NAME VALUE`, if that line has arrived
    /// completely.
    fn reported_value(&self, name: &str) -> Option<&str> {
        find_reported_value(self.0.get(..=self.0.rfind('\n')?)?, name)
    }

    fn ensure_no_exit_reported(&self) -> Result<(), TransferError> {
        match self
            .reported_value("exit")
            .and_then(|code| code.parse().ok())
        {
            Some(code) => Err(self.failure_reason(ExecFinalStatus::Exited(code))),
            None => Ok(()),
        }
    }

    fn failure_reason(&self, end: ExecFinalStatus) -> TransferError {
        let code = match end {
            ExecFinalStatus::Exited(code) => code,
            ExecFinalStatus::Error {
                message,
                is_certain_nothing_ran,
            } => return TransferError::from_exec_message(message, is_certain_nothing_ran),
        };

        let lines: Vec<&str> = self
            .0
            .lines()
            .map(str::trim)
            .filter(|line| {
                let is_reported = |name| find_reported_value(line, name).is_some();
                !matches!(*line, "" | ".")
                    && !["exit", "cause", "position", "log"]
                        .into_iter()
                        .any(is_reported)
            })
            .collect();
        if lines.is_empty() {
            return TransferError::ScriptFailedSilently { code };
        }

        TransferError::ScriptFailed {
            stderr_tail: lines[lines.len().saturating_sub(STDERR_LINES_IN_ERROR)..]
                .join("; ")
                .replace(char::is_control, " ")
                .trim()
                .to_owned(),
            reported_cause: find_reported_cause(&self.0).map(str::to_owned),
        }
    }
}

/// Finds the line `kubectl-mariadb: cause NAME`, with which a failing script names a cause that its
/// caller handles. The line is not shown to the user.
#[must_use]
pub(crate) fn find_reported_cause(stderr: &str) -> Option<&str> {
    find_reported_value(stderr, "cause")
}

/// Finds the value in a line `kubectl-mariadb: NAME VALUE` of a script's stderr.
#[must_use]
pub fn find_reported_value<'a>(stderr: &'a str, name: &str) -> Option<&'a str> {
    stderr.lines().find_map(|line| {
        line.strip_prefix(SCRIPT_REPORT_LINE_PREFIX)?
            .strip_prefix(name)?
            .strip_prefix(' ')
    })
}

/// Reads a file to its end, and returns its size and SHA-256 checksum.
pub fn size_and_sha256(file: &mut dyn Read) -> io::Result<(u64, String)> {
    let mut digest = Sha256::new();
    let mut size = 0;
    let mut buffer = vec![0; READ_BUFFER_BYTES];
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok((size, to_hex(&digest.finalize()))),
            length => {
                digest.update(&buffer[..length]);
                size += length as u64;
            }
        }
    }
}

#[cfg(test)]
mod tests;
