//! Adds members. A Galera cluster gets the next one when all are Synced with exactly each other.

use diagnose::evidence::wait_reason::WaitReason;
use diagnose::galera::component::verify_member_synced;
use model::cluster::galera::GaleraComponents;
use model::cluster::member_lookup::{galera_state_of, member_datadir_state, member_pod};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;

use crate::engine::checks::gates::why_pod_would_not_be_recreated;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, MEMBER_JOIN_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note, Plan, Step, StepId};

use super::galera_volumes::{self, StaleVolumePlan};
use super::health::{ensure_members_healthy, member_count_with_replicas, members_with_range};
use super::memo::ScaleProcedure;
use super::steps::{fault_tolerance_note, with_pvc_retention_steps};
use super::{probes, seeding, unsupported};

pub(crate) fn decide_scale_out(
    snapshot: &Snapshot,
    memo: &Memo,
    scale: &ScaleProcedure,
    current: OrdinalRange,
) -> Result<Decision, Why> {
    match (&scale.seeding, scale.state_uuid) {
        (Some(seeding), _) => {
            return seeding::decide_replica_scale_out(snapshot, memo, scale, seeding, current);
        }
        // This is a resumed scale-in of replicas, and another client has removed even more. None is
        // added back without a copy.
        (None, None) => {
            return Ok(Decision::Refuse(unsupported::already_below_target_refusal(
                snapshot,
                scale.desired_replicas,
            )));
        }
        (None, Some(_)) => {}
    }

    if let Err(why) = ensure_members_healthy(snapshot, scale, current) {
        return Ok(wait_for_new_member(snapshot, memo, scale, current, why));
    }

    let StaleVolumePlan {
        mut steps,
        losses: possible_data_losses,
        mut notes,
    } = match galera_volumes::plan_stale_volumes(snapshot, memo, scale, current) {
        Ok(volume_plan) => volume_plan,
        Err(halt) => return halt.into_decision(),
    };

    for replicas in current.replicas..scale.desired_replicas {
        let pod = snapshot.pod_name(current.nth(replicas));
        let description = (
            format!("start {pod}"),
            ", and wait until it is Synced with the others",
        );
        steps.push(Step::change_ordinal_range(
            StepId::Start(vec![current.nth(replicas)]),
            description,
            current.with_replicas(replicas),
            current.with_replicas(replicas + 1),
        ));
    }

    notes.extend(scale_out_notes(snapshot, memo, scale, current));
    Ok(Decision::Proceed(Plan {
        steps: with_pvc_retention_steps(snapshot, memo, steps),
        possible_data_losses,
        notes,
        ..Plan::default()
    }))
}

/// Decides to wait for a new member to join, and tells the user why it has not yet. Refuses instead
/// if a probe has killed that member.
pub(crate) fn wait_for_new_member(
    snapshot: &Snapshot,
    memo: &Memo,
    scale: &ScaleProcedure,
    current: OrdinalRange,
    why: WaitReason,
) -> Decision {
    let Some(newest) = newest_added_ordinal(memo, current) else {
        return wait_decision(why, CONVERGENCE_TIMEOUT);
    };
    let is_unsynced = scale
        .state_uuid
        .is_some_and(|state_uuid| verify_member_synced(snapshot, newest, state_uuid).is_err());
    if is_unsynced
        && let Some(refusal) = probes::probe_kill_refusal(snapshot, newest, scale.desired_replicas)
    {
        return Decision::Refuse(refusal);
    }

    let name = snapshot.pod_name(newest);
    let why = match member_pod(snapshot, newest) {
        None => {
            let blocker_clause = why_pod_would_not_be_recreated(snapshot, newest)
                .map(|blocker| format!(": {blocker}"))
                .unwrap_or_default();
            format!("{name} has no pod yet{blocker_clause}")
        }
        Some(pod) => match &pod.unscheduled_reason {
            Some(unscheduled) => format!("{name} cannot be scheduled: {unscheduled}"),
            None => probes::predict_probe_kill(snapshot, newest).unwrap_or_else(|| why.into()),
        },
    };
    wait_decision(why, MEMBER_JOIN_TIMEOUT)
}

/// Returns the StatefulSet's highest ordinal if this scale-out added it, and otherwise `None`.
pub(crate) fn newest_added_ordinal(memo: &Memo, current: OrdinalRange) -> Option<Ordinal> {
    current
        .ordinals()
        .next_back()
        .filter(|newest| newest.number() >= memo.original_ordinal_range.end())
}

/// The emergency step that stops a new member if it has bootstrapped a second cluster instead of
/// joining the others (safety A7).
pub(crate) fn stop_split_brain_member_step(
    snapshot: &Snapshot,
    memo: &Memo,
    current: OrdinalRange,
) -> Option<Step> {
    let newest = newest_added_ordinal(memo, current)?;
    let groups = GaleraComponents::from_snapshot(snapshot);
    let is_primary_alone = groups.primary_components().any(|component| {
        component.ordinals.iter().eq([&newest]) && component.unconfirmed_members.is_empty()
    });
    let are_others_primary = groups
        .primary_components()
        .any(|component| !component.ordinals.contains(&newest));

    (is_primary_alone && are_others_primary).then(|| {
        let pod = snapshot.pod_name(newest);
        let description = (
            format!("stop {pod} again"),
            ": it bootstrapped a second cluster instead of joining",
        );
        let step = Step::change_ordinal_range(
            StepId::StopSecondCluster(newest),
            description,
            current,
            current.with_replicas(current.replicas - 1),
        );
        Step {
            is_emergency: true,
            undo_action: None,
            ..step
        }
    })
}

fn scale_out_notes(
    snapshot: &Snapshot,
    memo: &Memo,
    scale: &ScaleProcedure,
    current: OrdinalRange,
) -> Vec<Note> {
    let mut notes: Vec<Note> = sst_note(snapshot, scale, current).into_iter().collect();
    notes.extend(probes::probe_timeout_warning(snapshot).map(Note::warning));

    let groups = GaleraComponents::from_snapshot(snapshot);
    let quorum = groups
        .primary_components()
        .next()
        .and_then(|component| component.quorum(snapshot));
    let added = current
        .with_replicas(scale.desired_replicas)
        .ordinals()
        .skip(current.replicas as usize);
    let quorum_after =
        quorum.map(|quorum| added.fold(quorum, |quorum, joined| quorum.with_member(joined)));
    notes.extend(fault_tolerance_note(
        member_count_with_replicas(snapshot, scale.desired_replicas),
        quorum_after.as_ref(),
    ));

    notes.push(Note::detail(
        "If a new pod cannot be scheduled in time, replicas is set back.",
    ));
    if memo.was_pvc_retention_delete {
        notes.push(
            Note::detail("whenScaled is Delete. During this operation it is Retain, so that `operation abort` deletes no volume."),
        );
    }
    notes
}

/// A note on the new members that need an SST, and on what that means for the donor.
fn sst_note(snapshot: &Snapshot, scale: &ScaleProcedure, current: OrdinalRange) -> Option<Note> {
    let first = members_with_range(snapshot, current).next()?;
    let method =
        galera_state_of(snapshot, first).map_or("rsync", |galera| galera.sst_method.as_str());
    let data_bytes = member_datadir_state(snapshot, first).and_then(|disk| disk.data_bytes);
    let size = data_bytes.map_or_else(String::new, |data_bytes| {
        format!(", up to {} MiB", data_bytes >> 20)
    });
    let donor_impact = match (method, snapshot.desired_member_count()) {
        ("rsync" | "mysqldump", 1) => " The only member accepts no writes while it is the donor.",
        ("rsync" | "mysqldump", _) => " The donor accepts no writes meanwhile.",
        _ => "",
    };

    let new_ordinals = current
        .with_replicas(scale.desired_replicas)
        .ordinals()
        .skip(current.replicas as usize);
    let has_stale_claim = |ordinal: &Ordinal| {
        let mut claims = snapshot.claim_names(*ordinal);
        claims.any(|claim| scale.preexisting_pvc_uids_by_name.contains_key(&claim))
    };
    let without_volume: Vec<Ordinal> = new_ordinals
        .filter(|ordinal| !has_stale_claim(ordinal))
        .collect();

    (!without_volume.is_empty()).then(|| {
        Note::warning_if(!donor_impact.is_empty(), format!(
            "{} {} an SST ({method}{size}).{donor_impact} Until a new member is Synced, it has a vote but no data.",
            snapshot.pod_list( without_volume.iter().copied()),
            if without_volume.len() == 1 { "receives" } else { "receive" },
        ))
    })
}
