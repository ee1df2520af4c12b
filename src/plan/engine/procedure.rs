//! The trait that each kind of operation implements. Default methods cover everything that is not
//! special about a kind, such as reverting its steps ([`undo`]).

mod description;
pub(crate) mod stop_all;
pub(crate) mod undo;

use jiff::Timestamp;

use diagnose::pvc::report::{PvcOperationOutcome, PvcOperationReport};
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::disruption::DisruptionBudget;
use model::names::Ordinal;

use crate::engine::decision::action::{Action, PrimaryMove};
use crate::engine::decision::action_results::ActionResults;
use crate::engine::decision::memo::Memo;
use crate::engine::decision::{Decision, StartedStep, Step};
use diagnose::evidence::wait_reason::WaitReason;
use diagnose::galera::stop_record::ClusterStopRecord;
use undo::{plan_revert, scale_to_existing_pods_step};

pub use description::{GivenUp, Leftovers, NewSettings, Outlook, RestoreTraits, Traits, Wording};
pub(crate) use description::{describe_field, plugin_command};

/// The decision logic of one kind of operation, such as a restart or a switchover. The implementing
/// type holds the state that the journal stores for the operation.
pub trait Procedure {
    /// Decides what to do next. The result must depend only on the snapshot and the journal, and
    /// must be correct in any state that a killed command can leave behind.
    ///
    /// # Errors
    /// Required information about the cluster could not be read.
    fn decide(&self, snapshot: &Snapshot, memo: &Memo) -> Result<Decision, Why>;

    /// The summary to print when the operation has completed. `stop_record` describes how the
    /// cluster was stopped, if the journal has such an entry.
    fn completion_summary(
        &self,
        snapshot: &Snapshot,
        stop_record: Option<&ClusterStopRecord>,
    ) -> OperationSummary;

    /// What the engine has to know of the operation in its present state.
    fn traits(&self) -> Traits<'_> {
        Traits::default()
    }

    /// The answers at the top of a plan, as far as they do not follow from its goal and steps.
    fn wording(&self, _outlook: &Outlook<'_>) -> Wording {
        Wording::default()
    }

    /// What stays if the user gives the operation up, and how to finish it by hand.
    fn leftovers(&self, _given_up: &GivenUp<'_>) -> Leftovers {
        Leftovers::default()
    }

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

    /// The reason why the operation failed and rolled itself back, if it did. Called when no steps
    /// remain.
    fn failure_message(&self) -> Option<String> {
        None
    }

    /// Whether the operation has ended in order, but without success. Its summary then says why.
    fn has_missed_goal(&self, _snapshot: &Snapshot) -> bool {
        false
    }

    /// Begins to revert the completed change, because of `cause`. Returns false if it cannot.
    fn take_back(&mut self, _cause: &str) -> bool {
        false
    }

    /// What to tell the user if the operation waits for them after this action.
    fn pause_after(&self, _action: &Action) -> Option<OperationSummary> {
        None
    }

    /// Returns the per-PVC report that an operation on PVCs prints instead of the usual summary.
    /// `name` is the cluster's name. `why` is the reason if the operation ended early.
    fn volume_report(
        &self,
        _name: &str,
        _outcome: PvcOperationOutcome,
        _why: Option<&str>,
    ) -> Option<PvcOperationReport> {
        None
    }

    /// Whether the operation can end although this member does not start.
    fn tolerates_failed_start(&self, _member: Ordinal) -> bool {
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

    /// Decides whether the next step may run, by comparing two snapshots that both call for that
    /// step. The comparison can reveal problems that a single snapshot cannot, such as a replica
    /// that makes no progress.
    ///
    /// # Errors
    /// A message for the user that says what the operation is still waiting for.
    fn verify_stable_between_snapshots(
        &self,
        _first: &Snapshot,
        _second: &Snapshot,
        _is_aborting: bool,
    ) -> Result<(), WaitReason> {
        Ok(())
    }

    /// Returns the step that undoes a change which the controller has not acted on within the time
    /// limit. Without it, the controller might act on the change hours later (safety B7). Returns
    /// `None` if there is no such change, or if another client has overwritten it.
    fn revert_after_timeout(
        &self,
        snapshot: &Snapshot,
        memo: &Memo,
        started_steps: &[StartedStep],
    ) -> Option<Step> {
        scale_to_existing_pods_step(snapshot, memo, started_steps, None)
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

    /// The move of the primary role that is in progress, if any.
    fn primary_move(&self) -> Option<&PrimaryMove> {
        None
    }

    /// The extra queries that this operation needs before its first step, in addition to the usual
    /// snapshot.
    fn preflight_queries(&self, _snapshot: &Snapshot) -> Vec<PreflightQuery> {
        Vec::new()
    }

    /// Adapts a new operation to the PodDisruptionBudgets, and returns whether its plan changes.
    fn adapt_to_budgets(&mut self, _snapshot: &Snapshot, _budgets: &[DisruptionBudget]) -> bool {
        false
    }

    /// The remarks that are printed when the operation ends.
    fn final_remarks(&self, _snapshot: &Snapshot) -> Vec<String> {
        Vec::new()
    }

    /// Saves what the operation must remember from a snapshot. Called before the next step is
    /// decided from that snapshot.
    fn record_observations(&mut self, _snapshot: &Snapshot) {}

    /// Called before [`Self::record_observations`] once the user has asked for an abort.
    fn record_abort(&mut self) {}

    /// Updates the operation's state when `step` is about to run.
    fn record_step_start(&mut self, _step: &Step, _at: Timestamp) {}

    /// Records the results of an action that was carried out.
    fn record_result(&mut self, _action: &Action, _results: &ActionResults, _is_aborting: bool) {}

    /// Clears the recorded failures that stopped the operation. Called on resume, when the user is
    /// assumed to have corrected their causes.
    fn forget_failures(&mut self) {}

    /// Discards the saved contents of the Galera state files, because servers may have changed
    /// those files since they were read.
    fn forget_state_files(&mut self) {}

    /// Accepts changes that other clients made while the operation was interrupted. The user then
    /// confirms a new plan that starts from the changed state. Returns whether the volumes have to
    /// be read again.
    fn adopt_external_changes(
        &mut self,
        _snapshot: &Snapshot,
        _started_steps: &[StartedStep],
    ) -> bool {
        false
    }
}

/// The message and the suggested commands that are printed when an operation ends.
#[derive(Debug)]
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

    /// Appends sentences to the message.
    #[must_use]
    pub(crate) fn with_remarks(mut self, remarks: &[String]) -> Self {
        self.message
            .extend(remarks.iter().flat_map(|remark| [" ", remark]));
        self
    }

    #[must_use]
    pub fn with_command(mut self, command: NextCommand) -> Self {
        self.next_commands.push(command);
        self
    }

    /// Adds a command to run next. The arguments are separated by spaces.
    #[must_use]
    pub fn suggest(mut self, verb: Verb, arguments: &str) -> Self {
        self.next_commands.push(verb.command(arguments));
        self
    }
}

/// An extra query to the MariaDB servers or the API server that an operation needs before its first
/// step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PreflightQuery {
    /// Asks whether the possible donors accept the login of the SST account. The given member
    /// cannot receive an SST otherwise.
    DonorLogins(Ordinal),
    /// Asks whether any Kubernetes node is unresponsive. The server with the given ordinal might
    /// still be running on such a node.
    UnresponsiveNodes(Ordinal),
    /// Asks whether running client statements would prevent the given server from becoming
    /// read-only.
    BlockingStatements(Ordinal),
    /// Asks what clients are doing on the primary `from`, which `to` is about to replace. The
    /// answer is shown to the user before the switchover.
    ClientActivity { from: Ordinal, to: Ordinal },
    /// Whether the future replicas can log in to the server that the plan promotes.
    ReplicaLogins,
    /// Which scheduled events the replica `to` has from the failed primary `from`.
    ReplicatedEvents { from: Ordinal, to: Ordinal },
    /// Which evictions the PodDisruptionBudgets allow.
    DisruptionBudgets,
}
