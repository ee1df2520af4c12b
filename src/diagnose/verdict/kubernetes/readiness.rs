//! Pods whose readiness disagrees with the state of their server.

use model::cluster::member_lookup::responding_server;
use model::kubernetes::{Pod, ProbeHandler};
use model::names::Ordinal;
use model::replication::replica::ReplicationChannel;

use crate::client_access::login::with_database_fix;
use crate::evidence::exit::ServerAvailability;
use crate::report::finding::Finding;
use crate::report::rules::kubernetes as rule;
use crate::verdict::context::{VerdictContext, join_with_and, singular_or_plural};

use super::events::{current_probe_failure, with_event};
use super::pods::{KUBELET_TOLERANCE_SECS, container_age_secs};
use super::probe_faults::ProbeFault;

/// How many words of a probe's command are shown.
const MAX_PROBE_WORDS: usize = 12;

pub(super) fn readiness_findings(context: &VerdictContext) -> Vec<Finding> {
    let mut findings: Vec<Finding> = match check_no_pod_ready(context) {
        Some(finding) => vec![finding],
        None => remaining_pods(context)
            .filter(|(ordinal, pod)| !pod.is_ready && is_long_healthy(context, *ordinal))
            .map(|(ordinal, pod)| {
                let summary = format!("{} is not Ready, although its server is healthy", pod.name);
                let finding = Finding::new(&rule::HEALTHY_BUT_NOT_READY, summary);
                with_unready_pods(context, finding, &[(ordinal, pod)])
            })
            .collect(),
    };
    findings.extend(check_ready_without_serving(context));
    findings
}

/// The pods that are not being deleted.
fn remaining_pods<'a>(context: &'a VerdictContext) -> impl Iterator<Item = (Ordinal, &'a Pod)> {
    context
        .pods()
        .filter(|(_, pod)| pod.deletion_timestamp.is_none())
}

/// Whether the server can serve clients, and the kubelet has had the time to notice that.
fn is_long_healthy(context: &VerdictContext, ordinal: Ordinal) -> bool {
    is_healthy(context, ordinal)
        && container_age_secs(context, ordinal).is_some_and(|age| age > KUBELET_TOLERANCE_SECS)
}

/// A probe may fail for a replica that does not replicate, which has a finding of its own.
fn is_healthy(context: &VerdictContext, ordinal: Ordinal) -> bool {
    context.can_serve_clients(ordinal) == Some(true)
        && responding_server(context.snapshot, ordinal)
            .is_some_and(|server| server.channels.iter().all(ReplicationChannel::is_running))
}

fn fails_probe_test(context: &VerdictContext, ordinal: Ordinal) -> bool {
    let test = context.snapshot.probe_tests.get(&ordinal);
    is_healthy(context, ordinal) && test.is_some_and(|it| it.failure.is_some())
}

/// Whether the server cannot be queried, although it is not still creating its database.
fn is_unknown_after_first_start(context: &VerdictContext, ordinal: Ordinal) -> bool {
    let has_restarted =
        (context.database_container(ordinal)).is_some_and(|container| container.restart_count > 0);
    let is_old =
        container_age_secs(context, ordinal).is_some_and(|age| age > KUBELET_TOLERANCE_SECS);
    let is_initializing =
        (context.data_dir_state(ordinal)).is_some_and(|disk| disk.is_temporary_init_server);

    matches!(
        context.availability(ordinal),
        ServerAvailability::Unknown(_)
    ) && (has_restarted || is_old)
        && !is_initializing
        && !context.is_on_failed_node(ordinal)
}

/// Returns a finding if the readiness probes of all pods fail, and no fault of a server explains
/// that. This needs no login, which may fail for the same reason as the probes.
fn check_no_pod_ready(context: &VerdictContext) -> Option<Finding> {
    let pods: Vec<(Ordinal, &Pod)> = remaining_pods(context).collect();
    let fails_unexplained = |(ordinal, pod): &(Ordinal, &Pod)| {
        let has_event = current_probe_failure(context, *ordinal, "readiness").is_some();
        let is_overdue =
            is_long_healthy(context, *ordinal) || is_unknown_after_first_start(context, *ordinal);
        !pod.is_ready && (fails_probe_test(context, *ordinal) || is_overdue && has_event)
    };

    (!pods.is_empty() && pods.iter().all(fails_unexplained)).then(|| {
        let summary = format!(
            "no pod of {} is Ready, so its Services have no server for clients: the readiness \
             probe fails",
            context.snapshot.target.name
        );
        let finding = with_unready_pods(context, Finding::new(&rule::NO_POD_READY, summary), &pods);
        let error = context
            .snapshot
            .probe_tests
            .values()
            .find_map(|it| it.failure.as_deref())
            .or_else(|| Some(&current_probe_failure(context, pods[0].0, "readiness")?.message));
        with_database_fix(finding, context.snapshot, error.unwrap_or(""))
    })
}

/// Adds why these pods are not Ready: the other containers that are not, or the readiness probe of
/// the server and its output.
fn with_unready_pods(
    context: &VerdictContext,
    mut finding: Finding,
    pods: &[(Ordinal, &Pod)],
) -> Finding {
    for (ordinal, pod) in pods {
        let layout = context.snapshot.layout_of(*ordinal);
        let name = &pod.name;
        finding = finding.with_evidence(format!("condition Ready of pod/{name}"), "False");

        for container in pod
            .containers
            .iter()
            .filter(|container| !container.is_ready)
        {
            let probe = (layout.readiness_probe.as_ref())
                .filter(|_| container.name == layout.server_container);
            let container = format!("container {} in {name}", container.name);
            finding = match probe {
                Some(probe) => finding.with_evidence(
                    format!("readiness probe of {container}"),
                    describe_probe(&probe.handler),
                ),
                None => finding.with_evidence(container, "not ready"),
            };
        }
        if let Some(test) = context.snapshot.probe_tests.get(ordinal) {
            let result = test
                .failure
                .as_deref()
                .unwrap_or("succeeds, without its timeoutSeconds");
            finding = finding.with_evidence(
                format!("{} probe, run now in {name}", test.kind.name()),
                result,
            );
        }
        if let Some(failure) = current_probe_failure(context, *ordinal, "readiness") {
            finding = with_event(context, finding, failure);
        }
    }

    let (member, _) = pods[0];
    let failure = current_probe_failure(context, member, "readiness");
    let fault = failure.and_then(|failure| ProbeFault::find(context, member, "readiness", failure));
    // Without its readiness probe, a pod would get clients while it starts.
    if let Some(fault @ ProbeFault::SlowProbe) = fault {
        fault.explain(context, member, "readiness", &mut finding);
    }

    let names: Vec<&str> = pods.iter().map(|(_, pod)| pod.name.as_str()).collect();
    finding
        .suggest_kubectl(&format!("describe pod {}", names.join(" ")))
        .with_pods(names)
}

/// Describes a probe. Its command is cut off before anything that may be a password (safety G5).
fn describe_probe(handler: &ProbeHandler) -> String {
    let command = match handler {
        ProbeHandler::Exec(command) => command,
        ProbeHandler::Network(path) if path.is_empty() => return "a connection".to_owned(),
        ProbeHandler::Network(path) => return format!("HTTP GET {path}"),
    };

    let may_be_password = |word: &str| {
        let word = word.trim_start_matches(['"', '\'']).to_ascii_lowercase();
        word.starts_with("-p") || ["pass", "pwd", "@"].iter().any(|part| word.contains(part))
    };
    let mut shown: Vec<&str> = (command.split_whitespace())
        .take_while(|word| !may_be_password(word))
        .take(MAX_PROBE_WORDS)
        .collect();
    if shown.len() < command.split_whitespace().count() {
        shown.push("…");
    }
    shown.join(" ")
}

fn check_ready_without_serving(context: &VerdictContext) -> Option<Finding> {
    let not_serving: Vec<&String> = remaining_pods(context)
        .filter(|(ordinal, pod)| pod.is_ready && context.can_serve_clients(*ordinal) == Some(false))
        .map(|(_, pod)| &pod.name)
        .collect();
    if not_serving.is_empty() {
        return None;
    }

    let names = join_with_and(&not_serving);
    let is = singular_or_plural(&not_serving, "is", "are");
    let server = singular_or_plural(&not_serving, "its server does", "their servers do");
    let mut finding = Finding::new(
        &rule::READY_DOES_NOT_SERVE,
        format!("{names} {is} Ready, although {server} not serve clients"),
    );
    for pod in &not_serving {
        finding = finding.with_evidence(format!("condition Ready of pod/{pod}"), "True");
    }
    Some(finding.with_pods(not_serving))
}
