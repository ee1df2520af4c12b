//! Resumes or aborts an unfinished operation.

use serde_json::Value;

use api::Api;
use api::lookup::other_writers::find_other_controllers;
use api::lookup::workloads::get_workload;
use api::process::run_until_interrupted;
use diagnose::evidence::exit::ensure_exec_is_permitted;
use diagnose::pvc::prune::autoscaler_refusal;
use diagnose::report::refusal::Refusal;
use execute::operation::journal::JournalHandle;
use execute::operation::prepare::{missing_information_failure, read_workload_json};
use execute::operation::take_snapshot_for_goal;
use execute::restore::physical::sub_path::read_sub_path_digest;
use model::cluster::snapshot::Snapshot;
use model::failure::Failure;
use model::names::Target;
use plan::engine::decision::Plan;
use plan::lifecycle::events::JournalWriteError;
use plan::lifecycle::journal::{Operation, Outcome};
use plan::lifecycle::resumption::{lock_held_refusal, unfinished_operation_refusal};
use plan::lifecycle::task::Task;
use plan::operations::copy::continuation::ensure_may_abort;
use plan::operations::galera::chosen_bootstrap_node::RecoveryRequest;
use plan::operations::replication::switchover::outcome::describe_writable_servers;
use plan::operations::upgrade::UpgradeRequest;

use super::context::{
    OperationContext, add_nothing_changed_note, confirm_plan, run_confirmed_operation,
};
use super::gitops::GitOpsSteps;
use super::stages::upgrade_cluster;
use super::takeover::{is_client_gone, lock_holder};
use crate::flags::write::DryRun;
use crate::output::operation::{OperationMessages, OperationOutput};

/// How an unfinished operation is to be continued. The default resumes it.
#[derive(Clone, Copy, Default)]
pub struct Resumption<'a> {
    pub should_abort: bool,
    /// Whether the user says that the repository has the lines to commit.
    pub is_committed: bool,
    pub confirms_same_data: bool,
    /// The `galera bootstrap` with which a recovery continues.
    pub bootstrap: Option<&'a RecoveryRequest>,
}

impl Resumption<'_> {
    pub const ABORT: Self = Self {
        should_abort: true,
        is_committed: false,
        confirms_same_data: false,
        bootstrap: None,
    };
}

pub async fn resume_operation(
    context: &mut OperationContext<'_>,
    api: &Api,
    target: &Target,
    request: Resumption<'_>,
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
    let Some(mut current) = handle.journal.current_operation.clone() else {
        return Box::pin(continue_without_operation(
            context,
            api,
            target,
            request,
            (&set_json, &mut handle),
        ))
        .await;
    };

    if let Some(open) = (handle.journal.open_move.as_ref()).filter(|_| request.should_abort) {
        ensure_may_abort(open, &handle.journal.stateful_set_uid, current.goal)?;
    }

    let adopt_request = |operation: &mut Operation| {
        (request.bootstrap)
            .is_none_or(|choice| operation.adopt_bootstrap_choice(choice, clock.now()))
    };
    adopt_request(&mut current);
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
        || !adopt_request(&mut operation)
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
    let mut snapshot = run_until_interrupted(context.process.signals, Box::pin(checking))
        .await
        .map_err(add_nothing_changed_note)?;
    operation.memo.add_revisions_to(&mut snapshot);

    let planning = plan_remaining_steps(api, &set_json, &snapshot, &mut operation, request);
    let remaining_plan = Box::pin(planning).await?;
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
    messages.briefing = operation.briefing(&snapshot, &plan);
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
    // A correction comes alone, and the steps after it stay confirmed.
    if operation.is_aborting || plan.steps.iter().any(|step| !step.skips_confirmation) {
        operation.confirmed_plan = plan;
    }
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

/// Without an unfinished operation, a paused upgrade or a pause of Argo CD or Flux may be left.
async fn continue_without_operation(
    context: &mut OperationContext<'_>,
    api: &Api,
    target: &Target,
    Resumption {
        should_abort,
        is_committed,
        ..
    }: Resumption<'_>,
    (set_json, handle): (&Value, &mut JournalHandle<'_>),
) -> Result<OperationOutput, Failure> {
    let is_same_set =
        handle.journal.stateful_set_uid == set_json["metadata"]["uid"].as_str().unwrap_or_default();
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
        return Box::pin(upgrade_cluster(
            context,
            api,
            target,
            &UpgradeRequest::default(),
            false,
        ))
        .await;
    }
    if should_abort && !handle.journal.gitops.rollout_holds.is_empty() {
        return Box::pin(GitOpsSteps::new(context, api, target).return_to_pause(handle)).await;
    }
    if !should_abort && !handle.journal.gitops.pauses.is_empty() {
        return Box::pin(GitOpsSteps::new(context, api, target).end_pause(handle, is_committed))
            .await;
    }
    Ok(OperationMessages::nothing_to_resume_output(target))
}

async fn plan_remaining_steps(
    api: &Api,
    set_json: &Value,
    snapshot: &Snapshot,
    operation: &mut Operation,
    Resumption {
        should_abort,
        confirms_same_data,
        ..
    }: Resumption<'_>,
) -> Result<Result<Plan, Refusal>, Failure> {
    // An abort may only have to change Kubernetes objects.
    if operation.goal.kind().needs_exec && !should_abort && !operation.is_aborting {
        ensure_exec_is_permitted(snapshot)?;
    }
    if confirms_same_data {
        operation.confirm_same_data(snapshot);
        // A restore that version 0.1.0 began has no digest yet.
        if let Task::PhysicalRestore(restore) = &mut operation.task
            && restore.volumes.sub_path_digest.is_none()
            && !should_abort
            && !operation.is_aborting
        {
            let reading = read_sub_path_digest(api, snapshot.target_workload(), set_json);
            restore.volumes.sub_path_digest = Box::pin(reading)
                .await
                .map_err(missing_information_failure)?;
        }
    }
    let mut remaining_plan = match operation.prepare_resume(snapshot, should_abort) {
        Ok(plan) => Ok(plan),
        Err(failure) => Err(failure
            .into_refusal()
            .map_err(missing_information_failure)?),
    };
    if operation.goal.kind().deletes_pvcs && !operation.is_aborting {
        remaining_plan = autoscaler_refusal(
            &snapshot.target.name,
            &find_other_controllers(api, &snapshot.target.namespace, set_json).await,
        )
        .map_or(remaining_plan, Err);
    }
    Ok(remaining_plan)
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

/// Returns the heartbeat counter of the current operation, or 0 if there is none. A client that
/// takes over continues counting from it.
fn last_heartbeat_counter(journal: &plan::lifecycle::journal::Journal) -> u64 {
    journal
        .current_operation
        .as_ref()
        .map_or(0, |operation| operation.heartbeat_counter)
}
