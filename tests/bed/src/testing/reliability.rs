//! Results of the trials on real servers, for `docs/reliability.md`.
//!
//! Each trial that ends leaves a record in the state of its bed. [`update_page`] moves these to
//! `reliability.json`, which is kept with the sources, and writes the page from it: its lines are
//! [`rows::ROWS`].

pub mod lives;
mod page;
mod rows;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::plugin_version::PluginVersion;
use page::render_page;

/// In the state of the bed: the records that are not on the page yet.
const RECORDS_FOLDER: &str = "reliability";
/// In the state of the bed: the names of all trials that exist.
const TRIAL_NAMES_FILE: &str = "trials.txt";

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

/// The latest result of a trial.
#[derive(Serialize, Deserialize)]
struct StoredRecord {
    trial: String,
    #[serde(default)]
    plugin: PluginVersion,
    #[serde(rename = "failed", default, skip_serializing_if = "std::ops::Not::not")]
    has_failed: bool,
    #[serde(flatten)]
    observation: Option<TrialObservation>,
}

/// What a trial saw, in the stored form.
#[derive(Serialize, Deserialize)]
pub struct TrialObservation {
    #[serde(flatten)]
    setup: TrialSetup,
    fault: String,
    #[serde(rename = "did")]
    plugin_actions: String,
    seconds: Option<f32>,
    #[serde(rename = "acknowledged")]
    acknowledged_rows: Option<usize>,
    #[serde(rename = "missing", skip_serializing_if = "Option::is_none")]
    missing_rows: Option<NonZeroUsize>,
}

impl TrialObservation {
    #[must_use]
    pub fn new(setup: TrialSetup, record: TrialRecord, missing_rows: usize) -> Self {
        let words: Vec<&str> = record.plugin_actions.split_whitespace().collect();
        Self {
            setup,
            fault: record.fault,
            plugin_actions: words.join(" "),
            seconds: record
                .duration
                .map(|duration| duration.as_secs_f32().round()),
            acknowledged_rows: record.acknowledged_rows,
            missing_rows: NonZeroUsize::new(missing_rows),
        }
    }
}

/// Saves the names of all trials, so that [`update_page`] removes the records of others.
///
/// # Errors
/// They cannot be written.
pub fn save_trial_names(root: &Path, trials: &[String]) -> Result<()> {
    fs::write(root.join(TRIAL_NAMES_FILE), trials.join("\n")).context(TRIAL_NAMES_FILE)
}

/// Saves the record of a trial that has ended.
///
/// # Errors
/// It cannot be written.
pub fn save_record(
    root: &Path,
    trial: &str,
    plugin: &PluginVersion,
    has_failed: bool,
    observation: Option<TrialObservation>,
) -> Result<()> {
    let stored = StoredRecord {
        trial: trial.to_owned(),
        plugin: plugin.clone(),
        has_failed,
        observation,
    };

    let folder = root.join(RECORDS_FOLDER);
    let file_stem = trial.replace(
        |c: char| !c.is_ascii_alphanumeric() && c != '.' && c != '_',
        "-",
    );
    let file = folder.join(format!("{file_stem}.json"));
    fs::create_dir_all(folder)?;
    fs::write(&file, serde_json::to_string(&stored)?)
        .with_context(|| format!("{} cannot be written", file.display()))
}

fn data_path() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("reliability.json")
}

/// The version with which each trial has passed, on any machine.
///
/// # Errors
/// The data of the page cannot be read.
pub fn read_passed_versions() -> Result<BTreeMap<String, PluginVersion>> {
    let records: Vec<StoredRecord> = serde_json::from_str(&fs::read_to_string(data_path())?)?;
    let passed = records.into_iter().filter(|it| !it.has_failed);
    Ok(passed.map(|it| (it.trial, it.plugin)).collect())
}

/// Moves the records under `root` to the data of the page, and writes the page.
///
/// # Errors
/// A file cannot be read or written.
pub fn update_page(root: &Path) -> Result<()> {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let data = data_path();
    let merged = merge_records(
        root,
        &fs::read_to_string(&data).with_context(|| data.display().to_string())?,
    )?;
    fs::write(&data, &merged)?;
    // If they stayed, they would later replace newer results from other machines.
    fs::remove_dir_all(root.join(RECORDS_FOLDER)).ok();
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
    for entry in fs::read_dir(root.join(RECORDS_FOLDER))
        .into_iter()
        .flatten()
    {
        let path = entry?.path();
        let stored: StoredRecord = serde_json::from_str(&fs::read_to_string(&path)?)
            .with_context(|| path.display().to_string())?;
        by_trial.insert(stored.trial.clone(), stored);
    }

    if let Ok(names) = fs::read_to_string(root.join(TRIAL_NAMES_FILE)) {
        // Which series a run has depends on its given image.
        let names = BTreeSet::from_iter(names.lines().map(without_series));
        by_trial.retain(|trial, _| names.contains(without_series(trial)));
    }

    // One record per line, so that a changed trial changes only one line.
    let lines: Vec<String> = by_trial
        .values()
        .map(serde_json::to_string)
        .collect::<Result<_, _>>()?;
    Ok(format!("[\n{}\n]\n", lines.join(",\n")))
}

fn without_series(trial: &str) -> &str {
    match trial.rsplit_once("::") {
        Some((name, series)) if series.starts_with(|first: char| first.is_ascii_digit()) => name,
        _ => trial,
    }
}
