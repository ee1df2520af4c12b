//! What all commands that change a cluster have in common: they ask for confirmation, carry out the
//! operation, and report the result.

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;

use api::Api;
use api::lookup::other_writers::find_owning_mariadb;
use api::process::deadline::Deadline;
use api::process::presence::{SessionFile, SleepDetector, outlive_terminal};
use api::process::{Pace, Process, run_until_interrupted};
use execute::executor::server::MAX_READ_ONLY_DELAY;
use execute::operation::journal::JournalHandle;
use execute::operation::{OperationRunner, take_cluster_snapshot};
use model::cluster::snapshot::Snapshot;
use model::failure::{Failure, FailureKind};
use observe::ObserveOptions;
use plan::engine::decision::Plan;
use plan::engine::decision::memo::PausedBy;
use plan::lifecycle::events::{OperationEnd, OperationEvent};
use plan::lifecycle::journal::{LockHolder, Operation, Outcome};
use plan::lifecycle::step_numbers::StepCounter;
use plan::lifecycle::task::Task;
use plan::operations::replication::switchover::outcome::describe_writable_servers;

use super::aftercare::finish_completed;
use super::gitops::GitOpsSteps;
use crate::flags::global::{GlobalArgs, OutputFormat};
use crate::flags::write::ChangeFlags;
use crate::output::Printer;
use crate::output::command_line::InheritedFlags;
use crate::output::gitops::GitOpsReport;
use crate::output::operation::{OperationMessages, OperationOutput, PlanOutput, ProgressEvent};
use crate::output::progress::with_spinner;
use crate::output::prompt::{Confirmation, Prompter};

/// The environment and options of a command that changes a cluster.
pub struct OperationContext<'a> {
    pub global: &'a GlobalArgs,
    pub process: &'a Process,
    pub printer: &'a mut Printer,
    pub prompter: Prompter,
    pub flags: InheritedFlags,
    pub change_flags: ChangeFlags,
    /// Whether another command has begun the operation.
    pub is_resuming: bool,
    /// Who pauses Argo CD or Flux.
    pub paused_by: PausedBy,
    pub observe_options: ObserveOptions,
    pub own_lock_identity: LockHolder,
    pub deadline: Deadline,
    pub stall_timeout: Duration,
    /// The number of the latest step that this command has begun. A further plan continues from it.
    pub last_step_number: usize,
    /// The ids of the steps of a confirmed plan of which this operation is only a part.
    pub enclosing_steps: Vec<String>,
    /// What this command has last run, if that was on a cluster of mariadb-operator.
    pub last_task_with_operator: Option<Task>,
    /// Whether this command may have written a new operation to a journal.
    pub may_have_begun: bool,
    pub interrupt_count: &'a Cell<u32>,
}

impl<'a> OperationContext<'a> {
    pub fn new(
        (global, process): (&'a GlobalArgs, &'a Process),
        (printer, prompter): (&'a mut Printer, Prompter),
        change_flags: ChangeFlags,
        interrupt_count: &'a Cell<u32>,
    ) -> Self {
        Self {
            prompter,
            flags: InheritedFlags::of(global, false),
            change_flags,
            observe_options: ObserveOptions::new(global.pod_timeout, process.clock),
            paused_by: PausedBy::Plugin,
            is_resuming: false,
            last_step_number: 0,
            enclosing_steps: Vec::new(),
            last_task_with_operator: None,
            may_have_begun: false,
            own_lock_identity: LockHolder {
                user_at_host: process.who.clone(),
                session_id: process.session(),
            },
            deadline: Deadline::after(change_flags.timeout, &process.deadline_clock),
            stall_timeout: global.stall_timeout(),
            interrupt_count,
            global,
            process,
            printer,
        }
    }

    /// The proof that the process of `holder` is gone, if it ran on this machine.
    pub fn find_abandoned_session(&self, holder: Option<&LockHolder>) -> Option<SessionFile> {
        SessionFile::find_abandoned(
            &holder
                .filter(|it| it.user_at_host == self.process.who)?
                .session_id,
        )
    }

    /// The pace at which the heartbeat of `holder` is watched before a takeover (safety E1). If that
    /// process is gone, only the requests that it has sent are awaited.
    pub fn takeover_pace(&self, holder: Option<&LockHolder>) -> Pace {
        let mut pace = self.process.pace;
        if self.find_abandoned_session(holder).is_some() {
            pace.silence = pace.silence.min(MAX_READ_ONLY_DELAY);
        }
        pace
    }
}

pub fn add_nothing_changed_note(failure: Failure) -> Failure {
    if failure.kind == FailureKind::Interrupted {
        failure.with_detail("nothing was changed")
    } else {
        failure
    }
}

/// Shows the plan and asks the user to confirm it. Returns `None` if the user confirms or has
/// passed `--yes`, and otherwise the output with which the command ends.
pub async fn confirm_plan(
    context: &mut OperationContext<'_>,
    messages: &OperationMessages<'_>,
    plan: &Plan,
    question: &str,
) -> Result<Option<OperationOutput>, Failure> {
    let planned = messages.plan_output(plan, None);
    if planned
        .steps
        .first()
        .is_some_and(|it| context.enclosing_steps.contains(&it.id))
    {
        return Ok(None);
    }
    let name = plan.discards_data().then(|| messages.pod_or_cluster_name());
    Ok(
        match present_plan(context, &planned, (question, name.as_deref())).await? {
            Confirmation::Yes => None,
            Confirmation::No => Some(messages.declined_output()),
            Confirmation::NoTerminal => Some(messages.no_terminal_output()),
        },
    )
}

/// Shows a plan, asks the question unless `--yes` answers it, and begins the checklist.
pub async fn present_plan(
    context: &mut OperationContext<'_>,
    plan: &PlanOutput,
    question: (&str, Option<&str>),
) -> Result<Confirmation, Failure> {
    let (first_number, printer) = (context.last_step_number + 1, &mut *context.printer);
    printer.end_checklist(true);
    if printer.format() == OutputFormat::Wide {
        printer.print_to_stderr(|out| plan.render_in_full(first_number, out));
    } else {
        let first_step = (!printer.can_show_checklist()).then_some(first_number);
        printer.print_to_stderr(|out| plan.render_briefly(first_step, out));
    }

    let mut answer = Confirmation::Yes;
    if !context.change_flags.yes {
        let asking = (context.prompter).confirm_plan((plan, first_number), question, printer);
        answer = run_until_interrupted(context.process.signals, async { Ok(asking.await) })
            .await
            .map_err(add_nothing_changed_note)?;
    }
    if answer == Confirmation::Yes {
        printer.begin_checklist(&plan.phases);
    }
    Ok(answer)
}

/// Runs the journal's current operation, within the pause of Argo CD or Flux that it requires.
pub async fn run_confirmed_operation(
    context: &mut OperationContext<'_>,
    api: &Api,
    messages: &OperationMessages<'_>,
    workload_json: &Value,
    handle: &mut JournalHandle<'_>,
) -> Result<OperationOutput, Failure> {
    let mut session_file = None;
    if context.process.signals {
        // The plan is confirmed, and stopping halfway could leave a server down.
        outlive_terminal();
        session_file = SessionFile::create(&context.own_lock_identity.session_id);
    }
    let output = match Box::pin(pause_gitops(context, api, messages, handle)).await {
        Ok(()) => Box::pin(run_steps(context, api, messages, workload_json, handle)).await,
        Err(failure) => Err(failure),
    };
    let report = Box::pin(GitOpsSteps::new(context, api, messages.target).conclude(handle)).await;
    let holder = handle
        .journal
        .current_operation
        .as_ref()
        .and_then(|it| it.lock_holder.as_ref());
    if let Some(file) = session_file.filter(|_| holder.is_none()) {
        file.remove();
    }
    if output.is_err() && report.is_some() {
        context
            .printer
            .print_to_stderr(|out| GitOpsReport::render(report.as_ref(), out));
    }
    let operation =
        find_owning_mariadb(&workload_json["metadata"]).and(handle.current_or_last_operation());
    context.last_task_with_operator = operation.map(|it| it.task.clone());
    Ok(output?.with_gitops(report))
}

async fn pause_gitops(
    context: &mut OperationContext<'_>,
    api: &Api,
    messages: &OperationMessages<'_>,
    handle: &mut JournalHandle<'_>,
) -> Result<(), Failure> {
    let Err(failure) = GitOpsSteps::new(context, api, messages.target)
        .pause(&messages.pauses, handle)
        .await
    else {
        return Ok(());
    };
    // If this write fails, too, the lock expires.
    if handle
        .journal
        .current_operation
        .as_ref()
        .is_some_and(Operation::has_changed_nothing)
    {
        handle.end_operation(Outcome::Refused).await.ok();
    } else {
        handle
            .write(|journal| {
                journal
                    .current_operation
                    .iter_mut()
                    .for_each(|it| it.lock_holder = None);
            })
            .await
            .ok();
    }
    Err(messages.add_recovery_hint(failure, handle.journal.current_operation.as_ref()))
}

/// Runs the operation loop until it ends, and returns the output to print. If reading the volumes
/// changes the plan, the user is asked to confirm the new plan.
async fn run_steps(
    context: &mut OperationContext<'_>,
    api: &Api,
    messages: &OperationMessages<'_>,
    workload_json: &Value,
    handle: &mut JournalHandle<'_>,
) -> Result<OperationOutput, Failure> {
    let runner = OperationRunner {
        api,
        target: messages.target,
        observe_options: context.observe_options,
        pace: context.process.pace,
        workload_json,
        interrupt_count: context.interrupt_count,
        deadline: context.deadline.clone(),
        stall_timeout: context.stall_timeout,
        step_counter: Cell::new(StepCounter::after(context.last_step_number)),
        sleep_detector: SleepDetector::new(context.process.clock),
        saved_tables: Cell::default(),
    };

    let mut end = loop {
        runner
            .step_counter
            .set(StepCounter::after(context.last_step_number));
        let resume_step_count = usize::from(!handle.journal.gitops.pauses.is_empty());
        let printer = &mut *context.printer;
        let has_checklist = printer.has_checklist();
        let mut report_progress = |event: &OperationEvent<'_>| {
            let mut event = ProgressEvent::new(event);
            event.step_count = event
                .step_count
                .map(|it| (it + resume_step_count).max(context.enclosing_steps.len()));
            printer.print_operation_progress(&event);
        };
        let running = Box::pin(runner.run_operation(handle, &mut report_progress));
        let end = if has_checklist {
            running.await
        } else {
            with_spinner(context.process.terminal, "running", running).await
        };
        context.last_step_number = runner.step_counter.get().last_number();

        match end {
            // The files that were read decide how the operation continues, so the new plan must be
            // confirmed as well.
            OperationEnd::PlanChanged(plan, snapshot) => {
                let current = handle.current_or_last_operation();
                let Some(operation) = current.filter(|it| it.expects_further_plan()) else {
                    break OperationEnd::PlanChanged(plan, snapshot);
                };
                let mut messages = messages.with_progress_from(Some(operation));
                messages.briefing = operation.briefing(&snapshot, &plan);
                let confirming =
                    confirm_further_plan(context, api, &mut messages, handle, (&plan, &snapshot));
                if let Some(output) = Box::pin(confirming).await? {
                    return Ok(output);
                }
            }
            end => break end,
        }
    };

    if matches!(end, OperationEnd::Refused(_)) {
        handle.abort_if_preemptible().await;
    }
    let Some(operation) = handle.current_or_last_operation() else {
        return Ok(OperationMessages::nothing_to_resume_output(messages.target));
    };

    if context.is_resuming && handle.journal.current_operation.is_none() {
        announce_leftover_file(&operation.task, context.printer);
    }
    if let OperationEnd::Done { snapshot, remarks } = &mut end {
        if operation.goal.replaces_databases() && !operation.is_aborting {
            let waiting = super::replicas::await_replicas(context, &runner, operation, snapshot);
            remarks.extend(Box::pin(waiting).await);
        }
        let finishing = finish_completed(context, api, &handle.journal, operation, snapshot);
        remarks.extend(Box::pin(finishing).await);
    }

    if let Some(output) = messages
        .with_progress_from(handle.current_or_last_operation())
        .ended_pvc_operation_output(&end)
        .filter(|_| !operation.is_aborting)
    {
        return output;
    }

    let writers = Box::pin(describe_writability_after_operation(
        &runner, operation, &end,
    ))
    .await;
    let has_reverted_itself =
        handle.journal.current_operation.is_none() && operation.task.failure_message().is_some();
    match end {
        OperationEnd::Failed(failure) if has_reverted_itself => Err(failure),
        OperationEnd::Failed(failure) => {
            let failure =
                messages.add_recovery_hint(failure, handle.journal.current_operation.as_ref());
            Err(match writers {
                Some(writers) => failure.with_detail(&writers.replacen("No ", "no ", 1)),
                None => failure,
            })
        }
        end => Ok(messages
            .ended_operation_output(end, operation, &handle.journal)
            .with_final_state_note(writers.as_deref())),
    }
}

/// Returns a sentence that says which server accepts writes after the operation. Returns `None`
/// unless the operation moves the primary.
async fn describe_writability_after_operation(
    runner: &OperationRunner<'_>,
    operation: &Operation,
    end: &OperationEnd,
) -> Option<String> {
    if !operation.moves_primary() {
        return None;
    }
    if let OperationEnd::Done { snapshot, .. } = end {
        return describe_writable_servers(snapshot);
    }

    match take_cluster_snapshot(
        operation.goal,
        runner.api,
        runner.target,
        runner.observe_options,
        None,
    )
    .await
    {
        Ok(snapshot) => describe_writable_servers(&snapshot),
        Err(_) => {
            Some("No server could be queried, so it is unknown which one accepts writes".to_owned())
        }
    }
}

/// Has the user confirm the plan that follows from what the operation has read, and takes the lock
/// again. Returns the output if the command ends here.
async fn confirm_further_plan(
    context: &mut OperationContext<'_>,
    api: &Api,
    messages: &mut OperationMessages<'_>,
    handle: &mut JournalHandle<'_>,
    (plan, snapshot): (&Plan, &Snapshot),
) -> Result<Option<OperationOutput>, Failure> {
    let current = handle.current_or_last_operation();
    if current.is_some_and(|operation| operation.memo.gitops.is_some()) {
        messages.pauses = GitOpsSteps::new(context, api, messages.target)
            .plan_midway(snapshot, plan, &handle.journal)
            .await?;
    }
    let question = messages.continuation_question(plan);
    if let Some(output) = confirm_plan(context, messages, plan, &question)
        .await
        .transpose()
    {
        handle.abort_if_preemptible().await;
        if output.is_err() || messages.goal.is_preemptible() {
            return output.map(Some);
        }
        let started_step_ids = (handle.journal.current_operation.iter())
            .flat_map(|operation| &operation.started_steps)
            .map(|step| step.id.to_string());
        return Ok(Some(
            messages.declined_midway_output(&Vec::from_iter(started_step_ids)),
        ));
    }

    let holder = context.own_lock_identity.clone();
    let lock_write = handle.write(|journal| {
        if let Some(operation) = &mut journal.current_operation {
            operation.lock_holder = Some(holder.clone());
            operation.confirmed_plan.clone_from(plan);
        }
    });
    if let Err(why) = lock_write.await {
        return messages.lock_not_acquired_output(why).map(Some);
    }
    Box::pin(pause_gitops(context, api, messages, handle)).await?;
    Ok(None)
}

/// Names the temporary file that the command which began a restore has left. Its name is no proof, so it is not deleted.
fn announce_leftover_file(task: &Task, printer: &mut Printer) {
    let Some(file) = task.traits().restore.map(|restore| restore.source) else {
        return;
    };
    if [".copy-", ".dump-"].iter().any(|it| file.contains(it)) && Path::new(file).exists() {
        let is_encrypted = Path::new(file).extension().is_some_and(|end| end == "age");
        let warning = if is_encrypted {
            ""
        } else {
            "are not encrypted, and "
        };
        printer.print_progress(&format!(
            "the temporary files {file}* {warning}can be deleted now"
        ));
    }
}
