//! Reads the events of a binary log in gzip. Only the current event is in memory.

use std::fs::File;
use std::io::{self, BufReader, Read as _};
use std::path::{Path, PathBuf};

use flate2::read::MultiGzDecoder;

use crate::model::log_event::{
    DamagedEvent, EventKind, HEADER_LENGTH, LogEvent, MAGIC, event_length,
};
use crate::model::log_summary::LogSummary;

use super::in_background;

#[derive(Debug, thiserror::Error)]
pub enum LogFileError {
    #[error("{0}")]
    Unreadable(#[from] io::Error),
    #[error("it is not a binary log")]
    OtherFormat,
    #[error("it is encrypted")]
    Encrypted,
    #[error(transparent)]
    Damaged(#[from] DamagedEvent),
}

pub(super) struct LogReader {
    input: BufReader<MultiGzDecoder<File>>,
    event: Vec<u8>,
    has_checksums: bool,
    /// The uncompressed bytes of all complete events so far.
    size: u64,
}

impl LogReader {
    /// Opens a log, and reads its first event: [`Self::current`] is the format description.
    pub(super) fn open(path: &Path) -> Result<Self, LogFileError> {
        let mut input = BufReader::with_capacity(256 << 10, MultiGzDecoder::new(File::open(path)?));
        let mut magic = [0; MAGIC.len()];
        input.read_exact(&mut magic)?;

        let mut reader = Self {
            input,
            event: Vec::new(),
            has_checksums: false,
            size: MAGIC.len() as u64,
        };
        let first = if magic == MAGIC {
            reader.next_event()?
        } else {
            None
        };
        let description = first.filter(|event| event.kind() == EventKind::FormatDescription);
        reader.has_checksums = description
            .ok_or(LogFileError::OtherFormat)?
            .announces_checksums();
        Ok(reader)
    }

    pub(super) fn current(&self) -> Result<LogEvent<'_>, DamagedEvent> {
        LogEvent::new(&self.event, self.has_checksums)
    }

    /// `None` at the end, also inside of an event: the server may have been writing it.
    pub(super) fn next_event(&mut self) -> Result<Option<LogEvent<'_>>, LogFileError> {
        self.event.clear();
        self.read_up_to(HEADER_LENGTH)?;
        let Some(length) = self.event.first_chunk().map(event_length) else {
            return Ok(None);
        };
        if length < HEADER_LENGTH {
            return Err(DamagedEvent.into());
        }
        self.read_up_to(length)?;
        if self.event.len() < length {
            return Ok(None);
        }

        self.size += length as u64;
        let event = self.current()?;
        match event.kind() {
            EventKind::StartEncryption => Err(LogFileError::Encrypted),
            _ => Ok(Some(event)),
        }
    }

    fn read_up_to(&mut self, length: usize) -> io::Result<usize> {
        let missing = (length - self.event.len()) as u64;
        self.input
            .by_ref()
            .take(missing)
            .read_to_end(&mut self.event)
    }
}

/// Reads a whole log. Also returns its uncompressed size.
pub(super) async fn summarize(path: PathBuf) -> Result<(LogSummary, u64), LogFileError> {
    in_background(move || {
        let mut reader = LogReader::open(&path)?;
        let mut summary = LogSummary::new(reader.current()?.time()?);
        while let Some(event) = reader.next_event()? {
            summary.add(&event)?;
        }
        Ok((summary, reader.size))
    })
    .await
}
