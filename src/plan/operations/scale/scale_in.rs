//! Removes members: the highest ordinal first, and none that the others need (safety D1, D2).

use std::collections::BTreeSet;

use diagnose::manager::mariadb_object;
use diagnose::pvc::logs::BinlogHistory;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::galera::GaleraComponents;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::fact::Why;
use model::galera::quorum::Quorum;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;

use crate::engine::can_stop::ToleratedLoad;
use crate::engine::checks::gates::reasons_against_removal;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note, Step, StepId};

use super::health::{ensure_members_healthy, member_count_with_replicas, members_with_range};
use super::memo::ScaleProcedure;
use super::steps::{fault_tolerance_note, with_pvc_retention_steps};

/// The members that the scale-in removes, in the order of their removal.
fn members_to_remove(
    scale: &ScaleProcedure,
    current: OrdinalRange,
) -> impl Iterator<Item = Ordinal> + use<> {
    let first_removed = current.with_replicas(scale.desired_replicas).end();
    current
        .ordinals()
        .rev()
        .take_while(move |ordinal| ordinal.number() >= first_removed)
}

/// Refuses a scale-in if it would remove a member that is needed, or if the first member to remove
/// cannot be stopped now.
pub(crate) fn scale_in_refusal(
    snapshot: &Snapshot,
    scale: &ScaleProcedure,
    current: OrdinalRange,
) -> Result<Option<Refusal>, Why> {
    if let Some(refusal) = primary_removal_refusal(snapshot, scale, current) {
        return Ok(Some(refusal));
    }

    // Both checks before the first step require that the load of the others is within the limit
    // (safety D7). Later steps do not wait for that: under full load such a moment may never come.
    let removed = members_to_remove(scale, current);
    let reasons = reasons_against_removal(snapshot, removed, ToleratedLoad::FullLoad)?;
    Ok((!reasons.is_empty()).then(|| cannot_remove_refusal(snapshot, scale, current, reasons)))
}

fn cannot_remove_refusal(
    snapshot: &Snapshot,
    scale: &ScaleProcedure,
    current: OrdinalRange,
    reasons: Vec<String>,
) -> Refusal {
    let removed = members_to_remove(scale, current).take(if scale.state_uuid.is_some() {
        1
    } else {
        usize::MAX
    });
    let removed: Vec<Ordinal> = removed.collect();
    let summary = format!(
        "{} cannot be removed from {} at this moment",
        snapshot.pod_list(removed.iter().copied()),
        snapshot.target.name
    );

    let refusal = match scale.state_uuid {
        Some(_) => Refusal::new(&rules::SCALE_NOT_NOW, summary).mark_as_transient(),
        None => Refusal::new(&rules::SERVER_NEEDED, summary),
    };
    let refusal = refusal.with_evidence(reasons);
    removed.first().map_or(refusal.clone(), |first| {
        refusal.suggest(Verb::CanStop, &snapshot.pod_name(*first))
    })
}

fn primary_removal_refusal(
    snapshot: &Snapshot,
    scale: &ScaleProcedure,
    current: OrdinalRange,
) -> Option<Refusal> {
    let Topology::Replication {
        primary: ReplicationPrimary::Pod(primary),
    } = Topology::from_snapshot(snapshot)
    else {
        return None;
    };

    members_to_remove(scale, current).find(|ordinal| *ordinal == primary).map(|primary| {
        let name = &snapshot.target.name;
        let pod = snapshot.pod_name(primary);
        let remaining_pod = members_with_range(snapshot, current.with_replicas(scale.desired_replicas)).next();
        let remaining_pod = snapshot.pod_name(remaining_pod.unwrap_or(primary));
        let summary = format!("{pod} is the primary of {name}, and would be removed: first make a server the primary that stays");
        Refusal::new(&rules::SERVER_NEEDED, summary)
            .with_evidence([format!("the replicas of {name} replicate from: {pod}")])
            .suggest(Verb::Switchover, &format!("{name} --to {remaining_pod}"))
    })
}

pub(crate) fn decide_scale_in(
    snapshot: &Snapshot,
    memo: &Memo,
    scale: &ScaleProcedure,
    current: OrdinalRange,
) -> Result<Decision, Why> {
    if let Err(why) = ensure_members_healthy(snapshot, scale, current) {
        return Ok(wait_decision(why, CONVERGENCE_TIMEOUT));
    }
    if let Some(refusal) = primary_removal_refusal(snapshot, scale, current) {
        return Ok(Decision::Refuse(refusal));
    }

    let steps = (scale.desired_replicas..current.replicas)
        .rev()
        .map(|remaining| remove_member_step(snapshot, scale, current, remaining))
        .collect();
    Ok(Decision::take_with_notes(
        with_pvc_retention_steps(snapshot, memo, steps),
        scale_in_notes(snapshot, memo, scale, current),
    ))
}

fn remove_member_step(
    snapshot: &Snapshot,
    scale: &ScaleProcedure,
    current: OrdinalRange,
    remaining: u32,
) -> Step {
    let pod = snapshot.pod_name(current.nth(remaining));
    let until = if scale.state_uuid.is_some() {
        ", and wait until the others agree that it has left"
    } else {
        ", and wait until it is gone"
    };

    Step::change_ordinal_range(
        StepId::Stop(current.nth(remaining)),
        (format!("stop {pod}"), until),
        current.with_replicas(remaining + 1),
        current.with_replicas(remaining),
    )
}

fn scale_in_notes(
    snapshot: &Snapshot,
    memo: &Memo,
    scale: &ScaleProcedure,
    current: OrdinalRange,
) -> Vec<Note> {
    let name = &snapshot.target.name;
    let removed: BTreeSet<Ordinal> = members_to_remove(scale, current).collect();
    let remaining_count = member_count_with_replicas(snapshot, scale.desired_replicas);
    let mut notes = Vec::new();

    if scale.state_uuid.is_some() {
        let groups = GaleraComponents::from_snapshot(snapshot);
        let quorum = groups
            .primary_components()
            .next()
            .and_then(|component| component.quorum(snapshot));
        let quorum_after = quorum.as_ref().map(|quorum| {
            removed.iter().fold(quorum.clone(), |quorum, ordinal| {
                quorum.without_member(*ordinal)
            })
        });
        notes.extend(fault_tolerance_note(remaining_count, quorum_after.as_ref()));
        notes.extend(
            quorum
                .filter(|_| remaining_count == 1)
                .and_then(|quorum| graceful_shutdown_warning(snapshot, current, &quorum))
                .map(Note::warning),
        );
    } else if remaining_count == 1 {
        notes.push(Note::warning("The remaining server is then the only copy. `scale` can add replicas again only on their old volumes: deleting those is irreversible."));
    }

    let pods = snapshot.pod_list(removed.iter().copied());
    let is_recorded = removed.is_subset(&memo.replicas_without_own_data);
    notes.push(Note::data(format!(
        "No row is lost. The volumes of {pods} stay."
    )));
    match why_volumes_cannot_be_compared(snapshot, scale).filter(|_| !is_recorded) {
        Some(why) => notes.push(Note::undo(incomparable_volumes_note(
            snapshot, current, &removed, &why,
        ))),
        None => {
            let condition = match scale.state_uuid {
                Some(_) => "",
                None => ", as long as the primary has all binary logs since then",
            };
            let replicas = current.replicas;
            notes.push(Note::undo(format!(
                "`kubectl mariadb scale {name} --replicas {replicas} --reuse-pvcs`{condition}"
            )));
        }
    }

    if memo.was_pvc_retention_delete {
        notes.push(
            Note::detail("whenScaled is Delete. During this operation and its abort it is Retain, so that the volumes stay. Then it is Delete again: \
             Kubernetes will delete the volumes of pods that are removed later."),
        );
    }

    notes
}

/// The reason why the volumes of removed replicas could not be compared with the primary later, if
/// any.
fn why_volumes_cannot_be_compared(snapshot: &Snapshot, scale: &ScaleProcedure) -> Option<String> {
    if scale.state_uuid.is_some() {
        return None;
    }

    BinlogHistory::from_snapshot(snapshot)
        .err()
        .map(|why| why.to_string())
}

/// A note on what to do with removed replicas' volumes that cannot be compared with the primary.
/// `scale` and `pvc prune` leave such volumes alone, and a replica that starts on one resumes from
/// its own `master.info`.
fn incomparable_volumes_note(
    snapshot: &Snapshot,
    current: OrdinalRange,
    removed: &BTreeSet<Ordinal>,
    why: &str,
) -> String {
    let set = snapshot.target_workload();
    let name = &snapshot.target.name;
    let namespace = &snapshot.target.namespace;
    let claims: Vec<String> = removed
        .iter()
        .flat_map(|ordinal| set.claim_names(*ordinal))
        .collect();
    let claims = claims.join(" ");
    let delete_hint = if claims.is_empty() {
        String::new()
    } else {
        format!(" To delete the volumes instead: `kubectl delete pvc -n {namespace} {claims}`.")
    };

    let fact = format!(
        "The volumes cannot be checked afterwards ({why}), so this plugin will neither start replicas on \
         them nor delete them."
    );
    if mariadb_object(snapshot).is_some() {
        return format!("{fact}{delete_hint}");
    }
    format!(
        "{fact} To add these replicas again: `kubectl scale statefulset/{name} -n {namespace} --replicas={}`. Each \
         continues where it stopped, as long as the primary has all binary logs since then.{delete_hint}",
        current.replicas
    )
}

/// The warning for a scale-in from two members to one: the last member keeps quorum only if the
/// other one shuts down gracefully.
fn graceful_shutdown_warning(
    snapshot: &Snapshot,
    current: OrdinalRange,
    quorum: &Quorum,
) -> Option<String> {
    // The members of the peer StatefulSets stay.
    let mut members: Vec<Ordinal> = members_with_range(snapshot, current).collect();
    members.sort_by_key(|ordinal| ordinal.belongs_to(&snapshot.target.name));
    let [last_member, leaving_member] = *members.first_chunk()?;
    let quorum_of_two = members
        .into_iter()
        .skip(2)
        .fold(quorum.clone(), |quorum, ordinal| {
            quorum.without_member(ordinal)
        });

    (!quorum_of_two.survives_loss([leaving_member])).then(|| {
        format!(
            "{} must shut down gracefully: if it is killed instead (its grace period ends, or its node fails), {} stops accepting writes \
             until you make it Primary by hand.",
            snapshot.pod_name(leaving_member),
            snapshot.pod_name(last_member)
        )
    })
}
