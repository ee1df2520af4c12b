//! Deployments that run MariaDB. No command works on them, so the error message names them.

use kube::core::params::ListParams;
use serde::Deserialize;
use serde_json::Value;

use crate::failure::{Failure, FailureKind};

use super::objects::{NamespaceScope, list_objects, list_request};
use super::{Api, raw};

/// A Deployment with a MariaDB server in its pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MariaDbDeployment {
    pub namespace: String,
    pub name: String,
    pub mounted_pvc_names: Vec<String>,
}

impl MariaDbDeployment {
    /// Parses a Deployment; `None` if it does not run MariaDB.
    fn from_json(object: &Value) -> Option<Self> {
        // A Deployment has the same pod template as a StatefulSet, so the same detection works.
        raw::RawWorkload::deserialize(object).ok()?.into_model()?;

        let text = |value: &Value| value.as_str().map(str::to_owned);
        let volumes = object["spec"]["template"]["spec"]["volumes"]
            .as_array()
            .into_iter()
            .flatten();
        Some(Self {
            namespace: text(&object["metadata"]["namespace"])?,
            name: text(&object["metadata"]["name"])?,
            mounted_pvc_names: volumes
                .filter_map(|volume| text(&volume["persistentVolumeClaim"]["claimName"]))
                .collect(),
        })
    }

    /// A message that says that this Deployment is not supported, and where its data is stored.
    #[must_use]
    pub fn unsupported_message(&self) -> String {
        let Self {
            namespace,
            name,
            mounted_pvc_names,
        } = self;
        let data = match mounted_pvc_names.as_slice() {
            [] => "no PersistentVolumeClaim: its data is deleted with its pod".to_owned(),
            claims => format!("PersistentVolumeClaim {}", claims.join(", ")),
        };
        format!(
            "Deployment {name} in namespace {namespace} runs MariaDB on {data}; `kubectl mariadb` works on StatefulSets only"
        )
    }
}

/// Lists the Deployments that run MariaDB. Without the permission to list them, the result is
/// empty.
pub async fn list_mariadb_deployments(
    api: &Api,
    scope: NamespaceScope<'_>,
) -> Vec<MariaDbDeployment> {
    let found: Vec<Value> = list_objects(
        api,
        &list_request("/apis/apps/v1", "deployments", scope),
        ListParams::default(),
    )
    .await
    .unwrap_or_default();
    found
        .iter()
        .filter_map(MariaDbDeployment::from_json)
        .collect()
}

/// Replaces a "no StatefulSet found" failure with a more helpful one if MariaDB runs in a
/// Deployment. `name` is the cluster name that the user gave.
pub async fn explain_unsupported_deployment(
    api: &Api,
    scope: NamespaceScope<'_>,
    name: Option<&str>,
    failure: Failure,
) -> Failure {
    if failure.kind != FailureKind::NotFound {
        return failure;
    }

    let found = list_mariadb_deployments(api, scope).await;
    let Some(deployment) = found
        .iter()
        .find(|found| name.is_none_or(|name| name == found.name))
    else {
        return failure;
    };

    let kubectl_target = format!("-n {} deploy/{}", deployment.namespace, deployment.name);
    Failure::new(FailureKind::NotFound, deployment.unsupported_message())
        .with_hint(format!("a client: `kubectl exec -it {kubectl_target} -- mariadb -u root -p`; its log: `kubectl logs {kubectl_target}`"))
}

#[cfg(test)]
mod tests;
