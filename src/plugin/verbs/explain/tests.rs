use super::*;

#[test]
fn codes_are_found_in_any_case_and_exit_codes_by_number() {
    assert_eq!(explain_code("mdb201").unwrap().code, "MDB201");
    assert_eq!(explain_code("130").unwrap().title, "exit code 130");
    assert_eq!(
        list_explanations().items.len(),
        rules::all_rules().len() + Exit::ALL.len()
    );
}

#[test]
fn an_unknown_code_names_those_like_it() {
    let failure = explain_code("MDB2o1").unwrap_err();
    assert_eq!(failure.exit_code(), Exit::Usage);
    assert!(failure.hint.unwrap().starts_with("codes like it: MDB201, "));
    assert_eq!(
        explain_code("nonsense").unwrap_err().hint.as_deref(),
        Some(
            "add the name of a cluster, to check its server, clients and Jobs; all codes: kubectl mariadb explain"
        )
    );
}

#[test]
fn distances_count_single_edits() {
    for (left, right, edits) in [
        ("", "abc", 3),
        ("abc", "abc", 0),
        ("MDB20", "MDB201", 1),
        ("kitten", "sitting", 3),
    ] {
        assert_eq!(edit_distance(left, right), edits, "{left} {right}");
    }
}
