//! Why a container does not start: the error in its log becomes the reason of the finding about it.

use crate::decide::finding::{Evidence, Finding, NextCommand, Reason, Rule};
use crate::decide::rules::{galera, kubernetes, start as rule};
use crate::model::kubernetes::{Container, ContainerState};
use crate::model::names::Ordinal;
use crate::model::start_failure::{Cause, FailedStart, StartFailure};

use crate::decide::exit::Standing;
use crate::decide::verdict::scene::Scene;

/// Findings that a container has ended: its log may show the reason.
const ENDED: &[&str] = &[
    kubernetes::CRASH_LOOP.code,
    kubernetes::CONTAINER_ENDED.code,
    kubernetes::INIT_FAILING.code,
];
/// Findings that a container is starting.
const ON_ITS_WAY: &[&str] = &[kubernetes::STARTING.code, galera::JOINING.code];
/// The longest run, in seconds, that is taken as a measure for the next one.
const LONGEST_MEASURE: i64 = 60;
/// Seconds by which a run may differ from the one before.
const MARGIN: i64 = 5;

/// Gives the findings about containers that do not start their reasons.
pub(super) fn explained(scene: &Scene, mut findings: Vec<Finding>) -> Vec<Finding> {
    for start in &scene.seen.failed_starts {
        if let Some(job) = &start.job {
            findings.push(of_job(job, start));
            continue;
        }
        let Ok(Some(failure)) = start.failure.known() else {
            continue;
        };
        let is_about_pod = |finding: &Finding| finding.pods == [start.pod.as_str()];
        if let Some(ended) = findings
            .iter_mut()
            .find(|finding| ENDED.contains(&finding.rule.code) && is_about_pod(finding))
        {
            explain(scene, ended, start, failure);
        } else if let Some(ended) = between_two_ends(scene, start, failure) {
            findings.retain(|finding| {
                !(ON_ITS_WAY.contains(&finding.rule.code) && is_about_pod(finding))
            });
            findings.push(ended);
        }
    }
    findings
}

/// A container that runs again, for no longer than the run that failed. Its cause is still there, so the verdict is the same as
/// before the start and after the next end.
fn between_two_ends(scene: &Scene, start: &FailedStart, failure: &StartFailure) -> Option<Finding> {
    if !failure.cause.is_some_and(lasts) {
        return None;
    }
    let ordinal = Ordinal::of_pod(&scene.seen.target.name, &start.pod)?;
    let pod = scene.pod(ordinal).filter(|pod| pod.deletion.is_none())?;
    let is_named = |container: &&Container| container.name == start.container;
    let init = pod.init_containers.iter().find(is_named);
    let container = init.or_else(|| pod.containers.iter().find(is_named))?;
    let ContainerState::Running { since: Some(since) } = container.state else {
        return None;
    };
    let end = container.last_end.as_ref()?;
    let lasted = end
        .at?
        .duration_since(end.started?)
        .as_secs()
        .min(LONGEST_MEASURE);
    if scene.standing(ordinal) == Standing::Up
        || scene.seen.taken.duration_since(since).as_secs() > lasted + MARGIN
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
    let mut finding = Finding::new(rule, "").about([&start.pod]).kubectl(&logs);
    explain(scene, &mut finding, start, failure);
    Some(finding)
}

/// Whether the next start fails in the same way unless the cause is removed.
const fn lasts(cause: Cause) -> bool {
    !matches!(
        cause,
        Cause::NoPrimaryComponent | Cause::PeersNotResolved | Cause::DataInUse | Cause::PortInUse
    )
}

/// Makes the error in the log the reason of the finding.
fn explain(scene: &Scene, finding: &mut Finding, start: &FailedStart, failure: &StartFailure) {
    let subject = if finding.rule.code == kubernetes::INIT_FAILING.code {
        format!(
            "{} does not start because its init container {} fails",
            start.pod, start.container
        )
    } else {
        format!("{} does not start", start.pod)
    };
    give_reason(finding, &subject, start, failure);
    if matches!(
        failure.cause,
        Some(Cause::NoPrimaryComponent | Cause::BootstrapRefused)
    ) {
        let recover = ["galera", "recover", &scene.seen.target.name].map(str::to_owned);
        finding
            .next
            .insert(0, NextCommand::Plugin(recover.to_vec()));
    }
}

/// `subject`: what does not start.
fn give_reason(finding: &mut Finding, subject: &str, start: &FailedStart, failure: &StartFailure) {
    let line = &failure.line;
    let source = match &failure.seen_by {
        Some(donor) => format!("log of {donor}"),
        None => format!("log of container {} in {}", start.container, start.pod),
    };
    let told = failure.cause.map(told);
    match told {
        Some(StartReport { rule, what, action }) => {
            finding.summary = format!("{subject}: {}. {action}", what.replace("LINE", line));
            finding.next.insert(
                0,
                NextCommand::Plugin(vec!["explain".to_owned(), rule.code.to_owned()]),
            );
        }
        None => finding.summary = format!("{subject}. The last error in its log: {line}"),
    }
    finding.evidence.push(Evidence {
        source,
        value: line.clone(),
    });
    finding.reason = Some(Reason {
        rule: told.map(|told| told.rule),
        line: line.clone(),
    });
}

/// A Job of mariadb-operator that does not succeed.
fn of_job(job: &str, start: &FailedStart) -> Finding {
    let subject = format!("Job {job} of mariadb-operator fails");
    let mut finding = Finding::new(&rule::JOB_FAILS, &subject)
        .seen(format!("pod of job/{job}"), &start.pod)
        .kubectl(&format!(
            "logs {} -c {} --tail=50",
            start.pod, start.container
        ));
    if let Ok(Some(failure)) = start.failure.known() {
        give_reason(&mut finding, &subject, start, failure);
    }
    finding
}

/// Adds a failing Job to the finding about an object that has no StatefulSet because of it.
pub(super) fn blame_job(finding: &mut Finding, start: &FailedStart) {
    let job = of_job(start.job.as_deref().unwrap_or(&start.pod), start);
    finding.summary = format!("{}. {}", finding.summary, job.summary);
    finding.evidence.extend(job.evidence);
    finding.next.splice(0..0, job.next);
    finding.reason = job.reason;
}

/// The text of `status` for a cause.
#[derive(Clone, Copy)]
struct StartReport {
    rule: &'static Rule,
    /// `LINE`: the log's own words.
    what: &'static str,
    /// One sentence without its full stop.
    action: &'static str,
}

const fn told(cause: Cause) -> StartReport {
    let (rule, what, action) = match cause {
        Cause::PathReadOnly => (
            &rule::DATA_NOT_WRITABLE,
            "a path that it writes to is read-only (LINE)",
            "Mount an emptyDir at this path; if it is on a volume, check that volume and its node",
        ),
        Cause::DataNotWritable => (
            &rule::DATA_NOT_WRITABLE,
            "no permission to write its data directory (LINE)",
            "Set securityContext.fsGroup to the group of the server's user (999 in the official image)",
        ),
        Cause::UnknownSetting => (
            &rule::UNKNOWN_SETTING,
            "LINE",
            "Correct or remove this setting, or use a server version that supports it",
        ),
        Cause::ConfigUnreadable => (
            &rule::CONFIG_UNREADABLE,
            "it cannot read its configuration (LINE)",
            "Correct the option file or its mount",
        ),
        Cause::NoRootPassword => (
            &rule::NO_ROOT_PASSWORD,
            "the data directory is empty and no root password is set",
            "If this is a new database, set MARIADB_ROOT_PASSWORD; if not, find out why the volume is empty",
        ),
        Cause::InitScriptFailed => (
            &rule::INIT_SCRIPT_FAILED,
            "an initialization script failed (LINE)",
            "Correct the script; the next start does not run it again",
        ),
        Cause::WrongArchitecture => (
            &rule::WRONG_ARCHITECTURE,
            "the node cannot execute its program (LINE)",
            "Use an image for the CPU architecture of the node",
        ),
        Cause::DiskFull => (
            &rule::DISK_FULL,
            "its volume is full",
            "Expand the PersistentVolumeClaim",
        ),
        Cause::DataInUse => (
            &rule::DATA_IN_USE,
            "another server uses the same data directory",
            "Find the other pod that mounts this volume; do not remove the lock",
        ),
        Cause::PortInUse => (
            &rule::PORT_IN_USE,
            "its port is in use by another process",
            "Stop that process or change the port",
        ),
        Cause::NoMemory => (
            &rule::NO_MEMORY,
            "not enough memory for its buffer pool",
            "Lower innodb_buffer_pool_size or raise the memory limit",
        ),
        Cause::LibraryMissing => (
            &rule::LIBRARY_MISSING,
            "a plugin or the Galera provider cannot be loaded (LINE)",
            "Correct the path, or use an image that contains the library",
        ),
        Cause::UpgradeAfterCrash => (
            &rule::UPGRADE_AFTER_CRASH,
            "the previous version was not shut down cleanly before the upgrade",
            "Start the previous image, shut it down cleanly, then upgrade",
        ),
        Cause::DataOfNewerVersion => (
            &rule::DATA_OF_NEWER_VERSION,
            "its data was written by a newer version of MariaDB",
            "Use the newer image again: a downgrade is not possible",
        ),
        Cause::DataCorrupt => (
            &rule::DATA_CORRUPT,
            "its database files are corrupted (LINE)",
            "Keep the volume, and replace this copy from a healthy member or from a backup",
        ),
        Cause::BootstrapRefused => (
            &rule::BOOTSTRAP_REFUSED,
            "it is configured to bootstrap the cluster, but other members may have newer data",
            "Do not edit grastate.dat: `galera recover` finds the right member to bootstrap",
        ),
        Cause::OwnNameNotResolved => (
            &rule::NAME_NOT_RESOLVED,
            "its own host name (wsrep_node_address) is not in DNS",
            "Set wsrep_node_address to the pod's IP address, or set publishNotReadyAddresses: true on the headless Service \
             and wait until the name resolves before the server starts",
        ),
        Cause::PeersNotResolved => (
            &rule::NAME_NOT_RESOLVED,
            "no host name in wsrep_cluster_address is in DNS",
            "Set publishNotReadyAddresses: true on the headless Service and check the names",
        ),
        Cause::TransferRefused => (
            &rule::TRANSFER_REFUSED,
            "the donor rejects the login of the SST account",
            "Correct wsrep_sst_auth, or create that account on a running member",
        ),
        Cause::TransferFailed => (
            &rule::TRANSFER_FAILED,
            "the state transfer (SST) to it failed (LINE)",
            "The log of the donor may have the reason",
        ),
        Cause::NoPrimaryComponent => (
            &rule::NO_PRIMARY_COMPONENT,
            "it found no primary component to join",
            "If no member is in a primary component, run `galera recover`",
        ),
    };
    StartReport { rule, what, action }
}
