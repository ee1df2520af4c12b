//! Wherever the client is killed, an operation can be completed, or is reverted exactly.

use proptest::prelude::*;

use crate::decide::helper::TrialResult;
use crate::decide::operation::abort::undo;
use crate::decide::operation::action::{Action, Range};
use crate::decide::operation::beginning::Beginning;
use crate::decide::operation::decide;
use crate::decide::operation::goal::Goal;
use crate::decide::operation::journal::Operation;
use crate::decide::operation::plan::{Decision, Refusal};
use crate::decide::operation::stopped::Stopped;
use crate::decide::operation::testing::{New, UNMANAGED, plainly};
use crate::model::names::Ordinal;
use crate::model::testing::noon;

use super::small::{Small, history};

/// Before which part of a step the client is killed.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Cut {
    Begin,
    Act,
    Answer,
}

#[derive(Debug)]
enum RunEnd {
    Done,
    Refused(Refusal),
    Dead,
}

/// As `carry_out` does it, on the small cluster. `ticks`: how much happens between two checks.
fn carry_out(
    small: &mut Small,
    operation: &mut Operation,
    ticks: &[usize],
    cut: Option<(usize, Cut)>,
) -> RunEnd {
    let mut steps = 0;
    for turn in 0..400 {
        (0..ticks[turn % ticks.len()]).for_each(|_| small.tick());
        let before = small.members();
        let seen = small.snapshot();
        let decision = if operation.aborting {
            undo(&seen, operation)
        } else {
            decide(operation.goal, &operation.task, &seen, &operation.memo).unwrap()
        };
        let plan = match decision {
            Decision::Done => return RunEnd::Done,
            Decision::Wait { .. } => continue,
            Decision::Refuse(refusal) => return RunEnd::Refused(refusal),
            Decision::Go(plan) => plan,
        };
        assert!(
            operation.aborting || plan.is_within(&operation.plan),
            "{plan:?}"
        );
        let dies = |at| cut == Some((steps, at));
        if dies(Cut::Begin) {
            return RunEnd::Dead;
        }
        let step = &plan.steps[0];
        assert!(
            small.leaves() == 0 || step.act.range().is_none(),
            "another one is still leaving: {plan:?}"
        );
        operation.begin(step, noon());
        if dies(Cut::Act) {
            return RunEnd::Dead;
        }
        let learned = small.act(&step.act);
        // The remaining members are always a majority: only one leaves at a time, by a graceful shutdown (safety D1).
        assert!(small.leaves() <= 1, "two leave at once: {step:?}");
        if dies(Cut::Answer) {
            return RunEnd::Dead;
        }
        if let Some((_, to)) = step.act.range() {
            operation.memo.ranges = vec![to];
        }
        operation.memo.closed.extend(learned);
        if matches!(step.act, Action::TryStart { .. }) {
            operation.memo.trial = Some(TrialResult::Reached);
        }
        operation.memo.recorded |= matches!(step.act, Action::Record { .. } | Action::Forget);
        assert!(
            before.len() > 1 || !matches!(step.act, Action::EndBootstrap { .. }),
            "the only member is stopped"
        );
        steps += 1;
    }
    panic!("it does not end: {operation:?}");
}

fn begun(goal: Goal, small: &Small, stopped: Option<&Stopped>) -> Operation {
    let seen = small.snapshot();
    let new = match plainly(goal).begin(&seen, &UNMANAGED, stopped) {
        Ok(Beginning::Begin(memo, task)) => New {
            goal,
            memo: *memo,
            task,
        },
        other => panic!("{other:?}"),
    };
    match new.next(&seen) {
        Ok(Decision::Go(plan)) => Operation {
            plan,
            ..new.operation()
        },
        other => panic!("{other:?}"),
    }
}

/// As the journal keeps it.
fn written(operation: &Operation) -> Operation {
    serde_json::from_str(&serde_json::to_string(operation).unwrap()).unwrap()
}

fn record(full: Range, small: &Small, last: Ordinal) -> Stopped {
    let image = small.snapshot().objects.stateful_set.layout.image;
    Stopped {
        at: noon(),
        by: "someone".to_owned(),
        range: full,
        deleted_claims: false,
        last,
        state_uuid: history(),
        positions: small.kept.disks.clone(),
        images: std::collections::BTreeMap::new(),
        image,
        steering: None,
    }
}

fn cut() -> impl Strategy<Value = Option<(usize, Cut)>> {
    let at = prop_oneof![Just(Cut::Begin), Just(Cut::Act), Just(Cut::Answer)];
    prop_oneof![1 => Just(None), 8 => (0..12usize, at).prop_map(Some)]
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn an_interrupted_operation_is_completed_or_reverted(
        (replicas, start) in (2..6u32, 0..3u32),
        last in 0..6u32,
        (stops, deletes, back, twice) in (any::<bool>(), any::<bool>(), any::<bool>(), any::<bool>()),
        first in cut(),
        second in cut(),
        ticks in prop::collection::vec(0..4usize, 1..5).prop_filter("time passes", |ticks| ticks.iter().any(|tick| *tick > 0)),
    ) {
        let full = Range { start, replicas };
        let last = Ordinal(start + last % replicas);
        let mut small = if stops { Small::new(full, deletes) } else { Small::stopped(full, last) };
        let (goal, stopped) = if stops { (Goal::Stop, None) } else { (Goal::Start, Some(record(full, &small, last))) };
        let before = small.kept.clone();
        let mut operation = begun(goal, &small, stopped.as_ref());
        let mut end = carry_out(&mut small, &mut operation, &ticks, first);
        if matches!(end, RunEnd::Dead) && twice {
            operation = written(&operation);
            end = carry_out(&mut small, &mut operation, &ticks, second);
        }
        if matches!(end, RunEnd::Dead) {
            operation = written(&operation);
            operation.aborting = back;
            end = carry_out(&mut small, &mut operation, &ticks, None);
        }
        let no_return = operation.begun.iter().any(|step| step.no_return);
        match end {
            RunEnd::Done if operation.aborting => {
                prop_assert!(!no_return);
                prop_assert_eq!((small.kept.range, small.kept.deletes), (before.range, before.deletes));
                prop_assert_eq!(&small.kept.running, &before.running);
                if goal == Goal::Start {
                    prop_assert_eq!(&small.kept.disks, &before.disks, "the files are touched");
                }
                return Ok(());
            }
            RunEnd::Refused(refusal) => {
                prop_assert!(operation.aborting && no_return && refusal.rule.code == "MDB718", "{refusal:?}");
                operation.aborting = false;
                let end = carry_out(&mut small, &mut operation, &ticks, None);
                prop_assert!(matches!(end, RunEnd::Done), "{end:?}");
            }
            RunEnd::Done => {}
            RunEnd::Dead => prop_assert!(false, "it died without a cut"),
        }
        prop_assert!(!small.has_bootstrap_node(), "the bootstrap pod is left");
        let whole = full.ordinals().collect();
        if goal == Goal::Stop {
            prop_assert_eq!((small.kept.range, small.members().len()), (full.with(0), 0));
        } else {
            prop_assert_eq!((small.kept.range, small.members()), (full, whole));
        }
    }
}
