//! The members of a Galera cluster that are not pods of its StatefulSet.

use std::collections::BTreeSet;

use futures::future::join_all;

use api::Api;
use api::lookup::neighbours::list_namespace_objects;
use api::objects::NamespaceScope;
use diagnose::manifests::helper::bootstrap_pod::bootstrap_pod_name;
use model::cluster::outside::{MembersOutsideStatefulSet, NamespaceObjects, OtherStatefulSet};
use model::cluster::snapshot::Snapshot;
use model::cluster::topology::Topology;
use model::failure::Failure;
use model::names::{Ordinal, Target};

use crate::objects::journals::ListedJournals;
use crate::{ObserveOptions, add_bootstrap_node, observe_datadirs};

/// Finds the members of a Galera cluster that do not belong to the StatefulSet `home`. Members in
/// other StatefulSets are also queried. Fails if `home` cannot be read.
pub async fn observe_members_outside_stateful_set(
    api: &Api,
    home: &Target,
    observe_options: ObserveOptions,
) -> Result<MembersOutsideStatefulSet, Failure> {
    let neighbours = Box::pin(list_namespace_objects(api, home)).await?;
    let links = neighbours.find_cluster_peers(home);

    let targets: Vec<&Target> = links
        .hosts_by_stateful_set
        .keys()
        .chain(&links.presumed_stateful_sets)
        .collect();
    let checks = targets.iter().map(|target| {
        Box::pin(observe_other_stateful_set(
            api,
            target,
            &neighbours,
            observe_options,
        ))
    });
    let snapshots = join_all(checks).await;

    let mut outside = MembersOutsideStatefulSet {
        other_stateful_sets: Vec::new(),
        unknown_hosts: links.unknown_hosts.clone(),
        addressed_members: links.addressed_members.clone(),
        arbitrator_count: links.arbitrator_count,
        addressed_arbitrator_pods: links.addressed_arbitrator_pods.clone(),
        arbitrator_paths: links.arbitrator_paths.clone(),
        missing_permissions: neighbours.missing_permissions.clone(),
    };
    for (target, snapshot) in targets.into_iter().zip(snapshots) {
        match snapshot {
            Ok(snapshot) if may_run_galera(&snapshot) => {
                outside.other_stateful_sets.push(OtherStatefulSet {
                    snapshot,
                    is_membership_presumed: links.presumed_stateful_sets.contains(target),
                    is_in_cluster_address: links
                        .hosts_by_stateful_set
                        .get(target)
                        .is_some_and(|hosts| !hosts.is_empty()),
                });
            }
            Ok(_) => {}
            Err(_) => {
                let hosts = links
                    .hosts_by_stateful_set
                    .get(target)
                    .filter(|hosts| !hosts.is_empty());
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

/// Takes a snapshot of another StatefulSet of the same Galera cluster. It includes that
/// StatefulSet's journal, and its bootstrap pod if a recovery is running.
async fn observe_other_stateful_set(
    api: &Api,
    target: &Target,
    neighbours: &NamespaceObjects,
    observe_options: ObserveOptions,
) -> Result<Snapshot, Failure> {
    let (snapshot, journals) = tokio::join!(
        observe_datadirs(api, target, observe_options),
        ListedJournals::list(
            api,
            NamespaceScope::Namespace(&target.namespace),
            observe_options.pod_timeout
        ),
    );
    let mut snapshot = snapshot?;
    journals.add_to_snapshot(&mut snapshot);

    let ordinals: Vec<Ordinal> = snapshot.members.keys().copied().collect();
    for ordinal in ordinals {
        let name = bootstrap_pod_name(ordinal);
        let is_listed = neighbours.pods.iter().any(|pod| pod.name == name);
        if is_listed || target.namespace != api.namespace() {
            add_bootstrap_node(api, &mut snapshot, ordinal, &name, observe_options).await?;
        }
    }
    Ok(snapshot)
}
