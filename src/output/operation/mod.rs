//! Screens of operations: the plan, the result, a refusal, the journal.

mod journal;
mod refusal;
mod told;

#[cfg(test)]
mod tests;

use serde::Serialize;

use crate::carry_out::operation::OperationEvent;
use crate::decide::operation::goal::Goal;
use crate::decide::operation::plan::{Plan, Scorecard, Step};
use crate::failure::Exit;
use crate::model::names::Target;

use super::Screen;
use super::style::Label;
use super::styled::{Span, Styled};

pub use journal::{JournalList, JournalStatus};
pub use refusal::Refused;
pub use told::{OperationMessages, OperationOutput};

/// The plan of a command with `--dry-run`.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Planned {
    pub namespace: String,
    /// The name of the StatefulSet.
    pub name: String,
    /// The command, for example `stop`.
    pub operation: String,
    /// The pod, of a command about one pod.
    pub pod: Option<String>,
    /// Of a switchover or failover: what was checked on each server.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub servers: Vec<CheckedServer>,
    pub steps: Vec<PlannedStep>,
    /// What could be lost. Empty: nothing.
    pub losses: Vec<String>,
    pub notes: Vec<String>,
    /// Whether the API server checked the plan.
    pub validated: bool,
    /// Another one than 0: the API server would not accept a step.
    #[serde(skip)]
    pub exit: Exit,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PlannedStep {
    pub id: String,
    pub does: String,
    /// Irreversible: after this step the operation cannot be aborted.
    pub no_return: bool,
    /// With `--dry-run=server`: `accepted`, or why not. `null`: the API server was not asked.
    pub server: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CheckedServer {
    pub pod: String,
    /// `old primary`, `new primary` or `replica`.
    pub role: &'static str,
    pub checks: Vec<ServerCheck>,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ServerCheck {
    pub name: &'static str,
    /// For people; `status` has the values for scripts.
    pub result: String,
}

impl From<&Scorecard> for CheckedServer {
    fn from(card: &Scorecard) -> Self {
        let checks = card
            .checks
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

impl Planned {
    /// `answers`: the response of the API server to each step, if it was queried.
    #[must_use]
    pub fn new(
        target: &Target,
        goal: Goal,
        plan: &Plan,
        answers: Option<&[Option<String>]>,
    ) -> Self {
        let step = |(number, step): (usize, &Step)| PlannedStep {
            id: step.id.clone(),
            does: step.say.clone(),
            no_return: step.no_return,
            server: answers.and_then(|answers| answers.get(number).cloned().flatten()),
        };
        Self {
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            operation: goal.verb().to_owned(),
            pod: None,
            servers: plan.scorecards.iter().map(CheckedServer::from).collect(),
            steps: plan.steps.iter().enumerate().map(step).collect(),
            losses: plan.losses.iter().map(|loss| loss.0.clone()).collect(),
            notes: plan.notes.clone(),
            validated: answers.is_some(),
            exit: Exit::Ok,
        }
    }

    /// What is shown before the question, too.
    pub fn steps(&self, out: &mut Styled) {
        for server in &self.servers {
            out.line(Label::Heading, format!("{}, {}", server.pod, server.role));
            for check in &server.checks {
                out.hanging(
                    vec![Span::new(Label::Faint, format!("  {:<14}", check.name))],
                    Label::Plain,
                    &check.result,
                );
            }
            out.line(Label::Plain, "");
        }
        out.line(
            Label::Heading,
            format!(
                "{} {}",
                self.operation,
                self.pod.as_ref().unwrap_or(&self.name)
            ),
        );
        let width = self.steps.len().to_string().len();
        for (number, step) in self.steps.iter().enumerate() {
            let first = Span::plain(format!("  {:>width$}  ", number + 1));
            out.hanging(vec![first], Label::Plain, &step.does);
            let indent = " ".repeat(width + 4);
            if step.no_return {
                out.hanging(
                    vec![Span::plain(indent.clone())],
                    Label::Warning,
                    "irreversible: cannot be undone after this step",
                );
            }
            if let Some(server) = &step.server {
                out.hanging(
                    vec![Span::plain(indent)],
                    Label::Faint,
                    &format!("API server: {server}"),
                );
            }
        }
        for loss in &self.losses {
            out.hanging(vec![Span::new(Label::Error, "lost: ")], Label::Error, loss);
        }
        for note in &self.notes {
            out.hanging(Vec::new(), Label::Plain, note);
        }
    }
}

impl Screen for Planned {
    const KIND: &'static str = "Plan";

    fn screen(&self, _wide: bool, out: &mut Styled) {
        self.steps(out);
        out.line(Label::Faint, "Nothing was changed.");
    }

    fn names(&self) -> Vec<String> {
        self.steps.iter().map(|step| step.id.clone()).collect()
    }

    fn exit(&self) -> Exit {
        self.exit
    }
}

/// The result of an operation.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Ended {
    pub namespace: String,
    /// The name of the StatefulSet.
    pub name: String,
    /// The command, for example `stop`.
    pub operation: String,
    /// `done`, `nothingToDo`, `wouldWait`, `aborted`, `declined`, `notConfirmed`, `interrupted`, `timedOut`, `failed`, `asked`, `onHold`, `givenUp`, `wouldGiveUp`.
    pub outcome: String,
    pub message: String,
    /// The steps that have begun, in their order.
    pub begun: Vec<String>,
    /// Remarks.
    pub notes: Vec<String>,
    /// What to run next.
    pub next: Vec<String>,
    pub exit_code: u8,
    #[serde(skip)]
    pub exit: Exit,
}

impl Ended {
    #[must_use]
    pub fn new(
        target: &Target,
        operation: &str,
        outcome: &str,
        exit: Exit,
        message: impl Into<String>,
    ) -> Self {
        Self {
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            operation: operation.to_owned(),
            outcome: outcome.to_owned(),
            message: message.into(),
            begun: Vec::new(),
            notes: Vec::new(),
            next: Vec::new(),
            exit_code: exit.code(),
            exit,
        }
    }

    #[must_use]
    pub fn next(mut self, line: String) -> Self {
        self.next.push(line);
        self
    }

    #[must_use]
    pub fn note(mut self, note: String) -> Self {
        self.notes.push(note);
        self
    }

    #[must_use]
    pub fn begun(self, begun: Vec<String>) -> Self {
        Self { begun, ..self }
    }
}

impl Screen for Ended {
    const KIND: &'static str = "Operation";

    fn screen(&self, _wide: bool, out: &mut Styled) {
        let label = match self.exit {
            Exit::Ok => Label::Good,
            Exit::Failed => Label::Error,
            _ => Label::Warning,
        };
        out.hanging(Vec::new(), label, &self.message);
        for note in &self.notes {
            out.hanging(Vec::new(), Label::Warning, note);
        }
        for next in &self.next {
            out.plain("  → ").line(Label::Command, next.as_str());
        }
    }

    fn names(&self) -> Vec<String> {
        vec![format!("statefulset/{}", self.name)]
    }

    fn exit(&self) -> Exit {
        self.exit
    }
}

/// A line of `-o jsonl` while an operation is running.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Progress {
    /// `begins`, `waits`, `again`, `willStop`.
    pub event: String,
    pub step: Option<String>,
    pub number: Option<usize>,
    pub total: Option<usize>,
    pub message: String,
}

impl Progress {
    #[must_use]
    pub fn new(event: &OperationEvent<'_>) -> Self {
        let plain = |event: &str, message: &str| Self {
            event: event.to_owned(),
            step: None,
            number: None,
            total: None,
            message: message.to_owned(),
        };
        match event {
            OperationEvent::Begins {
                number,
                total,
                step,
            } => Self {
                step: Some(step.id.clone()),
                number: Some(*number),
                total: Some(*total),
                ..plain("begins", &step.say)
            },
            OperationEvent::Waits { why } => plain("waits", why),
            OperationEvent::Again { why } => plain("again", why),
            OperationEvent::WillStop => plain(
                "willStop",
                "stopping after this step; press Ctrl-C again to exit at once",
            ),
        }
    }

    /// For users, on stderr.
    pub fn tell(&self, out: &mut Styled) {
        let (first, label, text) = self.parts();
        out.hanging(vec![first], label, &text);
    }

    /// The same for a log.
    #[must_use]
    pub fn line(&self) -> String {
        let (first, _, text) = self.parts();
        format!("{}{text}", first.text)
    }

    fn parts(&self) -> (Span, Label, String) {
        let (indent, message) = (Span::plain("      "), self.message.clone());
        match (self.number.zip(self.total), self.event.as_str()) {
            (Some((number, total)), _) => (
                Span::new(Label::Heading, format!("[{number}/{total}] ")),
                Label::Plain,
                message,
            ),
            (None, "waits") => (indent, Label::Faint, format!("waiting: {message}")),
            (None, "again") => (indent, Label::Warning, format!("checking again: {message}")),
            (None, _) => (Span::plain(""), Label::Warning, message),
        }
    }
}

impl Screen for Progress {
    const KIND: &'static str = "Progress";

    fn screen(&self, _wide: bool, out: &mut Styled) {
        self.tell(out);
    }

    fn names(&self) -> Vec<String> {
        Vec::new()
    }

    fn exit(&self) -> Exit {
        Exit::Ok
    }
}
