//! Probes that fail because the server denies their login. Restarts and unready pods are then only
//! consequences.

use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::fact::Why;
use model::kubernetes::{Event, ProbeHandler};
use model::names::Ordinal;
use model::passwords::denied_login::DeniedLogin;
use model::passwords::probes::command_needs_password;

use super::events::{newest_event, with_event};
use super::pods::{KUBELET_TOLERANCE_SECS, container_age_secs};
use crate::evidence::start_fault::StartFault;
use crate::passwords::reset_command;
use crate::report::age::seconds_since;
use crate::report::command::{NextCommand, Verb};
use crate::report::finding::{Finding, Rule, Severity};
use crate::report::rules::{galera, kubernetes as rule, managers, replication};
use crate::verdict::context::{VerdictContext, join_with_and};

/// The account of the official image's `healthcheck.sh`, whose password is in no Secret.
const HEALTHCHECK_USER: &str = "healthcheck";

/// What a denied probe leads to.
const CONSEQUENCES: &[&Rule] = &[
    &rule::POD_MISSING,
    &rule::STARTING,
    &rule::CRASH_LOOP,
    &rule::CONTAINER_ENDED,
    &rule::HEALTHY_BUT_NOT_READY,
    &rule::PROBE_KILLS,
    &rule::NO_SERVER_RUNS,
    &rule::NO_POD_READY,
    &galera::ALL_DOWN,
    &replication::NO_PRIMARY,
    &managers::PRIMARY_NOT_SERVING,
];

/// What shows that the probes of a member are denied.
enum DenialProof<'a> {
    ProbeTest(&'a DeniedLogin),
    ProbeOutput(&'a Event, DeniedLogin),
    /// Kubernetes drops repeated events, and an HTTP probe has no output.
    PreviousLog(&'a DeniedLogin),
    OwnLogin(&'a Why),
}

impl DenialProof<'_> {
    const fn login(&self) -> Option<&DeniedLogin> {
        match self {
            Self::ProbeOutput(_, login) => Some(login),
            Self::ProbeTest(login) | Self::PreviousLog(login) => Some(*login),
            Self::OwnLogin(_) => None,
        }
    }
}

/// Puts the finding about a probe that is denied, or that has a patch, before its consequences.
/// `findings` are sorted.
pub(in crate::verdict) fn lead_with_probe_fault(
    context: &VerdictContext,
    findings: &mut Vec<Finding>,
) {
    let denial = check_denied_probes(context, findings);
    let is_patch = |command: &NextCommand| matches!(command, NextCommand::Change(_));
    let mut patched = None;
    for index in 0..findings.len() {
        let finding = &findings[index];
        if finding.rule != &rule::PROBE_KILLS || !finding.next_commands.iter().any(is_patch) {
            continue;
        }
        let has_other_cure = |other: &Finding| {
            let is_cure =
                |first: &NextCommand| !first.only_shows() && (other != finding || !is_patch(first));
            other.rule.severity == Severity::Error
                && other.pods.iter().any(|pod| finding.pods.contains(pod))
                && other.next_commands.first().is_some_and(is_cure)
        };
        // The probe is then right to fail, or that cure changes it.
        if denial.is_some() || findings.iter().any(has_other_cure) {
            findings[index]
                .next_commands
                .retain(|command| !is_patch(command));
            findings[index]
                .evidence
                .retain(|evidence| evidence.source != "fix");
        } else {
            patched = patched.or(Some(index));
        }
    }
    let cause = match denial {
        Some(denial) => denial,
        None if let Some(index) = patched => findings.remove(index),
        None => return,
    };
    let affects_all = cause.pods.len() == context.pods().count();
    let is_consequence = |finding: &Finding| {
        let is_on_same_pods =
            !finding.pods.is_empty() && finding.pods.iter().all(|it| cause.pods.contains(it));
        CONSEQUENCES.contains(&finding.rule) && (affects_all || is_on_same_pods)
    };

    let comes_later = |it: &Finding| is_consequence(it) || it.rule.severity < cause.rule.severity;
    let position = findings
        .iter()
        .position(comes_later)
        .unwrap_or(findings.len());
    for finding in findings.iter_mut().filter(|it| is_consequence(it)) {
        finding
            .next_commands
            .splice(0..0, cause.next_commands.first().cloned());
        finding.next_commands.dedup();
    }
    findings.insert(position, cause);
}

fn check_denied_probes(context: &VerdictContext, findings: &[Finding]) -> Option<Finding> {
    let members = context.pods().map(|(member, _)| member);
    let proofs = Vec::from_iter(
        members.filter_map(|it| Some((context.pod_name(it), find_proof(context, it, findings)?))),
    );
    let (first_pod, _) = proofs.first()?;
    let login = proofs.iter().find_map(|(_, proof)| proof.login());
    let user = login.map_or("root", |it| &it.user);
    let pods = Vec::from_iter(proofs.iter().map(|(pod, _)| pod));

    let lacks_password = login.is_some_and(|it| !it.has_password);
    let names = join_with_and(&pods);
    let summary = if lacks_password {
        format!("Access denied for {user}: the probes of {names} log in without a password")
    } else {
        format!(
            "Access denied for {user}: the server rejects the password with which the probes of {names} log in"
        )
    };
    let mut finding = Finding::new(&rule::PROBE_DENIED, summary).with_pods(pods);
    for (pod, proof) in &proofs {
        finding = match proof {
            DenialProof::ProbeOutput(event, _) => with_event(context, finding, event),
            DenialProof::PreviousLog(DeniedLogin { user, host, .. }) => finding.with_evidence(
                format!("previous log of {pod}, repeatedly"),
                format!("Access denied for user '{user}'@'{host}'"),
            ),
            DenialProof::ProbeTest(DeniedLogin { user, host, .. }) => finding.with_evidence(
                format!("probe, run now in {pod}"),
                format!("Access denied for user '{user}'@'{host}'"),
            ),
            DenialProof::OwnLogin(why) => {
                finding.with_evidence(format!("login in {pod}, which is not Ready"), why)
            }
        };
    }

    let fault = context
        .snapshot
        .ordinal_of_pod(first_pod)
        .and_then(|it| StartFault::find(context.snapshot, it));
    if let Some(fault @ StartFault::ProbeLacksShell) = &fault {
        finding.summary = format!("Access denied for {user} on {names}: {}", fault.explain());
    }
    if matches!(
        fault,
        Some(StartFault::HealthcheckDenied | StartFault::ProbeLacksShell)
    ) {
        return Some(finding.suggest(Verb::Repair, &context.snapshot.target.name));
    }
    if lacks_password || user == HEALTHCHECK_USER {
        return Some(
            finding
                .suggest(Verb::Explain, rule::PROBE_DENIED.code)
                .suggest_kubectl(&format!("describe pod {first_pod}")),
        );
    }
    finding
        .next_commands
        .push(reset_command(context.snapshot, user));
    Some(finding.suggest(Verb::CheckPasswords, &context.snapshot.target.name))
}

fn find_proof<'a>(
    context: &VerdictContext<'a>,
    member: Ordinal,
    findings: &[Finding],
) -> Option<DenialProof<'a>> {
    let pod = context
        .pod(member)
        .filter(|it| it.deletion_timestamp.is_none())?;
    let container = context.database_container(member)?;
    if let Some(test) = context
        .snapshot
        .probe_tests
        .get(&member)
        .filter(|it| it.denial.is_some() || it.failure.is_none())
    {
        return test.denial.as_ref().map(DenialProof::ProbeTest);
    }
    let own_findings = || findings.iter().filter(|it| it.pods.contains(&pod.name));
    let is_killed = own_findings().any(|it| it.rule == &rule::PROBE_KILLS);
    let age = container_age_secs(context, member);
    // The temporary server of a first start denies logins until it has its passwords.
    let is_initializing = context
        .data_dir_state(member)
        .is_some_and(|it| it.is_temporary_init_server)
        || age.is_none_or(|it| it <= KUBELET_TOLERANCE_SECS);
    let is_rejected = context
        .server_error(member)
        .filter(|it| it.is_wrong_password());
    let is_server_up = context
        .data_dir_state(member)
        .is_some_and(|it| !it.is_temporary_init_server)
        && (is_rejected.is_some() || responding_server(context.snapshot, member).is_some());
    if container.is_ready && !is_killed
        || container.restart_count == 0 && !is_killed && is_initializing && !is_server_up
    {
        return None;
    }

    let in_event = newest_denial(context, member);
    if responding_server(context.snapshot, member).is_some() {
        return in_event
            .filter(|(event, _)| is_from_this_server(context, member, event))
            .map(|(event, login)| DenialProof::ProbeOutput(event, login));
    }
    let in_event = in_event.map(|(event, login)| DenialProof::ProbeOutput(event, login));
    if let Some(why) = is_rejected {
        // If a Ready pod rejects the plugin too, that may be the fault of `--password-from`.
        let rejects = |other| {
            context
                .server_error(other)
                .is_some_and(Why::is_wrong_password)
        };
        if !is_killed
            && context
                .pods()
                .any(|(other, it)| other != member && it.is_ready && rejects(other))
        {
            return in_event;
        }
        return in_event.or_else(|| {
            do_probes_log_in(context.snapshot, member).then_some(DenialProof::OwnLogin(why))
        });
    }

    let has_other_cause = own_findings().any(|it| {
        it.start_error
            .as_ref()
            .is_some_and(|error| error.rule.is_some())
    });
    let was_stopped = container
        .last_termination
        .as_ref()
        .is_some_and(|it| it.exit_code == 0);
    if has_other_cause || !is_killed && !was_stopped && age.is_none() {
        return None;
    }
    let mut runs = context.snapshot.failing_containers.iter();
    let in_log = runs
        .find(|it| it.pod == pod.name)
        .and_then(|it| it.denied_login.as_ref());
    let in_log =
        in_log.filter(|_| (is_killed || was_stopped) && do_probes_log_in(context.snapshot, member));
    in_event.or(in_log.map(DenialProof::PreviousLog))
}

/// The newest denial in the output of a probe, unless a later run has ended since.
fn newest_denial<'a>(
    context: &VerdictContext<'a>,
    member: Ordinal,
) -> Option<(&'a Event, DeniedLogin)> {
    let last_run = context
        .database_container(member)?
        .last_termination
        .as_ref();
    let last_start = last_run.and_then(|it| it.started_at);
    let event = newest_event(
        context,
        &format!("Pod/{}", context.pod_name(member)),
        |it| {
            it.reason == "Unhealthy"
                && (it.count > 1 || responding_server(context.snapshot, member).is_some())
                && it.last_seen_at >= last_start
                && DeniedLogin::parse(&it.message).is_some()
        },
    )?;
    Some((event, DeniedLogin::parse(&event.message)?))
}

/// Whether an event is younger than the responding server, which follows any temporary one.
pub(super) fn is_from_this_server(
    context: &VerdictContext,
    member: Ordinal,
    event: &Event,
) -> bool {
    let server = responding_server(context.snapshot, member);
    server.zip(event.last_seen_at).is_some_and(|(server, at)| {
        seconds_since(context.snapshot.taken_at, at).unsigned_abs() < server.uptime.as_secs()
    })
}

pub fn do_probes_log_in(snapshot: &Snapshot, member: Ordinal) -> bool {
    let layout = snapshot.layout_of(member);
    layout.probes().any(|probe| match &probe.handler {
        ProbeHandler::Exec(command) => command_needs_password(command, layout.profile),
        // The agent of mariadb-operator responds to them, and logs in as root.
        ProbeHandler::Network(path) => !path.is_empty() && snapshot.operator().is_some(),
    })
}

/// Whether `failure` of a probe was a denied login, and the restarted container logs in again.
pub(super) fn is_denial_over(context: &VerdictContext, member: Ordinal, failure: &Event) -> bool {
    DeniedLogin::parse(&failure.message).is_some()
        && context
            .database_container(member)
            .is_some_and(|it| it.is_ready)
        && responding_server(context.snapshot, member).is_some()
        && !is_from_this_server(context, member, failure)
}
