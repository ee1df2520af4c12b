//! Why a container does not start: the error in its log becomes the cause in the finding about it.

use model::cluster::failing_container::{FailingContainer, NamedVariable};
use model::containers::start_failure::{Cure, LoggedFailureCause, Recurrence, StartFailure};
use model::kubernetes::{Container, ContainerState};
use model::names::secret_key::SecretKey;
use model::passwords::ValueOrigin;

use crate::report::age::format_seconds;
use crate::report::command::{NextCommand, Verb};
use crate::report::finding::{Evidence, Finding, LoggedStartError};
use crate::report::rules::{find_rule, galera, kubernetes, start as rule};

use crate::evidence::exit::ServerAvailability;
use crate::evidence::start_fault::undo_upgrade_command;
use crate::verdict::context::VerdictContext;

/// The codes of the findings that report a terminated container, whose log may show the cause.
const CONTAINER_ENDED_FINDING_CODES: &[&str] = &[
    kubernetes::CRASH_LOOP.code,
    kubernetes::CONTAINER_ENDED.code,
    kubernetes::INIT_FAILING.code,
    kubernetes::SERVER_DIED.code,
];
/// The codes of the findings that report a starting container.
const CONTAINER_STARTING_FINDING_CODES: &[&str] =
    &[kubernetes::STARTING.code, galera::JOINING.code];
/// The longest time, in seconds, for which a restarted container is expected to run before it
/// crashes again. Up to this limit, the duration of its previous run is used as the estimate.
const MAX_EXPECTED_SECS_TO_CRASH: i64 = 60;
/// How many seconds a restarted container must outlast its previous, failed run before it no longer
/// counts as crash-looping.
const CRASH_LOOP_MARGIN_SECS: i64 = 5;

/// Adds to each finding about a container that does not start the cause that its log shows.
pub(super) fn add_start_failure_causes(
    context: &VerdictContext,
    mut findings: Vec<Finding>,
) -> Vec<Finding> {
    for start in &context.snapshot.failing_containers {
        if let Some(job) = &start.job {
            findings.push(failed_job_finding(job, start));
            continue;
        }
        let Ok(Some(failure)) = start.failure.as_result() else {
            continue;
        };

        let is_about_pod = |finding: &Finding| finding.pods == [start.pod.as_str()];
        if let Some(ended_finding) = findings.iter_mut().find(|finding| {
            CONTAINER_ENDED_FINDING_CODES.contains(&finding.rule.code) && is_about_pod(finding)
        }) {
            explain_start_failure(context, ended_finding, start, failure);
        } else if let Some(ended_finding) = check_running_between_crashes(context, start, failure) {
            findings.retain(|finding| {
                !(CONTAINER_STARTING_FINDING_CODES.contains(&finding.rule.code)
                    && is_about_pod(finding))
            });
            findings.push(ended_finding);
        }
    }

    for finding in &mut findings {
        explain_pending_start(context, finding);
        if finding.rule == &kubernetes::CRASH_LOOP
            && finding.start_error.is_none()
            && let Some(pod) = finding.pods.first()
            && let Some(advice) = context
                .snapshot
                .layout_of_pod(pod)
                .and_then(|it| it.profile.hidden_error_advice)
        {
            finding.evidence.push(Evidence {
                source: "to see the errors that this image hides".to_owned(),
                value: advice.to_owned(),
            });
        }
    }
    findings
}

/// Adds the last log line to a finding about a starting pod. A stuck one gets a rule of its own.
fn explain_pending_start(context: &VerdictContext, finding: &mut Finding) -> Option<()> {
    let snapshot = context.snapshot;
    let is_about_start = CONTAINER_STARTING_FINDING_CODES.contains(&finding.rule.code)
        || finding.rule == &kubernetes::SLOW_START;
    let pod = finding.pods.first().filter(|_| is_about_start)?.clone();
    let member = snapshot.ordinal_of_pod(&pod)?;
    let start = snapshot.pending_starts.get(&member)?;
    if let Some(line) = &start.last_line {
        finding.evidence.push(Evidence {
            source: format!("last line of {} in {pod}", start.subject()),
            value: line.text.clone(),
        });
    }
    if finding.rule == &kubernetes::SLOW_START || snapshot.stuck_start(member).is_none() {
        return None;
    }

    let why = snapshot.describe_start_loop(member).unwrap_or_else(|| {
        let time = format_seconds(start.running_seconds);
        format!("{} has run for {time}", start.subject())
    });
    finding.rule = &kubernetes::START_STUCK;
    finding.summary = format!("{pod} is stuck: its {why}");
    let logs = format!("logs {pod} -c {} --tail=50", start.container);
    finding.next_commands = Vec::from_iter(undo_upgrade_command(snapshot, member));
    finding.next_commands.push(NextCommand::kubectl(&logs));
    Some(())
}

/// Returns a finding for a crash-looping container that happens to be running, and has not yet
/// outlasted its previous, failed run. This keeps the verdict from flapping between crashes.
fn check_running_between_crashes(
    context: &VerdictContext,
    start: &FailingContainer,
    failure: &StartFailure,
) -> Option<Finding> {
    if failure.cause?.entry().recurrence == Recurrence::Possible {
        return None;
    }

    let ordinal = context.snapshot.ordinal_of_pod(&start.pod)?;
    let pod = context
        .pod(ordinal)
        .filter(|pod| pod.deletion_timestamp.is_none())?;
    let is_named = |container: &&Container| container.name == start.container;
    let init = pod.init_containers.iter().find(is_named);
    let container = init.or_else(|| pod.containers.iter().find(is_named))?;
    let ContainerState::Running { since: Some(since) } = container.state else {
        return None;
    };

    let end = container.last_termination.as_ref()?;
    let failed_run_secs = end
        .finished_at?
        .duration_since(end.started_at?)
        .as_secs()
        .min(MAX_EXPECTED_SECS_TO_CRASH);
    if context.availability(ordinal) == ServerAvailability::Responding
        || context.snapshot.taken_at.duration_since(since).as_secs()
            > failed_run_secs + CRASH_LOOP_MARGIN_SECS
    {
        return None;
    }

    let rule = if init.is_some() {
        &kubernetes::INIT_FAILING
    } else {
        &kubernetes::CRASH_LOOP
    };
    let logs = format!(
        "logs {} -c {} --previous --tail=50",
        start.pod, start.container
    );
    let mut finding = Finding::new(rule, "")
        .with_pods([&start.pod])
        .suggest_kubectl(&logs);
    explain_start_failure(context, &mut finding, start, failure);
    Some(finding)
}

/// Makes the error in the log the cause of the finding, and suggests `galera recover` where that
/// helps.
fn explain_start_failure(
    context: &VerdictContext,
    finding: &mut Finding,
    start: &FailingContainer,
    failure: &StartFailure,
) {
    let subject = if finding.rule.code == kubernetes::INIT_FAILING.code {
        format!(
            "{} does not start because its init container {} fails",
            start.pod, start.container
        )
    } else {
        format!("{} does not start", start.pod)
    };
    set_cause(finding, &subject, start, failure);

    if failure.cure() == Some(Cure::GaleraRecovery) {
        let recover = Verb::Recover.command(&context.snapshot.target.name);
        finding.next_commands.insert(0, recover);
    }
}

/// Rewrites the summary, evidence and cause of `finding` from the error in a container's log.
/// `subject` names what fails to start.
fn set_cause(
    finding: &mut Finding,
    subject: &str,
    start: &FailingContainer,
    failure: &StartFailure,
) {
    let line = &failure.log_line;
    let source = match &failure.logged_by_pod {
        Some(donor) => format!("log of {donor}"),
        None => format!("log of container {} in {}", start.container, start.pod),
    };

    let entry = failure.cause.map(LoggedFailureCause::entry);
    match &entry {
        Some(entry) => {
            finding.summary = format!("{subject}: {}. {}", failure.explain(), entry.advice);
            finding
                .next_commands
                .insert(0, Verb::Explain.command(entry.code));
        }
        None => finding.summary = format!("{subject}. The first error in its log: {line}"),
    }

    finding.evidence.push(Evidence {
        source,
        value: line.clone(),
    });
    finding.start_error = Some(LoggedStartError {
        rule: entry.and_then(|entry| find_rule(entry.code)),
        log_line: line.clone(),
    });
    if let Some(variable) = &start.named_variable {
        add_origin(finding, subject, variable);
    }
}

/// Says where the variable of an error comes from. One that lacks its value is the cause.
fn add_origin(finding: &mut Finding, subject: &str, variable: &NamedVariable) {
    let NamedVariable {
        name,
        origin,
        lacks_value,
    } = variable;
    let place = match origin {
        ValueOrigin::Secret(SecretKey { name, key }) => format!("key {key} of Secret {name}"),
        other => other.to_string(),
    };
    if !lacks_value {
        let source = format!("{name} comes from");
        finding.evidence.push(Evidence {
            source,
            value: place,
        });
        return;
    }

    finding.summary = format!("{subject}: {name} is empty, in {place}");
    if let ValueOrigin::Secret(SecretKey { name, .. }) = origin {
        finding
            .summary
            .push_str(". Give it a value there, in base64; the next start reads it");
        let edit = NextCommand::kubectl(&format!("edit secret {name}"));
        finding.next_commands.insert(0, edit);
    }
}

/// The finding for a Job of mariadb-operator that fails.
fn failed_job_finding(job: &str, start: &FailingContainer) -> Finding {
    let subject = format!("Job {job} of mariadb-operator fails");
    let mut finding = Finding::new(&rule::JOB_FAILS, &subject)
        .with_evidence(format!("pod of job/{job}"), &start.pod)
        .suggest_kubectl(&format!(
            "logs {} -c {} --tail=50",
            start.pod, start.container
        ));
    if let Ok(Some(failure)) = start.failure.as_result() {
        set_cause(&mut finding, &subject, start, failure);
    }
    finding
}

/// Adds the failure of an operator Job to `finding`. The finding is about a `MariaDB` object whose
/// StatefulSet was not created because of that Job.
pub(super) fn add_failed_job(finding: &mut Finding, start: &FailingContainer) {
    let job = failed_job_finding(start.job.as_deref().unwrap_or(&start.pod), start);
    finding.summary = format!("{}. {}", finding.summary, job.summary);
    finding.evidence.extend(job.evidence);
    finding.next_commands.splice(0..0, job.next_commands);
    finding.start_error = job.start_error;
}
