mod isolated_primary;
mod properties;
mod restart;
mod simulated_cluster;
mod storage;
mod stored;
mod unreadable_member;

use diagnose::report::refusal::loss_token::DataLossToken;
use model::cluster::journal_summary::MoveRecord;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;
use model::testing::{healthy_galera, healthy_replication, member_files_mut};

use diagnose::operation::goal::Goal;
use model::fact::{Fact, Why};
use model::kubernetes::UpdateStrategy;
use model::kubernetes::disruption::DisruptionBudget;

use crate::engine::decision::action::Action;
use crate::engine::decision::{Decision, Plan, Step};
use crate::engine::procedure::undo::ordinal_range_of_existing_pods;
use crate::lifecycle::intent::Intent;
use crate::lifecycle::journal::{Journal, Outcome};
use crate::operations::rolling::restart::refuse_overlapping_budgets;
use crate::operations::upgrade::UpgradeRequest;
use crate::testing::{begin_test_operation, default_intent, try_begin_operation};

fn plan_with_ids(ids: &[&str]) -> Plan {
    let steps = ids
        .iter()
        .map(|id| Step::new(id.to_string().into(), *id, Action::RemoveStopRecord))
        .collect();
    Plan {
        steps,
        ..Plan::default()
    }
}

#[test]
fn a_plan_is_covered_if_it_has_the_same_or_fewer_steps_in_the_same_order() {
    let confirmed = plan_with_ids(&["a", "b", "c"]);
    for ids in [&["a", "b", "c"][..], &["b", "c"], &["a", "c"], &[]] {
        assert!(
            plan_with_ids(ids).is_covered_by_confirmed_plan(&confirmed),
            "{ids:?}"
        );
    }
    for ids in [&["c", "a"][..], &["d"], &["a", "b", "c", "c"]] {
        assert!(
            !plan_with_ids(ids).is_covered_by_confirmed_plan(&confirmed),
            "{ids:?}"
        );
    }

    // A step that tidies up requires no confirmation.
    let mut with_cleanup = plan_with_ids(&["b", "tidy up", "c"]);
    with_cleanup.steps[1].skips_confirmation = true;
    assert!(with_cleanup.is_covered_by_confirmed_plan(&confirmed));

    let loss = Plan {
        possible_data_losses: vec![DataLossToken("seqno 5..7 on db-1".to_owned())],
        ..plan_with_ids(&["a"])
    };
    assert!(
        !loss.is_covered_by_confirmed_plan(&confirmed),
        "a new loss was not agreed to"
    );
    assert!(plan_with_ids(&["a"]).is_covered_by_confirmed_plan(&Plan {
        possible_data_losses: loss.possible_data_losses,
        ..confirmed
    }));
}

#[test]
fn a_healthy_cluster_stops_from_the_highest_ordinal_down() {
    let snapshot = healthy_galera();
    let operation = begin_test_operation(&Intent::Stop, &snapshot);
    assert_eq!(
        operation
            .task
            .bootstrap_node()
            .map(|bootstrap_node| bootstrap_node.ordinal),
        Some(Ordinal::new(0))
    );

    let Ok(Decision::Proceed(plan)) = operation.decide_next(&snapshot) else {
        panic!("no plan")
    };
    let ids: Vec<String> = plan.steps.iter().map(|step| step.id.to_string()).collect();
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

    let irreversible_ids: Vec<String> = plan
        .steps
        .iter()
        .filter(|step| step.is_irreversible)
        .map(|step| step.id.to_string())
        .collect();
    assert_eq!(irreversible_ids, ["stop db-0"]);
}

#[test]
fn a_range_that_another_client_wrote_ends_the_operation() {
    let mut snapshot = healthy_galera();
    let operation = begin_test_operation(&Intent::Stop, &snapshot);
    snapshot.target_workload_mut().replicas = 5;
    let Ok(Decision::Refuse(refusal)) = operation.decide_next(&snapshot) else {
        panic!("it continues")
    };
    assert_eq!(refusal.rule.code, "MDB712");
}

#[test]
fn the_matching_range_ends_at_the_highest_remaining_pod() {
    let mut snapshot = healthy_galera();
    assert_eq!(ordinal_range_of_existing_pods(&snapshot), None);

    snapshot.target_workload_mut().replicas = 2;
    assert_eq!(
        ordinal_range_of_existing_pods(&snapshot),
        Some(OrdinalRange {
            first: Ordinal::new(0),
            replicas: 3
        }),
        "db-2 is not stopped yet"
    );

    snapshot.members.remove(&Ordinal::new(2));
    assert_eq!(ordinal_range_of_existing_pods(&snapshot), None);

    // The lowest pod is missing while the others run. They must not be stopped.
    snapshot.target_workload_mut().replicas = 3;
    snapshot.members.remove(&Ordinal::new(0));
    assert_eq!(
        ordinal_range_of_existing_pods(&snapshot),
        Some(OrdinalRange {
            first: Ordinal::new(0),
            replicas: 2
        })
    );
}

#[test]
fn an_unfinished_rollout_prevents_a_stop_but_no_recovery() {
    let mut snapshot = healthy_galera();
    snapshot.target_workload_mut().current_revision = "db-old".to_owned();
    snapshot.target_workload_mut().update_revision = "db-new".to_owned();
    for (ordinal, revision) in [(0, "db-old"), (1, "db-old"), (2, "db-new")] {
        snapshot
            .members
            .get_mut(&Ordinal::new(ordinal))
            .unwrap()
            .pod
            .as_mut()
            .unwrap()
            .revision = Some(revision.to_owned());
    }

    let refusal_for = |snapshot: &Snapshot, goal: Goal| {
        try_begin_operation(&default_intent(goal), snapshot)
            .err()
            .and_then(Result::ok)
    };
    for strategy in [
        UpdateStrategy::RollingUpdate { partition: 2 },
        UpdateStrategy::RollingUpdate { partition: 0 },
        UpdateStrategy::OnDelete,
    ] {
        snapshot.target_workload_mut().update_strategy = strategy;
        assert_eq!(refusal_for(&snapshot, Goal::Recover), None);
        assert_eq!(
            refusal_for(&snapshot, Goal::Stop).unwrap().rule.code,
            "MDB707"
        );
    }
}

/// An init container may write the bootstrap switch at every start.
#[test]
fn a_pod_that_would_bootstrap_at_its_next_start_is_not_restarted() {
    let mut snapshot = healthy_galera();
    member_files_mut(&mut snapshot, 0).bootstrap_settings =
        vec!["file /etc/mysql/conf.d/wsrep.cnf".to_owned()];
    let image = Some("mariadb:10.11.99".to_owned());

    for (intent, is_refused) in [
        (Intent::Restart(None), true),
        (Intent::Restart(Some(Ordinal::new(0))), true),
        (Intent::Restart(Some(Ordinal::new(2))), false),
        (
            Intent::Upgrade(UpgradeRequest {
                image,
                ..UpgradeRequest::default()
            }),
            true,
        ),
    ] {
        let code = try_begin_operation(&intent, &snapshot)
            .err()
            .and_then(Result::ok)
            .map(|refusal| refusal.rule.code);
        assert_eq!(code, is_refused.then_some("MDB243"), "{intent:?}");
    }
    let refusal = try_begin_operation(&default_intent(Goal::Rebuild), &snapshot)
        .err()
        .unwrap()
        .unwrap();
    assert!(
        refusal.summary_with_evidence().contains("bootstrap"),
        "{refusal:?}"
    );
}

#[test]
fn a_pod_of_several_budgets_is_never_evicted() {
    let snapshot = healthy_galera();
    let Ok(Decision::Proceed(plan)) =
        begin_test_operation(&Intent::Restart(None), &snapshot).decide_next(&snapshot)
    else {
        panic!("no plan")
    };
    let budget = |name: &str, pods: &[&str]| DisruptionBudget {
        name: name.to_owned(),
        namespace: snapshot.target.namespace.clone(),
        disruptions_allowed: 1,
        requires_all_pods: false,
        is_status_up_to_date: true,
        covered_pods: pods.iter().map(|pod| (*pod).to_owned()).collect(),
    };

    let disjoint_budgets = [budget("one", &["db-0", "db-1"]), budget("other", &["db-2"])];
    assert!(refuse_overlapping_budgets(&snapshot, &plan, &disjoint_budgets).is_none());
    let refusal = refuse_overlapping_budgets(
        &snapshot,
        &plan,
        &[
            budget("one", &["db-0", "db-1"]),
            budget("all", &["db-1", "db-2"]),
        ],
    )
    .unwrap();
    assert_eq!(
        (refusal.rule.code, &refusal.evidence[..]),
        ("MDB791", &["selected by: one, all".to_owned()][..])
    );
}

#[test]
fn a_restart_deletes_the_pods_that_a_budget_would_never_let_it_evict() {
    let snapshot = healthy_galera();
    let mut operation = begin_test_operation(&Intent::Restart(None), &snapshot);
    let budget = |pod: &str, requires_all_pods| DisruptionBudget {
        name: format!("of-{pod}"),
        namespace: snapshot.target.namespace.clone(),
        disruptions_allowed: 0,
        requires_all_pods,
        is_status_up_to_date: true,
        covered_pods: [pod.to_owned()].into(),
    };
    let budgets = [budget("db-2", true), budget("db-1", false)];
    assert!(operation.task.adapt_to_budgets(&snapshot, &budgets));

    let Ok(Decision::Proceed(plan)) = operation.decide_next(&snapshot) else {
        panic!("no plan")
    };
    let descriptions = plan.steps.iter().map(|step| &step.description.full);
    let verbs: Vec<&str> = descriptions
        .filter_map(|text| text.split(' ').next())
        .collect();
    assert_eq!(verbs, ["delete", "evict", "evict"]);
    assert!(plan.steps[0].description.full.contains("of-db-2"));
}

#[test]
fn a_restore_of_some_tables_keeps_the_record_of_a_move() {
    let snapshot = healthy_galera();
    let is_kept_after = |goal| {
        let mut operation = begin_test_operation(&Intent::Stop, &snapshot).into_operation();
        operation.goal = goal;
        let mut journal = Journal {
            current_operation: Some(operation),
            move_record: Some(MoveRecord {
                workload_uid: String::new(),
                at: snapshot.taken_at,
                namespace: "shop".to_owned(),
                name: "new".to_owned(),
                description: "shop/new".to_owned(),
                is_in_same_context: true,
            }),
            ..Journal::default()
        };
        journal.end_operation(Outcome::Done, "me", snapshot.taken_at);
        journal.move_record.is_some()
    };
    assert!(is_kept_after(Goal::LogicalRestore) && is_kept_after(Goal::Stop));
    assert!(!is_kept_after(Goal::Start) && !is_kept_after(Goal::PhysicalRestore));
}
