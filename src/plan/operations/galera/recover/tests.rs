use std::collections::BTreeSet;

use diagnose::recover::{RecoveryStrategy, choose_recovery_strategy};
use diagnose::verdict::tests::galera::{
    make_non_primary, remove_from_views, start_sst, wait_for_unscheduled_member,
};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use model::testing::healthy_galera;

use crate::engine::decision::Decision;
use crate::operations::galera::progress::BootstrapChoice;
use crate::testing::NewOperation;

/// Experiments V3 and V16: a member that restarts without its saved view waits for the others
/// forever, and they wait for it.
#[test]
fn members_that_wait_for_each_other_are_waited_for_only_for_a_limited_time() {
    let mut snapshot = healthy_galera();
    wait_for_unscheduled_member(&mut snapshot);
    let healthy = healthy_galera();
    snapshot
        .members
        .insert(Ordinal::new(2), healthy.members[&Ordinal::new(2)].clone());
    make_non_primary(&mut snapshot, 2);
    remove_from_views(&mut snapshot, 0);
    remove_from_views(&mut snapshot, 1);
    model::testing::galera_state_mut(&mut snapshot, 2)
        .status
        .incoming_addresses
        .truncate(1);

    let RecoveryStrategy::Wait {
        bootstrap_after_timeout,
        ..
    } = choose_recovery_strategy(&snapshot)
    else {
        panic!("{:?}", choose_recovery_strategy(&snapshot))
    };
    assert_eq!(
        bootstrap_after_timeout,
        Some(BTreeSet::from([Ordinal::new(2)]))
    );

    // The time limit also applies to an operation that began while their containers happened to
    // have ended.
    let decide_after = |seconds| {
        let mut recovery = NewOperation::recovery(&snapshot);
        recovery.bootstrap().recovery.began_at = snapshot
            .taken_at
            .checked_sub(jiff::SignedDuration::from_secs(seconds))
            .ok();
        recovery.decide_next(&snapshot)
    };
    assert!(
        matches!(decide_after(100), Ok(Decision::Wait { .. })),
        "{:?}",
        decide_after(100)
    );
    let Ok(Decision::Proceed(plan)) = decide_after(130) else {
        panic!("{:?}", decide_after(130))
    };
    assert_eq!(
        [
            plan.steps[0].id.to_string().as_str(),
            plan.steps[1].id.to_string().as_str()
        ],
        ["try the start", "stop every pod"]
    );
}

/// The members have formed a cluster after the stop began: they continue to run, and the changes
/// for the stop are reverted.
#[test]
fn a_cluster_that_recovers_during_the_stop_continues_to_run() {
    let next_steps = |snapshot: &Snapshot, recovery: &NewOperation| match recovery
        .decide_next(snapshot)
        .unwrap()
    {
        Decision::Proceed(plan) => plan
            .steps
            .into_iter()
            .map(|step| (step.id.to_string(), step.skips_confirmation))
            .collect(),
        Decision::Wait { why, .. } => vec![(why, false)],
        Decision::Done => Vec::new(),
        Decision::Refuse(refusal) => panic!("{refusal:?}"),
    };

    let mut snapshot = healthy_galera();
    let mut recovery = NewOperation::recovery(&snapshot);
    assert_eq!(next_steps(&snapshot, &recovery), []);

    let stopped_range = recovery.original_ordinal_range.with_replicas(0);
    recovery.expected_ordinal_ranges.push(stopped_range);
    let mut stopped = snapshot.clone();
    stopped.target_workload_mut().replicas = 0;
    assert_eq!(
        next_steps(&stopped, &recovery),
        [("let every pod run".to_owned(), true)]
    );

    recovery.was_pvc_retention_delete = true;
    assert_eq!(
        next_steps(&snapshot, &recovery),
        [("restore whenScaled".to_owned(), true)]
    );

    let mut chosen = recovery.clone();
    chosen.choose(BootstrapChoice {
        ordinal: Ordinal::new(2),
        accepted_loss: None,
    });
    let Decision::Refuse(refusal) = chosen.decide_next(&snapshot).unwrap() else {
        panic!("db-2 did not bootstrap it")
    };
    assert_eq!(refusal.rule.code, "MDB712");

    start_sst(&mut snapshot, 2);
    assert_eq!(
        next_steps(&snapshot, &recovery),
        [("db-2 is joining and receives data".to_owned(), false)]
    );
}

#[test]
fn a_cluster_is_not_called_healthy_while_a_pod_is_not_ready() {
    use crate::engine::decision::begin_decision::BeginDecision;

    let mut snapshot = healthy_galera();
    assert!(matches!(
        super::decide_without_recovery(&snapshot),
        BeginDecision::NothingToDo(_)
    ));
    let member = snapshot.members.get_mut(&Ordinal::new(1)).unwrap();
    member.pod.as_mut().unwrap().is_ready = false;
    let decision = super::decide_without_recovery(&snapshot);
    assert!(matches!(decision, BeginDecision::Wait { why, .. } if why.ends_with("db-1")));
}
