//! What one file of a binary log contains, and the logs that a server has.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::changes::LoggedTransaction;
use super::gtid::GtidList;
use super::log_event::{DamagedEvent, EventKind, LogEvent};

/// A summary of the transactions in one binary log file. Only complete transactions count, because
/// the copy of an active log may end in the middle of one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogSummary {
    pub created_at: Timestamp,
    /// The GTID position before the file's first transaction. It is empty in a server's first log
    /// file, even if the server already has data.
    pub start_position: GtidList,
    /// The first sequence number of each domain.
    pub first_sequence_by_domain: BTreeMap<u32, u64>,
    pub end_position: GtidList,
    pub transaction_count: u64,
    /// The time of the newest transaction in the file.
    pub last_transaction_at: Option<Timestamp>,
    /// When the server stopped writing to the file. `None` if the file was still active, or the
    /// server crashed.
    pub closed_at: Option<Timestamp>,
    /// The transaction whose end was not read yet, as `(transaction, is_single_statement)`.
    open_transaction: Option<(LoggedTransaction, bool)>,
}

impl LogSummary {
    #[must_use]
    pub fn new(created_at: Timestamp) -> Self {
        Self {
            created_at,
            start_position: GtidList::default(),
            first_sequence_by_domain: BTreeMap::new(),
            end_position: GtidList::default(),
            transaction_count: 0,
            last_transaction_at: None,
            closed_at: None,
            open_transaction: None,
        }
    }

    /// Updates the summary with the next event of the file.
    pub fn add_event(&mut self, event: &LogEvent) -> Result<(), DamagedEvent> {
        match event.kind() {
            EventKind::GtidList if self.transaction_count == 0 => {
                self.start_position = event.start_position()?;
                self.end_position = self.start_position.clone();
            }
            EventKind::Gtid => {
                self.complete_transaction();
                self.open_transaction =
                    Some((event.transaction()?, event.is_standalone_statement()));
            }
            EventKind::Statement => {
                let is_standalone = matches!(self.open_transaction, Some((_, true)));
                if is_standalone || matches!(&*event.statement()?.text, b"COMMIT" | b"ROLLBACK") {
                    self.complete_transaction();
                }
            }
            EventKind::Commit => self.complete_transaction(),
            EventKind::EndOfFile => {
                self.complete_transaction();
                self.closed_at = Some(event.time()?);
            }
            _ => {}
        }
        Ok(())
    }

    fn complete_transaction(&mut self) {
        if let Some((LoggedTransaction { time, gtid }, _)) = self.open_transaction.take() {
            self.transaction_count += 1;
            self.first_sequence_by_domain
                .entry(gtid.domain)
                .or_insert(gtid.sequence);
            self.end_position.0.insert(gtid.domain, gtid);
            self.last_transaction_at = self.last_transaction_at.max(Some(time));
        }
    }

    /// The time of the file's newest transaction, or else of its creation. The server is known to
    /// have existed until then.
    #[must_use]
    pub fn last_activity_at(&self) -> Timestamp {
        self.last_transaction_at
            .map_or(self.created_at, |newest| newest.max(self.created_at))
    }
}

/// The binary logs of a running server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerLogs {
    pub server_id: u32,
    /// The server's clock just before it listed its logs. The listed logs contain everything that
    /// was committed by this time.
    pub listed_at: Timestamp,
    pub is_encrypted: bool,
    /// The log files, oldest first.
    pub files: Vec<ServerBinlogFile>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerBinlogFile {
    pub name: String,
    pub size_bytes: u64,
    pub created_at: Timestamp,
    pub start_position: GtidList,
}

/// The extension that is appended to a backup's name to name the folder with its copied binary
/// logs.
pub const BINLOG_FOLDER_EXTENSION: &str = ".binlogs";
/// The name of the file that records up to which time a backup's copied binary logs are complete.
/// That is the server's time when the last successful copy began. The file is in the backup's
/// binary log folder.
pub const LAST_COPY_TIME_FILE_NAME: &str = "until";

/// The name of a stored log: `<server_id>.<name of the log>.gz`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StoredLogName {
    pub server_id: u32,
    /// The number at the end of the log's name.
    pub file_number: u64,
    pub log_name: String,
}

impl StoredLogName {
    #[must_use]
    pub fn new(server_id: u32, log_name: &str) -> Option<Self> {
        let file_number = log_name.rsplit_once('.')?.1.parse().ok()?;
        Some(Self {
            server_id,
            file_number,
            log_name: log_name.to_owned(),
        })
    }

    /// Parses the file name of a stored log. Returns `None` for any other file, such as an
    /// incomplete copy.
    #[must_use]
    pub fn parse(file_name: &str) -> Option<Self> {
        let (server_id, log) = file_name.strip_suffix(".gz")?.split_once('.')?;
        Self::new(server_id.parse().ok()?, log)
    }

    #[must_use]
    pub fn file_name(&self) -> String {
        format!("{}.{}.gz", self.server_id, self.log_name)
    }
}
