//! `pvc prune`: helper pods read the leftover volumes. Those whose data every member has are then
//! deleted one by one (safety D5).

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use diagnose::pvc::prune::{
    BLANK_PVC_REASON, DataOnAllMembers, LeftoverDecision, LeftoverVolumes, autoscaler_refusal,
    confirm_data_on_all_members, data_on_all_members, decide_leftover, find_leftovers,
    find_possibly_diverged_leftover, is_same_history, no_members_refusal, stateful_set_refusal,
    unhealthy_cluster_refusal,
};
use diagnose::pvc::report::{
    ClaimChangeState, ClaimReport, PvcOperationOutcome, PvcOperationReport, format_volume_count,
    was_or_were,
};
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::loss_token::DataLossToken;
use diagnose::report::refusal::{PreconditionFailure, Refusal};
use diagnose::report::rules::volumes::{CHANGED_MEANWHILE, NO_DELETABLE_VOLUME};
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::fact::{Fact, Why};
use model::kubernetes::other_controllers::OtherControllers;
use model::names::Ordinal;
use model::volumes::disk::DataDirState;

use diagnose::evidence::wait_reason::WaitReason;
use diagnose::galera::stop_record::ClusterStopRecord;

use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::begin_decision::BeginDecision;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::wait_decision;
use crate::engine::decision::{Decision, Note, Plan, StartedStep, Step, StepId};
use crate::engine::procedure::{OperationSummary, Procedure, Traits};

/// How long a PVC may take to disappear. One that no pod mounts is gone within a second.
const PVC_DELETION_TIMEOUT: Duration = Duration::from_secs(30);
const VOLUME_UNREAD_MESSAGE: &str = "its contents are not read yet";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PruneProcedure {
    #[serde(rename = "accepted")]
    accepted_loss: Option<DataLossToken>,
    /// The StatefulSet's uid and `metadata.generation` when the prune began. If either changes, a
    /// server may have run on the volumes.
    #[serde(rename = "set")]
    stateful_set_uid_and_generation: (String, i64),
    /// The PVCs, sorted by ordinal. For each ordinal, the data PVC comes first.
    #[serde(rename = "items")]
    pvc_reports: Vec<ClaimReport>,
    /// The files that helper pods have read from each volume, kept until it is decided whether to
    /// delete that volume.
    #[serde(rename = "files")]
    datadirs_awaiting_decision: BTreeMap<Ordinal, Fact<DataDirState>>,
    /// The position of the running members when the prune began. Volumes are compared with this
    /// position, so that a volume that was ahead is not deleted just because the members later
    /// reach its seqno.
    #[serde(rename = "survivors")]
    original_member_position: Option<DataOnAllMembers>,
    /// Whether a PVC deletion has begun. If so, the members were already confirmed healthy by two
    /// snapshots several seconds apart.
    #[serde(rename = "deleting")]
    has_begun_deletion: bool,
    notes: Vec<String>,
    /// The names of helper Jobs that may still exist, because their deletion was not confirmed.
    #[serde(rename = "left")]
    leftover_helper_jobs: Vec<String>,
}

pub(crate) fn begin_prune(
    accepted_loss: Option<&DataLossToken>,
    snapshot: &Snapshot,
    controllers: &OtherControllers,
    stop_record: Option<&ClusterStopRecord>,
) -> Result<BeginDecision<PruneProcedure>, Why> {
    let set = snapshot.target_workload();
    if let Some(refusal) =
        stateful_set_refusal(snapshot)?.or_else(|| autoscaler_refusal(&set.name, controllers))
    {
        return Ok(BeginDecision::Refuse(refusal));
    }

    let mut leftovers = try_find_leftover_volumes(snapshot)?;
    let members = data_on_all_members(snapshot);
    let obstacle = no_members_refusal(snapshot, stop_record).or_else(|| {
        let problems = members.as_ref().err().filter(|_| !leftovers.is_empty())?;
        Some(unhealthy_cluster_refusal(snapshot, problems))
    });

    let mut notes = Vec::new();
    if let Some(refusal) = obstacle {
        if !leftovers.iter().any(LeftoverVolumes::is_blank) {
            return Ok(BeginDecision::Refuse(refusal));
        }
        if !leftovers.iter().all(LeftoverVolumes::is_blank) {
            notes.push(format!("The other PVCs are kept. {}.", refusal.summary));
        }
        leftovers.retain(LeftoverVolumes::is_blank);
    }

    let original_member_position = members.ok();
    let pvc_reports: Vec<ClaimReport> = (leftovers.iter())
        .flat_map(|leftover| initial_reports(snapshot, leftover))
        .collect();

    let has_data = !leftovers.iter().all(LeftoverVolumes::is_blank);
    if has_data
        && snapshot.desired_member_count() == 1
        && Topology::from_snapshot(snapshot) != Topology::Galera
    {
        notes.push(format!(
            "Afterwards, `scale` cannot add a replica to {}: only these volumes have the replication settings.",
            set.name
        ));
    }
    if set.deletes_claims_when_scaled {
        let older = if pvc_reports.is_empty() {
            ""
        } else {
            "; these are from before"
        };
        notes.push(format!("Kubernetes itself deletes the PVCs of {} after a scale-in (whenScaled: Delete){older}.", set.name));
    }
    if let (Err(why), false) = (
        controllers.horizontal_autoscalers.as_result(),
        pvc_reports.is_empty(),
    ) {
        notes.push(format!(
            "It is unknown whether an autoscaler could use these volumes again: {why}."
        ));
    }

    let accepted_loss = accepted_loss.cloned();
    let stateful_set_uid_and_generation = (set.uid.clone(), set.generation);
    let datadirs_awaiting_decision = BTreeMap::new();
    Ok(BeginDecision::begin_from_snapshot(
        snapshot,
        PruneProcedure {
            accepted_loss,
            stateful_set_uid_and_generation,
            pvc_reports,
            datadirs_awaiting_decision,
            original_member_position,
            has_begun_deletion: false,
            notes,
            leftover_helper_jobs: Vec::new(),
        },
    ))
}

/// The reports on the PVCs of one ordinal, before any volume is read.
fn initial_reports(snapshot: &Snapshot, leftover: &LeftoverVolumes) -> Vec<ClaimReport> {
    let (state, reason) = match pods_using_volume(leftover) {
        Some(pods) => (ClaimChangeState::Kept, format!("it is used by {pods}")),
        None if leftover.is_blank() => (ClaimChangeState::WouldDelete, BLANK_PVC_REASON.to_owned()),
        None => (
            ClaimChangeState::WouldRead,
            VOLUME_UNREAD_MESSAGE.to_owned(),
        ),
    };

    let reports = leftover.claims.iter().map(|claim| ClaimReport {
        reclaim_policy: claim.reclaim_policy(&snapshot.storage.reclaim_policies),
        is_blank: leftover.is_blank(),
        ..ClaimReport::new(claim, leftover.ordinal, state, &reason)
    });
    reports.collect()
}

fn try_find_leftover_volumes(snapshot: &Snapshot) -> Result<Vec<LeftoverVolumes>, Why> {
    snapshot.storage.pods_by_pvc.required()?;
    Ok(find_leftovers(
        snapshot,
        snapshot.storage.pvcs.required()?,
        &snapshot.storage.pods_by_pvc,
    ))
}

/// The names of the pods that mount a leftover volume, if there are any.
fn pods_using_volume(leftover: &LeftoverVolumes) -> Option<String> {
    let pods: Vec<&str> = leftover
        .used_by
        .known()?
        .iter()
        .map(String::as_str)
        .collect();
    (!pods.is_empty()).then(|| pods.join(", "))
}

impl PruneProcedure {
    fn pvcs_in_state(&self, status: ClaimChangeState) -> impl Iterator<Item = &ClaimReport> {
        self.pvc_reports
            .iter()
            .filter(move |item| item.state == status)
    }

    /// Whether all PVCs that remain to be deleted are blank, so that the members do not matter.
    fn deletes_no_data(&self) -> bool {
        (self.pvc_reports.iter()).all(|item| item.is_blank || !item.is_unfinished())
    }

    /// Checks that the facts on which the decision to delete the PVC `item` was based still hold.
    fn verify_pvc_still_deletable(
        &self,
        snapshot: &Snapshot,
        item: &ClaimReport,
    ) -> Result<(), PreconditionFailure> {
        let set = snapshot.target_workload();
        let (uid, generation) = &self.stateful_set_uid_and_generation;
        let refuse_changed = |reason: String| {
            let refusal = Refusal::new(
                &CHANGED_MEANWHILE,
                format!("{} has changed since its volumes were checked", set.name),
            );
            Err(refusal
                .with_evidence([reason])
                .suggest(Verb::ListPvcs, &set.name)
                .into())
        };

        if set.uid != *uid || set.generation != *generation {
            return refuse_changed(format!(
                "metadata.generation of the StatefulSet: {}, not {generation}",
                set.generation
            ));
        }
        if let Some(refusal) = stateful_set_refusal(snapshot)? {
            return Err(refusal.into());
        }

        let leftovers = try_find_leftover_volumes(snapshot)?;
        let leftover = (leftovers.iter())
            .find(|leftover| leftover.claims.iter().any(|claim| claim.uid == item.uid));
        match leftover.filter(|_| item.is_blank) {
            Some(leftover) if leftover.is_blank() => return Ok(()),
            Some(_) => return refuse_changed(format!("{} has a volume or a pod now", item.name)),
            None => {}
        }

        let members = match data_on_all_members(snapshot) {
            Ok(members) => members,
            Err(problems) => return Err(unhealthy_cluster_refusal(snapshot, &problems).into()),
        };
        if self
            .original_member_position
            .as_ref()
            .is_some_and(|before| !is_same_history(&members, before))
        {
            return refuse_changed("the members have another history now".to_owned());
        }

        match leftover.map(pods_using_volume) {
            None => refuse_changed(format!(
                "the PVC {} was deleted or replaced by another client",
                item.name
            )),
            // Before the volume is read, the helper pod of an interrupted run may still mount it.
            Some(Some(pods)) if item.state == ClaimChangeState::WouldDelete => {
                refuse_changed(format!("{} is used by {pods}", item.name))
            }
            Some(_) => Ok(()),
        }
    }

    /// Decides for each volume that was read whether to delete or keep it. Returns `None` if that
    /// cannot be decided yet.
    fn assess_volumes(&mut self, snapshot: &Snapshot) -> Option<()> {
        let first_unread = self
            .pvcs_in_state(ClaimChangeState::WouldRead)
            .next()
            .filter(|_| !self.datadirs_awaiting_decision.is_empty())?;
        self.verify_pvc_still_deletable(snapshot, first_unread)
            .ok()?;

        let members = self.original_member_position.as_ref()?;
        let mut all_leftovers = try_find_leftover_volumes(snapshot).ok()?;
        for leftover in &mut all_leftovers {
            leftover.data_dir_state = self
                .datadirs_awaiting_decision
                .remove(&leftover.ordinal)
                .unwrap_or(Fact::Unknown(Why::NotRequested));
        }

        for item in self
            .pvc_reports
            .iter_mut()
            .filter(|item| item.state == ClaimChangeState::WouldRead)
        {
            let Some(leftover) = all_leftovers
                .iter()
                .find(|leftover| leftover.claims.iter().any(|claim| claim.uid == item.uid))
            else {
                continue;
            };
            (item.state, item.reason, item.loss_token) = match decide_leftover(
                leftover,
                find_possibly_diverged_leftover(&all_leftovers, members),
                members,
                self.accepted_loss.as_slice(),
            ) {
                // After a resume, the volume that showed this loss may be gone.
                LeftoverDecision::Delete {
                    accepted_loss: None,
                    ..
                } if item.loss_token.is_some() => (
                    ClaimChangeState::WouldDelete,
                    item.reason.clone(),
                    item.loss_token.take(),
                ),
                LeftoverDecision::Delete {
                    reason,
                    accepted_loss,
                } => (ClaimChangeState::WouldDelete, reason, accepted_loss),
                LeftoverDecision::Keep {
                    reason,
                    loss_to_accept,
                } => (ClaimChangeState::Kept, reason, loss_to_accept),
            };
        }

        Some(())
    }

    /// Builds the plan that deletes the PVCs. A volume that has not been read yet gets a
    /// placeholder step. The placeholder's id differs from that of the real deletion, so the user
    /// is asked again before the PVC is deleted.
    fn deletion_plan(&self, snapshot: &Snapshot) -> Plan {
        let mut ordinals: Vec<Ordinal> = self
            .pvcs_in_state(ClaimChangeState::WouldRead)
            .map(|item| item.ordinal)
            .collect();
        ordinals.dedup();
        let pods = ordinals
            .iter()
            .map(|ordinal| snapshot.pod_name(*ordinal))
            .collect::<Vec<_>>()
            .join(", ");
        let description = (
            format!("read the volumes of {pods}"),
            " with helper pods, read-only; the deletions are confirmed after that",
        );
        let read_step = (!ordinals.is_empty()).then(|| {
            Step::new(
                StepId::ReadVolumes,
                description,
                Action::ReadLeftoverVolumes { ordinals },
            )
        });

        let deletions = self
            .pvc_reports
            .iter()
            .filter(|item| item.is_unfinished())
            .map(|item| {
                let (name, action) = (
                    &item.name,
                    Action::DeletePvc {
                        name: item.name.clone(),
                        uid: item.uid.clone(),
                    },
                );
                match item.describe_effect_on_data() {
                    Some(data) => Step::new(
                        StepId::Delete(name.clone()),
                        (format!("delete PVC {name}"), format!("; {data}")),
                        action,
                    )
                    .into_irreversible(),
                    None => Step::new(
                        StepId::JudgePvc(name.clone()),
                        format!("delete PVC {name}, if the members have all of its data"),
                        action,
                    ),
                }
            });

        let mut possible_data_losses: Vec<DataLossToken> = self
            .pvcs_in_state(ClaimChangeState::WouldDelete)
            .filter_map(|item| item.loss_token.clone())
            .collect();
        possible_data_losses.dedup();
        let redundant = self
            .pvcs_in_state(ClaimChangeState::WouldDelete)
            .map(|item| format!("{}: {}.", item.name, item.reason));
        let kept = self
            .pvcs_in_state(ClaimChangeState::Kept)
            .map(|item| format!("{} is kept: {}.", item.name, item.reason));
        let remarks = kept.chain(self.notes.clone()).map(Note::warning);
        let mut notes = Vec::from_iter(redundant.map(Note::detail).chain(remarks));
        if possible_data_losses.is_empty() {
            notes.push(Note::data(
                "Only PVCs whose data the members have are deleted.",
            ));
        }

        Plan {
            steps: read_step.into_iter().chain(deletions).collect(),
            possible_data_losses,
            notes,
            ..Plan::default()
        }
    }

    /// The `pvc prune --accept-data-loss` commands that would delete the kept volumes. There is one
    /// command per volume, so that the user accepts each loss separately.
    fn commands_to_accept_losses(&self, name: &str) -> Vec<NextCommand> {
        let mut losses: Vec<&DataLossToken> = self
            .pvcs_in_state(ClaimChangeState::Kept)
            .filter_map(|item| item.loss_token.as_ref())
            .collect();
        losses.dedup();
        losses
            .iter()
            .map(|loss| Verb::PrunePvcs.command(&format!("{name} --accept-data-loss={}", loss.0)))
            .collect()
    }

    fn nothing_deletable_refusal(&self, name: &str) -> Refusal {
        let names = |items: &[ClaimReport]| {
            items
                .iter()
                .map(|item| item.name.as_str())
                .collect::<Vec<_>>()
                .join(", ")
        };
        let reasons = self
            .pvc_reports
            .chunk_by(|a, b| a.ordinal == b.ordinal)
            .map(|ordinal_items| format!("{}: {}", names(ordinal_items), ordinal_items[0].reason));

        let summary = format!(
            "no left-over volume of {name} can be deleted: {}",
            names(&self.pvc_reports)
        );
        let refusal = Refusal::new(&NO_DELETABLE_VOLUME, summary)
            .with_evidence(reasons)
            .with_commands(self.commands_to_accept_losses(name));
        if refusal.suggested_commands.is_empty() {
            refusal.suggest(Verb::ListPvcs, name)
        } else {
            refusal
        }
    }
}

impl Procedure for PruneProcedure {
    fn decide(&self, snapshot: &Snapshot, _memo: &Memo) -> Result<Decision, Why> {
        if let Some(item) = self
            .pvcs_in_state(ClaimChangeState::WouldRead)
            .chain(self.pvcs_in_state(ClaimChangeState::WouldDelete))
            .next()
        {
            return match self.verify_pvc_still_deletable(snapshot, item) {
                Ok(()) => Ok(Decision::Proceed(self.deletion_plan(snapshot))),
                Err(failure) => failure.into_refusal().map(Decision::Refuse),
            };
        }

        if let Some(item) = self.pvcs_in_state(ClaimChangeState::Terminating).next() {
            return Ok(wait_decision(
                format!("the PVC {} still exists", item.name),
                PVC_DELETION_TIMEOUT,
            ));
        }

        let are_all_kept = !self.pvc_reports.is_empty()
            && self
                .pvcs_in_state(ClaimChangeState::Deleted)
                .next()
                .is_none();
        Ok(if are_all_kept {
            Decision::Refuse(self.nothing_deletable_refusal(&snapshot.target.name))
        } else {
            Decision::Done
        })
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            tolerates_network_partition: self.has_begun_deletion || self.deletes_no_data(),
            ..Traits::default()
        }
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        OperationSummary::new(describe_prune_result(
            &snapshot.target.name,
            &PvcOperationReport::new(PvcOperationOutcome::Done, &self.pvc_reports, None),
        ))
    }

    /// Plans the abort of a PVC prune. Nothing is undone, because a deletion is irreversible.
    fn plan_abort(
        &self,
        _snapshot: &Snapshot,
        _memo: &Memo,
        _started_steps: &[StartedStep],
    ) -> Decision {
        Decision::Done
    }

    fn abort_summary(
        &self,
        snapshot: &Snapshot,
        _memo: &Memo,
        _default_summary: OperationSummary,
    ) -> OperationSummary {
        self.completion_summary(snapshot, None)
    }

    fn verify_stable_between_snapshots(
        &self,
        first: &Snapshot,
        second: &Snapshot,
        _is_aborting: bool,
    ) -> Result<(), WaitReason> {
        if self.deletes_no_data() {
            return Ok(());
        }
        confirm_data_on_all_members(first, second)
            .map(drop)
            .map_err(|refusal| WaitReason::new(refusal.summary_with_evidence()))
    }

    /// Marks a PVC as deleted only when the snapshot shows that it is gone (safety G6).
    fn record_observations(&mut self, snapshot: &Snapshot) {
        self.assess_volumes(snapshot);
        let Ok(claims) = snapshot.storage.pvcs.as_result() else {
            return;
        };

        for item in self.pvc_reports.iter_mut().filter(|item| {
            matches!(
                item.state,
                ClaimChangeState::WouldDelete | ClaimChangeState::Terminating
            )
        }) {
            match claims.iter().find(|claim| claim.uid == item.uid) {
                None => item.state = ClaimChangeState::Deleted,
                Some(claim) if claim.deletion_timestamp.is_some() => {
                    item.state = ClaimChangeState::Terminating;
                }
                Some(_) => {}
            }
        }
    }

    fn record_step_start(&mut self, step: &Step, _at: Timestamp) {
        self.has_begun_deletion = step.is_irreversible;
    }

    fn record_result(&mut self, _action: &Action, results: &ActionResults, _is_aborting: bool) {
        self.datadirs_awaiting_decision
            .clone_from(&results.leftover_volumes);
        self.leftover_helper_jobs
            .extend(results.leftover_helper_jobs.clone());
    }

    /// Marks the volumes to be reread when the prune is resumed, because another pod may have
    /// written to them during the interruption. An ordinal whose data PVC is already deleted is
    /// skipped, because it can no longer be read.
    fn adopt_external_changes(
        &mut self,
        _snapshot: &Snapshot,
        _started_steps: &[StartedStep],
    ) -> bool {
        self.datadirs_awaiting_decision.clear();
        self.has_begun_deletion = false;

        let rereadable = self
            .pvc_reports
            .chunk_by_mut(|a, b| a.ordinal == b.ordinal)
            .filter(|ordinal_items| {
                ordinal_items[0].state == ClaimChangeState::WouldDelete
                    && !ordinal_items[0].is_blank
            });
        for item in rereadable.flatten() {
            item.state = ClaimChangeState::WouldRead;
        }

        true
    }

    fn volume_report(
        &self,
        name: &str,
        outcome: PvcOperationOutcome,
        why: Option<&str>,
    ) -> Option<PvcOperationReport> {
        if outcome == PvcOperationOutcome::StoppedByRefusal
            && self.pvc_reports.iter().all(|item| {
                matches!(
                    item.state,
                    ClaimChangeState::Kept | ClaimChangeState::WouldRead
                )
            })
        {
            return None;
        }

        let mut report = PvcOperationReport::new(outcome, &self.pvc_reports, why);
        for item in report
            .claim_reports
            .iter_mut()
            .filter(|item| item.state == ClaimChangeState::Terminating)
        {
            item.reason = "it is being deleted, but a finalizer keeps it".to_owned();
        }
        if outcome == PvcOperationOutcome::TimedOut
            && !self.pvc_reports.iter().any(ClaimReport::is_unfinished)
        {
            report.outcome = PvcOperationOutcome::Failed;
        }

        report.message = match outcome {
            PvcOperationOutcome::NothingToDo => format!(
                "No volume of a removed member of {name} is left over. `pvc list` shows all volumes."
            ),
            PvcOperationOutcome::Planned | PvcOperationOutcome::RejectedByApiServer
                if self.deletes_no_data() =>
            {
                "Nothing was deleted.".to_owned()
            }
            PvcOperationOutcome::Planned | PvcOperationOutcome::RejectedByApiServer => {
                "The contents of the volumes decide. Helper pods would read them first.".to_owned()
            }
            PvcOperationOutcome::DeclinedByUser | PvcOperationOutcome::NoTerminalToConfirm
                if report.count_in_state(ClaimChangeState::Deleted) == 0 =>
            {
                "Nothing was deleted.".to_owned()
            }
            _ => describe_prune_result(name, &report),
        };

        Some(PvcOperationReport {
            notes: self.notes.clone(),
            next_commands: self.commands_to_accept_losses(name),
            leftover_jobs: self.leftover_helper_jobs.clone(),
            ..report
        })
    }
}

fn describe_prune_result(name: &str, report: &PvcOperationReport) -> String {
    let deleted = report.count_in_state(ClaimChangeState::Deleted);
    let others = [
        (report.count_in_state(ClaimChangeState::Kept), "kept"),
        (
            report.count_in_state(ClaimChangeState::Terminating)
                + report.count_in_state(ClaimChangeState::Failed),
            "not confirmed",
        ),
        (
            report.count_in_state(ClaimChangeState::NotReached),
            "not deleted",
        ),
    ];
    let others: String = others
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, what)| format!(", {count} {} {what}", was_or_were(*count)))
        .collect();

    format!(
        "{} of {name} {} deleted{others}.",
        format_volume_count(deleted),
        was_or_were(deleted)
    )
}
