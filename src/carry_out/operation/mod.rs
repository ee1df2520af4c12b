//! The loop of every operation: check, decide, begin (compare-and-swap), act, check.

mod progress;
mod several;
mod steps;
mod switch;

use std::cell::Cell;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::api::Api;
use crate::decide::operation::action::Checks;
use crate::decide::operation::bootstrap::bootstrap_name;
use crate::decide::operation::goal::Goal;
use crate::decide::operation::journal::{Operation, Outcome};
use crate::decide::operation::manager::steering;
use crate::decide::operation::plan::{Decision, Plan, Refusal, Step};
use crate::decide::operation::primary_move::needs_logs;
use crate::decide::operation::task::Task;
use crate::failure::{Failure, Kind};
use crate::model::fact::Why;
use crate::model::galera::Groups;
use crate::model::names::{Ordinal, Target};
use crate::model::snapshot::Snapshot;
use crate::observe::{self, Depth};
use crate::process::Pace;

use super::journal::Held;
use super::server::READ_ONLY_DELAY;
use progress::{Conclusion, StepProgress};
use steps::{ATTEMPTS, begin, leave, unwritten};

/// Progress of an operation.
pub enum OperationEvent<'a> {
    /// A step begins; with its number and how many there are in all.
    Begins {
        number: usize,
        total: usize,
        step: &'a Step,
    },
    Waits {
        why: &'a str,
    },
    /// A write has failed and is tried again: the reason.
    Again {
        why: &'a str,
    },
    /// A request to stop was received: it takes effect after this step.
    WillStop,
}

/// How it ended.
pub enum OperationEnd {
    Done {
        seen: Box<Snapshot>,
        /// Additional messages for the user.
        remarks: Vec<String>,
    },
    /// Between two steps, on request.
    Stopped {
        after: Option<String>,
    },
    /// One member is bootstrapped, and no Service sends clients to it until the user has checked it and resumes the operation.
    OnHold {
        bootstrap_node: Ordinal,
        /// The container of its server.
        container: String,
    },
    Refused(Refusal),
    /// The remaining steps are not the ones that were confirmed.
    Changed(Plan),
    TimedOut {
        waiting_for: String,
    },
    TakenOver,
    Failed(Failure),
}

pub struct Run<'a> {
    pub api: &'a Api,
    pub target: &'a Target,
    pub depth: Depth,
    pub pace: Pace,
    pub set: &'a Value,
    /// How often Ctrl-C or SIGTERM was received.
    pub interrupts: &'a Cell<u32>,
    /// Of the whole command; `None`: none.
    pub deadline: Option<Instant>,
}

/// One check of the cluster. The bootstrap pod counts as the pod of its ordinal.
///
/// # Errors
/// The StatefulSet, its pods or the bootstrap pod could not be read.
pub async fn check(
    api: &Api,
    target: &Target,
    depth: Depth,
    bootstrap_node: Option<Ordinal>,
) -> Result<Snapshot, Failure> {
    let mut seen = observe::cluster(api, target, depth).await?;
    observe::nodes_of_claims(api, &mut seen, depth).await;
    if needs_logs(&seen) {
        Box::pin(observe::binary_logs(api, &mut seen, depth)).await;
    }
    if let Some(ordinal) = bootstrap_node {
        observe::bootstrap_node(
            api,
            &mut seen,
            ordinal,
            &bootstrap_name(&target.name, ordinal),
            depth,
        )
        .await?;
    }
    Ok(seen)
}

/// The same, with what only operations with this goal require.
///
/// # Errors
/// As [`check`].
pub async fn check_for(
    goal: Goal,
    api: &Api,
    target: &Target,
    depth: Depth,
    bootstrap_node: Option<Ordinal>,
) -> Result<Snapshot, Failure> {
    let mut seen = Box::pin(check(api, target, depth, bootstrap_node)).await?;
    match goal {
        Goal::Prune => Box::pin(observe::storage::for_deletion(api, &mut seen, depth)).await,
        Goal::Expand => Box::pin(observe::storage::for_expansion(api, &mut seen)).await?,
        Goal::Start | Goal::Recover | Goal::Bootstrap
            if Groups::of(&seen).primaries().next().is_none() =>
        {
            *seen.outside = Box::pin(observe::outside_members(api, target, depth)).await?;
        }
        _ => {}
    }
    Ok(seen)
}

impl Run<'_> {
    /// Carries out the operation in `held`, as far as possible.
    pub async fn carry_out(
        &self,
        held: &mut Held<'_>,
        tell: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> OperationEnd {
        let mut progress = StepProgress::new();
        loop {
            match Box::pin(self.once(held, &mut progress, tell)).await {
                Ok(()) => {}
                Err(end) => return end,
            }
            tokio::time::sleep(self.pace.check).await;
        }
    }

    /// One round.
    async fn once(
        &self,
        held: &mut Held<'_>,
        progress: &mut StepProgress,
        tell: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<(), OperationEnd> {
        if held.age() >= self.pace.beat {
            held.write(|_| {}).await.map_err(unwritten)?;
        }
        let Some(operation) = held.journal.current.clone() else {
            return Err(OperationEnd::TakenOver);
        };
        let seen = self.check(held, &operation, progress).await?;
        let Some(seen) = seen else { return Ok(()) };
        let operation = Box::pin(self.notice(held, operation, &seen)).await?;
        let stop = self.interrupts.get() > 0 || operation.stop_asked;
        if stop && operation.goal.yields() {
            let after = operation.begun.last().map(|begun| begun.id.clone());
            return Err(leave(held, OperationEnd::Stopped { after }).await);
        }
        if stop && !progress.told {
            progress.told = true;
            tell(&OperationEvent::WillStop);
        }
        let apart = self.apart(operation.checks_of_cluster(&seen, progress.joined));
        match operation.next(&seen) {
            Err(why) => self.unknown(held, progress, &seen, &why, tell).await,
            Ok(Decision::Wait { why, limit }) => {
                progress.blind = None;
                self.wait(
                    held,
                    progress,
                    &seen,
                    &why,
                    progress.since.elapsed() >= limit,
                    tell,
                )
                .await
            }
            Ok(Decision::Done) if progress.agrees(Conclusion::Done, apart) => {
                Err(self.done(held, operation.aborting, seen).await)
            }
            Ok(Decision::Refuse(refusal)) if operation.closing_steps(&seen).is_some() => {
                // A cluster that has just formed again passes through states that do not last.
                if progress.agrees(Conclusion::Refuse(refusal.rule), self.pace.settle) {
                    return Err(Box::pin(self.close(held, seen, refusal)).await?);
                }
                Ok(())
            }
            Ok(Decision::Refuse(refusal))
                if progress.agrees(Conclusion::Refuse(refusal.rule), Duration::ZERO) =>
            {
                let refusal = refusal.because(self.give_back(held).await?);
                Err(self.refused(held, &operation, refusal).await)
            }
            Ok(Decision::Done | Decision::Refuse(_)) => Ok(()),
            Ok(Decision::Go(plan)) => {
                Box::pin(self.go(held, progress, &operation, &seen, &plan, tell)).await
            }
        }
    }

    /// The first step of the plan, if it may be taken now.
    async fn go(
        &self,
        held: &mut Held<'_>,
        progress: &mut StepProgress,
        operation: &Operation,
        seen: &Snapshot,
        plan: &Plan,
        tell: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<(), OperationEnd> {
        let Some(step) = plan.steps.first() else {
            return Ok(());
        };
        if !operation.aborting && !plan.is_within(&operation.plan) {
            if progress.agrees(Conclusion::Changed(step.id.clone()), Duration::ZERO) {
                self.give_back(held).await?;
                return Err(leave(held, OperationEnd::Changed(plan.clone())).await);
            }
            return Ok(());
        }
        let last = operation.begun.last().map(|begun| begun.id.clone());
        let stop = self.interrupts.get() > 0 || operation.stop_asked;
        let at_once = step.emergency || step.act.nature().awaited;
        if stop && !at_once && last.as_ref() != Some(&step.id) {
            self.give_back(held).await?;
            return Err(leave(held, OperationEnd::Stopped { after: last }).await);
        }
        if self.is_late() && !at_once {
            let why = format!("the step \"{}\" was not started", step.say);
            return Err(self.timed_out(held, &why).await);
        }
        let checks = operation.checks_before(step, seen, progress.joined);
        if checks != Checks::One
            && !progress.agrees(Conclusion::Step(step.id.clone()), self.apart(checks))
        {
            progress.first.get_or_insert_with(|| Box::new(seen.clone()));
            return Ok(());
        }
        if let Some(Err(why)) = progress
            .first
            .as_ref()
            .map(|first| operation.confirmed(first, seen))
        {
            let too_long = operation
                .confirmation_limit()
                .is_some_and(|limit| progress.since.elapsed() >= limit);
            return self.wait(held, progress, seen, &why, too_long, tell).await;
        }
        match plan
            .steps
            .iter()
            .take_while(|step| step.act.is_independent())
            .count()
        {
            0 | 1 => Box::pin(self.step(held, progress, seen, plan, step, tell)).await,
            several => Box::pin(self.several(held, progress, seen, plan, several, tell)).await,
        }
    }

    /// Writes to the journal at once what no later check will show.
    async fn notice(
        &self,
        held: &mut Held<'_>,
        mut operation: Operation,
        seen: &Snapshot,
    ) -> Result<Operation, OperationEnd> {
        if !operation.notice(seen) {
            return Ok(operation);
        }
        let kept = held.write(|journal| {
            if let Some(current) = &mut journal.current {
                current
                    .memo
                    .departures
                    .clone_from(&operation.memo.departures);
                current.task.clone_from(&operation.task);
            }
        });
        kept.await.map_err(unwritten)?;
        held.journal.current.clone().ok_or(OperationEnd::TakenOver)
    }

    /// `None`: the API server does not respond now.
    async fn check(
        &self,
        held: &mut Held<'_>,
        operation: &Operation,
        progress: &mut StepProgress,
    ) -> Result<Option<Snapshot>, OperationEnd> {
        // While no client can write, a server that hangs must not cost the whole time limit: those that are needed have just responded.
        let urgent = if let Task::Switchover(own) = &operation.task {
            own.failed.as_ref().filter(|_| own.is_urgent())
        } else {
            None
        };
        let pod_timeout = if urgent.is_some() {
            self.depth.pod_timeout / 3
        } else {
            self.depth.pod_timeout
        };
        let depth = Depth {
            pod_timeout,
            ..self.depth
        };
        match check_for(
            operation.goal,
            self.api,
            self.target,
            depth,
            operation.memo.bootstrap_node.map(|node| node.ordinal),
        )
        .await
        {
            Ok(mut seen) => {
                if let Some(node) = urgent.and_then(|failed| failed.node.as_ref()) {
                    observe::add_node(self.api, &mut seen, node, self.depth.pod_timeout).await;
                }
                Ok(Some(seen))
            }
            Err(failure) if failure.kind == Kind::Unreachable => {
                progress.waiting_for.clone_from(&failure.message);
                progress.joined = false;
                let blind = *progress.blind.get_or_insert_with(Instant::now);
                // The journal cannot be written now, either: a client that resumes the operation finds a heartbeat that does not change.
                if blind.elapsed() > self.pace.patience || self.is_late() {
                    Err(OperationEnd::Failed(failure))
                } else {
                    Ok(None)
                }
            }
            Err(failure) => Err(leave(held, OperationEnd::Failed(failure)).await),
        }
    }

    /// How long the checks must have the same result.
    fn apart(&self, checks: Checks) -> Duration {
        if checks == Checks::Apart {
            self.pace.settle
        } else {
            Duration::ZERO
        }
    }

    fn is_late(&self) -> bool {
        self.deadline
            .is_some_and(|deadline| Instant::now() >= deadline)
    }

    /// A required fact is unknown now.
    async fn unknown(
        &self,
        held: &mut Held<'_>,
        progress: &mut StepProgress,
        seen: &Snapshot,
        why: &Why,
        tell: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<(), OperationEnd> {
        let blind = *progress.blind.get_or_insert_with(Instant::now);
        self.wait(
            held,
            progress,
            seen,
            &why.to_string(),
            blind.elapsed() >= self.pace.patience,
            tell,
        )
        .await
    }

    async fn wait(
        &self,
        held: &mut Held<'_>,
        progress: &mut StepProgress,
        seen: &Snapshot,
        why: &str,
        too_long: bool,
        tell: &mut dyn FnMut(&OperationEvent<'_>),
    ) -> Result<(), OperationEnd> {
        progress.disagrees();
        progress.joined = held
            .journal
            .current
            .as_ref()
            .is_some_and(|operation| operation.awaits_joiner(seen));
        if progress.waiting_for != why {
            why.clone_into(&mut progress.waiting_for);
            tell(&OperationEvent::Waits { why });
        }
        // The current step is completed also after a request to stop, so that the journal describes the state.
        if !too_long && !self.is_late() {
            return Ok(());
        }
        self.settle(held, seen).await?;
        Err(self.timed_out(held, why).await)
    }

    async fn timed_out(&self, held: &mut Held<'_>, why: &str) -> OperationEnd {
        match self.give_back(held).await {
            Ok(None) => {
                leave(
                    held,
                    OperationEnd::TimedOut {
                        waiting_for: why.to_owned(),
                    },
                )
                .await
            }
            Ok(Some(closed)) => {
                leave(
                    held,
                    OperationEnd::TimedOut {
                        waiting_for: format!("{why}; {closed}"),
                    },
                )
                .await
            }
            Err(end) => end,
        }
    }

    /// Reverts a change on which the controller has not acted: it might act later (safety B7).
    async fn settle(&self, held: &mut Held<'_>, seen: &Snapshot) -> Result<(), OperationEnd> {
        let step = held
            .journal
            .current
            .as_ref()
            .and_then(|operation| operation.settled(seen));
        self.last(held, seen, step.as_slice()).await
    }

    /// Makes the old primary writable again before the command ends during a switchover. Returns a warning if it was not seen to be so.
    pub(super) async fn give_back(
        &self,
        held: &mut Held<'_>,
    ) -> Result<Option<String>, OperationEnd> {
        let (began, mut attempts, mut closed) = (Instant::now(), 0, None);
        while let Some(operation) = held.journal.current.clone().filter(Operation::holds_writes) {
            // The last change may have taken effect only now.
            let Ok(seen) = check(self.api, self.target, self.depth, None).await else {
                break;
            };
            let steps = operation.called_off(&seen);
            closed = operation.left_closed(&seen);
            let awaited = operation.may_become_read_only()
                && began.elapsed() < READ_ONLY_DELAY.min(self.pace.patience);
            if (steps.is_empty() && !awaited) || attempts == ATTEMPTS {
                break;
            }
            attempts += u32::from(!steps.is_empty());
            self.last(held, &seen, &steps).await?;
            tokio::time::sleep(self.pace.check).await;
        }
        Ok(closed)
    }

    /// The last changes before the end of the command. If they fail, the journal names them for the client that resumes the operation.
    async fn last(
        &self,
        held: &mut Held<'_>,
        seen: &Snapshot,
        steps: &[Step],
    ) -> Result<(), OperationEnd> {
        for step in steps {
            let at = seen.taken;
            held.write(|journal| begin(journal, step, at))
                .await
                .map_err(unwritten)?;
            // If the process was suspended since the write, another client may have taken over (safety E1).
            if held.age() > self.pace.silence / 2 {
                return Ok(());
            }
            let hands = self.hands(held);
            let _ = self
                .beating(held, Box::pin(hands.act(&step.act, seen, false)))
                .await?;
        }
        Ok(())
    }

    /// Ends a refused operation that has nothing left to do, once its closing steps are read back.
    async fn close(
        &self,
        held: &mut Held<'_>,
        mut seen: Snapshot,
        refusal: Refusal,
    ) -> Result<OperationEnd, OperationEnd> {
        let mut steps = held
            .operation()
            .and_then(|operation| operation.closing_steps(&seen));
        for _ in 0..ATTEMPTS {
            // Each change is based on the object as it was read.
            let Some(step) = steps.as_ref().and_then(|steps| steps.first()) else {
                break;
            };
            self.last(held, &seen, std::slice::from_ref(step)).await?;

            let Ok(next) = check(self.api, self.target, self.depth, None).await else {
                break;
            };
            if steering::is_unread(&next) {
                break;
            }
            seen = next;
            steps = held
                .operation()
                .map(|operation| operation.steps_to_restore(&seen));
        }

        if steps.is_none_or(|steps| !steps.is_empty()) {
            return Ok(leave(held, OperationEnd::Refused(refusal)).await);
        }
        held.end(Outcome::Refused).await.map_err(unwritten)?;
        let restored = "the operation has ended, and has restored the settings that it changed";
        Ok(OperationEnd::Refused(
            refusal.because([restored.to_owned()]),
        ))
    }

    /// Ends the operation if nothing was changed: there is nothing to resume or to abort.
    async fn refused(
        &self,
        held: &mut Held<'_>,
        operation: &Operation,
        refusal: Refusal,
    ) -> OperationEnd {
        if !operation.has_changed_nothing() {
            return leave(held, OperationEnd::Refused(refusal)).await;
        }
        match held.end(Outcome::Refused).await {
            Ok(()) => OperationEnd::Refused(refusal),
            Err(why) => unwritten(why),
        }
    }
}
