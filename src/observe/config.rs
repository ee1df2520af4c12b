//! Reads the objects from which servers get their options.

use std::collections::BTreeMap;

use futures::future::try_join_all;
use serde_json::{Value, json};

use api::Api;
use api::writes::{ChangeFailure, ResourceKind, read_object};
use diagnose::manager::mariadb_object;
use diagnose::manifests::helper::rehearsal::mounted_config_maps;
use model::cluster::settings::ConfigSources;
use model::cluster::snapshot::Snapshot;
use model::kubernetes::{Workload, WorkloadKind};

/// The sources of each workload of a cluster, by its name.
pub async fn read_config_sources(
    api: &Api,
    snapshot: &Snapshot,
) -> Result<BTreeMap<String, ConfigSources>, ChangeFailure> {
    let reads = snapshot.workloads().map(async |set| {
        let sources = read_sources_of(api, snapshot, set).await?;
        Ok::<_, ChangeFailure>((set.name.clone(), sources))
    });
    Ok(try_join_all(reads).await?.into_iter().collect())
}

pub async fn read_sources_of(
    api: &Api,
    snapshot: &Snapshot,
    set: &Workload,
) -> Result<ConfigSources, ChangeFailure> {
    let mut workload = read_object(api, set.kind.into(), &set.namespace, &set.object_name).await?;
    if set.kind == WorkloadKind::Pod {
        workload = json!({"spec": {"template": workload}});
    }
    let mariadb = match mariadb_object(snapshot) {
        Some(object) => {
            let kind = ResourceKind::MariaDbs(object.api_group);
            Some(read_object(api, kind, &object.namespace, &object.name).await?)
        }
        None => None,
    };
    Ok(ConfigSources {
        config_maps: read_config_maps(api, &set.namespace, &workload["spec"]["template"]).await?,
        workload,
        mariadb,
    })
}

/// The ConfigMaps in the volumes of a pod template, by name.
pub async fn read_config_maps(
    api: &Api,
    namespace: &str,
    template: &Value,
) -> Result<BTreeMap<String, Value>, ChangeFailure> {
    let reads = mounted_config_maps(template).into_iter().map(async |name| {
        match read_object(api, ResourceKind::ConfigMaps, namespace, name).await {
            Ok(object) => Ok((name.to_owned(), object)),
            // The kubelet reports it, unless it is optional.
            Err(ChangeFailure::NotFound) => Ok((name.to_owned(), Value::Null)),
            Err(failure) => Err(failure),
        }
    });
    Ok(try_join_all(reads).await?.into_iter().collect())
}
