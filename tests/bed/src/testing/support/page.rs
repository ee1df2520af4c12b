//! Renders `docs/support.md`.

use super::{CellResult, SupportColumn, SupportResults, support_rows};

const PAGE_HEADER: &str = "\
<!-- Written by `cargo bed test --all support::` from what its trials saw. -->
# Supported clusters

Each command ran on real servers in the [test bed](../tests/bed/README.md), while clients were writing. \"works\" means that it did its job,
that the cluster was healthy and writable afterwards, and that every acknowledged row was on every server. A refusal counts as a failure.
";

const HELM_CHARTS: &str = "\
## Helm charts

The trials use imitations of Bitnami's charts and images. These real charts were installed with Helm, and tried by hand only:

| chart | version |
|---|---|
| Bitnami `mariadb` | 23.0.1 |
| Bitnami `mariadb-galera` | 16.0.2 |
| CloudPirates `mariadb` | 0.16.11 |

They ran on our own images, for Bitnami's charts with Bitnami's start scripts of 2021. Bitnami's current images were not tested.
";

pub(super) fn render_page(results: &SupportResults) -> String {
    let acknowledged_rows: usize = results
        .values()
        .flat_map(|cells| cells.values())
        .map(|result| match result {
            CellResult::Works(rows) => *rows,
            CellResult::Fails(_) => 0,
        })
        .sum();
    let clusters = support_rows()
        .into_iter()
        .map(|row| vec![row.title.to_owned(), row.description.to_owned()]);
    let commands = SupportColumn::ALL.into_iter().map(|column| {
        let (heading, description) = column.heading_and_description();
        vec![heading.to_owned(), description.to_owned()]
    });

    format!(
        "{PAGE_HEADER}\n{}\n{acknowledged_rows} acknowledged rows were compared.\n\n\
         ## The clusters\n\n{}\n{HELM_CHARTS}\n## The commands\n\n{}",
        render_matrix(results),
        render_table(&["cluster", "what it is"], clusters),
        render_table(&["command", "what is tried"], commands),
    )
}

/// The table of results, followed by the numbered reasons why commands do not apply.
fn render_matrix(results: &SupportResults) -> String {
    let mut reasons = Vec::new();
    let mut lines = Vec::new();
    for row in support_rows() {
        let cells = results.get(&row.shape.name());
        let mut line = vec![row.title.to_owned()];
        for column in SupportColumn::ALL {
            let result = cells.and_then(|cells| cells.get(column.key()));
            line.push(
                match (column.reason_not_applicable(row.shape.kind), result) {
                    (Some(reason), _) => {
                        format!("does not apply ({})", note_number(&mut reasons, reason))
                    }
                    (None, Some(CellResult::Works(_))) => "works".to_owned(),
                    (None, Some(CellResult::Fails(cause))) => format!("**fails**: {cause}"),
                    (None, None) => "not tried".to_owned(),
                },
            );
        }
        lines.push(line);
    }

    let mut headings = vec!["cluster"];
    headings.extend(SupportColumn::ALL.map(|column| column.heading_and_description().0));
    let notes: Vec<String> = (1..)
        .zip(reasons)
        .map(|(number, reason)| format!("{number}. {reason}\n"))
        .collect();
    format!("{}\n{}", render_table(&headings, lines), notes.concat())
}

/// The number of `note` in `notes`, counted from 1. A new note is appended.
fn note_number(notes: &mut Vec<&'static str>, note: &'static str) -> usize {
    if let Some(index) = notes.iter().position(|known| *known == note) {
        return index + 1;
    }
    notes.push(note);
    notes.len()
}

fn render_table(headings: &[&str], lines: impl IntoIterator<Item = Vec<String>>) -> String {
    let lines: Vec<String> = lines
        .into_iter()
        .map(|cells| format!("| {} |\n", cells.join(" | ")))
        .collect();
    format!(
        "| {} |\n|{}\n{}",
        headings.join(" | "),
        "---|".repeat(headings.len()),
        lines.concat()
    )
}
