//! The end of an operation that has nothing left to do. It restores what it has paused and
//! finishes its journal, so that it blocks neither mariadb-operator nor the next command.

use crate::model::galera::Groups;
use crate::model::snapshot::Snapshot;

use super::action::{Action, Range};
use super::journal::Operation;
use super::manager::steering;
use super::plan::Step;
use super::procedure::Completion;
use super::stopped::Stopped;
use super::undo::retained;

impl Operation {
    /// The result of the completed operation.
    #[must_use]
    pub fn completion(&self, snapshot: &Snapshot, stopped: Option<&Stopped>) -> Completion {
        if self.goal.elects() && self.memo.bootstrap_node.is_none() {
            return Completion::new(format!(
                "{} is running: its members have formed a primary component by themselves, and all \
                 are Synced. No member was bootstrapped by this command.",
                snapshot.target.name
            ));
        }
        self.task.summary(snapshot, stopped)
    }

    /// The steps after which a refusal ends the operation. `None`: it has work to resume or to
    /// abort, or has changed nothing at all.
    #[must_use]
    pub fn closing_steps(&self, snapshot: &Snapshot) -> Option<Vec<Step>> {
        let memo = &self.memo;

        let changes = self.begun.iter().map(|step| &step.act);
        let has_only_suspended = changes
            .filter(|action| action.nature().changes)
            .all(|action| matches!(action, Action::Steer { .. }));
        let is_before_election = self.goal.elects() && memo.bootstrap_node.is_none();
        let has_no_work = self.goal.steers() && (has_only_suspended || is_before_election);

        let serves_as_before = Groups::of(snapshot).primaries().next().is_some()
            && Range::of(&snapshot.objects.stateful_set) == memo.range
            && steering::changed_outside(snapshot, memo).is_none();

        let closes =
            has_no_work && serves_as_before && !self.aborting && !self.has_changed_nothing();
        closes.then(|| self.steps_to_restore(snapshot))
    }

    /// The closing steps that remain. The operator may change the StatefulSet as soon as it is
    /// resumed, so this does not depend on the state of the cluster.
    #[must_use]
    pub fn steps_to_restore(&self, snapshot: &Snapshot) -> Vec<Step> {
        let retention = retained(snapshot, &self.begun);
        retention
            .into_iter()
            .chain(steering::restore_step(snapshot, &self.memo))
            .collect()
    }
}
