use proptest::prelude::*;

use super::*;

fn statement_texts(text: &str) -> Vec<String> {
    split_statements(text, Quoting::default(), ";")
        .unwrap()
        .statements
        .into_iter()
        .map(|statement| statement.text)
        .collect()
}

#[test]
fn statements_end_outside_of_quotes_and_comments_only() {
    for (text, expected) in [
        ("select 1; select 2;", &["select 1", "select 2"][..]),
        (";; ;\n;", &[]),
        (
            "select ';' ; -- ; x\nselect `;`;",
            &["select ';'", "select `;`"],
        ),
        ("select 'a\\'; b';", &["select 'a\\'; b'"]),
        ("select \"it's;\" # ;\n, 2;", &["select \"it's;\" # ;\n, 2"]),
        (
            "select 1 /* ; */ + 1\\gselect 3\\G",
            &["select 1 /* ; */ + 1", "select 3"],
        ),
        ("select \\N;", &["select \\N"]),
        ("select 1", &[]),
        ("/*! select 1; */", &["/*! select 1"]),
        (
            "delimiter //\ncreate procedure p() begin select 1; end//\ndelimiter ;\nselect 2;",
            &["create procedure p() begin select 1; end", "select 2"],
        ),
        (
            "DELIMITER $$\nbegin not atomic do 1; END$$do 2$$",
            &["begin not atomic do 1; END", "do 2"],
        ),
        (
            "DELIMITER /*!*/;\n/*M!1 do 1*//*!*/;\ndo 2\n/*!*/;\nDELIMITER ;\ndo 3;",
            &["/*M!1 do 1*/", "do 2", "do 3"],
        ),
        (
            "select 1 as delimiter from t;",
            &["select 1 as delimiter from t"],
        ),
    ] {
        assert_eq!(statement_texts(text), expected, "{text}");
    }
}

#[test]
fn lines_the_vertical_form_and_the_rest_are_returned() {
    let split = split_statements(
        "-- first\nselect\n1\\G\n\n  select 2; select 'open",
        Quoting::default(),
        ";",
    )
    .unwrap();
    let lines: Vec<_> = split
        .statements
        .iter()
        .map(|statement| (statement.line, statement.requests_vertical_output))
        .collect();
    assert_eq!(lines, [(2, true), (5, false)]);
    assert_eq!(
        (split.remainder.as_str(), split.ends_in_quote_or_comment),
        ("select 'open", true)
    );
    let comment = super::split_statements("select 1; -- done\n", Quoting::default(), ";").unwrap();
    assert_eq!(
        (comment.remainder.as_str(), comment.ends_in_quote_or_comment),
        ("", false)
    );
}

#[test]
fn commands_of_the_client_are_problems_and_never_text() {
    for text in [
        "\\! ls",
        "select 1; \\. /etc/passwd",
        "select 1 \\\n",
        "select /*! \\u x */ 1;",
        "a\\",
    ] {
        let problem = split_statements(text, Quoting::default(), ";").unwrap_err();
        assert!(
            problem.message.contains("only \\g and \\G"),
            "{text}: {problem:?}"
        );
    }
    assert!(
        split_statements("delimiter", Quoting::default(), ";")
            .unwrap_err()
            .message
            .starts_with("DELIMITER requires")
    );
    assert!(split_statements("select @@kubectl-mdb@@;", Quoting::default(), ";").is_err());
}

#[test]
fn the_word_delimiter_is_followed_by_a_line_feed() {
    let sent = |text: &str| escape_delimiter_word(text, Quoting::default());
    assert_eq!(
        sent("select 1 as DELIMITER  from t"),
        "select 1 as DELIMITER\n from t"
    );
    assert_eq!(
        sent("select mydelimiter from t"),
        "select mydelimiter\nfrom t"
    );
    assert_eq!(
        *escape_delimiter_word_in_bytes(
            b"select '\xff delimiter ' as Delimiter from t",
            Quoting::default()
        ),
        *b"select '\xff delimiter ' as Delimiter\nfrom t"
    );
    let kept = [
        "select 'delimiter x'",
        "select `delimiter ` from t",
        "select delimiter\tfrom t",
        "/* delimiter x */ select 1",
    ];
    for text in kept {
        assert_eq!(sent(text), text);
    }
}

/// Whether the client in the pod would find a command of its own in `text`. This models its
/// reader only as far as the property test needs.
fn has_client_command(text: &str) -> bool {
    tokenize_sql(text, Quoting::default())
        .filter(|piece| {
            !matches!(
                piece.kind,
                SqlTokenKind::StringLiteral | SqlTokenKind::QuotedName | SqlTokenKind::Comment
            )
        })
        .any(|piece| piece.text.contains('\\'))
        || {
            let bare: String = tokenize_sql(text, Quoting::default())
                .map(|piece| {
                    if matches!(
                        piece.kind,
                        SqlTokenKind::StringLiteral
                            | SqlTokenKind::QuotedName
                            | SqlTokenKind::Comment
                    ) {
                        "x"
                    } else {
                        piece.text
                    }
                })
                .collect();
            bare.to_ascii_lowercase().contains("delimiter ")
        }
}

proptest! {
    /// The statements and the remainder together hold every word of the input, in order, and no
    /// statement holds a delimiter.
    #[test]
    fn splitting_loses_no_word(words in prop::collection::vec(
        prop::sample::select(vec![
            "select", "1", "'a;b'", "`x;y`", "\"q;\"", "/* ; */", "-- ;\n", "# '\n", ";", "\\G", "delimiter", "'it''s'", "drop", "/*! x */",
            "'\\';'",
        ]), 0..14))
    {
        let text = words.join(" ");
        // At the start of a line it is a command, tested above.
        prop_assume!(!text.starts_with("delimiter") && !text.contains("\n delimiter"));
        let split = split_statements(&text, Quoting::default(), ";").unwrap();
        let squeezed = |text: &str| tokenize_sql(text, Quoting::default())
            .filter(|piece| piece.is_significant() && !piece.is_symbol(";")).map(|piece| piece.text.to_owned()).collect::<Vec<_>>();
        let whole: Vec<String> = split.statements.iter().map(|statement| statement.text.as_str())
            .chain([split.remainder.as_str()]).flat_map(squeezed).collect();
        prop_assert_eq!(whole, squeezed(&text.replace("\\G", ";")));
        for statement in &split.statements {
            prop_assert!(tokenize_sql(&statement.text, Quoting::default()).all(|piece| !piece.is_symbol(";") && !piece.is_unterminated));
            prop_assert!(!has_client_command(&escape_delimiter_word(&statement.text, Quoting::default())), "{}", statement.text);
        }
    }
}
