//! Deployments that run MariaDB. No command works on them, so the error message names them.

use kube::core::params::ListParams;
use serde::Deserialize;
use serde_json::Value;

use crate::failure::{Failure, Kind};

use super::objects::{Scope, list, listing};
use super::{Api, raw};

/// A Deployment with a MariaDB server in its pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deployment {
    pub namespace: String,
    pub name: String,
    /// The PersistentVolumeClaims that its pods mount.
    pub claims: Vec<String>,
}

impl Deployment {
    /// `None`: it runs something else.
    fn read(object: &Value) -> Option<Self> {
        // Its pod template is that of a StatefulSet.
        raw::StatefulSet::deserialize(object).ok()?.into_model()?;
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let volumes = object["spec"]["template"]["spec"]["volumes"]
            .as_array()
            .into_iter()
            .flatten();
        Some(Self {
            namespace: text(&object["metadata"]["namespace"])?,
            name: text(&object["metadata"]["name"])?,
            claims: volumes
                .filter_map(|volume| text(&volume["persistentVolumeClaim"]["claimName"]))
                .collect(),
        })
    }

    /// A message that names it and the place of its data.
    #[must_use]
    pub fn told(&self) -> String {
        let Self {
            namespace,
            name,
            claims,
        } = self;
        let data = match claims.as_slice() {
            [] => "no PersistentVolumeClaim: its data is deleted with its pod".to_owned(),
            claims => format!("PersistentVolumeClaim {}", claims.join(", ")),
        };
        format!(
            "Deployment {name} in namespace {namespace} runs MariaDB on {data}; `kubectl mariadb` works on StatefulSets only"
        )
    }
}

/// Those of a namespace, or of all. Optional: without the permission to list them, the list is empty.
pub async fn deployments(api: &Api, scope: Scope<'_>) -> Vec<Deployment> {
    let found: Vec<Value> = list(
        api,
        &listing("/apis/apps/v1", "deployments", scope),
        ListParams::default(),
    )
    .await
    .unwrap_or_default();
    found.iter().filter_map(Deployment::read).collect()
}

/// The failure if no StatefulSet was found: `failure`, or that a Deployment runs the server. `name`: the name that the user gave.
pub async fn instead_of(
    api: &Api,
    scope: Scope<'_>,
    name: Option<&str>,
    failure: Failure,
) -> Failure {
    if failure.kind != Kind::NotFound {
        return failure;
    }
    let found = deployments(api, scope).await;
    let Some(one) = found
        .iter()
        .find(|found| name.is_none_or(|name| name == found.name))
    else {
        return failure;
    };
    let place = format!("-n {} deploy/{}", one.namespace, one.name);
    Failure::new(Kind::NotFound, one.told())
        .hint(format!("a client: `kubectl exec -it {place} -- mariadb -u root -p`; its log: `kubectl logs {place}`"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_deployment_is_one_of_mariadb_by_its_template() {
        let deployment = |image: &str, folder: &str| {
            json!({
                "metadata": { "name": "mariadb", "namespace": "shop" },
                "spec": { "selector": { "matchLabels": { "app": "mariadb" } }, "strategy": { "type": "Recreate" }, "template": { "spec": {
                    "containers": [{ "name": "db", "image": image, "volumeMounts": [{ "name": "data", "mountPath": folder }] }],
                    "volumes": [{ "name": "data", "persistentVolumeClaim": { "claimName": "mariadb-pvc" } }],
                } } },
            })
        };
        let found = Deployment::read(&deployment("mariadb:11.8", "/var/lib/mysql")).unwrap();
        assert_eq!(
            (found.name.as_str(), found.claims.as_slice()),
            ("mariadb", &["mariadb-pvc".to_owned()][..])
        );
        assert_eq!(
            Deployment::read(&deployment("wordpress:6", "/var/www/html")),
            None
        );
    }
}
