//! Renders `docs/reliability.md`.

use anyhow::Result;

use super::lives::{describe_lives, read_lives};
use super::rows::{ROWS, ReliabilityRow};
use super::{StoredRecord, TrialObservation};
use crate::testing::markdown::{link_finding_codes, render_table};
use crate::testing::plugin_version::describe_versions;
use crate::testing::support::describe_trials;

const PAGE_HEADER: &str = "\
<!-- Written by `cargo bed test --all` from what its trials saw. -->
# Reliability

What the plugin does when something goes wrong, as tried on real servers, nearly all with MariaDB 10.11 and 11.8. `cargo bed test --all`
repeats all trials. The official image's entrypoint and `healthcheck.sh` are [imitated](clusters.md#what-was-tested), as are Bitnami's charts and images.
[Performance](performance.md) has the times.
";

const LIVES_HEADER: &str = "\
## Random sequences

A [life](../tests/bed/lives/README.md) is a random installation and a random sequence of commands, faults and mistakes, on real servers. An
application writes meanwhile. After each event, the life checks every acknowledged row, the application, the backups, and what `status` says.
Harm that a life has found is fixed, unless it is among the [known failures](../tests/bed/lives/known-failures.txt).
";

const MISSING_ROWS_HEADER: &str = "\
## Missing rows

\"Rows checked\" means that a trial looks on every server for the rows that were acknowledged to clients before or during the
fault. It leaves out rows that the user gave up: by accepting their loss, or by choosing one side of a split brain or an earlier backup.
";

const COLUMN_HEADINGS: [&str; 4] = [
    "what happens",
    "what the plugin does",
    "tried on",
    "rows checked",
];

/// Renders the page from the JSON records.
pub(super) fn render_page(data: &str) -> Result<String> {
    let records: Vec<StoredRecord> = serde_json::from_str(data)?;
    let mut sections = vec![
        PAGE_HEADER.to_owned(),
        describe_versions(records.iter().map(|record| &record.plugin)),
        format!("## Failed trials\n\n{}", describe_failures(&records)),
        format!("{MISSING_ROWS_HEADER}\n{}", describe_missing_rows(&records)),
        format!("{LIVES_HEADER}\n{}", describe_lives(&read_lives()?)),
    ];
    for rows in ROWS.chunk_by(|row, next| row.heading == next.heading) {
        let lines = rows.iter().map(|row| render_row(row, &records));
        let table = render_table(&COLUMN_HEADINGS, lines);
        sections.push(format!("## {}\n\n{table}", rows[0].heading));
    }
    sections.push(describe_trials());
    Ok(link_finding_codes(&sections.join("\n")))
}

fn describe_failures(records: &[StoredRecord]) -> String {
    let lines: Vec<_> = records
        .iter()
        .filter(|record| record.has_failed)
        .map(|record| format!("* `{}`\n", record.trial))
        .collect();
    if lines.is_empty() {
        return "None.\n".to_owned();
    }
    format!(
        "These trials failed in their latest run, and may have lost rows:\n\n{}",
        lines.concat()
    )
}

fn describe_missing_rows(records: &[StoredRecord]) -> String {
    let checked: Vec<(&String, &TrialObservation)> = records
        .iter()
        .filter(|record| !record.has_failed)
        .filter_map(|record| Some((&record.trial, record.observation.as_ref()?)))
        .filter(|(_, observation)| observation.acknowledged_rows.is_some())
        .collect();
    let lines: Vec<_> = checked
        .iter()
        .filter_map(|(trial, observation)| {
            Some(vec![
                format!("`{trial}`"),
                observation.fault.clone(),
                observation.missing_rows?.to_string(),
                observation.plugin_actions.clone(),
            ])
        })
        .collect();

    let summary = format!("Trials that passed and checked rows: {}.", checked.len());
    if lines.is_empty() {
        return format!("{summary} None of them found rows missing.\n");
    }
    let headings = ["trial", "what happened", "rows", "what the plugin did"];
    format!(
        "{summary} These found rows missing:\n\n{}",
        render_table(&headings, lines)
    )
}

fn render_row(row: &ReliabilityRow, records: &[StoredRecord]) -> Vec<String> {
    let records: Vec<&StoredRecord> = records
        .iter()
        .filter(|record| row.covers_trial(&record.trial))
        .filter(|record| record.has_failed || record.observation.is_some())
        .collect();
    let without_claim = |reason| [row.scenario, reason, "–", "–"].map(String::from).into();
    if records.is_empty() {
        return without_claim("not tried");
    }
    if records.iter().any(|record| record.has_failed) {
        return without_claim("**[a trial failed](#failed-trials)**");
    }

    let observations = || records.iter().filter_map(|it| it.observation.as_ref());
    let mut sources = vec!["StatefulSet", "mariadb-operator", "Bitnami chart"];
    sources.retain(|source| observations().any(|it| it.setup.source == *source));
    let checks_rows = observations().any(|it| it.acknowledged_rows.is_some());
    vec![
        row.scenario.to_owned(),
        row.plugin_behavior.to_owned(),
        sources
            .join(", ")
            .replace("Bitnami chart", "Bitnami imitation"),
        if checks_rows { "yes" } else { "–" }.to_owned(),
    ]
}
