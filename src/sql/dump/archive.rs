//! Dumps that consist of several files: which of them are loaded, in which order, and into which
//! database. All files are read once before the first statement is returned.

mod dumps;
mod load_data;
mod mydumper;

use std::sync::Arc;

use crate::statement::Quoting;

use super::split::DumpSplitter;
use super::{DumpChunks, DumpError};

pub use dumps::{begins_like_dump, is_dump_name};
pub use mydumper::is_mydumper_name;

const COMPRESSION_EXTENSIONS: [&str; 7] = ["gz", "gzip", "zst", "zstd", "xz", "bz2", "zip"];
const MAX_LISTED_FILES: usize = 10;

/// Each file expects a new session, whatever the one before it has set.
const SAVE_SESSION_SQL: &str = "SET @kubectl_mariadb_file_mode = @@sql_mode, \
    @kubectl_mariadb_file_zone = @@time_zone, \
    @kubectl_mariadb_file_charset = @@character_set_client, \
    @kubectl_mariadb_file_collation = @@collation_connection;\n";
const RESET_SESSION_SQL: &str = "SET sql_mode = @kubectl_mariadb_file_mode, \
    time_zone = @kubectl_mariadb_file_zone, \
    character_set_client = @kubectl_mariadb_file_charset, \
    collation_connection = @kubectl_mariadb_file_collation;\n";

/// The files of a tar archive or of a folder.
pub trait ArchiveFiles: Send + Sync {
    /// Their paths in ascending order, with `/` between folders.
    fn names(&self) -> Vec<&str>;

    /// When a file was last changed, in seconds since 1970.
    fn modified_at(&self, name: &str) -> Option<i64>;

    /// Opens a file as decompressed text. Fails if it is something else.
    fn open_text(&self, name: &str) -> Result<DumpChunks, DumpError>;

    /// Opens a file that may begin with any bytes. Its name tells whether it is compressed.
    fn open_binary(&self, name: &str) -> Result<DumpChunks, DumpError>;
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ArchiveSummary {
    /// What the user should know before the files are loaded.
    pub notes: Vec<String>,
    pub is_proven_complete: bool,
    /// Whether mariadb-dump, mysqldump or mydumper has written all tables.
    pub(super) is_from_dump_program: bool,
    pub(super) is_from_mydumper: bool,
}

/// Files that were checked, and can be loaded as one dump.
pub struct DumpArchive {
    files: Box<dyn ArchiveFiles>,
    parts: Vec<ArchivePart>,
    pub(super) summary: ArchiveSummary,
}

struct ArchivePart {
    name: Arc<str>,
    /// The statements that run before those of the file.
    prologue: String,
    format: PartFormat,
    /// The number of settings with which the file begins, if the one before it has left the session
    /// with the same. They are skipped, and so is the prologue.
    repeated_settings: Option<usize>,
}

pub(super) struct OpenedPart {
    /// `None` if the session stays as it is.
    pub prologue: Option<DumpSplitter>,
    pub file: DumpSplitter,
}

enum PartFormat {
    Sql,
    Mydumper,
    DelimitedRows(load_data::RowFormat),
}

impl DumpArchive {
    /// # Errors
    /// If a file is incomplete or missing, or if loading them would require a guess.
    pub fn inspect(files: Box<dyn ArchiveFiles>) -> Result<Self, DumpError> {
        let (parts, summary) = match mydumper::find_folder(&*files)? {
            Some(folder) => mydumper::plan_load(&*files, folder)?,
            None => dumps::plan_load(&*files)?,
        };
        Ok(Self {
            files,
            parts,
            summary,
        })
    }

    /// Opens a file by its place in the order of loading. `None` after the last.
    pub(super) fn open_part(&self, index: usize) -> Result<Option<OpenedPart>, DumpError> {
        let Some(part) = self.parts.get(index) else {
            return Ok(None);
        };
        let mut file = part.open(&*self.files)?;
        if let Some(count) = part.repeated_settings {
            for _ in 0..count {
                file.next_entry(Quoting::default())?;
            }
            return Ok(Some(OpenedPart {
                prologue: None,
                file,
            }));
        }

        let session = if index == 0 {
            SAVE_SESSION_SQL
        } else {
            RESET_SESSION_SQL
        };
        let prologue = format!("{session}{}", part.prologue).into_bytes();
        let prologue = DumpSplitter::new(
            Box::new(std::iter::once(Ok(prologue))),
            Some(part.name.clone()),
        );
        Ok(Some(OpenedPart {
            prologue: Some(prologue),
            file,
        }))
    }
}

impl ArchivePart {
    fn new(name: &str, format: PartFormat) -> Self {
        Self {
            name: name.into(),
            prologue: String::new(),
            format,
            repeated_settings: None,
        }
    }

    fn open(&self, files: &dyn ArchiveFiles) -> Result<DumpSplitter, DumpError> {
        let chunks = match &self.format {
            PartFormat::Sql | PartFormat::Mydumper => files.open_text(&self.name)?,
            PartFormat::DelimitedRows(format) => format
                .clone()
                .convert_to_inserts(files.open_binary(&self.name)?),
        };
        let mut splitter = DumpSplitter::new(chunks, Some(self.name.clone()));
        if matches!(self.format, PartFormat::Mydumper) {
            // In the body of a routine, mydumper puts a blank between the two.
            splitter.delimiter = b";\n".to_vec();
        }
        Ok(splitter)
    }
}

/// The name without the extension of a compression.
#[must_use]
pub fn uncompressed_name(name: &str) -> &str {
    match name.rsplit_once('.') {
        Some((stem, extension)) if COMPRESSION_EXTENSIONS.contains(&extension) => stem,
        _ => name,
    }
}

#[must_use]
pub fn base_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

fn error_in_file(name: &str) -> impl Fn(DumpError) -> DumpError {
    move |error| DumpError::Unreadable(format!("{name}: {error}"))
}

fn list_files(names: &[&str]) -> String {
    match names.split_at_checked(MAX_LISTED_FILES) {
        Some((first, more @ [_, ..])) => format!("{} and {} more", first.join(", "), more.len()),
        _ => names.join(", "),
    }
}

fn skipped_files_note(names: &[&str]) -> Option<String> {
    (!names.is_empty())
        .then(|| format!("Skipped, because they are not SQL: {}.", list_files(names)))
}
