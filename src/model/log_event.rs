//! The events of a binary log, as far as a replay has to understand them.
//!
//! The layouts are those of `sql/log_event.h` in the server's source. Numbers are little-endian.

use std::borrow::Cow;

use jiff::Timestamp;

use super::changes::Change;
use super::gtid::{Gtid, GtidList};

/// The first bytes of every binary log.
pub const MAGIC: [u8; 4] = *b"\xfebin";
/// Time (4), type (1), server id (4), length (4), end position (4) and flags (2).
pub const HEADER_LENGTH: usize = 19;

const CHECKSUM_LENGTH: usize = 4;
const TYPE_AT: usize = 4;
const LENGTH_AT: usize = 9;
const FLAGS_AT: usize = 17;
/// In the flags of a format description: the server has not closed the file.
const IN_USE: u8 = 0x01;
/// In the flags of any event: a reader may skip it.
const IGNORABLE: u8 = 0x80;
/// In a GTID event: one statement follows, and no COMMIT.
const STANDALONE: u8 = 0x01;
/// In a rows event, after the table id: it is the last one of its statement.
const STATEMENT_END: u8 = 0x01;
const TABLE_ID_LENGTH: usize = 6;

const QUERY: u8 = 2;
const EXECUTE_LOAD: u8 = 18;
const COMPRESSED_QUERY: u8 = 165;
/// Thread (4), duration (4), length of the database (1), error (2), length of the status (2).
const QUERY_HEADER_LENGTH: usize = 13;
const EXECUTE_LOAD_HEADER_LENGTH: usize = 26;
const DATABASE_LENGTH_AT: usize = 8;
const STATUS_LENGTH_AT: usize = 11;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    FormatDescription,
    /// The rest of the file is encrypted.
    StartEncryption,
    GtidList,
    Gtid,
    Statement,
    /// An auto-increment value, a random seed or a user variable for the next statement.
    StatementContext,
    TableMap,
    Rows,
    /// XID, or XA PREPARE.
    Commit,
    /// The server has continued in another file, or was shut down.
    EndOfFile,
    /// The server could not log a change.
    Incident,
    /// Changes no data: a checkpoint, or the text of a statement that is logged as rows.
    Remark,
    Other,
}

/// An event is shorter than its type requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it contains a damaged event")]
pub struct DamagedEvent;

/// The length of the event that begins with this header.
#[must_use]
pub fn event_length(header: &[u8; HEADER_LENGTH]) -> usize {
    let [a, b, c, d] = [0, 1, 2, 3].map(|offset| header[LENGTH_AT + offset]);
    u32::from_le_bytes([a, b, c, d]) as usize
}

/// When a log was created, from its first eight bytes.
#[must_use]
pub fn creation_time(start: &[u8]) -> Option<Timestamp> {
    let seconds = u32::from_le_bytes(bytes_at(start.strip_prefix(&MAGIC)?, 0).ok()?);
    Timestamp::from_second(seconds.into()).ok()
}

fn bytes_at<const N: usize>(bytes: &[u8], at: usize) -> Result<[u8; N], DamagedEvent> {
    let found = bytes.get(at..).and_then(<[u8]>::first_chunk);
    found.copied().ok_or(DamagedEvent)
}

/// One event, with its header and its checksum.
#[derive(Clone, Copy, Debug)]
pub struct LogEvent<'a> {
    header: &'a [u8; HEADER_LENGTH],
    body: &'a [u8],
    pub bytes: &'a [u8],
}

/// A statement in a binary log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedStatement<'a> {
    /// The default database of the session; empty: none.
    pub database: &'a [u8],
    pub text: Cow<'a, [u8]>,
    /// Everything between the header of the event and the database.
    settings: &'a [u8],
}

impl<'a> LogEvent<'a> {
    /// `has_checksum`: as the format description of its file says.
    ///
    /// # Errors
    /// It is too short.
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
        match self.header[TYPE_AT] {
            QUERY | EXECUTE_LOAD | COMPRESSED_QUERY => EventKind::Statement,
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
            164 if self.header[FLAGS_AT] & IGNORABLE == 0 => EventKind::StartEncryption,
            27 | 160 | 161 | 164 => EventKind::Remark,
            _ => EventKind::Other,
        }
    }

    /// # Errors
    /// [`DamagedEvent`].
    pub fn time(&self) -> Result<Timestamp, DamagedEvent> {
        let seconds = u32::from_le_bytes(bytes_at(self.header, 0)?);
        Timestamp::from_second(seconds.into()).map_err(|_| DamagedEvent)
    }

    /// # Errors
    /// [`DamagedEvent`].
    pub fn server_id(&self) -> Result<u32, DamagedEvent> {
        bytes_at(self.header, TYPE_AT + 1).map(u32::from_le_bytes)
    }

    /// Of a format description: whether the other events end with a checksum.
    #[must_use]
    pub fn announces_checksums(&self) -> bool {
        self.bytes[self.bytes.len() - CHECKSUM_LENGTH - 1] == 1
    }

    /// A format description as that of a closed file; its checksum does not cover that flag. In an
    /// open file, `mariadb-binlog` would take a damaged event for the end.
    #[must_use]
    pub fn as_closed(&self) -> Vec<u8> {
        let mut bytes = self.bytes.to_vec();
        bytes[FLAGS_AT] &= !IN_USE;
        bytes
    }

    /// Of a GTID event: the transaction that it begins.
    ///
    /// # Errors
    /// [`DamagedEvent`].
    pub fn transaction(&self) -> Result<Change, DamagedEvent> {
        let gtid = Gtid {
            sequence: u64::from_le_bytes(bytes_at(self.body, 0)?),
            domain: u32::from_le_bytes(bytes_at(self.body, 8)?),
            server: self.server_id()?,
        };
        Ok(Change {
            at: self.time()?,
            gtid,
        })
    }

    /// Of a GTID event: whether the transaction ends with its first statement.
    #[must_use]
    pub fn is_standalone(&self) -> bool {
        self.body
            .get(12)
            .is_some_and(|flags| flags & STANDALONE != 0)
    }

    /// Of a GTID list: the position at which the file begins. Of several GTIDs of a domain, the
    /// server lists the newest one last.
    ///
    /// # Errors
    /// [`DamagedEvent`].
    pub fn position(&self) -> Result<GtidList, DamagedEvent> {
        // The highest four bits are flags.
        let count = u32::from_le_bytes(bytes_at(self.body, 0)?) & 0x0fff_ffff;
        let mut position = GtidList::default();
        for at in (0..count as usize).map(|index| 4 + 16 * index) {
            let gtid = Gtid {
                domain: u32::from_le_bytes(bytes_at(self.body, at)?),
                server: u32::from_le_bytes(bytes_at(self.body, at + 4)?),
                sequence: u64::from_le_bytes(bytes_at(self.body, at + 8)?),
            };
            position.0.insert(gtid.domain, gtid);
        }
        Ok(position)
    }

    /// Of a table map or a rows event.
    ///
    /// # Errors
    /// [`DamagedEvent`].
    pub fn table_id(&self) -> Result<[u8; TABLE_ID_LENGTH], DamagedEvent> {
        bytes_at(self.body, 0)
    }

    /// Of a table map: the database of the table.
    ///
    /// # Errors
    /// [`DamagedEvent`].
    pub fn table_database(&self) -> Result<&'a [u8], DamagedEvent> {
        let at = TABLE_ID_LENGTH + 2;
        let [length] = bytes_at(self.body, at)?;
        self.body
            .get(at + 1..at + 1 + usize::from(length))
            .ok_or(DamagedEvent)
    }

    /// Of a rows event.
    #[must_use]
    pub fn ends_statement(&self) -> bool {
        self.body
            .get(TABLE_ID_LENGTH)
            .is_some_and(|flags| flags & STATEMENT_END != 0)
    }

    /// A rows event as the last one of its statement.
    #[must_use]
    pub fn as_end_of_statement(&self) -> Vec<u8> {
        let mut body = self.body.to_vec();
        if let Some(flags) = body.get_mut(TABLE_ID_LENGTH) {
            *flags |= STATEMENT_END;
        }
        self.with_body(self.header[TYPE_AT], &body)
    }

    /// # Errors
    /// [`DamagedEvent`].
    pub fn statement(&self) -> Result<LoggedStatement<'a>, DamagedEvent> {
        let fixed = match self.header[TYPE_AT] {
            EXECUTE_LOAD => EXECUTE_LOAD_HEADER_LENGTH,
            _ => QUERY_HEADER_LENGTH,
        };
        let [database_length] = bytes_at(self.body, DATABASE_LENGTH_AT)?;
        let status_length = u16::from_le_bytes(bytes_at(self.body, STATUS_LENGTH_AT)?);
        let (settings, rest) = self
            .body
            .split_at_checked(fixed + usize::from(status_length))
            .ok_or(DamagedEvent)?;
        let (database, rest) = rest
            .split_at_checked(database_length.into())
            .ok_or(DamagedEvent)?;

        // A NUL follows the database.
        let text = rest.get(1..).ok_or(DamagedEvent)?;
        let text = match self.header[TYPE_AT] {
            COMPRESSED_QUERY => Cow::Owned(decompress(text).ok_or(DamagedEvent)?),
            _ => Cow::Borrowed(text),
        };
        Ok(LoggedStatement {
            database,
            text,
            settings,
        })
    }

    /// This event with another default database or text. LOAD DATA stays as it is: it refers to
    /// offsets in its text.
    #[must_use]
    pub fn with_statement(&self, statement: &LoggedStatement) -> Vec<u8> {
        if self.header[TYPE_AT] == EXECUTE_LOAD {
            return self.bytes.to_vec();
        }
        let mut body = [
            statement.settings,
            statement.database,
            &[0],
            &statement.text,
        ]
        .concat();
        body[DATABASE_LENGTH_AT] = statement.database.len() as u8;
        self.with_body(QUERY, &body)
    }

    fn with_body(&self, type_code: u8, body: &[u8]) -> Vec<u8> {
        let has_checksum = self.bytes.len() > HEADER_LENGTH + self.body.len();
        let mut header = *self.header;
        header[TYPE_AT] = type_code;
        encode_event(header, body, has_checksum)
    }
}

/// An event of this header and body, with its length and checksum.
#[must_use]
pub fn encode_event(mut header: [u8; HEADER_LENGTH], body: &[u8], has_checksum: bool) -> Vec<u8> {
    let length = HEADER_LENGTH + body.len() + if has_checksum { CHECKSUM_LENGTH } else { 0 };
    header[LENGTH_AT..LENGTH_AT + 4].copy_from_slice(&(length as u32).to_le_bytes());

    let mut bytes = [&header, body].concat();
    if has_checksum {
        let mut checksum = flate2::Crc::new();
        checksum.update(&bytes);
        bytes.extend(checksum.sum().to_le_bytes());
    }
    bytes
}

/// The text of `log_bin_compress`: the size of a length, that length in big-endian, and zlib.
fn decompress(compressed: &[u8]) -> Option<Vec<u8>> {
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
