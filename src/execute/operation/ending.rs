//! How an operation ends after a timeout or a refusal, with writes restored where possible.

use std::time::Instant;

use diagnose::manager::is_mariadb_object_unreadable;
use diagnose::operation::goal::Goal;
use diagnose::report::refusal::Refusal;
use model::cluster::snapshot::Snapshot;
use plan::engine::decision::Step;
use plan::lifecycle::events::{OperationEnd, StopPoint};
use plan::lifecycle::journal::{Operation, Outcome};

use super::steps::{
    MAX_STEP_ATTEMPTS, journal_error_to_operation_end, record_step_start, release_lock,
};
use super::{OperationRunner, take_cluster_snapshot};
use crate::executor::server::MAX_READ_ONLY_DELAY;
use crate::operation::journal::JournalHandle;

impl OperationRunner<'_> {
    pub(super) async fn end_with_timeout(
        &self,
        handle: &mut JournalHandle<'_>,
        why: &str,
    ) -> OperationEnd {
        match self.restore_writes(handle).await {
            Ok(None) => {
                release_lock(
                    handle,
                    OperationEnd::TimedOut {
                        waiting_for: why.to_owned(),
                    },
                )
                .await
            }
            Ok(Some(warning)) => {
                release_lock(
                    handle,
                    OperationEnd::TimedOut {
                        waiting_for: format!("{why}; {warning}"),
                    },
                )
                .await
            }
            Err(end) => end,
        }
    }

    /// Ends a wait after Ctrl-C or SIGTERM, in the same state as a timeout would.
    pub(super) async fn end_interrupted_wait(
        &self,
        handle: &mut JournalHandle<'_>,
        snapshot: &Snapshot,
    ) -> Result<OperationEnd, OperationEnd> {
        let operation = handle.journal.current_operation.as_ref();
        let stop_point = match operation.and_then(|operation| operation.started_steps.last()) {
            Some(step) => StopPoint::During(step.id.clone()),
            None => StopPoint::BeforeFirstStep,
        };
        self.revert_after_timeout(handle, snapshot).await?;
        self.restore_writes(handle).await?;
        Ok(release_lock(handle, OperationEnd::Stopped(stop_point)).await)
    }

    /// After a timeout, reverts a change that the controller has not acted on yet. Otherwise the
    /// controller might act on it after the command has ended (safety B7).
    pub(super) async fn revert_after_timeout(
        &self,
        handle: &mut JournalHandle<'_>,
        snapshot: &Snapshot,
    ) -> Result<(), OperationEnd> {
        let step = handle
            .journal
            .current_operation
            .as_ref()
            .and_then(|operation| operation.revert_after_timeout(snapshot));
        self.run_final_steps(handle, snapshot, step.as_slice())
            .await
    }

    /// If the command ends during an operation that interrupts writes, such as a switchover or a
    /// restore, lets clients write again where that is safe. Returns a warning if writes may still
    /// be blocked.
    pub(crate) async fn restore_writes(
        &self,
        handle: &mut JournalHandle<'_>,
    ) -> Result<Option<String>, OperationEnd> {
        let began = Instant::now();
        let mut attempts = 0;
        let mut warning = None;
        while let Some(operation) = handle
            .journal
            .current_operation
            .clone()
            .filter(Operation::interrupts_writes)
        {
            // The last change may have taken effect only now.
            let Ok(snapshot) = take_cluster_snapshot(
                operation.goal,
                self.api,
                self.target,
                self.observe_options,
                None,
            )
            .await
            else {
                break;
            };

            let steps = operation.steps_to_restore_writes(&snapshot);
            warning = operation.blocked_writes_warning(&snapshot);
            let may_still_become_read_only = operation.may_have_pending_read_only_change()
                && began.elapsed() < MAX_READ_ONLY_DELAY.min(self.pace.patience);
            if (steps.is_empty() && !may_still_become_read_only) || attempts == MAX_STEP_ATTEMPTS {
                break;
            }

            attempts += u32::from(!steps.is_empty());
            self.run_final_steps(handle, &snapshot, &steps).await?;
            tokio::time::sleep(self.pace.check).await;
        }

        Ok(warning)
    }

    /// Runs clean-up steps just before the command ends. A step that fails stays in the journal,
    /// for the client that resumes the operation.
    pub(super) async fn run_final_steps(
        &self,
        handle: &mut JournalHandle<'_>,
        snapshot: &Snapshot,
        steps: &[Step],
    ) -> Result<(), OperationEnd> {
        for step in steps {
            let at = snapshot.taken_at;
            handle
                .write(|journal| record_step_start(journal, step, at))
                .await
                .map_err(journal_error_to_operation_end)?;
            // If the process was suspended since the write, another client may have taken over
            // (safety E1).
            if handle.time_since_write() > self.pace.lease {
                return Ok(());
            }

            let executor = self.step_executor(handle);
            let _ = self
                .run_with_heartbeat(handle, Box::pin(executor.execute(&step.action, snapshot)))
                .await?;
        }
        Ok(())
    }

    /// Handles the refusal of an operation that has no work left. It restores the settings that the
    /// operation changed, and ends the operation only if an observation of the cluster confirms
    /// that.
    pub(super) async fn close_refused_operation(
        &self,
        handle: &mut JournalHandle<'_>,
        goal: Goal,
        mut snapshot: Snapshot,
        refusal: Refusal,
    ) -> Result<OperationEnd, OperationEnd> {
        let mut steps = handle
            .current_or_last_operation()
            .and_then(|operation| operation.cleanup_steps_after_refusal(&snapshot));
        for _ in 0..MAX_STEP_ATTEMPTS {
            // Each change is based on the object as it was read.
            let Some(step) = steps.as_ref().and_then(|steps| steps.first()) else {
                break;
            };
            self.run_final_steps(handle, &snapshot, std::slice::from_ref(step))
                .await?;

            let Ok(next_snapshot) =
                take_cluster_snapshot(goal, self.api, self.target, self.observe_options, None)
                    .await
            else {
                break;
            };
            if is_mariadb_object_unreadable(&next_snapshot) {
                break;
            }
            snapshot = next_snapshot;
            steps = handle
                .current_or_last_operation()
                .map(|operation| operation.steps_to_restore_settings(&snapshot));
        }

        if steps.is_none_or(|steps| !steps.is_empty()) {
            return Ok(release_lock(handle, OperationEnd::Refused(refusal)).await);
        }

        handle
            .end_operation(Outcome::Refused)
            .await
            .map_err(journal_error_to_operation_end)?;
        let restored_note =
            "the operation has ended, and has restored the settings that it changed";
        Ok(OperationEnd::Refused(
            refusal.with_evidence([restored_note.to_owned()]),
        ))
    }

    /// Ends the operation loop with a refusal. If there is nothing to resume or abort, the
    /// operation is also closed in the journal.
    pub(super) async fn end_with_refusal(
        &self,
        handle: &mut JournalHandle<'_>,
        operation: &Operation,
        refusal: Refusal,
    ) -> OperationEnd {
        if !operation.is_ended_by(&refusal) {
            return release_lock(handle, OperationEnd::Refused(refusal)).await;
        }

        match handle.end_operation(Outcome::Refused).await {
            Ok(()) => OperationEnd::Refused(refusal),
            Err(why) => journal_error_to_operation_end(why),
        }
    }
}
