//! The results of operations on PVCs, which have a line for each PVC. Every function returns `None` for other operations.

use crate::carry_out::operation::OperationEnd;
use crate::decide::finding::NextCommand;
use crate::decide::operation::plan::{Plan, Refusal};
use crate::decide::rules::volumes::CHANGED_MEANWHILE;
use crate::decide::volumes::report::{VolumeOutcome, VolumeReport};
use crate::failure::{Exit, Failure, Kind};
use crate::output::volumes::VolumeChange;

use super::{NO_TERMINAL, OperationMessages, OperationOutput, Planned};

impl OperationMessages<'_> {
    fn report(&self, outcome: VolumeOutcome, why: Option<&str>) -> Option<VolumeReport> {
        self.task
            .as_ref()?
            .volume_report(&self.target.name, outcome, why)
    }

    fn change(&self, report: &VolumeReport) -> VolumeChange {
        VolumeChange::new(self.target, self.goal.verb(), report, &self.flags)
    }

    pub(super) fn volumes(&self, outcome: VolumeOutcome) -> Option<OperationOutput> {
        let mut report = self.report(outcome, None)?;
        if outcome == VolumeOutcome::NoTerminal {
            report.message = format!("{NO_TERMINAL} {}", report.message);
        }
        Some(OperationOutput::Volumes(self.change(&report)))
    }

    pub(super) fn planned_volumes(
        &self,
        plan: &Plan,
        planned: &Planned,
    ) -> Option<OperationOutput> {
        let outcome = if planned.exit == Exit::Ok {
            VolumeOutcome::Planned
        } else {
            VolumeOutcome::Denied
        };
        let mut change = self
            .change(&self.report(outcome, None)?)
            .exiting(planned.exit);
        for (step, answer) in plan
            .steps
            .iter()
            .zip(&planned.steps)
            .filter_map(|(step, shown)| Some((step, shown.server.as_ref()?)))
        {
            if let Some(volume) = change
                .volumes
                .iter_mut()
                .find(|volume| step.act.claim() == Some(&volume.name))
            {
                volume.server = Some(answer.clone());
            }
            if answer != "accepted" {
                change.message = format!(
                    "The API server would reject the step \"{}\": {answer}. Nothing was changed.",
                    step.id
                );
            }
        }
        Some(OperationOutput::Volumes(change))
    }

    /// `None` also for an end that concerns no PVC in particular.
    #[must_use]
    pub fn ended_volumes(&self, end: &OperationEnd) -> Option<Result<OperationOutput, Failure>> {
        let (name, done) = (&self.target.name, self.report(VolumeOutcome::Done, None)?);
        let unfinished = |outcome, why: &str| {
            let mut report = self.report(outcome, Some(why))?;
            report
                .next
                .push(NextCommand::plugin(&format!("operation resume {name}")));
            Some(report)
        };
        let report = match end {
            OperationEnd::Done { .. } => done,
            OperationEnd::Stopped { .. } => {
                let failure =
                    Failure::new(Kind::Interrupted, format!("interrupted: {}", done.message));
                return Some(Err(failure.hint(format!(
                    "continue: {}; end it: {}",
                    self.resume(),
                    self.abort()
                ))));
            }
            OperationEnd::Refused(refusal) => return Some(Ok(self.stopped(refusal))),
            OperationEnd::TakenOver => {
                let refusal = Refusal::new(
                    &CHANGED_MEANWHILE,
                    format!("another operation on {name} has begun since this command did"),
                );
                return Some(Ok(
                    self.stopped(&refusal.plugin(&format!("operation show {name}")))
                ));
            }
            OperationEnd::TimedOut { waiting_for } => unfinished(
                VolumeOutcome::TimedOut,
                &format!("time limit exceeded: {waiting_for}"),
            )?,
            OperationEnd::Failed(failure) if failure.kind == Kind::Other => {
                unfinished(VolumeOutcome::Failed, &failure.message)?
            }
            OperationEnd::Failed(_) | OperationEnd::Changed(_) | OperationEnd::OnHold { .. } => {
                return None;
            }
        };
        Some(Ok(OperationOutput::Volumes(self.change(&report))))
    }

    fn stopped(&self, refusal: &Refusal) -> OperationOutput {
        let Some(mut report) = self.report(VolumeOutcome::Stopped, Some(&refusal.reason())) else {
            return self.refused(refusal, false);
        };
        report.rule = Some(refusal.rule);
        report
            .next
            .retain(|command| !refusal.by_hand.contains(command));
        report.next.splice(0..0, refusal.by_hand.clone());
        OperationOutput::Volumes(self.change(&report))
    }
}
