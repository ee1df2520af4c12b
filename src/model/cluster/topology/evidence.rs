//! Decides which server is the primary, from all evidence.
//!
//! No single source of evidence is enough. Replicas that missed a failover still name the old
//! primary. An old primary or a pod with a new volume may start writable, and a promoted server may
//! restart read-only. Helm may point a Service back, and the journal does not know of manual
//! changes.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    ReplicationPrimary, primary_from_topmost_sources, responding_servers, topmost_sources,
};
use crate::cluster::replication_source::ReplicationSource;
use crate::cluster::server::Server;
use crate::cluster::snapshot::Snapshot;
use crate::cluster::writer_service::{selected_pod, writer_services};
use crate::names::Ordinal;
use crate::replication::replica::IoThreadState;

/// The evidence for which server is the primary: replication channels, `read_only`, Services and
/// the operation journal. Known replicas are excluded as candidates, unless they replicate in a
/// ring.
pub struct PrimaryEvidence<'a> {
    servers: BTreeMap<Ordinal, &'a Server>,
    primary_according_to_replication: ReplicationPrimary,
    /// The pods at the top of a replication chain.
    topmost_source_pods: BTreeSet<Ordinal>,
    /// The pods at the top of a replication chain that currently have a connected replica.
    pods_with_connected_replica: BTreeSet<Ordinal>,
    writable_pods: BTreeSet<Ordinal>,
    /// The pods that are selected by a Service meant for writing.
    pods_behind_writer_services: BTreeSet<Ordinal>,
    /// The server that was promoted last, according to the journal.
    last_promoted_member: Option<Ordinal>,
}

impl<'a> PrimaryEvidence<'a> {
    #[must_use]
    pub fn from_snapshot(snapshot: &'a Snapshot) -> Self {
        let servers = responding_servers(snapshot);
        let mut ends = topmost_sources(snapshot, |_| true);
        let mut with_connected_replica =
            pod_ordinals_of_sources(&topmost_sources(snapshot, |channel| {
                channel.io_thread == IoThreadState::Yes
            }));
        if ends.is_empty() {
            // No replica responds, or they belong to another StatefulSet.
            let serving = servers
                .iter()
                .filter(|(_, server)| server.connected_replica_count > 0);
            ends.extend(serving.map(|(ordinal, _)| ReplicationSource::Pod(*ordinal)));
            with_connected_replica = pod_ordinals_of_sources(&ends);
        }
        let topmost_source_pods = pod_ordinals_of_sources(&ends);

        let may_be_primary = |ordinal: &Ordinal| {
            let has_no_source = |server: &&Server| server.channels.is_empty();
            snapshot.members.contains_key(ordinal)
                && (topmost_source_pods.contains(ordinal)
                    || servers.get(ordinal).is_none_or(has_no_source))
        };

        let writable_pods = servers
            .iter()
            .filter(|(_, server)| !server.read_only)
            .map(|(ordinal, _)| *ordinal)
            .filter(may_be_primary)
            .collect();
        let pods_behind_writer_services = writer_services(snapshot)
            .into_iter()
            .filter_map(|service| selected_pod(snapshot, service))
            .filter(may_be_primary)
            .collect();
        let last_promoted_member = snapshot.objects.last_promoted_member.filter(may_be_primary);

        let mut evidence = Self {
            primary_according_to_replication: primary_from_topmost_sources(&ends),
            pods_with_connected_replica: &with_connected_replica & &topmost_source_pods,
            servers,
            topmost_source_pods,
            writable_pods,
            pods_behind_writer_services,
            last_promoted_member,
        };
        evidence.drop_outdated_evidence();
        evidence
    }

    /// The primary that the evidence points to. The result is ambiguous if the evidence disagrees.
    #[must_use]
    pub fn primary(&self) -> ReplicationPrimary {
        let candidates = self.candidates();
        let ends_elsewhere = matches!(
            self.primary_according_to_replication,
            ReplicationPrimary::OutsideStatefulSet { .. } | ReplicationPrimary::Unidentified
        );
        let winner = self
            .intended_primary()
            .filter(|pod| self.outweighs_other_candidates(*pod));

        match (winner, candidates.first()) {
            (Some(winner), _) => ReplicationPrimary::Pod(winner),
            (None, Some(only)) if candidates.len() == 1 && !ends_elsewhere => {
                ReplicationPrimary::Pod(*only)
            }
            (None, _)
                if self.primary_according_to_replication == ReplicationPrimary::Unidentified =>
            {
                ReplicationPrimary::Unidentified
            }
            (None, Some(_)) if ends_elsewhere && self.writable_pods.is_empty() => {
                self.primary_according_to_replication.clone()
            }
            (None, Some(_)) => ReplicationPrimary::Ambiguous(candidates),
            (None, None) => self.primary_according_to_replication.clone(),
        }
    }

    /// Every server that some evidence points to as the primary.
    #[must_use]
    pub fn candidates(&self) -> BTreeSet<Ordinal> {
        let sets = [
            &self.topmost_source_pods,
            &self.writable_pods,
            &self.pods_behind_writer_services,
        ];
        let named = sets.into_iter().flatten().copied();
        named.chain(self.last_promoted_member).collect()
    }

    /// The server that is meant to be the primary. The first of these that exists is used: the last
    /// promoted server in the journal, the only pod that the writer Services select, the only
    /// writable server with a connected replica.
    #[must_use]
    pub fn intended_primary(&self) -> Option<Ordinal> {
        let single_pod =
            |pods: &BTreeSet<Ordinal>| pods.first().copied().filter(|_| pods.len() == 1);
        self.last_promoted_member
            .or_else(|| single_pod(&self.pods_behind_writer_services))
            .or_else(|| single_pod(&(&self.pods_with_connected_replica & &self.writable_pods)))
    }

    /// Whether the evidence for `pod` as the primary outweighs the evidence for other servers. It
    /// does if all evidence for the others can be explained as left over from a failover to `pod`.
    fn outweighs_other_candidates(&self, pod: Ordinal) -> bool {
        let is_unanimous = self.last_promoted_member == Some(pod)
            && self.pods_behind_writer_services == BTreeSet::from([pod]);
        if !self.writable_pods.contains(&pod) {
            let is_only_source =
                self.primary_according_to_replication == ReplicationPrimary::Pod(pod);
            return self.writable_pods.is_empty() && (is_unanimous || is_only_source);
        }

        let has_writable_rival = |pods: &BTreeSet<Ordinal>| {
            let mut writable_among = pods.intersection(&self.writable_pods);
            writable_among.any(|other| *other != pod)
        };
        let clients_go_elsewhere = self
            .pods_behind_writer_services
            .iter()
            .any(|other| *other != pod);
        is_unanimous
            || !(has_writable_rival(&self.pods_behind_writer_services)
                || has_writable_rival(&self.pods_with_connected_replica)
                || (clients_go_elsewhere && !self.pods_with_connected_replica.contains(&pod)))
    }

    /// Discards the evidence of Services and of the journal if it still points to a former primary.
    /// This happens when the primary was changed by hand.
    fn drop_outdated_evidence(&mut self) {
        let named = self
            .pods_behind_writer_services
            .iter()
            .copied()
            .chain(self.last_promoted_member);
        let outdated: Vec<Ordinal> = named.filter(|pod| self.is_former_primary(*pod)).collect();

        self.pods_behind_writer_services
            .retain(|pod| !outdated.contains(pod));
        self.last_promoted_member
            .take_if(|pod| outdated.contains(pod));
    }

    fn is_former_primary(&self, pod: Ordinal) -> bool {
        let is_recorded = self.last_promoted_member == Some(pod);
        if self.writable_pods.contains(&pod)
            || self.topmost_source_pods.contains(&pod)
            || (is_recorded && self.pods_behind_writer_services.contains(&pod))
        {
            return false;
        }

        let own_server = self.servers.get(&pod);
        let has_extra_transactions =
            |one: &Server, other: &Server| !one.errant_ranges_missing_from(other).is_empty();
        let is_behind = own_server.is_some_and(|own_server| {
            let mut others = self.servers.values();
            others.any(|other| {
                has_extra_transactions(other, own_server)
                    && !has_extra_transactions(own_server, other)
            })
        });

        let is_replaced = self
            .writable_pods
            .intersection(&self.pods_with_connected_replica)
            .filter(|working| !is_recorded || self.pods_behind_writer_services.contains(working))
            .any(|working| {
                own_server.is_none_or(|own_server| {
                    !has_extra_transactions(own_server, self.servers[working])
                })
            });
        is_behind || is_replaced
    }
}

/// Whether the operation journal must be read to determine the primary. This is necessary in a
/// cluster without Galera in which more than one member is not known to be a replica.
#[must_use]
pub fn needs_journal_to_find_primary(snapshot: &Snapshot) -> bool {
    let servers = responding_servers(snapshot);
    let replica_count = servers
        .values()
        .filter(|server| !server.channels.is_empty())
        .count();
    let is_galera = servers.values().any(|server| server.galera.is_some());

    !servers.is_empty() && !is_galera && snapshot.members.len() - replica_count > 1
}

fn pod_ordinals_of_sources(ends: &BTreeSet<ReplicationSource>) -> BTreeSet<Ordinal> {
    let pod = |end: &ReplicationSource| match end {
        ReplicationSource::Pod(ordinal) => Some(*ordinal),
        ReplicationSource::OutsideStatefulSet { .. } | ReplicationSource::Unidentified => None,
    };
    ends.iter().filter_map(pod).collect()
}

#[cfg(test)]
mod tests;
