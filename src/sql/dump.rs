//! SQL files as streams of statements, as the `mariadb` client reads them.
//!
//! Everything here works on bytes: a dump may be in any character set, and may contain raw BLOBs.

pub mod archive;
mod dynamic_sql;
pub mod effects;
pub mod enum_columns;
mod exporters;
mod foreign_text;
pub mod inventory;
pub mod large_values;
pub mod meaning;
pub mod portability;
pub mod qualified_names;
mod reader;
pub mod references;
pub mod row_pieces;
mod scan;
mod split;
pub mod substitutions;
mod table_size;
pub mod tokens;
pub mod transaction;
mod values;
pub mod versioning;

#[cfg(test)]
mod tests;

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

pub use reader::{DumpReadOptions, DumpReader, DumpStatement};

/// The largest statement in bytes: no server accepts a larger packet.
pub(crate) const MAX_STATEMENT_BYTES: usize = 1 << 30;

/// The decompressed bytes of a file, in pieces of any size.
pub type DumpChunks = Box<dyn Iterator<Item = Result<Vec<u8>, DumpError>> + Send>;

/// The file and line at which a statement of a dump begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DumpLocation {
    /// The name of the file, if it is in an archive or a `source` command names it. `None` if the
    /// statement is in the dump itself.
    pub file: Option<Arc<str>>,
    /// The line number, starting at 1.
    pub line: u64,
}

impl fmt::Display for DumpLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}", self.line)?;
        match &self.file {
            Some(file) => write!(f, " of {file}"),
            None => Ok(()),
        }
    }
}

/// A statement that is to be sent to a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutgoingStatement {
    pub text: Vec<u8>,
    /// Where the statement begins in its file. `None` if it is not from a file.
    pub location: Option<DumpLocation>,
}

impl From<DumpStatement> for OutgoingStatement {
    fn from(statement: DumpStatement) -> Self {
        Self {
            text: statement.text,
            location: Some(statement.location),
        }
    }
}

impl From<String> for OutgoingStatement {
    fn from(text: String) -> Self {
        Self {
            text: text.into_bytes(),
            location: None,
        }
    }
}

/// Why a file cannot be read as SQL.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DumpError {
    #[error("{0}")]
    Unreadable(String),
    #[error("it is incomplete: it ends inside the string or comment that begins in {0}")]
    UnclosedStringOrComment(DumpLocation),
    #[error("it is incomplete: mariadb-dump ends with `-- Dump completed`, and this file does not")]
    Truncated,
    #[error("it is incomplete: {program} ends with {closing_line}, and this file does not")]
    LacksClosingLine {
        program: &'static str,
        closing_line: &'static str,
    },
    #[error(
        "it seems cut short: its last statement, in {0}, has no delimiter. Add one if that statement is complete"
    )]
    EndsInsideStatement(DumpLocation),
    #[error(
        "the statement in {0} is larger than 1 GiB, which no server accepts: dump the table again with fewer rows per statement"
    )]
    StatementTooLarge(DumpLocation),
    #[error("{command} in {at} is a command of the mariadb client, not SQL: remove it")]
    ClientCommand { at: DumpLocation, command: String },
    #[error("{at} is not SQL ({beginning}): correct or remove it")]
    NotSql { at: DumpLocation, beginning: String },
    #[error(
        "it may be incomplete: {at} is an error of the program that wrote it ({message}). Dump again, or remove that line to load what is there"
    )]
    ProducerFailed { at: DumpLocation, message: String },
    #[error("the statement in {0} lacks its delimiter")]
    MissingDelimiter(DumpLocation),
    #[error("DELIMITER in {0} requires one word without backslashes, such as //")]
    InvalidDelimiter(DumpLocation),
    #[error("`source {name}` in {at} cannot be followed: {reason}")]
    SourceCommandFailed {
        at: DumpLocation,
        name: String,
        reason: String,
    },
}

/// Surrounds a generated statement with statements that make the server read it as UTF-8. The
/// session otherwise uses the dump's character set.
#[must_use]
pub fn with_utf8_charset(statement: String) -> Vec<OutgoingStatement> {
    if statement.is_ascii() {
        return vec![statement.into()];
    }

    [
        "SET @kubectl_mariadb_charset = @@character_set_client, character_set_client = utf8mb4"
            .to_owned(),
        statement,
        "SET character_set_client = @kubectl_mariadb_charset".to_owned(),
    ]
    .map(OutgoingStatement::from)
    .into()
}

/// Replaces spans of `text`, which come in the order of their starts. One that overlaps an earlier one is skipped.
pub fn apply_edits(
    text: &[u8],
    edits: impl IntoIterator<Item = (Range<usize>, String)>,
) -> Vec<u8> {
    let (mut edited, mut copied) = (Vec::with_capacity(text.len()), 0);
    for (span, replacement) in edits {
        if span.start >= copied {
            edited.extend_from_slice(&text[copied..span.start]);
            edited.extend_from_slice(replacement.as_bytes());
            copied = span.end;
        }
    }
    edited.extend_from_slice(&text[copied..]);
    edited
}
