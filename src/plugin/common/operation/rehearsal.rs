//! The rehearsal before the first step of a plan. It changes nothing in the cluster, so it needs
//! neither the confirmation, the lock nor the journal.

use futures::future::{join, join_all, maybe_done};

use api::process::run_until_interrupted;
use api::{Api, PodRef};
use execute::executor::dirty_pages::{TIME_LIMIT, write_dirty_pages};
use execute::helper::HelperRunner;
use execute::upgrade_check::check_image;
use model::failure::Failure;
use observe::inspect::definitions::read_definitions;
use observe::next_start::read_server_settings;
use plan::lifecycle::events::OperationEvent;
use plan::lifecycle::intent::Intent;
use plan::lifecycle::preview::PreparedOperation;
use plan::lifecycle::rehearsal::{
    image_to_check, incompatibility_refusal, restarted_servers, starts_to_rehearse,
    unchecked_image_refusal,
};
use plan::lifecycle::setting_changes::RestartedServers;

use super::context::{OperationContext, add_nothing_changed_note, confirm_plan};
use crate::output::operation::{OperationMessages, OperationOutput, ProgressEvent};
use crate::output::prompt::Confirmation;

pub(super) async fn read_restarted_servers(
    context: &OperationContext<'_>,
    api: &Api,
    prepared: &PreparedOperation,
) -> RestartedServers {
    let limit = context.observe_options.pod_timeout;
    let reads = restarted_servers(prepared).into_iter().map(async |member| {
        (
            member,
            read_server_settings(api, &prepared.snapshot, member, limit).await,
        )
    });
    RestartedServers(join_all(reads).await.into_iter().collect())
}

/// Has the plan confirmed, and meanwhile rehearses the starts that it depends on. Returns the output
/// with which the command ends, or `None` if the operation may begin.
pub(super) async fn confirm_and_rehearse(
    context: &mut OperationContext<'_>,
    api: &Api,
    messages: &OperationMessages<'_>,
    intent: &Intent,
    prepared: &PreparedOperation,
    servers: &RestartedServers,
) -> Result<Option<OperationOutput>, Failure> {
    let (snapshot, process) = (&prepared.snapshot, context.process);
    let mut requests = starts_to_rehearse(prepared);
    if context.change_flags.skips_rehearsal {
        requests.clear();
    }
    let runner = HelperRunner::new(
        api,
        &snapshot.target.namespace,
        process.clock,
        process.pace.check,
    )
    .with_removal_wait_skipped(true);
    let run_id = context.own_lock_identity.session_id.clone();
    let rehearse = |request| runner.rehearse_start(snapshot, request, &run_id);
    let checking = async {
        let (member, image) = image_to_check(prepared, &requests)?;
        let reading = read_definitions(api, &PodRef::for_member(snapshot, member)).await;
        let checked = match reading {
            Ok(definitions) if definitions.tried.is_empty() => return None,
            Ok(definitions) => {
                let checking = check_image(
                    (api, &runner),
                    (snapshot, member),
                    image,
                    &definitions,
                    &run_id,
                );
                (checking.await).map(|it| (it.describe_gaps(&definitions), it))
            }
            Err(failure) => Err(failure.into()),
        };
        Some((image, checked))
    };
    let both = join(join_all(requests.iter().map(rehearse)), Box::pin(checking));
    let mut rehearsals = Box::pin(maybe_done(both));

    let question = messages.confirmation_question();
    let while_user_reads = async {
        rehearsals.as_mut().await;
        std::future::pending().await
    };
    let declined = tokio::select! {
        biased;
        declined = confirm_plan(context, messages, &prepared.plan, &question) => declined,
        never = while_user_reads, if process.terminal.own => never,
    };
    if requests.is_empty() || !matches!(declined, Ok(None)) {
        runner.remove_all_jobs().await;
        return declined;
    }

    let pods: Vec<&str> = (requests.iter().map(|request| request.pod.name.as_str())).collect();
    let activity = format!(
        "rehearsing the start of {} on scratch volumes",
        pods.join(", ")
    );
    report_progress(context, &activity);
    let limit = context.deadline.remaining();
    let waiting = async { Ok(tokio::time::timeout(limit, rehearsals.as_mut()).await) };
    let waited = run_until_interrupted(process.signals, waiting).await;
    // A finished rehearsal has deleted its Job, and its pod goes while the first step runs.
    if !matches!(waited, Ok(Ok(()))) || runner.may_have_quota().await {
        runner.remove_all_jobs().await;
    }
    waited.map_err(add_nothing_changed_note)?.ok();
    let Some((reports, checked)) = rehearsals.as_mut().take_output() else {
        return Ok(Some(messages.wait_timed_out_output(&activity, limit)));
    };

    let command_line = intent.command_line(&snapshot.target.name);
    let mut warnings = Vec::new();
    for (request, report) in requests.iter().zip(&reports) {
        let mut refusal = report
            .refusal(snapshot, request, &command_line)
            .or_else(|| report.password_refusal(prepared));
        if context.change_flags.yes && refusal.is_none() {
            refusal = report.unproven_start_refusal(snapshot, request, &command_line);
        }
        if let Some(refusal) = refusal {
            runner.remove_all_jobs().await;
            return Ok(Some(messages.refusal_output(&refusal, false)));
        }
        warnings.extend(report.warnings(snapshot, request));
        warnings.extend(servers.rehearsal_warning(prepared, request.ordinal, &report.variables));
    }
    let refusal = match checked {
        Some((_, Ok((gaps, checked)))) => {
            if let Some(gaps) = gaps {
                report_progress(context, &format!("not tried: {gaps}"));
            }
            incompatibility_refusal(&checked.version, &checked.incompatibilities, &command_line)
                .filter(|_| !context.change_flags.allows_rejected)
        }
        Some((image, Err(why))) => {
            warnings.push(format!(
                "the definitions could not be tried with {image}: {why}"
            ));
            (context.change_flags.yes).then(|| unchecked_image_refusal(image, &why, &command_line))
        }
        _ => None,
    };
    if let Some(refusal) = refusal {
        runner.remove_all_jobs().await;
        return Ok(Some(messages.refusal_output(&refusal, false)));
    }
    for warning in &warnings {
        report_progress(context, &format!("warning: {warning}"));
    }
    if warnings.is_empty() || context.change_flags.yes {
        return Ok(None);
    }

    let asking = async {
        Ok(context
            .prompter
            .confirm("Continue anyway?", context.printer)
            .await)
    };
    let answer =
        (run_until_interrupted(process.signals, asking).await).map_err(add_nothing_changed_note)?;
    Ok((answer != Confirmation::Yes).then(|| messages.declined_output()))
}

/// Shortens the outage of a single server. If that fails, its shutdown does the work.
pub(super) async fn prepare_shutdown(
    context: &mut OperationContext<'_>,
    api: &Api,
    prepared: &PreparedOperation,
) -> Result<(), Failure> {
    let snapshot = &prepared.snapshot;
    let Some(member) = restarted_servers(prepared)
        .pop_first()
        .filter(|_| snapshot.desired_member_count() == 1)
    else {
        return Ok(());
    };
    let pod = PodRef::for_member(snapshot, member);
    let (signals, limit) = (context.process.signals, context.deadline.remaining() / 2);
    let writing = write_dirty_pages(api, &pod, || {
        report_progress(
            context,
            &format!(
                "{} is writing its changed pages, so that it stops sooner",
                pod.name
            ),
        );
    });
    run_until_interrupted(signals, async {
        tokio::time::timeout(limit.min(TIME_LIMIT), writing)
            .await
            .ok();
        Ok(())
    })
    .await
}

fn report_progress(context: &mut OperationContext<'_>, message: &str) {
    context
        .printer
        .print_operation_progress(&ProgressEvent::new(&OperationEvent::Rehearsal { message }));
}
