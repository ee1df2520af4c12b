//! `operation abort`: removes new members again, or starts removed ones again, one at a time.

use std::collections::BTreeSet;

use crate::decide::can_stop::{Leave, Load, StopScope};
use crate::decide::operation::action::{Action, Range};
use crate::decide::operation::gates::{
    AGREE, JOIN, LEAVE, against, leaving, unobserved_change, wait,
};
use crate::decide::operation::memo::Memo;
use crate::decide::operation::plan::{Begun, Decision, Plan, Step};
use crate::decide::operation::undo::{retained, reverting_ranges, told};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::memo::Scale;
use super::steps::keep;
use super::whole::whole;
use super::{joiner, outwards, seeding};

/// The next step of the abort.
pub fn back(seen: &Snapshot, memo: &Memo, scale: &Scale, begun: &[Begun]) -> Decision {
    if let Some(wait) = unobserved_change(seen) {
        return wait;
    }
    let set = &seen.objects.stateful_set;
    let back = reverting_ranges(memo, begun, Range::of(set));
    let (now, history) = (Range::of(set), scale.history);

    if back.is_some()
        && now.end() >= memo.range.end()
        && let Some(step) = history.and_then(|history| joiner::deletion_step(seen, now, history))
    {
        return Decision::Go(Plan {
            steps: vec![step],
            ..Plan::default()
        });
    }

    let removes_newest = back
        .iter()
        .flatten()
        .next()
        .is_some_and(|(from, to)| to.replicas < from.replicas);
    let before_removal = history
        .filter(|_| removes_newest && leaving(seen, now).is_none())
        .and_then(|history| joiner::steps_before_removal(seen, now, history));
    if before_removal.is_none()
        && let Some(wait) = waits(seen, scale, begun, back.as_deref())
    {
        return wait;
    }

    // If another client has changed the range, it is left as it is.
    let back = back.unwrap_or_default();
    // The volumes of members that are removed again stay, whatever `whenScaled` is by now (safety B2).
    let leaves = back.iter().any(|(from, to)| to.replicas < from.replicas);
    let mut steps: Vec<Step> = (leaves && set.deletes_claims_when_scaled)
        .then(keep)
        .into_iter()
        .collect();
    steps.extend(before_removal.into_iter().flatten());
    steps.extend(
        back.into_iter()
            .map(|(from, to)| step(seen, scale, from, to)),
    );
    steps.extend(joiner::weight_restoration_step(seen, begun));
    steps.extend(seeding::unused(seen, scale));
    steps.extend(retained(seen, begun));
    if steps.is_empty() {
        Decision::Done
    } else {
        Decision::Go(Plan {
            steps,
            ..Plan::default()
        })
    }
}

/// What the next step of the abort waits for. `back`: the changes of the range that revert it. `None`: another client has changed the
/// range.
fn waits(
    seen: &Snapshot,
    scale: &Scale,
    begun: &[Begun],
    back: Option<&[(Range, Range)]>,
) -> Option<Decision> {
    let now = Range::of(&seen.objects.stateful_set);
    // The retention policy is restored only when all these pods are gone: it would delete their volumes (safety B2).
    if let Some(pod) = leaving(seen, now) {
        return Some(wait(format!("{} is stopping", pod.name), LEAVE));
    }
    if begun.iter().all(|step| step.act.range().is_none()) {
        return None;
    }
    let leaves = back?
        .first()
        .is_some_and(|(from, to)| to.replicas < from.replicas);
    match whole(seen, scale, now) {
        Ok(()) if leaves => {
            let ordinals: BTreeSet<_> = now.ordinals().next_back().into_iter().collect();
            let leave = if now.replicas == 2 {
                Leave::Cleanly
            } else {
                Leave::EitherWay
            };
            match against(
                seen,
                &StopScope {
                    ordinals,
                    nodes: false,
                    load: Load::Any,
                    leave,
                },
            ) {
                Ok(reasons) if reasons.is_empty() => None,
                Ok(reasons) => Some(wait(reasons.join("; "), AGREE)),
                Err(why) => Some(wait(why.to_string(), AGREE)),
            }
        }
        Ok(()) => None,
        // A pod that never became a member may be removed: that interrupts no transfer and loses no vote.
        Err(_) if leaves && whole(seen, scale, now.with(now.replicas - 1)).is_ok() => None,
        Err(why) => Some(wait(why, JOIN)),
    }
}

fn step(seen: &Snapshot, scale: &Scale, from: Range, to: Range) -> Step {
    let say = if to.replicas > from.replicas {
        let until = if scale.history.is_none() {
            "responds"
        } else {
            "is Synced"
        };
        format!(
            "start {} again, and wait until it {until}",
            seen.pod_name(Ordinal(to.start + to.replicas - 1))
        )
    } else {
        format!(
            "stop {} again, and wait until the others agree that it has left",
            seen.pod_name(Ordinal(to.end()))
        )
    };
    Step::new(
        format!("back to {}", told(to)),
        say,
        Action::Range { from, to },
    )
}

/// The range without a new pod that could not be scheduled. After a timeout it is set (safety B7): otherwise that pod might be scheduled
/// hours later, and join while no command checks it.
pub fn without_unscheduled(seen: &Snapshot, memo: &Memo) -> Option<Range> {
    let now = Range::of(&seen.objects.stateful_set);
    let pod = seen
        .members
        .get(&outwards::newest(memo, now)?)?
        .pod
        .as_ref()?;
    pod.unscheduled
        .is_some()
        .then(|| now.with(now.replicas - 1))
}
