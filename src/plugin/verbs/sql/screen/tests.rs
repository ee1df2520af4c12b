//! The same results in every format.

use serde_json::Value as Json;

use api::sql::client::{SqlDiagnostic, StatementOutcome};
use model::failure::{Failure, FailureKind};
use sql::statement::SplitStatement;

use super::table::ResultTableOptions;
use super::{SqlOutputBuffer, SqlResultWriter};
use crate::flags::global::OutputFormat;
use crate::tests::schema;

fn plain_table(width: Option<u16>) -> ResultTableOptions {
    ResultTableOptions {
        max_width: width.map(usize::from),
        has_headers: true,
        use_colour: false,
    }
}

fn some(text: &str) -> Option<String> {
    Some(text.to_owned())
}

fn statement_from(text: &str, requests_vertical_output: bool) -> SplitStatement {
    SplitStatement {
        text: text.to_owned(),
        line: 1,
        requests_vertical_output,
    }
}

/// Writes the results of two statements: one with unusual values and an empty result set, and one
/// that changes rows and warns.
fn write_sample_results(
    format: OutputFormat,
    width: Option<u16>,
    failure: Option<&Failure>,
) -> SqlOutputBuffer {
    let mut writer = SqlResultWriter::new(format, "db-0", plain_table(width));
    let mut buffer = SqlOutputBuffer::default();

    writer.begin_statement(&statement_from("CALL p('\u{85}\"')", false), &mut buffer);
    writer.set_columns(
        vec!["a".into(), "a".into(), "long name".into()],
        &mut buffer,
    );
    writer.push_row(vec![None, some("NULL"), some("'NULL'")], &mut buffer);
    writer.push_row(
        vec![some("é✓漢"), some("tab\tnl\nesc\u{1b}[31m\u{9b}"), some("")],
        &mut buffer,
    );
    writer.end_result_set(&mut buffer);
    writer.end_result_set(&mut buffer);
    writer.end_statement(&StatementOutcome::default(), &mut buffer);

    writer.begin_statement(
        &statement_from("INSERT INTO t VALUES (1)", false),
        &mut buffer,
    );
    let warning = SqlDiagnostic {
        level: "Warning".into(),
        code: 1265,
        message: "Data truncated".into(),
    };
    writer.end_statement(
        &StatementOutcome {
            rows_affected: Some(1),
            warnings: vec![warning],
            ..StatementOutcome::default()
        },
        &mut buffer,
    );

    if failure.is_some() {
        writer.begin_statement(&statement_from("SELECT SLEEP(9)", false), &mut buffer);
        writer.set_columns(vec!["b".into()], &mut buffer);
        writer.push_row(vec![some("1")], &mut buffer);
    }
    writer.finish(failure, &mut buffer);
    buffer
}

#[test]
fn people_see_what_is_null_and_nothing_drives_their_terminal() {
    let buffer = write_sample_results(OutputFormat::Table, Some(80), None);
    insta::assert_snapshot!(
        "table",
        format!("{}--- stderr\n{}", buffer.stdout, buffer.stderr)
    );
    insta::assert_snapshot!(
        "vertical",
        write_sample_results(OutputFormat::Table, Some(20), None).stdout
    );
}

#[test]
fn documents_say_the_same_in_every_syntax() {
    let failure = Failure::new(FailureKind::Interrupted, "interrupted").with_hint("again");
    for failure in [None, Some(&failure)] {
        let json = write_sample_results(OutputFormat::Json, None, failure).stdout;
        schema::assert_matches_schema(&json);
        let document: Json = serde_json::from_str(&json).unwrap();
        let yaml: Json =
            serde_saphyr::from_str(&write_sample_results(OutputFormat::Yaml, None, failure).stdout)
                .unwrap();
        assert_eq!(document, yaml);

        let lines = write_sample_results(OutputFormat::Jsonl, None, failure).stdout;
        lines.lines().for_each(schema::assert_matches_schema);
        let mut last: Json = serde_json::from_str(lines.lines().last().unwrap()).unwrap();
        let rows: Vec<Json> = lines
            .lines()
            .map(|line| serde_json::from_str::<Json>(line).unwrap())
            .filter(|line| line["kind"] == "SqlRow")
            .map(|line| line["values"].clone())
            .collect();
        // Together, the JSON Lines contain the same data as the document.
        let mut rows = rows.into_iter();
        for statement in last["statements"].as_array_mut().unwrap() {
            for set in statement["resultSets"].as_array_mut().unwrap() {
                let count = usize::try_from(set["rowCount"].as_u64().unwrap()).unwrap();
                set["rows"] = rows.by_ref().take(count).collect();
            }
        }
        assert_eq!(document, last);
    }

    insta::assert_snapshot!(
        "json",
        write_sample_results(OutputFormat::Json, None, Some(&failure)).stdout
    );
    insta::assert_snapshot!(
        "yaml",
        write_sample_results(OutputFormat::Yaml, None, None).stdout
    );
}

#[test]
fn a_run_without_statements_prints_a_valid_document() {
    let failure = Failure::new(FailureKind::Refused, "no");
    for format in [OutputFormat::Json, OutputFormat::Jsonl] {
        let mut buffer = SqlOutputBuffer::default();
        SqlResultWriter::new(format, "db-0", plain_table(None)).finish(Some(&failure), &mut buffer);
        schema::assert_matches_schema(&buffer.stdout);
    }
}

#[test]
fn rows_are_shown_before_the_last_one_has_come() {
    let mut writer = SqlResultWriter::new(OutputFormat::Table, "db-0", plain_table(Some(80)));
    let mut buffer = SqlOutputBuffer::default();
    writer.begin_statement(&statement_from("select a", false), &mut buffer);
    writer.set_columns(vec!["a".into()], &mut buffer);
    writer.push_row(vec![some("1")], &mut buffer);

    assert_eq!(buffer.stdout, "");
    writer.flush_rows(&mut buffer);
    assert_eq!(buffer.stdout, "a\n1\n");

    for _ in 0..100_000 {
        writer.push_row(vec![some("22")], &mut buffer);
        buffer.stdout.clear();
    }
    writer.begin_statement(&statement_from("select a", true), &mut buffer);
    writer.end_result_set(&mut buffer);
    assert_eq!(buffer.stderr, "");
}
