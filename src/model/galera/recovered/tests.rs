use super::*;
use crate::testing::fixture;

const RECOVERED_POSITION_LINE: &str = "2026-11-20 16:07:27 0 [Note] WSREP: Recovered position: 72b28e72-e4fc-11f1-865b-c6b6a0870b7b:2113\n";
const FAILED_START_LINES: &str = "2026-11-20 16:07:30 0 [Note] WSREP: Shifting CLOSED -> OPEN (TO: 0)\n\
    2026-11-20 16:08:01 0 [ERROR] WSREP: failed to open gcomm backend connection: 110: failed to reach primary view\n";

#[test]
fn a_failed_start_leaves_the_position_it_recovered() {
    let position = recovered_position_if_still_valid(&format!(
        "{RECOVERED_POSITION_LINE}{FAILED_START_LINES}"
    ))
    .unwrap();
    assert_eq!(
        position.to_string(),
        "72b28e72-e4fc-11f1-865b-c6b6a0870b7b:2113"
    );
    assert!(recovered_position_if_still_valid(RECOVERED_POSITION_LINE).is_some());
}

#[test]
fn a_member_ahead_of_the_group_logs_that_before_it_exits() {
    let ahead = fixture!("galera-10.11/joiner-ahead-of-group-errlog.txt");
    let ahead_of_group = Some(LastStartOutcome::AheadOfGroup {
        own_seqno: 999_999,
        group_seqno: 6376,
    });
    assert_eq!(parse_last_start(ahead), ahead_of_group);

    // It was in the group before that, so the position from which it started is outdated.
    assert_eq!(
        parse_last_start(&format!(
            "{RECOVERED_POSITION_LINE}WSREP: Shifting OPEN -> PRIMARY (TO: 6376)\n{ahead}{FAILED_START_LINES}"
        )),
        ahead_of_group
    );

    assert!(matches!(
        parse_last_start(&format!("{RECOVERED_POSITION_LINE}{FAILED_START_LINES}")),
        Some(LastStartOutcome::NoWriteSetsApplied(_))
    ));

    let log_starting_from = |position: &str| {
        format!(
            "[Note] WSREP: Loading provider /usr/lib/libgalera_smm.so initial position: {position}\n{FAILED_START_LINES}"
        )
    };
    let given = parse_last_start(&log_starting_from(
        "72b28e72-e4fc-11f1-865b-c6b6a0870b7b:2113",
    ));
    assert!(
        matches!(given, Some(LastStartOutcome::NoWriteSetsApplied(at)) if at.seqno == Some(2113))
    );
    assert_eq!(
        parse_last_start(&log_starting_from(
            "00000000-0000-0000-0000-000000000000:-1"
        )),
        None
    );

    for log in [
        "",
        "Reversing history: many -> 4, or so\n",
        "Reversing history: 5\n",
    ] {
        assert_eq!(parse_last_start(log), None, "{log}");
    }
}

#[test]
fn what_a_helper_printed_is_a_position_or_one_reason() {
    let found = parse_helper_output(&format!(
        "{RECOVERED_POSITION_LINE}kubectl-mariadb: exit 0\n"
    ));
    assert_eq!(
        (
            found.recovered_by,
            found.position.as_result().unwrap().seqno
        ),
        (RecoveredBy::HelperPod, Some(2113))
    );

    for (log, why) in [
        (
            "kubectl-mariadb: refused: .sst shows that a state transfer was interrupted\n",
            "recovery was refused: .sst shows",
        ),
        (
            "[Note] WSREP: disabled, skipping position recovery\n",
            "the server's own options switch Galera off",
        ),
        (
            "[ERROR] InnoDB: Unable to lock ./ibdata1 error: 11\n[ERROR] Aborting\n",
            "another server uses",
        ),
        (
            "[ERROR] mariadbd: Can't lock aria control file '/var/lib/mysql/aria_log_control'\n",
            "another server uses",
        ),
        (
            fixture!("galera-10.11/recover-while-running.log"),
            "another server uses",
        ),
        (
            "[ERROR] unknown variable 'a=b'\n[ERROR] Aborting\nkubectl-mariadb: exit 1\n",
            "recovery failed: unknown variable 'a=b'",
        ),
        ("", "the server's log contains no recovered position"),
    ] {
        let position = parse_helper_output(log).position;
        assert!(
            position
                .as_result()
                .unwrap_err()
                .to_string()
                .starts_with(why),
            "{log}: {position:?}"
        );
    }
}

#[test]
fn a_server_that_continued_may_have_applied_more() {
    for sign in [
        "2026-11-20 16:07:30 2 [Note] WSREP: Shifting OPEN -> PRIMARY (TO: 2117)\n",
        "2026-11-20 16:07:31 0 [Note] mariadbd: ready for connections.\n",
    ] {
        assert_eq!(
            recovered_position_if_still_valid(&format!(
                "{RECOVERED_POSITION_LINE}{sign}{FAILED_START_LINES}"
            )),
            None,
            "{sign}"
        );
        // A later start that failed recovered the position again.
        assert!(
            recovered_position_if_still_valid(&format!(
                "{RECOVERED_POSITION_LINE}{sign}{RECOVERED_POSITION_LINE}{FAILED_START_LINES}"
            ))
            .is_some(),
            "{sign}"
        );
    }

    assert_eq!(recovered_position_if_still_valid(FAILED_START_LINES), None);
    assert_eq!(
        recovered_position_if_still_valid("WSREP: Recovered position: nonsense\n"),
        None
    );
}
