//! What to tell the user when the evidence disagrees about which server is the primary.

use model::cluster::member_lookup::responding_server;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::{PrimaryEvidence, ReplicationPrimary, Topology, replication_ring};
use model::cluster::writer_service::{selected_pod, writer_services};
use model::names::Ordinal;

use crate::report::refusal::Refusal;

use super::roles::restore_roles_arguments;
use crate::report::command::NextCommand;
use crate::report::finding::Finding;
use crate::{manager, report::rules};

/// Returns the candidates if several servers could be the replication primary. `None` if there is
/// no such conflict, or if the servers replicate in a ring in which all or none accept writes.
#[must_use]
pub(crate) fn ambiguous_primary_candidates(snapshot: &Snapshot) -> Option<Vec<Ordinal>> {
    let ring = replication_ring(snapshot);
    let is_read_only_ring =
        ring.len() > 1 && ring.iter().all(|pod| !accepts_writes(snapshot, *pod));
    choosable_primaries(snapshot).filter(|_| !is_read_only_ring)
}

/// The servers among which `switchover --to` chooses, if several could be the primary. `None` if
/// there is no such conflict. A ring of writable servers is no conflict, because it may be intended.
#[must_use]
pub fn choosable_primaries(snapshot: &Snapshot) -> Option<Vec<Ordinal>> {
    let ring = replication_ring(snapshot);
    let is_writable_ring = ring.len() > 1 && ring.iter().all(|pod| accepts_writes(snapshot, *pod));
    match Topology::from_snapshot(snapshot) {
        Topology::Replication {
            primary: ReplicationPrimary::Ambiguous(candidates),
        } if !is_writable_ring => Some(candidates.into_iter().collect()),
        _ => None,
    }
}

fn accepts_writes(snapshot: &Snapshot, ordinal: Ordinal) -> bool {
    responding_server(snapshot, ordinal).is_some_and(|server| !server.read_only)
}

/// Returns the finding that several servers could be the primary, with the evidence for each and
/// the commands that choose one.
#[must_use]
pub(crate) fn ambiguous_primary_finding(snapshot: &Snapshot) -> Option<Finding> {
    let candidates = ambiguous_primary_candidates(snapshot)?;
    let pods = snapshot.pod_names(candidates.iter());

    let outside_suffix = if pods.len() == 1 {
        " or a server outside of this StatefulSet"
    } else {
        ""
    };
    let summary = format!(
        "the evidence disagrees about the primary: it may be {}{outside_suffix}",
        pods.join(" or ")
    );

    let mut finding = Finding::new(&rules::replication::PRIMARY_DISPUTED, summary).with_pods(pods);
    for (source, value) in evidence_sources_and_values(snapshot, &candidates) {
        finding = finding.with_evidence(source, value);
    }
    finding.next_commands = switchover_commands(snapshot, candidates);
    Some(finding)
}

/// Returns a refusal if several servers could be the primary. Commands that must know the primary
/// call this first.
#[must_use]
pub fn ambiguous_primary_refusal(snapshot: &Snapshot) -> Option<Refusal> {
    Some(Refusal {
        rule: &rules::primary::PRIMARY_UNDECIDED,
        ..Refusal::from_finding(&ambiguous_primary_finding(snapshot)?)
    })
}

/// The command that makes one server read-only.
#[must_use]
pub fn make_read_only_command(snapshot: &Snapshot, ordinal: Ordinal) -> NextCommand {
    let pod = snapshot.pod_name(ordinal);
    NextCommand::sql_write(&snapshot.target.name, &pod, "SET GLOBAL read_only = ON")
}

/// The servers that respond and have transactions that `ordinal` lacks.
#[must_use]
pub fn servers_ahead_of(snapshot: &Snapshot, ordinal: Ordinal) -> Vec<Ordinal> {
    let is_ahead = |other: &Ordinal| {
        let both = responding_server(snapshot, *other).zip(responding_server(snapshot, ordinal));
        both.is_some_and(|(other, compared)| {
            !other
                .errant_ranges_missing_from_primary(compared)
                .is_empty()
        })
    };
    snapshot.members.keys().copied().filter(is_ahead).collect()
}

fn evidence_sources_and_values(
    snapshot: &Snapshot,
    candidates: &[Ordinal],
) -> Vec<(String, String)> {
    let mut lines = Vec::new();
    for ordinal in snapshot.members.keys() {
        let pod = snapshot.pod_name(*ordinal);
        let Some(member_server) = responding_server(snapshot, *ordinal) else {
            lines.push((format!("server of {pod}"), "does not respond".to_owned()));
            continue;
        };

        if candidates.contains(ordinal) {
            let mode = if member_server.read_only { "ON" } else { "OFF" };
            let value = format!("{mode}, {}", member_server.gtid_variables.binlog_state);
            lines.push((format!("read_only, gtid_binlog_state on {pod}"), value));
        }
        for channel in &member_server.channels {
            lines.push((format!("Master_Host on {pod}"), channel.source_host.clone()));
        }
    }

    for service in writer_services(snapshot) {
        if let Some(pod) = selected_pod(snapshot, service) {
            let source = format!("selected by service/{}", service.name);
            lines.push((source, snapshot.pod_name(pod)));
        }
    }
    if let Some(pod) = snapshot.objects.last_promoted_member {
        let source = "promoted last, by the journal".to_owned();
        lines.push((source, snapshot.pod_name(pod)));
    }

    lines
}

/// Returns one `switchover` command for each server that could be the primary. Servers that have
/// all transactions come first.
fn switchover_commands(snapshot: &Snapshot, mut candidates: Vec<Ordinal>) -> Vec<NextCommand> {
    // mariadb-operator chooses the primary itself.
    if manager::operator_manages_replication_roles(snapshot) {
        return Vec::new();
    }

    let favourite = PrimaryEvidence::from_snapshot(snapshot).intended_primary();
    let lacks_transactions = |pod: Ordinal| !servers_ahead_of(snapshot, pod).is_empty();
    candidates.retain(|pod| responding_server(snapshot, *pod).is_some());
    candidates.sort_by_key(|pod| (lacks_transactions(*pod), Some(*pod) != favourite));

    // A server that cannot be read may have the newest rows, so it is not replaced in passing.
    let awaits_favourite = favourite.is_some_and(|pod| responding_server(snapshot, pod).is_none());
    let to_fence = candidates.iter().filter(|pod| {
        (awaits_favourite || (favourite.is_none() && lacks_transactions(candidates[0])))
            && candidates.len() == 1
            && responding_server(snapshot, **pod).is_some_and(|server| !server.read_only)
    });
    let switchovers = candidates
        .iter()
        .map(|pod| NextCommand::plugin(&restore_roles_arguments(snapshot, *pod)));

    to_fence
        .map(|pod| make_read_only_command(snapshot, *pod))
        .chain(switchovers)
        .collect()
}
