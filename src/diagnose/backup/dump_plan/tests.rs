use super::*;
use model::backup::catalog::{CatalogColumn, CatalogEvent};

fn catalog_table(name: &str, kind: TableKind, columns: &[(&str, ColumnKind)]) -> CatalogTable {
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

fn catalog_with(tables: &[CatalogTable]) -> DumpCatalog {
    DumpCatalog {
        tables: tables.to_vec(),
        can_dump_row_history: true,
        ..DumpCatalog::default()
    }
}

#[test]
fn floats_are_exact_on_a_frozen_server_and_checked_on_a_live_one() {
    let columns = [("id", ColumnKind::Other), ("v`", ColumnKind::Float)];
    let catalog = catalog_with(&[
        catalog_table("place", TableKind::Plain, &columns),
        catalog_table("track", TableKind::VersionedByTime, &columns),
        catalog_table("other", TableKind::Plain, &[]),
    ]);

    let frozen = plan_dump(&catalog, true);
    let queries: Vec<&str> = frozen
        .exact_float_queries
        .iter()
        .map(|it| it.1.as_str())
        .collect();
    assert_eq!(
        queries,
        [
            "SELECT `id`, CAST(`v``` AS DOUBLE) FROM `place`",
            "SELECT `id`, CAST(`v``` AS DOUBLE), row_start, row_end FROM `track` FOR SYSTEM_TIME ALL"
        ]
    );
    assert!(frozen.omission_notes.is_empty());

    let live = plan_dump(&catalog, false);
    assert!(live.exact_float_queries.is_empty());
    assert!(live.may_be_inexact && !frozen.may_be_inexact);
}

#[test]
fn one_table_versioned_by_transaction_omits_all_histories() {
    let plan = plan_dump(
        &catalog_with(&[
            catalog_table("a", TableKind::VersionedByTime, &[]),
            catalog_table("b", TableKind::VersionedByTransaction, &[]),
        ]),
        false,
    );
    assert!(!plan.includes_row_history);
    assert_eq!(plan.omission_notes, ["the history of geo.a, geo.b"]);
}

#[test]
fn a_disabled_scheduler_omits_only_the_events() {
    let mut catalog = catalog_with(&[]);
    catalog.events.push(CatalogEvent {
        name: QualifiedName::new("geo", "tidy"),
        is_replicated: false,
    });
    assert_eq!(
        plan_dump(&catalog, false).event_dump_mode,
        EventDumpMode::WithTables
    );

    catalog.is_event_scheduler_disabled = true;
    let plan = plan_dump(&catalog, false);
    assert_eq!(plan.event_dump_mode, EventDumpMode::Omitted);
    assert!(plan.missing_parts[0].starts_with("the events geo.tidy,"));
}

#[test]
fn the_member_with_the_most_rows_is_named() {
    let member = |pod: &str, row_count, checksum: &str| {
        let table = MyisamOrAriaTable {
            name: QualifiedName::new("old", "t"),
            row_count,
            checksum: Some(checksum.to_owned()),
        };
        (pod.to_owned(), vec![table])
    };
    let full = member("db-0", 3, "7");
    let empty = member("db-2", 0, "0");

    let notes = describe_unreplicated_rows(&empty, &[full.clone(), member("db-1", 1, "5")]);
    assert!(notes[0].contains("old.t has on db-0 (3 there, 0 on db-2)"));
    assert!(notes[0].contains("--from db-0"));
    assert!(describe_unreplicated_rows(&full, &[empty, member("db-1", 3, "7")]).is_empty());
    assert_eq!(
        describe_unreplicated_rows(&full, &[member("db-1", 3, "8")]).len(),
        1
    );
}
