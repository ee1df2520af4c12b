//! How a server is dumped, and what the dump cannot keep.

use crate::model::backup::catalog::{
    Catalog, CatalogTable, ColumnKind, LocalTable, QualifiedName, TableKind,
};
use crate::model::dump::quote_name;

/// Engines whose tables do not take part in the snapshot of a dump.
const WITHOUT_SNAPSHOT: [&str; 5] = ["MyISAM", "Aria", "MEMORY", "CSV", "ARCHIVE"];
/// The descriptions of backups are also stored in annotations, whose size is limited.
const MAX_NAMES: usize = 30;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DumpPlan {
    /// They would end the dump.
    pub ignored_views: Vec<QualifiedName>,
    pub with_history: bool,
    pub events: EventPass,
    /// Tables whose rows are dumped after the others, by these queries. All triggers follow them.
    pub exact_rows: Vec<(QualifiedName, String)>,
    pub left_out: Vec<String>,
}

/// When the scheduled events are dumped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EventPass {
    #[default]
    Never,
    WithTables,
    /// After the rows: they pass a filter that enables those which run on another server.
    Separate,
}

/// `is_frozen`: no client writes to these databases, so that they can be read in several passes.
#[must_use]
pub fn plan_dump(catalog: &Catalog, is_frozen: bool) -> DumpPlan {
    let of_kind = |kind| {
        catalog
            .tables
            .iter()
            .filter(move |table| table.kind == kind)
    };
    let mut plan = DumpPlan::default();

    for folder in &catalog.copied_folders {
        plan.left_out
            .push(format!("the folder {folder}, which is not a database"));
    }
    for view in of_kind(TableKind::BrokenView) {
        let note = format!("the view {}, which cannot be read", view.name);
        plan.left_out.push(note);
        plan.ignored_views.push(view.name.clone());
    }

    // mariadb-dump rejects the option if any table keeps its history by transaction.
    let mut by_transaction = of_kind(TableKind::VersionedByTransaction).peekable();
    if catalog.can_dump_history && by_transaction.peek().is_none() {
        plan.with_history = of_kind(TableKind::Versioned).next().is_some();
    } else {
        let versioned = of_kind(TableKind::Versioned).chain(by_transaction);
        plan.left_out
            .extend(versioned.map(|table| format!("the history of {}", table.name)));
    }

    if catalog.hides_events {
        let names = name_list(catalog.events.iter().map(|event| event.name.to_string()));
        plan.left_out.extend(names.map(|names| {
            format!("the events {names}, which cannot be read with event_scheduler=DISABLED")
        }));
    } else if catalog.events.iter().any(|event| event.is_replicated) {
        plan.events = EventPass::Separate;
    } else if !catalog.events.is_empty() {
        plan.events = EventPass::WithTables;
    }

    if is_frozen {
        plan.exact_rows = catalog
            .tables
            .iter()
            .filter(|table| float_columns(table).next().is_some())
            .map(|table| (table.name.clone(), exact_query(table, plan.with_history)))
            .collect();
    } else {
        plan.left_out.extend(losses_of_live_dump(catalog));
    }
    plan
}

fn float_columns(table: &CatalogTable) -> impl Iterator<Item = String> {
    table
        .columns
        .iter()
        .filter(|column| column.kind == ColumnKind::Float)
        .map(|column| format!("{}.{}", table.name, column.name))
}

/// Selects the same columns as mariadb-dump. Every FLOAT is exactly a DOUBLE, of which the server
/// prints all digits.
fn exact_query(table: &CatalogTable, with_history: bool) -> String {
    let mut columns: Vec<String> = table
        .columns
        .iter()
        .map(|column| match column.kind {
            ColumnKind::Float => format!("CAST({} AS DOUBLE)", quote_name(&column.name)),
            ColumnKind::RowStart | ColumnKind::Other => quote_name(&column.name),
        })
        .collect();

    let mut source = quote_name(&table.name.name);
    if with_history && table.kind == TableKind::Versioned {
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

fn losses_of_live_dump(catalog: &Catalog) -> impl Iterator<Item = String> {
    let floats = name_list(catalog.tables.iter().flat_map(float_columns)).map(|names| {
        format!(
            "all but 6 significant digits of the FLOAT values in {names} (--method physical keeps them)"
        )
    });
    let unlocked = catalog.tables.iter().filter_map(|table| {
        let engine = table.engine.as_deref()?;
        WITHOUT_SNAPSHOT
            .contains(&engine)
            .then(|| format!("{} ({engine})", table.name))
    });
    let unlocked = name_list(unlocked).map(|names| {
        format!(
            "the consistency of {names} with the other tables, if clients wrote during the backup"
        )
    });
    floats.into_iter().chain(unlocked)
}

/// `None`: there are no names.
pub(super) fn name_list(names: impl Iterator<Item = String>) -> Option<String> {
    let names: Vec<String> = names.collect();
    match names.len() {
        0 => None,
        1..=MAX_NAMES => Some(names.join(", ")),
        count => Some(format!(
            "{} and {} more",
            names[..MAX_NAMES].join(", "),
            count - MAX_NAMES
        )),
    }
}

/// What a backup of the Galera member `source` lacks of the tables that Galera does not replicate.
/// Each member is given with the name of its pod.
#[must_use]
pub fn unreplicated_rows(
    (source, own_tables): &(String, Vec<LocalTable>),
    others: &[(String, Vec<LocalTable>)],
) -> Vec<String> {
    let describe = |own: &LocalTable| {
        let differs = |other: &LocalTable| {
            let checksums = own.checksum.as_ref().zip(other.checksum.as_ref());
            other.rows != own.rows || checksums.is_some_and(|(own, other)| own != other)
        };
        let (pod, other) = others
            .iter()
            .rev()
            .flat_map(|(pod, tables)| tables.iter().map(move |table| (pod, table)))
            .filter(|(_, other)| other.name == own.name && other.rows > 0 && differs(other))
            .max_by_key(|(_, other)| other.rows)?;
        Some(format!(
            "the rows that {} has on {pod} ({} there, {} on {source}): Galera does not replicate \
             this MyISAM or Aria table, and --from {pod} backs them up",
            own.name, other.rows, own.rows
        ))
    };
    own_tables.iter().filter_map(describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::backup::catalog::{CatalogColumn, CatalogEvent};

    fn table(name: &str, kind: TableKind, columns: &[(&str, ColumnKind)]) -> CatalogTable {
        let column = |(name, kind): &(&str, ColumnKind)| CatalogColumn {
            name: (*name).to_owned(),
            kind: *kind,
        };
        CatalogTable {
            name: QualifiedName::new("geo", name),
            kind,
            engine: Some("InnoDB".to_owned()),
            columns: columns.iter().map(column).collect(),
        }
    }

    fn catalog(tables: &[CatalogTable]) -> Catalog {
        Catalog {
            tables: tables.to_vec(),
            can_dump_history: true,
            ..Catalog::default()
        }
    }

    #[test]
    fn floats_are_exact_on_a_frozen_server_and_named_on_a_live_one() {
        let columns = [("id", ColumnKind::Other), ("v`", ColumnKind::Float)];
        let catalog = catalog(&[
            table("place", TableKind::Plain, &columns),
            table("track", TableKind::Versioned, &columns),
            table("other", TableKind::Plain, &[]),
        ]);

        let frozen = plan_dump(&catalog, true);
        let queries: Vec<&str> = frozen.exact_rows.iter().map(|it| it.1.as_str()).collect();
        assert_eq!(
            queries,
            [
                "SELECT `id`, CAST(`v``` AS DOUBLE) FROM `place`",
                "SELECT `id`, CAST(`v``` AS DOUBLE), row_start, row_end FROM `track` FOR SYSTEM_TIME ALL"
            ]
        );
        assert!(frozen.left_out.is_empty());

        let live = plan_dump(&catalog, false);
        assert!(live.exact_rows.is_empty());
        assert!(live.left_out[0].contains("FLOAT values in geo.place.v`, geo.track.v` ("));
    }

    #[test]
    fn one_history_by_transaction_costs_all_histories() {
        let plan = plan_dump(
            &catalog(&[
                table("a", TableKind::Versioned, &[]),
                table("b", TableKind::VersionedByTransaction, &[]),
            ]),
            false,
        );
        assert!(!plan.with_history);
        assert_eq!(
            plan.left_out,
            ["the history of geo.a", "the history of geo.b"]
        );
    }

    #[test]
    fn a_disabled_scheduler_costs_only_the_events() {
        let mut catalog = catalog(&[]);
        catalog.events.push(CatalogEvent {
            name: QualifiedName::new("geo", "tidy"),
            is_replicated: false,
        });
        assert_eq!(plan_dump(&catalog, false).events, EventPass::WithTables);

        catalog.hides_events = true;
        let plan = plan_dump(&catalog, false);
        assert_eq!(plan.events, EventPass::Never);
        assert!(plan.left_out[0].starts_with("the events geo.tidy,"));
    }

    #[test]
    fn the_member_with_the_most_rows_is_named() {
        let member = |pod: &str, rows, checksum: &str| {
            let table = LocalTable {
                name: QualifiedName::new("old", "t"),
                rows,
                checksum: Some(checksum.to_owned()),
            };
            (pod.to_owned(), vec![table])
        };
        let (full, empty) = (member("db-0", 3, "7"), member("db-2", 0, "0"));

        let notes = unreplicated_rows(&empty, &[full.clone(), member("db-1", 1, "5")]);
        assert!(notes[0].contains("old.t has on db-0 (3 there, 0 on db-2)"));
        assert!(notes[0].contains("--from db-0"));
        assert!(unreplicated_rows(&full, &[empty, member("db-1", 3, "7")]).is_empty());
        assert_eq!(unreplicated_rows(&full, &[member("db-1", 3, "8")]).len(), 1);
    }
}
