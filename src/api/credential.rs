//! Credential plugins (`users[].user.exec` of a kubeconfig).
//!
//! kube 5.0.0 runs a plugin three times for one client, without a time limit, and discards its error message. This code runs it once, and
//! again before its credential expires or when the API server does not accept it any more.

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

/// The time limit for a plugin that cannot ask the user. It may send requests to a login service.
const QUIET_LIMIT: Duration = Duration::from_secs(60);
/// For a plugin that may open a browser and wait for the user.
const INTERACTIVE_LIMIT: Duration = Duration::from_secs(300);
/// How long before its end a credential is replaced.
const MARGIN: Duration = Duration::from_secs(10);

/// How to run the plugin.
#[derive(Clone)]
pub(super) struct Plugin {
    exec: Arc<ExecConfig>,
    cluster: Option<ExecAuthCluster>,
    env: BTreeMap<String, String>,
    unattended: bool,
}

/// The current credential, renewed when it is needed and about to expire. Adds itself to every request.
#[derive(Clone)]
pub(super) struct Credential {
    plugin: Plugin,
    current: Arc<Mutex<Issued>>,
}

/// The last credential from the plugin.
struct Issued {
    status: CredentialStatus,
    issue: Issue,
}

/// The number of credentials of this connection so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Issue(u64);

impl Issued {
    fn replace(&mut self, status: CredentialStatus) {
        *self = Self {
            status,
            issue: Issue(self.issue.0 + 1),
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

/// Why a plugin gave no credential.
#[derive(Debug)]
pub(super) struct PluginError {
    message: String,
    hint: Option<String>,
}

impl PluginError {
    fn new(message: String) -> Self {
        Self {
            message,
            hint: None,
        }
    }

    pub(super) fn hint(&self) -> Option<&str> {
        self.hint.as_deref()
    }
}

impl fmt::Display for PluginError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for PluginError {}

impl Credential {
    /// Runs the plugin for the first time.
    ///
    /// # Errors
    /// It cannot be run, fails, takes too long, or its output is invalid.
    pub(super) async fn first(plugin: Plugin) -> Result<Self, PluginError> {
        let current = Issued {
            status: plugin.run().await?,
            issue: Issue::default(),
        };
        Ok(Self {
            plugin,
            current: Arc::new(Mutex::new(current)),
        })
    }

    /// A client certificate and its key in PEM, if the plugin returned one.
    pub(super) async fn certificate(&self) -> Option<(String, String)> {
        let CredentialStatus {
            client_certificate_data,
            client_key_data,
            ..
        } = &self.current.lock().await.status;
        client_certificate_data.clone().zip(client_key_data.clone())
    }

    pub(super) async fn issue(&self) -> Issue {
        self.current.lock().await.issue
    }

    /// Runs the plugin again if its credential is about to expire.
    pub(super) async fn renewed(&self) -> Issue {
        let mut current = self.current.lock().await;
        // If this fails, the request that follows fails, too, and reports the reason.
        let _ = self.keep_fresh(&mut current).await;
        current.issue
    }

    /// Runs the plugin again, unless another request has done so since `refused` was in use.
    ///
    /// # Errors
    /// The plugin fails.
    pub(super) async fn replace(&self, refused: Issue) -> Result<(), PluginError> {
        let credential = self.clone();
        // A login continues after the request that requires it has timed out, so that the next one can use it.
        let login = tokio::spawn(async move {
            let mut current = credential.current.lock().await;
            if current.issue == refused {
                let status = credential.plugin.run().await?;
                current.replace(status);
            }
            Ok(())
        });
        login.await.unwrap_or_else(|problem| {
            Err(PluginError::new(format!(
                "the credential plugin was interrupted: {problem}"
            )))
        })
    }

    async fn keep_fresh(&self, current: &mut Issued) -> Result<(), PluginError> {
        if current
            .status
            .expiration_timestamp
            .is_some_and(|end| Timestamp::now() + MARGIN > end)
        {
            current.replace(self.plugin.run().await?);
        }
        Ok(())
    }

    async fn header(&self) -> Result<Option<HeaderValue>, PluginError> {
        let mut current = self.current.lock().await;
        // A certificate belongs to the connection, and cannot be exchanged while it is open.
        if current.status.client_certificate_data.is_none() {
            self.keep_fresh(&mut current).await?;
        }
        let Some(token) = &current.status.token else {
            return Ok(None);
        };
        let mut value = HeaderValue::try_from(format!("Bearer {token}"))
            .map_err(|_| self.plugin.nonsense("its token has line breaks"))?;
        value.set_sensitive(true);
        Ok(Some(value))
    }
}

impl AsyncPredicate<http::Request<Body>> for Credential {
    type Future = BoxFuture<'static, Result<Self::Request, BoxError>>;
    type Request = http::Request<Body>;

    fn check(&mut self, mut request: Self::Request) -> Self::Future {
        let credential = self.clone();
        Box::pin(async move {
            if let Some(value) = credential.header().await? {
                request.headers_mut().insert(AUTHORIZATION, value);
            }
            Ok(request)
        })
    }
}

impl Plugin {
    /// `unattended`: it may not ask the user at the terminal.
    pub(super) fn new(
        exec: ExecConfig,
        cluster: Option<ExecAuthCluster>,
        env: &BTreeMap<String, String>,
        unattended: bool,
    ) -> Self {
        Self {
            exec: Arc::new(exec),
            cluster,
            env: env.clone(),
            unattended,
        }
    }

    fn command(&self) -> &str {
        self.exec.command.as_deref().unwrap_or_default()
    }

    async fn run(&self) -> Result<CredentialStatus, PluginError> {
        let interactive = self.interactive()?;
        let limit = if interactive {
            INTERACTIVE_LIMIT
        } else {
            QUIET_LIMIT
        };
        let output = tokio::time::timeout(limit, self.prepared(interactive)?.output())
            .await
            .map_err(|_| {
                PluginError::new(format!(
                    "the credential plugin {} did not end within {}s",
                    self.command(),
                    limit.as_secs()
                ))
            })?;
        let output = output.map_err(|problem| PluginError {
            message: format!(
                "the credential plugin {} cannot be run: {problem}",
                self.command()
            ),
            hint: self.exec.install_hint.clone(),
        })?;
        self.read(&output)
    }

    /// Whether the plugin may ask the user at the terminal.
    fn interactive(&self) -> Result<bool, PluginError> {
        let terminal = !self.unattended && std::io::stdin().is_terminal();
        match self.exec.interactive_mode {
            Some(ExecInteractiveMode::Never) => Ok(false),
            Some(ExecInteractiveMode::Always) if !terminal => Err(PluginError::new(format!(
                "the credential plugin {} requires a terminal, and there is none",
                self.command()
            ))),
            _ => Ok(terminal),
        }
    }

    fn prepared(&self, interactive: bool) -> Result<Command, PluginError> {
        if self.command().is_empty() {
            return Err(PluginError::new(
                "the user entry has an exec credential plugin without a command".into(),
            ));
        }
        let info = ExecInfo {
            api_version: self.exec.api_version.as_deref(),
            kind: "ExecCredential",
            spec: ExecSpec {
                interactive,
                cluster: self.cluster.as_ref(),
            },
        };
        let info = serde_json::to_string(&info)
            .map_err(|problem| PluginError::new(problem.to_string()))?;
        let extra = self
            .exec
            .env
            .iter()
            .flatten()
            .filter_map(|pair| pair.get("name").zip(pair.get("value")));
        let mut command = Command::new(self.command());
        command.args(self.exec.args.iter().flatten());
        command
            .env_clear()
            .envs(&self.env)
            .envs(extra)
            .env("KUBERNETES_EXEC_INFO", info);
        command.stdout(Stdio::piped()).kill_on_drop(true);
        if interactive {
            command.stdin(Stdio::inherit()).stderr(Stdio::inherit());
        } else {
            command.stdin(Stdio::null()).stderr(Stdio::piped());
        }
        Ok(command)
    }

    fn read(&self, output: &Output) -> Result<CredentialStatus, PluginError> {
        if !output.status.success() {
            let words = String::from_utf8_lossy(&output.stderr);
            let words = words
                .lines()
                .rev()
                .find(|line| !line.trim().is_empty())
                .unwrap_or("it gave no reason");
            return Err(PluginError::new(format!(
                "the credential plugin {} failed ({}): {words}",
                self.command(),
                output.status
            )));
        }
        // client-go takes YAML too, and some plugins write it.
        let answer: ExecCredential = serde_saphyr::from_slice(&output.stdout)
            .map_err(|_| self.nonsense("it is not an ExecCredential"))?;
        let status = answer
            .status
            .ok_or_else(|| self.nonsense("it has no status"))?;
        if status.token.is_none()
            && (status.client_certificate_data.is_none() || status.client_key_data.is_none())
        {
            return Err(self.nonsense("it has neither a token nor a certificate with its key"));
        }
        Ok(status)
    }

    fn nonsense(&self, what: &str) -> PluginError {
        PluginError::new(format!(
            "the output of the credential plugin {} cannot be used: {what}",
            self.command()
        ))
    }
}

/// The input of the plugin, in `KUBERNETES_EXEC_INFO`.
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
