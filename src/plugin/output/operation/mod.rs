//! The output of operations: the plan, the result, a refusal and the journal.

mod messages;
mod refusal;
#[cfg(test)]
mod tests;
pub mod volume_change;

use serde::Serialize;

use diagnose::operation::goal::Goal;
use model::failure::Exit;
use model::names::Target;
use plan::decision::{Plan, ServerScorecard, Step, StepId};
use plan::gitops::pause::PausePlan;
use plan::lifecycle::events::OperationEvent;

use super::CommandOutput;
use super::gitops::GitOpsReport;
use super::style::TextStyle;
use super::styled::{Span, StyledText};

pub use self::messages::{NO_TERMINAL_MESSAGE, OperationMessages, OperationOutput};
pub use self::refusal::RefusalOutput;

/// The steps that a command would carry out, as shown by `--dry-run`.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Planned"))]
pub struct PlanOutput {
    pub namespace: String,
    /// The name of the StatefulSet.
    pub name: String,
    /// The name of the planned command, for example `stop`.
    #[serde(rename = "operation")]
    pub command_name: String,
    /// The pod, if the command is about one pod.
    pub pod: Option<String>,
    /// What the heading names in place of the pod or the cluster.
    #[serde(skip)]
    pub subject: Option<String>,
    /// The results of the safety checks on each server. Only a switchover or a failover has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "servers")]
    pub checked_servers: Vec<CheckedServer>,
    pub steps: Vec<PlannedStep>,
    /// The data that could be lost. Empty if there is none.
    #[serde(rename = "losses")]
    pub possible_data_losses: Vec<String>,
    pub notes: Vec<String>,
    /// Whether the API server checked the plan.
    #[serde(rename = "validated")]
    pub is_validated_by_api_server: bool,
    /// The exit code. Not 0 if the API server would reject a step.
    #[serde(skip)]
    pub exit: Exit,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PlannedStep {
    pub id: String,
    #[serde(rename = "does")]
    pub description: String,
    /// Whether the step is irreversible: after it, the operation cannot be aborted.
    #[serde(rename = "noReturn")]
    pub is_irreversible: bool,
    /// The API server's response to this step with `--dry-run=server`: `accepted`, or why it would
    /// reject the step. `null` if the step was not sent to the API server.
    #[serde(rename = "server")]
    pub api_server_response: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CheckedServer {
    pub pod: String,
    /// The role of the server in the operation: `old primary`, `new primary` or `replica`.
    pub role: &'static str,
    pub checks: Vec<ServerCheck>,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServerCheck {
    pub name: &'static str,
    /// The result of one safety check on a server, as text for display. Scripts should read the
    /// values from the `status` command instead.
    pub result: String,
}

impl From<&ServerScorecard> for CheckedServer {
    fn from(card: &ServerScorecard) -> Self {
        let checks = card
            .check_names_and_results
            .iter()
            .map(|(name, result)| ServerCheck {
                name,
                result: result.clone(),
            })
            .collect();

        Self {
            pod: card.pod.clone(),
            role: card.role,
            checks,
        }
    }
}

impl PlanOutput {
    /// Builds the output of a plan. `responses` has the API server's response to each step, if it
    /// was queried.
    #[must_use]
    pub fn new(
        target: &Target,
        goal: Goal,
        plan: &Plan,
        responses: Option<&[Option<String>]>,
    ) -> Self {
        let step = |(number, step): (usize, &Step)| PlannedStep {
            id: step.id.to_string(),
            description: step.description.full.clone(),
            is_irreversible: step.is_irreversible,
            api_server_response: responses
                .and_then(|responses| responses.get(number).cloned().flatten()),
        };

        Self {
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            command_name: goal.command_name().to_owned(),
            pod: None,
            checked_servers: plan
                .server_scorecards
                .iter()
                .map(CheckedServer::from)
                .collect(),
            steps: plan.steps.iter().enumerate().map(step).collect(),
            possible_data_losses: plan
                .possible_data_losses
                .iter()
                .map(|loss| loss.0.clone())
                .collect(),
            notes: plan.notes.clone(),
            subject: None,
            is_validated_by_api_server: responses.is_some(),
            exit: Exit::Ok,
        }
    }

    /// Adds the steps that pause and resume Argo CD or Flux.
    #[must_use]
    pub fn with_pauses(mut self, pauses: &PausePlan) -> Self {
        let step = |(id, description): (StepId, String)| PlannedStep {
            id: id.to_string(),
            description,
            is_irreversible: false,
            api_server_response: None,
        };
        self.steps
            .splice(..0, pauses.first_steps().into_iter().map(step));
        self.steps.extend(pauses.last_step().map(step));
        self.notes.extend(pauses.all_notes());
        self
    }

    /// Writes the plan's safety checks, steps, possible data losses and notes. This text is shown
    /// in a dry run, and before the user is asked to confirm.
    pub fn render_steps(&self, first_number: usize, out: &mut StyledText) {
        for server in &self.checked_servers {
            out.push_line(
                TextStyle::Heading,
                format!("{}, {}", server.pod, server.role),
            );
            for check in &server.checks {
                out.push_wrapped(
                    vec![Span::new(TextStyle::Faint, format!("  {:<14}", check.name))],
                    TextStyle::Plain,
                    &check.result,
                );
            }
            out.push_line(TextStyle::Plain, "");
        }

        out.push_line(
            TextStyle::Heading,
            format!(
                "{} {}",
                self.command_name,
                self.subject
                    .as_ref()
                    .or(self.pod.as_ref())
                    .unwrap_or(&self.name)
            ),
        );

        let width = (first_number - 1 + self.steps.len()).to_string().len();
        for (number, step) in (first_number..).zip(&self.steps) {
            let prefix = Span::plain(format!("  {number:>width$}  "));
            out.push_wrapped(vec![prefix], TextStyle::Plain, &step.description);
            let indent = " ".repeat(width + 4);
            if step.is_irreversible {
                out.push_wrapped(
                    vec![Span::plain(indent.clone())],
                    TextStyle::Warning,
                    "irreversible: cannot be undone after this step",
                );
            }
            if let Some(server) = &step.api_server_response {
                out.push_wrapped(
                    vec![Span::plain(indent)],
                    TextStyle::Faint,
                    &format!("API server: {server}"),
                );
            }
        }

        for loss in &self.possible_data_losses {
            out.push_wrapped(
                vec![Span::new(TextStyle::Error, "lost: ")],
                TextStyle::Error,
                loss,
            );
        }
        if !self.notes.is_empty() {
            out.end_line();
            out.push_list(TextStyle::Plain, &self.notes);
            out.end_line();
        }
    }
}

impl CommandOutput for PlanOutput {
    const KIND: &'static str = "Plan";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        self.render_steps(1, out);
        out.push_line(TextStyle::Faint, "Nothing was changed.");
    }

    fn name_lines(&self) -> Vec<String> {
        self.steps.iter().map(|step| step.id.clone()).collect()
    }

    fn exit_status(&self) -> Exit {
        self.exit
    }
}

/// The result of an operation.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Ended"))]
pub struct OperationReport {
    pub namespace: String,
    /// The name of the StatefulSet.
    pub name: String,
    /// The name of the command that started the operation, for example `stop`.
    #[serde(rename = "operation")]
    pub command_name: String,
    /// How the operation ended: `done`, `nothingToDo`, `wouldWait`, `aborted`, `declined`,
    /// `notConfirmed`, `interrupted`, `timedOut`, `failed`, `asked`, `onHold`, `givenUp`,
    /// `wouldGiveUp` or `planned`.
    pub outcome: String,
    pub message: String,
    /// The ids of the steps that were started, in order.
    #[serde(rename = "begun")]
    pub started_steps: Vec<String>,
    /// Remarks on the result.
    pub notes: Vec<String>,
    /// The commands to run next.
    #[serde(rename = "next")]
    pub next_commands: Vec<String>,
    /// Only for a cluster that Argo CD or Flux applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gitops: Option<Box<GitOpsReport>>,
    pub exit_code: u8,
    /// `KIND/NAME` of the workload, for `-o name`.
    #[serde(skip)]
    pub workload_path: String,
    #[serde(skip)]
    pub exit: Exit,
}

impl OperationReport {
    #[must_use]
    pub fn new(
        target: &Target,
        operation: &str,
        outcome: &str,
        exit: Exit,
        message: impl Into<String>,
    ) -> Self {
        Self {
            workload_path: format!("statefulset/{}", target.name),
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            command_name: operation.to_owned(),
            outcome: outcome.to_owned(),
            message: message.into(),
            started_steps: Vec::new(),
            notes: Vec::new(),
            next_commands: Vec::new(),
            gitops: None,
            exit_code: exit.code(),
            exit,
        }
    }

    #[must_use]
    pub fn with_next_command(mut self, line: String) -> Self {
        self.next_commands.push(line);
        self
    }

    #[must_use]
    pub fn with_note(mut self, note: String) -> Self {
        self.notes.push(note);
        self
    }

    #[must_use]
    pub fn with_started_steps(self, started_steps: Vec<String>) -> Self {
        Self {
            started_steps,
            ..self
        }
    }
}

impl CommandOutput for OperationReport {
    const KIND: &'static str = "Operation";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        let label = match self.exit {
            Exit::Ok => TextStyle::Good,
            Exit::Failed => TextStyle::Error,
            _ => TextStyle::Warning,
        };

        out.push_wrapped(Vec::new(), label, &self.message);
        out.push_list(TextStyle::Warning, &self.notes);
        for command in &self.next_commands {
            out.push_plain("  → ")
                .push_line(TextStyle::Command, command.as_str());
        }
        GitOpsReport::render(self.gitops.as_deref(), out);
    }

    fn name_lines(&self) -> Vec<String> {
        vec![self.workload_path.clone()]
    }

    fn exit_status(&self) -> Exit {
        self.exit
    }
}

/// A progress update of a running operation. With `-o jsonl`, each is printed as one line.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Progress"))]
pub struct ProgressEvent {
    /// The kind of progress update: `begins` (a step starts), `waits`, `again` (the cluster is
    /// observed again), `rehearsal` (before the first step) or `willStop`.
    #[serde(rename = "event")]
    pub event_kind: String,
    pub step: Option<String>,
    #[serde(rename = "number")]
    pub step_number: Option<usize>,
    #[serde(rename = "total")]
    pub step_count: Option<usize>,
    pub message: String,
    /// Replaces the message at a terminal and in a log, if the user has read it in the plan.
    #[serde(skip)]
    short_message: Option<String>,
}

impl ProgressEvent {
    #[must_use]
    pub fn new(event: &OperationEvent<'_>) -> Self {
        let plain = |event: &str, message: &str| Self {
            event_kind: event.to_owned(),
            step: None,
            step_number: None,
            step_count: None,
            message: message.to_owned(),
            short_message: None,
        };

        match event {
            OperationEvent::StepStarted { place, step } => Self {
                step: Some(step.id.to_string()),
                step_number: Some(place.number),
                step_count: Some(place.total),
                short_message: step.description.short.clone().filter(|_| place.is_planned),
                ..plain("begins", &step.description.full)
            },
            OperationEvent::Waiting { why } => plain("waits", why),
            OperationEvent::Rehearsal { message } => plain("rehearsal", message),
            OperationEvent::Retrying { why } => plain("again", why),
            OperationEvent::StopRequested => plain(
                "willStop",
                "stopping after this step; press Ctrl-C again to exit at once",
            ),
        }
    }

    /// The start of a step that surrounds those of the procedure.
    #[must_use]
    pub fn step(id: &impl ToString, description: &str, number: usize, total: usize) -> Self {
        Self {
            event_kind: "begins".to_owned(),
            step: Some(id.to_string()),
            step_number: Some(number),
            step_count: Some(total),
            message: description.to_owned(),
            short_message: None,
        }
    }

    /// Writes the event for users, as it is shown on stderr.
    pub fn render_for_terminal(&self, out: &mut StyledText) {
        let (prefix, label, text) = self.prefix_style_and_message();
        out.push_note(vec![prefix], label, &text);
    }

    /// The event as one line for a log.
    #[must_use]
    pub fn log_line(&self) -> String {
        let (prefix, _, text) = self.prefix_style_and_message();
        format!("{}{text}", prefix.text)
    }

    fn prefix_style_and_message(&self) -> (Span, TextStyle, String) {
        let indent = Span::plain("      ");
        let message = self.short_message.as_ref().unwrap_or(&self.message).clone();
        match (
            self.step_number.zip(self.step_count),
            self.event_kind.as_str(),
        ) {
            (Some((number, total)), _) => (
                Span::new(TextStyle::Heading, format!("[{number}/{total}] ")),
                TextStyle::Plain,
                message,
            ),
            (None, "waits") => (indent, TextStyle::Faint, format!("waiting: {message}")),
            (None, "again") => (
                indent,
                TextStyle::Warning,
                format!("checking again: {message}"),
            ),
            (None, _) => (Span::plain(""), TextStyle::Warning, message),
        }
    }
}

impl CommandOutput for ProgressEvent {
    const KIND: &'static str = "Progress";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        self.render_for_terminal(out);
    }

    fn name_lines(&self) -> Vec<String> {
        Vec::new()
    }
}
