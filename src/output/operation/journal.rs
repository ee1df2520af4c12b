//! The journal of a cluster, and those of a namespace.

use jiff::Timestamp;
use serde::Serialize;

use crate::decide::finding::NextCommand;
use crate::decide::operation::journal::{self, Outcome};
use crate::failure::Exit;
use crate::model::names::Target;
use crate::output::Screen;
use crate::output::command_line::OwnFlags;
use crate::output::style::Label;
use crate::output::styled::{Column, Span, Styled};

/// The unfinished operation of a cluster, and earlier ones.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Journal"))]
pub struct JournalStatus {
    pub namespace: String,
    /// The name of the StatefulSet.
    pub name: String,
    /// The unfinished operation, if there is one.
    pub current: Option<CurrentOperation>,
    /// How `stop` stopped the cluster. `null`: it did not.
    pub stopped: Option<StoppedStatus>,
    /// The last ten operations, the newest first.
    pub history: Vec<PastStatus>,
    /// How to continue.
    pub next: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Current"))]
pub struct CurrentOperation {
    /// The command, for example `stop`.
    pub operation: String,
    pub aborting: bool,
    /// The client that carries it out. `null`: none, so any client can resume it.
    pub holder: Option<String>,
    pub started: Timestamp,
    /// The last heartbeat of the client, by its own clock.
    pub renewed: Timestamp,
    pub steps: Vec<StepStatus>,
    pub can_abort: bool,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StepStatus {
    pub id: String,
    /// `done`, `begun` (`operation resume` checks whether it was completed) or `open`.
    pub state: String,
    pub does: String,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StoppedStatus {
    pub at: Timestamp,
    pub by: String,
    /// The pod that stopped last. It is bootstrapped first.
    pub last: String,
    /// The content of its `grastate.dat`.
    pub position: Option<String>,
    pub replicas: u32,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PastStatus {
    pub operation: String,
    pub by: String,
    pub started: Timestamp,
    pub ended: Timestamp,
    pub outcome: Outcome,
    /// It was given up before it was finished (`operation abort --give-up`).
    pub given_up: bool,
    pub steps: u32,
}

impl JournalStatus {
    #[must_use]
    pub fn new(target: &Target, journal: &journal::Journal, flags: &OwnFlags) -> Self {
        let current = journal.current.as_ref().map(current);
        let line = |verb: &[&str]| {
            let words = ["operation", verb[0], &target.name]
                .into_iter()
                .chain(verb[1..].iter().copied());
            flags.line(
                &NextCommand::Plugin(words.map(str::to_owned).collect()),
                &target.namespace,
            )
        };
        let next = current.as_ref().map_or_else(Vec::new, |current| {
            let abort: &[&str] = if current.can_abort && !current.aborting {
                &["abort"]
            } else {
                &["abort", "--give-up"]
            };
            vec![line(&["resume"]), line(abort)]
        });
        Self {
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            current,
            stopped: journal.stopped.as_ref().map(|stopped| StoppedStatus {
                at: stopped.at,
                by: stopped.by.clone(),
                last: stopped.last.pod(&target.name),
                position: stopped
                    .positions
                    .get(&stopped.last)
                    .map(|closed| closed.told()),
                replicas: stopped.range.replicas,
            }),
            history: journal.history.iter().map(past).collect(),
            next,
        }
    }

    fn operation(&self, current: &CurrentOperation, out: &mut Styled) {
        let verb = if current.aborting {
            format!("{}, being reverted", current.operation)
        } else {
            current.operation.clone()
        };
        let holder = current.holder.as_deref().map_or_else(
            || "not being carried out now".to_owned(),
            |who| {
                format!(
                    "carried out by {who}, last heartbeat {:.0}",
                    current.renewed
                )
            },
        );
        out.line(Label::Warning, format!("unfinished: {verb}"));
        out.hanging(
            vec![Span::plain("  ")],
            Label::Plain,
            &format!("started {:.0}; {holder}", current.started),
        );
        for step in &current.steps {
            let label = if step.state == "open" {
                Label::Faint
            } else {
                Label::Plain
            };
            out.hanging(
                vec![Span::new(label, format!("  {:<6} ", step.state))],
                label,
                &step.does,
            );
        }
        for next in &self.next {
            out.plain("  → ").line(Label::Command, next.as_str());
        }
    }
}

fn current(operation: &journal::Operation) -> CurrentOperation {
    let begun = operation.begun.iter().map(|step| StepStatus {
        id: step.id.clone(),
        state: if step.done { "done" } else { "begun" }.to_owned(),
        does: operation.describe_step(&step.id).to_owned(),
    });
    let is_begun = |id: &str| operation.begun.iter().any(|step| step.id == id);
    let open = operation
        .plan
        .steps
        .iter()
        .filter(|step| !operation.aborting && !is_begun(&step.id));
    let open = open.map(|step| StepStatus {
        id: step.id.clone(),
        state: "open".to_owned(),
        does: step.say.clone(),
    });
    CurrentOperation {
        operation: operation.goal.verb().to_owned(),
        aborting: operation.aborting,
        holder: operation.holder.as_ref().map(|holder| holder.who.clone()),
        started: operation.started,
        renewed: operation.renewed,
        steps: begun.chain(open).collect(),
        can_abort: operation.can_abort(),
    }
}

fn past(past: &journal::Past) -> PastStatus {
    PastStatus {
        operation: past.goal.verb().to_owned(),
        by: past.by.clone(),
        started: past.started,
        ended: past.ended,
        outcome: past.outcome,
        given_up: past.given_up,
        steps: past.steps,
    }
}

const fn outcome(past: &PastStatus) -> &'static str {
    match past.outcome {
        _ if past.given_up => "given up",
        Outcome::Done => "done",
        Outcome::Aborted => "reverted",
        Outcome::Orphaned => "its StatefulSet was deleted",
        Outcome::Refused => "refused, nothing was changed",
        Outcome::Replaced => "replaced by another operation",
    }
}

impl Screen for JournalStatus {
    const KIND: &'static str = "Journal";

    fn screen(&self, _wide: bool, out: &mut Styled) {
        match &self.current {
            Some(current) => self.operation(current, out),
            None => out.line(
                Label::Plain,
                format!("{}: no operation is unfinished", self.name),
            ),
        }
        if let Some(stopped) = &self.stopped {
            let position = stopped.position.as_deref().unwrap_or("not read");
            let text = format!(
                "stopped {:.0} by {}; {} stopped last: {position}",
                stopped.at, stopped.by, stopped.last
            );
            out.hanging(Vec::new(), Label::Plain, &text);
        }
        if !self.history.is_empty() {
            let columns = ["ENDED", "OPERATION", "OUTCOME", "STEPS", "BY"]
                .map(|head| Column { head, yields: 0 });
            let row = |past: &PastStatus| {
                let steps = past.steps.to_string();
                [
                    &format!("{:.0}", past.ended),
                    &past.operation,
                    outcome(past),
                    &steps,
                    &past.by,
                ]
                .map(Span::plain)
                .to_vec()
            };
            out.table(&columns, &self.history.iter().map(row).collect::<Vec<_>>());
        }
    }

    fn names(&self) -> Vec<String> {
        vec![format!("statefulset/{}", self.name)]
    }

    fn exit(&self) -> Exit {
        Exit::Ok
    }
}

/// All journals of a namespace.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct JournalList {
    pub items: Vec<JournalStatus>,
}

impl Screen for JournalList {
    const KIND: &'static str = "JournalList";

    fn screen(&self, _wide: bool, out: &mut Styled) {
        if self.items.is_empty() {
            out.line(
                Label::Plain,
                "No operation has been started in this namespace.",
            );
            return;
        }
        let columns = ["NAME", "OPERATION", "STATE", "BY"].map(|head| Column { head, yields: 0 });
        let row = |journal: &JournalStatus| {
            let (operation, state, by) = match (&journal.current, journal.history.first()) {
                (Some(current), _) => {
                    let done = current
                        .steps
                        .iter()
                        .filter(|step| step.state == "done")
                        .count();
                    let state = format!("unfinished, {done} of {} steps", current.steps.len());
                    (
                        current.operation.as_str(),
                        state,
                        current.holder.clone().unwrap_or_else(|| "–".to_owned()),
                    )
                }
                (None, Some(past)) => (
                    past.operation.as_str(),
                    outcome(past).to_owned(),
                    past.by.clone(),
                ),
                (None, None) => ("–", "–".to_owned(), "–".to_owned()),
            };
            [journal.name.as_str(), operation, &state, &by]
                .map(Span::plain)
                .to_vec()
        };
        out.table(&columns, &self.items.iter().map(row).collect::<Vec<_>>());
    }

    fn names(&self) -> Vec<String> {
        self.items.iter().flat_map(JournalStatus::names).collect()
    }

    fn exit(&self) -> Exit {
        Exit::Ok
    }
}
