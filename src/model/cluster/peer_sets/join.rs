//! Makes one snapshot of the StatefulSets of a cluster.

use crate::cluster::snapshot::Snapshot;
use crate::fact::Fact;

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
        self.members.extend(peer.members);
        self.certificate_errors.extend(peer.certificate_errors);
        self.pending_starts.extend(peer.pending_starts);
        self.last_start_outcomes.extend(peer.last_start_outcomes);
        self.testimonies.extend(peer.testimonies);
        self.failing_containers.extend(peer.failing_containers);

        let (own, theirs) = (&mut self.objects, peer.objects);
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
            own.last_promoted_member = Some(promoted);
            own.recorded_peers.promoted_at = theirs.recorded_peers.promoted_at;
        }
        if let (Fact::Known(own), Fact::Known(theirs)) =
            (&mut own.journal_summary, theirs.journal_summary)
        {
            *own = std::mem::take(own).join_peer(theirs);
        }

        own.removed_replicas.extend(theirs.removed_replicas);
        own.workloads.add_peers(theirs.workloads);
    }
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
