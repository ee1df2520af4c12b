//! The journal of one cluster: the current operation, who carries it out, its progress, and earlier operations.
//!
//! It is also the lock: each step begins with a write to it, which fails if another client has written since (safety E1).

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::decide::helper::TrialResult;
use crate::model::disk::StateFile;
use crate::model::kubernetes::{StatefulSet, UpdateStrategy};
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::action::Action;
use super::departure;
use super::goal::Goal;
use super::learned::Learned;
use super::memo::Memo;
use super::plan::{Begun, Plan, Step};
use super::recover::Recovering;
use super::stopped::Stopped;
use super::task::Task;
use super::upgrade::Upgrade;

/// Finished operations that are kept, in short form.
pub const KEPT: usize = 10;

/// Everything that is kept about one cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Journal {
    /// uid of the StatefulSet: a new one with the same name is another cluster.
    pub set_uid: String,
    pub current: Option<Operation>,
    /// How `stop` stopped the cluster.
    pub stopped: Option<Stopped>,
    /// The latest first.
    #[serde(default)]
    pub history: Vec<Past>,
    /// The server whose promotion was begun last. It outlives the history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary: Option<Ordinal>,
}

/// An operation that is not finished.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Operation {
    pub goal: Goal,
    /// It is being aborted.
    #[serde(default)]
    pub aborting: bool,
    /// The client that carries it out. `None`: it has released the operation, and any client may continue at once.
    pub holder: Option<Holder>,
    /// Grows with every write of the holder: a heartbeat that needs no clock.
    pub beat: u64,
    /// The holder is asked to stop after its current step.
    #[serde(default)]
    pub stop_asked: bool,
    pub started: Timestamp,
    pub renewed: Timestamp,
    /// What was confirmed.
    pub plan: Plan,
    pub memo: Memo,
    pub task: Task,
    #[serde(default)]
    pub begun: Vec<Begun>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Holder {
    /// `user@host`, for the user.
    pub who: String,
    /// One run of the program.
    pub session: String,
}

impl Operation {
    /// The one pod it is about, of a command about one.
    #[must_use]
    pub fn ordinal(&self) -> Option<Ordinal> {
        let chosen = self
            .memo
            .recovery
            .choice
            .as_ref()
            .map(|choice| choice.ordinal);
        self.task.pod().or(chosen)
    }

    fn upgrade(&self) -> Option<&Upgrade> {
        if let Task::Upgrade(upgrade) = &self.task {
            Some(upgrade)
        } else {
            None
        }
    }

    /// Whether nothing was begun that could be reverted, or would have to be completed.
    #[must_use]
    pub fn has_changed_nothing(&self) -> bool {
        !self.begun.iter().any(|step| step.act.nature().changes)
    }

    /// Whether a step may run after two checks that both lead to it.
    ///
    /// # Errors
    /// What is not confirmed, in words that follow "waiting: ".
    pub fn confirmed(&self, first: &Snapshot, second: &Snapshot) -> Result<(), String> {
        self.task.confirmed(first, second, self.aborting)
    }

    /// The step after a timeout that reverts a change on which the controller has not acted.
    #[must_use]
    pub fn settled(&self, seen: &Snapshot) -> Option<Step> {
        self.task.settled(seen, &self.memo, &self.begun)
    }

    /// Whether it is a switchover or a failover, or is in the middle of one.
    #[must_use]
    pub fn moves_primary(&self) -> bool {
        matches!(self.task, Task::Switchover(_)) || self.task.primary_move().is_some()
    }

    /// Whether clients cannot write during a part of it.
    #[must_use]
    pub fn holds_writes(&self) -> bool {
        self.task.holds_writes()
    }

    /// The steps that let clients write again if the command ends early.
    #[must_use]
    pub fn called_off(&self, seen: &Snapshot) -> Vec<Step> {
        self.task.called_off(seen, &self.begun)
    }

    /// Keeps what only this check shows. Returns whether there is any.
    pub fn notice(&mut self, seen: &Snapshot) -> bool {
        let before = self.task.clone();
        self.task.notices(seen);
        let departed =
            self.task.measures_stops() && departure::notice(&mut self.memo.departures, seen);
        departed || self.task != before
    }

    /// The remarks at the end.
    #[must_use]
    pub fn remarks(&self, seen: &Snapshot) -> Vec<String> {
        let own = self.task.remarks(seen);
        departure::told(&self.memo).into_iter().chain(own).collect()
    }

    /// The warning if the command ends while no client can write.
    #[must_use]
    pub fn left_closed(&self, seen: &Snapshot) -> Option<String> {
        self.task.left_closed(seen, &self.begun)
    }

    /// What a step does, for messages. A step that is not in the confirmed plan has only its id.
    #[must_use]
    pub fn describe_step<'a>(&'a self, id: &'a str) -> &'a str {
        self.plan
            .steps
            .iter()
            .find(|step| step.id == id)
            .map_or(id, |step| &step.say)
    }

    /// Whether it can still be aborted.
    #[must_use]
    pub fn can_abort(&self) -> bool {
        self.goal.yields() || !self.begun.iter().any(|step| step.no_return)
    }

    /// Notes that `step` begins now, and that those before it are done.
    pub fn begin(&mut self, step: &Step, at: Timestamp) {
        self.steps_are_done(&step.id);
        if self.begun.last().is_none_or(|last| last.id != step.id) {
            // An abort does not return to what an emergency has ended, either.
            let back = self.aborting || step.emergency || step.reverts;
            self.begun.push(Begun {
                back,
                ..Begun::new(step, at)
            });
        }
        if let Some((from, to)) = step.act.range() {
            self.memo.ranges = vec![from, to];
        }
        if let Some((from, to)) = step.act.steering() {
            self.memo.steerings = vec![from.clone(), to.clone()];
        }
        self.task.begins(step, at);
        if let (true, Action::DeletePods { ordinals }) = (step.unasked, &step.act) {
            self.memo.restarted.extend(ordinals);
        }
        if step.emergency {
            self.memo.stray = Some(step.id.clone());
        }
        // From here on the server in that pod writes, so what was read of its files is outdated.
        if let Action::Bootstrap { ordinal, .. } = &step.act {
            self.memo.closed.remove(ordinal);
            self.memo.bootstrapped = true;
        }
    }

    /// Every step but `id` is done.
    pub fn steps_are_done(&mut self, but: &str) {
        for step in self.begun.iter_mut().filter(|step| step.id != but) {
            step.done = true;
        }
    }
}

/// How an operation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum Outcome {
    Done,
    Aborted,
    /// The StatefulSet was deleted before the operation was finished.
    Orphaned,
    /// It ended before anything was changed.
    Refused,
    /// Another operation replaced it.
    Replaced,
}

/// A finished operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Past {
    pub goal: Goal,
    pub by: String,
    pub started: Timestamp,
    pub ended: Timestamp,
    pub outcome: Outcome,
    pub steps: u32,
    /// Of an upgrade that was left at a partition: what mariadb-operator's update strategy is to be again in the end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strategy: Option<String>,
    /// It was ended by `--give-up`. Its outcome says `aborted`, which older versions know.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub given_up: bool,
    /// Of the same, on a plain set: it had no `updateStrategy.rollingUpdate`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_rolling_update: bool,
}

impl Journal {
    /// Makes `operation` the current one of the StatefulSet with this uid.
    pub fn begin(&mut self, set_uid: &str, operation: Operation) {
        let who = operation.holder.as_ref().map_or("", |holder| &holder.who);
        if self.set_uid == set_uid {
            self.end(Outcome::Replaced, who, operation.started);
        } else {
            // Of a deleted StatefulSet with the same name.
            self.end(Outcome::Orphaned, who, operation.started);
            (self.set_uid, self.stopped, self.primary) = (set_uid.to_owned(), None, None);
        }
        self.current = Some(operation);
    }

    /// Adds to a new operation what an earlier one has left to restore.
    pub fn remind(&self, memo: &mut Memo, task: &mut Task) {
        let last = self.history.iter().find(|past| past.goal == Goal::Upgrade);
        memo.written.no_rolling_update |= last.is_some_and(|past| past.no_rolling_update)
            || self
                .current
                .as_ref()
                .is_some_and(|operation| operation.memo.written.no_rolling_update);
        let last = last.and_then(|past| past.strategy.clone());
        // An upgrade that this one replaces has not restored it.
        let replaced = self
            .current
            .as_ref()
            .and_then(|operation| operation.upgrade()?.strategy.clone());
        if let (Task::Upgrade(upgrade), Some(strategy)) = (task, replaced.or(last)) {
            if upgrade.to.partition == 0 {
                upgrade.to.strategy = Some(strategy.clone());
            }
            upgrade.strategy = Some(strategy);
        }
    }

    /// Whether only operations that yield have run since it was `earlier`.
    #[must_use]
    pub fn has_yielded_since(&self, earlier: &Self) -> bool {
        self.current
            .as_ref()
            .is_none_or(|operation| operation.goal.yields())
            && self.history == earlier.history
    }

    /// Whether the newest operation was an upgrade that ended at a partition, and the rollout is still held there.
    #[must_use]
    pub fn rests(&self, set: &StatefulSet) -> bool {
        let held = matches!(set.update_strategy, UpdateStrategy::RollingUpdate { partition } if partition > 0);
        let last = self
            .history
            .first()
            .filter(|past| past.goal == Goal::Upgrade && past.outcome == Outcome::Done);
        held && set.current_revision != set.update_revision
            && last.is_some()
            && self.current.is_none()
    }

    /// Ends the current operation as it is (`--give-up`).
    pub fn give_up(&mut self, by: &str, at: Timestamp) {
        self.current.take_if(|operation| operation.goal.yields());
        if self.current.is_some() {
            self.stopped = self.valid_stop().cloned();
            self.end(Outcome::Aborted, by, at);
            self.history[0].given_up = true;
        }
    }

    /// The record of the stop, unless a server has written to the data since.
    #[must_use]
    pub fn valid_stop(&self) -> Option<&Stopped> {
        let is_outdated = self
            .current
            .as_ref()
            .is_some_and(|operation| operation.memo.bootstrapped);
        self.stopped.as_ref().filter(|_| !is_outdated)
    }

    /// Ends the current operation and puts it into the history. One that yields is left out: a scheduled `pvc prune` would displace the
    /// record of an upgrade that rests at a partition, and versions without its goal could not read the journal any more.
    pub fn end(&mut self, outcome: Outcome, by: &str, at: Timestamp) {
        let Some(operation) = self
            .current
            .take()
            .filter(|operation| !operation.goal.yields())
        else {
            return;
        };
        let steps = u32::try_from(operation.begun.len()).unwrap_or(u32::MAX);
        let held = operation
            .upgrade()
            .filter(|upgrade| upgrade.to.partition > 0);
        let no_rolling_update = held.is_some() && operation.memo.written.no_rolling_update;
        let strategy = held.and_then(|upgrade| upgrade.strategy.clone());
        let (goal, by, started) = (operation.goal, by.to_owned(), operation.started);
        let past = Past {
            goal,
            by,
            started,
            ended: at,
            outcome,
            steps,
            strategy,
            given_up: false,
            no_rolling_update,
        };
        self.history.insert(0, past);
        self.history.truncate(KEPT);
    }
}

impl Journal {
    /// Keeps the results of a step that `who` has carried out.
    pub fn learn(&mut self, who: &str, step: &Step, learned: &Learned, seen: &Snapshot) {
        let Some(operation) = &mut self.current else {
            return;
        };
        operation.learn(&step.act, learned, seen);
        match &step.act {
            Action::Record { stopped } => {
                let positions = operation.memo.closed.clone();
                self.stopped = Some(Stopped {
                    by: who.to_owned(),
                    positions,
                    ..(**stopped).clone()
                });
            }
            Action::Forget => self.stopped = None,
            _ => {}
        }
    }
}

impl Operation {
    /// Discards the election and what it was based on. A start continues as a recovery.
    pub(super) fn elect_again(&mut self, now: Timestamp) {
        self.memo.closed.clear();
        (self.memo.bootstrap_node, self.memo.recovery) = (None, self.memo.recovery.anew(now));
        self.goal = if self.memo.recovery.choice.is_some() {
            Goal::Bootstrap
        } else {
            Goal::Recover
        };
        if matches!(self.task, Task::Start(_)) {
            self.task = Task::Recover(Recovering);
        }
    }

    fn learn(&mut self, act: &Action, learned: &Learned, seen: &Snapshot) {
        self.task.learns(act, learned, self.aborting);
        let memo = &mut self.memo;
        memo.closed.extend(learned.closed.clone());
        memo.recovery.files.extend(learned.files.clone());
        memo.recovery.unread.extend(
            learned
                .unread
                .iter()
                .map(|(ordinal, (_, why))| (*ordinal, why.clone())),
        );
        memo.recovery.positions.extend(learned.positions.clone());
        memo.recovery
            .outside
            .volumes
            .extend(learned.outside.clone());
        if !learned.files.is_empty() {
            memo.recovery.generation = Some(seen.objects.stateful_set.generation);
        }
        match act {
            // From here on, the previous value would be a change by another client, too.
            Action::Range { to, .. } => memo.ranges = vec![*to],
            Action::Steer { to, .. } => memo.steerings = vec![to.clone()],
            Action::Record { .. } | Action::Forget => memo.recorded = true,
            Action::Elect { bootstrap_node } => memo.bootstrap_node = Some(*bootstrap_node),
            Action::Hold { .. } => memo.recovery.held = true,
            Action::BeginAgain { .. } => {
                (memo.bootstrapped, memo.begun_again) = (false, true);
                self.elect_again(seen.taken);
            }
            Action::Write {
                ordinal, change, ..
            } => {
                if self.aborting {
                    memo.recovery.restored.insert(*ordinal);
                }
                if let (Some(disk), Some(after)) =
                    (memo.recovery.files.get_mut(ordinal), &change.after)
                {
                    disk.grastate = StateFile::Parsed(after.clone());
                }
            }
            Action::Form { .. } => memo.formed = true,
            Action::TryStart { ordinal, .. }
                if memo.recovery.elects()
                    && memo.trial == Some(TrialResult::Reached)
                    && ordinal.0 != memo.range.start =>
            {
                memo.recovery.elected_trial.clone_from(&learned.trial);
            }
            // No server has run in the bootstrap pod, so the election still holds.
            Action::BorrowHost { host, .. } => {
                (memo.recovery.host, memo.bootstrapped) = (Some(*host), false);
            }
            Action::TryStart { .. } => memo.trial.clone_from(&learned.trial),
            Action::Reset { ordinal, .. } => drop(memo.recovery.unread.remove(ordinal)),
            _ => {}
        }
    }
}
