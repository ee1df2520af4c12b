//! The only crate that sends requests to the API server.
//!
//! [`connection`] makes an [`Api`] from flags and kubeconfig. With it, [`objects`], [`lookup`] and
//! [`watch`] read objects as `model` types, and [`writes`] changes them. [`exec`] runs programs in
//! containers, and [`sql`](mod@crate::sql) statements on their servers. [`process`] is the
//! environment, clock and streams of a run, which tests replace.
//!
//! Of the plugin, it may use `sql` and `model`. It decides nothing about a cluster.

use std::sync::Arc;
use std::time::Duration;

use http_body_util::BodyExt as _;
use kube::Client;
use kube::client::Body;
use kube::core::Request;
use kube::core::params::{GetParams, ListParams};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep, timeout_at};

use connection::client_provider::{ActiveClient, ClientProvider};
use connection::log::RequestLog;
use error::ApiError;
use exec::ShellPool;
use read_ahead::{Check, EarlierChecks};
use secret::PodMemory;

use ::sql::quote::shell_quote;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use objects::NamespaceScope;

pub mod connection;
pub mod exec;
pub mod lookup;
pub mod objects;
pub mod permission;
pub mod process;
pub mod secret;
pub mod sql;
pub mod watch;
pub mod writes;

mod error;
mod read_ahead;

pub use read_ahead::CheckKind;

/// Maximum number of retries of one request; kubectl uses the same number.
const MAX_RETRIES: u32 = 10;

/// A connection to one API server as one user. Clones share connections, shells and credentials.
#[derive(Clone)]
pub struct Api {
    client_provider: ClientProvider,
    server_address: Arc<str>,
    namespace: Arc<str>,
    request_timeout: Option<Duration>,
    stall_timeout: Duration,
    slow_server_timeout: Duration,
    late_servers: PodMemory<Lateness>,
    log: RequestLog,
    /// The password of the database account, if the user provided one.
    password: Option<Arc<Password>>,
    db_user: Option<Arc<str>>,
    /// The root passwords from Secrets, for the pods whose container has an outdated one. A
    /// password is only ever sent to the pod that names its Secret.
    secret_passwords: PodMemory<Password>,
    known_logins: PodMemory<String>,
    shells: ShellPool,
    earlier_checks: EarlierChecks,
    check: Option<Arc<Check>>,
    snapshot_at_hand: Option<Arc<Snapshot>>,
    mode: Mode,
}

/// What the requests of an [`Api`] can do.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Live,
    DryRun { may_exec: bool },
}

/// What has come of waiting for a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lateness {
    Slow,
    /// It is not waited for again until it has responded in time.
    Silent,
}

/// A database password. It is only ever sent through the stdin of an exec, never in argv or in a
/// message (safety G5).
pub struct Password(String);

impl Password {
    /// Wraps a password that the user typed; `None` if it is empty.
    #[must_use]
    pub fn from_input(text: String) -> Option<Self> {
        (!text.is_empty()).then_some(Self(text))
    }

    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

/// A container that can run a command by exec.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PodRef {
    pub namespace: String,
    pub name: String,
    pub container: String,
}

impl PodRef {
    /// The container that runs the server of the member with this ordinal.
    #[must_use]
    pub fn for_member(snapshot: &Snapshot, ordinal: Ordinal) -> Self {
        let set = snapshot.workload_of(ordinal);
        Self {
            namespace: set.namespace.clone(),
            name: snapshot.pod_name(ordinal),
            container: set.pod_layout.server_container.clone(),
        }
    }
}

/// A request to the API server, described as in an RBAC rule.
#[derive(Clone, Copy, Debug)]
struct ApiRequest<'a> {
    verb: &'static str,
    /// The path of the API group, such as `/api/v1` or `/apis/apps/v1`.
    api_group_path: &'static str,
    /// The plural name of the resource, followed by the subresource if there is one, such as
    /// `pods/exec`.
    resource: &'static str,
    /// The namespace, or `None` for a cluster-wide request.
    namespace: Option<&'a str>,
    name: Option<&'a str>,
}

impl<'a> ApiRequest<'a> {
    /// Gets one object of the core API group.
    const fn get_core(resource: &'static str, namespace: Option<&'a str>, name: &'a str) -> Self {
        Self {
            verb: "get",
            api_group_path: "/api/v1",
            resource,
            namespace,
            name: Some(name),
        }
    }
}

impl ApiRequest<'_> {
    /// The permission that the request requires, as in `kubectl auth can-i VERB RESOURCE`.
    fn required_permission(&self) -> String {
        let api_group = self
            .api_group_path
            .strip_prefix("/apis/")
            .and_then(|group| group.split('/').next());
        let resource = api_group.map_or_else(
            || self.resource.to_owned(),
            |group| format!("{}.{group}", self.resource),
        );
        let scope = match self.namespace {
            Some(namespace) => format!(" in namespace {namespace}"),
            None if matches!(
                self.resource,
                "nodes" | "persistentvolumes" | "storageclasses" | "/apis"
            ) =>
            {
                String::new()
            }
            None => " in all namespaces".to_owned(),
        };

        format!("{} {resource}{scope}", self.verb)
    }

    /// The URL path of the resource's collection. Fails if a name contains invalid characters.
    fn collection_path(&self) -> Result<String, ApiError> {
        // Names reach the path as they are; a name with a slash would request something else.
        for name in [self.namespace, self.name].into_iter().flatten() {
            let is_allowed = |byte: u8| {
                byte.is_ascii_lowercase()
                    || byte.is_ascii_digit()
                    || matches!(byte, b'-' | b'.' | b':')
            };
            if name.is_empty() || !name.bytes().all(is_allowed) {
                return Err(ApiError::invalid_name(self, name));
            }
        }

        let resource = self.resource.split('/').next().unwrap_or(self.resource);
        Ok(match self.namespace {
            Some(namespace) => format!("{}/namespaces/{namespace}/{resource}", self.api_group_path),
            None => format!("{}/{resource}", self.api_group_path),
        })
    }
}

impl Api {
    pub fn scope(&self, is_all_namespaces: bool) -> NamespaceScope<'_> {
        if is_all_namespaces {
            NamespaceScope::AllNamespaces
        } else {
            NamespaceScope::Namespace(self.namespace())
        }
    }

    /// The namespace from the flags or the kubeconfig context, or else `default`.
    #[must_use]
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// How long work in a pod may make no progress.
    #[must_use]
    pub const fn stall_timeout(&self) -> Duration {
        self.stall_timeout
    }

    /// How long a server that has missed the time limit of a check is waited for.
    #[must_use]
    pub const fn slow_server_timeout(&self) -> Duration {
        self.slow_server_timeout
    }

    #[must_use]
    pub fn lateness(&self, pod: &PodRef) -> Option<Lateness> {
        self.late_servers.get(pod).as_deref().copied()
    }

    pub fn record_lateness(&self, pod: &PodRef, lateness: Lateness) {
        self.late_servers.remember(pod, lateness);
    }

    /// With a snapshot, this connection is only for plans: they get it in place of a new observation.
    #[must_use]
    pub fn with_snapshot_at_hand(self, snapshot: Option<&Snapshot>) -> Self {
        Self {
            snapshot_at_hand: snapshot.cloned().map(Arc::new),
            ..self
        }
    }

    #[must_use]
    pub fn snapshot_at_hand(&self) -> Option<&Snapshot> {
        self.snapshot_at_hand.as_deref()
    }

    /// Returns this connection with a password for the database servers.
    #[must_use]
    pub fn with_password(self, password: Password) -> Self {
        Self {
            password: Some(Arc::new(password)),
            ..self
        }
    }

    /// Returns a copy of this connection without the password, for a server whose account needs
    /// none.
    #[must_use]
    pub fn without_password(&self) -> Self {
        Self {
            password: None,
            snapshot_at_hand: None,
            known_logins: PodMemory::default(),
            ..self.clone()
        }
    }

    /// The account that the user's password belongs to, unless that is root.
    #[must_use]
    pub fn db_user(&self) -> Option<&str> {
        self.db_user.as_deref().filter(|_| self.password.is_some())
    }

    /// The database password, if the user provided one.
    #[must_use]
    pub fn password(&self) -> Option<&Password> {
        self.password.as_deref()
    }

    /// The password with which to log in to the server in `pod`: the one that the user provided, or
    /// one from a Secret that the server has accepted. `None`: the container's own.
    #[must_use]
    pub fn password_for(&self, pod: &PodRef) -> Option<Arc<Password>> {
        self.password
            .clone()
            .or_else(|| self.secret_passwords.get(pod))
    }

    #[must_use]
    pub const fn shells(&self) -> &ShellPool {
        &self.shells
    }

    #[must_use]
    pub const fn secret_passwords(&self) -> &PodMemory<Password> {
        &self.secret_passwords
    }

    /// The variable `known_login` of `client.sh`, with which a script repeats no denied login.
    #[must_use]
    pub fn known_login(&self, pod: &PodRef) -> Arc<String> {
        self.known_logins.get(pod).unwrap_or_default()
    }

    /// The same, as the first line of a script.
    #[must_use]
    pub fn known_login_line(&self, pod: &PodRef) -> String {
        format!("known_login={}\n", shell_quote(&self.known_login(pod)))
    }

    pub fn remember_login(&self, pod: &PodRef, login: String) {
        self.known_logins.remember(pod, login);
    }

    /// The address of the API server, for messages.
    #[must_use]
    pub fn server(&self) -> &str {
        &self.server_address
    }

    /// Prints a notice about upcoming requests to the request log, whatever the verbosity is.
    pub fn log_notice(&self, line: &str) {
        self.log.log_notice(line);
    }

    /// Returns a connection that cannot change anything: the API server only checks its writes, and
    /// it runs nothing in a pod.
    #[must_use]
    pub fn dry_run(&self) -> Self {
        Self {
            mode: Mode::DryRun { may_exec: false },
            ..self.clone()
        }
    }

    /// Returns a connection for scripts and statements that only read. It runs them in a dry run, too.
    #[must_use]
    pub fn for_reading_pods(&self) -> Self {
        Self {
            mode: Mode::DryRun { may_exec: true },
            ..self.clone()
        }
    }

    #[must_use]
    pub fn is_dry_run(&self) -> bool {
        self.mode != Mode::Live
    }

    /// Returns this connection with the logging of mutating requests turned on or off.
    #[must_use]
    pub fn with_change_logging(self, should_log_changes: bool) -> Self {
        Self {
            log: self.log.clone().with_change_logging(should_log_changes),
            ..self
        }
    }

    /// Renews a credential that is about to expire. Call this before starting a timer, because a
    /// login may take longer than a request. If the renewal fails, the next request retries it and
    /// reports the error.
    async fn refresh_credential(&self) {
        self.client_provider.active_client().await;
    }

    /// Replaces the credential if the API server has responded with 401, and returns whether to
    /// resend the request. Resending is safe, because a request that got a 401 has changed nothing.
    async fn renew_rejected_credential(
        &self,
        api_request: &ApiRequest<'_>,
        used: &ActiveClient,
        api_error: &ApiError,
    ) -> Result<bool, ApiError> {
        if api_error.code != Some(401) {
            return Ok(false);
        }

        self.client_provider
            .replace_credential(used)
            .await
            .map_err(|credential_error| {
                ApiError::from_credential_error(api_request, &credential_error)
            })
    }

    /// Reads one object.
    async fn get_object<T: DeserializeOwned>(
        &self,
        api_request: &ApiRequest<'_>,
    ) -> Result<T, ApiError> {
        let request = Request::new(api_request.collection_path()?)
            .get(api_request.name.unwrap_or_default(), &GetParams::default());
        self.send_and_parse_json(api_request, request).await
    }

    /// Reads one page of a list.
    async fn get_list_page<T: DeserializeOwned>(
        &self,
        api_request: &ApiRequest<'_>,
        params: &ListParams,
    ) -> Result<T, ApiError> {
        let request = Request::new(api_request.collection_path()?).list(params);
        self.send_and_parse_json(api_request, request).await
    }

    async fn send_and_parse_json<T: DeserializeOwned>(
        &self,
        api_request: &ApiRequest<'_>,
        request: Result<http::Request<Vec<u8>>, kube::core::request::Error>,
    ) -> Result<T, ApiError> {
        let text = self.send_and_read_text(api_request, request).await?;
        self.log.log_body(&text);
        serde_json::from_str(&text).map_err(|problem| {
            ApiError::invalid_response(api_request, &self.server_address, &problem)
        })
    }

    /// Sends a request and returns the body of the response. The body is kept out of the request
    /// log, because it may be a container log that contains secrets.
    async fn send_and_read_text(
        &self,
        api_request: &ApiRequest<'_>,
        request: Result<http::Request<Vec<u8>>, kube::core::request::Error>,
    ) -> Result<String, ApiError> {
        let request = request.map_err(|problem| {
            ApiError::from_kube(
                api_request,
                &self.server_address,
                kube::Error::BuildRequest(problem),
            )
        })?;

        let current = self.client_provider.active_client().await;
        let response = self
            .send_with_retries(api_request, &current.client, &request)
            .await;
        if let Err(api_error) = &response
            && self
                .renew_rejected_credential(api_request, &current, api_error)
                .await?
        {
            return self
                .send_with_retries(
                    api_request,
                    &self.client_provider.active_client().await.client,
                    &request,
                )
                .await;
        }

        response
    }

    /// Sends a request. A read is retried while the API server asks for a retry, up to the request
    /// timeout. A write is never retried: the caller must first check whether it took effect.
    async fn send_with_retries(
        &self,
        api_request: &ApiRequest<'_>,
        client: &Client,
        request: &http::Request<Vec<u8>>,
    ) -> Result<String, ApiError> {
        let limit = self
            .request_timeout
            .map(|limit| (limit, Instant::now() + limit));
        let mut last_error = None;
        let mut retries = 0;

        loop {
            let response = self.send_once(api_request, client, request.clone());
            let response = match limit {
                Some((limit, deadline)) => match timeout_at(deadline, response).await {
                    Ok(response) => response,
                    Err(_) => {
                        return Err(last_error.unwrap_or_else(|| {
                            ApiError::timed_out(api_request, &self.server_address, limit)
                        }));
                    }
                },
                None => response.await,
            };
            let (api_error, retry_after) = match response {
                Ok(text) => return Ok(text),
                Err(refusal) => refusal,
            };

            let ends_before_deadline = |pause: &Duration| {
                limit.is_none_or(|(_, deadline)| Instant::now() + *pause < deadline)
            };
            let Some(pause) = retry_after
                .filter(ends_before_deadline)
                .filter(|_| request.method() == http::Method::GET && retries < MAX_RETRIES)
            else {
                return Err(api_error);
            };

            (last_error, retries) = (Some(api_error), retries + 1);
            sleep(pause).await;
        }
    }

    /// Sends the request once. An error includes the delay that the API server requests before the
    /// next attempt (`Retry-After`).
    async fn send_once(
        &self,
        api_request: &ApiRequest<'_>,
        client: &Client,
        request: http::Request<Vec<u8>>,
    ) -> Result<String, (ApiError, Option<Duration>)> {
        let to_error = |problem| {
            (
                ApiError::from_kube(api_request, &self.server_address, problem),
                None,
            )
        };
        let response = match self.take_response_read_ahead(&request) {
            Some(response) => response.await,
            None => send_and_collect(client, request).await,
        };
        let (head, body) = response.map_err(to_error)?.into_parts();
        let status = head.status;
        let retry_after = head
            .headers
            .get(http::header::RETRY_AFTER)
            .and_then(|after| after.to_str().ok()?.parse().ok());

        if status.is_client_error() || status.is_server_error() {
            let api_error = ApiError::from_status(
                api_request,
                &self.server_address,
                status.as_u16(),
                &error_message(&body),
            );
            let is_retryable =
                status == http::StatusCode::TOO_MANY_REQUESTS || status.is_server_error();
            return Err((
                api_error,
                retry_after
                    .filter(|_| is_retryable)
                    .map(Duration::from_secs),
            ));
        }

        String::from_utf8(body.to_vec()).map_err(|problem| to_error(kube::Error::FromUtf8(problem)))
    }
}

type WholeResponse = kube::Result<http::Response<hyper::body::Bytes>>;

async fn send_and_collect(client: &Client, request: http::Request<Vec<u8>>) -> WholeResponse {
    let (head, body) = client.send(request.map(Body::from)).await?.into_parts();
    let body = body.collect().await?.to_bytes();
    Ok(http::Response::from_parts(head, body))
}

/// Extracts the message from an error response: that of a `Status` object, or the plain text of a
/// proxy.
fn error_message(body: &[u8]) -> String {
    let status: Option<serde_json::Value> = serde_json::from_slice(body).ok();
    let message = status
        .as_ref()
        .and_then(|status| status["message"].as_str());
    message.map_or_else(
        || String::from_utf8_lossy(body).trim().to_owned(),
        str::to_owned,
    )
}
