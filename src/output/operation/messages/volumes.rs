//! The results of operations on PVCs, which have a line for each PVC. Every function returns `None`
//! for other operations.

use crate::decide::finding::NextCommand;
use crate::decide::operation::lifecycle::events::OperationEnd;
use crate::decide::operation::plan::Plan;
use crate::decide::refusal::Refusal;
use crate::decide::rules::volumes::CHANGED_MEANWHILE;
use crate::decide::volumes::report::{PvcOperationOutcome, PvcOperationReport};
use crate::failure::{Exit, Failure, FailureKind};
use crate::output::volumes::VolumeChange;

use super::{NO_TERMINAL_MESSAGE, OperationMessages, OperationOutput, PlanOutput};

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

    fn volume_change(&self, report: &PvcOperationReport) -> VolumeChange {
        VolumeChange::new(self.target, self.goal.command_name(), report, &self.flags)
    }

    pub(super) fn volumes_output(&self, outcome: PvcOperationOutcome) -> Option<OperationOutput> {
        let mut report = self.volume_report(outcome, None)?;
        if outcome == PvcOperationOutcome::NoTerminal {
            report.message = format!("{NO_TERMINAL_MESSAGE} {}", report.message);
        }
        Some(OperationOutput::Volumes(self.volume_change(&report)))
    }

    pub(super) fn planned_volumes_output(
        &self,
        plan: &Plan,
        planned: &PlanOutput,
    ) -> Option<OperationOutput> {
        let outcome = if planned.exit == Exit::Ok {
            PvcOperationOutcome::Planned
        } else {
            PvcOperationOutcome::Denied
        };
        let mut change = self
            .volume_change(&self.volume_report(outcome, None)?)
            .with_exit(planned.exit);

        for (step, response) in plan
            .steps
            .iter()
            .zip(&planned.steps)
            .filter_map(|(step, shown)| Some((step, shown.server_response.as_ref()?)))
        {
            if let Some(volume) = change
                .volumes
                .iter_mut()
                .find(|volume| step.action.pvc_name() == Some(&volume.name))
            {
                volume.server_response = Some(response.clone());
            }
            if response != "accepted" {
                change.message = format!(
                    "The API server would reject the step \"{}\": {response}. Nothing was changed.",
                    step.id
                );
            }
        }

        Some(OperationOutput::Volumes(change))
    }

    /// The output of a finished PVC operation, with a result for each PVC. `None` if the operation
    /// is not about PVCs, or if the way it ended concerns no particular PVC.
    #[must_use]
    pub fn ended_volumes_output(
        &self,
        end: &OperationEnd,
    ) -> Option<Result<OperationOutput, Failure>> {
        let name = &self.target.name;
        let done = self.volume_report(PvcOperationOutcome::Done, None)?;
        let unfinished = |outcome, why: &str| {
            let mut report = self.volume_report(outcome, Some(why))?;
            report
                .next_commands
                .push(NextCommand::plugin(&format!("operation resume {name}")));
            Some(report)
        };

        let report = match end {
            OperationEnd::Done { .. } => done,
            OperationEnd::Stopped { .. } => {
                let failure = Failure::new(
                    FailureKind::Interrupted,
                    format!("interrupted: {}", done.message),
                );
                return Some(Err(failure.hint(format!(
                    "continue: {}; end it: {}",
                    self.resume_command(),
                    self.abort_command()
                ))));
            }
            OperationEnd::Refused(refusal) => {
                return Some(Ok(self.stopped_volumes_output(refusal)));
            }
            OperationEnd::TakenOver => {
                let refusal = Refusal::new(
                    &CHANGED_MEANWHILE,
                    format!("another operation on {name} has begun since this command did"),
                );
                return Some(Ok(self.stopped_volumes_output(
                    &refusal.suggest_plugin(&format!("operation show {name}")),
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
            | OperationEnd::PlanChanged(_)
            | OperationEnd::PausedForDataCheck { .. } => {
                return None;
            }
        };

        Some(Ok(OperationOutput::Volumes(self.volume_change(&report))))
    }

    fn stopped_volumes_output(&self, refusal: &Refusal) -> OperationOutput {
        let Some(mut report) = self.volume_report(
            PvcOperationOutcome::Stopped,
            Some(&refusal.summary_with_evidence()),
        ) else {
            return self.refusal_output(refusal, false);
        };

        report.rule = Some(refusal.rule);
        report
            .next_commands
            .retain(|command| !refusal.suggested_commands.contains(command));
        report
            .next_commands
            .splice(0..0, refusal.suggested_commands.clone());
        OperationOutput::Volumes(self.volume_change(&report))
    }
}
