//! Runs one command in one container.

pub(crate) mod channel;
pub mod feed;
pub mod in_pod;
pub mod line_stream;
pub mod pod_log;
pub mod script;
pub mod session;
pub(crate) mod shell;
pub mod transfer;
pub use channel::tunnel::Tunnel;
pub use shell::pool::{ContainerRun, ShellPool};

use std::time::{Duration, Instant};

use tokio::time::{timeout, timeout_at};

use model::fact::Why;

use crate::{Api, PodRef};
use channel::duplex::DuplexChannel;
use channel::{
    ConnectionEnd, ExecChannel, ExecFinalStatus, ExecMessage, ExecOpenError, classify_exec_error,
};
use shell::Shell;

/// How long to wait for more output after the exit code has arrived. Output can be late because the
/// API server forwards each stream independently.
const LATE_OUTPUT_TIMEOUT: Duration = Duration::from_secs(1);

/// How long the end of a script is awaited after its last line, so that its shell can be kept.
const SCRIPT_END_TIMEOUT: Duration = Duration::from_millis(100);

/// How a command ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExecOutcome {
    Exited {
        code: i32,
        stdout: Vec<u8>,
        stderr: Vec<u8>,
    },
    /// The command has printed its expected last line. [`ScriptRun::run`] returns this
    /// whatever its exit code is.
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
    let running = async {
        let mut channel = match ExecChannel::open(api, pod, argv).await {
            Ok(channel) => DuplexChannel::new(channel),
            Err(error) => return error.into(),
        };
        channel.queue_stdin(stdin);
        channel.close_stdin();

        let mut output = CollectedOutput::default();
        loop {
            let message = output.with_late_timeout(channel.next_message()).await;
            if let Some(outcome) = output.add(message, max_output) {
                return outcome;
            }
        }
    };
    with_time_limit(api, limit, running).await
}

/// A script that a shell of the container runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScriptRun {
    /// What follows a line `--go` is its input.
    pub script: String,
    /// The line with which the script confirms that it has completed.
    pub last_line: &'static str,
    /// From the connection to the last byte.
    pub limit: Duration,
    /// For both streams together. More results in [`ExecOutcome::MayHaveRun`].
    pub max_output: usize,
}

impl ScriptRun {
    /// Runs the script once, also if its shell breaks.
    pub async fn run(&self, api: &Api, pod: &PodRef) -> ExecOutcome {
        self.run_timed(api, pod, false).await
    }

    /// For a script that changes nothing: if a kept shell has broken, a new one runs it again.
    pub async fn read(&self, api: &Api, pod: &PodRef) -> ExecOutcome {
        self.run_timed(api, pod, true).await
    }

    async fn run_timed(&self, api: &Api, pod: &PodRef, may_repeat: bool) -> ExecOutcome {
        let started_at = Instant::now();
        let outcome =
            with_time_limit(api, self.limit, self.run_in_shell(api, pod, may_repeat)).await;
        if matches!(outcome, ExecOutcome::MayHaveRun(_)) {
            api.shells.close_idle(pod);
        }
        api.log.log_work_in_pod("script", pod, started_at);
        outcome
    }

    async fn run_in_shell(&self, api: &Api, pod: &PodRef, mut may_repeat: bool) -> ExecOutcome {
        loop {
            let mut shell = match Shell::borrow(api, pod).await {
                Ok(shell) => shell,
                Err(error) => return error.into(),
            };
            shell.start_script(&self.script);
            let (outcome, has_shell_ended) = self.collect_output(&mut shell).await;

            if has_shell_ended {
                api.shells.close_idle(pod);
                if std::mem::take(&mut may_repeat) && shell.is_reused {
                    continue;
                }
            }
            // A script that has failed may have left processes, or a part of its text unread.
            if shell.is_idle() && matches!(outcome, ExecOutcome::OutputComplete { .. }) {
                shell.give_back();
            }
            return outcome;
        }
    }

    /// Also returns whether the shell has ended before the script.
    async fn collect_output(&self, shell: &mut Shell) -> (ExecOutcome, bool) {
        let mut output = CollectedOutput::default();
        while !ends_with_line(&output.stdout, self.last_line) {
            let message = output.with_late_timeout(shell.next_message()).await;
            let has_exec_ended = message.is_err();
            match output.add(message, self.max_output) {
                Some(ExecOutcome::Exited { code: 0, .. }) => {
                    let why = Why::Failed("the shell in the container has ended".to_owned());
                    return (ExecOutcome::MayHaveRun(why), true);
                }
                Some(outcome) => return (outcome, has_exec_ended),
                None => {}
            }
            if shell.is_idle() {
                return (output.into_outcome(&ConnectionEnd::EndOfStream), false);
            }
        }

        if shell.is_on_loan() {
            let ending = async {
                while let Ok(ExecMessage::Stdout(_) | ExecMessage::Stderr(_)) =
                    shell.next_message().await
                {}
            };
            timeout(SCRIPT_END_TIMEOUT, ending).await.ok();
        }
        let stdout = output.stdout;
        (ExecOutcome::OutputComplete { stdout }, false)
    }
}

async fn with_time_limit(
    api: &Api,
    limit: Duration,
    running: impl Future<Output = ExecOutcome>,
) -> ExecOutcome {
    api.refresh_credential().await;
    let outcome = timeout(limit, running).await;
    outcome.unwrap_or(ExecOutcome::MayHaveRun(Why::TimedOut(limit)))
}

impl From<ExecOpenError> for ExecOutcome {
    fn from(error: ExecOpenError) -> Self {
        if error.is_certain_nothing_ran {
            Self::NotRun(error.why)
        } else {
            Self::MayHaveRun(error.why)
        }
    }
}

#[derive(Default)]
struct CollectedOutput {
    stdout: Vec<u8>,
    stderr: Vec<u8>,
    /// With the time until which more output is awaited.
    final_status: Option<(ExecFinalStatus, tokio::time::Instant)>,
}

impl CollectedOutput {
    async fn with_late_timeout(
        &self,
        next: impl Future<Output = Result<ExecMessage, ConnectionEnd>>,
    ) -> Result<ExecMessage, ConnectionEnd> {
        match self.final_status {
            Some((_, deadline)) => timeout_at(deadline, next)
                .await
                .unwrap_or(Err(ConnectionEnd::EndOfStream)),
            None => next.await,
        }
    }

    /// Returns the outcome if the connection has ended, or the output is too long.
    fn add(
        &mut self,
        message: Result<ExecMessage, ConnectionEnd>,
        max_output: usize,
    ) -> Option<ExecOutcome> {
        match message {
            Ok(ExecMessage::Stdout(bytes)) => self.stdout.extend_from_slice(&bytes),
            Ok(ExecMessage::Stderr(bytes)) => self.stderr.extend_from_slice(&bytes),
            Ok(ExecMessage::FinalStatus(status)) => {
                let deadline = tokio::time::Instant::now() + LATE_OUTPUT_TIMEOUT;
                self.final_status = Some((status, deadline));
            }
            Err(end) => return Some(std::mem::take(self).into_outcome(&end)),
        }
        (self.stdout.len() + self.stderr.len() > max_output).then(|| {
            ExecOutcome::MayHaveRun(Why::Failed(format!(
                "it wrote more than {max_output} bytes and was stopped"
            )))
        })
    }

    fn into_outcome(self, end: &ConnectionEnd) -> ExecOutcome {
        let Some((status, _)) = self.final_status else {
            return ExecOutcome::MayHaveRun(Why::Failed(format!("no exit code arrived: {end}")));
        };
        match status {
            ExecFinalStatus::Exited(code) => ExecOutcome::Exited {
                code,
                stdout: self.stdout,
                stderr: self.stderr,
            },
            ExecFinalStatus::Error {
                message,
                is_certain_nothing_ran,
            } => ExecOpenError {
                why: classify_exec_error(message),
                is_certain_nothing_ran,
            }
            .into(),
        }
    }
}

/// Whether the last non-empty line of `output` is `last_line`, and is terminated by a newline.
fn ends_with_line(output: &[u8], last_line: &str) -> bool {
    let Some(before) = output.trim_ascii_end().strip_suffix(last_line.as_bytes()) else {
        return false;
    };
    output.ends_with(b"\n") && (before.is_empty() || before.ends_with(b"\n"))
}
