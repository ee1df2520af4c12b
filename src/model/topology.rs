//! The kind of cluster, as the servers report it, and its primary.

mod evidence;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::disk::StateFile;
use super::fact::{Fact, Why};
use super::names::Ordinal;
use super::operator::ClusterMode;
use super::replica::ReplicationChannel;
use super::replication_source::{ReplicationSource, resolve_channel_source};
use super::server::Server;
use super::snapshot::{Member, Snapshot};

pub use evidence::{PrimaryEvidence, needs_recorded_primary};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Topology {
    Galera,
    Replication {
        primary: Primary,
    },
    /// One server, and no other server replicates from it.
    Single,
    /// Several servers, none of which replicates from another one: clients see different data on
    /// each.
    Independent,
    /// Too few servers respond to tell. `unresponsive` lists those that would have to respond; it
    /// is empty if there is no server.
    Unknown {
        unresponsive: BTreeSet<Ordinal>,
    },
}

/// The primary of a replicating cluster, as [`PrimaryEvidence`] decides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Primary {
    /// This pod is the primary, even if it does not respond. Some replicas may still have another
    /// source.
    Pod(Ordinal),
    /// The replication chains end outside of this StatefulSet.
    Outside { host: String, port: u16 },
    /// The evidence disagrees, or these servers replicate from each other.
    #[serde(rename = "several")]
    Ambiguous(BTreeSet<Ordinal>),
    /// A source may be a server that does not respond.
    Unclear,
}

impl Topology {
    /// Determines the topology. A member that does not respond still counts, so the result may be
    /// [`Self::Unknown`] instead of [`Self::Single`] or [`Self::Independent`].
    #[must_use]
    pub fn from_snapshot(snapshot: &Snapshot) -> Self {
        let servers = responding_servers(snapshot);
        let unresponsive: BTreeSet<Ordinal> = snapshot
            .members
            .keys()
            .filter(|ordinal| !servers.contains_key(ordinal))
            .copied()
            .collect();
        let has_replicas = |server: &&Server| server.replicas_connected > 0;
        // After a failover, it is possible that no responding server has a source.
        let was_promoted =
            snapshot.objects.recorded_primary.is_some() && needs_recorded_primary(snapshot);

        if servers.values().any(|server| server.galera.is_some()) {
            Self::Galera
        } else if servers.values().any(|server| !server.channels.is_empty())
            || (was_promoted
                && !PrimaryEvidence::from_snapshot(snapshot)
                    .candidates()
                    .is_empty())
        {
            Self::Replication {
                primary: PrimaryEvidence::from_snapshot(snapshot).primary(),
            }
        } else if unresponsive
            .iter()
            .any(|ordinal| has_galera_state_file(&snapshot.members[ordinal]))
        {
            Self::Galera
        } else if (!unresponsive.is_empty() || servers.len() == 1)
            && servers.values().any(has_replicas)
        {
            Self::Replication {
                primary: PrimaryEvidence::from_snapshot(snapshot).primary(),
            }
        } else if servers.is_empty()
            && !unresponsive.is_empty()
            && is_configured_for_galera(snapshot)
        {
            Self::Galera
        } else if !unresponsive.is_empty() || servers.is_empty() {
            Self::Unknown { unresponsive }
        } else if servers.len() == 1 {
            Self::Single
        } else {
            Self::Independent
        }
    }
}

/// The servers that replicate in a circle, each from the next one in the list. Empty if there is no
/// circle.
#[must_use]
pub fn replication_ring(snapshot: &Snapshot) -> Vec<Ordinal> {
    let servers = responding_servers(snapshot);
    let source_pod_of = |ordinal: &Ordinal| {
        let channels = servers.get(ordinal)?.channels.iter();
        channels
            .map(|channel| resolve_channel_source(snapshot, *ordinal, channel))
            .find_map(|source| match source {
                ReplicationSource::Pod(source) => Some(source),
                ReplicationSource::Outside { .. } | ReplicationSource::Unclear => None,
            })
    };

    let ring_from = |first: &Ordinal| {
        let chain: Vec<Ordinal> = std::iter::successors(Some(*first), source_pod_of)
            .take(servers.len() + 1)
            .collect();
        let end = chain.iter().skip(1).position(|ordinal| ordinal == first)?;
        Some(chain[..=end].to_vec())
    };

    servers.keys().find_map(ring_from).unwrap_or_default()
}

fn responding_servers(snapshot: &Snapshot) -> BTreeMap<Ordinal, &Server> {
    snapshot
        .members
        .iter()
        .filter_map(|(ordinal, member)| Some((*ordinal, member.server.known().ok()?)))
        .collect()
}

/// Whether this is probably a Galera cluster, while no server runs and no file can be read. The
/// operator's object decides, or else signs in the pod template.
fn is_configured_for_galera(snapshot: &Snapshot) -> bool {
    let is_down = |member: &Member| {
        matches!(member.server, Fact::Unknown(Why::NotRunning(_))) && member.files.known().is_err()
    };
    let nothing_known = snapshot.members.values().all(is_down);

    let objects = &snapshot.objects;
    let operator_says_galera = objects
        .manager
        .operator_view()
        .map(|view| view.spec.mode == ClusterMode::Galera);
    nothing_known
        && operator_says_galera.unwrap_or(!objects.stateful_set.layout.galera_indicators.is_empty())
}

/// Whether a server that does not respond ran with Galera, which leaves a state file in every data
/// directory that it has opened.
fn has_galera_state_file(member: &Member) -> bool {
    member
        .files
        .known()
        .is_ok_and(|disk| disk.grastate != StateFile::Absent)
}

/// Whether every replica that responds replicates from `primary`, directly or through others.
#[must_use]
pub fn all_chains_end_in(snapshot: &Snapshot, primary: Ordinal) -> bool {
    let ends = chain_ends(snapshot, |_| true);
    ends.is_empty() || primary_by_channels(&ends) == Primary::Pod(primary)
}

/// The sources at which the replication chains end, following only the channels that `is_counted`
/// accepts.
fn chain_ends(
    snapshot: &Snapshot,
    is_counted: impl Fn(&ReplicationChannel) -> bool,
) -> BTreeSet<ReplicationSource> {
    let sources: BTreeMap<Ordinal, Vec<ReplicationSource>> = responding_servers(snapshot)
        .into_iter()
        .map(|(ordinal, server)| {
            let channels = server.channels.iter().filter(|channel| is_counted(channel));
            let sources =
                channels.map(|channel| resolve_channel_source(snapshot, ordinal, channel));
            (ordinal, sources.collect())
        })
        .collect();

    sources
        .keys()
        .flat_map(|ordinal| chain_ends_from(*ordinal, &sources))
        .collect()
}

fn primary_by_channels(ends: &BTreeSet<ReplicationSource>) -> Primary {
    if ends.contains(&ReplicationSource::Unclear) {
        return Primary::Unclear;
    }

    let pods: BTreeSet<Ordinal> = ends
        .iter()
        .filter_map(|end| {
            if let ReplicationSource::Pod(ordinal) = end {
                Some(*ordinal)
            } else {
                None
            }
        })
        .collect();

    match ends
        .iter()
        .find(|end| matches!(end, ReplicationSource::Outside { .. }))
    {
        Some(ReplicationSource::Outside { host, port }) if pods.is_empty() => Primary::Outside {
            host: host.clone(),
            port: *port,
        },
        _ => primary_from_pods(pods),
    }
}

fn primary_from_pods(pods: BTreeSet<Ordinal>) -> Primary {
    match pods.first() {
        Some(only) if pods.len() == 1 => Primary::Pod(*only),
        _ => Primary::Ambiguous(pods),
    }
}

/// The sources at which the chains that begin with the channels of `replica` end. In a circle,
/// every member of the circle counts as an end.
fn chain_ends_from(
    replica: Ordinal,
    sources: &BTreeMap<Ordinal, Vec<ReplicationSource>>,
) -> BTreeSet<ReplicationSource> {
    let mut visited = BTreeSet::new();
    let mut ends = BTreeSet::new();
    let mut pending: Vec<&ReplicationSource> = sources[&replica].iter().collect();

    while let Some(source) = pending.pop() {
        let upstream = if let ReplicationSource::Pod(ordinal) = source {
            sources.get(ordinal).filter(|upstream| !upstream.is_empty())
        } else {
            None
        };
        match upstream {
            None => {
                ends.insert(source.clone());
            }
            Some(_) if *source == ReplicationSource::Pod(replica) => {
                ends.insert(source.clone());
            }
            Some(upstream) => {
                if visited.insert(source) {
                    pending.extend(upstream);
                }
            }
        }
    }

    ends
}

#[cfg(test)]
mod tests;
