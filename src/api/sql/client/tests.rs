use super::*;

#[test]
fn the_password_is_in_no_debug_text_and_the_script_ends_once() {
    let login = SqlLogin {
        setup: None,
        memory_limit: None,
        keeps_server_defaults: true,
        user: Some("eve".into()),
        password: Some("hush'\n".into()),
        database: Some("a b".into()),
    };
    assert!(!format!("{login:?}").contains("hush"));
    let text = client_script(&login, SessionKind::Brief);
    assert!(
        text.contains("\ngiven_user='eve'\ngiven='hush'\\''\n'\ndatabase='a b'\n"),
        "{text}"
    );
    assert_eq!(text.lines().filter(|line| *line == "--go").count(), 1);
    assert!(!text.lines().any(|line| line.starts_with('#')));
}

#[test]
fn the_result_of_the_programs_own_query_is_read() {
    let row = [
        "3",
        "1",
        "0",
        "ANSI_QUOTES",
        "shop",
        "41",
        "11.8.6-MariaDB",
        "1",
    ]
    .map(|text| Some(text.to_owned()));
    let outcome = parse_status_row(&row).unwrap();
    assert_eq!(
        (
            outcome.rows_affected,
            outcome.warnings.len(),
            outcome.error.is_some()
        ),
        (Some(3), 1, false)
    );
    assert!(
        outcome.session_status.quoting.ansi_quotes && outcome.session_status.is_server_read_only
    );
    assert_eq!(
        (
            outcome.session_status.connection_id,
            outcome.session_status.database.as_deref()
        ),
        (41, Some("shop"))
    );
    let failed = ["-1", "1", "1", "", "shop", "41", "11.8.6-MariaDB", "OFF"]
        .map(|text| Some(text.to_owned()));
    let outcome = parse_status_row(&failed).unwrap();
    assert_eq!(
        (
            outcome.rows_affected,
            outcome.error.is_some(),
            outcome.session_status.is_server_read_only
        ),
        (None, true, false)
    );
}

#[test]
fn an_incomplete_result_is_no_success() {
    let whole =
        ["0", "0", "0", "", "shop", "41", "11.8.6-MariaDB", "0"].map(|text| Some(text.to_owned()));
    for missing_column in [0, 1, 2, 3, 5, 6, 7] {
        let mut row = whole.clone();
        row[missing_column] = None;
        assert!(
            parse_status_row(&row).is_err(),
            "without column {missing_column}"
        );
        assert!(
            parse_status_row(&whole[..missing_column]).is_err(),
            "truncated before column {missing_column}"
        );
    }
    let mut without_database = whole;
    without_database[4] = None;
    assert_eq!(
        parse_status_row(&without_database)
            .unwrap()
            .session_status
            .database,
        None
    );
}

#[test]
fn the_last_error_is_reported_and_earlier_ones_become_warnings() {
    let row =
        ["-1", "2", "2", "", "shop", "41", "11.8.6-MariaDB", "0"].map(|text| Some(text.to_owned()));
    let mut outcome = parse_status_row(&row).unwrap();
    outcome.warnings.clear();
    let line = |level: &str, code| SqlDiagnostic {
        level: level.into(),
        code,
        message: "x".into(),
    };
    for warning in [line("Warning", 1), line("Error", 2), line("Error", 3)] {
        record_diagnostic(&mut outcome, warning);
    }
    assert_eq!(outcome.error, Some(line("Error", 3)));
    assert_eq!(outcome.warnings, [line("Warning", 1), line("Error", 2)]);
}
