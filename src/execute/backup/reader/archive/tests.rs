use crate::backup::reader::{read_dump, read_dump_stream, read_sql_stream};
use sql::dump::DumpReader;
use sql::dump::inventory::DumpInventory;
use sql::dump::meaning::StatementMeaning;

use super::*;

const SHOP: &str = "-- MariaDB dump 10.19\n-- Host: db    Database: shop\nCREATE TABLE t(i INT);\n-- Dump completed\n";

/// An imitation of what mydumper writes from 0.14 on.
const MYDUMPER: [(&str, &str); 7] = [
    (
        "metadata",
        "# Started dump at: 1\n[`mydumper_0`.`mydumper_1`]\nreal_table_name=t.1\nrows = 4\n# Finished dump at: 2\n",
    ),
    ("mydumper_0-schema-create.sql", "CREATE DATABASE `a.b`;\n"),
    (
        "mydumper_0-schema-triggers.sql",
        "CREATE TRIGGER g BEFORE INSERT ON `t.1` FOR EACH ROW BEGIN DO 1; \nEND;\n",
    ),
    (
        "mydumper_0.mydumper_1-schema.sql.zst",
        "CREATE TABLE `t.1`(a TEXT, b BLOB);\n",
    ),
    (
        "mydumper_0.mydumper_1.00000.00001.sql",
        "INSERT INTO `t.1` VALUES(1,2)\n,(3,4)\n;\n",
    ),
    (
        "mydumper_0.mydumper_1.00008.sql",
        "LOAD DATA LOCAL INFILE 'mydumper_0.mydumper_1.00008.dat.zst' INTO TABLE `t.1` \
      FIELDS TERMINATED BY ',' ENCLOSED BY '\"' ESCAPED BY '\\\\' LINES STARTING BY '' \
      TERMINATED BY '\\n' IGNORE 1 LINES (`a`,@b)SET `b`=UNHEX(@b);\n",
    ),
    (
        "mydumper_0.mydumper_1.00008.dat.zst",
        "a,b\n\"it's\\, \\\"x\\\\\",FF\n\"\\\\N\",\\N\n",
    ),
];

fn encode_file(name: &str, text: &str) -> Vec<u8> {
    if name.ends_with(".zst") {
        zstd::encode_all(text.as_bytes(), 1).unwrap()
    } else {
        text.into()
    }
}

fn build_tar(files: &[(&str, &str)]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (name, text) in files {
        let bytes = encode_file(name, text);
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        archive.append_data(&mut header, name, &bytes[..]).unwrap();
    }
    archive.into_inner().unwrap()
}

fn read_tar(tar: &[u8]) -> DumpReader {
    read_dump_stream(Box::new(Cursor::new(tar.to_vec()))).unwrap()
}

/// The statements that change something, each after its database.
fn list_changes(reader: DumpReader) -> Vec<String> {
    reader
        .map(Result::unwrap)
        .filter(|it| {
            !matches!(
                it.meaning,
                StatementMeaning::Set(_) | StatementMeaning::Use(_)
            )
        })
        .map(|it| format!("{}: {}", it.database, decode_text(&it.text).trim()))
        .collect()
}

#[track_caller]
fn assert_refused_at_once(tar: &[u8], reason: &str) {
    let error = read_tar(tar).next().unwrap().expect_err(reason).to_string();
    assert!(error.contains(reason), "{error}");
}

#[test]
fn definitions_come_before_rows_and_other_files_are_named() {
    let tar = build_tar(&[
        ("._data.sql", "\0\x05\x16\x07"),
        ("accounts.sql", "GRANT SELECT ON *.* TO a;"),
        ("data.sql", "USE shop; INSERT INTO t VALUES (1)"),
        ("data.sql.md5", "0f  data.sql"),
        ("shop.zst", SHOP),
    ]);
    assert_eq!(
        list_changes(read_tar(&tar)),
        [
            "shop: CREATE TABLE t(i INT)",
            "shop: INSERT INTO t VALUES (1)",
            ": GRANT SELECT ON *.* TO a"
        ]
    );
    let inventory = DumpInventory::scan(read_tar(&tar)).unwrap();
    assert!(!inventory.is_proven_complete());
    assert!(inventory.archive.unwrap().notes[1].ends_with("SQL: data.sql.md5."));
    assert!(read_sql_stream(Box::new(Cursor::new(tar))).is_err());
}

#[test]
fn a_file_does_not_inherit_the_sql_mode() {
    let tar = build_tar(&[
        ("a.sql", "SET sql_mode='NO_BACKSLASH_ESCAPES';"),
        ("b.sql", r"DO '\';';"),
    ]);
    assert_eq!(list_changes(read_tar(&tar)), [r": DO '\';'"]);
}

#[test]
fn an_archive_that_requires_a_guess_is_refused() {
    for (name, text, reason) in [
        ("tuesday/shop.sql", SHOP, "both contain shop.t"),
        ("shop.sql", SHOP, "shop.sql twice"),
        (
            "wiki.sql",
            "CREATE TABLE u(i INT);",
            "wiki.sql names no database",
        ),
        (
            "wiki.sql",
            "-- MariaDB dump 10.19\n",
            "wiki.sql: it is incomplete",
        ),
        ("wiki.sql.zst", "", "it is empty"),
        ("wiki.sql.gpg", "\x01\x02", "neither SQL"),
        ("shop.txt", "1\n", "shop.txt may contain data"),
        (
            "views.sql",
            "CREATE OR REPLACE DATABASE shop; CREATE VIEW shop.v AS SELECT 1;",
            "both contain the database",
        ),
    ] {
        assert_refused_at_once(&build_tar(&[("shop.sql", SHOP), (name, text)]), reason);
    }

    let schema = format!("{SHOP}CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET NEW.i=0;");
    let files = [
        ("schema.sql", &*schema),
        ("data.sql", "INSERT INTO shop.t VALUES (1);"),
    ];
    assert_refused_at_once(&build_tar(&files), "would fire a trigger");
}

#[test]
fn an_archive_that_is_cut_anywhere_is_refused() {
    let tar = build_tar(&[("a.sql", "DO 1;"), ("b.sql", "DO 2;")]);
    for length in (512..=2048).step_by(256) {
        assert_refused_at_once(&tar[..length], "incomplete");
    }
    assert_refused_at_once(&tar.repeat(2), "more data follows");
}

#[test]
fn dumps_are_found_behind_other_files_and_under_any_name() {
    let tar = build_tar(&[("log", &"x".repeat(100_000)), ("shop.zst", SHOP)]);
    assert!(is_tar_of_dumps(Box::new(Cursor::new(tar))));
}

#[test]
fn a_folder_of_mydumper_and_its_archive_have_the_same_statements() {
    let expected = [
        ": CREATE DATABASE `a.b`",
        "a.b: CREATE TABLE `t.1`(a TEXT, b BLOB)",
        "a.b: INSERT INTO `t.1` VALUES(1,2)\n,(3,4)",
        "a.b: INSERT INTO `t.1` (`a`,`b`) VALUES ('it\\'s\\, \\\"x\\\\',UNHEX('FF')),\n('\\\\N',NULL)",
        "a.b: CREATE TRIGGER g BEFORE INSERT ON `t.1` FOR EACH ROW BEGIN DO 1; \nEND",
    ];
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    for (name, text) in MYDUMPER {
        fs::write(folder.join(name), encode_file(name, text)).unwrap();
    }
    let tar = tempfile::NamedTempFile::new().unwrap();
    fs::write(&tar, build_tar(&MYDUMPER)).unwrap();
    for path in [tar.path(), folder] {
        assert_eq!(list_changes(read_dump(path).unwrap()), expected);
    }

    let checksum = dump_size_and_sha256(folder).unwrap();
    fs::write(folder.join("metadata.partial"), "").unwrap();
    assert_ne!(dump_size_and_sha256(folder).unwrap(), checksum);
    assert!(read_dump(folder).unwrap().next().unwrap().is_err());
}

#[test]
fn an_incomplete_folder_of_mydumper_is_refused() {
    for (index, replacement, reason) in [
        (0, None, "`metadata` is missing"),
        (0, Some("Started dump at: 1"), "lacks its last line"),
        (1, None, "which names the database"),
        (3, Some(""), "creates nothing"),
        (4, None, "2 of the 4 rows of a.b.t.1"),
        (
            4,
            Some("INSERT INTO `t.1` VALUES(1,2)\n"),
            "ends inside a statement",
        ),
        (4, Some("INSERT INTO u VALUES(1);\n"), "no file defines"),
        (5, None, "no file has the LOAD DATA"),
        (6, None, "dat.zst is missing"),
        (6, Some("a,b\n1,2\n3,4"), "loads is incomplete"),
        (6, Some("a,b\n1,2,3\n"), "one field for each column"),
    ] {
        let mut files = MYDUMPER.to_vec();
        let (name, _) = files.remove(index);
        files.extend(replacement.map(|text| (name, text)));
        assert_refused_at_once(&build_tar(&files), reason);
    }
}

#[test]
fn the_table_tells_where_the_name_of_the_database_ends() {
    let tar = build_tar(&[
        ("d/metadata", "Started dump at: 1\nFinished dump at: 2\n"),
        ("d/shop.eu.a.sql", "INSERT INTO `a` VALUES (1);\n"),
        ("d/shop.eu.b.00001.sql", "INSERT INTO `eu.b` VALUES (1);\n"),
    ]);
    assert_eq!(
        list_changes(read_tar(&tar)),
        [
            "shop.eu: INSERT INTO `a` VALUES (1)",
            "shop: INSERT INTO `eu.b` VALUES (1)"
        ]
    );
}

#[test]
fn only_settings_that_are_in_effect_are_left_out() {
    let rows = "SET NAMES binary;\nINSERT INTO t VALUES (1);\n";
    let tar = build_tar(&[
        ("metadata", "Started dump at: 1\nFinished dump at: 2\n"),
        ("a.t.00001.sql", rows),
        ("a.t.00002.sql", rows),
        ("a.t.00003.sql", &format!("{rows}SET NAMES latin1;\n")),
        ("a.t.00004.sql", rows),
    ]);
    let statements = read_tar(&tar).map(Result::unwrap);
    assert_eq!(
        statements
            .filter(|it| it.text == b"SET NAMES binary")
            .count(),
        3
    );
    assert_eq!(
        list_changes(read_tar(&tar)),
        ["a: INSERT INTO t VALUES (1)"; 4]
    );
}

#[test]
fn a_table_is_not_emptied_or_altered_by_the_order_of_loading() {
    let build = |name, text| {
        build_tar(&[
            ("1.sql", SHOP),
            ("3.sql", "INSERT INTO shop.t VALUES (1);"),
            (name, text),
        ])
    };
    let (truncate, alter) = ("TRUNCATE shop.t;", "ALTER TABLE shop.t MODIFY i FLOAT;");
    for (name, text) in [("2.sql", truncate), ("4.sql", truncate), ("2.sql", alter)] {
        assert_refused_at_once(&build(name, text), "after 3.sql has filled it");
    }
    assert_eq!(list_changes(read_tar(&build("4.sql", alter))).len(), 3);
}

#[test]
fn a_link_must_lead_to_a_file_of_the_archive() {
    let build = |target: &str| {
        let mut link = tar::Builder::new(Vec::new());
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(EntryType::Symlink);
        header.set_size(0);
        link.append_link(&mut header, "crm/dump.sql", target)
            .unwrap();
        [
            link.get_ref().clone(),
            build_tar(&[("shop/dump.sql", SHOP)]),
        ]
        .concat()
    };
    for target in ["/mnt/dump.sql", "shop/dump.sql", "../../shop/dump.sql"] {
        assert_refused_at_once(&build(target), "not a regular file");
    }
    assert_eq!(list_changes(read_tar(&build("../shop/dump.sql"))).len(), 1);
}

const ONE_ROW: &str = "INSERT INTO t VALUES (1);\n";

/// A folder of mydumper with one chunk of `a.t`, these lines of metadata, and `more` files.
fn build_mydumper_tar(metadata: &str, more: &[(&str, &str)]) -> Vec<u8> {
    let metadata = format!("Started dump at: 1\n{metadata}\nFinished dump at: 2\n");
    let files = [
        ("metadata", &*metadata),
        ("a.t-schema.sql", "CREATE TABLE t (i INT);\n"),
        ("a.t.00000.sql", ONE_ROW),
    ];
    build_tar(&[&files[..], more].concat())
}

#[test]
fn two_runs_of_mydumper_are_not_merged() {
    for (metadata, name, reason) in [
        ("", "a.t.sql", "both one file and numbered chunks"),
        ("[`a`.`t`]\nrows = 1", "a.t.00001.sql", "has 2 rows, and 1"),
    ] {
        assert_refused_at_once(&build_mydumper_tar(metadata, &[(name, ONE_ROW)]), reason);
    }
}

#[test]
fn a_file_from_before_the_run_is_refused_unless_the_times_are_those_of_a_copy() {
    let metadata = "Started dump at: 1970-01-01 02:00:00\nFinished dump at: 1970-01-01 02:01:00\n";
    let is_accepted = |(rows_time, metadata_time)| {
        let mut tar = tar::Builder::new(Vec::new());
        for (name, text, time) in [
            ("a.t.sql", ONE_ROW, rows_time),
            ("metadata", metadata, metadata_time),
        ] {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mtime(time);
            tar.append_data(&mut header, name, text.as_bytes()).unwrap();
        }
        read_tar(&tar.into_inner().unwrap()).all(|it| it.is_ok())
    };
    assert_eq!(
        [(3600, 3660), (3590, 3660), (4000, 5000)].map(is_accepted),
        [true, false, true]
    );
}

#[test]
fn an_empty_chunk_requires_a_row_count() {
    let chunk = [("a.t.00001.sql", "")];
    assert_refused_at_once(&build_mydumper_tar("", &chunk), "has no rows");
    let counted = build_mydumper_tar("[`a`.`t`]\nrows = 1", &chunk);
    assert_eq!(list_changes(read_tar(&counted)).len(), 2);

    let empty_table = build_mydumper_tar("", &[("a.u.sql", "")]);
    let inventory = DumpInventory::scan(read_tar(&empty_table)).unwrap();
    assert!(inventory.archive.unwrap().notes[1].ends_with("a.u.sql."));
}

#[test]
fn a_lost_definition_is_noticed() {
    assert_refused_at_once(
        &build_mydumper_tar("[`a`.`u`]\nrows = 0", &[]),
        "no file defines a.u",
    );

    let view = [
        ("a.v-schema.sql", "CREATE TABLE `v`(\n`i` int\n);\n"),
        ("a.v-schema-view.sql", "CREATE VIEW v AS SELECT 1 i;\n"),
    ];
    assert_refused_at_once(&build_mydumper_tar("", &view[..1]), "of a.v is missing");
    assert_eq!(
        list_changes(read_tar(&build_mydumper_tar("", &view))).len(),
        4
    );
}

#[test]
fn the_name_of_a_table_may_end_like_that_of_a_definition() {
    let files = [
        (
            "a.x-schema-schema.sql",
            "CREATE TABLE `x-schema` (i INT);\n",
        ),
        ("a.x-schema.sql", "INSERT INTO `x-schema` VALUES (1);\n"),
    ];
    assert_eq!(
        list_changes(read_tar(&build_mydumper_tar("", &files)))[3],
        "a: INSERT INTO `x-schema` VALUES (1)"
    );
}
