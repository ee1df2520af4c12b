//! `scale`: adds or removes members, one at a time (safety B5, D1, D2).
//!
//! The highest ordinal is removed first, never a member that the others need, and its volume stays.
//! A new member is added when all others are Synced with exactly each other. A volume that already
//! exists at a new ordinal is read first (safety D5). During the operation and its abort,
//! Kubernetes deletes no volume of a removed pod (safety B2).

mod abort;
mod claim_manifest;
pub(crate) mod completion;
mod galera_volumes;
mod health;
mod joiner;
mod memo;
pub(crate) mod probes;
mod replica_volumes;
mod scale_in;
mod scale_out;

mod seeding;
pub(crate) mod steps;
#[cfg(test)]
mod tests;
mod unsupported;

use std::collections::BTreeMap;

use jiff::Timestamp;
use uuid::Uuid;

use diagnose::evidence::wait_reason::WaitReason;
use diagnose::report::command::Verb;
use diagnose::report::refusal::{PreconditionFailure, Refusal};
use model::cluster::member_lookup::galera_state_of;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{ReplicationPrimary, Topology};
use model::fact::Why;
use model::kubernetes::ordinal_range::OrdinalRange;

use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::manager::{is_operator_active, refusals};

use crate::engine::checks::gates::{
    check_external_changes, pod_outside_ordinal_range, require_complete_snapshot,
};
use crate::engine::checks::preflight::ORDINAL_LIMIT;
use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::wait_for_shutdown;
use crate::engine::decision::{Decision, StartedStep, Step};
use crate::engine::procedure::undo::scale_to_existing_pods_step;
use crate::engine::procedure::{
    GivenUp, Leftovers, OperationSummary, Procedure, Traits, plugin_command,
};
use crate::operations::galera::bootstrap_sequence::second_cluster_refusal;
use crate::operations::galera::stop::retention_policy_changed_refusal;

use health::{ensure_members_healthy, members_with_range};
use steps::{format_member_count, unhealthy_cluster_refusal, with_pvc_retention_steps};

pub use claim_manifest::{CREATED_BY_ANNOTATION, build_claim_manifest};
pub use memo::{ExistingVolumePolicy, ScaleProcedure, ScaleRequest};

/// Refuses a scale for reasons that do not depend on the servers.
pub(crate) fn scale_request_refusal(
    request: &ScaleRequest,
    snapshot: &Snapshot,
) -> Option<Refusal> {
    let current = snapshot.ordinal_range();
    refusals::operator_scale_refusal(snapshot, request.replicas)
        .or_else(|| replica_count_refusal(snapshot, current, request))
}

pub(crate) fn begin_scale(
    request: &ScaleRequest,
    snapshot: &Snapshot,
) -> Result<BeginDecision<ScaleProcedure>, Why> {
    let current = snapshot.ordinal_range();
    if request.replicas == current.replicas {
        return Ok(BeginDecision::NothingToDo(format!(
            "{} has {} already: there is nothing to do",
            snapshot.target.name,
            format_member_count(current.replicas)
        )));
    }

    match prepare_scale(request, snapshot, current) {
        Ok(scale) => Ok(BeginDecision::begin_from_snapshot(snapshot, scale)),
        Err(failure) => failure.into_refusal().map(BeginDecision::Refuse),
    }
}

/// Checks that the cluster can be scaled now, and returns the initial state of the operation.
fn prepare_scale(
    request: &ScaleRequest,
    snapshot: &Snapshot,
    current: OrdinalRange,
) -> Result<ScaleProcedure, PreconditionFailure> {
    require_complete_snapshot(snapshot)?;
    let is_scale_out = request.replicas > current.replicas;
    let refuse_as_unhealthy = |why: WaitReason| unhealthy_cluster_refusal(snapshot, [why.into()]);
    let topology = match Topology::from_snapshot(snapshot) {
        // The replicas of this server are outside the StatefulSet, and another pod in it would not
        // become one.
        Topology::Replication {
            primary: ReplicationPrimary::Pod(_),
        } if snapshot.desired_member_count() == 1 => Topology::SingleServer,
        topology => topology,
    };

    let (state_uuid, needs_seeding) = match topology {
        Topology::Galera => {
            let state_uuid = cluster_state_uuid(snapshot, current).map_err(refuse_as_unhealthy)?;
            (Some(state_uuid), false)
        }
        Topology::Replication { .. } => (None, is_scale_out),
        // The volumes of earlier replicas show how they replicated.
        Topology::SingleServer
            if is_scale_out
                && request.existing_volume_policy == ExistingVolumePolicy::Reuse
                && replica_volumes::all_new_ordinals_have_pvcs(
                    snapshot,
                    current,
                    request.replicas,
                )? =>
        {
            (None, true)
        }
        Topology::Unknown { .. } => {
            let why = Why::Failed("the kind of cluster is unknown: no server responds".to_owned());
            return Err(why.into());
        }
        other => {
            return Err(unsupported::unscalable_topology_refusal(
                snapshot,
                &other,
                request.replicas,
            )
            .into());
        }
    };
    let seeding = needs_seeding
        .then(|| seeding::prepare_seeding(snapshot, request, current))
        .transpose()?;

    let mut scale = ScaleProcedure {
        desired_replicas: request.replicas,
        state_uuid,
        existing_volume_policy: request.existing_volume_policy,
        preexisting_pvc_uids_by_name: BTreeMap::new(),
        seeding,
        first_unreached_ordinal: current.end(),
        accepted_loss: request.accepted_loss.clone(),
    };

    if let Some(pod) = pod_outside_ordinal_range(snapshot, current) {
        let why = format!(
            "{} still exists, but its ordinal is not in the StatefulSet any more",
            pod.name
        );
        return Err(unhealthy_cluster_refusal(snapshot, [why]).into());
    }
    ensure_members_healthy(snapshot, &scale, current).map_err(refuse_as_unhealthy)?;

    let refusal = if is_scale_out {
        galera_volumes::record_preexisting_pvcs(snapshot, request, &mut scale, current)?
    } else {
        scale_in::scale_in_refusal(snapshot, &scale, current)?
    };
    match refusal {
        Some(refusal) => Err(refusal.into()),
        None => Ok(scale),
    }
}

fn replica_count_refusal(
    snapshot: &Snapshot,
    current: OrdinalRange,
    request: &ScaleRequest,
) -> Option<Refusal> {
    if let Some(expected) = request
        .expected_current_replicas
        .filter(|expected| *expected != current.replicas)
    {
        return Some(unsupported::replica_count_mismatch_refusal(
            snapshot, current, expected,
        ));
    }
    if let Some(refusal) = unsupported::second_primary_refusal(snapshot, request.replicas) {
        return Some(refusal);
    }

    let has_peer_members = snapshot.desired_member_count() > current.replicas;
    if request.replicas == 0 && !has_peer_members {
        return Some(unsupported::scale_to_zero_refusal(snapshot));
    }
    if current.replicas == 0 && !has_peer_members {
        return Some(
            unhealthy_cluster_refusal(snapshot, ["spec.replicas: 0".to_owned()])
                .suggest(Verb::Start, &snapshot.target.name),
        );
    }
    (current.with_replicas(request.replicas).end() > ORDINAL_LIMIT)
        .then(|| unsupported::too_many_members_refusal(snapshot, request.replicas))
}

fn cluster_state_uuid(snapshot: &Snapshot, current: OrdinalRange) -> Result<Uuid, WaitReason> {
    let first = members_with_range(snapshot, current).next();
    let first = first.unwrap_or(current.first);
    let state_uuid =
        galera_state_of(snapshot, first).map(|galera| galera.status.cluster_state_uuid);
    state_uuid
        .filter(|state_uuid| !state_uuid.is_nil())
        .ok_or_else(|| {
            WaitReason::new(format!(
                "{} reports no state UUID",
                snapshot.pod_name(first)
            ))
        })
}

impl Procedure for ScaleProcedure {
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        decide_scale(snapshot, memo, self)
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            desired_member_count: Some(self.desired_replicas),
            ..Traits::default()
        }
    }

    fn leftovers(&self, given_up: &GivenUp<'_>) -> Leftovers {
        let (name, count) = (
            &given_up.snapshot.target.name,
            self.desired_replicas.to_string(),
        );
        Leftovers::with_commands(vec![plugin_command(&["scale", name, "--replicas", &count])])
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        completion::scale_completion_summary(snapshot, self.state_uuid.is_some())
    }

    fn abort_summary(
        &self,
        snapshot: &Snapshot,
        _memo: &Memo,
        reverted: OperationSummary,
    ) -> OperationSummary {
        completion::with_kept_volumes_note(snapshot, reverted)
    }

    fn plan_abort(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        started_steps: &[StartedStep],
    ) -> Decision {
        abort::plan_scale_abort(snapshot, memo, self, started_steps)
    }

    fn revert_after_timeout(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        started_steps: &[StartedStep],
    ) -> Option<Step> {
        scale_to_existing_pods_step(
            snapshot,
            memo,
            started_steps,
            abort::range_without_unscheduled_pod(snapshot, memo),
        )
        .filter(|_| !is_operator_active(snapshot))
    }

    fn record_step_start(&mut self, step: &Step, _at: Timestamp) {
        if let Some((_, to)) = step.action.old_and_new_ordinal_range() {
            self.first_unreached_ordinal = self.first_unreached_ordinal.max(to.end());
        }
    }

    fn record_result(&mut self, action: &Action, results: &ActionResults, _aborting: bool) {
        let Some(seeding) = &mut self.seeding else {
            return;
        };
        match action {
            Action::CreatePvcs { ordinal, .. } => {
                seeding
                    .created_pvc_uids_by_name
                    .extend(results.created_pvc_uids_by_name.clone());
                seeding.seeded_ordinals.remove(ordinal);
            }
            Action::SeedVolume { ordinal, .. } => {
                seeding.seeded_ordinals.insert(*ordinal);
            }
            _ => {}
        }
    }

    fn adopt_external_changes(&mut self, snapshot: &Snapshot, begun_steps: &[StartedStep]) -> bool {
        let seeded = begun_steps.iter().filter_map(|step| match step.action {
            Action::CreatePvcs { ordinal, .. } => Some(ordinal),
            _ => None,
        });
        self.record_newly_appeared_pvcs(snapshot, &seeded.collect())
    }
}

fn decide_scale(snapshot: &Snapshot, memo: &Memo, scale: &ScaleProcedure) -> Result<Decision, Why> {
    let set = snapshot.target_workload();
    let current = snapshot.ordinal_range();

    if let Some(stray) = &memo.split_brain_stop_step_id {
        return Ok(Decision::Refuse(second_cluster_refusal(snapshot, stray)));
    }
    if let Some(decision) = check_external_changes(snapshot, memo) {
        return Ok(decision);
    }
    if let Some(step) = scale_out::stop_split_brain_member_step(snapshot, memo, current) {
        return Ok(Decision::take(vec![step]));
    }

    let has_desired_size = current.replicas == scale.desired_replicas;
    if set.deletes_claims_when_scaled
        && !has_desired_size
        && !(memo.was_pvc_retention_delete && current == memo.original_ordinal_range)
    {
        // This operation set `whenScaled` to Retain before it changed the range, so another client
        // has set it back to Delete.
        return Ok(Decision::Refuse(retention_policy_changed_refusal(snapshot)));
    }

    if let Some(pod) = pod_outside_ordinal_range(snapshot, current) {
        return Ok(wait_for_shutdown(pod));
    }

    if current.replicas > scale.desired_replicas {
        return scale_in::decide_scale_in(snapshot, memo, scale, current);
    }
    if let Some(decision) = scale.seeding.as_ref().and_then(|seeding| {
        seeding::decide_if_new_replica_misconfigured(snapshot, memo, seeding, current)
    }) {
        return Ok(decision);
    }
    if !has_desired_size {
        return scale_out::decide_scale_out(snapshot, memo, scale, current);
    }

    Ok(match ensure_members_healthy(snapshot, scale, current) {
        Err(why) => scale_out::wait_for_new_member(snapshot, memo, scale, current, why),
        Ok(()) => match with_pvc_retention_steps(snapshot, memo, Vec::new()) {
            steps if steps.is_empty() => Decision::Done,
            steps => Decision::take(steps),
        },
    })
}
