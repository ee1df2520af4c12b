//! `operation abort`. After a scale-out it cancels what is not complete, and removes the new replicas again. A scale-in ends where it is:
//! the volume of a removed replica prevents the operator from adding one there.

use std::collections::BTreeSet;

use crate::decide::operation::action::{Action, Range};
use crate::decide::operation::gates::{LEAVE, leaving, unobserved_change, wait};
use crate::decide::operation::manager::{self, steering};
use crate::decide::operation::memo::Memo;
use crate::decide::operation::plan::{Decision, Plan, Step};
use crate::model::names::Ordinal;
use crate::model::operator::OperatorView;
use crate::model::snapshot::Snapshot;

use super::{Operated, PASSES, call_off, suspended, tidy, way};

/// The next step of the abort.
pub fn taken_back(seen: &Snapshot, memo: &Memo, operated: &Operated) -> Decision {
    let Some(view) = manager::view(seen) else {
        return steering::unread();
    };
    if let Some(wait) = unobserved_change(seen) {
        return wait;
    }
    let (now, before, told) = (
        Range::of(&seen.objects.stateful_set),
        memo.range,
        view.spec.replicas,
    );
    // Another client has changed it: it stays as it is.
    if !ours(operated, told, before) {
        return Decision::Done;
    }
    let out = operated.replicas > before.replicas;
    // After a scale-out, a smaller number means that this abort is removing a new replica.
    if now.replicas < told || (now.replicas > told && !out) {
        return go(call_off(seen, view, now, None));
    }
    if now.replicas > told {
        return wait(
            format!(
                "mariadb-operator has not removed the replica yet: {}",
                view.says()
            ),
            LEAVE,
        );
    }
    if let Some(pod) = leaving(seen, now) {
        return wait(format!("{} is stopping", pod.name), LEAVE);
    }
    if out && now.replicas > before.replicas {
        return leave_again(seen, memo, view, now);
    }
    ended(seen, operated, view, before)
}

/// Whether the object holds what this operation found there or wrote.
fn ours(operated: &Operated, told: u32, before: Range) -> bool {
    operated.told.contains(&told) || told == before.replicas
}

fn go(step: Step) -> Decision {
    Decision::Go(Plan {
        steps: vec![step],
        ..Plan::default()
    })
}

fn leave_again(seen: &Snapshot, memo: &Memo, view: &OperatorView, now: Range) -> Decision {
    if view.spec.suspended {
        return Decision::Refuse(suspended(seen, view));
    }
    let newest = Ordinal(now.end() - 1);
    if let Some(refusal) = way::inwards(seen, view, now, now.replicas - 1) {
        return Decision::Refuse(refusal.plugin(&format!("operation abort {}", seen.target.name)));
    }
    // A pod that never became a replica may be removed, if the others are healthy without it.
    let others =
        way::formation(seen).and_then(|formation| formation.whole(seen, &BTreeSet::from([newest])));
    if let Err(why) = others {
        return wait(why, PASSES);
    }
    if let Some(why) = way::closes(seen, view).into_iter().next() {
        return wait(why, PASSES);
    }
    let steps = (memo.range.replicas..now.replicas).rev().map(|left| {
        let pod = seen.pod_name(Ordinal(now.start + left));
        let act = Action::Replicas {
            from: left + 1,
            to: left,
            failed: None,
        };
        Step::new(
            format!("remove {pod} again"),
            format!("let mariadb-operator remove {pod} again; its volume stays"),
            act,
        )
    });
    Decision::Go(Plan {
        steps: steps.collect(),
        ..Plan::default()
    })
}

/// The object requests what runs. The abort ends when the condition of the operator confirms that, too.
fn ended(seen: &Snapshot, operated: &Operated, view: &OperatorView, before: Range) -> Decision {
    let scaled = view
        .status
        .condition("ScaledOut")
        .filter(|condition| condition.holds != Some(true) && !view.spec.suspended);
    if let Some(condition) = scaled {
        return wait(
            format!(
                "mariadb-operator has not cancelled the scale-out yet: ScaledOut is {condition}"
            ),
            PASSES,
        );
    }
    // A PVC that is unknown or still in use is left where it is: the abort does not depend on it.
    match tidy(seen, view) {
        Ok(Ok(Some(step))) if operated.reached > before.replicas => go(step),
        _ => Decision::Done,
    }
}

/// After a timeout, cancels a number that the operator has not applied yet: it would do so later, while no command checks the result
/// (safety B7). The same applies to a new pod that could not be scheduled.
pub fn settled(seen: &Snapshot, memo: &Memo, operated: &Operated) -> Option<Step> {
    let view = manager::view(seen)?;
    let now = Range::of(&seen.objects.stateful_set);
    if !operated.told.contains(&view.spec.replicas) {
        return None;
    }
    if view.spec.replicas != now.replicas {
        return Some(call_off(seen, view, now, None));
    }
    let newest = now
        .ordinals()
        .next_back()
        .filter(|newest| newest.0 >= memo.range.end())?;
    let pod = seen.members.get(&newest)?.pod.as_ref()?;
    pod.unscheduled
        .is_some()
        .then(|| call_off(seen, view, now.with(now.replicas - 1), None))
}
