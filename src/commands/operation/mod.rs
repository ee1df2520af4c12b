//! `operation …`: shows, resumes and aborts operations. The commands that start one are in
//! [`begin`].

mod begin;
mod context;
pub mod copy;
mod gitops;
mod give_up;
mod manifest;
mod new_operation;
mod password;
pub mod pvc_move;
mod rehearsal;
mod repair;
mod restore;
mod restored_login;
mod schedules;
mod stages;

use crate::api::Api;
use crate::api::connect::connect;
use crate::api::other_writers::find_other_controllers;
use crate::api::workloads::get_workload;
use crate::carry_out::backup::physical_restore::sub_path::read_sub_path_digest;
use crate::carry_out::operation::journal::{JournalHandle, list_operation_journals};
use crate::carry_out::operation::prepare::{
    missing_information_failure, read_workload_json, wait_for_stale_heartbeat,
};
use crate::carry_out::operation::take_snapshot_for_goal;
use crate::cli::operation::{OperationVerb, ResumeArgs, TargetArgs};
use crate::cli::write::DryRun;
use crate::cli::{CommandLine, TopLevelCommand};
use crate::commands::cluster::select_target_to_change;
use crate::decide::evidence::exit::ensure_exec_is_permitted;
use crate::decide::goal::Goal;
use crate::decide::operation::lifecycle::events::JournalWriteError;
use crate::decide::operation::lifecycle::journal::{LockHolder, Operation, Outcome};
use crate::decide::operation::lifecycle::resumption::{
    lock_held_refusal, unfinished_operation_refusal,
};
use crate::decide::operation::lifecycle::task::Task;
use crate::decide::operation::rolling::upgrade::UpgradeRequest;
use crate::decide::operation::switchover::outcome::describe_writable_servers;
use crate::decide::volumes::prune::autoscaler_refusal;
use crate::failure::{Exit, Failure};
use crate::model::names::Target;
use crate::observe::find_operation_target;
use crate::output::Printer;
use crate::output::command_line::InheritedFlags;
use crate::output::operation::{JournalList, JournalStatus, OperationMessages, OperationOutput};
use crate::process::{Process, run_async, run_until_interrupted};

use context::{
    OperationContext, add_nothing_changed_note, confirm_plan, print_operation_output,
    run_confirmed_operation, run_with_context,
};
use gitops::GitOpsSteps;

pub use begin::{
    run_galera_bootstrap, run_galera_recover, run_pvc_expand, run_pvc_prune,
    run_state_change_command,
};
pub use password::run_password_change;
pub use restore::run_restore;

/// Runs a subcommand of `operation`.
pub fn run_operation_command(
    request: &CommandLine,
    verb: &OperationVerb,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    match verb {
        OperationVerb::List => list_operations(request, process, printer),
        OperationVerb::Show(args) => show_operation(request, args, process, printer),
        OperationVerb::Stop(args) => request_operation_stop(request, args, process, printer),
        OperationVerb::Resume(args) => {
            run_resume_or_abort(request, &args.resume, false, process, printer)
        }
        OperationVerb::Abort(args) if args.give_up => {
            give_up::run_give_up(request, &args.resume, process, printer)
        }
        OperationVerb::Abort(args) => {
            run_resume_or_abort(request, &args.resume, true, process, printer)
        }
    }
}

fn run_resume_or_abort(
    request: &CommandLine,
    args: &ResumeArgs,
    should_abort: bool,
    process: &mut Process,
    printer: &mut Printer,
) -> Exit {
    run_with_context(
        request,
        (args.target.as_ref(), args.write),
        process,
        printer,
        async |context, api, target| {
            let target = find_operation_target(api, target).await;
            let output = resume_operation(request, context, api, &target, should_abort).await?;
            Ok(Box::pin(restored_login::admit_application(
                context, api, &target, output,
            ))
            .await)
        },
    )
}

async fn resume_operation(
    request: &CommandLine,
    context: &mut OperationContext<'_>,
    api: &Api,
    target: &Target,
    should_abort: bool,
) -> Result<OperationOutput, Failure> {
    let clock = context.process.clock;
    let pace = context.process.pace;
    let set_json = read_workload_json(api, target).await?;
    let mut handle = JournalHandle::read(
        api,
        target,
        context.own_lock_identity.clone(),
        clock,
        pace.patience,
    )
    .await?;
    let Some(current) = handle.journal.current_operation.clone() else {
        let is_same_set = handle.journal.stateful_set_uid
            == set_json["metadata"]["uid"].as_str().unwrap_or_default();
        let is_committed = matches!(&request.verb, TopLevelCommand::Operation(args) if matches!(&args.verb, OperationVerb::Resume(args) if args.committed));
        if !should_abort
            && !is_committed
            && handle.journal.gitops.rollout_holds.is_empty()
            && is_same_set
            && handle.journal.is_upgrade_paused_at_partition(
                &get_workload(api, &target.namespace, &target.name).await?,
            )
        {
            // The upgrade is complete up to its partition. The rest of the rollout is a new
            // operation.
            return Box::pin(stages::upgrade_cluster(
                context,
                api,
                target,
                &UpgradeRequest::default(),
                false,
            ))
            .await;
        }
        if should_abort && !handle.journal.gitops.rollout_holds.is_empty() {
            return Box::pin(GitOpsSteps::new(context, api, target).return_to_pause(&mut handle))
                .await;
        }
        if !should_abort && !handle.journal.gitops.pauses.is_empty() {
            return Box::pin(
                GitOpsSteps::new(context, api, target).end_pause(&mut handle, is_committed),
            )
            .await;
        }
        return Ok(OperationMessages::nothing_to_resume_output(target));
    };

    let messages = OperationMessages::from_operation(target, &current, context.flags.clone());
    if let Some(output) = refuse_if_running_elsewhere(context, &messages, &mut handle).await? {
        return Ok(output);
    }
    if handle.journal.stateful_set_uid != set_json["metadata"]["uid"].as_str().unwrap_or_default() {
        if context.change_flags.dry_run == DryRun::None
            && let Err(JournalWriteError::Failed(failure)) =
                handle.end_operation(Outcome::StatefulSetDeleted).await
        {
            return Err(failure);
        }
        return Ok(messages
            .with_task(&current.task)
            .orphaned_operation_output());
    }

    let Some(mut operation) = handle.journal.current_operation.clone() else {
        return Ok(OperationMessages::nothing_to_resume_output(target));
    };
    if (operation.started_at, operation.goal.is_preemptible())
        != (current.started_at, current.goal.is_preemptible())
    {
        return Ok(messages.refusal_output(
            &unfinished_operation_refusal(target, &operation, clock.now()),
            true,
        ));
    }

    let checking = take_snapshot_for_goal(
        operation.goal,
        api,
        target,
        context.observe_options,
        operation.task.bootstrap_node().map(|node| node.ordinal),
    );
    let snapshot = run_until_interrupted(context.process.signals, Box::pin(checking))
        .await
        .map_err(add_nothing_changed_note)?;

    // An abort may only have to change Kubernetes objects.
    if operation.goal.requires_exec() && !should_abort && !operation.is_aborting {
        ensure_exec_is_permitted(&snapshot)?;
    }
    if matches!(&request.verb, TopLevelCommand::Operation(args) if args.verb.confirms_same_data()) {
        operation.confirm_same_data(&snapshot);
        // A restore that version 0.1.0 began has no digest yet.
        if let Task::PhysicalRestore(restore) = &mut operation.task
            && restore.volumes.sub_path_digest.is_none()
            && !should_abort
            && !operation.is_aborting
        {
            let reading = read_sub_path_digest(api, snapshot.target_workload(), &set_json);
            restore.volumes.sub_path_digest = Box::pin(reading)
                .await
                .map_err(missing_information_failure)?;
        }
    }
    let mut remaining_plan = match operation.prepare_resume(&snapshot, should_abort) {
        Ok(plan) => Ok(plan),
        Err(failure) => Err(failure
            .into_refusal()
            .map_err(missing_information_failure)?),
    };
    if operation.goal == Goal::PrunePvcs && !operation.is_aborting {
        remaining_plan = autoscaler_refusal(
            &target.name,
            &find_other_controllers(api, &target.namespace, &set_json).await,
        )
        .map_or(remaining_plan, Err);
    }
    let plan = match remaining_plan {
        Ok(plan) => plan,
        Err(refusal) => {
            if context.change_flags.dry_run == DryRun::None {
                handle.abort_if_preemptible().await;
            }
            let writers =
                describe_writable_servers(&snapshot).filter(|_| operation.moves_primary());
            let refused =
                messages.refusal_output(&refusal, handle.journal.current_operation.is_some());
            return Ok(refused.with_final_state_note(writers.as_deref()));
        }
    };

    let mut messages = messages.with_task(&operation.task);
    messages.pauses = GitOpsSteps::new(context, api, target)
        .plan_midway(&snapshot, &plan, &handle.journal)
        .await?;
    if context.change_flags.dry_run != DryRun::None {
        return Ok(messages.dry_run_output(&plan, None));
    }
    if !operation.is_aborting && !plan.is_covered_by_confirmed_plan(&operation.confirmed_plan) {
        context
            .printer
            .print_to_stderr(|out| messages.render_plan_changed_notice(out));
    }
    let question = messages.resumption_question(operation.is_aborting);
    if let Some(output) = confirm_plan(context, &messages, &plan, &question).await? {
        return Ok(output);
    }

    operation.lock_holder = Some(context.own_lock_identity.clone());
    operation.confirmed_plan = plan;
    if let Err(why) = handle
        .write(|journal| {
            journal.current_operation = Some(Operation {
                heartbeat_counter: last_heartbeat_counter(journal),
                ..operation.clone()
            });
        })
        .await
    {
        return messages.lock_not_acquired_output(why);
    }
    if let Some(file) = context.find_abandoned_session(current.lock_holder.as_ref()) {
        file.remove();
    }

    Box::pin(run_confirmed_operation(
        context,
        api,
        &messages,
        &set_json,
        &mut handle,
    ))
    .await
}

/// Watches the heartbeat, and returns a refusal if another client is still carrying out the
/// operation.
async fn refuse_if_running_elsewhere(
    context: &mut OperationContext<'_>,
    messages: &OperationMessages<'_>,
    handle: &mut JournalHandle<'_>,
) -> Result<Option<OperationOutput>, Failure> {
    let is_gone = run_until_interrupted(
        context.process.signals,
        is_client_gone(context, messages, handle),
    )
    .await
    .map_err(add_nothing_changed_note)?;
    Ok((!is_gone).then(|| {
        messages.refusal_output(
            &lock_held_refusal(messages.target, lock_holder(handle)),
            true,
        )
    }))
}

fn lock_holder<'a>(handle: &'a JournalHandle<'_>) -> Option<&'a LockHolder> {
    handle
        .journal
        .current_operation
        .as_ref()?
        .lock_holder
        .as_ref()
}

async fn is_client_gone(
    context: &mut OperationContext<'_>,
    messages: &OperationMessages<'_>,
    handle: &mut JournalHandle<'_>,
) -> Result<bool, Failure> {
    let Some(holder) = lock_holder(handle) else {
        return Ok(true);
    };
    let pace = context.takeover_pace(Some(holder));
    context
        .printer
        .print_to_stderr(|out| messages.render_heartbeat_wait(Some(holder), pace.silence, out));
    wait_for_stale_heartbeat(handle, pace).await
}

/// Returns the heartbeat counter of the current operation, or 0 if there is none. A client that
/// takes over continues counting from it.
fn last_heartbeat_counter(journal: &crate::decide::operation::lifecycle::journal::Journal) -> u64 {
    journal
        .current_operation
        .as_ref()
        .map_or(0, |operation| operation.heartbeat_counter)
}

fn list_operations(request: &CommandLine, process: &Process, printer: &mut Printer) -> Exit {
    let flags = InheritedFlags::of(request, false);
    let work = async {
        let api = connect(
            &(&request.connection).into(),
            &process.env,
            process.home.as_deref(),
        )
        .await?;
        list_operation_journals(&api, api.namespace()).await
    };

    match run_async(process.signals, work) {
        Ok(journals) => printer.print_result(&JournalList {
            items: journals
                .iter()
                .map(|(target, journal)| {
                    JournalStatus::new(target, journal, &flags, process.clock.now())
                })
                .collect(),
        }),
        Err(failure) => printer.print_failure(&failure),
    }
}

fn show_operation(
    request: &CommandLine,
    args: &TargetArgs,
    process: &Process,
    printer: &mut Printer,
) -> Exit {
    let flags = InheritedFlags::of(request, false);
    let work = async {
        let (api, target) = connect_to_operation(request, args, process).await?;
        let handle = JournalHandle::read(
            &api,
            &target,
            lock_holder_without_session(process),
            process.clock,
            process.pace.patience,
        )
        .await?;
        Ok(JournalStatus::new(
            &target,
            &handle.journal,
            &flags,
            process.clock.now(),
        ))
    };

    match run_async(process.signals, work) {
        Ok(journal) => printer.print_result(&journal),
        Err(failure) => printer.print_failure(&failure),
    }
}

fn request_operation_stop(
    request: &CommandLine,
    args: &TargetArgs,
    process: &Process,
    printer: &mut Printer,
) -> Exit {
    let flags = InheritedFlags::of(request, false);
    let work = async {
        let (api, target) = connect_to_operation(request, args, process).await?;
        let mut handle = JournalHandle::read(
            &api,
            &target,
            lock_holder_without_session(process),
            process.clock,
            process.pace.patience,
        )
        .await?;

        let Some(current) = handle.journal.current_operation.clone() else {
            return Ok(OperationMessages::nothing_to_resume_output(&target));
        };
        let messages = OperationMessages::from_operation(&target, &current, flags.clone());
        let Some(holder) = &current.lock_holder else {
            return Ok(messages.operation_not_running_output());
        };

        match handle.request_stop().await {
            Ok(()) => Ok(messages.stop_requested_output(holder)),
            Err(JournalWriteError::TakenOver(_)) => Ok(messages.operation_not_running_output()),
            Err(JournalWriteError::Failed(failure)) => Err(failure),
        }
    };

    print_operation_output(run_async(process.signals, work), printer)
}

/// Returns a lock holder with an empty session id. It is for commands that never take the lock,
/// because they only read the journal or request a stop.
fn lock_holder_without_session(process: &Process) -> LockHolder {
    LockHolder {
        user_at_host: process.who.clone(),
        session_id: String::new(),
    }
}

/// Connects, and finds the workload whose journal has the cluster's operation.
async fn connect_to_operation(
    request: &CommandLine,
    args: &TargetArgs,
    process: &Process,
) -> Result<(Api, Target), Failure> {
    let flags = (&request.connection).into();
    let api = connect(&flags, &process.env, process.home.as_deref()).await?;
    let named =
        select_target_to_change(&api, args.target.as_ref(), false, process.terminal).await?;
    let target = find_operation_target(&api, &named).await;
    Ok((api, target))
}
