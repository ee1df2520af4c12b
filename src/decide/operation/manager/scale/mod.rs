//! Scales the replicas of a cluster of mariadb-operator: `spec.replicas` of its object changes by one, and again only when the servers,
//! the StatefulSet and the operator's conditions confirm the last change ([`way`]). The operator takes a backup for a new replica and
//! restores it there. If anything would prevent that, the operation does not begin, or is cancelled.

mod back;
#[cfg(test)]
mod tests;
mod way;

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decide::operation::action::{Action, Range};
use crate::decide::operation::beginning::Beginning;
use crate::decide::operation::formation::does_not_start;
use crate::decide::operation::gates::{
    AGREE, JOIN, LEAVE, leaving, observed, unobserved_change, wait,
};
use crate::decide::operation::learned::Learned;
use crate::decide::operation::manager::{self, steering};
use crate::decide::operation::memo::Memo;
use crate::decide::operation::plan::{Begun, Decision, Plan, Refusal, Step};
use crate::decide::operation::preflight::going;
use crate::decide::operation::procedure::{Completion, Procedure};
use crate::decide::operation::scale::ScaleRequest;
use crate::decide::operation::scale::completion;
use crate::decide::operation::scale::steps::{members, names};
use crate::decide::operation::stopped::Stopped;
use crate::decide::rules::operations as rules;
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::operator::OperatorView;
use crate::model::snapshot::Snapshot;

pub use way::{busy as under_way, denied, no_template};

/// How long the operator may take for what ends by itself: a rollout, a switchover, reading its object.
const PASSES: Duration = LEAVE;

/// What the journal stores about such an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Operated {
    /// The desired number of replicas.
    pub replicas: u32,
    /// Every `spec.replicas` that this operation may have written, like `ranges` of the memo.
    pub told: Vec<u32>,
    /// The highest number that it ever requested. If that was a scale-out, a left-over backup PVC belongs to this operation.
    pub reached: u32,
    /// Why the last new replica was cancelled.
    #[serde(default)]
    pub failed: Option<String>,
}

impl Procedure for Operated {
    fn decide(&self, seen: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        decide(seen, memo, self)
    }

    fn summary(&self, seen: &Snapshot, _stopped: Option<&Stopped>) -> Completion {
        completion::scaled(seen, false)
    }

    fn abort_summary(&self, seen: &Snapshot, memo: &Memo, mut reverted: Completion) -> Completion {
        let (name, replicas, before) = (
            &seen.target.name,
            seen.objects.stateful_set.replicas,
            memo.range.replicas,
        );
        if self.replicas < before && replicas < before {
            reverted.message = format!(
                "The scale of {name} was ended with {replicas} members: a replica that was removed returns only as a new one."
            );
        }
        completion::with_kept(seen, reverted)
    }

    fn back(&self, seen: &Snapshot, memo: &Memo, _begun: &[Begun]) -> Decision {
        back::taken_back(seen, memo, self)
    }

    fn confirmed(&self, first: &Snapshot, second: &Snapshot, aborting: bool) -> Result<(), String> {
        // An abort may remove a server that never became a replica.
        if aborting {
            Ok(())
        } else {
            way::formation(first)?.confirmed(first, second)
        }
    }

    fn settled(&self, seen: &Snapshot, memo: &Memo, begun: &[Begun]) -> Option<Step> {
        back::settled(seen, memo, self).filter(|_| !begun.is_empty())
    }

    fn members(&self) -> Option<u32> {
        Some(self.replicas)
    }

    fn begins(&mut self, step: &Step, _at: Timestamp) {
        if let Action::Replicas { from, to, failed } = &step.act {
            self.told = vec![*from, *to];
            self.reached = self.reached.max(*to);
            self.failed.clone_from(failed);
        }
    }

    fn learns(&mut self, act: &Action, _learned: &Learned, _aborting: bool) {
        if let Action::Replicas { to, .. } = act {
            self.told = vec![*to];
        }
    }

    /// The user has also corrected what failed.
    fn adopts(&mut self, seen: &Snapshot, _begun: &[Begun]) -> bool {
        self.failed = None;
        if let Some(view) =
            manager::view(seen).filter(|view| !self.told.contains(&view.spec.replicas))
        {
            self.told = vec![view.spec.replicas];
        }
        false
    }
}

/// `None`: no operator manages the cluster.
pub fn begin(asked: &ScaleRequest, seen: &Snapshot) -> Result<Option<Beginning<Operated>>, Why> {
    let now = Range::of(&seen.objects.stateful_set);
    manager::view(seen)
        .map(|view| scaled(seen, view, asked.replicas, now))
        .transpose()
}

fn scaled(
    seen: &Snapshot,
    view: &OperatorView,
    replicas: u32,
    now: Range,
) -> Result<Beginning<Operated>, Why> {
    let name = &seen.target.name;
    if view.spec.replicas != now.replicas {
        return Ok(Beginning::Refuse(pending(seen, view, now)));
    }
    if replicas == now.replicas {
        return Ok(Beginning::Nothing(format!(
            "{name} has {} already: there is nothing to do",
            members(replicas)
        )));
    }
    if view.spec.suspended {
        return Ok(Beginning::Refuse(suspended(seen, view)));
    }
    observed(seen)?;
    let out = replicas > now.replicas;
    let refusal = if out {
        way::out(seen, view, now, replicas)?
            .map_or_else(|| way::left(seen, view), |refusal| Ok(Some(refusal)))?
    } else {
        way::inwards(seen, view, now, replicas)
    };
    if let Some(refusal) = refusal {
        return Ok(Beginning::Refuse(refusal));
    }
    let mut because = way::busy(seen, view);
    because.extend(whole(seen).err());
    if because.is_empty() && !out {
        because = way::spared(seen, now, replicas)?;
    }
    if !because.is_empty() {
        let summary = format!(
            "{name} is not healthy, or mariadb-operator is changing it, so spec.replicas is not changed now"
        );
        let refusal = Refusal::new(&rules::SAFE_WAY_CLOSED, summary)
            .because(because)
            .plugin(&format!("status {name}"));
        return Ok(Beginning::Refuse(refusal));
    }
    let operated = Operated {
        replicas,
        told: vec![now.replicas],
        reached: now.replicas,
        failed: None,
    };
    Ok(Beginning::of(seen, operated))
}

/// The refusal while the operator has not completed an earlier change.
fn pending(seen: &Snapshot, view: &OperatorView, now: Range) -> Refusal {
    let name = &seen.target.name;
    let summary = format!(
        "mariadb-operator has not completed an earlier change of the number of replicas of {name}"
    );
    let said = view
        .status
        .condition("ScaledOut")
        .map(|said| format!("condition ScaledOut of MariaDB {}: {said}", view.name));
    let back = format!("{{\"spec\":{{\"replicas\":{}}}}}", now.replicas);
    Refusal::new(&rules::SAFE_WAY_CLOSED, summary)
        .because([
            format!(
                "spec.replicas of MariaDB {}: {}",
                view.name, view.spec.replicas
            ),
            format!("spec.replicas of the StatefulSet: {}", now.replicas),
        ])
        .because(said)
        .kubectl(&format!(
            "patch mariadbs.{} {} --type=merge -p {back}",
            view.group.name(),
            view.name
        ))
}

fn suspended(seen: &Snapshot, view: &OperatorView) -> Refusal {
    let name = &seen.target.name;
    let summary =
        format!("mariadb-operator is suspended for {name}: it would scale only after `unsuspend`");
    Refusal::new(&rules::SAFE_WAY_CLOSED, summary)
        .because([format!("spec.suspend of MariaDB {}: true", view.name)])
        .plugin(&format!("unsuspend {name}"))
}

/// Whether every replica replicates from the primary, has caught up, is read-only and Ready.
fn whole(seen: &Snapshot) -> Result<(), String> {
    way::formation(seen)?.whole(seen, &BTreeSet::new())
}

fn decide(seen: &Snapshot, memo: &Memo, operated: &Operated) -> Result<Decision, Why> {
    let Some(view) = manager::view(seen) else {
        return Ok(steering::unread());
    };
    if !operated.told.contains(&view.spec.replicas) {
        return Ok(Decision::Refuse(told_otherwise(view, operated)));
    }
    if let Some(wait) = unobserved_change(seen) {
        return Ok(wait);
    }
    let (now, told) = (Range::of(&seen.objects.stateful_set), view.spec.replicas);
    if let Some(failed) = operated.failed.as_ref().filter(|_| now.replicas == told) {
        return Ok(Decision::Refuse(not_seeded(seen, failed)));
    }
    if view.spec.suspended {
        let name = &seen.target.name;
        return Ok(Decision::Refuse(
            suspended(seen, view).plugin(&format!("operation abort {name}")),
        ));
    }
    if now.replicas < told {
        return Ok(coming(seen, view, operated, now));
    }
    if now.replicas > told {
        return Ok(wait(
            format!(
                "mariadb-operator has not removed the replica yet: {}",
                view.says()
            ),
            LEAVE,
        ));
    }
    if let Some(pod) = leaving(seen, now) {
        return Ok(wait(format!("{} is stopping", pod.name), LEAVE));
    }
    standing(seen, memo, view, operated, now)
}

fn told_otherwise(view: &OperatorView, operated: &Operated) -> Refusal {
    let summary = format!(
        "another client changed MariaDB {} during this operation; nothing was overwritten",
        view.name
    );
    let left = operated.told.last().copied().unwrap_or(operated.replicas);
    Refusal::new(&rules::CHANGED_OUTSIDE, summary).because([
        format!("this operation wrote: spec.replicas {left}"),
        format!("the object has now: spec.replicas {}", view.spec.replicas),
    ])
}

fn not_seeded(seen: &Snapshot, failed: &str) -> Refusal {
    let name = &seen.target.name;
    let summary = format!(
        "mariadb-operator did not add the new replica of {name}; the scale-out was cancelled, and spec.replicas was set back"
    );
    Refusal::new(&rules::NOT_SEEDED, summary)
        .because([failed.to_owned()])
        .plugin(&format!("operation abort {name}"))
        .plugin(&format!("operation resume {name}"))
}

/// One more replica is requested, and the StatefulSet has not grown yet. After a failure the request is cancelled at once, without a second
/// check: the operator retries forever, and if anything else interferes, it lets the StatefulSet grow without a copy.
fn coming(seen: &Snapshot, view: &OperatorView, operated: &Operated, now: Range) -> Decision {
    let closes = || way::closes(seen, view).into_iter().next();
    let Some(failed) = way::failure(seen, view).or_else(closes) else {
        return wait(way::doing(seen, view, operated, now), JOIN);
    };
    let step = call_off(seen, view, now, Some(failed));
    Decision::Go(Plan {
        steps: vec![Step {
            emergency: true,
            ..step
        }],
        ..Plan::default()
    })
}

/// Cancels a change before the operator has applied it to the StatefulSet.
fn call_off(seen: &Snapshot, view: &OperatorView, now: Range, failed: Option<String>) -> Step {
    let act = Action::Replicas {
        from: view.spec.replicas,
        to: now.replicas,
        failed,
    };
    let say = format!(
        "cancel the change in mariadb-operator: {} keeps {}",
        seen.target.name,
        members(now.replicas)
    );
    Step::new(format!("settle at {} replicas", now.replicas), say, act).reverting()
}

/// The StatefulSet has as many pods as the object requests.
fn standing(
    seen: &Snapshot,
    memo: &Memo,
    view: &OperatorView,
    operated: &Operated,
    now: Range,
) -> Result<Decision, Why> {
    let busy = way::busy(seen, view);
    if busy.is_empty()
        && let Ok(formation) = way::formation(seen)
        && let Some(step) = formation.closing(seen, |ordinal| ordinal.0 >= memo.range.end())
    {
        return Ok(Decision::Go(Plan {
            steps: vec![step],
            ..Plan::default()
        }));
    }
    if let Err(why) = whole(seen) {
        return Ok(not_whole(seen, memo, now, why));
    }
    if let Some(why) = busy.into_iter().next() {
        return Ok(wait(why, PASSES));
    }
    let tidies = match operated.reached > memo.range.replicas {
        true => tidy(seen, view)?,
        false => Ok(None),
    };
    let tidies = match tidies {
        Ok(tidies) => tidies,
        Err(wait) => return Ok(wait),
    };
    if let Some(refusal) = going(seen, |ordinal| seen.objects.stateful_set.wants(ordinal))? {
        return Ok(Decision::Refuse(refusal));
    }
    let decision = match now.replicas.cmp(&operated.replicas) {
        Ordering::Less => further(seen, view, operated, now)?,
        Ordering::Greater => fewer(seen, view, operated, now)?,
        Ordering::Equal => Decision::Done,
    };
    Ok(match (tidies, decision) {
        (Some(step), Decision::Go(plan)) => Decision::Go(Plan {
            steps: [vec![step], plan.steps].concat(),
            ..plan
        }),
        (Some(step), Decision::Done) => Decision::Go(Plan {
            steps: vec![step],
            ..Plan::default()
        }),
        (_, decision) => decision,
    })
}

fn not_whole(seen: &Snapshot, memo: &Memo, now: Range, why: String) -> Decision {
    let newest = now
        .ordinals()
        .next_back()
        .filter(|newest| newest.0 >= memo.range.end());
    let Some(newest) = newest else {
        return wait(why, AGREE);
    };
    let why = does_not_start(seen, newest).map_or(why, |stuck| {
        format!("{} does not start: {stuck}", seen.pod_name(newest))
    });
    wait(why, JOIN)
}

/// Deletes the PVC that the operator leaves of its backup. None existed when the operation began, so this one is from a replica of this
/// operation. `Err`: what has to end first.
fn tidy(seen: &Snapshot, view: &OperatorView) -> Result<Result<Option<Step>, Decision>, Why> {
    if let Some(backup) = way::backup(seen, view)? {
        return Ok(Err(wait(
            format!(
                "mariadb-operator has not removed PhysicalBackup {} yet",
                backup.name
            ),
            PASSES,
        )));
    }
    let Some(claim) = way::leaked(seen, view)? else {
        return Ok(Ok(None));
    };
    if claim.deletion.is_some() {
        return Ok(Err(wait(
            format!("PVC {} is being deleted", claim.name),
            AGREE,
        )));
    }
    let say = format!(
        "delete PVC {}, which is left over from the backup of mariadb-operator",
        claim.name
    );
    let act = Action::DeleteClaim {
        name: claim.name.clone(),
        uid: claim.uid.clone(),
    };
    Ok(Ok(Some(Step {
        unasked: true,
        ..Step::new(format!("delete {}", claim.name), say, act)
    })))
}

fn further(
    seen: &Snapshot,
    view: &OperatorView,
    operated: &Operated,
    now: Range,
) -> Result<Decision, Why> {
    if let Some(refusal) = way::out(seen, view, now, operated.replicas)? {
        return Ok(Decision::Refuse(midway(seen, refusal)));
    }
    let steps = (now.replicas..operated.replicas).map(|replicas| {
        let pod = seen.pod_name(Ordinal(now.start + replicas));
        let say = format!(
            "let mariadb-operator copy the data for {pod} and start it, and wait until it replicates from the primary, has caught up \
             and is read-only"
        );
        told(format!("add {pod}"), say, replicas, replicas + 1)
    });
    Ok(Decision::Go(Plan {
        steps: steps.collect(),
        notes: notes_out(seen, view, operated, now),
        ..Plan::default()
    }))
}

/// A refusal between two steps: `pvc prune` requires that the operation is aborted first.
fn midway(seen: &Snapshot, refusal: Refusal) -> Refusal {
    let name = &seen.target.name;
    if refusal.rule != &rules::LEFT_OF_OPERATOR {
        return refusal.plugin(&format!("operation resume {name}"));
    }
    let first = Refusal::new(refusal.rule, refusal.summary)
        .because(refusal.because)
        .plugin(&format!("operation abort {name}"));
    Refusal {
        by_hand: [first.by_hand, refusal.by_hand].concat(),
        ..first
    }
}

fn fewer(
    seen: &Snapshot,
    view: &OperatorView,
    operated: &Operated,
    now: Range,
) -> Result<Decision, Why> {
    if let Some(refusal) = way::inwards(seen, view, now, operated.replicas) {
        return Ok(Decision::Refuse(midway(seen, refusal)));
    }
    let reasons = way::spared(seen, now, operated.replicas)?;
    if !reasons.is_empty() {
        return Ok(wait(reasons.join("; "), AGREE));
    }
    let steps = (operated.replicas..now.replicas).rev().map(|left| {
        let pod = seen.pod_name(Ordinal(now.start + left));
        let say = format!("let mariadb-operator remove {pod}, and wait until it is gone and the others are healthy");
        told(format!("remove {pod}"), say, left + 1, left)
    });
    Ok(Decision::Go(Plan {
        steps: steps.collect(),
        notes: notes_in(seen, operated, now),
        ..Plan::default()
    }))
}

/// Changes `spec.replicas` by one, and can be reverted.
fn told(id: String, say: String, from: u32, to: u32) -> Step {
    let undo = Some(Action::Replicas {
        from: to,
        to: from,
        failed: None,
    });
    Step {
        undo,
        ..Step::new(
            id,
            say,
            Action::Replicas {
                from,
                to,
                failed: None,
            },
        )
    }
}

fn notes_out(seen: &Snapshot, view: &OperatorView, operated: &Operated, now: Range) -> Vec<String> {
    let (name, temporary) = (&seen.target.name, way::temporary(view));
    let new = names(
        seen,
        now.with(operated.replicas)
            .ordinals()
            .skip(now.replicas as usize),
    );
    let model = view.spec.seeds_from.as_deref().unwrap_or_default();
    vec![
        format!(
            "For each new replica, mariadb-operator takes a physical backup of a replica (PhysicalBackup {temporary}, template {model}) \
             and restores it into the new volume. The PVC {temporary} that it leaves is deleted: it could keep the next backup from \
             being scheduled."
        ),
        format!(
            "`operation abort` cancels what is not complete, and removes {new} again. The volumes stay, and mariadb-operator adds no \
             replica there until you delete them (`kubectl mariadb pvc prune {name}`)."
        ),
    ]
}

fn notes_in(seen: &Snapshot, operated: &Operated, now: Range) -> Vec<String> {
    let name = &seen.target.name;
    let removed = names(seen, now.ordinals().skip(operated.replicas as usize));
    let volumes = if seen.objects.stateful_set.deletes_claims_when_scaled {
        format!(
            "whenScaled is Delete: Kubernetes deletes the volumes of {removed} with their pods."
        )
    } else {
        format!(
            "The volumes of {removed} stay, and mariadb-operator adds no replica there until you delete them (`kubectl mariadb pvc prune \
             {name}`)."
        )
    };
    vec![
        volumes,
        "`operation abort` does not bring back a removed replica: it returns only as a new one."
            .to_owned(),
    ]
}
