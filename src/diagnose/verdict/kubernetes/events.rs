//! Events as evidence. Kubernetes keeps them for an hour, so a missing event proves nothing.

use model::cluster::member_lookup::responding_server;
use model::kubernetes::{Container, ContainerState, ContainerTermination, Event, Pod};
use model::names::Ordinal;

use super::probe_faults::ProbeFault;
use crate::report::age::{format_age, seconds_since};
use crate::report::finding::Finding;
use crate::report::rules::kubernetes as rule;
use crate::verdict::context::VerdictContext;

/// The maximum age, in seconds, of a Kubernetes event that is used as evidence.
const MAX_EVENT_AGE_SECS: i64 = 900;

/// The kubelet reports 25 events of a pod at once, and then one in five minutes.
const MAX_REPORTED_FAILURES: u32 = 15;

/// Until this many restarts, the kubelet has reported each kill.
const MIN_UNREPORTED_KILLS: u32 = 3;
/// A container that exits sooner has not run a server.
const MIN_RUN_SECS: i64 = 5;

/// The recent events of an object (`KIND/NAME`), without those of earlier objects of that name.
fn recent_events<'a>(
    context: &VerdictContext<'a>,
    object: &str,
) -> impl Iterator<Item = &'a Event> {
    let snapshot = context.snapshot;
    let taken = snapshot.taken_at;
    let events = context
        .snapshot
        .objects
        .events
        .known()
        .into_iter()
        .flatten();
    events.filter(move |event| {
        event.involved_object == object
            && !snapshot.is_about_replaced_object(event)
            && event
                .last_seen_at
                .is_some_and(|last| seconds_since(taken, last) < MAX_EVENT_AGE_SECS)
    })
}

/// The newest recent event of an object that matches `predicate`.
pub(super) fn newest_event<'a>(
    context: &VerdictContext<'a>,
    object: &str,
    predicate: impl Fn(&Event) -> bool,
) -> Option<&'a Event> {
    recent_events(context, object)
        .filter(|event| predicate(event))
        .max_by_key(|event| event.last_seen_at)
}

/// Adds the newest event of an object with one of these reasons as evidence.
pub(in crate::verdict) fn with_newest_event(
    context: &VerdictContext,
    finding: Finding,
    object: &str,
    reasons: &[&str],
) -> Finding {
    match newest_event(context, object, |event| {
        reasons.contains(&event.reason.as_str())
    }) {
        Some(event) => with_event(context, finding, event),
        None => finding,
    }
}

pub(super) fn with_event(context: &VerdictContext, finding: Finding, event: &Event) -> Finding {
    let ago = event
        .last_seen_at
        .map(|last| format!(", {} ago", format_age(context.snapshot.taken_at, last)))
        .unwrap_or_default();
    let times = if event.count > 1 {
        format!(" ({} times{ago})", event.count)
    } else {
        format!(" (once{ago})")
    };

    // The report of a time-out quotes the probe's command, which may contain a password.
    let message = match (
        event.message.split_once('"'),
        event.message.rsplit_once('"'),
    ) {
        (Some((start, _)), Some((_, end)))
            if event.message.contains(" timed out") && event.reason == "Unhealthy" =>
        {
            format!("{start}…{end}")
        }
        _ => event.message.trim().to_owned(),
    };
    finding.with_evidence(
        format!("event {} of {}{times}", event.reason, event.involved_object),
        message,
    )
}

/// Returns a finding if the kubelet has killed the container, or is killing it, because a probe
/// failed.
pub(super) fn check_probe_kills(
    context: &VerdictContext,
    ordinal: Ordinal,
    pod: &Pod,
) -> Option<Finding> {
    let container = context.database_container(ordinal)?;
    if pod.deletion_timestamp.is_some() {
        return None;
    }

    let Some((probe_kind, evidence)) = find_kill_event(context, pod, container)
        .or_else(|| infer_probe_kill(context, pod, container))
    else {
        return check_unreported_kills(context, ordinal, pod, container);
    };
    let last_failure = newest_probe_failure(context, pod, probe_kind);
    if last_failure.is_some_and(|it| super::denied_probes::is_denial_over(context, ordinal, it)) {
        return None;
    }
    // The startup probe succeeded in the end.
    if probe_kind == "startup" && container.is_ready {
        return None;
    }
    let fault =
        last_failure.and_then(|failure| ProbeFault::find(context, ordinal, probe_kind, failure));
    // Earlier restarts can have had other causes; the kubelet counts its kills in their event.
    let is_first_kill =
        container.restart_count == 1 || (evidence.reason == "Killing" && evidence.count == 1);
    let newest_failure = last_failure.unwrap_or(evidence);
    if has_outlived_liveness_kill(context, ordinal, newest_failure, is_first_kill) == Some(true)
        && !fault.is_some_and(|fault| fault.recurs(context, ordinal, probe_kind))
    {
        return None;
    }

    let events = [
        last_failure.filter(|failure| *failure != evidence),
        Some(evidence),
    ];
    Some(probe_kill_finding(
        context,
        (ordinal, pod),
        probe_kind,
        events.into_iter().flatten(),
        fault,
    ))
}

/// Kubernetes drops most events of a pod that keeps restarting. But a single server exits with 0
/// again and again only if it is told to, and its liveness probe is what tells it.
fn check_unreported_kills(
    context: &VerdictContext,
    ordinal: Ordinal,
    pod: &Pod,
    container: &Container,
) -> Option<Finding> {
    let snapshot = context.snapshot;
    snapshot.layout_of(ordinal).liveness_probe.as_ref()?;
    let end = container.last_termination.as_ref()?;
    let is_repeated = container.restart_count >= MIN_UNREPORTED_KILLS
        && seconds_since(snapshot.taken_at, end.finished_at?) < MAX_EVENT_AGE_SECS;
    let has_served = seconds_since(end.finished_at?, end.started_at?) > MIN_RUN_SECS;
    if end.exit_code != 0 || !is_repeated || !has_served || snapshot.desired_member_count() > 1 {
        return None;
    }
    let failure = newest_probe_failure(context, pod, "liveness");
    let fault = match failure {
        Some(failure) => ProbeFault::find(context, ordinal, "liveness", failure)?,
        None => {
            Some(ProbeFault::Unreported).filter(|it| it.recurs(context, ordinal, "liveness"))?
        }
    };
    Some(probe_kill_finding(
        context,
        (ordinal, pod),
        "liveness",
        failure,
        Some(fault),
    ))
}

fn probe_kill_finding<'e>(
    context: &VerdictContext,
    (ordinal, pod): (Ordinal, &Pod),
    probe_kind: &str,
    events: impl IntoIterator<Item = &'e Event>,
    fault: Option<ProbeFault>,
) -> Finding {
    let name = &pod.name;
    let summary =
        format!("the kubelet ends the server of {name} because its {probe_kind} probe fails");
    let mut finding = Finding::new(&rule::PROBE_KILLS, summary).with_pods([name]);
    finding.is_liveness_kill = probe_kind == "liveness";
    for event in events {
        finding = with_event(context, finding, event);
    }
    if let Some(container) = context.database_container(ordinal) {
        finding = finding.with_evidence(
            format!("restarts of the container in {name}"),
            container.restart_count,
        );
    }
    if let Some(fault) = fault {
        fault.explain(context, ordinal, probe_kind, &mut finding);
    }
    finding.suggest_kubectl(&format!("describe pod {name}"))
}

/// Whether the new container has passed its probe for longer than a kill takes. After several
/// kills it must also have run twice as long as the last one. MDB115 still reports the restart.
fn has_outlived_liveness_kill(
    context: &VerdictContext,
    ordinal: Ordinal,
    newest_failure: &Event,
    is_first_kill: bool,
) -> Option<bool> {
    let snapshot = context.snapshot;
    responding_server(snapshot, ordinal)?;
    let container = context.database_container(ordinal)?;
    let probe = snapshot.layout_of(ordinal).liveness_probe.as_ref()?;
    let last_run = container.last_termination.as_ref()?;
    let age = super::pods::container_age_secs(context, ordinal)?;
    let secs_without_failure = age.min(seconds_since(
        snapshot.taken_at,
        newest_failure.last_seen_at?,
    ));
    let last_run_secs = seconds_since(last_run.finished_at?, last_run.started_at?);
    Some(
        container.is_ready
            && secs_without_failure > probe.seconds_until_kill().into()
            && (is_first_kill || age > 2 * last_run_secs),
    )
}

/// Finds the kubelet's event about killing the container after a failed probe, and returns it with
/// the kind of that probe. Such an event reads `Container mariadb failed startup probe, will be
/// restarted`.
fn find_kill_event<'a>(
    context: &VerdictContext<'a>,
    pod: &Pod,
    container: &Container,
) -> Option<(&'static str, &'a Event)> {
    let last_run_start = container
        .last_termination
        .as_ref()
        .and_then(|end| end.started_at);
    let failed_probe_kind = |event: &Event| {
        let failed = event
            .message
            .strip_prefix("Container ")?
            .strip_prefix(&container.name)?
            .strip_prefix(" failed ")?;
        ["startup", "liveness"]
            .into_iter()
            .find(|probe_kind| event.reason == "Killing" && failed.starts_with(probe_kind))
    };

    let is_since_last_run = |event: &Event| {
        last_run_start.is_none_or(|last_run_start| {
            event
                .last_seen_at
                .is_some_and(|last| last >= last_run_start)
        })
    };
    let event = newest_event(context, &format!("Pod/{}", pod.name), |event| {
        failed_probe_kind(event).is_some() && is_since_last_run(event)
    })?;
    Some((failed_probe_kind(event)?, event))
}

/// Guesses which probe made the kubelet kill the container, and returns the probe's kind and its
/// newest failure event. A kill is assumed if the container was terminated after enough probe
/// failures. The guess is needed because Kubernetes limits the events per pod, and may drop the one
/// about the kill.
fn infer_probe_kill<'a>(
    context: &VerdictContext<'a>,
    pod: &Pod,
    container: &Container,
) -> Option<(&'static str, &'a Event)> {
    let end = container
        .last_termination
        .as_ref()
        .filter(|end| [137, 143].contains(&end.exit_code) || end.exit_code == 0)?;
    if end.reason == "OOMKilled" || container.restart_count == 0 {
        return None;
    }

    let failures = ["startup", "liveness"]
        .into_iter()
        .filter_map(|probe_kind| {
            Some((probe_kind, newest_probe_failure(context, pod, probe_kind)?))
        });
    let (probe_kind, event) = failures.max_by_key(|(_, event)| event.last_seen_at)?;

    let is_near_end = event.last_seen_at >= end.started_at
        && (event.last_seen_at.zip(end.finished_at))
            .is_some_and(|(last, at)| seconds_since(at, last) < MAX_EVENT_AGE_SECS);
    let has_enough_failures = if probe_kind == "liveness" {
        reached_liveness_threshold(context, pod)
    } else {
        exceeded_startup_probe_deadline(context, pod, end)
    };
    (is_near_end && has_enough_failures).then_some((probe_kind, event))
}

/// Whether the event reports a failure of the probe of kind `probe_kind`. An "errored" probe does
/// not count, as it does not for the kubelet. Such a probe could not be run, for example because
/// the container had just died.
fn is_probe_failure(event: &Event, probe_kind: &str) -> bool {
    event.reason == "Unhealthy"
        && event
            .message
            .to_ascii_lowercase()
            .starts_with(&format!("{probe_kind} probe failed"))
}

/// The newest event about a failure of this probe.
fn newest_probe_failure<'a>(
    context: &VerdictContext<'a>,
    pod: &Pod,
    probe_kind: &str,
) -> Option<&'a Event> {
    newest_event(context, &format!("Pod/{}", pod.name), |event| {
        is_probe_failure(event, probe_kind)
    })
}

/// Whether the liveness probe has failed `failureThreshold` times. A single failure is not enough,
/// because the probe also fails once when something else kills the server.
fn reached_liveness_threshold(context: &VerdictContext, pod: &Pod) -> bool {
    let count = count_probe_failures(context, pod, "liveness");
    context
        .snapshot
        .layout_of_pod(&pod.name)
        .and_then(|it| it.liveness_probe.as_ref())
        .is_some_and(|probe| count >= probe.failure_threshold)
}

fn count_probe_failures(context: &VerdictContext, pod: &Pod, probe_kind: &str) -> u32 {
    let object = format!("Pod/{}", pod.name);
    let failures =
        recent_events(context, &object).filter(|event| is_probe_failure(event, probe_kind));
    failures.fold(0, |count, event| count.saturating_add(event.count))
}

/// Whether the terminated container ran as long as its startup probe allows for a start, and the
/// probe kept failing. A few failures are part of every start.
fn exceeded_startup_probe_deadline(
    context: &VerdictContext,
    pod: &Pod,
    end: &ContainerTermination,
) -> bool {
    let probe = context
        .snapshot
        .layout_of_pod(&pod.name)
        .and_then(|it| it.startup_probe.as_ref());
    let run_secs = end
        .finished_at
        .zip(end.started_at)
        .map(|(at, started)| seconds_since(at, started));
    probe.zip(run_secs).is_some_and(|(probe, run_secs)| {
        u64::try_from(run_secs)
            .is_ok_and(|run_secs| run_secs >= u64::from(probe.seconds_until_kill()))
            && count_probe_failures(context, pod, "startup")
                >= probe.failure_threshold.min(MAX_REPORTED_FAILURES)
    })
}

/// Whether the liveness probe of the member's running container is known to fail.
pub(in crate::verdict) fn is_liveness_failing(context: &VerdictContext, ordinal: Ordinal) -> bool {
    current_probe_failure(context, ordinal, "liveness").is_some()
}

/// The newest event about a failure of this probe since the member's container was started.
pub(super) fn current_probe_failure<'a>(
    context: &VerdictContext<'a>,
    ordinal: Ordinal,
    probe_kind: &str,
) -> Option<&'a Event> {
    let object = format!("Pod/{}", context.pod_name(ordinal));
    let is_from_this_run = |event: &Event| {
        let age = event
            .last_seen_at
            .map(|last| seconds_since(context.snapshot.taken_at, last));
        age.zip(super::container_age_secs(context, ordinal))
            .is_some_and(|(age, running)| age <= running)
    };
    newest_event(context, &object, |event| {
        is_probe_failure(event, probe_kind) && is_from_this_run(event)
    })
}

/// The finding for a pod that is scheduled, but whose volume is not attached or mounted.
pub(super) fn check_volume_attachment(
    context: &VerdictContext,
    ordinal: Ordinal,
    pod: &Pod,
) -> Option<Finding> {
    let is_waiting = match context
        .database_container(ordinal)
        .map(|container| &container.state)
    {
        Some(ContainerState::Waiting { reason, .. }) => {
            reason == "ContainerCreating" || reason == "PodInitializing"
        }
        Some(ContainerState::Unreported) | None => pod.node.is_some(),
        Some(ContainerState::Running { .. } | ContainerState::Terminated(_)) => false,
    };

    let is_volume_failure = |event: &Event| {
        // The first attempt for a Secret or a token fails if the kubelet has not read it yet.
        let is_passing = event.count < 2 && event.message.contains("failed to sync");
        !is_passing
            && ["FailedAttachVolume", "FailedMount", "FailedMapVolume"]
                .contains(&event.reason.as_str())
    };
    let event = newest_event(context, &format!("Pod/{}", pod.name), is_volume_failure)
        .filter(|_| is_waiting && pod.deletion_timestamp.is_none())?;

    let problem = if event.message.contains("Multi-Attach") {
        "is still attached to another node"
    } else {
        "cannot be attached or mounted"
    };
    let finding = Finding::new(
        &rule::VOLUME_NOT_ATTACHED,
        format!("{} waits for a volume that {problem}", pod.name),
    );
    Some(
        with_event(context, finding, event)
            .suggest_kubectl(&format!("describe pod {}", pod.name))
            .with_pods([&pod.name]),
    )
}
