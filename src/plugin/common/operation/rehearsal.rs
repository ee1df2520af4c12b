//! The rehearsal before the first step of a plan. It changes nothing in the cluster, so it needs
//! neither the confirmation, the lock nor the journal.

use std::ops::ControlFlow;

use futures::future::{join, join_all, maybe_done};

use api::process::run_until_interrupted;
use api::{Api, PodRef};
use diagnose::report::refusal::Refusal;
use execute::executor::dirty_pages::{TIME_LIMIT, write_dirty_pages};
use execute::helper::HelperRunner;
use execute::upgrade_check::{CheckedImage, check_image};
use model::cluster::upgrade_check::count_by_kind;
use model::fact::Why;
use model::failure::Failure;
use model::names::Ordinal;
use observe::inspect::definitions::read_definitions;
use observe::next_start::read_server_settings;
use plan::engine::decision::Note;
use plan::lifecycle::events::OperationEvent;
use plan::lifecycle::intent::Intent;
use plan::lifecycle::preview::PreparedOperation;
use plan::lifecycle::rehearsal::{
    RehearsalReport, image_to_check, incompatibility_refusal, restarted_servers,
    starts_to_rehearse, unchecked_image_refusal,
};
use plan::lifecycle::setting_changes::RestartedServers;

use super::context::{OperationContext, add_nothing_changed_note, confirm_plan};
use crate::flags::write::ChangeFlags;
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

/// The results of rehearsals that have refused nothing.
#[derive(Default)]
struct Rehearsed {
    reports: Vec<(Ordinal, RehearsalReport)>,
    warnings: Vec<String>,
}

/// Has the plan confirmed, and rehearses the starts that it depends on. Returns the output with which
/// the command ends, or `None` if the operation may begin.
pub(super) async fn confirm_and_rehearse(
    context: &mut OperationContext<'_>,
    api: &Api,
    messages: &mut OperationMessages<'_>,
    intent: &Intent,
    prepared: &mut PreparedOperation,
    servers: &RestartedServers,
) -> Result<Option<OperationOutput>, Failure> {
    // The answers of another series are part of the plan.
    let asks_afterwards =
        !context.change_flags.skips_rehearsal && image_to_check(prepared).is_some();
    let rehearsing = rehearse_plan(context, api, messages, intent, prepared, !asks_afterwards);
    let Rehearsed {
        reports,
        mut warnings,
    } = match Box::pin(rehearsing).await? {
        ControlFlow::Continue(rehearsed) => rehearsed,
        ControlFlow::Break(output) => return Ok(Some(output)),
    };

    if asks_afterwards {
        let mut notes = Vec::from_iter(
            warnings
                .iter()
                .map(|warning| Note::warning(as_sentence(warning))),
        );
        notes.extend(servers.new_version_notes(prepared, &reports));
        prepared.plan.notes.extend(notes);
        let estimates = reports.iter().filter_map(|(member, report)| {
            report.estimate_restart_seconds(&prepared.snapshot, *member)
        });
        if let Some(seconds) = estimates.max() {
            let clients = &mut messages.briefing.clients;
            *clients =
                format!("{clients} A restart takes about {seconds} s, or longer with much data.");
        }
        let question = messages.confirmation_question();
        return confirm_plan(context, messages, &prepared.plan, &question).await;
    }

    for (member, report) in &reports {
        warnings.extend(servers.rehearsal_warning(prepared, *member, &report.variables));
    }
    for warning in &warnings {
        report_progress(context, &format!("warning: {warning}"));
    }
    if warnings.is_empty() || context.change_flags.yes {
        return Ok(None);
    }
    let signals = context.process.signals;
    let asking = async {
        Ok(context
            .prompter
            .confirm("Continue anyway?", context.printer)
            .await)
    };
    let answer =
        (run_until_interrupted(signals, asking).await).map_err(add_nothing_changed_note)?;
    Ok((answer != Confirmation::Yes).then(|| messages.declined_output()))
}

/// Breaks with a refusal, or if the user declines the plan that is shown meanwhile.
async fn rehearse_plan(
    context: &mut OperationContext<'_>,
    api: &Api,
    messages: &OperationMessages<'_>,
    intent: &Intent,
    prepared: &PreparedOperation,
    asks_meanwhile: bool,
) -> Result<ControlFlow<OperationOutput, Rehearsed>, Failure> {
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
        let (member, image) = image_to_check(prepared)?;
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
                checking.await
            }
            Err(failure) => Err(failure.into()),
        };
        Some((image, checked))
    };
    let both = join(join_all(requests.iter().map(rehearse)), Box::pin(checking));
    let mut rehearsals = Box::pin(maybe_done(both));

    if asks_meanwhile {
        let question = messages.confirmation_question();
        let while_user_reads = async {
            rehearsals.as_mut().await;
            std::future::pending().await
        };
        let declined = tokio::select! {
            biased;
            declined = confirm_plan(context, messages, &prepared.plan, &question) => declined,
            never = while_user_reads, if process.terminal.own && !requests.is_empty() => never,
        };
        if requests.is_empty() || !matches!(declined, Ok(None)) {
            runner.remove_all_jobs().await;
            return Ok(declined?.map_or_else(
                || ControlFlow::Continue(Rehearsed::default()),
                ControlFlow::Break,
            ));
        }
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
        return Ok(ControlFlow::Break(
            messages.wait_timed_out_output(&activity, limit),
        ));
    };

    let command_line = intent.command_line(&snapshot.target.name);
    let (mut rehearsed, mut refusal) = (Rehearsed::default(), None);
    for (request, report) in requests.iter().zip(reports) {
        refusal = refusal
            .or_else(|| report.refusal(snapshot, request, &command_line))
            .or_else(|| report.password_refusal(prepared));
        if context.change_flags.yes && refusal.is_none() {
            refusal = report.unproven_start_refusal(snapshot, request, &command_line);
        }
        rehearsed
            .warnings
            .extend(report.warnings(snapshot, request));
        rehearsed.reports.push((request.ordinal, report));
    }
    if let (Some((image, checked)), None) = (checked, &refusal) {
        match judge_definitions(context.change_flags, image, checked, &command_line) {
            ControlFlow::Continue(warnings) => rehearsed.warnings.extend(warnings),
            ControlFlow::Break(rejection) => refusal = Some(rejection),
        }
    }
    let Some(refusal) = refusal else {
        return Ok(ControlFlow::Continue(rehearsed));
    };
    runner.remove_all_jobs().await;
    Ok(ControlFlow::Break(messages.refusal_output(&refusal, false)))
}

/// Continues with the warnings about the definitions.
fn judge_definitions(
    flags: ChangeFlags,
    image: &str,
    checked: Result<CheckedImage, Why>,
    command_line: &str,
) -> ControlFlow<Refusal, Vec<String>> {
    let checked = match checked {
        Ok(checked) => checked,
        Err(why) if flags.yes => {
            return ControlFlow::Break(unchecked_image_refusal(image, &why, command_line));
        }
        Err(why) => {
            return ControlFlow::Continue(vec![format!(
                "the definitions could not be tried with {image}: {why}"
            )]);
        }
    };
    let (version, found) = (&checked.version, &checked.incompatibilities);
    let mut warnings = Vec::new();
    match incompatibility_refusal(version, found, command_line) {
        Some(refusal) if !flags.allows_rejected => return ControlFlow::Break(refusal),
        Some(_) => warnings.push(format!("{} will fail with {version}", count_by_kind(found))),
        None => {}
    }
    warnings.extend(
        checked
            .describe_gaps()
            .map(|gaps| format!("not tried: {gaps}")),
    );
    ControlFlow::Continue(warnings)
}

fn as_sentence(clause: &str) -> String {
    let mut characters = clause.chars();
    let first = characters.next().map(|first| first.to_ascii_uppercase());
    String::from_iter(first.into_iter().chain(characters).chain(['.']))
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
