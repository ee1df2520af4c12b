//! The `galera recover` and `galera bootstrap` commands.

use std::collections::BTreeSet;

use api::Api;
use api::process::{run_until_interrupted, with_time_limit};
use diagnose::report::rules::galera::ZERO_UUID;
use diagnose::report::rules::operations::{MEMBERS_ELSEWHERE, UNFINISHED};
use execute::operation::journal::JournalHandle;
use execute::operation::peer_sets::start_stateful_set;
use model::failure::{Failure, FailureKind};
use model::names::Target;
use observe::progress::ProgressClock;
use plan::lifecycle::events::OperationEvent;
use plan::lifecycle::intent::Intent;
use plan::operations::galera::chosen_bootstrap_node;
use plan::operations::galera::chosen_bootstrap_node::RecoveryRequest;
use plan::operations::galera::progress::BootstrapChoice;
use plan::operations::galera::recover::stages::{
    RecoveryStage, ensure_all_members_synced, other_recovery_stages,
};

use super::args::{BootstrapArgs, BootstrapFlags, RecoverArgs};
use crate::common::operation::context::OperationContext;
use crate::common::operation::new_operation::begin_operation;
use crate::common::operation::request::OperationRequest;
use crate::common::operation::resume::{Resumption, resume_operation};
use crate::common::operation::stages::show_stage_result;
use crate::flags::write::parse_accepted_loss;
use crate::output::CommandOutput as _;
use crate::output::operation::{OperationOutput, ProgressEvent};
use crate::verbs::verify_data::compare_servers;

pub fn recover_request(args: &RecoverArgs) -> OperationRequest<'_> {
    let recovery = recovery_request(args.flags, None);
    let args = &args.cluster_change;
    OperationRequest::new(
        (args.target.as_ref(), args.write),
        async move |context, api, target| {
            recover_cluster(context, (api, target), &recovery, args.gitops_paused).await
        },
    )
}

pub fn bootstrap_request(args: &BootstrapArgs) -> Result<OperationRequest<'_>, Failure> {
    let (ordinal, change) = args.pod_change.ordinal_and_cluster()?;
    let choice = BootstrapChoice {
        ordinal,
        accepted_loss: parse_accepted_loss(&args.pod_change.accept_data_loss),
    };
    let request = recovery_request(args.flags, Some(choice));
    let intent = Intent::Recover(request.clone());
    Ok(OperationRequest::new(
        (change.target.as_ref(), change.write),
        async move |context, api, target| {
            let output =
                begin_operation(context, api, target, &intent, change.gitops_paused).await?;
            // A refusal of a recovery prints this command, and leaves the servers stopped.
            if matches!(&output, OperationOutput::Refused(refusal) if refusal.code == UNFINISHED.code)
                && can_continue_recovery(context, api, target, &request).await?
            {
                let resumption = Resumption {
                    bootstrap: Some(&request),
                    ..Resumption::default()
                };
                return Box::pin(resume_operation(context, api, target, resumption)).await;
            }
            Ok(output)
        },
    ))
}

async fn can_continue_recovery(
    context: &OperationContext<'_>,
    api: &Api,
    target: &Target,
    request: &RecoveryRequest,
) -> Result<bool, Failure> {
    let (clock, identity) = (context.process.clock, context.own_lock_identity.clone());
    let reading = JournalHandle::read(api, target, identity, clock, context.process.pace.patience);
    let mut operation = reading.await?.journal.current_operation.take();
    Ok((operation.as_mut())
        .is_some_and(|operation| operation.adopt_bootstrap_choice(request, clock.now())))
}

const fn recovery_request(
    flags: BootstrapFlags,
    bootstrap_choice: Option<BootstrapChoice>,
) -> chosen_bootstrap_node::RecoveryRequest {
    chosen_bootstrap_node::RecoveryRequest {
        bootstrap_choice,
        member_count_from_user: flags.replicas,
        holds_traffic: flags.hold_traffic,
        adds_passwords: false,
        are_rows_identical: false,
    }
}

/// Recovers the Galera cluster of `target` from its most advanced member, in whichever StatefulSet
/// that is.
///
/// The recovery of one StatefulSet stops its pods and reads its volumes. It refuses to bootstrap
/// while another one is unread or ahead. So the others are stopped and read in turn, until one of
/// the recoveries bootstraps. The remaining ones are aborted, which starts their pods again.
pub async fn recover_cluster(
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
            Box::pin(resume_operation(
                context,
                api,
                current,
                Resumption::default(),
            ))
            .await?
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
        let aborted = Box::pin(resume_operation(context, api, set, Resumption::ABORT)).await?;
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
        let report = compare_servers(api, &snapshot, &[]).await?;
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
