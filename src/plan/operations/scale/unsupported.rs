//! Refusals for clusters that cannot be scaled and for numbers that are not supported, with what to
//! do instead.

use diagnose::report::command::Verb;
use diagnose::report::refusal::Refusal;
use diagnose::report::rules::operations as rules;
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::kubernetes::ordinal_range::OrdinalRange;
use model::kubernetes::set_role::is_meant_for_replicas;

use crate::engine::checks::preflight::ORDINAL_LIMIT;

use super::replica_volumes;
use super::steps::{format_member_count, pods_with_kept_volumes};

pub(crate) fn replica_count_mismatch_refusal(
    snapshot: &Snapshot,
    current: OrdinalRange,
    expected: u32,
) -> Refusal {
    let name = &snapshot.target.name;
    let summary = format!(
        "{name} has {} now, not {expected}",
        format_member_count(current.replicas)
    );
    Refusal::new(&rules::REPLICAS_MISMATCH, summary)
        .with_evidence([format!("spec.replicas: {}", current.replicas)])
        .suggest(Verb::Status, name)
}

pub(crate) fn scale_to_zero_refusal(snapshot: &Snapshot) -> Refusal {
    let name = &snapshot.target.name;
    let summary = format!(
        "{name} cannot be scaled to 0: use `stop`, which records and checks the member that stops last"
    );
    Refusal::new(&rules::TO_ZERO, summary).suggest(Verb::Stop, name)
}

/// Refuses to add a pod to a StatefulSet that is meant for the primary alone. The pod would start
/// as a second primary, behind the same Service.
pub(crate) fn second_primary_refusal(snapshot: &Snapshot, replicas: u32) -> Option<Refusal> {
    let set = snapshot.target_workload();
    let mut peers = snapshot.peer_workloads().iter();
    let replica_set = peers.find(|peer| is_meant_for_replicas(peer))?;
    if set.replicas != 1
        || replicas <= 1
        || is_meant_for_replicas(set)
        || Topology::from_snapshot(snapshot) == Topology::Galera
    {
        return None;
    }

    let summary = format!(
        "another pod of {} would be a second primary: replicas belong to {}",
        set.name, replica_set.name
    );
    let arguments = format!("{} --replicas {}", replica_set.name, replicas - 1);
    Some(Refusal::new(&rules::NOT_SCALABLE, summary).suggest(Verb::Scale, &arguments))
}

pub(crate) fn too_many_members_refusal(snapshot: &Snapshot, replicas: u32) -> Refusal {
    let summary = format!(
        "{} cannot be scaled to {}: ordinals above {} are not supported",
        snapshot.target.name,
        replicas,
        ORDINAL_LIMIT - 1
    );
    Refusal::new(&rules::NOT_SCALABLE, summary).with_evidence([format!(
        "spec.ordinals.start: {}",
        snapshot.target_workload().start_ordinal
    )])
}

/// Builds the refusal for a scale-in when another client has already scaled below its target. The
/// plugin does not add the replicas back, because their volumes may be outdated and only a
/// scale-out gives them fresh data.
pub(crate) fn already_below_target_refusal(snapshot: &Snapshot, replicas: u32) -> Refusal {
    let name = &snapshot.target.name;
    let summary = format!(
        "{name} already has fewer than the {replicas} replicas that this scale-in was to leave; it does not add any"
    );
    Refusal::new(&rules::NO_SEED, summary)
        .with_evidence([format!(
            "spec.replicas: {}",
            snapshot.target_workload().replicas
        )])
        .suggest(Verb::Abort, name)
        .suggest(Verb::Scale, &format!("{name} --replicas {replicas}"))
}

/// The refusal to scale a StatefulSet whose topology does not support it, such as independent
/// servers that do not form one cluster (safety D2).
pub(crate) fn unscalable_topology_refusal(
    snapshot: &Snapshot,
    topology: &Topology,
    replicas: u32,
) -> Refusal {
    let name = &snapshot.target.name;
    match topology {
        Topology::SingleServer => {
            let summary = format!(
                "{name} is a single server: another pod would be another database, writable and empty"
            );
            let refusal = Refusal::new(&rules::NOT_SCALABLE, summary);
            let kept_pods = pods_with_kept_volumes(snapshot);
            if kept_pods.is_empty() {
                return refusal;
            }

            // The server may have had replicas. They can be added again up to the highest ordinal
            // below which all volumes exist.
            let current = snapshot.ordinal_range();
            let reusable_replicas = (current.replicas + 1..=replicas).rev().find(|replicas| {
                replica_volumes::all_new_ordinals_have_pvcs(snapshot, current, *replicas)
                    == Ok(true)
            });
            let refusal = refusal.with_evidence(
                kept_pods
                    .iter()
                    .map(|pod| format!("volumes of {pod} still exist")),
            );
            match reusable_replicas {
                Some(replicas) => refusal.suggest(
                    Verb::Scale,
                    &format!("{name} --replicas {replicas} --reuse-pvcs"),
                ),
                None => refusal,
            }
        }
        Topology::IndependentServers
        | Topology::Galera
        | Topology::Replication { .. }
        | Topology::Unknown { .. } => {
            let summary = format!(
                "the servers of {name} do not replicate from each other: each has its own data, and a new one would be empty"
            );
            Refusal::new(&rules::NOT_SCALABLE, summary).suggest(Verb::Status, name)
        }
    }
}
