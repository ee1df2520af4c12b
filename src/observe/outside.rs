//! The members of a Galera cluster that are not pods of its StatefulSet.

use std::collections::BTreeSet;

use futures::future::join_all;

use crate::api::Api;
use crate::api::neighbours::list_neighbours;
use crate::api::objects::NamespaceScope;
use crate::decide::helper::bootstrap_pod::bootstrap_pod_name;
use crate::failure::Failure;
use crate::model::names::{Ordinal, Target};
use crate::model::outside::{NamespaceObjects, OtherStatefulSet, OutsideMembers};
use crate::model::snapshot::Snapshot;
use crate::model::topology::Topology;

use super::journals::ListedJournals;
use super::{ObserveOptions, add_bootstrap_node, observe_datadirs};

/// Finds the members of a Galera cluster that are outside the StatefulSet `home`, and checks those
/// in other StatefulSets. Fails if `home` cannot be read.
pub async fn observe_outside_members(
    api: &Api,
    home: &Target,
    depth: ObserveOptions,
) -> Result<OutsideMembers, Failure> {
    let neighbours = Box::pin(list_neighbours(api, home)).await?;
    let links = neighbours.find_cluster_links(home);

    let targets: Vec<&Target> = links.sets.keys().chain(&links.presumed_sets).collect();
    let checks = targets
        .iter()
        .map(|target| Box::pin(check_other_set(api, target, &neighbours, depth)));
    let snapshots = join_all(checks).await;

    let mut outside = OutsideMembers {
        other_sets: Vec::new(),
        unknown_hosts: links.unknown_hosts.clone(),
        arbitrator_count: links.arbitrator_count,
    };
    for (target, snapshot) in targets.into_iter().zip(snapshots) {
        match snapshot {
            Ok(snapshot) if may_run_galera(&snapshot) => {
                outside.other_sets.push(OtherStatefulSet {
                    snapshot,
                    is_presumed: links.presumed_sets.contains(target),
                    is_in_cluster_address: links
                        .sets
                        .get(target)
                        .is_some_and(|hosts| !hosts.is_empty()),
                });
            }
            Ok(_) => {}
            Err(_) => {
                let hosts = links.sets.get(target).filter(|hosts| !hosts.is_empty());
                let by_name = || BTreeSet::from([format!("statefulset/{}", target.name)]);
                outside
                    .unknown_hosts
                    .extend(hosts.cloned().unwrap_or_else(by_name));
            }
        }
    }
    Ok(outside)
}

fn may_run_galera(snapshot: &Snapshot) -> bool {
    matches!(
        Topology::from_snapshot(snapshot),
        Topology::Galera | Topology::Unknown { .. }
    )
}

/// Checks another StatefulSet, with its journal and with the bootstrap pod of a running recovery.
async fn check_other_set(
    api: &Api,
    target: &Target,
    neighbours: &NamespaceObjects,
    depth: ObserveOptions,
) -> Result<Snapshot, Failure> {
    let (snapshot, journals) = tokio::join!(
        observe_datadirs(api, target, depth),
        ListedJournals::list(
            api,
            NamespaceScope::Namespace(&target.namespace),
            depth.pod_timeout
        ),
    );
    let mut snapshot = snapshot?;
    journals.add_to_snapshot(&mut snapshot);

    let ordinals: Vec<Ordinal> = snapshot.members.keys().copied().collect();
    for ordinal in ordinals {
        let name = bootstrap_pod_name(&target.name, ordinal);
        let is_listed = neighbours.pods.iter().any(|pod| pod.name == name);
        if is_listed || target.namespace != api.namespace() {
            add_bootstrap_node(api, &mut snapshot, ordinal, &name, depth).await?;
        }
    }
    Ok(snapshot)
}
