//! The message for every end of an operation.

use std::collections::BTreeMap;

use diagnose::manifests::helper::bootstrap_pod::bootstrap_pod_name;
use diagnose::operation::goal::Goal;
use diagnose::report::command::{NextCommand, Verb};
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use diagnose::report::rules::start::RESTORE_INCOMPLETE;
use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::failure::Exit;
use model::names::Ordinal;
use plan::engine::procedure::OperationSummary;
use plan::lifecycle::events::{OperationEnd, StopPoint};
use plan::lifecycle::journal::{Journal, Operation};

use super::{OperationMessages, OperationOutput};
use crate::output::operation::OperationReport;

impl OperationMessages<'_> {
    /// Builds the output for an operation that has ended. Operations that end with an error are not
    /// handled here.
    #[must_use]
    pub fn ended_operation_output(
        &self,
        end: OperationEnd,
        operation: &Operation,
        journal: &Journal,
    ) -> OperationOutput {
        let started_steps = operation
            .started_steps
            .iter()
            .map(|step| step.id.to_string())
            .collect();
        let can_abort = operation.can_abort() && !operation.is_aborting;
        let name = &self.target.name;
        let verb = self.goal.command_name();

        let with_resume_and_abort = |report: OperationReport| {
            let report = report.with_next_command(self.arrow_to(Verb::Resume));
            if can_abort {
                report.with_next_command(self.arrow_to(Verb::Abort))
            } else {
                report
            }
        };

        let report = match end {
            OperationEnd::Done { snapshot, .. } if operation.is_aborting => {
                let reverted = OperationSummary::new(format!("The {verb} of {name} was reverted."));
                self.completion_report(
                    ("aborted", Exit::Ok),
                    operation
                        .task
                        .abort_summary(&snapshot, &operation.memo, reverted),
                )
            }
            OperationEnd::Done { snapshot, remarks } => {
                let has_named_versions = matches!(self.goal, Goal::Upgrade | Goal::Repair)
                    || !operation.confirmed_plan.series_changes.is_empty();
                let images = if has_named_versions {
                    Vec::new()
                } else {
                    image_change_notes(&operation.memo.original_images_by_pod, &snapshot)
                };
                let outcome = if operation.has_missed_goal(&snapshot) {
                    ("failed", Exit::Failed)
                } else {
                    ("done", Exit::Ok)
                };
                let mut done = self.completion_report(
                    outcome,
                    operation.completion_summary(&snapshot, journal.stop_record.as_ref()),
                );
                if let (true, Some(moved)) = (self.goal.stops_cluster(), &journal.move_record) {
                    done.next_commands.clear();
                    done.notes.push(format!(
                        "Its data has moved to {}. Clients that still use {name} cannot connect.",
                        moved.description
                    ));
                    let status = self.arrow_to(Verb::Status);
                    done.next_commands.push(status);
                }
                images
                    .into_iter()
                    .chain(remarks)
                    .fold(done, OperationReport::with_note)
            }
            OperationEnd::Stopped(point) => {
                let verb = if operation.is_aborting {
                    format!("abort of the {verb}")
                } else {
                    verb.to_string()
                };
                let when = match point {
                    StopPoint::BeforeFirstStep => "before the first step".to_owned(),
                    StopPoint::During(id) => {
                        format!("during the step \"{}\"", operation.describe_step(&id))
                    }
                    StopPoint::After(id) => {
                        format!("after the step \"{}\"", operation.describe_step(&id))
                    }
                };
                with_resume_and_abort(self.new_report(
                    "interrupted",
                    Exit::Interrupted,
                    format!("Stopped {when}. The {verb} of {name} is unfinished."),
                ))
            }
            OperationEnd::PausedForDataCheck {
                bootstrap_node,
                container,
            } => self.paused_after_bootstrap_report(bootstrap_node, &container),
            OperationEnd::Paused(summary) => self.completion_report(("onHold", Exit::Ok), summary),
            OperationEnd::TimedOut { waiting_for } => {
                let verb = if operation.is_aborting {
                    format!("abort of the {verb}")
                } else {
                    verb.to_string()
                };
                let message = format!(
                    "Time limit exceeded: {waiting_for}. The {verb} of {name} is unfinished."
                );
                let report =
                    with_resume_and_abort(self.new_report("timedOut", Exit::TimedOut, message));
                if can_abort {
                    report
                } else {
                    report.with_next_command(self.arrow_to(Verb::GiveUp))
                }
            }
            // If nothing was changed, there is nothing to resume.
            OperationEnd::Refused(mut refusal) if journal.current_operation.is_none() => {
                refusal
                    .suggested_commands
                    .retain(|command| !NextCommand::is_about_operation(command));
                return self.refusal_output(&refusal, false);
            }
            OperationEnd::Refused(refusal) => {
                return self.refusal_output(&self.add_resume_command(refusal), true);
            }
            OperationEnd::PlanChanged(plan, _) => {
                let reasons = plan
                    .steps
                    .iter()
                    .map(|step| format!("remaining step: {}", step.description.full));
                let summary = format!(
                    "{name} has changed: the remaining steps are not those that were confirmed"
                );
                return self.refusal_output(
                    &self.add_resume_command(
                        Refusal::new(&rules::PLAN_CHANGED, summary).with_evidence(reasons),
                    ),
                    true,
                );
            }
            OperationEnd::TakenOverByOtherClient => {
                let summary = format!(
                    "another run has taken over the {verb} of {name}; this one changes nothing more"
                );
                let refusal =
                    Refusal::new(&rules::TAKEN_OVER, summary).suggest(Verb::ShowOperation, name);
                return self.refusal_output(&refusal, true);
            }
            OperationEnd::Failed(failure) => {
                self.new_report("failed", Exit::Failed, failure.message)
            }
        };

        OperationOutput::Ended(report.with_started_steps(started_steps))
    }

    /// Builds the report for an operation that has paused after the bootstrap, so that the user can
    /// inspect the data. It suggests commands to inspect the data and to resume. It does not
    /// suggest `operation abort`, which is no longer possible.
    fn paused_after_bootstrap_report(
        &self,
        bootstrap_node: Ordinal,
        container: &str,
    ) -> OperationReport {
        let name = &self.target.name;
        let verb = self.goal.command_name();
        let pod = bootstrap_pod_name(bootstrap_node);
        let message = format!(
            "{pod} is bootstrapped, and is the only member of {name}. No Service selects it, except the one by which the members find \
             each other. Check its data, then resume: the others join, and clients reach each member as soon as it is Ready. The {verb} of \
             {name} is unfinished."
        );

        let check = [
            "exec", "-it", &pod, "-c", container, "--", "mariadb", "-uroot", "-p",
        ]
        .map(str::to_owned);
        let check = self.flags.format_command(
            &NextCommand::Kubectl(check.to_vec()),
            &self.target.namespace,
        );

        self.new_report("onHold", Exit::Ok, message)
            .with_next_command(check)
            .with_next_command(self.arrow_to(Verb::Resume))
    }

    fn add_resume_command(&self, refusal: Refusal) -> Refusal {
        // A refusal that already suggests `resume` or `abort` knows which one helps: the other may
        // end in the same refusal. No attempt starts a server on half-restored data.
        if refusal.rule == &RESTORE_INCOMPLETE
            || refusal
                .suggested_commands
                .iter()
                .any(NextCommand::is_about_operation)
        {
            return refusal;
        }

        refusal.suggest(Verb::Resume, &self.target.name)
    }

    fn completion_report(
        &self,
        (outcome, exit): (&str, Exit),
        completion: OperationSummary,
    ) -> OperationReport {
        let next = completion
            .next_commands
            .iter()
            .map(|command| self.flags.format_command(command, &self.target.namespace));
        next.fold(
            self.new_report(outcome, exit, completion.message),
            OperationReport::with_next_command,
        )
    }
}

/// Returns a note for each pod whose container image differs from the one recorded in `before`. An
/// image also counts as changed if it is a new one with the same name (safety B8).
fn image_change_notes(before: &BTreeMap<String, String>, snapshot: &Snapshot) -> Vec<String> {
    let pods = snapshot.member_pods();

    let containers = pods.filter_map(|pod| Some((pod, snapshot.server_container_in(pod)?)));
    let changed = containers.filter(|(pod, container)| {
        // A container that has not started has no image ID.
        let now = &container.image_id;
        (before.get(&pod.name)).is_some_and(|old| !old.is_empty() && !now.is_empty() && old != now)
    });
    changed
        .map(|(pod, container)| {
            let server = (snapshot.ordinal_of_pod(&pod.name))
                .and_then(|member| responding_server(snapshot, member));
            let version =
                server.map_or_else(String::new, |server| format!(" ({})", server.version));
            let (name, image) = (&pod.name, &container.image);
            format!("{name} runs another image than before: {image}{version}")
        })
        .collect()
}
