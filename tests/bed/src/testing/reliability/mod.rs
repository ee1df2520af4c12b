//! Results of the trials on real servers, for `docs/reliability.md`.
//!
//! Each trial that passes leaves a record in the state of its bed. [`update_page`] adds these to
//! `reliability.json`, which is kept with the sources, and writes the page from it: its lines are
//! [`rows::ROWS`].

mod rows;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::markdown::link_finding_codes;
use super::support::describe_trials;
use rows::{ROWS, ReliabilityRow};

/// The record of one trial that passed.
#[derive(Clone, Debug)]
pub struct TrialRecord {
    /// What went wrong.
    pub fault: String,
    /// The output and the actions of the plugin.
    pub plugin_actions: String,
    /// From the start of the command to its end, or to the awaited state; `None`: there was nothing
    /// to wait for.
    pub duration: Option<Duration>,
    /// The number of rows that were acknowledged to writers and found on every member at the end.
    pub acknowledged_rows: Option<usize>,
}

/// The kind of cluster on which a trial ran.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TrialSetup {
    /// `Galera` or `Replication`.
    pub topology: String,
    /// What manages the cluster: `StatefulSet`, `mariadb-operator` or `Bitnami chart`.
    pub source: String,
    /// The MariaDB series, such as `11.8`.
    pub version: String,
}

#[derive(Serialize, Deserialize)]
struct StoredRecord {
    trial: String,
    #[serde(flatten)]
    setup: TrialSetup,
    fault: String,
    #[serde(rename = "did")]
    plugin_actions: String,
    seconds: Option<f32>,
    #[serde(rename = "acknowledged")]
    acknowledged_rows: Option<usize>,
}

fn record_path(root: &Path, trial: &str) -> PathBuf {
    let file_stem = trial.replace(
        |c: char| !c.is_ascii_alphanumeric() && c != '.' && c != '_',
        "-",
    );
    root.join("reliability").join(format!("{file_stem}.json"))
}

/// Removes the record of an earlier run of this trial.
pub fn remove_record(root: &Path, trial: &str) {
    fs::remove_file(record_path(root, trial)).ok();
}

/// Saves the record of a trial.
///
/// # Errors
/// It cannot be written.
pub fn save_record(root: &Path, trial: &str, setup: TrialSetup, record: TrialRecord) -> Result<()> {
    let TrialRecord {
        fault,
        plugin_actions,
        duration,
        acknowledged_rows,
    } = record;
    let seconds = duration.map(|duration| duration.as_secs_f32().round());
    let plugin_actions = plugin_actions
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    let stored = StoredRecord {
        trial: trial.to_owned(),
        setup,
        fault,
        plugin_actions,
        seconds,
        acknowledged_rows,
    };

    let file = record_path(root, trial);
    fs::create_dir_all(file.parent().unwrap_or(root))?;
    fs::write(&file, serde_json::to_string(&stored)?)
        .with_context(|| format!("{} cannot be written", file.display()))
}

/// Adds the records under `root` to the data of the page, and writes the page.
///
/// # Errors
/// A file cannot be read or written.
pub fn update_page(root: &Path) -> Result<()> {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let data = package.join("reliability.json");
    let merged = merge_records(
        root,
        &fs::read_to_string(&data).with_context(|| data.display().to_string())?,
    )?;
    fs::write(&data, &merged)?;
    Ok(fs::write(
        package.join("../../docs/reliability.md"),
        render_page(&merged)?,
    )?)
}

/// Returns `data` merged with the records under `root`; the latest record of a trial wins.
fn merge_records(root: &Path, data: &str) -> Result<String> {
    let before: Vec<StoredRecord> = serde_json::from_str(data)?;
    let mut by_trial: BTreeMap<String, StoredRecord> = before
        .into_iter()
        .map(|stored| (stored.trial.clone(), stored))
        .collect();
    for entry in fs::read_dir(root.join("reliability")).into_iter().flatten() {
        let path = entry?.path();
        let stored: StoredRecord = serde_json::from_str(&fs::read_to_string(&path)?)
            .with_context(|| path.display().to_string())?;
        by_trial.insert(stored.trial.clone(), stored);
    }

    // One record per line, so that a changed trial changes only one line.
    let lines: Vec<String> = by_trial
        .values()
        .map(serde_json::to_string)
        .collect::<Result<_, _>>()?;
    Ok(format!("[\n{}\n]\n", lines.join(",\n")))
}

/// Renders `docs/reliability.md` from the JSON records.
fn render_page(data: &str) -> Result<String> {
    let records: Vec<StoredRecord> = serde_json::from_str(data)?;
    let mut page = PAGE_HEADER.to_owned();
    let mut heading = "";
    for row in ROWS {
        if row.heading != heading {
            heading = row.heading;
            write!(
                page,
                "\n## {heading}\n\n| what happens | what the plugin does | tried on | rows checked |\n|---|---|---|---|\n"
            )?;
        }

        let row_records: Vec<&StoredRecord> = records
            .iter()
            .filter(|record| row.covers_trial(&record.trial))
            .collect();
        if !row_records.is_empty() {
            writeln!(page, "{}", render_row(row, &row_records))?;
        }
    }
    write!(page, "\n{}", describe_trials())?;
    Ok(link_finding_codes(&page))
}

fn render_row(row: &ReliabilityRow, records: &[&StoredRecord]) -> String {
    let mut sources = vec!["StatefulSet", "mariadb-operator", "Bitnami chart"];
    sources.retain(|source| records.iter().any(|record| record.setup.source == *source));
    let tried_on = sources
        .join(", ")
        .replace("Bitnami chart", "Bitnami imitation");

    let checks_rows = records
        .iter()
        .any(|record| record.acknowledged_rows.is_some());
    let rows_checked = if checks_rows { "yes" } else { "–" };
    format!(
        "| {} | {} | {tried_on} | {rows_checked} |",
        row.scenario, row.plugin_behavior
    )
}

const PAGE_HEADER: &str = "<!-- Written by `cargo bed test --all` from what its trials saw. -->
# Reliability

What the plugin does when something goes wrong, as tried on real servers with MariaDB 10.11 and 11.8. `cargo bed test --all` repeats all
trials. \"Bitnami imitation\" is [not the real chart](clusters.md#what-was-tested).

\"Rows checked\" means that a trial looks on every server for the rows that were acknowledged to clients before or during the
fault. Acknowledged rows were missing only in these cases:

* `innodb_flush_log_at_trx_commit` was not 1.
* After a `failover`, no replica had received them. The plugin saved them to a file.
* The user accepted their loss, or chose one side of a split brain or an earlier backup.

[Performance](performance.md) has the times.
";

#[cfg(test)]
mod tests {
    use super::*;

    const STORED_RECORDS: &str = include_str!("../../../reliability.json");

    #[test]
    fn the_page_is_what_the_data_says() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reliability.md");
        let page = render_page(STORED_RECORDS).unwrap();
        if std::env::var_os("UPDATE_DOCS").is_some() {
            fs::write(&path, &page).unwrap();
        }
        let written = fs::read_to_string(&path).unwrap_or_default();
        assert!(
            written == page,
            "docs/reliability.md is out of date; run: UPDATE_DOCS=1 cargo quick reliability"
        );
    }

    #[test]
    fn each_row_has_a_trial_and_each_trial_at_most_one_row() {
        let records: Vec<StoredRecord> = serde_json::from_str(STORED_RECORDS).unwrap();
        for row in ROWS {
            assert!(
                records.iter().any(|record| row.covers_trial(&record.trial)),
                "no trial: {}",
                row.scenario
            );
        }
        for record in records {
            let rows = ROWS
                .iter()
                .filter(|row| row.covers_trial(&record.trial))
                .count();
            assert!(rows < 2, "{} is in {rows} rows", record.trial);
        }
    }

    #[test]
    fn new_records_replace_older_ones_of_the_same_trial() {
        let root = tempfile::tempdir().unwrap();
        let setup = || TrialSetup {
            topology: "Galera".to_owned(),
            source: "StatefulSet".to_owned(),
            version: "11.8".to_owned(),
        };
        let record = |seconds| TrialRecord {
            fault: "a fault".to_owned(),
            plugin_actions: "what it\ndid".to_owned(),
            duration: Some(Duration::from_secs(seconds)),
            acknowledged_rows: Some(12),
        };
        save_record(root.path(), "b::11.8", setup(), record(7)).unwrap();
        save_record(root.path(), "c::11.8", setup(), record(8)).unwrap();
        let first = merge_records(root.path(), "[]").unwrap();
        save_record(root.path(), "b::11.8", setup(), record(9)).unwrap();
        remove_record(root.path(), "c::11.8");
        let second = merge_records(root.path(), &first).unwrap();
        let records: Vec<StoredRecord> = serde_json::from_str(&second).unwrap();
        assert_eq!(
            records
                .iter()
                .map(|stored| stored.trial.as_str())
                .collect::<Vec<_>>(),
            ["b::11.8", "c::11.8"]
        );
        assert_eq!(records[0].seconds, Some(9.0));
        assert_eq!(records[0].plugin_actions, "what it did");
    }
}
