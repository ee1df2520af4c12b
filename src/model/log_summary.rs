//! What one file of a binary log contains, and the logs that a server has.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::changes::Change;
use super::gtid::GtidList;
use super::log_event::{DamagedEvent, EventKind, LogEvent};

/// The complete transactions of one file. The copy of an active log may end inside of another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogSummary {
    pub created: Timestamp,
    /// The position before its first transaction. A new log has none, even if its server has data.
    pub start: GtidList,
    /// The first sequence number of each domain.
    pub first: BTreeMap<u32, u64>,
    pub end: GtidList,
    pub transactions: u64,
    /// The latest time of a transaction.
    pub newest: Option<Timestamp>,
    /// When the server stopped writing to it. `None`: it was active, or the server crashed.
    pub closed: Option<Timestamp>,
    /// The transaction whose end was not read yet, and whether it is a single statement.
    open: Option<(Change, bool)>,
}

impl LogSummary {
    #[must_use]
    pub fn new(created: Timestamp) -> Self {
        Self {
            created,
            start: GtidList::default(),
            first: BTreeMap::new(),
            end: GtidList::default(),
            transactions: 0,
            newest: None,
            closed: None,
            open: None,
        }
    }

    /// Takes the next event of the file into account.
    ///
    /// # Errors
    /// [`DamagedEvent`].
    pub fn add(&mut self, event: &LogEvent) -> Result<(), DamagedEvent> {
        match event.kind() {
            EventKind::GtidList if self.transactions == 0 => {
                self.start = event.position()?;
                self.end = self.start.clone();
            }
            EventKind::Gtid => {
                self.complete_transaction();
                self.open = Some((event.transaction()?, event.is_standalone()));
            }
            EventKind::Statement => {
                let is_standalone = matches!(self.open, Some((_, true)));
                if is_standalone || matches!(&*event.statement()?.text, b"COMMIT" | b"ROLLBACK") {
                    self.complete_transaction();
                }
            }
            EventKind::Commit => self.complete_transaction(),
            EventKind::EndOfFile => {
                self.complete_transaction();
                self.closed = Some(event.time()?);
            }
            _ => {}
        }
        Ok(())
    }

    fn complete_transaction(&mut self) {
        if let Some((Change { at, gtid }, _)) = self.open.take() {
            self.transactions += 1;
            self.first.entry(gtid.domain).or_insert(gtid.sequence);
            self.end.0.insert(gtid.domain, gtid);
            self.newest = self.newest.max(Some(at));
        }
    }

    /// Its server existed at this time.
    #[must_use]
    pub fn last_activity(&self) -> Timestamp {
        self.newest
            .map_or(self.created, |newest| newest.max(self.created))
    }
}

/// The binary logs of a running server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerLogs {
    pub server_id: u32,
    /// The server's time before it listed them: they contain everything that was committed by then.
    pub listed: Timestamp,
    pub is_encrypted: bool,
    /// The oldest first.
    pub files: Vec<ServerLog>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerLog {
    pub name: String,
    pub size: u64,
    pub created: Timestamp,
    pub start: GtidList,
}

/// The folder with the stored logs of a backup has the name of the backup and this extension.
pub const FOLDER_EXTENSION: &str = ".binlogs";
/// The file in that folder with the server's time at which the last complete copy began.
pub const UNTIL_FILE: &str = "until";

/// The name of a stored log: `<server_id>.<name of the log>.gz`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StoredLogName {
    pub server_id: u32,
    /// The number at the end of the log's name.
    pub number: u64,
    pub log: String,
}

impl StoredLogName {
    #[must_use]
    pub fn new(server_id: u32, log: &str) -> Option<Self> {
        let number = log.rsplit_once('.')?.1.parse().ok()?;
        Some(Self {
            server_id,
            number,
            log: log.to_owned(),
        })
    }

    /// `None`: it is another file, such as an incomplete copy.
    #[must_use]
    pub fn parse(file: &str) -> Option<Self> {
        let (server_id, log) = file.strip_suffix(".gz")?.split_once('.')?;
        Self::new(server_id.parse().ok()?, log)
    }

    #[must_use]
    pub fn file(&self) -> String {
        format!("{}.{}.gz", self.server_id, self.log)
    }
}
