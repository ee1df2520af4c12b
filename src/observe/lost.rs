//! The nodes with volumes that no pod mounts now: whether they still exist, and whether the volumes are on their disks.

use std::collections::BTreeSet;

use crate::api::Api;
use crate::api::disruption::get_local_volumes;
use crate::model::fact::Fact;
use crate::model::snapshot::Snapshot;

use super::depth::Depth;
use super::extras;
use super::members::nodes_of;

/// Adds them to the known nodes. If there are none, no request is sent.
pub async fn nodes_of_claims(api: &Api, seen: &mut Snapshot, depth: Depth) {
    missing_nodes(api, seen, depth).await;
    locality(api, seen).await;
}

/// The same, only if a pod cannot be scheduled: its volume may be on a node that is gone.
pub async fn nodes_of_waiting_pods(api: &Api, seen: &mut Snapshot, depth: Depth) {
    let mut pods = seen
        .members
        .values()
        .filter_map(|member| member.pod.as_ref());
    if pods.any(|pod| pod.unscheduled.is_some()) {
        nodes_of_claims(api, seen, depth).await;
    }
}

/// Adds to each PVC of a node that is down whether its volume is on the disk of that node.
async fn locality(api: &Api, seen: &mut Snapshot) {
    let affected = seen
        .objects
        .claims
        .known()
        .into_iter()
        .flatten()
        .filter(|claim| seen.is_node_down(claim));
    let volumes: BTreeSet<String> = affected.filter_map(|claim| claim.volume.clone()).collect();
    let local = get_local_volumes(api, volumes.iter().map(String::as_str)).await;
    let (Fact::Known(local), Fact::Known(claims)) = (local, &mut seen.objects.claims) else {
        return;
    };
    for claim in claims {
        let volume = claim
            .volume
            .as_ref()
            .filter(|volume| volumes.contains(*volume));
        claim.is_local = volume.map(|volume| local.iter().any(|known| known.name == *volume));
    }
}

async fn missing_nodes(api: &Api, seen: &mut Snapshot, depth: Depth) {
    let of_pods: BTreeSet<String> = nodes_of(seen).into_iter().collect();
    let claims = seen.objects.claims.known().into_iter().flatten();
    let names: BTreeSet<String> = claims
        .filter_map(|claim| claim.node.clone())
        .filter(|node| !of_pods.contains(node))
        .collect();
    if names.is_empty() {
        return;
    }
    match extras::nodes(api, names.into_iter().collect(), depth.pod_timeout).await {
        Fact::Known(found) => {
            if let Fact::Known(nodes) = &mut seen.objects.nodes {
                nodes.extend(found);
            }
        }
        // A node that is missing in the list would count as gone.
        Fact::Unknown(why) => seen.objects.nodes = Fact::Unknown(why),
    }
}
