use super::statement_file::add_statement_file;
use super::*;
use crate::cluster::slow_log::SlowLogSummary;

fn names(list: &str) -> BTreeSet<String> {
    list.split_whitespace().map(str::to_owned).collect()
}

fn answers(errors: &[(usize, u32, &str)], reserved: &str, functions: &str) -> Answers {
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
        reserved_words: names(reserved),
        functions: names(functions),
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
        functions: names("ABS DES_ENCRYPT"),
        ..Definitions::default()
    };
    let new = answers(
        &[
            (0, 1064, ""),
            (1, 1146, ""),
            (2, 1064, "to use near 'y 'secret'' at line 1"),
        ],
        "SELECT CONVERSION TO_DATE",
        "ABS TRUNC",
    );
    let old = answers(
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
