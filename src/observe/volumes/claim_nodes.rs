//! Observes the nodes of volumes that no pod mounts now: whether they still exist, and whether the
//! volumes are on their disks.

use std::collections::BTreeSet;

use api::Api;
use api::lookup::disruption::get_local_volumes;
use api::lookup::volumes::get_retained_volumes;
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;

use crate::cluster::members::member_node_names;
use crate::objects::extras;
use crate::options::ObserveOptions;

/// Adds to the snapshot the nodes that the cluster's PVCs are bound to, and whether each volume is
/// on a local disk or is retained. Only information that the snapshot lacks is requested.
pub async fn add_claim_nodes(api: &Api, snapshot: &mut Snapshot, observe_options: ObserveOptions) {
    add_nodes_without_member_pods(api, snapshot, observe_options).await;
    mark_local_claims(api, snapshot).await;
    add_retained_volumes(api, snapshot).await;
}

/// Adds the nodes of the cluster's PVCs to the snapshot, but only if a pod cannot be scheduled.
/// That pod's volume may be on a node that is gone. Also adds the reclaim policies of the volumes
/// whose PVCs are being deleted.
pub async fn add_facts_of_endangered_volumes(
    api: &Api,
    snapshot: &mut Snapshot,
    observe_options: ObserveOptions,
) {
    if snapshot
        .member_pods()
        .any(|pod| pod.unscheduled_reason.is_some())
    {
        add_claim_nodes(api, snapshot, observe_options).await;
    } else {
        add_retained_volumes(api, snapshot).await;
    }
}

async fn add_retained_volumes(api: &Api, snapshot: &mut Snapshot) {
    let claims = snapshot.known_claims();
    let volumes: BTreeSet<&str> = claims
        .filter(|claim| claim.deletion_timestamp.is_some())
        .filter_map(|claim| claim.volume_name.as_deref())
        .collect();
    let retained = get_retained_volumes(api, volumes).await;
    // Seconds after its volume was reserved for the next PVC, a PVC is `Lost` and shows no capacity.
    if let Fact::Known(claims) = &mut snapshot.objects.claims {
        for claim in claims.iter_mut().filter(|it| it.capacity.is_none()) {
            let volume = claim.volume_name.as_ref().and_then(|it| retained.get(it));
            claim.capacity = volume.and_then(|it| it.capacity.clone());
        }
    }
    snapshot.storage.retained_volumes = retained
        .into_iter()
        .map(|(name, volume)| (name, volume.reserved_for))
        .collect();
}

/// For each PVC whose node is down, records whether the volume is on that node's local disk.
async fn mark_local_claims(api: &Api, snapshot: &mut Snapshot) {
    let affected = snapshot
        .known_claims()
        .filter(|claim| snapshot.is_node_down(claim));
    let volumes: BTreeSet<String> = affected
        .filter_map(|claim| claim.volume_name.clone())
        .collect();

    let local = get_local_volumes(api, volumes.iter().map(String::as_str)).await;
    let (Fact::Known(local), Fact::Known(claims)) = (local, &mut snapshot.objects.claims) else {
        return;
    };

    for claim in claims {
        let volume = claim
            .volume_name
            .as_ref()
            .filter(|volume| volumes.contains(*volume));
        claim.is_node_local = volume.map(|volume| local.iter().any(|known| known.name == *volume));
    }
}

async fn add_nodes_without_member_pods(
    api: &Api,
    snapshot: &mut Snapshot,
    observe_options: ObserveOptions,
) {
    let pod_nodes: BTreeSet<String> = member_node_names(snapshot).into_iter().collect();
    let claims = snapshot.known_claims();
    let names: BTreeSet<String> = claims
        .filter_map(|claim| claim.selected_node.clone())
        .filter(|node| !pod_nodes.contains(node))
        .collect();
    if names.is_empty() {
        return;
    }

    match extras::read_nodes(
        api,
        names.into_iter().collect(),
        observe_options.pod_timeout,
    )
    .await
    {
        Fact::Known(found) => {
            if let Fact::Known(nodes) = &mut snapshot.objects.nodes {
                nodes.extend(found);
            }
        }
        // A node that is missing in the list would count as gone.
        Fact::Unknown(why) => snapshot.objects.nodes = Fact::Unknown(why),
    }
}
