//! PVCs with their sizes and labels, their PersistentVolumes and StorageClasses, and the pods that
//! mount them.

use k8s_openapi::api::core::v1::ObjectReference;
use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use jiff::Timestamp;
use kube::core::params::ListParams;
use serde::Deserialize;

use model::cluster::applications::pods::claim_names;
use model::cluster::audit::ProvisioningClass;
use model::fact::Fact;
use model::failure::FailureKind;
use model::volumes::claims::{PodsByPvc, PvcDetails, ReservedVolume, StorageClass};

use crate::error::ApiError;
use crate::objects::raw::{self, NamedObject};
use crate::objects::{
    ByNamespace, NamespaceScope, convert_and_group_by_namespace, group_by_namespace, list_objects,
    list_request,
};
use crate::{Api, ApiRequest};

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct VolumeMetadata {
    name: String,
    namespace: String,
    uid: String,
    deletion_timestamp: Option<Timestamp>,
    creation_timestamp: Option<Timestamp>,
    labels: BTreeMap<String, String>,
    annotations: MoveAnnotations,
    owner_references: Vec<VolumeOwner>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct MoveAnnotations {
    #[serde(rename = "kubectl-mariadb/former-volume-of")]
    former_volume_of: Option<String>,
    #[serde(rename = "kubectl-mariadb/replaced-by")]
    replaced_by: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct VolumeOwner {
    kind: String,
    name: String,
}

#[derive(Deserialize)]
struct RawClaim {
    metadata: VolumeMetadata,
    #[serde(default)]
    spec: RawClaimSpec,
    #[serde(default)]
    status: RawClaimStatus,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct RawClaimSpec {
    resources: ClaimResources,
    storage_class_name: Option<String>,
    #[serde(flatten)]
    origin: crate::objects::raw::VolumeOrigin,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ClaimResources {
    requests: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct RawClaimStatus {
    phase: String,
    capacity: BTreeMap<String, String>,
    conditions: Vec<ClaimCondition>,
    allocated_resource_statuses: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct ClaimCondition {
    r#type: String,
    status: String,
}

impl RawClaim {
    fn into_namespaced_model(mut self) -> (String, PvcDetails) {
        (
            std::mem::take(&mut self.metadata.namespace),
            self.into_model(),
        )
    }

    fn into_model(self) -> PvcDetails {
        let Self {
            metadata,
            mut spec,
            mut status,
        } = self;
        let owning_pod = metadata
            .owner_references
            .into_iter()
            .find(|owner| owner.kind == "Pod");
        let true_conditions = status
            .conditions
            .into_iter()
            .filter(|condition| condition.status == "True");

        PvcDetails {
            name: metadata.name,
            uid: metadata.uid,
            labels: metadata.labels,
            successor: (metadata.annotations.former_volume_of).or(metadata.annotations.replaced_by),
            deletion_timestamp: metadata.deletion_timestamp,
            owner_pod: owning_pod.map(|pod| pod.name),
            is_blank: spec.origin.is_blank(&status.phase),
            phase: status.phase,
            requested_size: spec.resources.requests.remove("storage"),
            capacity: status.capacity.remove("storage"),
            storage_class: spec.storage_class_name.filter(|name| !name.is_empty()),
            volume_name: spec.origin.volume_name(),
            conditions: true_conditions.map(|condition| condition.r#type).collect(),
            resize_status: status.allocated_resource_statuses.remove("storage"),
        }
    }
}

/// Lists the PVCs of each namespace, sorted by name.
pub async fn list_pvc_details_by_namespace(
    api: &Api,
    scope: NamespaceScope<'_>,
) -> Fact<ByNamespace<PvcDetails>> {
    let found = list_objects::<RawClaim>(
        api,
        &list_request("/api/v1", "persistentvolumeclaims", scope),
        ListParams::default(),
    )
    .await;

    let group_and_sort = |claims: Vec<RawClaim>| {
        let mut claims =
            group_by_namespace(claims.into_iter().map(RawClaim::into_namespaced_model));
        claims
            .values_mut()
            .for_each(|claims| claims.sort_by(|a, b| a.name.cmp(&b.name)));
        claims
    };
    Fact::from(found.map(group_and_sort).map_err(Into::into))
}

/// Lists the PVCs of one namespace, sorted by name.
pub async fn list_pvc_details(api: &Api, namespace: &str) -> Fact<Vec<PvcDetails>> {
    list_pvc_details_by_namespace(api, NamespaceScope::Namespace(namespace))
        .await
        .map(|mut found| found.remove(namespace).unwrap_or_default())
}

/// Lists, by namespace and PVC, the names of the pods that mount each PVC. Pods that have ended are
/// ignored.
pub async fn list_pvc_mounts_by_namespace(
    api: &Api,
    scope: NamespaceScope<'_>,
) -> Fact<BTreeMap<String, PodsByPvc>> {
    let found = list_objects::<raw::RawPod>(
        api,
        &list_request("/api/v1", "pods", scope),
        ListParams::default(),
    )
    .await;

    let request = list_request("/apis/apps/v1", "deployments", scope);
    let deployments =
        match list_objects::<serde_json::Value>(api, &request, ListParams::default()).await {
            Ok(deployments) => deployments,
            // The roles for StatefulSets need not allow this.
            Err(error) if error.kind == FailureKind::Forbidden => Vec::new(),
            Err(error) => return Fact::Unknown(error.into()),
        };

    let by_claim = |pods: Vec<raw::RawPod>| {
        let mut mounts = BTreeMap::<String, PodsByPvc>::new();
        for (namespace, pod) in pods
            .into_iter()
            .filter_map(raw::RawPod::into_model)
            .map(|(namespace, owned)| (namespace, owned.pod))
        {
            if matches!(pod.phase.as_str(), "Succeeded" | "Failed") {
                continue;
            }
            let namespace_mounts = mounts.entry(namespace).or_default();
            for claim in pod.claim_names {
                namespace_mounts
                    .entry(claim)
                    .or_default()
                    .insert(pod.name.clone());
            }
        }
        for deployment in &deployments {
            add_claims_of_deployment(&mut mounts, deployment);
        }
        mounts
    };
    Fact::from(found.map(by_claim).map_err(Into::into))
}

/// A Deployment needs its PVCs even while it has no pod.
fn add_claims_of_deployment(
    mounts: &mut BTreeMap<String, PodsByPvc>,
    deployment: &serde_json::Value,
) {
    let metadata = |field: &str| deployment["metadata"][field].as_str().unwrap_or_default();

    let users = mounts.entry(metadata("namespace").to_owned()).or_default();
    for claim in claim_names(&deployment["spec"]["template"]) {
        users
            .entry(claim.to_owned())
            .or_insert_with(|| [format!("deployment/{}", metadata("name"))].into());
    }
}

/// The names of the pods that mount each PVC of one namespace.
pub async fn list_pods_by_mounted_pvc(api: &Api, namespace: &str) -> Fact<PodsByPvc> {
    list_pvc_mounts_by_namespace(api, NamespaceScope::Namespace(namespace))
        .await
        .map(|mut found| found.remove(namespace).unwrap_or_default())
}

/// The names of all StatefulSets, whether they run MariaDB or not, by namespace.
pub async fn list_stateful_set_names(
    api: &Api,
    scope: NamespaceScope<'_>,
) -> Fact<BTreeMap<String, BTreeSet<String>>> {
    let found = list_objects::<NamedObject>(
        api,
        &list_request("/apis/apps/v1", "statefulsets", scope),
        ListParams::default(),
    )
    .await;
    let by_namespace = |sets: Vec<NamedObject>| {
        let mut names = BTreeMap::<String, BTreeSet<String>>::new();
        for (namespace, name) in sets
            .into_iter()
            .map(|set| set.metadata.into_namespace_and_name())
        {
            names.entry(namespace).or_default().insert(name);
        }
        names
    };
    Fact::from(found.map(by_namespace).map_err(Into::into))
}

#[derive(Deserialize)]
struct RawStorageClass {
    metadata: VolumeMetadata,
    #[serde(rename = "allowVolumeExpansion", default)]
    allows_expansion: Option<bool>,
    #[serde(default)]
    parameters: BTreeMap<String, String>,
}

pub async fn list_provisioning_classes(api: &Api) -> Fact<Vec<ProvisioningClass>> {
    let request = list_request(
        "/apis/storage.k8s.io/v1",
        "storageclasses",
        NamespaceScope::AllNamespaces,
    );
    let found = list_objects::<serde_json::Value>(api, &request, ListParams::default()).await;

    let parse = |class: &serde_json::Value| {
        let metadata = &class["metadata"];
        (class["provisioner"] != "kubernetes.io/no-provisioner").then_some(ProvisioningClass {
            name: metadata["name"].as_str()?.to_owned(),
            is_default: metadata["annotations"]["storageclass.kubernetes.io/is-default-class"]
                == "true",
        })
    };
    Fact::from(
        found
            .map(|all| all.iter().filter_map(parse).collect())
            .map_err(Into::into),
    )
}

/// The class of each PersistentVolume that no PVC has.
pub async fn list_classes_of_available_volumes(api: &Api) -> Fact<Vec<String>> {
    let request = list_request(
        "/api/v1",
        "persistentvolumes",
        NamespaceScope::AllNamespaces,
    );
    let found = list_objects::<serde_json::Value>(api, &request, ListParams::default()).await;
    let class = |it: &serde_json::Value| {
        (it["status"]["phase"] == "Available").then(|| {
            it["spec"]["storageClassName"]
                .as_str()
                .unwrap_or_default()
                .to_owned()
        })
    };
    Fact::from(
        found
            .map(|all| all.iter().filter_map(class).collect())
            .map_err(Into::into),
    )
}

/// Reads a StorageClass; `None` if it does not exist.
pub async fn get_storage_class(api: &Api, name: &str) -> Fact<Option<StorageClass>> {
    let api_request = ApiRequest {
        verb: "get",
        api_group_path: "/apis/storage.k8s.io/v1",
        resource: "storageclasses",
        namespace: None,
        name: Some(name),
    };
    let found = none_if_not_found(api.get_object::<RawStorageClass>(&api_request).await);

    let into_model = |class: RawStorageClass| StorageClass {
        name: class.metadata.name,
        allows_expansion: class.allows_expansion == Some(true),
        is_shared: class
            .parameters
            .iter()
            .any(|(key, value)| key.eq_ignore_ascii_case("shared") && value == "yes"),
    };
    Fact::from(found.map(|class| class.map(into_model)).map_err(Into::into))
}

#[derive(Deserialize)]
struct RawVolume {
    metadata: VolumeMetadata,
    #[serde(default)]
    spec: VolumeSpec,
    #[serde(default)]
    status: VolumeStatus,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct VolumeStatus {
    phase: String,
    last_phase_transition_time: Option<Timestamp>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct VolumeSpec {
    persistent_volume_reclaim_policy: String,
    claim_ref: Option<ObjectReference>,
    storage_class_name: String,
    access_modes: Vec<String>,
    capacity: BTreeMap<String, String>,
}

/// The reclaim policy of each of these `PersistentVolume`s, by name. Those that do not exist are
/// left out.
pub async fn get_reclaim_policies(
    api: &Api,
    names: BTreeSet<&str>,
) -> Fact<BTreeMap<String, String>> {
    let policy = |it: RawVolume| (it.metadata.name, it.spec.persistent_volume_reclaim_policy);
    let found = get_volumes(api, names).await.map_err(Into::into);
    Fact::from(found.map(|it| it.into_iter().map(policy).collect()))
}

pub struct RetainedVolume {
    /// The name of the future PVC for which it is reserved.
    pub reserved_for: Option<String>,
    pub capacity: Option<String>,
}

/// Those of the volumes that are known to have the policy `Retain`.
pub async fn get_retained_volumes(
    api: &Api,
    names: BTreeSet<&str>,
) -> BTreeMap<String, RetainedVolume> {
    let found = get_volumes(api, names).await.into_iter().flatten();
    found
        .filter(|it| it.spec.persistent_volume_reclaim_policy == "Retain")
        .map(|volume| {
            let reservation = volume.spec.claim_ref.filter(|it| it.uid.is_none());
            let retained = RetainedVolume {
                reserved_for: reservation.and_then(|it| it.name),
                capacity: volume.spec.capacity.get("storage").cloned(),
            };
            (volume.metadata.name, retained)
        })
        .collect()
}

async fn get_volumes(api: &Api, names: BTreeSet<&str>) -> Result<Vec<RawVolume>, ApiError> {
    let gets = names.into_iter().map(|name| async move {
        let api_request = ApiRequest::get_core("persistentvolumes", None, name);
        none_if_not_found(api.get_object::<RawVolume>(&api_request).await)
    });
    join_all(gets)
        .await
        .into_iter()
        .filter_map(Result::transpose)
        .collect()
}

async fn list_volumes(api: &Api) -> Result<Vec<RawVolume>, ApiError> {
    let request = list_request(
        "/api/v1",
        "persistentvolumes",
        NamespaceScope::AllNamespaces,
    );
    list_objects(api, &request, ListParams::default()).await
}

/// The volumes that are kept for a PVC, should that be missing, by the namespace of the PVC.
pub async fn list_reserved_volumes(api: &Api) -> Fact<ByNamespace<ReservedVolume>> {
    let reserved = |RawVolume {
                        metadata,
                        mut spec,
                        status,
                    }| {
        let claim = spec.claim_ref.filter(|it| {
            metadata.deletion_timestamp.is_none()
                && (it.uid.is_none() || spec.persistent_volume_reclaim_policy == "Retain")
        })?;
        let volume = ReservedVolume {
            claim_uid: claim.uid,
            created_at: metadata.creation_timestamp,
            released_at: status
                .last_phase_transition_time
                .filter(|_| status.phase == "Released"),
            name: metadata.name,
            claim: claim.name?,
            capacity: spec.capacity.remove("storage")?,
            storage_class: spec.storage_class_name,
            access_modes: spec.access_modes,
        };
        Some((claim.namespace?, volume))
    };
    convert_and_group_by_namespace(list_volumes(api).await, reserved)
}

/// Lists the reclaim policy of every `PersistentVolume`, by name.
pub async fn list_reclaim_policies(api: &Api) -> Fact<BTreeMap<String, String>> {
    let found = list_volumes(api).await;
    let policy = |volume: RawVolume| {
        (
            volume.metadata.name,
            volume.spec.persistent_volume_reclaim_policy,
        )
    };
    Fact::from(
        found
            .map(|volumes| volumes.into_iter().map(policy).collect())
            .map_err(Into::into),
    )
}

fn none_if_not_found<T>(found: Result<T, ApiError>) -> Result<Option<T>, ApiError> {
    match found {
        Ok(object) => Ok(Some(object)),
        Err(api_error) if api_error.kind == FailureKind::NotFound => Ok(None),
        Err(api_error) => Err(api_error),
    }
}
