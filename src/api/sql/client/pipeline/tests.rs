use super::*;

const STATUS_OUTPUT: &str = "<resultset statement=\"q\">\n  <row>\n\t<field name=\"@@kubectl-mariadb@@\">3</field>\n  </row>\n</resultset>\n\
    <resultset statement=\"SHOW WARNINGS\"></resultset>\n";

#[test]
fn an_error_waits_for_the_results_of_earlier_statements() {
    let mut pipeline = Pipeline::new(SessionStatus::default());
    let mut reader = XmlReader::default();
    pipeline.statement_end_line_numbers.extend([6, 10, 14]);
    let stderr = b"ERROR 1062 (23000) at line 7: Duplicate entry\n";
    assert_eq!(pipeline.next_output(&mut reader, stderr), None);

    reader.push(STATUS_OUTPUT.as_bytes());
    let mut next = || match pipeline.next_output(&mut reader, stderr) {
        Some(StatementOutput::Done(outcome)) => (
            outcome.rows_affected,
            outcome.error.map(|error| error.to_string()),
        ),
        other => panic!("{other:?}"),
    };
    assert_eq!(next(), (Some(3), None));
    assert_eq!(
        next(),
        (None, Some("ERROR 1062: Duplicate entry".to_owned()))
    );
}
