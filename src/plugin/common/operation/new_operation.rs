//! Plans a new operation, has it confirmed, and takes the lock.

use std::time::Instant;

use serde_json::Value;

use api::Api;
use api::process::run_until_interrupted;
use api::writes::ChangeFailure;
use diagnose::operation::goal::Goal;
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
use plan::decision::Note;
use plan::decision::memo::PausedBy;
use plan::decision::waiting::MEMBER_JOIN_TIMEOUT;
use plan::lifecycle::events::{JournalWriteError, OperationEvent};
use plan::lifecycle::intent::Intent;
use plan::lifecycle::journal::Outcome;
use plan::lifecycle::preview::OperationPreview;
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

/// Prepares a new operation, asks for confirmation, and carries it out.
pub async fn begin_operation(
    context: &mut OperationContext<'_>,
    api: &Api,
    target: &Target,
    intent: &Intent,
    is_gitops_paused: bool,
) -> Result<OperationOutput, Failure> {
    let clock = context.process.clock;
    let pace = context.process.pace;
    if is_gitops_paused {
        context.paused_by = PausedBy::User;
        context
            .flags
            .repeat_gitops_flag(intent.goal().command_name(), "--gitops-paused");
    }
    let messages = OperationMessages::from_intent(target, intent, context.flags.clone());
    let mut preparation = OperationPreparer {
        api,
        target,
        intent,
        observe_options: context.observe_options,
        pace,
        paused_by: context.paused_by,
        has_wait_timed_out: false,
    };

    let signals = context.process.signals;
    let is_dry_run = context.change_flags.dry_run != DryRun::None;
    let began = Instant::now();
    let mut validation_count = 0;
    let prepare_and_validate = async {
        loop {
            let set_json = read_workload_json(api, target).await?;
            let mut handle = JournalHandle::read(
                api,
                target,
                context.own_lock_identity.clone(),
                clock,
                pace.patience,
            )
            .await?;
            Box::pin(disregard_dead_client(
                context,
                &messages,
                &mut handle,
                intent,
            ))
            .await?;
            let prepared = match prepare_when_ready(context, &mut preparation, &set_json, &handle)
                .await?
            {
                OperationPreview::Wait { why, limit, .. } if is_dry_run => {
                    return Ok(Err(messages.dry_run_wait_output(&why, limit)));
                }
                OperationPreview::Wait { why, .. } => {
                    return Ok(Err(messages.wait_timed_out_output(&why, began.elapsed())));
                }
                OperationPreview::NothingToDo(_) | OperationPreview::GoalAlreadyReached { .. }
                    if intent.goal() == Goal::Start
                        && !is_dry_run
                        && let Some(moved) = handle.journal.move_record.clone()
                        && set_json["metadata"]["uid"] == moved.workload_uid =>
                {
                    return Ok(Err(forget_move(&messages, &mut handle, &moved).await?));
                }
                OperationPreview::NothingToDo(why) => {
                    return Ok(Err(messages.nothing_to_do_output(why)));
                }
                OperationPreview::GoalAlreadyReached {
                    task,
                    ends_current_operation,
                } => {
                    if ends_current_operation && !is_dry_run {
                        handle.abort_if_preemptible().await;
                    }
                    return Ok(Err(messages.with_task(&task).goal_already_reached_output()));
                }
                OperationPreview::Refused(refusal) => {
                    return Ok(Err(messages.refusal_output(&refusal, false)));
                }
                OperationPreview::ReadyToConfirm(prepared) => prepared,
            };

            let dry_run_results = match context.change_flags.dry_run {
                DryRun::Client => Vec::new(),
                DryRun::None | DryRun::Server => {
                    preparation.dry_run_steps(&set_json, &prepared).await
                }
            };
            validation_count += 1;
            let have_objects_changed = dry_run_results.iter().flatten().any(|result| {
                matches!(
                    result,
                    Err(ChangeFailure::Conflict | ChangeFailure::NotFound)
                )
            });
            if validation_count == MAX_VALIDATION_ATTEMPTS || !have_objects_changed {
                return Ok(Ok((set_json, handle, prepared, dry_run_results)));
            }
        }
    };

    let (set_json, mut held, mut prepared, dry_run_results) =
        match run_until_interrupted(signals, prepare_and_validate)
            .await
            .map_err(add_nothing_changed_note)?
        {
            Ok(validated) => validated,
            Err(output) => return Ok(output),
        };

    if !is_dry_run
        && prepared.image_test().is_some()
        && dry_run_results.iter().flatten().all(Result::is_ok)
    {
        let testing = async { Ok(preparation.test_image(&set_json, &mut prepared).await) };
        let testing = with_spinner(context.process.terminal, "checking the image", testing);
        let refusal = run_until_interrupted(signals, Box::pin(testing)).await;
        if let Some(refusal) = refusal.map_err(add_nothing_changed_note)? {
            return Ok(messages.refusal_output(&refusal, false));
        }
    }

    let note = Box::pin(super::schedules::plan_note(
        context,
        api,
        prepared.goal,
        &prepared.snapshot,
    ))
    .await;
    prepared.plan.notes.extend(note.map(Note::detail));
    let moved = held.journal.move_record.as_ref().filter(|it| {
        prepared.goal == Goal::Start && it.workload_uid == prepared.snapshot.target_workload().uid
    });
    prepared.plan.notes.extend(moved.map(|it| {
        let new = &it.description;
        Note::data(format!(
            "It has moved to {new}. This old copy lacks all that was written there."
        ))
    }));
    let servers = read_restarted_servers(context, api, &prepared).await;
    let notes = servers.plan_notes(&prepared);
    prepared.plan.notes.extend(notes);
    let mut messages = messages.with_task(&prepared.task);
    messages.briefing = prepared.briefing();
    let mut gitops = GitOpsSteps::new(context, api, target);
    messages.pauses = gitops
        .plan(
            &prepared.snapshot,
            &prepared.plan,
            (prepared.goal, &prepared.memo),
            &held.journal,
        )
        .await?;
    if let Some(output) = gitops.refuse_unpausable(
        &messages.pauses,
        intent.goal(),
        &intent.command_line(&target.name),
    ) {
        return Ok(output);
    }
    match context.change_flags.dry_run {
        DryRun::None => {}
        DryRun::Client => return Ok(messages.dry_run_output(&prepared.plan, None)),
        DryRun::Server => {
            return Ok(messages.dry_run_output(&prepared.plan, Some(&dry_run_results)));
        }
    }
    if let Some(failure) = messages.first_rejection(&dry_run_results) {
        return messages.rejected_plan_output(failure, &prepared.plan, &dry_run_results);
    }
    let confirming = confirm_and_rehearse(context, api, &messages, intent, &prepared, &servers);
    if let Some(output) = Box::pin(confirming).await? {
        return Ok(output);
    }

    Box::pin(prepare_shutdown(context, api, &prepared))
        .await
        .map_err(add_nothing_changed_note)?;

    let recording = async {
        record_absent_users(api, &prepared.snapshot, &mut prepared.task).await;
        Ok(())
    };
    run_until_interrupted(context.process.signals, Box::pin(recording))
        .await
        .map_err(add_nothing_changed_note)?;

    // The question and the rehearsal may have taken long.
    if let Some(refusal) = refuse_during_operator_restore(api, &prepared).await? {
        return Ok(messages.refusal_output(&refusal, false));
    }

    let peers = prepared.snapshot.peer_workloads().to_vec();
    let operation = prepared.into_operation(context.own_lock_identity.clone(), clock.now());
    let lock = acquire_lock(&mut held, &set_json, &peers, &operation).await;
    context.may_have_begun |= !matches!(lock, Err(JournalWriteError::TakenOver(_)));
    if let Err(why) = lock {
        return messages.lock_not_acquired_output(why);
    }
    let peer_lock = refuse_if_peer_is_locked(&held, &peers, intent, ReplaceableOperation::End);
    if let Some(obstacle) = Box::pin(peer_lock).await.transpose() {
        // Should this write fail, the operation has no step to revert, and `abort` ends it.
        held.end_operation(Outcome::Refused).await.ok();
        return obstacle.map(|refusal| messages.refusal_output(&refusal, false));
    }

    Box::pin(run_confirmed_operation(
        context, api, &messages, &set_json, &mut held,
    ))
    .await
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
