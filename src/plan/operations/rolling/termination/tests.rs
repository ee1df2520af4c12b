//! Which servers were killed at the end of the grace period, which were not, and what is unknown.

use std::collections::BTreeMap;

use jiff::{Timestamp, ToSpan as _};

use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::kubernetes::{ContainerState, ContainerTermination, NodeReady, Pod};
use model::names::Ordinal;
use model::testing::{healthy_galera, noon};

use super::{
    acknowledge_killed_pods, pod_shutdown_time_remark, record_terminations,
    refuse_if_pod_was_killed,
};
use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::pod_termination::PodTermination;
use crate::engine::decision::{Decision, Plan, Step, StepId};

/// The time `seconds` after the deletion of the pod was requested.
fn time_after_deletion(seconds: i64) -> Timestamp {
    noon() + seconds.seconds()
}

fn deleted_pod_mut(snapshot: &mut Snapshot) -> &mut Pod {
    snapshot
        .members
        .get_mut(&Ordinal::new(2))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
}

/// A snapshot in which `db-2` is stopping, with a grace period of 30 s.
fn while_stopping(seconds: i64) -> Snapshot {
    let mut snapshot = healthy_galera();
    snapshot.taken_at = time_after_deletion(seconds);
    let pod = deleted_pod_mut(&mut snapshot);
    (pod.deletion_timestamp, pod.deletion_grace_seconds) =
        (Some(time_after_deletion(30)), Some(30));
    snapshot
}

fn after_server_exit(seconds: i64, exit_code: i32, reason: &str) -> Snapshot {
    let mut snapshot = while_stopping(seconds);
    let end = ContainerTermination {
        exit_code,
        signal: None,
        reason: reason.to_owned(),
        started_at: None,
        finished_at: None,
    };
    deleted_pod_mut(&mut snapshot).containers[0].state = ContainerState::Terminated(end);
    snapshot
}

fn after_replacement(created: i64) -> Snapshot {
    let mut snapshot = healthy_galera();
    snapshot.taken_at = time_after_deletion(created + 5);
    let pod = deleted_pod_mut(&mut snapshot);
    (pod.uid, pod.created_at) = ("another".to_owned(), time_after_deletion(created));
    snapshot
}

fn without_pod(seconds: i64) -> Snapshot {
    let mut snapshot = while_stopping(seconds);
    snapshot.members.get_mut(&Ordinal::new(2)).unwrap().pod = None;
    snapshot
}

fn with_change(mut snapshot: Snapshot, change: fn(&mut Snapshot)) -> Snapshot {
    change(&mut snapshot);
    snapshot
}

fn terminations_after(checks: &[Snapshot]) -> BTreeMap<Ordinal, PodTermination> {
    let mut terminations = BTreeMap::new();
    for check in checks {
        record_terminations(&mut terminations, check);
        assert!(
            !record_terminations(&mut terminations, check),
            "the same check again shows nothing new"
        );
    }
    terminations
}

#[test]
fn only_a_server_that_still_ran_at_the_end_of_its_grace_period_was_killed() {
    let unresponsive = |snapshot: &mut Snapshot| {
        let node = deleted_pod_mut(snapshot).node.clone().unwrap();
        let Fact::Known(nodes) = &mut snapshot.objects.nodes else {
            panic!("no nodes")
        };
        nodes
            .iter_mut()
            .find(|own| own.name == node)
            .unwrap()
            .readiness = NodeReady::Unresponsive { since: None };
    };
    let removed = |snapshot: &mut Snapshot| {
        (
            deleted_pod_mut(snapshot).deletion_timestamp,
            deleted_pod_mut(snapshot).deletion_grace_seconds,
        ) = (Some(noon()), Some(0));
    };

    for (what, checks, took, killed) in [
        (
            "it stops in time",
            vec![while_stopping(1), after_replacement(4)],
            Some(4),
            false,
        ),
        (
            "a second before the end",
            vec![while_stopping(1), after_replacement(29)],
            Some(29),
            false,
        ),
        (
            "it was killed, and its end was not seen",
            vec![while_stopping(1), after_replacement(30)],
            Some(30),
            true,
        ),
        (
            "it was killed",
            vec![
                while_stopping(1),
                after_server_exit(30, 137, "Error"),
                after_replacement(31),
            ],
            Some(31),
            true,
        ),
        (
            "it had stopped, its volume took long",
            vec![
                while_stopping(1),
                after_server_exit(3, 0, "Completed"),
                after_replacement(40),
            ],
            Some(40),
            false,
        ),
        (
            "its memory ran out",
            vec![
                while_stopping(1),
                after_server_exit(30, 137, "OOMKilled"),
                after_replacement(31),
            ],
            Some(31),
            false,
        ),
        (
            "killed by another client before",
            vec![
                while_stopping(1),
                after_server_exit(3, 137, "Error"),
                after_replacement(4),
            ],
            Some(4),
            false,
        ),
        (
            "not replaced for a long time",
            vec![while_stopping(1), without_pod(5), after_replacement(90)],
            Some(4),
            false,
        ),
        (
            "seen for as long as it had",
            vec![
                while_stopping(1),
                while_stopping(30),
                without_pod(31),
                after_replacement(90),
            ],
            Some(30),
            true,
        ),
        (
            "the kubelet removes it",
            vec![
                while_stopping(1),
                with_change(after_server_exit(3, 0, "Completed"), removed),
                after_replacement(4),
            ],
            Some(4),
            false,
        ),
        (
            "its node did not respond",
            vec![
                while_stopping(1),
                with_change(while_stopping(20), unresponsive),
                after_replacement(600),
            ],
            Some(600),
            false,
        ),
        (
            "still there",
            vec![while_stopping(1), while_stopping(40)],
            None,
            false,
        ),
    ] {
        let terminations = terminations_after(&checks);
        let termination = &terminations[&Ordinal::new(2)];
        assert_eq!(
            termination.timing.map(|gone| gone.duration_seconds),
            took,
            "{what}"
        );
        assert_eq!(termination.has_exceeded_grace_period(), killed, "{what}");
    }

    let with_short_grace = |snapshot: &mut Snapshot| {
        (
            deleted_pod_mut(snapshot).deletion_timestamp,
            deleted_pod_mut(snapshot).deletion_grace_seconds,
        ) = (Some(time_after_deletion(2)), Some(2));
    };
    let terminations = terminations_after(&[
        with_change(while_stopping(1), with_short_grace),
        after_replacement(3),
    ]);
    assert!(
        !terminations[&Ordinal::new(2)].has_exceeded_grace_period(),
        "it was deleted with a shorter grace period than its own"
    );

    let crash_looping = |snapshot: &mut Snapshot| {
        let state = ContainerState::Waiting {
            reason: "CrashLoopBackOff".into(),
            message: String::new(),
        };
        deleted_pod_mut(snapshot).containers[0].state = state;
    };
    assert!(
        terminations_after(&[
            with_change(while_stopping(1), crash_looping),
            after_replacement(60)
        ])
        .is_empty(),
        "no server ran in it"
    );
}

fn memo_after(checks: &[Snapshot]) -> Memo {
    Memo {
        pod_terminations: terminations_after(checks),
        ..Memo::new(&healthy_galera())
    }
}

fn plan_of(action: Action) -> Decision {
    Decision::Proceed(Plan {
        steps: vec![Step::new(StepId::StartAll, "next", action)],
        ..Plan::default()
    })
}

#[test]
fn after_a_kill_no_other_pod_is_stopped_before_the_user_knows() {
    let snapshot = healthy_galera();
    let pending_pods = [Ordinal::new(1), Ordinal::new(0)];
    let evict = || {
        plan_of(Action::EvictPod {
            ordinal: Ordinal::new(1),
        })
    };
    let mut killed = memo_after(&[
        while_stopping(1),
        after_server_exit(30, 137, "Error"),
        after_replacement(31),
    ]);

    let Decision::Refuse(refusal) =
        refuse_if_pod_was_killed(&snapshot, &killed, evict(), &pending_pods)
    else {
        panic!("db-1 is stopped")
    };
    assert_eq!(refusal.rule.code, "MDB743");
    assert_eq!(
        refusal.summary,
        "db-2 did not stop within its grace period of 30 s, so db-1 is not stopped yet"
    );
    assert!(
        refusal
            .evidence
            .iter()
            .any(|line| line == "exit code of the server of db-2: 137 (SIGKILL)"),
        "{refusal:?}"
    );

    // Steps that complete the replaced pod are not refused.
    let Decision::Proceed(_) = refuse_if_pod_was_killed(
        &snapshot,
        &killed,
        plan_of(Action::UpgradeSystemTables {
            ordinal: Ordinal::new(2),
        }),
        &pending_pods,
    ) else {
        panic!("not done")
    };
    let Decision::Proceed(_) = refuse_if_pod_was_killed(&snapshot, &killed, evict(), &[]) else {
        panic!("no other pod would be stopped")
    };
    assert!(pod_shutdown_time_remark(&killed).is_some_and(|text| text.contains("MDB743")));

    acknowledge_killed_pods(&mut killed);
    let Decision::Proceed(plan) =
        refuse_if_pod_was_killed(&snapshot, &killed, evict(), &pending_pods)
    else {
        panic!("the user knows it")
    };
    let expected_note = "db-2 did not stop within its grace period of 30 s: another server that takes as long to stop is killed, too.";
    assert_eq!(plan.notes, [expected_note]);

    // The user knows about one pod, and not about the next one.
    let mut next = terminations_after(&[while_stopping(1), after_replacement(31)]);
    let Some(next) = next.remove(&Ordinal::new(2)) else {
        panic!("it went")
    };
    killed.pod_terminations.insert(
        Ordinal::new(1),
        PodTermination {
            pod: "db-1".into(),
            ..next
        },
    );
    let Decision::Refuse(refusal) =
        refuse_if_pod_was_killed(&snapshot, &killed, evict(), &[Ordinal::new(0)])
    else {
        panic!("db-0 is stopped")
    };
    assert!(
        refusal
            .evidence
            .iter()
            .any(|line| line.contains("not seen")),
        "{refusal:?}"
    );
}

#[test]
fn an_acknowledgement_before_the_pod_was_killed_does_not_count() {
    let mut memo = memo_after(&[while_stopping(1)]);
    acknowledge_killed_pods(&mut memo);
    record_terminations(&mut memo.pod_terminations, &after_replacement(31));
    let decision = refuse_if_pod_was_killed(
        &healthy_galera(),
        &memo,
        plan_of(Action::EvictPod {
            ordinal: Ordinal::new(1),
        }),
        &[Ordinal::new(1)],
    );
    assert!(matches!(decision, Decision::Refuse(_)), "{decision:?}");
}

#[test]
fn a_plan_says_how_long_a_server_may_take() {
    let pending_pods = [Ordinal::new(1), Ordinal::new(0)];
    let evict = || {
        plan_of(Action::EvictPod {
            ordinal: Ordinal::new(1),
        })
    };
    let notes = |snapshot: &Snapshot, memo: &Memo| match refuse_if_pod_was_killed(
        snapshot,
        memo,
        evict(),
        &pending_pods,
    ) {
        Decision::Proceed(plan) => plan.notes,
        other => panic!("{other:?}"),
    };

    let mut snapshot = healthy_galera();
    let unmeasured = "A server may take 30 s to stop (terminationGracePeriodSeconds), then it is killed; how long it takes is \
                      measured at the first pod.";
    assert_eq!(notes(&snapshot, &memo_after(&[])), [unmeasured]);

    let measured = memo_after(&[while_stopping(1), after_replacement(4)]);
    let text = notes(&snapshot, &measured).concat();
    assert!(
        text.ends_with("then it is killed; the longest took 4 s so far (db-2)."),
        "{text}"
    );
    assert_eq!(
        pod_shutdown_time_remark(&measured).unwrap(),
        "The slowest pod took 4 s to stop; its grace period is 30 s (db-2)."
    );

    snapshot
        .members
        .get_mut(&Ordinal::new(0))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .termination_grace_seconds = Some(300);
    assert!(notes(&snapshot, &measured).concat().contains("30 to 300 s"));

    for member in snapshot.members.values_mut() {
        member.pod.as_mut().unwrap().termination_grace_seconds = None;
    }
    assert!(
        notes(&snapshot, &measured).is_empty(),
        "an unknown grace period is not mentioned"
    );
}
