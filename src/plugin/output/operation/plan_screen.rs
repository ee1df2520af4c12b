//! A plan on screen: the three answers, the phases and the warnings; on request also the steps,
//! the evidence and the further notes.

use serde::Serialize;

use diagnose::operation::goal::Goal;
use model::failure::Exit;
use model::names::Target;
use plan::engine::decision::{Note, Plan, ServerScorecard, Step, StepId, Weight};
use plan::engine::gitops::pause::PausePlan;
use plan::lifecycle::briefing::{Briefing, Phase};

use crate::output::CommandOutput;
use crate::output::style::TextStyle;
use crate::output::styled::{Span, StyledText};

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
    /// What the operation does, in one line.
    pub title: String,
    /// What clients notice.
    pub clients: String,
    /// What happens to the data.
    pub data: String,
    /// The way back, or that there is none.
    pub undo: String,
    pub phases: Vec<PlannedPhase>,
    /// The results of the safety checks on each server. Only a switchover or a failover has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "servers")]
    pub checked_servers: Vec<CheckedServer>,
    pub steps: Vec<PlannedStep>,
    /// The data that could be lost. Empty if there is none.
    #[serde(rename = "losses")]
    pub possible_data_losses: Vec<String>,
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    pub notes: Vec<Note>,
    /// Whether the API server checked the plan.
    #[serde(rename = "validated")]
    pub is_validated_by_api_server: bool,
    /// The exit code. Not 0 if the API server would reject a step.
    #[serde(skip)]
    pub exit: Exit,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PlannedPhase {
    #[serde(rename = "does")]
    pub title: String,
    /// The ids of its steps.
    pub steps: Vec<String>,
    /// Whether one of its steps is irreversible.
    #[serde(rename = "noReturn")]
    pub is_irreversible: bool,
}

impl From<&Phase> for PlannedPhase {
    fn from(phase: &Phase) -> Self {
        Self {
            title: phase.title.clone(),
            steps: phase.steps.iter().map(StepId::to_string).collect(),
            is_irreversible: phase.is_irreversible,
        }
    }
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
        (plan, briefing): (&Plan, &Briefing),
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
            title: briefing.title.clone(),
            clients: briefing.clients.clone(),
            data: briefing.data.clone(),
            undo: briefing.undo.clone(),
            phases: briefing.phases.iter().map(PlannedPhase::from).collect(),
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
        self.notes
            .extend(pauses.all_notes().into_iter().map(Note::warning));
        self
    }

    /// Writes what the user has to read before confirming.
    /// With `first_step`, each phase has the numbers with which the run will report its steps.
    pub fn render_briefly(&self, first_step: Option<usize>, out: &mut StyledText) {
        self.render_answers(out);
        // A step can occur again in a later phase.
        let mut unnumbered = Vec::from_iter(
            first_step
                .iter()
                .flat_map(|first| self.steps.iter().zip(*first..)),
        );
        let mut number = |phase: &PlannedPhase| {
            let own = unnumbered.extract_if(.., |(step, _)| phase.steps.contains(&step.id));
            let mut numbers = own.take(phase.steps.len()).map(|(_, number)| number);
            let first = numbers.next()?;
            Some(
                numbers
                    .last()
                    .map_or_else(|| first.to_string(), |last| format!("{first}-{last}")),
            )
        };
        let numbers = Vec::from_iter(
            self.phases
                .iter()
                .enumerate()
                .map(|(index, phase)| number(phase).unwrap_or_else(|| (index + 1).to_string())),
        );
        let width = numbers.iter().map(String::len).max().unwrap_or(0);
        let last_abort = self.phases.iter().position(|phase| phase.is_irreversible);
        for (index, phase) in self.phases.iter().enumerate() {
            let mark = if last_abort == Some(index) {
                " (no abort from here on)"
            } else {
                ""
            };
            let number = Span::plain(format!("  {:>width$}  ", numbers[index]));
            out.push_wrapped(
                vec![number],
                TextStyle::Plain,
                &format!("{}{mark}", phase.title),
            );
        }
        out.end_line();
        self.render_notes(Weight::Warning, out);
    }

    /// Writes all of the plan. Its steps are numbered from `first_number`.
    pub fn render_in_full(&self, first_number: usize, out: &mut StyledText) {
        self.render_answers(out);
        for server in &self.checked_servers {
            out.push_line(
                TextStyle::Heading,
                format!("{}, {}", server.pod, server.role),
            );
            for check in &server.checks {
                let name = Span::new(TextStyle::Faint, format!("  {:<14}", check.name));
                out.push_wrapped(vec![name], TextStyle::Plain, &check.result);
            }
            out.end_line();
        }

        let width = (first_number - 1 + self.steps.len()).to_string().len();
        for (number, step) in (first_number..).zip(&self.steps) {
            let prefix = Span::plain(format!("  {number:>width$}  "));
            out.push_wrapped(vec![prefix], TextStyle::Plain, &step.description);
            let indent = || vec![Span::plain(" ".repeat(width + 4))];
            if step.is_irreversible {
                out.push_wrapped(
                    indent(),
                    TextStyle::Warning,
                    "irreversible: no abort after this step",
                );
            }
            if let Some(server) = &step.api_server_response {
                out.push_wrapped(indent(), TextStyle::Faint, &format!("API server: {server}"));
            }
        }
        out.end_line();
        self.render_notes(Weight::Detail, out);
        self.render_notes(Weight::Warning, out);
    }

    fn render_answers(&self, out: &mut StyledText) {
        let answers = [&self.clients, &self.data, &self.undo].map(String::as_str);
        let has_loss = !self.possible_data_losses.is_empty();
        render_answers(&self.title, answers, has_loss, out);
    }

    fn render_notes(&self, weight: Weight, out: &mut StyledText) {
        let prefix = match weight {
            Weight::Warning => Span::new(TextStyle::Warning, "! "),
            _ => Span::plain("- "),
        };
        let notes = Vec::from_iter(self.notes.iter().filter(|note| note.weight == weight));
        for note in &notes {
            out.push_note(vec![prefix.clone()], TextStyle::Plain, note);
        }
        if !notes.is_empty() {
            out.end_line();
        }
    }
}

impl CommandOutput for PlanOutput {
    const KIND: &'static str = "Plan";

    fn render(&self, wide: bool, out: &mut StyledText) {
        // The responses of the API server are about steps.
        if wide || self.is_validated_by_api_server {
            self.render_in_full(1, out);
            out.push_line(TextStyle::Faint, "Nothing was changed.");
        } else {
            self.render_briefly(None, out);
            out.push_line(
                TextStyle::Faint,
                "Nothing was changed. -o wide shows all steps and notes.",
            );
        }
    }

    fn name_lines(&self) -> Vec<String> {
        self.steps.iter().map(|step| step.id.clone()).collect()
    }

    fn exit_status(&self) -> Exit {
        self.exit
    }
}

/// Writes how every plan begins: what clients notice, what happens to the data, and the way back.
pub fn render_answers(
    title: &str,
    [clients, data, undo]: [&str; 3],
    has_loss: bool,
    out: &mut StyledText,
) {
    out.push_wrapped(Vec::new(), TextStyle::Heading, title);
    out.end_line();
    let data_style = if has_loss {
        TextStyle::Error
    } else {
        TextStyle::Plain
    };
    for (question, style, answer) in [
        ("clients", TextStyle::Plain, clients),
        ("data", data_style, data),
        ("undo", TextStyle::Plain, undo),
    ] {
        let label = Span::new(TextStyle::Heading, format!("  {question:<9}"));
        out.push_wrapped(vec![label], style, answer);
    }
    out.end_line();
}
