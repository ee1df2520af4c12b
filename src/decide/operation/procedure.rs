//! What operations differ in. Each kind implements only what is special about it.

use jiff::Timestamp;

use crate::decide::finding::NextCommand;
use crate::decide::volumes::report::{VolumeOutcome, VolumeReport};
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::action::{Action, PrimaryMove};
use super::learned::Learned;
use super::memo::Memo;
use super::plan::{Begun, Decision, Step};
use super::stopped::Stopped;
use super::undo::{reverted, set_back};

/// The rules of one kind of operation, with what the journal keeps for them.
pub trait Procedure {
    /// What to do next, on any state that a killed command can leave. It must not depend on anything but the check and the journal.
    ///
    /// # Errors
    /// A required fact is not known.
    fn decide(&self, seen: &Snapshot, memo: &Memo) -> Result<Decision, Why>;

    /// The result of the completed operation. `stopped`: the record of the stop that the journal has then.
    fn summary(&self, seen: &Snapshot, stopped: Option<&Stopped>) -> Completion;

    /// The result of an abort, if there is more to say than `reverted` does.
    fn abort_summary(&self, _seen: &Snapshot, _memo: &Memo, reverted: Completion) -> Completion {
        reverted
    }

    /// Why it has failed and reverted itself, once nothing is left to do.
    fn failure(&self) -> Option<String> {
        None
    }

    /// The result for each PVC of the cluster `name`, which is shown instead of any other. `why`: the reason for an early end.
    fn volume_report(
        &self,
        _name: &str,
        _outcome: VolumeOutcome,
        _why: Option<&str>,
    ) -> Option<VolumeReport> {
        None
    }

    /// Whether the remaining steps are safe even if a network partition has just begun, so that their checks need not be seconds apart.
    fn is_proven(&self) -> bool {
        false
    }

    /// The next step of an abort.
    fn back(&self, seen: &Snapshot, memo: &Memo, begun: &[Begun]) -> Decision {
        reverted(seen, memo, begun, false)
    }

    /// Whether a step may run after two checks that both lead to it. The difference between them may show what each one alone does not.
    ///
    /// # Errors
    /// What is not confirmed, in words that follow "waiting: ".
    fn confirmed(
        &self,
        _first: &Snapshot,
        _second: &Snapshot,
        _aborting: bool,
    ) -> Result<(), String> {
        Ok(())
    }

    /// The step after a timeout that reverts a change on which the controller has not acted: it might act hours later (safety B7). `None`:
    /// there is none, or another client has changed it.
    fn settled(&self, seen: &Snapshot, memo: &Memo, begun: &[Begun]) -> Option<Step> {
        set_back(seen, memo, begun, None)
    }

    /// The steps that let clients write again if the command ends early.
    fn called_off(&self, seen: &Snapshot, begun: &[Begun]) -> Vec<Step> {
        self.primary_move()
            .map(|primary_move| primary_move.called_off(seen, begun))
            .unwrap_or_default()
    }

    /// The warning if the command ends and no server was seen to be writable.
    fn left_closed(&self, seen: &Snapshot, begun: &[Begun]) -> Option<String> {
        self.primary_move()?.closed(seen, begun)
    }

    /// Whether clients cannot write during a part of the operation.
    fn holds_writes(&self) -> bool {
        self.primary_move().is_some()
    }

    /// The primary that is being moved.
    fn primary_move(&self) -> Option<&PrimaryMove> {
        None
    }

    /// Whether it replaces pods one after the other, so that the first ones show how long the next ones take to stop.
    fn measures_stops(&self) -> bool {
        false
    }

    /// The only pod that it is about.
    fn pod(&self) -> Option<Ordinal> {
        None
    }

    /// The number of members that it is to lead to.
    fn members(&self) -> Option<u32> {
        None
    }

    /// What has to be asked before the first step, beside what a check shows.
    fn asks(&self, _seen: &Snapshot) -> Vec<Inquiry> {
        Vec::new()
    }

    /// The remarks at the end.
    fn remarks(&self, _seen: &Snapshot) -> Vec<String> {
        Vec::new()
    }

    /// Keeps what a check shows, before it is decided on.
    fn notices(&mut self, _seen: &Snapshot) {}

    /// Notes that a step begins.
    fn begins(&mut self, _step: &Step, _at: Timestamp) {}

    /// Keeps the results of an action that was carried out.
    fn learns(&mut self, _act: &Action, _learned: &Learned, _aborting: bool) {}

    /// Adopts what other clients have changed: the user sees the plan from there, and confirms it. Returns whether earlier results about
    /// volumes are outdated.
    fn adopts(&mut self, _seen: &Snapshot, _begun: &[Begun]) -> bool {
        false
    }
}

/// What the user reads at the end of an operation.
pub struct Completion {
    pub message: String,
    pub next: Vec<NextCommand>,
}

impl Completion {
    #[must_use]
    pub const fn new(message: String) -> Self {
        Self {
            message,
            next: Vec::new(),
        }
    }

    /// With a `kubectl mariadb` command to run next.
    #[must_use]
    pub fn plugin(mut self, arguments: &str) -> Self {
        self.next.push(NextCommand::plugin(arguments));
        self
    }
}

/// A question to the servers or the API server before the first step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inquiry {
    /// Whether possible donors accept the SST account, so that this member can receive a copy.
    Donors(Ordinal),
    /// Whether this server cannot run on a node that does not respond.
    Nodes(Ordinal),
    /// Whether clients would keep this server from becoming read-only.
    Statements(Ordinal),
    /// The same for the scorecards: what clients are doing on the primary `from`, which `to` is to replace.
    Activity { from: Ordinal, to: Ordinal },
    /// Whether the future replicas can log in to the server that the plan promotes.
    ReplicaLogins,
    /// Which evictions are allowed.
    Budgets,
}
