//! Text that arrives from a container, line by line: its log, or the output of a script.

use std::pin::Pin;

use futures::io::{AsyncBufRead, AsyncBufReadExt as _};
use jiff::Timestamp;
use kube::api::LogParams;

use model::fact::Why;

use super::channel::duplex::DuplexChannel;
use super::channel::{ExecFinalStatus, ExecMessage, classify_exec_error};
use super::pod_log::{missing_log_reason, open_log, printable_text};
use super::script::SCRIPT_LOADER_ARGV;
use super::shell::open_loader;
use crate::{Api, PodRef};

/// The length at which a line is cut. A statement in a log may have a gigabyte.
const MAX_LINE_BYTES: usize = 64 << 10;
const CUT_LINE_SUFFIX: &str = " … (cut at 64 KiB)";

/// The part of a log that is read.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogRange {
    pub since: Option<Timestamp>,
    /// Only so many lines from the end.
    pub tail: Option<u32>,
    /// Whether new lines are read as they are written.
    pub should_follow: bool,
}

/// A stream of lines. No call has a time limit.
pub struct LineStream {
    transport: Transport,
    splitter: LineSplitter,
}

enum Transport {
    Log(Pin<Box<dyn AsyncBufRead + Send>>),
    Script(Box<DuplexChannel>),
}

impl LineStream {
    /// Opens the log of a container's current or previous run. Each line begins with its time.
    pub async fn open_container_log(
        api: &Api,
        pod: &PodRef,
        is_previous: bool,
        range: LogRange,
    ) -> Result<Self, Why> {
        // The request has whole seconds, and would round up.
        let whole_second = |time: Timestamp| Timestamp::from_second(time.as_second()).ok();
        let params = LogParams {
            container: Some(pod.container.clone()),
            previous: is_previous,
            follow: range.should_follow,
            since_time: range.since.and_then(whole_second),
            tail_lines: range.tail.map(i64::from),
            timestamps: true,
            ..LogParams::default()
        };

        let opened = open_log(api, pod, &params).await;
        let body = opened.map_err(|error| match (error.code, &error.server_message) {
            // The container has not started, or its pod has just been deleted.
            (Some(400 | 404), Some(message)) => Why::NotRunning(message.clone()),
            (Some(500), Some(message)) => classify_exec_error(message.clone()),
            _ => error.into(),
        })?;
        Ok(Self::new(Transport::Log(Box::pin(body))))
    }

    /// Starts a shell in a container, which runs the script of [`Self::send_script`].
    pub async fn open_shell(api: &Api, pod: &PodRef) -> Result<Self, Why> {
        let channel = open_loader(api, pod).await.map_err(|error| error.why)?;
        Ok(Self::new(Transport::Script(Box::new(channel))))
    }

    /// Queues a script for the shell. The shell then waits for another one, and exits when the
    /// stream is dropped. So no output is lost by an early exit (kubernetes#124571).
    pub fn send_script(&mut self, script: &str) {
        if let Transport::Script(channel) = &mut self.transport {
            let [_, _, loader] = SCRIPT_LOADER_ARGV;
            channel.queue_stdin(format!("{script}\n{loader}\n--go\n").as_bytes());
        }
    }

    fn new(transport: Transport) -> Self {
        Self {
            transport,
            splitter: LineSplitter::default(),
        }
    }

    /// Waits for at least one more line. `None` at the end of a container's log. This is
    /// cancel-safe.
    pub async fn next_lines(&mut self) -> Result<Option<Vec<String>>, Why> {
        loop {
            let lines = match &mut self.transport {
                Transport::Log(body) => {
                    let bytes = body.fill_buf().await.map_err(|problem| {
                        Why::Failed(format!("the connection broke: {problem}"))
                    })?;
                    let length = bytes.len();
                    if length == 0 {
                        return self.splitter.finish();
                    }
                    let lines = self.splitter.split(bytes);
                    body.consume_unpin(length);
                    lines
                }
                Transport::Script(channel) => match channel.next_message().await {
                    Ok(ExecMessage::Stdout(bytes)) => self.splitter.split(&bytes),
                    Ok(ExecMessage::Stderr(_)) => continue,
                    Ok(ExecMessage::FinalStatus(end)) => return Err(early_end_reason(end)),
                    Err(end) => return Err(Why::Failed(end.to_string())),
                },
            };
            if !lines.is_empty() {
                return Ok(Some(lines));
            }
        }
    }
}

fn early_end_reason(end: ExecFinalStatus) -> Why {
    match end {
        ExecFinalStatus::Exited(code) => Why::Failed(format!(
            "the shell in the container exited with code {code}"
        )),
        ExecFinalStatus::Error { message, .. } => classify_exec_error(message),
    }
}

/// Splits bytes into printable lines of a limited length.
#[derive(Default)]
struct LineSplitter {
    /// The start of a line whose end has not arrived; one byte more than the limit if it is cut.
    partial: Vec<u8>,
}

impl LineSplitter {
    fn split(&mut self, bytes: &[u8]) -> Vec<String> {
        let mut lines = Vec::new();
        let mut start = 0;
        for end in memchr::memchr_iter(b'\n', bytes) {
            self.append(&bytes[start..end]);
            lines.push(self.take_line());
            start = end + 1;
        }
        self.append(&bytes[start..]);
        lines
    }

    fn append(&mut self, bytes: &[u8]) {
        let room = MAX_LINE_BYTES + 1 - self.partial.len();
        self.partial
            .extend_from_slice(&bytes[..bytes.len().min(room)]);
    }

    fn take_line(&mut self) -> String {
        let bytes = &self.partial[..self.partial.len().min(MAX_LINE_BYTES)];
        let text = String::from_utf8_lossy(bytes.strip_suffix(b"\r").unwrap_or(bytes));
        // Without an early exit, the compiler checks many bytes at once.
        let is_plain = (text.bytes()).fold(true, |all, byte| all & matches!(byte, b' '..=b'~'));
        let mut line = if is_plain {
            text.into_owned()
        } else {
            printable_text(&text, '\t')
        };

        if self.partial.len() > MAX_LINE_BYTES {
            line.push_str(CUT_LINE_SUFFIX);
        }
        self.partial.clear();
        line
    }

    /// Returns the last line of a container's log, if that has no line end.
    fn finish(&mut self) -> Result<Option<Vec<String>>, Why> {
        if self.partial.is_empty() {
            return Ok(None);
        }
        let line = self.take_line();
        missing_log_reason(&line).map_or(Ok(Some(vec![line])), Err)
    }
}

#[cfg(test)]
mod tests;
