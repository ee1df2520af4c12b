//! Other clients that write a StatefulSet: owners, GitOps tools, charts, autoscalers.

use kube::core::params::ListParams;
use serde::Deserialize;
use serde_json::Value;

use model::fact::Fact;
use model::failure::FailureKind;
use model::kubernetes::gitops::GitOpsOwner;
use model::kubernetes::other_controllers::{Autoscaler, OtherControllers};
use model::operator::OperatorApiGroup;

use crate::writes::{ResourceKind, read_object};
use crate::{Api, ApiRequest, objects};

const HPA_GROUP_AND_RESOURCE: (&str, &str) = ("/apis/autoscaling/v2", "horizontalpodautoscalers");
const VPA_GROUP_AND_RESOURCE: (&str, &str) =
    ("/apis/autoscaling.k8s.io/v1", "verticalpodautoscalers");

#[derive(Deserialize)]
struct RawAutoscaler {
    metadata: AutoscalerMetadata,
    spec: AutoscalerSpec,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AutoscalerMetadata {
    name: String,
    #[serde(default)]
    owner_references: Vec<AutoscalerObjectRef>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AutoscalerSpec {
    /// The target of a HorizontalPodAutoscaler.
    scale_target_ref: Option<AutoscalerObjectRef>,
    /// The target of a VerticalPodAutoscaler.
    target_ref: Option<AutoscalerObjectRef>,
    update_policy: Option<UpdatePolicy>,
}

#[derive(Deserialize)]
struct AutoscalerObjectRef {
    kind: String,
    name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct UpdatePolicy {
    update_mode: Option<String>,
}

/// Finds other controllers that may change a StatefulSet, such as GitOps tools and autoscalers.
/// They are detected from its labels and annotations, and from the autoscalers in its namespace.
pub async fn find_other_controllers(api: &Api, namespace: &str, set: &Value) -> OtherControllers {
    let metadata = &set["metadata"];
    let name = metadata["name"].as_str().unwrap_or_default();

    let horizontal = list_autoscalers(api, namespace, HPA_GROUP_AND_RESOURCE, |scaler| {
        scaler.into_horizontal_autoscaler(name)
    });
    let vertical = list_autoscalers(api, namespace, VPA_GROUP_AND_RESOURCE, |scaler| {
        scaler.into_vertical_autoscaler(name)
    });
    let (horizontal_autoscalers, vertical_autoscalers, owner) = futures::future::join3(
        horizontal,
        vertical,
        read_owning_mariadb(api, namespace, metadata),
    )
    .await;

    let objects = || [set].into_iter().chain(&owner);
    let gitops_owner = objects().find_map(GitOpsOwner::of_object);
    let helm_release = objects()
        .find_map(|it| it["metadata"]["annotations"]["meta.helm.sh/release-name"].as_str())
        .map(str::to_owned);
    OtherControllers {
        gitops_owner,
        helm_release,
        horizontal_autoscalers,
        vertical_autoscalers,
    }
}

/// The owner reference of a StatefulSet that mariadb-operator runs.
#[must_use]
pub fn find_owning_mariadb(metadata: &Value) -> Option<&Value> {
    let owners = metadata["ownerReferences"].as_array()?;
    owners
        .iter()
        .find(|owner| owner["kind"] == "MariaDB" && owner["controller"] == true)
}

/// Reads the `MariaDB` object that owns the StatefulSet. It matters because a tool that changes the
/// `MariaDB` object also changes the StatefulSet, through mariadb-operator.
async fn read_owning_mariadb(api: &Api, namespace: &str, metadata: &Value) -> Option<Value> {
    let owner = find_owning_mariadb(metadata)?;
    let group = OperatorApiGroup::from_api_version(owner["apiVersion"].as_str()?)?;
    read_object(
        api,
        ResourceKind::MariaDbs(group),
        namespace,
        owner["name"].as_str()?,
    )
    .await
    .ok()
}

async fn list_autoscalers(
    api: &Api,
    namespace: &str,
    kind: (&'static str, &'static str),
    convert: impl Fn(RawAutoscaler) -> Option<Autoscaler>,
) -> Fact<Vec<Autoscaler>> {
    let api_request = ApiRequest {
        verb: "list",
        api_group_path: kind.0,
        resource: kind.1,
        namespace: Some(namespace),
        name: None,
    };
    match objects::list_objects::<RawAutoscaler>(api, &api_request, ListParams::default()).await {
        Ok(scalers) => Fact::Known(scalers.into_iter().filter_map(convert).collect()),
        // This kind of autoscaler is not installed.
        Err(api_error) if api_error.kind == FailureKind::NotFound => Fact::Known(Vec::new()),
        Err(api_error) => Fact::Unknown(api_error.into()),
    }
}

impl AutoscalerObjectRef {
    fn refers_to(&self, set: &str) -> bool {
        matches!(self.kind.as_str(), "StatefulSet" | "Deployment" | "MariaDB") && self.name == set
    }
}

impl RawAutoscaler {
    fn into_horizontal_autoscaler(self, set: &str) -> Option<Autoscaler> {
        self.spec
            .scale_target_ref
            .filter(|target| target.refers_to(set))?;
        let keda = self
            .metadata
            .owner_references
            .into_iter()
            .find(|owner| owner.kind == "ScaledObject");
        Some(
            keda.map_or(Autoscaler::Horizontal(self.metadata.name), |owner| {
                Autoscaler::Keda(owner.name)
            }),
        )
    }

    /// Converts a VerticalPodAutoscaler that may evict the pods of the StatefulSet `set`. Returns
    /// `None` for an autoscaler that only makes recommendations, or only sets the resources of new
    /// pods.
    fn into_vertical_autoscaler(self, set: &str) -> Option<Autoscaler> {
        self.spec
            .target_ref
            .filter(|target| target.refers_to(set))?;
        let mode = self
            .spec
            .update_policy
            .and_then(|policy| policy.update_mode);
        let evicts = !matches!(mode.as_deref(), Some("Off" | "Initial"));
        evicts.then_some(Autoscaler::Vertical(self.metadata.name))
    }
}
