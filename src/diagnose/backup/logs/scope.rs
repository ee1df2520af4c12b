//! Which events of a binary log apply to a backup that is not a copy of the whole server.
//!
//! A dump lacks the database `mysql`, may lack accounts, and may contain only some databases.

use std::borrow::Cow;
use std::collections::BTreeSet;

use model::backup::{BackupCreationMethod, BackupDescription};
use model::replication::log_event::{DamagedEvent, EventKind, LogEvent, LoggedStatement};
use sql::statement::piece::{Quoting, SqlToken, SqlTokenKind, tokenize_sql};

use super::staged_restore::{RestoreReplay, RestoreTracker};

/// The database name that is given to a logged statement whose default database is not in the
/// backup. If the statement relies on its default database, it then fails.
const PLACEHOLDER_DATABASE: &[u8] = b"information_schema";
/// How many bytes at the start of a statement are examined to classify it.
const STATEMENT_HEAD_BYTES: usize = 4096;

/// The databases that a backup contains. The temporary server that is started from the backup has
/// only these.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupScope {
    /// The backup is a copy of all files of the server.
    WholeServer,
    /// A dump of all databases. Databases that are created later belong to it too.
    AllDatabases,
    SelectedDatabases(Vec<String>),
}

impl BackupScope {
    #[must_use]
    pub fn from_backup(backup: &BackupDescription) -> Self {
        let contents = &backup.contents;
        match (backup.method, contents.has_all_databases) {
            (BackupCreationMethod::Logical, Some(true)) => Self::AllDatabases,
            (BackupCreationMethod::Logical, _) => Self::SelectedDatabases(
                contents
                    .databases
                    .iter()
                    .map(|database| database.name.clone())
                    .collect(),
            ),
            _ => Self::WholeServer,
        }
    }

    /// Whether the scope includes all user databases.
    #[must_use]
    pub const fn has_all_user_databases(&self) -> bool {
        !matches!(self, Self::SelectedDatabases(_))
    }

    fn has_rows_of(&self, database: &[u8]) -> bool {
        match self {
            Self::WholeServer => true,
            Self::AllDatabases => database != b"mysql",
            Self::SelectedDatabases(names) => names.iter().any(|name| name.as_bytes() == database),
        }
    }
}

/// Filters the events of a binary log, and drops those that the temporary server cannot apply.
#[derive(Clone, Debug)]
pub struct BinlogEventFilter {
    scope: BackupScope,
    restores: RestoreTracker,
    /// How many statements were skipped because they name no database of the backup.
    pub skipped_statement_count: u64,
    /// Buffered context events, which are kept or dropped together with the statement that follows
    /// them.
    pending_context_events: Vec<u8>,
    skipped_table_ids: BTreeSet<[u8; 6]>,
    /// The most recent rows event that passed the filter: first unchanged, then with the
    /// end-of-statement flag set. The second form is written if all later rows events of the
    /// statement are skipped.
    pending_rows_event_versions: Option<(Vec<u8>, Vec<u8>)>,
}

impl BinlogEventFilter {
    #[must_use]
    pub const fn new(scope: BackupScope) -> Self {
        Self {
            scope,
            restores: RestoreTracker::new(),
            skipped_statement_count: 0,
            pending_context_events: Vec::new(),
            skipped_table_ids: BTreeSet::new(),
            pending_rows_event_versions: None,
        }
    }

    /// Appends to `out` the bytes to apply for this event, if any.
    pub fn filter_event(
        &mut self,
        event: &LogEvent,
        out: &mut Vec<u8>,
    ) -> Result<(), DamagedEvent> {
        match event.kind() {
            EventKind::Informational
            | EventKind::GtidList
            | EventKind::EndOfFile
            | EventKind::Incident => {}
            _ if self.scope == BackupScope::WholeServer => out.extend(event.bytes),
            EventKind::StatementContext => self.pending_context_events.extend(event.bytes),
            EventKind::Statement => self.filter_statement_event(event, out)?,
            EventKind::TableMap if self.has_database(event.table_database()?) => {
                out.extend(event.bytes);
            }
            EventKind::TableMap => drop(self.skipped_table_ids.insert(event.table_id()?)),
            EventKind::Rows => self.filter_rows_event(event, out)?,
            _ => out.extend(event.bytes),
        }
        Ok(())
    }

    fn has_database(&self, database: &[u8]) -> bool {
        self.scope.has_rows_of(database) || self.restores.has_database(database)
    }

    fn filter_rows_event(
        &mut self,
        event: &LogEvent,
        out: &mut Vec<u8>,
    ) -> Result<(), DamagedEvent> {
        if self.skipped_table_ids.is_empty() {
            out.extend(event.bytes);
            return Ok(());
        }

        if !self.skipped_table_ids.contains(&event.table_id()?) {
            let rows = (event.bytes.to_vec(), event.with_statement_end_flag());
            if let Some((unchanged, _)) = self.pending_rows_event_versions.replace(rows) {
                out.extend(unchanged);
            }
        }

        if event.ends_statement() {
            if let Some((_, as_end)) = self.pending_rows_event_versions.take() {
                out.extend(as_end);
            }
            self.skipped_table_ids.clear();
        }

        Ok(())
    }

    fn filter_statement_event(
        &mut self,
        event: &LogEvent,
        out: &mut Vec<u8>,
    ) -> Result<(), DamagedEvent> {
        let pending_context = std::mem::take(&mut self.pending_context_events);
        let mut statement = event.statement()?;
        let subject = classify_statement(&statement.text);
        let mut is_changed = false;
        let mut may_fail = subject == StatementSubject::Accounts;

        if let BackupScope::SelectedDatabases(names) = &self.scope {
            let replay = match subject {
                StatementSubject::Data => {
                    self.restores
                        .plan_replay(statement.database, &statement.text, names)
                }
                _ => Some(RestoreReplay::Apply),
            };
            let has_default_database = self.has_database(statement.database);
            match replay {
                None if !has_default_database && !mentions_database(&statement.text, names) => {
                    self.skipped_statement_count += 1;
                    return Ok(());
                }
                None | Some(RestoreReplay::Apply) => {}
                Some(RestoreReplay::Skip) => return Ok(()),
                Some(RestoreReplay::Try) => may_fail = true,
                Some(RestoreReplay::Replace(text)) => {
                    (statement.text, is_changed) = (Cow::Owned(text), true);
                }
            }
            if !has_default_database {
                (statement.database, is_changed) = (PLACEHOLDER_DATABASE, true);
            }
        }
        if may_fail {
            (statement.text, is_changed) = (Cow::Owned(wrap_to_ignore_errors(&statement)), true);
        }

        out.extend(pending_context);
        if is_changed {
            out.extend(event.with_statement(&statement));
        } else {
            out.extend(event.bytes);
        }
        Ok(())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StatementSubject {
    Accounts,
    Transaction,
    Data,
}

fn classify_statement(text: &[u8]) -> StatementSubject {
    let head = String::from_utf8_lossy(&text[..text.len().min(STATEMENT_HEAD_BYTES)]);
    let words =
        tokenize_sql(&head, Quoting::default()).filter(|piece| piece.kind == SqlTokenKind::Word);
    let words: Vec<String> = words
        .take(4)
        .map(|word| word.text.to_ascii_uppercase())
        .collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();

    match words[..] {
        ["GRANT" | "DENY" | "REVOKE", ..]
        | ["CREATE" | "ALTER" | "DROP" | "RENAME", "USER" | "ROLE", ..]
        | ["CREATE", "OR", "REPLACE", "USER" | "ROLE"]
        | ["SET", "PASSWORD", ..]
        | ["SET", "DEFAULT", "ROLE", ..] => StatementSubject::Accounts,
        [
            "BEGIN" | "COMMIT" | "ROLLBACK" | "SAVEPOINT" | "XA" | "FLUSH",
            ..,
        ] => StatementSubject::Transaction,
        _ => StatementSubject::Data,
    }
}

/// Whether one of `names` appears before a dot in `text`, under any quoting mode.
fn mentions_database(text: &[u8], names: &[String]) -> bool {
    let text = String::from_utf8_lossy(text);
    let is_name = |piece: &SqlToken| {
        let quotes = ['`', '"'];
        let word = piece.text.replace(quotes, "");
        matches!(piece.kind, SqlTokenKind::Word | SqlTokenKind::QuotedName)
            && names
                .iter()
                .any(|name| name.replace(quotes, "").eq_ignore_ascii_case(&word))
    };

    Quoting::ALL.into_iter().any(|quoting| {
        let tokenize = || tokenize_sql(&text, quoting).filter(SqlToken::is_significant);
        tokenize()
            .zip(tokenize().skip(1))
            .any(|(name, dot)| dot.is_symbol(".") && is_name(&name))
    })
}

/// Wraps a statement so that it ignores errors: the account or table that it names may not
/// be in the backup.
fn wrap_to_ignore_errors(statement: &LoggedStatement) -> Vec<u8> {
    let begin: &[u8] = b"BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;\n";
    [begin, &statement.text, b"\n; END"].concat()
}
