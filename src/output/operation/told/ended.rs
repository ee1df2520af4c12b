//! The message for every end of an operation.

use std::collections::BTreeMap;

use crate::carry_out::operation::OperationEnd;
use crate::decide::finding::NextCommand;
use crate::decide::operation::bootstrap::bootstrap_name;
use crate::decide::operation::goal::Goal;
use crate::decide::operation::journal::{Journal, Operation};
use crate::decide::operation::plan::Refusal;
use crate::decide::operation::procedure::Completion;
use crate::decide::rules::operations as rules;
use crate::failure::Exit;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::{Ended, OperationMessages, OperationOutput};

impl OperationMessages<'_> {
    /// Every end but a failure.
    #[must_use]
    pub fn ended(
        &self,
        end: OperationEnd,
        operation: &Operation,
        journal: &Journal,
    ) -> OperationOutput {
        let begun = operation.begun.iter().map(|step| step.id.clone()).collect();
        let can_abort = operation.can_abort() && !operation.aborting;
        let (name, verb) = (&self.target.name, self.goal.verb());
        let ways = |ended: Ended| {
            let ended = ended.next(self.resume());
            if can_abort {
                ended.next(self.abort())
            } else {
                ended
            }
        };
        let ended = match end {
            OperationEnd::Done { seen, .. } if operation.aborting => {
                let reverted = Completion::new(format!("The {verb} of {name} was reverted."));
                self.completed(
                    "aborted",
                    operation
                        .task
                        .abort_summary(&seen, &operation.memo, reverted),
                )
            }
            OperationEnd::Done { seen, remarks } => {
                let images = if self.goal == Goal::Upgrade {
                    Vec::new()
                } else {
                    other_images(&operation.memo.images, &seen)
                };
                let done = self.completed(
                    "done",
                    operation.completion(&seen, journal.stopped.as_ref()),
                );
                images.into_iter().chain(remarks).fold(done, Ended::note)
            }
            OperationEnd::Stopped { after } => {
                let step = after.as_deref().map(|id| operation.describe_step(id));
                let after = step.map_or_else(
                    || "before the first step".to_owned(),
                    |step| format!("after the step \"{step}\""),
                );
                ways(self.end(
                    "interrupted",
                    Exit::Interrupted,
                    format!("Stopped {after}. The {verb} of {name} is unfinished."),
                ))
            }
            OperationEnd::OnHold {
                bootstrap_node,
                container,
            } => self.on_hold(bootstrap_node, &container),
            OperationEnd::TimedOut { waiting_for } => {
                let message = format!(
                    "Time limit exceeded: {waiting_for}. The {verb} of {name} is unfinished."
                );
                let ended = ways(self.end("timedOut", Exit::TimedOut, message));
                if can_abort {
                    ended
                } else {
                    ended.next(self.give_up())
                }
            }
            // If nothing was changed, there is nothing to resume.
            OperationEnd::Refused(mut refusal) if journal.current.is_none() => {
                refusal.by_hand.retain(|command| !of_operation(command));
                return self.refused(&refusal, false);
            }
            OperationEnd::Refused(refusal) => {
                return self.refused(&self.with_resume(refusal), true);
            }
            OperationEnd::Changed(plan) => {
                let reasons = plan
                    .steps
                    .iter()
                    .map(|step| format!("remaining step: {}", step.say));
                let summary = format!(
                    "{name} has changed: the remaining steps are not those that were confirmed"
                );
                return self.refused(
                    &self.with_resume(Refusal::new(&rules::OTHER_PLAN, summary).because(reasons)),
                    true,
                );
            }
            OperationEnd::TakenOver => {
                let summary = format!(
                    "another run has taken over the {verb} of {name}; this one changes nothing more"
                );
                let refusal = Refusal::new(&rules::TAKEN_OVER, summary)
                    .plugin(&format!("operation show {name}"));
                return self.refused(&refusal, true);
            }
            OperationEnd::Failed(failure) => self.end("failed", Exit::Failed, failure.message),
        };
        OperationOutput::Ended(ended.begun(begun))
    }

    /// How to check the data, and how to continue; `operation abort` is not possible any more.
    fn on_hold(&self, bootstrap_node: Ordinal, container: &str) -> Ended {
        let (name, verb) = (&self.target.name, self.goal.verb());
        let pod = bootstrap_name(name, bootstrap_node);
        let message = format!(
            "{pod} is bootstrapped, and is the only member of {name}. No Service selects it, except the one by which the members find \
             each other. Check its data, then resume: the others join, and clients reach each member as soon as it is Ready. The {verb} of \
             {name} is unfinished."
        );
        let check = [
            "exec", "-it", &pod, "-c", container, "--", "mariadb", "-uroot", "-p",
        ]
        .map(str::to_owned);
        let check = self.flags.line(
            &NextCommand::Kubectl(check.to_vec()),
            &self.target.namespace,
        );
        self.end("onHold", Exit::Ok, message)
            .next(check)
            .next(self.resume())
    }

    fn with_resume(&self, refusal: Refusal) -> Refusal {
        // A refusal that names one of them knows which one helps: the other may end in the same refusal.
        if refusal.by_hand.iter().any(of_operation) {
            return refusal;
        }
        refusal.plugin(&format!("operation resume {}", self.target.name))
    }

    fn completed(&self, outcome: &str, completion: Completion) -> Ended {
        let next = completion
            .next
            .iter()
            .map(|command| self.flags.line(command, &self.target.namespace));
        next.fold(self.end(outcome, Exit::Ok, completion.message), Ended::next)
    }
}

/// `operation …`.
fn of_operation(command: &NextCommand) -> bool {
    matches!(command, NextCommand::Plugin(words) if words.first().is_some_and(|word| word == "operation"))
}

/// Pods that run another image than before, under the same name or not (safety B8).
fn other_images(before: &BTreeMap<String, String>, seen: &Snapshot) -> Vec<String> {
    let container = &seen.objects.stateful_set.layout.container;
    let pods = seen
        .members
        .values()
        .filter_map(|member| member.pod.as_ref());
    let now = pods.filter_map(|pod| {
        Some((
            pod,
            pod.containers.iter().find(|own| own.name == *container)?,
        ))
    });
    let changed = now.filter_map(|(pod, own)| {
        Some((
            pod,
            own,
            before
                .get(&pod.name)
                .filter(|image| **image != own.image_id)?,
        ))
    });
    changed
        .map(|(pod, own, before)| {
            format!(
                "{} runs another image than before: {}, not {before}",
                pod.name, own.image_id
            )
        })
        .collect()
}
