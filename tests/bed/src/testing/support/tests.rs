use super::page::render_page;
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
fn only_a_cell_with_a_good_result_works() {
    let results: SupportResults = serde_json::from_str(
        r#"{"single": {"status": {"works": 12}, "sql": {"fails": "MDB794"}}}"#,
    )
    .unwrap();
    let page = render_page(&results);

    let row = "| single server | works | **fails**: MDB794 | not tried | not tried | \
               does not apply (1) |";
    assert!(page.contains(row), "{page}");
    assert!(page.contains("\n1. A single server does not replicate"));
    assert!(page.contains("\n12 acknowledged rows"));
}
