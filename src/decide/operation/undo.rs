//! Reverts the steps of an operation, the last one first, each only if the field still has the value that was written (safety E3).

use crate::model::galera::Groups;
use crate::model::kubernetes::Pod;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::action::{Action, Range};
use super::gates::{JOIN, together, unobserved_change, wait};
use super::manager::steering;
use super::memo::Memo;
use super::plan::{Begun, Decision, Plan, Step};

/// What to revert next. `stops`: the operation stops members, so each has to join again before the next one is started.
#[must_use]
pub fn reverted(seen: &Snapshot, memo: &Memo, begun: &[Begun], stops: bool) -> Decision {
    if let Some(wait) = unobserved_change(seen) {
        return wait;
    }
    let steered = begun.iter().any(|step| step.act.steering().is_some());
    if steered && !steering::is_readable(seen) {
        return steering::unread();
    }
    let now = Range::of(&seen.objects.stateful_set);
    // If another client has changed the range, it is left as it is.
    let back = reverting_ranges(memo, begun, now).unwrap_or_default();
    // Members without a quorum do not agree before the others are back.
    let without_quorum = !back.is_empty() && Groups::of(seen).primaries().next().is_none();
    if stops
        && now.replicas > 0
        && !without_quorum
        && let Some(bootstrap_node) = memo.bootstrap_node
        && let Err(why) = together(seen, &now.ordinals().collect(), bootstrap_node.state_uuid)
    {
        return wait(why, JOIN);
    }
    let mut steps: Vec<Step> = files_back(seen, memo, begun);
    steps.extend(back.into_iter().map(|(from, to)| step(seen, from, to)));
    steps.extend(retained(seen, begun));
    steps.extend(steering::reverted(seen, memo, begun));
    if steps.is_empty() {
        Decision::Done
    } else {
        Decision::Go(Plan {
            steps,
            ..Plan::default()
        })
    }
}

/// Restores `whenScaled` if this operation has changed it.
pub fn retained(seen: &Snapshot, begun: &[Begun]) -> Option<Step> {
    let changed = begun
        .iter()
        .any(|step| step.act == Action::WhenScaled { delete: false });
    (changed && !seen.objects.stateful_set.deletes_claims_when_scaled)
        .then(Step::restore_when_scaled)
}

/// The steps that restore changed state files, before a server may start on them.
fn files_back(seen: &Snapshot, memo: &Memo, begun: &[Begun]) -> Vec<Step> {
    let written = begun
        .iter()
        .filter(|step| !step.back)
        .filter_map(|step| match &step.undo {
            Some(Action::Write {
                ordinal,
                datadir,
                change,
            }) => Some((*ordinal, datadir, change)),
            _ => None,
        });
    let open = written.filter(|(ordinal, ..)| !memo.recovery.restored.contains(ordinal));
    open.map(|(ordinal, datadir, change)| {
        let pod = seen.pod_name(ordinal);
        let act = Action::Write {
            ordinal,
            datadir: datadir.clone(),
            change: change.clone(),
        };
        Step::new(
            format!("put back grastate.dat of {pod}"),
            format!("restore grastate.dat of {pod}"),
            act,
        )
    })
    .collect()
}

/// The changes of the range that lead back from `now` to where it began, first to last. `None`: `now` is no value that this
/// operation wrote or found.
pub fn reverting_ranges(memo: &Memo, begun: &[Begun], now: Range) -> Option<Vec<(Range, Range)>> {
    let mut changes: Vec<(Range, Range)> = Vec::new();
    for change in begun
        .iter()
        .filter(|step| !step.back)
        .filter_map(|step| step.act.range())
    {
        if !changes.contains(&change) {
            changes.push(change);
        }
    }
    if changes.is_empty() {
        return memo.ranges.contains(&now).then(Vec::new);
    }
    // Also if a later step has written this value: no member is stopped again to reach it.
    if changes[0].0 == now {
        return Some(Vec::new());
    }
    let last = changes.iter().rposition(|(_, to)| *to == now)?;
    Some(
        changes[..=last]
            .iter()
            .rev()
            .map(|(from, to)| (*to, *from))
            .collect(),
    )
}

/// A range, as a step names it.
pub fn told(range: Range) -> String {
    format!(
        "replicas {}, ordinals.start {}",
        range.replicas, range.start
    )
}

fn step(seen: &Snapshot, from: Range, to: Range) -> Step {
    let say = if to.replicas == from.replicas + 1 {
        format!(
            "start {} again, and wait until it is Synced",
            seen.pod_name(Ordinal(to.start + to.replicas - 1))
        )
    } else {
        format!("set the StatefulSet back to {}", told(to))
    };
    Step::new(
        format!("back to {}", told(to)),
        say,
        Action::Range { from, to },
    )
}

/// After a timeout: the step that sets the StatefulSet back to what is true of its pods, or else to `or`. `None`: it is so already, or
/// another client has changed it.
pub fn set_back(seen: &Snapshot, memo: &Memo, begun: &[Begun], or: Option<Range>) -> Option<Step> {
    let (from, to) = (
        Range::of(&seen.objects.stateful_set),
        true_range(seen).or(or)?,
    );
    // A pod that is missing for other reasons than a change of this operation must return.
    let changed = begun.iter().any(|step| step.act.range().is_some());
    if !changed || !memo.ranges.contains(&from) {
        return None;
    }
    let say = "set replicas back to the number of pods that exist";
    Some(
        Step::new(
            format!("settle at {} replicas", to.replicas),
            say,
            Action::Range { from, to },
        )
        .reverting(),
    )
}

/// The range that matches the pods now. `None`: the StatefulSet has it already.
pub fn true_range(seen: &Snapshot) -> Option<Range> {
    let now = Range::of(&seen.objects.stateful_set);
    let stays = |ordinal: &Ordinal, pod: &Pod| {
        ordinal.0 >= now.start && pod.name == seen.pod_name(*ordinal) && pod.deletion.is_none()
    };
    let staying = seen
        .members
        .iter()
        .filter(|(ordinal, member)| member.pod.as_ref().is_some_and(|pod| stays(ordinal, pod)));
    let replicas = staying
        .map(|(ordinal, _)| ordinal.0 - now.start + 1)
        .max()
        .unwrap_or(0);
    let is = now.with(replicas);
    (is != now).then_some(is)
}
