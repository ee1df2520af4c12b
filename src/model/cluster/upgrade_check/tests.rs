use super::reads::{MAX_RESULT_ROWS, Read, ReadComparison, ReadRun, ResultDigest};
use super::statement_file::{BinaryLogText, add_statement_file};
use super::*;
use crate::cluster::slow_log::SlowLogSummary;

fn word_set(list: &str) -> BTreeSet<String> {
    list.split_whitespace().map(str::to_owned).collect()
}

fn server_answers(errors: &[(usize, u32, &str)], reserved: &str, functions: &str) -> Answers {
    let error = |(index, code, message): &(usize, u32, &str)| {
        let message = (*message).to_owned();
        (
            *index,
            ServerError {
                code: *code,
                message,
            },
        )
    };
    Answers {
        version: "12.3.3".parse().unwrap(),
        errors: errors.iter().map(error).collect(),
        reserved_words: word_set(reserved),
        functions: word_set(functions),
    }
}

#[test]
fn only_what_the_present_version_accepts_is_named_and_without_values() {
    let tried = [
        (
            "trigger",
            "count",
            "SET NEW.a = (SELECT conversion FROM t WHERE b = 'to_date')",
        ),
        ("view", "broken", "SELECT a FROM absent"),
        ("event", "tidy", "DO x y 'secret'"),
        (
            "procedure",
            "hide",
            "SELECT DES_ENCRYPT(a), shop.des_encrypt(a)",
        ),
        ("procedure", "fine", "SELECT shop.des_encrypt(a), ABS(1)"),
        ("function", "trunc", "RETURN 1"),
    ];
    let definitions = Definitions {
        tried: Vec::from(tried.map(|(kind, name, text)| TriedSql {
            subject: Subject::Definition {
                kind: kind.to_owned(),
                name: format!("shop.{name}"),
            },
            database: "shop".to_owned(),
            sql_mode: String::new(),
            text: text.to_owned(),
        })),
        functions: word_set("ABS DES_ENCRYPT"),
        ..Definitions::default()
    };
    let new = server_answers(
        &[
            (0, 1064, ""),
            (1, 1146, ""),
            (2, 1064, "to use near 'y 'secret'' at line 1"),
        ],
        "SELECT CONVERSION TO_DATE",
        "ABS TRUNC",
    );
    let old = server_answers(
        &[(1, 1146, ""), (0, 1146, ""), (2, ER_UNSUPPORTED_PS, "")],
        "SELECT",
        "",
    );
    let found = definitions.find_incompatibilities(&new, Some(&old));
    assert_eq!(
        Vec::from_iter(found.iter().map(|it| it.reason.as_str())),
        [
            "quote `conversion`, which the new version reserves",
            "syntax error near \"y ?\"",
            "it calls DES_ENCRYPT, which no longer exists",
            "a call without the database's name would run the new built-in TRUNC",
        ]
    );
    assert_eq!(
        count_by_kind(&found),
        "1 trigger, 1 event, 1 procedure and 1 function"
    );
}

#[test]
fn logs_and_files_of_sql_give_the_same_statements() {
    let entry = |value| {
        format!(
            "# User@Host: wiki[wiki] @  [10.0.0.7]\n# Thread_id: 8  Schema: pages  QC_hit: No\n\
             # Query_time: 0.000100  Lock_time: 0.0\nSET timestamp=9;\nSELECT a\nFROM t WHERE b = {value};\n"
        )
    };
    let general = "Time\t\t    Id Command\tArgument\n270108  9:14:00\t     8 Connect\twiki@10.0.0.7 on  using TCP/IP\n\
        \t\t     8 Init DB\tpages\n\t\t     8 Query\tSELECT a\nFROM t WHERE b = 1\n\t\t     9 Quit\t\n\
        \t\t     8 Execute\tSELECT a FROM t WHERE b = 2\n";
    let sql = "\u{feff}use `pages`;\r\nSELECT a FROM t WHERE b = 1; -- two\r\nSELECT a FROM t WHERE b = 'x;'";
    for (text, account) in [
        (&*(entry(1) + &entry(2)), "wiki"),
        (general, "wiki"),
        (sql, ""),
    ] {
        let mut summary = SlowLogSummary::new(0);
        add_statement_file(text, &mut summary).unwrap();
        let ranking = summary.into_ranking();
        let found = ranking.iter().map(|it| {
            (
                &*it.form,
                it.count,
                &*it.slowest.account,
                &*it.slowest.database,
            )
        });
        assert_eq!(
            Vec::from_iter(found),
            [("SELECT a FROM t WHERE b = ?", 2, account, "pages")],
            "{text}"
        );
    }
}

fn definitions_with_statements(sql: &str) -> Definitions {
    let mut summary = SlowLogSummary::new(0);
    add_statement_file(sql, &mut summary).unwrap();
    let mut definitions = Definitions::default();
    assert_eq!(definitions.add_statements(summary.into_ranking()), 0);
    definitions
}

#[test]
fn a_binary_log_gives_its_statements_and_the_annotations_of_its_rows() {
    let output = "/*!40019 SET @@session.max_delayed_threads=0*/;\nDELIMITER /*!*/;\n# at 4\n\
        #Q> UPDATE t\n#Q> SET a = 1\n# at 9\n#270108  9:14:00 server id 1 \tTable_map: `shop`.`t` mapped to number 5\n\
        #270108  9:14:00 server id 1 \tTable_map: `log`.`u` mapped to number 6\nCOMMIT/*!*/;\n\
        use `wiki`/*!*/;\nSET TIMESTAMP=9/*!*/;\nDELETE FROM u\nWHERE b = 'x\n#'\n/*!*/;\nDELIMITER ;\nROLLBACK;";
    let (mut log, mut summary) = (BinaryLogText::default(), SlowLogSummary::new(0));
    output
        .lines()
        .for_each(|line| log.add_line(line, &mut summary));
    let ranking = summary.into_ranking();
    assert_eq!(
        Vec::from_iter(
            ranking
                .iter()
                .map(|sum| (&*sum.form, &*sum.slowest.database))
        ),
        [
            ("DELETE FROM u WHERE b = ?", "wiki"),
            ("UPDATE t SET a = ?", "shop")
        ]
    );
}

#[test]
fn a_long_statement_is_tried_and_one_with_double_quotes_in_both_modes() {
    let long = format!("SELECT {} FROM t", ["name"; 2000].join(", "));
    assert_eq!(definitions_with_statements(&long).tried[0].text, long);

    let definitions = definitions_with_statements(r#"SELECT "a" FROM "t""#);
    let modes = Vec::from_iter(definitions.tried.iter().map(|tried| &*tried.sql_mode));
    assert_eq!(modes, ["ANSI_QUOTES", ""]);
    let rejected = |errors| {
        definitions
            .find_unjudged(&server_answers(errors, "", ""), &[])
            .len()
    };
    assert_eq!(rejected(&[(1, 1064, "")]), 0);
    assert_eq!(rejected(&[(0, 1146, ""), (1, 1064, "")]), 1);
}

#[test]
fn only_reads_of_the_applications_tables_are_compared() {
    for (sql, is_compared) in [
        ("SELECT version, uuid FROM t WHERE mail = '@x'", true),
        ("(WITH a AS (SELECT 1) SELECT * FROM a)", true),
        ("SELECT 1", false),
        ("SELECT VERSION() FROM t", false),
        ("SELECT @@sql_mode FROM t", false),
        ("SELECT a FROM t INTO OUTFILE 'x'", false),
        ("SELECT * FROM `information_schema`.TABLES", false),
        ("USE mysql; SELECT * FROM user", false),
        ("DELETE FROM t", false),
    ] {
        assert_eq!(
            !definitions_with_statements(sql).tried[0].reads().is_empty(),
            is_compared,
            "{sql}"
        );
    }
}

#[test]
fn a_read_is_named_if_its_result_differs_or_it_examines_far_more_rows() {
    let run = |row_count, hash, rows_examined| ReadRun {
        result: Ok(ResultDigest { row_count, hash }),
        rows_examined,
    };
    let failed = |code, rows_examined| ReadRun {
        result: Err(ServerError {
            code,
            message: "No".to_owned(),
        }),
        rows_examined,
    };
    let different = |reason: &str| ReadComparison::Different(reason.to_owned());
    let old = run(2, 7, 100);
    let read = &definitions_with_statements("SELECT a FROM t").tried[0].reads()[0];
    for (new, expected) in [
        (run(2, 7, 900), ReadComparison::Same),
        (run(2, 8, 100), different("it returns other values")),
        (run(3, 8, 100), different("it finds 3 rows instead of 2")),
        (
            run(2, 7, 1100),
            different("it examines 1100 rows instead of 100"),
        ),
        (failed(1267, 0), different("error 1267: No")),
        (
            failed(1969, 9000),
            different("it examines 9000 rows instead of 100"),
        ),
        (failed(1969, 50), ReadComparison::Impossible),
    ] {
        assert_eq!(read.compare([&old, &old], &new), expected);
    }
    let cut = run(MAX_RESULT_ROWS, 7, 100);
    for runs in [[&run(2, 6, 100), &old], [&cut, &cut]] {
        assert_eq!(
            read.compare(runs, &run(1, 1, 1)),
            ReadComparison::Impossible
        );
    }
}

#[test]
fn another_pick_among_equal_rows_of_a_limit_is_no_difference() {
    let reads = |sql| definitions_with_statements(sql).tried[0].reads();
    let [limited, raised] = &reads("SELECT a FROM t ORDER BY day LIMIT 20, 10")[..] else {
        panic!("it has two reads");
    };
    assert_eq!(raised.tried.text, "SELECT a FROM t ORDER BY day LIMIT 200");
    let compare = |read: &Read, row_count| {
        let [old, new] = [1, 2].map(|hash| ReadRun {
            result: Ok(ResultDigest { row_count, hash }),
            rows_examined: 50,
        });
        read.compare([&old, &old], &new)
    };
    assert_eq!(compare(limited, 10), ReadComparison::Same);
    assert_eq!(compare(raised, 200), ReadComparison::Impossible);
    assert!(matches!(compare(raised, 50), ReadComparison::Different(_)));
    assert_eq!(
        reads("SELECT a FROM (SELECT a FROM t LIMIT 1) u LIMIT 1").len(),
        1
    );
}
