//! Why a container does not start: the error in its log becomes the cause in the finding about it.

use crate::decide::finding::{Evidence, Finding, LoggedStartError, NextCommand, Rule, Verb};
use crate::decide::rules::{galera, kubernetes, start as rule};
use crate::model::kubernetes::{Container, ContainerState};
use crate::model::start_failure::{FailingContainer, LoggedFailureCause, StartFailure};

use crate::decide::evidence::exit::ServerAvailability;
use crate::decide::verdict::context::VerdictContext;

/// The codes of the findings that report a terminated container, whose log may show the cause.
const CONTAINER_ENDED_FINDING_CODES: &[&str] = &[
    kubernetes::CRASH_LOOP.code,
    kubernetes::CONTAINER_ENDED.code,
    kubernetes::INIT_FAILING.code,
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
        if finding.rule == &kubernetes::CRASH_LOOP
            && finding.start_error.is_none()
            && let Some(pod) = finding.pods.first()
            && let Some(advice) = context
                .snapshot
                .layout_of_pod(pod)
                .profile
                .hidden_error_advice
        {
            finding.evidence.push(Evidence {
                source: "to see the errors that this image hides".to_owned(),
                value: advice.to_owned(),
            });
        }
    }
    findings
}

/// Returns a finding for a crash-looping container that happens to be running, and has not yet
/// outlasted its previous, failed run. This keeps the verdict from flapping between crashes.
fn check_running_between_crashes(
    context: &VerdictContext,
    start: &FailingContainer,
    failure: &StartFailure,
) -> Option<Finding> {
    if !failure.cause.is_some_and(is_persistent_cause) {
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

/// Whether a start failure with this cause repeats at every start until the cause is removed.
const fn is_persistent_cause(cause: LoggedFailureCause) -> bool {
    !matches!(
        cause,
        LoggedFailureCause::NoPrimaryComponent
            | LoggedFailureCause::PeersNotResolved
            | LoggedFailureCause::DataDirInUse
            | LoggedFailureCause::PortInUse
    )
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

    if matches!(
        failure.cause,
        Some(LoggedFailureCause::NoPrimaryComponent | LoggedFailureCause::BootstrapRefused)
    ) {
        let recover = ["galera", "recover", &context.snapshot.target.name].map(str::to_owned);
        finding
            .next_commands
            .insert(0, NextCommand::Plugin(recover.to_vec()));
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

    let report = failure.cause.map(describe_cause);
    match report {
        Some(StartFailureText {
            rule,
            description,
            advice,
        }) => {
            finding.summary = format!("{subject}: {}. {advice}", description.replace("LINE", line));
            finding
                .next_commands
                .insert(0, Verb::Explain.command(rule.code));
        }
        None => finding.summary = format!("{subject}. The last error in its log: {line}"),
    }

    finding.evidence.push(Evidence {
        source,
        value: line.clone(),
    });
    finding.start_error = Some(LoggedStartError {
        rule: report.map(|report| report.rule),
        log_line: line.clone(),
    });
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

/// The rule, the description and the advice that `status` prints for the cause of a failed start.
#[derive(Clone, Copy)]
struct StartFailureText {
    rule: &'static Rule,
    /// The description of the cause, as a template in which `LINE` stands for the log line.
    description: &'static str,
    /// The advice for the user, as one sentence without a final period.
    advice: &'static str,
}

const fn describe_cause(cause: LoggedFailureCause) -> StartFailureText {
    let (rule, description, advice) = match cause {
        LoggedFailureCause::PathReadOnly => (
            &rule::DATA_NOT_WRITABLE,
            "a path that it writes to is read-only (LINE)",
            "Mount an emptyDir at this path; if it is on a volume, check that volume and its node",
        ),
        LoggedFailureCause::DataNotWritable => (
            &rule::DATA_NOT_WRITABLE,
            "no permission to write its data directory (LINE)",
            "Set securityContext.fsGroup to the group of the server's user (999 in the official image)",
        ),
        LoggedFailureCause::UnknownSetting => (
            &rule::UNKNOWN_SETTING,
            "LINE",
            "Correct or remove this setting, or use a server version that supports it",
        ),
        LoggedFailureCause::ConfigUnreadable => (
            &rule::CONFIG_UNREADABLE,
            "it cannot read its configuration (LINE)",
            "Correct the option file or its mount",
        ),
        LoggedFailureCause::NoRootPassword => (
            &rule::NO_ROOT_PASSWORD,
            "the data directory is empty and no root password is set",
            "If this is a new database, set MARIADB_ROOT_PASSWORD; if not, find out why the volume is empty",
        ),
        LoggedFailureCause::InitScriptFailed => (
            &rule::INIT_SCRIPT_FAILED,
            "an initialization script failed (LINE)",
            "Correct the script; the next start does not run it again",
        ),
        LoggedFailureCause::WrongArchitecture => (
            &rule::WRONG_ARCHITECTURE,
            "the node cannot execute its program (LINE)",
            "Use an image for the CPU architecture of the node",
        ),
        LoggedFailureCause::DiskFull => (
            &rule::DISK_FULL,
            "its volume is full",
            "Expand the PersistentVolumeClaim, or purge binary logs",
        ),
        LoggedFailureCause::DataDirInUse => (
            &rule::DATA_IN_USE,
            "another server uses the same data directory",
            "Find the other pod that mounts this volume; do not remove the lock",
        ),
        LoggedFailureCause::PortInUse => (
            &rule::PORT_IN_USE,
            "its port is in use by another process",
            "Stop that process or change the port",
        ),
        LoggedFailureCause::NoMemory => (
            &rule::NO_MEMORY,
            "not enough memory for its buffer pool",
            "Lower innodb_buffer_pool_size or raise the memory limit",
        ),
        LoggedFailureCause::LibraryMissing => (
            &rule::LIBRARY_MISSING,
            "a plugin or the Galera provider cannot be loaded (LINE)",
            "Correct the path, or use an image that contains the library",
        ),
        LoggedFailureCause::UpgradeAfterCrash => (
            &rule::UPGRADE_AFTER_CRASH,
            "the previous version was not shut down cleanly before the upgrade",
            "Start the previous image, shut it down cleanly, then upgrade",
        ),
        LoggedFailureCause::DataOfNewerVersion => (
            &rule::DATA_OF_NEWER_VERSION,
            "its data was written by a newer version of MariaDB",
            "Use the newer image again: a downgrade is not possible",
        ),
        LoggedFailureCause::DataCorrupt => (
            &rule::DATA_CORRUPT,
            "its database files are corrupted (LINE)",
            "Keep the volume, and replace this copy from a healthy member or from a backup",
        ),
        LoggedFailureCause::BootstrapRefused => (
            &rule::BOOTSTRAP_REFUSED,
            "it is configured to bootstrap the cluster, but other members may have newer data",
            "Do not edit grastate.dat: `galera recover` finds the right member to bootstrap",
        ),
        LoggedFailureCause::NodeAddressNotResolved => (
            &rule::NAME_NOT_RESOLVED,
            "its own host name (wsrep_node_address) is not in DNS",
            "Set wsrep_node_address to the pod's IP address, or set publishNotReadyAddresses: true on the headless Service \
             and wait until the name resolves before the server starts",
        ),
        LoggedFailureCause::PeersNotResolved => (
            &rule::NAME_NOT_RESOLVED,
            "no host name in wsrep_cluster_address is in DNS",
            "Set publishNotReadyAddresses: true on the headless Service and check the names",
        ),
        LoggedFailureCause::SstLoginRejected => (
            &rule::TRANSFER_REFUSED,
            "the donor rejects the login of the SST account",
            "Correct wsrep_sst_auth, or create that account on a running member",
        ),
        LoggedFailureCause::SstFailed => (
            &rule::TRANSFER_FAILED,
            "the state transfer (SST) to it failed (LINE)",
            "The log of the donor may have the reason",
        ),
        LoggedFailureCause::NoPrimaryComponent => (
            &rule::NO_PRIMARY_COMPONENT,
            "it found no primary component to join",
            "If no member is in a primary component, run `galera recover`",
        ),
    };
    StartFailureText {
        rule,
        description,
        advice,
    }
}
