//! Finds the workloads that run MariaDB, and their pods.
//!
//! A name stands for one cluster in a namespace: a StatefulSet, or else a Deployment, or else a
//! pod. A workload whose name is taken gets an [alias](WorkloadKind::alias).

use futures::future::join3;
use kube::core::params::ListParams;
use serde_json::Value;

use model::fact::Why;
use model::failure::{Failure, FailureKind};
use model::kubernetes::{Pod, Workload, WorkloadKind, give_aliases_to_namesakes};
use model::version::unsupported::UnsupportedServer;

use crate::objects::raw;
use crate::objects::raw::deployment::{ListedWorkload, is_workload_of_its_own, parse_workload};
use crate::objects::{NamespaceScope, PodFilter, list_objects, list_pods, list_request};
use crate::{Api, ApiRequest};

/// Leaves out the pods of Deployments, StatefulSets, DaemonSets and Jobs, which are nearly all.
const SINGLE_PODS_SELECTOR: &str = "!pod-template-hash,!controller-revision-hash,!job-name";

pub(crate) const fn workloads_request(
    kind: WorkloadKind,
    scope: NamespaceScope<'_>,
) -> ApiRequest<'_> {
    let group = match kind {
        WorkloadKind::StatefulSet | WorkloadKind::Deployment => "/apis/apps/v1",
        WorkloadKind::Pod => "/api/v1",
    };
    list_request(group, kind.resource(), scope)
}

/// The label selector that finds the workloads of a kind which have the user's `labels`.
pub(crate) fn workloads_selector(kind: WorkloadKind, labels: Option<&str>) -> Option<String> {
    let own = (kind == WorkloadKind::Pod).then_some(SINGLE_PODS_SELECTOR);
    let parts: Vec<&str> = own
        .into_iter()
        .chain(labels)
        .filter(|it| !it.is_empty())
        .collect();
    (!parts.is_empty()).then(|| parts.join(","))
}

/// Reads the workload of the cluster `name`. Fails with `NotFound` if there is none.
pub async fn get_workload(api: &Api, namespace: &str, name: &str) -> Result<Workload, Failure> {
    Ok(Box::pin(find_workload(api, namespace, name)).await?.0)
}

/// Reads the complete JSON of a cluster's workload, from which objects such as helper pods are
/// built.
pub async fn get_workload_json(api: &Api, namespace: &str, name: &str) -> Result<Value, Failure> {
    Ok(Box::pin(find_workload(api, namespace, name)).await?.1)
}

/// Reads the workload `KIND/NAME`, with the name that its cluster has.
pub async fn get_workload_of_kind(
    api: &Api,
    namespace: &str,
    kind: WorkloadKind,
    name: &str,
) -> Result<Workload, Failure> {
    let read = read_workload(api, namespace, kind, name).await?;
    let (own, _) = read.ok_or_else(|| no_such_workload(&kind.to_string(), namespace, name))?;
    if kind == WorkloadKind::StatefulSet {
        return Ok(own);
    }

    let alias = kind.alias(name);
    for cluster in [name, &alias] {
        let found = get_workload(api, namespace, cluster).await?;
        if found.uid == own.uid {
            return Ok(found);
        }
    }
    let message =
        format!("other clusters have both names of the {kind} {name}: {name} and {alias}");
    Err(Failure::usage(message).with_hint("rename one of them"))
}

/// Like [`get_workload`], and also returns the complete JSON.
pub async fn find_workload(
    api: &Api,
    namespace: &str,
    name: &str,
) -> Result<(Workload, Value), Failure> {
    let not_found = match first_with_name(api, namespace, name).await {
        Err(failure) if failure.kind == FailureKind::NotFound => failure,
        result => return result,
    };

    for kind in [WorkloadKind::Deployment, WorkloadKind::Pod] {
        if let Some(object_name) = name.strip_suffix(&kind.alias(""))
            && (first_with_name(api, namespace, object_name).await).is_ok_and(|it| it.0.kind < kind)
            && let Some((mut workload, object)) =
                read_workload(api, namespace, kind, object_name).await?
        {
            name.clone_into(&mut workload.name);
            return Ok((workload, object));
        }
    }
    Err(not_found)
}

async fn first_with_name(
    api: &Api,
    namespace: &str,
    name: &str,
) -> Result<(Workload, Value), Failure> {
    let mut not_found = no_such_workload("StatefulSet or Deployment", namespace, name);
    let mut first_obstacle = None;
    for kind in WorkloadKind::ALL {
        match read_workload(api, namespace, kind, name).await {
            Ok(Some(found)) => return Ok(found),
            Ok(None) => {}
            Err(failure) => match (failure.kind, kind) {
                (FailureKind::Forbidden, WorkloadKind::Deployment) => {
                    not_found.message = format!(
                        "there is no StatefulSet {name} in namespace {namespace}, and you may not get deployments"
                    );
                }
                (FailureKind::Forbidden, WorkloadKind::Pod) => {}
                (FailureKind::Forbidden | FailureKind::NotFound, _) => {
                    first_obstacle.get_or_insert(failure);
                }
                _ => return Err(failure),
            },
        }
    }
    Err(first_obstacle.unwrap_or(not_found))
}

/// `None` if the object does not exist. One that does not run MariaDB fails with `NotFound`.
async fn read_workload(
    api: &Api,
    namespace: &str,
    kind: WorkloadKind,
    name: &str,
) -> Result<Option<(Workload, Value)>, Failure> {
    let request = ApiRequest {
        verb: "get",
        name: Some(name),
        ..workloads_request(kind, NamespaceScope::Namespace(namespace))
    };
    let mut object: Value = match api.get_object(&request).await {
        Err(error) if error.kind == FailureKind::NotFound => return Ok(None),
        result => result?,
    };

    let Some(workload) = parse_workload(kind, &mut object) else {
        if let Some(server) = find_other_product(&object) {
            let message = format!("the {kind} {name} in namespace {namespace} runs {server}");
            return Err(Failure::not_found(message));
        }
        if kind == WorkloadKind::Pod && !is_workload_of_its_own(&object) {
            let message = format!("{name} in namespace {namespace} is a pod, not a cluster");
            let hint = "name its cluster; `kubectl mariadb status` lists the clusters";
            return Err(Failure::not_found(message).with_hint(hint));
        }
        let message = format!("the {kind} {name} in namespace {namespace} does not run MariaDB");
        let hint = "no container of its pod template has a MariaDB image, starts mariadbd, or serves port 3306 from a data volume";
        return Err(Failure::not_found(message).with_hint(hint));
    };
    Ok(Some((workload, object)))
}

fn find_other_product(workload: &Value) -> Option<UnsupportedServer> {
    let pod = workload.pointer("/spec/template").unwrap_or(workload);
    let mut containers = pod["spec"]["containers"].as_array()?.iter();
    containers.find_map(|it| UnsupportedServer::from_image_name(it["image"].as_str()?))
}

fn no_such_workload(kinds: &str, namespace: &str, name: &str) -> Failure {
    let message = format!("there is no {kinds} {name} in namespace {namespace}");
    Failure::not_found(message)
        .with_hint("`kubectl mariadb status -A` shows every cluster you may see")
}

/// The workloads that run MariaDB.
pub struct ListedWorkloads {
    /// Sorted by namespace and name.
    pub found: Vec<Workload>,
    /// The kinds that the user may not list.
    pub unlisted: Vec<(WorkloadKind, Why)>,
}

/// Lists the workloads of all kinds. The permission for Deployments and pods is optional.
pub async fn list_workloads(
    api: &Api,
    scope: NamespaceScope<'_>,
    labels: Option<&str>,
) -> Result<ListedWorkloads, Failure> {
    let list = |kind| async move {
        let params = ListParams {
            label_selector: workloads_selector(kind, labels),
            ..ListParams::default()
        };
        let request = workloads_request(kind, scope);
        (
            kind,
            list_objects::<ListedWorkload>(api, &request, params).await,
        )
    };
    let (sets, deployments, pods) = Box::pin(join3(
        list_stateful_sets(api, scope, labels),
        list(WorkloadKind::Deployment),
        list(WorkloadKind::Pod),
    ))
    .await;

    let (mut found, mut unlisted) = (sets?, Vec::new());
    for (kind, listed) in [deployments, pods] {
        match listed {
            Err(error) if error.kind == FailureKind::Forbidden => {
                unlisted.push((kind, error.into()));
            }
            listed => found.extend(listed?.into_iter().filter_map(|it| it.0)),
        }
    }
    // A namesake may lack the labels.
    for workload in &mut found {
        if labels.is_some()
            && !workload.is_stateful_set()
            && let Ok(named) =
                get_workload_of_kind(api, &workload.namespace, workload.kind, &workload.name).await
        {
            *workload = named;
        }
    }
    give_aliases_to_namesakes(&mut found);
    Ok(ListedWorkloads { found, unlisted })
}

/// Lists the pods of one workload.
pub async fn list_pods_of(api: &Api, workload: &Workload) -> Result<Vec<Pod>, Failure> {
    let scope = NamespaceScope::Namespace(&workload.namespace);
    let selector = workload.label_selector();
    let listed = list_pods(api, scope, &PodFilter::LabelSelector(&selector)).await?;
    let own = listed
        .into_values()
        .flatten()
        .filter(|it| it.belongs_to(workload));
    Ok(own.map(|it| it.pod).collect())
}

/// Lists every StatefulSet that runs MariaDB, sorted by namespace and name.
pub async fn list_stateful_sets(
    api: &Api,
    scope: NamespaceScope<'_>,
    selector: Option<&str>,
) -> Result<Vec<Workload>, Failure> {
    let params = ListParams {
        label_selector: selector.map(str::to_owned),
        ..ListParams::default()
    };
    let found: Vec<raw::RawWorkload> = list_objects(
        api,
        &workloads_request(WorkloadKind::StatefulSet, scope),
        params,
    )
    .await?;

    let mut sets: Vec<Workload> = found
        .into_iter()
        .filter_map(raw::RawWorkload::into_model)
        .collect();
    sets.sort_by(|a, b| (&a.namespace, &a.name).cmp(&(&b.namespace, &b.name)));
    Ok(sets)
}
