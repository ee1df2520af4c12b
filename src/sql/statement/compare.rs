//! Compares the results of one statement on several servers, side by side.

use std::collections::{BTreeMap, BTreeSet};

/// One value of a result set; `None` is NULL.
pub type ResultValue = Option<String>;

/// One result set of one server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerResultSet {
    /// The column names. `None` for a result without rows, for which the mariadb client prints no
    /// header.
    pub columns: Option<Vec<String>>,
    pub rows: Vec<Vec<ResultValue>>,
}

/// How rows of different servers were matched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowMatching {
    /// No server has more than one row.
    SingleRow,
    /// Rows are matched by their first column, which has no duplicate value on any server.
    ByFirstColumn,
    /// Rows are matched by their position in the result set.
    ByPosition,
}

/// One row of a result set, with the values that each server returned for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComparedRow<'a> {
    /// The row of each server, in the order given. `None` if that server has no such row.
    pub values_per_server: Vec<Option<&'a [ResultValue]>>,
    pub is_identical: bool,
}

/// The result sets of one statement from all servers, with their rows lined up for comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ComparedResultSets<'a> {
    pub columns: Vec<String>,
    pub matching: RowMatching,
    pub rows: Vec<ComparedRow<'a>>,
}

/// Matches the rows of `sets`, one set per server.
#[must_use]
pub fn compare_result_sets<'a>(sets: &[&'a ServerResultSet]) -> ComparedResultSets<'a> {
    let columns = sets
        .iter()
        .find_map(|set| set.columns.clone())
        .unwrap_or_default();

    let to_comparison = |rows: Vec<Vec<Option<&'a [ResultValue]>>>, matching| {
        let line = |values_per_server: Vec<Option<&'a [ResultValue]>>| ComparedRow {
            is_identical: values_per_server.windows(2).all(|pair| pair[0] == pair[1]),
            values_per_server,
        };
        ComparedResultSets {
            columns: columns.clone(),
            matching,
            rows: rows.into_iter().map(line).collect(),
        }
    };

    let longest = sets
        .iter()
        .map(|set| set.rows.len())
        .max()
        .unwrap_or_default();
    let rows_by_position = || {
        let row = |number: usize| {
            sets.iter()
                .map(|set| set.rows.get(number).map(Vec::as_slice))
                .collect()
        };
        (0..longest).map(row).collect::<Vec<_>>()
    };

    if longest <= 1 {
        return to_comparison(rows_by_position(), RowMatching::SingleRow);
    }

    let by_key: Option<Vec<BTreeMap<&ResultValue, &'a [ResultValue]>>> =
        sets.iter().map(|set| index_by_first_column(set)).collect();
    let Some(by_key) = by_key else {
        return to_comparison(rows_by_position(), RowMatching::ByPosition);
    };

    let mut seen_keys = BTreeSet::new();
    let keys = sets
        .iter()
        .flat_map(|set| &set.rows)
        .filter_map(|row| row.first())
        .filter(|key| seen_keys.insert(*key));
    let row = |key: &ResultValue| by_key.iter().map(|rows| rows.get(key).copied()).collect();
    to_comparison(keys.map(row).collect(), RowMatching::ByFirstColumn)
}

/// The rows by their first value. `None` if that value is not unique.
fn index_by_first_column(set: &ServerResultSet) -> Option<BTreeMap<&ResultValue, &[ResultValue]>> {
    let rows: BTreeMap<&ResultValue, &[ResultValue]> = set
        .rows
        .iter()
        .filter_map(|row| Some((row.first()?, row.as_slice())))
        .collect();
    (rows.len() == set.rows.len()).then_some(rows)
}

#[cfg(test)]
mod tests;
