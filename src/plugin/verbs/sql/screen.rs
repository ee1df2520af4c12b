//! Results of SQL statements, written as they arrive. Only about a screenful is in memory, however
//! large the result is.

pub mod buffered;
pub mod document;
pub mod editor;
pub mod side_by_side;
pub mod table;
#[cfg(test)]
mod tests;

use api::sql::client::StatementOutcome;
use api::sql::xml::SqlValue;
use model::failure::Failure;
use sql::statement::SplitStatement;

use self::buffered::BufferedResults;
use self::document::{DocumentSyntax, SqlDocumentWriter};
use self::table::{ResultTable, ResultTableOptions};
use crate::flags::global::OutputFormat;
use crate::output::Printer;

/// SQL output that is ready to be written to stdout and stderr.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SqlOutputBuffer {
    pub stdout: String,
    pub stderr: String,
}

/// Writes the SQL results of one server, in the requested format.
pub enum SqlResultWriter {
    Table(ResultTable),
    Document(SqlDocumentWriter),
    /// Keeps the results in memory, to compare them with those of other servers first.
    Buffered(BufferedResults),
}

impl SqlResultWriter {
    /// Creates the writer for the output format `format`. With `-o wide`, tables have no maximum
    /// width.
    #[must_use]
    pub fn new(format: OutputFormat, pod: &str, table_options: ResultTableOptions) -> Self {
        let document = |syntax| Self::Document(SqlDocumentWriter::new(syntax, pod));
        match format {
            OutputFormat::Json => document(DocumentSyntax::Json),
            OutputFormat::Yaml => document(DocumentSyntax::Yaml),
            OutputFormat::Jsonl => document(DocumentSyntax::JsonLines),
            OutputFormat::Wide => Self::Table(ResultTable::new(ResultTableOptions {
                max_width: None,
                ..table_options
            })),
            OutputFormat::Table | OutputFormat::Name => {
                Self::Table(ResultTable::new(table_options))
            }
        }
    }

    /// Starts the output of a statement. Call this before the statement runs.
    pub fn begin_statement(&mut self, statement: &SplitStatement, buffer: &mut SqlOutputBuffer) {
        match self {
            Self::Table(table) => table.begin_statement(statement),
            Self::Document(document) => document.begin_statement(statement, buffer),
            Self::Buffered(buffered) => buffered.begin_statement(),
        }
    }

    pub fn set_columns(&mut self, columns: Vec<String>, buffer: &mut SqlOutputBuffer) {
        match self {
            Self::Table(table) => table.set_columns(columns),
            Self::Document(document) => document.set_columns(&columns, buffer),
            Self::Buffered(buffered) => buffered.set_columns(columns),
        }
    }

    pub fn push_row(&mut self, row: Vec<SqlValue>, buffer: &mut SqlOutputBuffer) {
        match self {
            Self::Table(table) => table.push_row(row, buffer),
            Self::Document(document) => document.push_row(&row, buffer),
            Self::Buffered(buffered) => buffered.push_row(row),
        }
    }

    pub fn end_result_set(&mut self, buffer: &mut SqlOutputBuffer) {
        match self {
            Self::Table(table) => table.end_result_set(buffer),
            Self::Document(document) => document.end_result_set(buffer),
            Self::Buffered(buffered) => buffered.end_result_set(),
        }
    }

    /// Finishes the output of a statement, whether it succeeded or failed.
    pub fn end_statement(&mut self, done: &StatementOutcome, buffer: &mut SqlOutputBuffer) {
        match self {
            Self::Table(table) => table.end_statement(done, buffer),
            Self::Document(document) => document.end_statement(done, buffer),
            Self::Buffered(buffered) => buffered.end_statement(done),
        }
    }

    /// Writes the rows that are still buffered. Called when the server sends no more rows for the
    /// moment.
    pub fn flush_rows(&mut self, buffer: &mut SqlOutputBuffer) {
        if let Self::Table(table) = self {
            table.flush_rows(buffer);
        }
    }

    /// Ends the output after the last statement, or after `failure`.
    pub fn finish(&mut self, failure: Option<&Failure>, buffer: &mut SqlOutputBuffer) {
        match self {
            Self::Table(table) => table.flush_rows(buffer),
            Self::Document(document) => document.finish(failure, buffer),
            Self::Buffered(_) => {}
        }
    }
}

impl Printer {
    /// Creates the writer for the SQL results of one pod.
    #[must_use]
    pub fn sql_writer(&self, pod: &str) -> SqlResultWriter {
        let options = table::ResultTableOptions {
            max_width: self.terminal_width().map(usize::from),
            has_headers: self.has_headers(),
            use_colour: self.has_stdout_colour(),
        };
        SqlResultWriter::new(self.format(), pod, options)
    }

    /// Writes the buffered SQL output to stderr and stdout, and empties the buffer.
    ///
    /// # Errors
    /// If stdout cannot be written. A closed pipe is [`std::io::ErrorKind::BrokenPipe`].
    pub fn flush_sql_output(&mut self, page: &mut SqlOutputBuffer) -> std::io::Result<()> {
        self.print_part_to_stderr(&page.stderr);
        page.stderr.clear();

        let written = self.print_part(&page.stdout);
        page.stdout.clear();
        written
    }
}
