//! Reads objects over connections that stay open. Trials poll several times a second, and a process
//! with a TLS handshake for each request would take CPU time from the servers.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ureq::Agent;
use ureq::tls::{Certificate, ClientCert, PrivateKey, RootCerts, TlsConfig};

use crate::Bed;
use crate::layout::{API_ADDRESS, API_PORT};

/// A client of the bed's API server, as its administrator. It works only in threads that have
/// entered the bed's network.
#[derive(Clone)]
pub(super) struct ApiPoller(Agent);

impl ApiPoller {
    #[allow(
        deprecated,
        reason = "the plugin is built with ring, and another provider would be a second build"
    )]
    pub fn new(bed: &Bed, timeout: Duration) -> Result<Self> {
        let read = |file: &str| {
            std::fs::read(bed.layout().pki_dir().join(file))
                .with_context(|| format!("{file} cannot be read"))
        };
        let certificate = Certificate::from_pem(&read("admin.crt")?)?;
        let key = PrivateKey::from_pem(&read("admin.key")?)?;

        let tls = TlsConfig::builder()
            .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .root_certs(RootCerts::new_with_certs(&[Certificate::from_pem(&read(
                "ca.crt",
            )?)?]))
            .client_cert(Some(ClientCert::new_with_certs(&[certificate], key)));
        let config = Agent::config_builder()
            .tls_config(tls.build())
            .proxy(None)
            .http_status_as_error(false);
        Ok(Self(config.timeout_global(Some(timeout)).build().into()))
    }

    /// The JSON of an object, or of a list.
    pub fn get(&self, path: &str) -> Result<String> {
        let url = format!("https://{API_ADDRESS}:{API_PORT}{path}");
        let mut response = self
            .0
            .get(&url)
            .call()
            .with_context(|| format!("GET {path}"))?;
        let body = response
            .body_mut()
            .read_to_string()
            .with_context(|| format!("GET {path}"))?;
        ensure!(response.status().is_success(), "GET {path}: {body}");
        Ok(body)
    }
}

/// The API path of a resource in kubectl's notation, such as `sts/db`, or `None` for a kind that
/// trials do not poll.
pub(super) fn api_path(namespace: &str, target: &str) -> Option<String> {
    let (kind, name) = target.split_at(target.find('/').unwrap_or(target.len()));
    let (group, resource) = match kind {
        "pod" | "pods" => ("api/v1", "pods"),
        "configmap" => ("api/v1", "configmaps"),
        "secret" => ("api/v1", "secrets"),
        "service" => ("api/v1", "services"),
        "endpoints" => ("api/v1", "endpoints"),
        "pvc" => ("api/v1", "persistentvolumeclaims"),
        "sts" | "statefulset" => ("apis/apps/v1", "statefulsets"),
        "job" => ("apis/batch/v1", "jobs"),
        "cronjob" => ("apis/batch/v1", "cronjobs"),
        "deploy" => ("apis/apps/v1", "deployments"),
        "mariadb" | "mariadb.k8s.mariadb.com" => ("apis/k8s.mariadb.com/v1alpha1", "mariadbs"),
        _ => return None,
    };
    Some(format!("/{group}/namespaces/{namespace}/{resource}{name}"))
}
