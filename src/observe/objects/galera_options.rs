//! Recognizes Galera by its option files, while no server can show it.

use std::time::Duration;

use futures::future::join_all;

use api::Api;
use api::writes::ResourceKind;
use model::cluster::settings::switches_galera_on;
use model::cluster::snapshot::Snapshot;

use crate::referenced_data::read_or_null;

/// For a StatefulSet that is scaled to 0, and whose template has no sign of Galera. If a ConfigMap
/// cannot be read, the topology stays unknown, and `start` finds it out from the volumes.
pub async fn add_galera_options(api: &Api, snapshot: &mut Snapshot, limit: Duration) {
    let set = snapshot.target_workload();
    if !snapshot.is_scaled_to_zero()
        || !set.is_stateful_set()
        || !set.pod_layout.galera_indicators.is_empty()
    {
        return;
    }

    let layout = &set.pod_layout;
    let reads = layout.config_maps.iter().map(async |name| {
        let object = read_or_null(api, ResourceKind::ConfigMaps, &set.namespace, name, limit).await;
        let mut mounted = (object.known()?["data"].as_object()?.iter())
            .filter(|(key, _)| layout.may_read_options_from(name, key))
            .filter_map(|(_, text)| text.as_str());
        mounted
            .any(switches_galera_on)
            .then(|| format!("ConfigMap {name}: wsrep_on"))
    });
    let indicators = join_all(reads).await.into_iter().flatten().collect();
    snapshot.target_workload_mut().pod_layout.galera_indicators = indicators;
}
