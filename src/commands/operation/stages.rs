//! Commands that run one operation after the other on the StatefulSets of a cluster. Each operation
//! has its own plan and journal, so an interrupted command leaves what `operation resume` continues.

use crate::cli::write::DryRun;
use crate::commands::verify_data::compare_servers;
use crate::decide::evidence::start_fault::outdated_system_tables;
use crate::decide::operation::repair::running::TableRepairRequest;
use crate::decide::rules::galera::ZERO_UUID;
use crate::observe::progress::ProgressClock;
use std::collections::BTreeSet;

use crate::api::Api;
use crate::carry_out::operation::peer_sets::start_stateful_set;
use crate::cli::CommandLine;
use crate::decide::operation::galera::chosen_bootstrap_node::RecoveryRequest;
use crate::decide::operation::galera::recover::stages::{
    RecoveryStage, ensure_all_members_synced, other_recovery_stages,
};
use crate::decide::operation::lifecycle::events::OperationEvent;
use crate::decide::operation::lifecycle::intent::Intent;
use crate::decide::operation::rolling::upgrade::UpgradeRequest;
use crate::decide::operation::rolling::upgrade::stages::plan_upgrade_stages;
use crate::decide::rules::operations::MEMBERS_ELSEWHERE;
use crate::failure::{Exit, Failure, FailureKind};
use crate::model::names::Target;
use crate::observe;
use crate::output::CommandOutput as _;
use crate::output::operation::{OperationOutput, ProgressEvent};
use crate::process::{run_until_interrupted, with_time_limit};

use super::context::OperationContext;
use super::new_operation::begin_operation;
use super::resume_operation;

/// Upgrades the StatefulSets of `target`'s cluster in turn, until one does not complete.
pub(super) async fn upgrade_cluster(
    context: &mut OperationContext<'_>,
    api: &Api,
    target: &Target,
    request: &UpgradeRequest,
    is_gitops_paused: bool,
) -> Result<OperationOutput, Failure> {
    let observing = observe::observe_if_it_has_peers(api, target, context.observe_options);
    let cluster = run_until_interrupted(context.process.signals, Box::pin(observing)).await?;
    let mut stages = match cluster {
        Some(cluster) => plan_upgrade_stages(request, &cluster)
            .into_iter()
            .map(|stage| (target.sibling(&stage.stateful_set), stage.request))
            .collect(),
        None => vec![(target.clone(), request.clone())],
    };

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

        if stages.is_empty() && output.had_nothing_to_do() {
            // Another client may have changed the image.
            let cluster = Box::pin(observe::observe_cluster(
                api,
                target,
                context.observe_options,
            ))
            .await?;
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

/// Prunes or expands the PVCs of each StatefulSet of `target`'s cluster, until one fails. The result
/// lists the PVCs of all.
pub(super) async fn change_pvcs_of_cluster(
    context: &mut OperationContext<'_>,
    api: &Api,
    target: &Target,
    intent: &Intent,
) -> Result<OperationOutput, Failure> {
    let observing = observe::observe_if_it_has_peers(api, target, context.observe_options);
    let cluster = run_until_interrupted(context.process.signals, Box::pin(observing)).await?;
    let peers = cluster
        .into_iter()
        .flat_map(|cluster| cluster.peer_workloads().to_vec());

    let mut output = Box::pin(begin_operation(context, api, target, intent, false)).await?;
    for peer in peers.filter(|peer| peer.replicas > 0) {
        let earlier = match output {
            OperationOutput::VolumeChange(change) if change.exit_status() == Exit::Ok => change,
            other => return Ok(other),
        };

        let peer = target.sibling(&peer.name);
        output = match Box::pin(begin_operation(context, api, &peer, intent, false)).await {
            Ok(OperationOutput::VolumeChange(later)) => {
                OperationOutput::VolumeChange(later.after(earlier))
            }
            other => {
                context
                    .printer
                    .print_to_stderr(|out| earlier.render(false, out));
                return other;
            }
        };
    }
    Ok(output)
}

/// Recovers the Galera cluster of `target` from its most advanced member, in whichever StatefulSet
/// that is.
///
/// The recovery of one StatefulSet stops its pods and reads its volumes. It refuses to bootstrap
/// while another one is unread or ahead. So the others are stopped and read in turn, until one of
/// the recoveries bootstraps. The remaining ones are aborted, which starts their pods again.
pub(super) async fn recover_cluster(
    command_line: &CommandLine,
    context: &mut OperationContext<'_>,
    (api, target): (&Api, &Target),
    request: &RecoveryRequest,
    is_gitops_paused: bool,
) -> Result<OperationOutput, Failure> {
    let intent = Intent::Recover(request.clone());
    let mut output = Box::pin(begin_operation(
        context,
        api,
        target,
        &intent,
        is_gitops_paused,
    ))
    .await?;
    if matches!(&output, OperationOutput::Refused(it) if it.code == ZERO_UUID.code && !it.is_operation_unfinished)
        && Box::pin(are_rows_identical(context, api, target)).await?
    {
        let intent = Intent::Recover(RecoveryRequest {
            are_rows_identical: true,
            ..request.clone()
        });
        output = Box::pin(begin_operation(
            context,
            api,
            target,
            &intent,
            is_gitops_paused,
        ))
        .await?;
    }
    if output.is_completed() {
        return wait_for_peers(context, api, target, output).await;
    }
    if !waits_for_other_sets(&output) || request.holds_traffic {
        return Ok(output);
    }

    let looking_up =
        observe::observe_members_outside_stateful_set(api, target, context.observe_options);
    let others = other_recovery_stages(target, &Box::pin(looking_up).await?);
    if others.is_empty() {
        return Ok(output);
    }

    let first = RecoveryStage {
        target: target.clone(),
        request: request.clone(),
    };
    // Only the last of the others has compared all volumes, so the rest get a second attempt.
    let second_attempts = std::iter::once(&first).chain(&others).take(others.len());
    let mut current = &first.target;
    let mut unfinished = BTreeSet::new();
    for stage in others.iter().chain(second_attempts) {
        if !waits_for_other_sets(&output) || context.interrupt_count.get() > 0 {
            break;
        }
        if matches!(&output, OperationOutput::Refused(refusal) if refusal.is_operation_unfinished) {
            unfinished.insert(current);
        }

        show_stage_result(context, &output);
        current = &stage.target;
        output = if unfinished.remove(current) {
            Box::pin(resume_operation(command_line, context, api, current, false)).await?
        } else {
            let intent = Intent::Recover(stage.request.clone());
            Box::pin(begin_operation(
                context,
                api,
                current,
                &intent,
                is_gitops_paused,
            ))
            .await?
        };
    }
    if !output.is_completed() {
        return Ok(output);
    }

    show_stage_result(context, &output);
    for set in unfinished {
        let aborted = Box::pin(resume_operation(command_line, context, api, set, true)).await?;
        if !aborted.is_completed() {
            return Ok(aborted);
        }
    }
    if let Some(replicas) = request.member_count_from_user.filter(|_| current != target) {
        start_stateful_set(api, target, replicas).await?;
    }

    wait_for_peers(context, api, target, output).await
}

/// Compares the rows of all members, and shows the result.
async fn are_rows_identical(
    context: &mut OperationContext<'_>,
    api: &Api,
    target: &Target,
) -> Result<bool, Failure> {
    let (signals, limit) = (context.process.signals, context.deadline.remaining());
    let comparing = async {
        let snapshot = observe::observe_cluster(api, target, context.observe_options).await?;
        if snapshot.members.len() == 1 {
            return Ok(true);
        }
        context
            .printer
            .print_progress("the cluster has a zero UUID: comparing the rows of its members");
        let report = compare_servers(api, &snapshot, &[], context.printer).await?;
        context
            .printer
            .print_to_stderr(|out| report.render(false, out));
        let mut servers = snapshot.members.values().filter_map(|it| it.server.known());
        let sees_all_tables = servers.all(|it| it.limited_account.is_none());
        Ok(sees_all_tables && report.is_same_on_all_servers == Some(true))
    };
    let limited = with_time_limit(limit, "not all tables were compared", Box::pin(comparing));
    run_until_interrupted(signals, limited).await
}

/// Completes a recovery by waiting for the members of the other StatefulSets, if there are any.
async fn wait_for_peers(
    context: &mut OperationContext<'_>,
    api: &Api,
    target: &Target,
    output: OperationOutput,
) -> Result<OperationOutput, Failure> {
    let signals = context.process.signals;
    let waiting = async {
        let observing = observe::observe_if_it_has_peers(api, target, context.observe_options);
        if Box::pin(observing).await?.is_none() {
            return Ok(output);
        }
        let message = Box::pin(wait_until_synced(context, api, target)).await?;
        Ok(output.with_message(message))
    };
    run_until_interrupted(signals, waiting).await
}

fn waits_for_other_sets(output: &OperationOutput) -> bool {
    matches!(output, OperationOutput::Refused(refusal) if refusal.code == MEMBERS_ELSEWHERE.code)
}

fn show_stage_result(context: &mut OperationContext<'_>, output: &OperationOutput) {
    context
        .printer
        .print_to_stderr(|out| output.render_as_stage(out));
}

/// Waits until all members of all StatefulSets are Synced, and returns a sentence that says so.
async fn wait_until_synced(
    context: &mut OperationContext<'_>,
    api: &Api,
    target: &Target,
) -> Result<String, Failure> {
    let mut reported_reason = String::new();
    let mut progress = ProgressClock::start();
    loop {
        let cluster = observe::observe_cluster(api, target, context.observe_options).await?;
        let why = match ensure_all_members_synced(&cluster) {
            Ok(message) => return Ok(message),
            Err(why) => why.to_string(),
        };

        Box::pin(progress.sample(api, &cluster)).await;
        if progress.idle_time() >= context.stall_timeout || context.deadline.has_passed() {
            let message = format!("the cluster is bootstrapped, but not all have joined: {why}");
            let hint = format!(
                "`kubectl mariadb wait {} --for=synced` waits longer",
                target.name
            );
            return Err(Failure::new(FailureKind::TimedOut, message).with_hint(hint));
        }
        if why != reported_reason {
            let event = ProgressEvent::new(&OperationEvent::Waiting { why: &why });
            context.printer.print_operation_progress(&event);
            reported_reason = why;
        }
        tokio::time::sleep(context.process.pace.check).await;
    }
}
