//! The commands of this plugin that solve a finding. They are printed before all others that a finding suggests.

use crate::decide::finding::{Finding, NextCommand};
use crate::decide::rules::{galera as cluster, kubernetes, managers, replication, storage};
use crate::decide::volumes::data_template;
use crate::model::quantity::Quantity;
use crate::model::topology::{Primary, Topology};

use super::galera;
use super::replication::gtids::lost;
use crate::decide::verdict::scene::Scene;

/// There is no primary component, and one has to be bootstrapped.
const BOOTSTRAP: &[&str] = &[
    cluster::NO_PRIMARY.code,
    cluster::ALL_DOWN.code,
    cluster::LIMBO.code,
    cluster::NEEDS_RECOVERY.code,
];

/// The member needs an SST from the others. If none of them is Primary, there is no donor.
const COPY: &[&str] = &[
    cluster::STATE_DIFFERS.code,
    cluster::ZOMBIE.code,
    cluster::INCONSISTENT.code,
    cluster::GVWSTATE_BROKEN.code,
    cluster::HISTORIES_ON_DISK.code,
];

/// The replica needs a copy of another server.
const RENEW: &[&str] = &[
    replication::PURGED.code,
    replication::DIVERGED.code,
    replication::OUT_OF_ORDER.code,
    replication::DUPLICATE_KEY.code,
    replication::ROW_MISSING.code,
    replication::ERRANT.code,
];

/// The replica has to replicate from the primary.
const ATTACH: &[&str] = &[
    replication::WRONG_SOURCE.code,
    replication::NOT_REPLICATING.code,
];

const GIB: u128 = 1 << 30;

/// Puts them first.
pub(super) fn name(scene: &Scene, finding: &mut Finding) {
    let cures = commands(scene, finding);
    let found = std::mem::take(&mut finding.next);
    finding.next = cures
        .iter()
        .map(|line| NextCommand::Plugin(line.split(' ').map(str::to_owned).collect()))
        .collect();
    finding.next.extend(found);
}

fn commands(scene: &Scene, finding: &Finding) -> Vec<String> {
    let (name, code) = (&scene.seen.target.name, finding.rule.code);
    if BOOTSTRAP.contains(&code) || (COPY.contains(&code) && !galera::has_primary(scene)) {
        vec![format!("galera recover {name}")]
    } else if COPY.contains(&code) {
        finding
            .pods
            .iter()
            .map(|pod| format!("rebuild {pod}"))
            .collect()
    } else if RENEW.contains(&code) || ATTACH.contains(&code) {
        replicas(scene, finding)
    } else if code == cluster::SAFE_TWICE.code {
        vec![format!("galera grastate {name}")]
    } else if code == managers::SUSPENDED.code {
        vec![format!("unsuspend {name}")]
    } else if code == managers::OLD_CLAIMS.code {
        vec![format!("pvc list {name}"), format!("pvc prune {name}")]
    } else if code == kubernetes::SCALED_TO_ZERO.code && finding.next.is_empty() {
        vec![format!("start {name}")]
    } else if [storage::VOLUME_FILLING.code, storage::VOLUME_FULL.code].contains(&code) {
        larger(scene, finding)
            .map(|size| format!("pvc expand {name} --size {size}"))
            .into_iter()
            .collect()
    } else {
        Vec::new()
    }
}

/// Without a primary in this StatefulSet, there is no server to copy or to follow.
fn replicas(scene: &Scene, finding: &Finding) -> Vec<String> {
    let Topology::Replication {
        primary: Primary::Pod(primary),
    } = scene.topology
    else {
        return Vec::new();
    };
    let (name, primary) = (&scene.seen.target.name, scene.pod_name(primary));
    // The replicas have the only good copies.
    if let Topology::Replication {
        primary: Primary::Pod(primary),
    } = scene.topology
        && !lost(scene.seen, primary).is_empty()
    {
        return Vec::new();
    }
    if ATTACH.contains(&finding.rule.code) && scene.seen.objects.manager.operator().is_none() {
        return vec![format!("switchover {name} --to {primary}")];
    }
    finding
        .pods
        .iter()
        .filter(|pod| **pod != primary)
        .map(|pod| format!("rebuild {pod}"))
        .collect()
}

/// One and a half times the size of the largest data volume of these pods, in whole GiB. `None`: no claim template provides it.
fn larger(scene: &Scene, finding: &Finding) -> Option<String> {
    let template = data_template(scene.seen)?;
    let claims = scene.seen.objects.claims.known().ok()?;
    let own = |name: &str| {
        finding
            .pods
            .iter()
            .any(|pod| name == format!("{template}-{pod}"))
    };
    let sizes = claims
        .iter()
        .filter(|claim| own(&claim.name))
        .filter_map(|claim| claim.capacity.as_ref()?.parse().ok());
    let largest = sizes.map(|size: Quantity| size.bytes).max()?;
    Some(format!("{}Gi", (largest + largest / 2).div_ceil(GIB)))
}
