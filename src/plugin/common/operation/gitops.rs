//! The pause of Argo CD or Flux around an operation.

mod after_commit;

use std::collections::BTreeSet;
use std::time::Duration;

use api::Api;
use api::writes::ChangeFailure;
use diagnose::operation::goal::Goal;
use diagnose::report::command::{NextCommand, Verb};
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations::UNFINISHED;
use execute::operation::gitops::GitOpsControl;
use execute::operation::journal::JournalHandle;
use model::cluster::snapshot::Snapshot;
use model::failure::{Failure, FailureKind};
use model::kubernetes::gitops::record::{FieldRole, GitOpsRecord};
use model::names::Target;
use plan::engine::decision::memo::{Memo, PausedBy};
use plan::engine::decision::{Plan, StepId};
use plan::engine::gitops::fields::written_fields;
use plan::engine::gitops::pause::{PausePlan, paused_names};
use plan::engine::gitops::resume::Drift;
use plan::lifecycle::events::{JournalWriteError, OperationEvent};
use plan::lifecycle::journal::Journal;

use super::context::OperationContext;
use crate::output::arrow::Arrow;
use crate::output::gitops::GitOpsReport;
use crate::output::operation::{OperationOutput, ProgressEvent, RefusalOutput};

pub struct GitOpsSteps<'a, 'b> {
    context: &'a mut OperationContext<'b>,
    control: GitOpsControl<'a>,
}

fn to_failure(cause: ChangeFailure) -> Failure {
    let kind = match cause {
        ChangeFailure::Forbidden(_) => FailureKind::Forbidden,
        ChangeFailure::OutcomeUnknown(_) => FailureKind::Unreachable,
        _ => FailureKind::Other,
    };
    Failure::new(
        kind,
        format!("the pause of Argo CD or Flux cannot be checked or changed: {cause}"),
    )
}

async fn store(handle: &mut JournalHandle<'_>, record: &GitOpsRecord) -> Result<(), Failure> {
    handle
        .write(|journal| journal.gitops.clone_from(record))
        .await
        .map_err(|error| match error {
            JournalWriteError::Failed(failure) => failure,
            JournalWriteError::TakenOver(_) => {
                Failure::other("another client has begun or taken over an operation")
            }
        })
}

impl<'a, 'b> GitOpsSteps<'a, 'b> {
    pub fn new(context: &'a mut OperationContext<'b>, api: &'a Api, target: &'a Target) -> Self {
        let control = GitOpsControl {
            api,
            target,
            pace: context.process.pace,
        };
        Self { context, control }
    }

    fn format(&self, command: &NextCommand) -> Arrow {
        self.context
            .flags
            .format_command(command, &self.control.target.namespace)
    }

    fn refusal_output(&self, refusal: &Refusal, report: GitOpsReport) -> OperationOutput {
        let refused = RefusalOutput::new(self.control.target, refusal, false, &self.context.flags);
        OperationOutput::Refused(refused).with_gitops(Some(report))
    }

    fn announce(&mut self, (id, description): &(StepId, String), later_count: usize) {
        self.context.last_step_number += 1;
        let number = self.context.last_step_number;
        let event = ProgressEvent::step(id, description, number, number + later_count);
        self.context.printer.print_operation_progress(&event);
    }

    fn report_wait(&mut self, why: &str) {
        self.context
            .printer
            .print_operation_progress(&ProgressEvent::new(&OperationEvent::Waiting { why }));
    }

    pub async fn plan(
        &self,
        snapshot: &Snapshot,
        plan: &Plan,
        (goal, memo): (Goal, &Memo),
        journal: &Journal,
    ) -> Result<PausePlan, Failure> {
        let Some(paused_by) = memo.gitops else {
            return Ok(PausePlan {
                record: journal.gitops.clone(),
                ..PausePlan::default()
            });
        };
        let mut fields = written_fields(goal, snapshot, plan.steps.iter().map(|it| &it.action));
        fields.retain(|it| {
            paused_by != PausedBy::PluginIfPossible || it.role != FieldRole::Partition
        });
        let mut pauses = Box::pin(self.control.plan(snapshot, fields, journal))
            .await
            .map_err(to_failure)?;
        let has_obstacle = pauses.pending.iter().any(|it| it.obstacle.is_some());
        let is_optional = paused_by == PausedBy::PluginIfPossible
            || pauses.record.fields.iter().all(|it| it.is_precaution);
        if paused_by == PausedBy::User || (is_optional && has_obstacle) {
            pauses.leave_to_user(&journal.gitops);
        }
        Ok(pauses)
    }

    /// The same for an operation that has begun. A refusal would leave it half done.
    pub async fn plan_midway(
        &self,
        snapshot: &Snapshot,
        plan: &Plan,
        journal: &Journal,
    ) -> Result<PausePlan, Failure> {
        let Some(operation) = &journal.current_operation else {
            return Ok(PausePlan::default());
        };
        let mut pauses = self
            .plan(snapshot, plan, (operation.goal, &operation.memo), journal)
            .await?;
        if let Some(refusal) = pauses.refusal(operation.goal.command_name()) {
            pauses.leave_to_user(&journal.gitops);
            pauses
                .notes
                .push(format!("{}.", refusal.summary_with_evidence()));
        }
        Ok(pauses)
    }

    /// The refusal if the user has to make the pause, with the commands for both directions.
    pub fn refuse_unpausable(
        &mut self,
        pauses: &PausePlan,
        goal: Goal,
        command_line: &str,
    ) -> Option<OperationOutput> {
        if !pauses.record.rollout_holds.is_empty()
            && (goal.kind().replaces_pods_in_turn || goal == Goal::Repair)
        {
            let refusal = Refusal::new(
                &UNFINISHED,
                "the end of a pause of Argo CD or Flux is unfinished",
            )
            .suggest(
                Verb::Resume,
                &format!("{} --committed", self.control.target.name),
            )
            .suggest(Verb::Abort, &self.control.target.name);
            return Some(self.refusal_output(
                &refusal,
                GitOpsReport::new("Until then, no pod gets a new template.", &[]),
            ));
        }
        let refusal = pauses.refusal(command_line)?;
        if pauses.lacks_permission() {
            self.context.flags.address_kubectl_to_other_user();
        }
        let report = GitOpsReport {
            next_commands: pauses
                .resume_commands()
                .iter()
                .map(|it| self.format(it))
                .collect(),
            ..GitOpsReport::new(
                "Resume it only when the cluster runs, and the repository has every lasting change:",
                &[],
            )
        };
        Some(self.refusal_output(&refusal, report))
    }

    /// Makes the pauses for the journal's current operation, after recording them.
    pub async fn pause(
        &mut self,
        pauses: &PausePlan,
        handle: &mut JournalHandle<'_>,
    ) -> Result<(), Failure> {
        let Some(operation) = handle
            .journal
            .current_operation
            .as_ref()
            .filter(|it| it.memo.gitops.is_some())
        else {
            return Ok(());
        };
        let mut later_count = pauses.pending.len() + operation.confirmed_plan.steps.len();
        // The heartbeat is renewed between two waits.
        let limit = if operation.goal.kind().is_urgent {
            Duration::ZERO
        } else {
            self.control.pace.silence / 3
        };
        let mut record = pauses.record.clone();
        record.paused_at.get_or_insert(handle.now());
        store(handle, &record).await?;

        for (pending, step) in pauses.pending.iter().zip(pauses.first_steps()) {
            self.announce(&step, later_count);
            later_count -= 1;
            if self
                .control
                .pause(&pending.pause, limit)
                .await
                .map_err(to_failure)?
            {
                let message = format!(
                    "{} is paused, but has not finished an earlier sync. The operation stops if that reverts a step.",
                    pending.pause.owner
                );
                self.context.printer.print_to_stderr(|out| {
                    GitOpsReport::render(Some(&GitOpsReport::new(&message, &[])), out);
                });
            }
            store(handle, &record).await?;
        }
        Ok(())
    }

    /// Resumes after an operation if no field differs from the repository, and says what is left.
    pub async fn conclude(&mut self, handle: &mut JournalHandle<'_>) -> Option<GitOpsReport> {
        let record = handle.journal.gitops.clone();
        record.fields.first()?;
        if handle.journal.current_operation.is_some() {
            record.pauses.first()?;
            return Some(self.paused_report(&record, "until the operation has ended", &[], None));
        }
        match Box::pin(self.try_to_conclude(handle, record.clone())).await {
            Ok(report) => report,
            Err(failure) => Some(GitOpsReport {
                paused: record.paused_owners(),
                next_commands: vec![self.format(&Verb::Resume.command(&self.control.target.name))],
                ..GitOpsReport::new(format!("The last step is left: {}.", failure.message), &[])
            }),
        }
    }

    async fn try_to_conclude(
        &mut self,
        handle: &mut JournalHandle<'_>,
        mut record: GitOpsRecord,
    ) -> Result<Option<GitOpsReport>, Failure> {
        let drifts = self
            .control
            .read_drifts(&record)
            .await
            .map_err(to_failure)?;
        record
            .fields
            .retain(|it| !matches!(it.role, FieldRole::Size(_)));
        record.changed_at = Some(handle.now());
        let revertible = drifts.iter().find(|it| record.fields.contains(&it.field));

        let first = self
            .control
            .command_before_sync(&handle.journal, &drifts)
            .await
            .map_err(to_failure)?;
        if let Some(command) = first {
            store(handle, &record).await?;
            return Ok(match revertible {
                _ if !record.pauses.is_empty() => {
                    Some(self.paused_report(&record, &format!("until `{command}`"), &[], None))
                }
                drift => drift.map(|it| {
                    GitOpsReport::new(
                        format!("Do not let {} sync before `{command}`.", it.field.owner),
                        &[],
                    )
                }),
            });
        }
        if record.pauses.is_empty() {
            store(handle, &record.ended()).await?;
            let message = revertible.map_or_else(
                || "Commit the new size.".to_owned(),
                |it| {
                    format!(
                        "Commit this before {} syncs again: otherwise it would {}.",
                        it.field.owner,
                        it.consequence()
                    )
                },
            );
            return Ok((!drifts.is_empty()).then(|| GitOpsReport::new(message, &drifts)));
        }

        for field in &mut record.fields {
            field.may_be_committed |= drifts.iter().any(|it| it.field == *field);
        }
        // This also shows that no other operation has begun.
        store(handle, &record).await?;
        if revertible.is_some() {
            return Ok(Some(self.commit_report(&record, &drifts)));
        }
        self.announce(
            &(
                StepId::ResumeGitOps,
                format!("resume {}", paused_names(&record)),
            ),
            0,
        );
        self.resume_all(handle, &record).await.map(Some)
    }

    pub fn reminder(&self, record: &GitOpsRecord) -> GitOpsReport {
        self.paused_report(
            record,
            "until you end it",
            &[],
            Some(Verb::Resume.command(&self.control.target.name)),
        )
    }

    fn paused_report(
        &self,
        record: &GitOpsRecord,
        reason: &str,
        drifts: &[Drift],
        next: Option<NextCommand>,
    ) -> GitOpsReport {
        GitOpsReport {
            paused: record.paused_owners(),
            next_commands: next.iter().map(|it| self.format(it)).collect(),
            ..GitOpsReport::new(
                format!("The pause of {} lasts {reason}.", paused_names(record)),
                drifts,
            )
        }
    }

    fn commit_report(&self, record: &GitOpsRecord, drifts: &[Drift]) -> GitOpsReport {
        let consequence = drifts.first().map(Drift::consequence).unwrap_or_default();
        let reason =
            format!("until the repository has this change: without it, a sync would {consequence}");
        let resume = Verb::Resume.command(&format!("{} --committed", self.control.target.name));
        self.paused_report(record, &reason, drifts, Some(resume))
    }

    /// Undoes the pauses, the last one first.
    async fn resume_all(
        &self,
        handle: &mut JournalHandle<'_>,
        record: &GitOpsRecord,
    ) -> Result<GitOpsReport, Failure> {
        let mut others = BTreeSet::new();
        let mut paused = Vec::new();
        for pause in record.pauses.iter().rev() {
            let clusters = self.control.resume(pause).await.map_err(to_failure)?;
            paused.extend(clusters.first().map(|_| pause.owner.to_string()));
            others.extend(clusters);
        }
        store(handle, &record.ended()).await?;

        let message = if others.is_empty() {
            format!("The pause of {} has ended.", paused_names(record))
        } else {
            format!(
                "The pause of {} lasts, because of {}.",
                paused.join(" and "),
                Vec::from_iter(others.clone()).join(", ")
            )
        };
        let next = others
            .iter()
            .filter_map(|id| id.split_once('/'))
            .map(|(namespace, name)| {
                self.context
                    .flags
                    .format_command(&Verb::Status.command(name), namespace)
            });
        Ok(GitOpsReport {
            paused,
            next_commands: next.collect(),
            ..GitOpsReport::new(message, &[])
        })
    }
}
