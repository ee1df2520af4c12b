use proptest::prelude::*;

use super::*;

#[test]
fn read_only_statements_are_allowed() {
    for text in [
        "SELECT 1",
        "select * from t where a = 'drop table t; --'",
        "(SELECT 1) UNION ((SELECT 2))",
        "SHOW ALL SLAVES STATUS",
        "show create table `into outfile`",
        "EXPLAIN UPDATE t SET a = 1",
        "desc t",
        "DESCRIBE t",
        "CHECKSUM TABLE shop.t, shop.u EXTENDED",
        "USE shop",
        "use `odd name`",
        "SET @a = 1, @b := (SELECT MAX(x), 2 FROM t), @`c d` = 'x', @e.f = 1",
        "SELECT a INTO @a FROM t",
        "WITH a AS (SELECT 1), b (x, y) AS (SELECT 1, 2) SELECT * FROM a, b",
        "with recursive a as (select 1 union select n + 1 from a) cycle n restrict select * from a",
        "-- a comment\nselect /*+ MAX_EXECUTION_TIME(1) */ 1 # done",
        "select \"into outfile\", 'for update', `for update` from t",
        "select for_update, outfile from t use index for order by (i)",
    ] {
        assert_eq!(ensure_read_only(text, Quoting::default()), Ok(()), "{text}");
    }
}

#[test]
fn statements_that_may_write_are_refused() {
    let verb = |verb: &str| NotReadOnlyReason::DisallowedVerb(verb.to_owned());
    for (text, unfit) in [
        ("", verb("")),
        ("'select'", verb("")),
        ("INSERT INTO t VALUES (1)", verb("INSERT")),
        ("/* select */ drop table t", verb("DROP")),
        ("(delete from t)", verb("DELETE")),
        ("(show tables)", verb("SHOW")),
        ("system ls", verb("SYSTEM")),
        ("source x.sql", verb("SOURCE")),
        ("EXECUTE IMMEDIATE 'select 1'", verb("EXECUTE")),
        ("ANALYZE SELECT 1", verb("ANALYZE")),
        ("begin", verb("BEGIN")),
        (
            "set statement max_statement_time=1 for select 1",
            NotReadOnlyReason::SetsNonUserVariable,
        ),
        ("use a b", verb("USE")),
        (
            "select 1 into outfile '/tmp/x'",
            NotReadOnlyReason::WritesFile,
        ),
        (
            "select 1 into /* x */ DumpFile '/tmp/x'",
            NotReadOnlyReason::WritesFile,
        ),
        ("select * from t for update", NotReadOnlyReason::LocksRows),
        (
            "select * from t lock in share mode",
            NotReadOnlyReason::LocksRows,
        ),
        (
            "(select * from t for\nupdate)",
            NotReadOnlyReason::LocksRows,
        ),
        (
            "SET GLOBAL read_only = 0",
            NotReadOnlyReason::SetsNonUserVariable,
        ),
        (
            "SET @a = 1, GLOBAL read_only = 0",
            NotReadOnlyReason::SetsNonUserVariable,
        ),
        (
            "SET @@global.read_only = 0",
            NotReadOnlyReason::SetsNonUserVariable,
        ),
        ("SET @a", NotReadOnlyReason::SetsNonUserVariable),
        ("SET password = ''", NotReadOnlyReason::SetsNonUserVariable),
        ("set names utf8", NotReadOnlyReason::SetsNonUserVariable),
        ("set", NotReadOnlyReason::SetsNonUserVariable),
        (
            "/*!50000 DROP TABLE t */",
            NotReadOnlyReason::ExecutableComment,
        ),
        (
            "/*!99999 select */ drop table t",
            NotReadOnlyReason::ExecutableComment,
        ),
        (
            "select 1 /*M!100100 into outfile 'x' */",
            NotReadOnlyReason::ExecutableComment,
        ),
        (
            "select 1; drop table t",
            NotReadOnlyReason::MultipleStatements,
        ),
        (
            "with a as (select 1) delete from t",
            NotReadOnlyReason::CteWithoutSelect,
        ),
        (
            "with a as (select 1) update t set x = (select 1)",
            NotReadOnlyReason::CteWithoutSelect,
        ),
        (
            "with a (select 1) select 1",
            NotReadOnlyReason::CteWithoutSelect,
        ),
        ("with a as select 1", NotReadOnlyReason::CteWithoutSelect),
        ("with", NotReadOnlyReason::CteWithoutSelect),
        ("select 'open", NotReadOnlyReason::UnclosedQuoteOrComment),
        (
            "select 1 /* open",
            NotReadOnlyReason::UnclosedQuoteOrComment,
        ),
    ] {
        assert_eq!(
            ensure_read_only(text, Quoting::default()),
            Err(unfit),
            "{text}"
        );
    }
}

#[test]
fn the_sessions_mode_decides_what_is_a_text() {
    let text = r"select 'C:\' into outfile 'x' -- '";
    assert_eq!(ensure_read_only(text, Quoting::default()), Ok(()));
    assert_eq!(
        ensure_read_only(
            text,
            Quoting {
                no_backslash_escapes: true,
                ..Quoting::default()
            }
        ),
        Err(NotReadOnlyReason::WritesFile)
    );
}

/// Phrases that never occur in a read-only statement, however they are spelled.
const FORBIDDEN_PHRASES: &[&str] = &[
    "drop table t",
    "into outfile 'f'",
    "into dumpfile 'f'",
    "for update",
    "; delete from t",
    "/*! x */",
];

proptest! {
    /// Blanks, comments, case and parentheses around a forbidden phrase change nothing.
    #[test]
    fn no_spelling_hides_a_forbidden_phrase(
        phrase in prop::sample::select(FORBIDDEN_PHRASES),
        blank in prop::sample::select(vec![" ", "\n", "\t", " /* select */ ", " -- x\n", " # ' \n", "/**/ "]),
        upper in any::<bool>(),
        before in prop::sample::select(vec!["select 1", "select '`' , \"'\"", "select `a'b`, 'it''s'", "select '\\'', 1"]),
    ) {
        let phrase = if upper { phrase.to_uppercase() } else { (*phrase).to_owned() };
        let dressed = if phrase.starts_with(['/', ';']) { phrase } else { phrase.replace(' ', blank) };
        let text = if dressed.to_lowercase().starts_with("drop") { format!("{blank}{dressed}") } else { format!("{before}{blank}{dressed}") };
        prop_assert!(ensure_read_only(&text, Quoting::default()).is_err(), "{}", text);
    }

    /// Inside quotes, a forbidden phrase is only text.
    #[test]
    fn a_forbidden_phrase_in_quotes_is_allowed(phrase in prop::sample::select(FORBIDDEN_PHRASES), quote in prop::sample::select(vec!["'", "\"", "`"])) {
        let text = format!("select {quote}{}{quote}", phrase.replace('\'', "''").replace('"', ""));
        let text = if quote == "`" { text.replace("''", "'") } else { text };
        prop_assert_eq!(ensure_read_only(&text, Quoting::default()), Ok(()), "{}", text);
    }

    /// Nothing makes the guard panic, and nothing that begins with another word passes.
    #[test]
    fn only_the_listed_verbs_pass(text in r#"[a-zA-Z0-9 '"`\\;#*/!M\n@é,=():-]{0,40}"#) {
        for quoting in Quoting::ALL {
            if ensure_read_only(&text, quoting).is_ok() {
                let first = tokenize_sql(&text, quoting).find(|piece| piece.is_significant() && !piece.is_symbol("(")).unwrap();
                let verbs = ["select", "show", "explain", "describe", "desc", "with", "use", "set"];
                prop_assert!(verbs.iter().any(|verb| first.is_keyword(verb)), "{}", text);
            }
        }
    }
}
