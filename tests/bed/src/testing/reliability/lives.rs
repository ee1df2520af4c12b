//! The results of the latest lives with fresh seeds, which are kept in `lives.json`.

use std::fs;
use std::path::Path;

use anyhow::Result;
use serde::{Deserialize, Serialize};

use crate::testing::markdown::render_table;
use crate::testing::plugin_version::{PluginVersion, describe_versions};

const KEPT_LIVES: usize = 20;

#[derive(Serialize, Deserialize)]
pub struct LifeRecord {
    pub name: String,
    pub plugin: PluginVersion,
    /// Each with the check that has found it.
    pub harms: Vec<String>,
    /// Why it proves nothing.
    pub doubt: Option<String>,
}

/// Adds the records, and drops the oldest ones.
///
/// # Errors
/// The file cannot be read or written.
pub fn save_lives(new: Vec<LifeRecord>) -> Result<()> {
    let mut records = read_lives()?;
    records.extend(new);
    let latest = &records[records.len().saturating_sub(KEPT_LIVES)..];
    let lines: Vec<String> = latest
        .iter()
        .map(serde_json::to_string)
        .collect::<Result<_, _>>()?;
    Ok(fs::write(
        Path::new(env!("CARGO_MANIFEST_DIR")).join("lives.json"),
        format!("[\n{}\n]\n", lines.join(",\n")),
    )?)
}

pub(super) fn read_lives() -> Result<Vec<LifeRecord>> {
    Ok(serde_json::from_str(&fs::read_to_string(
        Path::new(env!("CARGO_MANIFEST_DIR")).join("lives.json"),
    )?)?)
}

pub(super) fn describe_lives(records: &[LifeRecord]) -> String {
    if records.is_empty() {
        return "No life is recorded.\n".to_owned();
    }
    let rows = Vec::from_iter(records.iter().filter_map(|life| {
        let problem = life
            .harms
            .first()
            .cloned()
            .or_else(|| Some(format!("inconclusive: {}", life.doubt.as_ref()?)))?;
        Some(vec![
            life.name.clone(),
            problem.lines().next()?.replace('|', "\\|"),
        ])
    }));
    let (count, passed) = (records.len(), records.len() - rows.len());
    let versions = describe_versions(records.iter().map(|life| &life.plugin));
    let summary = format!(
        "**Of the latest {count} lives with fresh seeds, {passed} have passed.** That is too few to find rare faults. {versions}"
    );
    if rows.is_empty() {
        summary
    } else {
        format!(
            "{summary}\n{}",
            render_table(&["seed", "what it has found"], rows)
        )
    }
}
