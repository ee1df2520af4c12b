//! When the next step of an operation may be taken: after how many checks, how often, and together with which other steps.

use std::time::Duration;

use crate::model::fact::Why;
use crate::model::snapshot::Snapshot;

use super::abort::{forward, undo};
use super::action::{Action, Checks, PrimaryMove};
use super::decide;
use super::formation::server;
use super::gates::is_joining;
use super::goal::Goal;
use super::journal::Operation;
use super::plan::{Decision, Plan, Step};
use super::primary_move::AWAITED;

/// The attempts to read a data directory, before it counts as unread in an election. Each may take a minute.
const READ_ATTEMPTS: u32 = 3;

impl Operation {
    /// What it requires next.
    ///
    /// # Errors
    /// A required fact is not known.
    pub fn next(&self, seen: &Snapshot) -> Result<Decision, Why> {
        if self.aborting {
            return Ok(undo(seen, self));
        }
        Ok(match decide(self.goal, &self.task, seen, &self.memo)? {
            Decision::Refuse(refusal) => Decision::Refuse(forward(seen, self, refusal)),
            decision => decision,
        })
    }

    /// Whether a member that the last step has started is on its way to Synced. If all are Synced in the next check, a message has just
    /// reached every member, so none is partitioned.
    #[must_use]
    pub fn awaits_joiner(&self, seen: &Snapshot) -> bool {
        self.goal.bootstraps()
            && self.begun.last().is_some_and(|last| last.act.only_starts())
            && is_joining(seen)
    }

    /// The checks that must lead to `step`. `joined`: as [`Self::awaits_joiner`] in the last wait.
    #[must_use]
    pub fn checks_before(&self, step: &Step, seen: &Snapshot, joined: bool) -> Checks {
        let bootstraps = self.goal.bootstraps();
        match step.act.nature().checks {
            _ if step.emergency || self.goal.is_urgent() || (bootstraps && seen.is_still()) => {
                Checks::One
            }
            Checks::Apart if bootstraps && step.act.only_starts() => Checks::Two,
            Checks::Apart => self.checks_of_cluster(seen, joined && step.act.completes()),
            checks => checks,
        }
    }

    /// The checks that prove a state of the whole cluster. For 6.3 s after a network partition begins, servers on both sides report that
    /// all is well (safety G1). A single server cannot be partitioned, but it must keep running before other copies
    /// are deleted (safety D5).
    #[must_use]
    pub fn checks_of_cluster(&self, seen: &Snapshot, joined: bool) -> Checks {
        let responding = seen
            .members
            .values()
            .filter(|member| member.server.known().is_ok())
            .count();
        if joined
            || (responding < 2 && self.goal != Goal::Prune)
            || self.task.is_proven()
            || self.goal.is_proven_by_positions(seen)
        {
            Checks::Two
        } else {
            Checks::Apart
        }
    }

    /// How soon a step must follow its entry in the journal: later, another client may have taken over (safety E1). That takes `silence`.
    /// The successor of an operation that yields begins at once, but checks the cluster for seconds before it uses a volume.
    #[must_use]
    pub fn lease(&self, silence: Duration) -> Duration {
        if self.goal.yields() {
            Duration::from_secs(5).min(silence / 2)
        } else {
            silence / 2
        }
    }

    /// How long [`Self::confirmed`] may fail. `None`: until the time limit of the command.
    #[must_use]
    pub fn confirmation_limit(&self) -> Option<Duration> {
        (self.task.primary_move().is_some() || self.goal.yields()).then_some(AWAITED)
    }

    /// Whether it continues without the files that could not be read in this many attempts.
    #[must_use]
    pub const fn accepts_unread(&self, attempts: u32) -> bool {
        self.goal.elects() && attempts >= READ_ATTEMPTS
    }

    /// Whether a statement that makes a server read-only may still wait for a locked table, after its response was lost.
    #[must_use]
    pub fn may_become_read_only(&self) -> bool {
        self.begun
            .last()
            .is_some_and(|last| !last.done && last.act.waits_for_locks())
    }

    /// The switchover, if no client can write from `step` on until another server is promoted. Those steps run without checks in between.
    #[must_use]
    pub fn moved_at_once(&self, seen: &Snapshot, plan: &Plan, step: &Step) -> Option<&PrimaryMove> {
        let primary_move = self.task.primary_move().filter(|_| !self.aborting)?;
        let begins = match step.act {
            Action::MakeReadOnly { ordinal } | Action::Fence { ordinal } => {
                ordinal == primary_move.from
            }
            // A promotion that was interrupted may have ended the replication already: it is only repeated.
            Action::Lead { .. } | Action::Promote { .. } => {
                self.goal.is_urgent()
                    && !primary_move.promoting
                    && server(seen, primary_move.from).is_none()
            }
            _ => false,
        };
        let promotes = |step: &Step| matches!(step.act, Action::Promote { ordinal, .. } if ordinal == primary_move.to);
        (begins && plan.steps.iter().any(promotes)).then_some(primary_move)
    }
}
