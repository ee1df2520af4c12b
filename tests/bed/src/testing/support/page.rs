//! Renders `docs/support.md`, and the description of its trials in `docs/reliability.md`.

use super::SupportColumn::{
    Backup, Bootstrap, Failover, Grastate, PvcExpand, PvcPrune, Rebuild, Recover, Restart, Restore,
    ScaleIn, ScaleOut, Sql, Status, Switchover, Upgrade,
};
use super::{CellResult, SupportColumn, SupportCondition, SupportResults, support_rows};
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
The official image's entrypoint and `healthcheck.sh` are imitated.
For real Helm charts, see [what was tested](clusters.md#what-was-tested).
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
    let mut headings = vec!["cluster"];
    headings.extend(COLUMN_GROUPS.map(|(heading, _)| heading));
    let lines = support_rows().into_iter().map(|row| {
        let mut line = vec![row.title.to_owned()];
        line.extend(COLUMN_GROUPS.map(|(_, columns)| render_cell(results, &row.shape, columns)));
        line
    });
    let notes: Vec<String> = (1..)
        .zip(SupportCondition::NOTES)
        .map(|(number, (_, note))| format!("{number}. {note}\n"))
        .collect();

    link_finding_codes(&format!(
        "{PAGE_HEADER}\n{}\n{}\n{LEGEND}\n{}",
        describe_versions(results.values().flatten().map(|(_, cell)| &cell.plugin)),
        render_table(&headings, lines),
        notes.concat()
    ))
}

/// The worst result of these commands.
fn render_cell(
    results: &SupportResults,
    shape: &ClusterShape,
    columns: &[SupportColumn],
) -> String {
    let mut columns = columns.to_vec();
    columns.retain(|column| column.applies_to(shape.kind));
    if columns.is_empty() {
        return "–".to_owned();
    }

    let result_of = |column: &SupportColumn| results.get(&shape.name())?.get(column.key());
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
