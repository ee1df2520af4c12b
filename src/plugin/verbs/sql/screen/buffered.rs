//! SQL results that are kept in memory, to be compared with those of other servers.

use api::sql::client::StatementOutcome;
use sql::statement::compare::{ResultValue, ServerResultSet};

use super::side_by_side::BufferedStatementResult;

/// The maximum number of result rows per server that are kept in memory to compare the servers.
const MAX_ROWS_PER_SERVER: usize = 10_000;

const MAX_BYTES_PER_SERVER: usize = 16 << 20;

#[derive(Clone, Debug, Default)]
pub struct BufferedResults {
    pub statement_results: Vec<BufferedStatementResult>,
    unfinished_result_set: Option<ServerResultSet>,
    row_count: usize,
    byte_count: usize,
}

impl BufferedResults {
    /// An error message if the results are too large to compare in memory.
    #[must_use]
    pub fn size_limit_error(&self) -> Option<String> {
        (self.row_count > MAX_ROWS_PER_SERVER || self.byte_count > MAX_BYTES_PER_SERVER).then(
            || {
                format!(
                    "the result has more than {MAX_ROWS_PER_SERVER} rows or {} MiB",
                    MAX_BYTES_PER_SERVER >> 20
                )
            },
        )
    }

    pub(super) fn begin_statement(&mut self) {
        self.statement_results
            .push(BufferedStatementResult::default());
    }

    pub(super) fn set_columns(&mut self, columns: Vec<String>) {
        self.unfinished_result_set = Some(ServerResultSet {
            columns: Some(columns),
            rows: Vec::new(),
        });
    }

    pub(super) fn push_row(&mut self, row: Vec<ResultValue>) {
        self.row_count += 1;
        self.byte_count += row.iter().flatten().map(String::len).sum::<usize>();
        self.unfinished_result_set
            .get_or_insert_default()
            .rows
            .push(row);
    }

    pub(super) fn end_result_set(&mut self) {
        let set = self.unfinished_result_set.take().unwrap_or_default();
        if let Some(result) = self.statement_results.last_mut() {
            result.result_sets.push(set);
        }
    }

    pub(super) fn end_statement(&mut self, done: &StatementOutcome) {
        if let Some(result) = self.statement_results.last_mut() {
            result.outcome = done.clone();
        }
    }
}
