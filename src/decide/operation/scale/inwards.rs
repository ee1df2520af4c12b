//! Removes members: the highest ordinal first, and none that the others need (safety D1, D2).

use std::collections::BTreeSet;

use crate::decide::can_stop::{Leave, Load, StopScope};
use crate::decide::operation::action::Range;
use crate::decide::operation::gates::{AGREE, against, wait};
use crate::decide::operation::memo::Memo;
use crate::decide::operation::plan::{Decision, Plan, Refusal, Step};
use crate::decide::rules::operations as rules;
use crate::decide::volumes::logs::BinlogHistory;
use crate::model::fact::Why;
use crate::model::galera::Groups;
use crate::model::names::Ordinal;
use crate::model::quorum::Quorum;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, Topology};

use super::memo::Scale;
use super::steps::{arithmetic, around, names};
use super::whole::whole;

/// The members to remove, in this order.
fn leaving(scale: &Scale, now: Range) -> impl Iterator<Item = Ordinal> + use<> {
    let first_gone = now.with(scale.replicas).end();
    now.ordinals()
        .rev()
        .take_while(move |ordinal| ordinal.0 >= first_gone)
}

/// The refusal if one of them must stay, or if the first one cannot be removed now.
pub fn begin(seen: &Snapshot, scale: &Scale, now: Range) -> Result<Option<Refusal>, Why> {
    if let Some(refusal) = needed(seen, scale, now) {
        return Ok(Some(refusal));
    }
    // Both checks before the first step require that the load of the others is within the limit (safety D7). Later steps do not wait for
    // that: under full load such a moment may never come.
    let reasons = against(seen, &stop(scale, now, Load::Burst))?;
    Ok((!reasons.is_empty()).then(|| not_spared(seen, scale, now, reasons)))
}

fn not_spared(seen: &Snapshot, scale: &Scale, now: Range, reasons: Vec<String>) -> Refusal {
    let victims = leaving(scale, now).take(if scale.history.is_some() {
        1
    } else {
        usize::MAX
    });
    let victims: Vec<Ordinal> = victims.collect();
    let summary = format!(
        "{} cannot be removed from {} at this moment",
        names(seen, victims.iter().copied()),
        seen.target.name
    );
    let refusal = match scale.history {
        Some(_) => Refusal::new(&rules::SCALE_NOT_NOW, summary).may_pass(),
        None => Refusal::new(&rules::SERVER_NEEDED, summary),
    };
    let refusal = refusal.because(reasons);
    victims.first().map_or(refusal.clone(), |first| {
        refusal.plugin(&format!("can-stop {}", seen.pod_name(*first)))
    })
}

/// Galera members are checked one after the other, replicas all together: the remaining servers must be sufficient.
fn stop(scale: &Scale, now: Range, load: Load) -> StopScope {
    let one = scale.history.is_some();
    let ordinals: BTreeSet<Ordinal> = leaving(scale, now)
        .take(if one { 1 } else { usize::MAX })
        .collect();
    // One of two members is no majority: it stays Primary only after a graceful shutdown of the other one.
    let leave = if one && now.replicas == 2 {
        Leave::Cleanly
    } else {
        Leave::EitherWay
    };
    StopScope {
        ordinals,
        nodes: false,
        load,
        leave,
    }
}

/// The refusal if the primary would be removed.
fn needed(seen: &Snapshot, scale: &Scale, now: Range) -> Option<Refusal> {
    let Topology::Replication {
        primary: Primary::Pod(primary),
    } = Topology::of(seen)
    else {
        return None;
    };
    leaving(scale, now).find(|ordinal| *ordinal == primary).map(|primary| {
        let (name, pod, stays) = (&seen.target.name, seen.pod_name(primary), seen.pod_name(Ordinal(now.start)));
        let summary = format!("{pod} is the primary of {name}, and would be removed: first make a server the primary that stays");
        Refusal::new(&rules::SERVER_NEEDED, summary)
            .because([format!("the replicas of {name} replicate from: {pod}")])
            .plugin(&format!("switchover {name} --to {stays}"))
    })
}

pub fn next(seen: &Snapshot, memo: &Memo, scale: &Scale, now: Range) -> Result<Decision, Why> {
    if let Err(why) = whole(seen, scale, now) {
        return Ok(wait(why, AGREE));
    }
    if let Some(refusal) = needed(seen, scale, now) {
        return Ok(Decision::Refuse(refusal));
    }
    let reasons = against(seen, &stop(scale, now, Load::Any))?;
    if !reasons.is_empty() {
        return Ok(wait(reasons.join("; "), AGREE));
    }
    let steps = (scale.replicas..now.replicas)
        .rev()
        .map(|left| step(seen, scale, now, left))
        .collect();
    Ok(Decision::Go(Plan {
        steps: around(seen, memo, steps),
        notes: notes(seen, memo, scale, now),
        ..Plan::default()
    }))
}

fn step(seen: &Snapshot, scale: &Scale, now: Range, left: u32) -> Step {
    let pod = seen.pod_name(Ordinal(now.start + left));
    let until = if scale.history.is_some() {
        ", and wait until the others agree that it has left"
    } else {
        ", and wait until it is gone"
    };
    Step::range(
        format!("stop {pod}"),
        format!("stop {pod}{until}"),
        now.with(left + 1),
        now.with(left),
    )
}

fn notes(seen: &Snapshot, memo: &Memo, scale: &Scale, now: Range) -> Vec<String> {
    let name = &seen.target.name;
    let removed: BTreeSet<Ordinal> = leaving(scale, now).collect();
    let mut notes = Vec::new();
    if scale.history.is_some() {
        let groups = Groups::of(seen);
        let quorum = groups.primaries().next().and_then(|one| one.quorum(seen));
        let after = quorum.as_ref().map(|quorum| {
            removed
                .iter()
                .fold(quorum.clone(), |quorum, left| quorum.without(*left))
        });
        notes.extend(arithmetic(scale.replicas, after.as_ref()));
        notes.extend(
            quorum
                .filter(|_| scale.replicas == 1)
                .and_then(|quorum| last_shutdown_note(seen, now, &quorum)),
        );
    } else if scale.replicas == 1 {
        notes.push("The remaining server is then the only copy, and a new replica has no other replica to copy from.".to_owned());
    }
    let pods = names(seen, removed.iter().copied());
    notes.push(match unreadable(seen, scale) {
        Some(why) => by_hand(seen, now, &removed, &why),
        None if scale.history.is_some() => {
            format!("The volumes of {pods} stay. `kubectl mariadb pvc prune {name}` deletes those that are no longer needed.")
        }
        None => format!(
            "The volumes of {pods} stay. `kubectl mariadb scale {name} --replicas {replicas} --reuse-pvcs` adds these replicas again, as \
             long as the primary has all binary logs since then. `kubectl mariadb pvc prune {name}` deletes volumes that are no longer \
             needed.",
            replicas = now.replicas
        ),
    });
    if memo.deleted_claims {
        notes.push(
            "whenScaled is Delete. During this operation and its abort it is Retain, so that the volumes stay. Then it is Delete again: \
             Kubernetes will delete the volumes of pods that are removed later."
                .to_owned(),
        );
    }
    notes
}

/// Why the volume of a replica cannot be checked once it has stopped.
fn unreadable(seen: &Snapshot, scale: &Scale) -> Option<String> {
    if scale.history.is_some() {
        return None;
    }
    match BinlogHistory::of(seen) {
        Ok(Ok(_)) => None,
        Ok(Err(why)) => Some(why),
        Err(why) => Some(why.to_string()),
    }
}

/// What to do with such volumes, which `scale` and `pvc prune` do not touch. A replica continues from its own `master.info`.
fn by_hand(seen: &Snapshot, now: Range, removed: &BTreeSet<Ordinal>, why: &str) -> String {
    let (set, name, namespace) = (
        &seen.objects.stateful_set,
        &seen.target.name,
        &seen.target.namespace,
    );
    let claims: Vec<String> = removed
        .iter()
        .flat_map(|ordinal| set.claims_of(*ordinal))
        .collect();
    let (pods, claims) = (names(seen, removed.iter().copied()), claims.join(" "));
    let delete = if claims.is_empty() {
        String::new()
    } else {
        format!(" To delete the volumes instead: `kubectl delete pvc -n {namespace} {claims}`.")
    };
    format!(
        "The volumes of {pods} stay. Their contents cannot be checked afterwards ({why}), so this plugin will neither start replicas on \
         them nor delete them. To add these replicas again: `kubectl scale statefulset/{name} -n {namespace} --replicas={}`. Each \
         continues where it stopped, as long as the primary has all binary logs since then.{delete}",
        now.replicas
    )
}

/// The warning when one of two members is removed, and the other one depends on its graceful shutdown.
fn last_shutdown_note(seen: &Snapshot, now: Range, quorum: &Quorum) -> Option<String> {
    let [last, left] = [Ordinal(now.start), Ordinal(now.start + 1)];
    let two = now
        .ordinals()
        .skip(2)
        .fold(quorum.clone(), |quorum, left| quorum.without(left));
    (!two.survives_loss([left])).then(|| {
        format!(
            "{} must shut down gracefully: if it is killed instead (its grace period ends, or its node fails), {} stops accepting writes \
             until you make it Primary by hand.",
            seen.pod_name(left),
            seen.pod_name(last)
        )
    })
}
