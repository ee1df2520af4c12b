//! `pvc move`. The old files are only read, and the server gets the copy only if no client can have
//! written since. After any failure before that, it continues on the old files.

pub mod begin;
pub mod template;
#[cfg(test)]
mod tests;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use diagnose::evidence::exit::{ServerAvailability, server_availability};
use diagnose::evidence::start_fault::StartFault;
use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::report::advice::SpecChange;
use diagnose::report::command::{NextCommand, Verb};
use diagnose::report::finding::note_with_lines;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations::CHANGED_OUTSIDE;
use model::cluster::folders::StorageMedium;
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::names::Ordinal;
use sql::statement::session::end_sessions_sql;

use crate::engine::checks::gates::wait_for_controller;
use crate::engine::decision::action::Action;
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::maintenance::Maintenance;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::volume_move::{
    CopyWitness, LeftClaim, MoveResult, MoveStep, VolumeMove, VolumeSwitch,
};
use crate::engine::decision::waiting::MEMBER_JOIN_TIMEOUT;
use crate::engine::decision::waiting::wait_decision;
use crate::engine::decision::{Decision, Note, StartedStep, Step, StepId};
use crate::engine::procedure::stop_all::wait_until_stopped;
use crate::engine::procedure::{GivenUp, Leftovers, OperationSummary, Procedure, Traits};
use crate::operations::repair::is_login_denied;

/// The name of the `GET_LOCK` by which the session with the global read lock is found.
pub const LOCK_NAME: &str = "kubectl-mariadb-move";
/// After this time, a fault of the new pod counts as lasting.
const START_SECONDS: i64 = 90;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MoveProcedure {
    member: Ordinal,
    node: Option<String>,
    plan: VolumeMove,
    /// Where the data was, in words.
    source: String,
    stage: Stage,
    was_ready: bool,
    has_begun_copy: bool,
    has_tested_copy: bool,
    failure: Option<String>,
    /// Why the new PVC is left as it is.
    kept_reason: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Stage {
    Planned,
    Prepared,
    Copied(CopyWitness),
    Switching(CopyWitness),
    Switched,
    Released,
    Discarded,
}

impl MoveProcedure {
    fn step(&self, step: MoveStep) -> Step {
        let VolumeMove {
            claim,
            claim_spec,
            running_source,
            switch,
            ..
        } = &self.plan;
        let (id, description) = match (&step, claim_spec, switch) {
            (MoveStep::Prepare, Some(spec), _) => (
                StepId::CreatePvcs(self.member),
                format!(
                    "create the PVC {claim} ({}, {}), and test it",
                    size_of(spec),
                    spec["storageClassName"].as_str().unwrap_or("default class")
                ),
            ),
            (MoveStep::Prepare, None, _) => (
                StepId::CreatePvcs(self.member),
                format!("test the PVC {claim}"),
            ),
            (MoveStep::Copy, ..) if running_source.is_some() => (
                StepId::CopyData(self.member),
                "stop all writes, copy the files, and compare a server on the copy".to_owned(),
            ),
            (MoveStep::Copy, ..) => (
                StepId::CopyData(self.member),
                "copy the files, and test a server on the copy".to_owned(),
            ),
            (MoveStep::Switch(_), _, VolumeSwitch::Edit(edit)) => {
                (StepId::SwitchVolume, edit.description.clone())
            }
            (
                MoveStep::Switch(_),
                _,
                VolumeSwitch::Rebind {
                    old, former_claim, ..
                },
            ) => (
                StepId::SwitchVolume,
                format!(
                    "rename the PVCs: {0} to {former_claim}, and {claim} to {0}",
                    old.name
                ),
            ),
            (MoveStep::Release, ..) => (StepId::AllowWrites, "cancel the move".to_owned()),
            (MoveStep::Discard { .. }, ..) => {
                (StepId::DeleteCopy(self.member), "clean up".to_owned())
            }
        };
        let work = Box::new(Maintenance::Move(Box::new(self.plan.clone()), step));
        Step::new(
            id,
            description,
            Action::Maintain {
                ordinal: self.member,
                node: self.node.clone(),
                work,
            },
        )
    }

    /// A finalizer would not do: a PVC cannot be renamed while any pod names it.
    fn scale_step(&self, snapshot: &Snapshot, replicas: u32) -> Step {
        let set = snapshot.workload_of(self.member);
        let (id, verb) = match replicas {
            0 => (StepId::Stop(self.member), "stop"),
            _ => (StepId::Start(vec![self.member]), "start"),
        };
        let [from, to] = [1 - replicas, replicas].map(|it| set.ordinal_range().with_replicas(it));
        Step::new(
            id,
            format!("{verb} {}", set.name),
            Action::SetOrdinalRange { from, to },
        )
    }

    fn strategy_step(&self, snapshot: &Snapshot) -> Option<Step> {
        snapshot
            .workload_of(self.member)
            .overlapping_strategy
            .as_ref()?;
        let action = Action::SetDeploymentStrategy {
            strategy: serde_json::json!({"type": "Recreate"}),
        };
        let description = (
            "set the strategy to Recreate",
            ", so that two servers never share the PVC",
        );
        matches!(self.plan.switch, VolumeSwitch::Edit(_))
            .then(|| Step::new(StepId::SetStrategy, description, action))
    }

    fn is_scaled_down(&self, snapshot: &Snapshot) -> bool {
        snapshot.workload_of(self.member).replicas == 0
    }

    fn wait_for_stop(&self, snapshot: &Snapshot) -> Option<Decision> {
        self.is_scaled_down(snapshot).then_some(())?;
        wait_until_stopped(snapshot, &[snapshot.workload_of(self.member)])
            .or_else(|| wait_for_controller(snapshot))
    }

    /// The volume of the pod template that names the new PVC, in a move between two PVCs.
    fn volume_of_copy<'a>(&self, snapshot: &'a Snapshot) -> Option<&'a String> {
        self.plan.left_claim.as_ref()?;
        let mut volumes = snapshot
            .workload_of(self.member)
            .pod_layout
            .shared_pvcs_by_volume
            .iter();
        volumes.find(|it| *it.1 == self.plan.claim).map(|it| it.0)
    }

    /// The command that gives the stopped server its PVC back, if a manifest has named that of the unfinished copy.
    fn remount_command(&self, snapshot: &Snapshot) -> Option<NextCommand> {
        let set = snapshot.workload_of(self.member);

        let left = self
            .plan
            .left_claim
            .as_ref()
            .filter(|_| set.replicas == 0 && !self.has_tested_copy)?;
        let volume = self.volume_of_copy(snapshot)?;
        let volumes = [template::claim_volume(&volume.as_str().into(), &left.name)];
        Some(
            SpecChange::MergeByKeys(
                serde_json::json!({"template": {"spec": {"volumes": volumes}}}),
            )
            .of(set.path()),
        )
    }

    fn refuse_unfinished_copy(&self, snapshot: &Snapshot) -> Option<Decision> {
        let name = &snapshot.target.name;
        let summary = format!(
            "another client has given {name} the PVC {}, which does not have its current data",
            self.plan.claim
        );
        Some(Decision::Refuse(
            Refusal::new(&CHANGED_OUTSIDE, summary)
                .with_command(self.remount_command(snapshot)?)
                .suggest(Verb::Resume, name),
        ))
    }

    fn decide_move(&self, snapshot: &Snapshot) -> Decision {
        let set = snapshot.workload_of(self.member);
        let is_running_source = self.plan.running_source.is_some();
        let witness = match &self.stage {
            Stage::Copied(it) if is_running_source || it.generation == set.generation => Some(it),
            Stage::Switching(it) => Some(it),
            _ => None,
        };
        let mut steps = Vec::new();
        if witness.is_none() {
            steps.extend((self.stage == Stage::Planned).then(|| self.step(MoveStep::Prepare)));
            steps.extend(
                set.deletes_claims_when_scaled
                    .then(Step::set_pvc_retention_to_retain),
            );
            steps.extend(
                (!is_running_source && set.replicas > 0).then(|| self.scale_step(snapshot, 0)),
            );
            steps.push(self.step(MoveStep::Copy));
        }
        steps.push(
            self.step(MoveStep::Switch(witness.cloned().unwrap_or_default()))
                .into_irreversible(),
        );
        steps.extend(self.strategy_step(snapshot));
        steps.push(self.scale_step(snapshot, 1));

        let pause = if is_running_source {
            "During the copy, clients are disconnected once, and can only read. Then the server restarts."
        } else {
            "The server is down during the copy."
        };
        let mut notes = vec![
            Note::detail(format!("{} is on: {}.", self.plan.datadir, self.source)),
            Note::clients(pause),
        ];
        if matches!(self.plan.switch, VolumeSwitch::Rebind { .. }) {
            notes.push(Note::undo(
                "The old volume stays. `pvc move` can move back if the data fits it.",
            ));
        }
        notes.extend(self.plan.replaces_files.then(|| {
            Note::warning(format!(
                "The outdated files on {} are deleted.",
                self.plan.claim
            ))
        }));
        Decision::take_with_notes(steps, notes)
    }

    fn decide_undo(&self, snapshot: &Snapshot, memo: &Memo) -> Decision {
        let step = match self.stage {
            Stage::Released if !self.is_scaled_down(snapshot) && self.kept_reason.is_none() => {
                MoveStep::Discard {
                    has_files: self.has_begun_copy,
                }
            }
            Stage::Released | Stage::Discarded | Stage::Switched => {
                return self.decide_start(snapshot, memo);
            }
            _ => MoveStep::Release,
        };
        Decision::take(vec![self.step(step).into_unconfirmed()])
    }

    fn decide_start(&self, snapshot: &Snapshot, memo: &Memo) -> Decision {
        let set = snapshot.workload_of(self.member);
        if let Some(decision) = self
            .wait_for_stop(snapshot)
            .or_else(|| self.refuse_unfinished_copy(snapshot))
        {
            return decision;
        }
        let strategy = self
            .strategy_step(snapshot)
            .filter(|_| self.stage == Stage::Switched);
        let steps = Vec::from_iter(
            strategy
                .into_iter()
                .chain((set.replicas == 0).then(|| self.scale_step(snapshot, 1))),
        );
        if !steps.is_empty() {
            return Decision::take(steps);
        }
        let can_start = self.was_ready || self.stage == Stage::Switched;
        if can_start && !self.is_serving(snapshot) && self.start_fault(snapshot).is_none() {
            return wait_decision(format!("{} is starting", set.name), MEMBER_JOIN_TIMEOUT);
        }
        let is_retained = memo.was_pvc_retention_delete && !set.deletes_claims_when_scaled;
        Decision::Done.with_steps_appended(
            is_retained.then(|| Step::restore_pvc_retention_policy().into_unconfirmed()),
        )
    }

    fn is_serving(&self, snapshot: &Snapshot) -> bool {
        let pod = member_pod(snapshot, self.member).filter(|it| it.deletion_timestamp.is_none());
        pod.is_some_and(|pod| match server_availability(snapshot, self.member) {
            ServerAvailability::Responding => {
                pod.is_ready || self.plan.was_running && !self.was_ready
            }
            ServerAvailability::Unknown(why) => pod.is_ready && is_login_denied(why),
            _ => false,
        })
    }

    fn start_fault(&self, snapshot: &Snapshot) -> Option<StartFault> {
        let pod = member_pod(snapshot, self.member)?;
        let has_had_time = pod.all_containers().any(|it| it.restart_count >= 2)
            || snapshot.taken_at.duration_since(pod.created_at).as_secs() > START_SECONDS;
        StartFault::find(snapshot, self.member)
            .filter(|_| has_had_time && !self.is_serving(snapshot))
    }

    /// What is wrong at the end, as a sentence.
    fn problem(&self, snapshot: &Snapshot) -> Option<String> {
        let (name, claim) = (&snapshot.target.name, self.plan.final_claim());
        if let Some(why) = &self.failure {
            let why = why.trim_end_matches('.');
            return Some(format!("The data of {name} was not moved: {why}."));
        }
        if let Some(fault) = self.start_fault(snapshot) {
            return Some(format!(
                "The data is on the new volume, but {name} does not start: {}.",
                fault.explain()
            ));
        }
        (snapshot.server_folders(self.member)[0].medium != StorageMedium::Claim(claim.to_owned()))
            .then(|| format!("The data is on the PVC {claim}, but another client has removed it from {name} again."))
    }

    fn may_block_writes(&self, snapshot: &Snapshot) -> bool {
        self.has_begun_copy
            && self.plan.running_source.as_ref().is_some_and(|source| {
                !source.was_read_only
                    && responding_server(snapshot, self.member)
                        .is_some_and(|it| it.client_access.tx_read_only)
            })
    }

    /// What to do with a PVC that the move has created and left, once the server runs on its old files.
    fn describe_kept_claim(&self, snapshot: &Snapshot) -> Option<String> {
        let VolumeMove {
            claim,
            claim_spec,
            running_source,
            ..
        } = &self.plan;
        let mut mounted = snapshot
            .workload_of(self.member)
            .pod_layout
            .shared_pvcs_by_volume
            .values();
        let has_old_files = self.is_serving(snapshot)
            && !mounted.any(|it| it == claim)
            && running_source
                .as_ref()
                .is_none_or(|it| it.is_intact(snapshot, self.member));
        (has_old_files && self.kept_reason.is_some() && claim_spec.is_some()).then(|| {
            format!(
                "Start no server on it: any copy there is outdated, and may be incomplete. It may \
                 also have files of other pods; if you do not need those, run \
                 `kubectl delete pvc {claim}`."
            )
        })
    }

    /// For an operation that is given up.
    #[must_use]
    pub(crate) fn describe_leftovers(&self) -> String {
        match (&self.stage, &self.plan.switch) {
            (Stage::Switching(_), VolumeSwitch::Rebind { old, .. }) => format!(
                "PVC {}: may be missing; before a start, bind it to the retained PersistentVolume {}",
                old.name, old.volume
            ),
            (Stage::Switching(_) | Stage::Switched, _) => {
                format!("PVC {}: has a complete copy", self.plan.final_claim())
            }
            _ => format!("PVC {}: may have an incomplete copy", self.plan.claim),
        }
    }

    /// The commands that let clients work again without this operation.
    #[must_use]
    pub(crate) fn manual_release(&self, snapshot: &Snapshot) -> Option<NextCommand> {
        if let Some(remount) = self.remount_command(snapshot) {
            return Some(remount);
        }
        if self.is_scaled_down(snapshot) {
            let may_lack_claim = matches!(
                (&self.stage, &self.plan.switch),
                (Stage::Switching(_), VolumeSwitch::Rebind { .. })
            );
            return (!may_lack_claim)
                .then(|| SpecChange::Scale(1).of(snapshot.workload_of(self.member).path()));
        }
        let statements = format!("SET GLOBAL tx_read_only = 0; {}", end_sessions_sql("TRUE"));
        self.may_block_writes(snapshot).then(|| {
            NextCommand::sql_write(
                &snapshot.target.name,
                &snapshot.pod_name(self.member),
                &statements,
            )
        })
    }
}

fn describe_left_claim(server: &str, claim: &LeftClaim) -> String {
    let name = &claim.name;
    let way_back = format!("`kubectl mariadb pvc move {server} --to pvc/{name}` moves back");
    match (claim.is_shared, claim.allows_return) {
        (false, _) => format!(
            "The old volume stays. {way_back}. Once no manifest has that PVC, `kubectl delete pvc {name}` deletes it, with all its folders."
        ),
        (true, true) => format!(
            "The old files stay on the PVC {name}, which other pods use. While those are stopped, {way_back}."
        ),
        (true, false) => format!(
            "The old files stay on the PVC {name}. It is still in use, so do not delete it; the data cannot move back there."
        ),
    }
}

fn size_of(claim_spec: &serde_json::Value) -> &str {
    claim_spec["resources"]["requests"]["storage"]
        .as_str()
        .unwrap_or("?")
}

fn move_step_of(action: &Action) -> Option<&MoveStep> {
    let Action::Maintain { work, .. } = action else {
        return None;
    };
    let Maintenance::Move(_, step) = &**work else {
        return None;
    };
    Some(step)
}

impl Procedure for MoveProcedure {
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        Ok(match self.stage {
            Stage::Switched => self.decide_start(snapshot, memo),
            Stage::Released | Stage::Discarded => self.decide_undo(snapshot, memo),
            _ if self.failure.is_some() => self.decide_undo(snapshot, memo),
            Stage::Planned | Stage::Prepared | Stage::Copied(_)
                if self.volume_of_copy(snapshot).is_some() =>
            {
                self.decide_undo(snapshot, memo)
            }
            _ => self
                .wait_for_stop(snapshot)
                .unwrap_or_else(|| self.decide_move(snapshot)),
        })
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            tolerates_network_partition: true,
            interrupts_writes: true,
            ..Traits::default()
        }
    }

    fn leftovers(&self, given_up: &GivenUp<'_>) -> Leftovers {
        Leftovers {
            state_lines: vec![self.describe_leftovers()],
            commands: Vec::from_iter(self.manual_release(given_up.snapshot)),
            ..Leftovers::default()
        }
    }

    fn plan_abort(&self, snapshot: &Snapshot, memo: &Memo, _: &[StartedStep]) -> Decision {
        match self.stage {
            Stage::Switching(_) if self.failure.is_none() => self.decide_move(snapshot),
            _ => self.decide_undo(snapshot, memo),
        }
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let name = &snapshot.target.name;
        let message = self.problem(snapshot).unwrap_or_else(|| {
            format!(
                "{name} runs on the new volume, as PVC {}.",
                self.plan.final_claim()
            )
        });
        OperationSummary::new(message).suggest(Verb::Status, name)
    }

    fn abort_summary(
        &self,
        snapshot: &Snapshot,
        _: &Memo,
        reverted: OperationSummary,
    ) -> OperationSummary {
        let (name, claim) = (&snapshot.target.name, &self.plan.claim);
        let summary = if self.stage == Stage::Switched {
            self.completion_summary(snapshot, None)
        } else if snapshot
            .layout_of(self.member)
            .shared_pvcs_by_volume
            .values()
            .any(|it| it == claim)
        {
            OperationSummary::new(format!(
                "The move has ended, but was not reverted: the pod template of {name} has been given the PVC {claim}."
            ))
        } else {
            reverted
        };
        summary.with_remarks(&self.final_remarks(snapshot))
    }

    fn has_missed_goal(&self, snapshot: &Snapshot) -> bool {
        self.problem(snapshot).is_some()
    }

    fn final_remarks(&self, snapshot: &Snapshot) -> Vec<String> {
        let set = snapshot.workload_of(self.member);
        let mut remarks = Vec::from_iter(self.kept_reason.as_ref().map(|why| {
            let claim = &self.plan.claim;
            if self.kept_reason == self.failure {
                format!("The PVC {claim} stays as it is.")
            } else {
                format!("The PVC {claim} stays as it is: {why}.")
            }
        }));
        match &self.plan.switch {
            _ if self.stage != Stage::Switched => {
                let source = self.plan.running_source.as_ref();
                let has_source_ended =
                    source.is_some_and(|it| !it.is_intact(snapshot, self.member));
                if has_source_ended && self.has_tested_copy {
                    remarks.push(format!(
                        "The move had completed its copy. If {} has lost its data, mount the PVC at {}.",
                        set.name,
                        self.plan.mount_path()
                    ));
                } else if has_source_ended && self.has_begun_copy {
                    remarks.push(format!(
                        "If {} has lost its data with its container, keep the PVC, although the \
                         copy there may be incomplete.",
                        set.name
                    ));
                } else if self.failure.is_some()
                    && self.plan.claim_spec.is_none()
                    && self.volume_of_copy(snapshot).is_none()
                {
                    remarks.push(
                        "For another move, name an empty PVC in --to, or let --size create one."
                            .to_owned(),
                    );
                }
                remarks.extend(self.describe_kept_claim(snapshot));
            }
            VolumeSwitch::Rebind {
                old,
                new: Some(new),
                former_claim,
            } => {
                remarks.push(format!(
                    "The old volume stays. `kubectl mariadb pvc move {} --to pvc/{former_claim}` moves back, and `kubectl delete pvc {former_claim}` deletes it.",
                    set.name
                ));
                remarks.push(if set.ordinal_of_claim(&old.name).is_some() {
                    "Leave your manifest or Helm values as they are: Kubernetes forbids changing a claim template.".to_owned()
                } else {
                    let lines = [
                        "spec:".to_owned(),
                        format!("  storageClassName: {}", new.spec["storageClassName"]),
                        format!(
                            "  resources: {{requests: {{storage: {}}}}}",
                            size_of(&new.spec)
                        ),
                    ];
const ATTRIBUTES: &str = "volumeAttributesClassName";
let also = if old.spec[ATTRIBUTES] == new.spec[ATTRIBUTES] { String::new() } else { format!(" and {ATTRIBUTES}, which the new volume lacks") };
                    note_with_lines(
                        &format!("In your manifest of the PVC {}, remove any selector{also}, change any volumeName to {}, and set:", old.name, new.volume),
                        &lines,
                    )
                });
            }
            _ => remarks.push(format!(
                "Change your manifest: the old one would start {} without its current data.",
                set.name
            )),
        }
        let left_claim = self
            .plan
            .left_claim
            .as_ref()
            .filter(|_| self.stage == Stage::Switched);
        remarks.extend(left_claim.map(|it| describe_left_claim(&set.name, it)));
        remarks
    }

    fn tolerates_failed_start(&self, _: Ordinal) -> bool {
        true
    }

    fn revert_after_timeout(&self, _: &Snapshot, _: &Memo, _: &[StartedStep]) -> Option<Step> {
        None
    }

    fn steps_to_restore_writes(
        &self,
        snapshot: &Snapshot,
        started_steps: &[StartedStep],
    ) -> Vec<Step> {
        if matches!(self.stage, Stage::Switching(_)) || self.remount_command(snapshot).is_some() {
            return Vec::new();
        }
        let last = started_steps.last().and_then(|it| move_step_of(&it.action));
        let is_copying = self.stage != Stage::Switched
            && (matches!(last, Some(MoveStep::Prepare | MoveStep::Copy))
                || self.may_block_writes(snapshot));
        let is_stopped = self.is_scaled_down(snapshot) && self.wait_for_stop(snapshot).is_none();
        let release = is_copying.then(|| self.step(MoveStep::Release));
        release
            .into_iter()
            .chain(is_stopped.then(|| self.scale_step(snapshot, 1)))
            .collect()
    }

    fn blocked_writes_warning(&self, snapshot: &Snapshot, _: &[StartedStep]) -> Option<String> {
        (self.is_scaled_down(snapshot) || self.may_block_writes(snapshot))
            .then(|| format!("{} accepts no writes", snapshot.target.name))
    }

    fn record_step_start(&mut self, step: &Step, _: Timestamp) {
        match (move_step_of(&step.action), &self.stage) {
            (Some(MoveStep::Switch(witness)), _) => self.stage = Stage::Switching(witness.clone()),
            (_, Stage::Copied(_)) => self.stage = Stage::Prepared,
            (Some(MoveStep::Copy), _) => {
                (self.has_begun_copy, self.has_tested_copy) = (true, false);
            }
            _ => {}
        }
    }

    fn record_result(&mut self, action: &Action, results: &ActionResults, _: bool) {
        match (&results.move_result, move_step_of(action)) {
            (Some(MoveResult::Failed(why)), _) => self.failure = Some(why.clone()),
            (Some(MoveResult::TakenOver(why)), _) => {
                (self.stage, self.failure) = (Stage::Discarded, Some(why.clone()));
            }
            (Some(MoveResult::Shared(why)), _) => {
                (self.failure, self.kept_reason) = (Some(why.clone()), Some(why.clone()));
            }
            (Some(MoveResult::Kept(why)), _) => {
                (self.stage, self.kept_reason) = (Stage::Discarded, Some(why.clone()));
            }
            (Some(MoveResult::Prepared(binding)), _) => {
                if let VolumeSwitch::Rebind { new, .. } = &mut self.plan.switch {
                    new.clone_from(binding);
                }
                self.stage = Stage::Prepared;
            }
            (Some(MoveResult::Copied(witness)), _) => {
                (self.stage, self.has_tested_copy) = (Stage::Copied(witness.clone()), true);
            }
            (None, Some(MoveStep::Switch(_))) => self.stage = Stage::Switched,
            (None, Some(MoveStep::Release)) => self.stage = Stage::Released,
            (None, Some(MoveStep::Discard { .. })) => self.stage = Stage::Discarded,
            (None, _) => {}
        }
    }
}
