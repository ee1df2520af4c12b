//! How long pods take to stop. A server that still runs when the grace period of its pod ends is killed, and has to recover; a Galera
//! member also loses its position. So the first pods show whether the next ones may be stopped.

mod one;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use crate::decide::rules::operations as rules;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::action::Action;
use super::manager;
use super::memo::Memo;
use super::plan::{Decision, Refusal};

pub use one::Departure;

/// Records what a check shows of pods that are being deleted. Returns whether that is new.
pub fn notice(departures: &mut BTreeMap<Ordinal, Departure>, seen: &Snapshot) -> bool {
    let before = departures.clone();
    for (ordinal, member) in &seen.members {
        let Some(pod) = member.pod.as_ref().filter(|pod| pod.deletion.is_some()) else {
            continue;
        };
        if departures
            .get(ordinal)
            .is_none_or(|known| known.uid != pod.uid)
            && let Some(new) = Departure::new(seen, member)
        {
            departures.insert(*ordinal, new);
        }
        if let Some(known) = departures
            .get_mut(ordinal)
            .filter(|known| known.uid == pod.uid)
        {
            known.observed_at(seen, member, pod);
        }
    }
    for (ordinal, known) in departures
        .iter_mut()
        .filter(|(_, known)| known.gone.is_none())
    {
        let now = seen
            .members
            .get(ordinal)
            .and_then(|member| member.pod.as_ref());
        if now.is_none_or(|pod| pod.uid != known.uid) {
            known.left(now, seen.taken);
        }
    }
    *departures != before
}

/// A user who resumes the operation has seen the refusal, or reads it in the plan.
pub fn acknowledge(memo: &mut Memo) {
    memo.departures
        .values_mut()
        .for_each(|departure| departure.told |= departure.outstayed());
}

/// The decision, or a refusal if it would stop another pod after one was killed at the end of its grace period and the user does not know
/// that yet. `open`: the pods that are still to be stopped, the next one first.
pub fn heeded(seen: &Snapshot, memo: &Memo, decision: Decision, open: &[Ordinal]) -> Decision {
    let Decision::Go(mut plan) = decision else {
        return decision;
    };
    let untold = memo
        .departures
        .values()
        .find(|departure| departure.outstayed() && !departure.told);
    if let (Some(departure), Some(next)) = (untold, open.first())
        && plan.steps.first().is_some_and(|step| takes(&step.act))
    {
        return Decision::Refuse(refusal(seen, departure, *next));
    }
    plan.notes.extend(note(seen, memo, open));
    Decision::Go(plan)
}

/// Whether it stops a pod, or moves clients because a pod is about to be stopped.
const fn takes(act: &Action) -> bool {
    match act {
        Action::Rollout { from, to, .. } => to.partition < from.partition,
        Action::Evict { .. } | Action::DeletePods { .. } | Action::MovePrimary { .. } => true,
        _ => false,
    }
}

fn refusal(seen: &Snapshot, departure: &Departure, next: Ordinal) -> Refusal {
    let (name, pod) = (&seen.target.name, &departure.pod);
    let summary = format!(
        "{pod} {}, so {} is not stopped yet",
        departure.told(),
        seen.pod_name(next)
    );
    let end = departure.end.as_ref().map_or_else(
        || format!("how the server of {pod} ended: not seen; Kubernetes kills it when the grace period ends"),
        |end| format!("exit code of the server of {pod}: {} (SIGKILL)", end.exit_code),
    );
    let field = format!("set in: {}", manager::grace_period_field(seen));
    let took = departure
        .gone
        .map(|gone| format!("time until it had stopped: {} s", gone.after_seconds));
    Refusal::new(&rules::OUTSTAYED, summary)
        .because([
            format!(
                "terminationGracePeriodSeconds of {pod}: {}",
                departure.grace
            ),
            field,
        ])
        .because(took)
        .because([end])
        .plugin(&format!("operation resume {name}"))
}

/// How long the next ones may take, and how long the first ones took.
fn note(seen: &Snapshot, memo: &Memo, open: &[Ordinal]) -> Option<String> {
    let pods = open
        .iter()
        .filter_map(|ordinal| seen.members.get(ordinal)?.pod.as_ref());
    let graces: BTreeSet<u32> = pods.filter_map(|pod| pod.grace).collect();
    let (least, most) = (graces.first()?, graces.last()?);
    if let Some(departure) = memo
        .departures
        .values()
        .find(|departure| departure.outstayed())
    {
        return Some(format!(
            "{} {}: another server that takes as long to stop is killed, too.",
            departure.pod,
            departure.told()
        ));
    }
    let time = if least == most {
        format!("{least} s")
    } else {
        format!("{least} to {most} s")
    };
    let measured = match longest(memo) {
        Some((departure, took)) => {
            format!("; the longest took {took} s so far ({})", departure.pod)
        }
        None if open.len() > 1 => "; how long it takes is measured at the first pod".to_owned(),
        None => String::new(),
    };
    Some(format!(
        "A server may take {time} to stop (terminationGracePeriodSeconds), then it is killed{measured}."
    ))
}

fn longest(memo: &Memo) -> Option<(&Departure, i64)> {
    let gone = |departure: &Departure| {
        departure
            .gone
            .map(|gone| gone.after_seconds)
            .filter(|_| !departure.apart)
    };
    let measured = memo
        .departures
        .values()
        .filter_map(|departure| Some((departure, gone(departure)?)));
    // A negative time means that the clocks of several API servers differ.
    measured
        .filter(|(_, took)| *took >= 0)
        .max_by_key(|(_, took)| *took)
}

/// The remark when the operation is complete.
#[must_use]
pub fn told(memo: &Memo) -> Option<String> {
    if let Some(departure) = memo
        .departures
        .values()
        .find(|departure| departure.outstayed())
    {
        let code = rules::OUTSTAYED.code;
        return Some(format!(
            "{} {} (terminationGracePeriodSeconds). Kubernetes kills a server then: see {code}.",
            departure.pod,
            departure.told()
        ));
    }
    let (departure, took) = longest(memo)?;
    Some(format!(
        "The slowest pod took {took} s to stop; its grace period is {} s ({}).",
        departure.grace, departure.pod
    ))
}
