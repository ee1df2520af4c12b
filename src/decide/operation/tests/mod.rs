mod apart;
mod properties;
mod restart;
mod small;
mod storage;
mod stored;
mod unread;

use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::testing::{files_of, healthy_galera, healthy_replication};

use super::action::{Action, Range};
use super::goal::Goal;
use super::intent::Intent;
use super::plan::{Decision, Loss, Plan, Step};
use super::restart::never_evicted;
use super::testing::{begun, new, plainly};
use super::undo::true_range;
use super::upgrade::UpgradeRequest;
use crate::decide::finding::NextCommand;
use crate::model::disruption::Budget;
use crate::model::fact::{Fact, Why};
use crate::model::kubernetes::UpdateStrategy;

fn plan(ids: &[&str]) -> Plan {
    let steps = ids
        .iter()
        .map(|id| Step::new(*id, *id, Action::Forget))
        .collect();
    Plan {
        steps,
        ..Plan::default()
    }
}

#[test]
fn a_plan_is_within_another_if_it_does_the_same_in_the_same_order_or_less() {
    let confirmed = plan(&["a", "b", "c"]);
    for ids in [&["a", "b", "c"][..], &["b", "c"], &["a", "c"], &[]] {
        assert!(plan(ids).is_within(&confirmed), "{ids:?}");
    }
    for ids in [&["c", "a"][..], &["d"], &["a", "b", "c", "c"]] {
        assert!(!plan(ids).is_within(&confirmed), "{ids:?}");
    }
    // A step that tidies up requires no confirmation.
    let mut tidies = plan(&["b", "tidy up", "c"]);
    tidies.steps[1].unasked = true;
    assert!(tidies.is_within(&confirmed));
    let loss = Plan {
        losses: vec![Loss("seqno 5..7 on db-1".to_owned())],
        ..plan(&["a"])
    };
    assert!(!loss.is_within(&confirmed), "a new loss was not agreed to");
    assert!(plan(&["a"]).is_within(&Plan {
        losses: loss.losses,
        ..confirmed
    }));
}

#[test]
fn a_healthy_cluster_stops_from_the_top_and_the_lowest_is_the_last() {
    let seen = healthy_galera();
    let memo = new(&Intent::Stop, &seen);
    assert_eq!(
        memo.bootstrap_node
            .map(|bootstrap_node| bootstrap_node.ordinal),
        Some(Ordinal(0))
    );
    let Ok(Decision::Go(plan)) = memo.next(&seen) else {
        panic!("no plan")
    };
    let ids: Vec<&str> = plan.steps.iter().map(|step| step.id.as_str()).collect();
    let expected = [
        "try the start",
        "stop db-2",
        "read the state files of db-2",
        "stop db-1",
        "read the state files of db-1",
        "stop db-0",
        "read the state files of db-0",
        "write it down",
    ];
    assert_eq!(ids, expected);
    let without_return: Vec<&str> = plan
        .steps
        .iter()
        .filter(|step| step.no_return)
        .map(|step| step.id.as_str())
        .collect();
    assert_eq!(without_return, ["stop db-0"]);
}

#[test]
fn a_range_that_another_client_wrote_ends_the_operation() {
    let mut seen = healthy_galera();
    let memo = new(&Intent::Stop, &seen);
    seen.objects.stateful_set.replicas = 5;
    let Ok(Decision::Refuse(refusal)) = memo.next(&seen) else {
        panic!("it continues")
    };
    assert_eq!(refusal.rule.code, "MDB712");
}

#[test]
fn replication_is_refused_before_anything_is_touched() {
    let Err(Ok(refusal)) = begun(&Intent::Stop, &healthy_replication()) else {
        panic!("it begins")
    };
    assert_eq!(refusal.rule.code, "MDB710");
}

#[test]
fn the_true_range_is_that_of_the_highest_pod_that_stays() {
    let mut seen = healthy_galera();
    assert_eq!(true_range(&seen), None);
    seen.objects.stateful_set.replicas = 2;
    assert_eq!(
        true_range(&seen),
        Some(Range {
            start: 0,
            replicas: 3
        }),
        "db-2 is not stopped yet"
    );
    seen.members.remove(&Ordinal(2));
    assert_eq!(true_range(&seen), None);
    // The lowest is missing while the others run: they must not be stopped.
    seen.objects.stateful_set.replicas = 3;
    seen.members.remove(&Ordinal(0));
    assert_eq!(
        true_range(&seen),
        Some(Range {
            start: 0,
            replicas: 2
        })
    );
}

/// A StatefulSet at 0 forgets its older revision, so a recovery is refused until all pods are to get the newest.
#[test]
fn a_paused_rollout_prevents_a_recovery() {
    let mut seen = healthy_galera();
    seen.objects.stateful_set.current_revision = "db-old".to_owned();
    seen.objects.stateful_set.update_revision = "db-new".to_owned();
    for (ordinal, revision) in [(0, "db-old"), (1, "db-old"), (2, "db-new")] {
        seen.members
            .get_mut(&Ordinal(ordinal))
            .unwrap()
            .pod
            .as_mut()
            .unwrap()
            .revision = Some(revision.to_owned());
    }
    let refused =
        |seen: &Snapshot, goal: Goal| begun(&plainly(goal), seen).err().and_then(Result::ok);
    for (strategy, way) in [
        (
            UpdateStrategy::RollingUpdate { partition: 2 },
            "patch statefulset db --type=merge",
        ),
        (UpdateStrategy::OnDelete, "delete pod db-0 db-1"),
    ] {
        seen.objects.stateful_set.update_strategy = strategy;
        let refusal = refused(&seen, Goal::Recover).unwrap();
        assert_eq!(refusal.rule.code, "MDB707");
        let NextCommand::Kubectl(words) = &refusal.by_hand[0] else {
            panic!("{refusal:?}")
        };
        assert!(words.join(" ").starts_with(way), "{words:?}");
        assert!(
            refusal
                .because
                .contains(&"revision of db-2: db-new".to_owned()),
            "{refusal:?}"
        );
    }
    seen.objects.stateful_set.update_strategy = UpdateStrategy::RollingUpdate { partition: 0 };
    assert!(
        refused(&seen, Goal::Recover).is_none(),
        "the user has released the newest one to all"
    );
    assert_eq!(
        refused(&seen, Goal::Stop).map(|refusal| refusal.rule.code),
        Some("MDB707"),
        "it can finish by itself"
    );
}

/// An init container may write the switch at every start.
#[test]
fn a_pod_that_would_bootstrap_at_its_next_start_is_not_restarted() {
    let mut seen = healthy_galera();
    files_of(&mut seen, 0).bootstrap_switches = vec!["file /etc/mysql/conf.d/wsrep.cnf".to_owned()];
    let image = Some("mariadb:11.8.7".to_owned());
    for (intent, refused) in [
        (Intent::Restart(None), true),
        (Intent::Restart(Some(Ordinal(0))), true),
        (Intent::Restart(Some(Ordinal(2))), false),
        (plainly(Goal::Rebuild), true),
        (
            Intent::Upgrade(UpgradeRequest {
                image,
                ..UpgradeRequest::default()
            }),
            true,
        ),
    ] {
        let code = begun(&intent, &seen)
            .err()
            .and_then(Result::ok)
            .map(|refusal| refusal.rule.code);
        assert_eq!(code, refused.then_some("MDB243"), "{intent:?}");
    }
}

#[test]
fn a_pod_of_several_budgets_is_never_evicted() {
    let seen = healthy_galera();
    let Ok(Decision::Go(plan)) = new(&Intent::Restart(None), &seen).next(&seen) else {
        panic!("no plan")
    };
    let budget = |name: &str, pods: &[&str]| Budget {
        name: name.to_owned(),
        namespace: seen.target.namespace.clone(),
        allowed: 1,
        current: true,
        pods: pods.iter().map(|pod| (*pod).to_owned()).collect(),
    };
    let apart = [budget("one", &["db-0", "db-1"]), budget("other", &["db-2"])];
    assert!(never_evicted(&seen, &plan, &apart).is_none());
    let refusal = never_evicted(
        &seen,
        &plan,
        &[
            budget("one", &["db-0", "db-1"]),
            budget("all", &["db-1", "db-2"]),
        ],
    )
    .unwrap();
    assert_eq!(
        (refusal.rule.code, &refusal.because[..]),
        ("MDB791", &["selected by: one, all".to_owned()][..])
    );
}
