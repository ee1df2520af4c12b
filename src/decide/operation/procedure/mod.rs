//! The trait that each kind of operation implements. Default methods cover everything that is not
//! special about a kind, such as reverting its steps ([`undo`]).

pub mod undo;

use jiff::Timestamp;

use crate::decide::finding::NextCommand;
use crate::decide::volumes::report::{VolumeOutcome, VolumeReport};
use crate::model::fact::Why;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::plan::action::{Action, PrimaryMove};
use super::plan::action_results::ActionResults;
use super::plan::memo::Memo;
use super::plan::{Decision, StartedStep, Step};
use crate::decide::stop_record::ClusterStopRecord;
use crate::decide::wait_reason::WaitReason;
use undo::{plan_revert, step_to_match_pods};

/// The rules of one kind of operation. The implementing type holds what the journal stores for that
/// kind.
pub trait Procedure {
    /// Decides what to do next, in any state that a killed command can leave behind. The result
    /// must depend only on the snapshot and the journal.
    ///
    /// # Errors
    /// A required fact is not known.
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why>;

    /// The summary to print when the operation has completed. `stop_record` is the journal's record
    /// of the stop at that time.
    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary;

    /// The summary to print after an abort. Override this if there is more to say than
    /// `default_summary`.
    fn abort_summary(
        &self,
        _snapshot: &Snapshot,
        _memo: &Memo,
        default_summary: OperationSummary,
    ) -> OperationSummary {
        default_summary
    }

    /// Why the operation failed and reverted itself. Asked once nothing is left to do.
    fn failure_message(&self) -> Option<String> {
        None
    }

    /// The result for each PVC of the cluster `name`, shown instead of any other summary. `why` is
    /// the reason for an early end.
    fn volume_report(
        &self,
        _name: &str,
        _outcome: VolumeOutcome,
        _why: Option<&str>,
    ) -> Option<VolumeReport> {
        None
    }

    /// Whether the remaining steps are safe even if a network partition has just begun, so that
    /// their checks need not be seconds apart.
    fn is_partition_safe(&self) -> bool {
        false
    }

    /// Decides the next step of an abort.
    fn plan_abort(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        started_steps: &[StartedStep],
    ) -> Decision {
        plan_revert(snapshot, memo, started_steps)
    }

    /// Compares two checks that both lead to the same step, to see whether the step may run. The
    /// difference between them may show what neither shows alone.
    ///
    /// # Errors
    /// What is not confirmed yet, worded to follow "waiting: ".
    fn verify_two_checks(
        &self,
        _first: &Snapshot,
        _second: &Snapshot,
        _is_aborting: bool,
    ) -> Result<(), WaitReason> {
        Ok(())
    }

    /// The step that reverts, after a timeout, a change on which the controller has not acted: it
    /// might still act hours later (safety B7). `None`: there is no such change, or another client
    /// has overwritten it.
    fn revert_after_timeout(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        started_steps: &[StartedStep],
    ) -> Option<Step> {
        step_to_match_pods(snapshot, memo, started_steps, None)
    }

    /// The steps that let clients write again if the command ends early.
    fn steps_to_restore_writes(
        &self,
        snapshot: &Snapshot,
        started_steps: &[StartedStep],
    ) -> Vec<Step> {
        self.primary_move()
            .map(|primary_move| primary_move.steps_to_restore_writes(snapshot, started_steps))
            .unwrap_or_default()
    }

    /// The warning to print if the command ends and no server was seen to be writable.
    fn blocked_writes_warning(
        &self,
        snapshot: &Snapshot,
        started_steps: &[StartedStep],
    ) -> Option<String> {
        self.primary_move()?
            .no_writable_server_warning(snapshot, started_steps)
    }

    /// Whether clients cannot write during a part of the operation.
    fn interrupts_writes(&self) -> bool {
        self.primary_move().is_some()
    }

    /// The move of the primary role that is in progress, if any.
    fn primary_move(&self) -> Option<&PrimaryMove> {
        None
    }

    /// Whether the operation replaces pods one by one, so that the first pods show how long the
    /// next ones take to stop.
    fn measures_pod_termination(&self) -> bool {
        false
    }

    /// The pod that the operation targets, if it targets a single one.
    fn target_ordinal(&self) -> Option<Ordinal> {
        None
    }

    /// The desired number of members, if the operation scales the cluster.
    fn desired_members(&self) -> Option<u32> {
        None
    }

    /// The queries to run before the first step, in addition to the usual check.
    fn preflight_queries(&self, _snapshot: &Snapshot) -> Vec<PreflightQuery> {
        Vec::new()
    }

    /// The remarks that are printed when the operation ends.
    fn final_remarks(&self, _snapshot: &Snapshot) -> Vec<String> {
        Vec::new()
    }

    /// Records facts from a snapshot, before the decision on that snapshot is made.
    fn record_observations(&mut self, _snapshot: &Snapshot) {}

    /// Records that a step begins.
    fn record_step_start(&mut self, _step: &Step, _at: Timestamp) {}

    /// Records the results of an action that was carried out.
    fn record_result(&mut self, _action: &Action, _results: &ActionResults, _is_aborting: bool) {}

    /// Forgets the failures that stopped the operation: a user who resumes it has corrected their
    /// causes.
    fn forget_failures(&mut self) {}

    /// Forgets the state files that were read, because servers may have run on them since.
    fn forget_state_files(&mut self) {}

    /// Adopts the changes that other clients have made. The user then sees and confirms the plan
    /// from the new state. Returns whether earlier results about volumes are outdated.
    fn adopt_external_changes(
        &mut self,
        _snapshot: &Snapshot,
        _started_steps: &[StartedStep],
    ) -> bool {
        false
    }
}

/// What the user reads at the end of an operation.
pub struct OperationSummary {
    pub message: String,
    pub next_commands: Vec<NextCommand>,
}

impl OperationSummary {
    #[must_use]
    pub const fn new(message: String) -> Self {
        Self {
            message,
            next_commands: Vec::new(),
        }
    }

    /// Adds a `kubectl mariadb` command to run next.
    #[must_use]
    pub fn suggest_plugin(mut self, arguments: &str) -> Self {
        self.next_commands.push(NextCommand::plugin(arguments));
        self
    }
}

/// A query to the servers or the API server before the first step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PreflightQuery {
    /// Whether the possible donors accept the SST account, so that this member can receive an SST.
    DonorLogins(Ordinal),
    /// Whether it is certain that this server is not running on a node that does not respond.
    UnresponsiveNodes(Ordinal),
    /// Whether client statements would keep this server from becoming read-only.
    BlockingStatements(Ordinal),
    /// What clients are doing on the primary `from`, which `to` is to replace. Shown in the
    /// scorecards.
    ClientActivity { from: Ordinal, to: Ordinal },
    /// Whether the future replicas can log in to the server that the plan promotes.
    ReplicaLogins,
    /// Which evictions the PodDisruptionBudgets allow.
    DisruptionBudgets,
}
