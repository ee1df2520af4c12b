//! An exec that stays open: for each newline that it receives, it returns a sample. So one pod is checked repeatedly by one exec.

use std::time::Duration;

use tokio::time::timeout;

use crate::model::fact::Why;

use super::channel::{Arrival, ChannelEnd, ExecChannel, why_from_words};
use super::{Api, PodRef};

/// Samples are much smaller. A command that writes more has failed.
const MAX_SAMPLE: usize = 8 << 20;

/// An open exec. Dropping it closes the connection, and so the stdin of the command.
pub struct ExecSession {
    channel: ExecChannel,
    /// The line that ends each sample.
    sentinel: String,
    stdout: Vec<u8>,
    stderr: Vec<u8>,
    /// An earlier sample was not read to its end, so the next output would belong to it.
    out_of_step: bool,
}

/// How much of the output was searched for the last line.
#[derive(Default)]
struct SearchedOutput {
    /// The beginning of the current line.
    line_start: usize,
    /// There is no newline between the beginning and this.
    upto: usize,
}

impl ExecSession {
    /// Starts `argv` in the container, and writes `preamble` to its stdin. Each sample ends with the line `sentinel`.
    ///
    /// # Errors
    /// The exec is refused, or does not respond within `limit`.
    pub async fn open(
        api: &Api,
        pod: &PodRef,
        argv: &[&str],
        preamble: &[u8],
        sentinel: &str,
        limit: Duration,
    ) -> Result<Self, Why> {
        api.fresh_credential().await;
        let opening = async {
            let mut channel = ExecChannel::open(api, pod, argv)
                .await
                .map_err(|refused| refused.why)?;
            channel
                .send(preamble)
                .await
                .map_err(|problem| Why::Failed(format!("the connection broke: {problem}")))?;
            Ok::<_, Why>(channel)
        };
        let channel = timeout(limit, opening)
            .await
            .map_err(|_| Why::TimedOut(limit))??;
        Ok(Self {
            channel,
            sentinel: sentinel.to_owned(),
            stdout: Vec::new(),
            stderr: Vec::new(),
            out_of_step: false,
        })
    }

    /// Requests one sample: the output of the command up to its last line.
    ///
    /// # Errors
    /// There is no sample within `limit`, or the command or the connection has ended. After any error, this exec cannot be used any more.
    pub async fn sample(&mut self, limit: Duration) -> Result<Vec<u8>, Why> {
        if self.out_of_step {
            return Err(Why::Failed("the session has ended".to_owned()));
        }
        // Also if this future is dropped before it has finished.
        self.out_of_step = true;
        let sample = timeout(limit, self.exchange())
            .await
            .map_err(|_| Why::TimedOut(limit))??;
        self.out_of_step = false;
        Ok(sample)
    }

    /// The stderr of the command since the last call.
    pub fn take_stderr(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.stderr)
    }

    async fn exchange(&mut self) -> Result<Vec<u8>, Why> {
        self.channel
            .send(b"\n")
            .await
            .map_err(|problem| self.ended(&format!("the connection broke: {problem}")))?;
        let mut seen = SearchedOutput::default();
        loop {
            if let Some(sample) = self.take_sample(&mut seen) {
                return Ok(sample);
            }
            match self.channel.next().await {
                Ok(Arrival::Stdout(bytes)) => self.stdout.extend_from_slice(&bytes),
                Ok(Arrival::Stderr(bytes)) => self.stderr.extend_from_slice(&bytes),
                Ok(Arrival::Ended(ChannelEnd::Exited(code))) => {
                    return Err(self.ended(&format!("the command ended with exit code {code}")));
                }
                Ok(Arrival::Ended(ChannelEnd::Error { words, .. })) => {
                    return Err(why_from_words(words));
                }
                Err(how) => return Err(self.ended(&how)),
            }
            if self.stdout.len() + self.stderr.len() > MAX_SAMPLE {
                return Err(Why::Failed(format!(
                    "it wrote more than {MAX_SAMPLE} bytes and was stopped"
                )));
            }
        }
    }

    /// Everything before the last line of the next sample, if that line is complete. `seen`: where the search continues.
    fn take_sample(&mut self, seen: &mut SearchedOutput) -> Option<Vec<u8>> {
        while let Some(length) = self.stdout[seen.upto..]
            .iter()
            .position(|byte| *byte == b'\n')
        {
            let line_end = seen.upto + length;
            let is_sentinel = &self.stdout[seen.line_start..line_end] == self.sentinel.as_bytes();
            if is_sentinel {
                let rest = self.stdout.split_off(line_end + 1);
                let mut sample = std::mem::replace(&mut self.stdout, rest);
                sample.truncate(seen.line_start);
                return Some(sample);
            }
            *seen = SearchedOutput {
                line_start: line_end + 1,
                upto: line_end + 1,
            };
        }
        seen.upto = self.stdout.len();
        None
    }

    fn ended(&self, how: &str) -> Why {
        let said = String::from_utf8_lossy(&self.stderr);
        match said.lines().rev().find(|line| !line.trim().is_empty()) {
            Some(line) => Why::Failed(format!("{how}: {line}")),
            None => Why::Failed(how.to_owned()),
        }
    }
}
