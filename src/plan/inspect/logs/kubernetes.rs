//! The incidents that Kubernetes has recorded: in events, and in the states of pods and nodes.

use jiff::Timestamp;

use diagnose::report::finding::Severity;
use model::cluster::snapshot::Snapshot;
use model::containers::start_failure::redact_log_line;
use model::kubernetes::{Container, ContainerState, ContainerTermination, Event, NodeReady, Pod};

use super::operations::from_operator_event;
use super::{Incident, IncidentKind, seconds_between, text_between};

/// How long before the end of a container its server may have logged the reason.
const REASON_SECONDS: u64 = 10;

/// `logged` are the incidents from the servers' logs, which explain some ends of containers.
pub(super) fn find_incidents(snapshot: &Snapshot, logged: &[Incident]) -> Vec<Incident> {
    let events = snapshot.objects.events.as_result();
    let events = events.map(Vec::as_slice).unwrap_or_default();
    let mut incidents: Vec<Incident> = (events.iter())
        .filter_map(|event| from_event(snapshot, event, events))
        .collect();

    for pod in snapshot.member_pods() {
        let created = Incident::new(pod.created_at, IncidentKind::Pod, Severity::Info, CREATED);
        incidents.push(created.of_pod(&pod.name));
        for container in pod.init_containers.iter().chain(&pod.containers) {
            let ends = terminations(container);
            incidents
                .extend(ends.filter_map(|end| from_end(snapshot, pod, container, end, logged)));
        }
    }

    for node in snapshot.objects.nodes.known_items() {
        if let NodeReady::Unresponsive { since: Some(at) } = node.readiness {
            let text = format!("node {} stopped responding", node.name);
            incidents.push(Incident::new(at, IncidentKind::Node, Severity::Error, text));
        }
    }
    incidents
}

const CREATED: &str = "pod created; its log begins here";

fn terminations(container: &Container) -> impl Iterator<Item = &ContainerTermination> {
    let present = match &container.state {
        ContainerState::Terminated(end) => Some(end),
        _ => None,
    };
    container.last_termination.iter().chain(present)
}

fn from_end(
    snapshot: &Snapshot,
    pod: &Pod,
    container: &Container,
    end: &ContainerTermination,
    logged: &[Incident],
) -> Option<Incident> {
    // After a reboot of the node, the time may be 1970.
    let at = end.finished_at.filter(|at| *at >= pod.created_at)?;
    let is_server = container.name == snapshot.layout_of_pod(&pod.name)?.server_container;
    let name = &container.name;

    let (kind, text) = match (end.reason.as_str(), end.exit_code) {
        ("OOMKilled", _) => (
            IncidentKind::OomKill,
            format!("container {name} was OOMKilled"),
        ),
        (_, 0) if !is_server => return None,
        _ if is_server && is_explained(logged, &pod.name, at) => return None,
        (_, 137) => {
            let text = format!("container {name} was killed (SIGKILL, exit code 137)");
            (IncidentKind::Exit, text)
        }
        (reason, code) => {
            let text = format!("container {name} ended: {reason}, exit code {code}");
            (IncidentKind::Exit, text)
        }
    };
    // The time is cut to a second, and the end follows all lines of that second.
    let end_of_second = Timestamp::new(at.as_second(), 999_999_999).unwrap_or(at);
    let next_start = match container.state {
        ContainerState::Running { since } => since,
        _ => None,
    };
    let at = if next_start == Some(at) {
        at
    } else {
        end_of_second
    };
    Some(Incident::new(at, kind, Severity::Error, text).of_pod(&pod.name))
}

fn is_explained(logged: &[Incident], pod: &str, ended_at: Timestamp) -> bool {
    logged.iter().any(|incident| {
        let seconds = match (incident.kind, incident.seconds) {
            (IncidentKind::Crash | IncidentKind::FailedStart, _) => 0,
            (IncidentKind::Shutdown, Some(seconds)) => seconds,
            _ => return false,
        };
        incident.pods == [pod] && seconds_between(incident.at, ended_at) <= seconds + REASON_SECONDS
    })
}

fn from_event(snapshot: &Snapshot, event: &Event, all: &[Event]) -> Option<Incident> {
    let at = event.last_seen_at?;
    let incident = match event.involved_object.split_once('/')? {
        ("Pod", pod) => {
            let (kind, severity, text) = describe_pod_event(snapshot, pod, event, all)?;
            Incident::new(at, kind, severity, text).of_pod(pod)
        }
        ("MariaDB", _) => from_operator_event(snapshot, at, event)?,
        _ if event.reason.contains("Failed") => {
            let text = format!("{}: {}", event.involved_object, short_message(event));
            Incident::new(at, IncidentKind::Pod, Severity::Warning, text)
        }
        _ => return None,
    };
    Some(Incident {
        count: event.count,
        ..incident
    })
}

fn describe_pod_event(
    snapshot: &Snapshot,
    pod: &str,
    event: &Event,
    all: &[Event],
) -> Option<(IncidentKind, Severity, String)> {
    let server = &snapshot.layout_of_pod(pod)?.server_container;
    let with_reason = || format!("{}: {}", event.reason, short_message(event));

    Some(match event.reason.as_str() {
        "Killing" if event.message == format!("Stopping container {server}") => {
            (IncidentKind::Pod, Severity::Info, "pod deleted".to_owned())
        }
        "Killing" => (
            IncidentKind::ProbeKill,
            Severity::Error,
            describe_probe_kill(event, all)?,
        ),
        "TaintManagerEviction" if event.message.starts_with("Cancelling") => return None,
        "Evicted" | "Preempted" | "TaintManagerEviction" => {
            (IncidentKind::Eviction, Severity::Error, with_reason())
        }
        "NodeNotReady" => (
            IncidentKind::Node,
            Severity::Error,
            "its node is NotReady".to_owned(),
        ),
        "BackOff" if event.message.starts_with("Back-off restarting") => (
            IncidentKind::Pod,
            Severity::Warning,
            "CrashLoopBackOff".to_owned(),
        ),
        reason if reason.starts_with("Failed") => {
            (IncidentKind::Pod, Severity::Warning, with_reason())
        }
        _ => return None,
    })
}

/// Describes an event such as `Container mariadb failed liveness probe, will be restarted`, with
/// the last output of that probe.
fn describe_probe_kill(kill: &Event, all: &[Event]) -> Option<String> {
    let container = text_between(&kill.message, "Container ", " failed ")?;
    let probe = text_between(&kill.message, " failed ", " probe")?;
    let prefix = format!("{probe} probe failed");

    let is_failure = |event: &&Event| {
        event.involved_object == kill.involved_object
            && event.involved_uid == kill.involved_uid
            && event.message.to_ascii_lowercase().starts_with(&prefix)
    };
    let distance = |event: &&Event| Some(seconds_between(event.last_seen_at?, kill.last_seen_at?));
    let failure = all.iter().filter(is_failure).min_by_key(distance);
    let output = failure.and_then(|event| event.message[prefix.len()..].lines().next());

    let text = format!("the kubelet stopped {container}: {prefix}");
    Some(match output.map(|it| it.trim_start_matches(':').trim()) {
        None | Some("") => text,
        Some(output) => format!("{text}: {}", redact_log_line(output)),
    })
}

/// The first line of an event's message, without secrets.
fn short_message(event: &Event) -> String {
    redact_log_line(event.message.lines().next().unwrap_or_default())
}
