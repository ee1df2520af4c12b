//! Objects of the API server as `model` types. Each call is one request (more only for lists beyond
//! a page).
//!
//! Required objects that cannot be read are a [`Failure`]; optional ones are a [`Fact`].

mod layout;
pub(crate) mod raw;

use std::collections::BTreeMap;

use futures::future::join_all;
use kube::core::params::ListParams;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use model::cluster::journal_summary::JOURNAL_LABEL;
use model::cluster::node_room::NodeRoom;
use model::fact::{Fact, Why};
use model::failure::{Failure, FailureKind};
use model::kubernetes::{Claim, EndpointSlice, Event, Node, Pod, Service, Workload, WorkloadKind};
use model::names::Ordinal;
use model::operator::{BackupKind, BackupRun, MariaDbObject, OperatorApiGroup, OperatorBackup};

use crate::error::ApiError;
use crate::{Api, ApiRequest};

/// Number of objects per list request; kubectl uses the same.
pub(super) const PAGE_SIZE: u32 = 500;
/// The label that every pod of a StatefulSet has. Pods are listed by this label, because the
/// selector of a StatefulSet may also match the pods of Jobs.
const POD_NAME_LABEL: &str = "statefulset.kubernetes.io/pod-name";

/// The namespaces that a request covers: a single one, or all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NamespaceScope<'a> {
    Namespace(&'a str),
    AllNamespaces,
}

impl<'a> NamespaceScope<'a> {
    #[must_use]
    pub const fn namespace(self) -> Option<&'a str> {
        match self {
            Self::Namespace(namespace) => Some(namespace),
            Self::AllNamespaces => None,
        }
    }
}

/// An owned [`NamespaceScope`], which can be moved into a separate task.
#[derive(Clone, Debug)]
pub struct OwnedNamespaceScope(Option<String>);

impl OwnedNamespaceScope {
    #[must_use]
    pub fn as_scope(&self) -> NamespaceScope<'_> {
        self.0
            .as_deref()
            .map_or(NamespaceScope::AllNamespaces, NamespaceScope::Namespace)
    }
}

impl From<NamespaceScope<'_>> for OwnedNamespaceScope {
    fn from(scope: NamespaceScope<'_>) -> Self {
        Self(scope.namespace().map(str::to_owned))
    }
}

/// Objects, grouped by namespace.
pub type ByNamespace<T> = BTreeMap<String, Vec<T>>;

/// A pod and its controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnedPod {
    /// The uid of the controller in the pod's `ownerReferences`.
    pub controller_uid: Option<String>,
    /// The name of the Deployment whose ReplicaSet controls the pod.
    pub deployment: Option<String>,
    pub pod: Pod,
}

impl OwnedPod {
    /// Whether the pod is a member of a workload in its namespace. A pod with a fitting name may
    /// belong to an older StatefulSet, and a Deployment keeps its evicted pods without counting them.
    /// A pod that has a member's name and PVCs is that member, even if the selector misses it.
    #[must_use]
    pub fn belongs_to(&self, workload: &Workload) -> bool {
        match workload.kind {
            WorkloadKind::StatefulSet => match &self.controller_uid {
                Some(uid) => *uid == workload.uid,
                None => workload
                    .ordinal_of_pod(&self.pod.name)
                    .is_some_and(|member| {
                        let mut claims = workload.claim_names(member);
                        !workload.labels_missing_on(&self.pod).is_empty()
                            && claims.all(|claim| self.pod.claim_names.contains(&claim))
                    }),
            },
            WorkloadKind::Deployment => {
                self.deployment.as_ref() == Some(&workload.object_name)
                    && !matches!(self.pod.phase.as_str(), "Failed" | "Succeeded")
            }
            WorkloadKind::Pod => self.pod.uid == workload.uid,
        }
    }
}

/// The owner of a backup's Job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupOwner {
    /// The uid of the backup object.
    BackupObjectUid(String),
    /// The name of the CronJob that owns the Job. mariadb-operator names the CronJob after its
    /// `Backup` object.
    CronJob(String),
}

impl BackupOwner {
    /// Whether a Job with this owner belongs to `backup`.
    #[must_use]
    pub fn refers_to(&self, backup: &OperatorBackup) -> bool {
        match self {
            Self::BackupObjectUid(uid) => *uid == backup.uid,
            Self::CronJob(name) => backup.kind == BackupKind::Logical && *name == backup.name,
        }
    }
}

/// Which pods to list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodFilter<'a> {
    /// The pods named `<set>-<ordinal>`. This filter can be used without reading the StatefulSet
    /// first.
    Ordinals {
        set: &'a str,
        ordinals: std::ops::Range<u32>,
    },
    /// Every pod that belongs to some StatefulSet.
    AnyStatefulSet,
    /// The pods that match a label selector.
    LabelSelector(&'a str),
}

impl PodFilter<'_> {
    pub(super) fn label_selector(&self) -> String {
        match self {
            Self::Ordinals { set, ordinals } => {
                let names: Vec<String> = ordinals
                    .clone()
                    .map(|ordinal| Ordinal::of(set, ordinal).name())
                    .collect();
                format!("{POD_NAME_LABEL} in ({})", names.join(","))
            }
            Self::AnyStatefulSet => POD_NAME_LABEL.to_owned(),
            Self::LabelSelector(selector) => (*selector).to_owned(),
        }
    }
}

pub(super) const fn list_request<'a>(
    api_group_path: &'static str,
    resource: &'static str,
    scope: NamespaceScope<'a>,
) -> ApiRequest<'a> {
    ApiRequest {
        verb: "list",
        api_group_path,
        resource,
        namespace: scope.namespace(),
        name: None,
    }
}

/// Lists pods, grouped by namespace.
pub async fn list_pods(
    api: &Api,
    scope: NamespaceScope<'_>,
    filter: &PodFilter<'_>,
) -> Result<ByNamespace<OwnedPod>, Failure> {
    let params = ListParams::default().labels(&filter.label_selector());
    let found: Vec<raw::RawPod> =
        list_objects(api, &list_request("/api/v1", "pods", scope), params).await?;
    Ok(group_by_namespace(
        found.into_iter().filter_map(raw::RawPod::into_model),
    ))
}

/// Lists PVCs, grouped by namespace.
pub async fn list_claims(api: &Api, scope: NamespaceScope<'_>) -> Fact<ByNamespace<Claim>> {
    let api_request = list_request("/api/v1", "persistentvolumeclaims", scope);
    convert_and_group_by_namespace(
        list_objects(api, &api_request, ListParams::default()).await,
        raw::RawMemberClaim::into_model,
    )
}

/// Lists Services, grouped by namespace.
pub async fn list_services(api: &Api, scope: NamespaceScope<'_>) -> Fact<ByNamespace<Service>> {
    let api_request = list_request("/api/v1", "services", scope);
    convert_and_group_by_namespace(
        list_objects(api, &api_request, ListParams::default()).await,
        raw::RawService::into_model,
    )
}

/// Lists the EndpointSlices that belong to a Service, grouped by namespace.
pub async fn list_endpoint_slices(
    api: &Api,
    scope: NamespaceScope<'_>,
) -> Fact<ByNamespace<EndpointSlice>> {
    let api_request = list_request("/apis/discovery.k8s.io/v1", "endpointslices", scope);
    convert_and_group_by_namespace(
        list_objects(api, &api_request, ListParams::default()).await,
        raw::RawEndpointSlice::into_model,
    )
}

/// The reasons of Kubernetes events that occur in normal operation. Events with these reasons are
/// filtered out.
///
/// Filtering by type instead would lose the kubelet's `Killing` event, which is of type Normal but
/// shows which probe ended a container. A field selector has no "or" to add that event back.
const ROUTINE_EVENT_REASONS: [&str; 16] = [
    "Completed",
    "Created",
    "ExternalProvisioning",
    "LeaderElection",
    "Provisioning",
    "ProvisioningSucceeded",
    "Pulled",
    "Pulling",
    "SawCompletedJob",
    "ScalingReplicaSet",
    "Scheduled",
    "Started",
    "SuccessfulAttachVolume",
    "SuccessfulCreate",
    "SuccessfulDelete",
    "WaitForFirstConsumer",
];

/// The field selector of events that may show a problem.
pub(super) fn problem_events_selector() -> String {
    ROUTINE_EVENT_REASONS
        .map(|reason| format!("reason!={reason}"))
        .join(",")
}

/// Lists the events that may show a problem, grouped by namespace, oldest first.
/// [`is_event_about_set`] selects those of one StatefulSet.
pub async fn list_events(api: &Api, scope: NamespaceScope<'_>) -> Fact<ByNamespace<Event>> {
    let api_request = list_request("/api/v1", "events", scope);
    let found = list_objects(
        api,
        &api_request,
        ListParams::default().fields(&problem_events_selector()),
    )
    .await;
    convert_and_group_by_namespace(found, raw::RawEvent::into_model).map(|mut events| {
        events
            .values_mut()
            .for_each(|events| events.sort_by_key(|event| event.last_seen_at));
        events
    })
}

/// Whether an event is about the StatefulSet, one of its pods or one of its PVCs.
#[must_use]
pub fn is_event_about_set(event: &Event, set: &Workload) -> bool {
    let name = event.involved_object.rsplit('/').next().unwrap_or_default();
    name == set.object_name
        || set.ordinal_of_pod(name).is_some()
        || event
            .involved_object
            .strip_prefix("ReplicaSet/")
            .is_some_and(|it| set.has_replica_set(it))
        || set
            .pod_layout
            .shared_pvcs_by_volume
            .values()
            .any(|claim| claim == name)
        || set.ordinal_of_claim(name).is_some()
}

pub async fn list_nodes(api: &Api) -> Fact<Vec<Node>> {
    let found = list_objects::<raw::RawNode>(
        api,
        &list_request("/api/v1", "nodes", NamespaceScope::AllNamespaces),
        ListParams::default(),
    )
    .await;
    Fact::from(
        found
            .map(|nodes| nodes.into_iter().map(raw::RawNode::into_model).collect())
            .map_err(Into::into),
    )
}

/// What each node has, and what its pods request.
pub async fn list_node_room(api: &Api) -> Result<Vec<NodeRoom>, Why> {
    let [nodes, pods] = ["nodes", "pods"]
        .map(|resource| list_request("/api/v1", resource, NamespaceScope::AllNamespaces));
    let running = ListParams::default().fields("status.phase!=Succeeded,status.phase!=Failed");
    let (nodes, pods) = tokio::try_join!(
        list_objects::<serde_json::Value>(api, &nodes, ListParams::default()),
        list_objects::<serde_json::Value>(api, &pods, running)
    )?;
    Ok(nodes
        .iter()
        .map(|node| NodeRoom::new(node, &pods))
        .collect())
}

/// Reads the nodes with these names. A node that is missing from the result does not exist any
/// more.
pub async fn get_nodes(api: &Api, names: impl IntoIterator<Item = &str>) -> Fact<Vec<Node>> {
    let gets = names.into_iter().map(|name| async move {
        let api_request = ApiRequest::get_core("nodes", None, name);
        api.get_object::<raw::RawNode>(&api_request).await
    });

    let mut nodes = Vec::new();
    for found in join_all(gets).await {
        match found {
            Ok(node) => nodes.push(node.into_model()),
            Err(api_error) if api_error.kind == FailureKind::NotFound => {}
            Err(api_error) => return Fact::Unknown(api_error.into()),
        }
    }
    Fact::Known(nodes)
}

/// Reads a `MariaDB` object of mariadb-operator; `None` if it does not exist or its API group is
/// not served.
pub async fn get_mariadb_object(
    api: &Api,
    group: OperatorApiGroup,
    namespace: &str,
    name: &str,
) -> Fact<Option<MariaDbObject>> {
    let api_request = ApiRequest {
        verb: "get",
        api_group_path: operator_group_path(group),
        resource: "mariadbs",
        namespace: Some(namespace),
        name: Some(name),
    };

    match api.get_object::<raw::RawMariaDb>(&api_request).await {
        Ok(found) => Fact::Known(Some(found.into_model(group))),
        Err(api_error) if api_error.kind == FailureKind::NotFound => Fact::Known(None),
        Err(api_error) => Fact::Unknown(api_error.into()),
    }
}

/// Lists the `MariaDB` objects of one API group, by namespace. Empty if the group is not served.
pub async fn list_mariadb_objects(
    api: &Api,
    group: OperatorApiGroup,
    scope: NamespaceScope<'_>,
) -> Fact<ByNamespace<MariaDbObject>> {
    let found = list_objects(
        api,
        &list_request(operator_group_path(group), "mariadbs", scope),
        ListParams::default(),
    )
    .await;
    convert_and_group_by_namespace(empty_if_not_found(found), |object: raw::RawMariaDb| {
        let view = object.into_model(group);
        Some((view.namespace.clone(), view))
    })
}

/// Lists mariadb-operator's backup objects of one kind, grouped by namespace. Each entry is a
/// cluster name and a backup of that cluster. The list is empty if the API server does not know the
/// kind.
pub async fn list_backups(
    api: &Api,
    group: OperatorApiGroup,
    kind: BackupKind,
    scope: NamespaceScope<'_>,
) -> Fact<ByNamespace<(String, OperatorBackup)>> {
    let found = list_objects(
        api,
        &list_request(operator_group_path(group), kind.resource_name(), scope),
        ListParams::default(),
    )
    .await;
    convert_and_group_by_namespace(
        empty_if_not_found(found),
        |object: raw::RawOperatorBackup| object.into_model(kind),
    )
}

/// Parses the JSON of a `Backup` or `PhysicalBackup` object. The Jobs that ran the backup are not
/// filled in.
#[must_use]
pub fn parse_operator_backup(
    object: &serde_json::Value,
    kind: BackupKind,
) -> Option<OperatorBackup> {
    let object: raw::RawOperatorBackup = serde_json::from_value(object.clone()).ok()?;
    object.into_model(kind).map(|(_, (_, backup))| backup)
}

/// Lists the Jobs that run backups of mariadb-operator, grouped by namespace.
pub async fn list_backup_runs(
    api: &Api,
    scope: NamespaceScope<'_>,
) -> Fact<ByNamespace<(BackupOwner, BackupRun)>> {
    let api_request = list_request("/apis/batch/v1", "jobs", scope);
    convert_and_group_by_namespace(
        list_objects(api, &api_request, ListParams::default()).await,
        raw::RawBackupJob::into_model,
    )
}

/// Returns the URL path of an API group of mariadb-operator. The version is always `v1alpha1`, the
/// only one that these groups have ever had.
pub(super) const fn operator_group_path(group: OperatorApiGroup) -> &'static str {
    match group {
        OperatorApiGroup::MariaDb => "/apis/k8s.mariadb.com/v1alpha1",
        OperatorApiGroup::Enterprise => "/apis/enterprise.mariadb.com/v1alpha1",
        OperatorApiGroup::Mmontes => "/apis/mariadb.mmontes.io/v1alpha1",
        OperatorApiGroup::MmontesDatabase => "/apis/database.mmontes.io/v1alpha1",
    }
}

/// Turns a 404 into an empty list: a kind that the API server does not know has no objects.
fn empty_if_not_found<T>(found: Result<Vec<T>, ApiError>) -> Result<Vec<T>, ApiError> {
    match found {
        Err(api_error) if api_error.kind == FailureKind::NotFound => Ok(Vec::new()),
        found => found,
    }
}

/// Lists all objects that match a label selector, and converts each with `convert`. If the request
/// fails, the result is [`Fact::Unknown`].
pub(super) async fn list_and_convert_by_label<R: DeserializeOwned, T>(
    api: &Api,
    api_request: &ApiRequest<'_>,
    label: &str,
    convert: impl Fn(R) -> T,
) -> Fact<Vec<T>> {
    let found = list_objects::<R>(api, api_request, ListParams::default().labels(label)).await;
    Fact::from(
        found
            .map(|found| found.into_iter().map(convert).collect())
            .map_err(Into::into),
    )
}

pub(super) fn group_by_namespace<T>(found: impl Iterator<Item = (String, T)>) -> ByNamespace<T> {
    let mut result = ByNamespace::new();
    for (namespace, object) in found {
        result.entry(namespace).or_default().push(object);
    }
    result
}

pub(super) fn convert_and_group_by_namespace<R, T>(
    found: Result<Vec<R>, ApiError>,
    convert: impl Fn(R) -> Option<(String, T)>,
) -> Fact<ByNamespace<T>> {
    Fact::from(
        found
            .map(|found| group_by_namespace(found.into_iter().filter_map(convert)))
            .map_err(Into::into),
    )
}

#[derive(Deserialize)]
pub(super) struct ListPage<T> {
    #[serde(default)]
    pub metadata: PageMetadata,
    // The API server writes null for an empty list of some kinds.
    pub items: Option<Vec<T>>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct PageMetadata {
    #[serde(rename = "continue")]
    pub continue_token: Option<String>,
    /// The version of the list, from which a watch continues.
    pub resource_version: String,
}

/// Reads all pages of a list. If the continue token expires between two pages (410), the list is
/// restarted once.
pub(super) async fn list_objects<T: DeserializeOwned>(
    api: &Api,
    api_request: &ApiRequest<'_>,
    params: ListParams,
) -> Result<Vec<T>, ApiError> {
    match read_all_pages(api, api_request, params.clone()).await {
        Err(api_error) if api_error.code == Some(410) => {
            read_all_pages(api, api_request, params).await
        }
        result => result,
    }
}

async fn read_all_pages<T: DeserializeOwned>(
    api: &Api,
    api_request: &ApiRequest<'_>,
    params: ListParams,
) -> Result<Vec<T>, ApiError> {
    let mut params = params.limit(PAGE_SIZE);
    let mut items = Vec::new();
    loop {
        let page: ListPage<T> = api.get_list_page(api_request, &params).await?;
        items.extend(page.items.unwrap_or_default());
        match page.metadata.continue_token.filter(|next| !next.is_empty()) {
            Some(next) => params.continue_token = Some(next),
            None => return Ok(items),
        }
    }
}

/// Reads one pod; `None` if it does not exist.
pub async fn get_pod(api: &Api, namespace: &str, name: &str) -> Result<Option<Pod>, Failure> {
    let api_request = ApiRequest::get_core("pods", Some(namespace), name);

    match api.get_object::<raw::RawPod>(&api_request).await {
        Ok(pod) => Ok(pod.into_model().map(|(_, owned)| owned.pod)),
        Err(api_error) if api_error.kind == FailureKind::NotFound => Ok(None),
        Err(api_error) => Err(api_error.into()),
    }
}

/// Lists the JSON of the `ConfigMaps` that match a label selector.
pub async fn list_config_maps(
    api: &Api,
    namespace: &str,
    selector: &str,
) -> Result<Vec<serde_json::Value>, Failure> {
    let api_request = list_request(
        "/api/v1",
        "configmaps",
        NamespaceScope::Namespace(namespace),
    );
    Ok(list_objects(api, &api_request, ListParams::default().labels(selector)).await?)
}

/// Lists the JSON of the `ConfigMaps` that hold operation journals. If the request fails, the
/// result is [`Fact::Unknown`].
pub async fn list_journals(api: &Api, scope: NamespaceScope<'_>) -> Fact<Vec<serde_json::Value>> {
    let (key, value) = JOURNAL_LABEL;
    let params = ListParams::default().labels(&format!("{key}={value}"));
    let found: Result<_, ApiError> =
        list_objects(api, &list_request("/api/v1", "configmaps", scope), params).await;
    found.map_err(Why::from).into()
}
