//! Plans a new operation, has it confirmed, and takes the lock.

use std::ops::ControlFlow;
use std::time::Instant;

use serde_json::Value;

use api::Api;
use api::process::run_until_interrupted;
use api::writes::ChangeFailure;
use diagnose::operation::goal::Goal;
use execute::lease::end_permanent_pauses;
use execute::operation::application::find_working_logins;
use execute::operation::journal::JournalHandle;
use execute::operation::peer_sets::{ReplaceableOperation, refuse_if_peer_is_locked};
use execute::operation::prepare::{
    OperationPreparer, acquire_lock, read_workload_json, refuse_during_operator_restore,
};
use execute::passwords::read_settable_credentials;
use model::cluster::journal_summary::MoveRecord;
use model::cluster::snapshot::Snapshot;
use model::failure::Failure;
use model::names::Target;
use observe::observe_cluster;
use observe::progress::ProgressClock;
use plan::engine::decision::Note;
use plan::engine::decision::memo::PausedBy;
use plan::engine::decision::waiting::MEMBER_JOIN_TIMEOUT;
use plan::lifecycle::events::{JournalWriteError, OperationEvent};
use plan::lifecycle::intent::Intent;
use plan::lifecycle::journal::Outcome;
use plan::lifecycle::preview::{OperationPreview, PreparedOperation};
use plan::lifecycle::rehearsal::unchecked_image_note;
use plan::lifecycle::task::Task;
use plan::lifecycle::wait_times::WaitTimes;

use super::context::{OperationContext, add_nothing_changed_note, run_confirmed_operation};
use super::gitops::GitOpsSteps;
use super::rehearsal::{confirm_and_rehearse, prepare_shutdown, read_restarted_servers};
use super::takeover::is_client_gone;
use crate::flags::write::DryRun;
use crate::output::operation::{OperationMessages, OperationOutput, ProgressEvent};
use crate::output::progress::with_spinner;

/// The maximum number of attempts to validate a plan whose Kubernetes objects keep changing. Right
/// after an outage, mariadb-operator updates its `MariaDB` object several times a second (seen with
/// 25.10.4), so one attempt is often not enough.
const MAX_VALIDATION_ATTEMPTS: u32 = 3;

/// A plan that has passed its checks, with what was read for it.
struct ValidatedPlan<'a> {
    workload_json: Value,
    handle: JournalHandle<'a>,
    prepared: Box<PreparedOperation>,
    /// One for each step. Empty with `--dry-run=client`.
    dry_run_results: Vec<Option<Result<(), ChangeFailure>>>,
}

/// Prepares a new operation, asks for confirmation, and carries it out.
pub async fn begin_operation(
    context: &mut OperationContext<'_>,
    api: &Api,
    target: &Target,
    intent: &Intent,
    is_gitops_paused: bool,
) -> Result<OperationOutput, Failure> {
    if is_gitops_paused {
        context.paused_by = PausedBy::User;
        context
            .flags
            .repeat_gitops_flag(intent.goal().command_name(), "--gitops-paused");
    }
    let messages = OperationMessages::from_intent(target, intent, context.flags.clone());

    let signals = context.process.signals;
    let validating = Box::pin(validate_plan(context, api, &messages, intent));
    let validation = run_until_interrupted(signals, validating).await;
    let mut validated = match validation.map_err(add_nothing_changed_note)? {
        ControlFlow::Continue(validated) => validated,
        ControlFlow::Break(output) => return Ok(output),
    };

    let mut messages = messages.with_task(&validated.prepared.task);
    if let Some(output) = Box::pin(present_plan(
        context,
        api,
        &mut messages,
        intent,
        &mut validated,
    ))
    .await?
    {
        return Ok(output);
    }
    let ValidatedPlan {
        workload_json,
        mut handle,
        mut prepared,
        ..
    } = validated;
    Box::pin(prepare_servers(context, api, intent, &mut prepared))
        .await
        .map_err(add_nothing_changed_note)?;

    let locking = take_lock(
        context,
        api,
        &messages,
        intent,
        (&workload_json, &mut handle),
        *prepared,
    );
    if let Some(output) = Box::pin(locking).await? {
        return Ok(output);
    }
    Box::pin(run_confirmed_operation(
        context,
        api,
        &messages,
        &workload_json,
        &mut handle,
    ))
    .await
}

/// Plans the operation, and tries its steps and its image. Breaks if there is nothing to confirm.
async fn validate_plan<'a>(
    context: &mut OperationContext<'_>,
    api: &'a Api,
    messages: &OperationMessages<'a>,
    intent: &Intent,
) -> Result<ControlFlow<OperationOutput, ValidatedPlan<'a>>, Failure> {
    let (target, clock, pace) = (messages.target, context.process.clock, context.process.pace);
    let mut preparation = OperationPreparer {
        api,
        target,
        intent,
        observe_options: context.observe_options,
        pace,
        paused_by: context.paused_by,
        has_wait_timed_out: false,
    };
    let (began, dry_run) = (Instant::now(), context.change_flags.dry_run);

    let mut attempt = 0;
    let mut validated = loop {
        let identity = context.own_lock_identity.clone();
        let (workload_json, handle) = tokio::join!(
            read_workload_json(api, target),
            JournalHandle::read(api, target, identity, clock, pace.patience)
        );
        let (workload_json, mut handle) = (workload_json?, handle?);
        Box::pin(disregard_dead_client(
            context,
            messages,
            &mut handle,
            intent,
        ))
        .await?;
        let preview =
            prepare_when_ready(context, &mut preparation, &workload_json, &handle).await?;
        if matches!(
            preview,
            OperationPreview::NothingToDo(_) | OperationPreview::GoalAlreadyReached { .. }
        ) && (messages.goal, dry_run) == (Goal::Start, DryRun::None)
            && (handle.journal.move_record.is_some() || handle.journal.open_move.is_some())
        {
            Box::pin(reopen_source_of_move(context, api, target)).await?;
        }
        let prepared = match preview {
            OperationPreview::ReadyToConfirm(prepared) => prepared,
            OperationPreview::Wait { why, limit, .. } if dry_run != DryRun::None => {
                return Ok(ControlFlow::Break(
                    messages.dry_run_wait_output(&why, limit),
                ));
            }
            OperationPreview::Wait { why, .. } => {
                return Ok(ControlFlow::Break(
                    messages.wait_timed_out_output(&why, began.elapsed()),
                ));
            }
            OperationPreview::NothingToDo(_) | OperationPreview::GoalAlreadyReached { .. }
                if dry_run == DryRun::None
                    && let Some(moved) = move_to_forget(messages.goal, &handle, &workload_json) =>
            {
                return Ok(ControlFlow::Break(
                    forget_move(messages, &mut handle, &moved).await?,
                ));
            }
            OperationPreview::NothingToDo(why) => {
                return Ok(ControlFlow::Break(messages.nothing_to_do_output(why)));
            }
            OperationPreview::GoalAlreadyReached {
                task,
                ends_current_operation,
            } => {
                if ends_current_operation && dry_run == DryRun::None {
                    handle.abort_if_preemptible().await;
                }
                return Ok(ControlFlow::Break(
                    messages.with_task(&task).goal_already_reached_output(),
                ));
            }
            OperationPreview::Refused(refusal) => {
                return Ok(ControlFlow::Break(messages.refusal_output(&refusal, false)));
            }
        };

        let dry_run_results = match dry_run {
            DryRun::Client => Vec::new(),
            DryRun::None | DryRun::Server => {
                preparation.dry_run_steps(&workload_json, &prepared).await
            }
        };
        attempt += 1;
        let have_objects_changed = (dry_run_results.iter().flatten()).any(|result| {
            matches!(
                result,
                Err(ChangeFailure::Conflict | ChangeFailure::NotFound)
            )
        });
        if attempt == MAX_VALIDATION_ATTEMPTS || !have_objects_changed {
            break ValidatedPlan {
                workload_json,
                handle,
                prepared,
                dry_run_results,
            };
        }
    };

    let is_accepted = (validated.dry_run_results.iter().flatten()).all(Result::is_ok);
    if dry_run == DryRun::None && is_accepted && validated.prepared.image_test().is_some() {
        let testing = preparation.test_image(&validated.workload_json, &mut validated.prepared);
        let testing = with_spinner(context.process.terminal, "checking the image", testing);
        if let Ok(Some(refusal)) = Box::pin(testing).await {
            return Ok(ControlFlow::Break(messages.refusal_output(&refusal, false)));
        }
    }
    Ok(ControlFlow::Continue(validated))
}

/// Shows the plan, asks, and rehearses. Returns the output if the command ends here.
async fn present_plan(
    context: &mut OperationContext<'_>,
    api: &Api,
    messages: &mut OperationMessages<'_>,
    intent: &Intent,
    validated: &mut ValidatedPlan<'_>,
) -> Result<Option<OperationOutput>, Failure> {
    let ValidatedPlan {
        workload_json,
        handle,
        prepared,
        dry_run_results,
    } = validated;
    let (goal, target) = (prepared.goal, messages.target);

    let note = Box::pin(super::schedules::plan_note(
        context,
        api,
        goal,
        &prepared.snapshot,
    ))
    .await;
    prepared.plan.notes.extend(note.map(Note::detail));
    let moved = move_to_forget(goal, handle, workload_json);
    prepared.plan.notes.extend(moved.map(|moved| {
        let new = &moved.description;
        Note::data(format!(
            "It has moved to {new}. This old copy lacks all that was written there."
        ))
    }));
    let servers = read_restarted_servers(context, api, prepared).await;
    let notes = servers.plan_notes(prepared);
    prepared.plan.notes.extend(notes);
    if context.change_flags.skips_rehearsal || context.change_flags.dry_run != DryRun::None {
        let note = unchecked_image_note(prepared);
        prepared.plan.notes.extend(note);
    }
    messages.briefing = prepared.briefing();

    let (plan, mut gitops) = (&prepared.plan, GitOpsSteps::new(context, api, target));
    let pausing = gitops.plan(
        &prepared.snapshot,
        plan,
        (goal, &prepared.memo),
        &handle.journal,
    );
    messages.pauses = pausing.await?;
    let command_line = intent.command_line(&target.name);
    if let Some(output) = gitops.refuse_unpausable(&messages.pauses, intent.goal(), &command_line) {
        return Ok(Some(output));
    }

    match context.change_flags.dry_run {
        DryRun::None => {}
        DryRun::Client => return Ok(Some(messages.dry_run_output(plan, None))),
        DryRun::Server => return Ok(Some(messages.dry_run_output(plan, Some(dry_run_results)))),
    }
    if let Some(failure) = messages.first_rejection(dry_run_results) {
        return messages
            .rejected_plan_output(failure, plan, dry_run_results)
            .map(Some);
    }
    Box::pin(confirm_and_rehearse(
        context, api, messages, intent, prepared, &servers,
    ))
    .await
}

/// The work between the confirmation and the lock.
async fn prepare_servers(
    context: &mut OperationContext<'_>,
    api: &Api,
    intent: &Intent,
    prepared: &mut PreparedOperation,
) -> Result<(), Failure> {
    Box::pin(prepare_shutdown(context, api, prepared)).await?;
    let recording = async {
        record_absent_users(api, &prepared.snapshot, &mut prepared.task).await;
        if intent.must_keep_application_working() {
            let limit = context.observe_options.pod_timeout;
            prepared.memo.working_logins =
                Box::pin(find_working_logins(api, &prepared.snapshot, limit)).await;
        }
        Ok(())
    };
    run_until_interrupted(context.process.signals, Box::pin(recording)).await
}

/// Writes the operation into the journal. Returns the output if another client is in the way.
async fn take_lock(
    context: &mut OperationContext<'_>,
    api: &Api,
    messages: &OperationMessages<'_>,
    intent: &Intent,
    (workload_json, handle): (&Value, &mut JournalHandle<'_>),
    prepared: PreparedOperation,
) -> Result<Option<OperationOutput>, Failure> {
    // The question and the rehearsal may have taken long.
    if let Some(refusal) = refuse_during_operator_restore(api, &prepared).await? {
        return Ok(Some(messages.refusal_output(&refusal, false)));
    }

    let peers = prepared.snapshot.peer_workloads().to_vec();
    let (identity, now) = (
        context.own_lock_identity.clone(),
        context.process.clock.now(),
    );
    let operation = prepared.into_operation(identity, now);
    let lock = acquire_lock(handle, workload_json, &peers, &operation).await;
    context.may_have_begun |= !matches!(lock, Err(JournalWriteError::TakenOver(_)));
    if let Err(why) = lock {
        return messages.lock_not_acquired_output(why).map(Some);
    }
    let peer_lock = refuse_if_peer_is_locked(handle, &peers, intent, ReplaceableOperation::End);
    let Some(obstacle) = Box::pin(peer_lock).await.transpose() else {
        return Ok(None);
    };
    // Should this write fail, the operation has no step to revert, and `abort` ends it.
    handle.end_operation(Outcome::Refused).await.ok();
    obstacle.map(|refusal| Some(messages.refusal_output(&refusal, false)))
}

/// The record that the workload's data has moved, if the operation starts this old copy again.
fn move_to_forget(
    goal: Goal,
    handle: &JournalHandle<'_>,
    workload_json: &Value,
) -> Option<MoveRecord> {
    let moved = handle.journal.move_record.as_ref()?;
    let is_same_workload = workload_json["metadata"]["uid"] == moved.workload_uid;
    (goal.kind().starts_stopped_cluster && is_same_workload).then(|| moved.clone())
}

/// A move that was killed before its stop has left the source running, but closed.
async fn reopen_source_of_move(
    context: &mut OperationContext<'_>,
    api: &Api,
    target: &Target,
) -> Result<(), Failure> {
    let snapshot = observe_cluster(api, target, context.observe_options).await?;
    for remark in end_permanent_pauses(api, &snapshot).await? {
        context.printer.print_progress(&remark);
    }
    Ok(())
}

/// `start` of a server that runs already: the user has gone back to the source of a move.
async fn forget_move(
    messages: &OperationMessages<'_>,
    handle: &mut JournalHandle<'_>,
    moved: &MoveRecord,
) -> Result<OperationOutput, Failure> {
    if let Err(why) = handle.write(|journal| journal.move_record = None).await {
        return messages.lock_not_acquired_output(why);
    }
    Ok(messages.nothing_to_do_output(format!(
        "{} runs already. Its move is forgotten; it lacks all that was written to {}.",
        messages.target.name, moved.description
    )))
}

/// Treats a restore as unheld if its heartbeat has stopped. This writes nothing: taking the lock
/// fails if that client has written since.
async fn disregard_dead_client(
    context: &mut OperationContext<'_>,
    messages: &OperationMessages<'_>,
    handle: &mut JournalHandle<'_>,
    intent: &Intent,
) -> Result<(), Failure> {
    let current = handle.journal.current_operation.as_ref();
    if current.is_some_and(|it| it.is_held_against(intent.goal()))
        && is_client_gone(context, messages, handle).await?
        && let Some(operation) = &mut handle.journal.current_operation
    {
        operation.lock_holder = None;
    }
    Ok(())
}

/// Prepares the operation, waiting for a cluster that may become ready by itself. Returns
/// [`OperationPreview::Wait`] if that takes too long.
async fn prepare_when_ready(
    context: &mut OperationContext<'_>,
    preparation: &mut OperationPreparer<'_>,
    set_json: &Value,
    handle: &JournalHandle<'_>,
) -> Result<OperationPreview, Failure> {
    let began = Instant::now();
    let mut wait_times = WaitTimes::default();
    let mut progress = ProgressClock::start();
    let mut reported_reason = String::new();
    let mut transient_refusal_since: Option<Instant> = None;

    loop {
        let checking = preparation.prepare(set_json, handle);
        let preview =
            with_spinner(context.process.terminal, "checking the cluster", checking).await?;
        let (why, limit, begins_after_timeout) = match preview {
            OperationPreview::Wait {
                why,
                limit,
                begins_after_timeout,
            } => {
                transient_refusal_since = None;
                (why, limit, begins_after_timeout)
            }
            OperationPreview::Refused(refusal)
                if refusal.may_be_transient && context.change_flags.dry_run == DryRun::None =>
            {
                if transient_refusal_since
                    .get_or_insert_with(Instant::now)
                    .elapsed()
                    >= 2 * context.process.pace.settle
                {
                    return Ok(OperationPreview::Refused(refusal));
                }
                (refusal.summary, context.process.pace.patience, false)
            }
            preview => return Ok(preview),
        };

        let (api, target) = (preparation.api, preparation.target);
        if !begins_after_timeout && progress.is_sample_due() {
            let cluster = observe_cluster(api, target, context.observe_options).await?;
            if Box::pin(progress.sample(api, &cluster)).await {
                wait_times = WaitTimes::default();
            }
        }
        let limit = if limit >= MEMBER_JOIN_TIMEOUT {
            limit.min(context.stall_timeout)
        } else {
            limit
        };

        let is_past_deadline = context.deadline.has_passed();
        let spent = wait_times.record_wait(limit, began.elapsed());
        let has_waited_long_enough = spent >= limit.min(context.process.pace.reform);
        if begins_after_timeout && has_waited_long_enough && !is_past_deadline {
            preparation.has_wait_timed_out = true;
        } else if context.change_flags.dry_run != DryRun::None || is_past_deadline || spent >= limit
        {
            return Ok(OperationPreview::Wait {
                why,
                limit,
                begins_after_timeout,
            });
        }

        if reported_reason != why {
            context
                .printer
                .print_operation_progress(&ProgressEvent::new(&OperationEvent::Waiting {
                    why: &why,
                }));
            reported_reason = why;
        }
        tokio::time::sleep(context.process.pace.check).await;
    }
}

/// Records the users that a physical restore may bring, whose backup does not list its accounts.
async fn record_absent_users(api: &Api, snapshot: &Snapshot, task: &mut Task) {
    if let (Task::PhysicalRestore(restore), Some(_)) = (task, snapshot.operator()) {
        let credentials = read_settable_credentials(api, snapshot).await;
        let absent = credentials
            .iter()
            .filter(|it| !it.members.is_empty() && it.lacks_account());
        restore.absent_users = absent
            .filter_map(|it| it.credential.user.known().cloned())
            .collect();
    }
}
