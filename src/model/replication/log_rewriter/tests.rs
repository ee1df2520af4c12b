use crate::replication::log_event::encode_event;

use super::*;

const STANDALONE_DDL: u8 = 0x21;

fn event(kind: u8, body: &[u8]) -> Vec<u8> {
    let mut header = [0; EVENT_HEADER_LENGTH];
    (header[4], header[5]) = (kind, 1);
    encode_event(header, body, false)
}

fn gtid(sequence: u64, flags: u8) -> Vec<u8> {
    event(
        162,
        &[&sequence.to_le_bytes()[..], &[0; 4], &[flags]].concat(),
    )
}

fn statement(text: &str) -> Vec<u8> {
    encode_statement(text, false)
}

fn transaction(sequence: u64, events: &[Vec<u8>]) -> Vec<u8> {
    [gtid(sequence, 0), events.concat(), event(16, &[0; 8])].concat()
}

fn table_map(id: u8, database: &str) -> Vec<u8> {
    let start = [id, 0, 0, 0, 0, 0, 0, 0, database.len() as u8];
    event(19, &[&start, database.as_bytes()].concat())
}

fn rows(id: u8, size: usize, is_last: bool) -> Vec<u8> {
    event(
        23,
        &[&[id, 0, 0, 0, 0, 0, is_last.into()], &vec![0; size][..]].concat(),
    )
}

fn rewriter() -> LogRewriter {
    let position = LogPosition {
        file: "b.1".to_owned(),
        offset: 1000,
        gtids: "0-1-1".parse().unwrap(),
    };
    let mut rewriter = LogRewriter::new(position, vec!["test".to_owned()]);
    rewriter.open_file("b.1", &head()).unwrap();
    rewriter
}

fn head() -> Vec<u8> {
    [&BINLOG_MAGIC[..], &event(15, &[0; 10])].concat()
}

/// A word for each event after the head.
fn outline(part: &LogPart) -> String {
    let log = &part.bytes[..];
    let (mut rest, mut words) = (log.strip_prefix(&head()[..]).unwrap_or(log), Vec::new());
    while let Some(bytes) = first_event(rest).unwrap() {
        rest = &rest[bytes.len()..];
        let event = LogEvent::new(bytes, false).unwrap();
        words.push(match event.kind() {
            EventKind::Statement => {
                let text = String::from_utf8(event.statement().unwrap().text.into_owned()).unwrap();
                let word = if text.contains(".applied") {
                    "position"
                } else {
                    &text
                };
                word.split(' ').next().unwrap().to_owned()
            }
            EventKind::Rows if event.ends_statement() => "Rows!".to_owned(),
            kind => format!("{kind:?}"),
        });
    }
    words.join(" ")
}

#[test]
fn transactions_commit_with_their_position_and_definitions_stand_alone() {
    let log = [
        transaction(2, &[statement("INSERT t VALUES (1)")]),
        transaction(3, &[statement("DELETE FROM t")]),
        [gtid(4, STANDALONE_DDL), statement("TRUNCATE t")].concat(),
        transaction(5, &[statement("INSERT t VALUES (2)")]),
        [
            gtid(6, 0),
            statement("REPLACE m VALUES (1)"),
            statement("ROLLBACK"),
        ]
        .concat(),
    ]
    .concat();
    let mut rewriter = rewriter();
    assert_eq!(
        outline(&rewriter.rewrite(&log).unwrap()),
        "BEGIN INSERT DELETE position COMMIT TRUNCATE position \
         BEGIN INSERT position COMMIT BEGIN REPLACE ROLLBACK position COMMIT position"
    );
    assert_eq!(rewriter.position.offset, 1000 + log.len() as u64);
    assert_eq!(rewriter.position.gtids.to_string(), "0-1-6");
    assert!(rewriter.other_changes.has_definitions && !rewriter.other_changes.has_accounts);
}

#[test]
fn no_part_of_a_transaction_is_applied_wherever_the_log_is_cut() {
    let log = transaction(
        2,
        &[statement("INSERT t VALUES (1)"), statement("DELETE FROM t")],
    );
    for length in 0..log.len() {
        let mut rewriter = rewriter();
        assert!(rewriter.rewrite(&log[..length]).unwrap().bytes.is_empty());
        assert_eq!(rewriter.next_offset(), 1000 + length as u64);
        let rest = rewriter.rewrite(&log[length..]).unwrap();
        assert_eq!(outline(&rest), "BEGIN INSERT DELETE position COMMIT");

        // After a crash, the server continues in a new file.
        rewriter.rewrite(&log[..length]).unwrap();
        rewriter.open_file("b.2", &head()).unwrap();
        let next = rewriter.rewrite(&transaction(3, &[statement("REPLACE t VALUES (1)")]));
        assert_eq!(outline(&next.unwrap()), "BEGIN REPLACE position COMMIT");
    }
}

#[test]
fn accounts_and_other_databases_of_the_target_stay_as_they_are() {
    for text in [
        "ALTER USER root@'%' IDENTIFIED BY 'x'",
        "/* by a tool */ GRANT ALL ON shop.* TO app",
        "SET PASSWORD FOR 'root'@'%'='*AB'",
        "RENAME USER a TO b",
        "REVOKE ALL PRIVILEGES, GRANT OPTION FROM app",
        "FLUSH PRIVILEGES",
        "DELETE FROM mysql.global_priv WHERE User = ''",
        "CREATE TABLE test.t (n INT)",
    ] {
        let mut rewriter = rewriter();
        let log = rewriter.rewrite(&[gtid(2, STANDALONE_DDL), statement(text)].concat());
        assert!(
            outline(&log.unwrap()).split(' ').all(|it| it == "position"),
            "{text}"
        );
        assert!(rewriter.other_changes.has_accounts, "{text}");
    }

    let events = [
        table_map(1, "shop"),
        table_map(2, "mysql"),
        rows(1, 9, false),
        rows(2, 9, true),
    ];
    let log = rewriter().rewrite(&transaction(2, &events)).unwrap();
    assert_eq!(outline(&log), "BEGIN TableMap Rows! position COMMIT");
}

#[test]
fn a_large_statement_is_split_within_its_transaction() {
    let half = || rows(1, MAX_STATEMENT_BYTES / 2, false);
    let events = [table_map(1, "shop"), half(), half(), rows(1, 9, true)];
    let log = rewriter().rewrite(&transaction(2, &events)).unwrap();
    assert_eq!(
        outline(&log),
        "BEGIN TableMap Rows Rows! TableMap Rows! position COMMIT"
    );
}

#[test]
fn what_cannot_be_replayed_exactly_ends_the_catch_up() {
    let rewrite = |log: Vec<u8>| rewriter().rewrite(&log).map(drop);
    assert_eq!(rewrite(gtid(2, 0x40)), Err(UnusableLog::Xa));
    assert_eq!(rewrite(event(26, &[])), Err(UnusableLog::Incident));
}

#[test]
fn rows_that_a_statement_has_changed_are_unproven() {
    let unproven = |log: Vec<u8>| {
        let mut rewriter = rewriter();
        rewriter.rewrite(&log).unwrap();
        rewriter.unproven
    };
    let definition = |text| [gtid(2, STANDALONE_DDL), statement(text)].concat();
    let alter = || definition("ALTER TABLE shop.t ADD n INT DEFAULT (RAND())");

    assert_eq!(
        unproven(alter()).altered_tables,
        ["shop.t".to_owned()].into()
    );
    assert!(!unproven(alter()).is_anywhere);
    for log in [
        transaction(2, &[statement("INSERT t VALUES (@d)")]),
        definition("CREATE TABLE u SELECT @d"),
        [alter(), definition("RENAME TABLE t TO u")].concat(),
    ] {
        assert!(unproven(log).is_anywhere);
    }
    for log in [
        transaction(2, &[statement("SAVEPOINT `a`")]),
        definition("TRUNCATE TABLE t"),
        definition("CREATE VIEW v AS SELECT 1"),
        definition("RENAME TABLE t TO u"),
    ] {
        assert_eq!(unproven(log), UnprovenRows::default());
    }
}

#[test]
fn a_large_transaction_is_passed_on_in_parts_and_commits_once() {
    let large = [table_map(1, "shop"), rows(1, MAX_HELD_BYTES, true)].concat();
    let beginning = [
        transaction(2, &[statement("DO 1")]),
        gtid(3, 0),
        large.clone(),
    ]
    .concat();
    let begun = || {
        let mut rewriter = rewriter();
        let part = rewriter.rewrite(&beginning).unwrap();
        assert_eq!(
            outline(&part),
            "BEGIN DO position COMMIT BEGIN TableMap Rows!"
        );
        assert!(part.is_continued && part.bytes.starts_with(&head()));
        rewriter
    };

    let last = begun()
        .rewrite(&[large, event(16, &[0; 8])].concat())
        .unwrap();
    assert_eq!(outline(&last), "TableMap Rows! position COMMIT");
    assert!(!last.is_continued && !last.bytes.starts_with(&head()));

    let mut crashed = begun();
    crashed.open_file("b.2", &head()).unwrap();
    let next = crashed
        .rewrite(&transaction(3, &[statement("DO 2")]))
        .unwrap();
    assert_eq!(outline(&next), "BEGIN DO position COMMIT");
    assert!(next.bytes.starts_with(&head()));
}
