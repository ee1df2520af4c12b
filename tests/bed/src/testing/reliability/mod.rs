//! Results of the trials on real servers, for `docs/reliability.md`.
//!
//! Each trial that passes leaves a record in the state of its bed. [`update`] adds these to `reliability.json`, which is kept
//! with the sources, and writes the page from it: its lines are [`rows::ROWS`].

mod rows;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use rows::{ROWS, Row};

/// One trial that passed.
#[derive(Clone, Debug)]
pub struct Record {
    /// What went wrong.
    pub fault: String,
    /// The output and the actions of the plugin.
    pub did: String,
    /// From the start of the command to its end, or to the awaited state; `None`: there was nothing to wait for.
    pub took: Option<Duration>,
    /// Rows that were acknowledged to writers, and found on every member in the end.
    pub acknowledged: Option<usize>,
}

/// Where a trial ran.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Place {
    /// `Galera`, `Replication`.
    pub topology: String,
    /// `StatefulSet`, `mariadb-operator`, `Bitnami chart`.
    pub source: String,
    /// `11.8`.
    pub version: String,
}

#[derive(Serialize, Deserialize)]
struct Kept {
    trial: String,
    #[serde(flatten)]
    place: Place,
    fault: String,
    did: String,
    seconds: Option<f32>,
    acknowledged: Option<usize>,
}

fn file(root: &Path, trial: &str) -> PathBuf {
    let plain = trial.replace(
        |c: char| !c.is_ascii_alphanumeric() && c != '.' && c != '_',
        "-",
    );
    root.join("reliability").join(format!("{plain}.json"))
}

/// Forgets what an earlier run of this trial left.
pub fn forget(root: &Path, trial: &str) {
    fs::remove_file(file(root, trial)).ok();
}

/// Keeps the record of a trial.
///
/// # Errors
/// It cannot be written.
pub fn keep(root: &Path, trial: &str, place: Place, record: Record) -> Result<()> {
    let Record {
        fault,
        did,
        took,
        acknowledged,
    } = record;
    let seconds = took.map(|took| took.as_secs_f32().round());
    let did = did.split_whitespace().collect::<Vec<_>>().join(" ");
    let kept = Kept {
        trial: trial.to_owned(),
        place,
        fault,
        did,
        seconds,
        acknowledged,
    };
    let file = file(root, trial);
    fs::create_dir_all(file.parent().unwrap_or(root))?;
    fs::write(&file, serde_json::to_string(&kept)?)
        .with_context(|| format!("{} cannot be written", file.display()))
}

/// Adds the records under `root` to the data of the page, and writes the page.
///
/// # Errors
/// A file cannot be read or written.
pub fn update(root: &Path) -> Result<()> {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let data = package.join("reliability.json");
    let merged = merged(
        root,
        &fs::read_to_string(&data).with_context(|| data.display().to_string())?,
    )?;
    fs::write(&data, &merged)?;
    Ok(fs::write(
        package.join("../../docs/reliability.md"),
        page(&merged)?,
    )?)
}

/// `data` with the records under `root`: what a trial came to last counts.
fn merged(root: &Path, data: &str) -> Result<String> {
    let before: Vec<Kept> = serde_json::from_str(data)?;
    let mut by_trial: BTreeMap<String, Kept> = before
        .into_iter()
        .map(|kept| (kept.trial.clone(), kept))
        .collect();
    for entry in fs::read_dir(root.join("reliability")).into_iter().flatten() {
        let path = entry?.path();
        let kept: Kept = serde_json::from_str(&fs::read_to_string(&path)?)
            .with_context(|| path.display().to_string())?;
        by_trial.insert(kept.trial.clone(), kept);
    }
    // A record a line: a change of one trial is a change of one line.
    let lines: Vec<String> = by_trial
        .values()
        .map(serde_json::to_string)
        .collect::<Result<_, _>>()?;
    Ok(format!("[\n{}\n]\n", lines.join(",\n")))
}

/// The page, from the data.
fn page(data: &str) -> Result<String> {
    let records: Vec<Kept> = serde_json::from_str(data)?;
    let mut page = HEAD.to_owned();
    let mut heading = "";
    for row in ROWS {
        if row.heading != heading {
            heading = row.heading;
            write!(
                page,
                "\n## {heading}\n\n| what happens | what the plugin does | tried on | time |\n|---|---|---|---:|\n"
            )?;
        }
        let own: Vec<&Kept> = records
            .iter()
            .filter(|record| row.is_of(&record.trial))
            .collect();
        if !own.is_empty() {
            writeln!(page, "{}", line(row, &own))?;
        }
    }
    Ok(page)
}

fn line(row: &Row, records: &[&Kept]) -> String {
    let mut sources = vec!["StatefulSet", "mariadb-operator", "Bitnami chart"];
    sources.retain(|source| records.iter().any(|record| record.place.source == *source));
    let seconds: Vec<f32> = records.iter().filter_map(|record| record.seconds).collect();
    let (least, most) = seconds
        .iter()
        .fold((f32::MAX, 0_f32), |(least, most), next| {
            (least.min(*next), most.max(*next))
        });
    let time = match seconds.len() {
        0 => String::new(),
        _ if least.total_cmp(&most).is_eq() => format!("{most:.0} s"),
        _ => format!("{least:.0}–{most:.0} s"),
    };
    format!(
        "| {} | {} | {} | {time} |",
        row.what,
        row.does,
        sources.join(", ")
    )
}

const HEAD: &str = "<!-- Written by `cargo bed test --all` from what its trials saw. -->
# Reliability

What the plugin does when something goes wrong, as tried on real clusters of three servers, MariaDB 10.11 and 11.8. In every trial
that has a time, clients write before or during the fault; afterwards each row that was acknowledged to them is looked for on every server, and
all servers must hold the same. None was missing, except where the table says so.

Times run from the command to its end, on two cores that carry the whole cluster. `cargo bed test --all` repeats all trials.
";

#[cfg(test)]
mod tests {
    use super::*;

    const DATA: &str = include_str!("../../../reliability.json");

    #[test]
    fn the_page_is_what_the_data_says() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reliability.md");
        let page = page(DATA).unwrap();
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
        let records: Vec<Kept> = serde_json::from_str(DATA).unwrap();
        for row in ROWS {
            assert!(
                records.iter().any(|record| row.is_of(&record.trial)),
                "no trial: {}",
                row.what
            );
        }
        for record in records {
            let rows = ROWS.iter().filter(|row| row.is_of(&record.trial)).count();
            assert!(rows < 2, "{} is in {rows} rows", record.trial);
        }
    }

    #[test]
    fn new_records_replace_older_ones_of_the_same_trial() {
        let root = tempfile::tempdir().unwrap();
        let place = || Place {
            topology: "Galera".to_owned(),
            source: "StatefulSet".to_owned(),
            version: "11.8".to_owned(),
        };
        let record = |seconds| Record {
            fault: "a fault".to_owned(),
            did: "what it\ndid".to_owned(),
            took: Some(Duration::from_secs(seconds)),
            acknowledged: Some(12),
        };
        keep(root.path(), "b::11.8", place(), record(7)).unwrap();
        keep(root.path(), "c::11.8", place(), record(8)).unwrap();
        let first = merged(root.path(), "[]").unwrap();
        keep(root.path(), "b::11.8", place(), record(9)).unwrap();
        forget(root.path(), "c::11.8");
        let second = merged(root.path(), &first).unwrap();
        let records: Vec<Kept> = serde_json::from_str(&second).unwrap();
        assert_eq!(
            records
                .iter()
                .map(|kept| kept.trial.as_str())
                .collect::<Vec<_>>(),
            ["b::11.8", "c::11.8"]
        );
        assert_eq!(records[0].seconds, Some(9.0));
        assert_eq!(records[0].did, "what it did");
    }
}
