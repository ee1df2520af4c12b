//! Feeds a script in a container with input that is produced meanwhile.

use tokio::sync::mpsc;

use crate::model::fact::Why;

use super::channel::{Arrival, ChannelEnd, why_from_words};
use super::transfer::{REPORT_FAILURE, arrival, open, sent, value};
use super::{Api, PodRef};

/// How much of the end of stdout and of stderr is kept.
const TAIL_SIZE: usize = 16 << 10;

#[derive(Debug)]
pub enum ScriptError<E> {
    /// The input could not be produced.
    Input(E),
    /// The script has failed, or the connection to it.
    Failed { stderr: String, why: Why },
}

/// Runs a script with `input` as its stdin, until it prints the line `done`.
///
/// # Errors
/// [`ScriptError`], as soon as it happens.
pub async fn feed<E>(
    api: &Api,
    pod: &PodRef,
    script: &str,
    input: &mut mpsc::Receiver<Result<Vec<u8>, E>>,
    done: &str,
) -> Result<(), ScriptError<E>> {
    let mut stdout = Tail::default();
    let mut stderr = Tail::default();
    let failed = |stderr: &Tail, why| ScriptError::Failed {
        stderr: stderr.whole_lines(),
        why,
    };
    let mut exec = open(api, pod, &format!("{REPORT_FAILURE}\n{script}"))
        .await
        .map_err(|why| failed(&stderr, why))?;

    let mut has_input = true;
    let end = loop {
        let mut arrived = sent(&mut exec).await.map_err(|why| failed(&stderr, why))?;
        if arrived.is_none() {
            tokio::select! {
                next = arrival(exec.next()) => arrived = Some(next.map_err(|why| failed(&stderr, why))?),
                bytes = input.recv(), if has_input => match bytes {
                    Some(bytes) => exec.send(&bytes.map_err(ScriptError::Input)?),
                    None => has_input = false,
                },
            }
        }

        match arrived {
            None => {}
            Some(Arrival::Ended(end)) => break end,
            Some(Arrival::Stdout(bytes)) => {
                stdout.push(&bytes);
                if stdout.whole_lines().lines().last() == Some(done) {
                    exec.end_stdin();
                    let _ = sent(&mut exec).await;
                    return Ok(());
                }
            }
            Some(Arrival::Stderr(bytes)) => {
                stderr.push(&bytes);
                if let Some(code) =
                    value(&stderr.whole_lines(), "exit").and_then(|it| it.parse().ok())
                {
                    break ChannelEnd::Exited(code);
                }
            }
        }
    };

    let why = match end {
        ChannelEnd::Error { words, .. } => why_from_words(words),
        ChannelEnd::Exited(code) => Why::Failed(stderr.cause(code)),
    };
    Err(failed(&stderr, why))
}

#[derive(Default)]
struct Tail(Vec<u8>);

impl Tail {
    fn push(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
        self.0.drain(..self.0.len().saturating_sub(TAIL_SIZE));
    }

    fn whole_lines(&self) -> String {
        let end = memchr::memrchr(b'\n', &self.0).map_or(0, |last| last + 1);
        String::from_utf8_lossy(&self.0[..end]).into_owned()
    }

    /// The last error of the client, or else the last message of the script.
    fn cause(&self, code: i32) -> String {
        let text = self.whole_lines();
        let mut messages = text
            .lines()
            .rev()
            .filter(|line| !matches!(*line, "" | ".") && value(line, "exit").is_none());
        let error = messages.clone().find(|line| line.starts_with("ERROR"));
        error.or_else(|| messages.next()).map_or_else(
            || format!("the script ended with exit code {code}"),
            str::to_owned,
        )
    }
}
