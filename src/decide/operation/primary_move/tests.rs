//! Each step of a switchover, and its abort.

use super::*;
use crate::decide::operation::plan::Begun;
use crate::model::fact::Fact;
use crate::model::kubernetes::{POD_NAME, Service};
use crate::model::server::ReplicaHost;
use crate::model::testing::{healthy_replication, noon, server_of, silence};

/// db-0 is the primary, and a Service selects only this pod.
pub(super) fn cluster() -> Snapshot {
    let mut seen = healthy_replication();
    let Fact::Known(services) = &mut seen.objects.services else {
        panic!("services")
    };
    let mut clients = Service {
        name: "db-sql".to_owned(),
        publishes_not_ready: false,
        ..services[0].clone()
    };
    clients
        .selector
        .insert(POD_NAME.to_owned(), "db-0".to_owned());
    services.push(clients);
    seen
}

fn selector(seen: &mut Snapshot) -> &mut String {
    let Fact::Known(services) = &mut seen.objects.services else {
        panic!("services")
    };
    services[1].selector.get_mut(POD_NAME).unwrap()
}

pub(super) fn primary_move(seen: &Snapshot) -> Result<PrimaryMove, PromotionObstacle> {
    PrimaryMove::of(seen, Ordinal(0), Ordinal(1), BTreeSet::new()).unwrap()
}

pub(super) fn ids(primary_move: &PrimaryMove, seen: &Snapshot) -> Result<Vec<String>, String> {
    primary_move
        .left(seen)
        .map(|steps| steps.into_iter().map(|step| step.id).collect())
}

/// What a step does to the servers.
fn act(seen: &mut Snapshot, step: &Step) {
    match &step.act {
        Action::MakeReadOnly { ordinal } => server_of(seen, ordinal.0).read_only = true,
        Action::Follow {
            ordinals, source, ..
        } => {
            let channel = server_of(seen, 2).channels[0].clone();
            for ordinal in ordinals {
                let source_host = channel.source_host.replacen(
                    |digit: char| digit.is_ascii_digit(),
                    &source.0.to_string(),
                    1,
                );
                let position = server_of(seen, ordinal.0).gtid.current_pos.clone();
                let server = server_of(seen, ordinal.0);
                server.gtid.slave_pos = position;
                server.channels = vec![Channel {
                    source_host,
                    ..channel.clone()
                }];
            }
        }
        Action::Lead { to, .. } => *selector(seen) = seen.pod_name(*to),
        Action::Promote { ordinal, .. } => {
            let server = server_of(seen, ordinal.0);
            (server.read_only, server.channels) = (false, Vec::new());
        }
        other => panic!("{other:?}"),
    }
}

fn begun(step: &Step) -> Begun {
    Begun::new(step, noon())
}

#[test]
fn each_step_leads_to_the_next_and_can_be_reverted_until_the_promotion() {
    const ALL: [&str; 5] = [
        "close db-0",
        "follow db-1",
        "lead clients to db-1",
        "promote db-1",
        "note db-1",
    ];
    let mut seen = cluster();
    let mut primary_move = primary_move(&seen).unwrap();
    assert_eq!(primary_move.services, ["db-sql"]);
    let mut done: Vec<Begun> = Vec::new();
    for number in 0..ALL.len() {
        primary_move.promoting = number == 4;
        assert_eq!(ids(&primary_move, &seen).unwrap(), ALL[number..]);
        let mut back = primary_move.taken_back(&seen, &done).unwrap();
        match number {
            0 => assert_eq!(back, []),
            4 => assert_eq!(
                back,
                primary_move.left(&seen).unwrap(),
                "the old one must never become the primary again (F6)"
            ),
            _ => {
                // The others need not respond.
                let mut again = seen.clone();
                server_of(&mut again, 1).gtid.slave_pos = "".parse().unwrap();
                let called_off = primary_move.called_off(&again, &done);
                assert!(
                    called_off.iter().any(|step| step.id == "promote db-0"),
                    "{called_off:?}"
                );
                let mut unseen = seen.clone();
                unseen.objects.services = Fact::Unknown(Why::Forbidden("list services".to_owned()));
                let called_off = primary_move.called_off(&unseen, &done);
                assert!(
                    called_off.iter().any(|step| step.id == "promote db-0"),
                    "{called_off:?}"
                );
                while back.len() > 1 {
                    act(&mut again, &back[0]);
                    back = primary_move.taken_back(&again, &done).unwrap();
                }
                assert_eq!(back[0].id, "note db-0");
                assert_eq!(*selector(&mut again), "db-0");
                assert!(!server_of(&mut again, 0).read_only && server_of(&mut again, 1).read_only);
                assert!(
                    server_of(&mut again, 2).channels[0]
                        .source_host
                        .starts_with("db-0.")
                );
                assert_eq!(primary_move.called_off(&again, &done), [], "it is writable");
            }
        }
        let step = primary_move.left(&seen).unwrap().remove(0);
        done.push(begun(&step));
        if number < 4 {
            act(&mut seen, &step);
        }
    }
    assert_eq!(primary_move.called_off(&seen, &done), []);
}

/// One Service per pod makes the servers reachable from outside of the cluster: it stays with its pod.
#[test]
fn services_that_every_pod_has_are_left_alone() {
    let mut seen = cluster();
    let Fact::Known(services) = &mut seen.objects.services else {
        panic!("services")
    };
    for ordinal in 0..3 {
        let mut own = Service {
            name: format!("db-{ordinal}-external"),
            ..services[1].clone()
        };
        own.selector
            .insert(POD_NAME.to_owned(), format!("db-{ordinal}"));
        services.push(own);
    }
    assert_eq!(primary_move(&seen).unwrap().services, ["db-sql"]);
    let Fact::Known(services) = &mut seen.objects.services else {
        panic!("services")
    };
    services.remove(1);
    assert!(
        primary_move(&seen)
            .unwrap_err()
            .because()
            .contains("no Service selects db-0")
    );
}

/// Some accounts write on a server that is read-only.
#[test]
fn no_promotion_while_an_account_writes_or_the_old_primary_has_more() {
    let mut seen = cluster();
    let primary_move = primary_move(&seen).unwrap();
    let mut later = seen.clone();
    server_of(&mut later, 0).gtid.binlog_state = "0-10-3515".parse().unwrap();
    assert_eq!(
        primary_move.is_confirmed(&seen, &later),
        Ok(()),
        "it is writable"
    );
    for check in [&mut seen, &mut later] {
        server_of(check, 0).read_only = true;
    }
    assert!(
        primary_move
            .is_confirmed(&seen, &later)
            .unwrap_err()
            .contains("still writes on db-0")
    );
    assert_eq!(primary_move.is_confirmed(&later, &later), Ok(()));
    while let Some(step) = primary_move
        .left(&seen)
        .unwrap()
        .first()
        .filter(|step| step.id != "note db-1")
    {
        act(&mut seen, step);
    }
    server_of(&mut seen, 0).gtid.binlog_state = "0-10-3515".parse().unwrap();
    assert!(
        ids(&primary_move, &seen)
            .unwrap_err()
            .contains("db-0 has transactions that db-1 lacks")
    );
}

#[test]
fn a_replica_that_lacks_anything_is_not_promoted() {
    let mut seen = cluster();
    let primary_move = primary_move(&seen).unwrap();
    server_of(&mut seen, 0).read_only = true;
    for lacks in ["0-10-3513", "0-11-3514", ""] {
        for ordinal in [1, 2] {
            let mut seen = seen.clone();
            let server = server_of(&mut seen, ordinal);
            (server.gtid.slave_pos, server.gtid.binlog_pos) =
                (lacks.parse().unwrap(), lacks.parse().unwrap());
            let why = ids(&primary_move, &seen).unwrap_err();
            assert_eq!(
                why,
                format!("db-{ordinal} has not applied all that db-0 has written")
            );
        }
    }
    server_of(&mut seen, 0).gtid.binlog_pos = "".parse().unwrap();
    assert!(
        ids(&primary_move, &seen)
            .unwrap_err()
            .contains("is not known"),
        "an empty position proves nothing"
    );
    server_of(&mut seen, 0).gtid.current_pos = "".parse().unwrap();
    assert!(
        ids(&primary_move, &seen).is_ok(),
        "nothing was ever written"
    );
    let mut both = cluster();
    let server = server_of(&mut both, 1);
    (server.read_only, server.channels) = (false, Vec::new());
    assert!(
        ids(&primary_move, &both)
            .unwrap_err()
            .contains("are both writable")
    );
}

#[test]
fn a_server_that_was_told_to_replicate_is_waited_for() {
    let mut seen = cluster();
    let primary_move = primary_move(&seen).unwrap();
    for _ in 0..2 {
        let step = primary_move.left(&seen).unwrap().remove(0);
        act(&mut seen, &step);
    }
    server_of(&mut seen, 0).channels[0].io = IoThread::Connecting;
    assert_eq!(
        ids(&primary_move, &seen).unwrap_err(),
        "db-0 does not replicate from db-1 yet"
    );
    server_of(&mut seen, 0).channels[0].io = IoThread::No;
    assert_eq!(
        ids(&primary_move, &seen).unwrap()[0],
        "follow db-1",
        "it was not started"
    );
}

#[test]
fn what_cannot_be_moved_is_refused_before_anything_is_done() {
    let refused = |change: &dyn Fn(&mut Snapshot)| {
        let mut seen = cluster();
        change(&mut seen);
        self::primary_move(&seen).unwrap_err().because().to_owned()
    };
    assert!(
        refused(&|seen| *selector(seen) = "db-2".to_owned()).contains("no Service selects db-0")
    );
    let channel =
        |change: fn(&mut Channel)| refused(&|seen| change(&mut server_of(seen, 1).channels[0]));
    assert!(channel(|channel| channel.uses_gtid = false).contains("does not replicate by GTID"));
    assert!(
        channel(|channel| channel.delay_seconds = 60).contains("has a replication delay of 60 s")
    );
    assert!(
        channel(|channel| channel.filters = vec!["Replicate_Do_DB: shop".to_owned()])
            .contains("a replication filter (Replicate_Do_DB: shop)")
    );
    assert!(
        refused(&|seen| server_of(seen, 2).read_only = false).contains("db-2 is not read-only")
    );
    let alone = |seen: &mut Snapshot| {
        let id = server_of(seen, 1).server_id;
        server_of(seen, 1).gtid.binlog_state = format!("0-10-3514,0-{id}-3513").parse().unwrap();
    };
    assert!(refused(&alone).contains("db-1 has transactions that db-0 lacks"));
    let by_service = |headless| {
        let mut seen = cluster();
        let Fact::Known(services) = &mut seen.objects.services else {
            panic!("services")
        };
        services[0].headless = headless;
        let server_id = server_of(&mut seen, 2).server_id;
        server_of(&mut seen, 2).channels[0].source_host = "db-primary".to_owned();
        // The two servers know each other, so it is the primary, whatever its name.
        server_of(&mut seen, 0).replica_hosts = vec![ReplicaHost {
            server_id,
            host: String::new(),
        }];
        self::primary_move(&seen)
    };
    assert!(
        by_service(true).is_ok(),
        "db-2 can be given the name of the pod"
    );
    assert!(
        by_service(false)
            .unwrap_err()
            .because()
            .contains("no headless Service db provides")
    );
    let current = |position: &str| {
        let mut seen = cluster();
        server_of(&mut seen, 0).gtid.current_pos = position.parse().unwrap();
        seen
    };
    for wrong in ["0-11-9", ""] {
        let obstacle = primary_move(&current(wrong)).unwrap_err();
        assert!(
            obstacle.because().contains("gtid_current_pos of db-0"),
            "{obstacle:?}"
        );
    }
    // A client wrote between two queries to the server. When no client can write any more, the positions must be equal.
    let mut written = current("0-10-3513");
    let primary_move = primary_move(&written).unwrap();
    server_of(&mut written, 0).read_only = true;
    assert!(
        ids(&primary_move, &written)
            .unwrap_err()
            .contains("gtid_current_pos of db-0")
    );
    assert!(
        refused(&|seen| server_of(seen, 1).binlog.logs_replicated = false)
            .contains("log_slave_updates")
    );
    let mut unseen = cluster();
    unseen.objects.services = Fact::Unknown(Why::Forbidden("list services".to_owned()));
    assert!(PrimaryMove::of(&unseen, Ordinal(0), Ordinal(1), BTreeSet::new()).is_err());
}

/// The command was killed after it made the primary read-only, and another server was promoted by hand, as `status` advises (MDB301).
#[test]
fn no_server_is_made_writable_while_another_one_is() {
    let mut seen = cluster();
    let primary_move = primary_move(&seen).unwrap();
    let done = [begun(&make_read_only(&seen, Ordinal(0)))];
    server_of(&mut seen, 0).read_only = true;
    let with_writable = |ordinal: u32| {
        let mut seen = seen.clone();
        let server = server_of(&mut seen, ordinal);
        (server.read_only, server.channels) = (false, Vec::new());
        seen
    };
    // The intended server is the primary: it stays so, and the others replicate from it.
    let theirs = with_writable(1);
    assert_eq!(primary_move.called_off(&theirs, &done), []);
    for steps in [
        primary_move.taken_back(&theirs, &done).unwrap(),
        primary_move.left(&theirs).unwrap(),
    ] {
        let ids: Vec<&str> = steps.iter().map(|step| step.id.as_str()).collect();
        assert_eq!(ids, ["follow db-1", "lead clients to db-1", "note db-1"]);
    }
    let another = with_writable(2);
    assert_eq!(primary_move.called_off(&another, &done), []);
    assert!(
        primary_move
            .taken_back(&another, &done)
            .unwrap_err()
            .contains("db-2 is writable, so db-0 must not")
    );
    assert!(
        ids(&primary_move, &another)
            .unwrap_err()
            .contains("db-2 is writable, so db-1 must not")
    );
    assert_eq!(
        primary_move.closed(&another, &done),
        None,
        "another one is writable"
    );
    assert!(
        primary_move
            .closed(&seen, &done)
            .unwrap()
            .contains("until `operation abort`")
    );
    // Replication that was set up but never started is started.
    let mut told = theirs.clone();
    for ordinal in [0, 2] {
        let mut channel = server_of(&mut told, 2).channels[0].clone();
        channel.source_host = channel.source_host.replacen("db-0", "db-1", 1);
        (channel.io, channel.sql_running) = (IoThread::No, false);
        server_of(&mut told, ordinal).channels = vec![channel];
    }
    assert_eq!(
        primary_move.taken_back(&told, &done).unwrap()[0].id,
        "follow db-1"
    );
    // No server replicates any more, so none has the account: the primary is noted without that.
    let mut two = with_writable(1);
    server_of(&mut two, 2).channels.clear();
    assert_eq!(
        primary_move.taken_back(&two, &done).unwrap()[0].id,
        "lead clients to db-1"
    );
}

/// Every server had everything when the promotion began, so no client waits for a server that has stopped since.
#[test]
fn a_promotion_that_has_begun_waits_for_no_other_server() {
    let mut seen = cluster();
    let mut primary_move = primary_move(&seen).unwrap();
    while let Some(step) = primary_move
        .left(&seen)
        .unwrap()
        .first()
        .filter(|step| step.id != "promote db-1")
    {
        act(&mut seen, step);
    }
    let done = [begun(&make_read_only(&seen, Ordinal(0)))];
    primary_move.promoting = true;
    for gone in [0, 2] {
        let mut seen = seen.clone();
        silence(&mut seen, gone);
        assert_eq!(
            ids(&primary_move, &seen).unwrap(),
            ["promote db-1", "note db-1"]
        );
        assert!(
            primary_move
                .closed(&seen, &done)
                .unwrap()
                .contains("until `operation resume`")
        );
        assert_eq!(
            primary_move.taken_back(&seen, &done),
            primary_move.left(&seen)
        );
        // And when it is: an abort waits neither for a server that does not respond, nor for one with transactions of its own.
        let promote = primary_move.left(&seen).unwrap().remove(0);
        act(&mut seen, &promote);
        assert!(
            ids(&primary_move, &seen).is_err(),
            "it continues only when all respond"
        );
        assert_eq!(
            primary_move
                .taken_back(&seen, &done)
                .unwrap()
                .last()
                .unwrap()
                .id,
            "note db-1"
        );
    }
    let promote = primary_move.left(&seen).unwrap().remove(0);
    act(&mut seen, &promote);
    server_of(&mut seen, 0).gtid.binlog_state = "0-10-3515".parse().unwrap();
    assert!(
        ids(&primary_move, &seen)
            .unwrap_err()
            .contains("`operation abort`")
    );
    assert_eq!(
        primary_move
            .taken_back(&seen, &done)
            .unwrap()
            .last()
            .unwrap()
            .id,
        "note db-1"
    );
}

/// A server that does not respond may be read-only.
#[test]
fn an_abort_makes_the_old_primary_writable_even_if_it_does_not_respond() {
    let mut seen = cluster();
    let primary_move = primary_move(&seen).unwrap();
    let done = [begun(&make_read_only(&seen, Ordinal(0)))];
    silence(&mut seen, 0);
    assert_eq!(
        primary_move.called_off(&seen, &[]),
        [],
        "it was not made read-only"
    );
    assert_eq!(primary_move.called_off(&seen, &done)[0].id, "promote db-0");
}
