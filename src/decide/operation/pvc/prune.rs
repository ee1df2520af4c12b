//! `pvc prune`: helper pods read the leftover volumes. Those whose data every member has are then
//! deleted one by one (safety D5).

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decide::finding::NextCommand;
use crate::decide::loss_token::LossToken;
use crate::decide::operation::plan::waiting::wait_decision;
use crate::decide::refusal::{CheckFailure, Refusal};
use crate::decide::rules::volumes::{CHANGED_MEANWHILE, NO_DELETABLE_VOLUME};
use crate::decide::volumes::prune::{
    LeftoverDecision, LeftoverVolumes, SurvivingData, autoscaler_refusal, confirm_surviving_data,
    decide_leftover, find_isolated_leftover, find_leftovers, is_same_history, stateful_set_refusal,
    surviving_data, unhealthy_cluster_refusal,
};
use crate::decide::volumes::report::{
    ClaimChangeState, ClaimReport, VolumeOutcome, VolumeReport, format_volume_count, was_or_were,
};
use crate::model::disk::Disk;
use crate::model::fact::{Fact, Why};
use crate::model::names::Ordinal;
use crate::model::other_controllers::OtherControllers;
use crate::model::snapshot::Snapshot;

use crate::decide::operation::plan::action::Action;
use crate::decide::operation::plan::action_results::ActionResults;
use crate::decide::operation::plan::begin_decision::BeginDecision;
use crate::decide::operation::plan::memo::Memo;
use crate::decide::operation::plan::{Decision, Plan, StartedStep, Step};
use crate::decide::operation::procedure::{OperationSummary, Procedure};
use crate::decide::stop_record::ClusterStopRecord;
use crate::decide::wait_reason::WaitReason;

/// How long a PVC may take to disappear. One that no pod mounts is gone within a second.
const PVC_DELETION_TIMEOUT: Duration = Duration::from_secs(30);
const NOT_READ_YET_REASON: &str = "its contents are not read yet";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PruneProcedure {
    #[serde(rename = "accepted")]
    accepted_loss: Option<LossToken>,
    /// The uid and `metadata.generation` of the StatefulSet: after a change, a server may have run
    /// on the volumes.
    #[serde(rename = "set")]
    set_identity: (String, i64),
    /// The PVCs, sorted by ordinal. For each ordinal, the data PVC comes first.
    items: Vec<ClaimReport>,
    /// What the helper pods have read, kept until the volumes are assessed.
    #[serde(rename = "files")]
    unassessed_files: BTreeMap<Ordinal, Fact<Disk>>,
    /// The members' data when the operation began. A volume that was ahead must not be deleted just
    /// because the members have passed its seqno since.
    #[serde(rename = "survivors")]
    original_member_data: Option<SurvivingData>,
    /// A deletion has begun, so two checks some seconds apart have shown healthy members.
    #[serde(rename = "deleting")]
    has_begun_deletion: bool,
    notes: Vec<String>,
    /// Jobs whose deletion is not confirmed.
    #[serde(rename = "left")]
    undeleted_jobs: Vec<String>,
}

pub fn begin_prune(
    accepted_loss: Option<&LossToken>,
    snapshot: &Snapshot,
    custody: &OtherControllers,
    stop_record: Option<&ClusterStopRecord>,
) -> Result<BeginDecision<PruneProcedure>, Why> {
    let set = &snapshot.objects.stateful_set;
    if let Some(refusal) = stateful_set_refusal(snapshot, stop_record)?
        .or_else(|| autoscaler_refusal(&set.name, custody))
    {
        return Ok(BeginDecision::Refuse(refusal));
    }

    let mut items = Vec::new();
    for leftover in known_leftovers(snapshot)? {
        for claim in &leftover.claims {
            let reclaim_policy = claim.reclaim_policy(&snapshot.storage.reclaim_policies);
            let (status, reason) = pods_using_volume(&leftover).map_or(
                (ClaimChangeState::WouldRead, NOT_READ_YET_REASON.to_owned()),
                |pods| (ClaimChangeState::Kept, format!("it is used by {pods}")),
            );
            items.push(ClaimReport {
                reclaim_policy,
                ..ClaimReport::new(claim, leftover.ordinal, status, reason)
            });
        }
    }

    let original_member_data = match surviving_data(snapshot) {
        Err(problems) if !items.is_empty() => {
            return Ok(BeginDecision::Refuse(unhealthy_cluster_refusal(
                snapshot, &problems,
            )));
        }
        members => members.ok(),
    };

    let mut notes = Vec::new();
    if set.deletes_claims_when_scaled {
        let older = if items.is_empty() {
            ""
        } else {
            "; these are from before"
        };
        notes.push(format!("Kubernetes itself deletes the PVCs of {} after a scale-in (whenScaled: Delete){older}.", set.name));
    }
    if let (Err(why), false) = (custody.horizontal_autoscalers.known(), items.is_empty()) {
        notes.push(format!(
            "It is unknown whether an autoscaler could use these volumes again: {why}."
        ));
    }

    let accepted_loss = accepted_loss.cloned();
    let set_identity = (set.uid.clone(), set.generation);
    let unassessed_files = BTreeMap::new();
    Ok(BeginDecision::from_snapshot(
        snapshot,
        PruneProcedure {
            accepted_loss,
            set_identity,
            items,
            unassessed_files,
            original_member_data,
            has_begun_deletion: false,
            notes,
            undeleted_jobs: Vec::new(),
        },
    ))
}

fn known_leftovers(snapshot: &Snapshot) -> Result<Vec<LeftoverVolumes>, Why> {
    snapshot.storage.mounts.known().map_err(Clone::clone)?;
    Ok(find_leftovers(
        snapshot,
        snapshot.storage.volumes.known().map_err(Clone::clone)?,
        &snapshot.storage.mounts,
    ))
}

/// The names of the pods that mount a leftover volume, if there are any.
fn pods_using_volume(leftover: &LeftoverVolumes) -> Option<String> {
    let pods: Vec<&str> = leftover
        .used_by
        .known()
        .ok()?
        .iter()
        .map(String::as_str)
        .collect();
    (!pods.is_empty()).then(|| pods.join(", "))
}

impl PruneProcedure {
    fn items_with_status(&self, status: ClaimChangeState) -> impl Iterator<Item = &ClaimReport> {
        self.items.iter().filter(move |item| item.state == status)
    }

    /// Checks that the state on which the decision about `item` is based has not changed.
    fn verify_unchanged(
        &self,
        snapshot: &Snapshot,
        item: &ClaimReport,
    ) -> Result<(), CheckFailure> {
        let set = &snapshot.objects.stateful_set;
        let (uid, generation) = &self.set_identity;
        let refuse_changed = |reason: String| {
            let refusal = Refusal::new(
                &CHANGED_MEANWHILE,
                format!("{} has changed since its volumes were checked", set.name),
            );
            Err(refusal
                .with_evidence([reason])
                .suggest_plugin(&format!("pvc list {}", set.name))
                .into())
        };

        if set.uid != *uid || set.generation != *generation {
            return refuse_changed(format!(
                "metadata.generation of the StatefulSet: {}, not {generation}",
                set.generation
            ));
        }
        if let Some(refusal) = stateful_set_refusal(snapshot, None)? {
            return Err(refusal.into());
        }

        let members = match surviving_data(snapshot) {
            Ok(members) => members,
            Err(problems) => return Err(unhealthy_cluster_refusal(snapshot, &problems).into()),
        };
        if self
            .original_member_data
            .as_ref()
            .is_some_and(|before| !is_same_history(&members, before))
        {
            return refuse_changed("the members have another history now".to_owned());
        }

        match known_leftovers(snapshot)?
            .iter()
            .find(|leftover| leftover.claims.iter().any(|claim| claim.uid == item.uid))
            .map(pods_using_volume)
        {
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

    /// Decides which of the volumes that were read are deleted. `None`: that is not possible yet.
    fn assess_volumes(&mut self, snapshot: &Snapshot) -> Option<()> {
        let first_unread = self
            .items_with_status(ClaimChangeState::WouldRead)
            .next()
            .filter(|_| !self.unassessed_files.is_empty())?;
        self.verify_unchanged(snapshot, first_unread).ok()?;

        let members = self.original_member_data.as_ref()?;
        let mut all_leftovers = known_leftovers(snapshot).ok()?;
        for leftover in &mut all_leftovers {
            leftover.files = self
                .unassessed_files
                .remove(&leftover.ordinal)
                .unwrap_or(Fact::Unknown(Why::NotAsked));
        }

        for item in self
            .items
            .iter_mut()
            .filter(|item| item.state == ClaimChangeState::WouldRead)
        {
            let Some(leftover) = all_leftovers
                .iter()
                .find(|leftover| leftover.claims.iter().any(|claim| claim.uid == item.uid))
            else {
                continue;
            };
            (item.state, item.reason, item.loss) = match decide_leftover(
                leftover,
                find_isolated_leftover(&all_leftovers, members),
                members,
                self.accepted_loss.as_slice(),
            ) {
                // After a resume, the volume that showed this loss may be gone.
                LeftoverDecision::Delete { loss: None, .. } if item.loss.is_some() => (
                    ClaimChangeState::WouldDelete,
                    item.reason.clone(),
                    item.loss.take(),
                ),
                LeftoverDecision::Delete { reason, loss } => {
                    (ClaimChangeState::WouldDelete, reason, loss)
                }
                LeftoverDecision::Keep { reason, loss } => (ClaimChangeState::Kept, reason, loss),
            };
        }

        Some(())
    }

    /// The plan of all deletions. Those of unread volumes are only a forecast and have different
    /// ids, so that the user has to confirm the real ones.
    fn deletion_plan(&self, snapshot: &Snapshot) -> Plan {
        let mut ordinals: Vec<Ordinal> = self
            .items_with_status(ClaimChangeState::WouldRead)
            .map(|item| item.ordinal)
            .collect();
        ordinals.dedup();
        let pods = ordinals
            .iter()
            .map(|ordinal| snapshot.pod_name(*ordinal))
            .collect::<Vec<_>>()
            .join(", ");
        let description = format!(
            "read the volumes of {pods} with helper pods, read-only; the deletions are confirmed after that"
        );
        let read_step = (!ordinals.is_empty()).then(|| {
            Step::new(
                "read the volumes",
                description,
                Action::ReadLeftoverVolumes { ordinals },
            )
        });

        let deletions = self
            .items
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
                match item.data_consequence() {
                    Some(data) => Step::new(
                        format!("delete {name}"),
                        format!("delete PVC {name}; {data}"),
                        action,
                    )
                    .into_irreversible(),
                    None => Step::new(
                        format!("judge {name}"),
                        format!("delete PVC {name}, if the members have all of its data"),
                        action,
                    ),
                }
            });

        let mut losses: Vec<LossToken> = self
            .items_with_status(ClaimChangeState::WouldDelete)
            .filter_map(|item| item.loss.clone())
            .collect();
        losses.dedup();
        let redundant = self
            .items_with_status(ClaimChangeState::WouldDelete)
            .map(|item| format!("{}: {}.", item.name, item.reason));
        let kept = self
            .items_with_status(ClaimChangeState::Kept)
            .map(|item| format!("{} is kept: {}.", item.name, item.reason));
        let notes = redundant.chain(kept).chain(self.notes.clone()).collect();

        Plan {
            steps: read_step.into_iter().chain(deletions).collect(),
            losses,
            notes,
            ..Plan::default()
        }
    }

    /// The commands that accept a loss, one for each kept volume, so that no loss is accepted
    /// unread.
    fn commands_to_accept_losses(&self, name: &str) -> Vec<NextCommand> {
        let mut losses: Vec<&LossToken> = self
            .items_with_status(ClaimChangeState::Kept)
            .filter_map(|item| item.loss.as_ref())
            .collect();
        losses.dedup();
        losses
            .iter()
            .map(|loss| {
                NextCommand::plugin(&format!("pvc prune {name} --accept-data-loss={}", loss.0))
            })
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
            .items
            .chunk_by(|a, b| a.ordinal == b.ordinal)
            .map(|ordinal_items| format!("{}: {}", names(ordinal_items), ordinal_items[0].reason));

        let summary = format!(
            "no left-over volume of {name} can be deleted: {}",
            names(&self.items)
        );
        let refusal = Refusal::new(&NO_DELETABLE_VOLUME, summary)
            .with_evidence(reasons)
            .with_commands(self.commands_to_accept_losses(name));
        if refusal.suggested_commands.is_empty() {
            refusal.suggest_plugin(&format!("pvc list {name}"))
        } else {
            refusal
        }
    }
}

impl Procedure for PruneProcedure {
    fn decide(&self, snapshot: &Snapshot, _memo: &Memo) -> Result<Decision, Why> {
        if let Some(item) = self
            .items_with_status(ClaimChangeState::WouldRead)
            .chain(self.items_with_status(ClaimChangeState::WouldDelete))
            .next()
        {
            return match self.verify_unchanged(snapshot, item) {
                Ok(()) => Ok(Decision::Proceed(self.deletion_plan(snapshot))),
                Err(failure) => failure.into_refusal().map(Decision::Refuse),
            };
        }

        if let Some(item) = self.items_with_status(ClaimChangeState::Terminating).next() {
            return Ok(wait_decision(
                format!("the PVC {} still exists", item.name),
                PVC_DELETION_TIMEOUT,
            ));
        }

        let are_all_kept = !self.items.is_empty()
            && self
                .items_with_status(ClaimChangeState::Deleted)
                .next()
                .is_none();
        Ok(if are_all_kept {
            Decision::Refuse(self.nothing_deletable_refusal(&snapshot.target.name))
        } else {
            Decision::Done
        })
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        OperationSummary::new(describe_prune_result(
            &snapshot.target.name,
            &VolumeReport::new(VolumeOutcome::Done, &self.items, None),
        ))
    }

    /// Nothing is reverted, because a deletion is irreversible.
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

    fn is_partition_safe(&self) -> bool {
        self.has_begun_deletion
    }

    fn verify_two_checks(
        &self,
        first: &Snapshot,
        second: &Snapshot,
        _is_aborting: bool,
    ) -> Result<(), WaitReason> {
        confirm_surviving_data(first, second)
            .map(drop)
            .map_err(|refusal| WaitReason::new(refusal.summary_with_evidence()))
    }

    /// A deletion counts only when the PVC is gone (safety G6).
    fn record_observations(&mut self, snapshot: &Snapshot) {
        self.assess_volumes(snapshot);
        let Ok(claims) = snapshot.storage.volumes.known() else {
            return;
        };

        for item in self.items.iter_mut().filter(|item| {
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
        self.unassessed_files.clone_from(&results.leftover_volumes);
        self.undeleted_jobs.extend(results.undeleted_jobs.clone());
    }

    /// The volumes are read again, because another pod may have written to them since. The other
    /// PVCs of an ordinal whose data PVC is already deleted cannot be read again.
    fn adopt_external_changes(
        &mut self,
        _snapshot: &Snapshot,
        _started_steps: &[StartedStep],
    ) -> bool {
        self.unassessed_files.clear();
        self.has_begun_deletion = false;

        let rereadable = self
            .items
            .chunk_by_mut(|a, b| a.ordinal == b.ordinal)
            .filter(|ordinal_items| ordinal_items[0].state == ClaimChangeState::WouldDelete);
        for item in rereadable.flatten() {
            item.state = ClaimChangeState::WouldRead;
        }

        true
    }

    fn volume_report(
        &self,
        name: &str,
        outcome: VolumeOutcome,
        why: Option<&str>,
    ) -> Option<VolumeReport> {
        if outcome == VolumeOutcome::Stopped
            && self.items.iter().all(|item| {
                matches!(
                    item.state,
                    ClaimChangeState::Kept | ClaimChangeState::WouldRead
                )
            })
        {
            return None;
        }

        let mut report = VolumeReport::new(outcome, &self.items, why);
        for item in report
            .items
            .iter_mut()
            .filter(|item| item.state == ClaimChangeState::Terminating)
        {
            item.reason = "it is being deleted, but a finalizer keeps it".to_owned();
        }
        if outcome == VolumeOutcome::TimedOut && !self.items.iter().any(ClaimReport::is_unfinished)
        {
            report.outcome = VolumeOutcome::Failed;
        }

        report.message = match outcome {
            VolumeOutcome::NothingToDo => format!("No volume of {name} is left over."),
            VolumeOutcome::Planned | VolumeOutcome::Denied => {
                "The contents of the volumes decide. Helper pods would read them first.".to_owned()
            }
            VolumeOutcome::Declined | VolumeOutcome::NoTerminal
                if report.count_in_state(ClaimChangeState::Deleted) == 0 =>
            {
                "Nothing was deleted.".to_owned()
            }
            _ => describe_prune_result(name, &report),
        };

        Some(VolumeReport {
            notes: self.notes.clone(),
            next_commands: self.commands_to_accept_losses(name),
            leftover_jobs: self.undeleted_jobs.clone(),
            ..report
        })
    }
}

fn describe_prune_result(name: &str, report: &VolumeReport) -> String {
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
