//! `--on all`: the results of all servers side by side.

use serde::Serialize;
use unicode_width::UnicodeWidthStr as _;

use api::sql::client::{SqlDiagnostic, StatementOutcome};
use model::failure::{Exit, Failure};
use sql::statement::SplitStatement;
use sql::statement::compare::{
    ComparedResultSets, ComparedRow, ResultValue, RowMatching, ServerResultSet, compare_result_sets,
};

use super::document::{ResultSet, ServerMessage, SqlRunError, StatementResult};
use super::table::format_cell;
use crate::output::CommandOutput;
use crate::output::style::TextStyle;
use crate::output::styled::StyledText;

/// The results of one statement on one server.
#[derive(Clone, Debug, Default)]
pub struct BufferedStatementResult {
    pub result_sets: Vec<ServerResultSet>,
    pub outcome: StatementOutcome,
}

/// The results of all statements on one server, and the failure that ended them early, if any.
#[derive(Clone, Debug)]
pub struct BufferedServerResults {
    pub pod: String,
    pub statement_results: Vec<BufferedStatementResult>,
    pub failure: Option<Failure>,
}

/// A comparison of the results that the same SQL statements returned on all servers.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SqlComparison {
    pub statements: Vec<StatementComparison>,
    pub servers: Vec<ServerResult>,
    pub exit_code: u8,
    #[serde(skip)]
    exit: Exit,
    #[serde(skip)]
    buffered_results: Vec<BufferedServerResults>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Comparison"))]
pub struct StatementComparison {
    pub statement: String,
    /// The line of the input on which the statement begins, counted from 1.
    pub line: usize,
    /// Whether the statement gave the same result on all servers. `null` if some servers did not
    /// respond and the others agree.
    #[serde(rename = "same")]
    pub is_same_on_all_servers: Option<bool>,
    pub differences: Vec<ResultDifference>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Difference"))]
pub struct ResultDifference {
    /// The number of the result set that differs, counted from 1.
    #[serde(rename = "resultSet")]
    pub result_set_number: usize,
    /// Identifies the row that differs. If rows were matched by their first column, this is the
    /// value of that column. Otherwise it is the row number, counted from 1.
    #[serde(rename = "row")]
    pub row_key_or_number: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServerResult {
    pub server: String,
    pub statements: Vec<StatementResult>,
    /// Why the result of this server is incomplete.
    pub error: Option<SqlRunError>,
}

impl SqlComparison {
    #[must_use]
    pub fn new(
        statements: &[SplitStatement],
        buffered_results: Vec<BufferedServerResults>,
    ) -> Self {
        // A result that could not be read outranks a failed statement: exit code 8, then 4, then 1.
        let rank = |exit: &Exit| match exit {
            Exit::Interrupted => 4,
            Exit::Forbidden => 3,
            Exit::Unobserved => 2,
            _ => 1,
        };
        let exits = buffered_results
            .iter()
            .filter_map(|server| server.failure.as_ref().map(Failure::exit_code));
        let exit = exits.max_by_key(rank).unwrap_or(Exit::Ok);

        let compared = statements
            .iter()
            .enumerate()
            .map(|(number, statement)| compare_statement(number, statement, &buffered_results))
            .collect();
        let servers = buffered_results
            .iter()
            .map(|server| server_result(server, statements))
            .collect();

        Self {
            statements: compared,
            servers,
            exit_code: exit.code(),
            exit,
            buffered_results,
        }
    }
}

/// Returns one result set of one statement from each server that has it, as `(pod name, result
/// set)`. `number` is the index of the statement, and `set` is the index of the result set within
/// it.
fn result_sets_by_pod(
    server_results: &[BufferedServerResults],
    number: usize,
    set: usize,
) -> Vec<(&str, &ServerResultSet)> {
    let with_pod = |server| -> Option<(&str, &ServerResultSet)> {
        let server: &BufferedServerResults = server;
        Some((
            server.pod.as_str(),
            server.statement_results.get(number)?.result_sets.get(set)?,
        ))
    };
    server_results.iter().filter_map(with_pod).collect()
}

fn max_result_set_count(server_results: &[BufferedServerResults], number: usize) -> usize {
    server_results
        .iter()
        .filter_map(|server| server.statement_results.get(number))
        .map(|result| result.result_sets.len())
        .max()
        .unwrap_or_default()
}

fn compare_statement(
    number: usize,
    statement: &SplitStatement,
    server_results: &[BufferedServerResults],
) -> StatementComparison {
    let mut differences = Vec::new();
    let mut is_complete = server_results.iter().all(|server| {
        server
            .statement_results
            .get(number)
            .is_some_and(|result| result.outcome.error.is_none())
    });

    for set in 0..max_result_set_count(server_results, number) {
        let sets: Vec<&ServerResultSet> = result_sets_by_pod(server_results, number, set)
            .into_iter()
            .map(|(_, set)| set)
            .collect();
        is_complete &= sets.len() == server_results.len();
        let compared = compare_result_sets(&sets);
        for (at, line) in compared
            .rows
            .iter()
            .enumerate()
            .filter(|(_, line)| !line.is_identical)
        {
            let key = match compared.matching {
                RowMatching::ByFirstColumn => line
                    .values_per_server
                    .iter()
                    .flatten()
                    .find_map(|row| row.first().cloned())
                    .flatten(),
                RowMatching::SingleRow | RowMatching::ByPosition => Some((at + 1).to_string()),
            };
            differences.push(ResultDifference {
                result_set_number: set + 1,
                row_key_or_number: key,
            });
        }
    }

    let is_same_on_all_servers = if differences.is_empty() {
        is_complete.then_some(true)
    } else {
        Some(false)
    };
    StatementComparison {
        statement: statement.text.clone(),
        line: statement.line,
        is_same_on_all_servers,
        differences,
    }
}

fn server_result(server: &BufferedServerResults, statements: &[SplitStatement]) -> ServerResult {
    let statement_result =
        |(statement, result): (&SplitStatement, &BufferedStatementResult)| StatementResult {
            statement: statement.text.clone(),
            line: statement.line,
            result_sets: result
                .result_sets
                .iter()
                .map(|set| ResultSet {
                    columns: set.columns.clone(),
                    rows: Some(set.rows.clone()),
                    row_count: set.rows.len() as u64,
                })
                .collect(),
            rows_affected: result.outcome.rows_affected,
            warnings: result
                .outcome
                .warnings
                .iter()
                .map(ServerMessage::from)
                .collect(),
            error: result.outcome.error.as_ref().map(ServerMessage::from),
        };

    ServerResult {
        server: server.pod.clone(),
        statements: statements
            .iter()
            .zip(&server.statement_results)
            .map(statement_result)
            .collect(),
        error: server.failure.as_ref().map(SqlRunError::from),
    }
}

impl CommandOutput for SqlComparison {
    const KIND: &'static str = "SqlComparison";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        for (number, statement) in self.statements.iter().enumerate() {
            if number > 0 {
                out.end_line();
            }
            if self.statements.len() > 1 {
                out.push_line(
                    TextStyle::Faint,
                    statement
                        .statement
                        .split_whitespace()
                        .collect::<Vec<_>>()
                        .join(" "),
                );
            }

            for set in 0..max_result_set_count(&self.buffered_results, number) {
                let sets = result_sets_by_pod(&self.buffered_results, number, set);
                let pods: Vec<&str> = sets.iter().map(|(pod, _)| *pod).collect();
                let sets: Vec<&ServerResultSet> = sets.into_iter().map(|(_, set)| set).collect();
                render_result_set(&pods, &compare_result_sets(&sets), out);
            }

            let pods: Vec<&str> = self
                .buffered_results
                .iter()
                .map(|server| server.pod.as_str())
                .collect();
            out.push_line(
                verdict_style_and_text(statement).0,
                verdict_line(statement, &pods),
            );
            for (server, warning) in warnings_by_pod(&self.buffered_results, number) {
                out.push_line(TextStyle::Warning, format!("{server}: {warning}"));
            }
        }

        for server in &self.buffered_results {
            if let Some(failure) = &server.failure {
                out.push_line(TextStyle::Error, failure.message.clone());
            }
        }
    }

    fn name_lines(&self) -> Vec<String> {
        self.buffered_results
            .iter()
            .map(|server| format!("pod/{}", server.pod))
            .collect()
    }

    fn exit_status(&self) -> Exit {
        self.exit
    }
}

fn warnings_by_pod(
    server_results: &[BufferedServerResults],
    number: usize,
) -> impl Iterator<Item = (&str, &SqlDiagnostic)> {
    server_results.iter().flat_map(move |server| {
        let warnings = server
            .statement_results
            .get(number)
            .into_iter()
            .flat_map(|result| &result.outcome.warnings);
        warnings.map(|warning| (server.pod.as_str(), warning))
    })
}

fn verdict_style_and_text(comparison: &StatementComparison) -> (TextStyle, &'static str) {
    match comparison.is_same_on_all_servers {
        Some(true) => (TextStyle::Good, "the same on"),
        Some(false) => (TextStyle::Warning, "lines with * differ between"),
        None => (TextStyle::Faint, "the same on all that responded, of"),
    }
}

fn verdict_line(comparison: &StatementComparison, pods: &[&str]) -> String {
    format!(
        "{} {}",
        verdict_style_and_text(comparison).1,
        pods.join(", ")
    )
}

/// Writes one result set of all servers as a table. If the shape of the result allows it, each
/// server gets a column. Otherwise, rows that differ are written once for each server.
fn render_result_set(pods: &[&str], compared: &ComparedResultSets, out: &mut StyledText) {
    let cell_at = |row: &Option<&[ResultValue]>, at: usize| {
        row.and_then(|row| row.get(at))
            .map_or("(no row)".into(), format_cell)
            .into_owned()
    };
    let mut table: Vec<(bool, Vec<String>)> = Vec::new();
    let header_row = |first: &str| {
        std::iter::once(first)
            .chain(pods.iter().copied())
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };

    match (compared.matching, compared.columns.len()) {
        (RowMatching::SingleRow, _) => {
            table.push((true, header_row("")));
            for line in &compared.rows {
                for (at, name) in compared.columns.iter().enumerate() {
                    let values: Vec<String> = line
                        .values_per_server
                        .iter()
                        .map(|row| cell_at(row, at))
                        .collect();
                    let is_same = values.windows(2).all(|pair| pair[0] == pair[1]);
                    table.push((
                        is_same,
                        std::iter::once(name.clone()).chain(values).collect(),
                    ));
                }
            }
        }
        (RowMatching::ByFirstColumn, 2) => {
            table.push((true, header_row(&compared.columns[0])));
            for line in &compared.rows {
                let key = line
                    .values_per_server
                    .iter()
                    .flatten()
                    .find_map(|row| row.first())
                    .map(format_cell)
                    .unwrap_or_default()
                    .into_owned();
                table.push((
                    line.is_identical,
                    std::iter::once(key)
                        .chain(line.values_per_server.iter().map(|row| cell_at(row, 1)))
                        .collect(),
                ));
            }
        }
        _ => {
            table.push((
                true,
                std::iter::once("SERVER".to_owned())
                    .chain(compared.columns.iter().cloned())
                    .collect(),
            ));
            for line in &compared.rows {
                table.extend(table_rows_for_compared_row(pods, line));
            }
        }
    }

    render_table_marking_differences(&table, out);
}

/// Converts one compared result row into table rows, as `(is_identical, cells)`. It gives one table
/// row if all servers agree, and otherwise one for each server.
fn table_rows_for_compared_row(pods: &[&str], line: &ComparedRow) -> Vec<(bool, Vec<String>)> {
    let table_row = |name: &str, row: &Option<&[ResultValue]>| {
        let values = row.map_or(vec!["(no row)".to_owned()], |row| {
            row.iter()
                .map(|value| format_cell(value).into_owned())
                .collect()
        });
        std::iter::once(name.to_owned()).chain(values).collect()
    };

    match line.values_per_server.first() {
        Some(first) if line.is_identical => vec![(true, table_row("all", first))],
        _ => pods
            .iter()
            .zip(&line.values_per_server)
            .map(|(pod, row)| (false, table_row(pod, row)))
            .collect(),
    }
}

/// Writes a table whose first row is the header. Rows that differ between servers are marked with
/// `*`.
fn render_table_marking_differences(table: &[(bool, Vec<String>)], out: &mut StyledText) {
    let columns = table
        .iter()
        .map(|(_, cells)| cells.len())
        .max()
        .unwrap_or_default();
    let width = |at: usize| {
        table
            .iter()
            .filter_map(|(_, cells)| cells.get(at))
            .map(|text| text.width())
            .max()
            .unwrap_or_default()
    };
    let widths: Vec<usize> = (0..columns).map(width).collect();

    for (number, (is_same, cells)) in table.iter().enumerate() {
        let last = cells.len().saturating_sub(1);
        let mut line = String::from(if *is_same { "  " } else { "* " });
        for (at, text) in cells.iter().enumerate() {
            let pad = if at == last {
                0
            } else {
                widths[at] - text.width() + 2
            };
            line.push_str(text);
            line.extend(std::iter::repeat_n(' ', pad));
        }

        let label = match (number, is_same) {
            (0, _) => TextStyle::Heading,
            (_, true) => TextStyle::Plain,
            (_, false) => TextStyle::Warning,
        };
        out.push_line(label, line);
    }
}
