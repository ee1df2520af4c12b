//! Versions of Kubernetes and mariadb-operator. All of them are optional: without permission they
//! are unknown.

use serde::Deserialize;

use model::fact::Fact;
use model::operator::operator_version::OperatorDeployment;

use crate::objects::raw::ObjectMetadata;
use crate::objects::{NamespaceScope, list_and_convert_by_label, list_request};
use crate::{Api, ApiRequest};

/// The label selector of the operator's own Deployment. Its webhook and certificate controller have
/// other names.
const OPERATOR_SELECTOR: &str = "app.kubernetes.io/name=mariadb-operator";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ApiServerVersion {
    git_version: String,
}

/// Reads the version of the API server, such as `v1.34.4`.
pub async fn get_kubernetes_version(api: &Api) -> Fact<String> {
    let api_request = ApiRequest {
        verb: "get",
        api_group_path: "",
        resource: "version",
        namespace: None,
        name: None,
    };
    let request = http::Request::get("/version")
        .body(Vec::new())
        .map_err(kube::core::request::Error::BuildRequest);

    let response = api
        .send_and_parse_json::<ApiServerVersion>(&api_request, request)
        .await;
    Fact::from(
        response
            .map(|version| version.git_version)
            .map_err(Into::into),
    )
}

#[derive(Deserialize)]
struct RawDeployment {
    metadata: ObjectMetadata,
    spec: DeploymentSpec,
}

#[derive(Deserialize)]
struct DeploymentSpec {
    template: DeploymentTemplate,
}

#[derive(Deserialize)]
struct DeploymentTemplate {
    spec: OperatorPodSpec,
}

#[derive(Deserialize)]
struct OperatorPodSpec {
    containers: Vec<OperatorContainer>,
}

#[derive(Deserialize)]
struct OperatorContainer {
    #[serde(default)]
    image: String,
}

/// Lists the Deployments of mariadb-operator in all namespaces. The MariaDB Enterprise Operator is
/// not found, because it uses a different label.
pub async fn list_operator_deployments(api: &Api) -> Fact<Vec<OperatorDeployment>> {
    let api_request = list_request(
        "/apis/apps/v1",
        "deployments",
        NamespaceScope::AllNamespaces,
    );
    list_and_convert_by_label(
        api,
        &api_request,
        OPERATOR_SELECTOR,
        |deployment: RawDeployment| {
            let image = deployment
                .spec
                .template
                .spec
                .containers
                .into_iter()
                .next()
                .map(|container| container.image);

            let (namespace, name) = deployment.metadata.into_namespace_and_name();
            OperatorDeployment {
                namespace,
                name,
                image: image.unwrap_or_default(),
            }
        },
    )
    .await
}
