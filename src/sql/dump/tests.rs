use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::inventory::DumpInventory;
use super::meaning::{AssignedVariable, ObjectKind, RowChange, StatementMeaning};
use super::values::InsertedRows;
use super::{DumpError, DumpReader, DumpStatement};

fn read_in_chunks(file: &[u8], size: usize) -> Result<Vec<DumpStatement>, DumpError> {
    let chunks: Vec<_> = file.chunks(size).map(|it| Ok(it.to_vec())).collect();
    DumpReader::new(Box::new(chunks.into_iter())).collect()
}

fn read_statements(file: &str) -> Vec<DumpStatement> {
    read_in_chunks(file.as_bytes(), 3).unwrap()
}

fn statement_texts(file: &str) -> Vec<String> {
    let text = |statement: DumpStatement| String::from_utf8(statement.text).unwrap();
    read_statements(file).into_iter().map(text).collect()
}

#[test]
fn statements_end_where_the_client_ends_them() {
    for (file, expected) in [
        ("DO 1;;DO 2\\G DO 3", &["DO 1", "DO 2", "DO 3\n"][..]),
        ("DO ';\\';', `;\\`, \";\";", &["DO ';\\';', `;\\`, \";\""]),
        ("--no blank\n# it's\n/* ; */ DO 1 -- ;\n;", &["DO 1 -- ;\n"]),
        ("DO 1--1;DO \\N;", &["DO 1--1", "DO \\N"]),
        (
            "/*M!999999\\- enable the sandbox mode */ \nDO 1;",
            &["DO 1"],
        ),
        ("use shop\nDO 1;", &["use shop", "DO 1"]),
        (
            "DELIMITER $$\nDROP PROCEDURE p; CREATE PROCEDURE p() BEGIN DO 1; END$$\ndelimiter ;\nDO 2;",
            &[
                "DROP PROCEDURE p",
                "CREATE PROCEDURE p() BEGIN DO 1; END",
                "DO 2",
            ],
        ),
        (
            "SET @m=@@sql_mode, sql_mode='NO_BACKSLASH_ESCAPES';DO '\\';SET sql_mode=@m;DO '\\';';",
            &[
                "SET @m=@@sql_mode, sql_mode='NO_BACKSLASH_ESCAPES'",
                "DO '\\'",
                "SET sql_mode=@m",
                "DO '\\';'",
            ],
        ),
    ] {
        assert_eq!(statement_texts(file), expected, "{file}");
    }
}

#[test]
fn replace_removes_an_sql_mode() {
    let remove = "SET sql_mode=(SELECT REPLACE(@@sql_mode, 'NO_BACKSLASH_ESCAPES', ''))";
    for before in ["DO 1", "SET sql_mode='NO_BACKSLASH_ESCAPES'"] {
        let file = format!(r"{before};{remove};DO '\';';");
        assert_eq!(statement_texts(&file), [before, remove, r"DO '\';'"]);
    }

    let exchange = "SET sql_mode=REPLACE(@@sql_mode, 'ANSI', 'NO_BACKSLASH_ESCAPES')";
    assert_eq!(
        statement_texts(&format!(r"{exchange};DO '\';")),
        [exchange, r"DO '\'"]
    );
}

#[test]
fn a_part_of_a_dump_is_accepted_only_if_its_last_statement_is_whole() {
    let first_error = |end: &str| {
        let file = format!("-- MariaDB dump 10.19\nDO 1;\n{end}");
        let mut reader = DumpReader::from_text(file).with_truncation_allowed();
        reader.find_map(Result::err)
    };

    assert_eq!(first_error("INSERT INTO t VALUES (1),(2);\n"), None);
    assert_eq!(
        first_error("INSERT INTO t VALUES (1)"),
        Some(DumpError::Truncated)
    );
}

#[test]
fn only_a_crlf_file_loses_carriage_returns() {
    assert_eq!(statement_texts("DO 'a\r\nb\rc';\r\n"), ["DO 'a\nb\rc'"]);
    assert_eq!(statement_texts("DO 'a\r\nb';\n"), ["DO 'a\r\nb'"]);
    assert_eq!(
        statement_texts("DO 1;\n--\r\nDO\r\n2; DO\r\n3;\r\n"),
        ["DO 1", "DO\n2", "DO\n3"]
    );
}

#[test]
fn the_header_of_a_dump_names_its_database() {
    let file = "-- MariaDB dump 10.19\r\n-- Host: db    Database: shop\r\nDO 1;\r\nUSE `a``b`;\r\nDO 2;\r\n-- Dump completed\r\n\r\n";
    let databases: Vec<_> = read_statements(file)
        .iter()
        .map(|it| it.database.to_string())
        .collect();
    assert_eq!(databases, ["shop", "shop", "a`b"]);
}

#[test]
fn a_file_is_truncated_only_if_its_producer_writes_an_end_marker() {
    let prologue = "/*!40014 SET @OLD_UNIQUE_CHECKS=@@UNIQUE_CHECKS, UNIQUE_CHECKS=0 */;";
    let epilogue = "/*!40014 SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS */;";
    let error = |file: String| read_in_chunks(file.as_bytes(), 64).err();

    assert_eq!(
        error(format!("{prologue}DO 1;")),
        Some(DumpError::Truncated)
    );
    assert_eq!(error(format!("{prologue}DO 1;{epilogue}")), None);
    assert_eq!(error("-- phpMyAdmin SQL Dump\nDO 1;".to_owned()), None);
    for file in [
        "-- MySQL dump 10.13\nDO '\n-- Dump completed\n';",
        "-- MySQL dump 10.13\nDO 1;\n-- MySQL dump 10.13\n-- Dump completed",
    ] {
        assert_eq!(error(file.to_owned()), Some(DumpError::Truncated), "{file}");
    }
}

#[test]
fn a_cut_export_is_refused() {
    const ADMINER: &str =
        "-- Adminer 4.8.1 MySQL 10.11.6-MariaDB dump\nINSERT INTO b VALUES\n(1),\n(2)";
    const PHPMYADMIN: &str = "-- phpMyAdmin SQL Dump\n\
        /*!40101 SET @OLD_CHARACTER_SET_CLIENT=@@CHARACTER_SET_CLIENT */;\nDO 1;\n";
    let error_of = |file: String| {
        let mut reader = DumpReader::from_text(file).with_final_delimiter_required();
        reader.find_map(Result::err).map(|error| error.to_string())
    };

    for (start, rest, expected) in [
        (ADMINER, "", "in line 2, has no delimiter"),
        (ADMINER, ";\n", "Adminer ends with its date"),
        (PHPMYADMIN, "COMMIT;\n", "phpMyAdmin ends with"),
    ] {
        let error = error_of(format!("{start}{rest}")).unwrap();
        assert!(error.contains(expected), "{error}");
    }
    for (start, rest) in [
        (ADMINER, ";\n\n-- 2026-01-31 12:00:00 UTC\n"),
        (
            PHPMYADMIN,
            "/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CHARACTER_SET_CLIENT */;",
        ),
        ("-- phpMyAdmin SQL Dump\n", "DO 1; -- the end"),
    ] {
        assert_eq!(error_of(format!("{start}{rest}")), None, "{start}");
    }
}

#[test]
fn a_row_in_pieces_is_one_statement() {
    let pieces = "SET @kubectl_mariadb_column0 = 7\n;\nSET @kubectl_mariadb_column1 = 0xAB\n;\n\
        SET @kubectl_mariadb_column1 = IFNULL(CONCAT(@kubectl_mariadb_column1, 0xCD), (SELECT 1 UNION SELECT 2))\n;\n";
    let insert = "INSERT INTO `t` VALUES\n(@kubectl_mariadb_column0,@kubectl_mariadb_column1)\n;\n";
    assert_eq!(
        statement_texts(&format!("{pieces}{insert}DO 1;")),
        ["INSERT INTO `t` VALUES\n(7,CONCAT(0xAB,0xCD))", "DO 1"]
    );

    let error = read_in_chunks(format!("{pieces}DO 1;{insert}").as_bytes(), 3).unwrap_err();
    assert_eq!(error.to_string(), "a part of the row in line 7 is missing");
}

#[test]
fn what_cannot_be_read_is_named_with_its_line() {
    let error = |file: &str| {
        let mut reader = DumpReader::from_text(file).with_max_statement_bytes(20);
        reader.find_map(Result::err).unwrap().to_string()
    };
    assert!(error("DO 1;\nDO\n'a").ends_with("begins in line 3"));
    assert!(error("\n\\! ls").starts_with("\\! in line 2 is a command"));
    assert!(error("DELIMITER\n").starts_with("DELIMITER in line 1"));
    assert!(error("\nDO 'more than twenty bytes';").contains("line 2 is larger than 1 GiB"));
}

#[test]
fn a_missing_delimiter_does_not_hide_a_statement() {
    let error = |file: &str| DumpInventory::scan(DumpReader::from_text(file)).err();

    assert!(matches!(
        error("DROP TABLE t\nCREATE TABLE t (a INT);"),
        Some(DumpError::MissingDelimiter(_))
    ));
    assert!(error("LOCK TABLES t WRITE\nINSERT INTO t VALUES (1);").is_some());
    assert_eq!(
        error("DROP TABLE `create`; SHOW CREATE TABLE t; SELECT INSERT('a', 1, 1, 'b');"),
        None
    );
}

#[test]
fn statements_of_real_producers_are_understood() {
    let describe = |text: &str| match read_statements(&format!("DELIMITER //\n{text}//"))
        .remove(0)
        .meaning
    {
        StatementMeaning::Create(it) => {
            let definer = it
                .definer_and_clause_span
                .map(|(account, _)| account.to_string());
            let table = it.trigger_table.map(|table| table.name);
            format!("{:?} {} {definer:?} {table:?}", it.kind, it.name.name)
        }
        StatementMeaning::ChangeRows { table, change } => format!("{change:?} {}", table.name),
        StatementMeaning::ChangeAccounts {
            accounts,
            is_creation,
        } => format!("{is_creation} {}", accounts[0]),
        StatementMeaning::CreateDatabase { name, .. } => format!("database {name}"),
        StatementMeaning::AlterTable(table) => format!("alter {}", table.name),
        other => format!("{other:?}"),
    };

    for (text, expected) in [
        (
            "/*!50003 CREATE*/ /*!50017 DEFINER=`app`@`%`*/ /*!50003 TRIGGER r BEFORE INSERT ON o FOR EACH ROW DO 1 */",
            r#"Trigger r Some("app@%") Some("o")"#,
        ),
        (
            "/*!50001 CREATE ALGORITHM=UNDEFINED */\n/*!50013 DEFINER=`a`@`h` SQL SECURITY DEFINER */\n/*!50001 VIEW `v` AS select 1 */",
            r#"View v Some("a@h") None"#,
        ),
        (
            "CREATE DATABASE /*!32312 IF NOT EXISTS*/ `é` /*!80016 DEFAULT ENCRYPTION='N' */",
            "database é",
        ),
        (
            "/*!40000 DROP DATABASE IF EXISTS `shop`*/",
            r#"DropDatabase("shop")"#,
        ),
        ("/*!50717 PREPARE s FROM @x */", "Nothing"),
        (
            "insert ignore into s.t (a, `values`) values (1,2)",
            "Insert t",
        ),
        (
            "INSERT t VALUES (1) ON DUPLICATE KEY UPDATE a=1",
            "Overwrite t",
        ),
        ("INSERT INTO t (SELECT 1)", "Computed t"),
        ("DO SETVAL(`ticket`, 1100, 0)", "Overwrite ticket"),
        ("/*!40000 ALTER TABLE `t` DISABLE KEYS */", "SwitchKeys t"),
        ("CREATE UNIQUE INDEX i ON t (a)", "alter t"),
        ("ALTER TABLE t RENAME COLUMN a TO b", "alter t"),
        ("ALTER TABLE t RENAME TO u", "Other"),
        ("UPDATE a JOIN b SET b.x = 1", "Other"),
        ("CREATE TEMPORARY TABLE t (a INT)", "Other"),
        (
            "GRANT SELECT (`to`) ON s.t TO 'app'@'%' IDENTIFIED BY 'a,b'",
            "false app@%",
        ),
        ("CHANGE MASTER TO MASTER_LOG_POS=4", "Administration"),
    ] {
        assert_eq!(describe(text), expected, "{text}");
    }

    let dropped = read_statements("DROP TABLE IF EXISTS a, s.b;")
        .remove(0)
        .meaning;
    assert!(
        matches!(dropped, StatementMeaning::Drop { kind: ObjectKind::Table, names } if names.len() == 2)
    );
}

#[test]
fn the_scope_of_each_assignment_is_known() {
    let text = "SET @a=f(1,2), @@SESSION.SQL_LOG_BIN=0, GLOBAL x=1, y=2, @@z=3;";
    let StatementMeaning::Set(assignments) = read_statements(text).remove(0).meaning else {
        panic!("a SET");
    };
    let variables: Vec<_> = assignments.into_iter().map(|it| it.variable).collect();
    assert_eq!(
        variables,
        [
            AssignedVariable::User("a".into()),
            AssignedVariable::Session("sql_log_bin".into()),
            AssignedVariable::Global("x".into()),
            AssignedVariable::Global("y".into()),
            AssignedVariable::Session("z".into()),
        ]
    );
}

/// A string literal with any bytes.
fn arbitrary_string_literal() -> impl Strategy<Value = Vec<u8>> {
    let byte = prop_oneof![
        any::<u8>(),
        prop::sample::select(b"';\\\r\n-#/*,)".to_vec())
    ];
    prop::collection::vec(byte, 0..12).prop_map(|value| {
        let escaped = value.into_iter().flat_map(|byte| match byte {
            b'\'' | b'\\' => vec![b'\\', byte],
            _ => vec![byte],
        });
        [b'\''].into_iter().chain(escaped).chain([b'\'']).collect()
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_value_arrives_unchanged(
        inserts in prop::collection::vec(prop::collection::vec(arbitrary_string_literal(), 1..4), 1..5),
        between in prop::sample::select(vec!["\n", "\n-- it's;\n", "\n/* '; */", "\n\n# `\n"]),
        chunk_size in 1_usize..40,
    ) {
        let mut file = Vec::new();
        for values in &inserts {
            file.extend([b"INSERT INTO t VALUES (", &values.join(&b',')[..], b");", between.as_bytes()].concat());
        }

        let statements = read_in_chunks(&file, chunk_size).unwrap();

        prop_assert_eq!(statements.len(), inserts.len());
        for (statement, values) in statements.iter().zip(&inserts) {
            let StatementMeaning::ChangeRows { table, change: RowChange::Insert } = &statement.meaning else {
                panic!("{statement:?}");
            };
            let row = InsertedRows::new(statement, table).next().unwrap();
            let read: Vec<_> = row.into_iter().map(|span| statement.text[span].to_vec()).collect();
            prop_assert_eq!(&read, values);
        }
    }

    #[test]
    fn the_size_of_the_chunks_changes_nothing(
        words in prop::collection::vec(prop::sample::select(vec![
            "'", "\"", "`", "\\", ";", "\n", "\r\n", " ", "--", "#", "/*", "/*!", "*/", "//", "DELIMITER ", "use ", "SET ",
            "CREATE ", "VIEW ", "@", "=", "(", ")", ",", "é",
        ]), 0..30),
        chunk_size in 1_usize..8,
    ) {
        let file = words.concat();
        prop_assert_eq!(read_in_chunks(file.as_bytes(), chunk_size), read_in_chunks(file.as_bytes(), 4096));
    }
}

#[test]
fn an_emoji_becomes_a_member_only_if_the_definition_masks_it() {
    for (column, rows, added) in [
        (
            "enum('?','?')",
            "VALUES (1,'👍'),(2,'👎'),(3,'👍')",
            " (2),X'F09F918D',X'F09F918E'",
        ),
        (
            "set('?','?')",
            "VALUES (1,'👎,👍')",
            " (2),X'F09F918E',X'F09F918D'",
        ),
        (
            "enum('?') CHARACTER SET utf16",
            "VALUES (1,'👍')",
            ",X'D83DDC4D'",
        ),
        ("set('a','b?')", "VALUES (1,'a,b👍')", ",X'62F09F918D'"),
        ("enum(',''?')", r"(C) VALUES (',\'👍')", ",X'2C27F09F918D'"),
        ("enum('?')", "VALUES ('👍','?')", ""),
        ("enum('?')", "(a) VALUES ('👍')", ""),
        ("enum('été?')", "VALUES (1,'été?')", ""),
        ("enum('👍','?')", "VALUES (1,'👍')", ""),
        (
            "text CHARACTER SET utf8mb4 DEFAULT '?'",
            "VALUES (1,'👍')",
            "",
        ),
    ] {
        let file = format!("CREATE TABLE t (a char(9), c {column}); INSERT INTO t {rows};");
        let statements = read_statements(&file);
        let mut tokens = statements[1].tokens();
        tokens.skip_past(&["INTO"]);
        let table = super::meaning::ObjectName::parse(&mut tokens).unwrap();
        let mut members = super::enum_columns::EnumColumns::from_create_table(&statements[0]);
        members.add_rows(&statements[1], &table);
        let additions = members.additions(&statements[0]).into_iter();
        assert_eq!(
            additions.map(|it| it.1).collect::<String>(),
            added,
            "{file}"
        );
    }
}

#[test]
fn values_that_a_collation_may_confuse_are_loaded_as_numbers() {
    for (column, between, rows, loaded) in [
        (
            "enum(X'F09F918D',X'F09F918E')",
            "",
            "('👎','👎'),(1,NULL)",
            "('👎',2),(1,NULL)",
        ),
        (
            "set('a','A','b')",
            "",
            "(1,'A,b'),(2,''),(3,'B')",
            "(1,6),(2,''),(3,'B')",
        ),
        (
            "enum('é','e','1')",
            "",
            "(1,'e'),(2,1),(3,'e' 'e')",
            "(1,2),(2,1),(3,'e' 'e')",
        ),
        ("set('a','','A')", "", "(1,'a,,A'),(2,'')", "(1,7),(2,'')"),
        (
            "set('?','?')",
            "INSERT INTO t VALUES (1,'👍'),(2,'👎');",
            "(3,'👎,👍'),(4,'👍')",
            "(3,12),(4,4)",
        ),
        (
            "int INVISIBLE, KEY (a), d enum('a','A'), e text",
            "",
            "('A','A','A')",
            "('A',2,'A')",
        ),
        ("enum('a','b')", "", "(1,'b')", "(1,'b')"),
        (
            "enum('a','A')",
            "ALTER TABLE t MODIFY c text;",
            "(1,'A')",
            "(1,'A')",
        ),
        (
            "enum('?') NULL",
            "",
            "(1,'👍')",
            "MODIFY c enum('?',X'F09F918D') NULL;INSERT INTO t VALUES (1,2)",
        ),
    ] {
        let file = format!(
            "CREATE TABLE t (a char(9), c {column}); {between} INSERT INTO t VALUES {rows};"
        );
        let mut stream = super::enum_columns::EnumStream::default();
        let mut script = Vec::new();
        for mut statement in read_statements(&file) {
            script.extend(stream.adapt(&mut statement).map(|it| it.text));
            script.push(statement.text);
        }
        let script = String::from_utf8(script.join(&b';')).unwrap();
        assert!(script.ends_with(loaded), "{script}");
    }
}

/// The recipe has printed its routines and two views from their stored text.
#[test]
fn a_dump_from_before_the_conversion_creates_all_that_the_server_could_parse() {
    let text = include_str!("../../../tests/fixtures/mariadb-12.3/before-conversion.sql");
    let created =
        DumpReader::from_text(text).filter_map(|statement| match statement.unwrap().meaning {
            super::meaning::StatementMeaning::Create(creation) => Some(creation.name.name),
            _ => None,
        });
    assert_eq!(
        Vec::from_iter(created).join(" "),
        "tw`ice agg ora fine lat slash pk pk orders plain rates plain z_fn a_top stamp2 good2 good3 good_event"
    );
}
