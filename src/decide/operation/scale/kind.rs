//! Refusals for clusters that cannot be scaled and for numbers that are not supported, with what to do instead.

use crate::decide::operation::action::Range;
use crate::decide::operation::plan::Refusal;
use crate::decide::operation::preflight::MOST_ORDINALS;
use crate::decide::rules::operations as rules;
use crate::model::snapshot::Snapshot;
use crate::model::topology::Topology;

use super::left;
use super::steps::{kept, members};

pub fn other_number(seen: &Snapshot, now: Range, expected: u32) -> Refusal {
    let name = &seen.target.name;
    let summary = format!("{name} has {} now, not {expected}", members(now.replicas));
    Refusal::new(&rules::OTHER_NUMBER, summary)
        .because([format!("spec.replicas: {}", now.replicas)])
        .plugin(&format!("status {name}"))
}

pub fn to_zero(seen: &Snapshot) -> Refusal {
    let name = &seen.target.name;
    let summary = format!(
        "{name} cannot be scaled to 0: use `stop`, which records and checks the member that stops last"
    );
    Refusal::new(&rules::TO_ZERO, summary).plugin(&format!("stop {name}"))
}

pub fn too_many(seen: &Snapshot, replicas: u32) -> Refusal {
    let summary = format!(
        "{} cannot be scaled to {}: ordinals above {} are not supported",
        seen.target.name,
        replicas,
        MOST_ORDINALS - 1
    );
    Refusal::new(&rules::NOT_SCALED, summary).because([format!(
        "spec.ordinals.start: {}",
        seen.objects.stateful_set.start
    )])
}

/// Another client has removed more replicas than this scale-in was to remove. It adds none back: their volumes may be outdated, and only a
/// scale-out gives new replicas a copy.
pub fn fewer_already(seen: &Snapshot, replicas: u32) -> Refusal {
    let name = &seen.target.name;
    let summary = format!(
        "{name} already has fewer than the {replicas} replicas that this scale-in was to leave; it does not add any"
    );
    Refusal::new(&rules::NO_SEED, summary)
        .because([format!(
            "spec.replicas: {}",
            seen.objects.stateful_set.replicas
        )])
        .plugin(&format!("operation abort {name}"))
        .plugin(&format!("scale {name} --replicas {replicas}"))
}

/// Kinds of clusters that do not become larger or smaller with the number of pods (safety D2).
pub fn not_scaled(seen: &Snapshot, topology: &Topology, replicas: u32) -> Refusal {
    let name = &seen.target.name;
    match topology {
        Topology::Single => {
            let summary = format!(
                "{name} is a single server: another pod would be another database, writable and empty"
            );
            let refusal = Refusal::new(&rules::NOT_SCALED, summary);
            let left = kept(seen);
            if left.is_empty() {
                return refusal;
            }
            // It may have had replicas. They can be added again up to the highest ordinal below which all volumes exist.
            let now = Range::of(&seen.objects.stateful_set);
            let reused = (now.replicas + 1..=replicas)
                .rev()
                .find(|replicas| left::there(seen, now, *replicas) == Ok(true));
            let refusal = refusal.because(
                left.iter()
                    .map(|pod| format!("volumes of {pod} still exist")),
            );
            match reused {
                Some(replicas) => {
                    refusal.plugin(&format!("scale {name} --replicas {replicas} --reuse-pvcs"))
                }
                None => refusal,
            }
        }
        Topology::Independent
        | Topology::Galera
        | Topology::Replication { .. }
        | Topology::Unknown { .. } => {
            let summary = format!(
                "the servers of {name} do not replicate from each other: each has its own data, and a new one would be empty"
            );
            Refusal::new(&rules::NOT_SCALED, summary).plugin(&format!("status {name}"))
        }
    }
}
