//! Which events of a binary log apply to a backup that is not a copy of the whole server.
//!
//! A dump lacks the database `mysql`, may lack accounts, and may contain only some databases.

use std::borrow::Cow;
use std::collections::BTreeSet;

use crate::model::backup::{Backup, Method};
use crate::model::log_event::{DamagedEvent, EventKind, LogEvent, LoggedStatement};
use crate::model::sql::piece::{Piece, PieceKind, Quoting, pieces};

/// The default database instead of one that the backup lacks: a statement that relies on it fails.
const NO_DATABASE: &[u8] = b"information_schema";
/// The kind of a statement is recognised within this many bytes.
const HEAD_LENGTH: usize = 4096;

/// The databases that a temporary server has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// A copy of all files.
    Server,
    /// A dump of all databases. Those that are created later belong to it.
    AllDatabases,
    Databases(Vec<String>),
}

impl Scope {
    #[must_use]
    pub fn of(backup: &Backup) -> Self {
        let contents = &backup.contents;
        match (backup.method, contents.has_all_databases) {
            (Method::Logical, Some(true)) => Self::AllDatabases,
            (Method::Logical, _) => Self::Databases(
                contents
                    .databases
                    .iter()
                    .map(|database| database.name.clone())
                    .collect(),
            ),
            _ => Self::Server,
        }
    }

    /// Whether it has all databases of users.
    #[must_use]
    pub const fn is_complete(&self) -> bool {
        !matches!(self, Self::Databases(_))
    }

    fn has_rows_of(&self, database: &[u8]) -> bool {
        match self {
            Self::Server => true,
            Self::AllDatabases => database != b"mysql",
            Self::Databases(names) => names.iter().any(|name| name.as_bytes() == database),
        }
    }
}

/// Passes on the events of transactions, without those that the temporary server cannot apply.
#[derive(Clone, Debug)]
pub struct EventFilter {
    scope: Scope,
    /// How many statements were skipped because they name no database of the backup.
    pub skipped_statements: u64,
    /// Events that belong to the next statement.
    context: Vec<u8>,
    skipped_tables: BTreeSet<[u8; 6]>,
    /// The last rows event, as it is and as the end of its statement: later ones may be skipped.
    held_rows: Option<(Vec<u8>, Vec<u8>)>,
}

impl EventFilter {
    #[must_use]
    pub const fn new(scope: Scope) -> Self {
        Self {
            scope,
            skipped_statements: 0,
            context: Vec::new(),
            skipped_tables: BTreeSet::new(),
            held_rows: None,
        }
    }

    /// Appends what is applied for this event to `out`.
    ///
    /// # Errors
    /// [`DamagedEvent`].
    pub fn push(&mut self, event: &LogEvent, out: &mut Vec<u8>) -> Result<(), DamagedEvent> {
        match event.kind() {
            EventKind::Remark
            | EventKind::GtidList
            | EventKind::EndOfFile
            | EventKind::Incident => {}
            _ if self.scope == Scope::Server => out.extend(event.bytes),
            EventKind::StatementContext => self.context.extend(event.bytes),
            EventKind::Statement => self.push_statement(event, out)?,
            EventKind::TableMap if self.scope.has_rows_of(event.table_database()?) => {
                out.extend(event.bytes);
            }
            EventKind::TableMap => drop(self.skipped_tables.insert(event.table_id()?)),
            EventKind::Rows => self.push_rows(event, out)?,
            _ => out.extend(event.bytes),
        }
        Ok(())
    }

    fn push_rows(&mut self, event: &LogEvent, out: &mut Vec<u8>) -> Result<(), DamagedEvent> {
        if self.skipped_tables.is_empty() {
            out.extend(event.bytes);
            return Ok(());
        }
        if !self.skipped_tables.contains(&event.table_id()?) {
            let rows = (event.bytes.to_vec(), event.as_end_of_statement());
            out.extend(
                self.held_rows
                    .replace(rows)
                    .into_iter()
                    .flat_map(|(unchanged, _)| unchanged),
            );
        }
        if event.ends_statement() {
            out.extend(
                self.held_rows
                    .take()
                    .into_iter()
                    .flat_map(|(_, as_end)| as_end),
            );
            self.skipped_tables.clear();
        }
        Ok(())
    }

    fn push_statement(&mut self, event: &LogEvent, out: &mut Vec<u8>) -> Result<(), DamagedEvent> {
        let context = std::mem::take(&mut self.context);
        let mut statement = event.statement()?;
        let subject = subject_of(&statement.text);
        let mut is_changed = false;

        if let Scope::Databases(names) = &self.scope
            && !self.scope.has_rows_of(statement.database)
        {
            if subject == Subject::Data && !names_a_database(&statement.text, names) {
                self.skipped_statements += 1;
                return Ok(());
            }
            (statement.database, is_changed) = (NO_DATABASE, true);
        }
        if subject == Subject::Accounts {
            (statement.text, is_changed) = (Cow::Owned(ignoring_errors(&statement)), true);
        }

        out.extend(context);
        if is_changed {
            out.extend(event.with_statement(&statement));
        } else {
            out.extend(event.bytes);
        }
        Ok(())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Subject {
    Accounts,
    Transaction,
    Data,
}

fn subject_of(text: &[u8]) -> Subject {
    let head = String::from_utf8_lossy(&text[..text.len().min(HEAD_LENGTH)]);
    let words = pieces(&head, Quoting::default()).filter(|piece| piece.kind == PieceKind::Word);
    let words: Vec<String> = words
        .take(4)
        .map(|word| word.text.to_ascii_uppercase())
        .collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    match words[..] {
        ["GRANT" | "REVOKE", ..]
        | ["CREATE" | "ALTER" | "DROP" | "RENAME", "USER" | "ROLE", ..]
        | ["CREATE", "OR", "REPLACE", "USER" | "ROLE"]
        | ["SET", "PASSWORD", ..]
        | ["SET", "DEFAULT", "ROLE", ..] => Subject::Accounts,
        [
            "BEGIN" | "COMMIT" | "ROLLBACK" | "SAVEPOINT" | "XA" | "FLUSH",
            ..,
        ] => Subject::Transaction,
        _ => Subject::Data,
    }
}

/// Whether one of `names` stands before a dot, however quotes are read.
fn names_a_database(text: &[u8], names: &[String]) -> bool {
    let text = String::from_utf8_lossy(text);
    let is_name = |piece: &Piece| {
        let quotes = ['`', '"'];
        let word = piece.text.replace(quotes, "");
        matches!(piece.kind, PieceKind::Word | PieceKind::Name)
            && names
                .iter()
                .any(|name| name.replace(quotes, "").eq_ignore_ascii_case(&word))
    };
    Quoting::ALL.into_iter().any(|quoting| {
        let read = || pieces(&text, quoting).filter(Piece::counts);
        read()
            .zip(read().skip(1))
            .any(|(name, dot)| dot.is_symbol(".") && is_name(&name))
    })
}

/// The account or the table that it names may not be in the backup.
fn ignoring_errors(statement: &LoggedStatement) -> Vec<u8> {
    let begin: &[u8] = b"BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;\n";
    [begin, &statement.text, b"\n; END"].concat()
}
