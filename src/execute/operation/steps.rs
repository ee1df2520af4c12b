//! Runs one step: records its start in the journal by compare-and-swap, carries it out, and handles
//! its result.

use std::time::Instant;

use jiff::Timestamp;

use api::lookup::workloads::get_workload;
use api::sql::connection::ER_LOCK_WAIT_TIMEOUT;
use api::writes::ChangeFailure;
use api::writes::ownership::release_fields;
use model::cluster::snapshot::Snapshot;
use model::failure::{Failure, FailureKind};
use plan::engine::decision::action::{Action, RequiredSnapshots};
use plan::engine::decision::action_results::ActionResults;
use plan::engine::decision::{Plan, Step};
use plan::lifecycle::application::ApplicationVerdict;
use plan::lifecycle::events::{JournalWriteError, OperationEnd, OperationEvent, StopPoint};
use plan::lifecycle::journal::{Journal, Outcome};

use crate::executor::StepExecutor;
use crate::helper::HelperRunner;
use crate::operation::journal::JournalHandle;

use super::loop_state::OperationLoopState;
use super::{OperationRunner, is_alone};

/// The maximum number of attempts for a failing step of an operation. The cluster is observed again
/// before each attempt.
pub(super) const MAX_STEP_ATTEMPTS: u32 = 5;

/// Why a step of an operation did not complete.
pub(super) enum StepError {
    /// A change has failed; the step may be retried.
    ChangeFailed(ChangeFailure),
    /// The operation cannot continue, for example because another client has taken it over.
    OperationEnded(OperationEnd),
}

impl From<ChangeFailure> for StepError {
    fn from(failure: ChangeFailure) -> Self {
        Self::ChangeFailed(failure)
    }
}

impl From<OperationEnd> for StepError {
    fn from(end: OperationEnd) -> Self {
        Self::OperationEnded(end)
    }
}

impl OperationRunner<'_> {
    pub(super) async fn run_step(
        &self,
        handle: &mut JournalHandle<'_>,
        state: &mut OperationLoopState,
        snapshot: &Snapshot,
        plan: &Plan,
        step: &Step,
        report_progress: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<(), OperationEnd> {
        let uninterrupted_move = handle
            .journal
            .current_operation
            .as_ref()
            .and_then(|operation| {
                operation.primary_move_starting_write_outage(snapshot, plan, step)
            })
            .cloned();
        if !self
            .begin_steps(handle, state, snapshot, (plan, 1), report_progress)
            .await?
        {
            return Ok(());
        }

        let began_at = Instant::now();
        let outcome = match uninterrupted_move {
            Some(primary_move) if matches!(step.action, Action::MakeReadOnly { .. }) => {
                Box::pin(self.run_switchover_steps(
                    handle,
                    snapshot,
                    plan,
                    &primary_move,
                    report_progress,
                ))
                .await
            }
            Some(primary_move) => {
                Box::pin(self.run_failover_steps(
                    handle,
                    snapshot,
                    plan,
                    &primary_move,
                    report_progress,
                ))
                .await
            }
            None => {
                let executor = self.step_executor(handle);
                let interruptible_action = async {
                    tokio::select! {
                        outcome = executor.execute(&step.action, snapshot) => Some(outcome),
                        () = self.wait_for_interrupt(), if step.action.is_interruptible() => None,
                    }
                };
                match self
                    .run_with_heartbeat(handle, Box::pin(interruptible_action))
                    .await?
                {
                    Some(outcome) => outcome.map_err(StepError::ChangeFailed),
                    None if self.is_past_deadline() => {
                        return Err(self.end_with_timeout(handle, &step.description.full).await);
                    }
                    None => {
                        self.restore_writes(handle).await?;
                        return Err(release_lock(
                            handle,
                            OperationEnd::Stopped(StopPoint::During(step.id.clone())),
                        )
                        .await);
                    }
                }
            }
        };
        let outcome = match outcome {
            Ok(results) => Ok(results),
            Err(StepError::ChangeFailed(failure)) => Err(failure),
            Err(StepError::OperationEnded(end)) => return Err(end),
        };
        state.last_step_at = Instant::now();
        state.last_step_duration = began_at.elapsed();
        if let Err(ChangeFailure::Busy(why)) = &outcome {
            state.wait_reason.clone_from(why);
            Box::pin(state.progress.sample(self.api, snapshot)).await;
        } else {
            state.record_step_as_progress(&step.id);
        }

        let accepts_unread = handle
            .journal
            .current_operation
            .as_ref()
            .is_some_and(|operation| {
                operation.can_skip_unreadable_files(state.step_id_and_attempt_count.1)
            });
        let outcome = if accepts_unread {
            outcome
        } else {
            outcome.and_then(require_all_files_read)
        };

        match outcome {
            Ok(results) => {
                let restores_alone = snapshot.members.len() == 1
                    && matches!(step.action, Action::StagedRestoreStep { .. });
                let decides_next = (snapshot.is_scaled_to_zero() || restores_alone)
                    && step.action.properties().has_result_to_store;
                state.skips_pause =
                    decides_next || (is_alone(snapshot) && state.has_run_once(&step.id));
                self.record_step_result(handle, snapshot, step, &results)
                    .await
            }
            Err(error) => {
                self.handle_step_error(handle, state, step, error, report_progress)
                    .await
            }
        }
    }

    /// Completes after Ctrl-C, or at the deadline of the command.
    pub(super) async fn wait_for_interrupt(&self) {
        while self.interrupt_count.get() == 0 && !self.is_past_deadline() {
            tokio::time::sleep(self.pace.check).await;
        }
    }

    /// Records in the journal that the first `count` steps of the plan begin. Returns `false` if
    /// they must not be carried out now.
    pub(super) async fn begin_steps(
        &self,
        handle: &mut JournalHandle<'_>,
        state: &mut OperationLoopState,
        snapshot: &Snapshot,
        (plan, count): (&Plan, usize),
        report_progress: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<bool, OperationEnd> {
        let steps = &plan.steps[..count];
        if state.record_attempt(&steps[0].id) {
            self.report_step_starts(handle, steps, plan.steps.len(), report_progress);
        }

        for step in steps {
            let operation = handle.journal.current_operation.iter();
            let mut started_steps = operation.flat_map(|operation| &operation.started_steps);
            state.record_possible_run(&step.id, started_steps.any(|it| it.id == step.id));
        }

        let at = snapshot.taken_at;
        handle
            .write(|journal| {
                steps
                    .iter()
                    .for_each(|step| record_step_start(journal, step, at));
            })
            .await
            .map_err(journal_error_to_operation_end)?;

        state.has_waited_for_joiner &= steps
            .iter()
            .all(|step| step.action.properties().required_snapshots == RequiredSnapshots::One);
        state.reset_conclusion();
        state.wait_reason.clear();

        // If the process was suspended since the write, another client may have taken over (safety
        // E1).
        Ok(handle
            .journal
            .current_operation
            .as_ref()
            .is_some_and(|operation| {
                handle.time_since_write() <= operation.lease_duration(self.pace.lease)
                    && !self.sleep_detector.has_slept()
            }))
    }

    /// Reports that `steps` begin. They are the first of the `remaining_count` steps of the plan.
    pub(super) fn report_step_starts(
        &self,
        handle: &JournalHandle<'_>,
        steps: &[Step],
        remaining_count: usize,
        report_progress: &mut dyn FnMut(&OperationEvent<'_>),
    ) {
        let operation = handle.journal.current_operation.as_ref();
        let confirmed = operation.map_or(&[][..], |operation| &operation.confirmed_plan.steps);

        let mut counter = self.step_counter.get();
        for (index, step) in steps.iter().enumerate() {
            let place = counter.count(confirmed, step, remaining_count.saturating_sub(index + 1));
            report_progress(&OperationEvent::StepStarted { place, step });
        }
        self.step_counter.set(counter);
    }

    pub(super) fn step_executor(&self, handle: &JournalHandle<'_>) -> StepExecutor<'_> {
        let original_spec_form = handle
            .journal
            .current_operation
            .as_ref()
            .map(|operation| operation.memo.original_spec_details.clone())
            .unwrap_or_default();
        let bootstraps = handle
            .journal
            .current_operation
            .as_ref()
            .is_some_and(|operation| operation.goal.bootstraps_cluster());

        StepExecutor {
            api: self.api,
            clock: self.observe_options.clock,
            poll_interval: self.pace.check,
            workload_json: self.workload_json,
            original_spec: original_spec_form,
            can_skip_helper_removal_wait: bootstraps,
            saved_tables: &self.saved_tables,
            operation_details: handle
                .current_or_last_operation()
                .map(|operation| operation.task.clone()),
        }
    }

    /// Runs `work` and renews the heartbeat meanwhile. The work is cancelled if another client has
    /// taken over (safety E1).
    pub(super) async fn run_with_heartbeat<T>(
        &self,
        handle: &mut JournalHandle<'_>,
        work: impl Future<Output = T>,
    ) -> Result<T, OperationEnd> {
        tokio::pin!(work);
        loop {
            tokio::select! {
                // A process that was suspended checks first whether it still holds the operation.
                biased;
                () = tokio::time::sleep(self.pace.beat) => handle.write(|_| {}).await.map_err(journal_error_to_operation_end)?,
                output = &mut work => return Ok(output),
            }
        }
    }

    /// Records the results of a step that was carried out.
    pub(super) async fn record_step_result(
        &self,
        handle: &mut JournalHandle<'_>,
        snapshot: &Snapshot,
        step: &Step,
        results: &ActionResults,
    ) -> Result<(), OperationEnd> {
        let user_at_host = handle.holder().user_at_host.clone();
        if !step.action.properties().has_result_to_store {
            // The result is saved with the next write to the journal.
            handle
                .journal
                .record_result(&user_at_host, step, results, snapshot);
            return Ok(());
        }

        handle
            .write(|journal| journal.record_result(&user_at_host, step, results, snapshot))
            .await
            .map_err(journal_error_to_operation_end)?;

        if let Some(summary) = handle
            .current_or_last_operation()
            .and_then(|it| it.task.pause_after(&step.action))
        {
            return Err(release_lock(handle, OperationEnd::Paused(summary)).await);
        }
        match step.action {
            Action::PauseForDataCheck { ordinal } => {
                let container = snapshot.layout_of(ordinal).server_container.clone();
                Err(release_lock(
                    handle,
                    OperationEnd::PausedForDataCheck {
                        bootstrap_node: ordinal,
                        container,
                    },
                )
                .await)
            }
            _ => Ok(()),
        }
    }

    /// Handles a step whose change failed, or whose response was lost. Either the step is retried
    /// after the next observation of the cluster, or the operation loop ends.
    pub(super) async fn handle_step_error(
        &self,
        handle: &mut JournalHandle<'_>,
        state: &mut OperationLoopState,
        step: &Step,
        error: ChangeFailure,
        report_progress: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<(), OperationEnd> {
        let why = error.to_string();
        let has_never_run =
            matches!(error, ChangeFailure::NotRun(_)) && state.record_not_run(&step.id);
        // After any error, a read can safely be repeated, and so can a write of the same value.
        let should_retry = match &error {
            ChangeFailure::Forbidden(_) => false,
            // Every attempt makes clients wait for the locked table, too.
            ChangeFailure::SqlError {
                code: ER_LOCK_WAIT_TIMEOUT,
                ..
            } if step.action.waits_for_locks() => false,
            ChangeFailure::Rejected(_)
            | ChangeFailure::SqlError { .. }
            | ChangeFailure::NotRun(_) => step.action.properties().is_safe_to_retry,
            ChangeFailure::NotFound
            | ChangeFailure::Conflict
            | ChangeFailure::AlreadyExists
            | ChangeFailure::OutcomeUnknown(_)
            | ChangeFailure::Busy(_) => true,
        };

        // A PodDisruptionBudget that allows no eviction now may allow it later: only time counts.
        if matches!(error, ChangeFailure::Busy(_))
            && !self.is_past_deadline()
            && !self.has_stalled(state)
        {
            state.step_id_and_attempt_count.1 = 0;
        }
        // A stall would only repeat itself. An election counts attempts before it skips a member.
        let operation = handle.journal.current_operation.as_ref();
        let has_failed_slowly = matches!(error, ChangeFailure::Rejected(_))
            && state.last_step_duration >= self.stall_timeout
            && operation.is_some_and(|it| !it.goal.kind().elects_bootstrap_node);
        // Connections and helper pods end during a sleep. Deciding again is what a resume would do.
        if (self.sleep_detector.has_slept() || (should_retry && !has_failed_slowly))
            && state.step_id_and_attempt_count.1 < MAX_STEP_ATTEMPTS
        {
            report_progress(&OperationEvent::Retrying { why: &why });
            return Ok(());
        }

        let warning = self
            .restore_writes(handle)
            .await?
            .map_or_else(String::new, |warning| format!("; {warning}"));
        let kind = if matches!(error, ChangeFailure::Forbidden(_)) {
            FailureKind::Forbidden
        } else {
            FailureKind::Other
        };
        let failure = Failure::new(
            kind,
            format!(
                "the step \"{}\" failed: {why}{warning}",
                step.description.full
            ),
        );

        // If nothing was changed, there is nothing to complete, and other operations do not have to
        // wait.
        let started_steps = handle
            .journal
            .current_operation
            .iter()
            .flat_map(|operation| &operation.started_steps);
        if !started_steps.clone().all(|started| {
            !started.action.properties().counts_as_cluster_change
                || (has_never_run && started.id == step.id)
        }) {
            return Err(release_lock(handle, OperationEnd::Failed(failure)).await);
        }
        handle
            .end_operation(Outcome::Refused)
            .await
            .map_err(journal_error_to_operation_end)?;
        Err(OperationEnd::Failed(failure))
    }

    /// Finishes an operation whose goal is reached, or whose abort is complete.
    pub(super) async fn finish_operation(
        &self,
        handle: &mut JournalHandle<'_>,
        was_aborted: bool,
        mut snapshot: Snapshot,
        application: ApplicationVerdict,
    ) -> OperationEnd {
        let mut remarks = Vec::new();
        match (application, &mut handle.journal.current_operation) {
            (ApplicationVerdict::Fails(fault), Some(operation)) => {
                operation.memo.application_fault = Some(fault);
            }
            (ApplicationVerdict::Unknown(remark), _) => remarks.push(remark),
            _ => {}
        }
        if handle
            .journal
            .current_operation
            .as_ref()
            .is_some_and(|operation| operation.goal.bootstraps_cluster())
        {
            let helpers = HelperRunner::new(
                self.api,
                &self.target.namespace,
                self.observe_options.clock,
                self.pace.check,
            );
            helpers.wait_until_helper_pods_gone(&self.target.name).await;
        }

        let executor = self.step_executor(handle);
        Box::pin(executor.remove_start_marks(&snapshot, |_| true)).await;

        let failure = handle
            .current_or_last_operation()
            .and_then(|operation| operation.task.failure_message());
        if let Some(message) = failure.filter(|_| !was_aborted) {
            return match handle.end_operation(Outcome::Refused).await {
                Ok(()) => OperationEnd::Failed(
                    Failure::other(message)
                        .with_hint("correct the cause and run the command again, or restore other parts with -D or --table"),
                ),
                Err(why) => journal_error_to_operation_end(why),
            };
        }

        // A command may have been killed between a change and the release of its fields.
        if (handle.current_or_last_operation())
            .is_some_and(|ended| ended.memo.helm_release.is_some())
            && let Ok(set) = get_workload(self.api, &self.target.namespace, &self.target.name).await
        {
            Box::pin(release_fields(
                self.api,
                set.kind.into(),
                &set.namespace,
                &set.object_name,
                None,
            ))
            .await;
        }

        let outcome = if was_aborted {
            Outcome::Aborted
        } else if handle
            .current_or_last_operation()
            .is_some_and(|it| it.task.has_missed_goal(&snapshot))
        {
            Outcome::Refused
        } else {
            Outcome::Done
        };
        let current = handle.journal.current_operation.iter();
        remarks.extend(current.flat_map(|operation| operation.final_remarks(&snapshot)));
        let (who, now) = (handle.holder().user_at_host.clone(), handle.now());
        let ending = handle.write(|journal| {
            journal.record_completion(&snapshot);
            journal.end_operation(outcome, &who, now);
        });
        let ended = ending.await;
        snapshot.objects.removed_replicas = Vec::from_iter(handle.journal.removed_replicas.clone());
        match ended {
            Ok(()) => OperationEnd::Done {
                snapshot: Box::new(snapshot),
                remarks,
            },
            Err(why) => journal_error_to_operation_end(why),
        }
    }
}

/// Returns `results` unchanged, or an error if the state files of any member could not be read.
fn require_all_files_read(results: ActionResults) -> Result<ActionResults, ChangeFailure> {
    match results.unreadable_datadir_pods_and_reasons.iter().next() {
        None => Ok(results),
        Some((_, (pod, why))) => Err(ChangeFailure::Rejected(format!(
            "the files of {pod} could not be read: {why}"
        ))),
    }
}

pub(super) fn record_step_start(journal: &mut Journal, step: &Step, at: Timestamp) {
    if let Some(operation) = &mut journal.current_operation {
        operation.begin_step(step, at);
    }
    if let Action::PromoteReplica { ordinal, .. } = step.action {
        journal.last_promotion_target = Some(ordinal);
        journal.last_promotion_at = Some(at);
    }
}

/// Releases the operation, so that any client can resume it at once.
pub(super) async fn release_lock(
    handle: &mut JournalHandle<'_>,
    end: OperationEnd,
) -> OperationEnd {
    let write = handle.write(|journal| {
        if let Some(operation) = &mut journal.current_operation {
            operation.lock_holder = None;
            operation.is_stop_requested = false;
        }
    });

    match write.await {
        Ok(()) => end,
        Err(JournalWriteError::TakenOver(_)) => OperationEnd::TakenOverByOtherClient,
        // The original reason is more informative. A client that resumes the operation has to wait
        // until the heartbeat has expired.
        Err(JournalWriteError::Failed(_)) => end,
    }
}

pub(super) fn journal_error_to_operation_end(why: JournalWriteError) -> OperationEnd {
    match why {
        JournalWriteError::TakenOver(_) => OperationEnd::TakenOverByOtherClient,
        JournalWriteError::Failed(failure) => OperationEnd::Failed(failure),
    }
}
