//! The kind of cluster, as the servers report it, and its primary.

mod evidence;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::replication_source::{ReplicationSource, resolve_channel_source};
use super::server::Server;
use super::snapshot::{Member, Snapshot};
use crate::containers::start_failure::LoggedFailureCause;
use crate::fact::{Fact, Why};
use crate::names::Ordinal;
use crate::operator::ClusterMode;
use crate::replication::replica::ReplicationChannel;
use crate::volumes::disk::StateFile;

pub use evidence::{PrimaryEvidence, needs_journal_to_find_primary};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Topology {
    Galera,
    Replication {
        primary: ReplicationPrimary,
    },
    /// One server, and no other server replicates from it.
    #[serde(rename = "single")]
    SingleServer,
    /// Several servers, none of which replicates from another one: clients see different data on
    /// each.
    #[serde(rename = "independent")]
    IndependentServers,
    /// The topology cannot be determined, because too few servers respond. `unresponsive` lists the
    /// members whose response is missing; it is empty if the cluster has no servers.
    Unknown {
        unresponsive: BTreeSet<Ordinal>,
    },
}

/// Which server is the primary of a replication cluster. [`PrimaryEvidence`] determines this.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ReplicationPrimary {
    /// This pod is the primary, even if it does not respond. Some replicas may still have another
    /// source.
    Pod(Ordinal),
    /// The primary is a server that is not a pod of this StatefulSet.
    #[serde(rename = "outside")]
    OutsideStatefulSet { host: String, port: u16 },
    /// Each of these servers may be the primary: the evidence disagrees, or they replicate from
    /// each other.
    #[serde(rename = "several")]
    Ambiguous(BTreeSet<Ordinal>),
    /// The primary is unknown, because a replica's source could not be identified. It may be a
    /// server that does not respond.
    #[serde(rename = "unclear")]
    Unidentified,
}

impl Topology {
    /// Determines the topology from what the servers report. If some do not respond, the result may
    /// be [`Self::Unknown`] instead of [`Self::SingleServer`] or [`Self::IndependentServers`].
    #[must_use]
    pub fn from_snapshot(snapshot: &Snapshot) -> Self {
        let servers = responding_servers(snapshot);
        let unresponsive: BTreeSet<Ordinal> = snapshot
            .members
            .keys()
            .filter(|ordinal| !servers.contains_key(ordinal))
            .copied()
            .collect();
        let has_replicas = |server: &&Server| server.connected_replica_count > 0;
        // After a failover, it is possible that no responding server has a source.
        let was_promoted = snapshot.objects.last_promoted_member.is_some()
            && needs_journal_to_find_primary(snapshot);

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
        } else if servers.len() == 1 && snapshot.do_pods_share_data() {
            // The other pods wait for the files of this server.
            Self::SingleServer
        } else if !unresponsive.is_empty() || servers.is_empty() {
            Self::Unknown { unresponsive }
        } else if servers.len() == 1 {
            Self::SingleServer
        } else {
            Self::IndependentServers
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
                ReplicationSource::OutsideStatefulSet { .. } | ReplicationSource::Unidentified => {
                    None
                }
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
    snapshot.servers_by_member().collect()
}

/// Whether a cluster that is completely down is configured for Galera, according to its `MariaDB`
/// object, or else its pod template or logs. Always `false` if a server runs or a data directory
/// can be read.
fn is_configured_for_galera(snapshot: &Snapshot) -> bool {
    let is_down = |member: &Member| {
        matches!(member.server, Fact::Unknown(Why::NotRunning(_)))
            && member.data_dir.as_result().is_err()
    };
    let nothing_known = snapshot.members.values().all(is_down);

    let objects = &snapshot.objects;
    let operator_says_galera = objects
        .manager
        .mariadb_object()
        .map(|view| view.spec.mode == ClusterMode::Galera);
    let indicators = &snapshot.target_workload().pod_layout.galera_indicators;
    let has_failed_to_join = snapshot
        .failing_containers
        .iter()
        .filter_map(|it| it.failure.known()?.as_ref()?.cause)
        .any(LoggedFailureCause::is_missing_galera_cluster);
    nothing_known && operator_says_galera.unwrap_or(!indicators.is_empty() || has_failed_to_join)
}

/// Whether the member's data directory has a `grastate.dat`. This shows that its server ran with
/// Galera, even if it does not respond now.
fn has_galera_state_file(member: &Member) -> bool {
    member
        .data_dir
        .as_result()
        .is_ok_and(|disk| disk.grastate != StateFile::Absent)
}

/// Whether every replica that responds replicates from `primary`, directly or through others.
#[must_use]
pub fn all_replicas_follow(snapshot: &Snapshot, primary: Ordinal) -> bool {
    let ends = topmost_sources(snapshot, |_| true);
    ends.is_empty() || primary_from_topmost_sources(&ends) == ReplicationPrimary::Pod(primary)
}

/// Follows each replica's sources upstream, and returns the topmost ones. Only channels for which
/// `is_counted` is true are followed.
fn topmost_sources(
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
        .flat_map(|ordinal| topmost_sources_of(*ordinal, &sources))
        .collect()
}

fn primary_from_topmost_sources(ends: &BTreeSet<ReplicationSource>) -> ReplicationPrimary {
    if ends.contains(&ReplicationSource::Unidentified) {
        return ReplicationPrimary::Unidentified;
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
        .find(|end| matches!(end, ReplicationSource::OutsideStatefulSet { .. }))
    {
        Some(ReplicationSource::OutsideStatefulSet { host, port }) if pods.is_empty() => {
            ReplicationPrimary::OutsideStatefulSet {
                host: host.clone(),
                port: *port,
            }
        }
        _ => primary_from_candidates(pods),
    }
}

fn primary_from_candidates(pods: BTreeSet<Ordinal>) -> ReplicationPrimary {
    match pods.first() {
        Some(only) if pods.len() == 1 => ReplicationPrimary::Pod(*only),
        _ => ReplicationPrimary::Ambiguous(pods),
    }
}

/// Follows the sources of `replica` upstream, and returns the topmost ones. In a replication ring,
/// every server of the ring counts as topmost.
fn topmost_sources_of(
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
