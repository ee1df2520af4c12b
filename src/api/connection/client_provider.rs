//! The HTTP client of a connection, which is rebuilt when its client certificate changes.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http_body_util::BodyExt as _;
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy::{self, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
use kube::Client;
use kube::client::{Body, ClientBuilder, ConfigExt as _, DynBody};
use kube::config::Config;
use tokio::sync::Mutex;
use tower::buffer::BufferLayer;
use tower::filter::AsyncFilterLayer;
use tower::util::BoxService;
use tower::{BoxError, ServiceBuilder};

use model::failure::{Failure, FailureKind};

use super::credential::{CredentialError, CredentialGeneration, RenewableCredential};
use super::log::LogLayer;

/// Provides the HTTP client for the current credential. Clones share the same client.
#[derive(Clone)]
pub(crate) struct ClientProvider(Arc<ClientProviderState>);

struct ClientProviderState {
    config: Config,
    log_layer: LogLayer,
    credential: Option<RenewableCredential>,
    /// The HTTP client in use. It is replaced when the client certificate changes, because a
    /// certificate is bound to the connection.
    active_client: Mutex<ActiveClient>,
}

/// The HTTP client of a request, and the generation of the credential that it uses.
#[derive(Clone)]
pub(crate) struct ActiveClient {
    pub client: Client,
    credential_generation: CredentialGeneration,
}

impl ClientProvider {
    /// Builds the first client, without sending a request. Fails if the credentials of the context
    /// cannot be used.
    pub(super) async fn new(
        config: Config,
        credential: Option<RenewableCredential>,
        log_layer: LogLayer,
    ) -> Result<Self, Failure> {
        let credential_generation = match &credential {
            Some(credential) => credential.generation().await,
            None => CredentialGeneration::default(),
        };
        let client = build_client(&config, credential.as_ref(), &log_layer).await?;
        let active_client = Mutex::new(ActiveClient {
            client,
            credential_generation,
        });

        Ok(Self(Arc::new(ClientProviderState {
            config,
            log_layer,
            credential,
            active_client,
        })))
    }

    /// Returns the HTTP client for the next request, and first renews a credential that is about to
    /// expire. If the renewal fails, the old credential is used, and the API server's response
    /// shows the problem.
    pub(crate) async fn active_client(&self) -> ActiveClient {
        let ClientProviderState {
            config,
            log_layer,
            credential,
            active_client,
        } = &*self.0;
        let Some(credential) = credential else {
            return active_client.lock().await.clone();
        };

        let generation = credential.renew_if_expiring().await;
        let mut current = active_client.lock().await;
        if current.credential_generation != generation {
            if credential.client_certificate().await.is_some()
                && let Ok(client) = build_client(config, Some(credential), log_layer).await
            {
                current.client = client;
            }
            current.credential_generation = generation;
        }
        current.clone()
    }

    /// Replaces a credential that the API server has rejected (401). Returns `false` if it cannot be
    /// renewed.
    pub(crate) async fn replace_credential(
        &self,
        rejected: &ActiveClient,
    ) -> Result<bool, CredentialError> {
        let Some(credential) = &self.0.credential else {
            return Ok(false);
        };
        credential
            .replace_rejected(rejected.credential_generation)
            .await
            .map(|()| true)
    }
}

/// Builds an HTTP client in a separate thread, because old `auth-provider` entries may run a
/// blocking command.
async fn build_client(
    config: &Config,
    credential: Option<&RenewableCredential>,
    log: &LogLayer,
) -> Result<Client, Failure> {
    let mut config = config.clone();
    let credential = credential.cloned();
    let log = log.clone();
    if let Some(credential) = &credential
        && let Some((certificate, key)) = credential.client_certificate().await
    {
        config.auth_info.client_certificate_data = Some(STANDARD.encode(certificate));
        config.auth_info.client_key_data = Some(STANDARD.encode(key).into());
    }

    let built = tokio::task::spawn_blocking(move || -> kube::Result<Client> {
        let builder = client_builder(config)?.with_layer(&log);
        Ok(match credential {
            // The layer requires a service that can be cloned, which the one of kube cannot.
            Some(credential) => builder
                .with_layer(&BufferLayer::new(64))
                .with_layer(&AsyncFilterLayer::new(credential))
                .build(),
            None => builder.build(),
        })
    });
    let built = built
        .await
        .map_err(|problem| Failure::other(format!("the client could not be built: {problem}")))?;

    built.map_err(|problem| {
        let kind = if matches!(problem, kube::Error::Auth(_)) {
            FailureKind::Unauthorized
        } else {
            FailureKind::Usage
        };
        Failure::new(
            kind,
            format!("the credentials of this context are not usable: {problem}"),
        )
        .with_hint("see `kubectl config view --minify`")
    })
}

type HttpService = BoxService<http::Request<Body>, http::Response<Box<DynBody>>, BoxError>;

/// kube cannot set `TCP_NODELAY`. Without it, the first request of a connection, and each message
/// that closely follows another, waits for a further round trip. Proxies are left to kube.
fn client_builder(config: Config) -> kube::Result<ClientBuilder<HttpService>> {
    if config.proxy_url.is_some() {
        return ClientBuilder::try_from(config);
    }
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    let mut connector = TimeoutConnector::new(config.rustls_https_connector_with_connector(tcp)?);
    connector.set_connect_timeout(config.connect_timeout);
    connector.set_read_timeout(config.read_timeout);

    let box_body = |response: http::Response<hyper::body::Incoming>| {
        response.map(|body| Box::new(body.map_err(BoxError::from)) as Box<DynBody>)
    };
    let service = ServiceBuilder::new()
        .map_response(box_body)
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(legacy::Client::builder(TokioExecutor::new()).build(connector));
    let service = BoxService::new(service);
    Ok(ClientBuilder::new(service, config.default_namespace))
}
