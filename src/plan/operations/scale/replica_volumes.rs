//! Volumes of earlier replicas at the ordinals of new ones. They are read first and compared with
//! what every server has logged. Then they are reused, deleted, or left as they are (safety D5). A
//! replica that stops cleanly writes the last positions of its binary log beside it.

use std::collections::{BTreeMap, BTreeSet};

use diagnose::manager::mariadb_object;
use diagnose::pvc::logs::{BinlogHistory, IncomparableBinlog};
use diagnose::pvc::removed_replicas::{can_rely_on_record, redundant_leftovers};
use diagnose::report::advice::SpecChange;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::refusal::loss_token::DataLossToken;
use diagnose::report::rules::volumes as rules;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::Claim;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;
use model::volumes::claims::StoredData;
use model::volumes::disk::DataDirState;

use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, PlanningBlocker};
use crate::engine::decision::{Note, Step, StepId};

use super::galera_volumes;
use super::memo::{ExistingVolumePolicy, ScaleProcedure, ScaleRequest};

/// What to do with the volumes of earlier replicas before the next replica starts.
#[derive(Debug, Default)]
pub struct ReplicaVolumePlan {
    pub steps: Vec<Step>,
    /// Replicas that continue with the data on their old volume.
    pub reused_ordinals: BTreeSet<Ordinal>,
    pub losses: Vec<DataLossToken>,
    pub notes: Vec<Note>,
}

/// Why a volume must not be reused or deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
struct UnsafeVolumeReason {
    why: String,
    /// The `--accept-data-loss` value that would allow deleting the volume. `None` if the volume is
    /// not going to be deleted.
    loss_token: Option<DataLossToken>,
}

/// Whether PVCs already exist for every ordinal that the scale-out adds.
///
/// # Errors
/// The PVCs could not be read.
pub(crate) fn all_new_ordinals_have_pvcs(
    snapshot: &Snapshot,
    current: OrdinalRange,
    replicas: u32,
) -> Result<bool, Why> {
    let claims = snapshot.objects.claims.required()?;
    let set = snapshot.target_workload();
    let has_volume = |name: String| {
        claims
            .iter()
            .any(|claim| claim.name == name && claim.volume_name.is_some())
    };
    Ok((current.end()..current.with_replicas(replicas).end())
        .all(|ordinal| set.claim_names(set.ordinal(ordinal)).all(has_volume)))
}

/// Refuses to reuse existing volumes for new replicas if their data cannot be compared with the
/// primary. The refusal suggests a `kubectl scale` command that starts the replicas without that
/// check.
pub(crate) fn incomparable_volumes_refusal(
    snapshot: &Snapshot,
    current: OrdinalRange,
    request: &ScaleRequest,
) -> Result<Option<Refusal>, Why> {
    if request.existing_volume_policy != ExistingVolumePolicy::Reuse
        || !all_new_ordinals_have_pvcs(snapshot, current, request.replicas)?
    {
        return Ok(None);
    }
    let redundant = redundant_leftovers(snapshot);
    let mut new_ordinals = current
        .with_replicas(request.replicas)
        .ordinals()
        .skip(current.replicas as usize);
    if new_ordinals.all(|ordinal| redundant.contains(&ordinal)) {
        return Ok(None);
    }

    let why = match BinlogHistory::from_snapshot(snapshot) {
        Ok(_) => return Ok(None),
        Err(IncomparableBinlog::ServerUnresponsive(why)) => return Err(why),
        Err(why) => why.to_string(),
    };

    let name = &snapshot.target.name;
    let pods =
        snapshot.pod_list((current.replicas..request.replicas).map(|index| current.nth(index)));
    let summary = format!(
        "the volumes of {pods} cannot be checked, so no replica of {name} is started on them"
    );
    let refusal = Refusal::new(&rules::STALE_VOLUME, summary).with_evidence([why]);
    if mariadb_object(snapshot).is_some() {
        let arguments = format!("{name} --replicas {} --prune-pvcs", request.replicas);
        return Ok(Some(refusal.suggest(Verb::Scale, &arguments)));
    }
    let refusal = refusal.with_evidence([
        format!("if {pods} replicated from this primary when they stopped, Kubernetes can start them as they are"),
    ]);
    Ok(Some(refusal.with_command(
        SpecChange::Scale(request.replicas).of(format!("statefulset/{name}")),
    )))
}

/// Plans what to do with the volumes of earlier replicas.
pub(crate) fn plan_replica_volumes(
    snapshot: &Snapshot,
    memo: &Memo,
    scale: &ScaleProcedure,
    current: OrdinalRange,
) -> Result<ReplicaVolumePlan, PlanningBlocker> {
    let claims = preexisting_pvcs_by_ordinal(snapshot, scale, current)?;
    if let Some(claim) = claims
        .values()
        .flatten()
        .find(|claim| claim.deletion_timestamp.is_some())
    {
        return Err(PlanningBlocker::wait(
            format!("PVC {} is being deleted", claim.name),
            CONVERGENCE_TIMEOUT,
        ));
    }

    // A server of this operation has already run on the volumes below `first_unreached_ordinal`.
    let (reused_ordinals, unchecked_ordinals): (BTreeSet<Ordinal>, BTreeSet<Ordinal>) = claims
        .keys()
        .partition(|ordinal| ordinal.number() < scale.first_unreached_ordinal);
    let mut volume_plan = ReplicaVolumePlan {
        reused_ordinals,
        ..ReplicaVolumePlan::default()
    };
    if unchecked_ordinals.is_empty() {
        return Ok(volume_plan);
    }

    let pods = snapshot.pod_list(unchecked_ordinals.iter().copied());
    let unread: Vec<Ordinal> = unchecked_ordinals
        .iter()
        .copied()
        .filter(|ordinal| {
            !memo
                .volume_read_results
                .data_directories
                .contains_key(ordinal)
        })
        .collect();
    if unread.is_empty() {
        let binlog_history = BinlogHistory::from_snapshot(snapshot);
        if let Err(IncomparableBinlog::ServerUnresponsive(why)) = binlog_history {
            return Err(why.into());
        }

        let is_known_redundant = |ordinal: &&Ordinal| {
            let files = &memo.volume_read_results.data_directories[ordinal];
            memo.replicas_without_own_data.contains(ordinal)
                && can_rely_on_record(
                    &snapshot.pod_name(**ordinal),
                    files,
                    binlog_history.as_ref().ok(),
                )
        };
        let doubtful = unchecked_ordinals
            .iter()
            .filter(|ordinal| !is_known_redundant(ordinal));
        let results = doubtful.map(|ordinal| {
            let files = &memo.volume_read_results.data_directories[ordinal];
            (
                *ordinal,
                ensure_no_volume_data_loss(
                    &snapshot.pod_name(*ordinal),
                    original_claim_uid(snapshot, scale, *ordinal),
                    files,
                    &binlog_history,
                    scale.existing_volume_policy,
                ),
            )
        });

        let objections: Vec<(Ordinal, UnsafeVolumeReason)> = results
            .filter_map(|(ordinal, result)| Some((ordinal, result.err()?)))
            .collect();
        let losses: Vec<DataLossToken> = objections
            .iter()
            .filter_map(|(_, objection)| objection.loss_token.clone())
            .collect();
        let is_accepted = |loss: &DataLossToken| {
            scale
                .accepted_losses()
                .any(|accepted_loss| accepted_loss == loss.0)
        };
        if losses.len() < objections.len() || !losses.iter().all(is_accepted) {
            return Err(PlanningBlocker::Refuse(unsafe_volumes_refusal(
                snapshot,
                scale,
                &objections,
                &losses,
            )));
        }
        volume_plan.losses = losses;
    } else {
        let description = (
            format!("read the files on the volumes of {pods}"),
            " with helper pods that mount them read-only",
        );
        volume_plan.steps.push(Step::new(
            StepId::ReadStateFiles,
            description,
            Action::ReadDataDirectories { ordinals: unread },
        ));
        volume_plan.losses = scale
            .accepted_losses()
            .map(|accepted_loss| DataLossToken(accepted_loss.to_owned()))
            .collect();
        volume_plan.notes.push(Note::warning(format!(
            "The operation ends there if the volumes of {pods} may have transactions that a server lacks, and their loss was not accepted."
        )));
    }

    if scale.existing_volume_policy == ExistingVolumePolicy::Prune {
        volume_plan.steps.extend(
            unchecked_ordinals
                .iter()
                .flat_map(|ordinal| &claims[ordinal])
                .map(|claim| abortable_delete_pvc_step(claim)),
        );
    } else {
        volume_plan.notes.push(Note::detail(format!(
            "On its old volume, a replica fetches what was written since it stopped ({pods}). If the primary has purged these binary logs \
             (error 1236), the operation ends, and `operation abort` removes the replica again."
        )));
        volume_plan.reused_ordinals.extend(unchecked_ordinals);
    }

    Ok(volume_plan)
}

/// The step that deletes a PVC without making the operation irreversible. An abort can still
/// restore the number of replicas, though not the volume.
fn abortable_delete_pvc_step(claim: &Claim) -> Step {
    let step = galera_volumes::delete_claim_step(claim);
    Step {
        is_irreversible: false,
        ..step
    }
}

/// The PVCs that existed at the new ordinals when the operation began, by ordinal.
fn preexisting_pvcs_by_ordinal<'a>(
    snapshot: &'a Snapshot,
    scale: &ScaleProcedure,
    current: OrdinalRange,
) -> Result<BTreeMap<Ordinal, Vec<&'a Claim>>, Why> {
    let set = snapshot.target_workload();
    let new_ordinals = current.end()..current.with_replicas(scale.desired_replicas).end();

    let mut by_ordinal: BTreeMap<Ordinal, Vec<&Claim>> = BTreeMap::new();
    for claim in snapshot.objects.claims.required()? {
        if let Some(ordinal) = set
            .ordinal_of_claim(&claim.name)
            .filter(|ordinal| new_ordinals.contains(&ordinal.number()))
            && scale.preexisting_pvc_uids_by_name.get(&claim.name) == Some(&claim.uid)
        {
            by_ordinal.entry(ordinal).or_default().push(claim);
        }
    }
    Ok(by_ordinal)
}

/// The uid that this ordinal's first PVC had when the operation began. Available even after that
/// PVC is deleted.
fn original_claim_uid<'a>(
    snapshot: &Snapshot,
    scale: &'a ScaleProcedure,
    ordinal: Ordinal,
) -> &'a str {
    let set = snapshot.workload_of(ordinal);
    let first = scale
        .preexisting_pvc_uids_by_name
        .iter()
        .find(|(name, _)| set.ordinal_of_claim(name) == Some(ordinal));
    first.map_or("", |(_, uid)| uid.as_str())
}

/// Checks that reusing or deleting a former replica's volume, as `volumes` requests, loses no data.
///
/// # Errors
/// Data may be lost. The error says why.
fn ensure_no_volume_data_loss(
    pod: &str,
    uid: &str,
    files: &DataDirState,
    binlog_history: &Result<BinlogHistory, IncomparableBinlog>,
    volumes: ExistingVolumePolicy,
) -> Result<(), UnsafeVolumeReason> {
    let is_reused = volumes == ExistingVolumePolicy::Reuse;
    // No loss can be accepted for a volume that is reused: what only this volume has would return
    // with the replica.
    let objection = |why: String, lost_data: &str| UnsafeVolumeReason {
        why,
        loss_token: (!is_reused).then(|| DataLossToken(format!("{pod}:{lost_data}"))),
    };
    let unknown = |why: &str| {
        objection(
            format!("its contents are unknown: {why}"),
            &format!("unknown:{uid}"),
        )
    };

    match StoredData::from_stopped_server(files) {
        StoredData::Empty if is_reused => Err(objection(
            "it is empty: a server would start on it without data".to_owned(),
            "",
        )),
        StoredData::Empty => Ok(()),
        StoredData::Unknown(why) => Err(unknown(&why)),
        StoredData::StoppedAtGaleraPosition { uuid, seqno, .. } => Err(objection(
            format!("it was used by a Galera member, at {uuid}:{seqno}"),
            &format!("{uuid}:{seqno}"),
        )),
        StoredData::StoppedAtBinlogPosition(_) if is_reused && !files.has_replication_source => {
            let why = "its server has no replication source (no master.info of the default connection): it may have been a primary";
            Err(objection(why.to_owned(), ""))
        }
        StoredData::StoppedAtBinlogPosition(_) => {
            let binlog_history = binlog_history
                .as_ref()
                .map_err(|why| unknown(&why.to_string()))?;
            let state = binlog_history
                .final_log_state(pod, files)
                .map_err(|why| unknown(&why.to_string()))?;
            let lacking: Vec<String> = binlog_history.missing_ranges(&state).into_iter().collect();
            if lacking.is_empty() {
                return Ok(());
            }
            let why = "its log has transactions that the primary has not logged or a replica has not reached";
            Err(objection(
                format!("{why}: {}", lacking.join(", ")),
                &lacking.join("+"),
            ))
        }
    }
}

fn unsafe_volumes_refusal(
    snapshot: &Snapshot,
    scale: &ScaleProcedure,
    objections: &[(Ordinal, UnsafeVolumeReason)],
    losses: &[DataLossToken],
) -> Refusal {
    let name = &snapshot.target.name;
    let pods = snapshot.pod_list(objections.iter().map(|(ordinal, _)| *ordinal));
    let summary = format!(
        "the volumes of {pods} are left as they are, and no replica of {name} is started on them"
    );
    let because = objections.iter().map(|(ordinal, objection)| {
        format!(
            "volume of {}: {}",
            snapshot.pod_name(*ordinal),
            objection.why
        )
    });

    // `pvc prune` and another `scale` are refused until this operation is aborted.
    let refusal = Refusal::new(&rules::STALE_VOLUME, summary)
        .with_evidence(because)
        .suggest(Verb::Abort, name);
    if losses.is_empty() {
        refusal.suggest(Verb::PrunePvcs, name)
    } else {
        refusal.suggest(
            Verb::Scale,
            &galera_volumes::accept_loss_arguments(name, scale, losses),
        )
    }
}

#[cfg(test)]
mod tests;
