//! Messages of an operation: before it begins, how it ended, and how to continue.

mod ended;
mod given_up;
mod volumes;

use std::time::Duration;

use crate::api::writes::Denied;
use crate::carry_out::journal::{Held, Unwritten};
use crate::carry_out::operation::OperationEnd;
use crate::decide::finding::NextCommand;
use crate::decide::operation::goal::Goal;
use crate::decide::operation::intent::Intent;
use crate::decide::operation::journal::{Holder, Operation};
use crate::decide::operation::plan::{Plan, Refusal};
use crate::decide::operation::resumption::held_by;
use crate::decide::operation::task::Task;
use crate::decide::volumes::report::VolumeOutcome;
use crate::failure::{Exit, Failure, Kind};
use crate::model::fact::Why;
use crate::model::names::{Ordinal, Target};
use crate::output::command_line::OwnFlags;
use crate::output::style::Label;
use crate::output::styled::Styled;
use crate::output::volumes::VolumeChange;

use super::{Ended, Planned, Refused};

const NO_TERMINAL: &str = "Confirmation requires a terminal: add -y to confirm.";

/// The output of a command that changes something.
pub enum OperationOutput {
    Refused(Refused),
    Planned(Planned),
    Ended(Ended),
    Volumes(VolumeChange),
}

impl OperationOutput {
    /// Adds a sentence, given without its full stop, about the state in which the command ends.
    #[must_use]
    pub fn with_state(self, state: Option<&str>) -> Self {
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

/// What the messages are about.
#[derive(Clone)]
pub struct OperationMessages<'a> {
    pub target: &'a Target,
    pub goal: Goal,
    /// Of a command about one pod.
    pub ordinal: Option<Ordinal>,
    /// Of `scale`: the desired number of members.
    pub replicas: Option<u32>,
    /// The command, as it is typed; `None`: it was typed in an earlier run.
    pub words: Option<String>,
    pub flags: OwnFlags,
    /// `None`: it has not begun.
    task: Option<Task>,
}

impl<'a> OperationMessages<'a> {
    /// Of a command that starts an operation.
    #[must_use]
    pub fn of(target: &'a Target, intent: &Intent, flags: OwnFlags) -> Self {
        let words = Some(intent.words(&target.name));
        Self {
            target,
            goal: intent.goal(),
            ordinal: intent.pod(),
            replicas: intent.members(),
            words,
            flags,
            task: None,
        }
    }

    #[must_use]
    pub fn about(&self, task: &Task) -> Self {
        Self {
            task: Some(task.clone()),
            ..self.clone()
        }
    }

    /// With the progress that the journal has now.
    #[must_use]
    pub fn as_in(&self, held: &Held<'_>) -> Self {
        Self {
            task: held.operation().map(|operation| operation.task.clone()),
            ..self.clone()
        }
    }

    /// Of an operation that was started before.
    #[must_use]
    pub fn of_operation(target: &'a Target, operation: &Operation, flags: OwnFlags) -> Self {
        let replicas = operation.task.members();
        Self {
            target,
            goal: operation.goal,
            ordinal: operation.ordinal(),
            replicas,
            words: None,
            flags,
            task: None,
        }
    }
}

impl OperationMessages<'_> {
    fn line(&self, words: &str) -> String {
        self.flags
            .line(&NextCommand::plugin(words), &self.target.namespace)
    }

    /// The pod, or the whole cluster.
    #[must_use]
    pub fn subject(&self) -> String {
        self.ordinal.map_or_else(
            || self.target.name.clone(),
            |ordinal| ordinal.pod(&self.target.name),
        )
    }

    fn typed(&self) -> String {
        self.words
            .clone()
            .unwrap_or_else(|| format!("{} {}", self.goal.verb(), self.subject()))
    }

    /// `answers`: the response of the API server to each step.
    #[must_use]
    pub fn plan(&self, plan: &Plan, answers: Option<&[Option<String>]>) -> Planned {
        let pod = self.ordinal.map(|ordinal| ordinal.pod(&self.target.name));
        Planned {
            pod,
            ..Planned::new(self.target, self.goal, plan, answers)
        }
    }

    fn end(&self, outcome: &str, exit: Exit, message: impl Into<String>) -> Ended {
        Ended::new(self.target, self.goal.verb(), outcome, exit, message)
    }

    #[must_use]
    pub fn nothing(&self, why: String) -> OperationOutput {
        OperationOutput::Ended(self.end("nothingToDo", Exit::Ok, why))
    }

    #[must_use]
    pub fn reached(&self) -> OperationOutput {
        self.volumes(VolumeOutcome::NothingToDo).unwrap_or_else(|| {
            self.nothing(format!("there is nothing to do for {}", self.target.name))
        })
    }

    #[must_use]
    pub fn refused(&self, refusal: &Refusal, unfinished: bool) -> OperationOutput {
        OperationOutput::Refused(Refused::new(self.target, refusal, unfinished, &self.flags))
    }

    /// `answers`: the response of the API server to each step.
    #[must_use]
    pub fn planned(
        &self,
        plan: &Plan,
        answers: Option<&[Option<Result<(), Denied>>]>,
    ) -> OperationOutput {
        let said = |answer: &Option<Result<(), Denied>>| {
            answer.as_ref().map(|answer| match answer {
                Ok(()) => "accepted".to_owned(),
                Err(denied) => Why::from(denied.clone()).to_string(),
            })
        };
        let said: Option<Vec<Option<String>>> =
            answers.map(|answers| answers.iter().map(said).collect());
        let mut planned = self.plan(plan, said.as_deref());
        if let Some(failure) = answers.and_then(|answers| self.not_accepted(answers)) {
            planned.exit = failure.exit();
            // A request that belongs to no step has no line of its own.
            if planned.steps.iter().all(|step| {
                step.server
                    .as_ref()
                    .is_none_or(|server| server == "accepted")
            }) {
                planned.notes.push(failure.message);
            }
        }
        self.planned_volumes(plan, &planned)
            .unwrap_or(OperationOutput::Planned(planned))
    }

    /// The end of a command whose plan the API server would reject.
    ///
    /// # Errors
    /// `failure`, unless there is a result for each PVC.
    pub fn rejected(
        &self,
        failure: Failure,
        plan: &Plan,
        answers: &[Option<Result<(), Denied>>],
    ) -> Result<OperationOutput, Failure> {
        match self.planned(plan, Some(answers)) {
            volumes @ OperationOutput::Volumes(_) if failure.kind != Kind::Forbidden => Ok(volumes),
            _ => Err(failure),
        }
    }

    /// The failure for the first step that the API server would reject.
    #[must_use]
    pub fn not_accepted(&self, answers: &[Option<Result<(), Denied>>]) -> Option<Failure> {
        let denied = answers
            .iter()
            .flatten()
            .find_map(|answer| answer.as_ref().err())?;
        let kind = if matches!(denied, Denied::Forbidden(_)) {
            Kind::Forbidden
        } else {
            Kind::Other
        };
        if matches!(denied, Denied::Changed | Denied::Gone) {
            let text = format!(
                "another client changed the objects of this {} during every check; this command changed nothing",
                self.goal.verb()
            );
            return Some(Failure::new(kind, text).hint("run the command again in a minute"));
        }
        if let Denied::Undone(why) = denied {
            return Some(Failure::new(kind, format!("{why}; nothing was changed")));
        }
        let why = Why::from(denied.clone());
        let text = format!(
            "the API server would not accept a step of this {}: {why}; nothing was changed",
            self.goal.verb()
        );
        Some(Failure::new(kind, text).hint(format!(
            "see which one: {}",
            self.line(&format!("{} --dry-run=server", self.typed()))
        )))
    }

    #[must_use]
    pub fn question(&self) -> String {
        let to = self
            .replicas
            .map_or_else(String::new, |replicas| format!(" to {replicas}"));
        let verb = self.goal.verb();
        let verb = verb.strip_prefix("pvc ").map_or_else(
            || capital(verb),
            |verb| format!("{} the PVCs of", capital(verb)),
        );
        format!(
            "{verb} {}{to} in namespace {}?",
            self.subject(),
            self.target.namespace
        )
    }

    #[must_use]
    pub fn no_terminal(&self) -> OperationOutput {
        let ended = self.end(
            "notConfirmed",
            Exit::Refused,
            format!("{NO_TERMINAL} Nothing was changed."),
        );
        self.volumes(VolumeOutcome::NoTerminal)
            .unwrap_or(OperationOutput::Ended(ended))
    }

    #[must_use]
    pub fn declined(&self) -> OperationOutput {
        let ended = self.end("declined", Exit::Declined, "Nothing was changed.");
        self.volumes(VolumeOutcome::Declined)
            .unwrap_or(OperationOutput::Ended(ended))
    }

    #[must_use]
    pub fn nothing_to_resume(target: &Target) -> OperationOutput {
        let message = format!("No operation on {} is unfinished.", target.name);
        OperationOutput::Ended(Ended::new(
            target,
            "operation",
            "nothingToDo",
            Exit::Ok,
            message,
        ))
    }

    #[must_use]
    pub fn of_another_set(&self) -> OperationOutput {
        let name = &self.target.name;
        let message = format!(
            "The unfinished {} belongs to an older StatefulSet {name} that was deleted: there is nothing to continue. The next operation \
             on {name} moves it to the history.",
            self.goal.verb()
        );
        OperationOutput::Ended(self.end("nothingToDo", Exit::Ok, message))
    }

    pub fn watches(&self, holder: Option<&Holder>, silence: Duration, out: &mut Styled) {
        let who = holder.map_or("another run", |holder| holder.who.as_str());
        let text = format!(
            "{who} may still be running it: checking the heartbeat for {} s",
            silence.as_secs()
        );
        out.line(Label::Faint, text);
    }

    pub fn other_plan(&self, out: &mut Styled) {
        out.line(
            Label::Warning,
            "The cluster has changed: this is not the plan that was confirmed before.",
        );
    }

    /// # Errors
    /// The journal could not be written.
    pub fn not_taken(&self, why: Unwritten) -> Result<OperationOutput, Failure> {
        match why {
            Unwritten::TakenOver(holder) => self
                .ended_volumes(&OperationEnd::TakenOver)
                .unwrap_or_else(|| Ok(self.refused(&held_by(self.target, holder.as_ref()), true))),
            Unwritten::Failed(failure) => Err(failure),
        }
    }

    #[must_use]
    pub fn stands_already(&self) -> OperationOutput {
        let message = format!(
            "The {} of {} is not running now.",
            self.goal.verb(),
            self.target.name
        );
        OperationOutput::Ended(
            self.end("nothingToDo", Exit::Ok, message)
                .next(self.resume()),
        )
    }

    #[must_use]
    pub fn asked_to_stop(&self, holder: &Holder) -> OperationOutput {
        let message = format!(
            "{} is asked to stop the {} of {} after its current step.",
            holder.who,
            self.goal.verb(),
            self.target.name
        );
        OperationOutput::Ended(
            self.end("asked", Exit::Ok, message)
                .next(self.line(&format!("operation show {}", self.target.name))),
        )
    }

    fn resume(&self) -> String {
        self.line(&format!("operation resume {}", self.target.name))
    }

    fn abort(&self) -> String {
        self.line(&format!("operation abort {}", self.target.name))
    }

    fn give_up(&self) -> String {
        self.line(&format!("operation abort {} --give-up", self.target.name))
    }

    /// A failure in the middle, with the state it leaves.
    #[must_use]
    pub fn failed(&self, failure: Failure, operation: Option<&Operation>) -> Failure {
        let Some(operation) = operation else {
            return failure.and("nothing was changed");
        };
        let last = operation.begun.last();
        let state = last.map_or_else(
            || "no step was started".to_owned(),
            |begun| {
                format!(
                    "the last started step: {}",
                    operation.describe_step(&begun.id)
                )
            },
        );
        let ways = if operation.can_abort() {
            format!("continue: {}; undo: {}", self.resume(), self.abort())
        } else {
            format!(
                "continue: {}; or remove the lock and finish by hand: {}",
                self.resume(),
                self.give_up()
            )
        };
        failure.and(&state).hint(ways)
    }

    /// The cluster did not get ready by itself in time.
    #[must_use]
    pub fn waited(&self, why: &str, elapsed: Duration) -> OperationOutput {
        let name = &self.target.name;
        let message = format!(
            "Waited for {} s without success: {why}. Nothing was changed.",
            elapsed.as_secs()
        );
        OperationOutput::Ended(
            self.end("timedOut", Exit::TimedOut, message)
                .next(self.line(&format!("status {name}"))),
        )
    }

    /// The cluster may get ready by itself, and the command would only wait.
    #[must_use]
    pub fn would_wait(&self, why: &str, limit: Duration) -> OperationOutput {
        let message = format!(
            "The command would only wait, up to {} s: {why}.",
            limit.as_secs()
        );
        OperationOutput::Ended(self.end("wouldWait", Exit::Ok, message))
    }

    /// The second question was answered with no.
    #[must_use]
    pub fn left_open(&self, begun: &[String]) -> OperationOutput {
        let (name, verb) = (&self.target.name, self.goal.verb());
        let ended = self.end(
            "declined",
            Exit::Declined,
            format!("Nothing more was done. The {verb} of {name} is unfinished."),
        );
        OperationOutput::Ended(
            ended
                .begun(begun.to_vec())
                .next(self.resume())
                .next(self.abort()),
        )
    }
}

fn capital(word: &str) -> String {
    let mut letters = word.chars();
    letters.next().map_or_else(String::new, |first| {
        first.to_uppercase().collect::<String>() + letters.as_str()
    })
}
