//! Wherever the client is killed, an operation can be completed, or is reverted exactly.

use proptest::prelude::*;

use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::manifests::helper::BootstrapTestResult;
use diagnose::operation::goal::Goal;
use diagnose::report::refusal::Refusal;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;
use model::testing::NO_OTHER_CONTROLLERS;
use model::testing::noon;

use crate::engine::decision::Decision;
use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::lifecycle::abort::plan_operation_abort;
use crate::lifecycle::decide::decide_operation;
use crate::lifecycle::journal::Operation;
use crate::testing::{NewOperation, default_intent};

use super::simulated_cluster::{SimulatedGalera, simulated_state_uuid};

/// The point of a step before which the client is killed.
#[derive(Clone, Copy, Debug, PartialEq)]
enum KillPoint {
    JournalWrite,
    Action,
    Response,
}

#[derive(Debug)]
enum SimulatedRunEnd {
    Done,
    Refused(Refusal),
    Killed,
}

/// Runs an operation on the simulated cluster, like the real operation loop. `ticks` gives the
/// number of cluster events between two checks.
fn simulate_operation(
    cluster: &mut SimulatedGalera,
    operation: &mut Operation,
    ticks: &[usize],
    kill_point: Option<(usize, KillPoint)>,
) -> SimulatedRunEnd {
    let mut step_count = 0;
    for turn in 0..400 {
        (0..ticks[turn % ticks.len()]).for_each(|_| cluster.tick());
        let members_before = cluster.running_members();
        let snapshot = cluster.snapshot();
        let decision = if operation.is_aborting {
            plan_operation_abort(&snapshot, operation)
        } else {
            decide_operation(operation.goal, &operation.task, &snapshot, &operation.memo).unwrap()
        };
        let plan = match decision {
            Decision::Done => return SimulatedRunEnd::Done,
            Decision::Wait { .. } => continue,
            Decision::Refuse(refusal) => return SimulatedRunEnd::Refused(refusal),
            Decision::Proceed(plan) => plan,
        };

        assert!(
            operation.is_aborting || plan.is_covered_by_confirmed_plan(&operation.confirmed_plan),
            "{plan:?}"
        );
        let is_killed_at = |at| kill_point == Some((step_count, at));
        if is_killed_at(KillPoint::JournalWrite) {
            return SimulatedRunEnd::Killed;
        }

        let step = &plan.steps[0];
        assert!(
            cluster.stopping_count() == 0 || step.action.old_and_new_ordinal_range().is_none(),
            "another one is still leaving: {plan:?}"
        );
        operation.begin_step(step, noon());
        if is_killed_at(KillPoint::Action) {
            return SimulatedRunEnd::Killed;
        }

        let read_grastates = cluster.apply_action(&step.action);
        // The remaining members are always a majority: only one leaves at a time, by a graceful
        // shutdown (safety D1).
        assert!(cluster.stopping_count() <= 1, "two leave at once: {step:?}");
        if is_killed_at(KillPoint::Response) {
            return SimulatedRunEnd::Killed;
        }

        if let Some((_, to)) = step.action.old_and_new_ordinal_range() {
            operation.memo.expected_ordinal_ranges = vec![to];
        }
        let results = ActionResults {
            grastates_of_stopped_members: read_grastates.into_iter().collect(),
            startup_test_result: Some(BootstrapTestResult::OptionRead),
            ..ActionResults::default()
        };
        operation
            .task
            .record_result(&step.action, &results, operation.is_aborting);
        operation.memo.is_stop_record_current |= matches!(
            step.action,
            Action::RecordStop { .. } | Action::RemoveStopRecord
        );
        assert!(
            members_before.len() > 1 || !matches!(step.action, Action::DeleteBootstrapPod { .. }),
            "the only member is stopped"
        );
        step_count += 1;
    }
    panic!("it does not end: {operation:?}");
}

fn begin_on_cluster(
    goal: Goal,
    cluster: &SimulatedGalera,
    stopped: Option<&ClusterStopRecord>,
) -> Operation {
    let snapshot = cluster.snapshot();
    let new_operation =
        match default_intent(goal).decide_begin(&snapshot, &NO_OTHER_CONTROLLERS, stopped) {
            Ok(BeginDecision::Begin(memo, task)) => NewOperation {
                goal,
                memo: *memo,
                task,
            },
            other => panic!("{other:?}"),
        };

    match new_operation.decide_next(&snapshot) {
        Ok(Decision::Proceed(confirmed_plan)) => Operation {
            confirmed_plan,
            ..new_operation.into_operation()
        },
        other => panic!("{other:?}"),
    }
}

/// The operation after a round trip through the journal's JSON.
fn json_round_trip(operation: &Operation) -> Operation {
    serde_json::from_str(&serde_json::to_string(operation).unwrap()).unwrap()
}

fn stop_record_of(
    full: OrdinalRange,
    cluster: &SimulatedGalera,
    last_stopped_member: Ordinal,
) -> ClusterStopRecord {
    let template_image = cluster
        .snapshot()
        .target_workload()
        .pod_layout
        .image
        .clone();
    ClusterStopRecord {
        servers: None,
        stopped_at: noon(),
        stopped_by: "someone".to_owned(),
        original_ordinals: full,
        had_delete_on_scale_policy: false,
        last_stopped_member,
        state_uuid: simulated_state_uuid(),
        grastates: cluster.state.grastates.clone(),
        pod_images: std::collections::BTreeMap::new(),
        template_image,
        original_operator_settings: None,
    }
}

fn any_kill_point() -> impl Strategy<Value = Option<(usize, KillPoint)>> {
    let at = prop_oneof![
        Just(KillPoint::JournalWrite),
        Just(KillPoint::Action),
        Just(KillPoint::Response)
    ];
    prop_oneof![1 => Just(None), 8 => (0..12usize, at).prop_map(Some)]
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "sweep"]
    fn an_interrupted_operation_is_completed_or_reverted(
        (replicas, start) in (2..6u32, 0..3u32),
        last in 0..6u32,
        (stops, deletes, back, twice) in (any::<bool>(), any::<bool>(), any::<bool>(), any::<bool>()),
        first in any_kill_point(),
        second in any_kill_point(),
        ticks in prop::collection::vec(0..4usize, 1..5).prop_filter("time passes", |ticks| ticks.iter().any(|tick| *tick > 0)),
    ) {
        let full = OrdinalRange { first: Ordinal::new(start), replicas };
        let last = Ordinal::new(start + last % replicas);
        let mut small = if stops { SimulatedGalera::new(full, deletes) } else { SimulatedGalera::stopped(full, last) };
        let (goal, stopped) = if stops { (Goal::Stop, None) } else { (Goal::Start, Some(stop_record_of(full, &small, last))) };
        let before = small.state.clone();
        let mut operation = begin_on_cluster(goal, &small, stopped.as_ref());
        let mut end = simulate_operation(&mut small, &mut operation, &ticks, first);
        if matches!(end, SimulatedRunEnd::Killed) && twice {
            operation = json_round_trip(&operation);
            end = simulate_operation(&mut small, &mut operation, &ticks, second);
        }
        if matches!(end, SimulatedRunEnd::Killed) {
            operation = json_round_trip(&operation);
            operation.is_aborting = back;
            end = simulate_operation(&mut small, &mut operation, &ticks, None);
        }
        let no_return = operation.started_steps.iter().any(|step| step.is_irreversible);
        match end {
            SimulatedRunEnd::Done if operation.is_aborting => {
                prop_assert!(!no_return);
                prop_assert_eq!((small.state.range, small.state.deletes_pvcs), (before.range, before.deletes_pvcs));
                prop_assert_eq!(&small.state.running, &before.running);
                if goal == Goal::Start {
                    prop_assert_eq!(&small.state.grastates, &before.grastates, "the files are touched");
                }
                return Ok(());
            }
            SimulatedRunEnd::Refused(refusal) => {
                prop_assert!(operation.is_aborting && no_return && refusal.rule.code == "MDB718", "{refusal:?}");
                operation.is_aborting = false;
                let end = simulate_operation(&mut small, &mut operation, &ticks, None);
                prop_assert!(matches!(end, SimulatedRunEnd::Done), "{end:?}");
            }
            SimulatedRunEnd::Done => {}
            SimulatedRunEnd::Killed => prop_assert!(false, "it died without a cut"),
        }
        prop_assert!(!small.has_bootstrap_pod(), "the bootstrap pod is left");
        let whole = full.ordinals().collect();
        if goal == Goal::Stop {
            prop_assert_eq!((small.state.range, small.running_members().len()), (full.with_replicas(0), 0));
        } else {
            prop_assert_eq!((small.state.range, small.running_members()), (full, whole));
        }
    }
}
