//! A Galera cluster whose StatefulSet was scaled to 0: there is no server to stop, and the number of members is not recorded any more.

use crate::decide::rules::kubernetes::SCALED_TO_ZERO;
use crate::decide::rules::operations as rules;
use crate::decide::volumes::members;
use crate::model::fact::Why;
use crate::model::kubernetes::Pod;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::action::Range;
use super::beginning::Beginning;
use super::choice::{RecoveryRequest, not_one_of};
use super::gates::LEAVE;
use super::manager;
use super::memo::{Memo, Recovery};
use super::plan::Refusal;
use super::preflight::MOST_ORDINALS;
use super::stopped::Stopped;

/// How a recovery of it begins. `None`: `replicas` shows the number of members.
///
/// # Errors
/// The PVCs are not known.
pub(super) fn begin(
    asked: &RecoveryRequest,
    seen: &Snapshot,
    stopped: Option<&Stopped>,
) -> Result<Option<Beginning<()>>, Why> {
    let now = Range::of(&seen.objects.stateful_set);
    let operated = manager::declared_members(seen);
    let Some(members) = asked.members else {
        let is_unsaid = now.replicas == 0 && operated.is_none();
        return Ok(is_unsaid.then(|| Beginning::Refuse(unsaid(asked, seen, stopped))));
    };
    let says = match operated {
        Some(members) => Some(format!(
            "spec.replicas of MariaDB {} is {members}",
            seen.target.name
        )),
        None if now.replicas > 0 => Some(format!("spec.replicas is {}", now.replicas)),
        None => None,
    };
    if let Some(says) = says {
        let summary =
            format!("--replicas is only for a StatefulSet that is scaled to 0, but {says}");
        let without = RecoveryRequest {
            members: None,
            ..asked.clone()
        };
        return Ok(Some(Beginning::Refuse(
            Refusal::new(&rules::OTHER_NUMBER, summary).plugin(&without.typed(&seen.target.name)),
        )));
    }
    if let Some(beginning) = pods_there(seen) {
        return Ok(Some(beginning));
    }
    let range = now.with(members);
    if let Some(refusal) = wrong_number(asked, seen, range) {
        return Ok(Some(Beginning::Refuse(refusal)));
    }
    let beyond = beyond(seen, range)?;
    if !beyond.is_empty() {
        let summary = format!(
            "there are PVCs of more than {members} members, and the data of the others would be ignored"
        );
        let refusal = Refusal::new(&rules::OTHER_NUMBER, summary).because(beyond);
        let all = RecoveryRequest {
            members: Some(claimed(seen)),
            ..asked.clone()
        };
        return Ok(Some(Beginning::Refuse(
            refusal.plugin(&all.typed(&seen.target.name)),
        )));
    }
    let recovery = Recovery {
        choice: asked.choice.clone(),
        members: Some(members),
        began: Some(seen.taken),
        ..Recovery::default()
    };
    Ok(Some(Beginning::of(seen, ()).with(|memo| {
        let memo = Memo {
            range,
            recovery,
            ..memo
        };
        // The files change, and `start` would refuse the record: this recovery removes it.
        match stopped {
            Some(stopped) => Memo {
                recorded: false,
                deleted_claims: memo.deleted_claims || stopped.deleted_claims,
                ..memo
            },
            None => memo,
        }
    })))
}

/// Pods that still exist. The controller stops one after the other; with `OrderedReady`, it waits at the first one that is not Ready. Then
/// their servers may be the running cluster.
fn pods_there(seen: &Snapshot) -> Option<Beginning<()>> {
    let pods: Vec<&Pod> = seen
        .members
        .values()
        .filter_map(|member| member.pod.as_ref())
        .collect();
    let names = |pods: &[&Pod]| pods.iter().map(|pod| pod.name.clone()).collect::<Vec<_>>();
    let stopping: Vec<&Pod> = pods
        .iter()
        .copied()
        .filter(|pod| pod.deletion.is_some())
        .collect();
    if !stopping.is_empty() {
        let why = format!("{} is stopping", names(&stopping).join(", "));
        return Some(Beginning::Wait {
            why,
            limit: LEAVE,
            then: None,
        });
    }
    let (name, names) = (&seen.target.name, names(&pods));
    if names.is_empty() {
        return None;
    }
    let summary = format!(
        "StatefulSet {name} is scaled to 0, but some of its pods still exist: their servers may be the running cluster"
    );
    let refusal = Refusal::new(&SCALED_TO_ZERO, summary)
        .because(names.iter().map(|pod| format!("pod/{pod}")))
        .may_pass();
    let refusal = refusal
        .plugin(&format!("status {name}"))
        .kubectl(&format!("delete pod {}", names.join(" ")));
    Some(Beginning::Refuse(refusal))
}

fn wrong_number(asked: &RecoveryRequest, seen: &Snapshot, range: Range) -> Option<Refusal> {
    let choice = asked
        .choice
        .as_ref()
        .filter(|choice| !range.ordinals().any(|ordinal| ordinal == choice.ordinal))?;
    let refusal = not_one_of(seen, &seen.pod_name(choice.ordinal));
    Some(refusal.plugin(&format!("galera grastate {}", seen.target.name)))
}

fn unsaid(asked: &RecoveryRequest, seen: &Snapshot, stopped: Option<&Stopped>) -> Refusal {
    let name = &seen.target.name;
    if stopped.is_some() {
        let summary =
            format!("{name} was stopped with `kubectl mariadb stop`: there is nothing to recover");
        return Refusal::new(&SCALED_TO_ZERO, summary).plugin(&format!("start {name}"));
    }
    let summary = format!("StatefulSet {name} is scaled to 0: its number of members is unknown");
    let refusal = Refusal::new(&SCALED_TO_ZERO, summary)
        .because([format!("spec.replicas of statefulset/{name}: 0")]);
    if seen.objects.stateful_set.claim_templates.is_empty() && members(seen) == Some(1) {
        return refusal.kubectl(&format!("scale statefulset {name} --replicas=1"));
    }
    refusal.plugin(&format!("galera grastate {name}")).plugin(
        &RecoveryRequest {
            members: Some(claimed(seen)),
            ..asked.clone()
        }
        .typed(name),
    )
}

/// As many members as have PVCs. The user can give another number.
fn claimed(seen: &Snapshot) -> u32 {
    let set = &seen.objects.stateful_set;
    let claims = seen.objects.claims.known().into_iter().flatten();
    let last = claims
        .filter_map(|claim| set.ordinal_of_claim(&claim.name))
        .filter(|ordinal| ordinal.0 < MOST_ORDINALS)
        .max();
    last.map_or(3, |last| (last.0 + 1).saturating_sub(set.start).max(1))
}

/// PVCs of members that the number leaves out.
fn beyond(seen: &Snapshot, range: Range) -> Result<Vec<String>, Why> {
    let set = &seen.objects.stateful_set;
    let is_beyond = |ordinal: Ordinal| !range.ordinals().any(|wanted| wanted == ordinal);
    let claims = seen.objects.claims.known().map_err(Clone::clone)?;
    let left = claims
        .iter()
        .filter(|claim| set.ordinal_of_claim(&claim.name).is_some_and(is_beyond));
    Ok(left
        .map(|claim| format!("persistentvolumeclaim/{}", claim.name))
        .collect())
}
