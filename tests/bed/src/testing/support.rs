//! Which command works on which kind of cluster, for `docs/support.md`.
//!
//! Each trial `support::ROW` stores the results of its cells in `support.json`, which is kept with
//! the sources, and writes the page from that file.

mod condition;
mod matrix;
mod page;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::plugin_version::PluginVersion;
use super::shape::{ClusterShape, MariadbSeries};
pub use condition::SupportCondition;
pub use matrix::{SupportColumn, SupportRow, support_rows};
pub(super) use page::describe_trials;

const RESULTS_PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/support.json");
const PAGE_PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/support.md");

/// The result of one command on one kind of cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CellResult {
    Works,
    /// With the code of the refusal, the exit code, or what else was wrong.
    Fails(String),
}

#[derive(Serialize, Deserialize)]
struct StoredCell {
    result: CellResult,
    plugin: PluginVersion,
}

/// By the key of the column.
type StoredCells = BTreeMap<String, StoredCell>;
/// By the key of the row.
type SupportResults = BTreeMap<String, StoredCells>;

const SERIES_SEPARATOR: &str = " on ";

/// The name of a row in the stored results. Each given series has rows of its own.
#[must_use]
pub fn row_key(shape: &ClusterShape) -> String {
    match shape.version {
        MariadbSeries::Given(series) => format!("{}{SERIES_SEPARATOR}{series}", shape.name()),
        _ => shape.name(),
    }
}

/// The name of the shape, and the given series.
fn split_row_key(key: &str) -> (&str, Option<&str>) {
    match key.split_once(SERIES_SEPARATOR) {
        Some((shape, series)) => (shape, Some(series)),
        None => (key, None),
    }
}

/// Replaces the stored results of the `columns` of a row, and writes the page. `cells` are in the
/// order of `columns`. If the trial ended early, the remaining columns fail.
///
/// # Errors
/// A file cannot be read or written.
pub fn save_row(
    row: &str,
    columns: &[SupportColumn],
    cells: &[CellResult],
    plugin: &PluginVersion,
) -> Result<()> {
    // The rows of one run share the files.
    static FILES: Mutex<()> = Mutex::new(());
    let _files = FILES.lock().unwrap_or_else(PoisonError::into_inner);

    let mut results = read_results(Path::new(RESULTS_PATH))?;
    merge_row(&mut results, row, columns, cells, plugin);

    // One row per line, so that a trial changes only its own line.
    let lines = results
        .iter()
        .map(|(row, cells)| Ok(format!("{row:?}: {}", serde_json::to_string(cells)?)))
        .collect::<Result<Vec<_>>>()?;
    fs::write(RESULTS_PATH, format!("{{\n{}\n}}\n", lines.join(",\n"))).context(RESULTS_PATH)?;
    fs::write(PAGE_PATH, page::render_page(&results)).context(PAGE_PATH)
}

fn merge_row(
    results: &mut SupportResults,
    row: &str,
    columns: &[SupportColumn],
    cells: &[CellResult],
    plugin: &PluginVersion,
) {
    let not_reached = CellResult::Fails("the trial failed before this command".to_owned());
    let stored_cells = results.entry(row.to_owned()).or_default();
    for (index, column) in columns.iter().enumerate() {
        let cell = StoredCell {
            result: cells.get(index).unwrap_or(&not_reached).clone(),
            plugin: plugin.clone(),
        };
        stored_cells.insert(column.key().to_owned(), cell);
    }

    let rows = support_rows();
    results.retain(|key, _| (rows.iter()).any(|row| row.shape.name() == split_row_key(key).0));
    for stored_cells in results.values_mut() {
        stored_cells.retain(|key, _| SupportColumn::ALL.iter().any(|it| it.key() == key));
    }
}

fn read_results(path: &Path) -> Result<SupportResults> {
    let text = fs::read_to_string(path).with_context(|| path.display().to_string())?;
    serde_json::from_str(&text).with_context(|| path.display().to_string())
}
