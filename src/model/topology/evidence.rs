//! Decides which server is the primary, from all evidence.
//!
//! No single source is enough. Replicas that missed a failover still name the old primary. An old
//! primary or a pod with a new volume may start writable, and a promoted server may restart
//! read-only. Helm may point a Service back, and the journal does not know of changes by hand.

use std::collections::{BTreeMap, BTreeSet};

use super::{Primary, answers, chain_ends, primary_by_channels};
use crate::model::names::Ordinal;
use crate::model::replica::IoThread;
use crate::model::server::Server;
use crate::model::snapshot::Snapshot;
use crate::model::source::Source;
use crate::model::writer_service::{selected_pod, writer_services};

/// What each source of evidence says about the primary. It names no server that is known to be a
/// replica, except in a ring.
pub struct PrimaryEvidence<'a> {
    servers: BTreeMap<Ordinal, &'a Server>,
    by_channels: Primary,
    /// The pods in which the replication chains end.
    sources: BTreeSet<Ordinal>,
    /// Those of them to which a replica is connected now.
    followed: BTreeSet<Ordinal>,
    writable: BTreeSet<Ordinal>,
    /// The pods that Services for writers select.
    selected: BTreeSet<Ordinal>,
    /// The server that was promoted last, according to the journal.
    recorded: Option<Ordinal>,
}

impl<'a> PrimaryEvidence<'a> {
    #[must_use]
    pub fn of(seen: &'a Snapshot) -> Self {
        let servers = answers(seen);
        let mut ends = chain_ends(seen, |_| true);
        let mut followed = pods_among(&chain_ends(seen, |channel| channel.io == IoThread::Yes));
        if ends.is_empty() {
            // No replica responds, or they belong to another StatefulSet.
            let serving = servers
                .iter()
                .filter(|(_, server)| server.replicas_connected > 0);
            ends.extend(serving.map(|(ordinal, _)| Source::Pod(*ordinal)));
            followed = pods_among(&ends);
        }
        let sources = pods_among(&ends);

        let may_be_primary = |ordinal: &Ordinal| {
            let has_no_source = |server: &&Server| server.channels.is_empty();
            seen.members.contains_key(ordinal)
                && (sources.contains(ordinal) || servers.get(ordinal).is_none_or(has_no_source))
        };
        let writable = servers
            .iter()
            .filter(|(_, server)| !server.read_only)
            .map(|(ordinal, _)| *ordinal)
            .filter(may_be_primary)
            .collect();
        let selected = writer_services(seen)
            .into_iter()
            .filter_map(|service| selected_pod(seen, service))
            .filter(may_be_primary)
            .collect();
        let recorded = seen.objects.recorded_primary.filter(may_be_primary);

        let mut evidence = Self {
            by_channels: primary_by_channels(&ends),
            followed: &followed & &sources,
            servers,
            sources,
            writable,
            selected,
            recorded,
        };
        evidence.drop_outdated();
        evidence
    }

    /// The primary, or [`Primary::Several`] if the evidence disagrees.
    #[must_use]
    pub fn primary(&self) -> Primary {
        let candidates = self.candidates();
        let ends_elsewhere = matches!(self.by_channels, Primary::Outside { .. } | Primary::Unclear);
        let winner = self.favourite().filter(|pod| self.prevails(*pod));

        match (winner, candidates.first()) {
            (Some(winner), _) => Primary::Pod(winner),
            (None, Some(only)) if candidates.len() == 1 && !ends_elsewhere => Primary::Pod(*only),
            (None, _) if self.by_channels == Primary::Unclear => Primary::Unclear,
            (None, Some(_)) if ends_elsewhere && self.writable.is_empty() => {
                self.by_channels.clone()
            }
            (None, Some(_)) => Primary::Several(candidates),
            (None, None) => self.by_channels.clone(),
        }
    }

    /// Every server for which there is evidence.
    #[must_use]
    pub fn candidates(&self) -> BTreeSet<Ordinal> {
        let sets = [&self.sources, &self.writable, &self.selected];
        let named = sets.into_iter().flatten().copied();
        named.chain(self.recorded).collect()
    }

    /// The server that is meant to be the primary: by the journal, else by the Services, else by
    /// the replicas that are connected to a writable server.
    #[must_use]
    pub fn favourite(&self) -> Option<Ordinal> {
        let only = |pods: &BTreeSet<Ordinal>| pods.first().copied().filter(|_| pods.len() == 1);
        self.recorded
            .or_else(|| only(&self.selected))
            .or_else(|| only(&(&self.followed & &self.writable)))
    }

    /// Whether the evidence for other servers is what a failover to `pod` leaves behind.
    fn prevails(&self, pod: Ordinal) -> bool {
        let is_unanimous = self.recorded == Some(pod) && self.selected == BTreeSet::from([pod]);
        if !self.writable.contains(&pod) {
            let is_only_source = self.by_channels == Primary::Pod(pod);
            return self.writable.is_empty() && (is_unanimous || is_only_source);
        }

        let has_writable_rival = |pods: &BTreeSet<Ordinal>| {
            let mut writable = pods.intersection(&self.writable);
            writable.any(|other| *other != pod)
        };
        let clients_go_elsewhere = self.selected.iter().any(|other| *other != pod);
        is_unanimous
            || !(has_writable_rival(&self.selected)
                || has_writable_rival(&self.followed)
                || (clients_go_elsewhere && !self.followed.contains(&pod)))
    }

    /// Ignores a Service or a record that was not updated when the primary was changed by hand.
    fn drop_outdated(&mut self) {
        let named = self.selected.iter().copied().chain(self.recorded);
        let outdated: Vec<Ordinal> = named.filter(|pod| self.is_outdated(*pod)).collect();

        self.selected.retain(|pod| !outdated.contains(pod));
        self.recorded.take_if(|pod| outdated.contains(pod));
    }

    fn is_outdated(&self, pod: Ordinal) -> bool {
        let is_recorded = self.recorded == Some(pod);
        if self.writable.contains(&pod)
            || self.sources.contains(&pod)
            || (is_recorded && self.selected.contains(&pod))
        {
            return false;
        }

        let own = self.servers.get(&pod);
        let has_more = |one: &Server, other: &Server| !one.errant_against(other).is_empty();
        let is_behind = own.is_some_and(|own| {
            let mut others = self.servers.values();
            others.any(|other| has_more(other, own) && !has_more(own, other))
        });
        let is_replaced = self
            .writable
            .intersection(&self.followed)
            .filter(|working| !is_recorded || self.selected.contains(working))
            .any(|working| own.is_none_or(|own| !has_more(own, self.servers[working])));
        is_behind || is_replaced
    }
}

/// Whether the record in the journal can change the result, so that it has to be read.
#[must_use]
pub fn needs_recorded_primary(seen: &Snapshot) -> bool {
    let servers = answers(seen);
    let replicas = servers
        .values()
        .filter(|server| !server.channels.is_empty())
        .count();
    let is_galera = servers.values().any(|server| server.galera.is_some());

    !servers.is_empty() && !is_galera && seen.members.len() - replicas > 1
}

fn pods_among(ends: &BTreeSet<Source>) -> BTreeSet<Ordinal> {
    let pod = |end: &Source| match end {
        Source::Pod(ordinal) => Some(*ordinal),
        Source::Outside { .. } | Source::Unclear => None,
    };
    ends.iter().filter_map(pod).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::testing::{
        healthy_replication, replica_left_behind, select_for_writers, server_of, silence,
        snapshot_of_replicas,
    };

    #[derive(Clone, Copy, Debug)]
    enum State {
        Down,
        ReadOnly,
        Writable,
    }
    use State::{Down, ReadOnly, Writable};

    fn set_state(seen: &mut Snapshot, ordinal: u32, state: State) {
        match state {
            Down => silence(seen, ordinal),
            ReadOnly => server_of(seen, ordinal).read_only = true,
            Writable => server_of(seen, ordinal).read_only = false,
        }
    }

    fn primary_of(seen: &Snapshot) -> Option<u32> {
        match PrimaryEvidence::of(seen).primary() {
            Primary::Pod(ordinal) => Some(ordinal.0),
            Primary::Several(_) => None,
            other => panic!("{other:?}"),
        }
    }

    /// db-1 was promoted in place of db-0, and db-2 still names db-0 as its source.
    #[test]
    fn the_primary_after_a_failover_that_left_a_replica_behind() {
        for (old, new, is_connected, service, journal, expected) in [
            (Down, Writable, false, Some(1), Some(1), Some(1)),
            (ReadOnly, Writable, true, Some(1), Some(1), Some(1)),
            (Writable, Writable, false, Some(1), Some(1), Some(1)),
            (Writable, Writable, true, Some(1), Some(1), Some(1)),
            // Without a record, or without a Service.
            (Down, Writable, false, Some(1), None, Some(1)),
            (ReadOnly, Writable, true, Some(1), None, Some(1)),
            (Writable, Writable, false, Some(1), None, Some(1)),
            (Writable, Writable, true, Some(1), None, None),
            (Writable, Writable, false, None, Some(1), Some(1)),
            (Writable, Writable, true, None, Some(1), None),
            (Down, Writable, false, None, None, None),
            // The Service was pointed back.
            (Writable, Writable, false, Some(0), Some(1), None),
            (Writable, Writable, true, Some(0), Some(1), None),
            (ReadOnly, Writable, true, Some(0), Some(1), None),
            (Writable, ReadOnly, true, Some(0), Some(1), None),
            // The promoted server has restarted, or has failed in turn.
            (ReadOnly, ReadOnly, true, Some(1), Some(1), Some(1)),
            (ReadOnly, Down, true, Some(1), Some(1), Some(1)),
            (Down, ReadOnly, false, None, Some(1), None),
            (Writable, ReadOnly, true, Some(1), Some(1), None),
            (Writable, Down, true, Some(1), Some(1), None),
        ] {
            let mut seen = replica_left_behind();
            if is_connected {
                server_of(&mut seen, 2).channels[0].io = IoThread::Yes;
            }
            set_state(&mut seen, 0, old);
            set_state(&mut seen, 1, new);
            select_for_writers(&mut seen, service);
            seen.objects.recorded_primary = journal.map(Ordinal);

            let case = (old, new, is_connected, service, journal);
            assert_eq!(primary_of(&seen), expected, "{case:?}");
        }
    }

    #[test]
    fn a_record_or_service_that_a_change_by_hand_has_outdated_is_ignored() {
        for (service, journal) in [(0, Some(Ordinal(2))), (2, None)] {
            let mut seen = healthy_replication();
            select_for_writers(&mut seen, Some(service));
            seen.objects.recorded_primary = journal;
            assert_eq!(primary_of(&seen), Some(0), "db-2 is a replica");

            server_of(&mut seen, 2).channels.clear();
            assert_eq!(primary_of(&seen), Some(0), "db-2 has nothing of its own");

            silence(&mut seen, 2);
            assert_eq!(primary_of(&seen), Some(0), "db-2 is down");
        }
    }

    #[test]
    fn a_server_is_not_the_primary_only_because_it_is_writable() {
        for mut seen in [healthy_replication(), snapshot_of_replicas()] {
            server_of(&mut seen, 0).read_only = true;
            server_of(&mut seen, 1).channels.clear();
            server_of(&mut seen, 1).read_only = false;
            assert_eq!(primary_of(&seen), None);
        }
    }

    #[test]
    fn the_journal_is_read_only_if_two_servers_may_be_the_primary() {
        let mut seen = healthy_replication();
        silence(&mut seen, 0);
        assert!(!needs_recorded_primary(&seen));
        assert!(needs_recorded_primary(&replica_left_behind()));
    }
}
