//! `scale`: adds or removes members, one at a time (safety B5, D1, D2).
//!
//! The highest ordinal is removed first, none that the others need, and its volume stays. A new member is added when all others are
//! Synced with exactly each other. A volume that already exists at a new ordinal is read first ([`stale`], safety D5). During the
//! operation and its abort, Kubernetes deletes no volume of a removed pod (safety B2).

mod back;
pub(super) mod completion;
mod inwards;
mod joiner;
mod kind;
mod left;
mod memo;
mod outwards;
mod probes;
mod seeding;
mod stale;
pub(super) mod steps;
#[cfg(test)]
mod tests;
mod whole;

use std::collections::BTreeMap;

use jiff::Timestamp;
use uuid::Uuid;

use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, Topology};

use super::action::{Action, Range};
use super::beginning::Beginning;
use super::bootstrapping::second_cluster;
use super::gates::{LEAVE, changed_outside, galera, leaving, observed, wait};
use super::learned::Learned;
use super::manager::refusals;
use super::memo::Memo;
use super::plan::{Begun, Decision, Plan, Refusal, Step};
use super::preflight::{MOST_ORDINALS, going};
use super::procedure::{Completion, Procedure};
use super::stop::deletes_again;
use super::stopped::Stopped;
use super::undo::set_back;

use steps::{around, members, not_now};
use whole::whole;

pub use memo::{Scale, ScaleRequest, Volumes};
pub(super) use seeding::gives;
pub use seeding::{MADE_BY, claim};
pub use steps::kept;

/// The refusals that do not depend on the servers.
pub(super) fn refused(number: &ScaleRequest, seen: &Snapshot) -> Option<Refusal> {
    let now = Range::of(&seen.objects.stateful_set);
    refusals::scale(seen, now, number.replicas).or_else(|| not_to(seen, now, number))
}

pub(super) fn begin(number: &ScaleRequest, seen: &Snapshot) -> Result<Beginning<Scale>, Why> {
    let now = Range::of(&seen.objects.stateful_set);
    if number.replicas == now.replicas {
        return Ok(Beginning::Nothing(format!(
            "{} has {} already: there is nothing to do",
            seen.target.name,
            members(now.replicas)
        )));
    }
    observed(seen)?;
    let out = number.replicas > now.replicas;
    let mut seeding = None;
    let topology = match Topology::of(seen) {
        // Its replicas are outside of this StatefulSet, and another pod in it would not become one.
        Topology::Replication {
            primary: Primary::Pod(_),
        } if now.replicas == 1 => Topology::Single,
        topology => topology,
    };
    let history = match topology {
        Topology::Galera => match history(seen, now) {
            Ok(history) => Some(history),
            Err(why) => return Ok(Beginning::Refuse(not_now(seen, [why]))),
        },
        Topology::Replication { .. } => {
            if out {
                match seeding::begin(seen, number, now)? {
                    Ok(begun) => seeding = Some(begun),
                    Err(refusal) => return Ok(Beginning::Refuse(refusal)),
                }
            }
            None
        }
        // The volumes of earlier replicas show how they replicated.
        Topology::Single
            if out
                && number.volumes == Volumes::Reuse
                && left::there(seen, now, number.replicas)? =>
        {
            match seeding::begin(seen, number, now)? {
                Ok(begun) => seeding = Some(begun),
                Err(refusal) => return Ok(Beginning::Refuse(refusal)),
            }
            None
        }
        Topology::Unknown { .. } => {
            return Err(Why::Failed(
                "the kind of cluster is unknown: no server responds".to_owned(),
            ));
        }
        other => {
            return Ok(Beginning::Refuse(kind::not_scaled(
                seen,
                &other,
                number.replicas,
            )));
        }
    };
    let mut scale = Scale {
        replicas: number.replicas,
        history,
        volumes: number.volumes,
        stale: BTreeMap::new(),
        seeding,
        reached: now.end(),
        accepted: number.accepted.clone(),
    };
    if let Some(pod) = leaving(seen, now) {
        let why = format!(
            "{} still exists, but its ordinal is not in the StatefulSet any more",
            pod.name
        );
        return Ok(Beginning::Refuse(not_now(seen, [why])));
    }
    if let Err(why) = whole(seen, &scale, now) {
        return Ok(Beginning::Refuse(not_now(seen, [why])));
    }
    let refusal = if out {
        stale::begin(seen, number, &mut scale, now)?
    } else {
        inwards::begin(seen, &scale, now)?
    };
    Ok(match refusal {
        Some(refusal) => Beginning::Refuse(refusal),
        None => Beginning::of(seen, scale),
    })
}

fn not_to(seen: &Snapshot, now: Range, number: &ScaleRequest) -> Option<Refusal> {
    if let Some(expected) = number.current.filter(|expected| *expected != now.replicas) {
        return Some(kind::other_number(seen, now, expected));
    }
    if number.replicas == 0 {
        return Some(kind::to_zero(seen));
    }
    if now.replicas == 0 {
        return Some(
            not_now(seen, ["spec.replicas: 0".to_owned()])
                .plugin(&format!("start {}", seen.target.name)),
        );
    }
    (now.with(number.replicas).end() > MOST_ORDINALS).then(|| kind::too_many(seen, number.replicas))
}

/// The state UUID of the cluster.
fn history(seen: &Snapshot, now: Range) -> Result<Uuid, String> {
    let first = Ordinal(now.start);
    let history = galera(seen, first).map(|galera| galera.status.cluster_state_uuid);
    history
        .filter(|history| !history.is_nil())
        .ok_or_else(|| format!("{} reports no state UUID", seen.pod_name(first)))
}

impl Procedure for Scale {
    fn decide(&self, seen: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        decide(seen, memo, self)
    }

    fn summary(&self, seen: &Snapshot, _stopped: Option<&Stopped>) -> Completion {
        completion::scaled(seen, self.history.is_some())
    }

    fn abort_summary(&self, seen: &Snapshot, _memo: &Memo, reverted: Completion) -> Completion {
        completion::with_kept(seen, reverted)
    }

    fn back(&self, seen: &Snapshot, memo: &Memo, begun: &[Begun]) -> Decision {
        back::back(seen, memo, self, begun)
    }

    fn settled(&self, seen: &Snapshot, memo: &Memo, begun: &[Begun]) -> Option<Step> {
        set_back(seen, memo, begun, back::without_unscheduled(seen, memo))
    }

    fn members(&self) -> Option<u32> {
        Some(self.replicas)
    }

    fn begins(&mut self, step: &Step, _at: Timestamp) {
        if let Some((_, to)) = step.act.range() {
            self.reached = self.reached.max(to.end());
        }
    }

    fn learns(&mut self, act: &Action, learned: &Learned, _aborting: bool) {
        let Some(seeding) = &mut self.seeding else {
            return;
        };
        match act {
            Action::Claim { ordinal, .. } => {
                seeding.made.extend(learned.claims.clone());
                seeding.seeded.remove(ordinal);
            }
            Action::Seed { ordinal, .. } => drop(seeding.seeded.insert(*ordinal)),
            _ => {}
        }
    }

    fn adopts(&mut self, seen: &Snapshot, begun: &[Begun]) -> bool {
        let seeded = begun.iter().filter_map(|step| match step.act {
            Action::Claim { ordinal, .. } => Some(ordinal),
            _ => None,
        });
        self.adopt(seen, &seeded.collect())
    }
}

fn decide(seen: &Snapshot, memo: &Memo, scale: &Scale) -> Result<Decision, Why> {
    let (set, now) = (
        &seen.objects.stateful_set,
        Range::of(&seen.objects.stateful_set),
    );
    if let Some(stray) = &memo.stray {
        return Ok(Decision::Refuse(second_cluster(seen, stray)));
    }
    if let Some(decision) = changed_outside(seen, memo) {
        return Ok(decision);
    }
    if let Some(step) = outwards::stop_second(seen, memo, now) {
        return Ok(Decision::Go(Plan {
            steps: vec![step],
            ..Plan::default()
        }));
    }
    let there = now.replicas == scale.replicas;
    if set.deletes_claims_when_scaled && !there && !(memo.deleted_claims && now == memo.range) {
        // This operation set it to Retain before it changed the range, so another client has set it back to Delete.
        return Ok(Decision::Refuse(deletes_again(seen)));
    }
    if let Some(refusal) = going(seen, |ordinal| set.wants(ordinal))? {
        return Ok(Decision::Refuse(refusal));
    }
    if let Some(pod) = leaving(seen, now) {
        return Ok(wait(format!("{} is stopping", pod.name), LEAVE));
    }
    if now.replicas > scale.replicas {
        return inwards::next(seen, memo, scale, now);
    }
    if let Some(decision) = scale
        .seeding
        .as_ref()
        .and_then(|seeding| seeding::newest(seen, memo, seeding, now))
    {
        return Ok(decision);
    }
    if !there {
        return outwards::next(seen, memo, scale, now);
    }
    Ok(match whole(seen, scale, now) {
        Err(why) => outwards::waits(seen, memo, scale, now, why),
        Ok(()) => match around(seen, memo, Vec::new()) {
            steps if steps.is_empty() => Decision::Done,
            steps => Decision::Go(Plan {
                steps,
                ..Plan::default()
            }),
        },
    })
}
