//! How a server is dumped, and what the dump cannot keep.

use model::backup::catalog::{
    CatalogTable, ColumnKind, DumpCatalog, MyisamOrAriaTable, QualifiedName, TableKind,
};
use sql::quote::quote_name;

/// Engines whose tables are not part of the consistent snapshot of a dump.
const ENGINES_WITHOUT_SNAPSHOT: [&str; 5] = ["MyISAM", "Aria", "MEMORY", "CSV", "ARCHIVE"];
/// The maximum number of names in one note about what a dump omits. The limit exists because the
/// notes are also stored in annotations, whose size is limited.
const MAX_LISTED_NAMES: usize = 30;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DumpPlan {
    /// Views and MERGE tables that cannot be read, and would make the dump fail.
    pub unreadable_objects: Vec<QualifiedName>,
    pub includes_row_history: bool,
    /// Whether FLOAT values and tables outside of the snapshot have to be checked after the dump.
    pub may_be_inexact: bool,
    pub event_dump_mode: EventDumpMode,
    /// The tables with FLOAT columns, each with a query that reads their values without rounding.
    /// Their rows are dumped after those of the other tables, and before all triggers.
    pub exact_float_queries: Vec<(QualifiedName, String)>,
    /// The parts that cannot be read, without which the backup is incomplete.
    pub missing_parts: Vec<String>,
    /// What no dump of this server can keep, or what is not data of a database.
    pub omission_notes: Vec<String>,
}

/// Whether and when the scheduled events are written to a dump.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EventDumpMode {
    #[default]
    Omitted,
    WithTables,
    /// The events are dumped after the table rows. Events that are disabled only because they run
    /// on another server are written as enabled.
    AfterRows,
}

/// Plans what the dump of a server contains. Set `is_write_free` if no client writes to the
/// databases: they then stay consistent even if they are read in several runs.
#[must_use]
pub fn plan_dump(catalog: &DumpCatalog, is_write_free: bool) -> DumpPlan {
    let tables_of_kind = |kind| {
        catalog
            .tables
            .iter()
            .filter(move |table| table.kind == kind)
    };
    let mut plan = DumpPlan::default();

    // The copies that a restore makes have no writers, and it leaves these folders alone.
    for folder in catalog
        .non_database_folders
        .iter()
        .filter(|_| !is_write_free)
    {
        plan.omission_notes
            .push(format!("the folder {folder}, which is not a database"));
    }
    for (kind, noun) in [
        (TableKind::BrokenView, "view"),
        (TableKind::BrokenMerge, "MERGE table"),
    ] {
        for table in tables_of_kind(kind) {
            plan.missing_parts
                .push(format!("the {noun} {}, which cannot be read", table.name));
            plan.unreadable_objects.push(table.name.clone());
        }
    }

    // mariadb-dump rejects `--dump-history` if any table is versioned by transaction.
    let mut by_transaction = tables_of_kind(TableKind::VersionedByTransaction).peekable();
    if catalog.can_dump_row_history && by_transaction.peek().is_none() {
        plan.includes_row_history = tables_of_kind(TableKind::VersionedByTime).next().is_some();
    } else {
        let versioned = tables_of_kind(TableKind::VersionedByTime).chain(by_transaction);
        let names = format_name_list(versioned.map(|it| it.name.to_string()));
        plan.omission_notes
            .extend(names.map(|it| format!("the history of {it}")));
    }

    if catalog.is_event_scheduler_disabled {
        let names = format_name_list(catalog.events.iter().map(|event| event.name.to_string()));
        if let Some(names) = names {
            plan.missing_parts.push(format!(
                "the events {names}, which cannot be read with event_scheduler=DISABLED"
            ));
        }
    } else if catalog.events.iter().any(|event| event.is_replicated) {
        plan.event_dump_mode = EventDumpMode::AfterRows;
    } else if !catalog.events.is_empty() {
        plan.event_dump_mode = EventDumpMode::WithTables;
    }

    if is_write_free {
        plan.exact_float_queries = catalog
            .tables
            .iter()
            .filter(|table| has_float_column(table))
            .map(|table| {
                (
                    table.name.clone(),
                    exact_float_query(table, plan.includes_row_history),
                )
            })
            .collect();
    } else {
        let lacks_snapshot = |engine: &str| ENGINES_WITHOUT_SNAPSHOT.contains(&engine);
        plan.may_be_inexact = catalog
            .tables
            .iter()
            .any(|it| has_float_column(it) || it.engine.as_deref().is_some_and(lacks_snapshot));
    }

    plan
}

fn has_float_column(table: &CatalogTable) -> bool {
    table.columns.iter().any(|it| it.kind == ColumnKind::Float)
}

/// Builds a query for the same columns as mariadb-dump selects, with FLOAT cast to DOUBLE. The cast
/// is exact, and the server prints all digits of a DOUBLE.
fn exact_float_query(table: &CatalogTable, includes_history: bool) -> String {
    let mut columns: Vec<String> = table
        .columns
        .iter()
        .map(|column| match column.kind {
            ColumnKind::Float => format!("CAST({} AS DOUBLE)", quote_name(&column.name)),
            ColumnKind::RowStart | ColumnKind::Other => quote_name(&column.name),
        })
        .collect();

    let mut source = quote_name(&table.name.name);
    if includes_history && table.kind == TableKind::VersionedByTime {
        source.push_str(" FOR SYSTEM_TIME ALL");
        if !table
            .columns
            .iter()
            .any(|it| it.kind == ColumnKind::RowStart)
        {
            columns.push("row_start, row_end".to_owned());
        }
    }

    format!("SELECT {} FROM {source}", columns.join(", "))
}

/// Joins names with commas, and shortens a long list. Returns `None` if there are no names.
pub(super) fn format_name_list(names: impl Iterator<Item = String>) -> Option<String> {
    let names: Vec<String> = names.collect();
    match names.len() {
        0 => None,
        1..=MAX_LISTED_NAMES => Some(names.join(", ")),
        count => Some(format!(
            "{} and {} more",
            names[..MAX_LISTED_NAMES].join(", "),
            count - MAX_LISTED_NAMES
        )),
    }
}

/// Returns a note for each MyISAM or Aria table that has other rows on another Galera member.
/// Galera does not replicate such a table, so a backup of the member `source` lacks those rows.
/// Each member is given as its pod name and its tables.
#[must_use]
pub fn describe_unreplicated_rows(
    (source, own_tables): &(String, Vec<MyisamOrAriaTable>),
    others: &[(String, Vec<MyisamOrAriaTable>)],
) -> Vec<String> {
    let describe = |own: &MyisamOrAriaTable| {
        let differs = |other: &MyisamOrAriaTable| {
            let checksums = own.checksum.as_ref().zip(other.checksum.as_ref());
            other.row_count != own.row_count || checksums.is_some_and(|(own, other)| own != other)
        };
        let (pod, other) = others
            .iter()
            .rev()
            .flat_map(|(pod, tables)| tables.iter().map(move |table| (pod, table)))
            .filter(|(_, other)| other.name == own.name && other.row_count > 0 && differs(other))
            .max_by_key(|(_, other)| other.row_count)?;
        Some(format!(
            "the rows that {} has on {pod} ({} there, {} on {source}): Galera does not replicate \
             this MyISAM or Aria table, and --from {pod} backs them up",
            own.name, other.row_count, own.row_count
        ))
    };

    own_tables.iter().filter_map(describe).collect()
}

#[cfg(test)]
mod tests;
