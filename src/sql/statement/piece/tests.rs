use proptest::prelude::*;

use super::*;

fn describe_tokens(text: &str, quoting: Quoting) -> Vec<(SqlTokenKind, &str, bool)> {
    tokenize_sql(text, quoting)
        .filter(|piece| piece.kind != SqlTokenKind::Space)
        .map(|piece| (piece.kind, piece.text, piece.is_unterminated))
        .collect()
}

#[test]
fn quotes_are_read_by_the_sql_mode() {
    let text = r#"'a\' b "c\" d"#;
    let usual = describe_tokens(text, Quoting::default());
    assert_eq!(
        usual,
        [(SqlTokenKind::StringLiteral, r#"'a\' b "c\" d"#, true)]
    );
    let ansi = Quoting::from_sql_mode("STRICT_TRANS_TABLES,ANSI_QUOTES,NO_BACKSLASH_ESCAPES");
    assert_eq!(
        describe_tokens(text, ansi),
        [
            (SqlTokenKind::StringLiteral, r"'a\'", false),
            (SqlTokenKind::Word, "b", false),
            (SqlTokenKind::QuotedName, r#""c\""#, false),
            (SqlTokenKind::Word, "d", false)
        ]
    );
    assert_eq!(
        describe_tokens("'it''s' `a``;`", Quoting::default()),
        [
            (SqlTokenKind::StringLiteral, "'it''s'", false),
            (SqlTokenKind::QuotedName, "`a``;`", false)
        ]
    );
}

#[test]
fn comments_and_code_in_comments_are_distinguished() {
    assert_eq!(
        describe_tokens(
            "1 -- x\n--2 # y ' \n/* ; ' */ /*!50000 a */ /*M!100100 b*/ /*+ hint */",
            Quoting::default()
        ),
        [
            (SqlTokenKind::Word, "1", false),
            (SqlTokenKind::Comment, "-- x", false),
            (SqlTokenKind::Symbol, "-", false),
            (SqlTokenKind::Symbol, "-", false),
            (SqlTokenKind::Word, "2", false),
            (SqlTokenKind::Comment, "# y ' ", false),
            (SqlTokenKind::Comment, "/* ; ' */", false),
            (SqlTokenKind::ExecutableCommentStart, "/*!50000", false),
            (SqlTokenKind::Word, "a", false),
            (SqlTokenKind::ExecutableCommentEnd, "*/", false),
            (SqlTokenKind::ExecutableCommentStart, "/*M!100100", false),
            (SqlTokenKind::Word, "b", false),
            (SqlTokenKind::ExecutableCommentEnd, "*/", false),
            (SqlTokenKind::Comment, "/*+ hint */", false),
        ]
    );
    assert_eq!(
        describe_tokens("/* open", Quoting::default()),
        [(SqlTokenKind::Comment, "/* open", true)]
    );
    assert_eq!(
        describe_tokens("--", Quoting::default()),
        [(SqlTokenKind::Comment, "--", false)]
    );
}

proptest! {
    #[test]
    fn nothing_is_lost_between_the_pieces(text in r#"[a-z0-9 '"`\\;#*/!M\n@é-]{0,60}"#) {
        for quoting in Quoting::ALL {
            let whole: String = tokenize_sql(&text, quoting).map(|piece| piece.text).collect();
            prop_assert_eq!(&whole, &text);
            let open: Vec<bool> = tokenize_sql(&text, quoting).map(|piece| piece.is_unterminated).collect();
            prop_assert!(open.iter().rev().skip(1).all(|open| !open), "only the last piece can be open");
        }
    }
}
