//! Result sets for programs: one document, written while the rows arrive.
//!
//! Every value is a string or null. Rows are lists in the order of the columns, so that duplicate
//! column names lose nothing.

use std::fmt::Write as _;

use serde::Serialize;
use serde_json::json;

use api::sql::client::{SqlDiagnostic, StatementOutcome};
use api::sql::xml::SqlValue;
use model::failure::{Exit, Failure};
use sql::statement::SplitStatement;

use super::SqlOutputBuffer;
use crate::output::structured::API_VERSION;

pub const RESULT_DOCUMENT_KIND: &str = "SqlResult";

pub const ROW_DOCUMENT_KIND: &str = "SqlRow";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DocumentSyntax {
    Json,
    /// YAML in block style. Rows and strings use JSON syntax, which is also valid YAML.
    Yaml,
    /// JSON Lines, with one line for each result row. A last line holds the rest of the result.
    JsonLines,
}

/// The results of SQL statements on one server.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SqlResult {
    /// The pod that was queried.
    pub server: String,
    pub statements: Vec<StatementResult>,
    /// The error that stopped the statements from running to the end, if any.
    pub error: Option<SqlRunError>,
    pub exit_code: u8,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StatementResult {
    pub statement: String,
    /// The line of the input on which the statement begins, counted from 1.
    pub line: usize,
    pub result_sets: Vec<ResultSet>,
    /// The number of rows that the statement changed. `null` if this kind of statement changes no
    /// rows, or if the server did not report its completion.
    pub rows_affected: Option<u64>,
    pub warnings: Vec<ServerMessage>,
    pub error: Option<ServerMessage>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ResultSet {
    /// The names of the columns. `null` for a result without rows, for which the mariadb client
    /// prints no header.
    pub columns: Option<Vec<String>>,
    /// The rows, each as a list of values. Absent in the last line of `-o jsonl`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rows: Option<Vec<Vec<Option<String>>>>,
    pub row_count: u64,
}

/// One row of an SQL result, as it is printed with `-o jsonl`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SqlRow<'a> {
    pub server: &'a str,
    /// The number of the statement that returned this row, counted from 1.
    #[serde(rename = "statement")]
    pub statement_number: u64,
    /// The number of this row's result set within its statement, counted from 1.
    #[serde(rename = "resultSet")]
    pub result_set_number: u64,
    pub columns: &'a [String],
    pub values: &'a [Option<String>],
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServerMessage {
    pub level: String,
    pub code: u32,
    pub message: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "RunError"))]
pub struct SqlRunError {
    pub reason: &'static str,
    pub message: String,
    pub hint: Option<String>,
}

impl From<&Failure> for SqlRunError {
    fn from(failure: &Failure) -> Self {
        Self {
            reason: failure.kind.reason(),
            message: failure.message.clone(),
            hint: failure.hint.clone(),
        }
    }
}

impl From<&SqlDiagnostic> for ServerMessage {
    fn from(warning: &SqlDiagnostic) -> Self {
        Self {
            level: warning.level.clone(),
            code: warning.code,
            message: warning.message.clone(),
        }
    }
}

/// The part of the document that is being written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DocumentPosition {
    BetweenStatements,
    InStatement,
    /// In a result set that has no row yet.
    InEmptyResultSet,
    InRows,
}

pub struct SqlDocumentWriter {
    syntax: DocumentSyntax,
    server: String,
    position: DocumentPosition,
    statement_count: u64,
    result_set_count: u64,
    row_count: u64,
    columns: Vec<String>,
    /// The results of the statements that have run, without their rows. They are printed as the
    /// last line of `-o jsonl`.
    statement_summaries: Vec<StatementResult>,
}

impl SqlDocumentWriter {
    #[must_use]
    pub fn new(syntax: DocumentSyntax, server: &str) -> Self {
        Self {
            syntax,
            server: server.to_owned(),
            position: DocumentPosition::BetweenStatements,
            statement_count: 0,
            result_set_count: 0,
            row_count: 0,
            columns: Vec::new(),
            statement_summaries: Vec::new(),
        }
    }

    pub fn begin_statement(&mut self, statement: &SplitStatement, buffer: &mut SqlOutputBuffer) {
        let out = &mut buffer.stdout;
        let is_first = self.statement_count == 0;
        if is_first {
            self.write_header(out);
        }

        self.statement_count += 1;
        self.result_set_count = 0;
        self.position = DocumentPosition::InStatement;

        let text = json_string(&statement.text);
        let _ = match self.syntax {
            DocumentSyntax::Json => {
                let comma = if is_first { "" } else { "," };
                write!(
                    out,
                    "{comma}\n    {{\n      \"statement\": {text},\n      \"line\": {},\n      \"resultSets\": [",
                    statement.line
                )
            }
            DocumentSyntax::Yaml => {
                let head = if is_first { "\n" } else { "" };
                write!(
                    out,
                    "{head}- statement: {text}\n  line: {}\n  resultSets:",
                    statement.line
                )
            }
            DocumentSyntax::JsonLines => {
                self.statement_summaries.push(StatementResult {
                    statement: statement.text.clone(),
                    line: statement.line,
                    result_sets: Vec::new(),
                    rows_affected: None,
                    warnings: Vec::new(),
                    error: None,
                });
                Ok(())
            }
        };
    }

    pub fn set_columns(&mut self, columns: &[String], buffer: &mut SqlOutputBuffer) {
        self.begin_result_set(Some(columns), buffer);
        columns.clone_into(&mut self.columns);
    }

    pub fn push_row(&mut self, row: &[SqlValue], buffer: &mut SqlOutputBuffer) {
        let out = &mut buffer.stdout;
        self.row_count += 1;
        let is_first = self.position != DocumentPosition::InRows;
        self.position = DocumentPosition::InRows;

        let _ = match self.syntax {
            DocumentSyntax::Json => write!(
                out,
                "{}\n            {}",
                if is_first { "" } else { "," },
                json_row(row)
            ),
            DocumentSyntax::Yaml => write!(out, "\n    - {}", json_row(row)),
            DocumentSyntax::JsonLines => {
                let row = SqlRow {
                    server: &self.server,
                    statement_number: self.statement_count,
                    result_set_number: self.result_set_count,
                    columns: &self.columns,
                    values: row,
                };
                let line = crate::output::structured::serialize_document(
                    crate::flags::global::OutputFormat::Jsonl,
                    ROW_DOCUMENT_KIND,
                    &row,
                );
                out.push_str(&line.unwrap_or_default());
                Ok(())
            }
        };
    }

    pub fn end_result_set(&mut self, buffer: &mut SqlOutputBuffer) {
        if self.position == DocumentPosition::InStatement {
            self.begin_result_set(None, buffer);
        }

        let out = &mut buffer.stdout;
        let rows = self.row_count;
        let _ = match (self.syntax, self.position) {
            (DocumentSyntax::Json, DocumentPosition::InRows) => write!(
                out,
                "\n          ],\n          \"rowCount\": {rows}\n        }}"
            ),
            (DocumentSyntax::Json, _) => {
                write!(out, "],\n          \"rowCount\": {rows}\n        }}")
            }
            (DocumentSyntax::Yaml, DocumentPosition::InRows) => {
                write!(out, "\n    rowCount: {rows}")
            }
            (DocumentSyntax::Yaml, _) => write!(out, " []\n    rowCount: {rows}"),
            (DocumentSyntax::JsonLines, position) => {
                let columns = (position != DocumentPosition::InEmptyResultSet
                    || !self.columns.is_empty())
                .then(|| self.columns.clone());
                if let Some(statement) = self.statement_summaries.last_mut() {
                    statement.result_sets.push(ResultSet {
                        columns,
                        rows: None,
                        row_count: rows,
                    });
                }
                Ok(())
            }
        };

        self.position = DocumentPosition::InStatement;
        self.columns.clear();
    }

    pub fn end_statement(&mut self, done: &StatementOutcome, buffer: &mut SqlOutputBuffer) {
        if matches!(
            self.position,
            DocumentPosition::InEmptyResultSet | DocumentPosition::InRows
        ) {
            self.end_result_set(buffer);
        }

        let warnings: Vec<ServerMessage> = done.warnings.iter().map(ServerMessage::from).collect();
        let error = done.error.as_ref().map(ServerMessage::from);
        self.write_statement_end(done.rows_affected, warnings, error, &mut buffer.stdout);
    }

    pub fn finish(&mut self, failure: Option<&Failure>, buffer: &mut SqlOutputBuffer) {
        if matches!(
            self.position,
            DocumentPosition::InEmptyResultSet | DocumentPosition::InRows
        ) {
            self.end_result_set(buffer);
        }
        if self.position == DocumentPosition::InStatement {
            // The end of the statement was not seen.
            self.write_statement_end(None, Vec::new(), None, &mut buffer.stdout);
        }

        let out = &mut buffer.stdout;
        let is_empty = self.statement_count == 0;
        if is_empty {
            self.write_header(out);
        }

        let error = failure.map(SqlRunError::from);
        let exit_code = failure.map_or(Exit::Ok, Failure::exit_code).code();
        let _ = match self.syntax {
            DocumentSyntax::Json => {
                let end = if is_empty { "]" } else { "\n  ]" };
                writeln!(
                    out,
                    "{end},\n  \"error\": {},\n  \"exitCode\": {exit_code}\n}}",
                    json_value(&error)
                )
            }
            DocumentSyntax::Yaml => {
                let end = if is_empty { " []\n" } else { "" };
                writeln!(
                    out,
                    "{end}error: {}\nexitCode: {exit_code}",
                    json_value(&error)
                )
            }
            DocumentSyntax::JsonLines => {
                let result = SqlResult {
                    server: self.server.clone(),
                    statements: std::mem::take(&mut self.statement_summaries),
                    error,
                    exit_code,
                };
                let line = crate::output::structured::serialize_document(
                    crate::flags::global::OutputFormat::Jsonl,
                    RESULT_DOCUMENT_KIND,
                    &result,
                );
                out.push_str(&line.unwrap_or_default());
                Ok(())
            }
        };
    }

    fn write_header(&self, out: &mut String) {
        let server = json_string(&self.server);
        let _ = match self.syntax {
            DocumentSyntax::Json => write!(
                out,
                "{{\n  \"apiVersion\": \"{API_VERSION}\",\n  \"kind\": \"{RESULT_DOCUMENT_KIND}\",\n  \"server\": {server},\n  \"statements\": ["
            ),
            DocumentSyntax::Yaml => write!(
                out,
                "apiVersion: {API_VERSION}\nkind: {RESULT_DOCUMENT_KIND}\nserver: {server}\nstatements:"
            ),
            DocumentSyntax::JsonLines => Ok(()),
        };
    }

    fn begin_result_set(&mut self, columns: Option<&[String]>, buffer: &mut SqlOutputBuffer) {
        let out = &mut buffer.stdout;
        let is_first = self.result_set_count == 0;
        self.result_set_count += 1;
        self.row_count = 0;
        self.position = DocumentPosition::InEmptyResultSet;

        let columns = json_value(&columns);
        let _ = match self.syntax {
            DocumentSyntax::Json => {
                let comma = if is_first { "" } else { "," };
                write!(
                    out,
                    "{comma}\n        {{\n          \"columns\": {columns},\n          \"rows\": ["
                )
            }
            DocumentSyntax::Yaml => write!(out, "\n  - columns: {columns}\n    rows:"),
            DocumentSyntax::JsonLines => Ok(()),
        };
    }

    fn write_statement_end(
        &mut self,
        affected: Option<u64>,
        warnings: Vec<ServerMessage>,
        error: Option<ServerMessage>,
        out: &mut String,
    ) {
        self.position = DocumentPosition::BetweenStatements;
        let has_result_sets = self.result_set_count > 0;

        let _ = match self.syntax {
            DocumentSyntax::Json => {
                let end = if has_result_sets { "\n      ]" } else { "]" };
                let affected = json_value(&affected);
                let warnings = json_value(&warnings);
                let error = json_value(&error);
                write!(
                    out,
                    "{end},\n      \"rowsAffected\": {affected},\n      \"warnings\": {warnings},\n      \"error\": {error}\n    }}"
                )
            }
            DocumentSyntax::Yaml => {
                let end = if has_result_sets { "\n" } else { " []\n" };
                let affected = json_value(&affected);
                let warnings = json_value(&warnings);
                let error = json_value(&error);
                writeln!(
                    out,
                    "{end}  rowsAffected: {affected}\n  warnings: {warnings}\n  error: {error}"
                )
            }
            DocumentSyntax::JsonLines => {
                if let Some(statement) = self.statement_summaries.last_mut() {
                    (statement.rows_affected, statement.warnings, statement.error) =
                        (affected, warnings, error);
                }
                Ok(())
            }
        };
    }
}

/// Encodes `plain` as a JSON string that is also valid YAML, by escaping the characters that YAML
/// forbids.
fn json_string(plain: &str) -> String {
    escape_for_yaml(json!(plain).to_string())
}

fn json_value(plain: &impl Serialize) -> String {
    // Our own types have string keys and no fallible serializers: nothing in them can fail to be
    // written.
    escape_for_yaml(serde_json::to_string(plain).expect("lists, texts and numbers"))
}

fn json_row(row: &[SqlValue]) -> String {
    json_value(&row)
}

fn escape_for_yaml(json: String) -> String {
    let needs_escape = |c: char| {
        matches!(
            c,
            '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}'
        )
    };

    if !json.contains(needs_escape) {
        return json;
    }

    let mut escaped = String::with_capacity(json.len() + 8);
    for character in json.chars() {
        if needs_escape(character) {
            escaped.push_str(&format!("\\u{:04x}", u32::from(character)));
        } else {
            escaped.push(character);
        }
    }
    escaped
}
