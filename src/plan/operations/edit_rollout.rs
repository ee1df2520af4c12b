//! What `config set` and `scale --memory` have in common: they change the running servers, then the objects, and
//! restart the pods if that is needed. A change that a server rejects, does not start with, or that makes an
//! application fail, is reverted.

pub(crate) mod begin;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::json;

use diagnose::evidence::start_fault::{StartFault, logged_failure};
use diagnose::evidence::wait_reason::WaitReason;
use diagnose::galera::stop_record::ClusterStopRecord;
use diagnose::manager::mariadb_object;
use diagnose::report::advice::SpecChange;
use diagnose::report::age::seconds_since;
use diagnose::report::command::{NextCommand, Verb};
use model::cluster::member_lookup::{member_pod, responding_server};
use model::cluster::snapshot::Snapshot;
use model::containers::start_failure::LoggedFailureCause;
use model::fact::Why;
use model::kubernetes::disruption::DisruptionBudget;
use model::names::Ordinal;

use crate::engine::checks::gates::wait_for_controller;
use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::maintenance::FieldChange;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::waiting::{CONVERGENCE_TIMEOUT, wait_decision};
use crate::engine::decision::{Decision, Note, StartedStep, Step};
use crate::engine::procedure::{
    GivenUp, Leftovers, NewSettings, OperationSummary, Outlook, PreflightQuery, Procedure, Traits,
    Wording,
};
use crate::operations::rolling::restart::{OldPod, RestartProcedure, restart_pod_step};

/// A Galera member may need a second attempt.
const MAX_FAILED_STARTS: u32 = 2;
/// An autoscaler may add a node within this time.
const SCHEDULER_PATIENCE_SECONDS: i64 = 120;
/// How long a revert waits for mariadb-operator, which may not have seen the change at all.
const OPERATOR_PATIENCE: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Stage {
    Edit,
    /// The objects were edited at this time, and their controllers have yet to react.
    AwaitTemplate(Timestamp),
    Restart,
    Finish,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Revert {
    /// `None` for an abort.
    cause: Option<String>,
}

/// What the edits are for.
pub trait Purpose: Clone {
    fn title(&self, cluster: &str) -> String;

    /// The command that makes the change.
    fn command(&self, cluster: &str) -> NextCommand;

    /// The result, if no step has failed.
    fn summary(&self, snapshot: &Snapshot) -> OperationSummary;

    fn is_reached(&self, _snapshot: &Snapshot) -> bool {
        true
    }

    fn new_settings(&self) -> Option<NewSettings<'_>> {
        None
    }

    /// What is printed after a change that stays.
    fn remark(&self) -> Option<String> {
        None
    }
}

/// The state of the operation, as the journal stores it. A revert runs through the same stages.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EditRollout<P> {
    #[serde(flatten)]
    pub purpose: P,
    stage: Stage,
    /// What is left to do before the restart.
    first_steps: Vec<Step>,
    restart: Option<RestartProcedure>,
    last_steps: Vec<Step>,
    holds: Vec<Step>,
    releases: Vec<Step>,
    /// The first steps that have begun.
    started: Vec<Step>,
    /// The names of the workloads whose pod template changes.
    changed_templates: BTreeSet<String>,
    needs_start: bool,
    /// The revision of the pod template: before the edits, and from the restart on after them.
    revision: String,
    revert: Option<Revert>,
    /// The values that were read back, and are not the expected ones.
    faults: Vec<String>,
    notes: Vec<Note>,
}

/// Why a member's new pod is not going to start.
fn failed_start(snapshot: &Snapshot, member: Ordinal) -> Option<String> {
    let pod = member_pod(snapshot, member).filter(|pod| !pod.is_ready)?;
    let cause = logged_failure(snapshot, member).and_then(|failure| failure.cause);
    let is_final = cause.is_some_and(LoggedFailureCause::is_permanent)
        || (pod.unscheduled_reason.is_some()
            && seconds_since(snapshot.taken_at, pod.created_at) > SCHEDULER_PATIENCE_SECONDS)
        || pod
            .all_containers()
            .any(|container| container.restart_count >= MAX_FAILED_STARTS);
    let fault = StartFault::find(snapshot, member).filter(|_| is_final)?;
    Some(format!("{} did not start: {}", pod.name, fault.explain()))
}

impl<P: Purpose> EditRollout<P> {
    #[must_use]
    pub const fn is_reverted(&self) -> bool {
        self.revert.is_some()
    }

    /// The commands that end the holds.
    fn release_commands(&self, snapshot: &Snapshot) -> impl Iterator<Item = NextCommand> {
        self.last_steps.iter().filter_map(|step| {
            let Action::EditObject { ordinal, edit, .. } = &step.action else {
                return None;
            };
            let (pointer, FieldChange::Value { to, .. }) = edit.changes.first()? else {
                return None;
            };
            pointer
                .starts_with("/spec/updateStrategy")
                .then(|| match mariadb_object(snapshot) {
                    Some(object) => SpecChange::Merge(json!({"updateStrategy": {"type": to}}))
                        .of_mariadb(object.api_group, &object.name),
                    None => SpecChange::Merge(json!({"updateStrategy": to}))
                        .of_stateful_set(ordinal.workload_name()),
                })
        })
    }

    /// The restarts that follow the edits of a revert: those of the pods that have started with the change.
    fn forecast_second_restarts(&self, snapshot: &Snapshot) -> Vec<Step> {
        let Some(restart) = self
            .restart
            .as_ref()
            .filter(|_| self.stage == Stage::Edit && !self.first_steps.is_empty())
        else {
            return Vec::new();
        };
        let replaced = restart
            .old_pod_uids
            .iter()
            .rev()
            .filter(|(member, old_pod)| {
                let set = snapshot.workload_of(**member);
                // The edit of a Deployment's template replaces its pod.
                let needs_step = if self.changed_templates.contains(&set.name) {
                    set.is_stateful_set()
                } else {
                    self.needs_start
                };
                needs_step
                    && member_pod(snapshot, **member)
                        .is_some_and(|pod| !old_pod.is(pod) || pod.deletion_timestamp.is_some())
            });
        replaced
            .map(|(member, _)| restart_pod_step(snapshot, *member, restart, false))
            .collect()
    }

    fn begin_revert(&mut self, cause: Option<String>) {
        if self.revert.is_some() {
            return;
        }
        let undo = |started: &Step| {
            let text = format!("undo: {}", started.description.full);
            Some(begin::step(text, started.undo_action.clone()?))
        };
        let (sets, others): (Vec<&Step>, Vec<&Step>) = (self.started.iter())
            .partition(|step| matches!(step.action, Action::SetVariables { .. }));
        let edits = others
            .iter()
            .filter(|step| self.holds.iter().all(|hold| hold.id != step.id));
        let edits = Vec::from_iter(edits.copied().filter_map(undo));

        self.last_steps = sets.into_iter().filter_map(undo).collect();
        if others.is_empty() {
            self.restart = None;
        } else {
            self.last_steps.extend(self.releases.iter().cloned());
        }
        self.first_steps.clear();
        if edits.is_empty() {
            self.changed_templates.clear();
        } else {
            // The holds may have been released already.
            self.first_steps
                .extend(self.holds.iter().cloned().chain(edits));
        }
        self.stage = Stage::Edit;
        self.revert = Some(Revert { cause });
    }

    fn has_template_arrived(&self, snapshot: &Snapshot, edited_at: Timestamp) -> bool {
        let awaits_operator = mariadb_object(snapshot).is_some()
            && !self.changed_templates.is_empty()
            && snapshot.target_workload().update_revision == self.revision;
        let has_waited =
            seconds_since(snapshot.taken_at, edited_at) >= OPERATOR_PATIENCE.as_secs() as i64;
        wait_for_controller(snapshot).is_none()
            && (!awaits_operator || (self.revert.is_some() && has_waited))
    }

    /// For a revert: the pods that may have started with the change.
    fn pods_to_restart_again(
        &self,
        snapshot: &Snapshot,
        restart: &RestartProcedure,
    ) -> BTreeMap<Ordinal, OldPod> {
        let uids = restart.old_pod_uids.iter().filter_map(|(member, old_pod)| {
            let set = snapshot.workload_of(*member);
            let Some(pod) =
                member_pod(snapshot, *member).filter(|pod| pod.deletion_timestamp.is_none())
            else {
                return Some((*member, OldPod::Gone));
            };
            let is_replaced = !old_pod.is(pod);
            let needs_restart = if self.changed_templates.contains(&set.name) {
                pod.revision.as_ref() != Some(&set.update_revision)
            } else {
                (is_replaced && self.needs_start) || failed_start(snapshot, *member).is_some()
            };
            if needs_restart {
                Some((*member, OldPod::Uid(pod.uid.clone())))
            } else {
                is_replaced.then_some((*member, OldPod::Gone))
            }
        });
        uids.collect()
    }

    /// The restart as it stands. A revert first replaces a pod that does not run, which the others
    /// would wait for.
    fn current_restart(&self, snapshot: &Snapshot) -> Option<RestartProcedure> {
        let mut restart = self
            .restart
            .clone()
            .filter(|_| self.stage != Stage::Finish)?;
        let broken = restart
            .old_pod_uids
            .clone()
            .into_iter()
            .find(|(member, old_pod)| {
                member_pod(snapshot, *member).is_some_and(|pod| old_pod.is(pod))
                    && responding_server(snapshot, *member).is_none()
            });
        if let (Some((member, old_pod)), Some(_)) = (broken, &self.revert) {
            restart.requested_pod = Some(member);
            restart.old_pod_uids = [(member, old_pod)].into();
        }
        Some(restart)
    }

    fn decide_restart(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        let Some(restart) = self.current_restart(snapshot) else {
            return Ok(Decision::Done);
        };
        let mut memo = memo.clone();
        match self.stage {
            Stage::Edit if self.revert.is_some() => Ok(Decision::Done),
            Stage::Edit => {
                memo.update_revision
                    .clone_from(&snapshot.target_workload().update_revision);
                let mut forecast = restart.decide(snapshot, &memo)?;
                // The edit of a Deployment's template replaces its pod.
                if let (Decision::Proceed(plan), false) =
                    (&mut forecast, self.changed_templates.is_empty())
                {
                    plan.steps.retain(|step| step.action != Action::RecreatePod);
                }
                Ok(forecast)
            }
            Stage::AwaitTemplate(_) => Ok(wait_for_controller(snapshot).unwrap_or_else(|| {
                wait_decision(
                    "mariadb-operator has not changed the StatefulSet yet",
                    CONVERGENCE_TIMEOUT,
                )
            })),
            Stage::Restart | Stage::Finish if restart.old_pod_uids.is_empty() => {
                Ok(restart.plan_abort(snapshot, &memo, &[]))
            }
            Stage::Restart | Stage::Finish => {
                memo.update_revision.clone_from(&self.revision);
                restart.decide(snapshot, &memo)
            }
        }
    }

    fn running_restart(&self, snapshot: &Snapshot) -> Option<RestartProcedure> {
        self.current_restart(snapshot)
            .filter(|_| self.stage == Stage::Restart)
    }
}

impl<P: Purpose> Procedure for EditRollout<P> {
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why> {
        // A server that is down gets the old values when it starts.
        let is_possible = |step: &&Step| match step.action {
            Action::SetVariables { ordinal, .. } => !matches!(
                snapshot
                    .members
                    .get(&ordinal)
                    .map(|member| member.server.as_result()),
                None | Some(Err(Why::NotRunning(_)))
            ),
            _ => true,
        };
        let mut plan = match self.decide_restart(snapshot, memo)? {
            Decision::Proceed(plan) => plan,
            Decision::Done => crate::engine::decision::Plan::default(),
            other => return Ok(other),
        };
        plan.steps.splice(..0, self.first_steps.iter().cloned());
        if self.revert.is_some() {
            plan.notes.clear();
        } else if self.started.is_empty() {
            plan.notes.extend(self.notes.iter().cloned());
        }
        plan.steps
            .extend(self.last_steps.iter().filter(is_possible).cloned());
        for step in &mut plan.steps {
            step.skips_confirmation |= self.revert.is_some();
        }
        Ok(if plan.steps.is_empty() {
            Decision::Done
        } else {
            Decision::Proceed(plan)
        })
    }

    fn traits(&self) -> Traits<'_> {
        Traits {
            tolerates_network_partition: self.restart.is_none() || self.stage == Stage::Finish,
            interrupts_writes: self
                .restart
                .as_ref()
                .is_some_and(|restart| restart.traits().interrupts_writes),
            measures_pod_termination: self.restart.is_some() && self.revert.is_none(),
            new_settings: self.purpose.new_settings(),
            ..Traits::default()
        }
    }

    fn wording(&self, outlook: &Outlook<'_>) -> Wording {
        Wording {
            title: Some(self.purpose.title(&outlook.snapshot.target.name)),
            ..Wording::default()
        }
    }

    fn leftovers(&self, given_up: &GivenUp<'_>) -> Leftovers {
        let name = &given_up.snapshot.target.name;
        let mut commands = Vec::from_iter(self.release_commands(given_up.snapshot));
        commands.push(Verb::Wait.command(&format!("{name} --for=healthy")));
        commands.push(if self.is_reverted() {
            Verb::ShowConfig.command(name)
        } else {
            self.purpose.command(name)
        });
        Leftovers::with_commands(commands)
    }

    fn plan_abort(&self, snapshot: &Snapshot, memo: &Memo, started: &[StartedStep]) -> Decision {
        if let Some(restart) = &self.restart
            && let Some(decision) = restart.abort_primary_move(snapshot, started)
        {
            return decision;
        }
        let mut reverting = self.clone();
        reverting.begin_revert(None);
        match reverting.decide(snapshot, memo) {
            Ok(Decision::Proceed(mut plan)) => {
                let after_edits = reverting.first_steps.len().min(plan.steps.len());
                plan.steps.splice(
                    after_edits..after_edits,
                    reverting.forecast_second_restarts(snapshot),
                );
                Decision::Proceed(plan)
            }
            Ok(decision) => decision,
            Err(why) => wait_decision(why.to_string(), CONVERGENCE_TIMEOUT),
        }
    }

    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        _: Option<&ClusterStopRecord>,
    ) -> OperationSummary {
        let faults = self.faults.join("; ");
        let message = match self
            .revert
            .as_ref()
            .and_then(|revert| revert.cause.as_ref())
        {
            Some(cause) if faults.is_empty() => {
                format!("Not changed: {cause}. All settings are as before.")
            }
            Some(cause) => format!("Not changed: {cause}. Until its next restart, {faults}."),
            None if faults.is_empty() => return self.purpose.summary(snapshot),
            None => format!("The configuration is changed, but {faults}."),
        };
        OperationSummary::new(message).suggest(Verb::ShowConfig, &snapshot.target.name)
    }

    fn has_missed_goal(&self, snapshot: &Snapshot) -> bool {
        self.revert.is_some() || !self.faults.is_empty() || !self.purpose.is_reached(snapshot)
    }

    fn take_back(&mut self, cause: &str) -> bool {
        let is_possible = self.revert.is_none() && !self.started.is_empty();
        if is_possible {
            self.begin_revert(Some(format!("with the change, {cause}")));
        }
        is_possible
    }

    fn final_remarks(&self, snapshot: &Snapshot) -> Vec<String> {
        let mut remarks = Vec::from_iter(
            self.restart
                .iter()
                .flat_map(|restart| restart.final_remarks(snapshot)),
        );
        remarks.extend(self.purpose.remark().filter(|_| self.revert.is_none()));
        remarks
    }

    fn record_abort(&mut self) {
        self.begin_revert(None);
    }

    fn record_observations(&mut self, snapshot: &Snapshot) {
        let revision = &snapshot.target_workload().update_revision;
        if self.stage == Stage::Edit && self.first_steps.is_empty() {
            self.stage = Stage::AwaitTemplate(snapshot.taken_at);
        }
        if let Stage::AwaitTemplate(edited_at) = self.stage
            && (self.restart.is_none() || self.has_template_arrived(snapshot, edited_at))
        {
            (self.stage, self.revision) = (Stage::Restart, revision.clone());
            if let (Some(restart), Some(_)) = (&self.restart, &self.revert) {
                let old_pod_uids = self.pods_to_restart_again(snapshot, restart);
                self.restart = Some(RestartProcedure {
                    old_pod_uids,
                    ..restart.clone()
                });
            }
        }

        let Some(restart) = &mut self.restart else {
            return;
        };
        restart.record_observations(snapshot);
        let failure = restart.old_pod_uids.iter().find_map(|(member, old_pod)| {
            member_pod(snapshot, *member).filter(|pod| !old_pod.is(pod))?;
            failed_start(snapshot, *member)
        });
        // A revert needs the operator, which is suspended while the primary moves.
        if self.stage == Stage::Restart && failure.is_some() && restart.primary_move.is_none() {
            self.begin_revert(failure);
        }
    }

    fn primary_move(&self) -> Option<&PrimaryMove> {
        self.restart.as_ref()?.primary_move()
    }

    fn record_step_start(&mut self, step: &Step, at: Timestamp) {
        if let Some(restart) = &mut self.restart {
            restart.record_step_start(step, at);
        }
        let is_in = |steps: &[Step]| steps.iter().any(|other| other.id == step.id);
        if self.revert.is_none() && is_in(&self.first_steps) && !is_in(&self.started) {
            self.started.push(step.clone());
        }
        if self.stage == Stage::Restart && is_in(&self.last_steps) {
            self.stage = Stage::Finish;
        }
    }

    fn record_result(&mut self, action: &Action, results: &ActionResults, is_aborting: bool) {
        let steps = if self.stage == Stage::Edit {
            &mut self.first_steps
        } else {
            &mut self.last_steps
        };
        steps.retain(|step| step.action != *action);
        if let Some(restart) = &mut self.restart {
            restart.record_result(action, results, is_aborting);
        }
        let mut faults = results.unconfirmed_members.values().cloned();
        if self.revert.is_none()
            && matches!(action, Action::SetVariables { .. })
            && faults.len() > 0
        {
            self.begin_revert(faults.next());
        } else {
            self.faults.extend(faults);
        }
    }

    fn verify_stable_between_snapshots(
        &self,
        first: &Snapshot,
        second: &Snapshot,
        is_aborting: bool,
    ) -> Result<(), WaitReason> {
        match self
            .running_restart(second)
            .filter(|restart| restart.requested_pod.is_none() && !restart.old_pod_uids.is_empty())
        {
            Some(restart) => restart.verify_stable_between_snapshots(first, second, is_aborting),
            None => Ok(()),
        }
    }

    fn revert_after_timeout(&self, _: &Snapshot, _: &Memo, _: &[StartedStep]) -> Option<Step> {
        None
    }

    fn steps_to_restore_writes(&self, snapshot: &Snapshot, started: &[StartedStep]) -> Vec<Step> {
        Vec::from_iter(
            self.restart
                .iter()
                .flat_map(|restart| restart.steps_to_restore_writes(snapshot, started)),
        )
    }

    fn blocked_writes_warning(
        &self,
        snapshot: &Snapshot,
        started: &[StartedStep],
    ) -> Option<String> {
        self.restart
            .as_ref()?
            .blocked_writes_warning(snapshot, started)
    }

    fn preflight_queries(&self, snapshot: &Snapshot) -> Vec<PreflightQuery> {
        Vec::from_iter(
            self.restart
                .iter()
                .flat_map(|restart| restart.preflight_queries(snapshot)),
        )
    }

    fn adapt_to_budgets(&mut self, snapshot: &Snapshot, budgets: &[DisruptionBudget]) -> bool {
        (self.restart.as_mut()).is_some_and(|restart| restart.adapt_to_budgets(snapshot, budgets))
    }
}
