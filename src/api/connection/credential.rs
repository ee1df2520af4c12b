//! Credentials that expire: those of a credential plugin (`users[].user.exec` of a kubeconfig), and
//! the ID tokens of [`oidc`].
//!
//! kube 5.0.0 runs a plugin three times for one client, without a time limit, and discards its
//! error message. This code runs it once, and again before its credential expires or when the API
//! server does not accept it any more.

mod oidc;

use std::collections::BTreeMap;
use std::fmt;
use std::io::IsTerminal as _;
use std::process::{Output, Stdio};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use http::header::{AUTHORIZATION, HeaderValue};
use jiff::Timestamp;
use kube::client::Body;
use kube::config::{ExecAuthCluster, ExecConfig, ExecInteractiveMode};
use serde::{Deserialize, Serialize};
use tokio::process::Command;
use tokio::sync::Mutex;
use tower::BoxError;
use tower::filter::AsyncPredicate;

use crate::process::progress::ScreenInUse;
use crate::process::windows::resolve_program;

pub(crate) use self::oidc::OidcProvider;

/// The time limit for a credential plugin that may not prompt the user. It leaves time for requests
/// to a login service.
const UNATTENDED_PLUGIN_TIMEOUT: Duration = Duration::from_secs(60);
/// The time limit for a plugin that may open a browser and wait for the user.
const INTERACTIVE_PLUGIN_TIMEOUT: Duration = Duration::from_secs(300);
/// How long before its expiry a credential is replaced.
const RENEWAL_MARGIN: Duration = Duration::from_secs(10);

/// A credential plugin of a kubeconfig, with everything that is needed to run it.
pub(super) struct CredentialPlugin {
    exec: ExecConfig,
    cluster: Option<ExecAuthCluster>,
    env: BTreeMap<String, String>,
    is_unattended: bool,
}

/// What issues the credentials of a user entry.
#[derive(Clone)]
pub(super) enum CredentialSource {
    Plugin(Arc<CredentialPlugin>),
    Oidc(Arc<OidcProvider>),
}

impl CredentialSource {
    async fn obtain_credential(&self) -> Result<CredentialStatus, CredentialError> {
        match self {
            Self::Plugin(plugin) => plugin.run().await,
            Self::Oidc(provider) => Arc::clone(provider).obtain_credential().await,
        }
    }
}

/// The current credential of a source. It is added to every request, and is renewed shortly before
/// it expires.
#[derive(Clone)]
pub(super) struct RenewableCredential {
    source: CredentialSource,
    latest_credential: Arc<Mutex<IssuedCredential>>,
}

/// The last credential from the source.
struct IssuedCredential {
    status: CredentialStatus,
    generation: CredentialGeneration,
}

/// Counts how often the credential of a connection has been replaced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct CredentialGeneration(u64);

impl IssuedCredential {
    fn replace(&mut self, status: CredentialStatus) {
        *self = Self {
            status,
            generation: CredentialGeneration(self.generation.0 + 1),
        };
    }
}

#[derive(Deserialize)]
struct ExecCredential {
    status: Option<CredentialStatus>,
}

#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct CredentialStatus {
    expiration_timestamp: Option<Timestamp>,
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
}

impl CredentialStatus {
    fn is_expiring(&self) -> bool {
        self.expiration_timestamp
            .is_some_and(|expiry| Timestamp::now() + RENEWAL_MARGIN > expiry)
    }
}

/// The reason why a source did not return a credential.
#[derive(Debug)]
pub(crate) struct CredentialError {
    message: String,
    hint: Option<String>,
}

impl CredentialError {
    fn new(message: String) -> Self {
        Self {
            message,
            hint: None,
        }
    }

    pub(crate) fn hint(&self) -> Option<&str> {
        self.hint.as_deref()
    }
}

impl fmt::Display for CredentialError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for CredentialError {}

impl RenewableCredential {
    /// Obtains the first credential.
    ///
    /// # Errors
    /// The source fails, takes too long, or returns something invalid.
    pub(super) async fn from_source(source: CredentialSource) -> Result<Self, CredentialError> {
        let current = IssuedCredential {
            status: source.obtain_credential().await?,
            generation: CredentialGeneration::default(),
        };
        Ok(Self {
            source,
            latest_credential: Arc::new(Mutex::new(current)),
        })
    }

    /// Returns the client certificate and its private key, both in PEM, if the credential plugin
    /// provided them.
    pub(super) async fn client_certificate(&self) -> Option<(String, String)> {
        let CredentialStatus {
            client_certificate_data,
            client_key_data,
            ..
        } = &self.latest_credential.lock().await.status;
        client_certificate_data.clone().zip(client_key_data.clone())
    }

    pub(crate) async fn generation(&self) -> CredentialGeneration {
        self.latest_credential.lock().await.generation
    }

    /// Renews a credential that is about to expire. Returns the generation of the credential that
    /// is current afterwards.
    pub(super) async fn renew_if_expiring(&self) -> CredentialGeneration {
        let mut current = self.latest_credential.lock().await;
        // If this fails, the request that follows fails, too, and reports the reason.
        let _ = self.renew_locked_if_expiring(&mut current).await;
        current.generation
    }

    /// Replaces the `rejected` credential, unless another request has replaced it already.
    pub(super) async fn replace_rejected(
        &self,
        rejected: CredentialGeneration,
    ) -> Result<(), CredentialError> {
        let credential = self.clone();
        // A login continues after the request that requires it has timed out, so that the next one
        // can use it.
        let login = tokio::spawn(async move {
            let mut current = credential.latest_credential.lock().await;
            if current.generation == rejected {
                let status = credential.source.obtain_credential().await?;
                current.replace(status);
            }
            Ok(())
        });

        login.await.unwrap_or_else(|problem| {
            Err(CredentialError::new(format!(
                "the login was interrupted: {problem}"
            )))
        })
    }

    async fn renew_locked_if_expiring(
        &self,
        current: &mut IssuedCredential,
    ) -> Result<(), CredentialError> {
        if current.status.is_expiring() {
            current.replace(self.source.obtain_credential().await?);
        }
        Ok(())
    }

    async fn authorization_header(&self) -> Result<Option<HeaderValue>, CredentialError> {
        let mut current = self.latest_credential.lock().await;
        // A certificate belongs to the connection, and cannot be exchanged while it is open.
        if current.status.client_certificate_data.is_none() {
            self.renew_locked_if_expiring(&mut current).await?;
        }

        let Some(token) = &current.status.token else {
            return Ok(None);
        };
        let mut value = HeaderValue::try_from(format!("Bearer {token}")).map_err(|_| {
            CredentialError::new("the token of this context has line breaks".to_owned())
        })?;
        value.set_sensitive(true);
        Ok(Some(value))
    }
}

impl AsyncPredicate<http::Request<Body>> for RenewableCredential {
    type Future = BoxFuture<'static, Result<Self::Request, BoxError>>;
    type Request = http::Request<Body>;

    fn check(&mut self, mut request: Self::Request) -> Self::Future {
        let credential = self.clone();
        Box::pin(async move {
            if let Some(value) = credential.authorization_header().await? {
                request.headers_mut().insert(AUTHORIZATION, value);
            }
            Ok(request)
        })
    }
}

impl CredentialPlugin {
    /// Creates a credential plugin from its kubeconfig entry. If `is_unattended` is set, the plugin
    /// is not allowed to prompt the user.
    pub(crate) fn new(
        exec: ExecConfig,
        cluster: Option<ExecAuthCluster>,
        env: &BTreeMap<String, String>,
        is_unattended: bool,
    ) -> Self {
        Self {
            exec,
            cluster,
            env: env.clone(),
            is_unattended,
        }
    }

    fn program(&self) -> &str {
        self.exec.command.as_deref().unwrap_or_default()
    }

    async fn run(&self) -> Result<CredentialStatus, CredentialError> {
        let is_interactive = self.may_prompt_user()?;
        let limit = if is_interactive {
            INTERACTIVE_PLUGIN_TIMEOUT
        } else {
            UNATTENDED_PLUGIN_TIMEOUT
        };

        let _screen = is_interactive.then(ScreenInUse::begin);
        let mut command = self.build_command(is_interactive)?;
        // `output` would capture stderr, with the plugin's questions.
        let running = async { command.spawn()?.wait_with_output().await };
        let output = tokio::time::timeout(limit, running).await.map_err(|_| {
            CredentialError::new(format!(
                "the credential plugin {} did not end within {}s",
                self.program(),
                limit.as_secs()
            ))
        })?;
        let output = output.map_err(|problem| CredentialError {
            message: format!(
                "the credential plugin {} cannot be run: {problem}",
                self.program()
            ),
            hint: self.exec.install_hint.clone(),
        })?;

        self.parse_output(&output)
    }

    /// Whether the plugin may ask the user at the terminal.
    fn may_prompt_user(&self) -> Result<bool, CredentialError> {
        let has_terminal = !self.is_unattended && std::io::stdin().is_terminal();
        match self.exec.interactive_mode {
            Some(ExecInteractiveMode::Never) => Ok(false),
            Some(ExecInteractiveMode::Always) if !has_terminal => {
                Err(CredentialError::new(format!(
                    "the credential plugin {} requires a terminal, and there is none",
                    self.program()
                )))
            }
            _ => Ok(has_terminal),
        }
    }

    fn build_command(&self, is_interactive: bool) -> Result<Command, CredentialError> {
        if self.program().is_empty() {
            return Err(CredentialError::new(
                "the user entry has an exec credential plugin without a command".into(),
            ));
        }

        let info = ExecInfo {
            api_version: self.exec.api_version.as_deref(),
            kind: "ExecCredential",
            spec: ExecSpec {
                interactive: is_interactive,
                cluster: self.cluster.as_ref(),
            },
        };
        let info = serde_json::to_string(&info)
            .map_err(|problem| CredentialError::new(problem.to_string()))?;
        let extra_env = self
            .exec
            .env
            .iter()
            .flatten()
            .filter_map(|pair| pair.get("name").zip(pair.get("value")));

        let mut command = Command::new(resolve_program(self.program(), &self.env));
        command.args(self.exec.args.iter().flatten());
        command
            .env_clear()
            .envs(&self.env)
            .envs(extra_env)
            .env("KUBERNETES_EXEC_INFO", info);
        command.stdout(Stdio::piped()).kill_on_drop(true);
        if is_interactive {
            command.stdin(Stdio::inherit()).stderr(Stdio::inherit());
        } else {
            command.stdin(Stdio::null()).stderr(Stdio::piped());
        }

        Ok(command)
    }

    fn parse_output(&self, output: &Output) -> Result<CredentialStatus, CredentialError> {
        if !output.status.success() {
            let reason = String::from_utf8_lossy(&output.stderr);
            let reason = reason
                .lines()
                .rev()
                .find(|line| !line.trim().is_empty())
                .unwrap_or("it gave no reason");
            return Err(CredentialError::new(format!(
                "the credential plugin {} failed ({}): {reason}",
                self.program(),
                output.status
            )));
        }

        // client-go takes YAML too, and some plugins write it.
        let response: ExecCredential = serde_saphyr::from_slice(&output.stdout)
            .map_err(|_| self.invalid_output_error("it is not an ExecCredential"))?;
        let status = response
            .status
            .ok_or_else(|| self.invalid_output_error("it has no status"))?;
        if status.token.is_none()
            && (status.client_certificate_data.is_none() || status.client_key_data.is_none())
        {
            return Err(
                self.invalid_output_error("it has neither a token nor a certificate with its key")
            );
        }

        Ok(status)
    }

    fn invalid_output_error(&self, reason: &str) -> CredentialError {
        CredentialError::new(format!(
            "the output of the credential plugin {} cannot be used: {reason}",
            self.program()
        ))
    }
}

/// The JSON that is passed to a credential plugin in the environment variable
/// `KUBERNETES_EXEC_INFO`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ExecInfo<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    api_version: Option<&'a str>,
    kind: &'static str,
    spec: ExecSpec<'a>,
}

#[derive(Serialize)]
struct ExecSpec<'a> {
    interactive: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster: Option<&'a ExecAuthCluster>,
}
