//! The HTTP client for all object stores. It follows the proxy rules of kubectl, and supports
//! private CAs.

use std::error::Error;
use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use object_store::{BackoffConfig, ClientOptions, RetryConfig};
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Certificate, Proxy, Url};

use api::connection::proxy;

use crate::backup::storage::StorageError;

use super::ObjectStoreEnvironment;
use super::environment::unreadable_file_error;

/// The environment variable that overrides the IP address of the object store's host name, for use
/// with `kubectl port-forward`.
const STORE_IP_VARIABLE: &str = "KUBECTL_MARIADB_STORE_IP";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for a response, including the upload of one part.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(300);

/// The retry policy for object store requests. All pauses together stay below one minute, because
/// the MariaDB server aborts a dump that is not read for that long.
pub(super) const RETRY_CONFIG: RetryConfig = RetryConfig {
    backoff: BackoffConfig {
        init_backoff: Duration::from_millis(500),
        max_backoff: Duration::from_secs(8),
        base: 3.0,
    },
    max_retries: 6,
    retry_timeout: Duration::from_secs(600),
};

#[derive(Clone, Debug)]
pub(super) struct ObjectStoreHttpClient(pub reqwest::Client);

impl ObjectStoreHttpClient {
    /// Builds the client. The certificates in `ca_file` are trusted in addition to those of the
    /// system and of `SSL_CERT_FILE`.
    pub(super) fn new(
        environment: &ObjectStoreEnvironment,
        ca_file: Option<&str>,
    ) -> Result<Self, StorageError> {
        // This fails only if a provider is installed already.
        #[allow(deprecated, reason = "kube uses ring, too")]
        let _ = rustls::crypto::ring::default_provider().install_default();
        let setup_error = |error: reqwest::Error| {
            let cause = root_cause_message(&error);
            StorageError::invalid_settings(
                format!("no client for the object store can be set up: {cause}"),
                "check the certificates of its CA",
            )
        };

        let mut certificates = Vec::new();
        for file in ca_file.into_iter().chain(environment.get("SSL_CERT_FILE")) {
            certificates.extend(read_certificates(Path::new(file))?);
        }
        if let Some(pem) = &environment.ca_bundle {
            certificates.extend(Certificate::from_pem_bundle(pem).map_err(setup_error)?);
        }

        let variables = environment.variables.clone();
        for any_store in ["http://store", "https://store"].map(http::Uri::from_static) {
            proxy::choose_proxy(&any_store, None, &variables).map_err(|failure| {
                StorageError::invalid_settings(failure.message, "correct the variable, or unset it")
            })?;
        }
        let proxy = Proxy::custom(move |url: &Url| {
            // Metadata addresses exist only on this machine's own link.
            if url.host_str().is_some_and(is_metadata_host) {
                return None;
            }
            let proxy =
                proxy::choose_proxy(&url.as_str().parse().ok()?, None, &variables).ok()??;
            Some(proxy.to_string().replacen("socks5://", "socks5h://", 1))
        });

        let mut builder = reqwest::Client::builder();
        if let Some(address) = environment.get(STORE_IP_VARIABLE) {
            builder = builder.dns_resolver(FixedAddressResolver::parse(address)?);
        }
        let client = builder
            .user_agent(concat!("kubectl-mariadb/", env!("CARGO_PKG_VERSION")))
            .proxy(proxy)
            .tls_certs_merge(certificates)
            .connect_timeout(CONNECT_TIMEOUT)
            .read_timeout(RESPONSE_TIMEOUT)
            .http1_only()
            .build();
        client.map(Self).map_err(setup_error)
    }
}

impl HttpConnector for ObjectStoreHttpClient {
    fn connect(&self, _options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for ObjectStoreHttpClient {
    /// Sends a request. A rejected certificate is reported as a kind of error that is not retried.
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        self.0.call(request).await.map_err(|error| {
            if root_cause_message(&error).contains("certificate") {
                HttpError::new(HttpErrorKind::Unknown, error)
            } else {
                error
            }
        })
    }
}

struct FixedAddressResolver(IpAddr);

impl FixedAddressResolver {
    fn parse(text: &str) -> Result<Self, StorageError> {
        text.parse().map(Self).map_err(|_| {
            StorageError::invalid_settings(
                format!("{STORE_IP_VARIABLE} is no IP address: {text}"),
                "write it without a port, such as 127.0.0.1",
            )
        })
    }
}

impl Resolve for FixedAddressResolver {
    fn resolve(&self, _name: Name) -> Resolving {
        // The port 0 is replaced by that of the URL.
        let addresses: Addrs = Box::new(std::iter::once(SocketAddr::new(self.0, 0)));
        Box::pin(async { Ok(addresses) })
    }
}

fn is_metadata_host(host: &str) -> bool {
    host.starts_with("169.254.") || host == "metadata.google.internal"
}

fn root_cause_message(error: &(dyn Error + 'static)) -> String {
    error
        .source()
        .map_or_else(|| error.to_string(), root_cause_message)
}

fn read_certificates(file: &Path) -> Result<Vec<Certificate>, StorageError> {
    let pem = fs::read(file).map_err(|error| unreadable_file_error(file, &error))?;
    Certificate::from_pem_bundle(&pem)
        .ok()
        .filter(|certificates| !certificates.is_empty())
        .ok_or_else(|| unreadable_file_error(file, &"it contains no certificate in PEM"))
}
