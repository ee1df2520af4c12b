use crate::decide::rules::kubernetes as rule;
use crate::decide::verdict::State;
use crate::model::fact::Obstacle;
use crate::model::kubernetes::VolumeSource;
use crate::model::snapshot::Snapshot;
use crate::model::testing::{files_of, healthy_galera, healthy_replication, server_of, single};
use crate::model::undertaking::{StoppedBy, Undertaking, Unfinished, Who};

use super::*;

pub(super) fn cases() -> Vec<Case> {
    vec![
        Case {
            rule: &rule::CONNECTIONS_USED_UP,
            base: single,
            // Our own connection is the additional one, which is reserved for administrators.
            hit: |seen| server_of(seen, 0).connections.now = 152,
            miss: |seen| server_of(seen, 0).connections.now = 151,
        },
        Case {
            rule: &rule::FEW_CONNECTIONS_LEFT,
            base: single,
            hit: |seen| server_of(seen, 0).connections.now = 145,
            miss: |seen| server_of(seen, 0).connections.now = 140,
        },
        Case {
            rule: &rule::ACCEPTS_NO_NETWORK,
            base: healthy_replication,
            hit: |seen| server_of(seen, 1).access.bind_address = Some("127.0.0.1".to_owned()),
            miss: |seen| {
                server_of(seen, 1).access.bind_address = Some("127.0.0.1".to_owned());
                seen.objects.stateful_set.layout.proxied = true;
            },
        },
        Case {
            rule: &rule::TAKES_NO_WRITES,
            base: single,
            hit: |seen| server_of(seen, 0).access.innodb_force_recovery = 4,
            miss: |seen| server_of(seen, 0).access.innodb_force_recovery = 3,
        },
        Case {
            rule: &rule::SERVER_DIED,
            base: single,
            hit: die,
            miss: |seen| quiet(seen, 0),
        },
        Case {
            rule: &rule::OPERATION_UNFINISHED,
            base: healthy_galera,
            hit: |seen| seen.objects.undertaking = Fact::Known(unfinished(None)),
            miss: nothing,
        },
    ]
}

/// The only server has ended, but its container still runs.
fn die(seen: &mut Snapshot) {
    quiet(seen, 0);
    let files = files_of(seen, 0);
    (files.process, files.died) = (crate::model::disk::ServerProcess::None, true);
}

fn unfinished(holder: Option<&str>) -> Undertaking {
    let holder = holder.map(|who| Who {
        who: who.to_owned(),
    });
    let unfinished = Unfinished {
        goal: "recover".to_owned(),
        started: at(-300),
        renewed: at(-5),
        holder,
    };
    Undertaking {
        unfinished: Some(unfinished),
        ..Undertaking::default()
    }
}

/// Headline, and the first command of the first finding.
fn told(seen: &Snapshot) -> (String, String) {
    let answer = verdict(seen);
    let crate::decide::finding::NextCommand::Plugin(words) = &answer.findings[0].next[0] else {
        panic!("{answer:#?}")
    };
    (answer.headline, words.join(" "))
}

#[test]
fn a_cluster_that_refuses_all_clients_is_critical() {
    type Change = fn(&mut Snapshot);
    let cases: [(Change, &str); 5] = [
        (
            |seen| server_of(seen, 0).connections.now = 152,
            "db-0 refuses new clients: all 151 connections are in use",
        ),
        (
            |seen| obstruct(seen, 0, Obstacle::TooManyConnections),
            "db-0 refuses new clients: all its connections are in use",
        ),
        (
            |seen| server_of(seen, 0).access.skip_networking = true,
            "db-0 accepts connections from its own pod only, so no client can connect (skip_networking: ON)",
        ),
        (
            |seen| server_of(seen, 0).access.innodb_read_only = true,
            "db-0 accepts no writes (innodb_read_only: ON)",
        ),
        (
            die,
            "the server of db-0 has died, but its container still runs",
        ),
    ];
    for (change, says) in cases {
        let mut seen = single();
        change(&mut seen);
        let answer = verdict(&seen);
        assert_eq!(answer.state, State::Critical, "{answer:#?}");
        assert!(
            answer.headline.starts_with(&format!("Critical: {says}")),
            "{}",
            answer.headline
        );
    }
    // The others serve.
    let mut seen = healthy_galera();
    server_of(&mut seen, 1).access.skip_networking = true;
    assert_eq!(verdict(&seen).state, State::Degraded);
}

#[test]
fn while_an_image_prepares_its_database_the_server_is_starting() {
    let mut seen = single();
    server_of(&mut seen, 0).access.skip_networking = true;
    files_of(&mut seen, 0).preparing = true;
    pod_of(&mut seen, 0).ready = false;
    assert_eq!(alarms(&seen), ["MDB109"]);
}

#[test]
fn the_command_for_a_dead_server_never_deletes_its_data() {
    let next = |change: fn(&mut Snapshot)| {
        let mut seen = single();
        die(&mut seen);
        change(&mut seen);
        let found = verdict(&seen)
            .findings
            .into_iter()
            .find(|finding| finding.rule == &rule::SERVER_DIED)
            .unwrap();
        format!("{:?}", found.next)
    };
    assert!(
        next(nothing).contains(r#""restart", "db", "--pod", "db-0""#),
        "{}",
        next(nothing)
    );
    let lost =
        next(|seen| seen.objects.stateful_set.layout.mounts[0].source = VolumeSource::EmptyDir);
    assert!(!lost.contains("restart") && lost.contains("cp"), "{lost}");
}

#[test]
fn a_stateful_set_at_0_shows_the_reason() {
    let with = |undertaking: Undertaking| {
        let mut seen = single();
        kubernetes::scale_to_zero(&mut seen);
        seen.objects.undertaking = Fact::Known(undertaking);
        told(&seen)
    };
    let (headline, next) = with(unfinished(None));
    assert_eq!(
        headline,
        "Critical: StatefulSet db is scaled to 0: no server runs; `galera recover`, started 5 min ago, is unfinished"
    );
    assert_eq!(next, "operation resume db");
    let (headline, next) = with(unfinished(Some("eve@laptop")));
    assert!(
        headline.contains("started 5 min ago by eve@laptop, is unfinished"),
        "{headline}"
    );
    assert_eq!(next, "operation show db", "it is still running");
    let stopped = StoppedBy {
        at: at(-7200),
        by: "eve@laptop".to_owned(),
    };
    let (headline, next) = with(Undertaking {
        stopped: Some(stopped),
        ..Undertaking::default()
    });
    assert!(
        headline.ends_with("no server runs; eve@laptop stopped it 2 h ago"),
        "{headline}"
    );
    assert_eq!(next, "start db");
}
