//! Streams input to a script in a container while that input is being produced.

use tokio::sync::mpsc;

use super::channel::{ExecFinalStatus, ExecMessage};
use super::transfer::{
    PRINT_EXIT_CODE_TRAP, TransferError, find_reported_value, flush_or_receive, start_script,
    with_idle_timeout,
};
use crate::{Api, PodRef};

/// How many bytes are kept from the end of a script's stdout, and from the end of its stderr.
const OUTPUT_TAIL_BYTES: usize = 16 << 10;

/// Why a script did not process all of its input.
#[derive(Debug)]
pub enum ScriptInputError<E> {
    /// The input could not be produced.
    InputUnavailable(E),
    /// The script failed, or the connection to it broke.
    ScriptFailed {
        stderr: String,
        cause: TransferError,
    },
}

/// Runs a script with `input` as its stdin, until it prints `done_line`. Returns at the first
/// error.
pub async fn run_script_with_input<E>(
    api: &Api,
    pod: &PodRef,
    script: &str,
    input: &mut mpsc::Receiver<Result<Vec<u8>, E>>,
    done_line: &str,
) -> Result<(), ScriptInputError<E>> {
    let mut stdout = OutputTail::default();
    let mut stderr = OutputTail::default();
    let to_error = |stderr: &OutputTail, cause| ScriptInputError::ScriptFailed {
        stderr: stderr.complete_lines(),
        cause,
    };
    let mut exec = start_script(api, pod, &format!("{PRINT_EXIT_CODE_TRAP}\n{script}"))
        .await
        .map_err(|cause| to_error(&stderr, cause))?;

    let mut has_input = true;
    let end = loop {
        let mut received = flush_or_receive(&mut exec)
            .await
            .map_err(|cause| to_error(&stderr, cause))?;
        if received.is_none() {
            tokio::select! {
                next = with_idle_timeout(exec.next_message()) => received = Some(next.map_err(|cause| to_error(&stderr, cause))?),
                bytes = input.recv(), if has_input => match bytes {
                    Some(bytes) => exec.queue_stdin(&bytes.map_err(ScriptInputError::InputUnavailable)?),
                    None => has_input = false,
                },
            }
        }

        match received {
            None => {}
            Some(ExecMessage::FinalStatus(end)) => break end,
            Some(ExecMessage::Stdout(bytes)) => {
                stdout.push(&bytes);
                if stdout.complete_lines().lines().last() == Some(done_line) {
                    exec.close_stdin();
                    let _ = flush_or_receive(&mut exec).await;
                    return Ok(());
                }
            }
            Some(ExecMessage::Stderr(bytes)) => {
                stderr.push(&bytes);
                if let Some(code) = find_reported_value(&stderr.complete_lines(), "exit")
                    .and_then(|it| it.parse().ok())
                {
                    break ExecFinalStatus::Exited(code);
                }
            }
        }
    };

    let cause = match end {
        ExecFinalStatus::Error {
            message,
            is_certain_nothing_ran,
        } => TransferError::from_exec_message(message, is_certain_nothing_ran),
        ExecFinalStatus::Exited(code) => stderr.failure_reason(code),
    };
    Err(to_error(&stderr, cause))
}

#[derive(Default)]
struct OutputTail(Vec<u8>);

impl OutputTail {
    fn push(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
        self.0
            .drain(..self.0.len().saturating_sub(OUTPUT_TAIL_BYTES));
    }

    fn complete_lines(&self) -> String {
        let end = memchr::memrchr(b'\n', &self.0).map_or(0, |last| last + 1);
        String::from_utf8_lossy(&self.0[..end]).into_owned()
    }

    /// Returns why a script failed: the last `ERROR` line of the `mariadb` client, or else the last
    /// line that the script printed.
    fn failure_reason(&self, code: i32) -> TransferError {
        let text = self.complete_lines();
        let mut messages = text.lines().rev().filter(|line| {
            !matches!(*line, "" | ".") && find_reported_value(line, "exit").is_none()
        });
        let error = messages.clone().find(|line| line.starts_with("ERROR"));
        match error.or_else(|| messages.next()) {
            Some(line) => TransferError::ScriptFailed {
                stderr_tail: line.to_owned(),
                reported_cause: None,
            },
            None => TransferError::ScriptFailedSilently { code },
        }
    }
}
