//! Clusters that consist of several StatefulSets: a primary and its replicas as Bitnami's chart has
//! them, or a Galera cluster with a StatefulSet for each zone.
//!
//! Each StatefulSet is observed by itself. This module decides which of them belong together, and
//! `join` makes one snapshot of them.

mod join;

use std::collections::{BTreeMap, BTreeSet};

use super::galera::{GaleraComponents, UnconfirmedMemberKind};
use super::replication_source::{
    ReplicationSource, external_replica_count, resolve_channel_source, service_for_host,
};
use super::server::Server;
use super::snapshot::Snapshot;
use super::topology::Topology;
use crate::kubernetes::set_role::{REPLICA_WORDS, declares_source, is_meant_for_replicas};
use crate::kubernetes::{POD_NAME_LABEL, Workload};
use crate::names::Ordinal;

/// The label in which Helm charts store the name of the release.
const RELEASE_LABEL: &str = "app.kubernetes.io/instance";
const PRIMARY_WORDS: [&str; 6] = ["primary", "master", "source", "leader", "writer", "write"];

/// How two StatefulSets are related, as far as their specs show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpecRelation {
    /// One is configured to replicate from the other, or they are the primary and the replicas of
    /// one Helm release.
    Declared,
    /// Their names differ only by a role, as in `db-master` and `db-slave`.
    NamedByRole,
    /// They have the same governing Service.
    SharedService,
}

impl SpecRelation {
    #[must_use]
    pub fn between(one: &Workload, other: &Workload) -> Option<Self> {
        let is_named_by_role = are_named_by_role(one, other) || are_named_by_role(other, one);
        let releases = [one, other].map(|set| set.pod_layout.pod_labels.get(RELEASE_LABEL));

        if !could_be_peers(one, other) {
            None
        } else if declares_source(one, other)
            || declares_source(other, one)
            || (is_named_by_role && releases[0].is_some() && releases[0] == releases[1])
        {
            Some(Self::Declared)
        } else if is_named_by_role && releases[0] == releases[1] {
            Some(Self::NamedByRole)
        } else {
            (!one.service_name.is_empty() && one.service_name == other.service_name)
                .then_some(Self::SharedService)
        }
    }
}

/// Whether a StatefulSet can have peers. One that an operator controls is a cluster of its own.
#[must_use]
pub const fn may_have_peers(set: &Workload) -> bool {
    set.is_stateful_set() && set.owner.is_none()
}

#[must_use]
pub fn could_be_peers(one: &Workload, other: &Workload) -> bool {
    may_have_peers(one)
        && may_have_peers(other)
        && one.namespace == other.namespace
        && one.name != other.name
}

/// Whether `replicas` is named like `primary`, except for a word such as `secondary`.
fn are_named_by_role(primary: &Workload, replicas: &Workload) -> bool {
    let without = |name: &str, role_words: &[&str]| {
        let words = name.split('-').filter(|word| !role_words.contains(word));
        words.collect::<Vec<_>>().join("-")
    };

    let stem = without(&replicas.name, &REPLICA_WORDS);
    stem != replicas.name && stem == without(&primary.name, &PRIMARY_WORDS)
}

/// Whether the servers of a snapshot replicate with a server that is not among its members.
#[must_use]
pub fn has_unidentified_partners(snapshot: &Snapshot) -> bool {
    let has_outside_partner = |(ordinal, server): (Ordinal, &Server)| {
        external_replica_count(snapshot, ordinal) > 0
            || server.channels.iter().any(|channel| {
                let source = resolve_channel_source(snapshot, ordinal, channel);
                !matches!(source, ReplicationSource::Pod(_))
            })
    };

    if Topology::from_snapshot(snapshot) == Topology::Galera {
        let components = GaleraComponents::from_snapshot(snapshot).components;
        let mut others = components.iter().flat_map(|it| &it.unconfirmed_members);
        others.any(|other| other.kind == UnconfirmedMemberKind::External)
    } else {
        snapshot.servers_by_member().any(has_outside_partner)
    }
}

/// Whether the snapshots of two single StatefulSets show one cluster.
///
/// Only the servers' own reports, a spec that names the source, or a journal prove that. A similar
/// name or a shared Service counts only while the servers do not contradict it. An asynchronous
/// replica of a Galera cluster is not a member of it.
#[must_use]
pub(crate) fn are_one_cluster(one: &Snapshot, other: &Snapshot) -> bool {
    let sets = (one.target_workload(), other.target_workload());
    if !could_be_peers(sets.0, sets.1) {
        return false;
    }

    let relation = SpecRelation::between(sets.0, sets.1);
    let either = |test: fn(&Snapshot, &Snapshot) -> bool| test(one, other) || test(other, one);
    let is_recorded = either(|a, b| a.objects.recorded_peers.names.contains(&b.target.name));

    if either(|a, _| Topology::from_snapshot(a) == Topology::Galera) {
        let (own_uuids, other_uuids) = (state_uuids(one), state_uuids(other));
        let have_other_histories =
            !own_uuids.is_empty() && !other_uuids.is_empty() && own_uuids.is_disjoint(&other_uuids);
        let has_plain_server =
            either(|a, _| a.servers_by_member().any(|(_, it)| it.galera.is_none()));
        let is_presumed = relation == Some(SpecRelation::SharedService) || is_recorded;
        return either(lists_member_in_view)
            || (is_presumed && !have_other_histories && !has_plain_server);
    }

    is_recorded
        || either(replicates_from)
        || relation == Some(SpecRelation::Declared)
        || (relation == Some(SpecRelation::NamedByRole)
            && either(|a, _| a.servers_by_member().next().is_none()))
}

fn state_uuids(snapshot: &Snapshot) -> BTreeSet<uuid::Uuid> {
    snapshot
        .servers_by_member()
        .filter_map(|(_, server)| Some(server.galera.as_ref()?.status.local_state_uuid))
        .filter(|uuid| !uuid.is_nil())
        .collect()
}

/// Whether a Galera view in `viewer` lists a member of `other`.
fn lists_member_in_view(viewer: &Snapshot, other: &Snapshot) -> bool {
    let other_ids: BTreeSet<uuid::Uuid> = other
        .servers_by_member()
        .filter_map(|(_, server)| server.galera.as_ref()?.status.gcomm_uuid)
        .collect();

    let components = GaleraComponents::from_snapshot(viewer).components;
    let mut listed = components.iter().flat_map(|it| &it.unconfirmed_members);
    listed.any(|member| {
        member.kind == UnconfirmedMemberKind::External
            && (other_ids.contains(&member.uuid) || other.ordinal_for_host(&member.name).is_some())
    })
}

/// Whether a server of `replicas` has a source that is not its own pod, and whose host name leads
/// to `source`. Server ids prove nothing here, because unrelated clusters often have the same.
fn replicates_from(replicas: &Snapshot, source: &Snapshot) -> bool {
    let leads_to = |snapshot: &Snapshot, host: &str| {
        let set = snapshot.target_workload();
        let selects_pods = |selector: &BTreeMap<String, String>| match selector.get(POD_NAME_LABEL)
        {
            Some(pod) => set.ordinal_of_pod(pod).is_some(),
            None => {
                let labels = &set.pod_layout.pod_labels;
                !selector.is_empty() && selector.iter().all(|(key, it)| labels.get(key) == Some(it))
            }
        };
        snapshot.ordinal_for_host(host).is_some()
            || service_for_host(snapshot, host).is_some_and(|it| selects_pods(&it.selector))
    };

    let mut channels = replicas
        .servers_by_member()
        .flat_map(|(_, server)| &server.channels);
    channels.any(|channel| {
        leads_to(source, &channel.source_host) && !leads_to(replicas, &channel.source_host)
    })
}

/// Removes from `candidates` the StatefulSets that are one cluster with `target`, directly or
/// through each other, and returns the snapshot of that cluster.
#[must_use]
pub fn take_cluster(target: Snapshot, candidates: &mut Vec<Snapshot>) -> Snapshot {
    let peers = take_peers(&target, candidates);
    target.join_peers(peers)
}

fn take_peers(target: &Snapshot, candidates: &mut Vec<Snapshot>) -> Vec<Snapshot> {
    let mut peers: Vec<Snapshot> = Vec::new();
    while let Some(index) = candidates.iter().position(|candidate| {
        std::iter::once(target)
            .chain(&peers)
            .any(|known| are_one_cluster(known, candidate))
    }) {
        peers.push(candidates.remove(index));
    }
    peers
}

/// Joins the snapshots of single StatefulSets into those of clusters, sorted by name.
#[must_use]
pub fn group_into_clusters(mut snapshots: Vec<Snapshot>) -> Vec<Snapshot> {
    snapshots.sort_by_cached_key(|it| naming_rank(it.target_workload()));

    let mut clusters = Vec::new();
    while !snapshots.is_empty() {
        let first = snapshots.remove(0);
        clusters.push(take_cluster(first, &mut snapshots));
    }

    clusters.sort_by(|a, b| a.target.cmp(&b.target));
    clusters
}

/// Reduces StatefulSets to one for each cluster, as far as their specs prove that they belong
/// together.
#[must_use]
pub fn without_declared_peers(sets: &[Workload]) -> Vec<&Workload> {
    let is_named_after = |set: &Workload, other: &Workload| {
        SpecRelation::between(set, other) == Some(SpecRelation::Declared)
            && naming_rank(other) < naming_rank(set)
    };
    sets.iter()
        .filter(|set| !sets.iter().any(|other| is_named_after(set, other)))
        .collect()
}

/// A cluster is named after its StatefulSet with the lowest rank.
fn naming_rank(set: &Workload) -> (bool, String) {
    (is_meant_for_replicas(set), set.name.clone())
}

/// Whether the snapshot of a single StatefulSet has to be compared with the others of `sets`, which
/// may be its peers.
#[must_use]
pub fn may_be_incomplete(snapshot: &Snapshot, sets: &[Workload]) -> bool {
    let own = snapshot.target_workload();
    let mut neighbours = sets
        .iter()
        .filter(|set| could_be_peers(own, set))
        .peekable();

    neighbours.peek().is_some()
        && (!snapshot.objects.recorded_peers.names.is_empty()
            || neighbours.any(|set| SpecRelation::between(own, set).is_some())
            || has_unidentified_partners(snapshot))
}

#[cfg(test)]
mod tests;
