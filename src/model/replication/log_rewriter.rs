//! Turns the binary log of a move's source into one that an ordinary client replays on its target.
//!
//! The result has no GTIDs or server ids, so the target logs and replicates the changes as its own.
//! Small transactions are merged, large ones are passed on in parts, and each commit also stores how
//! far the target has come.

use std::collections::BTreeSet;
use std::mem::take;

use super::gtid::Gtid;
use super::log_event::{
    BINLOG_MAGIC, DamagedEvent, EVENT_HEADER_LENGTH, EventKind, LogEvent, LogPosition,
    LoggedStatement, encode_statement, event_length,
};
use sql::dump::meaning::{ObjectKind, ObjectName, StatementMeaning, classify_statement};
use sql::dump::tokens::Tokens;
use sql::statement::Quoting;
use sql::statement::database_name::is_builtin_database;

use super::move_position::store_position_sql;

/// The row events of a statement become one packet, which `max_allowed_packet` limits.
const MAX_STATEMENT_BYTES: usize = 256 << 10;
/// A transaction of this size is passed on before its end is read.
const MAX_HELD_BYTES: usize = 4 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnusableLog {
    #[error("it has a damaged or unknown event")]
    Damaged,
    #[error("the server has noted a change that it could not log")]
    Incident,
    #[error("it has an XA transaction")]
    Xa,
}

impl From<DamagedEvent> for UnusableLog {
    fn from(_: DamagedEvent) -> Self {
        Self::Damaged
    }
}

/// What the log has had besides changes of rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OtherChanges {
    pub has_definitions: bool,
    /// These are not replayed: they may be about the target's root, or its other accounts.
    pub has_accounts: bool,
}

/// The rows that replayed statements have changed. A statement can have another result on the target,
/// so these must be compared again (safety O3).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnprovenRows {
    /// Each as `DATABASE.TABLE`.
    pub altered_tables: BTreeSet<String>,
    /// Through triggers and functions, a statement that changes rows can reach any table.
    pub is_anywhere: bool,
}

/// The next bytes of the log for the target.
#[derive(Debug, Default)]
pub struct LogPart {
    pub bytes: Vec<u8>,
    /// Whether it ends within a transaction, so that the next part belongs to the same log.
    pub is_continued: bool,
}

/// The transaction whose end has not been read yet.
#[derive(Default)]
struct Transaction {
    /// Whether the target has got a part of it.
    is_passed_on: bool,
    gtid: Option<Gtid>,
    is_standalone: bool,
    is_ddl: bool,
    events: Vec<u8>,
    table_maps: Vec<u8>,
    left_out_tables: Vec<[u8; 6]>,
    rows: Vec<u8>,
    /// Where the last event of `rows` begins.
    last_rows_offset: usize,
}

pub struct LogRewriter {
    /// The end of the last complete transaction.
    pub position: LogPosition,
    pub other_changes: OtherChanges,
    pub unproven: UnprovenRows,
    left_out_databases: Vec<String>,
    /// The first event of the present file.
    format: Vec<u8>,
    has_checksums: bool,
    /// The beginning of an incomplete event.
    unread: Vec<u8>,
    read_offset: u64,
    transaction: Transaction,
    output: Vec<u8>,
    has_begun: bool,
}

impl LogRewriter {
    #[must_use]
    pub fn new(position: LogPosition, left_out_databases: Vec<String>) -> Self {
        Self {
            read_offset: position.offset,
            position,
            other_changes: OtherChanges::default(),
            left_out_databases,
            unproven: UnprovenRows::default(),
            format: Vec::new(),
            has_checksums: false,
            unread: Vec::new(),
            transaction: Transaction::default(),
            output: Vec::new(),
            has_begun: false,
        }
    }

    /// The offset of the bytes that [`Self::rewrite`] expects next.
    #[must_use]
    pub fn next_offset(&self) -> u64 {
        self.read_offset + self.unread.len() as u64
    }

    /// Continues in the file of the position, or at the start of a later one. `head` is its beginning.
    /// What a crash has cut short in the former file was never committed. If the target has got a
    /// part of that, the caller ends its log, which rolls it back.
    pub fn open_file(&mut self, name: &str, head: &[u8]) -> Result<(), UnusableLog> {
        let events = head.strip_prefix(&BINLOG_MAGIC).ok_or(DamagedEvent)?;
        let format = LogEvent::new(first_event(events)?.ok_or(DamagedEvent)?, false)?;
        self.has_checksums = format.file_has_checksums();
        self.format = format.with_file_marked_closed();
        if self.position.file != name {
            name.clone_into(&mut self.position.file);
            self.position.offset = BINLOG_MAGIC.len() as u64;
        }
        self.read_offset = self.position.offset;
        self.unread.clear();
        self.transaction = Transaction::default();
        self.has_begun = false;
        Ok(())
    }

    /// Returns the transactions that `bytes` complete, and what they have of a large one.
    pub fn rewrite(&mut self, bytes: &[u8]) -> Result<LogPart, UnusableLog> {
        let continues_log = self.transaction.is_passed_on;
        let mut input = take(&mut self.unread);
        input.extend_from_slice(bytes);
        let (mut rest, start) = (&input[..], self.position.offset);
        while let Some(event) = first_event(rest)? {
            rest = &rest[event.len()..];
            self.read_offset += event.len() as u64;
            self.add_event(LogEvent::new(event, self.has_checksums)?)?;
        }
        let used = input.len() - rest.len();
        input.drain(..used);
        self.unread = input;

        if self.position.offset != start {
            self.commit();
        }
        if self.transaction.is_passed_on || self.transaction.events.len() >= MAX_HELD_BYTES {
            self.pass_on_transaction();
        }
        let mut bytes = take(&mut self.output);
        if !continues_log && !bytes.is_empty() {
            bytes = [&BINLOG_MAGIC[..], &self.format, &bytes].concat();
        }
        Ok(LogPart {
            bytes,
            is_continued: self.transaction.is_passed_on,
        })
    }

    fn pass_on_transaction(&mut self) {
        if !self.transaction.is_standalone && !self.has_begun {
            self.push_statement("BEGIN");
            self.has_begun = true;
        }
        self.output.append(&mut self.transaction.events);
        self.transaction.is_passed_on = true;
    }

    fn add_event(&mut self, event: LogEvent) -> Result<(), UnusableLog> {
        match event.kind() {
            EventKind::Gtid if event.is_xa_phase() => return Err(UnusableLog::Xa),
            // A crash ends the file, so no transaction begins within another.
            EventKind::Gtid if self.transaction.is_passed_on => return Err(UnusableLog::Damaged),
            EventKind::Gtid => {
                self.transaction = Transaction {
                    gtid: Some(event.transaction()?.gtid),
                    is_standalone: event.is_standalone_statement(),
                    is_ddl: event.is_ddl(),
                    ..Transaction::default()
                };
            }
            EventKind::Statement => self.add_statement(event)?,
            EventKind::StatementContext => self.transaction.events.extend(event.bytes),
            EventKind::TableMap if self.is_left_out(event.table_database()?) => {
                self.transaction.left_out_tables.push(event.table_id()?);
            }
            EventKind::TableMap => self.transaction.table_maps.extend(event.bytes),
            EventKind::Rows => self.transaction.add_rows(event, self.has_checksums)?,
            EventKind::Commit => self.end_transaction(false),
            EventKind::Incident => return Err(UnusableLog::Incident),
            EventKind::StartEncryption | EventKind::Other => return Err(UnusableLog::Damaged),
            EventKind::FormatDescription
            | EventKind::GtidList
            | EventKind::EndOfFile
            | EventKind::Informational => {
                if self.transaction.gtid.is_none() {
                    self.position.offset = self.read_offset;
                }
            }
        }
        Ok(())
    }

    fn add_statement(&mut self, event: LogEvent) -> Result<(), UnusableLog> {
        let statement = event.statement()?;
        if matches!(&*statement.text, b"COMMIT" | b"ROLLBACK") {
            self.end_transaction(&*statement.text == b"ROLLBACK");
            return Ok(());
        }

        let meaning = classify_statement(&statement.text, Quoting::default());
        if self.is_about_server(&statement, &meaning) {
            self.other_changes.has_accounts = true;
        } else {
            self.note_effects(&statement, &meaning);
            self.transaction.events.extend(event.bytes);
        }
        if self.transaction.is_standalone {
            self.end_transaction(false);
        }
        Ok(())
    }

    fn note_effects(&mut self, statement: &LoggedStatement, meaning: &StatementMeaning) {
        let words = || Tokens::new(&statement.text, Quoting::default());
        let unproven = &mut self.unproven;
        if !self.transaction.is_ddl && !self.transaction.is_standalone {
            unproven.is_anywhere |=
                !words().consume_if_one_of(&["SAVEPOINT", "ROLLBACK", "RELEASE"]);
            return;
        }

        let is_temporary = (words().take(4)).any(|word| word.is_keyword_or_symbol("TEMPORARY"));
        self.other_changes.has_definitions |= !is_temporary;
        match meaning {
            StatementMeaning::AlterTable(table) if words().consume_if_next(&["ALTER"]) => {
                let default = String::from_utf8_lossy(statement.database);
                let database = table.database.as_deref().unwrap_or(&default);
                (unproven.altered_tables).insert(format!("{database}.{}", table.name));
            }
            StatementMeaning::Create(creation) if creation.kind == ObjectKind::Table => {
                unproven.is_anywhere |= words().any(|word| word.is_keyword_or_symbol("SELECT"));
            }
            // An altered table may get the name of one that was compared.
            _ if words().consume_if_next(&["RENAME"]) => {
                unproven.is_anywhere |= !unproven.altered_tables.is_empty();
            }
            _ => {}
        }
    }

    /// Whether a statement changes accounts, the server, or a database that is not moved.
    fn is_about_server(&self, statement: &LoggedStatement, meaning: &StatementMeaning) -> bool {
        let is_left_out = |object: &ObjectName| {
            let named = object.database.as_ref().map(String::as_bytes);
            self.is_left_out(named.unwrap_or(statement.database))
        };
        match meaning {
            StatementMeaning::ChangeAccounts { .. } | StatementMeaning::Administration => true,
            // The server logs these with their database as the default one.
            StatementMeaning::CreateDatabase { .. }
            | StatementMeaning::AlterDatabase { .. }
            | StatementMeaning::DropDatabase(_) => self.is_left_out(statement.database),
            StatementMeaning::Create(creation) => is_left_out(&creation.name),
            StatementMeaning::Drop { names, .. } => names.iter().all(is_left_out),
            StatementMeaning::AlterTable(table) | StatementMeaning::ChangeRows { table, .. } => {
                is_left_out(table)
            }
            _ => Tokens::new(&statement.text, Quoting::default())
                .consume_if_next(&["RENAME", "USER"]),
        }
    }

    fn is_left_out(&self, database: &[u8]) -> bool {
        let name = String::from_utf8_lossy(database);
        is_builtin_database(&name) || self.left_out_databases.iter().any(|it| *it == name)
    }

    /// A transaction that is rolled back has changed a table without transactions, too.
    fn end_transaction(&mut self, is_rolled_back: bool) {
        let is_alone = self.transaction.is_standalone || self.transaction.is_ddl || is_rolled_back;
        if is_alone && self.has_begun && !self.transaction.is_passed_on {
            self.commit();
        }
        self.pass_on_transaction();
        let transaction = take(&mut self.transaction);
        if is_rolled_back {
            self.push_statement("ROLLBACK");
        }

        self.position.offset = self.read_offset;
        let gtids = &mut self.position.gtids.0;
        gtids.extend(transaction.gtid.map(|it| (it.domain, it)));
        if is_alone {
            self.commit();
        }
    }

    fn commit(&mut self) {
        self.push_statement(&store_position_sql(&self.position));
        if take(&mut self.has_begun) {
            self.push_statement("COMMIT");
        }
    }

    fn push_statement(&mut self, text: &str) {
        let event = encode_statement(text, self.has_checksums);
        self.output.extend(event);
    }
}

impl Transaction {
    /// Splits a large statement into several, each with the table maps.
    fn add_rows(&mut self, event: LogEvent, has_checksums: bool) -> Result<(), DamagedEvent> {
        if !self.left_out_tables.contains(&event.table_id()?) {
            self.last_rows_offset = self.rows.len();
            self.rows.extend(event.bytes);
        }
        let is_due = event.ends_statement() || self.rows.len() >= MAX_STATEMENT_BYTES;
        if is_due && !self.rows.is_empty() {
            let (earlier, last) = self.rows.split_at(self.last_rows_offset);
            let last = LogEvent::new(last, has_checksums)?.with_statement_end_flag();
            self.events
                .extend([&self.table_maps, earlier, &last].concat());
            self.rows.clear();
        }
        if event.ends_statement() {
            self.table_maps.clear();
            self.left_out_tables.clear();
        }
        Ok(())
    }
}

/// `None` if it is incomplete.
fn first_event(bytes: &[u8]) -> Result<Option<&[u8]>, DamagedEvent> {
    match bytes.first_chunk().map(event_length) {
        Some(length) if length < EVENT_HEADER_LENGTH => Err(DamagedEvent),
        length => Ok(length.and_then(|it| bytes.get(..it))),
    }
}

#[cfg(test)]
mod tests;
