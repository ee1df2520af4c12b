//! The HTTP client of a connection. It outlives the credential that it was made with.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::Client;
use kube::client::ClientBuilder;
use kube::config::Config;
use tokio::sync::Mutex;
use tower::buffer::BufferLayer;
use tower::filter::AsyncFilterLayer;

use crate::failure::{Failure, Kind};

use super::credential::{Credential, Issue, PluginError};
use super::log::LogLayer;

/// Clones share the same client.
#[derive(Clone)]
pub(super) struct Link(Arc<Inner>);

struct Inner {
    config: Config,
    log: LogLayer,
    credential: Option<Credential>,
    /// A client certificate belongs to the connection, so another certificate requires another client.
    current: Mutex<ActiveClient>,
}

/// The client and the credential of a request.
#[derive(Clone)]
pub(super) struct ActiveClient {
    pub client: Client,
    issue: Issue,
}

impl Link {
    /// Sends nothing yet.
    ///
    /// # Errors
    /// The credentials of the context cannot be used.
    pub async fn new(
        config: Config,
        credential: Option<Credential>,
        log: LogLayer,
    ) -> Result<Self, Failure> {
        let issue = match &credential {
            Some(credential) => credential.issue().await,
            None => Issue::default(),
        };
        let client = build(&config, credential.as_ref(), &log).await?;
        let current = Mutex::new(ActiveClient { client, issue });
        Ok(Self(Arc::new(Inner {
            config,
            log,
            credential,
            current,
        })))
    }

    /// First renews a credential that is about to expire. If that fails, the old one is used, and the response of the API server shows why.
    pub async fn current(&self) -> ActiveClient {
        let Inner {
            config,
            log,
            credential,
            current,
        } = &*self.0;
        let Some(credential) = credential else {
            return current.lock().await.clone();
        };
        let issue = credential.renewed().await;
        let mut current = current.lock().await;
        if current.issue != issue {
            if credential.certificate().await.is_some()
                && let Ok(client) = build(config, Some(credential), log).await
            {
                current.client = client;
            }
            current.issue = issue;
        }
        current.clone()
    }

    /// The API server does not accept the credential any more (401). Returns whether there is another one now.
    ///
    /// # Errors
    /// The credential plugin fails.
    pub async fn replaced(&self, refused: &ActiveClient) -> Result<bool, PluginError> {
        let Some(credential) = &self.0.credential else {
            return Ok(false);
        };
        credential.replace(refused.issue).await.map(|()| true)
    }
}

/// Old `auth-provider` entries may run a command here, which would block: so this runs in its own thread.
async fn build(
    config: &Config,
    credential: Option<&Credential>,
    log: &LogLayer,
) -> Result<Client, Failure> {
    let (mut config, credential, log) = (config.clone(), credential.cloned(), log.clone());
    if let Some(credential) = &credential
        && let Some((certificate, key)) = credential.certificate().await
    {
        config.auth_info.client_certificate_data = Some(STANDARD.encode(certificate));
        config.auth_info.client_key_data = Some(STANDARD.encode(key).into());
    }
    let built = tokio::task::spawn_blocking(move || -> kube::Result<Client> {
        let builder = ClientBuilder::try_from(config)?.with_layer(&log);
        Ok(match credential {
            // The layer requires a service that can be cloned, which the one of kube cannot.
            Some(credential) => builder
                .with_layer(&BufferLayer::new(64))
                .with_layer(&AsyncFilterLayer::new(credential))
                .build(),
            None => builder.build(),
        })
    });
    let built = built.await.map_err(|problem| {
        Failure::new(
            Kind::Other,
            format!("the client could not be built: {problem}"),
        )
    })?;
    built.map_err(|problem| {
        let kind = if matches!(problem, kube::Error::Auth(_)) {
            Kind::Unauthorized
        } else {
            Kind::Usage
        };
        Failure::new(
            kind,
            format!("the credentials of this context are not usable: {problem}"),
        )
        .hint("see `kubectl config view --minify`")
    })
}
