//! SQL files as streams of statements, as the `mariadb` client reads them.
//!
//! Everything here works on bytes: a dump may be in any character set, and may contain raw BLOBs.

pub mod inventory;
pub mod meaning;
mod reader;
mod split;
pub mod tokens;
pub mod values;
pub mod versioning;

#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

pub use reader::{DumpReader, OpenSource, ReadOptions, Statement};

/// The largest statement in bytes: no server accepts a larger packet.
pub const MAX_STATEMENT: usize = 1 << 30;

/// The decompressed bytes of a file, in pieces of any size.
pub type Chunks = Box<dyn Iterator<Item = Result<Vec<u8>, DumpError>> + Send>;

/// Where a statement begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    /// The file that a `source` command has named; `None`: the dump itself.
    pub file: Option<Arc<str>>,
    /// The first line is 1.
    pub line: u64,
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}", self.line)?;
        match &self.file {
            Some(file) => write!(f, " of {file}"),
            None => Ok(()),
        }
    }
}

/// A statement for a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sql {
    pub text: Vec<u8>,
    /// `None`: it is not from a file.
    pub location: Option<Location>,
}

impl From<Statement> for Sql {
    fn from(statement: Statement) -> Self {
        Self {
            text: statement.text,
            location: Some(statement.location),
        }
    }
}

impl From<String> for Sql {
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
    Unclosed(Location),
    #[error("it is incomplete: mariadb-dump ends with `-- Dump completed`, and this file does not")]
    Cut,
    #[error(
        "the statement in {0} is larger than 1 GiB, which no server accepts: dump the table again with fewer rows per statement"
    )]
    TooLarge(Location),
    #[error("{command} in {at} is a command of the mariadb client, not SQL: remove it")]
    ClientCommand { at: Location, command: String },
    #[error("the statement in {0} lacks its delimiter")]
    MissingDelimiter(Location),
    #[error("DELIMITER in {0} requires one word without backslashes, such as //")]
    Delimiter(Location),
    #[error("`source {name}` in {at} cannot be followed: {reason}")]
    Source {
        at: Location,
        name: String,
        reason: String,
    },
}

/// A name in backquotes.
#[must_use]
pub fn quote_name(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// `database`.`name`.
#[must_use]
pub fn qualify(database: &str, name: &str) -> String {
    format!("{}.{}", quote_name(database), quote_name(name))
}
