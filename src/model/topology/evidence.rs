//! Decides which server is the primary, from all evidence.
//!
//! No single source of evidence is enough. Replicas that missed a failover still name the old
//! primary. An old primary or a pod with a new volume may start writable, and a promoted server may
//! restart read-only. Helm may point a Service back, and the journal does not know of manual
//! changes.

use std::collections::{BTreeMap, BTreeSet};

use super::{Primary, chain_ends, primary_by_channels, responding_servers};
use crate::model::names::Ordinal;
use crate::model::replica::IoThreadState;
use crate::model::replication_source::ReplicationSource;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::model::writer_service::{selected_pod, writer_services};

/// What each source of evidence says about the primary. No server that is known to be a replica is
/// named, except in a ring.
pub struct PrimaryEvidence<'a> {
    servers: BTreeMap<Ordinal, &'a Server>,
    primary_by_channels: Primary,
    /// The pods in which the replication chains end.
    chain_end_pods: BTreeSet<Ordinal>,
    /// The pods at the end of a replication chain to which a replica is connected now.
    with_connected_replica: BTreeSet<Ordinal>,
    writable_pods: BTreeSet<Ordinal>,
    /// The pods that Services for writers select.
    selected_by_services: BTreeSet<Ordinal>,
    /// The server that was promoted last, according to the journal.
    recorded_primary: Option<Ordinal>,
}

impl<'a> PrimaryEvidence<'a> {
    #[must_use]
    pub fn from_snapshot(snapshot: &'a Snapshot) -> Self {
        let servers = responding_servers(snapshot);
        let mut ends = chain_ends(snapshot, |_| true);
        let mut with_connected_replica = pods_among(&chain_ends(snapshot, |channel| {
            channel.io_thread == IoThreadState::Yes
        }));
        if ends.is_empty() {
            // No replica responds, or they belong to another StatefulSet.
            let serving = servers
                .iter()
                .filter(|(_, server)| server.replicas_connected > 0);
            ends.extend(serving.map(|(ordinal, _)| ReplicationSource::Pod(*ordinal)));
            with_connected_replica = pods_among(&ends);
        }
        let chain_end_pods = pods_among(&ends);

        let may_be_primary = |ordinal: &Ordinal| {
            let has_no_source = |server: &&Server| server.channels.is_empty();
            snapshot.members.contains_key(ordinal)
                && (chain_end_pods.contains(ordinal)
                    || servers.get(ordinal).is_none_or(has_no_source))
        };

        let writable_pods = servers
            .iter()
            .filter(|(_, server)| !server.read_only)
            .map(|(ordinal, _)| *ordinal)
            .filter(may_be_primary)
            .collect();
        let selected_by_services = writer_services(snapshot)
            .into_iter()
            .filter_map(|service| selected_pod(snapshot, service))
            .filter(may_be_primary)
            .collect();
        let recorded_primary = snapshot.objects.recorded_primary.filter(may_be_primary);

        let mut evidence = Self {
            primary_by_channels: primary_by_channels(&ends),
            with_connected_replica: &with_connected_replica & &chain_end_pods,
            servers,
            chain_end_pods,
            writable_pods,
            selected_by_services,
            recorded_primary,
        };
        evidence.drop_outdated_evidence();
        evidence
    }

    /// The primary, or [`Primary::Ambiguous`] if the evidence disagrees.
    #[must_use]
    pub fn primary(&self) -> Primary {
        let candidates = self.candidates();
        let ends_elsewhere = matches!(
            self.primary_by_channels,
            Primary::Outside { .. } | Primary::Unclear
        );
        let winner = self
            .intended_primary()
            .filter(|pod| self.outweighs_rivals(*pod));

        match (winner, candidates.first()) {
            (Some(winner), _) => Primary::Pod(winner),
            (None, Some(only)) if candidates.len() == 1 && !ends_elsewhere => Primary::Pod(*only),
            (None, _) if self.primary_by_channels == Primary::Unclear => Primary::Unclear,
            (None, Some(_)) if ends_elsewhere && self.writable_pods.is_empty() => {
                self.primary_by_channels.clone()
            }
            (None, Some(_)) => Primary::Ambiguous(candidates),
            (None, None) => self.primary_by_channels.clone(),
        }
    }

    /// Every server for which there is evidence.
    #[must_use]
    pub fn candidates(&self) -> BTreeSet<Ordinal> {
        let sets = [
            &self.chain_end_pods,
            &self.writable_pods,
            &self.selected_by_services,
        ];
        let named = sets.into_iter().flatten().copied();
        named.chain(self.recorded_primary).collect()
    }

    /// The server that is meant to be the primary: according to the journal, else the Services,
    /// else the replicas that are connected to a writable server.
    #[must_use]
    pub fn intended_primary(&self) -> Option<Ordinal> {
        let single_pod =
            |pods: &BTreeSet<Ordinal>| pods.first().copied().filter(|_| pods.len() == 1);
        self.recorded_primary
            .or_else(|| single_pod(&self.selected_by_services))
            .or_else(|| single_pod(&(&self.with_connected_replica & &self.writable_pods)))
    }

    /// Whether `pod` counts as the primary, because the evidence for other servers is only what a
    /// failover to `pod` leaves behind.
    fn outweighs_rivals(&self, pod: Ordinal) -> bool {
        let is_unanimous = self.recorded_primary == Some(pod)
            && self.selected_by_services == BTreeSet::from([pod]);
        if !self.writable_pods.contains(&pod) {
            let is_only_source = self.primary_by_channels == Primary::Pod(pod);
            return self.writable_pods.is_empty() && (is_unanimous || is_only_source);
        }

        let has_writable_rival = |pods: &BTreeSet<Ordinal>| {
            let mut writable_among = pods.intersection(&self.writable_pods);
            writable_among.any(|other| *other != pod)
        };
        let clients_go_elsewhere = self.selected_by_services.iter().any(|other| *other != pod);
        is_unanimous
            || !(has_writable_rival(&self.selected_by_services)
                || has_writable_rival(&self.with_connected_replica)
                || (clients_go_elsewhere && !self.with_connected_replica.contains(&pod)))
    }

    /// Ignores a Service or a journal record that was not updated when the primary was changed
    /// manually.
    fn drop_outdated_evidence(&mut self) {
        let named = self
            .selected_by_services
            .iter()
            .copied()
            .chain(self.recorded_primary);
        let outdated: Vec<Ordinal> = named.filter(|pod| self.is_outdated(*pod)).collect();

        self.selected_by_services
            .retain(|pod| !outdated.contains(pod));
        self.recorded_primary.take_if(|pod| outdated.contains(pod));
    }

    fn is_outdated(&self, pod: Ordinal) -> bool {
        let is_recorded = self.recorded_primary == Some(pod);
        if self.writable_pods.contains(&pod)
            || self.chain_end_pods.contains(&pod)
            || (is_recorded && self.selected_by_services.contains(&pod))
        {
            return false;
        }

        let own_server = self.servers.get(&pod);
        let has_extra_transactions =
            |one: &Server, other: &Server| !one.errant_against(other).is_empty();
        let is_behind = own_server.is_some_and(|own_server| {
            let mut others = self.servers.values();
            others.any(|other| {
                has_extra_transactions(other, own_server)
                    && !has_extra_transactions(own_server, other)
            })
        });

        let is_replaced = self
            .writable_pods
            .intersection(&self.with_connected_replica)
            .filter(|working| !is_recorded || self.selected_by_services.contains(working))
            .any(|working| {
                own_server.is_none_or(|own_server| {
                    !has_extra_transactions(own_server, self.servers[working])
                })
            });
        is_behind || is_replaced
    }
}

/// Whether the journal's record of the last promotion can change which server is the primary, so
/// that it has to be read.
#[must_use]
pub fn needs_recorded_primary(snapshot: &Snapshot) -> bool {
    let servers = responding_servers(snapshot);
    let replica_count = servers
        .values()
        .filter(|server| !server.channels.is_empty())
        .count();
    let is_galera = servers.values().any(|server| server.galera.is_some());

    !servers.is_empty() && !is_galera && snapshot.members.len() - replica_count > 1
}

fn pods_among(ends: &BTreeSet<ReplicationSource>) -> BTreeSet<Ordinal> {
    let pod = |end: &ReplicationSource| match end {
        ReplicationSource::Pod(ordinal) => Some(*ordinal),
        ReplicationSource::Outside { .. } | ReplicationSource::Unclear => None,
    };
    ends.iter().filter_map(pod).collect()
}

#[cfg(test)]
mod tests;
