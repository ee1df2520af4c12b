//! What `operation resume` and `abort` do with a move that has not ended.

use std::collections::{BTreeMap, BTreeSet};

use api::Api;
use diagnose::operation::goal::Goal;
use execute::copy::{AbortedMove, Side, forget_move};
use execute::operation::journal::JournalHandle;
use model::cluster::journal_summary::{MoveSide, OpenMove};
use model::failure::{Exit, Failure, FailureKind};
use model::names::Target;
use plan::engine::decision::Note;
use plan::operations::copy::continuation::{Continuation, Ended, decide_continuation};
use plan::operations::copy::record::continue_record;

use super::args::CopyArgs;
use super::screen::move_plan::plan_of_abort;
use super::screen::move_result::client_switch_note;
use super::{CopyRun, copy, find_source_cluster, observe_side};
use crate::common::backup::cluster::ClusterHandle;
use crate::common::confirm::ensure_confirmed;
use crate::common::operation::context::{OperationContext, add_nothing_changed_note, present_plan};
use crate::common::operation::resume::{Resumption, resume_operation};
use crate::flags::write::DryRun;
use crate::output::command_line::InheritedFlags;
use crate::output::operation::{OperationOutput, OperationReport};

/// The record for this command.
pub(super) fn new_open_move(run: &CopyRun<'_>) -> OpenMove {
    let [source, target] = [&run.source, &run.target].map(|side| MoveSide {
        workload_uid: side.workload.uid.clone(),
        namespace: side.snapshot.target.namespace.clone(),
        name: side.snapshot.target.name.clone(),
    });
    let other_namespace = (source.namespace != target.namespace).then_some(&*source.namespace);
    let open = OpenMove {
        arguments: run.args.lasting_arguments(other_namespace),
        source,
        target,
        source_context: run.args.source_context.clone(),
        is_final: run.args.is_final,
        started_at: run.target.snapshot.taken_at,
        level: None,
        databases: BTreeMap::new(),
        accounts: BTreeSet::new(),
        revocations: BTreeSet::new(),
        // A target that was installed anew has no record.
        earlier_log_format: (run.source.snapshot.outgoing_move())
            .and_then(|it| it.earlier_log_format.clone()),
        awaits_load: false,
        is_complete: false,
        client_commands: Vec::new(),
    };
    let log_format = run.catch_up.as_ref().map(|plan| &*plan.log_format);
    continue_record(open, run.target.snapshot.open_move(), log_format)
}

/// Continues or aborts the cluster's move, unless `output` is of an operation that is no part of it.
pub async fn continue_move(
    context: &mut OperationContext<'_>,
    api: &Api,
    named: &Target,
    output: OperationOutput,
    request: Resumption<'_>,
) -> Result<OperationOutput, Failure> {
    let OperationOutput::Ended(report) = &output else {
        return Ok(output);
    };
    let is_of = |goal: Goal| report.command_name == goal.command_name();
    let ended = match &*report.outcome {
        "nothingToDo" => Ended::Nothing,
        "done" if is_of(Goal::LogicalRestore) => Ended::Load,
        "aborted" if is_of(Goal::LogicalRestore) => Ended::AbortedLoad,
        "done" | "aborted" if is_of(Goal::Stop) => Ended::Stop,
        _ => return Ok(output),
    };
    let (process, holder) = (context.process, context.own_lock_identity.clone());
    let handle =
        JournalHandle::read(api, named, holder, process.clock, process.pace.patience).await?;
    let Some(open) = handle.journal.open_move.clone() else {
        return Ok(output);
    };
    let args = CopyArgs::of_open_move(&open, context.change_flags)?;
    let own = ClusterHandle::new(api.clone(), named.clone(), process).await?;
    let own_uid = &*own.stateful_set.uid;
    let is_target = own_uid == open.target.workload_uid;

    let name = Target {
        namespace: open.target.namespace.clone(),
        name: open.target.name.clone(),
    };
    let finding = async {
        let cluster = ClusterHandle::new(api.clone(), name.clone(), process).await?;
        observe_side(&cluster, context.global).await
    };
    let target = match Box::pin(finding).await {
        Err(failure) if is_target => return Err(failure),
        found => found
            .ok()
            .filter(|it| it.workload.uid == open.target.workload_uid),
    };
    let has_target = (target.as_ref()).is_some_and(|it| it.snapshot.open_move().is_some());
    let continuation =
        decide_continuation(&open, (own_uid, has_target), ended, request.should_abort)?;
    if is_target && matches!(ended, Ended::Load | Ended::AbortedLoad) {
        context.printer.end_checklist(true);
        for text in [&report.message].into_iter().chain(&report.notes) {
            context.printer.print_progress(text);
        }
    }

    match (continuation, &target) {
        (Continuation::Nothing, _) => return Ok(output),
        (Continuation::OnTarget, Some(target)) => {
            // Another operation of the target is not the user's to end by the name of the source.
            let journal = target.snapshot.objects.journal_summary.known();
            let is_loading = target.snapshot.open_move().is_some_and(|it| it.awaits_load)
                && (journal.and_then(|it| it.unfinished_operation.as_ref()))
                    .is_some_and(|it| it.name == Goal::LogicalRestore.command_name());
            let output = if is_loading {
                Box::pin(resume_operation(context, api, &name, request)).await?
            } else {
                output
            };
            return Box::pin(continue_move(context, api, &name, output, request)).await;
        }
        (Continuation::Forget, _) => {
            let source = observe_side(&own, context.global).await?;
            forget_move(Some(&source), target.as_ref()).await?;
            return Ok(with_client_commands(output, &open));
        }
        (Continuation::Abort, _) => {
            let source = if is_target {
                match Box::pin(find_source(context, &args)).await {
                    Ok(found) => {
                        Some(found).filter(|it| it.workload.uid == open.source.workload_uid)
                    }
                    // It was deleted, or its context was.
                    Err(gone)
                        if matches!(gone.kind, FailureKind::NotFound | FailureKind::Usage) =>
                    {
                        None
                    }
                    Err(failure) => return Err(add_nothing_changed_note(failure)),
                }
            } else {
                Some(observe_side(&own, context.global).await?)
            };
            let sides = (source.as_ref(), target.as_ref());
            return Box::pin(abort_move(context, named, &open, sides)).await;
        }
        (Continuation::AfterLoad, Some(target)) => {
            let loaded = OpenMove {
                awaits_load: false,
                ..open.clone()
            };
            target.store_open_move(Some(&loaded)).await?;
        }
        (_, Some(target)) if open.is_complete => {
            if let Some(output) = Box::pin(resume_stop(context, &args, &open, target)).await? {
                return Ok(with_client_commands(output, &open));
            }
        }
        _ => {}
    }
    context.is_resuming = false;
    Box::pin(copy(&args, context, api, &name)).await
}

/// The stop of the source has ended a move whose own result was never printed.
fn with_client_commands(mut output: OperationOutput, open: &OpenMove) -> OperationOutput {
    if let OperationOutput::Ended(report) = &mut output
        && report.outcome == "done"
    {
        report.notes.push(client_switch_note(open));
    }
    output
}

async fn find_source(context: &OperationContext<'_>, args: &CopyArgs) -> Result<Side, Failure> {
    let line = args.source_line(context.global);
    let source = find_source_cluster(args, &line, context.process).await?;
    observe_side(&source, &line).await
}

/// Ends a complete move that was killed during the stop of its source, or after it.
async fn resume_stop(
    context: &mut OperationContext<'_>,
    args: &CopyArgs,
    open: &OpenMove,
    target: &Side,
) -> Result<Option<OperationOutput>, Failure> {
    let source = Box::pin(find_source(context, args)).await?;
    let snapshot = &source.snapshot;
    let journal = snapshot.objects.journal_summary.known();
    let output = match journal.and_then(|it| it.unfinished_operation.as_ref()) {
        Some(operation) if operation.name == Goal::Stop.command_name() => {
            context.flags = InheritedFlags::of(&args.source_line(context.global), false);
            resume_operation(
                context,
                &source.api,
                &snapshot.target,
                Resumption::default(),
            )
            .await?
        }
        None if snapshot.is_scaled_to_zero() => {
            let (old, new, name) = (&open.source, &open.target, &target.snapshot.target);
            let message = format!("Moved {old} to {new}. {old} is stopped.");
            OperationOutput::Ended(OperationReport::new(
                name,
                "copy",
                "done",
                Exit::Ok,
                message,
            ))
        }
        _ => return Ok(None),
    };
    if context.change_flags.dry_run == DryRun::None
        && matches!(&output, OperationOutput::Ended(report) if report.outcome == "done")
    {
        forget_move(Some(&source), Some(target)).await?;
    }
    Ok(Some(output))
}

async fn abort_move(
    context: &mut OperationContext<'_>,
    named: &Target,
    open: &OpenMove,
    sides: (Option<&Side>, Option<&Side>),
) -> Result<OperationOutput, Failure> {
    let abort = Box::pin(AbortedMove::prepare(
        open,
        sides,
        context.global.pod_timeout,
    ))
    .await?;
    let fate = &abort.plan.fate;
    let plan = plan_of_abort(named, open, Note::data(fate));
    if context.change_flags.dry_run != DryRun::None {
        return Ok(OperationOutput::Planned(plan));
    }
    ensure_confirmed(present_plan(context, &plan, ("Abort the move?", None)).await?)?;
    Box::pin(abort.run()).await?;

    let message = format!("Aborted the move of {} to {}.", open.source, open.target);
    let report = OperationReport::new(named, "copy", "aborted", Exit::Ok, message);
    Ok(OperationOutput::Ended(report.with_note(fate.clone())))
}
