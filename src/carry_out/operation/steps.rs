//! One step: begun by compare-and-swap, carried out, and its result.

use std::time::Instant;

use jiff::Timestamp;

use crate::api::sql::connection::LOCKED;
use crate::api::writes::Denied;
use crate::carry_out::act::Hands;
use crate::carry_out::helper::Helpers;
use crate::carry_out::journal::{Held, Unwritten};
use crate::decide::operation::action::{Action, Checks};
use crate::decide::operation::journal::{Journal, Outcome};
use crate::decide::operation::learned::Learned;
use crate::decide::operation::plan::{Plan, Step};
use crate::failure::{Failure, Kind};
use crate::model::fact::Why;
use crate::model::snapshot::Snapshot;

use super::progress::StepProgress;
use super::{OperationEnd, OperationEvent, Run};

/// The maximum number of attempts for a step that fails. The cluster is checked before each of them.
pub(super) const ATTEMPTS: u32 = 5;

impl Run<'_> {
    pub(super) async fn step(
        &self,
        held: &mut Held<'_>,
        progress: &mut StepProgress,
        seen: &Snapshot,
        plan: &Plan,
        step: &Step,
        tell: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<(), OperationEnd> {
        let at_once = held
            .journal
            .current
            .as_ref()
            .and_then(|operation| operation.moved_at_once(seen, plan, step))
            .cloned();
        if !self.open(held, progress, seen, (plan, 1), tell).await? {
            return Ok(());
        }
        let acted = match at_once {
            Some(primary_move) if matches!(step.act, Action::MakeReadOnly { .. }) => {
                Box::pin(self.switch(held, seen, plan, &primary_move, tell)).await?
            }
            Some(primary_move) => {
                Box::pin(self.replace(held, seen, plan, &primary_move, tell)).await?
            }
            None => {
                let hands = self.hands(held);
                let acting = async {
                    tokio::select! {
                        acted = hands.act(&step.act, seen, false) => Some(acted),
                        () = self.interrupted(), if step.act.is_interruptible() => None,
                    }
                };
                match self.beating(held, Box::pin(acting)).await? {
                    Some(acted) => acted,
                    None if self.is_late() => return Err(self.timed_out(held, &step.say).await),
                    None => return Err(leave(held, OperationEnd::Stopped { after: None }).await),
                }
            }
        };
        progress.since = Instant::now();
        let accepts_unread = held
            .journal
            .current
            .as_ref()
            .is_some_and(|operation| operation.accepts_unread(progress.attempts.1));
        let acted = if accepts_unread {
            acted
        } else {
            acted.and_then(all_read)
        };
        match acted {
            Ok(learned) => self.acted(held, seen, step, &learned).await,
            Err(denied) => self.denied(held, progress, step, denied, tell).await,
        }
    }

    /// Ends after Ctrl-C, or at the time limit of the command.
    async fn interrupted(&self) {
        while self.interrupts.get() == 0 && !self.is_late() {
            tokio::time::sleep(self.pace.check).await;
        }
    }

    /// Writes to the journal that the first `count` steps of the plan begin. `false`: they must not be carried out now.
    pub(super) async fn open(
        &self,
        held: &mut Held<'_>,
        progress: &mut StepProgress,
        seen: &Snapshot,
        (plan, count): (&Plan, usize),
        tell: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<bool, OperationEnd> {
        let steps = &plan.steps[..count];
        if progress.tries(&steps[0].id) {
            let total = held
                .journal
                .current
                .as_ref()
                .map_or(0, |operation| operation.plan.steps.len())
                .max(plan.steps.len());
            // A correction is planned alone, but keeps the number that it had when it was confirmed.
            let mut confirmed = held.journal.current.iter().flat_map(|it| &it.plan.steps);
            let first = confirmed
                .position(|step| step.unasked && step.id == steps[0].id && plan.steps.len() == 1)
                .map_or(total + 1 - plan.steps.len(), |index| index + 1);
            for (number, step) in (first..).zip(steps) {
                tell(&OperationEvent::Begins {
                    number,
                    total,
                    step,
                });
            }
        }
        let at = seen.taken;
        held.write(|journal| steps.iter().for_each(|step| begin(journal, step, at)))
            .await
            .map_err(unwritten)?;
        progress.joined &= steps
            .iter()
            .all(|step| step.act.nature().checks == Checks::One);
        progress.disagrees();
        progress.waiting_for.clear();
        // If the process was suspended since the write, another client may have taken over (safety E1).
        Ok(held
            .journal
            .current
            .as_ref()
            .is_some_and(|operation| held.age() <= operation.lease(self.pace.silence)))
    }

    pub(super) fn hands(&self, held: &Held<'_>) -> Hands<'_> {
        let written = held
            .journal
            .current
            .as_ref()
            .map(|operation| operation.memo.written.clone())
            .unwrap_or_default();
        let overlap = held
            .journal
            .current
            .as_ref()
            .is_some_and(|operation| operation.goal.bootstraps());
        Hands {
            api: self.api,
            clock: self.depth.clock,
            check: self.pace.check,
            set: self.set,
            written,
            overlap,
            task: held.operation().map(|operation| operation.task.clone()),
        }
    }

    /// Runs `work` and renews the heartbeat meanwhile. The work ends if another client has taken over (safety E1).
    pub(super) async fn beating<T>(
        &self,
        held: &mut Held<'_>,
        work: impl Future<Output = T>,
    ) -> Result<T, OperationEnd> {
        tokio::pin!(work);
        loop {
            tokio::select! {
                // A process that was suspended checks first whether it still holds the operation.
                biased;
                () = tokio::time::sleep(self.pace.beat) => held.write(|_| {}).await.map_err(unwritten)?,
                done = &mut work => return Ok(done),
            }
        }
    }

    /// After a step was carried out: keeps its results.
    pub(super) async fn acted(
        &self,
        held: &mut Held<'_>,
        seen: &Snapshot,
        step: &Step,
        learned: &Learned,
    ) -> Result<(), OperationEnd> {
        let who = held.holder().who.clone();
        if !step.act.nature().kept {
            // Written with the next change.
            held.journal.learn(&who, step, learned, seen);
            return Ok(());
        }
        held.write(|journal| journal.learn(&who, step, learned, seen))
            .await
            .map_err(unwritten)?;
        match step.act {
            Action::Hold { ordinal } => {
                let container = seen.objects.stateful_set.layout.container.clone();
                Err(leave(
                    held,
                    OperationEnd::OnHold {
                        bootstrap_node: ordinal,
                        container,
                    },
                )
                .await)
            }
            _ => Ok(()),
        }
    }

    /// After a write has failed, or its response was lost: the cluster is checked before it is repeated.
    pub(super) async fn denied(
        &self,
        held: &mut Held<'_>,
        progress: &mut StepProgress,
        step: &Step,
        denied: Denied,
        tell: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<(), OperationEnd> {
        let why = Why::from(denied.clone()).to_string();
        // Whatever the error was, reading can be repeated without harm, and so can writing the same value.
        let again = match &denied {
            Denied::Forbidden(_) => false,
            // During each attempt, clients wait with it for the locked table.
            Denied::Refused(words) if step.act.waits_for_locks() && words.starts_with(LOCKED) => {
                false
            }
            Denied::Refused(_) | Denied::Undone(_) => step.act.nature().repeatable,
            Denied::Gone | Denied::Changed | Denied::Exists | Denied::Lost(_) | Denied::Busy(_) => {
                true
            }
        };
        // A PodDisruptionBudget that allows no eviction now may allow it later: only the time limit of the whole command counts.
        if matches!(denied, Denied::Busy(_)) && !self.is_late() {
            progress.attempts.1 = 0;
        }
        if again && progress.attempts.1 < ATTEMPTS {
            tell(&OperationEvent::Again { why: &why });
            return Ok(());
        }
        let closed = self
            .give_back(held)
            .await?
            .map_or_else(String::new, |closed| format!("; {closed}"));
        let undone = matches!(denied, Denied::Undone(_));
        let kind = if matches!(denied, Denied::Forbidden(_)) {
            Kind::Forbidden
        } else {
            Kind::Other
        };
        let failure = Failure::new(
            kind,
            format!("the step \"{}\" failed: {why}{closed}", step.say),
        );
        // If nothing was changed, there is nothing to complete, and other operations do not have to wait.
        let begun = held
            .journal
            .current
            .iter()
            .flat_map(|operation| &operation.begun);
        if !begun
            .clone()
            .all(|begun| !begun.act.nature().changes || (undone && begun.id == step.id))
        {
            return Err(leave(held, OperationEnd::Failed(failure)).await);
        }
        held.end(Outcome::Refused).await.map_err(unwritten)?;
        Err(OperationEnd::Failed(failure))
    }

    pub(super) async fn done(
        &self,
        held: &mut Held<'_>,
        aborted: bool,
        seen: Snapshot,
    ) -> OperationEnd {
        if held
            .journal
            .current
            .as_ref()
            .is_some_and(|operation| operation.goal.bootstraps())
        {
            let helpers = Helpers::new(
                self.api,
                &self.target.namespace,
                self.depth.clock,
                self.pace.check,
            );
            helpers.outlive(&self.target.name).await;
        }
        let failure = held
            .operation()
            .and_then(|operation| operation.task.failure());
        if let Some(message) = failure.filter(|_| !aborted) {
            return match held.end(Outcome::Refused).await {
                Ok(()) => OperationEnd::Failed(Failure::new(Kind::Other, message).hint(
                    "correct the cause and run the command again, or restore other parts with -D or --table",
                )),
                Err(why) => unwritten(why),
            };
        }
        let outcome = if aborted {
            Outcome::Aborted
        } else {
            Outcome::Done
        };
        let remarks = held
            .journal
            .current
            .as_ref()
            .map_or_else(Vec::new, |operation| operation.remarks(&seen));
        match held.end(outcome).await {
            Ok(()) => OperationEnd::Done {
                seen: Box::new(seen),
                remarks,
            },
            Err(why) => unwritten(why),
        }
    }
}

/// The results, if every file could be read.
fn all_read(learned: Learned) -> Result<Learned, Denied> {
    match learned.unread.iter().next() {
        None => Ok(learned),
        Some((_, (pod, why))) => Err(Denied::Refused(format!(
            "the files of {pod} could not be read: {why}"
        ))),
    }
}

pub(super) fn begin(journal: &mut Journal, step: &Step, at: Timestamp) {
    if let Some(operation) = &mut journal.current {
        operation.begin(step, at);
    }
    if let Action::Promote { ordinal, .. } = step.act {
        journal.primary = Some(ordinal);
    }
}

/// Releases the operation, so that any client can resume it at once.
pub(super) async fn leave(held: &mut Held<'_>, end: OperationEnd) -> OperationEnd {
    let left = held.write(|journal| {
        if let Some(operation) = &mut journal.current {
            operation.holder = None;
            operation.stop_asked = false;
        }
    });
    match left.await {
        Ok(()) => end,
        Err(Unwritten::TakenOver(_)) => OperationEnd::TakenOver,
        // The original reason says more. A client that resumes the operation has to wait until the heartbeat has expired.
        Err(Unwritten::Failed(_)) => end,
    }
}

pub(super) fn unwritten(why: Unwritten) -> OperationEnd {
    match why {
        Unwritten::TakenOver(_) => OperationEnd::TakenOver,
        Unwritten::Failed(failure) => OperationEnd::Failed(failure),
    }
}
