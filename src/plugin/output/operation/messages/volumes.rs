//! The results of operations on PVCs, which have a line for each PVC. Every function returns `None`
//! for other operations.

use diagnose::pvc::report::{PvcOperationOutcome, PvcOperationReport};
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::volumes::CHANGED_MEANWHILE;
use model::failure::{Exit, Failure, FailureKind};
use plan::engine::decision::Plan;
use plan::lifecycle::events::OperationEnd;

use super::{NO_TERMINAL_MESSAGE, OperationMessages, OperationOutput};
use crate::output::operation::PlanOutput;
use crate::output::operation::volume_change::VolumeChange;

impl OperationMessages<'_> {
    fn volume_report(
        &self,
        outcome: PvcOperationOutcome,
        why: Option<&str>,
    ) -> Option<PvcOperationReport> {
        self.task
            .as_ref()?
            .volume_report(&self.target.name, outcome, why)
    }

    fn volume_change_from_report(&self, report: &PvcOperationReport) -> VolumeChange {
        VolumeChange::new(self.target, self.goal.command_name(), report, &self.flags)
    }

    pub(super) fn pvc_operation_output(
        &self,
        outcome: PvcOperationOutcome,
    ) -> Option<OperationOutput> {
        let mut report = self.volume_report(outcome, None)?;
        if outcome == PvcOperationOutcome::NoTerminalToConfirm {
            report.message = format!("{NO_TERMINAL_MESSAGE} {}", report.message);
        }
        Some(OperationOutput::VolumeChange(
            self.volume_change_from_report(&report),
        ))
    }

    pub(super) fn pvc_plan_output(
        &self,
        plan: &Plan,
        planned: &PlanOutput,
    ) -> Option<OperationOutput> {
        let outcome = if planned.exit == Exit::Ok {
            PvcOperationOutcome::Planned
        } else {
            PvcOperationOutcome::RejectedByApiServer
        };
        let mut change = self
            .volume_change_from_report(&self.volume_report(outcome, None)?)
            .with_exit(planned.exit);

        for (step, response) in plan
            .steps
            .iter()
            .zip(&planned.steps)
            .filter_map(|(step, shown)| Some((step, shown.api_server_response.as_ref()?)))
        {
            if let Some(volume) = change
                .volumes
                .iter_mut()
                .find(|volume| step.action.pvc_name() == Some(&volume.name))
            {
                volume.api_server_response = Some(response.clone());
            }
            if response != "accepted" {
                change.message = format!(
                    "The API server would reject the step \"{}\": {response}. Nothing was changed.",
                    step.id
                );
            }
        }

        Some(OperationOutput::VolumeChange(change))
    }

    /// Builds the output of a finished PVC operation, with a result for each PVC. Returns `None` if
    /// the operation is not about PVCs, or if `end` has no result for individual PVCs.
    #[must_use]
    pub fn ended_pvc_operation_output(
        &self,
        end: &OperationEnd,
    ) -> Option<Result<OperationOutput, Failure>> {
        let name = &self.target.name;
        let mut done = self.volume_report(PvcOperationOutcome::Done, None)?;
        let unfinished = |outcome, why: &str| {
            let mut report = self.volume_report(outcome, Some(why))?;
            report.next_commands.push(Verb::Resume.command(name));
            Some(report)
        };

        let report = match end {
            OperationEnd::Done { remarks, .. } => {
                done.notes.extend_from_slice(remarks);
                done
            }
            OperationEnd::Stopped(_) => {
                let failure = Failure::new(
                    FailureKind::Interrupted,
                    format!("interrupted: {}", done.message),
                );
                return Some(Err(failure.with_hint(format!(
                    "continue: {}; end it: {}",
                    self.arrow_to(Verb::Resume),
                    self.arrow_to(Verb::Abort)
                ))));
            }
            OperationEnd::Refused(refusal) => {
                return Some(Ok(self.refused_pvc_operation_output(refusal)));
            }
            OperationEnd::TakenOverByOtherClient => {
                let refusal = Refusal::new(
                    &CHANGED_MEANWHILE,
                    format!("another operation on {name} has begun since this command did"),
                );
                return Some(Ok(self.refused_pvc_operation_output(
                    &refusal.suggest(Verb::ShowOperation, name),
                )));
            }
            OperationEnd::TimedOut { waiting_for } => unfinished(
                PvcOperationOutcome::TimedOut,
                &format!("time limit exceeded: {waiting_for}"),
            )?,
            OperationEnd::Failed(failure) if failure.kind == FailureKind::Other => {
                unfinished(PvcOperationOutcome::Failed, &failure.message)?
            }
            OperationEnd::Failed(_)
            | OperationEnd::PlanChanged(..)
            | OperationEnd::Paused(_)
            | OperationEnd::PausedForDataCheck { .. } => {
                return None;
            }
        };

        Some(Ok(OperationOutput::VolumeChange(
            self.volume_change_from_report(&report),
        )))
    }

    fn refused_pvc_operation_output(&self, refusal: &Refusal) -> OperationOutput {
        let Some(mut report) = self.volume_report(
            PvcOperationOutcome::StoppedByRefusal,
            Some(&refusal.summary_with_evidence()),
        ) else {
            return self.refusal_output(refusal, false);
        };

        report.refusal_rule = Some(refusal.rule);
        report
            .next_commands
            .retain(|command| !refusal.suggested_commands.contains(command));
        report
            .next_commands
            .splice(0..0, refusal.suggested_commands.clone());
        OperationOutput::VolumeChange(self.volume_change_from_report(&report))
    }
}
