//! Volumes of earlier Galera members at new ordinals. They are read and compared with the cluster
//! first, and then reused, deleted, or left as they are (safety D5).
//!
//! A server that starts on such a volume joins by IST or by an SST, and an SST erases what was
//! there without a warning. So a volume that may have data that the cluster lacks is neither reused
//! nor deleted.

mod refusals;

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use diagnose::galera::bootstrap_election::{
    BootstrapEligibility, Disqualification, ElectionCandidate, ReportedPosition,
};
use diagnose::recover::elect_among_stopped_members;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::refusal::loss_token::DataLossToken;
use diagnose::report::rules::volumes as rules;
use model::cluster::galera::is_ist_possible;
use model::cluster::member_lookup::galera_state_of;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::galera::position::GaleraPosition;
use model::galera::wsrep::WsrepStatus;
use model::kubernetes::Claim;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::names::Ordinal;
use model::volumes::disk::DataDirState;

use crate::engine::decision::action::Action;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, PlanningBlocker};
use crate::engine::decision::{Note, Step, StepId};

use super::memo::{ExistingVolumePolicy, ScaleProcedure, ScaleRequest};
pub(super) use refusals::accept_loss_arguments;
use refusals::{diverged_volume_refusal, volume_ahead_refusal, volume_loss_token};

/// What to do with the volumes of earlier Galera members before the first new member starts.
#[derive(Debug, Default)]
pub struct StaleVolumePlan {
    pub steps: Vec<Step>,
    pub losses: Vec<DataLossToken>,
    pub notes: Vec<Note>,
}

/// How the data on an existing volume compares with the data of the running cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeComparison {
    /// The volume holds no committed data that could be lost. The text says what it holds instead,
    /// such as an incomplete SST.
    NoData(&'static str),
    /// The volume has the cluster's history up to `seqno`.
    SameHistory { seqno: u64, can_join_by_ist: bool },
    /// The volume is not ahead of the cluster, but may hold different rows for the same seqnos.
    ///
    /// When it stopped, `isolated_member` was the only member of a primary component. This volume
    /// either belongs to that member, or its server may have been in that component too.
    MayHaveDiverged {
        uuid: Uuid,
        seqno: u64,
        isolated_member: Ordinal,
    },
    /// The volume has write sets that the cluster lacks.
    Ahead { seqno: u64, cluster_seqno: u64 },
    /// The volume has another state UUID.
    OtherHistory { uuid: Uuid, seqno: Option<u64> },
    /// The contents of the volume are unknown. Holds the reason.
    Unknown(String),
}

/// The state of the running members, with which a volume is compared.
pub struct RunningGaleraMembers<'a> {
    pub state_uuid: Uuid,
    /// The highest seqno that a member has committed.
    pub highest_seqno: u64,
    pub possible_donor_statuses: Vec<&'a WsrepStatus>,
}

impl<'a> RunningGaleraMembers<'a> {
    fn from_snapshot(
        snapshot: &'a Snapshot,
        state_uuid: Uuid,
        current: OrdinalRange,
    ) -> Result<Self, Why> {
        let of_other_sets = snapshot.desired_ordinals().filter(|it| {
            !snapshot.target_workload().owns_member(*it)
                && galera_state_of(snapshot, *it)
                    .is_some_and(|it| it.status.cluster_state_uuid == state_uuid)
        });
        let possible_donor_statuses: Vec<&WsrepStatus> = current
            .ordinals()
            .chain(of_other_sets)
            .filter_map(|ordinal| galera_state_of(snapshot, ordinal))
            .map(|galera| &galera.status)
            .collect();
        let highest_seqno = possible_donor_statuses
            .iter()
            .filter_map(|donor| donor.last_committed)
            .max();
        let highest_seqno = highest_seqno
            .ok_or_else(|| Why::Failed("no member reports its last committed seqno".to_owned()))?;

        Ok(Self {
            state_uuid,
            highest_seqno,
            possible_donor_statuses,
        })
    }
}

/// Compares the data directory on an existing volume with the running cluster.
///
/// `isolated_member` is a former member with the same history that was alone in a primary component
/// when it stopped, if there is one. It may be this volume's own member.
pub(crate) fn compare_volume(
    candidate: &ElectionCandidate,
    isolated_member: Option<Ordinal>,
    members: &RunningGaleraMembers<'_>,
) -> VolumeComparison {
    let bars: &[Disqualification] =
        if let BootstrapEligibility::Disqualified(bars) = &candidate.eligibility {
            bars
        } else {
            &[]
        };

    if let BootstrapEligibility::FilesUnreadable(why) = &candidate.eligibility {
        return VolumeComparison::Unknown(why.to_string());
    }
    if !candidate.may_have_unique_data() {
        let is_incomplete_sst = bars.iter().any(|bar| {
            matches!(
                bar,
                Disqualification::InterruptedTransfer(_) | Disqualification::EmptyGrastate
            )
        });
        return VolumeComparison::NoData(if is_incomplete_sst {
            "an incomplete SST"
        } else {
            "no database"
        });
    }

    let volume_position = candidate.known_position();
    if let Some(uuid) = candidate
        .state_uuids
        .iter()
        .find(|uuid| **uuid != members.state_uuid)
    {
        return VolumeComparison::OtherHistory {
            uuid: *uuid,
            seqno: volume_position
                .filter(|position| position.uuid == *uuid)
                .map(|position| position.seqno),
        };
    }

    match (&candidate.position, volume_position, isolated_member) {
        (_, Some(position), _) if position.seqno > members.highest_seqno => {
            VolumeComparison::Ahead {
                seqno: position.seqno,
                cluster_seqno: members.highest_seqno,
            }
        }
        (_, Some(position), Some(isolated_member)) => VolumeComparison::MayHaveDiverged {
            uuid: position.uuid,
            seqno: position.seqno,
            isolated_member,
        },
        (_, Some(reported), None) => {
            let position = GaleraPosition {
                uuid: reported.uuid,
                seqno: Some(reported.seqno),
                gtid: None,
            };
            let has_ist_donor = members
                .possible_donor_statuses
                .iter()
                .any(|donor| is_ist_possible(&position, donor) == Some(true));
            VolumeComparison::SameHistory {
                seqno: reported.seqno,
                can_join_by_ist: has_ist_donor && bars.is_empty(),
            }
        }
        (ReportedPosition::Unknown(why), None, _) => VolumeComparison::Unknown(why.clone()),
        (_, None, _) => {
            VolumeComparison::Unknown("its database was never part of a Galera cluster".to_owned())
        }
    }
}

/// The bound PVCs that already exist for the ordinals that a scale-out adds, by ordinal. PVCs that
/// this operation created are left out.
fn find_preexisting_pvcs<'a>(
    snapshot: &'a Snapshot,
    scale: &ScaleProcedure,
    current: OrdinalRange,
) -> Result<BTreeMap<Ordinal, Vec<&'a Claim>>, Why> {
    let set = snapshot.target_workload();
    let new_ordinals = current.end().max(scale.first_unreached_ordinal)
        ..current.with_replicas(scale.desired_replicas).end();

    let mut by_ordinal: BTreeMap<Ordinal, Vec<&Claim>> = BTreeMap::new();
    for claim in snapshot.objects.claims.required()? {
        if let Some(ordinal) = set
            .ordinal_of_claim(&claim.name)
            .filter(|ordinal| new_ordinals.contains(&ordinal.number()))
            && claim.volume_name.is_some()
            && set
                .server_claim_names(ordinal)
                .any(|name| name == claim.name)
        {
            by_ordinal.entry(ordinal).or_default().push(claim);
        }
    }
    Ok(by_ordinal)
}

/// Saves in `scale` the PVCs that already exist for the new ordinals. Refuses if there are any and
/// the user has not chosen to reuse or delete them.
pub(crate) fn record_preexisting_pvcs(
    snapshot: &Snapshot,
    request: &ScaleRequest,
    scale: &mut ScaleProcedure,
    current: OrdinalRange,
) -> Result<Option<Refusal>, Why> {
    let stale_claims = find_preexisting_pvcs(snapshot, scale, current)?;
    if stale_claims.is_empty() {
        return Ok(None);
    }
    if scale.existing_volume_policy == ExistingVolumePolicy::Refuse {
        return Ok(Some(existing_volumes_refusal(
            snapshot,
            request,
            &stale_claims,
        )));
    }

    let unread: Vec<String> = (stale_claims.keys())
        .flat_map(|ordinal| snapshot.claims_with_other_files(*ordinal))
        .collect();
    if scale.existing_volume_policy == ExistingVolumePolicy::Prune && !unread.is_empty() {
        let summary = format!(
            "the files on {} are not the server's, and no member has a copy",
            unread.join(", ")
        );
        let command = format!("pvc prune {}", snapshot.target.name);
        return Ok(Some(
            Refusal::new(&rules::STALE_VOLUME, summary).suggest_plugin_command(&command),
        ));
    }

    let expected_count = |ordinal: &Ordinal| snapshot.server_claim_names(*ordinal).count();
    if let Some((ordinal, existing_claims)) = stale_claims
        .iter()
        .find(|(ordinal, claims)| claims.len() < expected_count(ordinal))
    {
        // A helper pod that reads them would wait for the missing ones.
        let pod = snapshot.pod_name(*ordinal);
        let summary = format!("only some of the PVCs of {pod} exist, so its data cannot be read");
        let because = existing_claims
            .iter()
            .map(|claim| format!("PVC of {pod}: {}", claim.name));
        return Ok(Some(
            Refusal::new(&rules::STALE_VOLUME, summary)
                .with_evidence(because)
                .suggest_kubectl("get pvc"),
        ));
    }

    scale.preexisting_pvc_uids_by_name = stale_claims
        .values()
        .flatten()
        .map(|claim| (claim.name.clone(), claim.uid.clone()))
        .collect();
    Ok(None)
}

impl ScaleProcedure {
    /// Records the PVCs that appeared at the new ordinals while the scale was interrupted, and
    /// returns whether there were any. They must be checked too, because other clients may have run
    /// servers on them. The `seeded` ordinals are skipped, because this operation creates their
    /// PVCs.
    pub(crate) fn record_newly_appeared_pvcs(
        &mut self,
        snapshot: &Snapshot,
        seeded: &BTreeSet<Ordinal>,
    ) -> bool {
        // Without a flag, such volumes are refused.
        if self.existing_volume_policy == ExistingVolumePolicy::Refuse {
            return false;
        }
        let Ok(stale_claims) = find_preexisting_pvcs(snapshot, self, snapshot.ordinal_range())
        else {
            return false;
        };

        let others = stale_claims
            .iter()
            .filter(|(ordinal, _)| !seeded.contains(ordinal))
            .flat_map(|(_, claims)| claims);
        let unknown = others
            .filter(|claim| self.preexisting_pvc_uids_by_name.get(&claim.name) != Some(&claim.uid));
        let unknown: BTreeMap<String, String> = unknown
            .map(|claim| (claim.name.clone(), claim.uid.clone()))
            .collect();

        let has_new_claims = !unknown.is_empty();
        self.preexisting_pvc_uids_by_name.extend(unknown);
        has_new_claims
    }
}

fn existing_volumes_refusal(
    snapshot: &Snapshot,
    request: &ScaleRequest,
    stale_claims: &BTreeMap<Ordinal, Vec<&Claim>>,
) -> Refusal {
    let name = &snapshot.target.name;
    let pods = snapshot.pod_list(stale_claims.keys().copied());
    let summary = format!(
        "volumes of the earlier members {pods} still exist, and new members would start on their data"
    );
    let because = stale_claims.values().flatten().map(|claim| {
        let size = claim
            .capacity
            .as_ref()
            .map_or_else(String::new, |capacity| format!(", {capacity}"));
        format!("PVC {}: {}{size}", claim.name, claim.phase)
    });
    let refusal = Refusal::new(&rules::STALE_VOLUME, summary).with_evidence(because);

    let arguments = |existing_volume_policy| {
        format!(
            "{name}{}",
            ScaleRequest {
                existing_volume_policy,
                ..request.clone()
            }
            .command_line_flags()
        )
    };
    refusal
        .suggest(Verb::Scale, &arguments(ExistingVolumePolicy::Reuse))
        .suggest(Verb::Scale, &arguments(ExistingVolumePolicy::Prune))
}

/// Plans what to do with the volumes of earlier members before the next member starts.
pub(crate) fn plan_stale_volumes(
    snapshot: &Snapshot,
    memo: &Memo,
    scale: &ScaleProcedure,
    current: OrdinalRange,
) -> Result<StaleVolumePlan, PlanningBlocker> {
    let (claims, Some(state_uuid)) = (
        find_preexisting_pvcs(snapshot, scale, current)?,
        scale.state_uuid,
    ) else {
        return Ok(StaleVolumePlan::default());
    };

    let unexpected_claim = claims
        .values()
        .flatten()
        .find(|claim| scale.preexisting_pvc_uids_by_name.get(&claim.name) != Some(&claim.uid));
    if let Some(claim) = unexpected_claim {
        let summary = format!("PVC {} did not exist when this operation began", claim.name);
        let name = &snapshot.target.name;
        let refusal = Refusal::new(&rules::STALE_VOLUME, summary)
            .with_evidence([format!("metadata.uid: {}", claim.uid)]);
        let can_resume = scale.existing_volume_policy != ExistingVolumePolicy::Refuse;
        // A resumed operation reads the new volume.
        let refusal = if can_resume {
            refusal.suggest(Verb::Resume, name)
        } else {
            refusal
        };
        return Err(PlanningBlocker::Refuse(refusal.suggest(Verb::Abort, name)));
    }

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
    if claims.is_empty() {
        return Ok(StaleVolumePlan::default());
    }

    let delete_steps = || {
        claims
            .values()
            .flatten()
            .filter(|_| scale.existing_volume_policy == ExistingVolumePolicy::Prune)
            .map(|claim| delete_claim_step(claim))
    };
    let steps: Vec<Step> = read_volumes_steps(snapshot, memo, &claims)
        .into_iter()
        .chain(delete_steps())
        .collect();
    if steps.len() > delete_steps().count() {
        let losses = scale
            .accepted_losses()
            .map(|accepted_loss| DataLossToken(accepted_loss.to_owned()))
            .collect();
        return Ok(StaleVolumePlan {
            steps,
            losses,
            notes: vec![Note::data(volume_inspection_note(snapshot, scale, &claims))],
        });
    }

    let members = RunningGaleraMembers::from_snapshot(snapshot, state_uuid, current)?;
    let files = data_directories_on_pvcs(memo, &claims);
    let election = elect_among_stopped_members(
        snapshot,
        &files,
        &memo.volume_read_results.recovered_positions,
    );
    let was_alone = |ordinal: &Ordinal| {
        let candidate = &election.candidates[ordinal];
        files[ordinal].was_sole_member()
            && candidate.may_have_unique_data()
            && candidate.state_uuids.contains(&state_uuid)
    };
    let first_isolated = files.keys().copied().find(was_alone);

    let compare = |(ordinal, candidate): (&Ordinal, &ElectionCandidate)| {
        let isolated_member = if was_alone(ordinal) {
            Some(*ordinal)
        } else {
            first_isolated
        };
        (
            *ordinal,
            compare_volume(candidate, isolated_member, &members),
        )
    };
    let comparisons: BTreeMap<Ordinal, VolumeComparison> =
        election.candidates.iter().map(compare).collect();

    let losses: Vec<DataLossToken> = comparisons
        .iter()
        .filter_map(|(ordinal, comparison)| volume_loss_token(snapshot, *ordinal, comparison))
        .collect();
    if let Some(refusal) = volume_ahead_refusal(snapshot, &comparisons, state_uuid)
        .or_else(|| diverged_volume_refusal(snapshot, scale, &comparisons, &losses))
    {
        return Err(PlanningBlocker::Refuse(refusal));
    }

    let notes = comparisons
        .iter()
        .map(|(ordinal, comparison)| {
            describe_volume(
                &snapshot.pod_name(*ordinal),
                comparison,
                scale.existing_volume_policy,
            )
        })
        .map(Note::data)
        .collect();
    Ok(StaleVolumePlan {
        steps,
        losses,
        notes,
    })
}

fn data_directories_on_pvcs(
    memo: &Memo,
    claims: &BTreeMap<Ordinal, Vec<&Claim>>,
) -> BTreeMap<Ordinal, DataDirState> {
    let files = memo
        .volume_read_results
        .data_directories
        .iter()
        .filter(|(ordinal, _)| claims.contains_key(ordinal));
    files
        .map(|(ordinal, disk)| (*ordinal, disk.clone()))
        .collect()
}

/// The steps that read the existing volumes, and then recover any Galera position that is missing
/// from their state files. All volumes are read before the first position is recovered (safety A4).
fn read_volumes_steps(
    snapshot: &Snapshot,
    memo: &Memo,
    claims: &BTreeMap<Ordinal, Vec<&Claim>>,
) -> Vec<Step> {
    let recover_description = (
        "recover positions that the files do not contain",
        ", with `mariadbd --wsrep-recover` in helper pods",
    );
    let recover_step = |datadirs| {
        Step::new(
            StepId::RecoverPositions,
            recover_description,
            Action::RecoverPositions { datadirs },
        )
    };

    let unread: Vec<Ordinal> = claims
        .keys()
        .copied()
        .filter(|ordinal| {
            !memo
                .volume_read_results
                .data_directories
                .contains_key(ordinal)
        })
        .collect();
    if !unread.is_empty() {
        let pods = snapshot.pod_list(unread.iter().copied());
        let description = (
            format!("read the state files on the volumes of {pods}"),
            " with helper pods that mount them read-only",
        );
        let read = Step::new(
            StepId::ReadStateFiles,
            description,
            Action::ReadDataDirectories { ordinals: unread },
        );
        return vec![read, recover_step(BTreeMap::new())];
    }

    let election = elect_among_stopped_members(
        snapshot,
        &data_directories_on_pvcs(memo, claims),
        &memo.volume_read_results.recovered_positions,
    );
    let needing_recovery = election.candidates.iter().filter(|(_, candidate)| {
        candidate.may_have_unknown_data()
            && !candidate.was_position_recovery_tried
            && !matches!(
                candidate.eligibility,
                BootstrapEligibility::FilesUnreadable(_)
            )
    });
    let datadirs: BTreeMap<Ordinal, String> = needing_recovery
        .filter_map(|(ordinal, _)| {
            Some((
                *ordinal,
                memo.volume_read_results
                    .data_directories
                    .get(ordinal)?
                    .datadir
                    .clone(),
            ))
        })
        .collect();

    if datadirs.is_empty() {
        Vec::new()
    } else {
        vec![recover_step(datadirs)]
    }
}

pub(super) fn delete_claim_step(claim: &Claim) -> Step {
    let description = (
        format!("delete PVC {}", claim.name),
        ": its data is lost unless the reclaim policy of its volume is Retain",
    );
    let action = Action::DeletePvc {
        name: claim.name.clone(),
        uid: claim.uid.clone(),
    };
    Step::new(StepId::Delete(claim.name.clone()), description, action).into_irreversible()
}

fn volume_inspection_note(
    snapshot: &Snapshot,
    scale: &ScaleProcedure,
    claims: &BTreeMap<Ordinal, Vec<&Claim>>,
) -> String {
    let pods = snapshot.pod_list(claims.keys().copied());
    let name = &snapshot.target.name;
    let outcome = match scale.existing_volume_policy {
        ExistingVolumePolicy::Prune => format!(
            "deleted only if they have nothing that {name} lacks, or if their loss was accepted"
        ),
        ExistingVolumePolicy::Reuse | ExistingVolumePolicy::Refuse => {
            format!("reused only if they have nothing that {name} lacks")
        }
    };
    format!("The volumes of {pods} are read first, and {outcome}.")
}

fn describe_volume(
    pod: &str,
    comparison: &VolumeComparison,
    volumes: ExistingVolumePolicy,
) -> String {
    let contents = match comparison {
        VolumeComparison::NoData(contents) => (*contents).to_owned(),
        VolumeComparison::SameHistory { seqno, .. } => {
            format!("the same history up to {seqno}, and nothing that the others lack")
        }
        VolumeComparison::Ahead { .. }
        | VolumeComparison::MayHaveDiverged { .. }
        | VolumeComparison::OtherHistory { .. }
        | VolumeComparison::Unknown(_) => "data whose loss was accepted".to_owned(),
    };

    match (volumes, comparison) {
        (ExistingVolumePolicy::Prune, _) => format!("The volume of {pod} has {contents}."),
        (
            _,
            VolumeComparison::SameHistory {
                can_join_by_ist: true,
                ..
            },
        ) => {
            format!(
                "The volume of {pod} has {contents}: {pod} joins by IST, as long as a donor has the missing write sets."
            )
        }
        _ => {
            format!("The volume of {pod} has {contents}: {pod} receives an SST, which replaces it.")
        }
    }
}
