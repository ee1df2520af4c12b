use super::CellResult::{Fails, Works};
use super::SupportColumn::{Rebuild, Sql, Status, Switchover, Upgrade};
use super::page::{COLUMN_GROUPS, render_page};
use super::*;

#[test]
fn the_page_is_what_the_results_say() {
    let page = render_page(&read_results(Path::new(RESULTS_PATH)).unwrap());
    if std::env::var_os("UPDATE_DOCS").is_some() {
        fs::write(PAGE_PATH, &page).unwrap();
    }
    assert!(
        fs::read_to_string(PAGE_PATH).unwrap_or_default() == page,
        "docs/support.md is out of date; run: UPDATE_DOCS=1 cargo quick support"
    );
}

#[test]
fn only_good_results_without_a_condition_work() {
    let mut results = SupportResults::new();
    let columns = [Status, Sql, Upgrade, Rebuild, Switchover];
    let cells = [Works, Fails("MDB794".to_owned()), Works, Works, Works];
    merge_row(&mut results, "textbook", &columns, &cells, &version(1));
    let page = render_page(&results);

    let row = "| `sql` **fails**: [MDB794](findings.md#mdb794) | works | not tried | if 3, 4 | \
               not tried | – | – |";
    assert!(page.contains(row), "{page}");
}

#[test]
fn a_given_series_has_a_table_with_only_its_own_results() {
    let mut results = SupportResults::new();
    let failure = [Fails("MDB794".to_owned())];
    merge_row(&mut results, "galera", &[Upgrade], &[Works], &version(1));
    merge_row(
        &mut results,
        "galera on 12.3",
        &[Upgrade],
        &failure,
        &version(1),
    );

    let page = render_page(&results);
    let (own, given) = page.split_once("## MariaDB 12.3").unwrap();
    assert!(own.contains("| Galera | not tried | works |"), "{page}");
    assert!(
        given.contains("**fails**") && !given.contains("| Deployment"),
        "{page}"
    );
}

#[test]
fn every_command_is_under_one_heading() {
    for column in SupportColumn::ALL {
        let groups = COLUMN_GROUPS.iter().filter(|(_, it)| it.contains(&column));
        assert_eq!(groups.count(), 1, "{column:?}");
    }
}

#[test]
fn the_page_names_the_version_of_its_results() {
    let mut results = SupportResults::new();
    merge_row(&mut results, "deleted", &[Sql], &[Works], &version(1));
    merge_row(&mut results, "galera", &[Status], &[Works], &version(2));
    merge_row(&mut results, "galera", &[Sql], &[Works], &version(3));

    let page = render_page(&results);
    assert!(
        page.contains("Of the 2 results, 1 are of version 0.3.0"),
        "{page}"
    );
}

#[test]
fn cells_that_a_trial_did_not_reach_lose_their_claim() {
    let columns = [Status, Upgrade];
    let cells = [Works, Works];
    for reached in 0..=cells.len() {
        let mut results = SupportResults::new();
        merge_row(&mut results, "galera", &columns, &cells, &version(1));
        merge_row(
            &mut results,
            "galera",
            &columns,
            &cells[..reached],
            &version(2),
        );

        let page = render_page(&results);
        assert_eq!(page.matches("**fails**").count(), cells.len() - reached);
        assert_eq!(page.contains("| works |"), reached == cells.len());
    }
}

fn version(day: u8) -> PluginVersion {
    serde_json::from_value(format!("2026-12-{day:02}T10:00:00 abc{day} 0.{day}.0").into()).unwrap()
}
