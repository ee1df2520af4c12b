//! The binary log files of a server, as they are on its volume.
//!
//! They are read from the volume because `SHOW BINARY LOGS` hangs while a commit waits for space.

use jiff::Timestamp;

use super::file_system::FileSystemUsage;
use crate::replication::gtid::GtidList;
use crate::replication::log_event::{
    BINLOG_MAGIC, EventKind, LogEvent, creation_time, event_length,
};

/// The files that the index of a binary log lists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BinlogFiles {
    /// The time by the clock of the pod.
    pub listed_at: Timestamp,
    pub usage: FileSystemUsage,
    /// The oldest first. The server writes to the last one.
    pub files: Vec<BinlogFile>,
    /// `None` if the server does not respond.
    pub server: Option<BinlogServerState>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BinlogFile {
    pub path: String,
    pub size_bytes: u64,
    /// `None` if the file is listed in the index, but does not exist.
    pub modified_at: Option<Timestamp>,
    pub head: BinlogHead,
}

/// What the first events of a binary log file say. A field is `None` if it was not read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BinlogHead {
    pub created_at: Option<Timestamp>,
    /// The position after the transactions of all earlier files.
    pub start_position: Option<GtidList>,
    /// The name of the oldest file that a crash recovery may read.
    pub checkpoint_file: Option<String>,
}

/// What a running server reports about the readers and the expiry of its binary logs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BinlogServerState {
    /// How many connected replicas have not received the whole log yet.
    pub readers_behind: u32,
    /// Whether `binlog_expire_logs_seconds` or `max_binlog_total_size` is set.
    pub has_expiry: bool,
    /// `slave_connections_needed_for_purge`; `None` before MariaDB 11.4.
    pub replicas_needed_for_expiry: Option<u32>,
}

impl BinlogFile {
    #[must_use]
    pub fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or(&self.path)
    }
}

impl BinlogFiles {
    /// The index of the oldest file that a crash recovery may read, if the newest files show it.
    #[must_use]
    pub fn checkpoint_index(&self) -> Option<usize> {
        let mut newest_first = self.files.iter().rev();
        let name = newest_first.find_map(|file| file.head.checkpoint_file.as_deref())?;
        self.files.iter().position(|file| file.name() == name)
    }
}

impl BinlogHead {
    /// Parses the first bytes of a file. A relay log or an encrypted log has only a creation time.
    #[must_use]
    pub fn parse(bytes: &[u8]) -> Self {
        let mut head = Self {
            // The file that an SST leaves behind has the time 0.
            created_at: creation_time(bytes).filter(|time| *time > Timestamp::UNIX_EPOCH),
            ..Self::default()
        };

        let mut rest = bytes.strip_prefix(&BINLOG_MAGIC).unwrap_or_default();
        while let Some(length) = rest.first_chunk().map(event_length)
            && let Some((event, later)) = rest.split_at_checked(length)
            && let Ok(event) = LogEvent::new(event, false)
        {
            match event.kind() {
                EventKind::FormatDescription if event.begins_relay_log() => break,
                EventKind::StartEncryption => break,
                EventKind::GtidList => head.start_position = event.start_position().ok(),
                _ => {}
            }
            if let Some(name) = event.checkpoint_file() {
                head.checkpoint_file = Some(name.to_owned());
            }
            rest = later;
        }

        head
    }
}
