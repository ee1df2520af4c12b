//! Ends a pause that has outlasted its operation.

use std::time::Duration;

use api::process::run_until_interrupted;
use api::writes::ChangeFailure;
use api::writes::gitops::{has_pause_ended, read_definition};
use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations::NOT_COMMITTED;
use execute::operation::gitops::FirstSync;
use execute::operation::journal::JournalHandle;
use model::failure::{Exit, Failure};
use model::kubernetes::gitops::record::GitOpsRecord;
use plan::engine::gitops::pause::paused_names;
use plan::engine::gitops::resume::{CommitEvidence, Drift};

use super::{GitOpsSteps, store, to_failure};
use crate::flags::write::DryRun;
use crate::output::gitops::GitOpsReport;
use crate::output::operation::{NO_TERMINAL_MESSAGE, OperationOutput, OperationReport};
use crate::output::prompt::Confirmation;

const MAX_LATE_SYNCS: usize = 3;

/// Why a pause has not ended.
#[derive(Debug, thiserror::Error)]
enum ResumeProblem {
    #[error("The change has not arrived from the repository ({0}).")]
    NotArrived(String),
    #[error(
        "{0} cannot pass the commit on, because it stays paused for {1}. End that pause first."
    )]
    HeldBack(String, String),
    #[error(
        "{0} stays paused for {1}, so no sync has confirmed the commit. End that pause, then run this command again."
    )]
    Shared(String, String),
    #[error(
        "The repository does not have the change: a sync reverted it. The change and the pause were made again. Check `status`."
    )]
    Reverted,
    #[error("{0} has not completed a sync in time, so it was paused again.{1}")]
    NoSync(String, String),
    #[error("The sync could not be watched: {0}.")]
    Unwatched(#[from] ChangeFailure),
}

impl GitOpsSteps<'_, '_> {
    /// `operation resume` after the operation: ends the pause once the repository has its result.
    pub async fn end_pause(
        &mut self,
        handle: &mut JournalHandle<'_>,
        is_committed: bool,
    ) -> Result<OperationOutput, Failure> {
        let (target, mut record) = (self.control.target, handle.journal.gitops.clone());
        let drifts = self
            .control
            .read_drifts(&record)
            .await
            .map_err(to_failure)?;
        let names = paused_names(&record);
        let evidence = self
            .control
            .read_evidence(&record, &drifts)
            .await
            .map_err(to_failure)?;
        // Pods that are still held wait for a sync, even if their owner runs again.
        let is_proven = evidence == CommitEvidence::Present && record.rollout_holds.is_empty();
        let first = self
            .control
            .command_before_sync(&handle.journal, &drifts)
            .await
            .map_err(to_failure)?;
        if let Some(command) = first.filter(|_| !is_proven) {
            let refusal = Refusal::new(
                &NOT_COMMITTED,
                format!("a sync would do the work of `{command}` without its checks"),
            )
            .suggest_plugin_command(&command);
            return Ok(self.refusal_output(
                &refusal,
                self.paused_report(&record, "until then", &[], None),
            ));
        }

        let objection = match &evidence {
            CommitEvidence::Absent(why) => {
                Some(("the change has not arrived from the repository", why))
            }
            CommitEvidence::Unknown(why) if !is_committed => {
                Some(("it is unknown whether the repository has the change", why))
            }
            _ => None,
        };
        if let Some((summary, why)) = objection {
            let refusal = Refusal::new(&NOT_COMMITTED, summary).with_evidence([why.clone()]);
            return Ok(self.refusal_output(&refusal, self.commit_report(&record, &drifts)));
        }
        if let Some(output) = self.confirm("Resume", &names).await? {
            return Ok(output);
        }
        for field in &mut record.fields {
            field.may_be_committed |= drifts.iter().any(|it| it.field == *field);
        }
        if !is_proven {
            record.rollout_holds = drifts.iter().filter_map(Drift::rollout_hold).collect();
            self.control
                .record_releases(&mut record)
                .await
                .map_err(to_failure)?;
        }
        store(handle, &record).await?;

        if has_pause_ended(self.control.api, &record).await
            && let Some(reverted) = drifts.iter().find(|it| it.has_former_value())
        {
            let report = GitOpsReport {
                next_commands: vec![self.format(&Verb::Status.command(&target.name))],
                ..self.resume_all(handle, &record).await?
            };
            let message = format!(
                "Another client had ended the pause, and {} is as it was before the operation.",
                reverted.field.object
            );
            return Ok(self
                .ended("failed", Exit::Failed, message)
                .with_gitops(Some(report)));
        }

        self.control
            .hold_rollouts(&record, true)
            .await
            .map_err(to_failure)?;
        let watched = Box::pin(self.resume_under_watch(&record, &drifts, is_proven)).await;
        // The holds outlast the sync, which another command will cause.
        if let Err(problem @ ResumeProblem::Shared(_, cluster)) = &watched {
            let other = cluster.split_once('/').map(|(namespace, name)| {
                self.context
                    .flags
                    .format_command(&Verb::Resume.command(name), namespace)
            });
            let report =
                OperationReport::new(target, "operation", "onHold", Exit::Ok, problem.to_string());
            let commands = other
                .into_iter()
                .chain([self.format(&Verb::Resume.command(&target.name))]);
            return Ok(OperationOutput::Ended(
                commands.fold(report, OperationReport::with_next_command),
            ));
        }
        // A parent that is held back stays released, so that the other cluster can resume it.
        if let Err(problem) = &watched
            && !matches!(problem, ResumeProblem::HeldBack(..))
        {
            Box::pin(self.pause_again(&record, &drifts))
                .await
                .map_err(|it| to_failure(it).with_detail(&problem.to_string()))?;
        }
        self.control
            .hold_rollouts(&record, false)
            .await
            .map_err(to_failure)?;
        record.rollout_holds.clear();
        let note = match watched {
            Ok(note) => note,
            Err(problem) => {
                store(handle, &record).await?;
                return Ok(self
                    .ended("failed", Exit::Failed, problem.to_string())
                    .with_gitops(Some(self.commit_report(&record, &drifts))));
            }
        };
        let report = self.resume_all(handle, &record).await?;
        let message = format!("{} needs no pause any more.{note}", target.name);
        Ok(self
            .ended("done", Exit::Ok, message)
            .with_gitops(Some(report)))
    }

    /// Resumes one owner after the other, and watches its sync. Parents come first, because they may
    /// have to pass the commit on. Returns a note if a sync was not seen.
    async fn resume_under_watch(
        &mut self,
        record: &GitOpsRecord,
        drifts: &[Drift],
        is_proven: bool,
    ) -> Result<&'static str, ResumeProblem> {
        let is_risky = !is_proven && drifts.iter().any(|it| it.field.is_dangerous_to_revert());
        let mut note = "";
        let mut held_parent = None;
        for pause in record
            .pauses
            .iter()
            .filter(|it| it.application.is_none() && !drifts.is_empty())
        {
            let owner = &pause.owner;
            if record.is_direct(owner) {
                if let CommitEvidence::Absent(why) =
                    self.control.read_evidence(record, drifts).await?
                {
                    return Err(ResumeProblem::NotArrived(why));
                }
                if let Some(problem) = held_parent.take()
                    && is_risky
                    && !self.control.is_shared(owner).await?
                {
                    return Err(problem);
                }
            }

            let requires_commit = !is_proven
                && drifts
                    .iter()
                    .any(|it| it.field.owner == *owner && !it.has_former_value());
            let old_release = record
                .releases_before_resume
                .get(&owner.to_string())
                .copied()
                .filter(|_| requires_commit);
            let first_sync = match self.control.resume(pause).await?.pop_first() {
                Some(cluster) if is_risky && record.is_direct(owner) => {
                    return Err(ResumeProblem::Shared(owner.to_string(), cluster));
                }
                Some(cluster) => {
                    held_parent = (!record.is_direct(owner))
                        .then(|| ResumeProblem::HeldBack(owner.to_string(), cluster));
                    None
                }
                None => {
                    self.report_wait(&format!("{owner} is resumed, and syncs"));
                    Some(self.control.watch_sync(owner, drifts, old_release).await?)
                }
            };
            match first_sync {
                Some(FirstSync::Reverted) => {
                    return Err(ResumeProblem::Reverted);
                }
                Some(FirstSync::NotSeen) if is_risky => {
                    let definition = read_definition(self.control.api, owner).await?;
                    let cause = definition.failure().map(|it| format!(" It reports: {it}"));
                    if cause.is_none()
                        && old_release.is_some_and(|it| definition.rests_at_release(it))
                    {
                        return Err(ResumeProblem::NotArrived(format!(
                            "{owner} has made no new release, and was paused again"
                        )));
                    }
                    return Err(ResumeProblem::NoSync(
                        owner.to_string(),
                        cause.unwrap_or_default(),
                    ));
                }
                Some(FirstSync::NotSeen) | None if !is_proven => {
                    note = " No sync has confirmed the commit: check `status` after the next one.";
                }
                _ => {}
            }
        }
        Ok(note)
    }

    /// `operation abort` after an unfinished [`Self::end_pause`].
    pub async fn return_to_pause(
        &mut self,
        handle: &mut JournalHandle<'_>,
    ) -> Result<OperationOutput, Failure> {
        let mut record = handle.journal.gitops.clone();
        if let Some(output) = self.confirm("Pause", &paused_names(&record)).await? {
            return Ok(output);
        }
        let drifts = self
            .control
            .read_drifts(&record)
            .await
            .map_err(to_failure)?;
        Box::pin(self.pause_again(&record, &drifts))
            .await
            .map_err(to_failure)?;
        self.control
            .hold_rollouts(&record, false)
            .await
            .map_err(to_failure)?;
        record.rollout_holds.clear();
        store(handle, &record).await?;
        let report = self.commit_report(&record, &drifts);
        Ok(self
            .ended("aborted", Exit::Ok, "The pause was made again.".to_owned())
            .with_gitops(Some(report)))
    }

    async fn pause_again(
        &self,
        record: &GitOpsRecord,
        drifts: &[Drift],
    ) -> Result<(), ChangeFailure> {
        for pause in &record.pauses {
            self.control.pause(pause, Duration::ZERO).await?;
            self.control.reapply(drifts).await?;
        }
        // A sync may have begun before the pause.
        for pause in record
            .pauses
            .iter()
            .filter(|it| record.is_direct(&it.owner))
        {
            for _ in 0..MAX_LATE_SYNCS {
                if self.control.watch_sync(&pause.owner, drifts, None).await? != FirstSync::Reverted
                {
                    break;
                }
            }
        }
        Ok(())
    }

    fn ended(&self, outcome: &str, exit: Exit, message: String) -> OperationOutput {
        OperationOutput::Ended(OperationReport::new(
            self.control.target,
            "operation",
            outcome,
            exit,
            message,
        ))
    }

    async fn confirm(
        &mut self,
        verb: &str,
        names: &str,
    ) -> Result<Option<OperationOutput>, Failure> {
        let context = &mut *self.context;
        let (outcome, exit, reason) = if context.change_flags.dry_run != DryRun::None {
            (
                "planned",
                Exit::Ok,
                format!("The command would {} {names}. ", verb.to_lowercase()),
            )
        } else if context.change_flags.yes {
            return Ok(None);
        } else if context.prompter.can_ask() {
            let question = format!("{verb} {names}?");
            let asking = context.prompter.confirm(&question, context.printer);
            if run_until_interrupted(context.process.signals, async { Ok(asking.await) }).await?
                == Confirmation::Yes
            {
                return Ok(None);
            }
            ("declined", Exit::Declined, String::new())
        } else {
            (
                "notConfirmed",
                Exit::Refused,
                format!("{NO_TERMINAL_MESSAGE} "),
            )
        };
        Ok(Some(self.ended(
            outcome,
            exit,
            format!("{reason}Nothing was changed."),
        )))
    }
}
