//! Renders `docs/support.md`, and the description of its trials in `docs/reliability.md`.

use std::collections::{BTreeMap, BTreeSet};

use super::SupportColumn::{
    Backup, Bootstrap, Failover, Grastate, PvcExpand, PvcPrune, Rebuild, Recover, Restart, Restore,
    ScaleIn, ScaleOut, Sql, Status, Switchover, Upgrade,
};
use super::{
    CellResult, StoredCells, SupportColumn, SupportCondition, SupportResults, split_row_key,
    support_rows,
};
use crate::testing::markdown::{link_finding_codes, render_table};
use crate::testing::plugin_version::describe_versions;
use crate::testing::shape::ClusterShape;

const PAGE_HEADER: &str = "\
<!-- Written by `cargo bed test --all support::` from what its trials saw. -->
# What works on which cluster

[Tried on real servers](reliability.md#every-command-on-each-kind-of-cluster) while clients wrote.
**works**: on the cluster as installed. **if**: tried only as the note says. **–**: does not apply.
";

const LEGEND: &str = "\
*Basics* are `status`, `sql`, `backup create`, `restore`, `restart` and `pvc expand`. *Members* are
`scale`, `rebuild` and `pvc prune`. *Recover* (with `grastate`) and *bootstrap* belong to `galera`.
No row has run on the official image itself: see [what was tested](clusters.md#what-was-tested),
also for real Helm charts.
";

/// The headings of the page, each with the commands that it sums up.
pub(super) const COLUMN_GROUPS: [(&str, &[SupportColumn]); 7] = [
    (
        "basics",
        &[Status, Sql, Backup, Restore, Restart, PvcExpand],
    ),
    ("`upgrade`", &[Upgrade]),
    ("members", &[ScaleOut, ScaleIn, Rebuild, PvcPrune]),
    ("`switchover`", &[Switchover]),
    ("`failover`", &[Failover]),
    ("recover", &[Grastate, Recover]),
    ("bootstrap", &[Bootstrap]),
];

const TRIALS_HEADER: &str = "\
## Every command on each kind of cluster

These trials are behind [the table of what works](support.md). A command passes if it does its job, the cluster is healthy and writable
afterwards, and every acknowledged row is on every server. A refusal counts as a failure. All clusters have expandable volumes and no
required anti-affinity, and all commands get a longer `--pod-timeout`.
";

pub(super) fn render_page(results: &SupportResults) -> String {
    let given_series = results.keys().filter_map(|key| split_row_key(key).1);
    let mut sections = vec![PAGE_HEADER.to_owned(), render_section(results, None)];
    for series in BTreeSet::from_iter(given_series) {
        sections.push(render_section(results, Some(series)));
    }
    let notes = (1..).zip(SupportCondition::NOTES);
    let notes = notes.map(|(number, (_, note))| format!("{number}. {note}\n"));
    sections.extend([LEGEND.to_owned(), notes.collect()]);
    link_finding_codes(&sections.join("\n"))
}

/// The table of a given series, with the rows that were tried on it, or that of the bed's own images.
fn render_section(results: &SupportResults, series: Option<&str>) -> String {
    let cells_by_shape: BTreeMap<&str, &StoredCells> = (results.iter())
        .filter(|(key, _)| split_row_key(key).1 == series)
        .map(|(key, cells)| (split_row_key(key).0, cells))
        .collect();
    let mut headings = vec!["cluster"];
    headings.extend(COLUMN_GROUPS.map(|(heading, _)| heading));
    let lines = support_rows().into_iter().filter_map(|row| {
        let cells = cells_by_shape.get(row.shape.name().as_str()).copied();
        let mut line = vec![row.title.to_owned()];
        line.extend(COLUMN_GROUPS.map(|(_, columns)| render_cell(cells, &row.shape, columns)));
        (cells.is_some() || series.is_none()).then_some(line)
    });
    let cells = cells_by_shape.values().flat_map(|cells| cells.values());

    format!(
        "## MariaDB {}\n\n{}\n{}",
        series.unwrap_or("10.11 and 11.8"),
        describe_versions(cells.map(|cell| &cell.plugin)),
        render_table(&headings, lines),
    )
}

/// The worst result of these commands.
fn render_cell(
    cells: Option<&StoredCells>,
    shape: &ClusterShape,
    columns: &[SupportColumn],
) -> String {
    let mut columns = columns.to_vec();
    columns.retain(|column| column.applies_to(shape.kind));
    if columns.is_empty() {
        return "–".to_owned();
    }

    let result_of = |column: &SupportColumn| cells?.get(column.key());
    for column in &columns {
        if let Some(CellResult::Fails(cause)) = result_of(column).map(|cell| &cell.result) {
            let (command, _) = column.heading_and_description();
            return format!("{command} **fails**: {cause}");
        }
    }
    if columns.iter().any(|column| result_of(column).is_none()) {
        return "not tried".to_owned();
    }

    let note_numbers: Vec<String> = (1_u32..)
        .zip(SupportCondition::NOTES)
        .filter(|(_, (condition, _))| columns.iter().any(|it| condition.applies_to(shape, *it)))
        .map(|(number, _)| number.to_string())
        .collect();
    if note_numbers.is_empty() {
        "works".to_owned()
    } else {
        format!("if {}", note_numbers.join(", "))
    }
}

/// The section that says what the clusters are, and what is tried with each command.
pub(crate) fn describe_trials() -> String {
    let clusters = support_rows()
        .into_iter()
        .map(|row| vec![row.title.to_owned(), row.description.to_owned()]);
    let commands = SupportColumn::ALL.into_iter().map(|column| {
        let (heading, description) = column.heading_and_description();
        vec![heading.to_owned(), description.to_owned()]
    });

    format!(
        "{TRIALS_HEADER}\n{}\n{}",
        render_table(&["cluster", "what it is"], clusters),
        render_table(&["command", "what is tried"], commands),
    )
}
