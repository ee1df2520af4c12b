//! Other clients that write a StatefulSet: owners, GitOps tools, charts, autoscalers.

use kube::core::params::ListParams;
use serde::Deserialize;
use serde_json::Value;

use crate::failure::Kind;
use crate::model::custody::{Autoscaler, Custody};
use crate::model::fact::Fact;
use crate::model::gitops::GitOps;
use crate::model::operator::ApiGroup;

use super::writes::{Resource, read};
use super::{Api, ApiRequest, objects};

const HORIZONTAL: (&str, &str) = ("/apis/autoscaling/v2", "horizontalpodautoscalers");
const VERTICAL: (&str, &str) = ("/apis/autoscaling.k8s.io/v1", "verticalpodautoscalers");

#[derive(Deserialize)]
struct Scaler {
    metadata: ScalerMetadata,
    spec: ScalerSpec,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ScalerMetadata {
    name: String,
    #[serde(default)]
    owner_references: Vec<ScalerTarget>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ScalerSpec {
    /// In a HorizontalPodAutoscaler.
    scale_target_ref: Option<ScalerTarget>,
    /// In a VerticalPodAutoscaler.
    target_ref: Option<ScalerTarget>,
    update_policy: Option<UpdatePolicy>,
}

#[derive(Deserialize)]
struct ScalerTarget {
    kind: String,
    name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct UpdatePolicy {
    update_mode: Option<String>,
}

/// Reads them from the StatefulSet as the API server returned it, and lists the autoscalers of its namespace.
pub async fn custody(api: &Api, namespace: &str, set: &Value) -> Custody {
    let metadata = &set["metadata"];
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let helm = text(&metadata["annotations"]["meta.helm.sh/release-name"]);
    let name = metadata["name"].as_str().unwrap_or_default();
    let horizontal = autoscalers(api, namespace, HORIZONTAL, |scaler| scaler.horizontal(name));
    let vertical = autoscalers(api, namespace, VERTICAL, |scaler| scaler.vertical(name));
    let (horizontal, vertical, owner) =
        futures::future::join3(horizontal, vertical, owner(api, namespace, metadata)).await;
    let gitops = gitops(metadata).or_else(|| gitops(&owner?["metadata"]));
    Custody {
        gitops,
        gitops_paused: false,
        helm,
        horizontal,
        vertical,
    }
}

/// The object of mariadb-operator that owns the StatefulSet: a client that writes the object changes the StatefulSet.
async fn owner(api: &Api, namespace: &str, metadata: &Value) -> Option<Value> {
    let owners = metadata["ownerReferences"].as_array()?;
    let owner = owners
        .iter()
        .find(|owner| owner["kind"] == "MariaDB" && owner["controller"] == true)?;
    let group = ApiGroup::of_api_version(owner["apiVersion"].as_str()?)?;
    read(
        api,
        Resource::MariaDbs(group),
        namespace,
        owner["name"].as_str()?,
    )
    .await
    .ok()
}

fn gitops(metadata: &Value) -> Option<GitOps> {
    GitOps::of(
        |name| metadata["labels"][name].as_str(),
        metadata["annotations"]["argocd.argoproj.io/tracking-id"].as_str(),
    )
}

async fn autoscalers(
    api: &Api,
    namespace: &str,
    kind: (&'static str, &'static str),
    of: impl Fn(Scaler) -> Option<Autoscaler>,
) -> Fact<Vec<Autoscaler>> {
    let ask = ApiRequest {
        verb: "list",
        group: kind.0,
        resource: kind.1,
        namespace: Some(namespace),
        name: None,
    };
    match objects::list::<Scaler>(api, &ask, ListParams::default()).await {
        Ok(scalers) => Fact::Known(scalers.into_iter().filter_map(of).collect()),
        // Not installed.
        Err(trouble) if trouble.kind == Kind::NotFound => Fact::Known(Vec::new()),
        Err(trouble) => Fact::Unknown(trouble.into()),
    }
}

impl ScalerTarget {
    fn is(&self, set: &str) -> bool {
        matches!(self.kind.as_str(), "StatefulSet" | "MariaDB") && self.name == set
    }
}

impl Scaler {
    fn horizontal(self, set: &str) -> Option<Autoscaler> {
        self.spec.scale_target_ref.filter(|target| target.is(set))?;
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

    /// One that only recommends, or sets resources only at creation, replaces no pod.
    fn vertical(self, set: &str) -> Option<Autoscaler> {
        self.spec.target_ref.filter(|target| target.is(set))?;
        let mode = self
            .spec
            .update_policy
            .and_then(|policy| policy.update_mode);
        let evicts = !matches!(mode.as_deref(), Some("Off" | "Initial"));
        evicts.then_some(Autoscaler::Vertical(self.metadata.name))
    }
}
