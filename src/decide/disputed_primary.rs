//! What to tell the user when the evidence disagrees about which server is the primary.

use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;
use crate::model::topology::{Primary, PrimaryEvidence, Topology, ring};
use crate::model::writer_service::{selected_pod, writer_services};

use super::finding::{Finding, NextCommand};
use super::operation::formation::server;
use super::operation::manager;
use super::operation::plan::Refusal;
use super::rules;

/// The servers that may each be the primary. `None`: the evidence agrees, or it shows a ring.
#[must_use]
pub fn disputed_candidates(seen: &Snapshot) -> Option<Vec<Ordinal>> {
    match Topology::of(seen) {
        Topology::Replication {
            primary: Primary::Several(candidates),
        } if ring(seen).is_empty() => Some(candidates.into_iter().collect()),
        _ => None,
    }
}

/// The finding with all evidence, and with the commands that settle the question.
#[must_use]
pub fn dispute_finding(seen: &Snapshot) -> Option<Finding> {
    let candidates = disputed_candidates(seen)?;
    let pods: Vec<String> = candidates.iter().map(|pod| seen.pod_name(*pod)).collect();
    let rest = if pods.len() == 1 {
        " or a server outside of this StatefulSet"
    } else {
        ""
    };
    let summary = format!(
        "the evidence disagrees about the primary: it may be {}{rest}",
        pods.join(" or ")
    );

    let mut finding = Finding::new(&rules::replication::PRIMARY_DISPUTED, summary).about(pods);
    for (source, value) in evidence_lines(seen, &candidates) {
        finding = finding.seen(source, value);
    }
    finding.next = settling_commands(seen, candidates);
    Some(finding)
}

/// The refusal of a command that has to know the primary.
#[must_use]
pub fn dispute_refusal(seen: &Snapshot) -> Option<Refusal> {
    Some(Refusal {
        rule: &rules::primary::PRIMARY_UNDECIDED,
        ..Refusal::of(&dispute_finding(seen)?)
    })
}

/// The command that makes one server read-only.
#[must_use]
pub fn read_only_command(seen: &Snapshot, ordinal: Ordinal) -> NextCommand {
    let pod = seen.pod_name(ordinal);
    NextCommand::write(&seen.target.name, &pod, "SET GLOBAL read_only = ON")
}

/// The servers that respond and have transactions that `ordinal` lacks.
#[must_use]
pub fn servers_ahead_of(seen: &Snapshot, ordinal: Ordinal) -> Vec<Ordinal> {
    let is_ahead = |other: &Ordinal| {
        let both = server(seen, *other).zip(server(seen, ordinal));
        both.is_some_and(|(other, own)| !other.errant(own).is_empty())
    };
    seen.members.keys().copied().filter(is_ahead).collect()
}

fn evidence_lines(seen: &Snapshot, candidates: &[Ordinal]) -> Vec<(String, String)> {
    let mut lines = Vec::new();
    for ordinal in seen.members.keys() {
        let pod = seen.pod_name(*ordinal);
        let Some(own) = server(seen, *ordinal) else {
            lines.push((format!("server of {pod}"), "does not respond".to_owned()));
            continue;
        };
        if candidates.contains(ordinal) {
            let mode = if own.read_only { "ON" } else { "OFF" };
            let value = format!("{mode}, {}", own.gtid.binlog_state);
            lines.push((format!("read_only, gtid_binlog_state on {pod}"), value));
        }
        for channel in &own.channels {
            lines.push((format!("Master_Host on {pod}"), channel.source_host.clone()));
        }
    }

    for service in writer_services(seen) {
        if let Some(pod) = selected_pod(seen, service) {
            let source = format!("selected by service/{}", service.name);
            lines.push((source, seen.pod_name(pod)));
        }
    }
    if let Some(pod) = seen.objects.recorded_primary {
        let source = "promoted last, by the journal".to_owned();
        lines.push((source, seen.pod_name(pod)));
    }
    lines
}

/// One command for each choice. A choice that leaves no transaction behind comes first.
fn settling_commands(seen: &Snapshot, mut candidates: Vec<Ordinal>) -> Vec<NextCommand> {
    // mariadb-operator chooses the primary itself.
    if manager::sets_roles(seen) {
        return Vec::new();
    }

    let favourite = PrimaryEvidence::of(seen).favourite();
    let lacks_transactions = |pod: Ordinal| !servers_ahead_of(seen, pod).is_empty();
    candidates.retain(|pod| server(seen, *pod).is_some());
    candidates.sort_by_key(|pod| (lacks_transactions(*pod), Some(*pod) != favourite));

    // A server that cannot be read may have the newest rows, so it is not replaced in passing.
    let awaits_favourite = favourite.is_some_and(|pod| server(seen, pod).is_none());
    let to_fence = candidates.iter().filter(|pod| {
        (awaits_favourite || (favourite.is_none() && lacks_transactions(candidates[0])))
            && candidates.len() == 1
            && server(seen, **pod).is_some_and(|server| !server.read_only)
    });
    let choices = candidates.iter().map(|pod| {
        let (name, pod) = (&seen.target.name, seen.pod_name(*pod));
        NextCommand::plugin(&format!("switchover {name} --to {pod}"))
    });
    to_fence
        .map(|pod| read_only_command(seen, *pod))
        .chain(choices)
        .collect()
}
