//! Transfers a file by exec, from a container or into it.
//!
//! An exec can lose the end of its output and still report exit code 0 (kubernetes#124571). So the script waits until this side confirms
//! that everything has arrived, by the number of bytes that the script reports.

use std::fmt::Write as _;
use std::io::{self, Read};
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use tokio::time::timeout;

use crate::model::fact::Why;

use super::channel::duplex::Duplex;
use super::channel::{Arrival, ChannelEnd, ExecChannel, why_from_words};
use super::script::LOADER;
use super::{Api, PodRef};

pub mod chunks;

/// The beginning of every line that a script prints for this program.
const SAYS: &str = "kubectl-mariadb: ";
/// The scripts print a dot every 15 s.
const SILENCE: Duration = Duration::from_secs(60);
/// The size of one read.
const PIECE: usize = 256 << 10;
/// The rest of stderr is discarded.
const MAX_SAID: usize = 1 << 20;
/// How many of the last lines of stderr an error message contains.
const LINES: usize = 3;

/// A complete file.
#[derive(Debug, PartialEq, Eq)]
pub struct Received {
    pub size: u64,
    pub sha256: String,
    /// What the script printed on stderr.
    pub said: String,
}

/// Why a transfer has failed.
#[derive(Debug)]
pub enum Cut {
    /// The local file.
    Local(io::Error),
    Remote(Why),
}

impl Cut {
    /// `local`: describes the error of the local file.
    pub fn why(self, local: impl FnOnce(io::Error) -> Why) -> Why {
        match self {
            Self::Local(problem) => local(problem),
            Self::Remote(why) => why,
        }
    }
}

impl From<Why> for Cut {
    fn from(why: Why) -> Self {
        Self::Remote(why)
    }
}

/// Runs a script whose stdout is the file, and passes it to `take` in pieces.
///
/// # Errors
/// [`Cut`]. Then only a part of the file was passed on.
pub async fn receive(
    api: &Api,
    pod: &PodRef,
    script: &str,
    mut take: impl AsyncFnMut(&[u8]) -> io::Result<()>,
) -> Result<Received, Cut> {
    let mut exec = open(api, pod, script).await?;
    let (mut digest, mut size, mut said) = (Sha256::new(), 0_u64, ScriptStderr::default());
    loop {
        match arrival(exec.next()).await? {
            Arrival::Stdout(bytes) => {
                digest.update(&bytes);
                size += bytes.len() as u64;
                take(&bytes).await.map_err(Cut::Local)?;
            }
            Arrival::Stderr(bytes) => said.push(&bytes),
            Arrival::Ended(_) if said.value("sent").is_some() => {
                let why = "the end of the file was lost on the way from the container: run the command again";
                return Err(Why::Failed(why.to_owned()).into());
            }
            Arrival::Ended(end) => return Err(said.why(end).into()),
        }
        if said.value("sent").and_then(|sent| sent.parse().ok()) == Some(size) {
            exec.send(b"received\n");
            exec.end_stdin();
            while let Ok(Some(Arrival::Stdout(_) | Arrival::Stderr(_))) = sent(&mut exec).await {}
            return Ok(Received {
                size,
                sha256: hex(&digest.finalize()),
                said: said.0,
            });
        }
    }
}

/// Runs a script that reads `file` from stdin, and prints a last line `done` on stdout when it has processed everything.
///
/// # Errors
/// [`Cut`]. How much was processed is unknown then.
pub async fn send(
    api: &Api,
    pod: &PodRef,
    script: &str,
    file: &mut dyn Read,
    done: &str,
) -> Result<(), Cut> {
    let mut exec = open(api, pod, &format!("{REPORT_FAILURE}\n{script}")).await?;
    let (mut piece, mut said, mut printed) =
        (vec![0; PIECE], ScriptStderr::default(), String::new());
    let mut is_sent = false;
    loop {
        let arrived = if is_sent {
            Some(arrival(exec.next()).await?)
        } else {
            sent(&mut exec).await?
        };
        match arrived {
            None => match file.read(&mut piece).map_err(Cut::Local)? {
                0 => {
                    exec.end_stdin();
                    is_sent = true;
                }
                length => exec.send(&piece[..length]),
            },
            Some(Arrival::Stdout(bytes)) => printed.push_str(&String::from_utf8_lossy(&bytes)),
            Some(Arrival::Stderr(bytes)) => said.push(&bytes),
            Some(Arrival::Ended(end)) => return Err(said.why(end).into()),
        }
        if let Some(code) = said.value("exit").and_then(|code| code.parse().ok()) {
            return Err(said.why(ChannelEnd::Exited(code)).into());
        }
        if printed.lines().any(|line| line == done) && printed.ends_with('\n') {
            return Ok(());
        }
    }
}

/// Makes a script print its exit code if it fails. The exec itself does not report the end of a
/// script that has left input unread.
pub(super) const REPORT_FAILURE: &str =
    r#"trap 'code=$?; [ $code = 0 ] || echo "kubectl-mariadb: exit $code" >&2' EXIT"#;

pub(super) async fn open(api: &Api, pod: &PodRef, script: &str) -> Result<Duplex, Why> {
    api.fresh_credential().await;
    let mut exec = Duplex::new(
        ExecChannel::open(api, pod, &LOADER)
            .await
            .map_err(|refused| refused.why)?,
    );
    exec.send(script.as_bytes());
    Ok(exec)
}

pub(super) async fn arrival(
    next: impl Future<Output = Result<Arrival, String>>,
) -> Result<Arrival, Why> {
    timeout(SILENCE, next)
        .await
        .map_err(|_| Why::TimedOut(SILENCE))?
        .map_err(Why::Failed)
}

/// `None`: everything so far was sent.
pub(super) async fn sent(exec: &mut Duplex) -> Result<Option<Arrival>, Why> {
    timeout(SILENCE, exec.sent())
        .await
        .map_err(|_| Why::TimedOut(SILENCE))?
        .map_err(Why::Failed)
}

/// The stderr of a script.
#[derive(Default)]
struct ScriptStderr(String);

impl ScriptStderr {
    fn push(&mut self, bytes: &[u8]) {
        if self.0.len() < MAX_SAID {
            self.0.push_str(&String::from_utf8_lossy(bytes));
        }
    }

    /// The value of a whole line `kubectl-mariadb: NAME VALUE`.
    fn value(&self, name: &str) -> Option<&str> {
        value(self.0.get(..=self.0.rfind('\n')?)?, name)
    }

    fn why(&self, end: ChannelEnd) -> Why {
        let code = match end {
            ChannelEnd::Exited(code) => code,
            ChannelEnd::Error { words, .. } => return why_from_words(words),
        };
        let lines: Vec<&str> = self
            .0
            .lines()
            .map(str::trim)
            .filter(|line| !matches!(*line, "" | ".") && value(line, "exit").is_none())
            .collect();
        let last = lines[lines.len().saturating_sub(LINES)..].join("; ");
        Why::Failed(if last.is_empty() {
            format!("the script ended with exit code {code}")
        } else {
            last
        })
    }
}

/// The value in a line `kubectl-mariadb: NAME VALUE` of a script.
#[must_use]
pub fn value<'a>(said: &'a str, name: &str) -> Option<&'a str> {
    said.lines().find_map(|line| {
        line.strip_prefix(SAYS)?
            .strip_prefix(name)?
            .strip_prefix(' ')
    })
}

/// The checksum of a whole file, and its size.
///
/// # Errors
/// It cannot be read.
pub fn checksum(file: &mut dyn Read) -> io::Result<(u64, String)> {
    let (mut digest, mut size, mut piece) = (Sha256::new(), 0, vec![0; PIECE]);
    loop {
        match file.read(&mut piece)? {
            0 => return Ok((size, hex(&digest.finalize()))),
            length => {
                digest.update(&piece[..length]);
                size += length as u64;
            }
        }
    }
}

/// Bytes as hexadecimal digits.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_counts_when_its_line_is_whole() {
        let mut said = ScriptStderr::default();
        said.push(b".\nkubectl-mariadb: sent 12");
        assert_eq!(said.value("sent"), None);
        said.push(b"34\n");
        assert_eq!(said.value("sent"), Some("1234"));
        assert_eq!(
            said.why(ChannelEnd::Exited(3)),
            Why::Failed("kubectl-mariadb: sent 1234".to_owned())
        );
    }

    #[test]
    fn the_checksum_is_that_of_sha256sum() {
        let empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
        assert_eq!(checksum(&mut &b""[..]).unwrap(), (0, empty.to_owned()));
    }
}
