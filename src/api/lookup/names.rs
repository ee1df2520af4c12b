//! Names to offer while a command line is typed: of objects, and of the entries of the kubeconfig.

use std::collections::BTreeMap;
use std::path::Path;

use http::header::{ACCEPT, HeaderValue};
use kube::core::Request;
use kube::core::params::ListParams;
use serde::Deserialize;

use model::failure::Failure;

use crate::connection::flags::ConnectionFlags;
use crate::connection::kubeconfig;
use crate::error::ApiError;
use crate::objects::NamespaceScope;
use crate::objects::raw::NamedObject;
use crate::{Api, ApiRequest};

/// The maximum number of names that shell completion offers. This is more than a user would read,
/// and still fits in one request.
const MAX_NAMES: u32 = 500;
/// The `Accept` header that requests only the metadata of objects.
const ACCEPT_METADATA_ONLY: HeaderValue = HeaderValue::from_static(
    "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json",
);

/// The names in the kubeconfig files in use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KubeconfigNames {
    pub contexts: Vec<String>,
    pub clusters: Vec<String>,
    pub users: Vec<String>,
}

/// Reads the names of the contexts, clusters and users in the kubeconfig.
pub fn read_kubeconfig_names(
    flags: &ConnectionFlags,
    env: &BTreeMap<String, String>,
    home: Option<&Path>,
) -> Result<KubeconfigNames, Failure> {
    let kubeconfig = kubeconfig::load_kubeconfig(flags, env, home)?;
    Ok(KubeconfigNames {
        contexts: kubeconfig
            .contexts
            .into_iter()
            .map(|entry| entry.name)
            .collect(),
        clusters: kubeconfig
            .clusters
            .into_iter()
            .map(|entry| entry.name)
            .collect(),
        users: kubeconfig
            .auth_infos
            .into_iter()
            .map(|entry| entry.name)
            .collect(),
    })
}

pub async fn list_namespace_names(api: &Api) -> Result<Vec<String>, Failure> {
    Ok(list_object_names(api, "/api/v1", "namespaces", NamespaceScope::AllNamespaces).await?)
}

pub async fn list_node_names(api: &Api) -> Result<Vec<String>, Failure> {
    Ok(list_object_names(api, "/api/v1", "nodes", NamespaceScope::AllNamespaces).await?)
}

/// Lists the names of the MariaDB objects in a namespace. Fails if the CRDs of mariadb-operator are
/// not installed.
pub async fn list_mariadb_names(api: &Api, namespace: &str) -> Result<Vec<String>, Failure> {
    Ok(list_object_names(
        api,
        "/apis/k8s.mariadb.com/v1alpha1",
        "mariadbs",
        NamespaceScope::Namespace(namespace),
    )
    .await?)
}

#[derive(Deserialize)]
struct NameList {
    items: Option<Vec<NamedObject>>,
}

async fn list_object_names(
    api: &Api,
    api_group_path: &'static str,
    resource: &'static str,
    scope: NamespaceScope<'_>,
) -> Result<Vec<String>, ApiError> {
    let api_request = ApiRequest {
        verb: "list",
        api_group_path,
        resource,
        namespace: scope.namespace(),
        name: None,
    };
    let mut request =
        Request::new(api_request.collection_path()?).list(&ListParams::default().limit(MAX_NAMES));
    if let Ok(request) = &mut request {
        request.headers_mut().insert(ACCEPT, ACCEPT_METADATA_ONLY);
    }

    let list: NameList = api.send_and_parse_json(&api_request, request).await?;
    Ok(list
        .items
        .unwrap_or_default()
        .iter()
        .map(|object| object.name().to_owned())
        .collect())
}
