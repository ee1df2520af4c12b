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
    let results = serde_json::json!({"textbook": {
        "status": "works", "sql": {"fails": "MDB794"}, "upgrade": "works", "rebuild": "works",
        "switchover": "works",
    }});
    let page = render_page(&serde_json::from_value(results).unwrap());

    let row = "| `sql` **fails**: [MDB794](findings.md#mdb794) | works | not tried | if 3, 4 | \
               not tried | – | – |";
    assert!(page.contains(row), "{page}");
}

#[test]
fn every_command_is_under_one_heading() {
    for column in SupportColumn::ALL {
        let groups = COLUMN_GROUPS.iter().filter(|(_, it)| it.contains(&column));
        assert_eq!(groups.count(), 1, "{column:?}");
    }
}
