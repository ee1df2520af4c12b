//! The workloads of a namespace that may belong to one Galera cluster, with the cluster address
//! that each is configured with. Secrets are not read.

use std::collections::{BTreeMap, BTreeSet};

use futures::stream::{self, StreamExt as _};
use kube::core::params::ListParams;
use serde::Deserialize as _;
use serde_json::Value;

use crate::failure::Failure;
use crate::model::cluster_address::ClusterAddress;
use crate::model::fact::Fact;
use crate::model::names::Target;
use crate::model::outside::{
    NeighbourPod, Neighbours, Workload, WorkloadRole, mentions_arbitrator,
};

use super::objects::{Scope, get_whole_stateful_set, list, list_claims, list_services, listing};
use super::writes::{Resource, read, read_all};
use super::{Api, raw};

/// The maximum number of ConfigMaps that are requested at the same time.
const CONCURRENT_READS: usize = 16;

/// The `data` of ConfigMaps, by their names.
type ConfigMaps = BTreeMap<String, BTreeMap<String, String>>;

/// Lists the neighbours of the StatefulSet `home`. Objects that may not be read are left out.
///
/// # Errors
/// The StatefulSet itself cannot be read.
pub async fn list_neighbours(api: &Api, home: &Target) -> Result<Neighbours, Failure> {
    let namespace = home.namespace.as_str();
    let scope = Scope::Namespace(namespace);
    let deployments = listing("/apis/apps/v1", "deployments", scope);
    let (sets, deployments, pods, services, claims) = tokio::join!(
        read_all(api, Resource::StatefulSets, namespace),
        list::<Value>(api, &deployments, ListParams::default()),
        read_all(api, Resource::Pods, namespace),
        list_services(api, scope),
        list_claims(api, scope),
    );

    let has_all_sets = sets.is_ok();
    let sets = match sets {
        Ok(sets) => sets,
        Err(_) => vec![get_whole_stateful_set(api, namespace, &home.name).await?],
    };
    let (deployments, pods) = (deployments.unwrap_or_default(), pods.unwrap_or_default());
    let config_maps = read_config_maps(api, namespace, &sets).await;

    let bare_pods = pods
        .iter()
        .filter(|pod| pod["metadata"]["ownerReferences"].is_null());
    let others = deployments.iter().chain(bare_pods);
    let workloads = sets
        .iter()
        .filter_map(|set| workload(set, runs_mariadb(set), namespace, &config_maps))
        .chain(others.filter_map(|other| workload(other, false, namespace, &config_maps)))
        .collect();

    let services = match services {
        Fact::Known(mut services) => services.remove(namespace).unwrap_or_default(),
        Fact::Unknown(_) => Vec::new(),
    };
    Ok(Neighbours {
        workloads,
        has_all_sets,
        pods: pods.iter().map(neighbour_pod).collect(),
        services,
        claim_names: claims.map(|claims| {
            let claims = claims.into_values().flatten();
            claims.map(|claim| claim.name).collect()
        }),
    })
}

fn runs_mariadb(set: &Value) -> bool {
    raw::StatefulSet::deserialize(set).is_ok_and(|set| set.into_model().is_some())
}

/// Reads the ConfigMaps that the pod templates of these StatefulSets refer to.
async fn read_config_maps(api: &Api, namespace: &str, sets: &[Value]) -> ConfigMaps {
    let mut names = BTreeSet::new();
    for pod_spec in sets.iter().map(|set| &set["spec"]["template"]["spec"]) {
        let mounted = items(&pod_spec["volumes"]).flat_map(config_map_sources);
        let in_environment = containers(pod_spec).flat_map(|container| {
            let single = items(&container["env"]).map(|env| &env["valueFrom"]["configMapKeyRef"]);
            single.chain(items(&container["envFrom"]).map(|env| &env["configMapRef"]))
        });
        let sources = mounted.chain(in_environment);
        names.extend(sources.filter_map(|source| source["name"].as_str()));
    }

    let reads = names.into_iter().map(|name| async move {
        let map = read(api, Resource::ConfigMaps, namespace, name)
            .await
            .ok()?;
        Some((name.to_owned(), string_map(&map["data"])))
    });
    let maps: Vec<_> = stream::iter(reads)
        .buffer_unordered(CONCURRENT_READS)
        .collect()
        .await;
    maps.into_iter().flatten().collect()
}

/// `None`: the StatefulSet, Deployment or pod runs neither servers nor an arbitrator.
fn workload(
    object: &Value,
    runs_mariadb: bool,
    namespace: &str,
    config_maps: &ConfigMaps,
) -> Option<Workload> {
    let pod = object.pointer("/spec/template").unwrap_or(object);
    let pod_spec = &pod["spec"];

    let mut texts = Vec::new();
    let mut environment = BTreeMap::new();
    for container in containers(pod_spec) {
        let words = items(&container["command"]).chain(items(&container["args"]));
        texts.extend(words.map(text));
        texts.extend(mounted_files(container, pod_spec, config_maps));
        environment.extend(container_environment(container, namespace, config_maps));
    }

    // An arbitrator may run from the image of the server, but it has no data to keep.
    let has_claims = items(&object["spec"]["volumeClaimTemplates"])
        .next()
        .is_some();
    let names =
        containers(pod_spec).flat_map(|container| [&container["name"], &container["image"]]);
    let mut signs = names.map(text).chain(texts.iter().cloned());
    let role = if !(runs_mariadb && has_claims) && signs.any(|sign| mentions_arbitrator(&sign)) {
        WorkloadRole::Arbitrator
    } else if runs_mariadb {
        WorkloadRole::Servers
    } else {
        return None;
    };

    let service_name = object.pointer("/spec/serviceName");
    Some(Workload {
        name: text(&object["metadata"]["name"]),
        role,
        service_name: text(service_name.unwrap_or(&pod_spec["subdomain"])),
        labels: string_map(&pod["metadata"]["labels"]),
        address: ClusterAddress::find(&texts, &environment),
    })
}

/// The contents of the ConfigMap keys that a container mounts. One ConfigMap may hold the files
/// of several clusters, of which `items` and `subPath` select some.
fn mounted_files(container: &Value, pod_spec: &Value, config_maps: &ConfigMaps) -> Vec<String> {
    let mut files = Vec::new();
    for mount in items(&container["volumeMounts"]) {
        let volumes = items(&pod_spec["volumes"]).filter(|volume| volume["name"] == mount["name"]);
        for source in volumes.flat_map(config_map_sources) {
            for (key, contents) in config_maps
                .get(&text(&source["name"]))
                .into_iter()
                .flatten()
            {
                let path = match source["items"].as_array() {
                    None => Some(key.clone()),
                    Some(selected) => selected
                        .iter()
                        .find(|item| item["key"] == **key)
                        .map(|item| text(&item["path"])),
                };
                if path.is_some_and(|path| path.starts_with(&text(&mount["subPath"]))) {
                    files.push(contents.clone());
                }
            }
        }
    }
    files
}

/// The variables of a container whose values are known without a pod.
fn container_environment(
    container: &Value,
    namespace: &str,
    config_maps: &ConfigMaps,
) -> BTreeMap<String, String> {
    let mut environment = BTreeMap::new();
    for source in items(&container["envFrom"]) {
        let data = config_maps.get(&text(&source["configMapRef"]["name"]));
        for (key, value) in data.into_iter().flatten() {
            environment.insert(text(&source["prefix"]) + key, value.clone());
        }
    }

    for variable in items(&container["env"]) {
        let source = &variable["valueFrom"];
        let from_config_map = || {
            let reference = &source["configMapKeyRef"];
            let data = config_maps.get(reference["name"].as_str()?)?;
            data.get(reference["key"].as_str()?).map(String::as_str)
        };
        let is_namespace = source["fieldRef"]["fieldPath"] == "metadata.namespace";
        let value = variable["value"].as_str().or_else(from_config_map);
        if let Some(value) = value.or(is_namespace.then_some(namespace)) {
            environment.insert(text(&variable["name"]), value.to_owned());
        }
    }
    environment
}

fn neighbour_pod(pod: &Value) -> NeighbourPod {
    NeighbourPod {
        name: text(&pod["metadata"]["name"]),
        ip: pod["status"]["podIP"].as_str().map(str::to_owned),
        labels: string_map(&pod["metadata"]["labels"]),
    }
}

/// The `configMap` of a volume, or those of a projected volume.
fn config_map_sources(volume: &Value) -> impl Iterator<Item = &Value> {
    std::iter::once(volume)
        .chain(items(&volume["projected"]["sources"]))
        .filter_map(|source| source.get("configMap"))
}

fn containers(pod_spec: &Value) -> impl Iterator<Item = &Value> {
    items(&pod_spec["initContainers"]).chain(items(&pod_spec["containers"]))
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn string_map(object: &Value) -> BTreeMap<String, String> {
    BTreeMap::deserialize(object).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn workload_with(container: &Value, runs_mariadb: bool) -> Option<Workload> {
        let files =
            json!({"a.cnf": "gcomm://in-a", "b.cnf": "gcomm://in-b.$NS", "PEERS": "listed"});
        let config_maps = ConfigMaps::from([("config".to_owned(), string_map(&files))]);
        let only_a = json!({"name": "config", "items": [{"key": "a.cnf", "path": "my.cnf"}]});
        let volumes = json!([
            {"name": "whole", "configMap": {"name": "config"}},
            {"name": "selected", "projected": {"sources": [{"configMap": only_a}]}},
        ]);
        let pod = json!({"spec": {"containers": [container], "volumes": volumes}});
        workload(
            &json!({"spec": {"template": pod}}),
            runs_mariadb,
            "shop",
            &config_maps,
        )
    }

    #[test]
    fn the_address_is_found_wherever_the_template_has_it() {
        let namespace = json!({"fieldRef": {"fieldPath": "metadata.namespace"}});
        let key = json!({"configMapKeyRef": {"name": "config", "key": "PEERS"}});
        for (container, expected) in [
            (json!({"args": ["--wsrep-cluster-address=gcomm://x"]}), "x"),
            (
                json!({"env": [{"name": "ADDRESS", "value": "gcomm://x"}]}),
                "x",
            ),
            (
                json!({"env": [{"name": "CLUSTER_ADDRESS", "valueFrom": key}]}),
                "listed",
            ),
            (json!({"volumeMounts": [{"name": "selected"}]}), "in-a"),
            (
                json!({
                    "volumeMounts": [{"name": "whole", "subPath": "b.cnf"}],
                    "env": [{"name": "NS", "valueFrom": namespace}],
                }),
                "in-b.shop",
            ),
            (
                json!({
                    "command": ["sh", "-c", "exec mariadbd --wsrep_cluster_address=gcomm://$PEERS"],
                    "envFrom": [{"configMapRef": {"name": "config"}}],
                }),
                "in-a listed",
            ),
        ] {
            let hosts = workload_with(&container, true).unwrap().address.hosts;
            assert_eq!(Vec::from_iter(hosts).join(" "), expected, "{container}");
        }
    }

    #[test]
    fn an_arbitrator_is_recognized_by_its_program() {
        let role = |container| workload_with(&container, false).map(|workload| workload.role);
        let arbitrator = json!({"command": ["/usr/bin/garbd", "--group=shop"]});
        assert_eq!(role(arbitrator), Some(WorkloadRole::Arbitrator));
        for name in ["garbage-collector", "mongodb-arbiter"] {
            assert_eq!(role(json!({"name": name})), None);
        }
    }
}
