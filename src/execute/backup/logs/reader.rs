//! Reads the events of a binary log in gzip. Only the current event is in memory.

use std::fs::File;
use std::io::{self, BufReader, Read as _};
use std::path::{Path, PathBuf};

use flate2::read::MultiGzDecoder;

use model::replication::log_event::{
    BINLOG_MAGIC, DamagedEvent, EVENT_HEADER_LENGTH, EventKind, LogEvent, event_length,
};
use model::replication::log_summary::LogSummary;

use crate::backup::run_in_thread;

#[derive(Debug, thiserror::Error)]
pub enum BinlogFileError {
    #[error("{0}")]
    Unreadable(#[from] io::Error),
    #[error("it is not a binary log")]
    NotABinlog,
    #[error("it is encrypted")]
    Encrypted,
    #[error(transparent)]
    Damaged(#[from] DamagedEvent),
}

pub(super) struct BinlogReader {
    input: BufReader<MultiGzDecoder<File>>,
    current_event_bytes: Vec<u8>,
    has_checksums: bool,
    /// The uncompressed size of all complete events read so far.
    bytes_read: u64,
}

impl BinlogReader {
    /// Opens a log and reads its first event, so [`Self::current_event`] is the format description.
    pub(super) fn open(path: &Path) -> Result<Self, BinlogFileError> {
        let mut input = BufReader::with_capacity(256 << 10, MultiGzDecoder::new(File::open(path)?));
        let mut magic = [0; BINLOG_MAGIC.len()];
        input.read_exact(&mut magic)?;

        let mut reader = Self {
            input,
            current_event_bytes: Vec::new(),
            has_checksums: false,
            bytes_read: BINLOG_MAGIC.len() as u64,
        };

        let first = if magic == BINLOG_MAGIC {
            reader.next_event()?
        } else {
            None
        };
        let description = first.filter(|event| event.kind() == EventKind::FormatDescription);
        reader.has_checksums = description
            .ok_or(BinlogFileError::NotABinlog)?
            .file_has_checksums();

        Ok(reader)
    }

    pub(super) fn current_event(&self) -> Result<LogEvent<'_>, DamagedEvent> {
        LogEvent::new(&self.current_event_bytes, self.has_checksums)
    }

    /// Reads the next event, or returns `None` at the end of the file. A truncated last event also
    /// counts as the end, because the server may still have been writing it.
    pub(super) fn next_event(&mut self) -> Result<Option<LogEvent<'_>>, BinlogFileError> {
        self.current_event_bytes.clear();
        self.fill_event_buffer(EVENT_HEADER_LENGTH)?;
        let Some(length) = self.current_event_bytes.first_chunk().map(event_length) else {
            return Ok(None);
        };
        if length < EVENT_HEADER_LENGTH {
            return Err(DamagedEvent.into());
        }

        self.fill_event_buffer(length)?;
        if self.current_event_bytes.len() < length {
            return Ok(None);
        }

        self.bytes_read += length as u64;
        let event = self.current_event()?;
        match event.kind() {
            EventKind::StartEncryption => Err(BinlogFileError::Encrypted),
            _ => Ok(Some(event)),
        }
    }

    fn fill_event_buffer(&mut self, length: usize) -> io::Result<usize> {
        let missing = (length - self.current_event_bytes.len()) as u64;
        self.input
            .by_ref()
            .take(missing)
            .read_to_end(&mut self.current_event_bytes)
    }
}

/// Reads a whole log, and returns its summary and its uncompressed size.
pub(super) async fn summarize_log(path: PathBuf) -> Result<(LogSummary, u64), BinlogFileError> {
    run_in_thread(move || {
        let mut reader = BinlogReader::open(&path)?;
        let mut summary = LogSummary::new(reader.current_event()?.time()?);
        while let Some(event) = reader.next_event()? {
            summary.add_event(&event)?;
        }
        Ok((summary, reader.bytes_read))
    })
    .await
}
