use super::*;

#[test]
fn codes_are_unique_sorted_and_of_a_family() {
    let codes: Vec<&str> = all_rules().iter().map(|rule| rule.code).collect();
    assert!(codes.windows(2).all(|pair| pair[0] < pair[1]), "{codes:?}");
    for code in codes {
        assert!(
            code.len() == 6
                && code.starts_with("MDB")
                && code[3..].chars().all(|c| c.is_ascii_digit()),
            "{code}"
        );
        assert!(
            RULE_FAMILIES
                .iter()
                .any(|(digit, _)| code[3..].starts_with(*digit)),
            "{code}"
        );
    }
}

#[test]
fn every_rule_is_explained_in_full_sentences() {
    for rule in all_rules() {
        assert!(
            rule.explanation.len() > 150,
            "{} says too little",
            rule.code
        );
        assert!(rule.explanation.ends_with(['.', ')', '`']), "{}", rule.code);
        assert!(
            !rule.title.ends_with('.') && rule.title.len() <= 90,
            "{}: {}",
            rule.code,
            rule.title
        );
        assert!(
            rule.explanation.lines().all(|line| line.trim() == line),
            "{} has stray blanks",
            rule.code
        );
        assert!(
            !rule.explanation.replace("\n\n", "").contains('\n'),
            "{}: a paragraph is one line",
            rule.code
        );
    }
}

#[test]
fn a_code_may_be_written_in_several_ways() {
    for code in ["MDB207", "mdb207", "207", " 207 "] {
        assert_eq!(find_rule(code).map(|rule| rule.code), Some("MDB207"));
    }
    assert_eq!(find_rule("MDB2"), None);
    assert_eq!(find_rule(""), None);
}
