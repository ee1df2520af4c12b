use jiff::tz::Offset;

use super::files::LogFileSettings;
use super::operator::line_about_cluster;
use super::times::{LineClock, parse_utc_offset, written_time};
use super::*;
use crate::names::Target;

fn at(time: &str) -> Timestamp {
    format!("2026-12-26T{time}Z").parse().unwrap()
}

fn owned(lines: &[&str]) -> Vec<String> {
    lines.iter().map(|line| (*line).to_owned()).collect()
}

#[test]
fn the_times_of_all_writers_are_read() {
    for line in [
        "2026-12-26  3:04:26 0 [Note] WSREP: Start replication",
        "2026-12-26 03:04:26+00:00 [Note] [Entrypoint]: Initializing database files",
        "261226  3:04:26 [ERROR] mariadbd got signal 11 ;",
        "[00] 2026-12-26 03:04:26 uses posix_fadvise().",
        "WSREP_SST: [INFO] Evaluating a | b; RC=( 0 ) (20261226 03:04:26.154)",
        "# Time: 261226  3:04:26",
    ] {
        let time = written_time(line).map(|time| time.to_string());
        assert_eq!(time.as_deref(), Some("2026-12-26T03:04:26"), "{line}");
    }
    for line in [
        "",
        "View:",
        "2026-13-26 03:04:26 x",
        "éééé 03:04:26",
        "261226 é",
    ] {
        assert_eq!(written_time(line), None, "{line}");
    }
}

#[test]
fn lines_without_a_time_stay_with_their_message() {
    let mut clock = LineClock::new(parse_utc_offset("-0330"));
    let lines = [
        "cut",
        "2026-12-26  3:00:00 0 [Note] a",
        "b",
        "2026-12-26  3:00:07 0 [Note] c",
    ];

    let dated = clock.date_lines(owned(&lines), Timestamp::MAX);

    let times: Vec<Timestamp> = dated.iter().map(|(time, _)| *time).collect();
    assert_eq!(
        times,
        ["06:30:00", "06:30:00", "06:30:00", "06:30:07"].map(at)
    );
    assert_eq!(dated[1].1, lines[1]);
}

#[test]
fn a_reopened_log_repeats_no_line_and_loses_none() {
    let mut position = LogPosition::default();
    let mut read = |times: &[&str]| {
        position.reopen();
        Vec::from_iter(times.iter().map(|time| position.advance(at(time))))
    };

    assert_eq!(read(&["01:00:00", "02:00:00", "02:00:00"]), [true; 3]);
    assert_eq!(
        read(&["01:00:00", "02:00:00", "02:00:00", "02:00:00", "01:59:59"]),
        [false, false, false, true, true]
    );
    assert_eq!(read(&["03:00:00"]), [true]);
}

#[test]
fn log_files_are_where_the_server_puts_them() {
    let cases: [(&[&str], &[&str]); 7] = [
        (&[], &[]),
        (&["--log_error=/logs/error.log"], &["/logs/error.log"]),
        (&["--log-error=x", "--datadir=/data.d/"], &["/data.d/x.err"]),
        (&["--log-error=x", "--skip-log-error"], &[]),
        (&["--log-error"], &["/var/lib/mysql/db-0.err"]),
        (
            &["--pid-file=/run/m.pid", "--log-error"],
            &["/run/m.err", "/var/lib/mysql/db-0.err"],
        ),
        (
            &["--log_error=err.log", "--log-basename=db"],
            &["/var/lib/mysql/db.err"],
        ),
    ];
    for (options, paths) in cases {
        let settings = LogFileSettings::parse(&owned(&[&["host=db-0"], options].concat()));
        assert_eq!(settings.paths(LogKind::ErrorFile), paths, "{options:?}");
    }

    let settings = LogFileSettings::parse(&owned(&["host=db-0", "zone=+0100"]));
    assert_eq!(
        settings.paths(LogKind::Slow),
        ["/var/lib/mysql/db-0-slow.log"]
    );
    assert_eq!(settings.paths(LogKind::Sst), [""; 0]);
    assert_eq!(settings.utc_offset, Offset::constant(1));
}

#[test]
fn only_the_operators_lines_about_the_cluster_are_kept() {
    let line = r#"{"level":"info","ts":1798321469.1,"logger":"galera","msg":"Primary switched","controller":"mariadb","MariaDB":{"name":"db","namespace":"shop"},"namespace":"shop","name":"db","reconcileID":"6e4d","from-index":0,"to-index":1}"#;
    let about = |namespace: &str, name: &str| {
        let (namespace, name) = (namespace.to_owned(), name.to_owned());
        line_about_cluster(line, &Target { namespace, name })
    };

    let expected = "info galera: Primary switched from-index=0 to-index=1";
    assert_eq!(about("shop", "db").as_deref(), Some(expected));
    assert_eq!(about("sho", "db"), None);
    assert_eq!(about("shop", "d"), None);
}
