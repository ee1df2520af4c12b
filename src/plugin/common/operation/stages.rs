//! Upgrades the StatefulSets of a cluster one after the other. Each has its own plan and journal, so an
//! interrupted command leaves what `operation resume` continues.

use api::Api;
use api::process::{Process, run_until_interrupted};
use diagnose::evidence::start_fault::outdated_system_tables;
use diagnose::report::refusal::Refusal;
use execute::operation::journal::JournalHandle;
use execute::operation::prepare::{OperationPreparer, read_workload_json};
use model::failure::Failure;
use model::names::Target;
use observe::ObserveOptions;
use plan::engine::decision::memo::PausedBy;
use plan::lifecycle::intent::Intent;
use plan::lifecycle::journal::LockHolder;
use plan::lifecycle::preview::OperationPreview;
use plan::operations::repair::running::TableRepairRequest;
use plan::operations::upgrade::UpgradeRequest;
use plan::operations::upgrade::stages::plan_upgrade_stages;

use super::context::OperationContext;
use super::new_operation::begin_operation;
use crate::flags::write::DryRun;
use crate::output::operation::OperationOutput;

/// Upgrades the StatefulSets of `target`'s cluster in turn, until one does not complete.
pub async fn upgrade_cluster(
    context: &mut OperationContext<'_>,
    api: &Api,
    target: &Target,
    request: &UpgradeRequest,
    is_gitops_paused: bool,
) -> Result<OperationOutput, Failure> {
    let finding = find_stages(api, target, request, context.observe_options);
    let mut stages = run_until_interrupted(context.process.signals, Box::pin(finding)).await?;

    let is_undo = request.is_undo;
    let mut has_changed = false;
    loop {
        let (set, request) = stages.remove(0);
        let intent = Intent::Upgrade(request);
        let mut output = Box::pin(begin_operation(
            context,
            api,
            &set,
            &intent,
            is_gitops_paused,
        ))
        .await?;
        if let OperationOutput::Refused(refusal) = &mut output {
            refusal.follows_other_stage = has_changed;
        }
        has_changed |= !output.had_nothing_to_do() && context.change_flags.dry_run == DryRun::None;

        if stages.is_empty() && output.had_nothing_to_do() && !is_undo {
            // Another client may have changed the image.
            let cluster = observe::observe_cluster(api, target, context.observe_options).await?;
            if cluster
                .desired_ordinals()
                .any(|it| outdated_system_tables(&cluster, it).is_some())
            {
                let intent = Intent::RepairTables(TableRepairRequest::default());
                return Box::pin(begin_operation(context, api, target, &intent, false)).await;
            }
        }
        if stages.is_empty() || !output.is_completed() || context.interrupt_count.get() > 0 {
            return Ok(output);
        }
        show_stage_result(context, &output);
    }
}

async fn find_stages(
    api: &Api,
    target: &Target,
    request: &UpgradeRequest,
    options: ObserveOptions,
) -> Result<Vec<(Target, UpgradeRequest)>, Failure> {
    Ok(
        match Box::pin(observe::observe_if_it_has_peers(api, target, options)).await? {
            Some(cluster) => plan_upgrade_stages(request, &cluster)
                .into_iter()
                .map(|stage| (target.sibling(&stage.stateful_set), stage.request))
                .collect(),
            None => vec![(target.clone(), request.clone())],
        },
    )
}

/// Why the upgrade would be refused before its rehearsal. This changes nothing, but starts the image.
pub async fn find_upgrade_refusal(
    (api, process): (&Api, &Process),
    target: &Target,
    request: &UpgradeRequest,
    observe_options: ObserveOptions,
) -> Result<Option<Refusal>, Failure> {
    for (set, request) in find_stages(api, target, request, observe_options).await? {
        let preparer = OperationPreparer {
            api,
            target: &set,
            intent: &Intent::Upgrade(request),
            observe_options,
            pace: process.pace,
            paused_by: PausedBy::Plugin,
            has_wait_timed_out: false,
        };
        let identity = LockHolder {
            user_at_host: process.who.clone(),
            session_id: process.session(),
        };
        let workload = read_workload_json(api, &set).await?;
        let handle =
            JournalHandle::read(api, &set, identity, process.clock, process.pace.patience).await?;
        match preparer.prepare(&workload, &handle).await? {
            OperationPreview::NothingToDo(_) | OperationPreview::GoalAlreadyReached { .. } => {}
            OperationPreview::Wait { why, .. } => return Err(Failure::unobserved(why)),
            OperationPreview::Refused(refusal) => return Ok(Some(refusal)),
            OperationPreview::ReadyToConfirm(mut prepared) => {
                let tested = Box::pin(preparer.test_image(&workload, &mut prepared)).await;
                return tested.map_err(|why| {
                    Failure::unobserved(format!("its image could not be tested: {why}"))
                });
            }
        }
    }
    Ok(None)
}

pub fn show_stage_result(context: &mut OperationContext<'_>, output: &OperationOutput) {
    context.printer.end_checklist(output.is_completed());
    context
        .printer
        .print_to_stderr(|out| output.render_as_stage(out));
}
