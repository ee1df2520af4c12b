//! The phases that a move adds to a copy, with what the user reads of each.

use std::time::Instant;

use diagnose::client_access::service_switch::follows_services;
use diagnose::copy::contents::Differences;
use execute::backup::storage::local::remove_local_backup;
use execute::copy::clients::{FoundClients, disconnect_late_clients};
use execute::copy::follower::{Follower, Setback};
use execute::copy::pauses::Pauses;
use execute::copy::survey::Survey;
use execute::copy::{CatchUpPlan, Move};
use model::backup::BackupDescription;
use model::backup::catalog::QualifiedName;
use model::client_access::settings::SettingField;
use model::cluster::journal_summary::OpenMove;
use model::failure::{Failure, FailureKind};
use plan::engine::decision::{Note, StepId};

use super::ending::Ending;
use super::open_move::new_open_move;
use super::screen::CopyStep;
use super::screen::move_plan::MoveOutline;
use super::{CopyRun, EarlyEnd, Limits};
use crate::common::operation::context::OperationContext;
use crate::output::operation::{OperationReport, PlanOutput};
use crate::output::transfer::{ExpectedSize, report_transfer};

pub(super) struct Relocation<'a> {
    run: &'a CopyRun<'a>,
    servers: Move<'a>,
    expected: BackupDescription,
    broken_views: Vec<QualifiedName>,
    found: FoundClients,
    ending: Ending<'a>,
    /// Warnings that ask for an action, for the plan and the result.
    notes: Vec<Note>,
    /// What the source has had and the target lacks.
    missing_settings: Option<String>,
}

impl<'a> Relocation<'a> {
    /// Adds the steps and notes of a move to `plan`.
    pub async fn prepare(
        run: &'a CopyRun<'a>,
        context: &mut OperationContext<'_>,
        (expected, broken_views): (&BackupDescription, Vec<QualifiedName>),
        plan: &mut PlanOutput,
    ) -> Result<Self, Failure> {
        let (ending, outlook) = Box::pin(Ending::prepare(run, context)).await?;
        let (servers, messages) = (ending.servers, &run.messages);
        let saving = [StepId::SaveReplacedTables, StepId::SaveDatabases].map(|it| it.to_string());
        let replaces_tables =
            plan.steps.is_empty() || plan.steps.iter().any(|it| saving.contains(&it.id));
        let surveying = servers.survey(expected, replaces_tables && !run.args.ignore_clients);
        let Survey {
            other_passwords,
            settings: (old, new),
            unknown_privileges,
            found,
        } = Limits::of(context).apply(surveying).await?;

        let accounts = other_passwords.iter().map(ToString::to_string).collect();
        let mut notes = Vec::from_iter(messages.other_passwords(accounts).map(Note::warning));
        notes.extend(messages.other_scheduler(&old, &new));
        notes.extend(
            messages
                .unknown_privileges(unknown_privileges)
                .map(Note::warning),
        );
        notes.extend(found.gaps.iter().map(Note::warning));

        let (mut plan_notes, mut other_clients) = (messages.other_settings(&old, &new), Vec::new());
        for (facts, _) in &found.clients {
            let settings = facts.settings.known().filter(|it| it.address().is_ok());
            let user = settings.and_then(|it| it.text(SettingField::User).ok());
            if settings.is_none() && !ending.services.is_empty() {
                plan_notes.push(Note::warning(format!(
                    "The host of {} could not be read: switch it yourself unless it uses a switched Service.",
                    facts.name
                )));
            } else if other_passwords.iter().any(|it| user == Some(&*it.user))
                || !follows_services(&run.source.snapshot, facts, &ending.services)
            {
                other_clients.push(facts.name.to_string());
            }
        }

        let outline = MoveOutline {
            dump: expected,
            catches_up: run.catch_up.is_some(),
            changes_log_format: (run.catch_up.as_ref()).is_some_and(|it| it.log_format != "ROW"),
            obstacle: run.obstacle.as_ref(),
            services: &ending.services,
            other_clients: &other_clients,
        };
        if run.args.is_final {
            messages.add_move(plan, &outline, outlook.stop_steps);
        } else {
            messages.add_catch_up(plan, &outline);
        }
        plan.notes
            .extend([notes.clone(), plan_notes, outlook.unswitched].concat());
        let settings = old.known().zip(new.known());
        let missing_settings = settings.and_then(|it| messages.missing_settings(it.0, it.1));
        plan.notes
            .extend(missing_settings.clone().map(Note::detail));
        Ok(Self {
            run,
            servers,
            expected: expected.clone(),
            broken_views,
            found,
            ending,
            notes,
            missing_settings,
        })
    }

    pub async fn run(
        self,
        context: &mut OperationContext<'_>,
    ) -> Result<OperationReport, EarlyEnd> {
        let CopyRun { args, messages, .. } = self.run;
        let mut pauses = Pauses::reserve(&self.servers, args.is_final).await?;
        let moving = Box::pin(self.copy_and_switch(context, &pauses));
        let mut report = match pauses.keep_during(moving).await {
            Ok(report) => report,
            Err(end) => {
                let state = messages.not_moved(&pauses.end_on_source().await);
                for problem in pauses.end_on_target().await {
                    context.printer.print_progress(&problem);
                }
                return Err(match end {
                    EarlyEnd::Failure(failure) => messages
                        .with_way_to_continue(failure.with_detail(&state))
                        .into(),
                    EarlyEnd::Output(output) => {
                        let note = format!("A resume continues the whole move; so far, {state}");
                        EarlyEnd::Output(Box::new(output.with_final_state_note(Some(&note))))
                    }
                });
            }
        };
        report.notes.extend(pauses.end_on_target().await);
        if !args.is_final {
            return Ok(messages.caught_up(report, args, &self.run.source.snapshot.target));
        }
        report.notes.extend(self.missing_settings.clone());
        Ok(Box::pin(self.ending.finish(context, report, pauses)).await?)
    }

    async fn copy_and_switch(
        &self,
        context: &mut OperationContext<'_>,
        pauses: &Pauses<'_>,
    ) -> Result<OperationReport, EarlyEnd> {
        let catch_up = self.run.catch_up.as_ref();
        let is_loaded = catch_up.is_some_and(|plan| plan.position.is_some());
        let mut open = new_open_move(self.run);
        let beginning = async {
            pauses.pause_target_events().await?;
            let dump = Some(&self.expected).filter(|_| !is_loaded);
            self.servers.begin(&mut open, dump, catch_up).await
        };
        Limits::of(context).apply(beginning).await?;

        let (mut report, paused_at) = match catch_up {
            Some(plan) => Box::pin(self.catch_up(context, (plan, open), pauses)).await?,
            None => Box::pin(self.copy_paused(context, pauses)).await?,
        };
        if self.run.args.is_final {
            Box::pin(self.ending.switch(context, &mut report, Some(paused_at))).await;
            if !self.ending.services.is_empty() {
                disconnect_late_clients(pauses).await;
            }
        }
        report.notes.extend(self.notes.iter().map(Note::to_string));
        Ok(report)
    }

    /// Copies unless that is done, catches up, and compares. With `--final`, it then closes the source.
    /// Returns when its pause began.
    async fn catch_up(
        &self,
        context: &mut OperationContext<'_>,
        (plan, mut open): (&CatchUpPlan, OpenMove),
        pauses: &Pauses<'_>,
    ) -> Result<(OperationReport, Instant), EarlyEnd> {
        let (run, messages) = (self.run, &self.run.messages);
        let mut report = if plan.position.is_some() {
            messages.continued(&self.expected)
        } else {
            let report = Box::pin(self.copy_snapshot(context)).await?;
            open.awaits_load = false;
            self.servers.store(&open).await?;
            report
        };

        let (restore_notes, limits) = (report.notes.clone(), Limits::of(context));
        // How to switch the clients is wrong advice before the switch.
        let mut discarded = report.clone();
        let checked = if run.args.is_final {
            &mut report
        } else {
            &mut discarded
        };
        let following = async {
            run.announce(context, CopyStep::CatchUp);
            let mut follower = {
                let progress = &mut report_transfer(ExpectedSize::Unknown);
                Box::pin(Follower::catch_up(
                    self.servers,
                    (plan, open),
                    &self.expected,
                    progress,
                ))
                .await?
            };
            run.announce(context, CopyStep::Compare);
            let differences =
                Box::pin(follower.compare(&mut report_transfer(ExpectedSize::Unknown))).await?;
            self.add_checks(checked, &differences).await?;
            Box::pin(follower.prove_later_changes(&mut report_transfer(ExpectedSize::Unknown)))
                .await?;
            if !run.args.is_final {
                return Ok(Instant::now());
            }
            run.announce(context, CopyStep::Pause);
            Box::pin(follower.close_source(pauses, &mut report_transfer(ExpectedSize::Unknown)))
                .await
        };
        let setback = match limits.apply(async { Ok(following.await) }).await {
            Ok(Ok(paused_at)) => return Ok((report, paused_at)),
            Ok(Err(setback)) => setback,
            Err(interruption) => Setback::Passing(interruption),
        };
        for note in &restore_notes {
            context.printer.print_progress(note);
        }
        let failure = match setback {
            Setback::Passing(failure) => return Err(failure.into()),
            Setback::Spoiled(failure) => failure,
            Setback::Differs(faults) => messages.differs(&faults),
        };
        // If the position stays, the next command finds the same fault, and removes it then.
        self.servers.store_position(None).await.ok();
        Err(messages.with_way_to_copy_anew(failure).into())
    }

    /// Dumps a source that is in use, and loads that. The position comes before the load, which
    /// `operation resume` may complete.
    async fn copy_snapshot(
        &self,
        context: &mut OperationContext<'_>,
    ) -> Result<OperationReport, EarlyEnd> {
        let dump = Box::pin(self.run.dump(context)).await.map_err(|failure| {
            let way =
                "if clients keep disturbing the dump, --final --no-catch-up pauses them for it";
            match failure.kind {
                FailureKind::Other => failure.with_detail(way),
                _ => failure,
            }
        })?;
        let stored = match &dump.log_position {
            Some(position) => self.servers.store_position(Some(position)).await,
            None => Err(Failure::other("the dump has no position in the binary log")),
        };
        stored.inspect_err(|_| remove_local_backup(&self.run.files.dump_path))?;
        Box::pin(self.run.load(context, &dump)).await
    }

    /// Copies and compares within one pause, which it makes permanent. Returns when that began.
    async fn copy_paused(
        &self,
        context: &mut OperationContext<'_>,
        pauses: &Pauses<'_>,
    ) -> Result<(OperationReport, Instant), EarlyEnd> {
        let (run, messages) = (self.run, &self.run.messages);
        run.announce(context, CopyStep::Pause);
        let began = Instant::now();
        let stopping = pauses.stop_writes(&self.servers, &self.expected);
        let position = Limits::of(context).apply(stopping).await?;
        let dump = Box::pin(run.dump(context)).await?;
        let mut report = Box::pin(run.load(context, &dump)).await?;

        run.announce(context, CopyStep::Compare);
        // The checks add how to switch the clients, which is wrong after a failure.
        let restore_notes = report.notes.clone();
        let checking = async {
            let differences = self.servers.compare(&dump, &self.broken_views).await?;
            if !differences.faults.is_empty() {
                return Err(messages.differs(&differences.faults));
            }
            self.add_checks(&mut report, &differences).await?;
            pauses.close_source(&self.servers, &position).await
        };
        if let Err(failure) = Limits::of(context).apply(checking).await {
            for note in &restore_notes {
                context.printer.print_progress(note);
            }
            let kept = format!("{} keeps the copy", messages.target_name);
            return Err(failure.with_detail(&kept).into());
        }
        Ok((report, began))
    }

    /// Checks the clients against the copy, and adds how to switch them.
    async fn add_checks(
        &self,
        report: &mut OperationReport,
        differences: &Differences,
    ) -> Result<(), Failure> {
        let is_same_kubernetes = self.run.shares_kubernetes().await;
        let checking =
            (self.servers).check_clients(&self.found, &self.ending.services, is_same_kubernetes);
        let switches = Box::pin(checking).await;
        (self.run.messages).add_checks(report, differences, switches, self.run.args.ignore_clients)
    }
}
