//! Measures how long pods take to stop. A server that still runs when its pod's grace period ends
//! is killed and has to recover; a Galera member also loses its position. So the first pods show
//! whether the next ones may be stopped.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::member_lookup::member_pod;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;

use diagnose::manager;

use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, Note};

use crate::engine::decision::pod_termination::PodTermination;

/// Records what a snapshot shows about pods that are being deleted. Returns whether anything has
/// changed.
pub(crate) fn record_terminations(
    terminations: &mut BTreeMap<Ordinal, PodTermination>,
    snapshot: &Snapshot,
) -> bool {
    let before = terminations.clone();

    for (ordinal, member) in &snapshot.members {
        let Some(pod) = member
            .pod
            .as_ref()
            .filter(|pod| pod.deletion_timestamp.is_some())
        else {
            continue;
        };
        if terminations
            .get(ordinal)
            .is_none_or(|termination| termination.uid != pod.uid)
            && let Some(new_termination) = PodTermination::new(snapshot, member)
        {
            terminations.insert(*ordinal, new_termination);
        }
        if let Some(termination) = terminations
            .get_mut(ordinal)
            .filter(|termination| termination.uid == pod.uid)
        {
            termination.update_from_snapshot(snapshot, member, pod);
        }
    }

    for (ordinal, termination) in terminations
        .iter_mut()
        .filter(|(_, termination)| termination.timing.is_none())
    {
        let current_pod = member_pod(snapshot, *ordinal);
        if current_pod.is_none_or(|pod| pod.uid != termination.uid) {
            termination.record_removal(current_pod, snapshot.taken_at);
        }
    }

    *terminations != before
}

/// Records that the user knows which pods were killed at the end of their grace period. Called on
/// resume: the user has either seen the refusal about those pods, or will see them in the new plan.
pub(crate) fn acknowledge_killed_pods(memo: &mut Memo) {
    for termination in memo.pod_terminations.values_mut() {
        termination.is_grace_overrun_acknowledged |= termination.has_exceeded_grace_period();
    }
}

/// Replaces `decision` with a refusal if it would stop another pod after an earlier pod was killed
/// at the end of its grace period. Once the user has acknowledged that kill, only a note is added
/// to the plan. `pending_pods` are the pods still to be stopped, in order.
pub(crate) fn refuse_if_pod_was_killed(
    snapshot: &Snapshot,
    memo: &Memo,
    decision: Decision,
    pending_pods: &[Ordinal],
) -> Decision {
    let Decision::Proceed(mut plan) = decision else {
        return decision;
    };

    let unacknowledged = memo.pod_terminations.values().find(|termination| {
        termination.has_exceeded_grace_period() && !termination.is_grace_overrun_acknowledged
    });
    if let (Some(termination), Some(next)) = (unacknowledged, pending_pods.first())
        && plan
            .steps
            .first()
            .is_some_and(|step| leads_to_pod_stop(&step.action))
    {
        return Decision::Refuse(grace_period_exceeded_refusal(snapshot, termination, *next));
    }

    plan.notes
        .extend(grace_period_note(snapshot, memo, pending_pods));
    Decision::Proceed(plan)
}

/// Whether an action stops a pod, or moves clients because a pod is about to be stopped.
const fn leads_to_pod_stop(action: &Action) -> bool {
    match action {
        Action::SetImageAndPartition { from, to, .. } => to.partition < from.partition,
        Action::BeginPrimaryMove { primary_move } => primary_move.suspends_operator,
        Action::EvictPod { .. } | Action::DeletePods { .. } => true,
        _ => false,
    }
}

fn grace_period_exceeded_refusal(
    snapshot: &Snapshot,
    termination: &PodTermination,
    next: Ordinal,
) -> Refusal {
    let name = &snapshot.target.name;
    let pod = &termination.pod;
    let summary = format!(
        "{pod} {}, so {} is not stopped yet",
        termination.describe_grace_period_overrun(),
        snapshot.pod_name(next)
    );

    let exit_evidence = termination.server_exit.as_ref().map_or_else(
        || format!("how the server of {pod} ended: not seen; Kubernetes kills it when the grace period ends"),
        |end| format!("exit code of the server of {pod}: {} (SIGKILL)", end.exit_code),
    );
    let field_evidence = format!("set in: {}", manager::grace_period_field(snapshot));
    let duration_evidence = termination
        .timing
        .map(|gone| format!("time until it had stopped: {} s", gone.duration_seconds));

    Refusal::new(&rules::GRACE_PERIOD_EXCEEDED, summary)
        .with_evidence([
            format!(
                "terminationGracePeriodSeconds of {pod}: {}",
                termination.grace_seconds
            ),
            field_evidence,
        ])
        .with_evidence(duration_evidence)
        .with_evidence([exit_evidence])
        .suggest(Verb::Resume, name)
}

/// A note for the plan about how long the remaining pods may take to stop, and how long the pods
/// replaced so far took.
fn grace_period_note(snapshot: &Snapshot, memo: &Memo, pending_pods: &[Ordinal]) -> Option<Note> {
    let pods = pending_pods
        .iter()
        .filter_map(|ordinal| snapshot.members.get(ordinal)?.pod.as_ref());
    let graces: BTreeSet<u32> = pods
        .filter_map(|pod| pod.termination_grace_seconds)
        .collect();
    let shortest = graces.first()?;
    let longest_grace = graces.last()?;

    if let Some(termination) = memo
        .pod_terminations
        .values()
        .find(|termination| termination.has_exceeded_grace_period())
    {
        return Some(Note::warning(format!(
            "{} {}: another server that takes as long to stop is killed, too.",
            termination.pod,
            termination.describe_grace_period_overrun()
        )));
    }

    let allowed_time = if shortest == longest_grace {
        format!("{shortest} s")
    } else {
        format!("{shortest} to {longest_grace} s")
    };
    let measured = match slowest_termination_and_seconds(memo) {
        Some((termination, seconds)) => {
            format!(
                "; the longest took {seconds} s so far ({})",
                termination.pod
            )
        }
        None if pending_pods.len() > 1 => {
            "; how long it takes is measured at the first pod".to_owned()
        }
        None => String::new(),
    };
    Some(Note::detail(format!(
        "A server may take {allowed_time} to stop (terminationGracePeriodSeconds), then it is killed{measured}."
    )))
}

fn slowest_termination_and_seconds(memo: &Memo) -> Option<(&PodTermination, i64)> {
    let duration_of = |termination: &PodTermination| {
        termination
            .timing
            .map(|gone| gone.duration_seconds)
            .filter(|_| !termination.is_excluded_from_estimates)
    };
    let measured = memo
        .pod_terminations
        .values()
        .filter_map(|termination| Some((termination, duration_of(termination)?)));

    // A negative time means that the clocks of several API servers differ.
    measured
        .filter(|(_, seconds)| *seconds >= 0)
        .max_by_key(|(_, seconds)| *seconds)
}

/// The remark on termination times that is printed when the operation is complete.
#[must_use]
pub(crate) fn pod_shutdown_time_remark(memo: &Memo) -> Option<String> {
    if let Some(termination) = memo
        .pod_terminations
        .values()
        .find(|termination| termination.has_exceeded_grace_period())
    {
        let code = rules::GRACE_PERIOD_EXCEEDED.code;
        return Some(format!(
            "{} {} (terminationGracePeriodSeconds). Kubernetes kills a server then: see {code}.",
            termination.pod,
            termination.describe_grace_period_overrun()
        ));
    }

    let (termination, seconds) = slowest_termination_and_seconds(memo)?;
    Some(format!(
        "The slowest pod took {seconds} s to stop; its grace period is {} s ({}).",
        termination.grace_seconds, termination.pod
    ))
}
