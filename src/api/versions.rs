//! Versions of Kubernetes and mariadb-operator. All of them are optional: without permission they are unknown.

use serde::Deserialize;

use crate::model::fact::Fact;
use crate::model::operator_version::OperatorDeployment;

use super::objects::{Scope, extra_list, listing};
use super::raw::Metadata;
use super::{Api, ApiRequest};

/// The label of the operator's own Deployment. Its webhook and certificate controller have other names.
const OPERATOR: &str = "app.kubernetes.io/name=mariadb-operator";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ServerVersion {
    git_version: String,
}

/// The version of the API server, `v1.34.4`.
pub async fn kubernetes(api: &Api) -> Fact<String> {
    let ask = ApiRequest {
        verb: "get",
        group: "",
        resource: "version",
        namespace: None,
        name: None,
    };
    let request = http::Request::get("/version")
        .body(Vec::new())
        .map_err(kube::core::request::Error::BuildRequest);
    let said = api.ask::<ServerVersion>(&ask, request).await;
    Fact::from(said.map(|version| version.git_version).map_err(Into::into))
}

#[derive(Deserialize)]
struct RawDeployment {
    metadata: Metadata,
    spec: DeploymentSpec,
}

#[derive(Deserialize)]
struct DeploymentSpec {
    template: DeploymentTemplate,
}

#[derive(Deserialize)]
struct DeploymentTemplate {
    spec: PodSpec,
}

#[derive(Deserialize)]
struct PodSpec {
    containers: Vec<OperatorContainer>,
}

#[derive(Deserialize)]
struct OperatorContainer {
    #[serde(default)]
    image: String,
}

/// Every mariadb-operator in this Kubernetes cluster, but not the Enterprise Operator, which has another label.
pub async fn operators(api: &Api) -> Fact<Vec<OperatorDeployment>> {
    let ask = listing("/apis/apps/v1", "deployments", Scope::AllNamespaces);
    extra_list(api, &ask, OPERATOR, |deployment: RawDeployment| {
        let image = deployment
            .spec
            .template
            .spec
            .containers
            .into_iter()
            .next()
            .map(|container| container.image);
        let (namespace, name) = deployment.metadata.place();
        OperatorDeployment {
            namespace,
            name,
            image: image.unwrap_or_default(),
        }
    })
    .await
}
