use super::*;
use crate::decide::operation::abort::undo;
use crate::decide::operation::decide;
use crate::decide::operation::intent::Intent;
use crate::decide::operation::journal::Operation;
use crate::decide::operation::scale::Volumes;
use crate::decide::operation::task::Task;
use crate::decide::operation::testing::{self, New};
use crate::model::fact::Fact;
use crate::model::kubernetes::Claim;
use crate::model::operator::{BackupKind, ClusterMode, OperatorBackup};
use crate::model::testing::{
    claim, condition, noon, operated_replication, operator_of, replica, server_of, view_of,
};

fn says(seen: &mut Snapshot, name: &str, holds: bool, reason: &str) {
    let conditions = &mut view_of(seen).status.conditions;
    conditions.retain(|condition| condition.name != name);
    conditions.push(condition(name, holds, reason));
}

fn claims(seen: &mut Snapshot) -> &mut Vec<Claim> {
    match &mut seen.objects.claims {
        Fact::Known(claims) => claims,
        Fact::Unknown(why) => panic!("{why}"),
    }
}

fn backups(seen: &mut Snapshot) -> &mut Vec<OperatorBackup> {
    match &mut operator_of(seen).backups {
        Fact::Known(backups) => backups,
        Fact::Unknown(why) => panic!("{why}"),
    }
}

fn backup(reason: &str) -> OperatorBackup {
    OperatorBackup {
        storage: None,
        kind: BackupKind::Physical,
        name: "db-pb-scaleout".to_owned(),
        uid: "b".to_owned(),
        created: Some(noon()),
        schedule: None,
        suspended: false,
        complete: Some(condition("Complete", reason != "JobRunning", reason)),
        last_scheduled: None,
        copy_succeeded: None,
        runs: Fact::Known(Vec::new()),
    }
}

fn named(name: &str) -> Claim {
    Claim {
        name: name.to_owned(),
        ..claim(9)
    }
}

/// `told`: the replicas in the operator's object. `replicas`: those of the StatefulSet.
fn at(seen: &mut Snapshot, told: u32, replicas: u32) {
    view_of(seen).spec.replicas = told;
    seen.objects.stateful_set.replicas = replicas;
    for ordinal in 3..replicas {
        seen.members.insert(Ordinal(ordinal), replica(ordinal));
    }
    seen.members.retain(|ordinal, _| ordinal.0 < replicas);
}

fn begun(seen: &Snapshot, replicas: u32) -> Result<New, String> {
    let intent = Intent::Scale(ScaleRequest {
        replicas,
        current: None,
        volumes: Volumes::Refuse,
        accepted: None,
    });
    testing::begun(&intent, seen)
        .map_err(|why| why.map_or_else(|why| why, |refusal| refused(&refusal)))
}

fn refused(refusal: &Refusal) -> String {
    let ways: Vec<String> = refusal
        .by_hand
        .iter()
        .map(|command| format!("{command:?}"))
        .collect();
    format!(
        "{} {}; {}; {}",
        refusal.rule.code,
        refusal.summary,
        refusal.because.join("; "),
        ways.join("; ")
    )
}

fn told_of(decision: Decision) -> Result<Vec<Step>, String> {
    match decision {
        Decision::Go(plan) => Ok(plan.steps),
        Decision::Refuse(refusal) => Err(refused(&refusal)),
        Decision::Wait { why, .. } => Err(why),
        Decision::Done => Err("done".to_owned()),
    }
}

fn next(seen: &Snapshot, operation: &Operation) -> Result<Vec<Step>, String> {
    if operation.aborting {
        return told_of(undo(seen, operation));
    }
    told_of(
        decide(operation.goal, &operation.task, seen, &operation.memo)
            .map_err(|why| why.to_string())?,
    )
}

fn ids(steps: &[Step]) -> Vec<&str> {
    steps.iter().map(|step| step.id.as_str()).collect()
}

fn own(operation: &mut Operation) -> &mut Operated {
    match &mut operation.task {
        Task::Operated(own) => own,
        other => panic!("{other:?}"),
    }
}

/// Begins `replicas`, with the first step begun.
fn on_the_way(seen: &mut Snapshot, replicas: u32) -> Operation {
    let mut operation = begun(seen, replicas).unwrap().operation();
    let step = next(seen, &operation).unwrap().remove(0);
    operation.begin(&step, noon());
    let Action::Replicas { to, .. } = step.act else {
        panic!("{step:?}")
    };
    view_of(seen).spec.replicas = to;
    operation
}

#[test]
fn replicas_come_one_at_a_time_and_what_the_backup_leaves_goes() {
    let mut seen = operated_replication();
    let new = begun(&seen, 5).unwrap().operation();
    assert_eq!(ids(&next(&seen, &new).unwrap()), ["add db-3", "add db-4"]);
    let mut operation = on_the_way(&mut seen, 5);
    assert!(
        next(&seen, &operation)
            .unwrap_err()
            .contains("has not started to add db-3 yet")
    );
    says(&mut seen, "ScaledOut", false, "ScalingOut");
    view_of(&mut seen).status.scale_out_from = Some(Ordinal(3));
    backups(&mut seen).push(backup("JobRunning"));
    let waits = next(&seen, &operation).unwrap_err();
    assert!(
        waits.contains("PhysicalBackup db-pb-scaleout: Complete is")
            && waits.contains("ScalingOut"),
        "{waits}"
    );
    at(&mut seen, 4, 4);
    assert!(
        next(&seen, &operation).unwrap_err().contains("ScaledOut"),
        "the operator is not done"
    );
    says(&mut seen, "ScaledOut", true, "ScaledOut");
    assert!(
        next(&seen, &operation)
            .unwrap_err()
            .contains("scaleOutInitialIndex")
    );
    view_of(&mut seen).status.scale_out_from = None;
    assert!(
        next(&seen, &operation)
            .unwrap_err()
            .contains("has not removed PhysicalBackup")
    );
    backups(&mut seen).clear();
    claims(&mut seen).push(named("db-pb-scaleout"));
    let tidies = next(&seen, &operation).unwrap();
    assert!(ids(&tidies) == ["delete db-pb-scaleout", "add db-4"] && tidies[0].unasked);
    operation.begin(&tidies[0], noon());
    claims(&mut seen).pop();
    assert_eq!(ids(&next(&seen, &operation).unwrap()), ["add db-4"]);
    own(&mut operation).replicas = 4;
    assert_eq!(next(&seen, &operation).unwrap_err(), "done");
}

#[test]
fn a_new_replica_has_to_follow_be_ready_and_take_no_writes() {
    let mut seen = operated_replication();
    let operation = on_the_way(&mut seen, 4);
    at(&mut seen, 4, 4);
    assert_eq!(next(&seen, &operation).unwrap_err(), "done");
    let mut open = seen.clone();
    server_of(&mut open, 3).read_only = false;
    let closes = next(&open, &operation).unwrap();
    assert!(ids(&closes) == ["close db-3"] && closes[0].unasked);
    let mut behind = seen.clone();
    server_of(&mut behind, 3).channels[0].lag_seconds = Some(7);
    assert!(
        next(&behind, &operation)
            .unwrap_err()
            .contains("db-3 is 7 s behind")
    );
    let mut stopped = seen.clone();
    server_of(&mut stopped, 3).channels[0].sql_running = false;
    assert!(
        next(&stopped, &operation)
            .unwrap_err()
            .contains("does not run on db-3")
    );
    let mut unready = seen.clone();
    unready
        .members
        .get_mut(&Ordinal(3))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .ready = false;
    assert!(
        next(&unready, &operation)
            .unwrap_err()
            .contains("db-3 is not Ready")
    );
    let mut elsewhere = seen.clone();
    server_of(&mut elsewhere, 3).channels.clear();
    assert!(next(&elsewhere, &operation).is_err());
    assert!(operation.confirmed(&seen, &seen).is_ok());
}

#[test]
fn what_closes_the_safe_way_is_a_refusal_that_names_it() {
    type Change = fn(&mut Snapshot);
    let outwards: [(&str, &str, Change); 13] = [
        ("MDB776", "bootstrapFrom", |seen| {
            view_of(seen).spec.seeds_from = None;
        }),
        ("MDB777", "pvc\", \"prune", |seen| {
            claims(seen).push(named("data-db-4"));
        }),
        (
            "MDB777",
            "\"delete\", \"pvc\", \"db-pb-scaleout\"",
            |seen| claims(seen).push(named("db-pb-scaleout")),
        ),
        ("MDB777", "physicalbackups.k8s.mariadb.com", |seen| {
            backups(seen).push(backup("JobComplete"));
        }),
        ("MDB774", "\"unsuspend\"", |seen| {
            view_of(seen).spec.suspended = true;
        }),
        ("MDB774", "Updated", |seen| {
            says(seen, "Updated", false, "Updating");
        }),
        ("MDB774", "ScaleOutError", |seen| {
            says(seen, "ScaledOut", false, "ScaleOutError");
        }),
        ("MDB774", "ResizingStorage", |seen| {
            says(seen, "StorageResized", false, "ResizingStorage");
        }),
        ("MDB774", "ReplicaRecovering", |seen| {
            says(seen, "ReplicaRecovered", false, "ReplicaRecovering");
        }),
        ("MDB774", "move from db-0 to db-1", |seen| {
            view_of(seen).spec.primary_index = Some(Ordinal(1));
        }),
        (
            "MDB774",
            "ReplicationConfigured of MariaDB db: missing",
            |seen| {
                view_of(seen)
                    .status
                    .conditions
                    .retain(|condition| condition.name != "ReplicationConfigured");
            },
        ),
        ("MDB774", "db-2 is not Ready", |seen| {
            seen.members
                .get_mut(&Ordinal(2))
                .unwrap()
                .pod
                .as_mut()
                .unwrap()
                .ready = false;
        }),
        ("MDB774", "{\\\"spec\\\":{\\\"replicas\\\":3}}", |seen| {
            view_of(seen).spec.replicas = 4;
        }),
    ];
    for (code, words, change) in outwards {
        let mut seen = operated_replication();
        change(&mut seen);
        let refusal = begun(&seen, 5).unwrap_err();
        assert!(
            refusal.starts_with(code) && refusal.contains(words),
            "{words}: {refusal}"
        );
    }
    let mut unknown = operated_replication();
    operator_of(&mut unknown).backups =
        Fact::Unknown(Why::Forbidden("list physicalbackups".to_owned()));
    assert!(
        begun(&unknown, 4)
            .unwrap_err()
            .contains("list physicalbackups")
    );
    assert!(
        begun(&unknown, 2).is_ok(),
        "removing a replica requires no backup"
    );
    assert!(
        begun(&operated_replication(), 3)
            .unwrap_err()
            .contains("nothing to do")
    );
    assert!(
        begun(&operated_replication(), 1)
            .unwrap_err()
            .starts_with("MDB745")
    );
    let mut galera = operated_replication();
    view_of(&mut galera).spec.mode = ClusterMode::Galera;
    assert!(begun(&galera, 5).unwrap_err().starts_with("MDB745"));
}

#[test]
fn a_failed_scale_out_is_cancelled_at_once_and_reported() {
    type Change = fn(&mut Snapshot);
    let fails: [(&str, Change); 4] = [
        ("ScaleOutError", |seen| {
            says(seen, "ScaledOut", false, "ScaleOutError");
        }),
        ("JobFailed", |seen| backups(seen).push(backup("JobFailed"))),
        ("Updating", |seen| says(seen, "Updated", false, "Updating")),
        ("move from db-0 to db-1", |seen| {
            view_of(seen).spec.primary_index = Some(Ordinal(1));
        }),
    ];
    for (words, change) in fails {
        let mut seen = operated_replication();
        let mut operation = on_the_way(&mut seen, 5);
        change(&mut seen);
        let step = next(&seen, &operation).unwrap().remove(0);
        assert!(
            step.emergency
                && step.act
                    == Action::Replicas {
                        from: 4,
                        to: 3,
                        failed: Some(failed(&step))
                    },
            "{step:?}"
        );
        operation.begin(&step, noon());
        view_of(&mut seen).spec.replicas = 3;
        let refusal = next(&seen, &operation).unwrap_err();
        assert!(
            refusal.starts_with("MDB775") && refusal.contains(words),
            "{refusal}"
        );
        own(&mut operation).adopts(&seen, &[]);
        let again = next(&seen, &operation);
        assert!(
            again.is_ok() || !again.unwrap_err().starts_with("MDB775"),
            "the user has corrected it before the resume"
        );
    }
}

fn failed(step: &Step) -> String {
    let Action::Replicas {
        failed: Some(failed),
        ..
    } = &step.act
    else {
        panic!("{step:?}")
    };
    failed.clone()
}

#[test]
fn the_conditions_are_checked_again_before_each_replica() {
    let mut seen = operated_replication();
    let operation = on_the_way(&mut seen, 5);
    at(&mut seen, 4, 4);
    assert_eq!(ids(&next(&seen, &operation).unwrap()), ["add db-4"]);
    let mut updating = seen.clone();
    says(&mut updating, "Updated", false, "Updating");
    assert!(
        next(&updating, &operation)
            .unwrap_err()
            .contains("Updating")
    );
    let mut stale = seen.clone();
    claims(&mut stale).push(named("data-db-4"));
    let refusal = next(&stale, &operation).unwrap_err();
    assert!(
        refusal.starts_with("MDB777") && refusal.contains("\"abort\""),
        "{refusal}"
    );
    let mut suspended = seen.clone();
    view_of(&mut suspended).spec.suspended = true;
    assert!(
        next(&suspended, &operation)
            .unwrap_err()
            .starts_with("MDB774")
    );
    let mut other = seen.clone();
    view_of(&mut other).spec.replicas = 7;
    assert!(next(&other, &operation).unwrap_err().starts_with("MDB712"));
    let mut blind = seen;
    operator_of(&mut blind).view = Fact::Unknown(Why::TimedOut(Duration::from_secs(3)));
    assert!(
        next(&blind, &operation)
            .unwrap_err()
            .contains("cannot be read")
    );
}

#[test]
fn replicas_leave_from_the_top_and_never_the_primary() {
    let mut seen = operated_replication();
    at(&mut seen, 5, 5);
    let new = begun(&seen, 2).unwrap().operation();
    assert_eq!(
        ids(&next(&seen, &new).unwrap()),
        ["remove db-4", "remove db-3", "remove db-2"]
    );
    let operation = on_the_way(&mut seen, 3);
    assert!(
        next(&seen, &operation)
            .unwrap_err()
            .contains("has not removed the replica yet")
    );
    at(&mut seen, 4, 4);
    assert_eq!(ids(&next(&seen, &operation).unwrap()), ["remove db-3"]);
    let mut wanted = operated_replication();
    (
        view_of(&mut wanted).spec.primary_index,
        view_of(&mut wanted).status.current_primary_index,
    ) = (Some(Ordinal(2)), Some(Ordinal(2)));
    let refusal = begun(&wanted, 2).unwrap_err();
    assert!(
        refusal.starts_with("MDB754") && refusal.contains("podIndex"),
        "{refusal}"
    );
    let mut frozen = operated_replication();
    view_of(&mut frozen).spec.update_strategy = Some("Never".to_owned());
    assert!(begun(&frozen, 2).unwrap_err().contains("Never"));
    assert!(
        begun(&frozen, 4).is_ok(),
        "the operator scales out all the same"
    );
}

#[test]
fn an_aborted_scale_out_is_reverted_completely() {
    let mut seen = operated_replication();
    let mut operation = on_the_way(&mut seen, 5);
    operation.aborting = true;
    says(&mut seen, "ScaledOut", false, "ScalingOut");
    let off = next(&seen, &operation).unwrap();
    assert_eq!(
        (ids(&off), &off[0].act),
        (
            vec!["settle at 3 replicas"],
            &Action::Replicas {
                from: 4,
                to: 3,
                failed: None
            }
        )
    );
    operation.begin(&off[0], noon());
    view_of(&mut seen).spec.replicas = 3;
    assert!(
        next(&seen, &operation)
            .unwrap_err()
            .contains("has not cancelled the scale-out yet")
    );
    says(&mut seen, "ScaledOut", true, "ScaledOut");
    claims(&mut seen).push(named("db-pb-scaleout"));
    assert_eq!(
        ids(&next(&seen, &operation).unwrap()),
        ["delete db-pb-scaleout"]
    );
    claims(&mut seen).pop();
    assert_eq!(next(&seen, &operation).unwrap_err(), "done");

    let mut seen = operated_replication();
    let mut operation = on_the_way(&mut seen, 5);
    at(&mut seen, 4, 4);
    operation.aborting = true;
    // Whether it has ever replicated or not.
    crate::model::testing::silence(&mut seen, 3);
    let back = next(&seen, &operation).unwrap();
    assert_eq!(ids(&back), ["remove db-3 again"]);
    operation.begin(&back[0], noon());
    view_of(&mut seen).spec.replicas = 3;
    assert!(
        next(&seen, &operation)
            .unwrap_err()
            .contains("has not removed the replica yet"),
        "it is not told otherwise"
    );
    at(&mut seen, 3, 3);
    assert_eq!(next(&seen, &operation).unwrap_err(), "done");
    view_of(&mut seen).spec.replicas = 6;
    assert_eq!(
        next(&seen, &operation).unwrap_err(),
        "done",
        "another client has set it"
    );
}

#[test]
fn a_scale_in_ends_where_it_is() {
    let mut seen = operated_replication();
    at(&mut seen, 5, 5);
    let mut operation = on_the_way(&mut seen, 3);
    operation.aborting = true;
    assert_eq!(
        ids(&next(&seen, &operation).unwrap()),
        ["settle at 5 replicas"],
        "the operator had not applied it"
    );
    at(&mut seen, 4, 4);
    assert_eq!(next(&seen, &operation).unwrap_err(), "done");
}

#[test]
fn what_is_not_waited_for_any_more_is_not_left_to_happen() {
    let mut seen = operated_replication();
    let operation = on_the_way(&mut seen, 4);
    let step = operation.settled(&seen).unwrap();
    assert_eq!(
        step.act,
        Action::Replicas {
            from: 4,
            to: 3,
            failed: None
        }
    );
    at(&mut seen, 4, 4);
    assert_eq!(operation.settled(&seen), None);
    seen.members
        .get_mut(&Ordinal(3))
        .unwrap()
        .pod
        .as_mut()
        .unwrap()
        .unscheduled = Some("no room".to_owned());
    let step = operation.settled(&seen).unwrap();
    assert_eq!(
        step.act,
        Action::Replicas {
            from: 4,
            to: 3,
            failed: None
        },
        "it may find a node hours later"
    );
    at(&mut seen, 7, 3);
    assert_eq!(operation.settled(&seen), None, "another client has set it");
}
