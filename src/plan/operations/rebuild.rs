//! `rebuild`: replaces the data of one Galera member, or of one replica ([`replica`]), by a copy
//! while the others run.
//!
//! The data directory of a member is marked as not to be trusted, even while its server runs, and
//! its pod is deleted: the next server that starts there receives an SST (safety B10). A volume
//! that is lost with its node is replaced by a new one. The operation is complete when the data
//! directory shows that an SST has arrived: a server that was never restarted stays Synced with the
//! old data, and the mark stays.

mod donor;
mod loss;
pub(crate) mod replica;
pub(crate) mod replica_checks;
mod replica_notes;
mod replica_restarts;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use diagnose::evidence::wait_reason::WaitReason;
use diagnose::galera::component::verify_member_synced;
use diagnose::manifests::helper::exclusive_mount_conflict;
use diagnose::report::command::Verb;
use diagnose::report::refusal::loss_token::DataLossToken;
use diagnose::report::refusal::{PreconditionFailure, Refusal};
use diagnose::report::rules::operations as rules;
use diagnose::report::rules::volumes::ONE_POD_ONLY;
use model::cluster::galera::GaleraComponents;
use model::cluster::member_lookup::{member_datadir_state, member_pod};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;
use model::volumes::disk::{DataDirState, StateFile, TransferSide};

use diagnose::galera::stop_record::ClusterStopRecord;

use crate::engine::can_stop::ToleratedLoad;
use crate::engine::checks::gates::{check_external_changes, why_pod_would_not_be_recreated};
use crate::engine::checks::member_volume;
use crate::engine::decision::StepId;
use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, MEMBER_JOIN_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note, Plan, Step};
use crate::engine::held_rollout::continue_rollout_step;
use crate::engine::held_rollout::donors::{donors_of_newer_series, newer_donor_refusal};
use crate::engine::procedure::{
    GivenUp, Leftovers, OperationSummary, PreflightQuery, Procedure, Traits, plugin_command,
};

pub use donor::{donors_using_sst_account, sst_login_refusal};

use donor::DonorComponent;

/// The rebuild of one Galera member, as the journal stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GaleraRebuild {
    pub ordinal: Ordinal,
    /// The state UUID of the other members.
    pub state_uuid: Uuid,
    /// The other members that were in the primary component when the rebuild began.
    #[serde(rename = "with")]
    pub other_members: BTreeSet<Ordinal>,
    /// The uid of the member's pod that runs on the old data, or `None` if the member had no pod.
    #[serde(rename = "pod")]
    pub old_pod_uid: Option<String>,
    /// The path of the data directory in the server's container, or `None` if it could not be read.
    pub datadir: Option<String>,
    /// Whether the Galera position has been removed from the data directory, which forces an SST at
    /// the next start.
    #[serde(default)]
    #[serde(rename = "reset")]
    pub is_galera_position_removed: bool,
    /// The names and uids of the PVCs that were lost with their node and must be replaced. Empty if
    /// the member keeps its volume.
    #[serde(default)]
    #[serde(rename = "claims")]
    pub lost_pvc_uids_by_name: BTreeMap<String, String>,
    /// The data loss that the user has accepted.
    #[serde(default)]
    #[serde(rename = "accepted")]
    pub accepted_loss: Option<DataLossToken>,
    /// Whether all donors have a newer series, so that the member has to get their revision.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_new_revision: bool,
}

/// What the user requests with `rebuild`.
#[derive(Clone, Debug)]
pub struct RebuildRequest {
    pub ordinal: Ordinal,
    /// Whether the member's volume was lost with its node and has to be replaced.
    pub needs_new_volume: bool,
    /// The value of `--accept-data-loss`, if the user gave one.
    pub accepted_loss: Option<DataLossToken>,
}

pub(crate) fn not_a_member_refusal(
    request: &RebuildRequest,
    snapshot: &Snapshot,
) -> Option<Refusal> {
    let set = snapshot.target_workload();
    (!set.includes_ordinal(request.ordinal)).then(|| {
        let summary = format!(
            "{} is not a member of {}",
            snapshot.pod_name(request.ordinal),
            set.name
        );
        Refusal::new(&rules::UNSUPPORTED_TOPOLOGY, summary)
            .with_evidence([format!("spec.replicas: {}", set.replicas)])
    })
}

/// Checks whether the rebuild of a Galera member can begin.
pub(crate) fn begin_galera_rebuild(
    request: &RebuildRequest,
    snapshot: &Snapshot,
) -> Result<BeginDecision<GaleraRebuild>, Why> {
    let ordinal = request.ordinal;
    // Checked first: a member on a node that does not respond does not respond either.
    let claims = if request.needs_new_volume {
        member_volume::find_lost_claims(snapshot, ordinal)
    } else {
        member_volume::ensure_volume_reachable(snapshot, ordinal)
    };
    let lost_pvc_uids_by_name = match claims {
        Ok(claims) => claims,
        Err(failure) => return failure.into_refusal().map(BeginDecision::Refuse),
    };

    if let Some(why) =
        exclusive_mount_conflict(snapshot, ordinal).filter(|_| !request.needs_new_volume)
    {
        let summary = format!(
            "the data of {} cannot be marked while its pod exists: {why}",
            snapshot.pod_name(ordinal)
        );
        let refusal = Refusal::new(&ONE_POD_ONLY, summary);
        return Ok(BeginDecision::Refuse(
            refusal.with_evidence(describe_access_modes(snapshot, ordinal)),
        ));
    }

    let source = match donor::find_donor_component(snapshot, ordinal) {
        Ok(source) => source,
        Err(PreconditionFailure::MissingInformation(why))
            if donor::is_crash_looping(snapshot, ordinal) =>
        {
            return Ok(BeginDecision::Wait {
                why: why.to_string(),
                limit: CONVERGENCE_TIMEOUT,
                operation_after_timeout: None,
            });
        }
        Err(failure) => return failure.into_refusal().map(BeginDecision::Refuse),
    };

    if let Some(refusal) = donor::sst_login_refusal_from_logs(snapshot) {
        return Ok(BeginDecision::Refuse(refusal));
    }

    // Both checks before the first step require that the load of the others is within the limit
    // (safety D7). Later steps do not wait for that: a busy cluster may never have such a moment,
    // and the data is marked already.
    if let Some(refusal) =
        donor::member_stop_refusal(snapshot, &source, ordinal, ToleratedLoad::FullLoad)?
    {
        return Ok(BeginDecision::Refuse(refusal));
    }

    let newer_donors = donors_of_newer_series(snapshot, ordinal);
    let needs_new_revision = source.possible_donors.is_subset(&newer_donors);
    let start = snapshot.workload_of(ordinal).start_ordinal;
    if needs_new_revision
        && continue_rollout_step(snapshot, ordinal, start).is_none()
        && let Some(refusal) = newer_donors.first().and_then(|donor| {
            newer_donor_refusal(
                snapshot,
                *donor,
                ordinal,
                &snapshot.revision_of(ordinal).image,
            )
        })
    {
        return Ok(BeginDecision::Refuse(refusal));
    }

    let rebuild = GaleraRebuild {
        needs_new_revision,
        ordinal,
        state_uuid: source.component.state_uuid,
        other_members: source.members_except(ordinal),
        old_pod_uid: member_pod(snapshot, ordinal).map(|pod| pod.uid.clone()),
        datadir: member_datadir_state(snapshot, ordinal).map(|disk| disk.datadir.clone()),
        is_galera_position_removed: false,
        lost_pvc_uids_by_name,
        accepted_loss: request.accepted_loss.clone(),
    };
    Ok(BeginDecision::begin_from_snapshot(snapshot, rebuild))
}

impl Procedure for GaleraRebuild {
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        decide_galera_rebuild(snapshot, memo, self)
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            target_ordinal: Some(self.ordinal),
            ..Traits::default()
        }
    }

    fn leftovers(&self, given_up: &GivenUp<'_>) -> Leftovers {
        let pod = given_up.snapshot.pod_name(self.ordinal);
        Leftovers::with_commands(vec![plugin_command(&["rebuild", &pod])])
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let pod = snapshot.pod_name(self.ordinal);
        let name = &snapshot.target.name;
        OperationSummary::new(format!(
            "{pod} has taken an SST, and is Synced in the primary component of {name}."
        ))
    }

    fn preflight_queries(&self, _snapshot: &Snapshot) -> Vec<PreflightQuery> {
        vec![PreflightQuery::DonorLogins(self.ordinal)]
    }

    fn record_result(&mut self, action: &Action, _results: &ActionResults, _aborting: bool) {
        if let Action::InvalidateGaleraPosition { pod_uid, .. } = action {
            (self.is_galera_position_removed, self.old_pod_uid) = (true, pod_uid.clone());
        }
    }
}

fn decide_galera_rebuild(
    snapshot: &Snapshot,
    memo: &Memo,
    rebuild: &GaleraRebuild,
) -> Result<Decision, Why> {
    if memo.split_brain_stop_step_id.is_some() {
        return Ok(Decision::Refuse(split_brain_refusal(snapshot, rebuild)));
    }
    if let Some(decision) = check_external_changes(snapshot, memo) {
        return Ok(decision);
    }
    if let Some(step) = stop_split_brain_member_step(snapshot, rebuild) {
        return Ok(Decision::take(vec![step]));
    }

    let steps = forecast_rebuild_steps(snapshot, memo, rebuild)?;
    if steps.is_empty() {
        return Ok(match ensure_rejoined(snapshot, rebuild) {
            Ok(()) => Decision::Done,
            Err(why) => donor::sst_login_refusal_from_logs(snapshot)
                .map_or_else(|| wait_decision(why, MEMBER_JOIN_TIMEOUT), Decision::Refuse),
        });
    }

    if rebuild.lost_pvc_uids_by_name.is_empty()
        && let Some(refusal) = loss::unaccepted_loss_refusal(snapshot, memo, rebuild)
    {
        return Ok(Decision::Refuse(refusal));
    }

    // A marked member continues to serve, and receives an SST whenever it restarts: a short limit
    // would have no benefit.
    let limit = if rebuild.is_galera_position_removed {
        MEMBER_JOIN_TIMEOUT
    } else {
        CONVERGENCE_TIMEOUT
    };
    let mut source = match donor::find_donor_component(snapshot, rebuild.ordinal) {
        Ok(source) if source.component.state_uuid == rebuild.state_uuid => source,
        Ok(_) => {
            return Ok(Decision::Refuse(donor::state_uuid_changed_refusal(
                snapshot,
            )));
        }
        // A missing donor may come back. Without one, the old data is the better copy.
        Err(PreconditionFailure::Refused(refusal)) => {
            return Ok(wait_decision(refusal.summary, limit));
        }
        Err(PreconditionFailure::MissingInformation(why)) => return Err(why),
    };
    if !rebuild.needs_new_revision {
        let newer_donors = donors_of_newer_series(snapshot, rebuild.ordinal);
        source
            .possible_donors
            .retain(|donor| !newer_donors.contains(donor));
    }
    // The members that this operation has desynced would count as busy donors.
    if memo.desynced_members.is_empty()
        && let Some(refusal) =
            donor::member_stop_refusal(snapshot, &source, rebuild.ordinal, ToleratedLoad::Any)?
    {
        return Ok(wait_decision(
            format!("{}: {}", refusal.summary, refusal.evidence.join("; ")),
            limit,
        ));
    }
    if let Some(refusal) = member_volume::node_returned_refusal(
        snapshot,
        rebuild.ordinal,
        &rebuild.lost_pvc_uids_by_name,
    )? {
        return Ok(Decision::Refuse(refusal));
    }

    let possible_data_losses = loss::rebuild_loss_token(snapshot, memo, rebuild)
        .into_iter()
        .collect();
    Ok(Decision::Proceed(Plan {
        steps,
        possible_data_losses,
        notes: galera_rebuild_notes(snapshot, memo, rebuild, &source),
        ..Plan::default()
    }))
}

/// The remaining steps of the rebuild. After them, the operation only waits for the member to join.
fn forecast_rebuild_steps(
    snapshot: &Snapshot,
    memo: &Memo,
    rebuild: &GaleraRebuild,
) -> Result<Vec<Step>, Why> {
    let mut steps = Vec::new();
    let name = snapshot.pod_name(rebuild.ordinal);

    if rebuild.lost_pvc_uids_by_name.is_empty() {
        if !rebuild.is_galera_position_removed {
            if rebuild.datadir.is_none()
                && !memo
                    .volume_read_results
                    .data_directories
                    .contains_key(&rebuild.ordinal)
            {
                let description = (
                    format!("read the state files of {name}"),
                    " with a helper pod that mounts its volume read-only",
                );
                let action = Action::ReadDataDirectories {
                    ordinals: vec![rebuild.ordinal],
                };
                steps.push(Step::new(
                    StepId::ReadStateFilesOf(rebuild.ordinal),
                    description,
                    action,
                ));
            }

            let description = (
                format!("mark the data of {name} in grastate.dat as not to be trusted"),
                ", with a helper pod: at its next start it requests an SST",
            );
            let datadir_from_helper = memo
                .volume_read_results
                .data_directories
                .get(&rebuild.ordinal)
                .map(|disk| disk.datadir.clone());
            let first_mount_path = || {
                snapshot
                    .layout_of(rebuild.ordinal)
                    .mounts
                    .first()
                    .map(|mount| mount.path.clone())
            };
            let datadir = datadir_from_helper
                .or_else(|| rebuild.datadir.clone())
                .or_else(first_mount_path);
            let datadir = datadir.ok_or_else(|| {
                Why::Failed(format!(
                    "the path of the data directory of {name} is unknown"
                ))
            })?;

            let action = Action::InvalidateGaleraPosition {
                ordinal: rebuild.ordinal,
                datadir,
                pod_uid: member_pod(snapshot, rebuild.ordinal).map(|pod| pod.uid.clone()),
            };
            steps.push(
                Step::new(StepId::InvalidateData(rebuild.ordinal), description, action)
                    .into_irreversible(),
            );
        }
    } else {
        steps.extend(member_volume::delete_lost_claims_steps(
            snapshot,
            rebuild.ordinal,
            &rebuild.lost_pvc_uids_by_name,
        )?);
    }

    if rebuild.needs_new_revision {
        let start = memo.original_ordinal_range.start();
        steps.extend(continue_rollout_step(snapshot, rebuild.ordinal, start));
    }
    if must_restart_pod(snapshot, rebuild) {
        let description = (
            format!("delete the pod {name} with its own grace period"),
            ", and wait until it has received an SST and is Synced",
        );
        let action = Action::DeletePods {
            ordinals: vec![rebuild.ordinal],
        };
        steps.push(
            Step::new(StepId::Restart(rebuild.ordinal), description, action).into_irreversible(),
        );
    }

    Ok(steps)
}

/// Whether the member's pod must be restarted because its server still runs on the old data. A pod
/// that is already receiving its SST, for example after a crash of its container, is left alone.
fn must_restart_pod(snapshot: &Snapshot, rebuild: &GaleraRebuild) -> bool {
    let Some(pod) =
        member_pod(snapshot, rebuild.ordinal).filter(|pod| pod.deletion_timestamp.is_none())
    else {
        return false;
    };

    if (rebuild.is_galera_position_removed || !rebuild.lost_pvc_uids_by_name.is_empty())
        && ensure_sst_received(snapshot, rebuild).is_ok()
    {
        return false;
    }

    let is_marked = member_datadir_state(snapshot, rebuild.ordinal)
        .is_some_and(|disk| !grastate_has_state_uuid(disk));
    let is_old_server_running = rebuild.is_galera_position_removed
        && is_marked
        && verify_member_synced(snapshot, rebuild.ordinal, rebuild.state_uuid).is_ok();
    is_old_server_running
        || rebuild.old_pod_uid.as_ref() == Some(&pod.uid) && !is_receiving_sst(snapshot, rebuild)
}

/// Whether the member is receiving an SST, after this rebuild has removed its Galera position.
fn is_receiving_sst(snapshot: &Snapshot, rebuild: &GaleraRebuild) -> bool {
    let copying =
        member_datadir_state(snapshot, rebuild.ordinal).and_then(|disk| disk.sst_process.as_ref());
    rebuild.is_galera_position_removed
        && copying.is_some_and(|copying| copying.side == TransferSide::Joiner)
}

/// Checks that the member has received an SST since the operation began.
fn ensure_sst_received(snapshot: &Snapshot, rebuild: &GaleraRebuild) -> Result<(), WaitReason> {
    let name = snapshot.pod_name(rebuild.ordinal);
    let Some(pod) = member_pod(snapshot, rebuild.ordinal) else {
        let why = why_pod_would_not_be_recreated(snapshot, rebuild.ordinal)
            .map(|why| format!(": {why}"))
            .unwrap_or_default();
        return Err(WaitReason::new(format!("{name} has no pod yet{why}")));
    };
    if pod.deletion_timestamp.is_some() {
        return Err(WaitReason::new(format!("{name} is stopping")));
    }
    if let Some(why) = &pod.unscheduled_reason {
        return Err(WaitReason::new(format!(
            "{name} cannot be scheduled: {why}"
        )));
    }

    member_volume::ensure_claims_replaced(
        snapshot,
        rebuild.ordinal,
        &rebuild.lost_pvc_uids_by_name,
    )?;
    verify_member_synced(snapshot, rebuild.ordinal, rebuild.state_uuid)?;

    let member = &snapshot.members[&rebuild.ordinal];
    let disk = member
        .data_dir
        .as_result()
        .map_err(|why| WaitReason::new(format!("the files of {name} are not known: {why}")))?;
    if disk
        .grastate
        .parsed()
        .is_some_and(|state| state.uuid == rebuild.state_uuid)
    {
        Ok(())
    } else {
        Err(WaitReason::new(format!(
            "{name} is Synced, but its grastate.dat does not show that it has received an SST"
        )))
    }
}

/// Checks that the rebuilt member has rejoined the primary component, and that the component still
/// has all the members it had when the rebuild began (safety A7).
fn ensure_rejoined(snapshot: &Snapshot, rebuild: &GaleraRebuild) -> Result<(), WaitReason> {
    ensure_sst_received(snapshot, rebuild)?;

    let groups = GaleraComponents::from_snapshot(snapshot);
    let primaries: Vec<_> = groups.primary_components().collect();
    let [component] = primaries[..] else {
        return Err(WaitReason::new(
            "the members do not see each other in one primary component yet",
        ));
    };

    let missing = rebuild
        .other_members
        .iter()
        .chain([&rebuild.ordinal])
        .filter(|ordinal| !component.ordinals.contains(ordinal));
    let missing = snapshot.pod_names(missing);
    if missing.is_empty() {
        Ok(())
    } else {
        Err(WaitReason::new(format!(
            "{} is not in the primary component",
            missing.join(", ")
        )))
    }
}

/// The emergency step that stops the rebuilt member if it has bootstrapped a second cluster instead
/// of joining the others (safety A7).
fn stop_split_brain_member_step(snapshot: &Snapshot, rebuild: &GaleraRebuild) -> Option<Step> {
    let pod =
        member_pod(snapshot, rebuild.ordinal).filter(|pod| pod.deletion_timestamp.is_none())?;
    let was_restarted = rebuild.old_pod_uid.as_ref() != Some(&pod.uid)
        && (rebuild.is_galera_position_removed
            || member_volume::ensure_claims_replaced(
                snapshot,
                rebuild.ordinal,
                &rebuild.lost_pvc_uids_by_name,
            )
            .is_ok());

    let groups = GaleraComponents::from_snapshot(snapshot);
    let is_primary_alone = groups.primary_components().any(|component| {
        component.ordinals.iter().eq([&rebuild.ordinal]) && component.unconfirmed_members.is_empty()
    });
    let are_others_primary = groups
        .primary_components()
        .any(|component| component.ordinals.is_superset(&rebuild.other_members));

    (was_restarted && is_primary_alone && are_others_primary).then(|| {
        let description = (
            format!("stop {} again", pod.name),
            ": it bootstrapped a second cluster instead of joining",
        );
        let action = Action::DeletePods {
            ordinals: vec![rebuild.ordinal],
        };
        Step {
            is_emergency: true,
            ..Step::new(
                StepId::StopSecondCluster(rebuild.ordinal),
                description,
                action,
            )
        }
    })
}

fn split_brain_refusal(snapshot: &Snapshot, rebuild: &GaleraRebuild) -> Refusal {
    let pod = snapshot.pod_name(rebuild.ordinal);
    let set = &snapshot.target.name;
    let summary = format!(
        "{pod} bootstrapped a second cluster instead of joining; its pod was deleted, and {set} starts it again"
    );
    Refusal::new(&rules::SECOND_CLUSTER, summary)
        .with_evidence([format!("rebuilt: {pod}")])
        .suggest(Verb::Status, set)
        .suggest(Verb::Resume, set)
}

/// Returns the notes that are shown to the user before they confirm the rebuild of a Galera member.
fn galera_rebuild_notes(
    snapshot: &Snapshot,
    memo: &Memo,
    rebuild: &GaleraRebuild,
    source: &DonorComponent,
) -> Vec<Note> {
    let name = snapshot.pod_name(rebuild.ordinal);
    let mut notes = vec![Note::warning(source.describe_sst(snapshot, &name))];
    if member_pod(snapshot, rebuild.ordinal).is_some() {
        // For three members, a budget usually allows one disruption. A broken member is one
        // already, so the budget would prevent its repair.
        notes.push(Note::detail(format!(
            "The pod {name} is deleted, not evicted, so no PodDisruptionBudget applies. This command checks that the others can continue \
             without it."
        )));
    }
    notes.extend(loss::rebuild_loss_note(snapshot, memo, rebuild).map(Note::warning));
    notes.extend(member_volume::reclaim_policy_note(
        snapshot,
        &rebuild.lost_pvc_uids_by_name,
    ));
    notes
}

fn describe_access_modes(snapshot: &Snapshot, ordinal: Ordinal) -> Vec<String> {
    let claim_names: Vec<String> = snapshot.claim_names(ordinal).collect();
    let claims = snapshot
        .known_claims()
        .filter(|claim| claim_names.contains(&claim.name));

    claims
        .map(|claim| {
            format!(
                "spec.accessModes of PVC {}: {}",
                claim.name,
                claim.access_modes.join(", ")
            )
        })
        .collect()
}

/// Whether the `grastate.dat` in this data directory has a state UUID, so that a server starting on
/// it would try to reuse the data.
fn grastate_has_state_uuid(disk: &DataDirState) -> bool {
    matches!(&disk.grastate, StateFile::Parsed(state) if !state.uuid.is_nil())
}
