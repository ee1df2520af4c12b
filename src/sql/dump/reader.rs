//! Reads the statements of a dump, with the state of the session that each one depends on.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::statement::Quoting;
use crate::statement::piece::SqlTokenKind;

use super::archive::{ArchiveSummary, DumpArchive};
use super::exporters::Export;
use super::foreign_text::SkippedNotices;
use super::meaning::{
    AssignedVariable, Assignment, ObjectName, StatementMeaning, classify_statement,
};
use super::row_pieces::RowPieces;
use super::split::{DumpEntry, DumpSplitter};
use super::substitutions::Substitutions;
use super::tokens::Tokens;
use super::{DumpChunks, DumpError, DumpLocation};

/// How deep `source` commands may be nested.
const MAX_SOURCE_DEPTH: usize = 16;

/// The statement that marks the start of a mariadb-dump or mysqldump output, even with
/// `--skip-comments`.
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

/// The quoting rules that apply under a comma-separated list of SQL modes.
pub(super) fn quoting_of_modes(modes: &str) -> Quoting {
    let contains = |mode: &str| modes.split(',').any(|it| it.eq_ignore_ascii_case(mode));
    Quoting {
        ansi_quotes: ANSI_MODES.into_iter().any(contains),
        no_backslash_escapes: contains("NO_BACKSLASH_ESCAPES"),
    }
}

/// Opens the file that a `source` command names.
pub type SourceFileOpener = Box<dyn Fn(&str) -> Result<DumpChunks, DumpError> + Send>;

type ArchiveOpener = Box<dyn FnOnce() -> Result<Arc<DumpArchive>, DumpError> + Send>;

/// The settings that affect how the statements of a dump are interpreted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DumpReadOptions {
    /// The database that statements apply to until the dump selects one. Empty if there is none.
    pub default_database: String,
    /// Whether the target server ignores the case of database and table names
    /// (`lower_case_table_names`).
    #[serde(rename = "foldsNames")]
    pub has_case_insensitive_names: bool,
    #[serde(default, skip_serializing_if = "Substitutions::is_empty")]
    pub substitutions: Substitutions,
    /// Opens the temporary file of one `copy`, and nothing else.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file_secret: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DumpStatement {
    /// The statement as it is in the file, without its delimiter. Only the line ends of a CRLF file
    /// are converted to LF, and [`Substitutions`] are made.
    pub text: Vec<u8>,
    pub location: DumpLocation,
    pub meaning: StatementMeaning,
    /// The current database, as set by `USE` or by the header of a dump. Empty if the file has
    /// named none.
    pub database: Arc<str>,
    pub quoting: Quoting,
    /// Whether the names of databases and tables in `meaning` were converted to lower case.
    has_case_insensitive_names: bool,
    /// Whether the statement ends with `\G`, which asks for one output line per column.
    pub requests_vertical_output: bool,
}

impl DumpStatement {
    fn classify(&mut self) {
        self.meaning = classify_statement(&self.text, self.quoting);
        if self.has_case_insensitive_names {
            self.meaning.lowercase_names();
        }
    }

    pub fn substitute(&mut self, substitutions: &Substitutions) {
        if let Some(text) = substitutions.apply(self) {
            self.text = text;
            self.classify();
        }
    }

    /// The name of a database or a table as the server stores it.
    #[must_use]
    pub fn normalize_name(&self, name: &str) -> String {
        if self.has_case_insensitive_names {
            name.to_lowercase()
        } else {
            name.to_owned()
        }
    }

    #[must_use]
    pub fn tokens(&self) -> Tokens<'_> {
        Tokens::new(&self.text, self.quoting)
    }

    #[must_use]
    pub(crate) fn contains_token(&self, word: &str) -> bool {
        self.tokens().any(|it| it.is_keyword_or_symbol(word))
    }

    /// The database of an object that this statement names.
    #[must_use]
    pub fn database_of<'a>(&'a self, object: &'a ObjectName) -> &'a str {
        object.database.as_deref().unwrap_or(&self.database)
    }

    /// The database and the name of a table that this statement names.
    #[must_use]
    pub fn table_name(&self, table: &ObjectName) -> (String, String) {
        (self.database_of(table).to_owned(), table.name.clone())
    }
}

/// Iterates over the statements of a dump. A truncated file yields [`DumpError::Truncated`] after
/// its last statement.
pub struct DumpReader {
    /// The stack of open files: the dump itself, then each file that a `source` command is
    /// including.
    files: Vec<DumpSplitter>,
    source_file_opener: Option<SourceFileOpener>,
    archive_opener: Option<ArchiveOpener>,
    /// The archive whose files are read in turn, and the index of the next one.
    archive: Option<(Arc<DumpArchive>, usize)>,
    default_database: Arc<str>,
    current_database: Arc<str>,
    quoting: Quoting,
    /// The quoting rules saved in user variables by `SET @saved = @@sql_mode`.
    quoting_by_user_variable: BTreeMap<String, Quoting>,
    /// Whether the header of a mariadb-dump output was read, but not yet its closing line.
    is_awaiting_dump_end: bool,
    is_from_mariadb_dump: bool,
    has_selected_database: bool,
    /// Whether a `USE` outside of any dump has chosen the database for those that follow.
    has_use_before_dump: bool,
    has_case_insensitive_names: bool,
    substitutions: Substitutions,
    accepts_truncation: bool,
    is_truncated: bool,
    requires_final_delimiter: bool,
    export: Export,
    /// `None` if large rows are left in their pieces.
    row_pieces: Option<RowPieces>,
    pub skipped_notices: SkippedNotices,
}

impl DumpReader {
    #[must_use]
    pub fn new(chunks: DumpChunks) -> Self {
        Self {
            files: vec![DumpSplitter::new(chunks, None)],
            source_file_opener: None,
            archive_opener: None,
            archive: None,
            default_database: Arc::from(""),
            current_database: Arc::from(""),
            quoting: Quoting::default(),
            quoting_by_user_variable: BTreeMap::new(),
            is_awaiting_dump_end: false,
            is_from_mariadb_dump: false,
            has_selected_database: false,
            has_use_before_dump: false,
            has_case_insensitive_names: false,
            substitutions: Substitutions::default(),
            accepts_truncation: false,
            is_truncated: false,
            requires_final_delimiter: false,
            export: Export::default(),
            row_pieces: Some(RowPieces::default()),
            skipped_notices: SkippedNotices::default(),
        }
    }

    /// A reader of the files of an archive. `open` may take long, and runs when the first statement
    /// is requested.
    #[must_use]
    pub fn from_archive(open: ArchiveOpener) -> Self {
        Self {
            archive_opener: Some(open),
            ..Self::new(Box::new(std::iter::empty()))
        }
    }

    #[must_use]
    pub(crate) fn archive_summary(&self) -> Option<&ArchiveSummary> {
        self.archive.as_ref().map(|(archive, _)| &archive.summary)
    }

    /// A reader of a text in memory.
    #[cfg(any(test, feature = "testing"))]
    pub fn from_text(text: impl Into<Vec<u8>>) -> Self {
        Self::new(Box::new(std::iter::once(Ok(text.into()))))
    }

    /// Makes the reader follow `source` commands, opening their files with `open`.
    #[must_use]
    pub fn with_source_file_opener(mut self, open: SourceFileOpener) -> Self {
        self.source_file_opener = Some(open);
        self
    }

    /// Sets the quoting rules with which the reader starts. Use it for a session whose `sql_mode`
    /// is not the default.
    #[must_use]
    pub const fn with_quoting(mut self, quoting: Quoting) -> Self {
        self.quoting = quoting;
        self
    }

    #[must_use]
    pub fn with_options(mut self, options: &DumpReadOptions) -> Self {
        self.default_database = options.default_database.as_str().into();
        self.current_database = self.default_database.clone();
        self.has_case_insensitive_names = options.has_case_insensitive_names;
        self.substitutions = options.substitutions.clone();
        self
    }

    /// Whether the dump has selected a database so far, by `USE` or in its header.
    pub(super) const fn has_selected_database(&self) -> bool {
        self.has_selected_database
    }

    fn select_database(&mut self, name: &str) {
        self.has_selected_database = true;
        self.current_database = if self.has_case_insensitive_names {
            name.to_lowercase().into()
        } else {
            name.into()
        };
    }

    /// Makes the reader accept a mariadb-dump output whose end is missing; [`Self::is_truncated`]
    /// then reports that. A dump that is cut off in the middle of a statement is still an error.
    #[must_use]
    pub const fn with_truncation_allowed(mut self) -> Self {
        self.accepts_truncation = true;
        self
    }

    /// Makes a last statement without its delimiter an error: what is left of a cut one may be valid.
    #[must_use]
    pub const fn with_final_delimiter_required(mut self) -> Self {
        self.requires_final_delimiter = true;
        self
    }

    /// Leaves the large rows of the plugin's backups in their [pieces](super::row_pieces), which
    /// fit `max_allowed_packet`.
    #[must_use]
    pub fn with_rows_in_pieces(mut self) -> Self {
        self.row_pieces = None;
        self
    }

    #[must_use]
    pub const fn is_truncated(&self) -> bool {
        self.is_truncated
    }

    #[cfg(test)]
    pub(super) fn with_max_statement_bytes(mut self, bytes: usize) -> Self {
        self.files[0].max_statement_bytes = bytes;
        self
    }

    /// Whether what was read so far was written by mariadb-dump, mysqldump or mydumper.
    #[must_use]
    pub fn is_from_mariadb_dump(&self) -> bool {
        self.archive_summary()
            .map_or(self.is_from_mariadb_dump, |it| it.is_from_dump_program)
    }

    /// Closes the current file, and continues with the next one of the archive, if there is one.
    fn close_file(&mut self) -> Result<(), DumpError> {
        self.files.pop();
        if let Some(open) = self.archive_opener.take() {
            self.archive = Some((open()?, 0));
        }
        if self.files.is_empty()
            && let Some((archive, next_index)) = &mut self.archive
            && let Some(part) = archive.open_part(*next_index)?
        {
            *next_index += 1;
            self.files.push(part.file);
            if let Some(prologue) = part.prologue {
                self.files.push(prologue);
                self.current_database = self.default_database.clone();
                self.has_selected_database = false;
                self.has_use_before_dump = false;
            }
        }
        Ok(())
    }

    /// Whether the last statement is between the header and the end of a mariadb-dump output, or in
    /// a file of mydumper.
    pub(super) fn is_inside_mariadb_dump(&self) -> bool {
        self.is_awaiting_dump_end || self.archive_summary().is_some_and(|it| it.is_from_mydumper)
    }

    fn next_statement(&mut self) -> Result<Option<DumpStatement>, DumpError> {
        while let Some(file) = self.files.last_mut() {
            match file.next_entry(self.quoting)? {
                None => self.close_file()?,
                Some((_, DumpEntry::SandboxModeLine)) => self.source_file_opener = None,
                Some((location, DumpEntry::Notice)) => self.skipped_notices.add(location),
                Some((_, DumpEntry::Comment(line))) => self.update_state_from_comment(&line)?,
                Some((location, DumpEntry::SourceCommand(name))) => {
                    self.open_sourced_file(location, name)?;
                }
                // What is left of a cut statement may be valid, and mean something else.
                Some((_, DumpEntry::Statement(_)))
                    if file.lacks_final_delimiter && self.is_awaiting_dump_end =>
                {
                    return Err(DumpError::Truncated);
                }
                Some((location, DumpEntry::Statement(_)))
                    if file.lacks_final_delimiter
                        && self.requires_final_delimiter
                        && location.file.is_none() =>
                {
                    return Err(DumpError::EndsInsideStatement(location));
                }
                Some((location, DumpEntry::Statement(text))) => {
                    let text = match &mut self.row_pieces {
                        Some(pieces) => pieces.assemble(text, &location)?,
                        None => Some(text),
                    };
                    let Some(text) = text else { continue };
                    self.export = self.export.after_statement(&text);
                    let mut statement = DumpStatement {
                        meaning: StatementMeaning::Nothing,
                        has_case_insensitive_names: self.has_case_insensitive_names,
                        text,
                        location,
                        database: self.current_database.clone(),
                        quoting: self.quoting,
                        requests_vertical_output: std::mem::take(&mut file.ended_with_backslash_g),
                    };
                    statement.classify();
                    statement.substitute(&self.substitutions);
                    self.update_state_from_statement(&statement);
                    if !statement.text.is_empty() {
                        return Ok(Some(statement));
                    }
                }
            }
        }

        self.ensure_dump_has_ended()?;
        if !self.accepts_truncation {
            std::mem::take(&mut self.export).ensure_ended()?;
        }
        Ok(None)
    }

    const fn ensure_dump_has_ended(&mut self) -> Result<(), DumpError> {
        self.is_truncated |= self.is_awaiting_dump_end;
        if self.is_awaiting_dump_end && !self.accepts_truncation {
            return Err(DumpError::Truncated);
        }
        Ok(())
    }

    fn update_state_from_comment(&mut self, line: &str) -> Result<(), DumpError> {
        self.export = self.export.after_comment(line);
        if line.starts_with("-- MariaDB dump ") || line.starts_with("-- MySQL dump ") {
            // Several dumps may follow each other in one file.
            self.ensure_dump_has_ended()?;
            self.is_awaiting_dump_end = true;
            self.is_from_mariadb_dump = true;
        } else if line.starts_with("-- Dump completed") {
            self.is_awaiting_dump_end = false;
        } else if self.is_awaiting_dump_end
            && !self.has_use_before_dump
            && line.starts_with("-- Host: ")
            && let Some((_, database)) = line.split_once("    Database: ")
        {
            // A dump of a single database names it only here.
            self.select_database(database);
        }
        Ok(())
    }

    fn update_state_from_statement(&mut self, statement: &DumpStatement) {
        match &statement.meaning {
            StatementMeaning::Use(database) => {
                self.has_use_before_dump = !self.is_awaiting_dump_end;
                self.select_database(database);
            }
            StatementMeaning::Set(_) if statement.text == DUMP_PROLOGUE => {
                self.is_awaiting_dump_end = true;
                self.is_from_mariadb_dump = true;
            }
            StatementMeaning::Set(_) if statement.text == DUMP_EPILOGUE => {
                self.is_awaiting_dump_end = false;
            }
            StatementMeaning::Set(assignments) => {
                for assignment in assignments {
                    self.update_quoting_from_assignment(statement, assignment);
                }
            }
            _ => {}
        }
    }

    fn update_quoting_from_assignment(
        &mut self,
        statement: &DumpStatement,
        assignment: &Assignment,
    ) {
        match &assignment.variable {
            AssignedVariable::Session(name) if name == "sql_mode" => {
                self.quoting = self.evaluate_sql_mode(statement, assignment);
            }
            AssignedVariable::User(name)
                if assignment
                    .value_tokens(statement)
                    .any(|token| token.is_keyword_or_symbol("sql_mode")) =>
            {
                let quoting = self.evaluate_sql_mode(statement, assignment);
                self.quoting_by_user_variable.insert(name.clone(), quoting);
            }
            _ => {}
        }
    }

    /// The quoting rules that apply after an assignment to `sql_mode`. The assigned value may
    /// combine string literals, modes saved in user variables, and the current mode.
    fn evaluate_sql_mode(&self, statement: &DumpStatement, assignment: &Assignment) -> Quoting {
        let mut result = Quoting::default();
        // For each open parenthesis: the index of the current argument, if it belongs to REPLACE.
        let mut calls: Vec<Option<u32>> = Vec::new();
        let mut follows_replace = false;

        for token in assignment.value_tokens(statement) {
            let word = token.unquoted().to_lowercase();
            let is_text = token.kind == SqlTokenKind::StringLiteral;
            match (word.as_str(), calls.last_mut()) {
                _ if is_text => {}
                ("(", _) => calls.push(follows_replace.then_some(0)),
                (")", _) => drop(calls.pop()),
                (",", Some(Some(argument))) => *argument += 1,
                _ => {}
            }
            follows_replace = token.is_keyword_or_symbol("replace");

            let quoting = match self.quoting_by_user_variable.get(&word) {
                Some(saved) if !is_text => *saved,
                _ if token.is_keyword_or_symbol("sql_mode") => self.quoting,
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

    fn open_sourced_file(&mut self, at: DumpLocation, name: String) -> Result<(), DumpError> {
        let opened = match &self.source_file_opener {
            _ if self.files.len() > MAX_SOURCE_DEPTH => Err(format!(
                "files are nested more than {MAX_SOURCE_DEPTH} deep"
            )),
            Some(open) => open(&name).map_err(|error| error.to_string()),
            None => Err("only a local file without the sandbox line may read others".to_owned()),
        };

        match opened {
            Ok(chunks) => {
                self.files
                    .push(DumpSplitter::new(chunks, Some(name.into())));
                Ok(())
            }
            Err(reason) => Err(DumpError::SourceCommandFailed { at, name, reason }),
        }
    }
}

impl Iterator for DumpReader {
    type Item = Result<DumpStatement, DumpError>;

    fn next(&mut self) -> Option<Self::Item> {
        let next = self.next_statement();
        if next.is_err() {
            self.files.clear();
            self.is_awaiting_dump_end = false;
            self.export = Export::default();
        }
        next.transpose()
    }
}
