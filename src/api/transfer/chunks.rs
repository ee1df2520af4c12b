//! A stream of unknown length between this program and a script, with flat memory.
//!
//! A script receives it as lines `chunk LENGTH`, each followed by that many bytes, and a last line
//! `end SIZE SHA256`. A stream without that line is incomplete.

use std::io;

use sha2::{Digest as _, Sha256};
use tokio::sync::mpsc;

use crate::api::channel::duplex::Duplex;
use crate::api::channel::{Arrival, ChannelEnd};
use crate::api::{Api, PodRef};
use crate::model::fact::Why;

use super::{REPORT_FAILURE, ScriptStderr, arrival, hex, open, sent};

/// The receiving script starts one process for each chunk.
const CHUNK_SIZE: usize = 2 << 20;

const READER_GONE: &str = "the receiver ended before all data was sent";
const INCOMPLETE: &str = "the data is incomplete";

enum Frame {
    Chunk(Vec<u8>),
    End { size: u64, sha256: String },
}

/// The reading end of a stream.
pub struct Chunks(mpsc::Receiver<Frame>);

/// The writing end of a stream. The stream is incomplete unless [`Self::finish`] is called.
pub struct ChunkWriter {
    frames: mpsc::Sender<Frame>,
    pending: Vec<u8>,
    digest: Sha256,
    size: u64,
}

#[must_use]
pub fn channel() -> (ChunkWriter, Chunks) {
    let (frames, receiver) = mpsc::channel(1);
    let writer = ChunkWriter {
        frames,
        pending: Vec::new(),
        digest: Sha256::new(),
        size: 0,
    };
    (writer, Chunks(receiver))
}

impl Chunks {
    /// For a thread outside of the runtime. An incomplete stream ends with an error.
    pub fn into_blocking_reader(self) -> impl io::Read + Send {
        BlockingReader {
            chunks: self,
            current: io::Cursor::default(),
            has_ended: false,
        }
    }
}

struct BlockingReader {
    chunks: Chunks,
    current: io::Cursor<Vec<u8>>,
    has_ended: bool,
}

impl io::Read for BlockingReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if !self.has_ended && self.current.position() == self.current.get_ref().len() as u64 {
            match self.chunks.0.blocking_recv() {
                Some(Frame::Chunk(bytes)) => self.current = io::Cursor::new(bytes),
                Some(Frame::End { .. }) => self.has_ended = true,
                None => return Err(io::Error::other(INCOMPLETE)),
            }
        }
        self.current.read(buffer)
    }
}

/// Whether a script was stopped only because its output was not read any more.
#[must_use]
pub fn is_reader_gone(why: &Why) -> bool {
    matches!(why, Why::Failed(text) if text.ends_with(READER_GONE))
}

impl ChunkWriter {
    /// Waits while the reader is behind.
    ///
    /// # Errors
    /// The reader is gone.
    pub async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.digest.update(bytes);
        self.size += bytes.len() as u64;
        self.pending.extend_from_slice(bytes);
        if self.pending.len() >= CHUNK_SIZE {
            self.flush().await?;
        }
        Ok(())
    }

    /// Marks the stream as complete.
    ///
    /// # Errors
    /// The reader is gone.
    pub async fn finish(mut self) -> io::Result<()> {
        self.flush().await?;
        let (size, sha256) = (self.size, self.sha256());
        self.send(Frame::End { size, sha256 }).await
    }

    fn sha256(&self) -> String {
        hex(&self.digest.clone().finalize())
    }

    async fn flush(&mut self) -> io::Result<()> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let chunk = std::mem::take(&mut self.pending);
        self.send(Frame::Chunk(chunk)).await
    }

    async fn send(&self, frame: Frame) -> io::Result<()> {
        self.frames
            .send(frame)
            .await
            .map_err(|_| io::Error::new(io::ErrorKind::BrokenPipe, READER_GONE))
    }
}

/// Runs a script whose stdout is the stream. On stderr it reports `relayed SIZE SHA256`, waits for
/// a line on stdin, and prints `done` at its end. Returns its stderr.
///
/// # Errors
/// The script failed, or not all of its output arrived unchanged.
pub async fn read_from_script(
    api: &Api,
    pod: &PodRef,
    script: &str,
    mut writer: ChunkWriter,
    done: &str,
) -> Result<String, Why> {
    let failed = |problem: io::Error| Why::Failed(problem.to_string());
    let mut exec = open(api, pod, script).await?;
    let mut stderr = ScriptStderr::default();
    let mut is_confirmed = false;

    while !(is_confirmed && has_line(&stderr.0, done)) {
        // A script may search for a long time before it sends anything.
        let next = match writer.size {
            0 => exec.next().await.map_err(Why::Failed)?,
            _ => arrival(exec.next()).await?,
        };
        match next {
            Arrival::Stdout(bytes) => writer.write(&bytes).await.map_err(failed)?,
            Arrival::Stderr(bytes) => stderr.push(&bytes),
            Arrival::Ended(ChannelEnd::Exited(0)) if is_confirmed => break,
            Arrival::Ended(end) => return Err(explain_exit(&mut exec, stderr, end).await),
        }

        let reported = stderr
            .value("relayed")
            .and_then(|line| line.split_once(' '));
        if let Some((size, sha256)) = reported.filter(|_| !is_confirmed)
            && size.parse().is_ok_and(|size: u64| size <= writer.size)
        {
            if sha256 != writer.sha256() {
                return Err(Why::Failed(
                    "the data changed on the way from the container: run the command again".into(),
                ));
            }
            exec.send(b"received\n");
            is_confirmed = true;
        }
    }

    writer.finish().await.map_err(failed)?;
    Ok(stderr.0)
}

/// Runs a script that reads the stream from stdin, and prints `done` on stdout when it has
/// processed all of it. Returns its stdout.
///
/// # Errors
/// The script failed, or the stream is incomplete.
pub async fn write_to_script(
    api: &Api,
    pod: &PodRef,
    script: &str,
    mut chunks: Chunks,
    done: &str,
) -> Result<String, Why> {
    let mut exec = open(api, pod, &format!("{REPORT_FAILURE}\n{script}")).await?;
    let (mut stdout, mut stderr) = (String::new(), ScriptStderr::default());
    let mut is_complete = false;

    while !has_line(&stdout, done) {
        let next = match sent(&mut exec).await? {
            Some(next) => next,
            None => tokio::select! {
                next = arrival(exec.next()) => next?,
                frame = chunks.0.recv(), if !is_complete => {
                    let frame = frame.ok_or_else(|| Why::Failed(INCOMPLETE.into()))?;
                    is_complete = matches!(frame, Frame::End { .. });
                    send_frame(&mut exec, &frame);
                    continue;
                }
            },
        };
        match next {
            Arrival::Stdout(bytes) => stdout.push_str(&String::from_utf8_lossy(&bytes)),
            Arrival::Stderr(bytes) => stderr.push(&bytes),
            Arrival::Ended(ChannelEnd::Exited(0)) if is_complete => break,
            Arrival::Ended(end) => return Err(explain_exit(&mut exec, stderr, end).await),
        }
        if let Some(code) = stderr.value("exit").and_then(|code| code.parse().ok()) {
            return Err(stderr.why(ChannelEnd::Exited(code)));
        }
    }
    Ok(stdout)
}

fn send_frame(exec: &mut Duplex, frame: &Frame) {
    match frame {
        Frame::Chunk(bytes) => {
            exec.send(format!("chunk {}\n", bytes.len()).as_bytes());
            exec.send(bytes);
        }
        Frame::End { size, sha256 } => {
            exec.send(format!("end {size} {sha256}\n").as_bytes());
            exec.end_stdin();
        }
    }
}

/// The API server copies each stream independently: the last words may follow the exit code.
async fn explain_exit(exec: &mut Duplex, mut stderr: ScriptStderr, end: ChannelEnd) -> Why {
    let drain = async {
        while let Ok(arrival) = exec.next().await {
            if let Arrival::Stderr(bytes) = arrival {
                stderr.push(&bytes);
            }
        }
    };
    let _ = tokio::time::timeout(std::time::Duration::from_secs(1), drain).await;
    stderr.why(end)
}

fn has_line(output: &str, line: &str) -> bool {
    output
        .strip_suffix('\n')
        .is_some_and(|lines| lines.rsplit('\n').any(|found| found == line))
}
