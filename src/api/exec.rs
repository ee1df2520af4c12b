//! Runs one command in one container.

pub(crate) mod channel;
pub mod feed;
pub mod in_pod;
pub mod line_stream;
pub mod pod_log;
pub mod script;
pub mod session;
pub mod transfer;
pub use channel::tunnel::Tunnel;

use std::time::Duration;

use tokio::time::timeout;

use model::fact::Why;

use crate::{Api, PodRef};
use channel::{ConnectionEnd, ExecChannel, ExecFinalStatus, ExecMessage, classify_exec_error};

/// How long to wait for more output after the exit code has arrived. Output can be late because the
/// API server forwards each stream independently.
const LATE_OUTPUT_TIMEOUT: Duration = Duration::from_secs(1);

/// How a command ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExecOutcome {
    Exited {
        code: i32,
        stdout: Vec<u8>,
        stderr: Vec<u8>,
    },
    /// The command has printed its expected last line. [`exec_until_line`] returns this without
    /// waiting for the exit code.
    OutputComplete { stdout: Vec<u8> },
    /// The command did not run.
    NotRun(Why),
    /// The command may have run: check its effect before you repeat it.
    MayHaveRun(Why),
}

/// Runs `argv` in the container with `stdin`, and collects its output.
///
/// If a server supports only `v4.channel.k8s.io`, the command never receives the end of stdin, so
/// it must not wait for it. `limit` covers everything from the connection to the last byte. More
/// than `max_output` bytes (both streams together) result in [`ExecOutcome::MayHaveRun`]. Audit
/// logs contain argv: it must contain no secrets and no SQL.
pub async fn exec_command(
    api: &Api,
    pod: &PodRef,
    argv: &[&str],
    stdin: &[u8],
    limit: Duration,
    max_output: usize,
) -> ExecOutcome {
    exec_with_timeout(api, pod, argv, stdin, None, limit, max_output).await
}

/// Like [`exec_command`], but returns [`ExecOutcome::OutputComplete`] as soon as the output ends
/// with `last_line`. Not waiting for the exit code saves tens of milliseconds.
pub async fn exec_until_line(
    api: &Api,
    pod: &PodRef,
    argv: &[&str],
    stdin: &[u8],
    last_line: &str,
    limit: Duration,
    max_output: usize,
) -> ExecOutcome {
    exec_with_timeout(api, pod, argv, stdin, Some(last_line), limit, max_output).await
}

async fn exec_with_timeout(
    api: &Api,
    pod: &PodRef,
    argv: &[&str],
    stdin: &[u8],
    last_line: Option<&str>,
    limit: Duration,
    max_output: usize,
) -> ExecOutcome {
    api.refresh_credential().await;
    match timeout(
        limit,
        exec_and_collect(api, pod, argv, stdin, last_line, max_output),
    )
    .await
    {
        Ok(end) => end,
        Err(_) => ExecOutcome::MayHaveRun(Why::TimedOut(limit)),
    }
}

/// Why the collection of a command's output has stopped.
enum OutputEnd {
    Complete,
    LimitExceeded,
    ConnectionEnded(ConnectionEnd),
    /// The exec's final status has arrived, and the short wait for output that arrives after it is
    /// over.
    LateOutputTimedOut,
}

async fn exec_and_collect(
    api: &Api,
    pod: &PodRef,
    argv: &[&str],
    stdin: &[u8],
    last_line: Option<&str>,
    max_output: usize,
) -> ExecOutcome {
    let channel = match ExecChannel::open(api, pod, argv).await {
        Ok(channel) => channel,
        Err(error) if error.is_certain_nothing_ran => return ExecOutcome::NotRun(error.why),
        Err(error) => return ExecOutcome::MayHaveRun(error.why),
    };

    let mut stdout = Vec::new();
    let mut stderr = Vec::new();
    let mut final_status = None;
    let status_received = tokio::sync::Notify::new();
    let collecting = channel.send_and_receive(stdin, |exec_message| {
        match exec_message {
            Ok(ExecMessage::Stdout(bytes)) => stdout.extend_from_slice(&bytes),
            Ok(ExecMessage::Stderr(bytes)) => stderr.extend_from_slice(&bytes),
            Ok(ExecMessage::FinalStatus(end)) => {
                final_status = Some(end);
                status_received.notify_one();
            }
            Err(reason) => return Some(OutputEnd::ConnectionEnded(reason)),
        }
        if stdout.len() + stderr.len() > max_output {
            return Some(OutputEnd::LimitExceeded);
        }
        last_line
            .is_some_and(|last_line| ends_with_line(&stdout, last_line))
            .then_some(OutputEnd::Complete)
    });

    let grace = async {
        status_received.notified().await;
        tokio::time::sleep(LATE_OUTPUT_TIMEOUT).await;
    };
    let output_end = tokio::select! {
        output_end = collecting => output_end,
        () = grace => OutputEnd::LateOutputTimedOut,
    };

    match (output_end, final_status) {
        (OutputEnd::LimitExceeded, _) => ExecOutcome::MayHaveRun(Why::Failed(format!(
            "it wrote more than {max_output} bytes and was stopped"
        ))),
        (OutputEnd::Complete, _) => ExecOutcome::OutputComplete { stdout },
        (_, Some(ExecFinalStatus::Exited(code))) => ExecOutcome::Exited {
            code,
            stdout,
            stderr,
        },
        (
            _,
            Some(ExecFinalStatus::Error {
                message,
                is_certain_nothing_ran: true,
            }),
        ) => ExecOutcome::NotRun(classify_exec_error(message)),
        (_, Some(ExecFinalStatus::Error { message, .. })) => {
            ExecOutcome::MayHaveRun(classify_exec_error(message))
        }
        (OutputEnd::ConnectionEnded(reason), None) => {
            ExecOutcome::MayHaveRun(Why::Failed(format!("no exit code arrived: {reason}")))
        }
        (OutputEnd::LateOutputTimedOut, None) => unreachable!("the final status was stored first"),
    }
}

/// Whether the last non-empty line of `output` is `last_line`, and is terminated by a newline.
fn ends_with_line(output: &[u8], last_line: &str) -> bool {
    let Some(before) = output.trim_ascii_end().strip_suffix(last_line.as_bytes()) else {
        return false;
    };
    output.ends_with(b"\n") && (before.is_empty() || before.ends_with(b"\n"))
}
