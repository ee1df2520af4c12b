//! The message for every end of an operation.

use std::collections::BTreeMap;

use crate::carry_out::operation::OperationEnd;
use crate::decide::finding::NextCommand;
use crate::decide::operation::bootstrap::bootstrap_name;
use crate::decide::operation::goal::Goal;
use crate::decide::operation::journal::{Journal, Operation};
use crate::decide::operation::plan::Refusal;
use crate::decide::operation::scale::kept;
use crate::decide::operation::task::Task;
use crate::decide::operation::upgrade::told;
use crate::decide::rules::operations as rules;
use crate::decide::volumes::logs::are_comparable;
use crate::failure::Exit;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::topology::Topology;

use super::{Ended, OperationMessages, OperationOutput};

impl OperationMessages<'_> {
    /// Every end but a failure.
    #[must_use]
    pub fn ended(&self, end: OperationEnd, operation: Option<&Operation>, journal: &Journal) -> OperationOutput {
        let begun: Vec<String> =
            operation.map_or_else(Vec::new, |operation| operation.begun.iter().map(|step| step.id.clone()).collect());
        let (name, verb) = (&self.target.name, self.goal.verb());
        let ways = |ended: Ended| {
            let ended = ended.next(self.resume());
            if operation.is_some_and(|operation| operation.can_abort() && !operation.aborting) {
                ended.next(self.abort())
            } else {
                ended
            }
        };
        let ended = match end {
            OperationEnd::Done { .. } if self.goal == Goal::Restart && operation.is_some_and(|operation| operation.aborting) => {
                let message = format!("The restart of {name} was ended. Pods that have restarted stay as they are.");
                self.end("aborted", Exit::Ok, message)
            }
            OperationEnd::Done { seen, .. } if operation.is_some_and(|operation| operation.aborting) => {
                let message = ended_where_it_is(name, operation, &seen).unwrap_or(format!("The {verb} of {name} was reverted."));
                let ended = self.end("aborted", Exit::Ok, message);
                if self.goal == Goal::Scale { self.with_kept(ended, &seen) } else { ended }
            }
            OperationEnd::Done { seen, remarks, .. } if self.goal == Goal::Upgrade => {
                remarks.into_iter().fold(self.upgraded(&seen, operation), Ended::note)
            }
            OperationEnd::Done { seen, remarks, .. } => {
                let before = operation.map(|operation| &operation.memo.images);
                before
                    .into_iter()
                    .flat_map(|before| other_images(before, &seen))
                    .chain(remarks)
                    .fold(self.done(operation, journal, &seen), Ended::note)
            }
            OperationEnd::Stopped { after } => {
                let step = after.as_deref().map(|id| operation.map_or(id, |operation| operation.describe_step(id)));
                let after = step.map_or_else(|| "before the first step".to_owned(), |step| format!("after the step \"{step}\""));
                ways(self.end("interrupted", Exit::Interrupted, format!("Stopped {after}. The {verb} of {name} is unfinished.")))
            }
            OperationEnd::OnHold { bootstrap_node, container } => self.on_hold(bootstrap_node, &container),
            OperationEnd::TimedOut { waiting_for } => {
                let message = format!("Time limit exceeded: {waiting_for}. The {verb} of {name} is unfinished.");
                let ended = ways(self.end("timedOut", Exit::TimedOut, message));
                if operation.is_none_or(|operation| operation.can_abort() && !operation.aborting) {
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
            OperationEnd::Refused(refusal) => return self.refused(&self.with_resume(refusal), true),
            OperationEnd::Changed(plan) => {
                let reasons = plan.steps.iter().map(|step| format!("remaining step: {}", step.say));
                let summary = format!("{name} has changed: the remaining steps are not those that were confirmed");
                return self.refused(&self.with_resume(Refusal::new(&rules::OTHER_PLAN, summary).because(reasons)), true);
            }
            OperationEnd::TakenOver => {
                let summary = format!("another run has taken over the {verb} of {name}; this one changes nothing more");
                let refusal = Refusal::new(&rules::TAKEN_OVER, summary).plugin(&format!("operation show {name}"));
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
        let check = ["exec", "-it", &pod, "-c", container, "--", "mariadb", "-uroot", "-p"].map(str::to_owned);
        let check = self.flags.line(&NextCommand::Kubectl(check.to_vec()), &self.target.namespace);
        self.end("onHold", Exit::Ok, message).next(check).next(self.resume())
    }

    fn with_resume(&self, refusal: Refusal) -> Refusal {
        // A refusal that names one of them knows which one helps: the other may end in the same refusal.
        if refusal.by_hand.iter().any(of_operation) {
            return refusal;
        }
        refusal.plugin(&format!("operation resume {}", self.target.name))
    }

    fn upgraded(&self, seen: &Snapshot, operation: Option<&Operation>) -> Ended {
        let name = &self.target.name;
        let Some(Task::Upgrade(upgrade)) = operation.map(|operation| &operation.task) else {
            return self.end("done", Exit::Ok, format!("{name} is upgraded."));
        };
        let ended = self.end("done", Exit::Ok, told(seen, upgrade));
        match upgrade.to.partition.checked_sub(1) {
            None => ended,
            Some(below) => {
                let next = seen.objects.stateful_set.start + below;
                ended.next(self.line(&format!("upgrade {name} --partition {next}")))
            }
        }
    }

    /// With the volumes of ordinals that the StatefulSet does not have any more.
    fn with_kept(&self, ended: Ended, seen: &Snapshot) -> Ended {
        let (name, kept) = (&self.target.name, kept(seen));
        if kept.is_empty() {
            return ended;
        }
        let volumes = if kept.len() == 1 { "the volume" } else { "the volumes" };
        let is = if kept.len() == 1 { "is" } else { "are" };
        let message = format!("{}; {volumes} of {} {is} kept.", ended.message.trim_end_matches('.'), kept.join(", "));
        let ended = Ended { message, ..ended };
        if are_comparable(seen) { ended.next(self.line(&format!("pvc prune {name}"))) } else { ended }
    }

    fn scaled(&self, operation: Option<&Operation>, seen: &Snapshot) -> Ended {
        let (name, replicas) = (&self.target.name, seen.objects.stateful_set.replicas);
        let members = if replicas == 1 { "1 member".to_owned() } else { format!("{replicas} members") };
        let is_galera = matches!(operation.map(|operation| &operation.task), Some(Task::Scale(scale)) if scale.history.is_some());
        let synced = match (is_galera, replicas) {
            (true, 1) => ", and it is Synced",
            (true, _) => ", all Synced",
            (false, _) => "",
        };
        self.with_kept(self.end("done", Exit::Ok, format!("{name} has {members}{synced}.")), seen)
    }

    fn done(&self, operation: Option<&Operation>, journal: &Journal, seen: &Snapshot) -> Ended {
        let name = &self.target.name;
        if let Some(Task::Replacing(replacing)) = operation.map(|operation| &operation.task) {
            let ended = self.end("done", Exit::Ok, format!("{name} is running with the data of {}.", replacing.point.as_of()));
            return replacing
                .commands()
                .iter()
                .map(|command| self.flags.line(command, &self.target.namespace))
                .fold(ended, Ended::next);
        }
        match (self.goal, &journal.stopped) {
            (Goal::Stop, Some(stopped)) => {
                let last = stopped.last.pod(name);
                let position =
                    stopped.positions.get(&stopped.last).map_or_else(String::new, |closed| format!(" at {}", closed.told()));
                let message =
                    format!("{name} is stopped. {last} stopped last{position}: it has all data, and `start` begins with it.");
                self.end("done", Exit::Ok, message).next(self.line(&format!("start {name}")))
            }
            (Goal::Stop, None) => self.end("done", Exit::Ok, format!("{name} is stopped.")),
            (Goal::Start | Goal::Recover | Goal::Bootstrap, _) => self.end(
                "done",
                Exit::Ok,
                format!(
                    "{name} is running: all members are Synced in one primary component, with the same state UUID as before."
                ),
            ),
            (Goal::Suspend, _) => {
                let message = format!("mariadb-operator is suspended for {name} until `kubectl mariadb unsuspend {name}`.");
                self.end("done", Exit::Ok, message).next(self.line(&format!("unsuspend {name}")))
            }
            (Goal::Unsuspend, _) => {
                self.end("done", Exit::Ok, format!("mariadb-operator manages {name} again, and reports that it is ready."))
            }
            (Goal::Upgrade, _) => self.end("done", Exit::Ok, format!("{name} is upgraded.")),
            (Goal::Restart, _) => {
                let whom = self.ordinal.map_or_else(|| format!("Every pod of {name}"), |ordinal| ordinal.pod(name));
                self.end("done", Exit::Ok, format!("{whom} was restarted, and all members are healthy."))
            }
            (Goal::Switchover | Goal::Failover, _) => self.end("done", Exit::Ok, switched_over(seen, operation)),
            (Goal::Restore | Goal::Replace, _) => {
                let what = match operation.map(|operation| &operation.task) {
                    Some(Task::Restoring(restoring)) => {
                        format!("{name} has {} as of {} again.", restoring.names(), restoring.of)
                    }

                    _ => format!("The backup is loaded into {name}."),
                };
                self.end("done", Exit::Ok, what)
            }
            (Goal::Scale, _) => self.scaled(operation, seen),
            (Goal::Rebuild, _) => {
                if let Some(Task::Renewed(renewed)) = operation.map(|operation| &operation.task) {
                    let (pod, primary) = (renewed.ordinal.pod(name), renewed.primary.pod(name));
                    let message = format!("{pod} has a new copy of the data, and replicates from {primary}.");
                    return self.end("done", Exit::Ok, message);
                }
                let message = format!("{} has taken an SST, and is Synced in the primary component of {name}.", self.subject());
                self.end("done", Exit::Ok, message)
            }
        }
    }
}

/// Which server is the primary now.
fn switched_over(seen: &Snapshot, operation: Option<&Operation>) -> String {
    let name = &seen.target.name;
    let Some(Task::Switchover(switchover)) = operation.map(|operation| &operation.task) else {
        return format!("The primary of {name} was moved.");
    };
    let (old, new) = (switchover.from.pod(name), switchover.to.pod(name));
    if Topology::of(seen) == Topology::Galera {
        return format!("New client connections for writes go to {new} instead of {old}.");
    }
    if switchover.failed.is_some() {
        return format!("{new} is the primary of {name}.");
    }
    let responds = |ordinal| seen.members.get(&ordinal).is_some_and(|member| member.server.known().is_ok());
    let others = if seen.objects.stateful_set.wanted().all(responds) { "all others" } else { "the others that respond" };
    format!("{new} is the primary of {name}, and {others} replicate from it.")
}

/// `operation …`.
fn of_operation(command: &NextCommand) -> bool {
    matches!(command, NextCommand::Plugin(words) if words.first().is_some_and(|word| word == "operation"))
}

/// Pods that run another image than before, under the same name or not (safety B8).
fn other_images(before: &BTreeMap<String, String>, seen: &Snapshot) -> Vec<String> {
    let container = &seen.objects.stateful_set.layout.container;
    let pods = seen.members.values().filter_map(|member| member.pod.as_ref());
    let now = pods.filter_map(|pod| Some((pod, pod.containers.iter().find(|own| own.name == *container)?)));
    let changed = now.filter_map(|(pod, own)| Some((pod, own, before.get(&pod.name).filter(|image| **image != own.image_id)?)));
    changed
        .map(|(pod, own, before)| format!("{} runs another image than before: {}, not {before}", pod.name, own.image_id))
        .collect()
}

/// Of a scale-in by mariadb-operator: replicas that were removed do not return.
fn ended_where_it_is(name: &str, operation: Option<&Operation>, seen: &Snapshot) -> Option<String> {
    let Operation { memo, task: Task::Operated(operated), .. } = operation? else { return None };
    let (replicas, before) = (seen.objects.stateful_set.replicas, memo.range.replicas);
    (operated.replicas < before && replicas < before).then_some(())?;
    Some(format!("The scale of {name} was ended with {replicas} members: a replica that was removed returns only as a new one."))
}
