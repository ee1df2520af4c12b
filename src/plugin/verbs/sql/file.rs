//! A file with statements, which is read several times: to check them, and to run them.

use std::fmt::Display;
use std::fs::File;
use std::io;
use std::io::{Cursor, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use memchr::memmem;

use diagnose::servers::server_choice::{ensure_only_reads, no_statement_failure};
use execute::backup::reader::{SharedFileReader, read_sql_file, read_sql_stream};
use model::failure::Failure;
use sql::dump;
use sql::dump::{DumpError, DumpReader};
use sql::statement::split::CLIENT_DELIMITER;
use sql::statement::{Quoting, SplitStatement, split_statements};

use super::input::{InputStatement, InputSummary};

/// Maximum size of a stream that is kept in memory. A longer one is copied to a temporary file.
const MAX_BYTES_IN_MEMORY: u64 = 8 << 20;

pub struct SqlFile {
    name: String,
    content: SqlFileContent,
}

enum SqlFileContent {
    OnDisk(PathBuf),
    InMemory(Arc<[u8]>),
    /// The content is in an unnamed temporary file, which disappears even if the program crashes.
    InTemporaryFile(SharedFileReader),
}

impl SqlFile {
    /// Opens an SQL file. If the path is not a regular file (a pipe, for example), all its content
    /// is read immediately.
    pub fn open(path: &Path) -> Result<Self, Failure> {
        let name = path.display().to_string();
        let mut file = File::open(path).map_err(|error| unreadable_file_failure(&name, &error))?;
        if file.metadata().is_ok_and(|metadata| metadata.is_file()) {
            return Ok(Self {
                name,
                content: SqlFileContent::OnDisk(path.to_owned()),
            });
        }

        Self::from_stream(name, &mut file)
    }

    /// Reads stdin or a pipe to its end.
    pub fn from_stream(name: String, stream: &mut dyn Read) -> Result<Self, Failure> {
        let mut head = Vec::new();
        stream
            .take(MAX_BYTES_IN_MEMORY)
            .read_to_end(&mut head)
            .map_err(|error| unreadable_file_failure(&name, &error))?;
        if (head.len() as u64) < MAX_BYTES_IN_MEMORY {
            return Ok(Self {
                name,
                content: SqlFileContent::InMemory(head.into()),
            });
        }

        let copy = tempfile::tempfile().and_then(|mut copy| {
            io::copy(&mut head.chain(stream), &mut copy)?;
            Ok(copy)
        });
        let copy = copy.map_err(|error| {
            Failure::other(format!(
                "{name} cannot be copied to a temporary file: {error}"
            ))
            .with_hint("name the file with -f, or set TMPDIR to a folder with enough space")
        })?;
        Ok(Self {
            name,
            content: SqlFileContent::InTemporaryFile(SharedFileReader::new(copy)),
        })
    }

    /// Checks every statement, and counts statements and bytes.
    ///
    /// # Errors
    /// If a statement is malformed or requires `--write`, or if there is none.
    pub fn validate_statements(
        &self,
        quoting: Quoting,
        allow_write: bool,
    ) -> Result<InputSummary, Failure> {
        let mut reader = self.open_reader(quoting)?;
        let mut summary = InputSummary::default();
        for statement in reader.by_ref() {
            let statement = statement.map_err(|error| dump_error_failure(&self.name, error))?;
            summary.statement_count += 1;
            summary.largest_statement_bytes = summary
                .largest_statement_bytes
                .max(statement.text.len() as u64);
            summary.byte_count += statement.text.len() as u64;
            validate_statement(statement, allow_write)?;
        }

        summary.is_truncated_dump = reader.is_truncated();
        summary.skipped_notices_note = reader.skipped_notices.note();
        if summary.statement_count == 0 {
            return Err(no_statement_failure());
        }
        Ok(summary)
    }

    /// Iterates over the statements of the file. Each one is validated as it is read, because the
    /// file may have changed after the initial validation.
    pub fn statements(
        &self,
        quoting: Quoting,
        allow_write: bool,
    ) -> Result<impl Iterator<Item = Result<InputStatement, Failure>> + use<>, Failure> {
        let name = self.name.clone();
        let reader = self.open_reader(quoting)?;
        Ok(reader.map(move |statement| {
            validate_statement(
                statement.map_err(|error| dump_error_failure(&name, error))?,
                allow_write,
            )
        }))
    }

    fn open_reader(&self, quoting: Quoting) -> Result<DumpReader, Failure> {
        let reader = match &self.content {
            SqlFileContent::OnDisk(path) => read_sql_file(path),
            SqlFileContent::InMemory(bytes) => {
                read_sql_stream(Box::new(Cursor::new(Arc::clone(bytes))))
            }
            SqlFileContent::InTemporaryFile(file) => read_sql_stream(Box::new(file.clone())),
        };
        let reader = reader.map_err(|error| dump_error_failure(&self.name, error))?;
        // Users cut single tables out of dumps.
        Ok(reader
            .with_quoting(quoting)
            .with_truncation_allowed()
            .with_rows_in_pieces())
    }
}

fn validate_statement(
    parsed: dump::DumpStatement,
    allow_write: bool,
) -> Result<InputStatement, Failure> {
    let dump::DumpStatement {
        mut text,
        location,
        quoting,
        requests_vertical_output,
        ..
    } = parsed;
    let usage_error = |what: &str| Failure::usage(format!("{location}: {what}"));
    if memmem::find(&text, CLIENT_DELIMITER.as_bytes()).is_some() {
        return Err(usage_error(&format!(
            "{CLIENT_DELIMITER} cannot be part of a statement"
        )));
    }

    text.truncate(text.trim_ascii_end().len());
    let (text, non_utf8_bytes) = match String::from_utf8(text) {
        Ok(text) => (text, None),
        Err(error) => (
            String::from_utf8_lossy(error.as_bytes()).into_owned(),
            Some(error.into_bytes()),
        ),
    };
    let statement = SplitStatement {
        text,
        line: location.line as usize,
        requests_vertical_output,
    };

    if !allow_write {
        // Dumps may change the character set with `\C`, and then the server would read other
        // quotes.
        split_statements(&statement.text, quoting, ";")
            .map_err(|problem| usage_error(&problem.message))?;
        ensure_only_reads(&statement, quoting)?;
    }

    Ok(InputStatement {
        display_form: statement,
        non_utf8_bytes,
        quoting,
        source_file: location.file,
    })
}

fn dump_error_failure(name: &str, error: DumpError) -> Failure {
    let message = match error {
        DumpError::UnclosedStringOrComment(location) => {
            format!("{location}: a quote or a comment that begins here or later does not end")
        }
        DumpError::ClientCommand {
            at: location,
            command,
        } => {
            format!(
                "{location}: {command} is a command of the mariadb client; only \\g and \\G are understood here"
            )
        }
        DumpError::InvalidDelimiter(location) => {
            format!("{location}: DELIMITER requires one word without backslashes, such as //")
        }
        error => return unreadable_file_failure(name, &error),
    };
    Failure::usage(message)
}

fn unreadable_file_failure(name: &str, error: &dyn Display) -> Failure {
    Failure::usage(format!("{name} cannot be read: {error}"))
}
