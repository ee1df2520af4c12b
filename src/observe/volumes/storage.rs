//! The PVCs of a cluster in detail, for the operations that change them.

use std::collections::BTreeSet;

use api::Api;
use api::lookup::volumes::{
    get_reclaim_policies, get_storage_class, list_pods_by_mounted_pvc, list_pvc_details,
};
use model::cluster::snapshot::Snapshot;
use model::volumes::claims::PvcDetails;

use crate::options::{ObserveOptions, unknown_on_timeout};

/// Adds to the snapshot what is needed to delete unused PVCs: the PVCs, the pods that mount them,
/// and the reclaim policies of the PVCs whose ordinal the StatefulSet no longer has.
pub async fn add_storage_for_deletion(
    api: &Api,
    snapshot: &mut Snapshot,
    observe_options: ObserveOptions,
) {
    let namespace = &snapshot.target.namespace;
    (snapshot.storage.pvcs, snapshot.storage.pods_by_pvc) = tokio::join!(
        list_pvc_details(api, namespace),
        list_pods_by_mounted_pvc(api, namespace)
    );
    let bound = stateful_set_pvcs(snapshot, false)
        .filter_map(|claim| claim.volume_name.as_deref())
        .collect();
    snapshot.storage.reclaim_policies = unknown_on_timeout(
        observe_options.pod_timeout,
        get_reclaim_policies(api, bound),
    )
    .await;
}

/// Adds the PVCs, and the StorageClasses of those in use.
pub async fn add_storage_for_expansion(api: &Api, snapshot: &mut Snapshot) {
    snapshot.storage.pvcs = list_pvc_details(api, &snapshot.target.namespace).await;
    let classes: BTreeSet<String> = stateful_set_pvcs(snapshot, true)
        .filter_map(|claim| claim.storage_class.clone())
        .collect();
    for name in classes {
        let class = get_storage_class(api, &name).await;
        snapshot.storage.storage_classes.insert(name, class);
    }
}

fn stateful_set_pvcs(snapshot: &Snapshot, in_range: bool) -> impl Iterator<Item = &PvcDetails> {
    let set = snapshot.target_workload();
    let claims = snapshot.storage.pvcs.known_items();
    claims.filter(move |claim| {
        let mut shared = set.pod_layout.shared_pvcs_by_volume.values();
        (in_range && shared.any(|name| *name == claim.name))
            || set
                .ordinal_of_claim(&claim.name)
                .is_some_and(|ordinal| set.includes_ordinal(ordinal) == in_range)
    })
}
