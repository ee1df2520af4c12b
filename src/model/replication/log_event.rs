//! The events of a binary log, as far as a replay has to understand them.
//!
//! The layouts are those of `sql/log_event.h` in the server's source. Numbers are little-endian.

use std::borrow::Cow;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::changes::LoggedTransaction;
use super::gtid::{Gtid, GtidList};

/// The first bytes of every binary log.
pub const BINLOG_MAGIC: [u8; 4] = *b"\xfebin";
/// The length of an event header: time (4), type (1), server id (4), length (4), end position (4)
/// and flags (2).
pub const EVENT_HEADER_LENGTH: usize = 19;

const CHECKSUM_LENGTH: usize = 4;
const EVENT_TYPE_OFFSET: usize = 4;
const EVENT_LENGTH_OFFSET: usize = 9;
const EVENT_FLAGS_OFFSET: usize = 17;
/// Flag of a format description event: the server has not closed the file.
const FILE_IN_USE_FLAG: u8 = 0x01;
/// Flag of an event that a replica itself has written to its relay log.
const RELAY_LOG_FLAG: u8 = 0x40;
/// Flag of any event: a reader may skip the event.
const IGNORABLE_EVENT_FLAG: u8 = 0x80;
/// Flag of a GTID event: one statement follows, without a COMMIT.
const GTID_STANDALONE_FLAG: u8 = 0x01;
/// Flag of a GTID event: its transaction changes a definition.
const GTID_DDL_FLAG: u8 = 0x20;
/// Flags of a GTID event: it begins the first or the second phase of an XA transaction.
const GTID_XA_FLAGS: u8 = 0x40 | 0x80;
/// Flag of a rows event, stored after the table id: the event is the last one of its statement.
const STATEMENT_END_FLAG: u8 = 0x01;
const TABLE_ID_LENGTH: usize = 6;

const QUERY_EVENT_TYPE: u8 = 2;
const EXECUTE_LOAD_EVENT_TYPE: u8 = 18;
const CHECKPOINT_EVENT_TYPE: u8 = 161;
const COMPRESSED_QUERY_EVENT_TYPE: u8 = 165;
/// The length of a query event's fixed part: thread (4), duration (4), database length (1), error
/// (2), status length (2).
const QUERY_HEADER_LENGTH: usize = 13;
const EXECUTE_LOAD_HEADER_LENGTH: usize = 26;
const DATABASE_NAME_LENGTH_OFFSET: usize = 8;
const STATUS_VARIABLES_LENGTH_OFFSET: usize = 11;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    FormatDescription,
    /// An event that announces that the rest of the file is encrypted.
    StartEncryption,
    GtidList,
    Gtid,
    Statement,
    /// An auto-increment value, a random seed or a user variable for the next statement.
    StatementContext,
    TableMap,
    Rows,
    /// An XID or XA PREPARE event, which ends a transaction.
    Commit,
    /// The last event of a file. The server has continued in another file, or was shut down.
    EndOfFile,
    /// An event that reports a change which the server could not log.
    Incident,
    /// An event that changes no data: a checkpoint, or the text of a statement that is logged as
    /// rows.
    Informational,
    Other,
}

/// The error for a binary log event that is shorter than its type requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it contains a damaged event")]
pub struct DamagedEvent;

/// The length of the event that begins with this header.
#[must_use]
pub fn event_length(header: &[u8; EVENT_HEADER_LENGTH]) -> usize {
    let [a, b, c, d] = [0, 1, 2, 3].map(|offset| header[EVENT_LENGTH_OFFSET + offset]);
    u32::from_le_bytes([a, b, c, d]) as usize
}

/// Reads the creation time of a binary log file from its first eight bytes.
#[must_use]
pub fn creation_time(start: &[u8]) -> Option<Timestamp> {
    let seconds = u32::from_le_bytes(bytes_at(start.strip_prefix(&BINLOG_MAGIC)?, 0).ok()?);
    Timestamp::from_second(seconds.into()).ok()
}

fn bytes_at<const N: usize>(bytes: &[u8], offset: usize) -> Result<[u8; N], DamagedEvent> {
    let found = bytes.get(offset..).and_then(<[u8]>::first_chunk);
    found.copied().ok_or(DamagedEvent)
}

/// One binary log event, including its header and checksum.
#[derive(Clone, Copy, Debug)]
pub struct LogEvent<'a> {
    header: &'a [u8; EVENT_HEADER_LENGTH],
    body: &'a [u8],
    pub bytes: &'a [u8],
}

/// A statement in a binary log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedStatement<'a> {
    /// The default database of the session; empty if it has none.
    pub database: &'a [u8],
    pub text: Cow<'a, [u8]>,
    /// The raw session settings: the bytes between the event's header and the database name.
    session_settings: &'a [u8],
}

impl<'a> LogEvent<'a> {
    /// Wraps the bytes of one event, and fails if they are too short. `has_checksum` comes from the
    /// format description of its file.
    pub fn new(bytes: &'a [u8], has_checksum: bool) -> Result<Self, DamagedEvent> {
        let (header, rest) = bytes.split_first_chunk().ok_or(DamagedEvent)?;
        let checksum = if has_checksum { CHECKSUM_LENGTH } else { 0 };
        let body = &rest[..rest.len().checked_sub(checksum).ok_or(DamagedEvent)?];
        Ok(Self {
            header,
            body,
            bytes,
        })
    }

    #[must_use]
    pub const fn kind(&self) -> EventKind {
        match self.header[EVENT_TYPE_OFFSET] {
            QUERY_EVENT_TYPE | EXECUTE_LOAD_EVENT_TYPE | COMPRESSED_QUERY_EVENT_TYPE => {
                EventKind::Statement
            }
            3 | 4 => EventKind::EndOfFile,
            5 | 13 | 14 => EventKind::StatementContext,
            15 => EventKind::FormatDescription,
            16 | 38 => EventKind::Commit,
            19 => EventKind::TableMap,
            23..=25 | 30..=32 | 166..=171 => EventKind::Rows,
            26 => EventKind::Incident,
            162 => EventKind::Gtid,
            163 => EventKind::GtidList,
            // A server that sends a decrypted log marks this event as ignorable.
            164 if self.header[EVENT_FLAGS_OFFSET] & IGNORABLE_EVENT_FLAG == 0 => {
                EventKind::StartEncryption
            }
            27 | 160 | 161 | 164 => EventKind::Informational,
            _ => EventKind::Other,
        }
    }

    pub fn time(&self) -> Result<Timestamp, DamagedEvent> {
        let seconds = u32::from_le_bytes(bytes_at(self.header, 0)?);
        Timestamp::from_second(seconds.into()).map_err(|_| DamagedEvent)
    }

    pub fn server_id(&self) -> Result<u32, DamagedEvent> {
        bytes_at(self.header, EVENT_TYPE_OFFSET + 1).map(u32::from_le_bytes)
    }

    /// For a format description event: whether the other events of the file end with a checksum.
    #[must_use]
    pub fn file_has_checksums(&self) -> bool {
        self.bytes[self.bytes.len() - CHECKSUM_LENGTH - 1] == 1
    }

    /// The bytes of this format description event with its "file in use" flag cleared. With the
    /// flag set, `mariadb-binlog` would mistake a damaged event for the end of the file. The
    /// checksum stays valid, because it does not cover this flag.
    #[must_use]
    pub fn with_file_marked_closed(&self) -> Vec<u8> {
        let mut bytes = self.bytes.to_vec();
        bytes[EVENT_FLAGS_OFFSET] &= !FILE_IN_USE_FLAG;
        bytes
    }

    /// The transaction that this GTID event begins.
    pub fn transaction(&self) -> Result<LoggedTransaction, DamagedEvent> {
        let gtid = Gtid {
            sequence: u64::from_le_bytes(bytes_at(self.body, 0)?),
            domain: u32::from_le_bytes(bytes_at(self.body, 8)?),
            server: self.server_id()?,
        };
        Ok(LoggedTransaction {
            time: self.time()?,
            gtid,
        })
    }

    /// For a GTID event: whether its transaction is a single statement without a COMMIT.
    #[must_use]
    pub(crate) fn is_standalone_statement(&self) -> bool {
        self.has_gtid_flag(GTID_STANDALONE_FLAG)
    }

    /// For a GTID event: whether its transaction changes a definition.
    #[must_use]
    pub(crate) fn is_ddl(&self) -> bool {
        self.has_gtid_flag(GTID_DDL_FLAG)
    }

    /// For a GTID event: whether it begins a phase of an XA transaction.
    #[must_use]
    pub(crate) fn is_xa_phase(&self) -> bool {
        self.has_gtid_flag(GTID_XA_FLAGS)
    }

    fn has_gtid_flag(&self, mask: u8) -> bool {
        self.body.get(12).is_some_and(|flags| flags & mask != 0)
    }

    /// For a GTID list event: the GTID position at which the log file begins. If a domain has
    /// several GTIDs, the last one is used, because the server lists the newest last.
    pub fn start_position(&self) -> Result<GtidList, DamagedEvent> {
        // The highest four bits are flags.
        let count = u32::from_le_bytes(bytes_at(self.body, 0)?) & 0x0fff_ffff;

        let mut position = GtidList::default();
        for offset in (0..count as usize).map(|index| 4 + 16 * index) {
            let gtid = Gtid {
                domain: u32::from_le_bytes(bytes_at(self.body, offset)?),
                server: u32::from_le_bytes(bytes_at(self.body, offset + 4)?),
                sequence: u64::from_le_bytes(bytes_at(self.body, offset + 8)?),
            };
            position.0.insert(gtid.domain, gtid);
        }

        Ok(position)
    }

    /// For a format description event: whether it begins a relay log.
    #[must_use]
    pub(crate) const fn begins_relay_log(&self) -> bool {
        self.header[EVENT_FLAGS_OFFSET] & RELAY_LOG_FLAG != 0
    }

    /// If this is a checkpoint event: the name of the oldest file that a crash recovery reads.
    #[must_use]
    pub fn checkpoint_file(&self) -> Option<&'a str> {
        let (length, rest) = self.body.split_first_chunk()?;
        let name = rest.get(..u32::from_le_bytes(*length) as usize)?;
        let is_checkpoint = self.header[EVENT_TYPE_OFFSET] == CHECKPOINT_EVENT_TYPE;
        std::str::from_utf8(name).ok().filter(|_| is_checkpoint)
    }

    /// The table id in this table map or rows event.
    pub fn table_id(&self) -> Result<[u8; TABLE_ID_LENGTH], DamagedEvent> {
        bytes_at(self.body, 0)
    }

    /// The database of the table in this table map event.
    pub fn table_database(&self) -> Result<&'a [u8], DamagedEvent> {
        let offset = TABLE_ID_LENGTH + 2;
        let [length] = bytes_at(self.body, offset)?;
        self.body
            .get(offset + 1..offset + 1 + usize::from(length))
            .ok_or(DamagedEvent)
    }

    /// Whether this rows event is the last one of its statement.
    #[must_use]
    pub fn ends_statement(&self) -> bool {
        self.body
            .get(TABLE_ID_LENGTH)
            .is_some_and(|flags| flags & STATEMENT_END_FLAG != 0)
    }

    /// The bytes of this rows event, marked as the last one of its statement.
    #[must_use]
    pub fn with_statement_end_flag(&self) -> Vec<u8> {
        let mut body = self.body.to_vec();
        if let Some(flags) = body.get_mut(TABLE_ID_LENGTH) {
            *flags |= STATEMENT_END_FLAG;
        }
        self.with_body(self.header[EVENT_TYPE_OFFSET], &body)
    }

    pub fn statement(&self) -> Result<LoggedStatement<'a>, DamagedEvent> {
        let fixed_length = match self.header[EVENT_TYPE_OFFSET] {
            EXECUTE_LOAD_EVENT_TYPE => EXECUTE_LOAD_HEADER_LENGTH,
            _ => QUERY_HEADER_LENGTH,
        };
        let [database_length] = bytes_at(self.body, DATABASE_NAME_LENGTH_OFFSET)?;
        let status_length =
            u16::from_le_bytes(bytes_at(self.body, STATUS_VARIABLES_LENGTH_OFFSET)?);

        let (session_settings, rest) = self
            .body
            .split_at_checked(fixed_length + usize::from(status_length))
            .ok_or(DamagedEvent)?;
        let (database, rest) = rest
            .split_at_checked(database_length.into())
            .ok_or(DamagedEvent)?;

        // A NUL follows the database.
        let text = rest.get(1..).ok_or(DamagedEvent)?;
        let text = match self.header[EVENT_TYPE_OFFSET] {
            COMPRESSED_QUERY_EVENT_TYPE => {
                Cow::Owned(decompress_statement(text).ok_or(DamagedEvent)?)
            }
            _ => Cow::Borrowed(text),
        };
        Ok(LoggedStatement {
            database,
            text,
            session_settings,
        })
    }

    /// The bytes of this event, with its default database and text replaced by those of
    /// `statement`. A LOAD DATA event is returned unchanged, because it stores offsets into its
    /// text.
    #[must_use]
    pub fn with_statement(&self, statement: &LoggedStatement) -> Vec<u8> {
        if self.header[EVENT_TYPE_OFFSET] == EXECUTE_LOAD_EVENT_TYPE {
            return self.bytes.to_vec();
        }

        let mut body = [
            statement.session_settings,
            statement.database,
            &[0],
            &statement.text,
        ]
        .concat();
        body[DATABASE_NAME_LENGTH_OFFSET] = statement.database.len() as u8;
        self.with_body(QUERY_EVENT_TYPE, &body)
    }

    fn with_body(&self, type_code: u8, body: &[u8]) -> Vec<u8> {
        let has_checksum = self.bytes.len() > EVENT_HEADER_LENGTH + self.body.len();
        let mut header = *self.header;
        header[EVENT_TYPE_OFFSET] = type_code;
        encode_event(header, body, has_checksum)
    }
}

/// Builds a statement event that changes no setting of the session that replays it.
#[must_use]
pub(crate) fn encode_statement(text: &str, has_checksum: bool) -> Vec<u8> {
    let mut header = [0; EVENT_HEADER_LENGTH];
    header[EVENT_TYPE_OFFSET] = QUERY_EVENT_TYPE;
    // A NUL follows the empty database.
    let body = [&[0; QUERY_HEADER_LENGTH + 1], text.as_bytes()].concat();
    encode_event(header, &body, has_checksum)
}

/// Builds an event from a header and a body, and fills in its length and checksum.
#[must_use]
pub fn encode_event(
    mut header: [u8; EVENT_HEADER_LENGTH],
    body: &[u8],
    has_checksum: bool,
) -> Vec<u8> {
    let length = EVENT_HEADER_LENGTH + body.len() + if has_checksum { CHECKSUM_LENGTH } else { 0 };
    header[EVENT_LENGTH_OFFSET..EVENT_LENGTH_OFFSET + 4]
        .copy_from_slice(&(length as u32).to_le_bytes());

    let mut bytes = [&header, body].concat();
    if has_checksum {
        let mut checksum = flate2::Crc::new();
        checksum.update(&bytes);
        bytes.extend(checksum.sum().to_le_bytes());
    }
    bytes
}

/// Decompresses a statement written with `log_bin_compress`. The format is the size of the length
/// field, the length in big-endian, and zlib data.
fn decompress_statement(compressed: &[u8]) -> Option<Vec<u8>> {
    let (first, rest) = compressed.split_first()?;
    let (length, zlib) = rest.split_at_checked(usize::from(first & 0x07).min(4))?;
    let length = length
        .iter()
        .fold(0, |length, byte| length << 8 | usize::from(*byte));

    let mut text = Vec::with_capacity(length);
    flate2::Decompress::new(true)
        .decompress_vec(zlib, &mut text, flate2::FlushDecompress::Finish)
        .ok()?;
    (text.len() == length).then_some(text)
}

/// A place between two transactions in the binary logs of one server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPosition {
    pub file: String,
    pub offset: u64,
    /// It tells these logs from others of the same names.
    pub gtids: GtidList,
}
