//! Streams data of unknown length between this program and a script, in constant memory.
//!
//! A script receives it as lines `chunk LENGTH`, each followed by that many bytes, and a last line
//! `end SIZE SHA256`. A stream without that line is incomplete.

use std::io;

use sha2::{Digest as _, Sha256};
use tokio::sync::mpsc;

use sql::quote::to_hex;

use crate::exec::channel::duplex::DuplexChannel;
use crate::exec::channel::{ExecFinalStatus, ExecMessage};
use crate::{Api, PodRef};

use super::{
    PRINT_EXIT_CODE_TRAP, ScriptStderr, TransferError, flush_or_receive, start_script,
    with_idle_timeout,
};

/// How many bytes are buffered before a chunk is sent. Chunks are large because the receiving
/// script starts one process for each.
const CHUNK_SIZE: usize = 2 << 20;

enum ChunkFrame {
    Chunk(Vec<u8>),
    End { size: u64, sha256: String },
}

/// The reading end of an in-memory channel that carries a byte stream in chunks.
pub struct ChunkReader(mpsc::Receiver<ChunkFrame>);

/// The writing end of an in-memory channel that carries a byte stream in chunks. Call
/// [`Self::finish`] at the end, or the reader treats the stream as incomplete.
pub struct ChunkWriter {
    frame_sender: mpsc::Sender<ChunkFrame>,
    unsent_bytes: Vec<u8>,
    digest: Sha256,
    size: u64,
}

#[must_use]
pub fn chunk_channel() -> (ChunkWriter, ChunkReader) {
    let (frame_sender, receiver) = mpsc::channel(1);
    let writer = ChunkWriter {
        frame_sender,
        unsent_bytes: Vec::new(),
        digest: Sha256::new(),
        size: 0,
    };
    (writer, ChunkReader(receiver))
}

impl ChunkReader {
    /// Converts the stream to a blocking reader, for a thread outside the runtime. An incomplete
    /// stream ends with an error.
    pub fn into_blocking_reader(self) -> impl io::Read + Send {
        BlockingReader {
            chunks: self,
            current_chunk: io::Cursor::default(),
            has_ended: false,
        }
    }
}

struct BlockingReader {
    chunks: ChunkReader,
    current_chunk: io::Cursor<Vec<u8>>,
    has_ended: bool,
}

impl io::Read for BlockingReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if !self.has_ended
            && self.current_chunk.position() == self.current_chunk.get_ref().len() as u64
        {
            match self.chunks.0.blocking_recv() {
                Some(ChunkFrame::Chunk(bytes)) => self.current_chunk = io::Cursor::new(bytes),
                Some(ChunkFrame::End { .. }) => self.has_ended = true,
                None => return Err(io::Error::other(TransferError::IncompleteInput)),
            }
        }
        self.current_chunk.read(buffer)
    }
}

impl ChunkWriter {
    /// Appends bytes to the stream, and waits while the reader is behind. Fails if the reader is
    /// gone.
    pub async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.digest.update(bytes);
        self.size += bytes.len() as u64;
        self.unsent_bytes.extend_from_slice(bytes);
        if self.unsent_bytes.len() >= CHUNK_SIZE {
            self.flush().await?;
        }
        Ok(())
    }

    /// Marks the stream as complete. Fails if the reader is gone.
    pub async fn finish(mut self) -> io::Result<()> {
        self.flush().await?;
        let size = self.size;
        let sha256 = self.sha256();
        self.send(ChunkFrame::End { size, sha256 }).await
    }

    fn sha256(&self) -> String {
        to_hex(&self.digest.clone().finalize())
    }

    async fn flush(&mut self) -> io::Result<()> {
        if self.unsent_bytes.is_empty() {
            return Ok(());
        }
        let chunk = std::mem::take(&mut self.unsent_bytes);
        self.send(ChunkFrame::Chunk(chunk)).await
    }

    async fn send(&self, frame: ChunkFrame) -> io::Result<()> {
        self.frame_sender
            .send(frame)
            .await
            .map_err(|_| io::Error::new(io::ErrorKind::BrokenPipe, TransferError::ReceiverEnded))
    }
}

/// Runs a script in a pod, and passes its stdout to `writer`. Returns the script's stderr.
///
/// After its output, the script must print `relayed SIZE SHA256` on stderr, wait for a line on
/// stdin, and finally print `done_line`.
///
/// # Errors
/// The script failed, or not all of its output arrived unchanged.
pub async fn read_from_script(
    api: &Api,
    pod: &PodRef,
    script: &str,
    mut writer: ChunkWriter,
    done_line: &str,
) -> Result<String, TransferError> {
    let mut exec = start_script(api, pod, script).await?;
    let mut stderr = ScriptStderr::default();
    let mut is_confirmed = false;

    while !(is_confirmed && has_complete_line(&stderr.0, done_line)) {
        // A script may search for a long time before it sends anything.
        let next = match writer.size {
            0 => exec.next_message().await?,
            _ => with_idle_timeout(exec.next_message()).await?,
        };
        match next {
            ExecMessage::Stdout(bytes) => writer
                .write(&bytes)
                .await
                .map_err(|_| TransferError::ReceiverEnded)?,
            ExecMessage::Stderr(bytes) => stderr.push(&bytes),
            ExecMessage::FinalStatus(ExecFinalStatus::Exited(0)) if is_confirmed => break,
            ExecMessage::FinalStatus(end) => return Err(explain_exit(&mut exec, stderr, end).await),
        }

        let reported = stderr
            .reported_value("relayed")
            .and_then(|line| line.split_once(' '));
        if let Some((size, sha256)) = reported.filter(|_| !is_confirmed)
            && size.parse().is_ok_and(|size: u64| size <= writer.size)
        {
            if sha256 != writer.sha256() {
                return Err(TransferError::Corrupted);
            }
            exec.queue_stdin(b"received\n");
            is_confirmed = true;
        }
    }

    writer
        .finish()
        .await
        .map_err(|_| TransferError::ReceiverEnded)?;
    Ok(stderr.0)
}

/// Runs a script in a pod with `chunks` as its stdin, and returns its stdout. The script must print
/// `done_line` when it has processed all input.
///
/// # Errors
/// The script failed, or the stream is incomplete.
pub async fn write_to_script(
    api: &Api,
    pod: &PodRef,
    script: &str,
    mut chunks: ChunkReader,
    done_line: &str,
) -> Result<String, TransferError> {
    let mut exec = start_script(api, pod, &format!("{PRINT_EXIT_CODE_TRAP}\n{script}")).await?;
    let mut stdout = String::new();
    let mut stderr = ScriptStderr::default();
    let mut is_complete = false;

    while !has_complete_line(&stdout, done_line) {
        let next = match flush_or_receive(&mut exec).await? {
            Some(next) => next,
            None => tokio::select! {
                next = with_idle_timeout(exec.next_message()) => next?,
                frame = chunks.0.recv(), if !is_complete => {
                    let frame = frame.ok_or(TransferError::IncompleteInput)?;
                    is_complete = matches!(frame, ChunkFrame::End { .. });
                    send_frame(&mut exec, &frame);
                    continue;
                }
            },
        };
        match next {
            ExecMessage::Stdout(bytes) => stdout.push_str(&String::from_utf8_lossy(&bytes)),
            ExecMessage::Stderr(bytes) => stderr.push(&bytes),
            ExecMessage::FinalStatus(ExecFinalStatus::Exited(0)) if is_complete => break,
            ExecMessage::FinalStatus(end) => return Err(explain_exit(&mut exec, stderr, end).await),
        }
        if let Some(code) = stderr
            .reported_value("exit")
            .and_then(|code| code.parse().ok())
        {
            return Err(stderr.failure_reason(ExecFinalStatus::Exited(code)));
        }
    }

    Ok(stdout)
}

fn send_frame(exec: &mut DuplexChannel, frame: &ChunkFrame) {
    match frame {
        ChunkFrame::Chunk(bytes) => {
            exec.queue_stdin(format!("chunk {}\n", bytes.len()).as_bytes());
            exec.queue_stdin(bytes);
        }
        ChunkFrame::End { size, sha256 } => {
            exec.queue_stdin(format!("end {size} {sha256}\n").as_bytes());
            exec.close_stdin();
        }
    }
}

/// Returns the reason why a script ended. It waits briefly for more stderr, because the API server
/// may deliver the script's last message after the exit code.
async fn explain_exit(
    exec: &mut DuplexChannel,
    mut stderr: ScriptStderr,
    end: ExecFinalStatus,
) -> TransferError {
    let drain = async {
        while let Ok(exec_message) = exec.next_message().await {
            if let ExecMessage::Stderr(bytes) = exec_message {
                stderr.push(&bytes);
            }
        }
    };
    let _ = tokio::time::timeout(std::time::Duration::from_secs(1), drain).await;
    stderr.failure_reason(end)
}

fn has_complete_line(output: &str, line: &str) -> bool {
    output
        .strip_suffix('\n')
        .is_some_and(|lines| lines.rsplit('\n').any(|found| found == line))
}
