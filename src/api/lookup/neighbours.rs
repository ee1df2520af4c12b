//! The workloads of a namespace that may belong to one Galera cluster, with the cluster address
//! that each is configured with. Secrets are not read.

use std::collections::{BTreeMap, BTreeSet};

use futures::stream::{self, StreamExt as _};
use kube::core::params::ListParams;
use serde::Deserialize as _;
use serde_json::Value;

use model::cluster::outside::{
    NamespaceObjects, NamespacePod, NamespaceWorkload, WorkloadRole, mentions_arbitrator,
};
use model::fact::{Fact, Why};
use model::failure::{Failure, FailureKind};
use model::galera::cluster_address::ClusterAddress;
use model::names::Target;

use super::workloads::get_workload_json;
use crate::Api;
use crate::objects::raw;
use crate::objects::{NamespaceScope, list_claims, list_objects, list_request, list_services};
use crate::writes::{ChangeFailure, ResourceKind, read_all_objects, read_object};

/// The maximum number of ConfigMaps that are requested at the same time.
const CONCURRENT_READS: usize = 16;

/// The `data` of ConfigMaps, by name.
type ConfigMapDataByName = BTreeMap<String, BTreeMap<String, String>>;

/// Lists the workloads, pods and Services in the namespace of the StatefulSet `target`. Objects
/// that the user has no permission to read are omitted, and the permission is recorded.
///
/// # Errors
/// The StatefulSet itself cannot be read, or a request fails for another reason than a permission.
pub async fn list_namespace_objects(
    api: &Api,
    target: &Target,
) -> Result<NamespaceObjects, Failure> {
    let namespace = target.namespace.as_str();
    let scope = NamespaceScope::Namespace(namespace);
    let deployments = list_request("/apis/apps/v1", "deployments", scope);
    let (sets, deployments, pods, services, claims) = tokio::join!(
        read_all_objects(api, ResourceKind::StatefulSets, namespace),
        list_objects::<Value>(api, &deployments, ListParams::default()),
        read_all_objects(api, ResourceKind::Pods, namespace),
        list_services(api, scope),
        list_claims(api, scope),
    );

    let mut missing_permissions = BTreeSet::new();
    let sets = read_if_permitted(sets, &mut missing_permissions)?;
    let has_all_stateful_sets = sets.is_some();
    let sets = match sets {
        Some(sets) => sets,
        None => vec![get_workload_json(api, namespace, &target.name).await?],
    };
    // A Deployment counts only as an arbitrator, and one that is not found counts as an unread
    // member.
    let deployments = deployments.unwrap_or_default();
    let pods = read_if_permitted(pods, &mut missing_permissions)?.unwrap_or_default();
    let mut config_maps = ConfigMapDataByName::new();
    for (name, read) in read_config_maps(api, namespace, &sets).await {
        let map = read_if_permitted(read, &mut missing_permissions)?;
        config_maps.extend(map.map(|map| (name, string_map(&map["data"]))));
    }

    let bare_pods = pods
        .iter()
        .filter(|pod| pod["metadata"]["ownerReferences"].is_null());
    let others = deployments.iter().chain(bare_pods);
    let workloads = sets
        .iter()
        .filter_map(|set| parse_workload(set, runs_mariadb(set), namespace, &config_maps))
        .chain(others.filter_map(|other| parse_workload(other, false, namespace, &config_maps)))
        .collect();

    let services = match services {
        Fact::Known(mut services) => services.remove(namespace).unwrap_or_default(),
        Fact::Unknown(Why::Forbidden(permission)) => {
            missing_permissions.insert(permission);
            Vec::new()
        }
        Fact::Unknown(why) => return Err(incomplete_search_failure(&why)),
    };
    Ok(NamespaceObjects {
        workloads,
        has_all_stateful_sets,
        missing_permissions,
        pods: pods.iter().map(parse_namespace_pod).collect(),
        services,
        claim_names: claims.map(|claims| {
            let claims = claims.into_values().flatten();
            claims.map(|claim| claim.name).collect()
        }),
    })
}

/// The result of a read, or `None` if the object does not exist or the user may not read it.
fn read_if_permitted<T>(
    read: Result<T, ChangeFailure>,
    missing_permissions: &mut BTreeSet<String>,
) -> Result<Option<T>, Failure> {
    match read {
        Ok(value) => Ok(Some(value)),
        Err(ChangeFailure::NotFound) => Ok(None),
        Err(ChangeFailure::Forbidden(permission)) => {
            missing_permissions.insert(permission);
            Ok(None)
        }
        Err(failure) => Err(incomplete_search_failure(&failure.into())),
    }
}

fn incomplete_search_failure(why: &Why) -> Failure {
    let message =
        format!("it is unknown whether the cluster has members outside of its StatefulSet: {why}");
    Failure::new(FailureKind::Unreachable, message)
}

fn runs_mariadb(set: &Value) -> bool {
    raw::RawWorkload::deserialize(set).is_ok_and(|set| set.into_model().is_some())
}

/// Reads the ConfigMaps that the pod templates of these StatefulSets refer to.
async fn read_config_maps(
    api: &Api,
    namespace: &str,
    sets: &[Value],
) -> Vec<(String, Result<Value, ChangeFailure>)> {
    let mut names = BTreeSet::new();
    for pod_spec in sets.iter().map(|set| &set["spec"]["template"]["spec"]) {
        let mounted = array_items(&pod_spec["volumes"]).flat_map(config_map_sources);
        let in_environment = all_containers(pod_spec).flat_map(|container| {
            let single =
                array_items(&container["env"]).map(|env| &env["valueFrom"]["configMapKeyRef"]);
            single.chain(array_items(&container["envFrom"]).map(|env| &env["configMapRef"]))
        });
        let sources = mounted.chain(in_environment);
        names.extend(sources.filter_map(|source| source["name"].as_str()));
    }

    let reads = names.into_iter().map(|name| async move {
        let read = read_object(api, ResourceKind::ConfigMaps, namespace, name).await;
        (name.to_owned(), read)
    });
    stream::iter(reads)
        .buffer_unordered(CONCURRENT_READS)
        .collect()
        .await
}

/// Parses a StatefulSet, Deployment or pod. Returns `None` unless it runs a MariaDB server or a
/// Galera arbitrator.
fn parse_workload(
    object: &Value,
    runs_mariadb: bool,
    namespace: &str,
    config_maps: &ConfigMapDataByName,
) -> Option<NamespaceWorkload> {
    let pod = object.pointer("/spec/template").unwrap_or(object);
    let pod_spec = &pod["spec"];

    let mut texts = Vec::new();
    let mut environment = BTreeMap::new();
    for container in all_containers(pod_spec) {
        let words = array_items(&container["command"]).chain(array_items(&container["args"]));
        texts.extend(words.map(string_or_empty));
        texts.extend(mounted_config_map_files(container, pod_spec, config_maps));
        environment.extend(container_environment(container, namespace, config_maps));
    }

    // An arbitrator may run from the image of the server, but it has no data to keep.
    let has_claims = array_items(&object["spec"]["volumeClaimTemplates"])
        .next()
        .is_some();
    let names =
        all_containers(pod_spec).flat_map(|container| [&container["name"], &container["image"]]);
    let mut signs = names.map(string_or_empty).chain(texts.iter().cloned());
    let role = if !(runs_mariadb && has_claims) && signs.any(|sign| mentions_arbitrator(&sign)) {
        WorkloadRole::Arbitrator
    } else if runs_mariadb {
        WorkloadRole::DatabaseServers
    } else {
        return None;
    };

    let service_name = object.pointer("/spec/serviceName");
    let kind = service_name.map_or("deployment", |_| "statefulset");
    Some(NamespaceWorkload {
        scalable_kind: (object["spec"]["replicas"].as_u64() > Some(0)).then_some(kind),
        name: string_or_empty(&object["metadata"]["name"]),
        role,
        service_name: string_or_empty(service_name.unwrap_or(&pod_spec["subdomain"])),
        pod_labels: string_map(&pod["metadata"]["labels"]),
        cluster_address: ClusterAddress::from_config(&texts, &environment),
    })
}

/// Returns the contents of the files that a container mounts from ConfigMaps. Only the keys that
/// `items` and `subPath` select are included, because one ConfigMap may hold the files of several
/// clusters.
fn mounted_config_map_files(
    container: &Value,
    pod_spec: &Value,
    config_maps: &ConfigMapDataByName,
) -> Vec<String> {
    let mut files = Vec::new();
    for mount in array_items(&container["volumeMounts"]) {
        let volumes =
            array_items(&pod_spec["volumes"]).filter(|volume| volume["name"] == mount["name"]);
        for source in volumes.flat_map(config_map_sources) {
            for (key, contents) in config_maps
                .get(&string_or_empty(&source["name"]))
                .into_iter()
                .flatten()
            {
                let path = match source["items"].as_array() {
                    None => Some(key.clone()),
                    Some(selected) => selected
                        .iter()
                        .find(|item| item["key"] == **key)
                        .map(|item| string_or_empty(&item["path"])),
                };
                if path.is_some_and(|path| path.starts_with(&string_or_empty(&mount["subPath"]))) {
                    files.push(contents.clone());
                }
            }
        }
    }
    files
}

/// Returns the environment variables of a container whose values can be resolved without a running
/// pod.
fn container_environment(
    container: &Value,
    namespace: &str,
    config_maps: &ConfigMapDataByName,
) -> BTreeMap<String, String> {
    let mut environment = BTreeMap::new();
    for source in array_items(&container["envFrom"]) {
        let data = config_maps.get(&string_or_empty(&source["configMapRef"]["name"]));
        for (key, value) in data.into_iter().flatten() {
            environment.insert(string_or_empty(&source["prefix"]) + key, value.clone());
        }
    }

    for variable in array_items(&container["env"]) {
        let source = &variable["valueFrom"];
        let from_config_map = || {
            let reference = &source["configMapKeyRef"];
            let data = config_maps.get(reference["name"].as_str()?)?;
            data.get(reference["key"].as_str()?).map(String::as_str)
        };
        let is_namespace = source["fieldRef"]["fieldPath"] == "metadata.namespace";
        let value = variable["value"].as_str().or_else(from_config_map);
        if let Some(value) = value.or(is_namespace.then_some(namespace)) {
            environment.insert(string_or_empty(&variable["name"]), value.to_owned());
        }
    }
    environment
}

fn parse_namespace_pod(pod: &Value) -> NamespacePod {
    NamespacePod {
        name: string_or_empty(&pod["metadata"]["name"]),
        ip: pod["status"]["podIP"].as_str().map(str::to_owned),
        labels: string_map(&pod["metadata"]["labels"]),
    }
}

/// Returns the ConfigMap references of a volume: its `configMap` field, or the `configMap` sources
/// of a projected volume.
fn config_map_sources(volume: &Value) -> impl Iterator<Item = &Value> {
    std::iter::once(volume)
        .chain(array_items(&volume["projected"]["sources"]))
        .filter_map(|source| source.get("configMap"))
}

fn all_containers(pod_spec: &Value) -> impl Iterator<Item = &Value> {
    array_items(&pod_spec["initContainers"]).chain(array_items(&pod_spec["containers"]))
}

fn array_items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn string_or_empty(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn string_map(object: &Value) -> BTreeMap<String, String> {
    BTreeMap::deserialize(object).unwrap_or_default()
}

#[cfg(test)]
mod tests;
