//! Resumes or aborts an unfinished operation, and refuses other commands until it is finished.

use jiff::Timestamp;

use diagnose::report::age::format_age;
use diagnose::report::command::Verb;
use diagnose::report::refusal::{PreconditionFailure, Refusal};
use diagnose::report::rules::operations as rules;
use model::cluster::journal_summary::is_heartbeat_recent;
use model::cluster::snapshot::Snapshot;
use model::names::Target;

use diagnose::manager;
use diagnose::operation::goal::Goal;

use super::journal::{LockHolder, Operation};
use super::task::Task;
use crate::engine::decision::memo::VolumeReadResults;
use crate::engine::decision::{Decision, Note, Plan};
use crate::operations::galera::chosen_bootstrap_node::RecoveryRequest;
use crate::operations::galera::progress::BootstrapProgress;
use crate::operations::galera::recover::keep_one::new_state_uuid;
use crate::operations::rebuild::replica_checks::grown_loss_refusal;
use crate::operations::rolling::termination::acknowledge_killed_pods;

impl Operation {
    /// Whether a client seems to be running the operation. Only for messages.
    #[must_use]
    pub fn is_running(&self, now: Timestamp) -> bool {
        self.lock_holder.is_some() && is_heartbeat_recent(self.lock_renewed_at, now)
    }

    /// Turns a recovery that has no bootstrap node yet into the `galera bootstrap` of `request`.
    /// Returns `false` if this is another operation, or one with other options.
    pub fn adopt_bootstrap_choice(&mut self, request: &RecoveryRequest, now: Timestamp) -> bool {
        let Task::Recover(procedure) = &mut self.task else {
            return false;
        };
        let recovery = &mut procedure.progress.recovery;
        let count = request.member_count_from_user;
        if self.is_aborting
            || procedure.progress.bootstrap_node.is_some()
            || (request.holds_traffic && !recovery.holds_traffic)
            || (count.is_some() && count != recovery.member_count_from_user)
        {
            return false;
        }

        self.goal = Goal::Bootstrap;
        self.memo.new_state_uuid = new_state_uuid(request, &self.memo.update_revision, now);
        recovery.may_replace_uuid = self.memo.new_state_uuid.is_some();
        recovery
            .bootstrap_choice
            .clone_from(&request.bootstrap_choice);
        true
    }

    /// Prepares the operation for `resume` or `abort`, and returns the remaining steps.
    ///
    /// # Errors
    /// The operation cannot continue, or a required fact is not known.
    pub fn prepare_resume(
        &mut self,
        snapshot: &Snapshot,
        should_abort: bool,
    ) -> Result<Plan, PreconditionFailure> {
        if let Some(refusal) = self.other_volume_refusal(snapshot)? {
            return Err(refusal.into());
        }

        self.is_aborting |= should_abort;
        self.is_stop_requested = false;

        // The user has corrected what stopped the operation.
        self.memo.split_brain_stop_step_id = None;
        self.task.forget_failures();

        let was_stopped_by_other = snapshot.is_scaled_to_zero()
            && !self
                .memo
                .expected_ordinal_ranges
                .contains(&snapshot.ordinal_range());
        self.record_observations(snapshot);
        acknowledge_killed_pods(&mut self.memo);
        if !self.is_aborting {
            self.discard_outdated_results(snapshot);
            self.adopt_external_changes(snapshot);
        }

        match self.decide_remaining_steps(snapshot)? {
            // The loop runs once more, so that the refusal ends the operation.
            Decision::Refuse(_) if self.cleanup_steps_after_refusal(snapshot).is_some() => {
                Ok(Plan {
                    steps: self
                        .cleanup_steps_after_refusal(snapshot)
                        .unwrap_or_default(),
                    ..Plan::default()
                })
            }
            Decision::Refuse(refusal) => Err(PreconditionFailure::Refused(
                match self.blocked_writes_warning(snapshot) {
                    Some(warning) if !self.can_abort() => refusal.with_evidence([warning]),
                    Some(warning) => refusal
                        .with_evidence([warning])
                        .suggest(Verb::Abort, &snapshot.target.name),
                    None => refusal,
                },
            )),
            Decision::Proceed(plan) => match &self.task {
                Task::RebuildReplica(rebuild) => {
                    grown_loss_refusal(snapshot, rebuild.ordinal, &self.confirmed_plan, &plan)
                        .map_or(Ok(plan), |refusal| Err(refusal.into()))
                }
                _ => Ok(plan),
            },
            Decision::Done => Ok(Plan::default()),
            Decision::Wait { .. }
                if was_stopped_by_other && self.goal.kind().needs_running_cluster =>
            {
                let (name, verb) = (&snapshot.target.name, self.goal.command_name());
                let summary =
                    format!("another client has scaled {name} to 0, so the {verb} cannot end");
                let way_out = if self.can_be_suspended_for(Goal::Start) {
                    Verb::Start.command(name)
                } else {
                    Verb::GiveUp.command(name)
                };
                Err(Refusal::new(&rules::CHANGED_OUTSIDE, summary)
                    .with_command(way_out)
                    .suggest(Verb::Status, name)
                    .into())
            }
            Decision::Wait { why, .. } if self.is_aborting => Ok(Plan {
                steps: Vec::new(),
                notes: vec![Note::warning(format!("The abort has to wait: {why}."))],
                ..self.confirmed_plan.clone()
            }),
            Decision::Wait { .. } => {
                let mut plan = self.confirmed_plan.clone();
                // A step that timed out counts as done once it is taken back, but is due again.
                let started = &self.started_steps;
                let completed = match started.iter().rposition(|it| !it.undoes_earlier_step) {
                    Some(last) if last + 1 < started.len() => &started[..last],
                    _ => started,
                };
                (plan.steps)
                    .retain(|step| !completed.iter().any(|it| it.id == step.id && it.is_done));
                Ok(plan)
            }
        }
    }

    /// Discards results that may have become outdated while the operation was interrupted: servers
    /// may have run in that time, even if the StatefulSet looks unchanged. Also forgets failed
    /// reads, so that they are retried.
    fn discard_outdated_results(&mut self, snapshot: &Snapshot) {
        let are_volume_results_outdated = self
            .task
            .adopt_external_changes(snapshot, &self.started_steps);
        if let Some(progress) = self.task.bootstrap_progress_mut() {
            progress
                .recovery
                .members_outside_stateful_set
                .volumes_by_member
                .clear();
        }

        let memo = &mut self.memo;
        let set = snapshot.target_workload();
        let has_generation_changed = memo
            .volume_read_results
            .generation_when_read
            .is_some_and(|generation| generation != set.generation);
        let has_range_changed = !memo.expected_ordinal_ranges.contains(&set.ordinal_range());
        let is_recovery_before_bootstrap = self
            .task
            .bootstrap_progress()
            .is_some_and(BootstrapProgress::is_recovery_before_bootstrap);

        if is_recovery_before_bootstrap && (has_generation_changed || has_range_changed) {
            self.discard_election(snapshot.taken_at);
        } else if self.goal.kind().changes_member_count
            && (has_generation_changed || are_volume_results_outdated)
        {
            memo.volume_read_results = VolumeReadResults::default();
        } else if self.task.bootstrap_node().is_none() {
            memo.volume_read_results.discard_failures();
        }
    }

    /// Accepts the changes that other clients made while the operation was interrupted, and
    /// continues from them. The user then confirms a new plan.
    fn adopt_external_changes(&mut self, snapshot: &Snapshot) {
        let memo = &mut self.memo;
        let set = snapshot.target_workload();
        if let Some(current_settings) = manager::operator_settings(snapshot)
            .filter(|current_settings| !memo.expected_operator_settings.contains(current_settings))
        {
            memo.expected_operator_settings = vec![current_settings];
        }

        if !memo.expected_ordinal_ranges.contains(&set.ordinal_range())
            || memo.update_revision != set.update_revision
        {
            memo.update_revision.clone_from(&set.update_revision);
            if memo.held_rollout.is_some() {
                memo.held_rollout = snapshot.held_rollout(set);
            }
            memo.replicas_without_own_data.clear();
            memo.expected_ordinal_ranges = vec![set.ordinal_range()];
            self.task.forget_state_files();
            memo.is_stop_record_current = false;
            if self.goal.kind().changes_member_count {
                memo.volume_read_results = VolumeReadResults::default();
            }
        }
    }
}

/// The refusal to begin another operation while this one is unfinished.
#[must_use]
pub fn unfinished_operation_refusal(
    target: &Target,
    operation: &Operation,
    now: Timestamp,
) -> Refusal {
    let name = &target.name;
    let state = if operation.is_running(now) {
        "running"
    } else {
        "unfinished"
    };
    let summary = format!(
        "the {} of {name}, started {} ago, is {state}",
        operation.goal.command_name(),
        format_age(now, operation.started_at)
    );
    let heartbeat = operation.lock_holder.as_ref().map(|holder| {
        format!(
            "last heartbeat of {}: {} ago",
            holder.user_at_host,
            format_age(now, operation.lock_renewed_at)
        )
    });

    let refusal = Refusal::new(&rules::UNFINISHED, summary)
        .with_evidence(heartbeat)
        .suggest(Verb::ShowOperation, name);
    let refusal = refusal.suggest(Verb::Resume, name);
    let refusal = if operation.can_abort() {
        refusal.suggest(Verb::Abort, name)
    } else if operation.task.traits().has_undo {
        refusal.suggest_plugin_command(&format!("{} {name} --undo", operation.goal.command_name()))
    } else {
        refusal
    };
    // Half a restore would look healthy afterwards.
    if operation.goal.replaces_databases() {
        return refusal;
    }
    refusal.suggest(Verb::GiveUp, name)
}

/// The refusal while another client is carrying out the operation.
#[must_use]
pub fn lock_held_refusal(target: &Target, holder: Option<&LockHolder>) -> Refusal {
    let name = &target.name;
    let holder_name = holder.map_or("another client", |holder| holder.user_at_host.as_str());
    Refusal::new(
        &rules::RUN_BY_OTHER_CLIENT,
        format!("the operation on {name} is being carried out by {holder_name}"),
    )
    .suggest(Verb::ShowOperation, name)
    .suggest(Verb::StopOperation, name)
}
