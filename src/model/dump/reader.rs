//! Reads the statements of a dump, with the state of the session that each one depends on.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::sql::Quoting;

use super::meaning::{Assignment, Meaning, ObjectName, Variable, classify};
use super::split::{Entry, Splitter};
use super::tokens::{TokenKind, Tokens};
use super::{Chunks, DumpError, Location};

/// How deep `source` commands may be nested.
const MAX_SOURCE_DEPTH: usize = 16;

/// The statements with which mariadb-dump and mysqldump begin and end, also with `--skip-comments`.
const DUMP_PROLOGUE: &[u8] = b"/*!40014 SET @OLD_UNIQUE_CHECKS=@@UNIQUE_CHECKS, UNIQUE_CHECKS=0 */";
const DUMP_EPILOGUE: &[u8] = b"/*!40014 SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS */";

/// The values of `sql_mode` that include `ANSI_QUOTES`.
const ANSI_MODES: [&str; 7] = [
    "ANSI_QUOTES",
    "ANSI",
    "DB2",
    "MAXDB",
    "MSSQL",
    "ORACLE",
    "POSTGRESQL",
];

/// The quoting that a comma-separated list of SQL modes turns on.
fn quoting_of_modes(modes: &str) -> Quoting {
    let contains = |mode: &str| modes.split(',').any(|it| it.eq_ignore_ascii_case(mode));
    Quoting {
        ansi_quotes: ANSI_MODES.into_iter().any(contains),
        no_backslash_escapes: contains("NO_BACKSLASH_ESCAPES"),
    }
}

/// Opens the file that a `source` command names.
pub type OpenSource = Box<dyn Fn(&str) -> Result<Chunks, DumpError> + Send>;

/// What the meaning of a dump depends on, beside its text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReadOptions {
    /// The current database until the file names one. Empty: there is none.
    pub default_database: String,
    /// The server has `lower_case_table_names`.
    pub folds_names: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    /// As it is in the file, without its delimiter. Only the line ends of a CRLF file are LF.
    pub text: Vec<u8>,
    pub location: Location,
    pub meaning: Meaning,
    /// The current database, by `USE` or by the header of a dump. Empty: the file has named none.
    pub database: Arc<str>,
    pub quoting: Quoting,
    /// The names of databases and tables in `meaning` are in lower case.
    folds_names: bool,
    /// It ends with `\G`.
    pub is_vertical: bool,
}

impl Statement {
    /// The name of a database or a table as the server stores it.
    #[must_use]
    pub fn fold(&self, name: &str) -> String {
        if self.folds_names {
            name.to_lowercase()
        } else {
            name.to_owned()
        }
    }

    #[must_use]
    pub fn tokens(&self) -> Tokens<'_> {
        Tokens::new(&self.text, self.quoting)
    }

    /// The database of an object that this statement names.
    #[must_use]
    pub fn database_of<'a>(&'a self, object: &'a ObjectName) -> &'a str {
        object.database.as_deref().unwrap_or(&self.database)
    }
}

/// The statements of a dump. After the last one of a file that was cut comes [`DumpError::Cut`].
pub struct DumpReader {
    /// The dump, and the files of the `source` commands that are being followed.
    files: Vec<Splitter>,
    open_source: Option<OpenSource>,
    database: Arc<str>,
    quoting: Quoting,
    /// The quoting that user variables hold: `SET @saved = @@sql_mode`.
    saved_quoting: BTreeMap<String, Quoting>,
    /// Output of mariadb-dump has begun, and has not ended.
    awaits_end: bool,
    is_of_mariadb_dump: bool,
    has_named_database: bool,
    folds_names: bool,
    accepts_cut: bool,
    is_cut: bool,
}

impl DumpReader {
    #[must_use]
    pub fn new(chunks: Chunks) -> Self {
        Self {
            files: vec![Splitter::new(chunks, None)],
            open_source: None,
            database: Arc::from(""),
            quoting: Quoting::default(),
            saved_quoting: BTreeMap::new(),
            awaits_end: false,
            is_of_mariadb_dump: false,
            has_named_database: false,
            folds_names: false,
            accepts_cut: false,
            is_cut: false,
        }
    }

    /// A reader of a text in memory.
    pub fn of_text(text: impl Into<Vec<u8>>) -> Self {
        Self::new(Box::new(std::iter::once(Ok(text.into()))))
    }

    /// Follows `source` commands.
    #[must_use]
    pub fn with_sources(mut self, open: OpenSource) -> Self {
        self.open_source = Some(open);
        self
    }

    /// Begins with the quoting of a session whose `sql_mode` is not the default.
    #[must_use]
    pub const fn with_quoting(mut self, quoting: Quoting) -> Self {
        self.quoting = quoting;
        self
    }

    #[must_use]
    pub fn with_options(mut self, options: &ReadOptions) -> Self {
        self.database = options.default_database.as_str().into();
        self.folds_names = options.folds_names;
        self
    }

    /// Whether the file has chosen the current database.
    pub(super) const fn has_named_database(&self) -> bool {
        self.has_named_database
    }

    fn enter_database(&mut self, name: &str) {
        self.has_named_database = true;
        self.database = if self.folds_names {
            name.to_lowercase().into()
        } else {
            name.into()
        };
    }

    /// Accepts output of mariadb-dump that lacks its end, unless it stops within a statement.
    /// [`Self::is_cut`] reports the missing end.
    #[must_use]
    pub const fn accepting_cut(mut self) -> Self {
        self.accepts_cut = true;
        self
    }

    #[must_use]
    pub const fn is_cut(&self) -> bool {
        self.is_cut
    }

    #[cfg(test)]
    pub(super) fn with_max_statement(mut self, bytes: usize) -> Self {
        self.files[0].max_statement = bytes;
        self
    }

    /// Whether what was read so far was written by mariadb-dump or mysqldump.
    #[must_use]
    pub const fn is_of_mariadb_dump(&self) -> bool {
        self.is_of_mariadb_dump
    }

    fn next_statement(&mut self) -> Result<Option<Statement>, DumpError> {
        while let Some(file) = self.files.last_mut() {
            match file.next_entry(self.quoting)? {
                None => drop(self.files.pop()),
                Some((_, Entry::Sandbox)) => self.open_source = None,
                Some((_, Entry::Comment(line))) => self.note_comment(&line)?,
                Some((at, Entry::Source(name))) => self.follow_source(at, name)?,
                // What is left of a cut statement may be valid, and mean something else.
                Some((_, Entry::Statement(_))) if file.lacks_delimiter && self.awaits_end => {
                    return Err(DumpError::Cut);
                }
                Some((location, Entry::Statement(text))) => {
                    let mut meaning = classify(&text, self.quoting);
                    if self.folds_names {
                        meaning.fold_names();
                    }
                    let statement = Statement {
                        meaning,
                        folds_names: self.folds_names,
                        text,
                        location,
                        database: self.database.clone(),
                        quoting: self.quoting,
                        is_vertical: std::mem::take(&mut file.was_vertical),
                    };
                    self.note_statement(&statement);
                    if !statement.text.is_empty() {
                        return Ok(Some(statement));
                    }
                }
            }
        }

        self.ensure_dump_has_ended()?;
        Ok(None)
    }

    const fn ensure_dump_has_ended(&mut self) -> Result<(), DumpError> {
        self.is_cut |= self.awaits_end;
        if self.awaits_end && !self.accepts_cut {
            return Err(DumpError::Cut);
        }
        Ok(())
    }

    fn note_comment(&mut self, line: &str) -> Result<(), DumpError> {
        if line.starts_with("-- MariaDB dump ") || line.starts_with("-- MySQL dump ") {
            // Several dumps may follow each other in one file.
            self.ensure_dump_has_ended()?;
            self.awaits_end = true;
            self.is_of_mariadb_dump = true;
        } else if line.starts_with("-- Dump completed") {
            self.awaits_end = false;
        } else if self.awaits_end
            && line.starts_with("-- Host: ")
            && let Some((_, database)) = line.split_once("    Database: ")
        {
            // A dump of a single database names it only here.
            self.enter_database(database);
        }
        Ok(())
    }

    fn note_statement(&mut self, statement: &Statement) {
        match &statement.meaning {
            Meaning::Use(database) => self.enter_database(database),
            Meaning::Set(_) if statement.text == DUMP_PROLOGUE => {
                self.awaits_end = true;
                self.is_of_mariadb_dump = true;
            }
            Meaning::Set(_) if statement.text == DUMP_EPILOGUE => self.awaits_end = false,
            Meaning::Set(assignments) => {
                for assignment in assignments {
                    self.note_assignment(statement, assignment);
                }
            }
            _ => {}
        }
    }

    fn note_assignment(&mut self, statement: &Statement, assignment: &Assignment) {
        match &assignment.variable {
            Variable::Session(name) if name == "sql_mode" => {
                self.quoting = self.evaluate_mode(statement, assignment);
            }
            Variable::User(name) if assignment.value(statement).any(|it| it.is("sql_mode")) => {
                let quoting = self.evaluate_mode(statement, assignment);
                self.saved_quoting.insert(name.clone(), quoting);
            }
            _ => {}
        }
    }

    /// The quoting of a mode that is made of texts, saved modes and the current one.
    fn evaluate_mode(&self, statement: &Statement, assignment: &Assignment) -> Quoting {
        let mut result = Quoting::default();
        // For each open parenthesis: the index of the current argument, if it belongs to REPLACE.
        let mut calls: Vec<Option<u32>> = Vec::new();
        let mut follows_replace = false;

        for token in assignment.value(statement) {
            let word = token.unquoted().to_lowercase();
            let is_text = token.kind == TokenKind::Text;
            match (word.as_str(), calls.last_mut()) {
                _ if is_text => {}
                ("(", _) => calls.push(follows_replace.then_some(0)),
                (")", _) => drop(calls.pop()),
                (",", Some(Some(argument))) => *argument += 1,
                _ => {}
            }
            follows_replace = token.is("replace");

            let quoting = match self.saved_quoting.get(&word) {
                Some(saved) if !is_text => *saved,
                _ if token.is("sql_mode") => self.quoting,
                _ => quoting_of_modes(&word),
            };
            let is_removed = calls.last() == Some(&Some(1));
            if is_removed {
                result.ansi_quotes &= !quoting.ansi_quotes;
                result.no_backslash_escapes &= !quoting.no_backslash_escapes;
            } else {
                result.ansi_quotes |= quoting.ansi_quotes;
                result.no_backslash_escapes |= quoting.no_backslash_escapes;
            }
        }
        result
    }

    fn follow_source(&mut self, at: Location, name: String) -> Result<(), DumpError> {
        let opened = match &self.open_source {
            _ if self.files.len() > MAX_SOURCE_DEPTH => Err(format!(
                "files are nested more than {MAX_SOURCE_DEPTH} deep"
            )),
            Some(open) => open(&name).map_err(|error| error.to_string()),
            None => Err("only a local file without the sandbox line may read others".to_owned()),
        };
        match opened {
            Ok(chunks) => {
                self.files.push(Splitter::new(chunks, Some(name.into())));
                Ok(())
            }
            Err(reason) => Err(DumpError::Source { at, name, reason }),
        }
    }
}

impl Iterator for DumpReader {
    type Item = Result<Statement, DumpError>;

    fn next(&mut self) -> Option<Self::Item> {
        let next = self.next_statement();
        if next.is_err() {
            self.files.clear();
            self.awaits_end = false;
        }
        next.transpose()
    }
}
