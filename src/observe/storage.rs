//! The PVCs of a cluster in detail, for the operations that change them.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::api::Api;
use crate::api::objects::get_whole_stateful_set;
use crate::api::volumes::{get_reclaim_policies, get_storage_class, list_mounts, list_volumes};
use crate::failure::Failure;
use crate::model::snapshot::Snapshot;
use crate::model::volumes::Volume;

use super::depth::{Depth, within};

/// Adds the PVCs, the pods that mount them, and the reclaim policies of those outside the range of the StatefulSet.
pub async fn for_deletion(api: &Api, seen: &mut Snapshot, depth: Depth) {
    let namespace = &seen.target.namespace;
    (seen.storage.volumes, seen.storage.mounts) =
        tokio::join!(list_volumes(api, namespace), list_mounts(api, namespace));
    let bound = of_set(seen, false)
        .filter_map(|claim| claim.volume.as_deref())
        .collect();
    seen.storage.reclaim = within(depth.pod_timeout, get_reclaim_policies(api, bound)).await;
}

/// Adds the PVCs, the StorageClasses of those in use, and the sizes in the claim templates.
///
/// # Errors
/// The StatefulSet could not be read.
pub async fn for_expansion(api: &Api, seen: &mut Snapshot) -> Result<(), Failure> {
    seen.storage.volumes = list_volumes(api, &seen.target.namespace).await;
    let classes: BTreeSet<String> = of_set(seen, true)
        .filter_map(|claim| claim.class.clone())
        .collect();
    for name in classes {
        let class = get_storage_class(api, &name).await;
        seen.storage.classes.insert(name, class);
    }
    let set = get_whole_stateful_set(api, &seen.target.namespace, &seen.target.name).await?;
    let size = |template: &Value| {
        let size = template["spec"]["resources"]["requests"]["storage"].as_str()?;
        Some((
            template["metadata"]["name"].as_str()?.to_owned(),
            size.to_owned(),
        ))
    };
    seen.storage.template_sizes = set["spec"]["volumeClaimTemplates"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(size)
        .collect();
    Ok(())
}

fn of_set(seen: &Snapshot, in_range: bool) -> impl Iterator<Item = &Volume> {
    let set = &seen.objects.stateful_set;
    let claims = seen.storage.volumes.known().into_iter().flatten();
    claims.filter(move |claim| {
        set.ordinal_of_claim(&claim.name)
            .is_some_and(|ordinal| set.wants(ordinal) == in_range)
    })
}
