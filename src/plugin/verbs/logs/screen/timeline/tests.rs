use std::sync::Arc;

use jiff::Timestamp;
use jiff::tz::Offset;

use diagnose::MissingFacts;
use model::cluster::snapshot::Snapshot;
use model::containers::logs::times::LineClock;
use model::containers::logs::{LogKind, LogLine, LogSource};
use model::fact::Fact;
use model::kubernetes::{ContainerTermination, Event};
use model::testing::{healthy_galera, noon, operator_managed_replication};
use plan::inspect::logs::TimelineBuilder;

use super::Timeline;
use crate::output::CommandOutput as _;
use crate::output::styled::StyledText;
use crate::tests::schema::assert_matches_schema;

fn lines_of(pod: &str, kind: LogKind, text: &str) -> Vec<LogLine> {
    let source = Arc::new(LogSource {
        namespace: "shop".to_owned(),
        pod: pod.to_owned(),
        container: "mariadb".to_owned(),
        is_server: kind != LogKind::Operator,
        kind,
    });
    let mut clock = LineClock::new(kind.is_file().then_some(Offset::UTC));
    let dated = clock.date_lines(text.lines().map(str::to_owned).collect(), noon());
    let to_line = |(at, text)| LogLine {
        at,
        source: Arc::clone(&source),
        text,
    };
    dated.into_iter().map(to_line).collect()
}

/// The lines of files in a folder of `tests/fixtures/logs`.
macro_rules! recorded_lines {
    ($folder:literal: $($file:literal),+) => {
        [$(recorded_file($file, include_str!(concat!("../../../../../../tests/fixtures/logs/", $folder, "/", $file)))),+].concat()
    };
}

fn recorded_file(name: &str, text: &str) -> Vec<LogLine> {
    match name.split_once('.').unwrap() {
        (pod, "err") => lines_of(pod, LogKind::ErrorFile, text),
        (pod, _) => lines_of(pod, LogKind::Container, text),
    }
}

fn screen(snapshot: &Snapshot, mut lines: Vec<LogLine>) -> String {
    lines.sort_by_key(|line| line.at);
    let mut builder = TimelineBuilder::new(snapshot);
    lines.iter().for_each(|line| builder.add_line(line));
    let incidents = builder.finish(&[], Some(at("00:00:00")));

    let timeline = Timeline::new(snapshot, &incidents, &MissingFacts::default());
    let format = crate::flags::global::OutputFormat::Json;
    let json = crate::output::structured::serialize_document(format, Timeline::KIND, &timeline);
    assert_matches_schema(&json.unwrap());

    let mut out = StyledText::new(None);
    timeline.render(false, &mut out);
    out.to_terminal_string(false)
}

fn at(time: &str) -> Timestamp {
    format!("2026-12-26T{time}Z").parse().unwrap()
}

fn event(time: &str, object: &str, reason: &str, message: &str) -> Event {
    Event {
        involved_uid: None,
        involved_object: object.to_owned(),
        reason: reason.to_owned(),
        message: message.to_owned(),
        count: 1,
        last_seen_at: Some(at(time)),
    }
}

#[test]
fn transfers_views_and_a_crash_are_reported_once() {
    let lines =
        recorded_lines!("restarts": "db-0.log", "db-1.previous.log", "db-1.log", "db-2.log");

    insta::assert_snapshot!(screen(&healthy_galera(), lines));
}

#[test]
fn failed_starts_have_their_cause() {
    let mut lines = recorded_lines!("outage": "db-0.previous.log", "db-2.previous.log");
    lines.extend(recorded_lines!("outage": "db-0.log", "db-1.log", "db-2.log"));

    insta::assert_snapshot!(screen(&healthy_galera(), lines));
}

#[test]
fn a_switchover_is_one_line_from_an_event_and_the_operators_log() {
    let mut snapshot = operator_managed_replication();
    let switched = "Primary switched from index '0' to index '1'";
    snapshot.objects.events = Fact::Known(vec![
        event("23:12:59", "MariaDB/db", "PrimaryLock", "Unlocking primary"),
        event("23:12:59", "MariaDB/db", "PrimarySwitched", switched),
    ]);
    let logged = "2026-12-26T23:12:59.9Z info switchover: Primary switched new-primary=1 primary=0";
    let mut lines = recorded_lines!("switchover": "db-0.err", "db-1.err");
    lines.extend(lines_of("operator", LogKind::Operator, logged));

    insta::assert_snapshot!(screen(&snapshot, lines));
}

#[test]
fn kills_and_evictions_are_named() {
    let mut snapshot = healthy_galera();
    let pod = snapshot
        .members
        .values_mut()
        .next()
        .unwrap()
        .pod
        .as_mut()
        .unwrap();
    pod.containers[0].last_termination = Some(ContainerTermination {
        exit_code: 137,
        signal: None,
        reason: "OOMKilled".to_owned(),
        started_at: None,
        finished_at: Some(at("01:00:00")),
    });
    let killed = "Container mariadb failed liveness probe, will be restarted";
    snapshot.objects.events = Fact::Known(vec![
        event(
            "02:00:00",
            "Pod/db-1",
            "Unhealthy",
            "Readiness probe failed: no",
        ),
        event(
            "02:00:00",
            "Pod/db-1",
            "Unhealthy",
            "Liveness probe failed: error 1040\nmore",
        ),
        event("02:00:00", "Pod/db-1", "Killing", killed),
        event(
            "03:00:00",
            "Pod/db-2",
            "Evicted",
            "The node was low on resource: memory.",
        ),
        event(
            "03:00:01",
            "Pod/db-2",
            "Killing",
            "Stopping container agent",
        ),
        event(
            "03:00:01",
            "Pod/db-2",
            "Killing",
            "Stopping container mariadb",
        ),
    ]);

    insta::assert_snapshot!(screen(&snapshot, Vec::new()));
}

#[test]
fn a_crash_loop_of_a_night_is_two_lines() {
    let failed_start = |minute: u32| {
        let time = format!("2026-12-26 {:2}:{:02}:00", minute / 60, minute % 60);
        format!(
            "{time} 0 [Note] Starting MariaDB 11.8.9-MariaDB as process 1\n\
             {time} 0 [ERROR] WSREP: failed to reach primary view\n{time} 0 [ERROR] Aborting\n"
        )
    };
    let log: String = (0..100).map(|run| failed_start(run * 5)).collect();
    let lines = ["db-0", "db-1", "db-2"].map(|pod| lines_of(pod, LogKind::ErrorFile, &log));

    insta::assert_snapshot!(screen(&healthy_galera(), lines.concat()));
}

#[test]
fn long_names_are_shortened_and_a_foreign_folder_is_no_incident() {
    let log = "2026-12-26 3:00:00 7 [ERROR] Invalid (old?) table or database name 'lost+found'\n\
               2026-12-26 3:01:00 5 [Note] Slave I/O thread: connected to master \
               'copier@webshop-mariadb-primary-0.db:3306',replication starts at GTID position ''\n";
    let log = log.replace(" 3:", "  3:");
    let pods = ["webshop-mariadb-secondary-0", "webshop-mariadb-replica-0"];
    let lines = pods.map(|pod| lines_of(pod, LogKind::ErrorFile, &log));

    insta::assert_snapshot!(screen(&healthy_galera(), lines.concat()));
}

#[test]
fn members_with_equal_names_are_counted() {
    let log = include_str!("../../../../../../tests/fixtures/logs/restarts/db-0.log");
    let log = log.replace(", db-1", ", db-0").replace(", db-2", ", db-0");

    let screen = screen(
        &healthy_galera(),
        lines_of("db-0", LogKind::Container, &log),
    );
    assert!(screen.contains("primary component of 3"), "{screen}");
}
