use super::*;

fn result_set(rows: &[&[&str]]) -> ServerResultSet {
    let value = |text: &&str| (*text != "-").then(|| (*text).to_owned());
    let columns = (!rows.is_empty()).then(|| vec!["k".to_owned(), "v".to_owned()]);
    ServerResultSet {
        columns,
        rows: rows
            .iter()
            .map(|row| row.iter().map(value).collect())
            .collect(),
    }
}

fn describe_comparison(sets: &[ServerResultSet]) -> (RowMatching, Vec<(String, bool)>) {
    let sets: Vec<&ServerResultSet> = sets.iter().collect();
    let compared = compare_result_sets(&sets);
    let cell = |row: &Option<&[ResultValue]>| {
        row.map_or("none".to_owned(), |row| {
            row[1].clone().unwrap_or("NULL".to_owned())
        })
    };
    let line = |line: &ComparedRow| {
        (
            line.values_per_server
                .iter()
                .map(cell)
                .collect::<Vec<_>>()
                .join(" "),
            line.is_identical,
        )
    };
    (compared.matching, compared.rows.iter().map(line).collect())
}

fn expected_lines(expected: &[(&str, bool)]) -> Vec<(String, bool)> {
    expected
        .iter()
        .map(|(text, same)| ((*text).to_owned(), *same))
        .collect()
}

#[test]
fn rows_are_matched_by_key_wherever_they_stand() {
    let one = result_set(&[&["a", "1"], &["b", "2"], &["-", "3"]]);
    let other = result_set(&[&["b", "2"], &["a", "9"], &["c", "4"]]);
    assert_eq!(
        describe_comparison(&[one, other]),
        (
            RowMatching::ByFirstColumn,
            expected_lines(&[
                ("1 9", false),
                ("2 2", true),
                ("3 none", false),
                ("none 4", false)
            ])
        )
    );
}

#[test]
fn without_a_key_rows_are_matched_by_number() {
    let one = result_set(&[&["a", "1"], &["a", "2"]]);
    let other = result_set(&[&["a", "1"]]);
    assert_eq!(
        describe_comparison(&[one, other]),
        (
            RowMatching::ByPosition,
            expected_lines(&[("1 1", true), ("2 none", false)])
        )
    );
}

#[test]
fn null_differs_from_the_text_null_and_empty_sets_are_equal() {
    assert_eq!(
        describe_comparison(&[result_set(&[&["a", "-"]]), result_set(&[&["a", "NULL"]])]),
        (
            RowMatching::SingleRow,
            expected_lines(&[("NULL NULL", false)])
        )
    );
    assert_eq!(
        describe_comparison(&[result_set(&[]), result_set(&[])]),
        (RowMatching::SingleRow, vec![])
    );
    assert_eq!(
        describe_comparison(&[result_set(&[]), result_set(&[&["a", "1"]])]),
        (RowMatching::SingleRow, expected_lines(&[("none 1", false)]))
    );
}
