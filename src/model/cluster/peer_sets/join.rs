//! Makes one snapshot of the StatefulSets of a cluster.

use std::collections::BTreeMap;

use crate::model::cluster::snapshot::Snapshot;
use crate::model::fact::Fact;
use crate::model::names::Ordinal;

impl Snapshot {
    /// Adds the members and objects of `peers`, which are snapshots of single StatefulSets.
    #[must_use]
    pub fn join_peers(mut self, mut peers: Vec<Self>) -> Self {
        peers.sort_by(|a, b| a.target.cmp(&b.target));
        for peer in peers {
            self.join_peer(peer);
        }
        self
    }

    fn join_peer(&mut self, peer: Self) {
        let own_name = self.target.name.clone();
        let retarget = |ordinal: Ordinal| ordinal.retarget(&peer.target.name, &own_name);
        self.members.extend(retarget_keys(peer.members, retarget));
        self.last_start_outcomes
            .extend(retarget_keys(peer.last_start_outcomes, retarget));
        self.testimonies.extend(peer.testimonies);
        self.failing_containers.extend(peer.failing_containers);

        let (own, mut theirs) = (&mut self.objects, peer.objects);
        add_missing(&mut own.claims, theirs.claims, |a, b| a.name == b.name);
        add_missing(&mut own.services, theirs.services, |a, b| a.name == b.name);
        add_missing(&mut own.nodes, theirs.nodes, |a, b| a.name == b.name);
        add_missing(&mut own.events, theirs.events, PartialEq::eq);
        add_missing(&mut own.endpoint_slices, theirs.endpoint_slices, |a, b| {
            a.service == b.service && a.is_ready_by_pod.keys().eq(b.is_ready_by_pod.keys())
        });
        if let Fact::Known(events) = &mut own.events {
            events.sort_by_key(|event| event.last_seen_at);
        }

        let is_newer_promotion = own.last_promoted_member.is_none()
            || theirs.recorded_peers.promoted_at > own.recorded_peers.promoted_at;
        if let Some(promoted) = theirs.last_promoted_member.filter(|_| is_newer_promotion) {
            own.last_promoted_member = Some(retarget(promoted));
            own.recorded_peers.promoted_at = theirs.recorded_peers.promoted_at;
        }
        if let (Fact::Known(own), Fact::Known(theirs)) =
            (&mut own.journal_summary, theirs.journal_summary)
        {
            *own = std::mem::take(own).join_peer(theirs);
        }

        own.removed_replicas.extend(theirs.removed_replicas);
        theirs.stateful_set.is_peer = true;
        own.peer_sets.push(theirs.stateful_set);
    }

    /// The same cluster with its StatefulSet `name` as the target. Any other name changes nothing.
    #[must_use]
    pub fn with_target(mut self, name: &str) -> Self {
        let objects = &mut self.objects;
        let Some(peer) = objects.peer_sets.iter_mut().find(|set| set.name == name) else {
            return self;
        };

        std::mem::swap(peer, &mut objects.stateful_set);
        (peer.is_peer, objects.stateful_set.is_peer) = (true, false);
        objects.peer_sets.sort_by(|a, b| a.name.cmp(&b.name));

        let old_name = std::mem::replace(&mut self.target.name, name.to_owned());
        let retarget = |ordinal: Ordinal| ordinal.retarget(&old_name, name);
        objects.last_promoted_member = objects.last_promoted_member.map(retarget);
        self.members = retarget_keys(self.members, retarget);
        self.last_start_outcomes = retarget_keys(self.last_start_outcomes, retarget);
        self
    }

    /// The same cluster once for each of its peer StatefulSets, with that peer as the target.
    pub fn with_each_peer_as_target(&self) -> impl Iterator<Item = Self> {
        let peers = self.objects.peer_sets.iter();
        peers.map(|peer| self.clone().with_target(&peer.name))
    }
}

fn retarget_keys<T>(
    by_ordinal: BTreeMap<Ordinal, T>,
    retarget: impl Fn(Ordinal) -> Ordinal,
) -> BTreeMap<Ordinal, T> {
    let entries = by_ordinal.into_iter();
    entries.map(|(key, value)| (retarget(key), value)).collect()
}

/// Adds the objects of `theirs` that `own` lacks. If either list is unknown, so is the result.
fn add_missing<T>(own: &mut Fact<Vec<T>>, theirs: Fact<Vec<T>>, is_same: impl Fn(&T, &T) -> bool) {
    match (&mut *own, theirs) {
        (Fact::Known(own), Fact::Known(mut theirs)) => {
            theirs.retain(|object| !own.iter().any(|known| is_same(known, object)));
            own.extend(theirs);
        }
        (Fact::Known(_), unknown) => *own = unknown,
        (Fact::Unknown(_), _) => {}
    }
}
