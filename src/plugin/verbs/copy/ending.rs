//! The end of a move whose source is closed: the switch of the Services, and the stop. A killed command
//! leaves this part to `operation resume`.

use std::time::Instant;

use diagnose::client_access::service_switch::ServiceSwitch;
use diagnose::copy::servers_to_pause;
use execute::copy::clients::{plan_services, switch_services};
use execute::copy::pauses::Pauses;
use execute::copy::{Move, forget_move};
use model::cluster::journal_summary::MoveRecord;
use model::failure::{Exit, Failure, FailureKind};
use model::replication::move_position::POSITION_DATABASE;
use plan::engine::decision::Note;
use plan::lifecycle::intent::Intent;

use super::open_move::new_open_move;
use super::screen::CopyStep;
use super::screen::move_result::{SourceEnd, client_switch_note};
use super::{CopyRun, Limits};
use crate::common::confirm::ensure_confirmed;
use crate::common::operation::context::{OperationContext, present_plan};
use crate::flags::write::DryRun;
use crate::output::arrow::lines_of;
use crate::output::operation::{OperationOutput, OperationReport, PlannedStep};
use crate::output::style::TextStyle;

pub(super) struct Ending<'a> {
    run: &'a CopyRun<'a>,
    pub servers: Move<'a>,
    pub services: Vec<ServiceSwitch>,
    can_stop: bool,
}

/// What a plan says of the end.
pub(super) struct EndingOutlook {
    /// The steps that stop the source, or why it cannot be stopped.
    pub stop_steps: Result<Vec<PlannedStep>, String>,
    /// A warning for each Service of the clients that is not switched.
    pub unswitched: Vec<Note>,
}

/// Ends the move of a command that was killed after it had closed the source.
pub(super) async fn resume_ending(
    run: &CopyRun<'_>,
    context: &mut OperationContext<'_>,
) -> Result<OperationOutput, Failure> {
    let (ending, outlook) = Box::pin(Ending::prepare(run, context)).await?;
    let mut plan = (run.messages).plan_of_ending(&ending.services, outlook.stop_steps);
    plan.notes.extend(outlook.unswitched);
    if run.args.write.dry_run != DryRun::None {
        return Ok(OperationOutput::Planned(plan));
    }
    let question = run.messages.question(true);
    ensure_confirmed(present_plan(context, &plan, (&question, None)).await?)?;
    context.enclosing_steps = plan.steps.into_iter().map(|it| it.id).collect();

    let reserved = Pauses::reserve(&ending.servers, false).await;
    let pauses = reserved.map_err(|it| Failure::refused(it.message))?;
    ending.servers.release_events().await?;

    let mut report = run.messages.copied_earlier();
    report.notes.push(client_switch_note(&new_open_move(run)));
    Box::pin(ending.switch(context, &mut report, None)).await;
    let finishing = ending.finish(context, report, pauses);
    Box::pin(finishing).await.map(OperationOutput::Ended)
}

impl<'a> Ending<'a> {
    pub async fn prepare(
        run: &'a CopyRun<'a>,
        context: &mut OperationContext<'_>,
    ) -> Result<(Self, EndingOutlook), Failure> {
        let servers = run.servers()?;
        let planning = async {
            Ok(
                if !run.args.keep_services && run.shares_kubernetes().await {
                    Box::pin(plan_services(&servers, run.args.gitops_paused)).await
                } else {
                    Default::default()
                },
            )
        };
        let (services, refusals) = Limits::of(context).apply(planning).await?;
        let stop = run.preview(context, &run.source_cluster, &Intent::Stop);
        let stop_steps = match stop.await {
            Ok(OperationOutput::Planned(stop)) => Ok(stop.steps),
            Err(failure) if failure.kind == FailureKind::Interrupted => return Err(failure),
            other => Err(reason_of(other)),
        };
        let ending = Self {
            run,
            servers,
            services,
            can_stop: stop_steps.is_ok(),
        };
        let outlook = EndingOutlook {
            stop_steps,
            unswitched: refusals.into_iter().map(Note::warning).collect(),
        };
        Ok((ending, outlook))
    }

    /// Lets the clients reach the target. `paused_at` is when this command has stopped their writes.
    pub async fn switch(
        &self,
        context: &mut OperationContext<'_>,
        report: &mut OperationReport,
        paused_at: Option<Instant>,
    ) {
        let messages = &self.run.messages;
        // From the first write to the target on, nothing may take it for a mere copy.
        let recording = async {
            if self.services.is_empty() {
                None
            } else {
                self.record_move(context).await
            }
        };
        let mut open = new_open_move(self.run);
        open.client_commands.extend(lines_of(&report.next_commands));
        let (left, unrecorded) = tokio::join!(self.servers.record_completion(open), recording);
        if paused_at.is_some() {
            let note = messages.complete_copy(report);
            (context.printer)
                .print_to_stderr(|out| out.push_note(Vec::new(), TextStyle::Plain, &note));
        }
        report.notes.extend(unrecorded);
        report.notes.extend(left.err().map(|why| {
            format!(
                "The database {POSITION_DATABASE}, or the source's binlog_format, may be left: {}.",
                why.message
            )
        }));
        if !self.services.is_empty() {
            self.run.announce(context, CopyStep::Switch);
            let failures = switch_services(&self.run.source, &self.services).await;
            let pause = paused_at.map(|at| at.elapsed());
            messages.add_switch(report, &self.services, &failures, pause);
        }
    }

    /// Hands over what belongs to the data, and stops the source.
    pub async fn finish(
        &self,
        context: &mut OperationContext<'_>,
        mut report: OperationReport,
        mut pauses: Pauses<'_>,
    ) -> Result<OperationReport, Failure> {
        let CopyRun {
            source,
            target,
            messages,
            ..
        } = self.run;
        let is_same_context = self.run.args.source_context.is_none();
        report
            .notes
            .extend(self.servers.hand_over_records(is_same_context).await);
        if self.services.is_empty() {
            report.notes.extend(self.record_move(context).await);
        }

        let end = if self.can_stop {
            self.stop_source(context).await
        } else {
            Ok(SourceEnd::ReadOnly)
        };
        if let Err(why) = forget_move(Some(source), Some(target)).await {
            let note = format!("The record of the move is left: {}.", why.message);
            report.notes.push(note);
        }
        let end = match end {
            Ok(end) => end,
            // Clients may write to the target already.
            Err(failure) if !self.services.is_empty() || !pauses.has_source() => {
                SourceEnd::NotStopped(failure.message)
            }
            Err(failure) => {
                let mut problems = pauses.end_on_source().await;
                problems.extend(source.store_move(None).await.err().map(|why| {
                    format!(
                        "the source still has the record of a move, which `start` removes: {why}"
                    )
                }));
                return Err(failure.with_detail(&messages.not_moved(&problems)));
            }
        };
        let pods = (source.snapshot).pod_names(servers_to_pause(&source.snapshot, self.run.server));
        Ok(messages.moved(report, end, &pods, &self.services))
    }

    /// Returns a note if that fails. A source that stays read-only shows the move itself, until the user releases it.
    async fn record_move(&self, context: &OperationContext<'_>) -> Option<String> {
        let CopyRun {
            source,
            target,
            messages,
            args,
            ..
        } = self.run;
        let record = MoveRecord {
            workload_uid: source.workload.uid.clone(),
            at: context.process.clock.now(),
            namespace: target.snapshot.target.namespace.clone(),
            name: target.snapshot.target.name.clone(),
            description: messages.target_name.clone(),
            is_in_same_context: args.source_context.is_none(),
        };
        if !self.can_stop {
            return None;
        }
        let why = source.store_move(Some(&record)).await.err()?;
        Some(format!(
            "`status` of the source will not know of the move: {why}."
        ))
    }

    /// A restart would make the source writable for the clients that have not been switched. Fails if the stop has not begun.
    async fn stop_source(&self, context: &mut OperationContext<'_>) -> Result<SourceEnd, Failure> {
        context.change_flags.yes = true;
        context.flags = self.run.messages.source_flags.clone();
        let (source, step_before) = (&self.run.source_cluster, context.last_step_number);
        match self.run.operate(context, source, &Intent::Stop).await {
            Ok(OperationOutput::Ended(report)) if report.exit == Exit::Ok => {
                Ok(SourceEnd::Stopped(report.gitops))
            }
            other
                if context.last_step_number == step_before
                    && source
                        .is_known_to_be_idle(self.run.global.pod_timeout)
                        .await =>
            {
                let kind = other
                    .as_ref()
                    .err()
                    .map_or(FailureKind::Other, |it| it.kind);
                Err(Failure::new(
                    kind,
                    format!(
                        "the source was not stopped: {}",
                        reason_of(other).trim_end_matches("; nothing was changed")
                    ),
                ))
            }
            other => Ok(SourceEnd::StopUnfinished(reason_of(other))),
        }
    }
}

fn reason_of(output: Result<OperationOutput, Failure>) -> String {
    match output {
        Ok(OperationOutput::Refused(refusal)) => refusal.message,
        Ok(OperationOutput::Ended(report)) => report.message.trim_end_matches('.').to_owned(),
        Ok(OperationOutput::Planned(_) | OperationOutput::VolumeChange(_)) => {
            "the API server would reject a step".to_owned()
        }
        Err(failure) => failure.message,
    }
}
