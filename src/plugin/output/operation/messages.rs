//! Messages of an operation: before it begins, how it ended, and how to continue.

mod ended;
mod given_up;
mod volumes;

use std::time::Duration;

use api::writes::ChangeFailure;
use diagnose::operation::goal::Goal;
use diagnose::pvc::report::PvcOperationOutcome;
use diagnose::report::command::NextCommand;
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use model::fact::Why;
use model::failure::{Exit, Failure, FailureKind};
use model::names::{Ordinal, Target};
use plan::engine::decision::action::Action;
use plan::engine::decision::{Note, Plan};
use plan::engine::gitops::pause::PausePlan;
use plan::lifecycle::briefing::Briefing;
use plan::lifecycle::events::{JournalWriteError, OperationEnd};
use plan::lifecycle::intent::Intent;
use plan::lifecycle::journal::{LockHolder, Operation};
use plan::lifecycle::resumption::lock_held_refusal;
use plan::lifecycle::task::Task;

use super::volume_change::VolumeChange;
use super::{OperationReport, PlanOutput, RefusalOutput};
use crate::output::arrow::Arrow;
use crate::output::command_line::InheritedFlags;
use crate::output::gitops::GitOpsReport;
use crate::output::style::TextStyle;
use crate::output::styled::StyledText;

pub const NO_TERMINAL_MESSAGE: &str = "Confirmation requires a terminal: add -y to confirm.";

/// The output of a command that changes something.
pub enum OperationOutput {
    Refused(RefusalOutput),
    Planned(PlanOutput),
    Ended(OperationReport),
    VolumeChange(VolumeChange),
}

impl OperationOutput {
    #[must_use]
    pub fn had_nothing_to_do(&self) -> bool {
        matches!(self, Self::Ended(report) if report.outcome == "nothingToDo")
    }

    /// Whether the operation, or its abort, has reached its end.
    #[must_use]
    pub fn is_completed(&self) -> bool {
        matches!(self, Self::Ended(report) if ["done", "aborted"].contains(&report.outcome.as_str()))
    }

    /// Whether the operation has run to its end, but without success.
    #[must_use]
    pub fn has_missed_goal(&self) -> bool {
        matches!(self, Self::Ended(report) if report.outcome == "failed")
    }

    #[must_use]
    pub fn with_gitops(mut self, report: Option<GitOpsReport>) -> Self {
        let report = report.map(Box::new);
        match &mut self {
            Self::Refused(output) => output.gitops = report,
            Self::Ended(output) => output.gitops = report,
            Self::VolumeChange(output) => output.gitops = report,
            Self::Planned(_) => {}
        }
        self
    }

    /// Replaces the message of an operation that has ended.
    #[must_use]
    pub fn with_message(self, message: String) -> Self {
        match self {
            Self::Ended(report) => Self::Ended(OperationReport { message, ..report }),
            other => other,
        }
    }

    /// Writes the result of an operation after which the command continues with another one. Next
    /// commands are left out.
    pub fn render_as_stage(&self, out: &mut StyledText) {
        match self {
            Self::Ended(report) => {
                out.push_wrapped(Vec::new(), TextStyle::Plain, &report.message);
                out.push_list(TextStyle::Plain, &report.notes);
                GitOpsReport::render(report.gitops.as_deref(), out);
            }
            Self::Refused(refusal) => {
                // The last line of evidence is advice.
                for line in refusal.evidence.iter().rev().skip(1).rev() {
                    out.push_wrapped(Vec::new(), TextStyle::Plain, line);
                }
            }
            Self::Planned(_) | Self::VolumeChange(_) => {}
        }
        out.push_line(TextStyle::Plain, "");
    }

    /// Appends a sentence about the state in which the command leaves the cluster. `state` is that
    /// sentence, without a full stop.
    #[must_use]
    pub fn with_final_state_note(self, state: Option<&str>) -> Self {
        match (self, state) {
            (Self::Ended(mut ended), Some(state)) => {
                ended.message = format!("{} {state}.", ended.message);
                Self::Ended(ended)
            }
            (Self::Refused(mut refused), Some(state)) => {
                refused.evidence.push(format!("{state}."));
                Self::Refused(refused)
            }
            (output, _) => output,
        }
    }
}

/// Builds the messages and results of one operation on one cluster.
#[derive(Clone)]
pub struct OperationMessages<'a> {
    pub target: &'a Target,
    pub goal: Goal,
    /// The ordinal of the pod, if the command is about one pod.
    pub ordinal: Option<Ordinal>,
    /// The desired number of members, for `scale`.
    pub desired_replicas: Option<u32>,
    /// The command as the user typed it. `None` if the operation was started by an earlier run of
    /// the program.
    pub typed_command: Option<String>,
    pub flags: InheritedFlags,
    /// The kind of operation with its saved progress. `None` if the operation has not started.
    task: Option<Task>,
    pub pauses: PausePlan,
    /// Of the plan that is shown next.
    pub briefing: Briefing,
}

impl<'a> OperationMessages<'a> {
    /// Creates the message builder for a new operation that the user has requested.
    #[must_use]
    pub fn from_intent(target: &'a Target, intent: &Intent, flags: InheritedFlags) -> Self {
        Self {
            ordinal: intent.target_ordinal(),
            desired_replicas: intent.desired_members(),
            typed_command: Some(intent.command_line(&target.name)),
            ..Self::from_goal(target, intent.goal(), flags)
        }
    }

    #[must_use]
    pub fn from_goal(target: &'a Target, goal: Goal, flags: InheritedFlags) -> Self {
        Self {
            target,
            goal,
            ordinal: None,
            desired_replicas: None,
            typed_command: None,
            flags,
            task: None,
            pauses: PausePlan::default(),
            briefing: Briefing::default(),
        }
    }

    #[must_use]
    pub fn with_task(&self, task: &Task) -> Self {
        Self {
            task: Some(task.clone()),
            ..self.clone()
        }
    }

    /// Returns a copy that describes `operation` with the progress that is saved in the journal.
    #[must_use]
    pub fn with_progress_from(&self, operation: Option<&Operation>) -> Self {
        Self {
            task: operation.map(|operation| operation.task.clone()),
            ..self.clone()
        }
    }

    /// Creates the message builder for an operation that was started earlier.
    #[must_use]
    pub fn from_operation(
        target: &'a Target,
        operation: &Operation,
        flags: InheritedFlags,
    ) -> Self {
        let desired_replicas = operation.task.traits().desired_member_count;
        Self {
            target,
            goal: operation.goal,
            ordinal: operation.target_ordinal(),
            desired_replicas,
            typed_command: None,
            flags,
            task: None,
            pauses: PausePlan::default(),
            briefing: Briefing::default(),
        }
    }
}

impl OperationMessages<'_> {
    fn format(&self, command: &NextCommand) -> Arrow {
        self.flags.format_command(command, &self.target.namespace)
    }

    /// The command `verb` for this cluster.
    fn arrow_to(&self, verb: Verb) -> Arrow {
        self.format(&verb.command(&self.target.name))
    }

    /// The name of the pod that the operation is about, or else of the cluster.
    #[must_use]
    pub fn pod_or_cluster_name(&self) -> String {
        self.ordinal
            .map_or_else(|| self.target.name.clone(), |ordinal| ordinal.name())
    }

    fn command_text(&self) -> String {
        self.typed_command.clone().unwrap_or_else(|| {
            format!(
                "{} {}",
                self.goal.command_name(),
                self.pod_or_cluster_name()
            )
        })
    }

    /// Builds the output of `plan`. `responses` has the API server's response to each step.
    #[must_use]
    pub fn plan_output(&self, plan: &Plan, responses: Option<&[Option<String>]>) -> PlanOutput {
        let pod = self.ordinal.map(|ordinal| ordinal.name());
        PlanOutput {
            pod,
            ..PlanOutput::new(self.target, self.goal, (plan, &self.briefing), responses)
                .with_pauses(&self.pauses)
        }
    }

    fn new_report(&self, outcome: &str, exit: Exit, message: impl Into<String>) -> OperationReport {
        OperationReport::new(
            self.target,
            self.goal.command_name(),
            outcome,
            exit,
            message,
        )
    }

    #[must_use]
    pub fn nothing_to_do_output(&self, why: String) -> OperationOutput {
        OperationOutput::Ended(self.new_report("nothingToDo", Exit::Ok, why))
    }

    #[must_use]
    pub fn goal_already_reached_output(&self) -> OperationOutput {
        self.pvc_operation_output(PvcOperationOutcome::NothingToDo)
            .unwrap_or_else(|| {
                self.nothing_to_do_output(format!(
                    "there is nothing to do for {}",
                    self.target.name
                ))
            })
    }

    #[must_use]
    pub fn refusal_output(&self, refusal: &Refusal, is_unfinished: bool) -> OperationOutput {
        OperationOutput::Refused(RefusalOutput::new(
            self.target,
            refusal,
            is_unfinished,
            &self.flags,
        ))
    }

    /// Builds the output of a dry run. `responses` has the API server's response to each step.
    #[must_use]
    pub fn dry_run_output(
        &self,
        plan: &Plan,
        responses: Option<&[Option<Result<(), ChangeFailure>>]>,
    ) -> OperationOutput {
        let describe_response = |response: &Option<Result<(), ChangeFailure>>| {
            response.as_ref().map(|response| match response {
                Ok(()) => "accepted".to_owned(),
                Err(denied) => Why::from(denied.clone()).to_string(),
            })
        };
        let response_texts: Option<Vec<Option<String>>> =
            responses.map(|responses| responses.iter().map(describe_response).collect());

        let mut planned = self.plan_output(plan, response_texts.as_deref());
        if let Some(failure) = responses.and_then(|responses| self.first_rejection(responses)) {
            planned.exit = failure.exit_code();
            // A request that belongs to no step has no line of its own.
            if planned.steps.iter().all(|step| {
                step.api_server_response
                    .as_ref()
                    .is_none_or(|server| server == "accepted")
            }) {
                planned.notes.push(Note::warning(failure.message));
            }
        }

        self.pvc_plan_output(plan, &planned)
            .unwrap_or(OperationOutput::Planned(planned))
    }

    /// Builds the output for a PVC command whose plan the API server would reject. It has a result
    /// for each PVC.
    ///
    /// # Errors
    /// Returns `failure` if the command does not change PVCs, or if a permission is missing.
    pub fn rejected_plan_output(
        &self,
        failure: Failure,
        plan: &Plan,
        responses: &[Option<Result<(), ChangeFailure>>],
    ) -> Result<OperationOutput, Failure> {
        match self.dry_run_output(plan, Some(responses)) {
            volumes @ OperationOutput::VolumeChange(_)
                if failure.kind != FailureKind::Forbidden =>
            {
                Ok(volumes)
            }
            _ => Err(failure),
        }
    }

    /// The failure for the first step that the API server would reject.
    #[must_use]
    pub fn first_rejection(
        &self,
        responses: &[Option<Result<(), ChangeFailure>>],
    ) -> Option<Failure> {
        let denied = responses
            .iter()
            .flatten()
            .find_map(|response| response.as_ref().err())?;

        let kind = if matches!(denied, ChangeFailure::Forbidden(_)) {
            FailureKind::Forbidden
        } else {
            FailureKind::Other
        };
        if matches!(denied, ChangeFailure::Conflict | ChangeFailure::NotFound) {
            let text = format!(
                "another client changed the objects of this {} during every check; this command changed nothing",
                self.goal.command_name()
            );
            return Some(Failure::new(kind, text).with_hint("run the command again in a minute"));
        }

        if let ChangeFailure::NotRun(why) = denied {
            return Some(Failure::new(kind, format!("{why}; nothing was changed")));
        }

        let why = Why::from(denied.clone());
        let text = format!(
            "the API server would not accept a step of this {}: {why}; nothing was changed",
            self.goal.command_name()
        );
        Some(Failure::new(kind, text).with_hint(format!(
            "see which one: {}",
            self.format(&NextCommand::plugin(&format!(
                "{} --dry-run=server",
                self.command_text()
            )))
        )))
    }

    /// The question before a new operation.
    #[must_use]
    pub fn confirmation_question(&self) -> String {
        let to = self
            .desired_replicas
            .map_or_else(String::new, |replicas| format!(" to {replicas}"));
        let subject = self.pod_or_cluster_name();
        let order = if (self.task.as_ref()).is_some_and(|task| task.traits().is_undo) {
            format!("Undo the {} of {subject}", self.goal.command_name())
        } else {
            self.goal.describe_on(&subject)
        };
        format!("{order}{to} in namespace {}?", self.target.namespace)
    }

    /// The question about the plan that follows from reading the volumes.
    #[must_use]
    pub fn continuation_question(&self, plan: &Plan) -> String {
        let elected = plan.steps.iter().find_map(|step| match &step.action {
            Action::RecordBootstrapNode { bootstrap_node } => Some(bootstrap_node.ordinal.name()),
            _ => None,
        });
        let name = &self.target.name;
        match elected {
            Some(pod) => format!("Continue, and bootstrap {name} from {pod}?"),
            None => format!(
                "Continue the {} of {name} with these steps?",
                self.goal.command_name()
            ),
        }
    }

    /// The question of `operation resume` and `operation abort`.
    #[must_use]
    pub fn resumption_question(&self, is_aborting: bool) -> String {
        format!(
            "{} the {} of {} in namespace {}?",
            if is_aborting { "Revert" } else { "Resume" },
            self.goal.command_name(),
            self.pod_or_cluster_name(),
            self.target.namespace
        )
    }

    #[must_use]
    pub fn no_terminal_output(&self) -> OperationOutput {
        let ended = self.new_report(
            "notConfirmed",
            Exit::Refused,
            format!("{NO_TERMINAL_MESSAGE} Nothing was changed."),
        );
        self.pvc_operation_output(PvcOperationOutcome::NoTerminalToConfirm)
            .unwrap_or(OperationOutput::Ended(ended))
    }

    #[must_use]
    pub fn declined_output(&self) -> OperationOutput {
        let ended = self.new_report("declined", Exit::Declined, "Nothing was changed.");
        self.pvc_operation_output(PvcOperationOutcome::DeclinedByUser)
            .unwrap_or(OperationOutput::Ended(ended))
    }

    #[must_use]
    pub fn nothing_to_resume_output(target: &Target) -> OperationOutput {
        let message = format!("No operation on {} is unfinished.", target.name);
        OperationOutput::Ended(OperationReport::new(
            target,
            "operation",
            "nothingToDo",
            Exit::Ok,
            message,
        ))
    }

    #[must_use]
    pub fn orphaned_operation_output(&self) -> OperationOutput {
        let name = &self.target.name;
        let message = format!(
            "{name} was created again after the {} began: there is nothing to continue.",
            self.goal.command_name()
        );
        let mut report = self.new_report("nothingToDo", Exit::Ok, message);
        let saved = (self.task.as_ref()).and_then(|task| Some(task.traits().restore?.saved_data));
        report.notes.extend(saved.map(|it| {
            format!(
                "The former volume may be half restored. If the restore has saved anything, that is in {it}."
            )
        }));
        OperationOutput::Ended(report)
    }

    pub fn render_heartbeat_wait(
        &self,
        holder: Option<&LockHolder>,
        wait_time: Duration,
        out: &mut StyledText,
    ) {
        let who = holder.map_or("another run", |holder| holder.user_at_host.as_str());
        let text = format!(
            "{who} may still be running it: checking the heartbeat for {} s",
            wait_time.as_secs()
        );
        out.push_line(TextStyle::Faint, text);
    }

    pub fn render_plan_changed_notice(&self, out: &mut StyledText) {
        out.push_line(
            TextStyle::Warning,
            "The cluster has changed: this is not the plan that was confirmed before.",
        );
    }

    /// Builds the refusal that is shown when another client holds the cluster's operation lock.
    ///
    /// # Errors
    /// If `why` is a failure to write the journal.
    pub fn lock_not_acquired_output(
        &self,
        why: JournalWriteError,
    ) -> Result<OperationOutput, Failure> {
        match why {
            JournalWriteError::TakenOver(holder) => self
                .ended_pvc_operation_output(&OperationEnd::TakenOverByOtherClient)
                .unwrap_or_else(|| {
                    Ok(self.refusal_output(&lock_held_refusal(self.target, holder.as_ref()), true))
                }),
            JournalWriteError::Failed(failure) => Err(failure),
        }
    }

    #[must_use]
    pub fn operation_not_running_output(&self) -> OperationOutput {
        let message = format!(
            "The {} of {} is not running now.",
            self.goal.command_name(),
            self.target.name
        );
        OperationOutput::Ended(
            self.new_report("nothingToDo", Exit::Ok, message)
                .with_next_command(self.arrow_to(Verb::Resume)),
        )
    }

    #[must_use]
    pub fn stop_requested_output(&self, holder: &LockHolder) -> OperationOutput {
        let message = format!(
            "{} is asked to stop the {} of {} after its current step.",
            holder.user_at_host,
            self.goal.command_name(),
            self.target.name
        );
        OperationOutput::Ended(
            self.new_report("asked", Exit::Ok, message)
                .with_next_command(self.arrow_to(Verb::ShowOperation)),
        )
    }

    /// Adds to an operation's failure which step was started last, and the commands that resume the
    /// operation, and abort it or give it up.
    #[must_use]
    pub fn add_recovery_hint(&self, failure: Failure, operation: Option<&Operation>) -> Failure {
        let Some(operation) = operation else {
            return failure.with_detail("nothing was changed");
        };

        let last = operation.started_steps.last();
        let state = last.map_or_else(
            || "no step was started".to_owned(),
            |started_step| {
                format!(
                    "the last started step: {}",
                    operation.describe_step(&started_step.id)
                )
            },
        );

        let hint = if operation.can_abort() {
            format!(
                "continue: {}; undo: {}",
                self.arrow_to(Verb::Resume),
                self.arrow_to(Verb::Abort)
            )
        } else {
            format!(
                "continue: {}; or remove the lock and finish by hand: {}",
                self.arrow_to(Verb::Resume),
                self.arrow_to(Verb::GiveUp)
            )
        };

        failure.with_detail(&state).with_hint(hint)
    }

    /// The output for a cluster that did not recover by itself in time.
    #[must_use]
    pub fn wait_timed_out_output(&self, why: &str, elapsed: Duration) -> OperationOutput {
        let message = format!(
            "Waited for {} s without success: {why}. Nothing was changed.",
            elapsed.as_secs()
        );
        OperationOutput::Ended(
            self.new_report("timedOut", Exit::TimedOut, message)
                .with_next_command(self.arrow_to(Verb::Status)),
        )
    }

    /// Builds the dry-run output which says that the command would only wait, because the cluster
    /// may recover by itself.
    #[must_use]
    pub fn dry_run_wait_output(&self, why: &str, limit: Duration) -> OperationOutput {
        let message = format!(
            "The command would only wait, up to {} s: {why}.",
            limit.as_secs()
        );
        OperationOutput::Ended(self.new_report("wouldWait", Exit::Ok, message))
    }

    /// Builds the output that is shown when the user answers no to a question in the middle of an
    /// operation. The operation stays unfinished.
    #[must_use]
    pub fn declined_midway_output(&self, started_steps: &[String]) -> OperationOutput {
        let name = &self.target.name;
        let verb = self.goal.command_name();
        let ended = self.new_report(
            "declined",
            Exit::Declined,
            format!("Nothing more was done. The {verb} of {name} is unfinished."),
        );
        OperationOutput::Ended(
            ended
                .with_started_steps(started_steps.to_vec())
                .with_next_command(self.arrow_to(Verb::Resume))
                .with_next_command(self.arrow_to(Verb::Abort)),
        )
    }
}
