//! The ID tokens of `auth-provider: oidc`, which are refreshed and stored as kubectl does it.
//!
//! kube's feature `oidc` keeps a new refresh token only in memory. Many issuers accept each one
//! once, so kubectl would be logged out afterwards. It also requires a client secret, and ignores
//! the issuer's CA and proxies.

mod issuer;
mod token_store;

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jiff::Timestamp;
use serde_json::Value;
use tokio::sync::Mutex;

use self::issuer::IssuerError;
use self::token_store::TokenStore;
use super::{CredentialError, CredentialStatus};

const ID_TOKEN_KEY: &str = "id-token";
const REFRESH_TOKEN_KEY: &str = "refresh-token";

/// A user entry with `auth-provider: oidc`.
pub(crate) struct OidcProvider {
    user_name: String,
    /// Used if the kubeconfig cannot be read again, because it was a pipe.
    initial_settings: OidcSettings,
    kubeconfig_paths: Vec<PathBuf>,
    env: BTreeMap<String, String>,
    /// An unattended run does not refresh: it may end before it has stored the new tokens.
    is_unattended: bool,
    refresh_lock: Mutex<()>,
}

/// The `config` of the auth provider.
struct OidcSettings(HashMap<String, String>);

#[derive(Debug, thiserror::Error)]
enum RefreshError {
    #[error("the kubeconfig has no {0}")]
    MissingSetting(&'static str),
    #[error("the command may end before the issuer responds")]
    Unattended,
    #[error("the kubeconfig is not a file that can store a new one")]
    NoFile,
    #[error("new tokens cannot be stored in {}: {source}", path.display())]
    NotStored { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Issuer(#[from] IssuerError),
    #[error("the issuer returned no ID token")]
    NoIdToken,
    #[error(transparent)]
    Interrupted(#[from] tokio::task::JoinError),
}

impl OidcProvider {
    pub(crate) fn new(
        user_name: String,
        settings: HashMap<String, String>,
        kubeconfig_paths: Vec<PathBuf>,
        env: &BTreeMap<String, String>,
        is_unattended: bool,
    ) -> Self {
        Self {
            user_name,
            initial_settings: OidcSettings(settings),
            kubeconfig_paths,
            env: env.clone(),
            is_unattended,
            refresh_lock: Mutex::new(()),
        }
    }

    /// Returns the ID token that the kubeconfig has now, or a new one if that is about to expire.
    pub(super) async fn obtain_credential(
        self: Arc<Self>,
    ) -> Result<CredentialStatus, CredentialError> {
        let provider = Arc::clone(&self);
        // The task stores the new tokens even if the request that needs them is cancelled.
        let task = tokio::spawn(async move { provider.read_or_refresh_token().await });
        let credential = task.await.unwrap_or_else(|problem| Err(problem.into()));

        credential.map_err(|problem| CredentialError {
            message: format!(
                "the ID token of the user {:?} has expired, and cannot be refreshed: {problem}",
                self.user_name
            ),
            hint: Some(problem.hint().to_owned()),
        })
    }

    async fn read_or_refresh_token(&self) -> Result<CredentialStatus, RefreshError> {
        let _only_refresh = self.refresh_lock.lock().await;

        // kubectl may have refreshed the tokens since the start of this command.
        let stored = TokenStore::find(&self.kubeconfig_paths, &self.user_name);
        let settings = stored
            .as_ref()
            .map_or(&self.initial_settings, |(_, settings)| settings);
        let current = settings.get(ID_TOKEN_KEY).map(credential_from_id_token);
        if let Some(credential) = current.filter(|credential| !credential.is_expiring()) {
            return Ok(credential);
        }

        if self.is_unattended {
            return Err(RefreshError::Unattended);
        }
        let refresh_token = settings.require(REFRESH_TOKEN_KEY)?;
        let (store, _) = stored.as_ref().ok_or(RefreshError::NoFile)?;
        let not_stored = |source| RefreshError::NotStored {
            path: store.path.clone(),
            source,
        };
        // The issuer may accept the refresh token only once, so the next one must be storable.
        store.check_writable().await.map_err(not_stored)?;

        let tokens = issuer::refresh_tokens(settings, refresh_token, &self.env).await?;
        store.save(&tokens).await.map_err(not_stored)?;
        let id_token = tokens.id_token.ok_or(RefreshError::NoIdToken)?;
        Ok(credential_from_id_token(&id_token))
    }
}

impl OidcSettings {
    fn get(&self, key: &str) -> Option<&str> {
        let value = self.0.get(key)?;
        Some(value.as_str()).filter(|value| !value.is_empty())
    }

    fn require(&self, key: &'static str) -> Result<&str, RefreshError> {
        self.get(key).ok_or(RefreshError::MissingSetting(key))
    }
}

impl RefreshError {
    const fn hint(&self) -> &'static str {
        match self {
            Self::NoFile | Self::NotStored { .. } => {
                "use a kubeconfig that can be written, or pass a valid ID token with --token"
            }
            Self::Issuer(IssuerError::Unreachable { .. } | IssuerError::InvalidSetting { .. }) => {
                "check idp-issuer-url and idp-certificate-authority in the kubeconfig, and the proxy"
            }
            _ => "log in again with the program that wrote this user entry",
        }
    }
}

fn credential_from_id_token(id_token: &str) -> CredentialStatus {
    CredentialStatus {
        expiration_timestamp: read_expiry(id_token),
        token: Some(id_token.to_owned()),
        client_certificate_data: None,
        client_key_data: None,
    }
}

/// The claim `exp` of a JWT. Only the API server verifies the token.
fn read_expiry(id_token: &str) -> Option<Timestamp> {
    let payload = id_token.split('.').nth(1)?.trim_end_matches('=');
    let claims: Value = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(payload).ok()?).ok()?;
    Timestamp::from_second(claims["exp"].as_f64()? as i64).ok()
}
