use model::option_file::OptionFile;
use model::testing::{healthy_galera, operator_managed_galera};

use super::*;

/// A server on which `SET GLOBAL` has set one variable.
fn server([name, data_type, default, value]: [&str; 4], option: &str) -> ServerSettings {
    let variable = Variable {
        value: value.to_owned(),
        default: default.to_owned(),
        data_type: data_type.to_owned(),
        is_set_by_sql: true,
        ..Variable::default()
    };
    let mut settings = ServerSettings::default();
    settings.variables.insert(name.to_owned(), variable);
    settings.add_option(option);
    settings
}

fn options(changes: Vec<SettingChange>) -> Vec<String> {
    changes.into_iter().filter_map(|it| it.option).collect()
}

#[test]
fn a_set_global_is_lost_until_an_option_has_its_value_in_any_spelling() {
    for (variable, option) in [
        (
            ["max_allowed_packet", "INT", "1", "67108864"],
            "--max-allowed-packet=64m",
        ),
        (
            ["slow_query_log", "BOOLEAN", "OFF", "ON"],
            "--loose-log-slow-query",
        ),
        (
            ["local_infile", "BOOLEAN", "ON", "OFF"],
            "--skip-local-infile",
        ),
        (
            ["long_query_time", "DOUBLE", "10", "0.500000"],
            "--long_query_time=0.5",
        ),
        (
            ["binlog_expire_logs_seconds", "INT", "0", "86400"],
            "--expire_logs_days=1",
        ),
        (
            ["time_zone", "VARCHAR", "SYSTEM", "+01:00"],
            "--default-time-zone=+01:00",
        ),
        (
            ["sql_mode", "SET", "", "ANSI_QUOTES,ANSI"],
            "--sql-mode=ansi",
        ),
        (
            ["optimizer_switch", "FLAGSET", "a=on,b=on", "a=on,b=off"],
            "--optimizer-switch=b=off",
        ),
    ] {
        let printed = options(lost_settings(&server(variable, ""), &healthy_galera()));
        for option in [option, &format!("--{}", printed[0])] {
            assert_eq!(
                lost_settings(&server(variable, option), &healthy_galera()),
                []
            );
        }
    }
}

#[test]
fn roles_restored_defaults_and_the_init_file_raise_no_alarm() {
    for variable in [
        ["read_only", "BOOLEAN", "OFF", "ON"],
        ["sync_binlog", "INT", "0", "1"],
        ["wsrep_mode", "SET", "", ""],
        ["wait_timeout", "INT", "28800", "60"],
    ] {
        let mut settings = server(variable, "");
        settings.names_in_init_file.push("wait_timeout".to_owned());
        assert_eq!(lost_settings(&settings, &operator_managed_galera()), []);
    }
}

#[test]
fn free_text_is_not_shown() {
    let settings = server(
        ["init_connect", "VARCHAR", "", "hunter2"],
        "--init-connect=hunter1",
    );
    let lost = lost_settings(&settings, &healthy_galera());
    assert_eq!(lost.len(), 1);
    assert!(!format!("{lost:?} {settings:?}").contains("hunter"));
}

fn values<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
    pairs
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into()
}

#[test]
fn the_options_that_keep_the_present_values_work_on_both_versions() {
    let settings = server(["character_set_server", "ENUM", "latin1", "latin1"], "");
    let next = values([
        ("character_set_server", "utf8mb4"),
        ("character_set_collations", "utf8mb4=utf8mb4_uca1400_ai_ci"),
        ("innodb_snapshot_isolation", "ON"),
    ]);
    assert_eq!(
        options(noticeable_changes(&settings, &next)),
        [
            "character_set_server=latin1",
            "loose_character_set_collations=",
            "loose_innodb_snapshot_isolation=OFF"
        ]
    );
}

#[test]
fn old_mode_is_named_only_when_utf8_changes_its_meaning() {
    const FLAG: &str = "UTF8_IS_UTF8MB3";
    let of_11_8 = server(["old_mode", "SET", FLAG, FLAG], "");
    let printed = options(noticeable_changes(&of_11_8, &values([("old_mode", "")])));
    assert_eq!(printed, [format!("old_mode={FLAG}")]);

    let of_10_5 = server(["old_mode", "SET", "", ""], "");
    let of_10_6 = values([("old_mode", FLAG)]);
    assert_eq!(noticeable_changes(&of_10_5, &of_10_6), []);
}

#[test]
fn only_the_changed_flags_are_printed() {
    let variable = [
        "optimizer_switch",
        "FLAGSET",
        "a=on,b=on,c=on",
        "a=on,b=off,c=on",
    ];
    for (option, line) in [
        ("", "optimizer_switch=b=off"),
        ("--optimizer-switch=c=off", "optimizer_switch=b=off,c=on"),
    ] {
        assert_eq!(
            options(lost_settings(&server(variable, option), &healthy_galera())),
            [line]
        );
    }
}

#[test]
fn the_capacity_is_not_the_users_while_pages_are_written_for_a_restart() {
    let mut settings = server(["innodb_io_capacity", "INT", "200", "2000"], "");
    assert_eq!(lost_settings(&settings, &healthy_galera()).len(), 1);
    settings.variables.extend(
        server(
            ["innodb_max_dirty_pages_pct", "DOUBLE", "90", "0.000000"],
            "",
        )
        .variables,
    );
    assert_eq!(lost_settings(&settings, &healthy_galera()), []);
}

#[test]
fn a_line_that_only_the_present_series_reads_has_to_be_moved() {
    let mut settings = server(["version", "VARCHAR", "", "10.11.19-MariaDB"], "");
    let log_bin = Variable {
        value: "ON".to_owned(),
        ..Variable::default()
    };
    settings.variables.insert("log_bin".to_owned(), log_bin);
    for (text, is_kept_by_option) in [
        ("[mariadb]\nlog-bin\n[mariadb-10.11]\n", true),
        ("[mariadb-10.11]\nlog-bin\n", false),
    ] {
        let file = OptionFile {
            text: text.to_owned(),
            ..OptionFile::default()
        };
        settings.files = [("my.cnf".to_owned(), file)].into();
        let (of_log, _) = other_changes(&settings, &values([("log_bin", "OFF")]));
        assert_eq!(of_log[0].option.is_some(), is_kept_by_option);
        assert!(of_log[0].headline().starts_with("log_bin from ON to OFF"));
    }
}

#[test]
fn the_general_log_of_a_watch_is_no_choice_of_the_user() {
    for (file, lost_count) in [(WATCH_LOG_FILE, 0), ("db-0.log", 2)] {
        let mut settings = server(["general_log", "BOOLEAN", "OFF", "ON"], "");
        settings
            .variables
            .extend(server(["general_log_file", "VARCHAR", "", file], "").variables);
        assert_eq!(
            lost_settings(&settings, &healthy_galera()).len(),
            lost_count
        );
    }
}
