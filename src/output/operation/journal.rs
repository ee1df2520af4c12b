//! The output of `operation show` and `operation list`.

use jiff::Timestamp;
use serde::Serialize;

use crate::decide::finding::NextCommand;
use crate::decide::operation::lifecycle::journal::{self, Outcome};
use crate::failure::Exit;
use crate::model::names::Target;
use crate::output::CommandOutput;
use crate::output::command_line::InheritedFlags;
use crate::output::style::TextStyle;
use crate::output::styled::{Column, Span, StyledText};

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
    /// The details that the `stop` command saved when it stopped the cluster. `null` if the cluster
    /// was not stopped with that command.
    pub stopped: Option<StoppedStatus>,
    /// The last ten operations, the newest first.
    pub history: Vec<PastOperationStatus>,
    /// The commands that resume or abort the unfinished operation.
    #[serde(rename = "next")]
    pub next_commands: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "Current"))]
pub struct CurrentOperation {
    /// The command, for example `stop`.
    pub operation: String,
    #[serde(rename = "aborting")]
    pub is_aborting: bool,
    /// The client that is running the operation. `null` if no client is; any client can then resume
    /// it.
    pub holder: Option<String>,
    #[serde(rename = "started")]
    pub started_at: Timestamp,
    /// The last heartbeat of the client, by its own clock.
    #[serde(rename = "renewed")]
    pub renewed_at: Timestamp,
    pub steps: Vec<StepStatus>,
    pub can_abort: bool,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StepStatus {
    pub id: String,
    /// The state of the step: `done`, `begun` (`operation resume` checks whether it was completed)
    /// or `open` (not started).
    pub state: String,
    #[serde(rename = "does")]
    pub description: String,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StoppedStatus {
    #[serde(rename = "at")]
    pub stopped_at: Timestamp,
    #[serde(rename = "by")]
    pub stopped_by: String,
    /// The pod that was stopped last. The cluster is bootstrapped from it at the next start.
    #[serde(rename = "last")]
    pub last_pod: String,
    /// The position in the `grastate.dat` of the pod that stopped last.
    pub position: Option<String>,
    pub replicas: u32,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[cfg_attr(test, schemars(rename = "PastStatus"))]
pub struct PastOperationStatus {
    pub operation: String,
    #[serde(rename = "by")]
    pub run_by: String,
    #[serde(rename = "started")]
    pub started_at: Timestamp,
    #[serde(rename = "ended")]
    pub ended_at: Timestamp,
    pub outcome: Outcome,
    /// Whether the operation was given up before it was finished (`operation abort --give-up`).
    #[serde(rename = "givenUp")]
    pub is_given_up: bool,
    #[serde(rename = "steps")]
    pub step_count: u32,
}

impl JournalStatus {
    #[must_use]
    pub fn new(target: &Target, journal: &journal::Journal, flags: &InheritedFlags) -> Self {
        let current = journal.current.as_ref().map(current_operation_status);
        let operation_command = |verb: &[&str]| {
            let words = ["operation", verb[0], &target.name]
                .into_iter()
                .chain(verb[1..].iter().copied());
            flags.format_command(
                &NextCommand::Plugin(words.map(str::to_owned).collect()),
                &target.namespace,
            )
        };

        let next_commands = current.as_ref().map_or_else(Vec::new, |current| {
            let abort: &[&str] = if current.can_abort && !current.is_aborting {
                &["abort"]
            } else {
                &["abort", "--give-up"]
            };
            vec![operation_command(&["resume"]), operation_command(abort)]
        });

        Self {
            namespace: target.namespace.clone(),
            name: target.name.clone(),
            current,
            stopped: journal.stop_record.as_ref().map(|stopped| StoppedStatus {
                stopped_at: stopped.stopped_at,
                stopped_by: stopped.stopped_by.clone(),
                last_pod: stopped.last_stopped_member.pod_name(&target.name),
                position: stopped
                    .grastates
                    .get(&stopped.last_stopped_member)
                    .map(|closed| closed.describe()),
                replicas: stopped.original_ordinals.replicas,
            }),
            history: journal.history.iter().map(past_operation_status).collect(),
            next_commands,
        }
    }

    fn render_unfinished(&self, current: &CurrentOperation, out: &mut StyledText) {
        let verb = if current.is_aborting {
            format!("{}, being reverted", current.operation)
        } else {
            current.operation.clone()
        };
        let holder = current.holder.as_deref().map_or_else(
            || "not being carried out now".to_owned(),
            |who| {
                format!(
                    "carried out by {who}, last heartbeat {:.0}",
                    current.renewed_at
                )
            },
        );

        out.push_line(TextStyle::Warning, format!("unfinished: {verb}"));
        out.push_wrapped(
            vec![Span::plain("  ")],
            TextStyle::Plain,
            &format!("started {:.0}; {holder}", current.started_at),
        );

        for step in &current.steps {
            let label = if step.state == "open" {
                TextStyle::Faint
            } else {
                TextStyle::Plain
            };
            out.push_wrapped(
                vec![Span::new(label, format!("  {:<6} ", step.state))],
                label,
                &step.description,
            );
        }
        for command in &self.next_commands {
            out.push_plain("  → ")
                .push_line(TextStyle::Command, command.as_str());
        }
    }
}

fn current_operation_status(operation: &journal::Operation) -> CurrentOperation {
    let started_steps = operation.started_steps.iter().map(|step| StepStatus {
        id: step.id.clone(),
        state: if step.is_done { "done" } else { "begun" }.to_owned(),
        description: operation.describe_step(&step.id).to_owned(),
    });

    let is_begun = |id: &str| operation.started_steps.iter().any(|step| step.id == id);
    let remaining_steps = operation
        .confirmed_plan
        .steps
        .iter()
        .filter(|step| !operation.is_aborting && !is_begun(&step.id));
    let remaining_steps = remaining_steps.map(|step| StepStatus {
        id: step.id.clone(),
        state: "open".to_owned(),
        description: step.description.clone(),
    });

    CurrentOperation {
        operation: operation.goal.command_name().to_owned(),
        is_aborting: operation.is_aborting,
        holder: operation
            .holder
            .as_ref()
            .map(|holder| holder.user_at_host.clone()),
        started_at: operation.started_at,
        renewed_at: operation.lock_renewed_at,
        steps: started_steps.chain(remaining_steps).collect(),
        can_abort: operation.can_abort(),
    }
}

fn past_operation_status(past: &journal::FinishedOperation) -> PastOperationStatus {
    PastOperationStatus {
        operation: past.goal.command_name().to_owned(),
        run_by: past.ended_by.clone(),
        started_at: past.started_at,
        ended_at: past.ended_at,
        outcome: past.outcome,
        is_given_up: past.was_given_up,
        step_count: past.step_count,
    }
}

const fn describe_outcome(past: &PastOperationStatus) -> &'static str {
    match past.outcome {
        _ if past.is_given_up => "given up",
        Outcome::Done => "done",
        Outcome::Aborted => "reverted",
        Outcome::Orphaned => "its StatefulSet was deleted",
        Outcome::Refused => "refused, nothing was changed",
        Outcome::Replaced => "replaced by another operation",
    }
}

impl CommandOutput for JournalStatus {
    const KIND: &'static str = "Journal";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        match &self.current {
            Some(current) => self.render_unfinished(current, out),
            None => out.push_line(
                TextStyle::Plain,
                format!("{}: no operation is unfinished", self.name),
            ),
        }

        if let Some(stopped) = &self.stopped {
            let position = stopped.position.as_deref().unwrap_or("not read");
            let text = format!(
                "stopped {:.0} by {}; {} stopped last: {position}",
                stopped.stopped_at, stopped.stopped_by, stopped.last_pod
            );
            out.push_wrapped(Vec::new(), TextStyle::Plain, &text);
        }

        if !self.history.is_empty() {
            let columns = ["ENDED", "OPERATION", "OUTCOME", "STEPS", "BY"].map(|header| Column {
                header,
                drop_priority: 0,
            });
            let row = |past: &PastOperationStatus| {
                let steps = past.step_count.to_string();
                [
                    &format!("{:.0}", past.ended_at),
                    &past.operation,
                    describe_outcome(past),
                    &steps,
                    &past.run_by,
                ]
                .map(Span::plain)
                .to_vec()
            };
            out.push_table(&columns, &self.history.iter().map(row).collect::<Vec<_>>());
        }
    }

    fn name_lines(&self) -> Vec<String> {
        vec![format!("statefulset/{}", self.name)]
    }

    fn exit_status(&self) -> Exit {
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

impl CommandOutput for JournalList {
    const KIND: &'static str = "JournalList";

    fn render(&self, _wide: bool, out: &mut StyledText) {
        if self.items.is_empty() {
            out.push_line(
                TextStyle::Plain,
                "No operation has been started in this namespace.",
            );
            return;
        }

        let columns = ["NAME", "OPERATION", "STATE", "BY"].map(|header| Column {
            header,
            drop_priority: 0,
        });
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
                    describe_outcome(past).to_owned(),
                    past.run_by.clone(),
                ),
                (None, None) => ("–", "–".to_owned(), "–".to_owned()),
            };
            [journal.name.as_str(), operation, &state, &by]
                .map(Span::plain)
                .to_vec()
        };
        out.push_table(&columns, &self.items.iter().map(row).collect::<Vec<_>>());
    }

    fn name_lines(&self) -> Vec<String> {
        self.items
            .iter()
            .flat_map(JournalStatus::name_lines)
            .collect()
    }

    fn exit_status(&self) -> Exit {
        Exit::Ok
    }
}
